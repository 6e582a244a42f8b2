/*
 * pubsub/model_test.c - the tables of XEP-0060 4.1 and 4.5, cell by cell; configurations as forms and
 * as they are stored
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "model.h"

static struct mk_arena *a;

static int begin(void **)
{
	a = mk_arena_new();
	return 0;
}

static int end(void **)
{
	mk_arena_free(&a);
	return 0;
}

static int set(struct config *c, const char *name, const char *value)
{
	struct mk_str v = mk_strz(value);

	return config_set(c, a, mk_strz(name), &v, 1);
}

static const char *condition(const struct refusal *r)
{
	return r == NULL ? "" : r->condition != NULL ? r->condition : "forbidden";
}

/* 4.1, the columns Subscribe, Retrieve Items and Publish, for a node that strangers may not use. */
static void test_affiliations_allow_what_the_table_says(void **)
{
	static const struct { enum affil affil; bool subscribes, reads, publishes; } rows[] = {
		{ AFFIL_OWNER, true, true, true }, { AFFIL_PUBLISHER, true, true, true },
		{ AFFIL_PUBLISH_ONLY, false, false, true }, { AFFIL_MEMBER, true, true, false },
		{ AFFIL_NONE, false, false, false }, { AFFIL_OUTCAST, false, false, false },
	};
	struct config c;
	bool pending;

	config_init(&c, false);
	c.access = ACCESS_WHITELIST;
	for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
		struct who w = { .affil = rows[k].affil };
		assert_int_equal(who_may_subscribe(&c, &w, &pending) == NULL, rows[k].subscribes);
		assert_int_equal(who_may_read(&c, &w) == NULL, rows[k].reads);
		assert_int_equal(who_may_publish(&c, &w) == NULL, rows[k].publishes);
	}
}

/* 4.5: what somebody without an affiliation gets. */
static void test_access_models(void **)
{
	static const struct { const char *model; struct who who; const char *reads; } rows[] = {
		{ "open", { 0 }, "" }, { "open", { .affil = AFFIL_OUTCAST }, "forbidden" },
		{ "presence", { 0 }, "presence-subscription-required" },
		{ "presence", { .sees_presence = true }, "" },
		{ "roster", { .sees_presence = true }, "not-in-roster-group" },
		{ "roster", { .in_group = true }, "" }, { "authorize", { 0 }, "not-subscribed" },
		{ "authorize", { .is_subscribed = true }, "" }, { "whitelist", { 0 }, "closed-node" },
		{ "whitelist", { .sees_presence = true, .in_group = true }, "closed-node" },
	};
	struct config c;

	config_init(&c, false);
	for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
		assert_int_equal(set(&c, "access_model", rows[k].model), 0);
		assert_string_equal(condition(who_may_read(&c, &rows[k].who)), rows[k].reads);
	}
}

static void test_subscriptions_wait_for_approval(void **)
{
	struct config c;
	struct who w = { 0 };
	bool pending = false;

	config_init(&c, false);
	set(&c, "access_model", "authorize");
	assert_null(who_may_subscribe(&c, &w, &pending));
	assert_true(pending);
	w.affil = AFFIL_MEMBER;
	assert_null(who_may_subscribe(&c, &w, &pending));
	assert_false(pending);
	w.affil = AFFIL_OUTCAST;
	assert_string_equal(condition(who_may_subscribe(&c, &w, &pending)), "forbidden");
	set(&c, "subscribe", "0");
	assert_string_equal(condition(who_may_subscribe(&c, &w, &pending)), "unsupported");
}

static void test_publish_models(void **)
{
	struct config c;
	struct who w = { .is_subscribed = true };

	config_init(&c, false);
	assert_non_null(who_may_publish(&c, &w));
	set(&c, "publish_model", "subscribers");
	assert_null(who_may_publish(&c, &w));
	w.is_subscribed = false;
	assert_non_null(who_may_publish(&c, &w));
	set(&c, "publish_model", "open");
	assert_null(who_may_publish(&c, &w));
	w.affil = AFFIL_OUTCAST;
	assert_non_null(who_may_publish(&c, &w));
}

static void test_bad_values_change_nothing(void **)
{
	static const char *const bad[][2] = { { "access_model", "closed" }, { "access_model", "" },
		{ "max_items", "-1" }, { "max_items", "many" }, { "persist_items", "yes" },
		{ "tempsub", "2" }, { "children_association_policy", "nobody" } };
	struct config c, before;

	config_init(&c, true);
	before = c;
	for (size_t k = 0; k < sizeof bad / sizeof *bad; k++)
		assert_int_equal(set(&c, bad[k][0], bad[k][1]), -MK_EINVAL);
	assert_int_equal(set(&c, "colour", "red"), -MK_ENOENT);
	assert_int_equal(set(&c, "tempsub", "0"), 0);
	assert_memory_equal(&c, &before, sizeof c);
}

static void test_what_is_stored_is_read_again(void **)
{
	struct mk_str groups[] = { MK_STR("friends"), MK_STR("a\\b\nc=d"), MK_STR("") };
	struct config c, again;

	for (int is_account = 0; is_account < 2; is_account++) {
		config_init(&c, is_account);
		assert_int_equal(config_write(a, &c, is_account).n, 0);
		set(&c, "title", "Princely\nMusings\\");
		set(&c, "max_items", "max");
		set(&c, "access_model", "roster");
		assert_int_equal(config_set(&c, a, MK_STR("roster_groups_allowed"), groups, 3), 0);
		config_read(&again, a, config_write(a, &c, is_account), is_account);
		assert_string_equal(again.title, "Princely\nMusings\\");
		assert_int_equal(again.max_items, UNLIMITED);
		assert_int_equal(again.access, ACCESS_ROSTER);
		assert_int_equal(again.groups.n, 3);
		for (uint32_t k = 0; k < 3; k++)
			assert_string_equal(again.groups.v[k], groups[k].p);
	}
	/* An option of a later version, a line without an end, no sign. */
	config_read(&again, a, MK_STR("mood=good\nmax_items=7\nodd\ntitle=cut"), false);
	assert_int_equal(again.max_items, 7);
	assert_null(again.title);
}

static void test_a_form_is_what_its_fields_say(void **)
{
	struct mk_elem *x = mk_elem_new(a, "x", MK_NS_FORM), *form = mk_elem_new(a, "x", MK_NS_FORM);
	struct mk_str bad = MK_STR_NONE;
	struct config c, other;

	config_init(&c, true);
	set(&c, "title", "Tunes");
	set(&c, "access_model", "whitelist");
	config_fields(form, &c, true);
	config_init(&other, false);
	assert_int_equal(config_submit(&other, a, form, &bad), 0);
	assert_true(config_meets(&other, a, form));
	assert_string_equal(other.title, "Tunes");
	assert_int_equal(other.access, ACCESS_WHITELIST);

	mk_form_add_field(x, "pubsub#access_model", NULL, NULL, "open");
	assert_false(config_meets(&c, a, x));
	assert_int_equal(config_submit(&c, a, x, &bad), 0);
	assert_true(config_meets(&c, a, x));
	/* XEP-0060 7.1.5: an unknown precondition isn't met; an unknown option is skipped. */
	mk_form_add_field(x, "pubsub#colour", NULL, NULL, "red");
	assert_false(config_meets(&c, a, x));
	assert_int_equal(config_submit(&c, a, x, &bad), 0);
	mk_form_add_field(x, "pubsub#max_items", NULL, NULL, "red");
	assert_int_equal(config_submit(&c, a, x, &bad), -MK_EINVAL);
	assert_true(mk_str_eqz(bad, "max_items"));
}

/* XEP-0384 5.3, XEP-0402 3 */
static void test_names_that_everybody_knows(void **)
{
	static const struct { const char *name; int64_t access, max_items; } rows[] = {
		{ "urn:xmpp:omemo:2:bundles", ACCESS_OPEN, UNLIMITED },
		{ "eu.siacs.conversations.axolotl.bundles:31415", ACCESS_OPEN, 1 },
		{ "eu.siacs.conversations.axolotl.bundles", ACCESS_PRESENCE, 1 },
		{ "urn:xmpp:bookmarks:1", ACCESS_WHITELIST, UNLIMITED },
		{ "urn:xmpp:bookmarks:10", ACCESS_PRESENCE, 1 },
	};
	struct config c;

	for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
		config_init(&c, true);
		config_suit(&c, rows[k].name);
		assert_int_equal(c.access, rows[k].access);
		assert_int_equal(c.max_items, rows[k].max_items);
	}
}

static void test_names_of_affiliations(void **)
{
	enum affil affil = AFFIL_NONE;

	for (int k = AFFIL_OUTCAST; k <= AFFIL_OWNER; k++) {
		assert_int_equal(affil_parse(affil_name((enum affil)k), &affil), 0);
		assert_int_equal(affil, k);
	}
	assert_int_equal(affil_parse("Owner", &affil), -MK_EINVAL);
	assert_int_equal(affil_parse(NULL, &affil), -MK_EINVAL);
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, begin, end)
int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_affiliations_allow_what_the_table_says), TEST(test_access_models),
		TEST(test_subscriptions_wait_for_approval), TEST(test_publish_models),
		TEST(test_bad_values_change_nothing), TEST(test_what_is_stored_is_read_again),
		TEST(test_a_form_is_what_its_fields_say), TEST(test_names_that_everybody_knows), TEST(test_names_of_affiliations),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
