/*
 * cache/table.c - keeps whole tables current in the memory of each node (mk_table_cache_add)
 *
 * A write marks its key as stale on all nodes. The mark goes when a read that began after it has succeeded.
 * The key "" stands for everything. Worker 0 runs one job for each cache while it has marks.
 */
#include "cache/table.h"

#include <meerkat/backoff.h>

#include "base/cluster_ops.h"
#include "plugin/dispatch.h"
#include "store/scratch.h"
#include "store/store.h"
#include "base/ban.h"

#define STALE_MAX    10000             /* with more keys, a scan is cheaper     */
#define KEYS_PER_JOB 100
#define FIRST_MS     20
#define LONGEST_MS   2000

struct stale { struct mk_map_item item; struct mk_list node; uint64_t time; char key[]; };
struct user {
	struct mk_reg_cache reg;
	struct mk_list node;
	struct mk_table_cache *cache;
	struct mk_inst *inst;
};

static struct mk_table_cache *_Atomic all;
static _Thread_local char this_thread;

static bool is_lazy(const struct mk_table_cache *c) { return c->spec->flags & MK_TABLE_CACHE_LAZY; }

/* Enters a running instance; the core's caches need none. -MK_EAGAIN: one is starting; -MK_ENOENT. */
static int enter(struct mk_table_cache *c, struct mk_inst **out)
{
	int r = c->plugin == NULL ? 0 : -MK_ENOENT;

	*out = NULL;
	pthread_rwlock_rdlock(&c->lock);
	MK_LIST_EACH(n, &c->users) {
		struct mk_inst *i = MK_CONTAINER(n, struct user, node)->inst;

		if (i->state < MK_INST_RUNNING) {
			r = -MK_EAGAIN;
		} else if (mk_inst_enter(i)) {
			*out = i;
			r = 0;
			break;
		}
	}
	pthread_rwlock_unlock(&c->lock);
	return r;
}

static void leave(struct mk_inst *i)
{
	if (i != NULL)
		mk_inst_leave(i);
}

/* ---- stale keys --------------------------------------------------------------------------- */

static void mark(struct mk_table_cache *c, struct mk_str key)
{
	pthread_rwlock_wrlock(&c->lock);
	if (key.n == 0 || c->stale.count >= STALE_MAX)
		key = MK_STR("");
	struct stale *s = MK_MAP_GET(&c->stale, key, struct stale, item);
	if (s == NULL) {
		s = mk_alloc(sizeof *s + key.n + 1);
		mk_map_add(&c->stale, &s->item, (struct mk_str){ memcpy(s->key, key.p, key.n), key.n });
		(key.n == 0 ? mk_list_unshift : mk_list_push)(&c->stale_order, &s->node);
	}
	s->time = ++c->clock;
	mk_table_cache_unlock(c);
}

static void unmark(struct mk_table_cache *c, struct stale *s, uint64_t before)
{
	if (s == NULL || s->time > before)
		return;
	mk_map_remove(&c->stale, &s->item.node);
	mk_list_remove(&s->node);
	mk_free(s);
}

static int read_key(struct mk_table_cache *c, struct mk_inst *i, struct mk_store *st, struct mk_str key)
{
	struct mk_scratch scratch = { 0 };

	mk_scratch_begin(st, &scratch);
	pthread_mutex_lock(&c->reading);
	c->reader = &this_thread;
	char *text = mk_strndup(key.n != 0 ? key.p : "", key.n);
	const uint64_t began = ++c->clock;
	int r = c->spec->load != NULL ? c->spec->load(i, st, text) : mk_table_rows_load(c, st, key, began);

	pthread_rwlock_wrlock(&c->lock);
	if (r >= 0 && key.n != 0) {
		unmark(c, MK_MAP_GET(&c->stale, key, struct stale, item), began);
	} else if (r >= 0) {
		c->is_complete = true;
		MK_LIST_EACH(n, &c->stale_order)
			unmark(c, MK_CONTAINER(n, struct stale, node), began);
	}
	mk_table_cache_unlock(c);
	c->reader = NULL;
	pthread_mutex_unlock(&c->reading);
	mk_scratch_end(st, &scratch);
	mk_free(text);
	return r < 0 ? r : 0;
}

/* ---- in the background -------------------------------------------------------------------- */

struct reading { struct mk_job job; struct mk_table_cache *cache; int result; };

/* A copy, or NULL. The key moves to the end, so that one that always fails holds up no other. */
static char *next_stale(struct mk_table_cache *c)
{
	pthread_rwlock_wrlock(&c->lock);
	struct mk_list *n = mk_list_pop(&c->stale_order);
	char *key = n != NULL ? mk_strdup(MK_CONTAINER(n, struct stale, node)->key) : NULL;

	if (n != NULL)
		mk_list_push(&c->stale_order, n);
	pthread_rwlock_unlock(&c->lock);
	return key;
}

static void work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct reading *r = data;
	char *key;

	for (int k = 0; k < KEYS_PER_JOB && r->result == 0 && (key = next_stale(r->cache)) != NULL; k++) {
		r->result = read_key(r->cache, i, st, mk_strz(key));
		mk_free(key);
	}
}

static void start_job(struct mk_wtimer *t);

static void on_scheduled(struct mk_msg *m) { start_job(&MK_CONTAINER(m, struct mk_table_cache, msg)->timer); }

static void schedule(struct mk_table_cache *c)
{
	if (mk_worker_count == 0 || atomic_exchange(&c->is_scheduled, true))
		return;
	c->msg.fn = on_scheduled;
	mk_worker_post(mk_worker(0), &c->msg);
}

/* Returns how many came before it. */
static unsigned note_failure(struct mk_table_cache *c, const struct mk_inst *i)
{
	if (c->failures == 0)
		mk_log(i, MK_WARN, "a copy in memory can't be read from storage", "cache=%s", c->spec->name);
	return c->failures++;
}

static void done(struct mk_inst *i, void *data)
{
	struct reading *r = data;
	struct mk_table_cache *c = r->cache;

	if (r->result < 0) {
		mk_wtimer_start(&c->timer, mk_backoff(FIRST_MS, LONGEST_MS, note_failure(c, i)), start_job);
	} else {
		if (c->failures != 0)
			mk_log(i, MK_NOTICE, "a copy in memory is read from storage again", "cache=%s",
				c->spec->name);
		c->failures = 0;
		pthread_rwlock_rdlock(&c->lock);
		const bool has_more = c->stale.count != 0;
		c->is_scheduled = has_more;
		pthread_rwlock_unlock(&c->lock);
		if (has_more)
			start_job(&c->timer);
	}
	mk_free(r);
}

static void core_work(struct mk_job *j, void *st) { work(NULL, st, j); }
static void core_done(struct mk_job *j) { done(NULL, j); }

static void start_job(struct mk_wtimer *t)
{
	struct mk_table_cache *c = MK_CONTAINER(t, struct mk_table_cache, timer);
	struct mk_inst *i;
	int entered = enter(c, &i);

	if (entered == -MK_EAGAIN) {
		mk_wtimer_start(t, FIRST_MS, start_job);
	} else if (entered < 0) {
		c->is_scheduled = false;
		/* An instance that has come since could not schedule it. */
		if (enter(c, &i) != -MK_ENOENT)
			schedule(c);
	} else {
		struct reading *r = mk_alloc(sizeof *r);

		*r = (struct reading){ .job = { .run = core_work, .done = core_done }, .cache = c };
		if (i != NULL)
			mk_job(i, work, done, r);
		else
			mk_pool_submit(mk_store_pool(c->spec->tables), &r->job);
	}
	leave(i);
}

/* ---- invalidation ------------------------------------------------------------------------- */

int mk_table_cache_refresh(struct mk_table_cache *c, struct mk_store *st, struct mk_str key)
{
	struct mk_inst *i;
	int r = 0;

	if (c == NULL)
		return 0;
	mark(c, key);
	/* A load function may write to its own table. */
	if (st != NULL && c->reader != &this_thread && enter(c, &i) == 0) {
		r = read_key(c, i, st, key);
		leave(i);
		if (r == 0)
			return 0;
	}
	schedule(c);
	return r;
}

struct notice { struct mk_inst *inst; struct mk_cluster_msg msg; };

static bool tell_peer(void *arg, int node)
{
	struct notice *n = arg;

	n->msg.node = node;
	mk_cluster_tell(n->inst, &n->msg);
	return true;
}

/* The message is that of mk_cluster_forget, so older nodes understand it. False: the plugin does not run. */
static bool tell_peers(struct mk_table_cache *c, const struct mk_written *w, struct mk_str key)
{
	struct notice notice = { NULL, { .size = sizeof notice.msg, .name = c->spec->name, .bytes = key } };

	pthread_rwlock_rdlock(&c->lock);
	MK_LIST_EACH(n, &c->users) {
		struct mk_inst *i = MK_CONTAINER(n, struct user, node)->inst;

		if (i->state != MK_INST_STOPPED && (notice.inst == NULL || mk_written_concerns(w, i)))
			notice.inst = i;
	}
	const bool is_used = c->plugin == NULL || notice.inst != NULL;
	if (is_used && mk_worker_count != 0)
		mk_cluster_each(tell_peer, &notice);
	pthread_rwlock_unlock(&c->lock);
	return is_used;
}

bool mk_table_caches_written(const struct mk_written *w)
{
	struct mk_buf text = { 0 };
	bool ok = true;

	for (struct mk_table_cache *c = all; c != NULL; c = c->next) {
		if (!mk_cache_tables_match(&c->tables, w, NULL))
			continue;
		const uint32_t n = w->columns < c->tables.key_columns ? w->columns : c->tables.key_columns;
		const struct mk_str key = mk_cache_key(&text, w->key, n, w->table->flags & MK_TABLE_OWNED);

		if (tell_peers(c, w, key))
			ok &= mk_table_cache_refresh(c, is_lazy(c) ? NULL : w->st, key) == 0;
	}
	mk_buf_free(&text);
	return ok;
}

static void on_message(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	const bool is_text = m->bytes.n != 0 && memchr(m->bytes.p, 0, m->bytes.n) == NULL;

	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	for (struct mk_table_cache *c = all; c != NULL; c = c->next)
		if (c->plugin == (i != NULL ? i->module->plugin : NULL) && mk_streq(c->spec->name, m->name))
			mk_table_cache_refresh(c, NULL, is_text ? m->bytes : MK_STR_NONE);
}

void mk_table_caches_missed(bool with_lazy)
{
	for (struct mk_table_cache *c = all; c != NULL; c = c->next)
		if (c->plugin != NULL && (with_lazy || !is_lazy(c)) && (c->is_complete || c->is_scheduled))
			mk_table_cache_refresh(c, NULL, MK_STR_NONE);
}

bool mk_table_caches_are_reading(void)
{
	for (struct mk_table_cache *c = all; c != NULL; c = c->next)
		if (!is_lazy(c) && c->is_scheduled && c->failures == 0)
			return true;
	return false;
}

/* ---- looking up --------------------------------------------------------------------------- */

static __attribute__((noinline)) int get(struct mk_table_cache *c, struct mk_str key, mk_cached_row_fn *fn,
	void *arg)
{
	struct mk_value v[2];

	if (!c->is_complete && !c->is_scheduled && c->reader == NULL)
		mk_table_cache_refresh(c, NULL, MK_STR_NONE);
	pthread_rwlock_rdlock(&c->lock);
	int r = mk_table_rows_each(c, key, fn, arg);
	if (!c->is_complete || (c->stale.count != 0 && (mk_table_rows_split(c, key, v) == 0 ||
	    mk_map_get(&c->stale, key) != NULL || mk_map_get(&c->stale, mk_value_str(v)) != NULL ||
	    mk_map_get(&c->stale, MK_STR("")) != NULL)))
		r = -MK_EAGAIN;
	pthread_rwlock_unlock(&c->lock);
	return r;
}

int mk_table_cache_get(struct mk_table_cache *c, struct mk_str key, mk_cached_row_fn *fn, void *arg)
{
	return c == NULL ? -MK_EAGAIN : c->is_blank ? 0 : get(c, key, fn, arg);
}

/* ---- beginning and end -------------------------------------------------------------------- */

/* Under the lock, while no instance runs. */
static void reset(struct mk_table_cache *c)
{
	c->is_complete = false;
	mk_table_rows_clear(c);
	MK_LIST_EACH(n, &c->stale_order)
		unmark(c, MK_CONTAINER(n, struct stale, node), UINT64_MAX);
}

static void user_fini(struct mk_reg_cache *reg)
{
	struct user *u = MK_CONTAINER(reg, struct user, reg);

	pthread_rwlock_wrlock(&u->cache->lock);
	mk_list_remove(&u->node);
	if (mk_list_empty(&u->cache->users))
		reset(u->cache);
	mk_table_cache_unlock(u->cache);
}

/* Returns whether i is the only instance. */
static bool add_user(struct mk_table_cache *c, struct mk_inst *i)
{
	struct user *u = mk_alloc(sizeof *u);
	struct mk_inst *other;
	const bool is_first = enter(c, &other) < 0;

	leave(other);
	*u = (struct user){ .reg.fini = user_fini, .cache = c, .inst = i };
	mk_list_push(&i->caches, &u->reg.node);
	pthread_rwlock_wrlock(&c->lock);
	if (is_first)
		reset(c);
	mk_list_push(&c->users, &u->node);
	mk_table_cache_unlock(c);
	return is_first;
}

/* Whether n columns are the table's partition, or its whole key. */
static bool is_key(const struct mk_table *t, uint32_t n)
{
	const uint32_t of_key = MK_COL_PARTITION | MK_COL_SORT;

	return (n == 1 || n == 2) && (t->columns[n - 1].flags & of_key & ~(uint32_t)t->columns[n].flags) != 0;
}

static const char *find_or_make(const struct mk_inst *i, const struct mk_table_cache_spec *s,
	struct mk_table_cache **out)
{
	struct mk_cache_tables tables = { 0 };
	struct mk_table_cache *c = all;
	const char *fault;

	while (c != NULL && c->spec != s)
		c = c->next;
	if (c == NULL) {
		if (s->size < sizeof *s || s->name == NULL || s->flags >= 2 * MK_TABLE_CACHE_KEYS_ONLY)
			return "size and name are required, and all flags must be known";
		fault = mk_cache_tables_init(&tables, i, s->name, s->tables, s->key_columns, true);
		if (fault != NULL)
			return fault;
		if (s->load == NULL && (tables.n != 1 || !is_key(s->tables[0], s->key_columns)))
			return "without load, 1 or 2 key_columns must be the partition or key of one table";
		c = mk_alloc(sizeof *c);
		*c = (struct mk_table_cache){ .next = all, .spec = s, .tables = tables,
			.plugin = i != NULL ? i->module->plugin : NULL };
		pthread_mutex_init(&c->reading, NULL);
		pthread_rwlock_init(&c->lock, NULL);
		mk_list_init(&c->users);
		mk_list_init(&c->stale_order);
		all = c;
	}
	/* Other instances are reading *out. */
	if (*out != c)
		*out = c;
	return NULL;
}

int mk_table_cache_add(struct mk_inst *i, const struct mk_table_cache_spec *spec, struct mk_table_cache **out)
{
	if (i != NULL && !mk_inst_may_register(i))
		return -MK_EINVAL;
	const char *fault = find_or_make(i, spec, out);
	int r = fault != NULL ? MK_REGISTRATION_INVALID(i, fault)
		: mk_cluster_handle(i, spec->name, 0, on_message);

	if (r < 0 || i == NULL || !add_user(*out, i) || is_lazy(*out))
		return r;
	struct mk_store *st = mk_store_new();
	r = read_key(*out, i, st, MK_STR_NONE);
	mk_store_free(&st);
	if (r < 0)
		note_failure(*out, i);
	/* An instance gets no messages until it runs. */
	if (r < 0 || mk_cluster != NULL)
		mk_table_cache_refresh(*out, NULL, MK_STR_NONE);
	return spec->flags & MK_TABLE_CACHE_REQUIRED ? r : 0;
}

int mk_table_cache_load(const struct mk_table_cache_spec *spec, struct mk_table_cache **c,
	struct mk_store *st)
{
	int r = *c == NULL ? mk_table_cache_add(NULL, spec, c) : 0;

	return r < 0 ? r : mk_table_cache_refresh(*c, st, MK_STR_NONE);
}
