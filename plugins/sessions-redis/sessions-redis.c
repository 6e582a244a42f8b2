/*
 * sessions-redis - mirrors the sessions of this node into the keys that MongooseIM keeps in Redis
 *
 * This file watches sessions on their workers. The server never reads the keys.
 */
#include "mirror.h"

#include <meerkat/check.h>
#include <meerkat/drain.h>
#include <meerkat/server.h>

#define SNAPSHOT_POLL_MS 250

static const struct mk_conf_item items[] = {
	REDIS_TARGET_ITEMS(MK_CONF_RELOAD),
	MK_CONF_STR(struct settings, prefix, "",
		"What the names of all keys begin with. MongooseIM has none."),
	MK_CONF_FIELD(struct settings, node, const char *, MK_CONF_STRING,
		MK_CONF_RELOAD | MK_CONF_PER_NODE, NULL, NULL,
		"Name of this server in Redis, if it is no node of a cluster. Not set: the host's name."),
	MK_CONF_MS(struct settings, lease, "30s", "1s..1h",
		"A node that has not reached Redis for so long counts as lost: others remove its sessions."),
	MK_CONF_MS(struct settings, expire, "1h", NULL,
		"Keys expire after this time if no node renews them. 0: never."),
	MK_CONF_I(struct settings, max_queue, "100000", "1..10000000",
		"Changes that may wait for Redis. Above that they are dropped, and all sessions are written "
		"again."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

#define METRIC(kind, name, help) &(const struct mk_metric){ sizeof(struct mk_metric), kind, name, help }
static const struct mk_metric *const metrics[] = {
	[CHANGES] = METRIC(MK_COUNTER, "changes_total", "Sessions written to Redis, or removed from it."),
	[SNAPSHOTS] = METRIC(MK_COUNTER, "snapshots_total", "Times that all sessions were written."),
	[OVERFLOWS] = METRIC(MK_COUNTER, "overflows_total", "Times that max_queue was exceeded."),
	[FAILURES] = METRIC(MK_COUNTER, "failures_total", "Connections to Redis that failed."),
	[REMOVED] = METRIC(MK_COUNTER, "stale_removed_total", "Entries of lost nodes and of earlier epochs."),
	[IN_SYNC] = METRIC(MK_GAUGE, "in_sync", "1 while Redis is known to have this node's sessions."),
	NULL
};

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *c = mk_conf_view_values(v);

	if (c->node != NULL && strlen(c->node) >= NODE_NAME) {
		mk_conf_refuse(v, d, "node", "may have %d bytes", NODE_NAME - 1);
		return -MK_EINVAL;
	}
	if (c->expire != 0 && c->expire < 2 * c->lease) {
		mk_conf_refuse(v, d, "expire", "must be 0, or at least twice as long as lease");
		return -MK_EINVAL;
	}
	return redis_target_check(v, d, &c->redis, c->prefix);
}

struct state {
	struct writer *writer;
	bool has_served;               /* the snapshot job's own                */
};

static struct writer *writer_of(const struct mk_inst *i)
{
	return ((struct state *)mk_inst_data(i))->writer;
}

/* ---- sessions ------------------------------------------------------------------------------ */

/* Holds the state that was last queued, as an int. Its unpack is the only sign of a session that comes from
 * another node. */
static uint32_t slot;

static int state_of(const struct mk_session *s)
{
	return mk_session_is_available(s) ? mk_session_priority(s) : UNAVAILABLE;
}

static void note(struct mk_inst *i, struct mk_session *s, int *last)
{
	*last = state_of(s);
	writer_note(writer_of(i), s, *last);
}

static void note_if_changed(struct mk_inst *i, struct mk_session *s)
{
	const int *last = mk_session_slot_peek(s, slot);

	if (last == NULL || *last != state_of(s))
		note(i, s, mk_session_slot(s, slot));
}

/* After a resumption too: the session may come from a node that does not run this plugin. */
static void on_open(struct mk_inst *i, const struct mk_ev_session *ev)
{
	note_if_changed(i, ev->session);
}

static void on_close(struct mk_inst *i, const struct mk_ev_session *ev)
{
	writer_note(writer_of(i), ev->session, ENDED);
}

static void after_presence(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *, void *)
{
	for (struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL; s != NULL;
	     s = mk_session_next(s))
		if (mk_session_is_open(s))
			note_if_changed(i, s);
}

/* The plugin presence ends the chain, so look at the result when the stanza is through. */
static enum mk_verdict on_presence(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (ev->session != NULL && mk_stanza_to(ev->stanza) == NULL)
		mk_entity_post(i, mk_entity_jid(mk_session_entity(ev->session)), after_presence, NULL, NULL);
	return MK_NEXT;
}

static int pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *, const void *,
	struct mk_pack *)
{
	return 0;
}

static int unpack(struct mk_inst *i, struct mk_entity *, struct mk_session *s, void *data,
	struct mk_unpack *, uint32_t)
{
	note(i, s, data);
	return 0;
}

/* ---- snapshots ----------------------------------------------------------------------------- */

static void add_to_snapshot(struct mk_inst *i, struct mk_session *s, void *all)
{
	/* The queue is written after the snapshot, and may end with an older state of this session. */
	if (mk_session_slot_peek(s, slot) != NULL)
		note_if_changed(i, s);
	int *last = mk_session_slot(s, slot);

	*last = state_of(s);
	changes_add(all, s, *last);
}

static void take_snapshot(struct mk_inst *i, struct mk_store *)
{
	struct state *state = mk_inst_data(i);
	struct changes all = { 0 };
	const char *why;

	/* Until then the sessions may still be with the process that an upgrade replaces. */
	state->has_served = state->has_served || mk_server_is_serving(&why);
	if (!state->has_served || !writer_snapshot_begin(state->writer))
		return;
	mk_sessions_visit(i, add_to_snapshot, &all, NULL);
	writer_snapshot_end(state->writer, &all);
}

/* ---- the plugin ---------------------------------------------------------------------------- */

static void on_cluster(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	char name[MK_CLUSTER_NAME];

	if (what != MK_CLUSTER_LOST || mk_worker_here() != 0)
		return;
	mk_cluster_name(node, name);
	writer_node_lost(writer_of(i), name);
}

static bool drain_step(struct mk_inst *i, enum mk_drain_stage stage)
{
	if (stage == MK_DRAIN_UPGRADE || stage == MK_DRAIN_NONE)
		writer_set_upgrading(writer_of(i), stage == MK_DRAIN_UPGRADE);
	return true;
}

static int load(struct mk_module *m)
{
	static const struct mk_slot how = { .size = sizeof how, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(int), .name = "mirrored", .version = 1, .pack = pack, .unpack = unpack };

	return mk_slot_register(m, &how, &slot);
}

static int reload(struct mk_inst *i, const void *conf, struct mk_diag *)
{
	writer_configure(writer_of(i), conf);
	return 0;
}

static void stop(struct mk_inst *i)
{
	struct state *state = mk_inst_data(i);

	if (state->writer != NULL)
		writer_stop(state->writer);
	mk_free(state);
}

static int start(struct mk_inst *i)
{
	static const struct mk_drain drain = { .size = sizeof drain, .step = drain_step };
	struct state *state = mk_alloc(sizeof *state);
	int r = -MK_EIO;

	mk_inst_set_data(i, state);
	state->writer = writer_start(i, mk_inst_conf(i));
	/* session_open comes last: a snapshot leaves out a session that still waits for a handler. */
	if (state->writer == NULL || (r = mk_job_threads(i, 1)) < 0 ||
	    (r = mk_on_session_open(i, MK_PRIO_LAST + 99, on_open)) < 0 ||
	    (r = mk_on_session_resumed(i, MK_PRIO_LAST + 99, on_open)) < 0 ||
	    (r = mk_on_session_close(i, MK_PRIO_GUARD, on_close)) < 0 ||
	    (r = mk_on_stanza_in(i, MK_PRIO_ROUTE - 1, MK_M_PRESENCE, on_presence)) < 0 ||
	    (r = mk_cluster_watch(i, on_cluster)) < 0 ||
	    (r = mk_service_offer(i, MK_DRAIN, 1, &drain)) < 0 ||
	    (r = mk_every(i, SNAPSHOT_POLL_MS, take_snapshot)) < 0)
		stop(i);
	return r;
}

static void check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	struct redis_target target = ((const struct settings *)mk_inst_conf(i))->redis;
	struct redis_client redis = { 0 };
	int r;

	target.timeout = mk_check_timeout_ms(c);
	r = redis_open_master(&redis, &target);
	mk_check_service(c, mk_arena_printf(mk_store_arena(st), "%s port %d", target.host, (int)target.port),
		"host, port, user, password, tls", "its list of sessions is outdated",
		r < 0 ? redis.error : NULL);
	redis_close(&redis);
}

static const struct mk_checks checks = { .size = sizeof checks, .services = check_services,
	.connections = redis_connections };

MK_PLUGIN(sessions_redis, "sessions-redis", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Mirrors sessions into MongooseIM's keys in Redis.",
	.conf = &schema, .metrics = metrics, .check = check, .load = load, .start = start, .reload = reload,
	.stop = stop,
	.checks = &checks)
