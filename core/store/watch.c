/*
 * store/watch.c - decides which rows a call may have changed, and reports them to the watcher
 */
#include "store/watch.h"

#include <meerkat/cache.h>

#include "store/inner.h"
#include "base/ban.h"

enum { WRITES = 1, APPENDS = 2 };      /* of mk_table_info.watched              */

static mk_written_fn *_Atomic watcher;

bool mk_table_watch(const struct mk_table *t, bool with_appends, mk_written_fn *fn)
{
	const struct mk_table_info *i = mk_table_find(t);

	watcher = fn;
	if (i != NULL)
		*i->watched |= WRITES | (with_appends ? APPENDS : 0);
	return i != NULL;
}

void mk_cache_bypass(struct mk_store *st, bool is_on) { st->bypasses_caches = is_on; }

static bool report(struct mk_store *st, struct mk_written w, enum mk_store_status s)
{
	w.is_append = st->is_writer;
	w.st = st->is_writer || st->bypasses_caches ? NULL : st;
	return s == MK_STORE_UNCERTAIN || (s == MK_STORE_OK && !st->bypasses_caches) ? watcher(&w) : true;
}

enum mk_store_status mk_watch_prefix(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_value *key, uint32_t columns, enum mk_store_status s)
{
	const struct mk_written w = { .table = i->table, .key = key, .columns = columns, .is_first = true };

	return *i->watched == 0 || report(st, w, s) ? s : MK_STORE_UNCERTAIN;
}

enum mk_store_status mk_watch_writes(struct mk_store *st, const struct mk_write *w, uint32_t n,
	enum mk_store_status s)
{
	/* In a batch, a missing row has not stopped the other writes. */
	const enum mk_store_status outcome = s == MK_STORE_NOTFOUND && n > 1 ? MK_STORE_OK : s;
	const struct mk_table_info *i = NULL;
	bool ok = true;

	for (uint32_t x = 0; x < n; x++) {
		const bool is_first = x == 0 || w[x].table != w[x - 1].table;
		uint32_t same = 0;

		if (is_first)
			i = mk_table_find(w[x].table);
		if (!(*i->watched & (st->is_writer ? APPENDS : WRITES)))
			continue;
		while (!is_first && same < i->keys &&
		       mk_values_equal(w[x].row + same, w[x - 1].row + same, 1))
			same++;
		ok &= report(st, (struct mk_written){ .table = i->table, .key = w[x].row, .columns = i->keys,
			.repeated = same, .is_first = is_first }, outcome);
	}
	return ok ? s : MK_STORE_UNCERTAIN;
}

enum mk_store_status mk_watch_rows(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_rows *rows)
{
	struct mk_write *w = mk_arena_alloc(mk_store_arena(st), (rows->n + 1) * sizeof *w);

	for (uint32_t x = 0; x < rows->n; x++)
		w[x] = (struct mk_write){ .table = i->table, .row = rows->row[x].v };
	return mk_watch_writes(st, w, rows->n, MK_STORE_OK);
}
