/*
 * bosh/bosh.c - XMPP over HTTP requests (XEP-0124, XEP-0206)
 *
 * A route of the http plugin. Here are the descriptor, the settings, and the first look at a
 * request. Main thread, and the workers of connections.
 */
#include "bosh.h"
#include "../lib/http-answers/http_answers.h"
#include "workarounds.h"

#include <meerkat/check.h>

/* A preflight request names no domain, so any host type with the workaround counts. */
static void preflight_like_mongooseim(const struct mk_http *h, struct mk_http_req *r)
{
	const char *origin = h->header(r, "Origin"), *wanted = h->header(r, "Access-Control-Request-Headers");

	if (h->method(r) != MK_HTTP_OPTIONS || origin == NULL || !mk_any_type_workaround(&wa_preflight))
		return;
	h->set(r, "Access-Control-Allow-Origin", origin);
	h->set(r, "Access-Control-Allow-Methods", "POST, OPTIONS, GET");
	h->set(r, "Access-Control-Allow-Headers", wanted != NULL ? wanted : "content-type");
	h->set(r, "Access-Control-Max-Age", "1728000");
}

static void on_request(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	struct request *q;

	if (!origin_is_allowed(&((const struct settings *)mk_inst_conf(i))->origins,
		h->header(r, "Origin"))) {
		answer_plain(h, r, 403, "This origin may not connect.\n");
		return;
	}
	if (h->method(r) != MK_HTTP_POST) {
		preflight_like_mongooseim(h, r);
		answer_plain(h, r, 200, h->method(r) == MK_HTTP_OPTIONS ? ""
			: "This address serves XMPP over BOSH (XEP-0206).\n");
		return;
	}
	if (h->body(r).n == 0) {
		answer_plain(h, r, 400, "There is no <body/>.\n");
		return;
	}
	q = mk_arena_alloc(h->arena(r), sizeof *q);
	q->http = h;
	q->req = r;
	q->worker = mk_worker_here();
	q->came = mk_now_usec();
	*h->own(r) = q;
	if (body_read(h->arena(r), h->body(r), &q->body) < 0)
		session_refuse(i, q, "bad-request", false);
	else if (q->body.sid == NULL && h->link(r) == NULL)    /* no node forwards such a request */
		session_refuse(i, q, "bad-request", false);
	else if (q->body.sid == NULL)
		session_begin(i, q);
	else
		session_continue(i, q);
}

static void on_lost(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	const struct request *q = *h->own(r);

	if (q->body.sid != NULL)
		session_hang_up(q->body.sid, q->body.rid);
}

/* ---- the plugin -------------------------------------------------------------------------------- */

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct settings, path, const char *, MK_CONF_STRING, 0, "/http-bind", NULL,
		"Path for requests, on each http listener whose routes include bosh."),
	MK_CONF_LST(struct settings, origins, "", MK_SYNTAX_ORIGIN,
		"Sites whose scripts may connect (https://web.example.org); empty is any."),
	MK_CONF_LST(struct settings, host_types, "*", NULL,
		"Host types whose clients may use BOSH; * is all. Others get host-unknown."),
	MK_CONF_MS(struct settings, max_wait, "45s", "1s..1h",
		"A request is answered after this time at the latest. A client may ask for a shorter one."),
	MK_CONF_MS(struct settings, inactivity, "30s", "1s..1h",
		"A session ends if its client sends no request for so long."),
	MK_CONF_MS(struct settings, max_pause, "2m", "1s..1h",
		"The longest pause that a client may ask for, while it changes the page for example."),
	MK_CONF_MS(struct settings, polling, "5s", "0|1s..1m",
		"Clients that poll may ask in vain once in this time. 0: as often as they like."),
	MK_CONF_FIELD(struct settings, max_body, int64_t, MK_CONF_SIZE, 0, "1MB", "10000..16MB",
		"Largest request. It can hold several stanzas, for which limits.stanza holds."),
	MK_CONF_FIELD(struct settings, see_other_uri, const char *, MK_CONF_STRING,
		MK_CONF_RELOAD | MK_CONF_PER_NODE, NULL, NULL,
		"Another address that clients are sent to when they begin a session."),
	MK_CONF_B(struct settings, always_ack, "no",
		"Every answer acknowledges requests, also if the client has not asked for that."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *s = mk_conf_view_values(v);

	if (mk_http_path_ok(s->path))
		return 0;
	mk_conf_refuse(v, d, "path", "%s", MK_HTTP_PATH_WANTED);
	return -MK_EINVAL;
}

struct own { struct mk_http_route route; struct mk_http_routes routes; char *path; };

static int start(struct mk_inst *i)
{
	const struct settings *s = mk_inst_conf(i);
	struct own *o = mk_alloc(sizeof *o);
	int r;

	o->path = mk_strdup(s->path);
	o->route = (struct mk_http_route){ .methods = MK_HTTP_GET | MK_HTTP_POST | MK_HTTP_OPTIONS,
		.flags = MK_HTTP_ALL_ORIGINS | MK_HTTP_FORWARDS | MK_HTTP_ALWAYS_ADMITTED, .name = "bosh",
		.path = o->path, .body_max = (uint32_t)s->max_body, .fn = on_request, .lost = on_lost,
		.node_gone = answer_node_gone,
		.rel = "urn:xmpp:alt-connections:xbosh", .scheme = "https" };
	o->routes = (struct mk_http_routes){ sizeof o->routes, 1, sizeof o->route, &o->route };
	mk_inst_set_data(i, o);
	r = mk_service_offer(i, MK_STREAM_LINKS, 1, &session_links);
	if (r == 0)
		r = mk_service_offer(i, "http-routes", 1, &o->routes);
	if (r < 0) {
		mk_free(o->path);
		mk_free(o);
	}
	return r;
}

static void stop(struct mk_inst *i)
{
	struct own *o = mk_inst_data(i);

	sessions_free();
	mk_free(o->path);
	mk_free(o);
}

static int load(struct mk_module *)
{
	sessions_init();
	return 0;
}

static const struct mk_metric open_now = { sizeof open_now, MK_GAUGE, "sessions", "Sessions now." };
static const struct mk_metric accepted = { sizeof accepted, MK_COUNTER, "accepted_total",
	"Sessions that began." };
static const struct mk_metric failed = { sizeof failed, MK_COUNTER, "failed_total",
	"Requests that were refused." };
static const struct mk_metric *const metrics[] = { [M_OPEN] = &open_now,
	[M_ACCEPTED] = &accepted, [M_FAILED] = &failed, NULL };
static const char *const needs[] = { "http", NULL };

static void requirements(struct mk_requirements *r, const void *)
{
	mk_require_route(r, "bosh", "no client can use BOSH");
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements };

MK_PLUGIN(bosh, "bosh", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.summary = "XMPP over HTTP requests (BOSH, XEP-0124, XEP-0206)", .license = "BSD-2-Clause",
	.workarounds = workarounds,
	.needs = needs, .conf = &schema, .metrics = metrics, .check = check, .load = load,
	.start = start, .stop = stop, .worker_stop = sessions_end_here, .checks = &checks)
