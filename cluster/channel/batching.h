/*
 * channel/batching.h - lets a busy worker collect the frames that hold up no delivery
 *
 * A packet costs both nodes far more than a frame in it. So a worker that sends many frames puts off
 * acknowledgements and updates of replicas until the next tick of its timers, at most 100 ms. A quiet worker
 * would save little, and sends them at once, so that a failover repeats as few stanzas as possible.
 *
 * What a client's acknowledgement waits for is put off only until the next group commit. Those come every
 * 50 ms, at the same moments on all workers, and each takes one sync and one packet to the backup node.
 */
#ifndef MK_CLUSTER_CHANNEL_BATCHING_H
#define MK_CLUSTER_CHANNEL_BATCHING_H

#include "loop/worker.h"

void mk_batching_count_frame(void);
/* True while this worker sends more than 50 frames a second, beyond a burst of 100. */
bool mk_batching_is_on(void);
/* Runs t at the next tick, unless it is in a list already. mk_list_remove takes it back. */
void mk_batching_defer(struct mk_task *t);
/* True while batching is on, and no client waits for each of its acknowledgements. */
bool mk_batching_groups_commits(void);
/* Such a client is on another node, or accounts move. It affects all workers, for a short while. */
void mk_batching_hurry(void);
/* As mk_batching_defer, but t runs at the next group commit. */
void mk_batching_at_commit(struct mk_task *t);
/* Runs the tasks of both kinds now. */
void mk_batching_flush(void);
/* The same, and this worker defers nothing beyond a loop iteration any more. */
void mk_batching_stop(void);

#endif
