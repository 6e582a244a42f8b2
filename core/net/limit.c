/*
 * net/limit.c - how many connections an address has, how fast it makes them, and
 * how often it guesses
 *
 * Sharded by hash, a mutex each. An entry lives while its address has a
 * connection, its bucket isn't full again or a wrong password not forgiven; the latter
 * are swept, a few at a time, by those that add entries.
 */
#include <pthread.h>
#include "base/assert.h"
#include "base/map_scan.h"
#include "net/limit.h"
#include "base/ban.h"

#define SHARDS 64
#define SWEEP_SLOTS 8
#define MINUTE_USEC 60000000

struct addr_entry {
	struct mk_map_node node;
	struct in6_addr net;
	struct mk_shaper bucket;
	uint32_t count, waiting;
	mk_usec forgiven;              /* when all wrong passwords are          */
};
struct shard {
	pthread_mutex_t lock;
	struct mk_map map;
	uint32_t sweep_cursor;
};
static struct shard shards[SHARDS];
static pthread_once_t once = PTHREAD_ONCE_INIT;

static bool entry_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	return memcmp(&MK_CONTAINER(n, struct addr_entry, node)->net, key, key_n) == 0;
}

static void init(void)
{
	for (int i = 0; i < SHARDS; i++) {
		pthread_mutex_init(&shards[i].lock, NULL);
		mk_map_init(&shards[i].map, entry_eq);
	}
}

/* Locked. */
static struct shard *shard_of(const struct mk_addr *a, struct in6_addr *net, uint64_t *hash)
{
	struct shard *s;

	pthread_once(&once, init);
	*net = a->ip;
	if (!IN6_IS_ADDR_V4MAPPED(&a->ip))
		memset((char *)net + 8, 0, 8);
	*hash = mk_hash_bytes(net, sizeof *net);
	s = &shards[*hash >> 58];
	pthread_mutex_lock(&s->lock);
	return s;
}

static struct addr_entry *entry_find(struct shard *s, const struct in6_addr *net, uint64_t hash)
{
	struct mk_map_node *n = mk_map_find(&s->map, hash, net, sizeof *net);

	return n != NULL ? MK_CONTAINER(n, struct addr_entry, node) : NULL;
}

/* The address's entry, or NULL; its shard is locked. */
static struct addr_entry *entry_of(const struct mk_addr *a, struct shard **s_out)
{
	struct in6_addr net;
	uint64_t hash;

	*s_out = shard_of(a, &net, &hash);
	return entry_find(*s_out, &net, hash);
}

/* Nothing is known of the address that a new entry wouldn't say as well. */
static bool is_blank(struct addr_entry *e, mk_usec now)
{
	if (e->count > 0 || e->forgiven > now)
		return false;
	mk_shaper_take(&e->bucket, 0, now);
	return e->bucket.tokens >= (int64_t)e->bucket.burst * 1000;
}

struct sweep { struct mk_map *map; mk_usec now; };

static bool sweep_one(struct mk_map_node *n, void *arg)
{
	struct addr_entry *e = MK_CONTAINER(n, struct addr_entry, node);
	struct sweep *w = arg;

	if (is_blank(e, w->now)) {
		mk_map_remove(w->map, n);
		mk_free(e);
	}
	return true;
}

/* The address's entry, which is made if there is none; its shard is locked. */
static struct addr_entry *entry_made(const struct mk_addr *a, uint32_t rate, mk_usec now,
                                     struct shard **s_out)
{
	struct in6_addr net;
	uint64_t hash;
	struct shard *s = shard_of(a, &net, &hash);
	struct addr_entry *e = entry_find(s, &net, hash);

	*s_out = s;
	if (e != NULL)
		return e;
	mk_map_scan(&s->map, &s->sweep_cursor, SWEEP_SLOTS, sweep_one, &(struct sweep){ &s->map, now });
	e = mk_alloc(sizeof *e);
	e->net = net;
	mk_shaper_init(&e->bucket, rate, rate);
	mk_map_insert(&s->map, &e->node, hash);
	return e;
}

enum mk_limit_result mk_limit_enter(const struct mk_addr *a, uint32_t max,
                                    uint32_t rate, mk_usec now)
{
	enum mk_limit_result r = MK_LIMIT_OK;
	struct shard *s;
	struct addr_entry *e = entry_made(a, rate, now, &s);

	if (rate != e->bucket.rate)    /* another listener, or a reload         */
		mk_shaper_init(&e->bucket, rate, rate);
	if (max != 0 && e->count >= max) {
		r = MK_LIMIT_MANY;
		goto out;
	}
	/* A refusal costs no token: who stops knocking is let in again. */
	mk_shaper_take(&e->bucket, 0, now);
	if (rate != 0 && e->bucket.tokens < 1000) {
		r = MK_LIMIT_FAST;
		goto out;
	}
	mk_shaper_take(&e->bucket, 1, now);
	e->count++;
out:
	pthread_mutex_unlock(&s->lock);
	return r;
}

void mk_limit_leave(const struct mk_addr *a)
{
	struct shard *s;
	struct addr_entry *e = entry_of(a, &s);

	if (e != NULL && e->count > 0 && --e->count == 0 && e->bucket.rate == 0 &&
	    e->forgiven == 0) {
		mk_map_remove(&s->map, &e->node);
		mk_free(e);
	}
	pthread_mutex_unlock(&s->lock);
}

bool mk_limit_wait(const struct mk_addr *a, uint32_t max)
{
	struct shard *s;
	struct addr_entry *e = entry_of(a, &s);
	bool room;

	room = e == NULL || max == 0 || e->waiting < max;
	if (e != NULL && room)
		e->waiting++;
	pthread_mutex_unlock(&s->lock);
	return room;
}

void mk_limit_waited(const struct mk_addr *a)
{
	struct shard *s;
	struct addr_entry *e = entry_of(a, &s);

	if (e != NULL && e->waiting > 0)
		e->waiting--;
	pthread_mutex_unlock(&s->lock);
}

/* Each is forgiven after a part of the minute, one after the other. */
mk_usec mk_limit_guess_wait(const struct mk_addr *a, uint32_t max, mk_usec now)
{
	struct shard *s;
	struct addr_entry *e = entry_of(a, &s);
	mk_usec wait = 0;

	if (e != NULL)
		wait = e->forgiven - now - (MINUTE_USEC - MINUTE_USEC / max);
	pthread_mutex_unlock(&s->lock);
	return wait > 0 ? wait : 0;
}

void mk_limit_guessed_wrong(const struct mk_addr *a, uint32_t max, mk_usec now)
{
	struct shard *s;
	struct addr_entry *e = entry_made(a, 0, now, &s);

	e->forgiven = (e->forgiven > now ? e->forgiven : now) + MINUTE_USEC / max;
	pthread_mutex_unlock(&s->lock);
}

uint32_t mk_limit_count(const struct mk_addr *a)
{
	struct shard *s;
	struct addr_entry *e = entry_of(a, &s);
	uint32_t n;

	n = e != NULL ? e->count : 0;
	pthread_mutex_unlock(&s->lock);
	return n;
}

uint32_t mk_limit_entries(void)
{
	uint32_t n = 0;

	pthread_once(&once, init);
	for (int i = 0; i < SHARDS; i++) {
		pthread_mutex_lock(&shards[i].lock);
		n += shards[i].map.count;
		pthread_mutex_unlock(&shards[i].lock);
	}
	return n;
}
