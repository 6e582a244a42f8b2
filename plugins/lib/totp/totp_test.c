/*
 * totp/totp_test.c - codes of RFC 4226 and RFC 6238, and what stands for them
 */
#include "totp.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* "12345678901234567890", the secret of both RFCs, in base32 */
#define SECRET "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"

static int setup(void **state)
{
	*state = mk_arena_new();
	return 0;
}

static int teardown(void **state)
{
	mk_arena_free((struct mk_arena **)state);
	return 0;
}

static void test_codes_are_those_of_the_rfcs(void **state)
{
	/* RFC 4226 appendix D: counts 1 and 9. RFC 6238 appendix B, without the first two of eight digits. */
	static const struct { int64_t now; const char *code; } rows[] = { { 59, "287082" }, { 270, "520489" },
		{ 1111111109, "081804" }, { 1234567890, "005924" }, { 20000000000, "353130" } };
	struct mk_str key = totp_key(*state, SECRET);

	assert_int_equal(key.n, 20);
	for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
		assert_true(totp_is_right(key, rows[k].code, rows[k].now));
		assert_false(totp_is_right(key, rows[k].code, rows[k].now));           /* once (5.2) */
	}
}

static void test_clocks_may_differ_by_one_code(void **state)
{
	struct mk_str key = totp_key(*state, SECRET);

	assert_false(totp_is_right(key, "050471", 1111111111 + 60));
	assert_true(totp_is_right(key, "050471", 1111111111 + 30));
	assert_true(totp_is_right(key, "279037", 2000000000 - 30));
	assert_false(totp_is_right(key, "", 2000000000));
	assert_false(totp_is_right(key, "69279037", 2000000000));
}

static void test_secrets_are_read_as_people_copy_them(void **state)
{
	struct mk_str key = totp_key(*state, "gezd gnbv-gy3t qojq GEZDGNBVGY3TQOJQ===");

	assert_int_equal(key.n, 20);
	assert_memory_equal(key.p, "12345678901234567890", 20);
	assert_int_equal(totp_key(*state, "GEZDGNBV").n, 0);                           /* short */
	assert_int_equal(totp_key(*state, "GEZDGNBVGY3TQOJ1GEZDGNBV").n, 0);           /* no base32 */
}

static void test_a_grant_is_for_one_user_and_a_time(void **state)
{
	struct mk_str key = totp_key(*state, SECRET), other = totp_key(*state, "AAAAAAAAAAAAAAAAAAAA");
	const char *grant = totp_grant(*state, key, "root", 1000);

	assert_true(totp_is_granted(*state, key, "root", grant, 1000));
	assert_false(totp_is_granted(*state, key, "root", grant, 1001));
	assert_false(totp_is_granted(*state, key, "ruth", grant, 1000));
	assert_false(totp_is_granted(*state, other, "root", grant, 1000));
	assert_false(totp_is_granted(*state, key, "root", "2000-00", 1000));
	assert_false(totp_is_granted(*state, key, "root", "123456", 1000));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_codes_are_those_of_the_rfcs, setup, teardown),
		cmocka_unit_test_setup_teardown(test_clocks_may_differ_by_one_code, setup, teardown),
		cmocka_unit_test_setup_teardown(test_secrets_are_read_as_people_copy_them, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_grant_is_for_one_user_and_a_time, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
