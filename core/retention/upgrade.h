/*
 * retention/upgrade.h - the first start with the data of a version that has not stored its settings
 *
 * It pauses the deletions in all domains. Before 0.2.0, retention also covered only archives and inboxes. The
 * age of other copies that such a version has stored counts from the upgrade.
 */
#ifndef MK_RETENTION_UPGRADE_H
#define MK_RETENTION_UPGRADE_H

#include <meerkat/store.h>

/* Reads that time, and stores it at the first start. clock: a table that only 0.2.0 and later have written.
 * tables: all, up to a NULL. Blocks; 0 or an error. */
int mk_retention_upgrade_load(struct mk_store *st, const struct mk_table *clock,
	const struct mk_table *const *tables);
/* Repeats that if it has failed. One call runs at a time. */
int mk_retention_upgrade_retry(struct mk_store *st);
/* Whether the id is from before the upgrade, or that is unknown. Any thread. */
bool mk_retention_is_before_upgrade(int64_t uid);

#endif
