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

/* lowest: a value of t's sort column that is below all stored ones. */
static int each_user(struct mk_inst *i, struct mk_store *st, const struct mk_table *t, struct mk_str domain,
	struct mk_value lowest, erase_fn *erase, const struct mk_jid *removed)
{
	struct mk_value key[] = { mk_text(domain), mk_absent(), lowest }, *after = NULL;
	enum mk_store_status s;
	struct mk_rows rows;

	while ((s = mk_scan(st, t, domain, after, 1, &rows)) == MK_STORE_OK && rows.n != 0) {
		struct mk_str user = mk_value_str(&rows.row[0].v[1]);
		int err = erase(i, st, rows.row[0].v, removed);

		if (err < 0)
			return err;
		/* This name sorts after the user's, and before the next user's. */
		key[1] = mk_textz(mk_arena_printf(mk_store_arena(st), "%.*s\x01", (int)user.n, user.p));
		after = key;
	}
	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? 0 : -MK_EIO;
}

static int erase_known(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain)
{
	return each_user(i, st, &known_table, domain, mk_textz(""), known_erase, user);
}

static int erase_held(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain)
{
	return each_user(i, st, &held_table, domain, mk_int(0), held_erase, user);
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
