/*
 * weak.c - a backend that promises as little as the contract allows, on top of a real one
 *
 * MEERKAT_WEAK_BASE names the file of the real backend, whose settings this one takes. Both builds have no
 * transactions, key order, counts of deletions, add, take or snapshots. `weak` has real conditions and append
 * times. `weak-serial` has no search. It reads, compares and writes, so its conditions fail without the
 * core's turns.
 *
 * A call that the core must not make ends the process. Files in the data folder change the behaviour:
 * `weak.away` (nothing answers), `weak.full` (no room), `weak.partial` (an append writes only its last row),
 * `weak.slow` (half a second passes between comparing and writing), `weak.silent` (queries wait),
 * `weak.stuck` (lookups wait),
 * `weak.unreadable.TABLE` (lookups and queries of that table fail, and give the file one byte).
 */
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <meerkat/plugin.h>
#include <meerkat/backend.h>

#ifdef WEAK_SERIAL
#define NAME "weak-serial"
#define CAPS MK_CAP_SERIAL_CONDITIONS
#else
#define NAME "weak"
#define CAPS (MK_CAP_CONDITIONS | MK_CAP_APPEND_TIMES)
#endif
#define BUCKETS 3
#define PAGE    50
#define LIMIT   1000

static const bool is_serial = ((CAPS) & MK_CAP_SERIAL_CONDITIONS) != 0;
static const struct mk_backend *base;

static void expect(bool holds, const struct mk_table *t, const char *what)
{
	if (holds)
		return;
	fprintf(stderr, NAME ": the core broke its promise for table %s: %s\n", t->name, what);
	abort();
}

static bool is_set(const char *name)
{
	char path[4096];

	snprintf(path, sizeof path, "%s/weak.%s", mk_data_dir(), name);
	return access(path, F_OK) == 0;
}

static uint32_t parts_of(const struct mk_table *t)
{
	uint32_t n = 0;

	while (t->columns[n].flags & MK_COL_PARTITION)
		n++;
	return n;
}

static uint64_t partition_hash(const struct mk_table *t, const struct mk_value *row)
{
	uint64_t h = 0;

	for (uint32_t k = 0; k < parts_of(t); k++) {
		struct mk_str s = mk_value_str(&row[k]);

		h = h * 131 + (row[k].type == MK_INT ? (uint64_t)row[k].as.i : s.n);
		for (size_t at = 0; at < s.n; at++)
			h = h * 131 + (unsigned char)s.p[at];
	}
	return h;
}

/* ---- reading ------------------------------------------------------------------------------- */

static bool is_unreadable(const struct mk_table *t)
{
	char path[4096];

	snprintf(path, sizeof path, "%s/weak.unreadable.%s", mk_data_dir(), t->name);
	return is_set("away") || truncate(path, 1) == 0;
}

static enum mk_store_status op_get(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key, struct mk_arena *a, struct mk_row *out)
{
	while (is_set("stuck"))
		usleep(10 * 1000);
	return is_unreadable(t) ? MK_STORE_RETRY : base->get(c, t, key, a, out);
}

static enum mk_store_status op_query(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, struct mk_arena *a, struct mk_rows *out)
{
	while (is_set("silent"))
		usleep(10 * 1000);
	return is_unreadable(t) ? MK_STORE_RETRY : base->query(c, t, partition, r, a, out);
}

/* Partitions come by the remainder of their hash, and only then by key. */
static enum mk_store_status op_scan(struct mk_backend_conn *c, const struct mk_table *t, struct mk_str domain,
	const struct mk_value *after, uint32_t limit, struct mk_arena *a, struct mk_rows *out)
{
	struct mk_row *found = mk_arena_alloc(a, (limit + 1) * sizeof *found);
	uint64_t bucket = after != NULL ? partition_hash(t, after) % BUCKETS : 0;
	uint32_t n = 0;

	if (is_set("away"))
		return MK_STORE_RETRY;
	while (n <= limit && bucket < BUCKETS) {
		struct mk_rows page;
		enum mk_store_status s = base->scan(c, t, domain, after, PAGE, a, &page);

		if (s != MK_STORE_OK)
			return s;
		for (uint32_t k = 0; k < page.n && n <= limit; k++)
			if (partition_hash(t, page.row[k].v) % BUCKETS == bucket)
				found[n++] = page.row[k];
		after = page.more ? page.row[page.n - 1].v : NULL;
		bucket += !page.more;
	}
	*out = (struct mk_rows){ .row = found, .n = n > limit ? limit : n, .more = n > limit };
	return MK_STORE_OK;
}

/* ---- writing ------------------------------------------------------------------------------- */

static bool is_conditional(const struct mk_write *w) { return w->op == MK_WRITE_PUT && w->expect != MK_ANY; }

static void check_writes(const struct mk_write *w, uint32_t n)
{
	const char *group = mk_table_group(w->table);

	for (uint32_t k = 0; k < n; k++) {
		const struct mk_table *t = w[k].table;

		expect(!is_conditional(&w[k]) ||
			(mk_table_needs(t) & (MK_NEED_CONDITIONS | MK_NEED_HOME_CONDITIONS)) != 0, t,
			"a condition that is not declared");
		if (group == NULL)
			expect(n == 1 || (t == w->table && !is_conditional(&w[k])), t,
				"several writes with a condition, or to several tables");
		else
			expect(mk_table_group(t) != NULL && strcmp(mk_table_group(t), group) == 0 &&
				partition_hash(t, w[k].row) == partition_hash(w->table, w->row), t,
				"a batch over several groups or partitions");
	}
}

/* A single conditional write whose condition is only compared, some time before the write. */
static enum mk_store_status write_racing(struct mk_backend_conn *c, const struct mk_write *w,
	uint32_t *failed_out)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_write plain = *w;
	struct mk_row row = { 0 };
	enum mk_store_status s = base->get(c, w->table, w->row, a, &row);

	mk_arena_free(&a);
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return s;
	*failed_out = 0;
	if (row.version != w->expect)
		return MK_STORE_CONFLICT;
	usleep(is_set("slow") ? 500 * 1000 : 200);
	plain.expect = MK_ANY;
	return base->write(c, &plain, 1, failed_out);
}

static enum mk_store_status op_write(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n,
	uint32_t *failed_out)
{
	check_writes(w, n);
	if (is_set("away"))
		return MK_STORE_RETRY;
	if (w->op == MK_WRITE_PUT && is_set("full"))
		return MK_BACKEND_FULL;
	if (is_serial && n == 1 && is_conditional(w))
		return write_racing(c, w, failed_out);
	enum mk_store_status s = base->write(c, w, n, failed_out);
	return s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
}

static enum mk_store_status op_append(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n)
{
	bool is_partial = n > 1 && is_set("partial");
	enum mk_store_status s = MK_STORE_OK;
	uint32_t failed = 0, m = 0;

	if (is_set("away"))
		return MK_STORE_RETRY;
	if (is_set("full"))
		return MK_BACKEND_FULL;
	struct mk_write *rows = mk_alloc(n * sizeof *rows);
	for (uint32_t k = is_partial ? n - 1 : 0; k < n; k++)
		if (w[k].expect == MK_ANY)
			rows[m++] = w[k];
	if (m != 0)
		s = base->write(c, rows, m, &failed);
	m = 0;
	for (uint32_t k = is_partial ? n - 1 : 0; k < n; k++) {
		expect(w[k].expect == MK_NEW || !is_serial, w[k].table, "an append time");
		if (w[k].expect == MK_ANY)
			continue;
		expect(w[k].expect <= (uint64_t)mk_wall_ms() * 1000, w[k].table, "a time in the future");
		rows[m] = w[k];
		rows[m++].expect = MK_NEW;
	}
	if (m != 0 && s == MK_STORE_OK)
		s = base->append(c, rows, m);
	mk_free(rows);
	return is_partial ? MK_STORE_UNCERTAIN : s;
}

static enum mk_store_status op_delete_range(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	enum mk_store_status s = is_set("away") ? MK_STORE_RETRY
		: base->delete_range(c, t, partition, r, out);

	*out = 0;
	return s;
}

static enum mk_store_status op_drop_domain(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, uint64_t *out)
{
	enum mk_store_status s = is_set("away") ? MK_STORE_RETRY : base->drop_domain(c, t, domain, out);

	*out = 0;
	return s;
}

/* ---- the plugin ---------------------------------------------------------------------------- */

static enum mk_store_status op_ping(struct mk_backend_conn *c)
{
	return is_set("away") ? MK_STORE_RETRY : base->ping(c);
}

static const char *refuses(const void *, const struct mk_table *t)
{
	return is_serial && strcmp(t->name, "domain") == 0 ? "it keeps no domains"
		: NULL;
}

static void usage(struct mk_backend_db *, uint64_t *bytes_out, uint64_t *limit_out)
{
	*bytes_out = is_set("full") ? LIMIT : 1;
	*limit_out = LIMIT;
}

MK_API mk_plugin_entry_fn mk_plugin_entry;
const struct mk_plugin *mk_plugin_entry(uint32_t core_abi)
{
	static struct mk_plugin plugin;
	static struct mk_backend backend;
	const char *file = getenv("MEERKAT_WEAK_BASE");
	void *handle = file != NULL ? dlopen(file, RTLD_NOW | RTLD_NODELETE) : NULL;
	mk_plugin_entry_fn *entry;

	if (handle == NULL || base != NULL)
		return handle != NULL ? &plugin : NULL;
	*(void **)&entry = dlsym(handle, "mk_plugin_entry");
	plugin = *entry(core_abi);
	base = plugin.backend;
	backend = (struct mk_backend){
		.size = sizeof backend,
		.caps = (base->caps & (MK_CAP_RANGE | MK_CAP_DURABLE | MK_CAP_SHARED)) |
			(is_serial ? 0 : base->caps & MK_CAP_SEARCH) |
			MK_CAP_EXPLICIT | MK_CAP_PARTITION_BATCH | CAPS,
		.db_open = base->db_open, .db_declare = base->db_declare, .db_close = base->db_close,
		.conn_open = base->conn_open, .conn_close = base->conn_close,
		.get = op_get, .query = op_query, .count = base->count, .scan = op_scan,
		.write = op_write, .append = op_append, .delete_range = op_delete_range,
		.drop_domain = op_drop_domain, .ping = op_ping, .tables = base->tables,
		.refuses = refuses, .usage = usage,
	};
	plugin.name = NAME;
	plugin.backend = &backend;
	return &plugin;
}
