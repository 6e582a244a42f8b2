/*
 * loop/watchdog.c - says which worker has not ended its turn
 *
 * A thread of its own that reads the workers' atomics. It runs while workers
 * do: mk_workers_stop ends it first.
 */
#include <meerkat/log.h>
#include "base/assert.h"
#include "base/thread.h"
#include "loop/worker.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t stop_cond = PTHREAD_COND_INITIALIZER;
static bool is_running;                /* main thread                       */
static bool is_stopping;               /* under the lock                    */
static pthread_t thread;
static int64_t limit_usec;

/* Returns the earliest time at which a turn that is not reported yet can reach the limit. */
static mk_usec look(int64_t *reported)
{
	mk_usec now = mk_now_usec(), next = now + limit_usec;

	for (unsigned i = 0; i < mk_worker_count; i++) {
		struct mk_worker *w = mk_worker(i);
		int64_t since = atomic_load_explicit(&w->busy_since, memory_order_relaxed);
		const char *doing = atomic_load_explicit(&w->doing, memory_order_relaxed);

		if (since == 0 || since == reported[i])
			continue;
		if (now - since < limit_usec) {
			next = since + limit_usec < next ? since + limit_usec : next;
			continue;
		}
		reported[i] = since;
		mk_log(NULL, MK_WARN, "a worker hangs",
		       "worker=%u ms=%lld doing=%s", i, (long long)(now - since) / 1000,
		       doing != NULL ? doing : "core");
	}
	return next;
}

static void *watch(void *arg)
{
	int64_t *reported = mk_alloc(mk_worker_count * sizeof(*reported));

	(void)arg;
	pthread_mutex_lock(&lock);
	while (!is_stopping)
		mk_cond_wait(&stop_cond, &lock, look(reported));
	pthread_mutex_unlock(&lock);
	mk_free(reported);
	return NULL;
}

void mk_watchdog_start(int64_t limit_ms)
{
	mk_assert(!is_running && limit_ms > 0);
	if (mk_worker_count == 0)
		return;
	limit_usec = limit_ms * 1000;
	is_stopping = false;
	is_running = mk_thread_start(&thread, "watchdog", watch, NULL) == 0;
	if (!is_running)
		mk_log(NULL, MK_ERROR, "the watchdog's thread can't be started", NULL);
}

void mk_watchdog_stop(void)
{
	if (!is_running)
		return;
	pthread_mutex_lock(&lock);
	is_stopping = true;
	pthread_cond_signal(&stop_cond);
	pthread_mutex_unlock(&lock);
	pthread_join(thread, NULL);
	is_running = false;
}
