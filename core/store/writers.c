/*
 * store/writers.c - see writers.h
 */
#include "store/writers.h"

#include "base/log.h"
#include "store/call_size.h"
#include "store/journal.h"
#include "store/reserve.h"
#include "store/split.h"
#include "base/ban.h"

#define WRITERS_MAX 32
#define BATCH_MAX (4 * MK_CALL_ROWS_MAX)
#define PART_NSEC INT64_C(100000000) /* of work, for each further connection  */
#define PART_ROWS 64                 /* at least                              */
/* Rows that one connection writes in this time keep their links, because a copy takes space for good. */
#define GROUP_NSEC INT64_C(400000000)
#define RANGE_ROWS 1024 /* at least, for a thread of mk_writers_each */

struct mk_writers {
	struct mk_store_backend *b;
	unsigned max;         /* threads that write, with the caller's */
	struct mk_pool *pool; /* the others; NULL if there are none    */
	bool has_failed;      /* the last attempt                      */
	/* under the lock */
	pthread_mutex_t lock;
	pthread_cond_t finished;
	unsigned running;
	struct mk_call_size size;
};

static int64_t least(int64_t a, int64_t b)
{
	return a < b ? a : b;
}
static int64_t most(int64_t a, int64_t b)
{
	return a > b ? a : b;
}

/* ---- threads ------------------------------------------------------------------------------- */

typedef void task_fn(struct mk_writers *ws, struct mk_store *st, void *arg, unsigned index);

struct task {
	struct mk_job job;
	struct mk_writers *ws;
	task_fn *fn;
	void *arg;
	unsigned index;
};

static void task_run(struct mk_job *j, void *st)
{
	const struct task *t = MK_CONTAINER(j, struct task, job);
	struct mk_writers *ws = t->ws;

	t->fn(ws, st, t->arg, t->index);
	pthread_mutex_lock(&ws->lock);
	if (--ws->running == 0)
		pthread_cond_signal(&ws->finished);
	pthread_mutex_unlock(&ws->lock);
}

/* Calls fn with each index below n, all at once. The caller's thread takes the first. */
static void run_together(struct mk_writers *ws, struct mk_store *st, unsigned n, task_fn *fn, void *arg)
{
	struct task tasks[WRITERS_MAX];

	ws->running = n - 1;
	for (unsigned k = 1; k < n; k++) {
		tasks[k] = (struct task){ .job.run = task_run, .ws = ws, .fn = fn, .arg = arg, .index = k };
		mk_pool_submit(ws->pool, &tasks[k].job);
	}
	fn(ws, st, arg, 0);
	pthread_mutex_lock(&ws->lock);
	while (ws->running != 0)
		pthread_cond_wait(&ws->finished, &ws->lock);
	pthread_mutex_unlock(&ws->lock);
}

struct ranges {
	mk_range_fn *fn;
	void *arg;
	uint64_t rows, n;
};

static void run_range(struct mk_writers *, struct mk_store *, void *arg, unsigned index)
{
	const struct ranges *r = arg;

	r->fn(r->arg, (unsigned)(r->rows * index / r->n), (unsigned)(r->rows * (index + 1) / r->n));
}

void mk_writers_each(struct mk_writers *ws, unsigned n, mk_range_fn *fn, void *arg)
{
	struct ranges r = { fn, arg, n, (uint64_t)least(ws->max, n / RANGE_ROWS) };

	if (r.n < 2)
		fn(arg, 0, n);
	else
		run_together(ws, NULL, (unsigned)r.n, run_range, &r);
}

static void *thread_init(void *)
{
	struct mk_store *st = mk_store_new();

	st->is_writer = st->is_further_writer = true;
	return st;
}

static void thread_fini(void *data)
{
	struct mk_store *st = data;

	mk_store_free(&st);
}

struct mk_writers *mk_writers_new(struct mk_store_backend *b)
{
	struct mk_writers *ws = mk_alloc(sizeof *ws);
	struct mk_buf name = { 0 };

	ws->b = b;
	ws->max = 1;
	ws->size = mk_call_size_initial();
	if (!(b->caps & MK_CAP_SHARED))
		ws->size.rows = MK_CALL_ROWS_MAX;
	pthread_mutex_init(&ws->lock, NULL);
	pthread_cond_init(&ws->finished, NULL);
	/* A postponed row would outlive the one from which it has taken its values. */
	if (b->conns != NULL && (b->caps & MK_CAP_PARALLEL_APPEND) && b->probe == NULL)
		ws->max = (unsigned)least(mk_conns_limit(b->conns) / 2, WRITERS_MAX);
	if (ws->max > 1) {
		mk_buf_printf(&name, "%s-writers", b->name);
		ws->pool = mk_pool_new(mk_buf_z(&name), ws->max - 1, thread_init, thread_fini, NULL);
		mk_buf_free(&name);
	}
	return ws;
}

void mk_writers_free(struct mk_writers **ws)
{
	mk_pool_free(&(*ws)->pool);
	pthread_cond_destroy(&(*ws)->finished);
	pthread_mutex_destroy(&(*ws)->lock);
	mk_free(*ws);
	*ws = NULL;
}

/* ---- one connection ------------------------------------------------------------------------ */

static struct mk_call_size call_size(struct mk_writers *ws)
{
	pthread_mutex_lock(&ws->lock);
	struct mk_call_size size = ws->size;
	pthread_mutex_unlock(&ws->lock);
	return size;
}

static bool is_failure(enum mk_store_status s)
{
	return s == MK_STORE_RETRY || s == MK_STORE_UNCERTAIN;
}

static enum mk_store_status call(struct mk_writers *ws, struct mk_store *st, const struct mk_write *w,
	uint32_t n)
{
	mk_journal_await_copies();

	mk_usec began = mk_now_usec();
	enum mk_store_status s = mk_store_append(st, ws->b, w, n);

	if ((ws->b->caps & MK_CAP_SHARED) && (s == MK_STORE_OK || is_failure(s))) {
		pthread_mutex_lock(&ws->lock);
		mk_call_size_note(&ws->size, n, mk_now_usec() - began, is_failure(s));
		pthread_mutex_unlock(&ws->lock);
	}
	mk_store_job_end(st);
	return s;
}

static enum mk_store_status write_rows(struct mk_writers *ws, struct mk_store *st,
	struct mk_append_row *const *rows, unsigned n)
{
	struct mk_store_backend *b = ws->b;
	struct mk_write *w = mk_alloc(n * sizeof *w);
	bool has_times = (b->caps & MK_CAP_APPEND_TIMES) != 0;
	uint32_t m = 0;

	for (unsigned k = 0; k < n; k++) {
		const struct mk_append_row *r = rows[k];

		if (mk_append_row_is_due(r))
			w[m++] = (struct mk_write){ .op = MK_WRITE_PUT,
				.table = r->table,
				.row = r->v,
				.expect = has_times ? mk_append_expect(b, r->table, r->v, r->has_event)
						    : MK_NEW };
	}
	enum mk_store_status s = m != 0 ? call(ws, st, w, m) : MK_STORE_OK;
	bool may_be_stored = m != 0 &&
		(s == MK_STORE_OK || s == MK_STORE_UNCERTAIN ||
			(s != MK_STORE_RETRY && !(b->caps & MK_CAP_TRANSACTIONS)));

	if (may_be_stored)
		b->append_may_be_written = true;
	for (unsigned k = 0; may_be_stored && k < n; k++) {
		rows[k]->may_be_stored |= mk_append_row_is_due(rows[k]);
		rows[k]->is_written |= s == MK_STORE_OK;
	}
	mk_free(w);
	return s;
}

static void log_lost(const struct mk_store_backend *b, const struct mk_append_row *row,
	enum mk_store_status s)
{
	struct mk_str domain = mk_value_str(&row->v[0]);
	struct mk_buf owner = { 0 };

	if (row->table->flags & MK_TABLE_OWNED)
		mk_buf_printf(&owner, "%.*s@", (int)row->v[1].as.b.n, (const char *)row->v[1].as.b.p);
	mk_buf_add(&owner, domain.p, domain.n);
	mk_log(b->inst, MK_ERROR, "a backend refused a row; the row is lost",
		"backend=%s table=%s status=%d owner=%s", b->name, row->table->name, (int)s,
		mk_buf_z(&owner));
	mk_buf_free(&owner);
}

static bool write_in_order(struct mk_writers *ws, struct mk_store *st, struct mk_append_row **rows,
	unsigned n)
{
	bool is_bounded = (ws->b->caps & MK_CAP_SHARED) != 0;

	/* After a refusal the calls are halved, until the row that causes it is alone. */
	for (unsigned at = 0, step = n; at < n;) {
		step = (unsigned)least(step, is_bounded ? call_size(ws).rows : n);
		enum mk_store_status s = write_rows(ws, st, rows + at, step);
		if (is_failure(s))
			return false;
		if (s != MK_STORE_OK && step > 1) {
			step /= 2;
			continue;
		}
		if (s != MK_STORE_OK)
			log_lost(ws->b, rows[at], s);
		at += step;
		step = (unsigned)least(s == MK_STORE_OK ? 2 * (int64_t)step : 1, n - at);
	}
	return true;
}

/* ---- several connections ------------------------------------------------------------------- */

struct parts {
	struct mk_append_batch part[WRITERS_MAX];
	bool may_use_reserve;
	_Atomic bool has_failed;
};

static void write_part(struct mk_writers *ws, struct mk_store *st, void *arg, unsigned index)
{
	struct parts *p = arg;

	mk_reserve_for_batch(p->may_use_reserve);
	if (!write_in_order(ws, st, p->part[index].rows, p->part[index].n))
		p->has_failed = true;
	mk_free((void *)p->part[index].rows);
}

/* Of n rows, `independent` are so. Writes only those. */
static bool write_independent(struct mk_writers *ws, struct mk_store *st, const struct mk_split_row *rows,
	unsigned n, unsigned independent, unsigned writers)
{
	struct parts p = { .may_use_reserve = mk_reserve_allowed() != MK_RESERVE_NONE };
	unsigned parts = (unsigned)least(writers, independent / PART_ROWS), used = 1;
	struct mk_call_size size = call_size(ws);
	int64_t quick = size.row_nsec != 0 ? GROUP_NSEC / size.row_nsec : size.rows;

	mk_split(rows, n, (unsigned)most(3 * (int64_t)independent / 2 / parts, quick), p.part, parts);
	while (used < parts && p.part[used].n != 0)
		used++;
	run_together(ws, st, used, write_part, &p);
	return !p.has_failed;
}

struct description {
	struct mk_append_row **rows;
	struct mk_split_row *out;
};

static void describe(void *arg, unsigned first, unsigned end)
{
	const struct description *d = arg;

	for (unsigned k = first; k < end; k++)
		d->out[k] = mk_split_describe(d->rows[k]);
}

/* Goes from one barrier to the next. The rows that keep their order follow the independent ones. */
static bool write_split(struct mk_writers *ws, struct mk_store *st, struct mk_append_row **rows, unsigned n,
	unsigned writers)
{
	struct mk_split_row *r = mk_alloc(n * sizeof *r);
	struct mk_append_batch ordered = { 0 };
	bool is_ok = true;

	mk_writers_each(ws, n, describe, &(struct description){ rows, r });
	for (unsigned first = 0, end = 0; is_ok && first < n; first = end) {
		unsigned independent = 0;

		do
			independent += r[end].kind == MK_SPLIT_INDEPENDENT;
		while (r[end++].kind != MK_SPLIT_BARRIER && end < n);

		bool is_split = independent >= 2 * PART_ROWS;
		if (is_split) {
			is_ok = write_in_order(ws, st, ordered.rows, ordered.n) &&
				write_independent(ws, st, r + first, end - first, independent, writers);
			ordered.n = 0;
		}
		for (unsigned k = first; k < end; k++)
			if (r[k].kind != MK_SPLIT_SKIPPED && !(is_split && r[k].kind == MK_SPLIT_INDEPENDENT))
				mk_append_batch_add(&ordered, r[k].row);
	}
	is_ok = is_ok && write_in_order(ws, st, ordered.rows, ordered.n);
	mk_free((void *)ordered.rows);
	mk_free(r);
	return is_ok;
}

static unsigned writers_wanted(struct mk_writers *ws, unsigned rows)
{
	struct mk_call_size size = call_size(ws);
	int64_t wanted = most(rows * size.row_nsec / PART_NSEC + 1, (rows + size.rows - 1) / size.rows);

	return (unsigned)least(least(wanted, ws->max), rows / PART_ROWS);
}

struct mk_batch_limits mk_writers_limits(struct mk_writers *ws)
{
	unsigned rows = call_size(ws).rows, further = 0;

	if (ws->max > 1)
		further = (unsigned)least(ws->max - 1, mk_conns_lendable(ws->b->conns));
	return (struct mk_batch_limits){ (unsigned)least((int64_t)rows * (1 + further), BATCH_MAX), rows };
}

/* A database that has just failed gets one call before it gets several. */
static bool write_first(struct mk_writers *ws, struct mk_store *st, struct mk_append_row **rows, unsigned n)
{
	unsigned first = 0;

	while (first < n && !mk_append_row_is_due(rows[first]))
		first++;
	return write_in_order(ws, st, rows + first, (unsigned)least(n - first, call_size(ws).rows));
}

bool mk_writers_write(struct mk_writers *ws, struct mk_store *st, struct mk_append_row **rows, unsigned n,
	bool may_split)
{
	unsigned wanted = may_split ? writers_wanted(ws, n) : 1;

	if (wanted > 1 && ws->has_failed && !write_first(ws, st, rows, n))
		return false;

	unsigned further = wanted > 1 ? mk_conns_lend(ws->b->conns, wanted - 1) : 0;

	if (further == 0) {
		ws->has_failed = !write_in_order(ws, st, rows, n);
	} else {
		ws->has_failed = !write_split(ws, st, rows, n, 1 + further);
		mk_conns_end_loan(ws->b->conns);
	}
	pthread_mutex_lock(&ws->lock);
	mk_call_size_end_batch(&ws->size);
	pthread_mutex_unlock(&ws->lock);
	return !ws->has_failed;
}
