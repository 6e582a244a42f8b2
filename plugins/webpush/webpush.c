/*
 * webpush - an app server for browsers (XEP-0357, RFC 8030)
 *
 * Claims push.DOMAIN. The plugin `push` publishes notifications there as to any other app server, with
 * the options that the client gave: those of a browser tell where its push service takes messages, and
 * for whom to encrypt them. So nothing has to be kept here. A job encrypts each notification, and the
 * HTTP client sends it in the share of its account.
 */
#include <meerkat/check.h>
#include <meerkat/auth.h>
#include <meerkat/json.h>
#include <meerkat/plugin.h>
#include <meerkat/utf8.h>

#include "../lib/json-members/json_members.h"
#include "post.h"
#include "seal.h"

#define NS         "urn:xmpp:push:0"
#define NS_PUBSUB  "http://jabber.org/protocol/pubsub"
#define NS_OPTIONS NS_PUBSUB "#publish-options"
#define NS_SUMMARY "urn:xmpp:push:summary"
#define FORM_KEY   "urn:xmpp:webpush:0"
#define THREADS    2                   /* that encrypt and sign             */
#define TOKEN_S    (INT64_C(6) * 3600) /* a token is used so long           */

struct webpush_conf {
	const char *host, *name, *contact, *ca_file;
	int64_t ttl, timeout, threads;
	bool unsafe_private_addresses;
};
static const struct mk_conf_item items[] = {
	{ "host", MK_CONF_STRING, 0, offsetof(struct webpush_conf, host), "push.@HOST@", MK_SYNTAX_DOMAIN,
		"Address of the service; @HOST@ is the domain.", NULL },
	{ "name", MK_CONF_STRING, 0, offsetof(struct webpush_conf, name), "Web Push", NULL,
		"Name of the service.", NULL },
	MK_CONF_STR(struct webpush_conf, contact, NULL,
		"Whom push services can write to if something is wrong: mailto:... or https://... Not set: "
		"https:// and the domain."),
	{ "ca_file", MK_CONF_FILE, MK_CONF_RELOAD, offsetof(struct webpush_conf, ca_file), NULL, NULL,
		"Certificates of the authorities that sign those of push services. Not set: the system's.",
		NULL },
	MK_CONF_MS(struct webpush_conf, ttl, "1d", "0..4w",
		"How long a push service keeps a notification for a browser that is off."),
	MK_CONF_MS(struct webpush_conf, timeout, "20s", "1s..1m", "Time that a push service has to answer."),
	MK_CONF_FIELD(struct webpush_conf, threads, int64_t, MK_CONF_INT, 0, "64", "1..1000",
		"Notifications that are sent at once, at most 8 of them for one account; more wait."),
	MK_CONF_B(struct webpush_conf, unsafe_private_addresses, "no",
		"Whether a push service may have an address that is not public. A user could reach other "
		"servers of your network that way."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct webpush_conf, items);

enum { SENT, REFUSED, GONE, FAILED };
static const struct mk_metric m_sent = { sizeof m_sent, MK_COUNTER, "sent_total",
	"Notifications that a push service has taken." };
static const struct mk_metric m_refused = { sizeof m_refused, MK_COUNTER, "refused_total",
	"Notifications for which a client gave no usable options." };
static const struct mk_metric m_gone = { sizeof m_gone, MK_COUNTER, "gone_total",
	"Browsers that push services know no more." };
static const struct mk_metric m_failed = { sizeof m_failed, MK_COUNTER, "failed_total",
	"Notifications that a push service did not take, for other reasons." };
static const struct mk_metric *const metrics[] = { [SENT] = &m_sent, [REFUSED] = &m_refused,
	[GONE] = &m_gone, [FAILED] = &m_failed, NULL };

static void private_key(uint8_t out[SEAL_PRIVATE])
{
	uint8_t seed[32];

	mk_server_key("webpush", seed);
	seal_private(seed, out);
}

/* All requests of a period have the same claims, and so the same token (seal.h). It is valid for another
 * period at least, and for less than a day (RFC 8292 2). */
static int64_t token_expiry(void)
{
	return (mk_wall_ms() / 1000 / TOKEN_S + 2) * TOKEN_S;
}

/* ---- what a notification says -------------------------------------------------------------- */

/* The summary form (XEP-0357 7) as JSON, for the script of the browser. */
static struct mk_str describe(struct mk_arena *a, const struct mk_elem *notification,
	const struct mk_jid *user)
{
	static const char *const fields[] = { "last-message-sender", "last-message-body", "sender-name",
		"group-name" };
	const struct mk_elem *x = mk_form_find(notification, NS_SUMMARY);
	struct mk_json *o = mk_json_object();
	struct mk_str text, out;
	int64_t count;

	json_put_str(o, "account", mk_jid_bare(user));
	if (x != NULL && mk_parse_int(mk_form_value(x, "message-count", 0), 0, INT32_MAX, &count) == 0)
		mk_json_put(o, "message-count", mk_json_new_int(count));
	for (size_t i = 0; x != NULL && i < sizeof fields / sizeof *fields; i++) {
		text = mk_utf8_cut(mk_form_value(x, fields[i], 0), 1024); /* JSON may need three times that */
		if (text.n != 0)
			json_put_str(o, fields[i], text);
	}
	out = json_finish(a, &o);
	return out;
}

/* A browser's push subscription, as the client gave it. */
struct browser { const char *endpoint, *origin; struct seal_to to; };

static const struct mk_elem *options_of(const struct mk_elem *pubsub)
{
	const struct mk_elem *options = mk_elem_child(pubsub, "publish-options", NULL);

	return options != NULL ? mk_form_find(options, NS_OPTIONS) : NULL;
}

static bool is_for_app_push(const struct mk_elem *pubsub)
{
	return options_of(pubsub) != NULL && mk_form_field(options_of(pubsub), "device_id") != NULL;
}

static bool read_browser(struct mk_arena *a, const struct mk_elem *pubsub, struct browser *out)
{
	const struct mk_elem *x = options_of(pubsub);
	struct mk_str endpoint = x != NULL ? mk_form_value(x, "endpoint", 0) : MK_STR_NONE;

	if (endpoint.n == 0 ||
	    seal_bytes(mk_form_value(x, "p256dh", 0), out->to.key, sizeof out->to.key) < 0 ||
	    seal_bytes(mk_form_value(x, "auth", 0), out->to.secret, sizeof out->to.secret) < 0)
		return false;
	out->endpoint = mk_arena_strndup(a, endpoint.p, endpoint.n);
	out->origin = post_origin(a, out->endpoint);
	return out->origin != NULL;
}

/* ---- sending ----------------------------------------------------------------------------------- */

/* Options that can never work get item-not-found, at which the plugin push disables the device. */
static int refuse(struct mk_inst *i, struct mk_iq_req *r, uint16_t error, const char *text)
{
	mk_metric_add(i, REFUSED, 1);
	mk_iq_error(r, error, text);
	return 0;
}

/* Tells the plugin push what an error's condition can't: when to try again, or not to. NULL: neither. */
static struct mk_elem *retry_advice(struct mk_arena *a, const struct mk_http_client_response *res, int status)
{
	struct mk_elem *e;

	if (status >= 400 && status < 500 && status != 408 && status != 429)
		return mk_elem_new(a, "rejected", FORM_KEY);
	if (res->retry_after_ms <= 0)
		return NULL;
	e = mk_elem_new(a, "retry", FORM_KEY);
	mk_elem_set_int(e, "after-ms", res->retry_after_ms);
	return e;
}

/* RFC 8030 5, 7.3, 8.4 */
static void answer(struct mk_inst *i, struct mk_iq_req *r, const struct mk_http_client_response *res,
	void *origin)
{
	int status = res->error == 0 ? res->status : 0;
	bool is_busy = status == 429 || res->error == -MK_EAGAIN || res->error == -MK_ELIMIT ||
		res->error == -MK_ECLOSED;

	if (status >= 200 && status < 300) {
		mk_metric_add(i, SENT, 1);
		mk_iq_result(r, NULL);
		return;
	}
	if (status == 404 || status == 410) {
		mk_metric_add(i, GONE, 1);
		mk_iq_error(r, MK_ERR_ITEM_NOT_FOUND, "The push service does not know this browser any more");
		return;
	}
	mk_metric_add(i, FAILED, 1);
	mk_log(i, MK_WARN, "a push service did not take a notification",
		"service=%s user=%s status=%d reason=%s",
		(const char *)origin, mk_jid_full(mk_iq_from(r)), status, res->reason);
	mk_iq_error_with(r, is_busy ? MK_ERR_RESOURCE_CONSTRAINT : res->error == -MK_ETIMEOUT
		? MK_ERR_REMOTE_SERVER_TIMEOUT : MK_ERR_SERVICE_UNAVAILABLE,
		retry_advice(mk_iq_arena(r), res, status),
		status != 0 ? mk_arena_printf(mk_iq_arena(r), "status %d", status) : NULL);
}

struct notification { struct mk_http_client_request request; char *origin; };

/* In a job. Leaves the notification in mk_iq_data, or answers r. */
static int prepare(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *)
{
	const struct webpush_conf *c = mk_inst_conf(i);
	const struct mk_elem *pubsub = mk_iq_payload(r), *item;
	struct mk_arena *a = mk_iq_arena(r);
	uint8_t private[SEAL_PRIVATE], once[SEAL_PRIVATE], salt[SEAL_SALT], seed[32];
	const char *contact = c->contact;
	struct browser b;
	struct mk_str text;
	uint8_t *body;
	struct notification *n;

	item = mk_elem_child(pubsub, "publish", NULL);
	item = item != NULL ? mk_elem_child(item, "item", NULL) : NULL;
	item = item != NULL ? mk_elem_child(item, "notification", NS) : NULL;
	if (item == NULL)
		return refuse(i, r, MK_ERR_BAD_REQUEST, "this is no notification");
	if (is_for_app_push(pubsub)) {         /* an error that blames the device would disable it */
		mk_iq_error(r, MK_ERR_SERVICE_UNAVAILABLE, "the plugin app-push does not serve this address");
		return 0;
	}
	if (!read_browser(a, pubsub, &b))
		return refuse(i, r, MK_ERR_ITEM_NOT_FOUND,
			"the options need endpoint, p256dh and auth of a PushSubscription");
	text = describe(a, item, mk_iq_from(r));
	if (text.n > SEAL_TEXT)                /* an error would disable the device */
		text = describe(a, mk_elem_new(a, "notification", NS), mk_iq_from(r));
	body = mk_arena_alloc(a, text.n + SEAL_MORE);
	mk_random(seed, sizeof seed);
	mk_random(salt, sizeof salt);
	seal_private(seed, once);
	if (text.n > SEAL_TEXT || seal_write(&b.to, once, salt, text, body) < 0)
		return refuse(i, r, MK_ERR_ITEM_NOT_FOUND, "p256dh is no key");
	if (contact == NULL) {
		struct mk_str domain = mk_jid_domain(mk_iq_from(r));
		char ascii[254];
		contact = mk_domain_ascii(domain, ascii) > 0 ? mk_arena_printf(a, "https://%s", ascii)
			: "https://localhost";
	}
	private_key(private);
	const char *authorization = seal_authorization(a, private, b.origin, contact, token_expiry());
	if (authorization == NULL)
		return -MK_EIO;
	n = *mk_iq_data(r) = mk_arena_alloc(a, sizeof *n);
	n->origin = mk_arena_strdup(a, b.origin);
	n->request = post_request(a, b.endpoint, authorization,
		c->ttl / 1000, (struct mk_str){ (const char *)body, text.n + SEAL_MORE });
	return 0;
}

static void publish(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	const struct webpush_conf *c = mk_inst_conf(i);
	struct notification *n = *mk_iq_data(r);

	if (err < 0 || n == NULL)
		return;
	n->request.timeout_ms = c->timeout;
	n->request.max_active = (uint32_t)c->threads;
	n->request.ca_file = c->ca_file;
	if (c->unsafe_private_addresses)
		n->request.flags |= MK_HTTP_CLIENT_ALLOW_PRIVATE;
	mk_http_client_send_iq(i, r, &n->request, answer, n->origin);
}

/* Only this server publishes here, for its users: what they send themselves is from a full address. */
static enum mk_verdict on_publish(struct mk_inst *, struct mk_iq_req *r)
{
	const struct mk_jid *from = mk_iq_from(r);

	if (mk_jid_resource(from).n == 0 && mk_jid_local(from).n != 0 &&
	    mk_str_eq(mk_jid_domain(from), mk_claim_domain(mk_iq_to(r))))
		return mk_iq_job_then(r, prepare, publish);
	mk_iq_error(r, MK_ERR_FORBIDDEN, "Notifications are published by the server");
	return MK_DONE;
}

/* ---- service discovery ---------------------------------------------------------------------------- */

/* The key that a browser wants as applicationServerKey. */
static void tell_key(struct mk_inst *, const struct mk_jid *, const char *node,
	const struct mk_jid *, struct mk_elem *query)
{
	uint8_t private[SEAL_PRIVATE], public[SEAL_PUBLIC];
	struct mk_arena *a;

	if (node != NULL)
		return;
	a = mk_arena_new();
	private_key(private);
	seal_public(private, public);
	mk_form_add_field(mk_form_add(query, "result", FORM_KEY), "vapid-key", "text-single", NULL,
		base64url(a, public, sizeof public));
	mk_arena_free(&a);
}

/* ---- the plugin -------------------------------------------------------------------------------------- */

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct webpush_conf *c = mk_conf_view_values(v);
	int r = 0;

	if (!mk_claim_host_ok(c->host)) {
		mk_conf_refuse(v, d, "host", "expected LABEL.@HOST@");
		r = -MK_EINVAL;
	}
	if (c->contact != NULL && strncmp(c->contact, "mailto:", 7) != 0 &&
	    strncmp(c->contact, "https://", 8) != 0) {
		mk_conf_refuse(v, d, "contact", "expected mailto:... or https://...");
		r = -MK_EINVAL;
	}
	return r;
}

/* The service handles only IQ requests. */
static enum mk_verdict on_stanza(struct mk_inst *, struct mk_ev_stanza *)
{
	return MK_NEXT;
}

static int start(struct mk_inst *i)
{
	const struct webpush_conf *c = mk_inst_conf(i);
	const struct mk_claim claim = { .size = sizeof claim, .host = c->host, .stanza = on_stanza,
		.name = c->name };
	static const struct mk_iq publishes = { sizeof publishes, MK_IQ_SET | MK_IQ_SERVICE | MK_IQ_UNORDERED,
		NS_PUBSUB, "pubsub", on_publish, NULL };
	int r;

	if ((r = mk_claim_add(i, &claim)) < 0 ||
	    (r = mk_iq_handle(i, &publishes)) < 0 ||
	    (r = mk_disco_identity(i, MK_DISCO_SERVICE, "pubsub", "push", c->name)) < 0 ||
	    (r = mk_disco_feature(i, MK_DISCO_SERVICE, NS)) < 0 ||
	    (r = mk_disco_extend(i, MK_DISCO_SERVICE, false, tell_key)) < 0 ||
	    (r = mk_service_offer(i, MK_HTTP_POLICY("webpush"), 1, &post_policies)) < 0)
		return r;
	return mk_job_threads(i, THREADS);
}

static const char *const needs[] = { MK_HTTP_CLIENT, NULL };
static const struct mk_checks checks = { .size = sizeof checks, .is_service_local = true };

MK_PLUGIN(webpush, "webpush", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Notifies browsers by their push services (RFC 8030).", .conf = &schema,
	.metrics = metrics, .check = check, .needs = needs, .start = start, .checks = &checks)
