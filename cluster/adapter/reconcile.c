/*
 * adapter/reconcile.c - raises the event of meerkat/reconcile.h for the open entities of each worker
 *
 * A pass notes the addresses of the worker's entities in slices, and visits a few of them in each tick, so
 * that clients are served in between. A visit calls the plugins' handlers in the order of their priorities.
 * Visits that failed are repeated after the pass. Faults during a pass are collected for the next one.
 */
#include "cluster/adapter/reconcile.h"

#include <meerkat/array.h>
#include <meerkat/backoff.h>
#include "base/metric.h"
#include "cluster/adapter/adapter.h"
#include "cluster/wire/field.h"
#include "plugin/dispatch.h"
#include "route/nodes.h"
#include "session/walk.h"
#include "base/ban.h"

#define SERVICE "reconcile"            /* handlers are registered as services   */
#define MOVED   "reconcile"            /* message: visit this entity            */
enum {
	VERSION = 1,
	TICK_MS = 100,
	PER_TICK = 200,                /* visits that a worker starts           */
	AT_A_TIME = 4,                 /* visits of a worker that are unfinished */
	RETRY_FIRST_MS = 500,
	RETRY_MAX_MS = 4000,
	IN_JOB = 1,                    /* the result of mk_reconcile_job        */
};

/* An entity that is still to be visited. */
struct todo {
	struct mk_jid *jid;
	int64_t first;                 /* rank of the handler that failed; INT64_MIN: none has */
};
struct todos { struct todo *v; size_t n; };

static _Thread_local struct {
	struct mk_adapter_later cleanup;       /* linked during a pass          */
	struct mk_wtimer timer;
	struct mk_task noting;                 /* counts as one pending entity  */
	uint32_t cursor;
	struct mk_missed current, next;
	struct todos todo, failed;
	unsigned budget, running, retries;
} pass;

struct visit {
	struct mk_reconcile event;
	struct todo todo;
	int64_t rank;                  /* of the handler that is running        */
	int64_t failed;                /* rank of the first that failed; INT64_MAX: none has */
	struct mk_inst *inst;          /* of the running handler                */
	void (*work)(struct mk_inst *i, struct mk_store *st, void *data);
	int (*done)(struct mk_inst *i, struct mk_reconcile *r, void *data);
	void *data;
};

static void count_pending(int64_t change)
{
	mk_nodes_count_repairs(change);
	mk_metric_bump(mk_metric_id("meerkat_cluster_reconcile_pending",
		"Open accounts and rooms that are still to be reconciled after a fault.", MK_GAUGE, NULL),
		change);
}

static void todos_add(struct todos *t, struct mk_jid *jid, int64_t first)
{
	MK_PUSH(t->v, t->n) = (struct todo){ jid, first };
}

static void todos_clear(struct todos *t)
{
	count_pending(-(int64_t)t->n);
	while (t->n > 0)
		mk_jid_unref(&t->v[--t->n].jid);
	mk_free(t->v);
	*t = (struct todos){ 0 };
}

/* ---- one entity ------------------------------------------------------------------- */

int mk_reconcile_register(struct mk_inst *i, const struct mk_reconcile_ops *ops)
{
	if (!mk_inst_may_register(i))
		return -MK_EINVAL;
	if (ops->size < sizeof *ops || ops->run == NULL)
		return MK_REGISTRATION_INVALID(i, "size and run are required");
	return mk_service_offer(i, SERVICE, VERSION, ops);
}

/* Orders handlers by priority. The plugin's name breaks ties, so that a rank survives a reload. */
static int64_t rank_of(const struct mk_inst *i, const struct mk_reconcile_ops *ops)
{
	const char *name = i->module->plugin->name;

	return ops->priority * (INT64_C(1) << 31) + (int64_t)(mk_hash_bytes(name, strlen(name)) >> 33);
}

/* The first handler whose rank is at least `from`, or NULL. Sets v->rank and v->inst. */
static const struct mk_reconcile_ops *find_handler(struct visit *v, int64_t from)
{
	const struct mk_domain *domain = v->event.entity->domain;
	const struct mk_dispatch *d = domain != NULL ? mk_dispatch(domain->type) : mk_dispatch_global();
	const struct mk_reconcile_ops *found = NULL;

	for (uint32_t k = 0; d != NULL && k < d->service_count; k++) {
		const struct mk_reconcile_ops *ops = d->services[k].r->fns;
		int64_t rank;

		if (!mk_streq(d->services[k].r->name, SERVICE) || !(ops->causes & v->event.causes))
			continue;
		rank = rank_of(d->services[k].inst, ops);
		if (rank < from || (found != NULL && rank >= v->rank))
			continue;
		found = ops;
		v->rank = rank;
		v->inst = d->services[k].inst;
	}
	return found;
}

static void start_visits(void);

static void visit_end(struct visit *v)
{
	if (v->failed != INT64_MAX && mk_list_linked(&pass.cleanup.node)) {
		todos_add(&pass.failed, v->todo.jid, v->failed);
	} else {
		mk_jid_unref(&v->todo.jid);
		count_pending(-1);
	}
	if (v->event.entity != NULL)
		mk_entity_unkeep(v->event.entity);
	mk_free(v);
	pass.running--;
	start_visits();
}

/* Notes a handler's result. False: skip the other handlers, which ran after the first failure already. */
static bool note_result(struct visit *v, int result)
{
	if (result >= 0)
		return true;
	if (v->failed == INT64_MAX)
		v->failed = v->rank;
	return v->rank != v->todo.first;
}

static void run_handlers(struct visit *v, int64_t from)
{
	const struct mk_reconcile_ops *ops;

	for (; (ops = find_handler(v, from)) != NULL; from = v->rank + 1) {
		struct mk_inst *i = v->inst;
		int result;

		if (!mk_inst_enter(i))
			continue;
		result = ops->run(i, &v->event);
		mk_inst_leave(i);
		if (v->done != NULL)
			return;
		if (!note_result(v, result))
			break;
	}
	visit_end(v);
}

static void job_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct visit *v = data;

	v->work(i, st, v->data);
}

static void job_done(struct mk_inst *i, void *data)
{
	struct visit *v = data;
	struct mk_entity *e = v->event.entity;
	int (*done)(struct mk_inst *i, struct mk_reconcile *r, void *data) = v->done;
	int result;

	v->done = NULL;
	result = done(i, &v->event, v->data);
	if (v->done == NULL && note_result(v, result))
		run_handlers(v, v->rank + 1);
	else if (v->done == NULL)
		visit_end(v);
	mk_entity_release(e);
}

int mk_reconcile_job(struct mk_reconcile *r, void (*work)(struct mk_inst *i, struct mk_store *st, void *data),
	int (*done)(struct mk_inst *i, struct mk_reconcile *r, void *data), void *data)
{
	struct visit *v = MK_CONTAINER(r, struct visit, event);

	mk_assert(v->done == NULL && done != NULL);
	v->work = work;
	v->done = done;
	v->data = data;
	mk_entity_hold(r->entity);
	mk_job(v->inst, job_work, job_done, v);
	return IN_JOB;
}

void mk_reconcile_at_home(const struct mk_jid *entity, uint32_t causes, int64_t age_ms)
{
	struct mk_buf b = { 0 };

	mk_field_add_int(&b, causes);
	mk_field_add_int(&b, (uint64_t)(age_ms > 0 ? age_ms : 0));
	mk_cluster_tell(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = VERSION, .name = MOVED, .node = MK_CLUSTER_HOME, .about = entity,
		.bytes = { b.p, b.n } });
	mk_buf_free(&b);
}

static void visit_begin(struct mk_parcel *p, struct mk_entity *e)
{
	struct visit *v = p->data;

	mk_parcel_free(p);
	if (e == NULL || mk_cluster_home(e->jid) != MK_CLUSTER_HERE) {
		/* A drain may have taken the entity to another node, together with its outdated state. */
		if (mk_adapter_is_drained() && mk_cluster_is_open(v->todo.jid))
			mk_reconcile_at_home(v->todo.jid, v->event.causes, mk_wall_ms() - v->event.since_ms);
		visit_end(v);
		return;
	}
	v->event.entity = e;
	mk_entity_keep(e);
	run_handlers(v, v->todo.first);
}

/* Takes todo.jid. The visit waits behind the stanzas that are queued for the entity. */
static void visit_post(struct todo todo)
{
	static const struct mk_parcel_kind visits = { .run = visit_begin };
	struct mk_parcel *p = mk_parcel_new(&visits);
	struct visit *v = mk_alloc(sizeof *v);

	*v = (struct visit){ .todo = todo, .failed = INT64_MAX,
		.event = { sizeof v->event, pass.current.causes, pass.current.since_ms, NULL } };
	pass.running++;
	p->data = v;
	p->to = mk_jid_ref(todo.jid);
	p->dest.worker = mk_self;
	mk_parcel_send(p);
}

/* ---- all entities of this worker -------------------------------------------------- */

static void start_visits(void)
{
	for (; pass.budget > 0 && pass.running < AT_A_TIME && pass.todo.n > 0; pass.budget--)
		visit_post(pass.todo.v[--pass.todo.n]);
}

static bool note_entity(struct mk_entity *e, void *)
{
	todos_add(&pass.todo, mk_jid_ref(e->jid), INT64_MIN);
	return true;
}

bool mk_reconcile_is_noting(void) { return mk_list_linked(&pass.noting.node); }

static void note_entities(struct mk_task *t)
{
	const size_t before = pass.todo.n;
	const bool is_last = mk_entities_slice(&pass.cursor, note_entity, NULL);

	count_pending((int64_t)(pass.todo.n - before) - is_last);
	if (!is_last)
		mk_worker_at_turn_end(t);
}

static void pass_end(struct mk_adapter_later *l)
{
	if (mk_reconcile_is_noting())
		count_pending(-1);
	mk_list_remove(&pass.noting.node);
	mk_list_remove(&l->node);
	mk_wtimer_stop(&pass.timer);
	todos_clear(&pass.todo);
	todos_clear(&pass.failed);
	pass.current.causes = 0;
	pass.retries = 0;
}

/* The new pass replaces what is left of the current one. */
static void pass_begin(void)
{
	if (pass.todo.n + pass.failed.n > 0)
		mk_missed_add(&pass.next, pass.current);
	pass_end(&pass.cleanup);
	mk_adapter_later(&pass.cleanup, pass_end);
	pass.current = pass.next;
	pass.next.causes = 0;
	pass.cursor = 0;
	pass.noting.run = note_entities;
	count_pending(1);
	note_entities(&pass.noting);
}

static void tick(struct mk_wtimer *t)
{
	bool is_through = pass.todo.n == 0 && pass.running == 0 && !mk_reconcile_is_noting();

	if (is_through && pass.next.causes != 0) {
		pass_begin();
	} else if (is_through && pass.failed.n == 0) {
		pass_end(&pass.cleanup);
		return;
	} else if (is_through) {
		mk_free(pass.todo.v);
		pass.todo = pass.failed;
		pass.failed = (struct todos){ 0 };
		pass.budget = 0;
		mk_wtimer_start(t, mk_backoff(RETRY_FIRST_MS, RETRY_MAX_MS, pass.retries++), tick);
		return;
	}
	pass.budget = PER_TICK;
	start_visits();
	mk_wtimer_start(t, TICK_MS - 1, tick);
}

static void start_ticking(void)
{
	if (mk_list_linked(&pass.cleanup.node))
		return;
	mk_adapter_later(&pass.cleanup, pass_end);
	tick(&pass.timer);
}

struct order { struct mk_msg msg; struct mk_missed missed; };

static void on_order(struct mk_msg *m)
{
	struct order *o = MK_CONTAINER(m, struct order, msg);

	mk_missed_add(&pass.next, o->missed);
	mk_free(o);
	start_ticking();
}

void mk_reconcile_all(struct mk_missed missed)
{
	for (unsigned k = 0; k < mk_worker_count; k++) {
		struct order *o = mk_alloc(sizeof *o);

		*o = (struct order){ .msg.fn = on_order, .missed = missed };
		mk_worker_post(mk_worker(k), &o->msg);
	}
}

void mk_reconcile_raise(uint32_t causes, int64_t since_ms)
{
	mk_reconcile_all((struct mk_missed){ causes, since_ms });
}

void mk_reconcile_worker_stop(void)
{
	if (mk_cluster == NULL)
		mk_adapter_later_drop_all();
}

static void on_moved(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct mk_fields b = mk_fields_of(m->bytes);
	struct mk_missed missed = { .causes = (uint32_t)mk_field_int(&b, UINT32_MAX) };

	missed.since_ms = mk_wall_ms() - (int64_t)mk_field_int(&b, INT64_MAX);
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	if (mk_fields_end(&b) < 0)
		return;
	if (e == NULL || (m->node == MK_CLUSTER_HERE && !(missed.causes & MK_RECONCILE_STORED)))
		return;
	mk_missed_add(&pass.current, missed);
	todos_add(&pass.todo, mk_jid_ref(e->jid), INT64_MIN);
	count_pending(1);
	start_ticking();
}

void mk_reconcile_begin(void) { mk_cluster_handle(NULL, MOVED, VERSION, on_moved); }

/* ---- recent deliveries ------------------------------------------------------------ */

/* A set-associative table of fixed size. An entry has 40 bits of its key's hash and 24 bits of its version. A
 * new entry evicts the oldest one of its set. */
enum { SET_BITS = 15, WAYS = 8, VERSION_BITS = 24 };

static _Thread_local struct { struct mk_adapter_later cleanup; uint64_t (*set)[WAYS]; } table;

static void table_free(struct mk_adapter_later *l)
{
	mk_list_remove(&l->node);
	mk_free(table.set);
	table.set = NULL;
}

/* The finaliser of SplitMix64, since callers may combine their keys with a weak hash. */
static uint64_t mix(uint64_t x)
{
	x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
	return x ^ x >> 31;
}

static uint64_t entry_of(uint64_t hash, uint64_t version)
{
	return hash >> VERSION_BITS << VERSION_BITS | mix(version) >> (64 - VERSION_BITS);
}

/* The way that has the key, or else the last one. */
static int find(const uint64_t *set, uint64_t hash)
{
	int k = 0;

	while (k < WAYS - 1 && (set[k] ^ hash) >> VERSION_BITS != 0)
		k++;
	return k;
}

bool mk_reconcile_is_active(void) { return mk_cluster != NULL; }

void mk_reconcile_note_sent(uint64_t key, uint64_t version)
{
	uint64_t hash = mix(key), *set;

	if (table.set == NULL) {
		if (!mk_node_is_running())
			return;
		table.set = mk_alloc(sizeof *table.set << SET_BITS);
		mk_adapter_later(&table.cleanup, table_free);
	}
	set = table.set[hash % (1u << SET_BITS)];
	for (int k = find(set, hash); k > 0; k--)
		set[k] = set[k - 1];
	set[0] = entry_of(hash, version);
}

bool mk_reconcile_was_sent(uint64_t key, uint64_t version)
{
	uint64_t hash = mix(key);
	const uint64_t *set = table.set != NULL ? table.set[hash % (1u << SET_BITS)] : NULL;

	return set != NULL && set[find(set, hash)] == entry_of(hash, version);
}
