/*
 * http-client/address_test.c - public addresses and others; no connection is made
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <string.h>

#include "address.h"

static void test_public_addresses(void **)
{
	static const struct { const char *text; bool is; } rows[] = {
		{ "1.1.1.1", true }, { "127.0.0.1", false }, { "10.1.2.3", false }, { "172.31.0.1", false },
		{ "172.32.0.1", true }, { "192.168.0.1", false }, { "169.254.0.1", false }, { "0.0.0.0", false },
		{ "100.64.0.1", false }, { "224.0.0.1", false }, { "255.255.255.255", false },
		{ "2600::1", true }, { "::1", false }, { "::", false }, { "fe80::1", false }, { "fc00::1", false },
		{ "::ffff:127.0.0.1", false }, { "::ffff:1.1.1.1", true }, { "64:ff9b::7f00:1", false },
		{ "2002:7f00:1::", false }, { "2001:db8::1", false }, { "ff02::1", false },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		struct sockaddr_in6 six = { .sin6_family = AF_INET6 };
		struct sockaddr_in four = { .sin_family = AF_INET };
		bool is_six = strchr(rows[i].text, ':') != NULL;
		const void *at = is_six ? (const void *)&six : (const void *)&four;
		assert_int_equal(inet_pton(is_six ? AF_INET6 : AF_INET, rows[i].text,
			is_six ? (void *)&six.sin6_addr : (void *)&four.sin_addr), 1);
		if (address_is_public(at) != rows[i].is)
			fail_msg("%s", rows[i].text);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_public_addresses) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
