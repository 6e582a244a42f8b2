/* store/journal_sync.c - the journal's thread: rounds of syncs, spare segments, and which segments to move */
#include "store/journal_inner.h"

#include <errno.h>
#include <time.h>
#include <unistd.h>
#include <meerkat/backoff.h>
#include "base/cluster_ops.h"
#include "base/log.h"
#include "base/metric.h"
#include "base/ban.h"

#define BACKOFF_FIRST  100000          /* after a second failure in a row   */
#define BACKOFF_MAX    10000000
#define MARKS_USEC     INT64_C(200000)
#define MARKS_BURST    16
#define MANY_ACKS      4               /* more than a message and its receipts cause */
#define SPARSE(bytes)    ((bytes) / 4) /* live: worth moving                */
#define CROWDED(bytes)   ((bytes) / 4 * 3)     /* and when there is no room */

static struct mk_journal *const j = &mk_journal;

/* ---- stalls ---------------------------------------------------------------------- */

static _Atomic mk_usec busy_since, failing_since;      /* 0: it is not */

static int64_t ms_since(mk_usec then) { return then != 0 ? (mk_now_usec() - then) / 1000 : 0; }

int64_t mk_journal_blocked_ms(void) { return ms_since(atomic_load(&busy_since)); }

int64_t mk_journal_stalled_ms(void)
{
	mk_usec since = atomic_load(&failing_since);

	return since != 0 ? ms_since(since) : mk_journal_blocked_ms();
}

/* ---- a round of syncs ------------------------------------------------------------ */

static void suspect(struct mk_segment *g, int error)
{
	struct log *l = &j->logs[g->worker];

	mk_journal_count_error();
	mk_log(NULL, MK_ERROR, "a journal file can't be synced: its stanzas are copied to another",
	       "file=%s/%s error=%s", j->segments.dir, g->name, strerror(error));
	l->round_ok = false;
	atomic_store(&g->is_suspect, true);
	atomic_store(&l->has_suspects, true);
}

/*
 * The marks lie in another block than the records, and would double a small sync. A replay does not depend on
 * them, but repeats less. So a node of a cluster, which syncs far more often than a single server, includes
 * them only five times a second after a first burst.
 */
static bool marks_are_due(struct mk_segment *g, mk_usec now)
{
	if (mk_cluster != NULL && g->marks_paid_at - now > MARKS_BURST * MARKS_USEC)
		return false;
	g->marks_paid_at = (g->marks_paid_at > now ? g->marks_paid_at : now) + MARKS_USEC;
	return true;
}

/* Other nodes cause rounds too, so a node counts the acknowledgements of a whole ack_delay instead. */
static void note_acks(unsigned acks, mk_usec now)
{
	static struct { mk_usec since; int64_t acks; } window;

	if (mk_cluster == NULL) {
		atomic_store(&j->round_acks, acks);
		return;
	}
	window.acks += acks;
	if (now - window.since <= j->ack_delay_usec)
		return;
	atomic_store(&j->round_acks, (unsigned)(window.acks * j->ack_delay_usec / (now - window.since)));
	window.since = now;
	window.acks = 0;
}

/* Under round. */
void mk_journal_sync_round(void)
{
	bool ok = true, any_moved = false, any_suspect = false, any_synced = false, all_ok = true;
	mk_usec began = mk_now_usec();
	unsigned acks = 0;
	int error;

	atomic_store(&j->wants_round, false);
	atomic_store(&j->wants_late_round, false);
	for (unsigned i = 0; i < j->workers; i++)
		acks += atomic_exchange(&j->logs[i].acks, 0);
	note_acks(acks, began);
	mk_journal_replaced_take();
	/* Who has something to save, then positions, then what is dirty, then the
	 * news: a position may stand for a record in another worker's log. */
	for (unsigned i = 0; i < j->workers; i++)
		j->logs[i].round_ok = true;
	MK_SEGMENTS_EACH(g, &j->segments) {
		if (atomic_load(&g->state) == MK_SEGMENT_USED && atomic_load(&g->is_suspect) &&
		    !atomic_load(&g->is_moved))
			j->logs[g->worker].round_ok = false;
	}
	for (unsigned i = 0; i < j->workers; i++)
		j->logs[i].round_position = atomic_load(&j->logs[i].written);
	if (atomic_load(&j->segments.dir_is_dirty) && atomic_exchange(&j->segments.dir_is_dirty, false) &&
	    fsync(j->segments.dir_fd) < 0) {
		mk_log(NULL, MK_ERROR, "the journal's directory can't be synced", "dir=%s error=%s",
		       j->segments.dir, strerror(errno));
		mk_journal_count_error();
		atomic_store(&j->segments.dir_is_dirty, true);
		ok = false;
	}
	MK_SEGMENTS_EACH(g, &j->segments) {
		if (atomic_load(&g->state) != MK_SEGMENT_USED)
			continue;
		any_moved |= atomic_load(&g->is_moved) && !g->is_dropped;
		if (atomic_load(&g->is_suspect) || g->is_dropped)
			continue;
		bool has_records = atomic_exchange(&g->has_new_records, false);
		bool is_dirty = atomic_exchange(&g->is_dirty, false);

		if (!has_records && !is_dirty)
			continue;
		error = is_dirty || marks_are_due(g, began) ? mk_segment_sync(g) : mk_segment_sync_records(g);
		if (error != 0) {
			suspect(g, error);
			any_suspect = true;
		} else {
			any_synced = true;
		}
		atomic_fetch_add(&j->syncs, 1);
		mk_metric_bump(j->metric_syncs, 1);
	}
	for (unsigned i = 0; i < j->workers; i++) {
		struct log *l = &j->logs[i];

		if (ok && l->round_ok)
			atomic_store(&l->synced, l->round_position);
		else
			all_ok = false;
		if (atomic_load(&l->has_waits))
			mk_journal_post(l);
	}
	if (all_ok)
		mk_journal_replaced_advance();
	if (all_ok || atomic_load(&failing_since) == 0)
		atomic_store(&failing_since, all_ok ? 0 : began);
	atomic_store(&j->round_end, mk_now_usec());
	mk_metric_see(j->metric_usec, atomic_load(&j->round_end) - began);
	/* The first failure is acted on at once; a disk that goes on failing gets
	 * time. */
	if (!ok || any_suspect) {
		if (j->backoff > 0)
			atomic_store(&j->retry_at, atomic_load(&j->round_end) + j->backoff);
		j->backoff = mk_backoff_next(BACKOFF_FIRST, BACKOFF_MAX, j->backoff);
		/* If the failed file was moved already, no worker will ask for the next round. */
		atomic_store(&j->wants_round, true);
	} else if (any_synced) {
		j->backoff = 0;
	}
	if (any_moved || any_suspect)
		atomic_store(&j->wants_house, true);
}

/* ---- the house ------------------------------------------------------------------- */

/* Who waits for a spare; NULL = nobody. */
static struct log *needy(void)
{
	for (unsigned i = 0; i < j->workers; i++)
		if (atomic_load(&j->logs[i].has_asked) && atomic_load(&j->logs[i].spare) == NULL)
			return &j->logs[i];
	return NULL;
}

void mk_journal_set_starved(struct log *l, bool is_starved)
{
	if (atomic_exchange(&l->is_starved, is_starved) != is_starved)
		atomic_fetch_add(&j->starved_logs, is_starved ? 1 : -1);
}

static bool give_spare(struct mk_segment *g, struct log *l)
{
	if (mk_segment_arm(&j->segments, g, l->index) < 0)
		return false;
	mk_journal_set_starved(l, false);
	atomic_store(&l->spare, g);
	return true;
}

/* Not one that a full disk has made small. */
static bool is_reusable(const struct mk_segment *g)
{
	return !atomic_load(&g->is_torn) && !g->is_loaded && !g->is_dropped &&
	       g->bytes == j->segments.segment_bytes;
}

/* Segments that nobody is tied to, and files whose records have been moved. */
static void sweep(void)
{
	MK_SEGMENTS_EACH(g, &j->segments) {
		struct log *l;

		if (atomic_load(&g->state) != MK_SEGMENT_USED)
			continue;
		l = &j->logs[g->worker];
		/* Before is_moved: a move that ends between the two would make g look empty. */
		if (atomic_load(&l->victim) == g)
			continue;
		if (atomic_load(&g->is_moved)) {
			if (g->moved_at <= atomic_load(&l->synced))
				mk_segment_drop(&j->segments, g);
			if (atomic_load(&g->live) == 0)
				mk_segment_free(&j->segments, g);
		} else if (atomic_load(&g->live) == 0 && !atomic_load(&g->is_suspect)) {
			l = needy();
			if (l == NULL || !is_reusable(g) || !give_spare(g, l))
				mk_segment_free(&j->segments, g);
		}
	}
}

/* Makes a spare for a log that needs one. true: there is more to do. */
static bool make_spare(void)
{
	struct log *l = needy();
	struct mk_segment *g;
	int r = -MK_EIO;

	if (l == NULL || mk_now_usec() < atomic_load(&j->retry_at))
		return false;
	g = mk_segment_new(&j->segments, j->segments.segment_bytes, j->segments.max_bytes, &r);
	if (g != NULL && give_spare(g, l))
		return needy() != NULL;
	if (g != NULL) {
		mk_journal_count_error();
		mk_segment_free(&j->segments, g);
	}
	if (r == -MK_EIO)
		atomic_store(&j->retry_at, mk_now_usec() + RETRY_USEC);
	return false;
}

/* The log's segment that moving frees most of, if there is one worth it. */
static struct mk_segment *sparsest(const struct log *l)
{
	struct mk_segment *best = NULL;
	uint64_t best_bytes = mk_segments_has_room(&j->segments) ?
		SPARSE(j->segments.segment_bytes) : CROWDED(j->segments.segment_bytes);

	MK_SEGMENTS_EACH(g, &j->segments) {
		uint64_t bytes;

		if (atomic_load(&g->state) != MK_SEGMENT_USED || atomic_load(&g->is_current) ||
		    atomic_load(&g->is_suspect) || atomic_load(&g->is_moved) ||
		    atomic_load(&g->is_pinned) || g->worker != l->index || g->records == 0)
			continue;
		bytes = (uint64_t)g->used * atomic_load(&g->live) / g->records;
		if (bytes < best_bytes) {
			best = g;
			best_bytes = bytes;
		}
	}
	return best;
}

/* Above half of what is allowed, few stanzas must not hold a whole file; at the
 * end of it, what is live must fill most of it. */
static void choose_victims(void)
{
	if (atomic_load(&j->segments.bytes) <= j->segments.max_bytes / 2 || j->live != NULL)
		return;
	for (unsigned i = 0; i < j->workers; i++) {
		struct log *l = &j->logs[i];
		struct mk_segment *g;

		if (atomic_load(&l->victim) != NULL || (g = sparsest(l)) == NULL)
			continue;
		atomic_store(&l->victim, g);
		mk_journal_post(l);
	}
}

/* Under round. true: call again soon. */
static bool keep_house(void)
{
	bool more;

	atomic_store(&j->wants_house, false);
	if (atomic_load(&j->is_lent))
		return false;
	sweep();
	more = make_spare();
	choose_victims();
	for (unsigned i = 0; i < j->workers; i++) {
		struct log *l = &j->logs[i];

		mk_journal_set_starved(l, atomic_load(&l->has_asked) &&
			atomic_load(&l->spare) == NULL && !mk_segments_has_room(&j->segments));
		if (atomic_load(&l->has_suspects))
			mk_journal_post(l);
	}
	return more;
}

/* ---- the sync thread ---------------------------------------------------------------- */

/* Under round. Not by has_suspects, which is false while a worker tries to copy them and may still fail. */
static bool has_trouble(void)
{
	MK_SEGMENTS_EACH(g, &j->segments) {
		if (atomic_load(&g->state) == MK_SEGMENT_USED && atomic_load(&g->is_suspect) &&
		    !atomic_load(&g->is_moved) && !atomic_load(&j->logs[g->worker].is_lost))
			return true;
	}
	return needy() != NULL;
}

/* Under lock. until 0 = for ever. */
static void sleep_until(mk_usec until)
{
	struct timespec ts = { until / 1000000, until % 1000000 * 1000 };

	if (until == 0)
		pthread_cond_wait(&j->wake, &j->lock);
	else
		pthread_cond_timedwait(&j->wake, &j->lock, &ts);
}

bool mk_journal_is_busy(mk_usec now)
{
	return atomic_load(&j->round_acks) >= MANY_ACKS &&
		now - atomic_load(&j->round_end) < j->ack_delay_usec;
}

static mk_usec late_round_at(void)
{
	mk_usec since = atomic_load(&j->late_since);

	/* In a cluster, other nodes and their clients wait for this sync too. */
	if (mk_cluster != NULL || !mk_journal_is_busy(since))
		return since + j->short_delay_usec;
	return since + j->ack_delay_usec;
}

/* A busy node asks for a round after each short delay, by a timer that may be a little late. */
static mk_usec frequent_usec(void) { return j->short_delay_usec * (mk_cluster != NULL ? 17 : 16) / 16; }

void *mk_journal_sync_main(void *arg)
{
	mk_usec now, due, house_at = 0, late_at = 0, look_at = 0;
	bool more = false, is_wanted;

	(void)arg;
	pthread_mutex_lock(&j->lock);
	while (!j->is_stopping) {
		now = mk_now_usec();
		/* The first one after a pause goes at once; while they come thick and
		 * fast, one waits for the company of others. */
		due = atomic_load(&j->round_end) + j->sync_usec;
		if (due < atomic_load(&j->retry_at))
			due = atomic_load(&j->retry_at);
		if (!atomic_load(&j->wants_late_round))
			late_at = 0;
		else if (late_at == 0)
			late_at = late_round_at();
		is_wanted = atomic_load(&j->wants_round);
		if (!is_wanted && due < late_at)
			due = late_at;
		is_wanted |= late_at != 0;
		if (is_wanted && now >= due) {
			late_at = 0;
			/* While rounds are frequent, the next one comes before any late one is due. So the
			 * thread sets one timer, and is not woken for each request of a late round. */
			if (now - atomic_load(&j->round_end) < frequent_usec())
				look_at = now + frequent_usec();
			pthread_mutex_unlock(&j->lock);
			pthread_mutex_lock(&j->round);
			atomic_store(&busy_since, now);
			mk_journal_sync_round();
			atomic_store(&busy_since, 0);
			pthread_mutex_unlock(&j->round);
			pthread_mutex_lock(&j->lock);
		} else if (atomic_load(&j->wants_house) || more || (house_at != 0 && now >= house_at)) {
			pthread_mutex_unlock(&j->lock);
			pthread_mutex_lock(&j->round);
			atomic_store(&busy_since, now);
			more = keep_house();
			atomic_store(&busy_since, 0);
			house_at = has_trouble() ? mk_now_usec() + RETRY_USEC : 0;
			pthread_mutex_unlock(&j->round);
			pthread_mutex_lock(&j->lock);
		} else {
			mk_usec until = is_wanted ? due : look_at > now ? look_at : 0;

			if (house_at != 0 && (until == 0 || house_at < until))
				until = house_at;
			j->wakes_soon = until != 0 && until - now <= frequent_usec();
			sleep_until(until);
		}
	}
	pthread_mutex_unlock(&j->lock);
	return NULL;
}
