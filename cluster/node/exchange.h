/*
 * node/exchange.h - sends the CA's key and the domains' certificates to peers that lack them
 *
 * Private keys travel only over the links between nodes, never through the database. Main thread.
 */
#ifndef MK_CLUSTER_NODE_EXCHANGE_H
#define MK_CLUSTER_NODE_EXCHANGE_H

#include <meerkat/cluster.h>
#include "conf/config.h"

/* Before the node has peers. */
void mk_exchange_start(const struct mk_config *c);
/* The main thread must refuse calls by now (mk_main_call). */
void mk_exchange_stop(void);
/* Sends a list of certificates (certificates.h) to a peer, or to MK_CLUSTER_ALL. */
void mk_exchange_send_list(int node, struct mk_str list);
/* True if a peer has reported that it has the CA's key. Any thread. */
bool mk_exchange_peer_has_ca_key(void);

#endif
