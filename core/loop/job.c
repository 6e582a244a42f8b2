/*
 * loop/job.c - threads that may block
 *
 * Threads are started one by one, whenever a job comes and none is idle, up to
 * the pool's bound; they stay until the pool is freed. Any thread submits.
 * A thread whose job has stepped aside (job_wait.h) does not count. It ends with that job if it was replaced.
 *
 * A job wakes the thread that has slept for the shortest time. That one has warm caches, in the processor
 * and in its database connection, and under a light load the others need no memory for theirs.
 */
#include <errno.h>
#include <meerkat/log.h>
#include "base/arena_cache.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/map.h"
#include "base/metric.h"
#include "base/suspect.h"
#include "base/thread.h"
#include "jid/jid.h"
#include "loop/budget.h"
#include "loop/cause.h"
#include "loop/job_wait.h"
#include "loop/quiesce.h"

#define CONGESTED_USEC (1000 * 1000)

struct thread {
	enum { UNUSED, STARTED, ENDED } state;
	bool is_aside;
	struct mk_pool *pool;
	pthread_t id;
	pthread_cond_t wake;
	struct mk_list node;           /* in sleepers, until it is woken        */
};

struct mk_pool {
	/* fixed */
	char *name;
	void *(*thread_init)(void *arg);
	void (*thread_fini)(void *data);
	void *arg;
	unsigned max, aside_max;
	uint32_t wait_metric;
	struct thread *thread;         /* max + aside_max of them               */
	_Atomic mk_usec congested_at;
	/* under the lock */
	pthread_mutex_t lock;
	struct mk_list sleepers;       /* of thread, the latest first           */
	struct mk_list queue;          /* of mk_job, FIFO                       */
	struct mk_map flows;
	unsigned queued, deferred, idle;
	unsigned started, aside;       /* threads; the first is without the second */
	unsigned waking;               /* idle, but no longer in sleepers       */
	bool is_closing;
};

/* The jobs of one cause in a pool. */
struct flow {
	struct mk_map_node node;       /* by cause                              */
	unsigned admitted;             /* in the pool's queue, or running       */
	struct mk_list urgent, others; /* of mk_job: deferred                   */
};

_Thread_local struct mk_worker *mk_awaiting_worker;
static _Thread_local const struct mk_pool *pool_of_thread;
static _Thread_local struct thread *this_thread;

bool mk_in_job(void)
{
	return pool_of_thread != NULL;
}

bool mk_in_pool(const struct mk_pool *p)
{
	return pool_of_thread == p;
}

static void job_back(struct mk_msg *m)
{
	struct mk_job *j = MK_CONTAINER(m, struct mk_job, msg);
	uint64_t previous = mk_cause_swap(j->cause);

	mk_suspect.inherited = j->suspect;
	j->done(j);
	mk_suspect.inherited = 0;
	mk_cause_swap(previous);
	mk_worker_job_home();
}

static void back_from_pool(struct mk_msg *m)
{
	const struct mk_job *j = MK_CONTAINER(m, struct mk_job, msg);
	uint64_t cause = j->cause;
	unsigned of_run = j->fan_out, before = mk_fan_out, fan_out;
	mk_usec began = mk_now_usec();

	mk_budget_note_job(cause, j->since, began);
	job_back(m);
	fan_out = of_run + mk_fan_out - before;
	mk_budget_charge(cause, mk_now_usec() - began + (mk_usec)fan_out * MK_COST_DELIVERY);
	mk_cause_note_fan_out(cause, fan_out);
	mk_cause_remove(cause, MK_PENDING_JOB);
}

void mk_job_begin(struct mk_job *j)
{
	mk_assert(mk_self != NULL);
	j->home = mk_self;
	j->cause = mk_cause;
	j->suspect = mk_suspect_now();
	mk_worker_job_left();
}

void mk_job_end(struct mk_job *j)
{
	j->msg.fn = job_back;
	mk_worker_post(j->home, &j->msg);
}

/* CPU time and not the clock's: an account must not pay for a slow database, or for waiting behind others. */
static mk_usec cpu_since_last_job(void)
{
	static _Thread_local mk_usec used;
	mk_usec before = used;

	used = mk_clock_cpu_ns() / 1000;
	return used - before;
}

static void run(struct mk_pool *p, struct mk_job *j, void *data)
{
	struct mk_worker *home = j->home;
	bool has_done = j->done != NULL;
	mk_usec now = mk_now_usec();

	mk_metric_see(p->wait_metric, now - j->since);
	if (now - j->since > CONGESTED_USEC)
		p->congested_at = now;
	mk_cause = j->cause;
	mk_fan_out = 0;
	mk_suspect.inherited = j->suspect;
	j->run(j, data);
	mk_suspect.inherited = 0;
	mk_budget_charge(mk_cause, cpu_since_last_job());
	if (has_done) {                        /* else j may be gone        */
		j->fan_out = mk_fan_out;
		j->msg.fn = back_from_pool;
		mk_worker_post(home, &j->msg);
	}
}

/* ---- the queue; under the lock ---------------------------------------------------- */

static void *job_thread(void *arg);

/* False if the queue needs a new thread, and that could not be started. */
static bool grow(struct mk_pool *p)
{
	struct thread *t = p->thread, *end = t + p->max + p->aside_max;

	if (p->queued <= p->idle || p->started == p->max || p->is_closing)
		return true;
	while (t < end && t->state == STARTED)
		t++;
	if (t == end)                  /* one is ending; the next job tries again */
		return true;
	if (t->state == ENDED)
		pthread_join(t->id, NULL);
	t->state = UNUSED;
	if (mk_thread_start(&t->id, p->name, job_thread, t) != 0) {
		/* Without a first one nothing would ever be done. No message is to blame (base/crash.c). */
		errno = ENOMEM;
		mk_assert(p->started + p->aside > 0);
		return false;
	}
	t->state = STARTED;
	p->started++;
	return true;
}

static bool enqueue(struct mk_pool *p, struct mk_list *job)
{
	mk_list_push(&p->queue, job);
	p->queued++;
	return grow(p);
}

/* The thread to wake for a new job, or NULL if none sleeps or enough are waking. */
static struct thread *take_sleeper(struct mk_pool *p)
{
	if (p->queued <= p->waking || mk_list_empty(&p->sleepers))
		return NULL;
	p->waking++;
	return MK_CONTAINER(mk_list_pop(&p->sleepers), struct thread, node);
}

static void wake(struct thread *t)
{
	if (t != NULL)
		pthread_cond_signal(&t->wake);
}

static void sleep_until_woken(struct thread *t)
{
	struct mk_pool *p = t->pool;

	mk_list_unshift(&p->sleepers, &t->node);
	while (mk_list_linked(&t->node) && !p->is_closing)
		pthread_cond_wait(&t->wake, &p->lock);
	if (mk_list_linked(&t->node))
		mk_list_remove(&t->node);
	else
		p->waking--;
}

/* NULL: the job is not subject to a share. */
static struct flow *flow_of(struct mk_pool *p, const struct mk_job *j)
{
	struct mk_map_node *n;
	struct flow *f;

	if (j->cause == 0 || p->max == 1)
		return NULL;
	if ((n = mk_map_find_hash(&p->flows, j->cause)) != NULL)
		return MK_CONTAINER(n, struct flow, node);
	f = mk_alloc(sizeof *f);
	mk_list_init(&f->urgent);
	mk_list_init(&f->others);
	mk_map_insert(&p->flows, &f->node, j->cause);
	return f;
}

static bool may_admit(const struct mk_pool *p, const struct flow *f)
{
	if (f->admitted > 0 && mk_budget_is_paced(f->node.hash, mk_now_usec()))
		return false;
	/* A job can't be taken back, so one thread stays free for whoever comes while the others hang. */
	return f->admitted < p->max / 2 || (f->admitted < p->max - 1 && !mk_cause_has_rivals(f->node.hash));
}

/* Returns the flow's next deferred job, which now counts as admitted, or NULL. */
static struct mk_list *admit(struct mk_pool *p, struct flow *f)
{
	struct mk_list *n = NULL;

	if (may_admit(p, f))
		n = mk_list_pop(mk_list_empty(&f->urgent) ? &f->others : &f->urgent);
	if (n != NULL) {
		f->admitted++;
		p->deferred--;
	}
	return n;
}

/* A job of f has ended on this thread, which takes the next one from the queue by itself. */
static void flow_go_on(struct mk_pool *p, struct flow *f)
{
	struct mk_list *n;

	f->admitted--;
	if ((n = admit(p, f)) != NULL) {
		mk_list_push(&p->queue, n);
		p->queued++;
	}
	while ((n = admit(p, f)) != NULL) {    /* its rivals have gone      */
		enqueue(p, n);
		wake(take_sleeper(p));
	}
	if (f->admitted == 0) {
		mk_map_remove(&p->flows, &f->node);
		mk_free(f);
	}
}

/* After a job that has stepped aside. False: another thread has taken this one's place. */
static bool step_back(struct thread *t)
{
	struct mk_pool *p = t->pool;

	t->is_aside = false;
	p->aside--;
	if (p->started < p->max) {
		p->started++;
		return true;
	}
	wake(take_sleeper(p));         /* for the job that flow_go_on has left to this thread */
	return false;
}

/* ---- pools ------------------------------------------------------------------------ */

static void *job_thread(void *arg)
{
	struct thread *self = arg;
	struct mk_pool *p = self->pool;
	struct mk_quiet quiet;
	struct mk_list *n;
	struct flow *f;
	void *data;

	pool_of_thread = p;
	this_thread = self;
	mk_arena_mark_job_thread();
	mk_jid_use_small_cache();
	mk_quiet_join(&quiet, NULL);
	data = p->thread_init != NULL ? p->thread_init(p->arg) : NULL;
	pthread_mutex_lock(&p->lock);
	for (;;) {
		if (mk_list_empty(&p->queue) && !p->is_closing) {
			p->idle++;
			mk_quiet_idle(&quiet);
			while (mk_list_empty(&p->queue) && !p->is_closing)
				sleep_until_woken(self);
			mk_quiet_busy(&quiet);
			p->idle--;
		}
		n = mk_list_pop(&p->queue);
		if (n == NULL)
			break;
		p->queued--;
		f = flow_of(p, MK_CONTAINER(n, struct mk_job, node));
		pthread_mutex_unlock(&p->lock);
		run(p, MK_CONTAINER(n, struct mk_job, node), data);
		mk_quiet_pass(&quiet);
		pthread_mutex_lock(&p->lock);
		if (f != NULL)
			flow_go_on(p, f);
		if (self->is_aside && !step_back(self))
			break;
	}
	pthread_mutex_unlock(&p->lock);
	if (p->thread_fini != NULL)
		p->thread_fini(data);
	mk_quiet_leave(&quiet);
	pthread_mutex_lock(&p->lock);
	self->state = ENDED;
	pthread_mutex_unlock(&p->lock);
	return NULL;
}

static void threads_make(struct mk_pool *p)
{
	p->thread = mk_alloc((p->max + p->aside_max) * sizeof(*p->thread));
	for (unsigned i = 0; i < p->max + p->aside_max; i++) {
		p->thread[i].pool = p;
		pthread_cond_init(&p->thread[i].wake, NULL);
	}
}

static void threads_free(struct mk_pool *p)
{
	for (unsigned i = 0; i < p->max + p->aside_max; i++)
		pthread_cond_destroy(&p->thread[i].wake);
	mk_free(p->thread);
}

struct mk_pool *mk_pool_new(const char *name, unsigned threads,
	void *(*thread_init)(void *arg), void (*thread_fini)(void *data), void *arg)
{
	struct mk_pool *p = mk_alloc(sizeof(*p));
	struct mk_buf label = { 0 };

	mk_assert(threads > 0);
	p->name = mk_strdup(name);
	p->thread_init = thread_init;
	p->thread_fini = thread_fini;
	p->arg = arg;
	p->max = threads;
	threads_make(p);
	pthread_mutex_init(&p->lock, NULL);
	mk_list_init(&p->sleepers);
	mk_list_init(&p->queue);
	mk_metric_label(&label, "pool", mk_strz(name));
	p->wait_metric = mk_metric_id("meerkat_job_wait_usec",
		"Time that jobs waited for a thread", MK_HISTOGRAM,
		mk_buf_z(&label));
	mk_buf_free(&label);
	return p;
}

void mk_pool_allow_aside(struct mk_pool *p, unsigned jobs)
{
	mk_assert(p->started == 0);
	threads_free(p);
	p->aside_max = p->max > 1 ? jobs : 0;
	threads_make(p);
}

enum mk_aside_result mk_job_step_aside(void)
{
	struct thread *t = this_thread;

	if (t == NULL || t->pool->aside_max == 0)
		return MK_ASIDE_NOT_ALLOWED;
	pthread_mutex_lock(&t->pool->lock);
	if (!t->is_aside && t->pool->aside < t->pool->aside_max) {
		t->is_aside = true;
		t->pool->aside++;
		t->pool->started--;
	}
	grow(t->pool);
	pthread_mutex_unlock(&t->pool->lock);
	return t->is_aside ? MK_ASIDE_DONE : MK_ASIDE_AT_LIMIT;
}

mk_usec mk_pool_congested_at(const struct mk_pool *p)
{
	return p->congested_at;
}

void mk_pool_free(struct mk_pool **p)
{
	struct mk_pool *gone = *p;
	unsigned used = 0;

	if (gone == NULL)
		return;
	*p = NULL;
	pthread_t *ids = mk_alloc((gone->max + gone->aside_max) * sizeof *ids);
	pthread_mutex_lock(&gone->lock);
	gone->is_closing = true;
	for (unsigned i = 0; i < gone->max + gone->aside_max; i++)
		if (gone->thread[i].state != UNUSED) {
			ids[used++] = gone->thread[i].id;
			wake(&gone->thread[i]);
		}
	pthread_mutex_unlock(&gone->lock);
	for (unsigned i = 0; i < used; i++)
		pthread_join(ids[i], NULL);
	mk_free(ids);
	mk_assert(mk_list_empty(&gone->queue));
	mk_map_fini(&gone->flows);
	threads_free(gone);
	pthread_mutex_destroy(&gone->lock);
	mk_free(gone->name);
	mk_free(gone);
}

void mk_pool_submit(struct mk_pool *p, struct mk_job *j)
{
	bool is_short = false, has_done = j->done != NULL;
	struct mk_list *next = &j->node;
	struct thread *sleeper;
	struct flow *f;

	mk_assert(!has_done || mk_self != NULL);
	/* What the job posts must not overtake what this worker has posted. */
	if (mk_self != NULL && mk_self->held_posts.n != 0)
		mk_worker_prepare_output();
	j->home = mk_self;
	j->since = mk_now_usec();
	j->cause = has_done ? mk_cause : 0;
	j->suspect = mk_suspect_now();
	mk_cause_add(j->cause, MK_PENDING_JOB);
	if (has_done)
		mk_worker_job_left();
	pthread_mutex_lock(&p->lock);
	mk_assert(!p->is_closing);
	if ((f = flow_of(p, j)) != NULL) {
		mk_list_push(j->is_urgent ? &f->urgent : &f->others, &j->node);
		p->deferred++;
		next = admit(p, f);
	}
	if (next != NULL)
		is_short = !enqueue(p, next);
	sleeper = take_sleeper(p);
	/* Who wakes while the lock is held sleeps again at once. But a job without a done may
	 * be the pool's last, which ends behind it. */
	if (!has_done)
		wake(sleeper);
	pthread_mutex_unlock(&p->lock);
	if (has_done)
		wake(sleeper);
	if (is_short)
		mk_log(NULL, MK_WARN, "a job thread could not be started", "pool=%s", p->name);
}

struct delayed {
	struct mk_task task;
	struct mk_pool *pool;
	struct mk_job *job;
	uint64_t cause;
};

static void submit_delayed(struct mk_task *t)
{
	struct delayed *d = MK_CONTAINER(t, struct delayed, task);
	uint64_t previous = mk_cause_swap(d->cause);

	mk_pool_submit(d->pool, d->job);
	mk_cause_swap(previous);
	mk_free(d);
}

void mk_pool_submit_new(struct mk_pool *p, struct mk_job *j)
{
	struct delayed *d = mk_alloc(sizeof *d);

	*d = (struct delayed){ .task.run = submit_delayed, .pool = p, .job = j, .cause = mk_cause };
	if (!mk_budget_wait(d->cause, &d->task))
		submit_delayed(&d->task);
}

unsigned mk_pool_queued(struct mk_pool *p)
{
	unsigned n;

	pthread_mutex_lock(&p->lock);
	n = p->queued + p->deferred;
	pthread_mutex_unlock(&p->lock);
	return n;
}

const char *mk_pool_name(const struct mk_pool *p)
{
	return p->name;
}
