/*
 * http-client/share_test.c - whose request starts next, and how many may be pending
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "share.h"

static struct shares all;
static struct request *made;
static size_t made_n;

static int setup(void **)
{
	shares_init(&all);
	made = mk_alloc((PENDING_MAX + 1) * sizeof *made);
	made_n = 0;
	return 0;
}

static int teardown(void **)
{
	while (made_n-- > 0)
		if (made[made_n].share != NULL)
			share_leave(&all, &made[made_n]);
	assert_int_equal(all.pending + all.bytes + all.by_name.count, 0);
	assert_true(mk_list_empty(&all.turns));
	shares_fini(&all);
	mk_free(made);
	return 0;
}

/* How many of them were accepted. */
static unsigned add(const char *share, unsigned n, uint32_t max_active, size_t bytes)
{
	for (unsigned k = 0; k < n; k++) {
		struct request *r = &made[made_n];

		r->q = (struct mk_http_client_request){ .share = share, .max_active = max_active, .body.n = bytes };
		if (!share_join(&all, r))
			return k;
		made_n++;
		share_enqueue(&all, r);
	}
	return n;
}

static unsigned start_all(void)
{
	unsigned n = 0;

	for (struct request *r; (r = share_next(&all)) != NULL; n++)
		share_activate(&all, r);
	return n;
}

static void test_shares_take_turns(void **)
{
	static const size_t order[] = { 0, 3, 5, 1, 4, 2 };

	add("a", 3, 1, 0);
	add("b", 2, 1, 0);
	add("c", 1, 1, 0);
	for (size_t k = 0; k < sizeof order / sizeof *order; k++) {
		struct request *r = share_next(&all);

		assert_ptr_equal(r, &made[order[k]]);
		share_activate(&all, r);
		assert_null(share_next(&all));
		share_release(&all, r);
	}
}

static void test_half_is_kept_for_idle_shares(void **)
{
	add("a", 100, 20, 0);
	assert_int_equal(start_all(), SHARE_ACTIVE_MAX);
	add("b", 100, 20, 0);
	assert_int_equal(start_all(), 10 - SHARE_ACTIVE_MAX);
	add("c", 100, 20, 0);
	assert_int_equal(start_all(), 1);
	add("", 100, 20, 0);
	assert_int_equal(start_all(), 9);
}

static void test_limits(void **)
{
	assert_int_equal(add("a", SHARE_PENDING_MAX + 1, 1, 0), SHARE_PENDING_MAX);
	assert_int_equal(add("b", 5, 1, SHARE_BYTES_MAX / 2), 2);
	assert_int_equal(add("", PENDING_MAX, 1, 0), PENDING_MAX - SHARE_PENDING_MAX - 2);
}

static void test_the_limit_of_all_bytes(void **)
{
	assert_int_equal(add("", 5, 1, PENDING_BYTES_MAX / 2), 2);
	assert_int_equal(add("a", 1, 1, 1), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test_setup_teardown(test_shares_take_turns, setup, teardown),
		cmocka_unit_test_setup_teardown(test_half_is_kept_for_idle_shares, setup, teardown),
		cmocka_unit_test_setup_teardown(test_limits, setup, teardown),
		cmocka_unit_test_setup_teardown(test_the_limit_of_all_bytes, setup, teardown) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
