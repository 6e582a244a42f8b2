/*
 * node/sockets.h - env.h implemented on TCP, TLS and libevent
 *
 * One thread runs the loop (mk_sockets_turn) and all callbacks. A connection is reported only after the other
 * side has authenticated (node/auth.h). The mesh, the channels and the promises each have an env with
 * its own callbacks. Connections for an env without callbacks are closed.
 */
#ifndef MK_CLUSTER_NODE_SOCKETS_H
#define MK_CLUSTER_NODE_SOCKETS_H

#include "cluster/env.h"
#include "cluster/node/auth.h"
#include "loop/job.h"

struct mk_sockets;
/* auth must outlive the result. DNS lookups run in the pool. Returns 0 or -MK_EIO. */
int  mk_sockets_new(const struct mk_peer_auth *auth, struct mk_pool *names, struct mk_sockets **out);
/* New connections use auth from now on. The previous one must stay valid for the existing connections. */
void mk_sockets_renew(struct mk_sockets *s, const struct mk_peer_auth *auth);
/* Closes all connections. The loop must not be running, and the pool must be idle. */
void mk_sockets_free(struct mk_sockets **s);
/* All kinds of connection share one listener, at the address of the first mk_env_listen. */
struct mk_env *mk_sockets_env(struct mk_sockets *s, enum mk_peer_auth_kind kind);

/* If an address does not answer, a third node may relay the connection. Without these ops, none does. */
struct mk_relay_ops {
	/* Returns the address of a node that may reach that address, or NULL. */
	const char *(*relay_for)(const char *address);
	/* True if this node relays connections to that address. */
	bool (*reaches)(const char *address);
};
void mk_sockets_relay(struct mk_sockets *s, const struct mk_relay_ops *ops);

/* Takes an authenticated connection of the kind MK_PEER_TUNNEL. Without such a function, it is closed. */
typedef void mk_tunnel_fn(int fd, gnutls_session_t tls);
void mk_sockets_on_tunnel(struct mk_sockets *s, mk_tunnel_fn *fn);

/* Members may dial this many connections at once, so allow that many more to be unauthenticated. */
void mk_sockets_expect(struct mk_sockets *s, unsigned connections);

/* Why a dialled connection has recently failed for a certificate or the secret, or "". */
const char *mk_sockets_rejection(const struct mk_sockets *s);

/* For an upgrade: get the listening socket, and hand one over before mk_env_listen. */
int  mk_sockets_listener(const struct mk_sockets *s);
void mk_sockets_inherit(struct mk_sockets *s, int listener);

/* Slows the envs' clock by this factor, which stretches all timeouts. Call before an env is used. */
void mk_sockets_set_timeout_factor(struct mk_sockets *s, int64_t factor);
mk_usec mk_sockets_now(const struct mk_sockets *s);    /* the envs' clock */
/* One loop iteration: waits for events, at most until the given time, and handles them. */
void mk_sockets_turn(struct mk_sockets *s, mk_usec until);
/* True while a closed connection may still have data to send. */
bool mk_sockets_is_sending(const struct mk_sockets *s);
/* Runs m->fn(m) in the loop. Any thread. */
void mk_sockets_post(struct mk_sockets *s, struct mk_msg *m);
/* Runs the messages that are still queued. For use after the loop has ended. */
void mk_sockets_drain(struct mk_sockets *s);

/*
 * Detaches the connection from the env and frees p. Returns the socket, with its TLS session in *tls_out.
 * Returns -MK_EAGAIN while output is still buffered; `ready` is called once it is sent.
 */
int  mk_sockets_take(struct mk_pipe *p, gnutls_session_t *tls_out);
/* The traffic secrets of its session. After mk_sockets_take they are valid until the callback returns. */
const struct mk_record *mk_sockets_secrets(const struct mk_pipe *p);
/* True if this node has dialled the connection through a third one. */
bool mk_sockets_is_relayed(const struct mk_pipe *p);

#endif
