/*
 * base/io.c - see meerkat/io.h
 *
 * Needs libc only, so that meerkatctl and meerkat-pam can use it, too. mk_buf_read is in buf.c.
 */
#include <meerkat/io.h>

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <unistd.h>
#include "base/ban.h"

ssize_t mk_read_fully(int fd, void *p, size_t n, int64_t offset)
{
	size_t done = 0;

	while (done < n) {
		char *to = (char *)p + done;
		ssize_t r = offset < 0 ? read(fd, to, n - done)
				       : pread(fd, to, n - done, offset + (off_t)done);

		if (r == 0)
			break;
		if (r > 0)
			done += (size_t)r;
		else if (errno != EINTR)
			return -1;
	}
	return (ssize_t)done;
}

int mk_write_fully(int fd, const void *p, size_t n, int64_t offset)
{
	for (size_t done = 0; done < n;) {
		const char *from = (const char *)p + done;
		ssize_t r = offset < 0 ? write(fd, from, n - done)
				       : pwrite(fd, from, n - done, offset + (off_t)done);

		if (r == 0)
			errno = ENOSPC;
		if (r > 0)
			done += (size_t)r;
		else if (errno != EINTR)
			return -1;
	}
	return 0;
}

static void close_keeping_errno(int fd)
{
	int error = errno;

	close(fd);
	errno = error;
}

int mk_sync_folder(int at, const char *path)
{
	int fd = openat(at, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return -1;
	int r = fsync(fd);

	close_keeping_errno(fd);
	return r;
}

int mk_sync_name(const char *path)
{
	char *copy = strdup(path);
	int r = copy != NULL ? mk_sync_folder(AT_FDCWD, dirname(copy)) : -1;

	free(copy);
	return r;
}

pid_t mk_spawn(const char *const *argv, int in, int out, bool is_helper)
{
	posix_spawn_file_actions_t files;
	posix_spawnattr_t how;
	sigset_t none, defaults;
	pid_t pid;

	sigemptyset(&none);
	sigfillset(&defaults);
	if (!is_helper) {
		/* What nohup or a shell has told us to ignore, the program ignores too. */
		sigdelset(&defaults, SIGHUP);
		sigdelset(&defaults, SIGINT);
		sigdelset(&defaults, SIGQUIT);
	}
	posix_spawn_file_actions_init(&files);
	if (in != STDIN_FILENO)
		posix_spawn_file_actions_adddup2(&files, in, STDIN_FILENO);
	if (out != STDOUT_FILENO)
		posix_spawn_file_actions_adddup2(&files, out, STDOUT_FILENO);
	if (is_helper)
		posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
	posix_spawnattr_init(&how);
	posix_spawnattr_setflags(&how,
		POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | (is_helper ? POSIX_SPAWN_SETPGROUP : 0));
	posix_spawnattr_setsigmask(&how, &none);
	posix_spawnattr_setsigdefault(&how, &defaults);
	int error = (is_helper ? posix_spawn : posix_spawnp)(&pid, argv[0], &files, &how,
		(char *const *)(uintptr_t)argv, environ);

	posix_spawnattr_destroy(&how);
	posix_spawn_file_actions_destroy(&files);
	errno = error;
	return error == 0 ? pid : -1;
}

pid_t mk_spawn_reading(const char *const *argv, int *output)
{
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -1;
	pid_t pid = mk_spawn(argv, STDIN_FILENO, ends[1], false);

	close_keeping_errno(ends[1]);
	if (pid < 0)
		close_keeping_errno(ends[0]);
	else
		*output = ends[0];
	return pid;
}
