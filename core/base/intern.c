/*
 * base/intern.c - one copy of equal strings (meerkat/compact.h)
 *
 * Any thread. The hash selects one of several tables, so that workers seldom wait for each other's lock.
 */
#include <meerkat/compact.h>

#include <pthread.h>

#include "base/assert.h"
#include "base/map.h"
#include "base/ban.h"

#define SHARDS 16

struct interned {
	struct mk_map_node node;
	uint32_t refs, n;              /* refs: under the lock of its shard     */
	char text[];
};
static struct shard {
	_Alignas(64) pthread_mutex_t lock;
	struct mk_map by_text;
} shards[SHARDS];
static pthread_once_t shards_once = PTHREAD_ONCE_INIT;

static bool text_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	const struct interned *t = MK_CONTAINER(n, struct interned, node);

	return t->n == key_n && memcmp(t->text, key, key_n) == 0;
}

static void shards_init(void)
{
	for (int k = 0; k < SHARDS; k++) {
		pthread_mutex_init(&shards[k].lock, NULL);
		mk_map_init(&shards[k].by_text, text_eq);
	}
}

/* By the high bits: the map uses the low ones. */
static struct shard *shard_of(uint64_t hash) { return &shards[(hash >> 48) % SHARDS]; }

const char *mk_intern(struct mk_str s)
{
	struct mk_map_node *found;
	struct shard *shard;
	struct interned *t;
	uint64_t hash;

	if (s.p == NULL)
		return NULL;
	mk_assert(s.n <= UINT32_MAX);
	pthread_once(&shards_once, shards_init);
	hash = mk_hash_str(s);
	shard = shard_of(hash);
	pthread_mutex_lock(&shard->lock);
	found = mk_map_find(&shard->by_text, hash, s.p, s.n);
	if (found != NULL) {
		t = MK_CONTAINER(found, struct interned, node);
	} else {
		t = mk_alloc(sizeof *t + s.n + 1);
		t->n = (uint32_t)s.n;
		memcpy(t->text, s.p, s.n);
		mk_map_insert(&shard->by_text, &t->node, hash);
	}
	t->refs++;
	pthread_mutex_unlock(&shard->lock);
	return t->text;
}

void mk_intern_release(const char **z)
{
	struct shard *shard;
	struct interned *t;

	if (*z == NULL)
		return;
	t = MK_CONTAINER(*z, struct interned, text);
	*z = NULL;
	shard = shard_of(t->node.hash);
	pthread_mutex_lock(&shard->lock);
	if (--t->refs == 0) {
		mk_map_remove(&shard->by_text, &t->node);
		mk_free(t);
	}
	pthread_mutex_unlock(&shard->lock);
}
