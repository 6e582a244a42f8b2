/*
 * env.h - the clock, random numbers and connections, as the cluster's protocol code sees them
 *
 * member/, link/, directory/ and home/ get these only through an env, so they run unchanged on real sockets
 * (node/sockets.h) and in the simulator (sim/world.h). An env belongs to one thread, which also runs its
 * callbacks.
 */
#ifndef MK_CLUSTER_ENV_H
#define MK_CLUSTER_ENV_H

#include <meerkat/types.h>

struct mk_env;
struct mk_pipe;                        /* a connection: an ordered stream of bytes in each direction */

/* Callbacks to the node. They may call any function of the env. */
struct mk_env_events {
	void (*woken)(void *node);             /* the time set by mk_env_wake has come */
	/* An incoming connection. The result is passed to `ready` as `link`. */
	void *(*accepted)(void *node, struct mk_pipe *p);
	/* Receive or send, which last returned 0, may now make progress or report an error. */
	void (*ready)(void *node, void *link);
};

struct mk_env_ops {
	mk_usec (*now)(struct mk_env *e);
	void (*random_bytes)(struct mk_env *e, void *out, size_t n);
	void (*wake)(struct mk_env *e, mk_usec at);
	int (*listen)(struct mk_env *e, const char *address);
	struct mk_pipe *(*dial)(struct mk_env *e, const char *address, void *link);
	int (*send)(struct mk_pipe *p, const void *bytes, size_t n);
	int (*receive)(struct mk_pipe *p, void *out, size_t n);
	void (*close)(struct mk_pipe *p);
	bool (*names)(struct mk_pipe *p, struct mk_str node);
};

struct mk_env {
	const struct mk_env_ops *ops;
	/* The node sets these before the env runs. */
	const struct mk_env_events *events;
	void *node;
};

/* Monotonic, and unrelated to the clock of any other node. */
static inline mk_usec mk_env_now(struct mk_env *e) { return e->ops->now(e); }
static inline void mk_env_random(struct mk_env *e, void *out, size_t n)
{
	e->ops->random_bytes(e, out, n);
}
/* There is one timer: a new time replaces the old one. */
static inline void mk_env_wake(struct mk_env *e, mk_usec at) { e->ops->wake(e, at); }
/* Returns 0, or -MK_ECONFLICT if the address is in use. */
static inline int mk_env_listen(struct mk_env *e, const char *address)
{
	return e->ops->listen(e, address);
}
/* Does not block. Until the connection is established, send and receive return 0. */
static inline struct mk_pipe *mk_env_dial(struct mk_env *e, const char *address, void *link)
{
	return e->ops->dial(e, address, link);
}
/*
 * Returns how many bytes were accepted, which may be fewer than n; 0 means no room now. Errors:
 *	-MK_ECLOSED    the other side closed the connection, or its process has exited
 *	-MK_ENOENT     the machine refused the connection: nothing listens at that address
 *	-MK_ETIMEOUT   no answer
 */
static inline int mk_env_send(struct mk_env *e, struct mk_pipe *p, const void *bytes, size_t n)
{
	return e->ops->send(p, bytes, n);
}
/* Returns how many bytes were received. An error is reported only after all data before it. */
static inline int mk_env_receive(struct mk_env *e, struct mk_pipe *p, void *out, size_t n)
{
	return e->ops->receive(p, out, n);
}
/* Frees p. Accepted output is still sent, and `ready` is not called for p again. */
static inline void mk_env_close(struct mk_env *e, struct mk_pipe *p) { e->ops->close(p); }
/* True if the other side is authenticated as that node. Call it once data has arrived on p. */
static inline bool mk_env_names(struct mk_env *e, struct mk_pipe *p, struct mk_str node)
{
	return e->ops->names(p, node);
}

#endif
