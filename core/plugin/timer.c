/*
 * plugin/timer.c - plugins' timers, periodic jobs, jobs of their own, calls on other workers
 *
 * A timer lives on the worker that started it, in a list per worker, so that
 * those of an instance that stops are found. Periodic jobs tick on worker 0.
 */
#include "plugin/async.h"
#include "loop/slices.h"
#include "plugin/drop.h"
#include "plugin/inst.h"

#include <meerkat/fair.h>
#include <meerkat/pool.h>
#include "base/cluster_ops.h"
#include "base/suspect.h"
#include "loop/budget.h"
#include "loop/cause.h"
#include "plugin/orphan.h"
#include "store/store.h"
#include "store/batched.h"
#include "base/ban.h"

struct mk_timer {
	struct mk_wtimer t;
	struct mk_list node;
	struct mk_inst *inst;          /* NULL: cancelled by its stop (orphan.h) */
	mk_timer_fn *fn;
	void *data;
	uint64_t suspect;              /* base/suspect.h                        */
	bool is_exact;
};
static _Thread_local struct mk_list timers;
_Thread_local const struct mk_inst *mk_dropped_inst;

static void make_orphan(struct mk_timer *t)
{
	t->inst = NULL;
	mk_orphan_add(&t->node);
}

static void timer_fire(struct mk_wtimer *w)
{
	struct mk_timer *t = MK_CONTAINER(w, struct mk_timer, t);
	struct mk_inst *i = t->inst;
	mk_timer_fn *fn = t->fn;
	void *data = t->data;

	if (MK_UNLIKELY(mk_dropped_inst != NULL && i == mk_dropped_inst)) {
		make_orphan(t);
		return;
	}
	mk_suspect.inherited = t->suspect;
	mk_list_remove(&t->node);
	mk_free(t);
	fn(i, data);
	mk_suspect.inherited = 0;
}

static struct mk_timer *timer_new(struct mk_inst *i, mk_timer_fn *fn, void *data)
{
	struct mk_timer *t = mk_alloc(sizeof *t);

	mk_assert(mk_self != NULL);
	if (timers.next == NULL)
		mk_list_init(&timers);
	t->inst = i;
	t->fn = fn;
	t->data = data;
	if (MK_UNLIKELY(mk_suspect_follows_timers))
		t->suspect = mk_suspect_now();
	mk_list_push(&timers, &t->node);
	return t;
}

struct mk_timer *mk_timer_start(struct mk_inst *i, int64_t delay_ms, mk_timer_fn *fn,
	void *data)
{
	struct mk_timer *t = timer_new(i, fn, data);

	mk_wtimer_start(&t->t, delay_ms, timer_fire);
	return t;
}

struct mk_timer *mk_timer_start_exact(struct mk_inst *i, int32_t delay_ms, mk_timer_fn *fn, void *data)
{
	struct mk_timer *t = timer_new(i, fn, data);

	t->is_exact = true;
	mk_wtimer_start_exact(&t->t, delay_ms, timer_fire);
	return t;
}

static void timer_cancel(struct mk_timer *t)
{
	if (t->is_exact)
		mk_wtimer_stop_exact(&t->t);
	else
		mk_wtimer_stop(&t->t);
}

static void timer_free(struct mk_timer *t)
{
	if (t->inst != NULL) {
		timer_cancel(t);
		mk_list_remove(&t->node);
	} else {
		mk_orphan_remove(&t->node);
	}
	mk_free(t);
}

void mk_timer_stop(struct mk_timer **t)
{
	if (*t != NULL)
		timer_free(*t);
	*t = NULL;
}

int64_t mk_timer_left(const struct mk_timer *t)
{
	int64_t left = t->t.due - mk_now_usec();

	return left > 0 ? left / 1000 : 0;
}

void mk_timers_drop(struct mk_inst *i)
{
	static _Thread_local struct mk_list mark;      /* in timers, between two slices */
	struct mk_list *n = mk_list_linked(&mark) ? mark.next : timers.next;

	mk_list_remove(&mark);
	for (unsigned k = 1; n != NULL && n != &timers; k++) {
		struct mk_timer *t = MK_CONTAINER(n, struct mk_timer, node);

		if (k % MK_SLICE_ITEMS == 0 && mk_slice_is_over()) {
			mk_list_insert_before(n, &mark);
			break;
		}
		n = n->next;
		if (t->inst == i) {
			timer_cancel(t);
			make_orphan(t);
		}
	}
	*mk_call_cursor() = mk_list_linked(&mark);
}

/* ---- mk_job --------------------------------------------------------------------- */

struct own_job {
	struct mk_job job;
	struct mk_inst *inst;
	void (*fn)(struct mk_inst *, struct mk_store *, void *);
	void (*done)(struct mk_inst *, void *);
	void *data;
};

static void own_run(struct mk_job *j, void *thread_data)
{
	struct own_job *o = MK_CONTAINER(j, struct own_job, job);

	mk_cancel = (struct mk_cancel){ mk_inst_is_overdue, o->inst };
	o->fn(o->inst, thread_data, o->data);
	mk_cancel.is_due = NULL;
	mk_store_job_end(thread_data);
}
static void own_done(struct mk_job *j)
{
	struct own_job *o = MK_CONTAINER(j, struct own_job, job);

	if (o->done != NULL)
		o->done(o->inst, o->data);
	mk_inst_leave(o->inst);
	mk_free(o);
}

/* NULL: it does not run, and done follows. */
static struct mk_job *own_new(struct mk_inst *i, void (*fn)(struct mk_inst *, struct mk_store *, void *),
	void (*done)(struct mk_inst *, void *), void *data)
{
	struct own_job *o;

	/* The instance stops. Its stop() waits for done, which may use what that frees. */
	if (!mk_inst_enter(i)) {
		if (done != NULL)
			mk_worker_ask(i, mk_self->index, done, data);
		return NULL;
	}
	o = mk_alloc(sizeof *o);
	o->inst = i;
	o->fn = fn;
	o->done = done;
	o->data = data;
	o->job.run = own_run;
	o->job.done = own_done;
	return &o->job;
}

/* pool NULL: the instance's. */
static void own_submit(struct mk_inst *i, struct mk_pool *pool,
	void (*fn)(struct mk_inst *, struct mk_store *, void *), void (*done)(struct mk_inst *, void *),
	void *data, void (*submit)(struct mk_pool *, struct mk_job *))
{
	struct mk_job *j = own_new(i, fn, done, data);

	if (j != NULL)
		submit(pool != NULL ? pool : i->pool, j);
}

void mk_job_in_batch(struct mk_inst *i, uintptr_t kind, const struct mk_jid *account,
	void (*fn)(struct mk_inst *, struct mk_store *, void *), void (*done)(struct mk_inst *, void *),
	void *data)
{
	struct mk_job *j = own_new(i, fn, done, data);

	if (j != NULL)
		mk_pool_submit_batched(i->pool, j, kind, account);
}

void mk_job(struct mk_inst *i, void (*fn)(struct mk_inst *, struct mk_store *, void *),
	void (*done)(struct mk_inst *, void *), void *data)
{
	own_submit(i, NULL, fn, done, data, mk_pool_submit);
}

struct mk_job_pool { struct mk_pool *threads; };

struct mk_job_pool *mk_job_pool_new(const char *name, unsigned threads)
{
	struct mk_job_pool *p = mk_alloc(sizeof *p);

	p->threads = mk_store_pool_new(name, threads);
	return p;
}

void mk_job_pool_free(struct mk_job_pool **p)
{
	if (*p != NULL)
		mk_pool_free(&(*p)->threads);
	mk_free(*p);
	*p = NULL;
}

/* No worker waits for it, so it ends on its own thread. */
static void own_run_and_end(struct mk_job *j, void *thread_data)
{
	own_run(j, thread_data);
	own_done(j);
}

void mk_job_in(struct mk_inst *i, struct mk_job_pool *p,
	void (*fn)(struct mk_inst *, struct mk_store *, void *), void (*done)(struct mk_inst *, void *),
	void *data)
{
	struct own_job *o;

	if (mk_self != NULL) {
		own_submit(i, p->threads, fn, done, data, mk_pool_submit);
		return;
	}
	/* The calling job holds the instance, so it can be held once more even while it stops. */
	mk_assert(done == NULL);
	atomic_fetch_add(&i->busy, 1);
	o = mk_alloc(sizeof *o);
	*o = (struct own_job){ .job.run = own_run_and_end, .inst = i, .fn = fn, .data = data };
	mk_pool_submit(p->threads, &o->job);
}

void mk_job_for(struct mk_inst *i, const struct mk_jid *account,
	void (*fn)(struct mk_inst *, struct mk_store *, void *), void (*done)(struct mk_inst *, void *),
	void *data)
{
	uint64_t previous = mk_cause_swap(account != NULL ? mk_jid_hash(account) : 0);

	own_submit(i, NULL, fn, done, data, mk_pool_submit_new);
	mk_cause_swap(previous);
}

void mk_job_count_file(size_t bytes, unsigned syncs)
{
	mk_budget_charge(mk_cause, (mk_usec)(bytes / MK_FILE_BYTES_PER_USEC + (size_t)syncs * MK_COST_WRITE));
}

/* ---- mk_worker_ask --------------------------------------------------------------- */

struct errand {
	struct mk_msg msg;
	struct mk_inst *inst;
	void (*fn)(struct mk_inst *i, void *data);
	void *data;
};

static void errand_run(struct mk_msg *m)
{
	struct errand *e = MK_CONTAINER(m, struct errand, msg);
	struct mk_inst *i = e->inst;

	e->fn(i, e->data);
	mk_free(e);
	mk_inst_leave(i);
}

unsigned mk_worker_here(void) { return mk_self->index; }

void mk_worker_ask(struct mk_inst *i, unsigned worker, void (*fn)(struct mk_inst *i, void *data),
	void *data)
{
	struct errand *e = mk_alloc(sizeof *e);

	e->msg.fn = errand_run;
	e->inst = i;
	e->fn = fn;
	e->data = data;
	/* Who asks is inside i, so it is not over yet, even if it stops. */
	atomic_fetch_add(&i->busy, 1);
	mk_worker_post(mk_worker(worker), &e->msg);
}

/* ---- mk_every ------------------------------------------------------------------- */

struct mk_reg_every {
	struct mk_list node;
	struct mk_list begun;          /* in shared_everies, if is_for_all      */
	struct mk_inst *inst;
	int64_t period_ms;
	void (*fn)(struct mk_inst *, struct mk_store *);
	struct mk_wtimer timer;        /* on worker 0                           */
	struct mk_job job;
	struct mk_msg begin, end;      /* to worker 0                           */
	bool is_for_all;               /* what one node does for all of them    */
	_Atomic bool stopped;
	bool running, ended;           /* worker 0's; ended: end has come       */
	bool is_hurried;               /* worker 0's: no period follows this run */
};

static struct mk_list shared_everies = { &shared_everies, &shared_everies }; /* worker 0's */

static void every_due(struct mk_wtimer *t);

static void every_run(struct mk_job *j, void *thread_data)
{
	struct mk_reg_every *e = MK_CONTAINER(j, struct mk_reg_every, job);

	mk_cancel = (struct mk_cancel){ mk_inst_is_overdue, e->inst };
	e->fn(e->inst, thread_data);
	mk_cancel.is_due = NULL;
	mk_store_job_end(thread_data);
}
static void every_done(struct mk_job *j)
{
	struct mk_reg_every *e = MK_CONTAINER(j, struct mk_reg_every, job);

	e->running = false;
	mk_inst_leave(e->inst);
	if (e->ended)
		mk_free(e);
	else if (!atomic_load(&e->stopped))
		mk_wtimer_start(&e->timer, e->is_hurried ? 0 : e->period_ms, every_due);
	/* else: end is on its way, and frees it */
}
static void every_due(struct mk_wtimer *t)
{
	struct mk_reg_every *e = MK_CONTAINER(t, struct mk_reg_every, timer);

	if (atomic_load(&e->stopped))
		return;
	if (e->is_for_all && mk_cluster != NULL && !mk_cluster->runs_shared_timers(e->inst)) {
		mk_wtimer_start(t, e->period_ms, every_due);
		return;
	}
	if (!mk_inst_enter(e->inst))
		return;
	e->running = true;
	e->is_hurried = false;
	e->job.run = every_run;
	e->job.done = every_done;
	mk_pool_submit(e->inst->pool, &e->job);
}

static int every(struct mk_inst *i, int64_t period_ms, void (*fn)(struct mk_inst *, struct mk_store *),
	bool is_for_all)
{
	const char *call = is_for_all ? "mk_cluster_every" : "mk_every";

	if (!mk_inst_may_call(i, call))
		return -MK_EINVAL;
	if (period_ms <= 0 || fn == NULL)
		return mk_registration_refuse(i, -MK_EINVAL, call, "fn and a period above 0 are required");
	struct mk_reg_every *e = mk_alloc(sizeof *e);
	e->inst = i;
	e->period_ms = period_ms;
	e->fn = fn;
	e->is_for_all = is_for_all;
	mk_list_push(&i->everies, &e->node);
	return 0;
}

int mk_every(struct mk_inst *i, int64_t period_ms, void (*fn)(struct mk_inst *, struct mk_store *))
{
	return every(i, period_ms, fn, false);
}

int mk_cluster_every(struct mk_inst *i, int64_t period_ms,
	void (*fn)(struct mk_inst *, struct mk_store *))
{
	return every(i, period_ms, fn, true);
}

static void every_begin(struct mk_msg *m)
{
	struct mk_reg_every *e = MK_CONTAINER(m, struct mk_reg_every, begin);
	if (e->is_for_all)
		mk_list_push(&shared_everies, &e->begun);
	if (!atomic_load(&e->stopped))
		mk_wtimer_start(&e->timer, e->period_ms, every_due);
}
static void every_end(struct mk_msg *m)
{
	struct mk_reg_every *e = MK_CONTAINER(m, struct mk_reg_every, end);
	mk_wtimer_stop(&e->timer);
	mk_list_remove(&e->begun);
	e->ended = true;
	if (!e->running)
		mk_free(e);
}

/* The instance may be gone, so its pointer is only compared. */
struct hurry { struct mk_msg msg; const struct mk_inst *inst; };

static void every_hurry(struct mk_msg *m)
{
	struct hurry *h = MK_CONTAINER(m, struct hurry, msg);

	MK_LIST_EACH(n, &shared_everies) {
		struct mk_reg_every *e = MK_CONTAINER(n, struct mk_reg_every, begun);

		if (e->inst == h->inst && e->running) {
			e->is_hurried = true;
		} else if (e->inst == h->inst) {
			mk_wtimer_stop(&e->timer);
			every_due(&e->timer);
		}
	}
	mk_free(h);
}

void mk_cluster_every_hurry(const struct mk_inst *i)
{
	struct hurry *h = mk_alloc(sizeof *h);

	*h = (struct hurry){ .msg.fn = every_hurry, .inst = i };
	mk_worker_post(mk_worker(0), &h->msg);
}

void mk_everies_start(struct mk_inst *i)
{
	MK_LIST_EACH(n, &i->everies) {
		struct mk_reg_every *e = MK_CONTAINER(n, struct mk_reg_every, node);
		e->begin.fn = every_begin;
		if (mk_worker_count > 0)
			mk_worker_post(mk_worker(0), &e->begin);
	}
}

void mk_everies_stop(struct mk_inst *i)
{
	struct mk_list *n;
	while ((n = mk_list_pop(&i->everies)) != NULL) {
		struct mk_reg_every *e = MK_CONTAINER(n, struct mk_reg_every, node);
		atomic_store(&e->stopped, true);
		if (mk_worker_count > 0) {
			e->end.fn = every_end;
			mk_worker_post(mk_worker(0), &e->end);
		} else {
			mk_free(e);
		}
	}
}
