/*
 * mysql/mysql.c - storage in a MariaDB or MySQL database
 *
 * A database lives from db_open to db_close and is nothing but its settings; the core opens
 * connections for its job threads in between. What concerns tables uses a connection of its
 * own for a moment.
 */
#include "inner.h"

#include <meerkat/append.h>
#include <meerkat/connection_limit.h>
#include <stdio.h>

static void tell_allowed(void *db, unsigned index, const struct answer *a)
{
	MYSQL_ROW row = a->rows != NULL ? mysql_fetch_row(a->rows) : NULL;

	(void)index;
	if (row != NULL)
		mk_backend_allows_connections(((struct mk_backend_db *)db)->conf, row_int(row, 0));
}

/* The user may have a lower limit than the server. */
static void ask_allowed(struct mk_backend_conn *c)
{
	if (!trip_begin(c, TRIP_OTHER, 1))
		return;
	trip_text(c, "SELECT IF(@@max_user_connections > 0, LEAST(@@max_user_connections, "
		"@@max_connections), @@max_connections)", NULL);
	trip_end(c, END_READS, tell_allowed, c->db);
}

static int with_connection(struct mk_backend_db *db, const struct mk_table *const *tables,
	bool dry_run, bool is_start, struct mk_diag *d)
{
	struct mk_backend_conn *c = mk_alloc(sizeof *c);
	int r = conn_init(c, db);

	if (r < 0)
		mk_diag_add(d, "MySQL server at %s: %s", db->conf->host, c->reason);
	else
		r = schema_apply(c, tables, dry_run, d);
	if (r == 0 && is_start)
		ask_allowed(c);
	if (r == -MK_EIO && (c->lost || c->link.is_read_only) && !c->refused)
		r = -MK_EAGAIN;
	conn_fini(c);
	mk_free(c);
	return r;
}

static struct mk_backend_db *db_new(struct mk_inst *i, const struct mysql_conf *c, bool dry_run)
{
	struct mk_backend_db *db = mk_alloc(sizeof *db);

	db->inst = i;
	db->conf = c;
	db->primary = (struct primary){ .ops = &conn_ops, .inst = i, .conf = c, .hosts = c->host,
		.is_dry_run = dry_run };
	snprintf(db->primary.database, sizeof db->primary.database, "%lld %s", (long long)c->port,
		c->database);
	primary_init(&db->primary);
	return db;
}

static enum mk_host_comparison compare_hosts(void *db)
{
	struct mk_backend_conn *c = mk_alloc(sizeof *c);

	c->db = db;
	enum mk_host_comparison answer = primary_compare(&c->db->primary, c);
	conn_fini(c);
	mk_free(c);
	return answer;
}

static void db_close(struct mk_backend_db *db)
{
	mk_generation_unwatch(db);
	audit_detach(db->inst, db);
	primary_fini(&db->primary);
	mk_free(db);
}

static int db_open(struct mk_inst *i, const void *conf, const struct mk_table *const *tables,
	bool dry_run, struct mk_diag *d, struct mk_backend_db **db_out)
{
	struct mk_backend_db *db = db_new(i, conf, dry_run);

	int r = with_connection(db, tables, dry_run, !dry_run, d);
	if (r < 0 || dry_run) {
		db_close(db);
		return r;
	}
	audit_attach(i, db);
	if (strchr(db->conf->host, ',') != NULL)
		mk_generation_watch(db, compare_hosts);
	*db_out = db;
	return r;
}

static int db_declare(struct mk_backend_db *db, const struct mk_table *const *tables,
	struct mk_diag *d)
{
	return with_connection(db, tables, false, false, d);
}

static int conn_open(struct mk_backend_db *db, struct mk_backend_conn **out)
{
	struct mk_backend_conn *c = mk_alloc(sizeof *c);

	if (conn_init(c, db) < 0) {
		conn_fini(c);
		mk_free(c);
		return -MK_EIO;
	}
	*out = c;
	return 0;
}

static void conn_close(struct mk_backend_conn *c)
{
	conn_fini(c);
	mk_free(c);
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct mysql_conf *c = mk_conf_view_values(v);

	if (c->host == NULL || *c->host == '\0') {
		mk_conf_refuse(v, d, "host", "must name a server, or its socket");
		return -MK_EINVAL;
	}
	if (c->database == NULL || *c->database == '\0') {
		mk_conf_refuse(v, d, "database", "must name a database");
		return -MK_EINVAL;
	}
	return primary_check_setting(v, c->host, d);
}

static const struct mk_backend backend = {
	.size = sizeof backend,
	.caps = MK_CAP_SEARCH | MK_CAP_RANGE | MK_CAP_DURABLE | MK_CAP_SHARED | MK_CAP_PARALLEL_APPEND,
	.db_open = db_open, .db_declare = db_declare, .db_close = db_close,
	.conn_open = conn_open, .conn_close = conn_close,
	.get = op_get, .query = op_query, .count = op_count,
	.delete_range = op_delete_range, .add = op_add, .write = op_write,
	.append = op_append, .scan = op_scan, .drop_domain = op_drop_domain, .ping = op_ping,
	.get_many = op_get_many, .expire = op_expire,
	.snapshot_begin = op_snapshot_begin, .snapshot_end = op_snapshot_end,
	.tables = op_tables, .read_many = op_read_many,
};

#define C struct mysql_conf
static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(C, host, const char *, MK_CONF_STRING, MK_CONF_PER_NODE, "/run/mysqld/mysqld.sock",
		NULL,
		"Name or address of the server, or the path of its socket. Of several, with commas "
		"between them, the one that accepts writes and has the current data is used."),
	MK_CONF_FIELD(C, port, int64_t, MK_CONF_INT, MK_CONF_PER_NODE, "3306", "1..65535",
		"Port of the server."),
	MK_CONF_FIELD(C, database, const char *, MK_CONF_STRING, 0, "meerkat", NULL,
		"Name of the database. It must exist."),
	MK_CONF_FIELD(C, user, const char *, MK_CONF_STRING, MK_CONF_PER_NODE, "meerkat", NULL,
		"User who logs in. It needs all privileges on the database."),
	MK_CONF_FIELD(C, password, const char *, MK_CONF_SECRET, MK_CONF_PER_NODE, NULL, NULL,
		"Password of the user. It is not needed if the server trusts the socket."),
	MK_CONF_FIELD(C, tls, int, MK_CONF_ENUM, MK_CONF_PER_NODE, "verify", MYSQL_TLS,
		"How TLS is used. verify checks the server's certificate and its name. A socket has "
		"no TLS."),
	MK_CONF_FIELD(C, root_certificate, const char *, MK_CONF_FILE, 0, NULL, NULL,
		"File of CA certificates that may sign the server's. Not set: those of the "
		"system."),
	MK_CONF_FIELD(C, certificate, const char *, MK_CONF_FILE, 0, NULL, NULL,
		"Certificate that Meerkat shows if the server asks for one."),
	MK_CONF_FIELD(C, private_key, const char *, MK_CONF_FILE, 0, NULL, NULL,
		"Private key of that certificate."),
	MK_CONF_FIELD(C, connect_timeout, int64_t, MK_CONF_DURATION, 0, "5s", "1s..1m",
		"Time limit for connecting, with TLS and login."),
	MK_CONF_FIELD(C, statement_timeout, int64_t, MK_CONF_DURATION, 0, "10s", "1s..10m",
		"Time limit for a statement. The server then cancels it."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(C, items);

static const struct mk_metric *const metrics[METRIC_COUNT_ + 1] = SQL_METRICS;

MK_PLUGIN(mysql, "mysql",
	.version = "1.0", .summary = "Storage in a MariaDB or MySQL database",
	.license = "BSD-2-Clause", .flags = MK_PLUGIN_GLOBAL, .conf = &schema,
	.metrics = metrics, .check = check, .backend = &backend, .checks = &health_checks)
