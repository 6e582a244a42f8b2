/*
 * backup/paths.h - the files and folders that a server needs besides its tables
 */
#ifndef MK_BACKUP_PATHS_H
#define MK_BACKUP_PATHS_H

#include <meerkat/backup.h>
#include "conf/config.h"

/* Absolute paths without "." and "..". v ends with NULL once mk_paths_finish has run. */
struct mk_paths { char **v; size_t n; };

/* The path in that form; mk_free. */
char *mk_path_absolute(const char *path);
/* Whether path is the folder, or lies below it. */
bool mk_path_is_within(const char *path, const char *folder);

/* Adds the path if it is a file or a folder, and not declared as MK_BACKUP_SKIP. NULL is fine. */
void mk_paths_add(struct mk_paths *l, const char *path);
/* Adds the configuration's own files, those that its settings name, and the entries of the data folder. */
void mk_paths_add_config(struct mk_paths *l, const struct mk_config *c);
/* Sorts the list, and drops what is there twice or lies in a listed folder. */
void mk_paths_finish(struct mk_paths *l);
void mk_paths_free(struct mk_paths *l);

/* What mk_backup_declare_file said of an absolute path, or 0. */
enum mk_backup_use mk_backup_use_of(const char *path);

/* Answers mk_database_path while a restore builds new databases; else NULL. */
extern const char *(*mk_database_path_hook)(const void *conf, const char *path);
/* The advice of this thread's last mk_database_met_damage. Its reader resets it to NULL. */
extern _Thread_local const char *mk_damage_advice;

/* In the data folder, for `backups create`. No backup includes it. */
#define MK_SAVED_BACKUPS "saved-backups"
/* An empty file there, as old as the last backup. */
#define MK_BACKUP_STAMP "last-backup"

#endif
