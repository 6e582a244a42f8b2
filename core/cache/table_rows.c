/*
 * cache/table_rows.c - the rows of a table cache that has no load function of its own
 *
 * Entries are replaced one by one, so a read that fails leaves the older ones in use.
 */
#include "cache/table.h"

#include <meerkat/cursor.h>

#include "base/memory.h"
#include "base/ban.h"

struct row { struct row *next; struct mk_value v[]; }; /* their bytes follow */
struct entry {
	struct mk_map_item item;
	struct row *rows;
	uint64_t time;                 /* the cache's clock when they were current */
	size_t bytes;
	bool exists;                   /* false: it only keeps an older read from adding the key */
	char key[];
};

static bool has_addresses(const struct mk_table_cache *c)
{
	return c->tables.table[0]->flags & MK_TABLE_OWNED;
}

uint32_t mk_table_rows_split(const struct mk_table_cache *c, struct mk_str key, struct mk_value out[2])
{
	const bool is_address = c->tables.n != 0 && has_addresses(c);
	const char *at = key.n != 0 ? memchr(key.p, is_address ? '@' : '/', key.n) : NULL;

	out[0] = mk_text(key);
	if (at == NULL)
		return key.n != 0;
	out[is_address] = mk_text((struct mk_str){ key.p, (size_t)(at - key.p) });
	out[!is_address] = mk_text((struct mk_str){ at + 1, key.n - (size_t)(at + 1 - key.p) });
	return 2;
}

static struct entry *entry_new(struct mk_str key, uint64_t time)
{
	struct entry *e = mk_alloc(sizeof *e + key.n);

	e->item.key = (struct mk_str){ memcpy(e->key, key.p, key.n), key.n };
	e->time = time;
	e->bytes = sizeof *e + key.n;
	mk_memory_count(MK_MEMORY_CACHES, (int64_t)e->bytes);
	return e;
}

static void entry_add(const struct mk_table_cache *c, struct entry *e, const struct mk_value *v)
{
	size_t bytes = sizeof(struct row), n = 0;

	e->exists = true;
	if (c->spec->flags & MK_TABLE_CACHE_KEYS_ONLY)
		return;
	for (; c->tables.table[0]->columns[n].name != NULL; n++)
		bytes += sizeof *v + mk_value_str(&v[n]).n + 1;
	struct row *row = mk_alloc(bytes);
	char *text = (char *)(row->v + n);
	for (size_t k = 0; k < n; text += mk_value_str(&v[k++]).n + 1) {
		row->v[k] = v[k];
		if (v[k].type == MK_TEXT || v[k].type == MK_BLOB)
			row->v[k].as.b.p = v[k].as.b.n != 0 ? memcpy(text, v[k].as.b.p, v[k].as.b.n) : text;
	}
	row->next = e->rows;
	e->rows = row;
	e->bytes += bytes;
	mk_memory_count(MK_MEMORY_CACHES, (int64_t)bytes);
}

static void entry_free(struct entry *e)
{
	if (e == NULL)
		return;
	for (struct row *row; (row = e->rows) != NULL; mk_free(row))
		e->rows = row->next;
	mk_memory_count(MK_MEMORY_CACHES, -(int64_t)e->bytes);
	mk_free(e);
}

/* Takes e. Returns whether its key had no rows before, and has some now. */
static bool install(struct mk_table_cache *c, struct entry *e, bool keeps_empty)
{
	pthread_rwlock_wrlock(&c->lock);
	struct entry *old = MK_MAP_GET(&c->entries, e->item.key, struct entry, item);
	const bool wins = old == NULL || old->time <= e->time, stays = wins && (e->exists || keeps_empty);
	const bool is_new = wins && e->exists && (old == NULL || !old->exists);

	if (wins && old != NULL)
		mk_map_remove(&c->entries, &old->item.node);
	if (stays)
		mk_map_add(&c->entries, &e->item, e->item.key);
	mk_table_cache_unlock(c);
	entry_free(wins ? old : NULL);
	entry_free(stays ? NULL : e);
	return is_new;
}

void mk_table_cache_put(struct mk_table_cache *c, struct mk_str key, const struct mk_value *row)
{
	if (c == NULL)
		return;
	struct entry *e = entry_new(key, ++c->clock);

	if (row != NULL)
		entry_add(c, e, row);
	install(c, e, c->reader != NULL);
}

/* ---- reading storage ---------------------------------------------------------------------- */

static void finish(struct mk_table_cache *c, struct mk_store *st, struct entry *e)
{
	if (e == NULL)
		return;
	const char *key = mk_arena_strndup(mk_store_arena(st), e->key, e->item.key.n);

	if (install(c, e, false) && c->is_complete && c->spec->added != NULL)
		c->spec->added(key);
}

struct sweep { struct mk_table_cache *cache; struct mk_str domain; uint64_t before; };

static bool sweep_one(struct mk_map_node *n, void *arg)
{
	struct entry *e = MK_CONTAINER(n, struct entry, item.node);
	const struct sweep *s = arg;
	struct mk_value v[2];

	if (e->time < s->before && (s->domain.n == 0 ||
	    (mk_table_rows_split(s->cache, e->item.key, v) != 0 && mk_str_eq(mk_value_str(v), s->domain)))) {
		mk_map_remove(&s->cache->entries, n);
		entry_free(e);
	}
	return true;
}

void mk_table_rows_clear(struct mk_table_cache *c)
{
	mk_map_each(&c->entries, sweep_one, &(struct sweep){ c, MK_STR_NONE, UINT64_MAX });
}

int mk_table_rows_load(struct mk_table_cache *c, struct mk_store *st, struct mk_str key, uint64_t began)
{
	const uint32_t columns = c->tables.key_columns;
	struct mk_value v[2];
	const bool is_one = mk_table_rows_split(c, key, v) >= columns;
	struct mk_cursor rows = { .table = c->tables.table[0], .partition = is_one ? v : NULL,
		.domain = key };
	struct entry *e = is_one ? entry_new(key, began) : NULL;
	struct mk_buf text = { 0 };
	struct mk_row only;

	if (is_one && !(rows.table->columns[columns].flags & MK_COL_SORT)) {
		if ((rows.status = mk_get(st, rows.table, v, &only)) == MK_STORE_OK)
			entry_add(c, e, only.v);
	} else {
		MK_EACH_ROW(row, st, &rows) {
			const struct mk_str its = mk_cache_key(&text, row->v, columns, has_addresses(c));

			if (e == NULL || !mk_str_eq(e->item.key, its)) {
				finish(c, st, e);
				e = entry_new(its, began);
			}
			entry_add(c, e, row->v);
		}
		mk_buf_free(&text);
	}
	if (rows.status > MK_STORE_NOTFOUND) {
		entry_free(e);
		return mk_store_code(rows.status);
	}
	finish(c, st, e);
	if (!is_one) {
		pthread_rwlock_wrlock(&c->lock);
		mk_map_each(&c->entries, sweep_one, &(struct sweep){ c, key, began });
		mk_table_cache_unlock(c);
	}
	return 0;
}

/* ---- looking up --------------------------------------------------------------------------- */

static bool visit(const struct entry *e, mk_cached_row_fn *fn, void *arg)
{
	for (const struct row *row = e != NULL && fn != NULL ? e->rows : NULL; row != NULL; row = row->next)
		fn(arg, row->v);
	return e != NULL && e->exists;
}

bool mk_table_rows_each(const struct mk_table_cache *c, struct mk_str key, mk_cached_row_fn *fn, void *arg)
{
	bool has_any = false;

	if (key.n != 0)
		return visit(MK_MAP_GET(&c->entries, key, struct entry, item), fn, arg);
	MK_MAP_EACH(n, &c->entries)
		has_any |= visit(MK_CONTAINER(n, struct entry, item.node), fn, arg);
	return has_any;
}
