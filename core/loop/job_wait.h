/*
 * loop/job_wait.h - jobs that wait long, and jobs that had to wait for a thread
 *
 * A job that only waits for another thread can step aside. Its pool then runs one more thread until that
 * job ends, so the jobs behind it go ahead.
 */
#ifndef MK_LOOP_JOB_WAIT_H
#define MK_LOOP_JOB_WAIT_H

#include "loop/job.h"

/* Lets so many of p's jobs step aside at a time. Call it before the first job. A pool with one thread
 * ignores it, because that keeps the order of its jobs. */
void mk_pool_allow_aside(struct mk_pool *p, unsigned jobs);

enum mk_aside_result {
	MK_ASIDE_DONE,
	MK_ASIDE_NOT_ALLOWED, /* by this pool, or the caller is no job */
	MK_ASIDE_AT_LIMIT,
};
/* For the calling job. It may be repeated. */
enum mk_aside_result mk_job_step_aside(void);

/* Set while a job answers a request: the worker that its end will wake. What has to reach that worker only
 * before the answer needs no wake-up of its own. */
extern _Thread_local struct mk_worker *mk_awaiting_worker;

/* When a job last began that had waited for a thread for more than a second; 0: never. Any thread. */
mk_usec mk_pool_congested_at(const struct mk_pool *p);

#endif
