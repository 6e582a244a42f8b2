/*
 * meerkat/svc/logins.h - who somebody is, and what he may administer; since 1.48
 *
 * For HTTP (svc/http.h) and other ways to log in that are no XMPP stream.
 */
#ifndef MK_SVC_LOGINS_H
#define MK_SVC_LOGINS_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* "bearer/1": a global plugin that offers it knows who comes with "Authorization: Bearer TOKEN". */
struct mk_bearer_svc {
	uint32_t size;
	/*
	 * MK_AUTH_YES: *out is who. Its strings live in a, its JIDs are references for the caller.
	 * MK_AUTH_NO; MK_AUTH_UNKNOWN: it is none of i's tokens. known is asked first, on a worker, and may
	 * say MK_AUTH_ELSEWHERE: then check is, in a job.
	 */
	enum mk_auth_answer (*known)(struct mk_inst *i, struct mk_arena *a, struct mk_str token,
		struct mk_cmd_asker *out);
	enum mk_auth_answer (*check)(struct mk_inst *i, struct mk_store *st, struct mk_arena *a,
		struct mk_str token, struct mk_cmd_asker *out);
	/*
	 * Since 1.66, in a job; may be NULL. For what has to end with the token that made it: the answer that
	 * check would give now. name is the token's mk_cmd_asker.name, and domain one that it was valid for.
	 * A revoked token is MK_AUTH_UNKNOWN, and so is one of another region.
	 */
	enum mk_auth_answer (*check_name)(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
		const char *name);
};

/* "administrators/1": who offers it knows what accounts of its host type may administer. */
enum mk_rights { MK_RIGHTS_NONE, MK_RIGHTS_DOMAIN /* their own */, MK_RIGHTS_SERVER };
struct mk_administrators_svc {
	uint32_t size;
	enum mk_rights (*rights)(struct mk_inst *i, const struct mk_jid *account);
	/*
	 * Since 1.51, in a job; may be NULL. Somebody without an account says that he administers the
	 * domain of name: MK_AUTH_YES or _NO by its password; MK_AUTH_UNKNOWN: there is no such name;
	 * MK_AUTH_LATER.
	 */
	enum mk_auth_answer (*password)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *name,
		struct mk_str password);
	/*
	 * Since 1.52, in a job; may be NULL. The second factor of who has shown such a password, or that
	 * of an account with rights: a code, or what *grant_out was set to when there was one; NULL: he
	 * has shown none. MK_AUTH_YES: it is right, or he needs none; MK_AUTH_NO; MK_AUTH_UNKNOWN: he
	 * needs one; MK_AUTH_LATER. *grant_out is in a.
	 */
	enum mk_auth_answer (*code)(struct mk_inst *i, struct mk_store *st, struct mk_arena *a,
		const struct mk_jid *name, const char *code, const char **grant_out);
	/*
	 * Since 1.61, in a job; may be NULL. The account that has set the password of the domain, and on
	 * whose rights it rests: a new reference in *account_out, which stays as it is if there is none.
	 * Returns 0 or -MK_EAGAIN.
	 */
	int (*password_setter)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *domain,
		struct mk_jid **account_out);
};

MK_END_DECLS
#endif
