/*
 * acme/keys.h - keys, signatures and X.509, by GnuTLS
 *
 * Keys are on P-256, as PEM. Results are in a; NULL or false means failure. Any thread.
 */
#ifndef ACME_KEYS_H
#define ACME_KEYS_H

#include <meerkat/transport.h>

const char *keys_generate(struct mk_arena *a);
/* The public key in the canonical form that its thumbprint is made of (RFC 7638 3). */
const char *keys_jwk(struct mk_arena *a, const char *key);
/* These three return base64url: SHA-256, an ES256 signature (RFC 7518 3.4), and a CSR. */
const char *keys_digest(struct mk_arena *a, const char *text);
const char *keys_sign(struct mk_arena *a, const char *key, const char *text);
const char *keys_request(struct mk_arena *a, const char *key, const char *names);
/* RFC 8737 3 */
bool keys_challenge_certificate(struct mk_arena *a, const char *host, const char *key_authorization,
	struct mk_certificate *out);

struct leaf {
	int64_t not_before, not_after; /* ms since 1970                         */
	const char *names;
	const char *id;                /* RFC 9773 4.1; NULL without an authority key identifier */
};
bool keys_read_leaf(struct mk_arena *a, const char *chain, struct leaf *out);
/* Whether TLS can use the chain with the key. */
bool keys_match(const struct mk_certificate *c);

#endif
