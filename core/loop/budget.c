/*
 * loop/budget.c - see budget.h
 *
 * An account's balance is one number: the time at which it will have earned all that it has used. When that
 * has passed, the account needs no record, so a small table without locks is enough. An account whose place
 * is taken is not charged meanwhile, and a race between threads can lose a charge. Neither delays anybody.
 */
#include "loop/budget.h"

#include "base/map.h"
#include "base/metric.h"
#include "loop/cause.h"
#include "base/ban.h"

#define PLACES 4096
#define CHECK_MS 100                   /* whether others still wait             */
#define PENDING_USEC 100000            /* pending work may depend on the next stanza */
#define REST_MS 50                     /* it includes the last piece's fan-out, which may take 20 ms */

#define LOAD(x) atomic_load_explicit(&(x), memory_order_relaxed)
#define STORE(x, value) atomic_store_explicit(&(x), value, memory_order_relaxed)

struct balance {
	_Atomic uint64_t cause;
	_Atomic mk_usec paid_at;
};

/* When something last happened to an account, and when to any other. */
struct latest {
	_Alignas(64) _Atomic uint64_t cause;
	_Atomic mk_usec at, other_at;
};

/* The tasks of one account that wait on this worker. */
struct queue {
	struct mk_map_node node;       /* by cause                              */
	struct mk_list tasks;
	struct mk_wtimer timer;
	mk_usec released;              /* the last task; at first, when it began */
};

struct rest {
	struct mk_list node;
	struct mk_wtimer timer;
	struct mk_task *task;
};

static struct balance balances[PLACES];
static struct latest late_job, any_job;        /* of accounts that are not busy */
static _Atomic int64_t share;
static _Atomic bool suspended;
static _Thread_local struct mk_map queues;
static _Thread_local struct mk_list rests;     /* zeroed until the first one */

void mk_budgets_set_share(int64_t percent) { STORE(share, percent); }

/* ---- who waits -------------------------------------------------------------------------------- */

static void note(struct latest *l, uint64_t cause, mk_usec now)
{
	if (LOAD(l->cause) != cause) {
		STORE(l->other_at, LOAD(l->at));
		STORE(l->cause, cause);
	}
	STORE(l->at, now);
}

static bool happened_to_other(struct latest *l, uint64_t cause, mk_usec after)
{
	mk_usec at = LOAD(l->cause) == cause ? LOAD(l->other_at) : LOAD(l->at);

	return at != 0 && at > after;
}

static bool others_wait(uint64_t cause, mk_usec now)
{
	return happened_to_other(&late_job, cause, now - MK_BUDGET_LATE_MEMORY_USEC) &&
	       happened_to_other(&any_job, cause, now - MK_BUDGET_ACTIVE_USEC) && LOAD(share) != 0 &&
	       !LOAD(suspended);
}

/* ---- balances --------------------------------------------------------------------------------- */

static mk_usec unpaid(uint64_t cause, mk_usec now)
{
	struct balance *b = &balances[cause % PLACES];

	return LOAD(b->cause) == cause ? LOAD(b->paid_at) - now : 0;
}

static bool is_busy(uint64_t cause, mk_usec now) { return unpaid(cause, now) > MK_BUDGET_SAVED_USEC / 2; }

void mk_budget_charge_at(uint64_t cause, mk_usec cost, mk_usec now)
{
	struct balance *b = &balances[cause % PLACES];
	mk_usec paid_at = LOAD(b->paid_at), most = now + MK_BUDGET_SAVED_USEC;
	int64_t percent = LOAD(share);

	if (percent == 0 || (paid_at > now && LOAD(b->cause) != cause))
		return;
	paid_at = (paid_at > now ? paid_at : now) + cost * 100 / percent;
	/* Time that nobody else wanted makes no debt. */
	if (paid_at > most && others_wait(cause, now))
		most += MK_BUDGET_DEBT_USEC;
	STORE(b->cause, cause);
	STORE(b->paid_at, paid_at < most ? paid_at : most);
}

void mk_budget_note_job(uint64_t cause, mk_usec since, mk_usec now)
{
	if (cause == 0 || is_busy(cause, now))
		return;
	note(&any_job, cause, now);
	if (now - since >= MK_BUDGET_LATE_USEC)
		note(&late_job, cause, now);
}

bool mk_budget_is_paced(uint64_t cause, mk_usec now)
{
	return cause != 0 && others_wait(cause, now) && is_busy(cause, now);
}

mk_usec mk_budget_delay(uint64_t cause, mk_usec now)
{
	mk_usec debt = mk_budget_is_paced(cause, now) ? unpaid(cause, now) - MK_BUDGET_SAVED_USEC : 0;

	return debt > 0 ? debt : 0;
}

/* ---- waiting ---------------------------------------------------------------------------------- */

static void count_pause(void)
{
	static _Thread_local uint32_t id;

	if (id == 0)
		id = mk_metric_id("meerkat_account_delays_total",
			"Times that an account's work was delayed because it had used up "
			"limits.account_share.", MK_COUNTER, NULL);
	mk_metric_bump(id, 1);
}

static void release_all(struct queue *q)
{
	struct mk_list *n;

	while ((n = mk_list_pop(&q->tasks)) != NULL)
		mk_worker_run(MK_CONTAINER(n, struct mk_task, node));
	mk_wtimer_stop_exact(&q->timer);
	mk_map_remove(&queues, &q->node);
	mk_free(q);
	if (queues.count == 0)
		mk_map_fini(&queues);
}

static bool awaits_cost(uint64_t cause)
{
	return mk_budget_is_paced(cause, mk_self->now) && mk_cause_has_pending(cause);
}

static void check(struct mk_wtimer *t);

static void check_after(struct queue *q, mk_usec delay)
{
	mk_wtimer_start_exact(&q->timer, delay < CHECK_MS * 1000 ? (int32_t)(delay / 1000) + 1 : CHECK_MS,
		check);
}

static void check(struct mk_wtimer *t)
{
	struct queue *q = MK_CONTAINER(t, struct queue, timer);
	mk_usec delay = mk_budget_delay(q->node.hash, mk_self->now);

	if (mk_list_empty(&q->tasks) || !others_wait(q->node.hash, mk_self->now)) {
		release_all(q);
		return;
	}
	if (delay == 0 && (!awaits_cost(q->node.hash) || mk_self->now - q->released >= PENDING_USEC)) {
		q->released = mk_self->now;
		mk_worker_run(MK_CONTAINER(mk_list_pop(&q->tasks), struct mk_task, node));
	}
	check_after(q, delay);
}

bool mk_budget_wait(uint64_t cause, struct mk_task *t)
{
	struct mk_map_node *n = mk_map_find_hash(&queues, cause);
	mk_usec delay = mk_budget_delay(cause, mk_self->now);
	struct queue *q = n != NULL ? MK_CONTAINER(n, struct queue, node) : NULL;

	if (delay == 0 && !awaits_cost(cause) && (q == NULL || mk_list_empty(&q->tasks)))
		return false;
	if (q == NULL) {
		q = mk_alloc(sizeof *q);
		mk_list_init(&q->tasks);
		q->released = mk_self->now;
		mk_map_insert(&queues, &q->node, cause);
		check_after(q, delay);
	}
	mk_list_push(&q->tasks, &t->node);
	count_pause();
	return true;
}

static void end_rest(struct mk_wtimer *t)
{
	struct rest *r = MK_CONTAINER(t, struct rest, timer);

	mk_wtimer_stop_exact(t);
	mk_list_remove(&r->node);
	mk_worker_run(r->task);
	mk_free(r);
}

void mk_budget_rest(uint64_t cause, struct mk_task *t)
{
	mk_usec ms = (unpaid(cause, mk_self->now) - MK_BUDGET_SAVED_USEC / 2) / 1000;
	struct rest *r = mk_alloc(sizeof *r);

	if (rests.next == NULL)
		mk_list_init(&rests);
	r->task = t;
	mk_list_push(&rests, &r->node);
	mk_wtimer_start_exact(&r->timer, ms < 1 ? 1 : ms < REST_MS ? (int32_t)ms : REST_MS, end_rest);
	count_pause();
}

static void release_worker(struct mk_worker *, void *)
{
	if (rests.next != NULL)
		MK_LIST_EACH(n, &rests)
			end_rest(&MK_CONTAINER(n, struct rest, node)->timer);
	while (queues.count > 0)
		release_all(MK_CONTAINER(mk_map_next(&queues, NULL), struct queue, node));
}

void mk_budgets_suspend(bool is_suspended)
{
	atomic_store(&suspended, is_suspended);
	if (is_suspended)
		mk_workers_call(release_worker, NULL);
}

void mk_budgets_stop(void)
{
	mk_budgets_set_share(0);
	mk_workers_call(release_worker, NULL);
}
