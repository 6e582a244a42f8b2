/*
 * homes_test.c - the directory in memory
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <meerkat/hash.h>

#include "homes.h"

static uint64_t spread(uint64_t k) { return mk_hash_bytes(&k, sizeof k); }

static int clear(void **)
{
	homes_clear();
	return 0;
}

/* All in one table, and with few first slots, so that removals meet long runs that wrap around. */
static void test_it_agrees_with_an_array(void **)
{
	enum { NAMES = 300 };
	region_id expected[NAMES] = { 0 };
	uint64_t fingerprint[NAMES], random = 1;

	for (uint64_t k = 0; k < NAMES; k++)
		fingerprint[k] = (k % 7 * 0x2aaaaaaaU) << 32 | k << 10;
	for (int step = 0; step < 5000; step++) {
		random = mk_fnv64_step(random, (uint64_t)step);
		size_t k = (random >> 20) % NAMES;

		expected[k] = (region_id)((random >> 40) % 3);
		homes_set_account(fingerprint[k], expected[k]);
		for (k = 0; step % 10 == 0 && k < NAMES; k++)
			assert_int_equal(homes_account(fingerprint[k]), expected[k]);
	}
}

static void test_an_account_takes_at_most_17_bytes(void **)
{
	enum { ACCOUNTS = 300000 };
	uint64_t accounts, bytes;

	for (uint64_t k = 0; k < ACCOUNTS; k++)
		homes_set_account(spread(k), (region_id)(1 + k % REGION_MAX));
	for (uint64_t k = 0; k < ACCOUNTS; k++)
		assert_int_equal(homes_account(spread(k)), 1 + k % REGION_MAX);
	assert_int_equal(homes_account(spread(ACCOUNTS)), REGION_NONE);
	homes_measure(&accounts, &bytes);
	assert_int_equal(accounts, ACCOUNTS);
	assert_in_range(bytes, 9 * ACCOUNTS, 17 * ACCOUNTS);
}

static void count_host(void *n, const char *host, region_id r)
{
	assert_string_equal(host, "b.test");
	assert_int_equal(r, 3);
	++*(int *)n;
}

static void test_hosts_are_placed_and_taken_back(void **)
{
	int n = 0;

	assert_int_equal(homes_host(MK_STR("a.test")), REGION_NONE);
	homes_set_host(MK_STR("a.test"), 2);
	homes_set_host(MK_STR("b.test"), 2);
	homes_set_host(MK_STR("b.test"), 3);
	assert_int_equal(homes_host(MK_STR("a.test")), 2);
	homes_set_host(MK_STR("a.test"), REGION_NONE);
	assert_int_equal(homes_host(MK_STR("a.test")), REGION_NONE);
	homes_each_host(count_host, &n);
	assert_int_equal(n, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(test_it_agrees_with_an_array, clear),
		cmocka_unit_test_teardown(test_an_account_takes_at_most_17_bytes, clear),
		cmocka_unit_test_teardown(test_hosts_are_placed_and_taken_back, clear),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
