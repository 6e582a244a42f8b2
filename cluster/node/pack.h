/*
 * node/pack.h - serialises a peer for an upgrade: by name, because the new process numbers its peers anew
 */
#ifndef MK_CLUSTER_NODE_PACK_H
#define MK_CLUSTER_NODE_PACK_H

#include <meerkat/pack.h>
#include "cluster/node/node.h"

static inline void mk_node_pack(int peer, struct mk_pack *p)
{
	char name[MK_NODE_NAME_MAX + 1];

	mk_node_name(peer, name);
	mk_pack_str(p, mk_strz(name));
}

/* Below 0: u has failed. */
static inline int mk_node_unpack(struct mk_unpack *u)
{
	int peer = mk_node_expect(mk_unpack_str(u));

	if (peer < 0)
		mk_unpack_fail(u);
	return peer;
}

#endif
