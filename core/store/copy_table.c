/*
 * store/copy_table.c - makes a table equal in two backends, and compares them
 *
 * Backends scan in different orders, so a pass reads one side a page at a time, and looks its keys up in the
 * other. Changed rows are deleted before any row is added, because a unique value may have changed its owner.
 */
#include "store/copy.h"

#include <meerkat/array.h>

#include "store/inactive.h"
#include "store/page.h"
#include "store/turns.h"
#include "base/ban.h"

enum pass { PRUNE, ADD, COMPARE_SOURCE, COMPARE_TARGET };

struct copying {
	const struct mk_table_info *t;
	struct mk_store_backend *from, *to;
	struct mk_store *st;
	void (*is_busy)(void);
	struct mk_copy_count count;
};

static enum mk_store_status read_page(struct copying *c, struct mk_store_backend *b,
	const struct mk_value *after, uint32_t limit, struct mk_rows *rows)
{
	mk_usec began;
	struct mk_backend_conn *conn = mk_store_enter(c->st, b, &began);

	*rows = (struct mk_rows){ 0 };
	if (conn == NULL)
		return MK_STORE_RETRY;
	return mk_store_leave(c->st, b, MK_OP_SCAN, began,
		b->be->scan(conn, c->t->table, MK_STR_NONE, after, limit, c->st->arena, rows));
}

/* How many of the writes the target takes in one call. */
static uint32_t call_size(const struct copying *c, const struct mk_write *w, uint32_t n)
{
	uint32_t k = 1;

	if (w->op == MK_WRITE_PUT && !mk_turns_apply(c->to, c->t))
		return n;
	while (k < n && mk_values_equal(w->row, w[k].row, c->t->parts))
		k++;
	return k;
}

/* As the only writer it needs no turns, which a node that has left its cluster could not get. */
static enum mk_store_status send_writes(struct copying *c, const struct mk_write *w, uint32_t n)
{
	enum mk_store_status s = MK_STORE_OK;

	for (uint32_t k, refused = 0; n > 0 && s == MK_STORE_OK; w += k, n -= k) {
		const struct mk_backend *be = c->to->be;
		mk_usec began;
		struct mk_backend_conn *conn = mk_store_enter(c->st, c->to, &began);

		if (conn == NULL)
			return MK_STORE_RETRY;
		k = call_size(c, w, n);
		if (w->op == MK_WRITE_PUT)
			s = mk_store_leave(c->st, c->to, MK_OP_APPEND, began, be->append(conn, w, k));
		else
			s = mk_store_leave(c->st, c->to, MK_OP_WRITE, began, be->write(conn, w, k, &refused));
		if (s == MK_STORE_NOTFOUND)
			s = MK_STORE_OK;
	}
	return s;
}

/* Counts a row; other: the one with its key on the other side, or NULL. True: the pass has to write it. */
static bool take_row(struct copying *c, enum pass pass, const struct mk_value *row,
	const struct mk_value *other)
{
	bool is_equal = other != NULL && mk_values_equal(row, other, c->t->columns);

	switch (pass) {
	case PRUNE:
		c->count.deleted += other == NULL;
		return !is_equal;
	case ADD:
		c->count.equal += is_equal;
		c->count.written += other == NULL;
		c->count.different += other != NULL && !is_equal;
		return other == NULL;
	case COMPARE_SOURCE:
		c->count.different += !is_equal;
		return false;
	default:
		c->count.different += other == NULL;
		return false;
	}
}

static enum mk_store_status take_page(struct copying *c, enum pass pass, const struct mk_rows *page,
	struct mk_store_backend *other_side)
{
	const struct mk_value **keys = mk_arena_alloc(c->st->arena, page->n * sizeof *keys);
	struct mk_row *others = mk_arena_alloc(c->st->arena, page->n * sizeof *others);
	struct mk_write *w = mk_arena_alloc(c->st->arena, page->n * sizeof *w);
	uint32_t n = 0;

	for (uint32_t k = 0; k < page->n; k++)
		keys[k] = page->row[k].v;
	enum mk_store_status s = mk_store_get_stored(c->st, c->t, other_side, keys, page->n, others);
	for (uint32_t k = 0; s == MK_STORE_OK && k < page->n; k++)
		if (take_row(c, pass, keys[k], others[k].v))
			w[n++] = pass == ADD ? (struct mk_write){ MK_WRITE_PUT, c->t->table, keys[k], MK_NEW }
				: (struct mk_write){ MK_WRITE_DELETE, c->t->table, keys[k], MK_ANY };
	return s == MK_STORE_OK ? send_writes(c, w, n) : s;
}

static enum mk_store_status run_pass(struct copying *c, enum pass pass)
{
	bool reads_source = pass == ADD || pass == COMPARE_SOURCE;
	const struct mk_value *after = NULL;
	struct mk_arena *key = NULL;
	struct mk_rows rows = { .more = true };
	enum mk_store_status s = MK_STORE_OK;
	uint32_t limit = MK_PAGE_FIRST;

	while (s == MK_STORE_OK && rows.more) {
		mk_page_read_into(c->st->arena);
		s = read_page(c, reads_source ? c->from : c->to, after, limit, &rows);
		mk_page_read_into(NULL);
		if (s != MK_STORE_OK || rows.n == 0)
			break;
		s = take_page(c, pass, &rows, reads_source ? c->to : c->from);
		struct mk_arena *next = mk_arena_new();
		after = mk_values_copy(next, rows.row[rows.n - 1].v, c->t->keys);
		mk_arena_free(&key);
		key = next;
		limit = mk_page_after(&rows);
		mk_store_job_end(c->st);
		if (c->is_busy != NULL)
			c->is_busy();
	}
	mk_arena_free(&key);
	return s;
}

struct choice { mk_copy_filter *takes; const void *arg; const struct mk_table **tables; size_t n; };

static void choose(void *arg, const struct mk_table_info *t)
{
	struct choice *c = arg;

	if (!c->takes(c->arg, t))
		return;
	MK_GROW(c->tables, c->n + 2);
	c->tables[c->n++] = t->table;
	c->tables[c->n] = NULL;
}

/* In one call, since each may open a connection. */
int mk_copy_declare(struct mk_store_backend *b, mk_copy_filter *takes, const void *arg, struct mk_diag *d)
{
	struct choice c = { .takes = takes, .arg = arg };

	mk_stored_tables_each(choose, &c);
	int r = c.n != 0 ? b->be->db_declare(b->db, c.tables, d) : 0;
	mk_free(c.tables);
	return r;
}

int mk_copy_table(const struct mk_table_info *t, struct mk_store_backend *from, struct mk_store_backend *to,
	void (*is_busy)(void), struct mk_copy_count *count_out, struct mk_diag *d)
{
	struct copying c = { .t = t, .from = from, .to = to, .st = mk_store_new(), .is_busy = is_busy };
	enum mk_store_status s = run_pass(&c, PRUNE);

	if (s == MK_STORE_OK)
		s = run_pass(&c, ADD);
	/* A pass that has changed nothing was a comparison already. */
	if (s == MK_STORE_OK && c.count.written != 0) {
		c.count.different = 0;
		s = run_pass(&c, COMPARE_SOURCE);
	}
	if (s == MK_STORE_OK && c.count.deleted != 0)
		s = run_pass(&c, COMPARE_TARGET);
	mk_store_free(&c.st);
	if (s != MK_STORE_OK) {
		mk_diag_add(d, "table %s: the copy has stopped, because a backend %s; the log tells more",
			t->table->name, s == MK_STORE_INVALID ? "refuses a row"
			: "fails or is full (see its free space, and dqlite's max_size)");
		return -MK_EIO;
	}
	*count_out = c.count;
	return 0;
}

int mk_copy_has_rows(const struct mk_table_info *t, struct mk_store_backend *b, struct mk_diag *d)
{
	struct mk_rows rows;
	struct copying c = { .t = t, .st = mk_store_new() };
	int r = read_page(&c, b, NULL, 1, &rows) == MK_STORE_OK ? rows.n != 0 : -MK_EIO;

	if (r < 0)
		mk_diag_add(d, "table %s of storage backend %s can't be read", t->table->name, b->name);
	mk_store_free(&c.st);
	return r;
}
