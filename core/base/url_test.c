/*
 * base/url_test.c - URLs that parse, and those that could be read in two ways
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <meerkat/url.h>

static void test_parts(void **)
{
	static const struct { const char *text, *host; int port; bool https, userinfo, loopback; } cases[] = {
		{ "https://example.org", "example.org", 443, true, false, false },
		{ "HTTP://LocalHost:/a@b", "LocalHost", 80, false, false, true },
		{ "http://[::1]:8080?x=y", "[::1]", 8080, false, false, true },
		{ "http://localhost:80@example.org/", "example.org", 80, false, true, false },
		{ "http://127.0.0.1.example.org#@localhost", "127.0.0.1.example.org", 80, false, false, false },
		{ "https://b\xc3\xbc" "cher.example:65535/", "b\xc3\xbc" "cher.example", 65535, true, false, false },
	};
	struct mk_url u;

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		assert_int_equal(mk_url_parse(cases[i].text, &u), 0);
		assert_true(mk_str_eqz(u.host, cases[i].host));
		assert_int_equal(u.port, cases[i].port);
		assert_int_equal(u.is_https, cases[i].https);
		assert_int_equal(u.has_userinfo, cases[i].userinfo);
		assert_int_equal(u.is_loopback, cases[i].loopback);
		assert_int_equal(mk_url_check(cases[i].text) != NULL, cases[i].userinfo);
	}
}

static void test_malformed(void **)
{
	static const char *const texts[] = { "", "example.org", "ftp://example.org/", "http://", "http:///a",
		"http://:80", "http://a:0", "http://a:65536", "http://a:8x", "http://a b/", "http://a/\r\nX: y",
		"http://[::1", "http://[]/", "http://[::1]x", "http://a@b@c/", "http://localhost\\.example.org" };
	struct mk_url u;

	for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
		assert_int_equal(mk_url_parse(texts[i], &u), -MK_EINVAL);
		assert_non_null(mk_url_check(texts[i]));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_parts), cmocka_unit_test(test_malformed) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
