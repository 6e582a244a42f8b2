/*
 * node/listen.c - listens on the cluster's port and accepts connections
 */
#include <errno.h>
#include <unistd.h>
#include "base/assert.h"
#include "cluster/node/pipe.h"
#include "base/ban.h"

#define UNAUTHENTICATED_MAX 16         /* accepted connections, besides those expected from members */
#define EXPECTED_MAX        1024
#define BACKLOG             EXPECTED_MAX

void mk_sockets_expect(struct mk_sockets *s, unsigned connections)
{
	s->expected = connections < EXPECTED_MAX ? connections : EXPECTED_MAX;
}

/* Above the limit of unauthenticated connections, closes the oldest one. */
static void make_room(struct mk_sockets *s)
{
	struct mk_pipe *oldest = NULL;
	unsigned unauthenticated = 0;

	MK_LIST_EACH(n, &s->pipes) {
		struct mk_pipe *p = MK_CONTAINER(n, struct mk_pipe, node);

		if (p->is_dialled || p->stage >= OPEN || p->relay != NULL)
			continue;
		oldest = oldest != NULL ? oldest : p;
		unauthenticated++;
	}
	if (unauthenticated <= UNAUTHENTICATED_MAX + s->expected)
		return;
	mk_pipe_refuse(oldest, TOO_MANY, "too many connections wait for authentication");
	mk_pipe_free(oldest);
}

static void on_accept(evutil_socket_t listener, short, void *arg)
{
	struct mk_sockets *s = arg;
	struct sockaddr_storage other = { 0 };
	socklen_t n = sizeof(other);
	int fd;

	for (; (fd = accept4(listener, (struct sockaddr *)&other, &n, SOCK_NONBLOCK | SOCK_CLOEXEC)) >= 0;
	     n = sizeof(other)) {
		struct mk_pipe *p = mk_pipe_new(s);

		p->other = other;
		p->stage = HANDSHAKE;
		mk_pipe_watch(p, fd);
		event_add(p->readable, NULL);
		make_room(s);
	}
	/* Out of descriptors: stop accepting until the next tick. */
	if (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED)
		event_del(s->accepts);
}

/* Many systems resolve their own name to a loopback address (127.0.1.1), which other nodes can't reach. */
static void listen_everywhere(struct sockaddr_storage *a)
{
	struct sockaddr_in *v4 = (void *)a;
	struct sockaddr_in6 *v6 = (void *)a;

	if (a->ss_family == AF_INET && ntohl(v4->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET)
		v4->sin_addr.s_addr = htonl(INADDR_ANY);
	else if (a->ss_family == AF_INET6 && IN6_IS_ADDR_LOOPBACK(&v6->sin6_addr))
		v6->sin6_addr = in6addr_any;
}

int mk_sockets_listener(const struct mk_sockets *s) { return s->listener; }

void mk_sockets_inherit(struct mk_sockets *s, int listener) { s->listener = listener; }

static int open_listener(struct mk_sockets *s)
{
	int yes = 1, r;

	s->listener = socket(s->own.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (s->listener < 0)
		return -MK_EIO;
	setsockopt(s->listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
	if (bind(s->listener, (struct sockaddr *)&s->own, size_of(&s->own)) == 0 &&
	    listen(s->listener, BACKLOG) == 0)
		return 0;
	r = errno == EADDRINUSE ? -MK_ECONFLICT : errno == EADDRNOTAVAIL ? -MK_ENOENT : -MK_EIO;
	close(s->listener);
	s->listener = -1;
	return r;
}

int mk_sockets_listen(struct mk_env *e, const char *address)
{
	struct mk_sockets *s = ((struct side *)e)->sockets;
	struct lookup l = { 0 };
	int r = 0;

	if (!mk_lookup_parse(address, &l))
		return -MK_EINVAL;
	mk_lookup_run(&l, AI_NUMERICHOST);
	if (l.found_n == 0) {
		mk_lookup_run(&l, 0);
		listen_everywhere(&l.found[0]);
	}
	if (l.found_n == 0)
		return -MK_ENOENT;
	s->own = l.found[0];
	if (s->listener < 0)
		r = open_listener(s);
	if (r < 0)
		return r;
	s->accepts = event_new(s->base, s->listener, EV_READ | EV_PERSIST, on_accept, s);
	mk_assert(s->accepts != NULL);
	event_add(s->accepts, NULL);
	return 0;
}
