/*
 * scenario/timers.c - timers in a binary heap
 */
#include "timers.h"

#include "../bench.h"

static void place(struct timers *all, struct timer *t, uint32_t position)
{
	all->heap[position] = t;
	t->position = position;
}

/* Puts t into the hole at position, or where it belongs above or below that. */
static void sift(struct timers *all, struct timer *t, uint32_t position)
{
	for (; position > 1 && all->heap[position / 2]->at > t->at; position /= 2)
		place(all, all->heap[position / 2], position);
	while (position * 2 <= all->n) {
		uint32_t child = position * 2;

		if (child < all->n && all->heap[child + 1]->at < all->heap[child]->at)
			child++;
		if (all->heap[child]->at >= t->at)
			break;
		place(all, all->heap[child], position);
		position = child;
	}
	place(all, t, position);
}

void timer_set(struct timers *all, struct timer *t, uint64_t at)
{
	if (all->n + 2 > all->capacity) {
		all->capacity = 2 * all->capacity + 64;
		all->heap = bench_grow(all->heap, all->capacity * sizeof(struct timer *));
	}
	t->at = at;
	sift(all, t, t->position ? t->position : ++all->n);
}

void timer_cancel(struct timers *all, struct timer *t)
{
	struct timer *last;

	if (!t->position)
		return;
	last = all->heap[all->n--];
	if (last != t)
		sift(all, last, t->position);
	t->position = 0;
}

uint64_t timers_run(struct timers *all, uint64_t now, int max)
{
	for (; max > 0 && all->n > 0 && all->heap[1]->at <= now; max--) {
		struct timer *t = all->heap[1];

		timer_cancel(all, t);
		t->fire(t->owner);
	}
	return all->n > 0 ? all->heap[1]->at : NEVER;
}
