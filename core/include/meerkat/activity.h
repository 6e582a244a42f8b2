/*
 * meerkat/activity.h - when an account was created, and when it was last used
 *
 * This part of the account's record is for whoever removes unused accounts. The core notes logins, open
 * sessions, and messages that a command or an API sends in the account's name.
 */
#ifndef MK_ACTIVITY_H
#define MK_ACTIVITY_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

/* A use is stored once a day, so the last one may be this much later than used_ms. */
#define MK_ACTIVITY_LAG_MS (25 * INT64_C(3600000))

struct mk_account_activity {
	uint32_t size;
	int64_t created_ms; /* 0: it was created by an older version, or in an outside directory */
	int64_t used_ms;    /* 0: never. An import counts as a use, and so does finding an unknown account */
};

/* For a plugin that accepts an account's credentials outside SASL. It is cheap enough for each request.
 * NULL and a domain are ignored. Any thread. */
MK_API void mk_account_used(const struct mk_jid *account);

/* Returns 0, -MK_EAGAIN, or -MK_ENOENT if nothing is recorded, which says nothing about the account's age.
 * Other nodes store a use about a second later. Jobs only. */
MK_API int mk_account_activity(struct mk_store *st, const struct mk_jid *account,
	struct mk_account_activity *out);

/* Whether the account has been used on this server, which its import alone is not. Of a domain:
 * whether any of its accounts has, which may read all their records. 1, 0 or -MK_EAGAIN. Jobs only. */
MK_API int mk_account_was_used(struct mk_store *st, const struct mk_jid *account);

MK_END_DECLS
#endif
