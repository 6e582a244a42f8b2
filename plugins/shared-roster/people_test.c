/*
 * shared-roster/people_test.c - who sees whom
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>
#include "people.h"

#define ID(t) { t, true }
#define LOCAL(t) { t, false }

static const struct people_member sales[] = { ID("uid=ann"), LOCAL("bob"), ID("uid=gone"), ID("uid=ann") };
static const struct people_member chiefs[] = { ID("uid=eve"), ID("cn=sales"), ID("cn=board") };
static const struct people_member board[] = { ID("cn=chiefs"), ID("uid=zoe") };

static struct people *make(bool sees_all, uint32_t most)
{
	struct people *p = people_new();

	people_add(p, "uid=zoe", "zoe", "Zoe");
	people_add(p, "uid=bob", "bob", NULL);
	people_add(p, "uid=ann", "ann", "Ann A.");
	people_add(p, "uid=eve", "eve", "Eve");
	people_add(p, "uid=ann,ou=old", "ann", "Another Ann");
	people_add(p, "uid=tim", "tim", "Tim, in no group");
	people_group(p, "cn=sales", "Sales", sales, 4);
	people_group(p, "cn=chiefs", "Chiefs", chiefs, 3);
	people_group(p, "cn=board", "Chiefs", board, 2);
	people_group(p, "cn=none", "Nobody", NULL, 0);
	people_end(p, sees_all, most);
	return p;
}

/* "ann(Chiefs,Sales) eve(Chiefs)" */
static const char *seen(const struct people *p, const char *user, const char *only)
{
	static char text[512];
	struct mk_arena *a = mk_arena_new();
	struct mk_str contact = mk_strz(only);
	struct people_contact *v = NULL;
	uint32_t n = people_contacts(p, a, mk_strz(user), only != NULL ? &contact : NULL, &v);
	size_t at = 0;

	*text = '\0';
	for (uint32_t k = 0; k < n; k++) {
		at += (size_t)snprintf(text + at, sizeof text - at, "%s%s(", k != 0 ? " " : "", v[k].local);
		for (uint32_t g = 0; g < v[k].groups_n; g++)
			at += (size_t)snprintf(text + at, sizeof text - at, "%s%s", g != 0 ? "," : "",
				v[k].groups[g]);
		at += (size_t)snprintf(text + at, sizeof text - at, ")");
	}
	mk_arena_free(&a);
	return text;
}

static void test_members_see_each_other(void **)
{
	struct people *p = make(false, 100);

	assert_string_equal(seen(p, "ann", NULL), "bob(Chiefs,Sales) eve(Chiefs) zoe(Chiefs)");
	assert_string_equal(seen(p, "zoe", NULL), "ann(Chiefs) bob(Chiefs) eve(Chiefs)");
	assert_string_equal(seen(p, "tim", NULL), "");
	assert_string_equal(seen(p, "nobody", NULL), "");
	people_unref(&p);
}

static void test_one_contact(void **)
{
	struct people *p = make(false, 100);

	assert_string_equal(seen(p, "ann", "bob"), "bob(Chiefs,Sales)");
	assert_string_equal(seen(p, "ann", "tim"), "");
	assert_string_equal(seen(p, "ann", "ann"), "");
	assert_string_equal(seen(p, "tim", "ann"), "");
	people_unref(&p);
}

static void test_members_may_see_all_groups(void **)
{
	struct people *p = people_new();
	static const struct people_member a[] = { LOCAL("ann") }, b[] = { LOCAL("bob") };

	people_add(p, "1", "ann", NULL);
	people_add(p, "2", "bob", NULL);
	people_add(p, "3", "tim", NULL);
	people_group(p, "4", "A", a, 1);
	people_group(p, "5", "B", b, 1);
	people_end(p, true, 100);
	assert_string_equal(seen(p, "ann", NULL), "bob(B)");
	assert_string_equal(seen(p, "bob", "ann"), "ann(A)");
	assert_string_equal(seen(p, "tim", NULL), "");
	people_unref(&p);
}

static void test_large_groups_are_left_out(void **)
{
	struct people *p = make(false, 2);
	struct people_line l;

	assert_string_equal(seen(p, "ann", NULL), "bob(Sales)");
	assert_true(people_line(p, 0, &l));
	assert_string_equal(l.name, "Chiefs");
	assert_true(l.is_too_large);
	assert_true(people_line(p, 3, &l));
	assert_string_equal(l.name, "Sales");
	assert_int_equal(l.members, 2);
	assert_int_equal(l.unknown, 1);
	assert_false(people_line(p, 4, &l));
	people_unref(&p);
}

static void test_a_change_is_seen_by_those_it_is_about(void **)
{
	struct people *p = make(false, 100), *q = people_new();
	static const struct people_member other[] = { LOCAL("ann"), LOCAL("tim") };

	people_add(q, "uid=zoe", "zoe", "Zoe");
	people_add(q, "uid=bob", "bob", NULL);
	people_add(q, "uid=ann", "ann", "Ann A.");
	people_add(q, "uid=eve", "eve", "Eve");
	people_add(q, "uid=tim", "tim", "Tim");
	people_group(q, "cn=sales", "Sales", sales, 4);
	people_group(q, "cn=new", "New", other, 2);
	people_group(q, "cn=chiefs", "Chiefs", chiefs, 3);
	people_group(q, "cn=board", "Chiefs", board, 2);
	people_end(q, false, 100);
	assert_true(people_view(p, MK_STR("zoe")) == people_view(q, MK_STR("zoe")));
	assert_true(people_view(p, MK_STR("bob")) == people_view(q, MK_STR("bob")));
	assert_true(people_view(p, MK_STR("ann")) != people_view(q, MK_STR("ann")));
	assert_true(people_view(p, MK_STR("tim")) == 0);
	assert_true(people_view(q, MK_STR("tim")) != 0);
	/* Clients keep it in their roster version. */
	assert_int_equal(people_view(q, MK_STR("ann")), UINT64_C(0xab0f7b29a73d5259));
	people_unref(&p);
	people_unref(&q);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_members_see_each_other),
		cmocka_unit_test(test_one_contact), cmocka_unit_test(test_members_may_see_all_groups),
		cmocka_unit_test(test_large_groups_are_left_out),
		cmocka_unit_test(test_a_change_is_seen_by_those_it_is_about) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
