/*
 * check/prober.c - tells the plugin probe about the server, and forwards calls of meerkat/probe.h to it
 */
#include "check/prober.h"

#include "check/address.h"
#include "check/checks.h"
#include "check/probe.h"
#include "conf/fill.h"
#include "conf/listener.h"
#include "conf/value.h"
#include "ctl/server.h"
#include "domain/claim.h"
#include "net/listen.h"
#include "base/ban.h"

/* ---- the configuration ------------------------------------------------------------------- */

static const struct mk_node *plugin_settings(const struct mk_check *c, const char *plugin)
{
	for (size_t t = 0; t < c->config->type_count; t++) {
		const struct mk_node *plugins = mk_node_get(c->config->types[t].node, "plugins");
		const struct mk_node *n = mk_node_get(plugins, plugin);

		if (n != NULL && n->kind == MK_NODE_MAP)
			return n;
	}
	return NULL;
}

static const char *text_as(struct mk_check *c, const struct mk_node *n, enum mk_conf_type type)
{
	bool value;

	if (type == MK_CONF_BOOL && mk_conf_bool(mk_strz(n->text), &value) == 0)
		return value ? "yes" : "no";
	return type == MK_CONF_FILE ? mk_conf_path(n, n->text, c->arena) : n->text;
}

static struct mk_conf_list setting(struct mk_check *c, const char *const *path, enum mk_conf_type type)
{
	const struct mk_node *node = plugin_settings(c, *path);
	uint32_t room = 1, n = 0;
	const char **v;

	while (*++path != NULL)
		node = mk_node_get(node, *path);
	if (node == NULL)
		return (struct mk_conf_list){ 0 };
	for (const struct mk_node *item = node->first; item != NULL; item = item->next)
		room++;
	v = mk_arena_alloc(c->arena, room * sizeof *v);
	if (node->text != NULL && !node->is_null)
		v[n++] = text_as(c, node, type);
	for (const struct mk_node *item = node->first; item != NULL; item = item->next)
		if (item->text != NULL)
			v[n++] = text_as(c, item, type);
	return (struct mk_conf_list){ v, n };
}

static const struct mk_probe_listener *list_listeners(struct mk_check *c)
{
	const struct mk_probe_listener *first = NULL;

	for (size_t i = c->config->listener_count; i-- > 0;) {
		const struct mk_config_listener *l = &c->config->listeners[i];
		const struct mk_node *url = mk_node_get(l->node, "public_url");
		struct mk_probe_listener *out = mk_arena_alloc(c->arena, sizeof *out);

		*out = (struct mk_probe_listener){ .next = first, .kind = l->kind, .address = l->address,
			.public_url = url != NULL && !url->is_null ? url->text : NULL,
			.port = (uint16_t)l->port, .has_tls = l->tls != MK_TLS_NONE,
			.is_direct = l->tls == MK_TLS_DIRECT, .xmpp = l->xmpp,
			.proxy_protocol = l->proxy_protocol,
			.zero_handshake = mk_listener_has_flag(l, "zero_handshake") };
		first = out;
	}
	return first;
}

/* ---- domains ----------------------------------------------------------------------------- */

struct hosts { struct mk_arena *arena; const struct mk_probe_host **tail; };

static struct mk_probe_host *add_host(struct hosts *all, struct mk_str label)
{
	struct mk_probe_host *h = mk_arena_alloc(all->arena, sizeof *h);

	h->label = mk_arena_strndup(all->arena, label.p, label.n);
	*all->tail = h;
	all->tail = &h->next;
	return h;
}

static void add_reserved(void *hosts, struct mk_str label)
{
	add_host(hosts, label)->is_reserved = true;
}

const struct mk_probe_domain *mk_prober_domain(struct mk_check *c, const struct mk_domain *domain)
{
	const struct mk_host_type *type = domain->type;
	const struct mk_dispatch *d = mk_dispatch(type);
	struct mk_probe_domain *out = mk_arena_alloc(c->arena, sizeof *out);
	struct hosts all = { c->arena, &out->hosts };

	out->jid = domain->jid;
	out->name = mk_domain_name_today(domain);
	out->type = type->name;
	for (uint32_t i = 0; d != NULL && i < d->claim_count; i++) {
		const char *host = d->claims[i].r->claim.host;
		const struct mk_checks *checks = mk_plugin_checks(d->claims[i].inst->module->plugin);
		struct mk_probe_host *h = add_host(&all, (struct mk_str){ host, mk_claim_label(host) });

		h->is_local = checks != NULL && checks->is_service_local;
	}
	mk_claims_reserved_below(domain, add_reserved, &all);
	return out;
}

/* ---- a run ------------------------------------------------------------------------------- */

static void clear_causes(struct mk_check *c)
{
	c->next_causes = NULL;
}

/* The pointer stays valid when the plugin stops, because no plugin is ever unmapped. */
static bool take_prober(struct mk_inst *, const void *fns, void *check)
{
	((struct mk_check *)check)->prober = fns;
	return false;
}

struct mk_check *mk_check_new_run(void)
{
	static const struct mk_probe_core core = { .connect = mk_probe_connect, .failed = mk_probe_failed,
		.handshake = mk_probe_handshake, .verify = mk_probe_verify_peer,
		.shows_own_certificate = mk_probe_shows_own_certificate,
		.check_certificates = mk_check_certificates, .accepted = mk_listeners_accepted,
		.is_local = mk_address_is_local, .explains = mk_check_explains, .clear_causes = clear_causes,
		.setting = setting };
	struct mk_check *c = mk_check_new();

	c->config = mk_server->config();
	c->run = mk_arena_alloc(c->arena, sizeof *c->run);
	*c->run = (struct mk_probe_run){ .check = c, .arena = c->arena, .core = &core,
		.listeners = list_listeners(c), .addresses = c->config->check.addresses,
		.resolver = c->config->check.resolver, .is_clustered = c->config->cluster.name != NULL };
	mk_service_each(NULL, MK_STR_NONE, MK_PROBER, 1, take_prober, c);
	return c;
}

/* ---- meerkat/probe.h --------------------------------------------------------------------- */

struct mk_probe *mk_probe_open(struct mk_check *c, enum mk_probe_transport transport, const char *host,
	uint16_t port)
{
	return c->prober != NULL ? c->prober->open(c->run, transport, host, port)
		: mk_probe_failed(c, MK_PROBER_MISSING);
}

bool mk_probe_lacks_address(struct mk_check *c, const char *name)
{
	return c->prober != NULL && c->prober->lacks_address(c->run, name);
}

struct mk_conf_list mk_probe_addresses(struct mk_check *c, const char *host)
{
	return c->prober != NULL ? c->prober->addresses(c->run, host) : (struct mk_conf_list){ 0 };
}

struct mk_probe_caa mk_probe_caa(struct mk_check *c, const char *name)
{
	return c->prober != NULL ? c->prober->caa(c->run, name) : (struct mk_probe_caa){ .tag = "issue" };
}

struct mk_probe_response mk_probe_http(struct mk_check *c, const char *method, const char *url,
	const char *body, const char *marker)
{
	return c->prober != NULL ? c->prober->http(c->run, method, url, body, marker)
		: (struct mk_probe_response){ MK_PROBER_MISSING, "", 0 };
}

void mk_probe_route(struct mk_check *c, const char *route, const char *url, const char *setting,
	enum mk_check_status failure)
{
	struct mk_probe_response r = mk_probe_http(c, "OPTIONS", url, "", "\r\n\r\n");

	if (r.error == NULL && strstr(r.text, "POST") == NULL)
		r.error = "something else answers there";
	mk_check_cause(c, "route", route);
	if (r.error == NULL)
		mk_check_report(c, MK_CHECK_OK, route, url, NULL, "answers");
	else
		mk_check_report(c, failure, route, url, mk_arena_printf(c->arena, "%s must lead, with a "
			"trusted certificate, to a listener of kind http that serves the route '%s'", setting,
			route), "fails: %s", r.error);
}
