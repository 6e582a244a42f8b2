/*
 * restore/plan.c - see plan.h
 *
 * The file has pairs of texts, each ended by NUL. The first pair is the suffix and the label. Each other one
 * is a step's letter with its path, and the name for setting aside. A removal stages an empty file.
 */
#include "restore/plan.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <poll.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meerkat/conf.h>
#include <meerkat/io.h>

#include "base/arena.h"
#include "base/ban.h"

#define SUFFIX ".restoring-"
#define DEVICES_MAX 16                 /* further file systems are synced more than once */

static int failed(const struct mk_plan *p, const char *path)
{
	mk_diag_add(p->diag, "%s: %s", path, strerror(errno));
	return -MK_EIO;
}

/* An error counts as "exists", so that the next call reports it. */
static bool is_missing(const char *path)
{
	struct stat st;

	return lstat(path, &st) < 0 && (errno == ENOENT || errno == ENOTDIR);
}

static int remove_one(const char *path, const struct stat *, int, struct FTW *)
{
	return remove(path);
}

static int remove_tree(const char *path)
{
	return is_missing(path) ? 0 : nftw(path, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

char *mk_folder_of(const char *path, struct mk_arena *a)
{
	size_t n = (size_t)(strrchr(path, '/') - path);

	return mk_arena_strndup(a, path, n > 0 ? n : 1);
}

static bool is_mount_point(const char *path, const char *folder)
{
	struct stat own, above;
#ifdef STATX_ATTR_MOUNT_ROOT
	struct statx x;

	if (statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, 0, &x) == 0 &&
	    (x.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT))
		return (x.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
#endif
	return lstat(path, &own) == 0 && S_ISDIR(own.st_mode) && stat(folder, &above) == 0 &&
		own.st_dev != above.st_dev;
}

bool mk_plan_can_replace(const char *path)
{
	struct mk_arena *a = mk_arena_new();
	const char *folder = mk_folder_of(path, a);
	bool can = access(folder, W_OK) == 0 && !is_mount_point(path, folder);

	mk_arena_free(&a);
	return can;
}

const char *mk_plan_staged(const struct mk_plan *p, const char *path, struct mk_arena *a)
{
	return mk_arena_printf(a, "%s%s", path, p->suffix);
}

/* ---- walking over the steps ---------------------------------------------------------------- */

struct walk {
	struct mk_plan *plan;
	struct mk_diag *said;
	int64_t label;
	bool has_changed;
	dev_t synced[DEVICES_MAX];
	unsigned synced_count;
	/* of the current step */
	struct mk_arena *arena;
	int step;
	const char *path, *staged, *aside;
};

static bool read_text(FILE *f, char **text, size_t *cap)
{
	ssize_t n = getdelim(text, cap, '\0', f);

	return n > 0 && (*text)[n - 1] == '\0';
}

static int each_step(struct walk *w, int (*fn)(struct walk *w))
{
	struct mk_plan *p = w->plan;
	FILE *f = lseek(p->fd, 0, SEEK_SET) == 0 ? fdopen(fcntl(p->fd, F_DUPFD_CLOEXEC, 3), "r") : NULL;
	char *first = NULL, *second = NULL;
	size_t first_cap = 0, second_cap = 0;
	bool has_head = false;
	int r = 0;

	if (f == NULL)
		return failed(p, p->path);
	w->synced_count = 0;
	while (r == 0 && read_text(f, &first, &first_cap) && read_text(f, &second, &second_cap)) {
		if (!has_head && strncmp(first, SUFFIX, strlen(SUFFIX)) == 0) {
			snprintf(p->suffix, sizeof p->suffix, "%s", first);
			w->label = strtoll(second, NULL, 10);
			has_head = true;
		} else if (has_head && first[0] != '\0' && first[1] == '/') {
			w->arena = mk_arena_new();
			w->step = (unsigned char)first[0];
			w->path = first + 1;
			w->staged = mk_plan_staged(p, w->path, w->arena);
			w->aside = *second != '\0' ? second : NULL;
			r = fn(w);
			mk_arena_free(&w->arena);
		} else {
			mk_diag_add(p->diag, "%s is damaged; delete it", p->path);
			r = -MK_EINVAL;
		}
	}
	if (r == 0 && ferror(f))
		r = failed(p, p->path);
	free(first);
	free(second);
	fclose(f);
	return r;
}

/* One call for each file system, since there may be a million uploads. */
static int sync_step(struct walk *w)
{
	const char *folder = mk_folder_of(w->path, w->arena);
	struct stat st;

	if (stat(folder, &st) < 0)
		return errno == ENOENT ? 0 : failed(w->plan, folder);
	for (unsigned k = 0; k < w->synced_count; k++)
		if (w->synced[k] == st.st_dev)
			return 0;
	if (w->synced_count < DEVICES_MAX)
		w->synced[w->synced_count++] = st.st_dev;
	int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int r = fd >= 0 && syncfs(fd) == 0 ? 0 : failed(w->plan, folder);
	if (fd >= 0)
		close(fd);
	return r;
}

static int apply_step(struct walk *w)
{
	if ((w->step != MK_PLAN_REPLACE && w->step != MK_PLAN_REMOVE) || is_missing(w->staged))
		return 0;
	w->has_changed = true;
	if (w->aside != NULL && !is_missing(w->path)) {
		if (rename(w->path, w->aside) < 0)
			return failed(w->plan, w->path);
		mk_diag_add(w->said, "the former %s is now %s", w->path, w->aside);
	}
	if (w->step == MK_PLAN_REPLACE ? rename(w->staged, w->path) < 0
	                               : remove_tree(w->path) < 0 || unlink(w->staged) < 0)
		return failed(w->plan, w->path);
	return 0;
}

static int delete_staged(struct walk *w)
{
	return remove_tree(w->staged) == 0 ? 0 : failed(w->plan, w->staged);
}

static int delete_new_folder(struct walk *w)
{
	w->has_changed |= w->step == MK_PLAN_NEW_FOLDER && rmdir(w->path) == 0;
	return 0;
}

/* The server may not delete a plan beside its configuration. One that is applied does no harm. */
static int apply(struct walk *w)
{
	int r = each_step(w, apply_step);

	if (r == 0 && (r = each_step(w, delete_staged)) == 0 && (r = each_step(w, sync_step)) == 0)
		unlink(w->plan->path);
	if (r < 0)
		mk_diag_add(w->plan->diag, "a restore has not put all files in their places; run the same "
			"'meerkatctl restore' again");
	return r;
}

/* Nothing uses staged files. If some can't be deleted, the draft stays for the next restore. */
static void discard(struct mk_plan *p)
{
	struct walk w = { .plan = p };

	p->diag = NULL;
	if (each_step(&w, delete_staged) == -MK_EIO)
		return;
	do
		w.has_changed = false;
	while (each_step(&w, delete_new_folder) == 0 && w.has_changed);
	unlink(p->draft);
}

/* ---- making a plan --------------------------------------------------------------------------- */

static void plan_init(struct mk_plan *p, const char *path, struct mk_diag *d)
{
	struct mk_buf draft = { 0 };

	mk_buf_printf(&draft, "%s" MK_PLAN_DRAFT, path);
	*p = (struct mk_plan){ .fd = -1, .path = mk_strdup(path), .draft = mk_buf_z(&draft), .diag = d };
}

static bool has_name(int fd, const char *path)
{
	struct stat own, named;

	return fstat(fd, &own) == 0 && lstat(path, &named) == 0 && own.st_dev == named.st_dev &&
		own.st_ino == named.st_ino;
}

int mk_plan_begin(struct mk_plan *p, const char *path, int64_t label, struct mk_diag *d)
{
	uint32_t id;

	plan_init(p, path, d);
	mk_random(&id, sizeof id);
	snprintf(p->suffix, sizeof p->suffix, SUFFIX "%08" PRIx32, id);
	p->fd = open(p->draft, O_RDWR | O_APPEND | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (p->fd < 0 || flock(p->fd, LOCK_EX) < 0 || !has_name(p->fd, p->draft) ||
	    dprintf(p->fd, "%s%c%" PRId64 "%c", p->suffix, '\0', label, '\0') < 0)
		return failed(p, p->draft);
	return 0;
}

void mk_plan_share(struct mk_plan *p, const char *folder)
{
	struct stat st;

	if (geteuid() != 0 || stat(folder, &st) < 0)
		return;
	const struct passwd *user = getpwuid(st.st_uid);
	if (fchown(p->fd, 0, user != NULL ? user->pw_gid : st.st_gid) == 0)
		fchmod(p->fd, 0640);
}

int mk_plan_add(struct mk_plan *p, enum mk_plan_step step, const char *path, const char *aside)
{
	if (step == MK_PLAN_REMOVE && is_missing(path))
		return 0;
	if ((step == MK_PLAN_REPLACE || step == MK_PLAN_REMOVE) && !mk_plan_can_replace(path)) {
		mk_diag_add(p->diag, "%s can't be replaced: it is a mount point, or its folder is not "
			"writable", path);
		return -MK_EPERM;
	}
	if (dprintf(p->fd, "%c%s%c%s%c", step, path, '\0', aside != NULL ? aside : "", '\0') < 0)
		return failed(p, p->draft);
	if (step != MK_PLAN_REMOVE)
		return 0;
	struct mk_arena *a = mk_arena_new();
	int fd = open(mk_plan_staged(p, path, a), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
	int r = fd >= 0 && close(fd) == 0 ? 0 : failed(p, path);
	mk_arena_free(&a);
	return r;
}

int mk_plan_commit(struct mk_plan *p, struct mk_diag *said)
{
	struct walk w = { .plan = p, .said = said };
	int r = each_step(&w, sync_step);

	if (r < 0)
		return r;
	if (fsync(p->fd) < 0 || rename(p->draft, p->path) < 0)
		return failed(p, p->path);
	if (mk_sync_name(p->path) == 0)
		return apply(&w);
	r = failed(p, p->path);
	rename(p->path, p->draft);
	return r;
}

void mk_plan_end(struct mk_plan *p)
{
	if (p->fd >= 0 && has_name(p->fd, p->draft))
		discard(p);
	if (p->fd >= 0)
		close(p->fd);
	mk_free(p->path);
	mk_free(p->draft);
	*p = (struct mk_plan){ .fd = -1 };
}

/* ---- what another process has left ----------------------------------------------------------- */

/* Sets p->fd if there is a plan. */
static int open_when_free(struct mk_plan *p, bool (*is_waiting)(void))
{
	int fd = open(p->draft, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

	if (fd < 0 && (fd = open(p->path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW)) < 0)
		return access(p->path, F_OK) < 0 ? 0 : failed(p, p->path);
	while (flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK) {
		if (!is_waiting()) {
			close(fd);
			return -MK_ECLOSED;
		}
		poll(NULL, 0, 20);
	}
	p->fd = fd;
	return 0;
}

/* The server can write plans, so root follows one only with the rights of its owner. */
static int become_owner(const struct mk_plan *p)
{
	struct stat st;

	if (geteuid() != 0)
		return 0;
	if (fstat(p->fd, &st) < 0 || (st.st_uid != 0 && (setegid(st.st_gid) < 0 || seteuid(st.st_uid) < 0)))
		return failed(p, p->path);
	return 0;
}

int mk_plan_recover(const char *path, bool (*is_waiting)(void), int64_t *label_out, struct mk_diag *d)
{
	struct mk_plan p;
	struct walk w = { .plan = &p };
	uid_t user = geteuid();
	gid_t group = getegid();

	plan_init(&p, path, d);
	int r = open_when_free(&p, is_waiting);
	if (p.fd >= 0 && (r = become_owner(&p)) < 0) {
		close(p.fd);
		p.fd = -1;
	}
	if (p.fd >= 0 && has_name(p.fd, p.path) && (r = apply(&w)) == 0 && w.has_changed)
		*label_out = w.label;
	mk_plan_end(&p);
	if ((geteuid() != user && seteuid(user) < 0) || (getegid() != group && setegid(group) < 0))
		abort();
	return r;
}
