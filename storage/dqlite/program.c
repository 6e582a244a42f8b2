/*
 * dqlite/program.c - finds and executes the helper's program, which lies beside the plugin
 */
#include "inner.h"

#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "channel.h"

#ifndef HELPER_FOLDER                  /* relative to the file that has this code */
#define HELPER_FOLDER ""
#endif
#define LOCK_FD 3

/* The core loads a plugin through a descriptor, so dladdr does not know its path. */
static bool find_program(char path_out[PATH_MAX])
{
	FILE *maps = fopen("/proc/self/maps", "re");
	uintptr_t code = (uintptr_t)find_program;
	char line[PATH_MAX + 128], *rest;
	bool is_found = false;

	if (maps == NULL)
		return false;
	while (!is_found && fgets(line, sizeof line, maps) != NULL) {
		const char *first = strchr(line, '/'), *last = strrchr(line, '/');

		if (first != NULL && strtoull(line, &rest, 16) <= code && code < strtoull(rest + 1, NULL, 16))
			is_found = snprintf(path_out, PATH_MAX, "%.*s/" HELPER_FOLDER HELPER_NAME,
				(int)(last - first), first) < PATH_MAX;
	}
	fclose(maps);
	return is_found;
}

/* The core's rule for plugins. It has checked the folder. */
static const char *check_program(const char *path)
{
	struct stat s;

	if (lstat(path, &s) < 0)
		return strerror(errno);
	if (!S_ISREG(s.st_mode) || (s.st_uid != 0 && s.st_uid != geteuid()) ||
	    (s.st_mode & (S_IWGRP | S_IWOTH)))
		return "it must be a regular file that only root or the server's user can write";
	return NULL;
}

/* Signals are blocked until the helper ignores them. It stays in the server's process group. */
static const char *spawn(const char *path, char *const *argv, int channel, int lock, pid_t *pid_out)
{
	posix_spawn_file_actions_t files;
	posix_spawnattr_t attributes;
	sigset_t all;

	sigfillset(&all);
	posix_spawn_file_actions_init(&files);
	posix_spawn_file_actions_adddup2(&files, channel, STDIN_FILENO);
	posix_spawn_file_actions_adddup2(&files, lock, LOCK_FD);
	posix_spawn_file_actions_addclosefrom_np(&files, LOCK_FD + 1);
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
	posix_spawnattr_setsigmask(&attributes, &all);
	int error = posix_spawn(pid_out, path, &files, &attributes, argv, environ);
	posix_spawnattr_destroy(&attributes);
	posix_spawn_file_actions_destroy(&files);
	return error != 0 ? strerror(error) : NULL;
}

pid_t program_run(struct mk_backend_db *db, char *const *argv, int channel, struct mk_diag *d)
{
	char path[PATH_MAX] = HELPER_NAME;
	const char *error = find_program(path) ? check_program(path) : "the plugin's folder is not known";
	pid_t pid = 0;

	if (error == NULL)
		error = spawn(path, argv, channel, db->lock_fd, &pid);
	if (error == NULL)
		return pid;
	explain(db, d, "%s can't be run: %s", path, error);
	return 0;
}
