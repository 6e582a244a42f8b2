/*
 * shared-roster/read.c - the settings, and people and groups as the directory has them
 *
 * Two searches find everything. Members that are DNs are looked up among the entries that were found, so
 * that nobody has to describe what such a DN looks like.
 */
#include "read.h"

#include <stdlib.h>
#include <strings.h>

#include <meerkat/array.h>
#include <meerkat/buf.h>

#include "../lib/ldap-client/name.h"
#include "../lib/ldap-client/template.h"
#include "../lib/text/encode.h"

#define MEMBERS_MAX 8                  /* attributes                            */
#define ALL_GROUPS \
	"(|(objectClass=groupOfNames)(objectClass=groupOfUniqueNames)(objectClass=posixGroup)" \
	"(objectClass=group))"
#define FIRST_OWN_GROUP 1000           /* Active Directory's built-in groups have lower numbers */

enum { OWN, ALL };
static const struct mk_conf_item items[] = {
	DIR_SETTINGS(struct conf),
	MK_CONF_FIELD(struct conf, base, const char *, MK_CONF_STRING, MK_CONF_RELOAD | MK_CONF_REQUIRED,
		NULL, NULL, "DN below which people are searched."),
	MK_CONF_STR(struct conf, user_filter, NULL,
		"Filter for people. Not set: all who have user_attribute. If the name is only a part of that "
		"attribute, mark it with %u: (userPrincipalName=%u@example.org)."),
	MK_CONF_STR(struct conf, user_attribute, "uid", "Attribute with the name that people log in with."),
	MK_CONF_STR(struct conf, user_name, "cn", "Attribute with the name that others see."),
	MK_CONF_STR(struct conf, group_base, NULL, "DN below which groups are searched. Not set: base."),
	MK_CONF_STR(struct conf, group_filter, ALL_GROUPS,
		"Filter for groups. \"\": only those of group_attribute."),
	MK_CONF_STR(struct conf, group_attribute, NULL,
		"Attribute of people, such as department. Those with the same value form a group."),
	MK_CONF_STR(struct conf, group_name, "cn", "Attribute with the name of a group, as rosters show it."),
	MK_CONF_LST(struct conf, members, "member, uniqueMember, memberUid", NULL,
		"Attributes with the members of a group: DNs of people or of other groups, or names that "
		"people log in with."),
	MK_CONF_E(struct conf, sees, "own", "own|all", "own: people see the members of the groups that they "
		"are in. all: whoever is in any group sees the members of all groups."),
	MK_CONF_I(struct conf, max_members, "1000", "2..100000", "Larger groups are left out."),
	MK_CONF_MS(struct conf, refresh, "5m", "1s..1d", "How often the directory is read."),
	MK_CONF_MS(struct conf, timeout, "5s", "100ms..60s", "Time limit for each answer of the directory."),
	{ 0 }
};
const struct mk_conf_schema read_schema = MK_CONF_SCHEMA(struct conf, items);

static bool is_empty(const char *z) { return z == NULL || *z == '\0'; }

static struct dir_conf dir_of(const struct conf *c)
{
	return (struct dir_conf){ .servers = c->servers, .starttls = c->starttls, .verify = c->verify,
		.ca_file = c->ca_file, .bind_dn = c->bind_dn, .bind_password = c->bind_password,
		.timeout = c->timeout, .connections = 1 };
}

int read_check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct conf *c = mk_conf_view_values(v);
	const struct dir_conf of_dir = dir_of(c);
	const struct { const char *key, *text; } filters[] = { { "user_filter", c->user_filter },
		{ "group_filter", c->group_filter } }, bases[] = { { "base", c->base },
		{ "group_base", c->group_base } }, names[] = { { "user_attribute", c->user_attribute },
		{ "user_name", c->user_name }, { "group_name", c->group_name } };
	bool ok = dir_conf_check(v, d, &of_dir);
	const char *why;

	for (int k = 0; k < 2; k++) {
		if (!is_empty(filters[k].text) && !tmpl_filter_ok(filters[k].text, k == 0 ? "u" : "", &why)) {
			mk_conf_refuse(v, d, filters[k].key, "%s", why);
			ok = false;
		}
		if (!is_empty(bases[k].text) && !dir_is_dn(bases[k].text, 1)) {
			mk_conf_refuse(v, d, bases[k].key, "'%.100s' is no DN", bases[k].text);
			ok = false;
		}
	}
	for (int k = 0; k < 3; k++)
		if (is_empty(names[k].text)) {
			mk_conf_refuse(v, d, names[k].key, "an attribute is needed");
			ok = false;
		}
	if (c->members.n == 0 || c->members.n > MEMBERS_MAX) {
		mk_conf_refuse(v, d, "members", "from 1 to %d attributes are possible", MEMBERS_MAX);
		ok = false;
	}
	return ok ? 0 : -MK_EINVAL;
}

/* ---- reading ---------------------------------------------------------------------------- */

/* Normalises a DN; NULL if it is invalid. Servers return members as they were written. */
static const char *id_of(struct mk_arena *a, const char *dn)
{
	LDAPDN parsed = NULL;
	char *text = NULL, *out = NULL;

	if (ldap_str2dn(dn, &parsed, LDAP_DN_FORMAT_LDAPV3) != LDAP_SUCCESS || parsed == NULL)
		return NULL;
	if (ldap_dn2str(parsed, &text, LDAP_DN_FORMAT_LDAPV3) == LDAP_SUCCESS && text != NULL)
		out = mk_arena_strdup(a, text);
	ldap_memfree(text);
	ldap_dnfree(parsed);
	for (char *p = out; p != NULL && *p != '\0'; p++)
		if (*p >= 'A' && *p <= 'Z')
			*p = (char)(*p - 'A' + 'a');
	return out;
}

/* The localpart for a directory name; NULL if it makes no valid one. */
static const char *local_of(struct mk_arena *a, struct mk_str name)
{
	struct mk_jid *j = NULL;
	const char *out;

	if (name_to_jid(name, MK_STR("localhost"), &j) < 0)
		return NULL;
	out = mk_arena_strndup(a, mk_jid_local(j).p, mk_jid_local(j).n);
	mk_jid_unref(&j);
	return out;
}

static const char *first(struct mk_arena *a, const struct dir_values *v)
{
	return v->n != 0 && v->v[0].n != 0 && mk_utf8_valid(v->v[0].p, v->v[0].n)
		? mk_arena_strndup(a, v->v[0].p, v->v[0].n) : NULL;
}

/* Memberships that people's own entries tell. */
struct membership { const char *group, *person; };
struct memberships { struct membership *v; size_t n; };

struct reading {
	const struct conf *conf;
	struct people *people;
	bool has_people;
	struct memberships by_attribute;       /* group: its name               */
	struct memberships primary;            /* group: its SID, in hex        */
};
enum { P_LOGIN, P_NAME, P_SID, P_PRIMARY, P_GROUPS };
enum { G_NAME, G_SID, G_MEMBERS };

static void membership_add(struct memberships *m, const char *group, const char *person)
{
	if (group == NULL)
		return;
	MK_PUSH(m->v, m->n) = (struct membership){ group, person };
}

static int by_group(const void *pa, const void *pb)
{
	const struct membership *a = pa, *b = pb;
	int r = strcasecmp(a->group, b->group);

	return r != 0 ? r : strcmp(a->group, b->group);
}

static void memberships_sort(struct memberships *m)
{
	if (m->n != 0)
		qsort(m->v, m->n, sizeof *m->v, by_group);
}

/* The members of a group in sorted memberships, with room for so many more. */
static struct people_member *members_of(struct mk_arena *a, const struct memberships *m, const char *group,
	uint32_t more, uint32_t *n_out)
{
	struct people_member *members;
	size_t low = 0;
	uint32_t n = 0;

	for (size_t high = m->n; low < high; ) {
		size_t middle = low + (high - low) / 2;
		if (strcasecmp(m->v[middle].group, group) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	while (low + n < m->n && strcasecmp(m->v[low + n].group, group) == 0)
		n++;
	members = mk_arena_alloc(a, ((size_t)n + more + 1) * sizeof *members);
	for (uint32_t k = 0; k < n; k++)
		members[k] = (struct people_member){ m->v[low + k].person, true };
	*n_out = n;
	return members;
}

static const char *hex_of(struct mk_arena *a, struct mk_str bytes)
{
	return hex_text(a, bytes.p, bytes.n);
}

static void note_groups(struct reading *r, const struct dir_values *v, const char *id)
{
	struct mk_arena *a = people_arena(r->people);
	struct mk_str sid = dir_primary_group(a, &v[P_SID], &v[P_PRIMARY]);

	/* Domain Users would make everybody a contact of everybody, so the operator has to choose it. */
	if (sid.n != 0 && (!mk_streq(r->conf->group_filter, ALL_GROUPS) ||
	    strtoul(v[P_PRIMARY].v[0].p, NULL, 10) >= FIRST_OWN_GROUP))
		membership_add(&r->primary, hex_of(a, sid), id);
	for (unsigned k = 0; !is_empty(r->conf->group_attribute) && k < v[P_GROUPS].n; k++)
		membership_add(&r->by_attribute, first(a, &(struct dir_values){ &v[P_GROUPS].v[k], 1 }), id);
}

static void add_attribute_groups(struct reading *r)
{
	struct mk_arena *a = people_arena(r->people);
	uint32_t n = 0;

	memberships_sort(&r->by_attribute);
	for (size_t k = 0; k < r->by_attribute.n; k += n) {
		const char *name = r->by_attribute.v[k].group;
		const struct people_member *members = members_of(a, &r->by_attribute, name, 0, &n);

		/* No DN begins with '='. */
		people_group(r->people, mk_arena_printf(a, "=%s", name), name, members, n);
	}
}

static void on_person(void *arg, const struct dir_entry *e)
{
	struct reading *r = arg;
	struct people *p = r->people;
	struct mk_arena *a = people_arena(p);
	const char *id = id_of(a, e->dn), *filter = r->conf->user_filter != NULL ? r->conf->user_filter : "";

	for (unsigned k = 0; id != NULL && k < e->values[P_LOGIN].n; k++) {
		const char *local = local_of(a,
			tmpl_user_in(filter, r->conf->user_attribute, MK_STR_NONE, e->values[P_LOGIN].v[k]));
		if (local == NULL)
			continue;
		people_add(p, id, local, first(a, &e->values[P_NAME]));
		note_groups(r, e->values, id);
		r->has_people = true;
		return;
	}
}

static void on_group(void *arg, const struct dir_entry *e)
{
	const struct reading *r = arg;
	struct people *p = r->people;
	struct mk_arena *a = people_arena(p);
	const char *id = id_of(a, e->dn), *name = first(a, &e->values[G_NAME]);
	const char *sid = e->values[G_SID].n != 0 ? hex_of(a, e->values[G_SID].v[0]) : "";
	struct people_member *members;
	uint32_t n = 0, room = 0;

	for (unsigned k = G_MEMBERS; k < G_MEMBERS + r->conf->members.n; k++)
		room += e->values[k].n;
	members = members_of(a, &r->primary, sid, room, &n);
	for (unsigned k = G_MEMBERS; k < G_MEMBERS + r->conf->members.n; k++)
		for (unsigned m = 0; m < e->values[k].n; m++) {
			struct mk_str text = e->values[k].v[m];
			const char *dn = id_of(a, text.p);
			members[n].is_id = dn != NULL;
			members[n].text = dn != NULL ? dn : local_of(a, text);
			n += members[n].text != NULL;
		}
	if (id != NULL && name != NULL)
		people_group(p, id, name, members, n);
}

static const char *user_filter(struct mk_arena *a, const struct conf *c)
{
	const struct tmpl_values none = { MK_STR_NONE, MK_STR_NONE, MK_STR_NONE };

	return mk_arena_printf(a, "(&(%s=*)%s)", c->user_attribute,
		is_empty(c->user_filter) ? "" : tmpl_filter(a, c->user_filter, &none));
}

void read_health(struct mk_inst *i, struct mk_check *check, const struct dir *d)
{
	static const char *const no_attributes[] = { NULL };
	const struct conf *c = mk_inst_conf(i);
	const struct dir_conf of_dir = dir_of(c);
	const struct dir_search users = { c->base, user_filter(mk_check_arena(check), c), LDAP_SCOPE_SUBTREE,
		no_attributes, 1 };

	dir_walk_health(check, d, &of_dir, &users, "shared contacts are missing or outdated");
}

struct people *read_people(struct mk_inst *i, struct dir *d, struct mk_arena *a)
{
	const struct conf *c = mk_inst_conf(i);
	const struct dir_conf of_dir = dir_of(c);
	const struct tmpl_values none = { MK_STR_NONE, MK_STR_NONE, MK_STR_NONE };
	const char *of_user[] = { c->user_attribute, c->user_name, "objectSid", "primaryGroupID",
		is_empty(c->group_attribute) ? NULL : c->group_attribute, NULL };
	const char *of_group[G_MEMBERS + MEMBERS_MAX + 1] = { c->group_name, "objectSid" };
	struct dir_search users = { .base = c->base, .scope = LDAP_SCOPE_SUBTREE, .attrs = of_user,
		.limit = 1, .filter = user_filter(a, c) };
	struct dir_search groups = { .base = is_empty(c->group_base) ? c->base : c->group_base,
		.scope = LDAP_SCOPE_SUBTREE, .attrs = of_group, .limit = 1,
		.filter = tmpl_filter(a, c->group_filter, &none) };
	struct people *p = people_new();
	struct reading r = { .conf = c, .people = p };
	struct dir_call call;
	enum dir_answer answer;

	for (uint32_t k = 0; k < c->members.n; k++)
		of_group[G_MEMBERS + k] = c->members.v[k];
	dir_begin(&call, d, &of_dir, a);
	answer = dir_walk(&call, &users, on_person, &r);
	/* More likely a restore, a renamed base or lost rights than a company without people. */
	if (answer == DIR_OK && !r.has_people) {
		mk_log(i, MK_WARN, "the directory shows nobody, so shared contacts stay as they are", NULL);
		answer = DIR_AWAY;
	}
	memberships_sort(&r.primary);
	if (answer == DIR_OK && !is_empty(c->group_filter))
		answer = dir_walk(&call, &groups, on_group, &r);
	add_attribute_groups(&r);
	mk_free(r.primary.v);
	mk_free(r.by_attribute.v);
	if (answer != DIR_OK) {
		people_unref(&p);
		return NULL;
	}
	people_end(p, c->sees == ALL, (uint32_t)c->max_members);
	return p;
}
