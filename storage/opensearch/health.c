/*
 * opensearch/health.c - for `meerkatctl check`: lost shards, and the settings of the indexes
 */
#include "inner.h"
#include "../remote/audit_hosts.h"

static const struct audit_setting settings[] = {
	{ "index.translog.durability", "request", "async", "a crash loses its latest writes" },
	{ "index.replication.type", "DOCUMENT", "SEGMENT", "searches and erasures can miss new messages" },
	{ "index.blocks.write", "false", "true", "it can neither store nor delete messages" },
	{ "index.blocks.read_only", "false", "true", "it can neither store nor delete messages" },
};

/* Asks about all indexes with our prefix. The result is NULL after a failure, and is to be freed. */
static struct mk_json *get(struct mk_backend_conn *c, const char *endpoint, struct mk_arena *a)
{
	struct remote_request q = { .method = "GET", .is_repeatable = true,
		.path = mk_arena_printf(a, "/%s*/%s", c->db->conf->prefix, endpoint) };

	conn_run(c, &q, 1, false, a);
	return answer_of(&q);
}

static void report_error(struct audit *a, const char *advice, const char *finding)
{
	mk_check_report(a->check, MK_CHECK_ERROR, a->plugin, a->host, advice, "%s", finding);
	a->has_warned = true;
}

/* The core drops findings that repeat. An absent setting has its default, which is safe. */
static bool check_index(void *audit, const char *, const struct mk_json *index)
{
	const struct mk_json *values = mk_json_get(index, "settings");

	for (const struct audit_setting *s = settings; s < settings + sizeof settings / sizeof *s; s++)
		audit_compare(audit, s, mk_json_text(mk_json_get(values, s->name), s->needed));
	if (mk_streq(mk_json_text(mk_json_get(values, "index.blocks.read_only_allow_delete"), ""), "true"))
		report_error(audit, "add disk space, or raise OpenSearch's disk watermarks until retention "
			"has made room", "has a disk at its flood stage, so it can neither store nor delete "
			"messages");
	return true;
}

static const char *try_host(struct mk_backend_db *db, struct remote_hosts *h, const struct remote_conf *conf,
	struct mk_arena *a)
{
	struct mk_backend_conn c = { db, remote_http_new(NULL, h, conf) };
	struct remote_request q = { .method = "GET",
		.path = mk_arena_printf(a, "/%s*/_count?terminate_after=1", db->conf->prefix) };

	if (c.http == NULL)
		return "libcurl can't be started";
	conn_run(&c, &q, 1, false, a);
	const char *reason = q.status != 200 ? failure_of(&q, a) : NULL;
	remote_http_free(&c.http);
	return reason;
}

static void check_services(struct mk_inst *i, struct mk_check *check, struct mk_store *st)
{
	struct mk_backend_db *db = mk_inst_data(i);
	struct mk_backend_conn *c;

	if (db == NULL || conn_open(db, &c) < 0)
		return;
	struct audit a = { .check = check, .plugin = "opensearch", .host = db->conf->remote.host };
	struct mk_json *count = get(c, "_count?terminate_after=1", mk_store_arena(st));
	const struct mk_json *shards = mk_json_get(count, "_shards");

	audit_hosts(&a, db, &db->conf->remote, try_host);
	if (mk_json_int(mk_json_get(shards, "successful"), 0) < mk_json_int(mk_json_get(shards, "total"), 0))
		report_error(&a, "start the missing nodes; OpenSearch's _cluster/allocation/explain tells "
			"more", "has lost a shard, so the archives in it can't be read or written");
	if (count != NULL) {
		struct mk_json *indexes = get(c, "_settings?flat_settings=true", mk_store_arena(st));

		if (indexes != NULL)
			mk_json_each(indexes, check_index, &a);
		else
			audit_hidden(&a, "the settings of its indexes");
		audit_end(&a);
		mk_json_free(&indexes);
	}
	mk_json_free(&count);
	conn_close(c);
}

const struct mk_checks health_checks = { .size = sizeof health_checks, .services = check_services,
	.connections = remote_connections };
