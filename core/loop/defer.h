/*
 * loop/defer.h - work of low priority, which a worker does behind the events of a turn
 *
 * A login costs as much as a hundred messages, and thousands may begin at once. Such work waits here, in
 * order, and each turn does a small part of it. So an established session waits for one part, however
 * long the queue is. A worker that is behind with its other work, or whose last turn was long, does less,
 * but at least one task.
 *
 * Deferred tasks come from sockets, so a hushed worker does not run them. Each worker has its own queue.
 */
#ifndef MK_LOOP_DEFER_H
#define MK_LOOP_DEFER_H

#include "loop/worker.h"

#define MK_TURN_DEFERRED 8             /* run in one turn at most           */

/* Puts t at the end of the queue. If it is in the queue already, it keeps its place. */
void mk_defer(struct mk_task *t);
/* Takes t out of the queue, if it is there. */
void mk_defer_cancel(struct mk_task *t);
/* Whether tasks wait. One that is running does not count. */
bool mk_deferred_any(void);
/* worker.c, if tasks wait: runs the part of this turn. */
void mk_deferred_run(bool is_behind);

#endif
