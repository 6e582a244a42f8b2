/*
 * replica/internal.h - shared by the files of this folder
 */
#ifndef MK_CLUSTER_REPLICA_INTERNAL_H
#define MK_CLUSTER_REPLICA_INTERNAL_H

#include "cluster/node/node.h"
#include "cluster/replica/replica.h"

#define MK_REPLICAS_PER_TURN 256       /* items that bulk work handles in one loop iteration */

/* ---- set.c ------------------------------------------------------------------------- */

/* Never freed: an instance that starts again gets the same one. */
struct mk_replica_set {
	struct mk_replica_set *next;
	uint64_t id;                   /* the same on all nodes                 */
	_Atomic bool is_active;        /* inst and ops are valid                */
	struct mk_inst *inst;          /* NULL for a core set                   */
	const struct mk_replica_ops *ops;
	uint32_t gauge;
	void (*failed_over)(int peer);
};
struct mk_replica_set *mk_replica_sets(void);
/* True if the callbacks of the backup side may run. */
bool mk_replica_set_is_running(const struct mk_replica_set *set);

extern struct mk_replica_metrics { uint32_t stored, unreplicated, lag, refused; } mk_replica_metrics;

/* ---- protocol.c -------------------------------------------------------------------- */

/* These numbers are on the wire. */
enum mk_replica_op {
	MK_REPLICA_PUT = 1,
	MK_REPLICA_APPEND,
	MK_REPLICA_DROP,
	MK_REPLICA_RESEND,             /* the sender lacks replicas: put all items again */
	MK_REPLICA_PAUSE,              /* the sender confirms nothing for a while */
	MK_REPLICA_PING,               /* it is only confirmed, also by older releases */
};
struct mk_replica_change {
	enum mk_replica_op op;
	int peer;                      /* the other node                        */
	uint64_t generation;           /* set only in a received change         */
	struct mk_replica_set *set;
	const struct mk_jid *about;    /* or NULL                               */
	struct mk_str key, bytes;
	bool is_batched;               /* set only in a change that is sent     */
};
/* Workers. Does nothing if the peer is down. */
void mk_replica_send(const struct mk_replica_change *c);
bool mk_replica_peer_is_up(int peer);
/* Asks all peers to put their items again. Workers. */
void mk_replica_request_resend(void);
/* Runs fn(peer) on every worker. Any thread. */
void mk_replica_post(void (*fn)(int peer), int peer);
void mk_replica_protocol_end(void);

/* ---- confirm.c. Workers, but for the two that only read. ---------------------------- */

void mk_confirm_init(void);
void mk_confirm_sent(int peer, uint64_t seq);
/* The sender of the message that is being handled waits for the peer's confirmation, too. */
void mk_confirm_hold_ack(int peer);
/* Ends all waits for the peer, whose frames were lost. */
void mk_confirm_reset(int peer);
/* Ends them, too, and starts no more until the peer confirms something. */
void mk_confirm_suspend(int peer);
/* True if worker 0 has sent a frame that the peer has not confirmed. */
bool mk_confirm_is_pending(int peer);
mk_usec mk_confirm_lag(void);
void mk_confirm_worker_end(void);

/* ---- primary.c. Workers. ------------------------------------------------------------ */

/* Checks each item's backup node. A peer from 0 on has lost its replicas, and gets them again. */
void mk_primary_recheck(int peer);
void mk_primary_worker_end(void);

/* ---- backup.c ---------------------------------------------------------------------- */

void mk_backup_init(void);
/* Notes the generation of a frame. A higher one voids the peer's earlier replicas. Workers. */
void mk_backup_see_generation(int peer, uint64_t generation);
/* On the home worker of c->about; without one, on the worker that received c. */
void mk_backup_apply(const struct mk_replica_change *c);
/* Control thread. */
void mk_backup_fail_over(int peer);
/* Discards this worker's replicas of the set, or of all sets (NULL). */
void mk_backup_discard_set(const struct mk_replica_set *set);
void mk_backup_worker_end(void);

#endif
