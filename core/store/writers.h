/*
 * store/writers.h - writes a batch of appended rows, through several connections if one would take long
 *
 * A backend's writing thread (append.c) calls these functions, and they return when the other threads are
 * done. So one batch ends before the next begins, and a mark covers all earlier rows.
 */
#ifndef MK_STORE_WRITERS_H
#define MK_STORE_WRITERS_H

#include "store/append_row.h"

struct mk_writers *mk_writers_new(struct mk_store_backend *b);
void mk_writers_free(struct mk_writers **ws);

/* The most rows for the next batch: in all, and of tables that keep one order. */
struct mk_batch_limits {
	unsigned rows, ordered;
};
struct mk_batch_limits mk_writers_limits(struct mk_writers *ws);

/* Calls fn for ranges that cover 0 to n - 1; on several threads at once if n is large. */
typedef void mk_range_fn(void *arg, unsigned first, unsigned end);
void mk_writers_each(struct mk_writers *ws, unsigned n, mk_range_fn *fn, void *arg);

/*
 * True: the rows are durable, or given up one by one because no attempt can write them. After false, call it
 * again with these rows; those that were written are skipped. may_split: otherwise all keep their order.
 */
bool mk_writers_write(struct mk_writers *ws, struct mk_store *st, struct mk_append_row **rows, unsigned n,
	bool may_split);

#endif
