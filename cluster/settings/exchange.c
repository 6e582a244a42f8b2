/*
 * settings/exchange.c - fetches the nodes' lists of digests, and reports their differences
 *
 * One comparison runs at a time: a worker asks all nodes, and a job compares the replies. Only the findings
 * are kept, so no list can outlive its node's settings.
 */
#include "cluster/settings/settings.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>

#include <meerkat/auth.h>
#include <meerkat/check.h>
#include <meerkat/hash.h>
#include <meerkat/lease.h>
#include "base/metric.h"
#include "cluster/settings/compare.h"
#include "cluster/settings/digests.h"
#include "ctl/server.h"
#include "loop/job.h"
#include "route/nodes.h"
#include "base/ban.h"

#define LIMIT_MS mk_nodes_timeout(3000)

struct unknown {
	struct unknown *next;
	const char *node, *why;
};

struct findings {
	struct mk_arena *arena;
	struct mk_difference *differences;
	struct unknown *unknown;
	size_t nodes; /* that were compared */
};

/* Its lock is held while files are read, so workers never take it. */
static struct {
	pthread_mutex_t lock;
	uint8_t key[MK_DIGEST_KEY];
	struct mk_digests *digests;
} own = { .lock = PTHREAD_MUTEX_INITIALIZER };

static struct {
	pthread_mutex_t lock;
	struct mk_pool *pool;
	char *list; /* this node's; NULL before the start is complete, and after the stop */
	char checksum[MK_DIGEST_CHARS + 1];
	bool is_comparing, is_due;
	struct findings found;
} shared = { .lock = PTHREAD_MUTEX_INITIALIZER };

/* Makes that node compare. */
static void notify(int node)
{
	const struct mk_cluster_msg m = { .size = sizeof m,
		.version = 1,
		.name = "settings-changed",
		.node = node };

	mk_cluster_tell(NULL, &m);
}

/* ---- a comparison --------------------------------------------------------------------------- */

struct comparison {
	struct mk_job job;
	char *own_list;
	struct mk_node_settings *nodes; /* a list is NULL if it equals own_list */
	struct findings found;
};

static void comparison_free(struct comparison *c)
{
	for (size_t k = 0; k < c->found.nodes; k++)
		mk_free(c->nodes[k].list);
	mk_arena_free(&c->found.arena);
	mk_free(c->nodes);
	mk_free(c->own_list);
	mk_free(c);
}

static void log_changes(const struct findings *before, const struct findings *now)
{
	for (const struct mk_difference *x = now->differences; x != NULL; x = x->next) {
		const struct mk_difference *old = before->differences;

		while (old != NULL && !(mk_streq(old->setting, x->setting) && mk_streq(old->nodes, x->nodes)))
			old = old->next;
		if (old == NULL)
			mk_log(NULL, MK_WARN, "a setting differs between nodes", "setting=%s nodes=%s",
				x->setting, x->nodes);
	}
	if (before->differences != NULL && now->differences == NULL)
		mk_log(NULL, MK_NOTICE, "no setting differs any more", "compared_nodes=%zu", now->nodes);
}

static void compare(struct mk_job *j, void *)
{
	struct comparison *c = MK_CONTAINER(j, struct comparison, job);
	struct findings *f = &c->found;
	bool are_equal = true;

	for (size_t k = 0; k < f->nodes; k++)
		are_equal &= c->nodes[k].list == NULL;
	for (size_t k = 0; k < f->nodes && !are_equal; k++)
		if (c->nodes[k].list == NULL)
			c->nodes[k].list = mk_strdup(c->own_list);
	if (!are_equal)
		f->differences = mk_settings_compare(c->nodes, f->nodes,
			&mk_server->config()->cluster.may_differ, f->arena);
	pthread_mutex_lock(&shared.lock);
	if (shared.list != NULL) {
		log_changes(&shared.found, f);
		mk_arena_free(&shared.found.arena);
		shared.found = *f;
		f->arena = NULL;
		if (shared.is_due)
			notify(MK_CLUSTER_HERE);
	}
	shared.is_comparing = false;
	pthread_mutex_unlock(&shared.lock);
	comparison_free(c);
}

static const char *why_unknown(const struct mk_cluster_reply *r, const char *own_list)
{
	if (r->err == -MK_ELIMIT)
		return "their list could not be sent";
	if (r->err != 0)
		return "it has not answered yet";
	if (r->bytes.n != 0 &&
		(r->bytes.n < MK_DIGEST_CHARS || memcmp(r->bytes.p, own_list, MK_DIGEST_CHARS) != 0))
		return "it has another secret.key, and so perhaps another database";
	return NULL;
}

static void take_reply(struct comparison *c, const struct mk_cluster_reply *r)
{
	struct findings *f = &c->found;
	struct mk_node_settings *node = &c->nodes[f->nodes];
	const char *why = why_unknown(r, c->own_list);

	mk_cluster_name(r->node, node->node);
	if (why == NULL) {
		node->list = r->bytes.n != 0 ? mk_strndup(r->bytes.p, r->bytes.n) : NULL;
		f->nodes++;
		return;
	}
	struct unknown *u = mk_arena_alloc(f->arena, sizeof *u);

	*u = (struct unknown){ f->unknown, mk_arena_strdup(f->arena, node->node), why };
	f->unknown = u;
}

static void on_replies(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct comparison *c = data;

	c->job.run = compare;
	c->found.arena = mk_arena_new();
	c->nodes = mk_alloc((n + 1) * sizeof *c->nodes);
	for (size_t k = 0; k < n; k++)
		take_reply(c, &replies[k]);
	pthread_mutex_lock(&shared.lock);
	if (shared.list != NULL)
		mk_pool_submit(shared.pool, &c->job);
	else
		comparison_free(c);
	pthread_mutex_unlock(&shared.lock);
}

static void on_changed(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *)
{
	char checksum[MK_DIGEST_CHARS];
	const struct mk_cluster_msg request = { .size = sizeof request,
		.version = 1,
		.name = "settings",
		.node = MK_CLUSTER_ALL,
		.bytes = { checksum, sizeof checksum } };
	struct comparison *c = NULL;

	pthread_mutex_lock(&shared.lock);
	shared.is_due = shared.is_comparing;
	if (!shared.is_comparing && shared.list != NULL) {
		shared.is_comparing = true;
		c = mk_alloc(sizeof *c);
		c->own_list = mk_strdup(shared.list);
		memcpy(checksum, shared.checksum, sizeof checksum);
	}
	pthread_mutex_unlock(&shared.lock);
	if (c != NULL)
		mk_cluster_ask(NULL, &request, LIMIT_MS, on_replies, c);
}

static void on_request(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q == NULL)
		return;
	pthread_mutex_lock(&shared.lock);
	if (shared.list == NULL)
		mk_cluster_answer(&q, -MK_EAGAIN, MK_STR_NONE);
	else if (mk_str_eq(m->bytes, mk_strz(shared.checksum)))
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	else if (strlen(shared.list) > MK_CLUSTER_BYTES)
		mk_cluster_answer(&q, -MK_ELIMIT, MK_STR_NONE);
	else
		mk_cluster_answer(&q, 0, mk_strz(shared.list));
	pthread_mutex_unlock(&shared.lock);
}

static void on_node(struct mk_inst *, enum mk_cluster_event what, int node)
{
	if (mk_worker_here() != 0 || what == MK_CLUSTER_MOVED)
		return;
	notify(MK_CLUSTER_HERE);
	if (what != MK_CLUSTER_LOST)
		notify(node);
}

/* ---- this node's list ----------------------------------------------------------------------- */

/* The caller holds own.lock. */
static void publish(void)
{
	char *list = mk_digests_list(own.digests), checksum[sizeof shared.checksum];
	bool has_changed;

	snprintf(checksum, sizeof checksum, "%016" PRIx64, mk_fnv64(MK_FNV64_INIT, mk_strz(list)));
	pthread_mutex_lock(&shared.lock);
	has_changed = !mk_streq(checksum, shared.checksum);
	memcpy(shared.checksum, checksum, sizeof checksum);
	mk_free(shared.list);
	shared.list = list;
	pthread_mutex_unlock(&shared.lock);
	notify(has_changed ? MK_CLUSTER_ALL : MK_CLUSTER_HERE);
}

void mk_settings_changed(void)
{
	pthread_mutex_lock(&own.lock);
	mk_digests_free(&own.digests);
	own.digests = mk_digests_new(mk_server->config(), own.key);
	publish();
	pthread_mutex_unlock(&own.lock);
}

/* ---- reports -------------------------------------------------------------------------------- */

void mk_settings_describe(struct mk_buf *out)
{
	pthread_mutex_lock(&shared.lock);
	for (const struct mk_difference *x = shared.found.differences; x != NULL; x = x->next)
		mk_buf_printf(out, "%s differs: %s\n", x->setting, x->nodes);
	for (const struct unknown *u = shared.found.unknown; u != NULL; u = u->next)
		mk_buf_printf(out, "the settings of node %s are unknown: %s\n", u->node, u->why);
	pthread_mutex_unlock(&shared.lock);
}

void mk_settings_health(struct mk_check *c)
{
	static const char advice[] = "make it the same on all nodes, and reload them; if the difference is "
				     "intended, add it to cluster.may_differ";
	const struct findings *f = &shared.found;

	if (mk_server_is_paused())
		return;
	pthread_mutex_lock(&shared.lock);
	for (const struct mk_difference *x = f->differences; x != NULL; x = x->next)
		mk_check_report(c, MK_CHECK_WARNING, "settings", x->setting, advice, "differs: %s", x->nodes);
	for (const struct unknown *u = f->unknown; u != NULL; u = u->next)
		mk_check_report(c, MK_CHECK_SKIPPED, "settings", u->node, NULL,
			"its settings are unknown: %s", u->why);
	if (f->differences == NULL && f->nodes > 1)
		mk_check_report(c, MK_CHECK_OK, "settings", "cluster", NULL, "%zu nodes agree", f->nodes);
	pthread_mutex_unlock(&shared.lock);
	pthread_mutex_lock(&own.lock);
	if (own.digests != NULL)
		publish();
	pthread_mutex_unlock(&own.lock);
}

static void write_metric(struct mk_metrics *out)
{
	struct mk_buf labels = { 0 };

	mk_metrics_family(out, "meerkat_cluster_setting_differs",
		"1 for each setting that should be equal on all nodes and is not.", MK_GAUGE);
	pthread_mutex_lock(&shared.lock);
	for (const struct mk_difference *x = shared.found.differences; x != NULL; x = x->next) {
		mk_buf_clear(&labels);
		mk_metric_label(&labels, "setting", mk_strz(x->setting));
		mk_metric_label(&labels, "nodes", mk_strz(x->nodes));
		mk_metrics_sample(out, mk_buf_z(&labels), 1);
	}
	pthread_mutex_unlock(&shared.lock);
	mk_buf_free(&labels);
}

void mk_settings_start(struct mk_pool *pool)
{
	/* Now, because a plugin may later adopt another secret, at a different time on each node. */
	mk_server_key("digests of settings", own.key);
	shared.pool = pool;
	mk_cluster_handle_read_only(NULL, "settings", 1, on_request);
	mk_cluster_handle_read_only(NULL, "settings-changed", 1, on_changed);
	mk_cluster_watch(NULL, on_node);
	mk_metrics_on_write(write_metric);
}

void mk_settings_stop(void)
{
	pthread_mutex_lock(&own.lock);
	mk_digests_free(&own.digests);
	pthread_mutex_unlock(&own.lock);
	pthread_mutex_lock(&shared.lock);
	mk_free(shared.list);
	shared.list = NULL;
	mk_arena_free(&shared.found.arena);
	shared.found = (struct findings){ 0 };
	pthread_mutex_unlock(&shared.lock);
}
