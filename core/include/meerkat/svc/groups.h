/*
 * meerkat/svc/groups.h - groups of accounts, and what their members get
 *
 * All functions run in jobs, take the instance that mk_service_get gave and bare addresses, and may also
 * return -MK_EAGAIN or -MK_EIO.
 */
#ifndef MK_SVC_GROUPS_H
#define MK_SVC_GROUPS_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* Of an account's groups in an export (svc/portable.h). */
#define MK_NS_PORTABLE_GROUPS "urn:meerkat:portable:groups"

/* "groups/1" */
struct mk_groups_svc {
	uint32_t size;
	/* When the group was created, as an id of mk_uid, or 0 if there is none of that name. */
	int64_t (*created)(struct mk_inst *i, struct mk_str domain, const char *group);
	/* Adds an account to a group of its domain. It gets the group's rooms soon afterwards. 0,
	 * -MK_ENOENT or -MK_ELIMIT. */
	int (*add)(struct mk_inst *i, struct mk_store *st, const char *group, const struct mk_jid *user);
	/* 1 if the user became a member of the room through a group, or 0. */
	int (*has_given)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
		const struct mk_jid *user);
};

/* "room-members/1". These wait for the room, which needs jobs itself. So call them only in commands, or on
 * threads of your own (mk_job_threads). -MK_ENOENT: there is no such room. */
enum mk_room_standing { MK_ROOM_STRANGER, MK_ROOM_BANNED, MK_ROOM_MEMBER, MK_ROOM_ADMIN_OR_OWNER };
struct mk_room_members_svc {
	uint32_t size;
	/* 1 or 0. */
	int (*is_persistent)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room);
	/* An enum mk_room_standing. */
	int (*standing)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
		const struct mk_jid *user);
	/* Sets the affiliation to `member` or `none`. 0, or -MK_ELIMIT. */
	int (*set_member)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
		const struct mk_jid *user, bool is_member);
	/* What a member's bookmark has. The texts are in the store's arena, or NULL. */
	int (*describe)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
		const char **name_out, const char **password_out);
	/* Makes user the owner if the room has none. 1 if it did, or 0. */
	int (*set_missing_owner)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
		const struct mk_jid *user);
	/* standing() and set_member() for n users, at most MK_ROOM_MEMBERS_MAX. Either may be NULL.
	 * -MK_EVERSION: the room's node runs a version that has to be asked for each. */
	int (*standings)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
		const struct mk_jid *const *users, uint32_t n, enum mk_room_standing *out);
	/* After -MK_ELIMIT none of them has changed. */
	int (*set_members)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
		const struct mk_jid *const *users, uint32_t n, bool is_member);
};
#define MK_ROOM_MEMBERS_MAX 100

/* "room-description/1": a stored room tells the plugins that offer it when describe() has a new
 * result. This one function runs on the room's worker. */
struct mk_room_description_svc {
	uint32_t size;
	void (*changed)(struct mk_inst *i, const struct mk_jid *room);
};

/* "bookmarks/1". Changes reach clients of XEP-0402 and of XEP-0048. */
struct mk_bookmarks_svc {
	uint32_t size;
	/* Adds a bookmark with autojoin: 1. If the user has one for that room, it stays as it is: 0. */
	int (*add)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_jid *room);
	/* 0, also if there was none. */
	int (*remove)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_jid *room);
	/* add() with the room's name and password, which may be NULL. */
	int (*add_named)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_jid *room, const char *name, const char *password);
	/* Renames a bookmark that is still called old_name, and sets its password unless that is
	 * NULL; "" removes it. The names may be NULL. 0, also if there is no such bookmark. */
	int (*update)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_jid *room, const char *old_name, const char *name, const char *password);
};

MK_END_DECLS
#endif
