/*
 * cache/table.h - the state of a table cache, which table.c keeps current and table_rows.c fills
 */
#ifndef MK_CACHE_TABLE_H
#define MK_CACHE_TABLE_H

#include <pthread.h>

#include "base/map.h"
#include "cache/cache.h"
#include "cache/writes.h"
#include "loop/worker.h"

/* There is one for each spec. Like the code of plugins, it is never freed. */
struct mk_table_cache {
	/* fixed */
	struct mk_table_cache *next;
	const struct mk_table_cache_spec *spec;
	struct mk_cache_tables tables;
	const struct mk_plugin *plugin;        /* NULL: the core's              */

	pthread_mutex_t reading;       /* held during a read, so that older rows never replace newer ones */
	const void *_Atomic reader;    /* identifies the thread that holds it   */
	_Atomic uint64_t clock;        /* orders invalidations, puts and reads  */
	_Atomic bool is_complete;      /* the whole table has been read         */
	_Atomic bool is_blank;         /* complete, with no entry and no stale key */
	_Atomic bool is_scheduled;     /* a job or its timer is under way       */
	_Atomic unsigned failures;     /* of that job, in a row                 */

	pthread_rwlock_t lock;         /* for these four                        */
	struct mk_list users;          /* the instances that have added it      */
	struct mk_map entries, stale;
	struct mk_list stale_order;

	struct mk_msg msg;             /* these two: worker 0                   */
	struct mk_wtimer timer;
};

/* Releases the lock after a change. */
static inline void mk_table_cache_unlock(struct mk_table_cache *c)
{
	c->is_blank = c->is_complete && c->entries.count == 0 && c->stale.count == 0;
	pthread_rwlock_unlock(&c->lock);
}

/* ---- table_rows.c ---- */

/* Splits a key into its domain and the rest, and returns how many of these it has. */
uint32_t mk_table_rows_split(const struct mk_table_cache *c, struct mk_str key, struct mk_value out[2]);
/* In place of spec.load. began: the clock before the read. */
int  mk_table_rows_load(struct mk_table_cache *c, struct mk_store *st, struct mk_str key, uint64_t began);
/* These two need the lock. The first returns whether there are any. */
bool mk_table_rows_each(const struct mk_table_cache *c, struct mk_str key, mk_cached_row_fn *fn, void *arg);
void mk_table_rows_clear(struct mk_table_cache *c);

#endif
