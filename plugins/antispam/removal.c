/*
 * antispam/removal.c - deletes the rows of other users that name a removed account
 *
 * Both tables are partitioned by user, and nothing leads from an address to the users who have it. So
 * the removal visits each user who has rows. It reads one row to find the next user, not all rows,
 * because what a job reads stays in memory until the domain is done.
 */
#include <meerkat/removal.h>

#include "antispam.h"

typedef int erase_fn(struct mk_inst *i, struct mk_store *st, const struct mk_value *partition,
	const struct mk_jid *removed);

static int each_user(struct mk_inst *i, struct mk_store *st, const struct mk_table *t, struct mk_str domain,
	erase_fn *erase, const struct mk_jid *removed)
{
	struct mk_row row = { 0 };
	enum mk_store_status s;

	while ((s = mk_scan_partition(st, t, domain, row.v, &row)) == MK_STORE_OK) {
		int err = erase(i, st, row.v, removed);

		if (err < 0)
			return err;
	}
	return s == MK_STORE_NOTFOUND ? 0 : -MK_EIO;
}

static int erase_known(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain)
{
	return each_user(i, st, &known_table, domain, known_erase, user);
}

static int erase_held(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain)
{
	return each_user(i, st, &held_table, domain, held_erase, user);
}

/* The core erases the account's own rows. */
static int account_removed(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	int held = mk_removal_each_domain(i, st, &held_table, user, erase_held);
	int known = mk_removal_each_domain(i, st, &known_table, user, erase_known);

	return held < 0 ? held : known;
}

int removal_start(struct mk_inst *i)
{
	static const struct mk_removal_svc removal = { sizeof removal, account_removed };

	return mk_service_offer(i, MK_REMOVAL, 1, &removal);
}
