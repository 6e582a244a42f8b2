/*
 * node/connect.c - resolves an address and connects to it
 */
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include "cluster/node/pipe.h"
#include "base/ban.h"

#define DIRECT_TIME   (250 * MS)       /* after this, a third node is asked to relay */

static void connect_to(struct mk_pipe *p, const struct sockaddr_storage *to)
{
	int fd = socket(to->ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	mk_usec wait = DIRECT_TIME * p->sockets->timeout_factor;
	const struct timeval limit = { wait / 1000000, wait % 1000000 };

	p->stage = CONNECT;
	p->other = *to;
	if (fd < 0) {
		mk_pipe_fail(p, -MK_ECLOSED);
		return;
	}
	mk_pipe_watch(p, fd);
	if (connect(fd, (const struct sockaddr *)to, size_of(to)) < 0 && errno != EINPROGRESS)
		mk_pipe_fail(p, mk_pipe_error_of(errno));
	else
		event_add(p->writable, p->is_dialled && p->route == DIRECT ? &limit : NULL);
}

int mk_pipe_connect_error(const struct mk_pipe *p)
{
	int error = 0;
	socklen_t n = sizeof(error);

	return getsockopt(p->fd, SOL_SOCKET, SO_ERROR, &error, &n) < 0 || error != 0 ?
		mk_pipe_error_of(error) : 0;
}

bool mk_pipe_has_connected(struct mk_pipe *p)
{
	/* If this thread stalled, libevent reports only the timeout, although the socket may be connected. */
	bool is_late = p->error == 0 && poll(&(struct pollfd){ .fd = p->fd, .events = POLLOUT }, 1, 0) <= 0;

	if (p->error == 0 && !is_late)
		p->error = mk_pipe_connect_error(p);
	if ((p->error != 0 || is_late) && p->route == DIRECT && mk_relay_dial(p))
		return false;
	if (p->error == 0 && is_late) {
		wait_for_room(p);
		return false;
	}
	/* A failure of the relay says nothing about the target. */
	if (p->error != 0 && p->route == REQUESTING)
		p->error = -MK_ETIMEOUT;
	return true;
}

/* ---- DNS ------------------------------------------------------------------------ */

bool mk_lookup_parse(const char *address, struct lookup *l)
{
	const char *colon = strrchr(address, ':');
	size_t n = colon != NULL ? (size_t)(colon - address) : 0;

	if (n >= 2 && address[0] == '[' && address[n - 1] == ']') {
		address++;
		n -= 2;
	}
	if (n == 0 || n >= sizeof(l->host) || strlen(colon + 1) >= sizeof(l->port))
		return false;
	memcpy(l->host, address, n);
	l->host[n] = '\0';
	memcpy(l->port, colon + 1, strlen(colon + 1) + 1);
	return true;
}

void mk_lookup_run(struct lookup *l, int flags)
{
	const struct addrinfo hints = { .ai_flags = flags | AI_NUMERICSERV, .ai_socktype = SOCK_STREAM };
	struct addrinfo *found = NULL;

	if (getaddrinfo(l->host, l->port, &hints, &found) != 0)
		return;
	for (const struct addrinfo *a = found; a != NULL && l->found_n < ADDRESSES_MAX; a = a->ai_next)
		memcpy(&l->found[l->found_n++], a->ai_addr, a->ai_addrlen);
	freeaddrinfo(found);
}

static bool is_own(const struct mk_sockets *s, const struct sockaddr_storage *a)
{
	const struct sockaddr_in *x = (const void *)a, *own = (const void *)&s->own;
	const struct sockaddr_in6 *x6 = (const void *)a, *own6 = (const void *)&s->own;

	if (a->ss_family != s->own.ss_family)
		return false;
	if (a->ss_family == AF_INET)
		return x->sin_port == own->sin_port && x->sin_addr.s_addr == own->sin_addr.s_addr;
	return x6->sin6_port == own6->sin6_port &&
		memcmp(&x6->sin6_addr, &own6->sin6_addr, sizeof(x6->sin6_addr)) == 0;
}

/* A host name may resolve to all nodes. Picks a random address other than this node's own. */
static void connect_to_one(struct mk_pipe *p, struct lookup *l)
{
	uint32_t dice;
	int others = 0;

	for (int k = 0; k < l->found_n; k++)
		if (!is_own(p->sockets, &l->found[k]))
			l->found[others++] = l->found[k];
	mk_random(&dice, sizeof(dice));
	if (l->found_n == 0)
		mk_pipe_fail(p, -MK_ETIMEOUT);
	else
		connect_to(p, &l->found[others > 0 ? dice % (uint32_t)others : 0]);
}

static void on_looked_up(struct mk_msg *m)
{
	struct lookup *l = MK_CONTAINER(m, struct lookup, job.msg);

	if (l->pipe != NULL) {
		l->pipe->lookup = NULL;
		connect_to_one(l->pipe, l);
	}
	mk_free(l);
}

static void run_lookup(struct mk_job *j, void *)
{
	struct lookup *l = MK_CONTAINER(j, struct lookup, job);

	mk_lookup_run(l, AI_ADDRCONFIG);
	l->job.msg.fn = on_looked_up;
	mk_sockets_post(l->sockets, &l->job.msg);
}

void mk_pipe_dial(struct mk_pipe *p, const char *address)
{
	struct lookup *l = mk_alloc(sizeof(*l));

	p->stage = LOOKUP;
	if (!mk_lookup_parse(address, l)) {
		mk_pipe_fail(p, -MK_ETIMEOUT);
		mk_free(l);
		return;
	}
	mk_lookup_run(l, AI_NUMERICHOST);
	if (l->found_n > 0) {
		connect_to(p, &l->found[0]);
		mk_free(l);
		return;
	}
	l->pipe = p;
	l->sockets = p->sockets;
	l->job.run = run_lookup;
	p->lookup = l;
	mk_pool_submit(p->sockets->names, &l->job);
}
