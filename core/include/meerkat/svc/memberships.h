/*
 * meerkat/svc/memberships.h - batched reads about all groups of a user
 *
 * All functions run in jobs, and fail with -MK_EAGAIN or -MK_EIO.
 */
#ifndef MK_SVC_MEMBERSHIPS_H
#define MK_SVC_MEMBERSHIPS_H

#include <meerkat/svc/archive.h>

MK_BEGIN_DECLS

/* Version 1, offered by muc-light. It covers the rooms of the user's own domain and region. Addresses are
 * bare, and live in the job's arena. */
#define MK_MEMBERSHIPS "memberships"
struct mk_memberships_svc {
	uint32_t size;
	int (*rooms)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_str **out,
		uint32_t *n_out);
	/* Calls fn for each member of those of the n rooms that have at most max_members. */
	int (*members)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_str *rooms, uint32_t n, uint32_t max_members,
		void (*fn)(void *arg, struct mk_str member), void *arg);
};

/* Version 1, offered by mam. */
#define MK_ARCHIVE_NEWS "archive-news"
struct mk_archive_news_svc {
	uint32_t size;
	/* Whether each of n archives has an entry with an id above `after`. That includes the rows that this
	 * node has not written yet, but not those of other nodes. */
	int (*have_newer)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *const *owners,
		uint32_t n, int64_t after, bool *out);
	/* mk_archive_svc.search for the last entries of n rooms together, which fn gets in any order. It is
	 * fastest if the rooms with the newest entries come first. */
	int (*search)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *const *rooms, uint32_t n,
		const struct mk_archive_range *r, const char *text,
		void (*fn)(void *arg, const struct mk_archive_entry *entry), void *arg);
};

MK_END_DECLS
#endif
