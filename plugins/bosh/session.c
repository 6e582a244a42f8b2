/*
 * bosh/session.c - the life of a session: its beginning, its stream, its clocks, its end
 *
 * On its worker.
 */
#include "session.h"
#include "workarounds.h"

#include <meerkat/backlog.h>
#include <meerkat/certificates.h>
#include <meerkat/compact.h>
#include <meerkat/content.h>
#include <meerkat/login.h>

#define VERSION_MINOR 11               /* XEP-0124 1.11                     */
#define AWAY_MS       3000             /* without a request, after an answer */
#define RECENT_MS     (24 * 60 * 60 * 1000)

static bool domain_workaround(const char *domain, const struct mk_workaround *w)
{
	struct mk_jid *j = NULL;
	bool is_on = mk_any_type_workaround(w) && domain != NULL && mk_jid_parsez(domain, &j) == 0 &&
		mk_domain_workaround(j, w);

	mk_jid_unref(&j);
	return is_on;
}

bool session_workaround(const struct session *s, const struct mk_workaround *w)
{
	return domain_workaround(s->from, w);
}

/* ---- the end ------------------------------------------------------------------------ */

void session_free(struct session *s)
{
	for (int k = 0; k <= HOLD_MAX; k++)
		if (s->kept[k].answer != NULL)
			answer_unref(&s->kept[k].answer);
	mk_jid_unref(&s->account);
	mk_free(s->type);
	mk_free(s->from);
	mk_buf_free(&s->out);
	mk_buf_free(&s->unfetched);
	mk_free(s);
}

void session_leave(struct session *s)
{
	if (--s->busy == 0 && s->is_over)
		session_drop(s);
}

/* Removes the session from the table, and refuses its pending requests. */
static void session_end(struct session *s)
{
	struct request *came = session_remove(s);

	mk_timer_stop(&s->timer);
	session_refuse_all(s, s->held, "other-request");
	session_refuse_all(s, s->early, "other-request");
	session_refuse_all(s, came, "item-not-found");
	s->held = s->early = s->taking = NULL;
	mk_metric_add(s->inst, M_OPEN, -1);
}

static void set_clock(struct session *s);

/* The end is reported on the oldest connection; the others get empty answers (XEP-0124 13). */
void session_tell_end(struct session *s)
{
	struct request *r;

	/* MongooseIM sends a stream error in an ordinary answer, and the end in the next one. */
	if (s->has_begun && s->condition != NULL && s->out.n > 0 && session_workaround(s, &wa_answers)) {
		r = session_respond(s, true, false);
		answer_give(s->inst, r, r->answer);
		if (s->held == NULL) {
			set_clock(s);
			return;
		}
	}
	r = session_respond(s, true, true);
	answer_give(s->inst, r, r->answer);
	while (s->held != NULL) {
		r = session_respond(s, false, false);
		answer_give(s->inst, r, r->answer);
	}
	session_end(s);
}

void session_stop(struct session *s)
{
	s->busy++;
	session_refuse_all(s, s->early, "system-shutdown");
	s->early = NULL;
	session_end(s);
	session_leave(s);
}

/* The connection to the client is given up. What waits for it can be resumed (XEP-0198). */
static void break_off(struct session *s)
{
	s->is_broken = true;
	if (s->stream != NULL)
		mk_stream_lost(s->stream);     /* calls on_end                      */
	else
		session_end(s);
}

void session_fail(struct session *s, struct request *r, const char *condition)
{
	mk_metric_add(s->inst, M_FAILED, 1);
	mk_log(s->inst, MK_DEBUG, "session ended by a request", "condition=%s rid=%lld expected=%lld",
		condition, (long long)r->body.rid, (long long)s->rid + 1);
	r->next = NULL;
	session_refuse_all(s, r, condition);
	break_off(s);
}

/* ---- clocks ------------------------------------------------------------------------- */

static void ring(struct mk_inst *i, void *data);

void session_set_away(struct session *s, bool is_away)
{
	s->is_away = is_away;
	mk_stream_set_away(s->stream, is_away);
}

/* Unless a client polls or pauses, it sends its next request as soon as it has an answer. */
static bool expects_request(const struct session *s)
{
	return s->held == NULL && s->stream != NULL && s->hold != 0 && s->pause_ms < 0 && !s->is_away &&
	       s->inactivity_ms > AWAY_MS;
}

static mk_usec due_at(const struct session *s)
{
	if (s->held != NULL)
		return s->held->came + s->wait_ms * 1000;
	if (expects_request(s))
		return s->answered + AWAY_MS * INT64_C(1000);
	return s->answered + (s->pause_ms >= 0 ? s->pause_ms : s->inactivity_ms) * 1000;
}

/* A timer that will fire too early is left running, and is set again when it fires. */
static void set_clock(struct session *s)
{
	mk_usec due = due_at(s), now = mk_now_usec();

	if (s->timer != NULL && s->rings <= due)
		return;
	mk_timer_stop(&s->timer);
	/* The stream may still be busy with the oldest request. */
	if (due < now)
		due = now + 100000;
	s->rings = due;
	s->timer = mk_timer_start(s->inst, (due - now) / 1000 + 1, ring, s);
}

static void ring(struct mk_inst *, void *data)
{
	struct session *s = data;
	bool is_due = mk_now_usec() >= due_at(s);

	s->timer = NULL;
	s->busy++;
	if (is_due && expects_request(s))
		session_set_away(s, true);
	else if (is_due && s->held == NULL)
		break_off(s);
	else if (is_due && s->held != s->taking)
		answer_at_once(s->inst, session_respond(s, true, false));
	if (!s->is_over && !s->moves)
		set_clock(s);
	session_leave(s);
}

/* Starts the inactivity period. The answers are kept, as the requests may be repeated. */
void session_give_up(struct session *s, int64_t rid)
{
	while (s->held != NULL && s->held != s->taking && s->held->body.rid <= rid) {
		struct request *r = session_respond(s, false, false);
		answer_give(s->inst, r, r->answer);
	}
	if (s->held == NULL && s->stream != NULL)
		session_set_away(s, true);
	if (!s->is_over)
		set_clock(s);
}

/* ---- output that no answer has carried ---------------------------------------------- */

/* A stanza in the pending output. Only its text is here, as the XMPP session may be on another node. */
struct unfetched {
	size_t at, n;
	int64_t uid;                   /* made when it was written              */
};

static bool begins(const char *p, size_t n, const char *with)
{
	size_t m = strlen(with);

	return n >= m && memcmp(p, with, m) == 0;
}

/* Whether the server writes this element only with stream management. SASL 2 has it inside <success/>. */
static bool shows_management(struct mk_str xml)
{
	static const char ns[] = "urn:xmpp:sm:3";
	const struct mk_elem *bound;
	struct mk_elem *e;

	if (begins(xml.p, xml.n, "<presence") || mk_elem_read(mk_turn_arena(), xml, &e) < 0)
		return false;
	bound = mk_elem_child(e, "bound", "urn:xmpp:bind:0");
	return mk_elem_is(e, "enabled", ns) || mk_elem_is(e, "resumed", ns) || mk_elem_is(e, "r", ns) ||
	       mk_elem_is(e, "a", ns) || mk_elem_child(e, "resumed", ns) != NULL ||
	       (bound != NULL && mk_elem_child(bound, "enabled", ns) != NULL);
}

void session_add_output(struct session *s, struct mk_str xml)
{
	if (s->is_managed) {
		/* Stream management keeps the stanzas until the client acknowledges them. */
	} else if (begins(xml.p, xml.n, "<message") || begins(xml.p, xml.n, "<iq")) {
		const struct unfetched u = { s->out.n, xml.n, mk_uid() };

		mk_buf_add(&s->unfetched, &u, sizeof u);
	} else {
		s->is_managed = shows_management(xml);
	}
	mk_buf_add(&s->out, xml.p, xml.n);
}

/* Whether somebody else can take st, or its sender expects an error. Copies and pushes from the account
 * itself were made for this session alone. */
static bool needs_routing(const struct session *s, const struct mk_stanza *st)
{
	const struct mk_jid *from = mk_stanza_from(st);
	enum mk_stanza_type type = mk_stanza_type(st);

	if (from == NULL || mk_jid_eq(from, s->account))
		return mk_stanza_may_wait(st);
	if (mk_stanza_kind(st) == MK_IQ)
		return type == MK_TYPE_GET || type == MK_TYPE_SET;
	return mk_stanza_may_wait(st) ||
	       (type != MK_TYPE_ERROR && type != MK_TYPE_GROUPCHAT && type != MK_TYPE_HEADLINE);
}

/*
 * With the uid in its <stanza-id/>, a message is not repeated to the sessions that have it. But an XMPP
 * session on another node may still be open, and would drop it as a repeat. An old number may be the id of
 * an imported message.
 */
static int64_t uid_of(const struct session *s, const struct mk_stanza *st, int64_t written)
{
	const int64_t oldest = mk_uid_at(mk_uid_wall_ms(written) - RECENT_MS);
	int64_t uid;

	if (!s->is_local)
		return written;
	for (const struct mk_elem *e = mk_elem_first(mk_stanza_elem(st)); e != NULL; e = mk_elem_next(e))
		if (mk_elem_is(e, "stanza-id", "urn:xmpp:sid:0") &&
		    mk_streq(mk_elem_attr(e, "by"), mk_jid_full(s->account)) &&
		    mk_parse_int(mk_strz(mk_elem_attr(e, "id")), oldest, written, &uid) == 0 && uid > 0)
			return uid;
	return written;
}

/* The stream has ended. The text stays, since the client may still come for the reason. */
static void give_back(struct session *s)
{
	if (s->is_managed || s->account == NULL)
		return;
	for (size_t k = 0; k < s->unfetched.n; k += sizeof(struct unfetched)) {
		const struct mk_str domain = mk_jid_domain(s->account);
		struct unfetched u;
		struct mk_stanza *st;
		int64_t since;

		memcpy(&u, s->unfetched.p + k, sizeof u);
		if (mk_stanza_read((struct mk_str){ s->out.p + u.at, u.n }, NULL, &st) < 0) {
			mk_log(s->inst, MK_WARN, "an undelivered stanza could not be routed again", "user=%s",
				mk_jid_full(s->account));
			continue;
		}
		if (needs_routing(s, st)) {
			const struct mk_jid *to = mk_stanza_to(st);

			mk_stanza_set_uid(st, uid_of(s, st, u.uid));
			if (mk_stanza_kind(st) == MK_MESSAGE &&
			    mk_delay_find(mk_stanza_root(st), domain, &since) < 0)
				mk_delay_add(mk_stanza_root(st), domain, mk_uid_time(u.uid));
			mk_stanza_keep(st);
			mk_redeliver(st, to != NULL && mk_jid_bare_eq(to, s->account) ? to : s->account);
		}
		mk_stanza_unref(&st);
	}
}

/* ---- the stream's side -------------------------------------------------------------- */

/* Maps a stream error to a BOSH terminal condition (XEP-0124 17.2). */
static void on_error(struct session *s, const char *xml, size_t n)
{
	struct mk_elem *e;

	s->condition = "remote-stream-error";
	if (mk_elem_read(mk_turn_arena(), (struct mk_str){ xml, n }, &e) == 0 &&
	    mk_elem_child(e, "system-shutdown", NULL) != NULL)
		s->condition = "system-shutdown";
}

static void on_write(struct mk_link *l, const char *xml, size_t n)
{
	struct session *s = mk_link_data(l);
	struct mk_elem *e;

	/* The <body/> wrappers already convey the stream's start and end. */
	if (begins(xml, n, "<close "))
		return;
	if (begins(xml, n, "<open ")) {
		if (s->from == NULL && mk_elem_read(mk_turn_arena(), (struct mk_str){ xml, n }, &e) == 0 &&
		    mk_elem_attr(e, "from") != NULL)
			s->from = mk_strdup(mk_elem_attr(e, "from"));
		return;
	}
	if (begins(xml, n, "<stream:"))
		s->says_stream = true;
	if (begins(xml, n, "<stream:error"))
		on_error(s, xml, n);
	session_add_output(s, (struct mk_str){ xml, n });
}

static uint32_t on_unsent(struct mk_link *l)
{
	const struct session *s = mk_link_data(l);

	return s->held != NULL ? 0 : (uint32_t)s->out.n;
}

static bool must_respond(const struct session *s)
{
	/* The end comes on the oldest connection (XEP-0124 13), also if the stream takes its time. */
	if (s->held == NULL || s->held == s->taking || s->says_bye)
		return false;
	if (s->out.n > 0 || s->missed != 0 || s->pause_ms >= 0)
		return true;
	/* A polling client gets the result of its request if that is ready soon. */
	return s->held_n > 1 || (s->hold == 0 && mk_stream_takes(s->stream));
}

static void on_flush(struct mk_link *l)
{
	struct session *s = mk_link_data(l);
	const struct mk_session *bound = mk_stream_session(s->stream);

	if (s->account == NULL && mk_stream_jid(s->stream) != NULL)
		session_set_known(s);
	s->is_local = bound != NULL;
	/* An upgrade does not hand this over. */
	s->is_managed |= bound != NULL && mk_session_has_acks(bound);
	s->busy++;
	while (s->stream != NULL && !s->moves && must_respond(s))
		answer_at_once(s->inst, session_respond(s, s->held->body.pause < 0, false));
	/* The pause may run out, so further stanzas wait in the backlog, where the journal has them. */
	if (s->stream != NULL && !s->moves && s->pause_ms >= 0 && s->held == NULL && !s->is_away)
		session_set_away(s, true);
	if (!s->is_over && !s->moves)
		set_clock(s);
	session_leave(s);
}

static void on_resume(struct mk_link *l)
{
	struct session *s = mk_link_data(l);

	s->busy++;
	session_advance(s);
	session_leave(s);
}

static void on_end(struct mk_link *l, bool lost)
{
	struct session *s = mk_link_data(l);

	s->stream = NULL;
	s->busy++;
	if (s->moves)                  /* it was about to                       */
		session_stays(s);
	if (lost || s->is_broken) {
		session_end(s);
	} else if (s->held != NULL) {
		session_tell_end(s);
	} else {
		/* The next request will report the end. */
		s->answered = mk_now_usec();
		set_clock(s);
	}
	give_back(s);
	session_leave(s);
}

static void on_leaves(struct mk_link *l)
{
	struct session *s = mk_link_data(l);

	mk_timer_stop(&s->timer);
	session_goes(s);
}

static void on_arrived(struct mk_link *l) { session_stays(mk_link_data(l)); }

const struct mk_framing session_framing = {
	.size = sizeof session_framing, .write = on_write, .resume = on_resume, .end = on_end,
	.unsent = on_unsent, .flush = on_flush, .leaves = on_leaves, .arrived = on_arrived
};

/* ---- the beginning ------------------------------------------------------------------ */

static bool is_served(const struct settings *c, const char *domain)
{
	struct mk_jid *j;
	const char *type;

	if (mk_jid_parse(mk_strz(domain), &j) < 0)
		return false;
	type = mk_domain_type(j);
	mk_jid_unref(&j);
	for (uint32_t k = 0; type != NULL && k < c->host_types.n; k++)
		if (mk_streq(c->host_types.v[k], "*") || mk_streq(c->host_types.v[k], type))
			return true;
	return false;
}

/* "1.6" */
static uint8_t minor_of(const char *ver)
{
	int64_t n;

	if (strncmp(ver, "1.", 2) != 0 || mk_parse_int(mk_strz(ver + 2), 0, VERSION_MINOR, &n) < 0)
		return VERSION_MINOR;
	return (uint8_t)n;
}

struct session *session_new(struct mk_inst *i, const struct mk_link *l)
{
	struct session *s = mk_alloc(sizeof *s);

	s->inst = i;
	s->worker = mk_worker_here();
	s->came_end = &s->came;
	s->held_end = &s->held;
	s->is_encrypted = mk_link_is_encrypted(l);
	return s;
}

static struct session *session_asked_for(struct mk_inst *i, const struct request *r)
{
	const struct settings *c = mk_inst_conf(i);
	const struct body *b = &r->body;
	struct session *s = session_new(i, r->http->link(r->req));

	s->is_legacy = b->ver == NULL;
	s->minor = b->ver != NULL ? minor_of(b->ver) : 0;
	s->has_acks = b->ack == 1;
	s->type = mk_strdup(b->content != NULL && strlen(b->content) < 128 ? b->content : TEXT_XML);
	s->wait_ms = b->wait >= 0 && b->wait * 1000 < c->max_wait ? b->wait * 1000 : c->max_wait;
	s->hold = b->hold != 0 && s->wait_ms != 0 ? HOLD_MAX : 0;
	s->inactivity_ms = c->inactivity + (s->hold == 0 ? 2 * c->polling : 0);
	s->rid = b->rid - 1;
	s->pause_ms = -1;
	s->answered = r->came;
	sid_make(s->sid);
	return s;
}

void session_begin(struct mk_inst *i, struct request *r)
{
	const struct settings *c = mk_inst_conf(i);
	struct mk_framing_conf conf = { .size = sizeof conf };
	bool is_legacy = r->body.ver == NULL;
	struct session *s;
	int err;

	if (c->see_other_uri != NULL && *c->see_other_uri != '\0') {
		struct mk_elem *uri = mk_elem_new(mk_turn_arena(), "uri", NS_BOSH);
		mk_elem_text_add(uri, mk_strz(c->see_other_uri));
		answer_give(i, r, answer_last(TEXT_XML, "see-other-uri", is_legacy,
			mk_elem_write(mk_turn_arena(), uri).p));
		return;
	}
	if (r->body.to == NULL || !is_served(c, r->body.to)) {
		session_refuse(i, r, r->body.to == NULL ? "improper-addressing" : "host-unknown", is_legacy);
		return;
	}
	if (r->body.hold == 0 && domain_workaround(r->body.to, &wa_requests)) {
		session_refuse(i, r, "policy-violation", is_legacy);
		return;
	}
	s = session_asked_for(i, r);
	err = mk_stream_apart(r->http->link(r->req), i, s, &session_framing, &conf, &s->stream);
	if (err < 0) {
		session_free(s);
		session_refuse(i, r, err == -MK_ELIMIT ? "policy-violation" : "system-shutdown",
			is_legacy);
		return;
	}
	if (mk_origin_may_use_certificate(r->http->header(r->req, "Origin"), r->http->header(r->req, "Host"),
	    &c->origins))
		mk_stream_copy_certificate(s->stream, r->http->link(r->req));
	/* A browser sends its origin with every POST. */
	if (r->http->header(r->req, "Origin") == NULL)
		mk_stream_note(s->stream, MK_NOTE_NO_BROWSER, "");
	mk_metric_add(i, M_OPEN, 1);
	mk_metric_add(i, M_ACCEPTED, 1);
	session_add(s);
	r->opens = true;
	s->busy++;
	session_receive(s, r);
	session_leave(s);
}
