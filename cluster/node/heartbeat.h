/*
 * node/heartbeat.h - which nodes use the database right now
 *
 * A running node rewrites a row of its own every cluster.storage_heartbeat, and deletes it when it stops.
 * A process that is not linked to the nodes can so tell whether it would disturb them.
 *
 * A second row has the node's newest id, and stays. From it, a node that starts while this one is down learns
 * how far its tombstones must reach (store/tombstone.h).
 */
#ifndef MK_CLUSTER_NODE_HEARTBEAT_H
#define MK_CLUSTER_NODE_HEARTBEAT_H

#include <meerkat/store.h>
#include "conf/config.h"

/* As mk_node_check_alone, but only for nodes that would serve beside this one without a lease. */
int  mk_heartbeat_check_versions(struct mk_store *st, struct mk_diag *d);
/* Writes the first heartbeat of the node with this id. Main thread; workers run. 0 or -MK_EAGAIN. */
int  mk_heartbeat_start(struct mk_store *st, const struct mk_config_cluster *c, int node_id);
/* is_replaced: another process continues as this node, and keeps the row. Main thread. */
void mk_heartbeat_stop(bool is_replaced);
/* Deletes the rows of all nodes. */
enum mk_store_status mk_heartbeat_clear(struct mk_store *st);

/*
 * 0 if no other node uses this server's storage. Otherwise -MK_ECONFLICT, or -MK_EAGAIN if storage does not
 * answer, with a line in d. After a node has crashed, the first call blocks for three of its heartbeats.
 * The server need not be a node. Any thread that may block.
 */
int  mk_node_check_alone(const struct mk_config *c, struct mk_diag *d);

#endif
