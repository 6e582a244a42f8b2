/*
 * cache/cache.h - what the core itself does with the caches of plugins
 */
#ifndef MK_CACHE_CACHE_H
#define MK_CACHE_CACHE_H

#include <meerkat/cache.h>
#include <meerkat/jid.h>

/* The account's rows were deleted without its plugins. The caches of its host type that name no tables
 * forget its bare address. In a job. */
void mk_caches_forget_account(const struct mk_jid *account);
/* If the memory budget demands it, evicts some of the oldest entries of each cache. On each worker. */
void mk_caches_shrink(void);

/* This node may have missed writes: the table caches of plugins are read again soon. Any thread. */
void mk_table_caches_missed(bool with_lazy);
/* Whether an invalidation still waits for its first read, apart from those of lazy caches. Any thread. */
bool mk_table_caches_are_reading(void);

/*
 * The core adds its own table caches with the instance NULL. Their owners decide when they are read as a
 * whole: at the start, and in `domain refresh`. This does that, and first adds the cache if *c is NULL.
 */
int mk_table_cache_load(const struct mk_table_cache_spec *spec, struct mk_table_cache **c,
	struct mk_store *st);
/* Sets the one row of a key on this node, or removes it if row is NULL. For changes that must take effect
 * even where storage is unavailable. Any thread. */
void mk_table_cache_put(struct mk_table_cache *c, struct mk_str key, const struct mk_value *row);

#endif
