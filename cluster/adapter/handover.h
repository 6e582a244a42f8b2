/*
 * adapter/handover.h - a new home node writes its rows after those of the former one
 *
 * A drain or a join gives accounts another home node while the former one still has rows of them in its
 * queue. Delivery goes on at once. Only write-behind waits, so that archives keep the order of the messages.
 */
#ifndef MK_CLUSTER_ADAPTER_HANDOVER_H
#define MK_CLUSTER_ADAPTER_HANDOVER_H

/* An account has come from that peer. Any thread. */
void mk_handover_from(int peer);
void mk_handover_peer_down(int peer);
/* The set of default owners has changed. Control thread. */
void mk_handover_owners_changed(void);
/* The member of struct mk_cluster_ops. */
void mk_handover_await(void);
/* Before the workers pause or stop: write-behind no longer waits for them. Main thread. */
void mk_handover_cancel(void);
/* Before this node leaves: it takes no more stanzas from its peers, and writes its rows. Main thread. */
void mk_handover_all(void);

#endif
