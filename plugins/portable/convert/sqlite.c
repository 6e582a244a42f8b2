/*
 * convert/sqlite.c - the temporary database, and its rows as those of any other
 *
 * SQLite keeps it in memory while it is small, and then in a file of TMPDIR that has no name.
 */
#include "sqlite.h"

#include "base/ban.h"

#define BUSY_MS 30000

static sqlite3 *db;

static void check(int r)
{
	if (r != SQLITE_OK && r != SQLITE_DONE && r != SQLITE_ROW)
		fail("the database can't be read: %s", sqlite3_errmsg(db));
}

static int open_source(const char *path, sqlite3 **source)
{
	const int r = sqlite3_open_v2(path, source, SQLITE_OPEN_READONLY, NULL);

	return r == SQLITE_OK ? sqlite3_busy_timeout(*source, BUSY_MS) : r;
}

bool sqlite_file_has(const char *path, const char *table)
{
	sqlite3 *source = NULL;
	int r = open_source(path, &source);

	if (r == SQLITE_OK)
		r = sqlite3_table_column_metadata(source, NULL, table, NULL, NULL, NULL, NULL, NULL, NULL);
	sqlite3_close(source);
	return r == SQLITE_OK;
}

void sqlite_copy(sqlite3 *to, const char *path)
{
	sqlite3 *source = NULL;
	int r = open_source(path, &source);

	if (r == SQLITE_OK) {
		sqlite3_backup *copy = sqlite3_backup_init(to, "main", source, "main");

		r = copy != NULL ? sqlite3_backup_step(copy, -1) : SQLITE_ERROR;
		sqlite3_backup_finish(copy);
	}
	sqlite3_close(source);
	if (r != SQLITE_DONE)
		fail("%s: %s", path, sqlite3_errstr(r));
}

static const char *or_empty(const unsigned char *text)
{
	return text != NULL ? (const char *)text : "";
}

static void concat(sqlite3_context *c, int n, sqlite3_value **v)
{
	struct mk_buf all = { 0 };

	for (int k = 0; k < n; k++)
		mk_buf_addz(&all, or_empty(sqlite3_value_text(v[k])));
	sqlite3_result_text(c, mk_strdup(mk_buf_z(&all)), -1, mk_free);
	mk_buf_free(&all);
}

static void split_part(sqlite3_context *c, int, sqlite3_value **v)
{
	const char *part = or_empty(sqlite3_value_text(v[0]));
	const char *separator = or_empty(sqlite3_value_text(v[1]));

	for (int k = sqlite3_value_int(v[2]); k > 1; k--) {
		part += strcspn(part, separator);
		part += *part != '\0';
	}
	sqlite3_result_text(c, mk_strndup(part, strcspn(part, separator)), -1, mk_free);
}

void sqlite_begin(const char *path)
{
	check(sqlite3_open("", &db));
	/* Nothing that a file says is run. */
	sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, NULL);
	sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_VIEW, 0, NULL);
	if (path != NULL)
		sqlite_copy(db, path);
	check(sqlite3_create_function(db, "concat", -1, SQLITE_UTF8, NULL, concat, NULL, NULL));
	check(sqlite3_create_function(db, "split_part", 3, SQLITE_UTF8, NULL, split_part, NULL, NULL));
	sqlite_run("BEGIN", NULL, 0);
}

void sqlite_end(void)
{
	sqlite3_close(db);
	db = NULL;
}

void sqlite_run(const char *statement, char *const *values, unsigned n)
{
	sqlite3_stmt *s;

	check(sqlite3_prepare_v2(db, statement, -1, &s, NULL));
	for (unsigned k = 0; k < n; k++)
		check(sqlite3_bind_text(s, (int)k + 1, values[k], -1, NULL));
	check(sqlite3_step(s));
	sqlite3_finalize(s);
}

void sqlite_insert(const char *table, char *const *values, unsigned n)
{
	struct mk_buf b = { 0 };

	mk_buf_printf(&b, "INSERT INTO [%s] VALUES (", table);
	for (unsigned k = 0; k < n; k++)
		mk_buf_addz(&b, k + 1 < n ? "?," : "?)");
	sqlite_run(mk_buf_z(&b), values, n);
	mk_buf_free(&b);
}

/* Columns are copied, because their readers split them in place. */
static void fetch(struct rows *r)
{
	const int step = sqlite3_step(r->statement), n = sqlite3_data_count(r->statement);
	size_t size = COLUMNS;

	check(step);
	mk_free(r->line);
	r->line = NULL;
	r->is_over = step == SQLITE_DONE;
	if (r->is_over) {
		sqlite3_finalize(r->statement);
		return;
	}
	for (int k = 0; k < n; k++)
		size += (size_t)sqlite3_column_bytes(r->statement, k);
	char *to = r->line = mk_alloc(size);

	for (int k = 0; k < COLUMNS; k++) {
		const char *text = k < n ? or_empty(sqlite3_column_text(r->statement, k)) : "";

		r->col[k] = to;
		to = mempcpy(to, text, strlen(text) + 1);
	}
	if (*r->col[0] == '\0')
		r->col[0] = (char *)(uintptr_t)rows_domain; /* NOLINT(performance-no-int-to-ptr) */
}

void sqlite_query(struct rows *r, const char *select)
{
	*r = (struct rows){ .fetch = fetch };
	check(sqlite3_prepare_v2(db, select, -1, &r->statement, NULL));
	fetch(r);
}
