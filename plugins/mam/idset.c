/*
 * mam/idset.c - a set of 64-bit keys that grows as needed
 *
 * Open addressing, at most half full. The key 0 is never in the set. The caller locks.
 */
#include "mam.h"

#define ROOM_MIN 256

/* The place that has key, or the empty one where it belongs. */
static uint64_t *place_of(const struct id_set *s, uint64_t key)
{
	uint32_t k = (uint32_t)((key ^ key >> 32) * UINT64_C(0x9e3779b97f4a7c15) >> 32) & (s->room - 1);

	while (s->key[k] != 0 && s->key[k] != key)
		k = (k + 1) & (s->room - 1);
	return &s->key[k];
}

static void grow(struct id_set *s)
{
	struct id_set larger = { .n = s->n, .room = s->room != 0 ? 2 * s->room : ROOM_MIN };

	larger.key = mk_alloc(larger.room * sizeof *larger.key);
	for (uint32_t k = 0; k < s->room; k++)
		if (s->key[k] != 0)
			*place_of(&larger, s->key[k]) = s->key[k];
	mk_free(s->key);
	*s = larger;
}

bool id_set_has(const struct id_set *s, uint64_t key)
{
	return s->n != 0 && *place_of(s, key) != 0;
}

void id_set_add(struct id_set *s, uint64_t key)
{
	if (key == 0 || id_set_has(s, key))
		return;
	if (s->n >= s->room / 2)
		grow(s);
	*place_of(s, key) = key;
	s->n++;
}

void id_set_clear(struct id_set *s)
{
	mk_free(s->key);
	*s = (struct id_set){ 0 };
}
