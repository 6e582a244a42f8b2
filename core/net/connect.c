/*
 * net/connect.c - reaching another server, which may have several addresses (RFC 8305 5)
 *
 * They are tried one after the other. Each gets a head start, and goes on while the next ones are
 * tried: the first that answers is used. So nobody waits for an address of a kind that does not work
 * here, IPv6 mostly.
 */
#include <errno.h>
#include <netinet/tcp.h>
#include <unistd.h>
#include "net/address.h"
#include "net/connect.h"
#include "net/consumers.h"
#include "net/descriptors.h"
#include "net/keepalive.h"
#include "base/ban.h"

#define HEAD_START_MS 250

/* A connection attempt to one address. */
struct attempt {
	struct mk_watch watch;         /* fd -1: not begun, or failed           */
	struct mk_reach *reach;
	struct sockaddr_storage to;
	socklen_t to_n;
};
struct mk_reach {
	struct mk_wtimer timer;
	mk_reached_fn *fn;
	void *data;
	int64_t last_ms;               /* for the last address                  */
	int error;                     /* errno of the last failure             */
	unsigned n, at, open;          /* attempts: all, the next one, under way */
	struct attempt attempt[];
};

static void give_up(struct attempt *a)
{
	if (a->watch.fd < 0)
		return;
	mk_watch_set(&a->watch, 0);
	mk_socket_untrack(&a->watch);
	close(a->watch.fd);
	a->watch.fd = -1;
	a->reach->open--;
}

void mk_reach_stop(struct mk_reach **rp)
{
	struct mk_reach *r = *rp;

	*rp = NULL;
	if (r == NULL)
		return;
	for (unsigned k = 0; k < r->n; k++)
		give_up(&r->attempt[k]);
	mk_wtimer_stop(&r->timer);
	mk_free(r);
}

static bool begin(struct attempt *a)
{
	int fd = socket(a->to.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), on = 1;

	if ((fd = mk_descriptor_admit(fd)) < 0) {
		a->reach->error = errno;
		return false;
	}
	a->watch.fd = fd;
	mk_socket_track(&a->watch);
	a->reach->open++;
	mk_socket_keepalive(fd, MK_KEEPALIVE_IDLE_S);
	if (setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0 &&
	    (connect(fd, (const struct sockaddr *)&a->to, a->to_n) == 0 || errno == EINPROGRESS) &&
	    mk_watch_set(&a->watch, MK_WATCH_OUT) == 0)
		return true;
	a->reach->error = errno;
	give_up(a);
	return false;
}

static void too_late(struct mk_wtimer *t);

/* Tries the next routable address. False if no attempt is in progress any more. */
static bool try_next(struct mk_reach *r)
{
	while (r->at < r->n && !begin(&r->attempt[r->at++]))
		;
	if (r->open != 0)
		mk_wtimer_start(&r->timer, r->at < r->n ? HEAD_START_MS : r->last_ms, too_late);
	return r->open != 0;
}

/* r is gone afterwards, as fn stops it. */
static void tell(struct mk_reach *r, int fd, unsigned k)
{
	struct mk_addr peer;

	mk_addr_set(&peer, &r->attempt[k].to);
	r->fn(r->data, fd, k, &peer);
}

static void too_late(struct mk_wtimer *t)
{
	struct mk_reach *r = MK_CONTAINER(t, struct mk_reach, timer);

	if (r->at < r->n)
		try_next(r);
	else
		tell(r, -ETIMEDOUT, 0);
}

static void on_event(struct mk_watch *w, unsigned)
{
	struct attempt *a = MK_CONTAINER(w, struct attempt, watch);
	struct mk_reach *r = a->reach;
	socklen_t n = sizeof r->error;
	int fd = w->fd;

	if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &r->error, &n) == 0 && r->error == 0) {
		mk_watch_set(w, 0);
		mk_socket_untrack(w);
		w->fd = -1;            /* the callback owns it now              */
		r->open--;
		tell(r, fd, (unsigned)(a - r->attempt));
		return;
	}
	give_up(a);
	/* If no address is left, the running attempts keep their deadline. */
	if (r->open == 0 || r->at < r->n)
		if (!try_next(r))
			tell(r, -r->error, 0);
}

static struct mk_consumer consumer(struct mk_watch *)
{
	return (struct mk_consumer){ .kind = MK_CONSUMER_CONNECTING };
}

static void evict(struct mk_watch *w) { tell(MK_CONTAINER(w, struct attempt, watch)->reach, -EMFILE, 0); }

static const struct mk_socket_ops socket_ops = { { .event = on_event }, consumer, evict };

int mk_reach(const struct mk_link_at *to, unsigned n, int64_t last_ms, mk_reached_fn *fn, void *data,
	struct mk_reach **out)
{
	struct mk_reach *r = mk_alloc(sizeof *r + n * sizeof *r->attempt);
	int error = -MK_EIO;

	r->fn = fn;
	r->data = data;
	r->last_ms = last_ms;
	for (unsigned k = 0; k < n; k++) {
		struct attempt *a = &r->attempt[r->n];
		a->reach = r;
		mk_watch_init(&a->watch, -1, &socket_ops.watch);
		a->to_n = mk_addr_make(to[k].address, to[k].port, &a->to);
		if (a->to_n == 0 || to[k].address[0] == '\0' || to[k].port == 0)
			error = -MK_EINVAL;
		r->n++;
	}
	if (error == -MK_EIO && try_next(r)) {
		*out = r;
		return 0;
	}
	mk_reach_stop(&r);
	return error;
}
