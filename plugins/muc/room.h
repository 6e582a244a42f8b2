/*
 * muc/room.h - the model: a room in memory. README.md lists the parts of the plugin.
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

#include <meerkat/array.h>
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
#include "form.h"
#include "hats.h"
#include "mav.h"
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
#define NS_ADDRESS   "http://jabber.org/protocol/address"
#define NS_HINTS     "urn:xmpp:hints"
#define NS_OPERATOR  "urn:meerkat:muc:operator"        /* ctl.c, never on the wire */

/* ---- settings ------------------------------------------------------------------------ */

enum create { CREATE_ANYBODY, CREATE_ADMINS, CREATE_NOBODY, CREATE_USERS, CREATE_HOST_TYPE, CREATE_AUTO };
enum choice { CHOICE_AUTO, CHOICE_YES, CHOICE_NO };
struct muc_conf {
	const char *host, *name;
	int create;                    /* enum create                           */
	struct mk_conf_list admins;    /* bare JIDs: owners of every room       */
	struct mk_conf_list new_owners, new_admins, new_members, new_outcasts;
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
	struct mk_stanza **shown;      /* show.c: NULL, or two: its presence without,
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

/* What anybody can have the room send to somebody: once a minute (may_bother). */
enum bother { ASKED_VOICE, ASKED_MEMBERSHIP, DECLINED, ASKED_KINDS };

struct message {               /* of the history; newest last           */
	struct mk_stanza *stanza;      /* ref; from the occupant; compact in room.history */
	int64_t time_ms;
	int64_t source;                /* id of what its author sent, or 0      */
	bool is_delayed;               /* has its <delay/>                      */
};

/* The occupants of one role: who is shown to all is found without a look at who isn't. */
struct crowd { struct occupant **v; uint32_t n; };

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
	uint32_t seats_n;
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
	struct listing *listing;       /* listing.c; NULL: not listed from memory */
	struct room_cluster *cluster;  /* NULL: this server is no node of a cluster */
	struct absence *absence;       /* absent.c; NULL: nobody is absent      */
};

/* ---- service.c -------------------------------------------------------------------------- */

/* What rooms on all workers share: the data of the instance. */
struct shared {
	struct listings *listings;
	struct mk_replica_set *replicas;
	struct mk_rate *rates;         /* of searches and of passwords          */
};
/* What a new room begins with. */
void config_init(struct config *c, const struct mk_inst *i);
/* Gives a room that is not stored yet the affiliations of the settings, except to its creator. */
void affils_init(struct room *r, const struct mk_jid *creator);
bool owns_new_rooms(const struct muc_conf *m, const struct mk_jid *user);
/* Counts searches and attempts at passwords. */
struct mk_rate *muc_rates(const struct mk_inst *i);
/* Whether the settings name jid as an administrator of all rooms. */
bool is_service_admin(const struct muc_conf *c, const struct mk_jid *jid);
/* Neither invisible nor too long (15.6). */
bool nick_is_ok(const struct muc_conf *c, struct mk_str nick);
/* Whether the settings let who make rooms. */
bool may_create(struct mk_inst *i, const struct mk_jid *who);
struct listings *muc_listings(const struct mk_inst *i);
bool muc_is_clustered(const struct mk_inst *i);
struct mk_replica_set *muc_replicas(const struct mk_inst *i);
/* What the service lays down for configurations. */
struct config_limits muc_limits(struct mk_inst *i);

/* ---- room.c ----------------------------------------------------------------------------- */

/* The slot of an entity that has a struct room *. slot.c registers it. */
extern uint32_t room_slot;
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
bool room_is_service_admin(const struct room *r, const struct mk_jid *jid);
/* Whether there is a room for jid: one that is locked exists for its owners only (10.1.1).
 * r may be NULL. */
bool room_exists_for(const struct room *r, const struct mk_jid *jid);
/* Loops in no order, whose bodies must not add or remove any: over everybody with an affiliation or a
 * nickname, and over the occupants that a user is (NULL: all occupants). */
#define EACH_AFFIL(a, r) \
	for (struct affil_entry *a = room_next_affil(r, NULL); a != NULL; a = room_next_affil(r, a))
#define EACH_OCCUPANT(o, r, user) \
	for (struct occupant *o = room_next_occupant(r, user, NULL); o != NULL; \
	     o = room_next_occupant(r, user, o))
struct affil_entry *room_next_affil(const struct room *r, const struct affil_entry *a);
struct occupant *room_next_occupant(const struct room *r, const struct mk_jid *user,
	const struct occupant *o);
/* Whoever has it reserved and is not jid's user. */
struct affil_entry *room_nick_owner(const struct room *r, struct mk_str nick,
	const struct mk_jid *jid);
/* Whether who has no affiliation enters without voice. */
bool room_mutes(const struct room *r);
/* Whether versions of affiliations are advertised, and come with each change. */
bool room_shows_versions(const struct room *r);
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
/* The open rooms of this worker, of all host types; room.next leads on. */
struct room *rooms_first(void);
void room_init_maps(struct room *r);
/* Forgets all affiliations and reserved nicknames. */
void room_affils_clear(struct room *r);
void room_set_affil(struct room *r, const struct mk_jid *bare, enum affil a, const char *nick,
	const char *reason);
/* Does nothing unless bare has an entry of its own. */
void room_set_password_id(struct room *r, const struct mk_jid *bare, int64_t id);
/* Whether s may send another message, presence, or request with this mk_stanza_time: counts it. */
bool seat_may_send(struct room *r, struct seat *s, enum mk_stanza_kind kind, int64_t written_ms);
/* What was kept of its presence goes: something of it has changed. */
void occupant_stale(struct occupant *o);
/* Whether occupants of that role are shown to the others. */
bool presence_is_visible(const struct room *r, enum role role);
/* For each occupant that is a user of bare; fn may remove it. */
void room_occupants_of(struct room *r, const struct mk_jid *bare,
	void (*fn)(struct room *r, struct occupant *o, void *arg), void *arg);
/* Whether any client of the user is in the room. */
bool room_has_user(const struct room *r, const struct mk_jid *user);
/* Every occupant; fn may remove it. */
void room_occupants_each(struct room *r, void (*fn)(struct room *r, struct occupant *o, void *arg),
	void *arg);
/* What jid may do here: its affiliation, and its role if it is in the room. */
struct standing room_standing(const struct room *r, const struct mk_jid *jid);
/* The occupant that jid (full) is a client of, or NULL. */
struct occupant *room_occupant_of(const struct room *r, const struct mk_jid *jid);
/* Whether the user of jid may have somebody bothered with this kind of thing (S-20), by a
 * stanza with this mk_stanza_time; counts it. */
bool may_bother(struct room *r, const struct mk_jid *jid, enum bother kind, int64_t written_ms);
/* Puts r into the slot of its entity and into the list of rooms_first; takes it out of that list. */
void room_attach(struct room *r);
void room_detach(struct room *r);

/* ---- history.c -------------------------------------------------------------------------- */

/* Of a message to all: whether a client that missed it needs it. */
bool message_is_lasting(const struct mk_stanza *s);
/* Whether those who enter later get it. */
bool message_is_history(const struct mk_elem *root);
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
/* What is in the history goes. */
void history_clear(struct room *r);
/* From the oldest, 0, on. */
struct message *history_at(const struct room *r, uint32_t k);
/* Drops the oldest ones. */
void history_trim(struct room *r, uint32_t most);
bool message_is_to_archive(const struct mk_elem *root);

/* ---- room_change.c ---------------------------------------------------------------------- */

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
 * Whether an affiliation for jid may be added to c: 0, or the stanza error. A domain
 * can be a member or an outcast only.
 */
uint16_t affil_change_ok(const struct room *r, const struct room_change *c,
	const struct mk_jid *jid, enum affil a, const char **text_out);
/* 0 if there is an owner after c, or there is none now; else conflict (10.4). */
uint16_t affils_leave_owner(const struct room *r, const struct room_change *c);
/* Takes c's affiliations over into memory. */
void affils_apply(struct room *r, const struct room_change *c);
/* What c makes of jid: the last that it says, or what is. */
enum affil affil_after(const struct room_change *c, const struct mk_jid *jid, enum affil now);

/* ---- watch.c ---------------------------------------------------------------------------- */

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

#endif
