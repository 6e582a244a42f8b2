/*
 * loop/gather.h - writes and wake-ups that wait for some milliseconds during a burst of presence
 *
 * A login sends presence to the same people several times: as contacts, and in each room that they share.
 * Jobs come in between, so each stanza would need a write of its own. Each worker has its own list.
 * With many workers, those people are on as many threads, and each stanza would also wake one of them.
 */
#ifndef MK_LOOP_GATHER_H
#define MK_LOOP_GATHER_H

#include "loop/worker.h"

/* Set while a stanza is sent whose write may wait here. */
extern _Thread_local bool mk_may_gather;

/* Counts a presence stanza. True if this worker has sent many within the current second. */
bool mk_gather_count(void);
/* Runs t within 20 ms. t is in no list; mk_list_remove takes it back. */
void mk_gather(struct mk_task *t);
/* Runs all waiting tasks now. For worker.c, when timers stand still. */
void mk_gather_flush(void);

/*
 * mk_worker_post_batched for presence and what accompanies it. If a node with more than four workers has
 * posted much of that within the current second, w may sleep on for 20 ms. Anything else that wakes w ends
 * that wait, and the order stays the same.
 */
void mk_gather_post(struct mk_worker *w, struct mk_msg *m);

#endif
