/* store/journal_sync.c - the journal's thread: rounds of syncs, and spare segments */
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
	mk_journal_count_error();
	mk_log(NULL, MK_ERROR, "a journal file can't be synced: its stanzas are copied to another",
	       "file=%s/%s error=%s", j->segments.dir, g->name, strerror(error));
	atomic_store(&g->is_suspect, true);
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
	if (acks >= MANY_ACKS)
		atomic_store(&j->has_many_senders, true);
	if (now - window.since <= j->ack_delay_usec)
		return;
	atomic_store(&j->round_acks, (unsigned)(window.acks * j->ack_delay_usec / (now - window.since)));
	if (atomic_load(&j->round_acks) < MANY_ACKS)
		atomic_store(&j->has_many_senders, false);
	window.since = now;
	window.acks = 0;
}

/* Under round. */
void mk_journal_sync_round(void)
{
	bool ok = true, any_moved = false, any_suspect = false, any_synced = false, all_ok;
	mk_usec began = mk_now_usec();
	unsigned acks = 0;
	int error;

	atomic_store(&j->wants_round, false);
	atomic_store(&j->wants_late_round, false);
	for (unsigned i = 0; i < j->workers; i++)
		acks += atomic_exchange(&j->logs[i].acks, 0);
	note_acks(acks, began);
	mk_journal_replaced_take();
	/* Positions first, then what is dirty: all that they stand for is synced then. */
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
	all_ok = ok && !any_suspect && !mk_journal_has_suspects();
	atomic_fetch_add(&j->good_rounds, all_ok);
	for (unsigned i = 0; i < j->workers; i++) {
		struct log *l = &j->logs[i];

		if (all_ok)
			atomic_store(&l->synced, l->round_position);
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

/* Not one that a full disk has made small. */
static bool is_reusable(const struct mk_segment *g)
{
	return !atomic_load(&g->is_torn) && !g->is_loaded && !g->is_dropped &&
	       g->bytes == j->segments.segment_bytes;
}

/* Of a moved segment: its copies are synced, or none of its records has ever counted as durable. Otherwise a
 * disk that goes on failing would fill the journal with copies. */
static bool may_go(const struct mk_segment *g)
{
	uint64_t good_rounds = atomic_load(&j->good_rounds);

	return g->moved_at < good_rounds || (!g->is_loaded && g->begun_at == good_rounds);
}

/* Segments that nobody is tied to, and files whose records have been moved. */
static void sweep(void)
{
	MK_SEGMENTS_EACH(g, &j->segments) {
		if (atomic_load(&g->state) != MK_SEGMENT_USED)
			continue;
		if (atomic_load(&g->is_moved)) {
			/* The replay reads the records where they were loaded. */
			if (may_go(g) && j->live == NULL)
				mk_segment_drop(&j->segments, g);
			if (atomic_load(&g->live) == 0)
				mk_segment_free(&j->segments, g);
		} else if (atomic_load(&g->live) == 0 && !atomic_load(&g->is_suspect)) {
			if (!mk_journal_needs_spare() || !is_reusable(g) || mk_journal_give_spare(g) < 0)
				mk_segment_free(&j->segments, g);
		}
	}
}

static void make_spare(void)
{
	struct mk_segment *g;
	int r = 0;

	if (!mk_journal_needs_spare() || mk_now_usec() < atomic_load(&j->retry_at))
		return;
	g = mk_segment_new(&j->segments, j->segments.segment_bytes, j->segments.max_bytes, &r);
	if (g != NULL && (r = mk_journal_give_spare(g)) < 0)
		mk_segment_free(&j->segments, g);
	if (r == -MK_EIO) {
		if (g != NULL)
			mk_journal_count_error();
		atomic_store(&j->retry_at, mk_now_usec() + RETRY_USEC);
	}
}

/* Under round. true: call again soon. */
static bool keep_house(void)
{
	bool more;

	atomic_store(&j->wants_house, false);
	if (atomic_load(&j->is_lent))
		return mk_journal_move_some();
	sweep();
	make_spare();
	more = mk_journal_move_some();
	atomic_store(&j->is_starved, mk_journal_needs_spare() && !mk_segments_has_room(&j->segments));
	return more;
}

/* ---- the sync thread ---------------------------------------------------------------- */

/* Under round. */
static bool has_trouble(void)
{
	return (mk_journal_has_suspects() && !j->is_lost) || mk_journal_needs_spare();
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
	/* The group commits of a busy node are a whole ack_delay apart, and their timer may be late. */
	return atomic_load(&j->round_acks) >= MANY_ACKS &&
		now - atomic_load(&j->round_end) < j->ack_delay_usec * (mk_cluster != NULL ? 2 : 1);
}

bool mk_journal_takes_whole_delay(mk_usec now)
{
	return mk_journal_is_busy(now) && (mk_cluster == NULL || atomic_load(&j->has_many_senders));
}

static mk_usec late_round_at(void)
{
	mk_usec since = atomic_load(&j->late_since);

	return since + (mk_journal_takes_whole_delay(since) ? j->ack_delay_usec : j->short_delay_usec);
}

/* A busy node asks for a round after each short delay, by a timer that may be a little late. */
static mk_usec frequent_usec(void) { return j->short_delay_usec * (mk_cluster != NULL ? 17 : 16) / 16; }

void *mk_journal_sync_main(void *)
{
	mk_usec now, due, house_at = 0, late_at = 0, look_at = 0;
	bool more = false, had_round = false, is_wanted, is_house_due;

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
		is_house_due = atomic_load(&j->wants_house) || more || (house_at != 0 && now >= house_at);
		/* They take turns, or rounds without a pause would leave the workers without a spare. */
		had_round = is_wanted && now >= due && !(had_round && is_house_due);
		if (had_round) {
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
		} else if (is_house_due) {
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
