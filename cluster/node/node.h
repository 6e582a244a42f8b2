/*
 * node/node.h - this process as a node of the cluster
 *
 * A control thread tracks the other nodes, and which node is the home of each account, room and remote
 * domain. Workers send it requests, and get their own link to each other node.
 *
 * A peer is a number below MK_NODES_MAX that stands for another node. While this process runs, it is the same
 * for all processes of that node. An "account" argument is the fingerprint of an account, room or remote
 * domain.
 */
#ifndef MK_CLUSTER_NODE_NODE_H
#define MK_CLUSTER_NODE_NODE_H

#include <meerkat/jid.h>
#include "cluster/home/home.h"
#include "conf/config.h"
#include "loop/worker.h"

struct mk_record;

#define MK_NODE_HERE MK_HOME_HERE      /* instead of a peer: this node      */
#define MK_NODE_NONE (-2)              /* no node at all                    */

/* Events, called on the control thread. None may block. If channel is NULL, no channels are dialled. */
struct mk_node_events {
	/* A process of that node is up. If it replaces an earlier one, peer_down was called first. */
	void (*peer_up)(int peer, const char *name, uint64_t epoch);
	/* Called just before peer_up, and whenever that peer falls silent or is heard again. May be NULL. */
	void (*peer_heard)(int peer, bool is_heard);
	/* Called just before peer_down, while the directory still shows the peer's accounts. May be NULL. */
	void (*peer_going_down)(int peer, bool is_on_purpose);
	/* The peer is unreachable, dead, or has left. Its unacknowledged frames have to be rerouted. */
	void (*peer_down)(int peer);
	/* The links of the channels to that peer may hang, and have to be dialled again. May be NULL. */
	void (*redial)(int peer);
	/* The control link to that peer was replaced, so idle channels may be cut as well. May be NULL. */
	void (*probe)(int peer);
	/*
	 * A channel link is open. If is_ours, this node's worker sends on it; otherwise the peer's worker
	 * does. The callee takes fd, which is non-blocking, and tls, a gnutls_session_t on fd with no
	 * buffered input. It borrows the traffic secrets of that session.
	 */
	void (*channel)(int peer, unsigned worker, bool is_ours, int fd, void *tls,
		const struct mk_record *secrets);
	/*
	 * Another node is about to own the account. Finish the work in progress for it, flush its writes to
	 * storage, then call mk_node_settled(ticket).
	 */
	void (*settle)(uint64_t account, uint64_t ticket);
	/*
	 * Two nodes owned the account, and this one loses it. Close all that is open of it here, then call
	 * mk_node_release(account).
	 */
	void (*lost)(uint64_t account);
	/*
	 * The set of default owners has changed, so what is open nowhere may have a new home node. May be
	 * NULL.
	 */
	void (*moved)(void);
	/* See home/home.h. May be NULL. */
	bool (*is_expected)(uint64_t account);
};

/*
 * Reads the certificate, the secret and the state file, and gets this node's id from storage, which must be
 * open. Does not contact other nodes. Returns 0, or -MK_E... after adding an error to d. Main thread, before
 * the first mk_uid.
 */
int  mk_node_open(const struct mk_config *c, struct mk_diag *d);
/* Listens, and starts the control thread. Workers must be running. Returns as mk_node_open does. */
int  mk_node_start(const struct mk_node_events *ev, struct mk_diag *d);
/*
 * Makes new links use the certificate and the secret that c names. On -MK_EINVAL, d has the error and nothing
 * has changed. Main thread.
 */
int  mk_node_renew(const struct mk_config *c, struct mk_diag *d);
/* Gives the lease back, tells all peers that this node shuts down, and closes its links. Main thread. */
void mk_node_leave(void);
/*
 * Leaves the cluster and ends the control thread, while workers still run. Also call it after a failed start.
 * If is_replaced, a new process continues as this node, and peers are not told.
 */
void mk_node_stop(bool is_replaced);

/*
 * For an upgrade: returns this node's epoch, with its identity as text and its listening socket. The caller
 * does not own the socket.
 */
#define MK_NODE_IDENTITY (MK_NODE_NAME_MAX + MK_NODE_ADDRESS_MAX + 32)
uint64_t mk_node_lend(char text[MK_NODE_IDENTITY], int *fd_out);
/*
 * In the new process, between mk_node_open and mk_node_start. Takes fd. If the name or the address has
 * changed, the process starts as a new node instead.
 */
void mk_node_inherit(uint64_t epoch, const char *text, int fd);
/* After mk_node_stop(true): returns a file with the state of the lease, or -1. The caller closes it. */
int  mk_node_lend_lease(void);
/* In the new process, between mk_node_open and mk_node_start. Takes fd. */
void mk_node_inherit_lease(int fd);
/* In the same period: records an account that the previous process had open. */
void mk_node_inherit_account(uint64_t account);
/* In the same period, on any thread: reserves the peer for a node of this name. MK_NODE_NONE on failure. */
int  mk_node_expect(struct mk_str name);
/* In peer_going_down: takes over an account of that peer, without an ownership request. */
void mk_node_adopt(uint64_t account);
bool mk_node_is_running(void);
/* This node stops being a default owner: what is open nowhere belongs to other nodes. Any thread. */
void mk_node_retire(void);
/* Takes that back. */
void mk_node_end_retirement(void);
/* `cluster takeover` for a node that has not started yet. It is void after that time. */
void mk_node_order_takeover(mk_usec until);

/* True if the peer speaks this minor version of the wire, and also before its first channel. Any thread. */
bool mk_node_knows(int peer, uint32_t minor);
/* The minor version of the newest channel link with that peer, or 0 before the first. Any thread. */
uint32_t mk_node_minor(int peer);
/* The epoch of the peer's process that is up, or was up last. Any thread. */
uint64_t mk_node_peer_epoch(int peer);
/* The epoch of this process once it has been a member, or 0. Any thread. */
uint64_t mk_node_process(void);
/* The last process of this node that was a member before this one, or 0. After mk_node_start. */
uint64_t mk_node_previous_process(void);

/* A hash below 2^56 that is equal on all nodes. Any thread. */
uint64_t mk_node_fingerprint(const struct mk_jid *bare);
uint64_t mk_node_hash(struct mk_str text);     /* the same hash of any text */
/*
 * Returns the node where the address is open, or else its default owner: MK_NODE_HERE or a peer. Any thread
 * that is registered with mk_quiesce.
 */
int  mk_node_home_of(const struct mk_jid *bare);
/* The same by fingerprint. *is_open_out is false if the result is only the default owner. */
int  mk_node_look_for(uint64_t account, bool *is_open_out);
/* True if that peer had the address open when it was lost. Below 0 means any peer. */
bool mk_node_was_at(const struct mk_jid *bare, int peer);
/* Returns the node that would be the home if the present one were lost; MK_HOME_NONE if there is none. */
int  mk_node_successor_of(const struct mk_jid *bare);
/* Whether a peer, or MK_NODE_HERE, is the default owner of any address. Control thread. */
bool mk_node_is_default_owner(int peer);
/* See mk_homes_tenure. */
int64_t mk_node_tenure_of(const struct mk_jid *bare);
/* Waits up to 5 s until this node has the directory entries of all peers. Not for workers. */
void mk_node_await(void);
/* True if this node has the account open, even if it is about to lose it to another node. */
bool mk_node_has(uint64_t account);

/* A request to become an account's home node. done runs exactly once, on the requesting worker. */
struct mk_ownership_request {
	struct mk_msg msg;
	struct mk_list node;           /* control thread only */
	uint64_t account;
	/* The result: MK_NODE_HERE, which the directory already shows, or the peer that owns the account. */
	int home;
	int former_owner;              /* see mk_homes_former_owner               */
	struct mk_worker *worker;      /* set by mk_node_acquire                  */
	void (*done)(struct mk_ownership_request *c);
};
void mk_node_acquire(struct mk_ownership_request *c);           /* workers only */
/* Gives up an account of which nothing is open here any more. Any thread. */
void mk_node_release(uint64_t account);
void mk_node_settled(uint64_t ticket);                 /* any thread        */
/* This worker's outgoing channel link broke. A new one is dialled, with backoff. Any thread. */
void mk_node_channel_lost(int peer, unsigned worker);
/* Counts and logs a channel link that was closed because of a malformed frame. Any thread. */
void mk_node_report_malformed(int peer);
/* Returns increasing numbers, also across restarts and changes of the wall clock. Control thread. */
uint64_t mk_node_next_serial(void);

/* Convert between a peer (or MK_NODE_HERE) and its name. An unknown name is MK_NODE_NONE. Any thread. */
void mk_node_name(int peer, char out[MK_NODE_NAME_MAX + 1]);
int  mk_node_named(struct mk_str name);
/* Appends the names of nodes that are unreachable or dead, but not of those that left. Not for workers. */
void mk_node_name_lost(struct mk_buf *names);

struct mk_command;
extern const struct mk_command *const mk_node_commands[];      /* ends with NULL */

#endif
