/*
 * session/event.c - running a chain of handlers, and parking it for a job
 *
 * Runs on the entity's home worker. An event starts as its caller's stack
 * object, so that a chain of inline handlers costs no allocation; it is moved
 * to the heap when a handler needs a job. While parked, its entity is held:
 * what comes for the entity waits, so order is kept.
 */
#include "session/event.h"

#include <meerkat/claim.h>
#include <meerkat/form.h>
#include "base/cluster_ops.h"
#include "base/suspect.h"
#include "loop/worker.h"
#include "plugin/async.h"
#include "store/batched.h"
#include "store/store.h"
#include "session/parcel.h"
#include "session/trace.h"
#include "xml/refusal.h"
#include "base/ban.h"

typedef enum mk_verdict filter_fn(struct mk_inst *, void *);
typedef void notify_fn(struct mk_inst *, const void *);
typedef enum mk_verdict stored_filter_fn(struct mk_inst *, void *, struct mk_store *);
typedef void stored_notify_fn(struct mk_inst *, const void *, struct mk_store *);

enum {
	STANZAS = 1 << MK_EVENT_CLAIM | MK_STANZA_HOOKS,
	FILTERS = (STANZAS & ~(1 << MK_HOOK_message_accepted)) | 1 << MK_HOOK_session_lost,
	/* Filters between a sender's acknowledgement and the recipient. */
	AFTER_SENDER = 1 << MK_HOOK_stanza_service | 1 << MK_HOOK_s2s_in | 1 << MK_HOOK_s2s_out,
};

static inline bool is_filter(const struct mk_event *e) { return FILTERS >> e->hook & 1; }
static inline bool is_stanza(const struct mk_event *e) { return STANZAS >> e->hook & 1; }

/* ---- while somebody looks at handlers (step.h) ---------------------------------------- */

static struct mk_step_of step_of(const struct mk_event *e)
{
	return (struct mk_step_of){ .hook = e->hook, .dispatch = e->dispatch,
		.stanza = is_stanza(e) ? e->ev.stanza : NULL, .from = is_stanza(e) ? e->ev.from : NULL,
		.to = is_stanza(e) ? e->ev.to : NULL };
}

static void watch(struct mk_event *e)
{
	struct mk_step_of of = step_of(e);

	if (!e->is_watched)
		mk_watched_begin(&e->w, &of);
	e->is_watched = true;
}

/* i's handler has answered, perhaps that it needs a job. */
static __attribute__((noinline)) void watch_called(struct mk_event *e, struct mk_inst *i, enum mk_verdict v)
{
	struct mk_step_of of = step_of(e);

	if (is_stanza(e))
		mk_trace_verdict(e, i, v);
	if (e->is_watched && (v != MK_WAIT || e->job_fn == NULL))
		mk_watched_called(&e->w, &of, i, v);
}

static __attribute__((noinline)) void watch_end(struct mk_event *e, enum mk_verdict v)
{
	struct mk_step_of of = step_of(e);

	mk_trace_end(e, v);
	mk_watched_end(&e->w, &of, v);
}

/* ---- jobs --------------------------------------------------------------------------- */

/* An event on the heap, and what it has while a job is at work. */
struct parked {
	struct mk_event e;
	struct mk_entity *entity;      /* held; NULL = none                     */
	struct mk_inst *inst;          /* entered                               */
	enum mk_verdict verdict;
	struct mk_job job;
};
static inline struct parked *parked(struct mk_event *e)
{
	return MK_CONTAINER(e, struct parked, e);
}

static void advance(struct mk_event *e);

_Thread_local struct mk_stanza *mk_handled;
_Thread_local unsigned mk_events_parked;

/* NULL: nobody waits for it, or there are no other nodes. */
static struct mk_stanza *handling(const struct mk_event *e)
{
	if (MK_LIKELY(mk_cluster == NULL) || e->hook != MK_EVENT_CLAIM ||
	    e->ev.stanza->awaited == MK_AWAITED_NOT)
		return NULL;
	return mk_handled = mk_stanza_ref(mk_stanza_ticket(e->ev.stanza));
}

static void handling_is_over(struct mk_stanza *original)
{
	if (MK_LIKELY(original == NULL))
		return;
	mk_handled = NULL;
	mk_stanza_ticket_done(original);
	mk_stanza_unref(&original);
}

static inline void end(struct mk_event *e, enum mk_verdict v)
{
	e->then(e, v);
	if (e->from != NULL)
		mk_jid_unref(&e->from);
	if (e->to != NULL)
		mk_jid_unref(&e->to);
	if (MK_UNLIKELY(e->refusal != NULL))
		mk_free(e->refusal);
}

static void end_parked(struct parked *p, enum mk_verdict v)
{
	struct mk_dispatch *dispatch = (struct mk_dispatch *)p->e.dispatch;
	struct mk_session *ses = is_stanza(&p->e) ? p->e.ev.session : p->e.ses.session;
	struct mk_entity *entity = p->entity;

	mk_events_parked--;
	end(&p->e, v);
	mk_dispatch_unref(&dispatch);
	mk_free(p);
	if (ses != NULL)
		mk_session_unref(&ses);
	if (entity != NULL)
		mk_entity_release(entity);
}

static inline void finish(struct mk_event *e, enum mk_verdict v)
{
	if (MK_UNLIKELY(e->is_watched))
		watch_end(e, v);
	if (MK_UNLIKELY(e->parked))
		end_parked(parked(e), v);
	else
		end(e, v);
}

static void job_run(struct mk_job *j, void *thread_data)
{
	struct parked *p = MK_CONTAINER(j, struct parked, job);
	struct mk_store *st = thread_data;
	struct mk_event *e = &p->e;
	struct mk_meter meter;

	if (e->is_watched)
		mk_meter_begin(&meter, &e->w);
	mk_suspect.in_job = is_stanza(e) ? &e->ev.stanza : NULL;
	if (e->done_fn != NULL) {
		((mk_ev_work_fn *)e->job_fn)(p->inst, &e->ev, st, e->data);
	} else if (is_filter(e)) {
		p->verdict = ((stored_filter_fn *)e->job_fn)(p->inst, &e->ev, st);
	} else {
		((stored_notify_fn *)e->job_fn)(p->inst, &e->ev, st);
		p->verdict = MK_NEXT;
	}
	mk_suspect.in_job = NULL;
	if (e->is_watched)
		mk_meter_end(&meter, &e->w);
	mk_store_job_end(st);
}

/* The arguments of mk_ev_async, as the data of the event. */
struct async_call { mk_async_start_fn *start; mk_ev_done_fn *done; void *data; };

static enum mk_verdict async_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct async_call c = *(struct async_call *)data;

	mk_free(data);
	return c.done(i, ev, c.data);
}

/* The same for mk_ev_job_batched. */
struct batched_call { mk_ev_work_fn *work; mk_ev_done_fn *done; void *data; };

static void batched_work(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	const struct batched_call *c = data;

	c->work(i, ev, st, c->data);
}

static enum mk_verdict batched_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct batched_call c = *(struct batched_call *)data;

	mk_free(data);
	return c.done(i, ev, c.data);
}

static void submit(struct parked *p)
{
	p->job.is_urgent = p->entity != NULL;
	if (p->e.done_fn == async_done) {
		const struct async_call *c = p->e.data;
		mk_async_run(p->inst, &p->job, c->start, c->data);
	} else if (p->e.job_fn == (mk_any_fn *)batched_work) {
		const struct batched_call *c = p->e.data;
		mk_pool_submit_batched(p->inst->pool, &p->job, (uintptr_t)c->work, p->e.ev.to);
	} else {
		mk_pool_submit(p->inst->pool, &p->job);
	}
}

static void resume_delivery(struct mk_parcel *parcel, struct mk_entity *entity)
{
	struct parked *p = parcel->data;

	mk_parcel_free(parcel);
	mk_entity_hold(entity);
	mk_entity_unkeep(entity);
	advance(&p->e);
}

/* A session may have ended during the job of a delivery. What it gave back is older, so it goes first. */
static bool yields_to_given_back(struct parked *p)
{
	static const struct mk_parcel_kind resumption = { .run = resume_delivery };
	struct mk_parcel *parcel;

	if (!p->e.may_yield || p->entity == NULL || !mk_entity_has_given_back(p->entity))
		return false;
	parcel = mk_parcel_new(&resumption);
	parcel->to = mk_jid_ref(p->entity->jid);
	parcel->dest.worker = mk_self;
	parcel->data = p;
	mk_parcel_give_back(parcel);
	mk_entity_keep(p->entity);
	mk_entity_release(p->entity);
	return true;
}

static void job_done(struct mk_job *j)
{
	struct parked *p = MK_CONTAINER(j, struct parked, job);
	struct mk_event *e = &p->e;
	enum mk_verdict v = p->verdict;
	mk_ev_done_fn *done = e->done_fn;

	if (done != NULL) {
		struct mk_stanza *handled = handling(e);
		struct mk_meter meter;
		e->done_fn = NULL;
		e->job_fn = NULL;
		if (e->is_watched)
			mk_meter_begin(&meter, &e->w);
		mk_suspect.in_job = is_stanza(e) ? &e->ev.stanza : NULL;
		v = done(p->inst, &e->ev, e->data);
		mk_suspect.in_job = NULL;
		if (e->is_watched)
			mk_meter_end(&meter, &e->w);
		handling_is_over(handled);
		if (v == MK_WAIT && e->job_fn != NULL) {
			/* It found that it needs another. */
			submit(p);
			return;
		}
	}
	mk_inst_leave(p->inst);
	e->job_fn = NULL;
	if (e->is_watched || mk_is_watched())
		watch_called(e, p->inst, v);
	p->inst = NULL;
	e->h++;
	/* "Wait" is no answer of a job's. */
	if (v != MK_NEXT && v != MK_WAIT)
		finish(e, v);
	else if (!yields_to_given_back(p))
		advance(e);
}

/* e on the heap, with its entity held. */
static struct parked *move(const struct mk_event *from)
{
	struct parked *p = mk_alloc(sizeof *p);
	struct mk_event *e = &p->e;

	*e = *from;
	e->parked = true;
	mk_events_parked++;
	e->dispatch = mk_dispatch_ref(from->dispatch);
	if (is_stanza(e)) {
		/* Archives go by ids: those that come meanwhile get higher ones. */
		(void)mk_stanza_uid(e->ev.stanza);
		/* The host's own have no entity: they are at the sender's home. */
		const struct mk_jid *home = e->hook == MK_HOOK_stanza_recovered ? e->ev.from : e->ev.to;
		p->entity = e->ev.entity != NULL ? e->ev.entity
		          : home->local_n != 0 && e->hook != MK_HOOK_s2s_in ? mk_entity_get(home) : NULL;
		if (e->from == NULL && e->ev.from != NULL)
			e->from = mk_jid_ref(e->ev.from);
		if (e->to == NULL && e->ev.to != NULL)
			e->to = mk_jid_ref(e->ev.to);
		e->ev.from = e->from;
		e->ev.to = e->to;
		if (e->ev.session != NULL)
			mk_session_ref(e->ev.session);
	} else {
		p->entity = e->ses.entity;
		mk_session_ref(e->ses.session);
	}
	if (p->entity != NULL)
		mk_entity_hold(p->entity);
	return p;
}

/* Runs the current handler's fn in a job. false: its instance is stopping; go on
 * without it. */
static bool park(struct mk_event *e, mk_any_fn *fn)
{
	struct mk_inst *inst = e->h->inst;
	struct parked *p;

	if (!mk_inst_enter(inst))
		return false;
	if (mk_is_watched())
		watch(e);
	if (e->is_watched)
		mk_watched_waits(&e->w);
	p = e->parked ? parked(e) : move(e);
	p->inst = inst;
	p->e.job_fn = fn;
	p->job.run = job_run;
	p->job.done = job_done;
	submit(p);
	return true;
}

static inline enum mk_verdict call(struct mk_event *e, const struct mk_handler *h, bool filters)
{
	if (filters)
		return ((filter_fn *)h->fn)(h->inst, &e->ev);
	((notify_fn *)h->fn)(h->inst, &e->ses);
	return MK_NEXT;
}

static __attribute__((noinline)) enum mk_verdict call_watched(struct mk_event *e, const struct mk_handler *h,
	bool filters)
{
	struct mk_meter meter;
	enum mk_verdict v;

	watch(e);
	mk_meter_begin(&meter, &e->w);
	v = call(e, h, filters);
	mk_meter_end(&meter, &e->w);
	watch_called(e, h->inst, v);
	return v;
}

/* None of the three changes while the chain runs: park() ends that. */
static inline __attribute__((always_inline)) void run_chain(struct mk_event *e, bool filters, bool is_watched,
	bool is_parked)
{
	_Atomic(const char *) *const doing = &mk_self->doing;
	struct mk_stanza *const *const outer = mk_suspect.stanza;
	enum mk_verdict v = MK_NEXT;

	if (is_stanza(e))
		mk_suspect.stanza = &e->ev.stanza;
	for (const struct mk_handler *h = e->h; h != e->end; h++) {
		/* A stack event runs on the snapshot of now; a parked one may meet
		 * an instance that stopped meanwhile. */
		if (is_parked &&
		    atomic_load_explicit(&h->inst->state, memory_order_acquire) > MK_INST_RUNNING)
			continue;
		if (h->run == MK_STORED) {
			e->h = h;
			if (park(e, h->fn))
				goto waits;
			continue;
		}
		atomic_store_explicit(doing, h->plugin, memory_order_relaxed);
		v = is_watched ? call_watched(e, h, filters) : call(e, h, filters);
		if (MK_LIKELY(v == MK_NEXT))
			continue;
		e->h = h;
		while (v == MK_WAIT) {
			mk_any_fn *fn = e->job_fn;
			mk_ev_done_fn *done = e->done_fn;
			e->job_fn = NULL;
			if (fn != NULL && park(e, fn))
				goto waits;
			e->done_fn = NULL;
			v = done != NULL ? done(h->inst, &e->ev, e->data) : MK_NEXT;
			if (v == MK_WAIT && e->job_fn == NULL)
				v = MK_NEXT;
		}
		if (v != MK_NEXT) {
			e->h++;
			break;
		}
	}
	atomic_store_explicit(doing, NULL, memory_order_relaxed);
	mk_suspect.stanza = outer;     /* before the stanza may be freed        */
	finish(e, v);
	return;
waits:
	mk_suspect.stanza = outer;
}

static __attribute__((noinline)) void run_any_chain(struct mk_event *e)
{
	run_chain(e, is_filter(e), mk_is_watched(), e->parked);
}

/* The case of nearly every stanza has a loop of its own, without the tests. */
static void advance(struct mk_event *e)
{
	if (MK_LIKELY(is_filter(e) && !mk_is_watched() && !e->parked))
		run_chain(e, true, false, false);
	else
		run_any_chain(e);
}

_Atomic(mk_event_gate_fn *) mk_event_gate;

static __attribute__((noinline)) void advance_through_gate(struct mk_event *e)
{
	mk_event_gate_fn *gate = atomic_load(&mk_event_gate);
	enum mk_verdict v = MK_NEXT;

	if (gate != NULL && is_stanza(e) && e->ev.stanza->kind == MK_MESSAGE)
		v = gate(e);
	if (v == MK_NEXT)
		advance(e);
	else
		finish(e, v);
}

static inline __attribute__((always_inline)) void run(struct mk_event *e, const struct mk_dispatch *d)
{
	static _Thread_local uint64_t serial;

	e->dispatch = d;
	e->serial = ++serial;
	/* A handler may end the session, and with it the entity, that those after
	 * it and then() look at. */
	struct mk_session *ses = is_stanza(e) ? e->ev.session : e->ses.session;
	struct mk_entity *entity = is_stanza(e) ? e->ev.entity : e->ses.entity;
	if (ses != NULL)
		mk_session_ref(ses);
	if (entity != NULL)
		mk_entity_keep(entity);
	if (MK_LIKELY(atomic_load_explicit(&mk_event_gate, memory_order_relaxed) == NULL))
		advance(e);
	else
		advance_through_gate(e);
	if (entity != NULL)
		mk_entity_unkeep(entity);
	if (ses != NULL)
		mk_session_unref(&ses);
}

void mk_event_run(struct mk_event *e, const struct mk_dispatch *d)
{
	const struct mk_chain *c = &d->chain[e->hook][0];

	if (is_stanza(e))
		c = mk_dispatch_chain(d, e->hook, (unsigned)__builtin_ctz(e->ev.match),
			e->ev.entity != NULL ? e->ev.entity->skipped : 0);
	e->h = c->h;
	e->end = c->h + c->n;
	run(e, d);
}

void mk_event_run_from(struct mk_event *e, const struct mk_dispatch *d, int prio)
{
	const struct mk_chain *c = mk_dispatch_chain(d, e->hook, (unsigned)__builtin_ctz(e->ev.match),
		e->ev.entity != NULL ? e->ev.entity->skipped : 0);

	e->h = c->h;
	e->end = c->h + c->n;
	while (e->h != e->end && e->h->prio < prio)
		e->h++;
	run(e, d);
}

void mk_event_run_below(struct mk_event *e, const struct mk_dispatch *d, int prio)
{
	mk_event_run_between(e, d, INT32_MIN, prio);
}

void mk_event_run_between(struct mk_event *e, const struct mk_dispatch *d, int from, int below)
{
	const struct mk_chain *c = mk_dispatch_chain(d, e->hook, (unsigned)__builtin_ctz(e->ev.match),
		e->ev.entity != NULL ? e->ev.entity->skipped : 0);

	e->h = e->end = c->h;
	while (e->end != c->h + c->n && e->end->prio < below)
		e->end++;
	while (e->h != e->end && e->h->prio < from)
		e->h++;
	run(e, d);
}

void mk_event_run_one(struct mk_event *e, const struct mk_dispatch *d,
	const struct mk_handler *h)
{
	struct mk_stanza *handled = handling(e);

	e->h = h;
	e->end = h + 1;
	run(e, d);
	handling_is_over(handled);
}

/* ---- what handlers may do with an event --------------------------------------- */

static struct mk_event *event_of(const struct mk_ev_stanza *ev)
{
	return MK_CONTAINER(ev, struct mk_event, ev);
}

enum mk_verdict mk_ev_job(struct mk_ev_stanza *ev, mk_ev_job_fn *fn)
{
	struct mk_event *e = event_of(ev);

	/* stanza_out can't wait. */
	mk_assert(mk_self != NULL && e->hook != MK_HOOK_stanza_out);
	e->job_fn = (mk_any_fn *)fn;
	return MK_WAIT;
}

enum mk_verdict mk_ev_job_then(struct mk_ev_stanza *ev, mk_ev_work_fn *work,
	mk_ev_done_fn *done, void *data)
{
	struct mk_event *e = event_of(ev);

	mk_ev_job(ev, (mk_ev_job_fn *)(mk_any_fn *)work);
	e->done_fn = done;
	e->data = data;
	return MK_WAIT;
}

bool mk_stanza_is_batched(const struct mk_stanza *s)
{
	return s->kind == MK_MESSAGE &&
		(s->type == MK_TYPE_GROUPCHAT || (s->from != NULL && (s->from->local_n == 0 ||
			(mk_jid_is_bare(s->from) && mk_claim_domain(s->from).n != 0))));
}

enum mk_verdict mk_ev_job_batched(struct mk_ev_stanza *ev, mk_ev_work_fn *work, mk_ev_done_fn *done,
	void *data)
{
	if (!mk_stanza_is_batched(ev->stanza) || ev->to == NULL || ev->to->local_n == 0)
		return mk_ev_job_then(ev, work, done, data);
	struct batched_call *c = mk_alloc(sizeof *c);

	*c = (struct batched_call){ work, done, data };
	return mk_ev_job_then(ev, batched_work, batched_done, c);
}

enum mk_verdict mk_ev_async(struct mk_ev_stanza *ev, mk_async_start_fn *start, mk_ev_done_fn *done,
	void *data)
{
	struct async_call *c = mk_alloc(sizeof *c);

	*c = (struct async_call){ start, done, data };
	/* submit() recognises async_done, and does not call start as a job. */
	return mk_ev_job_then(ev, (mk_ev_work_fn *)(mk_any_fn *)start, async_done, c);
}

enum mk_verdict mk_ev_refuse(struct mk_ev_stanza *ev, uint16_t error,
	const char *text)
{
	struct mk_event *e = event_of(ev);

	mk_free(e->refusal);
	e->refusal = text != NULL ? mk_strdup(text) : NULL;
	ev->error = error;
	ev->error_text = e->refusal;
	return MK_FAIL;
}

void mk_ev_replace(struct mk_ev_stanza *ev, struct mk_stanza **s)
{
	struct mk_event *e = event_of(ev);

	/* The addresses of the event stay; they may be the old stanza's own. */
	if (e->from == NULL)
		e->from = mk_jid_ref(ev->from);
	if (e->to == NULL)
		e->to = mk_jid_ref(ev->to);
	ev->from = e->from;
	ev->to = e->to;
	/* The sender may be acknowledged for the old stanza, whose journal record and tickets must
	 * stay until the new one has arrived. */
	if ((AFTER_SENDER >> e->hook & 1) && (*s)->original == NULL) {
		(*s)->original = mk_stanza_ref(ev->stanza);
		(*s)->awaited = ev->stanza->awaited;
	}
	mk_stanza_seal(*s);
	mk_stanza_unref(&ev->stanza);
	ev->stanza = *s;
	*s = NULL;
}

void mk_ev_set_attr(struct mk_ev_stanza *ev, const char *name, const char *value)
{
	struct mk_stanza *s = mk_stanza_edit(&ev->stanza);
	mk_elem_set(s->root, name, value);
}

struct mk_elem *mk_ev_add(struct mk_ev_stanza *ev, const char *name, const char *xmlns)
{
	struct mk_stanza *s = mk_stanza_edit_children(&ev->stanza);
	return mk_elem_add(s->root, name, xmlns);
}

void mk_ev_add_id(struct mk_ev_stanza *ev, const struct mk_jid *by, int64_t uid)
{
	uint8_t was_sealed = ev->stanza->flags & MK_STANZA_SEALED;
	struct mk_stanza *s = mk_stanza_edit_children(&ev->stanza);

	mk_stanza_id_add(s->root, by, uid);
	/* Nothing that sealing looks at is another. */
	s->flags |= was_sealed;
}

unsigned mk_ev_strip_if(struct mk_ev_stanza *ev, mk_ev_strip_fn *is, void *arg)
{
	struct mk_elem *c = mk_elem_first(mk_stanza_elem(ev->stanza));

	while (c != NULL && !is(c, arg))
		c = mk_elem_next(c);
	if (c == NULL)
		return 0;
	return mk_elem_remove_if(mk_stanza_edit_children(&ev->stanza)->root, is, arg);
}

/* The same address, in whatever spelling a client gave it. */
static bool is_address(const char *given, const char *by)
{
	struct mk_jid *a = NULL, *b = NULL;
	bool same;

	if (given == NULL || strcmp(given, by) == 0)
		return given != NULL;
	same = mk_jid_parsez(given, &a) == 0 && mk_jid_parsez(by, &b) == 0 && mk_jid_eq(a, b);
	mk_jid_unref(&a);
	mk_jid_unref(&b);
	return same;
}

struct strip { const char *name, *xmlns, *by; };

static bool is_stripped(const struct mk_elem *c, void *arg)
{
	const struct strip *s = arg;

	return mk_elem_is(c, s->name, s->xmlns) &&
	       (s->by == NULL || is_address(mk_elem_attr(c, "by"), s->by));
}

unsigned mk_ev_strip(struct mk_ev_stanza *ev, const char *name, const char *xmlns,
	const char *by)
{
	struct strip s = { name, xmlns, by };

	return mk_ev_strip_if(ev, is_stripped, &s);
}

void mk_ev_deliver(struct mk_ev_stanza *ev, struct mk_session *s)
{
	struct mk_event *e = event_of(ev);
	bool takes;

	mk_assert(mk_self != NULL);
	MK_CHECK(s, MK_SESSION_MAGIC);
	takes = MK_LIKELY(!(s->flags & MK_SES_DORMANT)) || !mk_stanza_outlives_session(ev->stanza) ||
		ev->stanza->type == MK_TYPE_HEADLINE;
	s->last_event = e->serial;
	if (MK_UNLIKELY(!mk_session_offer(s, ev->stanza, ev->to, e->is_again)))
		e->is_refused = true;
	else if (takes)
		e->taken = true;
}

bool mk_ev_was_delivered_to(const struct mk_ev_stanza *ev, const struct mk_session *s)
{
	return s->last_event == event_of(ev)->serial;
}

bool mk_ev_is_taken(const struct mk_ev_stanza *ev) { return event_of(ev)->taken; }
