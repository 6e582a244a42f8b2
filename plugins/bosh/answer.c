/*
 * bosh/answer.c - answers to requests
 *
 * A request can be answered on the worker of its connection only, which need not be that of the
 * session. The session keeps its last answers, so they are reference-counted and immutable.
 */
#include "session.h"
#include "workarounds.h"

#include <stdatomic.h>

struct answer {
	_Atomic uint32_t refs;
	int status;
	size_t type_n, n;
	char bytes[];                  /* type with its NUL, then the text      */
};

static char *add(char *to, struct mk_str s)
{
	if (s.n > 0)
		memcpy(to, s.p, s.n);
	return to + s.n;
}

struct answer *answer_new(int status, const char *type, struct mk_str head, struct mk_str payload,
	struct mk_str tail)
{
	size_t type_n = strlen(type) + 1, n = head.n + payload.n + tail.n;
	struct answer *a = mk_alloc(sizeof *a + type_n + n);

	atomic_init(&a->refs, 1);
	a->status = status;
	a->type_n = type_n;
	a->n = n;
	add(add(add(add(a->bytes, (struct mk_str){ type, type_n }), head), payload), tail);
	return a;
}

struct answer *answer_ref(struct answer *a)
{
	atomic_fetch_add(&a->refs, 1);
	return a;
}

void answer_unref(struct answer **ap)
{
	struct answer *a = *ap;

	*ap = NULL;
	if (atomic_fetch_sub(&a->refs, 1) == 1)
		mk_free(a);
}

struct mk_str answer_text(const struct answer *a) { return (struct mk_str){ a->bytes + a->type_n, a->n }; }

/* Takes a. */
static void fill(const struct request *r, struct answer *a)
{
	r->http->status(r->req, a->status);
	/* The client chose this type, so it is untrusted; an invalid field value is left out. */
	r->http->set(r->req, "Content-Type", a->bytes);
	/* Other users' content must never run as a page of this origin. */
	r->http->set(r->req, "Content-Security-Policy", "sandbox");
	r->http->write(r->req, answer_text(a));
	answer_unref(&a);
}

static void send(struct mk_inst *, void *data)
{
	struct request *r = data;

	fill(r, r->answer);
	r->http->answer(r->req);
}

void answer_give(struct mk_inst *i, struct request *r, struct answer *a)
{
	r->answer = a;
	mk_worker_ask(i, r->worker, send, r);
}

void answer_at_once(struct mk_inst *i, struct request *r)
{
	if (r->worker == mk_worker_here())
		send(i, r);
	else
		mk_worker_ask(i, r->worker, send, r);
}

/* ---- what a session answers --------------------------------------------------------- */

static int status_of(const char *condition, bool is_legacy)
{
	if (!is_legacy || condition == NULL)
		return 200;
	return strcmp(condition, "bad-request") == 0 ? 400 : strcmp(condition, "policy-violation") == 0
		? 403 : strcmp(condition, "item-not-found") == 0 ? 404 : 200;
}

struct answer *answer_last(const char *type, const char *condition, bool is_legacy,
	const char *content)
{
	const char *head = mk_arena_printf(mk_turn_arena(), "<body xmlns='" NS_BOSH
		"' type='terminate'%s%s%s>", condition != NULL ? " condition='" : "",
		condition != NULL ? condition : "", condition != NULL ? "'" : "");

	return answer_new(status_of(condition, is_legacy), type, mk_strz(head), mk_strz(content),
		MK_STR("</body>"));
}

void session_refuse(struct mk_inst *i, struct request *r, const char *condition, bool is_legacy)
{
	mk_metric_add(i, M_FAILED, 1);
	answer_give(i, r, answer_last(TEXT_XML, condition, is_legacy, ""));
}

void answer_node_gone(const struct mk_http *h, struct mk_http_req *r)
{
	fill(*h->own(r), answer_last(TEXT_XML, "item-not-found", false, ""));
}

/* The attributes of the first answer (XEP-0124 7.2, XEP-0206 4). */
static const char *first_words(const struct session *s)
{
	const struct settings *c = mk_inst_conf(s->inst);
	struct mk_arena *a = mk_turn_arena();
	const char *text = mk_arena_printf(a, " sid='%s' wait='%lld' requests='%d' hold='%d'"
		" inactivity='%lld' maxpause='%lld' from='%s' xmlns:xmpp='urn:xmpp:xbosh'"
		" xmpp:version='1.0' xmpp:restartlogic='true'", s->sid, (long long)(s->wait_ms / 1000),
		s->hold + 1, s->hold, (long long)(s->inactivity_ms / 1000),
		(long long)(c->max_pause / 1000), s->from != NULL ? s->from : "");

	if (!s->is_legacy)
		text = mk_arena_printf(a, "%s ver='1.%d'", text, s->minor);
	if (s->hold == 0 && c->polling > 0)
		text = mk_arena_printf(a, "%s polling='%lld'", text, (long long)(c->polling / 1000));
	if (s->has_acks || c->always_ack)
		text = mk_arena_printf(a, "%s ack='%lld'", text, (long long)s->rid);
	return text;
}

/* escalus, MongooseIM's client library, recognizes a restarted stream by these. */
static const char *restart_words(const struct session *s, struct mk_str payload)
{
	static const char features[] = "<stream:features";

	if (payload.n < sizeof features || memcmp(payload.p, features, sizeof features - 1) != 0 ||
	    !session_workaround(s, &wa_answers))
		return "";
	return mk_arena_printf(mk_turn_arena(), " from='%s' xmlns:xmpp='urn:xmpp:xbosh' xmpp:version='1.0'",
		s->from);
}

static struct request *next_held(struct session *s)
{
	struct request *r = s->held;

	s->held = r->next;
	if (s->held == NULL)
		s->held_end = &s->held;
	s->held_n--;
	return r;
}

struct kept *session_kept(struct session *s, int64_t rid)
{
	struct kept *k = &s->kept[rid % (HOLD_MAX + 1)];

	return k->answer != NULL && k->rid == rid ? k : NULL;
}

void session_keep(struct session *s, int64_t rid, mk_usec at, struct answer *a)
{
	struct kept *k = &s->kept[rid % (HOLD_MAX + 1)];

	if (k->answer != NULL)
		answer_unref(&k->answer);
	*k = (struct kept){ rid, at, a };
}

struct request *session_respond(struct session *s, bool with_payload, bool ends)
{
	const struct settings *c = mk_inst_conf(s->inst);
	struct request *r = next_held(s);
	struct mk_str payload = with_payload ? (struct mk_str){ s->out.p, s->out.n } : MK_STR_NONE;
	const char *more = s->has_begun || ends ? "" : first_words(s), *condition = "";
	const struct kept *missed = session_kept(s, s->missed);
	struct answer *a;

	if (s->has_begun && ((s->has_acks && s->rid != r->body.rid) || c->always_ack))
		more = mk_arena_printf(mk_turn_arena(), " ack='%lld'", (long long)s->rid);
	if (s->has_begun && !ends && session_workaround(s, &wa_answers))
		more = mk_arena_printf(mk_turn_arena(), "%s sid='%s'", more, s->sid);
	if (s->has_begun && s->says_stream && !ends)
		more = mk_arena_printf(mk_turn_arena(), "%s%s", more, restart_words(s, payload));
	if (missed != NULL)
		more = mk_arena_printf(mk_turn_arena(), "%s report='%lld' time='%lld'", more,
			(long long)missed->rid, (long long)(mk_now_usec() - missed->at) / 1000);
	s->missed = 0;
	if (ends && s->condition != NULL)
		condition = mk_arena_printf(mk_turn_arena(), " condition='%s'", s->condition);
	a = answer_new(200, s->type, mk_strz(mk_arena_printf(mk_turn_arena(),
		"<body xmlns='" NS_BOSH "'%s%s%s%s%s", more, ends ? " type='terminate'" : "", condition,
		payload.n > 0 && s->says_stream ? " xmlns:stream='http://etherx.jabber.org/streams'" : "",
		payload.n > 0 ? ">" : "/>")), payload, mk_strz(payload.n > 0 ? "</body>" : ""));
	s->has_begun = true;
	s->answered = mk_now_usec();
	if (payload.n > 0) {
		mk_buf_free(&s->out);
		mk_buf_free(&s->unfetched);
		s->says_stream = false;
		s->polled = 0;
	}
	if (!ends && r->body.pause < 0)
		session_keep(s, r->body.rid, s->answered, answer_ref(a));
	r->answer = a;
	return r;
}

void session_refuse_all(struct session *s, struct request *r, const char *condition)
{
	while (r != NULL) {
		struct request *next = r->next;
		answer_give(s->inst, r, answer_last(s->type, condition, s->is_legacy, ""));
		r = next;
	}
}
