/*
 * node/id.h - what all nodes agree on by the storage that they share
 *
 * Each name gets a number, which is in every id that the node makes. And the cluster has an id, which
 * only nodes on the same storage know.
 */
#ifndef MK_CLUSTER_NODE_NUMBER_H
#define MK_CLUSTER_NODE_NUMBER_H

#include <meerkat/store.h>
#include "account/account.h"
#include "cluster/wire/control.h"

extern const struct mk_table mk_node_id_table;

/* The name's number, below 1024; it gets the lowest free one if it has none. -MK_EAGAIN, -MK_ELIMIT
 * (1024 names have one). On a thread that may block. */
int mk_node_id_of(struct mk_store *st, const char *name);
/* 0 or -MK_EAGAIN. */
int mk_node_cluster_id(struct mk_store *st, uint8_t id_out[MK_CLUSTER_ID]);
/* The secret of the installation (account/account.h) that all nodes use: that of the first. Existing
 * answers and resources stay as they are there. 0, -MK_EAGAIN, -MK_EINVAL. */
int mk_node_shared_secret(struct mk_store *st, const uint8_t own[MK_SECRET_LEN], uint8_t out[MK_SECRET_LEN]);
/* Its number is free for another name. -MK_ENOENT, -MK_EAGAIN. */
int mk_node_id_forget(struct mk_store *st, const char *name);

#endif
