/*
 * loop/cause_test.c - the window of pending work, and an account's share of a job pool
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <semaphore.h>
#include "loop/cause.h"
#include "loop/job.h"

enum { BUSY = 11, OTHER = 12, THREADS = 4, JOBS = 20 };

static void take(sem_t *s)
{
	while (sem_wait(s) != 0)
		;
}

/* Within one call the worker's clock stands still, so rivals stay rivals. */
static void on_worker(void (*fn)(struct mk_worker *w, void *arg)) { mk_workers_call(fn, NULL); }

static void add(uint64_t cause, unsigned n)
{
	while (n-- > 0)
		mk_cause_add(cause, MK_PENDING_PARCEL);
}

static void finish(uint64_t cause, unsigned n)
{
	while (n-- > 0)
		mk_cause_remove(cause, MK_PENDING_PARCEL);
}

static void never(struct mk_msg *)
{
	fail();
}

/* Takes the worker's mail, so that the test sees at once whether m was posted. */
static bool was_posted(const struct mk_msg *m)
{
	struct mk_msg *got = mk_mailbox_take(&mk_self->mailbox);

	assert_true(got == NULL || (got == m && got->next == NULL));
	return got != NULL;
}

static void narrows(struct mk_worker *w, void *)
{
	(void)w;
	add(BUSY, 10);
	assert_int_equal(mk_cause_room(BUSY), MK_WINDOW_ALONE - 10);
	add(OTHER, 1);
	finish(OTHER, 1);
	add(BUSY, 1);
	assert_int_equal(mk_cause_room(BUSY), MK_WINDOW_SHARED - 11);
	assert_int_equal(mk_cause_room(OTHER), MK_WINDOW_SHARED);
	w->now += 2000000;
	assert_int_equal(mk_cause_room(BUSY), MK_WINDOW_ALONE - 11);
	w->now -= 2000000;
	finish(BUSY, 11);
}

static void test_the_window_is_narrow_while_there_are_rivals(void **)
{
	on_worker(narrows);
}

static void fill_window(void)
{
	add(OTHER, 1);
	finish(OTHER, 1);
	add(BUSY, MK_WINDOW_SHARED);
}

static void wakes(struct mk_worker *, void *)
{
	struct mk_msg m = { .fn = never };

	assert_false(mk_cause_wait(BUSY, &m));
	fill_window();
	assert_true(mk_cause_wait(BUSY, &m));
	finish(BUSY, MK_WINDOW_SHARED / 2 - 1);
	mk_cause_check_progress(BUSY);
	assert_false(was_posted(&m));
	finish(BUSY, 1);
	assert_true(was_posted(&m));
	finish(BUSY, MK_WINDOW_SHARED / 2);
	assert_false(was_posted(&m));
}

static void test_a_waiter_wakes_at_half_of_the_window(void **)
{
	on_worker(wakes);
}

static void widens(struct mk_worker *, void *)
{
	struct mk_msg m = { .fn = never };

	fill_window();
	assert_true(mk_cause_wait(BUSY, &m));
	mk_cause_check_progress(BUSY);
	assert_true(was_posted(&m));
	assert_int_equal(mk_cause_room(BUSY), MK_WINDOW_SHARED);
	for (int k = 0; k < MK_WINDOW_SHARED; k++) {
		finish(BUSY, 1);
		add(BUSY, 1);
	}
	assert_int_equal(mk_cause_room(BUSY), 0);
	finish(BUSY, MK_WINDOW_SHARED);
}

static void test_a_stall_widens_the_window_for_a_while(void **)
{
	on_worker(widens);
}

static void weighs(struct mk_worker *, void *)
{
	unsigned usual = mk_cause_room(BUSY);

	mk_cause_note_fan_out(BUSY, 64);
	assert_int_equal(mk_cause_room(BUSY), usual / 4);
	mk_cause_note_fan_out(BUSY, 100000);
	mk_cause_note_fan_out(BUSY, 1);
	assert_int_equal(mk_cause_room(BUSY), 2);
	for (int k = 0; k < 50; k++)
		mk_cause_note_fan_out(BUSY, 1);
	assert_int_equal(mk_cause_room(BUSY), usual);
}

static void test_jobs_with_a_large_fan_out_narrow_the_window(void **)
{
	on_worker(weighs);
}

/* ---- job pools -------------------------------------------------------------------- */

static struct mk_pool *pool;
static struct mk_job busy[JOBS], other;
static sem_t gate, has_begun, other_is_done;

static void wait_at_gate(struct mk_job *, void *)
{
	assert_int_equal(mk_cause, BUSY);
	sem_post(&has_begun);
	take(&gate);
}

static void nothing(struct mk_job *, void *) { }

static void done(struct mk_job *j)
{
	assert_int_equal(mk_cause, j == &other ? OTHER : BUSY);
	if (j == &other)
		sem_post(&other_is_done);
}

static void submit(struct mk_job *j, uint64_t cause)
{
	uint64_t previous = mk_cause_swap(cause);

	j->done = done;
	mk_pool_submit(pool, j);
	mk_cause_swap(previous);
}

/* When this has run, the `done` of all jobs that had ended has run, too. */
static void after_mail(struct mk_worker *, void *) { }

static void flood(struct mk_worker *, void *)
{
	add(OTHER, 1);
	finish(OTHER, 1);
	for (int k = 0; k < JOBS; k++) {
		busy[k] = (struct mk_job){ .run = wait_at_gate };
		submit(&busy[k], BUSY);
	}
	other = (struct mk_job){ .run = nothing };
	submit(&other, OTHER);
}

static void test_a_flood_leaves_threads_to_others(void **)
{
	pool = mk_pool_new("test", THREADS, NULL, NULL, NULL);
	on_worker(flood);
	take(&other_is_done);
	for (int k = 0; k < THREADS / 2; k++)
		take(&has_begun);
	assert_int_equal(mk_pool_queued(pool), JOBS - THREADS / 2);
	for (int k = 0; k < JOBS; k++)
		sem_post(&gate);
	mk_pool_free(&pool);
	for (int k = THREADS / 2; k < JOBS; k++)
		take(&has_begun);
	on_worker(after_mail);
}

static void flood_alone(struct mk_worker *w, void *)
{
	w->now += 2000000;             /* the rivals of earlier tests have gone */
	for (int k = 0; k < JOBS; k++) {
		busy[k] = (struct mk_job){ .run = wait_at_gate };
		submit(&busy[k], BUSY);
	}
	w->now -= 2000000;
}

static void test_an_account_alone_gets_all_threads_but_one(void **)
{
	pool = mk_pool_new("test", THREADS, NULL, NULL, NULL);
	on_worker(flood_alone);
	for (int k = 0; k < THREADS - 1; k++)
		take(&has_begun);
	assert_int_equal(mk_pool_queued(pool), JOBS - THREADS + 1);
	for (int k = 0; k < JOBS; k++)
		sem_post(&gate);
	mk_pool_free(&pool);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_window_is_narrow_while_there_are_rivals),
		cmocka_unit_test(test_a_waiter_wakes_at_half_of_the_window),
		cmocka_unit_test(test_a_stall_widens_the_window_for_a_while),
		cmocka_unit_test(test_jobs_with_a_large_fan_out_narrow_the_window),
		cmocka_unit_test(test_a_flood_leaves_threads_to_others),
		cmocka_unit_test(test_an_account_alone_gets_all_threads_but_one),
	};
	int failed;

	sem_init(&gate, 0, 0);
	sem_init(&has_begun, 0, 0);
	sem_init(&other_is_done, 0, 0);
	if (mk_workers_start(1, NULL, NULL) < 0)
		return 1;
	failed = cmocka_run_group_tests(tests, NULL, NULL);
	mk_workers_stop();
	return failed;
}
