/*
 * caps_test.c - hashes of the XEPs' own examples, and the cache of what they stand for
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <cmocka.h>

#include "hash.h"
#include "known.h"

#define INFO "<query xmlns='" NS_INFO "'>"

/* XEP-0115 5.2 and 5.3. */
static const char exodus[] = INFO
	"<identity category='client' name='Exodus 0.9.1' type='pc'/>"
	"<feature var='http://jabber.org/protocol/caps'/>"
	"<feature var='http://jabber.org/protocol/disco#info'/>"
	"<feature var='http://jabber.org/protocol/disco#items'/>"
	"<feature var='http://jabber.org/protocol/muc'/></query>";
static const char psi[] = INFO
	"<identity xml:lang='en' category='client' name='Psi 0.11' type='pc'/>"
	"<identity xml:lang='el' category='client' name='\u03a8 0.11' type='pc'/>"
	"<feature var='http://jabber.org/protocol/muc'/>"
	"<feature var='http://jabber.org/protocol/caps'/>"
	"<feature var='http://jabber.org/protocol/disco#info'/>"
	"<feature var='http://jabber.org/protocol/disco#items'/>"
	"<x xmlns='jabber:x:data' type='result'>"
	"<field var='FORM_TYPE' type='hidden'><value>urn:xmpp:dataforms:softwareinfo</value></field>"
	"<field var='os'><value>Mac</value></field>"
	"<field var='ip_version' type='text-multi'><value>ipv6</value><value>ipv4</value></field>"
	"<field var='os_version'><value>10.5.1</value></field>"
	"<field var='software'><value>Psi</value></field>"
	"<field var='software_version'><value>0.11</value></field></x></query>";

/* XEP-0390 4.5. */
static const char bombus[] =
	"<query xmlns='http://jabber.org/protocol/disco#info'>"
	"<identity category='client' name='BombusMod' type='mobile'/>"
	"<feature var='http://jabber.org/protocol/si'/>"
	"<feature var='http://jabber.org/protocol/bytestreams'/>"
	"<feature var='http://jabber.org/protocol/chatstates'/>"
	"<feature var='http://jabber.org/protocol/disco#info'/>"
	"<feature var='http://jabber.org/protocol/disco#items'/>"
	"<feature var='urn:xmpp:ping'/>"
	"<feature var='jabber:iq:time'/>"
	"<feature var='jabber:iq:privacy'/>"
	"<feature var='jabber:iq:version'/>"
	"<feature var='http://jabber.org/protocol/rosterx'/>"
	"<feature var='urn:xmpp:time'/>"
	"<feature var='jabber:x:oob'/>"
	"<feature var='http://jabber.org/protocol/ibb'/>"
	"<feature var='http://jabber.org/protocol/si/profile/file-transfer'/>"
	"<feature var='urn:xmpp:receipts'/>"
	"<feature var='jabber:iq:roster'/>"
	"<feature var='jabber:iq:last'/>"
	"</query>";
static const char tkabber[] =
	"<query xmlns='http://jabber.org/protocol/disco#info'>"
	"<identity category='client' name='Tkabber' type='pc' xml:lang='en'/>"
	"<identity category='client' name='Ткаббер' type='pc' xml:lang='ru'/>"
	"<feature var='games:board'/>"
	"<feature var='http://jabber.org/protocol/activity'/>"
	"<feature var='http://jabber.org/protocol/activity+notify'/>"
	"<feature var='http://jabber.org/protocol/bytestreams'/>"
	"<feature var='http://jabber.org/protocol/chatstates'/>"
	"<feature var='http://jabber.org/protocol/commands'/>"
	"<feature var='http://jabber.org/protocol/disco#info'/>"
	"<feature var='http://jabber.org/protocol/disco#items'/>"
	"<feature var='http://jabber.org/protocol/evil'/>"
	"<feature var='http://jabber.org/protocol/feature-neg'/>"
	"<feature var='http://jabber.org/protocol/geoloc'/>"
	"<feature var='http://jabber.org/protocol/geoloc+notify'/>"
	"<feature var='http://jabber.org/protocol/ibb'/>"
	"<feature var='http://jabber.org/protocol/iqibb'/>"
	"<feature var='http://jabber.org/protocol/mood'/>"
	"<feature var='http://jabber.org/protocol/mood+notify'/>"
	"<feature var='http://jabber.org/protocol/rosterx'/>"
	"<feature var='http://jabber.org/protocol/si'/>"
	"<feature var='http://jabber.org/protocol/si/profile/file-transfer'/>"
	"<feature var='http://jabber.org/protocol/tune'/>"
	"<feature var='http://www.facebook.com/xmpp/messages'/>"
	"<feature var='http://www.xmpp.org/extensions/xep-0084.html#ns-metadata+notify'/>"
	"<feature var='jabber:iq:avatar'/>"
	"<feature var='jabber:iq:browse'/>"
	"<feature var='jabber:iq:dtcp'/>"
	"<feature var='jabber:iq:filexfer'/>"
	"<feature var='jabber:iq:ibb'/>"
	"<feature var='jabber:iq:inband'/>"
	"<feature var='jabber:iq:jidlink'/>"
	"<feature var='jabber:iq:last'/>"
	"<feature var='jabber:iq:oob'/>"
	"<feature var='jabber:iq:privacy'/>"
	"<feature var='jabber:iq:roster'/>"
	"<feature var='jabber:iq:time'/>"
	"<feature var='jabber:iq:version'/>"
	"<feature var='jabber:x:data'/>"
	"<feature var='jabber:x:event'/>"
	"<feature var='jabber:x:oob'/>"
	"<feature var='urn:xmpp:avatar:metadata+notify'/>"
	"<feature var='urn:xmpp:ping'/>"
	"<feature var='urn:xmpp:receipts'/>"
	"<feature var='urn:xmpp:time'/>"
	"<x xmlns='jabber:x:data' type='result'>"
	"<field type='hidden' var='FORM_TYPE'>"
	"<value>urn:xmpp:dataforms:softwareinfo</value>"
	"</field>"
	"<field var='software'>"
	"<value>Tkabber</value>"
	"</field>"
	"<field var='software_version'>"
	"<value>0.11.1-svn-20111216-mod (Tcl/Tk 8.6b2)</value>"
	"</field>"
	"<field var='os'>"
	"<value>Windows</value>"
	"</field>"
	"<field var='os_version'>"
	"<value>XP</value>"
	"</field>"
	"</x>"
	"</query>";

static struct mk_str hashed(struct mk_arena *a, int version, const char *xml, const char *lang)
{
	struct mk_elem *e = NULL;
	struct mk_str text = { NULL, 0 };

	assert_int_equal(mk_elem_read(a, mk_strz(xml), &e), 0);
	return hash_text(a, version, e, lang, &text) < 0 ? MK_STR_NONE : text;
}

static void test_examples_of_the_xeps(void **)
{
	static const struct { int version; const char *xml, *algo, *hash; } cases[] = {
		{ 1, exodus, "sha-1", "QgayPKawpkPSDYmwT/WM94uAlu0=" },
		{ 1, psi, "sha-1", "q07IKJEyjvHSyhy//CH0CxmKi8w=" },
		{ 2, bombus, "sha-256", "kzBZbkqJ3ADrj7v08reD1qcWUwNGHaidNUgD7nHpiw8=" },
		{ 2, bombus, "sha3-256", "79mdYAfU9rEdTOcWDO7UEAt6E56SUzk/g6TnqUeuD9Q=" },
		{ 2, tkabber, "sha-256", "u79ZroNJbdSWhdSp311mddz44oHHPsEBntQ5b1jqBSY=" },
		{ 2, tkabber, "sha3-256", "XpUJzLAc93258sMECZ3FJpebkzuyNXDzRNwQog8eycg=" },
	};
	char digest[CAPS_DIGEST];

	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		struct mk_arena *a = mk_arena_new();
		struct mk_str text = hashed(a, cases[k].version, cases[k].xml, NULL);
		assert_int_equal(hash_digest(mk_strz(cases[k].algo), text, digest), 0);
		assert_string_equal(digest, cases[k].hash);
		mk_arena_free(&a);
	}
	assert_int_equal(hash_digest(MK_STR("md5"), MK_STR("x"), digest), -MK_ENOENT);
}

static void test_an_inherited_language_counts(void **)
{
	struct mk_arena *a = mk_arena_new();

	assert_string_equal(hashed(a, 1, INFO "<identity category='a' type='b'/></query>", "de").p, "a/b/de/<");
	assert_string_equal(hashed(a, 1, INFO "<identity category='a' type='b'/></query>", NULL).p, "a/b//<");
	assert_string_equal(hashed(a, 2, INFO "<identity category='a' type='b'/></query>", "de").p,
		"\x1c" "a\x1f" "b\x1f" "de\x1f\x1f\x1e\x1c\x1c");
	mk_arena_free(&a);
}

#define FORM(type, field) "<x xmlns='jabber:x:data' type='result'>"                    \
	"<field var='FORM_TYPE'" type "><value>t</value></field>" field "</x>"
#define HIDDEN " type='hidden'"

/* XEP-0115 5.4 and XEP-0390 4.1. */
static void test_ill_formed_answers(void **)
{
	static const struct { const char *xml; bool first, second; } cases[] = {
		{ INFO "<feature var='a'/><feature var='a'/></query>", false, true },
		{ INFO "<identity category='a' type='b'/><identity category='a' type='b'/></query>", false, true },
		{ INFO FORM(HIDDEN, "") FORM(HIDDEN, "") "</query>", false, true },
		{ INFO FORM("", "") "</query>", true, false },
		{ INFO FORM(HIDDEN, "<item/>") "</query>", true, false },
		{ INFO "<other xmlns='urn:example'/></query>", true, false },
	};

	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		struct mk_arena *a = mk_arena_new();
		assert_int_equal(hashed(a, 1, cases[k].xml, NULL).p != NULL, cases[k].first);
		assert_int_equal(hashed(a, 2, cases[k].xml, NULL).p != NULL, cases[k].second);
		mk_arena_free(&a);
	}
}

static void count(void *arg, struct mk_str)
{
	++*(int *)arg;
}

static void test_features_are_found(void **)
{
	struct mk_arena *a = mk_arena_new();
	struct cache *c = cache_new(100);
	struct known *k = cache_get(c, MK_STR("x"), true), *again;
	int n = 0;

	assert_false(known_has_features(k));
	known_set(k, 2, hashed(a, 2, tkabber, NULL));
	assert_true(known_has(k, MK_STR("urn:xmpp:avatar:metadata+notify")));
	assert_true(known_has(k, MK_STR("games:board")));
	assert_true(known_has(k, MK_STR("urn:xmpp:time")));
	assert_false(known_has(k, MK_STR("urn:xmpp:tim")));
	assert_false(known_has(k, MK_STR("Tkabber")));
	known_each(k, MK_STR("+notify"), count, &n);
	assert_int_equal(n, 5);
	again = cache_get(c, MK_STR("x"), false);
	assert_ptr_equal(again, k);
	known_unref(&again);
	known_unref(&k);
	cache_free(&c);
	mk_arena_free(&a);
}

/* Both texts, and so both hashes, are the same: somebody hides a feature in the name of a form. */
static void test_nobody_can_answer_with_fewer_features(void **)
{
	static const char honest[] = INFO "<feature var='a'/><feature var='b'/><feature var='c'/></query>",
		forged[] = INFO "<feature var='a'/><x xmlns='jabber:x:data' type='result'>"
			"<field var='FORM_TYPE' type='hidden'><value>b</value></field><field var='c'/></x></query>";
	struct mk_arena *a = mk_arena_new();
	struct cache *c = cache_new(100);
	struct known *k = cache_get(c, MK_STR("x"), true);
	struct mk_str text = hashed(a, 1, forged, NULL);

	assert_true(mk_str_eq(text, hashed(a, 1, honest, NULL)));
	known_set(k, 1, text);
	assert_true(known_has(k, MK_STR("b")));
	assert_true(known_has(k, MK_STR("c")));
	known_unref(&k);
	cache_free(&c);
	mk_arena_free(&a);
}

static void test_the_cache_is_bounded(void **)
{
	struct cache *c = cache_new(80);
	struct known *first = cache_get(c, MK_STR("first"), true), *k;
	char key[32];
	int left = 0;

	for (int n = 0; n < 10000; n++) {
		k = cache_get(c, (struct mk_str){ key, (size_t)snprintf(key, sizeof key, "%d", n) }, true);
		known_unref(&k);
	}
	for (int n = 0; n < 10000; n++) {
		k = cache_get(c, (struct mk_str){ key, (size_t)snprintf(key, sizeof key, "%d", n) }, false);
		left += k != NULL;
		known_unref(&k);
	}
	assert_in_range(left, 40, 88);
	assert_null(cache_get(c, MK_STR("first"), false));
	/* Who refers to it still has it. */
	assert_string_equal(known_key(first).p, "first");
	known_unref(&first);
	cache_free(&c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_examples_of_the_xeps),
		cmocka_unit_test(test_an_inherited_language_counts),
		cmocka_unit_test(test_ill_formed_answers),
		cmocka_unit_test(test_features_are_found),
		cmocka_unit_test(test_nobody_can_answer_with_fewer_features),
		cmocka_unit_test(test_the_cache_is_bounded),
	};
	return cmocka_run_group_tests_name("caps", tests, NULL, NULL);
}
