/*
 * blocking/rules.c - a user's lists, compiled for matching (XEP-0016 2)
 *
 * A rule for an address has a hash of its localpart and domain. So a list of a thousand blocked
 * addresses costs a thousand comparisons of numbers.
 */
#include "rules.h"

#include <stdlib.h>

#include <meerkat/array.h>
#include <meerkat/cache.h>
#include <meerkat/hash.h>
#include <meerkat/svc/roster.h>

#include "../lib/elements/elements.h"
#include "document.h"

enum rule_type { RULE_EVERYBODY, RULE_ADDRESS, RULE_GROUP, RULE_SUBSCRIPTION };
struct rule {
	struct mk_jid *jid;            /* ref                                   */
	const char *group;
	uint32_t hash;
	uint8_t type, subscription, what;
	bool denies;
	bool blocks;                   /* it is an item of the block list       */
};
struct list {
	struct list *next;
	const char *name;
	struct rule *rule;
	uint32_t n;
};
struct contact {
	const char *address;
	const char *const *groups;
	uint32_t groups_n, subscription;
};
struct lists {
	struct mk_arena *arena;        /* holds all of it but contact           */
	struct list *first, *dflt;
	struct contact *contact;       /* sorted                                */
	uint32_t contacts_n;
	bool needs_contacts;
};

/* ---- making ---------------------------------------------------------------------------- */

static uint32_t hash(struct mk_str local, struct mk_str domain)
{
	return mk_fnv32(mk_fnv32(mk_fnv32(MK_FNV32_INIT, local), MK_STR("@")), domain);
}

static uint8_t what_of(const struct mk_elem *item)
{
	static const struct { const char *name; uint8_t what; } kind[] = {
		{ "message", MK_BLOCKING_MESSAGE_IN }, { "iq", MK_BLOCKING_IQ_IN },
		{ "presence-in", MK_BLOCKING_PRESENCE_IN }, { "presence-out", MK_BLOCKING_PRESENCE_OUT } };
	uint8_t what = 0;

	if (mk_elem_first(item) == NULL)
		return RULES_ALL;
	for (size_t k = 0; k < sizeof kind / sizeof kind[0]; k++)
		if (mk_elem_child(item, kind[k].name, NULL) != NULL)
			what |= kind[k].what;
	return what != 0 ? what : RULES_ALL;
}

static uint8_t subscription_of(const char *word)
{
	if (mk_streq(word, "both"))
		return MK_ROSTER_TO | MK_ROSTER_FROM;
	return mk_streq(word, "to") ? MK_ROSTER_TO : mk_streq(word, "from") ? MK_ROSTER_FROM : 0;
}

/* The rules of an earlier version of a list that have not been met yet. */
struct earlier { const struct rule *next, *end; };

/* The rule for this address among the next two, since one may have been removed; or NULL. */
static const struct rule *earlier_take(struct earlier *e, const char *address)
{
	for (const struct rule *r = e->next; r != e->end && r - e->next < 2; r++)
		if (r->jid != NULL && mk_streq(mk_jid_full(r->jid), address)) {
			e->next = r + 1;
			return r;
		}
	return NULL;
}

/* false: nobody can have stored such an address; the rule fits nothing. */
static bool rule_make(struct mk_arena *a, const struct mk_elem *item, struct earlier *earlier, struct rule *r)
{
	const char *type = mk_elem_attr(item, "type"), *value = mk_elem_attr(item, "value");

	*r = (struct rule){ .type = RULE_EVERYBODY, .denies = mk_streq(mk_elem_attr(item, "action"), "deny"),
		.what = what_of(item), .blocks = item_blocks(item) != NULL };
	if (mk_streq(type, "jid")) {
		const struct rule *same = earlier_take(earlier, value);

		r->type = RULE_ADDRESS;
		if (same != NULL)
			r->jid = mk_jid_ref(same->jid);
		else if (value == NULL || mk_jid_parsez(value, &r->jid) < 0)
			return false;
		r->hash = same != NULL ? same->hash : hash(mk_jid_local(r->jid), mk_jid_domain(r->jid));
	} else if (mk_streq(type, "group")) {
		r->type = RULE_GROUP;
		r->group = mk_arena_strdup(a, value != NULL ? value : "");
	} else if (mk_streq(type, "subscription")) {
		r->type = RULE_SUBSCRIPTION;
		r->subscription = subscription_of(value);
	}
	return true;
}

static struct list *list_make(struct lists *l, const struct mk_elem *e, const struct list *before)
{
	struct earlier earlier = { 0 };
	struct list *list = mk_arena_alloc(l->arena, sizeof *list);
	size_t n = count_children(e);

	if (before != NULL)
		earlier = (struct earlier){ before->rule, before->rule + before->n };
	list->name = mk_arena_strdup(l->arena, mk_elem_attr(e, "name"));
	list->rule = mk_arena_alloc(l->arena, (n + 1) * sizeof *list->rule);
	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c)) {
		struct rule *r = &list->rule[list->n];
		if (!rule_make(l->arena, c, &earlier, r))
			continue;
		l->needs_contacts |= r->type == RULE_GROUP || r->type == RULE_SUBSCRIPTION;
		list->n++;
	}
	return list;
}

struct lists *lists_new(const struct mk_elem *document, const struct lists *earlier)
{
	const char *dflt = document_default(document);
	struct list **end;
	struct lists *l;

	if (mk_elem_child(document, "list", NULL) == NULL)
		return NULL;
	l = mk_alloc(sizeof *l);
	l->arena = mk_arena_new();
	end = &l->first;
	for (const struct mk_elem *c = mk_elem_first(document); c != NULL; c = mk_elem_next(c)) {
		if (!mk_elem_is(c, "list", NULL) || mk_elem_attr(c, "name") == NULL)
			continue;
		*end = list_make(l, c, lists_in_force(earlier, mk_elem_attr(c, "name")));
		if (mk_streq((*end)->name, dflt))
			l->dflt = *end;
		end = &(*end)->next;
	}
	return l;
}

size_t lists_bytes(const struct lists *l)
{
	return l != NULL ? sizeof *l + mk_arena_bytes(l->arena) + l->contacts_n * sizeof *l->contact : 0;
}

void lists_free(struct lists **lp)
{
	struct lists *l = *lp;

	*lp = NULL;
	if (l == NULL)
		return;
	for (struct list *list = l->first; list != NULL; list = list->next)
		for (uint32_t k = 0; k < list->n; k++)
			mk_jid_unref(&list->rule[k].jid);
	mk_free(l->contact);
	mk_arena_free(&l->arena);
	mk_free(l);
}

/* ---- contacts --------------------------------------------------------------------------- */

bool lists_need_contacts(const struct lists *l) { return l != NULL && l->needs_contacts; }

void lists_add_contact(struct lists *l, const char *contact, uint32_t subscription,
	const char *const *groups, uint32_t groups_n)
{
	const char **copy = mk_arena_alloc(l->arena, (groups_n + 1) * sizeof *copy);

	MK_GROW(l->contact, l->contacts_n + 1);
	for (uint32_t k = 0; k < groups_n; k++)
		copy[k] = mk_arena_strdup(l->arena, groups[k]);
	l->contact[l->contacts_n++] = (struct contact){ mk_arena_strdup(l->arena, contact), copy,
		groups_n, subscription & (MK_ROSTER_TO | MK_ROSTER_FROM) };
}

static int contact_order(const void *a, const void *b)
{
	return strcmp(((const struct contact *)a)->address, ((const struct contact *)b)->address);
}

void lists_sort_contacts(struct lists *l)
{
	if (l->contacts_n != 0)
		qsort(l->contact, l->contacts_n, sizeof *l->contact, contact_order);
}

static int bare_order(const void *key, const void *contact)
{
	struct mk_str bare = mk_jid_bare(key);
	const char *address = ((const struct contact *)contact)->address;
	int o = strncmp(bare.p, address, bare.n);

	return o != 0 ? o : address[bare.n] == '\0' ? 0 : -1;
}

/* ---- comparing -------------------------------------------------------------------------- */

static uint64_t list_hash(const struct list *list)
{
	uint64_t h = mk_fnv64(MK_FNV64_INIT, mk_strz(list->name));

	for (const struct rule *r = list->rule; r < list->rule + list->n; r++) {
		h = mk_fnv64(h, mk_strz(r->jid != NULL ? mk_jid_full(r->jid) : r->group));
		h = mk_fnv64_step(mk_fnv64_step(h, r->type), r->subscription);
		h = mk_fnv64_step(mk_fnv64_step(h, r->what), r->denies);
	}
	return h | 1;
}

uint64_t lists_hash(const struct lists *l)
{
	uint64_t h = 0;

	for (const struct list *list = l != NULL ? l->first : NULL; list != NULL; list = list->next)
		h = mk_fnv64_step(mk_fnv64_step(h, list_hash(list)), list == l->dflt);
	return h;
}

uint64_t lists_hash_of(const struct lists *l, const char *name)
{
	for (const struct list *list = l != NULL ? l->first : NULL; list != NULL; list = list->next)
		if (strcmp(list->name, name) == 0)
			return list_hash(list);
	return 0;
}

void lists_each(const struct lists *l, void (*fn)(const char *name, uint64_t hash, void *arg), void *arg)
{
	for (const struct list *list = l != NULL ? l->first : NULL; list != NULL; list = list->next)
		fn(list->name, list_hash(list), arg);
}

const char *lists_default(const struct lists *l)
{
	return l != NULL && l->dflt != NULL ? l->dflt->name : NULL;
}

void lists_each_blocked(const struct lists *l, void (*fn)(const char *jid, void *arg), void *arg)
{
	for (uint32_t k = 0; l != NULL && l->dflt != NULL && k < l->dflt->n; k++)
		if (l->dflt->rule[k].blocks)
			fn(mk_jid_full(l->dflt->rule[k].jid), arg);
}

/* ---- asking ----------------------------------------------------------------------------- */

const struct list *lists_in_force(const struct lists *l, const char *active)
{
	if (l == NULL)
		return NULL;
	for (const struct list *list = active != NULL ? l->first : NULL; list != NULL; list = list->next)
		if (strcmp(list->name, active) == 0)
			return list;
	return l->dflt;
}

struct who {
	const struct mk_jid *jid;
	uint32_t bare, domain;         /* hashes                                */
	const struct contact *contact; /* NULL: none, or nobody needs to know   */
};

/* 2.1: a part that the rule does not have may be anything. */
static bool is_address(const struct rule *r, const struct who *w)
{
	struct mk_str resource;

	if (r->hash != w->bare && r->hash != w->domain)
		return false;
	if (!mk_str_eq(mk_jid_domain(r->jid), mk_jid_domain(w->jid)))
		return false;
	if (mk_jid_local(r->jid).n != 0 && !mk_str_eq(mk_jid_local(r->jid), mk_jid_local(w->jid)))
		return false;
	resource = mk_jid_resource(r->jid);
	return resource.n == 0 || mk_str_eq(resource, mk_jid_resource(w->jid));
}

static bool is_in_group(const struct contact *c, const char *group)
{
	for (uint32_t k = 0; c != NULL && k < c->groups_n; k++)
		if (strcmp(c->groups[k], group) == 0)
			return true;
	return false;
}

static bool fits(const struct rule *r, const struct who *w)
{
	switch (r->type) {
	case RULE_ADDRESS:
		return is_address(r, w);
	case RULE_GROUP:
		return is_in_group(w->contact, r->group);
	case RULE_SUBSCRIPTION:
		return r->subscription == (w->contact != NULL ? w->contact->subscription : 0);
	default:
		return true;
	}
}

bool list_allows(const struct lists *l, const struct list *list, const struct mk_jid *other,
	uint32_t what)
{
	struct who w = { .jid = other };

	if (list == NULL)
		return true;
	w.bare = hash(mk_jid_local(other), mk_jid_domain(other));
	w.domain = hash(MK_STR_NONE, mk_jid_domain(other));
	if (l->contacts_n != 0)
		w.contact = bsearch(other, l->contact, l->contacts_n, sizeof *l->contact, bare_order);
	for (uint32_t k = 0; k < list->n; k++)
		if ((list->rule[k].what & what) && fits(&list->rule[k], &w))
			return !list->rule[k].denies;
	return true;
}
