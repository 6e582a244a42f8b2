/*
 * env.h - all that the code of a node has of the world: time, chance, connections
 *
 * Nothing in this folder asks the system for any of it. So a node runs in the simulator as it
 * runs anywhere else. An env belongs to one thread, which also calls its node.
 */
#ifndef MK_CLUSTER_ENV_H
#define MK_CLUSTER_ENV_H

#include <meerkat/types.h>

struct mk_env;
struct mk_pipe;                        /* a connection: bytes in order, both ways */

/* What a node hears. It may call any function of its env meanwhile. */
struct mk_env_events {
	void (*woken)(void *node);             /* the time of mk_env_wake has come */
	/* Somebody has dialled. Returns what `ready` gets as `link`. */
	void *(*accepted)(void *node, struct mk_pipe *p);
	/* Since it last returned 0, receive or send may have something else to say. */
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
	/* The node sets these before anything can happen. */
	const struct mk_env_events *events;
	void *node;
};

/* Monotonic. It has nothing to do with the clock of any other node. */
static inline mk_usec mk_env_now(struct mk_env *e) { return e->ops->now(e); }
static inline void mk_env_random(struct mk_env *e, void *out, size_t n)
{
	e->ops->random_bytes(e, out, n);
}
/* There is one alarm: a new time replaces the old one. */
static inline void mk_env_wake(struct mk_env *e, mk_usec at) { e->ops->wake(e, at); }
/* 0, or -MK_ECONFLICT: somebody else listens there. */
static inline int mk_env_listen(struct mk_env *e, const char *address)
{
	return e->ops->listen(e, address);
}
/* Returns at once. Until it is connected, nothing can be sent or received. */
static inline struct mk_pipe *mk_env_dial(struct mk_env *e, const char *address, void *link)
{
	return e->ops->dial(e, address, link);
}
/*
 * How many bytes were taken, maybe fewer than n: 0 means that there is no room now. A
 * connection that has ended returns
 * -MK_ECLOSED    the other side closed it, or its process is gone
 * -MK_ENOENT     the other machine is there, but nobody listens at that address
 * -MK_ETIMEOUT   nothing answers
 */
static inline int mk_env_send(struct mk_env *e, struct mk_pipe *p, const void *bytes, size_t n)
{
	return e->ops->send(p, bytes, n);
}
/* The same for what has come; the end is told when everything before it was received. */
static inline int mk_env_receive(struct mk_env *e, struct mk_pipe *p, void *out, size_t n)
{
	return e->ops->receive(p, out, n);
}
/* What was taken is still sent. p is gone, and `ready` is not called for it any more. */
static inline void mk_env_close(struct mk_env *e, struct mk_pipe *p) { e->ops->close(p); }
/* Whether the other side of a connection that has received something may have that name. */
static inline bool mk_env_names(struct mk_env *e, struct mk_pipe *p, struct mk_str node)
{
	return e->ops->names(p, node);
}

#endif
