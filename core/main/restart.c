/*
 * main/restart.c - restarts the server to restore a backup
 *
 * Storage can't be replaced under a running server. So the server stops in an orderly way, and the
 * program starts again as the same process, which the service manager sees as a reload. This start
 * restores the backup (restore.c) before it opens anything.
 */
#include "main/inside.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include <meerkat/io.h>

#include "base/cluster_ops.h"
#include "base/file.h"
#include "base/log.h"
#include "ctl/ctl.h"
#include "main/restore.h"
#include "restore/fill.h"
#include "restore/lock.h"
#include "store/inner.h"
#include "store/former_values.h"
#include "base/ban.h"

#define ORDER "MEERKAT_RESTORE"        /* "<backup> <connection>"               */

static struct {
	bool is_due;                   /* somebody asked for it                 */
	int file, answer_to;           /* his backup and his connection, or -1  */
	char *why_not;                 /* NULL: it has not failed               */
	struct mk_backup_sum sum;
	char *answer;
} restore = { .file = -1, .answer_to = -1 };

static char *path_in_data(const char *name)
{
	struct mk_buf b = { 0 };

	mk_buf_printf(&b, "%s/%s", mk_app.config->data_dir, name);
	return mk_buf_z(&b);
}

/* ---- the old server ------------------------------------------------------------------------ */

struct order { int file, answer_to; bool is_taken; };

static void take_order(void *arg)
{
	struct order *o = arg;

	if (restore.is_due)
		return;
	restore.is_due = o->is_taken = true;
	restore.file = o->file;
	restore.answer_to = o->answer_to;
	mk_app_quit();
}

int mk_app_restore(int file, int answer_to, struct mk_diag *d)
{
	struct order o = { file, answer_to, false };

	if (mk_main_call(take_order, &o) && o.is_taken)
		return 0;
	mk_diag_add(d, "the server is stopping");
	return -MK_ECLOSED;
}

bool mk_restore_is_due(void) { return restore.is_due; }

int mk_restore_begin_anew(char **argv)
{
	struct mk_buf b = { 0 };

	if (!restore.is_due)
		return 0;
	mk_buf_printf(&b, "%d %d", restore.file, restore.answer_to);
	setenv(ORDER, mk_buf_z(&b), 1);
	if (restore.file >= 0)
		fcntl(restore.file, F_SETFD, 0);
	if (restore.answer_to >= 0)
		fcntl(restore.answer_to, F_SETFD, 0);
	execv(mk_program_path(), argv);
	fprintf(stderr, "%s can't be started again: %s\n", mk_program_path(), strerror(errno));
	return 1;
}

/* ---- the new one --------------------------------------------------------------------------- */

void mk_restore_find_order(void)
{
	const char *order = getenv(ORDER);
	char *end;

	if (order == NULL)
		return;
	restore.file = (int)strtol(order, &end, 10);
	restore.answer_to = (int)strtol(end, NULL, 10);
	if (restore.file >= 0)
		fcntl(restore.file, F_SETFD, FD_CLOEXEC);
	else
		restore.answer = mk_strdup("{\"ok\":true}");
	if (restore.answer_to >= 0)
		fcntl(restore.answer_to, F_SETFD, FD_CLOEXEC);
	unsetenv(ORDER);
}

static int restore_backup(struct mk_config *c, struct mk_diag *d)
{
	struct mk_diag said = { 0 }, why = { 0 };

	if (mk_restore_rows(restore.file, c, &restore.sum, &said, &why) < 0)
		restore.why_not = mk_strdup(mk_diag_text(&why));
	restore.answer = restore.why_not != NULL ? mk_ctl_restored(NULL, restore.why_not)
		: mk_ctl_restored(&restore.sum, mk_diag_text(&said));
	mk_diag_fini(&said);
	mk_diag_fini(&why);
	/* It may have failed after its commit. */
	return mk_restore_recover_data(c->data_dir, d);
}

static int read_config(const char *path, struct mk_diag *d, struct mk_config **out)
{
	bool recovers = !mk_takeover_is_due();
	struct mk_config *c = NULL;
	int r = recovers ? mk_restore_recover_settings(path, d) : 0;

	if (r < 0 || (r = mk_config_read(path, d, &c)) < 0)
		return r;
	if (recovers)
		r = mk_restore_recover_data(c->data_dir, d);
	if (r == 0 && restore.file >= 0)
		r = restore_backup(c, d);
	/* The start reports a folder that can't be made. */
	if (r == 0 && mk_folder_make(c->data_dir, 0750) == 0)
		r = mk_data_share(c->data_dir, d);
	if (r < 0)
		mk_config_free(&c);
	else
		*out = c;
	return r;
}

int mk_restore_read_config(const char *path, struct mk_diag *d, struct mk_config **out)
{
	pid_t helper = restore.file >= 0 || restore.answer != NULL ? mk_restore_answer_health(path) : -1;
	int r = read_config(path, d, out);

	if (helper > 0 && kill(helper, SIGKILL) == 0)
		waitpid(helper, NULL, 0);
	return r;
}

static bool is_volatile(const void *, const struct mk_store_backend *b)
{
	return !(b->caps & MK_CAP_DURABLE);
}

static void find_volatile(void *arg, const struct mk_table_info *t)
{
	*(bool *)arg |= is_volatile(NULL, t->backend);
}

/* Only this process can fill the backends that are in its memory. */
static int end_order(struct mk_diag *d)
{
	struct mk_backup_conf b = mk_restore_conf(NULL, "Restoring a backup");
	bool has_volatile = false;
	int r = 0;

	b.takes = is_volatile;
	mk_tables_each(find_volatile, &has_volatile);
	if (restore.why_not != NULL)
		mk_log(NULL, MK_ERROR, "a backup could not be restored", "reason=%s", restore.why_not);
	else if (!has_volatile || (r = mk_backup_restore(restore.file, &b, &restore.sum, d)) == 0)
		mk_log(NULL, MK_NOTICE, "a backup was restored", "rows=%llu stanzas=%llu",
			(unsigned long long)restore.sum.rows, (unsigned long long)restore.sum.stanzas);
	close(restore.file);
	restore.file = -1;
	return r;
}

/* Under its new name, the file survives an interruption that leaves storage half filled. */
static int take_pending(const char *kept, struct mk_diag *d)
{
	char *path = path_in_data(MK_BACKUP_PENDING);
	int r = 0;

	if (access(path, F_OK) == 0) {
		struct mk_store *st = mk_store_new();

		r = mk_backup_check_empty(st, NULL);
		mk_store_free(&st);
		if (r == -MK_EEXIST)
			mk_log(NULL, MK_WARN, "storage is not empty, so it keeps its rows; "
				"restore --force replaces them with those of the backup", NULL);
		if (r == -MK_EIO || (r == 0 ? rename(path, kept) : unlink(path)) < 0 ||
		    mk_sync_name(path) < 0) {
			mk_diag_add(d, "%s: %s", path, r == -MK_EIO ? "storage fails" : strerror(errno));
			r = -MK_EIO;
		} else {
			r = 0;
		}
	}
	mk_free(path);
	return r;
}

static int fill_from(const char *path, struct mk_diag *d)
{
	struct mk_backup_conf b = mk_restore_conf(mk_app.config->data_dir, "Restoring a backup");
	struct mk_backup_sum sum;
	int fd = open(path, O_RDONLY | O_CLOEXEC), r;

	if (fd < 0 && errno == ENOENT)
		return 0;
	if (fd < 0) {
		mk_diag_add(d, "%s: %s", path, strerror(errno));
		return -MK_EIO;
	}
	if ((r = mk_backup_check(fd, &sum, d)) == 0 && (r = mk_backup_restore(fd, &b, &sum, d)) == 0)
		r = mk_cluster_linked->node_table_restored(d);
	if (r == 0)
		r = mk_former_restored(d);
	if (r == 0 && (syncfs(fd) < 0 || unlink(path) < 0 || mk_sync_name(path) < 0))
		r = -MK_EIO;
	if (r < 0)
		mk_diag_add(d, "storage can't be filled from the backup %s", path);
	else
		mk_log(NULL, MK_NOTICE, "the rows of a backup are restored", "rows=%llu stanzas=%llu",
			(unsigned long long)sum.rows, (unsigned long long)sum.stanzas);
	close(fd);
	return r;
}

int mk_restore_fill(struct mk_diag *d)
{
	struct mk_backup_conf b = mk_restore_conf(mk_app.config->data_dir, "Bringing back what was stored");
	int r = mk_fill_settle(&b, d);

	if (r == 0 && restore.file >= 0)
		r = end_order(d);
	if (r < 0 || mk_takeover_is_due())
		return r;
	char *path = path_in_data(MK_BACKUP_FORMER);
	if ((r = take_pending(path, d)) == 0)
		r = fill_from(path, d);
	mk_free(path);
	return r;
}

void mk_restore_answer(const char *why_not)
{
	char *line = restore.answer;

	if (restore.answer_to < 0)
		return;
	if (why_not != NULL || line == NULL) {
		struct mk_buf b = { 0 };
		mk_buf_printf(&b, "the server does not start again: %s", why_not != NULL ? why_not : "");
		line = mk_ctl_restored(NULL, mk_buf_z(&b));
		mk_buf_free(&b);
	}
	/* Whoever waited may have gone. */
	size_t n = strlen(line);
	if (write(restore.answer_to, line, n) != (ssize_t)n || write(restore.answer_to, "\n", 1) != 1)
		mk_log(NULL, MK_NOTICE, "the client that asked for a restore is gone", NULL);
	close(restore.answer_to);
	restore.answer_to = -1;
	mk_free(line);
}
