/*
 * main/notify.c - telling the service manager (sd_notify(3)), without libsystemd
 */
#include "main/notify.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include <meerkat/types.h>
#include "loop/waiting.h"
#include "base/ban.h"

void mk_notify(const char *state)
{
	const char *path = getenv("NOTIFY_SOCKET");
	struct sockaddr_un a = { .sun_family = AF_UNIX };
	/* A manager that does not read may not stop the server (it did). */
	const struct timeval wait = { 0, 100000 };
	size_t n = path != NULL ? strlen(path) : 0;
	int fd;

	if (n < 2 || n >= sizeof a.sun_path || (path[0] != '/' && path[0] != '@'))
		return;
	memcpy(a.sun_path, path, n);
	if (path[0] == '@')
		a.sun_path[0] = '\0';  /* the abstract namespace                */
	fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return;
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof wait);
	(void)sendto(fd, state, strlen(state), MSG_NOSIGNAL, (struct sockaddr *)&a,
		(socklen_t)(offsetof(struct sockaddr_un, sun_path) + n));
	close(fd);
}

void mk_notify_reloading(void)
{
	struct timespec t;
	char text[64];

	clock_gettime(CLOCK_MONOTONIC, &t);
	snprintf(text, sizeof text, "RELOADING=1\nMONOTONIC_USEC=%lld",
		(long long)t.tv_sec * 1000000 + t.tv_nsec / 1000);
	mk_notify(text);
}

void mk_notify_status(const char *lines)
{
	static struct mk_buf told;
	enum mk_waiting cause = mk_waiting_cause();
	struct mk_buf status = { 0 }, state = { 0 };

	if (cause != MK_WAITING_NONE) {
		mk_buf_addz(&status, cause != MK_WAITING_STORAGE ? "Not ready: " : "");
		mk_waiting_describe(cause, &status);
		status.p[0] = (char)toupper(status.p[0]);
	}
	if (lines != NULL || !mk_streq(mk_buf_z(&status), mk_buf_z(&told))) {
		mk_buf_printf(&state, "%sSTATUS=%s", lines != NULL ? lines : "", mk_buf_z(&status));
		mk_notify(mk_buf_z(&state));
	}
	mk_buf_free(&state);
	mk_buf_free(&told);
	told = status;
}

void mk_notify_busy(const char *status)
{
	static mk_usec told;
	mk_usec now = mk_now_usec();
	char state[160];

	if (told != 0 && now - told < 5000000)
		return;
	told = now;
	snprintf(state, sizeof state, "EXTEND_TIMEOUT_USEC=60000000\nSTATUS=%s", status);
	mk_notify(state);
}
