/*
 * oidc/identity.c - checks what the provider says about a person (OpenID Connect Core 3.1.3.7, 5.3, 12.2)
 */
#include "../../plugins/lib/json-members/json_members.h"
#include "oidc.h"

#include "../../plugins/lib/jwt/token.h"

/* The nonce already shows that a token is new, so the clocks may differ this much. */
#define LEEWAY_MS (5 * MINUTE_MS)

static struct refusal check_signature(struct mk_inst *i, struct mk_arena *a, struct identity *id)
{
	const struct mk_str token = mk_strz(json_text_at(id->tokens, "id_token"));
	const struct oidc *o = mk_inst_data(i);
	const char *why = NULL;

	/* The keys are read anew after any failure, because a token need not name its key. */
	for (int attempt = 0; attempt < 2; attempt++) {
		struct keys *k = key_cache_get(o->keys, a, attempt > 0, NULL);
		bool is_unknown;

		if (k == NULL)
			return NO_PROVIDER;
		why = token_check(a, token, k, (uint32_t)TOKEN_PUBLIC, &id->claims, &is_unknown);
		keys_unref(&k);
		if (why == NULL)
			return ACCEPTED;
	}
	return INVALID(
		mk_arena_printf(a, "the ID token is not signed with a public key of the provider: %s", why));
}

int64_t identity_time(const struct identity *id, const char *key)
{
	const double seconds = mk_json_real(mk_json_get(id->claims, key), 0);

	return seconds > 0 && seconds < 1e12 ? (int64_t)seconds * 1000 : 0;
}

static const char *check_claims(const struct conf *c, const struct identity *id, const char *nonce)
{
	const struct claims_rules rules = { c->issuer, c->client_id, LEEWAY_MS };
	const char *subject = json_optional_at(id->claims, "sub"),
		   *party = json_optional_at(id->claims, "azp");
	int64_t left_ms;

	if (identity_time(id, "exp") == 0 || identity_time(id, "iat") == 0)
		return "it lacks exp or iat";
	if (subject == NULL || *subject == '\0' || strlen(subject) > SUBJECT_MAX)
		return "it has no valid subject";
	if (id->subject != NULL && !mk_streq(subject, id->subject))
		return "it has another subject";
	if (nonce != NULL && !mk_streq(json_optional_at(id->claims, "nonce"), nonce))
		return "it lacks the nonce of this login";
	if ((party != NULL || mk_json_count(mk_json_get(id->claims, "aud")) > 1) &&
		!mk_streq(party, c->client_id))
		return "it was issued to another client";
	return claims_fault(id->claims, &rules, mk_wall_ms(), &left_ms);
}

struct refusal identity_verify(struct mk_inst *i, struct mk_arena *a, struct identity *id, const char *nonce)
{
	if (id->subject != NULL && json_optional_at(id->tokens, "id_token") == NULL)
		return ACCEPTED; /* a refresh need not bring one */
	const struct refusal no = check_signature(i, a, id);
	if (no.code != NULL)
		return no;
	const char *why = check_claims(mk_inst_conf(i), id, nonce);
	if (why != NULL)
		return INVALID(mk_arena_printf(a, "the ID token is not valid: %s", why));
	id->subject = json_optional_at(id->claims, "sub");
	return ACCEPTED;
}

/* Any of them will do: Entra ID has preferred_username only in its ID tokens. */
static bool has_name(const struct conf *c, const struct mk_json *claims)
{
	const char *const keys[] = { c->username_key, "preferred_username", "email", "name" };

	for (size_t k = 0; k < sizeof keys / sizeof *keys; k++)
		if (keys[k] != NULL && !mk_streq(keys[k], "sub") && *json_text_at(claims, keys[k]) != '\0')
			return true;
	return false;
}

enum userinfo identity_take_userinfo(struct mk_arena *a, const struct conf *c, struct identity *id,
	const struct mk_http_client_response *res)
{
	const char *why = provider_parse(a, res, &id->userinfo);

	if (why == NULL && mk_streq(json_optional_at(id->userinfo, "sub"), id->subject))
		return has_name(c, id->userinfo) ? USERINFO_NAMED : USERINFO_DENIED;
	/* RFC 6750 3. The error page of a proxy is no refusal. */
	const bool is_refused = (res->status == 401 || res->status == 403) &&
		(id->userinfo != NULL || mk_http_client_header(res, "WWW-Authenticate") != NULL);
	mk_json_free(&id->userinfo);
	id->no_userinfo = why != NULL ? UNAVAILABLE(why)
				      : INVALID("the userinfo endpoint names another subject");
	return is_refused ? USERINFO_DENIED : USERINFO_FAILED;
}

static struct refusal fetch_userinfo(struct mk_inst *i, struct mk_arena *a, struct identity *id)
{
	if (id->userinfo != NULL || id->no_userinfo.code != NULL)
		return id->no_userinfo;
	const struct conf *c = mk_inst_conf(i);
	const struct provider *p = provider_get(i, a);

	if (p == NULL || p->userinfo_url == NULL)
		return p != NULL && id->claims != NULL ? ACCEPTED
						       : UNAVAILABLE("no userinfo endpoint is known");
	const struct mk_http_client_request *q = provider_get_request(a, c, p->userinfo_url,
		json_optional_at(id->tokens, "access_token"));
	identity_take_userinfo(a, c, id, mk_http_client_call(i, q, a));
	return id->no_userinfo;
}

bool identity_is_named(struct mk_inst *i, struct mk_arena *a, struct identity *id)
{
	return fetch_userinfo(i, a, id).code == NULL && has_name(mk_inst_conf(i), id->userinfo);
}

struct refusal identity_find(struct mk_inst *i, struct mk_arena *a, struct identity *id, const char *key,
	const struct mk_json **claims_out)
{
	const bool is_in_token = mk_json_get(id->claims, key) != NULL;
	const struct refusal no = is_in_token ? ACCEPTED : fetch_userinfo(i, a, id);

	*claims_out = is_in_token || id->userinfo == NULL ? id->claims : id->userinfo;
	return no;
}

struct refusal identity_check_groups(struct mk_inst *i, struct mk_arena *a, struct identity *id)
{
	const struct conf *c = mk_inst_conf(i);
	const struct mk_json *claims;

	if (c->groups.n == 0)
		return ACCEPTED;
	/* Entra ID does this for a person in more than 200 groups. */
	if (mk_json_get(mk_json_get(id->claims, "_claim_names"), c->groups_key) != NULL)
		return INVALID("the provider has left out the groups, because the person is in too many; "
			       "let it send only those that are assigned to this application");
	const struct refusal no = identity_find(i, a, id, c->groups_key, &claims);
	if (no.code != NULL)
		return no;
	for (uint32_t k = 0; k < c->groups.n; k++)
		if (claims_contain(mk_json_get(claims, c->groups_key), c->groups.v[k]))
			return ACCEPTED;
	return (struct refusal){ NOT_A_MEMBER,
		mk_arena_printf(a, "the claim '%s' has none of oidc.groups", c->groups_key) };
}

void identity_fini(struct identity *id)
{
	mk_json_free(&id->tokens);
	mk_json_free(&id->claims);
	mk_json_free(&id->userinfo);
}
