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

struct counts {
	const struct mk_table_info *info;
	struct domain *v; /* those with rows, by name */
	size_t n;
	bool is_whole;
};

static _Thread_local struct tables {
	struct mk_arena *arena; /* NULL: the job has not begun */
	struct counts *v;
	size_t n;
} tables;

void mk_domain_counts_begin(void)
{
	if (tables.arena == NULL)
		tables.arena = mk_arena_new();
}

void mk_domain_counts_end(void)
{
	if (tables.arena == NULL)
		return;
	mk_arena_free(&tables.arena);
	for (size_t k = 0; k < tables.n; k++)
		mk_free(tables.v[k].v);
	mk_free(tables.v);
	tables = (struct tables){ 0 };
}

static struct mk_str domain_of(const struct mk_value *key)
{
	return (struct mk_str){ key->as.b.p, key->as.b.n };
}

static void count_page(struct counts *c, const struct mk_rows *page)
{
	for (uint32_t k = 0; k < page->n; k++) {
		const struct mk_str name = domain_of(page->row[k].v);

		if (c->n == 0 || !mk_str_eq(c->v[c->n - 1].name, name))
			MK_PUSH(c->v, c->n) = (struct domain){
				.name = { mk_arena_strndup(tables.arena, name.p, name.n), name.n }
			};
		c->v[c->n - 1].rows++;
	}
}

/* Each page begins with a new domain. The last one of a full page is left to be counted by the backend. */
static bool walk(struct mk_store *st, struct counts *c)
{
	struct mk_value after[MK_COLUMNS_MAX];
	struct mk_rows page;

	for (size_t limit = ROWS_MIN;;) {
		MK_SCRATCH(st);
		const size_t before = c->n;

		if (mk_scan(st, c->info->table, MK_STR_NONE, before != 0 ? after : NULL, (uint32_t)limit,
			    &page) != MK_STORE_OK)
			return false;
		count_page(c, &page);
		if (!page.more || c->n == before)
			return !page.more;
		c->v[c->n - 1].rows = 0;
		/* No domain has a character below '!'. */
		after[0] = mk_textz(mk_arena_printf(tables.arena, "%s!", c->v[c->n - 1].name.p));
		mk_key_fill(c->info, after, 1);
		limit = ROWS_MIN * (c->n - before);
		limit = limit < ROWS_MAX ? limit : ROWS_MAX;
	}
}

static int by_name(const void *name, const void *domain)
{
	return strcmp(name, ((const struct domain *)domain)->name.p);
}

/* False: the backend has to count them. */
static bool count_rows(struct mk_store *st, const struct mk_table_info *i, const struct mk_value *domain,
	uint64_t *rows_out)
{
	size_t k = 0;

	if (tables.arena == NULL || !mk_backend_scans_cheaply(i->backend))
		return false;
	while (k < tables.n && tables.v[k].info != i)
		k++;
	if (k == tables.n) {
		MK_PUSH(tables.v, tables.n) = (struct counts){ .info = i };
		tables.v[k].is_whole = walk(st, &tables.v[k]);
	}
	const struct counts *c = &tables.v[k];
	const char *name = mk_arena_strndup(st->arena, domain->as.b.p, domain->as.b.n);
	const struct domain *d = c->n != 0 ? bsearch(name, c->v, c->n, sizeof *d, by_name) : NULL;

	*rows_out = d != NULL ? d->rows : 0;
	return c->is_whole && (d == NULL || d->rows != 0);
}

bool mk_domain_counts_answer(struct mk_store *st, const struct mk_table_info *i, struct mk_read *r)
{
	const struct mk_range *g = r->range;

	return i->parts == 1 && g->after == NULL && g->before == NULL && g->equals == NULL &&
		g->search == NULL && g->limit == 0 && count_rows(st, i, r->key, &r->count);
}

bool mk_domain_is_empty(struct mk_store *st, const struct mk_table_info *i, const struct mk_value *domain)
{
	uint64_t rows;

	return count_rows(st, i, domain, &rows) && rows == 0;
}
