#include "fit.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static const char *fitted(struct mk_arena *a, const char *text, size_t max)
{
	struct mk_json *o = mk_json_object();
	struct fit f = { o, "t", mk_strz(text) };
	struct mk_str json = json_fit(a, o, &f, max);

	assert_true(mk_str_eqz(f.text, mk_json_text(mk_json_get(o, "t"), NULL)));
	mk_json_free(&o);
	return mk_arena_strndup(a, json.p, json.n);
}

static void test_the_longest_beginning_that_fits_is_kept(void **)
{
	/* {"t":""} has 8 bytes. */
	static const struct { const char *text; size_t max; const char *json; } cases[] = {
		{ "abc", 11, "{\"t\":\"abc\"}" },
		{ "abc", 10, "{\"t\":\"ab\"}" },
		{ "a€b", 12, "{\"t\":\"a€\"}" },
		{ "a€b", 11, "{\"t\":\"a\"}" },
		{ "😀😀", 15, "{\"t\":\"😀\"}" },
		{ "\"\"\"", 13, "{\"t\":\"\\\"\\\"\"}" },
		{ "abcdefghijklmnopqrstuvwxyz", 9, "{\"t\":\"a\"}" },
		{ "abc", 3, "{\"t\":\"\"}" },
		{ NULL, 8, "{\"t\":\"\"}" },
	};
	struct mk_arena *a = mk_arena_new();

	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++)
		assert_string_equal(fitted(a, cases[k].text, cases[k].max), cases[k].json);
	mk_arena_free(&a);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_the_longest_beginning_that_fits_is_kept) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
