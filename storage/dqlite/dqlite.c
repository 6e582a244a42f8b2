/*
 * dqlite/dqlite.c - storage in a SQLite database that Raft replicates to each node
 */
#include "inner.h"

#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include <meerkat/backup.h>
#include <meerkat/table_home.h>

#define COMPLAINT_TIME (5000 * MS)
#define AGAIN_TIME     (1000 * MS)     /* for each further db_open while the core waits */

/* A database stays in the list between two calls of db_open, because other nodes need its vote. Main
 * thread, or under the core's lock for a dry run. */
static struct mk_backend_db *databases;

void metric_add(struct mk_backend_db *db, enum metric m, int64_t n)
{
	if (db->inst != NULL && n != 0)
		mk_metric_add(db->inst, m, n);
}

void complain(struct mk_backend_db *db, const char *message, const char *reason)
{
	mk_usec now = mk_now_usec(), last = db->complained;

	if ((last == 0 || now - last > COMPLAINT_TIME) &&
	    atomic_compare_exchange_strong(&db->complained, &last, now))
		mk_log(db->inst, MK_ERROR, message, "reason=%s", reason);
}

void explain(struct mk_backend_db *db, struct mk_diag *d, const char *fmt, ...)
{
	char text[1024];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	if (d != NULL)
		mk_diag_add(d, "%s", text);
	else
		complain(db, "this node has no working copy of the database", text);
}

/* ---- what the cluster asks ---------------------------------------------------------------- */

static uint64_t identity(struct mk_backend_db *db) { return db->identity; }

static int unavailable(struct mk_backend_db *db, struct mk_diag *d)
{
	pthread_mutex_lock(&db->lock);
	mk_diag_add(d, "the dqlite database can't be used: %s",
		db->leader.id == 0 ? db->trouble : "its leader does not answer (see the log)");
	pthread_mutex_unlock(&db->lock);
	return -MK_EAGAIN;
}

static int join(struct mk_backend_db *db, bool is_dry_run, struct mk_diag *d)
{
	int r = schema_find_users(db, d);

	if (r != 0)
		return r < 0 ? unavailable(db, d) : -MK_ECONFLICT;
	return is_dry_run ? 0 : folder_mark_joining(db, d);
}

static void stop_node(struct mk_backend_db *db)
{
	monitor_stop(db);
	node_close(db);
}

static const struct mk_replicated_ops replicated_ops = {
	.size = sizeof replicated_ops, .accept = connect_accept, .identity = identity, .join = join,
	.remove = members_remove, .describe = members_describe, .hand_over = stop_node,
};

/* ---- opening and closing ------------------------------------------------------------------ */

static void db_close(struct mk_backend_db *db)
{
	struct mk_backend_db **at = &databases;

	while (*at != db)
		at = &(*at)->next;
	*at = db->next;
	link_close(&db->writer.link);
	turns_close(db);
	stop_node(db);
	mk_replicated_close(db);
	if (db->folder_fd >= 0)
		close(db->folder_fd);
	pthread_cond_t *conds[] = { &db->task_ended, &db->turn_ended, &db->doubted, &db->leader_found,
		&db->written };
	for (size_t k = 0; k < sizeof conds / sizeof conds[0]; k++)
		pthread_cond_destroy(conds[k]);
	pthread_mutex_destroy(&db->lock);
	mk_free(db->sql_fd);
	mk_arena_free(&db->arena);
	mk_free(db);
}

static const char *folder_of(const struct dqlite_conf *conf, struct mk_arena *a)
{
	return mk_database_path(conf, conf->folder != NULL ? mk_arena_strdup(a, conf->folder) :
		mk_arena_printf(a, "%s/dqlite", mk_data_dir()));
}

static struct mk_backend_db *db_new(struct mk_inst *i, const struct dqlite_conf *conf,
	const struct mk_table *const *tables)
{
	struct mk_backend_db *db = mk_alloc(sizeof *db);
	pthread_cond_t *conds[] = { &db->task_ended, &db->turn_ended, &db->doubted, &db->leader_found,
		&db->written };
	pthread_condattr_t monotonic;

	db->inst = i;
	db->is_unused = tables == NULL || *tables == NULL;
	db->arena = mk_arena_new();
	db->conf = *conf;
	db->conf.folder = folder_of(conf, db->arena);
	db->max_size = conf->max_size;
	db->folder_fd = db->lock_fd = db->turn_fd = db->channel = -1;
	db->last = &db->first;
	mk_random(&db->writer_id, sizeof db->writer_id);
	conn_init(&db->writer, db);
	pthread_mutex_init(&db->lock, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	for (size_t k = 0; k < sizeof conds / sizeof conds[0]; k++)
		pthread_cond_init(conds[k], &monotonic);
	pthread_condattr_destroy(&monotonic);
	db->next = databases;
	databases = db;
	return db;
}

static struct mk_backend_db *db_find(const struct dqlite_conf *conf)
{
	struct mk_arena *a = mk_arena_new();
	const char *folder = folder_of(conf, a);
	struct mk_backend_db *db = databases;

	while (db != NULL && !mk_streq(db->conf.folder, folder))
		db = db->next;
	mk_arena_free(&a);
	return db;
}

static int db_start(struct mk_backend_db *db, struct mk_diag *d)
{
	int r = folder_open(db, d);

	if (r == 0 && (r = mk_replicated_open(&replicated_ops, db, d, &db->node)) == 0)
		r = node_open(db, d);
	if (r == 0 && !monitor_start(db)) {
		mk_diag_add(d, "a thread for the dqlite database can't be started");
		r = -MK_EIO;
	}
	return r;
}

static int db_declare(struct mk_backend_db *db, const struct mk_table *const *tables, struct mk_diag *d)
{
	int r = needs_no_copy(db) ? -MK_EAGAIN : schema_apply(db, tables, false, d);

	return r == -MK_EAGAIN ? unavailable(db, d) : r;
}

static bool has_folder(const struct dqlite_conf *conf)
{
	struct mk_arena *a = mk_arena_new();
	bool exists = access(folder_of(conf, a), F_OK) == 0;

	mk_arena_free(&a);
	return exists;
}

/* Only a running node can read a copy, so one that is not open is started for the time. */
static int plan(struct mk_inst *i, const struct dqlite_conf *conf, const struct mk_table *const *tables,
	struct mk_diag *d)
{
	struct mk_backend_db *open = db_find(conf);

	if (open == NULL && !has_folder(conf))
		return schema_apply(NULL, tables, true, d);
	struct mk_backend_db *db = open != NULL ? open : db_new(i, conf, tables);
	int r = open != NULL ? 0 : db_start(db, d);
	if (r == 0 && (r = schema_apply(needs_no_copy(db) ? NULL : db, tables, true, d)) == -MK_EAGAIN)
		unavailable(db, d);
	if (open == NULL)
		db_close(db);
	return r;
}

static int db_open(struct mk_inst *i, const void *conf, const struct mk_table *const *tables, bool dry_run,
	struct mk_diag *d, struct mk_backend_db **db_out)
{
	struct mk_backend_db *db = db_find(conf);
	mk_usec until = mk_now_usec() + AGAIN_TIME;
	struct member leader;
	int r = 0;

	if (dry_run)
		return plan(i, conf, tables, d);
	if (db != NULL && db->is_open) {
		mk_diag_add(d, "two backends have the folder %s", db->conf.folder);
		return -MK_EINVAL;
	}
	if (db == NULL) {
		db = db_new(i, conf, tables);
		r = db_start(db, d);
		until = mk_now_usec() + (needs_no_copy(db) ? AGAIN_TIME : db->conf.timeout * MS);
	}
	if (r == 0 && leader_wait(db, until, &leader))
		r = db_declare(db, tables, d);
	else if (r == 0 && !needs_no_copy(db))
		r = unavailable(db, d);
	if (r == 0) {
		db->is_open = true;
		*db_out = db;
	} else if (r != -MK_EAGAIN) {
		db_close(db);
	}
	return r;
}

/* The core has given up waiting. */
static void stop(struct mk_inst *i)
{
	for (struct mk_backend_db *db = databases, *next; db != NULL; db = next) {
		next = db->next;
		if (db->inst == i && !db->is_open)
			db_close(db);
	}
}

/* The link is opened by the first call, which knows how to wait for a leader. */
static int conn_open(struct mk_backend_db *db, struct mk_backend_conn **out)
{
	struct member leader;

	if (!needs_no_copy(db) && !leader_wait(db, mk_now_usec() + db->conf.timeout * MS, &leader))
		return -MK_EIO;
	*out = mk_alloc(sizeof **out);
	conn_init(*out, db);
	return 0;
}

static void conn_close(struct mk_backend_conn *c)
{
	link_close(&c->link);
	mk_free(c);
}

static const char *refuses(const void *conf, const struct mk_table *t)
{
	const char *feature = mk_table_feature(t);

	/* The daemon has a small table of that feature even if no plugin keeps archives. */
	if (((const struct dqlite_conf *)conf)->max_size != 0 || (mk_table_traits(t) & MK_HOME_REGION) ||
	    !(mk_streq(feature, "archive") || mk_streq(feature, "search")))
		return NULL;
	return "it keeps all data in memory, and holds archives only if its setting max_size limits them";
}

static void usage(struct mk_backend_db *db, uint64_t *bytes_out, uint64_t *limit_out)
{
	*bytes_out = (uint64_t)db->bytes;
	*limit_out = (uint64_t)db->max_size;
}

static const struct mk_backend backend = {
	.size = sizeof backend,
	.caps = MK_CAP_SEARCH | MK_CAP_RANGE | MK_CAP_DURABLE | MK_CAP_SHARED,
	.db_open = db_open, .db_declare = db_declare, .db_close = db_close,
	.conn_open = conn_open, .conn_close = conn_close,
	.get = op_get, .query = op_query, .count = op_count,
	.delete_range = op_delete_range, .add = op_add, .write = op_write,
	.append = op_append, .scan = op_scan, .drop_domain = op_drop_domain, .ping = op_ping,
	.get_many = op_get_many, .read_many = op_read_many,
	.snapshot_begin = op_snapshot_begin, .snapshot_end = op_snapshot_end,
	.tables = op_tables, .refuses = refuses, .usage = usage,
};

/* ---- the plugin ----------------------------------------------------------------------------- */

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct dqlite_conf, folder, const char *, MK_CONF_FILE, 0, NULL, NULL,
		"Folder for this node's copy of the database. Not set: dqlite in data_dir."),
	MK_CONF_FIELD(struct dqlite_conf, max_size, int64_t, MK_CONF_SIZE, 0, "0", "0|1MB..1536MB",
		"Size of the data at which no more messages are stored. Each node needs three times as much "
		"memory. 0: 256MB (1GB for a database from an older version), and archives are refused."),
	MK_CONF_FIELD(struct dqlite_conf, timeout, int64_t, MK_CONF_DURATION, 0, "10s", "1s..5m",
		"How long a call waits for a leader, or for its answer."),
	MK_CONF_FIELD(struct dqlite_conf, election_timeout, int64_t, MK_CONF_DURATION, 0, "1500ms",
		"150ms..1m",
		"Nodes elect a new leader when they have heard nothing for one to two times this."),
	MK_CONF_FIELD(struct dqlite_conf, snapshot_every, int64_t, MK_CONF_INT, 0, "0", "0|16..65536",
		"Transactions after which a node writes the whole database to disk. It keeps up to twice as "
		"many in memory. 0: when they have half of its size (libdqlite 1.11, 1.18), or else 256."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct dqlite_conf, items);

#define METRIC(kind, name, help) &(const struct mk_metric){ sizeof(struct mk_metric), kind, name, help }
static const struct mk_metric *const metrics[METRIC_COUNT + 1] = {
	[METRIC_HAS_LEADER] = METRIC(MK_GAUGE, "has_leader", "1 while this node reaches a leader"),
	[METRIC_IS_LEADER] = METRIC(MK_GAUGE, "is_leader", "1 while this node is the leader"),
	[METRIC_VOTERS] = METRIC(MK_GAUGE, "voters", "Nodes that vote"),
	[METRIC_MEMBERS] = METRIC(MK_GAUGE, "members", "Nodes that have a copy of the database"),
	[METRIC_LEADERS] = METRIC(MK_COUNTER, "leader_changes_total", "Times that the leader has changed"),
	[METRIC_REPEATS] = METRIC(MK_COUNTER, "repeats_total", "Calls repeated after a broken connection"),
	[METRIC_COMMIT] = METRIC(MK_HISTOGRAM, "commit_seconds", "Time until a majority has a transaction"),
	[METRIC_RESTARTS] = METRIC(MK_COUNTER, "restarts_total", "Restarts of the database's process"),
};

MK_PLUGIN(dqlite, "dqlite",
	.version = "1.0", .summary = "Storage in a database that the nodes replicate themselves",
	.license = "BSD-2-Clause", .flags = MK_PLUGIN_GLOBAL, .conf = &schema, .stop = stop,
	.backend = &backend, .metrics = metrics)
