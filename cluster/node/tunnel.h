/*
 * node/tunnel.h - one tunnel: a local socket whose bytes travel over an authenticated connection
 *
 * The first record in each direction is a greeting. Each further one has a byte 0 and then data. A record
 * without data shows that the sender is alive. All functions block; any thread.
 */
#ifndef MK_CLUSTER_NODE_TUNNEL_H
#define MK_CLUSTER_NODE_TUNNEL_H

#include <meerkat/replicated.h>
#include "cluster/node/auth.h"

struct mk_tunnel {
	int fd, local;                 /* -1: none yet */
	gnutls_session_t tls;
	int64_t timeout_factor;
};

/* Connects and authenticates, and exchanges the greetings. Returns 0, -MK_ECLOSED, or -MK_EPERM with the
 * reason in *why_out. */
int  mk_tunnel_dial(struct mk_tunnel *t, const struct mk_peer_auth *auth, const char *address,
	const struct mk_greeting *g, struct mk_greeting *answer_out, const char **why_out);
/* On the side that was dialled. */
bool mk_tunnel_read_greeting(struct mk_tunnel *t, struct mk_greeting *out);
bool mk_tunnel_answer(struct mk_tunnel *t, const struct mk_greeting *g);
/* Copies in both directions until one side closes, or the other node falls silent. */
void mk_tunnel_copy(struct mk_tunnel *t);
void mk_tunnel_close(struct mk_tunnel *t);

#endif
