/*
 * sqlite/append.c - write-behind: many rows at once
 *
 * One INSERT takes all rows of a table. It reads them from a table of ours, which exists
 * only while it runs (sqlite3_module): to bind and run a statement for each row costs a
 * quarter more.
 *
 * Rows of one partition are neighbours in the b-tree: one after the other they find its pages in
 * the processor's cache. The order of partitions matters little, so rows are sorted by a hash of
 * their partition, and keep their order within it. If rows of different partitions can conflict,
 * the whole table keeps its order.
 */
#include "damage.h"

#include <meerkat/hash.h>
#include <stdio.h>

/* ---- the table of rows --------------------------------------------------------------- */

#define VALUES_MAX 33                  /* a table's columns, and the version    */

struct rows_table { sqlite3_vtab base; const struct mk_backend_conn *conn; };
struct rows_cursor {
	sqlite3_vtab_cursor base;
	const struct place *at, *end;
	uint32_t columns;              /* of the table that they are for        */
};

static int rows_connect(sqlite3 *h, void *arg, int, const char *const *,
	sqlite3_vtab **out, char **)
{
	char sql[VALUES_MAX * 5 + 32] = "CREATE TABLE rows (v0";
	size_t n = strlen(sql);

	for (int i = 1; i < VALUES_MAX; i++)
		n += (size_t)snprintf(sql + n, sizeof sql - n, ", v%d", i);
	snprintf(sql + n, sizeof sql - n, ")");
	int rc = sqlite3_declare_vtab(h, sql);
	if (rc != SQLITE_OK)
		return rc;
	struct rows_table *t = mk_alloc(sizeof *t);
	t->conn = arg;
	*out = &t->base;
	return SQLITE_OK;
}

static int rows_disconnect(sqlite3_vtab *t)
{
	mk_free(t);
	return SQLITE_OK;
}

/* There is one way to read it: from the first to the last. */
static int rows_plan(sqlite3_vtab *, sqlite3_index_info *)
{
	return SQLITE_OK;
}

static int rows_open(sqlite3_vtab *, sqlite3_vtab_cursor **out)
{
	struct rows_cursor *c = mk_alloc(sizeof *c);

	*out = &c->base;
	return SQLITE_OK;
}

static int rows_close(sqlite3_vtab_cursor *c)
{
	mk_free(c);
	return SQLITE_OK;
}

static int rows_first(sqlite3_vtab_cursor *base, int, const char *, int,
	sqlite3_value **)
{
	struct rows_cursor *c = (struct rows_cursor *)base;
	const struct mk_backend_conn *conn = ((struct rows_table *)base->pVtab)->conn;

	c->at = conn->appended;
	c->end = conn->appended_end;
	c->columns = c->at != c->end ? sql_measure(c->at->w->table).columns : 0;
	return SQLITE_OK;
}

/* Sorted rows lie all over the memory. So those that come soon are fetched into the processor's cache,
 * in three steps: the write, its values, and their bytes. */
static void fetch_ahead(const struct rows_cursor *c)
{
	if (c->end - c->at <= 3)
		return;
	__builtin_prefetch(c->at[3].w);
	for (uint32_t i = 0; i < c->columns; i++) {
		struct mk_str bytes = mk_value_str(&c->at[1].w->row[i]);

		__builtin_prefetch(&c->at[2].w->row[i]);
		for (size_t k = 0; k < bytes.n && k < 512; k += 64)
			__builtin_prefetch(bytes.p + k);
	}
}

static int rows_next(sqlite3_vtab_cursor *base)
{
	struct rows_cursor *c = (struct rows_cursor *)base;

	c->at++;
	fetch_ahead(c);
	return SQLITE_OK;
}

static int rows_is_end(sqlite3_vtab_cursor *base)
{
	const struct rows_cursor *c = (struct rows_cursor *)base;

	return c->at == c->end;
}

/* Values live until the statement has ended. */
static int rows_column(sqlite3_vtab_cursor *base, sqlite3_context *out, int i)
{
	const struct rows_cursor *c = (struct rows_cursor *)base;

	if ((uint32_t)i >= c->columns) {
		sqlite3_result_int64(out, mk_uid());   /* the version                   */
		return SQLITE_OK;
	}
	const struct mk_value *v = &c->at->w->row[i];
	switch (v->type) {
	case MK_INT:
		sqlite3_result_int64(out, v->as.i);
		break;
	case MK_TEXT:
		sqlite3_result_text64(out, v->as.b.n != 0 ? v->as.b.p : "", v->as.b.n,
			SQLITE_STATIC, SQLITE_UTF8);
		break;
	case MK_BLOB:
		sqlite3_result_blob64(out, v->as.b.n != 0 ? v->as.b.p : "", v->as.b.n,
			SQLITE_STATIC);
		break;
	}
	return SQLITE_OK;
}

static int rows_number(sqlite3_vtab_cursor *base, sqlite3_int64 *out)
{
	*out = (sqlite3_int64)(uintptr_t)((struct rows_cursor *)base)->at;
	return SQLITE_OK;
}

int rows_table_make(struct mk_backend_conn *c)
{
	static const sqlite3_module module = { .xConnect = rows_connect,
		.xDisconnect = rows_disconnect, .xBestIndex = rows_plan, .xOpen = rows_open,
		.xClose = rows_close, .xFilter = rows_first, .xNext = rows_next,
		.xEof = rows_is_end, .xColumn = rows_column, .xRowid = rows_number };

	return sqlite3_create_module(c->h, ROWS_TABLE, &module, c);
}

/* ---- the order of rows --------------------------------------------------------------- */

/* The number of leading columns that define the groups within which rows keep their order. */
static uint32_t ordered_by(const struct mk_table *t)
{
	for (const struct mk_column *c = t->columns; c->name != NULL; c++)
		if (c->flags & MK_COL_UNIQUE)
			return 0;
	return sql_measure(t).parts;
}

static inline uint64_t mixed(uint64_t h)
{
	h *= UINT64_C(0x9e3779b97f4a7c15);
	return h ^ h >> 32;
}

/* Its first bits are those of table, a hash, so that the rows of a table stand together. */
static uint32_t partition_number(const struct mk_write *w, uint64_t table, uint32_t parts)
{
	uint64_t h = table;

	for (uint32_t i = 0; i < parts; i++) {
		const struct mk_value *v = &w->row[i];
		if (v->type == MK_INT) {
			h = mixed(h ^ (uint64_t)v->as.i);
			continue;
		}
		const char *p = v->as.b.p;
		uint64_t word;
		size_t n = v->as.b.n;
		for (; n >= 8; p += 8, n -= 8) {
			memcpy(&word, p, 8);
			h = mixed(h ^ word);
		}
		for (word = v->as.b.n; n > 0; p++, n--)
			word = word << 8 | (unsigned char)*p;
		h = mixed(h ^ word);
	}
	return (uint32_t)(table >> 48 << 16 | h >> 48);
}

/* A stable counting sort by one byte of the partition's number. */
static void sort_by_byte(struct place *to, const struct place *from, uint32_t n, unsigned shift)
{
	uint32_t at[257] = { 0 };

	for (uint32_t i = 0; i < n; i++)
		at[(from[i].partition >> shift & 0xff) + 1]++;
	for (unsigned byte = 1; byte < 256; byte++)
		at[byte] += at[byte - 1];
	for (uint32_t i = 0; i < n; i++)
		to[at[from[i].partition >> shift & 0xff]++] = from[i];
}

/* A radix sort: qsort takes ten times as long. order has room for n more. */
static void sort(struct place *order, uint32_t n)
{
	for (unsigned shift = 0; shift < 32; shift += 16) {
		sort_by_byte(order + n, order, n, shift);
		sort_by_byte(order, order + n, n, shift + 8);
	}
}

/* ---- appending ----------------------------------------------------------------------- */

struct append_request {
	struct request r;
	const struct mk_write *w;
	uint32_t n;
	bool has_new_rows;
};

static enum mk_store_status append_run(struct mk_backend_conn *c, struct request *r)
{
	struct append_request *q = (struct append_request *)r;
	struct place *order = mk_alloc(sizeof *order * 2 * q->n + 1);
	const struct mk_table *table = NULL;
	enum mk_store_status s = MK_STORE_OK;
	uint32_t parts = 0;
	uint64_t hash = 0;

	for (uint32_t i = 0; i < q->n; i++) {
		if (q->w[i].table != table) {
			table = q->w[i].table;
			parts = ordered_by(table);
			/* Of the name, so that the same rows give the same pages in every process. */
			hash = mixed(mk_fnv64(MK_FNV64_INIT, mk_strz(table->name)));
		}
		order[i] = (struct place){ partition_number(&q->w[i], hash, parts), &q->w[i] };
	}
	sort(order, q->n);
	for (uint32_t from = 0, end; from < q->n && s == MK_STORE_OK; from = end) {
		table = order[from].w->table;
		for (end = from + 1; end < q->n && order[end].w->table == table; end++)
			;
		c->appended = &order[from];
		c->appended_end = &order[end];
		s = stmt_run(c, stmt_get(c, table, STMT_APPEND, 0, 0));
		q->has_new_rows |= sqlite3_changes(c->h) != 0;
	}
	mk_free(order);
	return s;
}

static enum mk_store_status append_submit(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n,
	struct append_request *q)
{
	*q = (struct append_request){ .r.run = append_run, .r.is_repeatable = true,
		.r.reserve = mk_reserve_allowed(), .w = w, .n = n };
	return write_submit(c, &q->r);
}

/* Halves the rows until each part is written, or is one row that fails. A row that meets damage is set aside.
 * On a full disk, the database may have room for what is too much for the WAL. */
static enum mk_store_status append_in_parts(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n)
{
	const struct mk_write **aside = mk_alloc(n * sizeof(void *));
	enum mk_store_status s = MK_STORE_OK;
	uint32_t aside_n = 0;
	bool has_written = false;

	for (uint32_t at = 0, step = (n + 1) / 2; at < n && s == MK_STORE_OK;) {
		struct append_request q;

		step = step < n - at ? step : n - at;
		s = append_submit(c, w + at, step, &q);
		if (s == MK_STORE_OK) {
			has_written |= q.has_new_rows;
			at += step;
			step *= 2;
		} else if ((q.r.met_damage || q.r.met_full) && step > 1) {
			step /= 2;
			s = MK_STORE_OK;
		} else if (q.r.met_damage) {
			aside[aside_n++] = &w[at++];
			s = MK_STORE_OK;
		}
	}
	if (s == MK_STORE_OK && aside_n != 0)
		s = set_aside(c, aside, aside_n);
	mk_free((void *)aside);
	return (s == MK_STORE_RETRY || s == MK_BACKEND_FULL) && has_written ? MK_STORE_UNCERTAIN : s;
}

enum mk_store_status op_append(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n)
{
	struct append_request q;
	enum mk_store_status s = append_submit(c, w, n, &q);

	return q.r.met_damage || (q.r.met_full && n > 1) ? append_in_parts(c, w, n) : s;
}
