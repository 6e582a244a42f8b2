/*
 * config/prosody_listeners.c - ports, interfaces, rates and TLS policy of a prosody.cfg.lua
 */
#include <stdlib.h>
#include <string.h>

#include "prosody.h"
#include "base/ban.h"

struct service {
	const char *name;              /* as in NAME_ports                      */
	const char *kind, *port;       /* port: the default, or NULL            */
	bool is_direct, is_private;
};

static const struct service services[] = {
	{ "c2s", "c2s", "5222", false, false },
	{ "c2s_direct_tls", "c2s", NULL, true, false },
	{ "legacy_ssl", "c2s", NULL, true, false },
	{ "s2s", "s2s", "5269", false, false },
	{ "s2s_direct_tls", "s2s", NULL, true, false },
	{ "component", "component", "5347", false, true },
	{ "http", "http", "5280", false, true },
	{ "https", "http", "5281", true, false },
	{ "proxy65", "proxy65", "5000", false, false },
};

static bool any_host_loads(const char *modules)
{
	bool loads = false;

	EACH_HOST(h)
		loads |= prosody_take_module(h->source, modules);
	return loads;
}

/* A listener serves all hosts, so the strictest one counts. */
static bool any_host_demands(const char *option, bool absent)
{
	bool demands = result.hosts == NULL, differs = false;

	EACH_HOST(h) {
		bool here = flag(prosody_option(h->source, option), absent, true);

		differs |= h != result.hosts && here != demands;
		demands |= here;
	}
	if (differs)
		note(CLOSED, "%s holds for all domains, since some have it", option);
	return demands;
}

/* How clients can log in without TLS. */
enum logins { NO_LOGINS, WITHOUT_PLAIN, ALL_LOGINS };

static enum logins unencrypted_logins_of(struct node *section)
{
	struct node *insecure = prosody_option(section, "insecure_sasl_mechanisms");
	bool has_others = insecure != NULL && insecure->kind == UNKNOWN, has_plain = false;

	if (insecure == NULL)
		has_plain = !flag(prosody_option(section, "allow_unencrypted_plain_auth"), false, false);
	EACH_VALUE(n, insecure) {
		has_plain |= is_among(text(n), "PLAIN");
		has_others |= !is_among(text(n), "PLAIN LOGIN DIGEST-MD5");
	}
	if (has_others)
		note(CLOSED, "logins without TLS: of insecure_sasl_mechanisms, only PLAIN can be withheld");
	return has_others ? NO_LOGINS : has_plain ? WITHOUT_PLAIN : ALL_LOGINS;
}

static enum logins unencrypted_logins(void)
{
	enum logins least = ALL_LOGINS;

	if (any_host_demands("c2s_require_encryption", true))
		return NO_LOGINS;
	EACH_HOST(h) {
		enum logins here = unencrypted_logins_of(h->source);

		if (h != result.hosts && here != least)
			note(CLOSED, "PLAIN without TLS, for all domains, since some refuse it");
		least = here < least ? here : least;
	}
	return least;
}

/* "10kb/s" in bytes */
static int64_t rate_of(const char *rate)
{
	char *unit;
	double count = strtod(rate, &unit);

	unit += strspn(unit, " ");
	for (const char *larger = "kKmMgG"; *unit != '\0' && strchr(larger, *unit) != NULL; larger += 2)
		count *= 1000;
	return count > 0 && count < 1e12 ? (int64_t)count : -1;
}

static void take_rate(struct node *l, struct node *root, const char *name)
{
	struct node *limit = get(get(root, "limits"), name);
	int64_t their_default = is(name, "c2s") ? 10 << 10 : 30 << 10;
	int64_t rate = limit != NULL ? rate_of(text_or(get(limit, "rate"), "")) : their_default;
	long burst_s = strtol(text_or(get(limit, "burst"), "2"), NULL, 10);

	listener_set_rate(l, rate, burst_s > 0 && burst_s < 100000 ? rate * burst_s : 0);
}

static void take_s2s_policy(struct node *root, bool needs_tls)
{
	struct node *s2s = plugin(NULL, "s2s");
	bool is_strict = any_host_demands("s2s_secure_auth", false) || !any_host_loads("dialback");
	const char *lax = needs_tls ? "dialback" : "none";

	any_host_loads("dialback s2s_bidi");
	set(s2s, "require", is_strict ? "certificate" : lax);
	for (int is_secure = 1; is_secure >= 0; is_secure--)
		EACH(n, get(root, is_secure ? "s2s_secure_domains" : "s2s_insecure_domains")) {
			const char *domain = bare_address(text(n));

			if (domain != NULL)
				set(child(child(s2s, "domains", MAP), domain, MAP), "require",
					is_secure ? "certificate" : lax);
		}
	take_options(s2s, OPTIONS(OPTION("dialback_secret", "secret", AS_TEXT),
		OPTION("ssl.cafile", "trusted", AS_FILE)), root);
}

static bool has_uploads(void)
{
	EACH_HOST(h)
		if (peek(h->plugins, "upload") != NULL)
			return true;
	return false;
}

static enum logins web_logins(struct node *root, const char *name)
{
	if (peek(result.plugins, name) == NULL)
		return NO_LOGINS;
	return flag(get(root, format("consider_%s_secure", name)), false, false) ? ALL_LOGINS
		: unencrypted_logins();
}

/* An HTTP listener without TLS always takes SCRAM, and PLAIN at all routes or at none. */
static void serve_web_clients(struct node *l, struct node *root, bool is_direct)
{
	static const char *const clients[] = { "bosh", "websocket" };
	bool has_plain = !is_direct &&
		(web_logins(root, "bosh") == ALL_LOGINS || web_logins(root, "websocket") == ALL_LOGINS);

	for (size_t k = 0; k < COUNT(clients); k++) {
		const char *name = clients[k];

		if (peek(result.plugins, name) == NULL)
			continue;
		if (!is_direct && web_logins(root, name) < (has_plain ? ALL_LOGINS : WITHOUT_PLAIN)) {
			if (!listener_is_local(l)) {
				note(CLOSED, "%s: %s would take logins that needed TLS; for a proxy, see "
					"docs/install/http.md", listener_name(l), name);
				continue;
			}
			note(CHANGED, "%s: %s takes logins from this machine even if no proxy did TLS; "
				"PLAIN depends on `unsafe_plain_without_tls`", listener_name(l), name);
		}
		listener_serve_clients(l, name, text(get(get(root, "http_paths"), name)));
	}
	if (has_plain)
		listener_allow_plain(l);
}

static void set_up_http(struct node *l, struct node *root, bool is_direct)
{
	serve_web_clients(l, root, is_direct);
	if (peek(result.plugins, "webchat") != NULL)
		listener_serve_clients(l, "webchat",
			text_or(get(get(root, "http_paths"), "conversejs"), "/conversejs"));
	if (peek(result.plugins, "static") != NULL)
		listener_route(l, "static");
	if (has_uploads())
		listener_route(l, "upload");
	if (any_host_loads("http_altconnect"))
		listener_route(l, "host-meta");
	take_options(l, OPTIONS(OPTION("trusted_proxies", "trusted_proxies", AS_LIST)), root);
}

static struct node *add_listener(struct node *root, const struct service *s, const char *port,
	const char *address)
{
	bool is_xmpp = is_among(s->kind, "c2s s2s");
	bool needs_tls = is(s->kind, "c2s") ? unencrypted_logins() == NO_LOGINS
		: is_xmpp && any_host_demands("s2s_require_encryption", true);
	struct node *l = listener_add(s->kind, port, is(address, "*") ? "0.0.0.0" : address,
		s->is_direct ? "direct" : !is_xmpp ? "none" : needs_tls ? "starttls" : "starttls-optional");

	listener_take_stanza_size(l, get(root, format("%s_stanza_size_limit", s->kind)));
	if (is_xmpp && any_host_loads("limits"))
		take_rate(l, root, is(s->kind, "c2s") ? "c2s" : "s2sin");
	if (is(s->kind, "c2s") && !s->is_direct && unencrypted_logins() == ALL_LOGINS)
		listener_allow_plain(l);
	if (is(s->kind, "s2s"))
		take_s2s_policy(root, needs_tls);
	if (is(s->kind, "http"))
		set_up_http(l, root, s->is_direct);
	return l;
}

/* The first of NAME_interfaces, NAME_interface and the general ones; NULL: Prosody's default. */
static struct node *interfaces_of(struct node *root, const struct service *s)
{
	const char *const keys[] = { format("%s_interfaces", s->name), format("%s_interface", s->name),
		s->is_private ? "local_interfaces" : "interfaces",
		s->is_private ? "local_interface" : "interface" };

	for (size_t k = 0; k < COUNT(keys); k++)
		if (get(root, keys[k]) != NULL)
			return get(root, keys[k]);
	return NULL;
}

static void add_port(struct node *root, const struct service *s, const char *port)
{
	struct node *interfaces = interfaces_of(root, s);

	if (interfaces == NULL)
		add_listener(root, s, port, s->is_private ? "127.0.0.1" : NULL);
	else if (interfaces->kind == UNKNOWN)
		add_listener(root, s, port, text_or(interfaces, "unknown"));
	else
		EACH_VALUE(n, interfaces)
			add_listener(root, s, port, text_or(n, "unknown"));
}

static bool is_needed(const struct service *s)
{
	if (is_among(s->kind, "component proxy65"))
		return peek(result.plugins, s->kind) != NULL;
	if (is(s->kind, "http"))
		return peek(result.plugins, "bosh") != NULL || peek(result.plugins, "websocket") != NULL ||
		       peek(result.plugins, "static") != NULL || peek(result.plugins, "webchat") != NULL ||
		       has_uploads();
	return is(s->kind, "c2s") || any_host_federates();
}

void prosody_take_listeners(struct node *root)
{
	struct node *proxied = any_host_loads("net_proxy") ? get(root, "proxy_port_mappings") : NULL;

	for (const struct service *s = services; s < services + COUNT(services); s++) {
		struct node *ports = get(root, format("%s_ports", s->name));

		if (!is_needed(s))
			continue;
		if (ports == NULL)
			ports = get(root, format("%s_port", s->name));
		if (ports == NULL && s->port != NULL)
			add_port(root, s, s->port);
		EACH_VALUE(port, ports)
			add_port(root, s, text(port));
		EACH(port, proxied)
			if (is(peek_text(port), s->name) && take(port))
				listener_behind_proxy(add_listener(root, s, port->key, NULL));
	}
	if (unencrypted_logins() == NO_LOGINS)
		return;
	EACH_HOST(h)
		if (peek(h->plugins, "register") != NULL)
			set(plugin(h, "register"), "without_tls", "true");
}
