/*
 * muc/room.h - what the plugin's files share: the room
 *
 * muc.c        the plugin: settings, the claim, who handles what comes
 * room.c       a room in memory: occupants, affiliations, sending to all
 * presence.c   coming, going, nicknames, presence
 * arrive.c     what who enters is sent, at the speed at which it is taken
 * message.c    messages to all, private messages, subject, history
 * pack.c       a room on its way to another process
 * change.c     changes that last: written, then taken over into memory
 * store.c      rows: reading and writing them
 * tombstone.c  keeps the address of a destroyed room from being created again
 * cluster.h    lists the files that only a cluster needs
 * disco.c      service discovery of service, rooms and occupants
 * listing.c    which rooms the service has
 * search.c     channel search, with search_form.c
 * archive.c    the room's archive
 * avatar.c     the room's vCard
 * form.c       the configuration form
 * owner.c      configuring, destroying
 * admin.c      roles, affiliations, their lists
 * affiliation.c  the effects of a changed affiliation
 * access.c     who may be in the room, and what each person may learn
 * rules.c      who may change whom (pure)
 * register.c   registration, reserved nicknames
 * nicks.c      nicknames that are registered with the service
 * guard.c      other plugins decide who may enter and speak
 * invite.c     invitations; direct.c tells the room of those that bypass it
 * undecided.c  whom a room of an earlier release admits
 * voice.c      requests for voice
 * retract.c    messages taken back, by moderators and by authors
 * ctl.c        commands for operators
 * visit.c      commands for users: what they do in rooms without an XMPP client
 * hats_commands.c  managing hats (XEP-0317); hats.c: hats in memory and in presence
 * mav.c, slow.c, activity.c  versions of affiliations (XEP-0463), slow mode (XEP-0500), how
 *              much is said (XEP-0502); pure
 *
 * A room is the slot of its entity, at whose home worker all of it runs: no
 * function here locks. In storage are rooms that are persistent; a room in
 * memory without occupants goes after a while (hibernates), and is read again when
 * somebody wants something of it.
 *
 * Handlers get the room, or NULL if there is none of that name. A pointer to a
 * room, an occupant or a seat is good until the handler returns, calls
 * room_remove, room_leave or room_destroy, or waits for a job.
 */
#ifndef MUC_ROOM_H
#define MUC_ROOM_H

#include <meerkat/cluster.h>
#include <meerkat/compact.h>
#include <meerkat/map.h>
#include <meerkat/plugin.h>
#include <meerkat/refusal.h>
#include <meerkat/tombstone.h>
#include <meerkat/reconcile.h>
#include <meerkat/replica.h>
#include <meerkat/upgrade.h>

#include "access.h"
#include "activity.h"
#include "copy.h"
#include "form.h"
#include "hats.h"
#include "mav.h"
#include "nicks.h"
#include "rules.h"
#include "slow.h"
#include "workarounds.h"

#define NS_MUC       "http://jabber.org/protocol/muc"
#define NS_MUC_USER  NS_MUC "#user"
#define NS_MUC_ADMIN NS_MUC "#admin"
#define NS_MUC_OWNER NS_MUC "#owner"
#define NS_STANZAS   "urn:ietf:params:xml:ns:xmpp-stanzas"
#define NS_INFO      "http://jabber.org/protocol/disco#info"
#define NS_ITEMS     "http://jabber.org/protocol/disco#items"
#define NS_OCCUPANT  "urn:xmpp:occupant-id:0"
#define NS_SID       "urn:xmpp:sid:0"
#define NS_COMMANDS  "http://jabber.org/protocol/commands"
#define NS_RETRACT   "urn:xmpp:message-retract:1"
#define NS_MODERATE  "urn:xmpp:message-moderate:1"
#define NS_MODERATE_0 "urn:xmpp:message-moderate:0"
#define NS_RETRACT_0 "urn:xmpp:message-retract:0"
#define NS_FASTEN    "urn:xmpp:fasten:0"
#define NS_OPERATOR  "urn:meerkat:muc:operator"        /* ctl.c, never on the wire */

/* ---- settings ------------------------------------------------------------------------ */

enum create { CREATE_ANYBODY, CREATE_ADMINS, CREATE_NOBODY, CREATE_USERS, CREATE_HOST_TYPE, CREATE_AUTO };
enum choice { CHOICE_AUTO, CHOICE_YES, CHOICE_NO };
struct muc_conf {
	const char *host, *name;
	int create;                    /* enum create                           */
	struct mk_conf_list admins;    /* bare JIDs: owners of every room       */
	bool is_locked;                /* a new room, until it is configured    */
	bool old_join;                 /* by the groupchat 1.0 protocol         */
	int is_persistent, is_public;  /* new rooms: enum choice                */
	bool is_members_only, is_moderated;    /* new rooms                     */
	bool shows_jids;               /* new rooms: non-anonymous              */
	bool strangers_speak, members_invite, several_clients; /* new rooms     */
	int allow_pm;                  /* new rooms: enum allow_pm              */
	bool is_logged;                /* new rooms                             */
	int occupants_set_subject;     /* new rooms: enum choice                */
	int64_t max_users;             /* most that a room may be set to        */
	int64_t new_max_users;         /* of new rooms; 0 = automatic           */
	int64_t max_rooms;             /* that one user may own; 0 = any number */
	int64_t rooms_per_page;        /* 0 = automatic                         */
	int64_t max_affiliations;      /* of one room                           */
	int64_t history, new_history;  /* messages that a room keeps: most; new */
	int64_t hibernate;             /* ms without occupants                  */
	int64_t idle_owner;            /* ms alone in a room; 0 = for ever      */
	int64_t min_slow_mode;         /* ms                                    */
	int64_t keep_destroyed;        /* ms that a tombstone lasts             */
	int64_t grace;                 /* ms for clients of a lost node         */
	bool affiliation_versions;     /* XEP-0463                              */
	bool tells_affiliations;       /* whose changed, outside: status 101    */
	int64_t max_message, max_presence;     /* bytes; 0 = any                */
	int64_t message_rate, presence_rate, request_rate;     /* per client and second */
	int64_t search_rate;           /* per account and minute                */
	int64_t max_nick, max_subject, max_name, max_desc, max_password;  /* bytes */
	int64_t max_reason, max_vcard;
	const char *password_url;      /* NULL: rooms compare passwords         */
	int64_t password_timeout;      /* ms                                    */
	bool is_protected;             /* new rooms                             */
};

enum muc_metric { ROOMS, OCCUPANTS, MESSAGES, DELIVERIES, PRESENCES, CREATED, REFUSED, FLOODS,
	LOADED, FAILED, GAPS, ORPHANS };

/* What a new room begins with. */
void config_init(struct config *c, const struct mk_inst *i);

/* Counts searches and attempts at passwords. */
struct mk_rate *muc_rates(const struct mk_inst *i);

/* password.c: asks `password_url` about the sender of a presence. Calls accepted, or refuses the presence. */
/* 0, or the stanza error. Wrong ones are limited; the unknown users of another server count as one. */
uint16_t password_error(const struct room *r, const struct mk_jid *jid, struct mk_str password);
typedef enum mk_verdict password_accepted_fn(struct mk_inst *i, struct mk_ev_stanza *ev);
enum mk_verdict password_ask(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_str password,
	password_accepted_fn *accepted);
int password_check_settings(const struct mk_conf_view *v, struct mk_diag *d);

/* ---- occupants ----------------------------------------------------------------------- */

/* A client in the room. What these two cost is counted in bytes: rooms of thousands.
 * at: where a seat is in room.seats, an occupant in room.of_role. */
struct seat {
	struct mk_map_node node;       /* room.seats_by_jid; room.seats[at]     */
	struct mk_jid *jid;            /* ref: full JID, the session's own      */
	struct occupant *occupant;
	struct seat *next;             /* of the same occupant                  */
	const char *presence;          /* payload of its last, as interned XML; or NULL */
	int64_t since;                 /* in a cluster: it needs no message up to this id */
	uint32_t at;
	uint32_t deadline;             /* absent.c: the end of its grace period */
	uint16_t messages, presences, requests;        /* in second `second`    */
	uint16_t second : 13;          /* its last bits                         */
	uint16_t is_absent : 1;        /* absent.c                              */
	uint16_t is_denied : 1;        /* its home node says that it is not in the room */
	uint16_t has_gap : 1;          /* it has missed messages that recent.c lacks */
};
/* A nickname and who has it: one user, with one or more clients. */
struct occupant {
	struct mk_map_node node;       /* room.by_nick                          */
	struct seat *seats;            /* never NULL; the one that is seen first */
	struct mk_stanza **shown;      /* presence.c: NULL, or two: its presence without,
	                                * and with the real address, while many want it */
	struct arrival *arrivals;      /* arrive.c: of its seats; or NULL       */
	uint32_t at;
	uint8_t role, affil;           /* enum role (occupant_set_role), enum affil */
	bool is_replicated;            /* the backup node has it as it is       */
	char nick[];                   /* prepared                              */
};
/* Occupant ids that were asked for lately: who speaks will speak again. */
enum { KNOWN_IDS = 4 };
struct known_id { struct mk_jid *jid; char text[33]; };
/* Who has an affiliation other than none, a reserved nickname, or an invitation. */
struct affil_entry {
	struct mk_map_node node;       /* room.affils                           */
	struct mk_map_node reserved;   /* room.reserved, if it has a nickname   */
	struct mk_jid *jid;            /* ref: bare, or a domain                */
	char *nick, *reason;           /* or NULL                               */
	int64_t password_id;           /* of the last password that she has used or was sent */
	uint8_t affil;
};

/* An invited outsider has the affiliation none with this reason. She may enter, and gains no other right. */
#define INVITED "invited"
static inline bool is_invitation(enum affil a, const char *reason)
{
	return a == AFFIL_NONE && mk_streq(reason, INVITED);
}
static inline bool needs_entry(enum affil a, const char *nick, const char *reason)
{
	return a != AFFIL_NONE || nick != NULL || is_invitation(a, reason);
}

enum { HOUR_MS = 60 * 60 * 1000 };

/* What anybody can have the room send to somebody: once a minute (admin.c). */
enum bother { ASKED_VOICE, ASKED_MEMBERSHIP, DECLINED, ASKED_KINDS };

struct message {               /* of the history; newest last           */
	struct mk_stanza *stanza;      /* ref; from the occupant; compact in room.history */
	int64_t time_ms;
	int64_t source;                /* id of what its author sent, or 0      */
	bool is_delayed;               /* has its <delay/>                      */
};

/* The occupants of one role: who is shown to all is found without a look at who isn't. */
struct crowd { struct occupant **v; uint32_t n, size; };

struct room {
	struct room *next, **link;     /* all that are open on this worker      */
	struct mk_inst *inst;
	struct mk_entity *entity;      /* whose slot this is                    */
	struct mk_jid *jid;            /* ref: room@service                     */
	struct mk_jid *service;        /* ref                                   */
	struct mk_str domain;          /* mk_claim_domain, borrowed from jid    */
	struct config conf;
	bool is_stored;                /* has a row                             */
	bool is_locked;                /* waits for its first configuration     */
	bool is_unused;                /* created here, and has archived nothing */
	bool has_told_stop;            /* its occupants know that the service ends */
	bool is_gone;                  /* closed while a job had it             */
	bool is_known_archived;        /* what those inside were told: archive_tell */
	uint32_t changing;             /* jobs of room_change under way         */

	struct mk_map by_nick, seats_by_jid, affils;
	struct mk_map reserved;        /* affils with a nickname, by that       */
	struct crowd of_role[ROLE_MODERATOR + 1];
	struct seat **seats;           /* all, for sending                      */
	uint32_t seats_n, seats_size;
	uint32_t arriving;             /* seats with an arrival                 */
	struct known_id *ids;          /* KNOWN_IDS, since somebody entered     */

	char *subject;                 /* NULL: never set; "" cleared           */
	char *subject_nick;            /* whose change it was, or NULL          */
	char *subject_id;              /* and the occupant id of that, or NULL  */
	int64_t subject_ms;
	struct message *history;       /* a ring                                */
	uint32_t history_n, history_at, history_size;

	char *vcard;                   /* XML, or NULL                          */
	char *avatar;                  /* hashes, each ended by a line feed     */
	struct activity activity;      /* XEP-0502                              */
	bool is_activity_new;          /* not all of it is stored               */
	mk_usec activity_due;          /* when it may be written again          */
	uint8_t secret[32];            /* of occupant ids; stored               */
	struct slow *slow;             /* who spoke lately, or NULL (XEP-0500)  */
	struct slow *asked[ASKED_KINDS];       /* and who had others bothered   */
	struct hats *hats;             /* or NULL (XEP-0317)                    */
	int64_t affil_version;         /* XEP-0463; stored                      */
	uint64_t last_form;            /* hash of the form that has set admins and owners last, or 0 */
	struct mav *mav;               /* how it came to that, or NULL          */
	struct mk_timer *idle;
	struct mk_timer *alone;        /* for muc_conf.idle_owner               */
	struct mk_timer *unlocking;    /* runs while no owner has begun to configure a new room */
	struct mk_timer *deciding;     /* runs while conf.is_undecided          */
	struct mk_timer *cooling;      /* runs while there are shown ones       */
	bool is_shown_used;            /* since that timer started              */
	_Atomic uint32_t occupant_count;       /* by_nick.count, for other threads */
	struct listing *listing;       /* disco.c; NULL: not listed from memory */
	struct room_cluster *cluster;  /* NULL: this server is no node of a cluster */
	struct absence *absence;       /* absent.c; NULL: nobody is absent      */
};

/* ---- room.c: asking ------------------------------------------------------------------ */

/* The room of the event's or request's entity, or NULL if it isn't in memory. */
struct room *room_peek(const struct mk_entity *e);
struct occupant *room_occupant(const struct room *r, struct mk_str nick);
/* By full JID. */
struct seat *room_seat(const struct room *r, const struct mk_jid *full);
/* Of jid's bare address, else of its domain; NULL: none and no nickname. */
struct affil_entry *room_affil_entry(const struct room *r, const struct mk_jid *jid);
/* The same; administrators of the service are owners everywhere, and so is the room's own
 * address, by which operators ask (ctl.c). */
enum affil room_affil(const struct room *r, const struct mk_jid *jid);
/* Whether the settings name jid as an administrator of all rooms. */
bool is_service_admin(const struct muc_conf *c, const struct mk_jid *jid);
bool room_is_service_admin(const struct room *r, const struct mk_jid *jid);
/* Whether there is a room for jid: one that is locked exists for its owners only (10.1.1).
 * r may be NULL. */
bool room_exists_for(const struct room *r, const struct mk_jid *jid);
/* Everybody with an affiliation or a nickname, in no order; fn must not change it. */
void room_affils_each(const struct room *r, void (*fn)(struct affil_entry *a, void *arg),
	void *arg);
/* Whoever has it reserved and is not jid's user. */
struct affil_entry *room_nick_owner(const struct room *r, struct mk_str nick,
	const struct mk_jid *jid);
/* Neither invisible nor too long (15.6). */
bool nick_is_ok(const struct muc_conf *c, struct mk_str nick);
/* Whether who has no affiliation enters without voice. */
bool room_mutes(const struct room *r);
/* Whether versions of affiliations are advertised, and come with each change. */
bool room_shows_versions(const struct room *r);
/* A new message about affiliations, for occupants. The items go into *x_out. */
struct mk_stanza *affils_message(const struct room *r, struct mk_elem **x_out);
/* The room's slow mode, or the service's if that is longer. */
int64_t room_slow_mode_s(const struct room *r);
/* room@service/nick: a new reference. */
struct mk_jid *occupant_address(const struct room *r, const struct occupant *o);
/* XEP-0421, as text. */
void occupant_id_text(const struct room *r, const struct occupant *o, char out[33]);
/* The same from a user's bare JID, or from the address that a post has. */
void occupant_id_make(const struct room *r, struct mk_str author, char out[33]);
static inline struct mk_str occupant_nick(const struct occupant *o)
{
	return mk_strz(o->nick);
}

/* Whether w applies to a request from `from`. Commands, which ask as the room, get the usual answers. */
static inline bool room_workaround_for(const struct room *r, const struct mk_jid *from,
	const struct mk_workaround *w)
{
	return mk_workaround(r->inst, w) && !mk_jid_eq(from, r->jid);
}

/* ---- room.c: changing memory only ---------------------------------------------------- */

/* A room in e's slot, which keeps e open; configured as new ones are. */
struct room *room_open(struct mk_inst *i, struct mk_entity *e);
/* Forgets it: the slot is cleared. Nobody is told. */
void room_close(struct room *r);
/* The open rooms of this worker, of all host types; room.next leads on. */
struct room *rooms_first(void);
void room_init_maps(struct room *r);
int  room_load_slots(struct mk_module *m);
/* Forgets all affiliations and reserved nicknames. */
void room_affils_clear(struct room *r);
/* Of one that is_gone, when the last job is back. */
void room_free(struct room *r);
/* jid (full) takes a seat under address; the occupant is made if it is new. */
struct seat *room_enter(struct room *r, const struct mk_jid *jid, const struct mk_jid *address,
	enum affil a, enum role role);
/* Ends the seat, and with its last one the occupant. Nobody is told. */
void room_leave(struct room *r, struct seat *s);
/* Nobody is told. */
void occupant_set_role(struct room *r, struct occupant *o, enum role role);
/* o is another one then: that of its seats. */
void room_rename(struct room *r, struct occupant *o, const struct mk_jid *address);
/* The seat goes to the occupant of that address, made if it is new; its old one ends
 * if that was its last. */
void room_move(struct room *r, struct seat *s, const struct mk_jid *address);
void room_set_affil(struct room *r, const struct mk_jid *bare, enum affil a, const char *nick,
	const char *reason);
/* Does nothing unless bare has an entry of its own. */
void room_set_password_id(struct room *r, const struct mk_jid *bare, int64_t id);
/* After anything that may leave it empty: destroys a temporary room without
 * occupants, or starts the clock of hibernation. r may be gone afterwards. */
void room_check(struct room *r);
/* Something has happened in the room: the time of `idle_owner` starts again. */
void room_touch(struct room *r);
/* Whether s may send another message, presence, or request with this mk_stanza_time: counts it. */
bool seat_may_send(struct room *r, struct seat *s, enum mk_stanza_kind kind, int64_t written_ms);

/* ---- room.c: sending ----------------------------------------------------------------- */

/* The same stanza to every seat, to those of moderators, or all others. Take
 * nothing. */
enum { TO_ALL, TO_MODERATORS, TO_OTHERS };
void room_send(struct room *r, struct mk_stanza *s, int whom);
/* To one client, after what it gets for having entered. */
void seat_send(const struct seat *to, struct mk_stanza *s);
void occupant_send(const struct occupant *o, struct mk_stanza *s);
/* An error answer as XEP-0045 has them: by the room, from what was addressed;
 * joining: with <x xmlns='…/muc'/>. Nothing if it may not be answered. */
void room_refuse(struct mk_inst *i, const struct mk_stanza *s, const struct mk_jid *to,
	uint16_t error, const char *text);
/* That answer, open and not sent yet; or NULL. */
struct mk_stanza *room_refusal(struct mk_inst *i, const struct mk_stanza *s, const struct mk_jid *to,
	uint16_t error, const char *text);
/* The same for a request. */
void room_refuse_iq(struct mk_iq_req *q, uint16_t error, const char *text);
/* A message of type groupchat from the room to all: <x xmlns='…#user'> with these
 * status codes (104, 170 ...; ended by 0). */
void room_tell_codes(struct room *r, const int *codes);

/* ---- presence.c ---------------------------------------------------------------------- */

/* Why presence is sent; all may be 0. */
struct why {
	int codes[6];                  /* status codes, ended by 0; 110 and such
	                                * are added where they belong           */
	const char *reason;
	const struct occupant *actor;  /* by nickname                           */
	const struct mk_jid *actor_jid;/* shown to moderators only              */
	const char *nick;              /* the new one (303)                     */
	struct mk_elem *destroy;       /* <destroy/> of NS_MUC_USER, copied     */
	const char *status;            /* of who goes                           */
	int64_t since, until;          /* versions of affiliations (XEP-0463)   */
};
/* r NULL: there is no such room. */
enum mk_verdict presence_handle(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev);
/* o's presence to all, with its role and affiliation as they are now. */
void occupant_tell(struct room *r, struct occupant *o, const struct why *w);
/* The same to all but o's own clients, if its role is shown. */
void presence_tell_others(struct room *r, struct occupant *o);
/* o is made to leave (kicked 307, banned 301, 321, 322, 332): all are told, o has
 * role none then. room_check is the caller's. */
void room_remove(struct room *r, struct occupant *o, const struct why *w);
/* Sets role and affiliation of an occupant (memory) and tells all if anything
 * changed. */
void occupant_set(struct room *r, struct occupant *o, enum affil a, enum role role,
	const struct why *w);
/* s (of from's seat) may be an error that tells that the seat's client is gone: it
 * leaves then (11.5). */
void presence_ghost(struct room *r, const struct mk_stanza *s);
/* What was kept of its presence goes: something of it has changed. */
void occupant_stale(struct occupant *o);
/* A reference to o's presence as those see it who have just come. */
struct mk_stanza *presence_shown(struct room *r, struct occupant *o, bool with_jid);
/* Whether occupants of that role are shown to the others. */
bool presence_is_visible(const struct room *r, enum role role);
/* Whether the settings let who make rooms. */
bool may_create(struct mk_inst *i, const struct mk_jid *who);
/* What one is told with its own presence when it is in (7.2.2). */
struct entry { const char *id; bool is_new_room, is_renamed, tells_version; };
void presence_own(struct room *r, const struct seat *s, const struct entry *e);
/* s's client can't be reached: all are told that it has left (333). r may be gone afterwards. */
void presence_gone(struct room *r, struct seat *s);
/* That nobody has the nickname of this address any more, for who can't know it; open.
 * is_own: for the user, who is out of the room. */
struct mk_stanza *presence_past(const struct mk_jid *address, bool is_own);
/* To each occupant that the service goes (332). */
void room_tell_stop(struct room *r);
/* For each occupant that is a user of bare; fn may remove it. */
void room_occupants_of(struct room *r, const struct mk_jid *bare,
	void (*fn)(struct room *r, struct occupant *o, void *arg), void *arg);
/* Every occupant; fn may remove it. */
void room_occupants_each(struct room *r, void (*fn)(struct room *r, struct occupant *o, void *arg),
	void *arg);
/* After broadcast (as it was) or whois of the configuration has changed: all are shown who
 * is to be seen now, and as they may see him. */
void room_show_anew(struct room *r, uint8_t broadcast, bool whois_changed);
/* Tells all that the room is destroyed (10.9) and closes it; r is gone. Its rows are
 * gone already (a change with is_destroyed). */
void room_destroy(struct room *r, const char *alternative, const char *password,
	const char *reason);

/* owner.c: locks a new room. It gets the defaults after a while, unless an owner begins to configure it. */
void room_lock(struct room *r);

/* ---- arrive.c ------------------------------------------------------------------------ */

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

/* ---- pack.c -------------------------------------------------------------------------- */

/* To another process: 0 or -MK_EAGAIN; there, in e's slot. */
int  room_pack(const struct room *r, struct mk_pack *p);
void room_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_unpack *u);

/* ---- message.c ----------------------------------------------------------------------- */

enum mk_verdict message_handle(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev);
/* Sends st, the finished message of s, to all, and keeps it. ev may be NULL, and source 0. */
void message_publish(struct room *r, const struct seat *s, const struct mk_ev_stanza *ev, int64_t source,
	struct mk_stanza *st);
#define JOIN_FIRST_TEXT "Join the room first."
/* Of a message to all: whether a client that missed it needs it. */
bool message_is_lasting(const struct mk_stanza *s);
/* Whether those who enter later get it. */
bool message_is_history(const struct mk_elem *root);
/* To a seat that has just entered: the history it asked for (join may be NULL), then
 * the subject. */
void history_send(struct room *r, struct seat *s, const struct mk_elem *join);
void subject_send(struct room *r, struct seat *s);
/* An answer that mk_iq_ask does not wait for. r may be NULL. */
enum mk_verdict occupant_answer(struct room *r, struct mk_ev_stanza *ev);
/* IQ requests to occupants. */
enum mk_verdict occupant_iq(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev);
/* Takes a reference. Messages are in the order of their ids. source: the id of what its author sent,
 * or 0. */
void history_add(struct room *r, struct mk_stanza *s, int64_t time_ms, int64_t source);
/* As many messages as the room and the service keep. */
uint32_t history_most(const struct room *r);
/* One with this id, or made of what has the id `source` (0: of nothing); or NULL. */
struct message *history_find(const struct room *r, int64_t id, int64_t source);
/* As who missed it gets it: with <delay/>; borrowed. */
struct mk_stanza *history_late(struct room *r, struct message *m);
/* The id of the newest message; 0: there is none. */
int64_t history_last(const struct room *r);
/* All versions of the message that s retracts go. Returns the id of the newest, or 0. */
int64_t history_retract(struct room *r, const struct mk_stanza *s);
/* The message with this stanza-id goes; whether it was there. */
bool history_remove(struct room *r, int64_t id);
/* The room makes `made`, which is open, of a client's message s. In a cluster it has the id of s: if
 * this node is lost before all have it, the next home of the room gets s again, and makes the same of
 * it. */
void message_comes_of(const struct room *r, struct mk_stanza *made, const struct mk_stanza *s);
/* <stanza-id/>: what it is known by in this room, in its archive, and to all (XEP-0359). */
void message_add_id(struct mk_stanza *s, const struct mk_jid *room);
/* What is in the history goes. */
void history_clear(struct room *r);
/* Forged elements (S-06): what only the room may say. */
bool is_forged(const struct mk_jid *room, const struct mk_elem *e);

/* ---- change.c ------------------------------------------------------------------------ */

struct affil_change {
	struct affil_change *next;
	struct mk_jid *jid;            /* ref: bare or domain                   */
	uint8_t affil, was;            /* before this change                    */
	const char *nick, *reason;     /* of the arena; as they shall be        */
	int64_t since, until;          /* the versions that it leads from and to */
	int64_t password_id;           /* as in struct affil_entry              */
	bool is_inside;                /* the user was an occupant when it was asked for */
	bool is_unwelcome;             /* the user blocks who makes the change, or a guard does */
};
/* Nobody is told of it, and the version of the affiliations stays. */
static inline bool only_invites(const struct affil_change *f)
{
	return f->was == AFFIL_NONE && is_invitation((enum affil)f->affil, f->reason);
}
/*
 * What is to be. Made on the worker, written in a job that holds the room (so
 * nothing of it changes meanwhile), then taken over into memory by done.
 */
struct room_change {
	struct mk_arena *arena;        /* what belongs to it                    */
	struct config *conf;           /* NULL: as it is. Cleared with it       */
	struct affil_change *affils;   /* in this order                         */
	struct affil_change *held;     /* taken from affils: they wait with their invitations */
	bool confirms_password;        /* `by`, who has an entry, has entered with it; nobody is told */
	bool sets_subject;
	const char *subject, *subject_nick, *subject_id;
	int64_t time_ms;               /* when it was made                      */
	bool sets_hats;
	struct mk_str hats;            /* hats_write; of the arena              */
	bool sets_vcard;
	const char *vcard, *avatar;    /* NULL: none                            */
	bool unlocks;
	bool reads_senders;            /* the job completes conf (undecided_read_archive) */
	bool is_destroyed;             /* all rows of the room go               */
	const char *venue, *reason;    /* of a destruction, or NULL             */
	bool is_created_by_user;       /* refused at a tombstone; affils begins with that user */
	bool is_moved;                 /* from another server: its archive is there, no limit counts */
	bool is_requested;             /* the users of affils have asked for it */
	bool has_invitations;          /* `done` invites them                   */
	bool is_announced;             /* affils_changed has run, or the room is new */
	struct mk_jid *by;             /* ref: who asks (for an operator, the room); NULL: the server */
	void *data;                    /* the maker's                           */
};
struct room_change *room_change_new(const struct room *r);
/* Of one that is not to be made after all. */
void room_change_free(struct room_change **c);
/* A copy of the configuration, to be changed. */
struct config *room_change_conf(struct room_change *c, const struct room *r);
/* Keeps nickname (nick NULL: as it is, "" none) and reason. Affil and jid as they
 * shall be: see needs_entry for what has a row. */
void room_change_affil(struct room_change *c, const struct room *r, const struct mk_jid *jid,
	enum affil a, const char *nick, const char *reason);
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
typedef void room_ev_done_fn(struct room *r, struct mk_ev_stanza *ev, struct room_change *c,
	int err);
enum mk_verdict room_change_ev(struct room *r, struct mk_ev_stanza *ev, struct room_change *c,
	room_ev_done_fn *done);

/* ---- store.c ------------------------------------------------------------------------- */

/* In a job: 0, -MK_EAGAIN, -MK_EIO. What c changes of r; all of r if it is not stored yet. */
int  store_write(struct mk_store *st, const struct room *r, const struct room_change *c);
/* All rows of a room, and its archive unless keeps_archive. */
int  store_erase(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, bool keeps_archive);
/* 1, 0, or an error. */
int  store_has_room(struct mk_inst *i, struct mk_store *st, const struct mk_jid *jid);
/* mk_room_readers_svc.name. A room that is not persistent has none. */
struct mk_str store_name(struct mk_inst *i, struct mk_store *st, const struct mk_jid *jid);

/* A message with a body was sent to all: counted, and written every ten minutes at most. */
void room_spoke(struct room *r);
/* Writes what is not stored yet of how much was said, soon. */
void activity_save(struct room *r);

/* What storage would have of a room that has no rows, as XML in a. */
struct mk_str store_pack(struct mk_arena *a, const struct room *r);
/* r takes over what room_load has read. Takes state. False if that is NULL. Nobody is told. */
bool room_refresh(struct room *r, void *state);
void room_unload(void *state);         /* of room_load, that nobody needs   */
/* Reads a room, and opens it in e's slot: as struct mk_claim wants it. */
int  room_load(struct mk_inst *i, struct mk_store *st, const struct mk_jid *bare,
	const struct mk_stanza *s, void **state_out);
void room_loaded(struct mk_inst *i, struct mk_entity *e, void *state);
/* Rooms of a domain in storage, by name; in a job. */
struct stored_room { struct mk_str room, name; bool is_public, is_stored; };
int  store_list(struct mk_store *st, struct mk_str domain, struct mk_str after,
	struct mk_str before, bool backward, bool hidden_too, uint32_t limit,
	struct stored_room **out, uint32_t *n_out);
/* Public ones; before.n 0: all of them. */
int  store_count(struct mk_store *st, struct mk_str domain, struct mk_str before, uint64_t *out);
/* Persistent rooms that jid (bare) owns; in a job. */
int  store_owned(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *jid,
	uint64_t *out);
int  store_each_owned(struct mk_store *st, const struct mk_jid *user,
	void (*fn)(void *arg, struct mk_str room), void *arg);
/* From now on, rooms in memory forget the affiliations of accounts that are removed. */
int  removal_start(struct mk_inst *i);
/* affiliation.c. It may remove occupants; room_check is the caller's. */
void room_forget_account(struct room *r, const struct mk_jid *user);
/* Gives o the affiliation that the room now has for her, or removes her if she may not stay. why: a struct
 * why, or NULL. */
void occupant_review(struct room *r, struct occupant *o, void *why);
extern const struct mk_table *const muc_tables[];

/* ---- tombstone.c --------------------------------------------------------------------- */

#define TOMBSTONE_TEXT "This room was destroyed."
struct tombstone { char *venue, *reason; };    /* may be NULL               */

extern const struct mk_table tombstone_table;
/* In jobs: 0, -MK_EAGAIN or -MK_EIO. by: who destroys the room; venue and reason may be NULL. */
int  tombstone_write(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *by, const char *venue, const char *reason);
int  tombstone_erase(struct mk_store *st, const struct mk_jid *room);
/* Also -MK_EPERM: who may not create the room. Then *out (may be NULL) is set, for tombstone_clear. */
int  tombstone_check(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *who, struct tombstone *out);
void tombstone_clear(struct tombstone *t);
/* Answers a presence with <gone/>. */
void tombstone_refuse(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct tombstone *t);

/* ---- archive.c ----------------------------------------------------------------------- */

bool archive_is_offered(struct mk_inst *i);
/* Whether the room can have archived messages, also if it archives no new ones. */
static inline bool room_has_archive(const struct room *r)
{
	return r->is_stored || r->conf.has_temporary_archive;
}
/* MongooseIM archives temporary rooms too, so with muc.temporary-archives they get one unasked. */
void archive_by_default(const struct room *r, struct config *c);
/* The temporary room is about to end: erases its archive in a job, for which its entity is held. */
void archive_drop(struct room *r);
/* Whether what is said there is archived now. */
bool room_is_archived(const struct room *r);
/* Tells all if archiving has started or ended since they were last told (10.2.1). */
void archive_tell(struct room *r);
/* Appends what s's client said by ev, as it was sent to all; both NULL: the room's own. */
void archive_add(struct room *r, const struct mk_ev_stanza *ev, const struct seat *s,
	const struct mk_stanza *sent);
/* The same of a message that a lost node had appended, but maybe not written. */
void archive_again(struct room *r, const struct copied_message *m, const struct mk_stanza *sent);
/* Whether ev is an entry that the journal hands back after a crash: then it is appended again,
 * and belongs to the history. r may be NULL. */
bool archive_recover(struct room *r, const struct mk_ev_stanza *ev);
/* Before a message to all. MK_NEXT: go on. Otherwise the verdict to return; `then` follows a job. */
enum mk_verdict archive_load_prefs(struct room *r, struct mk_ev_stanza *ev, mk_ev_done_fn *then);
enum mk_verdict archive_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
/* In jobs: 0 or -MK_EAGAIN, -MK_EIO. The newest messages, oldest first; *out is freed
 * with mk_free, its stanzas are references. */
struct recalled { struct mk_stanza *stanza; int64_t time_ms; };
int  archive_recent(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	uint32_t most, struct recalled **out, uint32_t *n_out);
int  archive_erase(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room);
/* The same for an address that rarely has an archive: it reads first, and writes only if there is one. */
int  archive_erase_leftover(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room);

#include "cluster.h"

/* ---- watch.c ------------------------------------------------------------------------- */

int  watch_start(struct mk_inst *i);
/* Whether the address is at this plugin, of any host type. */
bool is_at_rooms(struct mk_inst *i, const struct mk_jid *address);
/* Its name or password has changed. */
void watch_described(const struct room *r);
/* The hooks room_entered and room_left; not for a seat that is only restored, or moved. actor may be NULL. */
void watch_entered(const struct room *r, const struct seat *s);
void watch_left(const struct room *r, const struct mk_jid *client, const char *nick,
	enum mk_leave_reason reason, const struct mk_jid *actor);
/* Other plugins hear what was sent to all, and, in a job, that a room has no rows any more. */
void watch_said(const struct room *r, const struct seat *author, struct mk_stanza *sent);
void watch_gone(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room);

/* ---- post.c -------------------------------------------------------------------------- */

int  posts_start(struct mk_inst *i);
enum mk_verdict post_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);

/* ---- notice.c ------------------------------------------------------------------------ */

int  notices_start(struct mk_inst *i);
/* The account is no member any more, but its inbox may still have a message. */
void notices_end(const struct room *r, const struct mk_jid *member);
/* Call it before the occupants get `said`, so that a member's inbox has the message when a client sees it.
 * ev: the message that caused it, or NULL. */
void notices_send(const struct room *r, const struct mk_ev_stanza *ev, const struct mk_jid *author,
	const struct mk_stanza *said);
/* True if ev is the journal record of notices; they are sent again. r may be NULL. */
bool notices_recover(const struct room *r, const struct mk_ev_stanza *ev);

/* ---- avatar.c ------------------------------------------------------------------------ */

enum mk_verdict avatar_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
/* What the form of disco#info has of it. */
void avatar_info(const struct room *r, struct mk_elem *x);
/* Sends the hash to a client that enters. to NULL: the avatar has changed, and all are told. */
void avatar_announce(struct room *r, const struct seat *to);

/* ---- listing.c ----------------------------------------------------------------------- */

enum { PAGE = 100 };           /* most items of a list in one answer    */

/* On each worker that has rooms; listings are of all workers, behind a lock. */
struct listings;
struct listings *listings_new(void);
void listings_free(struct listings **l);
/* After r was made, configured, or is about to go: is it not stored? */
void listing_update(struct room *r);
void listing_remove(struct room *r);
/* What other nodes ask for, by this name. */
#define LISTING "rooms"
mk_cluster_fn listing_asked;
/* Answers with a page of rooms as items of query; hidden ones, too, if the service itself asks
 * (ctl.c). MK_FAIL: bad-request. */
enum mk_verdict service_items(struct mk_inst *i, struct mk_iq_req *q, struct mk_elem *query);

/* ---- disco.c ------------------------------------------------------------------------- */

enum mk_verdict service_disco(struct mk_inst *i, struct mk_iq_req *q);
enum mk_verdict room_disco(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
void host_items(struct mk_inst *i, const struct mk_jid *about, const char *node,
	const struct mk_jid *asker, struct mk_elem *query);

/* ---- muc.c --------------------------------------------------------------------------- */

struct listings *muc_listings(const struct mk_inst *i);
bool muc_is_clustered(const struct mk_inst *i);
struct mk_replica_set *muc_replicas(const struct mk_inst *i);

/* ---- what administration implements -------------------------------------------------- */

/*
 * Requests to the room; r NULL: there is no such room. MK_DONE: answered; or what
 * room_change_iq returned; MK_FAIL: bad-request.
 */
enum mk_verdict owner_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
enum mk_verdict admin_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
enum mk_verdict register_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
enum mk_verdict moderate_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
enum mk_verdict operator_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
enum mk_verdict operator_list(struct mk_inst *i, struct mk_iq_req *q);         /* to the service */
/* What an operator asks for a user: as that user may have it. who: of his account, or of a client. */
enum mk_verdict visitor_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q, const char *who);
/* The one question of operators for which a room is not loaded. */
#define HEADCOUNT "headcount"
extern const struct mk_command command_invite, command_listed;
extern const struct mk_command command_open, command_enter, command_leave, command_say, command_people,
	command_members;
/* Offers svc:room-readers/1. */
int  visit_start(struct mk_inst *i);
extern const struct mk_command *const muc_commands[];
/* What a command asks a room, on whatever node that is at home. */
#define OPERATOR "operator"
mk_cluster_fn operator_ask;
/* In a job: the answer of a room or the service, of the store's arena, or NULL: none came. */
const struct mk_elem *operator_question(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	bool is_set, const struct mk_elem *payload);
/* For a command: the answer's payload (NULL if it has none), and 0; or a failure that is told. */
int operator_ask_room(struct mk_inst *i, struct mk_cmd *cmd, struct mk_store *st, const struct mk_jid *room,
	bool is_set, const struct mk_elem *payload, const struct mk_elem **out);
/* Each child of e as a row with these attributes. */
int operator_rows(struct mk_cmd *c, const struct mk_elem *e, const char *const *keys);
/* A persistent room without anybody in it. */
enum mk_verdict operator_make(struct mk_inst *i, struct mk_iq_req *q, const char *owner);

/* portable.c: rooms of other servers. */
int  portable_start(struct mk_inst *i);
enum mk_verdict moved_iq(struct mk_inst *i, struct mk_iq_req *q);
/* The subject that a later import brings. Occupants see it when they enter again. */
enum mk_verdict moved_subject_iq(struct room *r, struct mk_iq_req *q);
/* Closes an empty room, so that its history is read again with the messages that an import adds. */
enum mk_verdict unload_iq(struct room *r, struct mk_iq_req *q);
enum mk_verdict commands_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
/* If what o is about to say takes back something of its own (XEP-0424): that goes.
 * is_archived: the archive gets s. */
void message_retract(struct room *r, const struct occupant *o, const struct mk_stanza *s, bool is_archived);
/* While i runs, histories lose what their archives lose by a purge or a retraction. */
int  retract_start(struct mk_inst *i);
/* <item/>s of the commands that asker may use. */
void commands_items(const struct room *r, const struct mk_jid *asker, struct mk_elem *query);
/*
 * The affiliations that s, who is entering by <x xmlns='…/muc'/>, asks for (XEP-0463 4):
 * before any presence. Whether its own presence tells the version.
 */
bool affils_answer(struct room *r, const struct seat *s, const char *id,
	const struct mk_elem *x);
/*
 * A message to the room that is not of type groupchat (or carries <x
 * xmlns='…#user'> with <invite/> or <decline/>, or a form of muc#request). MK_NEXT:
 * it is none of that. MK_DONE: seen to, answered with room_refuse if need be; or what
 * room_change_ev returned.
 */
enum mk_verdict invite_message(struct room *r, struct mk_ev_stanza *ev);
/* direct.c sends a room <direct by='' guest=''/> of NS_OPERATOR for each direct invitation to it. */
int  direct_start(struct mk_inst *i);
enum mk_verdict voice_message(struct room *r, struct mk_ev_stanza *ev);

/* ---- muc.c, guard.c ------------------------------------------------------------------ */

/* What came for a room, or for one that does not exist. */
enum mk_verdict room_take(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev);
/* MK_NEXT: it may go on to room_take(). */
enum mk_verdict guard_ask(struct mk_inst *i, const struct room *r, struct mk_ev_stanza *ev);

struct mk_check;
void password_check_service(struct mk_inst *i, struct mk_check *c, struct mk_store *st);

#endif
