/*
 * loop/slices.h - work that grows with the number of sessions, divided among loop iterations
 *
 * Workers only, unless stated.
 */
#ifndef MK_LOOP_SLICES_H
#define MK_LOOP_SLICES_H

#include <meerkat/types.h>

#define MK_SLICE_ITEMS 512 /* between two questions to mk_slice_is_over */

/* Whether sliced work has had its share of this loop iteration. */
bool mk_slice_is_over(void);
/*
 * For a function that mk_workers_call runs: its position on this worker, which is 0 at first. If the function
 * leaves another value there, the caller keeps waiting, and the function is called again in a later
 * iteration, after the tasks that it has queued.
 */
uint32_t *mk_call_cursor(void);
/* For long work while the workers are paused anyway: tells the watchdog that this worker does not hang. */
void mk_worker_note_progress(void);
/* Whether a job has yet to come back to its worker. Any thread. */
bool mk_workers_await_jobs(void);

#endif
