/*
 * muc/protocol.h - the protocol: what happens in a room, and what its occupants are sent
 */
#ifndef MUC_PROTOCOL_H
#define MUC_PROTOCOL_H

#include "storage.h"

/* ---- show.c ----------------------------------------------------------------------------- */

/* A reference to o's presence as those see it who have just come. */
struct mk_stanza *presence_shown(struct room *r, struct occupant *o, bool with_jid);
/* What one is told with its own presence when it is in (7.2.2). */
struct entry {
	const char *id;
	bool is_new_room, is_renamed, tells_version;
};
void presence_own(struct room *r, const struct seat *s, const struct entry *e);
/* That nobody has the nickname of this address any more, for who can't know it; open.
 * is_own: for the user, who is out of the room. */
struct mk_stanza *presence_past(const struct mk_jid *address, bool is_own);
/* Forged elements (S-06): what only the room may say. */
bool is_forged(const struct mk_jid *room, const struct mk_elem *e);

/* ---- arrive.c --------------------------------------------------------------------------- */

/*
 * s is to be sent what 7.1 lists, from the others' presence on; true: history and
 * subject are to be given to seat_send now, before arrival_go; false: it had asked before,
 * and they wait already. e is copied.
 */
bool arrival_begin(struct room *r, struct seat *s, const struct entry *e);
/* True: messages for s are queued until arrival_go, and then sent in bursts, each at most once
 * (mk_send_once). False: s has such a queue already. */
bool arrival_catch_up(struct room *r, struct seat *s);
void arrival_go(struct seat *s);
/* Whether s has been told of o, so that it is to hear what changes. */
bool arrival_knows(const struct seat *s, const struct occupant *o);
/* Whether st, for s alone or for all, is seen to: it is sent in its turn. Borrows st. */
bool arrival_keep(const struct seat *s, struct mk_stanza *st);
/* In room.of_role o has come from place `from` to an earlier one. */
void arrivals_moved(struct room *r, struct occupant *o, uint32_t from);
/* s goes over to another occupant next. */
void arrival_move(struct seat *s, struct occupant *to);
/* s is about to go; who is in gets what waits for it. */
void arrival_end(struct seat *s);
/* Asked by the rooms of all nodes, under this name: whether a client has taken what it was sent. */
#define ARRIVAL "taken"
mk_cluster_fn arrival_look;
/* Of s, if it is still arriving. */
void arrival_pack(const struct seat *s, struct mk_pack *p);
void arrival_unpack(struct room *r, struct seat *s, struct mk_unpack *u);

/* ---- send.c ----------------------------------------------------------------------------- */

/* The same stanza to every seat, to those of moderators, or all others. Take
 * nothing. */
enum { TO_ALL, TO_MODERATORS, TO_OTHERS };
void room_send(struct room *r, struct mk_stanza *s, int whom);
/* To one client, after what it gets for having entered. */
void seat_send(const struct seat *to, struct mk_stanza *s);
void occupant_send(const struct occupant *o, struct mk_stanza *s);
/* An error answer as XEP-0045 has them: by the room, from what was addressed;
 * joining: with <x xmlns='…/muc'/>. Nothing if it may not be answered. */
void room_refuse(struct mk_inst *i, const struct mk_stanza *s, const struct mk_jid *to, uint16_t error,
	const char *text);
/* That answer, open and not sent yet; or NULL. */
struct mk_stanza *room_refusal(struct mk_inst *i, const struct mk_stanza *s, const struct mk_jid *to,
	uint16_t error, const char *text);
/* These refuse the stanza of an event, or a request, and return MK_DONE. */
enum mk_verdict room_refuse_ev(struct mk_inst *i, const struct mk_ev_stanza *ev, uint16_t error,
	const char *text);
enum mk_verdict room_refuse_iq(struct mk_iq_req *q, uint16_t error, const char *text);
/* A message of type groupchat from the room to all: <x xmlns='…#user'> with these
 * status codes (104, 170 ...; ended by 0). */
void room_tell_codes(struct room *r, const int *codes);
/* To a seat that has just entered: the history it asked for (join may be NULL), then
 * the subject. */
void history_send(struct room *r, struct seat *s, const struct mk_elem *join);
void subject_send(struct room *r, struct seat *s);
/* The room makes `made`, which is open, of a client's message s. In a cluster it has the id of s: if
 * this node is lost before all have it, the next home of the room gets s again, and makes the same of
 * it. */
void message_comes_of(const struct room *r, struct mk_stanza *made, const struct mk_stanza *s);
/* <stanza-id/>: what it is known by in this room, in its archive, and to all (XEP-0359). */
void message_add_id(struct mk_stanza *s, const struct mk_jid *room);
/* Tells all if archiving has started or ended since they were last told (10.2.1). */
void archive_tell(struct room *r);
/* Sends the hash to a client that enters. to NULL: the avatar has changed, and all are told. */
void avatar_announce(struct room *r, const struct seat *to);

/* ---- absence.c -------------------------------------------------------------------------- */

struct absence {
	uint32_t n;        /* absent seats */
	uint32_t deadline; /* of the timer `over` */
	int64_t delay_ms;  /* until the next look */
	struct mk_timer *over, *look;
};
/* s is no longer absent, or leaves. Does nothing if it was not absent. */
void absent_gone(struct room *r, struct seat *s);
void absence_end(struct room *r);

/* ---- seats.c ---------------------------------------------------------------------------- */

/* Of one that is_gone, when the last job is back. */
void room_free(struct room *r);
/* jid (full) takes a seat under address; the occupant is made if it is new. */
struct seat *room_enter(struct room *r, const struct mk_jid *jid, const struct mk_jid *address, enum affil a,
	enum role role);
/* Ends the seat, and with its last one the occupant. Nobody is told. */
void room_leave(struct room *r, struct seat *s);
/* Nobody is told. */
void occupant_set_role(struct room *r, struct occupant *o, enum role role);
/* o is another one then: that of its seats. */
void room_rename(struct room *r, struct occupant *o, const struct mk_jid *address);
/* The seat goes to the occupant of that address, made if it is new; its old one ends
 * if that was its last. */
void room_move(struct room *r, struct seat *s, const struct mk_jid *address);

/* ---- presence.c ------------------------------------------------------------------------- */

/* Why presence is sent; all may be 0. */
struct why {
	int codes[6]; /* status codes, ended by 0; 110 and such
	                                * are added where they belong */
	const char *reason;
	const struct occupant *actor;   /* by nickname */
	const struct mk_jid *actor_jid; /* shown to moderators only */
	const char *nick;               /* the new one (303) */
	struct mk_elem *destroy;        /* <destroy/> of NS_MUC_USER, copied */
	const char *status;             /* of who goes */
	int64_t since, until;           /* versions of affiliations (XEP-0463) */
};
/* o's presence to all, with its role and affiliation as they are now. */
void occupant_tell(struct room *r, struct occupant *o, const struct why *w);
/* The same to all but o's own clients, if its role is shown. */
void presence_tell_others(struct room *r, struct occupant *o);
/* o is made to leave (kicked 307, banned 301, 321, 322, 332): all are told, o has
 * role none then. room_check is the caller's. */
void room_remove(struct room *r, struct occupant *o, const struct why *w);
/* Sets role and affiliation of an occupant (memory) and tells all if anything
 * changed. */
void occupant_set(struct room *r, struct occupant *o, enum affil a, enum role role, const struct why *w);
/* s's client can't be reached: all are told that it has left (333). r may be gone afterwards. */
void presence_gone(struct room *r, struct seat *s);
/* To each occupant that the service goes (332). */
void room_tell_stop(struct room *r);
/* After broadcast (as it was) or whois of the configuration has changed: all are shown who
 * is to be seen now, and as they may see him. */
void room_show_anew(struct room *r, uint8_t broadcast, bool whois_changed);
/* Tells all that the room is destroyed (10.9) and closes it; r is gone. Its rows are
 * gone already (a change with is_destroyed). */
void room_destroy(struct room *r, const char *alternative, const char *password, const char *reason);
static inline const struct mk_elem *join_of(const struct mk_ev_stanza *ev)
{
	return mk_elem_child(mk_stanza_elem(ev->stanza), "x", NS_MUC);
}
/* Keeps what others see of s's presence. from: its root, or what may be shown of it. */
void presence_keep(struct room *r, struct seat *s, const struct mk_elem *from);
/* The seat is taken: sends everything that 7.1 lists, in that order. x: join_of(ev). */
void presence_welcome(struct room *r, struct seat *s, const struct mk_ev_stanza *ev, const struct mk_elem *x,
	bool is_new_room, bool others_know);
/* s's client has sent ev to a nickname that it may have, or to its own. */
void presence_rename(struct room *r, struct seat *s, struct mk_ev_stanza *ev);
void presence_update(struct room *r, struct seat *s, struct mk_ev_stanza *ev);
/* answers: the presence by which it leaves, or NULL. r may be gone afterwards. */
void presence_leave(struct room *r, struct seat *s, const struct mk_stanza *answers, const struct why *w);

/* ---- life.c ----------------------------------------------------------------------------- */

/* A room in e's slot, which keeps e open; configured as new ones are. */
struct room *room_open(struct mk_inst *i, struct mk_entity *e);
/* Forgets it: the slot is cleared. Nobody is told. */
void room_close(struct room *r);
/* After anything that may leave it empty: destroys a temporary room without
 * occupants, or starts the clock of hibernation. r may be gone afterwards. */
void room_check(struct room *r);
/* Something has happened in the room: the time of `idle_owner` starts again. */
void room_touch(struct room *r);
/* Locks a new room. It gets the defaults after a while, unless an owner begins to configure it. */
void room_lock(struct room *r);
/* Opens the room that l has, without its history. l stays the caller's, here and below. */
struct room *room_restore(struct mk_inst *i, struct mk_entity *e, struct loaded *l);
/* The same with the history from the archive; an empty room hibernates later. */
void room_loaded(struct mk_inst *i, struct mk_entity *e, struct loaded *l);

/* ---- affil_list.c ----------------------------------------------------------------------- */

/* A new message about affiliations, for occupants. The items go into *x_out. */
struct mk_stanza *affils_message(const struct room *r, struct mk_elem **x_out);
/*
 * The affiliations that s, who is entering by <x xmlns='…/muc'/>, asks for (XEP-0463 4):
 * before any presence. Whether its own presence tells the version.
 */
bool affils_answer(struct room *r, const struct seat *s, const char *id, const struct mk_elem *x);

/* ---- affiliation.c ---------------------------------------------------------------------- */

/* It may remove occupants; room_check is the caller's. */
void room_forget_account(struct room *r, const struct mk_jid *user);
/* Gives o the affiliation that the room now has for her, or removes her if she may not stay. why: a struct
 * why, or NULL. */
void occupant_review(struct room *r, struct occupant *o, void *why);
/* Demotes the occupants whom the setting `admins` no longer names. r may be gone afterwards. */
void room_renew_owners(struct room *r);
/*
 * After affils_apply: occupants get the affiliations and roles that c gives them, or are removed
 * (301, 321). The other occupants are told, and so are the absent users whom it concerns. change.c calls it
 * after the change's `done`, which may call it earlier to send something after it.
 */
void affils_changed(struct room *r, struct room_change *c);
/* Sends a mediated invitation (7.8.2). wish: the message that asks for it, or NULL; reason n 0,
 * continued may be NULL. It carries the affiliation that c->held has for the user. */
void invitation_send(const struct room *r, const struct room_change *c, const struct mk_jid *from,
	const struct mk_jid *to, const struct mk_stanza *wish, struct mk_str reason,
	const struct mk_elem *continued);

/* ---- notice.c --------------------------------------------------------------------------- */

int notices_start(struct mk_inst *i);
/* The account is no member any more, but its inbox may still have a message. */
void notices_end(const struct room *r, const struct mk_jid *member);
/* Call it before the occupants get `said`, so that a member's inbox has the message when a client sees it.
 * ev: the message that caused it, or NULL. */
void notices_send(const struct room *r, const struct mk_ev_stanza *ev, const struct mk_jid *author,
	const struct mk_stanza *said);
/* True if ev is the journal record of notices; they are sent again. r may be NULL. */
bool notices_recover(const struct room *r, const struct mk_ev_stanza *ev);

/* ---- change.c --------------------------------------------------------------------------- */

/*
 * Writes c if the room is, or becomes, persistent; takes it over into memory
 * (room.conf, affils, subject, is_locked: not occupants); then calls done, at
 * once if there was nothing to write. err -MK_EAGAIN, -MK_EIO, -MK_ECLOSED: nothing
 * is changed, and the request or stanza is answered so by the caller of done: done only
 * cleans up. r is NULL in done if it went meanwhile (err set). c is freed afterwards.
 * Return what these return.
 *
 * A user who blocks the sender of the request is not made a member, admin or owner: those entries are
 * removed from c->affils before it is written. The same holds if a guard (svc/room-invitations.h)
 * refuses or holds them. For a stanza, done may be NULL.
 */
typedef void room_iq_done_fn(struct room *r, struct mk_iq_req *q, struct room_change *c, int err);
enum mk_verdict room_change_iq(struct room *r, struct mk_iq_req *q, struct room_change *c,
	room_iq_done_fn *done);
typedef void room_ev_done_fn(struct room *r, struct mk_ev_stanza *ev, struct room_change *c, int err);
enum mk_verdict room_change_ev(struct room *r, struct mk_ev_stanza *ev, struct room_change *c,
	room_ev_done_fn *done);

#endif
