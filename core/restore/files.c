/*
 * restore/files.c - see files.h
 *
 * It runs with the rights of whoever restores, since the server may not write its own configuration. It
 * deletes nothing: a file that is in the way gets the suffix MK_SET_ASIDE.
 */
#include "restore/files.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meerkat/io.h>

#include "conf/fill.h"
#include "restore/databases.h"
#include "backup/paths.h"
#include "backup/row.h"
#include "backup/tree.h"
#include "base/ban.h"

#define DIFFERS "%s differs from the one in the backup, and stays as it is"

struct unpacking {
	struct mk_plan *plan;
	const struct mk_backup_sum *sum;
	struct mk_diag *said;
	struct mk_arena *arena;        /* of the current entry                  */
	char *config_dir;              /* of the backup's server                */
	const char *other_data;        /* not NULL: the data folder of a server with another configuration */
	const struct mk_config *uploads_for;   /* not NULL: such a server, which gets only uploads */
	struct mk_buf config_files;    /* of the backup, each between two NULs */
	bool changes_settings;
	/* The file that is being written, under the name `part`; fd -1: none. */
	int fd;
	const char *path, *part;
	/* Or the present file, with which the backup's is only compared. */
	int given;
	bool differs;
	struct timespec modified;
};

static int failed(struct unpacking *u, const char *path)
{
	mk_diag_add(u->plan->diag, "%s: %s", path, strerror(errno));
	return -MK_EIO;
}

int mk_make_parents(struct mk_plan *p, const char *path, struct mk_diag *d)
{
	char *copy = mk_strdup(path);
	int r = 0;

	for (char *slash = copy; r == 0 && (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
		*slash = '\0';
		if (access(copy, F_OK) == 0)
			continue;
		r = p != NULL ? mk_plan_add(p, MK_PLAN_NEW_FOLDER, copy, NULL) : 0;
		if (r == 0 && mkdir(copy, 0755) < 0) {
			mk_diag_add(d, "%s: %s", copy, strerror(errno));
			r = -MK_EIO;
		}
	}
	mk_free(copy);
	return r;
}

static bool is_in_data(const struct unpacking *u)
{
	return u->other_data != NULL ||
		(mk_path_is_within(u->path, u->sum->data_dir) && !mk_streq(u->path, u->sum->data_dir));
}

/* The data folder tells who runs the server here. Elsewhere, an owner whom this machine does not know is
 * replaced by the owner of the present file, or of the folder. */
static int set_owner(struct unpacking *u, int fd, const struct mk_backup_entry *e)
{
	const struct passwd *user = getpwnam(mk_arena_strndup(u->arena, e->user.p, e->user.n));
	const struct group *group = getgrnam(mk_arena_strndup(u->arena, e->group.p, e->group.n));
	bool by_name = !is_in_data(u);
	struct stat like;
	bool has_file = by_name && S_ISREG(e->mode) && stat(u->path, &like) == 0;

	if ((!has_file && stat(mk_folder_of(u->path, u->arena), &like) < 0) ||
	    (geteuid() == 0 && fchown(fd, user != NULL && by_name ? user->pw_uid : like.st_uid,
	                              group != NULL && by_name ? group->gr_gid : like.st_gid) < 0) ||
	    fchmod(fd, e->mode & 0777) < 0)
		return failed(u, u->path);
	return 0;
}

/* A data folder that root has made or mounted, and no server has used. */
static bool lacks_owner(const struct unpacking *u)
{
	struct stat st;

	return geteuid() == 0 && u->other_data == NULL && mk_streq(u->path, u->sum->data_dir) &&
		lstat(u->path, &st) == 0 && S_ISDIR(st.st_mode) && st.st_uid == 0 &&
		access(mk_arena_printf(u->arena, "%s/journal", u->path), F_OK) < 0;
}

/* An empty folder changes nothing for the old state, so it gets its final name at once. */
static int make_folder(struct unpacking *u, const struct mk_backup_entry *e)
{
	bool exists = access(u->path, F_OK) == 0;
	int fd, r = exists ? 0 : mk_plan_add(u->plan, MK_PLAN_NEW_FOLDER, u->path, NULL);

	if (r < 0 || (exists && !lacks_owner(u)))
		return r;
	if (!exists && mkdir(u->path, 0700) < 0)
		return failed(u, u->path);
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

static const char *free_name(struct unpacking *u, const char *path)
{
	const char *to = mk_arena_printf(u->arena, "%s" MK_SET_ASIDE, path);

	for (unsigned k = 2; access(to, F_OK) == 0; k++)
		to = mk_arena_printf(u->arena, "%s" MK_SET_ASIDE "-%u", path, k);
	return to;
}

/* Elsewhere, a file belongs to the system or to another program, and is likely newer. */
static bool may_replace(const struct unpacking *u)
{
	return u->other_data == NULL &&
		(mk_path_is_within(u->path, u->config_dir) || mk_path_is_within(u->path, u->sum->data_dir));
}

/*
 * Whether the file is given from outside: it is on a read-only mount, or it can't be written by a server that
 * keeps its configuration in its data folder. A container has both.
 */
static bool is_given(struct unpacking *u)
{
	const char *folder = u->path;

	if (u->other_data != NULL || may_replace(u) || mk_path_is_within(u->sum->data_dir, u->path))
		return false;
	do
		folder = mk_folder_of(folder, u->arena);
	while (access(folder, F_OK) < 0 && errno == ENOENT);
	return access(folder, W_OK) < 0 &&
		(errno == EROFS || mk_path_is_within(u->config_dir, u->sum->data_dir));
}

static void begin_comparison(struct unpacking *u)
{
	u->differs = false;
	u->given = open(u->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (u->given < 0)
		mk_diag_add(u->said, "%s is not restored, because it can't be written here", u->path);
}

static void compare(struct unpacking *u, struct mk_str piece)
{
	char block[16384];

	for (size_t at = 0, n; !u->differs && at < piece.n; at += n) {
		n = piece.n - at < sizeof block ? piece.n - at : sizeof block;
		u->differs = read(u->given, block, n) != (ssize_t)n || memcmp(block, piece.p + at, n) != 0;
	}
}

static void end_comparison(struct unpacking *u)
{
	if (u->differs || read(u->given, &(char){ 0 }, 1) != 0)
		mk_diag_add(u->said, DIFFERS, u->path);
	close(u->given);
	u->given = -1;
}

static int finish_file(struct unpacking *u)
{
	const struct timespec times[2] = { u->modified, u->modified };
	bool exists, stays;
	int r = 0;

	if (u->given >= 0)
		end_comparison(u);
	if (u->fd < 0)
		return 0;
	exists = access(u->path, F_OK) == 0;
	stays = exists && has_same_contents(u->fd, u->path);
	if (exists && !stays && !may_replace(u)) {
		mk_diag_add(u->said, DIFFERS, u->path);
		stays = true;
	}
	if (stays ? unlink(u->part) < 0 : futimens(u->fd, times) < 0)
		r = failed(u, u->part);
	else if (!stays)
		r = mk_plan_add(u->plan, MK_PLAN_REPLACE, u->path, free_name(u, u->path));
	if (u->other_data == NULL && (!is_in_data(u) || mk_path_is_within(u->config_dir, u->sum->data_dir))) {
		mk_buf_add(&u->config_files, u->path, strlen(u->path) + 1);
		u->changes_settings |= !stays;
	}
	close(u->fd);
	u->fd = -1;
	return r;
}

static int begin_file(struct unpacking *u, const struct mk_backup_entry *e)
{
	int r = mk_plan_add(u->plan, MK_PLAN_SCRATCH, u->path, NULL);

	if (r < 0)
		return r;
	u->part = mk_plan_staged(u->plan, u->path, u->arena);
	u->modified = (struct timespec){ .tv_sec = (time_t)e->modified_s };
	u->fd = open(u->part, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	return u->fd >= 0 ? set_owner(u, u->fd, e) : failed(u, u->part);
}

/* The place of a path of the backup's data folder in other_data. NULL for other paths. */
static const char *in_other_data(const struct unpacking *u, const char *path)
{
	return mk_path_is_within(path, u->sum->data_dir)
		? mk_arena_printf(u->arena, "%s%s", u->other_data, path + strlen(u->sum->data_dir)) : NULL;
}

/* NULL if the host type takes no uploads. */
static const char *upload_root_of(const struct unpacking *u, const struct mk_config_type *t)
{
	for (const struct mk_config_plugin *p = t->plugins; p < t->plugins + t->plugin_count; p++) {
		if (!mk_streq(p->name, "upload"))
			continue;
		const struct mk_node *dir = mk_node_get(p->node, "dir");
		char *absolute = mk_path_absolute(dir != NULL && dir->kind == MK_NODE_SCALAR
			? mk_conf_path(dir, dir->text, u->arena)
			: mk_arena_printf(u->arena, "%s/upload", u->other_data));
		const char *root = mk_arena_strdup(u->arena, absolute);

		mk_free(absolute);
		return root;
	}
	return NULL;
}

/* The settings lack the host type of a domain that was added at run time, so its former folder decides. */
static const char *choose_upload_root(const struct unpacking *u, const char *domain, const char *former)
{
	const struct mk_config *c = u->uploads_for;
	const struct mk_config_domain *named = mk_config_domain(c, domain);
	const char *moved = in_other_data(u, former), *chosen = NULL;

	for (const struct mk_config_type *t = c->types; t < c->types + c->type_count; t++) {
		const bool may_have = named == NULL || mk_streq(named->type, t->name);
		const char *root = may_have ? upload_root_of(u, t) : NULL;

		if (root != NULL && (chosen == NULL || mk_streq(root, former) || mk_streq(root, moved)))
			chosen = root;
	}
	return chosen;
}

static bool has_hex_name(const char *path, size_t digits)
{
	const char *name = strrchr(path, '/') + 1;

	return strlen(name) == digits && strspn(name, "0123456789abcdef") == digits;
}

/* No backup marks its uploads. They are at ROOT/DOMAIN/HASH OF THE USER/NUMBER (plugins/upload/store.c). */
static int begin_upload(struct unpacking *u, const struct mk_backup_entry *e)
{
	const char *of_user = mk_folder_of(u->path, u->arena), *of_domain = mk_folder_of(of_user, u->arena);
	const char *below = u->path + (strrchr(of_domain, '/') - of_domain);

	if (!S_ISREG(e->mode) || !has_hex_name(u->path, 16) || !has_hex_name(of_user, 32))
		return 0;
	const char *root = choose_upload_root(u, strrchr(of_domain, '/') + 1,
		mk_folder_of(of_domain, u->arena));
	if (root == NULL)
		return 0;
	const char *path = mk_arena_printf(u->arena, "%s%s", root, below);
	if (access(path, F_OK) == 0 || access(mk_plan_staged(u->plan, path, u->arena), F_OK) == 0)
		return 0;
	of_user = mk_folder_of(path, u->arena);
	const char *const folders[] = { root, mk_folder_of(of_user, u->arena), of_user };
	for (size_t k = 0; k < sizeof folders / sizeof *folders; k++) {
		u->path = folders[k];
		int r = make_folder(u, &(struct mk_backup_entry){ .user = e->user, .group = e->group,
			.mode = S_IFDIR | 0750 });
		if (r < 0)
			return r;
	}
	u->path = path;
	return begin_file(u, e);
}

static int begin_entry(struct unpacking *u, const struct mk_backup_entry *e)
{
	int r;

	mk_arena_free(&u->arena);
	u->arena = mk_arena_new();
	u->path = mk_arena_strndup(u->arena, e->path.p, e->path.n);
	if (u->uploads_for != NULL)
		return begin_upload(u, e);
	if (u->other_data != NULL && (u->path = in_other_data(u, u->path)) == NULL)
		return 0;
	if (is_given(u)) {
		if (!S_ISDIR(e->mode))
			begin_comparison(u);
		return 0;
	}
	if ((r = mk_make_parents(u->plan, u->path, u->plan->diag)) < 0)
		return r;
	return S_ISDIR(e->mode) ? make_folder(u, e) : begin_file(u, e);
}

static int take_entry(struct unpacking *u, struct mk_str piece)
{
	struct mk_backup_entry e;

	if (mk_backup_take_entry(piece, &e))
		return begin_entry(u, &e);
	mk_diag_add(u->plan->diag, "the backup has changed while it was read");
	return -MK_EINVAL;
}

static int add_data(struct unpacking *u, struct mk_str piece)
{
	if (u->given >= 0)
		compare(u, piece);
	if (u->fd >= 0 && mk_write_fully(u->fd, piece.p, piece.n, MK_NO_OFFSET) < 0)
		return failed(u, u->part);
	return 0;
}

static int unpack_all(struct unpacking *u, int fd)
{
	struct mk_backup_in in;
	int r = mk_backup_open(&in, fd, u->plan->diag), kind = 0;

	while (r == 0 && kind != MK_PIECE_END) {
		kind = mk_backup_next(&in, u->plan->diag);
		struct mk_str piece = { in.piece.p, in.piece.n };
		r = kind < 0 ? kind : kind == MK_PIECE_DATA ? add_data(u, piece) : finish_file(u);
		if (r == 0 && kind == MK_PIECE_ENTRY)
			r = take_entry(u, piece);
	}
	mk_buf_free(&in.piece);
	return r;
}

/* Newer files in conf.d would override the restored settings. */
static int set_aside_other_settings(struct unpacking *u)
{
	struct mk_buf entry = { 0 };
	glob_t found = { 0 };
	int r = 0;

	glob(mk_arena_printf(u->arena, "%s/conf.d/*.yml", u->config_dir), 0, NULL, &found);
	for (size_t i = 0; r == 0 && i < found.gl_pathc; i++) {
		const char *path = found.gl_pathv[i];

		mk_buf_clear(&entry);
		mk_buf_add(&entry, "", 1);
		mk_buf_add(&entry, path, strlen(path) + 1);
		if (memmem(u->config_files.p, u->config_files.n, entry.p, entry.n) == NULL) {
			r = mk_plan_add(u->plan, MK_PLAN_REMOVE, path, free_name(u, path));
			u->changes_settings = true;
		}
	}
	mk_buf_free(&entry);
	globfree(&found);
	return r;
}

int mk_stage_files(struct mk_plan *p, int backup, const struct mk_backup_sum *sum, const char *other_data,
	struct mk_diag *said, bool *changes_settings_out)
{
	struct unpacking u = { .plan = p, .sum = sum, .said = said, .other_data = other_data,
		.arena = mk_arena_new(), .fd = -1, .given = -1 };

	u.config_dir = mk_strdup(mk_folder_of(sum->config, u.arena));
	mk_buf_add(&u.config_files, "", 1);
	int r = unpack_all(&u, backup);
	if (r == 0 && other_data == NULL)
		r = set_aside_other_settings(&u);
	if (r == 0)
		*changes_settings_out = u.changes_settings;
	if (u.fd >= 0)
		close(u.fd);
	if (u.given >= 0)
		close(u.given);
	mk_buf_free(&u.config_files);
	mk_arena_free(&u.arena);
	mk_free(u.config_dir);
	return r;
}

int mk_stage_uploads(struct mk_plan *p, int backup, const struct mk_backup_sum *sum,
	const struct mk_config *c)
{
	struct unpacking u = { .plan = p, .sum = sum, .other_data = c->data_dir, .uploads_for = c,
		.arena = mk_arena_new(), .fd = -1, .given = -1 };
	int r = unpack_all(&u, backup);

	if (u.fd >= 0)
		close(u.fd);
	mk_arena_free(&u.arena);
	return r;
}

/* The main file or one in conf.d, relative to their folder; otherwise NULL. Each node has its own
 * cluster.yml. */
static const char *settings_name(const struct unpacking *u, const char *path)
{
	if (!mk_path_is_within(path, u->config_dir) || mk_streq(path, u->config_dir))
		return NULL;
	const char *name = path + strlen(u->config_dir) + 1;

	return mk_streq(path, u->sum->config) ||
		(fnmatch("conf.d/*.yml", name, FNM_PATHNAME) == 0 && !mk_streq(name, "conf.d/cluster.yml"))
		? name : NULL;
}

void mk_compare_settings(int backup, const struct mk_backup_sum *sum, const char *conf_path,
	struct mk_diag *said)
{
	struct unpacking u = { .sum = sum, .arena = mk_arena_new(), .given = -1 };
	struct mk_diag unread = { 0 };
	struct mk_buf names = { 0 };
	struct mk_backup_entry e;
	struct mk_backup_in in;
	const char *name = NULL;

	u.config_dir = mk_strdup(mk_folder_of(sum->config, u.arena));
	for (int kind = mk_backup_open(&in, backup, &unread); kind >= 0 && kind != MK_PIECE_END;) {
		kind = mk_backup_next(&in, &unread);
		const struct mk_str piece = { in.piece.p, in.piece.n };

		if (kind == MK_PIECE_DATA) {
			if (name != NULL)
				compare(&u, piece);
			continue;
		}
		if (name != NULL && (u.differs || read(u.given, &(char){ 0 }, 1) != 0))
			mk_buf_printf(&names, "%s%s (%s)", names.n != 0 ? ", " : "", name,
				u.given < 0 ? "missing here" : "differs");
		if (u.given >= 0)
			close(u.given);
		mk_arena_free(&u.arena);
		u = (struct unpacking){ .sum = sum, .config_dir = u.config_dir, .arena = mk_arena_new(),
			.given = -1 };
		name = kind == MK_PIECE_ENTRY && mk_backup_take_entry(piece, &e) && S_ISREG(e.mode)
			? settings_name(&u, mk_arena_strndup(u.arena, e.path.p, e.path.n)) : NULL;
		if (name != NULL)
			u.given = open(strchr(name, '/') == NULL ? conf_path : mk_arena_printf(u.arena,
				"%s/%s", mk_folder_of(conf_path, u.arena), name), O_RDONLY | O_CLOEXEC);
	}
	if (names.n != 0)
		mk_diag_add(said, "the backup's server had other settings, and so perhaps other plugins and "
			"ports. --rows-only has not restored them: %s", mk_buf_z(&names));
	mk_buf_free(&names);
	mk_buf_free(&in.piece);
	mk_diag_fini(&unread);
	mk_arena_free(&u.arena);
	mk_free(u.config_dir);
}

int mk_stage_pending(struct mk_plan *p, int backup, const char *data_dir)
{
	char *path = mk_backup_path(data_dir, MK_BACKUP_PENDING);
	struct mk_backup_out out = { 0 };
	struct mk_backup_in in;
	int fd = mk_stage_private(p, path, NULL), kind = 0;

	mk_free(path);
	if (fd < 0)
		return fd;
	int r = mk_backup_open(&in, backup, p->diag);
	if (r == 0)
		r = mk_backup_begin(&out, fd, in.has_files, p->diag);
	while (r == 0 && kind != MK_PIECE_END) {
		kind = mk_backup_next(&in, p->diag);
		if (kind < 0 || kind == MK_PIECE_ENTRY || kind == MK_PIECE_DATA) {
			r = kind < 0 ? kind : 0;
			continue;
		}
		mk_buf_add(&out.piece, in.piece.p, in.piece.n);
		r = mk_backup_piece(&out, kind, p->diag);
	}
	close(fd);
	mk_buf_free(&out.piece);
	mk_buf_free(&in.piece);
	return r;
}
