/*
 * scenario/plan.c - parses a scenario file: groups, phases and limits
 */
#include "plan.h"

#include <stdlib.h>
#include <string.h>

#define USERS_MAX 10000000
#define LIST_MAX 100
#define DAYS_30 2592000
#define SECOND 1000000000ull
#define OTHER(key) { key, FIELD_OTHER, 0, 0, 0, NULL }

const struct metric_info plan_metrics[METRIC_COUNT] = {
#define X(symbol, name) { name, STATS_LATENCY },
	TIMED_STEPS(X)
#undef X
#define X(symbol, name, kind) { name, STATS_##kind },
	METRICS(X)
#undef X
};

const char *const plan_mechanisms[] = { "PLAIN", "SCRAM-SHA-1", "SCRAM-SHA-256", NULL };

static void *zeroed(size_t n, size_t size)
{
	void *p = calloc(n ? n : 1, size);

	if (!p)
		abort();
	return p;
}

static bool require(struct document *d, yaml_node_t *map, const char *what, const char *key)
{
	return document_get(d, map, key) || document_fail(d, map, "%s needs '%s'; add it", what, key);
}

/* ---- names ---- */

/* The index of the group; -1 with an error. */
static int find_group(struct document *d, yaml_node_t *node, const struct plan *plan, const char *name,
                      size_t len)
{
	char known[DOCUMENT_ERROR_MAX] = "";

	for (size_t i = 0; i < plan->n_groups; i++) {
		if (strlen(plan->groups[i].name) == len && memcmp(plan->groups[i].name, name, len) == 0)
			return (int)i;
		document_suggest(known, plan->groups[i].name);
	}
	document_fail(d, node, "there is no group '%.*s'; the groups are: %s", (int)len, name, known);
	return -1;
}

/* The enum metric of a latency, or of anything that can be counted; -1 with an error. */
static int find_metric(struct document *d, yaml_node_t *node, const char *name, bool is_latency)
{
	char known[DOCUMENT_ERROR_MAX] = "";

	for (int i = 0; i < METRIC_COUNT; i++) {
		enum stats_kind kind = plan_metrics[i].kind;

		if (kind == STATS_GAUGE || (is_latency && kind != STATS_LATENCY))
			continue;
		if (strcmp(plan_metrics[i].name, name) == 0)
			return i;
		document_suggest(known, plan_metrics[i].name);
	}
	document_fail(d, node, "there is no %s '%s'; choose one of: %s", is_latency ? "latency" : "counter",
	              name, known);
	return -1;
}

/* ---- groups ---- */

#define AT(member) offsetof(struct group, member)
static const struct field group_fields[] = {
	{ "name", FIELD_NAME, AT(name), 0, 0, NULL },
	{ "users", FIELD_COUNT, AT(users), 1, USERS_MAX, NULL },
	{ "circle", FIELD_COUNT, AT(circle), 1, PLAN_CIRCLE_MAX, NULL },
	{ "contacts", FIELD_FLAG, AT(has_contacts), 0, 0, NULL },
	{ "pep", FIELD_FLAG, AT(has_pep), 0, 0, NULL },
	{ "muc_rooms", FIELD_COUNT, AT(muc_rooms), 0, 1000, NULL },
	{ "light_rooms", FIELD_COUNT, AT(light_rooms), 0, 1000, NULL },
	{ "reconnect", FIELD_FLAG, AT(reconnects), 0, 0, NULL },
	{ "reconnect_delay", FIELD_DURATION, AT(reconnect_delay), 0.001, 3600, NULL },
	{ "catch_up", FIELD_FLAG, AT(catches_up), 0, 0, NULL },
	OTHER("on_login"),
	{ 0 },
};
#undef AT

static bool read_group(struct document *d, yaml_node_t *node, struct plan *plan)
{
	struct group *g = &plan->groups[plan->n_groups++];

	*g = (struct group){
		.first = plan->users, .circle = 10, .reconnects = true, .catches_up = true,
		.reconnect_delay = SECOND,
	};
	if (!document_read(d, node, "a group", group_fields, g) || !require(d, node, "a group", "name") ||
	    !require(d, node, "a group", "users"))
		return false;
	for (const struct group *other = plan->groups; other < g; other++) {
		if (strcmp(other->name, g->name) == 0)
			return document_fail(d, node, "two groups are called '%s'; rename one", g->name);
	}
	plan->users += g->users;
	if (plan->users > USERS_MAX)
		return document_fail(d, node, "use at most %d users in all groups", USERS_MAX);
	return !document_get(d, node, "on_login") || script_parse(d, node, "on_login", g, &g->on_login);
}

/* ---- phases ---- */

#define AT(member) offsetof(struct activity, member)
static const struct field activity_fields[] = {
	{ "group", FIELD_NAME, AT(group_name), 0, 0, NULL },
	{ "skip", FIELD_COUNT, AT(skip), 0, USERS_MAX, NULL },
	{ "users", FIELD_COUNT, AT(users), 0, USERS_MAX, NULL },
	{ "start", FIELD_DURATION, AT(start), 0, DAYS_30, NULL },
	{ "arrival_rate", FIELD_NUMBER, AT(arrival_rate), 0, 1e7, NULL },
	{ "concurrency", FIELD_COUNT, AT(concurrency), 0, USERS_MAX, NULL },
	{ "rate", FIELD_NUMBER, AT(rate), 0, 1e7, NULL },
	{ "duration", FIELD_DURATION, AT(duration), 0, DAYS_30, NULL },
	OTHER("steps"),
	{ 0 },
};
#undef AT

static bool read_activity(struct document *d, yaml_node_t *node, const struct plan *plan, struct activity *a)
{
	const struct group *g;
	int group;

	if (!document_read(d, node, "an activity", activity_fields, a) ||
	    !require(d, node, "an activity", "group"))
		return false;
	group = find_group(d, node, plan, a->group_name, strlen(a->group_name));
	if (group < 0)
		return false;
	a->group = (uint32_t)group;
	g = &plan->groups[group];
	if (a->skip + a->users > g->users)
		return document_fail(d, node, "'skip' and 'users' add up to %u; group '%s' allows at most %u",
		                     a->skip + a->users, g->name, g->users);
	if (!document_get(d, node, "users"))
		a->users = g->users - a->skip;
	a->is_random = document_get(d, node, "rate") != NULL;
	if (a->is_random != (document_get(d, node, "duration") != NULL) ||
	    (a->is_random && document_get(d, node, "arrival_rate")))
		return document_fail(d, node, "give either 'arrival_rate' (each user runs the steps once), "
		                     "or 'rate' and 'duration' (random users run them)");
	return script_parse(d, node, "steps", g, &a->script);
}

#define AT(member) offsetof(struct phase, member)
static const struct field phase_fields[] = {
	{ "name", FIELD_NAME, AT(name), 0, 0, NULL },
	{ "cost_per", FIELD_NAME, AT(cost_name), 0, 0, NULL },
	{ "settle", FIELD_DURATION, AT(settle), 0, 3600, NULL },
	OTHER("activities"),
	{ 0 },
};
#undef AT

static bool read_phase(struct document *d, yaml_node_t *node, struct plan *plan)
{
	struct phase *p = &plan->phases[plan->n_phases++];
	size_t n;

	if (!document_read(d, node, "a phase", phase_fields, p) || !require(d, node, "a phase", "name"))
		return false;
	for (const struct phase *other = plan->phases; other < p; other++) {
		if (strcmp(other->name, p->name) == 0)
			return document_fail(d, node, "two phases are called '%s'; rename one", p->name);
	}
	p->cost_per = p->cost_name[0] ? find_metric(d, node, p->cost_name, false) : -1;
	if (p->cost_name[0] && p->cost_per < 0)
		return false;
	n = document_list(d, node, "activities", LIST_MAX);
	p->activities = zeroed(n, sizeof(*p->activities));
	for (size_t i = 0; i < n; i++) {
		yaml_node_t *item = document_item(d, document_get(d, node, "activities"), i);

		if (!read_activity(d, item, plan, &p->activities[p->n_activities++]))
			return false;
	}
	return n > 0;
}

/* ---- limits ---- */

struct limit_values {
	struct limit_names names;
	double percentile, max;
	uint64_t max_latency;
};

#define AT(member) offsetof(struct limit_values, member)
static const struct field latency_fields[] = {
	{ "latency", FIELD_NAME, AT(names.metric), 0, 0, NULL },
	{ "percentile", FIELD_NUMBER, AT(percentile), 1, 100, NULL },
	{ "max", FIELD_DURATION, AT(max_latency), 0, DAYS_30, NULL },
	{ "phase", FIELD_NAME, AT(names.phase), 0, 0, NULL },
	{ 0 },
};

static const struct field count_fields[] = {
	{ "count", FIELD_NAME, AT(names.metric), 0, 0, NULL },
	{ "of", FIELD_NAME, AT(names.total), 0, 0, NULL },
	{ "max", FIELD_NUMBER, AT(max), 0, 1e15, NULL },
	{ "phase", FIELD_NAME, AT(names.phase), 0, 0, NULL },
	{ 0 },
};
#undef AT

/* name is METRIC or GROUP.METRIC. With one group the two are the same, and it is shortened. */
static bool check_metric(struct document *d, yaml_node_t *node, const struct plan *plan, char *name,
                         bool is_latency)
{
	const char *dot = strrchr(name, '.');

	if (dot && find_group(d, node, plan, name, (size_t)(dot - name)) < 0)
		return false;
	if (find_metric(d, node, dot ? dot + 1 : name, is_latency) < 0)
		return false;
	if (dot && plan->n_groups == 1)
		memmove(name, dot + 1, strlen(dot));
	return true;
}

static bool check_phase(struct document *d, yaml_node_t *node, const struct plan *plan, const char *name)
{
	char known[DOCUMENT_ERROR_MAX] = "";

	for (size_t i = 0; i < plan->n_phases; i++) {
		if (strcmp(plan->phases[i].name, name) == 0)
			return true;
		document_suggest(known, plan->phases[i].name);
	}
	return document_fail(d, node, "there is no phase '%s'; the phases are: %s", name, known);
}

static bool is_loss(const char *name)
{
	const char *metric = strrchr(name, '.') ? strrchr(name, '.') + 1 : name;

	return strcmp(metric, "lost") == 0 || strcmp(metric, "lost_acknowledged") == 0;
}

static bool read_limit(struct document *d, yaml_node_t *node, struct plan *plan)
{
	struct limit_names *names = &plan->limit_names[plan->n_limits];
	struct limit_values v = { .percentile = 99 };
	bool is_latency = document_get(d, node, "latency") != NULL, is_share;

	if (!is_latency && !document_get(d, node, "count"))
		return document_fail(d, node, "write a limit as { latency: delivery, max: 200ms } or "
		                     "{ count: lost, max: 0 }");
	if (!document_read(d, node, "this limit", is_latency ? latency_fields : count_fields, &v) ||
	    !require(d, node, "a limit", "max"))
		return false;
	*names = v.names;
	is_share = names->total[0];
	if (!check_metric(d, node, plan, names->metric, is_latency) ||
	    (is_share && !check_metric(d, node, plan, names->total, false)) ||
	    (names->phase[0] && !check_phase(d, node, plan, names->phase)))
		return false;
	if (names->phase[0] && is_loss(names->metric))
		return document_fail(d, node, "loss is known only at the end of the run; remove 'phase'");
	plan->limits[plan->n_limits++] = (struct stats_limit){
		.kind = is_latency ? STATS_LIMIT_LATENCY : is_share ? STATS_LIMIT_SHARE : STATS_LIMIT_COUNT,
		.metric = names->metric,
		.total = is_share ? names->total : NULL,
		.phase = names->phase[0] ? names->phase : NULL,
		.quantile = v.percentile / 100,
		.max = is_latency ? (double)v.max_latency / 1e6 : v.max,
	};
	return true;
}

/* ---- the file ---- */

#define AT(member) offsetof(struct plan, member)
static const struct field plan_fields[] = {
	OTHER("variables"),
	{ "domain", FIELD_NAME, AT(domain), 0, 0, NULL },
	{ "domains", FIELD_COUNT, AT(domains), 1, 1000000, NULL },
	{ "tls", FIELD_CHOICE, AT(tls), 0, 0, (const char *const[]){ "none", "starttls", "direct", NULL } },
	{ "mechanism", FIELD_CHOICE, AT(mechanism), 0, 0, plan_mechanisms },
	{ "resource", FIELD_NAME, AT(resource), 0, 0, NULL },
	{ "stream_management", FIELD_CHOICE, AT(stream_management), 0, 0,
	  (const char *const[]){ "none", "acks", "resume", NULL } },
	{ "drain", FIELD_DURATION, AT(drain), 0, 86400, NULL },
	OTHER("groups"),
	OTHER("phases"),
	OTHER("limits"),
	{ 0 },
};
#undef AT

static bool read_each(struct document *d, yaml_node_t *root, const char *key, struct plan *plan,
                      bool (*read_one)(struct document *d, yaml_node_t *node, struct plan *plan))
{
	size_t n = document_list(d, root, key, LIST_MAX);

	for (size_t i = 0; i < n; i++) {
		if (!read_one(d, document_item(d, document_get(d, root, key), i), plan))
			return false;
	}
	return n > 0;
}

bool plan_parse(struct plan *plan, const char *path, const char *text, size_t len,
                const char *const *overrides, size_t n_overrides)
{
	struct document d;
	yaml_node_t *root = document_open(&d, path, text, len, overrides, n_overrides);
	bool ok;

	*plan = (struct plan){
		.domains = 1, .drain = 30 * SECOND,
		.groups = zeroed(LIST_MAX, sizeof(*plan->groups)),
		.phases = zeroed(LIST_MAX, sizeof(*plan->phases)),
		.limits = zeroed(LIST_MAX, sizeof(*plan->limits)),
		.limit_names = zeroed(LIST_MAX, sizeof(*plan->limit_names)),
	};
	ok = root && document_read(&d, root, "a scenario", plan_fields, plan) &&
	     read_each(&d, root, "groups", plan, read_group) &&
	     read_each(&d, root, "phases", plan, read_phase) &&
	     (!document_get(&d, root, "limits") || read_each(&d, root, "limits", plan, read_limit));
	memcpy(plan->error, d.error, sizeof(plan->error));
	document_close(&d);
	return ok;
}

void plan_free(struct plan *plan)
{
	for (size_t i = 0; i < plan->n_groups; i++)
		free(plan->groups[i].on_login.steps);
	for (size_t i = 0; i < plan->n_phases; i++) {
		for (size_t k = 0; k < plan->phases[i].n_activities; k++)
			free(plan->phases[i].activities[k].script.steps);
		free(plan->phases[i].activities);
	}
	free(plan->groups);
	free(plan->phases);
	free(plan->limits);
	free(plan->limit_names);
}
