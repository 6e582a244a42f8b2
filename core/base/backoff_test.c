/*
 * base/backoff_test.c - delays between retries, and the circuit breaker
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <meerkat/backoff.h>

static mk_usec now = 1000000000;
mk_usec __wrap_mk_now_usec(void);
mk_usec __wrap_mk_now_usec(void) { return now; }

static void test_delays_double_up_to_the_limit(void **)
{
	static const int64_t delays[] = { 100, 200, 400, 800, 1000, 1000 };
	int64_t last = 0;

	for (unsigned k = 0; k < sizeof delays / sizeof *delays; k++) {
		assert_int_equal(mk_backoff(100, 1000, k), delays[k]);
		last = mk_backoff_next(100, 1000, last);
		assert_int_equal(last, delays[k]);
	}
	assert_int_equal(mk_backoff(100, 50, 0), 50);
	assert_int_equal(mk_backoff_next(100, 50, 0), 50);
	assert_int_equal(mk_backoff_next(100, 1000, 10), 100);
}

static void test_delays_do_not_overflow(void **)
{
	assert_int_equal(mk_backoff(1000, 60000, UINT32_MAX), 60000);
	assert_int_equal(mk_backoff(3, INT64_MAX, 62), INT64_MAX);
	assert_int_equal(mk_backoff_next(1, INT64_MAX, INT64_MAX), INT64_MAX);
}

static void test_jitter_covers_the_upper_half(void **)
{
	unsigned seen = 0;

	for (int k = 0; k < 1000; k++)
		seen |= 1u << mk_jitter(6);
	assert_int_equal(seen, 1u << 3 | 1u << 4 | 1u << 5 | 1u << 6);
	assert_int_equal(mk_jitter(0), 0);
	assert_int_equal(mk_jitter(1), 1);
}

static void test_one_probe_at_a_time_passes_an_open_breaker(void **)
{
	static const int64_t waits_ms[] = { 1000, 2000, 4000, 8000, 10000, 10000 };
	struct mk_breaker *b = mk_breaker_new(1000, 10000);
	mk_usec started, other;

	assert_true(mk_breaker_allow(b, 5000, &started));
	assert_true(mk_breaker_failed(b, started));
	for (size_t k = 0; k < sizeof waits_ms / sizeof *waits_ms; k++) {
		assert_int_equal(mk_breaker_wait_ms(b), waits_ms[k]);
		now += waits_ms[k] * 1000 - 1;
		assert_false(mk_breaker_allow(b, 5000, &started));
		now++;
		assert_true(mk_breaker_allow(b, 5000, &started));
		assert_false(mk_breaker_allow(b, 5000, &other));
		assert_false(mk_breaker_failed(b, started));
	}
	now += 10000000;
	assert_true(mk_breaker_allow(b, 5000, &started));
	/* This probe never reports. Another one follows after its timeout. */
	now += 5000000;
	assert_true(mk_breaker_allow(b, 5000, &started));
	assert_true(mk_breaker_succeeded(b, started));
	assert_true(mk_breaker_allow(b, 5000, &started));
	assert_true(mk_breaker_allow(b, 5000, &other));
	assert_false(mk_breaker_succeeded(b, started));
	mk_breaker_free(&b);
	assert_null(b);
}

static void test_results_from_before_a_failure_change_nothing(void **)
{
	struct mk_breaker *b = mk_breaker_new(1000, 10000);
	mk_usec started, slow;

	assert_true(mk_breaker_allow(b, 5000, &slow));
	assert_true(mk_breaker_allow(b, 5000, &started));
	now += 10;
	assert_true(mk_breaker_failed(b, started));
	assert_false(mk_breaker_failed(b, slow));
	assert_false(mk_breaker_succeeded(b, slow));
	assert_int_equal(mk_breaker_wait_ms(b), 1000);
	now += 1000000;
	assert_true(mk_breaker_allow(b, 5000, &started));
	assert_true(mk_breaker_succeeded(b, started));
	assert_false(mk_breaker_failed(b, slow));
	assert_int_equal(mk_breaker_wait_ms(b), 0);
	mk_breaker_free(&b);
}

static void test_one_log_line_in_ten_seconds(void **)
{
	struct mk_breaker *b = mk_breaker_new(1000, 10000);

	assert_true(mk_breaker_may_log(b));
	assert_false(mk_breaker_may_log(b));
	now += 10000000;
	assert_true(mk_breaker_may_log(b));
	mk_breaker_free(&b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_delays_double_up_to_the_limit),
		cmocka_unit_test(test_delays_do_not_overflow),
		cmocka_unit_test(test_jitter_covers_the_upper_half),
		cmocka_unit_test(test_one_probe_at_a_time_passes_an_open_breaker),
		cmocka_unit_test(test_results_from_before_a_failure_change_nothing),
		cmocka_unit_test(test_one_log_line_in_ten_seconds),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
