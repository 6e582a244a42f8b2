/*
 * check/site.c - the names and ports of a domain, and the DNS records that lead there
 */
#include "check/site.h"

#include <meerkat/running.h>
#include "check/address.h"
#include "conf/listener.h"
#include "conf/value.h"
#include "domain/claim.h"
#include "base/ban.h"

static bool is_off(const struct mk_node *map, const char *key)
{
	const struct mk_node *n = mk_node_get(map, key);
	bool value;

	return n != NULL && n->text != NULL && mk_conf_bool(mk_strz(n->text), &value) == 0 && !value;
}

static bool federates(const struct mk_check *c, const struct mk_domain *domain)
{
	const struct mk_node *s2s = mk_check_plugin_settings(c, "s2s");
	const struct mk_host_type *type = domain->type;
	bool has_fixed_peers = mk_node_get(s2s, "domains") != NULL &&
		!mk_plugin_runs_for("names", domain->jid);

	return mk_plugin_runs_for("s2s", domain->jid) && !has_fixed_peers &&
		!is_off(mk_node_get(mk_node_get(s2s, "host_types"), type->name), "federate");
}

static const char *in_ascii(struct mk_check *c, const char *name)
{
	char ascii[254];

	return mk_arena_strdup(c->arena, mk_domain_ascii(mk_strz(name), ascii) > 0 ? ascii : name);
}

struct builder { struct mk_check *check; struct mk_site *site; };

static struct mk_site_service *add_service(const struct builder *b, struct mk_str label)
{
	struct mk_arena *a = b->check->arena;
	const char *name = in_ascii(b->check, mk_arena_printf(a, "%.*s.%s", (int)label.n, label.p,
		b->site->name));
	struct mk_site_service **at = &b->site->services;

	while (*at != NULL && !mk_streq((*at)->name, name))
		at = &(*at)->next;
	if (*at == NULL) {
		*at = mk_arena_alloc(a, sizeof **at);
		**at = (struct mk_site_service){ .name = name, .is_federated = b->site->federates };
	}
	return *at;
}

static void add_component(void *builder, struct mk_str label)
{
	add_service(builder, label)->is_component = true;
}

static void add_services(struct builder *b)
{
	const struct mk_dispatch *d = mk_dispatch(b->site->domain->type);

	for (uint32_t i = 0; d != NULL && i < d->claim_count; i++) {
		const char *host = d->claims[i].r->claim.host;
		const struct mk_checks *checks = mk_plugin_checks(d->claims[i].inst->module->plugin);
		struct mk_site_service *s = add_service(b, (struct mk_str){ host, mk_claim_label(host) });

		if (checks != NULL && checks->is_service_local)
			s->is_federated = false;
	}
	mk_claims_reserved_below(b->site->domain, add_component, b);
}

static void add_port(const struct builder *b, const struct mk_config_listener *l, enum mk_role role)
{
	struct mk_site_port **at = &b->site->ports;

	for (; *at != NULL; at = &(*at)->next)
		if ((*at)->role == role && (*at)->port == l->port)
			return;
	*at = mk_arena_alloc(b->check->arena, sizeof **at);
	**at = (struct mk_site_port){ .role = role, .is_direct = l->tls == MK_TLS_DIRECT,
		.address = l->address, .port = (uint16_t)l->port };
}

static void add_ports(const struct builder *b, bool on_loopback)
{
	for (size_t i = 0; i < b->check->config->listener_count; i++) {
		const struct mk_config_listener *l = &b->check->config->listeners[i];

		if (l->tls == MK_TLS_NONE || l->port == 0 || mk_listener_has_flag(l, "zero_handshake") ||
		    mk_address_is_loopback(l->address) != on_loopback)
			continue;
		if (l->xmpp || mk_streq(l->kind, "c2s"))
			add_port(b, l, MK_ROLE_CLIENT);
		if (b->site->federates && (l->xmpp || mk_streq(l->kind, "s2s")))
			add_port(b, l, MK_ROLE_SERVER);
	}
}

const struct mk_site *mk_site_of(struct mk_check *c, const struct mk_domain *domain)
{
	struct mk_site *site = mk_arena_alloc(c->arena, sizeof *site);
	struct builder b = { c, site };

	site->domain = domain;
	site->name = in_ascii(c, mk_domain_name_today(domain));
	site->has_dns = !mk_streq(site->name, "localhost") && site->name[0] != '[' &&
		!mk_address_is_literal(site->name);
	site->federates = site->has_dns && federates(c, domain);
	add_services(&b);
	add_ports(&b, false);
	if (site->ports == NULL)
		add_ports(&b, true);
	return site;
}

const char *mk_site_srv_name(struct mk_check *c, const char *name, enum mk_role role, bool is_direct)
{
	return mk_arena_printf(c->arena, "_xmpp%s-%s._tcp.%s", is_direct ? "s" : "",
		role == MK_ROLE_CLIENT ? "client" : "server", name);
}

/* ---- the zone file ----------------------------------------------------------------------- */

static void write_record(const struct mk_site *site, const char *name, const char *type, const char *value,
	struct mk_buf *out)
{
	int padding = (int)(sizeof "_xmpps-server._tcp.conference" + strlen(site->name)) - (int)strlen(name);

	mk_buf_printf(out, "%s.%*s 3600 IN %-5s %s\n", name, padding > 0 ? padding : 0, "", type, value);
}

static void write_address(const struct mk_site *site, const char *address, struct mk_buf *out)
{
	write_record(site, site->name, strchr(address, ':') != NULL ? "AAAA" : "A", address, out);
}

static void write_own_addresses(struct mk_check *c, const struct mk_site *site, struct mk_buf *out)
{
	const char *bound = site->ports != NULL ? site->ports->address : "";
	bool is_any = *bound == '\0' || mk_streq(bound, "::");
	const char *first = is_any || mk_streq(bound, "0.0.0.0") ? mk_address_own_v4(c->arena) : bound;
	const char *v6 = is_any ? mk_address_own_v6(c->arena) : NULL;

	if (first == NULL && v6 == NULL)
		first = "127.0.0.1";
	if (first != NULL && !mk_probe_is_public(first))
		mk_buf_printf(out, "; %s is not public. Behind a router or a proxy, use its address.\n",
			first);
	if (first != NULL)
		write_address(site, first, out);
	if (v6 != NULL)
		write_address(site, v6, out);
}

static void write_srv(struct mk_check *c, const struct mk_site *site, const char *name, enum mk_role role,
	struct mk_buf *out)
{
	for (const struct mk_site_port *p = site->ports; p != NULL; p = p->next) {
		if (p->role != role)
			continue;
		write_record(site, mk_site_srv_name(c, name, role, p->is_direct), "SRV",
			mk_arena_printf(c->arena, "%d 1 %u %s.", p->is_direct ? 0 : 5, p->port, site->name),
			out);
	}
}

/* RFC 6120 3.2.2: without SRV records, servers try this port at the name's address. */
static bool has_default_server_port(const struct mk_site *site)
{
	for (const struct mk_site_port *p = site->ports; p != NULL; p = p->next)
		if (p->role == MK_ROLE_SERVER && !p->is_direct && p->port == MK_SERVER_PORT)
			return true;
	return false;
}

void mk_site_write_zone(struct mk_check *c, const struct mk_site *site, struct mk_conf_list addresses,
	struct mk_buf *out)
{
	/* A certificate authority visits each name. */
	bool has_acme = mk_plugin_runs_for("acme", site->domain->jid);

	if (!site->has_dns) {
		mk_buf_printf(out, "; %s needs no DNS records.\n", site->name);
		return;
	}
	if (addresses.n == 0)
		addresses = c->config->check.addresses;
	if (addresses.n == 0)
		write_own_addresses(c, site, out);
	for (uint32_t i = 0; i < addresses.n; i++)
		write_address(site, addresses.v[i], out);
	write_srv(c, site, site->name, MK_ROLE_CLIENT, out);
	write_srv(c, site, site->name, MK_ROLE_SERVER, out);
	for (const struct mk_site_service *s = site->services; s != NULL; s = s->next) {
		if (site->federates || has_acme)
			write_record(site, s->name, "CNAME", mk_arena_printf(c->arena, "%s.", site->name),
				out);
		if (s->is_federated && !has_default_server_port(site))
			write_srv(c, site, s->name, MK_ROLE_SERVER, out);
	}
}
