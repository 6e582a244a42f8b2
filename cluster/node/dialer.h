/*
 * node/dialer.h - a link of its own from each worker to each other node
 *
 * Dials and greets. What is open belongs to the worker, which tells if it breaks: then another
 * one is dialled, after a while that grows.
 */
#ifndef MK_CLUSTER_NODE_LANES_H
#define MK_CLUSTER_NODE_LANES_H

#include "cluster/link/mesh.h"

struct mk_dialer_conf {
	struct mk_env *env;                    /* of its own                  */
	const struct mk_mesh *mesh;
	const uint8_t *cluster;                /* as of the mesh; lives longer */
	unsigned workers;                      /* so many links to each node  */
	void *arg;
	/* A link that is greeted. False: what was sent on it is still here, ask again later. True: it is
	 * not the env's any more. */
	bool (*open)(void *arg, int peer, unsigned worker, bool is_ours, struct mk_pipe *pipe);
	/* A member's peer, or -1. */
	int (*peer_of)(void *arg, const char *name);
	/* A greeting is none that a node of this cluster sends, and its link ends. from: a name, or "". */
	void (*broken)(void *arg, const char *from);
};

struct mk_dialer;
struct mk_dialer *mk_dialer_new(const struct mk_dialer_conf *c);
void mk_dialer_free(struct mk_dialer **l);
/* A process of that name is there: links are dialled to it; it is gone: no more. */
void mk_dialer_up(struct mk_dialer *l, int peer, const char *name);
void mk_dialer_down(struct mk_dialer *l, int peer);
void mk_dialer_lost(struct mk_dialer *l, int peer, unsigned worker);
/* The minor version that the last greeting with this peer agreed on. */
uint32_t mk_dialer_minor(const struct mk_dialer *l, int peer);

#endif
