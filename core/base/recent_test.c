/*
 * base/recent_test.c - the last lines stay, in order, as many as fit
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include "base/recent.h"

struct seen { uint64_t first, last; int n; bool is_whole; };

static void look(void *arg, uint64_t number, struct mk_str line)
{
	struct seen *s = arg;
	unsigned long long k;
	char text[64];

	if (s->n++ == 0)
		s->first = number;
	else
		assert_int_equal(number, s->last + 1);
	s->last = number;
	snprintf(text, sizeof text, "%.*s", (int)line.n, line.p);
	assert_int_equal(sscanf(text, "line %llu ", &k), 1);
	assert_int_equal(k, number);
	s->is_whole = line.p[line.n - 1] == '.';
}

static void add(uint64_t k, size_t longer)
{
	static char text[MK_RECENT_BYTES];
	int n = snprintf(text, sizeof text, "line %llu ", (unsigned long long)k);

	memset(text + n, '-', longer);
	text[n + (int)longer] = '.';
	mk_recent_add(text, (size_t)n + longer + 1);
}

static void test_lines(void **)
{
	struct seen all = { 0 }, some = { 0 }, none = { 0 };
	uint64_t k = 1;

	mk_recent_each(0, look, &none);
	assert_int_equal(none.n, 0);
	for (; k <= 20000; k++)
		add(k, k % 97);
	mk_recent_each(0, look, &all);
	assert_int_equal(all.last, 20000);
	assert_in_range(all.n, MK_RECENT_BYTES / 120, MK_RECENT_BYTES / 10);
	assert_true(all.is_whole);
	mk_recent_each(19990, look, &some);
	assert_int_equal(some.n, 10);
	mk_recent_each(20000, look, &none);
	assert_int_equal(none.n, 0);
	/* What is longer than all others together loses its end. */
	add(k, MK_RECENT_BYTES - 100);
	some = (struct seen){ 0 };
	mk_recent_each(k - 2, look, &some);
	assert_int_equal(some.n, 2);
	assert_false(some.is_whole);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_lines) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
