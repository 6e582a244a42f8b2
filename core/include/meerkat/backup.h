/*
 * meerkat/backup.h - files that `meerkatctl backup` must treat differently
 *
 * A backup names every file and folder of a setting of type MK_CONF_FILE, and everything in the data
 * folder. `backup --all` copies them. So most plugins need nothing from this header.
 */
#ifndef MK_BACKUP_H
#define MK_BACKUP_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

enum mk_backup_use {
	MK_BACKUP_SKIP = 1,            /* neither named nor copied: it holds tables, or nothing lasting */
	MK_BACKUP_NAME_ONLY,           /* named but never opened, such as another program's database */
};
/* Holds for the absolute path, and for names that add a suffix with "-" or "." (x.db-wal, x.log.1),
 * until the process ends. Any thread. */
MK_API void mk_backup_declare_file(const char *path, enum mk_backup_use use);

/*
 * For a storage backend whose whole database is one local file or folder: the path to open in the
 * place of that absolute path. conf: as given to db_open. During a restore the result names a new database
 * beside the old one, which the core renames after db_close, with its files *-wal, *-shm and *-journal.
 * Otherwise it is `path`. A backend that does not ask is emptied and filled in place.
 */
MK_API const char *mk_database_path(const void *conf, const char *path);

/* For a storage backend whose call has met damaged data, on the thread of that call. A command that fails
 * for it then names the damage, and gives this advice, which is a string constant. */
MK_API void mk_database_met_damage(const char *advice);

MK_END_DECLS
#endif
