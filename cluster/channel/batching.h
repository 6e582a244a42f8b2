/*
 * channel/batching.h - lets a busy node collect the frames that hold up no delivery
 *
 * A packet costs both nodes far more than a frame in it. So a node that sends many frames puts off
 * acknowledgements and updates of replicas, by at most 200 ms. A quiet node would save little, and sends them
 * at once, so that a failover repeats as few stanzas as possible.
 *
 * What a client's acknowledgement waits for is put off only until the next group commit. Those come at the
 * same moments on all workers (mk_journal_commit_period), and each takes one sync.
 *
 * A worker with little load has too few frames to fill packets of its own. It gives what can wait to
 * worker 0, which sends it for all of them.
 */
#ifndef MK_CLUSTER_CHANNEL_BATCHING_H
#define MK_CLUSTER_CHANNEL_BATCHING_H

#include "loop/worker.h"

enum mk_batching_time {
	MK_BATCH_LATER,                /* nobody waits for it                   */
	MK_BATCH_COMMIT,               /* a client's acknowledgement does       */
};

/* Call before the workers start. Without may_share, each worker always uses its own links. */
void mk_batching_init(bool may_share);
/* Counts a frame that this worker sends. */
void mk_batching_count_frame(void);
/* Counts other frames only as this worker's load: those that it receives, or gives to worker 0. */
void mk_batching_count_load(unsigned frames);
/* True while this node sends more than 50 frames a second, beyond a burst of 100. */
bool mk_batching_is_on(void);
/* True while batching is on, and no client waits for each of its acknowledgements. */
bool mk_batching_groups_commits(void);
/* True while this worker gives what can wait to worker 0. That includes worker 0, unless it is alone. */
bool mk_batching_shares(void);
/* A client of another node waits for each acknowledgement, or accounts move. It affects all workers, for a
 * short while. */
void mk_batching_hurry(void);

/* Runs t at that time, unless it is in a list already. mk_list_remove takes it back. */
void mk_batching_defer(struct mk_task *t, enum mk_batching_time when);
/* Posts m to worker 0, which is not woken for it before that time. Any thread. */
void mk_batching_post(struct mk_msg *m, enum mk_batching_time when);
/* Posts m to w, which may sleep on for 250 ms. */
void mk_batching_post_to(struct mk_worker *w, struct mk_msg *m);
/* By that time, the node starts a sync, and worker 0 runs its deferred tasks. */
void mk_batching_request_sync(enum mk_batching_time when);
/* Runs this worker's deferred tasks now. */
void mk_batching_flush(void);
/* The same, and this worker defers nothing beyond a loop iteration any more. */
void mk_batching_stop(void);

#endif
