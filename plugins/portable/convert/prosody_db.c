/*
 * convert/prosody_db.c - a temporary SQLite database, with a copy of the tables of Prosody's storage "sql"
 *
 * With a copy, SQLite, PostgreSQL and MySQL are read alike, user by user, and a running Prosody is locked out
 * of its SQLite file only for a moment. Rows are deleted from the copy when they are read. SQLite keeps it in
 * memory while it is small, and then in a file of TMPDIR that has no name.
 */
#include "prosody.h"

#include <fcntl.h>
#include <unistd.h>

#include "archives.h"
#include "marks.h"
#include "sqlite.h"
#include "base/ban.h"

#define STATEMENTS 32

static sqlite3 *db;
static struct { const char *sql; sqlite3_stmt *s; } prepared[STATEMENTS];

static void check(int r)
{
	if (r != SQLITE_OK && r != SQLITE_DONE && r != SQLITE_ROW)
		fail("the temporary copy of Prosody's database can't be used: %s", sqlite3_errmsg(db));
}

static void execute(const char *sql)
{
	check(sqlite3_exec(db, sql, NULL, NULL, NULL));
}

sqlite3_stmt *db_next(sqlite3_stmt *s)
{
	int r = sqlite3_step(s);

	check(r);
	return r == SQLITE_ROW ? s : NULL;
}

sqlite3_stmt *db_run(const char *sql, const char *const *parameters)
{
	unsigned k = 0;

	while (prepared[k].sql != NULL && prepared[k].sql != sql)
		if (++k == STATEMENTS)
			fail("too many statements");
	if (prepared[k].sql == NULL)
		check(sqlite3_prepare_v2(db, sql, -1, &prepared[k].s, NULL));
	prepared[k].sql = sql;
	sqlite3_reset(prepared[k].s);
	for (int n = 0; parameters[n] != NULL; n++)
		check(sqlite3_bind_text64(prepared[k].s, n + 1, parameters[n], strlen(parameters[n]),
			SQLITE_TRANSIENT, SQLITE_UTF8));    /* NOLINT(performance-no-int-to-ptr) */
	return db_next(prepared[k].s);
}

const char *db_text(sqlite3_stmt *s, int column)
{
	const unsigned char *text = sqlite3_column_text(s, column);

	return text != NULL ? (const char *)text : "";
}

const char *db_value(struct mk_arena *a, sqlite3_stmt *s)
{
	const char *text = s != NULL ? mk_arena_strdup(a, db_text(s, 0)) : NULL;

	sqlite3_reset(s);
	return text;
}

/* ---- the copy ----------------------------------------------------------------------------------- */

static void create_tables(void)
{
	execute("PRAGMA journal_mode = OFF;"
		"CREATE TABLE IF NOT EXISTS prosody (host, user, store, key, type, value);"
		"CREATE TABLE IF NOT EXISTS prosodyarchive (sort_id INTEGER, host, user, store, key,"
		"  \"when\", \"with\", type, value);"
		"CREATE INDEX IF NOT EXISTS prosody_index ON prosody (host, user, store, key);"
		"CREATE INDEX IF NOT EXISTS prosodyarchive_sort"
		"  ON prosodyarchive (host, user, store, sort_id);"
		"BEGIN");
}

void db_open(void)
{
	check(sqlite3_open("", &db));
	/* Nothing that a file says is run. */
	sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, NULL);
	sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_VIEW, 0, NULL);
	create_tables();
}

void db_close(void)
{
	for (unsigned k = 0; k < STATEMENTS; k++)
		sqlite3_finalize(prepared[k].s);
	memset(prepared, 0, sizeof prepared);
	execute("COMMIT");
	sqlite3_close(db);
	db = NULL;
}

bool db_is_file(const char *path)
{
	static const char magic[] = "SQLite format 3";
	char head[sizeof magic];
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	bool is = fd >= 0 && pread(fd, head, sizeof head, 0) == (ssize_t)sizeof head &&
		memcmp(head, magic, sizeof head) == 0;

	if (fd >= 0)
		close(fd);
	return is;
}

/* Modules may keep tables of their own. */
static void report_other_tables(void)
{
	struct mk_arena *a = mk_arena_new();

	for (sqlite3_stmt *s = DB_RUN("SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT IN "
	     "('prosody', 'prosodyarchive') AND name NOT GLOB 'sqlite_*'", NULL); s != NULL; s = db_next(s)) {
		const char *name = db_text(s, 0);
		sqlite3_stmt *count = NULL;

		if (name_ok(name) && sqlite3_prepare_v2(db, mk_arena_printf(a, "SELECT count(*) FROM \"%s\"",
		    name), -1, &count, NULL) == SQLITE_OK && db_next(count) != NULL)
			out_left_many((unsigned long)sqlite3_column_int64(count, 0),
				mk_arena_printf(a, "rows of the table %s", name));
		else
			out_left("tables that can't be counted");
		sqlite3_finalize(count);
	}
	mk_arena_free(&a);
}

void db_load_file(const char *path)
{
	execute("COMMIT");
	sqlite_copy(db, path);
	create_tables();
	report_other_tables();
}

#define ITEM_COLUMNS "x.when, x.sort_id, x.store, x.key, x.with, x.type, x.value"

static void insert_item(const struct rows *r)
{
	DB_RUN("INSERT INTO prosodyarchive VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", r->col[3], r->col[0],
		r->col[1], r->col[4], r->col[5], r->col[2], r->col[6], r->col[7], r->col[8]);
}

/* Moderation replaces a room's message with a tombstone. */
static const char *moderated_item(struct mk_arena *a, const struct rows *r)
{
	const struct mk_elem *message = strcmp(r->col[7], "xml") == 0 ? stored_elem(a, r->col[8]) : NULL;
	const char *id = message != NULL ? retracted_id(message) : NULL;

	return id != NULL ? mk_arena_printf(a, "x.key = %s", sql_text(a, id)) : NULL;
}

/* The table also has the items of other stores, such as nodes, which change in place. */
static void load_from_marks(bool of_archives)
{
	const struct archive_table t = {
		.table = "prosodyarchive",
		.owner = { "host", "user", "store" },
		.key = "when",
		.where = of_archives ? "x.store IN ('archive', 'muc_log')"
			: "x.store NOT IN ('archive', 'muc_log')",
		.host = "x.host",
		.name = "x.user",
		.values = ITEM_COLUMNS,
		.order = "x.sort_id",
		.has_no_marks = !of_archives,
		.needs_marked_row = true, /* a store without rows would be looked for in the data folder */
		.changes = moderated_item,
	};
	struct rows list;

	for (archives_open(&list, &t); !list.is_over;) {
		char *host = mk_strdup(list.col[0]), *name = mk_strdup(list.col[1]);

		for (struct rows *r = archive_rows(&list, host, name); rows_of(r, host, name); rows_next(r))
			insert_item(r);
		mk_free(host);
		mk_free(name);
	}
	archives_end();
}

void db_load_rows(sql_query_fn *query)
{
	struct rows r = { 0 };

	/* Behind a table's name, neither PostgreSQL nor MySQL takes a column for a keyword. */
	for (query(&r, "SELECT x.host, x.user, x.store, x.key, x.type, x.value FROM prosody x"); !r.is_over;
	     rows_next(&r))
		DB_RUN("INSERT INTO prosody VALUES (?, ?, ?, ?, ?, ?)", r.col[0], r.col[1], r.col[2],
			r.col[3], r.col[4], r.col[5]);
	if (marks_exist()) {
		load_from_marks(true);
		load_from_marks(false);
		return;
	}
	for (query(&r, "SELECT x.host, x.user, " ITEM_COLUMNS " FROM prosodyarchive x"); !r.is_over;
	     rows_next(&r))
		insert_item(&r);
}
