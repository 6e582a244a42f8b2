/*
 * muc-light/affs.c - see affs.h
 */
#include "affs.h"

#include <stdlib.h>

#include <meerkat/array.h>

#include "../lib/text/order.h"

static const char *const names[] = { "none", "member", "owner" };

const char *aff_name(enum aff a) { return names[a]; }

bool aff_parse(struct mk_str name, enum aff *out)
{
	for (int k = AFF_NONE; k <= AFF_OWNER; k++)
		if (mk_str_eqz(name, names[k])) {
			*out = (enum aff)k;
			return true;
		}
	return false;
}

/* ---- lists --------------------------------------------------------------------------- */

void affs_add(struct affs *l, const struct mk_jid *bare, enum aff is, int64_t since)
{
	MK_PUSH(l->v, l->n) = (struct occupant){ .jid = mk_jid_ref(bare), .since = since, .is = (uint8_t)is };
}

void affs_copy(struct affs *to, const struct affs *l)
{
	*to = (struct affs){ .v = mk_alloc((l->n + 1) * sizeof *to->v), .n = l->n };
	for (uint32_t k = 0; k < l->n; k++) {
		to->v[k] = l->v[k];
		to->v[k].jid = mk_jid_ref(l->v[k].jid);
	}
}

void affs_remove(struct affs *l, uint32_t at)
{
	mk_jid_unref(&l->v[at].jid);
	l->n--;
	memmove(&l->v[at], &l->v[at + 1], (l->n - at) * sizeof *l->v);
}

void affs_clear(struct affs *l)
{
	for (uint32_t k = 0; k < l->n; k++)
		mk_jid_unref(&l->v[k].jid);
	mk_free(l->v);
	*l = (struct affs){ 0 };
}

static int by_address(const void *a, const void *b)
{
	const struct occupant *x = a, *y = b;

	return strcmp(mk_jid_full(x->jid), mk_jid_full(y->jid));
}

void affs_sort(struct affs *l)
{
	if (l->n > 1)
		qsort(l->v, l->n, sizeof *l->v, by_address);
}

struct occupant *affs_find(const struct affs *l, const struct mk_jid *bare)
{
	struct mk_str address = mk_jid_bare(bare);
	uint32_t from = 0, to = l->n;

	while (from < to) {
		uint32_t middle = from + (to - from) / 2;
		int order = str_order(address, mk_jid_bare(l->v[middle].jid));
		if (order == 0)
			return &l->v[middle];
		if (order < 0)
			to = middle;
		else
			from = middle + 1;
	}
	return NULL;
}

enum aff affs_of(const struct affs *l, const struct mk_jid *bare)
{
	const struct occupant *a = affs_find(l, bare);

	return a != NULL ? (enum aff)a->is : AFF_NONE;
}

/* ---- changes ------------------------------------------------------------------------- */

const char *affs_compare(const struct affs *now, struct affs *changes)
{
	affs_sort(changes);
	for (uint32_t k = 0; k < changes->n; k++) {
		struct occupant *c = &changes->v[k];
		if (k > 0 && mk_jid_eq(c->jid, c[-1].jid))
			return "The request names one user more than once";
		c->was = (uint8_t)affs_of(now, c->jid);
		if (c->was == c->is)
			return "The request would change nothing";
	}
	return NULL;
}

static uint32_t owners(const struct affs *l)
{
	uint32_t n = 0;

	for (uint32_t k = 0; k < l->n; k++)
		n += l->v[k].is == AFF_OWNER;
	return n;
}

/* A change that follows from the others. */
static void add_change(struct affs *changes, const struct occupant *of, enum aff is)
{
	affs_add(changes, of->jid, is, of->since);
	changes->v[changes->n - 1].was = of->is;
	affs_sort(changes);
}

static void demote_others(const struct affs *now, struct affs *changes)
{
	for (uint32_t k = 0; k < now->n; k++)
		if (now->v[k].is == AFF_OWNER && affs_find(changes, now->v[k].jid) == NULL)
			add_change(changes, &now->v[k], AFF_MEMBER);
}

static void apply(const struct affs *now, const struct affs *changes, int64_t version,
	struct affs *after)
{
	for (uint32_t k = 0; k < now->n; k++) {
		const struct occupant *c = affs_find(changes, now->v[k].jid);
		enum aff is = c != NULL ? (enum aff)c->is : (enum aff)now->v[k].is;
		if (is != AFF_NONE)
			affs_add(after, now->v[k].jid, is, now->v[k].since);
	}
	for (uint32_t k = 0; k < changes->n; k++)
		if (changes->v[k].was == AFF_NONE && changes->v[k].is != AFF_NONE)
			affs_add(after, changes->v[k].jid, (enum aff)changes->v[k].is, version);
	affs_sort(after);
}

/* Existing members rank first, then new ones, then former owners. */
static int rank(const struct affs *now, const struct occupant *a)
{
	enum aff was = affs_of(now, a->jid);

	return was == AFF_MEMBER ? 0 : was == AFF_NONE ? 1 : 2;
}

static void promote(const struct affs *now, struct affs *changes, struct affs *after)
{
	struct occupant *heir = &after->v[0], *change;

	for (uint32_t k = 1; k < after->n; k++) {
		struct occupant *a = &after->v[k];
		int order = rank(now, a) - rank(now, heir);
		if (order < 0 || (order == 0 && a->since < heir->since))
			heir = a;
	}
	change = affs_find(changes, heir->jid);
	if (change == NULL)
		add_change(changes, heir, AFF_OWNER);
	else if (change->was == AFF_OWNER)
		affs_remove(changes, (uint32_t)(change - changes->v));
	else
		change->is = AFF_OWNER;
	heir->is = AFF_OWNER;
}

const char *affs_settle(const struct affs *now, struct affs *changes, const struct aff_rules *r,
	int64_t version, struct affs *after)
{
	uint32_t named = owners(changes);

	if (named != 0 && r->equal)
		return "Nobody is an owner here";
	if (named > 1 && !r->several_owners)
		return "A room has one owner only";
	if (named == 1 && !r->several_owners)
		demote_others(now, changes);
	apply(now, changes, version, after);
	if (after->n > r->most && after->n > now->n)
		return "occupant_limit_exceeded";
	if (after->n == 0 || owners(now) == 0 || owners(after) != 0)
		return NULL;
	if (!r->promotes)
		return "The room would be left without an owner";
	promote(now, changes, after);
	return NULL;
}
