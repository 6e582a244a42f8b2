/*
 * main/retention_clock.h - keeps the retention clock in the database
 *
 * So it also protects a node with an empty data folder, and a restored backup. Main thread.
 */
#ifndef MK_MAIN_RETENTION_CLOCK_H
#define MK_MAIN_RETENTION_CLOCK_H

#include <meerkat/store.h>

extern const struct mk_table mk_retention_table;

/* Before anything expires. Without a stored time, the clock goes on from the last message id. */
void mk_retention_load(struct mk_store *st);
/* Stores the clock from time to time, and logs its leaps, until the workers stop. */
void mk_retention_keep(void);

#endif
