/*
 * store/lag.h - how long appended rows wait for a backend: its metric, and the log's warning
 */
#ifndef MK_STORE_LAG_H
#define MK_STORE_LAG_H

#include "store/inner.h"

/* Main thread, before the backend's writing thread starts. */
void mk_lag_open(struct mk_store_backend *b, const char *label);
/* For how long the rows that are not yet written have waited, at most. Any thread. */
mk_usec mk_lag_of(const struct mk_store_backend *b);
/* The writing thread calls it after each attempt to write a batch. */
void mk_lag_note(struct mk_store_backend *b, bool has_failed);

#endif
