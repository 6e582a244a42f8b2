/*
 * ctl/page.c - lists that a command gives in pages (meerkat/command.h)
 *
 * Rows that come in any order are collected as text. Whenever there are twice as many as the page takes,
 * they are sorted and the surplus is dropped, so the memory follows the page's size and not the list's.
 */
#include "ctl/cmd.h"

#include <stdlib.h>
#include "base/assert.h"
#include "base/ban.h"

/* The key, a NUL, and the row's JSON object without its closing brace. */
struct entry { struct mk_buf text; };

struct mk_cmd_page {
	struct entry *v;               /* those behind n keep their buffers, for reuse */
	size_t n, room, limit;
	const char *after;
	bool is_full;                  /* v[limit - 1] has the highest key that can still be in the page */
	struct mk_buf *into;           /* the command's own                     */
};

void mk_cmd_more(struct mk_cmd *c, const char *next)
{
	c->has_more = true;
	mk_buf_clear(&c->next);
	if (next != NULL)
		mk_buf_addz(&c->next, next);
}

static int by_key(const void *a, const void *b)
{
	return strcmp(((const struct entry *)a)->text.p, ((const struct entry *)b)->text.p);
}

static void sort_and_cut(struct mk_cmd_page *p)
{
	if (p->n > 1)
		qsort(p->v, p->n, sizeof *p->v, by_key);
	if (p->n > p->limit) {
		p->n = p->limit;
		p->is_full = true;
	}
}

bool mk_cmd_row_sorted(struct mk_cmd *c, const char *key, uint32_t limit)
{
	struct mk_cmd_page *p = c->page;

	if (p == NULL) {
		mk_assert(limit != 0 && c->rows == NULL);
		p = c->page = mk_alloc(sizeof *p);
		*p = (struct mk_cmd_page){ .limit = limit, .after = mk_cmd_arg(c, "after"), .into = c->into };
	}
	if (p->n == 2 * p->limit)
		sort_and_cut(p);
	if ((p->after != NULL && strcmp(key, p->after) <= 0) ||
	    (p->is_full && strcmp(key, p->v[p->limit - 1].text.p) > 0))
		return false;
	if (p->n == p->room) {
		p->room = 2 * p->room + 64;
		p->v = mk_realloc(p->v, p->room * sizeof *p->v);
		memset(p->v + p->n, 0, (p->room - p->n) * sizeof *p->v);
	}
	c->into = &p->v[p->n++].text;
	mk_buf_clear(c->into);
	mk_buf_need(c->into, 255);
	mk_buf_add(c->into, key, strlen(key) + 1);
	mk_buf_addc(c->into, '{');
	return true;
}

/* Makes a row of the answer of an entry. */
static void add_row(struct mk_cmd *c, struct mk_buf *text)
{
	size_t at = strlen(text->p) + 1;
	json_t *row;

	mk_cmd_row(c);
	if (c->into != NULL) {
		mk_buf_add(c->into, text->p + at + 1, text->n - at - 1);
		return;
	}
	mk_buf_addc(text, '}');
	row = json_loadb(text->p + at, text->n - at, 0, NULL);
	json_object_update(c->row, row);
	json_decref(row);
}

void mk_cmd_page_end(struct mk_cmd *c)
{
	struct mk_cmd_page *p = c->page;

	c->page = NULL;
	c->into = p->into;
	sort_and_cut(p);
	if (p->is_full)
		mk_cmd_more(c, p->v[p->n - 1].text.p);
	for (size_t k = 0; k < p->room; k++) {
		if (k < p->n)
			add_row(c, &p->v[k].text);
		mk_buf_free(&p->v[k].text);
	}
	mk_free(p->v);
	mk_free(p);
}
