/*
 * ctl/commands/backups.c - backups in the data folder, for callers that can't pass a file
 *
 * No command reads these files, so the secrets in them never leave by HTTP.
 */
#include "ctl/commands/commands.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/paths.h"
#include "base/ban.h"

#define BACKUPS_MAX 30
#define SUFFIX      ".backup"
#define UNFINISHED  "unfinished"

static const char *folder_path(struct mk_store *st)
{
	return mk_arena_printf(mk_store_arena(st), "%s/" MK_SAVED_BACKUPS, mk_server->config()->data_dir);
}

static int io_error(struct mk_cmd *c, const char *path)
{
	return mk_cmd_fail(c, errno == ENOENT ? -MK_ENOENT : -MK_EIO, "%s: %s", path, strerror(errno));
}

static bool is_backup_name(const char *name)
{
	return strchr(name, '/') == NULL && mk_streq(strrchr(name, '.'), SUFFIX);
}

static const char *next_backup(DIR *dir)
{
	for (const struct dirent *e; (e = readdir(dir)) != NULL; )
		if (is_backup_name(e->d_name))
			return e->d_name;
	return NULL;
}

/* The file gets its name when it is on disk. */
static int write_backup(struct mk_cmd *c, struct mk_store *st, const char *folder, int dir)
{
	int fd = openat(dir, UNFINISHED, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600), r;
	char stamp[32], name[64];

	if (fd < 0)
		return io_error(c, folder);
	mk_time_format(stamp, mk_wall_ms());
	for (char *colon = stamp; (colon = strchr(colon, ':')) != NULL; )
		*colon = '-';          /* scp and tar would see a host name     */
	r = mk_cmd_backup(c, st, fd);
	snprintf(name, sizeof name, "%s%s" SUFFIX, stamp, c->is_incomplete ? "-incomplete" : "");
	if ((r == 0 || c->is_incomplete) &&
	    (fsync(fd) < 0 || renameat(dir, UNFINISHED, dir, name) < 0 || fsync(dir) < 0)) {
		c->is_incomplete = false;
		r = io_error(c, folder);
	}
	if (c->is_incomplete)
		mk_buf_printf(&c->error, "; it is in %s/%s", folder, name);
	else if (r == 0)
		mk_cmd_str(c, "name", name);
	else
		unlinkat(dir, UNFINISHED, 0);
	close(fd);
	return r;
}

static const struct mk_arg args_create[] = {
	{ "all", MK_ARG_FLAG, true, "include the configuration, certificates, secrets and uploads" }, { 0 }
};
COMMAND(backups_create, "backups create", "POST /backups",
	"Writes a backup into " MK_SAVED_BACKUPS "/ in this node's data folder. Copy it to another machine.",
	args_create,
	.result = "name, created, server, tables:int, rows:int, stanzas:int, files:int, bytes:int, "
		"one_moment:bool, left_out:list, lost:list")
{
	const char *folder = folder_path(st);
	DIR *dir = mkdir(folder, 0700) == 0 || errno == EEXIST ? opendir(folder) : NULL;
	int n = 0, r;

	UNUSED;
	if (dir == NULL)
		return io_error(c, folder);
	while (next_backup(dir) != NULL)
		n++;
	if (n >= BACKUPS_MAX)
		r = mk_cmd_fail(c, -MK_ELIMIT, "%s has %d backups; remove one first", folder, n);
	else if (flock(dirfd(dir), LOCK_EX | LOCK_NB) < 0)
		r = mk_cmd_fail(c, -MK_ECONFLICT, "another backup is being made");
	else
		r = write_backup(c, st, folder, dirfd(dir));
	closedir(dir);
	return r;
}

COMMAND_AT(MK_CMD_ALL, backups_list, "backups list", "GET /backups",
	"Lists the files that `backups create` has written.", NULL, NULL,
	.result = "[name, created, bytes:int, folder]")
{
	const char *folder = folder_path(st);
	DIR *dir = opendir(folder);

	UNUSED;
	if (dir == NULL)
		return errno == ENOENT ? 0 : io_error(c, folder);
	for (const char *name; (name = next_backup(dir)) != NULL; ) {
		struct stat file;
		char stamp[32];

		if (fstatat(dirfd(dir), name, &file, 0) < 0 || !mk_cmd_row_sorted(c, name, INT32_MAX))
			continue;
		mk_time_format(stamp, (int64_t)file.st_mtime * 1000);
		mk_cmd_str(c, "name", name);
		mk_cmd_str(c, "created", stamp);
		mk_cmd_int(c, "bytes", file.st_size);
		mk_cmd_str(c, "folder", folder);
	}
	closedir(dir);
	return 0;
}

static const struct mk_arg args_remove[] = {
	{ "name", MK_ARG_TEXT, false, "as `backups list` shows it" }, { 0 }
};
COMMAND_AT(MK_CMD_ALL, backups_remove, "backups remove", "DELETE /backups/{name}",
	"Deletes a file that `backups create` has written, on whichever node has it.", args_remove, NULL,
	.result = "removed:int")
{
	const char *name = mk_cmd_arg(c, "name");
	const char *path = mk_arena_printf(mk_store_arena(st), "%s/%s", folder_path(st), name);
	bool is_removed;

	UNUSED;
	if (!is_backup_name(name))
		return mk_cmd_fail(c, -MK_EINVAL, "expected a name that `backups list` shows");
	is_removed = unlink(path) == 0;
	if (!is_removed && errno != ENOENT)
		return io_error(c, path);
	mk_cmd_int(c, "removed", is_removed);
	return 0;
}

const struct mk_command *const mk_commands_backups[] = {
	&command_backups_create, &command_backups_list, &command_backups_remove, NULL
};
