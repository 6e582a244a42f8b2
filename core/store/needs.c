/*
 * store/needs.c - what a table needs from a backend, and whether a backend has it
 *
 * Pure functions; any thread.
 */
#include "store/inner.h"

#include <meerkat/table_home.h>

#include "base/ban.h"

#define ALL_NEEDS (MK_NEED_BATCH | MK_NEED_CONDITIONS | MK_NEED_KEY_ORDER | MK_NEED_DELETE_COUNT)
#define IMPLIED_CAPS (MK_CAP_TRANSACTIONS | MK_CAP_CONDITIONS | MK_CAP_UNIQUE | MK_CAP_KEY_ORDER | \
	MK_CAP_DELETE_COUNT)

uint32_t mk_table_needs(const struct mk_table *t)
{
	if (!(t->needs & MK_NEED_EXPLICIT))
		return ALL_NEEDS;
	/* An export or an erasure finds the partitions of a user by their order. */
	if ((t->flags & MK_TABLE_OWNED) && (t->columns[2].flags & MK_COL_PARTITION))
		return t->needs | MK_NEED_KEY_ORDER;
	return t->needs;
}

const char *mk_table_group(const struct mk_table *t)
{
	if (!(mk_table_needs(t) & MK_NEED_BATCH))
		return NULL;
	return t->group != NULL ? t->group : t->name;
}

const char *mk_table_feature(const struct mk_table *t)
{
	return t->feature;
}

uint32_t mk_table_duplicates(const struct mk_table *t)
{
	return t->duplicates;
}

const char *mk_table_needs_fault(const struct mk_table *t)
{
	if (t->needs != 0 && !(t->needs & MK_NEED_EXPLICIT))
		return "its needs must be set with MK_NEEDS";
	if (t->group != NULL && (!(t->needs & MK_NEED_BATCH) || !mk_table_name_ok(t->group)))
		return "a group needs MK_NEED_BATCH, and a name like that of a table";
	if (t->duplicates > MK_DUPLICATES_BACKDATE)
		return "duplicates is not a value of enum mk_duplicates";
	if (t->duplicates == MK_DUPLICATES_BACKDATE && !(t->flags & MK_TABLE_TIME))
		return "MK_DUPLICATES_BACKDATE needs a TIME table";
	if ((mk_table_traits(t) & MK_TRAIT_INDEPENDENT_OWNERS) && mk_table_has_unique(t))
		return "the owners of a table with a UNIQUE column are not independent";
	return NULL;
}

uint32_t mk_backend_caps(const struct mk_backend *be)
{
	return be->caps & MK_CAP_EXPLICIT ? be->caps : be->caps | IMPLIED_CAPS;
}

bool mk_backend_has_snapshots(const struct mk_backend *be)
{
	return be->snapshot_end != NULL && be->snapshot_begin != NULL;
}

bool mk_table_has_unique(const struct mk_table *t)
{
	for (const struct mk_column *c = t->columns; c->name != NULL; c++)
		if (c->flags & MK_COL_UNIQUE)
			return true;
	return false;
}

/* The first thing that the table needs and the backend lacks, or NULL. */
static const char *missing(const struct mk_table_info *i, const struct mk_store_backend *b)
{
	const struct { bool is_needed, is_there; const char *what; } all[] = {
		{ i->has_search, (b->caps & MK_CAP_SEARCH) != 0, "free text search" },
		{ i->keys > i->parts, (b->caps & MK_CAP_RANGE) != 0, "ordered ranges" },
		{ !(i->needs & MK_NEED_EXPLICIT), (b->caps & MK_CAP_TRANSACTIONS) != 0, "transactions" },
		{ mk_table_has_unique(i->table), (b->caps & MK_CAP_UNIQUE) != 0, "unique columns" },
		{ (i->needs & MK_NEED_BATCH) != 0,
		  (b->caps & (MK_CAP_TRANSACTIONS | MK_CAP_PARTITION_BATCH)) != 0, "atomic batches" },
		{ (i->needs & MK_NEED_CONDITIONS) != 0, (b->caps & MK_CAP_CONDITIONS) != 0,
		  "conditional writes that exclude all concurrent writers" },
		{ (i->needs & MK_NEED_HOME_CONDITIONS) != 0,
		  (b->caps & (MK_CAP_CONDITIONS | MK_CAP_SERIAL_CONDITIONS)) != 0, "conditional writes" },
		{ (i->needs & MK_NEED_KEY_ORDER) != 0, (b->caps & MK_CAP_KEY_ORDER) != 0,
		  "scans in key order" },
		{ (i->needs & MK_NEED_DELETE_COUNT) != 0, (b->caps & MK_CAP_DELETE_COUNT) != 0,
		  "exact counts of deleted rows" },
	};

	for (size_t k = 0; k < sizeof all / sizeof *all; k++)
		if (all[k].is_needed && !all[k].is_there)
			return all[k].what;
	return NULL;
}

bool mk_backend_can_hold(const struct mk_store_backend *b, const struct mk_table_info *i, struct mk_buf *why)
{
	const char *what = missing(i, b);
	const char *reason = what == NULL && b->be->refuses != NULL
		? b->be->refuses(b->conf, i->table) : NULL;

	if (why != NULL && what != NULL)
		mk_buf_printf(why, "table %s needs %s, which backend %s doesn't have", i->table->name, what,
			b->name);
	if (why != NULL && reason != NULL)
		mk_buf_printf(why, "backend %s can't hold table %s, because %s", b->name, i->table->name,
			reason);
	return what == NULL && reason == NULL;
}
