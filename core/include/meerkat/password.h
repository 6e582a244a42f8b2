/*
 * meerkat/password.h - replacing a password that was lost or stolen
 */
#ifndef MK_PASSWORD_H
#define MK_PASSWORD_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* As mk_account_set_password for an existing account. It also ends the account's sessions on all nodes, and
 * revokes its tokens and devices (MK_CHANGE_RESET of meerkat/rights.h). Jobs only. */
MK_API int mk_account_reset_password(struct mk_store *st, const struct mk_jid *user, struct mk_str password);
/* False if only a source such as a directory has the account, or none. Jobs only. */
MK_API bool mk_account_can_set_password(struct mk_store *st, const struct mk_jid *user);

/*
 * After a client (a full JID) has changed its account's password: ends the other sessions and the
 * unfinished logins, and their grants. Sessions with a credential (meerkat/credential.h) are left to its
 * plugin. Returns 0 or -MK_EAGAIN. In a job of that client's request.
 */
MK_API int mk_account_end_other_clients(struct mk_store *st, const struct mk_jid *client);

/*
 * For a source without `states` that reads stored passwords, within exists, scram, keys, plain or
 * plain_typed, whenever it has found the user. The core keeps a keyed digest of `stored`. Another one counts
 * as a new password, unless `origin` differs too, which stands for the settings that decide what is read.
 */
MK_API void mk_account_report_password(struct mk_str origin, struct mk_str stored);

/* "client-grants/1": offered by a plugin whose grants belong to a resource. */
struct mk_client_grants_svc {
	uint32_t size;
	/*
	 * Deletes the grants of the account's other resources that have no credential, and gives the client's
	 * own the current generation. 0 or an error. A plugin that is off misses this call, so check grants
	 * without a credential against mk_account_record.clients (meerkat/account.h).
	 */
	int (*end_others)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *client);
};

MK_END_DECLS
#endif
