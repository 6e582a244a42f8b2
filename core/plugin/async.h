/*
 * plugin/async.h - the core's side of <meerkat/async.h>
 */
#ifndef MK_PLUGIN_ASYNC_H
#define MK_PLUGIN_ASYNC_H

#include <meerkat/async.h>
#include "plugin/inst.h"
#include "store/cursor.h"

/* How long jobs may go on waiting for something outside once a stop has begun. */
#define MK_STOP_GRACE_USEC INT64_C(1000000)

/* Calls start on this worker; j->done runs here after mk_async_end. The caller has entered i. */
void mk_async_run(struct mk_inst *i, struct mk_job *j, mk_async_start_fn *start, void *data);
/* Sets mk_inst_deadline for all instances; 0 clears it. Main thread. */
void mk_insts_set_deadline(mk_usec deadline);
/* For mk_cancel. inst NULL: the deadline of all instances. */
bool mk_inst_is_overdue(const void *inst);
/* Ends the pauses of mk_job_retried on this worker; i NULL: of all instances. */
void mk_retries_hurry(struct mk_inst *i);
/* Instances that start from now on run their jobs there, because storage has no pools yet. NULL ends that.
 * Main thread. */
void mk_insts_use_pool(struct mk_pool *pool);

#endif
