/*
 * store/write.c - the calls that write, and how they are made with a backend that promises less
 *
 * A call is first checked against the table's declared needs, whatever the backend. Then it is split into
 * as many calls as the backend requires (meerkat/backend.h). Runs on the thread that the store belongs to.
 */
#include "store/turns.h"

#include <meerkat/update.h>

#include "loop/budget.h"
#include "loop/cause.h"
#include "loop/pause.h"
#include "store/batched.h"
#include "store/outage.h"
#include "base/ban.h"

#define CONDITIONS (MK_NEED_CONDITIONS | MK_NEED_HOME_CONDITIONS)
/* A larger write, as of an import, may take longer than a lease lasts. */
#define LEASED_ROWS 100

static bool is_conditional(const struct mk_write *w)
{
	return w->op == MK_WRITE_PUT && w->expect != MK_ANY;
}

/* The status of a call of several steps that has failed with s. */
static enum mk_store_status after_steps(enum mk_store_status s, bool has_written)
{
	return s == MK_STORE_RETRY && has_written ? MK_STORE_UNCERTAIN : s;
}

/* ---- one call of the backend --------------------------------------------------------------- */

static void charge_account(const struct mk_write *w, uint32_t n)
{
	size_t bytes = 0;

	for (uint32_t x = 0; x < n; x++) {
		uint32_t columns = w[x].op == MK_WRITE_PUT ? mk_table_find(w[x].table)->columns : 0;

		for (uint32_t c = 0; c < columns; c++)
			bytes += mk_value_str(&w[x].row[c]).n;
	}
	mk_budget_charge(mk_cause, MK_COST_WRITE);
	mk_budget_charge_rows(mk_cause, n, bytes);
}

/* i: of the first row. If turns apply to it, all rows have its owner. failed_out NULL: it is an append. */
static enum mk_store_status call_backend(struct mk_store *st, struct mk_store_backend *b,
	const struct mk_table_info *i, const struct mk_write *w, uint32_t n, uint32_t *failed_out)
{
	enum mk_store_status s = MK_STORE_RETRY;
	struct mk_turn turn = { 0 };
	mk_usec began;

	if (!mk_turn_begin(&turn, b, i, w->row))
		return s;
	struct mk_backend_conn *conn = mk_store_enter(st, b, &began);
	mk_write_needs_lease = conn != NULL && failed_out != NULL && n <= LEASED_ROWS && !st->ignores_pause;
	if (conn != NULL && failed_out == NULL)
		s = mk_store_leave(st, b, MK_OP_APPEND, began, b->be->append(conn, w, n));
	else if (conn != NULL)
		s = mk_store_leave_at(st, i, w->row, MK_OP_WRITE, began,
			b->be->write(conn, w, n, failed_out));
	mk_turn_end(&turn);
	if (mk_cause != 0)
		charge_account(w, n);
	return s;
}

static void forget_login_reads(const struct mk_write *w, uint32_t n)
{
	for (uint32_t x = 0; x < n; x++) {
		const struct mk_table_info *i = mk_table_find(w[x].table);

		mk_login_reads_written(i, w[x].row, i->keys);
	}
}

_Atomic mk_usec mk_written_at;

static enum mk_store_status send_writes(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_write *w, uint32_t n, uint32_t *failed_out)
{
	enum mk_store_status s = call_backend(st, i->backend, i, w, n, failed_out);

	if (s == MK_STORE_OK && !st->is_writer)
		atomic_store_explicit(&mk_written_at, mk_now_usec(), memory_order_relaxed);
	forget_login_reads(w, n);
	return mk_watch_writes(st, w, n, s);
}

/* ---- checks -------------------------------------------------------------------------------- */

static enum mk_store_status check_row(const struct mk_table_info *i, const struct mk_write *w)
{
	if (w->op == MK_WRITE_DELETE)
		return mk_key_check(i, w->row);
	if (w->op != MK_WRITE_PUT)
		return mk_store_invalid(i->table, "an unknown kind of write");
	return mk_values_ok(i->table, w->row, 0, i->columns) ? MK_STORE_OK
		: mk_store_invalid(i->table, "the row does not fit the declaration");
}

/* What holds for a batch and for independent writes. n is not 0. */
static enum mk_store_status check_writes(const struct mk_write *w, uint32_t n)
{
	MK_FIND_TABLE(first, w[0].table);
	if (n > MK_LIMIT_MAX)
		return mk_store_invalid(first->table, "a batch of too many writes");
	for (uint32_t x = 0; x < n; x++) {
		MK_FIND_TABLE(i, w[x].table);
		if (check_row(i, &w[x]) != MK_STORE_OK)
			return MK_STORE_INVALID;
		if (i->parts != first->parts || !mk_values_equal(w[0].row, w[x].row, i->parts))
			return mk_store_invalid(i->table, "a batch over several partitions");
		if (is_conditional(&w[x]) && !(i->needs & CONDITIONS))
			return mk_store_invalid(i->table, "a condition, but the table does not declare that");
	}
	return MK_STORE_OK;
}

static enum mk_store_status check_batch(const struct mk_write *w, uint32_t n)
{
	const struct mk_store_backend *b = mk_table_find(w[0].table)->backend;
	const char *group = NULL;

	for (uint32_t x = 0; x < n; x++) {
		const struct mk_table_info *i = mk_table_find(w[x].table);

		if (!(i->needs & MK_NEED_BATCH))
			return mk_store_invalid(i->table, "a batch, but the table does not declare that");
		if (i->backend != b)
			return mk_store_invalid(i->table, "a batch over several backends");
		if (group != NULL && i->group != NULL && !mk_streq(group, i->group))
			return mk_store_invalid(i->table, "a batch over several groups");
		group = i->group != NULL ? i->group : group;
	}
	return MK_STORE_OK;
}

/* Checks the writes, and waits for the deferred rows that must precede them. */
static enum mk_store_status prepare(struct mk_store *st, const struct mk_write *w, uint32_t n, bool is_batch)
{
	enum mk_store_status s = check_writes(w, n);

	if (s == MK_STORE_OK && is_batch && n > 1)
		s = check_batch(w, n);
	for (uint32_t x = 0; x < n && s == MK_STORE_OK; x++) {
		const struct mk_table_info *i = mk_table_find(w[x].table);

		if (w[x].op == MK_WRITE_PUT)
			mk_row_seen(i, w[x].row);
		if (x == 0 || w[x].table != w[x - 1].table || w[x].op != w[x - 1].op)
			s = w[x].op == MK_WRITE_PUT ? mk_append_wait_partitions(st, i, &w[x].row, 1)
				: mk_append_wait_table(st, i);
	}
	return s;
}

/* ---- single rows and batches --------------------------------------------------------------- */

enum mk_store_status mk_batch(struct mk_store *st, const struct mk_write *w, uint32_t n, uint32_t *failed_out)
{
	uint32_t failed = 0;

	if (n == 0)
		return MK_STORE_OK;
	enum mk_store_status s = prepare(st, w, n, true);
	if (s == MK_STORE_OK)
		s = send_writes(st, mk_table_find(w->table), w, n, failed_out != NULL ? failed_out : &failed);
	return s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
}

enum mk_store_status mk_put(struct mk_store *st, const struct mk_table *t, const struct mk_value *row,
	uint64_t expect)
{
	struct mk_write w = { .op = MK_WRITE_PUT, .table = t, .row = row, .expect = expect };

	return mk_batch(st, &w, 1, NULL);
}

enum mk_store_status mk_delete(struct mk_store *st, const struct mk_table *t, const struct mk_value *key)
{
	struct mk_write w = { .op = MK_WRITE_DELETE, .table = t, .row = key };
	enum mk_store_status s = prepare(st, &w, 1, false);
	const struct mk_table_info *i = mk_table_find(t);
	struct mk_row row;
	uint32_t failed = 0;

	if (s != MK_STORE_OK)
		return s;
	if (i->backend->caps & MK_CAP_DELETE_COUNT)
		return send_writes(st, i, &w, 1, &failed);
	s = mk_store_get_stored(st, i, i->backend, &key, 1, &row);
	/* The deletion of a missing row still has to hide a backdated one that comes later. */
	if (s == MK_STORE_OK && (row.v != NULL || mk_table_duplicates(t) == MK_DUPLICATES_BACKDATE))
		s = send_writes(st, i, &w, 1, &failed);
	return s == MK_STORE_OK && row.v == NULL ? MK_STORE_NOTFOUND : s;
}

/* ---- the batches of several partitions ----------------------------------------------------- */

static bool is_same_kind(const struct mk_write *a, const struct mk_write *b)
{
	return a->table == b->table && a->op == b->op && is_conditional(a) == is_conditional(b) &&
		(a->op == MK_WRITE_DELETE || (a->expect == MK_NEW) == (b->expect == MK_NEW));
}

/* Writes of one kind become neighbours, so that a backend can make one statement of them. */
static enum mk_store_status send_together(struct mk_store *st, const struct mk_later_batch *v, uint32_t n,
	uint32_t rows)
{
	struct mk_write *rest = mk_arena_alloc(st->arena, 2 * (size_t)rows * sizeof *rest), *w = rest + rows;
	uint32_t left = 0, failed = 0;

	for (uint32_t k = 0; k < n; left += v[k++].n)
		memcpy(rest + left, v[k].w, v[k].n * sizeof *rest);
	for (uint32_t taken = 0; taken < rows; left = rows - taken) {
		const struct mk_write first = rest[0];

		for (uint32_t x = 0, kept = 0; x < left; x++) {
			const struct mk_write next = rest[x];

			*(is_same_kind(&first, &next) ? &w[taken++] : &rest[kept++]) = next;
		}
	}
	return send_writes(st, mk_table_find(w->table), w, rows, &failed);
}

void mk_batches(struct mk_store *st, struct mk_later_batch *v, uint32_t n)
{
	const struct mk_store_backend *b = mk_table_find(v->w->table)->backend;
	bool is_together = n > 1 && (b->caps & MK_CAP_TRANSACTIONS) && !(b->caps & MK_CAP_SERIAL_CONDITIONS);
	uint32_t rows = 0;

	for (uint32_t k = 0; is_together && k < n; rows += v[k++].n)
		is_together = mk_table_find(v[k].w->table)->backend == b &&
			prepare(st, v[k].w, v[k].n, true) == MK_STORE_OK;
	const enum mk_store_status s = is_together ? send_together(st, v, n, rows) : MK_STORE_CONFLICT;

	for (uint32_t k = 0; k < n; k++)
		v[k].status = s == MK_STORE_CONFLICT || s == MK_STORE_INVALID
			? mk_batch(st, v[k].w, v[k].n, NULL) : s;
}

/* ---- independent writes -------------------------------------------------------------------- */

/* Whether b can go into the backend's call that begins with a. */
static bool goes_with(const struct mk_write *a, const struct mk_write *b)
{
	const struct mk_table_info *i = mk_table_find(a->table);

	if (i->backend->caps & MK_CAP_TRANSACTIONS)
		return mk_table_find(b->table)->backend == i->backend;
	return a->table == b->table &&
		((i->needs & MK_NEED_BATCH) || (!is_conditional(a) && !is_conditional(b)));
}

struct each { bool *refused; bool has_refused, has_written; };

/* Sends w[from] to w[end - 1] in one call. After a refusal, it sends those before and those after it. */
static enum mk_store_status send_run(struct mk_store *st, const struct mk_write *w, uint32_t from,
	uint32_t end, struct each *each)
{
	for (uint32_t to = end; from < end;) {
		uint32_t failed = 0;
		enum mk_store_status s =
			send_writes(st, mk_table_find(w[from].table), w + from, to - from, &failed);

		if (s == MK_STORE_CONFLICT && failed > 0 && failed < to - from) {
			to = from + failed;
			continue;
		}
		if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND && s != MK_STORE_CONFLICT)
			return after_steps(s, each->has_written);
		if (s == MK_STORE_CONFLICT && each->refused != NULL)
			each->refused[from] = true;
		each->has_refused |= s == MK_STORE_CONFLICT;
		each->has_written |= s == MK_STORE_OK;
		from = s == MK_STORE_CONFLICT ? from + 1 : to;
		to = end;
	}
	return MK_STORE_OK;
}

enum mk_store_status mk_write_each(struct mk_store *st, const struct mk_write *w, uint32_t n,
	bool *refused_out)
{
	struct each each = { .refused = refused_out };
	enum mk_store_status s = n != 0 ? prepare(st, w, n, false) : MK_STORE_OK;

	if (s == MK_STORE_OK && n != 0 && refused_out != NULL)
		memset(refused_out, 0, n * sizeof *refused_out);
	for (uint32_t from = 0, end; from < n && s == MK_STORE_OK; from = end) {
		for (end = from + 1; end < n && goes_with(&w[from], &w[end]); end++)
			;
		s = send_run(st, w, from, end, &each);
	}
	return s == MK_STORE_OK && each.has_refused ? MK_STORE_CONFLICT : s;
}

int mk_store_put_rows(struct mk_store *st, const struct mk_table *t, const struct mk_value *const *rows,
	uint32_t n)
{
	const struct mk_table_info *i = mk_table_find(t);
	enum mk_store_status s = MK_STORE_OK;
	uint32_t failed = 0;

	if (n == 0)
		return 0;
	mk_assert(i != NULL && n <= MK_LIMIT_MAX);
	bool is_one_call = (i->backend->caps & MK_CAP_TRANSACTIONS) || !(i->needs & MK_NEED_BATCH);
	uint32_t step = is_one_call && !mk_turns_apply(i->backend, i) ? n : 1;
	struct mk_write *w = mk_alloc(n * sizeof *w);
	for (uint32_t x = 0; x < n; x++) {
		mk_assert(mk_values_ok(t, rows[x], 0, i->columns));
		mk_row_seen(i, rows[x]);
		w[x] = (struct mk_write){ .op = MK_WRITE_PUT, .table = t, .row = rows[x], .expect = MK_ANY };
	}
	for (uint32_t x = 0; x < n && s == MK_STORE_OK; x += step)
		s = send_writes(st, i, w + x, step, &failed);
	mk_free(w);
	return s == MK_STORE_OK ? 0 : -MK_EIO;
}

/* ---- appending ----------------------------------------------------------------------------- */

uint64_t mk_append_expect(const struct mk_store_backend *b, const struct mk_table *t,
	const struct mk_value *row, bool may_backdate)
{
	uint32_t duplicates = b->caps & MK_CAP_APPEND_TIMES ? mk_table_duplicates(t) : MK_DUPLICATES_CHECK;

	if (duplicates != MK_DUPLICATES_BACKDATE || !may_backdate)
		return duplicates == MK_DUPLICATES_OVERWRITE ? MK_ANY : MK_NEW;
	int64_t id = row[mk_table_find(t)->parts].as.i, ms = id > 0 ? mk_uid_wall_ms(id) : 0;
	/* A write with a time in the future would win against deletions. */
	return ms > 0 && ms <= mk_wall_ms() ? (uint64_t)ms * 1000 : MK_NEW;
}

static bool shares_turn(const struct mk_store_backend *b, const struct mk_write *x, const struct mk_write *y)
{
	const struct mk_table_info *i = mk_table_find(x->table);

	if (!mk_turns_apply(b, i))
		return !mk_turns_apply(b, mk_table_find(y->table));
	return x->table == y->table && mk_values_equal(x->row, y->row, mk_owner_columns(i));
}

/* One call for each turn, also if the rows of owners alternate. Each owner's rows keep their order. */
static enum mk_store_status append_in_turns(struct mk_store *st, struct mk_store_backend *b,
	const struct mk_write *w, uint32_t n)
{
	enum mk_store_status s = MK_STORE_OK;

	if (n == 0)
		return s;
	if (!(b->caps & MK_CAP_SERIAL_CONDITIONS))
		return call_backend(st, b, mk_table_find(w->table), w, n, NULL);
	struct mk_write *turn = mk_alloc(2 * (size_t)n * sizeof *turn), *rest = turn + n;
	for (const struct mk_write *from = w; n > 0 && s == MK_STORE_OK; from = rest) {
		uint32_t taken = 0, left = 0;

		for (uint32_t x = 0; x < n; x++)
			if (x == 0 || shares_turn(b, turn, &from[x]))
				turn[taken++] = from[x];
			else
				rest[left++] = from[x];
		s = call_backend(st, b, mk_table_find(turn->table), turn, taken, NULL);
		s = after_steps(s, from != w);
		n = left;
	}
	mk_free(turn);
	return s;
}

static bool leads_to_another(const struct mk_write *w)
{
	const struct mk_table_link *link = mk_table_link(w->table);
	struct mk_value key[MK_COLUMNS_MAX];

	return link != NULL && link->key(w->row, key);
}

/* Without a transaction, rows that lead to others (mk_table.link) go in a second call. Otherwise a reader
 * could find one without the row that it leads to. */
static enum mk_store_status append_rows(struct mk_store *st, struct mk_store_backend *b,
	const struct mk_write *w, uint32_t n)
{
	if ((b->caps & MK_CAP_TRANSACTIONS) || n == 0)
		return append_in_turns(st, b, w, n);
	struct mk_write *first = mk_alloc(2 * (size_t)n * sizeof *first), *second = first + n;
	uint32_t firsts = 0, seconds = 0;
	for (uint32_t x = 0; x < n; x++)
		if (leads_to_another(&w[x]))
			second[seconds++] = w[x];
		else
			first[firsts++] = w[x];
	enum mk_store_status s = append_in_turns(st, b, first, firsts);
	if (s == MK_STORE_OK)
		s = after_steps(append_in_turns(st, b, second, seconds), firsts > 0);
	mk_free(first);
	return s;
}

enum mk_store_status mk_store_append(struct mk_store *st, struct mk_store_backend *b,
	const struct mk_write *w, uint32_t n)
{
	return mk_watch_writes(st, w, n, append_rows(st, b, w, n));
}

enum mk_store_status mk_insert_many(struct mk_store *st, const struct mk_table *t,
	const struct mk_value *const *rows, uint32_t n)
{
	if (n == 0)
		return MK_STORE_OK;
	MK_FIND_TABLE(i, t);
	struct mk_write *w = mk_arena_alloc(st->arena, n * sizeof *w);
	for (uint32_t x = 0; x < n; x++) {
		w[x] = (struct mk_write){ .op = MK_WRITE_PUT, .table = t, .row = rows[x], .expect = MK_NEW };
		if (check_row(i, &w[x]) != MK_STORE_OK)
			return MK_STORE_INVALID;
		mk_row_seen(i, rows[x]);
		w[x].expect = mk_append_expect(i->backend, t, rows[x], false);
	}
	enum mk_store_status s = mk_append_wait_partitions(st, i, rows, n);
	if (s != MK_STORE_OK)
		return s;
	s = append_rows(st, i->backend, w, n);
	forget_login_reads(w, n);
	return mk_watch_writes(st, w, n, s);
}

/* ---- adding -------------------------------------------------------------------------------- */

static struct mk_value empty_value(const struct mk_column *c)
{
	if (c->flags & MK_COL_NULL)
		return mk_absent();
	return c->type == MK_INT ? mk_int(0) : c->type == MK_TEXT ? mk_textz("") : mk_blob("", 0);
}

/* CONFLICT: another writer came between the read and the write. */
static enum mk_store_status try_add(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_value *key, uint32_t column, int64_t n, int64_t *sum_out)
{
	struct mk_value v[MK_COLUMNS_MAX] = { 0 };
	struct mk_row row;
	enum mk_store_status s = mk_store_get_stored(st, i, i->backend, &key, 1, &row);
	uint32_t failed = 0;
	int64_t sum;

	if (s != MK_STORE_OK)
		return s;
	for (uint32_t c = 0; c < i->columns; c++)
		v[c] = row.v != NULL ? row.v[c] : c < i->keys ? key[c] : empty_value(&i->table->columns[c]);
	if (__builtin_add_overflow(v[column].type == MK_INT ? v[column].as.i : 0, n, &sum))
		return MK_STORE_INVALID;
	v[column] = mk_int(sum);
	struct mk_write w = { MK_WRITE_PUT, i->table, v, row.v != NULL ? row.version : MK_NEW };
	s = send_writes(st, i, &w, 1, &failed);
	if (s == MK_STORE_OK)
		*sum_out = sum;
	return s;
}

static enum mk_store_status add_by_versions(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_value *key, uint32_t column, int64_t n, int64_t *sum_out)
{
	enum mk_store_status s = MK_STORE_OK;

	MK_UPDATE(i->table, mk_value_str(&key[0]), mk_value_str(&key[i->keys - 1]), s == MK_STORE_CONFLICT)
		s = try_add(st, i, key, column, n, sum_out);
	return s == MK_STORE_CONFLICT ? MK_STORE_RETRY : s;
}

enum mk_store_status mk_add(struct mk_store *st, const struct mk_table *t, const struct mk_value *key,
	const char *column, int64_t n, int64_t *sum_out)
{
	MK_FIND_TABLE(i, t);
	struct mk_store_backend *b = i->backend;
	enum mk_store_status s = mk_key_check(i, key);
	uint32_t c = i->keys;
	int64_t ignored;
	mk_usec began;

	if (s == MK_STORE_OK)
		s = mk_append_wait_partitions(st, i, &key, 1);
	if (s != MK_STORE_OK)
		return s;
	while (c < i->columns && strcmp(t->columns[c].name, column) != 0)
		c++;
	if (c == i->columns || t->columns[c].type != MK_INT)
		return mk_store_invalid(t, "adding to what is not an INT column outside the key");
	if (!(i->needs & CONDITIONS))
		return mk_store_invalid(t, "adding, but the table does not declare conditions");
	if (sum_out == NULL)
		sum_out = &ignored;
	if (b->be->add == NULL || mk_turns_apply(b, i))
		return add_by_versions(st, i, key, c, n, sum_out);
	struct mk_backend_conn *conn = mk_store_enter(st, b, &began);
	if (conn == NULL)
		return MK_STORE_RETRY;
	mk_write_needs_lease = true;
	s = b->be->add(conn, t, key, c, n, sum_out);
	mk_budget_charge(mk_cause, MK_COST_WRITE);
	mk_login_reads_written(i, key, i->keys);
	return mk_watch_prefix(st, i, key, i->keys, mk_store_leave_at(st, i, key, MK_OP_ADD, began, s));
}
