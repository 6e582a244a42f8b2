/*
 * copy_test.c - a room as text, and what another node makes of it
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <cmocka.h>

#include "copy.h"

static struct mk_jid *jid(const char *z)
{
	struct mk_jid *j = NULL;

	assert_int_equal(mk_jid_parsez(z, &j), 0);
	return j;
}

static struct mk_str all_of(const struct text *t) { return (struct mk_str){ t->bytes.p, t->bytes.n }; }

static void hear(struct copy *c, struct text *t)
{
	assert_int_equal(copy_read(c, all_of(t)), 0);
	text_free(t);
}

/* A minute after the one before. */
static void say(struct text *t, int64_t id, const char *xml)
{
	text_add_message(t, &(struct copied_message){ .id = id, .is_kept = true,
		.time_ms = 60000 * id, .source = 100 + id,
		.author = "hag66@shakespeare.lit/pda", .role = 3, .affil = 4, .xml = mk_strz(xml) });
}

static void test_all_of_a_room_arrives(void **)
{
	struct mk_jid *pda = jid("hag66@shakespeare.lit/pda"), *home = jid("wiccarocks@shakespeare.lit/laptop");
	const struct copied_client *x;
	struct text t = { 0 };
	struct copy c = { 0 };

	text_add_begin(&t, 42);
	text_add_head(&t, MK_STR("<room name='A Dark Cave\n'/>"), 20);
	text_add_client(&t, &(struct copied_client){ .jid = pda, .nick = "third witch", .role = 3,
		.affil = 4, .is_seen = true, .presence = "<presence><show>away</show></presence>" });
	text_add_client(&t, &(struct copied_client){ .jid = home, .nick = "1", .is_absent = true });
	say(&t, 5, "<message><body>Thrice\n</body></message>");
	hear(&c, &t);
	assert_true(c.since == 42);
	assert_string_equal(c.head, "<room name='A Dark Cave\n'/>");
	x = copy_client(&c, pda);
	assert_string_equal(x->nick, "third witch");
	assert_string_equal(x->presence, "<presence><show>away</show></presence>");
	assert_true(x->role == 3 && x->affil == 4 && x->is_seen && !x->is_absent);
	x = copy_client(&c, home);
	assert_string_equal(x->nick, "1");
	assert_null(x->presence);
	assert_true(x->role == 0 && x->affil == 0 && !x->is_seen && x->is_absent);
	assert_true(c.kept.oldest->id == 5 && c.kept.oldest->time_ms == 300000);
	assert_ptr_equal(copy_said(&c, 105), c.kept.oldest);
	assert_null(copy_said(&c, 5));
	assert_string_equal(c.kept.oldest->author, "hag66@shakespeare.lit/pda");
	assert_true(mk_str_eqz(c.kept.oldest->xml, "<message><body>Thrice\n</body></message>"));
	copy_clear(&c);
	mk_jid_unref(&pda);
	mk_jid_unref(&home);
}

static void test_copies_share_equal_presence(void **)
{
	struct mk_jid *pda = jid("hag66@shakespeare.lit/pda");
	struct copy rooms[2] = { { 0 }, { 0 } };
	struct text t = { 0 };

	for (int k = 0; k < 2; k++) {
		text_add_client(&t, &(struct copied_client){ .jid = pda, .nick = "n", .presence = "<p/>" });
		hear(&rooms[k], &t);
	}
	assert_ptr_equal(copy_client(&rooms[0], pda)->presence, copy_client(&rooms[1], pda)->presence);
	copy_clear(&rooms[0]);
	assert_string_equal(copy_client(&rooms[1], pda)->presence, "<p/>");
	copy_clear(&rooms[1]);
	mk_jid_unref(&pda);
}

static void test_what_a_merge_needs_survives_being_passed_on(void **)
{
	struct mk_jid *pda = jid("hag66@shakespeare.lit/pda");
	struct copy first = { 0 }, c = { 0 };
	struct text t = { 0 };

	text_add_head(&t, MK_STR_NONE, 1);
	text_add_stored(&t, MK_STR("<room/>"));
	text_add_client(&t, &(struct copied_client){ .jid = pda, .nick = "a", .since = 77 });
	text_add_dropped(&t, 3);
	for (int k = 4; k <= 6; k++)
		text_add_recent(&t, k, 60000 * k, MK_STR("<message/>"));
	text_add_nick(&t, 9, MK_STR("third witch"));
	hear(&first, &t);
	copy_write(&first, &t);
	hear(&c, &t);
	assert_string_equal(c.stored, "<room/>");
	assert_int_equal(copy_client(&c, pda)->since, 77);
	assert_true(c.dropped_id == 3 && c.recent.n == 3 && c.recent.oldest->id == 4);
	assert_true(c.nicks.oldest->id == 9 && mk_str_eqz(c.nicks.oldest->xml, "third witch"));

	text_add_head(&t, MK_STR("<room/>"), 1);       /* it has become temporary */
	hear(&c, &t);
	assert_null(c.stored);
	t.limit = 20;
	text_add_recent(&t, 7, 0, MK_STR("<message><body>too long</body></message>"));
	assert_true(t.bytes.n == 0 && t.is_truncated);
	copy_clear(&first);
	copy_clear(&c);
	mk_jid_unref(&pda);
}

static void test_changed_nicknames_stay_until_they_are_settled(void **)
{
	struct copy c = { 0 };
	struct text t = { 0 };

	text_add_nick(&t, 1, MK_STR("first witch"));
	text_add_changed(&t, 2, MK_STR("second witch"), 0);
	hear(&c, &t);
	assert_int_equal(c.nicks.n, 2);
	text_add_changed(&t, 3, MK_STR("third witch"), 1);
	hear(&c, &t);
	assert_true(c.nicks.n == 2 && mk_str_eqz(c.nicks.oldest->xml, "second witch"));
	copy_clear(&c);
}

static void test_changes_follow(void **)
{
	struct mk_jid *pda = jid("hag66@shakespeare.lit/pda");
	struct text t = { 0 };
	struct copy c = { 0 };

	text_add_head(&t, MK_STR_NONE, 3);
	text_add_client(&t, &(struct copied_client){ .jid = pda, .nick = "a" });
	text_add_client(&t, &(struct copied_client){ .jid = pda, .nick = "b" });
	for (int k = 1; k <= 5; k++)
		say(&t, k, "<message/>");
	hear(&c, &t);
	assert_string_equal(copy_client(&c, pda)->nick, "b");
	assert_int_equal(c.clients.count, 1);
	assert_true(c.kept.n == 3 && c.kept.oldest->id == 3 && c.kept.newest->id == 5);

	text_add_retracted(&t, 5);
	text_add_retracted(&t, 99);
	say(&t, 6, "<message/>");
	text_add_gone(&t, pda);
	text_add_gone(&t, pda);
	hear(&c, &t);
	assert_null(copy_client(&c, pda));
	assert_true(c.kept.n == 3 && c.kept.oldest->next->id == 4 && c.kept.newest->id == 6);

	text_add_head(&t, MK_STR_NONE, 0);
	hear(&c, &t);
	assert_int_equal(c.kept.n, 1);
	text_add_begin(&t, 0);
	hear(&c, &t);
	assert_null(c.head);
	copy_clear(&c);
	mk_jid_unref(&pda);
}

/* Whoever sent it may not have heard that it was taken. */
static void test_what_was_just_said_stays(void **)
{
	struct text t = { 0 };
	struct copy c = { 0 };

	text_add_head(&t, MK_STR_NONE, 2);
	for (int k = 1; k <= 10; k++)
		text_add_message(&t, &(struct copied_message){ .id = k, .time_ms = 1000 * k, .source = k,
			.author = "", .is_kept = k % 2 == 0, .xml = MK_STR("<message/>") });
	hear(&c, &t);
	assert_true(c.kept.n == 5 && c.loose.n == 5);
	assert_true(copy_said(&c, 1)->id == 1 && copy_said(&c, 2)->id == 2);
	say(&t, 11, "<message/>");
	hear(&c, &t);
	assert_true(c.kept.n == 2 && copy_said(&c, 8) == NULL && copy_said(&c, 1) != NULL);
	copy_clear(&c);
}

/* Nodes of two versions work together. */
static void test_what_a_newer_version_adds_is_passed_over(void **)
{
	struct mk_jid *pda = jid("a@b/c");
	struct copy c = { 0 };

	assert_int_equal(copy_read(&c, MK_STR("z 3 5\nkeyvalueh 1 0 more\n8c 5 10\na@b/c3 4 0 0 x\n")), 0);
	assert_int_equal(c.most, 8);
	assert_string_equal(copy_client(&c, pda)->nick, "x");
	copy_clear(&c);
	mk_jid_unref(&pda);
}

static void test_nonsense_is_refused(void **)
{
	static const char *const wrong[] = { "x", "h", "h 1\n1", "h 1 0\n", "h 1 9\n1", "hh 1 0\n1",
		"h -1 0\n1", "h 99999999999 0\n", "h 1 0\nx", "c 0 0\n", "c 5 0\na@b/c", "c 5 9\na@b/c3 4 0 0 \n",
		"c 1 10\n/3 4 0 0 x\n", "m 1 0\n1", "m 1 8\n11 2 3 4", "g 1 0\n/", "r 1 0\n-" };
	struct copy c = { 0 };

	for (size_t k = 0; k < sizeof wrong / sizeof *wrong; k++)
		assert_int_equal(copy_read(&c, mk_strz(wrong[k])), -MK_EINVAL);
	copy_clear(&c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_all_of_a_room_arrives),
		cmocka_unit_test(test_copies_share_equal_presence),
		cmocka_unit_test(test_what_a_merge_needs_survives_being_passed_on),
		cmocka_unit_test(test_changed_nicknames_stay_until_they_are_settled),
		cmocka_unit_test(test_changes_follow),
		cmocka_unit_test(test_what_was_just_said_stays),
		cmocka_unit_test(test_what_a_newer_version_adds_is_passed_over),
		cmocka_unit_test(test_nonsense_is_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
