/*
 * net/conn.c - one socket on a worker: reading, writing, TLS, moving
 *
 * Everything here runs on the connection's worker. The struct is its owner's;
 * ours are what waits to be written (net/out.h), the TLS session, a struct
 * mk_conn_extra while there is need for one and, during a move, a struct
 * mk_conn_trip. Callbacks may close, pause or move the
 * connection: all of these take effect at the end of the turn, in one place
 * (at_turn_end), so the struct is alive until the code that called back has
 * returned.
 */
#include <errno.h>
#include <linux/sockios.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>
#include <meerkat/pack.h>
#include "base/memory.h"
#include "base/metric.h"
#include "loop/defer.h"
#include "loop/gather.h"
#include "net/conn.h"
#include "net/consumers.h"
#include "net/handshake.h"
#include "net/ring.h"
#include "net/stalled.h"
#include "tls/tls.h"
#include "base/ban.h"

#define GATHER_BYTES 3072              /* one more presence still fits a block of 4 KB */
#define TLS_STATE_BYTES 320            /* about the size of struct mk_tls       */

enum {
	STARTED   = 1 << 0,
	PAUSED    = 1 << 1,            /* the owner wants no data               */
	SHAPED    = 1 << 2,            /* no reading until resume_ms            */
	STALLED   = 1 << 3,            /* waits to write, until stall_ms        */
	HANDSHAKE = 1 << 4,            /* TLS isn't up yet                      */
	ENDED     = 1 << 5,            /* the peer has sent its last byte       */
	BROKEN    = 1 << 6,            /* neither reading nor writing           */
	REPORT    = 1 << 7,            /* closed() is due, with why             */
	REPORTED  = 1 << 8,
	KEPT      = 1 << 9,            /* input waits in memory                 */
	MOVING    = 1 << 10,
	CLOSING   = 1 << 11,           /* done() is due                         */
	BYE_SENT  = 1 << 12,
	DRAINING  = 1 << 13,           /* all sent; waits for the peer's end    */
	LINGERS   = 1 << 14,           /* may wait until stall_ms to close      */
	IN_LINE   = 1 << 15,           /* its handshake waits, or goes on aside */
};

/* ---- state ----------------------------------------------------------------- */

struct mk_conn_trip {
	struct mk_msg msg;
	struct mk_conn *c;
	struct mk_worker *to;
	void (*fn)(struct mk_conn *c);
	size_t unread_n;
	char unread[];
};

static _Atomic int64_t write_timeout_ms = 60000;
static _Atomic int64_t turn_bytes = MK_READ_BUF;
_Atomic(const struct mk_conn_meter *) mk_conn_meter;
static uint32_t metric_dropped;

void mk_net_limits(int64_t timeout_ms, int64_t bytes, int64_t handshakes)
{
	if (metric_dropped == 0)       /* before there are workers              */
		metric_dropped = mk_metric_id("meerkat_tls_handshakes_dropped_total",
			"TLS handshakes ended because too many ran at the same time.", MK_COUNTER, "");
	mk_handshakes_limit(handshakes);
	atomic_store_explicit(&turn_bytes, bytes, memory_order_relaxed);
	atomic_store_explicit(&write_timeout_ms, timeout_ms, memory_order_relaxed);
}

static uint32_t now_ms(void)
{
	return (uint32_t)(mk_self->now / 1000);
}
/* How long until a wrapping deadline; <= 0 = reached. */
static int32_t until_ms(uint32_t deadline)
{
	return (int32_t)(deadline - now_ms());
}

static bool flags_want_input(unsigned flags)
{
	if (flags & CLOSING)
		return (flags & (DRAINING | BROKEN)) == DRAINING;
	/* A handshake that can't write would find the same input again. */
	if ((flags & (HANDSHAKE | STALLED)) == (HANDSHAKE | STALLED))
		return false;
	return (flags & (STARTED | PAUSED | SHAPED | ENDED | BROKEN | MOVING | IN_LINE)) == STARTED;
}

static bool wants_input(const struct mk_conn *c)
{
	return flags_want_input(c->flags);
}

/* The owner takes data from memory now. SHAPED isn't asked: it is paid for. */
static bool takes_data(const struct mk_conn *c)
{
	return (c->flags & (STARTED | PAUSED | BROKEN | MOVING | CLOSING | HANDSHAKE)) == STARTED;
}

static struct mk_conn_extra *extra_of(struct mk_conn *c)
{
	if (c->extra == NULL) {
		c->extra = mk_alloc(sizeof *c->extra);
		c->extra->conn = c;
	}
	return c->extra;
}

static void extra_free(struct mk_conn *c)
{
	if (c->extra == NULL)
		return;
	mk_wtimer_stop(&c->extra->timer);
	mk_defer_cancel(&c->extra->read);
	mk_stalled_release(c->extra);
	mk_free(c->extra->trip);
	mk_free(c->extra);
	c->extra = NULL;
}

static struct mk_conn_trip *trip_of(const struct mk_conn *c)
{
	return c->extra != NULL ? c->extra->trip : NULL;
}

static void at_turn_end(struct mk_task *task);

static void join_backlog(struct mk_task *flush)
{
	MK_CONTAINER(flush, struct mk_conn, flush)->is_in_backlog = true;
	flush->run = at_turn_end;
	mk_worker_backlog_add(flush);
}

static void start_gathering(struct mk_conn *c)
{
	c->flush.run = join_backlog;
	mk_gather(&c->flush);
}

static void stop_gathering(struct mk_conn *c)
{
	if (c->flush.run != join_backlog)
		return;
	mk_list_remove(&c->flush.node);
	c->flush.run = at_turn_end;
}

/* Has at_turn_end called for it, and not only when the backlog gets to it. */
static void tend_in_this_turn(struct mk_conn *c)
{
	stop_gathering(c);
	if (c->is_in_backlog)
		mk_worker_backlog_remove(&c->flush);
	c->is_in_backlog = false;
	mk_worker_at_turn_end(&c->flush);
}

static bool is_aside(const struct mk_conn *c) { return c->extra != NULL && c->extra->aside != NULL; }

bool mk_conn_is_deferred(const struct mk_conn *c)
{
	return c->extra != NULL && mk_list_linked(&c->extra->read.node);
}

static void on_timer(struct mk_wtimer *t);

/* Its timer runs if there is a deadline; it goes when nothing is left in it. */
static void tend_extra(struct mk_conn *c)
{
	struct mk_conn_extra *x = c->extra;
	int32_t wait = INT32_MAX;

	/* Without a limit of output, the owner has a budget of its own. */
	if ((c->flags & STALLED) && c->out.limit != 0)
		mk_stalled_charge(x);
	else
		mk_stalled_release(x);
	if (c->flags & SHAPED)
		wait = until_ms(x->resume_ms);
	if (c->flags & (STALLED | LINGERS) && until_ms(x->stall_ms) < wait)
		wait = until_ms(x->stall_ms);
	if (wait != INT32_MAX)
		mk_wtimer_start(&x->timer, wait > 0 ? wait : 0, on_timer);
	else if (x->in.rate == 0 && x->trip == NULL && x->aside == NULL && !mk_conn_is_deferred(c))
		extra_free(c);
	else
		mk_wtimer_stop(&x->timer);
}

/* A pause alone takes no event away: most end before more input comes, and
 * each change is a system call. If input does come (fired), it does. */
static bool watches_input(const struct mk_conn *c, bool fired)
{
	if (wants_input(c))
		return true;
	return (c->watch.wants & MK_WATCH_IN) && !fired &&
	       flags_want_input(c->flags & ~(PAUSED | IN_LINE));
}

static void fail(struct mk_conn *c, enum mk_conn_close why)
{
	if (why == MK_CONN_EOF) {
		c->flags |= ENDED;
	} else {
		uint32_t left = c->out.bytes;
		c->flags |= BROKEN;
		c->flags &= ~STALLED;
		mk_out_drop(&c->out);
		c->out.bytes = left;   /* for mk_conn_untaken                   */
	}
	if (c->flags & CLOSING)
		return;
	if (!(c->flags & (REPORT | REPORTED))) {
		c->flags |= REPORT;
		c->why = (uint8_t)why;
	}
	tend_in_this_turn(c);
}

static void fail_by(struct mk_conn *c, int error)
{
	if (!(c->flags & BROKEN))
		c->error = (uint8_t)error;
	fail(c, MK_CONN_ERROR);
}

static void fail_by_errno(struct mk_conn *c) { fail_by(c, errno); }

/* Brings events and timer in line with flags; at the end of each entry. */
static void settle_after(struct mk_conn *c, bool fired)
{
	unsigned want = 0;

	if (watches_input(c, fired))
		want |= MK_WATCH_IN;
	if ((c->flags & (STALLED | BROKEN | MOVING)) == STALLED)
		want |= MK_WATCH_OUT;
	if (want != c->watch.wants && mk_watch_set(&c->watch, want) < 0)
		fail(c, MK_CONN_ERROR);
	/* What is in memory already makes no descriptor readable. */
	if ((c->flags & KEPT) && takes_data(c))
		tend_in_this_turn(c);
	if (c->extra != NULL)
		tend_extra(c);
}

static void settle(struct mk_conn *c)
{
	settle_after(c, false);
}

int64_t mk_write_timeout_ms(void)
{
	return atomic_load_explicit(&write_timeout_ms, memory_order_relaxed);
}

/* Bytes in the socket that the peer's machine has not acknowledged. */
static uint32_t in_kernel(const struct mk_conn *c)
{
	int n = 0;

	return c->watch.fd >= 0 && ioctl(c->watch.fd, SIOCOUTQ, &n) == 0 ? (uint32_t)n : 0;
}

/* A socket becomes writable only when a third of its buffer is free, which takes a slow peer longer than
 * the write timeout. So its queue is looked at this often within that time. */
#define STALL_LOOKS 4

static void look_later(struct mk_conn_extra *x)
{
	x->stall_ms = now_ms() + (uint32_t)((mk_write_timeout_ms() + STALL_LOOKS - 1) / STALL_LOOKS);
}

static void stall(struct mk_conn *c)
{
	c->flags |= STALLED;
	if (c->flags & CLOSING)        /* then it's the linger deadline         */
		return;
	look_later(extra_of(c));
	c->extra->in_kernel = in_kernel(c);
	c->extra->idle_looks = 0;
}

static void look_for_progress(struct mk_conn *c)
{
	struct mk_conn_extra *x = c->extra;
	uint32_t n = in_kernel(c);

	x->idle_looks = n < x->in_kernel ? 0 : x->idle_looks + 1;
	x->in_kernel = n;
	if (x->idle_looks < STALL_LOOKS)
		look_later(x);
	else
		fail(c, MK_CONN_TIMEOUT);
}

/* ---- writing --------------------------------------------------------------- */

static void write_plain(struct mk_conn *c)
{
	/* The end follows as soon as all is written: both leave in one packet. */
	const int how = MSG_NOSIGNAL | (c->flags & LINGERS ? MSG_MORE : 0);

	while (c->out.head != NULL) {
		struct iovec v[32];
		struct msghdr m = { .msg_iov = v };
		size_t total;
		ssize_t r;

		m.msg_iovlen = mk_out_pieces(&c->out, v, 32, &total);
		do
			r = m.msg_iovlen == 1
				? send(c->watch.fd, v[0].iov_base, v[0].iov_len, how)
				: sendmsg(c->watch.fd, &m, how);
		while (r < 0 && errno == EINTR);
		if (r < 0 && errno != EAGAIN) {
			fail_by_errno(c);
			return;
		}
		if (r > 0)
			mk_out_consume(&c->out, (size_t)r);
		if (r < 0 || (size_t)r < total) {
			stall(c);
			return;
		}
	}
}

static void tls_wrote(struct mk_conn *c, enum mk_tls_result r, size_t put)
{
	if (r == MK_TLS_OK)
		mk_out_consume(&c->out, put);
	else if (r == MK_TLS_WANT_READ || r == MK_TLS_WANT_WRITE)
		stall(c);
	else
		fail(c, MK_CONN_ERROR);
}

static void write_tls(struct mk_conn *c)
{
	for (enum mk_tls_result r = MK_TLS_OK; r == MK_TLS_OK && c->out.head != NULL;) {
		struct iovec v[32];
		size_t total, put = 0;
		unsigned n = mk_out_pieces(&c->out, v, 32, &total);

		r = mk_tls_write(c->tls, v, n, &put);
		tls_wrote(c, r, put);
	}
}

static void write_out(struct mk_conn *c)
{
	if (c->out.head == NULL || c->flags & (STALLED | BROKEN | HANDSHAKE))
		return;
	mk_worker_prepare_output();
	if (c->tls != NULL)
		write_tls(c);
	else
		write_plain(c);
}

/* True if n more bytes may be queued. */
static bool may_queue(struct mk_conn *c, size_t n)
{
	mk_assert(c->worker == mk_self->index);
	if (c->flags & (BROKEN | CLOSING) || n == 0)
		return false;
	if (n <= UINT32_MAX / 2 && (c->out.limit == 0 || n + c->out.bytes <= c->out.limit))
		return true;
	/* A burst within a turn is no overflow if the peer takes it. */
	write_out(c);
	if (c->flags & BROKEN)
		return false;
	if (n <= UINT32_MAX / 2 && (c->out.bytes == 0 || n + c->out.bytes <= c->out.limit))
		return true;
	fail(c, MK_CONN_OVERFLOW);
	return false;
}

/*
 * Output that may wait stands in the backlog. So a message to thousands holds up nobody, and what comes
 * for them meanwhile leaves in the same write. But a peer that has just said something waits for an answer.
 */
static void write_soon(struct mk_conn *c)
{
	if (!c->may_wait || c->has_spoken) {
		c->has_spoken = false;
		tend_in_this_turn(c);
	} else if (mk_may_gather && c->out.bytes < GATHER_BYTES && !mk_memory_is_short()) {
		if (!mk_list_linked(&c->flush.node))
			start_gathering(c);
	} else {
		stop_gathering(c);
		if (!mk_list_linked(&c->flush.node))
			join_backlog(&c->flush);
	}
}

void mk_conn_send(struct mk_conn *c, const void *p, size_t n)
{
	if (!may_queue(c, n))
		return;
	mk_out_copy(&c->out, p, n);
	write_soon(c);
}

void mk_conn_flush(struct mk_conn *c)
{
	mk_assert(c->worker == mk_self->index);
	write_out(c);
	settle(c);
}

uint32_t mk_conn_unsent(struct mk_conn *c)
{
	if (!(c->flags & (BROKEN | CLOSING)))
		mk_conn_flush(c);
	return c->flags & (BROKEN | CLOSING) ? UINT32_MAX : c->out.bytes;
}

uint64_t mk_conn_untaken(const struct mk_conn *c)
{
	return c->out.bytes + (uint64_t)in_kernel(c);
}

/* ---- reading --------------------------------------------------------------- */

/* The worker's read buffer in two, for what comes from the socket and what it
 * decrypts to: a record's payload always fits behind another's, and even then
 * before a record whose beginning was put in front of what came. */
#define PLAIN_ROOM (2 * MK_TLS_ROOM)
#define CIPHER_ROOM (MK_READ_BUF - PLAIN_ROOM)

static void shape(struct mk_conn *c, size_t n)
{
	int64_t wait = mk_shaper_take(&c->extra->in, (uint32_t)n, mk_self->now);

	if (wait > 0) {
		c->flags |= SHAPED;
		c->extra->resume_ms = now_ms() + (uint32_t)((wait + 999) / 1000);
	}
}

/* One recv: > 0 bytes at p, 0 = nothing now, or over (fail was called). */
static size_t receive(struct mk_conn *c, char *p, size_t room)
{
	size_t most = (size_t)atomic_load_explicit(&turn_bytes, memory_order_relaxed);
	const struct mk_shaper *in = c->extra != NULL && c->extra->in.rate != 0 ? &c->extra->in : NULL;
	ssize_t r;

	if (room > most)
		room = most;
	/* A slow lane isn't overdrawn by more than its burst at a time. */
	if (in != NULL && in->burst < room)
		room = in->burst > 512 ? in->burst : 512;
	do
		r = recv(c->watch.fd, p, room, 0);
	while (r < 0 && errno == EINTR);
	c->has_read_all = r < (ssize_t)room;
	if (r > 0) {
		c->has_spoken = true;
		if (in != NULL)
			shape(c, (size_t)r);
		return (size_t)r;
	}
	if (r == 0)
		fail(c, MK_CONN_EOF);
	else if (errno != EAGAIN)
		fail_by_errno(c);
	return 0;
}

static void tls_outcome(struct mk_conn *c, enum mk_tls_result r)
{
	switch (r) {
	case MK_TLS_OK:
	case MK_TLS_WANT_READ:
		break;
	case MK_TLS_WANT_WRITE:
		stall(c);
		break;
	case MK_TLS_CLOSED:
		fail(c, MK_CONN_EOF);
		break;
	case MK_TLS_FAILED:
		fail(c, MK_CONN_ERROR);
		break;
	}
}

/* ---- TLS: handshakes, records ----------------------------------------------- */

#define SHAKE_BYTES 4096               /* read at a time, and kept in line  */

/* True if its handshake had begun and waited for its peer. */
static bool leave_lists(struct mk_conn *c)
{
	bool was_in_line = c->flags & IN_LINE;

	c->flags &= ~IN_LINE;
	return mk_handshake_leave(c, was_in_line) && !was_in_line;
}

static void give_up(struct mk_conn *c)
{
	leave_lists(c);
	mk_metric_bump(metric_dropped, 1);
	fail(c, MK_CONN_ERROR);
}

static void stand_in_line(struct mk_conn *c)
{
	bool has_begun = leave_lists(c);

	mk_tls_keep(c->tls);
	c->flags |= KEPT | IN_LINE;
	if (!mk_handshake_line_up(c, has_begun))
		give_up(c);
}

static void wait_for_peer(struct mk_conn *c)
{
	struct mk_conn *longest = mk_handshake_wait(c);

	if (longest != NULL)
		give_up(longest);
}

static void handshake_outcome(struct mk_conn *c, enum mk_tls_result r)
{
	if (r != MK_TLS_OK) {
		if (r == MK_TLS_WANT_READ || r == MK_TLS_WANT_WRITE)
			wait_for_peer(c);
		tls_outcome(c, r);
		return;
	}
	c->flags &= ~HANDSHAKE;
	if (c->out.head != NULL)
		tend_in_this_turn(c);
	if (c->ops->secured != NULL)
		c->ops->secured(c);
}

static void handshake(struct mk_conn *c)
{
	mk_usec began = mk_now_usec();
	enum mk_tls_result r;

	if (is_aside(c))
		return;
	leave_lists(c);
	if (mk_tls_judges_later(c->tls)) {
		c->flags |= IN_LINE;
		extra_of(c)->aside = mk_handshake_aside(c);
		return;
	}
	r = mk_tls_handshake(c->tls);
	mk_handshake_spent(mk_now_usec() - began);
	handshake_outcome(c, r);
}

void mk_conn_came_back(struct mk_conn *c, enum mk_tls_result r)
{
	c->extra->aside = NULL;
	c->flags &= ~(IN_LINE | KEPT);
	if (c->flags & (CLOSING | BROKEN))
		return;
	if (mk_tls_pending(c->tls))
		c->flags |= KEPT;
	handshake_outcome(c, r);
	settle(c);
}

/* What was fed, as far as it goes. */
static void use_records(struct mk_conn *c)
{
	char *plain = mk_self->read_buf;
	enum mk_tls_result r = MK_TLS_OK;

	if (c->flags & HANDSHAKE)
		handshake(c);
	if (c->tls == NULL)            /* it is aside                           */
		return;
	while (r == MK_TLS_OK && takes_data(c)) {
		size_t got = 0, part;

		do {
			part = 0;
			r = mk_tls_read(c->tls, plain + got, &part);
			got += part;
		} while (r == MK_TLS_OK && PLAIN_ROOM - got >= MK_TLS_ROOM);
		if (got > 0)
			c->ops->data(c, plain, got);
	}
	/* What isn't decrypted yet (a pause, a move) outlives the buffer. */
	mk_tls_keep(c->tls);
	c->flags &= ~KEPT;
	if (mk_tls_pending(c->tls))
		c->flags |= KEPT;
	if (!(c->flags & CLOSING))
		tls_outcome(c, r);
}

static void read_tls(struct mk_conn *c)
{
	if (!mk_tls_pending(c->tls)) {
		char *cipher = mk_self->read_buf + PLAIN_ROOM;
		size_t n = receive(c, cipher, c->flags & HANDSHAKE ? SHAKE_BYTES : CIPHER_ROOM);
		if (n == 0)
			return;
		mk_tls_feed(c->tls, cipher, n);
	}
	/* A newcomer has waited for its time in the deferred queue. */
	if ((c->flags & HANDSHAKE) && !c->is_newcomer && !mk_handshake_may(c))
		stand_in_line(c);
	else
		use_records(c);
}

void mk_conn_go_on(struct mk_conn *c)
{
	leave_lists(c);
	if (!(c->flags & BROKEN))
		use_records(c);
	settle(c);
}

static void deliver_unread(struct mk_conn *c)
{
	struct mk_conn_trip *t = c->extra->trip;

	/* Out of c first: the owner may move on in data(). */
	c->extra->trip = NULL;
	c->flags &= ~KEPT;
	if (c->tls != NULL && mk_tls_pending(c->tls))
		c->flags |= KEPT;
	if (c->flags & REPORT)         /* its turn now (at_turn_end)            */
		tend_in_this_turn(c);
	c->ops->data(c, t->unread, t->unread_n);
	mk_free(t);
}

static void read_in(struct mk_conn *c)
{
	size_t n;

	if (trip_of(c) != NULL) {
		if (takes_data(c))
			deliver_unread(c);
	} else if (c->tls != NULL) {
		read_tls(c);
	} else {
		n = receive(c, mk_self->read_buf, MK_READ_BUF);
		if (n > 0)
			c->ops->data(c, mk_self->read_buf, n);
	}
}

bool mk_conn_has_input(const struct mk_conn *c)
{
	int n = 0;

	return (c->flags & KEPT) || (ioctl(c->watch.fd, FIONREAD, &n) == 0 && n > 0);
}

void mk_conn_hear_out(struct mk_conn *c)
{
	unsigned broken = c->flags & BROKEN;

	c->flags &= (uint16_t)~broken;
	while (takes_data(c) && !(c->flags & (ENDED | SHAPED)) && mk_conn_has_input(c))
		read_in(c);
	c->flags |= (uint16_t)broken;
}

/* ---- closing --------------------------------------------------------------- */

static void destroy(struct mk_conn *c)
{
	mk_watch_set(&c->watch, 0);
	mk_socket_untrack(&c->watch);
	if (is_aside(c)) {
		mk_handshake_forsake(c->extra->aside);
		c->watch.fd = -1;
	}
	extra_free(c);
	mk_list_remove(&c->flush.node);
	mk_out_drop(&c->out);
	if (c->tls != NULL)
		mk_tls_free(&c->tls);
	if (c->watch.fd >= 0)
		close(c->watch.fd);
	c->watch.fd = -1;
	if (c->is_charged)
		mk_memory_count(MK_MEMORY_SOCKETS, -MK_SOCKET_BYTES);
	c->done(c);
}

static void say_bye(struct mk_conn *c)
{
	if (c->tls == NULL || c->flags & (HANDSHAKE | BYE_SENT))
		return;
	switch (mk_tls_bye(c->tls)) {
	case MK_TLS_WANT_WRITE:
		stall(c);
		break;
	case MK_TLS_FAILED:
		fail(c, MK_CONN_ERROR);
		break;
	default:
		c->flags |= BYE_SENT;
	}
}

/* True when the peer has nothing more to say. */
static bool drained(struct mk_conn *c)
{
	ssize_t r;

	if (c->flags & ENDED)
		return true;
	/* TCP throws away what it would have copied (tcp(7)); other sockets, as in
	 * tests, do not know that, and sanitizers neither. */
	r = recv(c->watch.fd, mk_self->read_buf, MK_READ_BUF, MSG_TRUNC);
	if (r > 0 || (r < 0 && errno == EINTR))
		mk_watch_again(&c->watch);
	return r == 0 || (r < 0 && errno != EAGAIN && errno != EINTR);
}

/* As far as it goes now; the last call frees (c may be gone afterwards). */
static void close_step(struct mk_conn *c)
{
	bool is_late = !(c->flags & LINGERS) || until_ms(c->extra->stall_ms) <= 0;

	if (c->flags & HANDSHAKE)      /* nothing can be said any more          */
		mk_out_drop(&c->out);
	if (!(c->flags & DRAINING)) {
		write_out(c);
		if (c->out.head == NULL && !(c->flags & (BROKEN | STALLED)))
			say_bye(c);
	}
	if (c->flags & BROKEN || is_late)
		goto over;
	if (!(c->flags & STALLED)) {
		if (!(c->flags & DRAINING)) {
			shutdown(c->watch.fd, SHUT_WR);
			c->flags |= DRAINING;
		}
		if (drained(c))
			goto over;
	}
	settle(c);
	return;
over:
	destroy(c);
}

void mk_conn_close(struct mk_conn *c, int64_t linger_ms, void (*done)(struct mk_conn *c))
{
	mk_assert(c->worker == mk_self->index);
	mk_assert(!(c->flags & CLOSING));
	leave_lists(c);
	c->flags &= ~(REPORT | MOVING | SHAPED);
	c->flags |= CLOSING;
	c->done = done;
	if (linger_ms > 0) {
		c->flags |= LINGERS;
		extra_of(c)->stall_ms = now_ms() + (uint32_t)(linger_ms < INT32_MAX / 2
			? linger_ms : INT32_MAX / 2);
		if (c->tls != NULL)
			mk_tls_last(c->tls);
	}
	/* What is waited for changes there, if at all. */
	tend_in_this_turn(c);
}

/* ---- moving ---------------------------------------------------------------- */

static void arrive(struct mk_msg *m)
{
	struct mk_conn_trip *t = MK_CONTAINER(m, struct mk_conn_trip, msg);
	struct mk_conn *c = t->c;

	void (*fn)(struct mk_conn *c) = t->fn;

	c->worker = (uint16_t)mk_self->index;
	c->flags &= ~MOVING;
	mk_socket_track(&c->watch);
	if (t->unread_n > 0) {
		c->flags |= KEPT;
	} else {
		c->extra->trip = NULL;
		mk_free(t);
	}
	fn(c);                         /* may move on: t isn't ours any more    */
	if (trip_of(c) != NULL && takes_data(c))
		deliver_unread(c);
	/* Closed, broken or written to on the way: all seen to there. */
	tend_in_this_turn(c);
	settle(c);
}

static void depart(struct mk_conn *c)
{
	struct mk_conn_trip *t = c->extra->trip;

	if (c->tls != NULL)
		mk_tls_leave(c->tls);
	mk_watch_set(&c->watch, 0);    /* a late stall may have set it again    */
	mk_wtimer_stop(&c->extra->timer);
	mk_defer_cancel(&c->extra->read);      /* the other worker's watch reports it again */
	mk_list_remove(&c->flush.node);
	mk_socket_untrack(&c->watch);
	mk_stalled_release(c->extra);
	mk_worker_post(t->to, &t->msg);
}

void mk_conn_move(struct mk_conn *c, struct mk_worker *to, void (*fn)(struct mk_conn *c),
                  const char *unread, size_t unread_n)
{
	struct mk_conn_trip *old = trip_of(c);
	size_t old_n = old != NULL ? old->unread_n : 0;
	struct mk_conn_trip *t;

	mk_assert(c->worker == mk_self->index);
	mk_assert(!(c->flags & (CLOSING | MOVING | HANDSHAKE)));
	t = mk_alloc(sizeof *t + unread_n + old_n);
	t->msg.fn = arrive;
	t->c = c;
	t->to = to;
	t->fn = fn;
	/* Moved on before the unread bytes of the last move were delivered:
	 * then there is no data callback, and nothing unread of it. */
	t->unread_n = unread_n + old_n;
	if (unread_n > 0)
		memcpy(t->unread, unread, unread_n);
	if (old_n > 0)
		memcpy(t->unread + unread_n, old->unread, old_n);
	mk_free(old);
	extra_of(c)->trip = t;
	c->flags |= MOVING;
	settle(c);
	tend_in_this_turn(c);
}

bool mk_conn_can_hand_over(const struct mk_conn *c)
{
	return (c->flags & ~(PAUSED | SHAPED | KEPT)) == STARTED && c->out.head == NULL;
}

void mk_conn_hand_over(struct mk_conn *c, struct mk_conn *to)
{
	mk_assert(mk_conn_can_hand_over(c) && c->watch.wants == 0 && to->watch.fd < 0 && to->flags == 0);
	mk_socket_untrack(&c->watch);
	to->watch.fd = c->watch.fd;
	to->tls = c->tls;
	to->flags = c->flags & KEPT;
	extra_of(to)->trip = trip_of(c);
	c->watch.fd = -1;
	c->tls = NULL;
	c->flags = BROKEN;
	extra_of(c)->trip = NULL;
}

/* ---- to another process, and from there --------------------------------------- */

static int check_packing(const struct mk_conn *c, unsigned needed)
{
	if (trip_of(c) != NULL || c->flags & MOVING)
		return -MK_EAGAIN;
	return (c->flags & (needed | HANDSHAKE | ENDED | BROKEN | CLOSING)) == needed ? 0 : -MK_EPERM;
}

int mk_conn_pack(const struct mk_conn *c, struct mk_pack *p)
{
	int r = check_packing(c, STARTED);

	if (r < 0)
		return r;
	mk_out_pack(&c->out, p);
	mk_pack_int(p, c->tls != NULL);
	return c->tls != NULL ? mk_tls_pack(c->tls, p) : 0;
}

void mk_conn_unpack(struct mk_conn *c, struct mk_unpack *u)
{
	mk_assert(!(c->flags & STARTED));
	mk_out_unpack(&c->out, u);
	if (mk_unpack_int(u, 0, 1) == 0)
		return;
	c->tls = mk_tls_unpack(u, c->watch.fd, c->out.bytes);
	if (c->tls != NULL && mk_tls_pending(c->tls))
		c->flags |= KEPT;
}

bool mk_conn_can_pack_with_peer(const struct mk_conn *c)
{
	/* Right after an upgrade, it has not been started yet. */
	return check_packing(c, 0) == 0 && (c->tls == NULL || mk_tls_can_pack_with_peer(c->tls));
}

void mk_conn_pack_with_peer(const struct mk_conn *c, struct mk_pack *p)
{
	mk_out_pack(&c->out, p);
	mk_pack_int(p, c->tls != NULL);
	if (c->tls != NULL)
		mk_tls_pack_with_peer(c->tls, p);
}

void mk_conn_unpack_with_peer(struct mk_conn *c, struct mk_unpack *u)
{
	mk_conn_unpack(c, u);
	if (c->tls != NULL)
		mk_tls_unpack_peer(c->tls, u);
}

/* ---- entries from the loop -------------------------------------------------- */

static void report(struct mk_conn *c)
{
	c->flags &= ~REPORT;
	c->flags |= REPORTED;
	c->ops->closed(c, c->why);
}

static inline bool is_metered(void)
{
	return atomic_load_explicit(&mk_conn_meter, memory_order_relaxed) != NULL;
}

static __attribute__((noinline)) void metered(struct mk_conn *c, void (*fn)(struct mk_conn *c, unsigned what),
	unsigned what)
{
	const struct mk_conn_meter *m = atomic_load_explicit(&mk_conn_meter, memory_order_acquire);

	if (m != NULL)
		m->begin(c);
	fn(c, what);
	if (m != NULL)
		m->end();
}

static void at_turn_end_now(struct mk_conn *c, unsigned what)
{
	(void)what;
	if (!(c->flags & CLOSING)) {
		write_out(c);
		if (c->flags & MOVING) {
			depart(c);
			return;
		}
		if (c->flags & KEPT && takes_data(c))
			read_in(c);
		/* An orderly end waits for the bytes that came before it. */
		if (c->flags & REPORT && !(c->why == MK_CONN_EOF && c->flags & KEPT))
			report(c);
	}
	if (c->flags & CLOSING)
		close_step(c);
	else
		settle(c);
}

/* Connections whose output leaves together, linked by their flush. Their at_turn_end_now follows that. */
static _Thread_local struct mk_list batch;

static bool only_writes(const struct mk_conn *c)
{
	return c->out.head != NULL && (c->flags & ~(PAUSED | SHAPED)) == STARTED;
}

/* False if the output is more than one block or record. Records are added to the worker's read buffer. */
static bool prepare_send(struct mk_conn *c, struct mk_ring_send *s, size_t *buffer_n)
{
	char *records = mk_self->read_buf + *buffer_n;
	struct iovec v;
	size_t n;

	if (!only_writes(c) || mk_out_pieces(&c->out, &v, 1, &n) != 1 || n != c->out.bytes)
		return false;
	*s = (struct mk_ring_send){ .fd = c->watch.fd, .p = v.iov_base, .n = n };
	if (c->tls == NULL)
		return true;
	s->p = records;
	s->n = mk_tls_encrypt(c->tls, v.iov_base, n, records, MK_READ_BUF - *buffer_n);
	*buffer_n += s->n;
	return s->n > 0;
}

static void finish_send(struct mk_conn *c, const struct mk_ring_send *s)
{
	if (c->tls != NULL) {
		tls_wrote(c, mk_tls_sent(c->tls, s->p, s->n, c->out.bytes, s->result), c->out.bytes);
	} else if (s->result < 0) {
		fail_by(c, (int)-s->result);
	} else {
		mk_out_consume(&c->out, (size_t)s->result);
		if (c->out.head != NULL)
			stall(c);
	}
}

/* Writes for the first connections of the batch, and returns how many it has looked at. */
static unsigned send_together(void)
{
	struct mk_ring_send sends[MK_RING_SENDS];
	struct mk_conn *senders[MK_RING_SENDS];
	unsigned seen = 0, n = 0;
	size_t buffer_n = 0;

	mk_worker_prepare_output();
	for (struct mk_list *l = batch.next; l != &batch && seen < MK_RING_SENDS; l = l->next, seen++) {
		senders[n] = MK_CONTAINER(l, struct mk_conn, flush.node);
		n += prepare_send(senders[n], &sends[n], &buffer_n);
	}
	mk_ring_send(sends, n);
	for (unsigned i = 0; i < n; i++)
		finish_send(senders[i], &sends[i]);
	return seen;
}

static void write_batch(void)
{
	while (!mk_list_empty(&batch))
		for (unsigned n = send_together(); n > 0 && !mk_list_empty(&batch); n--)
			at_turn_end_now(MK_CONTAINER(mk_list_pop(&batch), struct mk_conn, flush.node), 0);
}

static void join_batch(struct mk_conn *c)
{
	if (batch.next == NULL)
		mk_list_init(&batch);
	mk_list_push(&batch, &c->flush.node);
	mk_worker_last(write_batch);
}

static void at_turn_end(struct mk_task *task)
{
	struct mk_conn *c = MK_CONTAINER(task, struct mk_conn, flush);

	c->is_in_backlog = false;
	if (MK_UNLIKELY(is_metered()))
		metered(c, at_turn_end_now, 0);
	else if (only_writes(c) && mk_ring_is_open())
		join_batch(c);
	else
		at_turn_end_now(c, 0);
}

static void on_event_now(struct mk_conn *c, unsigned what)
{
	bool is_late;

	if (what & MK_WATCH_OUT) {
		c->flags &= ~STALLED;
		if (c->flags & CLOSING) {
			close_step(c);
			return;
		}
		if (c->flags & HANDSHAKE) {
			handshake(c);
		} else {
			write_out(c);
			if (c->out.head == NULL && !(c->flags & BROKEN) && c->ops->drained != NULL)
				c->ops->drained(c);
		}
	}
	if (c->flags & CLOSING) {
		if (c->flags & DRAINING)
			close_step(c);
		return;
	}
	is_late = (what & MK_WATCH_IN) && !wants_input(c);
	c->has_read_all = false;
	if ((what & MK_WATCH_IN) && !is_late)
		read_in(c);
	settle_after(c, is_late);
	if ((what & MK_WATCH_IN) && (!c->has_read_all || (what & MK_WATCH_END)))
		mk_watch_again(&c->watch);
}

static inline void handle_event(struct mk_conn *c, unsigned what)
{
	if (MK_UNLIKELY(is_metered()))
		metered(c, on_event_now, what);
	else
		on_event_now(c, what);
}

static void read_deferred(struct mk_task *t)
{
	struct mk_conn_extra *x = MK_CONTAINER(t, struct mk_conn_extra, read);

	handle_event(x->conn, x->events);
}

/* The end of a connection waits only while the worker is busy, as when thousands break at once. */
static bool should_defer(struct mk_conn *c, unsigned what)
{
	/* A watch that also waits to write is not by edge, so it would report the input in each turn. */
	if (!wants_input(c) || (c->flags & (CLOSING | STALLED)) || c->ops->may_defer == NULL)
		return false;
	return (c->is_newcomer || mk_worker_is_behind() || mk_deferred_any()) &&
	       c->ops->may_defer(c, what & MK_WATCH_END);
}

static void on_event(struct mk_watch *w, unsigned what)
{
	struct mk_conn *c = MK_CONTAINER(w, struct mk_conn, watch);

	if (MK_UNLIKELY(c->is_newcomer || (what & MK_WATCH_END)) && should_defer(c, what)) {
		struct mk_conn_extra *x = extra_of(c);

		x->events = (uint8_t)what;
		x->read.run = read_deferred;
		mk_defer(&x->read);
		return;
	}
	handle_event(c, what);
}

void mk_conn_read(struct mk_conn *c) { handle_event(c, MK_WATCH_IN); }

static void on_soon(struct mk_watch *w, unsigned step)
{
	struct mk_conn *c = MK_CONTAINER(w, struct mk_conn, watch);

	if (step == 1 && c->tls != NULL)
		mk_prefetch(c->tls, TLS_STATE_BYTES);
	/* One that closes has no ops any more. */
	if (step == 0)
		mk_prefetch(c, sizeof *c);
	else if (!(c->flags & CLOSING) && c->ops->soon != NULL)
		c->ops->soon(c, step - 1);
}

static bool is_last(const struct mk_watch *w)
{
	return MK_CONTAINER((struct mk_watch *)w, struct mk_conn, watch)->flags & CLOSING;
}

static struct mk_consumer consumer(struct mk_watch *w)
{
	const struct mk_conn *c = MK_CONTAINER(w, struct mk_conn, watch);

	if (c->flags & (CLOSING | BROKEN))
		return (struct mk_consumer){ .kind = MK_CONSUMER_CLOSING };
	if (mk_conn_consumer == NULL)
		return (struct mk_consumer){ .kind = MK_CONSUMER_SERVER };
	return mk_conn_consumer(c);
}

static void evict(struct mk_watch *w)
{
	struct mk_conn *c = MK_CONTAINER(w, struct mk_conn, watch);

	fail_by(c, EMFILE);
	tend_in_this_turn(c);
}

static const struct mk_socket_ops socket_ops = { .consumer = consumer, .evict = evict,
	.watch = { .event = on_event, .soon = on_soon, .is_last = is_last, .reads_all = true } };

static void on_timer(struct mk_wtimer *t)
{
	struct mk_conn *c = MK_CONTAINER(t, struct mk_conn_extra, timer)->conn;

	if (c->flags & CLOSING) {
		close_step(c);
		return;
	}
	if (c->flags & SHAPED && until_ms(c->extra->resume_ms) <= 0)
		c->flags &= ~SHAPED;
	if (c->flags & STALLED && until_ms(c->extra->stall_ms) <= 0)
		look_for_progress(c);
	settle(c);
}

/* ---- the rest of the interface ---------------------------------------------- */

void mk_conn_init(struct mk_conn *c, int fd, const struct mk_conn_ops *ops,
                  uint32_t out_limit)
{
	memset(c, 0, sizeof *c);
	c->ops = ops;
	c->worker = (uint16_t)mk_self->index;
	c->out.limit = out_limit;
	c->flush.run = at_turn_end;
	mk_watch_init(&c->watch, fd, &socket_ops.watch);
}

void mk_conn_start(struct mk_conn *c)
{
	mk_assert(c->worker == mk_self->index);
	c->flags |= STARTED;
	mk_socket_track(&c->watch);
	if (!c->is_charged)
		mk_memory_count(MK_MEMORY_SOCKETS, MK_SOCKET_BYTES);
	c->is_charged = true;
	if (c->out.limit != 0)
		mk_stalled_limit_socket(c->watch.fd);
	settle(c);
}

/* Nothing is written during a handshake, and nothing read before mk_conn_start. */
void mk_conn_await(struct mk_conn *c) { c->flags |= HANDSHAKE; }

void mk_conn_reached(struct mk_conn *c, int fd, const struct mk_link_tls *conf, const char *name,
                     const char *own)
{
	mk_assert((c->flags & (HANDSHAKE | STARTED | CLOSING)) == HANDSHAKE && c->watch.fd < 0);
	c->watch.fd = fd;
	if (conf != NULL) {
		c->tls = mk_tls_new_client(conf, name, own, fd);
		handshake(c);
	} else {
		c->flags &= ~HANDSHAKE;
		tend_in_this_turn(c);
	}
	mk_conn_start(c);
}

void mk_conn_unreached(struct mk_conn *c, int error) { fail_by(c, error); }

void mk_conn_limit(struct mk_conn *c, uint32_t rate, uint32_t burst)
{
	mk_shaper_init(&extra_of(c)->in, rate, burst);
	if (rate == 0 && (c->flags & SHAPED)) {
		c->flags &= ~SHAPED;
		settle(c);
	}
}

/* TLS can begin if all that was sent before is on its way in clear. */
static bool may_begin_tls(struct mk_conn *c)
{
	mk_assert(c->worker == mk_self->index);
	mk_assert(c->tls == NULL && !(c->flags & CLOSING));
	write_out(c);
	return c->out.head == NULL && !(c->flags & BROKEN);
}

int mk_conn_start_tls_for(struct mk_conn *c, const struct mk_tls_config *conf,
                          const char *domain)
{
	if (!may_begin_tls(c))
		return -MK_EIO;
	c->tls = mk_tls_new(conf, domain, c->watch.fd);
	c->flags |= HANDSHAKE;
	return 0;
}

int mk_conn_join_tls(struct mk_conn *c, const struct mk_link_tls *conf, const char *name,
                     const char *own)
{
	if (!may_begin_tls(c))
		return -MK_EIO;
	c->tls = mk_tls_new_client(conf, name, own, c->watch.fd);
	c->flags |= HANDSHAKE;
	handshake(c);
	settle(c);
	return 0;
}

void mk_conn_adopt_tls(struct mk_conn *c, struct mk_tls *t)
{
	mk_assert(c->tls == NULL && !(c->flags & STARTED));
	c->tls = t;
}

const char *mk_conn_error(const struct mk_conn *c)
{
	if (c->error == 0 && c->tls != NULL)
		return mk_tls_error(c->tls);
	return strerror(c->error);
}

void mk_conn_fail(struct mk_conn *c, enum mk_conn_close why) { fail(c, why); }

void mk_conn_pause(struct mk_conn *c)
{
	c->flags |= PAUSED;
	settle(c);
}

void mk_conn_resume(struct mk_conn *c)
{
	c->flags &= ~PAUSED;
	settle(c);
}

bool mk_conn_is_closing(const struct mk_conn *c)
{
	return c->flags & CLOSING;
}

bool mk_conn_is_secure(const struct mk_conn *c)
{
	return c->tls != NULL && !(c->flags & HANDSHAKE);
}
