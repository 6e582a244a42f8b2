/*
 * node/lookup.c - finds the home node of an address, on any thread and without a lock
 */
#include <poll.h>
#include "base/map.h"
#include "cluster/node/local.h"
#include "jid/jid.h"
#include "base/ban.h"

uint64_t mk_node_hash(struct mk_str text) { return mk_hash_keyed(mk_local.key, text.p, text.n) >> 8; }

/* A stanza needs it several times. The address's own hash has a secret key, and more bits than the result. */
uint64_t mk_node_fingerprint(const struct mk_jid *bare)
{
	static _Thread_local struct known { uint64_t hash, fingerprint; } recent[64];
	const uint64_t hash = bare->bare_hash ^ mk_local.key[0];
	struct known *k = &recent[hash % (sizeof recent / sizeof *recent)];

	if (k->hash != hash)
		*k = (struct known){ hash, mk_node_hash(mk_jid_bare(bare)) };
	return k->fingerprint;
}

int mk_node_look_for(uint64_t account, bool *is_open_out)
{
	const struct mk_homes *h = atomic_load_explicit(&mk_local.homes, memory_order_acquire);

	*is_open_out = false;
	return h != NULL ? mk_homes_look_for(h, account, is_open_out) : MK_NODE_HERE;
}

void mk_node_await(void)
{
	const struct mk_homes *h = atomic_load_explicit(&mk_local.homes, memory_order_acquire);

	for (int k = 0; k < 500 && h != NULL && !mk_homes_is_ready(h); k++)
		poll(NULL, 0, 10);
}

bool mk_node_has(uint64_t account)
{
	const struct mk_homes *h = atomic_load_explicit(&mk_local.homes, memory_order_acquire);

	return h != NULL && mk_homes_has(h, account);
}

int mk_node_home_of(const struct mk_jid *bare)
{
	bool is_open;

	return mk_node_look_for(mk_node_fingerprint(bare), &is_open);
}

bool mk_node_was_at(const struct mk_jid *bare, int peer)
{
	const struct mk_homes *h = atomic_load_explicit(&mk_local.homes, memory_order_acquire);

	return h != NULL && mk_homes_was_at(h, mk_node_fingerprint(bare), peer);
}

bool mk_node_is_default_owner(int peer) { return mk_homes_is_default_owner(mk_local.tables.homes, peer); }

int64_t mk_node_tenure_of(const struct mk_jid *bare)
{
	const struct mk_homes *h = atomic_load_explicit(&mk_local.homes, memory_order_acquire);

	return h != NULL ? mk_homes_tenure(h, mk_node_fingerprint(bare)) : 0;
}

int mk_node_successor_of(const struct mk_jid *bare)
{
	const struct mk_homes *h = atomic_load_explicit(&mk_local.homes, memory_order_acquire);

	return h != NULL ? mk_homes_successor(h, mk_node_fingerprint(bare)) : MK_HOME_NONE;
}
