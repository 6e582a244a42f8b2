/*
 * main/restore.h - the steps of a restore (restore/README.md), and what a start does about one
 *
 * Main thread. Errors come with a line in d.
 */
#ifndef MK_MAIN_RESTORE_H
#define MK_MAIN_RESTORE_H

#include <sys/types.h>
#include "restore/plan.h"
#include "backup/backup.h"

/* ---- restore.c: before this process has a second thread -------------------------------- */

struct mk_restore_options {
	const char *file;              /* "-": standard input                   */
	const char *config;            /* NULL: the backup's, or the installed one */
	const char *socket;            /* that the caller has named, or NULL    */
	bool is_forced, is_dry_run, rows_only, files_only;
};
/* `meerkatd --restore`. Prints an answer like that of the control socket, and returns the exit status. */
int mk_restore_run(const struct mk_restore_options *o);
/* Replaces the rows for a server that has restarted for this. `said` gets what its operator should know. */
int mk_restore_rows(int backup, struct mk_config *c, struct mk_backup_sum *sum_out, struct mk_diag *said,
	struct mk_diag *d);
/* These wait for a running restore, and complete or discard an interrupted one. -MK_ECLOSED: a stop was
 * asked for. */
int mk_restore_recover_settings(const char *conf_path, struct mk_diag *d);
int mk_restore_recover_data(const char *data_dir, struct mk_diag *d);

/* ---- restore_health.c -------------------------------------------------------------------- */

/* Starts a process that answers probes, until the caller kills it. -1 if there is none. */
pid_t mk_restore_answer_health(const char *conf_path);

/* ---- restore_job.c ----------------------------------------------------------------------- */

enum mk_restore_task {
	MK_RESTORE_PROBE,              /* -MK_EEXIST: storage has rows          */
	MK_RESTORE_CHECK,              /* whether the backup's tables fit       */
	MK_RESTORE_BUILD,              /* 1: no backend is durable               */
	MK_RESTORE_SETTLE,             /* after the commit                      */
};
struct mk_restore_job {
	enum mk_restore_task task;
	struct mk_config *config;
	struct mk_plan *plan;
	int backup;
	bool has_staged_settings;      /* config was read from staged files, which differ */
	bool is_in_server;
	const struct mk_backup_sum *uploads;   /* not NULL: the build adds this backup's uploads */
};
/* Runs it in a child process, as the server's user. */
int mk_restore_job_run(const struct mk_restore_job *job, struct mk_diag *d);
/* For long work on rows: it keeps the service manager waiting, and tells it `what`. */
struct mk_backup_conf mk_restore_conf(const char *data_dir, const char *what);

#endif
