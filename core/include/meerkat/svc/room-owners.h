/*
 * meerkat/svc/room-owners.h - who owns a room, for commands that its owners may run
 */
#ifndef MK_SVC_ROOM_OWNERS_H
#define MK_SVC_ROOM_OWNERS_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/*
 * For mk_command.who, with MK_CMD_FOR_ACCOUNT: the core lets an account name any room, and the command has to
 * ask is_owner. Never add it to a released command, which older nodes of a cluster would run unchecked.
 */
#define MK_CMD_FOR_ROOM_OWNER 0x1000

/* Offered by the plugins that host rooms, version 1. Both functions run in jobs. */
#define MK_ROOM_OWNERS "room-owners"
struct mk_room_owners_svc {
	uint32_t size;
	/* At the home node of an address that i claims: 1, 0 (also if there is no such room), or an error. */
	int (*is_owner)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
		const struct mk_jid *user);
	/* Calls fn for each stored room that the user owns in her own domain. 0, or an error. */
	int (*each_owned)(struct mk_store *st, const struct mk_jid *user,
		void (*fn)(void *arg, struct mk_str room), void *arg);
};

MK_END_DECLS
#endif
