/*
 * xml/compact_test.c - compact stanzas and interned strings (meerkat/compact.h)
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <pthread.h>

#include <meerkat/compact.h>
#include <meerkat/svc/rooms.h>

#include "xml/stanza.h"

#define EVENT "<message xmlns='jabber:client' to='b@x.example/o&apos;k' from='a@x.example' type='headline' " \
	"id='i1' xml:lang='de'><event xmlns='urn:e'><item id='1'>1 &lt; 2</item></event><body>x</body></message>"

static struct mk_arena *arena;

static struct mk_stanza *stanza(const char *xml)
{
	struct mk_stanza *s = NULL;

	assert_int_equal(mk_stanza_read(mk_strz(xml), NULL, &s), 0);
	return s;
}

static struct mk_stanza *compact(const char *xml)
{
	struct mk_stanza *s = stanza(xml), *c = mk_stanza_compact(s);

	mk_stanza_unref(&s);
	assert_true(mk_stanza_is_compact(c));
	return c;
}

static void test_it_outlives_its_original_and_is_written_without_a_tree(void **)
{
	struct mk_stanza *s = stanza(EVENT), *c = mk_stanza_compact(s), *again = mk_stanza_compact(s);

	assert_ptr_equal(c, again);
	assert_int_equal(mk_stanza_uid(c), mk_stanza_uid(s));
	assert_int_equal(mk_stanza_time(c), mk_stanza_time(s));
	mk_stanza_unref(&s);
	assert_int_equal(mk_stanza_type(c), MK_TYPE_HEADLINE);
	assert_string_equal(mk_stanza_id(c), "i1");
	assert_string_equal(mk_stanza_lang(c), "de");
	assert_string_equal(mk_jid_full(mk_stanza_from(c)), "a@x.example");
	assert_string_equal(mk_stanza_write(arena, c).p, EVENT);
	assert_string_equal(mk_elem_write(arena, mk_stanza_copy_elem(arena, c)).p, EVENT);
	assert_null(mk_stanza_child(c, NULL, "urn:another"));
	assert_in_range(mk_stanza_bytes_now(c), 1, sizeof EVENT + sizeof *c);
	mk_stanza_unref(&c);
	mk_stanza_unref(&again);
}

static void test_a_presence_is_made_again_from_its_summary(void **)
{
	const char *xml = "<presence xmlns='jabber:client' from='r@x.example/n'><x xmlns='urn:e'/>"
		"</presence>";
	struct mk_stanza *c = compact(xml), *event = compact(EVENT);
	struct mk_stanza *again = mk_stanza_from_summary(mk_stanza_summary(c), mk_strz(xml), c->from,
		MK_STR_NONE);

	assert_int_equal(mk_stanza_summary(event), 0);
	assert_int_equal((uint32_t)mk_stanza_summary(c), 1 << 10);   /* other nodes rely on it */
	assert_string_equal(mk_stanza_write(arena, again).p, xml);
	assert_int_equal(mk_stanza_bytes(again), mk_stanza_bytes(c));
	assert_null(again->root);
	assert_non_null(mk_stanza_child(again, "x", "urn:e"));
	mk_stanza_unref(&again);
	mk_stanza_unref(&event);
	mk_stanza_unref(&c);
}

static void test_a_headline_is_made_again_from_its_summary(void **)
{
	const char *xml = "<message xmlns='jabber:client' from='a@x.example' type='headline' id='1'/>";
	struct mk_stanza *c = compact(xml);
	struct mk_stanza *again = mk_stanza_from_summary(mk_stanza_summary(c), mk_strz(xml), c->from,
		MK_STR("1"));

	assert_int_not_equal(mk_stanza_summary(c), 0);
	assert_true(again->type == c->type && again->match == c->match && again->flags == c->flags);
	assert_string_equal(mk_stanza_id(again), "1");
	assert_string_equal(mk_stanza_write(arena, again).p, xml);
	mk_stanza_unref(&again);
	mk_stanza_unref(&c);
}

static void test_the_tree_of_a_clone_ends_with_it(void **)
{
	struct mk_stanza *c = compact(EVENT), *clone = mk_stanza_clone(c), *again;
	size_t bytes = mk_stanza_bytes_now(c);

	assert_string_equal(mk_elem_write(arena, mk_stanza_elem(clone)).p, EVENT);
	assert_true(mk_stanza_bytes_now(clone) > bytes);
	assert_int_equal(mk_stanza_bytes(clone), mk_stanza_bytes(c));
	assert_int_equal(mk_stanza_bytes_now(c), bytes);
	again = mk_stanza_compact(clone);
	assert_int_equal(mk_stanza_bytes_now(again), bytes);
	assert_int_equal(mk_stanza_uid(again), mk_stanza_uid(c));
	mk_stanza_unref(&again);
	mk_stanza_unref(&clone);
	mk_stanza_unref(&c);
}

/* A guard must not miss a child because of the way in which its sender wrote the namespace. */
static void test_a_child_is_found_however_it_was_written(void **)
{
	static const struct { const char *child, *xmlns; } cases[] = {
		{ "<c xmlns='urn:c'/>", "urn:c" },
		{ "<c xmlns=\"urn:c\"/>", "urn:c" },
		{ "<c xmlns='ur&#110;:c'/>", "urn:c" },
		{ "<p:c xmlns:p='urn:c'/>", "urn:c" },
		{ "<c xmlns='urn:a&amp;b'/>", "urn:a&b" },
		{ "<c xmlns='urn:a&quot;b'/>", "urn:a\"b" },
		{ "<c xmlns=''/>", "" },
		{ "<c/>", "jabber:client" },
	};

	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		struct mk_stanza *c = compact(mk_arena_printf(arena,
			"<presence xmlns='jabber:client'>%s</presence>", cases[k].child));

		if (mk_stanza_child(c, "c", cases[k].xmlns) == NULL)
			fail_msg("%s is not found", cases[k].child);
		assert_null(mk_stanza_child(c, "d", cases[k].xmlns));
		mk_stanza_unref(&c);
	}
}

/* A collision in xmlns_bit would make each login parse the last items of all contacts. */
static void test_guards_do_not_parse_a_last_item(void **)
{
	static const char *const wanted[] = { "urn:xmpp:sid:0", "urn:xmpp:hints", "urn:xmpp:carbons:2",
		"urn:meerkat:pubsub", "http://jabber.org/protocol/muc#user", MK_NS_ROOM_NOTICE,
		"http://jabber.org/protocol/pubsub", "http://jabber.org/protocol/amp",
		"urn:xmpp:message-retract:1", "urn:xmpp:fasten:0", "urn:xmpp:jingle-message:0" };
	struct mk_stanza *c = compact("<message xmlns='jabber:client' type='headline'>"
		"<event xmlns='http://jabber.org/protocol/pubsub#event'/><delay xmlns='urn:xmpp:delay'/>"
		"</message>");

	for (size_t k = 0; k < sizeof wanted / sizeof *wanted; k++)
		assert_null(mk_stanza_child(c, NULL, wanted[k]));
	assert_null(c->root);
	mk_stanza_unref(&c);
}

static void test_text_is_read_with_another_sender(void **)
{
	struct mk_stanza *s = NULL;
	struct mk_jid *from;

	assert_int_equal(mk_jid_parsez("c@x.example/r", &from), 0);
	assert_int_equal(mk_stanza_read(MK_STR("<presence"), from, &s), -MK_EXML);
	assert_int_equal(mk_stanza_read(MK_STR("<other xmlns='jabber:client'/>"), from, &s), -MK_EINVAL);
	assert_null(s);
	assert_int_equal(mk_stanza_read(MK_STR(EVENT), from, &s), 0);
	assert_non_null(strstr(mk_stanza_write(arena, s).p, " from='c@x.example/r' type='headline'"));
	mk_stanza_unref(&s);
	mk_jid_unref(&from);
}

static void test_edits_do_not_reach_the_compact_form(void **)
{
	struct mk_stanza *s = stanza(EVENT), *c = mk_stanza_compact(s), *edited;

	mk_elem_add(mk_stanza_edit(&s)->root, "new", "urn:new");
	edited = mk_stanza_compact(s);
	assert_non_null(mk_stanza_child(edited, "new", "urn:new"));
	assert_string_equal(mk_stanza_write(arena, c).p, EVENT);
	/* Even its only holder gets a copy. */
	mk_elem_add(mk_stanza_edit(&c)->root, "new", "urn:new");
	assert_false(mk_stanza_is_compact(c));
	assert_string_equal(mk_stanza_write(arena, c).p, mk_stanza_write(arena, edited).p);
	mk_stanza_unref(&s);
	mk_stanza_unref(&c);
	mk_stanza_unref(&edited);
}

static void test_what_the_journal_protects_keeps_its_object(void **)
{
	struct mk_stanza *s = stanza("<message xmlns='jabber:client' type='chat'><body>x</body></message>");
	struct mk_stanza *c = mk_stanza_compact(s), *clone = mk_stanza_clone(c);

	assert_ptr_equal(c, s);
	assert_ptr_equal(clone, s);
	mk_stanza_unref(&s);
	mk_stanza_unref(&c);
	mk_stanza_unref(&clone);
}

static void *read_and_compact(void *c)
{
	const struct mk_elem *root = mk_stanza_elem(c);
	struct mk_stanza *again = mk_stanza_compact(c);
	const char *z = mk_intern(mk_strz(mk_elem_name(root)));

	mk_intern_release(&z);
	mk_stanza_unref(&again);
	return (void *)root;
}

static void test_threads_get_one_tree(void **)
{
	for (int round = 0; round < 20; round++) {
		struct mk_stanza *c = compact(EVENT);
		pthread_t threads[4];
		void *roots[4];

		for (int k = 0; k < 4; k++)
			assert_int_equal(pthread_create(&threads[k], NULL, read_and_compact, c), 0);
		for (int k = 0; k < 4; k++)
			pthread_join(threads[k], &roots[k]);
		for (int k = 0; k < 4; k++)
			assert_ptr_equal(roots[k], mk_stanza_elem(c));
		mk_stanza_unref(&c);
	}
}

static void test_equal_strings_are_one(void **)
{
	const char *a = mk_intern((struct mk_str){ "onetwo", 3 }), *b = mk_intern(MK_STR("one"));
	const char *other = mk_intern(MK_STR("onetwo")), *none = mk_intern(MK_STR_NONE);

	assert_ptr_equal(a, b);
	assert_null(none);
	mk_intern_release(&a);
	assert_null(a);
	assert_string_equal(b, "one");
	assert_string_equal(other, "onetwo");
	mk_intern_release(&b);
	mk_intern_release(&other);
	mk_intern_release(&none);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_it_outlives_its_original_and_is_written_without_a_tree),
		cmocka_unit_test(test_a_presence_is_made_again_from_its_summary),
		cmocka_unit_test(test_a_headline_is_made_again_from_its_summary),
		cmocka_unit_test(test_the_tree_of_a_clone_ends_with_it),
		cmocka_unit_test(test_a_child_is_found_however_it_was_written),
		cmocka_unit_test(test_guards_do_not_parse_a_last_item),
		cmocka_unit_test(test_text_is_read_with_another_sender),
		cmocka_unit_test(test_edits_do_not_reach_the_compact_form),
		cmocka_unit_test(test_what_the_journal_protects_keeps_its_object),
		cmocka_unit_test(test_threads_get_one_tree),
		cmocka_unit_test(test_equal_strings_are_one),
	};
	int r;

	arena = mk_arena_new();
	r = cmocka_run_group_tests(tests, NULL, NULL);
	mk_arena_free(&arena);
	mk_jid_thread_end();
	return r;
}
