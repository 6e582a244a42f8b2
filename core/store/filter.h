/*
 * store/filter.h - the pages of a walk with a filter (meerkat/row_filter.h)
 */
#ifndef MK_STORE_FILTER_H
#define MK_STORE_FILTER_H

#include <meerkat/row_filter.h>

/* The filter NULL is valid, and selects all rows. */
bool mk_filter_is_valid(const struct mk_row_filter *f, const struct mk_table *t);
bool mk_filter_selects(const struct mk_row_filter *f, const struct mk_row *row);

struct mk_filter_walk {
	const struct mk_table *table;
	struct mk_str domain;
	const struct mk_row_filter *filter;    /* or NULL                       */
	bool has_no_index;
	uint64_t scanned;                      /* rows that were read without an index */
};
/* As mk_scan. The page may include rows that the filter does not select. */
enum mk_store_status mk_filter_page(struct mk_store *st, struct mk_filter_walk *w,
	const struct mk_value *after, uint32_t limit, struct mk_rows *rows_out);
/* The same, but only selected rows, and never for the first page. NOTFOUND: the backend has no index. */
enum mk_store_status mk_filter_page_by_index(struct mk_store *st, const struct mk_filter_walk *w,
	const struct mk_value *after, uint32_t limit, struct mk_rows *rows_out);

/* admin.c: mk_store_each_domain, but it may leave out domains in which f selects no row. */
int mk_store_each_domain_where(struct mk_store *st, const struct mk_table *t, const struct mk_row_filter *f,
	int (*fn)(void *arg, struct mk_store *st, struct mk_str domain), void *arg);

#endif
