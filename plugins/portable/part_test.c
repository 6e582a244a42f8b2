/*
 * portable/part_test.c - the ids of imported messages
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "inner.h"

/* If they changed, an import that is repeated after an upgrade would store each message twice. */
static void test_ids_are_the_same_in_every_version(void **)
{
	const int64_t when = INT64_C(1700000000000);
	struct last_uid last = { 0 };
	struct mk_portable p = HANDLE(.last = &last);

	assert_int_equal(mk_portable_uid(&p, when, MK_STR("first")) - mk_uid_at(when), 585791);
	assert_int_equal(mk_portable_uid(&p, when, MK_STR("zw\xc3\xb6lf")) - mk_uid_at(when), 585795);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_ids_are_the_same_in_every_version) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
