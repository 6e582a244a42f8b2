/*
 * sqlite/space.c - see space.h
 */
#include "space.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define WAL_BYTES     (INT64_C(4) << 20)
#define RESERVE_BYTES (INT64_C(4) << 20)
#define STEP_BYTES    (INT64_C(64) << 10)
#define READERS_MS    1000             /* that a checkpoint waits for them      */

struct path { char z[PATH_MAX]; };

static const char *beside(const struct mk_backend_db *db, const char *suffix, struct path *out)
{
	snprintf(out->z, sizeof out->z, "%s%s", db->path, suffix);
	return out->z;
}

/* -1: there is no such file. */
static int64_t allocated(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 ? st.st_blocks * 512 : -1;
}

/* As much of it as there is room for. SQLite holds no locks on these files, which closing would drop. */
static void allocate(const char *path, int flags, int64_t bytes)
{
	int fd = open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | flags, 0600);

	if (fd < 0)
		return;
	if (bytes > 0 && fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, bytes) < 0)
		for (int64_t at = 0; at < bytes && fallocate(fd, FALLOC_FL_KEEP_SIZE, at, STEP_BYTES) == 0;)
			at += STEP_BYTES;
	close(fd);
}

void space_refill(struct mk_backend_db *db)
{
	struct path p;

	if (allocated(beside(db, "-wal", &p)) < WAL_BYTES)
		allocate(p.z, 0, WAL_BYTES);
	if (allocated(beside(db, "-reserve", &p)) < RESERVE_BYTES)
		allocate(p.z, O_CREAT, RESERVE_BYTES);
}

void space_release(struct mk_backend_db *db, enum mk_reserve share)
{
	struct path p;

	allocate(beside(db, "-reserve", &p), O_TRUNC, share == MK_RESERVE_ALL ? 0 : RESERVE_BYTES / 2);
}

void space_open(struct mk_backend_db *db)
{
	struct path p;

	db->fd = open(db->path, O_RDWR | O_CLOEXEC);
	db->has_holes = space_has_hole(db, INT64_MAX);
	/* It may belong to another user, who has run a restore. */
	if (access(beside(db, "-reserve", &p), W_OK) < 0 || !space_has_room(db, 2 * WAL_BYTES))
		unlink(p.z);
}

void space_close(struct mk_backend_db *db)
{
	struct path p;

	if (db->fd < 0)
		return;
	close(db->fd);
	int64_t bytes = RESERVE_BYTES + (allocated(beside(db, "-wal", &p)) < 0 ? WAL_BYTES + STEP_BYTES : 0);
	if (allocated(beside(db, "-reserve", &p)) < bytes)
		allocate(p.z, O_CREAT, bytes);
}

bool space_take(struct mk_backend_db *db, int64_t at, int64_t bytes)
{
	return fallocate(db->fd, FALLOC_FL_KEEP_SIZE, at, bytes) == 0 || (errno != ENOSPC && errno != EDQUOT);
}

bool space_grow(struct mk_backend_db *db, int64_t size)
{
	int64_t end = lseek(db->fd, 0, SEEK_END);

	return end < 0 || size <= end || space_take(db, end, size - end);
}

bool space_has_hole(struct mk_backend_db *db, int64_t before)
{
	int64_t end = lseek(db->fd, 0, SEEK_END), hole = lseek(db->fd, 0, SEEK_HOLE);

	return hole >= 0 && hole < end && hole < before;
}

int64_t space_allocated(struct mk_backend_db *db) { return allocated(db->path); }

bool space_has_room(struct mk_backend_db *db, int64_t bytes)
{
	struct statvfs fs;

	return fstatvfs(db->fd, &fs) < 0 ||
	       (int64_t)(fs.f_bavail * fs.f_frsize) + WAL_BYTES >= bytes + bytes / 8;
}

/* On a full disk the WAL keeps its first blocks, which somebody else could take. */
static int checkpoint_mode(struct mk_backend_db *db)
{
	struct path p;

	return space_has_room(db, 2 * WAL_BYTES) || allocated(beside(db, "-wal", &p)) > WAL_BYTES + STEP_BYTES
		? SQLITE_CHECKPOINT_TRUNCATE : SQLITE_CHECKPOINT_RESTART;
}

enum mk_store_status space_empty_wal(struct mk_backend_conn *writer)
{
	sqlite3_busy_timeout(writer->h, 0);
	int rc = sqlite3_wal_checkpoint_v2(writer->h, NULL, checkpoint_mode(writer->db), NULL, NULL);
	sqlite3_busy_timeout(writer->h, (int)writer->db->busy_timeout);
	return (rc & 0xff) == SQLITE_BUSY ? MK_STORE_CONFLICT : status_of(writer, rc);
}

void space_recycle(struct mk_backend_conn *writer)
{
	struct mk_backend_db *db = writer->db;
	int mode = checkpoint_mode(db);

	if (writer->h != NULL) {
		sqlite3_busy_timeout(writer->h, READERS_MS);
		/* Another program may have committed more than the database has room for. */
		if (sqlite3_wal_checkpoint_v2(writer->h, NULL, mode, NULL, NULL) == SQLITE_FULL) {
			space_release(db, MK_RESERVE_ALL);
			sqlite3_wal_checkpoint_v2(writer->h, NULL, mode, NULL, NULL);
		}
		sqlite3_busy_timeout(writer->h, (int)db->busy_timeout);
	}
	space_refill(db);
}
