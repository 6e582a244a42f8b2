/*
 * adapter/adapter.h - the parts of this folder among themselves
 */
#ifndef MK_CLUSTER_ADAPTER_ADAPTER_H
#define MK_CLUSTER_ADAPTER_ADAPTER_H

#include <meerkat/cluster.h>
#include "base/cluster_ops.h"
#include "cluster/node/node.h"
#include "cluster/wire/frame.h"
#include "session/parcel.h"

/* Functions without a comment are members of struct mk_cluster_ops, which describes them. */

/* forward.c: the way to a peer; NULL for MK_NODE_HERE. */
struct mk_away *mk_adapter_route_to_node(int peer);
/* The same while parcels of a lost node come back, or its sessions are unpacked: the home worker
 * finds the way. */
struct mk_away *mk_adapter_away_later(void);
/* Sets what the core offers, and what lanes tell. Before there are listeners. */
void mk_adapter_post_begin(void);
void mk_adapter_proxy_stream(struct mk_stream *st, struct mk_away *node);
void mk_adapter_peer_lost(int peer);      /* control thread                        */
/* Nothing goes to other nodes any more. */
void mk_adapter_post_end(struct mk_worker *w, void *arg);

/* As it was on the other node; NULL: another version's, or broken. */
struct mk_stanza *mk_adapter_stanza(struct mk_str xml, uint64_t flags);

/* news.c. Who hears a frame, here and below, returns false if no node sends such a one. */
void mk_adapter_broadcast_account(const struct mk_account_change *what);
bool mk_adapter_news(const struct mk_frame *f);

/* nodes.c */
bool mk_adapter_is_up(int node);
void mk_adapter_each_peer(bool (*fn)(void *arg, int node), void *arg);
bool mk_adapter_is_open_anywhere(const struct mk_jid *bare);
struct mk_away *mk_adapter_route_in_order(const struct mk_jid *bare, unsigned hops, int node);
bool mk_adapter_runs_shared_timers(const struct mk_inst *i);
/* Those that are there. */
void mk_adapter_each(void (*fn)(int peer, void *arg), void *arg);
/* A parcel of mk_messages (route/nodes.h), which the lane keeps. */
void mk_adapter_message(int peer, struct mk_parcel *p);
/* It waits no more, and is about to be freed, or sent elsewhere. */
void mk_adapter_message_ends(int peer, const struct mk_parcel *p);
bool mk_adapter_message_heard(int peer, const struct mk_frame *f);
void mk_adapter_peer_is(int peer, bool up);       /* control thread                */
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
/* mk_stream_let_out writes the output that was withheld at the last mk_stream_mark. */
void mk_stream_mark(struct mk_stream *st);
void mk_stream_let_out(struct mk_stream *st);
void mk_withheld_worker_fini(void);

/* later.c */
/* Work that this worker does later. If the worker stops first, it calls drop, which must unlink l->node. */
struct mk_adapter_later { struct mk_list node; void (*drop)(struct mk_adapter_later *l); };
void mk_adapter_later(struct mk_adapter_later *l, void (*drop)(struct mk_adapter_later *l));
void mk_adapter_later_drop_all(void);

/* homes.c */
struct mk_away *mk_adapter_route_to_home(const struct mk_jid *entity, unsigned hops);
bool mk_adapter_is_duplicate(const struct mk_stanza *s, const struct mk_jid *to);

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
void mk_adapter_settle(uint64_t account, uint64_t ticket);     /* mk_node_events.settle */

/* conflict.c */
void mk_adapter_lost(uint64_t account);                        /* mk_node_events.lost */

/* move.c: to the node that is the home next; nothing if it is on its way. Its home worker. */
void mk_adapter_move_account(const struct mk_entity *e);
void mk_adapter_move_room(const struct mk_entity *e);
/* True while it moves from here to another node. Any thread. */
bool mk_adapter_is_going(uint64_t account);
/* The same: on its way here, and not unpacked yet. */
bool mk_adapter_is_expected(uint64_t account);
/* How many have gone or are on their way, and how many sessions could not go along. Any thread. */
struct mk_adapter_moved { uint64_t accounts, rooms, on_way, failed; };
struct mk_adapter_moved mk_adapter_moved_so_far(void);
void mk_adapter_move_begin(void);

/* drain.c */
extern const struct mk_command *const mk_adapter_commands[];      /* ends with NULL */
bool mk_adapter_is_drained(void);         /* this node gives everything away; any thread */
/* public_address: the setting, or NULL. */
void mk_adapter_drain_begin(const char *public_address);
/* Where clients reach this node, or a peer; NULL: nobody knows. Those of peers are known while this node is
 * drained. Workers. */
const char *mk_adapter_client_address(int peer);

#endif
