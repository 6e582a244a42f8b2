/*
 * bosh/body_test.c - what is a <body/>, and what is in it
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "bosh.h"

#define XMLNS " xmlns='" NS_BOSH "'"

static struct mk_arena *arena;

static int read_body(const char *text, struct body *out)
{
	return body_read(arena, mk_strz(text), out);
}

static void test_the_payload_is_all_between_the_tags(void **)
{
	static const struct { const char *text, *payload; } good[] = {
		{ "<body rid='1'" XMLNS "/>", "" },
		{ "<body rid='1'" XMLNS "/>\r\n", "" },
		{ "<body rid='1'" XMLNS "></body>", "" },
		{ "<body rid='1'" XMLNS "><a/> <b>&lt;</b></body\t>\n", "<a/> <b>&lt;</b>" },
		{ " <?xml version='1.0'?> <body rid='1' a='>'" XMLNS ">x</body>", "x" },
		{ "<x:body rid=\"1\" xmlns:x='" NS_BOSH "'><body/></x:body>", "<body/>" },
		/* The stream's scanner refuses that. */
		{ "<body rid='1'" XMLNS "></body><body></body>", "</body><body>" },
	};
	struct body b;

	for (size_t k = 0; k < sizeof good / sizeof *good; k++) {
		assert_int_equal(read_body(good[k].text, &b), 0);
		assert_int_equal(b.rid, 1);
		assert_true(mk_str_eqz(b.payload, good[k].payload));
	}
}

static void test_attributes(void **)
{
	struct body b;

	assert_int_equal(read_body("<body rid='9007199254740991' sid='s' to='a&amp;b' hold='x' pause='0' "
		"type='terminate' xmpp:restart='true' xmlns:xmpp='urn:xmpp:xbosh' restart='false'"
		XMLNS "/>", &b), 0);
	assert_int_equal(b.rid, 9007199254740991);
	assert_string_equal(b.sid, "s");
	assert_string_equal(b.to, "a&b");
	assert_int_equal(b.hold, -1);
	assert_int_equal(b.wait, -1);
	assert_int_equal(b.pause, 0);
	assert_true(b.terminates && b.restarts);
	assert_null(b.key);
	assert_int_equal(read_body("<body rid='1' restart='true'" XMLNS "/>", &b), 0);
	assert_false(b.restarts || b.terminates);
}

static void test_what_is_none(void **)
{
	static const char *const bad[] = { "", " ", "<", "<>", "</>", "<b>", "<?xml", "<?xml ?>", "text",
		"<body rid='1'" XMLNS ">", "<body rid='1'" XMLNS "></>", "<body rid='1'" XMLNS ">></body",
		"<body rid='1'" XMLNS "></bod>", "<body rid='1'" XMLNS "></xbody>",
		"<body rid='1'" XMLNS "/>x", "<body rid='0'" XMLNS "/>", "<body" XMLNS "/>",
		"<body rid='1'/>", "<body rid='1' xmlns='x'/>", "<body rid='1' a='" XMLNS "/>",
		"<body rid='9007199254740992'" XMLNS "/>" };
	struct body b;

	for (size_t k = 0; k < sizeof bad / sizeof *bad; k++)
		assert_int_equal(read_body(bad[k], &b), -MK_EXML);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_payload_is_all_between_the_tags),
		cmocka_unit_test(test_attributes),
		cmocka_unit_test(test_what_is_none),
	};
	int r;

	arena = mk_arena_new();
	r = cmocka_run_group_tests(tests, NULL, NULL);
	mk_arena_free(&arena);
	return r;
}
