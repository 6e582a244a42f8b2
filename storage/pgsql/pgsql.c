/*
 * pgsql/pgsql.c - storage in a PostgreSQL database
 */
#include "pgsql.h"

#include <meerkat/append.h>
#include <stdio.h>

const struct sql_driver sql_driver = {
	.plugin = "pgsql", .product = "PostgreSQL", .conn_size = sizeof(struct driver_conn),
	.reserved = "pg_", .begin = "BEGIN",
	/* The role and the database may have lower limits than the server. */
	.connections_query = "SELECT least(current_setting('max_connections')::int, "
		"(SELECT nullif(rolconnlimit, -1) FROM pg_catalog.pg_roles WHERE rolname = session_user), "
		"(SELECT nullif(datconnlimit, -1) FROM pg_catalog.pg_database "
		"WHERE datname = current_database()))",
	.standby_query = "SELECT 1 FROM pg_catalog.pg_stat_activity WHERE wait_event = 'SyncRep' AND "
		"usename = session_user AND query_start < clock_timestamp() - interval '1 s' LIMIT 1",
	.settings_query = settings_query,
	.unreachable = "PostgreSQL can't be reached",
	.takes_no_writes = "PostgreSQL takes no writes",
	.standby_advice = "start the standby, or remove it from synchronous_standby_names",
};

int db_configure(struct mk_backend_db *db, struct mk_diag *d)
{
	const struct pgsql_conf *c = db->conf;

	db->host = c->host;
	db->database = c->database;
	db->password = c->password;
	db->statement_timeout = c->statement_timeout;
	snprintf(db->primary.database, sizeof db->primary.database, "%lld %s %s", (long long)c->port,
		c->database, c->schema);
	if (PQlibVersion() >= 140000 && PQisthreadsafe())
		return 0;
	mk_diag_add(d, "this libpq (%d) is too old, or built without threads", PQlibVersion());
	return -MK_EVERSION;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct pgsql_conf *c = mk_conf_view_values(v);

	if (c->schema == NULL || *c->schema == '\0' || strlen(c->schema) > 63 ||
	    strncmp(c->schema, "pg_", 3) == 0 || strpbrk(c->schema, "\"$") != NULL) {
		mk_conf_refuse(v, d, "schema", "is not the name of a schema "
			"(1 to 63 bytes, not beginning with pg_, without \" and $)");
		return -MK_EINVAL;
	}
	if (c->host == NULL || *c->host == '\0') {
		mk_conf_refuse(v, d, "host", "must name a server, or the folder of its socket");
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
	.tables = op_tables, .read_many = op_read_many, .scan_where = op_scan_where,
};

#define C struct pgsql_conf
static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(C, host, const char *, MK_CONF_STRING, MK_CONF_PER_NODE, "/var/run/postgresql", NULL,
		"Name or address of the server, or the folder of its socket. Of several, with commas "
		"between them, the one that accepts writes and has the current data is used."),
	MK_CONF_FIELD(C, port, int64_t, MK_CONF_INT, MK_CONF_PER_NODE, "5432", "1..65535",
		"Port of the server (of its socket, too)."),
	MK_CONF_FIELD(C, database, const char *, MK_CONF_STRING, 0, "meerkat", NULL,
		"Name of the database. Its encoding must be UTF8."),
	MK_CONF_FIELD(C, user, const char *, MK_CONF_STRING, MK_CONF_PER_NODE, "meerkat", NULL,
		"Role that logs in. It must own the tables."),
	MK_CONF_FIELD(C, password, const char *, MK_CONF_SECRET, MK_CONF_PER_NODE, NULL, NULL,
		"Password of the role. It is not needed if the server trusts the socket or a "
		"certificate."),
	MK_CONF_FIELD(C, schema, const char *, MK_CONF_STRING, 0, "public", NULL,
		"Schema of the tables. It is created if it is missing."),
	MK_CONF_FIELD(C, sslmode, int, MK_CONF_ENUM, MK_CONF_PER_NODE, "verify-full", PGSQL_SSLMODES,
		"How TLS is used. verify-full checks the certificate and its name. A socket has "
		"no TLS."),
	MK_CONF_FIELD(C, root_certificate, const char *, MK_CONF_FILE, 0, NULL, NULL,
		"File of CA certificates that may sign the server's. Not set: those of the "
		"system."),
	MK_CONF_FIELD(C, certificate, const char *, MK_CONF_FILE, 0, NULL, NULL,
		"Certificate that Meerkat shows if the server asks for one."),
	MK_CONF_FIELD(C, private_key, const char *, MK_CONF_FILE, 0, NULL, NULL,
		"Private key of that certificate."),
	MK_CONF_FIELD(C, connect_timeout, int64_t, MK_CONF_DURATION, 0, "5s", "100ms..1m",
		"Time limit for connecting, with TLS and login."),
	MK_CONF_FIELD(C, statement_timeout, int64_t, MK_CONF_DURATION, 0, "10s", "100ms..10m",
		"Time limit for a statement. The server then cancels it."),
	MK_CONF_FIELD(C, synchronous_commit, int, MK_CONF_ENUM, 0, "on", PGSQL_COMMIT_MODES,
		"When a write is complete. With off, acknowledged messages can be lost."),
	MK_CONF_FIELD(C, pool_mode, int, MK_CONF_ENUM, MK_CONF_PER_NODE, "auto", PGSQL_POOL_MODES,
		"With transaction, nothing is kept in the server's session, as a pooler like PgBouncer "
		"needs it. session is faster. auto takes transaction if it detects a pooler."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(C, items);

static const struct mk_metric *const metrics[METRIC_COUNT_ + 1] = SQL_METRICS;

MK_PLUGIN(pgsql, "pgsql",
	.version = "1.0", .summary = "Storage in a PostgreSQL database",
	.license = "BSD-2-Clause", .flags = MK_PLUGIN_GLOBAL, .conf = &schema,
	.metrics = metrics, .check = check, .backend = &backend, .checks = &health_checks)
