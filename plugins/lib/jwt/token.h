/*
 * jwt/token.h - whether a JSON Web Token is signed by one of our keys (RFC 7515, 7518, 7519)
 */
#ifndef JWT_TOKEN_H
#define JWT_TOKEN_H

#include <meerkat/conf.h>

#include "keys.h"

/* The range of a setting that names algorithms; bits by the same order. */
#define TOKEN_ALGORITHMS "HS256|HS384|HS512|RS256|RS384|RS512|PS256|PS384|PS512|ES256|ES384|ES512|EdDSA"
enum token_kind { TOKEN_SECRET = 7, TOKEN_PUBLIC = ~7 };
uint32_t token_algorithms(const struct mk_conf_list *names);
/* The bytes that a secret needs for these algorithms (RFC 7518 3.2). */
size_t token_secret_min(uint32_t allowed);

/* Three parts in base64url: nothing else is a token. */
bool token_is_one(struct mk_str text);
/*
 * NULL: the signature is right, and *claims_out is the caller's to free. Else why not. Only the algorithms of
 * allowed count, and each with keys of its own kind, whatever the token says of itself. *is_unknown_out:
 * the token names a key that is not in k.
 */
const char *token_check(struct mk_arena *a, struct mk_str text, const struct keys *k, uint32_t allowed,
	struct mk_json **claims_out, bool *is_unknown_out);
/* The claims, which nobody has checked and the caller frees; or NULL. */
struct mk_json *token_unchecked_claims(struct mk_arena *a, struct mk_str text);

#endif
