/*
 * riak/range.c - queries, counts, scans and deletions of ranges
 *
 * A range within one object is one read. For any other, the secondary index lists the objects.
 */
#include "inner.h"

#define INDEX_PAGE 1000                /* keys                                  */

enum purpose { TO_READ, TO_COUNT, TO_DELETE };

struct walk {
	struct mk_backend_conn *conn;
	const struct mk_table *table;
	enum purpose purpose;
	const struct mk_value *equals;
	bool backward;
	uint64_t limit;                /* 0: none                               */
	struct mk_arena *result_arena;
	/* Set by walk_begin and the bounds */
	struct layout layout;
	struct mk_arena *arena;
	const char *first, *last;      /* keys of objects, both included        */
	const char *low, *high;        /* key text of rows; high is not included */
	bool is_whole;                 /* no bounds, no filter, no limit        */
	/* Results */
	uint64_t found;
	struct mk_row *rows;
	bool has_written;
};

static const char *joined(const struct walk *w, const char *a, const char *b)
{
	return mk_arena_printf(w->arena, "%s%s", a, b);
}

/* All rows whose keys begin with these n values. */
static void walk_begin(struct walk *w, const struct mk_value *prefix, uint32_t n)
{
	w->layout = layout_of(w->table);
	w->arena = mk_arena_new();
	w->first = w->low = key_text(w->arena, prefix, n);
	w->high = joined(w, w->low, KEY_END);
	w->last = n == w->layout.object_keys ? w->first : w->high;
	w->is_whole = w->equals == NULL && w->limit == 0;
}

static void walk_after(struct walk *w, const struct mk_value *key)
{
	w->low = joined(w, key_text(w->arena, key, w->layout.keys), KEY_NEXT);
	w->first = w->layout.keys == w->layout.object_keys ? w->low
		: key_text(w->arena, key, w->layout.object_keys);
	w->is_whole = false;
}

static void walk_before(struct walk *w, const struct mk_value *key)
{
	w->high = key_text(w->arena, key, w->layout.keys);
	w->last = key_text(w->arena, key, w->layout.object_keys);
	w->is_whole = false;
}

static void walk_range(struct walk *w, const struct mk_value *partition, const struct mk_range *r)
{
	struct layout l = layout_of(w->table);

	w->equals = r->equals;
	w->backward = r->backward;
	walk_begin(w, partition, l.parts);
	struct mk_value *key = mk_arena_alloc(w->arena, l.keys * sizeof *key);

	memcpy(key, partition, l.parts * sizeof *key);
	if (r->after != NULL) {
		memcpy(key + l.parts, r->after, (l.keys - l.parts) * sizeof *key);
		walk_after(w, key);
	}
	if (r->before != NULL) {
		memcpy(key + l.parts, r->before, (l.keys - l.parts) * sizeof *key);
		walk_before(w, key);
	}
}

static bool is_full(const struct walk *w)
{
	return w->limit != 0 && w->found >= w->limit;
}

/* How many objects to ask for: each probably has a row. */
static uint32_t wanted(const struct walk *w, uint32_t most)
{
	return w->limit != 0 && w->limit - w->found < most ? (uint32_t)(w->limit - w->found) : most;
}

static bool matches(const struct walk *w, const struct mk_value *v)
{
	for (uint32_t k = 0; k < w->layout.columns; k++) {
		const struct mk_value *e = &w->equals[k];

		if (e->type != 0 && (v[k].type == 0 || (e->type == MK_INT ? e->as.i != v[k].as.i
		    : !mk_str_eq(mk_value_str(e), mk_value_str(&v[k])))))
			return false;
	}
	return true;
}

static size_t seek(const struct walk *w, const struct object *o, const char *key)
{
	const char *id = mk_arena_printf(o->arena, "%s%s", table_term(o->arena, w->table), key);

	return object_seek(o, mk_strz(id));
}

static enum mk_store_status visit(struct walk *w, struct object *o)
{
	size_t begin = seek(w, o, w->low), end = seek(w, o, w->high), n = end > begin ? end - begin : 0;
	struct mk_value *values = mk_arena_alloc(o->arena, w->layout.columns * sizeof *values);
	size_t *chosen = mk_arena_alloc(o->arena, (n + 1) * sizeof *chosen), n_chosen = 0;
	enum mk_store_status s = MK_STORE_OK;

	for (size_t k = 0; k < n && !is_full(w) && s == MK_STORE_OK; k++) {
		size_t at = w->backward ? end - 1 - k : begin + k;

		if (w->equals != NULL && !row_values(&o->rows[at], w->table, values))
			return refuse_object(w->conn, o, "a row does not fit its table");
		if (w->equals != NULL && !matches(w, values))
			continue;
		if (w->purpose == TO_READ)
			s = row_copy(w->conn, o, &o->rows[at], w->table, w->result_arena, &w->rows[w->found]);
		/* In ascending order, whatever the direction. */
		n_chosen++;
		chosen[w->backward ? n - n_chosen : n_chosen - 1] = at;
		w->found++;
	}
	if (w->purpose == TO_DELETE)
		object_delete(o, chosen + (w->backward ? n - n_chosen : 0), n_chosen, wall_usec());
	return s;
}

/* Visits the objects with these keys, which are ascending. */
static enum mk_store_status visit_all(struct walk *w, const char *const *keys, size_t n)
{
	enum mk_store_status s = MK_STORE_OK;

	/* Each object is one row, so the index is enough. */
	if (w->purpose == TO_COUNT && w->equals == NULL && w->layout.is_spread && w->layout.keys == 2) {
		for (size_t k = 0; k < n && !is_full(w); k++)
			w->found += strcmp(keys[k], w->high) < 0;
		return MK_STORE_OK;
	}
	for (size_t done = 0; done < n && !is_full(w) && s == MK_STORE_OK; ) {
		struct mk_arena *a = mk_arena_new();
		struct object objects[PIPELINE];
		struct change changes[PIPELINE];
		size_t m = 0, n_changes = 0;

		for (; m < wanted(w, PIPELINE) && done < n; m++, done++)
			objects[m] = object_at(w->conn, w->table, keys[w->backward ? n - 1 - done : done], a);
		s = objects_fetch(w->conn, objects, m);
		for (size_t k = 0; k < m && s == MK_STORE_OK; k++) {
			struct object *o = &objects[k];
			size_t before = o->n;

			s = visit(w, o);
			if (w->purpose == TO_DELETE &&
			    (o->n < before || (w->is_whole && o->exists && o->n == 0)))
				changes[n_changes++] = (struct change){ o, w->table, w->is_whole };
		}
		if (s == MK_STORE_OK && n_changes != 0) {
			w->has_written = true;
			s = objects_store(w->conn, changes, n_changes);
		}
		mk_arena_free(&a);
	}
	return s;
}

static const char *term_of(const struct walk *w)
{
	for (uint32_t k = 0; w->equals != NULL && k < w->layout.columns; k++)
		if (w->equals[k].type != 0 && (w->table->columns[k].flags & MK_COL_INDEX))
			return value_term(w->arena, w->table, k, &w->equals[k]);
	return table_term(w->arena, w->table);
}

static enum mk_store_status walk_forward(struct walk *w)
{
	const char *term = term_of(w);
	enum mk_store_status s = MK_STORE_OK;
	/* One more, because the first object may have no row behind the bound. */
	uint32_t limit = wanted(w, INDEX_PAGE - 1) + 1;

	for (bool has_more = true; has_more && !is_full(w) && s == MK_STORE_OK; limit = INDEX_PAGE) {
		struct mk_arena *a = mk_arena_new();
		struct index_page page = { 0 };

		s = index_read(w->conn, w->table, term, w->first, w->last, limit, a, &page);
		if (s == MK_STORE_OK)
			s = visit_all(w, page.keys, page.n);
		has_more = page.n == limit;
		if (has_more)
			w->first = joined(w, page.keys[page.n - 1], KEY_NEXT);
		mk_arena_free(&a);
	}
	return s;
}

/* Riak reads an index only forwards, so all keys of the range are listed first. */
static enum mk_store_status walk_backward(struct walk *w)
{
	struct listed { struct listed *previous; struct index_page page; } *last = NULL;
	const char *term = term_of(w);
	enum mk_store_status s;

	for (;;) {
		struct listed *l = mk_arena_alloc(w->arena, sizeof *l);

		l->previous = last;
		last = l;
		s = index_read(w->conn, w->table, term, w->first, w->last, INDEX_PAGE, w->arena, &l->page);
		if (s != MK_STORE_OK || l->page.n < INDEX_PAGE)
			break;
		w->first = joined(w, l->page.keys[INDEX_PAGE - 1], KEY_NEXT);
	}
	for (; last != NULL && s == MK_STORE_OK; last = last->previous)
		s = visit_all(w, last->page.keys, last->page.n);
	return s;
}

static enum mk_store_status walk_run(struct walk *w)
{
	int order = strcmp(w->first, w->last);
	enum mk_store_status s = order > 0 || strcmp(w->low, w->high) >= 0 ? MK_STORE_OK
		: order == 0 ? visit_all(w, &w->first, 1) : w->backward ? walk_backward(w) : walk_forward(w);

	mk_arena_free(&w->arena);
	return s == MK_STORE_RETRY && w->has_written ? MK_STORE_UNCERTAIN : s;
}

/* w->limit is one more than the caller wants, to learn whether there are more. */
static enum mk_store_status walk_rows(struct walk *w, struct mk_rows *out)
{
	w->rows = mk_alloc(w->limit * sizeof *w->rows);
	enum mk_store_status s = walk_run(w);

	if (s == MK_STORE_OK) {
		uint32_t n = (uint32_t)w->found - is_full(w);
		struct mk_row *rows = mk_arena_alloc(w->result_arena, (n + 1) * sizeof *rows);

		*out = (struct mk_rows){ memcpy(rows, w->rows, n * sizeof *rows), n, is_full(w) };
	}
	mk_free(w->rows);
	return s;
}

static enum mk_store_status walk_count(struct walk *w, uint64_t *out)
{
	enum mk_store_status s = walk_run(w);

	if (s == MK_STORE_OK)
		*out = w->found;
	return s;
}

enum mk_store_status op_query(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, struct mk_arena *a, struct mk_rows *out)
{
	struct walk w = { .conn = c, .table = t, .purpose = TO_READ, .limit = r->limit + 1,
		.result_arena = a };

	walk_range(&w, partition, r);
	return walk_rows(&w, out);
}

enum mk_store_status op_count(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	struct walk w = { .conn = c, .table = t, .purpose = TO_COUNT, .limit = r->limit };

	walk_range(&w, partition, r);
	return walk_count(&w, out);
}

enum mk_store_status op_delete_range(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	struct walk w = { .conn = c, .table = t, .purpose = TO_DELETE, .limit = r->limit };

	walk_range(&w, partition, r);
	return walk_count(&w, out);
}

enum mk_store_status op_scan(struct mk_backend_conn *c, const struct mk_table *t, struct mk_str domain,
	const struct mk_value *after, uint32_t limit, struct mk_arena *a, struct mk_rows *out)
{
	struct walk w = { .conn = c, .table = t, .purpose = TO_READ, .limit = limit + 1, .result_arena = a };
	struct mk_value prefix = mk_text(domain);

	walk_begin(&w, &prefix, domain.n != 0);
	if (after != NULL)
		walk_after(&w, after);
	return walk_rows(&w, out);
}

enum mk_store_status op_drop_domain(struct mk_backend_conn *c, const struct mk_table *t, struct mk_str domain,
	uint64_t *out)
{
	struct walk w = { .conn = c, .table = t, .purpose = TO_DELETE };
	struct mk_value prefix = mk_text(domain);

	walk_begin(&w, &prefix, 1);
	return walk_count(&w, out);
}
