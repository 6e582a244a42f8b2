/*
 * store/journal_append.c - the end of the journal: the segment that all workers append to, and the next one
 *
 * A thread reads the current segment without holding it. By the time it has that segment's lock, the slot may
 * be full, free or in use for another file. The segment then refuses the record, and the thread looks again.
 */
#include "store/journal_inner.h"

#include "base/ban.h"

#define SPARE_AT(bytes) ((bytes) / 4) /* used so far: ask for the next */
#define SHARES 32                     /* of the last segment */
#define SENDERS 1024

static struct mk_journal *const j = &mk_journal;

static void ask_for_spare(void)
{
	if (!atomic_load_explicit(&j->has_asked, memory_order_relaxed) &&
		!atomic_exchange(&j->has_asked, true))
		mk_journal_wake(&j->wants_house);
}

bool mk_journal_needs_spare(void)
{
	return atomic_load(&j->has_asked) && atomic_load(&j->spare) == NULL;
}

int mk_journal_give_spare(struct mk_segment *g)
{
	bool is_newest;

	if (mk_segment_arm(&j->segments, g) < 0)
		return -MK_EIO;
	/* A worker may have made a file meanwhile. A backup relies on records moving to greater numbers. */
	pthread_mutex_lock(&j->switching);
	is_newest = g->seq > atomic_load(&j->current)->seq;
	if (is_newest) {
		atomic_store(&j->is_starved, false);
		atomic_store(&j->spare, g);
	}
	pthread_mutex_unlock(&j->switching);
	return is_newest ? 0 : -MK_ECONFLICT;
}

/* Under switching. */
static struct mk_segment *make_segment(int64_t limit, int *err_out)
{
	struct mk_segment *g;
	mk_usec now = mk_now_usec();

	*err_out = -MK_EIO;
	if (now < j->switch_at)
		return NULL;
	g = mk_segment_new(&j->segments, j->segments.segment_bytes, limit, err_out);
	if (g != NULL && mk_segment_arm(&j->segments, g) == 0)
		return g;
	if (g != NULL)
		mk_segment_free(&j->segments, g);
	if (*err_out == -MK_EIO)
		j->switch_at = now + RETRY_USEC;
	return NULL;
}

/* Under switching. The old segment's records are written by the threads that have added them. */
static int switch_segment(int64_t limit)
{
	struct mk_segment *g = atomic_load(&j->spare), *old = atomic_load(&j->current);
	int err = 0;

	if (g == NULL && (g = make_segment(limit, &err)) == NULL)
		return err;
	atomic_store(&j->has_asked, false);
	atomic_store(&j->spare, NULL);
	atomic_store(&j->is_starved, false);
	j->switches++;
	g->begun_at = atomic_load(&j->good_rounds);
	atomic_store(&g->live, 1); /* while it is current */
	atomic_store(&g->is_current, true);
	atomic_store(&g->state, MK_SEGMENT_USED);
	atomic_store(&j->current, g);
	if (old != NULL) {
		mk_segment_end_current(old);
		mk_journal_let_go(old);
	}
	return 0;
}

int mk_journal_next_segment(int64_t limit)
{
	int err;

	pthread_mutex_lock(&j->switching);
	err = switch_segment(limit);
	pthread_mutex_unlock(&j->switching);
	return err;
}

int mk_journal_make_room(size_t bytes, int64_t limit)
{
	struct mk_segment *g;
	int err = 0;

	if (bytes > mk_segments_capacity(&j->segments))
		return -MK_ELIMIT;
	pthread_mutex_lock(&j->switching);
	g = atomic_load(&j->current);
	if (atomic_load(&g->is_torn) || atomic_load(&g->is_suspect) || mk_segment_room(g) < bytes) {
		err = switch_segment(limit);
		g = atomic_load(&j->current);
		/* On a full disk, the new segment is small. */
		if (err < 0)
			ask_for_spare();
		else if (bytes > mk_records_end(g->bytes) - mk_records_begin(g->bytes))
			err = -MK_EIO;
	}
	pthread_mutex_unlock(&j->switching);
	return err;
}

bool mk_journal_charge(uint64_t sender, size_t bytes)
{
	/* A sender who takes another's place begins anew, and a race only loses some bytes. */
	static struct {
		_Atomic uint64_t owner, bytes;
	} written[SENDERS];

	if (MK_LIKELY(!mk_journal_needs_spare() || mk_segments_has_room(&j->segments)))
		return true;
	pthread_mutex_lock(&j->switching);
	const uint32_t room = mk_segment_room(atomic_load(&j->current));
	pthread_mutex_unlock(&j->switching);

	/* Until then, the sync thread may be about to provide the next one. */
	if (room > j->segments.segment_bytes / 2)
		return true;
	const uint64_t owner = sender + j->switches;
	const size_t k = sender % SENDERS;

	if (atomic_exchange(&written[k].owner, owner) != owner)
		written[k].bytes = 0;
	return atomic_fetch_add(&written[k].bytes, bytes) < (uint64_t)j->segments.segment_bytes / SHARES;
}

int mk_journal_append(const struct mk_record_data *d, uint8_t mark, int64_t limit, mk_mark **out)
{
	struct mk_segment *g;
	int err;

	for (;;) {
		g = atomic_load(&j->current);
		/* A file above the limit is for the copies first. If workers filled it, no file would be
		 * freed for it, and the journal could stay full although few of its records are live. */
		if (MK_UNLIKELY(atomic_load(&j->is_compacting)) && atomic_load(&j->segments.bytes) > limit)
			return -MK_ELIMIT;
		if ((*out = mk_segment_put_current(g, d, mark)) != NULL)
			break;
		if ((err = mk_journal_make_room(mk_record_bytes(d), limit)) < 0)
			return err;
	}
	if (mk_segment_offset(g, *out) > SPARE_AT(g->bytes) && g == atomic_load(&j->current))
		ask_for_spare();
	return 0;
}

bool mk_journal_flush_record(const mk_mark *r)
{
	if (mk_segment_flush(mk_segment_of(&j->segments, r), r))
		return true;
	/* The round finds the segment torn, and has its records copied. */
	mk_journal_wake(&j->wants_round);
	return false;
}
