/*
 * loop/worker.c - threads that never block: the turn, posting, start and stop
 *
 * The main thread makes and ends workers; everything else of a worker is its
 * own thread's, except for the mailbox and the atomics.
 */
#include <poll.h>
#include <stdlib.h>
#include <stdio.h>
#include <meerkat/log.h>
#include "base/assert.h"
#include "base/memory.h"
#include "base/metric.h"
#include "base/thread.h"
#include "loop/budget.h"
#include "loop/defer.h"
#include "loop/gather.h"
#include "loop/pause.h"
#include "loop/quiesce.h"
#include "loop/slices.h"
#include "loop/watchdog.h"
#include "loop/worker.h"

#define LAST_ROUNDS 4                  /* while stopping: each may have so many turns */
#define LAST_TURNS 2000
#define LONG_TURN_USEC 4000            /* the next turn then does less deferred work */
#define INPUT_REST_USEC 100000         /* input waits for lagging workers for so long at most */
#define MEMORY_TURNS 8                 /* between looks at the memory, so timers alone cause few */
#define SLICE_USEC 4000                /* of a turn, for all sliced work together */
#define SLICE_STEPS 4                  /* of MK_SLICE_ITEMS each, at most       */
#define BATCH_POSTS 256                /* then the other workers begin on a large broadcast */
#define TURN_WRITES 48                 /* see run_tasks                         */
#define SHORT_TURNS 32

struct own {
	struct mk_worker w;            /* first                                 */
	struct mk_quiet quiet;
	struct mk_watch kick;
	pthread_t thread;
	bool is_started;
	mk_usec last_turn_usec;
	uint64_t hushed_steps;         /* what it did while hushed              */
};

_Thread_local struct mk_worker *mk_self;
unsigned mk_worker_count;

static struct own **workers;
static void (*worker_init)(struct mk_worker *w);
static void (*worker_fini)(struct mk_worker *w);
static _Atomic bool is_stopping;
/* What workers hear from outside. LAST: only sockets that are being closed. */
enum hearing { ALL, NOTHING, LAST };
static _Atomic(enum hearing) hearing;
static pthread_barrier_t in_step;      /* of all workers                    */
static pthread_mutex_t ready_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t ready_cond = PTHREAD_COND_INITIALIZER;
static unsigned ready;
static _Atomic unsigned jobs_away;
static _Atomic unsigned posters;       /* threads that may still wake a worker  */
static uint32_t turn_metric;

/* The mailbox is emptied after the events, kick or no kick. Each kick is an edge, so none has to be read. */
static void on_kick(struct mk_watch *kick, unsigned events)
{
	(void)kick, (void)events;
}
static bool always(const struct mk_watch *kick)
{
	(void)kick;
	return true;
}
static const struct mk_watch_ops kick_ops = { .event = on_kick, .is_last = always, .reads_all = true };

static void wake(struct mk_quiet *q)
{
	mk_mailbox_kick(&MK_CONTAINER(q, struct own, quiet)->w.mailbox);
}

/* Posts whose workers have not been woken. Each worker has the bit of its index modulo 64. */
static _Thread_local struct { uint64_t workers; unsigned posts; } batch;

static inline void end_batch(void)
{
	if (MK_LIKELY(batch.posts == 0))
		return;
	for (unsigned i = 0; i < mk_worker_count; i++)
		if (batch.workers >> i % 64 & 1)
			mk_mailbox_wake(&workers[i]->w.mailbox);
	batch.workers = batch.posts = 0;
}

static void add_to_batch(struct mk_worker *w, struct mk_msg *m)
{
	mk_mailbox_add(&w->mailbox, m);
	batch.workers |= UINT64_C(1) << w->index % 64;
	if (++batch.posts == BATCH_POSTS)
		end_batch();
}

/* How many there were. */
static unsigned run_mailbox(struct mk_worker *w)
{
	struct mk_msg *m = mk_mailbox_take(&w->mailbox), *next;
	unsigned n = 0;

	for (; m != NULL; m = next, n++) {
		next = m->next;                        /* fn may free m         */
		m->fn(m);
	}
	return n;
}

/* Counts the tasks for the ends of turns. Most of them write to a socket. */
static _Thread_local unsigned turn_end_tasks;

/*
 * A write costs ten times as much as the task that causes it, and that of a stored message can't wait in the
 * backlog. So a turn ends after TURN_WRITES, and the other copies of a message to many stay in the queue.
 * A worker that has not caught up after SHORT_TURNS needs long turns, whose writes take several stanzas.
 */
static bool run_tasks(struct mk_worker *w)
{
	static _Thread_local unsigned short_turns;
	const unsigned before = turn_end_tasks;
	struct mk_list *n = NULL;
	struct mk_task *t;

	for (unsigned i = 0; i < MK_TURN_TASKS && (n = mk_list_pop(&w->run)) != NULL; i++) {
		t = MK_CONTAINER(n, struct mk_task, node);
		t->run(t);
		if (MK_UNLIKELY(turn_end_tasks - before >= TURN_WRITES) && short_turns < SHORT_TURNS) {
			short_turns++;
			break;
		}
	}
	if (mk_list_empty(&w->run))
		short_turns = 0;
	return n != NULL;
}

static void run_turn_end(struct mk_worker *w)
{
	struct mk_list now, *n;
	struct mk_task *t;

	mk_list_init(&now);
	mk_list_move(&now, &w->turn_end);
	while ((n = mk_list_pop(&now)) != NULL) {
		t = MK_CONTAINER(n, struct mk_task, node);
		t->run(t);
	}
}

/* A part of it and no fixed number, so that nothing waits for more than some dozens of turns. */
static void run_backlog(struct mk_worker *w)
{
	unsigned n = w->backlog_n / 16 > MK_TURN_BACKLOG ? w->backlog_n / 16 : MK_TURN_BACKLOG;

	if (mk_memory_is_short())
		n = w->backlog_n;
	for (; n > 0 && w->backlog_n > 0; n--) {
		struct mk_task *t = MK_CONTAINER(mk_list_pop(&w->backlog), struct mk_task, node);

		w->backlog_n--;
		t->run(t);
	}
}

static bool has_tasks(const struct mk_worker *w)
{
	return !mk_list_empty(&w->run) || !mk_list_empty(&w->turn_end) || w->backlog_n > 0;
}

bool mk_worker_is_behind(void)
{
	return mk_self->poll.is_full || mk_self->backlog_n > MK_TURN_BACKLOG;
}

/*
 * Input can cause tasks faster than a worker runs them, as when thousands log out at once. While memory is
 * short, all workers therefore read little until each has caught up.
 */
static struct { _Alignas(64) _Atomic int workers; } lagging;

static void note_lag(const struct mk_worker *w)
{
	static _Thread_local bool was_lagging;
	bool is_lagging = !mk_list_empty(&w->run) && mk_memory_is_short();

	if (is_lagging != was_lagging)
		lagging.workers += is_lagging ? 1 : -1;
	was_lagging = is_lagging;
}

static bool should_delay_input(const struct mk_worker *w)
{
	static _Thread_local mk_usec last_input;

	if (MK_UNLIKELY(lagging.workers != 0) && w->now - last_input < INPUT_REST_USEC)
		return true;
	last_input = w->now;
	return false;
}

/* Only for messages. */
static void wait_for_kick(struct mk_worker *w, int ms)
{
	struct pollfd p = { w->mailbox.kick_fd, POLLIN, 0 };

	if (poll(&p, 1, ms) > 0)
		mk_mailbox_unkick(&w->mailbox);
}

/* Whether there was anything to do but events. */
static bool turn(struct own *o, bool may_wait)
{
	struct mk_worker *w = &o->w;
	enum hearing hears = atomic_load_explicit(&hearing, memory_order_relaxed);
	unsigned messages;
	bool delays_input = hears == ALL && should_delay_input(w);
	bool runs_deferred = hears == ALL && !delays_input;
	bool any;

	end_batch();
	may_wait = may_wait && !has_tasks(w) && !(runs_deferred && mk_deferred_any() && !w->poll.is_paused) &&
		mk_mailbox_watch(&w->mailbox);
	atomic_store_explicit(&w->busy_since, 0, memory_order_relaxed);
	if (MK_UNLIKELY(hears == NOTHING))
		wait_for_kick(w, may_wait ? -1 : 0);
	else if (MK_UNLIKELY(w->poll.is_paused))
		mk_poll_wait(&w->poll, may_wait && mk_server_is_paused() ? -1 : 0);
	else if (MK_UNLIKELY(delays_input))
		wait_for_kick(w, may_wait ? 1 : 0);
	else
		mk_poll_wait(&w->poll, may_wait ? mk_wheel_wait(&w->wheel, w->now) : 0);
	mk_mailbox_unwatch(&w->mailbox);
	w->now = mk_now_usec();
	mk_watchdog_busy_since(w, w->now);
	if (MK_UNLIKELY(hears == ALL && mk_is_paused_at(w->now))) {
		mk_poll_pause(&w->poll);
		mk_poll_run(&w->poll);
	} else if (MK_LIKELY(hears != NOTHING)) {
		if (MK_UNLIKELY(w->poll.is_paused))
			mk_poll_resume(&w->poll);
		if (MK_UNLIKELY(hears == LAST))
			mk_poll_keep_last(&w->poll);
		mk_wheel_run(&w->wheel, w->now);
		mk_poll_run(&w->poll);
		if (runs_deferred && mk_deferred_any()) {
			end_batch();
			mk_deferred_run(mk_worker_is_behind() || o->last_turn_usec > LONG_TURN_USEC);
		}
	}
	if (hears == ALL && atomic_load_explicit(&w->turns, memory_order_relaxed) % MEMORY_TURNS == 0)
		mk_memory_poll(w->now);
	messages = run_mailbox(w);
	if (MK_UNLIKELY(hears == NOTHING))
		o->hushed_steps += messages + has_tasks(w);
	any = run_tasks(w) || messages != 0 || has_tasks(w);
	end_batch();
	note_lag(w);
	run_turn_end(w);
	if (MK_UNLIKELY(hears != ALL || w->poll.is_paused))
		mk_gather_flush();
	run_backlog(w);
	if (w->last != NULL)
		w->last();
	w->last = NULL;
	mk_worker_prepare_output();
	mk_arena_reset(&w->turn);
	atomic_store_explicit(&w->turns, atomic_load_explicit(&w->turns, memory_order_relaxed) + 1,
	                      memory_order_relaxed);
	mk_quiet_pass(&o->quiet);
	o->last_turn_usec = mk_now_usec() - w->now;
	mk_metric_see(turn_metric, o->last_turn_usec);
	return any;
}

static void *worker_main(void *arg)
{
	struct own *o = arg;
	struct mk_worker *w = &o->w;

	mk_self = w;
	mk_memory_count_in_batches();
	w->now = mk_now_usec();
	mk_watch_set(&o->kick, MK_WATCH_IN);
	mk_quiet_join(&o->quiet, wake);
	if (worker_init != NULL)
		worker_init(w);
	pthread_mutex_lock(&ready_lock);
	ready++;
	pthread_cond_signal(&ready_cond);
	pthread_mutex_unlock(&ready_lock);
	while (!atomic_load_explicit(&is_stopping, memory_order_relaxed))
		turn(o, true);
	/* Work that is under way between workers may end: each round runs what
	 * the round before has posted. */
	for (unsigned i = 0; i < LAST_ROUNDS; i++) {
		pthread_barrier_wait(&in_step);
		for (unsigned k = 0; k < LAST_TURNS && turn(o, false); k++)
			;
	}
	pthread_barrier_wait(&in_step);
	atomic_store_explicit(&w->busy_since, 0, memory_order_relaxed);
	if (worker_fini != NULL)
		worker_fini(w);
	/* A timer that still runs may be thread-local, and then ends with this thread. */
	mk_wheel_fini(&w->wheel);
	mk_quiet_leave(&o->quiet);
	mk_self = NULL;
	return NULL;
}

static void worker_free(struct own *o)
{
	struct mk_worker *w = &o->w;

	mk_wheel_fini(&w->wheel);
	mk_poll_fini(&w->poll);
	if (w->mailbox.kick_fd >= 0)
		mk_mailbox_fini(&w->mailbox);
	mk_arena_fini(&w->turn);
	mk_buf_free(&w->scratch);
	mk_buf_free(&w->held_posts);
	mk_free(w->read_buf);
	free(o);
}

static struct own *worker_new(unsigned index)
{
	struct own *o = aligned_alloc(64, (sizeof(*o) + 63) & ~(size_t)63);
	struct mk_worker *w;

	mk_assert(o != NULL);
	memset(o, 0, sizeof(*o));
	w = &o->w;
	w->index = index;
	mk_list_init(&w->run);
	mk_list_init(&w->turn_end);
	mk_list_init(&w->backlog);
	mk_arena_init(&w->turn);
	w->read_buf = mk_alloc(MK_READ_BUF);
	w->mailbox.kick_fd = -1;
	mk_wheel_init(&w->wheel);
	if (mk_poll_init(&w->poll) < 0 || mk_mailbox_init(&w->mailbox) < 0) {
		worker_free(o);
		return NULL;
	}
	mk_watch_init(&o->kick, w->mailbox.kick_fd, &kick_ops);
	o->kick.heard_in = MK_HEARD_ALWAYS;
	return o;
}

int mk_workers_start(unsigned n, void (*init)(struct mk_worker *w),
                     void (*fini)(struct mk_worker *w))
{
	char name[16];

	mk_assert(mk_worker_count == 0 && n > 0);
	turn_metric = mk_metric_id("meerkat_turn_usec",
		"Time from a worker's waking to its waiting again",
		MK_HISTOGRAM, NULL);
	worker_init = init;
	worker_fini = fini;
	ready = 0;
	mk_budgets_suspend(false);
	atomic_store(&hearing, ALL);
	atomic_store(&jobs_away, 0);
	atomic_store(&is_stopping, false);
	workers = mk_alloc(n * sizeof(*workers));
	for (unsigned i = 0; i < n; i++) {
		workers[i] = worker_new(i);
		if (workers[i] == NULL)
			goto fail;
	}
	/* All can be posted to before the first one runs. */
	mk_worker_count = n;
	pthread_barrier_init(&in_step, NULL, n);
	for (unsigned i = 0; i < n; i++) {
		snprintf(name, sizeof(name), "worker %u", i % 100000);
		/* Those that run couldn't be stopped without the others: a
		 * process that can't have its threads at start ends. */
		if (mk_thread_start(&workers[i]->thread, name, worker_main, workers[i]) < 0)
			mk_assert_failed("a thread can be started", __FILE__, __LINE__);
		workers[i]->is_started = true;
	}
	pthread_mutex_lock(&ready_lock);
	while (ready < n)
		pthread_cond_wait(&ready_cond, &ready_lock);
	pthread_mutex_unlock(&ready_lock);
	return 0;
fail:
	for (unsigned i = 0; i < n && workers[i] != NULL; i++)
		worker_free(workers[i]);
	mk_free(workers);
	workers = NULL;
	return -MK_EIO;
}

void mk_worker_job_left(void)
{
	atomic_fetch_add(&jobs_away, 1);
}

void mk_worker_job_home(void)
{
	if (atomic_fetch_sub(&jobs_away, 1) != 1)
		return;
	pthread_mutex_lock(&ready_lock);
	pthread_cond_signal(&ready_cond);
	pthread_mutex_unlock(&ready_lock);
}

bool mk_workers_await_jobs(void) { return atomic_load(&jobs_away) > 0; }

static void wait_for_jobs(void)
{
	mk_usec until = mk_now_usec() + MK_STOP_WAIT_MS * INT64_C(1000);

	pthread_mutex_lock(&ready_lock);
	while (atomic_load(&jobs_away) > 0 && mk_cond_wait(&ready_cond, &ready_lock, until))
		;
	pthread_mutex_unlock(&ready_lock);
}

void mk_workers_stop(void)
{
	unsigned n = mk_worker_count, away;

	if (n == 0)
		return;
	wait_for_jobs();
	mk_watchdog_stop();
	atomic_store(&is_stopping, true);
	for (unsigned i = 0; i < n; i++)
		mk_mailbox_kick(&workers[i]->w.mailbox);
	for (unsigned i = 0; i < n; i++)
		pthread_join(workers[i]->thread, NULL);
	away = atomic_load(&jobs_away);
	if (away > 0)
		mk_log(NULL, MK_WARN, "jobs had not come back when the workers stopped",
		       "jobs=%u", away);
	else
		mk_quiet_drain();
	mk_worker_count = 0;
	/* A job's message can be handled before its thread has finished with the mailbox. */
	while (atomic_load(&posters) != 0)
		poll(NULL, 0, 1);
	/* A job that is still away holds a pointer to its worker. */
	for (unsigned i = 0; away == 0 && i < n; i++)
		worker_free(workers[i]);
	if (away == 0)
		mk_free(workers);
	workers = NULL;
	pthread_barrier_destroy(&in_step);
}

struct mk_worker *mk_worker(unsigned index)
{
	mk_assert(index < mk_worker_count);
	return &workers[index]->w;
}

struct held_post { struct mk_worker *to; struct mk_msg *msg; };

void mk_worker_post(struct mk_worker *w, struct mk_msg *m)
{
	if (mk_self != NULL && mk_self->before_output != NULL) {
		mk_buf_add(&mk_self->held_posts, &(struct held_post){ w, m }, sizeof(struct held_post));
	} else {
		atomic_fetch_add(&posters, 1);
		mk_mailbox_add(&w->mailbox, m);
		mk_mailbox_wake(&w->mailbox);
		atomic_fetch_sub(&posters, 1);
	}
}

void mk_worker_post_batched(struct mk_worker *w, struct mk_msg *m)
{
	if (mk_self != NULL && mk_self->before_output == NULL)
		add_to_batch(w, m);
	else
		mk_worker_post(w, m);
}

void mk_worker_run_before_output(void)
{
	struct mk_buf *held = &mk_self->held_posts;
	const struct held_post *posts;

	mk_self->before_output();
	mk_self->before_output = NULL;
	posts = (const struct held_post *)held->p;
	for (size_t i = 0; i < held->n / sizeof(*posts); i++)
		add_to_batch(posts[i].to, posts[i].msg);
	end_batch();
	mk_buf_clear(held);
}

void mk_worker_run(struct mk_task *t)
{
	if (!mk_list_linked(&t->node))
		mk_list_push(&mk_self->run, &t->node);
}

void mk_worker_at_turn_end(struct mk_task *t)
{
	if (mk_list_linked(&t->node))
		return;
	mk_list_push(&mk_self->turn_end, &t->node);
	turn_end_tasks++;
}

void mk_worker_backlog_add(struct mk_task *t)
{
	mk_list_push(&mk_self->backlog, &t->node);
	mk_self->backlog_n++;
}

void mk_worker_backlog_remove(struct mk_task *t)
{
	mk_list_remove(&t->node);
	mk_self->backlog_n--;
}

struct call {
	void (*fn)(struct mk_worker *w, void *arg);
	void *arg;
	unsigned left;                 /* workers; under the lock               */
	pthread_mutex_t lock;
	pthread_cond_t cond;
};
struct call_msg { struct mk_msg msg; struct mk_task again; struct call *call; uint32_t cursor; };

static _Thread_local struct call_msg *running_call;

uint32_t *mk_call_cursor(void)
{
	mk_assert(running_call != NULL);
	return &running_call->cursor;
}

bool mk_slice_is_over(void)
{
	static _Thread_local struct { uint64_t turn; mk_usec until; unsigned steps; } slice;
	const mk_usec now = mk_now_usec();

	if (slice.turn != mk_self->turns) {
		slice.turn = mk_self->turns;
		slice.until = now + SLICE_USEC;
		slice.steps = 0;
	}
	return ++slice.steps >= SLICE_STEPS || now >= slice.until;
}

void mk_worker_note_progress(void)
{
	static _Thread_local unsigned items;

	if (++items % MK_SLICE_ITEMS == 0)
		mk_watchdog_busy_since(mk_self, mk_now_usec());
}

static void call_again(struct mk_task *t)
{
	mk_worker_post(mk_self, &MK_CONTAINER(t, struct call_msg, again)->msg);
}

static void call_run(struct mk_msg *m)
{
	struct call_msg *own = MK_CONTAINER(m, struct call_msg, msg);
	struct call *c = own->call;

	running_call = own;
	c->fn(mk_self, c->arg);
	running_call = NULL;
	if (own->cursor != 0) {
		mk_worker_run(&own->again);
		return;
	}
	pthread_mutex_lock(&c->lock);
	if (--c->left == 0)
		pthread_cond_signal(&c->cond);
	pthread_mutex_unlock(&c->lock);
}

/* On n workers at the same time. */
static void call(unsigned first, unsigned n, void (*fn)(struct mk_worker *w, void *arg), void *arg)
{
	struct call c = { .fn = fn, .arg = arg, .left = n };
	struct call_msg *msgs = mk_alloc(n * sizeof *msgs);

	mk_assert(mk_self == NULL);
	pthread_mutex_init(&c.lock, NULL);
	pthread_cond_init(&c.cond, NULL);
	for (unsigned i = 0; i < n; i++) {
		msgs[i] = (struct call_msg){ .msg.fn = call_run, .again.run = call_again, .call = &c };
		mk_worker_post(mk_worker(first + i), &msgs[i].msg);
	}
	pthread_mutex_lock(&c.lock);
	while (c.left > 0)
		pthread_cond_wait(&c.cond, &c.lock);
	pthread_mutex_unlock(&c.lock);
	pthread_cond_destroy(&c.cond);
	pthread_mutex_destroy(&c.lock);
	mk_free(msgs);
}

void mk_workers_call(void (*fn)(struct mk_worker *w, void *arg), void *arg)
{
	for (unsigned i = 0; i < mk_worker_count; i++)
		call(i, 1, fn, arg);
}

void mk_workers_call_together(void (*fn)(struct mk_worker *w, void *arg), void *arg)
{
	if (mk_worker_count > 0)
		call(0, mk_worker_count, fn, arg);
}

/* ---- without a word from outside --------------------------------------------------- */

static void count_steps(struct mk_worker *w, void *arg)
{
	*(uint64_t *)arg += MK_CONTAINER(w, struct own, w)->hushed_steps;
}

static void hear(enum hearing what)
{
	uint64_t steps = 0;

	mk_budgets_suspend(what != ALL);
	atomic_store(&hearing, what);
	for (unsigned i = 0; i < mk_worker_count; i++)
		mk_mailbox_kick(&workers[i]->w.mailbox);
	/* A turn that has begun still sees its events, before it looks for messages. */
	mk_workers_call(count_steps, &steps);
}

void mk_workers_hush(bool hush) { hear(hush ? NOTHING : ALL); }

static void forget_timers(struct mk_worker *w, void *arg)
{
	(void)arg;
	mk_wheel_fini(&w->wheel);
}

void mk_workers_hear_last(void)
{
	mk_workers_call_together(forget_timers, NULL);
	hear(LAST);
}

bool mk_workers_are_quiet(void)
{
	uint64_t steps[3] = { 0 };

	for (int i = 0; i < 3; i++) {
		mk_workers_call(count_steps, &steps[i]);
		if (atomic_load(&jobs_away) > 0)
			return false;
	}
	/* A count lacks what its own turn has done before it: the next one sees that, so it takes three.
	 * Each worker has had two messages in between: those which counted. */
	return steps[2] - steps[0] == 2 * (uint64_t)mk_worker_count && atomic_load(&jobs_away) == 0;
}
