/*
 * store/append_queue.h - rows on their way from any thread to a backend's writer
 *
 * A row may refer to one that another worker has appended, so all rows of a backend have one order. Adding
 * a row takes no lock, and writes only the queue's one cache line.
 */
#ifndef MK_STORE_APPEND_QUEUE_H
#define MK_STORE_APPEND_QUEUE_H

#include <stdatomic.h>
#include <stdint.h>
#include "base/list.h"

struct mk_append_queue {
	_Alignas(64) _Atomic(struct mk_list *) newest; /* `next` leads to older rows */
	/* Rows ever added. A row is counted before it is linked, so once the writer has taken as many rows
	 * as `last` showed, it has all that had been added by then. */
	_Atomic uint64_t last;
	_Atomic uint64_t taken;        /* rows ever taken                       */
	_Atomic uint64_t wanted;       /* somebody waits for so many            */
	_Atomic int64_t rows, bytes;   /* not released yet                      */
	_Atomic bool is_watched;       /* the writer waits, and has to be woken */
	_Atomic(struct mk_append_queue *) next;
	/* For admission.h: */
	_Atomic int64_t long_at;       /* with more rows it is long             */
	_Atomic bool was_long;         /* in this round                         */
	_Atomic int64_t batch_since;   /* 0: no batch is being written          */
	_Atomic int64_t long_since;    /* in every round; 0: it has not been    */
	_Atomic int64_t timely_rows;   /* so many may wait behind a batch       */
	uint64_t round_end;            /* when so many are written              */
};

/* The emptied queue of the backend with this index. Queues are never freed. Main thread. */
struct mk_append_queue *mk_append_queue_open(unsigned index);
/* Returns whether the queue was empty. The row may be written and freed before this returns. */
bool mk_append_queue_add(struct mk_append_queue *q, struct mk_list *row, int64_t bytes);
/* Moves all rows to the end of `to`, oldest first. The writer only. */
void mk_append_queue_take(struct mk_append_queue *q, struct mk_list *to);
/* Rows that were taken have been freed. */
void mk_append_queue_release(struct mk_append_queue *q, int64_t rows, int64_t bytes);
/* Raises `wanted` to mark. */
void mk_append_queue_want(struct mk_append_queue *q, uint64_t mark);

/* The sums over all queues. Any thread, at any time. */
struct mk_append_load { int64_t rows, bytes; };
struct mk_append_load mk_append_queues_load(void);

#endif
