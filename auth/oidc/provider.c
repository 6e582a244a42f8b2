/*
 * oidc/provider.c - requests to the provider, and its metadata (OpenID Connect Discovery)
 */
#include "../../plugins/lib/json-members/json_members.h"
#include "../../plugins/lib/text/encode.h"
#include "oidc.h"

#define TOKENS_MAX 65536 /* bytes of a response; this also limits a stored refresh token */

static bool is_at_plain_issuer(const struct mk_url *url, const char *issuer)
{
	struct mk_url own;

	return issuer != NULL && mk_url_parse(issuer, &own) == 0 && !own.is_https &&
		mk_str_eq(own.host, url->host);
}

const char *url_fault(const char *url, const char *issuer)
{
	const char *why = url != NULL ? mk_url_check(url) : "is missing";
	struct mk_url parts;

	if (why == NULL && mk_url_parse(url, &parts) == 0 && !parts.is_https && !parts.is_loopback &&
		!is_at_plain_issuer(&parts, issuer))
		return "must begin with https://";
	return why;
}

/* Without a circuit breaker: a visitor's bad code must not stop the logins of others. */
static struct mk_http_client_request *request_new(struct mk_arena *a, const struct conf *c, const char *url)
{
	struct mk_http_client_request *q = mk_arena_alloc(a, sizeof *q);

	q->size = sizeof *q;
	q->flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_NO_BREAKER;
	q->url = url;
	q->timeout_ms = c->timeout;
	q->ca_file = c->ca_file;
	return q;
}

struct mk_http_client_request *provider_token_request(struct mk_arena *a, const struct conf *c,
	const struct provider *p, const char *form)
{
	struct mk_http_client_request *q = request_new(a, c, p->token_url);
	const char *id = url_encode(a, c->client_id), *secret = url_encode(a, c->client_secret);

	if (p->wants_secret_in_body)
		form = mk_arena_printf(a, "%s&client_id=%s&client_secret=%s", form, id, secret);
	else
		q->credentials = mk_arena_printf(a, "%s:%s", id, secret); /* RFC 6749 2.3.1 */
	q->content_type = "application/x-www-form-urlencoded";
	q->body = mk_strz(form);
	q->max_response_bytes = TOKENS_MAX;
	return q;
}

const char *provider_parse(struct mk_arena *a, const struct mk_http_client_response *res,
	struct mk_json **out)
{
	*out = NULL;
	if (res->error < 0)
		return mk_arena_printf(a, "the provider does not answer: %s", res->reason);
	if (mk_json_read(res->body, NULL, out) < 0 || mk_json_type_of(*out) != MK_JSON_OBJECT)
		return mk_arena_printf(a, "the provider answers with status %d, and without JSON",
			res->status);
	if (res->status == 200 && json_optional_at(*out, "error") == NULL)
		return NULL;
	return mk_arena_printf(a, "the provider answers with status %d: %.100s (%.300s)", res->status,
		mk_json_text(mk_json_get(*out, "error"), "an error"),
		mk_json_text(mk_json_get(*out, "error_description"), "no description"));
}

struct mk_http_client_request *provider_get_request(struct mk_arena *a, const struct conf *c, const char *url,
	const char *access_token)
{
	struct mk_http_client_request *q = request_new(a, c, url);
	const char **headers = mk_arena_alloc(a, 3 * sizeof *headers);

	headers[0] = "Accept: application/json";
	if (access_token != NULL)
		headers[1] = mk_arena_printf(a, "Authorization: Bearer %s", access_token);
	q->headers = headers;
	return q;
}

static const char *fetch(struct mk_inst *i, struct mk_arena *a, const struct conf *c, const char *url,
	struct mk_json **out)
{
	return provider_parse(a, mk_http_client_call(i, provider_get_request(a, c, url, NULL), a), out);
}

/* Google refuses a login that asks for a scope which it does not know. */
static const char *listed_scopes(struct mk_arena *a, const struct mk_json *listed)
{
	static const char *const wanted[] = { "profile", "email", "offline_access" };
	const char *scope = "openid";

	for (size_t k = 0; k < sizeof wanted / sizeof *wanted; k++)
		if (listed == NULL || claims_contain(listed, wanted[k]))
			scope = mk_arena_printf(a, "%s %s", scope, wanted[k]);
	return scope;
}

static const struct provider *provider_copy(struct mk_arena *a, const struct provider *p)
{
	struct provider *copy = mk_arena_alloc(a, sizeof *copy);

	*copy = *p;
	copy->scope = mk_arena_strdup(a, p->scope);
	copy->authorization_url = mk_arena_strdup(a, p->authorization_url);
	copy->token_url = mk_arena_strdup(a, p->token_url);
	if (p->userinfo_url != NULL)
		copy->userinfo_url = mk_arena_strdup(a, p->userinfo_url);
	return copy;
}

static const char *take_metadata(struct mk_arena *a, const struct conf *c, const struct mk_json *j,
	struct keys *k)
{
	const struct mk_json *methods = mk_json_get(j, "token_endpoint_auth_methods_supported");
	const struct mk_json *claims = mk_json_get(j, "claims_supported");
	const struct mk_json *scopes = mk_json_get(j, "scopes_supported");
	const bool is_google = c->google_workspace == WORKSPACE_YES ||
		mk_streq(c->issuer, "https://accounts.google.com") ||
		(claims_contain(claims, "hd") && !claims_contain(claims, "auth_time"));
	const struct provider p = {
		.scope = mk_streq(c->scope, AUTO) ? listed_scopes(a, scopes) : c->scope,
		.is_google = is_google,
		.is_workspace = is_google && c->google_workspace != WORKSPACE_NO,
		.lacks_username = claims_contain(claims, "email") &&
			!claims_contain(claims, "preferred_username"),
		.authorization_url = json_optional_at(j, "authorization_endpoint"),
		.token_url = json_optional_at(j, "token_endpoint"),
		.userinfo_url = json_optional_at(j, "userinfo_endpoint"),
		.wants_secret_in_body = methods != NULL && !claims_contain(methods, "client_secret_basic"),
		.names_issuer = mk_json_bool(mk_json_get(j, "authorization_response_iss_parameter_supported"),
			false),
	};
	const char *const urls[] = { "authorization_endpoint", "token_endpoint", "jwks_uri",
		p.userinfo_url != NULL ? "userinfo_endpoint" : NULL, NULL };

	if (!mk_streq(json_optional_at(j, "issuer"), c->issuer))
		return mk_arena_printf(a,
			"the provider calls itself '%.200s', and issuer must be exactly that",
			json_text_at(j, "issuer"));
	for (const char *const *key = urls; *key != NULL; key++) {
		const char *why = url_fault(json_optional_at(j, *key), c->issuer);

		if (why != NULL)
			return mk_arena_printf(a, "the provider's %s %s", *key, why);
	}
	k->metadata = provider_copy(k->arena, &p);
	return NULL;
}

static const char *discover(struct mk_inst *i, struct mk_arena *a, const struct conf *c, struct keys *k)
{
	const char *slash = c->issuer[strlen(c->issuer) - 1] == '/' ? "" : "/";
	const char *url = mk_arena_printf(a, "%s%s.well-known/openid-configuration", c->issuer, slash);
	struct mk_json *metadata = NULL, *keys = NULL;
	const char *why = fetch(i, a, c, url, &metadata);

	if (why != NULL)
		why = mk_arena_printf(a, "%s, for %s; is the issuer right?", why, url);
	else
		why = take_metadata(a, c, metadata, k);
	if (why == NULL)
		why = fetch(i, a, c, json_optional_at(metadata, "jwks_uri"), &keys);
	if (why == NULL && keys_add(k, mk_json_write(a, keys)) != NULL)
		why = "the provider publishes no usable signing key";
	mk_json_free(&metadata);
	mk_json_free(&keys);
	return why;
}

struct keys *provider_read(struct mk_inst *i, struct mk_arena *a, const void *conf)
{
	struct keys *k = keys_new();
	const char *why = discover(i, a, conf, k);

	if (why != NULL) {
		mk_metric_add(i, M_FAILURES, 1);
		mk_log(i, MK_ERROR, "the provider's metadata can't be read", "reason=%s", why);
		keys_unref(&k);
	}
	return k;
}

const struct provider *provider_get(struct mk_inst *i, struct mk_arena *a)
{
	const struct oidc *o = mk_inst_data(i);
	struct keys *k = key_cache_get(o->keys, a, false, NULL);
	const struct provider *p = k != NULL ? provider_copy(a, k->metadata) : NULL;

	keys_unref(&k);
	return p;
}

/* A provider that accepts our credentials and redirect URL goes on to complain about the made-up code. */
const char *provider_try(struct mk_inst *i, struct mk_arena *a, const struct conf *c, struct mk_str domain,
	bool *is_google_out)
{
	const char *form = mk_arena_printf(a,
		"grant_type=authorization_code&code=meerkat-check&redirect_uri=%s",
		url_encode(a, mk_url_for_domain(a, c->redirect_url, domain)));
	struct keys *k = keys_new();
	struct mk_json *answer = NULL;
	const char *why = discover(i, a, c, k);

	*is_google_out = why == NULL && ((const struct provider *)k->metadata)->is_google;
	if (why == NULL)
		why = provider_parse(a,
			mk_http_client_call(i, provider_token_request(a, c, k->metadata, form), a), &answer);
	const char *error = json_optional_at(answer, "error");
	if (mk_streq(error, "invalid_grant") || mk_streq(error, "invalid_request"))
		why = NULL;
	mk_json_free(&answer);
	keys_unref(&k);
	return why;
}
