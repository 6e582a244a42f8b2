/*
 * route/stage.c - see stage.h and meerkat/delivery.h
 *
 * A message is on one thread at a time as far as its own 'to' is concerned: first the sender's, then
 * the recipient's home worker.
 */
#include "route/stage.h"

#include <meerkat/delivery.h>
#include "base/cluster_ops.h"
#include "route/route.h"
#include "session/sender.h"
#include "store/journal.h"
#include "store/journal_marks.h"
#include "base/ban.h"

static bool is_tracked(const struct mk_stanza *s, const struct mk_jid *to)
{
	return (s->flags & MK_STANZA_STORABLE) && s->to != NULL && (s->to == to || mk_jid_bare_eq(s->to, to));
}

/* Any of the stanzas that s is an edited copy of may have the record. */
static __attribute__((noinline)) void set_stage(struct mk_stanza *s, uint8_t stage)
{
	for (; s != NULL; s = mk_stanza_stage_parent(s)) {
		atomic_store_explicit(&s->stage, stage, memory_order_relaxed);
		mk_journal_set_stage(s, stage);
	}
}

static void set_progress(struct mk_stanza *s, uint8_t progress)
{
	set_stage(s, mk_stage_changed(mk_stanza_stage(s), progress));
}

/* The same unless s was accepted already. Every message comes here twice. */
static inline void advance(struct mk_stanza *s, uint8_t progress)
{
	uint8_t before = mk_stanza_stage(s), stage = progress | (before & MK_STAGE_RECIPIENT_ONLY);

	if ((before & MK_STAGE_FINISHED) == MK_STAGE_ACCEPTED || (before & MK_STAGE_DELIVERED))
		return;
	if (s->original == NULL && __atomic_load_n(&s->journal, __ATOMIC_RELAXED) == NULL)
		atomic_store_explicit(&s->stage, stage, memory_order_relaxed);
	else
		set_stage(s, stage);
}

void mk_stage_routed(struct mk_stanza *s, const struct mk_jid *to)
{
	mk_stage_note_sender(s);
	if (!is_tracked(s, to))
		return;
	/* Stored messages are sorted by id, so the id is taken before the sender's next message gets one. */
	mk_stanza_uid(s);
	advance(s, MK_STAGE_ROUTED);
}

static _Thread_local int64_t unfinished_uid;

void mk_stage_leave_unfinished(const struct mk_stanza *s) { unfinished_uid = mk_stanza_uid(s); }

void mk_stage_judged(struct mk_stanza *s, const struct mk_jid *to, enum mk_verdict v)
{
	/* MK_DONE may come from a guard that holds the message in memory. */
	if (v != MK_DONE && is_tracked(s, to) && (v == MK_NEXT || mk_stanza_uid(s) != unfinished_uid))
		advance(s, v == MK_NEXT ? MK_STAGE_ACCEPTED : MK_STAGE_FINISHED);
}

void mk_stage_returned(struct mk_stanza *s, const struct mk_jid *to)
{
	if (is_tracked(s, to) && mk_stanza_uid(s) != unfinished_uid)
		set_progress(s, MK_STAGE_FINISHED);
}

/* Only the record changes: a handler here may still hold s, and route it again. */
void mk_stage_forwarded(struct mk_stanza *s, const struct mk_jid *to)
{
	if (!is_tracked(s, to))
		return;
	for (; s != NULL; s = mk_stanza_stage_parent(s))
		mk_journal_set_stage(s, MK_STAGE_FINISHED);
}

/* Only the records change, because another session may still give s back. */
void mk_stanza_acknowledged(const struct mk_stanza *s, const struct mk_jid *to)
{
	if (!is_tracked(s, to) || mk_journal_is_frozen())
		return;
	for (; s != NULL; s = mk_stanza_stage_parent(s))
		mk_journal_set_stage(s, MK_STAGE_RECEIVED);
}

bool mk_stage_is_received(const struct mk_stanza *s, const struct mk_entity *e)
{
	if (!(s->flags & MK_STANZA_REPLAYED) || !(mk_stanza_stage(s) & MK_STAGE_RECEIVED))
		return false;
	/* A session that has outlived the fault may lack it, and recognizes a repeat. */
	for (const struct mk_session *o = e != NULL ? e->sessions : NULL; o != NULL; o = o->next)
		if (o->since_ms <= s->time_ms)
			return false;
	return true;
}

/*
 * The copy gets a record of its own. The old record stays for the sender's rows, and is not delivered
 * by a replay. False: the journal has no room, so the message keeps its id.
 */
static bool renew_uid(struct mk_ev_stanza *ev, int64_t uid)
{
	struct mk_stanza *old = ev->stanza, *copy = mk_stanza_ref(old);

	mk_stanza_edit_children(&copy);
	copy->uid = uid;
	atomic_store_explicit(&copy->stage, MK_STAGE_ACCEPTED | MK_STAGE_RECIPIENT_ONLY,
		memory_order_relaxed);
	mk_stanza_seal(copy);
	if (mk_stanza_is_kept(old) && mk_journal_replace(old, copy) < 0) {
		mk_stanza_unref(&copy);
		return false;
	}
	set_progress(old, MK_STAGE_FINISHED);
	mk_ev_replace(ev, &copy);
	return true;
}

/* The copies of a remote room's private message get one id, as those of a local room have. */
static bool share_uid(struct mk_ev_stanza *ev)
{
	int64_t uid = mk_first_copy(ev->stanza, ev->to);

	return uid != 0 && uid != mk_stanza_uid(ev->stanza) && renew_uid(ev, uid);
}

bool mk_ev_accept(struct mk_ev_stanza *ev, int64_t newest)
{
	struct mk_stanza *s = ev->stanza;

	mk_stanza_seal(s);
	if (!is_tracked(s, ev->to))
		return false;
	if (newest != 0 && mk_cluster == NULL && mk_stage_of(s) == MK_STAGE_ROUTED &&
	    ((s->flags & MK_STANZA_REPLAYED) || mk_stanza_uid(s) < newest) && renew_uid(ev, mk_uid()))
		return true;
	if (newest == 0 && mk_cluster == NULL && share_uid(ev))
		return true;
	set_progress(s, MK_STAGE_ACCEPTED);
	return false;
}

bool mk_ev_is_journaled(const struct mk_ev_stanza *ev)
{
	const struct mk_stanza *s = ev->stanza;

	if ((s->flags & MK_STANZA_REPLAYED) || s->type == MK_TYPE_GROUPCHAT || s->to == NULL ||
	    (s->to != ev->to && !mk_jid_bare_eq(s->to, ev->to)))
		return false;
	if (ev->session != NULL)
		return (ev->session->flags & MK_SES_ACKS) && mk_journal_is_open() && mk_stanza_may_wait(s);
	while (s != NULL && __atomic_load_n(&s->journal, __ATOMIC_ACQUIRE) == NULL)
		s = mk_stanza_stage_parent(s);
	return s != NULL;
}

bool mk_ev_replays_rows_only(const struct mk_ev_stanza *ev)
{
	return (ev->stanza->flags & MK_STANZA_REPLAYED) && (mk_stanza_stage(ev->stanza) & MK_STAGE_DELIVERED);
}

void mk_stanza_set_stored(struct mk_stanza *s, bool is_accepted)
{
	mk_assert(!(s->flags & MK_STANZA_SEALED));
	atomic_store_explicit(&s->stage,
		MK_STAGE_RECIPIENT_ONLY | (is_accepted ? MK_STAGE_ACCEPTED : MK_STAGE_ROUTED),
		memory_order_relaxed);
}
