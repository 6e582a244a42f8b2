/*
 * meerkat/maker.h - grants that end with their maker's account or right
 *
 * The maker of an invitation, a webhook or a token has seen its secret. So store the maker with the grant,
 * and check him at each use. All functions run in jobs. They may wait for the maker's region, so prefer
 * mk_region_job if there are regions.
 */
#ifndef MK_MAKER_H
#define MK_MAKER_H

#include <meerkat/svc/logins.h>

MK_BEGIN_DECLS

/* The layout never changes. */
struct mk_maker {
	/* An account's bare JID, a domain for its own login, or a token's mk_cmd_asker.name. It is "" for the
	 * control socket and a listener's administrator, whose grants last. */
	const char *name;
	int64_t generation;            /* of his record (meerkat/account.h) when he made the grant */
	bool is_token;
};

/* What the maker must still have. The layout never changes. */
struct mk_maker_needs {
	struct mk_str domain;          /* of the grant; empty if it is for the whole server */
	uint32_t rights;               /* enum mk_rights, over that domain      */
	bool same_password;            /* for grants that give control of an account */
};

/* The asker of the command, as the maker of a grant in this domain. The name is in st's arena.
 * Returns 0, or an error after mk_cmd_fail. */
MK_API int mk_cmd_maker(struct mk_cmd *c, struct mk_store *st, struct mk_str domain, struct mk_maker *out);

/*
 * 0: the grant is valid. -MK_ENOENT: it has ended. -MK_EPERM: it is refused as long as the maker is
 * suspended, or missing in the configuration or the directory. -MK_EAGAIN: storage, the maker's region or
 * the plugin that knows him is unavailable; refuse the grant temporarily.
 */
MK_API int mk_maker_check(struct mk_store *st, const struct mk_maker *m, const struct mk_maker_needs *needs);

/* An account has lost its rights, or a domain its login. Ends what it has made with them, even if it gets
 * them again. Returns 0 or -MK_EAGAIN. */
MK_API int mk_maker_end(struct mk_store *st, const struct mk_jid *who);

MK_END_DECLS
#endif
