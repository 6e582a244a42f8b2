/*
 * store/batched.c - collects jobs into batches, and runs those (meerkat/batched.h)
 *
 * A batch is open until it is full, or until the worker has handled what was in its mailbox and no earlier
 * batch of its kind is running. It is one job of its pool, but each of its jobs counts as pending work of the
 * sender. Their completions run together, so the next jobs of the same copies form a batch again.
 */
#include "store/batched.h"

#include <meerkat/cursor.h>

#include "base/suspect.h"
#include "loop/cause.h"
#include "store/inner.h"
#include "base/ban.h"

#define SLOW_USEC 1000000     /* then the jobs that are left run by themselves */
#define LATER_BYTES (1 << 20) /* of writes that wait */
#define LATER_ROWS 2000

struct batch {
	struct mk_job job;
	struct batch *next; /* open, or running */
	struct mk_pool *pool;
	uintptr_t kind;
	uint64_t cause;
	uint32_t n, ran;
	struct mk_job *jobs[MK_BATCH_JOBS];
	struct mk_jid *accounts[MK_BATCH_JOBS]; /* refs */
};

/* Of a worker. */
static _Thread_local struct batch *open_batches, *running_batches;
static _Thread_local struct mk_job closing; /* under way while it has a done */

/* ---- on the job's thread --------------------------------------------------------------------- */

struct writes {
	struct mk_arena *arena; /* or NULL */
	uint32_t n, rows;
	struct mk_later_batch v[MK_BATCH_JOBS];
};
static _Thread_local struct writes *waiting;

void mk_batch_later(struct mk_store *st, const struct mk_write *w, uint32_t n, mk_written_fn *then, void *arg)
{
	bool may_wait = waiting != NULL && waiting->n < MK_BATCH_JOBS && n != 0 && n <= LATER_ROWS;

	for (uint32_t k = 0; may_wait && k < n; k++)
		may_wait = mk_table_find(w[k].table) != NULL;
	if (!may_wait) {
		then(st, w, n, mk_batch(st, w, n, NULL), arg);
		return;
	}
	if (waiting->arena == NULL)
		waiting->arena = mk_arena_new();
	struct mk_write *copy = mk_arena_alloc(waiting->arena, n * sizeof *copy);

	for (uint32_t k = 0; k < n; k++) {
		const struct mk_table_info *i = mk_table_find(w[k].table);

		copy[k] = w[k];
		copy[k].row = mk_values_copy(waiting->arena, w[k].row,
			w[k].op == MK_WRITE_PUT ? i->columns : i->keys);
	}
	waiting->v[waiting->n++] = (struct mk_later_batch){ .w = copy, .n = n, .then = then, .arg = arg };
	waiting->rows += n;
}

static void send_writes(struct mk_store *st, struct writes *x)
{
	if (x->n == 0)
		return;
	MK_SCRATCH(st);

	mk_batches(st, x->v, x->n);
	for (const struct mk_later_batch *l = x->v; l < x->v + x->n; l++) {
		mk_store_job_end(st);
		l->then(st, l->w, l->n, l->status, l->arg);
	}
	mk_arena_free(&x->arena);
	x->n = x->rows = 0;
}

static void send_writes_if_many(struct mk_store *st, struct writes *x)
{
	if (x->n != 0 && (x->rows >= LATER_ROWS || mk_arena_bytes(x->arena) >= LATER_BYTES))
		send_writes(st, x);
}

int mk_each_batched(struct mk_store *st, const struct mk_jid *const *owners, uint32_t n,
	int (*fn)(void *arg, uint32_t k), void *arg)
{
	struct writes *const outer = waiting, x = { 0 };
	int r = 0;

	for (uint32_t first = 0, some; first < n && r >= 0; first += some) {
		some = n - first < MK_BATCH_JOBS ? n - first : MK_BATCH_JOBS;
		mk_batched_reads_begin(owners + first, some);
		for (uint32_t k = 0; k < some && r >= 0; k++) {
			mk_batched_reads_turn(k);
			waiting = &x;
			r = fn(arg, first + k);
			waiting = NULL;
			send_writes_if_many(st, &x);
		}
		mk_batched_reads_end();
		send_writes(st, &x);
	}
	waiting = outer;
	return r < 0 ? r : 0;
}

static void run(struct mk_job *job, void *st)
{
	struct batch *b = MK_CONTAINER(job, struct batch, job);
	const mk_usec until = mk_now_usec() + SLOW_USEC;
	struct writes x = { 0 };

	mk_batched_reads_begin((const struct mk_jid *const *)b->accounts, b->n);
	for (; b->ran < b->n && mk_now_usec() < until; b->ran++) {
		struct mk_job *j = b->jobs[b->ran];

		mk_batched_reads_turn(b->ran);
		mk_suspect.inherited = j->suspect;
		waiting = &x;
		j->run(j, st);
		waiting = NULL;
		mk_suspect.inherited = 0;
		send_writes_if_many(st, &x);
	}
	mk_batched_reads_end();
	send_writes(st, &x);
}

/* ---- on the worker --------------------------------------------------------------------------- */

static struct batch **find(struct batch **link, const struct mk_pool *p, uintptr_t kind, uint64_t cause)
{
	while (*link != NULL && ((*link)->pool != p || (*link)->kind != kind || (*link)->cause != cause))
		link = &(*link)->next;
	return link;
}

static void close_batch(struct batch **link)
{
	struct batch *b = *link;
	const uint64_t cause = mk_cause_swap(b->cause);

	*link = b->next;
	b->next = running_batches;
	running_batches = b;
	mk_pool_submit(b->pool, &b->job);
	mk_cause_swap(cause);
}

/* Copies from another worker trickle in, and each small batch would cost a transaction. */
static void close_unless_behind(struct mk_job *)
{
	closing.done = NULL;
	for (struct batch **link = &open_batches; *link != NULL;)
		if (*find(&running_batches, (*link)->pool, (*link)->kind, (*link)->cause) == NULL)
			close_batch(link);
		else
			link = &(*link)->next;
}

static void close_soon(void)
{
	if (closing.done != NULL || open_batches == NULL)
		return;
	closing.done = close_unless_behind;
	mk_job_begin(&closing);
	mk_job_end(&closing);
}

static void done(struct mk_job *job)
{
	struct batch *b = MK_CONTAINER(job, struct batch, job), **link = &running_batches;

	while (*link != b)
		link = &(*link)->next;
	*link = b->next;
	for (uint32_t k = 0; k < b->n; k++) {
		struct mk_job *j = b->jobs[k];

		mk_jid_unref(&b->accounts[k]);
		mk_suspect.inherited = j->suspect;
		if (k < b->ran)
			j->done(j);
		else
			mk_pool_submit(b->pool, j);
		mk_cause_remove(b->cause, MK_PENDING_JOB);
	}
	mk_free(b);
	close_soon();
}

/* An account's second job would not see what its first has left to mk_batch_later. */
static bool takes(const struct batch *b, const struct mk_jid *account)
{
	for (uint32_t k = 0; k < b->n; k++)
		if (mk_jid_bare_eq(b->accounts[k], account))
			return false;
	return b->n < MK_BATCH_JOBS;
}

void mk_pool_submit_batched(struct mk_pool *p, struct mk_job *j, uintptr_t kind, const struct mk_jid *account)
{
	struct batch **link = find(&open_batches, p, kind, mk_cause), *b = *link;

	if (b == NULL || !takes(b, account)) {
		if (b != NULL)
			close_batch(link);
		b = mk_alloc(sizeof *b);
		b->job = (struct mk_job){ .run = run, .done = done, .is_urgent = j->is_urgent };
		b->pool = p;
		b->kind = kind;
		b->cause = mk_cause;
		b->next = *link;
		*link = b;
	}
	j->suspect = mk_suspect_now();
	mk_cause_add(b->cause, MK_PENDING_JOB);
	b->jobs[b->n] = j;
	b->accounts[b->n++] = mk_jid_ref(account);
	close_soon();
}
