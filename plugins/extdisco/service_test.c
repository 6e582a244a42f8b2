/*
 * extdisco/service_test.c - credentials as a TURN server computes them, and what is one service
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <cmocka.h>
#undef stop                    /* a macro of cmocka 2 */

#include "service.h"

static void test_credentials(void **)
{
	struct mk_arena *a = mk_arena_new();
	const char *username, *password;

	/* printf 1433895918:juliet | openssl dgst -sha1 -hmac north -binary | base64 */
	service_credentials(a, "north", "juliet", 1433895918, &username, &password);
	assert_string_equal(username, "1433895918:juliet");
	assert_string_equal(password, "YnMXqcSIJWIZh2vnVne9I903MWM=");
	mk_arena_free(&a);
}

static void test_which_are_the_same(void **)
{
	const struct service a = { .type = "turn", .host = "turn.example.org", .port = 3478, .transport = "udp" };
	struct service b = a;

	b.host = "TURN.example.org";
	b.secret = "x";
	assert_true(service_is_same(&a, &b));
	assert_false(service_is_equal(&a, &b));
	b.secret = NULL;
	assert_true(service_is_equal(&a, &b));
	b.transport = NULL;
	assert_false(service_is_same(&a, &b));
	b = a;
	b.port = 0;
	assert_false(service_is_same(&a, &b));
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_credentials),
		cmocka_unit_test(test_which_are_the_same) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
