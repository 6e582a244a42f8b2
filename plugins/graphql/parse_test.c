/*
 * graphql/parse_test.c - what is a document, and what it says
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>

#include "lex.h"
#include "parse.h"

static const struct gql_limits limits = { 8, 100 };

static struct gql_definition *parse(struct mk_arena *a, const char *z, struct gql_error *e)
{
	/* A copy, so that a read behind it is seen. */
	size_t n = strlen(z);
	char *copy = realloc(strdup(z), n + (n == 0));
	struct gql_definition *d;

	d = gql_parse(a, (struct mk_str){ copy, n }, &limits, e);
	free(copy);
	return d;
}

/* Values come back as they were meant (2.9). */
static void test_values(void **)
{
	static const struct { const char *in, *out; } rows[] = {
		{ "1", "1" }, { "-0", "-0" }, { "1.5e+3", "1.5e+3" }, { "true", "true" }, { "null", "null" },
		{ "OWNER", "OWNER" }, { "$x", "$x" }, { "[1 , 2 3]", "[1, 2, 3]" }, { "[]", "[]" },
		{ "{a:1,b:{c:[]}}", "{a: 1, b: {c: []}}" }, { "\"\"", "\"\"" },
		{ "\"a\\n\\u00e4\\\\\\/\"", "\"a\\n\xC3\xA4\\\\/\"" },
		{ "\"\\uD83D\\uDE00\"", "\"\xF0\x9F\x98\x80\"" },
		{ "\"\"\"\n    Hello,\n      World!\n\n    Yours,\n      GraphQL.\n  \"\"\"",
		  "\"Hello,\\n  World!\\n\\nYours,\\n  GraphQL.\"" },
		{ "\"\"\"one\r\n  two\r  three \\\"\"\" \"\"\"", "\"one\\ntwo\\nthree \\\"\\\"\\\" \"" },
		{ "\"\"\"  \n \"\"\"", "\"\"" }, { "\"\"\"\"\"\"", "\"\"" },
		/* none */
		{ "01", NULL }, { "1.", NULL }, { ".5", NULL }, { "1a", NULL }, { "1.5.2", NULL }, { "-", NULL },
		{ "1e", NULL }, { "\"a", NULL }, { "\"a\nb\"", NULL }, { "\"\\x\"", NULL },
		{ "\"\\u12\"", NULL }, { "\"\\uDE00\"", NULL }, { "\"\\uD83D\"", NULL }, { "\"\\u0000\"", NULL },
		{ "\"\x01\"", NULL }, { "\"\"\"a\"\"", NULL }, { "[1", NULL }, { "{a 1}", NULL }, { "{1: 2}", NULL },
		{ "\"\\", NULL }, { "%", NULL }, { "\"\xFF\"", NULL } };

	for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
		struct mk_arena *a = mk_arena_new();
		struct gql_error e = { 0 };
		const struct gql_definition *d = parse(a, mk_arena_printf(a, "{ f(v: %s) }", rows[k].in), &e);

		if ((d != NULL) != (rows[k].out != NULL))
			fail_msg("%s: %s", rows[k].in, d != NULL ? "is taken" : e.why);
		if (d != NULL)
			assert_string_equal(gql_value_text(a, d->first->args), rows[k].out);
		mk_arena_free(&a);
	}
}

static void test_an_operation(void **)
{
	struct mk_arena *a = mk_arena_new();
	struct gql_error e = { 0 };
	const struct gql_definition *d = parse(a, "\xEF\xBB\xBF# who is there\n"
		"query Q($u: [JID!]! = [\"a@b\"] @x, $n: Int) @y {\n"
		"  account { all: listUsers(domain: \"b\", limit: $n) @skip(if: true) ...F }\n"
		"  ... on AdminQuery { checkAuth { __typename } } ... @include(if: false) { a }\n"
		"}\nfragment F on T { query, on: fragment }\n", &e);
	const struct gql_selection *s;

	assert_non_null(d);
	assert_string_equal(d->name, "Q");
	assert_string_equal(gql_type_text(a, d->items->type), "[JID!]!");
	assert_string_equal(gql_value_text(a, d->items->otherwise), "[\"a@b\"]");
	assert_string_equal(d->items->directives->name, "x");
	assert_string_equal(d->directives->name, "y");
	s = d->first->first;
	assert_string_equal(s->as, "all");
	assert_string_equal(s->name, "listUsers");
	assert_string_equal(s->directives->args->key, "if");
	assert_int_equal(s->next->kind, GQL_SPREAD);
	s = d->first->next;
	assert_int_equal(s->kind, GQL_INLINE);
	assert_string_equal(s->on, "AdminQuery");
	assert_null(s->next->on);
	assert_int_equal(s->line, 4);
	d = d->next;
	assert_int_equal(d->kind, GQL_FRAGMENT);
	assert_string_equal(d->first->next->as, "on");
	assert_null(d->next);
	mk_arena_free(&a);
}

static void test_definitions_of_types(void **)
{
	struct mk_arena *a = mk_arena_new();
	struct gql_error e = { 0 };
	const struct gql_definition *d = parse(a, "\"what\" schema { query: Q }\n"
		"type Q implements & A & B @d { \"how\" f(a: Int = 1): [String] @deprecated }\n"
		"union U = | A | B enum E { X Y } input I { a: Int! = 2 } scalar S @d(a: 1)\n"
		"directive @d(a: Int) repeatable on OBJECT | SCALAR extend type Q { g: Int }", &e);

	assert_non_null(d);
	assert_string_equal(d->description, "what");
	d = d->next;
	assert_string_equal(d->names->next->name, "B");
	assert_string_equal(d->items->description, "how");
	assert_string_equal(d->items->args->otherwise->text.p, "1");
	assert_string_equal(d->next->names->next->name, "B");
	while (d->kind != GQL_DIRECTIVE)
		d = d->next;
	assert_true(d->is_repeatable);
	assert_string_equal(d->names->next->name, "SCALAR");
	assert_true(d->next->is_extension);
	mk_arena_free(&a);
}

static void test_errors_tell_where(void **)
{
	static const struct { const char *in; uint32_t line; const char *why; } rows[] = {
		{ "", 1, "syntax error before: " }, { "{", 1, "syntax error before: " },
		{ "{a}}", 1, "syntax error before: }" }, { "query {\n  a(\n  )\n}", 3, "syntax error before: )" },
		{ "{}", 1, "syntax error before: }" }, { "query Q(){a}", 1, "syntax error before: )" },
		{ "fragment on on T {a}", 1, "syntax error before: on" }, { "{ a { } }", 1, "syntax error before: }" },
		{ "query ($a: Int = $b) {a}", 1, "syntax error before: $" }, { "{a}\n\nfoo", 3, "syntax error before: foo" },
		{ "{a(b:[[[[[[[[1]]]]]]]])}", 1, "the document is nested too deeply" },
		{ "{a\n\"\"\"\n\n", 2, "a string has no end" }, { "\"text\" {a}", 1, "syntax error before: {" },
		{ "{a ... }", 1, "syntax error before: }" }, { "{a..b}", 1, "a character has no meaning here" } };
	struct mk_arena *a = mk_arena_new();
	struct gql_error e = { 0 };
	char many[500] = "{";

	for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
		assert_null(parse(a, rows[k].in, &e));
		assert_string_equal(e.why, rows[k].why);
		assert_int_equal(e.line, rows[k].line);
	}
	memset(many + 1, ' ', sizeof many - 1);
	for (size_t k = 1; k < 400; k += 2)
		many[k] = 'a';
	many[sizeof many - 1] = '\0';
	assert_null(parse(a, many, &e));
	assert_string_equal(e.why, "the document has too many words");
	mk_arena_free(&a);
}

/* Any words in any order: it ends, and what was taken is written and taken again as the same. */
static void test_any_words(void **)
{
	static const char *const words[] = { "{", "}", "{", "}", "(", ")", "[", "]", ":", "=", "!", "$a", "@b",
		"...", "on", "a", "b", "query", "fragment", "1", "\"x\"", "true", "a", "b", "type", "a: 1", "|" };
	uint32_t seed = 2021, taken = 0;

	for (int k = 0; k < 20000; k++) {
		struct mk_arena *a = mk_arena_new();
		struct gql_error e = { 0 };
		char text[200] = "{ a(b: ";
		size_t n = strlen(text);

		for (uint32_t left = (seed >> 8) % 12; left > 0; left--) {
			seed = seed * 1664525 + 1013904223;
			n += (size_t)snprintf(text + n, sizeof text - n, "%s ",
				words[(seed >> 12) % (sizeof words / sizeof *words)]);
		}
		seed = seed * 1664525 + 1013904223;
		snprintf(text + n, sizeof text - n, ")}");
		const struct gql_definition *d = parse(a, text, &e), *again;
		assert_true((d == NULL) == (e.why != NULL));
		if (d != NULL && d->first->args != NULL) {
			const char *value = gql_value_text(a, d->first->args);
			again = parse(a, mk_arena_printf(a, "{a(b: %s)}", value), &e);
			assert_non_null(again);
			assert_string_equal(gql_value_text(a, again->first->args), value);
			taken++;
		}
		mk_arena_free(&a);
	}
	assert_true(taken > 100);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_values), cmocka_unit_test(test_an_operation),
		cmocka_unit_test(test_definitions_of_types), cmocka_unit_test(test_errors_tell_where),
		cmocka_unit_test(test_any_words),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
