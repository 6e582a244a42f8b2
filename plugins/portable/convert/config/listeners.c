/*
 * config/listeners.c - listeners of the result, and the plugins that depend on them
 */
#include <stdlib.h>
#include <string.h>

#include "conf/value.h"
#include "result.h"
#include "base/ban.h"

static struct node *next_open(struct node *l)
{
	while (l != NULL && l->is_closed)
		l = l->next;
	return l;
}

#define EACH_OPEN(l) \
	for (struct node *(l) = next_open(result.listeners->first); (l) != NULL; (l) = next_open((l)->next))

static bool has(const struct node *listener, const char *key, const char *value)
{
	return is(peek_text(peek(listener, key)), value);
}

bool listener_is_local(const struct node *listener)
{
	const char *address = peek_text(peek(listener, "address"));

	return address != NULL && (strncmp(address, "127.", 4) == 0 || is(address, "::1"));
}

const char *listener_name(const struct node *listener)
{
	return format("port %s (%s)", peek_text(peek(listener, "port")), peek_text(peek(listener, "kind")));
}

struct node *listener_add(const char *kind, const char *port, const char *address, const char *tls)
{
	struct node *l = add(result.listeners, NULL, MAP);
	char *end = NULL;
	long n = port != NULL ? strtol(port, &end, 10) : 0;

	set(l, "kind", kind);
	set(l, "port", port != NULL ? port : "unknown");
	set(l, "tls", tls);
	if (!is(address, "::"))
		set(l, "address", address);
	if (n < 1 || n > 65535 || *end != '\0')
		shut(l, "it needs the number of a TCP port");
	else if (address != NULL && !mk_conf_is_addr(address, false))
		shut(l, "it needs an IP address");
	if (is(kind, "s2s"))
		plugins_enable(NULL, "s2s names");
	if (is(kind, "component"))
		plugin(NULL, "component");
	return l;
}

void listener_allow_plain(struct node *listener)
{
	set(listener, "unsafe_plain_without_tls", "true");
	note(CHANGED, "%s: clients log in without TLS, as before; Meerkat calls that unsafe",
		listener_name(listener));
}

void listener_behind_proxy(struct node *listener)
{
	set(listener, "proxy_protocol", "true");
	if (!listener_is_local(listener))
		note(SUPPLY, "%s: the addresses of your proxies in `proxy_from`; until then the PROXY header "
			"counts only from this machine", listener_name(listener));
}

void listener_set_rate(struct node *listener, int64_t rate, int64_t burst)
{
	enum { RATE_MIN = 256, RATE_MAX = INT32_MAX };
	const char *name = format("%s-%s", peek_text(peek(listener, "kind")),
		peek_text(peek(listener, "port")));
	struct node *shaper;

	if (rate < 1 || rate > RATE_MAX || listener->is_closed)
		return;
	if (rate < RATE_MIN)
		note(CHANGED, "%s: Meerkat's lowest rate is %d bytes per second", listener_name(listener),
			RATE_MIN);
	shaper = child(result.shapers, name, MAP);
	set(shaper, "byte_rate", format("%lld", (long long)(rate < RATE_MIN ? RATE_MIN : rate)));
	if (burst > 0)
		set(shaper, "byte_burst", format("%lld", (long long)(burst < RATE_MAX ? burst : RATE_MAX)));
	set(listener, "shaper", name);
}

void listener_take_stanza_size(struct node *listener, struct node *size)
{
	static const struct option c2s = RANGE(NULL, "stanza", AS_NUMBER, 1024, 16 << 20, NULL),
		s2s = RANGE(NULL, "max_stanza_in", AS_NUMBER, 10000, 4 << 20, NULL),
		component = RANGE(NULL, "max_stanza", AS_NUMBER, 10000, 4 << 20, NULL);

	if (has(listener, "kind", "c2s"))
		take_option(result.limits, &c2s, size);
	else if (has(listener, "kind", "s2s"))
		take_option(plugin(NULL, "s2s"), &s2s, size);
	else if (has(listener, "kind", "component"))
		take_option(plugin(NULL, "component"), &component, size);
}

void listener_demand_certificate(struct node *listener, const char *ca_file)
{
	if (!has(listener, "kind", "c2s")) {
		if (ca_file != NULL && has(listener, "tls", "direct"))
			set_file(listener, "client_ca", ca_file);
		else
			shut(listener, "it took only peers with a certificate; set `client_ca`");
		return;
	}
	set(listener, "client_certificates", "true");
	if (has(listener, "tls", "direct") || has(listener, "tls", "starttls"))
		set_file(listener, "client_ca", ca_file);
	include(result.demanding, peek_text(peek(listener, "port")));
	EACH_HOST(h) {
		set_file(plugin(h, "certificates"), "ca_file", ca_file);
		set(plugin(h, "certificates"), "additions", "false");
	}
	if (ca_file == NULL)
		note(SUPPLY, "`ca_file` of the plugin certificates: who signs the certificates of clients");
}

void listener_route(struct node *listener, const char *route)
{
	include(child(listener, "routes", LIST), route);
}

const char *route_path(const char *path)
{
	size_t n = strlen(path += *path == '/');

	return format("/%.*s", (int)(n > 0 && path[n - 1] == '/' ? n - 1 : n), path);
}

void listener_serve_clients(struct node *listener, const char *name, const char *path)
{
	struct node *settings = plugin(NULL, name);

	listener_route(listener, name);
	if (path != NULL)
		path = route_path(path);
	if (is(path, "/"))
		note(CHANGED, "%s: %s cannot be at /; see its `path`", listener_name(listener), name);
	else if (path != NULL && !set(settings, "path", path))
		note(CHANGED, "%s: %s is at %s on all ports, not at %s", listener_name(listener), name,
			peek_text(peek(settings, "path")), path);
}

void keep_old_path(struct node *upload, const char *url)
{
	const char *host = url != NULL ? strstr(url, "://") : NULL;
	const char *path = host != NULL ? strchr(host + 3, '/') : url;
	size_t n = path != NULL ? strlen(path) : 0;

	while (n > 0 && path[n - 1] == '/')
		n--;
	if (n > 0 && *path == '/' && strpbrk(path, "@$") == NULL)
		include(child(upload, "old_paths", LIST), format("%.*s", (int)n, path));
	else if (url != NULL)
		note(SUPPLY, "`old_paths` of the plugin upload, for the addresses of old files");
}

void set_upload_url(struct node *upload, const char *url)
{
	size_t n = strlen("https://");

	if (url != NULL && strncmp(url, "https://", n) == 0 && strcspn(url + n, "/") > 0)
		set(upload, "url", format("%.*s", (int)(n + strcspn(url + n, "/")), url));
	else if (url != NULL)
		note(CHANGED, "upload: Meerkat hands out only addresses that begin with https://; see `url`");
}

/* ---- all of them together --------------------------------------------------------------------- */

/* url has no path. */
static bool is_reached_at(const struct node *l, const char *url)
{
	const char *colon = strrchr(url, ':');

	return has(l, "tls", "direct") && has(l, "port", strpbrk(colon, "/]") == NULL ? colon + 1 : "443");
}

/* The listener that served the files, even if it is closed now; or NULL. url may be NULL. */
static struct node *old_upload_listener(const char *url)
{
	struct node *found = NULL;

	EACH(l, result.listeners) {
		if (!contains(peek(l, "routes"), "upload") || (url == NULL && !has(l, "tls", "direct")))
			continue;
		if (url != NULL && is_reached_at(l, url))
			return l;
		if (found == NULL || found->is_closed)
			found = l;
	}
	return found;
}

static void serve_uploads(struct node *upload)
{
	const char *url = peek_text(peek(upload, "url"));
	struct node *l = old_upload_listener(url);

	if (l == NULL) {
		EACH_OPEN(other)
			if (l == NULL && has(other, "kind", "http") && has(other, "tls", "direct"))
				l = other;
		if (l == NULL)
			l = listener_add("http", "5281", NULL, "direct");
		note(CHANGED, "upload: files go through %s", listener_name(l));
		listener_route(l, "upload");
	}
	if (l->is_closed) {
		plugin(NULL, "http");
		note(CLOSED, "upload: no files until %s is open", listener_name(l));
	}
	if (url != NULL && !is_reached_at(l, url))
		note(CHANGED, "upload: its `url` is not that of %s; change it, or let a proxy pass all its "
			"paths there", listener_name(l));
	if (number(peek(l, "port")) > 0)
		set(upload, "url", format("https://@HOST@:%s", peek_text(peek(l, "port"))));
}

/* Meerkat's listener for all addresses takes IPv4, too. */
static void merge_twins(void)
{
	EACH_OPEN(a)
		for (struct node *b = a->next; b != NULL; b = b->next) {
			const char *first = peek_text(peek(a, "address")),
				*second = peek_text(peek(b, "address"));

			if (b->is_closed || !is_same(peek(a, "port"), peek(b, "port")) ||
			    (first != NULL && second != NULL && !is(first, second)))
				continue;
			if (!is_same(peek(a, "kind"), peek(b, "kind")) ||
			    !is_same(peek(a, "tls"), peek(b, "tls"))) {
				shut(b, "another listener has this port");
				continue;
			}
			if (second == NULL)
				remove_node(peek(a, "address"));
			remove_node(b);
		}
}

static bool is_demanding(const struct node *l)
{
	return peek(l, "client_certificates") != NULL &&
	       contains(result.demanding, peek_text(peek(l, "port")));
}

static bool takes_passwords(const struct node *l)
{
	return has(l, "kind", "c2s") ? !is_demanding(l)
		: contains(peek(l, "routes"), "bosh") || contains(peek(l, "routes"), "websocket");
}

/* Where a listener has no client_ca, only the host types can demand a certificate. */
static void finish_client_certificates(void)
{
	const struct node *demanding = NULL, *other = NULL;

	EACH_OPEN(l) {
		if (is_demanding(l) && peek(l, "client_ca") == NULL)
			demanding = l;
		if (takes_passwords(l))
			other = l;
	}
	if (demanding == NULL)
		return;
	if (other != NULL) {
		note(CHANGED, "%s (tls_verify, verify_mode): clients without a certificate can log in by "
			"password here too, as they could at %s", listener_name(demanding),
			listener_name(other));
		return;
	}
	note(CLOSED, "logins by password: %s demanded a certificate (tls_verify, verify_mode), so "
		"`mechanisms` has only EXTERNAL", listener_name(demanding));
	EACH_HOST(h) {
		remove_node(peek(h->type, "mechanisms"));
		include(child(h->type, "mechanisms", LIST), "EXTERNAL");
	}
}

/* Listeners for components share the secrets, except their own. */
static void finish_components(void)
{
	const struct node *local = NULL;

	EACH_OPEN(l)
		if (has(l, "kind", "component") && listener_is_local(l) && peek(l, "secret") == NULL)
			local = l;
	EACH_OPEN(l)
		if (local != NULL && has(l, "kind", "component") && !listener_is_local(l) &&
		    !is_same(peek(l, "port"), peek(local, "port")))
			shut(l, "it would also take the secrets of %s, which only this machine reaches",
				listener_name(local));
}

static void finish_tls(void)
{
	bool has_acme = peek(result.plugins, "acme") != NULL;
	bool has_certificate = has_acme, needs_certificate = false;

	EACH_HOST(h)
		has_certificate |= !is_empty(h->domain);
	EACH_OPEN(l) {
		if (!has_certificate && has(l, "tls", "starttls-optional")) {
			peek(l, "tls")->text = "none";
			note(CHANGED, "%s offers no TLS, since there is no certificate", listener_name(l));
		}
		needs_certificate |= !has(l, "tls", "none");
	}
	EACH_HOST(h)
		if (needs_certificate && !has_acme && h->is_domain && is_empty(h->domain))
			note(SUPPLY, "a certificate for %s, as `certificate` in `domains`", h->name);
	if (needs_certificate && !has_certificate && (result.hosts == NULL || !result.hosts->is_domain))
		note(SUPPLY, "a domain with its certificate, in `domains`");
}

static bool may_restrict(const char *module)
{
	static const char *const signs[] = { "filter", "block", "spam", "_acl", "auth_", "firewall" };
	const char *name = format("_%s_", module);

	/* These keep no user from anything. */
	if (is_among(module, "limit_auth log_auth spam_reporting watch_spam_reports filter_chatstates") ||
	    strstr(name, "_s2s_auth_") != NULL)
		return false;
	for (size_t k = 0; k < COUNT(signs); k++)
		if (strstr(name, signs[k]) != NULL)
			return true;
	return false;
}

static bool serves_clients(const struct node *l)
{
	const struct node *routes = peek(l, "routes");

	return has(l, "kind", "c2s") || contains(routes, "bosh") || contains(routes, "websocket") ||
		contains(routes, "client-api");
}

static void close_for_unknown_modules(void)
{
	struct node *names = add(NULL, NULL, LIST);
	const char *all = NULL;

	for (const struct node *m = result.modules->first; m != NULL; m = m->next)
		if (m->key != NULL && !m->origin->is_taken && !m->origin->is_opened && may_restrict(m->key))
			include(names, m->key);
	for (const struct node *n = names->first; n != NULL; n = n->next)
		all = all != NULL ? format("%s, %s", all, n->text) : n->text;
	EACH_OPEN(l)
		if (all != NULL && serves_clients(l))
			shut(l, "%s may have restricted users, and is not converted; see the plugin firewall",
				all);
}

void listeners_finish(void)
{
	bool is_plain = false, has_any = false;

	close_for_unknown_modules();
	for (struct node *l = result.listeners->first; l != NULL; l = l->next)
		if (has(l, "kind", "http") && is_empty(peek(l, "routes"))) {
			note(LEFT, "%s: Meerkat serves nothing of what was there", listener_name(l));
			remove_node(l);
		}
	EACH_HOST(h)
		if (peek(h->plugins, "upload") != NULL && !peek(h->plugins, "upload")->is_closed &&
		    peek(peek(h->plugins, "upload"), "direct") == NULL)
			serve_uploads(plugin(h, "upload"));
	merge_twins();
	finish_components();
	finish_client_certificates();
	finish_tls();
	EACH_OPEN(l) {
		is_plain |= peek(l, "unsafe_plain_without_tls") != NULL;
		has_any = true;
	}
	EACH_HOST(h)
		if (is_plain && peek(h->plugins, "register") != NULL)
			set(plugin(h, "register"), "without_tls", "true");
	if (!has_any)
		note(SUPPLY, "a listener: none is open");
}
