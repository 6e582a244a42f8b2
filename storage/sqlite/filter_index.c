/*
 * sqlite/filter_index.c - builds the indexes of row filters at a start
 *
 * Nobody can write while SQLite builds an index. So a running server only records a missing one in
 * meerkat_wanted_indexes, and searches without it until the next start.
 */
#include "sqlite.h"

#define WANTED "meerkat_wanted_indexes"

struct record_request { struct request r; struct mk_value row[2]; };

static enum mk_store_status record(struct mk_backend_conn *writer, struct request *r)
{
	enum mk_store_status s = stmt_run_once(writer, "CREATE TABLE IF NOT EXISTS " WANTED
		" (definition TEXT NOT NULL PRIMARY KEY, name TEXT NOT NULL) WITHOUT ROWID", NULL, 0);

	return s != MK_STORE_OK ? s : stmt_run_once(writer, "INSERT OR IGNORE INTO " WANTED " VALUES (?, ?)",
		((struct record_request *)r)->row, 2);
}

bool filter_index_request(struct mk_backend_conn *c, const struct mk_table *t, const struct mk_row_filter *f)
{
	struct record_request q = { .r.run = record };

	sql_begin(&c->gen, &sqlite_dialect);
	sql_filter_index_name(&c->gen, t, f);
	c->gen.text.p[c->gen.text.n - 1] = '\0';       /* without the quotes    */
	if (schema_has(c, c->gen.text.p + 1))
		return true;
	sql_begin(&c->gen, &sqlite_dialect);
	sql_filter_index(&c->gen, NULL, t, f);
	q.row[0] = mk_textz(c->gen.text.p);
	q.row[1] = mk_textz(t->name);
	(void)write_submit(c, &q.r);   /* after a failure, the next search records it */
	return false;
}

void filter_indexes_build(struct mk_backend_conn *writer)
{
	char **cells = NULL;           /* the first row has the names of the columns */
	int rows = 0;

	if (writer->h == NULL || !schema_has(writer, WANTED) || sqlite3_get_table(writer->h,
	    "SELECT definition, name FROM " WANTED, &cells, &rows, NULL, NULL) != SQLITE_OK)
		return;
	/* The records go first, so that a start that is killed meanwhile does not delay the next one. */
	if (conn_exec(writer, "DROP TABLE " WANTED) != SQLITE_OK)
		rows = 0;
	for (char **row = cells + 2; rows-- > 0; row += 2) {
		sql_begin(&writer->gen, &sqlite_dialect);
		sql_add(&writer->gen, "CREATE INDEX IF NOT EXISTS ");
		sql_add(&writer->gen, row[0]);
		mk_log(writer->db->inst, MK_NOTICE, "creating an index", "table=%s", row[1]);
		if (conn_exec(writer, writer->gen.text.p) != SQLITE_OK)
			mk_log(writer->db->inst, MK_WARN,
				"an index could not be created, so the whole table is read",
				"table=%s reason=%s", row[1], sqlite3_errmsg(writer->h));
	}
	sqlite3_free_table(cells);
}
