/*
 * sm - stream management: acknowledgements and resumption (XEP-0198)
 *
 * A session that enabled it has a slot: a queue of what was sent and is not
 * acknowledged, and the secret by which its client comes back. Everything runs
 * on the session's worker and nothing waits. A session whose stream broke stays,
 * without one, until its timer ends it; what its queue holds then goes back to
 * routing.
 *
 * What the other side may take as handled: h in <a/> and <resumed/> is what
 * is as durable as the host type demands, never more.
 */
#include <sys/param.h>
#include <meerkat/compatibility.h>
#include <meerkat/content.h>
#include <meerkat/map.h>
#include <meerkat/memory.h>
#include <meerkat/move.h>
#include <meerkat/backlog.h>
#include <meerkat/compact.h>
#include <meerkat/delivery.h>
#include <meerkat/refusal.h>
#include <meerkat/svc/csi.h>
#include <meerkat/svc/offline.h>
#include <meerkat/svc/sm.h>
#include <meerkat/upgrade.h>
#include <meerkat/workaround.h>

#include "../lib/sessions/sessions.h"
#include "../lib/text/text.h"
#include "hibernate.h"
#include "spool.h"

#define NS_SM     "urn:xmpp:sm:3"
#define NS_ERRORS "urn:ietf:params:xml:ns:xmpp-stanzas"
#define NS_DELAY  "urn:xmpp:delay"

/* So much is resent in one turn: a queue may be longer than what a connection takes at once. */
#define WINDOW       100
#define WINDOW_BYTES (128 << 10)
#define POLL_MS      50                /* between checks for a drained socket   */
#define ANSWERS_BYTES (64 << 10)       /* for the first requests after a resumption */
#define GONE_MAX     1024              /* ended sessions kept in mind, per worker */
/* What can wait is not given to who has so much unacknowledged, or half of what ends
 * the session. */
#define ROOM         500
#define ROOM_BYTES   (1 << 20)
#define ANSWER_MS    300               /* <a/> waits for the disk so long at most */
#define GRACE_MS     2000              /* to acknowledge, with too many stanzas */
#define MONGOOSEIM_GRACE_MS 5000
#define SLOW_BYTES   (16 << 10)        /* a slow line takes a second for these  */

static struct mk_workaround wa_early_feature = MK_WORKAROUND("sm.early-feature", 0,
	"The stream feature is offered before the login too.");
static struct mk_workaround wa_errors = MK_WORKAROUND("sm.errors", 0,
	"A second `<enable/>`, an `<a/>` without a number and too high an `h` end the session, while "
	"`<a/>` and `<r/>` before `<enable/>` are ignored.");
static struct mk_workaround wa_long_queue = MK_WORKAROUND("sm.long-queue", 0,
	"Above `max_unacked`, delivery goes on up to `max_unacked_bytes`, and the client has 5 s to "
	"acknowledge.");
static struct mk_workaround wa_prompt_request = MK_WORKAROUND("sm.prompt-request", 0,
	"`<r/>` directly follows the stanza that completes `request_every`.");
static struct mk_workaround wa_await_successor = MK_WORKAROUND("sm.await-successor", 0,
	"A lost session that can't be resumed still waits for a new one with its resource.");
static struct mk_workaround wa_before_presence = MK_WORKAROUND_REF("core.before-presence");
static struct mk_workaround *const workarounds[] = { &wa_early_feature, &wa_errors, &wa_long_queue,
	&wa_prompt_request, &wa_await_successor, &wa_before_presence, NULL };

static const struct mk_conf_item items[] = {
	MK_CONF_MS(struct sm_conf, resume_timeout, "5m", "0|1s..1d",
		"How long a session waits for its client after the connection broke. A client may "
		"ask for less. 0: sessions can't be resumed."),
	MK_CONF_I(struct sm_conf, request_every, "10", "0..1000",
		"The client is asked to acknowledge after this many stanzas. 0: never."),
	MK_CONF_MS(struct sm_conf, request_delay, "250ms", "0..1m",
		"How long after a stanza the client is asked to acknowledge, if fewer stanzas "
		"follow."),
	MK_CONF_MS(struct sm_conf, broadcast_request_delay, "10s", "0..1m",
		"The same after presence, headlines and messages of MUC rooms, which are not delivered "
		"again when a session ends. At least request_delay, and at most ack_timeout."),
	MK_CONF_MS(struct sm_conf, ack_timeout, "1m", "1s..1h",
		"A connection counts as lost if nothing comes in for this long after the client "
		"was asked."),
	MK_CONF_I(struct sm_conf, max_unacked, "5000", "1..1000000",
		"Largest number of unacknowledged stanzas. With more, the client gets nothing until it "
		"acknowledges. If it does not, the session ends, and they go to offline storage."),
	MK_CONF_BYTES(struct sm_conf, max_unacked_bytes, "16MB", "64KB..",
		"Largest memory of unacknowledged stanzas. It works as max_unacked does."),
	MK_CONF_MS(struct sm_conf, remember, "1h", "0..7d",
		"How long the server remembers the count of an ended session, for a client that "
		"comes too late to resume it."),
	MK_CONF_MS(struct sm_conf, hibernate_timeout, "3d", "0|1s..30d",
		"How much longer a session waits, and stays in its rooms, if its client has enabled push "
		"notifications. Its queue is in storage meanwhile. 0: no longer than others."),
	MK_CONF_I(struct sm_conf, max_spooled, "10000", "1..1000000",
		"Stanzas that are stored for a hibernating session. With more it still stays in its rooms, "
		"but its client has to log in anew."),
	MK_CONF_BYTES(struct sm_conf, max_spooled_bytes, "8MB", "64KB..",
		"The same for the size of these stanzas."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct sm_conf, items);

#define METRIC(id, kind, name, help) static const struct mk_metric id = \
	{ sizeof(struct mk_metric), kind, name, help }
METRIC(m_enabled, MK_COUNTER, "enabled_total", "Sessions that enabled stream management.");
METRIC(m_detached, MK_GAUGE, "detached", "Sessions whose client is disconnected and may resume "
	"them.");
METRIC(m_resumed, MK_COUNTER, "resumed_total", "Sessions resumed.");
METRIC(m_failed, MK_COUNTER, "resume_failed_total", "Resumptions refused.");
METRIC(m_expired, MK_COUNTER, "expired_total", "Sessions whose client did not come back in time.");
METRIC(m_resent, MK_COUNTER, "resent_total", "Stanzas sent again after a resumption.");
METRIC(m_redelivered, MK_COUNTER, "redelivered_total",
	"Unacknowledged stanzas of ended sessions that went back to routing.");
METRIC(m_overflown, MK_COUNTER, "overflown_total",
	"Sessions ended because of too much that was unacknowledged.");
METRIC(m_timed_out, MK_COUNTER, "ack_timeouts_total",
	"Connections closed because the client did not answer a request to acknowledge.");
METRIC(m_hibernating, MK_GAUGE, "hibernating", "Detached sessions whose queue is in storage.");
METRIC(m_spool_overflown, MK_COUNTER, "spool_overflown_total",
	"Hibernating sessions that can't be resumed because too many stanzas came for them.");
static const struct mk_metric *const metrics[] = { &m_enabled, &m_detached, &m_resumed, &m_failed,
	&m_expired, &m_resent, &m_redelivered, &m_overflown, &m_timed_out, &m_hibernating, &m_spool_overflown,
	NULL };

static uint32_t sm_slot, gone_slot;

struct sm *sm_of(const struct mk_session *s)
{
	return s != NULL ? mk_session_slot_peek(s, sm_slot) : NULL;
}

static uint32_t in_taken(const struct mk_session *s)
{
	return mk_session_in_count(s) + mk_session_in_pending(s);
}

/* ---- sessions that are gone ---------------------------------------------------------- */

struct gone_one { char id[ID_SIZE]; struct mk_jid *bare; uint32_t h; mk_usec until; };
struct gone { struct gone_one *one; uint32_t next; };

static void gone_fini(void *data)
{
	struct gone *g = data;

	for (uint32_t n = 0; g->one != NULL && n < GONE_MAX; n++)
		mk_jid_unref(&g->one[n].bare);
	mk_free(g->one);
}

/* The oldest entry, emptied. */
static struct gone_one *gone_next(struct gone *g)
{
	struct gone_one *o;

	if (g->one == NULL)
		g->one = mk_alloc_sparse(GONE_MAX * sizeof *g->one);
	o = &g->one[g->next++ % GONE_MAX];
	mk_jid_unref(&o->bare);
	return o;
}

/* Without its count, a client that comes too late would send again what has been delivered. */
static int gone_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	const void *data, struct mk_pack *p)
{
	const struct gone *g = data;
	mk_usec now = mk_now_usec();

	(void)i, (void)e, (void)s;
	for (uint32_t n = 0; g->one != NULL && n < GONE_MAX; n++) {
		const struct gone_one *o = &g->one[(g->next + n) % GONE_MAX];

		if (o->bare == NULL || o->until <= now)
			continue;
		mk_pack_jid(p, o->bare);
		mk_pack_str(p, (struct mk_str){ o->id, ID_SIZE });
		mk_pack_int(p, o->h);
		mk_pack_usec(p, o->until);
	}
	mk_pack_jid(p, NULL);
	return 0;
}

static int gone_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	struct mk_jid *bare;

	(void)i, (void)e, (void)s, (void)version;
	while ((bare = mk_unpack_jid(u)) != NULL) {
		struct gone_one *o = gone_next(data);
		struct mk_str id = mk_unpack_str(u);

		*o = (struct gone_one){ .bare = bare };
		if (id.n != ID_SIZE)
			return -MK_EINVAL;
		memcpy(o->id, id.p, ID_SIZE);
		o->h = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
		o->until = mk_unpack_usec(u);
	}
	return 0;
}

static void gone_add(const struct sm *sm, const struct mk_session *s, int64_t remember_ms)
{
	struct gone_one *o = gone_next(mk_worker_slot(gone_slot));

	memcpy(o->id, sm->id, ID_SIZE);
	o->bare = mk_jid_ref(mk_entity_jid(mk_session_entity(s)));
	o->h = mk_session_in_durable(s);
	o->until = mk_now_usec() + remember_ms * 1000;
}

static const struct gone_one *gone_find(const char id[ID_SIZE], const struct mk_jid *bare)
{
	const struct gone *g = mk_worker_slot(gone_slot);
	mk_usec now = mk_now_usec();

	for (uint32_t n = 0; g->one != NULL && n < GONE_MAX; n++)
		if (g->one[n].bare != NULL && g->one[n].until > now &&
		    mk_equal_ct(g->one[n].id, id, ID_SIZE) && mk_jid_bare_eq(g->one[n].bare, bare))
			return &g->one[n];
	return NULL;
}

/* ---- what is said ------------------------------------------------------------------ */

static void say(struct mk_stream *st, const char *name, uint32_t h, bool with_h)
{
	struct mk_elem *e = mk_elem_new(mk_turn_arena(), name, NS_SM);

	if (with_h)
		mk_elem_set_int(e, "h", h);
	mk_stream_write(st, e);
}

/* <failed/>, into reply or, if that is NULL, to the stream. */
static void fail(struct mk_stream *st, struct mk_elem *reply, const char *condition,
	const struct gone_one *gone)
{
	struct mk_elem *e = reply != NULL ? mk_elem_add(reply, "failed", NS_SM)
	                                  : mk_elem_new(mk_turn_arena(), "failed", NS_SM);

	if (gone != NULL)
		mk_elem_setf(e, "h", "%u", gone->h);
	mk_elem_add(e, condition, NS_ERRORS);
	if (reply == NULL)
		mk_stream_write(st, e);
}

/* XEP-0198 6: who acknowledges what was never sent has lost count. */
static void fail_h(struct mk_stream *st, uint32_t h, uint32_t sent)
{
	struct mk_elem *e = mk_elem_new(mk_turn_arena(), "handled-count-too-high", NS_SM);

	mk_elem_setf(e, "h", "%u", h);
	mk_elem_setf(e, "send-count", "%u", sent);
	mk_stream_fail_with(st, "undefined-condition", e, mk_arena_printf(mk_turn_arena(),
		"You acknowledged %u stanzas, but I only sent you %u so far.", h, sent));
}

static bool parse_h(const struct mk_elem *e, uint32_t *h_out)
{
	const char *text = mk_elem_attr(e, "h");
	int64_t h;

	if (text == NULL || mk_parse_int(mk_strz(text), 0, UINT32_MAX, &h) < 0)
		return false;
	*h_out = (uint32_t)h;
	return true;
}

/* ---- asking for acknowledgements --------------------------------------------------------- */

static void on_timer(struct mk_inst *i, void *session);
static void resend(struct sm *sm, struct mk_session *s);

static void timer(struct sm *sm, struct mk_session *s, int64_t delay_ms)
{
	mk_timer_stop(&sm->timer);
	sm->timer = mk_timer_start(sm->inst, delay_ms, on_timer, s);
}

void sm_expire_after(struct sm *sm, struct mk_session *s, int64_t ms) { timer(sm, s, ms); }

void sm_expire(struct mk_inst *i, struct mk_session *s)
{
	mk_metric_add(i, EXPIRED, 1);
	mk_session_end(s, NULL, NULL);
}

/* How many more stanzas that could wait, such as stored ones, the queue should take. */
static int room_in_queue(const struct sm *sm, const struct sm_conf *c)
{
	int64_t most = c->max_unacked / 2, bytes = c->max_unacked_bytes / 2;

	if (most > ROOM || mk_workaround(sm->inst, &wa_long_queue))
		most = ROOM;
	most = most < 1 ? 1 : most;
	bytes = bytes < ROOM_BYTES ? bytes : ROOM_BYTES;
	most -= sm_queue_n(&sm->out);
	return most > 0 && sm->out.bytes < (size_t)bytes ? (int)most : 0;
}

/* Stanzas that go to many, and that are dropped if the session ends before it has acknowledged them. */
static bool is_broadcast(const struct mk_ev_stanza *ev)
{
	enum mk_stanza_type type;

	if (ev->match != MK_M_MESSAGE)
		return ev->match == MK_M_PRESENCE;
	type = mk_stanza_type(ev->stanza);
	return (type == MK_TYPE_GROUPCHAT || type == MK_TYPE_HEADLINE) && !mk_stanza_may_wait(ev->stanza);
}

static bool is_inactive(struct mk_inst *i, const struct mk_session *s)
{
	struct mk_inst *csi_inst;
	const struct mk_csi_svc *csi = mk_service_get(i, "csi", 1, &csi_inst);

	return csi != NULL && csi->is_inactive(csi_inst, s);
}

/*
 * An <r/> and its answer cost more than the delivery of a room's message, so broadcasts wait to share one.
 * An inactive phone is asked soon all the same: a late <r/> would wake its radio a second time.
 */
static void ask_later(struct sm *sm, struct mk_session *s)
{
	const struct sm_conf *c = mk_inst_conf(sm->inst);
	int64_t ms = c->broadcast_request_delay;

	if (ms > c->ack_timeout)
		ms = c->ack_timeout;
	if (sm->wants_ack_soon || ms < c->request_delay || is_inactive(sm->inst, s) || mk_memory_is_short())
		ms = c->request_delay;
	timer(sm, s, ms);
}

static uint32_t wrapping_ms(mk_usec t) { return (uint32_t)(t / 1000); }

static bool has_just_asked(const struct sm *sm, const struct sm_conf *c)
{
	return wrapping_ms(mk_now_usec()) - sm->requested_ms < c->request_delay;
}

static void ask(struct sm *sm, struct mk_session *s)
{
	const struct sm_conf *c = mk_inst_conf(sm->inst);
	mk_usec now;

	if (c->request_every == 0)
		return;
	now = mk_now_usec();
	say(mk_session_stream(s), "r", 0, false);
	sm->requested = sm->out.sent;
	sm->requested_ms = wrapping_ms(now);
	sm->wants_ack_soon = false;
	if (sm->asked_at == 0) {
		sm->asked_at = now;
		timer(sm, s, c->ack_timeout);
	}
}

/* Called behind an <a/>. An <r/> that is due soon shares its write, at most once in request_delay. */
static void ask_early(struct sm *sm, struct mk_session *s)
{
	const struct sm_conf *c = mk_inst_conf(sm->inst);

	if (sm->wants_ack_soon && sm->asked_at == 0 && sm->out.sent != sm->out.acked &&
	    !has_just_asked(sm, c))
		ask(sm, s);
}

static void on_timer(struct mk_inst *i, void *session)
{
	struct mk_session *s = session;
	struct mk_stream *st = mk_session_stream(s);
	struct sm *sm = sm_of(s);

	sm->timer = NULL;
	if (!mk_session_is_open(s))
		return;
	if (sm->flags & LOADING) {
		timer(sm, s, GRACE_MS);
	} else if (sm->flags & DETACHED) {
		if (!hibernate_try(sm, s))
			sm_expire(i, s);
	} else if (sm->resuming == NOT_RESUMING && sm->out.sent != sm->out.total) {
		resend(sm, s);
	} else if (st != NULL && sm->resuming == NOT_RESUMING && sm_queue_n(&sm->out) != 0) {
		/* Busy with something long, it may be late: it lives as long as it
		 * says anything. */
		if (sm->asked_at != 0 && mk_session_active_usec(s) <= sm->asked_at) {
			mk_metric_add(i, TIMED_OUT, 1);
			mk_stream_fail(st, "connection-timeout", "the client did not acknowledge");
			return;
		}
		sm->asked_at = 0;
		ask(sm, s);
	}
}

/* ---- out ------------------------------------------------------------------------------ */

void sm_end_full(struct mk_inst *i, struct mk_session *s)
{
	mk_metric_add(i, OVERFLOWN, 1);
	mk_log(i, MK_INFO, "a session has too many unacknowledged stanzas", "user=%s",
		mk_jid_full(mk_session_jid(s)));
	mk_session_end(s, "resource-constraint", "too many unacknowledged stanzas");
}

static void end_full_soon(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *bare, void *data)
{
	struct mk_session *s = data;

	(void)e;
	(void)bare;
	if (mk_session_is_open(s))
		sm_end_full(i, s);
	mk_session_unref(&s);
}

static bool exceeds_allowance(const struct sm *sm)
{
	return sm->out.bytes > SLOW_BYTES &&
	       sm->out.bytes > mk_memory_allowance(sm->out.bytes / sm_queue_n(&sm->out));
}

static bool is_full(const struct sm *sm)
{
	const struct sm_conf *c = mk_inst_conf(sm->inst);

	return sm_queue_n(&sm->out) > (uint32_t)c->max_unacked ||
	       sm->out.bytes > (size_t)c->max_unacked_bytes || exceeds_allowance(sm);
}

/* MongooseIM goes on sending above max_unacked until the grace time is over. The limit in bytes holds. */
static bool may_grow(const struct sm *sm)
{
	const struct sm_conf *c = mk_inst_conf(sm->inst);

	return mk_workaround(sm->inst, &wa_long_queue) && sm->out.bytes <= (size_t)c->max_unacked_bytes &&
	       !exceeds_allowance(sm);
}

static void on_grace(struct mk_inst *i, void *session)
{
	struct mk_session *s = session;
	struct sm *sm = sm_of(s);

	sm->grace = NULL;
	if (!mk_session_is_open(s))
		return;
	if (!is_full(sm)) {            /* the limit has risen                   */
		mk_session_pause(s, false);
		return;
	}
	/* The acknowledgement may wait behind stanzas that the server is late in reading. */
	if (mk_session_has_unread_input(s)) {
		sm->grace = mk_timer_start(i, GRACE_MS, on_grace, s);
		return;
	}
	sm->flags |= DOOMED;
	if (!hibernate_try(sm, s))
		sm_end_full(i, s);
}

/* The time for the next acknowledgement allows for reading the queue over a slow line. */
static void start_grace(struct sm *sm, struct mk_session *s)
{
	const struct sm_conf *c = mk_inst_conf(sm->inst);
	int64_t reading_ms = (int64_t)(sm->out.bytes / SLOW_BYTES) * 1000;
	int64_t least_ms = mk_workaround(sm->inst, &wa_long_queue) ? MONGOOSEIM_GRACE_MS : GRACE_MS;

	sm->grace = mk_timer_start(sm->inst,
		least_ms + (reading_ms < c->ack_timeout ? reading_ms : c->ack_timeout), on_grace, s);
}

/* With a full queue, a connected client gets nothing more until it acknowledges. A disconnected one can't
 * acknowledge, so its session hibernates or ends. */
static void check_limits(struct sm *sm, struct mk_session *s)
{
	if (!is_full(sm) || (sm->flags & DOOMED))
		return;
	/* The backlog of a lost connection comes before session_lost has decided. */
	if (mk_session_stream(s) != NULL || (sm->flags & (RESUMABLE | DETACHED)) == RESUMABLE ||
	    may_grow(sm)) {
		if (!may_grow(sm) && sm->spare_bytes == 0)
			mk_session_pause(s, true);
		/* The client is asked now, because request_delay may be longer than its time to answer. */
		if (sm->resuming == NOT_RESUMING && sm->asked_at == 0 && mk_session_stream(s) != NULL)
			timer(sm, s, 0);
		if (sm->grace == NULL)
			start_grace(sm, s);
		return;
	}
	/* Whoever delivers may be in the middle of a list of sessions. */
	sm->flags |= DOOMED;
	if (hibernate_try(sm, s))
		return;
	mk_entity_post(sm->inst, mk_entity_jid(mk_session_entity(s)), end_full_soon,
		mk_session_ref(s), drop_session);
}

/* The client has acknowledged stanzas, or has resumed the session. */
static void made_progress(struct sm *sm, struct mk_session *s)
{
	mk_timer_stop(&sm->grace);
	mk_session_pause(s, false);
	if (!is_full(sm))
		sm->flags &= (uint8_t)~RESUMED_FULL;
	check_limits(sm, s);
}

/* MongooseIM asks right behind the stanza that completes the count, also if an earlier <r/> is open. */
static bool is_count_complete(const struct sm *sm, const struct sm_conf *c)
{
	return sm->out.sent - sm->requested >= (uint32_t)c->request_every && c->request_every != 0 &&
	       mk_workaround(sm->inst, &wa_prompt_request);
}

static void ask_soon(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *bare, void *data)
{
	struct mk_session *s = data;
	struct sm *sm = sm_of(s);

	(void)e, (void)bare;
	if (sm != NULL && mk_session_stream(s) != NULL && sm->resuming == NOT_RESUMING &&
	    is_count_complete(sm, mk_inst_conf(i)))
		ask(sm, s);
	mk_session_unref(&s);
}

/* Whether n stanzas of the queue's mean size exceed WINDOW_BYTES. */
static bool fill_a_window(const struct sm_queue *q, uint32_t n)
{
	return q->bytes > WINDOW_BYTES && q->bytes / sm_queue_n(q) * n > WINDOW_BYTES;
}

/* Whether to ask before the next stanza. A slow client must meet requests often enough to answer in time. */
static bool is_request_due(struct sm *sm, const struct sm_conf *c)
{
	uint32_t unasked = sm->out.sent - sm->requested;

	/* A burst of broadcasts, as at a login, needs only one <r/> for each request_delay or window. */
	if (unasked >= (uint32_t)c->request_every &&
	    (sm->wants_ack_soon || (sm->asked_at == 0 && !has_just_asked(sm, c)) ||
	     fill_a_window(&sm->out, unasked) || is_count_complete(sm, c)))
		return true;
	return unasked != 0 && (sm_queue_n(&sm->out) >= (uint32_t)c->max_unacked ||
		(sm->out.bytes > SLOW_BYTES && sm_queue_at(&sm->out, sm->out.sent)->bytes > SLOW_BYTES));
}

/*
 * Another session that certainly gets a message to the bare JID, too, and
 * promises to keep it: by the rules of RFC 6121 8.5.2 whoever is available with
 * at least our priority does. So it need not be sent to the account again if
 * only one of them ends.
 */
static struct mk_session *other_of(const struct mk_ev_stanza *ev)
{
	struct mk_session *o;

	if (ev->match != MK_M_MESSAGE || !mk_jid_is_bare(ev->to) ||
	    mk_session_priority(ev->session) < 0)
		return NULL;
	for (o = mk_entity_sessions(ev->entity); o != NULL; o = mk_session_next(o)) {
		const struct sm *sm = o != ev->session ? sm_of(o) : NULL;
		if (sm != NULL && !(sm->flags & (OVER | HIBERNATING)) && mk_session_is_open(o) &&
		    mk_session_is_available(o) && !mk_session_misses(o, ev->stanza) &&
		    mk_session_priority(o) >= mk_session_priority(ev->session))
			return o;
	}
	return NULL;
}

bool sm_may_come_again(const struct mk_stanza *stanza)
{
	return mk_stanza_outlives_session(stanza) || (mk_stanza_kind(stanza) == MK_MESSAGE &&
		mk_stanza_child(stanza, "received", "urn:xmpp:carbons:2") != NULL);
}

void sm_record(struct mk_session *s, const struct mk_stanza *stanza, uint32_t flags)
{
	if (sm_may_come_again(stanza))
		mk_session_record(s, mk_stanza_uid(stanza),
			flags | (mk_stanza_may_wait(stanza) ? 0 : MK_RECORD_COPY));
}

static void redeliver(struct sm *sm, struct mk_session *s, const struct sm_out *o);

static enum mk_verdict on_out(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct mk_session *s = ev->session;
	struct sm *sm = sm_of(s);
	const struct sm_conf *c;
	struct mk_stream *st;
	bool is_next;

	if (sm == NULL)
		return MK_NEXT;
	if (sm->flags & OVER) {
		redeliver(sm, s, &(struct sm_out){ .stanza = ev->stanza, .to = (struct mk_jid *)ev->to });
		return MK_DONE;
	}
	if (sm->flags & HIBERNATING) {
		hibernate_spool(sm, s, ev->stanza, ev->to);
		return MK_DONE;
	}
	if (ev->match == MK_M_MESSAGE && mk_session_has_copy(s, ev->stanza)) {
		sm_queue_replace_copy(&sm->out, ev->stanza, ev->to, other_of(ev));
		return MK_DONE;
	}
	c = mk_inst_conf(i);
	st = mk_session_stream(s);
	is_next = st != NULL && sm->resuming == NOT_RESUMING && sm->out.sent == sm->out.total &&
		!(sm->flags & LOADING);
	/* It can't be asked for after this one: that is not written yet. */
	if (is_next && is_request_due(sm, c))
		ask(sm, s);
	mk_stanza_keep(ev->stanza);
	sm_queue_push(&sm->out, ev->stanza, ev->to, other_of(ev));
	if (sm->spare_bytes != 0)
		sm->spare_bytes -= (uint32_t)MIN(sm->spare_bytes, mk_stanza_bytes(ev->stanza));
	if ((sm->flags & DETACHED) || (mk_memory_is_short() && mk_stanza_kind(ev->stanza) == MK_PRESENCE))
		sm_queue_compact(&sm->out, sm->out.total);
	if (is_next && !sm->wants_ack_soon && (!is_broadcast(ev) || room_in_queue(sm, c) == 0)) {
		sm->wants_ack_soon = true;
		if (sm->asked_at == 0) /* it may run for broadcast_request_delay    */
			mk_timer_stop(&sm->timer);
	}
	check_limits(sm, s);
	if (!is_next)
		return MK_DONE;        /* its turn comes: resend()                  */
	sm->out.sent++;
	if (is_count_complete(sm, c))
		mk_entity_post(i, mk_entity_jid(ev->entity), ask_soon, mk_session_ref(s), drop_session);
	if (sm->timer == NULL)
		ask_later(sm, s);
	/* The count is exceeded, so the request must not wait for broadcast_request_delay. */
	if (sm->asked_at == 0 && sm->out.sent - sm->requested == c->request_every + 1 &&
	    mk_timer_left(sm->timer) > c->request_delay)
		timer(sm, s, c->request_delay);
	return MK_NEXT;
}

static bool has_delay(const struct mk_elem *e, struct mk_str domain)
{
	for (const struct mk_elem *d = mk_elem_first(e); d != NULL; d = mk_elem_next(d))
		if (mk_elem_is(d, "delay", NS_DELAY) && mk_elem_attr(d, "from") != NULL &&
		    mk_str_eqz(domain, mk_elem_attr(d, "from")))
			return true;
	return false;
}

struct mk_elem *sm_late_copy(struct mk_arena *a, const struct sm_out *o)
{
	struct mk_elem *e = mk_stanza_copy_elem(a, o->stanza);
	struct mk_str domain = mk_jid_domain(o->to);
	enum mk_stanza_kind kind = mk_stanza_kind(o->stanza);
	enum mk_stanza_type type = mk_stanza_type(o->stanza);

	mk_elem_set(e, "to", mk_jid_full(o->to));
	if (((kind == MK_MESSAGE && type != MK_TYPE_ERROR) ||
	     (kind == MK_PRESENCE && type == MK_TYPE_NONE)) && !has_delay(e, domain)) {
		struct mk_elem *d = mk_elem_add(e, "delay", NS_DELAY);
		char stamp[32];
		mk_time_format(stamp, mk_stanza_time(o->stanza));
		mk_elem_set_str(d, "from", domain);
		mk_elem_set(d, "stamp", stamp);
	}
	return e;
}

static void write_late(struct mk_stream *st, const struct sm_out *o)
{
	struct mk_arena *a = mk_arena_new();

	mk_stream_write(st, sm_late_copy(a, o));
	mk_arena_free(&a);
}

/* Sends a part of what waits behind what was sent. The connection sets the pace: a round trip for each part
 * would hold up the answers behind a long queue until the client gives up. */
static void resend(struct sm *sm, struct mk_session *s)
{
	const struct sm_conf *c = mk_inst_conf(sm->inst);
	struct mk_stream *st = mk_session_stream(s);
	size_t bytes = 0;
	int64_t n = 0;

	if (st == NULL || sm->out.sent == sm->out.total || (sm->flags & LOADING))
		return;
	if (sm->out.sent != sm->out.acked && mk_session_unsent(s) > mk_session_backlog_bytes(s)) {
		timer(sm, s, POLL_MS);
		return;
	}
	while (sm->out.sent != sm->out.total && bytes < WINDOW_BYTES && n < WINDOW) {
		const struct sm_out *o = sm_queue_at(&sm->out, sm->out.sent + 1);
		bytes += o->bytes;
		sm->out.sent++;
		n++;
		write_late(st, o);
	}
	mk_metric_add(sm->inst, RESENT, n);
	ask(sm, s);
	mk_timer_stop(&sm->timer);
	if (sm->out.sent != sm->out.total)
		sm->timer = mk_timer_start_exact(sm->inst, 1, on_timer, s);
	else
		timer(sm, s, c->ack_timeout);
}

/* ---- enable --------------------------------------------------------------------------- */

static void enable(struct mk_inst *i, struct mk_stream *st, const struct mk_elem *e,
	struct mk_elem *reply)
{
	const struct sm_conf *c = mk_inst_conf(i);
	struct mk_session *s = mk_stream_session(st);
	const char *max = mk_elem_attr(e, "max");
	int64_t seconds = 0;
	struct mk_elem *answer;
	struct sm *sm;

	/* Before a resource is bound, or a second time (3). */
	if (s == NULL || sm_of(s) != NULL) {
		fail(st, reply, "unexpected-request", NULL);
		if (s != NULL && reply == NULL && mk_workaround(i, &wa_errors))
			mk_session_end(s, NULL, NULL);
		return;
	}
	sm = mk_session_slot(s, sm_slot);
	sm->inst = i;
	sm->requested_ms = wrapping_ms(mk_now_usec());
	mk_session_acks_on(s);
	mk_metric_add(i, ENABLED, 1);
	answer = reply != NULL ? mk_elem_add(reply, "enabled", NS_SM)
	                       : mk_elem_new(mk_turn_arena(), "enabled", NS_SM);
	if (max != NULL && mk_parse_int(mk_strz(max), 0, UINT32_MAX, &seconds) == 0 && seconds > 0)
		sm->max_ms = seconds * 1000;
	if (attr_is_true(mk_elem_attr(e, "resume")) && c->resume_timeout != 0) {
		int64_t ms = c->resume_timeout;
		if (sm->max_ms != 0 && sm->max_ms < ms)
			ms = sm->max_ms;
		sm->flags |= RESUMABLE;
		mk_session_may_resume(s);
		mk_token(sm->id, sizeof sm->id, 16);
		mk_elem_set(answer, "id", sm->id);
		mk_elem_set(answer, "resume", "true");
		mk_elem_set(answer, "location", mk_stream_location(st));
		mk_elem_setf(answer, "max", "%lld", (long long)(ms / 1000));
	}
	if (reply == NULL)
		mk_stream_write(st, answer);
}

static void on_enable(struct mk_inst *i, struct mk_stream *st, const struct mk_elem *e)
{
	enable(i, st, e, NULL);
}

/* ---- acknowledgements ------------------------------------------------------------------- */

/* <r/> or <a/> while acknowledgements are off. MongooseIM ignores those of a session. */
static void refuse_early(struct mk_inst *i, struct mk_stream *st)
{
	if (mk_stream_session(st) == NULL || !mk_workaround(i, &wa_errors))
		fail(st, NULL, "unexpected-request", NULL);
}

static void acknowledge(struct sm *sm, struct mk_session *s)
{
	struct mk_stream *st = mk_session_stream(s);
	unsigned answers = 1u + sm->more_requests;

	mk_timer_stop(&sm->answer);
	sm->more_requests = 0;
	for (; st != NULL && answers > 0; answers--)
		say(st, "a", mk_session_in_durable(s), true);
}

/* An <r/> that still waits gets what can be promised now. */
static void answer_now(struct sm *sm, struct mk_session *s)
{
	if (sm->answer != NULL)
		acknowledge(sm, s);
}

static void on_answer_due(struct mk_inst *i, void *session)
{
	struct sm *sm = sm_of(session);

	(void)i;
	sm->answer = NULL;
	acknowledge(sm, session);
}

/*
 * The disk usually has everything within milliseconds, and then one <a/> tells all. But nothing except
 * a timeout may withhold an answer (4). After that the client hears what is safe, and the rest later.
 * Further <r/> wait with the first one, so that their answers leave in one write.
 */
static void on_r(struct mk_inst *i, struct mk_stream *st, const struct mk_elem *e)
{
	struct mk_session *s = mk_stream_session(st);
	struct sm *sm = sm_of(s);

	(void)e;
	if (sm == NULL) {
		refuse_early(i, st);
		return;
	}
	if (sm->resuming == WAITS)
		return;                /* <resumed/> is on its way and says more     */
	if (sm->more_requests == UINT8_MAX)
		answer_now(sm, s);
	sm->more_requests = sm->answer != NULL ? sm->more_requests + 1 : 0;
	sm->answer_h = in_taken(s);
	if (sm->answer_h == mk_session_in_durable(s)) {
		acknowledge(sm, s);
		return;
	}
	if (sm->answer == NULL)
		sm->answer = mk_timer_start(i, ANSWER_MS, on_answer_due, s);
	if (!sm->owes_ack) {
		sm->owes_ack = true;
		mk_session_want_durable(s, sm->answer_h);
	}
}

static void on_a(struct mk_inst *i, struct mk_stream *st, const struct mk_elem *e)
{
	const struct sm_conf *c = mk_inst_conf(i);
	struct mk_session *s = mk_stream_session(st);
	struct sm *sm = sm_of(s);
	uint32_t h;
	int acked;

	if (sm == NULL || sm->resuming == WAITS) {
		refuse_early(i, st);
		return;
	}
	if (!parse_h(e, &h)) {
		if (mk_workaround(i, &wa_errors))
			mk_session_end(s, "policy-violation", "an acknowledgement needs a number in 'h'");
		else
			fail(st, NULL, "bad-request", NULL);
		return;
	}
	acked = sm_queue_ack(&sm->out, h);
	if (acked < 0) {
		/* Nobody knows what it has: what is queued goes elsewhere. */
		sm->flags |= DOOMED;
		fail_h(st, h, sm->out.sent);
		return;
	}
	if (acked > 0)
		made_progress(sm, s);
	sm->asked_at = 0;
	mk_timer_stop(&sm->timer);
	if (sm_queue_n(&sm->out) == 0) {
		sm->wants_ack_soon = false;
		return;
	}
	resend(sm, s);
	if (sm->timer != NULL)
		return;
	if (sm->out.sent == sm->requested)
		timer(sm, s, c->ack_timeout);
	else if (sm->grace != NULL)
		timer(sm, s, 0);
	else if (sm->out.sent - sm->requested > (uint32_t)c->request_every && c->request_every != 0)
		ask(sm, s);            /* the rest of a burst of broadcasts         */
	else
		ask_later(sm, s);
}

/* ---- resume ---------------------------------------------------------------------------- */

static struct mk_session *find(const struct mk_jid *bare, const char id[ID_SIZE])
{
	struct mk_entity *e = mk_entity_find(bare);
	struct mk_session *s;

	for (s = e != NULL ? mk_entity_sessions(e) : NULL; s != NULL; s = mk_session_next(s)) {
		const struct sm *sm = sm_of(s);
		if (sm != NULL && (sm->flags & (RESUMABLE | DOOMED | OVER)) == RESUMABLE &&
		    mk_session_is_open(s) && mk_equal_ct(sm->id, id, ID_SIZE))
			return s;
	}
	return NULL;
}

static void say_resumed(struct sm *sm, struct mk_stream *st, struct mk_elem *reply)
{
	struct mk_elem *e = reply != NULL ? mk_elem_add(reply, "resumed", NS_SM)
	                                  : mk_elem_new(mk_turn_arena(), "resumed", NS_SM);

	mk_elem_set(e, "previd", sm->id);
	mk_elem_setf(e, "h", "%u", sm->resumed_h);
	if (reply == NULL)
		mk_stream_write(st, e);
	sm->resuming = SAID;
}

static void go_on(struct sm *sm, struct mk_session *s)
{
	const struct sm_conf *c = mk_inst_conf(sm->inst);

	sm->resuming = NOT_RESUMING;
	sm_apply_retractions(sm, s);
	resend(sm, s);
	if (sm->timer == NULL && sm_queue_n(&sm->out) != 0)
		timer(sm, s, c->request_delay);
}

void sm_send_queue(struct sm *sm, struct mk_session *s)
{
	if (sm->resuming == NOT_RESUMING && mk_session_stream(s) != NULL)
		go_on(sm, s);
}

/* The backlog of the old connection, and the first answers behind it, need not wait for acknowledgements. */
static void grant_spare(struct sm *sm, const struct mk_session *s)
{
	size_t backlog = mk_session_backlog_bytes(s);

	if (!(sm->flags & RESUMED_FULL) && (backlog != 0 || is_full(sm)))
		sm->spare_bytes = (uint32_t)backlog + ANSWERS_BYTES;
}

static void resume(struct mk_inst *i, struct mk_stream *st, const struct mk_elem *e,
	struct mk_elem *reply)
{
	const struct sm_conf *c = mk_inst_conf(i);
	const struct mk_jid *bare = mk_stream_jid(st);
	const char *previd = mk_elem_attr(e, "previd");
	char id[ID_SIZE] = { 0 };
	struct mk_session *s;
	struct sm *sm;
	uint32_t h;

	if (bare == NULL || mk_stream_session(st) != NULL) {
		fail(st, reply, "unexpected-request", NULL);
		return;
	}
	if (previd == NULL || !parse_h(e, &h)) {
		fail(st, reply, "bad-request", NULL);
		return;
	}
	if (c->resume_timeout == 0) {
		fail(st, reply, "feature-not-implemented", NULL);
		return;
	}
	if (strlen(previd) < ID_SIZE)
		memcpy(id, previd, strlen(previd));
	s = id[0] != '\0' ? find(bare, id) : NULL;
	if (s == NULL) {
		mk_metric_add(i, RESUME_FAILED, 1);
		fail(st, reply, "item-not-found", id[0] != '\0' ? gone_find(id, bare) : NULL);
		return;
	}
	sm = sm_of(s);
	if (hibernate_is_incomplete(sm)) {
		mk_metric_add(i, RESUME_FAILED, 1);
		fail(st, reply, "item-not-found", &(struct gone_one){ .h = mk_session_in_durable(s) });
		mk_session_end(s, NULL, NULL);
		return;
	}
	/* This is a replica from before a split, in which the client has gone on at the other side. */
	if (sm->may_be_stale && !sm_queue_can_be(&sm->out, h)) {
		mk_metric_add(i, RESUME_FAILED, 1);
		fail(st, reply, "item-not-found", NULL);
		mk_session_end(s, NULL, NULL);
		return;
	}
	/* The session itself has done nothing wrong: it stays. With SASL2 the login goes on
	 * (9.2), else the stream ends (6). */
	if (!sm_queue_can_be(&sm->out, h)) {
		mk_metric_add(i, RESUME_FAILED, 1);
		if (reply != NULL)
			fail(st, reply, mk_workaround(i, &wa_errors) ? "bad-request" : "undefined-condition",
				NULL);
		else
			fail_h(st, h, sm->out.sent);
		if (mk_workaround(i, &wa_errors))
			mk_session_end(s, NULL, NULL);
		return;
	}
	if (mk_stream_attach(st, s) < 0) {
		mk_metric_add(i, RESUME_FAILED, 1);
		fail(st, reply, "item-not-found", NULL);
		return;
	}
	sm->may_be_stale = false;
	mk_timer_stop(&sm->timer);
	if (sm->flags & DETACHED)
		mk_metric_add(i, DETACHED_NOW, -1);
	sm->flags &= (uint8_t)~(DETACHED | DECIDING);
	mk_metric_add(i, RESUMED, 1);
	if (sm->flags & HIBERNATING)
		hibernate_wake(sm, s, h);
	sm_queue_ack(&sm->out, h);
	grant_spare(sm, s);
	sm->flags |= RESUMED_FULL;
	made_progress(sm, s);
	sm->out.sent = sm->requested = sm->out.acked;
	sm_apply_purges(sm, s);
	sm->asked_at = 0;
	sm->owes_ack = false;
	sm->more_requests = 0;
	mk_timer_stop(&sm->answer);
	/*
	 * What the client must not send again has to be safe first, and what
	 * still waits for a job must be counted here or nowhere: h is all that
	 * came in, said when it is durable.
	 */
	sm->resumed_h = sm->answer_h = in_taken(s);
	if (!sm_after(sm->resumed_h, mk_session_in_durable(s))) {
		say_resumed(sm, st, reply);    /* go_on(): session_resumed           */
		return;
	}
	sm->resuming = WAITS;
	sm->reply = reply;
	if (reply != NULL)
		mk_inline_wait(st);
	mk_session_want_durable(s, sm->resumed_h);
}

static void on_resume(struct mk_inst *i, struct mk_stream *st, const struct mk_elem *e)
{
	resume(i, st, e, NULL);
}

/* ---- what happens to the session -------------------------------------------------------- */

static void on_durable(struct mk_inst *i, const struct mk_ev_session *ev)
{
	struct mk_session *s = ev->session;
	struct sm *sm = sm_of(s);
	struct mk_stream *st = mk_session_stream(s);

	(void)i;
	if (sm == NULL || st == NULL)
		return;
	if (sm->resuming == WAITS) {
		struct mk_elem *reply = sm->reply;
		if (sm_after(sm->resumed_h, mk_session_in_durable(s))) {
			mk_session_want_durable(s, sm->resumed_h);
			return;
		}
		sm->reply = NULL;
		say_resumed(sm, st, reply);
		if (reply != NULL)
			mk_inline_ready(st);   /* and session_resumed                 */
		else
			go_on(sm, s);
		return;
	}
	if (!sm->owes_ack) {
		/* We are about to disconnect. The client would repeat all since its last request. */
		if (sm_after(mk_session_in_durable(s), sm->answer_h))
			acknowledge(sm, s);
		return;
	}
	acknowledge(sm, s);
	ask_early(sm, s);
	sm->owes_ack = sm_after(sm->answer_h, mk_session_in_durable(s));
	if (sm->owes_ack)
		mk_session_want_durable(s, sm->answer_h);
}

static void on_resumed(struct mk_inst *i, const struct mk_ev_session *ev)
{
	struct sm *sm = sm_of(ev->session);

	(void)i;
	if (sm != NULL && sm->resuming == SAID)
		go_on(sm, ev->session);
}

static void on_leaving(struct mk_inst *i, const struct mk_ev_session *ev)
{
	struct sm *sm = sm_of(ev->session);

	(void)i;
	/* The client of an account that moves can't resume, and would send the rest again. */
	if (sm != NULL && mk_account_is_moving(mk_session_jid(ev->session)))
		acknowledge(sm, ev->session);
	else if (sm != NULL)
		answer_now(sm, ev->session);
}

static enum mk_verdict on_lost(struct mk_inst *i, struct mk_ev_session *ev)
{
	const struct sm_conf *c = mk_inst_conf(i);
	struct sm *sm = sm_of(ev->session);
	int64_t ms = c->resume_timeout;

	if (sm == NULL)
		return MK_NEXT;
	mk_timer_stop(&sm->timer);
	mk_timer_stop(&sm->answer);
	sm->resuming = NOT_RESUMING;
	sm->reply = NULL;
	sm->owes_ack = false;
	sm->asked_at = 0;
	if ((sm->flags & DOOMED) || ev->reason == MK_CLOSE_SHUTDOWN || ms == 0)
		return MK_NEXT;
	/* With MongooseIM, a session that can't be resumed waits too, for a successor with its resource. */
	if (!(sm->flags & RESUMABLE) && !mk_workaround(i, &wa_await_successor))
		return MK_NEXT;
	if (sm->max_ms != 0 && sm->max_ms < ms)
		ms = sm->max_ms;
	sm->flags |= DETACHED;
	sm_queue_compact(&sm->out, sm->out.acked + 1);
	mk_metric_add(i, DETACHED_NOW, 1);
	timer(sm, ev->session, ms);
	/* Each loss adds a backlog to the queue, so a queue that stays full must not be resumed again. */
	if ((sm->flags & RESUMED_FULL) || exceeds_allowance(sm))
		check_limits(sm, ev->session);
	return MK_DONE;
}

/*
 * XEP-0198 4: as if it had been sent to a resource that is not there. Presence
 * would be news of yesterday, answers have nobody who asked; what the user's
 * own server or a room made for this session alone (copies, pages of an
 * archive, groupchat) is of no use to another.
 */
static bool is_of_use(const struct mk_session *s, const struct sm_out *o)
{
	enum mk_stanza_type type = mk_stanza_type(o->stanza);
	const struct mk_jid *from = mk_stanza_from(o->stanza);

	switch (mk_stanza_kind(o->stanza)) {
	case MK_PRESENCE:
		return false;
	case MK_IQ:
		return type == MK_TYPE_GET || type == MK_TYPE_SET;
	case MK_MESSAGE:
		break;
	}
	if ((type == MK_TYPE_ERROR || type == MK_TYPE_GROUPCHAT || type == MK_TYPE_HEADLINE) &&
	    !mk_stanza_outlives_session(o->stanza))
		return false;
	if (from != NULL && mk_jid_is_bare(from) && mk_jid_bare_eq(from, mk_session_jid(s)))
		return false;
	/* Somebody else of the same account holds it, and answers for it. */
	return o->other == NULL || !mk_session_is_open(o->other) || mk_session_is_dormant(o->other);
}

static void redeliver(struct sm *sm, struct mk_session *s, const struct sm_out *o)
{
	if (!is_of_use(s, o))
		return;
	mk_metric_add(sm->inst, REDELIVERED, 1);
	mk_redeliver(o->stanza, o->to);
}

bool sm_is_alone(const struct mk_session *s)
{
	struct mk_session *o = mk_entity_sessions(mk_session_entity(s));

	while (o != NULL && (o == s || !session_takes_messages(o)))
		o = mk_session_next(o);
	return o == NULL;
}

struct given_back { struct mk_map_item item; int64_t uid; };

/*
 * With MongooseIM's rules, each session without presence gives back a message to the bare address, so a
 * queue may have it several times. It goes back once, or its number would double with each session.
 */
static bool is_repeat(struct mk_map *given, const struct mk_stanza *s)
{
	struct given_back *g;
	struct mk_str key;

	if (mk_stanza_type(s) != MK_TYPE_CHAT || !mk_stanza_may_wait(s))
		return false;
	g = mk_arena_alloc(mk_turn_arena(), sizeof *g);
	g->uid = mk_stanza_uid(s);
	key = (struct mk_str){ (const char *)&g->uid, sizeof g->uid };
	if (mk_map_get(given, key) != NULL)
		return true;
	mk_map_add(given, &g->item, key);
	return false;
}

/* The other sessions have had what was for the bare address, so only the successor of s gets it again. */
static void redeliver_to_successor(struct sm *sm, struct mk_session *s, struct sm_out o)
{
	o.to = (struct mk_jid *)mk_session_jid(s);
	redeliver(sm, s, &o);
}

static bool is_delivering(const struct mk_offline_svc *svc, struct mk_inst *inst, const struct mk_session *s)
{
	return svc->is_delivering != NULL && svc->is_delivering(inst, mk_session_entity(s));
}

/* All that is queued, when s ends. There may be thousands of messages: those that only
 * storage can take go there at once, not one by one while the account waits. A session that
 * replaces s has its full address, and gets what was sent to that. It can't acknowledge
 * yet, so if this client fetches stored messages, those wait in storage too. */
void sm_give_back(struct sm *sm, struct mk_session *s, bool is_replaced)
{
	struct mk_inst *inst;
	const struct mk_offline_svc *svc = mk_service_get(sm->inst, "offline", 1, &inst);
	/* With MongooseIM's rules, the new session needs no presence to get what is for the bare address. */
	bool to_storage = svc != NULL && (sm_is_alone(s) || is_delivering(svc, inst, s)) &&
		!(is_replaced && mk_workaround(sm->inst, &wa_before_presence));
	struct mk_offline_item *items;
	struct mk_map given = { 0 };
	uint32_t n = 0;

	items = to_storage ? mk_alloc(sm_queue_n(&sm->out) * sizeof *items + 1) : NULL;
	for (uint32_t k = sm->out.acked + 1; k != sm->out.total + 1; k++) {
		const struct sm_out *o = sm_queue_at(&sm->out, k);
		if ((sm->flags & HIBERNATING) && !mk_stanza_outlives_session(o->stanza))
			continue;      /* it waits in the spool             */
		if (mk_workaround(sm->inst, &wa_before_presence) && is_of_use(s, o) &&
		    is_repeat(&given, o->stanza))
			continue;
		if (to_storage && (!is_replaced || sm->was_available || mk_jid_is_bare(o->to)) &&
		    mk_stanza_kind(o->stanza) == MK_MESSAGE && mk_stanza_outlives_session(o->stanza) &&
		    is_of_use(s, o))
			items[n++] = (struct mk_offline_item){ o->stanza, o->to };
		else if (is_replaced && mk_stanza_type(o->stanza) == MK_TYPE_CHAT &&
		         mk_workaround(sm->inst, &wa_before_presence))
			redeliver_to_successor(sm, s, *o);
		else
			redeliver(sm, s, o);
	}
	if (n != 0)
		svc->store(inst, mk_session_entity(s), items, n);
	mk_metric_add(sm->inst, REDELIVERED, n);
	mk_map_fini(&given);
	mk_free(items);
}

/* Runs before the session becomes unavailable. */
static void note_presence(struct mk_inst *i, const struct mk_ev_session *ev)
{
	struct mk_session *s = ev->session;
	struct sm *sm = sm_of(s);

	(void)i;
	if (sm != NULL)
		sm->was_available = mk_session_is_available(s) && mk_session_priority(s) >= 0;
}

static void on_close(struct mk_inst *i, const struct mk_ev_session *ev)
{
	const struct sm_conf *c = mk_inst_conf(i);
	struct mk_session *s = ev->session;
	struct sm *sm = sm_of(s);
	struct sm_out o;

	if (sm == NULL)
		return;
	mk_timer_stop(&sm->timer);
	mk_timer_stop(&sm->grace);
	mk_timer_stop(&sm->answer);
	sm->flags |= OVER;
	if (sm->flags & DETACHED)
		mk_metric_add(i, DETACHED_NOW, -1);
	sm->flags &= (uint8_t)~DETACHED;
	if ((sm->flags & RESUMABLE) && c->remember != 0 && ev->reason != MK_CLOSE_MOVED)
		gone_add(sm, s, c->remember);
	/* At a shutdown the journal hands it out at the next start; another node has it, too. */
	if (ev->reason != MK_CLOSE_SHUTDOWN && ev->reason != MK_CLOSE_MOVED) {
		sm_give_back(sm, s, ev->reason == MK_CLOSE_REPLACED);
		hibernate_close(sm, s);
	}
	while (sm_queue_pop(&sm->out, &o))
		sm_out_free(&o);
}

/* With the session nothing is left here. If it is the plugin that goes, a
 * session without a stream ends next, and what it waited for goes back to
 * routing; one with a stream has been sent all of it. */
static void sm_fini(void *data)
{
	struct sm *sm = data;
	struct sm_out o;

	mk_timer_stop(&sm->timer);
	mk_timer_stop(&sm->grace);
	mk_timer_stop(&sm->answer);
	if (sm->flags & DETACHED)
		mk_metric_add(sm->inst, DETACHED_NOW, -1);
	hibernate_free(sm);
	while (sm_queue_pop(&sm->out, &o)) {
		if ((sm->flags & DETACHED) && mk_stanza_kind(o.stanza) == MK_MESSAGE &&
		    mk_stanza_outlives_session(o.stanza) && !mk_inst_is_reloaded(sm->inst))
			mk_redeliver(o.stanza, o.to);
		sm_out_free(&o);
	}
}

/* ---- to another process -------------------------------------------------------------------- */

/* The queue goes along. What of it is in the journal has its record there again. */
static void pack_queue(const struct sm_queue *q, struct mk_pack *p)
{
	mk_pack_int(p, q->acked);
	mk_pack_int(p, q->sent - q->acked);
	mk_pack_int(p, q->is_round);
	mk_pack_int(p, sm_queue_n(q));
	for (uint32_t n = q->acked + 1; n != q->total + 1; n++) {
		const struct sm_out *o = sm_queue_at(q, n);
		mk_pack_stanza(p, o->stanza);
		mk_pack_jid(p, o->to);
		mk_pack_str(p, o->other != NULL && mk_session_is_open(o->other)
			? mk_jid_resource(mk_session_jid(o->other)) : MK_STR_NONE);
	}
}

/* A replica has only the newest part of the delivery record, but a failover replays the whole queue. */
static void unpack_queue(struct mk_session *ses, struct sm_queue *q, struct mk_unpack *u)
{
	const struct mk_entity *e = mk_session_entity(ses);
	uint32_t sent, n;

	q->acked = q->total = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	sent = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	q->is_round = mk_unpack_int(u, 0, 1);
	n = mk_unpack_count(u);
	if (sent > n)
		mk_unpack_fail(u);
	for (; n > 0 && mk_unpack_ok(u); n--) {
		struct mk_stanza *s = mk_unpack_stanza(u);
		struct mk_jid *to = mk_unpack_jid(u);
		struct mk_str other = mk_unpack_str(u);
		if (s != NULL && to != NULL) {
			mk_stanza_keep(s);
			sm_record(ses, s, 0);
			sm_queue_push(q, s, to, other.p != NULL ? mk_entity_session(e, other) : NULL);
		} else {
			mk_unpack_fail(u);
		}
		mk_stanza_unref(&s);
		mk_jid_unref(&to);
	}
	q->sent = q->acked + (mk_unpack_ok(u) ? sent : 0);
}

static int sm_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	const void *data, struct mk_pack *p)
{
	const struct sm *sm = data;

	(void)i;
	(void)e;
	(void)s;
	if (sm->resuming != NOT_RESUMING || (sm->flags & (DOOMED | OVER | DECIDING | LOADING)))
		return -MK_EAGAIN;
	mk_pack_int(p, sm->flags & (RESUMABLE | DETACHED));
	mk_pack_str(p, mk_strz(sm->id));
	mk_pack_int(p, sm->max_ms);
	mk_pack_int(p, sm->owes_ack);
	mk_pack_int(p, sm->answer_h);
	mk_pack_int(p, sm->requested);
	mk_pack_usec(p, sm->asked_at);
	mk_pack_int(p, sm->timer != NULL ? mk_timer_left(sm->timer) : -1);
	mk_pack_int(p, sm->grace != NULL ? GRACE_MS : -1);
	pack_queue(&sm->out, p);
	hibernate_pack(sm, p);
	return 0;
}

static int sm_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct sm *sm = data;
	int64_t left_ms, grace_ms;
	struct mk_str id;
	char node[MK_CLUSTER_NAME];
	uint8_t flags;

	(void)e;
	mk_cluster_name(MK_CLUSTER_HERE, node);
	sm->may_be_stale = node[0] != '\0';
	sm->inst = i;
	flags = (uint8_t)mk_unpack_int(u, 0, RESUMABLE | DETACHED);
	id = mk_unpack_str(u);
	if (id.n < sizeof sm->id)
		memcpy(sm->id, id.n > 0 ? id.p : "", id.n);
	else
		mk_unpack_fail(u);
	sm->max_ms = mk_unpack_int(u, 0, INT64_MAX);
	sm->owes_ack = mk_unpack_int(u, 0, 1);
	sm->answer_h = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	sm->requested = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	sm->asked_at = mk_unpack_usec(u);
	left_ms = mk_unpack_int(u, -1, INT64_MAX / 1000);
	grace_ms = mk_unpack_int(u, -1, GRACE_MS);
	unpack_queue(s, &sm->out, u);
	/* While an <r/> has no answer, its timer runs, and the kind of the later stanzas is not known. */
	sm->wants_ack_soon = sm->asked_at != 0;
	hibernate_unpack(sm, s, u);
	if (!mk_unpack_ok(u))          /* the core routes the queue             */
		return 0;
	sm->flags |= flags;
	if (flags & RESUMABLE)
		mk_session_may_resume(s);
	if (flags & DETACHED) {
		mk_metric_add(i, DETACHED_NOW, 1);
		sm_queue_compact(&sm->out, sm->out.acked + 1);
	}
	if (left_ms >= 0)
		timer(sm, s, left_ms);
	if (sm->owes_ack)              /* its <r/> may have had no answer       */
		sm->answer = mk_timer_start(i, ANSWER_MS, on_answer_due, s);
	if (grace_ms >= 0)
		start_grace(sm, s);
	return 0;
}

/* ---- for others ---------------------------------------------------------------------------- */

static int svc_room(struct mk_inst *i, const struct mk_session *s)
{
	const struct sm *sm = sm_of(s);

	if (sm == NULL || (sm->flags & OVER))
		return -MK_ENOENT;
	return sm->flags & LOADING ? 0 : room_in_queue(sm, mk_inst_conf(i));
}

static bool svc_is_detached(struct mk_inst *i, const struct mk_session *s)
{
	const struct sm *sm = sm_of(s);

	(void)i;
	return sm != NULL && (sm->flags & DETACHED) != 0;
}

static void svc_unacked(struct mk_inst *i, const struct mk_session *s,
	void (*fn)(const struct mk_stanza *stanza, void *arg), void *arg)
{
	const struct sm *sm = sm_of(s);

	(void)i;
	for (uint32_t n = 1; sm != NULL && n <= sm_queue_n(&sm->out); n++)
		fn(sm_queue_at(&sm->out, sm->out.acked + n)->stanza, arg);
}

/* ---- features, start --------------------------------------------------------------------- */

static void feature(struct mk_inst *i, struct mk_stream *st, struct mk_elem *features)
{
	if (sm_of(mk_stream_session(st)) == NULL &&
	    (mk_stream_state(st) != MK_STREAM_OPEN || mk_workaround(i, &wa_early_feature)))
		mk_elem_add(features, "sm", NS_SM);
}

static const struct mk_inline_request inline_resume = { sizeof(struct mk_inline_request),
	MK_INLINE_SASL2, NS_SM, "resume", "sm", resume };
static const struct mk_inline_request inline_enable = { sizeof(struct mk_inline_request),
	MK_INLINE_BIND2, NS_SM, "enable", NULL, enable };

static int load(struct mk_module *m)
{
	const struct mk_slot session = { .size = sizeof session, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct sm), .fini = sm_fini, .name = "queue", .version = 2,
		.pack = sm_pack, .unpack = sm_unpack };
	const struct mk_slot worker = { .size = sizeof worker, .scope = MK_SLOT_WORKER,
		.bytes = sizeof(struct gone), .fini = gone_fini, .name = "gone", .version = 1,
		.pack = gone_pack, .unpack = gone_unpack };
	int r = mk_slot_register(m, &session, &sm_slot);

	return r < 0 ? r : mk_slot_register(m, &worker, &gone_slot);
}

static int start(struct mk_inst *i)
{
	static const struct mk_sm_svc svc = { .size = sizeof svc, .room = svc_room,
		.unacked = svc_unacked, .review = hibernate_review, .offline_done = hibernate_offline_done,
		.is_detached = svc_is_detached };
	const uint32_t any = MK_STREAM_OPEN | MK_STREAM_AUTHED | MK_STREAM_BOUND;
	int r;

	if ((r = mk_stream_feature(i, any, feature)) < 0 ||
	    (r = mk_nonza_handle(i, NS_SM, "enable", any, on_enable)) < 0 ||
	    (r = mk_nonza_handle(i, NS_SM, "resume", any, on_resume)) < 0 ||
	    (r = mk_nonza_handle(i, NS_SM, "r", any, on_r)) < 0 ||
	    (r = mk_nonza_handle(i, NS_SM, "a", any, on_a)) < 0 ||
	    (r = mk_inline_handle(i, &inline_resume)) < 0 ||
	    (r = mk_inline_handle(i, &inline_enable)) < 0 ||
	    (r = mk_on_stanza_out(i, MK_PRIO_LAST, MK_M_ALL, on_out)) < 0 ||
	    (r = mk_on_session_durable(i, MK_PRIO_LAST, on_durable)) < 0 ||
	    (r = mk_on_session_resumed(i, MK_PRIO_LAST, on_resumed)) < 0 ||
	    (r = mk_on_session_leaving(i, MK_PRIO_LAST, on_leaving)) < 0 ||
	    (r = mk_on_session_lost(i, MK_PRIO_LAST, MK_M_ALL, on_lost)) < 0 ||
	    (r = mk_on_session_close(i, MK_PRIO_GUARD, note_presence)) < 0 ||
	    (r = mk_on_session_close(i, MK_PRIO_LAST, on_close)) < 0 ||
	    (r = hibernate_start(i)) < 0)
		return r;
	return mk_service_offer(i, "sm", 1, &svc);
}

static const struct mk_table *const tables[] = { &spool_table, NULL };
static const char *const gives[] = { "svc:sm/1", NULL };

MK_PLUGIN(sm, "sm", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause",
	.summary = "Stream management: acknowledgements and resumption (XEP-0198).",
	.gives = gives, .tables = tables,
	.workarounds = workarounds,
	.conf = &schema, .metrics = metrics, .load = load, .start = start)
