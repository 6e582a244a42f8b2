/*
 * http/http.c - HTTP/1.1 on listeners of kind http
 *
 * The descriptor: a listener's settings, and what starts with the plugin. The
 * rest is in conn.c (connections), parse.c (what comes in), request.c (a request
 * and its answer), routes.c (who answers). Main thread.
 */
#include "http.h"

#include <meerkat/pool.h>
#include <meerkat/server.h>
#include <meerkat/waiting.h>

#include "../lib/totp/totp.h"
#include "workarounds.h"

#define ITEM(f, ctype, kind, dflt, range, doc) \
	MK_CONF_FIELD(struct settings, f, ctype, kind, MK_CONF_RELOAD, dflt, range, doc)

static const struct mk_conf_item items[] = {
	ITEM(routes, struct mk_conf_list, MK_CONF_LIST, "", NULL,
		"Routes that the listener serves: home, health, ready, metrics, host-meta, and those of "
		"other plugins, such as websocket. Empty: all. With redirect, a listener without TLS "
		"sends browsers to HTTPS, as one on port 80 does by itself."),
	ITEM(allowed_categories, struct mk_conf_list, MK_CONF_LIST, "", MK_HTTP_CATEGORIES,
		"Categories of operations that GraphQL and the route admin-rest serve here. Empty: all that "
		"the plugin graphql allows."),
	ITEM(trusted, struct mk_conf_list, MK_CONF_LIST, "127.0.0.0/8, ::1/128", NULL,
		"Addresses that may read metrics without the administrator's password."),
	ITEM(trusted_proxies, struct mk_conf_list, MK_CONF_LIST, "127.0.0.0/8, ::1/128", NULL,
		"Addresses of reverse proxies, which name their clients in one of proxy_headers."),
	ITEM(proxy_headers, struct mk_conf_list, MK_CONF_LIST, "X-Forwarded-For, Forwarded", NULL,
		"Header fields in which a trusted proxy names its client. The first one that a request "
		"has is used."),
	ITEM(admin_user, const char *, MK_CONF_STRING, NULL, NULL,
		"Name of the administrator (HTTP Basic). Not set: there is none."),
	ITEM(admin_password, const char *, MK_CONF_SECRET, NULL, NULL,
		"The administrator's password."),
	ITEM(admin_code, const char *, MK_CONF_SECRET, NULL, NULL,
		"The secret of an authenticator app (base32), whose codes the administrator has to give "
		"besides the password. Not set: no codes."),
	ITEM(public_url, const char *, MK_CONF_STRING, NULL, NULL,
		"What this listener is called outside, if a proxy does TLS: https://chat.example.org"),
	ITEM(server_header, const char *, MK_CONF_STRING, NULL, NULL,
		"Value of the header field Server. Not set: answers have none."),
	ITEM(cors_origins, struct mk_conf_list, MK_CONF_LIST, "", MK_SYNTAX_ORIGIN,
		"Sites whose scripts may read answers (https://web.example.org), or *."),
	ITEM(header_timeout, int64_t, MK_CONF_DURATION, "10s", "100ms..10m",
		"Time within which the head of a request must arrive."),
	ITEM(body_timeout, int64_t, MK_CONF_DURATION, "30s", "100ms..1h",
		"Time within which the body of a request must arrive."),
	ITEM(idle_timeout, int64_t, MK_CONF_DURATION, "60s", "100ms..1h",
		"Time that a connection may be idle between two requests."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

static bool are_networks(const struct mk_conf_view *v, struct mk_diag *d, const char *key,
	const struct mk_conf_list *list)
{
	bool is_valid = true;

	for (uint32_t i = 0; i < list->n; i++)
		if (!mk_conf_is_network(list->v[i])) {
			mk_conf_refuse(v, d, key, "'%.70s' is not an address or prefix", list->v[i]);
			is_valid = false;
		}
	return is_valid;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *s = mk_conf_view_values(v);
	int r = 0;

	if (!are_networks(v, d, "trusted", &s->trusted))
		r = -MK_EINVAL;
	if (!are_networks(v, d, "trusted_proxies", &s->trusted_proxies))
		r = -MK_EINVAL;
	for (uint32_t i = 0; i < s->proxy_headers.n; i++)
		if (!http_is_token(mk_strz(s->proxy_headers.v[i]))) {
			mk_conf_refuse(v, d, "proxy_headers", "'%.70s' is not the name of a header field",
				s->proxy_headers.v[i]);
			r = -MK_EINVAL;
		}
	if (s->server_header != NULL && !http_is_value(mk_strz(s->server_header))) {
		mk_conf_refuse(v, d, "server_header", "has control characters");
		r = -MK_EINVAL;
	}
	if ((s->admin_user == NULL) != (s->admin_password == NULL)) {
		mk_conf_refuse(v, d, s->admin_user != NULL ? "admin_user" : "admin_password",
			"admin_user and admin_password must be set together");
		r = -MK_EINVAL;
	}
	if (s->admin_password != NULL && *s->admin_password == '\0') {
		mk_conf_refuse(v, d, "admin_password", "is empty");
		r = -MK_EINVAL;
	}
	if (s->admin_code != NULL) {
		struct mk_arena *a = mk_arena_new();

		if (s->admin_user == NULL || totp_key(a, s->admin_code).n == 0) {
			mk_conf_refuse(v, d, "admin_code", s->admin_user == NULL ? "there is no admin_user"
				: "expected 16 or more letters A to Z and digits 2 to 7 (base32)");
			r = -MK_EINVAL;
		}
		mk_arena_free(&a);
	}
	if (s->public_url != NULL && (strncmp(s->public_url, "https://", 8) != 0 ||
	    s->public_url[8] == '\0' || s->public_url[strlen(s->public_url) - 1] == '/')) {
		mk_conf_refuse(v, d, "public_url", "expected https://NAME, without a slash at its end");
		r = -MK_EINVAL;
	}
	return r;
}

static const char *const alpn[] = { "http/1.1", NULL };
static const struct mk_transport transport = {
	.size = sizeof transport, .conf = &schema, .check = check, .alpn = alpn,
	.accepted = http_accepted, .proxies = http_proxies, .accepts_in_pause = 1,
};

static const struct mk_metric requests = { sizeof requests, MK_COUNTER, "requests_total",
	"Requests answered." };
static const struct mk_metric bad = { sizeof bad, MK_COUNTER, "refused_total",
	"Requests that were not HTTP/1.1, too large, or too slow." };
static const struct mk_metric forwarded = { sizeof forwarded, MK_COUNTER, "forwarded_total",
	"Requests that were passed on to another node of the cluster." };
static const struct mk_metric forward_failed = { sizeof forward_failed, MK_COUNTER, "forward_failed_total",
	"Requests that were passed on to another node, and got no response from it." };
static const struct mk_metric *const metrics[] = { [M_REQUESTS] = &requests, [M_BAD] = &bad,
	[M_FORWARDED] = &forwarded, [M_FORWARD_FAILED] = &forward_failed, NULL };

static const char *const gives[] = { "svc:http/1", MK_GIVES_HEALTH_CHECKS, NULL };

static int start(struct mk_inst *i)
{
	int r = http_ready_start(i);

	if (r == 0)
		r = http_recheck_start(i);
	if (r == 0)
		r = http_relay_start(i);
	if (r == 0)
		r = http_regions_start(i);
	if (r == 0)
		r = http_session_start(i);
	if (r == 0)
		r = http_limited_start(i);
	if (r == 0)
		r = totp_start(i);
	if (r == 0)
		r = mk_service_offer(i, "http-routes", 1, &http_own_routes);
	if (r == 0)
		r = http_offer_url(i);
	if (r == 0)
		mk_inst_set_data(i, mk_job_pool_new("metrics", 1));
	return r;
}

static void stop(struct mk_inst *i) { mk_job_pool_free(&(struct mk_job_pool *){ mk_inst_data(i) }); }

MK_PLUGIN(http, "http", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.summary = "HTTP/1.1: metrics, health, host-meta, and other plugins' routes",
	.workarounds = workarounds,
	.license = "BSD-2-Clause", .gives = gives, .metrics = metrics, .start = start, .stop = stop,
	.tables = http_tables, .commands = http_limited_commands, .transport = &transport)
