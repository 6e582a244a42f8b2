/*
 * last_serial.c - the last change of the directory that this node of the primary has seen, in a file
 */
#include "last_serial.h"

#include <errno.h>
#include <fcntl.h>
#include <meerkat/backend.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "region.h"

#define DIGITS 19

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int64_t written;

static int open_file(int flags)
{
	char path[4096];

	snprintf(path, sizeof path, "%s/region-serial", mk_data_dir());
	return open(path, flags | O_CLOEXEC, 0600);
}

int64_t last_serial_read(void)
{
	int fd = open_file(O_RDONLY);
	char text[DIGITS];
	int64_t serial = -1;

	if (fd >= 0) {
		if (read(fd, text, DIGITS) != DIGITS ||
		    mk_parse_int((struct mk_str){ text, DIGITS }, 0, INT64_MAX, &serial) < 0)
			serial = -1;
		close(fd);
	}
	written = -1;
	return serial;
}

void last_serial_write(int64_t serial)
{
	char text[DIGITS + 3];
	int fd;

	pthread_mutex_lock(&lock);
	if (serial > written) {
		/* Always of one length, so that it can be overwritten in place. */
		snprintf(text, sizeof text, "%0*lld\n", DIGITS, (long long)serial);
		fd = open_file(O_WRONLY | O_CREAT);
		if (fd < 0 || dprintf(fd, "%s", text) != DIGITS + 1)
			mk_log(region_inst, MK_WARN, "the file region-serial can't be written", "errno=%d",
				errno);
		if (fd >= 0)
			close(fd);
		written = serial;
	}
	pthread_mutex_unlock(&lock);
}
