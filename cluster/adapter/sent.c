/*
 * adapter/sent.c - what each worker has recently given to its clients (meerkat/reconcile.h)
 *
 * A set-associative table of fixed size. An entry has 40 bits of its key's hash and 24 bits of its version.
 * A new entry evicts the oldest one of its set.
 */
#include "cluster/adapter/reconcile.h"

#include "cluster/adapter/adapter.h"
#include "base/ban.h"

enum { SET_BITS = 15, WAYS = 8, VERSION_BITS = 24 };

static _Thread_local struct { struct mk_adapter_later cleanup; uint64_t (*set)[WAYS]; } table;

static void table_free(struct mk_adapter_later *l)
{
	mk_list_remove(&l->node);
	mk_free(table.set);
	table.set = NULL;
}

/* The finaliser of SplitMix64, since callers may combine their keys with a weak hash. */
static uint64_t mix(uint64_t x)
{
	x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
	return x ^ x >> 31;
}

static uint64_t entry_of(uint64_t hash, uint64_t version)
{
	return hash >> VERSION_BITS << VERSION_BITS | mix(version) >> (64 - VERSION_BITS);
}

/* The way that has the key, or else the last one. */
static int find(const uint64_t *set, uint64_t hash)
{
	int k = 0;

	while (k < WAYS - 1 && (set[k] ^ hash) >> VERSION_BITS != 0)
		k++;
	return k;
}

bool mk_reconcile_is_active(void) { return mk_cluster != NULL; }

void mk_reconcile_note_sent(uint64_t key, uint64_t version)
{
	uint64_t hash = mix(key), *set;

	if (table.set == NULL) {
		if (!mk_node_is_running())
			return;
		table.set = mk_alloc(sizeof *table.set << SET_BITS);
		mk_adapter_later(&table.cleanup, table_free);
	}
	set = table.set[hash % (1u << SET_BITS)];
	for (int k = find(set, hash); k > 0; k--)
		set[k] = set[k - 1];
	set[0] = entry_of(hash, version);
}

bool mk_reconcile_was_sent(uint64_t key, uint64_t version)
{
	uint64_t hash = mix(key);
	const uint64_t *set = table.set != NULL ? table.set[hash % (1u << SET_BITS)] : NULL;

	return set != NULL && set[find(set, hash)] == entry_of(hash, version);
}
