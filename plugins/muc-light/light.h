/*
 * muc-light/light.h - what the plugin's files share
 *
 * muc-light.c  the plugin: settings, the claim, dispatch of stanzas
 * affs.c       members and affiliations, and how changes apply (pure)
 * config.c     the fields that are configured (pure)
 * store.c      tables; reads and writes a room
 * change.c     in a job: whether a change is allowed, and what it leads to
 * room.c       rooms in memory
 * request.c    requests to a room
 * tell.c       tells the occupants of changes
 * message.c    messages to all
 * service.c    requests to the service: discovery, the user's rooms, a new room
 * blocking.c   rooms and people that one does not want to be added to, or by
 * archive.c    a room's archive
 * portable.c   import of rooms
 * roster.c     a user's rooms in his roster
 * ctl.c        commands for operators; accounts that are removed
 *
 * All of a room is in storage. The copy in memory is immutable: a change makes a new one. So a job,
 * or another node, can change a room without asking its home, which then forgets its copy.
 */
#ifndef LIGHT_H
#define LIGHT_H

#include <meerkat/plugin.h>
#include <meerkat/removal.h>
#include <meerkat/quota.h>

#include "affs.h"
#include "config.h"

#define NS_LIGHT    "urn:xmpp:muclight:0"
#define NS_AFFS     NS_LIGHT "#affiliations"
#define NS_LIGHT_INFO NS_LIGHT "#info"
#define NS_BLOCKING NS_LIGHT "#blocking"
#define NS_CREATE   NS_LIGHT "#create"
#define NS_DESTROY  NS_LIGHT "#destroy"
#define NS_INFO     "http://jabber.org/protocol/disco#info"
#define NS_ITEMS    "http://jabber.org/protocol/disco#items"

struct light_conf {
	const char *host, *name;
	struct mk_conf_map fields;     /* of struct field                       */
	bool equal_occupants, allow_multiple_owners, promote_on_last_owner_leave;
	bool all_can_configure, all_can_invite, self_service;
	bool blocking, rooms_in_rosters, is_logged;
	int64_t rooms_per_user, max_occupants, rooms_per_page, message_rate, hibernate;
};

enum { ROOMS, MESSAGES, DELIVERIES, CREATED, REFUSED, FLOODS, LOADED, FAILED };

/* ---- a room -------------------------------------------------------------------------- */

/* An immutable, reference-counted snapshot of a room. Any thread. */
struct room {
	_Atomic uint32_t refs;
	struct mk_arena *arena;        /* of config                             */
	struct mk_jid *jid;            /* ref                                   */
	int64_t version;               /* grows with each change                */
	struct mk_elem *config;        /* as config.h has it                    */
	struct affs occupants;
};
/* Takes occupants; copies config, which may be NULL. */
struct room *room_new(const struct mk_jid *jid, int64_t version, const struct mk_elem *config,
	struct affs *occupants);
struct room *room_ref(struct room *r);
void room_unref(struct room **r);

/* ---- store.c ------------------------------------------------------------------------- */

extern const struct mk_table occupant_table;
extern const uint32_t occupant_user_column;
extern const struct mk_table *const light_tables[];
/* These run in jobs, and return 0, -MK_EAGAIN, -MK_EIO, or the errors listed. */

/* *out is NULL if the room does not exist. row (may be NULL) gets the row version for room_write. */
int room_read(struct mk_store *st, const struct mk_jid *jid, struct room **out, uint64_t *row);
/* In the job's arena. NULL: there is none, or storage has failed. */
const struct mk_elem *room_read_config(struct mk_store *st, const struct mk_jid *jid);
/* only: the one member whom the result has if she is in the room, or NULL for all. */
int room_read_with(struct mk_store *st, const struct mk_jid *jid, const struct mk_jid *only,
	struct room **out, uint64_t *row);
/* The user's enum aff, without reading the other members; or an error. */
int occupant_read(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *user);
/* Replaces before, from room_read, with after; either may be NULL. -MK_ECONFLICT: the room has changed
 * meanwhile. */
int room_write(struct mk_store *st, const struct room *before, const struct room *after, uint64_t row);
/* Counts each user's rooms at the same service as room, up to most. */
int rooms_count(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *const *users, uint32_t n,
	uint32_t most, uint64_t *out);
/* As mk_memberships_svc.members, for rooms of that domain. */
int occupants_each(struct mk_store *st, struct mk_str domain, const struct mk_str *rooms, uint32_t n,
	uint32_t max_members, void (*fn)(void *arg, struct mk_str member), void *arg);
/* The addresses of the user's rooms, sorted, in the store's arena. */
int rooms_of(struct mk_store *st, const struct mk_jid *service, const struct mk_jid *user,
	struct mk_str **out, uint32_t *n_out);
int rooms_each_owned(struct mk_store *st, const struct mk_jid *user,
	void (*fn)(void *arg, struct mk_str room), void *arg);
/* The addresses of at most limit rooms of the service, starting after `after` (empty: from the first). */
int rooms_all(struct mk_store *st, const struct mk_jid *service, struct mk_str after, uint32_t limit,
	struct mk_str **out, uint32_t *n_out);
/* As mk_portable_svc.each_address. */
int rooms_each(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
	int (*fn)(void *arg, struct mk_str room), void *arg);
int rooms_count_all(struct mk_store *st, const struct mk_jid *service, uint64_t *out);
/* A room's name, subject and version, from rooms_describe. The version is 0 if the room is gone. */
struct room_line { struct mk_str room, name, subject; int64_t version; };
int rooms_describe(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const struct mk_str *rooms, uint32_t n, struct room_line *out);
/* As mk_profiles_svc.read: the titles of those rooms that the viewer is in. */
struct mk_profile;
int rooms_read_titles(struct mk_inst *i, struct mk_store *st, const struct mk_jid *viewer,
	struct mk_profile *const *rooms, uint32_t n);

/* ---- change.c ------------------------------------------------------------------------ */

enum what { CREATE, DESTROY, CONFIGURE, AFFILIATE };
struct wish {
	enum what what;
	struct mk_jid *room;           /* ref                                   */
	struct mk_jid *by;             /* ref: the user's bare address; NULL: the server, which may do all */
	const struct mk_elem *config;  /* CREATE: or NULL; CONFIGURE            */
	struct affs affs;              /* CREATE, AFFILIATE: the requested affiliations */
	bool is_by_api;                /* CREATE: no XMPP client has asked      */
	bool is_by_backend;            /* an administrator acts in the name of `by` */
	bool must_add;                 /* fail if one of its users is left out  */
	bool is_account_removal;       /* AFFILIATE: why its one user leaves    */
};
void wish_clear(struct wish *w);
extern const struct mk_quota rooms_quota;
struct outcome {
	uint16_t error;                /* the refusal; 0: all of the change was made, or none was needed */
	const char *why;               /* static, or of the store's or wish's arena */
	struct room *before, *after;   /* refs; NULL: no room. Equal if nothing has changed */
	struct affs changes;           /* including implied ones                */
};
/* In a job: applies w, unless it is refused. 0, -MK_EAGAIN, -MK_EIO. a lives as long as o. */
int change_make(struct mk_inst *i, struct mk_store *st, struct mk_arena *a, const struct wish *w,
	struct outcome *o);
void outcome_clear(struct outcome *o);
/* ctl.c: like change_make, and has the room's home notify the members. Takes w. *refused gets the error
 * and its reason. */
int change_from_job(struct mk_inst *i, struct mk_store *st, struct wish *w, struct outcome *refused);
extern const struct mk_removal_handler light_removal;
extern const struct mk_command *const light_commands[];

/* ---- room.c -------------------------------------------------------------------------- */

int rooms_load(struct mk_module *m);
int rooms_start(struct mk_inst *i);
/* At the room's home; borrowed. NULL: there is no such room, or it has not been needed. */
struct room *room_peek(const struct mk_entity *e);
/* True if the room must be loaded from storage before s is handled. */
bool room_is_needed(struct mk_inst *i, struct mk_entity *e, const struct mk_stanza *s);
int  room_load(struct mk_inst *i, struct mk_store *st, const struct mk_jid *bare,
	const struct mk_stanza *s, void **state_out);
void room_loaded(struct mk_inst *i, struct mk_entity *e, void *state);
/* At the room's home: replaces the cached room with r, which is NULL if the room was destroyed. */
void room_put(struct mk_inst *i, struct mk_entity *e, struct room *r);
/* Any thread: invalidates cached copies older than this version at the room's home. */
void room_changed(struct mk_inst *i, const struct mk_jid *room, int64_t version);
/* False: this occupant has written too many messages in the second of this mk_stanza_time. */
bool room_may_speak(struct mk_inst *i, struct mk_entity *e, const struct occupant *who, int64_t written_ms);

/* ---- request.c, service.c, blocking.c ------------------------------------------------- */

/* Handlers of IQs to a room. r is NULL if the room does not exist. */
typedef enum mk_verdict room_iq_fn(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
room_iq_fn room_info_iq, room_config_iq, room_affs_iq, room_create_iq, room_destroy_iq, room_disco;
/* Applies the change w, which is in q's arena, notifies the members, and answers q. */
enum mk_verdict wish_start(struct mk_inst *i, struct mk_iq_req *q, struct wish *w);
/* Handlers of IQs to the service. */
enum mk_verdict service_create(struct mk_inst *i, struct mk_iq_req *q);
enum mk_verdict service_disco(struct mk_inst *i, struct mk_iq_req *q);
enum mk_verdict service_blocking(struct mk_inst *i, struct mk_iq_req *q);
void host_items(struct mk_inst *i, const struct mk_jid *about, const char *node,
	const struct mk_jid *asker, struct mk_elem *query);

extern const struct mk_table blocked_table;
/* In a job: adds the user's list to query, as <room/> and <user/>. */
int blocked_list(struct mk_store *st, const struct mk_jid *service, const struct mk_jid *user,
	struct mk_elem *query);
/* In a job: adds such elements to the user's list, as far as they fit. */
struct blocked_counts { uint32_t listed, invalid, surplus; };
int blocked_add(struct mk_store *st, const struct mk_jid *service, const struct mk_jid *user,
	const struct mk_elem *query, bool is_trial, struct blocked_counts *out);
/* In a job: takes one such element from the list. */
int blocked_remove(struct mk_store *st, const struct mk_jid *service, const struct mk_jid *user,
	const struct mk_elem *e);
/* In a job: removes from changes the new members who block this room, or the inviter `by` (may be NULL). */
int blocked_drop(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *by,
	struct affs *changes);

/* ---- archive.c, roster.c --------------------------------------------------------------- */

/* Archives s as it is broadcast. ev and by are the user's message and address, or NULL if the room is
 * the author. */
void archive_said(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_jid *room,
	const struct mk_stanza *s, const struct mk_jid *by);
/* Before a member's message. MK_NEXT: go on. Otherwise the verdict to return; `then` follows a job. */
enum mk_verdict archive_load_prefs(struct mk_inst *i, struct mk_ev_stanza *ev, mk_ev_done_fn *then);
/* Handles a message from the room to itself, which after a crash may be a journaled archive entry. */
void archive_recovered(struct mk_inst *i, const struct room *r, const struct mk_ev_stanza *ev);
int  archive_erase(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room);
room_iq_fn room_archive;
/* Offers the service that decides who may read the archive. */
int  archive_start(struct mk_inst *i);
int  roster_start(struct mk_inst *i);
int  portable_start(struct mk_inst *i);
int  memberships_start(struct mk_inst *i);

/* ---- tell.c, message.c ------------------------------------------------------------------ */

/* Notifies the affected users of a change, and archives it. id, which may be NULL, is the messages' id.
 * Workers. */
void tell_change(struct mk_inst *i, const struct wish *w, const struct outcome *o, const char *id);
/* version, and all fields; all occupants: as children of e. */
void tell_version(struct mk_elem *e, const char *name, int64_t version);
void tell_affs(struct mk_elem *e, const struct affs *l);
/*
 * Sends s, an open groupchat message whose 'to' is one of l, to all of l. Unless it is only a
 * typing notification, each member gets a separate copy, which is stored until it is delivered. ev:
 * the message that s was made of, or NULL. Takes *s.
 */
void send_to_all(struct mk_inst *i, const struct mk_ev_stanza *ev, struct mk_stanza **s,
	const struct affs *l);
enum mk_verdict message_handle(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev);

/* ---- moderate.c ---------------------------------------------------------------------- */

/* In a command: deletes the message that its argument `id` names. Takes r. */
int moderate(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct room *r);

/* ---- post.c -------------------------------------------------------------------------- */

int  posts_start(struct mk_inst *i);
room_iq_fn room_post_iq;

#endif
