#include "seal.h"

#include <meerkat/auth.h>
#include <meerkat/json.h>
#include <nettle/bignum.h>
#include <nettle/ecc-curve.h>
#include <nettle/ecc.h>
#include <nettle/gcm.h>
#include <nettle/version.h>
#include <pthread.h>
#include <stdio.h>

#include "../lib/es256/es256.h"
#include "../lib/json-members/json_members.h"

/* ---- base64 ------------------------------------------------------------------------------ */

int seal_bytes(struct mk_str text, uint8_t *out, size_t n)
{
	char padded[4 * ((SEAL_PUBLIC + 2) / 3)];
	uint8_t bytes[3 * (sizeof padded / 4) + 1];
	size_t whole = 4 * ((n + 2) / 3);

	while (text.n > 0 && text.p[text.n - 1] == '=')
		text.n--;
	if (whole > sizeof padded || text.n > whole)
		return -MK_EINVAL;
	for (size_t i = 0; i < whole; i++) {
		char c = i < text.n ? text.p[i] : '=';
		padded[i] = c == '-' ? '+' : c == '_' ? '/' : c;
	}
	if (mk_base64_decode(bytes, padded, whole) != (int)n)
		return -MK_EINVAL;
	memcpy(out, bytes, n);
	return 0;
}

/* ---- the curve ------------------------------------------------------------------------------ */

static bool scalar_read(struct ecc_scalar *s, const uint8_t p[SEAL_PRIVATE])
{
	mpz_t n;
	int is_ok;

	nettle_mpz_init_set_str_256_u(n, SEAL_PRIVATE, p);
	is_ok = ecc_scalar_set(s, n);
	mpz_clear(n);
	return is_ok != 0;
}

static bool point_read(struct ecc_point *at, const uint8_t p[SEAL_PUBLIC])
{
	mpz_t x, y;
	int is_ok;

	nettle_mpz_init_set_str_256_u(x, 32, p + 1);
	nettle_mpz_init_set_str_256_u(y, 32, p + 33);
	is_ok = p[0] == 4 && ecc_point_set(at, x, y);
	mpz_clear(x);
	mpz_clear(y);
	return is_ok != 0;
}

static void point_write(const struct ecc_point *at, uint8_t out[SEAL_PUBLIC])
{
	mpz_t x, y;

	mpz_init(x);
	mpz_init(y);
	ecc_point_get(at, x, y);
	out[0] = 4;
	nettle_mpz_get_str_256(32, out + 1, x);
	nettle_mpz_get_str_256(32, out + 33, y);
	mpz_clear(x);
	mpz_clear(y);
}

void seal_private(const uint8_t seed[32], uint8_t private_out[SEAL_PRIVATE])
{
	struct ecc_scalar s;

	ecc_scalar_init(&s, nettle_get_secp_256r1());
	memcpy(private_out, seed, SEAL_PRIVATE);
	/* One in four thousand million is above the order of the curve. */
	while (!scalar_read(&s, private_out))
		mk_hash_digest(MK_SHA256, private_out, SEAL_PRIVATE, private_out);
	ecc_scalar_clear(&s);
}

void seal_public(const uint8_t private[SEAL_PRIVATE], uint8_t public_out[SEAL_PUBLIC])
{
	const struct ecc_curve *curve = nettle_get_secp_256r1();
	struct ecc_scalar s;
	struct ecc_point at;

	ecc_scalar_init(&s, curve);
	ecc_point_init(&at, curve);
	scalar_read(&s, private);
	ecc_point_mul_g(&at, &s);
	point_write(&at, public_out);
	ecc_point_clear(&at);
	ecc_scalar_clear(&s);
}

/* The secret that both have (ECDH). */
static bool agree(const uint8_t private[SEAL_PRIVATE], const uint8_t public[SEAL_PUBLIC], uint8_t out[32])
{
	const struct ecc_curve *curve = nettle_get_secp_256r1();
	uint8_t both[SEAL_PUBLIC];
	struct ecc_scalar s;
	struct ecc_point at;
	bool is_ok;

	ecc_scalar_init(&s, curve);
	ecc_point_init(&at, curve);
	is_ok = scalar_read(&s, private) && point_read(&at, public);
	if (is_ok) {
		ecc_point_mul(&at, &s, &at);
		point_write(&at, both);
		memcpy(out, both + 1, 32);
	}
	ecc_point_clear(&at);
	ecc_scalar_clear(&s);
	return is_ok;
}

/* ---- RFC 8291 --------------------------------------------------------------------------------- */

/* HKDF (RFC 5869) for at most 32 bytes. */
static void derive(const void *salt, size_t salt_n, const void *key, size_t key_n, const void *info,
	size_t info_n, uint8_t out[64])
{
	uint8_t extracted[64], text[15 + 2 * SEAL_PUBLIC + 1];

	mk_hmac(MK_SHA256, salt, salt_n, key, key_n, extracted);
	memcpy(text, info, info_n);
	text[info_n] = 1;
	mk_hmac(MK_SHA256, extracted, 32, text, info_n + 1, out);
}

int seal_write(const struct seal_to *to, const uint8_t private[SEAL_PRIVATE],
	const uint8_t salt[SEAL_SALT], struct mk_str text, uint8_t *out)
{
	static const char key_info[] = "Content-Encoding: aes128gcm";
	static const char nonce_info[] = "Content-Encoding: nonce";
	uint8_t info[14 + 2 * SEAL_PUBLIC] = "WebPush: info", shared[32], input[64], key[64], nonce[64];
	uint8_t *at = out + SEAL_SALT;
	struct gcm_aes128_ctx gcm;

	if (!agree(private, to->key, shared))
		return -MK_EINVAL;
	/* The header (RFC 8188 2.1): one record of up to 4096 bytes. */
	memcpy(out, salt, SEAL_SALT);
	memcpy(at, (const uint8_t[]){ 0, 0, 0x10, 0, SEAL_PUBLIC }, 5);
	at += 5;
	seal_public(private, at);
	/* 3.3, 3.4 */
	memcpy(info + 14, to->key, SEAL_PUBLIC);
	memcpy(info + 14 + SEAL_PUBLIC, at, SEAL_PUBLIC);
	at += SEAL_PUBLIC;
	derive(to->secret, sizeof to->secret, shared, sizeof shared, info, sizeof info, input);
	derive(salt, SEAL_SALT, input, 32, key_info, sizeof key_info, key);
	derive(salt, SEAL_SALT, input, 32, nonce_info, sizeof nonce_info, nonce);
	memcpy(at, text.p, text.n);
	at[text.n] = 2;                        /* the last record                   */
	gcm_aes128_set_key(&gcm, key);
	gcm_aes128_set_iv(&gcm, 12, nonce);
	gcm_aes128_encrypt(&gcm, text.n + 1, at, at);
#if NETTLE_VERSION_MAJOR >= 4
	gcm_aes128_digest(&gcm, at + text.n + 1);
#else
	gcm_aes128_digest(&gcm, GCM_DIGEST_SIZE, at + text.n + 1);
#endif
	return 0;
}

/* ---- RFC 8292 ------------------------------------------------------------------------------------ */

static const char *sign(struct mk_arena *a, const uint8_t private[SEAL_PRIVATE], uint8_t public[SEAL_PUBLIC],
	const char *text)
{
	const gnutls_datum_t x = { public + 1, 32 }, y = { public + 33, 32 };
	const gnutls_datum_t secret = { (uint8_t *)private, SEAL_PRIVATE };
	gnutls_privkey_t key = NULL;
	bool ok = gnutls_privkey_init(&key) == 0 &&
		gnutls_privkey_import_ecc_raw(key, GNUTLS_ECC_CURVE_SECP256R1, &x, &y, &secret) == 0;
	const unsigned flags = gnutls_fips140_mode_enabled() ? 0 : GNUTLS_PRIVKEY_FLAG_REPRODUCIBLE;
	const char *signature = ok ? es256_sign(a, key, flags, text) : NULL;

	gnutls_privkey_deinit(key);
	return signature;
}

/* FIPS mode allows only random signatures. So that a token stays the same, this returns the signature that
 * the text got first, as long as it is among the SIGNATURES_KEPT that were used last. */
#define SIGNATURES_KEPT 256
static const char *first_signature(struct mk_arena *a, const uint8_t private[SEAL_PRIVATE], const char *text,
	const char *signature)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	static struct kept_signature {
		uint8_t id[32];
		char text[3 * ES256_NUMBER_BYTES];
	} kept[SIGNATURES_KEPT];
	struct kept_signature entry;
	uint8_t id[64];
	size_t k = 0;

	mk_hmac(MK_SHA256, private, SEAL_PRIVATE, text, strlen(text), id);
	memcpy(entry.id, id, sizeof entry.id);
	(void)snprintf(entry.text, sizeof entry.text, "%s", signature);
	pthread_mutex_lock(&lock);
	while (k < SIGNATURES_KEPT && memcmp(kept[k].id, id, sizeof entry.id) != 0)
		k++;
	if (k < SIGNATURES_KEPT)
		entry = kept[k];
	else
		k--;
	memmove(kept + 1, kept, k * sizeof *kept);
	kept[0] = entry;
	pthread_mutex_unlock(&lock);
	return mk_arena_strdup(a, entry.text);
}

const char *seal_authorization(struct mk_arena *a, const uint8_t private[SEAL_PRIVATE], const char *origin,
	const char *contact, int64_t until_s)
{
	static const char head[] = "{\"typ\":\"JWT\",\"alg\":\"ES256\"}";
	struct mk_json *claims = mk_json_object();
	uint8_t public[SEAL_PUBLIC];
	struct mk_str body;
	const char *token, *signature;

	json_put_text(claims, "aud", origin);
	mk_json_put(claims, "exp", mk_json_new_int(until_s));
	json_put_text(claims, "sub", contact);
	body = json_finish(a, &claims);
	token = mk_arena_printf(a, "%s.%s", base64url(a, head, sizeof head - 1),
		base64url(a, body.p, body.n));
	seal_public(private, public);
	signature = sign(a, private, public, token);
	if (signature == NULL)
		return NULL;
	if (gnutls_fips140_mode_enabled())
		signature = first_signature(a, private, token, signature);
	return mk_arena_printf(a, "vapid t=%s.%s, k=%s", token, signature,
		base64url(a, public, sizeof public));
}
