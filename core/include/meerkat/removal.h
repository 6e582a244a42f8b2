/*
 * meerkat/removal.h - the end of an account, or of its data
 *
 * The account may own a room or a node at any domain, and the next user of its name must not inherit that.
 * The core erases the rows that a table's declaration finds, in all domains. A plugin that has to do more
 * registers one handler, and names the reasons for which it wants to be called:
 *
 *	static const struct mk_removal_handler removal = { .size = sizeof removal,
 *		.reasons = MK_REMOVAL_ACCOUNT | MK_REMOVAL_DATA, .erase = on_removal };
 *	mk_removal_handle(i, &removal);
 *
 * A plugin that was off gets these two calls right after its next start, as well as its `revoke` (rights.h).
 * By then the core has erased the account's rows, and the name may have a new owner.
 */
#ifndef MK_REMOVAL_H
#define MK_REMOVAL_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

enum mk_removal_reason {
	/* The account is removed, alone or with its domain, in this region or another. The core erases its
	 * rows afterwards, and keeps them for the next attempt if a handler fails. */
	MK_REMOVAL_ACCOUNT = 1,
	/* `storage erase`: the same, but the account stays, and so do its credentials and bans. */
	MK_REMOVAL_DATA = 2,
	/* For a plugin that follows an account's own rows to those of others, as from a roster to its
	 * contacts. That was not possible for the accounts in `names`, so it has to search. It follows a call
	 * that the plugin has missed, and comes alone after a restore or the loss of a region. */
	MK_REMOVAL_SEARCH = 4,
	/* The removal of a single account is complete, and its rows are gone. The result is ignored. A plugin
	 * misses this call if it is off, or if the removal was interrupted. */
	MK_REMOVAL_FINISHED = 8,
};

struct mk_map;
struct mk_removal {
	uint32_t size;
	uint32_t reason;               /* one of enum mk_removal_reason         */
	const struct mk_jid *user;     /* NULL for MK_REMOVAL_SEARCH            */
	const struct mk_map *names;    /* only for that; its keys are bare addresses */
	bool is_own;                   /* the instance serves user's domain, which may be disabled */
};

struct mk_removal_handler {
	uint32_t size;
	uint32_t reasons;              /* for which `erase` is called; 0 if it is NULL */
	/* For what is stored. Runs in a job on one node, for each instance, whatever the host type of the
	 * account. Returns 0, or an error that the command reports. It may be called again for the same
	 * account. */
	int (*erase)(struct mk_inst *i, struct mk_store *st, const struct mk_removal *r);
	/* For what is in memory; may be NULL. Runs on the account's worker, for the instance that serves its
	 * domain: on each node at a removal, and also after `storage erase` and a move (move.h). */
	void (*forget)(struct mk_inst *i, const struct mk_jid *user);
};
/* From start(). Offers h, which is not copied, as version 2 of the service MK_REMOVAL. */
MK_API int mk_removal_handle(struct mk_inst *i, const struct mk_removal_handler *h);

#define MK_REMOVAL "account-removal"
/* Version 1 of the service is not told the reason, and is called for MK_REMOVAL_ACCOUNT only. */
struct mk_removal_svc {
	uint32_t size;
	int (*removed)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);
};

/* For the handlers of a removal or an erasure: a line for the operator who has asked for it on
 * the control socket. Nobody else sees it, so log the fact too. */
MK_API void mk_removal_warn(const char *line);

/* In jobs. The mk_uid of the account's last erasure or removal; 0: none. 0 or -MK_EAGAIN. */
MK_API int mk_erasure_time(struct mk_store *st, const struct mk_jid *user, int64_t *uid_out);

/*
 * A removal ends with a sweep: if a table declares further columns as MK_ADDRESS_ERASED or
 * MK_ADDRESS_HOME, the core reads all rows, and deletes those that still have the address there. Within a
 * longer text it counts only if the plugin has no handler for removals. MK_TRAIT_NO_SWEEP spares that.
 */

/* In jobs: calls all handlers with MK_REMOVAL_SEARCH. 0, or -MK_EIO. */
MK_API int mk_removal_missed(struct mk_store *st, const struct mk_map *names);

/* In jobs. Whether a removal of the account is under way, or was interrupted: 1, 0 or -MK_EAGAIN. */
MK_API int mk_removal_is_unfinished(struct mk_store *st, const struct mk_jid *user);
/* For a name that no source knows: erases what such a removal has left. 0, or -MK_EAGAIN if data may still be
 * there. */
MK_API int mk_removal_finish(struct mk_store *st, const struct mk_jid *user);
/* Another region has removed the account: erases the rights and rows that its name has here, as a removal
 * does. Its domain may be gone. 0, or an error, after which it can be repeated. */
MK_API int mk_removal_repeat(struct mk_store *st, const struct mk_jid *user);
/* For a random name that is never given out again, at least 30 days after its removal: deletes
 * the records of that removal. 0 or -MK_EAGAIN. */
MK_API int mk_removal_forget(struct mk_store *st, const struct mk_jid *user);

/*
 * In jobs; 0 or -MK_EAGAIN. An import stores an account's data before it creates the account. For
 * an hour after RUNNING, the name can't be registered. Later, and after FAILED, a registration first erases
 * the data. mk_account_add_many and mk_account_add_imported keep it.
 */
enum mk_import_state { MK_IMPORT_RUNNING, MK_IMPORT_FAILED, MK_IMPORT_DONE };
MK_API int mk_import_note(struct mk_store *st, const struct mk_jid *user, enum mk_import_state state);
/* As mk_account_set_password with `create`. */
MK_API int mk_account_add_imported(struct mk_store *st, const struct mk_jid *user, struct mk_str password);

/*
 * In jobs; 0 or -MK_EAGAIN. A plugin that stores a grant for a room may be off when the room is
 * destroyed. It calls mk_removal_track first, and mk_account_removed_since then works for that address. Other
 * rooms leave no record, since users can destroy any number of them.
 */
MK_API int mk_removal_track(struct mk_store *st, const struct mk_jid *room);
/* For mk_room_data_erase. */
MK_API int mk_removal_mark_tracked(struct mk_store *st, const struct mk_jid *room);

/* For mk_removal_each_domain_naming (row_filter.h). */
typedef int mk_removal_fn(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain);
/* Calls fn for each row of t in all domains, until it returns an error. What fn reads lasts until
 * it returns. Returns 0, or fn's error, or -MK_EIO. */
MK_API int mk_removal_each_row(struct mk_store *st, const struct mk_table *t,
	int (*fn)(void *arg, struct mk_store *st, const struct mk_row *row), void *arg);

MK_END_DECLS
#endif
