/*
 * main/restart.c - the server begins anew with what a backup holds
 *
 * Storage can't be exchanged below a server that runs. So it stops in an orderly way, and the
 * program starts again as the same process, which the service manager sees as a reload. This
 * start fills storage before anything else uses it.
 *
 * Nothing is lost on the way: before, all that the server has is written to the file KEPT.
 * While that file is there, storage may be half filled; the next start brings it back. It is
 * removed when the backup is in storage as a whole. A disk that gets full meanwhile has ROOM,
 * which is given free for bringing back.
 */
#include "main/inside.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/cluster_ops.h"
#include "base/log.h"
#include "ctl/ctl.h"
#include "main/notify.h"
#include "store/backup.h"
#include "base/ban.h"

#define KEPT  "before-restore"         /* in the data folder                    */
#define ROOM  "before-restore.room"
#define ROOM_BYTES (32 << 20)
#define ORDER "MEERKAT_RESTORE"        /* "<backup> <connection> <why not>"     */

static struct {
	bool is_due;                   /* somebody asked for it                 */
	int file, answer_to;           /* his backup and his connection, or -1  */
	char *why_not;                 /* NULL: it can be done                  */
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

static int room_make(struct mk_diag *d)
{
	char *path = path_in_data(ROOM);
	int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	int e = fd >= 0 ? posix_fallocate(fd, 0, ROOM_BYTES) : errno;

	if (fd >= 0)
		close(fd);
	if (e != 0) {
		mk_diag_add(d, "%s needs room for %d MB: %s", path, ROOM_BYTES >> 20, strerror(e));
		unlink(path);
	}
	mk_free(path);
	return e != 0 ? -MK_EIO : 0;
}

static void remove_from_data(const char *name)
{
	char *path = path_in_data(name);

	unlink(path);
	mk_free(path);
}

int mk_app_restore(int file, int answer_to, struct mk_diag *d)
{
	struct order o = { file, answer_to, false };
	int r = file >= 0 ? room_make(d) : 0;

	if (r < 0 || (mk_main_call(take_order, &o) && o.is_taken))
		return r;
	mk_diag_add(d, "the server is stopping");
	return -MK_ECLOSED;
}

bool mk_restore_is_due(void) { return restore.is_due; }

/* The service manager waits for us. */
static bool tell_manager(void *arg, uint64_t rows)
{
	static mk_usec told;
	mk_usec now = mk_now_usec();
	char state[128];

	if (now - told < 5000000)
		return true;
	told = now;
	snprintf(state, sizeof state, "EXTEND_TIMEOUT_USEC=60000000\nSTATUS=%s: %llu rows",
		(const char *)arg, (unsigned long long)rows);
	mk_notify(state);
	return true;
}

static struct mk_backup_conf backup_conf(const char *what)
{
	return (struct mk_backup_conf){ .data_dir = mk_app.config->data_dir, .version = MK_VERSION,
		.go_on = tell_manager, .arg = (void *)(uintptr_t)what };
}

/* All that was written to the data folder is on the disk, names too. */
static int data_sync(void)
{
	int fd = open(mk_app.config->data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int r = fd >= 0 && syncfs(fd) == 0 ? 0 : -MK_EIO;

	if (fd >= 0)
		close(fd);
	return r;
}

static int keep(const char *path, const char *part, struct mk_diag *d)
{
	struct mk_backup_conf b = backup_conf("Keeping what is stored");
	struct mk_backup_sum sum;
	int fd = open(part, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
	int r = fd >= 0 ? mk_backup_write(fd, &b, &sum, d) : -MK_EIO;

	if (fd < 0 || close(fd) < 0 || (r == 0 && rename(part, path) < 0) ||
	    (r == 0 && data_sync() < 0)) {
		mk_diag_add(d, "%s: %s", path, strerror(errno));
		r = -MK_EIO;
	}
	if (r < 0) {
		unlink(part);
		unlink(path);
	}
	return r;
}

void mk_restore_keep(void)
{
	struct mk_diag d = { 0 };

	if (!restore.is_due || restore.file < 0)
		return;
	char *path = path_in_data(KEPT), *part = path_in_data(KEPT ".part");
	/* A node may have started since the command checked. */
	if (mk_cluster_linked->node_check_alone(mk_app.config, &d) < 0 || keep(path, part, &d) < 0) {
		restore.why_not = mk_strdup(mk_diag_text(&d));
		remove_from_data(ROOM);
	}
	mk_diag_fini(&d);
	mk_free(path);
	mk_free(part);
}

int mk_restore_begin_anew(char **argv)
{
	struct mk_buf b = { 0 };

	if (!restore.is_due)
		return 0;
	mk_buf_printf(&b, "%d %d %s", restore.file, restore.answer_to,
		restore.why_not != NULL ? restore.why_not : "");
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
	restore.answer_to = (int)strtol(end, &end, 10);
	if (*end == ' ' && end[1] != '\0')
		restore.why_not = mk_strdup(end + 1);
	if (restore.file >= 0)
		fcntl(restore.file, F_SETFD, FD_CLOEXEC);
	else
		restore.answer = mk_strdup("{\"ok\":true}");
	if (restore.answer_to >= 0)
		fcntl(restore.answer_to, F_SETFD, FD_CLOEXEC);
	unsetenv(ORDER);
}

static int fill(int fd, const char *what, struct mk_backup_sum *sum, struct mk_diag *d)
{
	struct mk_backup_conf b = backup_conf(what);
	int r = mk_backup_check(fd, sum, d);

	if (r == 0)
		r = mk_backup_restore(fd, &b, sum, d);
	if (r == 0)
		r = mk_cluster_linked->node_table_restored(d);
	if (r == 0 && data_sync() < 0) {
		mk_diag_add(d, "%s can't be synced", mk_app.config->data_dir);
		r = -MK_EIO;
	}
	return r;
}

/* What somebody ordered. */
static int restore_backup(void)
{
	struct mk_backup_sum sum;
	struct mk_diag d = { 0 };
	int r = restore.why_not != NULL ? -MK_EIO : fill(restore.file, "Restoring a backup", &sum, &d);

	if (restore.why_not != NULL)
		mk_diag_add(&d, "the present data can't be saved before the restore: %s", restore.why_not);
	if (r == 0)
		mk_log(NULL, MK_NOTICE, "a backup was restored", "rows=%llu stanzas=%llu",
			(unsigned long long)sum.rows, (unsigned long long)sum.stanzas);
	else
		mk_log(NULL, MK_ERROR, "a backup could not be restored",
			"reason=%s", mk_diag_text(&d));
	restore.answer = mk_ctl_restored(r == 0 ? &sum : NULL, mk_diag_text(&d));
	close(restore.file);
	restore.file = -1;
	mk_diag_fini(&d);
	return r;
}

/* What `meerkatctl restore` has left while no server ran. Under the name KEPT it survives an interruption. */
static int take_pending(const char *kept, struct mk_diag *d)
{
	char *path = path_in_data(MK_BACKUP_PENDING);
	const char *used = NULL;
	int r = 0;

	if (access(path, F_OK) == 0) {
		struct mk_store *st = mk_store_new();

		r = mk_backup_place(st, &used);
		mk_store_job_end(st);
		mk_store_free(&st);
		if (r == 0 && used != NULL)
			mk_log(NULL, MK_WARN, "storage is not empty, so it keeps its rows; "
				"restore --force replaces them with those of the backup", "table=%s", used);
		if (r < 0 || (used != NULL ? unlink(path) : rename(path, kept)) < 0) {
			mk_diag_add(d, "%s: %s", path, r < 0 ? "storage does not answer" : strerror(errno));
			r = -MK_EIO;
		} else if (used == NULL) {
			mk_log(NULL, MK_NOTICE, "the rows of a backup are restored", "file=%s", path);
		}
	}
	mk_free(path);
	return r;
}

int mk_restore_fill(struct mk_diag *d)
{
	char *path = path_in_data(KEPT);
	struct mk_backup_sum sum;
	int r = restore.file >= 0 ? restore_backup() : -MK_ENOENT;

	remove_from_data(ROOM);
	if (r < 0 && !mk_takeover_is_due() && take_pending(path, d) < 0) {
		mk_free(path);
		return -MK_EIO;
	}
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	if (r < 0 && fd >= 0) {
		r = fill(fd, "Bringing back what was stored", &sum, d);
		if (r < 0)
			mk_diag_add(d, "%s contains all data from before a restore that was "
				"interrupted; it can't be restored", path);
		else
			mk_log(NULL, MK_NOTICE, "the data from before a restore is back",
				"rows=%llu stanzas=%llu", (unsigned long long)sum.rows,
				(unsigned long long)sum.stanzas);
	} else if (fd < 0 && errno != ENOENT) {
		mk_diag_add(d, "%s: %s", path, strerror(errno));
		r = -MK_EIO;
	} else {
		r = 0;
	}
	if (fd >= 0)
		close(fd);
	if (r == 0)
		unlink(path);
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
