/*
 * base/map.h - the public hash table, and what only the core does with it and its hash
 */
#ifndef MK_BASE_MAP_H
#define MK_BASE_MAP_H

#include <meerkat/map.h>

/* The secret of mk_hash_bytes, for a process that takes over: it sets it before it hashes anything. */
void mk_hash_key_get(uint64_t out[2]);
void mk_hash_key_set(const uint64_t key[2]);
/* mk_hash_bytes with a key that others have, too, on machines of the same byte order. */
uint64_t mk_hash_keyed(const uint64_t key[2], const void *p, size_t n);

/* Into the caches: where the object of that hash is looked for. */
static inline void mk_map_prefetch(const struct mk_map *m, uint64_t hash)
{
	if (m->slot != NULL)
		__builtin_prefetch(&m->slot[hash & m->mask]);
}
/* What is looked at first for that hash: mostly the object. NULL: none. */
static inline struct mk_map_node *mk_map_first(const struct mk_map *m, uint64_t hash)
{
	return m->slot != NULL ? m->slot[hash & m->mask] : NULL;
}
/* For maps whose key is the hash itself. They need no mk_map_init. */
static inline struct mk_map_node *mk_map_find_hash(const struct mk_map *m, uint64_t hash)
{
	struct mk_map_node *n = mk_map_first(m, hash);

	while (n != NULL && n->hash != hash)
		n = n->next;
	return n;
}

#endif
