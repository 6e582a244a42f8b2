/*
 * store/inactive.h - the tables that a database has of plugins that are turned off
 *
 * Backups and copies include them. They do not count as declared, so nothing else touches their rows: an
 * erasure needs the plugin's code, and waits for it (account/missed.h).
 */
#ifndef MK_STORE_INACTIVE_H
#define MK_STORE_INACTIVE_H

#include "store/inner.h"

/* Set by the daemon. Calls fn with each declaration of the installed plugins, allocated in a. It blocks, and
 * returns whether it has succeeded. */
typedef void mk_installed_table_fn(void *arg, const struct mk_table *t);
extern bool (*mk_installed_tables_hook)(struct mk_arena *a, mk_installed_table_fn *fn, void *arg);

/* Finds and opens these tables. One whose plugin is not installed, or declares it differently, is left out.
 * It blocks. 0, or -MK_EAGAIN after a line in d. */
int mk_inactive_tables_open(struct mk_diag *d);
/* Like mk_tables_each and mk_table_named, but with the tables that were found. Any thread. */
void mk_stored_tables_each(void (*fn)(void *arg, const struct mk_table_info *t), void *arg);
const struct mk_table_info *mk_stored_table_named(const char *name);

#endif
