/*
 * base/bytes_test.c - every length, with a wrong byte in every place
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/bytes.h"

#define LONGEST 40

static void test_each_byte_counts(void **)
{
	char a[LONGEST + 1], b[LONGEST + 1];

	memset(a, 1, sizeof a);
	for (size_t n = 0; n <= LONGEST; n++)
		for (size_t at = 0; at <= n; at++)
			for (int wrong = 0; wrong < 256; wrong += wrong == 0 ? 128 : 127) {
				memcpy(b, a, sizeof b);
				b[at] = (char)wrong;
				assert_int_equal(mk_bytes_eq(a, b, n), at == n);
				assert_int_equal(mk_is_short_ascii(b, n), at == n && n >= 8 && n <= 32);
			}
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_each_byte_counts) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
