/*
 * base/file.c - reads text files in editors' encodings, and replaces files atomically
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

#include <meerkat/io.h>
#include "base/ban.h"

#define FIRST_ROOM 16384

static void wipe(char *p, size_t n)
{
	if (p != NULL)
		explicit_bzero(p, n);
	free(p);
}

static char *read_all(int fd, size_t max, size_t *n_out)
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

static size_t put(char *out, uint32_t c)
{
	if (c < 0x80) {
		out[0] = (char)c;
		return 1;
	}
	if (c < 0x800) {
		out[0] = (char)(0xc0 | c >> 6);
		out[1] = (char)(0x80 | (c & 0x3f));
		return 2;
	}
	if (c < 0x10000) {
		out[0] = (char)(0xe0 | c >> 12);
		out[1] = (char)(0x80 | (c >> 6 & 0x3f));
		out[2] = (char)(0x80 | (c & 0x3f));
		return 3;
	}
	out[0] = (char)(0xf0 | c >> 18);
	out[1] = (char)(0x80 | (c >> 12 & 0x3f));
	out[2] = (char)(0x80 | (c >> 6 & 0x3f));
	out[3] = (char)(0x80 | (c & 0x3f));
	return 4;
}

static uint32_t unit(const char *p, bool is_big)
{
	uint8_t a = (uint8_t)p[0], b = (uint8_t)p[1];

	return is_big ? (uint32_t)a << 8 | b : (uint32_t)b << 8 | a;
}

/* n bytes of UTF-16 as UTF-8, in new memory; NULL: broken. */
static char *from_utf16(const char *p, size_t n, bool is_big, size_t *n_out)
{
	char *out = malloc(n / 2 * 3 + 1);
	size_t at = 0, i = 0;
	bool is_broken = n % 2 != 0;

	while (out != NULL && !is_broken && i < n) {
		uint32_t c = unit(p + i, is_big);
		i += 2;
		if (c >= 0xd800 && c < 0xe000) {
			uint32_t low = i + 2 <= n ? unit(p + i, is_big) : 0;
			is_broken = c >= 0xdc00 || low < 0xdc00 || low >= 0xe000;
			c = 0x10000 + ((c & 0x3ff) << 10) + (low & 0x3ff);
			i += 2;
		}
		at += put(out + at, c);
	}
	if (out == NULL || is_broken) {
		wipe(out, at);
		errno = out == NULL ? ENOMEM : EILSEQ;
		return NULL;
	}
	out[at] = '\0';
	*n_out = at;
	return out;
}

char *mk_file_text(int fd, size_t max, size_t *n_out)
{
	size_t n, skip = 0;
	char *p = read_all(fd, max, &n), *text;
	bool is_little, is_big;

	if (p == NULL)
		return NULL;
	if (n >= 3 && memcmp(p, "\xef\xbb\xbf", 3) == 0) {
		memmove(p, p + 3, n - 3 + 1);
		*n_out = n - 3;
		return p;
	}
	is_little = n >= 2 && memcmp(p, "\xff\xfe", 2) == 0;
	is_big = n >= 2 && memcmp(p, "\xfe\xff", 2) == 0;
	if (is_little || is_big) {
		skip = 2;
	} else {
		is_little = n >= 2 && p[0] != '\0' && p[1] == '\0';
		is_big = n >= 2 && p[0] == '\0' && p[1] != '\0';
	}
	if (!is_little && !is_big) {
		*n_out = n;
		return p;
	}
	text = from_utf16(p + skip, n - skip, is_big, n_out);
	int error = errno;
	wipe(p, n);
	errno = error;
	return text;
}

const char *mk_file_error(int error)
{
	switch (error) {
	case EILSEQ:
		return "it looks like UTF-16, but is cut off or broken; save it as UTF-8";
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
