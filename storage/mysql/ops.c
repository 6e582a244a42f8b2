/*
 * mysql/ops.c - the operations of meerkat/backend.h
 *
 * Each is one transaction in one round trip. A batch with a version condition and a take need two,
 * because they must inspect an answer. An operation that is too long for one text needs more.
 */
#include "inner.h"

#include <stdio.h>

#define PATIENCE   6                   /* times statement_timeout: whole partitions */

/* ---- reading --------------------------------------------------------------------- */

#define KEYS 64                        /* of one statement; each row is compared with all of them */

struct many {
	struct reading x;
	const struct mk_value *const *keys;
	struct mk_row *out;
	uint32_t n, key_columns;
};

/* The last columns differ most. */
static bool has_key(const struct mk_row *row, const struct mk_value *key, uint32_t columns)
{
	for (uint32_t i = columns; i-- > 0; )
		if (key[i].type == MK_INT ? key[i].as.i != row->v[i].as.i
		    : !mk_str_eq(mk_value_str(&key[i]), mk_value_str(&row->v[i])))
			return false;
	return true;
}

static void many_read(void *arg, unsigned index, struct answer *a)
{
	struct many *m = arg;
	struct mk_row row = { 0 };

	while (answer_next(a)) {
		row_read(&m->x, a, 0, &row);
		for (uint32_t k = index * KEYS; k < (index + 1) * KEYS && k < m->n; k++)
			if (has_key(&row, m->keys[k], m->key_columns))
				m->out[k] = row;
	}
}

enum mk_store_status op_get_many(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *const *keys, uint32_t n, struct mk_arena *a, struct mk_row *out)
{
	struct many m = { reading_of(t, a, n), keys, out, n, sql_measure(t).keys };

	memset(out, 0, n * sizeof *out);
	if (n == 0)
		return MK_STORE_OK;
	if (!trip_begin(c, TRIP_GET, 1))
		return MK_STORE_RETRY;
	for (uint32_t k = 0; k < n; k += KEYS) {
		trip_next(c, NULL);
		sql_get_any(&c->gen, t, keys + k, n - k < KEYS ? n - k : KEYS);
	}
	return trip_end(c, END_READS, many_read, &m);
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

/* ---- writing ---------------------------------------------------------------------- */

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
		if (!is_first_of_table(w, i))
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

/* ---- sums --------------------------------------------------------------------------- */

struct sum { uint32_t column; int64_t value; };

static void sum_read(void *arg, unsigned index, struct answer *a)
{
	struct sum *x = arg;

	if (index == 2 && answer_next(a))
		x->value = answer_int(a, x->column);
}

enum mk_store_status op_add(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key, uint32_t column, int64_t n, int64_t *out)
{
	struct sum x = { .column = column };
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
		status = trip_end(c, END_COMMITS, sum_read, &x);
	} while (try_again(c, status, attempt++));
	if (status == MK_STORE_OK)
		*out = x.value;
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
