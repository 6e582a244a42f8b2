/*
 * main/installed_tables.h - the declarations of all installed plugins, for store/inactive.h
 *
 * A child process loads the plugins, so that a server never maps code that its operator has turned off.
 */
#ifndef MK_MAIN_INSTALLED_TABLES_H
#define MK_MAIN_INSTALLED_TABLES_H

#include "store/inactive.h"

/* The child: `meerkatd --tables FOLDER...`. Returns the exit status. */
int mk_installed_tables_print(const struct mk_conf_list *folders);
/* For mk_installed_tables_hook. */
bool mk_installed_tables_read(struct mk_arena *a, mk_installed_table_fn *fn, void *arg);

#endif
