/*
 * route/node_inner.h - what node_handlers.c, node_messages.c and node_requests.c share
 */
#ifndef MK_ROUTE_NODE_INNER_H
#define MK_ROUTE_NODE_INNER_H

#include "route/nodes.h"

/* ---- node_handlers.c ---------------------------------------------------------------- */

struct mk_node_handler {
	struct mk_list node;
	struct mk_inst *inst;          /* NULL: the core's                      */
	const char *name;
	uint32_t version;
	bool follows_writes;           /* of drop_named                         */
	bool is_read_only;             /* of fn                                 */
	mk_nodes_where_fn *where;      /* of drop_named; may be NULL            */
	/* one of these */
	mk_cluster_fn *fn;
	void (*drop)(struct mk_inst *i, struct mk_str key);
	mk_nodes_drop_fn *drop_named;
	void (*watch)(struct mk_inst *i, enum mk_cluster_event what, int node);
};

/* The names by which messages address an instance; "" for the core. */
struct mk_str mk_node_plugin_of(const struct mk_inst *i);
struct mk_str mk_node_type_of(const struct mk_inst *i);
/* Returns 0, -MK_ENOENT or -MK_EVERSION. After 0 the caller must call mk_node_handler_leave(out->inst). */
int  mk_node_handler_find(const struct mk_node_message *s, struct mk_node_handler *out);
void mk_node_handler_leave(struct mk_inst *i);
/* Has the workers drop the key from the cache that h stands for. */
void mk_node_cache_drop(const struct mk_node_handler *h, struct mk_str key);
void mk_node_handlers_remove(const struct mk_inst *i);

/* ---- node_messages.c ---------------------------------------------------------------- */

/* m as a notification that borrows its strings. */
struct mk_node_message mk_node_message_of(struct mk_inst *i, const struct mk_cluster_msg *m);
/* The nodes that m goes to; mk_free. */
int *mk_node_destinations(const struct mk_cluster_msg *m, size_t *n_out);
/* Sends a copy of s. */
void mk_node_message_send(const struct mk_node_message *s, const struct mk_jid *about, int node);

/* Calls the handler of s. Takes q, which is NULL unless s is a request. */
void mk_node_message_handle(const struct mk_node_message *s, const struct mk_jid *about, struct mk_entity *e,
	struct mk_cluster_question *q);

/* ---- region_messages.c -------------------------------------------------------------- */

void mk_region_message_answer(const struct mk_stanza *request, int err, struct mk_str bytes);

/* ---- node_requests.c ---------------------------------------------------------------- */

/* Makes s a request that waits for a reply from each of n nodes. Workers only. */
void mk_node_request_begin(struct mk_inst *i, struct mk_node_message *s, const int *node, size_t n,
	int64_t limit_ms, void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n,
	void *data), void *data);
/* NULL unless s is a request. carrier: the stanza that has brought it from another region, or NULL. */
struct mk_cluster_question *mk_node_question_new(const struct mk_node_message *s,
	const struct mk_stanza *carrier);
/* These two run on the worker that made the request. */
void mk_node_reply_received(uint32_t id, int node, int err, struct mk_str bytes);
void mk_node_requests_lost(int node);

#endif
