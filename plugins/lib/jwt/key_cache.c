/*
 * jwt/key_cache.c - an issuer's keys, which one job at a time reads for all jobs of an instance
 */
#include "key_cache.h"

#include <meerkat/conf.h>
#include <pthread.h>

#define RETRY_USEC INT64_C(10000000)

struct key_cache {
	struct mk_inst *inst;
	key_cache_read_fn *read;
	pthread_mutex_t lock;
	pthread_cond_t was_read;
	/* under the lock */
	struct keys *keys; /* a reference, or NULL */
	const void *conf;  /* the settings of the keys; only compared */
	mk_usec tried;     /* 0: not with these settings */
	bool is_reading, has_failed;
};

struct key_cache *key_cache_new(struct mk_inst *i, key_cache_read_fn *read)
{
	struct key_cache *cache = mk_alloc(sizeof *cache);

	cache->inst = i;
	cache->read = read;
	pthread_mutex_init(&cache->lock, NULL);
	pthread_cond_init(&cache->was_read, NULL);
	return cache;
}

void key_cache_free(struct key_cache **cache)
{
	keys_unref(&(*cache)->keys);
	pthread_cond_destroy(&(*cache)->was_read);
	pthread_mutex_destroy(&(*cache)->lock);
	mk_free(*cache);
	*cache = NULL;
}

void key_cache_clear(struct key_cache *cache)
{
	pthread_mutex_lock(&cache->lock);
	cache->conf = NULL;
	pthread_mutex_unlock(&cache->lock);
}

/* Releases the lock meanwhile. */
static void read_keys(struct key_cache *cache, struct mk_arena *a, const void *conf)
{
	cache->is_reading = true;
	pthread_mutex_unlock(&cache->lock);
	struct keys *fresh = cache->read(cache->inst, a, conf);
	pthread_mutex_lock(&cache->lock);
	cache->is_reading = false;
	cache->has_failed = fresh == NULL;
	cache->tried = mk_now_usec();
	if (fresh != NULL) {
		keys_unref(&cache->keys);
		cache->keys = fresh;
	}
	pthread_cond_broadcast(&cache->was_read);
}

/* Nobody waits for an issuer that is down, so threads stay free for tokens with a known key. */
static bool must_wait(const struct key_cache *cache, const void *conf, bool anew)
{
	return cache->is_reading &&
		(cache->conf != conf || ((anew || cache->keys == NULL) && !cache->has_failed));
}

struct keys *key_cache_get(struct key_cache *cache, struct mk_arena *a, bool anew, bool *is_stale_out)
{
	const void *conf = mk_inst_conf(cache->inst);

	pthread_mutex_lock(&cache->lock);
	while (must_wait(cache, conf, anew))
		pthread_cond_wait(&cache->was_read, &cache->lock);
	if (cache->conf != conf) {
		keys_unref(&cache->keys);
		cache->conf = conf;
		cache->tried = 0;
		cache->has_failed = false;
	}
	if (!cache->is_reading && (anew || cache->keys == NULL) &&
		(cache->tried == 0 || mk_now_usec() - cache->tried >= RETRY_USEC))
		read_keys(cache, a, conf);
	struct keys *k = cache->keys != NULL ? keys_ref(cache->keys) : NULL;
	if (is_stale_out != NULL)
		*is_stale_out = cache->has_failed;
	pthread_mutex_unlock(&cache->lock);
	return k;
}
