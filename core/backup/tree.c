/*
 * backup/tree.c - see backup/tree.h
 */
#include "backup/tree.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meerkat/array.h>
#include <meerkat/hash.h>
#include <meerkat/io.h>
#include <meerkat/svc/node-data.h>

#include "backup/paths.h"
#include "backup/row.h"
#include "base/ban.h"

#define DATA_BYTES (1u << 20)
#define DEPTH_MAX  32                  /* ends a loop of symbolic links         */
#define NAME_BYTES 64

bool mk_backup_take_entry(struct mk_str piece, struct mk_backup_entry *out)
{
	char *text, *normal;
	bool ok;

	if (!mk_take_bytes(&piece, &out->path) || !mk_take_u32(&piece, &out->mode) ||
	    !mk_take_u64(&piece, &out->modified_s) || !mk_take_bytes(&piece, &out->user) ||
	    !mk_take_bytes(&piece, &out->group) || out->path.n < 2 || out->path.n >= PATH_MAX ||
	    ((out->mode & ~0777u) != S_IFREG && (out->mode & ~0777u) != S_IFDIR))
		return false;
	text = memcpy(mk_alloc(out->path.n + 1), out->path.p, out->path.n);
	normal = mk_path_absolute(text);
	ok = mk_str_eq(mk_strz(normal), out->path);
	mk_free(text);
	mk_free(normal);
	return ok;
}

struct walk {
	struct mk_backup_files more;   /* first, because add_file gets it       */
	struct mk_backup_out *out;
	const struct mk_backup_conf *conf;
	struct mk_backup_sum *sum;
	struct mk_diag *diag;
	/* Nearly all files have the owner of the one before. */
	struct stat last;
	char user[NAME_BYTES], group[NAME_BYTES];
	const char *data;
	struct stat of_data;
	/* Hashes of the added paths. Such a file may reach our folder before the walk does. */
	uint64_t *added;
	size_t n;
	int result;                    /* of add_file                           */
};

static int compare_hashes(const void *a, const void *b)
{
	return (*(const uint64_t *)a > *(const uint64_t *)b) - (*(const uint64_t *)a < *(const uint64_t *)b);
}

static bool is_added(const struct walk *w, const char *path)
{
	const uint64_t hash = mk_hash_str(mk_strz(path));

	return w->n != 0 && bsearch(&hash, w->added, w->n, sizeof hash, compare_hashes) != NULL;
}

static void find_owner(struct walk *w, const struct stat *st)
{
	struct passwd user, *u = NULL;
	struct group group, *g = NULL;
	char room[16384];

	if (w->last.st_mode != 0 && w->last.st_uid == st->st_uid && w->last.st_gid == st->st_gid)
		return;
	w->last = *st;
	getpwuid_r(st->st_uid, &user, room, sizeof room, &u);
	snprintf(w->user, sizeof w->user, "%s", u != NULL ? u->pw_name : "");
	getgrgid_r(st->st_gid, &group, room, sizeof room, &g);
	snprintf(w->group, sizeof w->group, "%s", g != NULL ? g->gr_name : "");
}

static int put_entry(struct walk *w, const char *path, const struct stat *st)
{
	struct mk_buf *b = &w->out->piece;

	find_owner(w, st);
	mk_put_bytes(b, mk_strz(path));
	mk_put_u32(b, st->st_mode & (S_IFMT | 0777));
	mk_put_u64(b, (uint64_t)st->st_mtime);
	mk_put_bytes(b, mk_strz(w->user));
	mk_put_bytes(b, mk_strz(w->group));
	return mk_backup_piece(w->out, MK_PIECE_ENTRY, w->diag);
}

/* What has vanished since its folder was read is no error: uploads expire at any time. */
static int unreadable(struct walk *w, const char *path)
{
	if (errno == ENOENT)
		return 0;
	mk_diag_add(w->diag, "%s can't be read: %s", path, strerror(errno));
	return -MK_EIO;
}

static int put_contents(struct walk *w, const char *path, int fd)
{
	struct mk_buf *b = &w->out->piece;
	int r = 0;

	for (ssize_t n; r == 0 && (n = read(fd, mk_buf_need(b, DATA_BYTES), DATA_BYTES)) != 0;) {
		if (n < 0)
			return unreadable(w, path);
		b->n = (size_t)n;
		r = mk_backup_piece(w->out, MK_PIECE_DATA, w->diag);
		if (r == 0 && !mk_backup_may_go_on(w->conf, w->sum->rows, w->diag))
			r = -MK_ECLOSED;
	}
	return r;
}

static int put_file(struct walk *w, const char *path, const struct stat *st)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY), r = 0;
	struct stat own;

	if (fd < 0)
		return unreadable(w, path);
	/* The backup that is being written may lie in one of the folders. */
	if (fstat(w->out->fd, &own) < 0 || own.st_dev != st->st_dev || own.st_ino != st->st_ino) {
		w->sum->files++;
		r = put_entry(w, path, st);
		if (r == 0)
			r = put_contents(w, path, fd);
	}
	close(fd);
	return r;
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX bounds it */
static int put_path(struct walk *w, const char *path, int depth)
{
	struct mk_buf below = { 0 };
	struct stat st;
	DIR *dir;
	int r;

	if (mk_backup_use_of(path) != 0)
		return 0;
	if (stat(path, &st) < 0)
		return unreadable(w, path);
	if (!S_ISDIR(st.st_mode))
		return S_ISREG(st.st_mode) && !is_added(w, path) ? put_file(w, path, &st) : 0;
	errno = ELOOP;
	dir = depth < DEPTH_MAX ? opendir(path) : NULL;
	if (dir == NULL)
		return unreadable(w, path);
	r = put_entry(w, path, &st);
	for (struct dirent *e; r == 0 && (e = readdir(dir)) != NULL;) {
		if (mk_streq(e->d_name, ".") || mk_streq(e->d_name, "..") ||
		    mk_streq(e->d_name, "lost+found"))
			continue;
		mk_buf_clear(&below);
		mk_buf_printf(&below, "%s/%s", path, e->d_name);
		r = put_path(w, mk_buf_z(&below), depth + 1);
	}
	closedir(dir);
	mk_buf_free(&below);
	return r;
}

/* A restore gives an owner only to the folders that it has an entry for. */
static int put_folders(struct walk *w, const char *folder, char *path)
{
	int r = 0;

	for (char *slash = path; r == 0 && (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
		struct stat st;

		*slash = '\0';
		if (mk_path_is_within(path, folder) || mk_path_is_within(path, w->data))
			r = put_entry(w, path, stat(path, &st) == 0 ? &st : &w->of_data);
	}
	return r;
}

static int add_file(const struct mk_backup_files *self, const char *folder, const char *name, int fd)
{
	struct walk *w = (struct walk *)self;
	char *top = mk_path_absolute(folder), *path = mk_path_absolute(name);
	struct stat st;
	int r = w->result;

	if (r == 0 && (fstat(fd, &st) < 0 || lseek(fd, 0, SEEK_SET) < 0)) {
		mk_diag_add(w->diag, "%s can't be read: %s", path, strerror(errno));
		r = -MK_EIO;
	}
	if (r == 0 && (r = put_folders(w, top, path)) == 0 && (r = put_entry(w, path, &st)) == 0)
		r = put_contents(w, path, fd);
	w->sum->files++;
	MK_PUSH(w->added, w->n) = mk_hash_str(mk_strz(path));
	mk_free(top);
	mk_free(path);
	return w->result = r;
}

int mk_backup_put_tree(struct mk_backup_out *o, const struct mk_backup_conf *c, struct mk_backup_sum *sum,
	struct mk_buf *lost, struct mk_diag *d)
{
	char *data = mk_path_absolute(c->data_dir);
	struct walk w = { .more = { sizeof w.more, add_file }, .out = o, .conf = c, .sum = sum, .diag = d,
		.data = data };
	int r = stat(data, &w.of_data) == 0 ? put_entry(&w, data, &w.of_data) : unreadable(&w, data);

	if (r == 0 && c->ask_plugins != NULL) {
		c->ask_plugins(c->arg, &w.more, lost);
		r = w.result;
	}
	if (w.n != 0)
		qsort(w.added, w.n, sizeof *w.added, compare_hashes);
	for (char *const *path = c->belong; r == 0 && *path != NULL; path++)
		r = put_path(&w, *path, 0);
	if (r == 0 && c->ask_plugins != NULL)
		c->ask_plugins(c->arg, NULL, lost);
	mk_free(w.added);
	mk_free(data);
	return r;
}

/* The file's name, if the piece is the entry of a file in such a folder. */
static struct mk_str name_below(struct mk_str piece, const char *tail)
{
	struct mk_backup_entry e;

	if (!mk_backup_take_entry(piece, &e) || !S_ISREG(e.mode))
		return MK_STR_NONE;
	const char *slash = memrchr(e.path.p, '/', e.path.n);
	const size_t n = strlen(tail), folder = (size_t)(slash - e.path.p);

	return folder > n && *(slash - n - 1) == '/' && memcmp(slash - n, tail, n) == 0
		? (struct mk_str){ slash + 1, e.path.n - folder - 1 } : MK_STR_NONE;
}

int mk_backup_extract(int fd, const char *tail, const char *to, struct mk_diag *d)
{
	struct mk_buf path = { 0 };
	struct mk_backup_in in;
	int r = mk_backup_open(&in, fd, d), kind = 0, file = -1;

	while (r == 0 && in.has_files && kind != MK_PIECE_END) {
		kind = mk_backup_next(&in, d);
		const struct mk_str piece = { in.piece.p, in.piece.n };
		const struct mk_str name = kind == MK_PIECE_ENTRY ? name_below(piece, tail) : MK_STR_NONE;

		if (kind != MK_PIECE_DATA && file >= 0) {
			close(file);
			file = -1;
		}
		if (name.n != 0) {
			mk_buf_clear(&path);
			mk_buf_printf(&path, "%s/%.*s", to, (int)name.n, name.p);
			file = open(mk_buf_z(&path), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
		}
		if (name.n != 0 ? file < 0
		    : file >= 0 && mk_write_fully(file, piece.p, piece.n, MK_NO_OFFSET) < 0) {
			mk_diag_add(d, "%s: %s", mk_buf_z(&path), strerror(errno));
			r = -MK_EIO;
		}
		r = kind < 0 ? kind : r;
	}
	if (file >= 0)
		close(file);
	mk_buf_free(&in.piece);
	mk_buf_free(&path);
	return r;
}
