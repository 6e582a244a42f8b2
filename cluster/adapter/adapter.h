/*
 * adapter/adapter.h - what the files of this folder share
 */
#ifndef MK_CLUSTER_ADAPTER_ADAPTER_H
#define MK_CLUSTER_ADAPTER_ADAPTER_H

#include <meerkat/cluster.h>
#include "base/cluster_ops.h"
#include "cluster/node/node.h"
#include "cluster/wire/frame.h"
#include "session/parcel.h"

/* Functions without a comment are members of struct mk_cluster_ops, which describes them. */

/* forward.c */
/* The route to a peer; NULL for MK_NODE_HERE. */
struct mk_away *mk_adapter_route_to_node(int peer);
/* A route that passes the envelope to the recipient's home worker, which looks up the home node again. For
 * the time in which a lost peer's envelopes are rerouted, or its sessions restored. */
struct mk_away *mk_adapter_route_later(void);
/* Connects the channels to this folder. Before there are listeners. */
void mk_adapter_forward_init(void);
void mk_adapter_proxy_stream(struct mk_stream *st, struct mk_away *node);
void mk_adapter_peer_lost(int peer);      /* control thread                        */
/* Stops this worker's traffic with other nodes. A second call frees what was queued since the first. */
void mk_adapter_forward_stop(struct mk_worker *w, void *arg);

/* stanza_frames.c: sends p's stanza on this worker's channel, which keeps p as the frame's context. */
void mk_adapter_send_stanza(int peer, struct mk_parcel *p);
/* Routes the stanza of a STANZA or FANOUT frame. False if the frame is malformed. */
bool mk_adapter_receive_stanza(const struct mk_frame *f);
void mk_adapter_stanza_frames_end(void);
/* Parses a stanza that another node has serialised. NULL if it is malformed. */
struct mk_stanza *mk_adapter_stanza(struct mk_str xml, uint64_t flags);

/* invalidate.c. The frame handlers here and below return false if the frame is malformed. */
void mk_adapter_broadcast_account(const struct mk_account_change *what);
bool mk_adapter_receive_change(const struct mk_frame *f);

/* nodes.c */
bool mk_adapter_is_up(int node);
void mk_adapter_each_peer(bool (*fn)(void *arg, int node), void *arg);
bool mk_adapter_is_open_anywhere(const struct mk_jid *bare);
struct mk_away *mk_adapter_route_in_order(const struct mk_jid *bare, unsigned hops, int node);
bool mk_adapter_runs_shared_timers(const struct mk_inst *i);
/* Calls fn for each reachable peer. */
void mk_adapter_each(void (*fn)(int peer, void *arg), void *arg);
/* Sends an envelope of the kind mk_messages (route/nodes.h). The channel keeps it until the ack. */
void mk_adapter_send_message(int peer, struct mk_parcel *p);
/* The envelope has left the queue, and is about to be freed or rerouted. */
void mk_adapter_message_dequeued(int peer, const struct mk_parcel *p);
bool mk_adapter_receive_message(int peer, const struct mk_frame *f);
void mk_adapter_set_up(int peer, bool up);       /* control thread                */
void mk_adapter_moved(void);                      /* control thread                */

/* claims.c */
void mk_adapter_claims_init(void);
void mk_adapter_claim_changed(const char *host, bool is_open);

/* claim_table.c */
void mk_adapter_set_claim(int node, struct mk_str host, bool is_open);
void mk_adapter_drop_claims(int node);
int  mk_adapter_find_claim(const struct mk_jid *j);

/* withheld.c */
bool mk_withheld_add(struct mk_stream *st, const char *p, size_t n);
uint32_t mk_withheld_bytes(const struct mk_stream *st);
void mk_withheld_flush(struct mk_stream *st);
/* mk_withheld_release writes the output that was withheld at the last mk_withheld_mark. */
void mk_withheld_mark(struct mk_stream *st);
void mk_withheld_release(struct mk_stream *st);
/* Writes the output of all streams. An upgrade does so before it packs them: output that is written while a
 * stream is packed would be sent by both processes. True if there was any. Main thread. */
bool mk_withheld_flush_all(void);
void mk_withheld_worker_fini(void);

/* later.c */
/* Work that this worker does later. If the worker stops first, it calls drop, which must unlink l->node. */
struct mk_adapter_later { struct mk_list node; void (*drop)(struct mk_adapter_later *l); };
void mk_adapter_later(struct mk_adapter_later *l, void (*drop)(struct mk_adapter_later *l));
void mk_adapter_later_drop_all(void);

/* homes.c */
struct mk_away *mk_adapter_route_to_home(const struct mk_jid *entity, unsigned hops);

/* acquire.c */
void mk_adapter_find_home(const struct mk_jid *account, mk_home_found_fn *found, void *arg);
/* As mk_adapter_find_home, but it does not wait while the account moves. */
void mk_adapter_acquire(const struct mk_jid *who, mk_home_found_fn *found, void *arg);
void mk_adapter_login_ended(const struct mk_jid *account);
void mk_adapter_entity_kept(const struct mk_jid *who);
/* Gives up the ownership. Returns false, and does nothing, while a login is in progress. */
bool mk_adapter_try_release(uint64_t account);

/* release.c */
void mk_adapter_entity_ended(const struct mk_jid *who);

/* settle.c */
void mk_adapter_entity_held(const struct mk_jid *who, bool is_held);
/* Whether stanzas wait for a job here, although their recipient has another home node by now. Workers. */
bool mk_adapter_works_for_others(void);
void mk_adapter_settle(uint64_t account, uint64_t ticket);     /* mk_node_events.settle */
void mk_adapter_settle_begin(void);    /* main thread, before there are plugins */
/* Asks that node to settle the account, and calls done on this worker, after three seconds at the latest. */
void mk_adapter_settle_at(int node, const struct mk_jid *account,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data),
	void *data);

/* conflict.c */
void mk_adapter_lost(uint64_t account);                        /* mk_node_events.lost */

/* move.c. These two move e to its successor node, unless it is moving already. The entity's home worker. */
void mk_adapter_move_account(const struct mk_entity *e);
void mk_adapter_move_room(const struct mk_entity *e);
/* True while it moves from here to another node. Any thread. */
bool mk_adapter_is_leaving(uint64_t account);
/* True while an account moves here and is not unpacked yet. Any thread. */
bool mk_adapter_is_expected(uint64_t account);
/* The moves that are done, in progress, or failed so that their sessions ended. Any thread. */
struct mk_move_counts { uint64_t accounts, rooms, in_progress, failed; };
struct mk_move_counts mk_adapter_move_counts(void);
void mk_adapter_move_begin(void);

/* drain.c */
extern const struct mk_command *const mk_adapter_commands[];      /* ends with NULL */
bool mk_adapter_is_drained(void);         /* true during a drain; any thread */
/* public_address: the setting, or NULL. */
void mk_adapter_drain_begin(const char *public_address);
/* The addresses of peers are known only during a drain. */
const char *mk_adapter_client_address(int peer);

#endif
