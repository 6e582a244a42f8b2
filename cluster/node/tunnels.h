/*
 * node/tunnels.h - the tunnels of a storage backend with a copy on each node (meerkat/replicated.h)
 *
 * They are open for as long as storage is, which is longer than this node runs. Until the control thread
 * starts, a thread of this file listens on the cluster's port and accepts nothing but tunnels. Each tunnel
 * has a thread, so a busy database can't delay heartbeats.
 */
#ifndef MK_CLUSTER_NODE_TUNNELS_H
#define MK_CLUSTER_NODE_TUNNELS_H

#include <meerkat/replicated.h>
#include "cluster/node/auth.h"
#include "conf/config.h"

/* See base/cluster_ops.h. */
int  mk_tunnels_open(const struct mk_config *c, bool is_upgrade, struct mk_diag *d,
	struct mk_replicated_node *node_out);
int  mk_tunnels_listen(struct mk_diag *d);
int  mk_tunnels_dial(const char *address, const struct mk_greeting *g, struct mk_greeting *answer_out);
void mk_tunnels_close(void);

/* Takes an authenticated connection. Any thread. */
void mk_tunnels_accept(int fd, gnutls_session_t tls);
/* The control thread is about to listen. Returns the listening socket, which the caller takes, or -1. */
int  mk_tunnels_stop_listening(void);
/* Reads the certificate and the secret again. Main thread. */
int  mk_tunnels_renew(const struct mk_config *c, struct mk_diag *d);
/* Takes *auth, with which the control thread has accepted tunnels, and frees it after the last one. */
void mk_tunnels_retire_auth(struct mk_peer_auth **auth);

#endif
