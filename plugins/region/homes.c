/*
 * homes.c - the directory in memory
 *
 * Accounts are in hash tables with linear probing, nine bytes a slot. There are many small tables, so that
 * threads seldom meet at a lock, and a table that grows holds nobody up for long.
 */
#include "homes.h"

#include <meerkat/map.h>
#include <pthread.h>
#include <stdatomic.h>

#define SHARDS 1024
#define FIRST_SLOTS 16
/* Rooms share the tables with accounts, and have this bit in their region. */
#define IS_ROOM 0x80

struct shard {
	_Alignas(64) pthread_mutex_t lock;
	uint64_t *fingerprint;
	region_id *region;             /* REGION_NONE: the slot is free         */
	uint32_t slots, used;
};
static struct shard shards[SHARDS];
static _Atomic uint64_t room_count;

__attribute__((constructor)) static void init_locks(void)
{
	for (unsigned k = 0; k < SHARDS; k++)
		pthread_mutex_init(&shards[k].lock, NULL);
}

static uint32_t first_slot(const struct shard *s, uint64_t fingerprint)
{
	return (uint32_t)(((fingerprint >> 32) * s->slots) >> 32);
}

static uint32_t next_slot(const struct shard *s, uint32_t at) { return at + 1 == s->slots ? 0 : at + 1; }

/* The slot that has it, or the free one where it belongs. s has slots. */
static uint32_t find(const struct shard *s, uint64_t fingerprint)
{
	uint32_t at = first_slot(s, fingerprint);

	while (s->region[at] != REGION_NONE && s->fingerprint[at] != fingerprint)
		at = next_slot(s, at);
	return at;
}

/* By half, not twice: so no more than 17 bytes are spent on an account. */
static void grow(struct shard *s)
{
	uint64_t *fingerprint = s->fingerprint;
	const region_id *region = s->region;
	uint32_t slots = s->slots;

	s->slots = slots == 0 ? FIRST_SLOTS : slots + slots / 2;
	s->fingerprint = mk_alloc(s->slots * (sizeof *s->fingerprint + sizeof *s->region));
	s->region = (region_id *)(s->fingerprint + s->slots);
	for (uint32_t k = 0; k < slots; k++) {
		if (region[k] == REGION_NONE)
			continue;
		uint32_t at = find(s, fingerprint[k]);

		s->fingerprint[at] = fingerprint[k];
		s->region[at] = region[k];
	}
	mk_free(fingerprint);
}

/* The entries behind a freed slot are inserted again, because a search ends at the first free one. */
static void remove_at(struct shard *s, uint32_t at)
{
	s->region[at] = REGION_NONE;
	s->used--;
	for (at = next_slot(s, at); s->region[at] != REGION_NONE; at = next_slot(s, at)) {
		region_id r = s->region[at];
		uint32_t to;

		s->region[at] = REGION_NONE;
		to = find(s, s->fingerprint[at]);
		s->fingerprint[to] = s->fingerprint[at];
		s->region[to] = r;
	}
}

static region_id look_up(uint64_t fingerprint)
{
	struct shard *s = &shards[fingerprint % SHARDS];
	region_id r;

	pthread_mutex_lock(&s->lock);
	r = s->used != 0 ? s->region[find(s, fingerprint)] : REGION_NONE;
	pthread_mutex_unlock(&s->lock);
	return r;
}

region_id homes_account(uint64_t fingerprint)
{
	region_id r = look_up(fingerprint);

	return r & IS_ROOM ? REGION_NONE : r;
}

region_id homes_room(uint64_t fingerprint)
{
	region_id r = look_up(fingerprint);

	return r & IS_ROOM ? (region_id)(r & ~IS_ROOM) : REGION_NONE;
}

uint64_t homes_room_count(void) { return room_count; }

/* It never replaces the entry of an account with the same fingerprint. */
void homes_set_room(uint64_t fingerprint, region_id r)
{
	if (r == REGION_NONE || look_up(fingerprint) != REGION_NONE)
		return;
	homes_set_account(fingerprint, r | IS_ROOM);
	room_count++;
}

void homes_set_account(uint64_t fingerprint, region_id r)
{
	struct shard *s = &shards[fingerprint % SHARDS];
	uint32_t at;

	pthread_mutex_lock(&s->lock);
	if (s->used + 1 > s->slots - s->slots / 5)
		grow(s);
	at = find(s, fingerprint);
	if (r != REGION_NONE) {
		s->used += s->region[at] == REGION_NONE;
		s->fingerprint[at] = fingerprint;
		s->region[at] = r;
	} else if (s->region[at] != REGION_NONE) {
		remove_at(s, at);
	}
	pthread_mutex_unlock(&s->lock);
}

void homes_measure(uint64_t *accounts_out, uint64_t *bytes_out)
{
	*accounts_out = *bytes_out = 0;
	for (struct shard *s = shards; s < shards + SHARDS; s++) {
		pthread_mutex_lock(&s->lock);
		*accounts_out += s->used;
		*bytes_out += s->slots * (sizeof *s->fingerprint + sizeof *s->region);
		pthread_mutex_unlock(&s->lock);
	}
}

uint64_t homes_count(region_id r)
{
	uint64_t n = 0;

	for (struct shard *s = shards; s < shards + SHARDS; s++) {
		pthread_mutex_lock(&s->lock);
		for (uint32_t k = 0; k < s->slots; k++)
			n += s->region[k] == r;
		pthread_mutex_unlock(&s->lock);
	}
	return n;
}

uint64_t homes_count_rooms(region_id r) { return homes_count(r | IS_ROOM); }

/* ---- hosts ----------------------------------------------------------------------------- */

struct host {
	struct mk_map_item item;
	struct host *next;
	region_id region;
	char name[];
};
static pthread_rwlock_t hosts_lock = PTHREAD_RWLOCK_INITIALIZER;
static struct mk_map hosts;
static struct host *_Atomic first_host;

static struct host *find_host(struct mk_str name)
{
	struct mk_map_item *item = mk_map_get(&hosts, name);

	return item != NULL ? MK_CONTAINER(item, struct host, item) : NULL;
}

region_id homes_host(struct mk_str host)
{
	const struct host *h;
	region_id r;

	if (atomic_load_explicit(&first_host, memory_order_relaxed) == NULL)
		return REGION_NONE;
	pthread_rwlock_rdlock(&hosts_lock);
	h = find_host(host);
	r = h != NULL ? h->region : REGION_NONE;
	pthread_rwlock_unlock(&hosts_lock);
	return r;
}

void homes_set_host(struct mk_str host, region_id r)
{
	struct host *h;

	pthread_rwlock_wrlock(&hosts_lock);
	h = find_host(host);
	if (h == NULL) {
		h = mk_alloc(sizeof *h + host.n + 1);
		memcpy(h->name, host.p, host.n);
		mk_map_add(&hosts, &h->item, (struct mk_str){ h->name, host.n });
		h->next = atomic_exchange(&first_host, h);
	}
	h->region = r;
	pthread_rwlock_unlock(&hosts_lock);
}

void homes_each_host(void (*fn)(void *arg, const char *host, region_id r), void *arg)
{
	pthread_rwlock_rdlock(&hosts_lock);
	for (const struct host *h = first_host; h != NULL; h = h->next)
		if (h->region != REGION_NONE)
			fn(arg, h->name, h->region);
	pthread_rwlock_unlock(&hosts_lock);
}

void homes_clear(void)
{
	room_count = 0;
	for (struct shard *s = shards; s < shards + SHARDS; s++) {
		pthread_mutex_lock(&s->lock);
		mk_free(s->fingerprint);
		s->fingerprint = NULL;
		s->region = NULL;
		s->slots = s->used = 0;
		pthread_mutex_unlock(&s->lock);
	}
	pthread_rwlock_wrlock(&hosts_lock);
	mk_map_fini(&hosts);
	for (struct host *h = atomic_exchange(&first_host, NULL), *next; h != NULL; h = next) {
		next = h->next;
		mk_free(h);
	}
	pthread_rwlock_unlock(&hosts_lock);
}
