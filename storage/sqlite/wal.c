/*
 * sqlite/wal.c - checks the write-ahead log that a crash has left, before SQLite reads it
 *
 * SQLite takes the first frame with a wrong checksum for the end of the log, and silently discards all
 * transactions behind it. That is right for a write that a power cut has torn, but one flipped bit would
 * cost up to 64 MB of committed changes. The checksum is linear, so it mostly tells which bit has flipped.
 *
 * The format is that of https://sqlite.org/fileformat2.html#the_write_ahead_log: a header, then frames of
 * one page each. The checksum of a frame continues the one before it.
 */
#include "damage.h"
#include "vfs.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meerkat/io.h>

#define MAGIC   0x377f0682u            /* plus 1: checksums read big-endian words */
#define VERSION 3007000u
enum { HEADER_VERSION = 4, HEADER_PAGE_SIZE = 8, HEADER_SALT = 16, HEADER_SUM = 24 };
enum { FRAME_SALT = 8, FRAME_SUM = 16 };

struct sum { uint32_t a, b; };

/* From good to bad. */
enum finding {
	INTACT,                        /* or torn in its last transaction       */
	REPAIRED,
	BIT_REMAINS,                   /* all transactions are kept, but a page has a wrong bit */
	TRUNCATED,
};

struct wal {
	uint8_t *bytes;                /* a private mapping                     */
	size_t size, frame_bytes;
	bool is_big_endian;
	bool syncs_commits;            /* so only the last transaction can be torn */
	enum finding finding;
	size_t damaged_at;             /* offset of the frame with that finding */
	size_t committed;              /* where the last whole transaction ends */
};

/* ---- the format ---------------------------------------------------------------------- */

static struct sum sum_get(const uint8_t *p) { return (struct sum){ get32(p), get32(p + 4) }; }

static void sum_put(uint8_t *p, struct sum s)
{
	for (int k = 0; k < 4; k++) {
		p[k] = (uint8_t)(s.a >> (24 - 8 * k));
		p[k + 4] = (uint8_t)(s.b >> (24 - 8 * k));
	}
}

static int bits_apart(struct sum x, struct sum y)
{
	return __builtin_popcount(x.a ^ y.a) + __builtin_popcount(x.b ^ y.b);
}

static uint32_t word_at(const struct wal *w, const uint8_t *p)
{
	return w->is_big_endian ? get32(p) : __builtin_bswap32(get32(p));
}

static struct sum sum_add(const struct wal *w, struct sum s, const uint8_t *p, size_t n)
{
	for (size_t k = 0; k < n; k += 8) {
		s.a += word_at(w, p + k) + s.b;
		s.b += word_at(w, p + k + 4) + s.a;
	}
	return s;
}

static struct sum frame_sum(const struct wal *w, struct sum before, const uint8_t *frame)
{
	return sum_add(w, sum_add(w, before, frame, FRAME_SALT), frame + FRAME_PAGE,
		w->frame_bytes - FRAME_PAGE);
}

/* Frames with another salt are left over from before the last checkpoint. */
static int salt_errors(const struct wal *w, const uint8_t *frame)
{
	return bits_apart(sum_get(frame + FRAME_SALT), sum_get(w->bytes + HEADER_SALT));
}

static bool has_frame(const struct wal *w, const uint8_t *frame)
{
	return (size_t)(frame - w->bytes) + w->frame_bytes <= w->size;
}

static bool is_valid(const struct wal *w, struct sum before, const uint8_t *frame)
{
	return has_frame(w, frame) && salt_errors(w, frame) == 0 &&
	       bits_apart(frame_sum(w, before, frame), sum_get(frame + FRAME_SUM)) == 0;
}

/* Sets frame_bytes and is_big_endian; false if the header is not valid. */
static bool header_read(struct wal *w)
{
	uint32_t magic = get32(w->bytes), page_size = get32(w->bytes + HEADER_PAGE_SIZE);

	w->is_big_endian = magic & 1;
	w->frame_bytes = FRAME_PAGE + (size_t)page_size;
	return (magic & ~1u) == MAGIC && page_size >= 512 && page_size <= 65536 &&
	       (page_size & (page_size - 1)) == 0 &&
	       bits_apart(sum_add(w, (struct sum){ 0 }, w->bytes, HEADER_SUM),
			sum_get(w->bytes + HEADER_SUM)) == 0;
}

/* ---- finding damage ------------------------------------------------------------------ */

static enum finding header_repair(struct wal *w)
{
	for (unsigned bit = 0; bit < 8 * WAL_HEADER_BYTES; bit++) {
		w->bytes[bit / 8] ^= 1u << bit % 8;
		if (header_read(w) && get32(w->bytes + HEADER_VERSION) == VERSION &&
		    is_valid(w, sum_get(w->bytes + HEADER_SUM), w->bytes + WAL_HEADER_BYTES))
			return REPAIRED;
		w->bytes[bit / 8] ^= 1u << bit % 8;
	}
	return TRUNCATED;
}

/* Whether a later transaction was begun after that of this frame was committed. */
static bool has_later_transaction(const struct wal *w, const uint8_t *frame)
{
	/* In a torn frame, the commit field is only as new as the salt if both are in one sector. */
	bool is_trusted = salt_errors(w, frame) == 0 && (size_t)(frame + FRAME_SALT - w->bytes) % 512 != 0;

	for (; has_frame(w, frame); frame += w->frame_bytes) {
		bool is_next_valid = is_valid(w, sum_get(frame + FRAME_SUM), frame + w->frame_bytes);

		if (is_trusted && is_next_valid && get32(frame + FRAME_COMMIT) != 0)
			return true;
		is_trusted = is_next_valid;
	}
	return false;
}

struct suspects { unsigned count; uint8_t *byte, mask; };

/* weight is what the checksum gains if this word grows by one. */
static void word_suspects(const struct wal *w, uint8_t *word, struct sum weight, struct sum error,
	struct suspects *found)
{
	for (unsigned bit = 0; bit < 32; bit++) {
		uint32_t change = word_at(w, word) >> bit & 1 ? 1u << bit : 0 - (1u << bit);

		if (change * weight.a == error.a && change * weight.b == error.b)
			*found = (struct suspects){ found->count + 1,
				word + (w->is_big_endian ? 3 - bit / 8 : bit / 8), 1u << bit % 8 };
	}
}

/* The bits of a frame that would each explain the error of its checksum. For the upper ten or so bits of a
 * word there are several, because the weights repeat modulo a small power of two. */
static struct suspects frame_suspects(const struct wal *w, uint8_t *frame, struct sum error)
{
	struct sum first = { 1, 1 }, second = { 0, 1 };
	struct suspects found = { 0 };

	for (size_t at = w->frame_bytes - 8; at >= FRAME_PAGE - 8; at -= 8) {
		uint8_t *pair = at >= FRAME_PAGE ? frame + at : frame;

		word_suspects(w, pair, first, error, &found);
		word_suspects(w, pair + 4, second, error, &found);
		first = (struct sum){ first.a + first.b, first.a + 2 * first.b };
		second = (struct sum){ second.a + second.b, second.a + 2 * second.b };
	}
	return found;
}

/* The page's own checksum is never ambiguous. */
static bool page_checksum_repairs(const struct wal *w, struct sum before, uint8_t *frame)
{
	uint8_t *copy = memcpy(mk_alloc(w->frame_bytes), frame, w->frame_bytes);
	bool is_repaired = page_repair(copy + FRAME_PAGE, w->frame_bytes - FRAME_PAGE) >= 0 &&
		bits_apart(frame_sum(w, before, copy), sum_get(copy + FRAME_SUM)) == 0;

	if (is_repaired)
		memcpy(frame, copy, w->frame_bytes);
	mk_free(copy);
	return is_repaired;
}

/* For a frame that is not valid. INTACT: the log ends here. */
static enum finding frame_repair(const struct wal *w, struct sum before, uint8_t *frame)
{
	struct sum computed = frame_sum(w, before, frame), stored = sum_get(frame + FRAME_SUM);
	struct suspects suspects = { 0 };

	if (salt_errors(w, frame) == 1 && bits_apart(computed, stored) == 0) {
		memcpy(frame + FRAME_SALT, w->bytes + HEADER_SALT, 8);
		return REPAIRED;
	}
	if (salt_errors(w, frame) == 0) {
		suspects = frame_suspects(w, frame,
			(struct sum){ computed.a - stored.a, computed.b - stored.b });
		if (bits_apart(computed, stored) == 1 &&
		    (suspects.count == 0 || is_valid(w, computed, frame + w->frame_bytes))) {
			sum_put(frame + FRAME_SUM, computed);
			return REPAIRED;
		}
	}
	if (suspects.count == 1) {
		*suspects.byte ^= suspects.mask;
		return REPAIRED;
	}
	if (suspects.count > 1 && page_checksum_repairs(w, before, frame))
		return REPAIRED;
	/* A torn write can look like one of several suspects, so only a synced frame is kept. */
	if (has_later_transaction(w, frame))
		return suspects.count > 1 && w->syncs_commits ? BIT_REMAINS : TRUNCATED;
	return suspects.count > 1 ? TRUNCATED : INTACT;
}

static void note(struct wal *w, enum finding f, size_t at)
{
	if (f > w->finding) {
		w->finding = f;
		w->damaged_at = at;
	}
	if (f == TRUNCATED)
		w->size = at;
}

/* Changes only the mapping. */
static void repair(struct wal *w)
{
	struct sum before, rewritten;

	if (!header_read(w))
		note(w, header_repair(w), 0);
	before = rewritten = sum_get(w->bytes + HEADER_SUM);
	for (size_t at = WAL_HEADER_BYTES; at + w->frame_bytes <= w->size; at += w->frame_bytes) {
		uint8_t *frame = w->bytes + at;

		if (!is_valid(w, before, frame)) {
			enum finding f = frame_repair(w, before, frame);

			note(w, f, at);
			if (f == INTACT || f == TRUNCATED)
				return;
		}
		before = sum_get(frame + FRAME_SUM);
		if (get32(frame + FRAME_COMMIT) != 0)
			w->committed = at + w->frame_bytes;
		/* A bit that remains changes all checksums from its frame on. */
		rewritten = w->finding == BIT_REMAINS ? frame_sum(w, rewritten, frame) : before;
		if (w->finding == BIT_REMAINS)
			sum_put(frame + FRAME_SUM, rewritten);
	}
}

/* ---- files --------------------------------------------------------------------------- */

/* With the mode and, if possible, the owner of `like`. */
static bool file_write(const char *path, const struct stat *like, const uint8_t *p, size_t n)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, like->st_mode & 0777);
	bool is_written = fd >= 0 && (geteuid() != 0 || fchown(fd, like->st_uid, like->st_gid) == 0);

	is_written = is_written && mk_write_fully(fd, p, n, MK_NO_OFFSET) == 0 && fsync(fd) == 0;
	if (fd >= 0)
		close(fd);
	return is_written;
}

/* Keeps a copy of the file fd, and replaces it by w in one step. */
static int replace(struct mk_backend_db *db, const struct wal *w, int fd, const struct stat *st,
	struct mk_arena *a, struct mk_diag *d)
{
	static const char *const reports[] = {
		[REPAIRED] = "the database's WAL was damaged; a flipped bit is repaired, nothing is lost",
		[BIT_REMAINS] = "the database's WAL was damaged; all transactions are kept, but one page may "
			"have a wrong bit: run PRAGMA integrity_check",
		[TRUNCATED] = "the database's WAL was damaged; transactions from this offset on are lost: "
			"run PRAGMA integrity_check, and consider restoring a backup",
	};
	const char *path = mk_arena_printf(a, "%s-wal", db->path);
	const char *fresh = mk_arena_printf(a, "%s.new", path);
	const char *copy = mk_arena_printf(a, "%s.damaged-%lld", path, (long long)mk_wall_ms() / 1000);
	size_t size = (size_t)st->st_size;
	uint8_t *original = mmap(NULL, size, PROT_READ, MAP_PRIVATE, fd, 0);
	bool is_done = original != MAP_FAILED && file_write(copy, st, original, size) &&
		file_write(fresh, st, w->bytes, w->size) && rename(fresh, path) == 0 &&
		mk_sync_name(path) == 0;

	if (is_done) {
		damage_count(db, METRIC_DAMAGE, 1);
		mk_log(db->inst, w->finding == REPAIRED ? MK_WARN : MK_ERROR, reports[w->finding],
			"file=%s offset=%zu copy=%s", path, w->damaged_at, copy);
	} else {
		mk_diag_add(d, "%s is damaged, and the repair can't be written: %s", path, strerror(errno));
		unlink(fresh);
	}
	if (original != MAP_FAILED)
		munmap(original, size);
	return is_done ? 0 : -MK_EIO;
}

/*
 * The trailer of a new page adds nothing to its frame's checksum (checksum.h). So a power cut that has lost
 * only the trailer leaves a valid frame, whose page would later count as damaged. header is the database's.
 */
static bool trailers_restore(struct wal *w, const uint8_t *header, int fd)
{
	size_t size = w->frame_bytes - FRAME_PAGE;

	for (size_t at = WAL_HEADER_BYTES; at < w->committed; at += w->frame_bytes)
		if (get32(w->bytes + at) == 1)
			header = w->bytes + at + FRAME_PAGE;
	if (w->finding == BIT_REMAINS || !header_has_checksums(header))
		return true;
	for (size_t at = WAL_HEADER_BYTES; at < w->committed; at += w->frame_bytes) {
		uint8_t *page = w->bytes + at + FRAME_PAGE;
		uint32_t number = get32(w->bytes + at);

		if (page_is_intact(page, size) && page_number(page, size) == number)
			continue;
		page_encode(page, size, number);
		if (w->finding == INTACT && pwrite(fd, page, size, (off_t)(at + FRAME_PAGE)) != (ssize_t)size)
			return false;
	}
	return true;
}

/* A file that can't be read is left to SQLite, which reports the error. */
static int check_file(struct mk_backend_db *db, int fd, struct mk_arena *a, struct mk_diag *d)
{
	struct wal w = { .syncs_commits = db->synchronous == 0 };
	uint8_t header[DB_HEADER_BYTES] = { 0 };
	struct stat st;
	int r = 0;

	if (fstat(fd, &st) < 0 || st.st_size <= WAL_HEADER_BYTES)
		return 0;
	w.size = (size_t)st.st_size;
	w.bytes = mmap(NULL, w.size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_NORESERVE, fd, 0);
	if (w.bytes == MAP_FAILED)
		return 0;
#ifdef MADV_POPULATE_READ
	/* Tells of a read error without SIGBUS. */
	if (madvise(w.bytes, w.size, MADV_POPULATE_READ) == 0 || errno == EINVAL)
#endif
		repair(&w);
	if (pread(db->fd, header, sizeof header, 0) < 0 || !trailers_restore(&w, header, fd)) {
		mk_diag_add(d, "%s: its WAL can't be checked: %s", db->path, strerror(errno));
		r = -MK_EIO;
	} else if (w.finding != INTACT) {
		r = replace(db, &w, fd, &st, a, d);
	}
	munmap(w.bytes, (size_t)st.st_size);
	return r;
}

/* Every connection in WAL mode holds a shared lock on the database file. So this fails while another process
 * uses the log, as in an upgrade. The lock ends when h is closed. */
static bool lock_alone(sqlite3 *h)
{
	sqlite3_file *f = NULL;

	return sqlite3_file_control(h, "main", SQLITE_FCNTL_FILE_POINTER, (void *)&f) == SQLITE_OK &&
	       f->pMethods != NULL && f->pMethods->xLock(f, SQLITE_LOCK_SHARED) == SQLITE_OK &&
	       f->pMethods->xLock(f, SQLITE_LOCK_EXCLUSIVE) == SQLITE_OK;
}

int wal_check(struct mk_backend_db *db, struct mk_diag *d)
{
	struct mk_arena *a = mk_arena_new();
	const char *path = mk_arena_printf(a, "%s-wal", db->path);
	sqlite3 *h = NULL;
	bool is_alone = access(path, F_OK) == 0 &&
		sqlite3_open_v2(db->path, &h, SQLITE_OPEN_READWRITE, NULL) == SQLITE_OK && lock_alone(h);
	int fd = open(path, O_RDWR | O_CLOEXEC), r = 0;

	db->was_in_use = fd >= 0 && !is_alone;
	/* A killed process may have written a commit without syncing it. Its rows are visible, so a replay of
	 * the journal would write nothing, and then retire the only durable copy. */
	if (fd >= 0 && fdatasync(fd) < 0) {
		mk_diag_add(d, "%s: can't be synced: %s", path, strerror(errno));
		r = -MK_EIO;
	}
	if (fd >= 0 && r == 0 && is_alone)
		r = check_file(db, fd, a, d);
	if (fd >= 0)
		close(fd);
	sqlite3_close(h);
	mk_arena_free(&a);
	return r;
}
