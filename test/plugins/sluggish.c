/*
 * test/plugins/sluggish.c - makes a node slow where order is at stake (LD_PRELOAD)
 *
 * The disk takes 100 ms. The control thread is often late, so that nodes disagree for a while on where
 * an account is. Workers are late now and then.
 */
#include <dlfcn.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#define SHOWN __attribute__((visibility("default")))

enum { DISK_MS = 100, LATE_MS = 60, CONTROL_PERCENT = 60, OTHER_PERCENT = 6 };

static void nap(unsigned ms) { nanosleep(&(struct timespec){ .tv_nsec = ms * 1000000L }, NULL); }

SHOWN int fdatasync(int fd)
{
	int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");

	nap(DISK_MS);
	return real(fd);
}

SHOWN int epoll_wait(int fd, struct epoll_event *events, int most, int timeout)
{
	__typeof__(&epoll_wait) real = (__typeof__(&epoll_wait))dlsym(RTLD_NEXT, "epoll_wait");
	int n = real(fd, events, most, timeout);
	unsigned chance[2];
	char thread[16];

	if (n > 0 && prctl(PR_GET_NAME, thread) == 0 && getrandom(chance, sizeof chance, 0) > 0 &&
	    chance[0] % 100 < (strcmp(thread, "cluster") == 0 ? CONTROL_PERCENT : OTHER_PERCENT))
		nap(chance[1] % LATE_MS);
	return n;
}
