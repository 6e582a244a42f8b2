/*
 * loop/timer.c - a wheel of coarse timers per worker
 *
 * Four levels of 64 slots: level 0 has a slot per tick, level k one per 64^k
 * ticks. When the hand of a level comes round, the next slot of the level above
 * is dealt out below. Delays beyond the wheel (19 days) wait in the slot of
 * level 3 that comes last and are dealt again. The owner's thread only.
 */
#include "base/assert.h"
#include "loop/worker.h"

#define LEVELS 4
#define SLOTS 64u
#define TURN_DEALT 16384               /* timers, of one tick in one turn       */

/* The tick at which a time has surely come. */
static uint64_t tick_after(mk_usec t)
{
	return ((uint64_t)t + MK_TICK_USEC - 1) / MK_TICK_USEC;
}

/* Into the slot for when it is due, but not before the tick soonest. */
static void place(struct mk_wheel *w, struct mk_wtimer *t, uint64_t soonest)
{
	uint64_t due = tick_after(t->due), delta;
	unsigned level = 0;

	if (due < soonest)
		due = soonest;
	delta = due - w->tick;
	while (level < LEVELS - 1 && delta >= UINT64_C(1) << 6 * (level + 1))
		level++;
	if (delta >= UINT64_C(1) << 6 * LEVELS)
		due = w->tick + (UINT64_C(1) << 6 * LEVELS) - 1;
	mk_list_push(&w->slot[level][due >> 6 * level & (SLOTS - 1)], &t->node);
}

/* The first tick that has something to do: timers, or slots to deal out. */
static uint64_t next_tick(const struct mk_wheel *w)
{
	uint64_t t = w->tick;

	do {
		t++;
	} while ((t & (SLOTS - 1)) != 0 && mk_list_empty(&w->slot[0][t & (SLOTS - 1)]));
	return t;
}

void mk_wheel_init(struct mk_wheel *w)
{
	for (unsigned l = 0; l < LEVELS; l++) {
		for (unsigned i = 0; i < SLOTS; i++)
			mk_list_init(&w->slot[l][i]);
	}
	mk_list_init(&w->due);
	mk_list_init(&w->exact);
	w->tick = w->wake = 0;
	w->count = 0;
}

void mk_wheel_fini(struct mk_wheel *w)
{
	for (unsigned l = 0; l < LEVELS; l++) {
		for (unsigned i = 0; i < SLOTS; i++) {
			while (mk_list_pop(&w->slot[l][i]) != NULL)
				;
		}
	}
	while (mk_list_pop(&w->due) != NULL || mk_list_pop(&w->exact) != NULL)
		;
	w->count = 0;
}

static mk_usec due_of(struct mk_list *n) { return MK_CONTAINER(n, struct mk_wtimer, node)->due; }

int mk_wheel_wait(const struct mk_wheel *w, mk_usec now)
{
	mk_usec due = (mk_usec)(w->wake * MK_TICK_USEC);

	if (!mk_list_empty(&w->due))
		return 0;
	if (!mk_list_empty(&w->exact) && (w->wake == 0 || due_of(w->exact.next) < due))
		due = due_of(w->exact.next);
	else if (w->wake == 0)
		return -1;
	return due <= now ? 0 : (int)((due - now + 999) / 1000);
}

/* One tick on. A slot of a higher level may hold a million timers, so run_due deals them out. */
static void step(struct mk_wheel *w)
{
	uint64_t tick = ++w->tick;

	mk_list_move(&w->due, &w->slot[0][tick & (SLOTS - 1)]);
	for (unsigned l = 1; l < LEVELS && (tick & ((UINT64_C(1) << 6 * l) - 1)) == 0; l++)
		mk_list_move(&w->due, &w->slot[l][tick >> 6 * l & (SLOTS - 1)]);
}

/* After a long pause: moves the hand over the ticks at which no timer is due or dealt out. */
static void skip_idle(struct mk_wheel *w, uint64_t until)
{
	for (unsigned l = 0; l < LEVELS - 1; l++) {
		uint64_t last = w->tick | ((UINT64_C(1) << 6 * (l + 1)) - 1);

		for (unsigned i = 0; i < SLOTS; i++)
			if (last >= until || !mk_list_empty(&w->slot[l][i]))
				return;
		w->tick = last;
	}
}

/* False: the time is over, and timers are left. */
static bool run_due(struct mk_wheel *w, mk_usec deadline)
{
	struct mk_list *n;
	unsigned dealt = 0;

	while ((n = mk_list_pop(&w->due)) != NULL) {
		struct mk_wtimer *t = MK_CONTAINER(n, struct mk_wtimer, node);

		if (tick_after(t->due) > w->tick) {
			place(w, t, w->tick);
			if (++dealt == TURN_DEALT)
				return false;
			continue;
		}
		w->count--;
		t->fn(t);
		if (!mk_list_empty(&w->due) && mk_now_usec() > deadline)
			return false;
	}
	return true;
}

void mk_wheel_run(struct mk_wheel *w, mk_usec now)
{
	uint64_t until = (uint64_t)now / MK_TICK_USEC;
	mk_usec deadline;

	while (!mk_list_empty(&w->exact) && due_of(w->exact.next) <= now) {
		struct mk_wtimer *t = MK_CONTAINER(mk_list_pop(&w->exact), struct mk_wtimer, node);
		t->fn(t);
	}
	if (mk_list_empty(&w->due) && (w->wake == 0 || until < w->wake))
		return;
	w->wake = 0;
	deadline = mk_now_usec() + MK_TURN_TIMERS_USEC;
	while (run_due(w, deadline) && w->count > 0 && w->tick < until) {
		skip_idle(w, until);
		step(w);
	}
	w->wake = w->count > 0 ? next_tick(w) : 0;
}

void mk_wtimer_start(struct mk_wtimer *t, int64_t delay_ms, void (*fn)(struct mk_wtimer *t))
{
	const int64_t longest = INT64_C(100) * 366 * 86400 * 1000;
	struct mk_wheel *w;
	uint64_t due;

	mk_assert(mk_self != NULL);
	w = &mk_self->wheel;
	if (mk_wtimer_is_running(t)) {
		mk_list_remove(&t->node);
		w->count--;
	}
	delay_ms = delay_ms < 0 ? 0 : delay_ms > longest ? longest : delay_ms;
	t->due = mk_self->now + delay_ms * 1000;
	t->fn = fn;
	/* An empty wheel has stood still. */
	if (w->count == 0 && w->tick < (uint64_t)mk_self->now / MK_TICK_USEC)
		w->tick = (uint64_t)mk_self->now / MK_TICK_USEC;
	w->count++;
	place(w, t, w->tick + 1);
	due = tick_after(t->due);
	if (due <= w->tick)
		due = w->tick + 1;
	if (w->wake == 0 || due < w->wake)
		w->wake = next_tick(w);
}

void mk_wtimer_start_exact(struct mk_wtimer *t, int32_t delay_ms, void (*fn)(struct mk_wtimer *t))
{
	struct mk_list *all = &mk_self->wheel.exact, *at = all->next;

	t->due = mk_self->now + (delay_ms < 1 ? 1 : delay_ms) * INT64_C(1000);
	t->fn = fn;
	while (at != all && due_of(at) <= t->due)
		at = at->next;
	mk_list_insert_before(at, &t->node);
}

void mk_wtimer_stop(struct mk_wtimer *t)
{
	struct mk_wheel *w;

	if (!mk_wtimer_is_running(t))
		return;
	mk_assert(mk_self != NULL && mk_self->wheel.count > 0);
	mk_list_remove(&t->node);
	w = &mk_self->wheel;
	w->count--;
	/* Most timers are stopped early, and waking for nothing costs far more than this search. */
	if (tick_after(t->due) == w->wake && mk_list_empty(&w->slot[0][w->wake & (SLOTS - 1)]))
		w->wake = next_tick(w);
}
