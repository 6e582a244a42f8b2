/*
 * meerkat/svc/logins.h - authentication and administrator rights
 *
 * For HTTP (svc/http.h) and other ways to log in that don't use an XMPP stream.
 */
#ifndef MK_SVC_LOGINS_H
#define MK_SVC_LOGINS_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* "bearer/1": offered by global plugins that verify "Authorization: Bearer TOKEN". */
struct mk_bearer_svc {
	uint32_t size;
	/*
	 * known is called first, on a worker. If it returns MK_AUTH_ELSEWHERE, check is called in a
	 * job. MK_AUTH_YES: *out is the token's identity; its strings live in a, and the caller
	 * owns its JID references. MK_AUTH_NO: refused. MK_AUTH_UNKNOWN: not one of i's tokens.
	 */
	enum mk_auth_answer (*known)(struct mk_inst *i, struct mk_arena *a, struct mk_str token,
		struct mk_cmd_asker *out);
	enum mk_auth_answer (*check)(struct mk_inst *i, struct mk_store *st, struct mk_arena *a,
		struct mk_str token, struct mk_cmd_asker *out);
	/*
	 * In a job; may be NULL. Returns what check would answer now, for things that
	 * must expire with the token that created them. name is the token's mk_cmd_asker.name, and
	 * domain one that it was valid for. A revoked token is MK_AUTH_UNKNOWN, and so is one of
	 * another region.
	 */
	enum mk_auth_answer (*check_name)(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
		const char *name);
};

/* "administrators/1": reports the administrator rights of the accounts of the plugin's host type. */
enum mk_rights { MK_RIGHTS_NONE, MK_RIGHTS_DOMAIN /* their own */, MK_RIGHTS_SERVER };
struct mk_administrators_svc {
	uint32_t size;
	enum mk_rights (*rights)(struct mk_inst *i, const struct mk_jid *account);
	/*
	 * In a job; may be NULL. Checks the password of an administrator of name's
	 * domain who has no account. Returns MK_AUTH_YES or _NO; MK_AUTH_UNKNOWN: there is no such
	 * name; MK_AUTH_LATER.
	 */
	enum mk_auth_answer (*password)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *name,
		struct mk_str password);
	/*
	 * In a job; may be NULL. Checks the second factor, after the password of a
	 * domain or of an account with rights. code is a one-time code, the *grant_out of an
	 * earlier call with a code, or NULL if none was given. MK_AUTH_YES: it is correct, or not
	 * required; MK_AUTH_NO; MK_AUTH_UNKNOWN: a code is required; MK_AUTH_LATER. *grant_out is
	 * in a.
	 */
	enum mk_auth_answer (*code)(struct mk_inst *i, struct mk_store *st, struct mk_arena *a,
		const struct mk_jid *name, const char *code, const char **grant_out);
	/*
	 * In a job; may be NULL. The account that has set the password of the domain, and on
	 * whose rights it rests: a new reference in *account_out, which stays as it is if there is none.
	 * Returns 0 or -MK_EAGAIN.
	 */
	int (*password_setter)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *domain,
		struct mk_jid **account_out);
};

MK_END_DECLS
#endif
