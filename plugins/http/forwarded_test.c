/*
 * http/forwarded_test.c - the examples of RFC 7239, and what a client may put before a proxy's entry
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "forwarded.h"

static const struct { bool has_parameters; const char *field, *hops; } cases[] = {
	{ true, "for=\"_gazonk\"", "?" },
	{ true, "For=\"[2001:db8:cafe::17]:4711\"", "2001:db8:cafe::17#4711" },
	{ true, "for=192.0.2.60;proto=http;by=203.0.113.43", "192.0.2.60" },
	{ true, "for=192.0.2.43,for=\"[2001:db8:cafe::17]\",for=unknown", "? 2001:db8:cafe::17 192.0.2.43" },
	{ true, "proto=https; for=\"192.0.2.43:_x\" , ,", "192.0.2.43" },
	{ true, "for=192.0.2.1, proto=https", "? 192.0.2.1" },
	{ true, "for=192.0.2.1;host=\"a\\\",for=10.0.0.1;for=10.0.0.2\"", "192.0.2.1" },
	{ true, "for=10.0.0.1;x=\", for=192.0.2.1", "192.0.2.1 ?" },
	{ false, "192.0.2.43, 2001:DB8:cafe::17", "2001:db8:cafe::17 192.0.2.43" },
	{ false, "192.0.2.1:50000,[::1]", "::1 192.0.2.1#50000" },
	{ false, "\", 192.0.2.1", "192.0.2.1 ?" },
	{ false, "example.org, 192.0.2.0/24, 192.0.2, [::1, [::1]x, unix:", "? ? ? ? ? ?" },
	{ false, " , ", "" },
};

static void test_hops_are_read_from_the_end(void **)
{
	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		struct mk_str list = mk_strz(cases[k].field);
		struct http_hop hop;
		char seen[200] = "";
		size_t n = 0;

		while (http_hop_pop(&list, cases[k].has_parameters, &hop)) {
			n += (size_t)snprintf(seen + n, sizeof seen - n, "%s%s", n > 0 ? " " : "",
				*hop.address != '\0' ? hop.address : "?");
			if (hop.port != 0)
				n += (size_t)snprintf(seen + n, sizeof seen - n, "#%u", hop.port);
		}
		assert_string_equal(seen, cases[k].hops);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_hops_are_read_from_the_end) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
