/*
 * loop/watchdog.h - how a worker tells the watchdog that it is busy
 */
#ifndef MK_LOOP_WATCHDOG_H
#define MK_LOOP_WATCHDOG_H

#include "loop/worker.h"

/* The watchdog has no time set for its next look. */
extern _Atomic bool mk_watchdog_sleeps;
void mk_watchdog_set_timer(void);

/* The watchdog sets its flag before it reads busy_since, so one of the two sees the other's store. */
static inline void mk_watchdog_busy_since(struct mk_worker *w, mk_usec now)
{
	atomic_store(&w->busy_since, now);
	if (atomic_load(&mk_watchdog_sleeps))
		mk_watchdog_set_timer();
}

#endif
