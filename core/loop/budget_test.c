/*
 * loop/budget_test.c - when an account is in debt, and how its work waits
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <semaphore.h>
#include "loop/budget.h"
#include "loop/cause.h"
#include "loop/job.h"

#define SHARE 20
#define SAVED_WORK (MK_BUDGET_SAVED_USEC * SHARE / 100)
#define HOUR (3600 * INT64_C(1000000))
#define SAME_PLACE (UINT64_C(1) << 32)

enum { BUSY = 1, OTHER, THIRD };

/* Each test begins an hour after the last, and so far ahead of the clock that for a worker, others wait and a
 * debt lasts until the test ends them. */
static mk_usec now;

static int setup(void **)
{
	now = (now != 0 ? now : mk_now_usec()) + HOUR;
	mk_budgets_set_share(SHARE);
	return 0;
}

static void late_job(uint64_t cause) { mk_budget_note_job(cause, now - MK_BUDGET_LATE_USEC, now); }
static void quick_job(uint64_t cause) { mk_budget_note_job(cause, now - MK_BUDGET_LATE_USEC + 1, now); }

static void test_debt_begins_beyond_the_savings_and_is_paid_by_the_share(void **)
{
	late_job(OTHER);
	mk_budget_charge_at(BUSY, SAVED_WORK, now);
	assert_int_equal(mk_budget_delay(BUSY, now), 0);
	mk_budget_charge_at(BUSY, 1000, now);
	assert_int_equal(mk_budget_delay(BUSY, now), 5000);
	assert_int_equal(mk_budget_delay(BUSY, now + 5000), 0);
	assert_int_equal(mk_budget_delay(OTHER, now), 0);
}

static void test_pacing_begins_at_half_of_the_savings(void **)
{
	late_job(OTHER);
	mk_budget_charge_at(BUSY, SAVED_WORK / 2, now);
	assert_false(mk_budget_is_paced(BUSY, now));
	mk_budget_charge_at(BUSY, 1, now);
	assert_true(mk_budget_is_paced(BUSY, now));
}

static void test_work_within_the_share_never_waits(void **)
{
	for (int k = 0; k < 10000; k++, now += 1000) {
		late_job(OTHER);
		mk_budget_charge_at(BUSY, 1000 * SHARE / 100, now);
		assert_int_equal(mk_budget_delay(BUSY, now), 0);
	}
}

static void test_debt_is_limited(void **)
{
	late_job(OTHER);
	mk_budget_charge_at(BUSY, HOUR, now);
	assert_int_equal(mk_budget_delay(BUSY, now), MK_BUDGET_DEBT_USEC);
}

static void test_no_debt_from_times_when_nobody_waited(void **)
{
	late_job(BUSY);
	quick_job(OTHER);
	mk_budget_charge_at(BUSY, HOUR, now);
	assert_int_equal(mk_budget_delay(BUSY, now), 0);
	late_job(OTHER);
	assert_int_equal(mk_budget_delay(BUSY, now), 0);
	mk_budget_charge_at(BUSY, 1000, now);
	assert_int_equal(mk_budget_delay(BUSY, now), 5000);
}

static void test_busy_accounts_do_not_delay_each_other(void **)
{
	mk_budget_charge_at(THIRD, SAVED_WORK, now);
	late_job(THIRD);
	mk_budget_charge_at(BUSY, HOUR, now);
	assert_int_equal(mk_budget_delay(BUSY, now), 0);
}

static void test_the_delay_ends_when_the_others_are_gone(void **)
{
	late_job(OTHER);
	mk_budget_charge_at(BUSY, HOUR, now);
	assert_true(mk_budget_delay(BUSY, now + MK_BUDGET_ACTIVE_USEC - 1) > 0);
	assert_int_equal(mk_budget_delay(BUSY, now + MK_BUDGET_ACTIVE_USEC), 0);
}

static void test_the_delay_ends_when_nobody_has_been_late_for_long(void **)
{
	late_job(OTHER);
	now += MK_BUDGET_LATE_MEMORY_USEC - 1;
	quick_job(OTHER);
	mk_budget_charge_at(BUSY, HOUR, now);
	assert_true(mk_budget_delay(BUSY, now) > 0);
	assert_int_equal(mk_budget_delay(BUSY, now + 1), 0);
}

static void test_nobody_inherits_a_debt(void **)
{
	late_job(OTHER);
	mk_budget_charge_at(BUSY, HOUR, now);
	mk_budget_charge_at(BUSY + SAME_PLACE, 1000, now);
	assert_int_equal(mk_budget_delay(BUSY + SAME_PLACE, now), 0);
	assert_int_equal(mk_budget_delay(BUSY, now), MK_BUDGET_DEBT_USEC);
}

static void test_a_share_of_0_is_no_limit(void **)
{
	late_job(OTHER);
	mk_budget_charge_at(BUSY, HOUR, now);
	mk_budgets_set_share(0);
	mk_budget_charge_at(BUSY, HOUR, now);
	assert_int_equal(mk_budget_delay(BUSY, now), 0);
}

/* ---- on a worker ------------------------------------------------------------------ */

enum { JOBS = 3 };
static struct {
	struct mk_pool *pool;
	struct mk_job jobs[JOBS + 1];  /* the last one is the other account's   */
	struct mk_job *ended[JOBS + 1];
	_Atomic unsigned ended_n;
	sem_t has_ended;
} w;

static void run_nothing(struct mk_job *, void *) { }

static void job_done(struct mk_job *j)
{
	w.ended[w.ended_n++] = j;
	sem_post(&w.has_ended);
}

static void submit_all(struct mk_worker *, void *)
{
	for (int k = 0; k <= JOBS; k++) {
		uint64_t previous = mk_cause_swap(k < JOBS ? BUSY : 0);

		w.jobs[k] = (struct mk_job){ .run = run_nothing, .done = job_done };
		mk_pool_submit_new(w.pool, &w.jobs[k]);
		mk_cause_swap(previous);
	}
}

static void await_job(void)
{
	while (sem_wait(&w.has_ended) != 0)
		;
}

static void jobs_wait_until(void (*release)(void))
{
	w.ended_n = 0;
	sem_init(&w.has_ended, 0, 0);
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	w.pool = mk_pool_new("test", 1, NULL, NULL, NULL);
	late_job(OTHER);
	mk_budget_charge_at(BUSY, HOUR, now);
	mk_workers_call(submit_all, NULL);
	await_job();
	assert_ptr_equal(w.ended[0], &w.jobs[JOBS]);
	assert_int_equal(w.ended_n, 1);
	release();
	for (int k = 0; k < JOBS; k++) {
		await_job();
		assert_ptr_equal(w.ended[k + 1], &w.jobs[k]);
	}
	mk_budgets_stop();
	mk_workers_stop();
	mk_pool_free(&w.pool);
	sem_destroy(&w.has_ended);
}

/* A charge drops what is beyond the longest pause, so this one brings the debt back to the real clock. */
static void shorten_debt(void) { mk_budget_charge_at(BUSY, 0, mk_now_usec() - MK_BUDGET_DEBT_USEC + 10000); }
static void lift_limit(void) { mk_budgets_set_share(0); }
static void hush(void) { mk_workers_hush(true); }

static void test_jobs_begin_in_order_when_the_debt_is_paid(void **)
{
	jobs_wait_until(shorten_debt);
}

static void test_jobs_begin_when_the_limit_is_lifted(void **)
{
	jobs_wait_until(lift_limit);
}

static void test_nothing_waits_while_timers_stand_still(void **)
{
	jobs_wait_until(hush);
}

static void test_nothing_waits_when_the_server_stops(void **)
{
	jobs_wait_until(mk_budgets_stop);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_debt_begins_beyond_the_savings_and_is_paid_by_the_share, setup),
		cmocka_unit_test_setup(test_pacing_begins_at_half_of_the_savings, setup),
		cmocka_unit_test_setup(test_work_within_the_share_never_waits, setup),
		cmocka_unit_test_setup(test_debt_is_limited, setup),
		cmocka_unit_test_setup(test_no_debt_from_times_when_nobody_waited, setup),
		cmocka_unit_test_setup(test_busy_accounts_do_not_delay_each_other, setup),
		cmocka_unit_test_setup(test_the_delay_ends_when_the_others_are_gone, setup),
		cmocka_unit_test_setup(test_the_delay_ends_when_nobody_has_been_late_for_long, setup),
		cmocka_unit_test_setup(test_nobody_inherits_a_debt, setup),
		cmocka_unit_test_setup(test_a_share_of_0_is_no_limit, setup),
		cmocka_unit_test_setup(test_jobs_begin_in_order_when_the_debt_is_paid, setup),
		cmocka_unit_test_setup(test_jobs_begin_when_the_limit_is_lifted, setup),
		cmocka_unit_test_setup(test_nothing_waits_while_timers_stand_still, setup),
		cmocka_unit_test_setup(test_nothing_waits_when_the_server_stops, setup),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
