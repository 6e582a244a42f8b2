/*
 * retention/upgrade.c - see upgrade.h
 */
#include "retention/upgrade.h"

#include <meerkat/retention.h>
#include <meerkat/status.h>
#include "store/former_values.h"
#include "base/ban.h"

static _Atomic int64_t upgraded_ms; /* 0: no older version has used the database */
static bool is_loaded;
/* What the start has found; after a failure, the answers that delete least. */
static bool has_data = true, has_clock;

/* 1, 0 or an error. */
static int has_rows(struct mk_store *st, const struct mk_table *t)
{
	struct mk_rows rows;
	const enum mk_store_status s = mk_scan(st, t, MK_STR_NONE, NULL, 1, &rows);

	return s == MK_STORE_OK ? rows.n != 0 : mk_store_code(s);
}

/* Credentials do not count, because accounts can be made before the first start. A failure counts as data. */
static bool has_users_data(struct mk_store *st, const struct mk_table *const *t)
{
	for (; *t != NULL; t++)
		if (((*t)->flags & (MK_TABLE_OWNED | MK_TABLE_SECRET)) == MK_TABLE_OWNED &&
			has_rows(st, *t) != 0)
			return true;
	return false;
}

static int store_first_start(struct mk_store *st, struct mk_former *row)
{
	/* Older versions have not stored their settings, and these may have changed with the upgrade. */
	const int r = has_data ? mk_former_put_unknown(st, MK_FORMER_ANY) : 0;

	row->since_ms = has_data && !has_clock ? upgraded_ms : 0;
	return r < 0 ? r : mk_former_put(st, row);
}

/* clock and tables are NULL after the start, when this version may have written to them. */
static int load(struct mk_store *st, const struct mk_table *clock, const struct mk_table *const *tables)
{
	struct mk_former row = { .kind = MK_FORMER_UPGRADE, .subject = "copies", .value = MK_FORMER_NONE };
	int r = mk_former_get(st, &row);

	if (r == -MK_ENOENT && clock != NULL) {
		has_clock = has_rows(st, clock) > 0;
		has_data = has_users_data(st, tables);
	}
	if (r == -MK_ENOENT) {
		r = store_first_start(st, &row);
	} else if (r == 0 && mk_former_is_ahead(&row)) {
		row.since_ms = upgraded_ms;
		r = mk_former_put(st, &row);
	}
	is_loaded = r == 0;
	if (is_loaded)
		upgraded_ms = row.since_ms;
	return r;
}

int mk_retention_upgrade_load(struct mk_store *st, const struct mk_table *clock,
	const struct mk_table *const *tables)
{
	upgraded_ms = mk_retention_start_ms();
	return load(st, clock, tables);
}

int mk_retention_upgrade_retry(struct mk_store *st)
{
	return is_loaded ? 0 : load(st, NULL, NULL);
}

bool mk_retention_is_before_upgrade(int64_t uid)
{
	return upgraded_ms != 0 && uid < mk_uid_surely_before(upgraded_ms);
}
