/*
 * conf/syntax.c - the normal forms of domains, addresses, hosts and origins in settings
 *
 * An invalid value is kept and reported, but not refused, because earlier versions started with it. Nor is it
 * dropped, because an empty list often means "all". No state; any thread.
 */
#include "conf/syntax.h"

#include <ctype.h>
#include <strings.h>
#include <meerkat/jid.h>
#include "conf/fill.h"
#include "conf/value.h"
#include "jid/prep.h"
#include "base/ban.h"

#define EACH_DOMAIN "@HOST@"

/* Returns the normal form, or NULL if text is invalid. */
typedef const char *normal_fn(struct mk_arena *a, const char *text);

static const char *join(struct mk_arena *a, const char *before, const char *text, const char *after)
{
	return text != NULL ? mk_arena_printf(a, "%s%s%s", before, text, after) : NULL;
}

static const char *without(struct mk_arena *a, const char *text, const char *suffix)
{
	size_t n = strlen(text), m = strlen(suffix);

	return n > m && strcmp(text + n - m, suffix) == 0 ? mk_arena_strndup(a, text, n - m) : text;
}

static const char *or_template(struct mk_arena *a, const char *text, normal_fn *fn)
{
	const char *name = without(a, text, "."), *labels = without(a, name, "." EACH_DOMAIN);

	if (mk_streq(name, EACH_DOMAIN))
		return name;
	return labels != name ? join(a, "", fn(a, labels), "." EACH_DOMAIN) : fn(a, text);
}

static const char *or_wildcard(struct mk_arena *a, const char *text, normal_fn *fn)
{
	if (mk_streq(text, "*"))
		return text;
	return strncmp(text, "*.", 2) == 0 ? join(a, "*.", fn(a, text + 2), "") : fn(a, text);
}

/* ---- XMPP ------------------------------------------------------------------------------------ */

static const char *plain_domain(struct mk_arena *a, const char *text)
{
	char name[MK_JID_PART_MAX];
	int n = mk_prep_domain(mk_strz(text), name);

	return n > 0 ? mk_arena_strndup(a, name, (size_t)n) : NULL;
}

static const char *domain(struct mk_arena *a, const char *text)
{
	return or_template(a, text, plain_domain);
}

static const char *domain_pattern(struct mk_arena *a, const char *text)
{
	return or_wildcard(a, text, plain_domain);
}

/* "*" is valid in a user name, but whoever writes it means a wildcard. */
static const char *plain_address(struct mk_arena *a, const char *text)
{
	const char *normal = NULL;
	struct mk_jid *j = NULL;

	if (mk_jid_parsez(text, &j) == 0 && strcspn(mk_jid_full(j), "*") >= mk_jid_local(j).n)
		normal = mk_arena_strdup(a, mk_jid_full(j));
	mk_jid_unref(&j);
	return normal;
}

static const char *address(struct mk_arena *a, const char *text)
{
	return or_template(a, text, plain_address);
}

/* ---- DNS and HTTP ---------------------------------------------------------------------------- */

/* Unlike a domain, the name of a container or machine may have underscores. */
static const char *dns_name(struct mk_arena *a, const char *text)
{
	char *lower = mk_arena_strdup(a, text), name[MK_JID_PART_MAX], ascii[254];
	size_t k = 0;

	for (; isalnum((unsigned char)text[k]) || text[k] == '-' || text[k] == '_' || text[k] == '.'; k++)
		lower[k] = (char)tolower((unsigned char)text[k]);
	if (k != 0 && text[k] == '\0' && text[0] != '.' && strstr(text, "..") == NULL)
		return without(a, lower, ".");
	int n = mk_prep_domain_name(mk_strz(text), name);

	if (n <= 0 || mk_domain_ascii((struct mk_str){ name, (size_t)n }, ascii) < 0)
		return NULL;
	return text[0] == '[' ? text : mk_arena_strdup(a, ascii);
}

/* A final dot stays, since it keeps the resolver from trying its search domains. Alone, it is the root. */
static const char *host(struct mk_arena *a, const char *text)
{
	const char *ip = text + (text[0] == '[');

	if (mk_streq(text, ".") || mk_conf_is_addr(mk_arena_strndup(a, ip, strcspn(ip, "%")), false))
		return text;
	return join(a, "", dns_name(a, text), without(a, text, ".") != text ? "." : "");
}

static const char *or_with_port(struct mk_arena *a, const char *text, normal_fn *fn)
{
	const char *whole = fn(a, text), *colon = strrchr(text, ':');
	int64_t port;

	if (whole != NULL || colon == NULL || mk_parse_int(mk_strz(colon + 1), 1, 65535, &port) < 0)
		return whole;
	return join(a, "", fn(a, mk_arena_strndup(a, text, (size_t)(colon - text))), colon);
}

static const char *host_port(struct mk_arena *a, const char *text)
{
	return or_with_port(a, text, host);
}

static const char *dns_template(struct mk_arena *a, const char *text)
{
	return or_template(a, text, dns_name);
}

static const char *host_pattern(struct mk_arena *a, const char *text)
{
	return or_wildcard(a, text, dns_template);
}

/* As browsers send it (RFC 6454 6.2). Apps have schemes of their own, whose rules are unknown. */
static const char *origin(struct mk_arena *a, const char *text)
{
	bool is_https = strncasecmp(text, "https://", 8) == 0;
	const char *scheme = is_https ? "https://" : "http://";

	if (strncasecmp(text, scheme, strlen(scheme)) != 0)
		return strstr(text, "://") != NULL || mk_conf_word("*|null", text) >= 0 ? text : NULL;
	text = without(a, without(a, text + strlen(scheme), "/"), is_https ? ":443" : ":80");
	return join(a, scheme, or_with_port(a, text, dns_name), "");
}

/* ---- settings -------------------------------------------------------------------------------- */

static const struct syntax {
	const char *range;
	normal_fn *normal;
	const char *what, *example;
} syntaxes[] = {
	{ MK_SYNTAX_DOMAIN, domain, "a domain", "example.org" },
	{ MK_SYNTAX_DOMAIN_PATTERN, domain_pattern, "a domain or a pattern", "example.org or *.example.org" },
	{ MK_SYNTAX_ADDRESS, address, "an address", "alice@example.org or example.org" },
	{ MK_SYNTAX_HOST, host, "a host", "example.org or 192.0.2.1" },
	{ MK_SYNTAX_HOST_PORT, host_port, "a host", "example.org:1234 or 192.0.2.1:1234" },
	{ MK_SYNTAX_HOST_PATTERN, host_pattern, "a host or a pattern", "example.org or *.example.org" },
	{ MK_SYNTAX_ORIGIN, origin, "an origin", "https://web.example.org" },
};

static const struct syntax *syntax_of(const struct mk_conf_item *it)
{
	for (size_t k = 0; it->range != NULL && k < sizeof syntaxes / sizeof *syntaxes; k++)
		if (mk_streq(it->range, syntaxes[k].range))
			return &syntaxes[k];
	return NULL;
}

bool mk_conf_has_syntax(const struct mk_conf_item *it)
{
	return syntax_of(it) != NULL;
}

static const char *trim(struct mk_arena *a, const char *text)
{
	text += strspn(text, " \t\r\n");
	size_t n = strlen(text);

	while (n > 0 && isspace((unsigned char)text[n - 1]))
		n--;
	return mk_arena_strndup(a, text, n);
}

const char *mk_conf_normal(const struct mk_conf_item *it, const char *text, struct mk_arena *a)
{
	const struct syntax *s = syntax_of(it);
	const char *normal = s != NULL ? s->normal(a, trim(a, text)) : NULL;

	return normal != NULL ? normal : mk_arena_strdup(a, text);
}

static void check_value(const struct mk_conf_faults *f, const struct mk_conf_item *it, const char *text,
	const struct mk_node *at, const char *setting)
{
	const struct syntax *s = syntax_of(it);
	char buf[80];

	if (s == NULL || text == NULL || *text == '\0' || s->normal(f->arena, text) != NULL)
		return;
	const char *shown = mk_conf_shown(&(struct mk_node){ .text = text, .is_secret = at->is_secret }, buf);
	const char *lookalike = mk_lookalike_in(mk_strz(shown));

	f->fn(f->arg, at, mk_arena_printf(f->arena, "%s: '%s' is not %s", setting, shown, s->what),
		lookalike != NULL ? join(f->arena, "it contains ", lookalike, "")
			: join(f->arena, "write it like ", s->example,
				it->type == MK_CONF_LIST ? ", with commas between entries" : ""));
}

static void check_list(const struct mk_conf_faults *f, const struct mk_conf_item *it,
	const struct mk_conf_list *list, const struct mk_node *node, const char *setting)
{
	const struct mk_node *at = node->kind == MK_NODE_LIST ? node->first : node;

	for (uint32_t k = 0; k < list->n; k++, at = at != node ? at->next : at)
		check_value(f, it, list->v[k], at, setting);
}

/* Only a name that was rewritten can repeat another, since the reader refuses equal keys. */
static bool is_repeated(const struct mk_conf_map *map, uint32_t index, const char *written)
{
	for (uint32_t k = 0; k < map->n && !mk_streq(map->v[index].name, written); k++)
		if (k != index && mk_streq(map->v[k].name, map->v[index].name))
			return true;
	return false;
}

static void check_map(const struct mk_conf_faults *f, const struct mk_conf_item *it,
	const struct mk_conf_map *map, const struct mk_node *node, const char *setting)
{
	const struct mk_node *at = node->first;

	for (uint32_t k = 0; k < map->n; k++, at = at->next) {
		const char *entry = mk_arena_printf(f->arena, "%s.%s", setting, at->key);

		check_value(f, it, map->v[k].name, at, setting);
		if (is_repeated(map, k, at->key))
			f->fn(f->arg, at, join(f->arena, "", entry, ": is also given in another spelling"),
				"merge the entries");
		mk_conf_find_faults(f, it->entry, map->v[k].values, at, entry);
	}
}

void mk_conf_find_faults(const struct mk_conf_faults *f, const struct mk_conf_schema *schema,
	const void *values, const struct mk_node *node, const char *where)
{
	for (const struct mk_node *n = node != NULL ? node->first : NULL; n != NULL; n = n->next) {
		const struct mk_conf_item *it = mk_conf_item(schema, n->key);

		if (it == NULL)
			continue;
		const void *field = (const char *)values + it->offset;
		const char *setting = mk_arena_printf(f->arena, "%s.%s", where, n->key);

		if (it->type == MK_CONF_STRING)
			check_value(f, it, *(const char *const *)field, n, setting);
		else if (it->type == MK_CONF_LIST)
			check_list(f, it, field, n, setting);
		else if (it->type == MK_CONF_MAP)
			check_map(f, it, field, n, setting);
	}
}
