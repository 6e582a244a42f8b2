/*
 * cassandra/cassandra.c - storage in Apache Cassandra: the plugin, its settings and its connections
 */
#include "inner.h"

#include "../remote/metrics.h"

/* A read at our consistency level, so it fails if too few replicas are up. */
static enum mk_store_status op_ping(struct mk_backend_conn *c)
{
	struct call k = call_begin(c);
	struct mk_value prefix = mk_textz(k.db->conf->prefix);
	const char *text = mk_arena_printf(k.arena,
		"SELECT name FROM \"%s\".meerkat_tables WHERE prefix = ? LIMIT 1", k.db->conf->keyspace);
	struct requests r = { 0 };

	request_add_one(&k, &r, (struct cql_statement){ .text = text, .values = &prefix, .n = 1 });
	return call_end(&k, run_reads(&k, r.q, r.n));
}

/* The socket is opened by the first request. */
int conn_open(struct mk_backend_db *db, struct mk_backend_conn **out)
{
	struct mk_backend_conn *c = mk_alloc(sizeof *c);

	c->db = db;
	c->client = cql_client_new(db->inst, db->hosts, &db->conf->remote);
	c->text_arena = mk_arena_new();
	*out = c;
	return 0;
}

void conn_close(struct mk_backend_conn *c)
{
	cql_client_free(&c->client);
	mk_arena_free(&c->text_arena);
	mk_free(c);
}

static int declare(struct mk_backend_db *db, const struct mk_table *const *tables, bool dry_run,
	struct mk_diag *d)
{
	struct mk_backend_conn *c;

	conn_open(db, &c);
	struct call k = call_begin(c);
	int r = schema_apply(&k, tables, dry_run, d);

	call_end(&k, MK_STORE_OK);
	conn_close(c);
	return r;
}

static int db_declare(struct mk_backend_db *db, const struct mk_table *const *tables, struct mk_diag *d)
{
	return declare(db, tables, false, d);
}

static void db_close(struct mk_backend_db *db)
{
	audit_detach(db->inst, db);
	for (int i = 0; i < LOCKS; i++)
		pthread_mutex_destroy(&db->locks[i]);
	remote_hosts_free(&db->hosts);
	mk_breaker_free(&db->log_limit);
	mk_free((void *)db->listed);
	mk_free(db);
}

static int db_open(struct mk_inst *i, const void *conf, const struct mk_table *const *tables, bool dry_run,
	struct mk_diag *d, struct mk_backend_db **db_out)
{
	struct mk_backend_db *db = mk_alloc(sizeof *db);

	db->inst = i;
	db->conf = conf;
	db->hosts = remote_hosts_new(i, &db->conf->remote);
	db->log_limit = mk_breaker_new(1, 1);
	db->listed = mk_alloc(LISTED_CACHE * sizeof *db->listed);
	mk_random(&db->salt, sizeof db->salt);
	for (int k = 0; k < LOCKS; k++)
		pthread_mutex_init(&db->locks[k], NULL);
	int r = declare(db, tables, dry_run, d);

	if (r < 0 || dry_run) {
		db_close(db);
		return r;
	}
	audit_attach(i, db);
	*db_out = db;
	return r;
}

static const struct mk_backend backend = {
	.size = sizeof backend,
	.caps = MK_CAP_EXPLICIT | MK_CAP_RANGE | MK_CAP_DURABLE | MK_CAP_SHARED | MK_CAP_PARTITION_BATCH |
		MK_CAP_CONDITIONS | MK_CAP_KEY_ORDER | MK_CAP_DELETE_COUNT | MK_CAP_APPEND_TIMES |
		MK_CAP_SEARCH,
	.db_open = db_open, .db_declare = db_declare, .db_close = db_close,
	.conn_open = conn_open, .conn_close = conn_close,
	.get = op_get, .get_many = op_get_many, .query = op_query, .count = op_count,
	.write = op_write, .append = op_append, .delete_range = op_delete_range,
	.scan = op_scan, .drop_domain = op_drop_domain, .expire = op_expire,
	.ping = op_ping, .tables = op_tables,
};

#define NAME_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

static bool is_name(const char *text, size_t max, const char *allowed)
{
	size_t n = mk_strz(text).n;

	return n != 0 && n <= max && strspn(text, allowed) == n;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct cassandra_conf *c = mk_conf_view_values(v);

	if (!is_name(c->keyspace, 48, NAME_BYTES))
		mk_conf_refuse(v, d, "keyspace", "must be 1 to 48 letters, digits or underscores");
	else if (!is_name(c->prefix, 100, NAME_BYTES "-."))
		mk_conf_refuse(v, d, "prefix", "must be 1 to 100 letters, digits, or any of _ - .");
	else
		return remote_conf_check(v, d);
	return -MK_EINVAL;
}

#define C struct cassandra_conf
static const struct mk_conf_item items[] = {
	REMOTE_CONF_ITEMS("9042", "10s"),
	MK_CONF_FIELD(C, keyspace, const char *, MK_CONF_STRING, 0, "meerkat", NULL,
		"Keyspace for Meerkat's tables. It must exist."),
	MK_CONF_FIELD(C, prefix, const char *, MK_CONF_STRING, 0, "main", NULL,
		"Part of every key. Servers with different prefixes can share a keyspace."),
	MK_CONF_FIELD(C, consistency, int, MK_CONF_ENUM, 0, "quorum", "local_quorum|quorum",
		"Which replicas take part in each read and write. In one data center both are the same. With "
		"several, local_quorum is faster, but only right if all nodes of Meerkat use one."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(C, items);

static const struct mk_metric *const metrics[] = {
	[CQL_METRIC_REQUESTS] = REMOTE_METRIC(MK_COUNTER, "requests_total", "Requests sent."),
	[CQL_METRIC_FAILURES] = REMOTE_METRIC(MK_COUNTER, "request_failures_total",
		"Requests and connections that failed."),
	[CQL_METRIC_CONNECTS] = REMOTE_METRIC(MK_COUNTER, "connects_total", "Connections opened."),
	[METRIC_TRANSACTIONS] = REMOTE_METRIC(MK_COUNTER, "transactions_total",
		"Requests that are lightweight transactions."),
	[METRIC_ROWS_READ] = REMOTE_METRIC(MK_COUNTER, "rows_read_total",
		"Rows received, also those that a filter leaves out."),
	[METRIC_ROWS_WRITTEN] = REMOTE_METRIC(MK_COUNTER, "rows_written_total", "Rows sent to be written."),
	NULL
};

MK_PLUGIN(cassandra, "cassandra",
	.version = "1.0", .summary = "Storage in Apache Cassandra",
	.license = "BSD-2-Clause", .flags = MK_PLUGIN_GLOBAL, .conf = &schema,
	.check = check, .metrics = metrics, .backend = &backend, .checks = &health_checks)
