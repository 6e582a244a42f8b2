/*
 * store/domain_counts.c - see domain_counts.h
 */
#include "store/domain_counts.h"

#include <stdlib.h>

#include <meerkat/array.h>
#include <meerkat/cursor.h>

#include "store/in_order.h"
#include "base/ban.h"

#define ROWS_MIN 32 /* reading them costs about as much as a call */
#define ROWS_MAX 1024

struct domain {
	struct mk_str name;
	uint64_t rows; /* 0: too many to read */
};

static _Thread_local struct counts {
	struct mk_arena *arena; /* NULL: the job has not begun */
	const struct mk_table *table;
	struct domain *v; /* those with rows, by name */
	size_t n;
	bool is_whole;
} counts;

void mk_domain_counts_begin(void)
{
	counts.arena = mk_arena_new();
}

void mk_domain_counts_end(void)
{
	mk_arena_free(&counts.arena);
	mk_free(counts.v);
	counts = (struct counts){ 0 };
}

static struct mk_str domain_of(const struct mk_value *key)
{
	return (struct mk_str){ key->as.b.p, key->as.b.n };
}

static void count_page(const struct mk_rows *page)
{
	for (uint32_t k = 0; k < page->n; k++) {
		const struct mk_str name = domain_of(page->row[k].v);

		if (counts.n == 0 || !mk_str_eq(counts.v[counts.n - 1].name, name))
			MK_PUSH(counts.v, counts.n) = (struct domain){
				.name = { mk_arena_strndup(counts.arena, name.p, name.n), name.n }
			};
		counts.v[counts.n - 1].rows++;
	}
}

/* Each page begins with a new domain. The last one of a full page is left to be counted by the backend. */
static bool walk(struct mk_store *st, const struct mk_table_info *i)
{
	struct mk_value after[MK_COLUMNS_MAX];
	struct mk_rows page;

	for (size_t limit = ROWS_MIN;;) {
		MK_SCRATCH(st);
		const size_t before = counts.n;

		if (mk_scan(st, i->table, MK_STR_NONE, before != 0 ? after : NULL, (uint32_t)limit, &page) !=
			MK_STORE_OK)
			return false;
		count_page(&page);
		if (!page.more || counts.n == before)
			return !page.more;
		counts.v[counts.n - 1].rows = 0;
		/* No domain has a character below '!'. */
		after[0] = mk_textz(mk_arena_printf(counts.arena, "%s!", counts.v[counts.n - 1].name.p));
		mk_key_fill(i, after, 1);
		limit = ROWS_MIN * (counts.n - before);
		limit = limit < ROWS_MAX ? limit : ROWS_MAX;
	}
}

static int by_name(const void *name, const void *domain)
{
	return strcmp(name, ((const struct domain *)domain)->name.p);
}

bool mk_domain_counts_answer(struct mk_store *st, struct mk_read *r)
{
	if (counts.arena == NULL)
		return false;
	const struct mk_table_info *i = mk_table_find(r->table);
	const struct mk_range *g = r->range;

	if (i->parts != 1 || !mk_backend_scans_cheaply(i->backend) || g->after != NULL || g->before != NULL ||
		g->equals != NULL || g->search != NULL || g->limit != 0)
		return false;
	if (counts.table == NULL) {
		counts.table = r->table;
		counts.is_whole = walk(st, i);
	}
	if (counts.table != r->table || !counts.is_whole)
		return false;
	const char *name = mk_arena_strndup(st->arena, r->key->as.b.p, r->key->as.b.n);
	const struct domain *d = counts.n != 0 ? bsearch(name, counts.v, counts.n, sizeof *d, by_name) : NULL;

	r->count = d != NULL ? d->rows : 0;
	return d == NULL || d->rows != 0;
}
