/*
 * unified-push - a UnifiedPush provider, with an XMPP client such as Conversations as the distributor
 *
 * A client registers an endpoint at its own domain for each app on its phone. The app's server posts messages
 * there (RFC 8030 5). Each is stored, sent to the client as an IQ, and deleted when the client answers.
 * What is still stored is sent again when the client sends presence to the domain.
 */
#include <meerkat/probe.h>
#include <meerkat/rate.h>
#include <meerkat/retention.h>
#include <meerkat/rights.h>
#include <meerkat/svc/http.h>
#include <meerkat/svc/http-url.h>
#include <meerkat/svc/upload.h>
#include <meerkat/url.h>

#include "../lib/text/encode.h"
#include "message.h"
#include "phone.h"

#define PATH       "/unified-push/"
#define DOMAIN_URL "https://@HOST@"
#define NS_STANZAS "urn:ietf:params:xml:ns:xmpp-stanzas"
#define BODY_MAX   4096
#define NAME_BYTES 128                 /* of an application or an instance      */
#define TOPIC_MAX  32                  /* RFC 8030 5.4                          */
#define MINUTE_MS  INT64_C(60000)

struct settings {
	const char *url;
	int64_t lifetime, ttl, max_endpoints, max_messages, rate;
};
static const struct mk_conf_item items[] = {
	MK_CONF_STR(struct settings, url, NULL,
		"Where the servers of apps reach a listener of kind http; @HOST@ is the domain. Not set: "
		"the url of upload if that is " DOMAIN_URL " with any port, and else that listener's."),
	MK_CONF_MS(struct settings, lifetime, "30d", "1s..365d",
		"How long an endpoint is valid unless it is renewed. Conversations renews it on the last "
		"day."),
	MK_CONF_KEEP(struct settings, ttl, MK_CONF_DURATION, 0, "3d", "0..4w",
		"Longest time that a message waits for its phone."),
	MK_CONF_I(struct settings, max_endpoints, "100", "1..1000", "Endpoints that an account can have."),
	/* All of them are sent at once, and have to fit into the connection's output. */
	MK_CONF_I(struct settings, max_messages, "100", "2..150",
		"Messages that can wait for an account; half of them for one endpoint."),
	MK_CONF_I(struct settings, rate, "120", "0..",
		"Messages that an endpoint takes in a minute. 0: any."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

enum { ACCEPTED, DELIVERED, REFUSED, REVOKED };

static const struct mk_quota endpoint_quota = { .size = sizeof endpoint_quota, .name = "endpoints",
	.what = "UnifiedPush endpoints", .count_setting = "max_endpoints", .table = &endpoint_table };

static int revoke_endpoint(struct mk_store *st, const struct mk_jid *user, int64_t id)
{
	int r = endpoint_delete(st, user, id);

	return r < 0 ? r : messages_delete_of(st, user, id);
}

static bool is_domain_with_port(const char *url)
{
	const size_t n = strlen(DOMAIN_URL);

	return strncmp(url, DOMAIN_URL, n) == 0 && url[n + strspn(url + n, ":0123456789")] == '\0';
}

/* `meerkatctl setup` writes the public port into upload.url. Another host or path may serve only files. */
static const char *base_url(struct mk_inst *i, struct mk_arena *a, struct mk_str domain)
{
	const char *url = ((const struct settings *)mk_inst_conf(i))->url;
	struct mk_inst *giver;
	const struct mk_upload_svc *upload = mk_service_get(i, "upload", 1, &giver);

	if (url == NULL && upload != NULL && is_domain_with_port(upload->url(giver)))
		url = upload->url(giver);
	return mk_url_for_domain(a, mk_http_base_url(i, a, url, "unified-push", DOMAIN_URL ":5281"), domain);
}

/* The URL of name, below the domain's path. */
static const char *url_of(struct mk_inst *i, struct mk_arena *a, struct mk_str domain, struct mk_str name)
{
	const char *escaped = percent_text(a, domain, "");

	return mk_arena_printf(a, "%s" PATH "%s/%.*s", base_url(i, a, domain), escaped, (int)name.n, name.p);
}

/* ---- registration -------------------------------------------------------------------------- */

static void tell_endpoint(struct mk_inst *i, struct mk_iq_req *r, const struct endpoint *e)
{
	struct mk_arena *a = mk_iq_arena(r);
	struct mk_elem *answer = mk_elem_new(a, "registered", NS);
	char time[32];

	mk_elem_set(answer, "endpoint", url_of(i, a, mk_jid_domain(mk_iq_from(r)), e->token));
	mk_time_format(time, e->expires_ms);
	mk_elem_set(answer, "expiration", time);
	mk_iq_result(r, answer);
}

/* A renewal keeps the URL, so the app need not tell its server. */
static int store_endpoint(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	const struct settings *c = mk_inst_conf(i);
	const struct mk_jid *client = mk_iq_from(r);
	struct endpoint e = { .application = mk_strz(mk_elem_attr(mk_iq_payload(r), "application")),
		.instance = mk_strz(mk_elem_attr(mk_iq_payload(r), "instance")),
		.client = mk_jid_resource(client), .expires_ms = mk_wall_ms() + c->lifetime,
		.credential = mk_iq_credential(r) };
	struct mk_quota_amount used = { 0, -1 };
	struct endpoints all;
	int err = endpoints_read(st, client, &all);

	for (uint32_t k = 0; err == 0 && k < all.n; k++) {
		const struct endpoint *old = &all.v[k];

		if (!old->has_ended && mk_str_eq(old->application, e.application) &&
		    mk_str_eq(old->instance, e.instance)) {
			e.id = old->id;
			e.token = old->token;
		} else if (old->has_ended || old->expires_ms <= mk_retention_ms()) {
			err = revoke_endpoint(st, client, old->id);
		} else {
			used.count++;
		}
	}
	if (err == 0 && e.id == 0 && mk_quota_fits(i, &endpoint_quota, used, 1, 0) < 0)
		mk_quota_refuse_iq(i, &endpoint_quota, r);
	else if (err == 0 && (err = endpoint_write(st, client, &e)) == 0)
		tell_endpoint(i, r, &e);
	return err;
}

static bool is_name(const char *text) { return text != NULL && *text != '\0' && strlen(text) <= NAME_BYTES; }

static enum mk_verdict on_register(struct mk_inst *, struct mk_iq_req *r)
{
	const struct mk_elem *e = mk_iq_payload(r);

	if (mk_iq_session(r) == NULL || !mk_str_eq(mk_jid_domain(mk_iq_from(r)), mk_jid_domain(mk_iq_to(r))))
		mk_iq_error(r, MK_ERR_FORBIDDEN, "Only clients of this domain can register");
	else if (!is_name(mk_elem_attr(e, "application")) || !is_name(mk_elem_attr(e, "instance")))
		mk_iq_error(r, MK_ERR_BAD_REQUEST, "application and instance need 1 to 128 bytes each");
	else
		return mk_iq_job(r, store_endpoint);
	return MK_DONE;
}

/* ---- what the client says later ------------------------------------------------------------ */

static bool is_to_own_domain(const struct mk_ev_stanza *ev)
{
	return ev->session != NULL && mk_str_eqz(mk_jid_domain(ev->from), mk_jid_full(ev->to));
}

static enum mk_verdict send_waiting(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st)
{
	if (messages_send_waiting(st, ev->from) < 0)
		mk_log(i, MK_WARN, "waiting messages can't be read; they stay for the next login", "user=%s",
			mk_jid_full(ev->from));
	return MK_NEXT;
}

static enum mk_verdict on_presence(struct mk_inst *, struct mk_ev_stanza *ev)
{
	if (mk_stanza_type(ev->stanza) != MK_TYPE_NONE || !is_to_own_domain(ev))
		return MK_NEXT;
	phone_note_distributor(ev->session);
	return mk_ev_job(ev, send_waiting);
}

/* The client has accepted an offer, so it is the endpoint's phone. */
static int move_endpoint(struct mk_store *st, const struct mk_jid *client, int64_t id)
{
	struct endpoints all;
	int r = endpoints_read(st, client, &all);

	for (uint32_t k = 0; r == 0 && k < all.n; k++)
		if (all.v[k].id == id && !mk_str_eq(all.v[k].client, mk_jid_resource(client))) {
			all.v[k].client = mk_jid_resource(client);
			r = endpoint_write(st, client, &all.v[k]);
		}
	return r;
}

/* If a write fails, the message is sent again, and gets the same answer. */
static enum mk_verdict store_answer(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st)
{
	const struct mk_elem *error = mk_elem_child(mk_stanza_elem(ev->stanza), "error", NULL);
	struct message_id id;

	if (!message_read_id(mk_stanza_id(ev->stanza), &id))
		return MK_NEXT;
	if (mk_stanza_type(ev->stanza) == MK_TYPE_RESULT) {
		if ((!id.is_offer || move_endpoint(st, ev->from, id.endpoint) == 0) &&
		    message_delete(st, ev->from, id.message) == 0)
			mk_metric_add(i, DELIVERED, 1);
	} else if (!id.is_offer && error != NULL &&
	           (mk_elem_child(error, "item-not-found", NS_STANZAS) != NULL ||
	            mk_elem_child(error, "feature-not-implemented", NS_STANZAS) != NULL)) {
		if (revoke_endpoint(st, ev->from, id.endpoint) == 0)
			mk_metric_add(i, REVOKED, 1);
	}
	return MK_DONE;
}

static enum mk_verdict on_answer(struct mk_inst *, struct mk_ev_stanza *ev)
{
	struct message_id id;

	return is_to_own_domain(ev) && message_read_id(mk_stanza_id(ev->stanza), &id)
		? mk_ev_job(ev, store_answer) : MK_NEXT;
}

/* ---- HTTP ---------------------------------------------------------------------------------- */

static void refuse(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r, int status,
	const char *why)
{
	mk_metric_add(i, REFUSED, 1);
	h->status(r, status);
	if (status == 429 || status == 503)
		h->set(r, "Retry-After", "60");
	h->set(r, "Content-Type", "text/plain; charset=utf-8");
	h->write(r, mk_strz(why));
}

/* A TTL is optional, as older senders of UnifiedPush give none. False: it is malformed. */
static bool read_ttl(const char *header, int64_t max_s, int64_t *out)
{
	if (header != NULL && (*header == '\0' || header[strspn(header, "0123456789")] != '\0'))
		return false;
	if (header == NULL || mk_parse_int(mk_strz(header), 0, max_s, out) < 0)
		*out = max_s;
	return true;
}

static void accept_message(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r,
	struct mk_store *st, const struct mk_jid *user, const struct endpoint *e)
{
	const struct settings *c = mk_inst_conf(i);
	struct message m = { .id = mk_uid(), .endpoint = e->id, .topic = mk_strz(h->header(r, "Topic")),
		.body = h->body(r) };
	int64_t ttl_s;
	int err = 0;

	if (!read_ttl(h->header(r, "TTL"), c->ttl / 1000, &ttl_s) || m.topic.n > TOPIC_MAX ||
	    !mk_utf8_valid(m.topic.p, m.topic.n)) {
		refuse(i, h, r, 400, "TTL has to be a number of seconds, and Topic at most 32 characters.\n");
		return;
	}
	if (!mk_rate_take(mk_inst_data(i), mk_arena_printf(h->arena(r), "%lld", (long long)e->id), c->rate,
	    MINUTE_MS, mk_now_usec() / 1000)) {
		refuse(i, h, r, 429, "This endpoint gets too many messages.\n");
		return;
	}
	m.expires_ms = mk_wall_ms() + 1000 * ttl_s;
	if (ttl_s != 0 && (err = message_add(i, st, user, &m)) < 0) {
		refuse(i, h, r, err == -MK_ELIMIT ? 429 : 503, err == -MK_ELIMIT
			? "Too many messages wait for this phone.\n" : "The message can't be stored now.\n");
		return;
	}
	message_send(user, e, &m);
	mk_metric_add(i, ACCEPTED, 1);
	h->status(r, 201);
	/* RFC 8030 5 requires it. It only names the message, which a sender can't fetch or delete. */
	h->set(r, "Location", url_of(i, h->arena(r), mk_jid_domain(user),
		mk_strz(mk_arena_printf(h->arena(r), "messages/%lld", (long long)m.id))));
	h->set(r, "TTL", mk_arena_printf(h->arena(r), "%lld", (long long)ttl_s));
}

/* PATH DOMAIN/TOKEN */
static void on_request(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r, struct mk_store *st)
{
	const char *domain = h->path(r) + strlen(PATH), *slash = strchr(domain, '/');
	struct mk_jid *user = NULL;
	struct endpoint e;
	int err = slash == NULL ? -MK_ENOENT : endpoint_find(st,
		(struct mk_str){ domain, (size_t)(slash - domain) }, mk_strz(slash + 1), &user, &e);

	if (err == -MK_ENOENT) {
		refuse(i, h, r, 404, "There is no such endpoint.\n");
	} else if (err < 0 || !mk_account_is_active(user) ||
	           !mk_streq(mk_domain_type(user), mk_inst_type(i))) {
		refuse(i, h, r, 503, "This endpoint takes no messages now.\n");
	} else if (h->method(r) == MK_HTTP_POST) {
		accept_message(i, h, r, st, user, &e);
	} else {
		h->set(r, "Content-Type", "application/json");
		h->write(r, MK_STR("{\"unifiedpush\":{\"version\":1}}\n"));
	}
	mk_jid_unref(&user);
}

/* ---- the plugin ---------------------------------------------------------------------------- */

static void expire(struct mk_inst *i, struct mk_store *st)
{
	const struct settings *c = mk_inst_conf(i);

	mk_expire_older(i, st, &message_table, c->ttl + MINUTE_MS);
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *c = mk_conf_view_values(v);

	if (c->url == NULL)
		return 0;
	struct mk_arena *a = mk_arena_new();
	const char *url = mk_url_for_domain(a, c->url, MK_STR("example.org"));
	bool is_ok = mk_url_check(url) == NULL && strncmp(url, "https://", 8) == 0 &&
		strpbrk(url, "?#") == NULL && url[strlen(url) - 1] != '/';

	mk_arena_free(&a);
	if (!is_ok)
		mk_conf_refuse(v, d, "url", "expected https://NAME, without a slash at its end");
	return is_ok ? 0 : -MK_EINVAL;
}

static int start(struct mk_inst *i)
{
	static const struct mk_iq registers = { sizeof registers, MK_IQ_SET | MK_IQ_HOST, NS, "register",
		on_register, NULL };
	static const struct mk_http_route table[] = { { .methods = MK_HTTP_GET | MK_HTTP_POST,
		.flags = MK_HTTP_DOMAIN_IN_PATH, .name = "unified-push", .path = PATH, .body_max = BODY_MAX,
		.stored_fn = on_request } };
	static const struct mk_http_routes routes = MK_HTTP_ROUTES(table);
	struct mk_arena *a;
	int r;

	if ((r = mk_disco_feature(i, MK_DISCO_HOST, NS)) < 0 ||
	    (r = mk_quota_add(i, &endpoint_quota)) < 0 ||
	    (r = mk_quota_add(i, &message_quota)) < 0 ||
	    (r = mk_iq_handle(i, &registers)) < 0 ||
	    (r = mk_on_stanza_in(i, MK_PRIO_COPY, MK_M_PRESENCE, on_presence)) < 0 ||
	    (r = mk_on_stanza_in(i, MK_PRIO_COPY, MK_M_ANSWER, on_answer)) < 0 ||
	    (r = phone_start(i)) < 0 ||
	    (r = mk_service_offer(i, "credential-grants", 1, &endpoint_grants)) < 0 ||
	    (r = mk_cluster_every(i, 60 * MINUTE_MS, expire)) < 0 ||
	    (r = mk_service_offer(i, "http-routes", 1, &routes)) < 0)
		return r;
	a = mk_arena_new();
	mk_inst_set_data(i, mk_rate_new_shared(mk_arena_printf(a, "unified-push/%s", mk_inst_type(i))));
	mk_arena_free(&a);
	return 0;
}

static void stop(struct mk_inst *i) { mk_rate_free(&(struct mk_rate *){ mk_inst_data(i) }); }

static const struct mk_metric
	accepted = { sizeof accepted, MK_COUNTER, "accepted_total", "Messages that endpoints have taken." },
	delivered = { sizeof delivered, MK_COUNTER, "delivered_total",
		"Messages that a client has confirmed." },
	refused = { sizeof refused, MK_COUNTER, "refused_total",
		"Requests that were refused: no such endpoint, over a limit, or malformed." },
	revoked = { sizeof revoked, MK_COUNTER, "revoked_total",
		"Endpoints whose app the client no longer has." };
static const struct mk_metric *const metrics[] = { [ACCEPTED] = &accepted, [DELIVERED] = &delivered,
	[REFUSED] = &refused, [REVOKED] = &revoked, NULL };
static const struct mk_table *const tables[] = { &endpoint_table, &message_table, NULL };
static const char *const needs[] = { "http", NULL };

static void requirements(struct mk_requirements *r, const void *)
{
	mk_require_route(r, "unified-push", "no notification can arrive");
}

static void domain_health(struct mk_inst *i, struct mk_check *c, const struct mk_jid *domain,
	struct mk_store *st)
{
	struct mk_arena *a = mk_store_arena(st);

	if (mk_check_may_probe(c))
		mk_probe_route(c, "unified-push", mk_arena_printf(a, "%s" PATH,
			base_url(i, a, mk_jid_domain(domain))), "unified-push.url", MK_CHECK_ERROR);
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.domain_health = domain_health };

MK_PLUGIN(unified_push, "unified-push", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause",
	.summary = "A UnifiedPush provider for the Android apps of Conversations users.",
	.conf = &schema, .needs = needs, .tables = tables, .metrics = metrics, .check = check, .start = start,
	.load = phone_load, .stop = stop, .checks = &checks)
