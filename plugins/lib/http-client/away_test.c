/*
 * http-client/away_test.c - who failed is left alone for a while, and asked again by one
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "away.h"

static mk_usec now = 1000000000;
mk_usec __wrap_mk_now_usec(void);
mk_usec __wrap_mk_now_usec(void) { return now; }

static void test_one_finds_out(void **state)
{
	static const int64_t waits_s[] = { 1, 2, 4, 8, 10, 10 };
	struct away a;
	mk_usec asked, late;

	(void)state;
	away_init(&a);
	assert_true(away_may_ask(&a, 5000, &asked));
	assert_false(away_answered(&a, asked));
	assert_true(away_may_ask(&a, 5000, &late));
	assert_true(away_may_ask(&a, 5000, &asked));
	now += 5000000;
	assert_true(away_failed(&a, asked));
	assert_false(away_failed(&a, late));
	assert_false(away_answered(&a, late));
	for (size_t i = 0; i < sizeof waits_s / sizeof *waits_s; i++) {
		assert_false(away_may_ask(&a, 5000, &asked));
		now += waits_s[i] * 1000000;
		assert_true(away_may_ask(&a, 5000, &asked));
		/* The others wait for this one's answer. */
		assert_false(away_may_ask(&a, 5000, &late));
		assert_false(away_failed(&a, asked));
	}
	now += 10000000;
	assert_true(away_may_ask(&a, 5000, &asked));
	assert_true(away_answered(&a, asked));
	assert_true(away_may_ask(&a, 5000, &asked));
	assert_false(away_answered(&a, asked));
	away_end(&a);
}

static void test_lines_are_few(void **state)
{
	struct away a;

	(void)state;
	away_init(&a);
	assert_true(away_may_say(&a));
	assert_false(away_may_say(&a));
	now += 10000000;
	assert_true(away_may_say(&a));
	away_end(&a);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_one_finds_out),
		cmocka_unit_test(test_lines_are_few) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
