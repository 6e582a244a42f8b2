/*
 * s2s/conf.c - the settings, and their lookup by remote domain
 */
#include "s2s.h"

#include <strings.h>

#define WORDS "certificate|dialback|none"

static const struct mk_conf_item domain_items[] = {
	MK_CONF_LST(struct domain_settings, connect, NULL, NULL,
		"Where its server is, instead of what DNS says: 192.0.2.1:5269, [2001:db8::1]:5269."),
	MK_CONF_B(struct domain_settings, direct_tls, "no",
		"TLS from the first byte on, at the places of connect."),
	MK_CONF_E(struct domain_settings, require, "default", WORDS "|default",
		"As require, for this domain."),
	MK_CONF_B(struct domain_settings, zero_handshake, "no",
		"Stanzas follow the connection at once, as agreed with its operator (XEP-0361)."),
	MK_CONF_LST(struct domain_settings, addresses, NULL, NULL,
		"With zero_handshake and require none: who connects from these needs no certificate: "
		"192.0.2.1, 192.0.2.0/24."),
	{ 0 }
};
static const struct mk_conf_schema domain_schema = MK_CONF_SCHEMA(struct domain_settings,
	domain_items);

static const struct mk_conf_item listener_items[] = {
	MK_CONF_B(struct listener_settings, zero_handshake, "no",
		"Only for the servers of domains with zero_handshake, which send no header (XEP-0361)."),
	{ 0 }
};
const struct mk_conf_schema listener_schema = MK_CONF_SCHEMA(struct listener_settings, listener_items);

struct type_settings { bool federate; struct mk_conf_list allow, deny; };
static const struct mk_conf_item type_items[] = {
	MK_CONF_B(struct type_settings, federate, "yes", "Whether its domains talk with others at all."),
	MK_CONF_LST(struct type_settings, allow, NULL, MK_SYNTAX_DOMAIN_PATTERN, "Only these; empty: all."),
	MK_CONF_LST(struct type_settings, deny, NULL, MK_SYNTAX_DOMAIN_PATTERN, "Not these."),
	{ 0 }
};
static const struct mk_conf_schema type_schema = MK_CONF_SCHEMA(struct type_settings, type_items);

#define S struct settings
static const struct mk_conf_item items[] = {
	MK_CONF_LST(S, allow, NULL, MK_SYNTAX_DOMAIN_PATTERN,
		"Domains to talk with, example.net or *.example.net; empty: all."),
	MK_CONF_LST(S, deny, NULL, MK_SYNTAX_DOMAIN_PATTERN,
		"Domains not to talk with, even if they are allowed."),
	MK_CONF_E(S, require, "dialback", WORDS,
		"What another server has to prove its domain by: a certificate; at least dialback, over "
		"TLS; none: dialback without TLS will do."),
	MK_CONF_FIELD(S, trusted, const char *, MK_CONF_FILE, 0, NULL, "shared",
		"File with the certificates of those who may sign other servers' (PEM). Not set: those "
		"that the system trusts."),
	MK_CONF_FIELD(S, secret, const char *, MK_CONF_SECRET, 0, NULL, NULL,
		"For dialback keys, if several servers answer for one domain. Not set: one of the server's "
		"own, which all nodes of a cluster have."),
	MK_CONF_BYTES(S, queue, "16MB", "1KB..1GB", "What may wait for one domain's server."),
	MK_CONF_BYTES(S, max_stanza_in, "1MB", "10000..4MB",
		"Largest stanza that other servers may send; limits.stanza counts if that is more."),
	MK_CONF_BYTES(S, max_stanza_out, "512KB", "10000..16MB",
		"Largest stanza that is sent to a server that announces no limit of its own."),
	MK_CONF_MS(S, queue_time, "30s", "100ms..1h",
		"How long a stanza waits for a connection before its sender gets an error."),
	MK_CONF_MS(S, connect_timeout, "10s", "100ms..10m",
		"Time for each place where a domain's server may be, until it takes stanzas."),
	MK_CONF_MS(S, retry, "1m", "0..1h",
		"The longest pause after a domain could not be reached; the first is one second."),
	MK_CONF_MS(S, idle_timeout, "10m", "1s..1d", "Streams that nobody uses end after this time."),
	MK_CONF_MS(S, ping, "2m", "1s..1h",
		"White space is sent on each stream so often: a connection that is gone is found out."),
	MK_CONF_ENTRIES_AS(S, domains, &domain_schema, MK_SYNTAX_DOMAIN_PATTERN,
		"Settings for single domains."),
	MK_CONF_ENTRIES(S, host_types, &type_schema, "Whom the domains of a host type talk with."),
	{ 0 }
};
const struct mk_conf_schema schema = MK_CONF_SCHEMA(S, items);
#undef S

int place_read(struct mk_arena *a, const char *text, const char **address_out, uint16_t *port_out)
{
	const char *end = text[0] == '[' ? strchr(text, ']') : strrchr(text, ':');
	const char *port = end;
	int64_t n = 5269;

	if (text[0] == '[') {
		if (end == NULL || (end[1] != '\0' && end[1] != ':'))
			return -MK_EINVAL;
		text++;
		port = end[1] == ':' ? end + 1 : NULL;
	} else if (end != NULL && strchr(text, ':') != end) {
		end = port = NULL;     /* IPv6 without brackets                 */
	}
	*address_out = mk_arena_strndup(a, text, end != NULL ? (size_t)(end - text) : strlen(text));
	if (strchr(*address_out, '/') != NULL || !mk_conf_is_network(*address_out) ||
	    (port != NULL && mk_parse_int(mk_strz(port + 1), 1, 65535, &n) < 0))
		return -MK_EINVAL;
	*port_out = (uint16_t)n;
	return 0;
}

static enum require require_of(const struct settings *c, const struct domain_settings *s)
{
	return (enum require)(s != NULL && s->require <= REQUIRE_NONE ? s->require : c->require);
}

/* What is wrong with a domain's settings for XEP-0361, or NULL. */
static const char *zero_fault(const struct settings *c, const struct domain_settings *s)
{
	bool needs_tls = require_of(c, s) != REQUIRE_NONE;

	for (uint32_t k = 0; k < s->addresses.n; k++)
		if (!mk_conf_is_network(s->addresses.v[k]))
			return "addresses takes such as 192.0.2.1 and 192.0.2.0/24";
	if (s->addresses.n != 0 && (!s->zero_handshake || needs_tls))
		return "addresses needs zero_handshake, and 'require: none'";
	if (s->zero_handshake && s->connect.n != 0 && !s->direct_tls && needs_tls)
		return "zero_handshake has no STARTTLS; it needs direct_tls, or 'require: none'";
	return NULL;
}

int settings_check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *c = mk_conf_view_values(v);
	struct mk_arena *a = mk_arena_new();
	int r = 0;

	for (uint32_t i = 0; i < c->domains.n; i++) {
		const struct domain_settings *s = c->domains.v[i].values;
		const char *fault = zero_fault(c, s);
		if (fault != NULL) {
			mk_conf_refuse(v, d, "domains", "%s: %s", c->domains.v[i].name, fault);
			r = -MK_EINVAL;
		}
		for (uint32_t k = 0; k < s->connect.n; k++) {
			const char *address;
			uint16_t port;
			if (place_read(a, s->connect.v[k], &address, &port) == 0)
				continue;
			mk_conf_refuse(v, d, "domains", "%s: '%s' is no address with a port, such as "
				"192.0.2.1:5269", c->domains.v[i].name, s->connect.v[k]);
			r = -MK_EINVAL;
		}
	}
	mk_arena_free(&a);
	return r;
}

/* ---- whom they mean ------------------------------------------------------------------ */

/* "example.net", "*.example.net" (what is below it), "*". */
static bool is_meant(const char *pattern, struct mk_str domain)
{
	size_t n = strlen(pattern);

	if (strcmp(pattern, "*") == 0)
		return true;
	if (pattern[0] == '*') {
		pattern++;
		n--;
		return domain.n > n && strncasecmp(pattern, domain.p + domain.n - n, n) == 0;
	}
	return domain.n == n && strncasecmp(pattern, domain.p, n) == 0;
}

static bool is_in(const struct mk_conf_list *l, struct mk_str domain)
{
	for (uint32_t i = 0; i < l->n; i++)
		if (is_meant(l->v[i], domain))
			return true;
	return false;
}

const struct domain_settings *settings_of(const struct mk_inst *i, struct mk_str domain)
{
	const struct settings *c = mk_inst_conf(i);

	for (uint32_t k = 0; k < c->domains.n; k++)
		if (is_meant(c->domains.v[k].name, domain))
			return c->domains.v[k].values;
	return NULL;
}

enum require settings_require(const struct mk_inst *i, struct mk_str domain)
{
	return require_of(mk_inst_conf(i), settings_of(i, domain));
}

bool settings_zero(const struct mk_inst *i, struct mk_str domain)
{
	const struct domain_settings *s = settings_of(i, domain);

	return s != NULL && s->zero_handshake;
}

/* The host type of an address here, also of a service's below a domain; NULL: it has none. */
static const char *type_of(const struct mk_jid *ours)
{
	const char *type = mk_domain_type(ours);
	struct mk_jid *domain;

	if (type != NULL || mk_jid_parse(mk_claim_domain(ours), &domain) < 0)
		return type;
	type = mk_domain_type(domain);
	mk_jid_unref(&domain);
	return type;
}

static bool list_allows(const struct mk_conf_list *allow, const struct mk_conf_list *deny,
	struct mk_str domain)
{
	return (allow->n == 0 || is_in(allow, domain)) && !is_in(deny, domain);
}

bool settings_federates(const struct mk_inst *i, const char *type)
{
	const struct settings *c = mk_inst_conf(i);

	for (uint32_t k = 0; k < c->host_types.n; k++)
		if (mk_streq(c->host_types.v[k].name, type))
			return ((const struct type_settings *)c->host_types.v[k].values)->federate;
	return true;
}

bool settings_allow(const struct mk_inst *i, const char *type, struct mk_str domain)
{
	const struct settings *c = mk_inst_conf(i);

	if (!list_allows(&c->allow, &c->deny, domain))
		return false;
	for (uint32_t k = 0; type != NULL && k < c->host_types.n; k++) {
		const struct type_settings *t = c->host_types.v[k].values;
		if (strcmp(c->host_types.v[k].name, type) == 0)
			return t->federate && list_allows(&t->allow, &t->deny, domain);
	}
	return true;
}

const char *settings_type(const struct mk_inst *i, uint32_t k)
{
	const struct settings *c = mk_inst_conf(i);

	return k < c->host_types.n ? c->host_types.v[k].name : NULL;
}

bool may_talk(const struct mk_inst *i, const struct mk_jid *ours, struct mk_str domain)
{
	const struct settings *c = mk_inst_conf(i);

	return settings_allow(i, c->host_types.n != 0 ? type_of(ours) : NULL, domain) &&
	       blocked_by(domain).n == 0;
}
