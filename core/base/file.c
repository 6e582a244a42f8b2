/*
 * base/file.c - reads whole files, and replaces files atomically
 *
 * Any thread.
 */
#include "base/file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <unistr.h>

#include <meerkat/io.h>
#include "base/ban.h"

#define FIRST_ROOM 16384

static void wipe(char *p, size_t n)
{
	if (p != NULL)
		explicit_bzero(p, n);
	free(p);
}

char *mk_file_bytes(int fd, size_t max, size_t *n_out)
{
	size_t cap = FIRST_ROOM, n = 0;
	char *p = malloc(cap);

	while (p != NULL) {
		ssize_t got = read(fd, p + n, cap - n - 1);
		if (got < 0 && errno == EINTR)
			continue;
		if (got == 0) {
			p[n] = '\0';
			*n_out = n;
			return p;
		}
		if (got > 0)
			n += (size_t)got;
		if (got < 0 || n > max) {
			int error = got < 0 ? errno : EFBIG;
			wipe(p, n);
			errno = error;
			return NULL;
		}
		if (n + 1 == cap) {
			char *more = malloc(2 * cap);
			if (more != NULL)
				memcpy(more, p, n);
			wipe(p, n);
			p = more;
			cap *= 2;
		}
	}
	return NULL;
}

static char *not_utf8(char *p, size_t n)
{
	wipe(p, n);
	errno = EILSEQ;
	return NULL;
}

char *mk_file_secret(int fd, size_t max, size_t *n_out)
{
	size_t n;
	char *p = mk_file_bytes(fd, max, &n);

	if (p == NULL)
		return NULL;
	/* UTF-16 without a mark is refused too, since it would pass for a secret of one letter. */
	if (n >= 2 && (memcmp(p, "\xff\xfe", 2) == 0 || memcmp(p, "\xfe\xff", 2) == 0 || strlen(p) < 2))
		return not_utf8(p, n);
	if (strncmp(p, "\xef\xbb\xbf", 3) == 0) {
		n -= 3;
		memmove(p, p + 3, n);
		explicit_bzero(p + n, 3);
	}
	*n_out = n;
	return p;
}

char *mk_file_text(int fd, size_t max, size_t *n_out)
{
	char *p = mk_file_secret(fd, max, n_out);

	if (p != NULL && (strlen(p) != *n_out || u8_check((const uint8_t *)p, *n_out) != NULL))
		return not_utf8(p, *n_out);
	return p;
}

const char *mk_file_error(int error)
{
	switch (error) {
	case EILSEQ:
		return "this is not UTF-8 text; save it as UTF-8";
	case EFBIG:
		return "too large";
	case EISDIR:
		return "a folder, not a file";
	default:
		return strerror(error);
	}
}

int mk_folder_make(const char *path, mode_t mode)
{
	if (mkdir(path, mode) < 0)
		return errno == EEXIST ? 0 : -1;
	return mk_sync_name(path);
}

int mk_file_replace(const char *path, const void *p, size_t n)
{
	size_t room = strlen(path) + sizeof ".new";
	char *part = malloc(room);
	int fd = -1, r = -1, error;

	if (part != NULL) {
		snprintf(part, room, "%s.new", path);
		unlink(part);
		fd = open(part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600);
	}
	if (fd >= 0 && mk_write_fully(fd, p, n, 0) == 0 && fsync(fd) == 0 && rename(part, path) == 0)
		r = mk_sync_name(path);
	error = errno;
	if (fd >= 0)
		close(fd);
	if (r < 0 && part != NULL)
		unlink(part);
	free(part);
	errno = error;
	return r;
}
