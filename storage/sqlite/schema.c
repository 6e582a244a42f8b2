/*
 * sqlite/schema.c - tables are created and migrated
 *
 * What the database holds is recorded in meerkat_tables; a table whose record
 * equals its declaration costs one lookup, however many rows it has.
 */
#include "damage.h"

#include "../sql/fts5.h"

const struct sql_dialect sqlite_dialect = {
	.quote = '"',
	.type = { "", "TEXT", "INTEGER", "BLOB" },
	.key_type = { "", "TEXT", "INTEGER", "BLOB" },
	.table_tail = " WITHOUT ROWID",
	.append_tail = " ON CONFLICT DO NOTHING",
	.append_from = ROWS_TABLE,
	.search = fts5_search,
	.rowid_type = "INTEGER PRIMARY KEY",
	.names_index = true,
	.position = "instr",
};

static int failed(struct mk_backend_conn *c, const struct mk_table *t, struct mk_diag *d)
{
	mk_diag_add(d, "%s: table %s: %s", c->db->path, t->name, sqlite3_errmsg(c->h));
	return -MK_EIO;
}

static bool has_columns(struct mk_backend_conn *c, const struct mk_table *t)
{
	const struct mk_column *k = t->columns;

	while (k->name != NULL && sqlite3_table_column_metadata(c->h, NULL, t->name, k->name, NULL, NULL,
	       NULL, NULL, NULL) == SQLITE_OK)
		k++;
	return k->name == NULL;
}

/* What the database says of t: 1, 0 (nothing), -MK_EIO. columns is of a. -MK_EEXIST: the record is damaged,
 * but the table can be used as it is, so that a backup remains possible. */
static int record_read(struct mk_backend_conn *c, const struct mk_table *t, struct mk_arena *a,
	int64_t *version, struct mk_str *columns, struct mk_diag *d)
{
	sqlite3_stmt *s = NULL;
	int rc = sqlite3_prepare_v2(c->h,
		"SELECT version, columns FROM meerkat_tables WHERE name = ?", -1, &s, NULL);

	if (rc == SQLITE_OK) {
		sqlite3_bind_text(s, 1, t->name, -1, SQLITE_STATIC);
		rc = sqlite3_step(s);
		if (rc == SQLITE_ROW && sqlite3_column_text(s, 1) != NULL) {
			*version = sqlite3_column_int64(s, 0);
			columns->n = (size_t)sqlite3_column_bytes(s, 1);
			columns->p = mk_arena_strndup(a, (const char *)sqlite3_column_text(s, 1),
				columns->n);
		}
	}
	sqlite3_finalize(s);
	if (is_damage(rc)) {
		status_of(c, rc);
		if (has_columns(c, t))
			return -MK_EEXIST;
	}
	return rc == SQLITE_ROW ? 1 : rc == SQLITE_DONE ? 0 : failed(c, t, d);
}

static int record_write(struct mk_backend_conn *c, const struct mk_table *t)
{
	sqlite3_stmt *s = NULL;
	int rc = sqlite3_prepare_v2(c->h, "INSERT INTO meerkat_tables (name, version, columns) "
		"VALUES (?, ?, ?) ON CONFLICT (name) DO UPDATE SET version = excluded.version, "
		"columns = excluded.columns", -1, &s, NULL);

	if (rc == SQLITE_OK) {
		sql_begin(&c->gen, &sqlite_dialect);
		sql_describe(&c->gen, t);
		sqlite3_bind_text(s, 1, t->name, -1, SQLITE_STATIC);
		sqlite3_bind_int64(s, 2, t->version);
		sqlite3_bind_text(s, 3, c->gen.text.p, -1, SQLITE_STATIC);
		rc = sqlite3_step(s);
	}
	sqlite3_finalize(s);
	return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

static int run(struct mk_backend_conn *c)
{
	return conn_exec(c, c->gen.text.p);
}

static int run_change(struct mk_backend_conn *c, const struct mk_table *t, struct sql_change left)
{
	int rc = SQLITE_OK;

	while (rc == SQLITE_OK && sql_change_next(&c->gen, &sqlite_dialect, t, &left) != SQL_DONE)
		rc = run(c);
	return rc;
}

static int create(struct mk_backend_conn *c, const struct mk_table *t, struct mk_diag *d)
{
	struct sql_shape s = sql_measure(t);
	int rc;

	sql_begin(&c->gen, &sqlite_dialect);
	sql_create_table(&c->gen, t);
	rc = run(c);
	if (rc == SQLITE_OK)
		rc = run_change(c, t, sql_indexes(t));
	if (rc == SQLITE_OK && s.has_search) {
		sql_begin(&c->gen, &sqlite_dialect);
		fts5_create(&c->gen, t);
		rc = run(c);
	}
	if (rc == SQLITE_OK)
		rc = record_write(c, t);
	return rc == SQLITE_OK ? 0 : failed(c, t, d);
}

bool schema_has(struct mk_backend_conn *c, const char *name)
{
	sqlite3_stmt *s = NULL;
	int rc = sqlite3_prepare_v2(c->h, "SELECT 1 FROM sqlite_master WHERE name = ?", -1, &s, NULL);

	if (rc == SQLITE_OK) {
		sqlite3_bind_text(s, 1, name, -1, SQLITE_STATIC);
		rc = sqlite3_step(s);
	}
	sqlite3_finalize(s);
	return rc == SQLITE_ROW;
}

static int table_apply(struct mk_backend_conn *c, const struct mk_table *t, bool recorded,
	bool dry_run, struct mk_arena *a, struct mk_diag *d)
{
	struct sql_change what;
	struct mk_str columns = MK_STR_NONE;
	int64_t version = 0;

	if (strncmp(t->name, "sqlite_", 7) == 0 || strncmp(t->name, "meerkat_", 8) == 0) {
		mk_diag_add(d, "table %s: names that begin with sqlite_ or meerkat_ are reserved",
			t->name);
		return -MK_EINVAL;
	}
	int r = recorded ? record_read(c, t, a, &version, &columns, d) : 0;
	if (r < 0)
		return r == -MK_EEXIST ? 0 : r;
	if (r == 0) {
		if (dry_run)
			mk_diag_add(d, "table %s: is created (version %u)", t->name, t->version);
		return dry_run ? 0 : create(c, t, d);
	}
	r = sql_compare(t, version, columns, &what, d);
	if (r <= 0)
		return r;
	sql_tell(c->db->inst, t, version, &what, dry_run, d);
	if (dry_run)
		return 0;
	return run_change(c, t, what) == SQLITE_OK && record_write(c, t) == SQLITE_OK ? 0 : failed(c, t, d);
}

static bool has_older_trigger(struct mk_backend_conn *c, const struct mk_table *t)
{
	sqlite3_stmt *s = NULL;
	int rc = sqlite3_prepare_v2(c->h, "SELECT 1 FROM sqlite_master WHERE name = ? || '.fts_update' "
		"AND NOT instr(sql, ?)", -1, &s, NULL);

	if (rc == SQLITE_OK) {
		stmt_bind(s, 1, (struct mk_value[]){ mk_textz(t->name), mk_textz(FTS5_IF_CHANGED) }, 2);
		rc = sqlite3_step(s);
	}
	sqlite3_finalize(s);
	return rc == SQLITE_ROW;
}

void schema_replace_triggers(struct mk_backend_conn *c, const struct mk_table *const *tables)
{
	for (; c->h != NULL && tables != NULL && *tables != NULL; tables++) {
		if (!sql_measure(*tables).has_search || !has_older_trigger(c, *tables))
			continue;
		sql_begin(&c->gen, &sqlite_dialect);
		sql_add(&c->gen, "BEGIN IMMEDIATE; ");
		fts5_replace_trigger(&c->gen, *tables);
		sql_add(&c->gen, "; COMMIT");
		if (run(c) != SQLITE_OK)
			conn_exec(c, "ROLLBACK");
	}
}

int schema_apply(struct mk_backend_conn *c, const struct mk_table *const *tables,
	bool dry_run, struct mk_diag *d)
{
	bool recorded = c->h != NULL && schema_has(c, "meerkat_tables");
	struct mk_arena *a = mk_arena_new();
	int r = 0;

	if (!recorded && !dry_run && conn_exec(c, "CREATE TABLE meerkat_tables (name TEXT NOT NULL "
	    "PRIMARY KEY, version INTEGER NOT NULL, columns TEXT NOT NULL) WITHOUT ROWID") !=
	    SQLITE_OK) {
		mk_diag_add(d, "%s: %s", c->db->path, sqlite3_errmsg(c->h));
		r = -MK_EIO;
	}
	/* All faults are told, not only the first. */
	for (; r != -MK_EIO && tables != NULL && *tables != NULL; tables++) {
		int e = table_apply(c, *tables, recorded || !dry_run, dry_run, a, d);
		if (e < 0)
			r = e;
	}
	mk_arena_free(&a);
	return r;
}
