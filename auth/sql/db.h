/*
 * sql/db.h - a connection to the operator's database
 *
 * One thread at a time. Every call ends in bounded time.
 */
#ifndef SQL_DB_H
#define SQL_DB_H

#include <meerkat/connection.h>

enum db_tls { DB_TLS_VERIFY, DB_TLS_REQUIRE, DB_TLS_DISABLE };

struct db_conf {
	/* one of these three */
	const char *sqlite;            /* a file                                */
	const char *pgsql;             /* "host=... dbname=..." (libpq, 34.1.1) */
	const char *mysql;             /* a host, or the path of a socket       */
	const char *password, *root_certificate;
	int tls;                       /* enum db_tls                           */
	/* of mysql */
	const char *database, *user;
	int64_t port;
	int64_t timeout;               /* ms: for each query                    */
};
/* Rows of texts, in the caller's arena; p NULL: the value is NULL. */
struct db_rows { const char **name; struct mk_str **row; unsigned columns, n; int64_t changed; };

struct db;
struct db_kind {
	char mark;                     /* as query_read takes it                */
	/* NULL: *why_out tells why, in a. */
	struct db *(*open)(struct mk_arena *a, const struct db_conf *c, const char **why_out);
	/* 0; -MK_EEXIST: there is such a row; -MK_EINVAL: the database refuses the query; -MK_EAGAIN: the
	 * connection is of no more use. With the last two *why_out is a text in a. */
	int (*run)(struct db *d, struct mk_arena *a, const char *text, const struct mk_str *values,
		unsigned n, struct db_rows *out, const char **why_out);
	void (*close)(struct db *d);
};
extern const struct db_kind db_sqlite;
#ifdef SQL_PGSQL
extern const struct db_kind db_pgsql;
void db_pgsql_connections(struct mk_connections *all, const struct db_conf *c);
#endif
#ifdef SQL_MYSQL
extern const struct db_kind db_mysql;
#endif

/* Grows out->row for another row. *room is its capacity. */
void db_grow(struct mk_arena *a, struct db_rows *out, unsigned *room);

#endif
