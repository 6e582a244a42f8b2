/*
 * record_cache_test.c - the cache never answers with what may be out of date
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "account/record_cache.h"

#define ANN mk_name_hash(MK_STR("ann@example.org"))
#define BOB mk_name_hash(MK_STR("bob@example.org"))
enum { UNKNOWN = -1 };

static uint64_t version;

static int64_t reset_of(struct mk_name_hash name)
{
	struct mk_generations g;

	return mk_record_cache_get(name, &g, &version) ? g.of[MK_RECORD_RESET] : UNKNOWN;
}

static void put_reset(struct mk_name_hash name, int64_t generation)
{
	mk_record_cache_put(name, &(struct mk_generations){ .of[MK_RECORD_RESET] = generation }, version);
}

static void forget_ann(void)
{
	struct mk_jid *ann = NULL;

	assert_int_equal(mk_jid_parsez("ann@example.org/phone", &ann), 0);
	mk_record_forget(ann);
	mk_jid_unref(&ann);
}

static struct mk_record_scan scan_with_ann(void)
{
	struct mk_record_scan scan;

	mk_record_forget(NULL);
	assert_true(mk_record_scan_begin(&scan));
	assert_int_equal(mk_record_scan_add(&scan, ANN, MK_RECORD_RESET, 7), 0);
	return scan;
}

static struct mk_name_hash numbered(uint32_t k)
{
	struct mk_name_hash name = { { 0 } };

	memcpy(name.bytes, &k, sizeof k);
	return name;
}

static void test_only_a_whole_scan_answers_for_missing_names(void **)
{
	struct mk_record_scan scan = scan_with_ann();

	mk_record_scan_end(&scan, -MK_EIO);
	assert_int_equal(reset_of(BOB), UNKNOWN);
	scan = scan_with_ann();
	mk_record_scan_end(&scan, 0);
	assert_int_equal(reset_of(ANN), 7);
	assert_int_equal(reset_of(BOB), 0);
}

static void test_a_change_during_a_scan_or_a_read_wins(void **)
{
	struct mk_record_scan scan = scan_with_ann();

	forget_ann();
	mk_record_scan_end(&scan, 0);
	assert_int_equal(reset_of(ANN), UNKNOWN);
	forget_ann();
	put_reset(ANN, 8);
	assert_int_equal(reset_of(ANN), UNKNOWN);
	put_reset(ANN, 9);
	assert_int_equal(reset_of(ANN), 9);

	scan = scan_with_ann();
	mk_record_forget(NULL);
	mk_record_scan_end(&scan, 0);
	assert_int_equal(reset_of(ANN), UNKNOWN);
}

static void test_an_evicted_record_is_read_again(void **)
{
	struct mk_record_scan scan = scan_with_ann();
	int r = 0;

	mk_record_scan_end(&scan, 0);
	assert_int_equal(reset_of(ANN), 7);
	for (uint32_t k = 0; k < MK_RECORDS_MAX; k++)
		put_reset(numbered(k), 1);
	assert_int_equal(reset_of(ANN), UNKNOWN);

	scan = scan_with_ann();
	for (uint32_t k = 0; k < MK_RECORDS_MAX && r == 0; k++)
		r = mk_record_scan_add(&scan, numbered(k), MK_RECORD_RESET, 1);
	assert_int_equal(r, -MK_ELIMIT);
	mk_record_scan_end(&scan, r);
	assert_int_equal(reset_of(BOB), UNKNOWN);
	assert_false(mk_record_scan_begin(&scan));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_only_a_whole_scan_answers_for_missing_names),
		cmocka_unit_test(test_a_change_during_a_scan_or_a_read_wins),
		cmocka_unit_test(test_an_evicted_record_is_read_again),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
