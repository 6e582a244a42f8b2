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
#include "ctl/tool.h"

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

static int tell_how_to_go_on(const char *path)
{
	fprintf(stderr, "meerkatctl: the files are in place, but not the accounts and messages. Start the "
		"server, then run: meerkatctl restore --rows-only %s\n", path);
	return EXIT_NO_SERVER;
}

int restore_without_server(const char *path)
{
	if (run_meerkatd("--unpack", path, NULL) != 0)
		return EXIT_FAILED;
	puts("Start the server now. It restores the accounts and messages, if its storage is empty.");
	return 0;
}

int restore_with_files(json_t *args, bool as_json)
{
	const char *path = field(args, "file");
	json_t *answer = ask_with_file(args, "dry-run");
	char *config = strdup(field(json_array_get(json_object_get(answer, "rows"), 0), "config"));
	char *socket = NULL;
	int r = is_ok(answer) ? run_meerkatd("--unpack", path, config) : show(answer, as_json);

	json_decref(answer);
	if (r == 0) {
		answer = ask("restart", json_object());
		if (!is_ok(answer))
			show(answer, as_json);
		else
			socket = socket_of(config);
		json_decref(answer);
		if (socket == NULL || connect_server(socket, false) != 0 || !file_open(path, false))
			r = tell_how_to_go_on(path);
	}
	if (r == 0) {
		answer = ask_with_file(args, "rows-only");
		r = show(answer, as_json);
		json_decref(answer);
	}
	free(socket);
	free(config);
	return r;
}
