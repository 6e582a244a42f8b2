/*
 * meerkat/map.h - an intrusive hash table
 *
 * An element contains its node and keeps its own key. The map owns only its slots, and grows and
 * shrinks by itself. One thread at a time. For keys that are strings or bytes:
 *
 *	struct room { struct mk_map_item item; char *name; };
 *	struct mk_map rooms = { 0 };
 *
 *	mk_map_add(&rooms, &r->item, mk_strz(r->name));
 *	r = MK_MAP_GET(&rooms, MK_STR("lobby"), struct room, item);
 *	mk_map_remove(&rooms, &r->item.node);
 *	mk_map_fini(&rooms);
 *
 * The layouts of these structs never change, so they have no size field.
 */
#ifndef MK_MAP_H
#define MK_MAP_H

#include <meerkat/hash.h>
#include <meerkat/list.h>

MK_BEGIN_DECLS

struct mk_map_node { struct mk_map_node *next; uint64_t hash; };
typedef bool mk_map_eq_fn(const struct mk_map_node *n, const void *key, size_t key_n);

/* A plugin may read count. The other fields are private. */
struct mk_map {
	struct mk_map_node **slot;     /* NULL until the first insert           */
	uint32_t mask, count;
	mk_map_eq_fn *eq;
	bool is_walked;                /* mk_map_each: no shrinking now         */
};

/* Frees the slots, not the elements. The map is empty afterwards, and can be used again. */
MK_API void mk_map_fini(struct mk_map *m);
/* n must be in m. */
MK_API void mk_map_remove(struct mk_map *m, struct mk_map_node *n);
/* Calls fn for each node, in no order, until it returns false. fn may remove and free the node that
 * it is given, but must not insert or remove others. */
MK_API void mk_map_each(struct mk_map *m, bool (*fn)(struct mk_map_node *n, void *arg), void *arg);
/* The node behind n (NULL: the first one), in no order, or NULL at the end. It does not write to m. */
MK_API struct mk_map_node *mk_map_next(const struct mk_map *m, const struct mk_map_node *n);
/* The body must not insert or remove. It may free n, if mk_map_fini follows the loop. */
#define MK_MAP_EACH(n, m) \
	for (struct mk_map_node *n = mk_map_next(m, NULL), *n##_next = NULL; \
	     n != NULL && (n##_next = mk_map_next(m, n), true); n = n##_next)

/* ---- keys that are bytes: a zeroed map is ready for use --------------------------- */

struct mk_map_item { struct mk_map_node node; struct mk_str key; };

/* The key must not be in m yet. It is not copied: its bytes must stay while the item is in m. */
MK_API void mk_map_add(struct mk_map *m, struct mk_map_item *item, struct mk_str key);
/* NULL if the key is not in m. */
MK_API struct mk_map_item *mk_map_get(const struct mk_map *m, struct mk_str key);
/* The same, but gives the element of that type whose member is the item. */
#define MK_MAP_GET(m, key, type, member) \
	((type *)mk_map_element_(mk_map_get(m, key), offsetof(type, member)))
static inline void *mk_map_element_(struct mk_map_item *item, size_t offset)
{
	return item != NULL ? (char *)item - offset : NULL;
}

/* ---- other keys, or smaller nodes: the caller hashes and compares ----------------- */

/* Use a map either with these or with the functions above. Hash what a peer chose with mk_hash_bytes. */
MK_API void mk_map_init(struct mk_map *m, mk_map_eq_fn *eq);
/* The first node with that hash for which eq(node, key, key_n) is true, or NULL. */
MK_API struct mk_map_node *mk_map_find(const struct mk_map *m, uint64_t hash,
	const void *key, size_t key_n);
/* The next such node behind n, for a map that holds several elements under one key. */
MK_API struct mk_map_node *mk_map_find_next(const struct mk_map *m, const struct mk_map_node *n,
	const void *key, size_t key_n);
/* It does not look for the key: elements with equal keys stay side by side, in no order. */
MK_API void mk_map_insert(struct mk_map *m, struct mk_map_node *n, uint64_t hash);

MK_END_DECLS
#endif
