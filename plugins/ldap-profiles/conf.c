/*
 * ldap-profiles/conf.c - the settings, and whether they can work
 */
#include "conf.h"

#include "../lib/ldap-client/template.h"

#define FOR_PUBLIC  "."
#define FOR_PRIVATE ". Only users of the same domain see it."
#define FIELD_ITEM(id, key, dflt, audience, outer, inner, words) \
	{ key, MK_CONF_STRING, MK_CONF_RELOAD, offsetof(struct conf, field[F_##id]), dflt, NULL, \
		"Attribute or pattern for the " words FOR_##audience, NULL },
#define FIELD_KEY(id, key, ...) key,

static const struct mk_conf_item items[] = {
	DIR_SETTINGS(struct conf),
	MK_CONF_FIELD(struct conf, base, const char *, MK_CONF_STRING, MK_CONF_RELOAD | MK_CONF_REQUIRED,
		NULL, NULL, "DN below which people are searched."),
	MK_CONF_STR(struct conf, filter, "(uid=%u)",
		"Filter that finds a user's entry, as for the plugin ldap. %u is the name, %d the domain."),
	MK_CONF_STR(struct conf, user_attribute, NULL,
		"Attribute with the user's name. Not set: the first one that filter compares with %u."),
	PROFILE_FIELDS(FIELD_ITEM)
	MK_CONF_STR(struct conf, photo, "thumbnailPhoto|jpegPhoto",
		"Attributes with the photo; the first usable one is taken. \"\": users choose their own."),
	MK_CONF_BYTES(struct conf, max_photo, "100KB", "1KB..180KB", "Larger photos are skipped."),
	MK_CONF_MS(struct conf, refresh, "10m", "5s..1d", "How often the directory is read."),
	MK_CONF_MS(struct conf, timeout, "10s", "100ms..60s", "Time limit for each answer of the directory."),
	{ 0 }
};
const struct mk_conf_schema conf_schema = MK_CONF_SCHEMA(struct conf, items);

struct dir_conf conf_dir(const struct conf *c)
{
	return (struct dir_conf){ .servers = c->servers, .starttls = c->starttls, .verify = c->verify,
		.ca_file = c->ca_file, .bind_dn = c->bind_dn, .bind_password = c->bind_password,
		.timeout = c->timeout, .connections = 2 };
}

struct dir_search conf_people(struct mk_arena *a, const struct conf *c, struct mk_str domain)
{
	static const char *const none[] = { NULL };
	const struct tmpl_values all = { .domain = domain };

	return (struct dir_search){ c->base, tmpl_filter(a, c->filter, &all), LDAP_SCOPE_SUBTREE, none, 1 };
}

static const struct attributes fixed = { { "", "", LOCK_ATTRIBUTES, "memberOf" }, A_FIELDS };

struct attributes conf_attributes(struct mk_arena *a, const struct conf *c)
{
	struct attributes all = fixed;

	name_attributes(a, c->filter, c->user_attribute, all.v + A_NAMES);
	for (int f = 0; f < FIELDS; f++)
		pattern_attributes(a, c->field[f], &all);
	return all;
}

static bool passes(const struct mk_conf_view *v, struct mk_diag *d, const char *key, const char *fault)
{
	if (fault != NULL)
		mk_conf_refuse(v, d, key, "%s", fault);
	return fault == NULL;
}

int conf_check(const struct mk_conf_view *v, struct mk_diag *d)
{
	static const char *const keys[] = { PROFILE_FIELDS(FIELD_KEY) };
	const struct conf *c = mk_conf_view_values(v);
	const struct dir_conf of_dir = conf_dir(c);
	struct mk_arena *a = mk_arena_new();
	struct attributes all = fixed;
	bool ok = dir_conf_check(v, d, &of_dir);
	const char *fault = NULL;

	if (tmpl_filter_ok(c->filter, "ud", &fault) && !tmpl_has(c->filter, 'u'))
		fault = "%u is missing, which stands for the user's name";
	ok &= passes(v, d, "filter", fault);
	ok &= passes(v, d, "base", dir_is_dn(c->base, 1) ? NULL : "it is no DN");
	for (int f = 0; f < FIELDS; f++)
		ok &= passes(v, d, keys[f], pattern_attributes(a, c->field[f], &all));
	ok &= passes(v, d, "photo", strpbrk(c->photo, "{%") != NULL ? "only attributes are possible here"
		: pattern_attributes(a, c->photo, &all));
	mk_arena_free(&a);
	return ok ? 0 : -MK_EINVAL;
}
