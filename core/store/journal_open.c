/* store/journal_open.c - opening the journal, replaying it, lending it for an upgrade, and closing it */
#include "store/journal_inner.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>
#include <meerkat/array.h>
#include <meerkat/conf.h>
#include "base/assert.h"
#include "base/log.h"
#include "base/metric.h"
#include "base/thread.h"
#include "base/uid.h"
#include "store/segment_load.h"
#include "base/ban.h"

#define READ_ONE  2048                 /* bytes to read ahead for a single record */

struct live {
	int64_t uid, replaces;
	mk_mark *record;
	char *addresses;               /* from, then to                         */
	uint16_t from_n, to_n;
	unsigned place;                /* newer ones are greater                */
	bool is_written_for_recipient; /* it never had the sender's work        */
};

static struct mk_journal *const j = &mk_journal;

/* ---- open, replay, close ---------------------------------------------------------- */

static void on_loaded(void *, mk_mark *r, const struct mk_record_data *d)
{
	char *addresses = mk_alloc(d->from.n + d->to.n + 1);

	mk_journal_check_mark(r, d);
	MK_GROW(j->live, j->live_n + 1);
	memcpy(addresses, d->from.p, d->from.n);
	memcpy(addresses + d->from.n, d->to.p, d->to.n);
	j->live[j->live_n] = (struct live){ d->uid, d->replaces, r, addresses, (uint16_t)d->from.n,
		(uint16_t)d->to.n, (unsigned)j->live_n, d->is_recipient_only };
	j->live_n++;
}

static void live_free(void)
{
	for (size_t i = 0; i < j->live_n; i++)
		mk_free(j->live[i].addresses);
	mk_free(j->live);
	j->live = NULL;
	j->live_n = 0;
}

/* Whether they are of one stanza to one address. What a room made of a client's has the same id. */
static int compare(const struct live *x, const struct live *y)
{
	if (x->uid != y->uid)
		return x->uid < y->uid ? -1 : 1;
	if (x->from_n != y->from_n)
		return x->from_n < y->from_n ? -1 : 1;
	if (x->to_n != y->to_n)
		return x->to_n < y->to_n ? -1 : 1;
	return memcmp(x->addresses, y->addresses, (size_t)x->from_n + x->to_n);
}

static int by_uid(const void *a, const void *b)
{
	const struct live *x = a, *y = b;
	int r = compare(x, y);

	return r != 0 ? r : x->place < y->place ? -1 : x->place > y->place;
}

static bool is_senders_only(const struct live *x)
{
	return (mk_journal_loaded_stage(x->record) & ~MK_STAGE_DELIVERED) == MK_STAGE_FINISHED;
}

static bool is_recipients_only(const struct live *x)
{
	return mk_journal_loaded_stage(x->record) & MK_STAGE_RECIPIENT_ONLY;
}

static bool is_tentative(const struct live *x)
{
	return mk_journal_loaded_stage(x->record) == STAGE_TENTATIVE;
}

/*
 * After a failover, one node may have the sender's record and the recipient's. Neither does the other's work.
 * The sender's can't always be told by its stage, which a power cut resets.
 */
static bool does_work_of(const struct live *y, const struct live *x)
{
	if (is_recipients_only(x))
		return !is_senders_only(y);
	return !y->is_written_for_recipient && !(is_senders_only(x) && is_recipients_only(y));
}

/* Whether x can go. If it has to stay for its sender's work, it leaves the delivery to the newer record. */
static bool yield_to_newer_doubles(const struct live *x)
{
	for (const struct live *y = x + 1; y < j->live + j->live_n && compare(x, y) == 0; y++) {
		if (is_tentative(y))
			continue;
		if (does_work_of(y, x))
			return true;
		if (!is_recipients_only(x) && !is_senders_only(x))
			mk_journal_mark_durably(x->record, MK_STAGE_FINISHED);
	}
	return false;
}

/* A stanza may have two records: one that was being moved, and its copy; or one
 * that two workers wrote at once, or edited each for itself. */
static void drop_doubles(void)
{
	size_t n = 0;

	if (j->live_n > 0)
		qsort(j->live, j->live_n, sizeof(*j->live), by_uid);
	for (size_t i = 0; i < j->live_n; i++) {
		if (is_tentative(&j->live[i]) || yield_to_newer_doubles(&j->live[i])) {
			mk_journal_retire_record(j->live[i].record);
			mk_free(j->live[i].addresses);
		} else {
			j->live[n++] = j->live[i];
		}
	}
	j->live_n = n;
}

static int by_message(const void *a, const void *b) { return compare(a, b); }

/* A process that was killed leaves records and file names that are not synced. They must be on the disk
 * before an older record is given up for one of them. */
static void sync_loaded(void)
{
	MK_SEGMENTS_EACH(g, &j->segments) {
		atomic_store(&g->is_dirty, true);
		atomic_store(&j->segments.dir_is_dirty, true);
	}
	mk_journal_sync_round();
}

/* Completes what mk_journal_replace has begun in an earlier process. */
static void finish_replaced(void)
{
	bool has_marked = false;

	for (size_t i = 0; i < j->live_n; i++) {
		struct live key = j->live[i];
		const struct live *old;

		key.uid = key.replaces;
		old = key.uid != 0 ? bsearch(&key, j->live, j->live_n, sizeof(key), by_message) : NULL;
		if (old == NULL)
			continue;
		while (old > j->live && compare(old - 1, &key) == 0)
			old--;
		for (; old < j->live + j->live_n && compare(old, &key) == 0; old++)
			mk_journal_mark_durably(old->record, MK_STAGE_FINISHED | STAGE_CERTAIN);
		has_marked = true;
	}
	if (has_marked)
		mk_journal_sync_round();
}

static void stats_on_read(void *)
{
	struct mk_journal_stats st;

	if (!mk_journal_is_open())
		return;
	mk_journal_stats(&st);
	mk_metric_set(j->metric_live, (int64_t)st.live);
	mk_metric_set(j->metric_bytes, (int64_t)st.bytes);
	mk_metric_set(mk_metric_id("meerkat_journal_stalled_seconds",
		"Time for which syncs of the journal have been hanging or failing", MK_GAUGE, NULL),
		mk_journal_stalled_ms() * 1000);
}

static void metrics_make(void)
{
	static bool is_made;

	j->metric_syncs = mk_metric_id("meerkat_journal_syncs_total",
		"Times a journal file was synced", MK_COUNTER, NULL);
	j->metric_errors = mk_metric_id("meerkat_journal_errors_total",
		"Failed syncs and damaged records of the journal", MK_COUNTER, NULL);
	j->metric_usec = mk_metric_id("meerkat_journal_sync_usec",
		"Time of a round of syncs", MK_HISTOGRAM, NULL);
	j->metric_live = mk_metric_id("meerkat_journal_live",
		"Stanzas the journal would hand back after a crash", MK_GAUGE, NULL);
	j->metric_bytes = mk_metric_id("meerkat_journal_bytes",
		"Size of all journal files", MK_GAUGE, NULL);
	if (!is_made)
		mk_metric_on_read(stats_on_read, NULL);
	is_made = true;
}

/* Two segments must fit in max_bytes: smaller ones, if need be. */
static int64_t segment_size(const struct mk_journal_conf *c)
{
	int64_t most = c->max_bytes / 2;
	int64_t bytes = c->segment_bytes < most ? c->segment_bytes : most;

	bytes = bytes < MK_SEGMENT_MAX ? bytes : MK_SEGMENT_MAX;
	return bytes & ~(int64_t)(MK_SEGMENT_MIN - 1);
}

static void logs_free(void)
{
	for (unsigned i = 0; i < j->workers; i++) {
		struct log *l = &j->logs[i];
		struct mk_list *n;

		while ((n = mk_list_pop(&l->waits)) != NULL)
			mk_free(MK_CONTAINER(n, struct wait, node));
		mk_free(l->free_wait);
		mk_buf_free(&l->to_retire);
	}
	free(j->logs);
	j->logs = NULL;
	live_free();
}

/* On a full disk the server has to start, so that space can be freed. Writes fail until there is room. An
 * upgrade fails instead, because the old process can go on. */
static int first_segment(void)
{
	int r = mk_journal_next_segment(INT64_MAX);

	if (r == 0 || !atomic_load(&j->segments.met_full_disk) || atomic_load(&j->is_lent))
		return r;
	atomic_store(&j->spare, mk_segment_placeholder(&j->segments));
	r = mk_journal_next_segment(INT64_MAX);
	atomic_store(&j->has_asked, true);
	return r;
}

static int64_t short_delay(int64_t ack_delay_usec)
{
	if (ack_delay_usec < MK_SHORT_ACK_DELAY_USEC)
		return ack_delay_usec;
	return ack_delay_usec / 4 > MK_SHORT_ACK_DELAY_USEC ? ack_delay_usec / 4 : MK_SHORT_ACK_DELAY_USEC;
}

int mk_journal_open(const struct mk_journal_conf *c, struct mk_diag *d)
{
	pthread_condattr_t attr;
	int64_t bytes = segment_size(c);
	unsigned bad = 0;
	int r;

	mk_assert(!mk_journal_is_open() && c->workers > 0);
	if (bytes < MK_SEGMENT_MIN) {
		mk_diag_add(d, "the journal's size (%lld bytes) must hold two files of %d bytes",
			(long long)c->max_bytes, MK_SEGMENT_MIN);
		return -MK_EINVAL;
	}
	memset(j, 0, sizeof(*j));
	r = mk_segments_open(&j->segments, c->dir, (uint32_t)bytes, c->max_bytes, c->workers, d);
	if (r < 0)
		return r;
	j->workers = c->workers;
	atomic_store(&j->is_lent, c->is_lent);
	j->sync_usec = c->sync_ms * 1000;
	j->ack_delay_usec = c->ack_delay_ms * 1000;
	j->short_delay_usec = short_delay(j->ack_delay_usec);
	j->logs = aligned_alloc(64, c->workers * sizeof(*j->logs));
	mk_assert(j->logs != NULL);
	memset(j->logs, 0, c->workers * sizeof(*j->logs));
	metrics_make();
	pthread_mutex_init(&j->round, NULL);
	pthread_mutex_init(&j->switching, NULL);
	pthread_mutex_init(&j->lock, NULL);
	mk_list_init(&j->replaced);
	pthread_condattr_init(&attr);
	pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
	pthread_cond_init(&j->wake, &attr);
	pthread_condattr_destroy(&attr);
	for (unsigned i = 0; i < j->workers; i++) {
		j->logs[i].index = i;
		j->logs[i].msg.fn = mk_journal_on_message;
		mk_list_init(&j->logs[i].waits);
		mk_list_init(&j->logs[i].newly_replaced);
		pthread_mutex_init(&j->logs[i].lock, NULL);
	}
	r = mk_segments_load(&j->segments, on_loaded, NULL, &bad, d);
	if (r < 0)
		goto fail;
	for (; bad > 0; bad--)
		mk_journal_count_error();
	mk_uid_recovered();
	sync_loaded();
	drop_doubles();
	if (c->has_reserve)
		mk_segments_open_reserve(&j->segments);
	r = first_segment();
	if (r < 0) {
		mk_diag_add(d, "no journal file of %lld bytes can be made in %s", (long long)bytes, c->dir);
		goto fail;
	}
	finish_replaced();
	/* Files of version 1 have been copied, and can go. */
	atomic_store(&j->wants_house, true);
	r = mk_thread_start(&j->thread, "journal", mk_journal_sync_main, NULL);
	if (r < 0) {
		mk_diag_add(d, "the journal's thread can't be started");
		goto fail;
	}
	mk_stanza_retire = mk_journal_on_retire;
	mk_stanza_settle = mk_journal_on_settle;
	atomic_store(&j->is_open, true);
	return 0;
fail:
	logs_free();
	mk_segments_close(&j->segments);
	return r;
}

/* NULL: it is whole, but not a stanza that we can read. */
static struct mk_stanza *stanza_from(mk_mark *r, const struct mk_record_data *d)
{
	struct mk_stanza *s = mk_stanza_alloc();
	struct mk_jid *from = NULL, *to = NULL;
	struct mk_elem *root;
	bool ok;

	ok = mk_elem_read(s->arena, d->xml, &root) == 0 && mk_stanza_adopt(s, root, NULL) == 0 &&
	     (d->from.n == 0 || mk_jid_parse(d->from, &from) == 0) &&
	     (d->to.n == 0 || mk_jid_parse(d->to, &to) == 0);
	if (!ok) {
		mk_stanza_unref(&s);
	} else {
		if (from != NULL)
			mk_stanza_set_from(s, from);
		if (to != NULL)
			mk_stanza_set_to(s, to);
		s->uid = d->uid;
		s->time_ms = d->time_ms;
		s->flags |= MK_STANZA_REPLAYED;
		s->stage = mk_journal_loaded_stage(r);
		s->journal = (void *)r;
	}
	mk_jid_unref(&from);
	mk_jid_unref(&to);
	return s;
}

static void replay_record(const struct live *v, void (*fn)(void *arg, struct mk_stanza *s), void *arg)
{
	struct mk_segment *g = mk_segment_of(&j->segments, v->record);
	struct mk_segment_reader reader = mk_segment_reader(g, READ_ONE);
	struct mk_record_data d;
	int r = mk_segment_read_at(&reader, mk_segment_offset(g, v->record), &d);
	struct mk_stanza *s = r == 0 ? stanza_from(v->record, &d) : NULL;

	mk_buf_free(&reader.window);
	if (s != NULL) {
		fn(arg, s);
		return;
	}
	mk_journal_count_error();
	mk_log(NULL, MK_ERROR, r == 0 ? "a stanza of the journal can't be read, and is lost" :
	       "a journal record can't be read now; it is kept for the next start",
	       "uid=%lld file=%s/%s", (long long)v->uid, j->segments.dir, g->name);
	if (r == 0)
		mk_journal_retire_record(v->record);
}

int mk_journal_replay(void (*fn)(void *arg, struct mk_stanza *s), void *arg)
{
	for (size_t i = 0; i < j->live_n; i++)
		replay_record(&j->live[i], fn, arg);
	/* Until now no file with records was removed: the list points at records. */
	pthread_mutex_lock(&j->round);
	live_free();
	pthread_mutex_unlock(&j->round);
	mk_journal_wake(&j->wants_house);
	return 0;
}

void mk_journal_freeze(void)
{
	if (!mk_journal_is_open())
		return;
	atomic_store(&j->is_frozen, true);
	pthread_mutex_lock(&j->round);
	mk_journal_sync_round();
	pthread_mutex_unlock(&j->round);
	pthread_mutex_lock(&j->lock);
	j->is_mute = true;
	pthread_mutex_unlock(&j->lock);
}

bool mk_journal_is_frozen(void)
{
	return atomic_load(&j->is_frozen);
}

/* ---- another process has it for a while --------------------------------------------- */

/* All clients are paused while the caller waits, so a delayed sync is made now. */
bool mk_journal_is_waited_for(void)
{
	if (mk_journal_is_open() && atomic_load(&j->wants_late_round))
		mk_journal_wake(&j->wants_round);
	for (unsigned i = 0; mk_journal_is_open() && i < j->workers; i++)
		if (atomic_load(&j->logs[i].has_waits))
			return true;
	return false;
}

void mk_journal_own(void)
{
	atomic_store(&j->is_lent, false);
	mk_journal_wake(&j->wants_house);
}

void mk_journal_lend(void)
{
	mk_journal_freeze();
	/* The new process may be of an older release. It gets the sessions, which know what they have had. */
	mk_journal_replace_received(MK_STAGE_ACCEPTED);
	atomic_store(&j->is_given_away, true);
	pthread_mutex_lock(&j->round);          /* the sync thread rests         */
	mk_segments_lend(&j->segments);
}

/* Its file may be gone, as the other process removes those that hold nothing. */
static void give_up_spare(void)
{
	struct mk_segment *g = atomic_exchange(&j->spare, NULL);

	if (g != NULL)
		mk_segment_free(&j->segments, g);
	atomic_store(&j->has_asked, false);
}

/* What is live gets a new place. was: the segments of before, n of them. */
static int write_anew(struct mk_segment **was, unsigned n)
{
	int r = 0;

	for (unsigned i = 0; i < n; i++) {
		if (atomic_load(&was[i]->live) == 0)
			mk_segment_free(&j->segments, was[i]);
		else if (mk_journal_move(was[i], INT64_MAX) < 0)
			r = -MK_EIO;
	}
	return r;
}

int mk_journal_take_back(void)
{
	struct mk_segment **was = mk_alloc(atomic_load(&j->segments.top) * sizeof(*was));
	int r = mk_segments_take_back(&j->segments);
	unsigned n = 0;

	if (r == 0)
		give_up_spare();
	MK_SEGMENTS_EACH(g, &j->segments) {
		if (atomic_load(&g->state) == MK_SEGMENT_USED && !atomic_load(&g->is_moved))
			was[n++] = g;
	}
	if (r == 0)
		r = mk_journal_next_segment(INT64_MAX);
	if (r == 0)
		r = write_anew(was, n);
	mk_free(was);
	mk_journal_sync_round();
	pthread_mutex_lock(&j->lock);
	j->is_mute = false;
	pthread_mutex_unlock(&j->lock);
	atomic_store(&j->is_given_away, false);
	atomic_store(&j->is_frozen, false);
	atomic_store(&j->wants_house, true);
	pthread_mutex_unlock(&j->round);
	return r;
}

void mk_journal_close(void)
{
	if (!mk_journal_is_open())
		return;
	pthread_mutex_lock(&j->lock);
	j->is_stopping = j->is_mute = true;
	pthread_cond_signal(&j->wake);
	pthread_mutex_unlock(&j->lock);
	pthread_join(j->thread, NULL);

	pthread_mutex_lock(&j->round);
	for (unsigned i = 0; i < j->workers; i++)
		mk_journal_flush_log(&j->logs[i]);
	mk_journal_sync_round();
	if (mk_journal_has_suspects()) {
		mk_journal_save_suspects();
		mk_journal_sync_round();
	}
	atomic_store(&j->is_open, false);
	MK_LIST_EACH(n, &j->replaced)
		mk_journal_replaced_free(MK_CONTAINER(n, struct replaced, node));
	/* The marks go with the files; what holds nothing goes as a whole. */
	mk_segment_end_current(atomic_load(&j->current));
	atomic_fetch_sub(&atomic_load(&j->current)->live, 1);
	MK_SEGMENTS_EACH(g, &j->segments) {
		uint8_t state = atomic_load(&g->state);

		if (state == MK_SEGMENT_FREE || g->is_dropped)
			continue;
		if (atomic_load(&g->is_moved) ? g->moved_at < atomic_load(&j->good_rounds) :
		    state != MK_SEGMENT_USED || atomic_load(&g->live) == 0)
			mk_segment_drop(&j->segments, g);
		else if (!atomic_load(&g->is_suspect) && mk_journal_fdatasync(g->fd) < 0)
			mk_log(NULL, MK_ERROR, "a journal file can't be synced at the end",
			       "file=%s/%s error=%s", j->segments.dir, g->name, strerror(errno));
	}
	logs_free();
	mk_segments_close(&j->segments);
	pthread_mutex_unlock(&j->round);
	pthread_mutex_destroy(&j->round);
	pthread_mutex_destroy(&j->switching);
	pthread_mutex_destroy(&j->lock);
	pthread_cond_destroy(&j->wake);
}
