/*
 * loop/cause.c - see cause.h
 *
 * An account has a record only while it has pending work.
 */
#include "loop/cause.h"

#include "base/assert.h"
#include "base/map.h"
#include "base/ban.h"

#define RIVALRY_USEC 1000000
#define JOBS_MAX 1024                  /* of one account, however wide its window has become */
#define BUCKETS 1024
#define SHARDS 64
#define USUAL_FAN_OUT 16               /* of a job; the window is in inverse proportion to more */
#define WINDOW_MIN 2

struct record {
	struct mk_map_node node;       /* by cause                              */
	unsigned pending, jobs;        /* jobs are part of pending              */
	unsigned widened;              /* the window after a stall              */
	bool has_progressed;
	struct mk_worker *worker;      /* waits with msg, or NULL               */
	struct mk_msg *msg;
};

_Thread_local uint64_t mk_cause;
_Thread_local unsigned mk_fan_out;

static struct shard {
	_Alignas(64) pthread_mutex_t lock;
	struct mk_map records;
} shards[SHARDS] = { [0 ... SHARDS - 1] = { .lock = PTHREAD_MUTEX_INITIALIZER } };
/* Written under a shard's lock, and read without it. */
static _Atomic unsigned records_in_bucket[BUCKETS];
/* Read for each stanza. A race between its writers can only make up or hide a rival for a moment. */
static struct {
	_Alignas(64) _Atomic uint64_t cause;
	_Atomic mk_usec at, other_at;  /* when it had work, and when another cause did */
} latest;
/* A decaying maximum. It outlives the records; accounts that share a bucket only get a narrower window. */
static _Atomic unsigned fan_out_in_bucket[BUCKETS];

/* The low bits of a cause choose its place in the map. */
static struct shard *shard_of(uint64_t cause) { return &shards[(cause >> 32) % SHARDS]; }
static void lock(uint64_t cause) { pthread_mutex_lock(&shard_of(cause)->lock); }
static void unlock(uint64_t cause) { pthread_mutex_unlock(&shard_of(cause)->lock); }

static struct record *find(uint64_t cause)
{
	struct mk_map_node *n = mk_map_find_hash(&shard_of(cause)->records, cause);

	return n != NULL ? MK_CONTAINER(n, struct record, node) : NULL;
}

static void note_activity(uint64_t cause)
{
	/* A note this recent already gives the same answers, and a write would slow all other workers. */
	mk_usec noted = latest.cause == cause ? latest.at : latest.other_at;

	if (noted != 0 && mk_self->now - noted < RIVALRY_USEC / 100)
		return;
	if (latest.cause != cause) {
		latest.other_at = latest.at;
		latest.cause = cause;
	}
	latest.at = mk_self->now;
}

bool mk_cause_has_rivals(uint64_t cause)
{
	mk_usec at = latest.cause == cause ? latest.other_at : latest.at;

	return at != 0 && (mk_self != NULL ? mk_self->now : mk_now_usec()) - at < RIVALRY_USEC;
}

void mk_cause_note_fan_out(uint64_t cause, unsigned fan_out)
{
	unsigned before = fan_out_in_bucket[cause % BUCKETS], decayed = before - before / 4;

	if (cause != 0 && (fan_out > USUAL_FAN_OUT || before > USUAL_FAN_OUT))
		fan_out_in_bucket[cause % BUCKETS] = fan_out > decayed ? fan_out : decayed;
}

static unsigned usual_window(uint64_t cause)
{
	unsigned window = mk_cause_has_rivals(cause) ? MK_WINDOW_SHARED : MK_WINDOW_ALONE;
	unsigned fan_out = fan_out_in_bucket[cause % BUCKETS];

	if (MK_LIKELY(fan_out <= USUAL_FAN_OUT))
		return window;
	window = window * USUAL_FAN_OUT / fan_out;
	return window > WINDOW_MIN ? window : WINDOW_MIN;
}

static unsigned window_of(const struct record *r)
{
	unsigned usual = usual_window(r->node.hash);

	return r->widened > usual ? r->widened : usual;
}

static unsigned room_of(const struct record *r)
{
	unsigned window = window_of(r);

	return r->pending < window && r->jobs < JOBS_MAX ? window - r->pending : 0;
}

static void wake_if_due(struct record *r)
{
	if (r->worker != NULL && r->pending <= window_of(r) / 2 && r->jobs < JOBS_MAX) {
		mk_worker_post(r->worker, r->msg);
		r->worker = NULL;
	}
}

void mk_cause_add(uint64_t cause, enum mk_pending kind)
{
	struct record *r;

	if (cause == 0)
		return;
	lock(cause);
	note_activity(cause);
	if ((r = find(cause)) == NULL) {
		r = mk_alloc(sizeof *r);
		mk_map_insert(&shard_of(cause)->records, &r->node, cause);
		records_in_bucket[cause % BUCKETS]++;
	}
	r->pending++;
	r->jobs += kind == MK_PENDING_JOB;
	unlock(cause);
}

void mk_cause_remove(uint64_t cause, enum mk_pending kind)
{
	struct record *r;

	if (cause == 0)
		return;
	lock(cause);
	r = find(cause);
	mk_assert(r != NULL);
	r->pending--;
	r->jobs -= kind == MK_PENDING_JOB;
	/* By 2, so that an account can't keep the wide window by refilling it. */
	r->widened = r->widened > 2 ? r->widened - 2 : 0;
	r->has_progressed = true;
	wake_if_due(r);
	if (r->pending == 0) {
		mk_map_remove(&shard_of(cause)->records, &r->node);
		mk_free(r);
		records_in_bucket[cause % BUCKETS]--;
	}
	unlock(cause);
}

bool mk_cause_has_pending(uint64_t cause)
{
	bool has;

	lock(cause);
	has = find(cause) != NULL;
	unlock(cause);
	return has;
}

unsigned mk_cause_room(uint64_t cause)
{
	unsigned room = usual_window(cause);
	const struct record *r;

	if (MK_LIKELY(records_in_bucket[cause % BUCKETS] == 0))
		return room;
	lock(cause);
	if ((r = find(cause)) != NULL)
		room = room_of(r);
	unlock(cause);
	return room;
}

bool mk_cause_wait(uint64_t cause, struct mk_msg *m)
{
	struct record *r;
	bool waits;

	lock(cause);
	r = find(cause);
	waits = r != NULL && room_of(r) == 0;
	if (waits) {
		mk_assert(r->worker == NULL);
		r->worker = mk_self;
		r->msg = m;
		r->has_progressed = false;
	}
	unlock(cause);
	return waits;
}

void mk_cause_cancel(uint64_t cause)
{
	struct record *r;

	lock(cause);
	if ((r = find(cause)) != NULL)
		r->worker = NULL;
	unlock(cause);
}

void mk_cause_check_progress(uint64_t cause)
{
	struct record *r;

	lock(cause);
	if ((r = find(cause)) != NULL) {
		if (!r->has_progressed)
			r->widened = 2 * r->pending;
		r->has_progressed = false;
		wake_if_due(r);
	}
	unlock(cause);
}
