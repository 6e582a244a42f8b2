/*
 * blocking/document.c - a user's lists as clients read and write them, and as they are stored
 */
#include "document.h"

#include <stdlib.h>

#include "../lib/elements/elements.h"

struct mk_elem *document_new(struct mk_arena *a) { return mk_elem_new(a, "query", NS_PRIVACY); }

struct mk_elem *document_list(const struct mk_elem *d, const char *name)
{
	struct mk_elem *c = name != NULL ? mk_elem_first(d) : NULL;

	while (c != NULL && !(mk_elem_is(c, "list", NULL) && mk_streq(mk_elem_attr(c, "name"), name)))
		c = mk_elem_next(c);
	return c;
}

const char *document_default(const struct mk_elem *d)
{
	const struct mk_elem *e = mk_elem_child(d, "default", NULL);

	return e != NULL ? mk_elem_attr(e, "name") : NULL;
}

void document_set_default(struct mk_elem *d, const char *name)
{
	struct mk_elem *e = mk_elem_child(d, "default", NULL);

	if (e != NULL)
		mk_elem_remove(d, e);
	if (name != NULL)
		mk_elem_set(mk_elem_add(d, "default", NULL), "name", name);
}

uint32_t document_count(const struct mk_elem *d)
{
	uint32_t n = 0;

	for (const struct mk_elem *l = mk_elem_first(d); l != NULL; l = mk_elem_next(l))
		n += count_children(l);
	return n;
}

static void remove_list(struct mk_elem *d, struct mk_elem *list)
{
	if (mk_streq(document_default(d), mk_elem_attr(list, "name")))
		document_set_default(d, NULL);
	mk_elem_remove(d, list);
}

/* ---- a client's list --------------------------------------------------------------------- */

struct place { const struct mk_elem *item; int64_t order; };

static int place_order(const void *a, const void *b)
{
	int64_t x = ((const struct place *)a)->order, y = ((const struct place *)b)->order;

	return (x > y) - (x < y);
}

static bool is_one_of(const char *word, const char *const *words)
{
	for (; *words != NULL; words++)
		if (mk_streq(word, *words))
			return true;
	return false;
}

/* 2.1: which values there are. */
static uint16_t value_check(const char *type, const char *value)
{
	static const char *const subscriptions[] = { "both", "to", "from", "none", NULL };

	if (type == NULL)
		return 0;
	if (value == NULL || *value == '\0')
		return MK_ERR_BAD_REQUEST;
	if (mk_streq(type, "group") || mk_streq(type, "jid"))
		return 0;
	return mk_streq(type, "subscription") && is_one_of(value, subscriptions) ? 0 : MK_ERR_BAD_REQUEST;
}

static uint16_t item_copy(struct mk_elem *list, const struct mk_elem *item)
{
	static const char *const actions[] = { "allow", "deny", NULL };
	static const char *const kinds[] = { "message", "iq", "presence-in", "presence-out", NULL };
	const char *type = mk_elem_attr(item, "type"), *value = mk_elem_attr(item, "value");
	uint16_t error = value_check(type, value);
	struct mk_elem *copy = mk_elem_add(list, "item", NULL);
	struct mk_jid *jid = NULL;

	if (error != 0 || !is_one_of(mk_elem_attr(item, "action"), actions))
		return MK_ERR_BAD_REQUEST;
	if (mk_streq(type, "jid") && mk_jid_parsez(value, &jid) < 0)
		return MK_ERR_JID_MALFORMED;
	mk_elem_set(copy, "type", type);
	if (type != NULL)
		mk_elem_set(copy, "value", jid != NULL ? mk_jid_full(jid) : value);
	mk_jid_unref(&jid);
	mk_elem_set(copy, "action", mk_elem_attr(item, "action"));
	mk_elem_set(copy, "order", mk_elem_attr(item, "order"));
	for (const struct mk_elem *c = mk_elem_first(item); c != NULL; c = mk_elem_next(c)) {
		if (!is_one_of(mk_elem_name(c), kinds))
			return MK_ERR_BAD_REQUEST;
		mk_elem_add(copy, mk_elem_name(c), NULL);
	}
	return 0;
}

uint16_t document_put(struct mk_arena *a, struct mk_elem *d, const struct mk_elem *list)
{
	const char *name = mk_elem_attr(list, "name");
	struct mk_elem *old = document_list(d, name), *made;
	struct place *v;
	uint16_t error;
	size_t n = count_children(list), at = 0;

	if (name == NULL || *name == '\0')
		return MK_ERR_BAD_REQUEST;
	if (n == 0) {
		if (old == NULL)
			return MK_ERR_ITEM_NOT_FOUND;
		remove_list(d, old);
		return 0;
	}
	v = mk_arena_alloc(a, n * sizeof *v);
	for (const struct mk_elem *c = mk_elem_first(list); c != NULL; c = mk_elem_next(c), at++) {
		v[at].item = c;
		if (!mk_elem_is(c, "item", NULL) ||
		    mk_parse_int(mk_strz(mk_elem_attr(c, "order")), 0, UINT32_MAX, &v[at].order) < 0)
			return MK_ERR_BAD_REQUEST;
	}
	qsort(v, n, sizeof *v, place_order);
	made = mk_elem_new(a, "list", NS_PRIVACY);
	mk_elem_set(made, "name", name);
	for (size_t k = 0; k < n; k++) {
		if (k != 0 && v[k].order == v[k - 1].order)
			return MK_ERR_BAD_REQUEST;
		error = item_copy(made, v[k].item);
		if (error != 0)
			return error;
	}
	if (old != NULL)
		mk_elem_remove(d, old);
	mk_elem_adopt(d, made);
	return 0;
}

/* ---- the block list ---------------------------------------------------------------------- */

const char *item_blocks(const struct mk_elem *item)
{
	return mk_streq(mk_elem_attr(item, "type"), "jid") &&
	       mk_streq(mk_elem_attr(item, "action"), "deny") && mk_elem_first(item) == NULL
		? mk_elem_attr(item, "value") : NULL;
}

bool addresses_have(const struct addresses *a, const char *jid)
{
	return mk_map_get(&a->map, mk_strz(jid)) != NULL;
}

bool addresses_add(struct addresses *a, const char *jid)
{
	if (addresses_have(a, jid))
		return false;
	mk_map_add(&a->map, mk_arena_alloc(a->arena, sizeof(struct mk_map_item)), mk_strz(jid));
	return true;
}

static void addresses_add_list(struct addresses *a, const struct mk_elem *list)
{
	for (const struct mk_elem *c = list != NULL ? mk_elem_first(list) : NULL; c != NULL;
	     c = mk_elem_next(c)) {
		const char *jid = item_blocks(c);
		if (jid != NULL)
			addresses_add(a, jid);
	}
}

void addresses_fini(struct addresses *a) { mk_map_fini(&a->map); }

void document_each_blocked(const struct mk_elem *d, void (*fn)(const char *jid, void *arg), void *arg)
{
	const struct mk_elem *list = document_list(d, document_default(d));
	const struct mk_elem *c = list != NULL ? mk_elem_first(list) : NULL;

	for (; c != NULL; c = mk_elem_next(c))
		if (item_blocks(c) != NULL)
			fn(item_blocks(c), arg);
}

void document_block(struct mk_arena *a, struct mk_elem *d, const char *const *jid, uint32_t n)
{
	const char *name = document_default(d) != NULL ? document_default(d) : BLOCKING_LIST;
	struct mk_elem *old = document_list(d, name), *list = mk_elem_new(a, "list", NS_PRIVACY);
	struct addresses blocked = { .arena = a };
	int64_t order = 1;

	mk_elem_set(list, "name", name);
	addresses_add_list(&blocked, old);
	for (uint32_t k = 0; k < n; k++) {
		struct mk_elem *item;
		if (!addresses_add(&blocked, jid[k]))
			continue;
		item = mk_elem_add(list, "item", NULL);
		mk_elem_set(item, "type", "jid");
		mk_elem_set(item, "value", jid[k]);
		mk_elem_set(item, "action", "deny");
	}
	addresses_fini(&blocked);
	while (old != NULL && mk_elem_first(old) != NULL) {
		struct mk_elem *item = mk_elem_first(old);
		mk_elem_remove(old, item);
		mk_elem_adopt(list, item);
	}
	for (struct mk_elem *c = mk_elem_first(list); c != NULL; c = mk_elem_next(c))
		mk_elem_set_int(c, "order", order++);
	if (old != NULL)
		mk_elem_remove(d, old);
	mk_elem_adopt(d, list);
	document_set_default(d, name);
}

void document_unblock(struct mk_elem *d, const char *const *jid, uint32_t n)
{
	struct mk_elem *list = document_list(d, document_default(d));
	struct addresses meant = { 0 };

	if (list == NULL)
		return;
	meant.arena = mk_arena_new();
	for (uint32_t k = 0; k < n; k++)
		addresses_add(&meant, jid[k]);
	for (struct mk_elem *c = mk_elem_first(list), *next; c != NULL; c = next) {
		const char *blocked = item_blocks(c);
		next = mk_elem_next(c);
		if (blocked != NULL && (n == 0 || addresses_have(&meant, blocked)))
			mk_elem_remove(list, c);
	}
	addresses_fini(&meant);
	mk_arena_free(&meant.arena);
	if (mk_elem_first(list) == NULL)
		remove_list(d, list);
}
