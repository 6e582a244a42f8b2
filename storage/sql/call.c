/*
 * sql/call.c - an operation's arguments as a statement and its values
 */
#include "call.h"

#include <meerkat/cursor.h>

static void add(struct sql_call *q, const struct mk_value *v, uint32_t n)
{
	memcpy(q->v + q->n, v, n * sizeof *v);
	q->n += n;
}

static void begin(struct sql_call *q, enum sql_stmt kind)
{
	q->kind = kind;
	q->bits = q->columns = q->n = 0;
}

void call_range(struct sql_call *q, const struct mk_table *t, enum sql_stmt kind,
	const struct mk_value *partition, const struct mk_range *r, const char *search,
	int64_t limit)
{
	struct sql_shape s = sql_measure(t);
	/* Without a limit it doesn't matter where a deletion begins. */
	bool backward = r->backward && kind != STMT_COUNT && (kind != STMT_ERASE || limit != 0);

	begin(q, kind);
	q->bits = (r->after != NULL ? SQL_AFTER : 0) | (r->before != NULL ? SQL_BEFORE : 0) |
		(r->search != NULL ? SQL_SEARCH : 0) | (backward ? SQL_BACKWARD : 0) |
		(limit != 0 ? SQL_LIMIT : 0);
	add(q, partition, s.parts);
	if (r->after != NULL)
		add(q, r->after, s.keys - s.parts);
	if (r->before != NULL)
		add(q, r->before, s.keys - s.parts);
	for (uint32_t i = 0; r->equals != NULL && i < s.columns; i++)
		if (r->equals[i].type != 0) {
			q->columns |= UINT32_C(1) << i;
			add(q, &r->equals[i], 1);
		}
	if (r->search != NULL)
		q->v[q->n++] = mk_textz(search);
	if (limit != 0)
		q->v[q->n++] = mk_int(limit);
}

void call_read(struct sql_call *q, const struct mk_read *r)
{
	if (r->op == MK_READ_GET) {
		begin(q, STMT_GET);
		add(q, r->key, sql_measure(r->table).keys);
	} else {
		bool is_query = r->op == MK_READ_QUERY;
		call_range(q, r->table, is_query ? STMT_ROWS : STMT_COUNT, r->key, r->range, r->range->search,
			(int64_t)r->range->limit + is_query);
	}
}

bool call_scan(struct sql_call *q, const struct mk_table *t, struct mk_str domain,
	const struct mk_value *after, int64_t limit)
{
	struct sql_shape s = sql_measure(t);
	uint32_t first = domain.n != 0 ? 1 : 0;

	/* Such a table has only one row per domain. */
	if (first == 1 && after != NULL && s.keys == 1)
		return false;
	begin(q, STMT_SCAN);
	q->bits = first | (after != NULL ? 2 : 0);
	if (first == 1)
		q->v[q->n++] = mk_text(domain);
	if (after != NULL)
		add(q, after + first, s.keys - first);
	q->v[q->n++] = mk_int(limit);
	return true;
}

bool has_condition(const struct mk_write *w)
{
	return w->op == MK_WRITE_PUT && w->expect != MK_ANY && w->expect != MK_NEW;
}

void call_write(struct sql_call *q, const struct mk_write *w)
{
	struct sql_shape s = sql_measure(w->table);

	if (w->op == MK_WRITE_DELETE) {
		begin(q, STMT_DELETE);
		add(q, w->row, s.keys);
	} else if (has_condition(w)) {
		begin(q, STMT_UPDATE);
		add(q, w->row + s.keys, s.columns - s.keys);
		add(q, w->row, s.keys);
		q->v[q->n++] = mk_int((int64_t)w->expect);
	} else {
		begin(q, w->expect == MK_NEW ? STMT_INSERT : STMT_UPSERT);
		add(q, w->row, s.columns);
		q->v[q->n++] = mk_int(mk_uid());
	}
}

void call_sum(struct sql_call *q, const struct mk_table *t, const struct mk_value *key,
	uint32_t column, int64_t n)
{
	struct sql_shape s = sql_measure(t);

	begin(q, STMT_SUM);
	q->columns = column;
	add(q, key, s.keys);
	for (uint32_t i = s.keys; i < s.columns; i++) {
		const struct mk_column *c = &t->columns[i];
		q->v[q->n++] = i == column ? mk_int(n) : c->flags & MK_COL_NULL ? mk_absent() :
			c->type == MK_INT ? mk_int(0) : c->type == MK_TEXT ? mk_textz("") :
			mk_blob("", 0);
	}
	q->v[q->n++] = mk_int(mk_uid());
}

uint32_t run_of(const struct sql_shape *s, const struct mk_value *const *keys, uint32_t n)
{
	const struct mk_value *first = keys[0];
	uint32_t k = 1;

	if (s->keys != s->parts + 1 || first[s->parts].type != MK_INT ||
	    first[s->parts].as.i == INT64_MIN)
		return 1;
	for (; k < n; k++) {
		if (keys[k][s->parts].as.i <= keys[k - 1][s->parts].as.i ||
		    keys[k][s->parts].as.i == INT64_MAX)
			return k;
		for (uint32_t p = 0; p < s->parts; p++) {
			struct mk_str a = mk_value_str(&first[p]), b = mk_value_str(&keys[k][p]);
			if (first[p].type == MK_INT ? first[p].as.i != keys[k][p].as.i : !mk_str_eq(a, b))
				return k;
		}
	}
	return k;
}

struct mk_row *page_add(struct mk_rows *page, uint32_t limit, struct mk_arena *a)
{
	struct mk_row *rows = (struct mk_row *)(uintptr_t)page->row;
	const uint32_t n = page->n;

	page->more = n == limit || (n != 0 && mk_page_is_full(a));
	if (page->more)
		return NULL;
	/* The array is full at 8, 16, 32 ... rows. */
	if (n == 0 || (n >= 8 && (n & (n - 1)) == 0)) {
		const uint32_t room = n == 0 ? 8 : 2 * n;

		rows = mk_arena_alloc(a, (room < limit ? room : limit) * sizeof *rows);
		if (n != 0)
			memcpy(rows, page->row, n * sizeof *rows);
		page->row = rows;
	}
	return &rows[page->n++];
}
