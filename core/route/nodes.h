/*
 * route/nodes.h - what plugins tell themselves on other nodes (public half: meerkat/cluster.h)
 *
 * A message travels as a parcel does, so it keeps its place among stanzas. What connects nodes
 * carries it, and tells which nodes there are. The core has handlers of its own: those of the
 * instance NULL.
 */
#ifndef MK_ROUTE_NODES_H
#define MK_ROUTE_NODES_H

#include <meerkat/cluster.h>
#include "session/parcel.h"

/* Something has become of a node. Any thread. */
void mk_nodes_event(enum mk_cluster_event what, int node);
/* Another node has taken this one for lost, and told it nothing meanwhile: caches forget everything. Who
 * stood still does not know that by itself. Any thread. */
void mk_nodes_missed(void);

/* Nodes tell each other these numbers. */
enum mk_said_kind { MK_SAID_TELL = 1, MK_SAID_ASK, MK_SAID_ANSWER };
struct mk_node_word {
	uint8_t kind;                  /* enum mk_said_kind                     */
	bool is_for_home;
	uint8_t err;                   /* of an answer                          */
	uint16_t worker;               /* who waits for an answer               */
	uint32_t id;
	int from;                      /* who has said it                       */
	uint32_t version;
	struct mk_str plugin, type, name, bytes;       /* what follows          */
	char text[];
};
/* A copy of what, with its texts; mk_free. */
struct mk_node_word *mk_said_new(const struct mk_node_word *what);

/* The kind of parcels whose data is a struct mk_node_word. */
extern const struct mk_parcel_kind mk_messages;
void mk_message_free(struct mk_parcel *p);
/* The node has not taken p. Takes p. */
void mk_message_lost(struct mk_parcel *p, int node);
/* Too much waits for the node: who asks hears it. Takes p. */
void mk_message_refuse(struct mk_parcel *p, int node);
/* One has come from another node; takes s. about may be NULL. Any worker. */
void mk_message_arrived(struct mk_node_word *s, const struct mk_jid *about, unsigned hops);

/* mk_cluster_cache for a function that serves several caches. */
typedef void mk_nodes_drop_fn(struct mk_inst *i, const char *name, struct mk_str key);
int mk_nodes_cache(struct mk_inst *i, const char *name, mk_nodes_drop_fn *drop);

/* route/claims.c. Main thread, as the cluster opens. */
void mk_claims_begin(void);
void mk_claim_changed(const char *host, bool is_open);
/* route/flush.c. Likewise. */
void mk_flush_begin(void);
bool mk_flush_nodes(const struct mk_jid *about);
void mk_flush_worker_fini(void);

/* route/wait.c */
struct mk_node_reply { char node[MK_CLUSTER_NAME]; int err; char *text; };     /* text: NULL with err */
struct mk_node_replies { struct mk_node_reply *v; size_t n; };
/* mk_cluster_ask of the core, for a thread that may block. The home worker of m->about asks, so the question
 * follows what that one has told. No replies: the server is stopping. */
struct mk_node_replies mk_nodes_ask(const struct mk_cluster_msg *m, int64_t limit_ms);
void mk_node_replies_fini(struct mk_node_replies *r);

/* How many questions between nodes have no answer yet: this one's, and those that it was asked. Any
 * thread. */
uint32_t mk_nodes_pending(void);
/* For an upgrade: who waits for one of these is told that the other side is gone. Main thread. */
void mk_nodes_give_up(void);

void mk_nodes_worker_init(void);
void mk_nodes_worker_fini(void);

#endif
