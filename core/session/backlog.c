/*
 * session/backlog.c - stanzas that wait until a slow client has read (backlog.h)
 *
 * The queue holds references to stanzas, so what goes to many sessions is in memory once, and the journal
 * keeps the messages. Backlogs are in a table of the worker, so an idle session needs no memory for one.
 *
 * Limits, with L for limits.backlog: other senders may fill L together. When that is used up, each of them
 * still has a share of L / SHARES, so a flood does not displace the stanzas of others. The server's own
 * stanzas may take L, and errors in place of answers L / 4. The memory budget lowers L, down to SMALL_LIMIT,
 * and further for other senders: long backlogs stop growing, and short ones go on.
 */
#include "session/backlog.h"

#include <sys/param.h>
#include <meerkat/hash.h>
#include "base/log.h"
#include "base/memory.h"
#include "base/metric.h"
#include "loop/worker.h"
#include "session/event.h"
#include "xml/pack.h"
#include "xml/refusal.h"
#include "base/ban.h"

#define SHARES       256               /* senders are hashed to these           */
#define TURN_STANZAS 256               /* sent in one turn of the worker        */
#define LOOK_BACK    1024              /* entries searched for an older presence */
#define SMALL_LIMIT  (1 << 20)         /* the least that limits.backlog can be  */
#define LOGIN_USEC   (10 * 1000000)    /* so long, requests may precede <enable/> */
#define SILENCE_MS   2000              /* the wait for a client that may only listen */
enum { SHARE_SERVER = SHARES, SHARE_ERRORS, SHARE_N };

struct entry {
	struct mk_list node;
	struct mk_stanza *stanza;      /* ref                                   */
	struct mk_jid *to;             /* ref                                   */
	struct mk_session *other;      /* ref; it gets this message, too. Or NULL */
	uint32_t bytes;
	uint16_t share;
};
struct backlog {
	struct mk_map_node node;
	struct mk_session *session;
	struct mk_list entries;        /* oldest first                          */
	struct mk_task task;
	struct mk_wtimer silence;
	mk_usec awaits_acks_since;     /* 0: it does not                        */
	size_t bytes;
	uint32_t share_bytes[SHARE_N];
	bool has_dropped[SHARE_N];     /* a message, since that sender's last answer */
	bool has_logged;
};

/* A message on its way to a session, and the only other session that is known to get it, or NULL. */
struct sending { const struct mk_stanza *stanza; struct mk_session *other; };

static _Thread_local struct mk_map backlogs;
static _Thread_local struct sending sending;
static _Atomic int64_t limit_bytes = 32 << 20;
static uint32_t metric_bytes, metric_refused;

void mk_backlog_limit(int64_t bytes)
{
	if (metric_bytes == 0) {
		metric_bytes = mk_metric_id("meerkat_backlog_bytes",
			"Memory of stanzas that wait for slow clients.", MK_GAUGE, "");
		metric_refused = mk_metric_id("meerkat_backlog_refused_total",
			"Stanzas stored, returned or dropped because a client's backlog was full.",
			MK_COUNTER, "");
	}
	atomic_store_explicit(&limit_bytes, bytes, memory_order_relaxed);
}

static size_t limit(void)
{
	size_t allowed = mk_memory_allowance(0), set = (size_t)limit_bytes;

	return MIN(set, MAX(allowed, SMALL_LIMIT));
}

static const char *limit_name(void)
{
	if (mk_memory_exceeds_backlog_total())
		return "limits.backlog_total";
	return mk_memory_allowance(SIZE_MAX) < (size_t)limit_bytes ? "limits.memory" : "limits.backlog";
}

/* ---- the table ---------------------------------------------------------------------- */

static bool is_of(const struct mk_map_node *n, const void *session, size_t)
{
	return MK_CONTAINER(n, struct backlog, node)->session == session;
}

/* The lowest bits have chosen the worker. */
static uint64_t hash_of(const struct mk_session *s) { return s->jid->bare_hash >> 8; }

static struct backlog *find(const struct mk_session *s)
{
	return s->flags & MK_SES_BACKLOG
		? MK_CONTAINER(mk_map_find(&backlogs, hash_of(s), s, 0), struct backlog, node) : NULL;
}

static void drain(struct mk_task *t);

static struct backlog *get(struct mk_session *s)
{
	struct backlog *b = find(s);

	if (b != NULL)
		return b;
	if (backlogs.eq == NULL)
		mk_map_init(&backlogs, is_of);
	b = mk_alloc(sizeof *b);
	b->session = s;
	b->task.run = drain;
	mk_list_init(&b->entries);
	mk_map_insert(&backlogs, &b->node, hash_of(s));
	s->flags |= MK_SES_BACKLOG;
	return b;
}

/* b is empty. */
static void backlog_free(struct backlog *b)
{
	b->session->flags &= (uint16_t)~MK_SES_BACKLOG;
	mk_list_remove(&b->task.node);
	mk_wtimer_stop(&b->silence);
	mk_map_remove(&backlogs, &b->node);
	mk_free(b);
}

void mk_backlog_begin(struct mk_session *s) { get(s); }

void mk_backlogs_worker_fini(void) { mk_map_fini(&backlogs); }

size_t mk_session_backlog_bytes(const struct mk_session *s)
{
	const struct backlog *b = find(s);

	return b != NULL ? b->bytes : 0;
}

size_t mk_session_backlog_own(const struct mk_session *s)
{
	const struct backlog *b = find(s);

	return b != NULL ? b->share_bytes[SHARE_SERVER] : 0;
}

/* ---- entries ------------------------------------------------------------------------ */

static struct entry *entry_of(struct mk_list *n) { return MK_CONTAINER(n, struct entry, node); }

static uint32_t bytes_of(const struct mk_stanza *st)
{
	return (uint32_t)(sizeof(struct entry) + mk_stanza_bytes(st));
}

static bool is_account(const struct mk_session *s, const struct mk_jid *j)
{
	return mk_jid_is_bare(j) && mk_jid_bare_eq(j, s->jid);
}

static uint16_t share_of(const struct mk_session *s, const struct mk_jid *origin)
{
	if (origin == NULL || is_account(s, origin) || mk_jid_eq(origin, s->entity->domain->jid))
		return SHARE_SERVER;
	return (uint16_t)(mk_hash_bytes(origin->text, origin->full_n) % SHARES);
}

static void count(struct backlog *b, const struct entry *e, int64_t sign)
{
	int64_t bytes = sign * e->bytes;

	b->bytes += (size_t)bytes;
	b->share_bytes[e->share] += (uint32_t)bytes;
	mk_metric_bump(metric_bytes, bytes);
}

static void push(struct backlog *b, struct mk_stanza *st, const struct mk_jid *to, uint16_t share,
	struct mk_session *other)
{
	struct entry *e = mk_alloc(sizeof *e);

	mk_stanza_keep(st);
	e->stanza = mk_stanza_ref_queued(st);
	e->to = mk_jid_ref(to);
	e->other = other != NULL ? mk_session_ref(other) : NULL;
	e->bytes = bytes_of(st);
	e->share = share;
	mk_list_push(&b->entries, &e->node);
	count(b, e, 1);
}

static void entry_remove(struct backlog *b, struct entry *e)
{
	mk_list_remove(&e->node);
	count(b, e, -1);
}

static void entry_free(struct entry *e)
{
	mk_stanza_unref_queued(&e->stanza);
	mk_jid_unref(&e->to);
	mk_session_unref(&e->other);
	mk_free(e);
}

/* ---- admission ---------------------------------------------------------------------- */

static bool is_available_presence(const struct mk_stanza *st)
{
	return st->kind == MK_PRESENCE && st->type == MK_TYPE_NONE && st->from != NULL;
}

/* The queued presence that st makes obsolete, or NULL. A short backlog keeps every presence. */
static struct entry *obsolete_presence(struct backlog *b, const struct mk_stanza *st)
{
	struct mk_list *n = b->entries.prev;

	if (!is_available_presence(st) || b->bytes < limit() / 2)
		return NULL;
	for (int k = 0; k < LOOK_BACK && n != &b->entries; k++, n = n->prev) {
		const struct mk_stanza *old = entry_of(n)->stanza;

		if (old->kind == MK_PRESENCE && old->from != NULL && mk_jid_eq(old->from, st->from))
			return is_available_presence(old) ? entry_of(n) : NULL;
	}
	return NULL;
}

static bool fits(const struct backlog *b, uint16_t share, size_t bytes)
{
	size_t others = b->bytes - b->share_bytes[SHARE_SERVER] - b->share_bytes[SHARE_ERRORS];

	if (share == SHARE_SERVER)
		return b->share_bytes[share] < limit();
	if (share == SHARE_ERRORS)
		return b->share_bytes[share] < limit() / 4;
	return (others < limit() && others < mk_memory_allowance(bytes)) ||
	       b->share_bytes[share] + bytes <= limit() / SHARES;
}

bool mk_backlog_admits(struct mk_session *s, const struct mk_stanza *st, const struct mk_jid *origin)
{
	struct backlog *b = get(s);
	uint16_t share = share_of(s, origin);
	const struct entry *old;

	/* The result may end a page of an archive, and the client must not take that for complete. */
	if (st->type == MK_TYPE_RESULT && b->has_dropped[share]) {
		b->has_dropped[share] = false;
		return false;
	}
	/* A message of mk_session_send_only comes from storage in a short burst, and must not be lost. */
	if (fits(b, share, bytes_of(st)) || (st == sending.stanza && b->bytes < SMALL_LIMIT))
		return true;
	old = obsolete_presence(b, st);
	return old != NULL && bytes_of(st) <= old->bytes + limit() / SHARES / 16;
}

/* The client still gets an answer to its request, and can ask again. */
static void replace_answer(struct backlog *b, const struct mk_stanza *answer, const struct mk_jid *to)
{
	struct mk_stanza *st;
	struct mk_elem *error;

	if (!fits(b, SHARE_ERRORS, 0))
		return;
	st = mk_stanza_new(MK_IQ, "error", answer->from, to);
	if (answer->id != NULL)
		mk_stanza_set_id(st, answer->id);
	error = mk_elem_add(mk_stanza_root(st), "error", NULL);
	mk_elem_set(error, "type", "wait");
	mk_elem_add(error, "resource-constraint", "urn:ietf:params:xml:ns:xmpp-stanzas");
	mk_stanza_seal(st);
	push(b, st, to, SHARE_ERRORS, NULL);
	mk_stanza_unref(&st);
}

/* Whether a message that no session takes is stored or returned. An error to a room could remove the
 * occupant. */
static bool is_returnable(const struct mk_stanza *st)
{
	if (mk_stanza_is_refusal(st))
		return true;
	return st->match == MK_M_MESSAGE && st->type != MK_TYPE_HEADLINE &&
	       (st->type != MK_TYPE_GROUPCHAT || mk_stanza_may_wait(st));
}

bool mk_backlog_refuse(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *to,
	const struct mk_jid *origin, bool can_return)
{
	struct backlog *b = get(s);
	uint16_t share = share_of(s, origin);

	mk_metric_bump(metric_refused, 1);
	if (!b->has_logged)
		mk_log(NULL, MK_INFO, "the backlog of a slow client is full", "user=%s sender=%s limit=%s",
			mk_jid_full(s->jid), origin != NULL ? mk_jid_full(origin) : "", limit_name());
	b->has_logged = true;
	if (can_return && is_returnable(st))
		return true;
	if (st->match == MK_M_IQ)
		mk_send_error(st, to, MK_ERR_RESOURCE_CONSTRAINT, NULL);
	else if (st->match == MK_M_ANSWER)
		replace_answer(b, st, to);
	else if (st->kind == MK_MESSAGE)
		b->has_dropped[share] = true;
	return false;
}

bool mk_session_misses(const struct mk_session *other, const struct mk_stanza *st)
{
	const struct backlog *b;

	if (st == sending.stanza)
		return other != sending.other;
	b = find(other);
	if (b == NULL || fits(b, share_of(other, st->from), bytes_of(st)))
		return false;
	return b->entries.prev == &b->entries || entry_of(b->entries.prev)->stanza != st;
}

/* Another session that gets st, too (RFC 6121 8.5.2), or NULL. If s acknowledges stanzas, only one that does
 * so as well counts. */
struct mk_session *mk_session_other_recipient(const struct mk_session *s, const struct mk_stanza *st,
	const struct mk_jid *to)
{
	if (st->match != MK_M_MESSAGE || !mk_jid_is_bare(to))
		return NULL;
	for (struct mk_session *o = s->entity->sessions; o != NULL; o = o->next)
		if (o != s && mk_session_is_open(o) && mk_session_is_available(o) &&
		    o->priority >= s->priority && !(o->flags & MK_SES_DORMANT) &&
		    (!(s->flags & MK_SES_ACKS) || (o->flags & MK_SES_ACKS)) && !mk_session_misses(o, st))
			return o;
	return NULL;
}

/* The first handlers of stanza_out have run. e->arg points to the share. */
static void add_then(struct mk_event *e, enum mk_verdict v)
{
	struct mk_session *s = e->ev.session;
	struct mk_stanza *st = e->ev.stanza;
	struct backlog *b = find(s);
	struct entry *old;

	mk_stanza_seal(st);
	if (v != MK_NEXT) {
		mk_session_changed(s);
	} else if (b == NULL) {                /* a handler has ended the session       */
		mk_session_write(s, st, e->ev.to);
	} else {
		if ((old = obsolete_presence(b, st)) != NULL) {
			count(b, old, -1);
			mk_stanza_unref_queued(&old->stanza);
			old->stanza = mk_stanza_ref_queued(st);
			old->bytes = bytes_of(st);
			count(b, old, 1);
		} else {
			push(b, st, e->ev.to, *(const uint16_t *)e->arg,
				mk_session_other_recipient(s, st, e->ev.to));
		}
	}
	mk_stanza_unref(&e->ev.stanza);
}

void mk_backlog_add(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *to,
	const struct mk_jid *origin)
{
	uint16_t share = share_of(s, origin);
	struct mk_event ev;

	get(s);
	mk_event_init(&ev, MK_HOOK_stanza_out, add_then, &share);
	ev.ev = (struct mk_ev_stanza){ .stanza = mk_stanza_ref(st), .session = s, .entity = s->entity,
		.from = st->from, .to = to, .match = st->match };
	mk_event_run_below(&ev, mk_dispatch(s->entity->domain->type), MK_PRIO_LAST);
}

/* ---- sending ------------------------------------------------------------------------ */

void mk_session_send_only(struct mk_session *s, struct mk_stanza *st)
{
	struct sending outer = sending;

	sending = (struct sending){ st, NULL };
	mk_session_forward(s, st, st->from);
	sending = outer;
}

/* Sends the oldest stanza, or frees b if it is empty. A handler may end the session, and b with it. */
static void send_next(struct backlog *b)
{
	struct mk_list *n = mk_list_first(&b->entries);
	struct sending outer = sending;
	struct entry *e;

	if (n == NULL) {
		backlog_free(b);
		return;
	}
	e = entry_of(n);
	entry_remove(b, e);
	sending = (struct sending){ e->stanza, e->other };
	mk_session_write(b->session, e->stanza, e->to);
	sending = outer;
	entry_free(e);
}

static bool has_room(const struct mk_session *s)
{
	return s->stream != NULL && !(s->flags & MK_SES_PAUSED) && !mk_transport->is_congested(s->stream);
}

static void drain(struct mk_task *t)
{
	struct backlog *b = MK_CONTAINER(t, struct backlog, task);
	struct mk_session *s = mk_session_ref(b->session);

	for (int k = 0; (b = find(s)) != NULL && b->awaits_acks_since == 0 && has_room(s); k++) {
		if (k == TURN_STANZAS) {
			mk_worker_at_turn_end(&b->task);
			break;
		}
		send_next(b);
	}
	mk_session_unref(&s);
}

void mk_backlog_wake(struct mk_session *s)
{
	struct backlog *b = find(s);

	if (b != NULL)
		mk_worker_run(&b->task);
}

void mk_session_pause(struct mk_session *s, bool is_paused)
{
	MK_CHECK(s, MK_SESSION_MAGIC);
	if (is_paused) {
		s->flags |= MK_SES_PAUSED;
	} else if (s->flags & MK_SES_PAUSED) {
		s->flags &= (uint16_t)~MK_SES_PAUSED;
		mk_backlog_wake(s);
	}
}

bool mk_session_has_acks(const struct mk_session *s) { return s->flags & MK_SES_ACKS; }

/* ---- until acknowledgements are on -------------------------------------------------- */

static void on_silence(struct mk_wtimer *t)
{
	mk_backlog_release(MK_CONTAINER(t, struct backlog, silence)->session);
}

void mk_backlog_await_acks(struct mk_session *s, bool may_stay_silent)
{
	struct backlog *b = get(s);

	b->awaits_acks_since = mk_self->now;
	if (may_stay_silent)
		mk_wtimer_start(&b->silence, SILENCE_MS, on_silence);
}

bool mk_backlog_awaits_acks(const struct mk_session *s)
{
	const struct backlog *b = find(s);

	return b != NULL && b->awaits_acks_since != 0;
}

void mk_backlog_release(struct mk_session *s)
{
	if (!mk_backlog_awaits_acks(s))
		return;
	get(s)->awaits_acks_since = 0;
	mk_backlog_wake(s);
}

void mk_backlog_note_input(struct mk_session *s, const struct mk_stanza *st)
{
	const struct backlog *b = find(s);

	if (b != NULL && (st->kind != MK_IQ || mk_self->now - b->awaits_acks_since > LOGIN_USEC))
		mk_backlog_release(s);
}

bool mk_backlog_lets_pass(struct mk_session *s, const struct mk_stanza *st)
{
	if (!mk_backlog_awaits_acks(s) || st->type == MK_TYPE_CHAT || mk_stanza_outlives_session(st))
		return false;
	if (has_room(s))
		return true;
	mk_backlog_release(s);         /* st has to queue, and must not be stuck */
	return false;
}

/* ---- the end ------------------------------------------------------------------------ */

void mk_backlog_flush(struct mk_session *s)
{
	struct backlog *b;

	mk_assert(s->stream == NULL);
	mk_session_ref(s);
	while ((b = find(s)) != NULL)
		send_next(b);
	mk_session_unref(&s);
}

/* Whether e is of use to somebody else than s, which ends. What the account's server has made for s is
 * not. */
static bool needs_routing(const struct mk_session *s, const struct entry *e)
{
	const struct mk_stanza *st = e->stanza;

	if (st->match == MK_M_IQ)
		return true;
	return is_returnable(st) && (st->from == NULL || !is_account(s, st->from)) &&
	       (e->other == NULL || !mk_session_is_open(e->other));
}

void mk_session_send_held(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *to,
	struct mk_session *other)
{
	struct sending outer = sending;

	/* A backlog is stored in one job when s ends. If the messages were routed one by one, a session that
	 * opens meanwhile would get the later ones before those that are stored already. */
	if (s->stream == NULL && !(s->flags & MK_SES_ACKS)) {
		push(get(s), st, to, share_of(s, st->from), other);
		return;
	}
	sending = (struct sending){ st, other };
	mk_session_send_to(s, st, to);
	sending = outer;
}

void mk_session_backlog_take(struct mk_session *s,
	bool (*take)(struct mk_stanza *message, const struct mk_jid *to, void *arg), void *arg)
{
	struct backlog *b = find(s);

	if (b == NULL)
		return;
	MK_LIST_EACH(n, &b->entries) {
		struct entry *e = entry_of(n);

		if (e->stanza->kind == MK_MESSAGE && needs_routing(s, e) && take(e->stanza, e->to, arg)) {
			entry_remove(b, e);
			entry_free(e);
		}
	}
}

void mk_backlog_end(struct mk_session *s, bool reroutes)
{
	struct backlog *b = find(s);

	if (b == NULL)
		return;
	MK_LIST_EACH(n, &b->entries) {
		struct entry *e = entry_of(n);

		if (reroutes && needs_routing(s, e))
			mk_redeliver(e->stanza, e->to);
		entry_remove(b, e);
		entry_free(e);
	}
	backlog_free(b);
}

/* ---- to another process ------------------------------------------------------------- */

void mk_backlog_pack(const struct mk_session *s, struct mk_pack *p)
{
	struct backlog *b = find(s);

	if (b == NULL)
		return;
	MK_LIST_EACH(n, &b->entries) {
		const struct entry *e = entry_of(n);

		mk_pack_stanza(p, e->stanza);
		mk_pack_jid(p, e->to);
		mk_pack_str(p, e->other != NULL && mk_session_is_open(e->other)
			? mk_jid_resource(e->other->jid) : MK_STR_NONE);
	}
	mk_pack_stanza(p, NULL);
}

/* Shares are hashed anew, as the key of the hash differs between processes. Another recipient that is not
 * unpacked yet is forgotten: it may get the message twice if s ends. */
void mk_backlog_unpack(struct mk_session *s, struct mk_unpack *u)
{
	struct mk_stanza *st;

	if (mk_unpack_is_at_end(u))
		return;
	get(s);
	while ((st = mk_unpack_stanza(u)) != NULL) {
		struct mk_jid *to = mk_unpack_jid(u);
		struct mk_str other = mk_unpack_str(u);

		if (to != NULL)
			push(get(s), st, to, share_of(s, st->from),
				other.p != NULL ? mk_entity_session(s->entity, other) : NULL);
		else
			mk_unpack_fail(u);
		mk_stanza_unref(&st);
		mk_jid_unref(&to);
	}
}
