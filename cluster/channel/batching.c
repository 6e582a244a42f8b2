/*
 * channel/batching.c - see batching.h
 *
 * A leaky bucket measures the rate: each frame adds time, and the clock drains it.
 */
#include "cluster/channel/batching.h"

#include "base/ban.h"

#define FRAME_USEC INT64_C(20000)
#define BUSY_USEC  (100 * FRAME_USEC)
#define FULL_USEC  (125 * FRAME_USEC)

static _Thread_local struct {
	mk_usec empty_at;
	struct mk_list deferred;
	struct mk_wtimer timer;
	bool has_stopped;
} here;

void mk_batching_count_frame(void)
{
	if (here.empty_at < mk_self->now)
		here.empty_at = mk_self->now;
	if (here.empty_at - mk_self->now < FULL_USEC)
		here.empty_at += FRAME_USEC;
}

bool mk_batching_is_on(void) { return here.empty_at - mk_self->now > BUSY_USEC && !here.has_stopped; }

void mk_batching_flush(void)
{
	struct mk_list *n;

	mk_wtimer_stop(&here.timer);
	while (here.deferred.next != NULL && (n = mk_list_pop(&here.deferred)) != NULL) {
		struct mk_task *t = MK_CONTAINER(n, struct mk_task, node);

		t->run(t);
	}
}

static void on_tick(struct mk_wtimer *t)
{
	(void)t;
	mk_batching_flush();
}

void mk_batching_defer(struct mk_task *t)
{
	if (here.has_stopped)
		mk_worker_at_turn_end(t);
	if (mk_list_linked(&t->node))
		return;
	if (here.deferred.next == NULL)
		mk_list_init(&here.deferred);
	mk_list_push(&here.deferred, &t->node);
	if (!mk_wtimer_is_running(&here.timer))
		mk_wtimer_start(&here.timer, 0, on_tick);
}

void mk_batching_stop(void)
{
	here.has_stopped = true;
	mk_batching_flush();
}
