/*
 * meerkat/rights.h - a right ends when its reason ends
 *
 * A plugin that checks credentials once and then keeps something (an open stream, a token, a cached
 * decision) has to learn when they change. The core reports new passwords, suspensions, the removal of
 * accounts and domains, disabled domains and reloads. Plugins report changes to credentials of their own.
 *
 *	static const struct mk_rights_watcher watcher = { sizeof watcher, on_changed, on_revoke };
 *	mk_rights_watch(i, &watcher);
 *
 * A plugin that is off misses these reports, so check stored grants against the account's record (account.h).
 *
 * Not every outside source tells of a lock or a new password (person.h). So check
 * long-lived rights again from time to time, too. The plugin http does both for event streams.
 */
#ifndef MK_RIGHTS_H
#define MK_RIGHTS_H

#include <meerkat/svc/logins.h>

MK_BEGIN_DECLS

/* Nodes send each other these numbers. Treat an unknown one as MK_CHANGE_OTHER. */
enum mk_change_reason {
	/* Check again: a token was revoked, a domain disabled, the configuration reloaded, or this node
	 * may have missed changes. */
	MK_CHANGE_OTHER = 1,
	/* The account has a new password or second factor. For a domain: its own password (svc/logins.h),
	 * not those of its accounts. */
	MK_CHANGE_CREDENTIALS,
	MK_CHANGE_SUSPENDED,
	MK_CHANGE_REMOVED,             /* the name may soon be somebody else's  */
	/* MK_CHANGE_CREDENTIALS by an administrator, which also ends all sessions: somebody else may have
	 * used the account. */
	MK_CHANGE_RESET,
};
struct mk_rights_change {
	uint32_t size;
	uint32_t reason;               /* enum mk_change_reason                 */
	const struct mk_jid *who;      /* an account, a domain, or NULL: anybody; borrowed */
};

/* Both functions may be NULL. They are called whatever the host type of c->who is. */
struct mk_rights_watcher {
	uint32_t size;
	/* For what is in memory. Runs on each worker of each node, after storage has the change. */
	void (*changed)(struct mk_inst *i, const struct mk_rights_change *c);
	/* For what is stored: deletes the grants that rest on the old credentials, or on the removed account
	 * or domain. Runs once, in the job that makes the change, before `changed`. c->who is not NULL.
	 * Returns 0, or an error that the command reports. */
	int (*revoke)(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c);
};
/* From start(). w is not copied. */
MK_API int mk_rights_watch(struct mk_inst *i, const struct mk_rights_watcher *w);
/* Whether c is about this address, its domain, or anybody. Any thread. */
MK_API bool mk_rights_affects(const struct mk_rights_change *c, const struct mk_jid *j);

/* Calls `changed` of all watchers: on this node before it returns, and soon on the others. who may be NULL
 * with MK_CHANGE_OTHER alone. Jobs only. */
MK_API void mk_rights_changed(const struct mk_jid *who, enum mk_change_reason reason);
/* Stores the change in the record of who (account.h), calls `revoke` of all watchers, then
 * mk_rights_changed. Returns 0 or the first error. Jobs only. */
MK_API int mk_rights_revoke(struct mk_store *st, const struct mk_jid *who, enum mk_change_reason reason);

/* For mk_rights_search_where (row_filter.h). */
typedef int mk_rights_row_fn(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c,
	const struct mk_row *row);
/*
 * Whether an account of this name was removed after the id `since` (mk_uid) was made: 1, 0 or -MK_EAGAIN.
 * For grants that are too many to search at a removal: check their age when they are used. Jobs only.
 */
MK_API MK_MUST_USE int mk_account_removed_since(struct mk_store *st, const struct mk_jid *account,
	int64_t since);

/* ---- the rights that hold now: any thread, no storage ---------------------------------------- */

/* Whether the domain of an account is enabled, and the account is not suspended. */
MK_API bool mk_account_is_active(const struct mk_jid *account);
/* What the configuration lets this address administer, whether the account exists or not. */
MK_API MK_MUST_USE enum mk_rights mk_account_rights(const struct mk_jid *account);
/*
 * Whether the address has more rights than the asker, who then must not act on it or read its data. The
 * core checks the arguments of each command. A command that works on all accounts of a domain has to
 * check each one, and so does whatever acts for an account without a command.
 */
MK_API MK_MUST_USE bool mk_account_outranks(const struct mk_jid *account, const struct mk_cmd_asker *asker);

/* False if the asker's token is limited to other commands than this one. */
MK_API MK_MUST_USE bool mk_asker_has_command(const struct mk_cmd_asker *asker, const char *name);

/* ---- for commands -------------------------------------------------------------------------- */

/* Who runs the command; never NULL. Valid until the command returns. */
MK_API const struct mk_cmd_asker *mk_cmd_asked_by(const struct mk_cmd *c);
/* The account, or the domain, whose password the asker has shown: a new reference. NULL for a token, the
 * control socket and the administrator of a listener. An account is known by mk_cmd_asker.name. */
MK_API struct mk_jid *mk_cmd_login(const struct mk_cmd *c);
/* mk_cmd_str for a value that grants something, such as an invitation. A read-only token gets null. */
MK_API void mk_cmd_secret(struct mk_cmd *c, const char *key, const char *value);

MK_END_DECLS
#endif
