/*
 * fast/mac.c - HMAC for the HT mechanisms
 *
 * GnuTLS has the digests of SHA-3, but no HMAC with them. Any thread.
 */
#include "fast.h"

#include <gnutls/crypto.h>

#define BLOCK_MAX 136

static const struct { gnutls_digest_algorithm_t digest; size_t len, block; } hashes[] = {
	[HT_SHA256] = { GNUTLS_DIG_SHA256, 32, 64 },
	[HT_SHA384] = { GNUTLS_DIG_SHA384, 48, 128 },
	[HT_SHA512] = { GNUTLS_DIG_SHA512, 64, 128 },
	[HT_SHA3_256] = { GNUTLS_DIG_SHA3_256, 32, 136 },
	[HT_SHA3_384] = { GNUTLS_DIG_SHA3_384, 48, 104 },
	[HT_SHA3_512] = { GNUTLS_DIG_SHA3_512, 64, 72 },
};

size_t ht_mac_len(enum ht_hash h) { return hashes[h].len; }

/* H((key XOR pad) || p), as in RFC 2104 2. */
static bool hash_keyed(enum ht_hash h, struct mk_str key, uint8_t pad, const void *p, size_t n, uint8_t *out)
{
	uint8_t block[BLOCK_MAX];
	gnutls_hash_hd_t state;
	bool is_done;

	if (key.n > hashes[h].block || gnutls_hash_init(&state, hashes[h].digest) < 0)
		return false;
	for (size_t k = 0; k < hashes[h].block; k++)
		block[k] = k < key.n ? (uint8_t)key.p[k] ^ pad : pad;
	is_done = gnutls_hash(state, block, hashes[h].block) == 0 && gnutls_hash(state, p, n) == 0;
	gnutls_hash_deinit(state, out);
	explicit_bzero(block, sizeof block);
	return is_done;
}

bool ht_mac(enum ht_hash h, struct mk_str token, struct mk_str text, uint8_t out[64])
{
	uint8_t inner[64];
	bool is_done = hash_keyed(h, token, 0x36, text.p, text.n, inner) &&
		hash_keyed(h, token, 0x5c, inner, hashes[h].len, out);

	explicit_bzero(inner, sizeof inner);
	return is_done;
}
