/*
 * mysql/mysql.c - storage in a MariaDB or MySQL database
 */
#include "inner.h"

#include <meerkat/append.h>
#include <stdio.h>

const struct sql_driver sql_driver = {
	.plugin = "mysql", .product = "MySQL server", .conn_size = sizeof(struct driver_conn),
	.begin = "START TRANSACTION",
	/* The user may have a lower limit than the server. */
	.connections_query = "SELECT IF(@@max_user_connections > 0, LEAST(@@max_user_connections, "
		"@@max_connections), @@max_connections)",
	.standby_query = "SELECT 1 FROM information_schema.processlist WHERE state LIKE "
		"'Waiting for semi-sync ACK%' AND time > 0 LIMIT 1",
	.settings_query = settings_query,
	.unreachable = "the MySQL server can't be reached",
	.takes_no_writes = "the MySQL server takes no writes",
	.standby_advice = "start the replica, or turn off semi-synchronous replication",
};

int db_configure(struct mk_backend_db *db, struct mk_diag *)
{
	const struct mysql_conf *c = db->conf;

	db->host = c->host;
	db->database = c->database;
	db->password = c->password;
	db->statement_timeout = c->statement_timeout;
	snprintf(db->primary.database, sizeof db->primary.database, "%lld %s", (long long)c->port,
		c->database);
	return 0;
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
