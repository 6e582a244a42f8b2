/*
 * loop/defer.c - work of low priority, which a worker does behind the events of a turn
 *
 * The time counts what a task does itself, such as a TLS handshake. The number of tasks limits what they
 * leave to the run queue, such as the broadcast of a presence.
 */
#include "loop/defer.h"

#include "base/ban.h"

#define TURN_USEC 500
#define BEHIND_USEC 100
#define BEHIND_TASKS 2

static _Thread_local struct mk_list queue;
static _Thread_local unsigned queued;

void mk_defer(struct mk_task *t)
{
	if (mk_list_linked(&t->node))
		return;
	if (queued++ == 0)
		mk_list_init(&queue);
	mk_list_push(&queue, &t->node);
}

void mk_defer_cancel(struct mk_task *t)
{
	if (!mk_list_linked(&t->node))
		return;
	mk_list_remove(&t->node);
	queued--;
}

bool mk_deferred_any(void) { return queued != 0; }

void mk_deferred_run(bool is_behind)
{
	mk_usec until = mk_now_usec() + (is_behind ? BEHIND_USEC : TURN_USEC);
	unsigned left = is_behind ? BEHIND_TASKS : MK_TURN_DEFERRED;

	/* A task that defers itself again runs in a later turn. */
	if (left > queued)
		left = queued;
	do {
		struct mk_task *t = MK_CONTAINER(mk_list_pop(&queue), struct mk_task, node);

		queued--;
		t->run(t);
	} while (--left > 0 && queued > 0 && mk_now_usec() < until);
}
