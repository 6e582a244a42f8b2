/*
 * plugins/passing-time.c - a preloaded library with which days pass at once for a server in real time
 *
 * It is for measurements of memory, which a simulation can't make. The test maps the file
 * MEERKAT_TIME_FILE, too (test/lib/support/passing_time.py).
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <malloc.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define EXPORTED __attribute__((visibility("default")))
#define WAKE_MS  20

static struct shared {
	_Atomic int64_t seconds;       /* by which all clocks are ahead         */
	_Atomic int64_t heap_bytes;    /* in use; measured when the test has set it to 0 */
} *shared;
static __typeof__(clock_gettime) *real_gettime;
static __typeof__(pthread_cond_timedwait) *real_timedwait;
static __typeof__(pthread_cond_clockwait) *real_clockwait;
static __typeof__(clock_nanosleep) *real_sleep;

/* Other libraries' constructors may read the clock before this one has run. */
__attribute__((constructor)) static void set_up(void)
{
	if (shared != NULL)
		return;
	const char *path = getenv("MEERKAT_TIME_FILE");
	int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;

	if (fd < 0)
		abort();
	shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	close(fd);
	*(void **)&real_gettime = dlsym(RTLD_NEXT, "clock_gettime");
	*(void **)&real_timedwait = dlsym(RTLD_NEXT, "pthread_cond_timedwait");
	*(void **)&real_clockwait = dlsym(RTLD_NEXT, "pthread_cond_clockwait");
	*(void **)&real_sleep = dlsym(RTLD_NEXT, "clock_nanosleep");
}

EXPORTED int clock_gettime(clockid_t id, struct timespec *now)
{
	set_up();
	int r = real_gettime(id, now);

	if (r == 0 && id >= 0 && id != CLOCK_PROCESS_CPUTIME_ID && id != CLOCK_THREAD_CPUTIME_ID)
		now->tv_sec += shared->seconds;
	return r;
}

static struct timespec in_real_time(struct timespec t)
{
	const int64_t ahead = shared->seconds;

	t.tv_sec = t.tv_sec > ahead ? t.tv_sec - ahead : 0;
	return t;
}

EXPORTED int pthread_cond_timedwait(pthread_cond_t *cond, pthread_mutex_t *mutex, const struct timespec *end)
{
	const struct timespec real = in_real_time(*end);

	return real_timedwait(cond, mutex, &real);
}

EXPORTED int pthread_cond_clockwait(pthread_cond_t *cond, pthread_mutex_t *mutex, clockid_t id,
	const struct timespec *end)
{
	const struct timespec real = in_real_time(*end);

	return real_clockwait(cond, mutex, id, &real);
}

EXPORTED int clock_nanosleep(clockid_t id, int flags, const struct timespec *end, struct timespec *left)
{
	const struct timespec real = flags & TIMER_ABSTIME ? in_real_time(*end) : *end;

	return real_sleep(id, flags, &real, left);
}

/* Event loops wake often, and so notice that their timers are due. */
EXPORTED int epoll_wait(int fd, struct epoll_event *events, int n, int ms)
{
#ifdef __GLIBC__
	if (shared->heap_bytes == 0) {
		const struct mallinfo2 heap = mallinfo2();

		shared->heap_bytes = (int64_t)(heap.uordblks + heap.hblkhd);
	}
#endif
	return epoll_pwait(fd, events, n, ms < 0 || ms > WAKE_MS ? WAKE_MS : ms, NULL);
}
