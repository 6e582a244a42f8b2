/*
 * route/nodes.h - messages from a plugin to itself on other nodes (public half: meerkat/cluster.h)
 *
 * A message travels in an envelope (struct mk_parcel), so it keeps its order among stanzas. The cluster
 * carries it. On a single server all messages are for this node. The core registers its own handlers with
 * the instance NULL.
 */
#ifndef MK_ROUTE_NODES_H
#define MK_ROUTE_NODES_H

#include <meerkat/cluster.h>
#include "session/parcel.h"

/* Calls the watchers (mk_cluster_watch) on every worker. Any thread. */
void mk_nodes_event(enum mk_cluster_event what, int node);
/* Empties all caches, because a peer had declared this node lost and sent it no invalidations. A stalled
 * node can't detect that itself, so the peer reports it. Any thread. */
void mk_nodes_missed(void);

/* These numbers go between nodes. */
enum mk_node_message_kind { MK_NODE_NOTIFY = 1, MK_NODE_REQUEST, MK_NODE_REPLY };
struct mk_node_message {
	uint8_t kind;                  /* enum mk_node_message_kind                     */
	bool is_for_home;
	uint8_t err;                   /* of a reply */
	uint16_t worker;               /* that waits for the reply */
	uint32_t id;
	int from;                      /* the sending node */
	uint32_t version;
	struct mk_str plugin, type, name, bytes;       /* point into text */
	char text[];
};
/* A copy of what, with its strings; mk_free. */
struct mk_node_message *mk_node_message_new(const struct mk_node_message *what);

/* The kind of the envelopes whose data is a struct mk_node_message. */
extern const struct mk_parcel_kind mk_messages;
void mk_message_free(struct mk_parcel *p);
/* The node was lost before it acknowledged p. Takes p. */
void mk_message_lost(struct mk_parcel *p, int node);
/* Too much is queued for the node. A request fails with -MK_ELIMIT. Takes p. */
void mk_message_refuse(struct mk_parcel *p, int node);
/* Delivers a message from a peer. Takes s. about may be NULL. Any worker. */
void mk_message_arrived(struct mk_node_message *s, const struct mk_jid *about, unsigned hops);

/* At the home of its recipient, e: handles a stanza that carries a message of mk_region_tell or _ask, or the
 * answer. False: it is none. */
bool mk_region_message_take(struct mk_stanza *s, const struct mk_jid *to, struct mk_entity *e);

/* mk_cluster_cache for a function that serves several caches. */
typedef void mk_nodes_drop_fn(struct mk_inst *i, const char *name, struct mk_str key);
/* The only worker that has to drop a key, or NULL for all. Any thread. */
typedef struct mk_worker *mk_nodes_where_fn(struct mk_str key);
/* where may be NULL. */
int mk_nodes_cache(struct mk_inst *i, const char *name, mk_nodes_drop_fn *drop, mk_nodes_where_fn *where,
	bool follows_writes);
/* Calls drop on those workers, before whatever this thread posts there later. Any thread. */
void mk_nodes_drop_here(struct mk_inst *i, const char *name, mk_nodes_drop_fn *drop, mk_nodes_where_fn *where,
	struct mk_str key);
/* The core has written rows of plugins: empties the caches that don't follow writes. Any thread. */
void mk_nodes_written(void);

/* How many requests have no reply yet, of this node and to it. Any thread. */
uint32_t mk_nodes_pending(void);
/* For an upgrade: fails all those requests with -MK_ECLOSED. Main thread. */
void mk_nodes_give_up(void);
/* Counts the work that is left after a fault (meerkat/reconcile.h). An upgrade can't hand that on, so it
 * waits for it. Any thread. */
void mk_nodes_count_repairs(int64_t change);
bool mk_nodes_have_repairs(void);

/* A time to wait for another node, in any unit, multiplied by cluster.patience. Any thread. */
int64_t mk_nodes_timeout(int64_t time);
void mk_nodes_set_patience(int64_t factor);

void mk_nodes_worker_init(void);
void mk_nodes_worker_fini(void);

#endif
