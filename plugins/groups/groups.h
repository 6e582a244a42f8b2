/*
 * groups/groups.h - what the files of the plugin share
 *
 * Addresses are prepared and bare. Functions with a store run in jobs, and may also return -MK_EAGAIN.
 */
#ifndef GROUPS_H
#define GROUPS_H

#include <meerkat/svc/groups.h>
#include <meerkat/svc/roster.h>

struct groups_conf { int64_t max_groups, max_members, max_rooms; bool admin_as_owner; };

/* These numbers are stored. */
enum group_flag { GROUP_EVERYBODY = 1, GROUP_IMPORTED = 2, GROUP_COPY = 4 /* of another region's */ };

struct group_id { struct mk_str domain; const char *name; };
struct addresses { const char **v; uint32_t n; };
/* A copy, in an arena. */
struct group {
	struct group_id id;
	const char *title;
	uint32_t flags;                /* enum group_flag                       */
	int64_t created;               /* mk_uid                                */
	struct addresses members, rooms;
};
struct groups { struct group *v; uint32_t n; };

/* ---- index.c: all groups, in memory. Any thread. --------------------------------------------- */

bool addresses_have(struct addresses list, struct mk_str address);

/* Without with_members, members has only its count. Lists are sorted. */
bool index_get(struct mk_arena *a, struct group_id id, bool with_members, struct group *out);
/* The groups of a domain (n 0: of all domains), by name, and without members. */
struct groups index_list(struct mk_arena *a, struct mk_str domain);
/* The same for the groups that have this member, or are for everybody in its domain. */
struct groups index_list_for(struct mk_arena *a, const struct mk_jid *user);
bool index_has_member(struct group_id id, struct mk_str address);
/* Equal for equal groups in all regions; 0: there is no such group. */
int64_t index_digest(struct group_id id);
bool index_is_member_of_any(const struct mk_jid *user);
/* mk_roster_more_svc.contacts */
int index_contacts(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact, void (*fn)(const struct mk_roster_item *item, void *arg), void *arg);

/* g is copied; NULL removes the group. */
void index_put(struct group_id id, const struct group *g);
void index_put_member(struct group_id id, const char *address, bool is_member);
/* The accounts whose contacts may have changed since the last call. */
struct changed {
	struct addresses accounts;     /* their own groups have changed, and so any contact may have */
	struct addresses others;       /* only their contacts among `accounts` have */
};
struct changed index_take_changed(struct mk_arena *a);
void index_mark_changed(const char *address);
bool index_has_changed(void);
void index_clear(void);

/* ---- table.c: storage, which the index of each node follows ---------------------------------- */

#define GROUP_NAME_RULE "a group's name and title have 1 to 200 bytes and no control characters, " \
	"and the name has no '/'"
extern const struct mk_table group_table, member_table, room_table;

bool group_name_is_valid(const char *name);
/* Brings the index up to date. */
int group_refresh(struct mk_store *st, struct group_id id);
/* The same, but the other members may stay as they are while the group is far from full. */
int group_refresh_member(struct mk_inst *i, struct mk_store *st, struct group_id id, const char *address);
int table_start(struct mk_inst *i);

/* These numbers go between regions. */
enum change_kind {
	CHANGE_CREATE = 1, CHANGE_RETITLE, CHANGE_DELETE, CHANGE_ADD_MEMBERS, CHANGE_REMOVE_MEMBERS,
	CHANGE_ADD_ROOMS, CHANGE_REMOVE_ROOMS, CHANGE_ROOM_DESTROYED, CHANGE_MERGE,
};
struct change {
	enum change_kind kind;
	struct group_id id;
	const char *title;             /* CREATE, RETITLE                       */
	uint32_t flags;                /* CREATE                                */
	struct addresses addresses;
	const struct mk_json *rows;    /* MERGE: as copy_read has them          */
};
/* In this region's storage only. */
int table_change(struct mk_inst *i, struct mk_store *st, const struct change *c);

/* The rest of this part uses regions_change. -MK_EINVAL, -MK_EEXIST, -MK_ELIMIT. */
int group_create(struct mk_inst *i, struct mk_store *st, struct group_id id, const char *title,
	uint32_t flags);
int group_retitle(struct mk_inst *i, struct mk_store *st, const struct group *g, const char *title);
int group_delete(struct mk_inst *i, struct mk_store *st, struct group_id id);
/* It is no error if nothing changes. To add: -MK_ENOENT, -MK_ELIMIT. */
int group_set_member(struct mk_inst *i, struct mk_store *st, struct group_id id, const char *address,
	bool is_in);
int group_set_room(struct mk_inst *i, struct mk_store *st, struct group_id id, const char *address,
	bool is_in);
int group_add_members(struct mk_inst *i, struct mk_store *st, struct group_id id, struct addresses members);

/* ---- regions.c, copy.c ----------------------------------------------------------------------- */

/* table_change in the domain's home region. This region's copy has the change afterwards, as have those of
 * the regions that can be reached. */
int regions_change(struct mk_inst *i, struct mk_store *st, const struct change *c);
int regions_start(struct mk_inst *i);

/* *out is NULL at first, and stays so if there is no such group. The caller frees it. */
int copy_read(struct mk_store *st, struct group_id id, struct mk_json **out);
/* Replaces the group by rows; JSON's null deletes it. */
int copy_store(struct mk_inst *i, struct mk_store *st, struct group_id id, const struct mk_json *rows);
/* Adds the members and rooms to the group of that name, or creates it. No limit applies. */
int copy_merge(struct mk_inst *i, struct mk_store *st, struct group_id id, const struct mk_json *rows);
/* The rooms in rows that this region has destroyed since they were added. */
struct addresses copy_destroyed_rooms(struct mk_store *st, const struct mk_json *rows);

/* ---- connected.c ----------------------------------------------------------------------------- */

/* Those of a sorted list who may have a session on some node. */
struct addresses connected_among(struct mk_inst *i, struct mk_store *st, struct addresses users);

/* ---- rooms.c: these wait for rooms, so only commands and the plugin's own jobs call them ----- */

extern const struct mk_table given_table;

/* -MK_ENOENT: it is not a persistent room. */
int rooms_check(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room);
/* Gives a user the rooms of her groups, and takes back those of her former groups. It skips the users of
 * other regions. -MK_ELIMIT. */
int rooms_update(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);
int rooms_update_all(struct mk_inst *i, struct mk_store *st, struct addresses users);
/* Makes a group's users members of its new room, and updates those who are connected. -MK_ELIMIT. */
int rooms_give(struct mk_inst *i, struct mk_store *st, struct addresses users, const struct mk_jid *room);
/* Takes back all that no group gives them any more. address is the room that has just left one, or NULL. */
int rooms_take(struct mk_inst *i, struct mk_store *st, struct addresses users, const char *address);
/* Takes back what users got of a destroyed room, without asking it. */
int rooms_take_back(struct mk_inst *i, struct mk_store *st, struct addresses users,
	const struct mk_jid *room);
/* After a removal that the plugin has missed. These two use only storage, so any job may call them. */
int rooms_forget_user(struct mk_store *st, const struct mk_jid *user);
int rooms_forget_room(struct mk_store *st, const struct mk_jid *room, struct addresses users);
/* mk_groups_svc.has_given; it uses only storage, too. */
int rooms_has_given(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *user);
int rooms_start(struct mk_inst *i);

/* ---- groups.c, commands.c, portable.c -------------------------------------------------------- */

/* Soon tells the clients of the accounts of index_take_changed. */
void groups_push_soon(struct mk_inst *i);
/* The number of accounts for which a group of everybody has no place; 0 if they can't be counted. */
uint64_t groups_left_out(struct mk_inst *i, struct mk_store *st, const struct group *g);
extern const struct mk_command *const groups_commands[];
int portable_start(struct mk_inst *i);

#endif
