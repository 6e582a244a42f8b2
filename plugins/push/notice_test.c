/*
 * push/notice_test.c - what is worth a notification, and what an app server's answers mean
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <cmocka.h>
#undef stop                    /* a macro of cmocka 2 */

#include "notice.h"

#define BODY "<body>a</body>"
#define FROM(jid, type, inner) "<message xmlns='jabber:client' from='" jid "' type='" type "'>" inner "</message>"
#define CHAT(inner) FROM("romeo@montague.lit/a", "chat", inner)
#define ROOM(jid, inner) FROM(jid "/nurse", "groupchat", inner)
#define ERROR(type, condition) "<iq xmlns='jabber:client' type='error' id='1'><error type='" type "'><" condition \
	" xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>"

static struct mk_stanza *stanza(struct mk_arena *a, const char *xml)
{
	struct mk_stanza *s;
	struct mk_elem *e;

	assert_int_equal(mk_elem_read(a, mk_strz(xml), &e), 0);
	assert_int_equal(mk_stanza_from_elem(e, &s), 0);
	return s;
}

static void test_what_is_notable(void **)
{
	static const struct { const char *xml; bool is; } rows[] = {
		{ CHAT(BODY), true },
		{ CHAT("<body/>"), false },
		{ CHAT("<composing xmlns='http://jabber.org/protocol/chatstates'/>"), false },
		{ CHAT("<encrypted xmlns='eu.siacs.conversations.axolotl'/>"), true },
		{ CHAT("<propose xmlns='urn:xmpp:jingle-message:0' id='1'/>"), true },
		{ CHAT(BODY "<no-store xmlns='urn:xmpp:hints'/>"), false },
		{ CHAT(BODY "<no-copy xmlns='urn:xmpp:hints'/>"), true },
		{ CHAT("<x xmlns='jabber:x:conference' jid='coven@chat'/>"), true },
		{ CHAT("<x xmlns='http://jabber.org/protocol/muc#user'><invite/></x>"), true },
		{ CHAT("<x xmlns='http://jabber.org/protocol/muc#user'><decline/></x>"), false },
		{ CHAT("<openpgp xmlns='urn:xmpp:openpgp:0'>a</openpgp>"), true },
		{ CHAT("<x xmlns='jabber:x:encrypted'>a</x>"), true },
		{ CHAT("<encryption xmlns='urn:xmpp:eme:0' namespace='urn:example'/>"), true },
		{ CHAT("<encrypted xmlns='urn:xmpp:omemo:2'><header><keys/></header><payload/></encrypted>"),
			true },
		{ CHAT("<encrypted xmlns='urn:xmpp:omemo:2'><header><keys/></header></encrypted>"), false },
		{ CHAT(BODY "<apply-to xmlns='urn:xmpp:fasten:0'>"
			"<retract xmlns='urn:xmpp:message-retract:0'/></apply-to>"), false },
		{ FROM("coven@chat", "groupchat", BODY "<x xmlns='http://jabber.org/protocol/muc#user'>"
			"<status code='100'/></x>"), false },
		{ FROM("a@b", "headline", BODY), false },
		{ FROM("a@b", "error", BODY), false },
		{ ROOM("coven@chat.shakespeare.lit", BODY), true },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		struct mk_arena *a = mk_arena_new();
		struct mk_stanza *s = stanza(a, rows[i].xml);
		if (push_is_notable(s) != rows[i].is)
			fail_msg("%s", rows[i].xml);
		mk_stanza_unref(&s);
		mk_arena_free(&a);
	}
}

static void test_filters(void **)
{
	static const char enable[] = "<enable xmlns='urn:xmpp:push:0' jid='push.example' node='n'>"
		"<muted xmlns='tigase:push:filter:muted:0'><item jid='Tybalt@capulet.lit'/><item/></muted>"
		"<groupchat xmlns='tigase:push:filter:groupchat:0'>"
		"<room jid='loud@chat' allow='always'/><room jid='quiet@chat' allow='never'/>"
		"<room jid='forres@chat' allow='mentioned' nick='Juliet'/></groupchat></enable>";
	static const struct { const char *xml; bool is; } rows[] = {
		{ CHAT(BODY), true },
		{ FROM("tybalt@capulet.lit/street", "chat", BODY), false },
		{ ROOM("loud@chat", BODY), true },
		{ ROOM("quiet@chat", BODY), false },
		{ ROOM("other@chat", BODY), true },
		{ ROOM("forres@chat", BODY), false },
		{ ROOM("forres@chat", "<body>juliet: come</body>"), true },
		{ ROOM("forres@chat", "<body>Julietta: come</body>"), false },
		{ ROOM("forres@chat", BODY "<reference xmlns='urn:xmpp:reference:0' type='mention' "
			"uri='xmpp:juliet@capulet.lit'/>"), true },
		{ ROOM("forres@chat", BODY "<reference xmlns='urn:xmpp:reference:0' type='mention' "
			"uri='xmpp:forres@chat/Juliet'/>"), true },
		{ ROOM("forres@chat", BODY "<reference xmlns='urn:xmpp:reference:0' type='mention' "
			"uri='xmpp:nurse@capulet.lit'/>"), false },
	};
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *e;
	struct mk_jid *juliet;

	assert_int_equal(mk_elem_read(a, mk_strz(enable), &e), 0);
	assert_int_equal(mk_jid_parsez("juliet@capulet.lit", &juliet), 0);
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		struct mk_stanza *s = stanza(a, rows[i].xml);
		if (push_passes(e, NULL, s, juliet) != rows[i].is)
			fail_msg("%s", rows[i].xml);
		mk_stanza_unref(&s);
	}
	mk_jid_unref(&juliet);
	mk_arena_free(&a);
}

#define NOTIFY(inner) "<notify xmlns='urn:xmpp:notification-settings:1'>" inner "</notify>"

/* XEP-0492 2, 3 */
static void test_settings_for_chats(void **)
{
	static const struct { const char *xml; enum chat_when when; } rows[] = {
		{ NOTIFY("<never/>"), CHAT_NEVER }, { NOTIFY("<always/>"), CHAT_ALWAYS }, { NOTIFY(""), CHAT_ALWAYS },
		{ NOTIFY("<never identity-category='client' identity-type='pc'/>"
			"<on-mention identity-category='client' identity-type='phone'/>"
			"<on-mention identity-category='gateway'/><always/>"), CHAT_MENTIONED },
		{ NOTIFY("<always/><never identity-category='client'/>"), CHAT_NEVER },
		{ NOTIFY("<never identity-category='client'/><always identity-category='client' "
			"identity-type='phone'/>"), CHAT_ALWAYS },
	};
	struct mk_arena *a = mk_arena_new();
	struct mk_stanza *s = stanza(a, ROOM("forres@chat", "<body>juliet: come</body>"));
	struct mk_elem *e, *enable = mk_elem_new(a, "enable", "urn:xmpp:push:0");
	struct chat chat = { .when = CHAT_MENTIONED, .nick = "Juliet" };
	struct mk_jid *juliet;

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		assert_int_equal(mk_elem_read(a, mk_strz(rows[i].xml), &e), 0);
		if (chat_when(e) != rows[i].when)
			fail_msg("%s", rows[i].xml);
	}
	assert_int_equal(mk_jid_parsez("juliet@capulet.lit", &juliet), 0);
	assert_true(push_passes(enable, &chat, s, juliet));
	chat.nick = "Nurse";
	assert_false(push_passes(enable, &chat, s, juliet));
	chat.when = CHAT_NEVER;
	assert_false(push_passes(enable, &chat, s, juliet));
	mk_jid_unref(&juliet);
	mk_stanza_unref(&s);
	mk_arena_free(&a);
}

static void test_errors_that_end_it(void **)
{
	static const struct { const char *xml; bool is; } rows[] = {
		{ ERROR("cancel", "item-not-found"), true },
		{ ERROR("auth", "forbidden"), true },
		{ ERROR("wait", "item-not-found"), false },
		{ ERROR("cancel", "remote-server-not-found"), false },
		{ ERROR("cancel", "bad-request"), false },
		{ ERROR("modify", "bad-request"), false },
		{ ERROR("cancel", "policy-violation"), false },
		{ ERROR("wait", "resource-constraint"), false },
		{ "<iq xmlns='jabber:client' type='result' id='1'/>", false },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		struct mk_arena *a = mk_arena_new();
		struct mk_stanza *s = stanza(a, rows[i].xml);
		if (push_is_over(s) != rows[i].is)
			fail_msg("%s", rows[i].xml);
		mk_stanza_unref(&s);
		mk_arena_free(&a);
	}
}

static void test_a_service_that_stops(void **)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_stanza *s = stanza(a, "<message xmlns='jabber:client' from='push-5.client.example'>"
		"<pubsub xmlns='http://jabber.org/protocol/pubsub' node='yxs32uqsflafdk3iuqo'>"
		"<affiliation jid='user@example.com' affiliation='none'/></pubsub></message>");
	const char *node = NULL;

	assert_true(push_is_stopped(s, &node));
	assert_string_equal(node, "yxs32uqsflafdk3iuqo");
	mk_stanza_unref(&s);
	s = stanza(a, CHAT(BODY));
	assert_false(push_is_stopped(s, &node));
	mk_stanza_unref(&s);
	mk_arena_free(&a);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_what_is_notable),
		cmocka_unit_test(test_filters), cmocka_unit_test(test_settings_for_chats),
		cmocka_unit_test(test_errors_that_end_it),
		cmocka_unit_test(test_a_service_that_stops) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
