/*
 * table/dedup.h - the duplicate filter behind mk_send_once
 *
 * After a failover, the successor of a room's home node sends messages again that some occupants already
 * have. The filter remembers 64-bit hashes of recent deliveries, in two generations. It begins a new
 * generation, and forgets the older one, when the current one
 *
 * - is MK_DEDUP_USEC old and holds about MK_DEDUP_MIN deliveries, or
 * - holds about MK_DEDUP_MAX. That bounds the memory at 64 MB, and shortens the time only above 70,000
 *   deliveries a second.
 */
#ifndef MK_CLUSTER_TABLE_DEDUP_H
#define MK_CLUSTER_TABLE_DEDUP_H

#include <meerkat/types.h>

#define MK_DEDUP_USEC INT64_C(30000000)
#define MK_DEDUP_MIN  (1u << 17)
#define MK_DEDUP_MAX  (1u << 21)

/* Records a delivery by its hash. Returns true if it was recorded before. Any thread. */
bool mk_dedup_check(uint64_t hash);

#endif
