/*
 * base/cluster_ops.h - every call from the core into the cluster
 *
 * The core includes nothing of cluster/. It calls these members instead, after testing that mk_cluster is
 * not NULL. cluster/adapter/init.c defines the only instance, in which no member is NULL.
 *
 * A member has the name of the function that it points to, without the prefix mk_ or mk_adapter_: node_leave
 * is mk_node_leave, and find_home is mk_adapter_find_home.
 */
#ifndef MK_BASE_CLUSTER_OPS_H
#define MK_BASE_CLUSTER_OPS_H

#include <meerkat/types.h>

struct mk_account_change;
struct mk_away;
struct mk_buf;
struct mk_config;
struct mk_diag;
struct mk_far_word;
struct mk_inst;
struct mk_jid;
struct mk_pack;
struct mk_session;
struct mk_stanza;
struct mk_stanza_record;
struct mk_table;
struct mk_unpack;

/* Receives the route to an account's home node, or NULL if that is this node. */
typedef void mk_home_found_fn(void *arg, struct mk_away *node);

struct mk_cluster_ops {
	/* ---- start, stop and upgrade. Main thread. Results are 0, or -MK_E... with a line in d. ---- */

	const struct mk_table *const *tables;  /* ends with NULL */
	/* Called when storage is open, before plugins start. */
	int  (*open)(const struct mk_config *c, struct mk_diag *d);
	/* Called when everything but the listeners runs. */
	int  (*start)(struct mk_diag *d);
	/* Blocks until this node knows where all accounts are, or has looked for peers long enough. */
	void (*node_await)(void);
	/* The settings, or the files that they name, may have changed. */
	int  (*node_renew)(const struct mk_config *c, struct mk_diag *d);
	/* Tells the peers to take over what is open here. */
	void (*node_leave)(void);
	/* Called while workers still run, also after a failed start. is_replaced: another process continues
	 * as this node, so the peers are not told. */
	void (*stop)(bool is_replaced);
	/* True if the peers have acknowledged every frame. Workers are paused. */
	bool (*is_at_rest)(void);
	/* Describes this node for the process that replaces it, and returns the epoch. text has MK_WORD_TEXT
	 * bytes. This process keeps the descriptor. */
	uint64_t (*node_lend)(char *text, int *fd_out);
	/* The same in the new process, between open and start. Takes fd. */
	void (*node_inherit)(uint64_t epoch, const char *text, int fd);

	/* ---- nodes, numbered as in meerkat/cluster.h. Any thread. ---- */

	void (*node_name)(int node, char *out);        /* out has MK_CLUSTER_NAME bytes */
	/* Calls fn for each reachable peer, until it returns false. */
	void (*each_peer)(bool (*fn)(void *arg, int node), void *arg);
	bool (*is_up)(int node);
	/* Appends the names of unreachable nodes that did not leave on purpose. Not for workers. */
	void (*node_name_lost)(struct mk_buf *names);
	/* True if this node runs the instance's cluster-wide timers (mk_cluster_every). Worker 0. */
	bool (*runs_shared_timers)(const struct mk_inst *i);

	/* ---- routing. Any thread. ---- */

	int  (*node_home_of)(const struct mk_jid *bare);
	int  (*node_successor_of)(const struct mk_jid *bare);
	bool (*node_was_at)(const struct mk_jid *bare, int node);
	bool (*is_open_anywhere)(const struct mk_jid *bare);
	/* The route to a node that is or was reachable. */
	struct mk_away *(*route_to_node)(int node);
	/* The route to the home node of an account, a room or a remote domain; NULL if that is this node.
	 * hops: how often the envelope has been forwarded. */
	struct mk_away *(*route_to_home)(const struct mk_jid *entity, unsigned hops);
	/* NULL if a message for that entity may go to the node now. Otherwise a route that holds it until
	 * earlier messages, which went to another node, have arrived. */
	struct mk_away *(*route_in_order)(const struct mk_jid *bare, unsigned hops, int node);
	/* A plugin has claimed or released an address at run time. Called in order; must not block. */
	void (*claim_changed)(const char *host, bool is_open);

	/* ---- ownership of accounts and rooms. The entity's home worker. ---- */

	/* Finds the home node for a login. found runs on this worker, at once or later. If the home is this
	 * node, it stays so until login_ended. */
	void (*find_home)(const struct mk_jid *account, mk_home_found_fn *found, void *arg);
	/* Ends what find_home began: the account has an open entity now, or the login failed. */
	void (*login_ended)(const struct mk_jid *account);
	/* From now on a slot keeps the entity open without sessions. */
	void (*entity_kept)(const struct mk_jid *bare);
	/* A job has begun to work for the entity, or the last one has finished. */
	void (*entity_held)(const struct mk_jid *bare, bool is_held);
	void (*entity_ended)(const struct mk_jid *bare);

	/* ---- shared state ---- */

	/* Sends a change of an account to all peers. Borrows n. Not for workers. */
	void (*broadcast_account)(const struct mk_account_change *n);
	/* Waits until all nodes have written their queued rows. False if a reachable one has not. Jobs
	 * only. */
	bool (*flush_nodes)(const struct mk_jid *about);

	/* ---- replicas of undelivered messages ---- */

	/* s is in the journal, and waits here for its recipient (mk_stanza_keep). Workers. */
	void (*replicate_message)(struct mk_stanza *s);
	/* The message of a record with a copy_key is no longer needed. Any thread. */
	void (*message_retired)(const struct mk_stanza_record *r);
	/* True if a peer replayed s while this node was down, so the journal's replay must skip it. */
	bool (*was_handed_on)(const struct mk_stanza *s);

	/* ---- replicas of resumable sessions. The session's worker. ---- */

	/* The setting cluster.session_copies. If it is off, the other members here are never called. */
	bool (*replicates_sessions)(void);
	/* s has changed. Its gated output waits for the next replica. */
	void (*session_changed)(struct mk_session *s);
	/* After session_changed: the last handler of stanza_out has queued st for the client. */
	void (*session_queued)(struct mk_session *s, struct mk_stanza *st);
	/* s is being restored from a replica that has the stanza with this uid in its queue. */
	void (*session_holds)(const struct mk_session *s, int64_t uid);
	/* True if s, which was restored from a replica, already got st on the lost node. */
	bool (*session_had)(const struct mk_session *s, const struct mk_stanza *st);

	/* ---- clients that are connected to another node than their session (stream/far.h) ---- */

	void (*send_proxy_frame)(struct mk_away *node, const struct mk_far_word *w);
	/* Where clients reach that node, or this one (NULL): HOST or HOST:PORT. NULL if unknown. */
	const char *(*client_address)(const struct mk_away *node);
	/* For an upgrade. unpack_route returns NULL if u has failed. */
	void (*pack_route)(const struct mk_away *node, struct mk_pack *p);
	struct mk_away *(*unpack_route)(struct mk_unpack *u);
	void (*channels_pack)(struct mk_pack *p);
	void (*channels_unpack)(struct mk_unpack *u);
};

/* The operations, if cluster/ is linked to this program. Set before main(). */
extern const struct mk_cluster_ops *mk_cluster_linked;
/* The same if the settings have a section `cluster`, else NULL. Set once, just before open. */
extern const struct mk_cluster_ops *mk_cluster;

#endif
