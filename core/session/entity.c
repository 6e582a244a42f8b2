/*
 * session/entity.c - entities of this worker, and what waits for them
 */
#include "session/session.h"

#include <stdlib.h>
#include "base/bytes.h"
#include "base/cluster_ops.h"
#include "domain/claim.h"
#include "loop/budget.h"
#include "loop/cause.h"
#include "loop/job.h"
#include "session/backlog.h"
#include "session/commit.h"
#include "session/credential.h"
#include "session/delivered.h"
#include "session/parcel.h"
#include "session/tables.h"
#include "base/ban.h"

#define TURN_PARCELS 100               /* that waited, handed on in one turn: others want theirs, too */
#define FAN_OUT_PER_PARCEL 4           /* so much of their fan-out counts as one more */

static bool jid_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	const struct mk_entity *e = MK_CONTAINER(n, struct mk_entity, node);
	return e->jid->bare_n == key_n && mk_bytes_eq(e->jid->text, key, key_n);
}

void mk_sessions_worker_init(struct mk_worker *w)
{
	struct mk_tables *t = mk_alloc(sizeof *t);

	mk_map_init(&t->entities, jid_eq);
	w->core = t;
	mk_commits_worker_init(w);
	if (w->index == 0)
		mk_domain_shut = mk_sessions_shut;
	mk_inst_ends(MK_ENDS_SLOTS, mk_slots_drop);
	mk_inst_ends(MK_ENDS_SESSIONS, mk_sessions_drop);
}

void mk_sessions_worker_fini(struct mk_worker *w)
{
	struct mk_tables *t = w->core;

	mk_commits_worker_fini(w);
	mk_backlogs_worker_fini();
	mk_delivered_worker_fini();
	mk_credentials_worker_fini();
	mk_map_fini(&t->entities);
	mk_free(t);
	w->core = NULL;
	mk_slots_end(&w->slots, MK_SLOT_WORKER);
	mk_parcels_thread_end();
}

struct mk_worker *mk_home_of(const struct mk_jid *j)
{
	return mk_worker((unsigned)(j->bare_hash % mk_worker_count));
}

/* The low bits have chosen the worker. With 64 workers, they would leave 63 of 64 slots empty. */
static uint64_t table_hash(uint64_t bare_hash) { return bare_hash >> 32 | bare_hash << 32; }

struct mk_entity *mk_entity_find(const struct mk_jid *bare)
{
	struct mk_map_node *n;

	if (mk_self == NULL)
		return NULL;
	n = mk_map_find(&mk_tables()->entities, table_hash(bare->bare_hash), bare->text, bare->bare_n);
	return n != NULL ? MK_CONTAINER(n, struct mk_entity, node) : NULL;
}

void mk_entity_soon(uint64_t hash)
{
	struct mk_tables *t = mk_tables();
	const struct mk_map_node *n;
	const struct mk_entity *e;

	memmove(t->soon + 1, t->soon, sizeof t->soon - sizeof t->soon[0]);
	t->soon[0] = table_hash(hash);
	mk_map_prefetch(&t->entities, t->soon[0]);
	if ((n = mk_map_first(&t->entities, t->soon[1])) != NULL)
		mk_prefetch(MK_CONTAINER(n, struct mk_entity, node), sizeof *e);
	if ((n = mk_map_first(&t->entities, t->soon[2])) != NULL) {
		e = MK_CONTAINER(n, struct mk_entity, node);
		mk_prefetch(e->jid, 64);
		mk_prefetch(e->slots, 64);
		mk_prefetch(e->sessions, sizeof *e->sessions);
	}
	if ((n = mk_map_first(&t->entities, t->soon[3])) != NULL) {
		const struct mk_session *s = MK_CONTAINER(n, struct mk_entity, node)->sessions;
		if (s != NULL) {
			mk_prefetch(s->jid, 64);
			mk_prefetch(s->slots, 64);
			if (s->stream != NULL)
				mk_transport->soon(s->stream);
		}
	}
}

struct mk_entity *mk_entity_get(const struct mk_jid *j)
{
	struct mk_entity *e = mk_entity_find(j);
	struct mk_claim_at at;

	mk_assert(mk_self != NULL && mk_home_of(j) == mk_self);
	if (e != NULL)
		return e;
	e = mk_alloc(sizeof *e);
	e->magic = MK_ENTITY_MAGIC;
	e->jid = mk_jid_to_bare(j);
	e->domain = mk_domain_find_any(j->text + mk_jid_domain_at(j),
		(size_t)(j->bare_n - mk_jid_domain_at(j)));
	if (e->domain == NULL && !(mk_claim_find(j, &at) && at.is_elsewhere))
		e->domain = mk_claim_parent(j);
	mk_map_insert(&mk_tables()->entities, &e->node, table_hash(e->jid->bare_hash));
	return e;
}

const struct mk_jid *mk_entity_jid(const struct mk_entity *e) { return e->jid; }

struct mk_session *mk_entity_sessions(const struct mk_entity *e) { return e->sessions; }

struct mk_session *mk_entity_session(const struct mk_entity *e, struct mk_str resource)
{
	for (struct mk_session *s = e->sessions; s != NULL; s = s->next)
		if (mk_str_eq(mk_jid_resource(s->jid), resource))
			return s;
	return NULL;
}

bool mk_entity_is_held(const struct mk_entity *e) { return e->held != 0; }

void mk_entity_hold(struct mk_entity *e)
{
	MK_CHECK(e, MK_ENTITY_MAGIC);
	if (MK_UNLIKELY(mk_cluster != NULL) && e->held == 0)
		mk_cluster->entity_held(e->jid, true);
	e->held++;
}

static struct mk_list *queue_for(struct mk_entity *e, struct mk_parcel *p)
{
	const struct mk_stanza *s = p->stanza;

	if (e->queue == NULL) {
		e->queue = mk_alloc(sizeof *e->queue);
		mk_list_init(e->queue);
	}
	e->queue_n++;
	mk_cause_add(p->cause, MK_PENDING_PARCEL);
	/* Presence and answers are shared by many, or the result of work that was admitted. */
	if (s != NULL && (s->match & (MK_M_MESSAGE | MK_M_IQ) || p->session != NULL))
		mk_parcel_note_held(p);
	return e->queue;
}

static void note_dequeued(struct mk_parcel *p)
{
	mk_cause_remove(p->cause, MK_PENDING_PARCEL);
	mk_parcel_note_released(p);
}

void mk_entity_queue(struct mk_entity *e, struct mk_parcel *p)
{
	mk_list_push(queue_for(e, p), &p->task.node);
}

void mk_entity_queue_before(struct mk_entity *e, struct mk_list *next, struct mk_parcel *p)
{
	struct mk_list *queue = queue_for(e, p);

	mk_list_insert_before(next != NULL ? next : queue, &p->task.node);
}

void mk_entity_queue_first(struct mk_entity *e, struct mk_parcel *p)
{
	mk_list_unshift(queue_for(e, p), &p->task.node);
}

void mk_entity_forward(struct mk_entity *e)
{
	struct mk_list waiting, *n;

	if (e->queue == NULL)
		return;
	mk_list_init(&waiting);
	mk_list_move(&waiting, e->queue);
	e->queue_n = 0;
	while ((n = mk_list_pop(&waiting)) != NULL) {
		struct mk_parcel *p = MK_CONTAINER(n, struct mk_parcel, task.node);
		note_dequeued(p);
		if (p->kind->follow == NULL || !p->kind->follow(p))
			p->kind->run(p, e);
	}
}

struct place { int64_t uid; uint32_t n; struct mk_list *node; };

static int by_uid(const void *a, const void *b)
{
	const struct place *x = a, *y = b;

	return x->uid != y->uid ? (x->uid > y->uid) - (x->uid < y->uid) : (x->n > y->n) - (x->n < y->n);
}

void mk_entity_sort(struct mk_entity *e)
{
	struct place *all;
	struct mk_list *n;
	uint32_t k = 0;

	if (e->queue == NULL)
		return;
	all = mk_alloc(e->queue_n * sizeof *all + 1);
	while ((n = mk_list_pop(e->queue)) != NULL) {
		const struct mk_stanza *s = MK_CONTAINER(n, struct mk_parcel, task.node)->stanza;
		all[k] = (struct place){ s != NULL ? mk_stanza_uid(s) : 0, k, n };
		k++;
	}
	qsort(all, k, sizeof *all, by_uid);
	for (uint32_t i = 0; i < k; i++)
		mk_list_push(e->queue, all[i].node);
	mk_free(all);
}

/* The rest of a release. */
struct later { struct mk_task task; struct mk_entity *entity; };

static void release(struct mk_entity *e, bool has_waited);
static void post_run(struct mk_parcel *p, struct mk_entity *e);

static const struct mk_parcel_kind posts = { .run = post_run };

/*
 * An account's stanzas are read before their cost is known, and dozens may wait here that each take
 * milliseconds. In consecutive turns they would delay every round trip of other users by that much.
 * The same holds for the calls that those stanzas have posted to the account, such as a PEP item's fan-out.
 */
static bool needs_rest(const struct mk_entity *e)
{
	const struct mk_parcel *p = MK_CONTAINER(e->queue->next, struct mk_parcel, task.node);

	return (p->session != NULL || p->kind == &posts) && p->cause == e->jid->bare_hash &&
	       mk_budget_is_paced(p->cause, mk_self->now);
}

static void release_now(struct mk_task *t)
{
	struct later *l = MK_CONTAINER(t, struct later, task);
	struct mk_entity *e = l->entity;

	mk_free(l);
	release(e, true);
}

static void release_later(struct mk_entity *e)
{
	struct later *l = mk_alloc(sizeof *l);

	l->task.run = release_now;
	l->entity = e;
	if (needs_rest(e))
		mk_budget_rest(e->jid->bare_hash, &l->task);
	else
		mk_worker_at_turn_end(&l->task);
}

static void release(struct mk_entity *e, bool has_waited)
{
	unsigned done = 0, made = mk_fan_out;

	MK_CHECK(e, MK_ENTITY_MAGIC);
	mk_assert(e->held > 0);
	/* The hold is kept until what waited has been handed on, so that nothing
	 * new overtakes it and the entity can't end in between. */
	while (e->held == 1 && e->queue != NULL) {
		struct mk_list *n;
		unsigned fan_out = (mk_fan_out - made) / FAN_OUT_PER_PARCEL;
		if (e->queue_n != 0 && (done++ + fan_out >= TURN_PARCELS || (!has_waited && needs_rest(e)))) {
			release_later(e);
			return;
		}
		has_waited = false;
		if ((n = mk_list_pop(e->queue)) == NULL)
			break;
		struct mk_parcel *p = MK_CONTAINER(n, struct mk_parcel, task.node);
		e->queue_n--;
		note_dequeued(p);
		e->held = 0;
		e->kept++;
		mk_parcel_run(p);
		e->kept--;
		/* With held at 0, a new hold was reported as the first one. It joins ours instead. */
		if (MK_UNLIKELY(mk_cluster != NULL) && e->held != 0)
			mk_cluster->entity_held(e->jid, false);
		e->held++;
	}
	e->held--;
	if (MK_UNLIKELY(mk_cluster != NULL) && e->held == 0)
		mk_cluster->entity_held(e->jid, false);
	if (e->queue != NULL && e->queue_n == 0) {
		mk_free(e->queue);
		e->queue = NULL;
	}
	mk_entity_check(e);
}

void mk_entity_release(struct mk_entity *e) { release(e, false); }

static __attribute__((noinline)) void end(struct mk_entity *e)
{
	mk_map_remove(&mk_tables()->entities, &e->node);
	mk_slots_end(&e->slots, MK_SLOT_ENTITY);
	if (MK_UNLIKELY(mk_cluster != NULL))
		mk_cluster->entity_ended(e->jid);
	mk_jid_unref(&e->jid);
	mk_free(e->queue);
	e->magic = 0;
	mk_free(e);
}

__attribute__((noinline)) void mk_entity_check(struct mk_entity *e)
{
	MK_CHECK(e, MK_ENTITY_MAGIC);
	if (e->sessions == NULL && e->held == 0 && e->kept == 0 && e->queue_n == 0)
		end(e);
}

void mk_entity_keep(struct mk_entity *e)
{
	MK_CHECK(e, MK_ENTITY_MAGIC);
	e->kept++;
}

void mk_entity_unkeep(struct mk_entity *e)
{
	MK_CHECK(e, MK_ENTITY_MAGIC);
	mk_assert(e->kept > 0);
	if (--e->kept == 0 && e->sessions == NULL)
		mk_entity_check(e);
}

static void post_run(struct mk_parcel *p, struct mk_entity *e)
{
	if (e != NULL)                 /* what is posted may end its last session */
		mk_entity_keep(e);
	if (atomic_load(&p->inst->state) <= MK_INST_RUNNING)
		p->post(p->inst, e, p->to, p->data);
	else if (p->drop != NULL)
		p->drop(p->data);
	if (e != NULL)
		mk_entity_unkeep(e);
	mk_inst_leave(p->inst);
	mk_parcel_free(p);
}

/*
 * A post from a job waits in the run queue, where the end of that job may pass it and close the entity. The
 * post could not hold it then, and later requests would overtake its work. This keeps it open until the post
 * has had its turn.
 */
struct keeper {
	struct mk_msg msg;
	struct mk_task task;
	struct mk_jid *bare;
	struct mk_entity *entity;
};

static void keeper_end(struct mk_task *t)
{
	struct keeper *k = MK_CONTAINER(t, struct keeper, task);

	if (k->entity != NULL)
		mk_entity_unkeep(k->entity);
	mk_jid_unref(&k->bare);
	mk_free(k);
}

static void keeper_begin(struct mk_msg *m)
{
	struct keeper *k = MK_CONTAINER(m, struct keeper, msg);

	if ((k->entity = mk_entity_find(k->bare)) != NULL)
		mk_entity_keep(k->entity);
	mk_worker_run(&k->task);
}

static struct keeper *keeper_new(const struct mk_jid *bare)
{
	struct keeper *k = mk_alloc(sizeof *k);

	*k = (struct keeper){ .msg.fn = keeper_begin, .task.run = keeper_end, .bare = mk_jid_ref(bare) };
	return k;
}

void mk_entity_post(struct mk_inst *i, const struct mk_jid *bare, mk_post_fn *fn,
	void *data, void (*drop)(void *data))
{
	struct mk_parcel *p = mk_parcel_new(&posts);

	if (!mk_inst_enter(i)) {
		if (drop != NULL)
			drop(data);
		mk_parcel_free(p);
		return;
	}
	p->to = mk_jid_to_bare(bare);
	p->inst = i;
	p->post = fn;
	p->data = data;
	p->drop = drop;
	struct mk_worker *home = p->dest.worker = mk_home_of(bare);
	struct keeper *keeper = mk_in_job() ? keeper_new(p->to) : NULL;
	mk_parcel_send(p);
	if (keeper != NULL)
		mk_worker_post(home, &keeper->msg);
}

uint32_t mk_sessions_count(const struct mk_worker *w)
{
	const struct mk_tables *t = w->core;
	return t != NULL ? t->sessions : 0;
}
