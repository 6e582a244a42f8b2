/*
 * upload/link_test.c - addresses that nobody can forge, names, types and ranges
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <cmocka.h>
#undef stop                    /* a macro of cmocka 2 */

#include "../lib/text/encode.h"
#include "link.h"

static const uint8_t secret[UPLOAD_SECRET] = "a secret that only tests know";
static const struct upload_slot slot = { .id = 0x123456789abcdef, .domain = "montague.tld",
	.user = "romeo", .name = "très cool.jpg", .type = "image/jpeg", .size = 23456, .until_ms = 1000,
	.expires_ms = 2000 };

static const char *path_of(struct mk_arena *a, const struct upload_slot *s)
{
	char key[UPLOAD_KEY];

	upload_key_write(secret, s->domain, s->id, key);
	assert_int_equal(strlen(key), UPLOAD_KEY - 1);
	return mk_arena_printf(a, "%s/%s/%s", s->domain, key, s->name);
}

static void test_a_slot_comes_back(void **)
{
	struct mk_arena *a = mk_arena_new();
	struct upload_slot s;

	assert_int_equal(upload_slot_read(a, secret, secret, path_of(a, &slot), upload_slot_write(a, secret,
		&slot),
		&s), 0);
	assert_true(s.id == slot.id && s.size == slot.size && s.until_ms == 1000 && s.expires_ms == 2000);
	assert_string_equal(s.domain, "montague.tld");
	assert_string_equal(s.user, "romeo");
	assert_string_equal(s.name, "très cool.jpg");
	assert_string_equal(s.type, "image/jpeg");
	mk_arena_free(&a);
}

/* Each byte of an address and of a slot matters. */
static void test_nothing_can_be_changed(void **)
{
	struct mk_arena *a = mk_arena_new();
	const char *path = path_of(a, &slot), *query = upload_slot_write(a, secret, &slot), *domain, *name;
	size_t named = strlen(path) - strlen(slot.name);
	struct upload_slot s;
	int64_t id;

	for (size_t i = 0; path[i] != '\0'; i++) {
		char *other = mk_arena_strdup(a, path);
		other[i] ^= 1;
		if (i < named)
			assert_true(upload_path_read(a, secret, other, &domain, &id, &name) < 0);
		assert_true(upload_slot_read(a, secret, secret, other, query, &s) < 0);
	}
	for (size_t i = 0; query[i] != '\0'; i++) {
		char *other = mk_arena_strdup(a, query);
		other[i] ^= 1;
		assert_true(upload_slot_read(a, secret, secret, path, other, &s) < 0);
	}
	assert_true(upload_slot_read(a, secret, secret, path, "", &s) < 0);
	assert_true(upload_slot_read(a, (const uint8_t[UPLOAD_SECRET]){ 1 }, secret, path, query, &s) < 0);
	assert_true(upload_slot_read(a, secret, (const uint8_t[UPLOAD_SECRET]){ 1 }, path, query, &s) < 0);
	mk_arena_free(&a);
}

/* Slots that the previous release has given out stay valid. */
static void test_a_slot_in_other_spellings(void **)
{
	static const char *const types[] = { "image%2Fsvg%2Bxml%3B%20a%3Db", "image/svg+xml;%20a=b",
		"image%2fsvg%2bxml%3b+a%3db" };
	struct mk_arena *a = mk_arena_new();
	struct upload_slot given = slot, s;
	const char *signature;

	given.type = "image/svg+xml; a=b";
	signature = strstr(upload_slot_write(a, secret, &given), "signature=");
	assert_string_equal(signature, "signature=91d947beff06cd4b899d7fd5ce9bc907");
	for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
		assert_int_equal(upload_slot_read(a, secret, secret, path_of(a, &given), mk_arena_printf(a,
			"expires=2000&%s&size=23456&type=%s&until=1000&user=%%72omeo", signature, types[i]), &s), 0);
		assert_string_equal(s.type, given.type);
	}
	mk_arena_free(&a);
}

static void test_type_parameters(void **)
{
	static const struct { const char *type, *field; } sent[] = {
		{ "video/webm; codecs=\"vp8, opus\"", "video/webm; codecs=\"vp8, opus\"" },
		{ "video/webm;codecs=vp8,opus;a=b", "video/webm;codecs=\"vp8,opus\";a=b" },
		{ "image/png; a=\"\\\";\" ; b=c, text/html", "image/png; a=\"\\\";\"; b=\"c, text/html\"" },
		{ "image/png;,text/html", "image/png" },
		{ "image/png; a=\"b\", text/html", "image/png; a=\"b\"" },
		{ "image/png; a=\"b, text/html\\", "image/png" },
	};
	struct mk_arena *a = mk_arena_new();

	for (size_t i = 0; i < sizeof sent / sizeof *sent; i++) {
		assert_true(upload_type_ok(sent[i].type));
		assert_string_equal(upload_type_field(a, sent[i].type), sent[i].field);
	}
	assert_false(upload_type_ok("image/png, text/html") || upload_type_ok("audio/x\"; a=\",text/html\""));
	assert_true(upload_type_eq("audio/ogg; codecs=opus", "Audio/OGG;codecs=opus"));
	assert_true(upload_type_eq("text/plain", "text/plain; charset=utf-8"));
	assert_false(upload_type_eq("text/plain", "text/plainer") || upload_type_eq("text/plain", "text/html"));
	mk_arena_free(&a);
}

static void test_names(void **)
{
	struct mk_arena *a = mk_arena_new();
	char longest[400];

	assert_string_equal(upload_name_clean(a, "très cool.jpg"), "très cool.jpg");
	assert_string_equal(upload_name_clean(a, "../a\\b\n.txt"), ".._a_b_.txt");
	assert_string_equal(upload_name_clean(a, ".."), "file");
	assert_string_equal(upload_name_clean(a, ""), "file");
	assert_string_equal(url_encode(a, "très cool.jpg"), "tr%C3%A8s%20cool.jpg");
	/* The cut would be within a character. */
	memset(longest, 'x', sizeof longest);
	snprintf(longest + sizeof longest - 5, 5, ".png");
	longest[143] = (char)0xc3;
	longest[144] = (char)0xa9;
	assert_true(strlen(upload_name_clean(a, longest)) <= UPLOAD_NAME_MAX);
	assert_non_null(strstr(upload_name_clean(a, longest), ".png"));
	assert_true(mk_utf8_valid(upload_name_clean(a, longest), strlen(upload_name_clean(a, longest))));
	mk_arena_free(&a);
}

static void test_types(void **)
{
	static const char *const list[] = { "image/*", "text/plain" };

	assert_true(upload_type_ok("image/png") && upload_type_ok("text/plain; charset=utf-8"));
	assert_false(upload_type_ok("image") || upload_type_ok("/png") || upload_type_ok("a/b\r\nc: d"));
	assert_true(upload_type_is("IMAGE/png", list, 2) && upload_type_is("text/plain;charset=utf-8", list, 2));
	assert_false(upload_type_is("imagery/png", list, 2) || upload_type_is("text/plainer", list, 2) ||
		upload_type_is("image/", list, 2) || upload_type_is("", list, 2));
	assert_true(upload_type_is("", NULL, 0));
	assert_true(upload_type_is_shown("image/jpeg") && upload_type_is_shown("video/mp4"));
	assert_false(upload_type_is_shown("image/svg+xml") || upload_type_is_shown("text/html") ||
		upload_type_is_shown("application/pdf"));
}

static const struct { const char *field; enum upload_range r; int64_t from, n; } ranges[] = {
	{ NULL, UPLOAD_ALL, 0, 1000 },
	/* RFC 9110 14.1.2 and 14.2 */
	{ "bytes=0-499", UPLOAD_PART, 0, 500 },
	{ "bytes=500-999", UPLOAD_PART, 500, 500 },
	{ "bytes=-500", UPLOAD_PART, 500, 500 },
	{ "bytes=950-", UPLOAD_PART, 950, 50 },
	{ "bytes=0-0", UPLOAD_PART, 0, 1 },
	{ "bytes=0-99999", UPLOAD_PART, 0, 1000 },
	{ "bytes=-99999", UPLOAD_PART, 0, 1000 },
	{ "bytes=1000-", UPLOAD_OUTSIDE, 0, 1000 },
	{ "bytes=-0", UPLOAD_OUTSIDE, 0, 1000 },
	{ "bytes=0-0,-1", UPLOAD_ALL, 0, 1000 },
	{ "bytes=5-4", UPLOAD_ALL, 0, 1000 },
	{ "bytes=", UPLOAD_ALL, 0, 1000 },
	{ "bytes=-", UPLOAD_ALL, 0, 1000 },
	{ "bytes=a-b", UPLOAD_ALL, 0, 1000 },
	{ "lines=1-2", UPLOAD_ALL, 0, 1000 },
};

static void test_ranges(void **)
{
	for (size_t i = 0; i < sizeof ranges / sizeof *ranges; i++) {
		int64_t from, n;
		enum upload_range r = upload_range_read(ranges[i].field, 1000, &from, &n);
		if (r != ranges[i].r || from != ranges[i].from || n != ranges[i].n)
			fail_msg("%s: %d %lld %lld", ranges[i].field, r, (long long)from, (long long)n);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_a_slot_comes_back),
		cmocka_unit_test(test_nothing_can_be_changed), cmocka_unit_test(test_names),
		cmocka_unit_test(test_a_slot_in_other_spellings), cmocka_unit_test(test_type_parameters),
		cmocka_unit_test(test_types), cmocka_unit_test(test_ranges) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
