/*
 * channel/batching.c - see batching.h
 *
 * A leaky bucket measures the rate: each frame adds time, and the clock drains it.
 */
#include "cluster/channel/batching.h"

#include "store/journal.h"
#include "store/journal_delay.h"
#include "base/ban.h"

#define FRAME_USEC INT64_C(20000)
#define BUSY_USEC  (100 * FRAME_USEC)
#define FULL_USEC  (125 * FRAME_USEC)
#define COMMIT_USEC MK_SHORT_ACK_DELAY_USEC

static _Atomic mk_usec hurry_until;
static _Thread_local struct {
	mk_usec empty_at;
	struct mk_list deferred, at_commit;
	struct mk_wtimer timer, commit_timer;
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

bool mk_batching_groups_commits(void)
{
	return mk_batching_is_on() && mk_journal_acks_may_wait() &&
	       mk_self->now >= atomic_load_explicit(&hurry_until, memory_order_relaxed);
}

void mk_batching_hurry(void)
{
	if (atomic_load_explicit(&hurry_until, memory_order_relaxed) < mk_self->now + COMMIT_USEC / 2)
		atomic_store(&hurry_until, mk_self->now + COMMIT_USEC);
}

static void run_all(struct mk_list *tasks)
{
	struct mk_list *n;

	while (tasks->next != NULL && (n = mk_list_pop(tasks)) != NULL) {
		struct mk_task *t = MK_CONTAINER(n, struct mk_task, node);

		t->run(t);
	}
}

static void commit(struct mk_wtimer *t)
{
	mk_wtimer_stop_exact(t);
	run_all(&here.at_commit);
	mk_journal_end_ack_delay();
}

void mk_batching_flush(void)
{
	mk_wtimer_stop(&here.timer);
	run_all(&here.deferred);
	if (mk_wtimer_is_running(&here.commit_timer))
		commit(&here.commit_timer);
}

static void on_tick(struct mk_wtimer *t)
{
	(void)t;
	mk_batching_flush();
}

static bool add(struct mk_list *tasks, struct mk_task *t)
{
	if (here.has_stopped)
		mk_worker_at_turn_end(t);
	if (mk_list_linked(&t->node))
		return false;
	if (tasks->next == NULL)
		mk_list_init(tasks);
	mk_list_push(tasks, &t->node);
	return true;
}

void mk_batching_defer(struct mk_task *t)
{
	if (add(&here.deferred, t) && !mk_wtimer_is_running(&here.timer))
		mk_wtimer_start(&here.timer, 0, on_tick);
}

/* Every other group commit falls on a tick, so the deferred tasks need no sync of their own. */
void mk_batching_at_commit(struct mk_task *t)
{
	const mk_usec left = COMMIT_USEC - mk_self->now % COMMIT_USEC;

	if (add(&here.at_commit, t) && !mk_wtimer_is_running(&here.commit_timer))
		mk_wtimer_start_exact(&here.commit_timer, (int32_t)((left + 999) / 1000), commit);
}

void mk_batching_stop(void)
{
	here.has_stopped = true;
	mk_batching_flush();
}
