/*
 * store/in_order.h - what the calls of a job tell meerkat/read_in_order.h
 */
#ifndef MK_STORE_IN_ORDER_H
#define MK_STORE_IN_ORDER_H

#include "store/inner.h"

/* True: the checked read r has its result now, in the job's arena. */
bool mk_in_order_answers(struct mk_store *st, const struct mk_table_info *i, struct mk_read *r);
/* This thread has called a backend, so it may have seen a newer state than the pages have. */
void mk_in_order_note_call(void);

/* Other backends make a scan out of many reads, or answer it from an index that may lag. */
bool mk_backend_scans_cheaply(const struct mk_store_backend *b);
/* Gives the key columns from `first` on some valid value, for a scan that begins between two owners. */
void mk_key_fill(const struct mk_table_info *i, struct mk_value *key, uint32_t first);

#endif
