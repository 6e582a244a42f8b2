/*
 * convert/hsqldb.c - reads a database of HyperSQL, which Openfire embeds
 *
 * NAME.script has the tables as of the last checkpoint, and NAME.log the later changes. Both have one
 * statement on each line. They are parsed, and never executed.
 */
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <unistr.h>

#include "sqlite.h"
#include "base/ban.h"

#define VALUES 256 /* of a row */

struct reader {
	const char *path, *at;
	unsigned long line;
	struct mk_arena *arena; /* of the line */
};

static void require(const struct reader *r, bool is_met)
{
	if (!is_met)
		fail("%s: line %lu is not understood. Stop Openfire, which rewrites the file, and try again",
			r->path, r->line);
}

static bool take(struct reader *r, const char *text)
{
	r->at += strspn(r->at, " ");
	if (strncasecmp(r->at, text, strlen(text)) != 0)
		return false;
	r->at += strlen(text);
	return true;
}

static const char *take_name(struct reader *r)
{
	size_t n = 0;

	take(r, "PUBLIC.");
	take(r, "\"");
	while (isalnum((unsigned char)r->at[n]) || r->at[n] == '_')
		n++;
	require(r, n != 0);
	const char *name = mk_arena_strndup(r->arena, r->at, n);

	r->at += n;
	take(r, "\"");
	return name;
}

/* A code unit of UTF-16, which is written as in Java; -1 if none follows. */
static long take_unit(struct reader *r)
{
	char digits[5] = "";

	if (strncmp(r->at, "\\u", 2) != 0 || strspn(r->at + 2, "0123456789abcdefABCDEF") < 4)
		return -1;
	memcpy(digits, r->at + 2, 4);
	r->at += 6;
	return strtol(digits, NULL, 16);
}

static char *take_value(struct reader *r)
{
	if (take(r, "NULL") || !take(r, "'")) {
		const size_t n = strcspn(r->at, ",) \r\n");

		r->at += n;
		return mk_arena_strndup(r->arena, r->at - n, n);
	}
	char *value = mk_arena_alloc(r->arena, strlen(r->at) + 1), *to = value;

	while (*r->at != '\'' || *++r->at == '\'') {
		long c = take_unit(r);

		require(r, *r->at != '\0');
		if (c >= 0xd800 && c < 0xe000) {
			const long low = take_unit(r);

			c = c < 0xdc00 && low >= 0xdc00 && low < 0xe000
				? 0x10000 + ((c & 0x3ff) << 10 | (low & 0x3ff))
				: 0xfffd;
		}
		if (c < 0)
			*to++ = *r->at++;
		else
			to += u8_uctomb((uint8_t *)to, (ucs4_t)c, 4);
	}
	return value;
}

static void read_create(struct reader *r)
{
	const char *table = take_name(r), *columns = "";

	require(r, take(r, "("));
	do {
		if (!take(r, "CONSTRAINT ") && !take(r, "PRIMARY KEY") && !take(r, "FOREIGN KEY") &&
			!take(r, "UNIQUE(") && !take(r, "CHECK("))
			columns = mk_arena_printf(r->arena, "%s,[%s] TEXT", columns, take_name(r));
		for (int depth = r->at[-1] == '('; *r->at != '\0' && (*r->at != ',' || depth > 0); r->at++)
			depth += (*r->at == '(') - (*r->at == ')');
	} while (take(r, ","));
	require(r, *columns != '\0');
	sqlite_run(mk_arena_printf(r->arena, "CREATE TABLE [%s] (%s)", table, columns + 1), NULL, 0);
}

static void read_insert(struct reader *r)
{
	const char *table = take_name(r);
	char *values[VALUES];
	unsigned n = 0;

	require(r, take(r, "VALUES("));
	do
		values[n++] = take_value(r);
	while (n < VALUES && take(r, ","));
	require(r, take(r, ")"));
	sqlite_insert(table, values, n);
}

static void read_delete(struct reader *r)
{
	const char *table = take_name(r), *columns = "", *where = "";
	char *values[VALUES];
	unsigned n = 0;

	require(r, take(r, "WHERE "));
	do {
		const char *column = take_name(r);

		require(r, take(r, "=") || take(r, "IS "));
		values[n++] = take_value(r);
		columns = mk_arena_printf(r->arena, "%s,[%s]", columns, column);
		where = mk_arena_printf(r->arena, "%s AND [%s] = ?", where, column);
	} while (n < VALUES && take(r, "AND "));
	columns = mk_arena_printf(r->arena, "[%s] (%s)", table, columns + 1);
	sqlite_run(mk_arena_printf(r->arena, "CREATE INDEX IF NOT EXISTS [%s key] ON %s", table, columns),
		NULL, 0);
	sqlite_run(mk_arena_printf(r->arena, "DELETE FROM [%s] WHERE 1%s", table, where), values, n);
}

static void commit(void)
{
	sqlite_run("COMMIT", NULL, 0);
	sqlite_run("BEGIN", NULL, 0);
}

static void read_statement(struct reader *r, bool is_log)
{
	/* The log names the session when it changes. */
	if (take(r, "/*C"))
		r->at += strspn(r->at, "0123456789*/");
	const bool inserts = take(r, "INSERT INTO "), deletes = !inserts && take(r, "DELETE FROM ");

	if (inserts || deletes) {
		/* These are HyperSQL's own tables. */
		if (!take(r, "BLOCKS ") && !take(r, "LOBS ") && !take(r, "LOB_IDS ") && !take(r, "PARTS "))
			(inserts ? read_insert : read_delete)(r);
	} else if (take(r, "CREATE MEMORY TABLE ") || take(r, "CREATE TABLE ")) {
		read_create(r);
	} else if (take(r, "COMMIT")) {
		commit();
	} else if (take(r, "CREATE CACHED TABLE ")) {
		fail("%s: the rows of %s are in a binary file. Change it with HyperSQL's SET TABLE ... TYPE "
		     "MEMORY",
			r->path, take_name(r));
	} else {
		require(r, !is_log || !(take(r, "ALTER TABLE") || take(r, "DROP TABLE")));
	}
}

void hsqldb_read_line(struct mk_arena *a, const char *path, unsigned long number, const char *line,
	bool is_log)
{
	read_statement(&(struct reader){ .path = path, .at = line, .line = number, .arena = a }, is_log);
}

static void read_file(FILE *f, const char *path, bool is_log)
{
	unsigned long number = 0;
	char *line = NULL;
	size_t size = 0;

	for (ssize_t n; (n = getline(&line, &size, f)) > 0 && (!is_log || line[n - 1] == '\n');) {
		struct mk_arena *a = mk_arena_new();

		hsqldb_read_line(a, path, ++number, line, is_log);
		mk_arena_free(&a);
	}
	free(line);
	if (ferror(f))
		fail("%s: %s", path, strerror(errno));
	fclose(f);
}

void hsqldb_load(const char *script)
{
	struct mk_buf path = { 0 };

	mk_buf_printf(&path, "%.*slog", (int)(strlen(script) - strlen("script")), script);
	/* Both are opened first, because a checkpoint replaces them. */
	FILE *tables_file = fopen(script, "re");

	if (tables_file == NULL)
		fail("%s: %s", script, strerror(errno));
	FILE *log = fopen(mk_buf_z(&path), "re");

	if (log == NULL && errno != ENOENT)
		fail("%s: %s", mk_buf_z(&path), strerror(errno));
	read_file(tables_file, script, false);
	commit();
	if (log != NULL)
		read_file(log, mk_buf_z(&path), true);
	/* The log of a running server may end within a transaction. */
	sqlite_run("ROLLBACK", NULL, 0);
	mk_buf_free(&path);
}
