/*
 * otel - traces of stanzas for OpenTelemetry
 *
 * Whether a stanza has a trace is decided by its uid, which all nodes know. So what they tell of one
 * stanza belongs together.
 */
#include "otel.h"

#include <meerkat/check.h>
#include <meerkat/svc/http-client.h>

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct settings, url, const char *, MK_CONF_STRING, MK_CONF_RELOAD | MK_CONF_REQUIRED,
		NULL, NULL, "Where the collector takes traces by OTLP: http://HOST:4318/v1/traces."),
	MK_CONF_I(struct settings, one_of, "1000", "1..1000000000",
		"One of so many stanzas has a trace. The same on all nodes."),
	MK_CONF_MS(struct settings, slow, "1ms", "0..1h",
		"A handler that took so long has a span of its own. 0: each has."),
	MK_CONF_B(struct settings, addresses, "no",
		"Traces tell who wrote to whom. Otherwise they only tell the domains."),
	MK_CONF_FIELD(struct settings, service, const char *, MK_CONF_STRING,
		MK_CONF_RELOAD | MK_CONF_PER_NODE, "meerkat", NULL, "Name of this service in traces."),
	MK_CONF_FIELD(struct settings, header, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, NULL, NULL,
		"Header that the collector asks for: \"Authorization: Bearer ...\"."),
	MK_CONF_FIELD(struct settings, trusted, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"File with the certificates of those who may sign the collector's (PEM). Not set: those that "
		"this system trusts."),
	MK_CONF_MS(struct settings, timeout, "10s", "100ms..1m", "Time for each answer."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

static const struct mk_metric m_sent = { sizeof m_sent, MK_COUNTER, "spans_sent_total",
	"Spans that the collector has taken." };
static const struct mk_metric m_lost = { sizeof m_lost, MK_COUNTER, "spans_lost_total",
	"Spans that the collector did not take, or for which there was no room while it was away." };
static const struct mk_metric *const metrics[] = { [SENT] = &m_sent, [LOST] = &m_lost, NULL };

/* Ids made one after the other differ in their last bits, or in the middle ones. */
static uint64_t spread(int64_t uid)
{
	uint64_t v = (uint64_t)uid * UINT64_C(0x9e3779b97f4a7c15);

	return v ^ v >> 32;
}

static bool wants(struct mk_inst *i, const struct mk_stanza *s)
{
	const struct settings *c = mk_inst_conf(i);

	return c->one_of == 1 || spread(mk_stanza_uid(s)) % (uint64_t)c->one_of == 0;
}

static void on_step(struct mk_inst *i, const struct mk_step *s)
{
	const struct settings *c = mk_inst_conf(i);

	if (s->plugin == NULL || s->took_ns >= c->slow * 1000000)
		outbox_add(i, span_new(s, c->addresses));
}

/* ---- the plugin --------------------------------------------------------------------------------- */

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *c = mk_conf_view_values(v);
	const char *why = mk_url_check(c->url), *key = "url";

	if (why == NULL && c->header != NULL && (strchr(c->header, ':') == NULL ||
	    strpbrk(c->header, "\r\n") != NULL)) {
		mk_conf_refuse(v, d, "header", "a header is NAME: VALUE");
		return -MK_EINVAL;
	}
	if (why == NULL)
		return 0;
	mk_conf_refuse(v, d, key, "'%.200s' %s", c->url, why);
	return -MK_EINVAL;
}

static int load(struct mk_module *m)
{
	return mk_slot_register(m, &outbox_slot, &outbox_at);
}

static int start(struct mk_inst *i)
{
	int r = mk_job_threads(i, 1);

	return r < 0 ? r : mk_steps_watch(i, wants, on_step);
}

static const char *const needs[] = { MK_HTTP_CLIENT, NULL };

/* Sends a request without spans. */
static void check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	const struct settings *s = mk_inst_conf(i);
	const char *const headers[] = { s->header, NULL };
	struct mk_arena *a = mk_store_arena(st);
	const struct mk_http_client_request q = { .size = sizeof q, .url = s->url, .headers = headers,
		.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_NO_BREAKER,
		.content_type = "application/json", .body = spans_request(a, mk_json_array(), s->service),
		.timeout_ms = mk_check_timeout_ms(c), .ca_file = s->trusted };
	const struct mk_http_client_response *res = mk_http_client_call(i, &q, a);
	const char *fault = res->error < 0 ? res->reason : NULL;

	if (fault == NULL && res->status / 100 != 2)
		fault = mk_arena_printf(a, "it answers with status %d", res->status);
	mk_check_service(c, s->url, "url, header, trusted", "traces are lost", fault);
}

static const struct mk_checks checks = { .size = sizeof checks, .services = check_services };

MK_PLUGIN(otel, "otel", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Traces of stanzas for OpenTelemetry.",
	.conf = &schema, .metrics = metrics, .check = check, .needs = needs, .load = load, .start = start,
	.checks = &checks)
