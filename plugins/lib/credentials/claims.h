/*
 * credentials/claims.h - what a token says of itself and its user (RFC 7519 4.1, RFC 7662 2.2)
 */
#ifndef CREDENTIALS_CLAIMS_H
#define CREDENTIALS_CLAIMS_H

#include <meerkat/jid.h>
#include <meerkat/json.h>

struct claims_rules { const char *issuer, *audience; int64_t leeway_ms; };
/* NULL: the claims hold now. *left_ms_out: for how long, INT64_MAX if they don't say. */
const char *claims_fault(const struct mk_json *claims, const struct claims_rules *r, int64_t now_ms,
	int64_t *left_ms_out);
/* The user of domain whom the claim names, by name or address; the caller's reference. NULL: none. */
struct mk_jid *claims_user(const struct mk_json *claims, const char *key, struct mk_str domain);

#endif
