/*
 * session/session.c - binding, delivery, acknowledgements, the end
 *
 * On the entity's home worker. A session is linked to its entity from bind to
 * close; its memory lives as long as somebody holds a reference.
 */
#include "session/session.h"

#include <meerkat/auth.h>
#include <meerkat/compatibility.h>
#include <meerkat/delivery.h>
#include <meerkat/relay.h>

#include "base/cluster_ops.h"
#include "base/memory.h"
#include "base/metric.h"
#include "base/probe.h"
#include "loop/cause.h"
#include "plugin/drop.h"
#include "plugin/workaround.h"
#include "session/backlog.h"
#include "session/busy.h"
#include "session/commit.h"
#include "session/credential.h"
#include "session/delivered.h"
#include "session/ending.h"
#include "session/event.h"
#include "session/order.h"
#include "session/pack.h"
#include "session/parcel.h"
#include "session/sender.h"
#include "session/tables.h"
#include "session/trace.h"
#include "session/walk.h"
#include "store/admission.h"
#include "store/journal.h"
#include "store/store.h"
#include "xml/refusal.h"
#include "xml/delay.h"
#include "store/journal_delay.h"
#include "base/ban.h"

#define SESSIONS_ALWAYS 16             /* of a worker, however full the memory is */

const struct mk_transport_ops *mk_transport;

struct mk_ack_state {
	struct mk_session *session;
	uint32_t in_count;             /* handled since acks_on                 */
	uint32_t in_skip;              /* the first of those pending: before acks_on */
	uint32_t in_early;             /* answered at once, behind those pending */
	uint8_t prompt_requests;       /* for mk_journal_ack_wanted             */
	bool has_waited;               /* for the answer at answered_at         */
	struct mk_task task;
	struct mk_commits commits;     /* that wait for more than the journal   */
	int64_t last_pos;              /* journal position of the last stanza   */
	int64_t wait_pos;
	mk_usec answered_at;           /* when session_durable last fired       */
	uint32_t wait_count;           /* in_count at wait_pos                  */
	uint32_t durable_count;        /* known to be durable                   */
	uint32_t want;                 /* session_durable is wanted at this count */
};

const struct mk_jid *mk_session_jid(const struct mk_session *s) { return s->jid; }
struct mk_entity *mk_session_entity(const struct mk_session *s) { return s->entity; }
struct mk_stream *mk_session_stream(const struct mk_session *s) { return s->stream; }
struct mk_session *mk_session_next(const struct mk_session *s) { return s->next; }
bool mk_session_is_open(const struct mk_session *s) { return s->flags & MK_SES_OPEN; }
int64_t mk_session_since_ms(const struct mk_session *s) { return s->since_ms; }
bool mk_session_is_available(const struct mk_session *s) { return s->flags & MK_SES_AVAILABLE; }
int mk_session_priority(const struct mk_session *s) { return s->priority; }

bool mk_session_is_reachable(const struct mk_session *s)
{
	return (s->flags & MK_SES_AVAILABLE) ||
	       (s->priority >= 0 && mk_type_workaround(s->entity->domain->type, MK_WA_BEFORE_PRESENCE));
}

void mk_session_set_presence(struct mk_session *s, bool available, int priority)
{
	MK_CHECK(s, MK_SESSION_MAGIC);
	s->priority = (int8_t)priority;
	if (available)
		s->flags |= MK_SES_AVAILABLE;
	else
		s->flags &= (uint16_t)~MK_SES_AVAILABLE;
}

bool mk_session_is_dormant(const struct mk_session *s) { return s->flags & MK_SES_DORMANT; }

void mk_session_set_dormant(struct mk_session *s, bool is_dormant)
{
	MK_CHECK(s, MK_SESSION_MAGIC);
	if (is_dormant)
		s->flags |= MK_SES_DORMANT;
	else
		s->flags &= (uint16_t)~MK_SES_DORMANT;
	mk_session_changed(s);
}

struct mk_session *mk_session_ref(struct mk_session *s)
{
	MK_CHECK(s, MK_SESSION_MAGIC);
	s->refs++;
	return s;
}

static __attribute__((noinline)) void end(struct mk_session *s)
{
	mk_session_set_credential(s, 0);
	mk_backlog_end(s, false);
	mk_slots_end(&s->slots, MK_SLOT_SESSION);
	if (s->acks != NULL) {
		mk_list_remove(&s->acks->task.node);
		mk_commits_end(&s->acks->commits);
		mk_free(s->acks);
	}
	mk_jid_unref(&s->jid);
	s->magic = 0;
	mk_free(s);
}

void mk_session_unref(struct mk_session **sp)
{
	struct mk_session *s = *sp;

	*sp = NULL;
	if (s != NULL && --s->refs == 0)
		end(s);
}

static const struct mk_dispatch *dispatch_of(const struct mk_session *s)
{
	return mk_dispatch(s->entity->domain->type);
}

/* ---- bind ---------------------------------------------------------------------- */

static void unlink_session(struct mk_session *s)
{
	struct mk_entity *e = s->entity;

	for (struct mk_session **p = &e->sessions; *p != NULL; p = &(*p)->next)
		if (*p == s) {
			*p = s->next;
			e->sessions_n--;
			mk_tables()->sessions--;
			break;
		}
	s->next = NULL;
}


static void bind_then(struct mk_event *e, enum mk_verdict v)
{
	struct mk_session *s = e->ses.session;
	void (*done)(struct mk_stream *, struct mk_session *, int) =
		(void (*)(struct mk_stream *, struct mk_session *, int))e->arg;
	struct mk_stream *st = s->stream;

	(void)v;
	s->flags |= MK_SES_OPEN;
	if (st == NULL || (s->flags & MK_SES_CLOSING)) {
		s->flags &= (uint16_t)~MK_SES_CLOSING;
		mk_session_close(s, MK_CLOSE_LOST, NULL, NULL);
		done(NULL, NULL, -MK_ECLOSED);
		return;
	}
	MK_PROBE(session_opened, MK_PROBE_JID(s->jid), s, s->entity->sessions_n);
	done(st, s, 0);
}

struct mk_session *mk_session_add(struct mk_entity *e, struct mk_jid *full, struct mk_stream *st)
{
	struct mk_session *s = mk_alloc(sizeof *s);

	s->magic = MK_SESSION_MAGIC;
	s->refs = 1;
	s->entity = e;
	s->jid = full;
	s->stream = st;
	s->since_ms = mk_wall_ms();
	s->durability = (uint8_t)atomic_load(&e->domain->type->durability);
	s->next = e->sessions;
	e->sessions = s;
	e->sessions_n++;
	if (++mk_tables()->sessions > mk_tables()->peak_sessions)
		mk_tables()->peak_sessions = mk_tables()->sessions;
	return s;
}

/* The allocator keeps the memory of ended sessions, so it still counts as used, but new ones can have it. */
static bool has_memory_for_session(void)
{
	const struct mk_tables *t = mk_tables();

	return t->sessions < t->peak_sessions || t->sessions < SESSIONS_ALWAYS ||
	       mk_memory_pressure() != MK_MEMORY_FULL;
}

static bool is_detached(const struct mk_session *s)
{
	return mk_session_is_open(s) &&
	       (s->stream == NULL || mk_session_is_dormant(s) || (s->flags & MK_SES_AWAY));
}

/* A web page that was left goes before a client that can resume. */
static int eviction_order(const struct mk_session *s)
{
	return mk_session_is_dormant(s) ? 2 : s->flags & MK_SES_AWAY ? 0 : 1;
}

/* Ends n sessions that have no connection, the oldest first; or none, if there are fewer. Dormant ones come
 * last: each stands for a phone that can be woken, while the others would soon expire anyway. */
static bool evict_detached(struct mk_entity *e, int64_t n)
{
	for (; n > 0; n--) {
		struct mk_session *first = NULL;
		int64_t found = 0;

		for (struct mk_session *s = e->sessions; s != NULL; s = s->next) {
			if (!is_detached(s))
				continue;
			found++;
			if (first == NULL || eviction_order(s) <= eviction_order(first))
				first = s;
		}
		if (first == NULL || found < n)
			return false;
		mk_session_close(first, MK_CLOSE_LOST, NULL, NULL);
	}
	return true;
}

enum { CONFLICT_REPLACE, CONFLICT_REFUSE, CONFLICT_REPLACE_OLDEST };

/* Whether e may have another session, after ending those that have to give way. */
static bool make_room(struct mk_entity *e)
{
	int64_t most = atomic_load(&e->domain->type->max_resources);

	if (atomic_load(&e->domain->type->resource_conflict) != CONFLICT_REPLACE_OLDEST)
		return evict_detached(e, e->sessions_n + 1 - most);
	for (;;) {
		struct mk_session *oldest = NULL;
		int64_t n = 0;

		for (struct mk_session *s = e->sessions; s != NULL; s = s->next) {
			if (s->flags & MK_SES_CLOSING)
				continue;
			n++;
			if (oldest == NULL || s->since_ms <= oldest->since_ms)
				oldest = s;
		}
		if (oldest == NULL || n < most)
			return true;
		if (!evict_detached(e, 1))
			mk_session_end(oldest, "conflict", "Another device has logged in.");
	}
}

/* With MongooseIM's rules, a session that replaces s gets its messages at once. */
static bool successor_awaits_acks(const struct mk_session *s)
{
	return ((s->flags & MK_SES_ACKS) || mk_backlog_awaits_acks(s)) &&
	       !mk_type_workaround(s->entity->domain->type, MK_WA_BEFORE_PRESENCE);
}

void mk_session_bind(struct mk_stream *st, const struct mk_jid *bare, struct mk_str resource,
	void (*done)(struct mk_stream *st, struct mk_session *s, int err))
{
	struct mk_entity *e = mk_entity_get(bare);
	struct mk_jid *full = NULL;
	struct mk_session *s, *old;
	bool awaits_acks = false, may_stay_silent = false;
	char made[32];
	int err;

	e->kept++;
	err = -MK_ENOENT;
	if (e->domain == NULL || !atomic_load(&e->domain->enabled))
		goto fail;
	if (resource.n == 0) {
		mk_token(made, sizeof made, 16);
		resource = mk_strz(made);
	}
	/* MongooseIM normalizes by NFKC (RFC 6122), as SASLprep does. What that refuses stays as it is. */
	if (mk_type_workaround(e->domain->type, MK_WA_NFKC_RESOURCES))
		(void)mk_saslprep(mk_turn_arena(), resource, &resource);
	err = mk_jid_with_resource(e->jid, resource, &full);
	if (err < 0)
		goto fail;
	old = mk_entity_session(e, mk_jid_resource(full));
	if (old != NULL) {
		err = -MK_ECONFLICT;
		if (atomic_load(&e->domain->type->resource_conflict) == CONFLICT_REFUSE && !is_detached(old))
			goto fail;
		awaits_acks = successor_awaits_acks(old);
		may_stay_silent = !mk_session_is_available(old) && !mk_backlog_awaits_acks(old);
		mk_session_close(old, MK_CLOSE_REPLACED, "conflict", NULL);
		/* Not closed yet only if its session_open is still running. */
		if (mk_entity_session(e, mk_jid_resource(full)) != NULL)
			goto fail;
	}
	err = -MK_EAGAIN;
	if (old == NULL && !has_memory_for_session())
		goto fail;
	err = -MK_ELIMIT;
	if (!make_room(e))
		goto fail;
	if (e->sessions_n == 0)
		mk_login_reads_begin(e->jid);
	s = mk_session_add(e, full, st);
	if (awaits_acks && mk_entity_has_given_back(e))
		mk_backlog_await_acks(s, may_stay_silent);
	e->kept--;
	mk_transport->carry(st, s);
	struct mk_event ev;
	mk_event_init(&ev, MK_HOOK_session_open, bind_then, (void *)done);
	ev.ses = (struct mk_ev_session){ s, e, 0 };
	mk_event_run(&ev, dispatch_of(s));
	return;
fail:
	if (full != NULL)
		mk_jid_unref(&full);
	e->kept--;
	mk_entity_check(e);
	done(st, NULL, err);
}

/* ---- the end ------------------------------------------------------------------- */

/* At a shutdown the journal hands its messages out at the next start; after a move another node has them. */
static bool leaves_messages(enum mk_close_reason why)
{
	return why != MK_CLOSE_SHUTDOWN && why != MK_CLOSE_MOVED;
}

/* s has lost its stream. The plugin that keeps unacknowledged stanzas answers for the backlog, too. */
static void hand_over_backlog(struct mk_session *s, enum mk_close_reason why)
{
	if (MK_UNLIKELY(s->flags & MK_SES_BACKLOG) && (s->flags & MK_SES_ACKS) && leaves_messages(why))
		mk_backlog_flush(s);
}

static void close_then(struct mk_event *e, enum mk_verdict v)
{
	struct mk_session *s = e->ses.session;
	struct mk_entity *entity = s->entity;

	(void)v;
	mk_session_changed(s);
	mk_backlog_end(s, leaves_messages((enum mk_close_reason)e->ses.reason));
	mk_delivered_end(s);
	unlink_session(s);
	mk_slots_end(&s->slots, MK_SLOT_SESSION);
	mk_session_unref(&s);
	if (!e->parked)
		mk_entity_check(entity);
}

static const char *const reasons[] = { "", "by client", "lost", "replaced", "ended", "shutdown",
	"moved" };

void mk_session_close(struct mk_session *s, enum mk_close_reason why,
	const char *condition, const char *text)
{
	struct mk_stream *st = s->stream;

	MK_CHECK(s, MK_SESSION_MAGIC);
	if (s->flags & MK_SES_CLOSING)
		return;
	s->flags |= MK_SES_CLOSING;
	s->stream = NULL;
	if (st != NULL)
		mk_transport->close(st, condition, text);
	if (!(s->flags & MK_SES_OPEN))
		return;                /* session_open is running: bind_then sees it */
	if (mk_log_enabled(MK_DEBUG))
		mk_log(NULL, MK_DEBUG, "session closed", "jid=%s why=%s", mk_jid_full(s->jid),
			reasons[why]);
	hand_over_backlog(s, why);
	MK_PROBE(session_closed, MK_PROBE_JID(s->jid), s, why);
	s->flags &= (uint16_t)~MK_SES_OPEN;
	struct mk_event ev;
	mk_event_init(&ev, MK_HOOK_session_close, close_then, NULL);
	ev.ses = (struct mk_ev_session){ s, s->entity, (uint16_t)why };
	mk_event_run(&ev, dispatch_of(s));
}

void mk_session_end(struct mk_session *s, const char *condition, const char *text)
{
	mk_session_ref(s);
	mk_order_flush(s);
	mk_session_close(s, MK_CLOSE_KICKED, condition, text);
	mk_session_unref(&s);
}

_Atomic(struct mk_inst *) mk_retiring_keeper;

static void lost_then(struct mk_event *e, enum mk_verdict v)
{
	struct mk_session *s = e->ses.session;

	if (v != MK_DONE || e->h[-1].inst == mk_retiring_keeper) {
		mk_session_close_in_turn(s, (enum mk_close_reason)e->ses.reason);
		return;
	}
	s->keeper = e->h[-1].inst;
	if (mk_log_enabled(MK_DEBUG))
		mk_log(NULL, MK_DEBUG, "client lost, session kept", "jid=%s", mk_jid_full(s->jid));
	if (s->stream == NULL)
		mk_backlog_flush(s);
}

static bool end_kept(struct mk_session *s, void *keeper)
{
	if (s->keeper == keeper && s->stream == NULL)
		mk_session_close(s, MK_CLOSE_LOST, NULL, NULL);
	return true;
}

static void end_kept_here(struct mk_worker *w, void *keeper)
{
	(void)w;
	mk_sessions_slice(mk_call_cursor(), end_kept, keeper);
}

void mk_sessions_end_kept(void)
{
	if (mk_inst_may_keep_sessions(mk_retiring_keeper))
		mk_workers_call_together(end_kept_here, mk_retiring_keeper);
}

static bool drop_kept(struct mk_session *s, void *keeper)
{
	/* The plugin that stops may have paused it. Another one will do so again. */
	mk_session_pause(s, false);
	return end_kept(s, keeper);
}

void mk_sessions_drop(struct mk_inst *i)
{
	mk_sessions_slice(mk_call_cursor(), drop_kept, i);
}

static void notified(struct mk_event *e, enum mk_verdict v)
{
	(void)e;
	(void)v;
}

/* For hooks whose handlers run inline, and after which nothing is left to do. */
static void notify(struct mk_session *s, uint16_t hook)
{
	struct mk_event ev;

	mk_event_init(&ev, hook, notified, NULL);
	ev.ses = (struct mk_ev_session){ s, s->entity, 0 };
	mk_event_run(&ev, dispatch_of(s));
}

void mk_session_is_resumed(struct mk_session *s)
{
	mk_backlog_wake(s);
	notify(s, MK_HOOK_session_resumed);
}

void mk_session_leaves(struct mk_session *s)
{
	if (s->flags & MK_SES_OPEN)
		notify(s, MK_HOOK_session_leaving);
}

void mk_session_stream_gone(struct mk_session *s, enum mk_close_reason why)
{
	MK_CHECK(s, MK_SESSION_MAGIC);
	s->stream = NULL;
	if ((s->flags & MK_SES_CLOSING) || !(s->flags & MK_SES_OPEN)) {
		s->flags |= MK_SES_CLOSING;
		return;
	}
	if (why == MK_CLOSE_BY_CLIENT) {
		mk_session_close_in_turn(s, why);
		return;
	}
	hand_over_backlog(s, why);
	if (s->flags & MK_SES_CLOSING)
		return;
	struct mk_event ev;
	mk_event_init(&ev, MK_HOOK_session_lost, lost_then, NULL);
	ev.ses = (struct mk_ev_session){ s, s->entity, (uint16_t)why };
	mk_event_run(&ev, dispatch_of(s));
}

/* ---- out ------------------------------------------------------------------------ */

static void out_then(struct mk_event *e, enum mk_verdict v)
{
	struct mk_session *s = e->ev.session;

	if (MK_UNLIKELY(s->flags & MK_SES_COPIED)) {
		mk_cluster->session_changed(s);
		if ((v == MK_NEXT || e->h == e->end) && e->ev.stanza->kind == MK_MESSAGE)
			mk_delivered_queued(s, e->ev.stanza);
	}
	if (v == MK_NEXT && s->stream != NULL)
		mk_transport->send(s->stream, e->ev.stanza, e->ev.to);
	mk_stanza_unref(&e->ev.stanza);
}

static inline void out_event(struct mk_event *ev, struct mk_session *s, struct mk_stanza *st,
	const struct mk_jid *to)
{
	mk_event_init(ev, MK_HOOK_stanza_out, out_then, NULL);
	ev->ev = (struct mk_ev_stanza){ .stanza = mk_stanza_ref(st), .session = s, .entity = s->entity,
		.from = st->from, .to = to, .match = st->match };
}

void mk_session_write(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *to)
{
	struct mk_event ev;

	out_event(&ev, s, st, to);
	mk_event_run_from(&ev, dispatch_of(s), MK_PRIO_LAST);
}

/* What becomes of a stanza if the backlog is full. */
enum when_full { FULL_DROP, FULL_RETURN, FULL_ADMIT };
/* Whether the delivery record applies. A plugin that sends to a session may repeat itself on purpose. */
enum filter { UNFILTERED, FILTER_NEW, FILTER_AGAIN };

/* origin: whose share of the backlog it takes. False: as mk_session_offer. */
static bool deliver(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *to,
	const struct mk_jid *origin, enum when_full when_full, enum filter filter)
{
	const struct mk_dispatch *d = dispatch_of(s);
	struct mk_event ev;
	bool is_recorded = filter != UNFILTERED && st->kind == MK_MESSAGE, waits;
	unsigned bit;

	MK_CHECK(s, MK_SESSION_MAGIC);
	MK_PROBE(stanza_delivered, st->kind, MK_PROBE_JID(st->from), MK_PROBE_JID(s->jid));
	mk_fan_out++;
	mk_stanza_seal(st);
	if (st->kind == MK_PRESENCE && MK_UNLIKELY(mk_tables()->is_closing))
		return true;
	if (to == NULL)
		to = st->to != NULL ? st->to : s->jid;
	if (is_recorded && mk_delivered_has(s, st, filter == FILTER_AGAIN))
		return true;
	waits = MK_UNLIKELY(s->flags & (MK_SES_BACKLOG | MK_SES_PAUSED)) && mk_backlog_is_needed(s) &&
		!mk_backlog_lets_pass(s, st);
	if (waits && when_full != FULL_ADMIT && !mk_backlog_admits(s, st, origin))
		return !mk_backlog_refuse(s, st, to, origin, when_full == FULL_RETURN);
	if (is_recorded)
		mk_delivered_add(s, st, filter == FILTER_AGAIN);
	if (waits) {
		mk_backlog_add(s, st, to, origin);
		return true;
	}
	bit = (unsigned)__builtin_ctz(st->match);
	if (mk_dispatch_chain(d, MK_HOOK_stanza_out, bit, s->entity->skipped)->n == 0) {
		if (s->stream != NULL)
			mk_transport->send(s->stream, st, to);
		return true;
	}
	out_event(&ev, s, st, to);
	mk_event_run(&ev, d);
	return true;
}

void mk_session_deliver(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *to)
{
	deliver(s, st, to, st->from, FULL_DROP, UNFILTERED);
}

bool mk_session_offer(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *to, bool is_again)
{
	enum filter filter = is_again ? FILTER_AGAIN : FILTER_NEW;

	/* With MongooseIM's rules, a session without presence gets again what another one gives back. */
	if (is_again && !(st->flags & MK_STANZA_REPLAYED) &&
	    !(s->flags & (MK_SES_AVAILABLE | MK_SES_DORMANT)) && mk_session_is_reachable(s))
		filter = UNFILTERED;
	return deliver(s, st, to, st->from, FULL_RETURN, filter);
}

void mk_session_send(struct mk_session *s, struct mk_stanza *st)
{
	if (!mk_order_defers(s, st))
		mk_session_deliver(s, st, NULL);
}

/* It was admitted when stanza_out first saw it. */
void mk_session_send_to(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *to)
{
	deliver(s, st, to, st->from, FULL_ADMIT, UNFILTERED);
}

void mk_session_forward(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *origin)
{
	/* Without a uid, it stands for no other message. */
	deliver(s, st, NULL, origin, FULL_DROP,
		__atomic_load_n(&st->uid, __ATOMIC_RELAXED) != 0 ? FILTER_AGAIN : UNFILTERED);
}

uint32_t mk_session_unsent(const struct mk_session *s)
{
	uint64_t n;

	MK_CHECK(s, MK_SESSION_MAGIC);
	n = s->stream != NULL ? mk_transport->unsent(s->stream) : 0;
	if (MK_LIKELY(!(s->flags & MK_SES_BACKLOG)) || n == UINT32_MAX)
		return (uint32_t)n;
	n += mk_session_backlog_bytes(s);
	return n < UINT32_MAX ? (uint32_t)n : UINT32_MAX - 1;
}

/* ---- acknowledgements ------------------------------------------------------------ */

void mk_session_acks_on(struct mk_session *s)
{
	MK_CHECK(s, MK_SESSION_MAGIC);
	if (s->flags & MK_SES_ACKS)
		return;
	s->flags |= MK_SES_ACKS;
	s->acks = mk_alloc(sizeof *s->acks);
	s->acks->in_skip = s->in_pending;
	s->acks->session = s;
	s->acks->commits.session = s;
	mk_backlog_release(s);
}

void mk_session_may_resume(struct mk_session *s)
{
	MK_CHECK(s, MK_SESSION_MAGIC);
	s->flags |= MK_SES_RESUMABLE;
	if (mk_cluster != NULL && mk_cluster->replicates_sessions())
		s->flags |= MK_SES_COPIED;
	mk_session_changed(s);
}

uint32_t mk_session_in_count(const struct mk_session *s)
{
	return s->acks != NULL ? s->acks->in_count : 0;
}

uint32_t mk_session_in_pending(const struct mk_session *s)
{
	const struct mk_ack_state *a = s->acks;

	return a != NULL ? s->in_pending - a->in_skip + a->in_early : s->in_pending;
}

/* Sequence numbers wrap (XEP-0198 4). */
static bool reached(uint32_t have, uint32_t want) { return (int32_t)(have - want) >= 0; }

uint32_t mk_session_in_durable(const struct mk_session *s)
{
	struct mk_ack_state *a = s->acks;

	if (a == NULL)
		return 0;
	int64_t synced = mk_journal_synced((enum mk_durability)s->durability);
	if (a->last_pos <= synced)
		a->durable_count = a->in_count;
	else if (a->wait_pos != 0 && a->wait_pos <= synced && reached(a->wait_count, a->durable_count))
		a->durable_count = a->wait_count;      /* never back: it is an old wait */
	return mk_commits_reached(&a->commits, a->durable_count);
}

static void durable_now(struct mk_task *t)
{
	struct mk_ack_state *a = MK_CONTAINER(t, struct mk_ack_state, task);
	struct mk_session *s = a->session;

	s->flags &= (uint16_t)~MK_SES_WAITING;
	if (s->flags & MK_SES_WANT_DURABLE)
		mk_session_want_durable(s, a->want);
	mk_session_unref(&s);
}

/*
 * In a cluster, one group commit may acknowledge a client's messages to rooms in several steps. The request
 * for the rest is then repeated at once, which does not show that the client waits for each acknowledgement.
 */
static bool asks_for_rest(const struct mk_ack_state *a, uint32_t count)
{
	return mk_cluster != NULL && a->has_waited && a->answered_at == mk_self->now &&
	       reached(a->durable_count, count) && mk_journal_acks_may_wait();
}

void mk_session_want_durable(struct mk_session *s, uint32_t count)
{
	struct mk_ack_state *a = s->acks;

	if (a == NULL || !(s->flags & MK_SES_OPEN))
		return;
	if (reached(mk_session_in_durable(s), count)) {
		a->has_waited = s->flags & MK_SES_WANT_DURABLE;
		s->flags &= (uint16_t)~MK_SES_WANT_DURABLE;
		a->answered_at = mk_self->now;
		notify(s, MK_HOOK_session_durable);
		return;
	}
	if (!(s->flags & MK_SES_WANT_DURABLE) && !asks_for_rest(a, count))
		mk_journal_ack_wanted(a->answered_at, &a->prompt_requests);
	a->want = count;
	s->flags |= MK_SES_WANT_DURABLE;
	mk_commits_wait(&a->commits);
	/* What is not handled yet has no position to wait for: in_then() looks
	 * again. */
	if ((s->flags & MK_SES_WAITING) || a->durable_count == a->in_count)
		return;
	s->flags |= MK_SES_WAITING;
	a->wait_pos = a->last_pos;
	a->wait_count = a->in_count;
	a->task.run = durable_now;
	mk_session_ref(s);
	mk_journal_wait_for_ack(a->wait_pos, &a->task);
}

int mk_acks_pack(struct mk_session *s, struct mk_pack *p)
{
	const struct mk_ack_state *a = s->acks;
	uint32_t durable;

	mk_pack_int(p, a != NULL);
	if (a == NULL)
		return 0;
	durable = mk_session_in_durable(s);
	if (durable != a->in_count && !p->is_copy && !p->is_forced)
		return -MK_EAGAIN;
	mk_pack_int(p, durable);
	mk_pack_int(p, (s->flags & MK_SES_WANT_DURABLE) != 0);
	mk_pack_int(p, a->want);
	return 0;
}

void mk_acks_unpack(struct mk_session *s, struct mk_unpack *u)
{
	if (mk_unpack_int(u, 0, 1) == 0)
		return;
	mk_session_acks_on(s);
	s->acks->in_count = s->acks->durable_count = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	if (mk_unpack_int(u, 0, 1) != 0)
		s->flags |= MK_SES_WANT_DURABLE;
	s->acks->want = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
}

int mk_stanza_try_keep(struct mk_stanza *s)
{
	mk_stanza_seal(s);
	if (!mk_sealed_is_durable(s) || !mk_journal_is_open())
		return 0;
	mk_stage_note_sender(s);
	if (mk_stanza_is_kept(s) || mk_journal_write(s) >= 0)
		return 0;
	return mk_journal_is_too_long(s) ? -MK_ELIMIT : -MK_EAGAIN;
}

void mk_stanza_keep(struct mk_stanza *s) { mk_stanza_try_keep(s); }

/* ---- in ------------------------------------------------------------------------- */

void (*mk_session_route)(struct mk_session *ses, struct mk_stanza **s,
	const struct mk_jid *to, uint16_t error, const char *text);

static void in_handled(struct mk_session *ses)
{
	struct mk_ack_state *a = ses->acks;

	ses->in_pending--;
	if (a == NULL)
		return;
	mk_session_changed(ses);
	if (a->in_skip > 0)
		a->in_skip--;
	else
		a->in_count++;
	if (ses->in_pending == 0) {
		a->in_count += a->in_early;
		a->in_early = 0;
	}
	if (ses->flags & MK_SES_WANT_DURABLE)
		mk_session_want_durable(ses, a->want);
}

/* Counted before those that came earlier, it would acknowledge them. */
void mk_session_in_answered(struct mk_session *ses)
{
	if (ses->acks == NULL)
		return;
	if (ses->in_pending > 0)
		ses->acks->in_early++;
	else
		ses->acks->in_count++;
}

/* A groupchat message is not storable. It still needs a journal record if a handler of stanza_in has
 * appended a row for it or holds it: stanza_recovered must repeat that work after a crash. */
static bool is_held_groupchat(const struct mk_stanza *s)
{
	return s->type == MK_TYPE_GROUPCHAT && (atomic_load_explicit(&s->pin, memory_order_relaxed) != NULL ||
	       atomic_load_explicit(&s->refs, memory_order_relaxed) > 1);
}

static int64_t journal_input(const struct mk_session *ses, struct mk_stanza *s)
{
	if (!mk_journal_is_open())
		return 0;
	return ses->durability == MK_DURABLE_ASYNC ? mk_journal_write(s) : mk_journal_write_for_ack(s);
}

/* s is not taken. A crash would lose its error, so a message is acknowledged only behind that. */
static __attribute__((noinline)) void await_error(struct mk_session *ses, struct mk_stanza *s)
{
	struct mk_stanza *original = s;

	if (s->match != MK_M_MESSAGE || s->from == NULL || ses->acks == NULL || ses->acks->in_skip != 0)
		return;
	while (original->original != NULL)
		original = original->original;
	/* Only now, or the error would count as one for an acknowledged message. */
	if (original->awaited == MK_AWAITED_NOT)
		original->awaited = MK_AWAITED_HANDLED;
	mk_commits_await_error(s);
	mk_commits_add(&ses->acks->commits, ses->acks->in_count + 1, original);
}

/* Takes *sp. */
static __attribute__((noinline)) void refuse_input(struct mk_session *ses, struct mk_stanza **sp,
	const struct mk_jid *to, uint16_t error, const char *text)
{
	struct mk_stanza *s = mk_stanza_ref(*sp);

	mk_session_route(ses, sp, to, error, text);
	await_error(ses, s);
	mk_stanza_unref(&s);
}

static void in_then(struct mk_event *e, enum mk_verdict v)
{
	struct mk_session *ses = e->ev.session;
	struct mk_stanza *s = e->ev.stanza;

	if (v == MK_NEXT) {
		mk_stanza_seal(s);
		if ((ses->flags & MK_SES_ACKS) && ((s->flags & MK_STANZA_STORABLE) || is_held_groupchat(s))) {
			int64_t pos = journal_input(ses, s);
			if (pos > 0) {
				ses->acks->last_pos = pos;
			} else if (pos < 0) {
				/* What can't be kept must not be acknowledged as taken:
				 * the sender hears of it. */
				refuse_input(ses, &s, e->ev.to, MK_ERR_RESOURCE_CONSTRAINT, NULL);
			}
		}
		/* If the session has ended first, a room refuses the message, and that error must be kept. */
		if (s != NULL && (ses->flags & (MK_SES_ACKS | MK_SES_OPEN)) != MK_SES_OPEN &&
		    s->match == MK_M_MESSAGE && mk_domain_of(e->ev.to) == NULL)
			mk_commits_await(s, ses->flags & MK_SES_ACKS ? (enum mk_durability)ses->durability
				: MK_DURABLE_ASYNC);
		if (s != NULL && MK_UNLIKELY(s->awaited != MK_AWAITED_NOT) && ses->acks != NULL &&
		    ses->acks->in_skip == 0) {
			struct mk_stanza *original = mk_stanza_ref(mk_stanza_ticket(s));
			mk_commits_add(&ses->acks->commits, ses->acks->in_count + 1, original);
			mk_session_route(ses, &s, e->ev.to, 0, NULL);
			mk_stanza_ticket_done(original);
			mk_stanza_unref(&original);
		} else if (s != NULL) {
			mk_session_route(ses, &s, e->ev.to, 0, NULL);
		}
	} else {
		if (v == MK_FAIL)
			refuse_input(ses, &s, e->ev.to,
				e->ev.error != 0 ? e->ev.error : MK_ERR_NOT_ALLOWED, e->ev.error_text);
		else if (v == MK_DROP)
			await_error(ses, s);   /* the handler may have sent one         */
		mk_stanza_unref(&s);
	}
	in_handled(ses);
}

void mk_session_again(struct mk_session *s)
{
	if (s->flags & MK_SES_WANT_DURABLE)
		mk_session_want_durable(s, s->acks->want);
}

static void in_now(struct mk_session *ses, struct mk_stanza *s)
{
	struct mk_event ev;

	mk_refusal_distrust(&s);
	mk_delay_distrust(&s);
	mk_event_init(&ev, MK_HOOK_stanza_in, in_then, NULL);
	ev.ev = (struct mk_ev_stanza){ .stanza = s, .session = ses, .entity = ses->entity,
		.from = ses->jid, .to = s->to != NULL ? s->to : ses->entity->jid, .match = s->match };
	if (MK_UNLIKELY(mk_is_watched()))
		mk_busy_stanza();
	/* What handlers append counts from the first row on. */
	if (MK_UNLIKELY(ses->durability == MK_DURABLE_COMMIT) && (ses->flags & MK_SES_ACKS))
		s->awaited = MK_AWAITED_ROWS;
	mk_event_run(&ev, dispatch_of(ses));
}

/* It waited for its entity. is_refused: another node had ended its session (account/ended.c). */
static void in_run(struct mk_parcel *p, struct mk_entity *e)
{
	(void)e;
	if (MK_UNLIKELY(p->is_refused)) {
		p->session->in_pending--;
	} else {
		in_now(p->session, p->stanza);
		p->stanza = NULL;
	}
	mk_parcel_free(p);
}

static const struct mk_parcel_kind incoming = { .run = in_run };

bool mk_session_in(struct mk_session *ses, struct mk_stanza *s)
{
	struct mk_entity *e = ses->entity;
	bool is_crowded = mk_admission_applies(), is_message = s->kind == MK_MESSAGE, go_on;
	size_t bytes = is_crowded ? mk_stanza_bytes(s) : 0;

	/* A handler may end the session, and with it the entity. */
	mk_session_ref(ses);
	e->kept++;
	ses->in_pending++;
	if (MK_UNLIKELY(ses->flags & MK_SES_BACKLOG))
		mk_backlog_note_input(ses, s);
	if (MK_UNLIKELY(ses->flags & MK_SES_COPIED))
		mk_cluster->session_received(ses, s);
	if (MK_LIKELY(e->held == 0)) {
		in_now(ses, s);
	} else {
		struct mk_parcel *p = mk_parcel_new(&incoming);
		p->stanza = s;
		p->session = mk_session_ref(ses);
		p->to = mk_jid_ref(e->jid);
		mk_entity_queue(e, p);
	}
	go_on = e->queue_n < MK_QUEUE_MAX &&
		(!is_crowded || mk_admission_may_go_on(e->jid->bare_hash, bytes, is_message));
	mk_entity_unkeep(e);
	mk_session_unref(&ses);
	return go_on;
}
