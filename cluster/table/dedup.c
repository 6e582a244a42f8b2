/*
 * table/dedup.c - see dedup.h
 *
 * A generation is a hash set with linear probing, at most half full. Each shard has its own two.
 */
#include "cluster/table/dedup.h"

#include <pthread.h>
#include "base/ban.h"

#define SHARDS    64
#define SLOTS_MIN 64

struct set { uint64_t *slot; uint32_t size, count; };  /* size: 0 or a power of 2; an empty slot is 0 */
static struct shard {
	_Alignas(64) pthread_mutex_t lock;
	struct set current, previous;
	mk_usec since;                 /* the first entry of current */
} shards[SHARDS] = { [0 ... SHARDS - 1] = { .lock = PTHREAD_MUTEX_INITIALIZER } };

/* The slot that holds hash, or the empty one where it belongs. s->size must not be 0. */
static uint64_t *slot_of(const struct set *s, uint64_t hash)
{
	uint32_t k = hash & (s->size - 1);

	while (s->slot[k] != 0 && s->slot[k] != hash)
		k = (k + 1) & (s->size - 1);
	return &s->slot[k];
}

static bool has(const struct set *s, uint64_t hash) { return s->size != 0 && *slot_of(s, hash) != 0; }

static void grow(struct set *s)
{
	const struct set old = *s;

	s->size = old.size != 0 ? 2 * old.size : SLOTS_MIN;
	s->slot = mk_alloc(s->size * sizeof *s->slot);
	for (uint32_t k = 0; k < old.size; k++)
		if (old.slot[k] != 0)
			*slot_of(s, old.slot[k]) = old.slot[k];
	mk_free(old.slot);
}

static void add(struct shard *s, uint64_t hash)
{
	struct set *c = &s->current;

	if (c->count >= MK_DEDUP_MAX / SHARDS ||
	    (c->count >= MK_DEDUP_MIN / SHARDS && mk_now_usec() - s->since >= MK_DEDUP_USEC)) {
		mk_free(s->previous.slot);
		s->previous = *c;
		*c = (struct set){ 0 };
	}
	if (c->count == 0)
		s->since = mk_now_usec();
	if (c->count >= c->size / 2)
		grow(c);
	*slot_of(c, hash) = hash;
	c->count++;
}

bool mk_dedup_check(uint64_t hash)
{
	struct shard *s = &shards[(hash >> 40) % SHARDS];
	bool is_known;

	hash |= UINT64_C(1) << 63;
	pthread_mutex_lock(&s->lock);
	is_known = has(&s->current, hash) || has(&s->previous, hash);
	if (!is_known)
		add(s, hash);
	pthread_mutex_unlock(&s->lock);
	return is_known;
}
