/*
 * posh/document_test.c - the documents of RFC 7711, and broken ones
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "posh.h"

static struct mk_arena *arena;
static const char *read_text(const char *text, struct document *d)
{
	return document_read(arena, mk_strz(text), d);
}

/* 3.1; a JSON text can't have the line break that the example shows. */
static void test_fingerprints(void **)
{
	struct document d;

	assert_null(read_text("{\"fingerprints\": [{"
		"\"sha-256\": \"4/mggdlVx8A3pvHAWW5sD+qJyMtUHgiRuPjVC48N0XQ\","
		"\"sha-512\": \"25N+1hB2Vo42l9lSGqw+n3BKFhDHsyork8ou+D9B43TXeJ1J81mdQEDqm39oR/EHkPBDDG1y5+AG94Kec0xVqA"
		"==\", \"sha-1\": \"x\"}, {"
		"\"sha-256\": \"otyLADSKjRDjVpj8X7/hmCAD5C7Qe+PedcmYV7cUncE=\"}], \"expires\": 806400}", &d));
	assert_int_equal(d.n, 3);
	assert_int_equal(d.expires, 806400);
	assert_null(d.url);
	assert_int_equal(d.certificate[0].matching, 1);
	assert_int_equal(d.certificate[0].data.n, 32);
	assert_memory_equal(d.certificate[0].data.p, "\xe3\xf9\xa0\x81", 4);
	assert_int_equal(d.certificate[1].matching, 2);
	assert_int_equal(d.certificate[1].data.n, 64);
}

/* 3.2 */
static void test_a_reference(void **)
{
	struct document d;

	assert_null(read_text("{\"url\":\"https://hosting.example.net/.well-known/posh/spice.json\","
		"\"expires\":86400}", &d));
	assert_string_equal(d.url, "https://hosting.example.net/.well-known/posh/spice.json");
	assert_int_equal(d.expires, 86400);
	assert_int_equal(d.n, 0);
}

static void test_what_is_wrong(void **)
{
	static const char *const texts[] = { "", "<html/>", "[]", "{}", "{\"expires\": 10}",
		"{\"url\": \"https://a.example/\"}", "{\"url\": \"https://a.example/\", \"expires\": 0}",
		"{\"url\": \"https://a.example/\", \"expires\": -1}",
		"{\"url\": \"https://a.example/\", \"expires\": 10, \"fingerprints\": []}",
		"{\"expires\": 10, \"fingerprints\": []}", "{\"expires\": 10, \"fingerprints\": {\"sha-256\": 1}}",
		"{\"expires\": 10, \"fingerprints\": [{\"sha-256\": \"4/mggdlVx8A=\"}]}",
		"{\"expires\": 10, \"fingerprints\": [{\"sha-256\": \"?\"}, 1, null]}" };
	struct document d;

	for (size_t k = 0; k < sizeof texts / sizeof *texts; k++)
		assert_non_null(read_text(texts[k], &d));
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_fingerprints),
		cmocka_unit_test(test_a_reference), cmocka_unit_test(test_what_is_wrong) };
	int r;

	arena = mk_arena_new();
	r = cmocka_run_group_tests(tests, NULL, NULL);
	mk_arena_free(&arena);
	return r;
}
