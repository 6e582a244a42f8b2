/*
 * stream/bind.c - resource binding: RFC 6120 7, and Bind 2 (XEP-0386) in SASL2
 *
 * Runs at the home of the bare JID. A bind can wait for a stored session_open
 * handler; the stream handles no input meanwhile.
 */
#include <meerkat/auth.h>
#include <meerkat/buf.h>
#include "stream/stream.h"

#include "account/account.h"
#include "loop/worker.h"
#include "plugin/workaround.h"
#include "route/route.h"
#include "session/backlog.h"
#include "session/ending.h"
#include "stream/crowd.h"
#include "stream/mongooseim.h"
#include "base/ban.h"

static bool offers_session(const struct mk_stream *st)
{
	return !atomic_load(&st->domain->type->hides_session);
}

void mk_bind_features(const struct mk_stream *st, struct mk_buf *b)
{
	MK_BUF_LIT(b, "<bind xmlns='" MK_NS_BIND "'><required/></bind>");
	/* Clients of RFC 3921 want <session/>; it does nothing. */
	if (offers_session(st))
		MK_BUF_LIT(b, "<session xmlns='" MK_NS_SESSION "'><optional/></session>");
}

static bool is_with_bind2(const struct mk_inline_request *r)
{
	return (r->where & MK_INLINE_BIND2) && !mk_streq(r->xmlns, MK_NS_BIND2);
}

/* Whether one before it is announced by the same namespace. */
static bool is_repeated(const struct mk_dispatch *d, uint32_t at)
{
	for (uint32_t i = 0; i < at; i++)
		if (is_with_bind2(&d->inlines[i].r->r) &&
		    strcmp(d->inlines[i].r->r.xmlns, d->inlines[at].r->r.xmlns) == 0)
			return true;
	return false;
}

void mk_bind2_features(const struct mk_stream *st, struct mk_buf *b)
{
	const struct mk_dispatch *d = mk_dispatch(st->domain->type);

	MK_BUF_LIT(b, "<bind xmlns='" MK_NS_BIND2 "'><inline>");
	for (uint32_t i = 0; i < d->inline_count; i++) {
		const struct mk_inline_request *r = &d->inlines[i].r->r;
		if (!is_with_bind2(r) || is_repeated(d, i))
			continue;
		MK_BUF_LIT(b, "<feature var='");
		mk_escape_attr(b, r->xmlns, strlen(r->xmlns));
		MK_BUF_LIT(b, "'/>");
	}
	MK_BUF_LIT(b, "</inline></bind>");
}

/* ---- the sessions that a login replaces ------------------------------------------------- */

typedef bool replaces_fn(struct mk_stream *st, const struct mk_session *s);

static bool has_left(const struct mk_session *s)
{
	return s->is_ending || (s->stream != NULL && (s->stream->flags & (MK_ST_LOST | MK_ST_PEER_CLOSED)));
}

/* Whether a bind of st would end a session ahead of its input. At max_resources, it may need the place of
 * any session whose client has left. */
static bool would_overtake(struct mk_stream *st, replaces_fn *replaces)
{
	const struct mk_entity *e = mk_entity_find(st->jid);

	if (e == NULL)
		return false;
	const bool is_full = e->sessions_n >= atomic_load(&st->domain->type->max_resources);

	for (const struct mk_session *s = e->sessions; s != NULL; s = s->next)
		if (mk_session_is_open(s) && ((is_full && has_left(s)) || replaces(st, s)) &&
		    (mk_session_has_pending_input(s) || mk_session_has_unread_input(s)))
			return true;
	return false;
}

struct successor {
	struct mk_wtimer timer;
	struct mk_stream *st;          /* busy                                  */
	replaces_fn *replaces;
	void (*bind)(struct mk_stream *st);
	mk_usec until;
};

/* This polls, because no event tells that a connection has nothing left to read. */
static void successor_due(struct mk_wtimer *t)
{
	struct successor *x = MK_CONTAINER(t, struct successor, timer);
	struct mk_stream *st = x->st;

	if (st->phase != MK_PHASE_CLOSED && mk_self->now < x->until && would_overtake(st, x->replaces)) {
		mk_wtimer_start(t, 0, successor_due);
		return;
	}
	if (st->phase != MK_PHASE_CLOSED)
		x->bind(st);
	mk_free(x);
	mk_stream_leave(st);
}

/* Calls bind when the sessions that it will end have handled their input (session/ending.h). */
static void after_predecessors(struct mk_stream *st, replaces_fn *replaces,
	void (*bind)(struct mk_stream *st))
{
	struct successor *x;

	if (!would_overtake(st, replaces)) {
		bind(st);
		return;
	}
	x = mk_alloc(sizeof *x);
	*x = (struct successor){ .st = st, .replaces = replaces, .bind = bind,
		.until = mk_self->now + MK_ENDING_CLIENT_MS * INT64_C(1000) };
	st->busy++;
	mk_wtimer_start(&x->timer, 0, successor_due);
}

/* ---- classic ---------------------------------------------------------------------------- */

static void write_stanza(struct mk_stream *st, struct mk_stanza **s)
{
	mk_stanza_seal(*s);
	mk_stream_send_stanza(st, *s, NULL);
	mk_stanza_unref(s);
}

static void write_error(struct mk_stream *st, struct mk_stanza *request, uint16_t error,
	const char *text)
{
	struct mk_stanza *e;

	/* A request before there is a session bears no address yet; without one
	 * nobody would get an answer. */
	if (request->from == NULL)
		mk_stanza_set_from(request, st->jid);
	e = mk_stanza_error(request, error, text);
	if (e != NULL)
		write_stanza(st, &e);
}

#define TOO_MANY_SESSIONS "this account has reached its limit of sessions; log out on another device"

static uint16_t bind_error(int err)
{
	switch (-err) {
	case MK_ECONFLICT: return MK_ERR_CONFLICT;
	case MK_ELIMIT:    return MK_ERR_RESOURCE_CONSTRAINT;
	case MK_ENOENT:    return MK_ERR_NOT_ALLOWED;
	default:           return MK_ERR_BAD_REQUEST;
	}
}

static void bound(struct mk_stream *st, struct mk_session *s, int err)
{
	struct mk_stanza *request;

	if (err == -MK_ECLOSED)
		return;
	request = st->login->bind_request;
	st->login->bind_request = NULL;
	st->busy++;
	if (err == -MK_EAGAIN) {
		mk_crowd_refuse(st);
	} else if (err < 0) {
		st->flags &= (uint16_t)~MK_ST_AWAITS_SESSION;
		write_error(st, request, bind_error(err), err == -MK_ELIMIT ? TOO_MANY_SESSIONS : NULL);
	} else {
		struct mk_stanza *r = mk_stanza_new(MK_IQ, "result", NULL, NULL);
		mk_stream_bound(st);
		if (st->flags & MK_ST_AWAITS_SESSION)
			mk_mongooseim_await_session(st);
		mk_stanza_set_id(r, request->id);
		struct mk_elem *b = mk_elem_add(mk_stanza_root(r), "bind", MK_NS_BIND);
		mk_elem_add_text(b, "jid", NULL, mk_strz(mk_jid_full(s->jid)));
		write_stanza(st, &r);
	}
	mk_stanza_unref(&request);
	mk_stream_unblock(st);
	mk_stream_leave(st);
}

/* To the server or to oneself only (RFC 6120 7.1). */
static bool is_for_bind(const struct mk_stream *st, const char *to)
{
	struct mk_jid *j = NULL;
	bool is;

	if (to == NULL)
		return true;
	is = mk_jid_parsez(to, &j) == 0 && (mk_jid_eq(j, st->jid) ||
		(mk_jid_is_bare(j) && mk_str_eq(mk_jid_bare(j), mk_jid_domain(st->jid))));
	mk_jid_unref(&j);
	return is;
}

static bool is_in_use(const struct mk_jid *account, struct mk_str resource)
{
	const struct mk_entity *e = resource.n != 0 ? mk_entity_find(account) : NULL;

	return e != NULL && mk_entity_session(e, resource) != NULL;
}

static bool has_same_resource(struct mk_stream *st, const struct mk_session *s)
{
	struct mk_jid *full = NULL;
	bool has = st->login->resource.n != 0 &&
		mk_jid_with_resource(st->jid, st->login->resource, &full) == 0 && mk_jid_eq(full, s->jid);

	mk_jid_unref(&full);
	return has;
}

static void bind_classic(struct mk_stream *st) { mk_session_bind(st, st->jid, st->login->resource, bound); }

bool mk_bind_iq(struct mk_stream *st, struct mk_stanza *s)
{
	struct mk_elem *payload = mk_elem_first(s->root);
	struct mk_str resource = MK_STR_NONE;

	if (s->kind != MK_IQ || st->jid == NULL)
		return false;
	if (!is_for_bind(st, mk_elem_attr(s->root, "to")))
		return false;
	if (s->type != MK_TYPE_SET && s->type != MK_TYPE_GET)
		return false;
	if (s->id == NULL && mk_stream_workaround_at(st, MK_WA_LENIENT_STANZAS))
		mk_stanza_set_id(s, "");
	if (s->id == NULL || payload == NULL || !mk_elem_is(payload, "bind", MK_NS_BIND) ||
	    s->type != MK_TYPE_SET) {
		bool is_session = payload != NULL && mk_elem_is(payload, "session", MK_NS_SESSION);
		write_error(st, s, s->id == NULL || (payload != NULL &&
			mk_elem_is(payload, "bind", MK_NS_BIND)) ? MK_ERR_BAD_REQUEST
			: is_session ? MK_ERR_UNEXPECTED_REQUEST : MK_ERR_NOT_ALLOWED, NULL);
		mk_stanza_unref(&s);
		return true;
	}
	if (mk_elem_child(payload, "resource", MK_NS_BIND) != NULL)
		resource = mk_elem_child_text(payload, "resource", MK_NS_BIND);
	if (mk_stream_workaround_at(st, MK_WA_BEFORE_PRESENCE) && offers_session(st) &&
	    is_in_use(st->jid, resource))
		st->flags |= MK_ST_AWAITS_SESSION;
	st->login->bind_request = s;
	st->login->resource = resource;
	mk_stream_block(st);
	after_predecessors(st, has_same_resource, bind_classic);
	return true;
}

bool mk_session_iq(struct mk_session *ses, struct mk_stanza *s)
{
	struct mk_elem *payload = mk_elem_first(s->root);
	struct mk_stanza *r;

	if (s->type != MK_TYPE_SET || payload == NULL || s->id == NULL)
		return false;
	/* What is for somebody else goes there. */
	if (s->to != NULL && !(mk_jid_is_bare(s->to) &&
	    (s->to->local_n == 0 ? mk_str_eq(mk_jid_domain(s->to), mk_jid_domain(ses->jid))
	                         : mk_jid_bare_eq(s->to, ses->jid))))
		return false;
	if (mk_elem_is(payload, "bind", MK_NS_BIND)) {
		/* One resource per stream. */
		r = mk_stanza_error(s, MK_ERR_NOT_ALLOWED, NULL);
	} else if (mk_elem_is(payload, "session", MK_NS_SESSION)) {
		r = mk_stanza_new(MK_IQ, "result", NULL, ses->jid);
		mk_stanza_set_id(r, s->id);
	} else {
		return false;
	}
	if (r == NULL)
		return true;
	mk_stanza_seal(r);
	/* Ahead of the backlog: mk_mongooseim_await_session. */
	if (r->type == MK_TYPE_RESULT && mk_domain_workaround_at(ses->jid, MK_WA_BEFORE_PRESENCE))
		mk_session_write(ses, r, ses->jid);
	else
		mk_session_deliver(ses, r, NULL);
	mk_stanza_unref(&r);
	return true;
}

/* ---- SASL2 and Bind 2 ---------------------------------------------------------------------- */

static void run_inline(struct mk_stream *st, uint32_t where, const struct mk_elem *request,
	struct mk_elem *reply)
{
	const struct mk_dispatch *d = mk_dispatch(st->domain->type);

	/* One may have failed the stream: request and reply are gone. */
	for (uint32_t i = 0; i < d->inline_count && st->phase != MK_PHASE_CLOSED; i++) {
		const struct mk_inline_request *r = &d->inlines[i].r->r;
		if ((r->where & where) && mk_elem_is(request, r->name, r->xmlns))
			r->fn(d->inlines[i].inst, st, request, reply);
	}
}

static void run_inlines(struct mk_stream *st, uint32_t where, const struct mk_elem *parent,
	struct mk_elem *reply)
{
	const struct mk_elem *next = mk_elem_first(parent);

	while (next != NULL && st->phase != MK_PHASE_CLOSED) {
		const struct mk_elem *c = next;
		next = mk_elem_next(c);
		/* <bind/> itself is asked for once, by who binds. */
		if (!mk_streq(mk_elem_xmlns(c), MK_NS_BIND2))
			run_inline(st, where, c, reply);
	}
}

/* <success/> so far; kept in the exchange's arena while a bind waits. */
static void say_success(struct mk_stream *st)
{
	struct mk_elem *success = st->login->success;

	st->login->success = NULL;
	mk_stream_write(st, success);
	mk_sasl_drop(st);
	if (st->session == NULL)
		st->phase = MK_PHASE_AUTHED;
	mk_login_over(st);
	/* A resumed stream goes on at once (XEP-0198 9.2). */
	if (!(st->flags & MK_ST_RESUMED))
		mk_stream_send_features(st);
	mk_stream_after_handler(st);
	mk_stream_unblock(st);
}

static void add_identity(struct mk_stream *st, const struct mk_jid *jid)
{
	struct mk_str more = mk_sasl_additional(st);
	struct mk_elem *s = st->login->success, *rest = NULL;

	/* additional-data and authorization-identifier come first. */
	rest = mk_elem_new(mk_sasl_arena(st->login->sasl), "rest", MK_NS_SASL2);
	while (mk_elem_first(s) != NULL) {
		struct mk_elem *c = mk_elem_first(s);
		mk_elem_remove(s, c);
		mk_elem_adopt(rest, c);
	}
	if (more.n != 0)
		mk_elem_add_text(s, "additional-data", NULL, more);
	mk_elem_add_text(s, "authorization-identifier", NULL, mk_strz(mk_jid_full(jid)));
	while (mk_elem_first(rest) != NULL) {
		struct mk_elem *c = mk_elem_first(rest);
		mk_elem_remove(rest, c);
		mk_elem_adopt(s, c);
	}
}

/* Held until all of them ran, even if one that waits is ready in between. */
static void inlines_begin(struct mk_stream *st) { st->login->inline_waits = 1; }

static void inlines_end(struct mk_stream *st)
{
	if (st->phase != MK_PHASE_CLOSED)
		mk_inline_ready(st);
}

static void bound2(struct mk_stream *st, struct mk_session *s, int err)
{
	const struct mk_elem *bind;
	struct mk_elem *reply;

	(void)s;
	if (err == -MK_ECLOSED)
		return;
	st->busy++;
	if (err == -MK_EAGAIN) {
		mk_crowd_refuse(st);
	} else if (err < 0) {
		/* Authenticated, but there is no place for it. */
		mk_stream_fail(st, err == -MK_ECONFLICT ? "conflict" : err == -MK_ELIMIT
			? "resource-constraint" : "undefined-condition",
			err == -MK_ELIMIT ? TOO_MANY_SESSIONS : "no resource could be bound");
	} else {
		bind = mk_elem_child(st->login->sasl2, "bind", MK_NS_BIND2);
		mk_stream_bound(st);
		reply = mk_elem_add(st->login->success, "bound", MK_NS_BIND2);
		inlines_begin(st);
		run_inlines(st, MK_INLINE_BIND2, bind, reply);
		run_inline(st, MK_INLINE_BIND2, bind, reply);
		inlines_end(st);
	}
	mk_stream_leave(st);
}

/* The same for the same client (user-agent id), on each node and after a restart; a keyed hash, as the
 * id must not be seen. */
static void client_token(struct mk_stream *st, char out[17])
{
	const char *whole = mk_arena_printf(mk_sasl_arena(st->login->sasl), "client\n%s\n%s",
		mk_jid_full(st->jid), mk_stream_user_agent(st));
	uint8_t mac[32];

	mk_hmac(MK_SHA256, mk_account_secret(), MK_SECRET_LEN, whole, strlen(whole), mac);
	mk_hex_encode(out, mac, 8);
}

/* Whether its resource was made of this token, whatever the tag was. */
static bool is_of_client(const struct mk_session *s, struct mk_str token)
{
	struct mk_str r = mk_jid_resource(s->jid);

	return r.n >= token.n && memcmp(r.p + r.n - token.n, token.p, token.n) == 0 &&
	       (r.n == token.n || r.p[r.n - token.n - 1] == '/');
}

static bool has_same_client(struct mk_stream *st, const struct mk_session *s)
{
	char token[17];

	if (mk_stream_user_agent(st) == NULL)
		return false;
	client_token(st, token);
	return is_of_client(s, mk_strz(token));
}

/* A client that comes back ends its earlier sessions (XEP-0386 3.2): before it binds, as
 * one of them may have the resource that it gets. */
static void end_earlier(const struct mk_jid *account, struct mk_str token)
{
	struct mk_entity *e = mk_entity_find(account);
	struct mk_session *s;

	if (e == NULL)
		return;
	mk_entity_keep(e);
	for (s = e->sessions; s != NULL; s = s != NULL ? s->next : e->sessions)
		if (mk_session_is_open(s) && is_of_client(s, token)) {
			mk_session_close(s, MK_CLOSE_REPLACED, "conflict", NULL);
			s = NULL;
		}
	mk_entity_unkeep(e);
}

/* "tag/something" (XEP-0386 3.2.1); the tag must be fit for a resource. */
static struct mk_str resource_of(struct mk_stream *st, const struct mk_elem *bind)
{
	struct mk_str tag = mk_elem_child_text(bind, "tag", MK_NS_BIND2);
	struct mk_arena *a = mk_sasl_arena(st->login->sasl);
	struct mk_jid *probe = NULL;
	char unique[32];

	if (mk_stream_user_agent(st) != NULL) {
		client_token(st, unique);
		end_earlier(st->jid, mk_strz(unique));
	} else {
		mk_token(unique, sizeof unique, 16);
	}
	if (tag.n == 0 || tag.n > 256 || mk_jid_with_resource(st->jid, tag, &probe) < 0)
		return mk_strz(mk_arena_strdup(a, unique));
	mk_jid_unref(&probe);
	return mk_strz(mk_arena_printf(a, "%.*s/%.16s", (int)tag.n, tag.p, unique));
}

static void bind_queued(struct mk_parcel *p, struct mk_entity *e)
{
	struct mk_stream *st = p->data;

	(void)e;
	mk_parcel_free(p);
	if (st->phase != MK_PHASE_CLOSED)
		mk_session_bind(st, st->jid, st->login->resource, bound2);
	mk_stream_leave(st);
}

/* A stanza for the account may be parked in a job. If the session existed when that job ends, the stanza
 * would be written before <success/>. So the bind waits for its turn, like a later stanza. */
static void bind_in_turn(struct mk_stream *st, struct mk_str resource)
{
	static const struct mk_parcel_kind binds = { .run = bind_queued };
	struct mk_entity *e = mk_entity_find(st->jid);
	struct mk_parcel *p;

	if (e == NULL || e->held == 0) {
		mk_session_bind(st, st->jid, resource, bound2);
		return;
	}
	st->login->resource = resource;
	st->busy++;
	p = mk_parcel_new(&binds);
	p->to = mk_jid_to_bare(st->jid);
	p->dest.worker = mk_self;
	p->data = st;
	mk_entity_queue(e, p);
}

static void bind_inline(struct mk_stream *st)
{
	bind_in_turn(st, resource_of(st, mk_elem_child(st->login->sasl2, "bind", MK_NS_BIND2)));
}

/* The inline requests are answered: Bind 2, if there is nothing bound yet. */
static void bind_and_succeed(struct mk_stream *st)
{
	const struct mk_elem *bind = mk_elem_child(st->login->sasl2, "bind", MK_NS_BIND2);

	if (st->session == NULL && bind != NULL) {
		after_predecessors(st, has_same_client, bind_inline);
		return;
	}
	add_identity(st, st->session != NULL ? st->session->jid : st->jid);
	say_success(st);
}

void mk_inline_wait(struct mk_stream *st)
{
	mk_assert(st->login != NULL && st->login->success != NULL && st->session != NULL);
	st->login->inline_waits++;
}

void mk_inline_ready(struct mk_stream *st)
{
	MK_CHECK(st, MK_STREAM_MAGIC);
	mk_assert(st->login != NULL && st->login->inline_waits > 0);
	if (--st->login->inline_waits > 0)
		return;
	st->busy++;
	bind_and_succeed(st);
	mk_stream_leave(st);
}

/* mk_inline_job() */
struct answer {
	struct mk_stream *st;          /* busy                                  */
	struct mk_entity *entity;      /* held; NULL: nothing is bound yet      */
	struct mk_elem *reply;
	void (*work)(struct mk_inst *i, struct mk_store *st, void *data);
	void (*done)(struct mk_inst *i, struct mk_elem *reply, void *data);
	void *data;
};

static void answer_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct answer *a = data;

	a->work(i, st, a->data);
}

static void answer_done(struct mk_inst *i, void *data)
{
	struct answer *a = data;
	struct mk_stream *st = a->st;

	a->done(i, st->phase != MK_PHASE_CLOSED ? a->reply : NULL, a->data);
	if (st->phase != MK_PHASE_CLOSED)
		mk_inline_ready(st);
	/* What came meanwhile follows <success/>. */
	if (a->entity != NULL)
		mk_entity_release(a->entity);
	mk_stream_leave(st);
	mk_free(a);
}

void mk_inline_job(struct mk_inst *i, struct mk_stream *st, struct mk_elem *reply,
	void (*work)(struct mk_inst *i, struct mk_store *st, void *data),
	void (*done)(struct mk_inst *i, struct mk_elem *reply, void *data), void *data)
{
	struct answer *a = mk_alloc(sizeof *a);

	MK_CHECK(st, MK_STREAM_MAGIC);
	mk_assert(st->login != NULL && st->login->inline_waits > 0);
	st->login->inline_waits++;
	st->busy++;
	*a = (struct answer){ st, st->session != NULL ? st->session->entity : NULL, reply, work,
		done, data };
	if (a->entity != NULL)
		mk_entity_hold(a->entity);
	mk_job(i, answer_work, answer_done, a);
}

void mk_sasl2_finish(struct mk_stream *st)
{
	const struct mk_elem *agent;
	const char *id;

	st->busy++;
	mk_stream_block(st);
	st->login->success = mk_elem_new(mk_sasl_arena(st->login->sasl), "success", MK_NS_SASL2);
	mk_sasl_add_answers(st, st->login->success);
	agent = mk_elem_child(st->login->sasl2, "user-agent", MK_NS_SASL2);
	id = agent != NULL ? mk_elem_attr(agent, "id") : NULL;
	if (id != NULL && strlen(id) <= 64)
		mk_stream_told_set(st, MK_TOLD_USER_AGENT, id);
	inlines_begin(st);
	run_inlines(st, MK_INLINE_SASL2, st->login->sasl2, st->login->success);
	inlines_end(st);
	mk_stream_leave(st);
}
