/*
 * plugin/timer_test.c - periodic jobs, timers, jobs and waits of an instance that stops
 *
 * One worker, held by an errand where the order of its messages matters.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/arena.h"
#include "conf/node.h"
#include "loop/worker.h"
#include "plugin/dispatch.h"
#include "session/session.h"
#include "store/store.h"
#include "base/ban.h"

#define DEADLINE_MS 20000

#define until(condition) do {                                                  \
	mk_usec end_ = mk_now_usec() + DEADLINE_MS * 1000;                     \
	while (!(condition)) {                                                 \
		if (mk_now_usec() > end_)                                      \
			fail_msg("waited in vain for %s", #condition);         \
		poll(NULL, 0, 1);                                              \
	}                                                                      \
} while (0)

static _Atomic bool is_in_job, job_may_end, worker_is_held, worker_may_go, has_fired;
static _Atomic int ticks;
static int64_t period_ms;

/* Of a job or a worker that a test holds: no cmocka in other threads. */
static void wait_for(_Atomic bool *flag)
{
	while (!atomic_load(flag))
		poll(NULL, 0, 1);
}

static void tick(struct mk_inst *i, struct mk_store *st)
{
	(void)i, (void)st;
	atomic_fetch_add(&ticks, 1);
	atomic_store(&is_in_job, true);
	wait_for(&job_may_end);
}

static unsigned threads;
static int start(struct mk_inst *i)
{
	if (threads != 0 && (mk_job_threads(i, 0) != -MK_EINVAL || mk_job_threads(i, threads) != 0 ||
	                     mk_job_threads(i, threads) != -MK_EEXIST))
		return -MK_EINVAL;
	return period_ms != 0 ? mk_every(i, period_ms, tick) : 0;
}

static int worker_start(struct mk_inst *i)
{
	(void)i;
	return 0;
}

static void worker_stop(struct mk_inst *i)
{
	(void)i;
	atomic_store(&job_may_end, true);
}

static const struct mk_plugin ticker = { .magic = MK_PLUGIN_MAGIC, .abi_major = MK_ABI_MAJOR,
	.size = sizeof(struct mk_plugin), .build = MK_ABI_BUILD, .name = "ticker",
	.flags = MK_PLUGIN_PER_TYPE, .start = start, .worker_start = worker_start,
	.worker_stop = worker_stop };
static struct mk_module *module;
static struct mk_host_type *type;

static struct mk_inst *inst_new(int64_t every_ms)
{
	struct mk_diag d = { 0 };
	struct mk_inst *i = NULL;

	is_in_job = job_may_end = worker_is_held = worker_may_go = has_fired = false;
	ticks = 0;
	period_ms = every_ms;
	assert_int_equal(mk_inst_start(module, type, NULL, mk_arena_new(), &d, &i), 0);
	mk_diag_fini(&d);
	return i;
}

static void hold(struct mk_msg *m)
{
	(void)m;
	atomic_store(&worker_is_held, true);
	wait_for(&worker_may_go);
}

static int waiting(void)
{
	struct mk_mailbox *b = &mk_worker(0)->mailbox;
	int n = 0;

	pthread_mutex_lock(&b->lock);
	for (const struct mk_msg *m = b->head; m != NULL; m = m->next)
		n++;
	pthread_mutex_unlock(&b->lock);
	return n;
}

/* Lets the worker go when the job's return and what a stop says wait for it. */
static void *let_go(void *arg)
{
	(void)arg;
	while (waiting() < 2)
		poll(NULL, 0, 1);
	atomic_store(&worker_may_go, true);
	return NULL;
}

/* The job is back before the worker hears that there will be no more of them. */
static void test_a_stop_behind_the_return_of_a_periodic_job(void **state)
{
	struct mk_msg held = { .fn = hold };
	pthread_t t;

	(void)state;
	for (int n = 0; n < 3; n++) {
		struct mk_inst *i = inst_new(1);
		until(is_in_job);
		mk_worker_post(mk_worker(0), &held);
		until(worker_is_held);
		atomic_store(&job_may_end, true);
		until(waiting() == 1);
		assert_int_equal(pthread_create(&t, NULL, let_go, NULL), 0);
		mk_inst_stop(&i, DEADLINE_MS);
		pthread_join(t, NULL);
		assert_int_equal(ticks, 1);
	}
}

static void test_a_stop_before_the_return_of_a_periodic_job(void **state)
{
	struct mk_inst *i = inst_new(1);

	(void)state;
	until(is_in_job);
	mk_inst_stop(&i, DEADLINE_MS);         /* worker_stop lets the job end   */
	assert_int_equal(ticks, 1);
}

static void test_a_periodic_job_comes_again(void **state)
{
	struct mk_inst *i = inst_new(1);

	(void)state;
	atomic_store(&job_may_end, true);
	until(ticks >= 3);
	mk_inst_stop(&i, DEADLINE_MS);
}

static void late(struct mk_inst *i, void *data)
{
	(void)i, (void)data;
	atomic_store(&has_fired, true);
}

static void work(struct mk_inst *i, struct mk_store *st, void *data)
{
	(void)i, (void)st, (void)data;
	atomic_store(&is_in_job, true);
	wait_for(&job_may_end);
}

static void work_done(struct mk_inst *i, void *data)
{
	mk_timer_start(i, 1, late, data);
}

struct errand { struct mk_msg msg; struct mk_inst *inst; };
static void begin_work(struct mk_msg *m)
{
	mk_job(MK_CONTAINER(m, struct errand, msg)->inst, work, work_done, NULL);
}

struct clock { struct mk_msg msg; struct mk_wtimer timer; _Atomic bool is_over; };
static void clock_over(struct mk_wtimer *t)
{
	atomic_store(&MK_CONTAINER(t, struct clock, timer)->is_over, true);
}
static void clock_begin(struct mk_msg *m)
{
	mk_wtimer_start(&MK_CONTAINER(m, struct clock, msg)->timer, 300, clock_over);
}

/* The job ends when the instance's timers have been stopped once already. */
static void test_no_timer_outlives_a_job_that_ends_while_its_instance_stops(void **state)
{
	struct mk_inst *i = inst_new(0);
	struct errand e = { { .fn = begin_work }, i };
	struct clock c = { .msg = { .fn = clock_begin } };

	(void)state;
	mk_worker_post(mk_worker(0), &e.msg);
	until(is_in_job);
	mk_inst_stop(&i, DEADLINE_MS);
	mk_worker_post(mk_worker(0), &c.msg);
	until(c.is_over);
	assert_false(has_fired);
}

#define CHAIN 200
static _Atomic unsigned chained;

static void start_next(struct mk_inst *i, void *data)
{
	if (++chained < CHAIN)
		mk_job(i, work, start_next, data);
}

static void begin_chain(struct mk_msg *m)
{
	mk_job(MK_CONTAINER(m, struct errand, msg)->inst, work, start_next, NULL);
}

/* Their done may use what the plugin's stop() frees. */
static void test_jobs_that_start_while_the_instance_stops_end_before_it(void **state)
{
	struct mk_inst *i = inst_new(0);
	struct errand e = { { .fn = begin_chain }, i };

	(void)state;
	mk_worker_post(mk_worker(0), &e.msg);
	until(is_in_job);
	mk_inst_stop(&i, DEADLINE_MS);
	assert_int_equal(chained, CHAIN);
}

/* More of them than there are threads for everybody. */
#define SLOW_JOBS 256
static _Atomic int slow, quick;
static void wait_long(struct mk_inst *i, struct mk_store *st, void *data)
{
	(void)i, (void)st, (void)data;
	atomic_fetch_add(&slow, 1);
	wait_for(&job_may_end);
}
static void be_quick(struct mk_inst *i, struct mk_store *st, void *data)
{
	(void)i, (void)st, (void)data;
	atomic_fetch_add(&quick, 1);
}
static void begin_slow(struct mk_msg *m)
{
	for (int k = 0; k < SLOW_JOBS; k++)
		mk_job(MK_CONTAINER(m, struct errand, msg)->inst, wait_long, NULL, NULL);
}
static void begin_quick(struct mk_msg *m)
{
	mk_job(MK_CONTAINER(m, struct errand, msg)->inst, be_quick, NULL, NULL);
}

static void test_nobody_waits_for_the_jobs_of_threads_of_their_own(void **state)
{
	(void)state;
	threads = 2;
	struct mk_inst *waits = inst_new(0);
	threads = 0;
	struct mk_inst *other = inst_new(0);
	struct errand first = { { .fn = begin_slow }, waits }, second = { { .fn = begin_quick }, other };

	mk_worker_post(mk_worker(0), &first.msg);
	until(slow == 2);
	mk_worker_post(mk_worker(0), &second.msg);
	until(quick == 1);
	assert_int_equal(slow, 2);
	atomic_store(&job_may_end, true);
	until(slow == SLOW_JOBS);
	mk_inst_stop(&waits, DEADLINE_MS);
	mk_inst_stop(&other, DEADLINE_MS);
}

static _Atomic unsigned asked;
static void be_asked(struct mk_inst *i, void *data)
{
	const unsigned *order = data;

	(void)i;
	/* In order. */
	if (atomic_load(&asked) == *order)
		atomic_store(&asked, *order + 1);
}
static void ask_thrice(struct mk_msg *m)
{
	static unsigned order[] = { 0, 1, 2 };

	for (int k = 0; k < 3; k++)
		mk_worker_ask(MK_CONTAINER(m, struct errand, msg)->inst, mk_worker_here(), be_asked,
			&order[k]);
	atomic_store(&is_in_job, true);
	wait_for(&job_may_end);
}

static void test_what_a_worker_is_asked_for_is_done_before_the_instance_stops(void **state)
{
	struct mk_inst *i = inst_new(0);
	struct errand e = { { .fn = ask_thrice }, i };

	(void)state;
	mk_worker_post(mk_worker(0), &e.msg);
	until(is_in_job);
	atomic_store(&job_may_end, true);
	mk_inst_stop(&i, DEADLINE_MS);
	assert_int_equal(asked, 3);
}

static struct mk_wait *waits[3];
static _Atomic int told, told_nothing, freed;
static void be_told(struct mk_inst *i, void *answer, void *data)
{
	(void)i;
	if (answer == NULL)
		atomic_fetch_add(&told_nothing, 1);
	else if (strcmp(answer, "answer") == 0 && strcmp(data, "data") == 0)
		atomic_fetch_add(&told, 1);
}
static void answer_free(void *answer)
{
	mk_free(answer);
	atomic_fetch_add(&freed, 1);
}
static void begin_waits(struct mk_msg *m)
{
	for (int k = 0; k < 3; k++)
		waits[k] = mk_wait_begin(MK_CONTAINER(m, struct errand, msg)->inst, be_told, "data",
			answer_free);
	atomic_store(&is_in_job, true);
}

/* This thread is no worker. */
static void test_who_waits_is_told_once_whatever_comes_first(void **state)
{
	struct mk_inst *i = inst_new(0);
	struct errand e = { { .fn = begin_waits }, i };

	(void)state;
	mk_worker_post(mk_worker(0), &e.msg);
	until(is_in_job);
	mk_wait_end(&waits[0], mk_strdup("answer"));
	assert_null(waits[0]);
	until(freed == 1);
	assert_int_equal(told, 1);
	mk_inst_stop(&i, DEADLINE_MS);
	assert_int_equal(told_nothing, 2);
	mk_wait_end(&waits[1], mk_strdup("answer"));
	mk_wait_end(&waits[2], mk_strdup("answer"));
	until(freed == 3);
	assert_int_equal(told, 1);
	assert_int_equal(told_nothing, 2);
}

static int group_setup(void **state)
{
	(void)state;
	type = mk_host_type_add("people");
	module = mk_module_static(&ticker);
	return mk_workers_start(1, mk_sessions_worker_init, mk_sessions_worker_fini);
}

static int group_teardown(void **state)
{
	(void)state;
	mk_workers_stop();
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_periodic_job_comes_again),
		cmocka_unit_test(test_a_stop_behind_the_return_of_a_periodic_job),
		cmocka_unit_test(test_a_stop_before_the_return_of_a_periodic_job),
		cmocka_unit_test(test_no_timer_outlives_a_job_that_ends_while_its_instance_stops),
		cmocka_unit_test(test_jobs_that_start_while_the_instance_stops_end_before_it),
		cmocka_unit_test(test_nobody_waits_for_the_jobs_of_threads_of_their_own),
		cmocka_unit_test(test_what_a_worker_is_asked_for_is_done_before_the_instance_stops),
		cmocka_unit_test(test_who_waits_is_told_once_whatever_comes_first),
	};

	return cmocka_run_group_tests(tests, group_setup, group_teardown);
}
