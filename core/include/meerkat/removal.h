/*
 * meerkat/removal.h - what a removed account has left at other domains of this server (since 1.60)
 *
 * The hook account_removed runs only for the host type of the account. But the account may own a room
 * or a node at any domain, and the next user of its name must not inherit that. The core erases the rows
 * that mk_table.user finds, in all domains. A plugin that has to do more offers this service:
 *
 *	static const struct mk_removal_svc removal = { sizeof removal, on_removed };
 *	mk_service_offer(i, MK_REMOVAL, 1, &removal);
 */
#ifndef MK_REMOVAL_H
#define MK_REMOVAL_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

#define MK_REMOVAL "account-removal"

struct mk_removal_svc {
	uint32_t size;
	/* Called for each instance, whatever the host type of user, in the job that removes the account:
	 * after account_removed, and before the core erases rows. Returns 0, or an error that the removal
	 * reports. It may be called again for the same account. */
	int (*removed)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);
};

/*
 * Calls fn for each enabled domain of i's host type that has rows in t, at the cost of one query a
 * domain. Rows that fn reads last until it returns. Returns 0, or the first error: fn's or -MK_EIO.
 */
typedef int mk_removal_fn(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain);
MK_API int mk_removal_each_domain(struct mk_inst *i, struct mk_store *st, const struct mk_table *t,
	const struct mk_jid *user, mk_removal_fn *fn);
/* Since 1.61: the same for disabled domains other than user's. Their services do not run, so fn can only
 * change rows. */
MK_API int mk_removal_each_disabled_domain(struct mk_inst *i, struct mk_store *st, const struct mk_table *t,
	const struct mk_jid *user, mk_removal_fn *fn);

MK_END_DECLS
#endif
