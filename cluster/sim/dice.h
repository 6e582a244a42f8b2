/*
 * sim/dice.h - a seeded random number generator (SplitMix64)
 *
 * For tests and the simulator only: its output is predictable.
 */
#ifndef MK_CLUSTER_SIM_DICE_H
#define MK_CLUSTER_SIM_DICE_H

#include <stdbool.h>
#include <stdint.h>

struct mk_dice { uint64_t seed; };

static inline uint64_t mk_dice_u64(struct mk_dice *d)
{
	uint64_t x = d->seed += UINT64_C(0x9e3779b97f4a7c15);

	x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
	return x ^ x >> 31;
}
/* From min to max, both included. */
static inline int64_t mk_dice_in(struct mk_dice *d, int64_t min, int64_t max)
{
	return min + (int64_t)(mk_dice_u64(d) % (uint64_t)(max - min + 1));
}
static inline bool mk_dice_is(struct mk_dice *d, unsigned percent)
{
	return mk_dice_u64(d) % 100 < percent;
}

#endif
