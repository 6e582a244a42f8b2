/*
 * store/append.c - write-behind: rows of inline code, written in batches
 *
 * mk_append runs on workers and only copies the row into its backend's list.
 * One thread per backend takes what has gathered while the last batch was
 * committed, and for storage.append_wait from the first row on: rows of the same
 * users share the pages of a database, so that of a batch of thousands each
 * costs a fraction of what it costs alone. Who wants to read what was appended
 * (mk_append_wait) ends the wait. A row pins its stanza's journal record
 * until it is durable (xml/pin.h): a crash
 * replays it, and the same key again is left as it is. A row stays queued, in
 * its order, for as long as the backend fails. The values of a late row
 * (mk_append_late_for) are made when that thread takes it. For a large batch it gets help (writers.h).
 *
 * Rows of mk_append_deferred take the same way, but that thread then sets them aside (deferred.h). It writes
 * a partition when a call needs it, and all of them after storage.archive_wait or when they are too many.
 *
 * Senders wait (admission.h) when too many rows are queued, or when these take too
 * much memory. When memory runs short, senders of large stanzas wait first.
 *
 * Rows also stay queued while the backend is full. A flush lets them use its reserve (meerkat/full.h).
 */
#include "store/deferred.h"

#include <meerkat/admission.h>
#include <meerkat/backoff.h>
#include <time.h>

#include "base/cluster_ops.h"
#include "store/admission.h"
#include "store/call_size.h"
#include "store/journal.h"
#include "store/lag.h"
#include "store/reserve.h"
#include "store/overdue.h"
#include "store/postponed.h"
#include "store/split.h"
#include "store/tombstone.h"
#include "store/writers.h"
#include "xml/stanza.h"
#include "base/assert.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/metric.h"
#include "loop/budget.h"
#include "loop/cause.h"
#include "loop/job_wait.h"
#include "store/batched.h"
#include "base/ban.h"

#define APPEND_BATCH   MK_CALL_ROWS_MAX
#define SWEEP_BATCH    1000            /* other writes wait for the database meanwhile */
#define LIMITED_BATCH  (2 << 20)       /* bytes; a size limit is checked between batches */
#define DEFERRED_BYTES (32 << 20)      /* at most                           */
#define JOURNAL_USEC   (500 * 1000)    /* between checks whether deferred rows fill the journal */
#define BLOCK_SIZE     (64 << 10)      /* of rows of one thread             */
#define APPEND_BACKOFF_MIN 50          /* ms                                */
#define APPEND_BACKOFF_MAX (2 * 1000)  /* ms                                */
#define WAIT_MAX       (10 * 1000)     /* ms, of mk_append_wait             */
#define WAIT_SLICE     100             /* ms, until it looks at the breaker */
#define WAIT_ASIDE     10              /* ms, until another thread runs the pool's next jobs */
#define LAG_REFUSED    (2 * 1000)      /* ms; a wait that can't step aside then fails */
/* Above half of the memory, who sends waits unless this many stanzas of that size fit. */
#define ROOM_FOR       1024
/* After a queue of this size memory is given back to the system, so long after it. */
#define TRIM_BYTES     (16 << 20)
#define TRIM_USEC      (5 * 1000000)
/* Blocks that wait to be filled again; more are given back. */
#define SPARES_MAX     256

/* Rows of one thread, one behind the other; goes when all of them are gone. */
struct mk_append_block {
	_Atomic uint32_t users;        /* rows, and the thread that fills it    */
	uint32_t size, used;
	_Alignas(16) char data[];
};
static _Thread_local struct mk_append_block *filling;
/* Freed, for the next that needs one; the data of each points to the next. */
static struct {
	pthread_mutex_t lock;
	struct mk_append_block *first;
	unsigned n;
} spares = { PTHREAD_MUTEX_INITIALIZER, NULL, 0 };
static pthread_key_t filling_key;      /* lets it go with its thread            */
static pthread_once_t filling_once = PTHREAD_ONCE_INIT;

/* Of a row whose values are made when it is taken; lies behind them. */
struct mk_append_late {
	void (*fill)(void *data, struct mk_value *row);
	void (*free)(void *data);
	void *data;
};

/* Of a row of mk_append_watched; lies behind its values. */
struct mk_append_watch {
	mk_append_watch_fn *fn;
	_Alignas(8) char data[];
};

static struct mk_append_late *late_of(const struct mk_append_row *row)
{
	return row->is_watched ? NULL : row->late;
}

/* Each stanza reads this, which seldom changes, and the queues' counters only while it is set. */
static _Atomic bool may_be_crowded;
static _Atomic int64_t deferred, deferred_bytes;       /* a part of the queued rows */
static int64_t queue_limit = 200000, bytes_limit = INT64_MAX, gather_ms;
static int64_t defer_ms, defer_rows, defer_bytes;      /* a sweep begins at any of these */
static _Atomic bool has_watched_rows;  /* ever; spares other servers a pass over each batch */
static uint32_t metric_bytes;
uint32_t mk_append_metric_held_back;

static void metrics_read(void *arg)
{
	(void)arg;
	mk_metric_set(metric_bytes, mk_append_queued_bytes());
}

static int64_t least(int64_t a, int64_t b) { return a < b ? a : b; }

void mk_append_open(const struct mk_config *c)
{
	static bool is_made;

	queue_limit = c->append_queue > 0 ? c->append_queue : 200000;
	bytes_limit = least(c->append_memory > 0 ? c->append_memory : INT64_MAX, mk_memory_limit() / 8);
	gather_ms = c->append_wait_ms;
	/* Other nodes read the database, and can't ask for the rows that wait here. */
	defer_ms = c->cluster.name == NULL && c->archive_wait_ms > gather_ms ? c->archive_wait_ms : 0;
	/* Far below the limits at which senders wait. */
	defer_rows = least(APPEND_BATCH, queue_limit / 4);
	defer_bytes = least(DEFERRED_BYTES, bytes_limit / 8);
	if (c->journal_max > 0)
		defer_bytes = least(defer_bytes, c->journal_max / 8);
	metric_bytes = mk_metric_id("meerkat_storage_append_bytes",
		"Memory of rows that wait for write-behind", MK_GAUGE, NULL);
	mk_append_metric_held_back = mk_metric_id("meerkat_storage_append_held_back_total",
		"Times a sender had to wait because too much waited for write-behind", MK_COUNTER, NULL);
	if (!is_made)
		mk_metric_on_read(metrics_read, NULL);
	is_made = true;
}

/* In quarters of the limits. */
enum { CROWDED = 2, FULL = 4, RESERVE_USED = 5 };

static bool has_reached(int quarters)
{
	struct mk_append_load load = mk_append_queues_load();

	return load.rows >= queue_limit * quarters / 4 || load.bytes >= bytes_limit / 4 * quarters;
}

/* After each change of a queue. The second test also covers rows that come during the first. */
static void note_crowding(void)
{
	if (may_be_crowded && !has_reached(CROWDED))
		may_be_crowded = false;
	if (!may_be_crowded && has_reached(CROWDED)) {
		mk_admission_note_crowded();
		may_be_crowded = true;
	}
}

bool mk_append_full(void)
{
	return may_be_crowded && has_reached(FULL);
}

bool mk_append_is_overfull(void)
{
	struct mk_append_load load = mk_append_queues_load();

	return load.rows / 2 >= queue_limit || load.bytes / 2 >= bytes_limit;
}

bool mk_append_is_crowded(void)
{
	return may_be_crowded && has_reached(CROWDED);
}

bool mk_append_has_reserve(void) { return !has_reached(RESERVE_USED); }

int64_t mk_append_limit(void) { return bytes_limit; }

int64_t mk_append_weight(size_t bytes)
{
	return (int64_t)bytes > bytes_limit / queue_limit ? (int64_t)bytes : bytes_limit / queue_limit;
}

bool mk_append_has_room(size_t bytes)
{
	int64_t left = bytes_limit - mk_append_queued_bytes();

	return !mk_append_full() && (left > bytes_limit / 2 || left / ROOM_FOR > (int64_t)bytes);
}

int64_t mk_append_queued_bytes(void)
{
	return mk_append_queues_load().bytes;
}

unsigned mk_append_queued(void)
{
	return (unsigned)mk_append_queues_load().rows;
}

void mk_append_backlog(int64_t *rows_out, int64_t *bytes_out)
{
	*rows_out = mk_append_queued() - atomic_load(&deferred);
	*bytes_out = mk_append_queued_bytes() - atomic_load(&deferred_bytes);
}

/* Adds the deferred ones of n rows to the counters, or with sign -1 subtracts them. */
static void count_deferred(struct mk_append_row *const *rows, unsigned n, int sign)
{
	int64_t count = 0, bytes = 0;

	for (unsigned i = 0; i < n; i++)
		if (rows[i]->was_deferred) {
			count++;
			bytes += rows[i]->bytes;
		}
	atomic_fetch_add(&deferred, sign * count);
	atomic_fetch_add(&deferred_bytes, sign * bytes);
}

static struct mk_append_block **next_spare(struct mk_append_block *b)
{
	return (struct mk_append_block **)b->data;
}

static void block_release(void *block)
{
	struct mk_append_block *b = block;

	if (atomic_fetch_sub_explicit(&b->users, 1, memory_order_acq_rel) != 1)
		return;
	pthread_mutex_lock(&spares.lock);
	bool is_kept = b->size == BLOCK_SIZE && spares.n < least(SPARES_MAX, bytes_limit / 8 / BLOCK_SIZE);
	if (is_kept) {
		*next_spare(b) = spares.first;
		spares.first = b;
		spares.n++;
	}
	pthread_mutex_unlock(&spares.lock);
	if (!is_kept)
		mk_free(b);
}

static struct mk_append_block *spare_take(void)
{
	pthread_mutex_lock(&spares.lock);
	struct mk_append_block *b = spares.first;
	if (b != NULL) {
		spares.first = *next_spare(b);
		spares.n--;
	}
	pthread_mutex_unlock(&spares.lock);
	return b;
}

static void spares_free(void)
{
	struct mk_append_block *b;

	while ((b = spare_take()) != NULL)
		mk_free(b);
}

static void filling_init(void)
{
	if (pthread_key_create(&filling_key, block_release) != 0)
		mk_assert_failed("the process has no thread-specific key left", __FILE__, __LINE__);
}

static struct mk_append_block *block_new(size_t size)
{
	struct mk_append_block *b = size == BLOCK_SIZE ? spare_take() : NULL;

	if (b == NULL)
		b = mk_realloc(NULL, sizeof *b + size);
	atomic_init(&b->users, 1);
	b->size = (uint32_t)size;
	b->used = 0;
	return b;
}

/* Rows are made on one thread and freed on another, thousands at a time: by themselves
 * each would take and give back the allocator's locks. */
static struct mk_append_row *row_new(size_t bytes)
{
	struct mk_append_block *b = filling;
	struct mk_append_row *row;

	bytes = (bytes + 15) & ~(size_t)15;
	if (bytes > BLOCK_SIZE / 4) {
		b = block_new(bytes);
	} else {
		if (b == NULL || b->size - b->used < bytes) {
			pthread_once(&filling_once, filling_init);
			if (b != NULL)
				block_release(b);
			b = filling = block_new(BLOCK_SIZE);
			pthread_setspecific(filling_key, b);
		}
		atomic_fetch_add_explicit(&b->users, 1, memory_order_relaxed);
	}
	row = (struct mk_append_row *)(b->data + b->used);
	b->used += (uint32_t)bytes;
	*row = (struct mk_append_row){ .block = b };
	return row;
}

/* Leaves `extra` bytes free behind the values. */
static struct mk_append_row *row_copy(const struct mk_table_info *info, const struct mk_value *v,
	size_t extra)
{
	size_t bytes = sizeof(struct mk_append_row) + info->columns * sizeof *v + extra;

	for (uint32_t i = 0; i < info->columns; i++)
		bytes += mk_value_str(&v[i]).n;
	struct mk_append_row *row = row_new(bytes);
	char *p = (char *)&row->v[info->columns] + extra;
	for (uint32_t i = 0; i < info->columns; i++) {
		struct mk_str s = mk_value_str(&v[i]);
		row->v[i] = v[i];
		if (v[i].type != MK_TEXT && v[i].type != MK_BLOB)
			continue;
		if (s.n != 0)
			memcpy(p, s.p, s.n);
		row->v[i].as.b.p = p;
		p += s.n;
	}
	row->table = info->table;
	row->bytes = (uint32_t)bytes;
	return row;
}

/* Ties row to the stanza that it was made for. */
static void row_tie(struct mk_append_row *row, struct mk_stanza *s)
{
	if (s->awaited == MK_AWAITED_ROWS) {
		row->ticket = mk_stanza_ref(mk_stanza_ticket(s));
		/* The stanza waits with its rows then; the first one counts it. */
		if (atomic_load_explicit(&s->pin, memory_order_relaxed) == NULL)
			row->bytes += (uint32_t)mk_arena_bytes(s->arena);
	}
	row->pin = mk_stanza_pin(s);
	if (mk_cluster != NULL || __atomic_load_n(&s->uid, __ATOMIC_RELAXED) != 0)
		row->since = mk_stanza_since(s);
}

static void row_free(struct mk_append_row *row)
{
	if (row->ticket != NULL) {
		mk_stanza_ticket_done(row->ticket);
		mk_stanza_unref(&row->ticket);
	}
	if (late_of(row) != NULL)
		row->late->free(row->late->data);
	if (mk_append_pin_is_weak(row))
		mk_pin_drop_weak(&row->pin);
	else
		mk_pin_drop(&row->pin);
	block_release(row->block);
}

static void deadline(struct timespec *until, int64_t ms)
{
	clock_gettime(CLOCK_MONOTONIC, until);
	until->tv_sec += ms / 1000;
	until->tv_nsec += ms % 1000 * 1000000;
	if (until->tv_nsec >= 1000000000) {
		until->tv_sec++;
		until->tv_nsec -= 1000000000;
	}
}

/* Under the lock. */
static void wake_writer(struct mk_store_backend *b)
{
	if (atomic_exchange(&b->queue->is_watched, false))
		pthread_cond_signal(&b->append_wake);
}

/* Whether the writer need not wait for more. */
static bool is_enough(const struct mk_store_backend *b)
{
	uint64_t taken = b->queue->taken, waiting = b->queue->last - taken;

	return waiting >= APPEND_BATCH || b->queue->wanted > taken ||
		(int64_t)waiting * 4 >= queue_limit || b->queue->rows > b->queue->long_at ||
		mk_append_queued_bytes() >= bytes_limit / 4;
}

static void enqueue(struct mk_store_backend *b, struct mk_append_row *row)
{
	struct mk_append_queue *q = b->queue;
	bool is_awaited = row->ticket != NULL, is_first;
	const uint32_t bytes = row->bytes;     /* the writer may free a queued row      */

	if (MK_UNLIKELY(mk_cluster != NULL)) {
		row->queued_ms = (uint32_t)((mk_self != NULL ? mk_self->now : mk_now_usec()) / 1000);
		if (row->since == 0)
			row->since = mk_uid();
	}
	mk_metric_bump(b->metric_queued, 1);
	mk_budget_charge_rows(mk_cause, 1, row->bytes);
	is_first = mk_append_queue_add(q, &row->node, row->bytes);
	if (is_awaited)
		mk_append_queue_want(q, q->last);
	note_crowding();
	if (MK_UNLIKELY(may_be_crowded))
		mk_admission_charge(mk_cause, bytes);
	if (MK_UNLIKELY(q->rows > q->long_at))
		mk_admission_note_long(b);
	if (q->is_watched && (is_first || is_enough(b))) {
		pthread_mutex_lock(&b->append_lock);
		wake_writer(b);
		pthread_mutex_unlock(&b->append_lock);
	}
}

/* fn may be NULL. */
static inline void append(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_table *t,
	const struct mk_value *v, enum mk_replay replay, mk_append_watch_fn *fn, const void *data,
	size_t bytes)
{
	const struct mk_table_info *info = mk_table_find(t);

	if (info == NULL || !mk_values_ok(t, v, 0, info->columns)) {
		mk_log(i, MK_ERROR, "append refused", "table=%s reason=%s", t->name,
			info == NULL ? "it was not declared" : "the row does not fit the "
				"declaration");
		return;
	}
	struct mk_append_row *row = row_copy(info, v, fn != NULL ? sizeof *row->watch + bytes : 0);
	if (fn != NULL) {
		row->is_watched = true;
		row->watch = (struct mk_append_watch *)&row->v[info->columns];
		row->watch->fn = fn;
		if (bytes != 0)
			memcpy(row->watch->data, data, bytes);
	}
	row->has_event = ev != NULL;
	if (ev != NULL && ev->stanza != NULL)
		row_tie(row, ev->stanza);
	if (row->pin != NULL && row->ticket == NULL)
		row->replay = (uint8_t)replay;
	enqueue(info->backend, row);
}

void mk_append(struct mk_inst *i, const struct mk_ev_stanza *ev,
	const struct mk_table *t, const struct mk_value *v)
{
	append(i, ev, t, v, MK_REPLAY_NONE, NULL, NULL, 0);
}

void mk_append_deferred(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_table *t,
	const struct mk_value *row, enum mk_replay replay)
{
	append(i, ev, t, row, replay, NULL, NULL, 0);
}

void mk_append_watched(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_table *t,
	const struct mk_value *row, mk_append_watch_fn *fn, const void *data, size_t bytes)
{
	if (!atomic_load_explicit(&has_watched_rows, memory_order_relaxed))
		atomic_store(&has_watched_rows, true);
	append(i, ev, t, row, MK_REPLAY_NONE, fn, data, bytes);
}

void mk_append_late_for(struct mk_inst *i, int64_t uid, const struct mk_table *t, size_t bytes,
	void (*fill)(void *data, struct mk_value *row), void (*free)(void *data), void *data)
{
	const struct mk_table_info *info = mk_table_find(t);
	struct mk_append_row *row;

	if (info == NULL) {
		mk_log(i, MK_ERROR, "append refused", "table=%s reason=\"it was not declared\"", t->name);
		free(data);
		return;
	}
	row = row_new(sizeof *row + info->columns * sizeof *row->v + sizeof *row->late);
	row->table = info->table;
	row->bytes = (uint32_t)(sizeof *row + info->columns * sizeof *row->v + bytes);
	row->since = uid;
	row->late_since = mk_uid_at(mk_wall_ms());
	row->is_overdue = uid != 0 && uid <= mk_overdue_until;
	row->late = (struct mk_append_late *)&row->v[info->columns];
	*row->late = (struct mk_append_late){ .fill = fill, .free = free, .data = data };
	enqueue(info->backend, row);
}

/* The writer takes it: from now on it is as it is. */
static void late_make(struct mk_store_backend *b, struct mk_append_row *row)
{
	const struct mk_table_info *info = mk_table_find(row->table);

	memset(row->v, 0, info->columns * sizeof *row->v);
	row->late->fill(row->late->data, row->v);
	row->is_void = !mk_values_ok(row->table, row->v, 0, info->columns);
	if (row->is_void)
		mk_log(b->inst, MK_ERROR, "append refused", "table=%s reason=\"the row does not fit the "
			"declaration\"", row->table->name);
}

uint64_t mk_append_mark(const struct mk_table *t)
{
	const struct mk_table_info *info = mk_table_find(t);
	if (info == NULL)
		return 0;
	return atomic_load_explicit(&info->backend->queue->last, memory_order_acquire);
}

/* ---- waiting for rows ------------------------------------------------------------ */

/* Under the lock: the writer does not wait for more rows than these. is_flush: nor does it defer them. */
static void want(struct mk_store_backend *b, uint64_t mark, bool is_flush)
{
	mk_append_queue_want(b->queue, mark);
	if (is_flush && b->append_flush_wanted < mark)
		b->append_flush_wanted = mark;
	wake_writer(b);
}

/* Under the lock. */
static bool may_use_reserve(const struct mk_store_backend *b)
{
	return b->append_reserve_wanted > b->append_stored;
}

/* Lets the rows that are queued now use the reserve, until an attempt to do so fails. Returns their mark. */
static uint64_t want_reserve(struct mk_store_backend *b)
{
	pthread_mutex_lock(&b->append_lock);
	uint64_t mark = b->append_reserve_wanted = b->queue->last;
	if (may_use_reserve(b) && atomic_load(&b->is_full))
		pthread_cond_signal(&b->append_wake);  /* ends the pause after a refusal */
	pthread_mutex_unlock(&b->append_lock);
	return mark;
}

/* The result of a wait, for a call. Work that frees space goes ahead of rows that need this space. */
static enum mk_store_status unless_freeing(const struct mk_store_backend *b, enum mk_store_status s)
{
	if (s == MK_STORE_OK || mk_reserve_allowed() != MK_RESERVE_ALL || !mk_usage_is_full(b))
		return s;
	mk_reserve_flush_for_command();
	return MK_STORE_OK;
}

static _Thread_local bool waits_briefly;

void mk_append_wait_briefly(bool is_on) { waits_briefly = is_on; }

/* Under the lock: waits for the end of a batch, or a short while. False: the caller has to give up. */
static bool await_batch(struct mk_store_backend *b, mk_usec began, bool is_flush)
{
	bool is_long = mk_now_usec() >= began + WAIT_ASIDE * INT64_C(1000);
	bool is_lagging = mk_lag_of(b) > LAG_REFUSED * INT64_C(1000);
	struct timespec slice;

	/* Of one that is known to be away nobody waits: its threads are few. */
	if (atomic_load(&b->open_until) != 0 || (mk_usage_is_full(b) && !may_use_reserve(b)) ||
	    atomic_load(&b->is_read_only) || mk_now_usec() >= began + WAIT_MAX * INT64_C(1000))
		return false;
	if (waits_briefly && is_lagging && mk_append_is_crowded())
		return false;
	/* Logins need the same threads. A local database has one writer, which senders wait for instead. */
	if ((is_long || is_lagging) && mk_job_step_aside() == MK_ASIDE_AT_LIMIT && is_lagging && !is_flush &&
	    b->conns != NULL)
		return false;
	deadline(&slice, is_long ? WAIT_SLICE : WAIT_ASIDE);
	pthread_cond_timedwait(&b->append_written, &b->append_lock, &slice);
	return true;
}

/* is_flush: the rows up to mark must be in the database. Otherwise they may be deferred. */
static enum mk_store_status backend_wait(struct mk_store_backend *b, uint64_t mark, bool is_flush)
{
	_Atomic uint64_t *reached = is_flush ? &b->append_stored : &b->append_durable;
	bool may_wait = true;

	if (atomic_load_explicit(reached, memory_order_acquire) >= mark)
		return MK_STORE_OK;
	mk_usec began = mk_now_usec();
	pthread_mutex_lock(&b->append_lock);
	want(b, mark, is_flush);
	/* While only the writes hang, as behind a table lock, each read would hold a thread for WAIT_MAX. */
	uint64_t before = atomic_load(reached);
	while (may_wait && atomic_load(reached) < mark)
		may_wait = (is_flush || atomic_load(reached) >= b->append_overdue) &&
			await_batch(b, began, is_flush);
	if (!is_flush && mk_now_usec() >= began + WAIT_MAX * INT64_C(1000) && atomic_load(reached) == before)
		b->append_overdue = before + 1;
	pthread_mutex_unlock(&b->append_lock);
	return may_wait ? MK_STORE_OK : MK_STORE_RETRY;
}

enum mk_store_status mk_append_wait(struct mk_store *st, const struct mk_table *t,
	uint64_t mark)
{
	const struct mk_table_info *info = mk_table_find(t);

	MK_CHECK(st, MK_STORE_MAGIC);
	if (info == NULL)
		return MK_STORE_INVALID;
	uint64_t inherited = atomic_load(&info->backend->append_inherited);
	mk_reads_ahead_wait(st, mark > inherited ? mark : inherited);
	mk_batched_reads_wait(info->backend, mark > inherited ? mark : inherited);
	/* Deferred rows too: they name the tables of the old file, so no read would ask for them. */
	enum mk_store_status s = backend_wait(info->backend, inherited, info->backend->deferred != NULL);
	if (s == MK_STORE_OK)
		s = backend_wait(info->backend, mark, false);
	return unless_freeing(info->backend, s);
}

void mk_append_plugin_stopped(void)
{
	for (unsigned k = 0; k < mk_store_backend_count(); k++) {
		struct mk_store_backend *b = mk_store_backend_at(k);

		atomic_store(&b->append_inherited, atomic_load(&b->queue->last));
	}
	mk_append_hurry();
}

bool mk_append_defers(const struct mk_table_info *i)
{
	return i->backend->deferred != NULL && mk_deferred_has_table(i->backend->deferred, i->table);
}

enum mk_store_status mk_append_wait_partitions(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_value *const *keys, uint32_t n)
{
	struct mk_store_backend *b = i->backend;
	uint32_t wanted = 0;
	bool may_wait = true;

	if (b->probe != NULL && !st->is_writer && mk_postponed_affects(i, keys, n))
		return MK_STORE_RETRY;
	if (!mk_append_defers(i) || st->is_writer)
		return MK_STORE_OK;
	struct mk_deferred_wait *waits = mk_arena_alloc(st->arena, n * sizeof *waits + 1);
	for (uint32_t k = 0; k < n; k++)
		wanted += mk_deferred_want(b->deferred, i, keys[k], &waits[wanted]);
	if (wanted == 0)
		return MK_STORE_OK;
	mk_usec began = mk_now_usec();
	pthread_mutex_lock(&b->append_lock);
	b->append_has_reader = true;
	wake_writer(b);
	for (uint32_t k = 0; k < wanted; k++)
		while (may_wait && !mk_deferred_is_written(b->deferred, &waits[k]))
			may_wait = await_batch(b, began, false);
	pthread_mutex_unlock(&b->append_lock);
	return may_wait ? MK_STORE_OK : unless_freeing(b, MK_STORE_RETRY);
}

enum mk_store_status mk_append_wait_table(struct mk_store *st, const struct mk_table_info *i)
{
	if (!mk_append_defers(i) || st->is_writer)
		return MK_STORE_OK;
	return unless_freeing(i->backend,
		backend_wait(i->backend, atomic_load(&i->backend->append_durable), true));
}

static unsigned backends_seen(void)
{
	unsigned n = mk_store_backend_count();

	return n < MK_BACKENDS_SEEN ? n : MK_BACKENDS_SEEN;
}

void mk_append_point(struct mk_append_point *out)
{
	for (unsigned k = 0; k < backends_seen(); k++)
		out->last[k] = atomic_load(&mk_store_backend_at(k)->queue->last);
}

bool mk_append_is_past(const struct mk_append_point *p)
{
	for (unsigned k = 0; k < backends_seen(); k++)
		if (atomic_load(&mk_store_backend_at(k)->append_durable) < p->last[k])
			return false;
	return true;
}

bool mk_append_is_stored(const struct mk_append_point *p)
{
	for (unsigned k = 0; k < backends_seen(); k++)
		if (atomic_load(&mk_store_backend_at(k)->append_stored) < p->last[k])
			return false;
	return true;
}

static void hurry(bool is_flush)
{
	for (unsigned k = 0; k < mk_store_backend_count(); k++) {
		struct mk_store_backend *b = mk_store_backend_at(k);

		if (is_flush)
			want_reserve(b);
		pthread_mutex_lock(&b->append_lock);
		if (b->queue->last > b->append_stored)
			want(b, b->queue->last, is_flush);
		pthread_mutex_unlock(&b->append_lock);
	}
}

void mk_append_hurry(void) { hurry(true); }

void mk_append_hurry_backlog(void) { hurry(false); }

enum mk_store_status mk_append_flush(void)
{
	enum mk_store_status worst = MK_STORE_OK;

	for (unsigned k = 0; k < mk_store_backend_count(); k++) {
		struct mk_store_backend *b = mk_store_backend_at(k);
		uint64_t mark = want_reserve(b), before;
		enum mk_store_status s;

		/* The queue of a full backend can be long, so the time limit is for making progress. */
		do {
			before = atomic_load(&b->append_stored);
			s = backend_wait(b, mark, true);
		} while (s != MK_STORE_OK && mk_usage_is_full(b) && atomic_load(&b->append_stored) > before);
		if (s != MK_STORE_OK)
			worst = s;
	}
	return worst;
}

enum mk_store_status mk_append_flush_all(const struct mk_jid *about)
{
	enum mk_store_status s = mk_append_flush();

	return s != MK_STORE_OK || mk_cluster == NULL || mk_cluster->flush_nodes(about) ? s
		: MK_STORE_RETRY;
}

/* ---- the writer ----------------------------------------------------------------- */

struct freeing { struct mk_append_row **rows; _Atomic int64_t bytes; };

/* Leaves the late rows whose functions need the backend's own thread, and clears the others' places. */
static void free_range(void *arg, unsigned first, unsigned end)
{
	struct freeing *f = arg;
	struct mk_append_row **rows = f->rows;
	int64_t bytes = 0;

	for (unsigned i = first; i < end; i++) {
		/* They have left the processor's cache long ago. */
		if (i + 8 < end) {
			mk_prefetch(rows[i + 8], sizeof **rows);
			mk_prefetch(rows[i + 4]->pin, 1);
		}
		bytes += (int64_t)rows[i]->bytes;
		if (late_of(rows[i]) == NULL || mk_split_is_independent(rows[i]->table)) {
			row_free(rows[i]);
			rows[i] = NULL;
		}
	}
	f->bytes += bytes;
}

static void rows_free(struct mk_store_backend *b, struct mk_writers *ws, struct mk_append_row **rows,
	unsigned n)
{
	struct freeing f = { .rows = rows };

	mk_writers_each(ws, n, free_range, &f);
	for (unsigned i = 0; i < n; i++)
		if (rows[i] != NULL)
			row_free(rows[i]);
	mk_append_queue_release(b->queue, n, f.bytes);
	note_crowding();
	mk_metric_bump(b->metric_queued, -(int64_t)n);
}

/* Shows the watched rows to their functions, each function's together. False: the batch has to be
 * attempted again. */
static bool batch_show(struct mk_store *st, struct mk_append_row **rows, unsigned n,
	enum mk_append_stage stage)
{
	enum mk_store_status s = MK_STORE_OK;
	struct mk_appended *shown = NULL;
	bool *is_shown = NULL, has_failed = false;

	for (unsigned first = 0; first < n && !has_failed; first++) {
		uint32_t m = 0;

		if (!rows[first]->is_watched || (is_shown != NULL && is_shown[first]))
			continue;
		if (shown == NULL) {
			shown = mk_alloc(n * sizeof *shown);
			is_shown = mk_alloc(n * sizeof *is_shown);
		}
		for (unsigned k = first; k < n; k++)
			if (rows[k]->is_watched && rows[k]->watch->fn == rows[first]->watch->fn) {
				shown[m++] = (struct mk_appended){ rows[k]->v, rows[k]->watch->data };
				is_shown[k] = true;
			}
		s = rows[first]->watch->fn(st, shown, m, stage);
		has_failed = s == MK_STORE_RETRY || s == MK_STORE_UNCERTAIN;
		mk_store_job_end(st);
	}
	mk_free(is_shown);
	mk_free(shown);
	return !has_failed;
}

static bool batch_attempt(struct mk_store *st, struct mk_store_backend *b, struct mk_writers *ws,
	struct mk_append_row **rows, unsigned n)
{
	/* The old version of a plugin may have kept an order that the new one does not declare. */
	bool may_split = atomic_load(&b->append_durable) >= atomic_load(&b->append_inherited);
	enum mk_append_stage stage = b->append_may_be_written ? MK_APPEND_UNCERTAIN : MK_APPEND_UNWRITTEN;
	bool is_watched = atomic_load_explicit(&has_watched_rows, memory_order_relaxed);

	/* On a single server an erasure waits for the queue, unless the backend is full. */
	if (b->append_was_full)
		b->append_stuck = atomic_load(&b->queue->last);
	bool may_be_overdue = mk_cluster != NULL || atomic_load(&b->append_stored) < b->append_stuck;
	for (unsigned k = 0; !may_be_overdue && k < n; k++)
		may_be_overdue = rows[k]->is_overdue;
	bool is_done = (!may_be_overdue || mk_overdue_check(st, rows, n, false)) &&
		(!is_watched || batch_show(st, rows, n, stage)) &&
		mk_writers_write(ws, st, rows, n, may_split) &&
		(!is_watched || batch_show(st, rows, n, MK_APPEND_WRITTEN)) &&
		(!may_be_overdue || mk_overdue_check(st, rows, n, true));

	b->append_was_full = !is_done && atomic_load(&b->is_full);
	return is_done;
}

/* The largest queue that a writer has seen, until its memory went back: what is kept for the
 * next rows, and then the allocator's, as what workers allocate and others free leaves holes
 * everywhere. */
struct peak { int64_t bytes; mk_usec at; };

static void peak_see(struct peak *p)
{
	int64_t now = mk_append_queued_bytes();

	if (now < p->bytes / 4 * 3)
		return;
	p->bytes = now > p->bytes ? now : p->bytes;
	p->at = mk_now_usec();
}

/* Without the lock. */
static void peak_end(struct peak *p)
{
	if (p->bytes == 0 || mk_now_usec() < p->at + TRIM_USEC)
		return;
	spares_free();
	if (p->bytes >= TRIM_BYTES)
		mk_memory_trim(p->bytes);
	p->bytes = 0;
}

/* The state of a backend's writing thread. */
struct writer {
	struct mk_store_backend *b;
	struct mk_writers *writers;
	mk_usec queue_since;           /* the queue has no older row; 0: it was seen empty */
	struct mk_append_batch late;   /* rows that any thread may make         */
	struct mk_list taken;          /* out of the queue all at once          */
	struct mk_append_batch arrived, batch;
	uint64_t handled;              /* rows ever put into a batch or deferred */
	uint64_t flush_wanted;         /* copy of the backend's                 */
	uint64_t sweep_mark;           /* handled, when the last sweep began    */
	/* Since the oldest row that waits for the next sweep. All rows count, also those that are written
	 * already, because they share their blocks with deferred ones. */
	struct { int64_t rows, bytes; mk_usec until; } deferring;
	struct mk_postponed postponed;
	struct peak peak;
	bool stop;
};

#define NEVER INT64_MAX

static bool has_deferred(const struct writer *w)
{
	return w->b->deferred != NULL && mk_deferred_has_waiting(w->b->deferred);
}

static bool is_sweeping(const struct writer *w)
{
	return w->b->deferred != NULL && mk_deferred_is_sweeping(w->b->deferred);
}

/* Under the lock: whether there is work, apart from the queue. */
static bool has_work(const struct writer *w)
{
	const struct mk_store_backend *b = w->b;

	return !mk_list_empty(&w->taken) || b->append_stop || b->append_has_reader || is_sweeping(w) ||
		(has_deferred(w) && b->append_flush_wanted > b->append_stored);
}

/* When to check the deferred rows again, or to give memory back. */
static mk_usec next_check(const struct writer *w, mk_usec now)
{
	if (w->postponed.rows.n != 0)
		return w->postponed.due;
	if (has_deferred(w))
		return least(w->deferring.until, now + JOURNAL_USEC);
	return w->peak.bytes != 0 ? w->peak.at + TRIM_USEC : NEVER;
}

/* Waits until there may be work. Takes the queue when it is long enough, or at *gather_until. */
static void await_work(struct writer *w, mk_usec *gather_until)
{
	struct mk_store_backend *b = w->b;
	mk_usec now = mk_now_usec(), check = next_check(w, now);
	struct timespec until;

	pthread_mutex_lock(&b->append_lock);
	for (;; now = mk_now_usec()) {
		/* Set before the queue is read, so a thread that adds a row afterwards sees it. */
		b->queue->is_watched = true;
		bool has_rows = b->queue->newest != NULL;

		if (!has_rows || w->queue_since == 0)
			w->queue_since = has_rows ? now : 0;
		/* A database server need not rest after a long batch. A local one gains by larger batches. */
		if (has_rows && *gather_until == NEVER)
			*gather_until = (b->conns != NULL ? w->queue_since : now) + gather_ms * 1000;
		if (has_rows && mk_list_empty(&w->taken) &&
		    (is_enough(b) || b->append_stop || now >= *gather_until)) {
			b->queue->is_watched = false;  /* or workers would wait for the lock meanwhile */
			mk_append_queue_take(b->queue, &w->taken);
			*gather_until = NEVER;
			b->append_since = w->queue_since;
			w->queue_since = now;
		}
		if (has_work(w) || now >= check)
			break;
		if (least(check, *gather_until) == NEVER) {
			pthread_cond_wait(&b->append_wake, &b->append_lock);
		} else {
			deadline(&until, (least(check, *gather_until) - now + 999) / 1000);
			pthread_cond_timedwait(&b->append_wake, &b->append_lock, &until);
		}
	}
	b->queue->is_watched = b->append_has_reader = false;
	w->flush_wanted = b->append_flush_wanted;
	w->stop = b->append_stop;
	pthread_mutex_unlock(&b->append_lock);
}

static void make_range(void *arg, unsigned first, unsigned end)
{
	const struct writer *w = arg;

	for (unsigned k = first; k < end; k++)
		late_make(w->b, w->late.rows[k]);
}

/* Moves the next rows that were taken out of the queue to `to`. Returns their memory. */
static int64_t rows_take(struct writer *w, struct mk_append_batch *to)
{
	struct mk_list *node;
	bool is_limited = w->b->be->usage != NULL && w->b->deferred == NULL;
	int64_t bytes = 0, max_bytes = is_limited ? LIMITED_BATCH : INT64_MAX;
	struct mk_batch_limits left = mk_writers_limits(w->writers);

	w->late.n = 0;
	while (to->n < left.rows && left.ordered > 0 && bytes < max_bytes &&
	       (node = mk_list_pop(&w->taken)) != NULL) {
		struct mk_append_row *row = MK_CONTAINER(node, struct mk_append_row, node);
		bool is_independent = mk_split_is_independent(row->table);

		if (late_of(row) != NULL && is_independent)
			mk_append_batch_add(&w->late, row);
		else if (late_of(row) != NULL)
			late_make(w->b, row);
		left.ordered -= !is_independent;
		bytes += row->bytes;
		mk_append_batch_add(to, row);
	}
	mk_writers_each(w->writers, w->late.n, make_range, w);
	w->handled += to->n;
	return bytes;
}

static bool is_sweep_due(const struct writer *w)
{
	return w->stop || w->flush_wanted > atomic_load(&w->b->append_stored) ||
		w->deferring.rows >= defer_rows || w->deferring.bytes >= defer_bytes ||
		mk_now_usec() >= w->deferring.until || mk_journal_full();
}

/* Chooses the rows that are written next. */
static void batch_make(struct writer *w)
{
	struct mk_deferred *d = w->b->deferred;

	w->batch.n = w->arrived.n = 0;
	if (d == NULL) {
		rows_take(w, &w->batch);
		return;
	}
	if (!has_deferred(w)) {
		w->deferring.rows = w->deferring.bytes = 0;
		w->deferring.until = mk_now_usec() + (defer_ms - gather_ms) * 1000;
	}
	w->deferring.bytes += rows_take(w, &w->arrived);
	w->deferring.rows += w->arrived.n;
	/* At saturation each batch is large enough as it is. */
	if (!has_deferred(w) && !is_sweeping(w) && is_sweep_due(w)) {
		struct mk_append_batch empty = w->batch;

		w->batch = w->arrived;
		w->arrived = empty;
		return;
	}
	mk_deferred_add(d, w->arrived.rows, w->arrived.n, &w->batch);
	count_deferred(w->arrived.rows, w->arrived.n, 1);
	mk_deferred_take_wanted(d, &w->batch);
	if (has_deferred(w) && !is_sweeping(w) && is_sweep_due(w)) {
		mk_deferred_begin_sweep(d);
		w->sweep_mark = w->handled;
	}
	/* At least as many as have arrived, so that the sweep ends under any load. */
	mk_deferred_take_swept(d, w->arrived.n > SWEEP_BATCH ? w->arrived.n : SWEEP_BATCH, &w->batch);
}

static void batch_done(struct writer *w)
{
	struct mk_store_backend *b = w->b;

	if (b->deferred != NULL && atomic_load(&deferred) != 0)
		count_deferred(w->batch.rows, w->batch.n, -1);
	mk_postponed_release(&w->batch);
	rows_free(b, w->writers, w->batch.rows, w->batch.n);
	if (b->deferred != NULL)
		mk_deferred_written(b->deferred);
	pthread_mutex_lock(&b->append_lock);
	if (!is_sweeping(w) && !has_deferred(w))
		w->sweep_mark = w->handled;
	if (!is_sweeping(w) && w->postponed.rows.n == 0)
		atomic_store(&b->append_stored, w->sweep_mark);
	atomic_store(&b->append_durable, w->handled);
	pthread_cond_broadcast(&b->append_written);
	pthread_mutex_unlock(&b->append_lock);
	if (mk_list_empty(&w->taken))
		b->append_since = b->queue->newest != NULL ? w->queue_since : 0;
	mk_admission_batch_ended(b, w->batch.n, w->postponed.rows.n);
	mk_lag_note(b, false);
}

/* Like deferred rows, postponed ones are no backlog for which senders are slowed down. */
static void count_postponed(const struct writer *w, int64_t sign)
{
	atomic_fetch_add(&deferred, sign * w->postponed.rows.n);
	atomic_fetch_add(&deferred_bytes, sign * w->postponed.bytes);
}

/* failures: of the attempts to write this batch. */
static void batch_postpone(struct writer *w, struct mk_store *st, unsigned failures)
{
	if (w->b->probe == NULL || (failures == 0 && w->postponed.rows.n == 0))
		return;
	w->postponed.covers_owners |= failures > 2;
	if (failures != 0 || w->stop)
		w->postponed.due = 0;
	count_postponed(w, -1);
	if (mk_postponed_exchange(&w->postponed, st, w->b, &w->batch) != 0)
		w->b->append_may_be_written = true;
	count_postponed(w, 1);
}

/* batch_attempt, with the reserve if somebody has asked for it. */
static bool writer_attempt(struct writer *w, struct mk_store *st)
{
	struct mk_store_backend *b = w->b;

	pthread_mutex_lock(&b->append_lock);
	bool has_reserve = w->stop || may_use_reserve(b);
	pthread_mutex_unlock(&b->append_lock);
	mk_reserve_for_batch(has_reserve);
	if (batch_attempt(st, b, w->writers, w->batch.rows, w->batch.n))
		return true;
	mk_lag_note(b, true);
	mk_admission_batch_failed(b);
	if (has_reserve && mk_usage_is_full(b)) {
		pthread_mutex_lock(&b->append_lock);
		b->append_reserve_wanted = 0;
		pthread_cond_broadcast(&b->append_written);
		pthread_mutex_unlock(&b->append_lock);
	}
	return false;
}

static bool answers(const struct mk_store_backend *b) { return atomic_load(&b->open_until) == 0; }

/* True: it is time to stop. is_over may be NULL; it is called under the lock, and ends the wait. */
static bool wait_ms(struct mk_store_backend *b, int64_t ms, bool (*is_over)(const struct mk_store_backend *b))
{
	struct timespec until;

	deadline(&until, ms);
	pthread_mutex_lock(&b->append_lock);
	while (!b->append_stop && !(is_over != NULL && is_over(b)) &&
	       pthread_cond_timedwait(&b->append_wake, &b->append_lock, &until) == 0)
		;
	bool stop = b->append_stop;
	pthread_mutex_unlock(&b->append_lock);
	return stop;
}

/* The pause after a failure ends early if its cause has. True: it is time to stop. */
static bool back_off(struct mk_store_backend *b, int64_t ms)
{
	const bool is_away = !answers(b);

	if (wait_ms(b, APPEND_BACKOFF_MIN, NULL))
		return true;
	ms -= APPEND_BACKOFF_MIN;
	return wait_ms(b, ms, atomic_load(&b->is_full) ? may_use_reserve : is_away ? answers : NULL);
}

static void *writer(void *arg)
{
	struct writer w = { .b = arg, .writers = mk_writers_new(arg) };
	struct mk_store_backend *b = arg;
	struct mk_store *st = mk_store_new();
	mk_usec gather_until = NEVER;
	bool gave_up = false, is_last = false;
	unsigned lost = 0;

	st->is_writer = true;
	mk_list_init(&w.taken);
	while (!is_last) {
		int64_t delay = APPEND_BACKOFF_MIN;
		unsigned failures = 0;

		peak_end(&w.peak);
		await_work(&w, &gather_until);
		batch_make(&w);
		if (w.batch.n > 0)
			peak_see(&w.peak);
		b->append_may_be_written = false;
		if (!gave_up)
			batch_postpone(&w, st, 0);
		is_last = w.stop && w.batch.n == 0 && mk_list_empty(&w.taken) && b->queue->newest == NULL;
		if (mk_cluster != NULL && w.batch.n > 0 && !w.stop)
			mk_cluster->handover_await();
		mk_admission_batch_begins(b, w.batch.n, w.postponed.rows.n);
		while (w.batch.n > 0 && !gave_up && !writer_attempt(&w, st)) {
			gave_up = w.stop;
			if (!w.stop)
				w.stop = back_off(b, delay);
			delay = mk_backoff(delay, APPEND_BACKOFF_MAX, 1);
			if (!w.stop)
				batch_postpone(&w, st, ++failures);
		}
		lost += gave_up ? w.batch.n : 0;
		batch_done(&w);
	}
	lost += w.postponed.rows.n;
	count_postponed(&w, -1);
	mk_postponed_release(&w.postponed.rows);
	rows_free(b, w.writers, w.postponed.rows.rows, w.postponed.rows.n);
	mk_postponed_fini(&w.postponed);
	if (lost > 0)
		mk_log(b->inst, MK_WARN, "a backend did not answer at the end; the journal keeps "
			"its rows for the next start",
			"backend=%s rows=%u", b->name, lost);
	mk_writers_free(&w.writers);
	mk_free(w.late.rows);
	mk_free(w.arrived.rows);
	mk_free(w.batch.rows);
	mk_store_free(&st);
	mk_arena_thread_end();
	spares_free();
	return NULL;
}

int mk_append_start(struct mk_store_backend *b)
{
	pthread_condattr_t attr;

	pthread_mutex_init(&b->append_lock, NULL);
	pthread_condattr_init(&attr);
	pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
	pthread_cond_init(&b->append_wake, &attr);
	pthread_cond_init(&b->append_written, &attr);
	pthread_condattr_destroy(&attr);
	/* A database server outlives the journal's disk, and other programs read it. Memory gains nothing. */
	if (defer_ms > 0 && (b->be->caps & (MK_CAP_DURABLE | MK_CAP_SHARED)) == MK_CAP_DURABLE)
		b->deferred = mk_deferred_new();
	mk_admission_open(b);
	b->append_started = pthread_create(&b->append_thread, NULL, writer, b) == 0;
	if (!b->append_started)
		mk_deferred_free(&b->deferred);
	return b->append_started ? 0 : -MK_EIO;
}

void mk_append_stop(struct mk_store_backend *b)
{
	if (!b->append_started)
		return;
	pthread_mutex_lock(&b->append_lock);
	b->append_stop = true;
	pthread_cond_signal(&b->append_wake);
	pthread_mutex_unlock(&b->append_lock);
	pthread_join(b->append_thread, NULL);
	mk_deferred_free(&b->deferred);
	pthread_mutex_destroy(&b->append_lock);
	pthread_cond_destroy(&b->append_wake);
	pthread_cond_destroy(&b->append_written);
	b->append_started = false;
}
