/*
 * s2s/key_test.c - the keys of the examples in XEP-0185 and XEP-0220
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "s2s.h"

static void test_the_examples(void **)
{
	static const struct { const char *secret, *receiving, *sender, *id, *key; } cases[] = {
		{ "s3cr3tf0rd14lb4ck", "xmpp.example.com", "example.org", "D60000229F",
		  "37c69b1cf07a3f67c04a5ef5902fa5114f2c76fe4a2686482ba5b89323075643" },
		{ "s3cr3tf0rd14lb4ck", "montague.example", "capulet.example", "D60000229F",
		  "b4835385f37fe2895af6c196b59097b16862406db80559900d96bf6fa7d23df3" },
		{ "d14lb4ck43v3r", "capulet.example", "montague.example", "417GAF25",
		  "225cc5aa6a071133249d25fef42ae516fc7a86c523aa1c6980a7f73e784c972d" },
	};
	char secret[KEY_SIZE], key[KEY_SIZE];

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		struct mk_str receiving = mk_strz(cases[i].receiving), sender = mk_strz(cases[i].sender);
		secret_make(mk_strz(cases[i].secret), secret);
		key_make(secret, receiving, sender, cases[i].id, key);
		assert_string_equal(key, cases[i].key);
		assert_true(key_is(secret, receiving, sender, cases[i].id, mk_strz(key)));
		assert_false(key_is(secret, sender, receiving, cases[i].id, mk_strz(key)));
		assert_false(key_is(secret, receiving, sender, "other", mk_strz(key)));
		assert_false(key_is(secret, receiving, sender, cases[i].id, MK_STR("")));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_the_examples) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
