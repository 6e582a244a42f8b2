/*
 * push/peers.c - see peers.h
 */
#include "peers.h"

struct broadcast { struct mk_inst *inst; struct mk_cluster_msg msg; };

static bool tell_node(void *arg, int node)
{
	struct broadcast *b = arg;

	b->msg.node = node;
	mk_cluster_tell(b->inst, &b->msg);
	return true;
}

void peers_tell(struct mk_inst *i, const char *name, const struct mk_jid *user, struct mk_str bytes)
{
	struct broadcast b = { i, { .size = sizeof b.msg, .version = 1, .name = name, .about = user,
		.bytes = bytes } };

	mk_cluster_each(tell_node, &b);
}
