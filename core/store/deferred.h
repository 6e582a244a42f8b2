/*
 * store/deferred.h - rows that wait long for write-behind, by partition (mk_append_deferred)
 *
 * A table is a tree sorted by partition. Rows of different users lie in different pages, and a transaction
 * writes each page that it touches. So rows are kept here until each partition has several, and are then
 * written in the order of their keys. That is called a sweep.
 *
 * The rows of a partition are always taken together, so they reach the database in the order in which they
 * were appended. A reader therefore never sees a row without those before it.
 */
#ifndef MK_STORE_DEFERRED_H
#define MK_STORE_DEFERRED_H

#include "store/append_row.h"

struct mk_deferred *mk_deferred_new(void);
/* *d is empty, or NULL. */
void mk_deferred_free(struct mk_deferred **d);

/* ---- for the thread that writes ------------------------------------------------------------- */

/* Takes n rows, in their order. Those that may not wait go into the batch, behind the rows that their
 * partition has here. */
void mk_deferred_add(struct mk_deferred *d, struct mk_append_row *const *rows, unsigned n,
	struct mk_append_batch *batch);
/* Moves the partitions that readers wait for into the batch. */
void mk_deferred_take_wanted(struct mk_deferred *d, struct mk_append_batch *batch);
/* All partitions that are here now become part of the sweep. No other sweep may be running. */
void mk_deferred_begin_sweep(struct mk_deferred *d);
/* Moves the next partitions of the sweep into the batch, until they have n rows or more. */
void mk_deferred_take_swept(struct mk_deferred *d, unsigned n, struct mk_append_batch *batch);
/* All that was moved into a batch is written. */
void mk_deferred_written(struct mk_deferred *d);
bool mk_deferred_is_sweeping(const struct mk_deferred *d);
/* Whether there are rows that are neither in a batch nor part of the sweep. */
bool mk_deferred_has_waiting(const struct mk_deferred *d);

/* ---- for readers, on any thread -------------------------------------------------------------- */

/* Whether a row of this table has ever been deferred. */
bool mk_deferred_has_table(const struct mk_deferred *d, const struct mk_table *t);

/* A reader's wait for the rows that a partition had at one moment. */
struct mk_deferred_wait { uint64_t hash, serial; };
/* Asks for the partition that key begins with. False: it has no rows here. Otherwise the caller wakes the
 * thread that writes. */
bool mk_deferred_want(struct mk_deferred *d, const struct mk_table_info *i, const struct mk_value *key,
	struct mk_deferred_wait *out);
bool mk_deferred_is_written(struct mk_deferred *d, const struct mk_deferred_wait *w);

#endif
