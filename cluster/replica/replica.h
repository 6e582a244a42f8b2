/*
 * replica/replica.h - the replica service, as the rest of cluster/ uses it
 *
 * The functions without a comment implement those of meerkat/replica.h with the same name in the singular.
 * Their handles are never NULL.
 */
#ifndef MK_CLUSTER_REPLICA_REPLICA_H
#define MK_CLUSTER_REPLICA_REPLICA_H

#include <meerkat/replica.h>
#include "base/buf.h"
#include "cluster/wire/frame.h"
#include "loop/worker.h"

/* ---- life cycle -------------------------------------------------------------------- */

/* Main thread, before the first set is registered. */
void mk_replicas_init(void);
/* This worker stops: it frees its replicas, and sends nothing more. */
void mk_replicas_worker_end(void);
/* The workers are paused for an upgrade, so the peers must not wait for confirmations. Main thread. */
void mk_replicas_pause(void);
/* True if the peer confirms a frame within that time. Main thread. */
bool mk_replicas_ping(int peer, mk_usec timeout);
/* Whether replicas of a lost peer are still to be taken over. An upgrade would lose them. Any thread. */
bool mk_replicas_are_failing_over(void);

/* ---- events ------------------------------------------------------------------------ */

void mk_replicas_peer_up(int peer);    /* control thread                        */
void mk_replicas_peer_down(int peer);  /* control thread, after mk_channel_down */
/* Items may have another backup node now. Any thread. */
void mk_replicas_rebalance(void);
/* This node has become the home of an address that this worker had opened before. Until then the node may
 * have been its own successor, which leaves an item without a backup node. */
void mk_replicas_home_acquired(void);
/* Frames to or from the peer were lost. Any thread. */
void mk_replicas_resynchronize(int peer);
/* Handles a frame of type MK_FRAME_REPLICA or MK_FRAME_REPLICA_BATCH. False: it is malformed. */
bool mk_replicas_receive(int peer, const struct mk_frame *f);
/* The peer has received this worker's frames up to that sequence number. */
void mk_replicas_confirmed(int peer, uint64_t seq);

/* ---- sets -------------------------------------------------------------------------- */

int mk_replicas_register(struct mk_inst *i, const struct mk_replica_ops *ops, struct mk_replica_set **out);
/*
 * A set of the cluster's own. It must have no apply: the backup node concatenates what is put and appended.
 * gauge counts its replicas on this node. failed_over, unless NULL, runs on a worker after take_over has
 * run for every item of a lost peer.
 */
struct mk_replica_set *mk_replicas_register_core(const struct mk_replica_ops *ops, uint32_t gauge,
	void (*failed_over)(int peer));

/* ---- on the primary ---------------------------------------------------------------- */

/* about may be NULL: the item belongs to this node, and its backup is the next node by name. */
struct mk_replica *mk_replicas_open(struct mk_replica_set *set, const struct mk_jid *about, struct mk_str key,
	void *data);
/* The item is one of many that are nearly equal and change together, so their changes share a frame. */
void mk_replicas_set_batched(struct mk_replica *r);
void mk_replicas_changed(struct mk_replica *r);
void mk_replicas_flush(struct mk_replica *r);
void mk_replicas_put(struct mk_replica *r, struct mk_str bytes);
void mk_replicas_append(struct mk_replica *r, struct mk_str bytes);
int  mk_replicas_backup(const struct mk_replica *r);
/* Drops the replica, but keeps the item. */
void mk_replicas_withdraw(struct mk_replica *r);
void mk_replicas_drop(struct mk_replica *r);
void mk_replicas_release(struct mk_replica *r);

/*
 * task runs when the peer has confirmed all that this worker has sent to it so far, or is lost, or has been
 * silent for too long. Returns false, and runs nothing, if there is nothing to wait for: that includes a
 * peer below 0, and one that is known to be silent. mk_list_remove(&w->task.node) cancels the wait.
 */
struct mk_replica_wait { struct mk_task task; uint64_t seq; };
bool mk_replicas_wait(int peer, struct mk_replica_wait *w);

/* ---- on the backup node ------------------------------------------------------------ */

bool mk_replicas_exists(struct mk_replica_set *set, const struct mk_jid *about, struct mk_str key);
bool mk_replicas_take(struct mk_replica_set *set, const struct mk_jid *about, struct mk_str key,
	struct mk_replica_item *out);
/* Calls fn, under a lock, for the replicas of a core set from that peer, or from all (below 0). fn may add
 * to bytes. Any thread. */
void mk_replicas_each(struct mk_replica_set *set, int peer,
	void (*fn)(void *arg, const struct mk_jid *about, struct mk_buf *bytes), void *arg);

#endif
