/*
 * graphql/metrics.c - the server's metrics as MongooseIM's schema has them
 *
 * The name of one is a list: ["meerkat_streams", "closed"], with the values of its labels. Of a histogram
 * there are its sum and its count.
 */
#include "metrics.h"
#include "json.h"
#include "functions.h"

#include <meerkat/cluster.h>
#include <stdlib.h>

/* name{a="x",b="y"} -> ["name", "x", "y"] */
static struct mk_json *name_of(const char *line, size_t n)
{
	struct mk_json *all = mk_json_array();
	const char *end = line + n, *p = memchr(line, '{', n);

	mk_json_put(all, NULL, mk_json_new_text((struct mk_str){ line, p != NULL ? (size_t)(p - line) : n }));
	while (p != NULL && (p = memchr(p, '"', (size_t)(end - p))) != NULL) {
		const char *close = memchr(p + 1, '"', (size_t)(end - p - 1));

		if (close == NULL)
			break;
		mk_json_put(all, NULL, mk_json_new_text((struct mk_str){ p + 1, (size_t)(close - p - 1) }));
		p = close + 1;
	}
	return all;
}

static bool is_bucket(const char *line, size_t n)
{
	const char *p = memchr(line, '{', n);

	return p != NULL && p - line > 7 && memcmp(p - 7, "_bucket", 7) == 0;
}

/* MongooseIM's names have `_` for the spaces of a host type. */
static bool is_same(const char *part, const char *wanted)
{
	for (; *part != '\0'; part++, wanted++)
		if (*part != *wanted && (*part != '_' || *wanted != ' '))
			return false;
	return *wanted == '\0';
}

/* Whether a name begins as is asked for: with a text, or the texts of a list. "_" stands for any. */
static bool is_wanted(const struct mk_json *name, const struct mk_json *begin)
{
	if (mk_json_type_of(begin) == MK_JSON_TEXT)
		return mk_streq(mk_json_text(mk_json_at(name, 0), NULL), mk_json_text(begin, ""));
	for (size_t k = 0; k < mk_json_count(begin); k++) {
		const char *wanted = mk_json_text(mk_json_at(begin, k), NULL);

		if (k >= mk_json_count(name) || wanted == NULL ||
		    (!mk_streq(wanted, "_") && !is_same(mk_json_text(mk_json_at(name, k), ""), wanted)))
			return false;
	}
	return true;
}

/* An empty list has all. */
static bool is_one_of(const struct mk_json *all, const char *text)
{
	size_t k = 0;

	while (k < mk_json_count(all) && !mk_streq(mk_json_text(mk_json_at(all, k), NULL), text))
		k++;
	return k < mk_json_count(all) || mk_json_count(all) == 0;
}

enum { BUCKETS = 29 };                 /* of a histogram: up to 1, 2, 4 ...     */

/* What a document asks for, and what was found. */
struct search {
	struct mk_arena *arena;
	const struct mk_json *begin, *keys, *sessions;
	bool has_aliases;
	int64_t uptime_ms;
	struct mk_json *found;
	int64_t bucket[BUCKETS];       /* of the histogram that is being read; cumulative */
	size_t buckets_n;
	struct mk_json *totals;        /* stanzas, by the labels of their series */
};

static struct search search_of(struct mk_arena *a, const struct mk_json *v)
{
	return (struct search){ .arena = a, .begin = mk_json_at(v, 1), .keys = mk_json_at(v, 2),
		.sessions = mk_json_at(v, 3), .has_aliases = !json_is_null(mk_json_at(v, 3)),
		.totals = mk_json_object() };
}

struct kind { const char *type, *name; };
/* One number of a metric: its field, and its key in `dict`. A list of them ends with { 0 }. */
struct point { const char *field, *key; int64_t value; };

/* Takes name. */
static void add_points(struct search *s, struct mk_json *name, struct kind kind, const struct point *p)
{
	struct mk_json *o, *dict, *entry;

	if (!is_wanted(name, s->begin)) {
		mk_json_free(&name);
		return;
	}
	o = mk_json_object();
	dict = mk_json_array();
	mk_json_put(o, "__typename", mk_json_new_text(mk_strz(kind.type)));
	mk_json_put(o, "name", name);
	mk_json_put(o, "type", mk_json_new_text(mk_strz(kind.name)));
	mk_json_put(o, "ms_since_reset", mk_json_new_int(s->uptime_ms));
	for (; p->field != NULL; p++) {
		mk_json_put(o, p->field, mk_json_new_int(p->value));
		if (!is_one_of(s->keys, p->key))
			continue;
		entry = mk_json_object();
		mk_json_put(entry, "key", mk_json_new_text(mk_strz(p->key)));
		mk_json_put(entry, "value", mk_json_new_int(p->value));
		mk_json_put(dict, NULL, entry);
	}
	mk_json_put(o, "dict", dict);
	mk_json_put(s->found, NULL, o);
}

static void add_metric(struct search *s, struct mk_json *name, bool is_counter, int64_t value)
{
	static const struct kind counter = { "CounterMetric", "counter" }, gauge = { "GaugeMetric", "gauge" };

	add_points(s, name, is_counter ? counter : gauge,
		(struct point[]){ { "value", "value", value }, { 0 } });
}

/* ---- by MongooseIM's names ----------------------------------------------------------------- */

static void add_sessions(struct search *s)
{
	if (json_is_null(mk_json_get(s->sessions, "total")))
		return;
	add_metric(s, json_split("global sm_total_sessions count", " "), true,
		mk_json_int(mk_json_get(s->sessions, "total"), 0));
	add_metric(s, json_split("global sm_unique_sessions count", " "), true,
		mk_json_int(mk_json_get(s->sessions, "unique"), 0));
}

/* key has the labels type and direction. */
static struct mk_json *traffic_name(struct search *s, struct mk_str key, const char *last)
{
	struct mk_json *ours = name_of(key.p, key.n);
	char *z = mk_arena_printf(s->arena, "%s/xmpp_element_%s/c2s/%s",
		mk_json_text(mk_json_at(ours, 1), ""), mk_json_text(mk_json_at(ours, 2), ""), last);

	mk_json_free(&ours);
	for (char *p = strchr(z, ' '); p != NULL; p = strchr(p, ' '))
		*p = '_';
	return json_split(z, "/");
}

/* The upper bound of the bucket that has this quantile; 0 without values. */
static int64_t quantile(const struct search *s, int64_t per_mille)
{
	for (size_t k = 0; k < BUCKETS; k++)
		if (s->bucket[k] != 0 && s->bucket[k] * 1000 >= s->bucket[BUCKETS - 1] * per_mille)
			return INT64_C(1) << k;
	return 0;
}

static void add_sizes(struct search *s, struct mk_str key, int64_t sum)
{
	int64_t n = s->bucket[BUCKETS - 1];
	const struct point points[] = { { "n", "n", n }, { "mean", "mean", n != 0 ? sum / n : 0 },
		{ "min", "min", quantile(s, 0) / 2 }, { "max", "max", quantile(s, 1000) },
		{ "median", "median", quantile(s, 500) }, { "p50", "50", quantile(s, 500) },
		{ "p75", "75", quantile(s, 750) }, { "p90", "90", quantile(s, 900) },
		{ "p95", "95", quantile(s, 950) }, { "p99", "99", quantile(s, 990) },
		{ "p999", "999", quantile(s, 999) }, { 0 } };

	add_points(s, traffic_name(s, key, "byte_size"), (struct kind){ "HistogramMetric", "histogram" },
		points);
}

/* The samples come in the order of the branches. */
static void add_traffic(struct search *s, struct mk_str key, int64_t value)
{
	const char *brace = memchr(key.p, '{', key.n), *labels;
	struct mk_str name = { key.p, brace != NULL ? (size_t)(brace - key.p) : 0 };

	if (brace == NULL || strncmp(key.p, "meerkat_traffic_", strlen("meerkat_traffic_")) != 0)
		return;
	labels = mk_arena_strndup(s->arena, brace, key.n - name.n);
	if (mk_str_eqz(name, "meerkat_traffic_bytes_bucket") && s->buckets_n < BUCKETS) {
		s->bucket[s->buckets_n++] = value;
	} else if (mk_str_eqz(name, "meerkat_traffic_bytes_count")) {
		mk_json_put(s->totals, labels, mk_json_new_int(value));
	} else if (mk_str_eqz(name, "meerkat_traffic_bytes_sum")) {
		add_sizes(s, key, value);
		s->buckets_n = 0;
	} else if (mk_str_eqz(name, "meerkat_traffic_recent_stanzas")) {
		int64_t total = mk_json_int(mk_json_get(s->totals, labels), 0);

		add_points(s, traffic_name(s, key, "stanza_count"), (struct kind){ "SpiralMetric", "spiral" },
			(struct point[]){ { "count", "count", total }, { "one", "one", value }, { 0 } });
	}
}

/* ---- of this node -------------------------------------------------------------------------- */

/* key: the metric's name with its labels. */
static void add_sample(struct search *s, struct mk_str key, bool is_counter, int64_t value)
{
	/* Those of MongooseIM that mean the same here. It calls them all counters. */
	static const struct { const char *ours, *theirs; } aliases[] = {
		{ "process_resident_memory_bytes", "global system_memory total" },
		{ "process_open_fds", "global system_info port_count" },
		{ "process_max_fds", "global system_info port_limit" } };

	if (s->has_aliases)
		add_traffic(s, key, value);
	if (is_bucket(key.p, key.n))
		return;
	add_metric(s, name_of(key.p, key.n), is_counter, value);
	for (size_t k = 0; s->has_aliases && k < sizeof aliases / sizeof *aliases; k++)
		if (mk_str_eqz(key, aliases[k].ours))
			add_metric(s, json_split(aliases[k].theirs, " "), true, value);
}

struct mk_json *metrics_read(struct mk_arena *a, const struct mk_json *v)
{
	static const char start[] = "\nprocess_start_time_seconds ";
	const char *line = mk_json_text(mk_json_at(v, 0), ""), *started = strstr(line, start);
	struct search s = search_of(a, v);
	bool is_counter = false;

	s.found = mk_json_array();
	if (started != NULL)
		s.uptime_ms = mk_wall_ms() - (int64_t)(1000 * strtod(started + sizeof start - 1, NULL));
	while (*line != '\0') {
		size_t n = strcspn(line, "\n"), key = n;

		while (key > 0 && line[key - 1] != ' ')
			key--;
		if (strncmp(line, "# TYPE ", 7) == 0)
			is_counter = strncmp(line + key, "gauge", 5) != 0;
		else if (*line != '#' && key > 0)
			add_sample(&s, (struct mk_str){ line, key - 1 }, is_counter,
				(int64_t)strtod(line + key, NULL));
		line += n + (line[n] != '\0');
	}
	add_sessions(&s);
	mk_json_free(&s.totals);
	return s.found;
}

/* ---- of all nodes -------------------------------------------------------------------------- */

/* Returns its list of results, which is empty. */
static struct mk_json *add_node(struct mk_json *all, const char *node)
{
	struct mk_json *o = mk_json_object(), *result = mk_json_array();

	mk_json_put(o, "node", mk_json_new_text(mk_strz(node)));
	mk_json_put(o, "result", result);
	mk_json_put(all, NULL, o);
	return result;
}

/* MongooseIM reports a node that was asked for and does not answer by one metric of this name. */
static void add_if_silent(struct mk_json *all, const char *node)
{
	struct mk_json *o;

	for (size_t k = 0; k < mk_json_count(all); k++)
		if (mk_streq(mk_json_text(mk_json_get(mk_json_at(all, k), "node"), NULL), node))
			return;
	o = mk_json_object();
	mk_json_put(o, "name", json_split("error nodedown", " "));
	mk_json_put(o, "dict", mk_json_array());
	mk_json_put(add_node(all, node), NULL, o);
}

/* The list with this node's name in place of "self". */
static struct mk_json *with_own_name(const struct mk_json *nodes)
{
	struct mk_json *all = mk_json_array();
	char own[MK_CLUSTER_NAME];

	mk_cluster_name(MK_CLUSTER_HERE, own);
	for (size_t k = 0; k < mk_json_count(nodes); k++) {
		const char *name = mk_json_text(mk_json_at(nodes, k), "");

		mk_json_put(all, NULL, mk_json_new_text(mk_strz(mk_streq(name, "self") ? own : name)));
	}
	return all;
}

/* The rows of a node stand together. */
struct mk_json *metrics_nodes(struct mk_arena *a, const struct mk_json *v)
{
	enum { NODES = 1000 };         /* more names than a cluster has nodes   */
	const struct mk_json *rows = mk_json_at(v, 0);
	struct mk_json *all = mk_json_array(), *nodes = with_own_name(mk_json_at(v, 4));
	struct search s = search_of(a, v);
	const char *last = NULL;

	for (size_t k = 0; k < mk_json_count(rows); k++) {
		const struct mk_json *row = mk_json_at(rows, k);
		const char *node = mk_json_text(mk_json_get(row, "node"), "");

		if (!is_one_of(nodes, node))
			continue;
		if (!mk_streq(node, last)) {
			s.found = add_node(all, node);
			add_sessions(&s);
		}
		last = node;
		add_sample(&s, mk_strz(mk_json_text(mk_json_get(row, "metric"), "")), false,
			mk_json_int(mk_json_get(row, "value"), 0));
	}
	for (size_t k = 0; s.has_aliases && k < mk_json_count(nodes) && k < NODES; k++)
		add_if_silent(all, mk_json_text(mk_json_at(nodes, k), ""));
	mk_json_free(&s.totals);
	mk_json_free(&nodes);
	return all;
}
