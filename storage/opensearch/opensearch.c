/*
 * opensearch/opensearch.c - archives and their search in OpenSearch or Elasticsearch
 */
#include "inner.h"

static enum mk_store_status op_ping(struct mk_backend_conn *c)
{
	struct mk_arena *a = mk_arena_new();
	struct remote_request q = { .method = "GET", .is_repeatable = true,
		.path = mk_arena_printf(a, "/%s*/_count?terminate_after=1", c->db->conf->prefix) };

	conn_run(c, &q, 1, false, a);
	enum mk_store_status s = q.status == 200 ? MK_STORE_OK
		: log_failure(c->db, MK_STORE_RETRY, failure_of(&q, a));
	mk_arena_free(&a);
	return s;
}

/* Sockets are opened by the first request that needs one. */
int conn_open(struct mk_backend_db *db, struct mk_backend_conn **out)
{
	struct remote_http *http = remote_http_new(db->inst, db->hosts, &db->conf->remote);

	if (http == NULL)
		return -MK_EIO;
	*out = mk_alloc(sizeof **out);
	**out = (struct mk_backend_conn){ db, http };
	return 0;
}

void conn_close(struct mk_backend_conn *c)
{
	remote_http_free(&c->http);
	mk_free(c);
}

static int declare(struct mk_backend_db *db, const struct mk_table *const *tables, bool dry_run,
	struct mk_diag *d)
{
	struct mk_backend_conn *c;
	int r = conn_open(db, &c);

	if (r < 0) {
		mk_diag_add(d, "libcurl could not be started");
		return r;
	}
	r = schema_apply(c, tables, dry_run, d);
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
	for (struct index *x = db->indexes, *next; x != NULL; x = next) {
		next = x->next;
		mk_free(x->table);
		mk_free(x);
	}
	remote_hosts_free(&db->hosts);
	mk_breaker_free(&db->log_limit);
	pthread_cond_destroy(&db->refreshed);
	pthread_mutex_destroy(&db->lock);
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
	pthread_mutex_init(&db->lock, NULL);
	pthread_cond_init(&db->refreshed, NULL);
	int r = declare(db, tables, dry_run, d);
	if (r < 0 || dry_run) {
		db_close(db);
		return r;
	}
	audit_attach(i, db);
	mk_backend_probe_partitions(conf, shards_probe);
	*db_out = db;
	return r;
}

static const struct mk_backend backend = {
	.size = sizeof backend,
	.caps = MK_CAP_EXPLICIT | MK_CAP_SEARCH | MK_CAP_RANGE | MK_CAP_DURABLE | MK_CAP_SHARED |
		MK_CAP_CONDITIONS | MK_CAP_DELETE_COUNT,
	.db_open = db_open, .db_declare = db_declare, .db_close = db_close,
	.conn_open = conn_open, .conn_close = conn_close,
	.get = op_get, .get_many = op_get_many, .query = op_query, .count = op_count,
	.write = op_write, .append = op_append, .delete_range = op_delete_range,
	.scan = op_scan, .drop_domain = op_drop_domain, .expire = op_expire,
	.ping = op_ping, .tables = op_tables,
};

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct opensearch_conf *c = mk_conf_view_values(v);
	size_t n = mk_strz(c->prefix).n;

	if (n == 0 || n > 100 || strspn(c->prefix, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != n ||
	    strchr("-_.", *c->prefix) != NULL) {
		mk_conf_refuse(v, d, "prefix", "must be a lower-case letter or a digit, followed by up to 99 "
			"of these or of - _ .");
		return -MK_EINVAL;
	}
	if (mk_strz(c->api_key).n != 0 &&
	    (mk_strz(c->remote.user).n != 0 || strpbrk(c->api_key, "\r\n") != NULL)) {
		mk_conf_refuse(v, d, "api_key", "must be one line, and can't be used together with user");
		return -MK_EINVAL;
	}
	return remote_conf_check(v, d);
}

#define C struct opensearch_conf
static const struct mk_conf_item items[] = {
	REMOTE_CONF_ITEMS("9200", "30s"),
	MK_CONF_FIELD(C, api_key, const char *, MK_CONF_SECRET, 0, NULL, NULL,
		"Encoded API key of Elasticsearch, instead of user and password."),
	MK_CONF_FIELD(C, prefix, const char *, MK_CONF_STRING, 0, "meerkat-", NULL,
		"What the names of all indexes begin with."),
	MK_CONF_FIELD(C, shards, int64_t, MK_CONF_INT, 0, "1", "1..1024",
		"Primary shards of each index that Meerkat creates. Each archive lies in one shard."),
	MK_CONF_FIELD(C, replicas, int64_t, MK_CONF_INT, 0, "1", "0..16",
		"Further copies of each shard of an index that Meerkat creates, as far as there are "
		"nodes for them."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(C, items);

static const struct mk_metric *const metrics[] = {
	REMOTE_METRICS,
	[METRIC_ROWS_WRITTEN] = REMOTE_METRIC(MK_COUNTER, "rows_written_total", "Rows written or deleted."),
	[METRIC_ROWS_FAILED] = REMOTE_METRIC(MK_COUNTER, "rows_failed_total",
		"Items of bulk requests that failed."),
	[METRIC_REFRESHES] = REMOTE_METRIC(MK_COUNTER, "refreshes_total",
		"Refreshes that readers asked for."),
	[METRIC_SEARCHES] = REMOTE_METRIC(MK_COUNTER, "searches_total", "Search requests."),
	NULL
};

MK_PLUGIN(opensearch, "opensearch",
	.version = "1.0", .summary = "Archives and their search in OpenSearch or Elasticsearch",
	.license = "BSD-2-Clause", .flags = MK_PLUGIN_GLOBAL, .conf = &schema,
	.check = check, .metrics = metrics, .backend = &backend, .checks = &health_checks)
