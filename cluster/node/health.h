/*
 * node/health.h - the cluster's findings for `meerkatctl check`
 */
#ifndef MK_CLUSTER_NODE_HEALTH_H
#define MK_CLUSTER_NODE_HEALTH_H

#include <meerkat/check.h>

/* Reports what this node knows of the others, without asking them. Jobs only. */
void mk_node_health(struct mk_check *c);

#endif
