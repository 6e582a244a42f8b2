/*
 * login-bans/shared.c - finds the addresses that many people share, such as a balancer's or a school's
 *
 * Accounts are counted in a fixed table of keyed hashes, without a lock; a network that is displaced starts
 * again. The result is a record in the table of bans, so it is stored and reaches the other nodes.
 */
#include "login-bans.h"

#include <meerkat/hash.h>
#include <stdatomic.h>

enum { BUCKETS = 32768, MANY = 5 };

static struct bucket {
	_Atomic uint32_t network, names[MANY - 1];
} buckets[BUCKETS];

/* True for each MANYth different name of a network. */
static bool count_name(const struct target *target)
{
	const uint64_t hash = mk_hash_bytes(&target->network, sizeof target->network);
	const uint32_t network = (uint32_t)(hash >> 32) | 1;
	const uint32_t name = (uint32_t)mk_hash_str(mk_strz(target->name)) | 1;
	struct bucket *b = &buckets[hash % BUCKETS];

	if (b->network != network) {
		b->network = network;
		for (int k = 0; k < MANY - 1; k++)
			b->names[k] = 0;
	}
	for (int k = 0; k < MANY - 1; k++) {
		uint32_t found = 0;

		if (atomic_compare_exchange_strong(&b->names[k], &found, name) || found == name)
			return false;
	}
	b->network = 0;
	return true;
}

bool shared_has(struct mk_inst *i, const struct network *n)
{
	const struct target mark = { *n, SHARED_NAME };

	return network_is_private(n) || table_get(table_of(i), &mark).changed != 0;
}

void shared_note_login(struct mk_inst *i, const struct target *target)
{
	const struct target mark = { target->network, SHARED_NAME };

	if (network_is_private(&target->network) || !count_name(target) ||
		table_get(table_of(i), &mark).changed > mk_wall_ms() - REMEMBER_MS / 2)
		return;
	const struct ban b = ban_next(i, &mark);

	if (table_merge(table_of(i), &b) < 0)
		return;
	cluster_send_ban(i, &b);
	store_put_later(i, &b);
}
