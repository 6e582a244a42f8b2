/*
 * pgsql/ops.c - the operations of meerkat/backend.h
 *
 * Each is one round trip: the statements between trip_begin and trip_end are
 * one transaction. Only a batch with a condition on a version takes two, as
 * whether it may be committed is known after it ran.
 */
#include "pgsql.h"

#include <meerkat/hash.h>
#include <meerkat/memory.h>
#include <endian.h>
#include <stdio.h>
#include <sys/param.h>

#define PATIENCE   6                   /* times statement_timeout: whole partitions */
#define ARRAY_BYTES (16 << 20)         /* of the rows of one INSERT, about         */
#define ARRAY_SHARE 256                /* and at most this part of limits.memory   */
#define MANY       32                  /* rows for which it matters what a row costs */

/* ---- arrays ------------------------------------------------------------------------ */

static void bytes_u32(struct mk_buf *b, uint32_t v)
{
	v = htobe32(v);
	mk_buf_add(b, &v, sizeof v);
}

/* An array of one dimension, as the server reads it in binary. */
static void array_begin(struct mk_buf *b, uint16_t type, uint32_t n)
{
	static const uint32_t oid[] = { 0, 25, 20, 17 };       /* text, int8, bytea */

	b->n = 0;
	bytes_u32(b, 1);               /* dimensions                            */
	bytes_u32(b, 1);               /* may hold NULL                         */
	bytes_u32(b, oid[type]);
	bytes_u32(b, n);
	bytes_u32(b, 1);               /* number of the first                   */
}

static void array_add(struct mk_buf *b, const struct mk_value *v)
{
	if (v->type == MK_INT) {
		uint64_t be = htobe64((uint64_t)v->as.i);
		bytes_u32(b, sizeof be);
		mk_buf_add(b, &be, sizeof be);
	} else if (v->type != 0) {
		bytes_u32(b, (uint32_t)v->as.b.n);
		mk_buf_add(b, v->as.b.p, v->as.b.n);
	} else {
		bytes_u32(b, UINT32_MAX);
	}
}

void params_array(struct mk_backend_conn *c, struct params *p, uint16_t type, uint32_t k,
	const struct mk_value *const *rows, uint32_t n)
{
	array_begin(&c->own->column[k], type, n);
	for (uint32_t i = 0; i < n; i++)
		array_add(&c->own->column[k], &rows[i][k]);
	params_bytes(p, &c->own->column[k]);
}

void params_arrays(struct mk_backend_conn *c, struct params *p, const struct mk_table *t,
	uint32_t columns, const struct mk_value *const *rows, uint32_t n)
{
	for (uint32_t k = 0; k < columns; k++)
		params_array(c, p, t->columns[k].type, k, rows, n);
}

void params_versions(struct mk_backend_conn *c, struct params *p, const struct mk_write *w, uint32_t n)
{
	struct mk_buf *array = &c->own->column[p->n];

	array_begin(array, MK_INT, n);
	for (uint32_t i = 0; i < n; i++) {
		struct mk_value version = mk_int(has_condition(&w[i]) ? (int64_t)w[i].expect : mk_uid());

		array_add(array, &version);
	}
	params_bytes(p, array);
}

/* ---- reading --------------------------------------------------------------------- */

struct many { struct reading x; struct mk_row *out; };

static void many_read(void *arg, unsigned, struct answer *a)
{
	struct many *m = arg;

	while (answer_next(a)) {
		int64_t number = answer_int(a, 0);
		if (number >= 1 && number <= m->x.limit)
			row_read(&m->x, a, 1, &m->out[number - 1]);
	}
}

enum mk_store_status op_get_many(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *const *keys, uint32_t n, struct mk_arena *a, struct mk_row *out)
{
	struct sql_shape s = sql_measure(t);
	struct many m = { reading_of(t, a, n), out };
	struct params p = { 0 };
	const struct stmt *stmt;

	memset(out, 0, n * sizeof *out);
	if (!trip_begin(c, TRIP_GET, 1) || (stmt = stmt_get(c, t, STMT_MANY, 0, 0)) == NULL)
		return trip_refused(c);
	params_arrays(c, &p, t, s.keys, keys, n);
	trip_send(c, stmt, &p);
	return trip_end(c, END_READS, many_read, &m);
}

enum mk_store_status op_read_many(struct mk_backend_conn *c, struct mk_read *reads, uint32_t n,
	struct mk_arena *a)
{
	struct sql_call q;

	if (!trip_begin(c, TRIP_QUERY, 1))
		return trip_refused(c);
	if (union_suits(reads, n))
		return union_read(c, reads, n, a);
	if (owners_read_suits(reads, n))
		return owners_read(c, reads, n, a);
	/* Preparing is a round trip of its own, so it comes before the first statement is sent. */
	for (uint32_t k = 0; k < n; k++) {
		call_read(&q, &reads[k]);
		if (stmt_get(c, reads[k].table, q.kind, q.bits, q.columns) == NULL)
			return trip_refused(c);
	}
	for (uint32_t k = 0; k < n; k++) {
		call_read(&q, &reads[k]);
		(void)trip_call(c, reads[k].table, &q);
	}
	return trip_end(c, END_READS, pipeline_read, &(struct pipeline){ reads, a });
}

enum mk_store_status op_scan_where(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, const struct mk_row_filter *f, const struct mk_value *after, uint32_t limit,
	struct mk_arena *a, struct mk_rows *out)
{
	struct reading x = reading_of(t, a, limit);
	const struct mk_value value = mk_text(f->equals);
	struct params p = { 0 };
	struct sql_call q;

	if (!call_scan(&q, t, domain, after, (int64_t)limit + 1) || !filter_index_ensure(c, t, f))
		return MK_STORE_NOTFOUND;
	if (!trip_begin(c, TRIP_SCAN, 1))
		return trip_refused(c);
	if (f->contains == NULL)
		params_add(&p, &value, 1);
	params_add(&p, q.v, q.n);
	sql_begin(&c->gen, &pgsql_dialect);
	sql_scan_where(&c->gen, t, f, true, domain.n != 0, after != NULL);
	trip_generated(c, &p);
	enum mk_store_status status = trip_end(c, END_STREAMS, rows_read, &x);
	if (status == MK_STORE_OK)
		*out = x.rows;
	return status;
}

/* ---- writing ---------------------------------------------------------------------- */

static const struct stmt *stmt_of(struct mk_backend_conn *c, const struct mk_write *w)
{
	return stmt_get(c, w->table, w->op == MK_WRITE_DELETE ? STMT_DELETE :
		has_condition(w) ? STMT_UPDATE : w->expect == MK_NEW ? STMT_INSERT : STMT_UPSERT,
		0, 0);
}

static void write_send(struct mk_backend_conn *c, const struct mk_write *w)
{
	struct sql_call q;

	call_write(&q, w);
	(void)trip_call(c, w->table, &q);      /* is prepared                   */
}

static enum mk_store_status end_open(struct mk_backend_conn *c, const char *how,
	enum trip_end end)
{
	c->sent = 0;
	trip_text(c, how, 0, NULL);
	return trip_end(c, end, NULL, NULL);
}

enum mk_store_status end_judged(struct mk_backend_conn *c, enum mk_store_status s)
{
	if (c->lost)
		return s;
	const bool again = c->again;
	enum mk_store_status e = s == MK_STORE_OK ? end_open(c, "COMMIT", END_COMMITS)
		: end_open(c, "ROLLBACK", END_READS);

	c->again = c->again || again;
	return e != MK_STORE_OK ? e : s;
}

static enum mk_store_status write_once(struct mk_backend_conn *c, const struct mk_write *w,
	uint32_t n, uint32_t *failed_out)
{
	struct writing x = { .w = w, .n = n, .failed = n };
	bool judged = false;           /* to be looked at before it is committed */

	if (!trip_begin(c, TRIP_WRITE, 1))
		return trip_refused(c);
	if (owners_write_suits(w, n)) {
		const enum mk_store_status s = owners_write(c, w, n);

		/* Only single statements tell which write has failed. */
		if (s != MK_STORE_CONFLICT)
			return s;
		if (!trip_begin(c, TRIP_WRITE, 1))
			return trip_refused(c);
	}
	for (uint32_t i = 0; i < n; i++) {
		if (stmt_of(c, &w[i]) == NULL)
			return trip_refused(c);
		judged = judged || (n > 1 && has_condition(&w[i]));
	}
	if (judged) {
		trip_text(c, "BEGIN", 0, NULL);
		x.before = 1;
	}
	for (uint32_t i = 0; i < n; i++)
		write_send(c, &w[i]);
	enum mk_store_status s = trip_end(c, judged ? END_OPEN : END_WRITES, write_look, &x);
	if (s == MK_STORE_CONFLICT)
		*failed_out = c->failed - x.before;
	if (s == MK_STORE_OK && x.failed < n) {
		*failed_out = x.failed;
		s = MK_STORE_CONFLICT;
	}
	if (judged)
		s = end_judged(c, s);
	if (s != MK_STORE_OK)
		return s;
	return n == 1 && x.is_missing ? MK_STORE_NOTFOUND : MK_STORE_OK;
}

enum mk_store_status op_write(struct mk_backend_conn *c, const struct mk_write *w,
	uint32_t n, uint32_t *failed_out)
{
	enum mk_store_status s;
	int attempt = 0;

	do
		s = write_once(c, w, n, failed_out);
	while (try_again(c, s, attempt++) || (attempt < ATTEMPTS && parts_missed(c, s, w, n)));
	return s;
}

/* ---- write-behind ------------------------------------------------------------------
 *
 * ON CONFLICT makes the server look for each key first and write each row twice to
 * its log: two thirds more CPU than a plain INSERT. Only what is replayed, or
 * repeated after an uncertain end, is there already: so a connection begins with ON
 * CONFLICT, and writes many rows of a table plainly after CAREFUL appends. If one of
 * them is there the transaction is run again with ON CONFLICT, and all begins anew.
 */

size_t row_bytes(const struct mk_write *w, uint32_t columns)
{
	size_t n = 0;

	for (uint32_t i = 0; i < columns; i++)
		n += mk_value_str(&w->row[i]).n + 12;
	return n;
}

/* Sends rows from *at on that are of t, as many as one statement should hold;
 * *at becomes the first that is left. */
static void append_send(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_write *w, uint32_t n, uint32_t *at)
{
	struct sql_shape s = sql_measure(t);
	struct params p = { 0 };
	uint32_t end = *at, rows = 0;
	/* Each writer has the statement twice, and libpq never shrinks its copy. Rows that share a text in
	 * the queue don't share it here. */
	const size_t most = (size_t)MIN(ARRAY_BYTES, mk_memory_limit() / ARRAY_SHARE);

	for (size_t bytes = 0; end < n && bytes < most; end++)
		if (w[end].table == t) {
			bytes += row_bytes(&w[end], s.columns);
			rows++;
		}
	for (uint32_t k = 0; k <= s.columns; k++)
		array_begin(&c->own->column[k], k < s.columns ? t->columns[k].type : MK_INT, rows);
	for (uint32_t i = *at; i < end; i++) {
		if (w[i].table != t)
			continue;
		struct mk_value version = mk_int(mk_uid());
		for (uint32_t k = 0; k < s.columns; k++)
			array_add(&c->own->column[k], &w[i].row[k]);
		array_add(&c->own->column[s.columns], &version);
	}
	for (uint32_t k = 0; k <= s.columns; k++)
		params_bytes(&p, &c->own->column[k]);
	struct stmt *any = stmt_get(c, t, STMT_APPEND, 0, 0);
	if (rows > 0)
		trip_send(c, any->careful != 0 || rows < MANY ? any :
			stmt_get(c, t, STMT_APPEND, 1, 0), &p);
	any->end = c->sent;
	any->careful -= any->careful != 0;
	*at = end;
}

static enum mk_store_status append_once(struct mk_backend_conn *c, const struct mk_write *w,
	uint32_t n)
{
	if (!trip_begin(c, TRIP_APPEND, 1))
		return trip_refused(c);
	for (uint32_t i = 0; i < n; i++)
		if ((i == 0 || w[i].table != w[i - 1].table) &&
		    (stmt_get(c, w[i].table, STMT_APPEND, 0, 0) == NULL ||
		     stmt_get(c, w[i].table, STMT_APPEND, 1, 0) == NULL))
			return trip_refused(c);
	for (uint32_t i = 0; i < n; i++)
		if (is_first_of_table(w, i))
			for (uint32_t at = i; at < n; )
				append_send(c, w[i].table, w, n, &at);
	return trip_end(c, END_WRITES, NULL, NULL);
}

/* The table of the statement that met a conflict is to be written with ON CONFLICT for
 * a while. False: it was already. */
static bool be_careful(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n)
{
	for (uint32_t i = 0; i < n; i++) {
		if (!is_first_of_table(w, i))
			continue;
		struct stmt *s = stmt_get(c, w[i].table, STMT_APPEND, 0, 0);
		if (s != NULL && s->end > c->failed) {
			bool was = s->careful != 0;
			s->careful = CAREFUL;
			return !was;
		}
	}
	return false;
}

enum mk_store_status op_append(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n)
{
	enum mk_store_status s;
	int attempt = 0;

	parts_renew(c);
	do
		s = append_once(c, w, n);
	while ((s == MK_STORE_CONFLICT && be_careful(c, w, n)) || try_again(c, s, attempt++) ||
	       (attempt < ATTEMPTS && parts_missed(c, s, w, n)));
	for (size_t i = 0; i < sizeof c->own->column / sizeof *c->own->column; i++)
		if (c->own->column[i].cap > ARRAY_BYTES / 16)
			mk_buf_free(&c->own->column[i]);
	return s;
}

/* ---- ranges ------------------------------------------------------------------------ */

/* More time for the transaction: it may be about a million rows. */
static void be_patient(struct mk_backend_conn *c)
{
	char ms[24];
	const char *v[] = { ms };

	snprintf(ms, sizeof ms, "%lld", (long long)(c->db->statement_timeout * PATIENCE));
	trip_text(c, "SELECT set_config('statement_timeout', $1, true)", 1, v);
}

static enum mk_store_status erase_once(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	struct sql_call q;
	uint64_t n = 0;

	call_range(&q, t, STMT_ERASE, partition, r, r->search, r->limit);
	if (!trip_begin(c, TRIP_ERASE, r->limit == 0 ? PATIENCE : 1) ||
	    stmt_get(c, t, q.kind, q.bits, q.columns) == NULL)
		return trip_refused(c);
	if (r->limit == 0)
		be_patient(c);
	(void)trip_call(c, t, &q);
	enum mk_store_status status = trip_end(c, END_WRITES, written, &n);
	if (status == MK_STORE_OK)
		*out = n;
	return status;
}

enum mk_store_status op_delete_range(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	enum mk_store_status s;
	int attempt = 0;

	do
		s = erase_once(c, t, partition, r, out);
	while (try_again(c, s, attempt++));
	return s;
}

/* ---- sums --------------------------------------------------------------------------- */

static enum mk_store_status add_once(struct mk_backend_conn *c, const struct mk_table *t,
	const struct sql_call *q, uint64_t *sum)
{
	if (!trip_begin(c, TRIP_ADD, 1) || !trip_call(c, t, q))
		return trip_refused(c);
	return trip_end(c, END_WRITES, count_read, sum);
}

enum mk_store_status op_add(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key, uint32_t column, int64_t n, int64_t *out)
{
	uint64_t sum = 0;
	enum mk_store_status status;
	struct sql_call q;
	int attempt = 0;

	call_sum(&q, t, key, column, n);
	const struct mk_write w = { .op = MK_WRITE_PUT, .table = t, .row = q.v };
	do
		status = add_once(c, t, &q, &sum);
	while (try_again(c, status, attempt++) ||
	       (attempt < ATTEMPTS && parts_missed(c, status, &w, 1)));
	if (status == MK_STORE_OK)
		*out = (int64_t)sum;
	return status;
}

/* ---- a moment that stays ----------------------------------------------------------- */

enum mk_store_status op_snapshot_begin(struct mk_backend_conn *c)
{
	if (!trip_begin(c, TRIP_SCAN, 1))
		return trip_refused(c);
	trip_snapshot(c);
	/* The first query fixes the moment. Between two pages much may have to be written. */
	trip_text(c, "SELECT set_config('idle_in_transaction_session_timeout', '0', true)", 0, NULL);
	enum mk_store_status s = trip_end(c, END_OPEN, NULL, NULL);
	c->is_open = s == MK_STORE_OK;
	/* After a refusal the transaction would stay open. */
	c->lost = c->lost || s != MK_STORE_OK;
	return s;
}
