/*
 * cassandra/health.c - for `meerkatctl check`: the settings of Cassandra that keep data safe
 */
#include "inner.h"
#include "../remote/audit_hosts.h"

#include <stdlib.h>

#define REPLICAS_MIN 3                 /* with fewer, a quorum needs all of them */
#define SKEW_MAX_MS  1000

static const struct audit_setting durable_writes = { "durable_writes", "true", "false",
	"a crash loses what it has not flushed" };
static const struct audit_setting commitlog_sync = { "commitlog_sync", "batch", "periodic",
	"with fewer than three replicas a power cut can lose its latest writes" };

/* The reply has no rows after a failure, such as a missing permission. */
static struct cql_reply query(struct call *k, const char *text, const char *parameter)
{
	struct mk_value v = mk_textz(parameter);
	struct requests r = { 0 };
	struct cql_request *q = request_add_one(k, &r,
		(struct cql_statement){ .text = text, .values = &v, .n = 1 });

	return cql_run(k->conn->client, q, 1, k->arena) ? q->reply : (struct cql_reply){ 0 };
}

/* The first cell of the result, or NULL. */
static const char *query_text(struct call *k, const char *text, const char *parameter)
{
	struct cql_reply reply = query(k, text, parameter);
	struct mk_str cell = cql_cell(&reply, 0, 0);

	return cell.p != NULL ? mk_arena_strndup(k->arena, cell.p, cell.n) : NULL;
}

/* The lowest replication factor among the data centers that have the keyspace; 0 if that is not shown. */
static long replicas_of(struct call *k, const char *keyspace)
{
	const char *at = query_text(k, "SELECT toJson(replication) FROM system_schema.keyspaces "
		"WHERE keyspace_name = ?", keyspace);
	long lowest = 0;

	while (at != NULL && (at = strstr(at, ": \"")) != NULL) {
		at += 3;
		long n = strtol(at, NULL, 10);

		if (n > 0 && (lowest == 0 || n < lowest))
			lowest = n;
	}
	return lowest;
}

static void check_replicas(struct audit *a, struct call *k)
{
	long replicas = replicas_of(k, k->db->conf->keyspace);

	if (replicas == 0) {
		audit_hidden(a, "replication");
	} else if (replicas < REPLICAS_MIN) {
		audit_compare(a, &commitlog_sync, query_text(k,
			"SELECT value FROM system_views.settings WHERE name = ?", commitlog_sync.name));
	} else if (k->db->conf->remote.user != NULL) {
		long of_logins = replicas_of(k, "system_auth");

		if (of_logins != 0 && of_logins < REPLICAS_MIN)
			audit_warn(a, "raise it to 3, and repair that keyspace", "has replication factor %ld "
				"in system_auth, so the loss of one node can lock Meerkat out", of_logins);
	}
}

static void check_tables(struct audit *a, struct call *k)
{
	struct cql_reply r = query(k, "SELECT table_name, default_time_to_live, gc_grace_seconds "
		"FROM system_schema.tables WHERE keyspace_name = ?", k->db->conf->keyspace);

	if (r.rows == 0)
		audit_hidden(a, "the options of tables");
	for (uint32_t i = 0; i < r.rows; i++) {
		struct mk_str name = cql_cell(&r, i, 0);

		if (name.n < 8 || memcmp(name.p, "meerkat_", 8) != 0)
			continue;
		if (cql_integer(cql_cell(&r, i, 1)) != 0)
			audit_warn(a, "set it to 0, and use mam's retention", "has default_time_to_live in "
				"table %.*s, so it deletes data by itself", (int)name.n, name.p);
		if (cql_integer(cql_cell(&r, i, 2)) == 0)
			audit_warn(a, "set it to 864000", "has gc_grace_seconds 0 in table %.*s, so deleted "
				"data can return", (int)name.n, name.p);
	}
}

static const char *try_host(struct mk_backend_db *, struct remote_hosts *h, const struct remote_conf *conf,
	struct mk_arena *a)
{
	struct cql_client *c = cql_client_new(NULL, h, conf);
	const char *reason = cql_connect(c) < 0 ? mk_arena_strdup(a, cql_failure(c)) : NULL;

	cql_client_free(&c);
	return reason;
}

static void check_services(struct mk_inst *i, struct mk_check *check, struct mk_store *)
{
	struct mk_backend_db *db = mk_inst_data(i);
	struct mk_backend_conn *c;

	if (db == NULL || conn_open(db, &c) < 0)
		return;
	struct audit a = { .check = check, .plugin = "cassandra", .host = db->conf->remote.host };
	audit_hosts(&a, db, &db->conf->remote, try_host);
	struct call k = call_begin(c);
	int64_t before = mk_wall_ms(), theirs = clock_of_server(&k);

	if (theirs != 0) {
		if (theirs < before - SKEW_MAX_MS || theirs > mk_wall_ms() + SKEW_MAX_MS)
			audit_warn(&a, "synchronize the clocks of all machines", "has a clock that differs "
				"from ours by over a second, so an older write can replace a newer one");
		audit_compare(&a, &durable_writes, query_text(&k, "SELECT toJson(durable_writes) "
			"FROM system_schema.keyspaces WHERE keyspace_name = ?", db->conf->keyspace));
		check_replicas(&a, &k);
		check_tables(&a, &k);
		audit_end(&a);
	}
	call_end(&k, MK_STORE_OK);
	conn_close(c);
}

const struct mk_checks health_checks = { .size = sizeof health_checks, .services = check_services,
	.connections = remote_connections };
