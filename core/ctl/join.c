/*
 * ctl/join.c - meerkatctl: `cluster join` writes the node's settings to conf.d/cluster.yml
 *
 * The server may not write its own configuration, so this program does, with the caller's rights. A dry run
 * checks the token and the storage, and a temporary file proves that the folder is writable. Only then does
 * the server store its certificate, and the temporary file gets its name.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ctl/tool.h"

#define SETTINGS "cluster.yml"

struct settings_file { char folder[PATH_MAX], temporary[PATH_MAX + 32], path[PATH_MAX + 32]; int fd; };

static bool is_ok(const json_t *answer) { return json_is_true(json_object_get(answer, "ok")); }

/* The temporary name does not end with .yml, so the server never reads it. */
static bool create(struct settings_file *f, const char *config)
{
	const char *slash = strrchr(config, '/');

	snprintf(f->folder, sizeof f->folder, "%.*sconf.d", slash != NULL ? (int)(slash + 1 - config) : 0,
		config);
	snprintf(f->temporary, sizeof f->temporary, "%s/.cluster.XXXXXX", f->folder);
	snprintf(f->path, sizeof f->path, "%s/" SETTINGS, f->folder);
	if (mkdir(f->folder, 0755) == 0 && chmod(f->folder, 0755) < 0)
		return false;
	f->fd = mkostemp(f->temporary, O_CLOEXEC);
	return f->fd >= 0 && fchmod(f->fd, 0644) == 0;
}

static bool commit(const struct settings_file *f, const char *text)
{
	size_t n = strlen(text);
	int folder;

	errno = ENOSPC;                /* a short write sets none */
	if (write(f->fd, text, n) != (ssize_t)n || fsync(f->fd) < 0 || rename(f->temporary, f->path) < 0)
		return false;
	if ((folder = open(f->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) >= 0) {
		fsync(folder);
		close(folder);
	}
	return true;
}

static int cannot_write(const struct settings_file *f)
{
	fprintf(stderr, "meerkatctl: %s can't be written: %s\n"
		"Run this as root, or add --print to get the settings on standard output instead.\n",
		f->path, strerror(errno));
	return EXIT_FAILED;
}

static int join(const struct settings_file *f, json_t *args, bool as_json)
{
	json_t *answer = ask("cluster join", json_incref(args));
	int r = is_ok(answer) && !commit(f, field(answer, "text")) ? cannot_write(f) : 0;

	/* The output is YAML, because scripts redirect it into a file in conf.d. */
	if (r == 0 && is_ok(answer) && !as_json)
		printf("# Written to %s. Start or restart the server now.\n", f->path);
	if (r == 0)
		r = show(answer, as_json);
	json_decref(answer);
	return r;
}

int join_cluster(json_t *args, bool as_json)
{
	struct settings_file f = { .fd = -1 };
	json_t *trial = json_copy(args), *answer;
	int r;

	json_object_set_new(trial, "dry-run", json_true());
	answer = ask("cluster join", trial);
	if (!is_ok(answer))
		r = show(answer, as_json);
	else if (!create(&f, field(json_array_get(json_object_get(answer, "rows"), 0), "config")))
		r = cannot_write(&f);
	else
		r = join(&f, args, as_json);
	if (f.fd >= 0) {
		unlink(f.temporary);
		close(f.fd);
	}
	json_decref(answer);
	return r;
}
