/*
 * main/restore_health.c - answers /health while the server has restarted for a restore
 *
 * A probe of liveness would otherwise kill the server, and the restore with it. The server can have no
 * thread yet, so a child process listens at the ports that serve /health without TLS.
 */
#include "main/restore.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>
#include "base/ban.h"

#define PORTS_MAX 16
#define ANSWER(status) \
	"HTTP/1.1 " status "\r\nConnection: close\r\nContent-Type: text/plain\r\n\r\nrestoring a backup\n"

static bool serves_health(const struct mk_config_listener *l)
{
	const struct mk_node *routes = mk_node_get(l->node, "routes");

	if (!mk_streq(l->kind, "http") || l->tls != MK_TLS_NONE || l->proxy_protocol)
		return false;
	if (routes == NULL || routes->kind == MK_NODE_SCALAR)
		return routes == NULL || strstr(routes->text, "health") != NULL;
	for (const struct mk_node *n = routes->first; n != NULL; n = n->next)
		if (mk_streq(n->text, "health"))
			return true;
	return routes->first == NULL;
}

/* A connection is accepted only with its request, so that no client can make the others wait. */
static int listen_at(const char *address, int64_t port)
{
	const struct addrinfo hints = { .ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM };
	const int no = 0, yes = 1, seconds = 10;
	struct addrinfo *a;
	char service[24];

	snprintf(service, sizeof service, "%d", (int)port);
	if (getaddrinfo(address, service, &hints, &a) != 0)
		return -1;
	int fd = socket(a->ai_family, SOCK_STREAM | SOCK_NONBLOCK, 0);

	if (fd >= 0) {
		setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
		setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &no, sizeof no);
		setsockopt(fd, IPPROTO_TCP, TCP_DEFER_ACCEPT, &seconds, sizeof seconds);
	}
	if (fd >= 0 && (bind(fd, a->ai_addr, a->ai_addrlen) < 0 || listen(fd, SOMAXCONN) < 0)) {
		close(fd);
		fd = -1;
	}
	freeaddrinfo(a);
	return fd;
}

static void answer(int listener)
{
	int fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK);
	char request[4096] = "", path[16] = "";

	if (fd < 0)
		return;
	if (recv(fd, request, sizeof request - 1, 0) > 0 && sscanf(request, "%*s %15[^ ?]", path) == 1) {
		const char *text = mk_streq(path, "/health") ? ANSWER("200 OK")
							     : ANSWER("503 Service Unavailable");

		send(fd, text, strlen(text), MSG_NOSIGNAL);
	}
	close(fd);
}

static void serve(const struct mk_config *c)
{
	struct pollfd ports[PORTS_MAX];
	nfds_t n = 0;

	for (size_t i = 0; i < c->listener_count && n < PORTS_MAX; i++) {
		const struct mk_config_listener *l = &c->listeners[i];

		if (!serves_health(l))
			continue;
		int fd = listen_at(*l->address != '\0' ? l->address : "::", l->port);

		if (fd < 0 && *l->address == '\0')
			fd = listen_at("0.0.0.0", l->port);
		ports[n++] = (struct pollfd){ .fd = fd, .events = POLLIN };
	}
	while (n > 0 && poll(ports, n, -1) > 0)
		for (nfds_t k = 0; k < n; k++)
			if (ports[k].revents != 0)
				answer(ports[k].fd);
}

pid_t mk_restore_answer_health(const char *conf_path)
{
	struct mk_config *c = NULL;
	struct mk_diag d = { 0 };
	pid_t parent = getpid(), pid = -1;
	bool is_needed = false;

	if (mk_config_read(conf_path, &d, &c) == 0)
		for (size_t i = 0; i < c->listener_count; i++)
			is_needed |= serves_health(&c->listeners[i]);
	if (is_needed && (pid = fork()) == 0) {
		if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent)
			serve(c);
		_exit(0);
	}
	if (c != NULL)
		mk_config_free(&c);
	mk_diag_fini(&d);
	return pid;
}
