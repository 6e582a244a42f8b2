/*
 * store/journal_move.c - moving the live records out of a segment
 *
 * They are copied to the end of the journal, and the segment gets a table of where they went, for those who
 * are tied to the old ones. That saves what a failed sync has made doubtful, and frees a segment that only a
 * few long-lived stanzas hold. The old file goes after the copies have been synced.
 *
 * A copy is written as retired, and becomes live only if its record still is. Otherwise a crash during the
 * move would replay a record that was retired meanwhile.
 */
#include "store/journal_inner.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/ban.h"

#define SPARSE(bytes) ((bytes) / 4)      /* live: worth moving */
#define CROWDED(bytes) ((bytes) / 4 * 3) /* and when there is no room */

static struct mk_journal *const j = &mk_journal;

/* The records that are live in g, as forwards without a target; their size in *bytes_out. NULL: one of
 * them is damaged. */
static struct mk_forwards *live_records(struct mk_segment *g, struct mk_segment_reader *reader,
	size_t *bytes_out)
{
	/* A record leaves g->live after its mark has changed, so no more than these are found. */
	uint32_t most = atomic_load(&g->live);
	struct mk_forwards *fs = mk_alloc(sizeof(*fs) + most * sizeof(fs->of[0]));

	*bytes_out = 0;
	for (uint32_t at = mk_records_begin(g->bytes); at < reader->end; at += MK_RECORD_ALIGN) {
		struct mk_record_data d;

		if (!mk_journal_is_live(atomic_load(mk_segment_mark(g, at))))
			continue;
		if (fs->n == most || mk_segment_read_at(reader, at, &d) < 0) {
			mk_journal_count_error();
			mk_log(NULL, MK_ERROR, "a journal record is damaged, so its file can't be copied",
				"file=%s/%s offset=%u", j->segments.dir, g->name, at);
			mk_free(fs);
			return NULL;
		}
		fs->of[fs->n++].from = mk_segment_mark(g, at);
		*bytes_out += mk_record_bytes(&d);
	}
	return fs;
}

/* Writes a copy of each record. Workers append meanwhile, so the copies may lie in several segments. On
 * failure they are retired. */
static int copy_records(struct mk_segment *g, struct mk_segment_reader *reader, struct mk_forwards *fs,
	int64_t limit)
{
	uint32_t n = 0;
	int err = 0;

	while (n < fs->n && err == 0) {
		struct mk_forward *f = &fs->of[n];
		struct mk_record_data d;

		if (mk_segment_read_at(reader, mk_segment_offset(g, f->from), &d) < 0)
			err = -MK_EIO;
		else
			err = mk_journal_append(&d, MK_MARK_RETIRED, limit, &f->to);
		n += err == 0;
	}
	for (uint32_t i = 0; i < n && err == 0; i++)
		if (!mk_journal_flush_record(fs->of[i].to))
			err = -MK_EIO;
	while (err < 0 && n > 0)
		mk_journal_retire_record(fs->of[--n].to);
	return err;
}

/*
 * The copy gets the stage, and the record is marked as moved, unless it has been retired. A thread that
 * retires the record meanwhile waits for the lock, so it never returns while the copy is live.
 */
static void hand_over(struct mk_segment *g, struct mk_forward *f)
{
	uint8_t mark;

	pthread_mutex_lock(&g->lock);
	mark = atomic_load(f->from);
	while (mk_journal_is_live(mark) && !f->is_handed_over) {
		atomic_store(f->to, mark);
		f->is_handed_over = atomic_compare_exchange_strong(f->from, &mark, MK_MARK_MOVED);
	}
	if (!f->is_handed_over)
		atomic_store(f->to, MK_MARK_RETIRED);
	pthread_mutex_unlock(&g->lock);
	if (!f->is_handed_over)
		mk_journal_retire_record(f->to);
}

int mk_journal_move(struct mk_segment *g, int64_t limit)
{
	struct mk_segment_reader reader;
	struct mk_forwards *fs;
	size_t bytes;
	/* First, so that g gets no record after its live ones are listed. */
	int err = mk_journal_make_room(0, limit);

	if (err < 0)
		return err;
	mk_assert(!atomic_load(&g->is_current));
	reader = mk_segment_reader(g, READ_MANY);
	fs = live_records(g, &reader, &bytes);
	if (fs == NULL || bytes > mk_segments_capacity(&j->segments))
		err = -MK_EINVAL;
	else if ((err = mk_journal_make_room(bytes, limit)) == 0)
		err = copy_records(g, &reader, fs, limit);
	mk_buf_free(&reader.window);
	if (err < 0) {
		mk_free(fs);
		return err;
	}
	atomic_store(&g->forwards, fs);
	for (uint32_t i = 0; i < fs->n; i++) {
		atomic_store(&mk_segment_of(&j->segments, fs->of[i].to)->is_dirty, true);
		hand_over(g, &fs->of[i]);
	}
	g->moved_at = atomic_load(&j->good_rounds);
	atomic_store(&g->is_moved, true);
	mk_journal_wake(&j->wants_round);
	return 0;
}

/* A move may exceed max_bytes a little, for a while: it makes room. */
static int64_t move_limit(void)
{
	return j->segments.max_bytes + 2 * (int64_t)j->segments.segment_bytes;
}

static bool needs_saving(const struct mk_segment *g)
{
	return atomic_load(&g->state) == MK_SEGMENT_USED && atomic_load(&g->is_suspect) &&
		!atomic_load(&g->is_moved);
}

bool mk_journal_has_suspects(void)
{
	MK_SEGMENTS_EACH(g, &j->segments) {
		if (needs_saving(g))
			return true;
	}
	return false;
}

int mk_journal_save_suspects(void)
{
	int err = 0;

	if (j->is_lost)
		return -MK_EINVAL;
	MK_SEGMENTS_EACH(g, &j->segments) {
		/* The lender may go on with its files. */
		if (!needs_saving(g) || (g->is_loaded && atomic_load(&j->is_lent)))
			continue;
		/* Until this succeeds, no moved file can go. So it has room even if all files are suspect. */
		err = mk_journal_move(g, 2 * move_limit());
		mk_log(NULL, err < 0 ? MK_ERROR : MK_NOTICE,
			err < 0 ? "stanzas of a journal file that can't be synced could not be copied"
				: "stanzas of a journal file that can't be synced have been copied",
			"file=%s/%s reason=%s", j->segments.dir, g->name,
			err < 0 ? mk_strerror(-err) : "none");
		if (err < 0)
			break;
	}
	/* What is damaged has no whole copy, so nothing is promised any more. */
	j->is_lost = err == -MK_EINVAL;
	atomic_store(&j->is_stuck, err < 0);
	return err;
}

/* The segment that moving frees most of, if there is one worth it. Above half of what is allowed, few stanzas
 * must not hold a whole file; at the end of it, what is live must fill most of it. */
static struct mk_segment *sparsest(void)
{
	struct mk_segment *best = NULL;
	uint64_t best_bytes = mk_segments_has_room(&j->segments) ? SPARSE(j->segments.segment_bytes)
								 : CROWDED(j->segments.segment_bytes);

	if (atomic_load(&j->segments.bytes) <= j->segments.max_bytes / 2)
		return NULL;
	MK_SEGMENTS_EACH(g, &j->segments) {
		uint64_t bytes;

		if (atomic_load(&g->state) != MK_SEGMENT_USED || atomic_load(&g->is_current) ||
			atomic_load(&g->is_moved) || atomic_load(&g->is_pinned) || g->records == 0)
			continue;
		bytes = (uint64_t)g->used * atomic_load(&g->live) / g->records;
		if (bytes < best_bytes) {
			best = g;
			best_bytes = bytes;
		}
	}
	return best;
}

bool mk_journal_move_some(void)
{
	struct mk_segment *g;
	int err;

	if (mk_journal_is_frozen())
		return false;
	if (mk_journal_has_suspects()) {
		if (mk_now_usec() >= j->save_at && mk_journal_save_suspects() < 0)
			j->save_at = mk_now_usec() + RETRY_USEC;
		return false;
	}
	atomic_store(&j->is_stuck, false);
	if (atomic_load(&j->is_lent) || j->live != NULL || mk_now_usec() < j->move_at ||
		(g = sparsest()) == NULL)
		return false;
	atomic_store(&j->is_compacting, true);
	err = mk_journal_move(g, move_limit());
	atomic_store(&j->is_compacting, false);
	if (err == -MK_EINVAL)
		atomic_store(&g->is_pinned, true);
	if (err == -MK_EIO)
		j->move_at = mk_now_usec() + RETRY_USEC;
	return err == 0 || err == -MK_EINVAL;
}
