/*
 * webpush/seal_test.c - the example of RFC 8291, keys, and where requests may go
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <cmocka.h>
#undef stop                    /* a macro of cmocka 2 */

#include <dlfcn.h>
#include <gnutls/abstract.h>
#include <meerkat/auth.h>

#include "post.h"
#include "seal.h"

/* RFC 8291 5 */
#define UA_PUBLIC  "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4"
#define AS_PUBLIC  "BP4z9KsN6nGRTbVYI_c7VJSPQTBtkgcy27mlmlMoZIIgDll6e3vCYLocInmYWAmS6TlzAC8wEqKK6PBru3jl7A8"
#define AS_PRIVATE "yfWPiYE-n46HLnH0KqZOF1fJJU3MYrct3AELtAQ-oRw"

static void test_the_example_of_rfc_8291(void **)
{
	static const char text[] = "When I grow up, I want to be a watermelon";
	uint8_t private[SEAL_PRIVATE], public[SEAL_PUBLIC], salt[SEAL_SALT], out[sizeof text - 1 + SEAL_MORE];
	struct mk_arena *a = mk_arena_new();
	struct seal_to to;

	assert_int_equal(seal_bytes(mk_strz(UA_PUBLIC), to.key, sizeof to.key), 0);
	assert_int_equal(seal_bytes(MK_STR("BTBZMqHH6r4Tts7J_aSIgg"), to.secret, sizeof to.secret), 0);
	assert_int_equal(seal_bytes(mk_strz(AS_PRIVATE), private, sizeof private), 0);
	assert_int_equal(seal_bytes(MK_STR("DGv6ra1nlYgDCS1FRnbzlw"), salt, sizeof salt), 0);
	seal_public(private, public);
	assert_string_equal(base64url(a, public, sizeof public), AS_PUBLIC);
	assert_int_equal(seal_write(&to, private, salt, mk_strz(text), out), 0);
	assert_string_equal(base64url(a, out, sizeof out),
		"DGv6ra1nlYgDCS1FRnbzlwAAEABBBP4z9KsN6nGRTbVYI_c7VJSPQTBtkgcy27mlmlMoZIIgDll6e3vCYLocInmY"
		"WAmS6TlzAC8wEqKK6PBru3jl7A_yl95bQpu6cVPTpK4Mqgkf1CXztLVBSt2Ks3oZwbuwXPXLWyouBWLVWGNWQexS"
		"gSxsj_Qulcy4a-fN");
	to.key[64] ^= 1;                       /* no point of the curve             */
	assert_int_equal(seal_write(&to, private, salt, mk_strz(text), out), -MK_EINVAL);
	mk_arena_free(&a);
}

static void test_base64(void **)
{
	uint8_t out[16];

	assert_int_equal(seal_bytes(MK_STR("BTBZMqHH6r4Tts7J_aSIgg=="), out, 16), 0);
	assert_int_equal(seal_bytes(MK_STR("BTBZMqHH6r4Tts7J_aSIg"), out, 16), -MK_EINVAL);
	assert_int_equal(seal_bytes(MK_STR("BTBZMqHH6r4Tts7J_aSIgggg"), out, 16), -MK_EINVAL);
	assert_int_equal(seal_bytes(MK_STR("BTBZMqHH6r4Tts7J aSIgg"), out, 16), -MK_EINVAL);
	assert_int_equal(seal_bytes(MK_STR_NONE, out, 16), -MK_EINVAL);
}

static void test_a_key_is_the_same_each_time(void **)
{
	/* Above the order of the curve, so that the next one is taken. */
	uint8_t seed[32], one[SEAL_PRIVATE], other[SEAL_PRIVATE];

	memset(seed, 0xff, sizeof seed);
	seal_private(seed, one);
	seal_private(seed, other);
	assert_memory_equal(one, other, sizeof one);
	assert_memory_not_equal(one, seed, sizeof one);
}

/* Debian builds GnuTLS without its FIPS mode. These two functions imitate that mode's rule for ECDSA. */
unsigned gnutls_fips140_mode_enabled(void) { return GNUTLS_FIPS140_STRICT; }

int gnutls_privkey_sign_data(gnutls_privkey_t key, gnutls_digest_algorithm_t hash, unsigned flags,
	const gnutls_datum_t *data, gnutls_datum_t *signature)
{
	__typeof__(gnutls_privkey_sign_data) *real = dlsym(RTLD_NEXT, "gnutls_privkey_sign_data");

	return flags & GNUTLS_PRIVKEY_FLAG_REPRODUCIBLE ? GNUTLS_E_INVALID_REQUEST
		: real(key, hash, flags, data, signature);
}

static void test_a_token_stays_the_same_in_fips_mode(void **)
{
	const uint8_t key[SEAL_PRIVATE] = { 1 }, other_key[SEAL_PRIVATE] = { 2 };
	struct mk_arena *a = mk_arena_new();
	const char *origin = "https://push.example", *contact = "mailto:a@example.org";
	const char *first = seal_authorization(a, key, origin, contact, 1);

	assert_non_null(first);
	assert_memory_not_equal(seal_authorization(a, other_key, origin, contact, 1), first,
		strcspn(first, ","));
	for (int until = 2; until < 300; until++) {
		assert_string_not_equal(strrchr(seal_authorization(a, key, origin, contact, until), '.'),
			strrchr(first, '.'));
		assert_string_equal(seal_authorization(a, key, origin, contact, 1), first);
	}
	mk_arena_free(&a);
}

static void test_origins(void **)
{
	static const struct { const char *url, *origin; } rows[] = {
		{ "https://push.example/a?b", "https://push.example" },
		{ "https://push.example:444", "https://push.example:444" },
		{ "http://push.example/a", NULL }, { "https:///a", NULL }, { "https://a@push.example/", NULL },
		{ "file:///a", NULL }, { "", NULL },
	};
	struct mk_arena *a = mk_arena_new();

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		if (!mk_streq(post_origin(a, rows[i].url), rows[i].origin))
			fail_msg("%s", rows[i].url);
	mk_arena_free(&a);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_the_example_of_rfc_8291),
		cmocka_unit_test(test_base64), cmocka_unit_test(test_a_key_is_the_same_each_time),
		cmocka_unit_test(test_a_token_stays_the_same_in_fips_mode), cmocka_unit_test(test_origins) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
