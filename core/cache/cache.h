/*
 * cache/cache.h - what the core itself does with the caches of plugins
 */
#ifndef MK_CACHE_CACHE_H
#define MK_CACHE_CACHE_H

#include <meerkat/jid.h>

/* The account's rows were deleted without its plugins. All caches of its host type forget its bare
 * address. In a job. */
void mk_caches_forget_account(const struct mk_jid *account);
/* If the memory budget demands it, evicts some of the oldest entries of each cache. On each worker. */
void mk_caches_shrink(void);

#endif
