/*
 * sqlite/damage.c - a damaged page fails only the calls that need it
 *
 * Such a call answers RETRY. Write-behind would repeat its batch for ever, and all other rows would wait
 * behind it. So the rows that belong on a damaged page are set aside, in a new table with the same columns.
 * They are durable there, a backup includes them, and they move to their own table when that works again.
 */
#include "damage.h"

#include <meerkat/backup.h>
#include <stdio.h>

#define RETRY_USEC  (10 * INT64_C(1000000))
#define REPORT_USEC (60 * 1000000)

const struct mk_metric *const damage_metrics[] = {
	[METRIC_DAMAGE] = &(const struct mk_metric){ sizeof(struct mk_metric), MK_COUNTER, "damage_total",
		"Times the database or its WAL was found damaged" },
	[METRIC_SET_ASIDE] = &(const struct mk_metric){ sizeof(struct mk_metric), MK_COUNTER,
		"rows_set_aside_total", "Rows that wait in another table, because their page is damaged" },
	NULL
};

void damage_count(struct mk_backend_db *db, uint32_t metric, int64_t n)
{
	if (db->inst != NULL)
		mk_metric_add(db->inst, metric, n);
}

bool is_damage(int rc)
{
	return (rc & 0xff) == SQLITE_CORRUPT || (rc & 0xff) == SQLITE_NOTADB;
}

/* True at most once in REPORT_USEC. */
static bool is_due(_Atomic mk_usec *reported)
{
	mk_usec now = mk_now_usec(), last = atomic_load(reported);

	return (last == 0 || now - last > REPORT_USEC) &&
	       atomic_compare_exchange_strong(reported, &last, now);
}

void damage_report(struct mk_backend_conn *c, const char *reason)
{
	c->met_damage = true;
	mk_database_met_damage(DAMAGE_ADVICE);
	damage_count(c->db, METRIC_DAMAGE, 1);
	if (is_due(&c->db->reported_damage))
		mk_log(c->db->inst, MK_ERROR, "the database is damaged; " DAMAGE_ADVICE, "file=%s reason=%s",
			c->db->path, reason);
}

void damage_report_repair(struct mk_backend_db *db, uint32_t page)
{
	damage_count(db, METRIC_DAMAGE, 1);
	if (is_due(&db->reported_repair))
		mk_log(db->inst, MK_WARN,
			"the database was damaged; a flipped bit is repaired, nothing is lost",
			"file=%s page=%u", db->path, page);
}

/* ---- setting rows aside -------------------------------------------------------------- */

struct aside_request {
	struct request r;
	const struct mk_write **rows;
	uint32_t n;
};

static enum mk_store_status row_set_aside(struct mk_backend_conn *c, const struct mk_write *w)
{
	const struct mk_table *t = w->table;
	uint32_t columns = sql_measure(t).columns;
	sqlite3_stmt *s = NULL;
	enum mk_store_status status;

	sql_begin(&c->gen, &sqlite_dialect);
	sql_add(&c->gen, "CREATE TABLE IF NOT EXISTS ");
	sql_name(&c->gen, ASIDE, t->name);
	sql_add(&c->gen, " AS SELECT ");
	for (uint32_t k = 0; k < columns; k++) {
		sql_name(&c->gen, t->columns[k].name, NULL);
		sql_add(&c->gen, ", ");
	}
	sql_add(&c->gen, "_version FROM ");
	sql_name(&c->gen, t->name, NULL);
	sql_add(&c->gen, " WHERE false");
	status = status_of(c, conn_exec(c, c->gen.text.p));
	if (status != MK_STORE_OK)
		return status;

	sql_begin(&c->gen, &sqlite_dialect);
	sql_add(&c->gen, "INSERT INTO ");
	sql_name(&c->gen, ASIDE, t->name);
	sql_add(&c->gen, " VALUES ");
	sql_row(&c->gen, t);
	if (sqlite3_prepare_v2(c->h, c->gen.text.p, -1, &s, NULL) == SQLITE_OK)
		sqlite3_bind_int64(s, stmt_bind(s, 1, w->row, columns), mk_uid());
	status = stmt_run(c, s);
	sqlite3_finalize(s);
	return status;
}

static enum mk_store_status aside_run(struct mk_backend_conn *c, struct request *r)
{
	const struct aside_request *q = (struct aside_request *)r;

	if (c->db->aside_retry_at == 0)
		c->db->aside_retry_at = mk_now_usec() + RETRY_USEC;
	/* Any other status would make write-behind give the rows up. */
	for (uint32_t k = 0; k < q->n; k++)
		if (row_set_aside(c, q->rows[k]) != MK_STORE_OK)
			return MK_STORE_RETRY;
	return MK_STORE_OK;
}

enum mk_store_status set_aside(struct mk_backend_conn *c, const struct mk_write **rows, uint32_t n)
{
	struct aside_request q = { .r.run = aside_run, .rows = rows, .n = n };
	enum mk_store_status s = write_submit(c, &q.r);

	if (s != MK_STORE_OK)
		return s;
	damage_count(c->db, METRIC_SET_ASIDE, n);
	if (is_due(&c->db->reported_aside))
		mk_log(c->db->inst, MK_ERROR,
			"rows for a damaged page are set aside until the database is repaired",
			"file=%s table=%s rows=%u", c->db->path, rows[0]->table->name, n);
	return s;
}

enum mk_store_status set_aside_delete(struct mk_backend_conn *writer, const struct mk_table *t,
	const struct sql_call *q)
{
	char name[80];
	sqlite3_stmt *s = NULL;

	if (writer->db->aside_retry_at == 0)
		return MK_STORE_OK;
	snprintf(name, sizeof name, ASIDE "%s", t->name);
	if (sqlite3_table_column_metadata(writer->h, NULL, name, NULL, NULL, NULL, NULL, NULL, NULL) ==
	    SQLITE_ERROR)
		return MK_STORE_OK;
	struct sql_dialect without_indexes = sqlite_dialect;
	without_indexes.names_index = false;
	sql_begin(&writer->gen, &without_indexes);
	sql_stmt(&writer->gen, &(struct mk_table){ .name = name, .columns = t->columns }, q->kind, q->bits,
		q->columns);
	if (sqlite3_prepare_v2(writer->h, writer->gen.text.p, -1, &s, NULL) == SQLITE_OK)
		stmt_bind(s, 1, q->v, q->n);
	enum mk_store_status status = stmt_run(writer, s);
	sqlite3_finalize(s);
	return status;
}

/* ---- taking them back ---------------------------------------------------------------- */

/* The table may have got more columns since, so those of `aside` are named. */
static void table_restore(struct mk_backend_conn *c, const char *aside)
{
	const char *table = aside + strlen(ASIDE);
	sqlite3_stmt *s = NULL;
	int rc;

	sql_begin(&c->gen, &sqlite_dialect);
	sql_add(&c->gen, "BEGIN IMMEDIATE; INSERT OR IGNORE INTO ");
	sql_name(&c->gen, table, NULL);
	sqlite3_prepare_v2(c->h, "SELECT name FROM pragma_table_info(?) ORDER BY cid", -1, &s, NULL);
	sqlite3_bind_text(s, 1, aside, -1, SQLITE_STATIC);
	for (const char *before = " ("; sqlite3_step(s) == SQLITE_ROW; before = ", ") {
		sql_add(&c->gen, before);
		sql_name(&c->gen, (const char *)sqlite3_column_text(s, 0), NULL);
	}
	sqlite3_finalize(s);
	sql_add(&c->gen, ") SELECT * FROM ");
	sql_name(&c->gen, aside, NULL);
	sql_add(&c->gen, "; DROP TABLE ");
	sql_name(&c->gen, aside, NULL);
	sql_add(&c->gen, "; COMMIT");
	rc = conn_exec(c, c->gen.text.p);
	if (status_of(c, rc) == MK_STORE_OK)
		mk_log(c->db->inst, MK_NOTICE, "rows that were set aside are back in their table",
			"file=%s table=%s", c->db->path, table);
	else
		c->db->aside_retry_at = mk_now_usec() + RETRY_USEC;
	if (!sqlite3_get_autocommit(c->h))
		conn_exec(c, "ROLLBACK");
}

/* The name of the next table with rows that were set aside, in a; NULL after the last. */
static const char *next_aside(struct mk_backend_conn *c, struct mk_arena *a, const char *after)
{
	const char *name = NULL;
	sqlite3_stmt *s = NULL;

	sqlite3_prepare_v2(c->h, "SELECT name FROM sqlite_master WHERE name GLOB '" ASIDE "*' AND name > ? "
		"ORDER BY name", -1, &s, NULL);
	sqlite3_bind_text(s, 1, after, -1, SQLITE_STATIC);
	int rc = sqlite3_step(s);
	if (rc == SQLITE_ROW)
		name = mk_arena_strdup(a, (const char *)sqlite3_column_text(s, 0));
	else if (rc != SQLITE_DONE)
		c->db->aside_retry_at = mk_now_usec() + RETRY_USEC;
	sqlite3_finalize(s);
	return name;
}

void set_aside_restore(struct mk_backend_conn *writer)
{
	struct mk_arena *a = mk_arena_new();

	writer->db->aside_retry_at = 0;
	for (const char *name = ""; (name = next_aside(writer, a, name)) != NULL;)
		table_restore(writer, name);
	mk_arena_free(&a);
}
