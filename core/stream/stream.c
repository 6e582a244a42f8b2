/*
 * stream/stream.c - the life of a client's stream: begin, move, session, end
 *
 * Runs on the stream's worker. The object is freed when its connection is done
 * and no callback is inside it (busy).
 */
#include "stream/stream.h"

#include <errno.h>
#include "base/cluster_ops.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/metric.h"
#include "loop/budget.h"
#include "loop/defer.h"
#include "loop/worker.h"
#include "net/limit.h"
#include "route/limits.h"
#include "route/route.h"
#include <meerkat/move.h>
#include <meerkat/person.h>
#include "account/account.h"
#include "session/backlog.h"
#include "session/credential.h"
#include "session/tables.h"
#include "session/walk.h"
#include "store/store.h"
#include "stream/carry.h"
#include "stream/alpn.h"
#include "stream/crowd.h"
#include "stream/sasl.h"
#include "stream/settle.h"
#include "store/admission.h"
#include "base/ban.h"

#define NEWCOMER_MS 5000               /* of a session that began among other logins */
#define CROWD_MS 120000                /* the same, while work is still deferred */
/* A login need not make room for a new client until it has taken no step for so long, or is so old. */
#define STALLED_USEC 2000000
#define LOGIN_USEC 10000000
#define CLOSED_MIN 4                   /* sessions in a batch, at a stop        */
#define CLOSED_MAX 256
#define CLOSE_BYTES (64 << 10)         /* for the presence that a session's end causes */

static _Thread_local struct mk_list preauth;   /* oldest first              */
static _Thread_local uint32_t preauth_n;
static _Thread_local struct mk_list loose;     /* authenticated, at home, not bound */
static _Thread_local bool is_ending;           /* mk_streams_close_some ran */
static _Thread_local uint32_t closing_n;
static _Atomic(const struct mk_config_limits *) limits;
struct mk_stream_metrics mk_stream_metrics;
static const struct mk_transport_ops transport;        /* below */

const struct mk_config_limits *mk_limits(void)
{
	return atomic_load_explicit(&limits, memory_order_acquire);
}

static void account_ends(const struct mk_jid *user)
{
	MK_LIST_EACH(n, &loose) {
		struct mk_stream *st = MK_CONTAINER(n, struct mk_login, list)->stream;
		if (user->local_n == 0 && mk_str_eq(mk_jid_domain(st->jid), mk_jid_domain(user)))
			mk_stream_fail(st, "host-gone", NULL);
		else if (mk_jid_bare_eq(st->jid, user))
			mk_stream_fail(st, mk_account_is_moving(user) ? "reset" : "not-authorized", NULL);
	}
}

static void credential_logins(mk_credential_login_fn *fn, const void *arg)
{
	MK_LIST_EACH(n, &loose) {
		struct mk_stream *st = MK_CONTAINER(n, struct mk_login, list)->stream;
		if (mk_stream_credential(st) != 0 && !fn(st->jid, mk_stream_credential(st), arg))
			mk_stream_fail(st, "not-authorized", MK_CREDENTIAL_ENDED);
	}
}

static uint32_t all_stanzas_in;

static void sum_up_stanzas(void *arg)
{
	int64_t n = 0;

	(void)arg;
	for (int kind = MK_MESSAGE; kind <= MK_IQ; kind++)
		n += mk_metric_value(mk_stream_metrics.in[kind]);
	mk_metric_set(all_stanzas_in, n);
}

static void stanza_metrics(void)
{
	static const char *const labels[] = { [MK_MESSAGE] = "kind=\"message\"",
		[MK_PRESENCE] = "kind=\"presence\"", [MK_IQ] = "kind=\"iq\"" };

	for (int kind = MK_MESSAGE; kind <= MK_IQ; kind++) {
		mk_stream_metrics.in[kind] = mk_metric_id("meerkat_stanzas_received_total",
			"Stanzas that clients sent, by kind.", MK_COUNTER, labels[kind]);
		mk_stream_metrics.out[kind] = mk_metric_id("meerkat_stanzas_sent_total",
			"Stanzas that were sent to clients, by kind.", MK_COUNTER, labels[kind]);
	}
	all_stanzas_in = mk_metric_id("meerkat_stanzas_in_total",
		"Stanzas that came in from clients.", MK_COUNTER, "");
	mk_metric_on_read(sum_up_stanzas, NULL);
}

void mk_limits_set(const struct mk_config_limits *l)
{
	struct mk_config_limits *copy = mk_alloc(sizeof *copy);

	*copy = *l;
	const struct mk_config_limits *old = atomic_exchange(&limits, copy);
	if (old != NULL)
		mk_quiesce(mk_free, (void *)old);
	mk_account_set_hash_rate(l->hash_rate);
	mk_budgets_set_share(l->account_share);
	mk_backlog_limit(l->backlog_bytes);
	mk_stanza_limits_set(l->stanza_bytes, l->elements, l->depth, l->attrs);
	if (mk_stream_metrics.open == 0) {                /* before there are workers      */
		mk_account_ends = account_ends;
		mk_credential_logins = credential_logins;
		mk_transport = &transport;
		mk_failures_init();
		mk_stream_metrics.open = mk_metric_id("meerkat_streams_open", "Client streams open now.",
			MK_GAUGE, "");
		mk_stream_metrics.waiting = mk_metric_id("meerkat_clients_waiting",
			"New connections that wait until their worker has time for another login.",
			MK_GAUGE, "");
		mk_stream_metrics.errors = mk_metric_id("meerkat_stream_errors_total",
			"Streams closed with a stream error.", MK_COUNTER, "");
		stanza_metrics();
	}
}

void mk_streams_worker_init(struct mk_worker *w)
{
	(void)w;
	mk_list_init(&preauth);
	mk_list_init(&loose);
	mk_links_worker_init();
	mk_input_worker_init();
}

void mk_streams_worker_fini(struct mk_worker *w)
{
	(void)w;
	mk_input_worker_fini();
}

uint32_t mk_streams_preauth(void) { return preauth_n; }

bool mk_preauth_exceeds_limit(uint32_t count)
{
	int64_t total = mk_limits()->preauth_total;

	return total > 0 && count > (uint32_t)total / mk_worker_count;
}

static struct mk_stream *oldest_preauth(void)
{
	return MK_CONTAINER(mk_list_first(&preauth), struct mk_login, list)->stream;
}

static bool makes_progress(const struct mk_stream *st)
{
	if (mk_self->now - st->login->began >= LOGIN_USEC)
		return false;
	return mk_self->now - st->login->stepped < STALLED_USEC || (st->flags & MK_ST_BLOCKED) ||
	       mk_conn_is_deferred(st->conn);
}

bool mk_preauth_is_busy(void)
{
	return preauth_n != 0 && mk_preauth_exceeds_limit(preauth_n + 1) && makes_progress(oldest_preauth());
}

uint32_t mk_logins_stalled(void)
{
	uint32_t count = 0;

	MK_LIST_EACH(n, &preauth)
		count += !makes_progress(MK_CONTAINER(n, struct mk_login, list)->stream);
	MK_LIST_EACH(n, &loose)
		count += !makes_progress(MK_CONTAINER(n, struct mk_login, list)->stream);
	return count;
}

uint32_t mk_streams_logging_in(void)
{
	uint32_t count = preauth_n + mk_admission_waiting();

	MK_LIST_EACH(n, &loose)
		count++;
	return count;
}
bool mk_streams_are_ending(void) { return is_ending; }
uint32_t mk_streams_lingering(void) { return closing_n + mk_links_lingering(); }

/* ---- accessors of the public interface --------------------------------------------- */

uint32_t mk_stream_state(const struct mk_stream *st)
{
	MK_CHECK(st, MK_STREAM_MAGIC);
	if (st->session != NULL)
		return MK_STREAM_BOUND;
	return st->jid != NULL ? MK_STREAM_AUTHED : MK_STREAM_OPEN;
}
bool mk_stream_is_encrypted(const struct mk_stream *st)
{
	return st->link != NULL ? mk_link_is_encrypted(st->link) : mk_conn_is_secure(st->conn);
}
struct mk_str mk_stream_domain(const struct mk_stream *st)
{
	return st->domain != NULL ? mk_jid_domain(st->domain->jid) : MK_STR_NONE;
}
const struct mk_jid *mk_stream_jid(const struct mk_stream *st) { return st->jid; }
struct mk_session *mk_stream_session(const struct mk_stream *st) { return st->session; }
const char *mk_stream_user_agent(const struct mk_stream *st)
{
	return mk_stream_told(st, MK_TOLD_USER_AGENT);
}
const char *mk_stream_remote(const struct mk_stream *st)
{
	char *text = mk_arena_alloc(&mk_self->turn, INET6_ADDRSTRLEN);
	mk_addr_format(&st->peer, text);
	return text;
}
uint16_t mk_stream_remote_port(const struct mk_stream *st) { return st->peer.port; }
bool mk_stream_is_from(const struct mk_stream *st, const char *network)
{
	return mk_addr_is_in(&st->peer, network);
}
struct mk_arena *mk_turn_arena(void) { return &mk_self->turn; }

/* A link may keep input where the stream can't see it. */
static bool has_unread_input(const struct mk_stream *st)
{
	return ((st->flags & MK_ST_BLOCKED) && (st->partial != NULL || st->link != NULL)) ||
	       mk_conn_has_input(st->conn);
}

/* A client is not silent just because the server is late in reading. */
static mk_usec active_usec(const struct mk_stream *st)
{
	return has_unread_input(st) ? mk_now_usec() : st->last_in;
}

bool mk_session_has_unread_input(const struct mk_session *s)
{
	return s->stream != NULL && has_unread_input(s->stream);
}

mk_usec mk_session_active_usec(const struct mk_session *s)
{
	return s->stream != NULL ? active_usec(s->stream) : 0;
}

bool mk_stream_may_plain(const struct mk_stream *st)
{
	return mk_stream_is_encrypted(st) || st->acceptor->plain_without_tls;
}

/* ---- a stream that waits for a job ------------------------------------------------------ */

void mk_stream_hold(struct mk_stream *st)
{
	MK_CHECK(st, MK_STREAM_MAGIC);
	mk_assert(st->phase == MK_PHASE_OPEN && !(st->flags & MK_ST_BLOCKED));
	st->busy++;
	mk_stream_block(st);
}

bool mk_stream_is_open(const struct mk_stream *st)
{
	MK_CHECK(st, MK_STREAM_MAGIC);
	return st->phase != MK_PHASE_CLOSED;
}

void mk_stream_release(struct mk_stream *st)
{
	MK_CHECK(st, MK_STREAM_MAGIC);
	if (!mk_entry_is_waiting(st))
		mk_stream_unblock(st);
	mk_stream_leave(st);
}

/* ---- the end ---------------------------------------------------------------------------- */

static void preauth_leave(struct mk_stream *st)
{
	if (!(st->flags & MK_ST_PREAUTH))
		return;
	st->flags &= (uint16_t)~MK_ST_PREAUTH;
	mk_list_remove(&st->login->list);
	preauth_n--;
	mk_limit_waited(&st->peer);
	mk_admission_has_room();
}

void mk_stream_note(struct mk_stream *st, const char *name, const char *text)
{
	size_t name_n = strlen(name) + 1, n = strlen(text) + 1;
	struct mk_note *note;

	mk_assert(st->login != NULL);
	note = mk_alloc(sizeof *note + name_n + n);
	memcpy(note->name, name, name_n);
	note->text = memcpy(note->name + name_n, text, n);
	/* The newest one is found first. */
	note->next = st->login->notes;
	st->login->notes = note;
}

const char *mk_stream_noted(const struct mk_stream *st, const char *name)
{
	const struct mk_note *note = st->login != NULL ? st->login->notes : NULL;

	while (note != NULL && strcmp(note->name, name) != 0)
		note = note->next;
	return note != NULL ? note->text : NULL;
}

static void login_free(struct mk_stream *st)
{
	struct mk_login *l = st->login;

	if (l == NULL)
		return;
	mk_sasl_drop(st);
	mk_entry_drop(st);
	if (MK_UNLIKELY(st->flags & MK_ST_HOME)) {
		st->flags &= (uint16_t)~MK_ST_HOME;
		mk_cluster->login_ended(st->jid);
	}
	st->login = NULL;
	mk_memory_count(MK_MEMORY_LOGINS, -MK_LOGIN_BYTES);
	mk_list_remove(&l->list);
	mk_list_remove(&l->at_home.node);
	mk_wtimer_stop(&l->timer);
	mk_free(l->from);
	for (struct mk_note *note = l->notes, *next; note != NULL; note = next) {
		next = note->next;
		mk_free(note);
	}
	if (l->bind_request != NULL)
		mk_stanza_unref(&l->bind_request);
	mk_free(l);
}

void mk_login_over(struct mk_stream *st)
{
	if (st->login != NULL && st->phase == MK_PHASE_BOUND && st->login->success == NULL &&
	    !(st->flags & MK_ST_RESUMED))
		login_free(st);
}

static void pace_free(struct mk_stream *st)
{
	if (st->pace == NULL)
		return;
	mk_wtimer_stop(&st->pace->timer);
	mk_free(st->pace);
	st->pace = NULL;
}

static void stream_free(struct mk_stream *st)
{
	if (st->busy != 0) {
		st->flags |= MK_ST_FREE;
		return;
	}
	if (st->link != NULL)
		mk_link_free(st->link);
	else
		mk_listener_gone(&st->peer);
	mk_metric_bump(mk_stream_metrics.open, -1);
	closing_n--;
	mk_input_free(st);
	if (st->jid != NULL)
		mk_jid_unref(&st->jid);
	mk_acceptor_unref(&st->acceptor);
	mk_free(st->told);
	st->magic = 0;
	mk_free(st);
}

static struct mk_stream *stream_of(struct mk_conn *c)
{
	return &MK_CONTAINER(c, struct mk_tcp_stream, conn)->st;
}

static void conn_done(struct mk_conn *c)
{
	stream_free(stream_of(c));
}

void mk_stream_link_done(struct mk_stream *st)
{
	stream_free(st);
}

void mk_stream_leave(struct mk_stream *st)
{
	if (--st->busy == 0 && (st->flags & MK_ST_FREE))
		stream_free(st);
}

/* Closes the connection and lets go of the session (why it went). */
void mk_stream_shut(struct mk_stream *st, enum mk_close_reason why)
{
	struct mk_session *s;

	mk_stream_let_all_out(st);
	if (st->phase == MK_PHASE_CLOSED)
		return;
	s = st->session;
	/* A client that has closed its stream need not wait for our end, and will not resume. */
	if (why == MK_CLOSE_LOST && (st->flags & MK_ST_PEER_CLOSED))
		why = MK_CLOSE_BY_CLIENT;
	if (MK_UNLIKELY(st->flags & MK_ST_ENTRY))
		mk_entry_close(st);
	else if (MK_UNLIKELY(st->phase == MK_PHASE_FRONT))
		mk_cluster->proxy_conn_close(st);
	st->phase = MK_PHASE_CLOSED;
	preauth_leave(st);
	login_free(st);
	pace_free(st);
	closing_n++;
	st->session = NULL;
	st->busy++;
	if (s != NULL) {
		if (s->stream == st)
			mk_session_stream_gone(s, why);
		mk_session_unref(&s);
	}
	if (st->link != NULL)
		mk_link_stream_ended(st->link, st->flags & MK_ST_LOST);
	else
		mk_conn_close(st->conn, 2000, conn_done);
	mk_stream_leave(st);
}

void mk_stream_fail(struct mk_stream *st, const char *condition, const char *text)
{
	mk_stream_fail_with(st, condition, NULL, text);
}

void mk_stream_fail_with(struct mk_stream *st, const char *condition,
	const struct mk_elem *detail, const char *text)
{
	static _Thread_local struct mk_log_crowd crowd;
	static const char msg[] = "stream error";

	MK_CHECK(st, MK_STREAM_MAGIC);
	mk_stream_send_error(st, condition, text, NULL, detail);
	if (st->phase != MK_PHASE_CLOSED && st->jid == NULL)
		mk_failure_count(MK_FAILED_STREAM, condition);
	if (st->phase != MK_PHASE_CLOSED && mk_log_may(&crowd, MK_INFO, msg))
		mk_log(NULL, MK_INFO, msg, "condition=%s text=%s remote=%s user=%s",
			condition, text != NULL ? text : "", mk_stream_remote(st),
			st->jid != NULL ? mk_jid_full(st->jid) : "");
	mk_stream_shut(st, MK_CLOSE_LOST);
}

void mk_stream_redirect(struct mk_stream *st, const char *host)
{
	mk_stream_send_error(st, "see-other-host", NULL, host, NULL);
	mk_stream_shut(st, MK_CLOSE_LOST);
}

/* Its own element has it (RFC 7395 3.6.1). */
void mk_stream_redirect_uri(struct mk_stream *st, const char *uri)
{
	struct mk_elem *e = mk_elem_new(&mk_self->turn, "close", MK_NS_FRAMING);

	mk_elem_set(e, "see-other-uri", uri);
	mk_stream_write(st, e);
	mk_stream_shut(st, MK_CLOSE_LOST);
}

static void transport_carry(struct mk_stream *st, struct mk_session *s)
{
	mk_assert(st->session == NULL && st->phase != MK_PHASE_CLOSED);
	mk_session_set_credential(s, mk_stream_credential(st));
	if (mk_stream_noted(st, MK_NOTE_NO_TOKEN) != NULL)
		s->gets_no_token = true;
	else if (st->login != NULL)
		s->gets_no_token = false;
	s->was_encrypted = mk_stream_is_encrypted(st);
	st->session = mk_session_ref(s);
}

/* The session let go already. */
static void transport_close(struct mk_stream *st, const char *condition, const char *text)
{
	if (st->session != NULL)
		mk_session_unref(&st->session);
	if (condition != NULL)
		mk_stream_send_error(st, condition, text, NULL, NULL);
	else if (st->phase != MK_PHASE_CLOSED)
		mk_stream_say_end(st);
	mk_stream_shut(st, MK_CLOSE_KICKED);
}

uint32_t mk_stream_unsent(struct mk_stream *st)
{
	uint32_t n = st->phase == MK_PHASE_CLOSED ? UINT32_MAX : mk_conn_unsent(st->conn);

	if (n == 0 && MK_UNLIKELY(st->flags & MK_ST_WITHHELD))
		n = mk_stream_withheld(st);
	return n == 0 && st->link != NULL && st->link->is_apart ? st->link->framing->unsent(st->link) : n;
}

static const struct mk_transport_ops transport = {
	.carry = transport_carry, .send = mk_stream_send_stanza, .write = mk_stream_write,
	.soon = mk_stream_soon, .unsent = mk_stream_unsent, .is_congested = mk_stream_is_congested,
	.close = transport_close,
	.pack = mk_stream_pack, .unpack = mk_stream_unpack, .go_on = mk_stream_go_on
};

/* ---- timers ------------------------------------------------------------------------------ */

static int64_t keepalive_of(const struct mk_stream *st)
{
	return st->link != NULL && st->link->keepalive_ms >= 0 ? st->link->keepalive_ms
	                                                       : mk_limits()->keepalive_ms;
}

static void keepalive_due(struct mk_wtimer *t)
{
	struct mk_stream *st = MK_CONTAINER(t, struct mk_pace, timer)->stream;
	const struct mk_config_limits *l = mk_limits();
	mk_usec active = l->idle_timeout_ms != 0 ? active_usec(st) : 0, idle = mk_now_usec() - active;
	int64_t next = keepalive_of(st);

	if (l->idle_timeout_ms != 0 && idle >= l->idle_timeout_ms * 1000) {
		mk_stream_fail(st, "connection-timeout", NULL);
		return;
	}
	if (next != 0 && st->link == NULL)
		mk_conn_send(st->conn, " ", 1);        /* RFC 6120 4.6.1        */
	else if (next != 0 && st->link->framing->ping != NULL)
		st->link->framing->ping(st->link);
	if (l->idle_timeout_ms != 0 && (next == 0 || l->idle_timeout_ms - idle / 1000 < next))
		next = l->idle_timeout_ms - idle / 1000;
	if (next > 0 && st->phase == MK_PHASE_BOUND)
		mk_wtimer_start(t, next, keepalive_due);
}

static void auth_timeout(struct mk_wtimer *t)
{
	struct mk_stream *st = MK_CONTAINER(t, struct mk_login, timer)->stream;

	/* It waits for the server. Only once, so that a drip feed can't hold a stream (S-09). */
	if (mk_conn_is_deferred(st->conn) && !st->login->has_extra_time) {
		st->login->has_extra_time = true;
		mk_wtimer_start(t, mk_limits()->auth_timeout_ms, auth_timeout);
		return;
	}
	mk_stream_fail(st, "connection-timeout", "authentication took too long");
}

static struct mk_pace *pace_of(struct mk_stream *st)
{
	if (st->pace == NULL) {
		st->pace = mk_alloc(sizeof *st->pace);
		st->pace->stream = st;
	}
	return st->pace;
}

void mk_stream_timer_start(struct mk_stream *st, int64_t delay_ms, void (*fn)(struct mk_wtimer *t))
{
	mk_wtimer_start(&pace_of(st)->timer, delay_ms, fn);
}

void mk_stream_timer_again(struct mk_stream *st)
{
	const struct mk_config_limits *l = mk_limits();
	int64_t keepalive = keepalive_of(st);

	if (keepalive != 0 || l->idle_timeout_ms != 0)
		mk_stream_timer_start(st, keepalive != 0 ? keepalive : l->idle_timeout_ms,
			keepalive_due);
	else if (st->pace != NULL && st->pace->stanzas.rate == 0)
		pace_free(st);
}

void mk_stream_pace(struct mk_stream *st)
{
	struct mk_config_shaper r = mk_acceptor_rates(st->acceptor);

	if (r.stanza_rate != 0)
		mk_shaper_init(&pace_of(st)->stanzas, (uint32_t)r.stanza_rate,
			(uint32_t)r.stanza_burst);
	mk_stream_timer_again(st);
}

void mk_stream_bound(struct mk_stream *st)
{
	static _Thread_local struct mk_log_crowd crowd;
	static const char msg[] = "client connected";

	st->phase = MK_PHASE_BOUND;
	mk_crowd_session_began(st->session);
	mk_admission_note_login(st->jid->bare_hash);
	if (!mk_deferred_any())
		st->conn->is_newcomer = false;
	mk_list_remove(&st->login->list);
	mk_wtimer_stop(&st->login->timer);
	if (mk_conn_is_secure(st->conn))
		mk_tls_login_done(st->conn->tls);
	mk_login_over(st);
	mk_stream_pace(st);
	if (mk_log_may(&crowd, MK_INFO, msg))
		mk_log(NULL, MK_INFO, msg, "jid=%s remote=%s", mk_jid_full(st->session->jid),
			mk_stream_remote(st));
}

int mk_stream_attach(struct mk_stream *st, struct mk_session *s)
{
	struct mk_stream *old = s->stream;

	MK_CHECK(st, MK_STREAM_MAGIC);
	MK_CHECK(s, MK_SESSION_MAGIC);
	if (st->jid == NULL || st->session != NULL || st->phase == MK_PHASE_CLOSED ||
	    !(s->flags & MK_SES_OPEN) || s->is_ending ||
	    !mk_jid_bare_eq(st->jid, s->jid) || mk_stream_credential(st) != mk_session_credential(s))
		return -MK_EPERM;
	if (old != NULL) {
		s->stream = NULL;
		transport_close(old, "conflict", NULL);
	}
	s->stream = st;
	s->keeper = NULL;
	s->flags &= (uint16_t)~MK_SES_AWAY;
	transport_carry(st, s);
	st->flags |= MK_ST_RESUMED;
	mk_stream_bound(st);
	return 0;
}

void mk_stream_after_handler(struct mk_stream *st)
{
	struct mk_session *s = st->session;

	if (!(st->flags & MK_ST_RESUMED) || s == NULL)
		return;
	st->flags &= (uint16_t)~MK_ST_RESUMED;
	mk_session_is_resumed(s);
	mk_login_over(st);             /* the handlers have read its notes      */
}

static void closed(struct mk_stream *st, enum mk_conn_close why)
{
	if ((why == MK_CONN_OVERFLOW || why == MK_CONN_TIMEOUT) && st->phase == MK_PHASE_BOUND)
		mk_log(NULL, MK_INFO, "the client does not read what the server sends", "user=%s",
			mk_jid_full(st->session->jid));
	mk_failure_tls(st->conn, st->acceptor, &st->peer);
	/* With EMFILE, the server needs the descriptor now. */
	if (why == MK_CONN_EOF || (why == MK_CONN_ERROR && st->conn->error != EMFILE)) {
		mk_stream_hung_up(st);
		return;
	}
	st->flags |= MK_ST_LOST;
	mk_stream_shut(st, MK_CLOSE_LOST);
}

void mk_stream_link_closed(struct mk_stream *st, enum mk_conn_close why)
{
	closed(st, why);
}

static void on_closed(struct mk_conn *c, enum mk_conn_close why)
{
	closed(stream_of(c), why);
}

void mk_stream_told_set(struct mk_stream *st, enum mk_told_what what, const char *text)
{
	const char *all[MK_TOLD_N];
	size_t size[MK_TOLD_N], sum = 0;
	struct mk_told *t = NULL;
	char *p;

	if (text == NULL && mk_stream_told(st, what) == NULL)
		return;
	for (int i = 0; i < MK_TOLD_N; i++) {
		all[i] = i == (int)what ? text : mk_stream_told(st, (enum mk_told_what)i);
		size[i] = all[i] != NULL && *all[i] != '\0' ? strlen(all[i]) + 1 : 0;
		sum += size[i];
	}
	if (sum != 0) {
		t = mk_alloc(sizeof *t + sum);
		p = t->text;
		for (int i = 0; i < MK_TOLD_N; i++) {
			if (size[i] == 0)
				continue;
			mk_assert(p - (char *)t <= UINT8_MAX);
			t->at[i] = (uint8_t)(p - (char *)t);
			memcpy(p, all[i], size[i]);
			p += size[i];
		}
	}
	mk_free(st->told);
	st->told = t;
}

/* What a stanza from its client will touch, as far as that is known. */
static void soon(struct mk_conn *c, unsigned step)
{
	const struct mk_stream *st = stream_of(c);
	const struct mk_session *s;

	if (step == 0) {
		mk_prefetch(st, sizeof *st);
		return;
	}
	s = st->session;
	if (s == NULL)
		return;
	if (step == 1) {
		mk_prefetch(s, sizeof *s);
		mk_prefetch(st->jid, 64);
		return;
	}
	mk_prefetch(s->entity, sizeof *s->entity);
	mk_prefetch(s->jid, 64);
	mk_prefetch(s->slots, 64);
}

/*
 * Most of a login's work follows the bind: roster, presence, joins. So a session that began among other
 * logins stays a newcomer for some seconds, and longer in a crowd, where each of these steps waits. Its first
 * message ends that (client.c). While an end waits, stanzas still go to the dead connection. That loses
 * nothing only if the session keeps them for a resumption.
 */
bool mk_stream_may_defer(struct mk_stream *st, bool has_ended)
{
	int64_t age_ms;

	if (st->session == NULL)
		return st->login != NULL;
	if (has_ended)
		return st->session->flags & MK_SES_RESUMABLE;
	age_ms = mk_wall_ms() - st->session->since_ms;
	st->conn->is_newcomer = age_ms >= 0 && age_ms < (mk_deferred_any() ? CROWD_MS : NEWCOMER_MS);
	return st->conn->is_newcomer;
}

static bool may_defer(struct mk_conn *c, bool has_ended)
{
	return mk_stream_may_defer(stream_of(c), has_ended);
}

static void on_data(struct mk_conn *c, const char *p, size_t n)
{
	mk_input_data(stream_of(c), p, n);
}

static void on_secured(struct mk_conn *c) { mk_client_secured(stream_of(c)); }

static void on_drained(struct mk_conn *c) { mk_stream_drained(stream_of(c)); }

const struct mk_conn_ops mk_stream_conn_ops = {
	.data = on_data, .secured = on_secured, .closed = on_closed, .drained = on_drained, .soon = soon,
	.may_defer = may_defer
};

/* ---- coming and moving ------------------------------------------------------------------- */

/* With the time for a login. */
static void begin(struct mk_stream *st, struct mk_acceptor *c, const struct mk_addr *peer)
{
	st->magic = MK_STREAM_MAGIC;
	st->login = mk_alloc(sizeof *st->login);
	st->login->stream = st;
	mk_memory_count(MK_MEMORY_LOGINS, MK_LOGIN_BYTES);
	atomic_fetch_add(&c->refs, 1);
	st->acceptor = c;
	st->peer = *peer;
	st->last_in = st->login->began = st->login->stepped = mk_self->now;
	mk_metric_bump(mk_stream_metrics.open, 1);
	mk_wtimer_start(&st->login->timer, mk_limits()->auth_timeout_ms, auth_timeout);
}

/* Known among those who have not logged in. */
static void begin_unknown(struct mk_stream *st, struct mk_acceptor *c, const struct mk_addr *peer)
{
	begin(st, c, peer);
	st->conn->is_newcomer = true;
	st->flags |= MK_ST_PREAUTH | MK_ST_SECRET;
	mk_list_push(&preauth, &st->login->list);
	preauth_n++;
	/* Full: the oldest that has not authenticated makes room (S-09). */
	if (mk_preauth_exceeds_limit(preauth_n) && oldest_preauth() != st)
		mk_stream_fail(oldest_preauth(), "resource-constraint", NULL);
}

static struct mk_stream *tcp_stream_new(struct mk_acceptor *c, int fd, const struct mk_addr *peer)
{
	struct mk_config_shaper r = mk_acceptor_rates(c);
	struct mk_tcp_stream *t = mk_alloc(sizeof *t);
	struct mk_stream *st = &t->st;

	st->conn = &t->conn;
	mk_conn_init(st->conn, fd, &mk_stream_conn_ops, (uint32_t)mk_limits()->out_bytes);
	if (r.byte_rate != 0)
		mk_conn_limit(st->conn, (uint32_t)r.byte_rate, (uint32_t)r.byte_burst);
	begin_unknown(st, c, peer);
	return st;
}

void mk_stream_take_over(struct mk_acceptor *c, struct mk_conn *from, const struct mk_addr *peer)
{
	struct mk_stream *st;

	/* The previous owner gives back its own counts. */
	mk_limit_enter(peer, 0, 0, mk_self->now);
	mk_limit_wait(peer, 0);
	st = tcp_stream_new(c, -1, peer);
	mk_conn_hand_over(from, st->conn);
	mk_conn_start(st->conn);
}

struct mk_stream *mk_stream_new(struct mk_acceptor *c, int fd, const struct mk_addr *peer)
{
	struct mk_stream *st = tcp_stream_new(c, fd, peer);

	mk_crowd_login_began();
	if (c->tls_mode == MK_TLS_DIRECT && mk_conn_start_tls(st->conn, c->tls) < 0) {
		mk_stream_shut(st, MK_CLOSE_LOST);
		return NULL;
	}
	mk_conn_start(st->conn);
	return st;
}

struct mk_stream *mk_stream_new_over(struct mk_link *l)
{
	struct mk_stream *st = mk_alloc(sizeof *st);

	st->link = l;
	st->conn = &l->conn;
	begin_unknown(st, l->acceptor, &l->peer);
	return st;
}

struct mk_stream *mk_stream_new_guest(struct mk_link *l, struct mk_acceptor *c,
	const struct mk_jid *account, struct mk_domain *domain)
{
	struct mk_stream *st = mk_alloc(sizeof *st);

	l->stream = st;
	st->link = l;
	st->conn = &l->conn;
	begin(st, c, &l->peer);
	st->jid = mk_jid_ref(account);
	st->domain = domain;
	st->flags |= MK_ST_HOME | MK_ST_HEADER_SENT;
	mk_list_push(&loose, &st->login->list);
	return st;
}

static void go_on_with_memory(struct mk_task *t)
{
	struct mk_login *l = MK_CONTAINER(t, struct mk_login, at_home);

	mk_wtimer_start(&l->timer, mk_limits()->auth_timeout_ms, auth_timeout);
	l->arrived(l->stream);
}

static void go_on_at_home(struct mk_task *t)
{
	struct mk_login *l = MK_CONTAINER(t, struct mk_login, at_home);

	mk_budget_charge(l->stream->jid->bare_hash, MK_COST_LOGIN);
	t->run = go_on_with_memory;
	if (mk_crowd_wait(t)) {
		mk_wtimer_stop(&l->timer);
		mk_stream_block(l->stream);
	} else {
		l->arrived(l->stream);
	}
}

static void at_home(struct mk_stream *st, void (*fn)(struct mk_stream *st))
{
	struct mk_login *l = st->login;

	mk_list_push(&loose, &l->list);
	l->arrived = fn;
	l->at_home.run = go_on_at_home;
	if (is_ending)                 /* it was on its way when the others were told */
		mk_stream_fail(st, "system-shutdown", NULL);
	else if (mk_budget_wait(st->jid->bare_hash, &l->at_home))
		mk_stream_block(st);
	else
		go_on_at_home(&l->at_home);
}

static void at_other_worker(struct mk_stream *st)
{
	mk_wtimer_start(&st->login->timer, mk_limits()->auth_timeout_ms, auth_timeout);
	at_home(st, st->login->arrived);
}

static void arrived(struct mk_conn *c)
{
	at_other_worker(stream_of(c));
}

static void link_arrived(struct mk_link *l) { at_other_worker(l->stream); }

void mk_stream_become_front(struct mk_stream *st, struct mk_pace *pace)
{
	preauth_leave(st);
	login_free(st);
	pace_free(st);
	st->pace = pace;
	st->phase = MK_PHASE_FRONT;
	st->conn->is_newcomer = false;
	/* Whatever passes is overwritten. */
	st->flags |= MK_ST_SECRET;
	if (mk_conn_is_secure(st->conn))
		mk_tls_login_done(st->conn->tls);
}

/* To its home worker on this node. */
static void go_home(struct mk_stream *st, void (*fn)(struct mk_stream *st))
{
	struct mk_worker *home = mk_home_of(st->jid);

	if (home == mk_self) {
		at_home(st, fn);
		return;
	}
	/* What is left of this turn's input stays in partial, which moves along. */
	mk_stream_block(st);
	st->login->arrived = fn;
	mk_wtimer_stop(&st->login->timer);
	if (st->link == NULL)
		mk_conn_move(st->conn, home, arrived, NULL, 0);
	else if (!mk_link_move(st->link, home, link_arrived, NULL, 0))
		mk_stream_fail(st, "system-shutdown", NULL);
}

/* Its home was looked for among all nodes. */
static void found(void *arg, struct mk_away *node)
{
	struct mk_stream *st = arg;

	if (st->phase == MK_PHASE_CLOSED) {
		if (node == NULL)
			mk_cluster->login_ended(st->jid);
	} else if (node == NULL) {
		mk_list_remove(&st->login->list);
		st->flags |= MK_ST_HOME;
		go_home(st, st->login->arrived);
	} else {
		mk_cluster->proxy_stream(st, node);
	}
	mk_stream_leave(st);
}

void mk_stream_look_for_home(struct mk_stream *st)
{
	st->busy++;
	mk_cluster->find_home(st->jid, found, st);
}

/* A client with direct TLS can't use the port for STARTTLS. */
const char *mk_stream_usable_address(const struct mk_stream *st, const char *address)
{
	const char *colon = address != NULL ? strrchr(address, ':') : NULL;

	if (colon == NULL || strchr(colon, ']') != NULL || st->acceptor->tls_mode != MK_TLS_DIRECT)
		return address;
	return mk_arena_strndup(&mk_self->turn, address, (size_t)(colon - address));
}

/* A client over WebSocket or BOSH would need a URI. */
const char *mk_stream_node_address(const struct mk_stream *st, int node)
{
	return mk_cluster != NULL && !mk_stream_is_framed(st)
		? mk_stream_usable_address(st, mk_cluster->client_address(node)) : NULL;
}

const char *mk_stream_location(const struct mk_stream *st)
{
	return mk_stream_node_address(st, MK_CLUSTER_HERE);
}

void mk_stream_go_home(struct mk_stream *st, void (*fn)(struct mk_stream *st))
{
	preauth_leave(st);
	mk_entry_drop(st);             /* of an earlier attempt; it can't change the worker */
	if (MK_LIKELY(mk_cluster == NULL)) {
		go_home(st, fn);
		return;
	}
	mk_list_push(&loose, &st->login->list);
	mk_stream_block(st);
	st->login->arrived = fn;
	mk_stream_look_for_home(st);
}

/* ---- an orderly stop ------------------------------------------------------------------------ */

static bool close_session(struct mk_session *s, void *arg)
{
	struct mk_stream *st;

	mk_settle_acknowledge(s);
	if ((st = s->stream) != NULL) {
		mk_stream_send_error(st, arg, NULL, NULL, NULL);
		mk_stream_shut(st, MK_CLOSE_SHUTDOWN);
	} else {
		mk_session_close(s, MK_CLOSE_SHUTDOWN, NULL, NULL);
	}
	return true;
}

unsigned mk_streams_end_exchanges(const struct mk_module *m)
{
	unsigned count = 0;

	MK_LIST_EACH(n, &preauth) {
		const struct mk_login *l = MK_CONTAINER(n, struct mk_login, list);

		if (l->sasl != NULL && l->sasl->inst != NULL && l->sasl->inst->module == m) {
			mk_stream_fail(l->stream, "system-shutdown", NULL);
			count++;
		}
	}
	return count;
}

/* Those that have no session. */
static void close_logins(const char *condition)
{
	struct mk_list *n;

	mk_alpn_close_all();
	mk_admission_close_all();
	while ((n = mk_list_first(&preauth)) != NULL)
		mk_stream_fail(MK_CONTAINER(n, struct mk_login, list)->stream, condition, NULL);
	is_ending = true;
	while ((n = mk_list_first(&loose)) != NULL)
		mk_stream_fail(MK_CONTAINER(n, struct mk_login, list)->stream, condition, NULL);
	mk_crowd_forget_all();
	mk_entries_close_all(condition);
	if (mk_cluster != NULL)
		mk_cluster->proxies_close_all(condition);
}

static bool close_counted(struct mk_session *s, void *arg)
{
	unsigned *left = arg;

	if (s->flags & MK_SES_CLOSING)
		return true;
	close_session(s, "system-shutdown");
	return --*left > 0;
}

static bool stop_reading(struct mk_session *s, void *arg)
{
	(void)arg;
	if (s->stream != NULL)
		mk_stream_block(s->stream);
	return true;
}

void mk_streams_stop_reading(void) { mk_sessions_slice(mk_call_cursor(), stop_reading, NULL); }

static void do_nothing(struct mk_task *t) { (void)t; }

/* The batches of all workers may take 2 % of the limit, which even a full server has left. */
static unsigned closed_at_once(void)
{
	int64_t n = mk_memory_limit() / 50 / CLOSE_BYTES / mk_worker_count;

	return n < CLOSED_MIN ? CLOSED_MIN : n > CLOSED_MAX ? CLOSED_MAX : (unsigned)n;
}

/* Each end fans out to contacts and rooms. If all of that were queued at once, it would take several times
 * the memory of the sessions. So a batch waits until the tasks of the previous one have run. */
bool mk_streams_close_some(void)
{
	static _Thread_local struct mk_task barrier = { .run = do_nothing };
	static _Thread_local uint32_t cursor;
	static _Thread_local bool needs_another_pass;
	const bool is_first_slice = cursor == 0;
	const unsigned most = closed_at_once();
	unsigned left = most;

	if (mk_list_linked(&barrier.node))
		return true;
	if (!is_ending)
		close_logins("system-shutdown");
	if (mk_tables()->sessions > most && !mk_tables()->is_closing) {
		if (!mk_sessions_slice(&cursor, stop_reading, NULL))
			return true;
		mk_tables()->is_closing = true;
	}
	const bool is_last_slice = mk_sessions_slice(&cursor, close_counted, &left);

	/* Between two slices, a session may arrive from another node. */
	needs_another_pass = !is_first_slice && (needs_another_pass || left != most);
	if (is_last_slice && !needs_another_pass)
		return false;
	mk_worker_run(&barrier);
	return true;
}

static bool let_go(struct mk_session *s, void *arg)
{
	struct mk_stream *st = s->stream;

	(void)arg;
	mk_worker_note_progress();
	if (st == NULL || (s->flags & MK_SES_PACKED))
		return true;
	mk_stream_send_error(st, "system-shutdown", NULL, NULL, NULL);
	/* It does not know of the end, so nobody hears of it. */
	s->stream = NULL;
	mk_stream_shut(st, MK_CLOSE_SHUTDOWN);
	return true;
}

void mk_streams_handed_over(void)
{
	close_logins("system-shutdown");
	mk_sessions_each(mk_self, let_go, NULL);
	mk_links_part();
}
