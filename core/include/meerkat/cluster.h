/*
 * meerkat/cluster.h - cluster nodes, and messages between a plugin's instances on different nodes
 *
 * Each account, room or remote domain has one home node, which handles its stanzas, sessions and
 * slots in order. So most plugins don't need this header. It is for those that must reach an
 * address from another node, cache stored data, or run a task on only one node.
 *
 * All of this also works on a standalone server, which counts as the only node.
 */
#ifndef MK_CLUSTER_H
#define MK_CLUSTER_H

#include <meerkat/session.h>

MK_BEGIN_DECLS

/* ---- nodes ---------------------------------------------------------------------- */

/* Other nodes are numbered from 0. A node keeps its number when it restarts. The numbers are local to
 * this process; between processes, use the node's name. */
enum {
	MK_CLUSTER_HERE = -1,          /* this node                             */
	MK_CLUSTER_NONE = -2,
	MK_CLUSTER_HOME = -3,          /* as a destination: the home of an address */
	MK_CLUSTER_ALL = -4,           /* as a destination: all nodes, this one too */
};
#define MK_CLUSTER_NAME 64

/* The name of a node, for people; "" if this server is no node of a cluster. Any thread. */
MK_API void mk_cluster_name(int node, char name_out[MK_CLUSTER_NAME]);
/* Calls fn for each other node that is up, until fn returns false. Any thread. */
MK_API void mk_cluster_each(bool (*fn)(void *arg, int node), void *arg);
/*
 * Returns the home node of an account, a room or another entity, open or not. If this node is
 * giving the entity up because another node also has it open, the other node is already returned
 * while the slots here are cleared. Workers and jobs.
 */
MK_API int mk_cluster_home(const struct mk_jid *bare);
/* Returns the successor: the node that would become the address's home if its home node were lost.
 * MK_CLUSTER_NONE if there is no other node. Workers and jobs. */
MK_API int mk_cluster_heir(const struct mk_jid *bare);

/* False if the entity is not open on any reachable node. A standalone server always returns true.
 * Workers and jobs. */
MK_API bool mk_cluster_is_open(const struct mk_jid *bare);
/*
 * True if the entity was open on that node when the node was lost; MK_CLUSTER_ALL asks for any lost
 * node. It may be open elsewhere by now, since clients can be back before a plugin hears of the
 * loss. This is known for a minute, even if the node is back. Workers and jobs.
 */
MK_API bool mk_cluster_was_at(const struct mk_jid *bare, int node);

enum mk_cluster_event {
	MK_CLUSTER_UP = 1,             /* the node is up                        */
	MK_CLUSTER_LOST,               /* the node is down or unreachable: its entities are no longer
	                                * open, and have new home nodes */
	MK_CLUSTER_MOVED,              /* node is NONE: entities that are not open may have a new home
	                                * node or successor */
	MK_CLUSTER_MISSED,             /* the queue to the node overflowed and messages were
	                                * dropped. The node is reading again, so resend the state that
	                                * it needs. Also reported if the node was lost
	                                * meanwhile and some of the messages were for a HOME, which may
	                                * be another node now */
};
/* From start(): registers fn, which is called on each worker for these events. */
MK_API int mk_cluster_watch(struct mk_inst *i,
	void (*fn)(struct mk_inst *i, enum mk_cluster_event what, int node));

/* ---- messages ------------------------------------------------------------------- */

/*
 * A message to the same plugin, on the same host type, on another node or here. Nodes of two
 * versions work together during an upgrade, so the format of the bytes has a version. A plugin that
 * changes the format must still handle the old one, and resend in the old one to nodes that answer
 * -MK_EVERSION.
 */
struct mk_cluster_msg {
	uint32_t size;
	uint32_t version;              /* version of the format of bytes        */
	const char *name;              /* which of the plugin's handlers        */
	/* When sending: the destination node, or HERE, HOME, ALL. In a handler: the sending node, or
	 * HERE. */
	int node;
	/* The bare address that it is about, or NULL. It is handled on that entity's worker, even on
	 * nodes that are not its home, and in order with the stanzas to it. */
	const struct mk_jid *about;
	struct mk_str bytes;           /* at most MK_CLUSTER_BYTES              */
};
#define MK_CLUSTER_BYTES (16u << 20)

/*
 * From start(): handles messages of a name and a version. e: the open entity of m->about, or
 * NULL. q: NULL if nobody waits for an answer; otherwise it needs mk_cluster_answer. m is borrowed.
 * -MK_EEXIST: i has such a handler.
 */
struct mk_cluster_question;
typedef void mk_cluster_fn(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q);
MK_API int mk_cluster_handle(struct mk_inst *i, const char *name, uint32_t version, mk_cluster_fn *fn);
/* The same for messages that never report a change of stored rows. They leave what a login has
 * read in memory (mk_read_at_login). */
MK_API int mk_cluster_handle_read_only(struct mk_inst *i, const char *name, uint32_t version,
	mk_cluster_fn *fn);
/* Answers a request, exactly once, in the handler or later. err (0 or -MK_E...) is passed to the
 * requester. bytes are copied. Clears *q. Any thread. */
MK_API void mk_cluster_answer(struct mk_cluster_question **q, int err, struct mk_str bytes);

/*
 * Sends a copy of m and expects no reply. Messages and stanzas from one worker to one node arrive
 * in order. A message arrives once, or not at all if the node is lost. The exception is a message
 * for a HOME: it is resent to the next home node, so both nodes may handle it. Any thread.
 *
 * Messages are dropped while 128 MB are queued for a node that does not read;
 * those for a HOME are also dropped, from 256 MB. MK_CLUSTER_MISSED reports the end of this.
 * Caches (mk_cluster_cache) are invalidated automatically.
 */
MK_API void mk_cluster_tell(struct mk_inst *i, const struct mk_cluster_msg *m);

struct mk_cluster_reply {
	int node;                      /* the node that was asked               */
	/*
	 * 0 or the handler's error. -MK_ENOENT: i does not run there; -MK_EVERSION: it has no such
	 * handler. -MK_ETIMEOUT: there is no answer yet; -MK_ECLOSED: the node was lost; either
	 * way, the request may have been carried out. -MK_ELIMIT: the queue to that
	 * node was full, so it was not asked; or its queue to this node was full, so a long answer
	 * was dropped.
	 */
	int err;
	struct mk_str bytes;
};
/*
 * Like mk_cluster_tell, but collects replies. done runs on this worker, once: when all have
 * answered, or after limit_ms. There is a reply for each node that was asked, this one first;
 * borrowed. replies is NULL if i stops first. Workers only.
 */
MK_API void mk_cluster_ask(struct mk_inst *i, const struct mk_cluster_msg *m, int64_t limit_ms,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data),
	void *data);

/* ---- cache invalidation --------------------------------------------------------- */

/*
 * From start(): registers a named cache of stored data. drop must invalidate the entry for key, or
 * all entries if key.n is 0, for example after the nodes were disconnected. It runs on each worker
 * of each node.
 */
MK_API int mk_cluster_cache(struct mk_inst *i, const char *name,
	void (*drop)(struct mk_inst *i, struct mk_str key));
/* Invalidates key on all nodes. Call it once the new value can be read from storage. Any thread. */
MK_API void mk_cluster_forget(struct mk_inst *i, const char *name, struct mk_str key);

/* ---- what only one node does ---------------------------------------------------- */

/* Like mk_every (slot.h), but fn runs on only one node; if that node is lost, another takes over. Nodes
 * that can't reach each other may both run it, so that must be harmless. From start(). */
MK_API int mk_cluster_every(struct mk_inst *i, int64_t period_ms,
	void (*fn)(struct mk_inst *i, struct mk_store *st));

MK_END_DECLS
#endif
