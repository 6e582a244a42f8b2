/*
 * route/nodes.c - which nodes there are, and which of them is the home of an address (meerkat/cluster.h)
 *
 * A single server is the only node, and the home of everything.
 */
#include "route/nodes.h"

#include <meerkat/region.h>
#include "base/cluster_ops.h"
#include "domain/claim.h"
#include "base/ban.h"

void mk_cluster_name(int node, char name_out[MK_CLUSTER_NAME])
{
	name_out[0] = '\0';
	if (mk_cluster != NULL && node >= MK_CLUSTER_HERE)
		mk_cluster->node_name(node, name_out);
}

void mk_cluster_each(bool (*fn)(void *arg, int node), void *arg)
{
	if (mk_cluster != NULL)
		mk_cluster->each_peer(fn, arg);
}

int mk_cluster_home(const struct mk_jid *bare)
{
	struct mk_claim_at at;
	int node;

	if (mk_cluster == NULL)
		return MK_CLUSTER_HERE;
	/* Every node claims the addresses of regions, but each of them has one home. */
	if (mk_str_eq(mk_jid_domain(bare), MK_STR(MK_REGION_HOST)))
		return mk_cluster->node_home_of(bare);
	if (mk_claim_any(bare, &at) && at.is_named)
		return MK_CLUSTER_HERE;
	node = mk_claim_far_find(bare);
	return node != MK_CLAIMED_NOWHERE ? node : mk_cluster->node_home_of(bare);
}

int mk_cluster_heir(const struct mk_jid *bare)
{
	return mk_cluster != NULL ? mk_cluster->node_successor_of(bare) : MK_CLUSTER_NONE;
}

bool mk_cluster_is_open(const struct mk_jid *bare) { return mk_cluster == NULL ||
	mk_cluster->is_open_anywhere(bare); }

static _Atomic int64_t patience = 1;

void mk_nodes_set_patience(int64_t factor) { patience = factor; }

int64_t mk_nodes_timeout(int64_t time) { return time * patience; }

static _Atomic int64_t repairs;

void mk_nodes_count_repairs(int64_t change) { atomic_fetch_add(&repairs, change); }

bool mk_nodes_have_repairs(void) { return atomic_load(&repairs) != 0; }

bool mk_cluster_was_at(const struct mk_jid *bare, int node)
{
	return mk_cluster != NULL && (node >= 0 || node == MK_CLUSTER_ALL) && mk_cluster->node_was_at(bare,
		node);
}
