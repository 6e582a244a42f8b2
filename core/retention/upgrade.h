/*
 * retention/upgrade.h - since when retention covers the copies of messages
 *
 * Before 0.2.0, it covered only archives and inboxes. The age of other copies that such a version has stored
 * counts from the upgrade.
 */
#ifndef MK_RETENTION_UPGRADE_H
#define MK_RETENTION_UPGRADE_H

#include <meerkat/store.h>

/* Reads that time, and stores it at the first start. clock: a table that only 0.2.0 and later have written.
 * tables: all, up to a NULL. is_unchanged: as far as this node knows, its settings have kept the data so far.
 * Blocks; 0 or an error. */
int mk_retention_upgrade_load(struct mk_store *st, const struct mk_table *clock,
	const struct mk_table *const *tables, bool is_unchanged);
/* Whether the id is from before the upgrade, or that is unknown. Any thread. */
bool mk_retention_is_before_upgrade(int64_t uid);

#endif
