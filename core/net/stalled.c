/*
 * net/stalled.c - see stalled.h
 */
#include "net/stalled.h"

#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "base/memory.h"
#include "base/ban.h"

#define STOPPED_USEC    2000000        /* without progress                      */
#define SOCKETS_IN_LIMIT 4096
#define UNSENT_MIN      (32 << 10)
#define UNSENT_MAX      (1 << 20)      /* beyond it, the kernel's own limit will do */

struct mk_stalled {
	struct mk_list node;
	struct mk_conn *conn;
	int64_t output_bytes, socket_bytes;    /* as charged                    */
	int64_t seen_bytes;            /* in the socket, at its last progress   */
	mk_usec progressed;
};

static _Thread_local struct mk_list all;

static void set_charges(struct mk_stalled *s, int64_t output_bytes, int64_t socket_bytes)
{
	mk_memory_count(MK_MEMORY_OUTPUT, output_bytes - s->output_bytes);
	mk_memory_count_unsent(socket_bytes - s->socket_bytes);
	s->output_bytes = output_bytes;
	s->socket_bytes = socket_bytes;
}

void mk_stalled_charge(struct mk_conn_extra *x)
{
	struct mk_stalled *s = x->stalled;

	if (s == NULL) {
		if (all.next == NULL)
			mk_list_init(&all);
		s = x->stalled = mk_alloc(sizeof *s);
		*s = (struct mk_stalled){ .conn = x->conn, .progressed = mk_self->now };
		mk_list_push(&all, &s->node);
	}
	if (x->conn->out.bytes < s->output_bytes || x->in_kernel != s->socket_bytes) {
		s->seen_bytes = x->in_kernel;
		s->progressed = mk_self->now;
	}
	set_charges(s, x->conn->out.bytes, x->in_kernel);
}

void mk_stalled_release(struct mk_conn_extra *x)
{
	if (x->stalled == NULL)
		return;
	set_charges(x->stalled, 0, 0);
	mk_list_remove(&x->stalled->node);
	mk_free(x->stalled);
	x->stalled = NULL;
}

/* 0 if the connection has to stay. */
static int64_t gain_of(const struct mk_stalled *s)
{
	if (!s->conn->is_retryable || mk_conn_is_closing(s->conn) ||
	    mk_self->now - s->progressed < STOPPED_USEC)
		return 0;
	return s->output_bytes + s->socket_bytes;
}

/* A peer on a slow line may read for many seconds before the socket becomes writable. */
static void look_for_progress(struct mk_stalled *s)
{
	int bytes;

	if (ioctl(s->conn->watch.fd, SIOCOUTQ, &bytes) == 0 && bytes != s->seen_bytes) {
		s->seen_bytes = bytes;
		s->progressed = mk_self->now;
	}
}

unsigned mk_stalled_reset_largest(void)
{
	/* After an ordinary close, the kernel would keep the unsent bytes. */
	static const struct linger reset = { .l_onoff = 1 };
	int64_t largest = 0;
	unsigned count = 0;

	if (all.next == NULL)
		return 0;
	MK_LIST_EACH(n, &all) {
		struct mk_stalled *s = MK_CONTAINER(n, struct mk_stalled, node);

		if (gain_of(s) > largest / 2)
			look_for_progress(s);
		largest = MAX(largest, gain_of(s));
	}
	MK_LIST_EACH(n, &all) {
		const struct mk_stalled *s = MK_CONTAINER(n, struct mk_stalled, node);

		if (gain_of(s) <= largest / 2)
			continue;
		setsockopt(s->conn->watch.fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
		mk_conn_fail(s->conn, MK_CONN_TIMEOUT);
		count++;
	}
	return count;
}

/* Unlike SO_SNDBUF, this option does not limit the bytes in flight, so a fast peer stays fast. */
void mk_stalled_limit_socket(int fd)
{
	int64_t bytes = mk_memory_limit() / SOCKETS_IN_LIMIT;

	if (bytes <= UNSENT_MAX)
		setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){ (int)MAX(bytes, UNSENT_MIN) },
			sizeof(int));
}
