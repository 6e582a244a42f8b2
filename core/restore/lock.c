/*
 * restore/lock.c - see lock.h
 */
#include "restore/lock.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <meerkat/conf.h>

#include "base/ban.h"

#define POLL_MS 20

static bool is_busy(int fd, int how) { return flock(fd, how | LOCK_NB) < 0 && errno == EWOULDBLOCK; }

int mk_data_share(const char *data_dir, struct mk_diag *d)
{
	int fd = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0 || !is_busy(fd, LOCK_SH))
		return 0;
	close(fd);
	mk_diag_add(d, "a restore is using %s; start the server when it has ended", data_dir);
	return -MK_ECONFLICT;
}

int mk_data_lock(const char *data_dir, int server, int64_t wait_ms, struct mk_diag *d)
{
	int fd = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct pollfd answer = { server, POLLIN, 0 };

	if (fd < 0) {
		mk_diag_add(d, "%s: %s", data_dir, strerror(errno));
		return -MK_EIO;
	}
	for (; is_busy(fd, LOCK_EX); wait_ms -= POLL_MS)
		if (poll(&answer, 1, POLL_MS) > 0 || (server < 0 && wait_ms <= 0)) {
			mk_diag_add(d, "a server or another restore is using %s; stop it first", data_dir);
			close(fd);
			return -MK_ECONFLICT;
		}
	return fd;
}

int mk_server_request(const char *socket_path, const char *command)
{
	char request[64];
	const int length = snprintf(request, sizeof request, "{\"command\":\"%s\",\"args\":{}}\n", command);
	struct sockaddr_un a = { .sun_family = AF_UNIX };
	size_t n = strlen(socket_path);
	int fd = n < sizeof a.sun_path ? socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0) : -1;

	if (fd < 0)
		return -1;
	memcpy(a.sun_path, socket_path, n);
	if (connect(fd, (struct sockaddr *)&a, sizeof a) == 0 &&
	    send(fd, request, (size_t)length, MSG_NOSIGNAL) == length)
		return fd;
	close(fd);
	return -1;
}

int mk_server_pause(const char *socket_path) { return mk_server_request(socket_path, "restart"); }

int mk_server_await(int server, struct mk_diag *d)
{
	json_t *answer = json_loadfd(server, JSON_DISABLE_EOF_CHECK, NULL);
	const char *error = json_string_value(json_object_get(answer, "error"));
	int r = json_is_true(json_object_get(answer, "ok")) ? 0 : -MK_EIO;

	if (r < 0)
		mk_diag_add(d, "%s", error != NULL ? error : "the server has ended; start it again");
	json_decref(answer);
	close(server);
	return r;
}
