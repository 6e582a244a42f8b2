/*
 * convert/sqlite.h - a temporary SQLite database with a copy of a source's tables
 */
#ifndef MK_CONVERT_SQLITE_H
#define MK_CONVERT_SQLITE_H

#include <sqlite3.h>

#include "convert.h"

/* Whether the path is an SQLite file with this table. */
bool sqlite_file_has(const char *path, const char *table);
/* Replaces the content of `to`. A running server is locked out of the file only during the copy. */
void sqlite_copy(sqlite3 *to, const char *path);

/* path: the file to copy, or NULL for an empty database. It has concat() and split_part() of PostgreSQL. */
void sqlite_begin(const char *path);
void sqlite_end(void);
/* Runs one statement with n texts as its parameters. */
void sqlite_run(const char *statement, char *const *values, unsigned n);
void sqlite_insert(const char *table, char *const *values, unsigned n);
sql_query_fn sqlite_query;

/* hsqldb.c: adds the tables of the database whose file NAME.script this is. All columns are texts, and NULL
 * becomes "". */
void hsqldb_load(const char *script);
/* One line of that file, or of its log. path and number are for errors. */
void hsqldb_read_line(struct mk_arena *a, const char *path, unsigned long number, const char *line,
	bool is_log);

/* openfire_db.c: the tables that it reads, up to a NULL. It expects them in the form of hsqldb_load. */
extern const char *const openfire_tables[];
void openfire_convert(const char *domain);

#endif
