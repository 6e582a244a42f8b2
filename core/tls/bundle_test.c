/*
 * bundle_test.c - the system's certificates, on systems that keep them elsewhere
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include <meerkat/server.h>

static const char *there;              /* the one file that can be read         */

int __wrap_access(const char *path, int mode);
int __wrap_access(const char *path, int)
{
	return there != NULL && strcmp(path, there) == 0 ? 0 : -1;
}

static void test_it_is_found_where_systems_have_it(void **)
{
	static const char *const systems[] = { "/etc/ssl/certs/ca-certificates.crt",
		"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/pki/tls/certs/ca-bundle.crt",
		"/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem" };

	for (size_t i = 0; i < sizeof systems / sizeof *systems; i++) {
		there = systems[i];
		assert_string_equal(mk_ca_bundle(), systems[i]);
	}
	there = NULL;
	assert_null(mk_ca_bundle());
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_it_is_found_where_systems_have_it),
	};
	return cmocka_run_group_tests_name("bundle", tests, NULL, NULL);
}
