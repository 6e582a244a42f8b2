/*
 * ctl/client/join.c - meerkatctl: the commands that write settings to conf.d
 *
 * The server may not write its own configuration, so this program does, with the caller's rights. A dry run
 * checks the token and the storage, and a temporary file proves that the folder is writable. Only then does
 * the server store its certificate, and the temporary file gets its name.
 *
 * The commands that set up a region need their plugin, so it is started first. If it has no listener, their
 * dry run returns settings for one, which go to region.yml and are loaded before the command runs.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meerkat/io.h>

#include "ctl/client/tool.h"

struct settings_file { char folder[PATH_MAX], temporary[PATH_MAX + 32], path[PATH_MAX + 32]; int fd; };

static bool is_ok(const json_t *answer) { return json_is_true(json_object_get(answer, "ok")); }

/* The temporary name does not end with .yml, so the server never reads it. */
static bool create(struct settings_file *f, const char *config, const char *name)
{
	const char *slash = strrchr(config, '/');

	snprintf(f->folder, sizeof f->folder, "%.*sconf.d", slash != NULL ? (int)(slash + 1 - config) : 0,
		config);
	snprintf(f->temporary, sizeof f->temporary, "%s/.%s.XXXXXX", f->folder, name);
	snprintf(f->path, sizeof f->path, "%s/%s.yml", f->folder, name);
	if (mkdir(f->folder, 0755) == 0 && chmod(f->folder, 0755) < 0)
		return false;
	f->fd = mkostemp(f->temporary, O_CLOEXEC);
	return f->fd >= 0 && fchmod(f->fd, 0644) == 0;
}

static bool commit(const struct settings_file *f, const char *text)
{
	size_t n = strlen(text);

	if (mk_write_fully(f->fd, text, n, 0) < 0 || fsync(f->fd) < 0 || rename(f->temporary, f->path) < 0)
		return false;
	mk_sync_name(f->path);
	return true;
}

static void discard(const struct settings_file *f)
{
	if (f->fd >= 0) {
		unlink(f->temporary);
		close(f->fd);
	}
}

static int cannot_write(const struct settings_file *f, const char *option)
{
	fprintf(stderr, "meerkatctl: %s can't be written: %s\n"
		"Run this as root, or add %s to get the settings on standard output instead.\n",
		f->path, strerror(errno), option);
	return EXIT_FAILED;
}

static const char *first_value(const json_t *answer, const char *key)
{
	return json_string_value(json_object_get(json_array_get(json_object_get(answer, "rows"), 0), key));
}

static json_t *ask_dry_run(const char *command, json_t *args)
{
	json_t *trial = json_copy(args);

	json_object_set_new(trial, "dry-run", json_true());
	return ask(command, trial);
}

/* ---- cluster join --------------------------------------------------------------------- */

static int join(const struct settings_file *f, json_t *args, bool as_json)
{
	json_t *answer = ask("cluster join", json_incref(args));
	int r = is_ok(answer) && !commit(f, field(answer, "text")) ? cannot_write(f, "--print") : 0;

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
	json_t *answer = ask_dry_run("cluster join", args);
	int r;

	if (!is_ok(answer))
		r = show(answer, as_json);
	else if (!create(&f, first_value(answer, "config"), "cluster"))
		r = cannot_write(&f, "--print");
	else
		r = join(&f, args, as_json);
	discard(&f);
	json_decref(answer);
	return r;
}

/* ---- regions -------------------------------------------------------------------------- */

bool sets_up_region(const char *noun, const char *verb)
{
	return strcmp(noun, "region") == 0 &&
		(strcmp(verb, "ca") == 0 || strcmp(verb, "join") == 0 || strcmp(verb, "listen") == 0);
}

/* Takes the answer, and shows it only if it is a failure. */
static int check(json_t *answer, bool as_json)
{
	int r = is_ok(answer) ? 0 : show(answer, as_json);

	json_decref(answer);
	return r;
}

int ask_region_plugin(const char *command, bool as_json)
{
	return check(ask(command, json_pack("{s:s}", "name", "region")), as_json);
}

static int add_listener(const char *settings, bool as_json)
{
	struct settings_file f = { .fd = -1 };
	json_t *status = ask("status", json_object());
	int r;

	if (!is_ok(status)) {
		r = show(status, as_json);
	} else if (!create(&f, first_value(status, "config"), "region")) {
		r = cannot_write(&f, "--dry-run");
	} else if (access(f.path, F_OK) == 0) {
		fprintf(stderr, "meerkatctl: %s exists, but the server has no listener of kind region.\n"
			"Add one there and run 'meerkatctl reload', or remove the file.\n", f.path);
		r = EXIT_FAILED;
	} else if (!commit(&f, settings)) {
		r = cannot_write(&f, "--dry-run");
	} else if ((r = check(ask("reload", json_object()), as_json)) != 0) {
		/* The server would not start again with a listener that can't be opened. */
		unlink(f.path);
		json_decref(ask("reload", json_object()));
	} else {
		fprintf(stderr, "meerkatctl: the listener for regions is in %s\n", f.path);
	}
	discard(&f);
	json_decref(status);
	return r;
}

int prepare_region(const char *command, json_t *args, bool as_json)
{
	json_t *answer = ask_dry_run(command, args);
	const char *settings = first_value(answer, "settings");
	int r = is_ok(answer) ? 0 : show(answer, as_json);

	if (r == 0 && settings != NULL)
		r = add_listener(settings, as_json);
	json_decref(answer);
	return r;
}
