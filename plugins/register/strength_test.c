/*
 * strength_test.c - bits of entropy in passwords
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "strength.h"

static void test_length_and_kinds_count(void **)
{
	static const struct { const char *password; int64_t bits; } cases[] = {
		{ "", 0 },
		{ "1234", 13 },                /* 4 log2(10)           */
		{ "abcdefgh", 37 },            /* 8 log2(26)           */
		{ "Abcdefgh", 45 },            /* 8 log2(52)           */
		{ "Abcdefg1!", 59 },           /* 9 log2(95)           */
		{ "correct horse battery staple", 164 },
	};

	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++)
		assert_int_equal(password_bits(mk_strz(cases[k].password)), cases[k].bits);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_length_and_kinds_count) };

	return cmocka_run_group_tests_name("register/strength", tests, NULL, NULL);
}
