/*
 * credentials/claims.c - validates a token's claims, and finds its user
 */
#include "claims.h"

#include <strings.h>

#include "../text/text.h"

/* A time in seconds, perhaps with a fraction (RFC 7519 2), as ms; false: it is invalid. */
static bool time_of(const struct mk_json *j, int64_t *ms_out)
{
	double s = mk_json_real(j, -1);

	if (!(s >= 0 && s < 1e12))
		return false;
	*ms_out = (int64_t)(s * 1000);
	return true;
}

bool claims_contain(const struct mk_json *j, const char *who)
{
	if (mk_streq(mk_json_text(j, NULL), who))
		return true;
	for (size_t i = 0; mk_json_type_of(j) == MK_JSON_ARRAY && i < mk_json_count(j); i++)
		if (mk_streq(mk_json_text(mk_json_at(j, i), NULL), who))
			return true;
	return false;
}

/* No standard says how a refresh token is marked. These are the members and values that providers use. */
static bool is_refresh_token(const struct mk_json *claims)
{
	static const char *const members[] = { "typ", "type", "token_type", "token_use" };

	for (size_t i = 0; i < sizeof members / sizeof *members; i++) {
		const char *kind = mk_json_text(mk_json_get(claims, members[i]), "");
		if (strncasecmp(kind, "refresh", 7) == 0 || strcasecmp(kind, "offline") == 0)
			return true;
	}
	return false;
}

static bool is_empty(const struct mk_json *j)
{
	return j == NULL || mk_json_type_of(j) == MK_JSON_NULL || mk_streq(mk_json_text(j, NULL), "") ||
		(mk_json_type_of(j) == MK_JSON_ARRAY && mk_json_count(j) == 0);
}

const char *claims_fault(const struct mk_json *claims, const struct claims_rules *r, int64_t now_ms,
	int64_t *left_ms_out)
{
	const struct mk_json *exp = mk_json_get(claims, "exp"), *nbf = mk_json_get(claims, "nbf"),
		*iat = mk_json_get(claims, "iat"), *aud = mk_json_get(claims, "aud");
	int64_t t;

	*left_ms_out = INT64_MAX;
	if (is_refresh_token(claims))
		return "it is a refresh token";
	if (exp != NULL) {
		if (!time_of(exp, &t) || t + r->leeway_ms <= now_ms)
			return "it has expired";
		*left_ms_out = t + r->leeway_ms - now_ms;
	}
	if (nbf != NULL && (!time_of(nbf, &t) || t - r->leeway_ms > now_ms))
		return "it is not valid yet";
	if (iat != NULL && (!time_of(iat, &t) || t - r->leeway_ms > now_ms))
		return "it was issued in the future";
	if (r->issuer != NULL && !mk_streq(mk_json_text(mk_json_get(claims, "iss"), NULL), r->issuer))
		return "it has another issuer";
	if (r->audience != NULL ? !claims_contain(aud, r->audience) : !is_empty(aud))
		return "it is for another audience";
	return NULL;
}

static bool has_word(const struct mk_json *text, struct mk_str wanted)
{
	const char *list = mk_json_text(text, "");

	for (struct mk_str word; (word = take_word(&list)).n != 0;)
		if (mk_str_eq(word, wanted))
			return true;
	return false;
}

bool claims_have_scopes(const struct mk_json *claims, const char *wanted)
{
	const struct mk_json *scope = mk_json_get(claims, "scope");
	size_t n = mk_json_type_of(scope) == MK_JSON_ARRAY ? mk_json_count(scope) : 0;

	for (struct mk_str word; (word = take_word(&wanted)).n != 0;) {
		bool found = has_word(scope, word);
		for (size_t i = 0; !found && i < n; i++)
			found = has_word(mk_json_at(scope, i), word);
		if (!found)
			return false;
	}
	return true;
}

/* OpenID Connect Core 5.1. Some providers write the flag as a string. */
static bool is_unverified(const struct mk_json *claims, const char *key)
{
	const struct mk_json *flag = mk_streq(key, "email") ? mk_json_get(claims, "email_verified")
		: mk_streq(key, "phone_number") ? mk_json_get(claims, "phone_number_verified") : NULL;

	return !mk_json_bool(flag, true) || strcasecmp(mk_json_text(flag, ""), "false") == 0;
}

struct mk_jid *claims_user(const struct mk_json *claims, const char *key, struct mk_str domain)
{
	struct mk_str name = mk_strz(mk_json_text(mk_json_get(claims, key), ""));
	struct mk_jid *j = NULL;
	int r = memchr(name.p, '@', name.n) != NULL ? mk_jid_parse(name, &j)
	                                            : mk_jid_make(name, domain, MK_STR_NONE, &j);

	if (r == 0 && mk_jid_is_bare(j) && mk_jid_local(j).n != 0 && mk_str_eq(mk_jid_domain(j), domain) &&
	    !is_unverified(claims, key))
		return j;
	if (r == 0)
		mk_jid_unref(&j);
	return NULL;
}
