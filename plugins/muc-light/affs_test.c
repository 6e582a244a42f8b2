/*
 * muc-light/affs_test.c - what changes of affiliations lead to
 *
 * A list is a text: "a=owner b=member"; its people have come in that order.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>

#include "affs.h"

static struct affs list(const char *text)
{
	struct affs l = { 0 };
	char who[32], as[32], address[64];
	int read;

	for (int64_t since = 1; sscanf(text, " %31[^=]=%31s%n", who, as, &read) == 2; text += read, since++) {
		struct mk_jid *jid;
		enum aff is;
		snprintf(address, sizeof address, "%s@example.org", who);
		assert_int_equal(mk_jid_parsez(address, &jid), 0);
		assert_true(aff_parse(mk_strz(as), &is));
		affs_add(&l, jid, is, since);
		mk_jid_unref(&jid);
	}
	return l;
}

static void is_list(const struct affs *l, const char *text)
{
	char all[256] = "";
	size_t n = 0;

	for (uint32_t k = 0; k < l->n; k++)
		n += (size_t)snprintf(all + n, sizeof all - n, "%s%.*s=%s", k > 0 ? " " : "",
			(int)mk_jid_local(l->v[k].jid).n, mk_jid_local(l->v[k].jid).p,
			aff_name((enum aff)l->v[k].is));
	assert_string_equal(all, text);
}

/* The text of what is wrong, or NULL if the room and the changes come to be that. */
static const char *change(const struct aff_rules *r, const char *room, const char *wish, const char *after,
	const char *changes)
{
	struct affs now = list(room), wanted = list(wish), then = { 0 };
	const char *why;

	affs_sort(&now);
	why = affs_compare(&now, &wanted);
	if (why == NULL)
		why = affs_settle(&now, &wanted, r, 100, &then);
	if (why == NULL) {
		is_list(&then, after);
		is_list(&wanted, changes);
	}
	affs_clear(&now);
	affs_clear(&wanted);
	affs_clear(&then);
	return why;
}

static const struct aff_rules usual = { .promotes = true, .most = 5 };

static void test_one_owner(void **)
{
	assert_null(change(&usual, "a=owner b=member", "c=member", "a=owner b=member c=member", "c=member"));
	/* The old one is announced, too. */
	assert_null(change(&usual, "a=owner b=member", "b=owner", "a=member b=owner", "a=member b=owner"));
	assert_null(change(&usual, "a=owner b=member", "a=none c=owner", "b=member c=owner", "a=none c=owner"));
	assert_non_null(change(&usual, "a=owner b=member c=member", "b=owner c=owner", "", ""));
}

static void test_somebody_takes_the_place_of_the_owner(void **)
{
	/* Who is there longest. */
	assert_null(change(&usual, "a=owner z=member b=member", "a=none", "b=member z=owner", "a=none z=owner"));
	/* Then who has just come, then the owner who did not want to be one. */
	assert_null(change(&usual, "a=owner", "a=member b=member", "a=member b=owner", "a=member b=owner"));
	assert_null(change(&usual, "a=owner b=member", "a=member b=none", "a=owner", "b=none"));
	assert_null(change(&usual, "a=owner", "a=none", "", "a=none"));
}

static void test_the_last_owner_stays(void **)
{
	const struct aff_rules stays = { .most = 5 };

	assert_string_equal(change(&stays, "a=owner b=member", "a=none", "", ""), "The room would be left without an owner");
	assert_null(change(&stays, "a=owner b=member", "a=none b=owner", "b=owner", "a=none b=owner"));
	assert_null(change(&stays, "a=owner", "a=none", "", "a=none"));
}

static void test_several_owners_and_none(void **)
{
	const struct aff_rules several = { .several_owners = true, .promotes = true, .most = 5 };
	const struct aff_rules equal = { .equal = true, .promotes = true, .most = 5 };

	assert_null(change(&several, "a=owner b=member", "b=owner c=owner", "a=owner b=owner c=owner",
		"b=owner c=owner"));
	assert_null(change(&several, "a=owner b=owner c=member", "a=none", "b=owner c=member", "a=none"));
	assert_non_null(change(&equal, "a=member b=member", "b=owner", "", ""));
	assert_null(change(&equal, "a=member b=member", "a=none", "b=member", "a=none"));
}

static void test_what_makes_no_sense(void **)
{
	assert_string_equal(change(&usual, "a=owner b=member", "b=member", "", ""), "The request would change nothing");
	assert_string_equal(change(&usual, "a=owner", "b=none", "", ""), "The request would change nothing");
	assert_string_equal(change(&usual, "a=owner", "b=member b=owner", "", ""),
		"The request names one user more than once");
	assert_string_equal(change(&usual, "a=owner b=member c=member d=member e=member", "f=member", "", ""),
		"occupant_limit_exceeded");
	assert_null(change(&usual, "a=owner b=member c=member d=member e=member", "f=member e=none",
		"a=owner b=member c=member d=member f=member", "e=none f=member"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_one_owner),
		cmocka_unit_test(test_somebody_takes_the_place_of_the_owner),
		cmocka_unit_test(test_the_last_owner_stays),
		cmocka_unit_test(test_several_owners_and_none),
		cmocka_unit_test(test_what_makes_no_sense),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
