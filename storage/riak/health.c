/*
 * riak/health.c - for `meerkatctl check`: whether Riak keeps the tombstones of deleted objects
 *
 * No request shows the setting delete_mode. So the check deletes an object of its own, and looks whether the
 * tombstone outlasts Riak's default of three seconds. Later checks find that tombstone, and need not wait.
 */
#include "inner.h"
#include "../remote/audit_hosts.h"

#include <poll.h>

#define WATCH_MS 4000
#define STEP_MS  250

static const struct mk_column columns[] = { { "scope", MK_TEXT, MK_COL_PARTITION }, { 0 } };
/* No declared table can have this name. */
static const struct mk_table probes = { .size = sizeof probes, .version = 1, .name = "_check",
	.columns = columns, .needs = MK_NEEDS(0) };

enum tombstone { UNKNOWN, ABSENT, PRESENT };

static enum tombstone tombstone_find(struct mk_backend_conn *c, const struct mk_value *key,
	struct mk_arena *a)
{
	struct object o = object_at(c, &probes, key_text(a, key, 1), a);

	if (objects_fetch(c, &o, 1) != MK_STORE_OK)
		return UNKNOWN;
	return !o.exists && o.vclock.n != 0 ? PRESENT : ABSENT;
}

static enum tombstone tombstone_watch(struct mk_backend_conn *c, int64_t timeout_ms, struct mk_arena *a)
{
	const struct mk_value key = mk_textz("delete_mode");
	enum tombstone found = tombstone_find(c, &key, a);
	uint32_t failed;

	if (found != ABSENT)
		return found;
	for (uint32_t op = MK_WRITE_PUT; op <= MK_WRITE_DELETE; op++)
		if (op_write(c, &(struct mk_write){ op, &probes, &key, MK_ANY }, 1, &failed) != MK_STORE_OK)
			return UNKNOWN;
	for (int ms = 0; (found = tombstone_find(c, &key, a)) == PRESENT && ms < WATCH_MS; ms += STEP_MS) {
		if (ms + STEP_MS > timeout_ms)
			return UNKNOWN;
		poll(NULL, 0, STEP_MS);
	}
	return found;
}

static const char *try_host(struct mk_backend_db *, struct remote_hosts *h, const struct remote_conf *conf,
	struct mk_arena *a)
{
	struct riak_client *c = riak_client_new(NULL, h, conf);
	struct riak_request ping = { .code = RIAK_PING, .body = MK_STR("") };
	const char *reason = riak_run(c, &ping, 1, a) != RIAK_OK ? mk_arena_strdup(a, riak_error(c)) : NULL;

	riak_client_free(&c);
	return reason;
}

static void check_services(struct mk_inst *i, struct mk_check *check, struct mk_store *st)
{
	struct mk_backend_db *db = mk_inst_data(i);
	struct mk_backend_conn *c;

	if (db == NULL || conn_open(db, &c) < 0)
		return;
	struct audit a = { .check = check, .plugin = "riak", .host = db->conf->remote.host };
	enum tombstone found = tombstone_watch(c, mk_check_timeout_ms(check), mk_store_arena(st));

	audit_hosts(&a, db, &db->conf->remote, try_host);
	if (found == ABSENT)
		audit_warn(&a, "set delete_mode to keep on all nodes of Riak", "forgets deletions, so after "
			"a node's failure deleted data can return, and new data under its key can be lost");
	if (found == UNKNOWN)
		audit_hidden(&a, "delete_mode");
	audit_hidden(&a, "whether it syncs each write");
	if (c->failure != RIAK_UNAVAILABLE)
		audit_end(&a);
	conn_close(c);
}

/* The handshake is not tried: Riak has TLS whenever it takes the login that auto demands. */
static void connections(struct mk_connections *all, const void *conf)
{
	if (((const struct remote_conf *)conf)->tls != MK_TLS_AUTO)
		remote_connections(all, conf);
}

const struct mk_checks health_checks = { .size = sizeof health_checks, .services = check_services,
	.connections = connections };
