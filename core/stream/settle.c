/*
 * stream/settle.c - brings an account that moves to rest, and forgets it (meerkat/move.h)
 *
 * Runs in jobs, while nothing new is routed to the account.
 */
#include <meerkat/backlog.h>
#include <poll.h>
#include <unistd.h>

#include "account/account.h"
#include "route/hold.h"
#include "route/nodes.h"
#include "store/journal.h"
#include "store/store.h"
#include "stream/settle.h"
#include "stream/stream.h"
#include "base/ban.h"

/* Clients are asked for an acknowledgement after sm.request_delay, and get this long to answer. */
#define ACKS_USEC 600000
#define INPUT_USEC 5000000
#define REST_USEC 30000000
#define POLL_USEC 10000
/* A rate that holds nobody back, but still shows that the stream had one. */
#define ANY_RATE 100000000

struct step { const struct mk_jid *user; bool (*fn)(struct mk_entity *e); bool is_done; };

static void at_home(struct mk_worker *w, void *step)
{
	struct step *s = step;
	struct mk_entity *e = mk_home_of(s->user) == w ? mk_entity_find(s->user) : NULL;

	if (e == NULL)
		return;
	mk_entity_keep(e);
	s->is_done = s->fn(e);
	mk_entity_unkeep(e);
}

/* Calls fn on the account's worker until it returns true, or the account is not open. */
static bool repeat(const struct mk_jid *user, bool (*fn)(struct mk_entity *e), mk_usec limit)
{
	for (mk_usec until = mk_now_usec() + limit; ; usleep(POLL_USEC)) {
		struct step s = { user, fn, true };

		mk_entity_await(user);
		mk_workers_call(at_home, &s);
		if (s.is_done || mk_now_usec() >= until)
			return s.is_done;
	}
}

static bool has_no_sessions(struct mk_entity *e) { return e->sessions == NULL; }

/* A socket that is not read does not report its end. */
static bool has_hung_up(const struct mk_stream *st)
{
	struct pollfd peer = { .fd = st->conn->watch.fd, .events = POLLRDHUP };

	return (st->flags & MK_ST_LOST) || poll(&peer, 1, 0) > 0;
}

bool mk_settle_hurry(struct mk_session *s, bool or_unacknowledged)
{
	struct mk_stream *st = s->stream;

	if (st == NULL || (st->flags & MK_ST_PEER_CLOSED) || !mk_session_has_unread_input(s))
		return false;
	/* The end of a connection can also wait behind its unread input. */
	if (!(or_unacknowledged && !mk_session_has_acks(s)) && !has_hung_up(st))
		return false;
	if (st->pace != NULL && st->pace->stanzas.rate != 0)
		mk_shaper_init(&st->pace->stanzas, ANY_RATE, 0);
	if (st->conn->watch.fd >= 0 && st->acceptor != NULL && mk_acceptor_rates(st->acceptor).byte_rate != 0)
		mk_conn_limit(st->conn, 0, 0);
	return true;
}

bool mk_settle_input(struct mk_entity *e)
{
	bool is_durable = true;

	for (struct mk_session *s = e->sessions; s != NULL; s = s->next) {
		if (s->stream != NULL)
			mk_stream_block(s->stream);
		if (s->in_pending != 0) {
			is_durable = false;
		} else if ((s->flags & MK_SES_ACKS) && mk_session_in_durable(s) != mk_session_in_count(s)) {
			is_durable = false;
			/* The journal puts off a sync for which nobody waits. */
			if (!(s->flags & MK_SES_WANT_DURABLE))
				mk_session_want_durable(s, mk_session_in_count(s));
		}
	}
	return is_durable;
}

void mk_settle_acknowledge(struct mk_session *s)
{
	if (s->flags & MK_SES_WANT_DURABLE)
		mk_session_again(s);
	else if (s->stream != NULL && (s->flags & MK_SES_ACKS))
		mk_session_want_durable(s, mk_session_in_durable(s));
}

static bool end_sessions(struct mk_entity *e)
{
	for (struct mk_session *s = e->sessions, *next; s != NULL; s = next) {
		next = s->next;
		mk_session_ref(s);
		if (s->stream != NULL)
			mk_session_leaves(s);
		mk_session_close(s, MK_CLOSE_KICKED, "reset", "the account moves to another region");
		mk_session_unref(&s);
	}
	return true;
}

static bool end_when_durable(struct mk_entity *e) { return mk_settle_input(e) && end_sessions(e); }

static bool is_at_rest(struct mk_entity *e)
{
	end_sessions(e);
	return e->sessions == NULL && e->held == 0 && e->queue_n == 0;
}

static void end_logins(struct mk_worker *w, void *user)
{
	if (mk_home_of(user) == w && mk_account_ends != NULL)
		mk_account_ends(user);
}

int mk_move_settle(const struct mk_jid *user)
{
	mk_workers_call(end_logins, (void *)(uintptr_t)user);
	repeat(user, has_no_sessions, ACKS_USEC);
	repeat(user, end_when_durable, INPUT_USEC);
	if (!repeat(user, is_at_rest, REST_USEC) || mk_append_flush() != MK_STORE_OK)
		return -MK_EAGAIN;
	mk_journal_settle_account(user);
	return 0;
}

int mk_move_forget(struct mk_store *st, const struct mk_jid *user)
{
	mk_nodes_written();
	mk_login_reads_forget(user);
	return mk_account_reload(st, user);
}
