/*
 * stat.c - virtual times for the files of the simulation's tmpfs
 *
 * disk.c sets the time of a file after each write. A time that the kernel has set, as for a new entry in
 * a folder, is replaced when a program first looks at it. All times of a file read as its mtime.
 */
#include <fcntl.h>

#include "library.h"

#define FIXED_DEVICE 255               /* the real number depends on the host's other mounts */

static struct timespec wall_time(void) { return as_timespec(world->now + clock_offset(CLOCK_REALTIME)); }

void stat_touch(int fd, const char *path)
{
	struct timespec times[] = { wall_time(), wall_time() };

	SYS(utimensat, fd, path, times, 0);
}

static struct timespec virtual_time(struct timespec t, int fd, const char *path, mode_t mode)
{
	if (t.tv_sec < world->real_start || t.tv_sec > SYS(time, 0) + 1)
		return t;
	if (S_ISLNK(mode))
		return as_timespec(EPOCH + BOOT);
	stat_touch(fd, path != NULL && *path != '\0' ? path : NULL);
	return wall_time();
}

static long get_stat(const struct call *c, int fd, const char *path, struct stat *s)
{
	long r = pass(c);

	if (r == 0 && s->st_dev == world->device) {
		s->st_dev = FIXED_DEVICE;
		s->st_atim = s->st_ctim = s->st_mtim = virtual_time(s->st_mtim, fd, path, s->st_mode);
	}
	return r;
}

static long set_times(struct call c)
{
	const struct timespec *given = (const struct timespec *)c.a[2];
	struct timespec times[2];

	for (int i = 0; i < 2; i++)
		times[i] = given == NULL || given[i].tv_nsec == UTIME_NOW ? wall_time() : given[i];
	c.a[2] = (long)times;
	return pass(&c);
}

long stat_call(struct call *c)
{
	long *a = c->a;

	switch (c->nr) {
	case SYS_stat: case SYS_lstat:
		return get_stat(c, AT_FDCWD, (const char *)a[0], (struct stat *)a[1]);
	case SYS_fstat:
		return get_stat(c, a[0], NULL, (struct stat *)a[1]);
	case SYS_newfstatat:
		return get_stat(c, a[0], (const char *)a[1], (struct stat *)a[2]);
	case SYS_statx:                        /* libc falls back to newfstatat */
		return -ENOSYS;
	case SYS_utimensat:
		return set_times(*c);
	}
	return UNHANDLED;
}
