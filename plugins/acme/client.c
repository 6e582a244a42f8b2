/*
 * acme/client.c - signed requests, the directory and the account (RFC 8555 6, 7.1 to 7.3)
 */
#include "client.h"

#include <malloc.h>
#include <meerkat/server.h>

#include "../lib/base64url/base64url.h"
#include "keys.h"

#define PROBLEM "urn:ietf:params:acme:error:"
#define NONCE_RETRIES 10
#define RESPONSE_MAX 65536
#define RETRY_AFTER_MAX (HOUR * 24 * 7)

void client_begin(struct client *c, const char *domain)
{
	c->domain = domain;
	c->arena = mk_arena_new();
	c->nonce = c->error = NULL;
	c->limited_until = 0;
}

void client_end(struct client *c)
{
#ifdef __GLIBC__
	if (c->response != NULL)
		malloc_trim(0);        /* each connection has parsed the CA bundle */
#endif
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
	const char *type = json_text(problem, "type");
	char *line;

	if (*type == '\0')
		return "the CA gave no reason";
	if (strncmp(type, PROBLEM, sizeof PROBLEM - 1) == 0)
		type += sizeof PROBLEM - 1;
	line = mk_arena_printf(c->arena, "%.500s (%.60s)", json_text(problem, "detail"), type);
	for (char *p = line; *p != '\0'; p++)
		if (*p < ' ' || *p > '~')
			*p = '?';
	return line;
}

/* The CA does not say whether a limit is the domain's or the account's, so other domains wait a little. */
static void note_limit(struct client *c)
{
	int64_t wait = c->response->retry_after_ms, now = mk_wall_ms();
	int64_t others = c->response->status == 503 ? HOUR : c->settings->retry_delay;

	if (wait <= 0)
		wait = c->settings->retry_delay;
	c->limited_until = now + (wait < RETRY_AFTER_MAX ? wait : RETRY_AFTER_MAX);
	c->account.paused_until = now + (wait < others ? wait : others);
	account_save(c->store, &c->account);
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
	if (res->status == 429 || res->status == 503)
		note_limit(c);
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
	head = json_finish(a, &header);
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

	if (c->nonce == NULL && !request(c, "HEAD", json_text(c->directory, "newNonce"), NULL))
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
	return mk_streq(json_text(c->body, "type"), mk_arena_printf(c->arena, PROBLEM "%s", type));
}

bool client_post(struct client *c, const char *url, const char *payload)
{
	int retries = 0;

	url = mk_arena_strdup(c->arena, url);
	do {
		if (post_once(c, url, payload))
			return true;
	} while (client_is_problem(c, "badNonce") && retries++ < NONCE_RETRIES);
	/* The next attempt registers again. */
	if (client_is_problem(c, "accountDoesNotExist")) {
		c->account.url = "";
		account_save(c->store, &c->account);
	}
	return false;
}

static bool read_directory(struct client *c)
{
	if (c->directory != NULL)
		return true;
	if (!request(c, "GET", c->settings->directory, NULL))
		return false;
	if (*json_text(c->body, "newOrder") == '\0')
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
	const char *url = is_new ? json_text(c->directory, "newAccount") : c->account.url;
	struct mk_json *payload = mk_json_object(), *contact = mk_json_array();

	if (*s->email != '\0')
		json_put_text(contact, NULL, mk_arena_printf(c->arena, "mailto:%s", s->email));
	mk_json_put(payload, "contact", contact);
	if (is_new)
		mk_json_put(payload, "termsOfServiceAgreed", mk_json_new_bool(true));
	if (is_new && s->eab_id != NULL)
		put_json(payload, "externalAccountBinding", external_binding(c, url, jwk));
	if (!client_post(c, url, json_finish(c->arena, &payload)))
		return false;
	if (is_new && (url = mk_http_client_header(c->response, "Location")) == NULL)
		return client_fail(c, "the CA sent no URL for the account");
	c->account.url = mk_arena_strdup(mk_store_arena(c->store), url);
	c->account.email = s->email;
	return save_account(c);
}

bool client_log_in(struct client *c)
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

bool client_renewal_window(struct client *c, const char *id, struct window *out)
{
	const struct mk_json *window;
	const char *base;

	if (!read_directory(c) || *(base = json_text(c->directory, "renewalInfo")) == '\0')
		return false;
	if (!request(c, "GET", mk_arena_printf(c->arena, "%s%s%s", base,
			base[strlen(base) - 1] == '/' ? "" : "/", id), NULL))
		return false;
	window = mk_json_get(c->body, "suggestedWindow");
	out->retry_after_ms = c->response->retry_after_ms;
	return mk_time_parse(mk_strz(json_text(window, "start")), &out->start) == 0 &&
		mk_time_parse(mk_strz(json_text(window, "end")), &out->end) == 0 && out->start < out->end;
}
