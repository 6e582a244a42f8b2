/*
 * redis/health.c - for `meerkatctl check`: the settings of Redis without which acknowledged data can be lost
 *
 * Runs in the job of the check, on a connection of its own.
 */
#include "inner.h"

static const struct { struct audit_setting setting; const char *info; /* its field in INFO */ } settings[] = {
	{ { "appendonly", "yes", "no", "a crash loses all since its last snapshot" }, "aof_enabled" },
	{ { "appendfsync", "always", "everysec|no", "a power cut loses its latest writes" }, NULL },
	{ { "no-appendfsync-on-rewrite", "no", "yes", "a power cut can lose its latest writes" }, NULL },
	/* conn_init refuses such a policy, so this only tells if it is hidden. */
	{ { "maxmemory-policy", "noeviction", "allkeys", "it deletes data when its memory is full" },
		"maxmemory_policy" },
};
static const struct audit_setting min_replicas = { "min-replicas-to-write", "1", "0",
	"a master that is cut off takes writes which a failover then discards" };

/* Hosted services allow INFO but seldom CONFIG. NULL: neither shows it. */
static const char *value_of(struct redis_client *c, const char *name, const char *info, struct mk_arena *a)
{
	redisReply *r = redis_call(c, 3, (const char *[]){ "CONFIG", "GET", name });
	const char *value = NULL;

	if (r != NULL && r->elements == 2 && r->element[1]->str != NULL)
		value = mk_arena_strdup(a, r->element[1]->str);
	freeReplyObject(r);
	if (value != NULL || info == NULL)
		return value;
	const char *key = mk_arena_printf(a, "\n%s:", info);

	r = redis_call(c, 1, (const char *[]){ "INFO" });
	const char *at = r != NULL && r->type == REDIS_REPLY_STRING ? strstr(r->str, key) : NULL;

	if (at != NULL) {
		at += strlen(key);
		value = *at == '0' ? "no" : mk_arena_strndup(a, at, strcspn(at, "\r\n"));
	}
	freeReplyObject(r);
	return value;
}

static void check_failover(struct audit *a, struct mk_backend_conn *conn)
{
	struct redis_client *c = &conn->client;
	struct sentinel_view v;

	if (sentinels_view(conn->db->sentinels, mk_now_usec(), &v, c->error, sizeof c->error) < 0)
		return;
	if (v.answered < v.sentinels)
		audit_warn(a, "start all Sentinels, and list them in `host`", "only %d of %d Sentinels are "
			"listed and answer, so a failover by another one can lose writes", v.answered,
			v.sentinels);
	if (v.replicas == 0)
		audit_warn(a, "start or repair a replica", "has no replica that Sentinel could promote");
	/* With a single replica, this setting would stop all writes after a failover. */
	if (v.replicas > 1)
		audit_compare(a, &min_replicas,
			value_of(c, min_replicas.name, NULL, mk_check_arena(a->check)));
}

static void check_hosts(struct audit *a, const struct redis_target *t)
{
	char host[256];

	for (const char *list = a->host; audit_next_host(a, &list, host, sizeof host);) {
		struct redis_client c = { 0 };
		int e = mk_strz(t->sentinel_master).n != 0 ? redis_open_sentinel(&c, t, host)
			: redis_open_at(&c, t, host, (int)t->port);

		if (e < 0 && !mk_streq(c.error, REDIS_IS_REPLICA))
			audit_host_failed(a, host, c.error);
		redis_close(&c);
	}
}

static void check_services(struct mk_inst *i, struct mk_check *check, struct mk_store *st)
{
	struct mk_backend_conn c = { .db = mk_inst_data(i) };

	if (c.db == NULL)
		return;
	struct audit a = { .check = check, .plugin = "redis", .host = c.db->conf->target.host };

	check_hosts(&a, &c.db->conf->target);
	int e = conn_init(&c, c.db);
	if (c.evicts) {
		mk_check_report(check, MK_CHECK_ERROR, a.plugin, a.host, "change that in Redis",
			"gets no new connections, because %s", c.reason);
	} else if (e == -MK_EIO) {
		audit_refused(&a, c.reason);
	} else if (e == 0) {
		for (size_t k = 0; k < sizeof settings / sizeof *settings; k++)
			audit_compare(&a, &settings[k].setting, value_of(&c.client, settings[k].setting.name,
				settings[k].info, mk_store_arena(st)));
		if (c.db->sentinels != NULL)
			check_failover(&a, &c);
		audit_end(&a);
	}
	conn_fini(&c);
}

static void check_health(struct mk_inst *i, struct mk_check *check, struct mk_store *)
{
	const struct mk_backend_db *db = mk_inst_data(i);

	if (db != NULL && db->losses.is_refused)
		mk_check_report(check, MK_CHECK_ERROR, "redis", db->conf->target.host, LOSS_ADVICE,
			"has lost data, so it counts as down");
}

const struct mk_checks health_checks = { .size = sizeof health_checks, .health = check_health,
	.services = check_services, .connections = redis_connections };
