/*
 * ldap/health.c - checks that the directory answers, and that it shows who has left
 */
#include "health.h"

#include "../../plugins/lib/ldap-client/template.h"
#include "who.h"

#define SAMPLE 20

/* An attribute that may not be read looks like one that does not exist. So only directories that give it to
 * every account are judged. Their root DSE has `mark` in `root_attribute`. */
static const struct product {
	const char *root_attribute, *mark, *accounts, *attribute;
} products[] = {
	{ "objectClass", "OpenLDAProotDSE", "(objectClass=*)", "entryUUID" },
	/* Active Directory */
	{ "supportedCapabilities", "1.2.840.113556.1.4.800", "(objectClass=user)", "userAccountControl" },
};

static bool is_product(struct dir_call *call, const struct product *p)
{
	const char *const attributes[] = { p->root_attribute, NULL };
	const struct dir_search root = { "", "(objectClass=*)", LDAP_SCOPE_BASE, attributes, 1 };
	struct dir_entry *entry;
	unsigned n = 0;

	if (dir_search(call, &root, &entry, &n) != DIR_OK || n == 0)
		return false;
	for (unsigned k = 0; k < entry->values[0].n; k++)
		if (mk_str_eqz(entry->values[0].v[k], p->mark))
			return true;
	return false;
}

/* Most of a sample must lack it, because single accounts, such as administrators, have other permissions. */
static bool hides_attribute(struct dir_call *call, const struct product *p, const struct dir_search *users)
{
	const char *const attributes[] = { p->attribute, NULL };
	const char *filter = mk_arena_printf(call->arena, "(&%s%s)", users->filter, p->accounts);
	const struct dir_search sample = { users->base, filter, users->scope, attributes, SAMPLE };
	struct dir_entry *entries;
	unsigned n = 0, hidden = 0;

	if (dir_search(call, &sample, &entries, &n) != DIR_OK)
		return false;
	for (unsigned k = 0; k < n && k < SAMPLE; k++)
		hidden += entries[k].values[0].n == 0;
	return hidden > n / 2;
}

static void check_attributes(struct mk_inst *i, struct mk_check *c, struct dir_conf conf,
	const struct dir_search *users)
{
	struct dir *fresh = dir_fresh(mk_inst_data(i));
	struct dir_call call;

	if (conf.timeout > mk_check_timeout_ms(c))
		conf.timeout = mk_check_timeout_ms(c);
	dir_begin(&call, fresh, &conf, mk_check_arena(c));
	for (size_t k = 0; k < sizeof products / sizeof *products; k++)
		if (is_product(&call, &products[k]) && hides_attribute(&call, &products[k], users))
			mk_check_report(c, MK_CHECK_WARNING, "ldap", users->base,
				"let bind_dn read the attributes that docs/people/leavers.md lists",
				"does not show %s, so people who are locked or replaced may keep access",
				products[k].attribute);
	dir_free(&fresh);
}

static struct dir_search everybody(struct mk_arena *a, const struct conf *s, struct mk_str domain)
{
	static const char *const no_attributes[] = { NULL };
	const struct tmpl_values anybody = { .domain = domain };

	return (struct dir_search){ s->base, tmpl_filter(a, ldap_conf_filter(a, s), &anybody),
		s->scope == ONE_LEVEL ? LDAP_SCOPE_ONELEVEL : LDAP_SCOPE_SUBTREE, no_attributes, 1 };
}

bool ldap_is_empty(struct mk_inst *i, struct mk_store *st)
{
	const struct conf *s = mk_inst_conf(i);
	const struct dir_conf conf = ldap_conf_dir(s);
	struct mk_arena *a = mk_store_arena(st);
	struct dir_entry *entries;
	struct dir_call call;
	unsigned n = 0;

	if (!ldap_conf_searches(s))
		return false;
	struct dir_search users = everybody(a, s, MK_STR(""));

	/* One of several domains may well have nobody, so then only the base is tested. */
	if (tmpl_has(ldap_conf_filter(a, s), 'd'))
		users.filter = "(objectClass=*)";
	dir_begin(&call, mk_inst_data(i), &conf, a);
	return dir_search(&call, &users, &entries, &n) == DIR_OK && n == 0;
}

void ldap_check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	const struct conf *s = mk_inst_conf(i);
	const struct dir_conf conf = ldap_conf_dir(s);
	const struct dir_search users = everybody(mk_store_arena(st), s, mk_jid_domain(mk_check_user(c)));
	const struct dir_search *search = ldap_conf_searches(s) ? &users : NULL;

	if (dir_health(c, mk_inst_data(i), &conf, search, "its users can't log in") && search != NULL)
		check_attributes(i, c, conf, search);
}
