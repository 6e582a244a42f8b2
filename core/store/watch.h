/*
 * store/watch.h - reports writes to the tables of which there are copies in memory (core/cache)
 */
#ifndef MK_STORE_WATCH_H
#define MK_STORE_WATCH_H

#include <meerkat/store.h>

/* The rows that begin with the first `columns` values of key may have changed. */
struct mk_written {
	const struct mk_table *table;
	const struct mk_value *key;
	uint32_t columns;
	uint32_t repeated;             /* leading columns that equal those of the report before */
	bool is_first;                 /* of a call's reports about this table  */
	bool is_append;                /* by write-behind                       */
	struct mk_store *st;           /* NULL: the watcher must not read storage on this thread */
};
/* Runs on the writer's thread. False: a copy that had to be read again could not be. */
typedef bool mk_written_fn(const struct mk_written *w);

/* From now on fn, which is the same for all tables, hears of the writes to every declaration of t's name.
 * False: t is not declared. Main thread. */
bool mk_table_watch(const struct mk_table *t, bool with_appends, mk_written_fn *fn);

#endif
