/*
 * sqlite/vfs.c - see vfs.h
 *
 * Each connection has its own two files. SQLite reads page 1 before any other, whenever somebody else has
 * committed. So page 1 tells whether the pages of the current transaction have checksums.
 */
#include "vfs.h"

#include <errno.h>
#include <stdio.h>

#include "damage.h"
#include "space.h"

#define MAGIC         "SQLite format 3"
#define PAGE_SIZE_MAX 65536
#define READ_TRIES    4
#define HELD_BYTES    (PAGE_SIZE_MAX + 1024)  /* eight frames of the usual size */
#define PROBES        16               /* reads elsewhere, after each failed try */

struct file {
	sqlite3_file base;
	sqlite3_file *real;            /* lies behind this struct               */
	struct file *database;         /* itself, unless it is the WAL          */
	/* of the database */
	struct mk_backend_db *db;
	enum checksums checksums;
	int page_size;
	uint32_t pages;                /* as of the last commit                 */
	bool is_adding, is_in_checkpoint;
	int64_t allocated;             /* bytes, at least                       */
	struct {
		uint8_t *bytes;
		int64_t at;
		int n;
		bool is_off;           /* for the rest of the transaction       */
	} held;                        /* frames that are not yet in the WAL    */
	/* of the WAL */
	int64_t next_page_at;          /* behind the last frame header written  */
	uint32_t next_page;            /* the page number in that header        */
	bool is_commit_next;           /* that frame ends its transaction       */
	bool awaits_page;              /* the last write was that header        */
};

#define REAL(file_, method, ...) \
	(((struct file *)(file_))->real->pMethods->method(((struct file *)(file_))->real, __VA_ARGS__))

static sqlite3_vfs vfs, *real_vfs;

static bool is_wal(const struct file *f) { return f->database != f; }

/* Headers and whole frames have other sizes. */
static bool is_page_size(int n) { return n >= 512 && (n & (n - 1)) == 0; }

static int write_bytes(struct file *f, const void *from, int n, int64_t at)
{
	int rc = REAL(f, xWrite, from, n, at);

	return rc == SQLITE_IOERR_WRITE && errno == EDQUOT ? SQLITE_FULL : rc;
}

/* After a failure the frames stay, so the transaction can't commit without them. */
static int write_held(struct file *f)
{
	typeof(f->held) *held = &f->database->held;
	const int rc = is_wal(f) && held->n != 0 ? write_bytes(f, held->bytes, held->n, held->at) : SQLITE_OK;

	if (rc == SQLITE_OK && is_wal(f))
		held->n = 0;
	return rc;
}

/* ---- reading ------------------------------------------------------------------------- */

static bool has_failed(int rc) { return rc != SQLITE_OK && rc != SQLITE_IOERR_SHORT_READ; }

/* SQLite takes every EIO for damage. Here it is damage only if one place keeps failing while the file can be
 * read otherwise, as with a bad sector. */
static int read_again(struct file *f, void *to, int n, int64_t at)
{
	for (int tries = 0; tries < READ_TRIES; tries++) {
		int rc = REAL(f, xRead, to, n, at);

		if (!has_failed(rc))
			return rc;
		for (int k = 0; k < PROBES; k++)
			if (has_failed(REAL(f, xRead, to, 1, 0)))
				return SQLITE_IOERR_READ;
	}
	return SQLITE_CORRUPT;
}

static int read_bytes(struct file *f, void *to, int n, int64_t at)
{
	int rc = REAL(f, xRead, to, n, at);

	return has_failed(rc) ? read_again(f, to, n, at) : rc;
}

/* Nobody writes a page while a transaction may read it, so the byte can be written back. If that fails, the
 * next read repairs it again. A page of the WAL waits for that until a checkpoint has copied it. */
static bool repair(struct file *f, uint8_t *page, int size, int64_t at)
{
	int byte = page_repair(page, (size_t)size);

	if (byte < 0)
		return false;
	if (!is_wal(f))
		REAL(f, xWrite, page + byte, 1, at + byte);
	damage_report_repair(f->database->db, page_number(page, (size_t)size));
	return true;
}

/* Without the size, page 1's checksum can't be found, so each size is tried. */
static void repair_page_size(struct file *f, uint8_t *header)
{
	uint8_t *page = mk_alloc(PAGE_SIZE_MAX);
	bool is_read = !has_failed(read_bytes(f, page, PAGE_SIZE_MAX, 0));

	for (int size = 1024; is_read && size <= PAGE_SIZE_MAX; size *= 2)
		if (page_number(page, (size_t)size) == 1 &&
		    (page_is_intact(page, (size_t)size) || repair(f, page, size, 0)))
			memcpy(header, page, DB_HEADER_BYTES);
	mk_free(page);
}

static bool is_in_place(const struct file *f, const uint8_t *page, int size, int64_t at)
{
	return is_wal(f) || page_number(page, (size_t)size) == at / size + 1;
}

/* For page 1. Another program's commit also changes a counter, so a size that is merely damaged does not turn
 * the checksums off. */
static enum checksums checksums_of(uint8_t *page, int size)
{
	uint8_t pages[4];

	if (get32(page + DB_PAGES) == 0)
		return page[DB_RESERVED] == TRAILER_BYTES || page_number(page, (size_t)size) == 1
			? CHECKSUMS_ON : CHECKSUMS_NONE;
	if (page[DB_RESERVED] != TRAILER_BYTES)
		return CHECKSUMS_NONE;
	memcpy(pages, page + DB_PAGES, sizeof pages);
	memset(page + DB_PAGES, 0, sizeof pages);
	if (page_is_intact(page, (size_t)size))
		return CHECKSUMS_ON;
	memcpy(page + DB_PAGES, pages, sizeof pages);
	return CHECKSUMS_OFF;
}

/* With auto_vacuum, SQLite may move a page that it has not written yet, and then read the vacated place. */
static bool is_past_the_end(const struct file *f, int size, int64_t at)
{
	return !is_wal(f) && f->pages != 0 && at / size >= f->pages;
}

static int read_page(struct file *f, uint8_t *page, int size, int64_t at)
{
	struct file *d = f->database;
	int rc = read_bytes(f, page, size, at);

	if (has_failed(rc))
		return rc;
	if (is_wal(f) ? memcmp(page, MAGIC, sizeof MAGIC) == 0 : at == 0) {
		if (!is_wal(f) && header_has_checksums(page) && !is_page_size((int)header_page_size(page)))
			repair_page_size(f, page);
		/* SQLite has guessed the size of a page, and will read again or refuse the file. */
		if (header_page_size(page) != (uint32_t)size)
			return rc;
		d->page_size = size;
		d->checksums = checksums_of(page, size);
	}
	if (d->checksums != CHECKSUMS_ON || is_past_the_end(f, size, at))
		return rc;
	if ((!page_is_intact(page, (size_t)size) && !repair(f, page, size, at)) ||
	    !is_in_place(f, page, size, at))
		return SQLITE_CORRUPT;
	page_decode(page, (size_t)size);
	if (page_number(page, (size_t)size) == 1)
		d->pages = get32(page + DB_PAGES);
	return SQLITE_OK;
}

/* Some builds of SQLite read overflow pages past their cache. */
static int read_part(struct file *f, void *to, int n, int64_t at)
{
	int offset = (int)(at % f->page_size), rc = SQLITE_IOERR_READ;
	uint8_t *page = mk_alloc((size_t)f->page_size);

	if (offset + n <= f->page_size && (rc = read_page(f, page, f->page_size, at - offset)) == SQLITE_OK)
		memcpy(to, page + offset, (size_t)n);
	mk_free(page);
	return rc;
}

static int file_read(sqlite3_file *base, void *to, int n, sqlite3_int64 at)
{
	struct file *f = (struct file *)base;
	const typeof(f->held) *held = &f->database->held;
	const int rc = at + n > held->at && at < held->at + held->n ? write_held(f) : SQLITE_OK;

	if (rc != SQLITE_OK)
		return rc;
	if (f->checksums == CHECKSUMS_ON && n != f->page_size && at >= f->page_size)
		return read_part(f, to, n, at);
	if (is_page_size(n) && !f->database->is_in_checkpoint)
		return read_page(f, to, n, at);
	return read_bytes(f, to, n, at);
}

/* Without the mapping, SQLite reads the page, which repairs or reports it. */
static int file_fetch(sqlite3_file *base, sqlite3_int64 at, int n, void **out)
{
	const struct file *f = (struct file *)base;
	int rc = REAL(base, xFetch, at, n, out);

	if (rc == SQLITE_OK && *out != NULL && f->checksums == CHECKSUMS_ON &&
	    !(page_is_intact(*out, (size_t)n) && is_in_place(f, *out, n, at))) {
		rc = REAL(base, xUnfetch, at, *out);
		*out = NULL;
	}
	return rc;
}

/* ---- writing ------------------------------------------------------------------------- */

/* Appended frames are held, so that a small transaction takes one system call, not two for each page. */
static int write_frame_part(struct file *f, const void *from, int n, int64_t at)
{
	typeof(f->held) *held = &f->database->held;
	const bool follows = at == held->at + held->n && held->n + n <= HELD_BYTES;
	const int rc = follows && !held->is_off ? SQLITE_OK : write_held(f);

	if (rc != SQLITE_OK || held->is_off)
		return rc != SQLITE_OK ? rc : write_bytes(f, from, n, at);
	if (held->bytes == NULL)
		held->bytes = mk_alloc(HELD_BYTES);
	memcpy(held->bytes + held->n, from, (size_t)n);
	held->at = at - held->n;
	held->n += n;
	return SQLITE_OK;
}

/* A commit fails unless the database has room for it. Otherwise no checkpoint could ever empty the WAL. */
static int write_frame_header(struct file *f, const uint8_t *header, int64_t at)
{
	int64_t page = f->database->page_size, size = get32(header + FRAME_COMMIT) * page;

	if (size > f->database->allocated) {
		if (!space_grow(f->database->db, size))
			return SQLITE_FULL;
		f->database->allocated = size;
	}
	if (f->database->db->has_holes && !space_take(f->database->db, (get32(header) - 1) * page, page))
		return SQLITE_FULL;
	if (get32(header + FRAME_COMMIT) != 0)
		f->database->pages = get32(header + FRAME_COMMIT);
	f->next_page = get32(header);
	f->next_page_at = at + FRAME_PAGE;
	f->is_commit_next = get32(header + FRAME_COMMIT) != 0;
	return write_frame_part(f, header, FRAME_PAGE, at);
}

/* The page is in this connection's cache, so it can be changed during the write. */
static int write_frame_page(struct file *f, uint8_t *page, int size, int64_t at)
{
	uint32_t number = f->next_page;
	uint8_t header[4];
	int rc;

	/* A large transaction overwrites the pages of its own frames. */
	if (at != f->next_page_at) {
		if (read_bytes(f, header, sizeof header, at - FRAME_PAGE) != SQLITE_OK)
			return SQLITE_IOERR_READ;
		number = get32(header);
	}
	if (number == 1 && page[DB_RESERVED] != TRAILER_BYTES)
		return SQLITE_IOERR_WRITE;
	if (number == 1) {
		f->database->checksums = CHECKSUMS_ON;
		f->database->page_size = size;
	}
	page_encode(page, (size_t)size, number);
	rc = write_frame_part(f, page, size, at);
	page_decode(page, (size_t)size);
	return rc;
}

static int file_write(sqlite3_file *base, const void *from, int n, sqlite3_int64 at)
{
	struct file *f = (struct file *)base;
	const bool is_appended = f->awaits_page && at == f->next_page_at && is_page_size(n);
	int rc;

	f->awaits_page = is_wal(f) && n == FRAME_PAGE;
	if (f->awaits_page)
		return write_frame_header(f, from, at);
	if (!is_appended && (rc = write_held(f)) != SQLITE_OK)
		return rc;
	if (!is_wal(f) || at == 0)
		return write_bytes(f, from, n, at);
	/* Once SQLite has overwritten a frame, it corrects headers after the commit's last page. */
	f->database->held.is_off |= !is_appended;
	rc = is_page_size(n) && (f->database->checksums == CHECKSUMS_ON || f->database->is_adding)
		? write_frame_page(f, (uint8_t *)(uintptr_t)from, n, at) : write_frame_part(f, from, n, at);
	return rc == SQLITE_OK && f->is_commit_next ? write_held(f) : rc;
}

static int file_truncate(sqlite3_file *base, sqlite3_int64 size)
{
	((struct file *)base)->allocated = size;
	return REAL(base, xTruncate, size);
}

static int file_control(sqlite3_file *base, int op, void *arg)
{
	if (op == SQLITE_FCNTL_CKPT_START || op == SQLITE_FCNTL_CKPT_DONE)
		((struct file *)base)->is_in_checkpoint = op == SQLITE_FCNTL_CKPT_START;
	return REAL(base, xFileControl, op, arg);
}

/* The first lock is the writer's. What it still holds belongs to a transaction that was rolled back. */
static int shm_lock(sqlite3_file *base, int at, int n, int flags)
{
	struct file *f = (struct file *)base;

	if (at == 0) {
		f->held.n = 0;
		f->held.is_off = false;
	}
	return REAL(f, xShmLock, at, n, flags);
}

static int file_close(sqlite3_file *base)
{
	struct file *f = (struct file *)base;

	mk_free(f->held.bytes);
	return f->real->pMethods->xClose(f->real);
}

/* ---- calls that are only passed on --------------------------------------------------- */

static sqlite3_file *real(sqlite3_file *f) { return ((struct file *)f)->real; }

static int file_sync(sqlite3_file *f, int flags) { return REAL(f, xSync, flags); }
static int file_size(sqlite3_file *f, sqlite3_int64 *out) { return REAL(f, xFileSize, out); }
static int file_lock(sqlite3_file *f, int level) { return REAL(f, xLock, level); }
static int file_unlock(sqlite3_file *f, int level) { return REAL(f, xUnlock, level); }
static int file_is_reserved(sqlite3_file *f, int *out) { return REAL(f, xCheckReservedLock, out); }
static int file_sector_size(sqlite3_file *f) { return real(f)->pMethods->xSectorSize(real(f)); }
static int file_traits(sqlite3_file *f) { return real(f)->pMethods->xDeviceCharacteristics(real(f)); }
static int file_unfetch(sqlite3_file *f, sqlite3_int64 at, void *p) { return REAL(f, xUnfetch, at, p); }
static void shm_barrier(sqlite3_file *f) { real(f)->pMethods->xShmBarrier(real(f)); }
static int shm_unmap(sqlite3_file *f, int deletes) { return REAL(f, xShmUnmap, deletes); }

static int shm_map(sqlite3_file *f, int region, int size, int extends, void volatile **out)
{
	return REAL(f, xShmMap, region, size, extends, out);
}

/* ---- opening ------------------------------------------------------------------------- */

static int file_open(sqlite3_vfs *, const char *name, sqlite3_file *base, int flags, int *flags_out)
{
	static const sqlite3_io_methods methods = {
		.iVersion = 3, .xClose = file_close, .xRead = file_read, .xWrite = file_write,
		.xTruncate = file_truncate, .xSync = file_sync, .xFileSize = file_size, .xLock = file_lock,
		.xUnlock = file_unlock, .xCheckReservedLock = file_is_reserved, .xFileControl = file_control,
		.xSectorSize = file_sector_size, .xDeviceCharacteristics = file_traits, .xShmMap = shm_map,
		.xShmLock = shm_lock, .xShmBarrier = shm_barrier, .xShmUnmap = shm_unmap,
		.xFetch = file_fetch, .xUnfetch = file_unfetch,
	};
	struct file *f = (struct file *)base;
	int rc;

	if (!(flags & (SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_WAL)))
		return real_vfs->xOpen(real_vfs, name, base, flags, flags_out);
	*f = (struct file){ .real = (sqlite3_file *)(f + 1),
		.database = flags & SQLITE_OPEN_WAL ? (struct file *)sqlite3_database_file_object(name) : f };
	rc = real_vfs->xOpen(real_vfs, name, f->real, flags, flags_out);
	if (rc == SQLITE_OK)
		base->pMethods = &methods;
	return rc;
}

/* The name is unique, because a process can have several versions of this plugin. */
static void vfs_register(void)
{
	static char name[32];

	snprintf(name, sizeof name, "meerkat-%p", (void *)&vfs);
	real_vfs = sqlite3_vfs_find(NULL);
	vfs = *real_vfs;
	vfs.zName = name;
	vfs.szOsFile += (int)sizeof(struct file);
	vfs.xOpen = file_open;
	sqlite3_vfs_register(&vfs, 0);
}

static struct file *file_of(struct mk_backend_conn *c)
{
	struct file *f = NULL;

	sqlite3_file_control(c->h, "main", SQLITE_FCNTL_FILE_POINTER, (void *)&f);
	return f;
}

int vfs_open(struct mk_backend_conn *c, int flags)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	int rc;

	pthread_once(&once, vfs_register);
	rc = sqlite3_open_v2(c->db->path, &c->h, flags | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_PRIVATECACHE,
		vfs.zName);
	if (rc == SQLITE_OK)
		file_of(c)->db = c->db;
	return rc;
}

enum checksums vfs_checksums(struct mk_backend_conn *c)
{
	return file_of(c)->checksums;
}

bool vfs_read(struct mk_backend_conn *c, uint32_t number, uint8_t *page, int size)
{
	return read_page(file_of(c), page, size, (int64_t)(number - 1) * size) == SQLITE_OK;
}

int vfs_add_checksums(struct mk_backend_conn *c)
{
	sqlite3_file_control(c->h, "main", SQLITE_FCNTL_RESERVE_BYTES, &(int){ TRAILER_BYTES });
	file_of(c)->is_adding = true;
	int rc = conn_exec(c, "VACUUM");
	file_of(c)->is_adding = false;
	return rc;
}
