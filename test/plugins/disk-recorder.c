/*
 * test/plugins/disk-recorder.c - records the writes and syncs of a process in one folder (LD_PRELOAD)
 *
 * RECORDER_FOLDER is the folder, and RECORDER_TRACE the file to which events are appended for
 * test/lib/mk/disk.py. RECORDER_BOOT_ID names a file that replaces the kernel's boot id, so that a later
 * start without this library looks like one after a reboot.
 *
 * Stores into a shared mapping make no call. So mapped files are compared with a copy before each sync, and
 * before each write to them. A sync does not reach the disk: it only takes SYNC_MS, so that an answer which
 * does not wait for it arrives before its end.
 *
 * A change and its event happen under one lock, which includes flock on the trace. A test that holds that
 * lock can kill the process without separating the two.
 */
#undef _FORTIFY_SOURCE
#undef _FILE_OFFSET_BITS
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define SHOWN      __attribute__((visibility("default")))
#define REAL(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))

enum { SECTOR = 512, SYNC_MS = 4 };
enum kind { CREATE = 1, MKDIR, RENAME, UNLINK, WRITE, STORE, RESIZE, SYNC_BEGIN, SYNC_END };

struct event {
	uint32_t kind, bytes;          /* bytes: of the data or paths that follow */
	uint64_t inode;
	int64_t number;                /* an offset, a size, or the thread of a sync */
};

/* A file with a shared mapping. */
struct mapped {
	struct mapped *next;
	int fd;
	uint64_t inode;
	const char *address;
	size_t bytes;                  /* 0 if it is read-only                  */
	size_t length;
	char copy[];                   /* the content according to the trace    */
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static const char *folder;
static int trace = -1;
static struct mapped *all_mapped;      /* the newest first                      */

__attribute__((constructor)) static void trace_open(void)
{
	const char *path = getenv("RECORDER_TRACE");

	folder = getenv("RECORDER_FOLDER");
	if (path == NULL || folder == NULL)
		abort();
	trace = REAL(open)(path, O_WRONLY | O_APPEND | O_CLOEXEC);
	if (trace < 0)
		abort();
}

static void lock(void)
{
	pthread_mutex_lock(&mutex);
	while (flock(trace, LOCK_EX) < 0 && errno == EINTR)
		;
}

static void unlock(void)
{
	int error = errno;

	flock(trace, LOCK_UN);
	pthread_mutex_unlock(&mutex);
	errno = error;
}

static void record(enum kind kind, uint64_t inode, int64_t number, const void *data, size_t bytes)
{
	struct event e = { kind, (uint32_t)bytes, inode, number };
	struct iovec parts[] = { { &e, sizeof e }, { (void *)(uintptr_t)data, bytes } };

	if (writev(trace, parts, 2) != (ssize_t)(sizeof e + bytes))
		abort();
}

/* ---- which files are recorded -------------------------------------------------------- */

/* SQLite builds its index of the WAL (-shm) anew after a crash, whatever the file holds. */
static bool is_recorded(const char *path)
{
	size_t n = folder != NULL ? strlen(folder) : 0;

	return n != 0 && strncmp(path, folder, n) == 0 && (path[n] == '/' || path[n] == '\0') &&
	       strstr(path + n, "-shm") == NULL;
}

static void path_of_fd(int fd, char out[PATH_MAX])
{
	char link[32];
	ssize_t n;

	snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
	n = readlink(fd == AT_FDCWD ? "/proc/self/cwd" : link, out, PATH_MAX - 1);
	out[n > 0 ? n : 0] = '\0';
}

/* Makes the absolute path; returns whether it is recorded. */
static bool resolve(int dir, const char *name, char out[PATH_MAX])
{
	size_t n = 0;

	if (name[0] != '/') {
		path_of_fd(dir, out);
		n = strlen(out);
	}
	snprintf(out + n, PATH_MAX - n, "%s%s", n != 0 ? "/" : "", name);
	return is_recorded(out);
}

/* 0 if the file is not recorded. */
static uint64_t inode_of(int fd)
{
	char path[PATH_MAX];
	struct stat st;

	if (fd < 0 || fstat(fd, &st) < 0 || !(S_ISREG(st.st_mode) || S_ISDIR(st.st_mode)))
		return 0;
	path_of_fd(fd, path);
	return is_recorded(path) ? st.st_ino : 0;
}

/* ---- mappings ------------------------------------------------------------------------ */

static void record_stores(struct mapped *m)
{
	char *now = malloc(m->bytes + 1);
	ssize_t size = now != NULL ? pread(m->fd, now, m->bytes, 0) : -1;

	if (size < 0)
		abort();
	for (ssize_t at = 0; at < size; at += SECTOR) {
		size_t n = size - at < SECTOR ? (size_t)(size - at) : SECTOR;

		if (memcmp(now + at, m->copy + at, n) != 0)
			record(STORE, m->inode, at, now + at, n);
	}
	memcpy(m->copy, now, (size_t)size);
	free(now);
}

/* Also forgets the files that were removed. */
static void record_all_stores(void)
{
	for (struct mapped **link = &all_mapped, *m; (m = *link) != NULL;) {
		struct stat st;

		record_stores(m);
		if (fstat(m->fd, &st) == 0 && st.st_nlink > 0) {
			link = &m->next;
			continue;
		}
		*link = m->next;
		close(m->fd);
		free(m);
	}
}

SHOWN void *mmap(void *address, size_t bytes, int protection, int flags, int fd, off_t offset)
{
	void *p = REAL(mmap)(address, bytes, protection, flags, fd, offset);
	uint64_t inode = flags & MAP_SHARED ? inode_of(fd) : 0;
	size_t length = bytes + (size_t)offset;
	struct mapped *m;

	if (p == MAP_FAILED || inode == 0)
		return p;
	bytes = protection & PROT_WRITE ? length : 0;
	m = calloc(1, sizeof *m + bytes);
	if (m == NULL)
		abort();
	lock();
	*m = (struct mapped){ all_mapped, fcntl(fd, F_DUPFD_CLOEXEC, 0), inode, (char *)p - offset, bytes,
		length };
	if (pread(fd, m->copy, bytes, 0) < 0)
		abort();
	all_mapped = m;
	unlock();
	return p;
}

/* ---- writes -------------------------------------------------------------------------- */

static void record_write(uint64_t inode, size_t offset, const void *data, size_t bytes)
{
	record(WRITE, inode, (int64_t)offset, data, bytes);
	for (struct mapped *m = all_mapped; m != NULL; m = m->next)
		if (m->inode == inode && offset < m->bytes)
			memcpy(m->copy + offset, data, bytes < m->bytes - offset ? bytes : m->bytes - offset);
}

/* offset -1: at the position of fd. */
static ssize_t write_parts(int fd, const struct iovec *parts, int count, off64_t offset)
{
	uint64_t inode = inode_of(fd);
	ssize_t written;

	if (inode != 0) {
		lock();
		for (struct mapped *m = all_mapped; m != NULL; m = m->next)
			if (m->inode == inode)
				record_stores(m);
	}
	written = offset == -1 ? writev(fd, parts, count) : pwritev64(fd, parts, count, offset);
	if (inode == 0)
		return written;
	if (offset == -1 && written > 0)
		offset = lseek(fd, 0, SEEK_CUR) - written;
	for (ssize_t done = 0; done < written && count > 0; parts++, count--) {
		size_t left = (size_t)(written - done), n = parts->iov_len < left ? parts->iov_len : left;

		record_write(inode, (size_t)(offset + done), parts->iov_base, n);
		done += (ssize_t)n;
	}
	unlock();
	return written;
}

SHOWN ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t offset)
{
	return write_parts(fd, parts, count, offset);
}

SHOWN ssize_t pwrite64(int fd, const void *data, size_t bytes, off64_t offset)
{
	return write_parts(fd, &(struct iovec){ (void *)(uintptr_t)data, bytes }, 1, offset);
}

SHOWN ssize_t pwrite(int fd, const void *data, size_t bytes, off_t offset)
{
	return pwrite64(fd, data, bytes, offset);
}

SHOWN ssize_t write(int fd, const void *data, size_t bytes)
{
	return pwrite64(fd, data, bytes, -1);
}

/* Ends a call that may have changed the size of a file, and that began with lock(). */
static int resized(int fd, int result)
{
	uint64_t inode = result == 0 ? inode_of(fd) : 0;
	struct stat st;

	if (inode != 0 && fstat(fd, &st) == 0)
		record(RESIZE, inode, st.st_size, NULL, 0);
	unlock();
	return result;
}

SHOWN int ftruncate64(int fd, off64_t size)
{
	lock();
	return resized(fd, REAL(ftruncate64)(fd, size));
}

SHOWN int ftruncate(int fd, off_t size)
{
	return ftruncate64(fd, size);
}

SHOWN int posix_fallocate(int fd, off_t offset, off_t bytes)
{
	lock();
	return resized(fd, REAL(posix_fallocate)(fd, offset, bytes));
}

/* Only FALLOC_FL_ZERO_RANGE changes what a file holds. */
SHOWN int fallocate(int fd, int mode, off_t offset, off_t bytes)
{
	uint64_t inode = mode == FALLOC_FL_ZERO_RANGE ? inode_of(fd) : 0;
	char *zeros;
	int r;

	if (inode == 0)
		return REAL(fallocate)(fd, mode, offset, bytes);
	zeros = calloc(1, (size_t)bytes);
	if (zeros == NULL)
		abort();
	lock();
	r = REAL(fallocate)(fd, mode, offset, bytes);
	if (r == 0)
		record_write(inode, (size_t)offset, zeros, (size_t)bytes);
	free(zeros);
	unlock();
	return r;
}

/* ---- syncs --------------------------------------------------------------------------- */

/* Syncs the bytes from `begin` to before `end`. */
static int sync_inode(uint64_t inode, int64_t begin, int64_t end)
{
	lock();
	record_all_stores();
	record(SYNC_BEGIN, inode, gettid(), NULL, 0);
	unlock();
	nanosleep(&(struct timespec){ .tv_nsec = SYNC_MS * 1000000L }, NULL);
	lock();
	record(SYNC_END, inode, gettid(), (int64_t[]){ begin, end }, 2 * sizeof begin);
	record_all_stores();
	unlock();
	return 0;
}

SHOWN int fsync(int fd)
{
	uint64_t inode = inode_of(fd);

	return inode != 0 ? sync_inode(inode, 0, INT64_MAX) : REAL(fsync)(fd);
}

SHOWN int fdatasync(int fd)
{
	return fsync(fd);
}

SHOWN int msync(void *address, size_t bytes, int flags)
{
	const char *p = address;
	uint64_t inode = 0;
	int64_t begin = 0;

	lock();
	for (struct mapped *m = all_mapped; m != NULL && inode == 0; m = m->next) {
		if (p < m->address || p >= m->address + m->length)
			continue;
		inode = m->inode;
		begin = p - m->address;
	}
	unlock();
	return inode != 0 && (flags & MS_SYNC) ? sync_inode(inode, begin, begin + (int64_t)bytes)
		: REAL(msync)(address, bytes, flags);
}

/* ---- names --------------------------------------------------------------------------- */

static void record_new(enum kind kind, const char *path)
{
	struct stat st;

	if (stat(path, &st) == 0)
		record(kind, st.st_ino, 0, path, strlen(path));
}

static int open_file(int dir, const char *name, int flags, va_list more)
{
	mode_t mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(more, mode_t) : 0;
	const char *boot_id = getenv("RECORDER_BOOT_ID");
	char path[PATH_MAX];
	bool is_new;
	int fd;

	if (boot_id != NULL && strcmp(name, "/proc/sys/kernel/random/boot_id") == 0)
		name = boot_id;
	if (!(flags & (O_CREAT | O_TRUNC)) || !resolve(dir, name, path))
		return openat64(dir, name, flags, mode);
	lock();
	is_new = access(path, F_OK) < 0;
	fd = openat64(dir, name, flags, mode);
	if (fd >= 0 && is_new)
		record_new(CREATE, path);
	else if (fd >= 0 && (flags & O_TRUNC))
		record(RESIZE, inode_of(fd), 0, NULL, 0);
	unlock();
	return fd;
}

SHOWN int openat(int dir, const char *name, int flags, ...)
{
	va_list more;
	int fd;

	va_start(more, flags);
	fd = open_file(dir, name, flags, more);
	va_end(more);
	return fd;
}

SHOWN int open(const char *name, int flags, ...)
{
	va_list more;
	int fd;

	va_start(more, flags);
	fd = open_file(AT_FDCWD, name, flags, more);
	va_end(more);
	return fd;
}

SHOWN int open64(const char *name, int flags, ...) __attribute__((alias("open")));

SHOWN int mkdir(const char *name, mode_t mode)
{
	char path[PATH_MAX];
	int r;

	lock();
	r = REAL(mkdir)(name, mode);
	if (r == 0 && resolve(AT_FDCWD, name, path))
		record_new(MKDIR, path);
	unlock();
	return r;
}

SHOWN int renameat(int old_dir, const char *old_name, int new_dir, const char *new_name)
{
	char paths[2 * PATH_MAX], *second;
	int r;

	lock();
	r = REAL(renameat)(old_dir, old_name, new_dir, new_name);
	if (r == 0 && resolve(old_dir, old_name, paths)) {
		second = paths + strlen(paths) + 1;
		resolve(new_dir, new_name, second);
		record(RENAME, 0, 0, paths, (size_t)(second - paths) + strlen(second));
	}
	unlock();
	return r;
}

SHOWN int rename(const char *old_name, const char *new_name)
{
	return renameat(AT_FDCWD, old_name, AT_FDCWD, new_name);
}

SHOWN int unlinkat(int dir, const char *name, int flags)
{
	char path[PATH_MAX];
	int r;

	lock();
	r = REAL(unlinkat)(dir, name, flags);
	if (r == 0 && resolve(dir, name, path))
		record(UNLINK, 0, 0, path, strlen(path));
	unlock();
	return r;
}

SHOWN int unlink(const char *name)
{
	return unlinkat(AT_FDCWD, name, 0);
}
