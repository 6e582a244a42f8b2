/*
 * net/descriptors.c - see descriptors.h
 */
#include "net/descriptors.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "net/consumers.h"
#include "net/reclaim.h"
#include "base/ban.h"

#define RESERVE_MIN 128
#define RESERVE_MAX 4096
#define WAIT_MS     100

static int least(int a, int b) { return a < b ? a : b; }

/* Read each time, so that an operator can raise it with prlimit while the server runs. */
static int limit_now(void)
{
	struct rlimit r;

	return getrlimit(RLIMIT_NOFILE, &r) == 0 && r.rlim_cur < MK_DESCRIPTORS_MAX ? (int)r.rlim_cur
		: MK_DESCRIPTORS_MAX;
}

struct mk_descriptor_bounds mk_descriptor_bounds(void)
{
	int limit = limit_now(), lowest = mk_consumers_lowest_fd();
	/* The server has opened those below the first connection for itself. */
	int room = lowest < limit ? limit - lowest : limit;
	int reserve = least(room / 64 > RESERVE_MIN ? room / 64 : RESERVE_MIN, least(room / 8, RESERVE_MAX));

	return (struct mk_descriptor_bounds){ .reclaim = limit - 2 * reserve,
		.accept = limit - reserve - reserve / 2, .reserve = limit - reserve, .limit = limit };
}

unsigned mk_descriptors_per_pool(void) { return (unsigned)limit_now() / 8 + 1; }

bool mk_descriptors_make_room(int fd)
{
	struct mk_descriptor_bounds b = mk_descriptor_bounds();

	if (fd < b.reclaim)
		return false;
	mk_reclaim((unsigned)(fd + 1 - b.reclaim + b.limit - b.reserve));
	return true;
}

static int lower(int fd)
{
	int copy = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);

	if (copy < 0)
		return fd;
	close(copy < fd ? fd : copy);
	return least(copy, fd);
}

bool mk_descriptor_awaits_room(int *fd)
{
	if (mk_is_reclaiming())
		return true;
	*fd = lower(*fd);
	/* Others may have taken all that the last round has freed. */
	return *fd >= mk_descriptor_bounds().accept && mk_reclaim_has_helped() &&
	       mk_descriptors_make_room(*fd);
}

static int admit(int fd, bool is_client)
{
	static const char msg[] = "a connection or file is refused for lack of file descriptors";
	static _Thread_local struct mk_log_crowd crowd;
	struct mk_descriptor_bounds b;

	if (fd < 0 || !mk_descriptors_make_room(fd))
		return fd;
	b = mk_descriptor_bounds();
	if (fd >= b.reserve && mk_self == NULL)
		for (int ms = 0; ms < WAIT_MS && mk_descriptor_awaits_room(&fd); ms++)
			usleep(1000);
	if (fd < (is_client ? b.accept : b.reserve))
		return fd;
	close(fd);
	if (mk_log_may(&crowd, MK_ERROR, msg))
		mk_log(NULL, MK_ERROR, msg, "limit=%d advice=%s", b.limit,
			"see 'meerkatctl descriptors', and raise LimitNOFILE of the service");
	errno = EMFILE;
	return -1;
}

int mk_descriptor_admit(int fd) { return admit(fd, false); }
int mk_descriptor_admit_client(int fd) { return admit(fd, true); }

/* Newer kernels tell the number by the folder's size; else its entries are counted. */
int64_t mk_descriptors_open(void)
{
	struct stat st;
	int64_t n = 0;
	DIR *d;

	if (stat("/proc/self/fd", &st) == 0 && st.st_size > 0)
		return st.st_size;
	d = opendir("/proc/self/fd");
	while (d != NULL && readdir(d) != NULL)
		n++;
	if (d != NULL)
		closedir(d);
	return n > 3 ? n - 3 : 0;      /* ".", "..", and the folder itself      */
}
