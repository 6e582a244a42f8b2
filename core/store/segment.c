/*
 * store/segment.c - the journal's files: making, appending, removing
 *
 * A slot is taken under the lock; after that a segment is its maker's until its
 * state is SPARE or USED. A slot's lock and its base outlive its files.
 */
#include "store/journal.h"
#include "store/segment.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <meerkat/compact.h>
#include <meerkat/conf.h>
#include "base/assert.h"
#include "base/guard.h"
#include "base/log.h"
#include "base/ban.h"

#define SLOTS_PER_FILE 32
#define EXTRA_SLOTS 4                  /* for files beyond max_bytes            */
#define BLOCK 4096u                    /* what a file system writes at least    */
#define FLUSH_AT (256u * 1024)         /* unwritten bytes that don't wait for the end of the turn */
#define BUFFER_KEPT (32u * 1024)       /* a larger buffer is freed after its write */
#define FILL_AHEAD (128u * 1024)       /* see fill_ahead                        */

int (*mk_journal_fdatasync)(int fd) = fdatasync;
ssize_t (*mk_journal_pwrite)(int fd, const void *p, size_t n, off_t offset) = pwrite;

/* ---- appending ------------------------------------------------------------- */

/* 0 or an errno. */
static int write_fully(int fd, const void *p, size_t n, uint32_t offset)
{
	for (size_t done = 0; done < n;) {
		ssize_t r = mk_journal_pwrite(fd, (const char *)p + done, n - done, (off_t)(offset + done));

		if (r < 0 && errno == EINTR)
			continue;
		if (r <= 0)
			return r < 0 ? errno : ENOSPC;
		done += (size_t)r;
	}
	return 0;
}

/* The end of the block that holds the byte at offset, or the end of g's records. */
static uint32_t block_end(const struct mk_segment *g, uint32_t offset)
{
	uint32_t end = (offset / BLOCK + 1) * BLOCK;

	return end < mk_records_end(g->bytes) ? end : mk_records_end(g->bytes);
}

/* Under g->lock. A write of the records before end has returned this errno, or 0. */
static void note_write(struct mk_segment *g, uint32_t end, int error)
{
	struct mk_buf *b = &g->unwritten;
	uint32_t written = atomic_load_explicit(&g->written, memory_order_relaxed);

	if (g->write_error != 0)
		return;
	if (error != 0) {
		g->write_error = error;
		atomic_store(&g->is_torn, true);
	} else if (end > written) {
		b->n -= end - written;
		memmove(b->p, b->p + (end - written), b->n);
		if (b->n == 0 && b->cap > BUFFER_KEPT)
			mk_buf_free(b);
		atomic_store_explicit(&g->written, end, memory_order_release);
	}
}

/*
 * Under g->lock. A write that enters a new block is padded with zeros to the end of it. The zeros mark the
 * end of the records, and the kernel need not read the block first. The lock is kept, because the zeros
 * could otherwise overwrite the records of a later write.
 */
static void write_over_old_bytes(struct mk_segment *g)
{
	struct mk_buf *b = &g->unwritten;
	size_t padding = 0;

	if (g->used >= g->zeroed) {
		g->zeroed = block_end(g, g->used);
		padding = g->zeroed - g->used;
		memset(mk_buf_need(b, padding), 0, padding);
	}
	note_write(g, g->used, write_fully(g->fd, b->p, b->n + padding, g->used - (uint32_t)b->n));
}

/* Under g->lock, which is released during the write. */
static void write_over_zeros(struct mk_segment *g)
{
	uint32_t end = g->used, n = (uint32_t)g->unwritten.n;
	char *copy = memcpy(mk_realloc(NULL, n), g->unwritten.p, n);
	int error;

	g->writers++;
	pthread_mutex_unlock(&g->lock);
	error = write_fully(g->fd, copy, n, end - n);
	mk_free(copy);
	pthread_mutex_lock(&g->lock);
	g->writers--;
	note_write(g, end, error);
	pthread_cond_broadcast(&g->write_ended);
}

/* Under g->lock, which may be released meanwhile. Writes the records that begin before this offset. */
static void write_before(struct mk_segment *g, uint32_t offset)
{
	while (g->unwritten.n != 0 && g->write_error == 0 && g->used - g->unwritten.n < offset) {
		if (g->has_old_bytes)
			write_over_old_bytes(g);
		else if (g->writers < MK_SEGMENT_WRITERS && (g->zeroing == 0 || g->used <= g->zeroing))
			write_over_zeros(g);
		else
			pthread_cond_wait(&g->write_ended, &g->lock);
	}
}

/* Afterwards no thread writes to g's file, until g gets new records. */
static void end_writes(struct mk_segment *g)
{
	pthread_mutex_lock(&g->lock);
	while (g->writers != 0)
		pthread_cond_wait(&g->write_ended, &g->lock);
	mk_buf_free(&g->unwritten);
	atomic_store(&g->written, g->used);
	g->write_error = 0;
	pthread_mutex_unlock(&g->lock);
}

static mk_mark *put_locked(struct mk_segment *g, const struct mk_record_data *d, uint8_t mark)
{
	size_t bytes = mk_record_bytes(d);
	mk_mark *m = mk_segment_mark(g, g->used);

	if (MK_UNLIKELY(atomic_load_explicit(&g->is_torn, memory_order_relaxed) ||
	                bytes > mk_records_end(g->bytes) - g->used))
		return NULL;
	mk_record_encode(&g->unwritten, d, g->seed);
	g->used += (uint32_t)bytes;
	g->records++;
	atomic_fetch_add_explicit(&g->live, 1, memory_order_relaxed);
	atomic_store_explicit(m, mark, memory_order_relaxed);
	atomic_store_explicit(&g->has_new_records, true, memory_order_release);
	if (g->unwritten.n >= FLUSH_AT)
		write_before(g, g->used);
	return m;
}

mk_mark *mk_segment_put(struct mk_segment *g, const struct mk_record_data *d, uint8_t mark)
{
	mk_mark *m;

	pthread_mutex_lock(&g->lock);
	m = put_locked(g, d, mark);
	pthread_mutex_unlock(&g->lock);
	return m;
}

mk_mark *mk_segment_put_current(struct mk_segment *g, const struct mk_record_data *d, uint8_t mark)
{
	mk_mark *m;

	pthread_mutex_lock(&g->lock);
	m = atomic_load(&g->is_current) ? put_locked(g, d, mark) : NULL;
	pthread_mutex_unlock(&g->lock);
	return m;
}

uint32_t mk_segment_room(struct mk_segment *g)
{
	uint32_t room;

	pthread_mutex_lock(&g->lock);
	room = mk_records_end(g->bytes) - g->used;
	pthread_mutex_unlock(&g->lock);
	return room;
}

void mk_segment_end_current(struct mk_segment *g)
{
	pthread_mutex_lock(&g->lock);
	atomic_store(&g->is_current, false);
	pthread_mutex_unlock(&g->lock);
}

bool mk_segment_flush(struct mk_segment *g, const mk_mark *last)
{
	if (last == NULL || !mk_segment_is_written(g, last)) {
		pthread_mutex_lock(&g->lock);
		write_before(g, last != NULL ? mk_segment_offset(g, last) + 1 : g->used);
		pthread_mutex_unlock(&g->lock);
	}
	return !atomic_load(&g->is_torn);
}

/*
 * Under g->lock, which is released during each write. The first write to a preallocated block changes the
 * file's metadata, which the next sync must write too. While syncs are small, that would cost more than the
 * records, so zeros are written ahead for many syncs at once. One large write would be cached as a large
 * folio, hence one write per block. They begin well ahead, as records that reach such a block have to wait.
 */
static void fill_ahead(struct mk_segment *g)
{
	static const char zeros[BLOCK];
	uint32_t until = block_end(g, g->used + FILL_AHEAD + FILL_AHEAD / 8);
	int error = 0;

	if (g->has_old_bytes || g->used - g->synced > FILL_AHEAD / 4 || g->zeroed > g->used + FILL_AHEAD / 8)
		return;
	/* If the disk has failed, the next record will find out. */
	while (error == 0) {
		uint32_t from = g->zeroed > g->used ? g->zeroed : block_end(g, g->used);

		if (from >= until)
			return;
		g->zeroing = from;
		pthread_mutex_unlock(&g->lock);
		error = write_fully(g->fd, zeros, block_end(g, from) - from, from);
		pthread_mutex_lock(&g->lock);
		g->zeroing = 0;
		g->zeroed = block_end(g, from);
		pthread_cond_broadcast(&g->write_ended);
	}
}

/* On Linux, msync is fdatasync for a range of the file, also for what pwrite has put there. */
static int sync_record_range(struct mk_segment *g)
{
	size_t from = mk_records_begin(g->bytes) & ~(mk_guard_page_bytes() - 1);
	char *p = g->whole != NULL ? g->whole : mmap(NULL, g->bytes, PROT_READ, MAP_SHARED, g->fd, 0);

	if (p == MAP_FAILED)
		return mk_journal_fdatasync(g->fd);
	g->whole = p;
	return msync(p + from, g->bytes - from, MS_SYNC);
}

static void unmap_whole(struct mk_segment *g)
{
	if (g->whole != NULL)
		munmap(g->whole, g->bytes);
	g->whole = NULL;
}

static int sync_file(struct mk_segment *g, bool with_marks)
{
	int error;

	pthread_mutex_lock(&g->lock);
	write_before(g, g->used);
	error = g->write_error;
	if (error == 0 && atomic_load(&g->is_current))
		fill_ahead(g);
	g->synced = g->used;
	pthread_mutex_unlock(&g->lock);
	if (error == 0 && (with_marks ? mk_journal_fdatasync(g->fd) : sync_record_range(g)) < 0)
		error = errno;
	return error == 0 && atomic_load(&g->is_torn) ? ENOSPC : error;
}

int mk_segment_sync(struct mk_segment *g) { return sync_file(g, true); }
int mk_segment_sync_records(struct mk_segment *g) { return sync_file(g, false); }

struct mk_segment_reader mk_segment_reader(struct mk_segment *g, uint32_t ahead)
{
	struct mk_segment_reader r = { .fd = g->fd, .seed = g->seed, .ahead = ahead };

	pthread_mutex_lock(&g->lock);
	r.end = g->used;
	write_before(g, r.end);
	if (g->write_error != 0) {
		r.end = g->used;
		r.tail = (struct mk_str){ g->unwritten.p, g->unwritten.n };
	}
	pthread_mutex_unlock(&g->lock);
	return r;
}

/* ---- making and removing ---------------------------------------------------- */

static void name_make(struct mk_segment *g, uint64_t seq)
{
	g->seq = seq;
	snprintf(g->name, sizeof(g->name), "w0-%012llu.mkj", (unsigned long long)seq);
}

/* "w<worker>-<seq>.mkj". Releases up to 0.3.0 had files for each worker. */
bool mk_segment_name_parse(const char *name, uint64_t *seq_out)
{
	char *end;

	if (name[0] != 'w' || name[1] < '0' || name[1] > '9')
		return false;
	strtoul(name + 1, &end, 10);
	if (end[0] != '-' || end[1] < '0' || end[1] > '9')
		return false;
	*seq_out = strtoull(end + 1, &end, 10);
	return mk_streq(end, ".mkj") && strlen(name) < sizeof(((struct mk_segment *)0)->name);
}

static uint64_t next_seq(struct mk_segments *s)
{
	return atomic_fetch_add(&s->seq, 1) + 1;
}

/* All workers take the lock, each for less time than it takes to sleep and wake. */
static void slot_init(struct mk_segment *g, char *base)
{
	pthread_mutexattr_t attr;

	pthread_mutexattr_init(&attr);
	pthread_mutexattr_settype(&attr, PTHREAD_MUTEX_ADAPTIVE_NP);
	pthread_mutex_init(&g->lock, &attr);
	pthread_mutexattr_destroy(&attr);
	pthread_cond_init(&g->write_ended, NULL);
	g->base = base;
}

static struct mk_segment *slot_take(struct mk_segments *s, uint32_t bytes, int64_t limit)
{
	struct mk_segment *g = NULL;

	pthread_mutex_lock(&s->lock);
	if (atomic_load(&s->bytes) + bytes <= limit) {
		unsigned i = 0;

		while (i < s->slots && atomic_load(&s->of[i].state) != MK_SEGMENT_FREE)
			i++;
		if (i < s->slots) {
			g = &s->of[i];
			g->fd = -1;
			if (i >= atomic_load(&s->top)) {
				slot_init(g, s->area + ((size_t)i << s->shift));
				atomic_store(&s->top, i + 1);
			}
			atomic_fetch_add(&s->taken, 1);
			g->bytes = bytes;
			atomic_fetch_add(&s->bytes, bytes);
			atomic_store(&g->state, MK_SEGMENT_MAKING);
		}
	}
	pthread_mutex_unlock(&s->lock);
	return g;
}

/* In a signal handler: see base/guard.h. */
static bool page_find(void *arg, size_t at, struct mk_guard_page *out)
{
	struct mk_segments *s = arg;
	struct mk_segment *g = &s->of[at >> s->shift];
	size_t offset = at & (((size_t)1 << s->shift) - 1);

	if (g->replaced == NULL || offset >= mk_records_begin(g->bytes))
		return false;
	*out = (struct mk_guard_page){ g->fd, (int64_t)offset,
		&g->replaced[offset / mk_guard_page_bytes()], &g->is_torn };
	return true;
}

/* Read-ahead is off, so that the kernel caches, dirties and writes single pages. */
static bool map_marks(struct mk_segment *g)
{
	size_t bytes = mk_records_begin(g->bytes);

	g->replaced = mk_alloc(bytes / mk_guard_page_bytes() + 1);
	if (mmap(g->base, bytes, PROT_READ | PROT_WRITE, MAP_FIXED | MAP_SHARED, g->fd, 0) == MAP_FAILED)
		return false;
	madvise(g->base, bytes, MADV_RANDOM);
	mk_segment_file_no_readahead(g->fd);
	return true;
}

void mk_segment_drop(struct mk_segments *s, struct mk_segment *g)
{
	if (g->is_dropped)
		return;
	end_writes(g);
	if (g->name[0] != '\0' && unlinkat(s->dir_fd, g->name, 0) < 0 && errno != ENOENT)
		mk_log(NULL, MK_WARN, "a journal file can't be removed", "file=%s/%s error=%s",
		       s->dir, g->name, strerror(errno));
	/* Whoever retires a record of it may still set its mark: in memory of no
	 * file. That replaces the mapping in one step; if it can't be done, the
	 * file's blocks stay until the slot is free. */
	(void)mmap(g->base, mk_records_begin(g->bytes), PROT_READ | PROT_WRITE,
	           MAP_FIXED | MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	unmap_whole(g);
	if (g->fd >= 0)
		close(g->fd);
	g->fd = -1;
	atomic_fetch_sub(&s->bytes, g->bytes);
	g->is_dropped = true;
	mk_segments_refill_reserve(s);
}

/* Address space without memory, at that address unless it is NULL. gcore would write all its gigabytes. */
static void *reserve(void *at, size_t bytes)
{
	void *p = mmap(at, bytes, PROT_NONE,
	               (at != NULL ? MAP_FIXED : 0) | MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

	if (p != MAP_FAILED)
		madvise(p, bytes, MADV_DONTDUMP);
	return p;
}

void mk_segment_free(struct mk_segments *s, struct mk_segment *g)
{
	mk_segment_drop(s, g);
	reserve(g->base, (size_t)1 << s->shift);
	mk_free(atomic_load(&g->forwards));
	atomic_store(&g->forwards, NULL);
	mk_free((void *)(uintptr_t)g->replaced);
	g->replaced = NULL;
	atomic_store(&g->is_torn, false);
	atomic_store(&g->is_current, false);
	atomic_store(&g->has_new_records, false);
	atomic_store(&g->is_dirty, false);
	atomic_store(&g->is_suspect, false);
	atomic_store(&g->is_pinned, false);
	atomic_store(&g->is_moved, false);
	g->is_dropped = g->is_loaded = false;
	g->name[0] = '\0';
	atomic_store(&g->state, MK_SEGMENT_FREE);
	atomic_fetch_sub(&s->taken, 1);
}

struct mk_segment *mk_segment_adopt(struct mk_segments *s, const char *name, int fd, uint32_t bytes)
{
	struct mk_segment *g = slot_take(s, bytes, INT64_MAX);

	mk_assert(g != NULL);                  /* each file has been counted    */
	g->fd = fd;
	g->is_loaded = true;
	memcpy(g->name, name, strlen(name) + 1);       /* mk_segment_name_parse: it fits */
	atomic_store(&g->live, 0);
	atomic_store(&g->state, MK_SEGMENT_USED);
	return map_marks(g) ? g : NULL;
}

struct mk_segment *mk_segment_new(struct mk_segments *s, uint32_t bytes, int64_t limit, int *err_out)
{
	struct mk_segment *g = slot_take(s, bytes, limit);
	int r;

	if (g == NULL) {
		*err_out = -MK_ELIMIT;
		return NULL;
	}
	name_make(g, next_seq(s));
	g->fd = openat(s->dir_fd, g->name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (g->fd < 0) {
		g->name[0] = '\0';
		goto fail;
	}
	/* The blocks are there from now on, so on most file systems no write can meet a full disk. */
	r = mk_segment_allocate(s, g);
	if (r != 0) {
		errno = r;
		goto fail;
	}
	if (!map_marks(g))
		goto fail;
	atomic_store(&s->dir_is_dirty, true);
	return g;
fail:
	atomic_store(&s->met_full_disk, errno == ENOSPC || errno == EDQUOT);
	mk_log(NULL, MK_ERROR, "a journal file can't be made", "dir=%s bytes=%u error=%s",
	       s->dir, g->bytes, strerror(errno));
	mk_segment_free(s, g);
	*err_out = -MK_EIO;
	return NULL;
}

/* It takes the lock, because a worker may still flush the records that g had before. */
static void begin_records(struct mk_segment *g, uint32_t offset)
{
	pthread_mutex_lock(&g->lock);
	g->used = g->zeroed = g->synced = offset;
	atomic_store(&g->written, offset);
	g->records = 0;
	pthread_mutex_unlock(&g->lock);
}

struct mk_segment *mk_segment_placeholder(struct mk_segments *s)
{
	struct mk_segment *g = slot_take(s, MK_SEGMENT_MIN, INT64_MAX);

	mk_assert(g != NULL);                  /* EXTRA_SLOTS                   */
	mk_segment_drop(s, g);
	g->seq = 0;
	begin_records(g, mk_records_end(g->bytes));
	atomic_store(&g->state, MK_SEGMENT_SPARE);
	return g;
}

/* Both headers, and zeros where the first record will be. 0 or an errno. */
static int write_heads(struct mk_segment *g, const struct mk_segment_head *h)
{
	static const struct mk_record none;
	int error = write_fully(g->fd, h, sizeof(*h), 0);

	if (error == 0)
		error = write_fully(g->fd, h, sizeof(*h), mk_records_end(g->bytes));
	if (error == 0)
		error = write_fully(g->fd, &none, sizeof(none), mk_records_begin(g->bytes));
	return error;
}

/* The new seed is synced first. Otherwise a power cut could leave the old records without their marks, and
 * they would all be replayed. 0 or an errno. */
static int clear_marks(struct mk_segment *g)
{
	if (mk_journal_fdatasync(g->fd) < 0)
		return errno;
	/* The old records may be cached in large folios. */
	posix_fadvise(g->fd, mk_records_begin(g->bytes), 0, POSIX_FADV_DONTNEED);
	memset(g->base + MK_SEGMENT_HEAD, MK_MARK_NONE, g->used / MK_RECORD_ALIGN);
	return atomic_load(&g->is_torn) ? ENOSPC : 0;
}

/*
 * Writes over old bytes take turns, which would hold many workers up. So for them the file system makes the
 * old records read as zeros, if it can. That writes no data and keeps the blocks, but costs some metadata.
 */
static bool clear_records(const struct mk_segments *s, const struct mk_segment *g)
{
	uint32_t begin = mk_records_begin(g->bytes);

	return s->has_many_workers &&
	       fallocate(g->fd, FALLOC_FL_ZERO_RANGE, begin, mk_records_end(g->bytes) - begin) == 0;
}

int mk_segment_arm(struct mk_segments *s, struct mk_segment *g)
{
	char old[sizeof(g->name)];
	uint64_t seq = next_seq(s);
	struct mk_segment_head h = mk_segment_head_make(seq, g->bytes);
	bool is_reused = atomic_load(&g->state) == MK_SEGMENT_USED;
	int error;

	end_writes(g);
	memcpy(old, g->name, sizeof(old));
	name_make(g, seq);
	if (renameat(s->dir_fd, old, s->dir_fd, g->name) < 0) {
		mk_log(NULL, MK_ERROR, "a journal file can't be renamed",
		       "dir=%s from=%s to=%s error=%s", s->dir, old, g->name, strerror(errno));
		memcpy(g->name, old, sizeof(old));
		return -MK_EIO;
	}
	atomic_store(&s->dir_is_dirty, true);
	error = write_heads(g, &h);
	if (error == 0 && is_reused)
		error = clear_marks(g);
	if (error != 0) {
		mk_log(NULL, MK_ERROR, "a journal file can't be prepared", "file=%s/%s error=%s", s->dir,
		       g->name, strerror(error));
		return -MK_EIO;
	}
	g->seed = h.seed;
	g->has_old_bytes = is_reused && !clear_records(s, g);
	begin_records(g, mk_records_begin(g->bytes));
	atomic_store(&g->live, 0);
	atomic_store(&g->is_dirty, true);
	atomic_store(&g->state, MK_SEGMENT_SPARE);
	return 0;
}

/* ---- opening ------------------------------------------------------------------- */

static int64_t mtime_ms(const struct stat *st)
{
	return (int64_t)st->st_mtim.tv_sec * 1000 + st->st_mtim.tv_nsec / 1000000;
}

/* The directory's own time is that of an orderly stop, which may leave no file. */
int64_t mk_journal_written(const char *dir)
{
	DIR *d = opendir(dir);
	struct dirent *e;
	struct stat st;
	int64_t newest = 0;
	uint64_t seq;

	if (d == NULL)
		return 0;
	if (fstat(dirfd(d), &st) == 0)
		newest = mtime_ms(&st);
	while ((e = readdir(d)) != NULL)
		if (mk_segment_name_parse(e->d_name, &seq) && fstatat(dirfd(d), e->d_name, &st, 0) == 0 &&
		    mtime_ms(&st) > newest)
			newest = mtime_ms(&st);
	closedir(d);
	return newest;
}

/* How many files there are, the size of the largest, the newest number. */
static int survey(struct mk_segments *s, unsigned *files_out, int64_t *largest_out)
{
	DIR *d = fdopendir(dup(s->dir_fd));
	struct dirent *e;
	struct stat st;
	uint64_t seq;

	*files_out = 0;
	*largest_out = 0;
	if (d == NULL)
		return -MK_EIO;
	rewinddir(d);
	while ((e = readdir(d)) != NULL) {
		if (!mk_segment_name_parse(e->d_name, &seq) || fstatat(s->dir_fd, e->d_name, &st, 0) < 0)
			continue;
		++*files_out;
		if (st.st_size > *largest_out)
			*largest_out = st.st_size;
		if (seq > atomic_load(&s->seq))
			atomic_store(&s->seq, seq);
	}
	closedir(d);
	return 0;
}

int mk_segments_open(struct mk_segments *s, const char *dir, uint32_t segment_bytes,
	int64_t max_bytes, unsigned workers, struct mk_diag *d)
{
	int64_t largest, size;
	unsigned files;
	int r = -MK_EIO;

	memset(s, 0, sizeof(*s));
	s->dir_fd = -1;
	s->dir = mk_strdup(dir);
	s->segment_bytes = segment_bytes;
	s->max_bytes = max_bytes;
	s->has_many_workers = workers > MK_SEGMENT_WRITERS;
	pthread_mutex_init(&s->lock, NULL);
	if (mkdir(dir, 0700) < 0 && errno != EEXIST) {
		mk_diag_add(d, "journal directory %s can't be made: %s", dir, strerror(errno));
		goto fail;
	}
	s->dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (s->dir_fd < 0) {
		mk_diag_add(d, "journal directory %s can't be opened: %s", dir, strerror(errno));
		goto fail;
	}
	if (flock(s->dir_fd, LOCK_EX | LOCK_NB) < 0) {
		r = errno == EWOULDBLOCK ? -MK_ECONFLICT : -MK_EIO;
		mk_diag_add(d, "journal directory %s can't be locked: %s", dir,
			errno == EWOULDBLOCK ? "another process is using it" : strerror(errno));
		goto fail;
	}
	if (survey(s, &files, &largest) < 0 || largest > 2 * MK_SEGMENT_MAX) {
		mk_diag_add(d, "journal directory %s can't be read, or holds a file of %lld bytes",
			dir, (long long)largest);
		goto fail;
	}
	/* A slot holds the marks of a file. Converting one of version 1 may double its size. */
	size = (largest > segment_bytes ? largest : segment_bytes) * 2 / MK_RECORD_ALIGN + MK_SEGMENT_MIN;
	while (INT64_C(1) << s->shift < size || (size_t)1 << s->shift < mk_guard_page_bytes())
		s->shift++;
	files *= 2;
	/* Slots whose file is gone may still have stanzas tied to them, hence
	 * many more than files can be: addresses cost nothing. */
	s->slots = (unsigned)(max_bytes / segment_bytes) * SLOTS_PER_FILE + EXTRA_SLOTS + files;
	do {
		s->area = reserve(NULL, (size_t)s->slots << s->shift);
	} while (s->area == MAP_FAILED && (s->slots /= 2) > EXTRA_SLOTS + files);
	if (s->area == MAP_FAILED) {
		mk_diag_add(d, "there is no address space for the journal: %s", strerror(errno));
		goto fail;
	}
	s->of = mk_alloc_sparse(s->slots * sizeof(*s->of));
	mk_guard_add(s->area, (size_t)s->slots << s->shift, page_find, s);
	return 0;
fail:
	s->area = NULL;
	mk_segments_close(s);
	return r;
}

void mk_segments_lend(struct mk_segments *s)
{
	flock(s->dir_fd, LOCK_UN);
}

int mk_segments_take_back(struct mk_segments *s)
{
	struct dirent **list = NULL;
	uint64_t seq;
	int n;

	if (flock(s->dir_fd, LOCK_EX | LOCK_NB) < 0)
		return errno == EWOULDBLOCK ? -MK_ECONFLICT : -MK_EIO;
	n = scandirat(s->dir_fd, ".", &list, NULL, NULL);
	for (int i = 0; i < n; i++) {
		if (mk_segment_name_parse(list[i]->d_name, &seq) && seq > atomic_load(&s->seq))
			unlinkat(s->dir_fd, list[i]->d_name, 0);
		free(list[i]);
	}
	free(list);
	return n < 0 ? -MK_EIO : 0;
}

void mk_segments_close(struct mk_segments *s)
{
	for (unsigned i = 0; s->of != NULL && i < atomic_load(&s->top); i++) {
		unmap_whole(&s->of[i]);
		if (s->of[i].fd >= 0)
			close(s->of[i].fd);
		mk_free(atomic_load(&s->of[i].forwards));
		mk_free((void *)(uintptr_t)s->of[i].replaced);
		mk_buf_free(&s->of[i].unwritten);
		pthread_mutex_destroy(&s->of[i].lock);
		pthread_cond_destroy(&s->of[i].write_ended);
	}
	if (s->area != NULL)
		mk_guard_remove(s->area);
	if (s->area != NULL)
		munmap(s->area, (size_t)s->slots << s->shift);
	if (s->dir_fd >= 0)
		close(s->dir_fd);              /* and unlocks it                */
	if (s->reserve_bytes != 0)
		close(s->reserve_fd);
	mk_free(s->of);
	mk_free(s->dir);
	pthread_mutex_destroy(&s->lock);
	memset(s, 0, sizeof(*s));
	s->dir_fd = -1;
}
