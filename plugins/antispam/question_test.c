/*
 * question_test.c - questions, and what counts as an answer
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <cmocka.h>

#include "question.h"

static void test_the_answer_is_the_sum(void **)
{
	static const uint32_t random[] = { 0, 1, 39, 40, 1599, 1600, UINT32_MAX };

	for (size_t k = 0; k < sizeof random / sizeof random[0]; k++) {
		char text[32];
		int a, b;
		int64_t answer = question_make(random[k], text);
		assert_int_equal(sscanf(text, "%d + %d = ?", &a, &b), 2);
		assert_int_equal(a + b, answer);
		assert_true(a > 10 && b > 10);
	}
}

static void test_people_answer_in_many_ways(void **)
{
	static const char *const right[] = { "42", " 42\n", "42!", "It is 42, I think", "=42",
		"17 + 25 = 42", "> 17 + 25 = ?\n42" };
	static const char *const wrong[] = { "", "forty-two", "17 + 25 = 43", "421", "4 2", "-",
		"99999999999999999999" };

	for (size_t k = 0; k < sizeof right / sizeof right[0]; k++)
		assert_true(question_is_answered(mk_strz(right[k]), 42));
	for (size_t k = 0; k < sizeof wrong / sizeof wrong[0]; k++)
		assert_false(question_is_answered(mk_strz(wrong[k]), 42));
	assert_false(question_is_answered(MK_STR_NONE, 42));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_answer_is_the_sum),
		cmocka_unit_test(test_people_answer_in_many_ways),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
