/*
 * replica/tail.h - keeps the common end of similar records in memory once
 *
 * The copies of a message for the members of a group differ only in their first bytes. Any thread.
 */
#ifndef MK_CLUSTER_REPLICA_TAIL_H
#define MK_CLUSTER_REPLICA_TAIL_H

#include "base/buf.h"

/* The last n bytes of a record. Its holder keeps the bytes before them, and releases the reference. */
struct mk_tail {
	struct mk_shared *record; /* ref; NULL if n is 0 */
	uint32_t n;
};

/* Shares the end of bytes with one of this worker's last records, or with its next ones. The tail is empty if
 * they are short, or this is no worker. */
struct mk_tail mk_tail_of(struct mk_str bytes);
/* Appends the tail to b. */
void mk_tail_write(struct mk_buf *b, struct mk_tail t);
void mk_tails_worker_end(void);

#endif
