/*
 * loop/watchdog.c - says which worker has not ended its turn
 *
 * A thread of its own that reads the workers' atomics. It runs while workers
 * do: mk_workers_stop ends it first. When it finds all workers idle, it sleeps.
 * The next worker that begins a turn sets its timer, which does not wake it yet.
 */
#include "loop/watchdog.h"

#include <meerkat/log.h>
#include <poll.h>
#include <sys/timerfd.h>
#include <unistd.h>
#include "base/assert.h"
#include "base/thread.h"

_Atomic bool mk_watchdog_sleeps;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;       /* for setting the timer */
static _Atomic bool is_running;        /* the main thread changes it, under the lock */
static pthread_t thread;
static int timer_fd;
static int64_t limit_usec;

static void set_timer(mk_usec usec)
{
	const struct itimerspec when = { .it_value = { usec / 1000000, usec % 1000000 * 1000 } };

	timerfd_settime(timer_fd, 0, &when, NULL);
}

void mk_watchdog_set_timer(void)
{
	if (!atomic_exchange(&mk_watchdog_sleeps, false))
		return;
	pthread_mutex_lock(&lock);
	if (is_running)
		set_timer(limit_usec);
	pthread_mutex_unlock(&lock);
}

/* Returns the milliseconds until a turn that is not reported yet can reach the limit, or -1 without one. */
static int look(int64_t *reported)
{
	mk_usec now = mk_now_usec(), left = INT64_MAX;

	for (unsigned i = 0; i < mk_worker_count; i++) {
		struct mk_worker *w = mk_worker(i);
		int64_t since = atomic_load(&w->busy_since);
		const char *doing = atomic_load_explicit(&w->doing, memory_order_relaxed);

		if (since == 0 || since == reported[i])
			continue;
		if (now - since < limit_usec) {
			left = since + limit_usec - now < left ? since + limit_usec - now : left;
			continue;
		}
		reported[i] = since;
		mk_log(NULL, MK_WARN, "a worker hangs",
		       "worker=%u ms=%lld doing=%s", i, (long long)(now - since) / 1000,
		       doing != NULL ? doing : "core");
	}
	return left != INT64_MAX ? (int)((left + 999) / 1000) : -1;
}

/* False if the time has passed, or if a worker has just set the timer again. */
static bool await_timer(int ms)
{
	struct pollfd timer = { .fd = timer_fd, .events = POLLIN };
	uint64_t expirations;

	return poll(&timer, 1, ms) > 0 && read(timer_fd, &expirations, sizeof expirations) > 0;
}

static void *watch(void *)
{
	int64_t *reported = mk_alloc(mk_worker_count * sizeof(*reported));

	while (is_running) {
		atomic_store(&mk_watchdog_sleeps, true);
		const int ms = look(reported);

		if (ms >= 0)
			atomic_store(&mk_watchdog_sleeps, false);
		await_timer(ms);
	}
	mk_free(reported);
	return NULL;
}

static void set_running(bool runs)
{
	pthread_mutex_lock(&lock);
	is_running = runs;
	if (!runs)
		set_timer(1);
	pthread_mutex_unlock(&lock);
}

void mk_watchdog_start(int64_t limit_ms)
{
	mk_assert(!is_running && limit_ms > 0);
	if (mk_worker_count == 0)
		return;
	limit_usec = limit_ms * 1000;
	timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
	if (timer_fd >= 0) {
		set_running(true);
		if (mk_thread_start(&thread, "watchdog", watch, NULL) == 0)
			return;
		set_running(false);
		close(timer_fd);
	}
	mk_log(NULL, MK_ERROR, "the watchdog's thread can't be started", NULL);
}

void mk_watchdog_stop(void)
{
	if (!is_running)
		return;
	set_running(false);
	pthread_join(thread, NULL);
	close(timer_fd);
}
