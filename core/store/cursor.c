/*
 * store/cursor.c - reads a table page by page, for the loops of meerkat/cursor.h
 *
 * A walk has two scratch arenas: one for its page, and above it one for the loop's body. Each page begins
 * behind the last key of the one before, so the backend keeps no state, and visited rows may be deleted.
 */
#include "store/cursor.h"

#include "store/filter.h"
#include "store/inner.h"
#include "store/page.h"
#include "base/ban.h"

/* A shorter walk is never cancelled, so ordinary requests still work during a stop. */
#define LONG_USEC 200000

_Thread_local struct mk_cancel mk_cancel;

struct mk_walk {
	union { struct mk_row row; struct mk_rows page; } item;        /* first: the loop points here */
	struct mk_arena *self;
	struct mk_store *st;
	struct mk_cursor *cursor;
	const struct mk_table_info *info;
	struct mk_walk *outer;
	struct mk_filter_walk scan;
	struct mk_scratch of_page, of_body;
	struct mk_arena of_key;
	struct mk_arena of_row;        /* only with mk_scratch_is_checked       */
	struct mk_rows page;
	uint32_t next;                 /* index in page                         */
	mk_usec began;                 /* of the outermost walk                 */
	bool by_pages, must_finish;
};

/* last: the key of the last row that was read, or NULL. */
static enum mk_store_status read_rows(struct mk_walk *w, const struct mk_value *last, uint32_t limit)
{
	const struct mk_cursor *c = w->cursor;
	const struct mk_value *after = last != NULL ? last : c->after;
	struct mk_range range = { .size = sizeof range, .after = c->after, .before = c->before,
		.equals = c->equals, .search = c->search, .backward = c->backward, .limit = limit };

	if (c->partition == NULL && c->first_of_partitions)
		return mk_scan_after_partition(w->st, w->info, c->domain, after, 1, &w->page);
	if (c->partition == NULL)
		return mk_filter_page(w->st, &w->scan, after, limit, &w->page);
	if (last != NULL)
		*(c->backward ? &range.before : &range.after) = last + w->info->parts;
	return mk_query(w->st, c->table, c->partition, &range, &w->page);
}

static bool read_page(struct mk_walk *w, const struct mk_value *last, uint32_t limit)
{
	if (!w->cursor->keeps_rows)
		mk_scratch_begin(w->st, &w->of_page);
	mk_page_read_into(&w->of_page.arena);
	enum mk_store_status s = read_rows(w, last, limit);

	mk_page_read_into(NULL);
	if (!w->cursor->keeps_rows)
		mk_scratch_begin(w->st, &w->of_body);
	w->next = 0;
	w->cursor->status = s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
	return s == MK_STORE_OK && w->page.n != 0;
}

static void free_page(struct mk_walk *w)
{
	if (w->cursor->keeps_rows)
		return;
	mk_scratch_end(w->st, &w->of_body);
	mk_scratch_end(w->st, &w->of_page);
}

static bool turn_page(struct mk_walk *w)
{
	struct mk_cursor *c = w->cursor;
	const mk_usec now = mk_now_usec();

	c->has_timed_out = c->until != 0 && now >= c->until;
	if (c->has_timed_out || (!w->must_finish && now - w->began >= LONG_USEC && mk_is_cancelled())) {
		c->status = MK_STORE_RETRY;
		return false;
	}
	mk_arena_reset(&w->of_key);
	const struct mk_value *last = mk_values_copy(&w->of_key, w->page.row[w->page.n - 1].v, w->info->keys);
	const uint32_t limit = c->keeps_rows && c->first_page != 0 ? c->first_page : mk_page_after(&w->page);

	free_page(w);
	return read_page(w, last, limit);
}

static const void *take_item(struct mk_walk *w)
{
	if (w->by_pages) {
		w->item.page = w->page;
		w->next = w->page.n;
		return w;
	}
	w->item.row = w->page.row[w->next++];
	/* A body that keeps a pointer then fails at the second row, and not only on a large table. */
	if (mk_scratch_is_checked() && !w->cursor->keeps_rows) {
		mk_scratch_free(&w->of_row);
		w->item.row.v = mk_values_copy(&w->of_row, w->item.row.v, w->item.row.n);
	}
	return w;
}

static const void *finish(struct mk_walk *w)
{
	free_page(w);
	w->st->walk = w->outer;
	mk_scratch_free(&w->of_row);
	mk_arena_fini(&w->of_key);
	mk_arena_free(&w->self);
	return NULL;
}

const void *mk_cursor_open(struct mk_store *st, struct mk_cursor *c, size_t size, bool by_pages)
{
	const struct mk_table_info *info = mk_table_find(c->table);
	void *memory;

	MK_CHECK(st, MK_STORE_MAGIC);
	mk_assert(size >= sizeof *c);
	c->has_timed_out = false;
	if (info == NULL || (c->partition == NULL &&
	    (c->before != NULL || c->equals != NULL || c->search != NULL || c->backward))) {
		c->status = mk_store_invalid(c->table, info == NULL ? "it was not declared"
			: "a range without a partition");
		return NULL;
	}
	struct mk_arena *self = mk_arena_new_with(sizeof(struct mk_walk), &memory);
	struct mk_walk *w = memory;

	w->self = self;
	w->st = st;
	w->cursor = c;
	w->info = info;
	w->outer = st->walk;
	w->scan = (struct mk_filter_walk){ .table = c->table, .domain = c->domain };
	w->by_pages = by_pages;
	w->must_finish = c->must_finish || c->keeps_rows || (w->outer != NULL && w->outer->must_finish);
	if (!w->must_finish)
		w->began = w->outer != NULL ? w->outer->began : mk_now_usec();
	st->walk = w;
	return read_page(w, NULL, c->first_page != 0 ? c->first_page : MK_PAGE_FIRST) ? take_item(w)
		: finish(w);
}

const void *mk_cursor_next(const void *item)
{
	struct mk_walk *w = (struct mk_walk *)item;

	if (w->next == w->page.n)
		return w->page.more && turn_page(w) ? take_item(w) : finish(w);
	if (!w->cursor->keeps_rows)
		mk_store_job_end(w->st);
	return take_item(w);
}

void mk_cursor_close(void *item_variable)
{
	void *item;

	memcpy(&item, item_variable, sizeof item);
	if (item != NULL)
		finish(item);
}

int mk_each_row_where(struct mk_store *st, const struct mk_table *t, struct mk_str domain,
	const struct mk_row_filter *f, int (*fn)(void *arg, struct mk_store *st, const struct mk_row *row),
	void *arg)
{
	struct mk_cursor c = { .table = t, .domain = domain, .must_finish = true };
	int r;

	if (!mk_filter_is_valid(f, t))
		return -MK_EINVAL;
	MK_EACH_ROW(row, st, &c) {
		st->walk->scan.filter = f;     /* the first page never uses an index */
		if (mk_filter_selects(f, row) && (r = fn(arg, st, row)) != 0)
			return r;
	}
	return c.status == MK_STORE_OK ? 0 : -MK_EIO;
}
