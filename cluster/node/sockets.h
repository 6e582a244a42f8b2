/*
 * node/sockets.h - the world of env.h on real sockets
 *
 * One thread runs it (mk_sockets_turn) and all that lives on it. Every connection is TLS, and
 * what runs here hears of one only when the other side has proved who it is (node/auth.h). There
 * is an env for the mesh and one for lanes, so that each has a node of its own.
 */
#ifndef MK_CLUSTER_NODE_SOCKETS_H
#define MK_CLUSTER_NODE_SOCKETS_H

#include "cluster/env.h"
#include "cluster/node/auth.h"
#include "loop/job.h"

struct mk_sockets;
/* pass lives longer; names is a pool in which names are looked up. 0, -MK_EIO, or -MK_ENOENT:
 * there is no libevent. */
int  mk_sockets_new(const struct mk_peer_auth *pass, struct mk_pool *names, struct mk_sockets **out);
/* Connections that begin from now on use this one. The old one lives as long. */
void mk_sockets_renew(struct mk_sockets *s, const struct mk_peer_auth *pass);
/* Ends what is left. The thread has ended, or is this one; nobody uses the pool any more. */
void mk_sockets_free(struct mk_sockets **s);
/* Listens at the address of the first mk_env_listen, for all kinds. */
struct mk_env *mk_sockets_env(struct mk_sockets *s, enum mk_peer_auth_kind kind);

/* If an address does not answer, a third node may carry the connection. Without these, none does. */
struct mk_relay_ops {
	/* The address of a node that may reach that one; NULL: there is none. */
	const char *(*between)(const char *address);
	/* Whether this node connects others to that address. */
	bool (*reaches)(const char *address);
};
void mk_sockets_relay(struct mk_sockets *s, const struct mk_relay_ops *ops);

/* Where it listens; and to listen there instead of at a new one, before mk_env_listen. Taken. */
int  mk_sockets_listener(const struct mk_sockets *s);
void mk_sockets_inherit(struct mk_sockets *s, int listener);

/* For all that lives on it, time goes by so many times more slowly. Before there is an env in use. */
void mk_sockets_slow(struct mk_sockets *s, int64_t patience);
mk_usec mk_sockets_now(const struct mk_sockets *s);    /* of the envs           */
/* Waits for something to happen, until then at the latest, and does it. */
void mk_sockets_turn(struct mk_sockets *s, mk_usec until);
/* What was closed may still have something to send. */
bool mk_sockets_is_sending(const struct mk_sockets *s);
/* m->fn(m) runs in a turn. Any thread. */
void mk_sockets_post(struct mk_sockets *s, struct mk_msg *m);
/* Runs what was posted, once the thread has ended. */
void mk_sockets_drain(struct mk_sockets *s);

/* Takes the connection away from the env: p is gone, and *tls_out reads and writes the socket that is
 * returned. -MK_EAGAIN: some of what was sent is still here; `ready` is called when it is not. */
int  mk_sockets_take(struct mk_pipe *p, gnutls_session_t *tls_out);

#endif
