/*
 * login-bans/known.c - the names whose last password from a network was right
 *
 * A fixed table of keyed hashes, without a lock. A pair that is displaced only loses its exemption.
 */
#include "login-bans.h"

#include <meerkat/hash.h>

enum { BUCKETS = 32768, WAYS = 4 };

static _Atomic uint32_t tags[BUCKETS][WAYS];

struct place { _Atomic uint32_t *bucket; uint32_t tag, way; };

static struct place place_of(const struct target *target)
{
	uint64_t hash = mk_hash_bytes(target, offsetof(struct target, name) + strlen(target->name));

	return (struct place){ tags[hash % BUCKETS], (uint32_t)(hash >> 32) | 1, hash / BUCKETS % WAYS };
}

/* WAYS if the bucket lacks the tag. */
static uint32_t find(const struct place *p, uint32_t tag)
{
	uint32_t k = 0;

	while (k < WAYS && p->bucket[k] != tag)
		k++;
	return k;
}

bool known_has(const struct target *target)
{
	struct place p = place_of(target);

	return find(&p, p.tag) < WAYS;
}

void known_add(const struct target *target)
{
	struct place p = place_of(target);
	uint32_t unused = find(&p, 0);

	if (target->name[0] != '\0' && find(&p, p.tag) == WAYS)
		p.bucket[unused < WAYS ? unused : p.way] = p.tag;
}

void known_remove(const struct target *target)
{
	struct place p = place_of(target);

	for (uint32_t k = 0; k < WAYS; k++)
		if (p.bucket[k] == p.tag)
			p.bucket[k] = 0;
}
