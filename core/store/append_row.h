/*
 * store/append_row.h - a row that waits for write-behind, and the batch in which it is written
 *
 * Shared by the files of write-behind.
 */
#ifndef MK_STORE_APPEND_ROW_H
#define MK_STORE_APPEND_ROW_H

#include <meerkat/array.h>

#include "store/inner.h"

struct mk_append_row {
	struct mk_list node;
	struct mk_append_block *block;
	const struct mk_table *table;
	struct mk_pin *pin;            /* of its stanza, or NULL                */
	struct mk_stanza *ticket;      /* ref: whose ticket this is, or NULL    */
	int64_t since;                 /* the id by which tombstones apply (overdue.h) */
	int64_t late_since;            /* of a late row: when it was queued, as an id */
	uint32_t queued_ms;            /* in a cluster: monotonic time; wraps   */
	uint32_t bytes;                /* memory that waits with it             */
	bool is_overdue;               /* see mk_overdue_until                  */
	bool is_left_out;              /* because of a tombstone                */
	bool is_purged_offline;        /* mk_appended_is_purged_offline         */
	uint8_t replay;                /* enum mk_replay; NONE: it must not be deferred */
	bool was_deferred, was_postponed;
	bool is_watched : 1;
	bool is_void : 1;              /* a late row whose values do not fit    */
	bool may_be_stored : 1, is_written : 1; /* by an attempt so far          */
	bool has_event : 1;            /* false for example in an import        */
	union {
		struct mk_append_late *late;   /* or NULL                       */
		struct mk_append_watch *watch; /* if is_watched                 */
	};
	struct mk_value v[];           /* bytes follow                          */
};

static inline bool mk_append_pin_is_weak(const struct mk_append_row *row)
{
	return row->was_deferred && row->replay != MK_REPLAY_DELIVERY;
}

/* Whether it has yet to be written. */
static inline bool mk_append_row_is_due(const struct mk_append_row *row)
{
	return !row->is_left_out && !row->is_void && !row->is_written;
}

/* Zeroed: empty. */
struct mk_append_batch { struct mk_append_row **rows; unsigned n; };

static inline void mk_append_batch_add(struct mk_append_batch *batch, struct mk_append_row *row)
{
	MK_PUSH(batch->rows, batch->n) = row;
}

#endif
