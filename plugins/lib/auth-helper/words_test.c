/*
 * auth-helper/words_test.c - commands as operators write them
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "words.h"

static void test_words(void **)
{
	static const struct { const char *command, *words[5]; } cases[] = {
		{ "/opt/auth.py", { "/opt/auth.py" } },
		{ "  /opt/auth.py -t  ejabberd ", { "/opt/auth.py", "-t", "ejabberd" } },
		{ "/opt/a \"two words\" 'it is \"so\"' x\"y z\"", { "/opt/a", "two words", "it is \"so\"", "xy z" } },
		{ "/opt/a '' $HOME *", { "/opt/a", "", "$HOME", "*" } },
	};
	struct mk_arena *a = mk_arena_new();

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		char **words = words_of(a, cases[i].command);
		size_t n = 0;
		assert_non_null(words);
		for (; cases[i].words[n] != NULL; n++)
			assert_string_equal(words[n], cases[i].words[n]);
		assert_null(words[n]);
	}
	assert_null(words_of(a, ""));
	assert_null(words_of(a, "  \t"));
	assert_null(words_of(a, "/opt/a 'b"));
	assert_null(words_of(a, "/opt/a \"b'"));
	mk_arena_free(&a);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_words) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
