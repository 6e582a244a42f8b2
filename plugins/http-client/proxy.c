/*
 * http-client/proxy.c - see proxy.h
 */
#include "proxy.h"

#include <strings.h>

#define DIRECT "none"

struct choice { const char *proxy, *proxy_credentials; };
struct settings {
	const char *proxy, *proxy_credentials;
	struct mk_conf_list no_proxy;
	struct mk_conf_map plugins;    /* of struct choice                      */
};

#define CREDENTIALS(S) MK_CONF_FIELD(S, proxy_credentials, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, \
	NULL, NULL, "USER:PASSWORD, if that proxy asks for them.")

static const struct mk_conf_item choice_items[] = {
	MK_CONF_FIELD(struct choice, proxy, const char *, MK_CONF_STRING, MK_CONF_RELOAD | MK_CONF_REQUIRED,
		NULL, NULL, "The proxy for this plugin's requests, or none."),
	CREDENTIALS(struct choice),
	{ 0 }
};
static const struct mk_conf_schema choice_schema = MK_CONF_SCHEMA(struct choice, choice_items);

static const struct mk_conf_item items[] = {
	MK_CONF_STR(struct settings, proxy, DIRECT,
		"The HTTP proxy for outgoing requests, such as http://proxy.example.org:3128, or none."),
	CREDENTIALS(struct settings),
	MK_CONF_LST(struct settings, no_proxy, NULL, MK_SYNTAX_HOST_PATTERN,
		"Hosts that are reached without a proxy, as URLs name them: s3.example.org, *.example.org, "
		"192.0.2.1. localhost, 127.0.0.1 and [::1] always are."),
	MK_CONF_ENTRIES(struct settings, plugins, &choice_schema,
		"Plugins, by name, that use another proxy or none."),
	{ 0 }
};
const struct mk_conf_schema proxy_schema = MK_CONF_SCHEMA(struct settings, items);

/* NULL, or what is wrong. The port is required, because programs disagree about its default. */
static const char *fault_of(const char *proxy, const char *credentials)
{
	struct mk_url url;
	const char *rest;

	if (mk_streq(proxy, DIRECT))
		return credentials == NULL ? NULL : "proxy_credentials needs a proxy";
	if (mk_url_parse(proxy, &url) < 0 || url.is_https)
		return "expected http://HOST:PORT, or none";
	if (url.has_userinfo)
		return "put the user and the password into proxy_credentials";
	rest = url.host.p + url.host.n;
	if (*rest == ':')
		rest += 1 + strspn(rest + 1, "0123456789");
	if (rest < url.host.p + url.host.n + 2 || (*rest != '\0' && !mk_streq(rest, "/")))
		return "expected http://HOST:PORT, or none";
	return credentials == NULL || strchr(credentials, ':') != NULL ? NULL
		: "proxy_credentials must be USER:PASSWORD";
}

static bool is_host_pattern(struct mk_arena *a, const char *pattern)
{
	const char *host = strncmp(pattern, "*.", 2) == 0 ? pattern + 2 : pattern;
	struct mk_url url;

	return *host != '.' && strchr(host, '*') == NULL &&
		mk_url_parse(mk_arena_printf(a, "http://%s/", host), &url) == 0 && mk_str_eqz(url.host, host);
}

int proxy_check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *s = mk_conf_view_values(v);
	const char *fault = fault_of(s->proxy, s->proxy_credentials);
	struct mk_arena *a = mk_arena_new();
	bool is_bad = fault != NULL;

	if (is_bad)
		mk_conf_refuse(v, d, "proxy", "%s", fault);
	for (uint32_t k = 0; k < s->plugins.n; k++) {
		const struct choice *c = s->plugins.v[k].values;

		if ((fault = fault_of(c->proxy, c->proxy_credentials)) != NULL) {
			mk_conf_refuse(v, d, "plugins", "%s: %s", s->plugins.v[k].name, fault);
			is_bad = true;
		}
	}
	for (uint32_t k = 0; k < s->no_proxy.n; k++)
		if (!is_host_pattern(a, s->no_proxy.v[k])) {
			mk_conf_refuse(v, d, "no_proxy", "'%.70s' is neither a host nor *.DOMAIN",
				s->no_proxy.v[k]);
			is_bad = true;
		}
	mk_arena_free(&a);
	return is_bad ? -MK_EINVAL : 0;
}

void proxy_requirements(struct mk_requirements *r, const void *conf)
{
	const struct settings *s = conf;

	for (uint32_t k = 0; k < s->plugins.n; k++)
		mk_require_plugin(r, s->plugins.v[k].name, "its proxy setting has no effect");
}

static bool matches(const char *pattern, struct mk_str host)
{
	bool is_wildcard = *pattern == '*';
	size_t n = strlen(pattern + is_wildcard);

	host.n -= host.n != 0 && host.p[host.n - 1] == '.';
	return (is_wildcard ? host.n > n : host.n == n) &&
		strncasecmp(host.p + host.n - n, pattern + is_wildcard, n) == 0;
}

struct proxy proxy_choose(const void *conf, const char *plugin, const struct mk_url *target)
{
	const struct settings *s = conf;
	struct choice c = { s->proxy, s->proxy_credentials };
	bool is_direct = target->is_loopback;

	for (uint32_t k = 0; k < s->plugins.n; k++)
		if (mk_streq(s->plugins.v[k].name, plugin))
			c = *(const struct choice *)s->plugins.v[k].values;
	for (uint32_t k = 0; k < s->no_proxy.n; k++)
		is_direct |= matches(s->no_proxy.v[k], target->host);
	return is_direct || mk_streq(c.proxy, DIRECT) ? (struct proxy){ 0 }
		: (struct proxy){ c.proxy, c.proxy_credentials };
}
