/*
 * stream/stream_test.c - for how long the input of a new session waits behind that of established ones
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "loop/defer.h"
#include "stream/stream.h"

static bool is_deferred(int64_t age_s, bool is_in_crowd)
{
	struct mk_session session = { .since_ms = mk_wall_ms() - age_s * 1000 };
	struct mk_conn conn = { .is_newcomer = true };
	struct mk_stream st = { .session = &session, .conn = &conn };
	struct mk_task other = { .run = NULL };
	bool is;

	if (is_in_crowd)
		mk_defer(&other);
	is = mk_stream_may_defer(&st, false);
	mk_defer_cancel(&other);
	assert_int_equal(conn.is_newcomer, is);
	return is;
}

static void test_for_some_seconds_without_a_crowd(void **)
{
	assert_true(is_deferred(0, false));
	assert_false(is_deferred(30, false));
}

static void test_longer_in_a_crowd_but_not_for_ever(void **)
{
	assert_true(is_deferred(30, true));
	assert_false(is_deferred(600, true));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_for_some_seconds_without_a_crowd),
		cmocka_unit_test(test_longer_in_a_crowd_but_not_for_ever),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
