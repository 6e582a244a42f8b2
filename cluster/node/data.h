/*
 * node/data.h - asks the plugins for data that only this node has (meerkat/svc/node-data.h)
 */
#ifndef MK_CLUSTER_NODE_DATA_H
#define MK_CLUSTER_NODE_DATA_H

#include <meerkat/command.h>

/* In the job of c: adds their warnings to its answer. False if there is none. */
bool mk_node_data_warn(struct mk_cmd *c, struct mk_store *st);

#endif
