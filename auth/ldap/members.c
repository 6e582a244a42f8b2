/*
 * ldap/members.c - reads the demanded groups, and the groups in them, into a set of hashes
 */
#include "members.h"

#include <ctype.h>
#include <meerkat/array.h>
#include <meerkat/async.h>
#include <meerkat/cursor.h>
#include <meerkat/hash.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "../../plugins/lib/text/order.h"
#include "conf.h"

#define KEEP_USEC INT64_C(60000000)
#define CHAIN_DEPTH 20

struct hashes {
	uint64_t *v;
	size_t n;
};

struct members {
	const struct conf *conf; /* only compared */
	mk_usec until;
	bool by_name;
	struct hashes set; /* the members' DNs or names, and the groups' SIDs */
};

static _Atomic(struct members *) kept;

static void hashes_add(struct hashes *h, uint64_t hash)
{
	MK_PUSH(h->v, h->n) = hash;
}

static void hashes_sort(struct hashes *h)
{
	if (h->n != 0)
		qsort(h->v, h->n, sizeof *h->v, order_uint64);
}

static const uint64_t *hashes_find(const struct hashes *h, uint64_t hash)
{
	return h->n != 0 ? bsearch(&hash, h->v, h->n, sizeof hash, order_uint64) : NULL;
}

static uint64_t hash_of_dn(const char *dn)
{
	char *lower = mk_strdup(dn);

	for (char *p = lower; *p != '\0'; p++)
		*p = (char)tolower((unsigned char)*p);
	const uint64_t hash = mk_hash_bytes(lower, strlen(lower));

	mk_free(lower);
	return hash;
}

/* ---- reading --------------------------------------------------------------------------------- */

struct reading {
	struct mk_inst *inst;
	struct mk_store *st;
	struct dir_conf dir_conf;
	const char *attribute; /* of a group, with its members */
	int64_t depth;
	struct hashes groups; /* the DNs of all groups, which tells them from people */
	bool *was_read;       /* for each of them */
	struct members *members;
};

/* Takes "member" from (member=%D), or "memberUid" from (memberUid=%u). */
static bool find_attribute(struct reading *r, const struct conf *c)
{
	const char *filter = c->group_by == GROUP_BY_MEMBEROF ? "(member=%D)" : c->group_filter;
	const char *at = strstr(filter, "=%D)");

	r->members->by_name = at == NULL;
	if (at == NULL && (at = strstr(filter, "=%u)")) == NULL)
		return false;
	while (at > filter && at[-1] != '(')
		at--;
	const size_t n = strcspn(at, ":=");

	r->attribute = mk_arena_strndup(mk_store_arena(r->st), at, n);
	r->depth = r->members->by_name ? 0 : c->group_nesting;
	/* With this matching rule, Active Directory follows nested groups by itself. */
	if (strstr(at, ":1.2.840.113556.1.4.1941:") == at + n)
		r->depth = CHAIN_DEPTH;
	return n != 0;
}

static void add_group(void *groups, const struct dir_entry *e)
{
	hashes_add(groups, hash_of_dn(e->dn));
}

static void list_groups(struct reading *r, const struct conf *c)
{
	static const char *const no_attributes[] = { NULL };
	struct mk_arena *a = mk_store_arena(r->st);
	const struct dir_search all = { *or_empty(c->group_base) != '\0' ? c->group_base : or_empty(c->base),
		mk_arena_printf(a, "(|(%s=*)(objectClass=group))", r->attribute), LDAP_SCOPE_SUBTREE,
		no_attributes, 1 };
	struct dir_call call = { 0 };

	dir_begin(&call, mk_inst_data(r->inst), &r->dir_conf, a);
	dir_walk(&call, &all, add_group, &r->groups); /* a part of them helps too */
	hashes_sort(&r->groups);
	r->was_read = mk_arena_alloc(a, r->groups.n + 1);
}

static void read_group(struct reading *r, const char *dn, int64_t depth)
{
	MK_SCRATCH(r->st);
	const char *const attrs[] = { r->attribute, "objectSid", NULL };
	const struct dir_search search = { dn, "(objectClass=*)", LDAP_SCOPE_BASE, attrs, 1 };
	struct dir_call call = { 0 };
	struct dir_entry *e;
	unsigned n;

	dir_begin(&call, mk_inst_data(r->inst), &r->dir_conf, mk_store_arena(r->st));
	if (mk_inst_deadline(r->inst) != 0 || dir_search(&call, &search, &e, &n) != DIR_OK || n == 0)
		return;
	if (e->values[1].n != 0)
		hashes_add(&r->members->set, mk_hash_bytes(e->values[1].v[0].p, e->values[1].v[0].n));
	for (unsigned k = 0; k < e->values[0].n; k++) {
		const struct mk_str member = e->values[0].v[k];
		const uint64_t hash = r->members->by_name ? mk_hash_bytes(member.p, member.n)
							  : hash_of_dn(member.p);
		const uint64_t *group = depth > 0 ? hashes_find(&r->groups, hash) : NULL;

		hashes_add(&r->members->set, hash);
		if (group != NULL && !r->was_read[group - r->groups.v]) {
			r->was_read[group - r->groups.v] = true;
			read_group(r, member.p, depth - 1);
		}
	}
}

static struct members *members_read(struct mk_inst *i, struct mk_store *st, const struct conf *c)
{
	MK_SCRATCH(st);
	struct members *m = mk_alloc(sizeof *m);
	struct reading r = { .inst = i, .st = st, .dir_conf = ldap_conf_dir(c), .members = m };

	if (find_attribute(&r, c)) {
		if (r.depth > 0)
			list_groups(&r, c);
		for (uint32_t k = 0; k < c->groups.n; k++)
			read_group(&r, c->groups.v[k], r.depth);
	}
	mk_free(r.groups.v);
	hashes_sort(&m->set);
	m->conf = c;
	m->until = mk_now_usec() + KEEP_USEC;
	return m;
}

/* ---- the interface --------------------------------------------------------------------------- */

static void members_free(struct members *m)
{
	if (m != NULL)
		mk_free(m->set.v);
	mk_free(m);
}

struct members *members_take(struct mk_inst *i, struct mk_store *st)
{
	const struct conf *c = mk_inst_conf(i);
	struct members *m = atomic_exchange(&kept, NULL);

	if (m != NULL && m->conf == c && mk_now_usec() < m->until)
		return m;
	members_free(m);
	return members_read(i, st, c);
}

void members_keep(struct members *m)
{
	members_free(atomic_exchange(&kept, m));
}

bool members_has(const struct members *m, const char *dn, struct mk_str name, struct mk_str primary_group)
{
	return hashes_find(&m->set, m->by_name ? mk_hash_bytes(name.p, name.n) : hash_of_dn(dn)) != NULL ||
		(primary_group.n != 0 &&
			hashes_find(&m->set, mk_hash_bytes(primary_group.p, primary_group.n)) != NULL);
}
