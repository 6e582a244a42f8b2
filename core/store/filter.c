/*
 * store/filter.c - see filter.h
 *
 * The index is the database's own, and no table of ours. So it also covers the rows that older nodes, a
 * restore or a move between regions write.
 */
#include "store/filter.h"

#include "store/inner.h"
#include "base/ban.h"

#define INDEX_FROM 1000                /* rows; a smaller table is not worth an index */

bool mk_filter_is_valid(const struct mk_row_filter *f, const struct mk_table *t)
{
	struct mk_table_info info;

	if (f == NULL)
		return true;
	mk_table_measure(t, &info);
	if (f->column >= info.columns || t->columns[f->column].type != MK_TEXT)
		return false;
	/* Backends write the word into their statements. */
	if (f->contains != NULL)
		return f->contains[0] != '\0' &&
		       f->contains[strspn(f->contains, "abcdefghijklmnopqrstuvwxyz")] == '\0';
	const struct mk_value value = mk_text(f->equals);

	return (f->column < info.keys || (t->columns[f->column].flags & MK_COL_INDEX)) &&
	       mk_values_ok(t, &value, f->column, f->column + 1);
}

bool mk_filter_selects(const struct mk_row_filter *f, const struct mk_row *row)
{
	if (f == NULL)
		return true;
	const struct mk_str text = mk_value_str(&row->v[f->column]);

	if (f->contains == NULL)
		return row->v[f->column].type != 0 && mk_str_eq(text, f->equals);
	return text.n != 0 && memmem(text.p, text.n, f->contains, strlen(f->contains)) != NULL;
}

/* The earlier pages have checked the arguments, and waited for appended rows. */
enum mk_store_status mk_filter_page_by_index(struct mk_store *st, const struct mk_filter_walk *w,
	const struct mk_value *after, uint32_t limit, struct mk_rows *rows_out)
{
	MK_FIND_TABLE(i, w->table);
	const struct mk_backend *be = i->backend->be;
	struct mk_backend_conn *conn;
	mk_usec began;

	if (be->scan_where == NULL)
		return MK_STORE_NOTFOUND;
	conn = mk_store_enter(st, i->backend, &began);
	if (conn == NULL)
		return MK_STORE_RETRY;
	return mk_store_leave(st, i->backend, MK_OP_SCAN, began,
		be->scan_where(conn, w->table, w->domain, w->filter, after, limit, st->arena, rows_out));
}

enum mk_store_status mk_filter_page(struct mk_store *st, struct mk_filter_walk *w,
	const struct mk_value *after, uint32_t limit, struct mk_rows *rows_out)
{
	enum mk_store_status s;

	if (w->filter != NULL && !w->has_no_index && w->scanned >= INDEX_FROM) {
		s = mk_filter_page_by_index(st, w, after, limit, rows_out);
		if (s != MK_STORE_NOTFOUND)
			return s;
		w->has_no_index = true;
	}
	s = mk_scan(st, w->table, w->domain, after, limit, rows_out);
	if (s == MK_STORE_OK)
		w->scanned += rows_out->n;
	return s;
}
