/*
 * webhook - secret URLs by which other programs post to a room
 */
#include "webhook.h"

#include <meerkat/probe.h>
#include <meerkat/rate.h>
#include <meerkat/svc/http-url.h>
#include <meerkat/url.h>

static const struct mk_conf_item items[] = {
	MK_CONF_STR(struct settings, url, NULL,
		"How the URLs that `webhook create` prints begin; @HOST@ stands for the domain. "
		"Not set: the address of a listener of kind http."),
	MK_CONF_I(struct settings, rate, "60", "1..1000000", "Messages of one webhook per minute."),
	MK_CONF_BYTES(struct settings, max_text, "16KB", "1..40KB", "Size of a message's text."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

static const struct mk_metric m_posted = { sizeof m_posted, MK_COUNTER, "posted_total",
	"Messages that a room has taken from a webhook." };
static const struct mk_metric m_refused = { sizeof m_refused, MK_COUNTER, "refused_total",
	"Calls of webhooks that were answered with an error." };
static const struct mk_metric *const metrics[] = { &m_posted, &m_refused, NULL };

struct search { const struct mk_jid *room; struct mk_inst **inst; const struct mk_room_posts_svc *svc; };

static bool try_plugin(struct mk_inst *plugin, const void *fns, void *arg)
{
	struct search *x = arg;

	if (!mk_claim_is_of(plugin, x->room))
		return true;
	*x->inst = plugin;
	x->svc = fns;
	return false;
}

const struct mk_room_posts_svc *rooms_of(struct mk_inst *i, const struct mk_jid *room,
	struct mk_inst **rooms_out)
{
	struct search x = { room, rooms_out, NULL };

	if (mk_jid_local(room).n != 0 && mk_jid_is_bare(room))
		mk_service_each(i, mk_claim_domain(room), "room-posts", 1, try_plugin, &x);
	return x.svc;
}

const char *base_url(struct mk_inst *i, struct mk_arena *a, struct mk_str domain)
{
	const struct settings *c = mk_inst_conf(i);

	return mk_url_for_domain(a, mk_http_base_url(i, a, c->url, "webhook", "https://@HOST@"), domain);
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *c = mk_conf_view_values(v);

	if (c->url == NULL)
		return 0;
	struct mk_arena *a = mk_arena_new();
	const char *url = mk_url_for_domain(a, c->url, MK_STR("example.org"));
	bool ok = mk_url_check(url) == NULL && strpbrk(url, "?#") == NULL && url[strlen(url) - 1] != '/';

	mk_arena_free(&a);
	if (!ok)
		mk_conf_refuse(v, d, "url", "expected https://NAME, without a slash at its end");
	return ok ? 0 : -MK_EINVAL;
}

static void requirements(struct mk_requirements *r, const void *)
{
	mk_require_route(r, "webhook", "no webhook can be called");
	if (!mk_require_plugin(r, "muc-light", NULL))
		mk_require_plugin(r, "muc", "there are no rooms to post to");
}

/* Only a warning, since the domain may have no webhooks. */
static void domain_health(struct mk_inst *i, struct mk_check *c, const struct mk_jid *domain,
	struct mk_store *)
{
	struct mk_arena *a = mk_check_arena(c);
	const char *base = base_url(i, a, mk_jid_domain(domain));

	if (mk_check_may_probe(c))
		mk_probe_route(c, "webhook", mk_arena_printf(a, "%s" WEBHOOK_PATH, base), "webhook.url",
			MK_CHECK_WARNING);
}

static int start(struct mk_inst *i)
{
	static const struct mk_http_route route[] = { { .methods = MK_HTTP_POST, .name = "webhook",
		.path = WEBHOOK_PATH, .body_max = MAX_BODY, .fn = request_handle } };
	static const struct mk_http_routes routes = MK_HTTP_ROUTES(route);
	static const struct mk_room_data_svc data = { sizeof data, store_erase_room };
	int r;

	if ((r = mk_service_offer(i, "http-routes", 1, &routes)) < 0 ||
	    (r = mk_service_offer(i, "room-data", 1, &data)) < 0 ||
	    (r = mk_cluster_handle(i, "post", 1, post_handle)) < 0)
		return r;
	mk_inst_set_data(i, mk_rate_new());
	return 0;
}

static void stop(struct mk_inst *i)
{
	struct mk_rate *rate = mk_inst_data(i);

	mk_rate_free(&rate);
}

static const char *const needs[] = { "http", NULL };
static const struct mk_table *const tables[] = { &webhook_table, NULL };
static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.domain_health = domain_health };

MK_PLUGIN(webhook, "webhook", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Secret URLs by which other programs post to a room.", .needs = needs, .conf = &schema,
	.tables = tables, .metrics = metrics, .commands = webhook_commands, .check = check, .start = start,
	.stop = stop, .checks = &checks)
