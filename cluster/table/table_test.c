/*
 * table/table_test.c - the tables stay exact with a million accounts
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "cluster/table/activity.h"
#include "cluster/table/counts.h"

#define MILLION 1000000

static mk_usec now = INT64_C(300000000);
mk_usec __wrap_mk_now_usec(void);
mk_usec __wrap_mk_now_usec(void) { return now; }

/* Distinct for distinct k, and spread like a fingerprint. */
static uint64_t account(uint64_t k) { return k * UINT64_C(0x9e3779b97f4a7c15) & ((UINT64_C(1) << 56) - 1); }

static struct mk_counts counts = MK_COUNTS_INIT;

static void test_accounts_do_not_share_a_count(void **)
{
	for (uint64_t k = 0; k < MILLION; k += 2)
		mk_counts_increment(&counts, account(k));
	mk_counts_increment(&counts, account(2));
	for (uint64_t k = 0; k < MILLION; k++)
		assert_int_equal(mk_counts_has(&counts, account(k)), k % 2 == 0);
	for (uint64_t k = 0; k < MILLION; k += 2) {
		mk_counts_decrement(&counts, account(k));
		assert_int_equal(mk_counts_has(&counts, account(k)), k == 2);
	}
	mk_counts_decrement(&counts, account(2));
	for (int k = 0; k < MK_SHARDS; k++)
		assert_int_equal(counts.shard[k].count, 0);
}

static void *count_up_and_down(void *arg)
{
	for (uint64_t k = 0; k < 20000; k++) {
		mk_counts_increment(&counts, account(k % 3));
		*(bool *)arg &= mk_counts_has(&counts, account(k % 3));
		mk_counts_decrement(&counts, account(k % 3));
	}
	return NULL;
}

static void test_threads_count_the_same_account(void **)
{
	bool was_right[] = { true, true };
	pthread_t other;

	assert_int_equal(pthread_create(&other, NULL, count_up_and_down, &was_right[0]), 0);
	count_up_and_down(&was_right[1]);
	pthread_join(other, NULL);
	assert_true(was_right[0] && was_right[1]);
	for (uint64_t k = 0; k < 3; k++)
		assert_false(mk_counts_has(&counts, account(k)));
}

static void test_activity_is_exact_and_expires(void **)
{
	for (uint64_t k = 0; k < MILLION; k++)
		mk_activity_record(account(k), k % 4 != 0);
	assert_int_equal(mk_activity_count(), MILLION / 4);
	for (uint64_t k = 0; k < MILLION; k++)
		assert_int_equal(mk_activity_last(account(k)), k % 4 == 0 ? now : 0);
	now += MK_ACTIVITY_USEC + 1;
	for (uint64_t k = 0; k < MILLION; k += 4)
		assert_int_equal(mk_activity_last(account(k)), 0);
	assert_int_equal(mk_activity_count(), 0);
}

static void test_an_open_account_is_recorded_only_during_a_watch(void **)
{
	const uint64_t a = account(1);

	mk_activity_record(a, true);
	assert_int_equal(mk_activity_watch(a), 0);
	now += MK_ACTIVITY_USEC;
	mk_activity_record(a, true);
	assert_int_equal(mk_activity_last(a), now);
	now++;
	mk_activity_record(a, true);
	assert_int_equal(mk_activity_count(), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_accounts_do_not_share_a_count),
		cmocka_unit_test(test_threads_count_the_same_account),
		cmocka_unit_test(test_activity_is_exact_and_expires),
		cmocka_unit_test(test_an_open_account_is_recorded_only_during_a_watch),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
