/*
 * scenario/timers.h - timers in a binary heap
 */
#ifndef BENCH_SCENARIO_TIMERS_H
#define BENCH_SCENARIO_TIMERS_H

#include <stdint.h>

struct timer {
	uint64_t at;
	uint32_t position;              /* in the heap, from 1; 0: not running */
	void (*fire)(void *owner);
	void *owner;
};

/* Zeroed to start with. */
struct timers {
	struct timer **heap;
	uint32_t n, capacity;
};

/* Starts the timer, or moves it if it is running. */
void timer_set(struct timers *all, struct timer *t, uint64_t at);
void timer_cancel(struct timers *all, struct timer *t);

/* Fires at most max timers that are due, the earliest first. Returns when the next is due, or NEVER. */
uint64_t timers_run(struct timers *all, uint64_t now, int max);

#endif
