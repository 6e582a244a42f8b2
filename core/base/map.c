/*
 * base/map.c - hash table from bytes to an object that contains its node
 *
 * Chains in a power-of-two table: doubled when it holds one per slot, halved
 * at an eighth. A map belongs to one thread at a time; the hash key is made
 * before there are threads, and only read afterwards.
 *
 * Rehashing a million nodes at once would stall the thread. So doubling only copies the slots: each slot and
 * its twin in the other half share one chain, which lookups can use as it is. A pair is split before it is
 * changed, and each insert splits one more, so all are split before the next doubling.
 */
#include <string.h>
#include <meerkat/types.h>
#include "base/assert.h"
#include "base/map.h"
#include "base/map_scan.h"

#define SLOTS_MIN 16u
#define LAZY_SLOTS 4096u               /* a smaller table is split at once      */

static uint64_t hash_key[2];

__attribute__((constructor)) static void hash_key_make(void)
{
	mk_random(hash_key, sizeof(hash_key));
}

void mk_hash_key_get(uint64_t out[2]) { memcpy(out, hash_key, sizeof(hash_key)); }
void mk_hash_key_set(const uint64_t key[2]) { memcpy(hash_key, key, sizeof(hash_key)); }

static inline uint64_t rotl(uint64_t x, int n)
{
	return x << n | x >> (64 - n);
}

#define SIP_ROUND(a, b, c, d)                                                 \
	do {                                                                  \
		a += b; b = rotl(b, 13); b ^= a; a = rotl(a, 32);             \
		c += d; d = rotl(d, 16); d ^= c;                              \
		a += d; d = rotl(d, 21); d ^= a;                              \
		c += b; b = rotl(b, 17); b ^= c; c = rotl(c, 32);             \
	} while (0)

/* SipHash-1-3 (Aumasson, Bernstein 2012; fewer rounds, as Rust and Ruby do). */
__attribute__((always_inline)) static inline uint64_t sip(const uint64_t key[2], const void *p, size_t n)
{
	const unsigned char *b = p;            /* may be NULL if n is 0     */
	uint64_t v0 = key[0] ^ 0x736f6d6570736575u;
	uint64_t v1 = key[1] ^ 0x646f72616e646f6du;
	uint64_t v2 = key[0] ^ 0x6c7967656e657261u;
	uint64_t v3 = key[1] ^ 0x7465646279746573u;
	uint64_t m;

	for (size_t left = n; left >= 8; left -= 8, b += 8) {
		memcpy(&m, b, 8);
		v3 ^= m;
		SIP_ROUND(v0, v1, v2, v3);
		v0 ^= m;
	}
	m = 0;
	if ((n & 7) != 0)
		memcpy(&m, b, n & 7);
	m ^= (uint64_t)n << 56;
	v3 ^= m;
	SIP_ROUND(v0, v1, v2, v3);
	v0 ^= m;
	v2 ^= 0xff;
	SIP_ROUND(v0, v1, v2, v3);
	SIP_ROUND(v0, v1, v2, v3);
	SIP_ROUND(v0, v1, v2, v3);
	return v0 ^ v1 ^ v2 ^ v3;
}

uint64_t mk_hash_bytes(const void *p, size_t n) { return sip(hash_key, p, n); }
uint64_t mk_hash_keyed(const uint64_t key[2], const void *p, size_t n) { return sip(key, p, n); }

static bool item_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	return mk_str_eq(MK_CONTAINER(n, const struct mk_map_item, node)->key,
		(struct mk_str){ key, key_n });
}

struct mk_map_item *mk_map_get(const struct mk_map *m, struct mk_str key)
{
	struct mk_map_node *n;

	if (m->count == 0)
		return NULL;
	n = mk_map_find(m, mk_hash_bytes(key.p, key.n), key.p, key.n);
	return n != NULL ? MK_CONTAINER(n, struct mk_map_item, node) : NULL;
}

void mk_map_add(struct mk_map *m, struct mk_map_item *item, struct mk_str key)
{
	m->eq = item_eq;
	item->key = key;
	mk_map_insert(m, &item->node, mk_hash_bytes(key.p, key.n));
}

void mk_map_init(struct mk_map *m, mk_map_eq_fn *eq)
{
	m->slot = NULL;
	m->mask = m->count = 0;
	m->eq = eq;
	m->is_walked = false;
}

void mk_map_fini(struct mk_map *m)
{
	mk_free(m->slot);
	m->slot = NULL;
	m->mask = m->count = 0;
}

static inline struct mk_map_node *find_from(const struct mk_map *m, struct mk_map_node *n, uint64_t hash,
	const void *key, size_t key_n)
{
	while (n != NULL && (n->hash != hash || !m->eq(n, key, key_n)))
		n = n->next;
	return n;
}

struct mk_map_node *mk_map_find(const struct mk_map *m, uint64_t hash,
                                const void *key, size_t key_n)
{
	return find_from(m, mk_map_first(m, hash), hash, key, key_n);
}

struct mk_map_node *mk_map_find_next(const struct mk_map *m, const struct mk_map_node *n,
	const void *key, size_t key_n)
{
	return find_from(m, n->next, n->hash, key, key_n);
}

static void split(struct mk_map *m, uint64_t hash)
{
	const uint32_t half = m->mask / 2 + 1;
	struct mk_map_node **low = &m->slot[hash & (half - 1)], **high = low + half;

	if (*low != *high)
		return;
	for (struct mk_map_node *n = *low; n != NULL; n = n->next) {
		if (n->hash & half) {
			*high = n;
			high = &n->next;
		} else {
			*low = n;
			low = &n->next;
		}
	}
	*low = *high = NULL;
}

static void grow(struct mk_map *m)
{
	const size_t slots = (size_t)m->mask + 1;

	m->slot = mk_realloc(m->slot, 2 * slots * sizeof(*m->slot));
	memcpy(m->slot + slots, m->slot, slots * sizeof(*m->slot));
	m->mask = 2 * m->mask + 1;
	for (size_t i = 0; slots < LAZY_SLOTS && i < slots; i++)
		split(m, i);
}

/* Most slots are empty, so few nodes are touched. */
static void halve(struct mk_map *m)
{
	const uint32_t half = m->mask / 2 + 1;

	for (uint32_t i = 0; i < half; i++) {
		struct mk_map_node **end = &m->slot[i], *twin = m->slot[i + half];

		if (twin == NULL || twin == *end)
			continue;
		while (*end != NULL)
			end = &(*end)->next;
		*end = twin;
	}
	m->slot = mk_realloc(m->slot, half * sizeof(*m->slot));
	m->mask = half - 1;
}

static inline void shrink(struct mk_map *m)
{
	while (m->mask >= SLOTS_MIN && m->count <= m->mask / 8 && !m->is_walked)
		halve(m);
}

void mk_map_insert(struct mk_map *m, struct mk_map_node *n, uint64_t hash)
{
	if (m->slot == NULL) {
		m->slot = mk_alloc(SLOTS_MIN * sizeof(*m->slot));
		m->mask = SLOTS_MIN - 1;
	} else if (m->count > m->mask && m->mask < UINT32_MAX / 2) {
		grow(m);
	}
	if (m->mask >= LAZY_SLOTS) {
		split(m, m->count);
		split(m, hash);
	}
	n->hash = hash;
	n->next = m->slot[hash & m->mask];
	m->slot[hash & m->mask] = n;
	m->count++;
}

void mk_map_remove(struct mk_map *m, struct mk_map_node *n)
{
	struct mk_map_node **at;

	mk_assert(m->slot != NULL);
	if (m->mask >= LAZY_SLOTS)
		split(m, n->hash);
	for (at = &m->slot[n->hash & m->mask]; *at != n; at = &(*at)->next)
		mk_assert(*at != NULL);
	*at = n->next;
	n->next = NULL;
	m->count--;
	shrink(m);
}

/* The chain of slot i. A shared one counts for the lower twin alone. */
static struct mk_map_node *own_chain(const struct mk_map *m, uint32_t i)
{
	const uint32_t low = i & m->mask / 2;

	return i == low || m->slot[i] != m->slot[low] ? m->slot[i] : NULL;
}

struct mk_map_node *mk_map_next(const struct mk_map *m, const struct mk_map_node *n)
{
	uint64_t i = 0;

	if (n != NULL && n->next != NULL)
		return n->next;
	if (n != NULL)
		i = (n->hash & (own_chain(m, n->hash & m->mask) != NULL ? m->mask : m->mask / 2)) + 1;
	for (; m->slot != NULL && i <= m->mask; i++)
		if (own_chain(m, (uint32_t)i) != NULL)
			return m->slot[i];
	return NULL;
}

void mk_map_each(struct mk_map *m, bool (*fn)(struct mk_map_node *n, void *arg), void *arg)
{
	struct mk_map_node *n, *next;
	bool outer = m->is_walked, go_on = true;

	if (m->slot == NULL)
		return;
	m->is_walked = true;
	for (uint32_t i = 0; go_on && i <= m->mask; i++) {
		split(m, i);
		for (n = m->slot[i]; go_on && n != NULL; n = next) {
			next = n->next;
			go_on = fn(n, arg);
		}
	}
	m->is_walked = outer;
	shrink(m);
}

static uint32_t reversed(uint32_t x)
{
	x = (x & 0x55555555) << 1 | (x >> 1 & 0x55555555);
	x = (x & 0x33333333) << 2 | (x >> 2 & 0x33333333);
	return __builtin_bswap32((x & 0x0f0f0f0f) << 4 | (x >> 4 & 0x0f0f0f0f));
}

/* The cursor is a hash with its bits reversed. In that order, a slot is one range at any size of table. */
bool mk_map_scan(struct mk_map *m, uint32_t *cursor, unsigned slots,
	bool (*fn)(struct mk_map_node *n, void *arg), void *arg)
{
	bool outer = m->is_walked, go_on = true;

	if (m->count == 0) {
		*cursor = 0;
		return true;
	}
	m->is_walked = true;
	do {
		const uint32_t i = reversed(*cursor) & m->mask, last = *cursor | reversed(~m->mask);

		split(m, i);
		for (struct mk_map_node *n = m->slot[i], *next; go_on && n != NULL; n = next) {
			next = n->next;
			go_on = reversed((uint32_t)n->hash) < *cursor || fn(n, arg);
		}
		if (go_on)
			*cursor = last + 1;
	} while (go_on && *cursor != 0 && --slots > 0);
	m->is_walked = outer;
	shrink(m);
	return go_on;
}
