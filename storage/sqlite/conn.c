/*
 * sqlite/conn.c - one connection: opening, statements, values
 *
 * A connection is used by one thread at a time.
 */
#include "damage.h"
#include "vfs.h"

#include <meerkat/memory.h>
#include <stdio.h>
#include <stdlib.h>

/* The writer's cache holds the pages of a large batch. A reader's is emptied by every commit, and the
 * kernel has the same pages, so it only needs to hold the upper pages of the tables that a login reads. */
#define WRITER_CACHE (8 << 20)
#define READER_CACHE (256 << 10)

int conn_exec(struct mk_backend_conn *c, const char *sql)
{
	return sqlite3_exec(c->h, sql, NULL, NULL, NULL);
}

int conn_exec_kept(struct mk_backend_conn *c, sqlite3_stmt **kept, const char *sql)
{
	int rc = SQLITE_OK;

	if (*kept == NULL)
		rc = sqlite3_prepare_v3(c->h, sql, -1, SQLITE_PREPARE_PERSISTENT, kept, NULL);
	if (rc != SQLITE_OK)
		return rc;
	sqlite3_step(*kept);
	return sqlite3_reset(*kept);   /* the step's error, or SQLITE_OK        */
}

int64_t conn_ask(struct mk_backend_conn *c, const char *sql)
{
	sqlite3_stmt *s = NULL;
	int64_t n = -1;

	if (sqlite3_prepare_v2(c->h, sql, -1, &s, NULL) == SQLITE_OK && sqlite3_step(s) == SQLITE_ROW)
		n = sqlite3_column_int64(s, 0);
	sqlite3_finalize(s);
	return n;
}

/* text is a literal with one number in it. */
static int pragma(struct mk_backend_conn *c, const char *text, int64_t value)
{
	char sql[96];

	snprintf(sql, sizeof sql, "PRAGMA %s = %lld", text, (long long)value);
	return conn_exec(c, sql);
}

static int64_t writer_cache(void)
{
	int64_t share = mk_memory_limit() / 32;

	return share < WRITER_CACHE ? share : WRITER_CACHE;
}

int conn_init(struct mk_backend_conn *c, struct mk_backend_db *db, bool writes)
{
	int64_t cache = db->cache != 0 ? db->cache : writes ? writer_cache() : READER_CACHE;

	c->db = db;
	int rc = vfs_open(c, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE);
	if (rc == SQLITE_OK) {
		sqlite3_extended_result_codes(c->h, 1);
		sqlite3_busy_timeout(c->h, (int)db->busy_timeout);
	}
	/* It has an effect only before the first write to a file. */
	if (rc == SQLITE_OK && writes && db->page_size != 0)
		rc = pragma(c, "page_size", db->page_size);
	if (rc == SQLITE_OK)
		rc = conn_exec(c, "PRAGMA journal_mode = WAL");
	if (rc == SQLITE_OK)
		rc = conn_exec(c, writes && db->synchronous == 0 ? "PRAGMA synchronous = FULL"
		                                                 : "PRAGMA synchronous = NORMAL");
	if (rc == SQLITE_OK)
		rc = pragma(c, "cache_size", -(cache / 1024));
	if (rc == SQLITE_OK)
		rc = pragma(c, "mmap_size", db->mmap);
	if (rc == SQLITE_OK && writes)
		rc = pragma(c, "journal_size_limit", WAL_KEPT_BYTES);
	if (rc == SQLITE_OK && writes)
		checkpoint_init(c);
	if (rc == SQLITE_OK && writes)
		rc = rows_table_make(c);
	if (rc == SQLITE_OK && !writes)
		rc = conn_exec(c, "PRAGMA query_only = ON");
	if (rc == SQLITE_OK)
		return 0;
	status_of(c, rc);
	conn_fini(c);
	return -MK_EIO;
}

static void stmts_drop(struct mk_backend_conn *c)
{
	for (unsigned i = 0; i < STMT_SLOTS; i++)
		if (c->stmt[i].s != NULL)
			sqlite3_finalize(c->stmt[i].s);
	memset(c->stmt, 0, sizeof c->stmt);
	c->stmts = 0;
}

void conn_fini(struct mk_backend_conn *c)
{
	stmts_drop(c);
	sqlite3_finalize(c->begin);
	sqlite3_finalize(c->commit);
	sqlite3_finalize(c->begin_writing);
	c->begin = c->begin_writing = c->commit = NULL;
	c->fts5 = NULL;
	sql_fini(&c->gen);
	sqlite3_close_v2(c->h);
	c->h = NULL;
}

sqlite3_stmt *stmt_get(struct mk_backend_conn *c, const struct mk_table *t,
	enum sql_stmt kind, uint32_t bits, uint32_t columns)
{
	uint64_t hash = ((uint64_t)(uintptr_t)t ^ (uint64_t)kind << 48 ^ (uint64_t)bits << 40 ^
		columns) * UINT64_C(0x9e3779b97f4a7c15);
	unsigned i = (unsigned)(hash >> 40) % STMT_SLOTS;
	struct stmt *s;

	for (;; i = (i + 1) % STMT_SLOTS) {
		s = &c->stmt[i];
		if (s->s == NULL)
			break;
		if (s->table == t && s->kind == kind && s->bits == bits && s->columns == columns)
			return s->s;
	}
	if (c->stmts >= STMT_SLOTS / 4 * 3) {
		/* More shapes than any set of plugins uses: begin anew. */
		stmts_drop(c);
		return stmt_get(c, t, kind, bits, columns);
	}
	struct stmt want = { .table = t, .kind = kind, .bits = bits, .columns = columns };
	sql_begin(&c->gen, &sqlite_dialect);
	sql_stmt(&c->gen, t, kind, bits, columns);
	if (sqlite3_prepare_v3(c->h, c->gen.text.p, (int)c->gen.text.n, SQLITE_PREPARE_PERSISTENT,
	    &want.s, NULL) != SQLITE_OK)
		return NULL;
	*s = want;
	c->stmts++;
	return s->s;
}

int stmt_bind(sqlite3_stmt *s, int at, const struct mk_value *v, uint32_t n)
{
	for (uint32_t i = 0; i < n; i++, at++) {
		const void *p = v[i].as.b.p;
		switch (v[i].type) {
		case MK_INT:
			sqlite3_bind_int64(s, at, v[i].as.i);
			break;
		case MK_TEXT:
			sqlite3_bind_text64(s, at, v[i].as.b.n != 0 ? p : "", v[i].as.b.n,
				SQLITE_STATIC, SQLITE_UTF8);
			break;
		case MK_BLOB:
			/* A blob at NULL would be NULL. */
			sqlite3_bind_blob64(s, at, v[i].as.b.n != 0 ? p : "", v[i].as.b.n,
				SQLITE_STATIC);
			break;
		default:
			sqlite3_bind_null(s, at);
		}
	}
	return at;
}

static struct mk_value column_value(sqlite3_stmt *s, int i, uint16_t type, struct mk_arena *a)
{
	sqlite3_value *value = sqlite3_column_value(s, i);     /* usable, as the connection has no mutex */

	if (sqlite3_value_type(value) == SQLITE_NULL)
		return mk_absent();
	if (type == MK_INT)
		return mk_int(sqlite3_value_int64(value));
	/* Also for a text, which SQLite would otherwise copy to end it with a NUL. */
	const void *p = sqlite3_value_blob(value);
	size_t n = (size_t)sqlite3_value_bytes(value);
	struct mk_value v = mk_blob(mk_arena_strndup(a, p, n), n);
	v.type = (uint8_t)type;
	return v;
}

sqlite3_stmt *stmt_call(struct mk_backend_conn *c, const struct mk_table *t,
	const struct sql_call *q)
{
	sqlite3_stmt *s = stmt_get(c, t, q->kind, q->bits, q->columns);

	if (s != NULL)
		stmt_bind(s, 1, q->v, q->n);
	return s;
}

void stmt_row(sqlite3_stmt *s, const struct mk_table *t, struct mk_arena *a,
	struct mk_row *out)
{
	uint32_t n = (uint32_t)sqlite3_data_count(s) - 1;
	struct mk_value *v = mk_arena_alloc(a, n * sizeof *v);

	for (uint32_t i = 0; i < n; i++)
		v[i] = column_value(s, (int)i, t->columns[i].type, a);
	out->v = v;
	out->n = n;
	out->version = (uint64_t)sqlite3_column_int64(s, (int)n);
}

enum mk_store_status status_of(struct mk_backend_conn *c, int rc)
{
	switch (rc & 0xff) {
	case SQLITE_OK:
	case SQLITE_DONE:
	case SQLITE_ROW:
		return MK_STORE_OK;
	case SQLITE_CONSTRAINT:
		return MK_STORE_CONFLICT;
	case SQLITE_TOOBIG:
	case SQLITE_MISMATCH:
	case SQLITE_RANGE:
		return MK_STORE_INVALID;
	}
	if (is_damage(rc)) {
		damage_report(c, is_damage(sqlite3_errcode(c->h)) ? sqlite3_errmsg(c->h)
			: sqlite3_errstr(rc));
		return MK_STORE_RETRY;
	}
	c->met_full |= rc == SQLITE_FULL || rc == SQLITE_IOERR_SHMSIZE;
	/* One line a second: a full disk fails every call. */
	mk_usec now = mk_now_usec(), last = atomic_load(&c->db->complained);
	if ((last == 0 || now - last > 1000000) &&
	    atomic_compare_exchange_strong(&c->db->complained, &last, now))
		mk_log(c->db->inst, MK_ERROR, "SQLite failed", "file=%s code=%d reason=%s",
			c->db->path, rc, c->h != NULL ? sqlite3_errmsg(c->h) : sqlite3_errstr(rc));
	return MK_STORE_RETRY;
}

enum mk_store_status stmt_run(struct mk_backend_conn *c, sqlite3_stmt *s)
{
	if (s == NULL)
		return status_of(c, sqlite3_extended_errcode(c->h));
	int rc = sqlite3_step(s);
	enum mk_store_status status = status_of(c, rc);
	sqlite3_reset(s);
	return status;
}

enum mk_store_status stmt_run_once(struct mk_backend_conn *c, const char *sql, const struct mk_value *v,
	uint32_t n)
{
	sqlite3_stmt *s = NULL;
	enum mk_store_status status;

	if (sqlite3_prepare_v2(c->h, sql, -1, &s, NULL) == SQLITE_OK)
		stmt_bind(s, 1, v, n);
	status = stmt_run(c, s);
	sqlite3_finalize(s);
	return status;
}
