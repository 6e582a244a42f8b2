/*
 * acme/wanted.c - which domains get a certificate, and with which names
 */
#include "acme.h"

#include <meerkat/domains.h>

static const char *parent_of(const char *name)
{
	const char *dot = strchr(name, '.');

	return dot != NULL ? dot + 1 : NULL;
}

bool wanted_is_host(const char *name)
{
	char ascii[MK_LINK_NAME];
	const char *host, *last;

	if (!mk_certificate_name(name, ascii))
		return false;
	host = strncmp(ascii, "*.", 2) == 0 ? ascii + 2 : ascii;
	last = strrchr(host, '.');
	/* A last label that begins with a digit belongs to an IP address. */
	return last != NULL && last[1] >= 'a' && *host != '.' && strstr(host, "..") == NULL &&
		host[strspn(host, "abcdefghijklmnopqrstuvwxyz0123456789.-")] == '\0';
}

/* entry: of the setting `exclude`. */
static bool matches(const char *entry, const char *ascii)
{
	char pattern[MK_LINK_NAME];

	if (!mk_certificate_name(entry, pattern))
		return false;
	if (pattern[0] != '*')
		return mk_streq(pattern, ascii);
	while ((ascii = parent_of(ascii)) != NULL)
		if (mk_streq(pattern + 2, ascii))
			return true;
	return false;
}

static bool is_allowed(const struct settings *s, const char *name)
{
	char ascii[MK_LINK_NAME];

	if (!wanted_is_host(name) || !mk_certificate_name(name, ascii))
		return false;
	for (uint32_t k = 0; k < s->exclude.n; k++)
		if (matches(s->exclude.v[k], ascii))
			return false;
	return true;
}

static bool is_served(const struct settings *s, const char *name)
{
	struct mk_jid *j = NULL;
	bool is_here = mk_jid_parsez(name, &j) == 0 && mk_domain_type(j) != NULL;

	mk_jid_unref(&j);
	return is_here && is_allowed(s, name);
}

/* The closest domain at or above name that gets a certificate, or NULL. */
static const char *domain_of(const struct settings *s, const char *name)
{
	while (name != NULL && !is_served(s, name))
		name = parent_of(name);
	return name;
}

static bool stands_alone(const struct settings *s, const char *extra)
{
	return is_allowed(s, extra) && domain_of(s, extra) == NULL;
}

bool wanted_is_domain(const struct settings *s, const char *domain)
{
	for (uint32_t k = 0; k < s->names.n; k++)
		if (mk_streq(s->names.v[k], domain) && stands_alone(s, domain))
			return true;
	return is_served(s, domain);
}

struct walk { const struct settings *settings; void (*fn)(void *arg, const char *domain); void *arg; };

static bool visit(const struct mk_jid *domain, void *arg)
{
	const struct walk *w = arg;

	if (is_allowed(w->settings, mk_jid_full(domain)))
		w->fn(w->arg, mk_jid_full(domain));
	return true;
}

void wanted_each_domain(const struct settings *s, void (*fn)(void *arg, const char *domain), void *arg)
{
	mk_domains_each(visit, &(struct walk){ s, fn, arg });
	for (uint32_t k = 0; k < s->names.n; k++)
		if (stands_alone(s, s->names.v[k]))
			fn(arg, s->names.v[k]);
}

struct collection { struct mk_arena *arena; const struct settings *settings; const char *domain, *names; };

static const char *expand(const struct collection *c, const char *entry)
{
	const char *variable = strstr(entry, "@HOST@");

	if (variable == NULL)
		return entry;
	return mk_arena_printf(c->arena, "%.*s%s", (int)(variable - entry), entry, c->domain);
}

static void collect(void *arg, const char *name)
{
	struct collection *c = arg;
	const struct settings *s = c->settings;
	const char *owner = domain_of(s, name);
	char ascii[MK_LINK_NAME];

	if (owner == NULL || !mk_certificate_name(owner, ascii) || !mk_streq(ascii, c->domain) ||
	    !wanted_is_host(name) || !mk_certificate_name(name, ascii))
		return;
	for (uint32_t k = 0; k < s->exclude.n; k++)
		if (matches(expand(c, s->exclude.v[k]), ascii))
			return;
	c->names = names_add(c->arena, c->names, ascii);
}

/* CAs refuse an order with a name that a wildcard in it covers. */
static const char *without_redundant(struct mk_arena *a, const char *names)
{
	const char *rest = "";

	if (strchr(names, '*') == NULL)
		return names;
	NAMES_EACH(name, a, names)
		if (*name == '*' || !names_has(names, mk_arena_printf(a, "*%s", name + strcspn(name, "."))))
			rest = names_add(a, rest, name);
	return rest;
}

const char *wanted_names(struct mk_arena *a, const struct settings *s, const char *domain)
{
	char *ascii = mk_arena_alloc(a, MK_LINK_NAME);
	struct collection c = { a, s, ascii, ascii };
	struct mk_jid *j = NULL;

	if (!mk_certificate_name(domain, ascii))
		return "";
	if (mk_jid_parsez(domain, &j) == 0)
		mk_domain_services_each(j, collect, &c);
	mk_jid_unref(&j);
	for (uint32_t k = 0; k < s->names.n; k++)
		collect(&c, expand(&c, s->names.v[k]));
	return without_redundant(a, c.names);
}
