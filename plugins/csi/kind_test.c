/*
 * csi/kind_test.c - what waits, and what does not
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <cmocka.h>
#undef stop                    /* a macro of cmocka 2 */

#include "kind.h"

#define STATE "<composing xmlns='http://jabber.org/protocol/chatstates'/>"
#define COPY(inner) "<message xmlns='jabber:client'><received xmlns='urn:xmpp:carbons:2'>" \
	"<forwarded xmlns='urn:xmpp:forward:0'><message xmlns='jabber:client'>" inner \
	"</message></forwarded></received></message>"
#define EVENT(node) "<message xmlns='jabber:client' type='headline'>" \
	"<event xmlns='http://jabber.org/protocol/pubsub#event'><items node='" node "'/></event></message>"
#define MUC(code) "<presence xmlns='jabber:client'><x xmlns='http://jabber.org/protocol/muc#user'>" \
	"<item/><status code='" code "'/></x></presence>"
#define MESSAGE(inner) "<message xmlns='jabber:client' type='chat'>" inner "</message>"

static const struct { const char *xml; enum csi_kind kind; } rows[] = {
	{ MESSAGE(STATE "<x xmlns='http://jabber.org/protocol/muc#user'/>"), CSI_STATE },
	{ "<presence xmlns='jabber:client'/>", CSI_PRESENCE },
	{ "<presence xmlns='jabber:client' type='unavailable'/>", CSI_PRESENCE },
	{ "<presence xmlns='jabber:client' type='subscribe'/>", CSI_NOW },
	{ "<presence xmlns='jabber:client' type='error'/>", CSI_NOW },
	{ MUC("100"), CSI_PRESENCE },
	{ MUC("110"), CSI_NOW },
	{ MESSAGE(STATE), CSI_STATE },
	{ MESSAGE(STATE "<no-store xmlns='urn:xmpp:hints'/><thread>a</thread>"), CSI_STATE },
	{ MESSAGE(STATE "<body>a</body>"), CSI_NOW },
	{ MESSAGE("<body>a</body>" STATE), CSI_NOW },
	{ MESSAGE("<received xmlns='urn:xmpp:receipts' id='1'/>"), CSI_NOW },
	{ MESSAGE("<propose xmlns='urn:xmpp:jingle-message:0' id='1'/>"), CSI_NOW },
	{ MESSAGE(""), CSI_NOW },
	{ "<message xmlns='jabber:client' type='error'>" STATE "</message>", CSI_NOW },
	{ COPY(STATE), CSI_EVENT },
	{ COPY("<body>a</body>"), CSI_NOW },
	{ COPY(""), CSI_NOW },
	{ EVENT("urn:xmpp:avatar:metadata"), CSI_EVENT },
	{ EVENT("urn:xmpp:mds:displayed:0"), CSI_NOW },
	{ "<iq xmlns='jabber:client' type='get' id='1'/>", CSI_NOW },
	{ "<iq xmlns='jabber:client' type='result' id='1'/>", CSI_NOW },
};

static void test_kinds(void **)
{
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		struct mk_arena *a = mk_arena_new();
		struct mk_stanza *s;
		struct mk_elem *e;
		assert_int_equal(mk_elem_read(a, mk_strz(rows[i].xml), &e), 0);
		assert_int_equal(mk_stanza_from_elem(e, &s), 0);
		if (csi_kind(s) != rows[i].kind)
			fail_msg("%s: %d", rows[i].xml, csi_kind(s));
		mk_stanza_unref(&s);
		mk_arena_free(&a);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_kinds) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
