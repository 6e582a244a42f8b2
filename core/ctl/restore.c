/*
 * ctl/restore.c - meerkatctl: restoring a backup that contains files (`backup --all`)
 *
 * The files are written first, with the caller's rights. The server then restarts, so that the rows go
 * into the storage of the restored configuration, and only if that is empty.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "ctl/files.h"
#include "ctl/setup.h"

#define SERVICE_CONFIG "/etc/meerkat/meerkat.yml"        /* of the packages' meerkat.service */

bool restore_has_files(const char *path)
{
	static const char head[] = "MKBACKUP\2\0\0";     /* store/backup_file.h */
	int fd = strcmp(path, "-") == 0 ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	char begin[sizeof head];
	bool has = fd >= 0 && pread(fd, begin, sizeof begin, 0) == sizeof begin &&
		memcmp(begin, head, sizeof head) == 0;

	if (fd >= 0)
		close(fd);
	return has;
}

static json_t *ask_with_file(json_t *args, const char *flag)
{
	json_t *copy = json_copy(args), *answer;

	json_object_set_new(copy, flag, json_true());
	answer = ask("restore", copy);
	file_done(true);
	return answer;
}

static bool is_ok(const json_t *answer) { return json_is_true(json_object_get(answer, "ok")); }

static int tell_how_to_go_on(const char *path, bool is_forced)
{
	fprintf(stderr, "meerkatctl: the files are in place, but not the accounts and messages. Start the "
		"server, then run: meerkatctl restore --rows-only %s%s\n", is_forced ? "--force " : "", path);
	return EXIT_NO_SERVER;
}

static bool has_force(const json_t *args) { return json_object_get(args, "force") != NULL; }

static int restore_rows(json_t *args, const char *config, bool as_json)
{
	char *socket = socket_of(config);
	json_t *answer = NULL;
	int r;

	if (socket == NULL || connect_server(socket, false) != 0 || !file_open(field(args, "file"), false)) {
		r = tell_how_to_go_on(field(args, "file"), has_force(args));
	} else {
		answer = ask_with_file(args, "rows-only");
		r = show(answer, as_json);
	}
	json_decref(answer);
	free(socket);
	return r;
}

static bool is_service(const char *config)
{
	return (config == NULL || strcmp(config, SERVICE_CONFIG) == 0) &&
		service_is_managed(&(struct setup){ 0 });
}

/* Only a running server replaces rows: it checks that no other node runs, and can undo a failure. */
static int restore_service(const char *path, bool is_forced)
{
	struct setup s = { .args = json_pack("{s:s, s:b}", "file", path, "force", is_forced) };
	int r = outline_read(&s);

	service_restart_turn();
	if (r == 0)
		r = service_allow_folders(&s);
	if (r == 0 && is_forced)
		r = service_start(&s) == 0 ? restore_rows(s.args, NULL, false)
			: tell_how_to_go_on(path, true);
	else if (r == 0)
		puts("Start the server now, and with the system: systemctl enable --now meerkat\n"
			"It restores the accounts and messages, if its storage is empty.");
	json_decref(s.outline);
	json_decref(s.args);
	return r;
}

int restore_without_server(const char *path, const char *config, bool has_socket, bool is_forced)
{
	bool is_missing = config != NULL && access(config, F_OK) < 0;

	if (run_meerkatd("--unpack", path, is_missing ? config : NULL) != 0)
		return EXIT_FAILED;
	if (!has_socket && is_service(config))
		return restore_service(path, is_forced);
	if (is_forced)
		return tell_how_to_go_on(path, true);
	puts("Start the server now. It restores the accounts and messages, if its storage is empty.");
	return 0;
}

int restore_with_files(json_t *args, bool as_json)
{
	json_t *answer = ask_with_file(args, "dry-run");
	char *config = strdup(field(json_array_get(json_object_get(answer, "rows"), 0), "config"));
	int r = is_ok(answer) ? run_meerkatd("--unpack", field(args, "file"), config) : show(answer, as_json);

	json_decref(answer);
	if (r == 0) {
		if (is_service(config))
			service_restart_turn();
		answer = ask("restart", json_object());
		if (!is_ok(answer))
			show(answer, as_json);
		r = is_ok(answer) ? restore_rows(args, config, as_json)
			: tell_how_to_go_on(field(args, "file"), has_force(args));
		json_decref(answer);
	}
	free(config);
	return r;
}
