/*
 * config/result.c - hosts and plugins of the meerkat.yml that is being made
 */
#include "result.h"

#include <meerkat/jid.h>
#include <string.h>
#include <strings.h>

#include "base/ban.h"

struct result result;

void result_begin(const char *folder)
{
	result = (struct result){ .folder = folder, .log = add(NULL, NULL, MAP),
		.tls = add(NULL, NULL, MAP), .limits = add(NULL, NULL, MAP), .storage = add(NULL, NULL, MAP),
		.shapers = add(NULL, NULL, MAP), .listeners = add(NULL, NULL, LIST),
		.plugins = add(NULL, NULL, MAP), .files = add(NULL, NULL, MAP),
		.demanding = add(NULL, NULL, LIST), .modules = add(NULL, NULL, MAP) };
}

static const char *prepared(const char *address)
{
	struct mk_jid *j;
	const char *bare;

	if (address == NULL || mk_jid_parsez(address, &j) < 0)
		return NULL;
	bare = mk_jid_is_bare(j) ? format("%s", mk_jid_full(j)) : NULL;
	mk_jid_unref(&j);
	return bare;
}

const char *bare_address(const char *address)
{
	if (address != NULL && prepared(address) == NULL)
		note(LEFT, "'%s', which is no bare address", address);
	return prepared(address);
}

bool host_is(const struct host *h, const char *name)
{
	if (name == NULL || !h->is_domain)
		return is(h->name, name);
	for (const char *p = name; *p != '\0'; p++)
		if ((unsigned char)*p >= 0x80)
			return is(h->name, prepared(name));
	return strcasecmp(h->name, name) == 0;
}

struct host *host_add(const char *name, bool is_domain)
{
	struct host **end = &result.hosts;

	if (name == NULL)
		return NULL;
	if (is_domain && (prepared(name) == NULL || strchr(name, '@') != NULL)) {
		note(SUPPLY, "a valid domain in place of '%s'", name);
		return NULL;
	}
	for (; *end != NULL; end = &(*end)->next)
		if (host_is(*end, name))
			return NULL;
	*end = allocate(sizeof **end);
	**end = (struct host){ .name = is_domain ? prepared(name) : name, .is_domain = is_domain,
		.type = add(NULL, NULL, MAP), .plugins = add(NULL, NULL, MAP),
		.federation = add(NULL, NULL, MAP), .domain = add(NULL, NULL, MAP) };
	add((*end)->type, "auth", LIST);
	plugins_enable(*end, "disco presence roster message stanza-id");
	return *end;
}

bool any_host_federates(void)
{
	EACH_HOST(h)
		if (peek(h->federation, "federate") == NULL)
			return true;
	return false;
}

struct node *plugin(struct host *h, const char *name)
{
	bool serves_all = is_among(name, "acme bosh client-api component graphql http http-api names s2s "
		"firewall login-bans proxy65 sessions-redis static webchat websocket");

	return child(serves_all ? result.plugins : h->plugins, name, MAP);
}

void shut(struct node *n, const char *fmt, ...)
{
	va_list ap;

	n->is_closed = true;
	va_start(ap, fmt);
	note(CLOSED, "%s: %s", n->key != NULL ? format("plugin %s", n->key) : listener_name(n),
		vformat(fmt, ap));
	va_end(ap);
}

/* What stands before the domain of h, or before @HOST@; NULL if that is not one label. */
static const char *label_below(const struct host *h, const char *address)
{
	const char *dot = strchr(address, '.'), *label;

	if (dot == NULL || (!is(dot + 1, "@HOST@") && !host_is(h, dot + 1)))
		return NULL;
	label = format("%.*s", (int)(dot - address), address);
	return strchr(label, '@') == NULL ? prepared(label) : NULL;
}

bool is_service_of(const struct host *h, const char *address)
{
	if (address == NULL || label_below(h, address) != NULL)
		return true;
	if (h != result.hosts)
		return false;
	EACH_HOST(other)
		if (label_below(other, address) != NULL)
			return false;
	return true;
}

void set_service_address(const struct host *h, struct node *settings, const char *address)
{
	if (address == NULL)
		return;
	if (label_below(h, address) == NULL)
		note(SUPPLY, "the domain above %s, with `host` of the plugin %s: a service is directly "
			"below a domain of this server. Until then it has its default address below %s",
			address, settings->key, h->name);
	else if (!set(settings, "host", format("%s.@HOST@", label_below(h, address))))
		note(CHANGED, "%s is at %s, not at %s", settings->key, peek_text(peek(settings, "host")),
			address);
}

void set_log_level(struct node *level)
{
	static const char *const levels[][2] = { { "none emergency alert critical error 0 1 2", "error" },
		{ "warning warn 3", "warn" }, { "notice", "notice" }, { "info 4", "info" },
		{ "debug all 5", "debug" } };

	for (size_t k = 0; k < COUNT(levels); k++)
		if (is_among(peek_text(level), levels[k][0]) && set(result.log, "level", levels[k][1]))
			take(level);
}
