/*
 * auth-token/token.h - the fields of a token, which NUL bytes separate
 *
 * Any thread; no state.
 */
#ifndef AUTH_TOKEN_TOKEN_H
#define AUTH_TOKEN_TOKEN_H

#include <meerkat/types.h>

#define MAC_SIZE 96 /* hexadecimal digits of HMAC-SHA-384 */

enum kind { ACCESS, REFRESH, PROVISION };
extern const char *const kind_names[];

struct token {
	enum kind kind;
	struct mk_str jid, expiry, rest; /* rest: behind the expiry */
	struct mk_str body, mac;
};

/* Parses a token, without checking its signature. */
bool token_read(struct mk_str data, struct token *t);
/* The id of the further password that the token ends with, or 0. */
int64_t credential_of(const struct token *t);

#endif
