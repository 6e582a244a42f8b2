/*
 * route/iq.c - IQ requests to handlers, and answers to what was asked
 *
 * A request runs at the home of the sender (to the host) or of the account
 * (to an account), where it stays in a list until it is answered, so that an
 * instance that stops leaves nobody without an answer. The request lives in
 * the arena of its answer. Each gets exactly one.
 */
#include "route/route.h"

#include <meerkat/error.h>
#include <meerkat/send.h>

#include "domain/region.h"
#include "domain/claim.h"
#include "loop/job_wait.h"
#include "loop/worker.h"
#include "plugin/async.h"
#include "plugin/orphan.h"
#include "plugin/workaround.h"
#include "session/credential.h"
#include "session/order.h"
#include "store/store.h"
#include "base/ban.h"

#define REQ_MAGIC 0x69717265u
enum { REQ_OPEN, REQ_ANSWERED };

struct mk_iq_req {
	uint32_t magic;
	struct mk_list node;           /* in here.requests, at home             */
	struct mk_worker *home;
	struct mk_stanza *stanza, *answer;     /* refs                          */
	const struct mk_elem *payload;
	struct mk_jid *to;             /* ref                                   */
	struct mk_jid *at;             /* of the entity that it is for: ref or NULL */
	struct mk_session *session;    /* ref or NULL                           */
	int64_t credential;            /* of that session                       */
	struct mk_entity *held;        /* or NULL                               */
	struct mk_inst *inst;          /* entered while in a job                */
	const struct mk_iq *handler;
	void *data;
	int (*stored_fn)(struct mk_inst *, struct mk_iq_req *, struct mk_store *);
	void (*done_fn)(struct mk_inst *, struct mk_iq_req *, int);
	struct {                       /* of mk_iq_async                        */
		mk_async_start_fn *start;
		void (*done)(struct mk_inst *, struct mk_iq_req *, void *);
		void *data;
	} async;
	struct mk_job job;
	bool job_wanted, in_job, in_handler, is_sent;
	bool is_orphan;                /* answered by the core (plugin/orphan.h); inst is a ref */
	uint8_t state;
	struct mk_watched *watched;    /* NULL: nobody looks (session/step.h)   */
	bool *ended;                   /* while its second half runs: set when it
	                                * is answered, and so gone              */
	int err;
};

/* This worker's. */
static _Thread_local struct {
	struct mk_map asked;           /* by id                                 */
	struct mk_list requests;       /* not answered yet                      */
} here;

/* ---- while somebody looks at handlers ---------------------------------------------- */

static struct mk_step_of step_of(const struct mk_iq_req *r)
{
	return (struct mk_step_of){ .hook = MK_STEP_IQ, .dispatch = mk_dispatch(r->inst->type),
		.stanza = r->stanza, .from = r->stanza->from, .to = r->to };
}

static void watch(struct mk_iq_req *r)
{
	struct mk_step_of of = step_of(r);

	r->watched = mk_arena_alloc(r->answer->arena, sizeof *r->watched);
	mk_watched_begin(r->watched, &of);
}

/* It is about to be answered. */
static void watch_end(struct mk_iq_req *r)
{
	struct mk_watched *w = r->watched;
	struct mk_step_of of = step_of(r);
	enum mk_verdict v = r->answer->type == MK_TYPE_ERROR ? MK_FAIL : MK_DONE;

	r->watched = NULL;
	mk_watched_called(w, &of, r->inst, v);
	mk_watched_end(w, &of, v);
}

static enum mk_verdict call_watched(struct mk_iq_req *r)
{
	struct mk_meter meter;
	enum mk_verdict v;

	watch(r);
	mk_meter_begin(&meter, r->watched);
	v = r->handler->fn(r->inst, r);
	mk_meter_end(&meter, r->watched);
	return v;
}

/* ---- answers ---------------------------------------------------------------------- */

/* Whether the answer can be outdated. An account's empty result may mean "unchanged" (RFC 6121 2.6.3). */
static bool reports_state(const struct mk_iq_req *r)
{
	return (r->answer->type == MK_TYPE_RESULT && mk_elem_first(r->answer->root) != NULL) ||
	       (r->stanza->type == MK_TYPE_GET && r->to->local_n != 0);
}

/* r lives on in the answer's arena. */
static void send_now(struct mk_iq_req *r)
{
	struct mk_stanza *answer = mk_stanza_ref(r->answer);

	r->is_sent = true;
	if (answer->to != NULL)
		mk_route(&answer, answer->to);
	else
		mk_stanza_unref(&answer);
	if (r->session != NULL && reports_state(r))
		mk_order_result_routed(r->session);
}

/* The end of a session waits for the request that holds its entity (session/ending.h). */
static void note_hold(const struct mk_iq_req *r, bool holds)
{
	if (r->held != NULL && r->session != NULL)
		r->session->has_ordered_request = holds;
}

static void req_end(struct mk_iq_req *r)
{
	struct mk_stanza *answer = r->answer;
	struct mk_entity *held = r->held;

	if (MK_UNLIKELY(r->watched != NULL))
		watch_end(r);
	if (r->ended != NULL)
		*r->ended = true;
	if (MK_UNLIKELY(r->is_orphan)) {
		mk_orphan_remove(&r->node);
		mk_inst_unref(r->inst);
	} else {
		mk_list_remove(&r->node);
	}
	if (!r->is_sent)
		send_now(r);
	mk_stanza_unref(&r->stanza);
	note_hold(r, false);
	if (r->session != NULL)
		mk_session_unref(&r->session);
	mk_jid_unref(&r->to);
	mk_jid_unref(&r->at);
	r->magic = 0;
	r->answer = NULL;
	mk_stanza_unref(&answer);
	if (held != NULL)
		mk_entity_release(held);
}

/* The answer is complete. From a job it is sent when that has ended. */
static void answered(struct mk_iq_req *r)
{
	mk_assert(r->state == REQ_OPEN);
	r->state = REQ_ANSWERED;
	if (r->in_job || (r->is_orphan && r->in_handler))
		return;
	mk_assert(mk_self == r->home || r->is_orphan);
	if (r->in_handler)             /* what the handler sends next follows the answer */
		send_now(r);
	else
		req_end(r);
}

void mk_iq_result(struct mk_iq_req *r, struct mk_elem *payload)
{
	MK_CHECK(r, REQ_MAGIC);
	if (payload != NULL)
		mk_elem_adopt(r->answer->root, payload);
	answered(r);
}

static void error_build(struct mk_iq_req *r, uint16_t error, const char *text, const char *type,
	const struct mk_elem *detail)
{
	struct mk_stanza *e = mk_stanza_error(r->stanza, error, text);

	MK_CHECK(r, REQ_MAGIC);
	mk_assert(e != NULL);
	/* The request lives in the first answer's arena: keep that, and put the
	 * error in its place. */
	struct mk_elem *root = mk_elem_copy(r->answer->arena, e->root);
	mk_elem_set(r->answer->root, "type", "error");
	r->answer->type = MK_TYPE_ERROR;
	r->answer->match = MK_M_ANSWER;
	while (mk_elem_first(r->answer->root) != NULL)
		mk_elem_remove(r->answer->root, mk_elem_first(r->answer->root));
	for (struct mk_elem *c = mk_elem_first(root), *next; c != NULL; c = next) {
		next = mk_elem_next(c);
		mk_elem_remove(root, c);
		if (type != NULL && strcmp(c->name, "error") == 0)
			mk_elem_set(c, "type", type);
		if (detail != NULL && strcmp(c->name, "error") == 0)
			mk_elem_adopt(c, mk_elem_copy(r->answer->arena, detail));
		mk_elem_adopt(r->answer->root, c);
	}
	mk_stanza_unref(&e);
}

static void error_typed(struct mk_iq_req *r, uint16_t error, const char *text, const char *type,
	const struct mk_elem *detail)
{
	error_build(r, error, text, type, detail);
	answered(r);
}

void mk_iq_error_with_payload(struct mk_iq_req *r, uint16_t error, const struct mk_elem *payload)
{
	struct mk_elem *root = r->answer->root, *e;

	error_build(r, error, NULL, NULL, NULL);
	e = mk_elem_child(root, "error", MK_NS_CLIENT);
	while (mk_elem_first(root) != NULL)
		mk_elem_remove(root, mk_elem_first(root));
	mk_elem_add_copy(root, payload);
	mk_elem_adopt(root, e);
	answered(r);
}

void mk_iq_error(struct mk_iq_req *r, uint16_t error, const char *text)
{
	error_typed(r, error, text, NULL, NULL);
}

void mk_iq_error_with(struct mk_iq_req *r, uint16_t error, const struct mk_elem *detail,
	const char *text)
{
	error_typed(r, error, text, NULL, detail);
}

void mk_iq_error_typed(struct mk_iq_req *r, uint16_t error, const char *type,
	const struct mk_elem *detail, const char *text)
{
	error_typed(r, error, text, type, detail);
}

enum mk_verdict mk_iq_job_then(struct mk_iq_req *r,
	int (*stored_fn)(struct mk_inst *, struct mk_iq_req *, struct mk_store *),
	void (*done)(struct mk_inst *i, struct mk_iq_req *r, int err))
{
	r->done_fn = done;
	return mk_iq_job(r, stored_fn);
}

static void async_done(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	(void)err;
	r->async.done(i, r, r->async.data);
}

enum mk_verdict mk_iq_async(struct mk_iq_req *r, mk_async_start_fn *start,
	void (*done)(struct mk_inst *i, struct mk_iq_req *r, void *data), void *data)
{
	r->async.start = start;
	r->async.done = done;
	r->async.data = data;
	r->err = 0;
	return mk_iq_job_then(r, NULL, async_done);
}

const struct mk_stanza *mk_iq_stanza(const struct mk_iq_req *r) { return r->stanza; }
const struct mk_elem *mk_iq_payload(const struct mk_iq_req *r) { return r->payload; }
bool mk_iq_is_set(const struct mk_iq_req *r) { return r->stanza->type == MK_TYPE_SET; }
const struct mk_jid *mk_iq_from(const struct mk_iq_req *r) { return r->stanza->from; }
const struct mk_jid *mk_iq_to(const struct mk_iq_req *r) { return r->to; }
struct mk_session *mk_iq_session(const struct mk_iq_req *r) { return r->session; }
int64_t mk_iq_credential(const struct mk_iq_req *r) { return r->credential; }
struct mk_entity *mk_iq_entity(const struct mk_iq_req *r)
{
	return r->at != NULL ? mk_entity_find(r->at) : NULL;
}
struct mk_arena *mk_iq_arena(const struct mk_iq_req *r) { return r->answer->arena; }
void **mk_iq_data(struct mk_iq_req *r) { return &r->data; }

/* ---- jobs ------------------------------------------------------------------------ */

static void job_run(struct mk_job *j, void *thread_data)
{
	struct mk_iq_req *r = MK_CONTAINER(j, struct mk_iq_req, job);
	struct mk_watched *w = r->watched;
	struct mk_meter meter;

	if (w != NULL)
		mk_meter_begin(&meter, w);
	mk_cancel = (struct mk_cancel){ mk_inst_is_overdue, r->inst };
	mk_awaiting_worker = j->home;
	r->err = r->stored_fn(r->inst, r, thread_data);
	mk_awaiting_worker = NULL;
	mk_cancel.is_due = NULL;
	if (w != NULL)
		mk_meter_end(&meter, w);
	mk_store_job_end(thread_data);
}

/* The second half of one that is answered already, or will be by the caller. */
static void done_before(struct mk_iq_req *r, int err)
{
	void (*done)(struct mk_inst *, struct mk_iq_req *, int) = r->done_fn;

	r->done_fn = NULL;
	r->in_handler = true;
	done(r->inst, r, err);
	r->in_handler = false;
}

static void submit(struct mk_iq_req *r);

/* The second half of one that is open: it answers, and r is gone then, or finds that
 * it needs another job. */
static void done_open(struct mk_iq_req *r)
{
	void (*done)(struct mk_inst *, struct mk_iq_req *, int) = r->done_fn;
	struct mk_entity *held = r->held;
	bool ended = false;

	r->done_fn = NULL;
	r->job_wanted = false;
	r->ended = &ended;
	/* The answer releases the entity, but what waits for it must not run before done has returned. */
	if (held != NULL)
		mk_entity_hold(held);
	done(r->inst, r, 0);
	if (!ended) {
		r->ended = NULL;
		if (r->job_wanted)
			submit(r);
	}
	if (held != NULL)
		mk_entity_release(held);
}

static void job_done(struct mk_job *j)
{
	struct mk_iq_req *r = MK_CONTAINER(j, struct mk_iq_req, job);
	struct mk_inst *inst = r->inst;

	r->in_job = false;
	if (r->done_fn != NULL && r->state == REQ_OPEN && r->err >= 0) {
		done_open(r);
		mk_inst_leave(inst);
		return;
	}
	if (r->done_fn != NULL)
		done_before(r, r->err);
	mk_inst_leave(inst);
	if (r->state == REQ_ANSWERED)
		req_end(r);
	else if (r->err < 0)
		error_typed(r, MK_ERR_INTERNAL_SERVER_ERROR, NULL, "wait", NULL);
	/* else: it will be answered later */
}

static void submit(struct mk_iq_req *r)
{
	if (!mk_inst_enter(r->inst)) {
		if (r->done_fn != NULL)
			done_before(r, -MK_ECLOSED);
		if (r->state == REQ_ANSWERED) {
			req_end(r);
			return;
		}
		mk_iq_error(r, MK_ERR_SERVICE_UNAVAILABLE, NULL);
		return;
	}
	r->in_job = true;
	r->job.run = job_run;
	r->job.done = job_done;
	if (!(r->handler->flags & MK_IQ_UNORDERED) && r->held == NULL) {
		/* The request may have outlived its session, and the entity of that. */
		r->held = r->session != NULL ? mk_entity_find(r->session->jid)
		          : r->at != NULL ? mk_entity_get(r->at) : NULL;
		if (r->held != NULL)
			mk_entity_hold(r->held);
		note_hold(r, true);
	}
	r->job.is_urgent = r->held != NULL;
	if (r->done_fn == async_done)
		mk_async_run(r->inst, &r->job, r->async.start, r->async.data);
	else
		mk_pool_submit(r->inst->pool, &r->job);
}

enum mk_verdict mk_iq_job(struct mk_iq_req *r,
	int (*stored_fn)(struct mk_inst *, struct mk_iq_req *, struct mk_store *))
{
	MK_CHECK(r, REQ_MAGIC);
	r->stored_fn = stored_fn;
	r->job_wanted = true;
	/* Otherwise who has called the handler, or its second half, begins it. */
	if (!r->in_handler && r->ended == NULL)
		submit(r);
	return MK_WAIT;
}

/* ---- dispatch ---------------------------------------------------------------------- */

static const struct mk_iq_entry *find(const struct mk_dispatch *d, const struct mk_elem *payload,
	const struct mk_stanza *s, const struct mk_jid *to, uint32_t *kind)
{
	bool is_set = s->type == MK_TYPE_SET;
	const struct mk_iq_entry *h = mk_dispatch_iq(d, payload->xmlns, payload->name, *kind,
		is_set, NULL);

	if (*kind == MK_IQ_HOST)
		return h;
	if (h != NULL && (mk_jid_bare_eq(s->from, to) || (h->iq->flags & MK_IQ_OTHERS)))
		return h;
	if (h == NULL && s->to == NULL) {
		*kind = MK_IQ_HOST;
		return mk_dispatch_iq(d, payload->xmlns, payload->name, *kind, is_set, NULL);
	}
	return NULL;
}

/* RFC 6120 8.2.3: an id, and exactly one child element. */
static bool is_whole(const struct mk_stanza *s)
{
	const struct mk_elem *payload = mk_elem_first(s->root);

	return s->id != NULL && payload != NULL && mk_elem_next(payload) == NULL;
}

/* at: of the entity that it is for, or NULL. Takes s. */
static void handle(struct mk_stanza *s, const struct mk_jid *to, const struct mk_jid *at,
	uint32_t kind, struct mk_session *ses, const struct mk_iq_entry *h)
{
	/* Answers come from what was asked: nothing, if nothing was. */
	struct mk_stanza *answer = mk_stanza_new(MK_IQ, "result", s->to != NULL ? to : NULL, s->from);
	struct mk_iq_req *r = mk_arena_alloc(answer->arena, sizeof *r);
	mk_stanza_set_id(answer, s->id);
	r->magic = REQ_MAGIC;
	r->home = mk_self;
	r->stanza = s;
	r->answer = answer;
	r->payload = mk_elem_first(s->root);
	r->to = kind == MK_IQ_HOST && s->to == NULL ? mk_jid_to_domain(to) : mk_jid_ref(to);
	r->at = at != NULL ? mk_jid_ref(at) : NULL;
	r->session = ses != NULL ? mk_session_ref(ses) : NULL;
	r->credential = mk_session_credential(ses);
	r->inst = h->inst;
	r->handler = h->iq;
	mk_list_push(&here.requests, &r->node);

	if (h->iq->stored_fn != NULL) {
		if (mk_is_watched())
			watch(r);
		r->stored_fn = h->iq->stored_fn;
		submit(r);
		return;
	}
	r->in_handler = true;
	atomic_store_explicit(&mk_self->doing, h->inst->module->plugin->name, memory_order_relaxed);
	enum mk_verdict v = MK_UNLIKELY(mk_is_watched()) ? call_watched(r) : h->iq->fn(h->inst, r);
	atomic_store_explicit(&mk_self->doing, NULL, memory_order_relaxed);
	r->in_handler = false;
	if (r->state == REQ_ANSWERED)
		req_end(r);
	else if (v == MK_WAIT && r->job_wanted)
		submit(r);
	else if (v == MK_FAIL)
		mk_iq_error(r, MK_ERR_BAD_REQUEST, NULL);
	else if (v != MK_DONE)
		mk_iq_error(r, MK_ERR_SERVICE_UNAVAILABLE, NULL);
}

/* Whether a plugin takes it from whoever would handle it. */
static bool is_diverted(const struct mk_dispatch *d, struct mk_stanza *s, const struct mk_jid *to)
{
	for (uint32_t k = 0; k < d->divert_count; k++)
		if (d->diverts[k].fn(d->diverts[k].inst, s, to))
			return true;
	return false;
}

void mk_iq_dispatch(struct mk_stanza **sp, const struct mk_jid *to, uint32_t kind,
	struct mk_session *ses, struct mk_host_type *type)
{
	struct mk_stanza *s = *sp;
	const struct mk_dispatch *d = mk_dispatch(type);
	const struct mk_iq_entry *h;

	*sp = NULL;
	if (!is_whole(s)) {
		mk_bounce(s, MK_ERR_BAD_REQUEST, NULL);
		mk_stanza_unref(&s);
		return;
	}
	if (is_diverted(d, s, to)) {
		mk_stanza_unref(&s);
		return;
	}
	h = find(d, mk_elem_first(s->root), s, to, &kind);
	if (h == NULL) {
		uint16_t error = MK_ERR_SERVICE_UNAVAILABLE;

		if (ses != NULL && mk_type_workaround(type, MK_WA_UNKNOWN_REQUESTS)) {
			if (mk_streq(mk_elem_xmlns(mk_elem_first(s->root)), "jabber:client"))
				error = MK_ERR_BAD_REQUEST;
			else if (to->local_n == 0)
				error = MK_ERR_FEATURE_NOT_IMPLEMENTED;
		}
		mk_bounce(s, error, NULL);
		mk_stanza_unref(&s);
		return;
	}
	handle(s, to, to->local_n != 0 ? to : NULL, kind, ses, h);
}

static bool has_name(const struct mk_jid *service)
{
	struct mk_claim_at at;

	return mk_claim_find(service, &at) && at.claim->r->claim.name != NULL;
}

bool mk_iq_dispatch_claim(struct mk_stanza **sp, const struct mk_jid *to, struct mk_entity *e,
	const struct mk_dispatch *d, const struct mk_inst *owner)
{
	uint32_t kind = to->local_n != 0 ? MK_IQ_ROOM : MK_IQ_SERVICE;
	struct mk_stanza *s = *sp;
	struct mk_elem *payload = mk_elem_first(s->root);
	const struct mk_iq_entry *h;

	if (!is_whole(s)) {
		mk_bounce(s, MK_ERR_BAD_REQUEST, NULL);
		mk_stanza_unref(sp);
		return true;
	}
	h = mk_dispatch_iq(d, payload->xmlns, payload->name, kind, s->type == MK_TYPE_SET, owner);
	if (h == NULL && kind == MK_IQ_SERVICE && has_name(to))
		h = mk_dispatch_iq(d, payload->xmlns, payload->name, MK_IQ_SERVICES,
			s->type == MK_TYPE_SET, NULL);
	if (h == NULL)
		return false;
	*sp = NULL;
	handle(s, to, e != NULL ? e->jid : NULL, kind, NULL, h);
	return true;
}

/* ---- asking ------------------------------------------------------------------------- */

struct asked {
	struct mk_map_node node;
	struct mk_wtimer timer;
	struct mk_inst *inst;
	mk_iq_answer_fn *fn;
	void *data;
	struct mk_jid *to;             /* who was asked                         */
	struct mk_jid *actor;          /* of mk_iq_ask_for, or NULL             */
	struct asked *next;            /* while mk_iq_drop is at it             */
	char id[32];
};

static _Atomic uint32_t pending;       /* of all workers                        */

uint32_t mk_iq_pending(void) { return atomic_load(&pending); }

static bool id_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	const struct asked *a = MK_CONTAINER(n, struct asked, node);
	return strlen(a->id) == key_n && memcmp(a->id, key, key_n) == 0;
}

/* Out of the table already. Frees it. */
static void asked_tell(struct asked *a, const struct mk_stanza *answer)
{
	mk_wtimer_stop(&a->timer);
	atomic_fetch_sub(&pending, 1);
	if (mk_inst_enter(a->inst)) {
		a->fn(a->inst, answer, a->data);
		mk_inst_leave(a->inst);
	} else {
		a->fn(a->inst, NULL, a->data);
	}
	mk_jid_unref(&a->to);
	mk_jid_unref(&a->actor);
	mk_free(a);
}

static void asked_end(struct asked *a, const struct mk_stanza *answer)
{
	mk_map_remove(&here.asked, &a->node);
	asked_tell(a, answer);
}

static void asked_timeout(struct mk_wtimer *t)
{
	asked_end(MK_CONTAINER(t, struct asked, timer), NULL);
}

/* Gives *s an id, and waits for the answer with that id. */
static struct asked *asked_new(struct mk_inst *i, struct mk_stanza **s, int64_t timeout_ms,
	mk_iq_answer_fn *fn, void *data)
{
	struct asked *a = mk_alloc(sizeof *a);

	mk_assert(mk_self != NULL && (*s)->to != NULL);
	size_t n = mk_region_id_prefix((*s)->from, a->id);

	mk_token(a->id + n, sizeof a->id - n, 16);
	mk_stanza_set_id(*s, a->id);
	a->inst = i;
	a->fn = fn;
	a->data = data;
	a->to = mk_jid_ref((*s)->to);
	mk_map_insert(&here.asked, &a->node, mk_hash_bytes(a->id, strlen(a->id)));
	atomic_fetch_add(&pending, 1);
	mk_wtimer_start(&a->timer, timeout_ms, asked_timeout);
	return a;
}

void mk_iq_ask(struct mk_inst *i, struct mk_stanza **s, int64_t timeout_ms,
	mk_iq_answer_fn *fn, void *data)
{
	asked_new(i, s, timeout_ms, fn, data);
	mk_send(s);
}

void mk_iq_ask_for(struct mk_inst *i, struct mk_stanza **s, const struct mk_jid *actor, int64_t timeout_ms,
	mk_iq_answer_fn *fn, void *data)
{
	const char *excess = actor == NULL ? mk_exceeded_limit(mk_stanza_elem(*s)) : NULL;

	asked_new(i, s, timeout_ms, fn, data)->actor = actor != NULL ? mk_jid_ref(actor) : NULL;
	if (excess == NULL) {
		mk_send(s);
		return;
	}
	mk_stanza_seal(*s);
	mk_bounce(*s, MK_ERR_POLICY_VIOLATION, excess);
	mk_stanza_unref(s);
}

static struct asked *asked_find(const char *id)
{
	size_t n = id != NULL ? strlen(id) : 0;
	struct mk_map_node *node = n != 0 ? mk_map_find(&here.asked, mk_hash_bytes(id, n), id, n) : NULL;

	return node != NULL ? MK_CONTAINER(node, struct asked, node) : NULL;
}

const struct mk_jid *mk_iq_actor(const struct mk_iq_req *r)
{
	const struct asked *a = r->session == NULL ? asked_find(r->stanza->id) : NULL;

	return a != NULL && mk_jid_eq(a->to, r->to) && mk_jid_eq(r->stanza->from, r->to) ? a->actor : NULL;
}

bool mk_iq_answered(const struct mk_stanza *s)
{
	struct asked *a = asked_find(s->id);

	if (a == NULL)
		return false;
	/* Only who was asked may answer (S-06). */
	if (s->from == NULL || !mk_jid_eq(s->from, a->to))
		return false;
	asked_end(a, s);
	return true;
}

void mk_iq_worker_init(void)
{
	mk_map_init(&here.asked, id_eq);
	mk_list_init(&here.requests);
	mk_inst_ends(MK_ENDS_REQUESTS, mk_iq_drop);
}

void mk_iq_worker_fini(void) { mk_map_fini(&here.asked); }

/* inst NULL: of all. */
struct drop { const struct mk_inst *inst; struct asked *first; };

/* Taken out first: what it calls may ask, which a walk does not allow. */
static bool drop_asked(struct mk_map_node *n, void *arg)
{
	struct asked *a = MK_CONTAINER(n, struct asked, node);
	struct drop *d = arg;

	if (d->inst == NULL || a->inst == d->inst) {
		mk_map_remove(&here.asked, n);
		a->next = d->first;
		d->first = a;
	}
	return true;
}

static struct mk_iq_req *waiting_of(const struct mk_inst *i)
{
	MK_LIST_EACH(n, &here.requests) {
		struct mk_iq_req *r = MK_CONTAINER(n, struct mk_iq_req, node);
		if (r->inst == i && !r->in_job && !r->in_handler)
			return r;
	}
	return NULL;
}

/* False: there were none. */
static bool end_asked(const struct mk_inst *i)
{
	struct drop d = { i, NULL };
	struct asked *a;
	bool has_any;

	mk_map_each(&here.asked, drop_asked, &d);
	has_any = d.first != NULL;
	while ((a = d.first) != NULL) {
		d.first = a->next;
		asked_tell(a, NULL);
	}
	return has_any;
}

/* Who gets no answer may ask somebody else: a few times, not for ever. */
static void give_up(struct mk_worker *w, void *arg)
{
	(void)w, (void)arg;
	for (int k = 0; k < 10 && end_asked(NULL); k++)
		;
}

void mk_iq_give_up(void)
{
	if (mk_iq_pending() != 0)
		mk_workers_call(give_up, NULL);
}

/* Refuses r in the place of its plugin, whose own answer is then discarded. */
static void orphan(struct mk_iq_req *r)
{
	struct mk_stanza *error = mk_stanza_error(r->stanza, MK_ERR_SERVICE_UNAVAILABLE, NULL);
	struct mk_entity *held = r->held;

	r->answer->type = MK_TYPE_ERROR;
	if (r->watched != NULL)
		watch_end(r);
	r->is_orphan = r->is_sent = true;
	note_hold(r, false);
	r->held = NULL;
	if (r->session != NULL)
		mk_session_unref(&r->session);
	mk_inst_ref(r->inst);
	mk_orphan_add(&r->node);
	if (error->to != NULL)
		mk_route(&error, error->to);
	else
		mk_stanza_unref(&error);
	if (held != NULL)
		mk_entity_release(held);
}

void mk_iq_drop(struct mk_inst *i)
{
	struct mk_iq_req *r;

	end_asked(i);
	/* Anew after each: an answer lets go on what waited for it. */
	while ((r = waiting_of(i)) != NULL)
		orphan(r);
}
