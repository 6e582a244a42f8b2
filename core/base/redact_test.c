/*
 * base/redact_test.c - secrets in URLs and in named values
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/redact.h"

static void test_urls_lose_all_that_can_hold_a_secret(void **)
{
	static const struct { const char *text, *expected[2]; } cases[] = {
		{ "", { "", "" } },
		{ "a: b://", { "a: b://", "a: b://" } },
		{ "https://[::1]:5/", { "https://[::1]:5/", "https://[::1]:5/" } },
		{ "'http://u:X@X@h/p?X' is", { "'http://...@h/...' is", "'http://...@h/p?...' is" } },
		{ "a://h#X, b://i?X", { "a://h#..., b://i?...", "a://h#..., b://i?..." } },
		{ "amqp://u:X/X@h", { "amqp://...", "amqp://..." } },
		{ "http://h/?to=a@X", { "http://...", "http://..." } },
		{ "(https://@HOST@/p)", { "(https://@HOST@/...)", "(https://@HOST@/p)" } },
		{ "http://jabber.org/protocol/tune", { "http://jabber.org/protocol/tune", "http://jabber.org/protocol/tune" } },
	};

	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++)
		for (enum mk_url_paths paths = MK_HIDE_PATHS; paths <= MK_KEEP_PATHS; paths++) {
			struct mk_buf b = { 0 };

			mk_buf_addz(&b, cases[k].text);
			mk_redact_urls(&b, paths);
			assert_string_equal(mk_buf_z(&b), cases[k].expected[paths]);
			mk_buf_free(&b);
		}
}

static void test_values_are_hidden_by_their_names(void **)
{
	static const char *const cases[][2] = {
		{ "", "" },
		{ "api-token", "api-token" },
		{ "passwordprotectedroom=1\nroomsecret=X X\na=b", "passwordprotectedroom=1\nroomsecret=(hidden)\na=b" },
		{ "{\"a\": 1, \"roomSecret\" :\n\"X\"}", "{\"a\": 1, \"roomSecret\" :(hidden)" },
		{ "<a><password>X</password></a>", "<a><password>(hidden)" },
		{ "xmpp:h?register;preauth=X", "xmpp:h?register;preauth=(hidden)" },
	};

	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		struct mk_buf b = { 0 };

		mk_buf_addz(&b, cases[k][0]);
		mk_redact_values(&b);
		assert_string_equal(mk_buf_z(&b), cases[k][1]);
		mk_buf_free(&b);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_urls_lose_all_that_can_hold_a_secret),
		cmocka_unit_test(test_values_are_hidden_by_their_names),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
