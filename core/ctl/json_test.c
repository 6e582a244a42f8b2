/*
 * ctl/json_test.c - JSON for plugins
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <string.h>

#include <meerkat/json.h>
#include "conf/node.h"

static void test_a_document_is_made_and_written(void **)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_json *o = mk_json_object(), *list = mk_json_array();

	mk_json_put(o, "name", mk_json_new_text(MK_STR("J\xc3\xbcrgen \"x\"")));
	mk_json_put(list, NULL, mk_json_new_int(-7));
	mk_json_put(list, NULL, mk_json_new_bool(true));
	mk_json_put(list, NULL, mk_json_new_null());
	mk_json_put(o, "list", list);
	mk_json_put(o, "name", mk_json_new_text(MK_STR("\xff!")));
	mk_json_put(o, "\xff", mk_json_new_int(1));
	mk_json_put(o, "infinite", mk_json_new_real(1e308 * 10));
	mk_json_put(o, "none", mk_json_new_text(MK_STR_NONE));
	assert_string_equal(mk_json_write(a, o).p,
		"{\"name\":\"?!\",\"list\":[-7,true,null],\"infinite\":null,\"none\":\"\"}");
	mk_json_free(&o);
	assert_null(o);
	mk_json_free(&o);
	mk_arena_free(&a);
}

static bool count(void *arg, const char *key, const struct mk_json *value)
{
	char *keys = arg;

	assert_non_null(value);
	keys[strlen(keys)] = *key;
	return *key != 'c';
}

static void test_reading_what_is_there_and_what_is_not(void **)
{
	static const char text[] = "{\"a\":{\"port\":5222,\"rate\":1.5,\"on\":true},\"b\":[1,\"x\"],"
		"\"c\":null,\"d\":\"\"}";
	const struct mk_json *a, *b;
	struct mk_json *o;
	char keys[8] = "";

	assert_int_equal(mk_json_read(mk_strz(text), NULL, &o), 0);
	a = mk_json_get(o, "a");
	b = mk_json_get(o, "b");
	assert_int_equal(mk_json_int(mk_json_get(a, "port"), 0), 5222);
	assert_true(mk_json_real(mk_json_get(a, "rate"), 0) == 1.5);
	assert_true(mk_json_real(mk_json_get(a, "port"), 0) == 5222);
	assert_true(mk_json_bool(mk_json_get(a, "on"), false));
	assert_int_equal(mk_json_count(b), 2);
	assert_int_equal(mk_json_count(o), 4);
	assert_string_equal(mk_json_text(mk_json_at(b, 1), NULL), "x");
	assert_string_equal(mk_json_text(mk_json_at(b, 0), "no text"), "no text");
	assert_null(mk_json_at(b, 2));
	assert_int_equal(mk_json_int(mk_json_get(mk_json_get(o, "none"), "port"), 7), 7);
	assert_int_equal(mk_json_type_of(mk_json_get(o, "none")), MK_JSON_NONE);
	assert_int_equal(mk_json_type_of(mk_json_get(o, "c")), MK_JSON_NULL);
	assert_int_equal(mk_json_type_of(b), MK_JSON_ARRAY);
	mk_json_each(o, count, keys);
	assert_string_equal(keys, "abc");
	mk_json_free(&o);
}

static void test_what_is_no_json_is_told_with_its_place(void **)
{
	static const char *const bad[] = { "", "{", "{\"a\":1,\"a\":2}", "[1,]", "1 2", "\"\xff\"",
		"{\"a\":\"\\u0000\"}" };
	struct mk_json *o = NULL;
	struct mk_diag d = { 0 };

	for (size_t k = 0; k < sizeof bad / sizeof *bad; k++)
		assert_int_equal(mk_json_read(mk_strz(bad[k]), NULL, &o), -MK_EINVAL);
	assert_int_equal(mk_json_read(MK_STR("{\n\"a\" 1}"), &d, &o), -MK_EINVAL);
	assert_non_null(strstr(mk_buf_z(&d.text), "line 2, column "));
	mk_diag_fini(&d);
	assert_null(o);
}

static void test_a_fraction_keeps_the_digits_that_were_read(void **)
{
	/* One number that needs 17 digits must not lengthen the others, and strings are not numbers. */
	static const char text[] = "{\"price\":19.99,\"sum\":0.30000000000000004,\"list\":[-0.1,2.0,1e-7,"
		"1.1e300,0.1234567890123456,1234567890123456.0,100000000000000003],"
		"\"a\\\\\":0.7,\"\\\"\":\"19.989999999999998\"}";
	struct mk_arena *a = mk_arena_new();
	struct mk_json *o;

	assert_int_equal(mk_json_read(mk_strz(text), NULL, &o), 0);
	assert_string_equal(mk_json_write(a, o).p, text);
	assert_int_equal(mk_json_write(a, o).n, strlen(text));
	mk_json_free(&o);
	mk_arena_free(&a);
}

static void test_any_number_reads_back_as_the_same(void **)
{
	uint64_t bits = 1;

	for (int i = 0; i < 20000; i++) {
		struct mk_arena *a = mk_arena_new();
		struct mk_json *written, *read;
		double n;

		bits = bits * 6364136223846793005u + 1442695040888963407u;
		memcpy(&n, &bits, sizeof n);
		written = mk_json_new_real(i % 2 ? n : (double)(bits >> (i % 64)) / 100);
		assert_int_equal(mk_json_read(mk_json_write(a, written), NULL, &read), 0);
		assert_int_equal(mk_json_type_of(read), mk_json_type_of(written));
		assert_true(mk_json_real(read, 0) == mk_json_real(written, 0));
		mk_json_free(&read);
		mk_json_free(&written);
		mk_arena_free(&a);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_document_is_made_and_written),
		cmocka_unit_test(test_reading_what_is_there_and_what_is_not),
		cmocka_unit_test(test_what_is_no_json_is_told_with_its_place),
		cmocka_unit_test(test_a_fraction_keeps_the_digits_that_were_read),
		cmocka_unit_test(test_any_number_reads_back_as_the_same),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
