/*
 * main/restore_job.c - the parts of a restore that open storage
 *
 * Each runs in a process of its own. So it can give up root's rights, open other databases than the one
 * before it, and crash on a damaged one.
 */
#include "main/restore.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <meerkat/io.h>

#include "base/cluster_ops.h"
#include "base/log.h"
#include "base/uid.h"
#include "base/version.h"
#include "conf/staged.h"
#include "domain/domain.h"
#include "main/inside.h"
#include "main/notify.h"
#include "restore/databases.h"
#include "restore/files.h"
#include "restore/fill.h"
#include "store/generation.h"
#include "backup/row.h"
#include "base/ban.h"

static bool tell_manager(void *what, uint64_t rows)
{
	char status[96];

	snprintf(status, sizeof status, "%s: %llu rows", (const char *)what, (unsigned long long)rows);
	mk_notify_busy(status);
	return true;
}

struct mk_backup_conf mk_restore_conf(const char *data_dir, const char *what)
{
	return (struct mk_backup_conf){ .data_dir = data_dir, .version = mk_version, .go_on = tell_manager,
		.arg = (void *)(uintptr_t)what };
}

/* A part of a backup counts as nothing, so that the same command can finish it. */
static int probe(const char *data_dir, struct mk_diag *d)
{
	int r = mk_fill_is_unfinished(data_dir, d);

	if (r != 0)
		return r < 0 ? r : 0;
	struct mk_store *st = mk_store_new();
	r = mk_backup_check_empty(st, d);
	mk_store_free(&st);
	return r;
}

static void find_durable(void *arg, const struct mk_table_info *t)
{
	*(bool *)arg |= (t->backend->caps & MK_CAP_DURABLE) != 0;
}

static int check(const struct mk_restore_job *job, struct mk_diag *d)
{
	struct mk_backup_sum sum;
	int r = mk_backup_check(job->backup, &sum, d);

	if (r == 0)
		r = mk_databases_check_space(sum.row_bytes);
	if (r == 0 && (r = mk_cluster_linked->node_check_alone(job->config, d)) == -MK_ECONFLICT)
		mk_diag_add(d, "a restore replaces the data of all nodes, so stop all others first");
	return r;
}

static int build(const struct mk_restore_job *job, const struct mk_backup_conf *c, struct mk_diag *d)
{
	bool has_durable = false;
	int r = check(job, d);

	if (r < 0 || (r = mk_backup_declare_tables(job->backup, d)) < 0)
		return r;
	mk_tables_each(find_durable, &has_durable);
	/* New ids must follow the restored ones. Raising the clock does the old state no harm. */
	char *clock = mk_backup_path(c->data_dir, "clock");
	r = mk_uid_open(clock, 0);
	if (r < 0)
		mk_diag_add(d, "%s can't be written", clock);
	mk_free(clock);
	if (r == 0 && job->uploads != NULL)
		r = mk_stage_uploads(job->plan, job->backup, job->uploads, job->config);
	if (r == 0)
		r = mk_stage_journal(job->plan, job->backup, c->data_dir);
	if (r == 0)
		r = mk_fill(job->plan, job->backup, c, job->has_staged_settings);
	mk_databases_forget_unused();
	return r < 0 ? r : !has_durable;
}

static int run_task(const struct mk_restore_job *job, struct mk_diag *d)
{
	struct mk_backup_conf c = mk_restore_conf(job->config->data_dir, "Restoring a backup");

	switch (job->task) {
	case MK_RESTORE_PROBE:
		return probe(c.data_dir, d);
	case MK_RESTORE_CHECK:
		return check(job, d);
	case MK_RESTORE_BUILD:
		return build(job, &c, d);
	default:
		return mk_fill_settle(&c, d);
	}
}

static int run_child(const struct mk_restore_job *job, struct mk_diag *d)
{
	job->plan->diag = d;
	mk_conf_staged_suffix = job->has_staged_settings ? job->plan->suffix : NULL;
	if (job->is_in_server)
		mk_app_open_log(job->config, NULL);
	mk_log_set_level(MK_ERROR);
	mk_host_type_add("*");
	if (job->task != MK_RESTORE_SETTLE)
		mk_databases_stage(job->plan, job->task == MK_RESTORE_PROBE);
	mk_generation_override(job->task == MK_RESTORE_BUILD ? MK_OUTDATED_ACCEPTED : MK_OUTDATED_INSPECTED);
	int r = mk_offline_open_config(job->config, d);
	/* Not earlier, because a change of the user resets it. */
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (r == 0)
		r = run_task(job, d);
	mk_offline_close();
	return r == 0 && job->task == MK_RESTORE_BUILD ? mk_databases_switch() : r;
}

/* The child reports its result, a space, and its messages. */
static int read_report(int fd, struct mk_diag *d)
{
	struct mk_buf report = { 0 };
	char *text;

	mk_buf_read(&report, fd);
	int r = (int)strtol(mk_buf_z(&report), &text, 10);
	if (*text != ' ') {
		mk_diag_add(d, "the process that opens storage has crashed or was killed");
		r = -MK_EIO;
	} else if (r < 0 && text[1] != '\0') {
		mk_diag_add(d, "%.*s", (int)strlen(text) - 2, text + 1);
	}
	mk_buf_free(&report);
	return r;
}

int mk_restore_job_run(const struct mk_restore_job *job, struct mk_diag *d)
{
	int ends[2] = { -1, -1 }, r = -MK_EIO;
	pid_t pid = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;

	if (pid == 0) {
		struct mk_diag own = { 0 };

		r = run_child(job, &own);
		dprintf(ends[1], "%d %s", r, mk_diag_text(&own));
		_exit(0);
	}
	if (pid < 0)
		mk_diag_add(d, "no process can be started: %s", strerror(errno));
	if (ends[0] < 0)
		return r;
	close(ends[1]);
	if (pid > 0) {
		r = read_report(ends[0], d);
		waitpid(pid, NULL, 0);
	}
	close(ends[0]);
	return r;
}
