/*
 * table/counts.h - an exact counter for each account, shared by all threads
 *
 * Only accounts whose count is not 0 take memory. Any thread.
 */
#ifndef MK_CLUSTER_TABLE_COUNTS_H
#define MK_CLUSTER_TABLE_COUNTS_H

#include "cluster/table/shard.h"

/* Define it as a static variable with MK_COUNTS_INIT. */
struct mk_counts { struct mk_shard shard[MK_SHARDS]; };
#define MK_COUNTS_INIT { { [0 ... MK_SHARDS - 1] = MK_SHARD_INIT } }

void mk_counts_increment(struct mk_counts *t, uint64_t account);
/* The account's count must not be 0. */
void mk_counts_decrement(struct mk_counts *t, uint64_t account);
/* Whether the account's count is above 0. It takes no lock if the account's shard is empty. */
bool mk_counts_has(struct mk_counts *t, uint64_t account);
/* Whether fn is true of any account with a count. It runs under a lock of t. */
bool mk_counts_any(struct mk_counts *t, bool (*fn)(uint64_t account));

#endif
