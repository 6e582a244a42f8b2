/*
 * pgsql/owners.c - the same read or write for many partitions or rows as one statement
 *
 * What differs among them is sent as arrays. A statement for each would cost more than its row does.
 */
#include "pgsql.h"

#include <meerkat/hash.h>
#include <stdlib.h>

#define ARRAYS_MAX 32         /* of a read */
#define ROWS_PER_RUN 4        /* on average, for arrays to pay */
#define RUNS_BYTES (2u << 20) /* a connection keeps the arrays' memory */

/* ---- reading ------------------------------------------------------------------------------- */

static bool is_same_value(const struct mk_value *a, const struct mk_value *b)
{
	return a->type == b->type &&
		(a->type == MK_INT ? a->as.i == b->as.i : mk_str_eq(mk_value_str(a), mk_value_str(b)));
}

/* A bit for each value that differs among the reads. 0: they can't be one statement. */
static uint32_t differences(const struct mk_read *reads, uint32_t n)
{
	struct sql_call first, q;
	uint32_t bits = 0;

	if (reads->op == MK_READ_GET)
		return 0;
	call_read(&first, reads);
	for (const struct mk_read *r = reads + 1; r < reads + n; r++) {
		if (r->table != reads->table || first.n > ARRAYS_MAX)
			return 0;
		call_read(&q, r);
		if (q.kind != first.kind || q.bits != first.bits || q.columns != first.columns ||
			r->range->limit != reads->range->limit)
			return 0;
		for (uint32_t k = 0; k < q.n; k++)
			bits |= (uint32_t)!is_same_value(&q.v[k], &first.v[k]) << k;
	}
	return bits;
}

bool owners_read_suits(const struct mk_read *reads, uint32_t n)
{
	return differences(reads, n) != 0;
}

static bool is_array(uint32_t arrays, uint32_t k)
{
	return (arrays >> k & 1) != 0;
}

/* A generator in which some parameters are columns of the arrays. */
struct lateral {
	struct sql_gen gen; /* first */
	uint32_t arrays;
};

static void lateral_param(struct sql_gen *g, const struct mk_value *)
{
	const uint32_t arrays = ((const struct lateral *)g)->arrays;

	mk_buf_printf(&g->text, is_array(arrays, g->params - 1) ? "_asked._%u" : "$%u", g->params);
}

static void generate_read(struct sql_gen *g, const struct mk_table *t, const struct sql_call *q,
	uint32_t arrays)
{
	struct lateral inner = { .gen.values = q->v, .arrays = arrays };
	struct sql_dialect dialect = pgsql_dialect;
	const char *comma = "";

	dialect.value = lateral_param;
	sql_begin(&inner.gen, &dialect);
	sql_stmt(&inner.gen, t, q->kind, q->bits, q->columns);
	sql_begin(g, &pgsql_dialect);
	/* The subqueries hide the arrays' length, so that the prepared plan is used. */
	sql_add(g, "SELECT _number, _found.* FROM unnest(");
	for (uint32_t k = 0; k < q->n; k++)
		if (is_array(arrays, k)) {
			mk_buf_printf(&g->text, "%s(SELECT $%u::%s)", comma, k + 1,
				dialect.array_type[q->v[k].type]);
			comma = ", ";
		}
	sql_add(g, ") WITH ORDINALITY AS _asked (");
	for (uint32_t k = 0; k < q->n; k++)
		if (is_array(arrays, k))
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
	const struct mk_value **values = mk_alloc(n * sizeof *values);
	const uint32_t arrays = differences(reads, n);
	struct results all = { reading_of(reads->table, a, reads->range->limit), reads, n };
	struct params p = { 0 };
	struct sql_call q;

	call_read(&q, reads);
	struct mk_value *copies = mk_alloc((size_t)n * q.n * sizeof *copies);

	for (uint32_t k = 0; k < n; k++) {
		call_read(&q, &reads[k]);
		values[k] = memcpy(copies + (size_t)k * q.n, q.v, q.n * sizeof *copies);
	}
	for (uint32_t k = 0; k < q.n; k++)
		if (is_array(arrays, k))
			params_array(c, &p, q.v[k].type, k, values, n);
		else
			params_add(&p, &q.v[k], 1);
	mk_free(copies);
	mk_free(values);
	generate_read(&c->gen, reads->table, &q, arrays);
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

static uint32_t run_length(const struct mk_write *w, uint32_t n)
{
	uint32_t k = 1;

	while (k < n && w[k].table == w->table && kind_of(&w[k]) == kind_of(w))
		k++;
	return k;
}

static int compare_hashes(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(uint64_t));
}

/* One statement can't put a row twice. */
static bool may_repeat_key(const struct mk_write *w, uint32_t n)
{
	const uint32_t keys = sql_measure(w->table).keys;
	uint64_t *hashes = mk_alloc(n * sizeof *hashes);
	uint32_t k = 1;

	for (uint32_t x = 0; x < n; x++)
		for (const struct mk_value *v = w[x].row; v < w[x].row + keys; v++)
			hashes[x] = hashes[x] * UINT64_C(0x9e3779b97f4a7c15) +
				(v->type == MK_INT ? (uint64_t)v->as.i : mk_hash_str(mk_value_str(v)));
	qsort(hashes, n, sizeof *hashes, compare_hashes);
	while (k < n && hashes[k] != hashes[k - 1])
		k++;
	mk_free(hashes);
	return k < n;
}

bool owners_write_suits(const struct mk_write *w, uint32_t n)
{
	uint32_t runs = 0;
	size_t bytes = 0;

	if (n < 2 * ROWS_PER_RUN)
		return false;
	for (uint32_t k = 0, length; k < n; k += length, runs++) {
		const struct sql_shape s = sql_measure(w[k].table);

		length = run_length(w + k, n - k);
		if (kind_of(&w[k]) == STMT_UPSERT && may_repeat_key(w + k, length))
			return false;
		for (uint32_t x = k; x < k + length; x++)
			bytes += row_bytes(&w[x], w[x].op == MK_WRITE_PUT ? s.columns : s.keys);
	}
	return bytes <= RUNS_BYTES && runs * ROWS_PER_RUN <= n;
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
