/*
 * main/descriptors.c - file descriptors that leaked through exec
 *
 * Libraries (libmariadb, hiredis, libnats and others) open descriptors without close-on-exec, so an
 * upgrade or a restore would carry them into the next program, where nothing closes them. The new program
 * does the cleaning, because that can't race with a thread that is just connecting.
 *
 * Descriptors that the operator gave to the first process stay open, because the configuration may name
 * them as /dev/fd/N. The first process lists them in the environment.
 */
#include "main/descriptors.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/ban.h"

#define INHERITED "MEERKAT_INHERITED_FDS"      /* each number between commas: ",3,7," */

static bool survives_exec(int fd)
{
	int flags = fcntl(fd, F_GETFD);

	return flags >= 0 && (flags & FD_CLOEXEC) == 0;
}

void mk_descriptors_close_leaked(bool is_upgrade)
{
	const char *inherited = getenv(INHERITED);
	bool is_first = inherited == NULL && !is_upgrade;
	DIR *dir = opendir("/proc/self/fd");
	struct mk_buf kept = { 0 };

	if (dir == NULL)
		return;
	mk_buf_printf(&kept, ",");
	for (const struct dirent *e; (e = readdir(dir)) != NULL; ) {
		int fd = (int)strtol(e->d_name, NULL, 10);
		char entry[16];

		if (fd <= STDERR_FILENO || !survives_exec(fd))
			continue;
		snprintf(entry, sizeof entry, ",%d,", fd);
		if (is_first || (inherited != NULL && strstr(inherited, entry) != NULL))
			mk_buf_printf(&kept, "%d,", fd);
		else
			close(fd);
	}
	closedir(dir);
	setenv(INHERITED, mk_buf_z(&kept), 1);
	mk_buf_free(&kept);
}
