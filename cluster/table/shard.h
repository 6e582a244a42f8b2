/*
 * table/shard.h - one lock's share of a hash table whose keys are fingerprints (mk_node_fingerprint)
 */
#ifndef MK_CLUSTER_TABLE_SHARD_H
#define MK_CLUSTER_TABLE_SHARD_H

#include <pthread.h>
#include <stdatomic.h>
#include "base/map.h"

#define MK_SHARDS 64

struct mk_shard {
	_Alignas(64) pthread_mutex_t lock;
	struct mk_map map;             /* the fingerprint is both hash and key */
	_Atomic uint32_t count;        /* map.count, for readers without the lock */
};
#define MK_SHARD_INIT { .lock = PTHREAD_MUTEX_INITIALIZER }

/* The map uses the low bits of a fingerprint, so the shard is chosen by others. */
static inline unsigned mk_shard_index(uint64_t account) { return (account >> 40) % MK_SHARDS; }

/* The caller of these three holds s->lock. */
static inline struct mk_map_node *mk_shard_find(const struct mk_shard *s, uint64_t account)
{
	struct mk_map_node *n = mk_map_first(&s->map, account);

	while (n != NULL && n->hash != account)
		n = n->next;
	return n;
}

static inline void mk_shard_insert(struct mk_shard *s, struct mk_map_node *n, uint64_t account)
{
	mk_map_insert(&s->map, n, account);
	atomic_store(&s->count, s->map.count);
}

static inline void mk_shard_remove(struct mk_shard *s, struct mk_map_node *n)
{
	mk_map_remove(&s->map, n);
	atomic_store(&s->count, s->map.count);
}

#endif
