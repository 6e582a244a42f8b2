/*
 * store/postponed.h - appended rows that wait for an unavailable partition, while later rows go ahead
 *
 * They still count as queued, and pin their journal records. A partition that lacks one can't be read,
 * because a reader would go past the gap for good. They obey tombstones (overdue.h). On the writing thread.
 */
#ifndef MK_STORE_POSTPONED_H
#define MK_STORE_POSTPONED_H

#include <meerkat/map.h>
#include "store/append_row.h"

/* Zeroed: empty. */
struct mk_postponed {
	struct mk_append_batch rows;   /* oldest first                          */
	int64_t bytes;
	mk_usec due;                   /* when the backend is asked about them again; may be set to 0 */
	/* Set it if a batch keeps failing. A row then also waits for its owner's other tables of messages,
	 * which a mk_append_watch_fn may need. */
	bool covers_owners;
	struct mk_map partitions;      /* the backend's last answers            */
	struct mk_arena *arena;        /* of those                              */
};

/*
 * Takes the rows of unavailable partitions out of the batch, and those that link to one. If p is due, the
 * rows that can be written again go to the front of the batch. Returns how many those are.
 */
unsigned mk_postponed_exchange(struct mk_postponed *p, struct mk_store *st, struct mk_store_backend *b,
	struct mk_append_batch *batch);
/* These rows are written or given up. Some may have been postponed. */
void mk_postponed_release(const struct mk_append_batch *rows);
/* Whether a partition that one of n keys begins with lacks a postponed row. Any thread. */
bool mk_postponed_affects(const struct mk_table_info *i, const struct mk_value *const *keys, uint32_t n);
/* Does not free the rows. */
void mk_postponed_fini(struct mk_postponed *p);

#endif
