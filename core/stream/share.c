/*
 * stream/share.c - see share.h
 *
 * Stanzas are routed later than they are read, by tasks in the run queue. The tasks of one part (a
 * batch of stanzas) are adjacent there, so a task before them and one after them measure their
 * duration. The same holds for the tasks that these add in turn, such as a room's deliveries: the
 * next generation.
 */
#include "stream/share.h"

#include <poll.h>
#include "base/map.h"
#include "base/metric.h"
#include "loop/budget.h"
#include "loop/cause.h"
#include "loop/job_wait.h"
#include "store/store.h"
#include "stream/stream.h"
#include "base/ban.h"

#define FIRST_STANZAS 16
#define PART_USEC 50                   /* to read a part, and for its first generation */
#define FAN_OUT_USEC 500               /* for all generations                   */
#define GENERATIONS_MAX 8
#define REMEMBER_MS 1000               /* an account, after its last part       */
#define PROGRESS_MS 100                /* mk_cause_check_progress               */
/* The write-behind queue may grow by this much while an account with rivals is busy. */
#define ROWS_AHEAD 256
#define BYTES_AHEAD (256 << 10)
#define ROWS_WAIT_USEC 500000          /* then the database counts as stalled   */

struct waiter {
	struct mk_list node;
	struct mk_share *share;
	void (*go_on)(struct mk_share *s);
};

/* An account that has used up a share lately, or a stream without an account. */
struct sender {
	struct mk_map_node node;       /* by cause, or by the address of the share */
	uint64_t cause;
	struct mk_list waiters;
	bool is_scheduled;             /* next_part will run                    */
	struct mk_task task;
	struct mk_wtimer timer;
	struct mk_msg has_room;
	struct mk_task has_budget;
	bool has_waited_for_budget;    /* for the next part                     */
	/* the last part */
	uint16_t n;                    /* its stanzas, then those of the next   */
	uint8_t generations;
	struct mk_task before, behind;
	mk_usec first_usec, all_usec, routed_since;
	/* the write-behind queue */
	int64_t least_rows, least_bytes;       /* since it last waited          */
	struct mk_append_point awaited;
	struct mk_job job;
	bool has_job;
};

static _Thread_local struct mk_map senders;

static struct sender *find(uint64_t key)
{
	struct mk_map_node *n = mk_map_find_hash(&senders, key);

	return n != NULL ? MK_CONTAINER(n, struct sender, node) : NULL;
}

static int64_t least(int64_t a, int64_t b) { return a < b ? a : b; }

static uint16_t within_limit(int64_t n)
{
	return (uint16_t)(n < 1 ? 1 : least(n, mk_limits()->turn_stanzas));
}

static uint16_t allowance(uint64_t cause, int64_t stanzas)
{
	if (MK_UNLIKELY(mk_budget_is_paced(cause, mk_self->now)))
		return MK_STANZA_COST;
	return within_limit(cause != 0 ? least(stanzas, mk_cause_room(cause)) : stanzas) * MK_STANZA_COST;
}

uint16_t mk_share_first(uint64_t cause)
{
	const struct sender *x = find(cause);

	if (MK_LIKELY(x == NULL))
		return allowance(cause, FIRST_STANZAS);
	return x->is_scheduled ? 1 : allowance(cause, least(x->n, FIRST_STANZAS));
}

bool mk_share_is_in_parts(uint64_t cause)
{
	const struct sender *x = find(cause);

	return x != NULL && x->is_scheduled;
}

/* ---- the time that a part takes --------------------------------------------------------------- */

static void before_routing(struct mk_task *t)
{
	MK_CONTAINER(t, struct sender, before)->routed_since = mk_now_usec();
	mk_worker_run(t);
}

static void behind_routing(struct mk_task *t)
{
	struct sender *x = MK_CONTAINER(t, struct sender, behind);
	mk_usec took = mk_now_usec() - x->routed_since;

	x->all_usec += took;
	if (x->generations++ == 0)
		x->first_usec += took;
	if (mk_self->run.prev != &x->before.node && x->generations < GENERATIONS_MAX) {
		mk_worker_run(t);
		return;
	}
	mk_list_remove(&x->before.node);
	mk_budget_charge(x->cause, x->all_usec);
	x->n = within_limit(least((int64_t)x->n * PART_USEC / (x->first_usec + 1),
		(int64_t)x->n * FAN_OUT_USEC / (x->all_usec + 1)));
}

static void read_part(struct sender *x)
{
	struct waiter *w = MK_CONTAINER(mk_list_pop(&x->waiters), struct waiter, node);
	mk_usec began = mk_now_usec();

	w->share->turn = (uint32_t)atomic_load_explicit(&mk_self->turns, memory_order_relaxed);
	w->share->left = allowance(x->cause, x->n);
	x->n = w->share->left / MK_STANZA_COST;
	mk_worker_run(&x->before);
	w->go_on(w->share);
	mk_free(w);
	x->first_usec = x->all_usec = mk_now_usec() - began;
	x->generations = 0;
	mk_worker_run(&x->behind);
}

/* ---- back-pressure ---------------------------------------------------------------------------- */

static void count_pause(void)
{
	static _Thread_local uint32_t id;

	if (id == 0)
		id = mk_metric_id("meerkat_sender_pauses_total",
			"Times that reading from an account paused until its earlier work was done.",
			MK_COUNTER, NULL);
	mk_metric_bump(id, 1);
}

static void check_progress(struct mk_wtimer *t)
{
	mk_cause_check_progress(MK_CONTAINER(t, struct sender, timer)->cause);
	mk_wtimer_start(t, PROGRESS_MS, check_progress);
}

static void has_room(struct mk_msg *m)
{
	struct sender *x = MK_CONTAINER(m, struct sender, has_room);

	mk_wtimer_stop(&x->timer);
	mk_worker_at_turn_end(&x->task);
}

static bool waits_for_room(struct sender *x)
{
	if (mk_cause_room(x->cause) > 0 || !mk_cause_wait(x->cause, &x->has_room))
		return false;
	count_pause();
	mk_wtimer_start(&x->timer, PROGRESS_MS, check_progress);
	return true;
}

static void has_budget(struct mk_task *t)
{
	struct sender *x = MK_CONTAINER(t, struct sender, has_budget);

	x->has_waited_for_budget = true;
	mk_worker_at_turn_end(&x->task);
}

static bool waits_for_budget(struct sender *x)
{
	bool has_waited = x->has_waited_for_budget;

	x->has_waited_for_budget = false;
	return !has_waited && mk_budget_wait(x->cause, &x->has_budget);
}

/* A job and not a timer, because timers stand still during an upgrade, which waits for the streams. */
static void await_rows(struct mk_job *j, void *)
{
	const struct sender *x = MK_CONTAINER(j, struct sender, job);

	for (int ms = 0; !mk_append_is_past(&x->awaited) && mk_now_usec() - j->since < ROWS_WAIT_USEC; ms++) {
		if (ms == 10)
			mk_job_step_aside();
		poll(NULL, 0, 1);
	}
}

static void awaited_rows(struct mk_job *j)
{
	struct sender *x = MK_CONTAINER(j, struct sender, job);

	x->has_job = false;
	x->least_rows = x->least_bytes = INT64_MAX;
	mk_worker_at_turn_end(&x->task);
}

/* Readers of an archive wait for all rows that were queued before theirs, and writers wait for the batch
 * that holds the database's lock. So the queue has to stay short while other accounts use the database. */
static bool waits_for_rows(struct sender *x)
{
	int64_t rows, bytes;

	mk_append_backlog(&rows, &bytes);
	x->least_rows = least(x->least_rows, rows);
	x->least_bytes = least(x->least_bytes, bytes);
	if ((rows - x->least_rows < ROWS_AHEAD && bytes - x->least_bytes < BYTES_AHEAD) ||
	    !mk_cause_has_rivals(x->cause))
		return false;
	/* The last wait has timed out. During an outage only the queue's own limits apply. */
	if (!mk_append_is_past(&x->awaited))
		return false;
	mk_append_point(&x->awaited);
	mk_append_hurry_backlog();
	count_pause();
	x->has_job = true;
	x->job = (struct mk_job){ .run = await_rows, .done = awaited_rows };
	mk_pool_submit(mk_store_pool(NULL), &x->job);
	return true;
}

/* ---- parts ------------------------------------------------------------------------------------ */

static void sender_free(struct sender *x)
{
	mk_map_remove(&senders, &x->node);
	mk_free(x);
}

static void forget(struct mk_wtimer *t) { sender_free(MK_CONTAINER(t, struct sender, timer)); }

static void next_part(struct mk_task *t)
{
	struct sender *x = MK_CONTAINER(t, struct sender, task);

	if (mk_list_linked(&x->behind.node)) {         /* the run queue was longer than a turn */
		mk_worker_at_turn_end(t);
	} else if (!mk_list_empty(&x->waiters)) {
		if (x->cause != 0 && (waits_for_room(x) || waits_for_rows(x) || waits_for_budget(x)))
			return;
		read_part(x);
		mk_worker_at_turn_end(t);
	} else if (x->cause != 0) {
		x->is_scheduled = false;
		mk_wtimer_start(&x->timer, REMEMBER_MS, forget);
	} else {
		sender_free(x);
	}
}

void mk_share_wait(struct mk_share *s, uint64_t cause, void (*go_on)(struct mk_share *s))
{
	uint64_t key = cause != 0 ? cause : (uintptr_t)s / sizeof *s;
	struct sender *x = find(key);
	struct waiter *w = mk_alloc(sizeof *w);

	if (x == NULL) {
		x = mk_alloc(sizeof *x);
		*x = (struct sender){ .cause = cause, .task.run = next_part, .has_room.fn = has_room,
			.n = FIRST_STANZAS, .before.run = before_routing, .behind.run = behind_routing,
			.has_budget.run = has_budget, .least_rows = INT64_MAX, .least_bytes = INT64_MAX };
		mk_list_init(&x->waiters);
		mk_map_insert(&senders, &x->node, key);
	}
	*w = (struct waiter){ .share = s, .go_on = go_on };
	mk_list_push(&x->waiters, &w->node);
	if (!x->is_scheduled) {
		x->is_scheduled = true;
		mk_wtimer_stop(&x->timer);
		mk_worker_at_turn_end(&x->task);
	}
}

void mk_shares_worker_fini(void)
{
	MK_MAP_EACH(n, &senders) {
		struct sender *x = MK_CONTAINER(n, struct sender, node);
		struct mk_list *w;

		mk_cause_cancel(x->cause);
		/* The streams are closed by now, and this frees them. */
		while ((w = mk_list_pop(&x->waiters)) != NULL) {
			struct waiter *last = MK_CONTAINER(w, struct waiter, node);
			last->go_on(last->share);
			mk_free(last);
		}
		mk_wtimer_stop(&x->timer);
		if (!x->has_job)       /* a job that outlasts the stop still reads it */
			mk_free(x);
	}
	mk_map_fini(&senders);
}
