/*
 * dqlite/folder.c - the files of this server's copy
 *
 *   lock         held by the process that runs the node, and by its helper
 *   socket       where other processes reach that one (connect.c)
 *   joining      left by `cluster join`
 *   data/        the library's log and snapshots
 *   data/member  "ID IDENTITY NAME ADDRESS", the numbers in hexadecimal
 */
#include "inner.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meerkat/backup.h>
#include <meerkat/io.h>

#define DATA    "data"
#define MEMBER  DATA "/member"
#define JOINING "joining"
#define EXIT_TIME (1000 * MS)          /* for the helper of a server that was killed */

static int fail(struct mk_backend_db *db, const char *name, struct mk_diag *d)
{
	explain(db, d, "%s/%s: %s", db->conf.folder, name, strerror(errno));
	return -MK_EIO;
}

static bool sync_folder(const struct mk_backend_db *db, const char *name)
{
	return mk_sync_folder(db->folder_fd, name) == 0;
}

int folder_open(struct mk_backend_db *db, struct mk_diag *d)
{
	bool is_new = mkdir(db->conf.folder, 0700) == 0;

	mk_backup_declare_file(db->conf.folder, MK_BACKUP_SKIP);
	if ((!is_new && errno != EEXIST) ||
	    (db->folder_fd = open(db->conf.folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0 ||
	    (is_new && !sync_folder(db, "..")))
		return fail(db, "", d);
	/* Whoever can open the socket can read all data. */
	if (fchmod(db->folder_fd, 0700) < 0)
		return fail(db, "", d);
	db->lock_fd = openat(db->folder_fd, "lock", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	return db->lock_fd >= 0 ? 0 : fail(db, "lock", d);
}

void folder_close(struct mk_backend_db *db)
{
	if (db->lock_fd >= 0)
		close(db->lock_fd);
	db->lock_fd = -1;
	db->has_lock = false;
}

bool folder_lock(struct mk_backend_db *db, bool waits)
{
	mk_usec until = waits ? mk_now_usec() + EXIT_TIME : 0;

	while (flock(db->lock_fd, LOCK_EX | LOCK_NB) < 0) {
		if (mk_now_usec() >= until)
			return false;
		poll(NULL, 0, 10);
	}
	db->has_lock = true;
	return true;
}

char *folder_data_path(const struct mk_backend_db *db, struct mk_arena *a)
{
	return mk_arena_printf(a, "%s/" DATA, db->conf.folder);
}

/* ---- who this member is ---------------------------------------------------------------- */

static bool parse_member(char *text, struct member *out, uint64_t *identity_out)
{
	out->id = strtoull(text, &text, 16);
	*identity_out = strtoull(text, &text, 16);
	size_t n = strcspn(text, "\n");
	return out->id != 0 && *identity_out != 0 && text[0] == ' ' && text[n] == '\n' &&
		member_parse((struct mk_str){ text + 1, n - 1 }, out);
}

int folder_read_member(struct mk_backend_db *db, struct member *out, struct mk_diag *d)
{
	int fd = openat(db->folder_fd, MEMBER, O_RDONLY | O_CLOEXEC);
	char text[MEMBER_TEXT + 40] = "";
	uint64_t identity;

	/* The library's files without this one would be taken for a new database. */
	if (fd < 0 && errno == ENOENT && faccessat(db->folder_fd, DATA "/metadata1", F_OK, 0) < 0)
		return -MK_ENOENT;
	if (fd < 0)
		return fail(db, MEMBER, d);
	ssize_t n = read(fd, text, sizeof text - 1);
	close(fd);
	if (n <= 0 || !parse_member(text, out, &identity)) {
		explain(db, d, "%s/" MEMBER " is damaged. On a node of a cluster, delete the folder, "
			"and it gets a new copy; otherwise restore a backup", db->conf.folder);
		return -MK_EIO;
	}
	db->id = out->id;
	db->identity = identity;
	return 0;
}

int folder_write_member(struct mk_backend_db *db, const struct member *m, uint64_t identity,
	struct mk_diag *d)
{
	if (mkdirat(db->folder_fd, DATA, 0700) < 0 && errno != EEXIST)
		return fail(db, DATA, d);
	int fd = openat(db->folder_fd, MEMBER ".new", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	bool is_written = fd >= 0 &&
		dprintf(fd, "%" PRIx64 " %" PRIx64 " %s %s\n", m->id, identity, m->name, m->address) > 0 &&
		fsync(fd) == 0 && renameat(db->folder_fd, MEMBER ".new", db->folder_fd, MEMBER) == 0 &&
		sync_folder(db, DATA) && sync_folder(db, ".");
	int r = is_written ? 0 : fail(db, MEMBER, d);

	if (fd >= 0)
		close(fd);
	if (is_written) {
		db->id = m->id;
		db->identity = identity;
	}
	return r;
}

/* ---- joining and leaving --------------------------------------------------------------- */

int folder_mark_joining(struct mk_backend_db *db, struct mk_diag *d)
{
	int fd = openat(db->folder_fd, JOINING, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

	return fd >= 0 && close(fd) == 0 && sync_folder(db, ".") ? 0 : fail(db, JOINING, d);
}

bool folder_is_joining(const struct mk_backend_db *db)
{
	return db->node->name != NULL && faccessat(db->folder_fd, JOINING, F_OK, 0) == 0;
}

int folder_set_aside(struct mk_backend_db *db, struct mk_diag *d)
{
	char name[48];

	snprintf(name, sizeof name, "before-join-%" PRId64, mk_wall_ms());
	if (renameat(db->folder_fd, DATA, db->folder_fd, name) == 0)
		mk_log(db->inst, MK_NOTICE, "the database from before 'cluster join' is set aside",
			"folder=%s/%s", db->conf.folder, name);
	else if (errno != ENOENT)
		return fail(db, DATA, d);
	db->id = db->identity = 0;
	return sync_folder(db, ".") && unlinkat(db->folder_fd, JOINING, 0) == 0 && sync_folder(db, ".") ? 0 :
		fail(db, JOINING, d);
}

/* The folder gets another name first, so that a crash can't leave half a copy. */
void folder_delete_copy(struct mk_backend_db *db)
{
	char name[48];

	snprintf(name, sizeof name, "left-%" PRId64, mk_wall_ms());
	int fd = renameat(db->folder_fd, DATA, db->folder_fd, name) < 0 ? -1 :
		openat(db->folder_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;

	for (const struct dirent *e; dir != NULL && (e = readdir(dir)) != NULL; )
		unlinkat(fd, e->d_name, 0);
	if (dir != NULL)
		closedir(dir);
	if (unlinkat(db->folder_fd, name, AT_REMOVEDIR) < 0)
		mk_log(db->inst, MK_ERROR, "this node's copy of the database can't be deleted",
			"folder=%s reason=%s", db->conf.folder, strerror(errno));
}
