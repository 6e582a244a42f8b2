/*
 * ctl/client/restore.c - restoring a stopped server, or a backup that contains files (`backup --all`)
 *
 * `meerkatd --restore` does both, with the caller's rights, since a server may not write its own settings.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <meerkat/io.h>

#include "ctl/client/files.h"
#include "ctl/client/setup.h"

#define SERVICE_CONFIG "/etc/meerkat/meerkat.yml"        /* of the packages' meerkat.service */

bool restore_has_files(const char *path)
{
	static const char head[] = "MKBACKUP\2\0\0";     /* backup/file.h */
	int fd = strcmp(path, "-") == 0 ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	char begin[sizeof head];
	bool has = fd >= 0 && pread(fd, begin, sizeof begin, 0) == sizeof begin &&
		memcmp(begin, head, sizeof head) == 0;

	if (fd >= 0)
		close(fd);
	return has;
}

static const char *const flags[] = { "--force", "--rows-only", "--dry-run" };
#define FLAGS (sizeof flags / sizeof *flags)

static bool has(const json_t *args, const char *flag) { return json_is_true(json_object_get(args, flag)); }

json_t *restore_args(int argc, char **argv)
{
	json_t *args = json_object();
	bool ok = strcmp(argv[0], "restore") == 0;

	for (int i = 1; ok && i < argc; i++) {
		size_t k = 0;

		while (k < FLAGS && strcmp(argv[i], flags[k]) != 0)
			k++;
		if (k < FLAGS)
			json_object_set_new(args, flags[k] + 2, json_true());
		else
			ok = strncmp(argv[i], "--", 2) != 0 && json_object_get(args, "file") == NULL &&
				json_object_set_new(args, "file", json_string(argv[i])) == 0;
	}
	if (ok && json_object_get(args, "file") != NULL)
		return args;
	json_decref(args);
	return NULL;
}

static pid_t start_restore(const json_t *args, const char *config, const char *socket, int *output)
{
	char path[4160] = "";
	const char *words[8 + FLAGS] = { path, "--restore", field(args, "file") };
	size_t n = 3;

	if (config != NULL) {
		words[n++] = "-c";
		words[n++] = config;
	}
	if (socket != NULL) {
		words[n++] = "--socket";
		words[n++] = socket;
	}
	for (size_t k = 0; k < FLAGS; k++)
		if (has(args, flags[k] + 2))
			words[n++] = flags[k];
	beside("meerkatd", path, sizeof path);
	pid_t pid = mk_spawn_reading(words, output);

	return pid > 0 ? pid : not_started("meerkatd");
}

static int run_restore(const json_t *args, const char *config, const char *socket, bool as_json)
{
	int output, r = EXIT_FAILED;
	pid_t pid = start_restore(args, config, socket, &output);

	if (pid < 0)
		return r;
	json_t *answer = json_loadfd(output, 0, NULL);
	close(output);
	waitpid(pid, NULL, 0);
	if (answer != NULL)
		r = show(answer, as_json);
	else
		fputs("meerkatctl: the restore was interrupted; run the same command again\n", stderr);
	json_decref(answer);
	return r;
}

static bool is_service(const char *config)
{
	return (config == NULL || strcmp(config, SERVICE_CONFIG) == 0) &&
		service_is_managed(&(struct setup){ 0 });
}

static int prepare_service(json_t *args)
{
	struct setup s = { .args = args };
	int r = outline_read(&s);

	service_restart_turn();
	if (r == 0)
		r = service_allow_folders(&s);
	if (r == 0 && has(args, "force"))
		r = service_start(&s);
	else if (r == 0)
		puts("Start the server now, and with the system: systemctl enable --now meerkat");
	json_decref(s.outline);
	return r;
}

/* It may have been running, if its configuration was missing. */
static bool is_running(const char *config)
{
	char *socket = config != NULL ? socket_of(config) : NULL;
	bool runs = socket != NULL && connect_server(socket, true) == 0;

	free(socket);
	return runs;
}

int restore_without_server(json_t *args, const char *config, const char *socket, bool as_json)
{
	int r = run_restore(args, config, socket, as_json);

	if (r != 0 || has(args, "dry-run"))
		return r;
	if (socket == NULL && is_service(config))
		return prepare_service(args);
	if (!as_json && !is_running(config))
		puts("Start the server now.");
	return 0;
}

int restore_with_files(json_t *args, const char *socket, bool as_json)
{
	json_t *trial = json_copy(args);

	json_object_set_new(trial, "dry-run", json_true());
	json_t *answer = ask("restore", trial);
	const char *config = field(json_array_get(json_object_get(answer, "rows"), 0), "config");
	file_done(true);
	int r = has(answer, "ok") ? run_restore(args, config, socket, as_json) : show(answer, as_json);
	if (r == 0 && is_service(config))
		service_restart_turn();
	json_decref(answer);
	return r;
}
