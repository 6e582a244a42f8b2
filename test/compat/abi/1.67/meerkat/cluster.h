/*
 * meerkat/cluster.h - the nodes of the cluster, and what a plugin tells itself on another one
 *
 * An account, a room or a remote domain has one home in the cluster. All about it happens there,
 * in order: stanzas, sessions, slots. So most plugins need nothing of this header. It is for who
 * has to reach an address from elsewhere, keeps data of storage in memory, or does what must
 * happen only once.
 *
 * A server that is no node of a cluster is the only node. All of this works there, too.
 *
 * Since 1.28.
 */
#ifndef MK_CLUSTER_H
#define MK_CLUSTER_H

#include <meerkat/session.h>

MK_BEGIN_DECLS

/* ---- nodes ---------------------------------------------------------------------- */

/* Another node is a number from 0 on. This process keeps it, also when that node starts anew. To
 * other processes it means nothing: they know the name. */
enum {
	MK_CLUSTER_HERE = -1,          /* this node                             */
	MK_CLUSTER_NONE = -2,
	MK_CLUSTER_HOME = -3,          /* as a destination: the home of an address */
	MK_CLUSTER_ALL = -4,           /* as a destination: all nodes, this one too */
};
#define MK_CLUSTER_NAME 64

/* The name of a node, for people; "" if this server is no node of a cluster. Any thread. */
MK_API void mk_cluster_name(int node, char name_out[MK_CLUSTER_NAME]);
/* Each other node that is there now, until fn returns false. Any thread. */
MK_API void mk_cluster_each(bool (*fn)(void *arg, int node), void *arg);
/*
 * Which node is the home of an account, a room, or another entity, open or not. While one is taken
 * from this node, because another has it, too, its slots are cleared: then this tells the other
 * one already. Workers and jobs.
 */
MK_API int mk_cluster_home(const struct mk_jid *bare);
/* Which node would be its home if that one were gone; MK_CLUSTER_NONE: there is no other. Workers
 * and jobs. */
MK_API int mk_cluster_heir(const struct mk_jid *bare);

/* False: it is open on no node that can be reached. A server that is the only node does not look, and
 * says true. Workers and jobs. Since 1.32. */
MK_API bool mk_cluster_is_open(const struct mk_jid *bare);
/*
 * True: it was open on that node when the node was lost; MK_CLUSTER_ALL asks for any lost node. It may be
 * open elsewhere by now, since clients can be back before a plugin hears of the loss. This is known
 * for a minute, or until the node is back. Workers and jobs. Since 1.53.
 */
MK_API bool mk_cluster_was_at(const struct mk_jid *bare, int node);

enum mk_cluster_event {
	MK_CLUSTER_UP = 1,             /* a process of that node is there       */
	MK_CLUSTER_LOST,               /* it is gone, or can't be reached: what it had is open nowhere,
	                                * and its homes are elsewhere           */
	MK_CLUSTER_MOVED,              /* node is NONE: other nodes than before may be home, or heir, of
	                                * what is open nowhere                  */
	MK_CLUSTER_MISSED,             /* since 1.51: too much had waited for that node, and messages to
	                                * it were dropped. Now it reads again: what it has to know of this
	                                * one, it has to be told anew. Since 1.52 also if it was lost
	                                * meanwhile, and some were for a HOME: that may be another node now */
};
/* From start(): fn hears of them, on each worker. */
MK_API int mk_cluster_watch(struct mk_inst *i,
	void (*fn)(struct mk_inst *i, enum mk_cluster_event what, int node));

/* ---- messages ------------------------------------------------------------------- */

/*
 * Bytes for the same plugin, on the same host type, on another node or here. Nodes of two versions
 * work together during an upgrade, so the format of the bytes has a version. Who changes it handles
 * the old one, too, and tells nodes in the old one that answer -MK_EVERSION.
 */
struct mk_cluster_msg {
	uint32_t size;
	uint32_t version;              /* of bytes                              */
	const char *name;              /* which of the plugin's handlers        */
	/* Sent: a node, or HERE, HOME, ALL. Handled: the node that sent it, or HERE. */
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
/* Now or later, but once. err: 0 or -MK_E..., for who asked. bytes are copied. Clears *q. Any
 * thread. */
MK_API void mk_cluster_answer(struct mk_cluster_question **q, int err, struct mk_str bytes);

/*
 * Sends m, which is copied. What one worker sends to a node arrives in order, also with stanzas. It
 * arrives once, or not at all if the node is lost; but what was for a HOME that is lost goes to the
 * next one, and both may handle it. Any thread.
 *
 * Since 1.51, if 128 MB wait for a node that does not read, more is dropped; since 1.52 from 256 MB on also
 * what is for a HOME. MK_CLUSTER_MISSED tells when that is over; caches (mk_cluster_cache) are seen to.
 */
MK_API void mk_cluster_tell(struct mk_inst *i, const struct mk_cluster_msg *m);

struct mk_cluster_reply {
	int node;                      /* whose                                 */
	/*
	 * 0 or what the handler said. -MK_ENOENT: i does not run there; -MK_EVERSION: it has no such
	 * handler. -MK_ETIMEOUT: there is no answer yet; -MK_ECLOSED: the node was lost; either way,
	 * it may have been done. Since 1.51, -MK_ELIMIT: too much waits for the node, so it was not asked, or
	 * for this one, and a long answer was left out.
	 */
	int err;
	struct mk_str bytes;
};
/*
 * The same, and waits for answers. done runs on this worker, once: when all have answered, or after
 * limit_ms. There is a reply for each node that was asked, this one first; borrowed. replies is NULL
 * if i stops first. Workers only.
 */
MK_API void mk_cluster_ask(struct mk_inst *i, const struct mk_cluster_msg *m, int64_t limit_ms,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data),
	void *data);

/* ---- what all nodes keep in memory ---------------------------------------------- */

/*
 * From start(): i keeps in memory what storage has, and calls it by this name. drop forgets what is
 * known under a key; n 0: everything, as after a time in which nodes did not hear each other. It runs
 * on each worker of each node.
 */
MK_API int mk_cluster_cache(struct mk_inst *i, const char *name,
	void (*drop)(struct mk_inst *i, struct mk_str key));
/* Storage has something else under the key now, which can be read already: all nodes forget. Any
 * thread. */
MK_API void mk_cluster_forget(struct mk_inst *i, const char *name, struct mk_str key);

/* ---- what only one node does ---------------------------------------------------- */

/* mk_every (slot.h), but on one node of the cluster; if that goes, another one goes on. Nodes that do
 * not see each other do it both, so that must do no harm. From start(). */
MK_API int mk_cluster_every(struct mk_inst *i, int64_t period_ms,
	void (*fn)(struct mk_inst *i, struct mk_store *st));

MK_END_DECLS
#endif
