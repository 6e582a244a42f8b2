/*
 * base/uid_test.c - unique numbers, whatever the clock does
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include <meerkat/retention.h>
#include "base/uid.h"

#define HOUR INT64_C(3600000)
#define DAY  (24 * HOUR)

/* The clock of these tests is off by so much. */
static int64_t off;
int64_t __real_mk_wall_ms(void);
int64_t __wrap_mk_wall_ms(void);
int64_t __wrap_mk_wall_ms(void) { return __real_mk_wall_ms() + off; }

/* Of those who saw the last one. */
static void test_numbers_can_not_be_foreseen(void **)
{
	int64_t last = mk_uid(), uid;
	int steps[9] = { 0 }, begins = 0, seen = 0;

	for (int i = 0; i < 2000; i++, last = uid) {
		uid = mk_uid();
		if (uid >> 22 == last >> 22) {
			assert_in_range(uid - last, 1, 8);
			steps[uid - last]++;
		}
	}
	for (int i = 1; i <= 8; i++)
		seen += steps[i] > 0;
	assert_int_equal(seen, 8);
	/* Each millisecond begins elsewhere. */
	for (int i = 0; i < 20; i++, last = uid) {
		struct timespec ms = { 0, 1500000 };
		nanosleep(&ms, NULL);
		uid = mk_uid();
		begins += (uid & 4095) != (last & 4095);
	}
	assert_true(begins >= 18);
}

enum { UIDS = 20000, UID_THREADS = 4 };

static void *make_uids(void *arg)
{
	int64_t *out = arg;

	for (int i = 0; i < UIDS; i++)
		out[i] = mk_uid();
	return NULL;
}

static int by_value(const void *a, const void *b)
{
	int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

	return (x > y) - (x < y);
}

static void test_numbers_are_unique_and_grow(void **)
{
	static int64_t all[UID_THREADS * UIDS];
	pthread_t t[UID_THREADS];
	int64_t before = mk_wall_ms(), uid;

	mk_uid_set_node(1023);
	uid = mk_uid();
	assert_true(uid > 0);
	assert_int_equal(uid >> 12 & 1023, 1023);
	assert_true(mk_uid_wall_ms(uid) >= before && mk_uid_wall_ms(uid) <= mk_wall_ms() + 1);
	assert_true(mk_uid_at(before) <= uid && mk_uid_at(before + 60000) > uid);
	for (int i = 0; i < UID_THREADS; i++)
		assert_int_equal(pthread_create(&t[i], NULL, make_uids, all + i * UIDS), 0);
	for (int i = 0; i < UID_THREADS; i++) {
		pthread_join(t[i], NULL);
		for (int k = 1; k < UIDS; k++)
			assert_true(all[i * UIDS + k] > all[i * UIDS + k - 1]);
	}
	qsort(all, UID_THREADS * UIDS, sizeof(*all), by_value);
	for (int i = 1; i < UID_THREADS * UIDS; i++)
		assert_true(all[i] != all[i - 1]);
}

/* ---- clocks that are wrong ------------------------------------------------------------ */

static char path[64];
static int64_t *ids;                   /* what processes tell each other                */

static int setup(void **)
{
	snprintf(path, sizeof path, "/tmp/mk-uid-%d", (int)getpid());
	unlink(path);
	ids = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	return ids == MAP_FAILED;
}

static int teardown(void **)
{
	unlink(path);
	return munmap(ids, 4096);
}

/* A server whose clock is off; it ends as if it had been killed. */
static void process(int64_t clock_off, void (*fn)(void))
{
	int status;
	pid_t pid = fork();

	if (pid == 0) {
		off = clock_off;
		if (mk_uid_open(path, 0) < 0)
			_exit(9);
		fn();
		_exit(0);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
}

/* In a process of its own nobody would see a failed assertion of cmocka. */
#define NEED(c) do {                                                       \
	if (!(c)) {                                                            \
		fprintf(stderr, "%s:%d: %s\n", __FILE__, __LINE__, #c);           \
		_exit(1);                                                          \
	}                                                                      \
} while (0)
static int64_t right_now(void) { return __real_mk_wall_ms(); }
static bool is_about(int64_t ms, int64_t wanted) { return llabs(ms - wanted) < 5000; }

static void give_one(void) { ids[0] = mk_uid(); }

static void clock_is_put_right(void)
{
	ids[1] = mk_uid();
	NEED(ids[1] > ids[0]);
	NEED(is_about(mk_uid_time(ids[1]), right_now() + off));
	off = 0;
	ids[2] = mk_uid();
	NEED(ids[2] > ids[1]);
	NEED(is_about(mk_uid_time(ids[2]), right_now()));
	/* It is known now that the clock had been wrong. */
	NEED(is_about(mk_uid_time(ids[1]), right_now()));
	NEED(is_about(mk_uid_time(ids[0]), right_now()));
}

static void test_a_clock_that_was_behind_and_is_put_right(void **state)
{
	static const int64_t behind[] = { HOUR, 3 * DAY, 20 * 365 * DAY };

	for (size_t i = 0; i < sizeof behind / sizeof *behind; i++) {
		process(0, give_one);
		process(-behind[i], clock_is_put_right);
		teardown(state);
		setup(state);
	}
}

static void is_right(void)
{
	int64_t id = mk_uid();

	NEED(id > ids[0]);
	NEED(is_about(mk_uid_time(id), right_now()));
	/* Ranges of time find what was made in them. */
	NEED(mk_uid_since(right_now() - HOUR) <= id && mk_uid_since(right_now() + HOUR) > id);
	if (mk_uid_time(ids[0]) > right_now() + HOUR)
		NEED(mk_uid_since(right_now()) > ids[0]);
	ids[0] = id;
}

static void goes_right(void)
{
	give_one();
	off = 0;
	is_right();
}

static void test_a_clock_that_was_ahead_and_is_put_right(void **)
{
	process(30 * DAY, give_one);
	for (int i = 0; i < 300; i++)          /* more than there is room for eras      */
		process(0, is_right);
	process(40 * DAY, goes_right);
	process(0, is_right);
}

static void leaps_and_returns(void)
{
	give_one();
	off = 10 * DAY;
	mk_uid();
	off = 0;
	mk_uid();
	NEED(is_about(mk_uid_time(ids[0]), right_now()));
}

static void test_a_leap_that_is_taken_back_changes_no_earlier_time(void **)
{
	process(30 * DAY, give_one);
	process(0, leaps_and_returns);
}

static void is_ahead(void)
{
	int64_t id = mk_uid();

	/* 2106 and 1970 are what a clock without a battery says. */
	NEED(id > ids[0] && id > 0);
	NEED(mk_uid_wall_ms(id) < right_now() + HOUR);
	ids[0] = id;
}

static void test_a_clock_that_says_nonsense_uses_up_no_numbers(void **)
{
	process(0, give_one);
	process(INT64_C(4294967295000) - right_now(), is_ahead);
	process(-right_now(), is_ahead);
	process(0, is_ahead);
}

static void give_another(void) { ids[1] = mk_uid(); }

static void knows_their_ages(void)
{
	NEED(mk_uid_surely_before(right_now() - 101 * DAY) <= ids[0]);
	NEED(mk_uid_surely_before(right_now() - 99 * DAY) > ids[0]);
	NEED(mk_uid_surely_before(right_now() - HOUR) <= ids[1]);
	NEED(mk_uid_surely_before(right_now() + HOUR) > ids[1]);
}

static void test_a_run_in_1970_makes_no_id_look_older(void **)
{
	process(-100 * DAY, give_one);
	process(-right_now(), give_another);
	process(0, knows_their_ages);
	process(0, knows_their_ages);
}

static void sees_one(void)
{
	ids[0] = mk_uid_at(right_now() + 5 * DAY) + 77;
	mk_uid_seen(ids[0]);
	is_right();
	mk_uid_seen(INT64_MAX);
	is_right();
}

static void test_numbers_are_above_those_that_were_seen(void **)
{
	process(0, sees_one);
	process(0, is_right);
}

/* An id of node 5, in the millisecond of uid. This process is node 0. */
static int64_t of_a_higher_node(int64_t uid) { return uid | 5 << 12; }

static void answers(void)
{
	mk_uid_set_node(0);
	mk_uid_seen(mk_uid_at(right_now() + 3000));
	for (int i = 0; i < 10; i++) {
		int64_t question = of_a_higher_node(mk_uid());

		mk_uid_heard(question, i == 0 ? mk_uid_wall_ms(question) : 0);
		NEED(mk_uid() > question);
	}
}

static void test_an_answer_is_above_the_question_of_a_node_whose_clock_is_ahead(void **)
{
	process(0, answers);
}

static void answers_without_end(void)
{
	mk_uid_set_node(0);
	for (int i = 0; i < 100000; i++)
		mk_uid_heard(of_a_higher_node(mk_uid()), mk_uid_clock());
	NEED(mk_uid_wall_ms(mk_uid()) < right_now() + 1000);
}

static void test_answers_do_not_drive_numbers_away_from_the_clock(void **)
{
	process(0, answers_without_end);
}

static void hears_of_a_clock(void)
{
	int64_t told = right_now() + 100;

	mk_uid_heard(mk_uid_at(told), INT64_MAX);
	NEED(mk_uid_clock() >= told && is_about(mk_uid_clock(), told));
	usleep(250 * 1000);
	told = mk_uid_clock();
	NEED(told <= right_now());
}

static void test_a_clock_that_was_told_of_is_forgotten(void **)
{
	process(0, hears_of_a_clock);
}

static void test_a_file_that_is_none(void **)
{
	FILE *f = fopen(path, "w");

	fprintf(f, "something else");
	fclose(f);
	process(0, give_one);
	process(-DAY, clock_is_put_right);
}

/* The last test: ids of this process are in the future from here on. */
static void test_numbers_follow_what_else_is_known(void **)
{
	int64_t stopped = mk_wall_ms() + HOUR, a, b;

	assert_int_equal(mk_uid_open("/nowhere/clock", stopped), -MK_EIO);
	a = mk_uid();
	b = mk_uid();
	assert_true(a > mk_uid_at(stopped) + (1023 << 12 | 4095) - 1 && b > a);
	assert_true(mk_uid_wall_ms(b) - stopped < 1000);
	assert_int_equal(mk_uid_open(path, 0), 0);
	assert_true(mk_uid() > b);
	mk_uid_close();
	assert_true(mk_uid() > b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		/* Before this process has made an id. */
		cmocka_unit_test_setup_teardown(test_a_run_in_1970_makes_no_id_look_older, setup, teardown),
		cmocka_unit_test(test_numbers_can_not_be_foreseen),
		cmocka_unit_test(test_numbers_are_unique_and_grow),
		cmocka_unit_test_setup_teardown(test_a_leap_that_is_taken_back_changes_no_earlier_time,
			setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_clock_that_was_behind_and_is_put_right,
			setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_clock_that_was_ahead_and_is_put_right,
			setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_clock_that_says_nonsense_uses_up_no_numbers,
			setup, teardown),
		cmocka_unit_test_setup_teardown(test_numbers_are_above_those_that_were_seen,
			setup, teardown),
		cmocka_unit_test_setup_teardown(
			test_an_answer_is_above_the_question_of_a_node_whose_clock_is_ahead, setup, teardown),
		cmocka_unit_test_setup_teardown(test_answers_do_not_drive_numbers_away_from_the_clock,
			setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_clock_that_was_told_of_is_forgotten,
			setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_file_that_is_none, setup, teardown),
		cmocka_unit_test_setup_teardown(test_numbers_follow_what_else_is_known,
			setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
