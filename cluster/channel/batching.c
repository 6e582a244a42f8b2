/*
 * channel/batching.c - see batching.h
 *
 * Leaky buckets measure the rates: each frame adds time, and the clock drains it. The node's bucket is
 * written at most 50 times a second once it is full, so the workers do not contend for it.
 */
#include "cluster/channel/batching.h"

#include "store/journal.h"
#include "store/journal_delay.h"
#include "base/ban.h"

#define FRAME_USEC     INT64_C(20000)
#define BUSY_USEC      (100 * FRAME_USEC)
#define FULL_USEC      (125 * FRAME_USEC)
/* With 500 frames a second, a worker fills its own packets. That also bounds the work of worker 0. */
#define OWN_FRAME_USEC INT64_C(2000)
#define OWN_BUSY_USEC  (500 * OWN_FRAME_USEC)
#define OWN_FULL_USEC  (750 * OWN_FRAME_USEC)
#define HURRY_USEC     MK_SHORT_ACK_DELAY_USEC
/* Most workers wake for other reasons within this time. It ends between two commits, which post more. */
#define WAKE_MS        250

/* Makes worker 0 run at the time `when`. */
struct request {
	struct mk_msg msg;
	struct mk_task task;
	enum mk_batching_time when;
	_Atomic bool is_pending;
};

static void on_request(struct mk_msg *m);
static void on_request_due(struct mk_task *t);
static void on_hurry(struct mk_msg *m);

static struct {
	_Atomic mk_usec empty_at, hurry_until;
	_Atomic bool wants_sync, is_hurry_posted;
	struct request requests[2];
	struct mk_msg hurry;
	bool may_share;
} node = {
	.requests = { { .msg.fn = on_request, .task.run = on_request_due, .when = MK_BATCH_LATER },
		{ .msg.fn = on_request, .task.run = on_request_due, .when = MK_BATCH_COMMIT } },
	.hurry.fn = on_hurry,
};

static _Thread_local struct {
	mk_usec empty_at;
	struct mk_list tasks[2];       /* by enum mk_batching_time              */
	struct mk_wtimer timer, commit_timer, wake_timer;
	struct mk_task flush, commit;
	bool has_stopped;
} here;

void mk_batching_init(bool may_share) { node.may_share = may_share; }

/* ---- the load ------------------------------------------------------------------ */

void mk_batching_count_load(unsigned frames)
{
	if (here.empty_at < mk_self->now)
		here.empty_at = mk_self->now;
	if (here.empty_at - mk_self->now < OWN_FULL_USEC)
		here.empty_at += frames * OWN_FRAME_USEC;
}

static mk_usec node_level(void)
{
	return atomic_load_explicit(&node.empty_at, memory_order_relaxed) - mk_self->now;
}

/* Two workers may overwrite each other's frame, which is precise enough. */
void mk_batching_count_frame(void)
{
	const mk_usec level = node_level();

	mk_batching_count_load(1);
	if (level < FULL_USEC)
		atomic_store_explicit(&node.empty_at, mk_self->now + (level > 0 ? level : 0) + FRAME_USEC,
			memory_order_relaxed);
}

bool mk_batching_is_on(void) { return node_level() > BUSY_USEC && !here.has_stopped; }

static bool is_hurried(void)
{
	return !mk_journal_acks_may_wait() ||
	       mk_self->now < atomic_load_explicit(&node.hurry_until, memory_order_relaxed);
}

bool mk_batching_groups_commits(void) { return mk_batching_is_on() && !is_hurried(); }

/* In a hurry, a client would have to wait for the detour through worker 0. */
bool mk_batching_shares(void)
{
	return node.may_share && mk_worker_count > 1 && !here.has_stopped && !is_hurried() &&
	       (mk_self->index == 0 || here.empty_at - mk_self->now < OWN_BUSY_USEC);
}

static void on_hurry(struct mk_msg *)
{
	atomic_store(&node.is_hurry_posted, false);
	mk_batching_flush();
}

void mk_batching_hurry(void)
{
	const mk_usec until = atomic_load_explicit(&node.hurry_until, memory_order_relaxed);

	if (until >= mk_self->now + HURRY_USEC / 2)
		return;
	atomic_store(&node.hurry_until, mk_self->now + HURRY_USEC);
	if (until < mk_self->now && !atomic_exchange(&node.is_hurry_posted, true))
		mk_worker_post(mk_worker(0), &node.hurry);
}

/* ---- deferred tasks ------------------------------------------------------------ */

static void run_all(enum mk_batching_time when)
{
	struct mk_list *n;

	while (here.tasks[when].next != NULL && (n = mk_list_pop(&here.tasks[when])) != NULL) {
		struct mk_task *t = MK_CONTAINER(n, struct mk_task, node);

		t->run(t);
	}
}

static void commit(struct mk_task *t)
{
	const struct mk_list *tasks = &here.tasks[MK_BATCH_COMMIT];

	mk_list_remove(&t->node);
	mk_wtimer_stop_exact(&here.commit_timer);
	if (tasks->next == NULL || mk_list_empty(tasks))
		return;
	run_all(MK_BATCH_COMMIT);
	mk_journal_end_ack_delay();
}

static void flush(struct mk_task *t)
{
	mk_list_remove(&t->node);
	mk_wtimer_stop(&here.timer);
	commit(&here.commit);
	run_all(MK_BATCH_LATER);
}

void mk_batching_flush(void) { flush(&here.flush); }

/* Tasks run behind the mailbox, so they include what was posted without waking this worker. */
static void on_timer(struct mk_wtimer *t)
{
	here.flush.run = flush;
	here.commit.run = commit;
	mk_worker_run(t == &here.timer ? &here.flush : &here.commit);
}

static mk_usec left_of(mk_usec period) { return period - mk_self->now % period; }

/* Each period divides the longer ones, so the tasks for which nobody waits need no sync of their own. */
static void start_timer(enum mk_batching_time when)
{
	const mk_usec period = mk_journal_commit_period();

	if (when == MK_BATCH_COMMIT && period < MK_TICK_USEC) {
		if (!mk_wtimer_is_running(&here.commit_timer))
			mk_wtimer_start_exact(&here.commit_timer, (int32_t)((left_of(period) + 999) / 1000),
				on_timer);
	} else if (!mk_wtimer_is_running(&here.timer)) {
		mk_wtimer_start(&here.timer, left_of(period > MK_TICK_USEC ? period : MK_TICK_USEC) / 1000,
			on_timer);
	}
}

void mk_batching_defer(struct mk_task *t, enum mk_batching_time when)
{
	if (here.has_stopped)
		mk_worker_at_turn_end(t);
	if (mk_list_linked(&t->node))
		return;
	if (here.tasks[when].next == NULL)
		mk_list_init(&here.tasks[when]);
	mk_list_push(&here.tasks[when], &t->node);
	start_timer(when);
}

void mk_batching_stop(void)
{
	here.has_stopped = true;
	mk_batching_flush();
}

/* ---- posting without waking ---------------------------------------------------- */

static void on_request(struct mk_msg *m)
{
	struct request *r = MK_CONTAINER(m, struct request, msg);

	mk_batching_defer(&r->task, r->when);
}

static void on_request_due(struct mk_task *t)
{
	atomic_store(&MK_CONTAINER(t, struct request, task)->is_pending, false);
	if (!atomic_exchange(&node.wants_sync, false))
		return;
	mk_journal_commit();
	run_all(MK_BATCH_LATER);
}

static void request(enum mk_batching_time when)
{
	struct request *r = &node.requests[when];

	if (!atomic_load(&r->is_pending) && !atomic_exchange(&r->is_pending, true))
		mk_worker_post(mk_worker(0), &r->msg);
}

/* If worker 0 is just past its mailbox, it finds m before it sleeps again. */
void mk_batching_post(struct mk_msg *m, enum mk_batching_time when)
{
	mk_mailbox_add(&mk_worker(0)->mailbox, m);
	request(when);
}

void mk_batching_request_sync(enum mk_batching_time when)
{
	if (!atomic_load(&node.wants_sync))
		atomic_store(&node.wants_sync, true);
	request(when);
}

/* This skips the workers that have emptied their mailboxes meanwhile. */
static void wake_all(struct mk_wtimer *)
{
	for (unsigned k = 0; k < mk_worker_count; k++)
		mk_mailbox_wake(&mk_worker(k)->mailbox);
}

void mk_batching_post_to(struct mk_worker *w, struct mk_msg *m)
{
	mk_mailbox_add(&w->mailbox, m);
	if (here.has_stopped)
		mk_mailbox_wake(&w->mailbox);
	else if (!mk_wtimer_is_running(&here.wake_timer))
		mk_wtimer_start_exact(&here.wake_timer, WAKE_MS, wake_all);
}
