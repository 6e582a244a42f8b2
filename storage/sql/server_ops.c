/*
 * sql/server_ops.c - the operations of meerkat/backend.h that are the same for each server
 */
#include "driver.h"

#include <stdio.h>

#define DROP_ROWS 5000 /* deleted in one transaction */
#define OWNERS 200     /* looked at in a step of op_expire */

/* A round trip of one statement. */
static enum mk_store_status call_run(struct mk_backend_conn *c, enum trip kind, const struct mk_table *t,
	const struct sql_call *q, enum trip_end end, trip_fn *fn, void *arg)
{
	if (!trip_begin(c, kind, 1) || !trip_call(c, t, q))
		return trip_refused(c);
	return trip_end(c, end, fn, arg);
}

/* ---- reading ------------------------------------------------------------------------ */

struct reading reading_of(const struct mk_table *t, struct mk_arena *a, uint32_t limit)
{
	return (struct reading){ .table = t, .arena = a, .columns = sql_measure(t).columns, .limit = limit };
}

void row_read(const struct reading *x, const struct answer *a, unsigned first, struct mk_row *out)
{
	struct mk_value *v = mk_arena_alloc(x->arena, x->columns * sizeof *v);

	for (uint32_t i = 0; i < x->columns; i++)
		v[i] = answer_value(a, first + i, x->table->columns[i].type, x->arena);
	out->v = v;
	out->n = x->columns;
	out->version = (uint64_t)answer_int(a, first + x->columns);
}

/* The row after limit only tells that there are more. */
void rows_read(void *arg, unsigned, struct answer *a)
{
	struct reading *x = arg;
	struct mk_row *row;

	while (answer_next(a) && (row = page_add(&x->rows, x->limit, x->arena)) != NULL)
		row_read(x, a, 0, row);
}

void count_read(void *arg, unsigned, struct answer *a)
{
	*(uint64_t *)arg = answer_next(a) ? (uint64_t)answer_int(a, 0) : 0;
}

void pipeline_read(void *arg, unsigned index, struct answer *a)
{
	const struct pipeline *p = arg;
	struct mk_read *r = &p->reads[index];
	struct reading x = reading_of(r->table, p->arena, r->op == MK_READ_GET ? 1 : r->range->limit);

	r->count = 0;
	if (r->op == MK_READ_COUNT)
		count_read(&r->count, 0, a);
	else
		rows_read(&x, 0, a);
	r->rows = x.rows;
}

void names_read(void *arg, unsigned, struct answer *a)
{
	struct names *x = arg;

	while (x->n < NAMES && answer_next(a))
		snprintf(x->z[x->n++], sizeof x->z[0], "%s", answer_text(a, 0));
}

enum mk_store_status op_get(struct mk_backend_conn *c, const struct mk_table *t, const struct mk_value *key,
	struct mk_arena *a, struct mk_row *out)
{
	struct reading x = reading_of(t, a, 1);
	struct sql_call q;

	call_read(&q, &(struct mk_read){ .op = MK_READ_GET, .table = t, .key = key });
	enum mk_store_status s = call_run(c, TRIP_GET, t, &q, END_READS, rows_read, &x);
	if (s != MK_STORE_OK)
		return s;
	if (x.rows.n == 0)
		return MK_STORE_NOTFOUND;
	*out = x.rows.row[0];
	return MK_STORE_OK;
}

enum mk_store_status op_query(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, struct mk_arena *a, struct mk_rows *out)
{
	struct reading x = reading_of(t, a, r->limit);
	struct sql_call q;

	call_range(&q, t, STMT_ROWS, partition, r, r->search, (int64_t)r->limit + 1);
	enum mk_store_status s = call_run(c, TRIP_QUERY, t, &q, END_STREAMS, rows_read, &x);
	if (s == MK_STORE_OK)
		*out = x.rows;
	return s;
}

enum mk_store_status op_count(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	struct sql_call q;
	uint64_t n = 0;

	call_range(&q, t, STMT_COUNT, partition, r, r->search, r->limit);
	enum mk_store_status s = call_run(c, TRIP_COUNT, t, &q, END_READS, count_read, &n);
	if (s == MK_STORE_OK)
		*out = n;
	return s;
}

enum mk_store_status op_scan(struct mk_backend_conn *c, const struct mk_table *t, struct mk_str domain,
	const struct mk_value *after, uint32_t limit, struct mk_arena *a, struct mk_rows *out)
{
	struct reading x = reading_of(t, a, limit);
	enum mk_store_status s = MK_STORE_OK;
	struct sql_call q;

	if (call_scan(&q, t, domain, after, (int64_t)limit + 1))
		s = call_run(c, TRIP_SCAN, t, &q, END_STREAMS, rows_read, &x);
	if (s == MK_STORE_OK)
		*out = x.rows;
	return s;
}

enum mk_store_status op_ping(struct mk_backend_conn *c)
{
	return trip_ask(c, "SELECT count(*) FROM meerkat_tables", NULL, NULL);
}

void op_snapshot_end(struct mk_backend_conn *c)
{
	if (trip_begin(c, TRIP_SCAN, 1)) {
		trip_plain(c, "ROLLBACK");
		c->lost = trip_end(c, END_READS, NULL, NULL) != MK_STORE_OK || c->lost;
	}
	c->is_open = false;
}

struct telling {
	void (*fn)(void *arg, const char *name);
	void *arg;
};

static void tell_tables(void *arg, unsigned, struct answer *a)
{
	const struct telling *t = arg;

	while (answer_next(a))
		t->fn(t->arg, answer_text(a, 0));
}

enum mk_store_status op_tables(struct mk_backend_conn *c, void (*fn)(void *arg, const char *name), void *arg)
{
	return trip_ask(c, "SELECT name FROM meerkat_tables", tell_tables, &(struct telling){ fn, arg });
}

/* ---- writing ------------------------------------------------------------------------ */

void write_look(void *arg, unsigned index, struct answer *a)
{
	struct writing *x = arg;
	uint32_t i = index - x->before;

	if (index < x->before || i >= x->n || answer_count(a) != 0)
		return;
	if (x->w[i].op == MK_WRITE_DELETE)
		x->is_missing = true;
	else if (has_condition(&x->w[i]) && x->failed == x->n)
		x->failed = i;
}

void written(void *arg, unsigned, struct answer *a)
{
	*(uint64_t *)arg = answer_count(a);
}

bool is_first_of_table(const struct mk_write *w, uint32_t i)
{
	if (i != 0 && w[i - 1].table == w[i].table)
		return false;
	for (uint32_t k = 0; k < i; k++)
		if (w[k].table == w[i].table)
			return false;
	return true;
}

/* A transaction per DROP_ROWS: a domain may have any number of rows. */
enum mk_store_status op_drop_domain(struct mk_backend_conn *c, const struct mk_table *t, struct mk_str domain,
	uint64_t *out)
{
	const struct sql_call q = { .kind = STMT_DROP_SOME,
		.n = 2,
		.v = { mk_text(domain), mk_int(DROP_ROWS) } };
	uint64_t n = 0, sum = 0;

	do {
		enum mk_store_status s;
		int attempt = 0;

		do {
			if (!trip_begin(c, TRIP_DROP, 1) || !trip_call(c, t, &q))
				return trip_refused(c);
			s = trip_end(c, END_WRITES, written, &n);
		} while (try_again(c, s, attempt++));
		if (s != MK_STORE_OK)
			return s;
		sum += n;
	} while (n == DROP_ROWS);
	*out = sum;
	return MK_STORE_OK;
}

/* ---- retention ---------------------------------------------------------------------- */

static void owners_read(void *arg, unsigned, struct answer *a)
{
	struct owners *x = arg;

	while (x->n < OWNERS && answer_next(a)) {
		struct mk_value *v = mk_arena_alloc(x->arena, x->parts * sizeof *v);
		for (uint32_t k = 0; k < x->parts; k++)
			v[k] = answer_value(a, k, x->table->columns[k].type, x->arena);
		x->v[x->n++] = v;
	}
}

static enum mk_store_status owners_find(struct mk_backend_conn *c, int64_t below,
	const struct mk_value *after, struct owners *x)
{
	struct sql_call q = { .kind = STMT_OWNERS, .bits = after != NULL ? 1 : 0 };

	q.v[q.n++] = mk_int(below);
	for (uint32_t i = 0; after != NULL && i < x->parts; i++)
		q.v[q.n++] = after[i];
	q.v[q.n++] = mk_int(OWNERS);
	return call_run(c, TRIP_EXPIRE, x->table, &q, END_READS, owners_read, x);
}

enum mk_store_status op_expire(struct mk_backend_conn *c, const struct mk_table *t, struct mk_expiry *e,
	struct mk_arena *a)
{
	const struct mk_value *owners[OWNERS];
	struct owners x = { .table = t, .arena = a, .parts = sql_measure(t).parts, .v = owners };
	int64_t below;
	enum mk_store_status s = parts_expire(c, t, e, a, &below);

	if (s != MK_STORE_OK)
		return s;
	e->more = false;
	/* In what is below this bound every row counts, so that the next owner is found by the index at
	 * once, and partitions above are not looked at. */
	if (below != INT64_MIN && (s = owners_find(c, below, e->after, &x)) != MK_STORE_OK)
		return s;
	uint32_t found = x.n;
	const struct mk_value *last = found > 0 ? x.v[found - 1] : NULL;
	x.n = 0;
	for (uint32_t i = 0; i < found; i++)
		if (e->wanted == NULL || e->wanted(e->arg, mk_value_str(&x.v[i][0])))
			x.v[x.n++] = x.v[i];
	if ((s = owners_expire(c, &x, e)) != MK_STORE_OK)
		return s;
	if (x.n > 0) {
		e->more = true; /* these again */
		return s;
	}
	e->more = found == OWNERS;
	e->after = e->more ? last : NULL;
	return s;
}
