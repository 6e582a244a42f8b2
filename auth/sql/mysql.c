/*
 * sql/mysql.c - a connection to MariaDB or MySQL, by libmariadb
 *
 * Each query is a prepared statement, so values are never part of its text.
 */
#include "db.h"

#include <mysqld_error.h>
#include <meerkat/secret.h>

#include "../../plugins/lib/mariadb/mariadb.h"

struct db { MYSQL *h; };

static void close_it(struct db *d)
{
	mysql_close(d->h);
	mk_free(d);
}

static struct db *open_it(struct mk_arena *a, const struct db_conf *c, const char **why_out)
{
	const struct mysql_conf conf = { .port = c->port, .database = c->database, .user = c->user,
		.password = c->password, .tls = c->tls, .root_certificate = c->root_certificate,
		.connect_timeout = c->timeout, .statement_timeout = c->timeout };
	struct db *d = mk_alloc(sizeof *d);
	const char *refusal = "out of memory";
	int r = (d->h = mysql_init(NULL)) != NULL ? mariadb_open(d->h, &conf, c->mysql, 0, &refusal)
		: -MK_EIO;

	/* Without autocommit, a connection would go on seeing the table as it was at its first query. */
	if (r == 0 && mysql_autocommit(d->h, 1) == 0)
		return d;
	*why_out = refusal != NULL ? refusal : mk_arena_strdup(a, mysql_error(d->h));
	bool is_refused = d->h != NULL && !mariadb_is_lost(mysql_errno(d->h));

	close_it(d);
	return is_refused && mk_secret_reread(c->password) ? open_it(a, c, why_out) : NULL;
}

/* Copies the fetched row. `got` has no buffers, and gives only the lengths. */
static struct mk_str *take_row(MYSQL_STMT *s, struct mk_arena *a, const MYSQL_BIND *got, unsigned columns)
{
	struct mk_str *row = mk_arena_alloc(a, columns * sizeof *row);

	for (unsigned i = 0; i < columns; i++) {
		if (*got[i].is_null)
			continue;
		unsigned long length = *got[i].length;
		MYSQL_BIND into = { .buffer_type = MYSQL_TYPE_STRING, .buffer = mk_arena_alloc(a, length + 1),
			.buffer_length = length + 1 };
		if (mysql_stmt_fetch_column(s, &into, i, 0) != 0)
			return NULL;
		row[i] = (struct mk_str){ into.buffer, length };
	}
	return row;
}

static bool take_rows(MYSQL_STMT *s, struct mk_arena *a, struct db_rows *out)
{
	MYSQL_RES *columns = mysql_stmt_result_metadata(s);
	unsigned room = 0;
	int r;

	if (columns == NULL)
		return false;
	out->columns = mysql_num_fields(columns);
	out->name = mk_arena_alloc(a, out->columns * sizeof *out->name);
	MYSQL_BIND *got = mk_arena_alloc(a, out->columns * sizeof *got);
	for (unsigned i = 0; i < out->columns; i++) {
		out->name[i] = mk_arena_strdup(a, mysql_fetch_field_direct(columns, i)->name);
		got[i] = (MYSQL_BIND){ .buffer_type = MYSQL_TYPE_STRING, .length = &got[i].length_value,
			.is_null = &got[i].is_null_value };
	}
	mysql_free_result(columns);
	if (mysql_stmt_bind_result(s, got) != 0)
		return false;
	while ((r = mysql_stmt_fetch(s)) != MYSQL_NO_DATA) {
		struct mk_str *row = r != 1 ? take_row(s, a, got, out->columns) : NULL;
		if (row == NULL)
			return false;
		db_grow(a, out, &room);
		out->row[out->n++] = row;
	}
	return true;
}

static bool execute(MYSQL_STMT *s, struct mk_arena *a, const struct mk_str *values, unsigned n,
	struct db_rows *out)
{
	MYSQL_BIND *given = mk_arena_alloc(a, (n + 1) * sizeof *given);

	for (unsigned i = 0; i < n; i++)
		given[i] = (MYSQL_BIND){ .buffer_type = MYSQL_TYPE_STRING, .buffer_length = values[i].n,
			.buffer = (void *)(values[i].n != 0 ? values[i].p : "") };
	if ((n != 0 && mysql_stmt_bind_param(s, given) != 0) || mysql_stmt_execute(s) != 0)
		return false;
	if (mysql_stmt_field_count(s) != 0)
		return take_rows(s, a, out);
	out->changed = (int64_t)mysql_stmt_affected_rows(s);
	return true;
}

static int failure(MYSQL_STMT *s, struct mk_arena *a, const char **why_out)
{
	unsigned code = mysql_stmt_errno(s);

	*why_out = mk_arena_strdup(a, mysql_stmt_error(s));
	if (code == ER_DUP_ENTRY)
		return -MK_EEXIST;
	/* 08: the connection. 4031 is how MySQL ends one that was idle for long. */
	return mariadb_is_lost(code) || strncmp(mysql_stmt_sqlstate(s), "08", 2) == 0 ||
		code == ER_CONNECTION_KILLED || code == 4031 ? -MK_EAGAIN : -MK_EINVAL;
}

static int run(struct db *d, struct mk_arena *a, const char *text, const struct mk_str *values, unsigned n,
	struct db_rows *out, const char **why_out)
{
	MYSQL_STMT *s = mysql_stmt_init(d->h);
	int r = 0;

	*out = (struct db_rows){ 0 };
	*why_out = "out of memory";
	if (s == NULL)
		return -MK_EAGAIN;
	bool is_prepared = mysql_stmt_prepare(s, text, strlen(text)) == 0;
	if (is_prepared && mysql_stmt_param_count(s) != n) {
		*why_out = "it has a ? of its own, or a backslash before a quote";
		r = -MK_EINVAL;
	} else if (!is_prepared || !execute(s, a, values, n, out)) {
		r = failure(s, a, why_out);
	}
	mysql_stmt_close(s);
	return r;
}

const struct db_kind db_mysql = { '\0', open_it, run, close_it };
