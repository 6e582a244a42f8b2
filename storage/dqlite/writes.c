/*
 * dqlite/writes.c - the operations of meerkat/backend.h that write
 *
 * Each is a request to the writer (writer.c), which fills in the results while the caller waits.
 */
#include "inner.h"

#include <meerkat/full.h>

#include "../sql/fts5.h"

#define DELETE_ROWS 2000               /* in one transaction; the leader sends no heartbeat meanwhile */
#define MARGIN      10                 /* other writes may exceed max_size by a tenth, appended rows not */
#define RESERVE     (INT64_C(256) << 20)       /* for queued rows; the default of storage.append_memory */
#define LARGEST     (INT64_C(1900) << 20)      /* the library can't load a snapshot of 2 GB */

/* The size at which the calling thread's write is refused. */
static int64_t with_reserve(const struct mk_backend_db *db, int64_t limit)
{
	enum mk_reserve allowed = mk_reserve_allowed();

	if (allowed == MK_RESERVE_ALL)
		return LARGEST;
	return allowed == MK_RESERVE_PART ? db->max_size + RESERVE : limit;
}

/* With a full database, nodes must still start, and accounts be suspended or removed. Those rows are few. */
static int64_t limit_of(const struct mk_backend_db *db, const struct mk_table *t)
{
	static const char *const exempt[] = { "cluster_node", "session_ended", "account_removed",
		"account_removing", "account_suspended", "account_generation", "account_rank", "tombstone",
		"retention_clock", "retention_value" };

	for (size_t k = 0; k < sizeof exempt / sizeof *exempt; k++)
		if (mk_streq(t->name, exempt[k]))
			return 0;
	return with_reserve(db, db->max_size + db->max_size / MARGIN);
}

static enum mk_store_status call(struct mk_backend_db *db, struct link *l, const struct mk_table *t,
	const struct sql_call *q, struct result *out)
{
	link_call(l, t, q, out);
	link_sync(l);
	return status_of(db, l, out);
}

/* ---- put and delete --------------------------------------------------------------------- */

struct write_request { struct request r; const struct mk_write *w; uint32_t n, failed; };

static enum mk_store_status run_write(struct mk_backend_db *db, struct link *l, struct request *r)
{
	struct write_request *q = (struct write_request *)r;
	struct result *results = mk_alloc((q->n + 1) * sizeof *results);
	enum mk_store_status s = MK_STORE_OK;
	struct sql_call statement;

	for (uint32_t k = 0; k < q->n; k++) {
		call_write(&statement, &q->w[k]);
		link_call(l, q->w[k].table, &statement, &results[k]);
	}
	link_sync(l);
	for (uint32_t k = 0; k < q->n && s == MK_STORE_OK; k++) {
		s = status_of(db, l, &results[k]);
		if (s == MK_STORE_OK && results[k].number == 0 && has_condition(&q->w[k]))
			s = MK_STORE_CONFLICT;
		r->has_written |= results[k].number != 0;
		q->failed = k;
	}
	mk_free(results);
	return s == MK_STORE_OK && q->n == 1 && !r->has_written ? MK_STORE_NOTFOUND : s;
}

enum mk_store_status op_write(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n,
	uint32_t *failed_out)
{
	struct write_request q = { .r = { .run = run_write, .is_one_statement = n == 1 }, .w = w, .n = n };

	for (uint32_t k = 0; k < n && q.r.max_bytes == 0; k++)
		if (w[k].op == MK_WRITE_PUT)
			q.r.max_bytes = limit_of(c->db, w[k].table);
	enum mk_store_status s = write_submit(c->db, &q.r);
	if (s == MK_STORE_CONFLICT)
		*failed_out = q.failed;
	return s;
}

/* ---- append ------------------------------------------------------------------------------ */

/* Statements have 1, 2, 4 ... rows, so that few have to be prepared. */
static void append_values(struct link *l, const struct mk_table *t, const struct mk_value *v, uint32_t rows,
	struct result *out)
{
	uint32_t width = sql_measure(t).columns + 1;

	for (uint32_t n = 128; rows != 0; n /= 2)
		if (rows >= n) {
			link_append(l, t, v, n, out);
			v += (size_t)n * width;
			rows -= n;
		}
}

/* Queues the rows of w[0]'s table, in their order. */
static void append_table(struct link *l, const struct mk_write *w, uint32_t n, bool *is_queued,
	struct result *out)
{
	uint32_t columns = sql_measure(w->table).columns, rows = 0, most = 1;
	struct mk_value v[WIRE_VALUES_MAX];

	while (2 * most * (columns + 1) <= WIRE_VALUES_MAX)
		most *= 2;
	for (uint32_t k = 0; k < n; k++) {
		if (w[k].table != w->table)
			continue;
		struct mk_value *row = v + (size_t)rows * (columns + 1);
		memcpy(row, w[k].row, columns * sizeof *v);
		row[columns] = mk_int(mk_uid());
		is_queued[k] = true;
		if (++rows == most) {
			append_values(l, w->table, v, rows, out);
			rows = 0;
		}
	}
	append_values(l, w->table, v, rows, out);
}

static enum mk_store_status run_append(struct mk_backend_db *db, struct link *l, struct request *r)
{
	struct write_request *q = (struct write_request *)r;
	bool *is_queued = mk_alloc((q->n + 1) * sizeof *is_queued);
	struct result result = { 0 };          /* of all statements: a failure stays in it */

	for (uint32_t k = 0; k < q->n; k++)
		if (!is_queued[k])
			append_table(l, q->w + k, q->n - k, is_queued + k, &result);
	link_sync(l);
	mk_free(is_queued);
	r->has_written = true;
	return status_of(db, l, &result);
}

enum mk_store_status op_append(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n)
{
	struct write_request q = { .w = w, .n = n, .r = { .run = run_append, .is_append = true,
		.max_bytes = with_reserve(c->db, c->db->max_size) } };

	return write_submit(c->db, &q.r);
}

/* ---- ranges ------------------------------------------------------------------------------ */

struct range_request {
	struct request r;
	const struct mk_table *t;
	struct sql_call call;
	uint64_t count;
};

static enum mk_store_status run_delete(struct mk_backend_db *db, struct link *l, struct request *r)
{
	struct range_request *q = (struct range_request *)r;
	struct result deleted = { 0 };
	enum mk_store_status s = call(db, l, q->t, &q->call, &deleted);

	q->count = deleted.number;
	r->has_written = q->count != 0;
	return s;
}

/* With repeats, q's statement deletes DELETE_ROWS rows at most, and is run until none is left. */
static enum mk_store_status delete_rows(struct mk_backend_db *db, struct range_request *q, bool repeats,
	uint64_t *out)
{
	uint64_t count = 0;

	q->r = (struct request){ .run = run_delete, .is_one_statement = true };
	do {
		enum mk_store_status s = write_submit(db, &q->r);

		if (s != MK_STORE_OK)
			return count != 0 ? MK_STORE_UNCERTAIN : s;
		count += q->count;
	} while (repeats && q->count == DELETE_ROWS);
	*out = count;
	return MK_STORE_OK;
}

enum mk_store_status op_delete_range(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	struct range_request q = { .t = t };
	char *words = fts5_words(r);

	call_range(&q.call, t, STMT_ERASE, partition, r, words, r->limit != 0 ? r->limit : DELETE_ROWS);
	enum mk_store_status s = delete_rows(c->db, &q, r->limit == 0, out);
	mk_free(words);
	return s;
}

enum mk_store_status op_drop_domain(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, uint64_t *out)
{
	struct range_request q = { .t = t,
		.call = { .kind = STMT_DROP_SOME, .n = 2, .v = { mk_text(domain), mk_int(DELETE_ROWS) } } };

	return delete_rows(c->db, &q, true, out);
}

/* ---- add ---------------------------------------------------------------------------------- */

struct add_request {
	struct request r;
	const struct mk_table *t;
	const struct mk_value *key;
	uint32_t column;
	int64_t n, sum;
};

/* SQLite's own sum would turn into a float instead of overflowing. */
static enum mk_store_status run_add(struct mk_backend_db *db, struct link *l, struct request *r)
{
	struct add_request *q = (struct add_request *)r;
	struct mk_arena *a = mk_arena_new();
	struct result found = { .arena = a }, written = { 0 };
	struct sql_call statement;

	call_read(&statement, &(struct mk_read){ .op = MK_READ_GET, .table = q->t, .key = q->key });
	enum mk_store_status s = call(db, l, q->t, &statement, &found);
	if (s == MK_STORE_OK && __builtin_add_overflow(number_of(&found, q->column), q->n, &q->sum))
		s = MK_STORE_INVALID;
	mk_arena_free(&a);
	if (s != MK_STORE_OK)
		return s;
	if (found.n == 0) {
		call_sum(&statement, q->t, q->key, q->column, q->n);
		statement.kind = STMT_INSERT;
		statement.columns = 0;
	} else {
		memmove(statement.v + 1, statement.v, statement.n++ * sizeof *statement.v);
		statement.v[0] = mk_int(q->sum);
		statement.kind = STMT_SET;
		statement.columns = q->column;
	}
	r->has_written = true;
	return call(db, l, q->t, &statement, &written);
}

enum mk_store_status op_add(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key, uint32_t column, int64_t n, int64_t *out)
{
	/* A deletion may have to lower a count. */
	int64_t max_bytes = n > 0 ? limit_of(c->db, t) : 0;
	struct add_request q = { .t = t, .key = key, .column = column, .n = n,
		.r = { .run = run_add, .is_one_statement = true, .max_bytes = max_bytes } };
	enum mk_store_status s = write_submit(c->db, &q.r);

	if (s == MK_STORE_OK)
		*out = q.sum;
	return s;
}
