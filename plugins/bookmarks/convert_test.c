/*
 * convert_test.c - bookmarks of XEP-0048 and XEP-0402, there and back
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "convert.h"

static struct mk_arena *arena;

static int setup(void **)
{
	arena = mk_arena_new();
	return 0;
}

static int teardown(void **)
{
	mk_arena_free(&arena);
	return 0;
}

static struct mk_elem *xml(const char *z)
{
	struct mk_elem *e = NULL;

	assert_int_equal(mk_elem_read(arena, mk_strz(z), &e), 0);
	return e;
}

static void is(const struct mk_elem *e, const char *z)
{
	struct mk_str s = mk_elem_write(arena, e), wanted = mk_elem_write(arena, xml(z));

	assert_string_equal(mk_arena_strndup(arena, s.p, s.n), mk_arena_strndup(arena, wanted.p, wanted.n));
}

#define OLD "<conference xmlns='storage:bookmarks' name='The Play&apos;s the Thing' " \
	"autojoin='1' jid='ThePlay@conference.shakespeare.lit'><nick>JC</nick></conference>"

static void test_from_old_to_new(void **)
{
	is(convert_new(arena, xml(OLD), NULL), "<conference xmlns='urn:xmpp:bookmarks:1' "
		"name='The Play&apos;s the Thing' autojoin='true'><nick>JC</nick></conference>");
	assert_string_equal(convert_room(arena, xml(OLD)), "theplay@conference.shakespeare.lit");
	assert_null(convert_room(arena, xml("<conference xmlns='storage:bookmarks'/>")));
	assert_null(convert_room(arena, xml("<conference xmlns='storage:bookmarks' jid='a@b@c'/>")));
}

/* XEP-0402 3.4: clients preserve what they do not understand, and so do we. */
static void test_extensions_stay(void **)
{
	is(convert_new(arena, xml(OLD), xml("<conference xmlns='urn:xmpp:bookmarks:1' name='Before'>"
			"<extensions><state xmlns='urn:example' minimized='true'/></extensions></conference>")),
		"<conference xmlns='urn:xmpp:bookmarks:1' name='The Play&apos;s the Thing' autojoin='true'>"
		"<nick>JC</nick><extensions><state xmlns='urn:example' minimized='true'/></extensions>"
		"</conference>");
}

static void test_what_is_the_same(void **)
{
	struct mk_elem *a = convert_new(arena, xml(OLD), NULL);

	assert_true(convert_same(a, xml("<conference xmlns='urn:xmpp:bookmarks:1' autojoin='1' "
		"name='The Play&apos;s the Thing'><nick>JC</nick></conference>")));
	assert_false(convert_same(a, xml("<conference xmlns='urn:xmpp:bookmarks:1' autojoin='0' "
		"name='The Play&apos;s the Thing'><nick>JC</nick></conference>")));
	assert_false(convert_same(a, xml("<conference xmlns='urn:xmpp:bookmarks:1' autojoin='1' "
		"name='The Play&apos;s the Thing'><nick>Puck</nick></conference>")));
}

static void test_edits_leave_the_rest_of_the_storage(void **)
{
	struct bookmark b = { .room = "theplay@conference.shakespeare.lit",
		.conference = convert_new(arena, xml(OLD), NULL) };
	struct storage s;

	storage_init(&s, arena, xml("<storage xmlns='storage:bookmarks'>"
		"<conference jid='Gone@conference.shakespeare.lit'/><conference jid='irc.shakespeare.lit'/>"
		"<conference jid='ThePlay@conference.shakespeare.lit' minimize='1'><print>all</print>"
		"<password>x</password></conference><url url='http://x.example/'/></storage>"));
	storage_remove(&s, "gone@conference.shakespeare.lit");
	storage_set(&s, &b);
	is(s.elem, "<storage xmlns='storage:bookmarks'><conference jid='irc.shakespeare.lit'/>"
		"<conference jid='ThePlay@conference.shakespeare.lit' minimize='1' "
		"name='The Play&apos;s the Thing' autojoin='true'><nick>JC</nick><print>all</print>"
		"</conference><url url='http://x.example/'/></storage>");
	storage_remove(&s, NULL);
	assert_null(storage_find(&s, b.room));
	is(s.elem, "<storage xmlns='storage:bookmarks'><url url='http://x.example/'/></storage>");
	storage_fini(&s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_from_old_to_new, setup, teardown),
		cmocka_unit_test_setup_teardown(test_extensions_stay, setup, teardown),
		cmocka_unit_test_setup_teardown(test_what_is_the_same, setup, teardown),
		cmocka_unit_test_setup_teardown(test_edits_leave_the_rest_of_the_storage, setup, teardown),
	};
	return cmocka_run_group_tests_name("bookmarks/convert", tests, NULL, NULL);
}
