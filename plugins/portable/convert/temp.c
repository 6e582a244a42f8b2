/*
 * convert/temp.c - files without a name, for what grows with the site
 */
#include "convert.h"

#include <errno.h>
#include <fcntl.h>
#include <meerkat/io.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "base/ban.h"

int temp_open(void)
{
	const char *folder = getenv("TMPDIR");
	int fd = open(folder != NULL ? folder : "/tmp", O_TMPFILE | O_EXCL | O_RDWR | O_CLOEXEC, 0600);

	/* A container may have no folder to write to. */
	if (fd < 0 && (fd = memfd_create("temporary", MFD_CLOEXEC)) < 0)
		fail("a temporary file can't be created: %s", strerror(errno));
	return fd;
}

size_t temp_read(int fd, void *p, size_t n, int64_t offset)
{
	const ssize_t r = mk_read_fully(fd, p, n, offset);

	if (r < 0)
		fail("a temporary file can't be read: %s", strerror(errno));
	return (size_t)r;
}

void temp_write(int fd, const void *p, size_t n, int64_t offset)
{
	if (mk_write_fully(fd, p, n, offset) < 0)
		fail("a temporary file can't be written: %s; TMPDIR chooses its folder", strerror(errno));
}
