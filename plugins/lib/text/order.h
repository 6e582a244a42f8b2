/*
 * text/order.h - comparisons for qsort and bsearch
 */
#ifndef LIB_ORDER_H
#define LIB_ORDER_H

#include <meerkat/types.h>

/* By bytes, as strcmp. */
static inline int str_order(struct mk_str a, struct mk_str b)
{
	size_t n = a.n < b.n ? a.n : b.n;
	int r = n != 0 ? memcmp(a.p, b.p, n) : 0;

	return r != 0 ? r : (a.n > b.n) - (a.n < b.n);
}

static inline int order_strs(const void *a, const void *b)
{
	return str_order(*(const struct mk_str *)a, *(const struct mk_str *)b);
}

static inline int order_texts(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static inline int order_int64(const void *a, const void *b)
{
	const int64_t *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

static inline int order_uint64(const void *a, const void *b)
{
	const uint64_t *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

#endif
