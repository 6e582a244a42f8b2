/*
 * scenario/phases.c - runs the phases in turn, and starts the tasks of their activities on schedule
 *
 * A phase is active until its tasks have ended. Then it drains: it waits for the messages that are under
 * way. Then it settles: it waits until the server has been silent for a while, so that late work counts
 * for the phase that has caused it.
 */
#include "run.h"

#include <stdlib.h>

#define CHECK_INTERVAL (20 * NS_PER_MS)

/* Starts the tasks of one activity. */
struct launcher {
	struct run *run;
	const struct activity *activity;
	struct user *users;             /* those of the activity that belong to this part */
	uint32_t n_users, running;
	uint64_t begin, end, started, total;
	double interval;                /* between tasks; 0: all are due at the beginning */
	struct timer timer;
};

static void set_state(struct run *r, enum run_state state)
{
	r->state = state;
	r->state_since = r->bench->now;
	timer_set(&r->timers, &r->phase_timer, r->bench->now);
}

/* ---- activities ---- */

static uint64_t next_due(const struct launcher *l)
{
	double offset = (double)l->started * l->interval;

	return l->begin + (offset < 1e18 ? (uint64_t)offset : 1000000000000000000ull);
}

static void schedule(struct launcher *l)
{
	uint32_t limit = l->activity->concurrency;

	if (l->started < l->total && (limit == 0 || l->running < limit))
		timer_set(&l->run->timers, &l->timer, next_due(l));
}

static void task_ended(void *owner, bool)
{
	struct launcher *l = owner;

	l->running--;
	schedule(l);
}

static void launch(void *owner)
{
	struct launcher *l = owner;
	const struct activity *a = l->activity;
	uint64_t user = a->is_random ? run_random(l->run) % l->n_users : l->started;
	/* With only a limit on concurrency there is no schedule: a task is due when a place is free. */
	uint64_t due = l->interval == 0 && a->concurrency ? l->run->bench->now : next_due(l);

	l->started++;
	l->running++;
	task_start(&l->users[user], &a->script, due, task_ended, l);
	schedule(l);
}

static void launcher_start(struct run *r, struct launcher *l, const struct activity *a)
{
	uint32_t first = r->plan.groups[a->group].first + a->skip;
	double rate;

	*l = (struct launcher){
		.run = r, .activity = a, .begin = r->bench->now + a->start,
		.end = r->bench->now + a->start + a->duration, .timer = { .fire = launch, .owner = l },
	};
	for (struct user *u = r->users; u < r->users + r->n_users; u++) {
		if (u->index >= first && u->index < first + a->users && l->n_users++ == 0)
			l->users = u;
	}
	if (l->n_users == 0)
		return;
	rate = (a->is_random ? a->rate : a->arrival_rate) * l->n_users / a->users;
	l->interval = rate > 0 ? 1e9 / rate : 0;
	l->total = a->is_random ? (uint64_t)(rate * (double)a->duration / 1e9 + 0.5) : l->n_users;
	schedule(l);
}

/* ---- phases ---- */

static bool is_active(const struct run *r)
{
	for (size_t i = 0; i < r->plan.phases[r->phase].n_activities; i++) {
		const struct launcher *l = &r->launchers[i];

		if (l->running > 0 || l->started < l->total || r->bench->now < l->end)
			return true;
	}
	return false;
}

/* Messages for a user who has logged out are not waited for: a later phase may fetch them. */
static bool is_draining(const struct run *r)
{
	uint64_t since = r->ledger.last_progress > r->state_since ? r->ledger.last_progress : r->state_since;

	if (r->bench->now >= since + r->plan.drain)
		return false;
	for (const struct user *u = r->users; u < r->users + r->n_users; u++) {
		if (u->state != USER_OFFLINE && (u->state != USER_ONLINE || u->awaited || u->queued_messages))
			return true;
	}
	return false;
}

static bool is_settling(const struct run *r)
{
	uint64_t now = r->bench->now, settle = r->plan.phases[r->phase].settle;

	if (r->is_aborted || now >= r->state_since + settle + r->plan.drain)
		return false;
	return now < r->state_since + settle || now < r->last_input + settle;
}

static void begin_phase(struct run *r)
{
	const struct phase *p = &r->plan.phases[r->phase];

	cost_begin(r, p);
	r->bench->now = bench_clock();
	stats_phase(r->stats, p->name, r->bench->now);
	set_state(r, RUN_ACTIVE);
	free(r->launchers);
	r->launchers = bench_zeroed(p->n_activities, sizeof(*r->launchers));
	for (size_t i = 0; i < p->n_activities; i++)
		launcher_start(r, &r->launchers[i], &p->activities[i]);
}

static void check(void *owner)
{
	struct run *r = owner;

	if (r->state == RUN_ACTIVE && !is_active(r)) {
		stats_result(r->stats, "active", (double)(r->bench->now - r->state_since) / 1e9, "s");
		set_state(r, RUN_DRAINING);
	} else if (r->state == RUN_DRAINING && !is_draining(r)) {
		set_state(r, RUN_SETTLING);
	} else if (r->state == RUN_SETTLING && !is_settling(r)) {
		cost_report(r, &r->plan.phases[r->phase]);
		if (r->is_aborted || r->phase + 1 == r->plan.n_phases) {
			r->bench->is_done = true;
			return;
		}
		r->phase++;
		begin_phase(r);
	} else {
		timer_set(&r->timers, &r->phase_timer, r->bench->now + CHECK_INTERVAL);
	}
}

void phases_start(struct run *r)
{
	r->bench->o.sm = r->plan.stream_management != SM_NONE;
	r->bench->o.sm_resume = r->plan.stream_management == SM_RESUME;
	r->phase_timer = (struct timer){ .fire = check, .owner = r };
	begin_phase(r);
}

void phases_cut_short(struct run *r)
{
	for (struct user *u = r->users; u < r->users + r->n_users; u++) {
		for (struct task *t = LIST_FIRST(&u->tasks), *next; t; t = next) {
			next = LIST_NEXT(t, link);
			if (t != u->starting)
				task_cancel(t);
		}
	}
	for (size_t i = 0; i < r->plan.phases[r->phase].n_activities; i++) {
		struct launcher *l = &r->launchers[i];

		timer_cancel(&r->timers, &l->timer);
		l->total = l->started;
		l->running = 0;
		l->end = 0;
	}
}
