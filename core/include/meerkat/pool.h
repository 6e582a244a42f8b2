/*
 * meerkat/pool.h - more than one set of threads for a plugin's jobs
 *
 * mk_job_threads gives a plugin one set. A plugin needs another if some of its jobs wait for others of its
 * jobs, for example by way of another server. Threads start when they are needed.
 */
#ifndef MK_POOL_H
#define MK_POOL_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

struct mk_job_pool;

/* From start(). name is for metrics. threads is at least 1. */
MK_API MK_MUST_USE struct mk_job_pool *mk_job_pool_new(const char *name, unsigned threads);
/* From stop(). Clears *p; NULL is fine. */
MK_API void mk_job_pool_free(struct mk_job_pool **p);
/* As mk_job (meerkat/slot.h), on the threads of p. A job or a command of i may call it too, with
 * done NULL. Then fn runs even while i stops, so the caller can wait for it. */
MK_API void mk_job_in(struct mk_inst *i, struct mk_job_pool *p,
	void (*fn)(struct mk_inst *i, struct mk_store *st, void *data),
	void (*done)(struct mk_inst *i, void *data), void *data);

/* If this node runs the functions of i's mk_cluster_every, their period ends now. One that is
 * running runs once more afterwards. Workers only. */
MK_API void mk_cluster_every_hurry(const struct mk_inst *i);

MK_END_DECLS
#endif
