/*
 * oauthbearer.c - login by the access token of an OAuth provider (SASL OAUTHBEARER, RFC 7628; XEP-0493)
 *
 * The credential sources identify a token's user: jwt by its signature, and the one here by asking
 * the provider (token introspection, RFC 7662).
 */
#include <meerkat/auth.h>
#include <meerkat/check.h>
#include <meerkat/credential.h>
#include <meerkat/plugin.h>
#include <meerkat/backoff.h>
#include <meerkat/svc/http-client.h>
#include <meerkat/svc/login-tokens.h>

#include "../../plugins/lib/credentials/token_settings.h"
#include "../../plugins/lib/json-members/json_members.h"
#include "message.h"

#define ANSWER_MAX 65536

enum users { EVERYBODY, EXISTING };
struct conf {
	const char *discovery, *scope;
	const char *introspection_url, *credentials, *ca_file, *username_key, *issuer, *audience;
	struct mk_conf_list bare_name_domains;
	bool plain, lasting_credentials;
	int users;
	int64_t leeway, timeout, connections;
};

static const struct mk_conf_item items[] = {
	MK_CONF_STR(struct conf, discovery, NULL,
		"Address of the provider's metadata (RFC 8414, or OpenID Connect Discovery). A client "
		"without a token is told to begin there."),
	MK_CONF_STR(struct conf, scope, NULL,
		"Scopes that clients are told to ask for, and that introspection must confirm, with spaces "
		"between them."),
	MK_CONF_STR(struct conf, introspection_url, NULL,
		"Address where the provider tells whose a token is (RFC 7662). Then name oauthbearer in "
		"auth."),
	MK_CONF_FIELD(struct conf, credentials, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, NULL, NULL,
		"\"client:secret\" by which Meerkat proves itself there."),
	MK_CONF_FIELD(struct conf, ca_file, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"File of CA certificates that may sign the provider's certificate. Not set: those of the "
		"system."),
	MK_CONF_STR(struct conf, username_key, "username",
		"Member of the answer that has the user's name, or the address."),
	MK_CONF_STR(struct conf, issuer, NULL, "What iss must be in the answer. Not set: anything."),
	MK_CONF_STR(struct conf, audience, NULL,
		"Required with introspection_url: what aud must name in the answer. none: only tokens "
		"without aud log in."),
	TOKEN_BARE_NAME_DOMAINS(struct conf),
	TOKEN_LASTING_CREDENTIALS(struct conf),
	MK_CONF_MS(struct conf, leeway, "10s", "0..5m",
		"How much the provider's clock may differ from this one."),
	MK_CONF_B(struct conf, plain, "no",
		"Whether clients may also send a token as the password of PLAIN. Then the provider gets all "
		"passwords that no source before this one knows."),
	MK_CONF_E(struct conf, users, "everybody", "everybody|existing",
		"everybody: whoever has a token has an account. existing: the other sources in auth tell who "
		"has one."),
	MK_CONF_MS(struct conf, timeout, "5s", "100ms..60s", "Time limit for the provider's answer."),
	MK_CONF_FIELD(struct conf, connections, int64_t, MK_CONF_INT, 0, "4", "1..64",
		"Threads that ask the provider, each over a connection of its own."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

enum { M_LOGINS, M_REFUSED, M_REQUESTS, M_FAILURES };

/* ---- asking the provider (RFC 7662) --------------------------------------------------------- */

/* Returns NULL if the token is valid, with its user in *user_out; or else the reason. */
static const char *judge(const struct mk_inst *i, const struct mk_json *j, struct mk_str domain,
	struct mk_jid **user_out, int64_t *left_ms_out)
{
	const struct conf *c = mk_inst_conf(i);
	const struct claims_rules rules = { .issuer = c->issuer, .audience = token_audience(c->audience),
		.leeway_ms = c->leeway };
	const char *why;

	if (!mk_json_bool(mk_json_get(j, "active"), false))
		return "it is not active";
	why = claims_fault(j, &rules, mk_wall_ms(), left_ms_out);
	if (why != NULL)
		return why;
	if (c->scope != NULL && !claims_have_scopes(j, c->scope))
		return "it lacks the scope";
	return token_user(i, &c->bare_name_domains, j, c->username_key, domain, user_out);
}

/* RFC 6749 2.3.1: the client's name and its secret are form-encoded before they are joined. */
static char *encode_credentials(struct mk_arena *a, const char *credentials)
{
	const char *colon = credentials != NULL ? strchr(credentials, ':') : NULL;
	char *out;
	size_t n;

	if (colon == NULL)
		return NULL;
	out = mk_arena_alloc(a, 3 * strlen(credentials) + 1);
	n = mk_percent_encode(out, (struct mk_str){ credentials, (size_t)(colon - credentials) }, "");
	out[n++] = ':';
	mk_percent_encode(out + n, mk_strz(colon + 1), "");
	return out;
}

static const struct mk_http_client_response *post_token(struct mk_inst *i, struct mk_arena *a,
	const struct conf *c, struct mk_str token, uint32_t breaker)
{
	static const char begin[] = "token_type_hint=access_token&token=";
	size_t n = sizeof begin - 1;
	char *body = mk_arena_alloc(a, n + 3 * token.n + 1);
	char *credentials = encode_credentials(a, c->credentials);

	memcpy(body, begin, n);
	n += mk_percent_encode(body + n, token, "");
	const struct mk_http_client_request q = { .size = sizeof q, .url = c->introspection_url,
		.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | breaker,
		.content_type = "application/x-www-form-urlencoded", .body = { body, n },
		.max_response_bytes = ANSWER_MAX, .timeout_ms = c->timeout,
		.max_active = MK_HTTP_CLIENT_ACTIVE_MAX, .ca_file = c->ca_file,
		.credentials = credentials };
	const struct mk_http_client_response *res = mk_http_client_call(i, &q, a);
	explicit_bzero(body, n);
	if (credentials != NULL)
		explicit_bzero(credentials, strlen(credentials));
	return res;
}

static struct mk_json *read_answer(const struct mk_http_client_response *res)
{
	struct mk_json *j = NULL;

	if (res->error == 0 && res->status == 200 && mk_json_read(res->body, NULL, &j) == 0 &&
	    mk_json_get(j, "active") != NULL)          /* RFC 7662 2.2 requires it */
		return j;
	mk_json_free(&j);
	return NULL;
}

/* The provider's answer, which is the caller's to free; NULL: none. */
static struct mk_json *introspect(struct mk_inst *i, struct mk_arena *a, struct mk_str token)
{
	const struct mk_http_client_response *res = post_token(i, a, mk_inst_conf(i), token,
		MK_HTTP_CLIENT_SHARED_BREAKER);
	struct mk_json *j = read_answer(res);

	mk_metric_add(i, M_REQUESTS, 1);
	if (j != NULL)
		return j;
	mk_metric_add(i, M_FAILURES, 1);
	if (res->status != 0 && mk_breaker_may_log(mk_inst_data(i)))
		mk_log(i, MK_ERROR, "the provider does not tell whose a token is", "status=%d reason=%s",
			res->status, res->status == 401 ? "are credentials right?"
			: res->error == 0 && res->status == 200 ? "it is no JSON with 'active'"
			: res->reason);
	return NULL;
}

/* The hash of the token that this thread has accepted last. Such tokens have no form that tells them from
 * passwords. But they are never cached, so each login asks is_confined on the thread that has checked it. */
static _Thread_local uint8_t last_accepted[32];

static bool is_confined(struct mk_inst *i, struct mk_str secret)
{
	const struct conf *c = mk_inst_conf(i);
	uint8_t hash[sizeof last_accepted];

	if (c->introspection_url == NULL || c->lasting_credentials)
		return false;
	mk_hash_digest(MK_SHA256, secret.p, secret.n, hash);
	return mk_equal_ct(hash, last_accepted, sizeof hash);
}

/* Only the provider knows whose a token is. */
static const char *claimed_user(struct mk_inst *, struct mk_arena *, struct mk_str)
{
	return NULL;
}

static const struct mk_login_tokens_svc login_tokens = { sizeof login_tokens, is_confined, claimed_user };

static enum mk_auth_answer ask(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
	struct mk_str text, struct mk_jid **user_out, int64_t *left_ms_out)
{
	const struct conf *c = mk_inst_conf(i);
	enum mk_auth_answer a;
	struct mk_json *j;
	const char *why;

	if (c->introspection_url == NULL)
		return MK_AUTH_UNKNOWN;
	j = introspect(i, mk_store_arena(st), text);
	if (j == NULL)
		return MK_AUTH_LATER;
	why = judge(i, j, domain, user_out, left_ms_out);
	mk_json_free(&j);
	if (why == NULL && c->users == EXISTING && (a = mk_account_exists(st, *user_out)) != MK_AUTH_YES) {
		mk_jid_unref(user_out);
		if (a == MK_AUTH_LATER)
			return a;
		why = "there is no such account";
	}
	if (why == NULL) {
		mk_hash_digest(MK_SHA256, text.p, text.n, last_accepted);
		return MK_AUTH_YES;
	}
	mk_log(i, mk_breaker_may_log(mk_inst_data(i)) ? MK_INFO : MK_DEBUG, "a token is refused",
		"reason=%s", why);
	return MK_AUTH_UNKNOWN;        /* it may be another source's            */
}

static enum mk_auth_answer token(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
	struct mk_str text, struct mk_jid **user_out)
{
	struct mk_jid *user = NULL;
	int64_t left_ms;
	enum mk_auth_answer a = ask(i, st, domain, text, &user, &left_ms);

	if (a == MK_AUTH_YES)
		*user_out = user;
	return a;
}

/* For clients that know PLAIN alone. */
static enum mk_auth_answer plain(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str typed, struct mk_str)
{
	struct mk_jid *whose = NULL;
	int64_t left_ms;
	enum mk_auth_answer a;

	/* Passwords must not be sent to the provider. */
	if (!((const struct conf *)mk_inst_conf(i))->plain)
		return MK_AUTH_UNKNOWN;
	a = ask(i, st, mk_jid_domain(user), typed, &whose, &left_ms);
	if (a != MK_AUTH_YES)
		return a;
	if (!mk_jid_bare_eq(whose, user))
		a = MK_AUTH_NO;
	mk_jid_unref(&whose);
	/* Don't cache the result: the token can be revoked at any time. */
	mk_account_remember(0);
	return a;
}

static enum mk_auth_answer exists(struct mk_inst *i, struct mk_store *, const struct mk_jid *)
{
	const struct conf *c = mk_inst_conf(i);

	return c->users == EVERYBODY && c->introspection_url != NULL ? MK_AUTH_YES : MK_AUTH_UNKNOWN;
}

static bool has_scram(struct mk_inst *, enum mk_hash) { return false; }

static unsigned threads(struct mk_inst *i)
{
	const struct conf *c = mk_inst_conf(i);

	return c->introspection_url != NULL ? (unsigned)c->connections : 0;
}

static const struct mk_source source = { .size = sizeof source, .name = "oauthbearer", .exists = exists,
	.plain_typed = plain, .token = token, .has_scram = has_scram, .threads = threads,
	.password_max = MK_TOKEN_MAX };

/* ---- the mechanism (RFC 7628) ------------------------------------------------------------------ */

struct exchange { bool has_failed; };

/* 3.2.2: the client is told why, and where to get a token. It answers by ^A, and fails then. */
static enum mk_sasl_result explain(struct mk_inst *i, struct mk_sasl *x)
{
	const struct conf *c = mk_inst_conf(i);
	struct mk_json *o = mk_json_object();

	json_put_str(o, "status", MK_STR("invalid_token"));
	json_put_optional(o, "scope", c->scope);
	json_put_optional(o, "openid-configuration", c->discovery);
	mk_sasl_say(x, json_finish(mk_sasl_arena(x), &o));
	((struct exchange *)mk_sasl_state(x))->has_failed = true;
	return MK_SASL_CONTINUE;
}

static enum mk_sasl_result refuse(struct mk_inst *i, struct mk_sasl *x, const char *condition)
{
	mk_metric_add(i, M_REFUSED, 1);
	if (strcmp(condition, "not-authorized") == 0)
		mk_sasl_note(x, "failure-reason", "the token was not accepted");
	return mk_sasl_fail(x, condition);
}

/* The authorization identity, if any, must be the token's user. Conversations leaves out the domain. */
static bool is_wanted(struct mk_str authzid, const struct mk_jid *user)
{
	struct mk_jid *j = NULL;

	if (authzid.n == 0)
		return true;
	if ((memchr(authzid.p, '@', authzid.n) != NULL ? mk_jid_parse(authzid, &j)
		: mk_jid_make(authzid, mk_jid_domain(user), MK_STR_NONE, &j)) < 0)
		return false;
	bool is = mk_jid_bare_eq(j, user);
	mk_jid_unref(&j);
	return is;
}

static enum mk_sasl_result step_stored(struct mk_inst *i, struct mk_sasl *x, struct mk_str data,
	struct mk_store *st)
{
	struct mk_jid *user = NULL;
	enum mk_sasl_result r;
	struct message m;

	if (!message_read(mk_sasl_arena(x), data, &m))
		return refuse(i, x, "malformed-request");
	switch (mk_account_token(st, mk_sasl_domain(x), m.token, &user)) {
	case MK_AUTH_YES: break;
	case MK_AUTH_ELSEWHERE: return MK_SASL_JOB;
	case MK_AUTH_LATER: return refuse(i, x, "temporary-auth-failure");
	default: return explain(i, x);
	}
	mk_sasl_claim(x, user);
	mk_sasl_credential_token(x, user, m.token);
	if (!is_wanted(m.authzid, user)) {
		r = refuse(i, x, "invalid-authzid");
	} else if (mk_sasl_user(x, user) < 0) {
		r = refuse(i, x, "not-authorized");
	} else {
		mk_metric_add(i, M_LOGINS, 1);
		r = MK_SASL_OK;
	}
	mk_jid_unref(&user);
	return r;
}

static enum mk_sasl_result step(struct mk_inst *i, struct mk_sasl *x, struct mk_str data, bool has_data)
{
	struct message m;

	if (((struct exchange *)mk_sasl_state(x))->has_failed)
		return refuse(i, x, "not-authorized");
	if (!has_data) {
		/* An empty challenge asks for the initial response (RFC 4422 5.1). */
		mk_sasl_say(x, MK_STR(""));
		return MK_SASL_CONTINUE;
	}
	if (!message_read(mk_sasl_arena(x), data, &m))
		return refuse(i, x, "malformed-request");
	return m.token.n != 0 ? MK_SASL_JOB : explain(i, x);
}

static const struct mk_mech mech = { .size = sizeof mech, .flags = MK_MECH_PLAINTEXT, .name = "OAUTHBEARER",
	.strength = 2, .state_bytes = sizeof(struct exchange), .step = step, .step_stored = step_stored };

/* ---- the plugin ----------------------------------------------------------------------------------- */

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct conf *c = mk_conf_view_values(v);
	const struct { const char *key, *url; } urls[] = { { "discovery", c->discovery },
		{ "introspection_url", c->introspection_url } };
	int r = 0;

	for (size_t i = 0; i < sizeof urls / sizeof *urls; i++) {
		const char *why = urls[i].url != NULL ? mk_url_check(urls[i].url) : NULL;
		if (why != NULL) {
			mk_conf_refuse(v, d, urls[i].key, "'%.100s' %s", urls[i].url, why);
			r = -MK_EINVAL;
		}
	}
	if (c->credentials != NULL && *c->credentials != '\0' && strchr(c->credentials, ':') == NULL) {
		mk_conf_refuse(v, d, "credentials", "a client's name, a colon and its secret are needed");
		r = -MK_EINVAL;
	}
	if (c->introspection_url != NULL && token_check_audience(v, d, c->audience) < 0)
		r = -MK_EINVAL;
	return r;
}

static void stop(struct mk_inst *i)
{
	struct mk_breaker *log_limit = mk_inst_data(i);

	mk_breaker_free(&log_limit);
}

static int start(struct mk_inst *i)
{
	int r;

	mk_inst_set_data(i, mk_breaker_new(1000, 10000));
	r = mk_mech_add(i, &mech);
	if (r == 0)
		r = mk_service_offer(i, MK_LOGIN_TOKENS, 1, &login_tokens);
	if (r == 0)
		r = mk_source_add(i, &source);
	if (r < 0)
		stop(i);
	return r;
}

static const struct mk_metric
	logins = { sizeof(struct mk_metric), MK_COUNTER, "logins_total", "Logins by OAUTHBEARER." },
	refused = { sizeof(struct mk_metric), MK_COUNTER, "refused_total", "Logins refused." },
	requests = { sizeof(struct mk_metric), MK_COUNTER, "requests_total", "Questions to the provider." },
	failures = { sizeof(struct mk_metric), MK_COUNTER, "failures_total",
		"Questions that it did not answer." };
static const struct mk_metric *const metrics[] = { [M_LOGINS] = &logins, [M_REFUSED] = &refused,
	[M_REQUESTS] = &requests, [M_FAILURES] = &failures, NULL };
static const char *const needs[] = { MK_HTTP_CLIENT, NULL };

static void check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	struct conf conf = *(const struct conf *)mk_inst_conf(i);
	const struct mk_http_client_response *res;
	struct mk_arena *a = mk_store_arena(st);
	const char *fault = NULL;
	struct mk_json *j;

	if (conf.introspection_url == NULL)
		return;
	conf.timeout = mk_check_timeout_ms(c);
	res = post_token(i, a, &conf, MK_STR(MK_CHECK_USER), MK_HTTP_CLIENT_NO_BREAKER);
	j = read_answer(res);
	if (j == NULL)
		fault = res->error < 0 ? res->reason
			: mk_arena_printf(a, "it answers with status %d, and without 'active'", res->status);
	mk_json_free(&j);
	mk_check_service(c, conf.introspection_url, "introspection_url, credentials, ca_file",
		"nobody can log in with a token", fault);
}

static void requirements(struct mk_requirements *r, const void *conf)
{
	const struct conf *c = conf;

	if (c->introspection_url != NULL)
		token_require_domains(r, &c->bare_name_domains);
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.services = check_services };

MK_PLUGIN(oauthbearer, "oauthbearer",
	.version = "1.0",
	.summary = "Login by the token of an OAuth provider (SASL OAUTHBEARER, RFC 7628)",
	.license = "BSD-2-Clause",
	.flags = MK_PLUGIN_PER_TYPE,
	.conf = &schema,
	.metrics = metrics,
	.check = check,
	.needs = needs,
	.start = start,
	.stop = stop,
	.checks = &checks)
