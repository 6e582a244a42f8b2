/*
 * base/map_scan.h - visits a hash table in steps, between which it may change
 */
#ifndef MK_BASE_MAP_SCAN_H
#define MK_BASE_MAP_SCAN_H

#include <meerkat/map.h>

/*
 * Calls fn for the nodes of the next slots, and advances *cursor, which is 0 at the beginning and again at
 * the end. A node that stays in m is visited exactly once, however m grows or shrinks between the steps.
 *
 * fn may remove and free its own node. If fn returns false, so does this function, and the next step begins
 * with the same slot.
 */
bool mk_map_scan(struct mk_map *m, uint32_t *cursor, unsigned slots,
	bool (*fn)(struct mk_map_node *n, void *arg), void *arg);

#endif
