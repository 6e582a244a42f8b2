/*
 * component - gateways and services in processes of their own (XEP-0114, XEP-0225)
 *
 * This file has the settings, and finds those that apply to a component.
 */
#include "component.h"
#include "workarounds.h"

#include <meerkat/check.h>
#include <meerkat/reserve.h>
#include <string.h>

#define WORDS "refuse|replace|failover|balance"

static const struct mk_conf_item host_items[] = {
	MK_CONF_FIELD(struct host_settings, secret, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, NULL, NULL,
		"What it has to know; without, the one of all components."),
	MK_CONF_E(struct host_settings, several, "default", WORDS "|default", "As several, for this one."),
	MK_CONF_B(struct host_settings, hidden, "no", "Whether service discovery leaves it out."),
	MK_CONF_STR(struct host_settings, host_type, NULL,
		"Of one that is named LABEL.@HOST@: only below the domains of this host type."),
	MK_CONF_E(struct host_settings, roster, "none", "none|get|set|both",
		"What it may do with the rosters of all users of the domain above it (XEP-0356)."),
	MK_CONF_B(struct host_settings, roster_push, "yes",
		"Whether it is told of changes, if it may get rosters."),
	MK_CONF_E(struct host_settings, presence, "none", "none|managed_entity|roster",
		"Whose presence it is told: nobody's, that of these users, or that of their contacts, too."),
	MK_CONF_B(struct host_settings, message, "no", "Whether it may send messages for these users."),
	MK_CONF_LST(struct host_settings, iq, NULL, NULL,
		"What it may ask for these users: \"NAMESPACE get\", set or both."),
	MK_CONF_LST(struct host_settings, delegate, NULL, NULL,
		"Requests of these namespaces to the server and to its users are the component's to answer "
		"(XEP-0355): \"NAMESPACE\", or \"NAMESPACE ATTRIBUTE\" for those with such an attribute."),
	{ 0 }
};
static const struct mk_conf_schema host_schema = MK_CONF_SCHEMA(struct host_settings, host_items);

static const struct mk_conf_item items[] = {
	MK_CONF_ENTRIES_AS(struct settings, components, &host_schema, MK_SYNTAX_DOMAIN,
		"Settings for single components, by their addresses."),
	MK_CONF_FIELD(struct settings, secret, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, NULL, NULL,
		"Who knows it may connect as any component; without, only those of components may."),
	MK_CONF_E(struct settings, several, "refuse", WORDS,
		"What happens if a component connects again: it is refused, or replaces its older "
		"connection, or both stay: for failover, the first gets all; for balance, each gets some "
		"senders."),
	MK_CONF_BYTES(struct settings, queue, "16MB", "64KB..1GB",
		"What may wait for one connection; beyond that, senders get an error."),
	MK_CONF_BYTES(struct settings, max_stanza, "1MB", "10000..4MB",
		"Largest stanza that a component may send; limits.stanza counts if that is more."),
	MK_CONF_LST(struct settings, users_delegate, NULL, NULL,
		"Namespaces whose requests users may let any entity answer that asks them (XEP-0355, client "
		"mode); none: entities may not ask."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

/* ---- whose settings ---------------------------------------------------------------- */

static const char below[] = ".@HOST@";

size_t settings_label(const char *name)
{
	size_t n = strlen(name), m = sizeof below - 1;

	return n > m && strcmp(name + n - m, below) == 0 ? n - m : 0;
}

/* The nearest local parent domain of j, as a substring of j's domain; empty if there is none. */
static struct mk_str domain_above(const struct mk_jid *j)
{
	struct mk_str d = mk_jid_domain(j);
	const char *dot, *type = NULL;
	struct mk_jid *above;

	while (type == NULL && (dot = memchr(d.p, '.', d.n)) != NULL) {
		d.n -= (size_t)(dot + 1 - d.p);
		d.p = dot + 1;
		if (mk_jid_parse(d, &above) < 0)
			break;
		type = mk_domain_type(above);
		mk_jid_unref(&above);
	}
	return type != NULL ? d : MK_STR_NONE;
}

struct mk_jid *settings_address(const char *name, const struct host_settings *h,
	const struct mk_jid *user)
{
	const char *type = mk_domain_type(user);
	struct mk_jid *j = NULL;

	if (type == NULL)
		return NULL;
	if (settings_label(name) != 0) {
		if ((h->host_type != NULL && strcmp(h->host_type, type) != 0) ||
		    mk_claim_address(name, mk_jid_domain(user), &j) < 0)
			return NULL;
		return j;
	}
	if (mk_jid_parsez(name, &j) == 0 && !mk_str_eq(domain_above(j), mk_jid_domain(user)))
		mk_jid_unref(&j);
	return j;
}

/* Whether the component of this name is at host. */
static bool is_at(const char *name, const struct host_settings *h, const struct mk_jid *host)
{
	struct mk_str above = settings_label(name) != 0 ? domain_above(host) : MK_STR_NONE;
	struct mk_jid *j = NULL, *domain;
	bool is;

	if (above.n != 0 && mk_jid_parse(above, &domain) == 0) {
		j = settings_address(name, h, domain);
		mk_jid_unref(&domain);
	} else if (settings_label(name) == 0) {
		mk_jid_parsez(name, &j);
	}
	is = j != NULL && mk_jid_eq(j, host);
	mk_jid_unref(&j);
	return is;
}

/* The place of host's settings, among those for addresses or those for labels below all domains; the
 * number of all: there are none. */
static uint32_t find(const struct settings *s, const struct mk_jid *host, bool is_below)
{
	const struct mk_conf_entry *v = s->components.v;
	uint32_t k = 0;

	while (k < s->components.n &&
	       ((settings_label(v[k].name) != 0) != is_below || !is_at(v[k].name, v[k].values, host)))
		k++;
	return k;
}

bool settings_name_label(const struct mk_inst *i, const char *label)
{
	const struct settings *s = mk_inst_conf(i);
	size_t n = strlen(label);
	bool is_named = false;

	for (uint32_t k = 0; k < s->components.n && !is_named; k++) {
		const char *name = s->components.v[k].name;
		struct mk_jid *j = NULL;

		if (settings_label(name) == 0 && mk_jid_parsez(name, &j) == 0)
			name = mk_jid_full(j);
		is_named = strncmp(name, label, n) == 0 && name[n] == '.';
		mk_jid_unref(&j);
	}
	return is_named;
}

bool settings_of(const struct mk_inst *i, const struct listener_settings *l, const struct mk_jid *host,
	struct host_settings *out)
{
	const struct settings *s = mk_inst_conf(i);
	uint32_t k = find(s, host, false);
	bool is_below = k == s->components.n;

	if (is_below)
		k = find(s, host, true);
	*out = (struct host_settings){ .several = SEVERAL_BALANCE + 1 };
	if (k < s->components.n)
		*out = *(const struct host_settings *)s->components.v[k].values;
	else if (l != NULL)
		*out = (struct host_settings){ .secret = l->secret, .several = l->several,
			.hidden = l->hidden };
	out->address = is_below && k < s->components.n ? s->components.v[k].name : mk_jid_full(host);
	if (out->secret == NULL)
		out->secret = s->secret;
	if (out->several > SEVERAL_BALANCE)
		out->several = s->several;
	return out->secret != NULL && out->secret[0] != '\0';
}

/* ---- the plugin -------------------------------------------------------------------- */

static bool is_name(const char *name)
{
	struct mk_jid *j;
	bool is;

	if (settings_label(name) != 0)
		return mk_claim_host_ok(name);
	if (mk_jid_parsez(name, &j) < 0)
		return false;
	is = mk_str_eqz(mk_jid_domain(j), mk_jid_full(j));
	mk_jid_unref(&j);
	return is;
}

/* Returns the error in a component's settings, or NULL. *text_out is the offending value. */
static const char *fault(const char *name, const struct host_settings *h, const char **text_out)
{
	*text_out = name;
	if (!is_name(name))
		return "is not a domain";
	if (h->presence == PRESENCE_CONTACTS && !(h->roster & 1))
		return "needs to get rosters for presence: roster";
	if (h->host_type != NULL && settings_label(name) == 0)
		return "has a host_type, which is for names like irc.@HOST@";
	for (uint32_t x = 0; x < h->iq.n; x++)
		if (!privilege_grant_ok(*text_out = h->iq.v[x]))
			return "is not a namespace with get, set or both";
	for (uint32_t x = 0; x < h->delegate.n; x++)
		if (!delegation_ok(*text_out = h->delegate.v[x]))
			return "can't be delegated";
	return NULL;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *s = mk_conf_view_values(v);
	int r = 0;

	for (uint32_t k = 0; k < s->users_delegate.n; k++) {
		const char *xmlns = s->users_delegate.v[k];
		if (delegation_ok(xmlns) && strchr(xmlns, ' ') == NULL)
			continue;
		mk_conf_refuse(v, d, "users_delegate", "'%s' can't be delegated", xmlns);
		r = -MK_EINVAL;
	}
	for (uint32_t k = 0; k < s->components.n; k++) {
		const struct host_settings *h = s->components.v[k].values;
		const char *name = s->components.v[k].name, *text, *why = fault(name, h, &text);
		if (why != NULL && text != name)
			mk_conf_refuse(v, d, "components", "%s: '%s' %s", name, text, why);
		else if (why != NULL)
			mk_conf_refuse(v, d, "components", "'%s' %s", name, why);
		else if (h->secret == NULL && s->secret == NULL)
			mk_conf_refuse(v, d, "components", "%s needs a secret", name);
		else
			continue;
		r = -MK_EINVAL;
	}
	return r;
}

/* Stanzas for a component that is not connected must not go to other servers. */
static int reserve(struct mk_inst *i, const struct settings *s)
{
	struct mk_reservation *v = mk_alloc((s->components.n + 1) * sizeof *v);
	int r;

	for (uint32_t k = 0; k < s->components.n; k++) {
		const struct host_settings *h = s->components.v[k].values;

		v[k] = (struct mk_reservation){ s->components.v[k].name, h->host_type };
	}
	r = mk_claim_reserve(i, v, s->components.n);
	mk_free(v);
	return r;
}

static int start(struct mk_inst *i)
{
	static const uint32_t no_functions = sizeof no_functions;
	int r = mk_disco_extend(i, MK_DISCO_HOST, true, hosts_items);

	/* With this instance, mk_claim_is_of tells other plugins which addresses are components'. */
	if (r == 0)
		r = mk_service_offer(i, "components", 1, &no_functions);
	if (r == 0)
		r = reserve(i, mk_inst_conf(i));
	if (r == 0)
		r = watch_start(i);
	if (r == 0)
		r = privilege_start(i);
	if (r == 0)
		r = rivals_start(i);
	hosts_expect(mk_inst_conf(i));
	if (r == 0)
		r = consent_start(i);
	return r < 0 ? r : delegation_start(i);
}

static void stop(struct mk_inst *i)
{
	consent_stop();
	delegation_stop(i);
}

static int reload(struct mk_inst *i, const void *conf, struct mk_diag *)
{
	hosts_expect(conf);
	hosts_renew(i);
	return reserve(i, conf);
}

static const struct mk_metric open = { sizeof open, MK_GAUGE, "connections",
	"Components that are connected." };
static const struct mk_metric accepted = { sizeof accepted, MK_COUNTER, "accepted_total",
	"Components that have proved who they are." };
static const struct mk_metric refused = { sizeof refused, MK_COUNTER, "refused_total",
	"Connections that were refused." };
static const struct mk_metric sent = { sizeof sent, MK_COUNTER, "sent_total", "Stanzas to components." };
static const struct mk_metric received = { sizeof received, MK_COUNTER, "received_total",
	"Stanzas from components." };
static const struct mk_metric returned = { sizeof returned, MK_COUNTER, "returned_total",
	"Stanzas that no component took." };
static const struct mk_metric *const metrics[] = { &open, &accepted, &refused, &sent, &received,
	&returned, NULL };

static const struct mk_conf_item listener_items[] = {
	MK_CONF_E(struct listener_settings, login, "handshake", "handshake|sasl",
		"How components say who they are: by XEP-0114, or by SASL (XEP-0225)."),
	MK_CONF_FIELD(struct listener_settings, secret, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, NULL,
		NULL, "As secret, for components at this listener that have no entry in components."),
	MK_CONF_E(struct listener_settings, several, "default", WORDS "|default",
		"As several, for these components."),
	MK_CONF_B(struct listener_settings, hidden, "no",
		"Whether service discovery leaves these components out."),
	MK_CONF_B(struct listener_settings, check_from, "yes",
		"Components may send only from their own addresses. With no, they can pose as any user."),
	{ 0 }
};
static const struct mk_conf_schema listener_schema = MK_CONF_SCHEMA(struct listener_settings,
	listener_items);
static const struct mk_transport transport = { .size = sizeof transport, .conf = &listener_schema,
	.accepted = conn_accept, .has_starttls = true };

static const char *const gives[] = { "svc:roster-watch/1", NULL };

static void requirements(struct mk_requirements *r, const void *)
{
	mk_require_listener(r, "component", "no component can connect");
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.domain_health = health_of_domain };

MK_PLUGIN(component, "component", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.summary = "Lets gateways and services connect (XEP-0114, XEP-0225).", .license = "BSD-2-Clause",
	.workarounds = workarounds,
	.conf = &schema, .check = check, .metrics = metrics, .start = start, .reload = reload,
	.stop = stop, .tables = grants_tables, .gives = gives,
	.transport = &transport, .checks = &checks)
