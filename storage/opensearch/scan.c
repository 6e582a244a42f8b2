/*
 * opensearch/scan.c - walks over all partitions: for backups, copies, retention and the removal of a domain
 *
 * Partitions come in the order of their hashes. To sort, the server visits every row that matches, so each
 * page would cost as much as the whole index. Therefore a search covers only a window of hashes, whose width
 * adapts to how many rows the last ones held.
 */
#include "inner.h"

#include <stdio.h>

#include <meerkat/escape.h>

#define WINDOW_ROWS 5000               /* beyond four pages; more narrows the window */
#define WIDTH_MIN (UINT64_C(1) << 24)

/* Adds rows of the partitions behind `after` (or NULL), of one domain or all. before: a bound of the ids,
 * or NULL. */
static enum mk_store_status page_walk(struct mk_backend_conn *c, struct page *p, const struct mk_value *after,
	struct mk_str domain, const int64_t *before)
{
	const struct mk_table *t = p->table;
	struct index *x = index_of(c->db, t);
	struct partition from = after != NULL ? partition_of(t, after) : (struct partition){ 0 };
	uint64_t width = x->scan_width, total = 0;
	uint32_t too_many = 4 * p->wanted + WINDOW_ROWS;
	enum mk_store_status s = MK_STORE_OK;

	for (bool is_last = false; s == MK_STORE_OK && p->n < p->wanted && !is_last;) {
		struct mk_buf request = { 0 };
		mk_buf_printf(&request, "{\"query\":{\"bool\":{\"filter\":[{\"range\":{\"" FIELD_PARTITION
			"\":{\"gt\":\"%s\"", *from.hex != '\0' ? from.hex : "0");
		is_last = width >= UINT64_MAX - from.place;
		if (!is_last) {
			/* Half as long as a hash, so it equals none. */
			from.place += width;
			snprintf(from.hex, sizeof from.hex, "%016llx", (unsigned long long)from.place);
			mk_buf_printf(&request, ",\"lt\":\"%s\"", from.hex);
		}
		mk_buf_addz(&request, "}}}");
		if (domain.n != 0) {
			mk_buf_printf(&request, ",{\"term\":{\"%s\":", t->columns[0].name);
			mk_buf_add_json_string(&request, domain);
			mk_buf_addz(&request, "}}");
		}
		if (before != NULL)
			mk_buf_printf(&request, ",{\"range\":{\"%s\":{\"lt\":%lld}}}",
				sort_field(t), (long long)*before);
		mk_buf_addz(&request, "]}},\"sort\":[\"" FIELD_PARTITION "\"");
		if (sort_field(t) != NULL)
			mk_buf_printf(&request, ",\"%s\"", sort_field(t));
		mk_buf_addz(&request, "]");
		s = page_search(c, p, &request, NULL, too_many, &total);
		if (total >= too_many && width > WIDTH_MIN)
			width /= 4;
		else if (p->n < p->wanted && !is_last)
			width = width > UINT64_MAX / 4 ? UINT64_MAX : width * 4;
	}
	x->scan_width = width;
	return s;
}

enum mk_store_status op_scan(struct mk_backend_conn *c, const struct mk_table *t, struct mk_str domain,
	const struct mk_value *after, uint32_t limit, struct mk_arena *a, struct mk_rows *out)
{
	struct page p = page_new(t, limit + 1, false, a);
	enum mk_store_status s = refresh(c, t, NULL);

	if (s == MK_STORE_OK && after != NULL && sort_field(t) != NULL)
		s = page_range(c, &p, after, &(struct mk_range){ .size = sizeof(struct mk_range),
			.after = after + sql_measure(t).parts });
	if (s == MK_STORE_OK)
		s = page_walk(c, &p, after, domain, NULL);
	if (s == MK_STORE_OK)
		*out = page_rows(&p, limit);
	return s;
}

/* Each step searches from the beginning, so the last one proves that nothing is left. */
enum mk_store_status op_drop_domain(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, uint64_t *out)
{
	enum mk_store_status s;
	uint32_t found;
	uint64_t n = 0;

	do {
		struct page p = page_new(t, STEP_ROWS, true, mk_arena_new());
		struct mk_buf request = { 0 };
		s = refresh(c, t, NULL);
		if (s == MK_STORE_OK) {
			mk_buf_printf(&request, "{\"sort\":[\"_doc\"],\"query\":{\"term\":{\"%s\":",
				t->columns[0].name);
			mk_buf_add_json_string(&request, domain);
			mk_buf_addz(&request, "}}");
			s = page_search(c, &p, &request, NULL, 0, NULL);
		}
		if (s == MK_STORE_OK)
			s = rows_delete(c, t, p.row, p.n, &n);
		found = p.n;
		mk_arena_free(&p.arena);
	} while (s == MK_STORE_OK && found != 0);
	if (s == MK_STORE_OK)
		*out = n;
	return s == MK_STORE_RETRY && n != 0 ? MK_STORE_UNCERTAIN : s;
}

static bool is_wanted(const struct mk_expiry *e, const struct mk_row *row)
{
	return e->wanted == NULL || e->wanted(e->arg, mk_value_str(&row->v[0]));
}

enum mk_store_status op_expire(struct mk_backend_conn *c, const struct mk_table *t, struct mk_expiry *e,
	struct mk_arena *a)
{
	struct page p = page_new(t, STEP_ROWS, true, a);
	struct mk_row *old = mk_arena_alloc(a, STEP_ROWS * sizeof *old);
	enum mk_store_status s = refresh(c, t, NULL);
	uint32_t n = 0;

	if (s == MK_STORE_OK)
		s = page_walk(c, &p, e->after, MK_STR_NONE, &e->before);
	for (uint32_t k = 0; s == MK_STORE_OK && k < p.n; k++)
		if (is_wanted(e, &p.row[k]))
			old[n++] = p.row[k];
	if (s == MK_STORE_OK)
		s = rows_delete(c, t, old, n, &e->rows);
	if (s != MK_STORE_OK)
		return s;
	e->more = p.n == p.wanted;
	if (!e->more) {
		e->after = NULL;
		return s;
	}
	/* The last partition may have more old rows. If they are to go, the next step begins with it. */
	struct partition last = partition_of(t, p.row[p.n - 1].v);
	if (is_wanted(e, &p.row[p.n - 1]))
		while (p.n > 0 && mk_streq(partition_of(t, p.row[p.n - 1].v).hex, last.hex))
			p.n--;
	if (p.n > 0)
		e->after = p.row[p.n - 1].v;
	return s;
}
