/*
 * cache/writes.h - leads from a written row to the caches that name its table, and to their keys
 */
#ifndef MK_CACHE_WRITES_H
#define MK_CACHE_WRITES_H

#include <meerkat/cache.h>

#include "base/buf.h"
#include "store/watch.h"

#define MK_CACHE_TABLES 8

struct mk_cache_tables {
	uint32_t n, key_columns;
	const struct mk_table *table[MK_CACHE_TABLES];
	uint32_t metric[MK_CACHE_TABLES];
};

/* Starts to watch the tables, which may be NULL. Returns what is wrong with them, or NULL. */
const char *mk_cache_tables_init(struct mk_cache_tables *t, const struct mk_inst *i, const char *name,
	const struct mk_table *const *tables, uint32_t key_columns, bool with_appends);
/* Whether the write invalidates a key that the report before it has not. If so, it is counted. With an
 * instance, only the rows of its host type do. */
bool mk_cache_tables_match(const struct mk_cache_tables *t, const struct mk_written *w,
	const struct mk_inst *i);
/* Whether the rows may be of i's host type. */
bool mk_written_concerns(const struct mk_written *w, const struct mk_inst *i);
/* Replaces the content of out with the key for n values, and returns it. */
struct mk_str mk_cache_key(struct mk_buf *out, const struct mk_value *v, uint32_t n, bool is_address);

void mk_caches_written(const struct mk_written *w);
bool mk_table_caches_written(const struct mk_written *w);

#endif
