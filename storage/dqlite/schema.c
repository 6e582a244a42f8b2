/*
 * dqlite/schema.c - creates and migrates tables, as a request to the writer
 */
#include "inner.h"

#include <stdio.h>

#include "../sql/fts5.h"

#define WRITER_AGE_MS (INT64_C(24) * 3600 * 1000)
/* The limit if max_size is not set. A database keeps the one of its creation, as its user_version. */
#define SET_DEFAULT_MB "PRAGMA user_version = 256"
#define OLD_DEFAULT_MB 1024            /* of those that have none */

struct schema_request {
	struct request r;
	struct mk_backend_db *db;
	const struct mk_table *const *tables;
	bool dry_run;
	struct mk_diag *d;
	int error;
	/* Of one run. */
	struct link *link;
	struct result records, statements;
	struct sql_gen gen;
};

static struct sql_gen *new_text(struct schema_request *q)
{
	sql_begin(&q->gen, &dqlite_dialect);
	return &q->gen;
}

static void queue_text(struct schema_request *q) { link_run_once(q->link, q->gen.text.p, &q->statements); }

static void change(struct schema_request *q, const struct mk_table *t, struct sql_change left)
{
	while (sql_change_next(&q->gen, &dqlite_dialect, t, &left) != SQL_DONE)
		queue_text(q);
}

static void create(struct schema_request *q, const struct mk_table *t)
{
	sql_create_table(new_text(q), t);
	queue_text(q);
	change(q, t, sql_indexes(t));
	if (sql_measure(t).has_search) {
		fts5_create(new_text(q), t);
		queue_text(q);
	}
}

static int record(struct schema_request *q, const struct mk_table *t)
{
	sql_describe(new_text(q), t);
	link_run(q->link, "REPLACE INTO meerkat_tables VALUES (?, ?, ?)",
		(struct mk_value[]){ mk_textz(t->name), mk_int(t->version), mk_textz(q->gen.text.p) }, 3,
		NULL);
	q->r.has_written = true;
	if (!link_sync(q->link) || q->statements.code == 0)
		return 0;
	mk_diag_add(q->d, "table %s: %s", t->name, q->link->reason);
	return -MK_EIO;
}

static const struct mk_value *find_record(const struct result *records, const char *name)
{
	for (uint32_t k = 0; k < records->n; k++) {
		const struct mk_value *v = records->row[k].v;

		if (records->row[k].n == 3 && v[0].type == MK_TEXT && v[2].type == MK_TEXT &&
		    mk_str_eqz(mk_value_str(&v[0]), name))
			return v;
	}
	return NULL;
}

static int apply_table(struct schema_request *q, const struct mk_table *t)
{
	const struct mk_value *known = find_record(&q->records, t->name);
	struct sql_change what;

	if (strncmp(t->name, "sqlite_", 7) == 0 || strncmp(t->name, "meerkat_", 8) == 0) {
		mk_diag_add(q->d, "table %s: names that begin with sqlite_ or meerkat_ are reserved",
			t->name);
		return -MK_EINVAL;
	}
	if (known == NULL && q->dry_run) {
		mk_diag_add(q->d, "table %s: is created (version %u)", t->name, t->version);
		return 0;
	}
	if (known == NULL) {
		create(q, t);
		return record(q, t);
	}
	int r = sql_compare(t, known[1].as.i, mk_value_str(&known[2]), &what, q->d);
	if (r <= 0)
		return r;
	sql_tell(q->db->inst, t, known[1].as.i, &what, q->dry_run, q->d);
	if (q->dry_run)
		return 0;
	change(q, t, what);
	return record(q, t);
}

/* All faults are reported, not only the first. */
static void apply_tables(struct schema_request *q)
{
	q->error = 0;
	for (const struct mk_table *const *t = q->tables; t != NULL && *t != NULL; t++) {
		int r = q->error != -MK_EIO ? apply_table(q, *t) : 0;

		q->error = r < 0 ? r : q->error;
	}
}

static enum mk_store_status apply_default_size(struct schema_request *q, struct mk_arena *a)
{
	struct result stored = { .arena = a };

	if (q->records.n == 0) {
		link_run_once(q->link, SET_DEFAULT_MB, NULL);
		q->r.has_written = true;
	}
	link_run_once(q->link, "SELECT * FROM pragma_user_version", &stored);
	link_sync(q->link);
	enum mk_store_status s = status_of(q->db, q->link, &stored);
	int64_t mb = number_of(&stored, 0);
	if (s == MK_STORE_OK && q->db->conf.max_size == 0)
		q->db->max_size = (mb > 0 ? mb : OLD_DEFAULT_MB) << 20;
	return s;
}

static enum mk_store_status run_schema(struct mk_backend_db *db, struct link *l, struct request *r)
{
	struct schema_request *q = (struct schema_request *)r;
	struct mk_value old = mk_int(mk_wall_ms() - WRITER_AGE_MS);
	struct mk_arena *a = mk_arena_new();
	struct result forgotten = { 0 };

	q->link = l;
	q->records = (struct result){ .arena = a };
	q->statements = (struct result){ 0 };
	link_run(l, "SELECT name, version, columns FROM meerkat_tables", NULL, 0, &q->records);
	link_run(l, "DELETE FROM meerkat_commits WHERE serial < ?", &old, 1, &forgotten);
	link_sync(l);
	enum mk_store_status s = status_of(db, l, &q->records);
	r->has_written = forgotten.number != 0;
	if (s == MK_STORE_OK && !q->dry_run)
		s = apply_default_size(q, a);
	if (s == MK_STORE_OK)
		apply_tables(q);
	mk_arena_free(&a);
	return s == MK_STORE_OK && q->error < 0 ? MK_STORE_INVALID : s;
}

int schema_apply(struct mk_backend_db *db, const struct mk_table *const *tables, bool dry_run,
	struct mk_diag *d)
{
	struct schema_request q = { .r.run = run_schema, .db = db, .tables = tables, .dry_run = dry_run,
		.d = d };
	enum mk_store_status s = MK_STORE_OK;

	if (db != NULL)
		s = write_submit(db, &q.r);
	else
		apply_tables(&q);
	sql_fini(&q.gen);
	return q.error < 0 ? q.error : s == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

struct search_request { struct request r; char table[64]; };

/* Tables of users and rooms have a column `user`, or a second PARTITION column. This also finds those of
 * plugins that are not loaded. */
static enum mk_store_status run_search(struct mk_backend_db *db, struct link *l, struct request *r)
{
	struct search_request *q = (struct search_request *)r;
	struct mk_arena *a = mk_arena_new();
	struct result names = { .arena = a };
	struct sql_gen g = { 0 };

	link_run(l, "SELECT name FROM meerkat_tables WHERE columns LIKE '%, user TEXT%' OR "
		"columns LIKE '% PARTITION%, % PARTITION%'", NULL, 0, &names);
	link_sync(l);
	q->table[0] = '\0';
	for (uint32_t k = 0; k < names.n && q->table[0] == '\0'; k++) {
		const char *name = mk_value_str(&names.row[k].v[0]).p;
		struct result found = { .arena = a };

		sql_begin(&g, &dqlite_dialect);
		sql_add(&g, "SELECT 1 FROM ");
		sql_name(&g, name, NULL);
		sql_add(&g, " LIMIT 1");
		link_run_once(l, g.text.p, &found);
		if (link_sync(l) && found.n != 0)
			snprintf(q->table, sizeof q->table, "%s", name);
	}
	sql_fini(&g);
	mk_arena_free(&a);
	return status_of(db, l, &names);
}

int schema_find_users(struct mk_backend_db *db, struct mk_diag *d)
{
	struct search_request q = { .r.run = run_search };

	if (write_submit(db, &q.r) != MK_STORE_OK)
		return -MK_EAGAIN;
	if (q.table[0] == '\0')
		return 0;
	mk_diag_add(d, "this server has a database of its own, with rows in table %s, and would get the "
		"cluster's instead. Make a backup, stop the server, delete %s, and join again", q.table,
		db->conf.folder);
	return 1;
}
