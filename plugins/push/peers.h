/*
 * push/peers.h - messages to this plugin on the other nodes of a cluster
 */
#ifndef PUSH_PEERS_H
#define PUSH_PEERS_H

#include <meerkat/cluster.h>

/* Sends a message of version 1 to the user's worker on every node but this one. Any thread. */
void peers_tell(struct mk_inst *i, const char *name, const struct mk_jid *user, struct mk_str bytes);

#endif
