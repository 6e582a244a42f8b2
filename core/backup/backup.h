/*
 * backup/backup.h - all that this server keeps, as one file, and back again
 *
 * What is in it: every row of every table, passwords too, as of one moment; the
 * stanzas that are in the journal, and not in a table yet; the files of the data folder that
 * storage doesn't hold (secret.key). What is not: tables of plugins that are not installed, and, unless
 * it is asked for them, other files (backup/paths.h). It tells the names of both.
 */
#ifndef MK_BACKUP_BACKUP_H
#define MK_BACKUP_BACKUP_H

#include <limits.h>

#include "store/store.h"

/* In the data folder: a backup whose rows the next start restores, if storage is empty. */
#define MK_BACKUP_PENDING "restore-pending"
/* Likewise, whatever storage holds. Older versions save their rows there during a restore. */
#define MK_BACKUP_FORMER "before-restore"
/* In the data folder, or after the configuration's name and a dot: restore/plan.h. */
#define MK_BACKUP_PLAN "restore-plan"

struct mk_backup_files;
struct mk_buf;
struct mk_store_backend;
struct mk_backup_conf {
	const char *data_dir;
	const char *version;           /* of this server                        */
	char *const *belong;           /* names of files to be kept with it, ends with NULL;
	                                * may be NULL                           */
	const char *config;            /* not NULL: it contains those files, and this is the main one */
	/* Called after each page, with the rows so far. False: give up. May be NULL. */
	bool (*go_on)(void *arg, uint64_t rows);
	void *arg;
	/* Called before the files are copied, to add those of other nodes, and afterwards with `more` NULL.
	 * Appends a line for each loss. May be NULL. */
	void (*ask_plugins)(void *arg, const struct mk_backup_files *more, struct mk_buf *lost);
	/* Only for mk_backup_restore. takes: whether it fills that backend; NULL: all. */
	bool (*takes)(const void *takes_arg, const struct mk_store_backend *b);
	const void *takes_arg;
	bool obeys_size_limits;
};
/* What a backup has; texts are cut to fit. */
struct mk_backup_sum {
	int64_t created_ms;            /* since 1970                            */
	uint64_t tables, rows, stanzas, files, bytes;
	uint64_t row_bytes;            /* only from mk_backup_check             */
	bool has_files;                /* then it tells where these two were:   */
	char config[PATH_MAX], data_dir[PATH_MAX];
	bool is_one_moment;            /* a snapshot of each backend; false: one can't take any */
	bool is_of_region;             /* not from mk_backup_write              */
	char version[32];
	char belong[2048];             /* names, a line each                    */
	uint64_t belong_more;          /* names that did not fit                */
	char left_out[1024];           /* tables, likewise                      */
	char no_snapshot[2048];        /* tables without a snapshot, likewise */
	char lost[1024];               /* what could not be saved, likewise     */
};

/*
 * Writes a backup to fd, from front to back, and syncs it. Others read and write meanwhile.
 * Everything whose sender had an acknowledgement before this was called is in it. Memory: a few
 * pages of rows. 0; -MK_EIO (a backend is unavailable, the disk is full), -MK_ECLOSED (go_on said
 * no), after a line in d; what was written is of no use then. Any thread that may block.
 */
int mk_backup_write(int fd, const struct mk_backup_conf *c, struct mk_backup_sum *sum_out,
	struct mk_diag *d);

/* Validates the whole backup, and changes nothing. 0, or why it can't be restored here, with a line in
 * d: -MK_EINVAL (no backup, damaged, cut off), -MK_EVERSION (the file or a table is newer than this
 * server), -MK_ECONFLICT (a table is declared differently here), -MK_EIO. */
int mk_backup_check(int fd, struct mk_backup_sum *sum_out, struct mk_diag *d);
/* These return 0, or an error after a line in d. -MK_EEXIST: a table has rows; -MK_EIO. */
int mk_backup_check_empty(struct mk_store *st, struct mk_diag *d);
/* Whether the folder has room for so many bytes, and for a start afterwards. */
int mk_backup_check_space(const char *folder, uint64_t bytes, struct mk_diag *d);
/* Declares the tables of a checked backup that no plugin here declares. */
int mk_backup_declare_tables(int fd, struct mk_diag *d);

/*
 * Replaces the contents of storage and the journal with a checked backup. Only while nothing else
 * uses them: no plugin's instance, no open journal. Tables of plugins that are not here are made
 * for them. After a failure (-MK_EIO, -MK_ECLOSED, a line in d) storage holds a part of the backup.
 * Without c->data_dir, journal and secret stay as they are.
 */
int mk_backup_restore(int fd, const struct mk_backup_conf *c, struct mk_backup_sum *sum_out,
	struct mk_diag *d);

/* ---- the journal's part (backup/journal.c) ---------------------------------- */

struct mk_backup_out;
/* Writes the live stanzas of the journal in dir, which may be in use, as pieces. */
int mk_backup_journal(const char *dir, struct mk_backup_out *o, uint64_t *stanzas_out,
	struct mk_diag *d);
/* Removes a journal's files, but not those set aside. */
int mk_backup_journal_clear(const char *dir, struct mk_diag *d);
/* Writes journal files with the stanzas of a checked backup, for the next mk_journal_replay. */
int mk_backup_journal_restore(int fd, const char *dir, struct mk_diag *d);
/* Checks that a piece consists of whole stanzas, and counts them. */
bool mk_backup_journal_ok(struct mk_str piece, uint64_t *stanzas);

#endif
