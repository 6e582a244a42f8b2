/*
 * node/inner.h - the parts of this folder among themselves
 */
#ifndef MK_CLUSTER_NODE_INNER_H
#define MK_CLUSTER_NODE_INNER_H

#include "cluster/member/member.h"
#include "cluster/node/node.h"

/* What `meerkatctl cluster status` shows of a node. */
struct mk_node_seen {
	char name[MK_NODE_NAME_MAX + 1], address[MK_NODE_ADDRESS_MAX + 1];
	bool is_here;
	enum mk_member_state state;
	bool is_linked;
	mk_usec since;
	bool is_complete;              /* this node knows all that it has open   */
};
struct mk_node_view {
	struct mk_node_seen *node;     /* mk_free                               */
	size_t n;
	size_t sessions;               /* of all nodes, in this one's table     */
	char trouble[256];             /* why this node is not in the cluster; "" */
};
/* -MK_ECLOSED: there is no cluster. Any thread that may block. */
int mk_node_look(struct mk_node_view *out);

/* The files of this node are in data_dir/cluster. The path of one; mk_free. */
char *mk_node_path(const char *data_dir, const char *name);
#define MK_NODE_CA     "ca.pem"        /* certificate of the cluster's CA       */
#define MK_NODE_CA_KEY "ca.key"        /* on the node that made it              */
#define MK_NODE_ISSUED "issued"        /* there, too: "name address" of all nodes */
#define MK_NODE_OWN    "node.pem"      /* this node's certificate and key       */
#define MK_NODE_SECRET "secret"
#define MK_NODE_STATE   "nodes"         /* state.h                                */
/* 0, or -1 with errno. */
int mk_node_make_folder(const char *data_dir);

#endif
