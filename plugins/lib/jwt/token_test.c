/*
 * jwt/token_test.c - the examples of RFC 7515 and 8037, and tokens that lie about themselves
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <meerkat/auth.h>
#include "token.h"

#define CLAIMS "eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ"
/* RFC 7515 A.1 */
static const char hs256[] = "eyJ0eXAiOiJKV1QiLA0KICJhbGciOiJIUzI1NiJ9." CLAIMS
	".dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk";
static const char hs256_key[] = "{\"kty\":\"oct\",\"k\":\"AyM1SysPpbyDfgZld3umj1qzKObwVMkoqQ-EstJQLr_"
	"T-1qS0gZH75aKtMN3Yj0iPS4hcgUuTwjAzZr1Z9CAow\"}";
/* A.2 */
static const char rs256[] = "eyJhbGciOiJSUzI1NiJ9." CLAIMS
	".cC4hiUPoj9Eetdgtv3hF80EGrhuB__dzERat0XF9g2VtQgr9PJbu3XOiZj5RZmh7AAuHIm4Bh-0Qc_lF5YKt_O8W2Fp5jujGbds"
	"9uJdbF9CUAr7t1dnZcAcQjbKBYNX4BAynRFdiuB--f_nZLgrnbyTyWzO75vRK5h6xBArLIARNPvkSjtQBMHlb1L07Qe7K0GarZRm"
	"B_eSN9383LcOLn6_dO--xi12jzDwusC-eOkHWEsqtFZESc6BfI7noOPqvhJ1phCnvWh6IeYI2w9QOYEUipUTI8np6LbgGY9Fs98r"
	"qVt5AXLIhWkWywlVmtVrBp0igcN_IoypGlUPQGe77Rw";
static const char rs256_key[] = "{\"keys\":[{\"kty\":\"EC\",\"crv\":\"P-1\",\"x\":\"AA\",\"y\":\"AA\"},"
	"{\"kty\":\"RSA\",\"use\":\"sig\",\"e\":\"AQAB\",\"n\":\""
	"ofgWCuLjybRlzo0tZWJjNiuSfb4p4fAkd_wWJcyQoTbji9k0l8W26mPddxHmfHQp-Vaw-4qPCJrcS2mJPMEzP1Pt0Bm4d4QlL-yRT"
	"-SFd2lZS-pCgNMsD1W_YpRPEwOWvG6b32690r2jZ47soMZo9wGzjb_7OMg0LOL-bSf63kpaSHSXndS5z5rexMdbBYUsLA9e-KXBdQ"
	"OS-UTo7WTBEMa2R2CapHg665xsmtdVMTBQY4uDZlxvb3qCo5ZwKh9kG4LT6_I5IhlJH7aGhyxXFvUK-DWNmoudF8NAco9_h9iaGNj"
	"8q2ethFkMLs91kzk2PAcDTW9gb54h4FRWyuXpoQ\"}]}";
/* A.3 */
static const char es256[] = "eyJhbGciOiJFUzI1NiJ9." CLAIMS
	".DtEhU3ljbEg8L38VWAfUAqOyKAM6-Xx-F4GawxaepmXFCgfTjDxw5djxLa8ISlSApmWQxfKTUJqPP3-Kg6NU1Q";
static const char es256_key[] = "{\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":"
	"\"f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU\",\"y\":\"x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0\"}";
/* RFC 8037 A.2 and A.4, which signs a text that is no JSON. */
static const char ed25519_key[] = "{\"kty\":\"OKP\",\"crv\":\"Ed25519\","
	"\"x\":\"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo\"}";
static const char ed25519[] = "eyJhbGciOiJFZERTQSJ9.RXhhbXBsZSBvZiBFZDI1NTE5IHNpZ25pbmc"
	".hgyY0il_MGCjP0JzlnLWG1PPOt7-09PGcvMg3AIbQR6dWbhijcNR4ki4iylGjg5BhVsPt9g7sVvpAr_MuM0KAg";

static struct mk_arena *arena;

static uint32_t named(const char *name)
{
	struct mk_conf_list l = { &name, 1 };

	return token_algorithms(&l);
}

static const char *check(const char *token, const char *key, uint32_t allowed, struct mk_json **claims)
{
	struct keys *k = keys_new();
	bool is_unknown;
	const char *why;

	assert_null(keys_add(k, mk_strz(key)));
	assert_int_equal(k->n, 1);
	why = token_check(arena, mk_strz(token), k, allowed, claims, &is_unknown);
	keys_unref(&k);
	return why;
}

static void test_examples(void **)
{
	static const struct { const char *token, *key, *algorithm; } cases[] = {
		{ hs256, hs256_key, "HS256" }, { rs256, rs256_key, "RS256" }, { es256, es256_key, "ES256" } };

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		struct mk_json *claims = NULL;
		char *broken = mk_arena_strdup(arena, cases[i].token);
		assert_null(check(cases[i].token, cases[i].key, named(cases[i].algorithm), &claims));
		assert_string_equal(mk_json_text(mk_json_get(claims, "iss"), ""), "joe");
		mk_json_free(&claims);
		/* One bit of the claims. */
		strchr(broken, '.')[30] ^= 1;
		assert_non_null(check(broken, cases[i].key, named(cases[i].algorithm), &claims));
		/* It is not among those that are allowed. */
		assert_non_null(check(cases[i].token, cases[i].key, ~named(cases[i].algorithm), &claims));
		for (size_t x = 0; x < sizeof cases / sizeof *cases; x++)
			if (x != i)
				assert_string_equal(check(cases[i].token, cases[x].key, ~0u, &claims),
					"the signature is wrong");
	}
}

static void test_ed25519(void **)
{
	struct mk_json *claims = NULL;

	assert_string_equal(check(ed25519, ed25519_key, named("EdDSA"), &claims), "its claims are no JSON");
	assert_string_equal(check(ed25519, es256_key, named("EdDSA"), &claims), "the signature is wrong");
}

static const char *encoded(const char *json)
{
	char *b = mk_arena_alloc(arena, 2 * strlen(json) + 8);
	size_t n = mk_base64_encode(b, json, strlen(json));

	for (size_t i = 0; i < n; i++)
		b[i] = b[i] == '+' ? '-' : b[i] == '/' ? '_' : b[i];
	b[strcspn(b, "=")] = '\0';
	return b;
}

/* RFC 8725 2.1: "none"; and the public key as the secret of an HMAC. */
static void test_tokens_that_lie(void **)
{
	static const char *const headers[] = { "{\"alg\":\"none\"}", "{\"alg\":\"None\"}", "{\"alg\":\"\"}", "{\"a\":1}",
		"{\"alg\":1}", "{\"alg\":null}" };
	struct mk_json *claims = NULL;
	uint8_t mac[32];
	char text[64];

	for (size_t i = 0; i < sizeof headers / sizeof *headers; i++) {
		const char *head = mk_arena_printf(arena, "%s.%s.", encoded(headers[i]), encoded("{\"sub\":\"x\"}"));
		assert_non_null(check(head, rs256_key, ~0u, &claims));
		assert_non_null(check(mk_arena_printf(arena, "%sAAAA", head), rs256_key, ~0u, &claims));
	}
	const char *head = mk_arena_printf(arena, "%s.%s", encoded("{\"alg\":\"HS256\"}"), encoded("{\"sub\":\"x\"}"));
	mk_hmac(MK_SHA256, rs256_key, strlen(rs256_key), head, strlen(head), mac);
	mk_base64_encode(text, mac, sizeof mac);
	for (char *c = text; *c != '\0'; c++)
		*c = (char)(*c == '+' ? '-' : *c == '/' ? '_' : *c == '=' ? '\0' : *c);
	assert_string_equal(check(mk_arena_printf(arena, "%s.%s", head, text), rs256_key, ~0u, &claims),
		"the signature is wrong");
	/* RFC 7515 4.1.11 */
	assert_string_equal(check(mk_arena_printf(arena, "%s.%s.AAAA",
		encoded("{\"alg\":\"RS256\",\"crit\":[\"b64\"],\"b64\":false}"), encoded("{}")), rs256_key, ~0u, &claims),
		"it demands an extension");
}

static void test_what_is_no_token(void **)
{
	static const char *const texts[] = { "", "secret", "a.b.c", "ey.", "eyJ.e.x.y", "ey.a.b c", "ey.a+.b", "ey.a.b=",
		"eyJ..", "..", "ey.." };
	struct mk_json *claims = NULL;

	for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
		assert_string_equal(check(texts[i], rs256_key, ~0u, &claims), "it is no token");
}

static void test_unknown_keys(void **)
{
	struct keys *k = keys_new();
	struct mk_json *claims = NULL;
	bool is_unknown;
	const char *token = mk_arena_printf(arena, "%s.%s.AAAA", encoded("{\"alg\":\"ES256\",\"kid\":\"new\"}"),
		encoded("{}"));

	assert_non_null(token_check(arena, mk_strz(token), k, ~0u, &claims, &is_unknown));
	assert_true(is_unknown);
	assert_null(keys_add(k, MK_STR("{\"kty\":\"EC\",\"crv\":\"P-256\",\"kid\":\"old\",\"x\":"
		"\"f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU\",\"y\":\"x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0\"}")));
	assert_non_null(token_check(arena, mk_strz(token), k, ~0u, &claims, &is_unknown));
	assert_true(is_unknown);
	assert_null(token_check(arena, mk_strz(es256), k, ~0u, &claims, &is_unknown));
	assert_false(is_unknown);
	mk_json_free(&claims);
	keys_unref(&k);
}

static void test_keys_that_are_none(void **)
{
	static const char bad_point[] = "{\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":\"AAAA\",\"y\":\"AAAA\"}";
	static const char no_pem[] = "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n";
	static const char private[] = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n";
	static const char *const texts[] = { "", "{}", "[]", "{\"keys\":[]}", bad_point, no_pem, private,
		"{\"kty\":\"RSA\",\"n\":\"AQAB\",\"e\":\"AQAB\"}", "{\"kty\":\"oct\",\"k\":\"\"}",
		"{\"kty\":\"oct\",\"k\":\"QUJD\",\"use\":\"enc\"}", "-----BEGIN PUBLIC KEY-----\n" };

	for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
		struct keys *k = keys_new();
		assert_non_null(keys_add(k, mk_strz(texts[i])));
		assert_int_equal(k->n, 0);
		keys_unref(&k);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_examples), cmocka_unit_test(test_ed25519),
		cmocka_unit_test(test_tokens_that_lie), cmocka_unit_test(test_what_is_no_token),
		cmocka_unit_test(test_unknown_keys), cmocka_unit_test(test_keys_that_are_none) };
	int r;

	arena = mk_arena_new();
	r = cmocka_run_group_tests(tests, NULL, NULL);
	mk_arena_free(&arena);
	return r;
}
