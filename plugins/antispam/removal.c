/*
 * antispam/removal.c - deletes the rows of other users that name a removed account
 */
#include <meerkat/removal.h>
#include <meerkat/row_filter.h>
#include <meerkat/status.h>

#include "antispam.h"

struct erasing { struct mk_inst *inst; const struct mk_table *table; };

static int erase_row(void *erasing, struct mk_store *st, const struct mk_row *row)
{
	const struct erasing *e = erasing;
	enum mk_store_status s = MK_STORE_OK;
	struct mk_jid *user = NULL;

	if (mk_jid_make(mk_value_str(&row->v[1]), mk_value_str(&row->v[0]), MK_STR_NONE, &user) == 0 &&
	    mk_streq(mk_domain_type(user), mk_inst_type(e->inst)))
		s = mk_delete(st, e->table, row->v);
	mk_jid_unref(&user);
	return mk_store_failure(s);
}

static int erase_known(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain)
{
	const struct mk_row_filter f = { .column = KNOWN_OTHER, .equals = mk_jid_bare(user) };

	return mk_each_row_where(st, &known_table, domain, &f, erase_row,
		&(struct erasing){ i, &known_table });
}

static int erase_held(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain)
{
	const struct mk_row_filter f = { .column = HELD_SENDER, .equals = mk_jid_bare(user) };

	return mk_each_row_where(st, &held_table, domain, &f, erase_row, &(struct erasing){ i, &held_table });
}

/* The rows of a domain that is being removed go with it, and must not be read for each of its accounts. */
static int erase_everywhere(struct mk_inst *i, struct mk_store *st, const struct mk_table *t,
	uint32_t column, const struct mk_jid *user, mk_removal_fn *erase)
{
	return mk_domain_type(user) != NULL ? erase(i, st, user, MK_STR_NONE)
		: mk_removal_each_domain_naming(i, st, t, column, user, erase, NULL);
}

/* The core erases the account's own rows. */
static int account_removed(struct mk_inst *i, struct mk_store *st, const struct mk_removal *r)
{
	int held = erase_everywhere(i, st, &held_table, HELD_SENDER, r->user, erase_held);
	int known = erase_everywhere(i, st, &known_table, KNOWN_OTHER, r->user, erase_known);

	return held < 0 ? held : known;
}

int removal_start(struct mk_inst *i)
{
	static const struct mk_removal_handler removal = { .size = sizeof removal,
		.reasons = MK_REMOVAL_ACCOUNT, .erase = account_removed };

	return mk_removal_handle(i, &removal);
}
