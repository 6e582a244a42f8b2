/*
 * oidc/seal.c - authenticated encryption for cookies and stored tokens, with a key that all nodes have
 *
 * The format is base64url of a random nonce, the AES-256-GCM ciphertext and its tag.
 */
#include "oidc.h"

#include <gnutls/crypto.h>

#define NONCE_BYTES 12
#define TAG_BYTES 16

static bool open_cipher(const char *purpose, gnutls_aead_cipher_hd_t *cipher_out)
{
	uint8_t base[32], key[32];

	mk_server_key("oidc", base);
	mk_hmac(MK_SHA256, base, sizeof base, purpose, strlen(purpose), key);
	int r = gnutls_aead_cipher_init(cipher_out, GNUTLS_CIPHER_AES_256_GCM,
		&(gnutls_datum_t){ key, sizeof key });
	explicit_bzero(base, sizeof base);
	explicit_bzero(key, sizeof key);
	return r == 0;
}

const char *seal(struct mk_arena *a, const char *purpose, struct mk_str text)
{
	size_t n = text.n + TAG_BYTES;
	uint8_t *out = mk_arena_alloc(a, NONCE_BYTES + n);
	gnutls_aead_cipher_hd_t cipher;

	if (!open_cipher(purpose, &cipher))
		return "";
	mk_random(out, NONCE_BYTES);
	int r = gnutls_aead_cipher_encrypt(cipher, out, NONCE_BYTES, NULL, 0, TAG_BYTES, text.p, text.n,
		out + NONCE_BYTES, &n);
	gnutls_aead_cipher_deinit(cipher);
	return r == 0 ? base64url(a, out, NONCE_BYTES + n) : "";
}

const char *unseal(struct mk_arena *a, const char *purpose, struct mk_str sealed)
{
	const struct mk_str in = sealed.n != 0 ? unbase64url(a, sealed) : sealed;
	gnutls_aead_cipher_hd_t cipher;
	size_t n = in.n;

	if (n <= NONCE_BYTES + TAG_BYTES || !open_cipher(purpose, &cipher))
		return NULL;
	char *text = mk_arena_alloc(a, n);
	int r = gnutls_aead_cipher_decrypt(cipher, in.p, NONCE_BYTES, NULL, 0, TAG_BYTES, in.p + NONCE_BYTES,
		in.n - NONCE_BYTES, text, &n);
	gnutls_aead_cipher_deinit(cipher);
	return r == 0 ? text : NULL;
}
