/*
 * credentials/claims.h - validates a token's claims, and finds its user (RFC 7519 4.1, RFC 7662 2.2)
 */
#ifndef CREDENTIALS_CLAIMS_H
#define CREDENTIALS_CLAIMS_H

#include <meerkat/jid.h>
#include <meerkat/json.h>

#define CLAIMS_NO_USER "it does not name a user of this domain, or the provider has not verified the name"

/* Without an issuer, any will do. Without an audience, the claims must name none. */
struct claims_rules { const char *issuer, *audience; int64_t leeway_ms; };
/* Returns NULL if the claims are valid now, or the reason why not. *left_ms_out: how long they stay
 * valid; INT64_MAX if they don't say. */
const char *claims_fault(const struct mk_json *claims, const struct claims_rules *r, int64_t now_ms,
	int64_t *left_ms_out);
/* Whether the member "scope" has each word of wanted, in any order (RFC 6749 3.3). It may be an array. */
bool claims_have_scopes(const struct mk_json *claims, const char *wanted);
/* Whether j is this string, or an array that contains it. */
bool claims_contain(const struct mk_json *j, const char *who);
/* The user of domain whom the claim names, by name or address; the caller's reference. NULL: none, or the
 * provider says that it has not verified the claim. */
struct mk_jid *claims_user(const struct mk_json *claims, const char *key, struct mk_str domain);

#endif
