/*
 * login-bans/table_test.c - windows, the order of records, and the bounds
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "table.h"

static struct target numbered(uint32_t number)
{
	struct target t = { .network = { { 0x20, 0x01, 0x0d, 0xb8 }, NETWORK_BITS }, .name = "a" };

	memcpy(t.network.bytes + 12, &number, sizeof number);
	return t;
}

static void test_networks_have_one_spelling(void **)
{
	static const char *const cases[][2] = { { "::ffff:192.0.2.1", "192.0.2.1" },
		{ "192.0.2.255/27", "192.0.2.224/27" }, { "2001:DB8:0:ff::1/57", "2001:db8:0:80::/57" },
		{ "192.0.2.1/0", "0.0.0.0/0" }, { "192.0.2.1/33", "" }, { "::1/", "" }, { "host", "" } };
	char text[NETWORK_TEXT];
	struct network n;

	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++)
		assert_string_equal(network_parse(mk_strz(cases[k][0]), &n) ? network_format(&n, text) : "",
			cases[k][1]);
}

static void test_failures_count_within_their_window(void **)
{
	struct table *t = table_new();
	struct target a = numbered(1), b = { a.network, "b" };

	table_add_failure(t, &a, 0, 100);
	assert_int_equal(table_add_failure(t, &a, 99, 100).of_name, 2);
	assert_int_equal(table_add_failure(t, &b, 99, 100).names, 2);
	assert_int_equal(table_add_failure(t, &b, 100, 100).names, 1);
	table_expire(t, 200);
	assert_true(table_is_empty(t));
	table_free(&t);
}

static void test_which_networks_are_private(void **)
{
	static const char *const yes[] = { "10.255.0.1", "100.127.0.1", "127.0.0.1", "169.254.1.1",
		"172.31.0.1", "192.168.0.1", "::1", "fd00::/64", "fe80::/64" };
	static const char *const no[] = { "11.0.0.1", "100.128.0.1", "172.32.0.1", "192.0.2.1", "::2",
		"2001:db8::/64", "0.0.0.0/0" };
	struct network n;

	for (size_t k = 0; k < sizeof yes / sizeof *yes; k++)
		assert_true(network_parse(mk_strz(yes[k]), &n) && network_is_private(&n));
	for (size_t k = 0; k < sizeof no / sizeof *no; k++)
		assert_true(network_parse(mk_strz(no[k]), &n) && !network_is_private(&n));
}

static void test_shared_networks_and_bans_do_not_displace_each_other(void **)
{
	struct table *t = table_new();
	struct target first = { numbered(0).network, SHARED_NAME }, second = first;

	second.network = numbered(1).network;
	for (uint32_t k = 0; k <= MAX_SHARED; k++)
		table_merge(t, &(struct ban){ { numbered(k).network, SHARED_NAME }, .changed = k + 1 });
	assert_true(table_is_empty(t));
	for (uint32_t k = 0; k <= MAX_BANS; k++)
		assert_int_equal(table_merge(t, &(struct ban){ numbered(k), .changed = MAX_BANS + k }), 0);
	assert_int_equal(table_get(t, &first).changed, 0);
	table_expire(t, SHARED_MS - 1);
	assert_int_equal(table_get(t, &second).changed, 2);
	table_expire(t, SHARED_MS);
	assert_int_equal(table_get(t, &second).changed, 0);
	table_free(&t);
}

static void test_a_late_record_does_not_undo_a_lift(void **)
{
	struct table *t = table_new();
	struct target a = numbered(1);

	table_merge(t, &(struct ban){ .target = a, .changed = 2, .until = 2 });
	table_merge(t, &(struct ban){ .target = a, .changed = 1, .until = FOREVER });
	assert_int_equal(table_banned_until(t, &a, false), 2);
	assert_false(table_expire(t, 1 + REMEMBER_MS));
	assert_true(table_expire(t, 2 + REMEMBER_MS));
	table_free(&t);
}

static void test_a_flood_displaces_the_oldest_but_no_manual_ban(void **)
{
	struct table *t = table_new();
	struct target manual = numbered(0), oldest = numbered(1), next = numbered(2);

	for (uint32_t k = 0; k <= MAX_BANS; k++)
		assert_int_equal(table_merge(t, &(struct ban){ .target = numbered(k), .changed = k + 1,
			.until = 9, .is_manual = k == 0 }), 0);
	assert_int_equal(table_banned_until(t, &manual, true), 9);
	assert_int_equal(table_banned_until(t, &oldest, false), 0);
	assert_int_equal(table_banned_until(t, &next, false), 9);
	for (uint32_t k = 1; k <= MAX_NETWORKS + 1; k++) {
		struct target target = numbered(k);

		table_add_failure(t, &target, 0, 100);
	}
	assert_false(table_clear_failures(t, &oldest));
	assert_true(table_clear_failures(t, &next));
	table_free(&t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_networks_have_one_spelling),
		cmocka_unit_test(test_failures_count_within_their_window),
		cmocka_unit_test(test_which_networks_are_private),
		cmocka_unit_test(test_shared_networks_and_bans_do_not_displace_each_other),
		cmocka_unit_test(test_a_late_record_does_not_undo_a_lift),
		cmocka_unit_test(test_a_flood_displaces_the_oldest_but_no_manual_ban),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
