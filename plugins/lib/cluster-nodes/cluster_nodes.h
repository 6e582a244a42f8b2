/*
 * cluster-nodes/cluster_nodes.h - nodes by their names
 */
#ifndef CLUSTER_NODES_H
#define CLUSTER_NODES_H

#include <meerkat/cluster.h>

static inline bool is_in_cluster(void)
{
	char name[MK_CLUSTER_NAME];

	mk_cluster_name(MK_CLUSTER_HERE, name);
	return name[0] != '\0';
}

struct named_node {
	const char *name;
	int node;
};

static inline bool named_node_try(void *search, int node)
{
	struct named_node *s = search;
	char name[MK_CLUSTER_NAME];

	mk_cluster_name(node, name);
	if (mk_streq(name, s->name))
		s->node = node;
	return s->node == MK_CLUSTER_NONE;
}

/* Among the nodes that mk_cluster_each gives. MK_CLUSTER_NONE if none has the name. */
static inline int other_node_named(const char *name)
{
	struct named_node s = { name, MK_CLUSTER_NONE };

	mk_cluster_each(named_node_try, &s);
	return s.node;
}

#endif
