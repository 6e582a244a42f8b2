/*
 * sql/server_conn.c - a connection's failures, its opening, and the start of a round trip
 */
#include "driver.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#include <meerkat/outage.h>
#include <meerkat/secret.h>

#define GRACE (1000 * 1000) /* usec: the server's own timeout comes first */

/* ---- failures ----------------------------------------------------------------------- */

void reason_set(struct mk_backend_conn *c, const char *text)
{
	size_t n = strcspn(text, "\n");

	n = n < sizeof c->reason ? n : sizeof c->reason - 1;
	memmove(c->reason, text, n);
	c->reason[n] = '\0';
}

void lose(struct mk_backend_conn *c, const char *why)
{
	if (!c->lost) {
		c->code = 0;
		reason_set(c, why);
	}
	c->lost = true;
}

int refuse(struct mk_backend_conn *c, const char *why)
{
	lose(c, why);
	c->refused = true;
	return -MK_EIO;
}

void metric_add(struct mk_backend_conn *c, uint32_t index)
{
	if (c->db->inst != NULL)
		mk_metric_add(c->db->inst, index, 1);
}

bool may_complain(struct mk_backend_db *db)
{
	mk_usec now = mk_now_usec(), last = atomic_load(&db->complained);

	return (last == 0 || now - last > 1000000) &&
		atomic_compare_exchange_strong(&db->complained, &last, now);
}

/* ---- opening ------------------------------------------------------------------------ */

short wait_for(int fd, short events, mk_usec deadline)
{
	for (;;) {
		struct pollfd p = { .fd = fd, .events = events };
		mk_usec left = deadline - mk_now_usec();
		int n = poll(&p, 1, left <= 0 ? 0 : (int)((left + 999) / 1000));
		if (n > 0)
			return p.revents;
		if (n == 0 || errno != EINTR)
			return 0;
	}
}

static void read_row(void *arg, unsigned, struct answer *a)
{
	struct mk_generation *g = arg;

	if (!answer_next(a))
		return;
	g->number = strtoll(answer_text(a, 0), NULL, 10);
	snprintf(g->host, sizeof g->host, "%s", answer_text(a, 1));
	snprintf(g->server, sizeof g->server, "%s", answer_text(a, 2));
}

bool generation_read(struct mk_backend_conn *c, struct host_state *out)
{
	c->may_lack_table = true;
	trip_plain(c, GENERATION_READ);
	enum mk_store_status s = trip_end(c, END_READS, read_row, &out->stored);
	c->may_lack_table = false;
	out->has_table = s == MK_STORE_OK;
	return s <= MK_STORE_NOTFOUND;
}

int host_open(struct mk_backend_conn *c, const struct place *place, struct host_state *out)
{
	if (conn_try(c, place, out) == 0)
		return 0;
	conn_ops.close(c);
	if (c->refused && mk_secret_reread(c->db->password))
		return host_open(c, place, out);
	memcpy(out->reason, c->reason, sizeof out->reason);
	return c->refused ? -MK_EIO : -MK_EAGAIN;
}

int conn_init(struct mk_backend_conn *c)
{
	int r = primary_connect(&c->db->primary, c, &c->link, c->reason);

	if (r == 0)
		return 0;
	c->lost = true;
	c->refused = r == -MK_EIO;
	metric_add(c, TRIP_COUNT_ + TRIP_OTHER);
	complain(c, sql_driver.unreachable);
	return c->refused ? -MK_EIO : -MK_EAGAIN;
}

/* ---- round trips -------------------------------------------------------------------- */

static void has_row(void *arg, unsigned, struct answer *a)
{
	*(bool *)arg = answer_next(a);
}

enum mk_store_status standby_is_awaited(struct mk_backend_conn *c, bool *out)
{
	return trip_ask(c, sql_driver.standby_query, has_row, out);
}

/* No further writes are sent while commits wait for a synchronous standby. Neither statement_timeout nor a
 * closed socket ends that wait, so each write that we give up would leave a connection behind. Cancelling it
 * is no cure: that makes the rows visible without a second copy, and a repeated append, which then finds
 * them, would report them as durable. */
static bool standby_admits(struct mk_backend_conn *c, enum trip kind)
{
	unsigned unanswered = c->db->unanswered;
	bool is_awaited = false;

	c->is_held_back = false;
	if (unanswered == 0 || c->is_open || !trip_may_write(kind))
		return true;
	/* A user that may not read the view must still be able to write. */
	if (standby_is_awaited(c, &is_awaited) != MK_STORE_OK && c->lost)
		return false;
	if (!is_awaited)
		atomic_compare_exchange_strong(&c->db->unanswered, &unanswered, 0);
	c->is_held_back = is_awaited;
	return !is_awaited;
}

bool trip_begin(struct mk_backend_conn *c, enum trip kind, int factor)
{
	if (!standby_admits(c, kind) || (c->is_open ? c->lost : !conn_refresh(c)))
		return false;
	c->is_held_back = c->link.is_read_only && trip_may_write(kind);
	if (c->is_held_back)
		return false;
	c->trip = kind;
	c->began = mk_now_usec();
	c->deadline = c->began + c->db->statement_timeout * 1000 * factor + GRACE;
	c->sent = 0;
	c->again = false;
	trip_reset(c, factor);
	return true;
}

enum mk_store_status trip_refused(struct mk_backend_conn *c)
{
	if (!c->is_held_back)
		return MK_STORE_RETRY;
	c->code = 0;
	reason_set(c,
		c->link.is_read_only ? READ_ONLY_REASON : "earlier commits wait for a synchronous standby");
	complain(c, sql_driver.takes_no_writes);
	metric_add(c, TRIP_COUNT_ + TRIP_WRITE);
	return MK_BACKEND_READ_ONLY;
}

enum mk_store_status trip_ask(struct mk_backend_conn *c, const char *sql, trip_fn *fn, void *arg)
{
	if (!trip_begin(c, TRIP_OTHER, 1))
		return MK_STORE_RETRY;
	trip_plain(c, sql);
	return trip_end(c, END_READS, fn, arg);
}

bool try_again(struct mk_backend_conn *c, enum mk_store_status s, int attempt)
{
	if (s != MK_STORE_RETRY || !c->again || c->lost || attempt + 1 >= ATTEMPTS)
		return false;
	trip_pause(c->db->inst, attempt);
	return true;
}
