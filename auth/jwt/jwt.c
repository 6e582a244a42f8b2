/*
 * jwt.c - users who show a signed token in the place of a password (JSON Web Token, RFC 7519)
 *
 * Keys are read when they are first needed, and from time to time anew. All functions run in jobs; with
 * keys that a web server has, logins have threads of the instance's own.
 */
#include <errno.h>
#include <stdio.h>

#include <meerkat/auth.h>
#include <meerkat/check.h>
#include <meerkat/login.h>
#include <meerkat/plugin.h>
#include <meerkat/backoff.h>
#include <meerkat/svc/http-client.h>
#include <meerkat/svc/event-stream.h>
#include <meerkat/svc/login-tokens.h>
#include <meerkat/workaround.h>

#include "../../plugins/lib/credentials/token_settings.h"
#include "../../plugins/lib/jwt/key_cache.h"
#include "../../plugins/lib/jwt/token.h"

#define FILE_MAX (INT64_C(1) << 20)
#define THREADS 4

enum users { EVERYBODY, EXISTING };
struct conf {
	struct mk_conf_list algorithm, bare_name_domains;
	const char *secret, *key_file, *jwks_url, *ca_file, *username_key, *issuer, *audience;
	int64_t refresh, timeout, leeway;
	int users;
	bool unsafe_short_secret, lasting_credentials;
};

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct conf, algorithm, struct mk_conf_list, MK_CONF_LIST,
		MK_CONF_RELOAD | MK_CONF_REQUIRED, NULL, TOKEN_ALGORITHMS,
		"Algorithm that tokens are signed with, or a list."),
	MK_CONF_FIELD(struct conf, secret, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, NULL, NULL,
		"For HS256, HS384 and HS512: the secret that signs tokens, of at least 32, 48 or 64 bytes."),
	MK_CONF_B(struct conf, unsafe_short_secret, "no",
		"Whether a shorter secret is accepted. Whoever has one token can find a short secret by "
		"trying, and then log in as anybody."),
	MK_CONF_FIELD(struct conf, key_file, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, "shared",
		"File with public keys or certificates (PEM), or with JSON Web Keys."),
	MK_CONF_STR(struct conf, jwks_url, NULL,
		"Web address where whoever issues tokens has its keys, as JSON Web Keys."),
	MK_CONF_FIELD(struct conf, ca_file, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"File of CA certificates that may sign the certificate of that web server. Not set: those of "
		"the system."),
	MK_CONF_FIELD(struct conf, refresh, int64_t, MK_CONF_DURATION, 0, "1h", "10s..7d",
		"How often key_file and jwks_url are read anew. A token with a new key causes that, too."),
	MK_CONF_MS(struct conf, timeout, "5s", "100ms..60s", "Time limit for an answer of jwks_url."),
	MK_CONF_STR(struct conf, username_key, "sub",
		"Name of the claim that has the user's name, or the address."),
	MK_CONF_STR(struct conf, issuer, NULL, "What the claim iss must be. Not set: anything."),
	MK_CONF_STR(struct conf, audience, NULL,
		"Required: what the claim aud must name. none: only tokens without that claim log in."),
	TOKEN_BARE_NAME_DOMAINS(struct conf),
	MK_CONF_MS(struct conf, leeway, "10s", "0..5m",
		"How much the clock of who issues tokens may differ from this one."),
	MK_CONF_E(struct conf, users, "everybody", "everybody|existing",
		"everybody: whoever has a token has an account. existing: the other sources in auth tell who "
		"has one."),
	TOKEN_LASTING_CREDENTIALS(struct conf),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

enum { M_LOGINS, M_REFUSED, M_READS, M_FAILURES };

struct state {
	struct mk_breaker *log_limit;
	struct key_cache *keys;
};

/* ---- keys ------------------------------------------------------------------------------ */

static bool is_pem(const char *text) { return strstr(text, "-----BEGIN ") != NULL; }

/* NULL, or what is wrong. */
static const char *add_file(struct keys *k, const char *path)
{
	char *text = mk_arena_alloc(k->arena, FILE_MAX);
	FILE *f = fopen(path, "re");
	const char *why;
	size_t n;

	if (f == NULL)
		return strerror(errno);
	n = fread(text, 1, FILE_MAX, f);
	why = ferror(f) ? "can't be read" : n == FILE_MAX ? "is too long"
		: memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0
			? "is not UTF-8 text; save it as UTF-8"
		: keys_add(k, (struct mk_str){ text, n });
	fclose(f);
	explicit_bzero(text, n);       /* JSON Web Keys may be secret           */
	return why;
}

/* Adds the locally configured keys. On error, *setting_out names the faulty setting. */
static const char *add_own(struct keys *k, const struct conf *c, const char **setting_out)
{
	const char *why = NULL;

	k->secret_min = c->unsafe_short_secret ? 0 : token_secret_min(token_algorithms(&c->algorithm));
	*setting_out = "secret";
	if (c->secret != NULL && *c->secret != '\0') {
		if (is_pem(c->secret))
			why = strstr(c->secret, "-----END ") != NULL ? keys_add(k, mk_strz(c->secret))
				: "has the first line of a key alone: name the file in key_file";
		else
			why = keys_add_secret(k, mk_strz(c->secret));
	}
	if (why == NULL && c->key_file != NULL) {
		*setting_out = "key_file";
		why = add_file(k, c->key_file);
	}
	return why;
}

static const char *add_web(struct mk_inst *i, struct mk_arena *a, struct keys *k, const struct conf *c,
	uint32_t breaker)
{
	const struct mk_http_client_request q = { .size = sizeof q, .url = c->jwks_url,
		.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | breaker,
		.max_response_bytes = (size_t)FILE_MAX, .timeout_ms = c->timeout, .ca_file = c->ca_file };
	const struct mk_http_client_response *res = mk_http_client_call(i, &q, a);

	if (res->error < 0)
		return mk_arena_printf(a, "the web server does not answer: %s", res->reason);
	if (res->status != 200)
		return mk_arena_printf(a, "the web server answers with status %d", res->status);
	return keys_add(k, res->body);
}

/* NULL: some can't be read, which is logged. */
static struct keys *read_keys(struct mk_inst *i, struct mk_arena *a, const void *conf)
{
	const struct conf *c = conf;
	struct state *s = mk_inst_data(i);
	struct keys *k = keys_new();
	const char *setting, *why = add_own(k, c, &setting);

	if (why == NULL && c->jwks_url != NULL) {
		setting = "jwks_url";
		why = add_web(i, a, k, c, MK_HTTP_CLIENT_SHARED_BREAKER);
	}
	mk_metric_add(i, M_READS, 1);
	if (why == NULL)
		return k;
	mk_metric_add(i, M_FAILURES, 1);
	if (mk_breaker_may_log(s->log_limit))
		mk_log(i, MK_ERROR, "the keys of tokens can't be read", "setting=%s reason=%s", setting, why);
	keys_unref(&k);
	return NULL;
}

/* ---- tokens ---------------------------------------------------------------------------- */

struct verdict {
	enum mk_auth_answer a;
	const char *why;
	struct mk_jid *user;           /* with MK_AUTH_YES; the caller's        */
	int64_t left_ms;
	bool is_signed;
};

static void judge(struct mk_inst *i, struct mk_arena *a, struct mk_str domain, struct mk_str token,
	const struct keys *k, struct verdict *v, bool *is_unknown_out)
{
	const struct conf *c = mk_inst_conf(i);
	const struct claims_rules rules = { .issuer = c->issuer, .audience = token_audience(c->audience),
		.leeway_ms = c->leeway };
	struct mk_json *claims = NULL;

	v->a = MK_AUTH_NO;
	v->why = token_check(a, token, k, token_algorithms(&c->algorithm), &claims, is_unknown_out);
	if (v->why != NULL)
		return;
	v->is_signed = true;
	v->why = claims_fault(claims, &rules, mk_wall_ms(), &v->left_ms);
	if (v->why == NULL) {
		v->why = token_user(i, &c->bare_name_domains, claims, c->username_key, domain, &v->user);
		v->a = v->user == NULL ? MK_AUTH_NO : MK_AUTH_YES;
	}
	mk_json_free(&claims);
}

static struct verdict check_token(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
	struct mk_str token)
{
	struct verdict v = { .a = MK_AUTH_LATER, .why = "there are no keys" };
	const struct state *s = mk_inst_data(i);
	bool is_unknown = false, is_stale;

	for (int tries = 0; tries < 2; tries++) {
		struct keys *k = key_cache_get(s->keys, mk_store_arena(st), is_unknown, &is_stale);
		if (k == NULL)
			break;
		judge(i, mk_store_arena(st), domain, token, k, &v, &is_unknown);
		keys_unref(&k);
		if (!is_unknown)
			break;
		if (is_stale)
			v.a = MK_AUTH_LATER;
	}
	return v;
}

/* Whether the user has an account; of somebody else's if not everybody has. */
static enum mk_auth_answer has_account(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	enum mk_auth_answer a = ((const struct conf *)mk_inst_conf(i))->users == EVERYBODY
		? MK_AUTH_YES : mk_account_exists(st, user);

	return a == MK_AUTH_UNKNOWN ? MK_AUTH_NO : a;
}

static void tell(struct mk_inst *i, enum mk_auth_answer a, const char *why, const struct mk_jid *user)
{
	struct state *s = mk_inst_data(i);

	if (a == MK_AUTH_YES) {
		mk_metric_add(i, M_LOGINS, 1);
		return;
	}
	mk_metric_add(i, M_REFUSED, 1);
	/* Only a few are logged at the usual level, since anybody can cause them. */
	mk_log(i, mk_breaker_may_log(s->log_limit) ? MK_INFO : MK_DEBUG, "a token is refused",
		"user=%s reason=%s",
		user != NULL ? mk_jid_full(user) : "", why);
}

/* A value that is not a token may be a password for the next source. */
static enum mk_auth_answer plain(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str typed, struct mk_str)
{
	struct verdict v;

	if (!token_is_one(typed))
		return MK_AUTH_UNKNOWN;
	v = check_token(i, st, mk_jid_domain(user), typed);
	if (v.a == MK_AUTH_YES && !mk_jid_bare_eq(v.user, user)) {
		v.a = MK_AUTH_NO;
		v.why = "it is another user's";
	} else if (v.a == MK_AUTH_YES) {
		v.a = has_account(i, st, user);
		v.why = "there is no such account";
		mk_account_remember(v.left_ms);
	}
	mk_jid_unref(&v.user);
	if (v.a == MK_AUTH_NO && v.is_signed)
		mk_login_is_no_guess();
	tell(i, v.a, v.why, user);
	return v.a;
}

static enum mk_auth_answer token(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
	struct mk_str text, struct mk_jid **user_out)
{
	struct verdict v;

	if (!token_is_one(text))
		return MK_AUTH_UNKNOWN;
	v = check_token(i, st, domain, text);
	if (v.a == MK_AUTH_YES) {
		v.a = has_account(i, st, v.user);
		v.why = "there is no such account";
	}
	tell(i, v.a, v.why, v.user);
	if (v.a == MK_AUTH_YES)
		*user_out = v.user;
	else if (v.user != NULL)
		mk_jid_unref(&v.user);
	return v.a;
}

static void refresh(struct mk_inst *i, struct mk_store *st)
{
	const struct state *s = mk_inst_data(i);
	struct keys *k = key_cache_get(s->keys, mk_store_arena(st), true, NULL);

	keys_unref(&k);
}

static enum mk_auth_answer exists(struct mk_inst *i, struct mk_store *, const struct mk_jid *)
{
	return ((const struct conf *)mk_inst_conf(i))->users == EVERYBODY ? MK_AUTH_YES : MK_AUTH_UNKNOWN;
}

static struct mk_workaround wa_removal = MK_WORKAROUND("jwt.removal", 0,
	"An account can be removed. That erases its data, but the issuer still decides who can log in.");
static struct mk_workaround *const workarounds[] = { &wa_removal, NULL };

static int remove_user(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	if (exists(i, st, user) != MK_AUTH_YES)
		return -MK_ENOENT;
	return mk_workaround(i, &wa_removal) ? 1 : -MK_EPERM;
}

static bool has_scram(struct mk_inst *, enum mk_hash) { return false; }

static unsigned threads(struct mk_inst *i)
{
	return ((const struct conf *)mk_inst_conf(i))->jwks_url != NULL ? THREADS : 0;
}

static const struct mk_source source = { .size = sizeof source, .name = "jwt", .exists = exists,
	.plain_typed = plain, .token = token, .has_scram = has_scram, .threads = threads,
	.remove = remove_user, .password_max = MK_TOKEN_MAX, .flags = MK_SOURCE_LIGHT };

static bool is_confined(struct mk_inst *i, struct mk_str secret)
{
	return !((const struct conf *)mk_inst_conf(i))->lasting_credentials && token_is_one(secret);
}

static const char *claimed_user(struct mk_inst *i, struct mk_arena *a, struct mk_str text)
{
	const struct conf *c = mk_inst_conf(i);
	struct mk_json *claims = token_unchecked_claims(a, text);
	const char *name = mk_json_text(mk_json_get(claims, c->username_key), NULL);

	if (name != NULL)
		name = mk_arena_strdup(a, name);
	mk_json_free(&claims);
	return name;
}

static const struct mk_login_tokens_svc login_tokens = { sizeof login_tokens, is_confined, claimed_user };

#define NEVER_S 1e15

static int64_t end_ms(struct mk_inst *i, struct mk_str text)
{
	const struct conf *c = mk_inst_conf(i);
	struct mk_json *claims = token_unchecked_claims(mk_turn_arena(), text);
	const double seconds = claims != NULL ? mk_json_real(mk_json_get(claims, "exp"), NEVER_S) : 0;

	mk_json_free(&claims);
	return seconds <= 0 ? 0 : seconds < NEVER_S ? (int64_t)(seconds * 1000) + c->leeway : INT64_MAX;
}

static const struct mk_token_ends_svc token_ends = { sizeof token_ends, end_ms };

/* ---- the plugin -------------------------------------------------------------------------- */

static bool is_set(const char *text) { return text != NULL && *text != '\0'; }

/* NULL, or what is wrong, and with which setting. */
static const char *fault(const struct conf *c, const char **setting)
{
	uint32_t algorithms = token_algorithms(&c->algorithm);
	const char *why;

	*setting = "secret";
	if (!is_set(c->secret) && c->key_file == NULL && !is_set(c->jwks_url))
		return "one of secret, key_file and jwks_url is needed";
	if ((algorithms & TOKEN_SECRET) == algorithms && !is_set(c->secret) && c->key_file == NULL)
		return "is needed for the algorithms HS256, HS384 and HS512";
	*setting = "algorithm";
	if ((algorithms & TOKEN_SECRET) == 0 && is_set(c->secret) && !is_pem(c->secret))
		return "is one of public keys, but secret is none";
	*setting = "username_key";
	if (!is_set(c->username_key))
		return "must name a claim";
	*setting = "jwks_url";
	if (is_set(c->jwks_url) && (why = mk_url_check(c->jwks_url)) != NULL)
		return why;
	struct keys *k = keys_new();
	why = add_own(k, c, setting);
	keys_unref(&k);
	return why;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct conf *c = mk_conf_view_values(v);
	const char *setting, *why = fault(c, &setting);

	if (why != NULL) {
		mk_conf_refuse(v, d, setting, "%s", why);
		return -MK_EINVAL;
	}
	return token_check_audience(v, d, c->audience);
}

static void stop(struct mk_inst *i)
{
	struct state *s = mk_inst_data(i);

	mk_breaker_free(&s->log_limit);
	key_cache_free(&s->keys);
	mk_free(s);
}

static int start(struct mk_inst *i)
{
	const struct conf *c = mk_inst_conf(i);
	struct state *s = mk_alloc(sizeof *s);
	int r;

	s->log_limit = mk_breaker_new(1000, 10000);
	s->keys = key_cache_new(i, read_keys);
	mk_inst_set_data(i, s);
	r = mk_service_offer(i, MK_LOGIN_TOKENS, 1, &login_tokens);
	if (r == 0)
		r = mk_service_offer(i, MK_TOKEN_ENDS, 1, &token_ends);
	if (r == 0)
		r = mk_source_add(i, &source);
	if (r == 0)
		r = mk_every(i, c->refresh, refresh);
	if (r < 0)
		stop(i);
	return r;
}

/* The old keys count no more. */
static int reload(struct mk_inst *i, const void *, struct mk_diag *)
{
	struct state *s = mk_inst_data(i);

	key_cache_clear(s->keys);
	return 0;
}

static const struct mk_metric
	logins = { sizeof(struct mk_metric), MK_COUNTER, "logins_total", "Tokens that were right." },
	refused = { sizeof(struct mk_metric), MK_COUNTER, "refused_total", "Tokens that were refused." },
	reads = { sizeof(struct mk_metric), MK_COUNTER, "key_reads_total",
		"Times that the keys were read anew." },
	failures = { sizeof(struct mk_metric), MK_COUNTER, "key_failures_total",
		"Times that they could not be read." };
static const struct mk_metric *const metrics[] = { [M_LOGINS] = &logins, [M_REFUSED] = &refused,
	[M_READS] = &reads, [M_FAILURES] = &failures, NULL };
static const char *const needs[] = { MK_HTTP_CLIENT, NULL };

static void check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	struct conf conf = *(const struct conf *)mk_inst_conf(i);
	struct keys *k;

	if (conf.jwks_url == NULL)
		return;
	conf.timeout = mk_check_timeout_ms(c);
	k = keys_new();
	mk_check_service(c, conf.jwks_url, "jwks_url, ca_file", "the keys of tokens can't be fetched",
		add_web(i, mk_store_arena(st), k, &conf, MK_HTTP_CLIENT_NO_BREAKER));
	keys_unref(&k);
}

static void requirements(struct mk_requirements *r, const void *conf)
{
	token_require_domains(r, &((const struct conf *)conf)->bare_name_domains);
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.services = check_services };

MK_PLUGIN(jwt, "jwt",
	.version = "1.0",
	.summary = "Login by a signed token in the place of a password (JSON Web Token)",
	.license = "BSD-2-Clause",
	.flags = MK_PLUGIN_PER_TYPE,
	.conf = &schema,
	.metrics = metrics,
	.check = check,
	.needs = needs,
	.workarounds = workarounds,
	.start = start,
	.reload = reload,
	.stop = stop,
	.checks = &checks)
