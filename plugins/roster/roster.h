/*
 * roster/roster.h - what the plugin's files share
 *
 * table.c    rows, in jobs
 * given.c    contacts that other plugins give, in jobs
 * memory.c   rosters in memory and pushes, at the user's home worker
 * effects.c  pushes, presence and PEP after any change
 * shared_pushes.c  pushes that are the same for many users
 * far.c      changes of rosters whose home is another node
 * portable.c contacts that come from another server, or go there
 * renew.c    reads a roster again, and tells clients and contacts the difference
 * removal.c  cancels the subscriptions of an account that is removed
 * roster.c   the protocol
 */
#ifndef ROSTER_H
#define ROSTER_H

#include <meerkat/svc/roster.h>

#define NS_ROSTER "jabber:iq:roster"

struct roster_conf {
	bool versioning;
	int64_t max_items, max_requests, max_groups, max_name;
};

enum roster_metric { GETS, GETS_UNCHANGED, GETS_DELTA, SETS, PUSHES, FORGED, RENEWED };

/* ---- table.c -------------------------------------------------------------------- */

extern const struct mk_table roster_table, roster_version_table;

/* The row of roster_version: made by the first write, which all writes of a
 * user's roster meet in. */
struct roster_state {
	int64_t version;               /* what clients know as 'ver'; 0 = never
	                                * anything in it                        */
	int64_t floor;                 /* a difference can be told from here on */
	int64_t seq;                   /* of all writes                         */
	int64_t items, requests;       /* listed; not listed                    */
	uint64_t row;                  /* its row's version, or MK_NEW          */
};

/* All zero if there is none. 0, -MK_EAGAIN, -MK_EIO. */
int roster_state_get(struct mk_store *st, const struct mk_jid *user,
	struct roster_state *out);
int roster_get(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact, struct mk_roster_item *out);
int roster_have_stored_subscriber(struct mk_inst *i, struct mk_store *st,
	const struct mk_jid *const *users, uint32_t n, const struct mk_jid *contact, bool *out);
int roster_have_subscriber(struct mk_inst *i, struct mk_store *st, const struct mk_jid *const *users,
	uint32_t n, const struct mk_jid *contact, bool *out);
int roster_items(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	uint32_t flags, void (*fn)(const struct mk_roster_item *item, void *arg), void *arg);
/* The same for those of n bare addresses that have a row. */
int roster_items_of(struct mk_store *st, const struct mk_jid *user, const struct mk_str *contact, uint32_t n,
	void (*fn)(const struct mk_roster_item *item, void *arg), void *arg);
int roster_change(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact, mk_roster_change_fn *fn, void *arg,
	struct mk_roster_change **out);
/* The same for the stored item, even if another plugin gives the contact. */
int roster_change_own(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact, mk_roster_change_fn *fn, void *arg,
	struct mk_roster_change **out);

/* Many at once (at most 1000, each contact once): items as they are to be, or requests that wait. Those that
 * the roster has no room for are left out: *full_out. is_new: nobody uses the account yet, so nobody is
 * told. 0, -MK_EAGAIN, -MK_EIO. */
struct roster_new {
	struct mk_jid *contact;        /* bare                                  */
	bool is_request;               /* of the item, only request counts      */
	struct mk_roster_item item;
};
int roster_put_all(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct roster_new *v, uint32_t n, bool is_new, uint32_t *full_out);

/* A copy without the request. */
struct mk_roster_item *roster_item_keep(struct mk_arena *a, const struct mk_roster_item *item);

/* Groups as the column keeps them: each ended by a line feed; line feeds and
 * backslashes in a name have a backslash before them. */
struct mk_str roster_groups_join(struct mk_arena *a, const char *const *groups, uint32_t n);
const char *const *roster_groups_split(struct mk_arena *a, struct mk_str text, uint32_t *n_out);

/* ---- given.c -------------------------------------------------------------------- */

int roster_export_start(struct mk_inst *i);
/* As roster_get and roster_items, with what other plugins give. is_stored false: the user has nothing in
 * the table. */
int roster_get_all(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact, struct mk_roster_item *out);
int roster_items_all(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, bool is_stored,
	uint32_t flags, void (*fn)(const struct mk_roster_item *item, void *arg), void *arg);
/* Whether another plugin gives this contact: 1, 0, -MK_EAGAIN, -MK_EIO. */
int roster_is_given(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact);
int roster_change_stored(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact, mk_roster_change_fn *fn, void *arg);
/* Sets a contact's name and groups to those of wish, and if wish is LISTED, also TO and FROM. As
 * roster_change, but a given contact is refused only without allows_naming. The caller holds the user's
 * entity until it has applied *out. */
int roster_name(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact, const struct mk_roster_item *wish, struct mk_roster_change **out);
/* Whether other plugins add to the user's roster: to all rosters, or for now to this one. Any thread. */
enum roster_more { ROSTER_MORE_NONE, ROSTER_MORE_FOR_NOW, ROSTER_MORE_ALWAYS };
enum roster_more roster_more(struct mk_inst *i, const struct mk_jid *user);
/* Stored versions don't count those items. So with ROSTER_MORE_FOR_NOW clients get this version, which never
 * matches: they get the whole roster again, also after the items have gone. */
#define ROSTER_NO_VERSION "shared"

/* ---- commands.c ----------------------------------------------------------------- */

extern const struct mk_command *const roster_commands[];
int roster_commands_start(struct mk_inst *i);

/* ---- memory.c ------------------------------------------------------------------- */

struct mk_roster_change {
	struct mk_arena *arena;        /* its own; holds it and what it names   */
	struct mk_jid *user, *contact; /* refs                                  */
	uint32_t flags, old_flags;     /* 0: removed                            */
	bool is_push;
	bool defers_presence;          /* its maker calls roster_send_presence  */
	bool needs_probe;              /* the contact's side may have sent its presence too early */
	int64_t version, seq;
	const char *name;
	const char *const *groups;
	uint32_t groups_n;
};
struct mk_roster_change *roster_change_new(const struct mk_jid *user,
	const struct mk_jid *contact);
void roster_change_free(struct mk_roster_change **c);

struct mk_roster *roster_new(const struct roster_state *s);
void roster_free(struct mk_roster **r);
/* Contacts in any order. */
void roster_set(struct mk_roster *r, const char *contact, uint32_t flags);
/* The same, and notes its groups for roster_compare. */
void roster_set_item(struct mk_roster *r, const struct mk_roster_item *item);
/* What r has of the item's contact. *next is 0 at first, and makes this fast for items that come in order. */
struct roster_known { uint32_t flags; bool has_other_groups; };
struct roster_known roster_compare(const struct mk_roster *r, const struct mk_roster_item *item,
	uint32_t *next);
/* Calls fn for the contacts that only old lists, with their flags there. */
void roster_each_unlisted(const struct mk_roster *old, const struct mk_roster *now,
	void (*fn)(const struct mk_jid *contact, uint32_t flags, void *arg), void *arg);
uint32_t roster_find(const struct mk_roster *r, struct mk_str contact);
/* The contacts that may have changed after a version, up to out->version and out->seq. Removed ones are left
 * out. False: memory does not know, or they are more than ROSTER_FEW. */
enum { ROSTER_FEW = 50 };
struct roster_changed { int64_t version, seq; struct mk_str *contact; uint32_t n; };
bool roster_changed_since(const struct mk_roster *r, int64_t version, struct mk_arena *a,
	struct roster_changed *out);
int64_t roster_version(const struct mk_roster *r);

/* renew: in a cluster, roster_renew, for rosters in memory that have missed a change; otherwise NULL. */
void roster_set_renew(void (*renew)(struct mk_inst *i, struct mk_entity *e));
int roster_load_slots(struct mk_module *m);
const struct mk_roster *roster_of(const struct mk_entity *e);
void roster_be_interested(struct mk_session *s);

bool roster_is_interested(struct mk_inst *i, const struct mk_session *s);
int roster_flags(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *contact);
bool roster_each(struct mk_inst *i, const struct mk_entity *e, uint32_t flags,
	void (*fn)(const struct mk_jid *contact, uint32_t flags, void *arg), void *arg);
int roster_load(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_roster **out);
void roster_attach(struct mk_inst *i, struct mk_entity *e, struct mk_roster **r);
void roster_apply(struct mk_inst *i, struct mk_entity *e, struct mk_roster_change **c);

/* Of entity e, in the place of what memory has. Takes *r. */
void roster_replace(struct mk_entity *e, struct mk_roster **r);
/* The same for one item, which is gone if it has no flags. e has a roster in memory. */
void roster_replace_item(struct mk_entity *e, const struct mk_roster_item *item);
/* Whether r has all the writes that s counts, and no others. */
bool roster_is_at(const struct mk_roster *r, const struct roster_state *s);
/* Clients, and plugins that watch, see c. */
void roster_tell(struct mk_inst *i, const struct mk_entity *e, struct mk_roster_change *c);
/* Whether a plugin wants to see the changes of this roster. */
bool roster_is_watched(struct mk_inst *i, const struct mk_jid *user);
/* Whether a session of e has asked for the roster. Only those get a push. */
bool roster_wants_pushes(struct mk_inst *i, const struct mk_entity *e);
void roster_push_send(struct mk_inst *i, const struct mk_entity *e, struct mk_stanza *push);

/* <item/> as clients see it (RFC 6121 2.1.2), a new last child of query. */
void roster_item_add(struct mk_elem *query, const char *contact, uint32_t flags,
	const char *name, const char *const *groups, uint32_t groups_n);
/* A push without its item, and the place for it. version -1: not told. */
struct mk_stanza *roster_push_new(const struct mk_jid *user, const struct mk_jid *to,
	int64_t version, struct mk_elem **query_out);

/* ---- effects.c ------------------------------------------------------------------ */

/* Tells clients, the contact and other plugins of c. e is NULL if the user's entity is not open. */
void roster_effects(struct mk_inst *i, const struct mk_entity *e, struct mk_roster_change *c);
/* Sends the contact the presence of e's sessions, or `unavailable` if it may no longer see them. */
void roster_send_presence(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *contact,
	bool may_see);

/* ---- shared_pushes.c: on a worker ------------------------------------------------- */

int shared_pushes_load(struct mk_module *m);
/* The push of a listed item, which any user may be sent. Borrowed until the next call. has_ver: it has
 * ROSTER_NO_VERSION. */
struct mk_stanza *shared_push(struct mk_inst *i, const struct mk_roster_item *item, bool has_ver);

/* ---- far.c ---------------------------------------------------------------------- */

/* roster_apply at the user's home, later. Takes *c. Workers and jobs. */
void roster_apply_later(struct mk_inst *i, struct mk_roster_change **c);
int roster_far_start(struct mk_inst *i);

/* ---- removal.c ------------------------------------------------------------------ */

int roster_cancel(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact);
int roster_removal_start(struct mk_inst *i);

/* ---- renew.c -------------------------------------------------------------------- */

void roster_renew(struct mk_inst *i, struct mk_entity *e);
/* The same at once, with a roster that a job has just read while e was held, and its listed items. Takes
 * *fresh. e has a roster of the same version in memory. */
struct roster_line { struct roster_line *next; const struct mk_roster_item *i; };
void roster_renew_from(struct mk_inst *i, struct mk_entity *e, struct mk_roster **fresh,
	const struct roster_line *items);
void roster_renew_contacts(struct mk_inst *i, struct mk_entity *e, const char *const *contacts, uint32_t n);
int roster_reconcile_start(struct mk_inst *i);

/* ---- portable.c ----------------------------------------------------------------- */

int roster_portable_start(struct mk_inst *i);

/* ---- region.c: contacts that live in another region ------------------------------------- */

/* Has the contact's region call roster_mirror, in a job, as soon as it can be reached. */
void roster_region_mirror(const struct mk_jid *contact, const struct mk_jid *user, uint32_t state);
int roster_region_start(struct mk_inst *i);
/* commands.c: gives user that state (MK_ROSTER_TO, _FROM) in the roster of contact. */
int roster_mirror(struct mk_inst *i, struct mk_store *st, const struct mk_jid *contact,
	const struct mk_jid *user, uint32_t state);

#endif
