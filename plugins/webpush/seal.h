/*
 * webpush/seal.h - messages that only a browser can read (RFC 8291), and the proof of who sends them
 * (RFC 8292)
 *
 * Keys are on the curve P-256: a private one is a number of 32 bytes, a public one a point of 65.
 * Any thread.
 */
#ifndef WEBPUSH_SEAL_H
#define WEBPUSH_SEAL_H

#include "../lib/base64url/base64url.h"

#define SEAL_PRIVATE 32
#define SEAL_PUBLIC  65
#define SEAL_SALT    16
#define SEAL_MORE    (SEAL_SALT + 4 + 1 + SEAL_PUBLIC + 1 + 16)        /* added to the text */
#define SEAL_TEXT    3993              /* bytes that every push service takes */

/* Whom it is for, as a browser's PushSubscription tells. */
struct seal_to { uint8_t key[SEAL_PUBLIC], secret[16]; };

/* Decodes exactly n bytes of base64 in either alphabet, with or without padding; or -MK_EINVAL. */
int seal_bytes(struct mk_str text, uint8_t *out, size_t n);

/* Derives a private key deterministically from 32 secret bytes. */
void seal_private(const uint8_t seed[32], uint8_t private_out[SEAL_PRIVATE]);
void seal_public(const uint8_t private[SEAL_PRIVATE], uint8_t public_out[SEAL_PUBLIC]);

/* Encrypts text into out, which has text.n + SEAL_MORE bytes. private and salt are for this message
 * only. -MK_EINVAL: to's key is no point of the curve. */
int seal_write(const struct seal_to *to, const uint8_t private[SEAL_PRIVATE],
	const uint8_t salt[SEAL_SALT], struct mk_str text, uint8_t *out);

/* The value of a field Authorization. origin: "https://push.example"; contact: "mailto:..." or
 * "https://..."; until_s: at most a day ahead. The same arguments give the same value; in FIPS mode, only
 * within a process. In a. NULL if GnuTLS fails. */
const char *seal_authorization(struct mk_arena *a, const uint8_t private[SEAL_PRIVATE], const char *origin,
	const char *contact, int64_t until_s);

#endif
