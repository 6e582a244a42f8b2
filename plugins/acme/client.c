/*
 * acme/client.c - signed requests, the directory and the account (RFC 8555 6, 7.1 to 7.3)
 */
#include "client.h"

#include <meerkat/memory.h>
#include <meerkat/backoff.h>
#include <meerkat/server.h>

#include "../lib/base64url/base64url.h"
#include "../lib/json-members/json_members.h"
#include "keys.h"

#define PROBLEM "urn:ietf:params:acme:error:"
#define NONCE_RETRIES 10
#define RESPONSE_MAX 65536
#define RETRY_AFTER_MAX (HOUR * 24 * 7)
#define RETRY_FIRST_MS 100
#define RETRY_FOR_MS 10000             /* longer would delay the other domains  */

/* Let's Encrypt reads from replicas, so what it has just made may get 404 for a moment. The HTTP client
 * can't repeat the requests, since each needs a new nonce. */
static const struct mk_http_temporary temporary[] = { { 404, 404, RETRY_FIRST_MS },
	{ 408, 408, RETRY_FIRST_MS }, { 500, 504, RETRY_FIRST_MS }, { 0 } };
static const struct mk_http_policy policy = { .size = sizeof policy, .temporary = temporary };

static const struct mk_http_policy *policy_of(const char *)
{
	return &policy;
}

const struct mk_http_policy_svc client_policies = { sizeof client_policies, policy_of };

void client_begin(struct client *c, const char *domain)
{
	c->domain = domain;
	c->arena = mk_arena_new();
	c->nonce = c->error = NULL;
	c->limited_until = 0;
}

void client_end(struct client *c)
{
	if (c->response != NULL)
		mk_memory_trim(0);     /* each connection has parsed the CA bundle */
	c->response = NULL;
	mk_json_free(&c->body);
	mk_arena_free(&c->arena);
}

bool client_fail(struct client *c, const char *error)
{
	c->error = error;
	return false;
}

const char *client_describe(struct client *c, const struct mk_json *problem)
{
	const char *type = json_text_at(problem, "type");
	char *line;

	if (*type == '\0')
		return "the CA gave no reason";
	if (strncmp(type, PROBLEM, sizeof PROBLEM - 1) == 0)
		type += sizeof PROBLEM - 1;
	line = mk_arena_printf(c->arena, "%.500s (%.60s)", json_text_at(problem, "detail"), type);
	for (char *p = line; *p != '\0'; p++)
		if (*p < ' ' || *p > '~')
			*p = '?';
	return line;
}

static int status_of(const struct client *c) { return c->response != NULL ? c->response->status : 0; }

static void pause_all(struct client *c, int64_t max_ms)
{
	int64_t latest = mk_wall_ms() + max_ms;

	c->account.paused_until = c->limited_until < latest ? c->limited_until : latest;
	account_save(c->store, &c->account);
}

/* A 429 holds only this domain. If the limit is the account's, each domain gets its own 429, and
 * orders_per_hour bounds those requests. */
static void note_limit(struct client *c)
{
	int64_t wait;

	if (status_of(c) != 429 && status_of(c) != 503)
		return;
	wait = mk_http_client_header(c->response, "Retry-After") != NULL ? c->response->retry_after_ms : 0;
	if (wait <= 0)
		wait = c->settings->retry_delay;
	c->limited_until = mk_wall_ms() + (wait < RETRY_AFTER_MAX ? wait : RETRY_AFTER_MAX);
	if (status_of(c) == 503)
		pause_all(c, HOUR);
}

static bool request(struct client *c, const char *method, const char *url, const char *jws)
{
	const char *headers[] = { mk_arena_printf(c->arena, "User-Agent: Meerkat/%s", mk_server_version()),
		NULL };
	const struct mk_http_client_request q = { .size = sizeof q, .url = url, .method = method,
		.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_NO_BREAKER | MK_HTTP_CLIENT_NO_REUSE,
		.headers = headers,
		.content_type = jws != NULL ? "application/jose+json" : NULL, .body = mk_strz(jws),
		.ca_file = c->settings->ca_file, .share = c->domain, .max_response_bytes = RESPONSE_MAX };
	const struct mk_http_client_response *res;

	c->response = res = strncmp(url, "https://", 8) == 0 ? mk_http_client_call(c->inst, &q, c->arena)
		: NULL;
	mk_json_free(&c->body);        /* only now, as url may point into it    */
	if (res == NULL)
		return client_fail(c, "an https URL is missing in the CA's answer");
	if (res->error < 0)
		return client_fail(c, mk_arena_printf(c->arena, "no answer from the CA: %s", res->reason));
	c->nonce = mk_http_client_header(res, "Replay-Nonce");
	mk_json_read(res->body, NULL, &c->body);
	return res->status / 100 == 2 || client_fail(c,
		mk_arena_printf(c->arena, "HTTP status %d: %s", res->status, client_describe(c, c->body)));
}

/* RFC 7515 7.2.2. Takes header. With mac_key it uses HS256, else the account's key. NULL on failure. */
static const char *sign(struct client *c, struct mk_json *header, const char *payload, struct mk_str mac_key)
{
	struct mk_arena *a = c->arena;
	const char *head, *input, *signature;
	uint8_t mac[32];

	json_put_text(header, "alg", mac_key.n > 0 ? "HS256" : "ES256");
	head = json_finish(a, &header).p;
	head = base64url(a, head, strlen(head));
	payload = base64url(a, payload, strlen(payload));
	input = mk_arena_printf(a, "%s.%s", head, payload);
	if (mac_key.n > 0) {
		mk_hmac(MK_SHA256, mac_key.p, mac_key.n, input, strlen(input), mac);
		signature = base64url(a, mac, sizeof mac);
	} else if ((signature = keys_sign(a, c->account.key, input)) == NULL) {
		return NULL;
	}
	return mk_arena_printf(a, "{\"protected\":\"%s\",\"payload\":\"%s\",\"signature\":\"%s\"}", head,
		payload, signature);
}

static void put_json(struct mk_json *to, const char *key, const char *text)
{
	struct mk_json *value;

	if (text != NULL && mk_json_read(mk_strz(text), NULL, &value) == 0)
		mk_json_put(to, key, value);
}

static bool post_once(struct client *c, const char *url, const char *payload)
{
	struct mk_json *header;
	const char *jws;

	if (c->nonce == NULL && !request(c, "HEAD", json_text_at(c->directory, "newNonce"), NULL))
		return false;
	if (c->nonce == NULL)
		return client_fail(c, "the CA sent no nonce");
	header = mk_json_object();
	json_put_text(header, "nonce", c->nonce);
	json_put_text(header, "url", url);
	if (*c->account.url != '\0')
		json_put_text(header, "kid", c->account.url);
	else
		put_json(header, "jwk", keys_jwk(c->arena, c->account.key));
	c->nonce = NULL;
	jws = sign(c, header, payload, MK_STR_NONE);
	return jws != NULL ? request(c, "POST", url, jws) : client_fail(c, "the request can't be signed");
}

bool client_is_problem(const struct client *c, const char *type)
{
	return mk_streq(json_text_at(c->body, "type"), mk_arena_printf(c->arena, PROBLEM "%s", type));
}

static bool is_temporary(const struct client *c, bool is_repeatable)
{
	const struct mk_http_client_response *res = c->response;

	if (res == NULL || !is_repeatable)
		return status_of(c) == 503;
	return res->error == -MK_EIO || res->error == -MK_ETIMEOUT ||
		mk_http_policy_temporary(&policy, res->status) != NULL;
}

/* payload NULL: GET, without a signature. is_repeatable: the CA may process it twice. */
static bool exchange(struct client *c, const char *url, const char *payload, bool is_repeatable)
{
	mk_usec deadline = mk_now_usec() + RETRY_FOR_MS * INT64_C(1000);
	unsigned retries = 0, bad_nonces = 0;

	url = mk_arena_strdup(c->arena, url);
	while (payload != NULL ? !post_once(c, url, payload) : !request(c, "GET", url, NULL)) {
		int64_t delay;

		if (client_is_problem(c, "badNonce") && bad_nonces++ < NONCE_RETRIES)
			continue;
		if (!is_temporary(c, is_repeatable))
			return false;
		delay = mk_backoff(RETRY_FIRST_MS, RETRY_FOR_MS, retries++);
		if (delay < c->response->retry_after_ms)
			delay = c->response->retry_after_ms;
		if (delay > (deadline - mk_now_usec()) / 1000)
			return false;
		if (!wait_ms(c->inst, delay))
			return client_fail(c, INTERRUPTED);
	}
	return true;
}

static bool converse(struct client *c, const char *url, const char *payload, bool is_repeatable)
{
	if (exchange(c, url, payload, is_repeatable))
		return true;
	if (mk_streq(c->error, INTERRUPTED))
		return false;
	note_limit(c);
	/* The next attempt registers again. */
	if (client_is_problem(c, "accountDoesNotExist")) {
		c->is_account_unknown = true;
		c->account.url = "";
		account_save(c->store, &c->account);
	}
	return false;
}

bool client_post(struct client *c, const char *url, const char *payload)
{
	return converse(c, url, payload, true);
}

bool client_create(struct client *c, const char *url, const char *payload)
{
	return converse(c, url, payload, false);
}

static bool read_directory(struct client *c)
{
	if (c->directory != NULL)
		return true;
	if (!converse(c, c->settings->directory, NULL, false))
		return false;
	if (*json_text_at(c->body, "newOrder") == '\0')
		return client_fail(c, "the setting 'directory' does not lead to an ACME directory");
	c->directory = mk_json_share(c->body);
	return true;
}

static bool save_account(struct client *c)
{
	return account_save(c->store, &c->account) == 0 || client_fail(c, "storage is unavailable");
}

/* RFC 8555 7.3.4 */
static const char *external_binding(struct client *c, const char *url, const char *jwk)
{
	struct mk_json *header = mk_json_object();

	json_put_text(header, "kid", c->settings->eab_id);
	json_put_text(header, "url", url);
	return sign(c, header, jwk, unbase64url(c->arena, mk_strz(c->settings->eab_key)));
}

/* Registers the account, or updates its contact. */
static bool send_account(struct client *c, const char *jwk)
{
	const struct settings *s = c->settings;
	bool is_new = *c->account.url == '\0';
	const char *url = is_new ? json_text_at(c->directory, "newAccount") : c->account.url;
	struct mk_json *payload = mk_json_object(), *contact = mk_json_array();

	if (*s->email != '\0')
		json_put_text(contact, NULL, mk_arena_printf(c->arena, "mailto:%s", s->email));
	mk_json_put(payload, "contact", contact);
	if (is_new)
		mk_json_put(payload, "termsOfServiceAgreed", mk_json_new_bool(true));
	if (is_new && s->eab_id != NULL)
		put_json(payload, "externalAccountBinding", external_binding(c, url, jwk));
	if (!client_create(c, url, json_finish(c->arena, &payload).p))
		return false;
	if (is_new && (url = mk_http_client_header(c->response, "Location")) == NULL)
		return client_fail(c, "the CA sent no URL for the account");
	c->account.url = mk_arena_strdup(mk_store_arena(c->store), url);
	c->account.email = s->email;
	return save_account(c);
}

static bool log_in(struct client *c)
{
	bool is_new = *c->account.key == '\0';
	const char *key, *jwk;

	if (!read_directory(c))
		return false;
	key = is_new ? keys_generate(mk_store_arena(c->store)) : c->account.key;
	if (key == NULL || (jwk = keys_jwk(c->arena, key)) == NULL)
		return client_fail(c, "the account's key can't be used");
	c->account.key = key;
	/* If the CA's answer is lost, the stored key finds the same account again. */
	if (is_new && !save_account(c))
		return false;
	return (*c->account.url != '\0' && mk_streq(c->account.email, c->settings->email)) ||
		send_account(c, jwk);
}

/* These requests are about no domain, and the order budget does not count them. */
bool client_log_in(struct client *c)
{
	if (log_in(c))
		return true;
	if (status_of(c) == 429)
		pause_all(c, HOUR);
	return false;
}

/* RFC 8555 7.3.6. "unauthorized" also has other reasons, so the CA is asked about the account itself. */
static bool is_deactivated(struct client *c)
{
	const char *status;

	if (*c->account.url == '\0')           /* the registration of its key was refused */
		return true;
	if (!client_post(c, c->account.url, ""))
		return client_is_problem(c, "unauthorized");
	status = json_text_at(c->body, "status");
	return mk_streq(status, "deactivated") || mk_streq(status, "revoked");
}

/* The old key stays unless the CA accepts the new one: an external account binding may work only once. */
bool client_replace_account(struct client *c)
{
	const char *key, *jwk, *old_key = c->account.key, *old_url = c->account.url;

	if (c->directory == NULL || !is_deactivated(c) ||
	    (key = keys_generate(mk_store_arena(c->store))) == NULL ||
	    (jwk = keys_jwk(c->arena, key)) == NULL)
		return false;
	c->account.key = key;
	c->account.url = "";
	if (send_account(c, jwk)) {
		mk_log(c->inst, MK_WARN, "the CA has deactivated the ACME account; a new one is registered",
			"old=%s new=%s", old_url, c->account.url);
		return true;
	}
	c->account.key = old_key;
	c->account.url = old_url;
	save_account(c);
	return false;
}

bool client_renewal_window(struct client *c, const char *id, struct window *out)
{
	const struct mk_json *window;
	const char *base;

	if (!read_directory(c) || *(base = json_text_at(c->directory, "renewalInfo")) == '\0')
		return false;
	if (!converse(c, mk_arena_printf(c->arena, "%s%s%s", base,
			base[strlen(base) - 1] == '/' ? "" : "/", id), NULL, false))
		return false;
	window = mk_json_get(c->body, "suggestedWindow");
	out->retry_after_ms = c->response->retry_after_ms;
	return mk_time_parse(mk_strz(json_text_at(window, "start")), &out->start) == 0 &&
		mk_time_parse(mk_strz(json_text_at(window, "end")), &out->end) == 0 && out->start < out->end;
}
