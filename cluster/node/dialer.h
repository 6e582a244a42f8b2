/*
 * node/dialer.h - opens a channel link from each worker to each other node
 *
 * The dialer connects and exchanges HELLO and HELLO_ACK, then hands the link to its worker. If the worker
 * reports that the link broke, a new one is dialled, with backoff.
 */
#ifndef MK_CLUSTER_NODE_DIALER_H
#define MK_CLUSTER_NODE_DIALER_H

#include "cluster/link/mesh.h"

struct mk_dialer_conf {
	struct mk_env *env;                    /* not shared with the mesh */
	const struct mk_mesh *mesh;
	const uint8_t *cluster;                /* the cluster id; must outlive the dialer */
	unsigned workers;                      /* the number of links to each node */
	void *arg;
	/*
	 * Hands over a link after the handshake. Returns true if it took the pipe, or false if output is
	 * still buffered, in which case it is called again later.
	 */
	bool (*open)(void *arg, int peer, unsigned worker, bool is_ours, struct mk_pipe *pipe);
	/* Returns the peer of a member, or -1. */
	int (*peer_of)(void *arg, const char *name);
	/* A link was closed because of an invalid handshake. from is the node's name, or "". */
	void (*broken)(void *arg, const char *from);
};

struct mk_dialer;
struct mk_dialer *mk_dialer_new(const struct mk_dialer_conf *c);
void mk_dialer_free(struct mk_dialer **l);
/* Start and stop dialling a peer, and redial one link that broke. */
void mk_dialer_up(struct mk_dialer *l, int peer, const char *name);
void mk_dialer_down(struct mk_dialer *l, int peer);
void mk_dialer_lost(struct mk_dialer *l, int peer, unsigned worker);
/* The minor version that the last handshake with this peer agreed on. */
uint32_t mk_dialer_minor(const struct mk_dialer *l, int peer);

#endif
