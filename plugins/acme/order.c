/*
 * acme/order.c - one order, from its names to the certificate (RFC 8555 7.4 and 7.5)
 */
#include "client.h"

#include <meerkat/backoff.h>

#include "../lib/json-members/json_members.h"
#include "keys.h"

#define POLL_LIMIT_MS 300000           /* for the validations, and again for issuing */
#define REASONS_MAX 3
/* If a stored order never yields its certificate, that wastes at most four of Let's Encrypt's five a week. */
#define RESUME_FOR (48 * HOUR)

static const char *const challenge_names[] = { [TLS_ALPN_01] = "tls-alpn-01", [HTTP_01] = "http-01",
	[DNS_01] = "dns-01" };

struct progress {
	struct client *client;
	struct order *order;
	struct stored_order stored;
	mk_usec deadline;              /* of polling                            */
	const char *reasons;           /* of the first refused names            */
	unsigned refused_n;
	size_t n;                      /* pending authorizations                */
	struct challenge challenge[NAMES_MAX];
	struct { const char *name, *url, *challenge_url; } pending[NAMES_MAX];
};

static bool has_status(const struct client *c, const char *status)
{
	return mk_streq(json_text_at(c->body, "status"), status);
}

static void refuse(struct progress *p, const char *name, const char *reason)
{
	struct mk_arena *a = p->client->arena;

	p->order->refused = names_add(a, p->order->refused, name);
	if (p->refused_n++ < REASONS_MAX)
		p->reasons = mk_arena_printf(a, "%s%s%s: %s", p->reasons, p->refused_n > 1 ? "; " : "", name,
			reason);
}

/* Subproblems name them (RFC 8555 6.7.1). Without any, a single name may be quoted in the text. */
static void find_rejected_names(struct progress *p)
{
	struct client *c = p->client;
	const struct mk_json *list = mk_json_get(c->body, "subproblems");

	if (mk_json_count(list) == 0 && client_is_problem(c, "rejectedIdentifier"))
		NAMES_EACH(name, c->arena, p->order->names)
			if (strstr(json_text_at(c->body, "detail"),
				mk_arena_printf(c->arena, "\"%s\"", name)))
				refuse(p, name, client_describe(c, c->body));
	for (size_t k = 0; k < mk_json_count(list); k++) {
		const char *name = json_text_at(mk_json_get(mk_json_at(list, k), "identifier"), "value");

		if (names_has(p->order->names, name))
			refuse(p, name, client_describe(c, mk_json_at(list, k)));
	}
}

/* Reads url until the CA has finished its work on it. stale is a status that only a lagging replica can
 * report, or "". */
static bool poll_resource(struct progress *p, const char *url, const char *stale)
{
	struct client *c = p->client;

	for (unsigned round = 0; client_post(c, url, ""); round++) {
		int64_t delay = c->response->retry_after_ms;

		if (!has_status(c, "pending") && !has_status(c, "processing") &&
		    (*stale == '\0' || !has_status(c, stale)))
			return true;
		if (delay <= 0)
			delay = mk_backoff(100, 5000, round);
		if (delay > (p->deadline - mk_now_usec()) / 1000)
			return client_fail(c, "the CA did not finish the order in time");
		if (!wait_ms(c->inst, delay))
			return client_fail(c, INTERRUPTED);
	}
	return false;
}

static bool post_order(struct client *c, const char *names, const char *replaces)
{
	struct mk_json *payload = mk_json_object(), *identifiers = mk_json_array();

	NAMES_EACH(name, c->arena, names) {
		struct mk_json *identifier = mk_json_object();

		json_put_text(identifier, "type", "dns");
		json_put_text(identifier, "value", name);
		mk_json_put(identifiers, NULL, identifier);
	}
	mk_json_put(payload, "identifiers", identifiers);
	json_put_optional(payload, "replaces", replaces);
	return client_create(c, json_text_at(c->directory, "newOrder"), json_finish(c->arena, &payload).p);
}

static bool create(struct client *c, const struct order *o)
{
	const char *replaces = *json_text_at(c->directory, "renewalInfo") != '\0' ? o->replaces : NULL;

	if (post_order(c, o->names, replaces))
		return true;
	/* An interrupted order may count as the replacement, or the CA does not know the old certificate. */
	return replaces != NULL && c->body != NULL && c->limited_until == 0 && *c->account.url != '\0' &&
		post_order(c, o->names, NULL);
}

/* In the authorization that was just read: the challenge of the configured type, or NULL. */
static const struct mk_json *our_challenge(const struct client *c)
{
	const struct mk_json *list = mk_json_get(c->body, "challenges");

	for (size_t k = 0; k < mk_json_count(list); k++)
		if (mk_streq(json_text_at(mk_json_at(list, k), "type"),
			challenge_names[c->settings->challenge]))
			return mk_json_at(list, k);
	return NULL;
}

static bool is_token(const char *text)
{
	return *text != '\0' && text[strspn(text,
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")] == '\0';
}

static bool read_authorization(struct progress *p, const char *url, const char *thumbprint)
{
	struct client *c = p->client;
	struct mk_arena *a = c->arena;
	const char *host, *name, *token;

	if (!client_post(c, url, ""))
		return false;
	if (has_status(c, "valid"))
		return true;
	host = mk_arena_strdup(a, json_text_at(mk_json_get(c->body, "identifier"), "value"));
	name = mk_json_bool(mk_json_get(c->body, "wildcard"), false) ? mk_arena_printf(a, "*.%s", host)
		: host;
	/* The name becomes an argument of the operator's hook. */
	if (!names_has(p->order->names, name) || p->n == NAMES_MAX)
		return client_fail(c, "the CA asks to validate a name that was not ordered");
	token = mk_arena_strdup(a, json_text_at(our_challenge(c), "token"));
	if (!has_status(c, "pending") || !is_token(token)) {
		refuse(p, name, mk_arena_printf(a, "the CA offers no usable %s challenge",
			challenge_names[c->settings->challenge]));
		return true;
	}
	p->challenge[p->n] = (struct challenge){ host, token,
		mk_arena_printf(a, "%s.%s", token, thumbprint) };
	p->pending[p->n].name = name;
	p->pending[p->n].url = url;
	p->pending[p->n++].challenge_url = mk_arena_strdup(a, json_text_at(our_challenge(c), "url"));
	return true;
}

static bool validate(struct progress *p)
{
	struct client *c = p->client;
	const char *error = challenge_publish(c->inst, c->settings, c->arena, p->challenge, p->n);
	bool ok = error == NULL || client_fail(c, error);

	for (size_t k = 0; ok && k < p->n; k++)
		ok = client_post(c, p->pending[k].challenge_url, "{}");
	p->deadline = mk_now_usec() + POLL_LIMIT_MS * INT64_C(1000);
	for (size_t k = 0; ok && k < p->n; k++)
		if ((ok = poll_resource(p, p->pending[k].url, "")) && !has_status(c, "valid"))
			refuse(p, p->pending[k].name,
				client_describe(c, mk_json_get(our_challenge(c), "error")));
	challenge_withdraw(c->inst, c->settings, c->arena, p->challenge, p->n);
	return ok;
}

/* Of the order that was just created. */
static bool authorize(struct progress *p)
{
	struct client *c = p->client;
	const char *thumbprint = keys_digest(c->arena, keys_jwk(c->arena, c->account.key));
	struct mk_json *order = mk_json_share(c->body);
	const struct mk_json *urls = mk_json_get(order, "authorizations");
	bool ok = true;

	for (size_t k = 0; ok && k < mk_json_count(urls); k++)
		ok = read_authorization(p, mk_json_text(mk_json_at(urls, k), ""), thumbprint);
	ok = ok && (p->n == 0 || validate(p));
	mk_json_free(&order);
	return ok && p->refused_n == 0;
}

/* ---- from the certificate request on, the order is stored ---------------------------------- */

static int64_t purpose_of(const struct client *c, const struct order *o)
{
	const char *const texts[] = { c->account.url, o->names, o->old_chain, o->key };
	uint64_t hash = MK_FNV64_INIT;

	for (size_t k = 0; k < sizeof texts / sizeof *texts; k++)
		hash = mk_fnv64_step(mk_fnv64(hash, mk_strz(texts[k])), 256);
	return (int64_t)(hash >> 1);
}

/* key NULL: a new one. */
static bool store_order(struct progress *p, const char *key)
{
	struct client *c = p->client;

	p->stored.key = key != NULL ? key : keys_generate(c->arena);
	if (p->stored.key == NULL)
		return client_fail(c, "no key could be generated");
	if (stored_order_save(c->store, &p->stored) < 0)
		return client_fail(c, "storage is unavailable");
	if (wanted_is_domain(mk_inst_conf(c->inst), c->domain))
		return true;
	stored_order_delete(c->store, c->domain);      /* the write may have come after the erasure */
	return client_fail(c, "the domain has been removed");
}

/* If an answer was lost, the CA refuses the second request, and the order's status tells the result. */
static bool send_request(struct progress *p, const char *url)
{
	struct client *c = p->client;
	const char *csr = keys_request(c->arena, p->stored.key, p->order->names);

	if (csr == NULL)
		return client_fail(c, "the certificate request could not be made");
	return client_post(c, url, mk_arena_printf(c->arena, "{\"csr\":\"%s\"}", csr)) ||
		client_is_problem(c, "orderNotReady");
}

/* Of the order that was just read. A CA refuses a key that is known to be compromised. */
static bool finalize(struct progress *p)
{
	struct client *c = p->client;
	const char *url = mk_arena_strdup(c->arena, json_text_at(c->body, "finalize"));

	if (send_request(p, url))
		return true;
	if (!mk_streq(p->stored.key, p->order->key) ||
	    (!client_is_problem(c, "badCSR") && !client_is_problem(c, "badPublicKey")))
		return false;
	mk_log(c->inst, MK_WARN, "the CA refuses the certificate's key; trying a new one",
		"domain=%s reason=%s", c->domain, c->error);
	return store_order(p, NULL) && send_request(p, url);
}

static bool expect_status(struct client *c, const char *status)
{
	return has_status(c, status) || client_fail(c, client_describe(c, mk_json_get(c->body, "error")));
}

/* Takes the stored order, which was just read, from its status to the certificate. */
static bool complete(struct progress *p)
{
	struct client *c = p->client;

	if (has_status(c, "ready") && (!finalize(p) || !poll_resource(p, p->stored.url, "ready")))
		return false;
	if (!expect_status(c, "valid") || !client_post(c, json_text_at(c->body, "certificate"), ""))
		return false;
	p->order->issued = (struct mk_certificate){ c->response->body.p, p->stored.key };
	return true;
}

static bool read_order(struct progress *p)
{
	p->deadline = mk_now_usec() + POLL_LIMIT_MS * INT64_C(1000);
	return poll_resource(p, p->stored.url, "");
}

/* After a failure to resume. The operator can overrule a CA that keeps refusing the stored order. */
static bool is_lost(const struct progress *p)
{
	const struct client *c = p->client;
	int status = c->response != NULL ? c->response->status : 0;

	return (status == 200 && has_status(c, "invalid")) ||
		(p->order->is_requested && (status == 404 || status == 403));
}

static bool place(struct progress *p)
{
	struct client *c = p->client;
	const struct order *o = p->order;

	c->account.spent_until = policy_spend(c->account.spent_until, c->settings->orders_per_hour,
		mk_wall_ms());
	if (account_save(c->store, &c->account) < 0)
		return client_fail(c, "storage is unavailable");
	mk_metric_add(c->inst, M_ORDERS, 1);
	if (!create(c, o))
		return false;
	p->stored = (struct stored_order){ .domain = c->domain, .purpose = purpose_of(c, o),
		.url = mk_http_client_header(c->response, "Location"), .created_at = mk_wall_ms() };
	if (p->stored.url == NULL || c->body == NULL)
		return client_fail(c, "the CA's answer is not an order");
	return authorize(p) && read_order(p) && expect_status(c, "ready") &&
		store_order(p, *o->key != '\0' ? o->key : NULL) && complete(p);
}

static bool run(struct progress *p)
{
	struct client *c = p->client;

	if (!client_log_in(c))
		return false;
	if (stored_order_load(c->store, c->domain, &p->stored) < 0)
		return client_fail(c, "storage is unavailable");
	if (p->stored.purpose != purpose_of(c, p->order) || mk_wall_ms() > p->stored.created_at + RESUME_FOR)
		return place(p);
	if (read_order(p) && complete(p))
		return true;
	if (!is_lost(p))
		return false;
	stored_order_delete(c->store, c->domain);
	return place(p);
}

static bool attempt(struct client *c, struct order *o)
{
	struct progress p = { .client = c, .order = o, .reasons = "" };

	o->refused = "";
	if (run(&p))
		return true;
	find_rejected_names(&p);
	if (p.refused_n > REASONS_MAX)
		p.reasons = mk_arena_printf(c->arena, "%s; and %u more", p.reasons,
			p.refused_n - REASONS_MAX);
	return client_fail(c, p.refused_n > 0 ? p.reasons : c->error);
}

bool order_run(struct client *c, struct order *o)
{
	const char *error;

	c->is_account_unknown = false;
	if (attempt(c, o))
		return true;
	error = c->error;
	if (c->is_account_unknown)
		mk_log(c->inst, MK_WARN, "the CA does not know the ACME account; registering again",
			"domain=%s", c->domain);
	else if (!client_is_problem(c, "unauthorized") || !client_replace_account(c))
		return client_fail(c, error);
	return attempt(c, o);
}
