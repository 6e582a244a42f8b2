/*
 * mysql/schema.c - tables are created and migrated
 *
 * What the database holds is recorded in meerkat_tables; a table whose record equals its
 * declaration costs one lookup. MySQL commits whatever changes a table at once, so the record
 * is written last, and a start that was interrupted is taken up by the next one: what is done
 * already is no failure. A lock lets one node at a time do it.
 */
#include "inner.h"

#include <mysqld_error.h>
#include <stdio.h>

/* Whole minutes: an index of a large table takes its time. */
#define PATIENCE 360
/* A lock's name has at most 64 characters. MySQL 9.6 has no MD5 and no SHA1. */
#define LOCK "CONCAT('meerkat ', SHA2(DATABASE(), 224))"

/* ---- one statement at a time ---------------------------------------------------------- */

bool schema_is_blocked(const struct mk_backend_conn *c)
{
	return c->code == ER_LOCK_WAIT_TIMEOUT;
}

static int told(struct mk_backend_conn *c, const char *what, struct mk_diag *d)
{
	if (d != NULL && !schema_is_blocked(c))
		mk_diag_add(d, "%s: %s: %s", c->db->host, what, c->reason);
	return -MK_EIO;
}

int schema_run(struct mk_backend_conn *c, const char *what, const char *sql,
	const struct mk_value *v, trip_fn *fn, void *arg, struct mk_diag *d)
{
	if (trip_begin(c, TRIP_OTHER, PATIENCE)) {
		trip_text(c, sql, v);
		if (trip_end(c, END_READS, fn, arg) == MK_STORE_OK)
			return 0;
	}
	return told(c, what, d);
}

/* The number in the first field of an answer. */
static void number_read(void *arg, unsigned, struct answer *a)
{
	if (answer_next(a))
		*(int64_t *)arg = answer_int(a, 0);
}

/* 1, 0 or -MK_EIO. */
static int table_exists(struct mk_backend_conn *c, const char *table, struct mk_diag *d)
{
	const struct mk_value name = mk_textz(table);
	int64_t n = 0;
	int r = schema_run(c, table, "SELECT COUNT(*) FROM information_schema.tables WHERE "
		"table_schema = DATABASE() AND table_name = ?", &name, number_read, &n, d);

	return r < 0 ? r : n != 0;
}

int schema_lock(struct mk_backend_conn *c, int wait, struct mk_diag *d)
{
	const struct mk_value v = mk_int(wait);
	int64_t is_ours = 0;
	int r = schema_run(c, "lock", "SELECT GET_LOCK(" LOCK ", ?)", &v, number_read, &is_ours, d);

	if (r == 0 && !is_ours) {
		snprintf(c->reason, sizeof c->reason, "another node changes the tables");
		return told(c, "lock", d);
	}
	/* The least that MySQL allows; see MIGRATION_ATTEMPTS. */
	return r < 0 ? r : schema_run(c, "lock", "SET @before = @@lock_wait_timeout, lock_wait_timeout = 1",
		NULL, NULL, NULL, d);
}

void schema_unlock(struct mk_backend_conn *c)
{
	if (!c->lost)
		(void)schema_run(c, "lock", "SET lock_wait_timeout = @before; DO RELEASE_LOCK(" LOCK ")",
			NULL, NULL, NULL, NULL);
}

/* ---- records ------------------------------------------------------------------------ */

int record_read(struct mk_backend_conn *c, const struct mk_table *t, trip_fn *fn, void *arg,
	struct mk_diag *d)
{
	const struct mk_value name = mk_textz(t->name);

	return schema_run(c, "meerkat_tables", "SELECT version, columns FROM meerkat_tables WHERE name = ?",
		&name, fn, arg, d);
}

static int record_write(struct mk_backend_conn *c, const struct mk_table *t, struct mk_diag *d)
{
	struct sql_gen g = { 0 };

	sql_begin(&g, &mysql_dialect);
	sql_describe(&g, t);
	const struct mk_value v[] = { mk_textz(t->name), mk_int(t->version), mk_textz(g.text.p) };
	int r = schema_run(c, t->name, "INSERT INTO meerkat_tables VALUES (?, ?, ?) ON DUPLICATE KEY "
		"UPDATE version = VALUES(version), columns = VALUES(columns)", v, NULL, NULL, d);
	sql_fini(&g);
	return r;
}

/* ---- tables ------------------------------------------------------------------------- */

static bool gen_begin(struct mk_backend_conn *c)
{
	if (!trip_begin(c, TRIP_OTHER, PATIENCE))
		return false;
	trip_next(c, NULL);
	return true;
}

/* Runs what was made since gen_begin. */
static int gen_run(struct mk_backend_conn *c, const struct mk_table *t, struct mk_diag *d)
{
	return trip_end(c, END_READS, NULL, NULL) == MK_STORE_OK ? 0 : told(c, t->name, d);
}

/* Drops a table that has no record. An interrupted start has left it, so it is empty. */
static int remains_drop(struct mk_backend_conn *c, const struct mk_table *t, struct mk_diag *d)
{
	int64_t n = 0;
	char sql[160];
	int r = table_exists(c, t->name, d);

	if (r <= 0)
		return r;
	snprintf(sql, sizeof sql, "SELECT 1 FROM `%s` LIMIT 1", t->name);
	if ((r = schema_run(c, t->name, sql, NULL, number_read, &n, d)) < 0)
		return r;
	if (n != 0) {
		mk_diag_add(d, "table %s: is in the database, but meerkat_tables does not know it", t->name);
		return -MK_EINVAL;
	}
	snprintf(sql, sizeof sql, "DROP TABLE `%s`", t->name);
	return schema_run(c, t->name, sql, NULL, NULL, NULL, d);
}

int table_create(struct mk_backend_conn *c, const struct mk_table *t, struct mk_diag *d)
{
	int r = remains_drop(c, t, d);

	if (r < 0)
		return r;
	if (!gen_begin(c))
		return told(c, t->name, d);
	sql_create_table(&c->gen, t);
	if (t->flags & MK_TABLE_TIME)
		parts_add(&c->gen);
	r = gen_run(c, t, d);
	return r == 0 ? record_write(c, t, d) : r;
}

int table_change(struct mk_backend_conn *c, const struct mk_table *t,
	const struct sql_change *what, struct mk_diag *d)
{
	/* The errors that mean "already done". */
	static const unsigned is_done[] = { [SQL_UNINDEX] = ER_CANT_DROP_FIELD_OR_KEY,
		[SQL_ADD] = ER_DUP_FIELDNAME, [SQL_INDEX] = ER_DUP_KEYNAME };
	struct sql_change left = *what;

	while ((left.unindex | left.add | left.index) != 0) {
		if (!gen_begin(c))
			return told(c, t->name, d);
		enum sql_step step = sql_change_next(&c->gen, &mysql_dialect, t, &left);
		if (gen_run(c, t, NULL) < 0 && c->code != is_done[step])
			return told(c, t->name, d);
	}
	return record_write(c, t, d);
}

int table_check(struct mk_backend_conn *c, const struct mk_table *t, struct mk_diag *d)
{
	int r = table_exists(c, t->name, d);

	if (r != 0)
		return r < 0 ? r : 0;
	mk_diag_add(d, TABLE_INCOMPLETE, t->name, "is missing");
	return -MK_EINVAL;
}

/* ---- all of them -------------------------------------------------------------------- */

static int generation_make(struct mk_backend_conn *c, struct mk_diag *d)
{
	const char *table = "meerkat_generation";
	int r = table_exists(c, table, d);

	return r < 0 ? r : r > 0 ? 0 : schema_run(c, table, GENERATION_CREATE
		" ENGINE=InnoDB DEFAULT CHARSET=utf8mb4", NULL, NULL, NULL, d);
}

static int apply(struct mk_backend_conn *c, const struct mk_table *const *tables,
	bool dry_run, struct mk_diag *d)
{
	int recorded = table_exists(c, "meerkat_tables", d), r = 0;

	if (recorded < 0)
		return recorded;
	if (!recorded && !dry_run)
		r = schema_run(c, "meerkat_tables", "CREATE TABLE meerkat_tables (name VARCHAR(64) "
			"NOT NULL PRIMARY KEY, version BIGINT NOT NULL, columns LONGTEXT NOT NULL) "
			"ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin", NULL, NULL, NULL, d);
	if (r == 0 && !dry_run)
		r = generation_make(c, d);
	return r == -MK_EIO ? r : tables_apply(c, tables, recorded != 0 || !dry_run, dry_run, d);
}

int schema_attempt(struct mk_backend_conn *c, const struct mk_table *const *tables,
	bool dry_run, struct mk_diag *d)
{
	c->code = 0;
	/* The connection is closed afterwards. */
	int r = schema_run(c, "session", "SET SESSION lock_wait_timeout = 120 "
		"/*M!100600 , max_statement_time = 0 */", NULL, NULL, NULL, d);

	if (r < 0 || dry_run)
		return r < 0 ? r : apply(c, tables, true, d);
	if ((r = schema_lock(c, 120, d)) < 0)
		return r;
	r = apply(c, tables, false, d);
	schema_unlock(c);
	return r;
}
