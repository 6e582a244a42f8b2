/*
 * pgsql/owners.c - the same read or write for many partitions as one statement
 *
 * What differs among them is sent as arrays. A statement for each would cost more than its row does.
 */
#include "pgsql.h"

/* ---- reading ------------------------------------------------------------------------------- */

static bool is_same_value(const struct mk_value *a, const struct mk_value *b)
{
	return a->type == b->type &&
		(a->type == MK_INT ? a->as.i == b->as.i : mk_str_eq(mk_value_str(a), mk_value_str(b)));
}

static bool are_same_values(const struct mk_value *a, const struct mk_value *b, uint32_t first, uint32_t end)
{
	while (first < end && is_same_value(&a[first], &b[first]))
		first++;
	return first == end;
}

bool owners_read_suits(const struct mk_read *reads, uint32_t n)
{
	struct sql_call first, q;

	if (n < 2 || reads->op == MK_READ_GET || reads->range->search != NULL)
		return false;
	const uint32_t parts = sql_measure(reads->table).parts;

	call_read(&first, reads);
	for (const struct mk_read *r = reads + 1; r < reads + n; r++) {
		if (r->table != reads->table)
			return false;
		call_read(&q, r);
		if (q.kind != first.kind || q.bits != first.bits || q.columns != first.columns ||
			!are_same_values(q.v, first.v, parts, q.n))
			return false;
	}
	return true;
}

/* A generator whose first parameters are columns of the array of partitions. */
struct lateral {
	struct sql_gen gen; /* first */
	uint32_t parts;
};

static void lateral_param(struct sql_gen *g, const struct mk_value *)
{
	const bool is_partition = g->params <= ((const struct lateral *)g)->parts;

	mk_buf_printf(&g->text, is_partition ? "_asked._%u" : "$%u", g->params);
}

static void generate_read(struct sql_gen *g, const struct mk_table *t, const struct sql_call *q)
{
	struct lateral inner = { .gen.values = q->v, .parts = sql_measure(t).parts };
	struct sql_dialect dialect = pgsql_dialect;

	dialect.value = lateral_param;
	sql_begin(&inner.gen, &dialect);
	sql_stmt(&inner.gen, t, q->kind, q->bits, q->columns);
	sql_begin(g, &pgsql_dialect);
	/* The subqueries hide the arrays' length, so that the prepared plan is used. */
	sql_add(g, "SELECT _number, _found.* FROM unnest(");
	for (uint32_t k = 0; k < inner.parts; k++)
		mk_buf_printf(&g->text, "%s(SELECT $%u::%s)", k != 0 ? ", " : "", k + 1,
			dialect.array_type[t->columns[k].type]);
	sql_add(g, ") WITH ORDINALITY AS _asked (");
	for (uint32_t k = 0; k < inner.parts; k++)
		mk_buf_printf(&g->text, "_%u, ", k + 1);
	sql_add(g, "_number), LATERAL (");
	sql_bytes(g, inner.gen.text.p, inner.gen.text.n);
	sql_add(g, ") AS _found");
	sql_fini(&inner.gen);
}

struct results {
	struct reading x;
	struct mk_read *reads;
	uint32_t n;
};

static void read_results(void *results, unsigned, struct answer *a)
{
	const struct results *all = results;

	while (answer_next(a)) {
		const uint64_t k = (uint64_t)answer_int(a, 0) - 1;
		struct mk_row *row;

		if (k >= all->n)
			continue;
		if (all->reads[k].op == MK_READ_COUNT)
			all->reads[k].count = (uint64_t)answer_int(a, 1);
		else if ((row = page_add(&all->reads[k].rows, all->x.limit, all->x.arena)) != NULL)
			row_read(&all->x, a, 1, row);
	}
}

enum mk_store_status owners_read(struct mk_backend_conn *c, struct mk_read *reads, uint32_t n,
	struct mk_arena *a)
{
	const struct mk_value **partitions = mk_arena_alloc(a, n * sizeof *partitions);
	const uint32_t parts = sql_measure(reads->table).parts;
	struct results all = { reading_of(reads->table, a, reads->range->limit), reads, n };
	struct params p = { 0 };
	struct sql_call q;

	for (uint32_t k = 0; k < n; k++)
		partitions[k] = reads[k].key;
	call_read(&q, reads);
	generate_read(&c->gen, reads->table, &q);
	params_arrays(c, &p, reads->table, parts, partitions, n);
	params_add(&p, q.v + parts, q.n - parts);
	return trip_prepared(c, &p) ? trip_end(c, END_STREAMS, read_results, &all) : trip_refused(c);
}

/* ---- writing ------------------------------------------------------------------------------- */

static enum sql_stmt kind_of(const struct mk_write *w)
{
	if (w->op == MK_WRITE_DELETE)
		return STMT_DELETE;
	if (has_condition(w))
		return STMT_UPDATE;
	return w->expect == MK_NEW ? STMT_INSERT : STMT_UPSERT;
}

bool owners_write_suits(const struct mk_write *w, uint32_t n)
{
	const uint32_t parts = sql_measure(w->table).parts;
	bool is_spread = false, is_plain = true;

	for (uint32_t k = 0; k < n; k++) {
		is_spread = is_spread || !are_same_values(w->row, w[k].row, 0, parts);
		is_plain &= kind_of(&w[k]) == STMT_UPSERT;
	}
	/* A restore may put one row twice, which a single statement can't. */
	return is_spread && !is_plain;
}

static uint32_t run_length(const struct mk_write *w, uint32_t n)
{
	uint32_t k = 1;

	while (k < n && w[k].table == w->table && kind_of(&w[k]) == kind_of(w))
		k++;
	return k;
}

static const struct stmt *run_stmt(struct mk_backend_conn *c, const struct mk_write *w)
{
	return stmt_get(c, w->table, kind_of(w) == STMT_INSERT ? STMT_APPEND : kind_of(w), 1, 0);
}

static void send_run(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n)
{
	const struct sql_shape s = sql_measure(w->table);
	const uint32_t columns = w->op == MK_WRITE_DELETE ? s.keys : s.columns;
	const struct mk_value **rows = mk_alloc(n * sizeof *rows);
	struct params p = { 0 };

	for (uint32_t k = 0; k < n; k++)
		rows[k] = w[k].row;
	params_arrays(c, &p, w->table, columns, rows, n);
	mk_free(rows);
	if (w->op == MK_WRITE_PUT)
		params_versions(c, &p, w, n);
	trip_send(c, run_stmt(c, w), &p);
}

struct runs {
	const struct mk_write *w;
	uint32_t n, at; /* at: the run whose answer comes next */
	bool has_failed;
};

static void check_run(void *runs, unsigned index, struct answer *a)
{
	struct runs *x = runs;

	if (index == 0 || x->at == x->n)
		return;
	const uint32_t length = run_length(x->w + x->at, x->n - x->at);

	x->has_failed |= has_condition(&x->w[x->at]) && answer_count(a) != length;
	x->at += length;
}

enum mk_store_status owners_write(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n)
{
	struct runs x = { .w = w, .n = n };

	for (uint32_t k = 0; k < n; k += run_length(w + k, n - k))
		if (run_stmt(c, &w[k]) == NULL)
			return trip_refused(c);
	trip_text(c, "BEGIN", 0, NULL);
	for (uint32_t k = 0, length; k < n; k += length) {
		length = run_length(w + k, n - k);
		send_run(c, w + k, length);
	}
	const enum mk_store_status s = trip_end(c, END_OPEN, check_run, &x);

	return end_judged(c, s == MK_STORE_OK && x.has_failed ? MK_STORE_CONFLICT : s);
}
