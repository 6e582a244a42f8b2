/*
 * restore/files.h - stages the files of a `backup --all`
 *
 * The backup was checked. Functions return 0, or an error after a line in the plan's diag.
 */
#ifndef MK_RESTORE_FILES_H
#define MK_RESTORE_FILES_H

#include "conf/config.h"
#include "restore/plan.h"
#include "backup/backup.h"

/* other_data: NULL, or the data folder of a server with another configuration, which gets only the files of
 * the backup's data folder. Files that differ and stay are named in `said`. */
int mk_stage_files(struct mk_plan *p, int backup, const struct mk_backup_sum *sum, const char *other_data,
	struct mk_diag *said, bool *changes_settings_out);
/* Stages only the uploads that c's server lacks, in its own folders. Call it as that server's user. */
int mk_stage_uploads(struct mk_plan *p, int backup, const struct mk_backup_sum *sum,
	const struct mk_config *c);
/* Names in `said` the backup's settings files that the server of conf_path lacks, or has with other text. */
void mk_compare_settings(int backup, const struct mk_backup_sum *sum, const char *conf_path,
	struct mk_diag *said);
/* Stages the backup without its files as MK_BACKUP_PENDING. */
int mk_stage_pending(struct mk_plan *p, int backup, const char *data_dir);
/* Creates the folders above path. p may be NULL; else they go with its draft. */
int mk_make_parents(struct mk_plan *p, const char *path, struct mk_diag *d);

#endif
