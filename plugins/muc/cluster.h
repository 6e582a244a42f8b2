/*
 * muc/cluster.h - what a room needs in a cluster (cluster/FAILOVER.md); included by room.h
 *
 * cluster.c    node events and reconciliation: decides which of the files below acts
 * replica.c    keeps the room's replica on the backup node up to date
 * failover.c   opens a room from a replica, or from what its previous home node handed over
 * merge.c      takes in such a copy if the room is open already
 * reload.c     reads an open room from storage again
 * absent.c     clients whose home node is lost
 * recent.c     the last messages and presence changes, for clients that missed them
 * selfping.c   at a user's home: tells clients about rooms that have lost them
 * copy.c       a room as text (pure)
 *
 * All of it runs on the home worker of the room, except selfping.c. A server that is no node of a cluster
 * allocates none of this: room.cluster is NULL.
 */
#ifndef MUC_CLUSTER_H
#define MUC_CLUSTER_H

struct recent_log {
	struct mk_list entries;        /* oldest first                          */
	struct mk_map by_id, by_nick;
	size_t bytes;
	int64_t expired_id;            /* newest message that nobody needed any more */
	int64_t dropped_id;            /* newest message that was evicted although it may be needed */
	int64_t dropped_nick_id;       /* the same for presence changes         */
	struct mk_timer *timer;
};

struct room_cluster {
	int64_t since;                 /* messages up to this id came from the previous home node */
	uint32_t changes;              /* counts changes of the head            */
	/* replica.c */
	struct mk_replica *replica;
	struct text unsent;
	bool needs_full, needs_head, needs_clients;
	/* failover.c */
	struct copy *previous;         /* what the room was opened from, for a minute */
	struct mk_timer *previous_timer;
	/* reload.c */
	struct reload *reload;         /* NULL: no job is running               */
	struct mk_timer *reload_timer;
	int64_t reload_delay_ms;
	int64_t removals_since;        /* it may have missed account removals after this id; 0: none */
	struct recent_log recent;
};

/* ---- cluster.c ----------------------------------------------------------------------- */

/* *replicas_out is NULL if this server is no node of a cluster. */
int  cluster_start(struct mk_inst *i, struct mk_replica_set **replicas_out);
void cluster_open(struct room *r);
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

/* ---- replica.c ----------------------------------------------------------------------- */

void replica_write(struct mk_inst *i, struct mk_replica *replica, void *data, bool is_full);
/* As cluster_close. */
bool replica_close(struct room *r);
/* Whether another node would continue r if this one stopped now. */
bool replica_has_successor(const struct room *r);
/* These report changes, and do nothing if r->cluster is NULL. */
void replica_resend(struct room *r);   /* everything                            */
void replica_head(struct room *r);     /* configuration, affiliations, subject  */
void replica_client(struct room *r, struct occupant *o);
void replica_left(struct room *r, const struct mk_jid *client);
/* A new entry of the log of recent.c. */
void replica_nick(struct room *r, struct mk_str nick, int64_t id);
/* sent went to all. author: the sender of the stanza `source`, or NULL. is_kept: it is in the history. */
void replica_message(struct room *r, const struct seat *author, int64_t source, const struct mk_stanza *sent,
	bool is_kept);
void replica_retracted(struct room *r, int64_t id);

/* ---- failover.c ---------------------------------------------------------------------- */

int  failover_start(struct mk_inst *i, struct mk_replica_set **replicas_out);
/* Frees the pending copies of i, whose timers have ended. */
void failover_stop(struct mk_inst *i);
/* These send a room to its home node, which merges or opens it. */
void failover_send_copy(struct mk_inst *i, const struct mk_jid *room, const struct copy *c);
void failover_send(struct mk_inst *i, const struct mk_jid *room, const struct text *t);
/* e's room is not open. Opens it if this node has a complete copy. True if it has one that needs the rows
 * from storage: then failover_take gives it. */
bool failover_open(struct mk_inst *i, struct mk_entity *e);
struct copy *failover_take(const struct mk_jid *room);         /* or NULL       */
/* r was opened for *c, and gets its occupants and history. Takes *c. */
void failover_restore(struct room *r, struct copy **c);
void failover_close(struct room *r);
/* True if the room has accepted the stanza with this id before, on whatever node. If that was the lost home
 * node, some occupants may lack the message, so it is sent again with the same id. */
bool failover_is_repeat(struct room *r, int64_t source);
/* True if ev needs no more handling: it was only sent to have the room opened, or is a journal record. */
bool failover_is_internal(const struct mk_ev_stanza *ev);
/* ev is a message from a client that is no occupant. True if the room has just left this node: then the
 * message was sent after it. */
bool failover_forward(struct mk_inst *i, const struct mk_ev_stanza *ev);
/* Open, with its id; NULL if it can't be parsed. */
struct mk_stanza *copied_stanza(const struct copied_message *m);
/* Adds m to the history if is_history, to the log of recent messages if its id is above log_after, and to
 * the archive if its row may be unwritten. */
void restore_message(struct room *r, const struct copied_message *m, bool is_history, int64_t log_after);
/* Seats x under its nickname, without telling anybody. NULL if the nickname is invalid. */
struct seat *copied_seat(struct room *r, const struct copied_client *x, enum affil a, enum role role);

/* ---- merge.c, reload.c --------------------------------------------------------------- */

/* r takes in the clients and the history of c, another node's copy of it. */
void room_merge(struct room *r, struct copy *c);
/* Reads r's rows in the background, repeating until that succeeds. The room goes on meanwhile. */
void reload_start(struct room *r);
/* The same. A temporary room also forgets the accounts that were removed after the id `since`. */
void reload_since(struct room *r, int64_t since);
void reload_stop(struct room *r);
/* Demotes the occupants whom the setting `admins` no longer names. r may be gone afterwards. */
void room_renew_owners(struct room *r);

/* ---- absent.c ------------------------------------------------------------------------ */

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
/* s is no longer absent, or leaves. Does nothing if it was not absent. */
void absent_gone(struct room *r, struct seat *s);
void absence_end(struct room *r);
/* What each client has received, and how much is left of the grace period of absent ones. */
void absent_pack(const struct room *r, struct mk_pack *p);
void absent_unpack(struct room *r, struct mk_unpack *u);

/* ---- recent.c ------------------------------------------------------------------------ */

void recent_init(struct room *r);
void recent_clear(struct room *r);
/* A client whose node is declared lost now has got all messages up to this id. */
int64_t recent_settled_id(void);
/* These two need r->cluster. s went to all, and is referenced unless the log has its id already. */
void recent_add_message(struct room *r, struct mk_stanza *s, int64_t time_ms);
/* The occupant with this nickname has come, gone or changed; id tells when. */
void recent_add_nick(struct room *r, struct mk_str nick, int64_t id);
/* NULL if the log has no message with this id. */
struct message *recent_message(const struct room *r, int64_t id);
/* Sends `to` the presence of the occupant with this nickname, or unavailable presence if it sees none. */
void recent_send_nick(struct room *r, struct seat *to, struct mk_str nick);
/* Send s what has happened since s->since. */
void recent_send_presence(struct room *r, struct seat *s);
void recent_send_messages(struct room *r, struct seat *s);
void recent_write(const struct room *r, struct text *t);
void recent_pack(const struct room *r, struct mk_pack *p);
void recent_unpack(struct room *r, struct mk_unpack *u);

/* ---- selfping.c ---------------------------------------------------------------------- */

int  selfping_load(struct mk_module *m);
int  selfping_start(struct mk_inst *i);
/* Checks the rooms of all sessions of an account. */
void selfping_reconcile(struct mk_inst *i, const struct mk_reconcile *ev);
/* Rooms ask a user's home under this name whether a client is in the room: "room\nresource". */
#define STILL_IN "still-in"
mk_cluster_fn selfping_asked;
/* absent.c: that question, in the turn's arena. user is the bare address of s. */
struct mk_cluster_msg still_in_message(const struct room *r, const struct seat *s, const struct mk_jid *user);

/* ---- regions.c ----------------------------------------------------------------------- */

/* r may end here. */
void regions_reconcile(struct room *r, const struct mk_reconcile *ev);

#endif
