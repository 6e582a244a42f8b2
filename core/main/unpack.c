/*
 * main/unpack.c - `meerkatd --unpack`: puts the files of a `backup --all` in their places
 *
 * It runs with the rights of whoever restores, since the server may not write its own configuration. It
 * deletes nothing: a file that is in the way gets the suffix SET_ASIDE.
 */
#include "main/unpack.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/backup_paths.h"
#include "store/backup_row.h"
#include "store/backup_tree.h"
#include "base/ban.h"

#define SET_ASIDE ".before-restore"
#define SECRET    "secret.key"

struct unpacking {
	struct mk_backup_sum sum;
	struct mk_diag *diag;
	struct mk_arena *arena;        /* of the current entry                  */
	char *config_dir;              /* of the backup's server                */
	char *other_data;              /* not NULL: the data folder of a server with another configuration */
	struct mk_paths config_files;  /* of the backup, in config_dir          */
	uint64_t written;
	/* The file that is being written, under the name `part`; fd -1: none. */
	int fd;
	const char *path, *part;
	struct timespec modified;
};

static int failed(struct unpacking *u, const char *path)
{
	mk_diag_add(u->diag, "%s: %s", path, strerror(errno));
	return -MK_EIO;
}

static char *folder_of(struct mk_arena *a, const char *path)
{
	size_t n = (size_t)(strrchr(path, '/') - path);

	return mk_arena_strndup(a, path, n > 0 ? n : 1);
}

static int make_parents(struct unpacking *u, const char *path)
{
	char *copy = mk_arena_strdup(u->arena, path);

	for (char *slash = copy; (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
		*slash = '\0';
		if (mkdir(copy, 0755) < 0 && errno != EEXIST)
			return failed(u, copy);
	}
	return 0;
}

/* An owner whom this machine does not know is replaced by the owner of the folder. */
static int set_owner(struct unpacking *u, int fd, const struct mk_backup_entry *e)
{
	const struct passwd *user = getpwnam(mk_arena_strndup(u->arena, e->user.p, e->user.n));
	const struct group *group = getgrnam(mk_arena_strndup(u->arena, e->group.p, e->group.n));
	bool is_same_server = u->other_data == NULL;
	struct stat folder;

	if (stat(folder_of(u->arena, u->path), &folder) < 0 ||
	    (geteuid() == 0 && fchown(fd, user != NULL && is_same_server ? user->pw_uid : folder.st_uid,
	                              group != NULL && is_same_server ? group->gr_gid : folder.st_gid) < 0) ||
	    fchmod(fd, e->mode & 0777) < 0)
		return failed(u, u->path);
	return 0;
}

static int make_folder(struct unpacking *u, const struct mk_backup_entry *e)
{
	int fd, r;

	if (mkdir(u->path, 0700) < 0)
		return errno == EEXIST ? 0 : failed(u, u->path);
	fd = open(u->path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return failed(u, u->path);
	r = set_owner(u, fd, e);
	close(fd);
	return r;
}

static bool has_same_contents(int fd, const char *path)
{
	int other = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	bool is_same = other >= 0;
	char a[65536], b[sizeof a];
	ssize_t n = 1;

	for (off_t at = 0; is_same && n > 0; at += n) {
		n = pread(fd, a, sizeof a, at);
		is_same = n >= 0 && pread(other, b, sizeof b, at) == n && memcmp(a, b, (size_t)n) == 0;
	}
	if (other >= 0)
		close(other);
	return is_same;
}

static int set_aside(struct unpacking *u, const char *path)
{
	const char *to = mk_arena_printf(u->arena, "%s" SET_ASIDE, path);

	for (unsigned k = 2; access(to, F_OK) == 0; k++)
		to = mk_arena_printf(u->arena, "%s" SET_ASIDE "-%u", path, k);
	if (rename(path, to) < 0)
		return failed(u, path);
	fprintf(stderr, "the present %s is now %s\n", path, to);
	return 0;
}

/* Elsewhere, a file belongs to the system or to another program, and is likely newer. */
static bool may_replace(const struct unpacking *u)
{
	return u->other_data == NULL &&
		(mk_path_is_within(u->path, u->config_dir) || mk_path_is_within(u->path, u->sum.data_dir));
}

static int finish_file(struct unpacking *u)
{
	const struct timespec times[2] = { u->modified, u->modified };
	bool exists, stays;
	int r = 0;

	if (u->fd < 0)
		return 0;
	exists = access(u->path, F_OK) == 0;
	stays = exists && has_same_contents(u->fd, u->path);
	if (exists && !stays && !may_replace(u)) {
		fprintf(stderr, "%s differs from the one in the backup, and stays as it is\n", u->path);
		stays = true;
	}
	if (exists && !stays)
		r = set_aside(u, u->path);
	if (r == 0 && !stays && (futimens(u->fd, times) < 0 || rename(u->part, u->path) < 0))
		r = failed(u, u->path);
	u->written += r == 0 && !stays;
	if (r == 0 && u->other_data == NULL && mk_path_is_within(u->path, u->config_dir) &&
	    !mk_path_is_within(u->path, u->sum.data_dir))
		mk_paths_add(&u->config_files, u->path);
	unlink(u->part);
	close(u->fd);
	u->fd = -1;
	return r;
}

static int begin_entry(struct unpacking *u, const struct mk_backup_entry *e)
{
	int r;

	mk_arena_free(&u->arena);
	u->arena = mk_arena_new();
	u->path = mk_arena_strndup(u->arena, e->path.p, e->path.n);
	if (u->other_data != NULL && !mk_path_is_within(u->path, u->sum.data_dir))
		return 0;
	if (u->other_data != NULL)
		u->path = mk_arena_printf(u->arena, "%s%s", u->other_data, u->path + strlen(u->sum.data_dir));
	if ((r = make_parents(u, u->path)) < 0 || S_ISDIR(e->mode))
		return r < 0 ? r : make_folder(u, e);
	u->part = mk_arena_printf(u->arena, "%s.restoring", u->path);
	u->modified = (struct timespec){ .tv_sec = (time_t)e->modified_s };
	unlink(u->part);
	u->fd = open(u->part, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	return u->fd >= 0 ? set_owner(u, u->fd, e) : failed(u, u->part);
}

static int take_entry(struct unpacking *u, struct mk_str piece)
{
	struct mk_backup_entry e;

	if (mk_backup_take_entry(piece, &e))
		return begin_entry(u, &e);
	mk_diag_add(u->diag, "the backup has changed while it was read");
	return -MK_EINVAL;
}

static int add_data(struct unpacking *u, struct mk_str piece)
{
	for (ssize_t n; u->fd >= 0 && piece.n > 0; piece.p += n, piece.n -= (size_t)n)
		if ((n = write(u->fd, piece.p, piece.n)) <= 0)
			return failed(u, u->part);
	return 0;
}

static int unpack_all(struct unpacking *u, int fd)
{
	struct mk_backup_in in;
	int r = mk_backup_open(&in, fd, u->diag), kind = 0;

	while (r == 0 && kind != MK_PIECE_END) {
		kind = mk_backup_next(&in, u->diag);
		struct mk_str piece = { in.piece.p, in.piece.n };
		r = kind < 0 ? kind : kind == MK_PIECE_DATA ? add_data(u, piece) : finish_file(u);
		if (r == 0 && kind == MK_PIECE_ENTRY)
			r = take_entry(u, piece);
	}
	mk_buf_free(&in.piece);
	return r;
}

/* A file in the data folder that only its owner, the server, can read. */
static int begin_own_file(struct unpacking *u, const char *name)
{
	char *path = mk_backup_path(u->sum.data_dir, name);
	int r = begin_entry(u, &(struct mk_backup_entry){ .path = mk_strz(path), .mode = S_IFREG | 0600,
		.user = MK_STR(""), .group = MK_STR(""), .modified_s = (uint64_t)u->sum.created_ms / 1000 });

	mk_free(path);
	return r;
}

/* Copies the backup without its files for the next start. A database that has outlived the machine keeps
 * its rows then, but needs secret.key, so that is written now. */
static int leave_rows(struct unpacking *u, int fd)
{
	struct mk_buf secret = { 0 };
	struct mk_backup_out out = { 0 };
	struct mk_backup_in in;
	int r = mk_backup_open(&in, fd, u->diag), kind = 0;

	if (r == 0 && (r = begin_own_file(u, MK_BACKUP_PENDING)) == 0)
		r = mk_backup_begin(&out, u->fd, true, u->diag);
	while (r == 0 && kind != MK_PIECE_END) {
		kind = mk_backup_next(&in, u->diag);
		if (kind < 0 || kind == MK_PIECE_ENTRY || kind == MK_PIECE_DATA) {
			r = kind < 0 ? kind : 0;
			continue;
		}
		if (kind == MK_PIECE_FILE && mk_streq(in.piece.p, SECRET))
			mk_buf_add(&secret, in.piece.p + sizeof SECRET, in.piece.n - sizeof SECRET);
		mk_buf_add(&out.piece, in.piece.p, in.piece.n);
		r = mk_backup_piece(&out, kind, u->diag);
	}
	if (r == 0 && (r = finish_file(u)) == 0 && secret.n != 0 && (r = begin_own_file(u, SECRET)) == 0 &&
	    (r = add_data(u, (struct mk_str){ secret.p, secret.n })) == 0)
		r = finish_file(u);
	mk_buf_free(&secret);
	mk_buf_free(&out.piece);
	mk_buf_free(&in.piece);
	return r;
}

/* What a new installation has put into conf.d would override the restored settings. */
static int set_aside_other_settings(struct unpacking *u)
{
	glob_t found = { 0 };
	int r = 0;

	glob(mk_arena_printf(u->arena, "%s/conf.d/*.yml", u->config_dir), 0, NULL, &found);
	for (size_t i = 0; r == 0 && i < found.gl_pathc; i++) {
		size_t k = 0;
		while (k < u->config_files.n && !mk_streq(u->config_files.v[k], found.gl_pathv[i]))
			k++;
		if (k == u->config_files.n)
			r = set_aside(u, found.gl_pathv[i]);
	}
	globfree(&found);
	return r;
}

static int find_other_data(struct unpacking *u, const char *config)
{
	char *path = mk_path_absolute(config);
	struct mk_config *c = NULL;
	int r = 0;

	if (!mk_streq(path, u->sum.config) && (r = mk_config_read(path, u->diag, &c)) == 0) {
		u->other_data = mk_path_absolute(c->data_dir);
		mk_config_free(&c);
		fprintf(stderr, "this server's configuration is %s, the backup's was %s: it keeps its own, "
			"and gets only the files of the data folder\n", path, u->sum.config);
	}
	mk_free(path);
	return r;
}

int mk_unpack(const char *file, const char *config, struct mk_diag *d)
{
	struct unpacking u = { .diag = d, .arena = mk_arena_new(), .fd = -1 };
	bool is_running = config != NULL && access(config, F_OK) == 0;
	int fd = mk_streq(file, "-") ? dup(STDIN_FILENO) : open(file, O_RDONLY | O_CLOEXEC);
	int r = fd >= 0 ? mk_backup_check(fd, &u.sum, d) : failed(&u, file);

	if (r == 0 && !u.sum.has_files) {
		mk_diag_add(d, "%s contains no files: it was made without --all", file);
		r = -MK_EINVAL;
	}
	if (r == 0 && config != NULL)
		r = find_other_data(&u, config);
	if (r == 0) {
		u.config_dir = mk_strdup(folder_of(u.arena, u.sum.config));
		umask(0022);
		r = unpack_all(&u, fd);
	}
	if (r == 0 && u.other_data == NULL)
		r = set_aside_other_settings(&u);
	if (r == 0 && !is_running)
		r = leave_rows(&u, fd);
	if (u.fd >= 0) {
		unlink(u.part);
		close(u.fd);
	}
	if (r == 0) {
		sync();
		fprintf(stderr, "files restored: %llu\n", (unsigned long long)u.written);
	}
	if (fd >= 0)
		close(fd);
	mk_paths_free(&u.config_files);
	mk_arena_free(&u.arena);
	mk_free(u.config_dir);
	mk_free(u.other_data);
	return r;
}
