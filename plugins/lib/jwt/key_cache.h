/*
 * jwt/key_cache.h - an issuer's keys, which one job at a time reads for all jobs of an instance
 */
#ifndef JWT_KEY_CACHE_H
#define JWT_KEY_CACHE_H

#include "keys.h"

struct key_cache;
/* Reads the keys for these settings, in a bounded time. NULL: it has failed. a is scratch memory. */
typedef struct keys *key_cache_read_fn(struct mk_inst *i, struct mk_arena *a, const void *conf);

struct key_cache *key_cache_new(struct mk_inst *i, key_cache_read_fn *read);
void key_cache_free(struct key_cache **cache);
/* For a reload: the old keys count no more. Any thread. */
void key_cache_clear(struct key_cache *cache);
/*
 * Returns a reference, or NULL. It reads the keys, or waits for the job that does, if there are none or with
 * `anew`. Anybody can name an unknown key, so they are read at most every ten seconds. *is_stale_out, unless
 * NULL, tells that the last reading has failed. Jobs only.
 */
struct keys *key_cache_get(struct key_cache *cache, struct mk_arena *a, bool anew, bool *is_stale_out);

#endif
