/*
 * route/claimed.c - stanzas to addresses that a plugin claims (meerkat/claim.h)
 *
 * At the home of the entity that the stanza is for. If the claim can load its entities,
 * that comes first: a job reads the state while the entity is held, so that what else
 * comes for it waits behind the stanza that needed it.
 */
#include "route/route.h"

#include "base/cluster_ops.h"
#include "domain/region.h"
#include "loop/cause.h"
#include "loop/worker.h"
#include "route/stage.h"
#include "store/batched.h"
#include "store/store.h"
#include "base/ban.h"

/* Whether p is for a room whose address went to another region after p was routed (meerkat/placement.h). */
static bool has_left_region(const struct mk_parcel *p)
{
	return MK_UNLIKELY(mk_has_regions()) && !p->dest.is_region && p->to->local_n != 0 &&
	       mk_region_address_of(p->to) == MK_REGION_STATEFUL && mk_region_is_remote(p->to);
}

static void handled(struct mk_event *e, enum mk_verdict v)
{
	struct mk_parcel *p = e->arg;

	p->stanza = e->ev.stanza;
	if (v == MK_NEXT && has_left_region(p)) {
		mk_route_again(p);
		return;
	}
	if (v == MK_FAIL)
		mk_bounce_event(e, p->to);
	else if (v == MK_NEXT && p->stanza->kind != MK_PRESENCE)
		mk_bounce_from(p->stanza, p->to, MK_ERR_SERVICE_UNAVAILABLE, NULL);
	mk_parcel_free(p);
}

/* Whether an IQ handler of the plugin took p's stanza, or somebody who waited for the answer. */
static bool is_taken(struct mk_parcel *p, const struct mk_claim_at *at, struct mk_entity *e)
{
	const struct mk_stanza *s = p->stanza;

	if (s->kind != MK_IQ || at->is_elsewhere)
		return false;
	if (s->type == MK_TYPE_GET || s->type == MK_TYPE_SET)
		return mk_jid_is_bare(p->to) && mk_iq_dispatch_claim(&p->stanza, p->to, e,
			at->dispatch, at->claim->inst);
	return mk_iq_answered(s);
}

static void run_handler(struct mk_parcel *p, const struct mk_claim_at *at, struct mk_entity *e)
{
	struct mk_stanza *s = p->stanza;
	struct mk_event ev;

	mk_event_init(&ev, MK_EVENT_CLAIM, handled, p);
	ev.ev = (struct mk_ev_stanza){ .stanza = s, .entity = e, .from = s->from, .to = p->to,
		.match = s->match };
	p->stanza = NULL;
	mk_event_run_one(&ev, at->dispatch, &at->claim->h);
}

static void handle(struct mk_parcel *p, const struct mk_claim_at *at, struct mk_entity *e)
{
	if (is_taken(p, at, e))
		mk_parcel_free(p);
	else
		run_handler(p, at, e);
}

/* ---- loading ---------------------------------------------------------------------- */

struct load {
	struct mk_job job;
	struct mk_parcel *parcel;      /* the one that needs the state          */
	struct mk_entity *entity;      /* held                                  */
	struct mk_inst *inst;          /* entered                               */
	struct mk_claim claim;         /* a copy: it may be closed meanwhile    */
	void *state;
	int err;
};

/* Replayed stanzas whose entity could not be loaded. They were acknowledged long ago, and some are the only
 * record of an archive row, so they wait for storage instead of being returned. */
#define REPLAY_AGAIN_MS 1000
static _Thread_local struct { struct mk_list parcels; struct mk_wtimer timer; } postponed;

static void replay_again(struct mk_wtimer *)
{
	struct mk_list *n;

	while ((n = mk_list_pop(&postponed.parcels)) != NULL)
		mk_route_again(MK_CONTAINER(n, struct mk_parcel, task.node));
}

void mk_route_postpone(struct mk_parcel *p)
{
	if (postponed.parcels.next == NULL)
		mk_list_init(&postponed.parcels);
	mk_list_push(&postponed.parcels, &p->task.node);
	if (!mk_wtimer_is_running(&postponed.timer))
		mk_wtimer_start(&postponed.timer, REPLAY_AGAIN_MS, replay_again);
}

/* Storage is back, so e's postponed stanzas go ahead of the newer ones, without waiting for the timer. */
static void resume_postponed(const struct mk_entity *e)
{
	if (postponed.parcels.next == NULL)
		return;
	MK_LIST_EACH(n, &postponed.parcels) {
		struct mk_parcel *p = MK_CONTAINER(n, struct mk_parcel, task.node);

		if ((p->stanza->flags & MK_STANZA_REPLAYED) && p->ticket == NULL &&
		    mk_jid_bare_eq(mk_parcel_entity(p), e->jid)) {
			mk_list_remove(n);
			mk_route_ahead(p);
		}
	}
}

/*
 * A query of a room must not be answered before the room's last messages on a lost node are replayed. A
 * client that has read the archive to its end goes on from live messages, and would never get those. Only
 * requests that need not keep their order can wait.
 */
static bool awaits_replay(const struct mk_parcel *p, const struct mk_claim_at *at)
{
	const struct mk_stanza *s = p->stanza;
	const struct mk_elem *payload;
	const struct mk_iq_entry *h;

	if (mk_cluster == NULL || (s->type != MK_TYPE_GET && s->type != MK_TYPE_SET) || at->is_elsewhere ||
	    p->to->local_n == 0 || !mk_jid_is_bare(p->to) ||
	    !mk_cluster->session_failover_awaits_replay(p->to) || (payload = mk_elem_first(s->root)) == NULL)
		return false;
	h = mk_dispatch_iq(at->dispatch, payload->xmlns, payload->name, MK_IQ_ROOM, s->type == MK_TYPE_SET,
		at->claim->inst);
	return h != NULL && (h->iq->flags & MK_IQ_UNORDERED);
}

void mk_claimed_worker_fini(void)
{
	struct mk_list *n;

	mk_wtimer_stop(&postponed.timer);
	while (postponed.parcels.next != NULL && (n = mk_list_pop(&postponed.parcels)) != NULL)
		mk_parcel_free(MK_CONTAINER(n, struct mk_parcel, task.node));
}

static void load_run(struct mk_job *j, void *thread_data)
{
	struct load *l = MK_CONTAINER(j, struct load, job);

	l->err = l->claim.load(l->inst, thread_data, l->entity->jid, l->parcel->stanza, &l->state);
	mk_store_job_end(thread_data);
}

static void load_done(struct mk_job *j)
{
	struct load *l = MK_CONTAINER(j, struct load, job);
	struct mk_entity *e = l->entity;
	struct mk_parcel *p = l->parcel;

	if (l->err >= 0) {
		l->claim.loaded(l->inst, e, l->state);
		p->is_loaded = true;
		mk_entity_queue_first(e, p);
		resume_postponed(e);
	} else if (l->err == -MK_EAGAIN && (p->stanza->flags & MK_STANZA_REPLAYED) && p->ticket == NULL) {
		mk_route_postpone(p);
	} else {
		mk_bounce_later(p->stanza, p->to);
		mk_parcel_free(p);
	}
	mk_inst_leave(l->inst);
	mk_free(l);
	mk_entity_release(e);
}

/* false: the instance is stopping. Else takes p. */
static bool load(struct mk_parcel *p, const struct mk_claim_at *at, struct mk_entity *e)
{
	struct load *l;

	if (!mk_inst_enter(at->claim->inst))
		return false;
	l = mk_alloc(sizeof *l);
	*l = (struct load){ .parcel = p, .entity = e, .inst = at->claim->inst,
		.claim = at->claim->r->claim,
		.job = { .run = load_run, .done = load_done, .is_urgent = true } };
	mk_entity_hold(e);
	/* A client enters all its rooms at once. */
	if (mk_cause != 0 && e->jid->local_n != 0)
		mk_pool_submit_batched(l->inst->pool, &l->job, (uintptr_t)l->claim.load, e->jid);
	else
		mk_pool_submit(l->inst->pool, &l->job);
	return true;
}

/* ---- the way in -------------------------------------------------------------------- */

/* Takes p if e's state has to be read first. */
static bool starts_load(struct mk_parcel *p, const struct mk_claim_at *at, struct mk_entity *e)
{
	const struct mk_claim *c = &at->claim->r->claim;

	return c->load != NULL && !p->is_loaded && c->needs_load(at->claim->inst, e, p->stanza) &&
	       load(p, at, e);
}

void mk_claimed(struct mk_parcel *p, const struct mk_claim_at *at, struct mk_entity *e)
{
	if (has_left_region(p)) {
		mk_route_again(p);
		return;
	}
	if (MK_UNLIKELY(awaits_replay(p, at))) {
		mk_route_postpone(p);
		return;
	}
	if (e == NULL && (p->dest.entity != NULL || p->to->local_n != 0))
		e = mk_entity_get(mk_parcel_entity(p));
	if (mk_filter_claimed(p, at, e))
		return;
	if (e == NULL) {
		handle(p, at, NULL);
		return;
	}
	mk_entity_keep(e);
	if (!starts_load(p, at, e))
		handle(p, at, e);
	mk_entity_unkeep(e);
}

void mk_claimed_for_region(struct mk_parcel *p)
{
	struct mk_claim_at at;
	struct mk_entity *e;

	if (!mk_claim_find(p->dest.entity, &at) || at.is_elsewhere) {  /* its plugin stops */
		mk_bounce_later(p->stanza, p->to);
		mk_parcel_free(p);
		return;
	}
	e = mk_entity_get(p->dest.entity);
	mk_entity_keep(e);
	if (!starts_load(p, &at, e))
		run_handler(p, &at, e);
	mk_entity_unkeep(e);
}

struct mk_jid *mk_claimed_entity(const struct mk_claim_at *at, const struct mk_stanza *s,
	const struct mk_jid *to)
{
	const struct mk_claim *c = &at->claim->r->claim;
	struct mk_jid *domain;
	struct mk_str name;

	if (at->is_elsewhere)
		return mk_jid_parse(mk_jid_domain(to), &domain) == 0 ? domain : NULL;
	if (c->entity == NULL || to->local_n != 0)
		return NULL;
	name = c->entity(at->claim->inst, s);
	return name.p != NULL ? mk_claim_entity(to, name) : NULL;
}
