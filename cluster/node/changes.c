/*
 * node/changes.c - when an address may last have changed its home node (meerkat/reconcile.h)
 *
 * The control thread writes the times, and any thread reads them. Addresses share them.
 */
#include <meerkat/lease.h>
#include <meerkat/reconcile.h>

#include "cluster/node/local.h"
#include "base/ban.h"

#define TIMES 65536

/* In seconds, rounded up. */
static _Atomic uint32_t changed[TIMES], all_changed;

void mk_node_note_change(void *, const uint64_t *account)
{
	*(account != NULL ? &changed[*account % TIMES]
			  : &all_changed) = (uint32_t)(mk_now_usec() / 1000000 + 1);
}

bool mk_cluster_may_have_moved(struct mk_str bare, mk_usec since)
{
	/* A node without a lease may not have heard of its takeover. */
	return all_changed > since / 1000000 || changed[mk_node_hash(bare) % TIMES] > since / 1000000 ||
		mk_server_is_paused();
}
