/*
 * store/reads.c - several reads in one round trip (meerkat/reads.h)
 *
 * Reads that a job has announced, and their results, are in the job's arena.
 */
#include "store/inner.h"

#include "store/batched.h"
#include "base/ban.h"

#define TRIP_MAX  256                  /* reads of one round trip               */
#define AHEAD_MAX 16

struct mk_reads_ahead {
	uint32_t n, done;              /* the first `done` have their results   */
	uint64_t durable;              /* append_durable before they were read  */
	struct mk_store_backend *backend;
	struct mk_read read[AHEAD_MAX];
};

bool mk_backend_reads_many(const struct mk_backend *be)
{
	return be->read_many != NULL;
}

struct mk_value *mk_values_copy(struct mk_arena *a, const struct mk_value *v, uint32_t n)
{
	struct mk_value *copy = v != NULL ? mk_arena_alloc(a, n * sizeof *copy + 1) : NULL;

	for (uint32_t k = 0; v != NULL && k < n; k++) {
		copy[k] = v[k];
		if (v[k].type == MK_TEXT || v[k].type == MK_BLOB)
			copy[k].as.b.p = mk_arena_strndup(a, v[k].as.b.n != 0 ? v[k].as.b.p : "",
				v[k].as.b.n);
	}
	return copy;
}

/* ---- sending ------------------------------------------------------------------------------- */

static enum mk_store_status read_one(struct mk_backend_conn *conn, const struct mk_backend *be,
	struct mk_read *r, struct mk_arena *a)
{
	enum mk_store_status s;
	struct mk_row *row;

	if (r->op == MK_READ_QUERY)
		return be->query(conn, r->table, r->key, r->range, a, &r->rows);
	if (r->op == MK_READ_COUNT)
		return be->count(conn, r->table, r->key, r->range, &r->count);
	row = mk_arena_alloc(a, sizeof *row);
	s = be->get(conn, r->table, r->key, a, row);
	r->rows = (struct mk_rows){ .row = row, .n = s == MK_STORE_OK };
	return s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
}

enum mk_store_status mk_reads_send(struct mk_store *st, struct mk_store_backend *b, struct mk_read *reads,
	uint32_t n, struct mk_arena *a)
{
	enum mk_store_status s = MK_STORE_OK;
	mk_usec began;

	for (uint32_t k = 0; k < n && s == MK_STORE_OK && (b->deferred != NULL || b->probe != NULL); k++)
		s = mk_append_wait_partitions(st, mk_table_find(reads[k].table), &reads[k].key, 1);
	struct mk_backend_conn *conn = s == MK_STORE_OK ? mk_store_enter(st, b, &began) : NULL;
	if (conn == NULL)
		return MK_STORE_RETRY;
	if (mk_backend_reads_many(b->be))
		s = b->be->read_many(conn, reads, n, a);
	else
		for (uint32_t k = 0; k < n && s == MK_STORE_OK; k++)
			s = read_one(conn, b->be, &reads[k], a);
	for (uint32_t k = 0; k < n && s == MK_STORE_OK; k++)
		mk_rows_seen(mk_table_find(reads[k].table), &reads[k].rows);
	return mk_store_leave_at(st, mk_table_find(reads[0].table), reads[0].key, MK_OP_QUERY, began, s);
}

/* A checked copy of r with a whole range, which is in the job's arena. */
static enum mk_store_status read_check(struct mk_store *st, const struct mk_read *r, struct mk_read *out)
{
	struct mk_range *range = mk_arena_alloc(st->arena, sizeof *range);

	*out = (struct mk_read){ .op = r->op, .table = r->table, .key = r->key, .range = range };
	return mk_read_check(st, r, range);
}

enum mk_store_status mk_read_many(struct mk_store *st, struct mk_read *reads, uint32_t n)
{
	struct mk_read *checked = mk_arena_alloc(st->arena, n * sizeof *checked + 1);
	enum mk_store_status s = MK_STORE_OK;

	for (uint32_t k = 0; k < n && s == MK_STORE_OK; k++)
		s = read_check(st, &reads[k], &checked[k]);
	for (uint32_t at = 0, end; at < n && s == MK_STORE_OK; at = end) {
		struct mk_store_backend *b = mk_table_find(checked[at].table)->backend;

		for (end = at + 1; end < n && end - at < TRIP_MAX; end++)
			if (mk_table_find(checked[end].table)->backend != b)
				break;
		s = mk_reads_send(st, b, checked + at, end - at, st->arena);
	}
	for (uint32_t k = 0; k < n && s == MK_STORE_OK; k++) {
		reads[k].rows = checked[k].rows;
		reads[k].count = checked[k].count;
	}
	return s;
}

/* ---- announced reads ------------------------------------------------------------------------ */

static uint32_t key_columns(const struct mk_table_info *i, uint32_t op)
{
	return op == MK_READ_GET ? i->keys : i->parts;
}

struct mk_range *mk_range_copy(struct mk_arena *a, const struct mk_table_info *i, const struct mk_range *r)
{
	struct mk_range *copy = mk_arena_alloc(a, sizeof *copy);

	*copy = *r;
	copy->after = mk_values_copy(a, r->after, i->keys - i->parts);
	copy->before = mk_values_copy(a, r->before, i->keys - i->parts);
	copy->equals = mk_values_copy(a, r->equals, i->columns);
	copy->search = r->search != NULL ? mk_arena_strdup(a, r->search) : NULL;
	return copy;
}

bool mk_read_ahead(struct mk_store *st, const struct mk_read *read)
{
	const struct mk_table_info *i = mk_table_find(read->table);
	struct mk_reads_ahead *ahead = st->ahead;
	struct mk_range range;
	struct mk_read r;

	if (i == NULL || !mk_backend_reads_many(i->backend->be) || !(i->backend->be->caps & MK_CAP_SHARED) ||
	    (ahead != NULL && (ahead->n == AHEAD_MAX || ahead->backend != i->backend)))
		return false;
	if (mk_read_check(st, read, &range) != MK_STORE_OK)
		return false;
	r = (struct mk_read){ .op = read->op, .table = read->table,
		.range = mk_range_copy(st->arena, i, &range),
		.key = mk_values_copy(st->arena, read->key, key_columns(i, read->op)) };
	if (ahead == NULL) {
		st->ahead = ahead = mk_arena_alloc(st->arena, sizeof *ahead);
		ahead->backend = i->backend;
	}
	ahead->read[ahead->n++] = r;
	return true;
}

void mk_reads_ahead_wait(struct mk_store *st, uint64_t mark)
{
	if (st->ahead != NULL && st->ahead->done != 0 && st->ahead->durable < mark)
		st->ahead = NULL;
}

static bool bounds_equal(const struct mk_value *a, const struct mk_value *b, uint32_t n)
{
	return a == NULL || b == NULL ? a == b : mk_values_equal(a, b, n);
}

bool mk_reads_equal(const struct mk_table_info *i, const struct mk_read *x, const struct mk_read *y)
{
	const struct mk_range *a = x->range, *b = y->range;

	if (x->op != y->op || x->table != y->table || !mk_values_equal(x->key, y->key, key_columns(i, x->op)))
		return false;
	return x->op == MK_READ_GET ||
		(a->limit == b->limit && a->backward == b->backward &&
			(a->search == b->search || mk_streq(a->search, b->search)) &&
			bounds_equal(a->equals, b->equals, i->columns) &&
			bounds_equal(a->after, b->after, i->keys - i->parts) &&
			bounds_equal(a->before, b->before, i->keys - i->parts));
}

static enum mk_store_status send_announced(struct mk_store *st)
{
	struct mk_reads_ahead *ahead = st->ahead;
	enum mk_store_status s;

	if (ahead->done == 0)
		ahead->durable = atomic_load(&ahead->backend->append_durable);
	s = mk_reads_send(st, ahead->backend, ahead->read + ahead->done, ahead->n - ahead->done, st->arena);
	ahead->done = ahead->n;
	if (s != MK_STORE_OK)
		st->ahead = NULL;
	return s;
}

bool mk_read_is_answered(struct mk_store *st, const struct mk_table_info *i, struct mk_read *r,
	enum mk_store_status *status_out)
{
	struct mk_reads_ahead *ahead = st->ahead;
	uint32_t n = ahead != NULL ? ahead->n : 0, k = 0;

	while (k < n && !mk_reads_equal(i, &ahead->read[k], r))
		k++;
	if ((k == n || k >= ahead->done) && mk_login_read(st, i, r, status_out)) {
		/* It need not be sent with the others any more. */
		if (k < n)
			memmove(&ahead->read[k], &ahead->read[k + 1], (--ahead->n - k) * sizeof *r);
		return true;
	}
	if (k == n)
		return false;
	*status_out = k < ahead->done ? MK_STORE_OK : send_announced(st);
	r->rows = ahead->read[k].rows;
	r->count = ahead->read[k].count;
	return true;
}
