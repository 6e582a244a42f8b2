/*
 * adapter/replicas.h - the core's two users of the replica service: the journal, and resumable sessions
 *
 * Functions without a comment are members of struct mk_cluster_ops, which describes them.
 */
#ifndef MK_CLUSTER_ADAPTER_REPLICAS_H
#define MK_CLUSTER_ADAPTER_REPLICAS_H

#include "cluster/adapter/adapter.h"
#include "cluster/replica/replica.h"

/* ---- message_replicas.c: the primary's side ------------------------------------------- */

/* is_on: the setting cluster.copies. Without it, this node still keeps the replicas of others. */
void mk_message_replicas_init(bool is_on, bool has_session_replicas);
void mk_message_replicas_worker_end(void);
void mk_adapter_message_journaled(struct mk_stanza *s, int64_t position);
void mk_adapter_message_advanced(void *replica, uint8_t stage);
void mk_adapter_message_retired(void *replica);

/* ---- message_failover.c: the backup node's side ----------------------------------------- */

/* Identifies a journal record, in every process. */
uint64_t mk_message_key(const struct mk_stanza *s);
/* Adds a message's replica, without its stage, to b. Stages follow as single bytes: the last one counts. */
void mk_message_replica_encode(struct mk_buf *b, const struct mk_stanza *s);
/* Completes ops with the backup side, and registers the set. */
struct mk_replica_set *mk_message_failover_init(struct mk_replica_ops *ops);
void mk_message_failover_peer_up(int peer);    /* control thread                */
void mk_message_failover_peer_down(int peer);  /* control thread                */
/* True if this node has replayed the replicas of a peer that is lost, or was just now. Any thread. */
bool mk_message_failover_is_done(int peer);
/* mk_replicas_each for the replicas of the peer's journal. */
void mk_message_failover_each(int peer,
	void (*fn)(void *arg, const struct mk_jid *about, struct mk_buf *bytes), void *arg);
/*
 * Replays replicas that are records of the spool; they are copied. They are from the journal of that node and
 * process, unless process is 0. done runs on a worker, and tells whether all are durable in the journal here.
 * Any thread.
 */
void mk_message_failover_replay(struct mk_str records, const char *node, uint64_t process,
	void (*done)(void *arg, bool is_journaled), void *arg);
/* True while some replay has not routed all its messages. Any thread. */
bool mk_message_failover_is_routing(void);
/* Like mk_journal_forget_account, for the replicas that this node keeps for others. Jobs only. */
void mk_message_failover_forget_account(const struct mk_jid *user, int64_t until_ms);

/* ---- replayed.c ------------------------------------------------------------------------- */

void mk_replayed_init(void);
/* This node now answers for these messages of that node's process. keys: 8 bytes each. Workers. */
void mk_replayed_add(const char *node, uint64_t process, struct mk_str keys);
/* Sends the keys to a peer that is up again. Any thread. */
void mk_replayed_send(int peer);
void mk_replayed_load(void);
bool mk_replayed_has(const struct mk_stanza *s);
void mk_replayed_free(void);

/* ---- session_replicas.c: the primary's side ------------------------------------------- */

/* is_on: the setting cluster.session_copies. */
void mk_session_replicas_init(bool is_on);
void mk_session_replicas_worker_end(void);
bool mk_adapter_replicates_sessions(void);
void mk_adapter_session_changed(struct mk_session *s);
void mk_adapter_session_received(struct mk_session *s, struct mk_stanza *st);
/* Gives e, which is held, the sessions of a replica. */
void mk_session_replicas_restore(struct mk_entity *e, struct mk_str replica);

/* ---- session_failover.c: the backup node's side ----------------------------------------- */

/* Completes ops with the backup side, and registers the set. ops is NULL without session_copies. */
struct mk_replica_set *mk_session_failover_init(struct mk_replica_ops *ops);
/* True while messages from or to a lost node may still be on their way. Workers. */
bool mk_session_failover_is_gathering(void);
/* The same, if that node was the home of this account or room. */
bool mk_session_failover_awaits_replay(const struct mk_jid *entity);
/* The same, unless the account is open again. */
bool mk_session_failover_delays_login(const struct mk_jid *account);
/* The peer is about to be declared lost, and has not left on purpose. Control thread. */
void mk_session_failover_begin(int peer);
/* True if this node has taken the account over, but its worker has not restored it yet. Any thread. */
bool mk_session_failover_is_pending(uint64_t account);

/* ---- replay_order.c -------------------------------------------------------------------- */

/* p's recipient awaits a replay. Takes p and holds the recipient until then, unless it has a session. */
bool mk_replay_order_hold(struct mk_parcel *p);

#endif
