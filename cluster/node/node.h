/*
 * node/node.h - this process as a node of the cluster
 *
 * A control thread knows the other nodes, and which of them has which account, room or remote
 * domain. Workers ask it, and get links of their own to each other node.
 *
 * Another node is a number below MK_NODES_MAX, its peer. It is the same for all processes of that
 * name, as long as this process runs.
 */
#ifndef MK_CLUSTER_NODE_NODE_H
#define MK_CLUSTER_NODE_NODE_H

#include <meerkat/jid.h>
#include "cluster/home/home.h"
#include "conf/config.h"
#include "loop/worker.h"

#define MK_NODE_HERE MK_HOME_HERE      /* instead of a peer: this node      */
#define MK_NODE_NONE (-2)              /* no node at all                    */

/* What the control thread tells. None of these may block. lane may be NULL: no links are made. */
struct mk_node_events {
	/* A process of that name is there. If it replaces an earlier one, that one went down first. */
	void (*peer_up)(int peer, const char *name, uint64_t epoch);
	/* The next is about to come: its accounts still are at home there. May be NULL. */
	void (*peer_going_down)(int peer, bool is_on_purpose);
	/* It is hidden, dead, or has left: what it has not taken needs another way. */
	void (*peer_down)(int peer);
	/*
	 * A link of kind LANE is open: one that this node's worker dialled and speaks on (is_ours), or
	 * one on which that worker hears a worker of the peer. fd, which does not block, and tls, a
	 * gnutls_session_t that reads and writes fd, belong to who is called. Nothing of tls is unread.
	 */
	void (*channel)(int peer, unsigned worker, bool is_ours, int fd, void *tls);
	/* Another node is to get the account: what is under way for it here has to end, and what it
	 * stored to be written. Then mk_node_settled(ticket). */
	void (*settle)(uint64_t account, uint64_t ticket);
	/* Two nodes had it, and this one gives way: all that is open of it here has to end. Then
	 * mk_node_release(account). */
	void (*lost)(uint64_t account);
	/* Others than before may be the homes of what is open nowhere. May be NULL. */
	void (*moved)(void);
	/* As in home/home.h. May be NULL. */
	bool (*is_expected)(uint64_t account);
};

/*
 * Reads certificate, secret and what the last start left in data_dir, and takes this node's number
 * from storage, which is open. Nobody hears of this node yet. 0, or -MK_E... after a line in d.
 * Main thread, before the first mk_uid.
 */
int  mk_node_open(const struct mk_config *c, struct mk_diag *d);
/* Listens, and starts the control thread. Workers run. 0, or -MK_E... after a line in d. */
int  mk_node_start(const struct mk_node_events *ev, struct mk_diag *d);
/* New links use the certificate and the secret that c names now. -MK_EINVAL after a line in d: all stays as
 * it was. Main thread. */
int  mk_node_renew(const struct mk_config *c, struct mk_diag *d);
/* Tells all others that this node ends on purpose; from then on it has no links. Any thread. */
void mk_node_leave(void);
/* The same, and ends the control thread, while workers still run. Also after a start that failed.
 * is_replaced: another process goes on as this node, and nobody is told. */
void mk_node_stop(bool is_replaced);

/* What a process needs to go on as this node: its epoch, a text of at most MK_NODE_IDENTITY bytes, and the
 * socket where it listens, which stays this one's. */
#define MK_NODE_IDENTITY (MK_NODE_NAME_MAX + MK_NODE_ADDRESS_MAX + 24)
uint64_t mk_node_lend(char text[MK_NODE_IDENTITY], int *fd_out);
/* That other process, between open and start: takes fd. If it has other settings, it becomes a new node. */
void mk_node_inherit(uint64_t epoch, const char *text, int fd);
/* The same: this is open here already. */
void mk_node_inherit_account(uint64_t account);
/* The same, on any thread: the peer that a node of this name will be, or MK_NODE_NONE. */
int  mk_node_expect(struct mk_str name);
/* In peer_going_down: this node opens an account of that peer, without asking. */
void mk_node_adopt(uint64_t account);
bool mk_node_is_running(void);
/* What is open nowhere belongs to other nodes from now on. Any thread. */
void mk_node_retire(void);

/* Whether the peer reads frames of this minor version; yes before there is a lane. Any thread. */
bool mk_node_knows(int peer, uint32_t minor);

/* The same on all nodes; below 2^56. Any thread. */
uint64_t mk_node_fingerprint(const struct mk_jid *bare);
uint64_t mk_node_hash(struct mk_str text);     /* the same of any text      */
/* Where it is open, or else where it would be opened: MK_NODE_HERE or a peer. Any thread that
 * mk_quiesce knows. */
int  mk_node_home_of(const struct mk_jid *bare);
/* The same by its fingerprint; is_open_out: whether it is open there. */
int  mk_node_look_for(uint64_t account, bool *is_open_out);
/* Whether that peer had it open when it was lost; below 0: any peer. */
bool mk_node_was_at(const struct mk_jid *bare, int peer);
/* Where it would be opened if its home were gone; MK_HOME_NONE: there is no other node. */
int  mk_node_successor_of(const struct mk_jid *bare);
/* Waits until this node knows all that the others have open, or up to 5 s. Not for workers. */
void mk_node_await(void);
/* Whether this node has it open, even if it has to give way to another one. */
bool mk_node_has(uint64_t account);

/* Asks for an account, so that this node is its home. `done` runs on the worker that asked, always,
 * and once. */
struct mk_ownership_request {
	struct mk_msg msg;
	struct mk_list node;           /* the control thread's                  */
	uint64_t account;
	/* MK_NODE_HERE: the directory says so already. Otherwise the peer that has it. */
	int home;
	struct mk_worker *worker;      /* set by mk_node_acquire                  */
	void (*done)(struct mk_ownership_request *c);
};
void mk_node_acquire(struct mk_ownership_request *c);           /* a worker          */
/* Nothing of the account is open here any more. Any thread. */
void mk_node_release(uint64_t account);
void mk_node_settled(uint64_t ticket);                 /* any thread        */
/* The link for this worker's words broke, or was given up: another one is dialled, after a while
 * that grows. Any thread. */
void mk_node_channel_lost(int peer, unsigned worker);
/* A lane of that peer ends because of what came on it: counts and logs that. Any thread. */
void mk_node_report_malformed(int peer);
/* Higher than any before, also of this node's earlier processes, whatever its clock does. Control thread. */
uint64_t mk_node_next_serial(void);

/* This node, or the name of a peer; and the peer of a name, or MK_NODE_NONE. Any thread. */
void mk_node_name(int peer, char out[MK_NODE_NAME_MAX + 1]);
int  mk_node_named(struct mk_str name);
/* Adds the names of those that can't be reached, and did not say goodbye. Not for workers. */
void mk_node_name_lost(struct mk_buf *names);

struct mk_command;
extern const struct mk_command *const mk_node_commands[];      /* ends with NULL */

#endif
