/*
 * base/rate_test.c - counting in windows, and what an address counts as
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <cmocka.h>

#include <meerkat/rate.h>

static void test_counts_in_windows(void **)
{
	struct mk_rate *l = mk_rate_new();

	for (int i = 0; i < 3; i++)
		assert_true(mk_rate_take(l, "a", 3, 1000, 5000 + i));
	assert_false(mk_rate_take(l, "a", 3, 1000, 5500));
	assert_false(mk_rate_take(l, "a", 3, 1000, 5999));
	/* The window began with the first. */
	assert_true(mk_rate_take(l, "a", 3, 1000, 6000));
	mk_rate_free(&l);
	assert_null(l);
}

static void test_a_backlog_counts_when_it_was_written(void **)
{
	struct mk_rate *l = mk_rate_new();
	const int64_t minute = 60000, now = mk_wall_ms();

	/* Two in each minute of the last hour, with current ones between them. */
	for (int64_t k = 0; k < 100; k++) {
		assert_true(mk_rate_take_written(l, "a", 2, minute, now - 60 * minute + k * 31000));
		assert_int_equal(mk_rate_take_written(l, "a", 2, minute, now), k < 2);
	}
	for (int64_t k = 0; k < 5; k++) {
		assert_int_equal(mk_rate_take_written(l, "a", 2, minute, now - 3 * minute + k), k < 2);
		assert_int_equal(mk_rate_take_written(l, "b", 2, minute, now - 3 * minute + k), k < 2);
	}
	mk_rate_free(&l);
}

static void test_keys_are_counted_apart(void **)
{
	/* So many, that some share a bucket with "a". */
	for (int i = 0; i < 20000; i++) {
		struct mk_rate *l = mk_rate_new();
		char key[32];

		snprintf(key, sizeof key, "key%d", i);
		assert_true(mk_rate_take(l, "a", 1, 1000, 0));
		assert_true(mk_rate_take(l, key, 1, 1000, 0));
		assert_false(mk_rate_take(l, "a", 1, 1000, 0));
		assert_false(mk_rate_take(l, key, 1, 1000, 0));
		mk_rate_free(&l);
	}
}

static void test_zero_is_no_limit(void **)
{
	struct mk_rate *l = mk_rate_new();

	for (int i = 0; i < 1000; i++)
		assert_true(mk_rate_take(l, "a", 0, 1000, 0));
	mk_rate_free(&l);
}

static void test_a_lower_limit_counts_at_once(void **)
{
	struct mk_rate *l = mk_rate_new();

	assert_true(mk_rate_take(l, "a", 5, 1000, 0));
	assert_true(mk_rate_take(l, "a", 5, 1000, 0));
	assert_false(mk_rate_take(l, "a", 1, 1000, 0));
	mk_rate_free(&l);
}

/* The table grows, so a busy server does not forget a sender that is over its limit. */
static void test_many_keys_are_all_remembered(void **)
{
	struct mk_rate *l = mk_rate_new();
	char key[32];

	for (int i = 0; i < 2 * 20000; i++) {
		snprintf(key, sizeof key, "key%d", i % 20000);
		assert_int_equal(mk_rate_take(l, key, 1, 1000000, i), i < 20000);
	}
	mk_rate_free(&l);
}

static void test_many_keys_take_the_oldest_places(void **)
{
	struct mk_rate *l = mk_rate_new();
	char key[32];

	for (int i = 0; i < 600000; i++) {
		snprintf(key, sizeof key, "key%d", i);
		assert_true(mk_rate_take(l, key, 1, 10000000, i));
		assert_false(mk_rate_take(l, key, 1, 10000000, i));
	}
	mk_rate_free(&l);
}

/* An attacker with many networks must not be able to push it out. */
static void test_the_count_of_all_is_never_forgotten(void **)
{
	struct mk_rate *l = mk_rate_new();
	char key[32];

	assert_true(mk_rate_take(l, NULL, 1, 1000000, 0));
	for (int i = 0; i < 100000; i++) {
		snprintf(key, sizeof key, "key%d", i);
		assert_true(mk_rate_take(l, key, 1, 1000000, i));
	}
	assert_false(mk_rate_take(l, NULL, 1, 1000000, 999999));
	assert_true(mk_rate_take(l, NULL, 1, 1000000, 1000000));
	mk_rate_free(&l);
}

static void test_what_an_address_counts_as(void **)
{
	static const struct { const char *address, *key; } cases[] = {
		{ "192.0.2.1", "192.0.2.1" }, { "::ffff:192.0.2.1", "192.0.2.1" },
		{ "2001:db8:1:2:3:4:5:6", "2001:db8:1:2::" }, { "2001:db8:1:2::1", "2001:db8:1:2::" },
		{ "::1", "::" }, { "fe80::1", "fe80::" }, { "no address", "no address" },
	};
	char out[64];

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		mk_rate_key_of_address(out, cases[i].address);
		assert_string_equal(out, cases[i].key);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_counts_in_windows),
		cmocka_unit_test(test_a_backlog_counts_when_it_was_written),
		cmocka_unit_test(test_keys_are_counted_apart),
		cmocka_unit_test(test_zero_is_no_limit),
		cmocka_unit_test(test_a_lower_limit_counts_at_once),
		cmocka_unit_test(test_many_keys_are_all_remembered),
		cmocka_unit_test(test_many_keys_take_the_oldest_places),
		cmocka_unit_test(test_the_count_of_all_is_never_forgotten),
		cmocka_unit_test(test_what_an_address_counts_as),
	};
	return cmocka_run_group_tests_name("register/limit", tests, NULL, NULL);
}
