/*
 * presence/subscribe.c - asking, allowing, cancelling (RFC 6121 3)
 *
 * Each subscription stanza is worked on twice: for the sender's roster on its
 * way out, for the recipient's on its way in, each at that user's home with
 * the user's entity held. A job reads and writes the item in one transaction;
 * then, at the worker, the stanza goes on, and those concerned are told. The
 * two users' rosters are never touched together: they are told by stanzas.
 */
#include "presence.h"
#include "../lib/sessions/sessions.h"
#include "workarounds.h"

#include <meerkat/address_state.h>
#include <meerkat/array.h>
#include <meerkat/auth.h>

struct sub {
	struct mk_inst *inst;
	struct mk_store *st;           /* while the job runs                    */
	const struct mk_jid *user;     /* whose roster                          */
	bool has_session;              /* in: so she may be a guest, too        */
	bool answers_unstored;         /* out: a request of unstored.c          */
	enum way way;
	enum mk_stanza_type type;
	struct mk_str request;         /* in: what is kept of it                */
	uint32_t old;                  /* flags before                          */
	struct step step;
	int err;
	struct mk_roster_change *change;
};

/* The stanza as it is kept: whole, or, where it is too large, without what is
 * in it. */
static struct mk_str kept(struct mk_inst *i, const struct mk_stanza *s, struct mk_arena *a)
{
	const struct presence_conf *c = mk_inst_conf(i);
	struct mk_str xml = mk_elem_write(a, mk_stanza_elem(s));

	if (xml.n <= (size_t)c->max_request)
		return xml;
	struct mk_elem *e = mk_elem_new(a, "presence", "jabber:client");
	mk_elem_set(e, "type", "subscribe");
	mk_elem_set(e, "from", mk_jid_full(mk_stanza_from(s)));
	if (mk_stanza_to(s) != NULL)
		mk_elem_set(e, "to", mk_jid_full(mk_stanza_to(s)));
	return mk_elem_write(a, e);
}

static int change(struct mk_roster_item *item, void *arg)
{
	struct sub *s = arg;

	s->old = item->flags;
	if (s->way == INBOUND && item->flags == 0) {
		/* Only a request leaves anything behind; it must have a reader. */
		if (s->type != MK_TYPE_SUBSCRIBE)
			return MK_ROSTER_KEEP;
		const int has_owner = s->has_session ? 1 : mk_address_has_owner(s->st, s->user);
		if (has_owner < 0)
			return -MK_EAGAIN;
		/* Silence (8.5.1), as of one who has not answered yet. */
		if (has_owner == 0)
			return MK_ROSTER_KEEP;
	}
	const bool has_asked = s->answers_unstored && !(item->flags & MK_ROSTER_FROM);
	const uint32_t flags = item->flags | (has_asked ? MK_ROSTER_PENDING : 0);

	if (s->way == OUTBOUND && s->type == MK_TYPE_SUBSCRIBED &&
	    !(flags & (MK_ROSTER_PENDING | MK_ROSTER_FROM)) &&
	    !((const struct presence_conf *)mk_inst_conf(s->inst))->preapproval)
		return MK_ROSTER_KEEP;
	s->step = subscription_step(s->way, s->type, flags);
	if (s->step.flags == item->flags)
		return MK_ROSTER_KEEP;
	item->flags = s->step.flags;
	item->request = item->flags & MK_ROSTER_PENDING ?
		(s->old & MK_ROSTER_PENDING ? item->request : s->request) : MK_STR_NONE;
	/* MongooseIM also pushes an item of which only the waiting request has changed. */
	if ((item->flags & (MK_ROSTER_TO | MK_ROSTER_FROM | MK_ROSTER_ASK)) &&
	    mk_workaround(s->inst, &wa_push_first))
		return MK_ROSTER_PUSH;
	return MK_ROSTER_WRITE;
}

struct askers { struct mk_jid **v; uint32_t n; };

static void note_asker(const struct mk_roster_item *item, void *askers)
{
	struct askers *a = askers;

	MK_GROW(a->v, a->n + 1);
	if (item->flags == MK_ROSTER_PENDING && mk_jid_parsez(item->contact, &a->v[a->n]) == 0)
		a->n++;
}

static int forget_request(struct mk_roster_item *item, void *arg)
{
	(void)arg;
	if (item->flags != MK_ROSTER_PENDING)
		return MK_ROSTER_KEEP;
	item->flags = 0;
	item->request = MK_STR_NONE;
	return MK_ROSTER_WRITE;
}

/* Deletes the requests of those whom the user blocks, which she can neither see nor answer. Returns whether
 * there were any. */
static bool forget_blocked(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);
	struct askers a = { NULL, 0 };
	bool has_freed = false, *is_allowed;
	int err;

	if (r == NULL || !mk_blocking_needs_check(i, user))
		return false;
	err = r->items(ri, st, user, MK_ROSTER_PENDING, note_asker, &a);
	is_allowed = mk_alloc(a.n + 1);
	if (err == 0)
		err = mk_blocking_check_many(i, st, user, (const struct mk_jid *const *)a.v, a.n,
			MK_BLOCKING_OTHER, is_allowed);
	for (uint32_t k = 0; k < a.n; k++) {
		if (err == 0 && !is_allowed[k]) {
			err = r->change(ri, st, user, a.v[k], forget_request, NULL, NULL);
			has_freed |= err == 0;
		}
		mk_jid_unref(&a.v[k]);
	}
	mk_free(is_allowed);
	mk_free(a.v);
	return has_freed;
}

static void work(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	struct sub *s = data;
	const struct mk_jid *contact = s->way == OUTBOUND ? ev->to : ev->from;
	struct mk_jid *user = mk_jid_to_bare(s->way == OUTBOUND ? ev->from : ev->to);
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);

	s->st = st;
	s->user = user;
	if (s->way == INBOUND && s->type == MK_TYPE_SUBSCRIBE)
		s->request = kept(i, ev->stanza, mk_store_arena(st));
	s->err = r != NULL ? r->change(ri, st, user, contact, change, s, &s->change) : -MK_ECLOSED;
	if (s->err == -MK_ELIMIT && s->way == INBOUND && forget_blocked(i, st, user))
		s->err = r->change(ri, st, user, contact, change, s, &s->change);
	/* A group hides its members' own subscriptions. An erased member still has to end them. */
	if (s->err == -MK_EPERM && s->way == INBOUND &&
	    (s->type == MK_TYPE_UNSUBSCRIBE || s->type == MK_TYPE_UNSUBSCRIBED)) {
		struct sub hidden = *s;
		s->err = r->change_stored(ri, st, user, contact, change, &hidden);
	}
	if (s->err == -MK_EPERM)       /* a subscription that is not theirs to change */
		s->err = 0;
	s->st = NULL;
	s->user = NULL;
	mk_jid_unref(&user);
}

static enum mk_verdict refuse(struct mk_ev_stanza *ev, int err)
{
	ev->error = err == -MK_ELIMIT ? MK_ERR_RESOURCE_CONSTRAINT : MK_ERR_INTERNAL_SERVER_ERROR;
	return MK_FAIL;
}

static struct sub *sub_new(struct mk_inst *i, enum way way, const struct mk_stanza *st)
{
	struct sub *s = mk_alloc(sizeof *s);

	s->inst = i;
	s->way = way;
	s->type = mk_stanza_type(st);
	s->err = -MK_ECLOSED;
	return s;
}

static void apply(struct mk_inst *i, struct mk_entity *e, struct sub *s)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);

	if (r != NULL)
		r->apply(ri, e, &s->change);
}

/* ---- out ---------------------------------------------------------------------------- */

/* As the account's, to the account (3.1.2): both bare. */
static void pass_on(struct mk_ev_stanza *ev)
{
	static const char *const names[] = { [MK_TYPE_SUBSCRIBE] = "subscribe",
		[MK_TYPE_SUBSCRIBED] = "subscribed", [MK_TYPE_UNSUBSCRIBE] = "unsubscribe",
		[MK_TYPE_UNSUBSCRIBED] = "unsubscribed" };
	struct mk_jid *from = mk_jid_to_bare(ev->from), *to = mk_jid_to_bare(ev->to);
	struct mk_stanza *s = mk_stanza_new(MK_PRESENCE, names[mk_stanza_type(ev->stanza)], from, to);
	const struct mk_elem *e = mk_stanza_elem(ev->stanza);

	if (mk_stanza_id(ev->stanza) != NULL)
		mk_stanza_set_id(s, mk_stanza_id(ev->stanza));
	if (mk_stanza_lang(ev->stanza) != NULL)
		mk_elem_set(mk_stanza_root(s), "xml:lang", mk_stanza_lang(ev->stanza));
	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c))
		mk_elem_adopt(mk_stanza_root(s), mk_elem_copy(mk_stanza_arena(s), c));
	mk_send(&s);
	mk_jid_unref(&from);
	mk_jid_unref(&to);
}

static enum mk_verdict out_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct sub *s = data;
	struct mk_entity *e = mk_entity_find(ev->from);
	enum mk_verdict v = MK_DONE;

	if (s->err < 0) {
		v = refuse(ev, s->err);
		goto end;
	}
	if (s->answers_unstored)
		unstored_remove(e, ev->to);
	/* The roster sends presence: `unavailable` while the contact may still see it (3.2.1), and the
	 * current presence after the approval (3.1.5). */
	if (s->type == MK_TYPE_UNSUBSCRIBED)
		apply(i, e, s);
	if (s->step.passes)
		pass_on(ev);
	apply(i, e, s);
end:
	mk_free(s);
	return v;
}

enum mk_verdict subscription_out(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (mk_stanza_to(ev->stanza) == NULL) {
		ev->error = MK_ERR_BAD_REQUEST;
		return MK_FAIL;
	}
	if (mk_jid_bare_eq(ev->from, ev->to)) {
		ev->error = MK_ERR_NOT_ALLOWED;
		return MK_FAIL;
	}
	struct sub *s = sub_new(i, OUTBOUND, ev->stanza);
	s->answers_unstored = (s->type == MK_TYPE_SUBSCRIBED || s->type == MK_TYPE_UNSUBSCRIBED) &&
		unstored_has(mk_entity_find(ev->from), ev->to);
	return mk_ev_job_then(ev, work, out_done, s);
}

/* ---- in ----------------------------------------------------------------------------- */

/* A request to available sessions (3.1.3), the rest to interested ones. */
static void deliver(struct mk_inst *i, struct mk_ev_stanza *ev, const struct mk_entity *e,
	enum mk_stanza_type type)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);
	struct mk_session *s = e != NULL && r != NULL ? mk_entity_sessions(e) : NULL;

	for (; s != NULL; s = mk_session_next(s))
		if (mk_session_is_open(s) && (type == MK_TYPE_SUBSCRIBE
		                              ? mk_session_is_available(s) : r->is_interested(ri, s)))
			mk_ev_deliver(ev, s);
}

/* Once a minute, because strangers cause it. */
static void log_dropped(struct mk_inst *i, const struct mk_jid *user)
{
	static _Atomic mk_usec quiet_until;

	if (mk_now_usec() < quiet_until)
		return;
	quiet_until = mk_now_usec() + 60 * INT64_C(1000000);
	mk_log(i, MK_NOTICE, "too many subscription requests wait for a user, so new ones are dropped",
		"user=%s", mk_jid_full(user));
}

static enum mk_verdict in_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct sub *s = data;
	struct mk_entity *e = mk_entity_find(ev->to);
	struct mk_jid *user = mk_jid_to_bare(ev->to), *contact = mk_jid_to_bare(ev->from);
	enum mk_verdict v = MK_DONE;

	if (s->err == -MK_ELIMIT && s->type == MK_TYPE_SUBSCRIBE && !s->step.is_answered && e != NULL &&
	    requests_wait(i, e)) {
		/* Too many wait, but a user who is online can answer at once. If none waits, max_requests
		 * is 0, which forbids requests. */
		s->step.passes = !unstored_has(e, contact);
		if (!s->step.passes || unstored_add(e, contact))
			s->err = 0;
	} else if (s->err == 0 && (s->type == MK_TYPE_SUBSCRIBE || s->type == MK_TYPE_UNSUBSCRIBE) &&
	           unstored_remove(e, contact)) {
		/* Her clients have the request already, which is now stored or withdrawn. */
		s->step.passes = s->type == MK_TYPE_UNSUBSCRIBE;
	}
	if (s->err == -MK_ELIMIT) {
		/* Too many wait: as if the user had not seen it. */
		mk_metric_add(i, REQUESTS_REFUSED, 1);
		log_dropped(i, user);
		v = MK_DROP;
		goto end;
	}
	if (s->err < 0) {
		v = refuse(ev, s->err);
		goto end;
	}
	if (s->step.is_answered)
		presence_send(user, "subscribed", contact);
	if (mk_workaround(i, &wa_push_first))         /* its roster push comes first       */
		apply(i, e, s);
	if (s->step.passes)
		deliver(i, ev, e, s->type);
	if (s->type == MK_TYPE_SUBSCRIBE && s->step.passes)
		mk_metric_add(i, REQUESTS, 1);
	apply(i, e, s);
end:
	mk_jid_unref(&user);
	mk_jid_unref(&contact);
	mk_free(s);
	return v;
}

enum mk_verdict subscription_in(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (ev->from == NULL || mk_jid_bare_eq(ev->from, ev->to))
		return MK_DROP;
	struct sub *s = sub_new(i, INBOUND, ev->stanza);
	s->has_session = ev->entity != NULL && mk_entity_sessions(ev->entity) != NULL;
	return mk_ev_job_then(ev, work, in_done, s);
}

/* ---- requests that wait ----------------------------------------------------------------- */

struct waiting { struct mk_str xml; struct waiting *next; };
struct requests {
	struct mk_arena *arena;        /* holds it                              */
	struct waiting *first, **last;
};

static void note(const struct mk_jid *contact, uint32_t flags, void *arg)
{
	(void)contact;
	(void)flags;
	*(bool *)arg = true;
}

bool requests_wait(struct mk_inst *i, const struct mk_entity *e)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);
	bool any = false;

	return r == NULL || !r->each(ri, e, MK_ROSTER_PENDING, note, &any) || any;
}

static void read_one(const struct mk_roster_item *item, void *arg)
{
	struct requests *q = arg;
	struct waiting *w = mk_arena_alloc(q->arena, sizeof *w);

	w->xml.p = mk_arena_strndup(q->arena, item->request.p, item->request.n);
	w->xml.n = item->request.n;
	*q->last = w;
	q->last = &w->next;
}

int requests_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct requests **out)
{
	struct mk_arena *a = mk_arena_new();
	struct requests *q = mk_arena_alloc(a, sizeof *q);
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);
	int err = -MK_ECLOSED;

	q->arena = a;
	q->last = &q->first;
	if (r != NULL)
		err = r->items(ri, st, user, MK_ROSTER_PENDING, read_one, q);
	if (err < 0)
		requests_free(&q);
	else
		*out = q;
	return err;
}

void requests_send(const struct requests *q, struct mk_session *s)
{
	for (const struct waiting *w = q->first; w != NULL; w = w->next) {
		struct mk_elem *e = NULL;
		struct mk_stanza *st = NULL;
		if (mk_elem_read(mk_turn_arena(), w->xml, &e) < 0 ||
		    mk_stanza_from_elem(e, &st) < 0)
			continue;
		mk_session_send(s, st);
		mk_stanza_unref(&st);
	}
}

void requests_free(struct requests **q)
{
	struct mk_arena *a = *q != NULL ? (*q)->arena : NULL;

	*q = NULL;
	mk_arena_free(&a);
}
