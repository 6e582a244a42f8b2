/*
 * cache/cache.c - the caches of plugins (meerkat/cache.h)
 *
 * A cache has one part for each worker, or a single part behind a lock. A ticket is the sum of two
 * counters that only grow: one for the whole cache, and one of STRIPES that the key's hash selects.
 *
 * MK_CACHE_AT_HOME: a change is told to the address's home node and to its default owner, which is the home
 * while the address is open nowhere. So the default owner may keep an entry until the set of nodes changes.
 * Another node is told only while it is the home, so its entry is valid only as long as a session that was
 * open when the entry was put. With MK_CACHE_DURING_LOGIN, an entry that is put before the first session is
 * valid until this node gives the account up.
 */
#include "cache/cache.h"

#include <pthread.h>

#include <meerkat/cache.h>
#include "base/map.h"
#include "base/memory.h"
#include "base/metric.h"
#include "cache/writes.h"
#include "loop/worker.h"
#include "plugin/dispatch.h"
#include "route/nodes.h"
#include "session/session.h"
#include "session/walk.h"
#include "store/store.h"
#include "base/ban.h"

#define STRIPES 1024
#define NEVER   INT64_MAX
#define NO_BASIS INT64_MIN
#define KEPT_BYTES (256 << 10)         /* of a part, however short memory is    */
#define SHRINK_ENTRIES 2048            /* evicted from a part at once           */

struct entry {
	struct mk_map_node by_key;
	struct mk_list by_use;
	void *value;
	mk_usec expires;
	int64_t basis;                 /* see basis_for                         */
	size_t bytes, key_n;
	char key[];
};
struct part {
	struct mk_map by_key;
	struct mk_list by_use;         /* least recently used first             */
	size_t bytes;
	char apart[64];                /* no cache line is shared between workers */
};

enum { HITS, MISSES, EVICTIONS, BYTES, ENTRIES, METRICS };
static const struct mk_metric metrics[METRICS] = {
	[HITS] = { 0, MK_COUNTER, "meerkat_cache_hits_total", "Lookups that found an entry." },
	[MISSES] = { 0, MK_COUNTER, "meerkat_cache_misses_total", "Lookups that found no entry." },
	[EVICTIONS] = { 0, MK_COUNTER, "meerkat_cache_evictions_total",
		"Entries that were removed before they expired, because the cache was full." },
	[BYTES] = { 0, MK_GAUGE, "meerkat_cache_bytes", "Estimated memory of the entries of a cache." },
	[ENTRIES] = { 0, MK_GAUGE, "meerkat_cache_entries", "Entries in a cache." },
};

struct cache {
	struct mk_reg_cache reg;
	struct mk_list node;           /* in all_caches                         */
	struct mk_inst *inst;
	struct mk_cache_spec spec;
	struct mk_cache_tables tables;
	uint32_t metric[METRICS];
	unsigned parts;
	_Atomic size_t max_bytes, max_entries;
	_Atomic uint64_t all_forgotten, forgotten[STRIPES];
	pthread_mutex_t lock;          /* MK_CACHE_SHARED: for the part         */
	struct part part[];
};

static pthread_rwlock_t all_caches_lock = PTHREAD_RWLOCK_INITIALIZER;
static struct mk_list all_caches = { &all_caches, &all_caches };

static void cache_fini(struct mk_reg_cache *reg);

/* NULL if this element of an instance's list is a table cache. */
static struct cache *cache_at(struct mk_list *n)
{
	struct mk_reg_cache *reg = MK_CONTAINER(n, struct mk_reg_cache, node);

	return reg->fini == cache_fini ? MK_CONTAINER(reg, struct cache, reg) : NULL;
}

static struct cache *cache_of(const struct mk_inst *i, const char *name)
{
	MK_LIST_EACH(n, &i->caches) {
		struct cache *c = cache_at(n);

		if (c != NULL && (c->spec.name == name || mk_streq(c->spec.name, name)))
			return c;
	}
	mk_assert_failed("the plugin has added a cache of that name", __FILE__, __LINE__);
}

static bool is_shared(const struct cache *c) { return c->spec.flags & MK_CACHE_SHARED; }

static struct part *part_enter(struct cache *c)
{
	if (is_shared(c)) {
		pthread_mutex_lock(&c->lock);
		return &c->part[0];
	}
	mk_assert(mk_self != NULL && mk_self->index < c->parts);
	return &c->part[mk_self->index];
}

static void part_leave(struct cache *c)
{
	if (is_shared(c))
		pthread_mutex_unlock(&c->lock);
}

/* ---- entries ---------------------------------------------------------------------- */

static bool key_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	const struct entry *e = MK_CONTAINER(n, struct entry, by_key);

	return mk_str_eq((struct mk_str){ e->key, e->key_n }, (struct mk_str){ key, key_n });
}

static struct entry *entry_find(const struct part *p, uint64_t hash, struct mk_str key)
{
	struct mk_map_node *n = mk_map_find(&p->by_key, hash, key.p, key.n);

	return n != NULL ? MK_CONTAINER(n, struct entry, by_key) : NULL;
}

/* e may be NULL. */
static void entry_remove(struct cache *c, struct part *p, struct entry *e)
{
	if (e == NULL)
		return;
	mk_map_remove(&p->by_key, &e->by_key);
	mk_list_remove(&e->by_use);
	p->bytes -= e->bytes;
	mk_memory_count(MK_MEMORY_CACHES, -(int64_t)e->bytes);
	mk_metric_bump(c->metric[BYTES], -(int64_t)e->bytes);
	mk_metric_bump(c->metric[ENTRIES], -1);
	if (e->value != NULL && c->spec.free != NULL)
		c->spec.free(e->value);
	mk_free(e);
}

static void part_clear(struct cache *c, struct part *p)
{
	MK_LIST_EACH(n, &p->by_use)
		entry_remove(c, p, MK_CONTAINER(n, struct entry, by_use));
	mk_map_fini(&p->by_key);
}

/* Also removes the expired entries at the old end, so that a cache that is little used shrinks. */
static void make_room(struct cache *c, struct part *p, size_t bytes, mk_usec now)
{
	size_t max_bytes = c->max_bytes, max_entries = c->max_entries;

	if (p->bytes > KEPT_BYTES && p->bytes < max_bytes && mk_memory_caches_must_shrink())
		max_bytes = p->bytes;
	MK_LIST_EACH(n, &p->by_use) {
		struct entry *e = MK_CONTAINER(n, struct entry, by_use);
		bool has_expired = e->expires <= now, has_room = p->bytes + bytes <= max_bytes &&
			(max_entries == 0 || p->by_key.count < max_entries);

		if (has_room && (!has_expired || (c->spec.flags & MK_CACHE_KEEP_STALE)))
			return;
		mk_metric_bump(c->metric[EVICTIONS], !has_expired);
		entry_remove(c, p, e);
	}
}

/* Each cache loses a quarter, so the largest gives most. */
static void shrink(struct cache *c)
{
	struct part *p = part_enter(c);
	size_t goal = p->bytes / 4 * 3;
	int evicted = 0;

	MK_LIST_EACH(n, &p->by_use) {
		if (p->bytes <= goal || p->bytes <= KEPT_BYTES || evicted == SHRINK_ENTRIES)
			break;
		entry_remove(c, p, MK_CONTAINER(n, struct entry, by_use));
		evicted++;
	}
	part_leave(c);
	mk_metric_bump(c->metric[EVICTIONS], evicted);
}

void mk_caches_shrink(void)
{
	if (!mk_memory_caches_must_shrink())
		return;
	pthread_rwlock_rdlock(&all_caches_lock);
	MK_LIST_EACH(n, &all_caches) {
		struct cache *c = MK_CONTAINER(n, struct cache, node);

		if (!is_shared(c) || mk_self->index == 0)
			shrink(c);
	}
	pthread_rwlock_unlock(&all_caches_lock);
}

/* ---- MK_CACHE_AT_HOME -------------------------------------------------------------- */

static bool is_at_home(const struct cache *c)
{
	return mk_cluster != NULL && (c->spec.flags & MK_CACHE_AT_HOME);
}

static bool has_session(struct mk_str key, int64_t since_ms)
{
	struct mk_jid *bare = NULL;
	const struct mk_entity *e = mk_jid_parse(key, &bare) == 0 ? mk_entity_find(bare) : NULL;
	const struct mk_session *s = e != NULL ? e->sessions : NULL;

	mk_jid_unref(&bare);
	while (s != NULL && s->since_ms != since_ms)
		s = s->next;
	return s != NULL;
}

/* What an entry would depend on. Positive: the session with this since_ms. Negative: this tenure, negated
 * (mk_homes_tenure). 0: nothing. NO_BASIS: this node would miss changes of the key. */
static int64_t basis_for(const struct cache *c, struct mk_str key)
{
	struct mk_jid *bare = NULL;
	int64_t basis = NO_BASIS, tenure;

	if (mk_jid_parse(key, &bare) == 0 && mk_cluster_home(bare) == MK_CLUSTER_HERE) {
		const struct mk_entity *e = mk_entity_find(bare);

		if (e != NULL && e->sessions != NULL)
			basis = e->sessions->since_ms;
		else if (!mk_cluster_is_open(bare))
			basis = 0;
		else if ((c->spec.flags & MK_CACHE_DURING_LOGIN) &&
		         (tenure = mk_cluster->node_tenure_of(bare)) != 0)
			basis = -tenure;
	}
	mk_jid_unref(&bare);
	return basis;
}

/* Other accounts end a tenure's number too, so the entry changes over to a session if there is one. But
 * mk_cache_get_stale would find it after that session. */
static bool has_tenure(const struct cache *c, struct entry *e, struct mk_str key)
{
	struct mk_jid *bare = NULL;
	const bool has = mk_jid_parse(key, &bare) == 0 && mk_cluster->node_tenure_of(bare) == -e->basis;
	const struct mk_entity *entity = has ? mk_entity_find(bare) : NULL;

	if (entity != NULL && entity->sessions != NULL && !(c->spec.flags & MK_CACHE_KEEP_STALE))
		e->basis = entity->sessions->since_ms;
	mk_jid_unref(&bare);
	return has;
}

struct notice { struct mk_inst *inst; struct mk_cluster_msg msg; bool is_for_all; int home, successor; };

/* The successor of a home that is not the default owner is the default owner. */
static bool tell_peer(void *arg, int node)
{
	struct notice *n = arg;

	n->msg.node = node;
	if (n->is_for_all || (node != n->home && node == n->successor))
		mk_cluster_tell(n->inst, &n->msg);
	return true;
}

static void tell_peers(const struct cache *c, struct mk_str key)
{
	struct notice n = { c->inst, { .size = sizeof n.msg, .name = c->spec.name, .bytes = key }, true,
		MK_CLUSTER_HERE, MK_CLUSTER_NONE };
	struct mk_jid *bare = NULL;

	if (key.n != 0 && (is_at_home(c) || c->spec.message != NULL))
		mk_jid_parse(key, &bare);
	if (bare != NULL && c->spec.message != NULL)
		n.msg = (struct mk_cluster_msg){ .size = sizeof n.msg, .version = 1, .name = c->spec.message,
			.about = bare };
	/* Other threads, such as that of write-behind, can't look up a home. */
	if (bare != NULL && is_at_home(c) && (mk_self != NULL || mk_in_job()))
		n = (struct notice){ n.inst, n.msg, false, mk_cluster_home(bare), mk_cluster_heir(bare) };
	mk_cluster_each(tell_peer, &n);
	n.msg.node = MK_CLUSTER_HOME;
	n.msg.about = bare;
	if (n.home != MK_CLUSTER_HERE)
		mk_cluster_tell(c->inst, &n.msg);
	mk_jid_unref(&bare);
}

/* ---- reading and writing ---------------------------------------------------------- */

static bool get(struct cache *c, struct mk_str key, bool takes_stale, void **value_out)
{
	uint64_t hash = mk_hash_str(key);
	struct part *p = part_enter(c);
	struct entry *e = entry_find(p, hash, key);
	bool is_hit = e != NULL && (takes_stale || e->expires == NEVER || e->expires > mk_now_usec());

	if (is_hit && e->basis != 0)
		is_hit = e->basis < 0 ? has_tenure(c, e, key) : takes_stale || has_session(key, e->basis);
	if (is_hit) {
		mk_list_remove(&e->by_use);
		mk_list_push(&p->by_use, &e->by_use);
		*value_out = e->value != NULL && c->spec.copy != NULL ? c->spec.copy(e->value) : e->value;
	}
	part_leave(c);
	mk_metric_bump(c->metric[is_hit ? HITS : MISSES], 1);
	return is_hit;
}

bool mk_cache_get(const struct mk_inst *i, const char *name, struct mk_str key, void **value_out)
{
	return get(cache_of(i, name), key, false, value_out);
}

bool mk_cache_get_stale(const struct mk_inst *i, const char *name, struct mk_str key, void **value_out)
{
	return get(cache_of(i, name), key, true, value_out);
}

static uint64_t ticket_of(const struct cache *c, uint64_t hash)
{
	return c->all_forgotten + c->forgotten[hash % STRIPES];
}

uint64_t mk_cache_ticket(const struct mk_inst *i, const char *name, struct mk_str key)
{
	return ticket_of(cache_of(i, name), mk_hash_str(key));
}

bool mk_cache_put_for(struct mk_inst *i, const char *name, struct mk_str key, void *value,
	size_t bytes, uint64_t ticket, int64_t age_ms)
{
	struct cache *c = cache_of(i, name);
	uint64_t hash = mk_hash_str(key);
	mk_usec now = mk_now_usec();
	struct part *p = part_enter(c);
	size_t max_bytes = c->max_bytes, total = sizeof(struct entry) + key.n + bytes;
	int64_t basis = is_at_home(c) ? basis_for(c, key) : 0;
	struct entry *e;

	if (ticket != ticket_of(c, hash) || basis == NO_BASIS) {
		part_leave(c);
		return false;
	}
	/* The older value goes even if the newer one does not fit. */
	entry_remove(c, p, entry_find(p, hash, key));
	if (bytes > max_bytes || total > max_bytes) {
		part_leave(c);
		return false;
	}
	make_room(c, p, total, now);
	if (c->spec.max_age_ms != 0 && age_ms > c->spec.max_age_ms)
		age_ms = c->spec.max_age_ms;
	e = mk_alloc(sizeof *e + key.n);
	e->value = value;
	e->expires = age_ms <= 0 ? now : age_ms < (NEVER - now) / 1000 ? now + 1000 * age_ms : NEVER;
	e->basis = basis;
	e->bytes = total;
	e->key_n = key.n;
	if (key.n != 0)
		memcpy(e->key, key.p, key.n);
	mk_map_insert(&p->by_key, &e->by_key, hash);
	mk_list_push(&p->by_use, &e->by_use);
	p->bytes += total;
	part_leave(c);
	mk_memory_count(MK_MEMORY_CACHES, (int64_t)total);
	mk_metric_bump(c->metric[BYTES], (int64_t)total);
	mk_metric_bump(c->metric[ENTRIES], 1);
	return true;
}

bool mk_cache_put(struct mk_inst *i, const char *name, struct mk_str key, void *value,
	size_t bytes, uint64_t ticket)
{
	return mk_cache_put_for(i, name, key, value, bytes, ticket, NEVER);
}

void mk_cache_resize(struct mk_inst *i, const char *name, size_t max_bytes, size_t max_entries)
{
	struct cache *c = cache_of(i, name);

	c->max_bytes = max_bytes;
	c->max_entries = max_entries;
}

/* ---- invalidation ------------------------------------------------------------------- */

/* The ticket changes first. So a put either fails, or comes before the removal below. */
static void invalidate(struct cache *c, struct mk_str key)
{
	uint64_t hash = mk_hash_str(key);
	struct part *p;

	atomic_fetch_add(key.n == 0 ? &c->all_forgotten : &c->forgotten[hash % STRIPES], 1);
	if (!is_shared(c) && mk_self == NULL)
		return;                /* a job: the workers get the message    */
	p = part_enter(c);
	if (key.n == 0)
		part_clear(c, p);
	else
		entry_remove(c, p, entry_find(p, hash, key));
	part_leave(c);
}

static struct mk_str affected(const struct cache *c, struct mk_str key)
{
	return c->spec.flags & MK_CACHE_FORGET_ALL ? MK_STR_NONE : key;
}

void mk_cache_remove(struct mk_inst *i, const char *name, struct mk_str key)
{
	struct cache *c = cache_of(i, name);

	mk_assert(is_shared(c) || mk_self != NULL);
	invalidate(c, key);
}

/* Default owners have changed. On each worker. */
static void on_node(struct mk_inst *i, enum mk_cluster_event what, int)
{
	MK_LIST_EACH(n, &i->caches) {
		struct cache *c = cache_at(n);

		if (what == MK_CLUSTER_MOVED && c != NULL && is_at_home(c))
			invalidate(c, MK_STR_NONE);
	}
}

static bool forget_entity(struct mk_entity *e, void *cache)
{
	const struct cache *c = cache;

	c->spec.entity_forgotten(c->inst, e, false);
	return true;
}

static struct mk_worker *worker_of_key(struct mk_str key)
{
	struct mk_jid *bare = NULL;
	struct mk_worker *w = key.n != 0 && mk_worker_count != 0 && mk_jid_parse(key, &bare) == 0
		? mk_home_of(bare) : NULL;

	mk_jid_unref(&bare);
	return w;
}

static mk_nodes_where_fn *where_to_forget(const struct mk_cache_spec *s)
{
	return (s->flags & MK_CACHE_HOME_WORKER) || ((s->flags & MK_CACHE_AT_HOME) && s->forgotten == NULL)
		? worker_of_key : NULL;
}

/* On each node that is told, on the workers that where_to_forget chooses. */
static void on_forget(struct mk_inst *i, const char *name, struct mk_str key)
{
	struct cache *c = cache_of(i, name);
	struct mk_jid *bare = NULL;
	struct mk_entity *e;

	key = affected(c, key);
	if (key.n != 0 && (c->tables.n != 0 || c->spec.entity_forgotten != NULL))
		mk_jid_parse(key, &bare);
	/* Only the home worker has the entry. Another one would spoil the ticket of the next read. */
	if (bare == NULL || !(c->spec.flags & MK_CACHE_AT_HOME) || mk_home_of(bare) == mk_self) {
		mk_login_reads_forget(bare);
		invalidate(c, key);
	}
	if (c->spec.forgotten != NULL)
		c->spec.forgotten(i, key);
	if (c->spec.entity_forgotten != NULL && key.n == 0)
		mk_entities_walk(i, forget_entity, NULL, c);
	else if (c->spec.entity_forgotten != NULL && bare != NULL && (e = mk_entity_find(bare)) != NULL)
		c->spec.entity_forgotten(i, e, true);
	mk_jid_unref(&bare);
}

/* mk_cache_spec.message */
static void on_message(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	MK_LIST_EACH(n, &i->caches)
		if (m->about != NULL && cache_at(n) != NULL && mk_streq(cache_at(n)->spec.message, m->name))
			on_forget(i, cache_at(n)->spec.name, mk_jid_bare(m->about));
}

static void forget(struct cache *c, struct mk_str key)
{
	invalidate(c, affected(c, key));
	mk_nodes_drop_here(c->inst, c->spec.name, on_forget, where_to_forget(&c->spec), key);
	if (mk_cluster != NULL)
		tell_peers(c, key);
}

void mk_cache_forget(struct mk_inst *i, const char *name, struct mk_str key)
{
	forget(cache_of(i, name), key);
}

void mk_caches_written(const struct mk_written *w)
{
	struct mk_buf key = { 0 };

	pthread_rwlock_rdlock(&all_caches_lock);
	MK_LIST_EACH(n, &all_caches) {
		struct cache *c = MK_CONTAINER(n, struct cache, node);
		const bool has_owner = c->tables.key_columns != 0 && w->columns >= 2;

		if (c->inst->state == MK_INST_STOPPED || (has_owner && mk_value_str(&w->key[1]).n == 0) ||
		    (w->is_append && (c->spec.flags & MK_CACHE_IGNORE_APPENDS)))
			continue;
		if (mk_cache_tables_match(&c->tables, w, has_owner ? c->inst : NULL))
			forget(c, mk_cache_key(&key, w->key, has_owner ? 2 : 0, true));
	}
	pthread_rwlock_unlock(&all_caches_lock);
	mk_buf_free(&key);
}

/* ---- beginning and end -------------------------------------------------------------- */

static void cache_fini(struct mk_reg_cache *reg)
{
	struct cache *c = MK_CONTAINER(reg, struct cache, reg);

	pthread_rwlock_wrlock(&all_caches_lock);
	mk_list_remove(&c->node);
	pthread_rwlock_unlock(&all_caches_lock);
	for (unsigned k = 0; k < c->parts; k++)
		part_clear(c, &c->part[k]);
	pthread_mutex_destroy(&c->lock);
}

static void add_metrics(struct cache *c, const struct mk_inst *i)
{
	struct mk_buf labels = { 0 };

	mk_metric_label(&labels, "plugin", mk_strz(mk_inst_plugin(i)));
	mk_metric_label(&labels, "cache", mk_strz(c->spec.name));
	mk_metric_label(&labels, "type", mk_strz(mk_inst_type(i)));
	for (int k = 0; k < METRICS; k++)
		c->metric[k] = mk_metric_id(metrics[k].name, metrics[k].help, metrics[k].kind,
			mk_buf_z(&labels));
	mk_buf_free(&labels);
}

int mk_cache_add(struct mk_inst *i, const struct mk_cache_spec *spec)
{
	struct mk_cache_spec s = { 0 };
	struct mk_cache_tables tables = { 0 };
	const char *fault;
	struct cache *c;
	unsigned parts;
	int r;

	memcpy(&s, spec, spec->size < sizeof s ? spec->size : sizeof s);
	if (s.name == NULL || (s.max_bytes == 0 && s.entity_forgotten == NULL))
		return MK_REGISTRATION_INVALID(i, "size, name and max_bytes are required");
	if (s.max_age_ms < 0)
		return MK_REGISTRATION_INVALID(i, "max_age_ms must not be negative");
	if (s.flags >= 2 * MK_CACHE_HOME_WORKER)
		return MK_REGISTRATION_INVALID(i, "this server does not know one of the flags");
	if ((s.flags & MK_CACHE_AT_HOME) && (s.flags & (MK_CACHE_SHARED | MK_CACHE_FORGET_ALL)))
		return MK_REGISTRATION_INVALID(i,
			"MK_CACHE_AT_HOME excludes MK_CACHE_SHARED and MK_CACHE_FORGET_ALL");
	if ((s.flags & MK_CACHE_HOME_WORKER) && (s.flags & (MK_CACHE_SHARED | MK_CACHE_FORGET_ALL)))
		return MK_REGISTRATION_INVALID(i,
			"MK_CACHE_HOME_WORKER excludes MK_CACHE_SHARED and MK_CACHE_FORGET_ALL");
	if ((s.flags & MK_CACHE_SHARED) && s.free != NULL && s.copy == NULL)
		return MK_REGISTRATION_INVALID(i, "a shared cache with free also needs copy");
	fault = mk_cache_tables_init(&tables, i, s.name, s.tables, s.flags & MK_CACHE_FORGET_ALL ? 0 : 2,
		!(s.flags & MK_CACHE_IGNORE_APPENDS));
	if (fault != NULL)
		return MK_REGISTRATION_INVALID(i, fault);
	r = mk_nodes_cache(i, s.name, on_forget, where_to_forget(&s), tables.n != 0);
	if (r == 0 && s.message != NULL)
		r = mk_cluster_handle(i, s.message, 1, on_message);
	if (r == 0 && (s.flags & MK_CACHE_AT_HOME))
		r = mk_cluster_watch(i, on_node);
	if (r < 0)
		return r;
	parts = s.flags & MK_CACHE_SHARED ? 1 : mk_worker_count;
	c = mk_alloc(sizeof *c + parts * sizeof c->part[0]);
	c->reg.fini = cache_fini;
	c->inst = i;
	c->spec = s;
	c->tables = tables;
	c->parts = parts;
	c->max_bytes = s.max_bytes;
	c->max_entries = s.max_entries;
	pthread_mutex_init(&c->lock, NULL);
	for (unsigned k = 0; k < parts; k++) {
		mk_map_init(&c->part[k].by_key, key_eq);
		mk_list_init(&c->part[k].by_use);
	}
	add_metrics(c, i);
	mk_list_push(&i->caches, &c->reg.node);
	pthread_rwlock_wrlock(&all_caches_lock);
	mk_list_push(&all_caches, &c->node);
	pthread_rwlock_unlock(&all_caches_lock);
	return 0;
}

void mk_caches_forget_account(const struct mk_jid *account)
{
	const struct mk_domain *domain = mk_domain_of(account);
	const struct mk_dispatch *d = domain != NULL ? mk_dispatch(domain->type) : NULL;

	for (uint32_t k = 0; d != NULL && k < d->inst_count; k++) {
		struct mk_inst *i = d->insts[k];

		if (!mk_inst_enter(i))
			continue;
		MK_LIST_EACH(n, &i->caches) {
			const struct cache *c = cache_at(n);
			if (c == NULL || c->tables.n != 0)
				continue;
			/* A callback may expect another kind of key, so it is told "all". */
			bool takes_address = is_at_home(c) || c->spec.forgotten == NULL;

			mk_cache_forget(i, c->spec.name, takes_address ? mk_jid_bare(account) : MK_STR(""));
		}
		mk_inst_leave(i);
	}
}
