/*
 * ldap/who.c - whose entry is whose: users, and the groups they must be in
 *
 * Memberships are compared by the directory, which knows its DNs' matching rules; we
 * compare them only to see where we have been, and there a miss costs no more than
 * another question.
 */
#include "who.h"

#include <strings.h>

#include "../../plugins/lib/ldap-client/name.h"
#include "../../plugins/lib/ldap-client/template.h"
#include "states.h"

#define GROUPS_MAX 1000        /* looked at for one user                    */
#define SID_MAX    68          /* bytes                                     */

/* What tells that a password was changed (ppolicy, Active Directory, 389), or else that
 * something was; entryCSN is finer than a second. */
enum { A_NAME, A_SID, A_PRIMARY, A_PASSWORD, A_ENTRY = A_PASSWORD + 4, A_COUNT = A_ENTRY + 3 };
static const char *const changes[] = { "pwdChangedTime", "pwdLastSet", "passwordExpirationTime",
	"pwdUpdateTime", "entryCSN", "modifyTimestamp", "whenChanged" };

static struct mk_str stamp(struct dir_call *c, const struct dir_values *v)
{
	struct mk_str s = MK_STR_NONE;

	for (int a = A_PASSWORD; a < A_COUNT; a++) {
		if (a == A_ENTRY && s.n != 0)
			break;
		for (unsigned i = 0; i < v[a].n; i++)
			s = mk_strz(mk_arena_printf(c->arena, "%.*s%s=%.*s;", (int)s.n, s.n != 0 ? s.p : "",
				changes[a - A_PASSWORD], (int)v[a].v[i].n, v[a].v[i].p));
	}
	return s;
}

/* Whether a name in the directory is the user's, by the rules of addresses. */
static bool is_name_of(struct mk_str name, const struct mk_jid *user)
{
	struct mk_jid *j = NULL;

	if (name_to_jid(name, mk_jid_domain(user), &j) < 0)
		return false;
	bool same = mk_jid_eq(j, user);
	mk_jid_unref(&j);
	return same;
}

/* A directory finds more than we do: it ignores case and spaces, and perhaps accents.
 * *name_out: what the entry calls the user, if it tells. */
static bool name_ok(struct dir_call *c, const struct conf *s, const struct dir_entry *e,
	const struct mk_jid *user, struct mk_str *name_out)
{
	const struct dir_values *names = &e->values[A_NAME];

	if (*or_empty(s->user_attribute) == '\0' || names->n == 0)
		return true;
	for (unsigned i = 0; i < names->n; i++) {
		struct mk_str name = !ldap_conf_searches(s) ? names->v[i] : tmpl_user_in(
			ldap_conf_filter(c->arena, s), s->user_attribute, mk_jid_domain(user), names->v[i]);
		if (is_name_of(name, user)) {
			*name_out = name;
			return true;
		}
	}
	mk_log(dir_inst(c->dir), MK_INFO,
		"the directory returned an entry with another name than the user's",
		"user=%s dn=%s attribute=%s", mk_jid_full(user), e->dn, s->user_attribute);
	return false;
}

static const char *dn_of_name(struct dir_call *c, const struct conf *s, const struct mk_jid *user,
	struct mk_str name)
{
	struct tmpl_values v = { name, mk_jid_domain(user), MK_STR_NONE };

	if (!dir_is_logon_name(s->user_dn))
		return tmpl_dn(c->arena, s->user_dn, &v);
	/* Such names have no escapes, and a user must not choose the domain. */
	const char *text = tmpl_text(c->arena, s->user_dn, &v);
	return dir_is_logon_name(text) ? text : "";
}

const char *who_dn(struct dir_call *c, const struct conf *s, const struct mk_jid *user)
{
	return dn_of_name(c, s, user, name_of_local(c->arena, mk_jid_local(user)));
}

/* ---- groups --------------------------------------------------------------------------- */

static const char *const no_attrs[] = { NULL };
static const char *const member_of[] = { "memberOf", NULL };

static enum mk_auth_answer any(struct dir_call *c, const char *base, const char *filter)
{
	struct dir_search q = { base, filter, LDAP_SCOPE_BASE, no_attrs, 1 };
	struct dir_entry *e;
	unsigned n;

	if (dir_search(c, &q, &e, &n) != DIR_OK)
		return MK_AUTH_LATER;
	return n != 0 ? MK_AUTH_YES : MK_AUTH_UNKNOWN;
}

static enum mk_auth_answer is_in(struct dir_call *c, const struct conf *s, const char *group,
	struct tmpl_values *v)
{
	struct tmpl_values g = { .dn = mk_strz(group) };

	if (s->group_by == GROUP_BY_MEMBEROF)
		return any(c, v->dn.p, tmpl_filter(c->arena, "(memberOf=%D)", &g));
	return any(c, group, tmpl_filter(c->arena, s->group_filter, v));
}

struct dns { const char *v[GROUPS_MAX]; unsigned n; };

/* Those that are not there yet: groups may be members of each other. */
static void dns_add(struct dns *all, const char *dn)
{
	for (unsigned i = 0; i < all->n; i++)
		if (strcasecmp(all->v[i], dn) == 0)
			return;
	if (all->n < GROUPS_MAX)
		all->v[all->n++] = dn;
}

static enum mk_auth_answer add_groups_of(struct dir_call *c, const struct conf *s,
	struct tmpl_values *v, struct dns *all)
{
	bool by_entry = s->group_by == GROUP_BY_MEMBEROF;
	struct dir_search q = { .base = by_entry ? v->dn.p : *or_empty(s->group_base) != '\0'
			? s->group_base : or_empty(s->base),
		.filter = by_entry ? "(objectClass=*)" : tmpl_filter(c->arena, s->group_filter, v),
		.scope = by_entry ? LDAP_SCOPE_BASE : LDAP_SCOPE_SUBTREE,
		.attrs = by_entry ? member_of : no_attrs, .limit = by_entry ? 1 : GROUPS_MAX };
	struct dir_entry *e;
	unsigned n;

	if (dir_search(c, &q, &e, &n) != DIR_OK)
		return MK_AUTH_LATER;
	for (unsigned i = 0; i < n && i < q.limit; i++) {
		if (!by_entry)
			dns_add(all, e[i].dn);
		for (unsigned x = 0; by_entry && x < e[i].values[0].n; x++)
			dns_add(all, e[i].values[0].v[x].p);
	}
	return MK_AUTH_YES;
}

static const char *sid_filter(struct mk_arena *a, struct mk_str sid)
{
	const char *text = "(objectSid=";

	for (size_t i = 0; i < sid.n && i < SID_MAX; i++)
		text = mk_arena_printf(a, "%s\\%02x", text, (unsigned char)sid.p[i]);
	return mk_arena_printf(a, "%s)", text);
}

static const char *domain_of(const char *dn)
{
	for (const char *p = dn; *p != '\0'; p++)
		if (strncasecmp(p, ",dc=", 4) == 0)
			return p + 1;
	return dn;
}

/* YES: the primary group is one of those demanded. Otherwise it is added, since it may be in one. */
static enum mk_auth_answer try_primary(struct dir_call *c, const struct conf *s, struct mk_str sid,
	struct dns *all)
{
	/* It is in the user's domain, but seldom below base. */
	struct dir_search q = { domain_of(all->v[0]), sid_filter(c->arena, sid),
		LDAP_SCOPE_SUBTREE, no_attrs, 1 };
	struct dir_entry *e;
	unsigned n;

	for (uint32_t g = 0; g < s->groups.n; g++) {
		enum mk_auth_answer a = any(c, s->groups.v[g], q.filter);
		if (a != MK_AUTH_UNKNOWN)
			return a;
	}
	if (dir_search(c, &q, &e, &n) != DIR_OK)
		return MK_AUTH_LATER;
	if (n == 1)
		dns_add(all, e->dn);
	return MK_AUTH_UNKNOWN;
}

/* Level by level: the user, the groups that has, the groups these are in ... */
static enum mk_auth_answer belongs(struct dir_call *c, const struct conf *s, const char *dn,
	struct mk_str name, struct mk_str domain, struct mk_str primary)
{
	struct dns *all = mk_arena_alloc(c->arena, sizeof *all);
	struct tmpl_values v = { name, domain, MK_STR_NONE };
	unsigned from = 0;

	if (s->groups.n == 0)
		return MK_AUTH_YES;
	dns_add(all, dn);
	for (int64_t level = 0; from < all->n; level++) {
		unsigned end = all->n;
		for (unsigned i = from; i < end; i++) {
			v.dn = mk_strz(all->v[i]);
			for (uint32_t g = 0; g < s->groups.n; g++) {
				enum mk_auth_answer a = is_in(c, s, s->groups.v[g], &v);
				if (a != MK_AUTH_UNKNOWN)
					return a;
			}
		}
		if (level == 0 && primary.n != 0) {
			enum mk_auth_answer a = try_primary(c, s, primary, all);
			if (a != MK_AUTH_UNKNOWN)
				return a;
		}
		/* A filter of names only says nothing of groups in groups. */
		if (level >= s->group_nesting || (s->group_by == GROUP_BY_SEARCH &&
		    !tmpl_has(s->group_filter, 'D')))
			break;
		for (unsigned i = from; i < end; i++) {
			v.dn = mk_strz(all->v[i]);
			if (add_groups_of(c, s, &v, all) != MK_AUTH_YES)
				return MK_AUTH_LATER;
		}
		from = end;
	}
	if (all->n == GROUPS_MAX)
		mk_log(dir_inst(c->dir), MK_WARN, "a user is in more groups than Meerkat looks at",
			"dn=%s limit=%d", dn, GROUPS_MAX);
	return MK_AUTH_UNKNOWN;
}

/* ---- users ---------------------------------------------------------------------------- */

static int scope_of(const struct conf *s)
{
	return s->scope == ONE_LEVEL ? LDAP_SCOPE_ONELEVEL : LDAP_SCOPE_SUBTREE;
}

static const char *name_attribute(const struct conf *s)
{
	return *or_empty(s->user_attribute) != '\0' ? s->user_attribute : "uid";
}

/* What finds an entry by any of these names. */
static const char *filter_of(struct dir_call *c, const struct conf *s, struct mk_str domain,
	const struct mk_str *names, unsigned n)
{
	const char *all = "", *filter = ldap_conf_filter(c->arena, s);

	for (unsigned i = 0; i < n; i++) {
		struct tmpl_values v = { names[i], domain, MK_STR_NONE };
		all = mk_arena_printf(c->arena, "%s%s", all, tmpl_filter(c->arena, filter, &v));
	}
	return n > 1 ? mk_arena_printf(c->arena, "(|%s)", all) : all;
}

struct found { struct dir_entry *entry; unsigned n, name; };     /* name: which found it */

/* With other spellings of the name; but who has the very name goes first, so that an address
 * is never two people's. */
static enum dir_answer entry_find(struct dir_call *c, const struct conf *s,
	const struct mk_jid *user, const struct mk_str *names, unsigned names_n, struct found *out)
{
	const char *attrs[A_COUNT + STATE_ATTRIBUTES + 1] = { [A_NAME] = name_attribute(s),
		[A_SID] = "objectSid", [A_PRIMARY] = "primaryGroupID" };
	struct dir_search q = { .base = s->base, .scope = scope_of(s), .attrs = attrs, .limit = 1 };
	enum dir_answer a = DIR_OK;

	memcpy(attrs + A_PASSWORD, changes, sizeof changes);
	memcpy(attrs + A_COUNT, state_attributes, sizeof state_attributes);
	if (ldap_conf_searches(s)) {
		for (unsigned n = names_n; a == DIR_OK; n = 1) {
			q.filter = filter_of(c, s, mk_jid_domain(user), names, n);
			a = dir_search(c, &q, &out->entry, &out->n);
			if (out->n <= 1 || n == 1)
				break;
		}
		return a;
	}
	if (dir_is_logon_name(s->user_dn))     /* the entry is not shown to us  */
		return DIR_OK;
	q.scope = LDAP_SCOPE_BASE;
	q.filter = "(objectClass=*)";
	for (unsigned i = 0; i < names_n && a == DIR_OK && out->n == 0; i++) {
		q.base = dn_of_name(c, s, user, names[i]);
		a = dir_search(c, &q, &out->entry, &out->n);
		out->name = i;
	}
	return a;
}

enum mk_auth_answer who_find(struct dir_call *c, const struct conf *s,
	const struct mk_jid *user, struct who *out)
{
	struct mk_str names[NAME_SPELLINGS];
	unsigned n = name_spellings(c->arena, name_of_local(c->arena, mk_jid_local(user)), names);
	struct found f = { 0 };

	if (entry_find(c, s, user, names, n, &f) != DIR_OK)
		return MK_AUTH_LATER;
	if (f.n > 1) {
		mk_log(dir_inst(c->dir), MK_WARN, "several entries fit one user, so the login is "
			"refused",
			"user=%s filter=%s", mk_jid_full(user), s->filter);
		return MK_AUTH_NO;
	}
	struct mk_str name = names[f.name];
	if (f.n == 0 || !name_ok(c, s, f.entry, user, &name))
		return MK_AUTH_UNKNOWN;
	out->dn = f.entry->dn;
	out->state = f.entry->values + A_COUNT;
	out->is_respelled = f.name != 0;
	out->stamp = stamp(c, f.entry->values);
	return belongs(c, s, f.entry->dn, name, mk_jid_domain(user),
		dir_primary_group(c->arena, &f.entry->values[A_SID], &f.entry->values[A_PRIMARY]));
}

int who_by_logon_name(struct dir_call *c, const struct conf *s, struct mk_str domain, const char *name,
	struct mk_jid **user_out)
{
	const char *backslash = strchr(name, '\\'), *people = ldap_conf_filter(c->arena, s);
	const char *attrs[NAME_ATTRIBUTES + 1] = { 0 };
	/* The web chat appends its domain to a name without one. */
	const struct tmpl_values all = { .domain = domain }, one = { .user = backslash == NULL ? mk_strz(name)
		: (struct mk_str){ backslash + 1, strcspn(backslash + 1, "@") } };
	struct dir_search q = { .base = s->base, .scope = scope_of(s), .attrs = attrs, .limit = 1 };
	struct dir_entry *e;
	unsigned n;

	if (!ldap_conf_searches(s) || one.user.n == 0 || !mk_utf8_valid(name, strlen(name)))
		return -MK_ENOENT;
	name_attributes(c->arena, people, s->user_attribute, attrs);
	q.filter = mk_arena_printf(c->arena, "(&%s%s)", tmpl_filter(c->arena, people, &all),
		tmpl_filter(c->arena, backslash != NULL ? "(sAMAccountName=%u)" : "(userPrincipalName=%u)",
			&one));
	if (dir_search(c, &q, &e, &n) != DIR_OK)
		return -MK_EAGAIN;
	if (n != 1)
		return -MK_ENOENT;
	const struct dir_values names = names_of_entry(c->arena, people, domain, attrs, e->values);

	return names.n == 1 && name_to_jid(names.v[0], domain, user_out) == 0 ? 0 : -MK_ENOENT;
}

struct naming {
	void (*each)(void *arg, struct mk_str name);
	void *arg;
	struct mk_str domain;
	const char *filter, *attrs[NAME_ATTRIBUTES + 1];
};

static void each_name(void *arg, const struct dir_entry *e)
{
	const struct naming *n = arg;
	struct mk_arena *a = mk_arena_new();
	struct dir_values names = names_of_entry(a, n->filter, n->domain, n->attrs, e->values);

	for (unsigned i = 0; i < names.n; i++)
		n->each(n->arg, names.v[i]);
	mk_arena_free(&a);
}

enum mk_auth_answer who_each(struct dir_call *c, const struct conf *s, struct mk_str domain,
	void (*each)(void *arg, struct mk_str name), void *arg)
{
	struct naming n = { each, arg, domain, ldap_conf_filter(c->arena, s), { 0 } };
	struct tmpl_values v = { .domain = domain };
	struct dir_search q = { s->base, tmpl_filter(c->arena, n.filter, &v), scope_of(s), n.attrs, 1 };

	if (!ldap_conf_searches(s) && dir_is_logon_name(s->user_dn))
		return MK_AUTH_YES;    /* nothing is shown to us                */
	name_attributes(c->arena, n.filter, s->user_attribute, n.attrs);
	return dir_walk(c, &q, each_name, &n) == DIR_OK ? MK_AUTH_YES : MK_AUTH_LATER;
}
