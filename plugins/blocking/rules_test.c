/*
 * rules_test.c - lists as clients write them, and what they say
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <cmocka.h>

#include <meerkat/svc/roster.h>

#include "document.h"
#include "rules.h"

static struct mk_arena *a;

static int setup(void **)
{
	a = mk_arena_new();
	return 0;
}

static int teardown(void **)
{
	mk_arena_free(&a);
	return 0;
}

static struct mk_elem *read_xml(const char *xml)
{
	struct mk_elem *e = NULL;

	assert_int_equal(mk_elem_read(a, mk_strz(xml), &e), 0);
	return e;
}

/* Puts <list name='l'>items</list>, and makes it the default. */
static uint16_t put(struct mk_elem *d, const char *items)
{
	uint16_t error = document_put(a, d, read_xml(mk_arena_printf(a,
		"<list xmlns='jabber:iq:privacy' name='l'>%s</list>", items)));

	document_set_default(d, "l");
	return error;
}

static bool allows(const struct lists *l, const char *jid, uint32_t what)
{
	struct mk_jid *j;
	bool ok;

	assert_int_equal(mk_jid_parsez(jid, &j), 0);
	ok = list_allows(l, lists_in_force(l, NULL), j, what);
	mk_jid_unref(&j);
	return ok;
}

static void test_an_address_fits_by_the_parts_that_it_has(void **)
{
	static const struct { const char *rule, *jid; bool fits; } t[] = {
		{ "a@x.lit/r", "a@x.lit/r", true }, { "a@x.lit/r", "a@x.lit/s", false },
		{ "a@x.lit/r", "a@x.lit", false }, { "a@x.lit", "a@x.lit/r", true },
		{ "a@x.lit", "a@x.lit", true }, { "a@x.lit", "b@x.lit", false },
		{ "a@x.lit", "a@y.lit", false }, { "A@X.lit", "a@x.lit", true },
		{ "x.lit/r", "x.lit/r", true }, { "x.lit/r", "room@x.lit/r", true },
		{ "x.lit/r", "room@x.lit/s", false }, { "x.lit", "x.lit", true },
		{ "x.lit", "a@x.lit/r", true }, { "x.lit", "sub.x.lit", false },
	};

	for (size_t k = 0; k < sizeof t / sizeof t[0]; k++) {
		struct mk_elem *d = document_new(a);
		struct lists *l;
		assert_int_equal(put(d, mk_arena_printf(a,
			"<item type='jid' value='%s' action='deny' order='1'/>", t[k].rule)), 0);
		l = lists_new(d, NULL);
		if (allows(l, t[k].jid, MK_BLOCKING_MESSAGE_IN) == t[k].fits)
			fail_msg("%s, %s", t[k].rule, t[k].jid);
		lists_free(&l);
	}
}

static void test_the_first_rule_that_fits_decides(void **)
{
	struct mk_elem *d = document_new(a);
	struct lists *l;

	assert_int_equal(put(d, "<item action='deny' order='9'/>"
		"<item type='jid' value='a@x.lit' action='allow' order='2'><message/><iq/></item>"
		"<item type='jid' value='x.lit' action='deny' order='1'><iq/></item>"), 0);
	l = lists_new(d, NULL);
	assert_true(allows(l, "a@x.lit", MK_BLOCKING_MESSAGE_IN));
	assert_false(allows(l, "a@x.lit", MK_BLOCKING_IQ_IN));
	assert_false(allows(l, "a@x.lit", MK_BLOCKING_PRESENCE_OUT));
	assert_false(allows(l, "a@x.lit", MK_BLOCKING_OTHER));
	assert_false(allows(l, "b@y.lit", MK_BLOCKING_MESSAGE_IN));
	lists_free(&l);
}

static void test_groups_and_subscriptions(void **)
{
	static const char *const groups[] = { "Friends", "Enemies" };
	struct mk_elem *d = document_new(a);
	struct lists *l;

	assert_int_equal(put(d, "<item type='group' value='Enemies' action='deny' order='1'/>"
		"<item type='subscription' value='none' action='deny' order='2'/>"
		"<item type='subscription' value='both' action='allow' order='3'/>"
		"<item type='subscription' value='from' action='deny' order='4'/>"), 0);
	l = lists_new(d, NULL);
	assert_true(lists_need_contacts(l));
	lists_add_contact(l, "to@x.lit", MK_ROSTER_TO, NULL, 0);
	lists_add_contact(l, "from@x.lit", MK_ROSTER_FROM, NULL, 0);
	lists_add_contact(l, "friend@x.lit", MK_ROSTER_TO | MK_ROSTER_FROM, groups, 1);
	lists_add_contact(l, "enemy@x.lit", MK_ROSTER_TO | MK_ROSTER_FROM, groups, 2);
	lists_sort_contacts(l);
	assert_true(allows(l, "to@x.lit/r", MK_BLOCKING_IQ_IN));
	assert_true(allows(l, "friend@x.lit/r", MK_BLOCKING_IQ_IN));
	assert_false(allows(l, "from@x.lit/r", MK_BLOCKING_IQ_IN));
	assert_false(allows(l, "enemy@x.lit", MK_BLOCKING_IQ_IN));
	assert_false(allows(l, "enemy@x.lit.org", MK_BLOCKING_IQ_IN));
	lists_free(&l);
}

static void test_lists_that_make_no_sense_are_refused(void **)
{
	static const struct { const char *items; uint16_t error; } t[] = {
		{ "<item action='deny'/>", MK_ERR_BAD_REQUEST },
		{ "<item action='deny' order='-1'/>", MK_ERR_BAD_REQUEST },
		{ "<item action='deny' order='4294967296'/>", MK_ERR_BAD_REQUEST },
		{ "<item order='1'/>", MK_ERR_BAD_REQUEST },
		{ "<item action='perhaps' order='1'/>", MK_ERR_BAD_REQUEST },
		{ "<item action='deny' order='1'/><item action='allow' order='1'/>", MK_ERR_BAD_REQUEST },
		{ "<item type='jid' action='deny' order='1'/>", MK_ERR_BAD_REQUEST },
		{ "<item type='jid' value='@x' action='deny' order='1'/>", MK_ERR_JID_MALFORMED },
		{ "<item type='subscription' value='often' action='deny' order='1'/>", MK_ERR_BAD_REQUEST },
		{ "<item type='colour' value='red' action='deny' order='1'/>", MK_ERR_BAD_REQUEST },
		{ "<item action='deny' order='1'><song/></item>", MK_ERR_BAD_REQUEST },
		{ "<thing action='deny' order='1'/>", MK_ERR_BAD_REQUEST },
		{ "", MK_ERR_ITEM_NOT_FOUND },
	};

	for (size_t k = 0; k < sizeof t / sizeof t[0]; k++) {
		struct mk_elem *d = document_new(a);
		if (put(d, t[k].items) != t[k].error)
			fail_msg("%s", t[k].items);
		assert_null(document_list(d, "l"));
	}
}

static void test_a_list_needs_a_name(void **)
{
	struct mk_elem *d = document_new(a);
	struct mk_elem *list = read_xml("<list xmlns='jabber:iq:privacy'><item action='deny' order='1'/></list>");

	assert_int_equal(document_put(a, d, list), MK_ERR_BAD_REQUEST);
	mk_elem_set(list, "name", "");
	assert_int_equal(document_put(a, d, list), MK_ERR_BAD_REQUEST);
	assert_null(mk_elem_first(d));
}

static void count(const char *, void *arg)
{
	++*(int *)arg;
}

static void test_a_stored_rule_with_a_bad_address_is_left_out(void **)
{
	struct mk_elem *d = document_new(a);
	struct lists *l;
	int n = 0;

	assert_int_equal(put(d, "<item type='jid' value='a@x.lit' action='deny' order='1'/>"
		"<item action='deny' order='2'/>"), 0);
	mk_elem_set(mk_elem_first(document_list(d, "l")), "value", "@x");
	l = lists_new(d, NULL);
	lists_each_blocked(l, count, &n);
	assert_int_equal(n, 0);
	assert_false(allows(l, "b@x.lit", MK_BLOCKING_MESSAGE_IN));
	lists_free(&l);
}

static int blocked(const struct mk_elem *d)
{
	int n = 0;

	document_each_blocked(d, count, &n);
	return n;
}

static void test_the_block_list_is_a_part_of_the_default_list(void **)
{
	static const char *const two[] = { "a@x.lit", "b@x.lit" };
	struct mk_elem *d = document_new(a);

	document_block(a, d, two, 2);
	document_block(a, d, two, 1);
	assert_string_equal(document_default(d), BLOCKING_LIST);
	assert_int_equal(blocked(d), 2);
	document_unblock(d, two, 1);
	assert_int_equal(blocked(d), 1);
	assert_string_equal(item_blocks(mk_elem_first(document_list(d, BLOCKING_LIST))), "b@x.lit");
	/* Nothing is left of a list without items. */
	document_unblock(d, NULL, 0);
	assert_null(mk_elem_first(d));

	assert_int_equal(put(d, "<item type='jid' value='c@x.lit' action='deny' order='5'/>"
		"<item type='jid' value='d@x.lit' action='deny' order='6'><iq/></item>"
		"<item action='allow' order='7'/>"), 0);
	document_block(a, d, two, 2);
	assert_int_equal(blocked(d), 3);
	assert_string_equal(document_default(d), "l");
	assert_string_equal(mk_elem_attr(mk_elem_first(document_list(d, "l")), "value"), "a@x.lit");
	document_unblock(d, NULL, 0);
	assert_int_equal(blocked(d), 0);
	assert_int_equal(document_count(d), 2);
}

static void test_an_earlier_version_changes_nothing(void **)
{
	static const char *const all[] = { "a@x.lit", "b@x.lit", "x.lit/r", "y.lit", "a@x.lit/r" };
	struct mk_elem *d = document_new(a);
	struct lists *earlier = NULL;

	/* From each subset to a very different one. */
	for (unsigned step = 1; step < 64; step++) {
		for (unsigned k = 0; k < 5; k++)
			if (step * 11 >> k & 1)
				document_block(a, d, &all[k], 1);
			else
				document_unblock(d, &all[k], 1);
		struct lists *l = lists_new(d, earlier), *alone = lists_new(d, NULL);

		lists_free(&earlier);
		assert_int_equal(lists_hash(l), lists_hash(alone));
		for (unsigned k = 0; k < 5; k++)
			assert_int_equal(allows(l, all[k], RULES_ALL), allows(alone, all[k], RULES_ALL));
		lists_free(&alone);
		earlier = l;
	}
	lists_free(&earlier);
}

static void test_without_lists_there_is_nothing(void **)
{
	assert_null(lists_new(document_new(a), NULL));
	assert_null(lists_in_force(NULL, "any"));
	assert_false(lists_need_contacts(NULL));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_an_address_fits_by_the_parts_that_it_has, setup, teardown),
		cmocka_unit_test_setup_teardown(test_the_first_rule_that_fits_decides, setup, teardown),
		cmocka_unit_test_setup_teardown(test_groups_and_subscriptions, setup, teardown),
		cmocka_unit_test_setup_teardown(test_lists_that_make_no_sense_are_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_list_needs_a_name, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_stored_rule_with_a_bad_address_is_left_out, setup, teardown),
		cmocka_unit_test_setup_teardown(test_the_block_list_is_a_part_of_the_default_list, setup,
			teardown),
		cmocka_unit_test_setup_teardown(test_an_earlier_version_changes_nothing, setup, teardown),
		cmocka_unit_test_setup_teardown(test_without_lists_there_is_nothing, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
