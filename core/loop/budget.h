/*
 * loop/budget.h - how much of the server's time an account may use while others wait
 *
 * Work is charged to its cause (cause.h) in microseconds. An account earns limits.account_share of the
 * time that passes, and can save what it earns in 200 ms. It is busy when half of that is used, and in
 * debt when all of it is. This matters only while others wait: a job of an account that is not busy was
 * late within the last 10 s, and such an account has had a job within the last second. Then a busy
 * account is paced: its work begins one piece at a time, and not at all during a debt. Work that has
 * begun goes on, with short rests at most, because it may hold what others need.
 *
 * Any thread may call these functions, unless they say otherwise.
 */
#ifndef MK_LOOP_BUDGET_H
#define MK_LOOP_BUDGET_H

#include "loop/worker.h"

#define MK_BUDGET_SAVED_USEC 200000    /* of passing time                       */
#define MK_BUDGET_DEBT_USEC 2000000    /* the longest pause                     */
#define MK_BUDGET_LATE_USEC 5000       /* from submitting a job to its `done`   */
#define MK_BUDGET_LATE_MEMORY_USEC 10000000
#define MK_BUDGET_ACTIVE_USEC 1000000

/* Estimates for work that is done later, for many accounts together, or by the disk. */
#define MK_COST_DELIVERY 2
#define MK_COST_LOGIN 2000
#define MK_COST_WRITE 1000             /* a transaction, with its sync          */
#define MK_COST_ROW 50
#define MK_ROW_BYTES_PER_USEC 32
#define MK_FILE_BYTES_PER_USEC 256

/* In per cent of one core; 0: no account is delayed. */
void mk_budgets_set_share(int64_t percent);

void mk_budget_charge_at(uint64_t cause, mk_usec cost, mk_usec now);

static inline void mk_budget_charge(uint64_t cause, mk_usec cost)
{
	if (cause != 0)
		mk_budget_charge_at(cause, cost, mk_self != NULL ? mk_self->now : mk_now_usec());
}

/* A small fan-out is free, so that a chat message costs no bookkeeping. */
static inline void mk_budget_charge_fan_out(uint64_t cause, unsigned fan_out)
{
	if (MK_UNLIKELY(fan_out >= 8))
		mk_budget_charge(cause, (mk_usec)fan_out * MK_COST_DELIVERY);
}

static inline void mk_budget_charge_rows(uint64_t cause, size_t rows, size_t bytes)
{
	mk_budget_charge(cause, (mk_usec)(rows * MK_COST_ROW + bytes / MK_ROW_BYTES_PER_USEC));
}

/* A job that was submitted at `since` has come back. */
void mk_budget_note_job(uint64_t cause, mk_usec since, mk_usec now);
bool mk_budget_is_paced(uint64_t cause, mk_usec now);
/* How long the account's new work should wait; 0: not at all. */
mk_usec mk_budget_delay(uint64_t cause, mk_usec now);

/* False if new work may begin now. Otherwise t runs on this worker when it may. The tasks of an account
 * run in order. While it is paced, each also waits up to 100 ms for its pending work, whose cost is not
 * known before it ends. Workers only. */
bool mk_budget_wait(uint64_t cause, struct mk_task *t);

/* For the next piece of a paced account's work that has begun: t runs within 50 ms. Workers only. */
void mk_budget_rest(uint64_t cause, struct mk_task *t);

/* While workers hear no timers, nothing may wait here: the waiting tasks run at once. Main thread. */
void mk_budgets_suspend(bool is_suspended);
/* The same for good, before the server stops. */
void mk_budgets_stop(void);

#endif
