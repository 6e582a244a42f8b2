/*
 * sqlite/ops.c - the operations of meerkat/backend.h
 *
 * Reads see the last commit. They use the job thread's own connection, but small ones may borrow the writer.
 * Writes are requests to the writer; what they give back is filled in there, while the caller waits.
 */
#include "damage.h"

#include <stdlib.h>

#include "../sql/fts5.h"

#define RUN 4                          /* keys for which walking is tried       */
#define FAR 4                          /* rows between two of them: too many    */
#define FEW 8                          /* rows that a borrowed writer reads     */
#define ERASE_PART 1024                /* rows at most, on a full disk          */

/* ---- reading --------------------------------------------------------------------- */

static enum mk_store_status get(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key, struct mk_arena *a, struct mk_row *out)
{
	struct sql_shape s = sql_measure(t);
	sqlite3_stmt *stmt = stmt_get(c, t, STMT_GET, 0, 0);

	if (stmt == NULL)
		return status_of(c, sqlite3_extended_errcode(c->h));
	stmt_bind(stmt, 1, key, s.keys);
	int rc = sqlite3_step(stmt);
	enum mk_store_status status = MK_STORE_NOTFOUND;
	if (rc == SQLITE_ROW) {
		stmt_row(stmt, t, a, out);
		status = MK_STORE_OK;
	} else if (rc != SQLITE_DONE) {
		status = status_of(c, rc);
	}
	sqlite3_reset(stmt);
	return status;
}

enum mk_store_status op_get(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key, struct mk_arena *a, struct mk_row *out)
{
	struct mk_backend_conn *reader = reader_borrow(c);
	const enum mk_store_status s = get(reader, t, key, a, out);

	reader_return(reader);
	return s;
}

/*
 * Rows of a run of keys are mostly neighbours: walking from one to the next costs a third of
 * looking for each. *done: how many keys were seen to; the rest is too far away.
 */
static enum mk_store_status run_read(struct mk_backend_conn *c, const struct mk_table *t,
	const struct sql_shape *s, const struct mk_value *const *keys, uint32_t n,
	struct mk_arena *a, struct mk_row *out, uint32_t *done)
{
	sqlite3_stmt *stmt = stmt_get(c, t, STMT_ROWS, SQL_AFTER | SQL_BEFORE, 0);
	struct mk_value after = mk_int(keys[0][s->parts].as.i - 1);
	struct mk_value before = mk_int(keys[n - 1][s->parts].as.i + 1);
	uint32_t k = 0, others = 0;
	int rc;

	if (stmt == NULL)
		return status_of(c, sqlite3_extended_errcode(c->h));
	int at = stmt_bind(stmt, 1, keys[0], s->parts);
	at = stmt_bind(stmt, at, &after, 1);
	stmt_bind(stmt, at, &before, 1);
	while ((rc = sqlite3_step(stmt)) == SQLITE_ROW && others <= FAR) {
		int64_t id = sqlite3_column_int64(stmt, (int)s->parts);
		while (keys[k][s->parts].as.i < id)
			k++;
		others++;
		if (keys[k][s->parts].as.i == id) {
			stmt_row(stmt, t, a, &out[k++]);
			others = 0;
		}
	}
	sqlite3_reset(stmt);
	*done = rc == SQLITE_ROW ? k : n;
	return status_of(c, rc);
}

/* In one transaction: by itself each get would take and give back the locks of one. */
enum mk_store_status op_get_many(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *const *keys, uint32_t n, struct mk_arena *a, struct mk_row *out)
{
	enum mk_store_status s = status_of(c, conn_exec_kept(c, &c->begin, "BEGIN"));
	struct sql_shape shape = sql_measure(t);
	uint32_t alone = 0;            /* keys to be looked for by themselves   */

	memset(out, 0, n * sizeof *out);
	for (uint32_t i = 0; s == MK_STORE_OK && i < n;) {
		if (alone == 0) {
			uint32_t run = run_of(&shape, keys + i, n - i), done = 0;
			if (run >= RUN)
				s = run_read(c, t, &shape, keys + i, run, a, out + i, &done);
			alone = run - done;
			i += done;
			continue;
		}
		s = get(c, t, keys[i], a, &out[i]);
		if (s == MK_STORE_NOTFOUND)
			s = MK_STORE_OK;
		alone--;
		i++;
	}
	/* After a failure the connection is closed. */
	return s == MK_STORE_OK ? status_of(c, conn_exec_kept(c, &c->commit, "COMMIT")) : s;
}

/* All rows of a bound statement (ends it); the one after limit only tells that
 * there are more. */
static enum mk_store_status rows_read(struct mk_backend_conn *c, sqlite3_stmt *stmt,
	const struct mk_table *t, uint32_t limit, struct mk_arena *a, struct mk_rows *out)
{
	struct mk_rows page = { 0 };
	struct mk_row *row;
	int rc;

	while ((rc = sqlite3_step(stmt)) == SQLITE_ROW && (row = page_add(&page, limit, a)) != NULL)
		stmt_row(stmt, t, a, row);
	enum mk_store_status status = status_of(c, rc);
	sqlite3_reset(stmt);
	if (status != MK_STORE_OK)
		return status;
	*out = page;
	return MK_STORE_OK;
}

/* Runs a query or a count. */
static enum mk_store_status range_read(struct mk_backend_conn *c, struct mk_read *r, struct mk_arena *a)
{
	const bool is_query = r->op == MK_READ_QUERY;
	enum mk_store_status status = r->range->search != NULL ? search_rows(c, r, a) : MK_STORE_NOTFOUND;

	if (status != MK_STORE_NOTFOUND)
		return status;
	char *words = fts5_words(r->range);
	struct sql_call q;

	call_range(&q, r->table, is_query ? STMT_ROWS : STMT_COUNT, r->key, r->range, words,
		(int64_t)r->range->limit + is_query);
	q.bits |= search_bits(c, r->table, words);
	sqlite3_stmt *stmt = stmt_call(c, r->table, &q);
	if (stmt == NULL) {
		status = status_of(c, sqlite3_extended_errcode(c->h));
	} else if (is_query) {
		status = rows_read(c, stmt, r->table, r->range->limit, a, &r->rows);
	} else {
		int rc = sqlite3_step(stmt);
		status = status_of(c, rc);
		if (rc == SQLITE_ROW)
			r->count = (uint64_t)sqlite3_column_int64(stmt, 0);
		sqlite3_reset(stmt);
	}
	mk_free(words);
	return status;
}

/* Most ranges have few rows. Only a filter or a search can take long to find that out. */
static enum mk_store_status range_read_few_first(struct mk_backend_conn *c, struct mk_read *r,
	struct mk_arena *a)
{
	struct mk_range few = *r->range;
	struct mk_read tried = *r;
	struct mk_backend_conn *reader = few.equals == NULL && few.search == NULL ? reader_borrow(c) : c;

	if (reader != c) {
		few.limit = few.limit != 0 && few.limit < FEW ? few.limit : FEW;
		tried.range = &few;
		const enum mk_store_status s = range_read(reader, &tried, a);

		reader_return(reader);
		r->rows = tried.rows;
		r->count = tried.count;
		if (s != MK_STORE_OK || few.limit == r->range->limit || (!r->rows.more && r->count < FEW))
			return s;
	}
	c->commits_seen = c->db->commits;
	return range_read(c, r, a);
}

enum mk_store_status op_query(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, struct mk_arena *a,
	struct mk_rows *out)
{
	struct mk_read read = { .op = MK_READ_QUERY, .table = t, .key = partition, .range = r };
	const enum mk_store_status status = range_read_few_first(c, &read, a);

	if (status == MK_STORE_OK)
		*out = read.rows;
	return status;
}

enum mk_store_status op_count(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	struct mk_read read = { .op = MK_READ_COUNT, .table = t, .key = partition, .range = r };
	const enum mk_store_status status = range_read_few_first(c, &read, NULL);

	if (status == MK_STORE_OK)
		*out = read.count;
	return status;
}

/* In one transaction, as op_get_many. That also keeps the page cache, which another's commit would empty. */
enum mk_store_status op_read_many(struct mk_backend_conn *c, struct mk_read *reads, uint32_t n,
	struct mk_arena *a)
{
	enum mk_store_status s = status_of(c, conn_exec_kept(c, &c->begin, "BEGIN"));

	for (struct mk_read *r = reads; s == MK_STORE_OK && r < reads + n; r++)
		if (r->op == MK_READ_QUERY) {
			s = op_query(c, r->table, r->key, r->range, a, &r->rows);
		} else if (r->op == MK_READ_COUNT) {
			s = op_count(c, r->table, r->key, r->range, &r->count);
		} else {
			struct mk_row *row = mk_arena_alloc(a, sizeof *row);

			s = op_get(c, r->table, r->key, a, row);
			r->rows = (struct mk_rows){ .row = row, .n = s == MK_STORE_OK };
			s = s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
		}
	const int rc = sqlite3_get_autocommit(c->h) ? SQLITE_OK : conn_exec_kept(c, &c->commit, "COMMIT");

	return s == MK_STORE_OK ? status_of(c, rc) : s;
}

enum mk_store_status op_scan(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, const struct mk_value *after, uint32_t limit, struct mk_arena *a,
	struct mk_rows *out)
{
	struct sql_call q;

	if (!call_scan(&q, t, domain, after, (int64_t)limit + 1)) {
		*out = (struct mk_rows){ 0 };
		return MK_STORE_OK;
	}
	sqlite3_stmt *stmt = stmt_call(c, t, &q);
	if (stmt == NULL)
		return status_of(c, sqlite3_extended_errcode(c->h));
	return rows_read(c, stmt, t, limit, a, out);
}

enum mk_store_status op_scan_where(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, const struct mk_row_filter *f, const struct mk_value *after, uint32_t limit,
	struct mk_arena *a, struct mk_rows *out)
{
	const struct mk_value value = mk_text(f->equals);
	sqlite3_stmt *stmt = NULL;
	struct sql_call q;

	if (!call_scan(&q, t, domain, after, (int64_t)limit + 1))
		return MK_STORE_NOTFOUND;
	const bool has_index = filter_index_request(c, t, f);

	/* The core asks for one row to find the next domain. Skipping domains costs less than reading all. */
	if (!has_index && limit == 1)
		return MK_STORE_NOTFOUND;
	sql_begin(&c->gen, &sqlite_dialect);
	sql_scan_where(&c->gen, t, f, has_index, domain.n != 0, after != NULL);
	int rc = sqlite3_prepare_v2(c->h, c->gen.text.p, -1, &stmt, NULL);
	if (rc != SQLITE_OK)
		return status_of(c, rc);
	stmt_bind(stmt, f->contains == NULL ? stmt_bind(stmt, 1, &value, 1) : 1, q.v, q.n);
	enum mk_store_status status = rows_read(c, stmt, t, limit, a, out);
	sqlite3_finalize(stmt);
	return status;
}

enum mk_store_status op_ping(struct mk_backend_conn *c)
{
	return status_of(c, conn_exec(c, "SELECT COUNT(*) FROM meerkat_tables"));
}

/* ---- writing ---------------------------------------------------------------------- */

struct write_request {
	struct request r;
	const struct mk_write *w;
	uint32_t n, failed;
};

static enum mk_store_status put(struct mk_backend_conn *c, const struct mk_write *w)
{
	struct sql_call q;

	call_write(&q, w);
	enum mk_store_status status = stmt_run(c, stmt_call(c, w->table, &q));
	if (status == MK_STORE_OK && has_condition(w) && sqlite3_changes(c->h) == 0)
		return MK_STORE_CONFLICT;
	return status;
}

static enum mk_store_status delete_key(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key)
{
	struct sql_call q;

	call_write(&q, &(struct mk_write){ .op = MK_WRITE_DELETE, .table = t, .row = key });
	enum mk_store_status status = set_aside_delete(c, t, &q);
	if (status == MK_STORE_OK)
		status = stmt_run(c, stmt_call(c, t, &q));
	if (status == MK_STORE_OK && sqlite3_changes(c->h) == 0)
		return MK_STORE_NOTFOUND;
	return status;
}

/* Whether w deletes a row of a search index, or empties it. */
static bool deletes_words(const struct mk_write *w)
{
	for (uint32_t k = 0; w->table->columns[k].name != NULL; k++)
		if ((w->table->columns[k].flags & MK_COL_SEARCH) &&
		    (w->op != MK_WRITE_PUT || mk_value_str(&w->row[k]).n == 0))
			return true;
	return false;
}

static enum mk_store_status write_run(struct mk_backend_conn *c, struct request *r)
{
	struct write_request *q = (struct write_request *)r;
	const struct mk_table *marked = NULL;
	enum mk_store_status s = MK_STORE_OK;

	for (uint32_t i = 0; i < q->n; i++) {
		s = q->w[i].op == MK_WRITE_PUT ? put(c, &q->w[i])
		                               : delete_key(c, q->w[i].table, q->w[i].row);
		if (s == MK_STORE_OK && q->w[i].table != marked && deletes_words(&q->w[i])) {
			marked = q->w[i].table;
			s = sweep_mark_delayed(c, marked);
		}
		if (s == MK_STORE_NOTFOUND && q->n > 1)
			s = MK_STORE_OK;
		if (s != MK_STORE_OK) {
			q->failed = i;
			break;
		}
	}
	return s;
}

enum mk_store_status op_write(struct mk_backend_conn *c, const struct mk_write *w,
	uint32_t n, uint32_t *failed_out)
{
	struct write_request q = { .r.run = write_run, .r.one_statement = n == 1 && !deletes_words(w),
		.r.is_repeatable = true, .r.reserve = MK_RESERVE_ALL, .w = w, .n = n };

	for (uint32_t i = 0; i < n; i++)
		if (w[i].op == MK_WRITE_PUT)
			q.r.reserve = mk_reserve_allowed();
	enum mk_store_status s = write_submit(c, &q.r);
	if (s == MK_STORE_CONFLICT)
		*failed_out = q.failed;
	return s;
}

struct range_request {
	struct request r;
	const struct mk_table *t;
	const struct mk_value *partition;
	const struct mk_range *range;
	uint32_t limit;
	uint64_t count;
};

/* Whether q erases all of somebody's rows. */
static bool erases_all(const struct range_request *q)
{
	return q->range == NULL || (q->range->after == NULL && q->range->before == NULL);
}

/* Of a range or, without one, of a domain; at most q->limit rows unless that is 0. */
static enum mk_store_status erase_run(struct mk_backend_conn *c, struct request *r)
{
	struct range_request *q = (struct range_request *)r;
	char *words = q->range != NULL ? fts5_words(q->range) : NULL;
	struct sql_call e;

	if (q->range != NULL)
		call_range(&e, q->t, STMT_ERASE, q->partition, q->range, words, q->limit);
	else
		e = (struct sql_call){ .kind = q->limit != 0 ? STMT_DROP_SOME : STMT_DROP,
			.n = q->limit != 0 ? 2 : 1, .v = { *q->partition, mk_int(q->limit) } };
	enum mk_store_status s = stmt_run(c, stmt_call(c, q->t, &e));
	q->count = (uint64_t)sqlite3_changes(c->h);
	if (s == MK_STORE_OK && words == NULL && (q->limit == 0 || q->count < q->limit))
		s = set_aside_delete(c, q->t, &e);
	mk_free(words);
	if (s != MK_STORE_OK || !sql_measure(q->t).has_search)
		return s;
	return erases_all(q) ? sweep_mark(c, q->t) : q->count != 0 ? sweep_mark_delayed(c, q->t) : s;
}

/* A deletion writes the pages that it frees. If a full disk has no room for that, it is made in parts. */
static enum mk_store_status erase(struct mk_backend_conn *c, struct range_request *q, uint64_t *count_out)
{
	uint32_t most = q->range != NULL ? q->range->limit : 0;
	uint64_t count = 0;

	q->r = (struct request){ .run = erase_run, .one_statement = !sql_measure(q->t).has_search,
		.reserve = MK_RESERVE_ALL };
	for (q->limit = most;;) {
		enum mk_store_status s = write_submit(c, &q->r);

		if (s == MK_BACKEND_FULL && q->limit != 1) {
			q->limit = q->limit == 0 ? ERASE_PART : q->limit / 2;
			continue;
		}
		if (s != MK_STORE_OK)
			return count != 0 ? MK_STORE_UNCERTAIN : s;
		count += q->count;
		if (q->limit == 0 || q->count < q->limit || count == most)
			break;
		if (most != 0 && most - count < q->limit)
			q->limit = (uint32_t)(most - count);
	}
	*count_out = count;
	return MK_STORE_OK;
}

enum mk_store_status op_delete_range(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	return erase(c, &(struct range_request){ .t = t, .partition = partition, .range = r }, out);
}

enum mk_store_status op_drop_domain(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, uint64_t *out)
{
	struct mk_value d = mk_text(domain);

	return erase(c, &(struct range_request){ .t = t, .partition = &d }, out);
}

struct add_request {
	struct request r;
	const struct mk_table *t;
	const struct mk_value *key;
	uint32_t column;
	int64_t n, sum;
};

static enum mk_store_status add_run(struct mk_backend_conn *c, struct request *r)
{
	struct add_request *q = (struct add_request *)r;
	struct sql_shape s = sql_measure(q->t);
	sqlite3_stmt *stmt = stmt_get(c, q->t, STMT_GET, 0, 0);

	if (stmt == NULL)
		return stmt_run(c, NULL);
	stmt_bind(stmt, 1, q->key, s.keys);
	int rc = sqlite3_step(stmt);
	int64_t was = rc == SQLITE_ROW ? sqlite3_column_int64(stmt, (int)q->column) : 0;
	sqlite3_reset(stmt);
	if (rc != SQLITE_ROW && rc != SQLITE_DONE)
		return status_of(c, rc);
	q->sum = q->n;
	if (rc == SQLITE_DONE) {
		struct sql_call made;
		call_sum(&made, q->t, q->key, q->column, q->n);
		made.kind = STMT_INSERT;
		made.columns = 0;
		return stmt_run(c, stmt_call(c, q->t, &made));
	}
	if (__builtin_add_overflow(was, q->n, &q->sum))
		return MK_STORE_INVALID;
	struct mk_value v = mk_int(q->sum);
	stmt = stmt_get(c, q->t, STMT_SET, 0, q->column);
	if (stmt != NULL) {
		int at = stmt_bind(stmt, 1, &v, 1);
		stmt_bind(stmt, at, q->key, s.keys);
	}
	return stmt_run(c, stmt);
}

enum mk_store_status op_add(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key, uint32_t column, int64_t n, int64_t *out)
{
	struct add_request q = { .r.run = add_run, .r.one_statement = true, .t = t, .key = key,
		.column = column, .n = n, .r.reserve = mk_reserve_allowed() };
	enum mk_store_status s = write_submit(c, &q.r);

	if (s == MK_STORE_OK)
		*out = q.sum;
	return s;
}

enum mk_store_status op_tables(struct mk_backend_conn *c, void (*fn)(void *arg, const char *name),
	void *arg)
{
	sqlite3_stmt *s = NULL;
	int rc = sqlite3_prepare_v2(c->h, "SELECT name FROM meerkat_tables", -1, &s, NULL);

	while (rc == SQLITE_OK && (rc = sqlite3_step(s)) == SQLITE_ROW) {
		fn(arg, (const char *)sqlite3_column_text(s, 0));
		rc = SQLITE_OK;
	}
	sqlite3_finalize(s);
	return status_of(c, rc == SQLITE_DONE ? SQLITE_OK : rc);
}
