/*
 * riak/riak.c - the data of accounts in Riak KV
 */
#include "inner.h"

#include <meerkat/table_home.h>

/* The first request connects. */
int conn_open(struct mk_backend_db *db, struct mk_backend_conn **out)
{
	*out = mk_alloc(sizeof **out);
	**out = (struct mk_backend_conn){ .db = db,
		.client = riak_client_new(db->inst, db->hosts, &db->conf->remote) };
	return 0;
}

void conn_close(struct mk_backend_conn *c)
{
	riak_client_free(&c->client);
	mk_free(c);
}

static int declare(struct mk_backend_db *db, const struct mk_table *const *tables, bool dry_run,
	struct mk_diag *d)
{
	struct mk_backend_conn *c;

	conn_open(db, &c);
	c->diag = d;
	int r = schema_apply(c, tables, dry_run);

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
	remote_hosts_free(&db->hosts);
	mk_breaker_free(&db->log_limit);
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
	int r = declare(db, tables, dry_run, d);

	if (r < 0 || dry_run) {
		db_close(db);
		return r;
	}
	audit_attach(i, db);
	*db_out = db;
	return r;
}

static const char *refuses(const void *, const struct mk_table *t)
{
	const char *feature = mk_table_feature(t);
	/* The daemon has a small table of that feature even if no plugin keeps archives. */
	const bool is_archive = mk_streq(feature, "archive") && !(mk_table_traits(t) & MK_HOME_REGION);
	struct layout l = layout_of(t);

	/* The last two are appended, so nobody would get an error for a row that does not fit. */
	if (is_archive || mk_streq(feature, "pubsub") || mk_streq(t->name, "sm_spool") ||
	    mk_streq(t->name, "marker"))
		return "it keeps all rows of an owner in one object, which this table would outgrow";
	if (l.object_keys == 1 && l.keys > 1)
		return "atomic batches would need all rows of a domain in one object";
	if ((mk_table_needs(t) & MK_NEED_DELETE_COUNT) && !takes_turns(t))
		return "two writers could both count one deletion";
	return NULL;
}

static const struct mk_backend backend = {
	.size = sizeof backend,
	.caps = MK_CAP_EXPLICIT | MK_CAP_RANGE | MK_CAP_DURABLE | MK_CAP_SHARED | MK_CAP_PARTITION_BATCH |
		MK_CAP_SERIAL_CONDITIONS | MK_CAP_KEY_ORDER | MK_CAP_DELETE_COUNT,
	.db_open = db_open, .db_declare = db_declare, .db_close = db_close,
	.conn_open = conn_open, .conn_close = conn_close,
	.get = op_get, .get_many = op_get_many, .query = op_query, .count = op_count,
	.write = op_write, .append = op_append, .delete_range = op_delete_range,
	.scan = op_scan, .drop_domain = op_drop_domain,
	.ping = op_ping, .tables = op_tables, .refuses = refuses,
	/* A third of what an object may have: it also holds the keys of its rows, and their deletions. */
	.partition_bytes = 16u << 20,
};

static bool is_name(const char *text)
{
	size_t n = mk_strz(text).n;

	return n != 0 && n <= 100 &&
		strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.") == n;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct riak_conf *c = mk_conf_view_values(v);
	bool has_user = mk_strz(c->remote.user).n != 0;

	if (!is_name(c->prefix) || !is_name(c->bucket_type)) {
		mk_conf_refuse(v, d, is_name(c->prefix) ? "bucket_type" : "prefix",
			"must be 1 to 100 letters, digits or - _ .");
		return -MK_EINVAL;
	}
	if (!has_user && c->remote.tls == MK_TLS_AUTO && remote_conf_has_tls(&c->remote, MK_TLS_VERIFY)) {
		mk_conf_refuse(v, d, "host", "another machine needs TLS, which Riak has only with a login "
			"(set user and password, or add 'tls: disable' if nobody else can read that "
			"network)");
		return -MK_EINVAL;
	}
	if (has_user ? remote_conf_has_tls(&c->remote, MK_TLS_DISABLE)
	    : c->remote.tls == MK_TLS_VERIFY || c->remote.tls == MK_TLS_REQUIRE) {
		mk_conf_refuse(v, d, has_user ? "tls" : "user", "must be %s, because Riak takes TLS and a "
			"login only together",
			has_user ? "verify or require if user is set" : "set if tls is");
		return -MK_EINVAL;
	}
	return remote_conf_check(v, d);
}

#define C struct riak_conf
static const struct mk_conf_item items[] = {
	REMOTE_CONF_ITEMS("8087", "10s"),
	MK_CONF_FIELD(C, bucket_type, const char *, MK_CONF_STRING, 0, "meerkat", NULL,
		"Bucket type of all buckets. It must be active in Riak, and keep siblings."),
	MK_CONF_FIELD(C, prefix, const char *, MK_CONF_STRING, 0, "meerkat-", NULL,
		"What the names of all buckets begin with."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(C, items);

static const struct mk_metric *const metrics[] = {
	REMOTE_METRICS,
	[METRIC_OBJECTS_READ] = REMOTE_METRIC(MK_COUNTER, "objects_read_total", "Objects read."),
	[METRIC_OBJECTS_WRITTEN] = REMOTE_METRIC(MK_COUNTER, "objects_written_total",
		"Objects written or deleted."),
	[METRIC_MERGES] = REMOTE_METRIC(MK_COUNTER, "merges_total",
		"Reads that found siblings, which concurrent writers had left."),
	[METRIC_INDEX_QUERIES] = REMOTE_METRIC(MK_COUNTER, "index_queries_total",
		"Queries of the secondary index."),
	NULL
};

MK_PLUGIN(riak, "riak",
	.version = "1.0", .summary = "Accounts and their data in Riak KV",
	.license = "BSD-2-Clause", .flags = MK_PLUGIN_GLOBAL, .conf = &schema,
	.check = check, .metrics = metrics, .backend = &backend, .checks = &health_checks)
