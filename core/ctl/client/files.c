/*
 * ctl/client/files.c - meerkatctl: the file that a command reads or writes
 */
#include "files.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <meerkat/io.h>

static int file = -1;
static char *path, *part;              /* part: the temporary name              */

static bool failed(const char *name)
{
	fprintf(stderr, "meerkatctl: %s: %s\n", name, strerror(errno));
	return false;
}

static void give_up(void)
{
	if (part != NULL)
		unlink(part);
}

static void on_signal(int number)
{
	unlink(part);
	_exit(128 + number);
}

static bool open_new(const char *name)
{
	size_t n = strlen(name) + 8;
	struct stat st;

	/* Only regular files are replaced; others are written in place. */
	if (stat(name, &st) == 0 && !S_ISREG(st.st_mode)) {
		file = open(name, O_WRONLY | O_CLOEXEC);
		return file >= 0 || failed(name);
	}
	path = strdup(name);
	part = malloc(n);
	if (path == NULL || part == NULL)
		return failed(name);
	snprintf(part, n, "%s.XXXXXX", name);
	file = mkostemp(part, O_CLOEXEC);      /* mode 0600                     */
	if (file < 0) {
		free(part);
		part = NULL;
		return failed(name);
	}
	atexit(give_up);
	signal(SIGINT, on_signal);
	signal(SIGTERM, on_signal);
	signal(SIGHUP, on_signal);
	return true;
}

bool file_open(const char *name, bool is_new)
{
	if (strcmp(name, "-") == 0) {
		file = dup(is_new ? STDOUT_FILENO : STDIN_FILENO);
		if (is_new)
			dup2(STDERR_FILENO, STDOUT_FILENO);
		return file >= 0 || failed("standard input or output");
	}
	if (is_new)
		return open_new(name);
	file = open(name, O_RDONLY | O_CLOEXEC);
	return file >= 0 || failed(name);
}

size_t file_send(FILE *to, const char *request)
{
	union { struct cmsghdr align; char room[CMSG_SPACE(sizeof(int))]; } control = { 0 };
	struct iovec v = { (char *)(size_t)request, 1 };
	struct msghdr m = { .msg_iov = &v, .msg_iovlen = 1, .msg_control = &control,
		.msg_controllen = sizeof control };
	struct cmsghdr *h = CMSG_FIRSTHDR(&m);

	if (file < 0)
		return 0;
	h->cmsg_level = SOL_SOCKET;
	h->cmsg_type = SCM_RIGHTS;
	h->cmsg_len = CMSG_LEN(sizeof(int));
	memcpy(CMSG_DATA(h), &file, sizeof file);
	return sendmsg(fileno(to), &m, 0) == 1 ? 1 : 0;
}

bool file_done(bool ok)
{
	if (file >= 0)
		close(file);
	file = -1;
	if (part == NULL)
		return true;
	if (ok && rename(part, path) < 0)
		ok = failed(path);
	if (!ok)
		unlink(part);
	else
		mk_sync_name(path);
	free(part);
	free(path);
	part = path = NULL;
	return ok;
}

void file_keep_incomplete(void)
{
	char *other;

	if (part == NULL || asprintf(&other, "%s.incomplete", path) < 0) {
		file_done(false);
		return;
	}
	free(path);
	path = strdup(other);
	if (file_done(path != NULL))
		fprintf(stderr, "meerkatctl: what could be saved is in %s\n", other);
	free(other);
}
