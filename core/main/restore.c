/*
 * main/restore.c - see restore.h
 */
#include "main/restore.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "conf/staged.h"
#include "ctl/ctl.h"
#include "main/inside.h"
#include "main/last_run.h"
#include "main/notify.h"
#include "restore/databases.h"
#include "restore/files.h"
#include "restore/fill.h"
#include "restore/lock.h"
#include "backup/paths.h"
#include "base/ban.h"

#define INSTALLED MK_SYSCONF_DIR "/meerkat.yml"
#define UPGRADE_WAIT_MS 60000          /* for the old process of an upgrade to end */

struct restore {
	struct mk_restore_options options;
	bool is_in_server;
	int backup;
	struct mk_backup_sum sum;
	struct mk_diag *diag, *said;
	struct mk_arena *arena;
	const char *conf_path, *data_dir;      /* of the restored server        */
	bool with_files, with_settings;
	struct mk_config *present, *staged;    /* NULL: unreadable, or not staged */
	struct mk_diag why_unreadable;
	struct mk_plan plan;
	bool changes_settings;
	bool defers_rows;              /* to the next start                     */
	bool is_switched;
	int locks[2], server;
};

/* ---- what an earlier restore has left -------------------------------------------------------- */

static bool keep_waiting(void)
{
	sigset_t pending;

	mk_notify_busy("Waiting for a restore");
	sigpending(&pending);
	return !sigismember(&pending, SIGTERM) && !sigismember(&pending, SIGINT);
}

static int recover(const char *start, const char *end, int64_t *label_out, struct mk_diag *d)
{
	struct mk_buf path = { 0 };

	mk_buf_printf(&path, "%s%s", start, end);
	int r = mk_plan_recover(mk_buf_z(&path), keep_waiting, label_out, d);
	mk_buf_free(&path);
	return r;
}

int mk_restore_recover_settings(const char *conf_path, struct mk_diag *d)
{
	return recover(conf_path, "." MK_BACKUP_PLAN, &(int64_t){ 0 }, d);
}

int mk_restore_recover_data(const char *data_dir, struct mk_diag *d)
{
	return recover(data_dir, "/" MK_BACKUP_PLAN, &(int64_t){ 0 }, d);
}

/* The same command has the same label. */
static int64_t label_of(const struct restore *x)
{
	return (x->sum.created_ms & INT64_MAX / 4) * 4 + (x->options.files_only ? 3 : x->with_files ? 2 : 1);
}

/* ---- which server ------------------------------------------------------------------------------ */

static bool is_same_file(const char *a, const char *b)
{
	struct stat x, y;

	return mk_streq(a, b) ||
		(stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino);
}

static const char *in_data(const struct restore *x, const char *data_dir, const char *name)
{
	return mk_arena_printf(x->arena, "%s/%s", data_dir, name);
}

static bool has_run(const struct restore *x, const char *data_dir)
{
	return access(in_data(x, data_dir, "secret.key"), F_OK) == 0 || errno != ENOENT;
}

static void add_lines(struct mk_diag *to, struct mk_diag *from)
{
	if (from->text.n != 0)
		mk_diag_add(to, "%.*s", (int)from->text.n - 1, from->text.p);
}

/* Without -c, the backup tells where its server was. That may be another one than the caller means. */
static int check_identity(const struct restore *x, const struct mk_config *c)
{
	const char *socket = x->options.socket;

	if (x->options.config != NULL || socket == NULL || c == NULL || !has_run(x, c->data_dir))
		return 0;
	char *named = mk_path_absolute(socket), *own = mk_path_absolute(c->control_socket);
	bool is_same = is_same_file(named, own);
	mk_free(named);
	mk_free(own);
	if (!is_same)
		mk_diag_add(x->diag, "no server is at %s, and %s is the configuration of another one; name "
			"the right one with -c", socket, x->conf_path);
	return is_same ? 0 : -MK_EINVAL;
}

static int find_server(struct restore *x)
{
	const struct mk_restore_options *o = &x->options;
	bool is_backups = x->sum.has_files && (!o->rows_only || o->socket != NULL);
	char *path = mk_path_absolute(o->config != NULL ? o->config : is_backups ? x->sum.config : INSTALLED);
	int64_t completed = 0;
	int r;

	x->conf_path = mk_arena_strdup(x->arena, path);
	mk_free(path);
	if (o->config == NULL && o->socket != NULL && !is_backups) {
		mk_diag_add(x->diag, "no server is at %s; name its configuration with -c", o->socket);
		return -MK_EINVAL;
	}
	x->with_files = x->sum.has_files && !o->rows_only;
	if ((r = recover(x->conf_path, "." MK_BACKUP_PLAN, &completed, x->diag)) < 0)
		return r;
	x->with_settings = x->with_files && is_same_file(x->conf_path, x->sum.config);
	r = mk_config_read(x->conf_path, x->with_settings ? NULL : x->diag, &x->present);
	if ((r < 0 && !x->with_settings) || (r = check_identity(x, x->present)) < 0)
		return r;
	x->data_dir = x->present != NULL ? x->present->data_dir : x->sum.data_dir;
	r = recover(x->data_dir, "/" MK_BACKUP_PLAN, &completed, x->diag);
	x->is_switched = completed == label_of(x);
	return r;
}

/* ---- the steps ----------------------------------------------------------------------------------- */

static struct mk_config *restored_config(const struct restore *x)
{
	return x->changes_settings ? x->staged : x->present;
}

static int run_job(struct restore *x, enum mk_restore_task task, struct mk_config *c, struct mk_diag *d)
{
	const struct mk_restore_job job = { .task = task, .config = c, .plan = &x->plan, .backup = x->backup,
		.has_staged_settings = c == x->staged, .is_in_server = x->is_in_server,
		.uploads = x->sum.has_files && !x->with_files ? &x->sum : NULL };

	if (c != NULL)
		return mk_restore_job_run(&job, d);
	add_lines(d, &x->why_unreadable);
	return -MK_EINVAL;
}

/* All nodes have the same paths, so another node's files would give this one its name, address and keys. */
static int check_node(const struct restore *x)
{
	const char *own = x->present->cluster.name;
	const char *saved = x->staged != NULL ? x->staged->cluster.name : NULL;

	if (own == NULL || saved == NULL || mk_streq(own, saved))
		return 0;
	mk_diag_add(x->diag, "this is node %s, but the backup has the settings and keys of node %s: restore "
		"it there, or add --rows-only; to turn this machine into that node, stop it and remove its "
		"section 'cluster' first", own, saved);
	return -MK_EINVAL;
}

static int stage_settings(struct restore *x)
{
	const char *path = mk_arena_printf(x->arena, "%s." MK_BACKUP_PLAN, x->conf_path);
	int r = mk_make_parents(NULL, path, x->diag);

	if (r < 0 || (r = mk_plan_begin(&x->plan, path, label_of(x), x->diag)) < 0)
		return r;
	mk_plan_share(&x->plan, x->data_dir);
	if ((r = mk_stage_files(&x->plan, x->backup, &x->sum, NULL, x->said, &x->changes_settings)) < 0)
		return r;
	mk_conf_staged_suffix = x->plan.suffix;
	mk_config_read(x->conf_path, &x->why_unreadable, &x->staged);
	mk_conf_staged_suffix = NULL;
	x->data_dir = x->staged != NULL ? x->staged->data_dir : x->sum.data_dir;
	mk_plan_share(&x->plan, x->data_dir);
	return x->present == NULL ? check_identity(x, x->staged) : check_node(x);
}

static int stage_data_folder(struct restore *x)
{
	const char *path = in_data(x, x->data_dir, MK_BACKUP_PLAN);
	int r = mk_offline_make_data_dir(x->present, x->diag);

	if (r < 0 || (r = mk_plan_begin(&x->plan, path, label_of(x), x->diag)) < 0)
		return r;
	mk_plan_share(&x->plan, x->data_dir);
	if (!x->with_files && x->sum.has_files)
		mk_compare_settings(x->backup, &x->sum, x->conf_path, x->said);
	if (!x->with_files)
		return 0;
	mk_diag_add(x->said, "this server's configuration is %s, the backup's was %s: it keeps its own, and "
		"gets only the files of the data folder", x->conf_path, x->sum.config);
	return mk_stage_files(&x->plan, x->backup, &x->sum, x->data_dir, x->said, &x->changes_settings);
}

/*
 * Without --force, no row may be lost, and no server may get other settings for its rows. A new machine has
 * neither. It gets the files even if its database has outlived the old machine, or needs other addresses.
 */
static int check_empty(struct restore *x)
{
	struct mk_config *c = restored_config(x);
	bool is_new = x->with_files && !has_run(x, x->data_dir);
	struct mk_diag why = { 0 };
	int r = 0;

	if (x->changes_settings && x->present != NULL) {
		r = run_job(x, MK_RESTORE_PROBE, x->present, &why);
		is_new |= r == 0;
		if (r != -MK_EEXIST && !has_run(x, x->present->data_dir))
			r = 0;
	}
	if (r == 0) {
		mk_diag_fini(&why);
		/* A node's database may be on the other nodes. */
		bool is_node = c != NULL && c->cluster.name != NULL;
		r = is_new && is_node ? -MK_EAGAIN : run_job(x, MK_RESTORE_PROBE, c, &why);
		x->defers_rows = r < 0 && is_new;
	}
	add_lines(x->defers_rows ? x->said : x->diag, &why);
	mk_diag_fini(&why);
	if (x->defers_rows)
		mk_diag_add(x->said, "only the files are restored now; the server's start restores the "
			"accounts and messages, if its storage is empty");
	else if (r < 0 && r != -MK_EEXIST)
		mk_diag_add(x->diag, "this server may have data: --force replaces it without reading it");
	return x->defers_rows ? 0 : r;
}

static int lock_data(struct restore *x)
{
	const struct mk_config *c = x->present != NULL ? x->present : x->staged;
	const char *socket = x->options.socket;

	if (socket == NULL && c != NULL)
		socket = c->control_socket;
	if (x->options.config != NULL && socket != NULL)
		x->server = mk_server_pause(socket);
	x->locks[0] = mk_data_lock(x->data_dir, x->server, x->is_in_server ? UPGRADE_WAIT_MS : 0, x->diag);
	if (x->locks[0] < 0)
		return x->locks[0];
	if (c == NULL || is_same_file(c->data_dir, x->data_dir) || access(c->data_dir, F_OK) < 0)
		return 0;
	x->locks[1] = mk_data_lock(c->data_dir, x->server, 0, x->diag);
	return x->locks[1] < 0 ? x->locks[1] : 0;
}

static int stage_rows(struct restore *x)
{
	int r = lock_data(x);

	if (r == 0)
		r = mk_stage_secret(&x->plan, x->backup, x->data_dir);
	/* A start would fill storage from this file and from MK_BACKUP_PENDING. */
	if (r == 0)
		r = mk_plan_add(&x->plan, MK_PLAN_REMOVE, in_data(x, x->data_dir, MK_BACKUP_FORMER), NULL);
	if (r == 0 && !x->defers_rows)
		r = run_job(x, MK_RESTORE_BUILD, restored_config(x), x->diag);
	if (r < 0)
		return r;
	if (x->defers_rows || (r == 1 && !x->is_in_server))
		return mk_stage_pending(&x->plan, x->backup, x->data_dir);
	return mk_plan_add(&x->plan, MK_PLAN_REMOVE, in_data(x, x->data_dir, MK_BACKUP_PENDING), NULL);
}

static int stage_and_switch(struct restore *x)
{
	const struct mk_restore_options *o = &x->options;
	int r = x->with_settings ? stage_settings(x) : stage_data_folder(x);

	if (r == 0 && !o->files_only && (r = mk_backup_check_space(x->data_dir, 0, x->diag)) == 0 &&
	    !o->is_forced)
		r = check_empty(x);
	if (r == 0 && o->is_dry_run)
		return x->defers_rows ? 0 : run_job(x, MK_RESTORE_CHECK, restored_config(x), x->diag);
	if (r == 0 && !o->files_only)
		r = stage_rows(x);
	/* The next start would take the restored settings for an accident. */
	if (r == 0 && x->with_settings)
		r = mk_plan_add(&x->plan, MK_PLAN_REMOVE, in_data(x, x->data_dir, MK_LAST_RUN_FILE), NULL);
	if (r == 0)
		r = mk_plan_commit(&x->plan, x->said);
	x->is_switched = r == 0;
	return r;
}

/* The server's start would do it too, but another node may start first. */
static int settle(struct restore *x)
{
	struct mk_config *c = NULL;

	if (x->defers_rows || x->options.files_only || !mk_fill_needs_settling(x->data_dir))
		return 0;
	int r = mk_config_read(x->conf_path, x->diag, &c);
	if (r == 0)
		r = run_job(x, MK_RESTORE_SETTLE, c, x->diag);
	mk_config_free(&c);
	return r;
}

static struct restore restore_new(int backup, struct mk_diag *said, struct mk_diag *d)
{
	return (struct restore){ .backup = backup, .diag = d, .said = said, .arena = mk_arena_new(),
		.plan.fd = -1, .locks = { -1, -1 }, .server = -1 };
}

/* A server that waits for the plan needs the data folder next. */
static void restore_end(struct restore *x)
{
	for (int k = 0; k < 2; k++)
		if (x->locks[k] >= 0)
			close(x->locks[k]);
	mk_plan_end(&x->plan);
	mk_config_free(&x->staged);
	mk_diag_fini(&x->why_unreadable);
	mk_arena_free(&x->arena);
}

int mk_restore_rows(int backup, struct mk_config *c, struct mk_backup_sum *sum_out, struct mk_diag *said,
	struct mk_diag *d)
{
	struct restore x = restore_new(backup, said, d);
	int r = mk_backup_check(backup, &x.sum, d);

	/* The command has checked that the server is empty, if it has to be. */
	x.is_in_server = x.options.is_forced = true;
	x.present = c;
	x.conf_path = c->path;
	x.data_dir = c->data_dir;
	if (r == 0 && (r = stage_and_switch(&x)) == 0)
		*sum_out = x.sum;
	restore_end(&x);
	return r;
}

int mk_restore_run(const struct mk_restore_options *o)
{
	struct mk_diag d = { 0 }, said = { 0 };
	int fd = mk_streq(o->file, "-") ? STDIN_FILENO : open(o->file, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		mk_diag_add(&d, "%s: %s", o->file, strerror(errno));
	struct restore x = restore_new(fd, &said, &d);
	int r = fd >= 0 ? mk_backup_check(fd, &x.sum, &d) : -MK_EIO;
	x.options = *o;
	umask(0022);
	signal(SIGPIPE, SIG_IGN);
	signal(SIGXFSZ, SIG_IGN);
	if (r == 0 && o->files_only && !x.sum.has_files) {
		mk_diag_add(&d, "%s contains no files: it was made without --all", o->file);
		r = -MK_EINVAL;
	}
	if (r == 0 && (r = find_server(&x)) == 0 && !x.is_switched)
		r = stage_and_switch(&x);
	if (r == 0 && x.is_switched && x.server < 0)
		r = settle(&x);
	restore_end(&x);
	mk_config_free(&x.present);
	if (x.server >= 0 && mk_server_await(x.server, &d) < 0)
		r = -MK_EIO;
	if (r < 0 && x.is_switched)
		mk_diag_add(&d, "the backup itself is restored");
	char *answer = mk_ctl_restored(r == 0 ? &x.sum : NULL, mk_diag_text(r == 0 ? &said : &d));
	puts(answer);
	mk_free(answer);
	mk_diag_fini(&said);
	mk_diag_fini(&d);
	return r < 0;
}
