/*
 * meerkat/replica.h - in-memory state that survives the loss of its node
 *
 * An item belongs to an account or a room, and lives on the home node of that address: the primary. The
 * service keeps a replica of it on the backup node, which is the node that would be the home next
 * (mk_cluster_heir). It replicates the item again whenever that is another node, or another process. When the
 * primary is lost, the plugin on the backup node takes the replica over.
 *
 * On both nodes, all functions and callbacks run on the home worker of the item's address.
 */
#ifndef MK_REPLICA_H
#define MK_REPLICA_H

#include <meerkat/cluster.h>

MK_BEGIN_DECLS

struct mk_replica_set;                 /* all items of one kind, of one instance */
struct mk_replica;                     /* an item, on the primary               */

/* An item on the backup node. All but state is borrowed. */
struct mk_replica_item {
	const struct mk_jid *about;    /* bare                                  */
	struct mk_str key;
	int node;                      /* the primary                           */
	struct mk_str bytes;           /* without apply: the last put; with it: see there */
	void *state;                   /* the last result of apply, or NULL     */
};

struct mk_replica_ops {
	uint32_t size;
	uint32_t version;              /* of the bytes; a node that has another version keeps no replica */
	const char *name;

	/* ---- on the primary; data is the argument of mk_replica_open ---- */

	/*
	 * Replicates the item now. If is_full, the backup node has nothing: begin with mk_replica_put.
	 * Otherwise put, or append what has changed. If it sends nothing although is_full, the item has no
	 * replica until the next write. It may call mk_replica_drop. Not called without a backup node.
	 */
	void (*write)(struct mk_inst *i, struct mk_replica *r, void *data, bool is_full);

	/* ---- on the backup node ---- */

	/*
	 * NULL: the service keeps the bytes, and mk_replica_append must not be used. Otherwise it folds
	 * item->bytes into item->state, which is NULL after a put, and returns the new state.
	 */
	void *(*apply)(struct mk_inst *i, const struct mk_replica_item *item);
	/* Frees a state whose replica is replaced or dropped. Needed with apply. */
	void (*discard)(struct mk_inst *i, void *state);
	/*
	 * The primary is lost, and all that it sent has been applied. The service forgets the item, and
	 * item->state belongs to the plugin. This node may not be the new home: see mk_cluster_home. A
	 * primary that was only unreachable still has the item.
	 */
	void (*take_over)(struct mk_inst *i, const struct mk_replica_item *item);
	/* May be NULL. item->bytes were appended to a replica that mk_replica_take has removed since. */
	void (*late)(struct mk_inst *i, const struct mk_replica_item *item);
};

/*
 * From start(); ops must stay valid while i runs. *out is NULL on a server that is no node of a cluster. The
 * functions below accept NULL for a set or an item and do nothing then. When i stops, its replicas on this
 * node are discarded. -MK_EEXIST: i has a set of this name.
 */
MK_API int mk_replica_register(struct mk_inst *i, const struct mk_replica_ops *ops,
	struct mk_replica_set **out);

/* ---- on the primary ---------------------------------------------------------------- */

/* A new item, which ops->write is asked for soon. key tells the items of one address apart, may be empty,
 * and is copied. The plugin must end each item with mk_replica_drop or mk_replica_release. */
MK_API struct mk_replica *mk_replica_open(struct mk_replica_set *set, const struct mk_jid *about,
	struct mk_str key, void *data);
/* ops->write runs at the end of this iteration of the worker's loop, once for any number of calls. */
MK_API void mk_replica_changed(struct mk_replica *r);
/* If ops->write is due, it runs now. Not from ops->write. */
MK_API void mk_replica_flush(struct mk_replica *r);

/*
 * These send at most MK_CLUSTER_BYTES at once, in order. put replaces the replica. append adds to it, and
 * does nothing while there is none: the next full write has the change. If they are called by a handler of
 * a message, the message is acknowledged to its sender only after the backup node has the bytes.
 */
MK_API void mk_replica_put(struct mk_replica *r, struct mk_str bytes);
MK_API void mk_replica_append(struct mk_replica *r, struct mk_str bytes);
/* The node to which the replica was sent, or MK_CLUSTER_NONE. */
MK_API int mk_replica_backup(const struct mk_replica *r);

/* Ends the item and its replica. Clears *r. */
MK_API void mk_replica_drop(struct mk_replica **r);
/* Ends the item here, but leaves its replica for ops->take_over: for a node that stops. Clears *r. */
MK_API void mk_replica_release(struct mk_replica **r);

/* ---- on the backup node ------------------------------------------------------------ */

MK_API bool mk_replica_exists(struct mk_replica_set *set, const struct mk_jid *about, struct mk_str key);
/*
 * Removes a replica ahead of ops->take_over, because the item is needed here now or goes on here. If several
 * primaries sent one, the newest is taken and the others are discarded. False: there is none. Otherwise
 * out->state belongs to the caller, and the rest of *out lasts until the end of this loop iteration.
 */
MK_API bool mk_replica_take(struct mk_replica_set *set, const struct mk_jid *about, struct mk_str key,
	struct mk_replica_item *out);

MK_END_DECLS
#endif
