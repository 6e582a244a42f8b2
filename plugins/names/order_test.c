/*
 * names/order_test.c - in which order places are tried
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <string.h>

#include "names.h"

/* What is drawn, one after the other; the highest where it says NONE. */
#define HIGHEST UINT32_MAX
static const uint32_t *drawn;
static uint32_t draw(uint32_t most)
{
	uint32_t n = *drawn++;

	return n < most ? n : most;
}

struct row { const char *targets, *order; uint32_t drawn[8]; };

/* "a:10:5" is the target a with priority 10 and weight 5. */
static unsigned read_targets(const char *text, struct target *t, char *names)
{
	unsigned n = 0;

	for (; *text != '\0'; text += *text == ' ') {
		const char *end = strchr(text, ' ');
		const char *colon = strchr(text + 2, ':');
		int64_t priority, weight;

		end = end != NULL ? end : text + strlen(text);
		mk_parse_int((struct mk_str){ text + 2, (size_t)(colon - text - 2) }, 0, 65535, &priority);
		mk_parse_int((struct mk_str){ colon + 1, (size_t)(end - colon - 1) }, 0, 65535, &weight);
		names[2 * n] = *text;
		names[2 * n + 1] = '\0';
		t[n] = (struct target){ .priority = (uint16_t)priority, .weight = (uint16_t)weight,
			.host = names + 2 * n };
		n++;
		text = end;
	}
	return n;
}

static void test_targets_by_priority_and_weight(void **)
{
	static const struct row rows[] = {
		{ "a:20:0 b:10:0 c:30:0", "bac", { 0 } },
		/* RFC 2782: the first whose sum of weights reaches what was drawn. */
		{ "a:0:1 b:0:3", "ab", { 0 } }, { "a:0:1 b:0:3", "ab", { 1 } }, { "a:0:1 b:0:3", "ba", { 2 } },
		{ "a:0:1 b:0:3 c:0:5", "cba", { 9, 4 } }, { "a:0:1 b:0:3 c:0:5", "bac", { 4, 1 } },
		/* Without weight: a small chance beside the others. */
		{ "a:0:5 b:0:0", "ba", { 0 } }, { "a:0:5 b:0:0", "ab", { 1 } },
		{ "a:5:1 b:0:0 c:5:1 d:0:1", "dbca", { 1, 0, 2 } },
		{ "a:1:65535 b:1:65535 c:1:65535", "cba", { HIGHEST, HIGHEST, 0 } },
		{ "", "", { 0 } },
	};

	for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
		struct target t[8];
		char names[16], order[9] = "";
		unsigned n = read_targets(rows[k].targets, t, names);
		drawn = rows[k].drawn;
		order_targets(t, n, draw);
		for (unsigned x = 0; x < n; x++)
			order[x] = t[x].host[0];
		order[n] = '\0';
		assert_string_equal(order, rows[k].order);
	}
}

static void test_addresses_of_both_kinds_in_turns(void **)
{
	struct record six[] = { { .address = "::1" }, { .address = "::2" }, { .address = "::3" } };
	struct record four[] = { { .address = "192.0.2.1" }, { .address = "192.0.2.2" } };
	const struct records v6 = { six, 3, NULL }, v4 = { four, 2, NULL }, none = { 0 };
	static const char *const both[] = { "::1", "192.0.2.1", "::2", "192.0.2.2", "::3" };
	const char *out[5];

	order_addresses(&v6, &v4, out);
	for (int k = 0; k < 5; k++)
		assert_string_equal(out[k], both[k]);
	order_addresses(&none, &v4, out);
	assert_string_equal(out[1], "192.0.2.2");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_targets_by_priority_and_weight),
		cmocka_unit_test(test_addresses_of_both_kinds_in_turns),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
