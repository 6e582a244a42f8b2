/*
 * meerkat/svc/invites.h - "svc:invites/1": invitation tokens, for the plugin that registers
 * accounts
 *
 * All in jobs. Functions take the instance that mk_service_get gave. They return 0, -MK_EAGAIN,
 * -MK_EIO, or the errors listed below.
 */
#ifndef MK_SVC_INVITES_H
#define MK_SVC_INVITES_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_invites_svc {
	uint32_t size;
	/* Whether an account can be made with the token. -MK_ENOENT: no, or not any more. */
	int (*check)(struct mk_inst *i, struct mk_store *st, struct mk_str domain, const char *token);
	/*
	 * Call this before creating the account of user. token: one that check() has accepted
	 * before; it may have expired meanwhile. NULL if the client has none. -MK_EEXIST: the name
	 * is reserved for somebody else; -MK_EPERM: the token is for another name, or was used
	 * meanwhile.
	 */
	int (*take)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const char *token);
	/* Call this after a successful take() with a token. If the account was not created (is_made
	 * false), the token can be used again. */
	void (*taken)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const char *token,
		bool is_made);
	/* In a mk_region_job (meerkat/carry.h): the number of the other region in which check()
	 * accepts the token. -MK_ENOENT: there is none. */
	int (*locate)(struct mk_inst *i, struct mk_store *st, struct mk_str domain, const char *token);
	/* check() also accepts the token of a password reset link. Call this before take().
	 * 1: the password of user was replaced; 0: the token is an invitation; -MK_EPERM: it is not valid
	 * for user; or an error of mk_account_set_password. */
	int (*reset)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const char *token,
		struct mk_str password);
};

/* "admin-grants/1", for invitations of administrators. */
struct mk_admin_grants_svc {
	uint32_t size;
	/* Makes an existing account an administrator of the whole server. */
	int (*grant)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account);
};

/* "reserved-names/1": offered by the plugin that makes accounts, so that nobody is invited to a
 * name that it would refuse. */
struct mk_reserved_names_svc {
	uint32_t size;
	/* 1: nobody can register the name from a client, not even with an invitation. */
	int (*is_reserved)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);
};

MK_END_DECLS
#endif
