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

struct json_t;
struct mk_account_change;
struct mk_away;
struct mk_buf;
struct mk_check;
struct mk_cmd;
struct mk_cmd_asker;
struct mk_command;
struct mk_config;
struct mk_diag;
struct mk_greeting;
struct mk_inst;
struct mk_jid;
struct mk_pack;
struct mk_parcel;
struct mk_pool;
struct mk_replica;
struct mk_replica_item;
struct mk_replica_ops;
struct mk_replica_set;
struct mk_replicated_node;
struct mk_session;
struct mk_stanza;
struct mk_stream;
struct mk_table;
struct mk_tls_cert_conf;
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
	int  (*renew)(const struct mk_config *c, struct mk_diag *d);
	void (*channels_stop_batching)(void);
	/* Tells the peers to take over what is open here. */
	void (*node_leave)(void);
	/* Called while workers still run, also after a failed start. is_replaced: another process continues
	 * as this node, so the peers are not told. */
	void (*stop)(bool is_replaced);
	/* Frees what the cluster keeps for this worker, which is ending. */
	void (*worker_fini)(void);
	/* True if the peers have acknowledged every frame. Workers are paused. */
	bool (*is_at_rest)(void);
	/* Describes this node for the process that replaces it, and returns the epoch. text has MK_WORD_TEXT
	 * bytes. This process keeps the descriptor. */
	uint64_t (*node_lend)(char *text, int *fd_out);
	/* The same in the new process, between open and start. Takes fd. */
	void (*node_inherit)(uint64_t epoch, const char *text, int fd);
	/* After stop(true): a file with the state of the lease, which the caller closes; or -1. */
	int  (*node_lend_lease)(void);
	/* In the new process, before start. Takes fd. */
	void (*node_inherit_lease)(int fd);

	/* ---- set-up. The first three are also called through mk_cluster_linked, if no node runs. ---- */

	/* 0 if no other node uses this server's storage. May block for seconds. */
	int  (*node_check_alone)(const struct mk_config *c, struct mk_diag *d);
	void (*node_health)(struct mk_check *c);
	/* Storage has been filled from a backup. */
	int  (*node_table_restored)(struct mk_diag *d);
	/* Replaces the paths of certificates for which another node has a better one. Main thread. */
	void (*certificates_choose)(const struct mk_config *c, struct mk_tls_cert_conf *v, size_t n,
		bool is_all);
	/* The certificates of the last certificates_choose are in use now. Main thread. */
	void (*certificates_commit)(void);

	/* ---- for a node whose storage is not open yet. Called through mk_cluster_linked. ---- */

	/* Lets the other nodes go on without the database. `start` ends that, too. Main thread. */
	void (*promises_start)(const struct mk_config *c);
	void (*promises_stop)(void);

	/* ---- tunnels (meerkat/replicated.h). Called through mk_cluster_linked. ---- */

	/* is_upgrade: the old process has the cluster's port. Main thread. */
	int  (*tunnels_open)(const struct mk_config *c, bool is_upgrade, struct mk_diag *d,
		struct mk_replicated_node *node_out);
	int  (*tunnels_listen)(struct mk_diag *d);
	int  (*tunnels_dial)(const char *address, const struct mk_greeting *g, struct mk_greeting *out);
	void (*tunnels_close)(void);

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
	int64_t (*node_tenure_of)(const struct mk_jid *bare);
	bool (*node_was_at)(const struct mk_jid *bare, int node);
	/* True while the journal of a lost node, which was the entity's home, may not have been replayed. */
	bool (*session_failover_awaits_replay)(const struct mk_jid *bare);
	/* Then: takes p, and holds its recipient until the replay, unless that has a session. Its worker. */
	bool (*replay_order_hold)(struct mk_parcel *p);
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
	/* As mk_claim_far_find. */
	int  (*find_claim)(const struct mk_jid *j);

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
	/* Waits until all nodes have applied this node's broadcasts. Appends a line to the warning for each
	 * that does not confirm it in time. Jobs only. */
	void (*barrier_wait)(struct mk_buf *warning);
	/* Waits until all nodes have written their queued rows. False if a reachable one has not. Jobs
	 * only. */
	bool (*flush_nodes)(const struct mk_jid *about);
	/* Takes the cluster's lock of an owner of rows (store/turns.h). token tells this request from others.
	 * False: it was not granted by that time. Not for workers. */
	bool (*locks_take)(uint64_t owner, uint64_t token, mk_usec until);
	void (*locks_release)(uint64_t owner, uint64_t token);
	/* Has the peers count an attempt, too: in their shared rate of this name (meerkat/rate.h), or in
	 * MK_LIMIT_WRONG_PASSWORDS, whose key is an IP address. Any thread. */
	void (*share_count)(const char *name, const char *key, int64_t window_ms);

	/* ---- the replica service: as in meerkat/replica.h, but no handle is NULL ---- */

	int  (*replicas_register)(struct mk_inst *i, const struct mk_replica_ops *ops,
		struct mk_replica_set **out);
	struct mk_replica *(*replicas_open)(struct mk_replica_set *set, const struct mk_jid *about,
		struct mk_str key, void *data);
	void (*replicas_changed)(struct mk_replica *r);
	void (*replicas_flush)(struct mk_replica *r);
	void (*replicas_put)(struct mk_replica *r, struct mk_str bytes);
	void (*replicas_append)(struct mk_replica *r, struct mk_str bytes);
	int  (*replicas_backup)(const struct mk_replica *r);
	void (*replicas_drop)(struct mk_replica *r);
	void (*replicas_release)(struct mk_replica *r);
	bool (*replicas_exists)(struct mk_replica_set *set, const struct mk_jid *about, struct mk_str key);
	bool (*replicas_take)(struct mk_replica_set *set, const struct mk_jid *about, struct mk_str key,
		struct mk_replica_item *out);

	/* ---- replicas of the journal's records ---- */

	/* s has a record of its own at that position of this worker, and may get s->replica. The main thread
	 * passes 0 for a record that it has found at the start. */
	void (*message_journaled)(struct mk_stanza *s, int64_t position);
	/* The record of s->replica has another enum mk_stage, or is no longer needed. Any thread. */
	void (*message_advanced)(void *replica, uint8_t stage);
	void (*message_retired)(void *replica);
	/* True if a peer replayed s while this node was down, so the journal's replay must skip it. The
	 * main thread calls the other two before and after that replay; the first one reads storage. */
	bool (*was_replayed)(const struct mk_stanza *s);
	void (*replayed_load)(void);
	void (*replayed_free)(void);

	/* ---- replicas of resumable sessions. The session's worker. ---- */

	/* The setting cluster.session_copies. If it is off, no session_ member is called. */
	bool (*replicates_sessions)(void);
	/* s has changed. Its gated output waits for the next replica. */
	void (*session_changed)(struct mk_session *s);
	/* The client of s has sent st, which no handler has seen yet. This may hold the account. */
	void (*session_received)(struct mk_session *s, struct mk_stanza *st);
	/* Gates output until the backup node has a replica. False: the element need not wait. */
	bool (*withheld_add)(struct mk_stream *st, const char *p, size_t n);
	/* These two are for streams with MK_ST_WITHHELD: see mk_stream_withheld and mk_stream_let_all_out. */
	uint32_t (*withheld_bytes)(const struct mk_stream *st);
	void (*withheld_flush)(struct mk_stream *st);

	/* ---- clients that are connected to another node than their session. The stream's worker. ---- */

	/* Where clients reach a node: HOST or HOST:PORT. NULL if unknown. */
	const char *(*client_address)(int node);
	/* Offers st, which is authenticated and blocked, to its home node. If that accepts, st becomes a
	 * proxy connection (MK_PHASE_FRONT). */
	void (*proxy_stream)(struct mk_stream *st, struct mk_away *node);
	void (*proxy_conn_close)(struct mk_stream *st);
	/* Ends this worker's proxy connections with that stream error, unless they are packed. */
	void (*proxies_close_all)(const char *condition);
	/* True if st has its session here and its connection on another node. */
	bool (*is_proxied)(const struct mk_stream *st);

	/* ---- the same in an upgrade. Each worker, for its own. ---- */

	void (*proxied_pack)(const struct mk_stream *st, struct mk_pack *p);
	/* Returns the stream, bound but without its session; or NULL. */
	struct mk_stream *(*proxied_unpack)(struct mk_unpack *u);
	/* Packs the proxy connections and the channels' sequence numbers. Call it after packing sessions. */
	void (*proxies_pack)(struct mk_pack *p);
	/* The upgrade has failed, so the packed connections stay. */
	void (*proxies_cancel_pack)(void);
	/* Calls fn for each proxy connection that has a session on another node and is not packed. */
	void (*proxies_each_unpacked)(void (*fn)(struct mk_stream *st, void *arg), void *arg);
	/* On the worker with the same index in the new process, before its entities. As mk_entity_unpack. */
	int  (*proxies_unpack)(struct mk_str bytes, int *fds, uint32_t fds_n);
	/* Serves the unpacked connections, and tells the peers of those that were not handed over. */
	void (*proxies_resume)(void);

	/* ---- commands ---- */

	/* Runs the commands of peers on these threads, and takes them. Main thread, before start. */
	void (*admin_start)(struct mk_pool *threads);
	/* Finishes those commands. Main thread, after stop. */
	void (*admin_stop)(void);
	/* True if c runs on other nodes: on the home node of *about_out, or on all if that is NULL. */
	bool (*admin_is_remote)(const struct mk_command *c, const struct json_t *args,
		struct mk_jid **about_out);
	/* Runs c there. Takes about. It may block for minutes, so the job must be inside no plugin. */
	struct json_t *(*admin_run_remote)(const struct mk_command *c, const struct json_t *args,
		const struct mk_cmd_asker *asker, struct mk_jid *about);
	/* Runs a command on all nodes after c has changed shared state, and names the nodes that failed in
	 * c's warning. Takes args. Jobs only. */
	void (*admin_broadcast)(struct mk_cmd *c, const char *command, struct json_t *args);
	/* The set of running plugins may have changed. Main thread. */
	void (*admin_plugins_changed)(void);

	/* ---- write-behind ---- */

	/* Before a batch: blocks while the former home node of an account may have older rows to write. */
	void (*handover_await)(void);
};

/* The operations, if cluster/ is linked to this program. Set before main(). */
extern const struct mk_cluster_ops *mk_cluster_linked;
/* The same if the settings have a section `cluster`, else NULL. Set once, just before open. */
extern const struct mk_cluster_ops *_Atomic mk_cluster;

#endif
