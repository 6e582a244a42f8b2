/*
 * mysql/ops.c - the operations of meerkat/backend.h
 *
 * Each is one transaction in one round trip. A batch with a version condition and a take need two,
 * because they must inspect an answer. An operation that is too long for one text needs more.
 */
#include "inner.h"

#include <stdio.h>

#define PATIENCE   6                   /* times statement_timeout: whole partitions */
#define DROP_ROWS  5000                /* deleted in one transaction               */

/* ---- reading --------------------------------------------------------------------- */

struct reading {
	const struct mk_table *table;
	struct mk_arena *arena;
	uint32_t columns, limit;
	unsigned at;                   /* the statement that reads              */
	unsigned field;                /* of the row, with the count            */
	struct mk_rows rows;
	uint64_t count;
};

static struct reading reading_of(const struct mk_table *t, struct mk_arena *a, uint32_t limit)
{
	return (struct reading){ .table = t, .arena = a, .columns = sql_measure(t).columns,
		.limit = limit };
}

static void row_read(const struct reading *x, MYSQL_RES *rows, MYSQL_ROW row, struct mk_row *out)
{
	struct mk_value *v = mk_arena_alloc(x->arena, x->columns * sizeof *v);
	const unsigned long *length = mysql_fetch_lengths(rows);

	for (uint32_t i = 0; i < x->columns; i++)
		v[i] = row_value(row, length, i, x->table->columns[i].type, x->arena);
	out->v = v;
	out->n = x->columns;
	out->version = (uint64_t)row_int(row, x->columns);
}

/* The row after limit only tells that there are more. */
static void rows_read(void *arg, unsigned index, const struct answer *a)
{
	struct reading *x = arg;
	struct mk_row *out;
	MYSQL_ROW row;

	if (index != x->at || a->rows == NULL)
		return;
	while ((row = mysql_fetch_row(a->rows)) != NULL)
		if ((out = page_add(&x->rows, x->limit, x->arena)) != NULL)
			row_read(x, a->rows, row, out);
}

enum mk_store_status op_get(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key, struct mk_arena *a, struct mk_row *out)
{
	struct reading x = reading_of(t, a, 1);

	if (!trip_begin(c, TRIP_GET, 1))
		return MK_STORE_RETRY;
	trip_next(c, key);
	sql_get(&c->gen, t);
	enum mk_store_status status = trip_end(c, END_READS, rows_read, &x);
	if (status != MK_STORE_OK)
		return status;
	if (x.rows.n == 0)
		return MK_STORE_NOTFOUND;
	*out = x.rows.row[0];
	return MK_STORE_OK;
}

struct many {
	struct reading x;
	const struct mk_value *const *keys;
	struct mk_row *out;
	uint32_t parts, *first;        /* first: key of each statement, and n   */
};

/* Finds id among ascending keys by binary search. */
static uint32_t place_of(const struct many *m, uint32_t from, uint32_t end, int64_t id)
{
	while (end - from > 1) {
		uint32_t half = from + (end - from) / 2;
		if (m->keys[half][m->parts].as.i <= id)
			from = half;
		else
			end = half;
	}
	return from;
}

static void many_read(void *arg, unsigned index, const struct answer *a)
{
	struct many *m = arg;
	uint32_t from = m->first[index], end = m->first[index + 1];
	MYSQL_ROW row;

	while (a->rows != NULL && (row = mysql_fetch_row(a->rows)) != NULL)
		row_read(&m->x, a->rows, row, &m->out[end - from == 1 ? from :
			place_of(m, from, end, row_int(row, m->parts))]);
}

/* A statement for each run of neighbours. */
enum mk_store_status op_get_many(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *const *keys, uint32_t n, struct mk_arena *a, struct mk_row *out)
{
	struct sql_shape s = sql_measure(t);
	struct many m = { .x = reading_of(t, a, n), .keys = keys, .out = out, .parts = s.parts,
		.first = mk_arena_alloc(a, (n + 1) * sizeof *m.first) };
	uint32_t statements = 0;

	memset(out, 0, n * sizeof *out);
	if (n == 0)
		return MK_STORE_OK;
	if (!trip_begin(c, TRIP_GET, 1))
		return MK_STORE_RETRY;
	for (uint32_t i = 0, run; i < n; i += run) {
		run = run_of(&s, keys + i, n - i);
		m.first[statements++] = i;
		trip_next(c, keys[i]);
		if (run == 1) {
			sql_get(&c->gen, t);
			continue;
		}
		sql_get_many(&c->gen, t);
		for (uint32_t k = 0; k < run; k++) {
			sql_add(&c->gen, k == 0 ? "" : ",");
			c->gen.d->value(&c->gen, &keys[i + k][s.parts]);
		}
		sql_add(&c->gen, ")");
	}
	m.first[statements] = n;
	return trip_end(c, END_READS, many_read, &m);
}

enum mk_store_status op_query(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, struct mk_arena *a,
	struct mk_rows *out)
{
	struct reading x = reading_of(t, a, r->limit);
	enum mk_store_status status = MK_STORE_RETRY;
	struct sql_call q;

	call_range(&q, t, STMT_ROWS, partition, r, r->search, (int64_t)r->limit + 1);
	if (trip_begin(c, TRIP_QUERY, 1)) {
		trip_call(c, t, &q);
		status = trip_end(c, END_READS, rows_read, &x);
	}
	if (status == MK_STORE_OK)
		*out = x.rows;
	return status;
}

static void count_read(void *arg, unsigned index, const struct answer *a)
{
	struct reading *x = arg;
	MYSQL_ROW row;

	if (index == x->at && a->rows != NULL && (row = mysql_fetch_row(a->rows)) != NULL)
		x->count = (uint64_t)row_int(row, x->field);
}

enum mk_store_status op_count(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	enum mk_store_status status = MK_STORE_RETRY;
	struct reading x = { 0 };
	struct sql_call q;

	call_range(&q, t, STMT_COUNT, partition, r, r->search, r->limit);
	if (trip_begin(c, TRIP_COUNT, 1)) {
		trip_call(c, t, &q);
		status = trip_end(c, END_READS, count_read, &x);
	}
	if (status == MK_STORE_OK)
		*out = x.count;
	return status;
}

struct pipeline { struct mk_read *reads; struct mk_arena *arena; };

static void pipeline_read(void *arg, unsigned index, const struct answer *a)
{
	const struct pipeline *p = arg;
	struct mk_read *r = &p->reads[index];
	struct reading x = reading_of(r->table, p->arena, r->op == MK_READ_GET ? 1 : r->range->limit);

	(r->op == MK_READ_COUNT ? count_read : rows_read)(&x, 0, a);
	r->rows = x.rows;
	r->count = x.count;
}

enum mk_store_status op_read_many(struct mk_backend_conn *c, struct mk_read *reads, uint32_t n,
	struct mk_arena *a)
{
	struct sql_call q;

	if (!trip_begin(c, TRIP_QUERY, 1))
		return MK_STORE_RETRY;
	for (uint32_t k = 0; k < n; k++) {
		call_read(&q, &reads[k]);
		trip_call(c, reads[k].table, &q);
	}
	return trip_end(c, END_READS, pipeline_read, &(struct pipeline){ reads, a });
}

enum mk_store_status op_scan(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, const struct mk_value *after, uint32_t limit, struct mk_arena *a,
	struct mk_rows *out)
{
	struct reading x = reading_of(t, a, limit);
	struct sql_call q;

	if (!call_scan(&q, t, domain, after, (int64_t)limit + 1)) {
		*out = (struct mk_rows){ 0 };
		return MK_STORE_OK;
	}
	if (!trip_begin(c, TRIP_SCAN, 1))
		return MK_STORE_RETRY;
	trip_call(c, t, &q);
	enum mk_store_status status = trip_end(c, END_READS, rows_read, &x);
	if (status == MK_STORE_OK)
		*out = x.rows;
	return status;
}

enum mk_store_status op_ping(struct mk_backend_conn *c)
{
	if (!trip_begin(c, TRIP_OTHER, 1))
		return MK_STORE_RETRY;
	trip_text(c, "SELECT COUNT(*) FROM meerkat_tables", NULL);
	return trip_end(c, END_READS, NULL, NULL);
}

/* ---- writing ---------------------------------------------------------------------- */

/* The results of a batch. */
struct writing {
	const struct mk_write *w;
	uint32_t n, failed;            /* failed: n, or the one whose condition
	                                * didn't hold                           */
	unsigned before;               /* statements in front of it             */
	bool is_missing;               /* a delete found nothing                */
};

static void write_look(void *arg, unsigned index, const struct answer *a)
{
	struct writing *x = arg;
	uint32_t i = index - x->before;

	if (index < x->before || i >= x->n || a->count != 0)
		return;
	if (x->w[i].op == MK_WRITE_DELETE)
		x->is_missing = true;
	else if (has_condition(&x->w[i]) && x->failed == x->n)
		x->failed = i;
}

/* Sends all writes, but not the COMMIT of a batch (n > 1) whose results must be checked first. */
static enum mk_store_status write_send(struct mk_backend_conn *c, struct writing *x, bool judged)
{
	struct sql_call q;

	if (x->n > 1) {
		trip_open(c);
		x->before = 1;
	}
	for (uint32_t i = 0; i < x->n; i++) {
		call_write(&q, &x->w[i]);
		trip_call(c, x->w[i].table, &q);
		if (i + 1 == x->n || !trip_is_long(c))
			continue;
		enum mk_store_status s = trip_end(c, END_OPEN, write_look, x);
		if (s != MK_STORE_OK)
			return s;
	}
	return trip_end(c, x->n == 1 ? END_WRITES : judged ? END_OPEN : END_COMMITS, write_look, x);
}

static enum mk_store_status write_once(struct mk_backend_conn *c, const struct mk_write *w,
	uint32_t n, uint32_t *failed_out)
{
	struct writing x = { .w = w, .n = n, .failed = n };
	bool judged = false;

	if (!trip_begin(c, TRIP_WRITE, 1))
		return trip_refused(c);
	for (uint32_t i = 0; n > 1 && i < n; i++)
		judged = judged || has_condition(&w[i]);
	enum mk_store_status s = write_send(c, &x, judged);
	if (s == MK_STORE_CONFLICT)
		*failed_out = c->failed - x.before;
	if (s != MK_STORE_OK)
		return s;
	if (x.failed < n) {
		trip_undo(c);
		*failed_out = x.failed;
		return MK_STORE_CONFLICT;
	}
	if (judged)
		return trip_end(c, END_COMMITS, NULL, NULL);
	return n == 1 && x.is_missing ? MK_STORE_NOTFOUND : MK_STORE_OK;
}

bool try_again(struct mk_backend_conn *c, enum mk_store_status s, int attempt)
{
	if (s != MK_STORE_RETRY || !c->again || c->lost || attempt + 1 >= ATTEMPTS)
		return false;
	trip_pause(c->db->inst, attempt);
	return true;
}

enum mk_store_status op_write(struct mk_backend_conn *c, const struct mk_write *w,
	uint32_t n, uint32_t *failed_out)
{
	enum mk_store_status s;
	int attempt = 0;

	do
		s = write_once(c, w, n, failed_out);
	while (try_again(c, s, attempt++));
	return s;
}

/* ---- write-behind ------------------------------------------------------------------ */

/* Whether a row before i is of the same table. */
static bool was_seen(const struct mk_write *w, uint32_t i)
{
	for (uint32_t k = 0; k < i; k++)
		if (w[k].table == w[i].table)
			return true;
	return false;
}

/* Appends all rows that have the same table as the first, in as few statements as possible. */
static enum mk_store_status append_table(struct mk_backend_conn *c, const struct mk_write *w,
	uint32_t n)
{
	const struct mk_table *t = w->table;
	uint32_t columns = sql_measure(t).columns;
	enum mk_store_status s = MK_STORE_OK;
	struct mk_value row[33];
	bool is_begun = false;

	for (uint32_t i = 0; s == MK_STORE_OK && i < n; i++) {
		if (w[i].table != t)
			continue;
		memcpy(row, w[i].row, columns * sizeof *row);
		row[columns] = mk_int(mk_uid());
		if (is_begun) {
			sql_add(&c->gen, ",");
			c->gen.values = row;
			c->gen.params = 0;
		} else {
			trip_next(c, row);
			sql_append(&c->gen, t, false);
		}
		sql_row(&c->gen, t);
		is_begun = !trip_is_long(c);
		if (!is_begun) {
			sql_add(&c->gen, mysql_dialect.append_tail);
			s = trip_end(c, END_OPEN, NULL, NULL);
		}
	}
	if (is_begun)
		sql_add(&c->gen, mysql_dialect.append_tail);
	return s;
}

static enum mk_store_status append_once(struct mk_backend_conn *c, const struct mk_write *w,
	uint32_t n)
{
	if (!trip_begin(c, TRIP_APPEND, 1))
		return trip_refused(c);
	trip_open(c);
	for (uint32_t i = 0; i < n; i++) {
		if (i != 0 && (w[i].table == w[i - 1].table || was_seen(w, i)))
			continue;
		enum mk_store_status s = append_table(c, w + i, n - i);
		if (s != MK_STORE_OK)
			return s;
	}
	return trip_end(c, END_COMMITS, NULL, NULL);
}

enum mk_store_status op_append(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n)
{
	enum mk_store_status s;
	int attempt = 0;

	parts_renew(c);
	do
		s = append_once(c, w, n);
	while (try_again(c, s, attempt++));
	return s;
}

/* ---- ranges ------------------------------------------------------------------------ */

static void written(void *arg, unsigned index, const struct answer *a)
{
	(void)index;
	*(uint64_t *)arg += a->count;
}

enum mk_store_status op_delete_range(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	enum mk_store_status s;
	struct sql_call q;
	int attempt = 0;
	uint64_t n;

	call_range(&q, t, STMT_ERASE, partition, r, r->search, r->limit);
	do {
		n = 0;
		/* Without a limit, this may delete a million rows. */
		if (!trip_begin(c, TRIP_ERASE, r->limit == 0 ? PATIENCE : 1))
			return trip_refused(c);
		trip_call(c, t, &q);
		if (r->limit == 0) {
			sql_add(&c->gen, " AND ");
			trip_add_deadline(c);
		}
		s = trip_end(c, END_WRITES, written, &n);
	} while (try_again(c, s, attempt++));
	if (s == MK_STORE_OK)
		*out = n;
	return s;
}

/* A transaction per DROP_ROWS: a domain may have any number of rows. */
enum mk_store_status op_drop_domain(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, uint64_t *out)
{
	const struct mk_value v[] = { mk_text(domain), mk_int(DROP_ROWS) };
	uint64_t n, sum = 0;
	int attempt = 0;

	do {
		n = 0;
		if (!trip_begin(c, TRIP_DROP, 1))
			return trip_refused(c);
		trip_next(c, v);
		sql_drop_some(&c->gen, t);
		enum mk_store_status s = trip_end(c, END_WRITES, written, &n);
		if (s != MK_STORE_OK) {
			n = DROP_ROWS;
			if (try_again(c, s, attempt++))
				continue;
			return s;
		}
		attempt = 0;
		sum += n;
	} while (n == DROP_ROWS);
	*out = sum;
	return MK_STORE_OK;
}

/* ---- sums --------------------------------------------------------------------------- */

enum mk_store_status op_add(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key, uint32_t column, int64_t n, int64_t *out)
{
	struct reading x = { .at = 2, .field = column };
	enum mk_store_status status;
	struct sql_call q;
	int attempt = 0;

	call_sum(&q, t, key, column, n);
	do {
		if (!trip_begin(c, TRIP_ADD, 1))
			return trip_refused(c);
		trip_open(c);
		trip_call(c, t, &q);
		/* Nobody else changes the row before the COMMIT. */
		trip_next(c, key);
		sql_get(&c->gen, t);
		status = trip_end(c, END_COMMITS, count_read, &x);
	} while (try_again(c, status, attempt++));
	if (status == MK_STORE_OK)
		*out = (int64_t)x.count;
	return status;
}

/* ---- a moment that stays ----------------------------------------------------------- */

enum mk_store_status op_snapshot_begin(struct mk_backend_conn *c)
{
	if (!trip_begin(c, TRIP_SCAN, 1))
		return MK_STORE_RETRY;
	trip_text(c, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", NULL);
	trip_text(c, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY", NULL);
	enum mk_store_status s = trip_end(c, END_OPEN, NULL, NULL);
	c->is_open = s == MK_STORE_OK;
	/* After a refusal the transaction might stay open. */
	c->lost = c->lost || s != MK_STORE_OK;
	return s;
}

void op_snapshot_end(struct mk_backend_conn *c)
{
	if (trip_begin(c, TRIP_SCAN, 1)) {
		trip_text(c, "ROLLBACK", NULL);
		c->lost = trip_end(c, END_READS, NULL, NULL) != MK_STORE_OK || c->lost;
	}
	c->is_open = false;
}

struct telling { void (*fn)(void *arg, const char *name); void *arg; };

static void tell_tables(void *arg, unsigned index, const struct answer *a)
{
	const struct telling *t = arg;
	MYSQL_ROW row;

	(void)index;
	while (a->rows != NULL && (row = mysql_fetch_row(a->rows)) != NULL)
		t->fn(t->arg, row[0]);
}

enum mk_store_status op_tables(struct mk_backend_conn *c, void (*fn)(void *arg, const char *name),
	void *arg)
{
	struct telling t = { fn, arg };

	if (!trip_begin(c, TRIP_OTHER, 1))
		return MK_STORE_RETRY;
	trip_text(c, "SELECT name FROM meerkat_tables", NULL);
	return trip_end(c, END_READS, tell_tables, &t);
}
