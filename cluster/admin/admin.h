/*
 * admin/admin.h - commands and maintenance that involve several nodes
 *
 * Functions without a comment are members of struct mk_cluster_ops, which describes them.
 */
#ifndef MK_CLUSTER_ADMIN_ADMIN_H
#define MK_CLUSTER_ADMIN_ADMIN_H

#include <meerkat/cluster.h>
#include "base/cluster_ops.h"
#include "ctl/cmd.h"

/* ---- commands.c --------------------------------------------------------------------- */

void mk_admin_start(struct mk_pool *threads);
void mk_admin_stop(void);
bool mk_admin_is_remote(const struct mk_command *c, const json_t *args, struct mk_jid **about_out);
json_t *mk_admin_run_remote(const struct mk_command *c, const json_t *args, const struct mk_cmd_asker *asker,
	struct mk_jid *about);
void mk_admin_broadcast(struct mk_cmd *c, const char *command, json_t *args);
/* Runs `domain refresh` in the background, and repeats it while storage is unavailable. Workers. */
void mk_admin_refresh_soon(void);
/* When a peer last reported that this node may have missed changes; 0: never. Any thread. */
mk_usec mk_admin_last_missed(void);

/* ---- merge.c ------------------------------------------------------------------------ */

/* The result of a command on one node. answer is NULL if err is not 0. */
struct mk_admin_result { char node[MK_CLUSTER_NAME]; int err; json_t *answer; };
bool mk_admin_result_is_ok(const struct mk_admin_result *t);
/* Why it is not, for people. */
const char *mk_admin_result_error(const struct mk_admin_result *t);
/* One answer, and one page of rows, from the results of n nodes. */
json_t *mk_admin_merge(const struct mk_command *c, const json_t *args, const struct mk_admin_result *t,
	size_t n);

/* ---- credentials.c ------------------------------------------------------------------ */

void mk_admin_credentials_start(void);

/* ---- plugins.c ---------------------------------------------------------------------- */

void mk_admin_plugins_start(void);
void mk_admin_plugins_changed(void);
void mk_admin_plugins_stop(void);
/* Appends a line for each plugin that runs on a peer but not here, or the reverse. Any thread. */
void mk_admin_plugins_diff(struct mk_buf *out);

/* ---- barrier.c ---------------------------------------------------------------------- */

/* Main thread, before plugins start. */
void mk_barrier_init(void);
void mk_barrier_wait(struct mk_buf *warning);

/* ---- flush.c ------------------------------------------------------------------------ */

/* Main thread, before plugins start. has_work: whether a handover has to wait for further rows. */
void mk_flush_init(bool (*has_work)(void));
bool mk_flush_nodes(const struct mk_jid *about);
/* Has a node, or MK_CLUSTER_ALL, write its queued rows for adapter/handover.h. A node answers at once if its
 * database takes no rows, or if its own write-behind waits like that, perhaps for this node. Workers. */
void mk_flush_for_handover(int node,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data),
	void *data);
extern _Atomic unsigned mk_flush_waiting_writers;
/* Fails the requests that this worker has not answered yet. */
void mk_flush_worker_fini(void);

/* ---- locks.c ------------------------------------------------------------------------ */

/* Main thread, before plugins start. */
void mk_locks_init(void);
bool mk_locks_take(uint64_t owner, uint64_t token, mk_usec until);
void mk_locks_release(uint64_t owner, uint64_t token);
/* Ends the locks that this worker keeps. */
void mk_locks_worker_fini(void);

/* ---- request.c ---------------------------------------------------------------------- */

struct mk_node_reply { char node[MK_CLUSTER_NAME]; int err; char *text; };     /* text: NULL with err */
struct mk_node_replies { struct mk_node_reply *v; size_t n; };
/* mk_cluster_ask for a thread that may block. The home worker of m->about sends the request, so it stays
 * behind that worker's earlier messages. There are no replies if the server is stopping. */
struct mk_node_replies mk_nodes_ask(const struct mk_cluster_msg *m, int64_t limit_ms);
/* The same, on the channels of that worker. */
struct mk_worker;
struct mk_node_replies mk_nodes_ask_from(struct mk_worker *w, const struct mk_cluster_msg *m,
	int64_t limit_ms);
void mk_node_replies_fini(struct mk_node_replies *r);

#endif
