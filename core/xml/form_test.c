/*
 * xml/form_test.c - data forms, pages of lists and delay stamps, by the examples of their XEPs
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include <meerkat/form.h>
#include "base/ban.h"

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

static struct mk_elem *read_elem(const char *xml)
{
	struct mk_elem *e = NULL;

	assert_int_equal(mk_elem_read(a, mk_strz(xml), &e), 0);
	return e;
}

static void is(struct mk_str got, const char *wanted)
{
	if (wanted == NULL)
		assert_null(got.p);
	else
		assert_true(got.p != NULL && mk_str_eqz(got, wanted));
}

/* ---- XEP-0004 ---------------------------------------------------------------------- */

/* Example 3, shortened: the form that a user submits. */
static void test_a_submitted_form_is_read(void **)
{
	struct mk_elem *command = read_elem("<command xmlns='http://jabber.org/protocol/commands'>"
		"<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'>"
		"<value>jabber:bot</value></field><field var='public'><value>1</value></field>"
		"<field var='features'><value>news</value><value>search</value></field>"
		"<field var='botname'><value/></field><field var='empty'/></x></command>");
	struct mk_elem *x = mk_form_find(command, "jabber:bot");
	bool value = false;

	assert_non_null(x);
	assert_ptr_equal(mk_form_find(command, NULL), x);
	assert_null(mk_form_find(command, "jabber:cat"));
	is(mk_form_value(x, "features", 0), "news");
	is(mk_form_value(x, "features", 1), "search");
	is(mk_form_value(x, "features", 2), NULL);
	is(mk_form_value(x, "botname", 0), "");
	is(mk_form_value(x, "empty", 0), NULL);
	is(mk_form_value(x, "none", 0), NULL);
	assert_int_equal(mk_form_bool(mk_form_value(x, "public", 0), &value), 0);
	assert_true(value);
	assert_int_equal(mk_form_bool(MK_STR("false"), &value), 0);
	assert_false(value);
	assert_int_equal(mk_form_bool(MK_STR("yes"), &value), -MK_EINVAL);
	assert_int_equal(mk_form_bool(MK_STR_NONE, &value), -MK_EINVAL);
}

static void test_a_form_is_built(void **)
{
	struct mk_elem *query = mk_elem_new(a, "query", "urn:x"), *f;

	f = mk_form_add(query, "form", "jabber:bot");
	f = mk_form_add_field(f, "maxsubs", "list-single", "Maximum", "20");
	mk_form_add_option(f, "10", "10");
	mk_form_add_option(f, NULL, "20");
	assert_string_equal(mk_elem_write(a, query).p, "<query xmlns='urn:x'>"
		"<x xmlns='jabber:x:data' type='form'><field var='FORM_TYPE' type='hidden'>"
		"<value>jabber:bot</value></field><field var='maxsubs' type='list-single' label='Maximum'>"
		"<value>20</value><option label='10'><value>10</value></option>"
		"<option><value>20</value></option></field></x></query>");
}

/* ---- XEP-0059 ---------------------------------------------------------------------- */

#define SET "<set xmlns='http://jabber.org/protocol/rsm'>"
static const struct row {
	const char *request;
	uint16_t error;
	uint32_t from, to;             /* of items a ... j, five a page         */
} rows[] = {
	{ "", 0, 0, 5 },
	{ SET "<max>3</max></set>", 0, 0, 3 },                            /* 2.1 */
	{ SET "<max>100</max></set>", 0, 0, 5 },
	{ SET "<max>3</max><after>c</after></set>", 0, 3, 6 },            /* 2.2 */
	{ SET "<max>3</max><after>i</after></set>", 0, 9, 10 },
	{ SET "<max>3</max><after>j</after></set>", 0, 10, 10 },
	{ SET "<max>3</max><before>e</before></set>", 0, 1, 4 },          /* 2.3 */
	{ SET "<max>3</max><before>a</before></set>", 0, 0, 0 },
	{ SET "<max>3</max><before/></set>", 0, 7, 10 },                  /* 2.5 */
	{ SET "<max>3</max><after/></set>", 0, 0, 3 },
	{ SET "<max>3</max><index>4</index></set>", 0, 4, 7 },            /* 2.6 */
	{ SET "<max>3</max><index>400</index></set>", 0, 10, 10 },
	{ SET "<max>0</max></set>", 0, 0, 0 },                            /* 2.7 */
	{ SET "<after>b</after><before>e</before></set>", 0, 2, 4 },
	{ SET "<after>e</after><before>b</before></set>", 0, 5, 5 },
	{ SET "<max>3</max><after>z</after></set>", MK_ERR_ITEM_NOT_FOUND, 0, 0 },
	{ SET "<before>z</before></set>", MK_ERR_ITEM_NOT_FOUND, 0, 0 },
	{ SET "<max>-1</max></set>", MK_ERR_BAD_REQUEST, 0, 0 },
	{ SET "<max>many</max></set>", MK_ERR_BAD_REQUEST, 0, 0 },
	{ SET "<index/></set>", 0, 0, 5 },
	{ SET "<index>1</index><after>c</after></set>", MK_ERR_BAD_REQUEST, 0, 0 },
	{ "<set><max>3</max><after>c</after></set>", 0, 3, 6 },
	{ "<set xmlns='urn:other'><max>3</max></set>", 0, 0, 5 },
};

static struct mk_str letter(void *arg, uint32_t k)
{
	const char *letters = arg;

	return (struct mk_str){ letters + k, 1 };
}

static void test_pages_of_a_list(void **)
{
	for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
		struct mk_elem *query = read_elem(mk_arena_printf(a, "<query xmlns='urn:x'>%s</query>",
			rows[k].request));
		struct mk_rsm r = { .size = sizeof r };
		uint32_t from = 0, to = 0;
		uint16_t error = mk_rsm_read(query, &r);

		if (error == 0)
			error = mk_rsm_page(&r, 10, 5, letter, "abcdefghij", &from, &to);
		if (error != rows[k].error || from != rows[k].from || to != rows[k].to)
			fail_msg("%s: error %u, items %u to %u", rows[k].request, error, from, to);
	}
}

/* Examples 4 and 14. */
static void test_the_set_of_an_answer(void **)
{
	struct mk_elem *query = mk_elem_new(a, "query", "urn:x");

	mk_rsm_write(query, MK_STR("stpeter@jabber.org"), MK_STR("peterpan@neverland.lit"), 0, 800);
	mk_rsm_write(query, MK_STR_NONE, MK_STR_NONE, -1, 800);
	mk_rsm_write(query, MK_STR("a"), MK_STR("b"), -1, -1);
	assert_string_equal(mk_elem_write(a, query).p, "<query xmlns='urn:x'>"
		SET "<first index='0'>stpeter@jabber.org</first><last>peterpan@neverland.lit</last>"
		"<count>800</count></set>" SET "<count>800</count></set>"
		SET "<first>a</first><last>b</last></set></query>");
}

/* ---- XEP-0203 ---------------------------------------------------------------------- */

static void test_delay_stamps(void **)
{
	struct mk_elem *m = read_elem("<message xmlns='jabber:client'><body/>"
		"<delay xmlns='urn:xmpp:delay' from='capulet.com' stamp='2002-09-10T23:08:25Z'/>"
		"<delay xmlns='urn:xmpp:delay' stamp='yesterday'/></message>");
	int64_t ms = 0;

	assert_int_equal(mk_delay_find(m, MK_STR("montague.net"), &ms), -MK_ENOENT);
	assert_int_equal(mk_delay_find(m, MK_STR("capulet.com"), &ms), 0);
	assert_int_equal(ms, INT64_C(1031699305000));
	mk_delay_add(m, MK_STR("montague.net"), ms + 1500);
	assert_int_equal(mk_delay_find(m, MK_STR("montague.net"), &ms), 0);
	assert_int_equal(ms, INT64_C(1031699306500));
	mk_elem_remove(m, mk_elem_child(m, "delay", NULL));
	mk_elem_remove(m, mk_elem_child(m, "delay", NULL));
	assert_int_equal(mk_delay_find(m, MK_STR_NONE, &ms), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_submitted_form_is_read),
		cmocka_unit_test(test_a_form_is_built),
		cmocka_unit_test(test_pages_of_a_list),
		cmocka_unit_test(test_the_set_of_an_answer),
		cmocka_unit_test(test_delay_stamps),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
