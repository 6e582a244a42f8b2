/*
 * disk.c - reads, writes and syncs of regular files, and the faults of their disk
 *
 * A fault applies to the files below one folder. Accesses through mmap are not affected.
 */
#include <fcntl.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "library.h"

static bool is_within(const char *path, const char *folder)
{
	size_t n = length_of(folder);

	return starts_with(path, folder) && (path[n] == '/' || path[n] == '\0');
}

long disk_repair(const char *folder)
{
	long hits = 0;

	for (int i = world->disk_count - 1; i >= 0; i--) {
		if (!is_within(world->disks[i].folder, folder))
			continue;
		hits += world->disks[i].hits;
		world->disks[i] = world->disks[--world->disk_count];
	}
	return hits;
}

long disk_break(const char *folder, enum disk_fault fault, unsigned odds)
{
	struct disk *d;

	if (odds == 0 || length_of(folder) >= MAX_FOLDER)
		return -EINVAL;
	if (world->disk_count == MAX_DISKS)
		return -ENOBUFS;
	d = &world->disks[world->disk_count++];
	*d = (struct disk){ .fault = fault, .odds = odds };
	put_text(d->folder, folder);
	return 0;
}

/* Whether the fault hits this call. The file is at the path if that is absolute, and else at or below fd. */
static bool is_hit(enum disk_fault fault, int fd, const char *path)
{
	char link[48] = "/proc/self/cwd", target[MAX_FOLDER + 1] = "";

	for (struct disk *d = world->disks; d < world->disks + world->disk_count; d++) {
		if (d->fault != fault)
			continue;
		if (*path != '/') {
			if (fd != AT_FDCWD)
				put_number(put_text(link, "/proc/self/fd/"), fd);
			SYS(readlink, link, target, MAX_FOLDER);
			path = target;
		}
		if (is_within(path, d->folder) && roll(&world->disk_rng) % d->odds == 0) {
			d->hits++;
			return true;
		}
	}
	return false;
}

static bool is_vector(const struct call *c) { return c->nr == SYS_writev || c->nr == SYS_pwritev; }

static long size_of_write(const struct call *c)
{
	size_t size = 0;

	if (!is_vector(c))
		return c->a[2];
	for (int i = 0; i < (int)c->a[2]; i++)
		size += ((const struct iovec *)c->a[1])[i].iov_len;
	return size;
}

static long offset_of_write(const struct call *c, const struct stat *s)
{
	if (SYS(fcntl, c->a[0], F_GETFL) & O_APPEND)
		return s->st_size;
	return c->nr == SYS_write || c->nr == SYS_writev ? SYS(lseek, c->a[0], 0, SEEK_CUR) : c->a[3];
}

static long write_part(struct call c, size_t size)
{
	struct iovec parts[is_vector(&c) ? (int)c.a[2] : 1];

	if (!is_vector(&c)) {
		c.a[2] = size;
		return pass(&c);
	}
	for (int i = 0; i < (int)c.a[2]; i++) {
		parts[i] = ((const struct iovec *)c.a[1])[i];
		parts[i].iov_len = earlier(parts[i].iov_len, size);
		size -= parts[i].iov_len;
	}
	c.a[1] = (long)parts;
	return pass(&c);
}

/* On a full disk, a file can still be written as far as its blocks reach. */
static long write_with_faults(const struct call *c, const struct stat *s)
{
	long fd = c->a[0], size = size_of_write(c), room = s->st_blocks * 512 - offset_of_write(c, s);

	if (is_hit(DISK_ERRORS, fd, ""))
		return -EIO;
	if (size > 0 && size > room && is_hit(DISK_FULL, fd, ""))
		return room > 0 ? write_part(*c, room) : -ENOSPC;
	if (size > 1 && is_hit(DISK_SHORT_WRITES, fd, ""))
		return write_part(*c, 1 + roll(&world->disk_rng) % (size - 1));
	return pass(c);
}

static long change_with_faults(const struct call *c, int fd, const struct stat *s)
{
	bool grows = true;

	switch (c->nr) {
	case SYS_write: case SYS_writev: case SYS_pwrite64: case SYS_pwritev:
		return write_with_faults(c, s);
	case SYS_ftruncate:
		grows = false;
		break;
	case SYS_fallocate:
		grows = !(c->a[1] & FALLOC_FL_PUNCH_HOLE) && c->a[2] + c->a[3] > s->st_blocks * 512;
		break;
	}
	if (is_hit(DISK_ERRORS, fd, ""))
		return -EIO;
	return grows && is_hit(DISK_FULL, fd, "") ? -ENOSPC : pass(c);
}

static long change_file(const struct call *c, int fd)
{
	struct stat s = { 0 };
	long r;

	if (SYS(fstat, fd, &s) < 0 || !S_ISREG(s.st_mode))
		return UNHANDLED;
	r = world->disk_count != 0 ? change_with_faults(c, fd, &s) : pass(c);
	if (r >= 0 && s.st_dev == world->device)
		stat_touch(fd, NULL);
	return r;
}

static long create(const struct call *c, int fd, const char *path)
{
	bool is_new = SYS(faccessat, fd, path, F_OK) == -ENOENT;
	long r;

	if (is_new && is_hit(DISK_FULL, fd, path))
		return -ENOSPC;
	r = pass(c);
	if (r >= 0 && is_new && starts_with(path, TMP_FOLDER))
		stat_touch(fd, path);
	return r;
}

static long get_free_space(const struct call *c, int fd, const char *path)
{
	struct statfs *s = (struct statfs *)c->a[1];
	long r = pass(c);

	if (r == 0 && is_hit(DISK_FULL, fd, path))
		s->f_bfree = s->f_bavail = 0;
	return r;
}

long disk_call(struct call *c)
{
	long *a = c->a;

	switch (c->nr) {
	case SYS_read: case SYS_readv: case SYS_pread64: case SYS_preadv:
		return is_hit(DISK_READ_ERRORS, a[0], "") ? -EIO : UNHANDLED;
	case SYS_write: case SYS_writev: case SYS_pwrite64: case SYS_pwritev:
	case SYS_ftruncate: case SYS_fallocate: case SYS_sendfile:
		return change_file(c, a[0]);
	case SYS_copy_file_range:
		return change_file(c, a[2]);
	case SYS_fsync: case SYS_fdatasync: case SYS_msync:
		yield_as(STALLED, world->now + 50 * US + roll_duration(&world->disk_rng, world->max_sync));
		while (c->nr != SYS_msync && is_hit(DISK_HANGS, a[0], ""))
			yield_as(STALLED, world->now + 100000 * US);
		return c->nr != SYS_msync && is_hit(DISK_ERRORS, a[0], "") ? -EIO : pass(c);
	case SYS_openat:
		return a[2] & O_CREAT ? create(c, a[0], (const char *)a[1]) : UNHANDLED;
	case SYS_mkdirat:
		return create(c, a[0], (const char *)a[1]);
	case SYS_mkdir:
		return create(c, AT_FDCWD, (const char *)a[0]);
	case SYS_statfs:
		return get_free_space(c, AT_FDCWD, (const char *)a[0]);
	case SYS_fstatfs:
		return get_free_space(c, a[0], "");
	}
	return UNHANDLED;
}
