/*
 * groups/index.c - all groups of all domains, in memory
 *
 * One index serves all instances, behind one lock. Readers get copies. A server without groups takes no lock
 * for a login or a roster.
 */
#include <meerkat/hash.h>
#include <meerkat/map.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "../lib/text/order.h"
#include "groups.h"

/* A set is a map of these. */
struct address { struct mk_map_item item; char text[]; };
struct entry {
	struct mk_map_item item;       /* in its domain, by name                */
	char *name, *title;
	uint32_t flags;
	int64_t created;
	struct mk_map members, rooms;  /* sets                                  */
	const char **in_order;         /* the texts of members, sorted; that saves each roster a sort */
	bool members_changed;          /* since index_take_changed              */
};
struct domain { struct mk_map_item item; char *name; struct mk_map groups; };

static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;
static struct mk_map domains;
static struct mk_map changed;          /* a set, for index_take_changed         */
static _Atomic uint32_t group_count;

/* ---- sets ------------------------------------------------------------------------------------ */

static struct mk_str key_of(const struct mk_map_node *n) { return ((const struct mk_map_item *)n)->key; }

static void set_add(struct mk_map *set, struct mk_str text)
{
	struct address *x;

	if (text.n == 0 || mk_map_get(set, text) != NULL)
		return;
	x = mk_alloc(sizeof *x + text.n + 1);
	memcpy(x->text, text.p, text.n);
	mk_map_add(set, &x->item, (struct mk_str){ x->text, text.n });
}

static void set_clear(struct mk_map *set)
{
	MK_MAP_EACH(n, set)
		mk_free(n);
	mk_map_fini(set);
}

static struct addresses set_copy(struct mk_arena *a, const struct mk_map *set)
{
	struct addresses list = { mk_arena_alloc(a, (set->count + 1) * sizeof *list.v), 0 };

	MK_MAP_EACH(n, set)
		list.v[list.n++] = mk_arena_strdup(a, key_of(n).p);
	qsort(list.v, list.n, sizeof *list.v, order_texts);
	return list;
}

bool addresses_have(struct addresses list, struct mk_str address)
{
	for (uint32_t k = 0; k < list.n; k++)
		if (mk_str_eqz(address, list.v[k]))
			return true;
	return false;
}

/* ---- reading --------------------------------------------------------------------------------- */

static const struct mk_map *groups_of(struct mk_str domain)
{
	static const struct mk_map none;
	const struct domain *d = MK_MAP_GET(&domains, domain, struct domain, item);

	return d != NULL ? &d->groups : &none;
}

static struct entry *find(struct group_id id)
{
	return MK_MAP_GET(groups_of(id.domain), mk_strz(id.name), struct entry, item);
}

static bool has_member(const struct entry *e, const struct mk_jid *user)
{
	return mk_map_get(&e->members, mk_jid_bare(user)) != NULL;
}

/* The number of members that come before this address. */
static uint32_t place_of(const struct entry *e, struct mk_str address)
{
	uint32_t low = 0;

	for (uint32_t high = e->members.count; low < high;) {
		const uint32_t mid = low + (high - low) / 2;

		if (str_order(mk_strz(e->in_order[mid]), address) < 0)
			low = mid + 1;
		else
			high = mid;
	}
	return low;
}

static struct group copy_of(struct mk_arena *a, struct mk_str domain, const struct entry *e)
{
	domain.p = mk_arena_strndup(a, domain.p, domain.n);
	return (struct group){ .id = { domain, mk_arena_strdup(a, e->name) },
		.title = mk_arena_strdup(a, e->title), .flags = e->flags, .created = e->created,
		.members.n = e->members.count, .rooms = set_copy(a, &e->rooms) };
}

bool index_get(struct mk_arena *a, struct group_id id, bool with_members, struct group *out)
{
	const struct entry *e;

	pthread_rwlock_rdlock(&lock);
	e = find(id);
	if (e != NULL)
		*out = copy_of(a, id.domain, e);
	if (e != NULL && with_members)
		out->members = set_copy(a, &e->members);
	pthread_rwlock_unlock(&lock);
	return e != NULL;
}

static void add_groups(struct mk_arena *a, struct mk_str domain, const struct mk_jid *user, struct groups *to)
{
	const struct mk_map *groups = groups_of(domain);

	MK_MAP_EACH(n, groups) {
		const struct entry *e = (const struct entry *)n;

		if (user == NULL || (e->flags & GROUP_EVERYBODY) || has_member(e, user))
			to->v[to->n++] = copy_of(a, domain, e);
	}
}

static int by_name(const void *a, const void *b)
{
	return strcmp(((const struct group *)a)->id.name, ((const struct group *)b)->id.name);
}

static struct groups list_groups(struct mk_arena *a, struct mk_str domain, const struct mk_jid *user)
{
	struct groups list = { 0 };

	if (group_count == 0)
		return list;
	pthread_rwlock_rdlock(&lock);
	list.v = mk_arena_alloc(a,
		((domain.n != 0 ? groups_of(domain)->count : group_count) + 1) * sizeof *list.v);
	if (domain.n != 0)
		add_groups(a, domain, user, &list);
	else
		MK_MAP_EACH(n, &domains)
			add_groups(a, key_of(n), NULL, &list);
	pthread_rwlock_unlock(&lock);
	qsort(list.v, list.n, sizeof *list.v, by_name);
	return list;
}

struct groups index_list(struct mk_arena *a, struct mk_str domain) { return list_groups(a, domain, NULL); }

struct groups index_list_for(struct mk_arena *a, const struct mk_jid *user)
{
	return list_groups(a, mk_jid_domain(user), user);
}

bool index_has_member(struct group_id id, struct mk_str address)
{
	const struct entry *e;
	bool has;

	pthread_rwlock_rdlock(&lock);
	e = find(id);
	has = e != NULL && mk_map_get(&e->members, address) != NULL;
	pthread_rwlock_unlock(&lock);
	return has;
}

static uint64_t set_digest(const struct mk_map *set)
{
	uint64_t sum = 0;

	/* The shift keeps the differences of similar addresses from cancelling out in the sum. */
	MK_MAP_EACH(n, set) {
		const uint64_t h = mk_fnv64(MK_FNV64_INIT, key_of(n));

		sum += mk_fnv64_step(h ^ h >> 29, h >> 32);
	}
	return sum;
}

int64_t index_digest(struct group_id id)
{
	const struct entry *e;
	uint64_t h = 0;

	pthread_rwlock_rdlock(&lock);
	e = find(id);
	if (e != NULL) {
		h = mk_fnv64_step(mk_fnv64(MK_FNV64_INIT, mk_strz(e->title)), (uint64_t)e->created);
		h = mk_fnv64_step(mk_fnv64_step(h, set_digest(&e->members)), set_digest(&e->rooms)) >> 1 | 1;
	}
	pthread_rwlock_unlock(&lock);
	return (int64_t)h;
}

bool index_is_member_of_any(const struct mk_jid *user)
{
	const struct mk_map *groups;
	bool is = false;

	if (group_count == 0)
		return false;
	pthread_rwlock_rdlock(&lock);
	groups = groups_of(mk_jid_domain(user));
	MK_MAP_EACH(n, groups)
		is = is || has_member((const struct entry *)n, user);
	pthread_rwlock_unlock(&lock);
	return is;
}

/* The roster merges the items of a contact who is in several of the user's groups. */
int index_contacts(struct mk_inst *, struct mk_store *, const struct mk_jid *user,
	const struct mk_jid *contact, void (*fn)(const struct mk_roster_item *item, void *arg), void *arg)
{
	const struct mk_map *groups;

	if (group_count == 0)
		return 0;
	pthread_rwlock_rdlock(&lock);
	groups = groups_of(mk_jid_domain(user));
	MK_MAP_EACH(n, groups) {
		const struct entry *e = (const struct entry *)n;
		const struct mk_map_item *own = mk_map_get(&e->members, mk_jid_bare(user));
		const char *title = e->title;

		if (own == NULL || (contact != NULL && !has_member(e, contact)))
			continue;
		const uint32_t first = contact != NULL ? place_of(e, mk_jid_bare(contact)) : 0;

		for (uint32_t k = first; k < (contact != NULL ? first + 1 : e->members.count); k++)
			if (e->in_order[k] != own->key.p)
				fn(&(struct mk_roster_item){ .contact = e->in_order[k], .groups = &title,
					.groups_n = 1, .flags = MK_ROSTER_TO | MK_ROSTER_FROM }, arg);
	}
	pthread_rwlock_unlock(&lock);
	return 0;
}

/* ---- changing -------------------------------------------------------------------------------- */

static void mark_members(const struct entry *e)
{
	MK_MAP_EACH(n, &e->members)
		set_add(&changed, key_of(n));
}

static void remove_entry(struct domain *d, struct entry *e)
{
	mk_map_remove(&d->groups, &e->item.node);
	group_count--;
	set_clear(&e->members);
	set_clear(&e->rooms);
	mk_free(e->in_order);
	mk_free(e->name);
	mk_free(e->title);
	mk_free(e);
	if (d->groups.count != 0)
		return;
	mk_map_remove(&domains, &d->item.node);
	mk_map_fini(&d->groups);
	mk_free(d->name);
	mk_free(d);
}

static struct entry *add_entry(struct group_id id)
{
	struct domain *d = MK_MAP_GET(&domains, id.domain, struct domain, item);
	struct entry *e = mk_alloc(sizeof *e);

	if (d == NULL) {
		d = mk_alloc(sizeof *d);
		d->name = mk_strndup(id.domain.p, id.domain.n);
		mk_map_add(&domains, &d->item, mk_strz(d->name));
	}
	e->name = mk_strdup(id.name);
	mk_map_add(&d->groups, &e->item, mk_strz(e->name));
	group_count++;
	return e;
}

/* Notes that the account has joined or left. */
static void mark_member(struct entry *e, struct mk_str address)
{
	set_add(&changed, address);
	e->members_changed = true;
}

static void mark_difference(struct entry *e, const struct mk_map *set, const struct mk_map *without)
{
	MK_MAP_EACH(n, set)
		if (mk_map_get(without, key_of(n)) == NULL)
			mark_member(e, key_of(n));
}

static void replace_members(struct entry *e, struct addresses list)
{
	struct mk_map members = { 0 };

	for (uint32_t k = 0; k < list.n; k++)
		set_add(&members, mk_strz(list.v[k]));
	mark_difference(e, &members, &e->members);
	mark_difference(e, &e->members, &members);
	set_clear(&e->members);
	e->members = members;
	e->in_order = mk_realloc(e->in_order, (members.count + 1) * sizeof *e->in_order);
	uint32_t k = 0;

	MK_MAP_EACH(n, &members)
		e->in_order[k++] = key_of(n).p;
	qsort(e->in_order, k, sizeof *e->in_order, order_texts);
}

static void update_entry(struct entry *e, const struct group *g)
{
	if (!mk_streq(e->title, g->title))
		mark_members(e);
	mk_free(e->title);
	e->title = mk_strdup(g->title);
	e->flags = g->flags;
	e->created = g->created;
	set_clear(&e->rooms);
	for (uint32_t k = 0; k < g->rooms.n; k++)
		set_add(&e->rooms, mk_strz(g->rooms.v[k]));
	replace_members(e, g->members);
}

void index_put(struct group_id id, const struct group *g)
{
	struct entry *e;

	pthread_rwlock_wrlock(&lock);
	e = find(id);
	if (g != NULL) {
		update_entry(e != NULL ? e : add_entry(id), g);
	} else if (e != NULL) {
		mark_members(e);
		remove_entry(MK_MAP_GET(&domains, id.domain, struct domain, item), e);
	}
	pthread_rwlock_unlock(&lock);
}

void index_put_member(struct group_id id, const char *address, bool is_member)
{
	struct mk_map_item *old;
	struct entry *e;

	pthread_rwlock_wrlock(&lock);
	e = find(id);
	old = e != NULL ? mk_map_get(&e->members, mk_strz(address)) : NULL;
	const uint32_t at = e != NULL ? place_of(e, mk_strz(address)) : 0;

	if (e != NULL && old == NULL && is_member && *address != '\0') {
		e->in_order = mk_realloc(e->in_order, (e->members.count + 1) * sizeof *e->in_order);
		memmove(e->in_order + at + 1, e->in_order + at,
			(e->members.count - at) * sizeof *e->in_order);
		set_add(&e->members, mk_strz(address));
		e->in_order[at] = mk_map_get(&e->members, mk_strz(address))->key.p;
		mark_member(e, mk_strz(address));
	} else if (old != NULL && !is_member) {
		mark_member(e, mk_strz(address));
		mk_map_remove(&e->members, &old->node);
		memmove(e->in_order + at, e->in_order + at + 1,
			(e->members.count - at) * sizeof *e->in_order);
		mk_free(old);
	}
	pthread_rwlock_unlock(&lock);
}

void index_mark_changed(const char *address)
{
	pthread_rwlock_wrlock(&lock);
	set_add(&changed, mk_strz(address));
	pthread_rwlock_unlock(&lock);
}

bool index_has_changed(void)
{
	bool has;

	pthread_rwlock_rdlock(&lock);
	has = changed.count != 0;
	pthread_rwlock_unlock(&lock);
	return has;
}

static void take_others(const struct domain *d, struct mk_map *others)
{
	MK_MAP_EACH(n, &d->groups) {
		struct entry *e = (struct entry *)n;

		if (!e->members_changed)
			continue;
		e->members_changed = false;
		MK_MAP_EACH(m, &e->members)
			if (mk_map_get(&changed, key_of(m)) == NULL)
				set_add(others, key_of(m));
	}
}

struct changed index_take_changed(struct mk_arena *a)
{
	struct mk_map others = { 0 };
	struct changed taken;

	pthread_rwlock_wrlock(&lock);
	MK_MAP_EACH(n, &domains)
		take_others((const struct domain *)n, &others);
	taken.accounts = set_copy(a, &changed);
	set_clear(&changed);
	pthread_rwlock_unlock(&lock);
	taken.others = set_copy(a, &others);
	set_clear(&others);
	return taken;
}

void index_clear(void)
{
	struct domain *d;

	while ((d = (struct domain *)mk_map_next(&domains, NULL)) != NULL)
		remove_entry(d, (struct entry *)mk_map_next(&d->groups, NULL));
	mk_map_fini(&domains);
	set_clear(&changed);
}
