/*
 * ldap/conf.c - the settings of an instance, and whether they can work
 *
 * The check asks no server. It is strict with templates, since what clients send is
 * put into them.
 */
#include "conf.h"
#include "../../plugins/lib/ldap-client/template.h"
#include <meerkat/auth.h>

#define DEFAULT_FILTER "(uid=%u)"
#define STR(f, dflt, doc) MK_CONF_STR(struct conf, f, dflt, doc)

static const struct mk_conf_item items[] = {
	DIR_SETTINGS(struct conf),
	MK_CONF_E(struct conf, method, "search", "search|bind",
		"search: Meerkat finds the user's entry, then tries the password on it. bind: it "
		"tries the password on user_dn at once."),
	STR(base, NULL, "DN below which users are searched."),
	MK_CONF_E(struct conf, scope, "subtree", "subtree|one", "How deep below base."),
	STR(filter, DEFAULT_FILTER, "Filter that finds a user's entry. %u is the user's name, %d the "
		"domain."),
	STR(user_attribute, "uid",
		"Attribute that must contain the user's name if the entry has it, so that nobody "
		"gets two addresses. \"\": no such check."),
	STR(user_dn, NULL, "With method bind: the user's DN, with %u and %d. For Active Directory also "
		"%u@domain or DOMAIN\\%u."),
	MK_CONF_LST(struct conf, groups, NULL, NULL,
		"DNs of groups, as a YAML list. If there are any, a user must be a member of one "
		"of them."),
	MK_CONF_E(struct conf, group_by, "search", "search|memberof",
		"How Meerkat finds a user's groups: by group_filter, or by the attribute memberOf "
		"of the user's entry."),
	STR(group_base, NULL, "DN below which groups are searched. Not set: base."),
	STR(group_filter, "(member=%D)",
		"With group_by search: filter that finds the groups of a member. %D is the DN of "
		"the member's entry, %u the user's name."),
	MK_CONF_I(struct conf, group_nesting, "5", "0..20",
		"How many groups may lie between a user and a group named in groups."),
	MK_CONF_MS(struct conf, timeout, "5s", "100ms..60s",
		"Time limit for each answer of the directory. A login takes at most twice as "
		"long."),
	MK_CONF_FIELD(struct conf, connections, int64_t, MK_CONF_INT, 0, "8", "1..64",
		"Threads that ask the directory. As many connections of each kind stay open."),
	MK_CONF_B(struct conf, capture_keys, "no",
		"Store SCRAM keys once a password was right, so that later logins can use SCRAM. "
		"The plugin's README tells what clients do before that."),
	MK_CONF_LST(struct conf, hashes, "SHA-1,SHA-256,SHA-512", MK_SCRAM_HASHES,
		"Hash functions for which keys are stored."),
	MK_CONF_I(struct conf, iterations, "10000", "4096..10000000",
		"PBKDF2 iterations for the keys. The client computes them at each login."),
	MK_CONF_MS(struct conf, keys_recheck, "10m", "0..7d",
		"Age at which keys are compared with the user's entry before they are used."),
	MK_CONF_MS(struct conf, keys_max_age, "1d", "1s..365d",
		"How long keys are valid if the entry does not tell when it was changed, or if "
		"the directory does not answer."),
	{ 0 }
};
const struct mk_conf_schema ldap_schema = MK_CONF_SCHEMA(struct conf, items);

struct dir_conf ldap_conf_dir(const struct conf *c)
{
	return (struct dir_conf){ .servers = c->servers, .starttls = c->starttls,
		.verify = c->verify, .ca_file = c->ca_file, .bind_dn = c->bind_dn,
		.bind_password = c->bind_password, .timeout = c->timeout,
		.connections = c->connections };
}

static bool binds_by_name(const struct conf *c)
{
	return c->method == BY_BIND && dir_is_logon_name(or_empty(c->user_dn));
}

bool ldap_conf_searches(const struct conf *c)
{
	return c->method == BY_SEARCH ||
		(binds_by_name(c) && *or_empty(c->bind_dn) != '\0' && *or_empty(c->base) != '\0');
}

static const char *filter_of_name(struct mk_arena *a, const char *name)
{
	const char *backslash = strchr(name, '\\');

	return mk_arena_printf(a, "(&(objectCategory=person)(%s=%s))",
		backslash != NULL ? "sAMAccountName" : "userPrincipalName",
		backslash != NULL ? backslash + 1 : name);
}

const char *ldap_conf_filter(struct mk_arena *a, const struct conf *c)
{
	return binds_by_name(c) && strcmp(c->filter, DEFAULT_FILTER) == 0 ? filter_of_name(a, c->user_dn)
	                                                                  : c->filter;
}

struct checking { const struct mk_conf_view *v; struct mk_diag *d; bool is_wrong; };

#define REFUSE(c, key, ...) \
	do { mk_conf_refuse((c)->v, (c)->d, key, __VA_ARGS__); (c)->is_wrong = true; } while (0)

static void check_logon_name(struct checking *c, const struct conf *s)
{
	struct mk_arena *a = mk_arena_new();
	const char *filter = filter_of_name(a, s->user_dn), *why;

	if (!tmpl_filter_ok(filter, "ud", &why))
		REFUSE(c, "user_dn", "%s", why);
	else if (!tmpl_has(filter, 'u'))
		REFUSE(c, "user_dn", "%%u is missing: all users would have the same name");
	if (s->groups.n != 0 && !ldap_conf_searches(s))
		REFUSE(c, "groups", "bind_dn and base are needed to find a user's groups");
	mk_arena_free(&a);
}

static void check_user(struct checking *c, const struct conf *s)
{
	const char *why;

	if (s->base != NULL && *s->base != '\0' && !dir_is_dn(s->base, 1))
		REFUSE(c, "base", "'%.100s' is no DN", s->base);
	if (!tmpl_filter_ok(s->filter, "ud", &why))
		REFUSE(c, "filter", "%s", why);
	else if (!tmpl_has(s->filter, 'u'))
		REFUSE(c, "filter", "%%u is missing: all users would get the same entry");
	if (s->method == BY_SEARCH) {
		if (*or_empty(s->base) == '\0')
			REFUSE(c, "base", "is needed to search users");
	} else if (binds_by_name(s)) {
		check_logon_name(c, s);
	} else if (!tmpl_dn_ok(or_empty(s->user_dn), &why)) {
		REFUSE(c, "user_dn", "%s", why);
	} else if (!tmpl_has(s->user_dn, 'u')) {
		REFUSE(c, "user_dn", "%%u is missing: all users would have the same DN");
	}
}

static void check_groups(struct checking *c, const struct conf *s)
{
	const char *why;

	for (uint32_t i = 0; i < s->groups.n; i++)
		if (!dir_is_dn(s->groups.v[i], 2))
			REFUSE(c, "groups", "'%.100s' is no DN of a group; write them as a YAML list, "
				"- \"cn=staff,dc=example,dc=org\"", s->groups.v[i]);
	if (!tmpl_filter_ok(s->group_filter, "udD", &why))
		REFUSE(c, "group_filter", "%s", why);
	else if (!tmpl_has(s->group_filter, 'D') && !tmpl_has(s->group_filter, 'u'))
		REFUSE(c, "group_filter", "%%D and %%u are missing: everybody would be a member");
	if (*or_empty(s->group_base) != '\0' && !dir_is_dn(s->group_base, 1))
		REFUSE(c, "group_base", "'%.100s' is no DN", s->group_base);
}

int ldap_conf_check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct conf *s = mk_conf_view_values(v);
	const struct dir_conf of_dir = ldap_conf_dir(s);
	struct checking c = { v, d, false };

	c.is_wrong = !dir_conf_check(v, d, &of_dir);
	check_user(&c, s);
	check_groups(&c, s);
	if (s->capture_keys && mk_scram_hashes(&s->hashes) == 0)
		REFUSE(&c, "hashes", "at least one is needed to keep keys");
	return c.is_wrong ? -MK_EINVAL : 0;
}
