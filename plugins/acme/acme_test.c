/*
 * acme_test.c - the policy over weeks of simulated time, and the formats of keys
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <cmocka.h>

#include "keys.h"
#include "policy.h"

#define MINUTE INT64_C(60000)
#define DAY (24 * HOUR)

static struct mk_arena *arena;
static const struct record issued = { .names = "a.test muc.a.test", .directory = "ca", .chain = "chain",
	.not_after = 90 * DAY, .renew_at = 60 * DAY };

static struct situation at(int64_t now)
{
	return (struct situation){ .now = now, .retry_delay = 5 * MINUTE, .directory = "ca",
		.wanted = "a.test muc.a.test new.a.test" };
}

static void test_at_most_four_validations_fail_in_an_hour_even_if_dns_keeps_changing(void **)
{
	struct record r = { .names = "" };
	int64_t attempts[60] = { 0 };

	for (struct situation s = at(DAY); s.now < 31 * DAY; s.now += MINUTE, s.dns_hash++) {
		if (!policy_may_attempt(&r, &s))
			continue;
		assert_in_range(r.failures, 0, 59);
		assert_true(r.failures < 4 || s.now - attempts[r.failures - 4] >= HOUR);
		r.retry_at = policy_retry_at(&r, &s);
		attempts[r.failures++] = r.attempted_at = s.now;
		r.dns_hash = s.dns_hash;
	}
	assert_true(r.failures > 30);
}

static void test_what_shortens_the_back_off(void **)
{
	struct record r = { .failures = 8, .attempted_at = DAY, .retry_at = DAY + 6 * HOUR };
	struct situation s = at(DAY + HOUR);

	assert_false(policy_may_attempt(&r, &s));
	s.dns_hash = 1;
	assert_true(policy_may_attempt(&r, &s));
	r.dns_hash = 1;
	r.renew_at = s.now;
	assert_true(policy_may_attempt(&r, &s));
	r.limited_until = s.now + 1;
	s.is_requested = true;
	assert_false(policy_may_attempt(&r, &s));
}

static void test_a_failing_name_is_dropped_only_near_expiry(void **)
{
	const struct situation due = at(61 * DAY), late = at(76 * DAY), last = at(86 * DAY);

	assert_true(policy_may_replace(arena, &issued, &due, issued.names));
	assert_false(policy_may_replace(arena, &issued, &due, "a.test"));
	assert_true(policy_may_replace(arena, &issued, &late, "a.test"));
	assert_false(policy_may_replace(arena, &issued, &late, "muc.a.test"));
	assert_true(policy_may_replace(arena, &issued, &last, "muc.a.test"));
}

static void test_an_order_needs_a_reason(void **)
{
	struct situation s = at(DAY);

	assert_false(policy_is_useful(arena, &issued, &s, issued.names));
	assert_true(policy_is_useful(arena, &issued, &s, s.wanted));
	s.directory = "another ca";
	assert_true(policy_is_useful(arena, &issued, &s, issued.names));
}

static void test_the_time_of_renewal(void **)
{
	const struct situation s = at(MINUTE);

	assert_int_equal(policy_renew_at(&issued, &s, 0, 0), 60 * DAY);
	assert_in_range(policy_renew_at(&issued, &s, 10 * DAY, 11 * DAY), 10 * DAY, 11 * DAY);
	assert_int_equal(policy_renew_at(&issued, &s, 100 * DAY, 101 * DAY), 81 * DAY);
	assert_int_equal(policy_renew_at(&issued, &s, -2 * DAY, -DAY), HOUR);
	assert_false(policy_is_overdue(&issued, 61 * DAY));
	assert_true(policy_is_overdue(&issued, 64 * DAY));
}

static void test_the_default_budget_stays_below_300_orders_in_three_hours(void **)
{
	int64_t spent_until = 0;
	int orders = 0;

	for (int64_t now = DAY; now <= DAY + 3 * HOUR; now += 1000)
		for (; policy_has_budget(spent_until, 60, now); orders++)
			spent_until = policy_spend(spent_until, 60, now);
	assert_int_equal(orders, 240);
}

/* The example of RFC 9773, whose serial number needs a leading zero. */
static void test_the_id_of_a_certificate(void **)
{
	static const char pem[] = "-----BEGIN CERTIFICATE-----\n"
		"MIIBQzCB66ADAgECAgUAh2VDITAKBggqhkjOPQQDAjAVMRMwEQYDVQQDEwpFeGFt\n"
		"cGxlIENBMCIYDzAwMDEwMTAxMDAwMDAwWhgPMDAwMTAxMDEwMDAwMDBaMBYxFDAS\n"
		"BgNVBAMTC2V4YW1wbGUuY29tMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEeBZu\n"
		"7cbpAYNXZLbbh8rNIzuOoqOOtmxA1v7cRm//AwyMwWxyHz4zfwmBhcSrf47NUAFf\n"
		"qzLQ2PPQxdTXREYEnKMjMCEwHwYDVR0jBBgwFoAUaYhba4dGQEHhs3uEe6CuLN4B\n"
		"yNQwCgYIKoZIzj0EAwIDRwAwRAIge09+S5TZAlw5tgtiVvuERV6cT4mfutXIlwTb\n"
		"+FYN/8oCIClDsqBklhB9KAelFiYt9+6FDj3z4KGVelYM5MdsO3pK\n"
		"-----END CERTIFICATE-----\n";
	struct leaf leaf;

	assert_true(keys_read_leaf(arena, pem, &leaf));
	assert_string_equal(leaf.id, "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE");
	assert_false(keys_read_leaf(arena, "", &leaf));
}

static void test_a_certificate_matches_only_its_key(void **)
{
	struct mk_certificate c;

	assert_true(keys_challenge_certificate(arena, "a.test", "token.thumbprint", &c));
	assert_true(keys_match(&c));
	c.key = keys_generate(arena);
	assert_false(keys_match(&c));
	assert_null(keys_sign(arena, "no key", "text"));
	assert_null(keys_jwk(arena, "no key"));
	assert_null(keys_request(arena, "no key", "a.test"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_at_most_four_validations_fail_in_an_hour_even_if_dns_keeps_changing),
		cmocka_unit_test(test_what_shortens_the_back_off),
		cmocka_unit_test(test_a_failing_name_is_dropped_only_near_expiry),
		cmocka_unit_test(test_an_order_needs_a_reason),
		cmocka_unit_test(test_the_time_of_renewal),
		cmocka_unit_test(test_the_default_budget_stays_below_300_orders_in_three_hours),
		cmocka_unit_test(test_the_id_of_a_certificate),
		cmocka_unit_test(test_a_certificate_matches_only_its_key),
	};
	int failed;

	arena = mk_arena_new();
	failed = cmocka_run_group_tests(tests, NULL, NULL);
	mk_arena_free(&arena);
	return failed;
}
