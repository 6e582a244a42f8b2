/*
 * oauthbearer/message_test.c - the examples of RFC 7628 4, and messages that break its rules
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "message.h"

static struct mk_arena *arena;

static void test_messages(void **)
{
	static const struct { const char *text, *authzid, *token; } cases[] = {
		/* 4.1, 4.3 */
		{ "n,a=user@example.com,\1host=server.example.com\1port=143\1auth=Bearer vF9dft4qmTc2Nvb3RlckBhbHRhdmlzdGEuY29t"
		  "Cg==\1\1", "user@example.com", "vF9dft4qmTc2Nvb3RlckBhbHRhdmlzdGEuY29tCg==" },
		{ "n,,\1auth=\1\1", "", "" }, { "n,,\1auth=Bearer\1\1", "", "" }, { "n,,\1auth=Bearer \1\1", "", "" },
		{ "y,a=a=2Cb=3Dc@x,\1auth=bearer t=.x\1\1", "a,b=c@x", "t=.x" } };
	struct message m;

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		assert_true(message_read(arena, mk_strz(cases[i].text), &m));
		assert_true(mk_str_eqz(m.authzid, cases[i].authzid));
		assert_true(mk_str_eqz(m.token, cases[i].token));
	}
}

static void test_what_is_wrong(void **)
{
	static const char *const texts[] = { "", "\1", "n", "n,", "n,,", "n,,\1", "n,,\1\1", "n,,\1auth=Bearer x", "n,,\1auth=Bearer x\1",
		"n,,\1auth=Basic x\1\1", "p=tls-exporter,,\1auth=Bearer x\1\1", "n,user,\1auth=Bearer x\1\1", "n,a=,\1auth=\1\1",
		"n,a=x=2,\1auth=\1\1", "n,,\1auth=Bearer x\1auth=Bearer y\1\1", "n,,\1auth\1\1", "n,,x\1auth=\1\1",
		"n,,\1auth=Bearer x\1\1more", "n,,\1host=x\1\1" };
	struct message m;

	for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
		assert_false(message_read(arena, mk_strz(texts[i]), &m));
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_messages), cmocka_unit_test(test_what_is_wrong) };
	int r;

	arena = mk_arena_new();
	r = cmocka_run_group_tests(tests, NULL, NULL);
	mk_arena_free(&arena);
	return r;
}
