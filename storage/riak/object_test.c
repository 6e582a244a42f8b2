/*
 * riak/object_test.c - the order of keys, and the merging of siblings
 */
#include <setjmp.h>
#include <stdarg.h>

#include "messages.h"
#include "object.h"

#include <cmocka.h>

#define HOUR (UINT64_C(3600) * 1000000)

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION }, { "user", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT }, { "text", MK_TEXT, 0 }, { 0 }
};
static const struct mk_table table = { .size = sizeof table, .version = 1, .name = "t", .columns = columns };
static struct mk_arena *arena;

#define ROW(id, text) ((const struct mk_value[]){ mk_textz("d"), mk_textz("u"), mk_int(id), mk_textz(text) })

/* What a reader gets after a and b, which may be NULL, were written as siblings. */
static struct object merged(const struct object *a, const struct object *b, uint64_t now)
{
	struct object o = { .arena = arena, .bucket = "b", .key = "d u " };
	struct pb_out answer = { .arena = arena };

	if (a != NULL)
		pb_add_bytes(&answer, OBJECT_CONTENT, object_content(a, &table, now));
	if (b != NULL)
		pb_add_bytes(&answer, OBJECT_CONTENT, object_content(b, &table, now));
	assert_true(object_read(&o, pb_written(&answer)));
	return o;
}

static const char *texts_of(struct object o)
{
	const char *all = "";
	struct mk_value v[4];

	for (size_t k = 0; k < o.n; k++) {
		assert_true(row_values(&o.rows[k], &table, v));
		all = mk_arena_printf(arena, "%s%.*s", all, (int)v[3].as.b.n, (const char *)v[3].as.b.p);
	}
	return all;
}

static struct object with_rows_abc(void)
{
	struct object o = merged(NULL, NULL, HOUR);

	object_put(&o, &table, ROW(3, "c"), HOUR);
	object_put(&o, &table, ROW(1, "a"), HOUR);
	object_put(&o, &table, ROW(2, "b"), HOUR);
	return o;
}

static void test_key_text_sorts_as_the_bytes_do(void **)
{
	const char *previous = "";

	for (int n = -1; n < 512; n++) {
		const unsigned char bytes[] = { (unsigned char)(n / 2), 0 };
		const struct mk_value key[] = { mk_blob(bytes, n < 0 ? 0 : 1 + n % 2), mk_int(-n) };
		const char *text = key_text(arena, key, 2);

		assert_true(strcmp(previous, text) < 0);
		previous = mk_arena_printf(arena, "%s" KEY_END, key_text(arena, key, 1));
		assert_true(strcmp(text, previous) < 0);
	}
}

static void test_siblings_keep_the_changes_of_both_writers(void **)
{
	struct object x = with_rows_abc(), y = with_rows_abc();

	object_delete(&x, (const size_t[]){ 0, 2 }, 2, 2 * HOUR);
	object_put(&x, &table, ROW(4, "d"), 2 * HOUR);
	object_put(&y, &table, ROW(2, "B"), 2 * HOUR);
	object_put(&y, &table, ROW(5, "e"), 2 * HOUR);
	assert_string_equal(texts_of(merged(&x, &y, 2 * HOUR)), "Bde");
	assert_string_equal(texts_of(merged(&y, &x, 2 * HOUR)), "Bde");
}

static void test_a_deletion_spares_a_write_that_it_has_not_seen(void **)
{
	struct object x = with_rows_abc(), y = with_rows_abc();

	object_put(&y, &table, ROW(1, "A"), 2 * HOUR);
	object_delete(&x, &(size_t){ 0 }, 1, 3 * HOUR);
	assert_string_equal(texts_of(merged(&x, &y, 3 * HOUR)), "Abc");
}

static void test_a_row_outlives_its_deletion_with_a_slow_clock(void **)
{
	struct object x = with_rows_abc(), old = with_rows_abc();

	object_delete(&x, &(size_t){ 1 }, 1, HOUR);
	x = merged(&x, NULL, HOUR);
	object_put(&x, &table, ROW(2, "B"), 1);
	assert_string_equal(texts_of(merged(&x, &old, HOUR)), "aBc");
}

static void test_readers_agree_on_a_tie(void **)
{
	struct object x = with_rows_abc(), y = with_rows_abc();

	object_put(&x, &table, ROW(1, "x"), 2 * HOUR);
	object_put(&y, &table, ROW(1, "y"), 2 * HOUR);
	assert_string_equal(texts_of(merged(&x, &y, 2 * HOUR)), texts_of(merged(&y, &x, 2 * HOUR)));
}

static void test_recorded_deletions_are_bounded(void **)
{
	struct object o = merged(NULL, NULL, HOUR);

	for (int k = 0; k < 1500; k++) {
		object_put(&o, &table, ROW(k, ""), HOUR);
		object_delete(&o, &(size_t){ 0 }, 1, HOUR);
	}
	assert_int_equal(merged(&o, NULL, HOUR).n_deletions, 1500);
	assert_int_equal(merged(&o, NULL, 2 * HOUR).n_deletions, 1000);
	assert_int_equal(merged(&o, NULL, 26 * HOUR).n_deletions, 0);
}

static void test_a_foreign_object_is_refused(void **)
{
	struct object o = { .arena = arena };

	assert_false(object_read(&o, MK_STR("\x0a\x07\x0a\x02hi\x12\x01x")));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_key_text_sorts_as_the_bytes_do),
		cmocka_unit_test(test_siblings_keep_the_changes_of_both_writers),
		cmocka_unit_test(test_a_deletion_spares_a_write_that_it_has_not_seen),
		cmocka_unit_test(test_a_row_outlives_its_deletion_with_a_slow_clock),
		cmocka_unit_test(test_readers_agree_on_a_tie),
		cmocka_unit_test(test_recorded_deletions_are_bounded),
		cmocka_unit_test(test_a_foreign_object_is_refused),
	};

	arena = mk_arena_new();
	int failed = cmocka_run_group_tests(tests, NULL, NULL);

	mk_arena_free(&arena);
	return failed;
}
