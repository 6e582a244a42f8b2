/*
 * route/send.c - what accounts send without a session (meerkat/send.h)
 *
 * The stanza goes the way of a client's: through the chain stanza_in, into the journal, and to routing. At
 * the sender's home.
 */
#include <meerkat/address_state.h>
#include <meerkat/activity.h>
#include <meerkat/admission.h>
#include <meerkat/auth.h>
#include <meerkat/cluster.h>
#include <meerkat/region.h>
#include <meerkat/relay.h>
#include <meerkat/send.h>

#include <pthread.h>
#include "domain/domain.h"
#include "plugin/inst.h"
#include "route/retractions.h"
#include "route/route.h"
#include "session/busy.h"
#include "session/sender.h"
#include "session/step.h"
#include "xml/refusal.h"
#include "xml/delay.h"
#include "base/ban.h"

#define NO_ROOM "storage is too far behind; try again later"

struct sending {
	struct mk_inst *inst;          /* entered until the chain has ended     */
	struct mk_jid *from;
	struct mk_session *session;    /* ref, or NULL                          */
	struct mk_jid *actor;          /* ref; NULL: the user or an administrator */
	bool is_command;
	bool *is_refused;              /* or NULL; set before done              */
	void (*done)(struct mk_inst *i, uint16_t error, const char *text, void *data);
	void *data;
};

static void end(struct sending *x, uint16_t error, const char *text)
{
	x->done(x->inst, error, text, x->data);
	mk_jid_unref(&x->from);
	mk_jid_unref(&x->actor);
	if (x->session != NULL)
		mk_session_unref(&x->session);
	mk_free(x);
}

/* A handler may choose any error, also one that otherwise means a stop or a missing client. */
static void refuse(struct sending *x, uint16_t error, const char *text)
{
	if (x->is_refused != NULL)
		*x->is_refused = true;
	end(x, error, text);
}

static void on_kept(struct mk_inst *, bool is_kept, void *data)
{
	end(data, is_kept ? 0 : MK_ERR_SERVICE_UNAVAILABLE, NULL);
}

static int keep_sent(struct mk_stanza *s)
{
	mk_stanza_seal(s);
	mk_stage_sent_as_user(s);      /* a handler may have replaced it */
	return mk_stanza_try_keep(s);
}

static void sent_then(struct mk_event *e, enum mk_verdict v)
{
	struct sending *x = e->arg;
	struct mk_stanza *s = e->ev.stanza;
	struct mk_inst *i = x->inst;
	const struct mk_jid *to = e->ev.to;

	if (v == MK_DROP) {
		/* A client would be told by an answer of the handler's own, or not at all. */
		refuse(x, MK_ERR_NOT_ALLOWED, NULL);
	} else if (v == MK_FAIL) {
		refuse(x, e->ev.error != 0 ? e->ev.error : MK_ERR_NOT_ALLOWED, e->ev.error_text);
	} else if (v == MK_NEXT && to->local_n == 0 && mk_domain_of(to) != NULL) {
		/* The server itself has no use for it. */
		refuse(x, MK_ERR_SERVICE_UNAVAILABLE, NULL);
	} else if (v == MK_NEXT && keep_sent(s) < 0) {
		end(x, MK_ERR_RESOURCE_CONSTRAINT, NULL);
	} else {
		if (v == MK_NEXT) {
			/* Otherwise the room would not journal its copies. */
			if (s->type == MK_TYPE_GROUPCHAT)
				mk_route_await_room(s);
			else if (mk_may_be_retraction(s))
				mk_retraction_seen(e->ev.entity->jid, s);
			mk_send_to(s, to);
		}
		mk_kept_then(i, x->from, on_kept, x);
	}
	mk_stanza_unref(&s);
	mk_inst_leave(i);
}

bool mk_ev_is_from_command(const struct mk_ev_stanza *ev)
{
	const struct mk_event *e = MK_CONTAINER(ev, const struct mk_event, ev);

	return e->then == sent_then && ((const struct sending *)e->arg)->is_command;
}

const struct mk_jid *mk_ev_actor(const struct mk_ev_stanza *ev)
{
	const struct mk_event *e = MK_CONTAINER(ev, const struct mk_event, ev);

	return e->then == sent_then ? ((const struct sending *)e->arg)->actor : NULL;
}

/* Every way to send in an account's name without its stream ends here. */
static void send_as(struct mk_inst *i, struct mk_stanza **sp, const struct mk_jid *actor, bool needs_client,
	bool is_command, bool *is_refused,
	void (*done)(struct mk_inst *i, uint16_t error, const char *text, void *data), void *data)
{
	struct sending *x = mk_alloc(sizeof *x);
	struct mk_stanza *s = *sp;
	struct mk_entity *e = mk_entity_get(s->from);
	struct mk_session *ses = mk_jid_is_bare(s->from) ? NULL
		: mk_entity_session(e, mk_jid_resource(s->from));
	const char *excess = actor == NULL ? mk_exceeded_limit(mk_stanza_elem(s)) : NULL;
	struct mk_event ev;

	*sp = NULL;
	mk_stanza_seal(s);
	mk_refusal_distrust(&s);
	mk_delay_distrust(&s);
	mk_stanza_seal(s);
	mk_stage_sent_as_user(s);
	*x = (struct sending){ i, mk_jid_ref(s->from), ses != NULL ? mk_session_ref(ses) : NULL,
		actor != NULL ? mk_jid_ref(actor) : NULL, is_command, is_refused, done, data };
	e->kept++;
	if (excess != NULL) {
		mk_stanza_unref(&s);
		end(x, MK_ERR_POLICY_VIOLATION, excess);
	} else if (needs_client && ses == NULL && !mk_jid_is_bare(s->from)) {
		mk_stanza_unref(&s);
		end(x, MK_ERR_RECIPIENT_UNAVAILABLE, NULL);
	} else if (s->kind == MK_MESSAGE && actor == NULL &&
	           !mk_admit_input(s->from->bare_hash, mk_stanza_bytes(s), true)) {
		/* An actor would not repeat it. Its stream waits instead. */
		mk_stanza_unref(&s);
		end(x, MK_ERR_RESOURCE_CONSTRAINT, NO_ROOM);
	} else if (e->domain == NULL || !atomic_load(&e->domain->enabled) || !mk_inst_enter(i)) {
		mk_stanza_unref(&s);
		end(x, MK_ERR_SERVICE_UNAVAILABLE, NULL);
	} else {
		if (s->kind == MK_MESSAGE && e->sessions == NULL)
			mk_account_used(e->jid);
		if (MK_UNLIKELY(mk_is_watched()))
			mk_busy_sent_by(e->jid);
		mk_event_init(&ev, MK_HOOK_stanza_in, sent_then, x);
		ev.ev = (struct mk_ev_stanza){ .stanza = s, .session = ses, .entity = e, .from = x->from,
			.to = s->to != NULL ? s->to : e->jid, .match = s->match };
		mk_event_run(&ev, mk_dispatch(e->domain->type));
	}
	mk_entity_unkeep(e);
}

void mk_send_as_client(struct mk_inst *i, struct mk_stanza **sp,
	void (*done)(struct mk_inst *i, uint16_t error, const char *text, void *data), void *data)
{
	send_as(i, sp, NULL, true, false, NULL, done, data);
}

void mk_send_as_account(struct mk_inst *i, struct mk_stanza **sp,
	void (*done)(struct mk_inst *i, uint16_t error, const char *text, void *data), void *data)
{
	send_as(i, sp, NULL, false, false, NULL, done, data);
}

/* ---- for an actor, who may name an account that does not exist ------------------------- */

struct lookup {
	struct mk_entity *entity;      /* held, so that messages keep their order */
	struct mk_stanza *stanza;
	struct mk_jid *actor;          /* ref                                   */
	int has_owner;
	void (*done)(struct mk_inst *i, uint16_t error, const char *text, void *data);
	void *data;
};

static void lookup_run(struct mk_inst *, struct mk_store *st, void *data)
{
	struct lookup *l = data;

	l->has_owner = mk_address_has_owner(st, l->stanza->from);
}

static void lookup_done(struct mk_inst *i, void *data)
{
	struct lookup *l = data;

	if (l->has_owner < 0) {
		mk_stanza_unref(&l->stanza);
		l->done(i, MK_ERR_INTERNAL_SERVER_ERROR, NULL, l->data);
	} else if (l->has_owner == 0) {
		mk_route(&l->stanza, l->stanza->to != NULL ? l->stanza->to : l->entity->jid);
		l->done(i, 0, NULL, l->data);
	} else {
		send_as(i, &l->stanza, l->actor, true, false, NULL, l->done, l->data);
	}
	mk_entity_release(l->entity);
	mk_jid_unref(&l->actor);
	mk_free(l);
}

void mk_send_for(struct mk_inst *i, struct mk_stanza **sp, const struct mk_jid *actor,
	void (*done)(struct mk_inst *i, uint16_t error, const char *text, void *data), void *data)
{
	struct mk_entity *e = mk_entity_get((*sp)->from);
	struct lookup *l;

	if (e->sessions != NULL) {
		send_as(i, sp, actor, true, false, NULL, done, data);
		return;
	}
	l = mk_alloc(sizeof *l);
	*l = (struct lookup){ e, *sp, mk_jid_ref(actor), -MK_EAGAIN, done, data };
	*sp = NULL;
	mk_entity_hold(e);
	mk_job(i, lookup_run, lookup_done, l);
}

/* ---- from a job ---------------------------------------------------------------------- */

/* Of the job and of the worker: who leaves it last frees it. */
struct errand {
	pthread_mutex_t lock;
	pthread_cond_t ended;
	unsigned users;
	bool is_over, needs_client, is_refused;
	struct mk_stanza *stanza;
	uint16_t error;
	char *text;
};

static void errand_leave(struct errand *x)
{
	unsigned left;

	pthread_mutex_lock(&x->lock);
	left = --x->users;
	pthread_mutex_unlock(&x->lock);
	if (left != 0)
		return;
	if (x->stanza != NULL)
		mk_stanza_unref(&x->stanza);
	pthread_cond_destroy(&x->ended);
	pthread_mutex_destroy(&x->lock);
	mk_free(x->text);
	mk_free(x);
}

static void errand_done(struct mk_inst *, uint16_t error, const char *text, void *data)
{
	struct errand *x = data;

	pthread_mutex_lock(&x->lock);
	x->error = error;
	x->text = text != NULL ? mk_strdup(text) : NULL;
	x->is_over = true;
	pthread_cond_signal(&x->ended);
	pthread_mutex_unlock(&x->lock);
	errand_leave(x);
}

static void errand_run(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	struct errand *x = data;
	struct mk_stanza *s = x->stanza;

	x->stanza = NULL;
	send_as(i, &s, NULL, x->needs_client, !x->needs_client, &x->is_refused, errand_done, x);
}

static void errand_drop(void *data) { errand_done(NULL, MK_ERR_SERVICE_UNAVAILABLE, NULL, data); }

static const char *const conditions[] = { "",
#define NAME(id, name, type, code) name,
	MK_STANZA_ERRORS(NAME)
};

/* Why it was refused, for a person. */
static const char *reason(struct mk_arena *a, uint16_t error, const char *text)
{
	const char *name = error < MK_ERR_LAST_ ? conditions[error] : "undefined-condition";

	return text != NULL ? mk_arena_printf(a, "%s: %s", name, text) : name;
}

static int send_and_wait(struct mk_inst *i, struct mk_store *st, struct mk_stanza **sp, bool needs_client,
	const char **why_out)
{
	struct errand *x = mk_alloc(sizeof *x);
	struct mk_jid *from = mk_jid_ref((*sp)->from);
	int r;

	pthread_mutex_init(&x->lock, NULL);
	pthread_cond_init(&x->ended, NULL);
	x->users = 2;
	x->needs_client = needs_client;
	x->stanza = *sp;
	*sp = NULL;
	mk_entity_post(i, from, errand_run, x, errand_drop);
	mk_jid_unref(&from);
	/* One of the two runs, always. */
	pthread_mutex_lock(&x->lock);
	while (!x->is_over)
		pthread_cond_wait(&x->ended, &x->lock);
	pthread_mutex_unlock(&x->lock);
	r = x->error == 0 ? 0 : x->error == MK_ERR_RESOURCE_CONSTRAINT ? -MK_EAGAIN
		: x->is_refused ? -MK_EPERM : x->error == MK_ERR_RECIPIENT_UNAVAILABLE ? -MK_ENOENT
		: x->error == MK_ERR_SERVICE_UNAVAILABLE ? -MK_EAGAIN : -MK_EPERM;
	if (r == -MK_EPERM || x->error == MK_ERR_RESOURCE_CONSTRAINT)
		*why_out = reason(mk_store_arena(st), x->error, x->text);
	errand_leave(x);
	return r;
}

/* ---- from a command, with the recipient's verdict ------------------------------------- */

/* On the stack of the command. Handlers may replace a stanza, so it is known by its sender and id. */
struct check {
	struct mk_list link;
	struct mk_jid *from, *to;      /* refs                                  */
	const char *id;
	uint16_t error;
	char *text;
	bool is_far;                   /* to a room on another node             */
	bool is_over, is_dropped;
};
static struct mk_list checks = { &checks, &checks };
static _Atomic uint32_t checks_count;
static pthread_mutex_t checks_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t check_ended = PTHREAD_COND_INITIALIZER;

static void note(const char *id, const struct mk_jid *from, const struct mk_jid *to, bool has_arrived,
	uint16_t error, const char *text)
{
	pthread_mutex_lock(&checks_lock);
	MK_LIST_EACH(n, &checks) {
		struct check *c = MK_CONTAINER(n, struct check, link);

		if (c->error != 0 || (has_arrived && !c->is_far) || !mk_streq(id, c->id) ||
		    !mk_jid_eq(from, c->from) || !mk_jid_bare_eq(to, c->to))
			continue;
		c->error = error;
		c->text = text != NULL ? mk_strdup(text) : NULL;
		break;
	}
	pthread_mutex_unlock(&checks_lock);
}

void mk_send_note_refusal(const struct mk_stanza *s, uint16_t error, const char *text)
{
	if (atomic_load(&checks_count) != 0 && s->match == MK_M_MESSAGE && s->from != NULL && s->to != NULL)
		note(mk_stanza_id(s), s->from, s->to, false, error, text);
}

/* 0 if it has none, or no command waits. */
static uint16_t condition_of(const struct mk_stanza *answer, const char **text_out)
{
	const struct mk_elem *e = atomic_load(&checks_count) != 0
		? mk_elem_child(mk_stanza_elem(answer), "error", NULL) : NULL;

	for (uint16_t error = 1; e != NULL && error < MK_ERR_LAST_; error++)
		if (mk_elem_child(e, conditions[error], NULL) != NULL) {
			*text_out = mk_elem_child_text(e, "text", NULL).p;
			return error;
		}
	return 0;
}

void mk_send_note_answer(const struct mk_stanza *s, const struct mk_stanza *answer)
{
	const char *text = NULL;
	const uint16_t error = condition_of(answer, &text);

	if (error != 0)
		mk_send_note_refusal(s, error, text);
}

void mk_send_note_arrival(const struct mk_stanza *answer, const struct mk_jid *to)
{
	const char *text = NULL;
	const uint16_t error = answer->from != NULL ? condition_of(answer, &text) : 0;

	if (error != 0)
		note(mk_stanza_id(answer), to, answer->from, true, error, text);
}

static void check_end(struct check *c, bool is_dropped)
{
	pthread_mutex_lock(&checks_lock);
	c->is_over = true;
	c->is_dropped = is_dropped;
	mk_list_remove(&c->link);
	atomic_fetch_sub(&checks_count, 1);
	pthread_cond_broadcast(&check_ended);
	pthread_mutex_unlock(&checks_lock);
}

static void check_run(struct mk_inst *, struct mk_entity *, const struct mk_jid *, void *data)
{
	check_end(data, false);
}

static void check_drop(void *data) { check_end(data, true); }

static void check_answered(struct mk_inst *, const struct mk_stanza *answer, void *data)
{
	check_end(data, answer == NULL);
}

/* At the sender's home. Any request gets an answer. This one follows the message, so its answer follows a
 * refusal. */
static void check_ask(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	enum { ANSWER_MS = 20 * 1000 };
	struct check *c = data;
	struct mk_jid *room = mk_jid_to_bare(c->to);
	struct mk_stanza *request = mk_stanza_new(MK_IQ, "get", c->from, room);

	mk_elem_add(mk_stanza_root(request), "handled", "urn:meerkat:handled");
	mk_iq_ask(i, &request, ANSWER_MS, check_answered, c);
	mk_jid_unref(&room);
}

static bool is_far(const struct mk_jid *to)
{
	struct mk_jid *bare = mk_jid_to_bare(to);
	const bool is = mk_region_is_remote(bare) || mk_cluster_home(bare) != MK_CLUSTER_HERE;

	mk_jid_unref(&bare);
	return is;
}

enum sender { AS_SERVER, AS_ACCOUNT, AS_CLIENT };

static int send_checked(struct mk_inst *i, struct mk_store *st, struct mk_stanza **sp, enum sender sender,
	const char **why_out)
{
	struct mk_arena *a = mk_store_arena(st);
	struct check c = { .from = mk_jid_ref((*sp)->from), .to = mk_jid_ref((*sp)->to) };
	int r = 0;

	if (mk_stanza_id(*sp) == NULL)
		mk_stanza_set_id(*sp, mk_arena_printf(a, "%llx", (unsigned long long)mk_uid()));
	c.id = mk_arena_strdup(a, mk_stanza_id(*sp));
	c.is_far = sender == AS_CLIENT && is_far(c.to);
	pthread_mutex_lock(&checks_lock);
	mk_list_push(&checks, &c.link);
	atomic_fetch_add(&checks_count, 1);
	pthread_mutex_unlock(&checks_lock);
	if (sender != AS_SERVER)
		r = send_and_wait(i, st, sp, sender == AS_CLIENT, why_out);
	else
		mk_send(sp);
	/* It waits behind the message, also while a job works on that. One of the two functions runs. */
	if (c.is_far && r == 0)
		mk_entity_post(i, c.from, check_ask, &c, check_drop);
	else
		mk_entity_post(i, c.to, check_run, &c, check_drop);
	pthread_mutex_lock(&checks_lock);
	while (!c.is_over)
		pthread_cond_wait(&check_ended, &checks_lock);
	pthread_mutex_unlock(&checks_lock);
	if (c.error != 0)
		*why_out = reason(a, c.error, c.text);
	mk_free(c.text);
	mk_jid_unref(&c.from);
	mk_jid_unref(&c.to);
	return c.error != 0 ? -MK_EPERM : c.is_dropped ? -MK_EAGAIN : r;
}

int mk_send_checked(struct mk_inst *i, struct mk_store *st, struct mk_stanza **sp, const char **why_out)
{
	const char *excess = mk_exceeded_limit(mk_stanza_elem(*sp));

	if (excess == NULL && mk_admit_input((*sp)->from->bare_hash, mk_stanza_bytes(*sp), true))
		return send_checked(i, st, sp, AS_SERVER, why_out);
	mk_stanza_unref(sp);
	*why_out = excess != NULL ? reason(mk_store_arena(st), MK_ERR_POLICY_VIOLATION, excess)
		: reason(mk_store_arena(st), MK_ERR_RESOURCE_CONSTRAINT, NO_ROOM);
	return excess != NULL ? -MK_EPERM : -MK_EAGAIN;
}

int mk_send_as_account_checked(struct mk_inst *i, struct mk_store *st, struct mk_stanza **sp,
	const char **why_out)
{
	return send_checked(i, st, sp, AS_ACCOUNT, why_out);
}

int mk_send_and_wait(struct mk_inst *i, struct mk_store *st, struct mk_stanza **sp, const char **why_out)
{
	const struct mk_stanza *s = *sp;

	if (s->kind == MK_MESSAGE && mk_stanza_id(s) != NULL && s->to != NULL &&
	    mk_region_address_of(s->to) == MK_REGION_STATEFUL)
		return send_checked(i, st, sp, AS_CLIENT, why_out);
	return send_and_wait(i, st, sp, true, why_out);
}
