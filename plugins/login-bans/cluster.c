/*
 * login-bans/cluster.c - sends failures, successes and bans to the other nodes, as JSON objects
 *
 * A node that misses a ban reads it from storage (store.c).
 */
#include "login-bans.h"

#include <stdio.h>

#include "../lib/json-members/json_members.h"

static void broadcast(struct mk_inst *i, const char *event, const struct ban *b)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_json *o = mk_json_object();
	char network[NETWORK_TEXT];

	json_put_text(o, "network", network_format(&b->target.network, network));
	json_put_text(o, "name", b->target.name);
	mk_json_put(o, "changed", mk_json_new_int(b->changed));
	mk_json_put(o, "until", mk_json_new_int(b->until));
	mk_json_put(o, "count", mk_json_new_int(b->count));
	mk_json_put(o, "manual", mk_json_new_bool(b->is_manual));
	json_put_text(o, "reason", b->reason);
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = event, .node = MK_CLUSTER_ALL, .bytes = json_finish(a, &o) });
	mk_arena_free(&a);
}

void cluster_send_failure(struct mk_inst *i, const struct target *target)
{
	broadcast(i, "failure", &(struct ban){ .target = *target });
}

void cluster_send_success(struct mk_inst *i, const struct target *target)
{
	broadcast(i, "success", &(struct ban){ .target = *target });
}

void cluster_send_ban(struct mk_inst *i, const struct ban *b) { broadcast(i, "ban", b); }

static bool decode(struct mk_str bytes, struct ban *b)
{
	struct mk_json *o = NULL;
	bool ok = mk_json_read(bytes, NULL, &o) == 0 &&
		network_parse(mk_strz(json_text_at(o, "network")), &b->target.network);

	snprintf(b->target.name, TEXT_SIZE, "%s", json_text_at(o, "name"));
	snprintf(b->reason, TEXT_SIZE, "%s", json_text_at(o, "reason"));
	b->changed = json_int_at(o, "changed");
	b->until = json_int_at(o, "until");
	b->count = json_int_at(o, "count");
	b->is_manual = mk_json_bool(mk_json_get(o, "manual"), false);
	mk_json_free(&o);
	return ok;
}

static void receive(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	const struct settings *c = mk_inst_conf(i);
	struct ban b = { 0 };

	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	if (m->node == MK_CLUSTER_HERE)
		return;
	if (!decode(m->bytes, &b)) {
		mk_log(i, MK_WARN, "malformed message from a cluster node", "name=%s", m->name);
	} else if (mk_streq(m->name, "failure")) {
		known_remove(&b.target);
		table_add_failure(table_of(i), &b.target, mk_wall_ms(), c->window);
	} else if (mk_streq(m->name, "success")) {
		known_add(&b.target);
		table_clear_failures(table_of(i), &b.target);
	} else {
		table_merge(table_of(i), &b);
	}
}

int cluster_start(struct mk_inst *i)
{
	int r = mk_cluster_handle(i, "failure", 1, receive);

	if (r == 0)
		r = mk_cluster_handle(i, "success", 1, receive);
	return r < 0 ? r : mk_cluster_handle(i, "ban", 1, receive);
}
