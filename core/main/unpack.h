/*
 * main/unpack.h - `meerkatd --unpack`: puts the files of a `backup --all` in their places
 */
#ifndef MK_MAIN_UNPACK_H
#define MK_MAIN_UNPACK_H

#include "conf/node.h"

/*
 * Checks the whole backup first. config: of the server that is to be restored, or NULL. If it is another
 * file than the backup's server had, only the files of the data folder are written, into its data folder.
 * With NULL, no server runs, and the rows are left for its next start (MK_BACKUP_PENDING).
 * The same holds if config does not exist; it must then be the backup's.
 * Tells what it does on standard error. 0, or an error after a line in d.
 */
int mk_unpack(const char *file, const char *config, struct mk_diag *d);

#endif
