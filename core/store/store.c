/*
 * store/store.c - backends and their pools, tables, and the calls of a job
 *
 * Backends are opened and closed by the main thread and don't change between.
 * The set of tables may grow while the server runs: readers take a snapshot
 * by one atomic load; older snapshots stay until mk_stores_close (there is one
 * per plugin that came late). A struct mk_store belongs to one thread.
 */
#include "store/mapping.h"

#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include <meerkat/cursor.h>
#include <meerkat/fair.h>
#include <meerkat/hash.h>

#include "base/cpus.h"
#include "store/turns.h"
#include "base/log.h"
#include "base/metric.h"
#include "conf/node.h"
#include "loop/budget.h"
#include "loop/cause.h"
#include "loop/job_wait.h"
#include "loop/pause.h"
#include "store/batched.h"
#include "store/domain_counts.h"
#include "store/in_order.h"
#include "store/lag.h"
#include "store/reserve.h"
#include "store/outage.h"
#include "store/tombstone.h"
#include "base/ban.h"

#define CONFIRM_MS      2000           /* that a call waits for the lease's row */
#define CONFIRM_POLL_MS 10
#define BREAKER_FIRST   (100 * 1000)   /* usec it stays open at first ...   */
#define BREAKER_LONGEST (4 * 1000 * 1000)      /* ... and at most           */

/* Jobs that may wait for queued rows without holding up others. */
#define ASIDE_POOLED    256
#define ASIDE_LOCAL     32             /* each may have the database's files open */

#define IDLE_MS         4000           /* if the configuration names no idle_timeout */

/* Open addressing by the table's address; never full. */
struct table_map {
	struct table_map *older;
	uint32_t mask, count;
	struct mk_table_info *slot[];
};

static struct {
	struct mk_store_backend *backends;
	unsigned count;
	char *data_dir;
	struct mk_arena *arena;        /* names, copies of configuration        */
	struct mk_mapping mapping;
	_Atomic(struct table_map *) tables;
} set;
static pthread_mutex_t declare_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_mutex_t cpu_lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_pool *cpu_pool;

/* ---- tables ------------------------------------------------------------------ */

static uint32_t table_hash(const struct mk_table *t)
{
	return (uint32_t)(((uint64_t)(uintptr_t)t >> 3) * UINT64_C(0x9e3779b97f4a7c15) >> 32);
}

static struct mk_table_info *map_find(const struct table_map *m, const struct mk_table *t)
{
	if (m == NULL)
		return NULL;
	for (uint32_t i = table_hash(t) & m->mask; m->slot[i] != NULL; i = (i + 1) & m->mask)
		if (m->slot[i]->table == t)
			return m->slot[i];
	return NULL;
}

static void map_put(struct table_map *m, struct mk_table_info *info)
{
	uint32_t i = table_hash(info->table) & m->mask;

	while (m->slot[i] != NULL)
		i = (i + 1) & m->mask;
	m->slot[i] = info;
	m->count++;
}

/* A copy of m (may be NULL) with room for more entries. */
static struct table_map *map_grow(struct table_map *m, uint32_t more)
{
	uint32_t want = 2 * ((m != NULL ? m->count : 0) + more), size = 16;

	while (size <= want)
		size *= 2;
	struct table_map *n = mk_alloc(sizeof *n + size * sizeof n->slot[0]);
	n->mask = size - 1;
	n->older = m;
	for (uint32_t i = 0; m != NULL && i <= m->mask; i++)
		if (m->slot[i] != NULL)
			map_put(n, m->slot[i]);
	return n;
}

/* The newest declaration of a name. */
static struct mk_table_info *map_named(const struct table_map *m, const char *name)
{
	struct mk_table_info *best = NULL;

	for (uint32_t i = 0; m != NULL && i <= m->mask; i++)
		if (m->slot[i] != NULL && strcmp(m->slot[i]->table->name, name) == 0 &&
		    (best == NULL || m->slot[i]->table->version > best->table->version))
			best = m->slot[i];
	return best;
}

const struct mk_table_info *mk_table_find(const struct mk_table *t)
{
	return map_find(atomic_load_explicit(&set.tables, memory_order_acquire), t);
}

const struct mk_table_info *mk_table_named(const char *name)
{
	return map_named(atomic_load_explicit(&set.tables, memory_order_acquire), name);
}

const char *mk_table_backend_name(const struct mk_table *t)
{
	const struct mk_table_info *i = mk_table_find(t);

	return i != NULL ? i->backend->name : NULL;
}

static int by_name(const void *a, const void *b)
{
	const struct mk_table_info *const *x = a, *const *y = b;

	return strcmp((*x)->table->name, (*y)->table->name);
}

/* By name, since the map's order depends on addresses, and differs from one start to the next. */
void mk_tables_each(void (*fn)(void *arg, const struct mk_table_info *t), void *arg)
{
	struct table_map *m = atomic_load_explicit(&set.tables, memory_order_acquire);
	const struct mk_table_info **all;
	uint32_t n = 0;

	if (m == NULL)
		return;
	all = mk_alloc(((size_t)m->mask + 1) * sizeof *all);
	for (uint32_t i = 0; i <= m->mask; i++)
		if (m->slot[i] != NULL)
			all[n++] = m->slot[i];
	qsort(all, n, sizeof *all, by_name);
	for (uint32_t i = 0, next = 0; i < n; i = next) {
		while (next < n && by_name(&all[i], &all[next]) == 0)
			next++;
		fn(arg, next == i + 1 ? all[i] : map_named(m, all[i]->table->name));
	}
	mk_free(all);
}

struct mk_store_backend *mk_store_backend_for(const struct mk_table *t)
{
	return mk_mapping_backend(&set.mapping, t);
}

static int check_groups(const struct table_map *m, const struct mk_table_info *info, struct mk_diag *d)
{
	for (uint32_t k = 0; info->group != NULL && k <= m->mask; k++)
		if (m->slot[k] != NULL && mk_mapping_check_group(info, m->slot[k], d) < 0)
			return -MK_EINVAL;
	return 0;
}

/*
 * Adds tables to m in place: checks each, and against others of its name.
 * Entries are made in set.arena.
 */
static int map_declare(struct table_map *m, const struct mk_table *const *tables,
	struct mk_diag *d)
{
	int r = 0;

	for (; tables != NULL && *tables != NULL; tables++) {
		const struct mk_table *t = *tables;
		if (map_find(m, t) != NULL)
			continue;
		if (mk_table_check(t, d) < 0) {
			r = -MK_EINVAL;
			continue;
		}
		const struct mk_table_info *other = map_named(m, t->name);
		if (other != NULL && !mk_table_follows(other->table, t)) {
			mk_diag_add(d, "table %s has two different declarations", t->name);
			r = -MK_EINVAL;
			continue;
		}
		struct mk_table_info *info = mk_arena_alloc(set.arena, sizeof *info);
		mk_table_measure(t, info);
		info->backend = other != NULL ? other->backend : mk_store_backend_for(t);
		info->watched = other != NULL ? other->watched
			: mk_arena_alloc(set.arena, sizeof *info->watched);
		if (mk_mapping_check(&set.mapping, info, d) < 0 || check_groups(m, info, d) < 0) {
			r = -MK_EINVAL;
			continue;
		}
		map_put(m, info);
	}
	return r;
}

static unsigned table_count(const struct mk_table *const *tables)
{
	unsigned n = 0;

	while (tables != NULL && tables[n] != NULL)
		n++;
	return n;
}

/* Those of m's tables (the newest of each name) that live in b; of one
 * allocation, NULL-terminated. */
static const struct mk_table **tables_of(const struct table_map *m,
	const struct mk_store_backend *b)
{
	const struct mk_table **t =
		mk_arena_alloc(set.arena, (m->count + 1) * sizeof *t);
	unsigned n = 0;

	for (uint32_t i = 0; i <= m->mask; i++)
		if (m->slot[i] != NULL && m->slot[i]->backend == b &&
		    map_named(m, m->slot[i]->table->name) == m->slot[i])
			t[n++] = m->slot[i]->table;
	return t;
}

int mk_stores_declare(const struct mk_table *const *tables, struct mk_diag *d)
{
	int r = 0;

	if (set.count == 0) {
		mk_diag_add(d, "no storage backend is open");
		return -MK_ENOENT;
	}
	pthread_mutex_lock(&declare_lock);
	struct table_map *old = atomic_load(&set.tables);
	struct table_map *m = map_grow(old, table_count(tables));
	r = map_declare(m, tables, d);
	for (unsigned i = 0; r == 0 && tables != NULL && tables[i] != NULL; i++) {
		const struct mk_table *one[] = { tables[i], NULL };
		struct mk_store_backend *b = map_find(m, tables[i])->backend;
		if (map_find(old, tables[i]) == NULL)
			r = b->be->db_declare(b->db, one, d);
	}
	if (r == 0 && m->count > (old != NULL ? old->count : 0))
		atomic_store_explicit(&set.tables, m, memory_order_release);
	else
		mk_free(m);
	pthread_mutex_unlock(&declare_lock);
	return r;
}

/* ---- opening and closing ------------------------------------------------------ */

struct mk_store_backend *mk_store_backend(const char *name)
{
	for (unsigned i = 0; i < set.count; i++)
		if (strcmp(set.backends[i].name, name) == 0)
			return &set.backends[i];
	return NULL;
}

unsigned mk_store_backend_count(void)
{
	return set.count;
}

struct mk_store_backend *mk_store_backend_at(unsigned index)
{
	return &set.backends[index];
}

const char *mk_data_dir(void)
{
	return set.data_dir != NULL ? set.data_dir : ".";
}

static void *thread_init(void *arg)
{
	(void)arg;
	return mk_store_new();
}

static void thread_fini(void *data)
{
	struct mk_store *st = data;

	mk_store_free(&st);
}

static void metrics_make(struct mk_store_backend *b)
{
	static const char *const ops[MK_OP_COUNT_] = { "get", "query", "count", "delete_range", "add",
		"write", "append", "scan", "drop_domain", "expire", "ping" };
	struct mk_buf own = { 0 }, label = { 0 };

	mk_metric_label(&own, "backend", mk_strz(b->name));
	for (int i = 0; i < MK_OP_COUNT_; i++) {
		mk_buf_clear(&label);
		mk_buf_add(&label, own.p, own.n);
		mk_metric_label(&label, "op", mk_strz(ops[i]));
		b->metric_ops[i] = mk_metric_id("meerkat_storage_operations_total",
			"Storage calls", MK_COUNTER, mk_buf_z(&label));
	}
	const char *l = mk_buf_z(&own);
	b->metric_usec = mk_metric_id("meerkat_storage_microseconds",
		"Duration of storage calls", MK_HISTOGRAM, l);
	b->metric_failures = mk_metric_id("meerkat_storage_failures_total",
		"Storage calls that the backend failed", MK_COUNTER, l);
	b->metric_open = mk_metric_id("meerkat_storage_breaker_open",
		"1 while calls are refused because the backend does not answer", MK_GAUGE, l);
	b->metric_queued = mk_metric_id("meerkat_storage_append_queued",
		"Rows waiting for write-behind", MK_GAUGE, l);
	mk_usage_open(b, l);
	mk_lag_open(b, l);
	mk_buf_free(&own);
	mk_buf_free(&label);
}

static int backend_add(const struct mk_store_backend_conf *c, struct mk_diag *d)
{
	struct mk_store_backend *b = &set.backends[set.count];
	const struct mk_backend *be = c->backend;

	if (be == NULL) {
		mk_diag_add(d, "storage backend %s: the plugin has no backend", c->name);
		return -MK_EVERSION;
	}
	if (mk_store_backend(c->name) != NULL) {
		mk_diag_add(d, "storage backend %s is configured twice", c->name);
		return -MK_EEXIST;
	}
	b->index = set.count;
	b->queue = mk_append_queue_open(b->index);
	b->name = mk_arena_strdup(set.arena, c->name);
	b->be = be;
	b->caps = mk_backend_caps(be);
	b->inst = c->inst;
	b->conf = c->conf;
	b->threads = c->threads > 0 ? c->threads : 4;
	pthread_mutex_init(&b->breaker_lock, NULL);
	metrics_make(b);
	set.count++;
	return 0;
}

/* Backends, and which tables live in which; no database is opened. */
static int set_make(const struct mk_config *c, const struct mk_store_backend_conf *b, size_t n,
	struct mk_diag *d)
{
	int r = 0;

	mk_assert(set.arena == NULL);
	set.arena = mk_arena_new();
	set.data_dir = mk_arena_strdup(set.arena, c->data_dir != NULL ? c->data_dir : ".");
	set.backends = mk_alloc((n + 1) * sizeof *set.backends);
	mk_append_open(c);
	for (size_t i = 0; i < n && r == 0; i++)
		r = backend_add(&b[i], d);
	return r == 0 ? mk_mapping_read(&set.mapping, c, set.arena, d) : r;
}

static int tables_declare(const struct mk_table *const *tables, struct mk_diag *d)
{
	struct table_map *m = map_grow(NULL, table_count(tables));

	atomic_store_explicit(&set.tables, m, memory_order_release);
	return map_declare(m, tables, d);
}

int mk_stores_check(const struct mk_config *c, const struct mk_store_backend_conf *b, size_t n,
	const struct mk_table *const *tables, struct mk_diag *d)
{
	int r = set_make(c, b, n, d);

	if (r == 0)
		r = tables_declare(tables, d);
	if (r == 0)
		mk_mapping_warn(&set.mapping);
	mk_stores_close();
	return r;
}

/* After another backend has failed, only errors are reported. A list of planned changes would hide them. */
static int check_only(struct mk_store_backend *x, const struct mk_table *const *tables, struct mk_diag *d)
{
	struct mk_diag said = { 0 };
	int r = x->be->db_open(x->inst, x->conf, tables, true, &said, &x->db);

	if (r < 0 && said.text.n != 0)
		mk_diag_add(d, "%.*s", (int)said.text.n - 1, mk_diag_text(&said));
	mk_diag_fini(&said);
	return r;
}

int mk_stores_open(const struct mk_config *c, const struct mk_store_backend_conf *b,
	size_t n, const struct mk_table *const *tables, bool dry_run, struct mk_diag *d)
{
	int r = set_make(c, b, n, d);

	if (r < 0)
		goto fail;
	/* A refusal must not get lost among the tables that would be created. */
	r = tables_declare(tables, d);
	if (r < 0)
		goto fail;
	struct table_map *m = atomic_load(&set.tables);
	for (unsigned i = 0; i < set.count; i++) {
		struct mk_store_backend *x = &set.backends[i];
		int e = r < 0 ? check_only(x, tables_of(m, x), d)
		              : x->be->db_open(x->inst, x->conf, tables_of(m, x), dry_run, d, &x->db);
		/* What a person has to mend weighs more than one that is away. */
		if (e < 0 && (r == 0 || r == -MK_EAGAIN))
			r = e;
	}
	for (unsigned i = 0; !dry_run && r == 0 && i < set.count; i++) {
		struct mk_store_backend *x = &set.backends[i];
		x->pool = mk_pool_new(x->name, x->threads, thread_init, thread_fini, NULL);
		if (x->be->caps & MK_CAP_SHARED)
			r = mk_conns_start(x, b[i].connections != 0 ? b[i].connections : x->threads + 2,
				b[i].idle_ms > 0 ? b[i].idle_ms : IDLE_MS);
		/* With a connection for each thread, a database server would get more than it expects. */
		if (x->conns != NULL || !(x->caps & MK_CAP_SHARED))
			mk_pool_allow_aside(x->pool, x->conns != NULL ? ASIDE_POOLED : ASIDE_LOCAL);
		if (r == 0)
			r = mk_append_start(x);
		if (r < 0)
			mk_diag_add(d, "storage backend %s: a thread can't be started", x->name);
	}
	if (r == 0 && !dry_run) {
		mk_login_reads_open(set.mapping.fallback);
		mk_mapping_warn(&set.mapping);
		return 0;
	}
fail:
	mk_stores_close();
	return r;
}

void mk_stores_close(void)
{
	if (set.arena == NULL)
		return;
	for (unsigned i = 0; i < set.count; i++)
		if (set.backends[i].pool != NULL)
			mk_pool_free(&set.backends[i].pool);
	pthread_mutex_lock(&cpu_lock);
	if (cpu_pool != NULL)
		mk_pool_free(&cpu_pool);
	pthread_mutex_unlock(&cpu_lock);
	for (unsigned i = 0; i < set.count; i++)
		mk_append_stop(&set.backends[i]);
	mk_login_reads_close();
	for (unsigned i = 0; i < set.count; i++) {
		mk_conns_stop(&set.backends[i]);
		if (set.backends[i].db != NULL)
			set.backends[i].be->db_close(set.backends[i].db);
		pthread_mutex_destroy(&set.backends[i].breaker_lock);
	}
	struct table_map *m = atomic_exchange(&set.tables, NULL);
	while (m != NULL) {
		struct table_map *older = m->older;
		mk_free(m);
		m = older;
	}
	mk_free(set.backends);
	mk_arena_free(&set.arena);
	memset(&set, 0, sizeof set);
}

int mk_store_plan(struct mk_diag *d)
{
	struct table_map *m = atomic_load(&set.tables);
	int r = 0;

	pthread_mutex_lock(&declare_lock);
	for (unsigned i = 0; i < set.count && m != NULL; i++) {
		struct mk_store_backend *b = &set.backends[i];
		struct mk_backend_db *none = NULL;
		int e = b->be->db_open(b->inst, b->conf, tables_of(m, b), true, d, &none);
		if (e < 0)
			r = e;
	}
	pthread_mutex_unlock(&declare_lock);
	return r;
}

int mk_stores_add_checksums(void (*done)(void *arg, const char *backend, bool is_added), void *arg,
	struct mk_diag *d)
{
	for (struct mk_store_backend *b = set.backends; b < set.backends + set.count; b++) {
		if (b->be->add_checksums == NULL)
			continue;
		int r = b->be->add_checksums(b->db, d);
		if (r < 0)
			return r;
		done(arg, b->name, r > 0);
	}
	return 0;
}

struct mk_pool *mk_store_pool(const struct mk_table *const *tables)
{
	if (set.count == 0)
		return mk_cpu_pool();
	struct mk_store_backend *b = tables != NULL && tables[0] != NULL
		? mk_store_backend_for(tables[0]) : set.mapping.fallback;
	return b->pool != NULL ? b->pool : mk_cpu_pool();
}

unsigned mk_feature_threads(const char *feature, const struct mk_table *t)
{
	int k = mk_feature_find(feature);

	if (set.count == 0 || k < 0)
		return 0;
	struct mk_store_backend *b = set.mapping.feature[k] != NULL ? set.mapping.feature[k]
		: set.mapping.fallback;
	return b != mk_store_backend_for(t) ? b->threads : 0;
}

struct mk_pool *mk_store_pool_new(const char *name, unsigned threads)
{
	return mk_pool_new(name, threads, thread_init, thread_fini, NULL);
}

struct mk_pool *mk_cpu_pool(void)
{
	pthread_mutex_lock(&cpu_lock);
	if (cpu_pool == NULL) {
		unsigned n = mk_cpu_count();
		/* At least two, so that one long job does not hold up all logins. */
		cpu_pool = mk_pool_new("cpu", n > 2 ? n : 2, thread_init,
			thread_fini, NULL);
	}
	struct mk_pool *p = cpu_pool;
	pthread_mutex_unlock(&cpu_lock);
	return p;
}

void mk_stores_each(void (*fn)(void *arg, const char *name, const char *plugin,
	bool healthy, unsigned queued, unsigned threads), void *arg)
{
	for (unsigned i = 0; i < set.count; i++) {
		struct mk_store_backend *b = &set.backends[i];
		fn(arg, b->name, b->inst != NULL ? mk_inst_plugin(b->inst) : b->name,
			atomic_load(&b->open_until) == 0,
			(b->pool != NULL ? mk_pool_queued(b->pool) : 0) +
			(unsigned)atomic_load(&b->queue->rows), b->threads);
	}
}

/* ---- a job's store ------------------------------------------------------------- */

struct mk_store *mk_store_new(void)
{
	struct mk_store *st = mk_alloc(sizeof *st);

	st->magic = MK_STORE_MAGIC;
	st->arena = &st->scratch.arena;
	return st;
}

void mk_store_free(struct mk_store **stp)
{
	struct mk_store *st = *stp;

	if (st == NULL)
		return;
	MK_CHECK(st, MK_STORE_MAGIC);
	for (unsigned i = 0; st->conn != NULL && i < set.count; i++)
		if (st->conn[i] != NULL)
			set.backends[i].be->conn_close(st->conn[i]);
	mk_free(st->conn);
	mk_store_job_end(st);
	mk_arena_fini(st->arena);
	st->magic = 0;
	mk_free(st);
	*stp = NULL;
}

void mk_store_ignore_pause(struct mk_store *st)
{
	st->ignores_pause = st->is_writer = true;
}

static struct {
	_Atomic(struct mk_store_backend *) backend;
	_Atomic mk_usec end;
} lease = { NULL, INT64_MAX };

void mk_store_set_lease_table(const struct mk_table *t)
{
	struct mk_store_backend *b = mk_store_backend_for(t);

	lease.backend = b;
	if (b->conns != NULL)
		mk_conns_reserve_for_lease(b->conns);
}

void mk_store_use_until(mk_usec end) { lease.end = end; }

static bool is_unconfirmed(const struct mk_store_backend *b)
{
	return b == lease.backend && mk_now_usec() >= lease.end;
}

/* While the backend answers, the lease is about to be confirmed, as after a stall. */
static bool await_confirmation(const struct mk_store_backend *b)
{
	for (int ms = 0; MK_UNLIKELY(is_unconfirmed(b)); ms += CONFIRM_POLL_MS) {
		if (ms >= CONFIRM_MS || atomic_load(&b->open_until) != 0)
			return false;
		poll(NULL, 0, CONFIRM_POLL_MS);
	}
	return true;
}

uint16_t mk_store_error(enum mk_store_status s)
{
	switch (s) {
	case MK_STORE_OK:
		return MK_ERR_NONE;
	case MK_STORE_NOTFOUND:
		return MK_ERR_ITEM_NOT_FOUND;
	case MK_STORE_CONFLICT:
		return MK_ERR_CONFLICT;
	case MK_STORE_RETRY:
	case MK_STORE_UNCERTAIN:
	case MK_STORE_INVALID:
		break;
	}
	return MK_ERR_INTERNAL_SERVER_ERROR;
}

/* ---- breaker ------------------------------------------------------------------- */

/* Whether a call may go ahead; of an open breaker, one at a time after a while. */
static bool breaker_pass(struct mk_store_backend *b)
{
	mk_usec until = atomic_load_explicit(&b->open_until, memory_order_relaxed);
	bool no = false;

	if (MK_LIKELY(until == 0))
		return true;
	return mk_now_usec() >= until && atomic_compare_exchange_strong(&b->probing, &no, true);
}

/*
 * A call can fail for the data that it is about: an archive that takes too long to read, a locked or a
 * damaged row. That is no outage, however often a user repeats it. So a failure has an owner, the hash of
 * its partition, and each owner counts once. A real outage still opens the breaker with a single user,
 * because the new connection that follows each failure can't be opened.
 */
#define OWNER_NONE   0                 /* about no user or room: always counts  */
#define OWNER_SEARCH 1                 /* never counts: one sender can make the searches of many fail */
#define OWNER_HANG   4                 /* a connection has timed out: suffices after any other failure */

static uint64_t owner_of(const struct mk_table_info *i, const struct mk_value *partition)
{
	uint64_t h = 0;

	/* The first column is the domain. */
	if (i->parts < 2)
		return OWNER_NONE;
	for (uint32_t k = 0; k < i->parts; k++)
		h = mk_fnv64_step(h, partition[k].type == MK_INT ? (uint64_t)partition[k].as.i
			: mk_hash_str(mk_value_str(&partition[k])));
	return h | 2;                  /* none of those above                   */
}

/* Under breaker_lock. Returns true if there are now enough failures for an open breaker. */
static bool failure_count(struct mk_store_backend *b, uint64_t owner)
{
	uint32_t n = atomic_load(&b->failures);

	if (n >= MK_BREAKER_AFTER)
		return true;
	if (owner == OWNER_SEARCH)
		return false;
	if (owner == OWNER_HANG && n != 0) {
		atomic_store(&b->failures, MK_BREAKER_AFTER);
		return true;
	}
	for (uint32_t k = 0; owner != OWNER_NONE && k < n; k++)
		if (b->failed_owner[k] == owner)
			return false;
	b->failed_owner[n] = owner;
	atomic_store(&b->failures, n + 1);
	return n + 1 == MK_BREAKER_AFTER;
}

static _Atomic mk_usec outage_at;

mk_usec mk_stores_outage_at(void) { return atomic_load(&outage_at); }

_Atomic mk_usec mk_outage_since;

/* Under breaker_lock, after a call has been counted. */
static void note_outage(const struct mk_store_backend *b, mk_usec now)
{
	static mk_usec first_failure;
	const struct mk_table_info *tombstones = mk_table_find(&mk_tombstone_table);

	if (tombstones == NULL || tombstones->backend != b)
		return;
	if (atomic_load(&b->failures) == 0)
		first_failure = 0;
	else if (first_failure == 0)
		first_failure = now;
	atomic_store(&mk_outage_since, atomic_load(&b->open_until) != 0 ? first_failure : 0);
}

static void breaker_note(struct mk_store_backend *b, bool failed, uint64_t owner)
{
	if (MK_LIKELY(!failed && atomic_load_explicit(&b->failures, memory_order_relaxed) == 0))
		return;
	pthread_mutex_lock(&b->breaker_lock);
	mk_usec now = mk_now_usec(), until = atomic_load(&b->open_until);
	if (!failed) {
		atomic_store(&b->failures, 0);
		if (until != 0) {
			atomic_store(&b->open_until, 0);
			b->breaker_delay = 0;
			mk_metric_bump(b->metric_open, -1);
			mk_log(b->inst, MK_NOTICE, "a storage backend answers again", "backend=%s", b->name);
		}
		atomic_store(&b->probing, false);
	} else if (failure_count(b, owner) && now >= until) {
		/* Calls that were on their way when it opened end here with
		 * now < until, and don't lengthen it. */
		uint32_t dice;
		mk_random(&dice, sizeof dice);
		b->breaker_delay = b->breaker_delay == 0 ? BREAKER_FIRST : 2 * b->breaker_delay;
		if (b->breaker_delay > BREAKER_LONGEST)
			b->breaker_delay = BREAKER_LONGEST;
		atomic_store(&b->open_until, now + b->breaker_delay / 2 +
			(mk_usec)(dice % (uint32_t)(b->breaker_delay / 2)));
		atomic_store(&b->probing, false);
		atomic_store(&outage_at, now);
		if (until == 0) {
			mk_metric_bump(b->metric_open, 1);
			mk_log(b->inst, MK_ERROR, "a storage backend does not answer", "backend=%s", b->name);
		}
	}
	note_outage(b, now);
	pthread_mutex_unlock(&b->breaker_lock);
	/* Logins on other nodes wait for the rows that have queued up meanwhile. */
	if (!failed && until != 0) {
		pthread_mutex_lock(&b->append_lock);
		pthread_cond_signal(&b->append_wake);
		pthread_mutex_unlock(&b->append_lock);
	}
}

/* Who is to blame for the error r of a call that has tried to get a connection since `asked`. */
static uint64_t connect_owner(const struct mk_store_backend *b, int r, mk_usec asked)
{
	/* Slow calls of one user can hold all connections, which is no outage. */
	if (b->conns != NULL && r == -MK_ETIMEOUT)
		return OWNER_SEARCH;
	return mk_now_usec() - asked >= MK_REFUSAL_USEC ? OWNER_HANG : OWNER_NONE;
}

struct mk_backend_conn *mk_store_enter(struct mk_store *st, struct mk_store_backend *b,
	mk_usec *began_out)
{
	int r = 0;

	MK_CHECK(st, MK_STORE_MAGIC);
	/* The failures of other calls must not cost the node its lease. */
	if (!st->ignores_pause && !(mk_pause_wait(INT64_MAX) && await_confirmation(b) && breaker_pass(b)))
		return NULL;
	if (st->conn == NULL)
		st->conn = mk_alloc(set.count * sizeof *st->conn);
	mk_usec asked = mk_now_usec();
	if (b->conns != NULL)
		r = mk_conns_take(b->conns, st->is_writer, &st->conn[b->index]);
	else if (st->conn[b->index] == NULL)
		r = b->be->conn_open(b->db, &st->conn[b->index]);
	if (r < 0) {
		st->conn[b->index] = NULL;
		mk_metric_bump(b->metric_failures, 1);
		breaker_note(b, true, connect_owner(b, r, asked));
		return NULL;
	}
	*began_out = mk_now_usec();
	/* Getting the connection may have taken long. */
	if (MK_UNLIKELY(*began_out >= lease.end) && b == lease.backend && !st->ignores_pause) {
		if (b->conns != NULL) {
			mk_conns_release(b->conns, st->is_writer, st->conn[b->index], false);
			st->conn[b->index] = NULL;
		}
		atomic_store(&b->probing, false);
		return NULL;
	}
	return st->conn[b->index];
}

static bool is_failure(enum mk_store_status s)
{
	return s == MK_STORE_RETRY || s == MK_STORE_UNCERTAIN;
}

static enum mk_store_status leave(struct mk_store *st, struct mk_store_backend *b,
	enum mk_store_op op, mk_usec began, enum mk_store_status s, uint64_t owner)
{
	bool failed = is_failure(s);

	mk_write_needs_lease = false;
	mk_in_order_note_call();
	mk_metric_bump(b->metric_ops[op], 1);
	mk_metric_see(b->metric_usec, mk_now_usec() - began);
	breaker_note(b, failed, owner);
	if (failed)
		mk_metric_bump(b->metric_failures, 1);
	if (b->conns != NULL)
		mk_conns_release(b->conns, st->is_writer, st->conn[b->index], failed);
	else if (failed)
		b->be->conn_close(st->conn[b->index]);
	if (b->conns != NULL || failed)
		st->conn[b->index] = NULL;
	const bool is_read = op == MK_OP_GET || op == MK_OP_QUERY || op == MK_OP_COUNT;
	if (!is_read)
		st->ahead = NULL;
	mk_batched_reads_note_call(is_read);
	return mk_usage_note(b, op, s);
}

enum mk_store_status mk_store_leave(struct mk_store *st, struct mk_store_backend *b,
	enum mk_store_op op, mk_usec began, enum mk_store_status s)
{
	if (op == MK_OP_DROP)
		mk_login_reads_forget(NULL);
	/* A batch that fails on several connections counts once. */
	return leave(st, b, op, began, s, st->is_further_writer ? OWNER_SEARCH : OWNER_NONE);
}

enum mk_store_status mk_store_leave_at(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_value *partition, enum mk_store_op op, mk_usec began, enum mk_store_status s)
{
	return leave(st, i->backend, op, began, s, is_failure(s) ? owner_of(i, partition) : OWNER_NONE);
}

struct question { struct mk_job job; struct mk_store_backend *backend; };

static void question_run(struct mk_job *j, void *thread_data)
{
	struct question *q = MK_CONTAINER(j, struct question, job);
	struct mk_store_backend *b = q->backend;
	struct mk_store *st = thread_data;
	struct mk_backend_conn *c;
	mk_usec began;

	/* Several may have asked. */
	if (atomic_load(&b->open_until) != 0 && (c = mk_store_enter(st, b, &began)) != NULL)
		mk_store_leave(st, b, MK_OP_PING, began, b->be->ping(c));
	mk_free(q);
}

static bool answers_ping(struct mk_store *st, struct mk_store_backend *b)
{
	if (b->be->ping == NULL)
		return atomic_load(&b->open_until) == 0;
	/* The database may have closed an idle connection. */
	for (int attempt = 0; attempt < 2; attempt++) {
		mk_usec began;
		struct mk_backend_conn *c = mk_store_enter(st, b, &began);

		if (c == NULL)
			return false;
		if (mk_store_leave(st, b, MK_OP_PING, began, b->be->ping(c)) == MK_STORE_OK)
			return true;
	}
	return false;
}

void mk_stores_ping(struct mk_store *st, void (*fn)(void *arg, const char *name, enum mk_store_health health),
	void *arg)
{
	for (unsigned i = 0; i < set.count; i++) {
		struct mk_store_backend *b = &set.backends[i];

		if (!answers_ping(st, b))
			fn(arg, b->name, MK_STORE_IS_DOWN);
		else if (mk_usage_is_full(b))
			fn(arg, b->name, MK_STORE_IS_FULL);
		else
			fn(arg, b->name, b->is_nearly_full ? MK_STORE_IS_NEARLY_FULL : MK_STORE_IS_WELL);
	}
}

void mk_stores_ask(void)
{
	for (unsigned i = 0; i < set.count; i++) {
		struct mk_store_backend *b = &set.backends[i];
		mk_usec until = atomic_load(&b->open_until);
		if (until == 0 || mk_now_usec() < until || atomic_load(&b->probing))
			continue;
		struct question *q = mk_alloc(sizeof *q);
		q->backend = b;
		q->job.run = question_run;
		mk_pool_submit(b->pool != NULL ? b->pool : mk_cpu_pool(), &q->job);
	}
}

/* ---- calls --------------------------------------------------------------------- */

enum mk_store_status mk_store_invalid(const struct mk_table *t, const char *what)
{
	mk_log(NULL, MK_ERROR, "storage call refused", "table=%s reason=%s",
		t != NULL && t->name != NULL ? t->name : "", what);
	return MK_STORE_INVALID;
}

/* Runs expr with conn in hand, and returns its status. owner is only evaluated after a failure. */
#define CALL(st, info, op, owner, expr) do {                               \
	mk_usec began_;                                                        \
	struct mk_backend_conn *conn = mk_store_enter(st, (info)->backend, &began_); \
	if (conn == NULL)                                                      \
		return MK_STORE_RETRY;                                             \
	const struct mk_backend *be = (info)->backend->be;                     \
	mk_write_needs_lease = false;                                          \
	enum mk_store_status status_ = (expr);                                 \
	return leave(st, (info)->backend, op, began_, status_,                 \
		is_failure(status_) ? (owner) : OWNER_NONE);                   \
} while (0)

static uint64_t range_owner(const struct mk_table_info *i, const struct mk_value *partition,
	const struct mk_range *r)
{
	return r->search != NULL ? OWNER_SEARCH : owner_of(i, partition);
}

enum mk_store_status mk_key_check(const struct mk_table_info *i, const struct mk_value *key)
{
	return mk_values_ok(i->table, key, 0, i->keys) ? MK_STORE_OK
		: mk_store_invalid(i->table, "the key does not fit the declaration");
}

static enum mk_store_status partition_check(const struct mk_table_info *i,
	const struct mk_value *partition)
{
	return mk_values_ok(i->table, partition, 0, i->parts) ? MK_STORE_OK
		: mk_store_invalid(i->table, "the partition does not fit the declaration");
}

/* A whole, checked copy of r (may be NULL) in out. */
static enum mk_store_status range_check(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_range *r, struct mk_range *out)
{
	const struct mk_table *t = i->table;

	memset(out, 0, sizeof *out);
	if (r != NULL)
		memcpy(out, r, r->size < sizeof *out ? r->size : sizeof *out);
	out->size = sizeof *out;
	if (out->limit > MK_LIMIT_MAX)
		out->limit = MK_LIMIT_MAX;
	if ((out->after != NULL || out->before != NULL) && i->keys == i->parts)
		return mk_store_invalid(t, "a range of a table without SORT columns");
	if ((out->after != NULL && !mk_values_ok(t, out->after, i->parts, i->keys)) ||
	    (out->before != NULL && !mk_values_ok(t, out->before, i->parts, i->keys)))
		return mk_store_invalid(t, "the range does not fit the declaration");
	bool any = false;
	for (uint32_t c = 0; out->equals != NULL && c < i->columns; c++) {
		if (out->equals[c].type == 0)
			continue;
		any = true;
		if (!(t->columns[c].flags & (MK_COL_INDEX | MK_COL_FILTER)) ||
		    !mk_values_ok(t, &out->equals[c], c, c + 1))
			return mk_store_invalid(t, "a filter on a column without INDEX or FILTER");
	}
	if (!any)
		out->equals = NULL;
	if (out->search != NULL) {
		if (!i->has_search)
			return mk_store_invalid(t, "a search without SEARCH columns");
		out->search = mk_search_words(out->search, st->arena);
		if (out->search == NULL)     /* a person's input: not our mistake */
			return MK_STORE_INVALID;
	}
	return MK_STORE_OK;
}

/* A count returns no rows, so its limit may exceed that of a page. */
static enum mk_store_status count_range_check(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_range *r, struct mk_range *out)
{
	enum mk_store_status s = range_check(st, i, r, out);

	if (r != NULL && out->limit != 0)
		out->limit = r->limit;
	return s;
}

enum mk_store_status mk_read_check(struct mk_store *st, const struct mk_read *r, struct mk_range *range_out)
{
	MK_FIND_TABLE(i, r->table);
	if (r->op < MK_READ_GET || r->op > MK_READ_COUNT)
		return mk_store_invalid(r->table, "an unknown kind of read");
	enum mk_store_status s = r->op == MK_READ_GET ? mk_key_check(i, r->key)
		: partition_check(i, r->key);
	if (s == MK_STORE_OK)
		s = r->op == MK_READ_COUNT ? count_range_check(st, i, r->range, range_out)
			: range_check(st, i, r->op == MK_READ_GET ? NULL : r->range, range_out);
	if (s == MK_STORE_OK && r->op == MK_READ_QUERY && range_out->limit == 0)
		range_out->limit = 100;
	return s;
}

/* Returns s, the status of a write to rows whose first `columns` values are those of key. */
static enum mk_store_status written(const struct mk_table_info *i, const struct mk_value *key,
	uint32_t columns, enum mk_store_status s)
{
	mk_login_reads_written(i, key, columns);
	mk_budget_charge(mk_cause, MK_COST_WRITE);
	return s;
}

/* Whether r was made together with other reads. *s is OK before, and then has r's status. */
static bool is_answered(struct mk_store *st, const struct mk_table_info *i, struct mk_read *r,
	enum mk_store_status *s)
{
	const bool may_be_ahead = st->ahead != NULL || (i->backend->conns != NULL && r->op != MK_READ_COUNT);

	if (mk_in_order_answers(st, i, r) || (r->op == MK_READ_COUNT && mk_domain_counts_answer(st, i, r)))
		return true;
	return (may_be_ahead && mk_read_is_answered(st, i, r, s)) || mk_batched_read(st, i, r);
}

enum mk_store_status mk_get(struct mk_store *st, const struct mk_table *t,
	const struct mk_value *key, struct mk_row *row_out)
{
	MK_FIND_TABLE(i, t);
	enum mk_store_status s = mk_key_check(i, key);
	if (s == MK_STORE_OK)
		s = mk_append_wait_partitions(st, i, &key, 1);
	if (s != MK_STORE_OK)
		return s;
	struct mk_read read = { .op = MK_READ_GET, .table = t, .key = key };
	if (is_answered(st, i, &read, &s)) {
		if (s != MK_STORE_OK || read.rows.n == 0)
			return s != MK_STORE_OK ? s : MK_STORE_NOTFOUND;
		*row_out = read.rows.row[0];
		return s;
	}
	CALL(st, i, MK_OP_GET, owner_of(i, key), be->get(conn, t, key, st->arena, row_out));
}

static enum mk_store_status get_each(struct mk_backend_conn *conn, const struct mk_backend *be,
	const struct mk_table *t, const struct mk_value *const *keys, uint32_t n,
	struct mk_arena *a, struct mk_row *out)
{
	enum mk_store_status s = MK_STORE_OK;

	for (uint32_t x = 0; x < n && s == MK_STORE_OK; x++) {
		out[x] = (struct mk_row){ 0 };
		s = be->get(conn, t, keys[x], a, &out[x]);
		if (s == MK_STORE_NOTFOUND)
			s = MK_STORE_OK;
	}
	return s;
}

enum mk_store_status mk_backend_get_many(struct mk_backend_conn *conn, const struct mk_backend *be,
	const struct mk_table *t, const struct mk_value *const *keys, uint32_t n, struct mk_arena *a,
	struct mk_row *rows_out)
{
	return be->get_many != NULL ? be->get_many(conn, t, keys, n, a, rows_out)
		: get_each(conn, be, t, keys, n, a, rows_out);
}

enum mk_store_status mk_store_get_stored(struct mk_store *st, const struct mk_table_info *i,
	struct mk_store_backend *b, const struct mk_value *const *keys, uint32_t n, struct mk_row *rows_out)
{
	mk_usec began;
	struct mk_backend_conn *conn = mk_store_enter(st, b, &began);

	if (conn == NULL)
		return MK_STORE_RETRY;
	enum mk_store_status s = mk_backend_get_many(conn, b->be, i->table, keys, n, st->arena, rows_out);
	return leave(st, b, MK_OP_GET, began, s, is_failure(s) ? owner_of(i, keys[0]) : OWNER_NONE);
}

/* Appending changes no row that is there. So only the partitions of missing rows have to be written. */
static enum mk_store_status get_deferred(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_value *const *keys, uint32_t n, struct mk_row *rows)
{
	const struct mk_value **missing = mk_arena_alloc(st->arena, n * sizeof *missing);
	uint32_t m = 0;

	for (uint32_t x = 0; x < n; x++)
		if (rows[x].v == NULL)
			missing[m++] = keys[x];
	if (m == 0)
		return MK_STORE_OK;
	struct mk_row *found = mk_arena_alloc(st->arena, m * sizeof *found);
	enum mk_store_status s = mk_append_wait_partitions(st, i, missing, m);
	if (s == MK_STORE_OK)
		s = mk_store_get_stored(st, i, i->backend, missing, m, found);
	for (uint32_t x = 0; s == MK_STORE_OK && x < n; x++)
		if (rows[x].v == NULL)
			rows[x] = *found++;
	return s;
}

enum mk_store_status mk_get_many(struct mk_store *st, const struct mk_table *t,
	const struct mk_value *const *keys, uint32_t n, struct mk_row *rows_out)
{
	if (n == 0)
		return MK_STORE_OK;
	MK_FIND_TABLE(i, t);
	if (n > 1000)
		return mk_store_invalid(t, "too many keys at once");
	for (uint32_t x = 0; x < n; x++)
		if (mk_key_check(i, keys[x]) != MK_STORE_OK)
			return MK_STORE_INVALID;
	enum mk_store_status s = mk_store_get_stored(st, i, i->backend, keys, n, rows_out);
	return s == MK_STORE_OK && mk_append_defers(i) ? get_deferred(st, i, keys, n, rows_out) : s;
}

static enum mk_store_status rows_seen(struct mk_store *st, const struct mk_table_info *i,
	enum mk_store_status s, const struct mk_rows *rows)
{
	if (s == MK_STORE_OK)
		mk_rows_seen(i, rows);
	if (mk_scratch_is_checked())           /* one large page fails the check, too */
		mk_scratch_admits(st, i->table);
	return s;
}

enum mk_store_status mk_query(struct mk_store *st, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, struct mk_rows *rows_out)
{
	MK_FIND_TABLE(i, t);
	struct mk_range range;
	enum mk_store_status s = partition_check(i, partition);
	if (s == MK_STORE_OK)
		s = range_check(st, i, r, &range);
	if (s == MK_STORE_OK)
		s = mk_append_wait_partitions(st, i, &partition, 1);
	if (s != MK_STORE_OK)
		return s;
	if (range.limit == 0)
		range.limit = 100;
	struct mk_read read = { .op = MK_READ_QUERY, .table = t, .key = partition, .range = &range };
	if (is_answered(st, i, &read, &s)) {
		if (s == MK_STORE_OK)
			*rows_out = read.rows;
		return s;
	}
	if (!mk_scratch_admits(st, t))
		return MK_STORE_RETRY;
	CALL(st, i, MK_OP_QUERY, range_owner(i, partition, &range), rows_seen(st, i,
		be->query(conn, t, partition, &range, st->arena, rows_out), rows_out));
}

enum mk_store_status mk_count_rows(struct mk_store *st, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *count_out)
{
	MK_FIND_TABLE(i, t);
	struct mk_range range;
	enum mk_store_status s = partition_check(i, partition);
	if (s == MK_STORE_OK)
		s = count_range_check(st, i, r, &range);
	if (s == MK_STORE_OK)
		s = mk_append_wait_partitions(st, i, &partition, 1);
	if (s != MK_STORE_OK)
		return s;
	struct mk_read read = { .op = MK_READ_COUNT, .table = t, .key = partition, .range = &range };
	if (is_answered(st, i, &read, &s)) {
		if (s == MK_STORE_OK)
			*count_out = read.count;
		return s;
	}
	CALL(st, i, MK_OP_COUNT, range_owner(i, partition, &range),
		be->count(conn, t, partition, &range, count_out));
}

static enum mk_store_status delete_range(struct mk_store *st, const struct mk_table_info *i,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *count_out)
{
	CALL(st, i, MK_OP_ERASE, range_owner(i, partition, r),
		written(i, partition, i->parts, be->delete_range(conn, i->table, partition, r, count_out)));
}

enum mk_store_status mk_delete_range(struct mk_store *st, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *count_out)
{
	MK_FIND_TABLE(i, t);
	struct mk_range range;
	struct mk_turn turn = { 0 };
	uint64_t counted = 0, deleted = 0;
	bool counts = (i->backend->caps & MK_CAP_DELETE_COUNT) != 0;
	enum mk_store_status s = partition_check(i, partition);
	if (s == MK_STORE_OK)
		s = range_check(st, i, r, &range);
	if (s == MK_STORE_OK)
		s = mk_append_wait_table(st, i);
	if (s == MK_STORE_OK && !counts && count_out != NULL) {
		st->ahead = NULL;
		s = mk_count_rows(st, t, partition, &range, &counted);
	}
	/* Without the keys, copies in memory would have to read a whole domain again. */
	struct mk_rows doomed = { .more = true };
	if (s == MK_STORE_OK && *i->watched != 0 && i->parts == 1 && r != NULL)
		s = mk_query(st, t, partition, &range, &doomed);
	if (s != MK_STORE_OK)
		return s;
	if (!mk_turn_begin(&turn, i->backend, i, partition))
		return MK_STORE_RETRY;
	s = delete_range(st, i, partition, &range, &deleted);
	mk_turn_end(&turn);
	if (s == MK_STORE_OK && count_out != NULL)
		*count_out = counts ? deleted : counted;
	if (s == MK_STORE_OK && counts && deleted == 0)
		return s;
	return s == MK_STORE_OK && !doomed.more && (!counts || deleted == doomed.n)
		? mk_watch_rows(st, i, &doomed) : mk_watch_prefix(st, i, partition, i->parts, s);
}

enum mk_store_status mk_scan(struct mk_store *st, const struct mk_table *t,
	struct mk_str domain, const struct mk_value *after, uint32_t limit,
	struct mk_rows *rows_out)
{
	MK_FIND_TABLE(i, t);
	struct mk_value d = mk_text(domain);
	enum mk_store_status s = after != NULL ? mk_key_check(i, after) : MK_STORE_OK;

	if (s != MK_STORE_OK)
		return s;
	if (!mk_values_ok(t, &d, 0, 1))
		return mk_store_invalid(t, "the domain is not text");
	if (after != NULL && domain.n != 0 && !mk_values_equal(&d, after, 1))
		return mk_store_invalid(t, "a scan after a key of another domain");
	if ((s = mk_append_wait_table(st, i)) != MK_STORE_OK)
		return s;
	limit = limit == 0 ? 100 : limit > MK_LIMIT_MAX ? MK_LIMIT_MAX : limit;
	if (!mk_scratch_admits(st, t))
		return MK_STORE_RETRY;
	CALL(st, i, MK_OP_SCAN, OWNER_NONE,
		be->scan(conn, t, domain, after, limit, st->arena, rows_out));
}

/* Fills in the SORT columns of a key that no row of its partition follows. */
static enum mk_store_status partition_end(struct mk_store *st, const struct mk_table_info *i,
	struct mk_value *key)
{
	struct mk_range last = { .size = sizeof last, .limit = 1, .backward = true };
	struct mk_rows rows = { 0 };
	bool has_greatest = true;

	for (uint32_t c = i->parts; c < i->keys; c++) {
		uint16_t type = i->table->columns[c].type;
		has_greatest &= type == MK_INT;
		key[c] = type == MK_INT ? mk_int(INT64_MAX) : type == MK_TEXT ? mk_textz("") : mk_blob("", 0);
	}
	enum mk_store_status s = has_greatest ? MK_STORE_OK : mk_query(st, i->table, key, &last, &rows);
	if (s == MK_STORE_OK && rows.n != 0)
		memcpy(key, rows.row[0].v, i->keys * sizeof *key);
	return s;
}

enum mk_store_status mk_scan_after_partition(struct mk_store *st, const struct mk_table_info *i,
	struct mk_str domain, const struct mk_value *partition, uint32_t limit, struct mk_rows *rows_out)
{
	struct mk_value key[MK_COLUMNS_MAX];

	if (partition == NULL)
		return mk_scan(st, i->table, domain, NULL, limit, rows_out);
	memcpy(key, partition, i->parts * sizeof *key);
	enum mk_store_status s = partition_end(st, i, key);
	/* Rows may have been added to the partition meanwhile. */
	while (s == MK_STORE_OK && (s = mk_scan(st, i->table, domain, key, limit, rows_out)) == MK_STORE_OK &&
	       rows_out->n != 0 && mk_values_equal(rows_out->row[0].v, partition, i->parts))
		memcpy(key, rows_out->row[0].v, i->keys * sizeof *key);
	return s;
}

/* ---- retention ------------------------------------------------------------------- */

#define EXPIRE_PARTITIONS 200          /* looked at in a step                   */
#define EXPIRE_ROWS       500          /* deleted at a time                     */
#define EXPIRE_TIMES      40           /* ... and so often in a step            */

/* Of a backend without pieces: after is the last partition that is done with. */
static enum mk_store_status expire_walk(struct mk_store *st, const struct mk_table_info *i,
	struct mk_expiry *e)
{
	struct mk_value bound = mk_int(e->before);
	struct mk_range old = { .size = sizeof old, .before = &bound, .limit = EXPIRE_ROWS };
	struct mk_cursor c = { .table = i->table, .after = e->after, .first_of_partitions = true };
	struct mk_arena *callers = st->arena;
	const struct mk_value *after = e->after;
	int times = EXPIRE_TIMES, partitions = EXPIRE_PARTITIONS;
	bool more = false;

	MK_EACH_ROW(row, st, &c) {
		uint64_t n = EXPIRE_ROWS;
		bool is_wanted = e->wanted == NULL || e->wanted(e->arg, mk_value_str(&row->v[0]));
		for (; is_wanted && n == EXPIRE_ROWS && times > 0; times--) {
			enum mk_store_status s = mk_delete_range(st, i->table, row->v, &old, &n);
			if (s != MK_STORE_OK)
				return s;
			e->rows += n;
		}
		if (!is_wanted || n != EXPIRE_ROWS)    /* or else this one again */
			after = mk_values_copy(callers, row->v, i->parts);
		more = times == 0 || --partitions == 0;
		if (more)
			break;
	}
	if (c.status == MK_STORE_OK) {
		e->after = more ? after : NULL;
		e->more = more;
	}
	return c.status;
}

static enum mk_store_status expire(struct mk_store *st, const struct mk_table *t, struct mk_expiry *e)
{
	MK_FIND_TABLE(i, t);

	if (!(t->flags & MK_TABLE_TIME) || e->size < sizeof *e)
		return mk_store_invalid(t, "expiry of a table whose ids are no times");
	if (e->after != NULL && !mk_values_ok(t, e->after, 0, i->parts))
		return mk_store_invalid(t, "the partition does not fit the declaration");
	e->rows = 0;
	if (i->backend->be->expire == NULL)
		return expire_walk(st, i, e);
	enum mk_store_status s = mk_append_wait_table(st, i);
	if (s != MK_STORE_OK)
		return s;
	CALL(st, i, MK_OP_EXPIRE, OWNER_NONE, be->expire(conn, t, e, st->arena));
}

enum mk_store_status mk_expire(struct mk_store *st, const struct mk_table *t, struct mk_expiry *e)
{
	mk_reserve_begin();
	enum mk_store_status s = expire(st, t, e);
	mk_reserve_end();
	return s == MK_STORE_UNCERTAIN || (s == MK_STORE_OK && e->rows != 0)
		? mk_watch_prefix(st, mk_table_find(t), NULL, 0, s) : s;
}
