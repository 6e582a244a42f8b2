/*
 * jwt/keys.h - keys that sign tokens: a secret, PEM, or JSON Web Keys (RFC 7517, 7518, 8037)
 *
 * A set is made by one thread, and read by any number once it is shared.
 */
#ifndef JWT_KEYS_H
#define JWT_KEYS_H

#include <stdatomic.h>

#include <gnutls/abstract.h>
#include <meerkat/json.h>

#include "../base64url/base64url.h"

struct key {
	const char *id, *algorithm;    /* NULL: any                             */
	struct mk_str secret;          /* n 0: a public key                     */
	gnutls_pubkey_t pub;
	gnutls_pk_algorithm_t kind;
	gnutls_ecc_curve_t curve;
};
struct keys {
	struct mk_arena *arena;
	struct key *key;
	unsigned n;
	size_t secret_min;             /* bytes; shorter secrets are refused    */
	const void *metadata;          /* what was read together with them, in arena; or NULL */
	_Atomic unsigned refs;
};
#define KEYS_MAX 64

struct keys *keys_new(void);
struct keys *keys_ref(struct keys *k);
/* Clears *k; NULL is fine. */
void keys_unref(struct keys **k);
/* NULL, or what is wrong. */
const char *keys_add_secret(struct keys *k, struct mk_str secret);
/* Public keys and certificates as PEM, or a JSON Web Key or a set of them. Keys of kinds that sign no
 * token are left out. NULL, or what is wrong: there must be one that can be used. */
const char *keys_add(struct keys *k, struct mk_str text);

#endif
