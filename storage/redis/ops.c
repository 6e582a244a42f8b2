/*
 * redis/ops.c - the operations of meerkat/backend.h
 */
#include "inner.h"

#include <stdio.h>
#include <stdlib.h>

#include <meerkat/array.h>
#include <meerkat/full.h>

#include "../sql/call.h"

#define SUMS 1000                      /* others may change the row meanwhile   */

/* The table's UNIQUE columns, of a domain. */
static void unique_add(struct words *w, const struct mk_table *t, const struct mk_value *domain)
{
	int64_t n = 0;

	for (const struct mk_column *c = t->columns; c->name != NULL; c++)
		n += (c->flags & MK_COL_UNIQUE) != 0;
	word_int(w, n);
	for (uint32_t i = 0; t->columns[i].name != NULL; i++)
		if (t->columns[i].flags & MK_COL_UNIQUE) {
			word_int(w, i);
			word_key(w, "", domain, 1);
		}
}

static void sorted_add(struct words *w, const struct sql_shape *s)
{
	word_text(w, s->keys > s->parts ? "1" : "0");
}

/* ---- reading --------------------------------------------------------------------- */

/* Rows of an array from element first on; false: one is damaged. */
static bool rows_read(const struct mk_table *t, const redisReply *r, size_t first, struct mk_arena *a,
	struct mk_rows *out)
{
	size_t n = r->elements > first ? r->elements - first : 0;
	struct mk_row *row = mk_arena_alloc(a, n * sizeof *row + 1);

	for (size_t i = 0; i < n; i++)
		if (!row_read(t, r->element[first + i], a, &row[i]))
			return false;
	*out = (struct mk_rows){ .row = row, .n = (uint32_t)n };
	return true;
}

static enum mk_store_status damaged(const struct mk_table *t)
{
	mk_log(NULL, MK_ERROR, "Redis has a damaged row", "table=%s", t->name);
	return MK_STORE_RETRY;
}

static enum mk_store_status op_get_many(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *const *keys, uint32_t n, struct mk_arena *a, struct mk_row *out)
{
	struct sql_shape s = sql_measure(t);
	enum mk_store_status status;

	memset(out, 0, n * sizeof *out);
	call_begin(c, "many");
	word_text(&c->words, t->name);
	word_int(&c->words, n);
	for (uint32_t i = 0; i < n; i++) {
		word_key(&c->words, "", keys[i], s.parts);
		word_key(&c->words, "", keys[i] + s.parts, s.keys - s.parts);
	}
	redisReply *r = call_end(c, false, &status);
	if (r == NULL)
		return status;
	for (size_t i = 0; i < r->elements && i < n; i++)
		if (r->element[i]->type == REDIS_REPLY_STRING && !row_read(t, r->element[i], a, &out[i]))
			status = damaged(t);
	freeReplyObject(r);
	return status;
}

static enum mk_store_status op_get(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key, struct mk_arena *a, struct mk_row *out)
{
	struct mk_row row;
	enum mk_store_status s = op_get_many(c, t, &key, 1, a, &row);

	if (s != MK_STORE_OK)
		return s;
	if (row.v == NULL)
		return MK_STORE_NOTFOUND;
	*out = row;
	return s;
}

/* what, and how many at most (0 = all): see the script. */
static redisReply *range(struct mk_backend_conn *c, const char *what, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, enum mk_store_status *status)
{
	struct sql_shape s = sql_measure(t);
	struct words *w = &c->words;
	int64_t n = 0;

	call_begin(c, "range");
	word_text(w, what);
	word_text(w, t->name);
	word_key(w, "", partition, s.parts);
	sorted_add(w, &s);
	if (r->after != NULL)
		word_key(w, "(", r->after, s.keys - s.parts);
	else
		word_text(w, "-");
	if (r->before != NULL)
		word_key(w, "(", r->before, s.keys - s.parts);
	else
		word_text(w, "+");
	word_int(w, r->limit);
	word_text(w, r->backward ? "1" : "0");
	for (uint32_t i = 0; r->equals != NULL && i < s.columns; i++)
		n += r->equals[i].type != 0;
	word_int(w, n);
	for (uint32_t i = 0; r->equals != NULL && i < s.columns; i++)
		if (r->equals[i].type != 0) {
			word_int(w, i);
			word_value(w, &r->equals[i]);
		}
	unique_add(w, t, partition);
	return call_end(c, *what == 'e', status);
}

static enum mk_store_status op_query(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r,
	struct mk_arena *a, struct mk_rows *out)
{
	enum mk_store_status s;
	redisReply *reply = range(c, "rows", t, partition, r, &s);

	if (reply == NULL)
		return s;
	if (!rows_read(t, reply, 1, a, out))
		s = damaged(t);
	else
		out->more = reply->element[0]->integer != 0;
	freeReplyObject(reply);
	return s;
}

static enum mk_store_status range_number(struct mk_backend_conn *c, const char *what,
	const struct mk_table *t, const struct mk_value *partition, const struct mk_range *r,
	uint64_t *out)
{
	enum mk_store_status s;
	redisReply *reply = range(c, what, t, partition, r, &s);

	if (reply != NULL)
		*out = (uint64_t)reply->integer;
	freeReplyObject(reply);
	return s;
}

static enum mk_store_status op_count(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	return range_number(c, "count", t, partition, r, out);
}

static enum mk_store_status op_delete_range(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	return range_number(c, "erase", t, partition, r, out);
}

static enum mk_store_status op_scan(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, const struct mk_value *after, uint32_t limit, struct mk_arena *a,
	struct mk_rows *out)
{
	struct sql_shape s = sql_measure(t);
	struct mk_value d = mk_text(domain);
	enum mk_store_status status;

	call_begin(c, "scan");
	word_text(&c->words, t->name);
	sorted_add(&c->words, &s);
	word_key(&c->words, "", &d, domain.n != 0);
	word_key(&c->words, "", after, after != NULL ? s.parts : 0);
	word_key(&c->words, "", after != NULL ? after + s.parts : NULL,
		after != NULL ? s.keys - s.parts : 0);
	word_int(&c->words, (int64_t)limit + 1);
	redisReply *r = call_end(c, false, &status);
	if (r == NULL)
		return status;
	if (!rows_read(t, r, 0, a, out))
		status = damaged(t);
	out->more = out->n > limit;
	if (out->more)
		out->n = limit;
	freeReplyObject(r);
	return status;
}

static enum mk_store_status op_ping(struct mk_backend_conn *c)
{
	enum mk_store_status s;

	call_begin(c, "tables");
	freeReplyObject(call_end(c, false, &s));
	return s;
}

/* ---- writing ---------------------------------------------------------------------- */

static redisReply *write_all(struct mk_backend_conn *c, const char *how, const struct mk_write *w,
	uint32_t n, enum mk_store_status *status)
{
	struct words *to = &c->words;
	/* Appended rows could exceed maxmemory by any amount. */
	bool has_reserve = mk_reserve_allowed() != MK_RESERVE_NONE && !mk_streq(how, "keep");

	call_begin(c, has_reserve ? "write_reserve" : "write");
	word_text(to, how);
	word_int(to, n);
	for (uint32_t i = 0; i < n; i++) {
		struct sql_shape s = sql_measure(w[i].table);
		bool is_put = w[i].op == MK_WRITE_PUT;
		uint64_t version = is_put ? w[i].expect : MK_ANY;
		word_text(to, w[i].table->name);
		word_key(to, "", w[i].row, s.parts);
		word_key(to, "", w[i].row + s.parts, s.keys - s.parts);
		sorted_add(to, &s);
		if (version == MK_ANY || version == MK_NEW) {
			word_text(to, version == MK_ANY ? "" : "new");
		} else {
			for (int shift = 56; shift >= 0; shift -= 8)
				word_byte(to, (unsigned char)(version >> shift));
			word_end(to);
		}
		if (is_put)
			word_row(to, w[i].row, s.columns, (uint64_t)mk_uid());
		else
			word_text(to, "");
		unique_add(to, w[i].table, w[i].row);
	}
	return call_end(c, true, status);
}

static enum mk_store_status op_write(struct mk_backend_conn *c, const struct mk_write *w,
	uint32_t n, uint32_t *failed_out)
{
	enum mk_store_status s;
	redisReply *r = write_all(c, "write", w, n, &s);

	if (r == NULL)
		return s;
	if (r->element[0]->integer != 0) {
		*failed_out = (uint32_t)r->element[1]->integer;
		s = MK_STORE_CONFLICT;
	} else if (n == 1 && w->op == MK_WRITE_DELETE && r->element[1]->integer != 0) {
		s = MK_STORE_NOTFOUND;
	}
	freeReplyObject(r);
	return s;
}

static enum mk_store_status op_append(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n)
{
	enum mk_store_status s;

	freeReplyObject(write_all(c, "keep", w, n, &s));
	return s;
}

/* Scripts have no numbers of 64 bits: the sum is made here, and written if nobody changed the row. */
static enum mk_store_status op_add(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key, uint32_t column, int64_t n, int64_t *out)
{
	struct sql_shape s = sql_measure(t);
	struct mk_arena *a = mk_arena_new();
	enum mk_store_status status = MK_STORE_CONFLICT;
	struct mk_value row[32];
	uint32_t failed;

	for (int i = 0; i < SUMS && status == MK_STORE_CONFLICT; i++) {
		struct mk_write w = { .op = MK_WRITE_PUT, .table = t, .row = row, .expect = MK_NEW };
		struct mk_row was;
		int64_t sum = n;
		status = op_get(c, t, key, a, &was);
		if (status == MK_STORE_OK) {
			memcpy(row, was.v, s.columns * sizeof *row);
			w.expect = was.version;
			if (row[column].type != 0 && __builtin_add_overflow(row[column].as.i, n, &sum)) {
				status = MK_STORE_INVALID;
				break;
			}
		} else if (status == MK_STORE_NOTFOUND) {
			struct sql_call q;
			call_sum(&q, t, key, column, n);
			memcpy(row, q.v, s.columns * sizeof *row);
		} else {
			break;
		}
		row[column] = mk_int(sum);
		status = op_write(c, &w, 1, &failed);
		if (status == MK_STORE_OK)
			*out = sum;
	}
	mk_arena_free(&a);
	return status;
}

static enum mk_store_status op_drop_domain(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, uint64_t *out)
{
	struct mk_value d = mk_text(domain);
	enum mk_store_status s;
	uint64_t sum = 0;
	bool more = true;

	while (more) {
		call_begin(c, "drop");
		word_text(&c->words, t->name);
		word_key(&c->words, "", &d, 1);
		unique_add(&c->words, t, &d);
		redisReply *r = call_end(c, true, &s);
		if (r == NULL)
			return s;
		sum += (uint64_t)r->element[0]->integer;
		more = r->element[1]->integer != 0;
		freeReplyObject(r);
	}
	*out = sum;
	return MK_STORE_OK;
}

/* ---- tables ------------------------------------------------------------------------ */

static enum mk_store_status op_tables(struct mk_backend_conn *c, void (*fn)(void *arg, const char *name),
	void *arg)
{
	enum mk_store_status s;

	call_begin(c, "tables");
	redisReply *r = call_end(c, false, &s);
	for (size_t i = 0; r != NULL && i + 1 < r->elements; i += 2)
		fn(arg, r->element[i]->str);
	freeReplyObject(r);
	return s;
}

/* After a call has failed. The start waits for -MK_EAGAIN. */
static int call_failure(const struct mk_backend_conn *c, struct mk_diag *d)
{
	mk_diag_add(d, "Redis at %s: %s", c->db->conf->target.host, c->reason);
	return c->is_refused ? -MK_EIO : -MK_EAGAIN;
}

static int table_apply(struct mk_backend_conn *c, const struct mk_table *t, const redisReply *records,
	bool dry_run, struct mk_diag *d)
{
	const char *record = NULL;
	struct sql_change what;
	int r = 1;

	for (size_t i = 0; i + 1 < records->elements; i += 2)
		if (strcmp(records->element[i]->str, t->name) == 0)
			record = records->element[i + 1]->str;
	if (record != NULL) {
		int64_t version = strtoll(record, NULL, 10);
		r = sql_compare(t, version, mk_strz(record + strcspn(record, " ") + 1), &what, d);
		for (uint32_t i = 0; r > 0 && t->columns[i].name != NULL; i++)
			if ((what.index & UINT32_C(1) << i) && (t->columns[i].flags & MK_COL_UNIQUE)) {
				mk_diag_add(d, "table %s: column %s can't become UNIQUE in Redis", t->name,
					t->columns[i].name);
				r = -MK_EINVAL;
			}
		if (r > 0)
			sql_tell(c->db->inst, t, version, &what, dry_run, d);
	} else if (dry_run) {
		mk_diag_add(d, "table %s: is created (version %u)", t->name, t->version);
	}
	if (r <= 0 || dry_run)
		return r < 0 ? r : 0;
	struct sql_gen g = { 0 };
	enum mk_store_status s;
	char version[16];
	snprintf(version, sizeof version, "%u ", t->version);
	sql_begin(&g, &(const struct sql_dialect){ .quote = '"' });
	sql_add(&g, version);
	sql_describe(&g, t);
	call_begin(c, "record");
	word_text(&c->words, t->name);
	word_text(&c->words, g.text.p);
	freeReplyObject(call_end(c, true, &s));
	sql_fini(&g);
	return s == MK_STORE_OK ? 0 : call_failure(c, d);
}

int tables_apply(struct mk_backend_conn *c, const struct mk_table *const *tables, uint32_t n,
	bool dry_run, struct mk_diag *d)
{
	enum mk_store_status s;
	int r = 0;

	call_begin(c, "tables");
	redisReply *records = call_end(c, false, &s);
	if (records == NULL)
		return call_failure(c, d);
	/* Report all faulty declarations, not only the first. */
	for (uint32_t i = 0; i < n && r != -MK_EAGAIN && r != -MK_EIO; i++) {
		int e = table_apply(c, tables[i], records, dry_run, d);
		if (e < 0)
			r = e;
	}
	freeReplyObject(records);
	return r;
}

/* ---- databases ---------------------------------------------------------------------- */

/* Keeps the declarations, in case the server loses its data. */
static void tables_keep(struct mk_backend_db *db, const struct mk_table *const *tables, uint32_t n)
{
	pthread_mutex_lock(&db->lock);
	MK_GROW(db->tables, db->n + n + 1);
	for (uint32_t i = 0; i < n; i++) {
		uint32_t k = 0;
		while (k < db->n && db->tables[k] != tables[i])
			k++;
		if (k == db->n)
			db->tables[db->n++] = tables[i];
	}
	pthread_mutex_unlock(&db->lock);
}

static int declare(struct mk_backend_db *db, const struct mk_table *const *tables, bool dry_run,
	struct mk_diag *d)
{
	struct mk_backend_conn *c = mk_alloc(sizeof *c);
	uint32_t n = 0;

	while (tables != NULL && tables[n] != NULL)
		n++;
	int r = conn_init(c, db);
	if (r < 0)
		mk_diag_add(d, "Redis at %s: %s", db->conf->target.host, c->reason);
	else
		r = tables_apply(c, tables, n, dry_run, d);
	if (r == 0)
		tables_keep(db, tables, n);
	conn_fini(c);
	mk_free(c);
	return r;
}

static int db_declare(struct mk_backend_db *db, const struct mk_table *const *tables,
	struct mk_diag *d)
{
	return declare(db, tables, false, d);
}

static void db_close(struct mk_backend_db *db)
{
	audit_detach(db->inst, db);
	sentinels_free(&db->sentinels);
	losses_fini(db);
	pthread_mutex_destroy(&db->lock);
	mk_free(db->tables);
	mk_free(db);
}

static int db_open(struct mk_inst *i, const void *conf, const struct mk_table *const *tables,
	bool dry_run, struct mk_diag *d, struct mk_backend_db **db_out)
{
	struct mk_backend_db *db = mk_alloc(sizeof *db);

	db->inst = i;
	db->conf = conf;
	pthread_mutex_init(&db->lock, NULL);
	losses_init(db, dry_run);
	if (db->conf->target.sentinel_master != NULL && *db->conf->target.sentinel_master != '\0')
		db->sentinels = sentinels_new(i, &db->conf->target);
	int r = declare(db, tables, dry_run, d);
	if (r < 0 || dry_run) {
		db_close(db);
		return r;
	}
	audit_attach(i, db);
	*db_out = db;
	return 0;
}

static int conn_open(struct mk_backend_db *db, struct mk_backend_conn **out)
{
	struct mk_backend_conn *c = mk_alloc(sizeof *c);

	if (conn_init(c, db) < 0) {
		conn_fini(c);
		mk_free(c);
		return -MK_EIO;
	}
	*out = c;
	return 0;
}

static void conn_close(struct mk_backend_conn *c)
{
	conn_fini(c);
	mk_free(c);
}

const struct mk_backend redis_backend = {
	.size = sizeof redis_backend,
	.caps = MK_CAP_RANGE | MK_CAP_DURABLE | MK_CAP_SHARED,
	.db_open = db_open, .db_declare = db_declare, .db_close = db_close,
	.conn_open = conn_open, .conn_close = conn_close,
	.get = op_get, .query = op_query, .count = op_count,
	.delete_range = op_delete_range, .add = op_add, .write = op_write,
	.append = op_append, .scan = op_scan, .drop_domain = op_drop_domain, .ping = op_ping,
	.get_many = op_get_many, .tables = op_tables,
};
