/*
 * pgsql/pgsql.c - storage in a PostgreSQL database
 *
 * A database lives from db_open to db_close and is nothing but its settings;
 * the core opens connections for its job threads in between. What concerns
 * tables uses a connection of its own for a moment.
 */
#include "pgsql.h"

#include <meerkat/append.h>
#include <meerkat/connection_limit.h>
#include <stdio.h>
#include <stdlib.h>

static void tell_allowed(void *db, unsigned index, const PGresult *r)
{
	(void)index;
	if (PQntuples(r) == 1)
		mk_backend_allows_connections(((struct mk_backend_db *)db)->conf,
			strtoll(PQgetvalue(r, 0, 0), NULL, 10));
}

/* The role and the database may have lower limits than the server. */
static void ask_allowed(struct mk_backend_conn *c)
{
	if (!trip_begin(c, TRIP_OTHER, 1))
		return;
	trip_text(c, "SELECT least(current_setting('max_connections')::int, "
		"(SELECT nullif(rolconnlimit, -1) FROM pg_catalog.pg_roles WHERE rolname = session_user), "
		"(SELECT nullif(datconnlimit, -1) FROM pg_catalog.pg_database "
		"WHERE datname = current_database()))", 0, NULL);
	trip_end(c, END_READS, tell_allowed, c->db);
}

static int with_connection(struct mk_backend_db *db, const struct mk_table *const *tables,
	bool dry_run, bool is_start, struct mk_diag *d)
{
	struct mk_backend_conn *c = mk_alloc(sizeof *c);
	int r = conn_init(c, db);

	if (r < 0)
		mk_diag_add(d, "PostgreSQL at %s: %s", db->conf->host, c->reason);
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

static struct mk_backend_db *db_new(struct mk_inst *i, const struct pgsql_conf *c, bool dry_run)
{
	struct mk_backend_db *db = mk_alloc(sizeof *db);

	db->inst = i;
	db->conf = c;
	db->primary = (struct primary){ .ops = &conn_ops, .inst = i, .conf = c, .hosts = c->host,
		.is_dry_run = dry_run };
	snprintf(db->primary.database, sizeof db->primary.database, "%lld %s %s", (long long)c->port,
		c->database, c->schema);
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
	int r = -MK_EVERSION;

	if (PQlibVersion() < 140000 || !PQisthreadsafe())
		mk_diag_add(d, "this libpq (%d) is too old, or built without threads", PQlibVersion());
	else
		r = with_connection(db, tables, dry_run, !dry_run, d);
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
