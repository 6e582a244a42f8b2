/*
 * base/rate.c - how often somebody may do something
 *
 * Buckets of a few places each; the hash of the key, which nobody can foresee, tells
 * which. A place of which the window is over is free. When a bucket is full, the table doubles, up to
 * BUCKETS_MAX. Only then does a new key replace the oldest one of its bucket.
 *
 * A stanza counts at the time when it was written. A backlog may arrive between current stanzas of the same
 * key, so it gets a second place, and neither uses up or restarts the other's window.
 */
#include "base/rate.h"

#include <arpa/inet.h>
#include <pthread.h>
#include <stdio.h>

#include "base/cluster_ops.h"
#include "base/list.h"
#include "base/map.h"
#include "base/ban.h"

enum { BUCKETS_MIN = 256, BUCKETS_MAX = 32768, PLACES = 16 };  /* 128 KB to 16 MB */

/* Threads and nodes count in a slightly different order than stanzas are written. */
enum { JITTER_MS = 100 };

/* The window ends at until_ms. For a backlog that is in the past, so the place stays until expires_ms. */
struct place { uint64_t hash; int64_t until_ms, expires_ms, count; };
struct mk_rate {
	pthread_mutex_t lock;
	char *name;                    /* NULL: other nodes do not count in it  */
	struct mk_list node;           /* in shared                             */
	struct place all[2];           /* of the key NULL, and of its backlog   */
	struct place (*place)[PLACES];
	size_t buckets;
};

static pthread_mutex_t shared_lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_list shared = { &shared, &shared };

struct mk_rate *mk_rate_new(void)
{
	struct mk_rate *l = mk_alloc(sizeof *l);

	pthread_mutex_init(&l->lock, NULL);
	l->buckets = BUCKETS_MIN;
	l->place = mk_alloc(l->buckets * sizeof *l->place);
	return l;
}

struct mk_rate *mk_rate_new_shared(const char *name)
{
	struct mk_rate *l = mk_rate_new();

	l->name = mk_strdup(name);
	pthread_mutex_lock(&shared_lock);
	mk_list_push(&shared, &l->node);
	pthread_mutex_unlock(&shared_lock);
	return l;
}

void mk_rate_free(struct mk_rate **l)
{
	if (*l == NULL)
		return;
	if ((*l)->name != NULL) {
		pthread_mutex_lock(&shared_lock);
		mk_list_remove(&(*l)->node);
		pthread_mutex_unlock(&shared_lock);
		mk_free((*l)->name);
	}
	pthread_mutex_destroy(&(*l)->lock);
	mk_free((*l)->place);
	mk_free(*l);
	*l = NULL;
}

/* Each bucket splits into two, so every entry keeps its position within its bucket. */
static void grow(struct mk_rate *l)
{
	struct place (*old)[PLACES] = l->place;

	l->place = mk_alloc(2 * l->buckets * sizeof *l->place);
	for (size_t b = 0; b < l->buckets; b++)
		for (int k = 0; k < PLACES; k++)
			if (old[b][k].hash != 0)
				l->place[(old[b][k].hash >> 1) % (2 * l->buckets)][k] = old[b][k];
	l->buckets *= 2;
	mk_free(old);
}

/* The place that has this hash, or else a free one of its bucket, or else the oldest. */
static struct place *find(struct mk_rate *l, uint64_t hash, int64_t now_ms)
{
	struct place *bucket = l->place[(hash >> 1) % l->buckets], *best = bucket;

	for (struct place *x = bucket; x < bucket + PLACES; x++) {
		if (x->hash != 0 && x->expires_ms <= now_ms)
			memset(x, 0, sizeof *x);
		if (x->hash == hash)
			return x;
		if (x->hash == 0 || (best->hash != 0 && x->expires_ms < best->expires_ms))
			best = x;
	}
	return best;
}

static struct place *place_of(struct mk_rate *l, const char *key, bool is_backlog, int64_t now_ms)
{
	uint64_t hash;
	struct place *p;

	if (key == NULL)
		return &l->all[is_backlog];
	hash = mk_hash_bytes(key, strlen(key));
	hash = (is_backlog ? ~hash : hash) | 1;        /* 0 marks a free place */
	p = find(l, hash, now_ms);
	while (p->hash != hash && p->hash != 0 && l->buckets < BUCKETS_MAX) {
		grow(l);
		p = find(l, hash, now_ms);
	}
	if (p->hash != hash)
		*p = (struct place){ .hash = hash };
	return p;
}

/* Times are monotonic. at_ms is when it happened; that can be after now_ms, by another node's clock. */
struct attempt { const char *key; int64_t max, window_ms, at_ms, now_ms; bool may_be_late; };

static bool is_before_window(const struct place *p, const struct attempt *a)
{
	return a->may_be_late && p->count != 0 && a->at_ms < p->until_ms - a->window_ms - JITTER_MS;
}

static bool take(struct mk_rate *l, const struct attempt *a)
{
	struct place *p;
	bool ok;

	pthread_mutex_lock(&l->lock);
	p = place_of(l, a->key, false, a->now_ms);
	if (is_before_window(p, a))
		p = place_of(l, a->key, true, a->now_ms);
	if (p->count == 0 || p->until_ms <= a->at_ms || is_before_window(p, a)) {
		p->until_ms = a->at_ms + a->window_ms;
		p->expires_ms = a->now_ms + a->window_ms;
		p->count = 0;
	}
	ok = p->count < a->max;
	p->count += ok;
	pthread_mutex_unlock(&l->lock);
	return ok;
}

static bool take_and_share(struct mk_rate *l, const struct attempt *a)
{
	int64_t left_ms = a->window_ms - (a->now_ms > a->at_ms ? a->now_ms - a->at_ms : 0);

	if (a->max == 0)
		return true;
	if (!take(l, a))
		return false;
	if (l->name != NULL && mk_cluster != NULL && left_ms > 0)
		mk_cluster->share_count(l->name, a->key, left_ms);
	return true;
}

bool mk_rate_take(struct mk_rate *l, const char *key, int64_t max, int64_t window_ms,
	int64_t now_ms)
{
	return take_and_share(l, &(struct attempt){ key, max, window_ms, now_ms, now_ms, false });
}

bool mk_rate_is_reached(struct mk_rate *l, const char *key, int64_t max, int64_t now_ms)
{
	pthread_mutex_lock(&l->lock);
	const struct place *p = place_of(l, key, false, now_ms);
	const bool is_reached = max != 0 && p->count >= max && p->until_ms > now_ms;

	pthread_mutex_unlock(&l->lock);
	return is_reached;
}

bool mk_rate_take_written(struct mk_rate *l, const char *key, int64_t max, int64_t window_ms,
	int64_t written_ms)
{
	int64_t now_ms = mk_now_usec() / 1000, age_ms = mk_wall_ms() - written_ms;

	return take_and_share(l, &(struct attempt){ key, max, window_ms, now_ms - age_ms, now_ms, true });
}

void mk_rate_add_remote(const char *name, const char *key, int64_t window_ms, int64_t now_ms)
{
	pthread_mutex_lock(&shared_lock);
	MK_LIST_EACH(n, &shared) {
		struct mk_rate *l = MK_CONTAINER(n, struct mk_rate, node);

		if (mk_streq(l->name, name))
			take(l, &(struct attempt){ key, INT64_MAX, window_ms, now_ms, now_ms, false });
	}
	pthread_mutex_unlock(&shared_lock);
}

void mk_rate_key_of_address(char out[MK_RATE_KEY], const char *address)
{
	struct in6_addr a;

	if (inet_pton(AF_INET6, address, &a) != 1) {
		snprintf(out, MK_RATE_KEY, "%s", address);
	} else if (IN6_IS_ADDR_V4MAPPED(&a)) {
		inet_ntop(AF_INET, a.s6_addr + 12, out, MK_RATE_KEY);
	} else {
		memset(a.s6_addr + 8, 0, 8);
		inet_ntop(AF_INET6, &a, out, MK_RATE_KEY);
	}
}
