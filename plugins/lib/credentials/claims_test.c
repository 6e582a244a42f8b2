/*
 * credentials/claims_test.c - tokens that are old, new, and somebody else's
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "claims.h"

/* RFC 7519 4.1 */
static void test_claims(void **)
{
	static const struct { const char *claims; const char *fault; int64_t left; } cases[] = {
		{ "{}", NULL, INT64_MAX }, { "{\"exp\":1100}", NULL, 110000 }, { "{\"exp\":1000.5}", NULL, 10500 },
		{ "{\"exp\":990}", "it has expired", 0 }, { "{\"exp\":\"1100\"}", "it has expired", 0 },
		{ "{\"exp\":null}", "it has expired", 0 }, { "{\"nbf\":1010,\"iat\":1010}", NULL, INT64_MAX },
		{ "{\"nbf\":1011}", "it is not valid yet", 0 }, { "{\"iat\":1011}", "it was issued in the future", 0 } };
	static const struct { const char *claims; const char *fault; } whose[] = {
		{ "{\"iss\":\"me\",\"aud\":\"chat\"}", NULL }, { "{\"iss\":\"me\",\"aud\":[\"a\",\"chat\"]}", NULL },
		{ "{\"aud\":\"chat\"}", "it has another issuer" }, { "{\"iss\":\"me\"}", "it is for another audience" },
		{ "{\"iss\":\"me\",\"aud\":[]}", "it is for another audience" } };
	struct claims_rules rules = { .leeway_ms = 10000 };
	struct mk_json *j;
	int64_t left;

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		assert_int_equal(mk_json_read(mk_strz(cases[i].claims), NULL, &j), 0);
		const char *fault = claims_fault(j, &rules, 1000000, &left);
		assert_true(mk_streq(fault, cases[i].fault));
		if (fault == NULL)
			assert_int_equal(left, cases[i].left);
		mk_json_free(&j);
	}
	rules = (struct claims_rules){ .issuer = "me", .audience = "chat" };
	for (size_t i = 0; i < sizeof whose / sizeof *whose; i++) {
		assert_int_equal(mk_json_read(mk_strz(whose[i].claims), NULL, &j), 0);
		assert_true(mk_streq(claims_fault(j, &rules, 1000000, &left), whose[i].fault));
		mk_json_free(&j);
	}
}

static void test_whom_they_name(void **)
{
	static const struct { const char *claims, *user; } cases[] = {
		{ "{\"sub\":\"Alice\"}", "alice@example.org" }, { "{\"sub\":\"alice@example.org\"}", "alice@example.org" },
		{ "{\"sub\":\"alice@example.net\"}", NULL }, { "{\"sub\":\"alice@example.org/x\"}", NULL },
		{ "{\"sub\":\"\"}", NULL }, { "{\"sub\":7}", NULL }, { "{}", NULL } };

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		struct mk_jid *user;
		struct mk_json *j;

		assert_int_equal(mk_json_read(mk_strz(cases[i].claims), NULL, &j), 0);
		user = claims_user(j, "sub", MK_STR("example.org"));
		assert_true(mk_streq(user != NULL ? mk_jid_full(user) : NULL, cases[i].user));
		if (user != NULL)
			mk_jid_unref(&user);
		mk_json_free(&j);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_claims), cmocka_unit_test(test_whom_they_name) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
