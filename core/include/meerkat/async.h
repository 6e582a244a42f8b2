/*
 * meerkat/async.h - jobs that wait without occupying a thread
 *
 * These work like mk_job, mk_ev_job_then and mk_iq_job_then, for work that an event loop of the plugin
 * or of a library does. start runs on the worker and must not block: it hands the work over. When the
 * work is finished, any thread calls mk_async_end, and done runs on the worker. done runs exactly once;
 * if i is stopping already, start does not run.
 *
 * A stop and an upgrade wait for such work as for a job, so it should observe mk_inst_deadline.
 */
#ifndef MK_ASYNC_H
#define MK_ASYNC_H

#include <meerkat/iq.h>

MK_BEGIN_DECLS

struct mk_async;
typedef void mk_async_start_fn(struct mk_inst *i, struct mk_async *a, void *data);

/* Workers only. done runs after this has returned. */
MK_API void mk_async(struct mk_inst *i, mk_async_start_fn *start, void (*done)(struct mk_inst *i, void *data),
	void *data);
/* Return it from a stanza hook. The entity is held until done has returned the verdict. */
MK_API enum mk_verdict mk_ev_async(struct mk_ev_stanza *ev, mk_async_start_fn *start, mk_ev_done_fn *done,
	void *data);
/* Return it from an inline IQ handler. done answers r. */
MK_API enum mk_verdict mk_iq_async(struct mk_iq_req *r, mk_async_start_fn *start,
	void (*done)(struct mk_inst *i, struct mk_iq_req *r, void *data), void *data);
/* Once for each start, from any thread, also from start itself. Clears *a. */
MK_API void mk_async_end(struct mk_async **a);

/*
 * mk_job for work that has nobody to report a failure to. While fn returns false, it runs again
 * after a pause of up to 2 s, so don't hold an entity. The core gives up, and logs that, after an hour, at a
 * stop or an upgrade, or if 10,000 such jobs of this worker are failing. done runs once in any case.
 */
MK_API void mk_job_retried(struct mk_inst *i, bool (*fn)(struct mk_inst *i, struct mk_store *st, void *data),
	void (*done)(struct mk_inst *i, void *data), void *data);

/*
 * Usually 0. While a stop or an upgrade waits for the jobs of i: the time (mk_now_usec) at which those
 * that wait for something outside should give up. It returns to 0 if the upgrade lets the server go on.
 * Any thread, while a job of i is unfinished.
 */
MK_API mk_usec mk_inst_deadline(const struct mk_inst *i);

MK_END_DECLS
#endif
