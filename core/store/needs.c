/*
 * store/needs.c - what a table needs from a backend
 *
 * Pure functions; any thread.
 */
#include "store/inner.h"

#include "base/ban.h"

#define ALL_NEEDS (MK_NEED_BATCH | MK_NEED_CONDITIONS | MK_NEED_KEY_ORDER | \
	MK_NEED_DELETE_COUNT | MK_NEED_TAKE)

static bool is_since_1_64(const struct mk_table *t)
{
	return t->size >= offsetof(struct mk_table, feature) + sizeof t->feature;
}

uint32_t mk_table_needs(const struct mk_table *t)
{
	struct mk_table_info info;

	if (!is_since_1_64(t) || !(t->needs & MK_NEED_EXPLICIT))
		return ALL_NEEDS;
	/* An export or an erasure finds the partitions of a user by their order. */
	mk_table_measure(t, &info);
	return t->needs | ((t->flags & MK_TABLE_OWNED) && info.parts > 2 ? MK_NEED_KEY_ORDER : 0);
}

const char *mk_table_group(const struct mk_table *t)
{
	if (!(mk_table_needs(t) & MK_NEED_BATCH))
		return NULL;
	return is_since_1_64(t) && t->group != NULL ? t->group : t->name;
}

const char *mk_table_feature(const struct mk_table *t)
{
	return is_since_1_64(t) ? t->feature : NULL;
}
