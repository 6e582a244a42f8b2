/*
 * muc/cluster.h - the cluster: rooms and their occupants outlast nodes (cluster/FAILOVER.md)
 *
 * All of it runs on the home worker of the room, except selfping.c. A server that is no node of a cluster
 * allocates none of this: room.cluster is NULL.
 */
#ifndef MUC_CLUSTER_H
#define MUC_CLUSTER_H

#include "protocol.h"

/* ---- cluster.c -------------------------------------------------------------------------- */

/* *replicas_out is NULL if this server is no node of a cluster. */
int  cluster_start(struct mk_inst *i, struct mk_replica_set **replicas_out);
/* r ends. True if another node continues it, so that its occupants need not be told. */
bool cluster_close(struct room *r);
/* For an upgrade, after the rest of the room. */
void cluster_pack(const struct room *r, struct mk_pack *p);
/* False if this server is no node, so that it has left these fields unread. */
bool cluster_unpack(struct room *r, struct mk_unpack *u);
/* Whether a node was lost and has not come back. */
bool cluster_lacks_node(void);
/* Milliseconds since a node was lost or came back; INT64_MAX: never. */
int64_t cluster_quiet_ms(void);

/* ---- failover.c ------------------------------------------------------------------------- */

int  failover_start(struct mk_inst *i, struct mk_replica_set **replicas_out);
/* Frees the pending copies of i, whose timers have ended. */
void failover_stop(struct mk_inst *i);
/* e's room is not open. Opens it if this node has a complete copy. True if it has one that needs the rows
 * from storage: then failover_loaded opens it. */
bool failover_open(struct mk_inst *i, struct mk_entity *e);
void failover_close(struct room *r);
/* True if the room has accepted the stanza with this id before, on whatever node. If that was the lost home
 * node, some occupants may lack the message, so it is sent again with the same id. */
bool failover_is_repeat(struct room *r, int64_t source);
/* True if ev needs no more handling: it was only sent to have the room opened, or is a journal record. */
bool failover_is_internal(const struct mk_ev_stanza *ev);
/* ev is a message from a client that is no occupant. True if the room has just left this node: then the
 * message was sent after it. */
bool failover_forward(struct mk_inst *i, const struct mk_ev_stanza *ev);
/* Adds m to the history if is_history, to the log of recent messages if its id is above log_after, and to
 * the archive if its row may be unwritten. */
void restore_message(struct room *r, const struct copied_message *m, bool is_history, int64_t log_after);
/* Seats x under its nickname, without telling anybody. NULL if the nickname is invalid. */
struct seat *copied_seat(struct room *r, const struct copied_client *x, enum affil a, enum role role);
/* Opens e's room from a pending copy; false if there is none. rows: of room_load, or NULL; borrowed. */
bool failover_loaded(struct mk_inst *i, struct mk_entity *e, struct loaded *rows);

/* ---- merge.c ---------------------------------------------------------------------------- */

/* r takes in the clients and the history of c, another node's copy of it. */
void room_merge(struct room *r, struct copy *c);

/* ---- reload.c --------------------------------------------------------------------------- */

/* Reads r's rows in the background, repeating until that succeeds. The room goes on meanwhile. */
void reload_start(struct room *r);
/* The same. A temporary room also forgets the accounts that were removed after the id `since`. */
void reload_since(struct room *r, int64_t since);
void reload_stop(struct room *r);

/* ---- absent.c --------------------------------------------------------------------------- */

/* Marks the clients of a lost node as absent. MK_CLUSTER_ALL: of any lost node. */
void absent_look(struct room *r, int node);
/* s comes from a copy of the room, which may have missed its leaving. Marks it if its node is lost, and
 * otherwise asks there, as absent_verify does. */
void absent_restored(struct room *r, struct seat *s);
/* Marks s as absent for the time `grace`. It has all messages up to s->since. */
void absent_mark(struct room *r, struct seat *s);
/* Asks soon whether absent clients are back. */
void absent_look_soon(struct room *r);
/* Asks for every client of this server whether it is still in the room, and removes those that are not. */
void absent_verify(struct room *r);
/* A stanza for s has bounced. True if a node failure may be the cause: s is absent now. */
bool absent_bounced(struct room *r, struct seat *s);
/* s came from a client; r->absence is not NULL. */
void absent_spoke(struct room *r, const struct mk_stanza *s);
/* A client has entered. If a nickname can't be shared, its absent client goes. r->absence is not NULL. */
void absent_replaced(struct room *r, const struct seat *by);
/* A client leaves. If it was the last of its nickname that is not absent, the absent ones go too, so that
 * the user does not seem to stay. r->absence is not NULL. */
void absent_leaving(struct room *r, const struct seat *leaving);
/* What each client has received, and how much is left of the grace period of absent ones. */
void absent_pack(const struct room *r, struct mk_pack *p);
void absent_unpack(struct room *r, struct mk_unpack *u);
/* The question STILL_IN, in the turn's arena. user is the bare address of s. */
struct mk_cluster_msg still_in_message(const struct room *r, const struct seat *s, const struct mk_jid *user);

/* ---- catch_up.c ------------------------------------------------------------------------- */

/* Sends `to` the presence of the occupant with this nickname, or unavailable presence if it sees none. */
void recent_send_nick(struct room *r, struct seat *to, struct mk_str nick);
/* Send s what has happened since s->since. */
void recent_send_presence(struct room *r, struct seat *s);
void recent_send_messages(struct room *r, struct seat *s);

/* ---- selfping.c ------------------------------------------------------------------------- */

int  selfping_load(struct mk_module *m);
int  selfping_start(struct mk_inst *i);
/* Checks the rooms of all sessions of an account. */
void selfping_reconcile(struct mk_inst *i, const struct mk_reconcile *ev);
/* Rooms ask a user's home under this name whether a client is in the room: "room\nresource". */
#define STILL_IN "still-in"
mk_cluster_fn selfping_asked;

/* ---- regions.c -------------------------------------------------------------------------- */

/* r may end here. */
void regions_reconcile(struct room *r, const struct mk_reconcile *ev);

#endif
