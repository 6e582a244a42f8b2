/*
 * store/journal.c - the workers' side of the journal: writing, retiring, waiting
 *
 * All workers append to one segment, so a sync serves them all. Each has a log:
 * its positions, and tasks that wait. One sync thread syncs what has been written
 * (a round), and keeps house (makes spare segments, reuses empty ones, moves
 * records). Retiring sets the record's mark, on whatever thread.
 *
 * A worker collects the records of a turn, and writes them before its first output, or at the end of the
 * turn (flush). Records that it retires meanwhile stay live until then, because a new record may be what
 * replaces them. A round writes what the workers have not written yet.
 *
 * Locks: round (what the sync thread does; freeze and close do it as well),
 * then switching, then lock (waking, posting), or the lock of the segments, or that of one segment.
 */
#include "store/journal_inner.h"

#include <time.h>
#include "base/cluster_ops.h"
#include "base/assert.h"
#include "base/log.h"
#include "base/metric.h"
#include "base/probe.h"
#include "base/uid.h"
#include "base/ban.h"

enum { PROMPT = 2, PROMPT_IF_BUSY = 4 };       /* see mk_journal_ack_wanted */

struct mk_journal mk_journal;
static struct mk_journal *const j = &mk_journal;

/* ---- small things -------------------------------------------------------------- */

static struct log *self_log(void)
{
	mk_assert(mk_self != NULL && mk_self->index < j->workers);
	return &j->logs[mk_self->index];
}

/* The sync thread is to look at *flag. All workers share it, so it is written only when it changes. */
void mk_journal_wake(_Atomic bool *flag)
{
	bool is_late = flag == &j->wants_late_round, signals;

	if (atomic_load(flag))
		return;
	if (is_late)
		atomic_store(&j->late_since, mk_now_usec());
	if (atomic_exchange(flag, true))
		return;
	pthread_mutex_lock(&j->lock);
	signals = !is_late || !j->wakes_soon;
	/* A thread that wakes under the lock sleeps again. But only workers end before the journal. */
	if (signals && mk_self == NULL)
		pthread_cond_signal(&j->wake);
	pthread_mutex_unlock(&j->lock);
	if (signals && mk_self != NULL)
		pthread_cond_signal(&j->wake);
}

void mk_journal_count_error(void)
{
	atomic_fetch_add(&j->errors, 1);
	mk_metric_bump(j->metric_errors, 1);
}

void mk_journal_let_go(struct mk_segment *g)
{
	if (atomic_fetch_sub(&g->live, 1) == 1)
		mk_journal_wake(&j->wants_house);
}

/* ---- retiring ------------------------------------------------------------------ */

/* Tables are in the order of addresses. */
static struct mk_forward *forward_find(struct mk_forwards *f, const mk_mark *r)
{
	uint32_t from = 0, to = f->n;

	while (from < to) {
		uint32_t mid = from + (to - from) / 2;

		if (f->of[mid].from == r)
			return &f->of[mid];
		if (f->of[mid].from < r)
			from = mid + 1;
		else
			to = mid;
	}
	return NULL;
}

void mk_journal_retire_record(mk_mark *r)
{
	while (r != NULL) {
		struct mk_segment *g = mk_segment_of(&j->segments, r);
		mk_mark *copy = NULL;
		struct mk_forwards *fs;
		struct mk_forward *f;

		/* The mark, then the table; the mover the other way round. */
		atomic_exchange(r, MK_MARK_RETIRED);
		fs = atomic_load(&g->forwards);
		f = fs != NULL ? forward_find(fs, r) : NULL;
		if (f != NULL) {
			pthread_mutex_lock(&g->lock);
			copy = f->is_handed_over ? f->to : NULL;
			pthread_mutex_unlock(&g->lock);
		}
		mk_journal_let_go(g);
		r = copy;
	}
}

void mk_journal_on_retire(const struct mk_stanza_record *r)
{
	if (!atomic_load_explicit(&j->is_open, memory_order_relaxed) ||
	    atomic_load_explicit(&j->is_frozen, memory_order_relaxed))
		return;
	if (mk_self != NULL && mk_self->index < j->workers && self_log()->unwritten != NULL)
		mk_buf_add(&self_log()->to_retire, &r->journal, sizeof(r->journal));
	else
		mk_journal_retire_record(r->journal);
}

/* ---- writing what a turn has collected ---------------------------------------------- */

void mk_journal_flush_log(struct log *l)
{
	mk_mark **marks = (mk_mark **)l->to_retire.p;
	size_t n = l->to_retire.n / sizeof(*marks);

	if (l->unwritten != NULL)
		mk_journal_flush_record(l->unwritten);
	l->unwritten = NULL;
	for (size_t i = 0; i < n; i++)
		mk_journal_retire_record(marks[i]);
	mk_buf_clear(&l->to_retire);
}

void mk_journal_flush(void)
{
	if (mk_journal_is_open() && self_log()->unwritten != NULL)
		mk_journal_flush_log(self_log());
}

/* The worker's next flush includes this record. */
static void flush_later(struct log *l, mk_mark *r)
{
	if (l->unwritten != NULL &&
	    MK_UNLIKELY(mk_segment_of(&j->segments, l->unwritten) != mk_segment_of(&j->segments, r))) {
		mk_journal_flush_record(l->unwritten);
		l->unwritten = NULL;
	}
	if (l->unwritten == NULL || l->unwritten < r)
		l->unwritten = r;
	mk_worker_before_output(mk_journal_flush);
}

/* ---- stages -------------------------------------------------------------------- */

/* The mark of a live record for each enum mk_stage. These values are stored. Those that keep a
 * stanza from being delivered differ from the others in four bits or more. */
static const uint8_t stage_marks[] = {
	[MK_STAGE_UNKNOWN] = MK_MARK_LIVE,
	[MK_STAGE_ROUTED] = 0x03,
	[MK_STAGE_ACCEPTED] = 0x05,
	[MK_STAGE_FINISHED] = 0xf0,
	[MK_STAGE_RECIPIENT_ONLY | MK_STAGE_UNKNOWN] = 0x0a,
	[MK_STAGE_RECIPIENT_ONLY | MK_STAGE_ROUTED] = 0x06,
	[MK_STAGE_RECIPIENT_ONLY | MK_STAGE_ACCEPTED] = 0x09,
	[MK_STAGE_RECIPIENT_ONLY | MK_STAGE_FINISHED] = 0xe8,
	[MK_STAGE_DELIVERED | MK_STAGE_ACCEPTED] = 0xf5,
	[MK_STAGE_DELIVERED | MK_STAGE_FINISHED] = 0xf3,
	[MK_STAGE_DELIVERED | MK_STAGE_RECIPIENT_ONLY | MK_STAGE_ACCEPTED] = 0xf9,
	[MK_STAGE_DELIVERED | MK_STAGE_RECIPIENT_ONLY | MK_STAGE_FINISHED] = 0xf6,
	[STAGE_CERTAIN | MK_STAGE_FINISHED] = 0xd4,
	[STAGE_CERTAIN | MK_STAGE_RECIPIENT_ONLY | MK_STAGE_FINISHED] = 0xb1,
	[MK_STAGE_RECEIVED | MK_STAGE_ACCEPTED] = 0xfa,
	[MK_STAGE_RECEIVED | MK_STAGE_RECIPIENT_ONLY | MK_STAGE_ACCEPTED] = 0xe7,
	[STAGE_TENTATIVE] = 0xdb,
};

bool mk_journal_is_live(uint8_t mark)
{
	return mark != MK_MARK_NONE && mark != MK_MARK_RETIRED && mark != MK_MARK_MOVED;
}

static uint8_t stage_of_mark(uint8_t mark)
{
	const uint8_t *found = mark != MK_MARK_NONE ? memchr(stage_marks, mark, sizeof stage_marks) : NULL;

	return found != NULL ? (uint8_t)(found - stage_marks) : MK_STAGE_UNKNOWN;
}

/* Of a record that an earlier process wrote. */
uint8_t mk_journal_loaded_stage(const mk_mark *r)
{
	return stage_of_mark(atomic_load(r)) & ~STAGE_CERTAIN;
}

/* After a crash of the machine, a mark may be older or newer than the database. The mark itself is reset,
 * because this process may be killed before its replay ends, and the next one does not know of the crash. */
static void reset_doubtful_stage(mk_mark *r)
{
	uint8_t stage = stage_of_mark(atomic_load(r));

	if (!(stage & (STAGE_CERTAIN | MK_STAGE_DELIVERED)) &&
	    (stage & MK_STAGE_FINISHED) != MK_STAGE_ACCEPTED)
		atomic_store(r, stage_marks[stage & MK_STAGE_RECIPIENT_ONLY]);
}

/* MK_STAGE_RECIPIENT_ONLY is never cleared, and the progress stays if `change` has none. */
static uint8_t stage_after(uint8_t before, uint8_t change)
{
	uint8_t progress = before & MK_STAGE_FINISHED;

	if (change == MK_STAGE_RECIPIENT_ONLY)
		return before | change;
	if (before & STAGE_CERTAIN)
		return (change & MK_STAGE_DELIVERED ? before ^ STAGE_CERTAIN ^ MK_STAGE_DELIVERED : before) |
			(change & MK_STAGE_RECIPIENT_ONLY);
	/* A finished message may have a copy with another id, whose record is not on disk yet. A message that
	 * no account has accepted, such as a room's own record, needs its whole replay. */
	if ((change & MK_STAGE_DELIVERED) && (progress == MK_STAGE_FINISHED ||
	    (change == (MK_STAGE_DELIVERED | MK_STAGE_ACCEPTED) && progress != MK_STAGE_ACCEPTED)))
		return before;
	return mk_stage_changed(before, change);
}

/* Changes the stage of r, or of its copy if r was moved. Returns the record that was changed, or NULL if it
 * is retired. */
static mk_mark *update_stage(mk_mark *r, uint8_t stage)
{
	while (r != NULL) {
		struct mk_segment *g = mk_segment_of(&j->segments, r);
		uint8_t mark = atomic_load(r);
		struct mk_forwards *fs;
		struct mk_forward *f;

		if (mk_journal_is_live(mark)) {
			if (atomic_compare_exchange_strong(r, &mark,
				stage_marks[stage_after(stage_of_mark(mark), stage)]))
				return r;
			continue;
		}
		fs = mark != MK_MARK_RETIRED ? atomic_load(&g->forwards) : NULL;
		f = fs != NULL ? forward_find(fs, r) : NULL;
		r = f != NULL ? f->to : NULL;
	}
	return NULL;
}

void mk_journal_check_mark(mk_mark *r, const struct mk_record_data *d)
{
	struct mk_segment *g = mk_segment_of(&j->segments, r);
	uint8_t mark = atomic_load(r);

	if (mark != MK_MARK_MOVED && stage_marks[stage_of_mark(mark)] != mark) {
		mk_journal_count_error();
		mk_log(NULL, MK_ERROR, "the mark of a journal record is damaged; its stanza may come twice",
		       "file=%s/%s offset=%u", j->segments.dir, g->name, mk_segment_offset(g, r));
	}
	/* Its copy may not have reached the disk. If it has, drop_doubles retires this one. */
	if (mark == MK_MARK_MOVED)
		atomic_store(r, MK_MARK_LIVE);
	if (d->replaces != 0 && atomic_load(r) == MK_MARK_LIVE)
		update_stage(r, MK_STAGE_ACCEPTED);
	if (d->is_recipient_only && stage_marks[stage_of_mark(atomic_load(r))] == atomic_load(r))
		update_stage(r, MK_STAGE_RECIPIENT_ONLY);
	if (mk_uid_machine_crashed())
		reset_doubtful_stage(r);
}

static bool may_change_marks(void)
{
	return mk_journal_is_open() && !atomic_load_explicit(&j->is_given_away, memory_order_relaxed);
}

void mk_journal_set_stage(const struct mk_stanza *s, uint8_t stage)
{
	mk_mark *r = __atomic_load_n(&s->journal, __ATOMIC_ACQUIRE);

	if (r == NULL || !may_change_marks())
		return;
	update_stage(r, stage);
	if (MK_UNLIKELY(s->replica != NULL))
		mk_cluster->message_advanced(s->replica, stage);
}

void mk_journal_set_tentative(const struct mk_stanza *s, bool is_tentative)
{
	if (may_change_marks())
		update_stage(s->journal, is_tentative ? STAGE_TENTATIVE : MK_STAGE_ROUTED);
}

static void replace_received_in(struct mk_segment *g, uint8_t stage)
{
	const uint32_t end = mk_segment_reader(g, READ_MANY).end;

	for (uint32_t at = mk_records_begin(g->bytes); at < end; at += MK_RECORD_ALIGN) {
		mk_mark *r = mk_segment_mark(g, at);
		uint8_t mark = atomic_load(r);
		uint8_t before = mk_journal_is_live(mark) ? stage_of_mark(mark) : MK_STAGE_UNKNOWN;

		if ((before & ~MK_STAGE_RECIPIENT_ONLY) != (MK_STAGE_RECEIVED | MK_STAGE_ACCEPTED))
			continue;
		atomic_compare_exchange_strong(r, &mark,
			stage_marks[stage | (before & MK_STAGE_RECIPIENT_ONLY)]);
		atomic_store(&g->is_dirty, true);
	}
}

void mk_journal_replace_received(uint8_t stage)
{
	if (!may_change_marks())
		return;
	/* After an orderly stop the machine may restart, and the mark must count then. */
	if ((stage & MK_STAGE_FINISHED) == MK_STAGE_FINISHED)
		stage |= STAGE_CERTAIN;
	pthread_mutex_lock(&j->round);
	MK_SEGMENTS_EACH(g, &j->segments) {
		if (atomic_load(&g->state) == MK_SEGMENT_USED && !g->is_dropped)
			replace_received_in(g, stage);
	}
	pthread_mutex_unlock(&j->round);
}

/* Like retiring, this must not take effect before the records that replace the stanza are written. */
void mk_journal_on_settle(const struct mk_stanza_record *r, bool is_for_recipient)
{
	if (!atomic_load_explicit(&j->is_open, memory_order_relaxed) ||
	    atomic_load_explicit(&j->is_frozen, memory_order_relaxed))
		return;
	if (mk_self != NULL && mk_self->index < j->workers)
		mk_journal_flush();
	update_stage(r->journal,
		MK_STAGE_DELIVERED | (is_for_recipient ? MK_STAGE_ACCEPTED : MK_STAGE_FINISHED));
}

/* As update_stage, and the next round syncs the mark. Under round. */
void mk_journal_mark_durably(mk_mark *r, uint8_t stage)
{
	r = update_stage(r, stage);
	if (r != NULL)
		atomic_store(&mk_segment_of(&j->segments, r)->is_dirty, true);
}

/* Whether this is the address of the account, bare or with a resource. */
static bool is_address_of(struct mk_str a, struct mk_str bare)
{
	return a.n >= bare.n && memcmp(a.p, bare.p, bare.n) == 0 && (a.n == bare.n || a.p[bare.n] == '/');
}

/* Under round, so g is not reused. A record that can't be read can't be replayed either. */
static void forget_account_in(struct mk_segment *g, struct mk_str bare, int64_t until_ms, bool only_accepted)
{
	struct mk_segment_reader reader = mk_segment_reader(g, READ_MANY);

	for (uint32_t at = mk_records_begin(g->bytes); at < reader.end; at += MK_RECORD_ALIGN) {
		mk_mark *r = mk_segment_mark(g, at);
		uint8_t mark = atomic_load(r), stage = MK_STAGE_UNKNOWN;
		struct mk_record_data d;

		if (mark == MK_MARK_NONE || mark == MK_MARK_RETIRED ||
		    mk_segment_read_at(&reader, at, &d) < 0 || d.time_ms > until_ms)
			continue;
		if (is_address_of(d.from, bare))
			stage |= MK_STAGE_RECIPIENT_ONLY;
		if (is_address_of(d.to, bare) && (!only_accepted ||
		    (stage_of_mark(mark) & MK_STAGE_FINISHED) == MK_STAGE_ACCEPTED))
			stage |= MK_STAGE_FINISHED | STAGE_CERTAIN;
		if (stage != MK_STAGE_UNKNOWN) {
			mk_journal_mark_durably(r, stage);
			mk_journal_wake(&j->wants_round);
		}
	}
	mk_buf_free(&reader.window);
}

static void forget_account(const struct mk_jid *user, int64_t until_ms, bool only_accepted)
{
	if (!may_change_marks())
		return;
	pthread_mutex_lock(&j->round);
	MK_SEGMENTS_EACH(g, &j->segments) {
		if (atomic_load(&g->state) == MK_SEGMENT_USED && !g->is_dropped &&
		    atomic_load(&g->live) > atomic_load(&g->is_current))
			forget_account_in(g, mk_jid_bare(user), until_ms, only_accepted);
	}
	pthread_mutex_unlock(&j->round);
}

void mk_journal_forget_account(const struct mk_jid *user, int64_t until_ms)
{
	forget_account(user, until_ms, false);
}

void mk_journal_settle_account(const struct mk_jid *user) { forget_account(user, INT64_MAX, true); }

/* ---- writing ------------------------------------------------------------------- */

/* After the record: whoever syncs finds the segment dirty once it knows the
 * position. */
static int64_t next_position(struct log *l)
{
	int64_t position = atomic_load_explicit(&l->written, memory_order_relaxed) + 1;

	atomic_store_explicit(&l->written, position, memory_order_release);
	return position;
}

static struct mk_str text_of(const struct mk_jid *jid)
{
	return jid != NULL ? (struct mk_str){ jid->text, jid->full_n } : (struct mk_str){ 0 };
}

/* A record of s, live in the current segment, in *out. */
static int put(struct log *l, struct mk_stanza *s, const struct mk_buf *xml, int64_t replaces, mk_mark **out)
{
	const struct mk_record_data d = { mk_stanza_uid(s), s->time_ms, text_of(s->from), text_of(s->to),
		{ xml->p, xml->n }, mk_stanza_stage(s) & MK_STAGE_RECIPIENT_ONLY, replaces };

	if (s->from != NULL && !mk_journal_charge(s->from->bare_hash, mk_record_bytes(&d)))
		return -MK_ELIMIT;
	int err = mk_journal_append(&d, stage_marks[mk_stanza_stage(s)], j->segments.max_bytes, out);

	if (err < 0)
		return err;
	/* A replay would not find this stage in the record. */
	if ((mk_stanza_stage(s) & ~MK_STAGE_RECIPIENT_ONLY) > MK_STAGE_ROUTED)
		atomic_store(&mk_segment_of(&j->segments, *out)->is_dirty, true);
	flush_later(l, *out);
	return 0;
}

/* The disk may have failed under another worker's record. This worker must not then seem to have all on disk,
 * or its caller would give up the stanza's other copy. So the attempt takes a position. */
static int refuse(struct log *l, int err)
{
	if (err == -MK_EIO)
		next_position(l);
	return err;
}

static int64_t write_record(struct mk_stanza *s, int64_t replaces)
{
	struct log *l = self_log();
	struct mk_buf *xml = &mk_self->scratch;
	mk_mark *r;
	void *none = NULL;
	int err;

	if (MK_UNLIKELY(atomic_load_explicit(&j->is_stuck, memory_order_relaxed)))
		return refuse(l, -MK_EIO);
	mk_buf_clear(xml);
	mk_elem_render(xml, mk_stanza_elem(s), "");
	if (xml->n > MK_SEGMENT_MAX)
		return -MK_ELIMIT;
	err = put(l, s, xml, replaces, &r);
	if (err < 0)
		return refuse(l, err);
	MK_PROBE(stanza_stored, s->kind, MK_PROBE_JID(s->from), MK_PROBE_JID(s->to));
	if (!__atomic_compare_exchange_n(&s->journal, &none, (void *)r, false, __ATOMIC_ACQ_REL,
	                                 __ATOMIC_ACQUIRE))
		mk_journal_retire_record(r);
	else if (MK_UNLIKELY(mk_cluster != NULL))
		mk_cluster->message_journaled(s, atomic_load(&l->written) + 1);
	return next_position(l);
}

int64_t mk_journal_write(struct mk_stanza *s)
{
	if (!mk_journal_is_open())
		return -MK_ECLOSED;
	mk_assert(s->flags & MK_STANZA_SEALED);
	/* Another worker may hold it, and be writing it too: it has one record (or
	 * its original has), and a position here that is durable when that is. */
	for (const struct mk_stanza *o = s; o != NULL; o = o->original) {
		mk_mark *r = __atomic_load_n(&o->journal, __ATOMIC_ACQUIRE);

		if (r == NULL)
			continue;
		if (!mk_segment_is_written(mk_segment_of(&j->segments, r), r))
			flush_later(self_log(), r);
		return next_position(self_log());
	}
	return write_record(s, 0);
}

bool mk_journal_is_too_long(const struct mk_stanza *s)
{
	struct mk_buf *xml = &mk_self->scratch;

	mk_buf_clear(xml);
	mk_elem_render(xml, mk_stanza_elem(s), "");
	return mk_record_bytes(&(struct mk_record_data){ .from = text_of(s->from), .to = text_of(s->to),
		.xml = { xml->p, xml->n } }) > mk_segments_capacity(&j->segments);
}

static _Thread_local bool writes_for_ack;

int64_t mk_journal_write_for_ack(struct mk_stanza *s)
{
	int64_t position;

	writes_for_ack = true;
	position = mk_journal_write(s);
	writes_for_ack = false;
	return position;
}

bool mk_journal_writes_for_ack(void) { return writes_for_ack; }

int64_t mk_journal_write_own(struct mk_stanza *s)
{
	int64_t position = mk_journal_is_open() ? write_record(s, 0) : -MK_ECLOSED;

	/* The caller goes on to change the stage of the other record, which takes effect at once. */
	mk_journal_flush();
	return position;
}

/* ---- replacing a message by a copy with another uid ---------------------------------- */

int64_t mk_journal_replace(struct mk_stanza *old, struct mk_stanza *copy)
{
	int64_t position = mk_journal_is_open() ? write_record(copy, mk_stanza_uid(old)) : -MK_ECLOSED;

	if (position < 0)
		return position;
	mk_journal_flush();
	for (; old != NULL; old = mk_stanza_stage_parent(old)) {
		mk_mark *r = __atomic_load_n(&old->journal, __ATOMIC_ACQUIRE);
		struct replaced *p;

		if (r == NULL)
			continue;
		p = mk_alloc(sizeof(*p));
		*p = (struct replaced){ .record = r, .pin = mk_stanza_pin(old),
			.copy_pin = mk_stanza_pin(copy) };
		pthread_mutex_lock(&self_log()->lock);
		mk_list_push(&self_log()->newly_replaced, &p->node);
		pthread_mutex_unlock(&self_log()->lock);
		atomic_fetch_add(&j->copies, 1);
	}
	mk_journal_wake(&j->wants_late_round);
	return position;
}

void mk_journal_await_copies(void)
{
	uint64_t copies = atomic_load(&j->copies);
	mk_usec until = 0;

	while (atomic_load(&j->copies_synced) < copies && mk_journal_is_open() && !mk_journal_is_frozen()) {
		if (until == 0) {
			until = mk_now_usec() + RETRY_USEC;
		} else if (mk_now_usec() > until) {
			mk_log(NULL, MK_WARN, "the journal was not synced within a second; "
			       "a power cut now could archive a message twice", "dir=%s", j->segments.dir);
			return;
		}
		mk_journal_wake(&j->wants_round);
		nanosleep(&(struct timespec){ .tv_nsec = 250000 }, NULL);
	}
}

/* Before a round, which syncs their copies. */
void mk_journal_replaced_take(void)
{
	struct mk_list *n;

	/* First, because an entry is counted after it is listed. */
	j->copies_in_round = atomic_load(&j->copies);
	for (struct log *l = j->logs; l < j->logs + j->workers; l++) {
		pthread_mutex_lock(&l->lock);
		while ((n = mk_list_pop(&l->newly_replaced)) != NULL)
			mk_list_push(&j->replaced, n);
		pthread_mutex_unlock(&l->lock);
	}
}

void mk_journal_replaced_free(struct replaced *p)
{
	mk_list_remove(&p->node);
	mk_pin_drop(&p->pin);
	mk_pin_drop(&p->copy_pin);
	mk_free(p);
}

/* After a round in which all syncs have succeeded. */
void mk_journal_replaced_advance(void)
{
	atomic_store(&j->copies_synced, j->copies_in_round);
	MK_LIST_EACH(n, &j->replaced) {
		struct replaced *p = MK_CONTAINER(n, struct replaced, node);

		if (p->is_marked) {
			mk_journal_replaced_free(p);
			continue;
		}
		mk_journal_mark_durably(p->record, MK_STAGE_FINISHED | STAGE_CERTAIN);
		p->is_marked = true;
		mk_journal_wake(&j->wants_late_round);
	}
}

/* ---- waiting -------------------------------------------------------------------- */

static _Atomic bool skips_syncs;

void mk_journal_skip_syncs(bool skips)
{
	atomic_store(&skips_syncs, skips);
	for (unsigned i = 0; i < j->workers; i++)
		mk_journal_post(&j->logs[i]);
}

static int64_t synced_or_skipped(struct log *l)
{
	return atomic_load(MK_UNLIKELY(atomic_load(&skips_syncs)) ? &l->written : &l->synced);
}

/* The newest position that counts as durable. l's worker. */
static int64_t durable(struct log *l)
{
	int64_t synced = synced_or_skipped(l);

	if (MK_UNLIKELY(l->held_from != 0) && l->held_from <= synced && !atomic_load(&j->is_frozen))
		return l->held_from - 1;
	return synced;
}

int64_t mk_journal_synced(enum mk_durability mode)
{
	struct log *l;

	if (!mk_journal_is_open())
		return 0;
	l = self_log();
	return mode == MK_DURABLE_ASYNC ? atomic_load_explicit(&l->written, memory_order_acquire)
	                                : durable(l);
}

static void end_waits(struct log *l)
{
	int64_t synced = durable(l);

	MK_LIST_EACH(n, &l->waits) {
		struct wait *w = MK_CONTAINER(n, struct wait, node);

		if (w->position > synced)
			continue;
		mk_list_remove(&w->node);
		mk_worker_run(w->task);
		mk_free(l->free_wait);
		l->free_wait = w;
	}
	atomic_store(&l->has_waits, !mk_list_empty(&l->waits));
}

static void tell_holder(const struct log *l, int64_t position)
{
	if (MK_UNLIKELY(l->on_held_wait != NULL) && position >= l->held_from)
		mk_worker_at_turn_end(l->on_held_wait);
}

static _Thread_local struct mk_list releases;  /* by position */

bool mk_journal_wait_for_release(struct mk_journal_release *r)
{
	if (!mk_journal_is_open() || self_log()->held_from == 0)
		return false;
	if (releases.next == NULL)
		mk_list_init(&releases);
	r->position = atomic_load(&self_log()->written);
	mk_list_push(&releases, &r->task.node);
	tell_holder(self_log(), r->position);
	return true;
}

static void release_before(int64_t position)
{
	while (mk_list_linked(&releases)) {
		struct mk_journal_release *r = MK_CONTAINER(releases.next, struct mk_journal_release,
			task.node);

		if (position != 0 && r->position >= position)
			return;
		mk_list_remove(&r->task.node);
		mk_worker_run(&r->task);
	}
}

void mk_journal_hold(int64_t position, struct mk_task *on_wait)
{
	struct log *l;
	int64_t before;

	if (!mk_journal_is_open())
		return;
	l = self_log();
	before = l->held_from;
	l->held_from = position;
	l->on_held_wait = on_wait;
	release_before(position);
	if (before != 0 && before != position && before <= synced_or_skipped(l) &&
	    !atomic_load(&j->is_frozen))
		end_waits(l);
}

/* request: the flag that asks the sync thread for a round, or NULL. */
static void wait_for(int64_t position, struct mk_task *t, _Atomic bool *request)
{
	struct log *l;
	struct wait *w;

	if (!mk_journal_is_open() || position <= mk_journal_synced(MK_DURABLE_WAL)) {
		mk_worker_run(t);
		return;
	}
	l = self_log();
	w = l->free_wait != NULL ? l->free_wait : mk_alloc(sizeof(*w));
	l->free_wait = NULL;
	w->position = position;
	w->task = t;
	mk_list_push(&l->waits, &w->node);
	atomic_store(&l->has_waits, true);
	if (request == &j->wants_round || (request != NULL && !mk_journal_acks_may_wait()))
		tell_holder(l, position);
	/* A round that ended meanwhile may not have seen it, and be the last one. */
	if (atomic_load(&l->synced) >= position)
		end_waits(l);
	else if (request != NULL)
		mk_journal_wake(request);
}

void mk_journal_wait(int64_t position, struct mk_task *t)
{
	wait_for(position, t, &j->wants_round);
}

void mk_journal_wait_for_ack(int64_t position, struct mk_task *t)
{
	bool may_delay = mk_self->now >= atomic_load_explicit(&j->hurry_until, memory_order_relaxed);

	/* Other nodes make a node hurry. If it then seemed idle, its own clients would keep it hurrying. */
	if ((may_delay || mk_cluster != NULL) && mk_journal_is_open() && position > durable(self_log()))
		atomic_fetch_add_explicit(&self_log()->acks, 1, memory_order_relaxed);
	wait_for(position, t, may_delay ? &j->wants_late_round : &j->wants_round);
}

void mk_journal_wait_for_commit(int64_t position, struct mk_task *t) { wait_for(position, t, NULL); }

void mk_journal_commit(void)
{
	if (mk_journal_is_open())
		mk_journal_wake(&j->wants_round);
}

static mk_usec longest_commit_usec(void)
{
	const mk_usec most = 4 * MK_SHORT_ACK_DELAY_USEC;

	return j->ack_delay_usec < most ? j->ack_delay_usec : most;
}

mk_usec mk_journal_commit_period(void)
{
	mk_usec period = MK_SHORT_ACK_DELAY_USEC;

	if (mk_journal_is_open() && mk_journal_takes_whole_delay(mk_self->now))
		while (2 * period <= longest_commit_usec())
			period *= 2;
	return period;
}

void mk_journal_end_ack_delay(void)
{
	if (atomic_load(&j->wants_late_round))
		mk_journal_wake(&j->wants_round);
}

/*
 * A client that asks again within this time is taken to have waited for its acknowledgement. It does not grow
 * with ack_delay, or ordinary senders would often pass for such clients, and cause a sync for each message.
 */
static mk_usec prompt_usec(void)
{
	return j->short_delay_usec < MK_SHORT_ACK_DELAY_USEC ? j->short_delay_usec : MK_SHORT_ACK_DELAY_USEC;
}

/* All workers read *until, so it is not written more often than necessary. */
static void extend(_Atomic mk_usec *until, mk_usec usec)
{
	if (atomic_load_explicit(until, memory_order_relaxed) < mk_self->now + usec - prompt_usec() / 2)
		atomic_store(until, mk_self->now + usec);
}

void mk_journal_hurry(void)
{
	extend(&j->hurry_until, prompt_usec());
	mk_journal_end_ack_delay();
}

bool mk_journal_acks_may_wait(void)
{
	return j->short_delay_usec >= MK_SHORT_ACK_DELAY_USEC &&
	       mk_self->now >= atomic_load_explicit(&j->prompt_until, memory_order_relaxed);
}

void mk_journal_ack_wanted(mk_usec previous_ack, uint8_t *in_a_row)
{
	if (!mk_journal_is_open() || mk_self->now - previous_ack >= prompt_usec()) {
		*in_a_row = 0;
	} else if (*in_a_row == PROMPT_IF_BUSY ||
	           ++*in_a_row >= (mk_journal_is_busy(mk_self->now) ? PROMPT_IF_BUSY : PROMPT)) {
		/* Long enough for the client's next message, although another node may delay this one. */
		extend(&j->prompt_until, prompt_usec() + longest_commit_usec());
		mk_journal_hurry();
	}
}

void mk_journal_unwait(struct mk_task *t)
{
	mk_list_remove(&t->node);
	if (!mk_journal_is_open())
		return;
	MK_LIST_EACH(n, &self_log()->waits) {
		struct wait *w = MK_CONTAINER(n, struct wait, node);

		if (w->task != t)
			continue;
		mk_list_remove(n);
		mk_free(w);
	}
}

/* On the worker, when the sync thread has something for it. */
void mk_journal_on_message(struct mk_msg *m)
{
	struct log *l = MK_CONTAINER(m, struct log, msg);

	/* First: what is put there after we have looked is posted again. */
	atomic_store(&l->is_posted, false);
	end_waits(l);
}

void mk_journal_post(struct log *l)
{
	pthread_mutex_lock(&j->lock);
	if (!j->is_mute && l->index < mk_worker_count && !atomic_exchange(&l->is_posted, true))
		mk_worker_post(mk_worker(l->index), &l->msg);
	pthread_mutex_unlock(&j->lock);
}

/* ---- state ----------------------------------------------------------------------- */

bool mk_journal_is_open(void)
{
	return atomic_load_explicit(&j->is_open, memory_order_acquire);
}

/* It reads no log, because the writers of the backends also call it while the journal is being closed. */
bool mk_journal_full(void)
{
	return mk_journal_is_open() && atomic_load_explicit(&j->is_starved, memory_order_relaxed);
}

void mk_journal_stats(struct mk_journal_stats *out)
{
	memset(out, 0, sizeof(*out));
	if (!mk_journal_is_open())
		return;
	for (unsigned i = 0; i < j->workers; i++)
		out->records += (uint64_t)atomic_load(&j->logs[i].written);
	MK_SEGMENTS_EACH(g, &j->segments) {
		if (atomic_load(&g->state) == MK_SEGMENT_FREE || atomic_load(&g->is_moved))
			continue;
		out->segments++;
		out->live += atomic_load(&g->live) - atomic_load(&g->is_current);
	}
	out->bytes = (uint64_t)atomic_load(&j->segments.bytes);
	out->syncs = atomic_load(&j->syncs);
	out->errors = atomic_load(&j->errors);
}
