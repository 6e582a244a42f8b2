/*
 * presence - who is there, and who is told (RFC 6121 3 and 4)
 *
 * Runs at the user's home worker. Whom to tell is in the roster in memory,
 * which is loaded when a session's presence first needs it. What goes to many
 * is one stanza. Another user's state is never looked at: probes and presence
 * go by routing, to users of this server like to all others.
 */
#include "presence.h"
#include "../lib/sessions/sessions.h"
#include "workarounds.h"

#include <meerkat/cluster.h>
#include <meerkat/svc/presence.h>

#define NS_STANZAS "urn:ietf:params:xml:ns:xmpp-stanzas"

static const struct mk_conf_item items[] = {
	MK_CONF_I(struct presence_conf, max_directed, "1000", "1..100000",
		"Largest number of addresses outside the roster that may have a session's "
		"presence at the same time (rooms, for instance)."),
	MK_CONF_BYTES(struct presence_conf, max_request, "8KB", "256..64KB",
		"Largest subscription request that is kept whole until the user answers."),
	MK_CONF_FIELD(struct presence_conf, preapproval, bool, MK_CONF_BOOL, 0, "yes", NULL,
		"An approval that nobody has asked for answers that contact's next request (RFC 6121 3.4). "
		"Otherwise it has no effect."),
	MK_CONF_MS(struct presence_conf, grace, "1m", "1s..1h",
		"How long contacts still see the users of a cluster's node that is lost as available."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct presence_conf, items);

static const struct mk_metric m_broadcasts = { sizeof m_broadcasts, MK_COUNTER,
	"broadcasts_total", "Presences that were sent to contacts." };
static const struct mk_metric m_probes = { sizeof m_probes, MK_COUNTER, "probes_total",
	"Presence probes answered." };
static const struct mk_metric m_requests = { sizeof m_requests, MK_COUNTER, "requests_total",
	"Subscription requests that were delivered to users." };
static const struct mk_metric m_refused = { sizeof m_refused, MK_COUNTER,
	"requests_refused_total", "Subscription requests dropped because too many waited for an "
		"answer." };
static const struct mk_metric m_replicas = { sizeof m_replicas, MK_GAUGE, "wills",
	"Sessions of other nodes whose end this one tells if their node is lost." };
static const struct mk_metric *const metrics[] = { &m_broadcasts, &m_probes, &m_requests,
	&m_refused, &m_replicas, NULL };

const struct mk_roster_svc *rosters(struct mk_inst *i, struct mk_inst **roster_inst)
{
	return mk_service_get(i, "roster", 1, roster_inst);
}

bool has_flag(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *contact, uint32_t any)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);
	int flags = r != NULL ? r->flags(ri, e, contact) : -1;

	return flags >= 0 && ((uint32_t)flags & any) != 0;
}

/* ---- broadcasts ------------------------------------------------------------------------ */

struct fan { struct mk_stanza *stanza; const struct names *but; struct veil veil; };

static void fan_one(const struct mk_jid *contact, uint32_t flags, void *arg)
{
	const struct fan *f = arg;

	(void)flags;
	if (!names_has(f->but, contact) && veil_lets(&f->veil, contact))
		mk_send_to(f->stanza, contact);
}

/* To contacts who may see s, unless they answered with an error before. false: the
 * roster isn't in memory. */
static bool fan_out(struct mk_inst *i, struct mk_session *s, struct mk_stanza *st)
{
	const struct presence *p = presence_peek(s);
	struct fan f = { st, p != NULL ? p->stopped : NULL, veil_of(i, s, MK_BLOCKING_PRESENCE_OUT) };
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);

	return r != NULL && r->each(ri, mk_session_entity(s), MK_ROSTER_FROM, fan_one, &f);
}

/* To the user's other available sessions. */
static void tell_others(struct mk_session *s, struct mk_stanza *st)
{
	for (struct mk_session *o = mk_entity_sessions(mk_session_entity(s)); o != NULL;
	     o = mk_session_next(o))
		if (o != s && mk_session_is_open(o) && mk_session_is_available(o))
			mk_session_send(o, st);
}

/* What a session that comes to be available is told: who else is there (4.2.2,
 * 4.3.1). */
static void greet(struct mk_session *s)
{
	for (struct mk_session *o = mk_entity_sessions(mk_session_entity(s)); o != NULL;
	     o = mk_session_next(o)) {
		struct mk_stanza *st = NULL;
		if (o != s && mk_session_is_open(o) && mk_session_is_available(o))
			st = presence_last(o);
		if (st != NULL) {
			mk_session_send(s, st);
			mk_stanza_unref(&st);
		}
	}
}

struct echo { struct mk_session *session; struct mk_stanza *stanza; bool is_first, has_waited; };

static void echo_free(void *data)
{
	struct echo *e = data;

	mk_session_unref(&e->session);
	mk_stanza_unref(&e->stanza);
	mk_free(e);
}

static void echo_step(struct mk_inst *i, struct mk_entity *entity, const struct mk_jid *bare, void *data)
{
	struct echo *e = data;

	(void)entity;
	if (!e->has_waited) {
		e->has_waited = true;
		mk_entity_post(i, bare, echo_step, e, echo_free);
		return;
	}
	if (mk_session_is_open(e->session))
		mk_session_send(e->session, e->stanza);
	if (e->is_first && mk_session_is_open(e->session))
		greet(e->session);
	echo_free(e);
}

/* A client gets its own presence back. From MongooseIM it comes behind stored messages and the request
 * for capabilities, which each take two places in the account's queue. */
static void echo(struct mk_inst *i, struct mk_session *s, struct mk_stanza *st, bool is_first)
{
	struct echo *e;

	if (!mk_workaround(i, &wa_echo)) {
		mk_session_send(s, st);
		return;
	}
	e = mk_alloc(sizeof *e);
	*e = (struct echo){ .session = mk_session_ref(s), .stanza = mk_stanza_ref(st), .is_first = is_first };
	mk_entity_post(i, mk_entity_jid(mk_session_entity(s)), echo_step, e, echo_free);
}

static void become_available(struct mk_inst *i, struct mk_session *s, struct mk_stanza *st,
	int priority, struct absent *absent)
{
	bool is_first = !mk_session_is_available(s);

	presence_keep(s, st);
	mk_session_set_presence(s, true, priority);
	mk_metric_add(i, BROADCASTS, 1);
	fan_out(i, s, st);
	tell_others(s, st);
	echo(i, s, st, is_first);
	if (!is_first)
		return;
	retry_end(s);
	replica_changed(i, s, NULL);
	seen_new_session(mk_session_entity(s));
	own_clients_note(mk_session_entity(s));
	absent_note(mk_session_jid(s), true);
	ask_contacts(i, s, absent);
	if (!mk_workaround(i, &wa_echo))        /* else it follows the echo          */
		greet(s);
}

/* To those who know of s by directed presence only (4.6.3). */
static void leave_directed(struct mk_inst *i, struct mk_session *s, struct mk_stanza *st,
	bool was_available)
{
	const struct presence *p = presence_peek(s);
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);

	for (uint32_t k = 0; p != NULL && k < names_count(p->directed); k++) {
		const struct mk_jid *to = p->directed->v[k];
		int flags = r != NULL ? r->flags(ri, mk_session_entity(s), to) : -1;
		/* Contacts have heard it with all others. */
		if (!was_available || flags < 0 || !(flags & MK_ROSTER_FROM) || !mk_jid_is_bare(to))
			mk_send_to(st, to);
	}
}

/* A session that ends while its user's roster isn't in memory (its plugin was
 * loaded anew since): contacts are told by a job. */
struct gone { struct mk_stanza *stanza; struct mk_jid *user; };

static void gone_one(const struct mk_roster_item *item, void *arg)
{
	const struct gone *g = arg;
	struct mk_jid *contact = NULL;

	if (mk_jid_parsez(item->contact, &contact) < 0)
		return;
	mk_send_to(g->stanza, contact);
	mk_jid_unref(&contact);
}

static void gone_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct gone *g = data;
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);

	if (r == NULL || r->items(ri, st, g->user, MK_ROSTER_FROM, gone_one, g) < 0)
		mk_log(i, MK_WARN, "contacts could not be told that a session ended", "user=%s",
			mk_jid_full(g->user));
}

static void gone_done(struct mk_inst *i, void *data)
{
	struct gone *g = data;

	(void)i;
	mk_stanza_unref(&g->stanza);
	mk_jid_unref(&g->user);
	mk_free(g);
}

/* st is of type unavailable, from s. */
static void become_unavailable(struct mk_inst *i, struct mk_session *s, struct mk_stanza *st)
{
	bool was_available = mk_session_is_available(s);

	if (was_available) {
		mk_metric_add(i, BROADCASTS, 1);
		if (!fan_out(i, s, st)) {
			struct gone *g = mk_alloc(sizeof *g);
			g->stanza = mk_stanza_ref(st);
			g->user = mk_jid_ref(mk_entity_jid(mk_session_entity(s)));
			mk_job(i, gone_work, gone_done, g);
		}
		mk_session_set_presence(s, false, 0);
		absent_note(mk_session_jid(s), any_session(mk_session_entity(s), session_is_online));
		tell_others(s, st);
		if (mk_session_is_open(s) && !mk_workaround(i, &wa_echo))
			mk_session_send(s, st);
	}
	/* Unlike a session that has not sent presence yet: mk_session_is_reachable. */
	if (mk_workaround(i, &wa_before_presence))
		mk_session_set_presence(s, false, -1);
	leave_directed(i, s, st, was_available);
	presence_clear(s);
	replica_end(s);
}

/* Text of <priority/>: -128..127, 0 without one (4.7.2.3). */
static bool read_priority(const struct mk_stanza *s, int *out)
{
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(s), "priority", "jabber:client");
	struct mk_str text = e != NULL ? mk_elem_text(e) : MK_STR_NONE;
	int64_t n = 0;

	if (text.n > 1 && *text.p == '+')
		text = (struct mk_str){ text.p + 1, text.n - 1 };
	if (text.n != 0 && mk_parse_int(text, INT64_MIN, INT64_MAX, &n) < 0)
		return false;
	*out = n < -128 ? -128 : n > 127 ? 127 : (int)n;
	return true;
}

static enum mk_verdict tell_all(struct mk_inst *i, struct mk_ev_stanza *ev, struct absent *absent)
{
	int priority = 0;

	if (mk_stanza_type(ev->stanza) == MK_TYPE_UNAVAILABLE)
		become_unavailable(i, ev->session, ev->stanza);
	else if (read_priority(ev->stanza, &priority))
		become_available(i, ev->session, ev->stanza, priority, absent);
	return MK_DONE;
}

/* What tell_all() may need from storage: the roster, unless it is in memory, and then,
 * for a session that comes to be available, the requests that wait and the
 * subscriptions to offline contacts. */
struct load {
	struct mk_jid *user;           /* ref                                   */
	struct mk_roster *roster;
	struct requests *requests;
	struct absent *absent;
	bool has_requests;
	int err;
};

static struct load *load_new(const struct mk_ev_stanza *ev)
{
	struct load *l = mk_alloc(sizeof *l);

	l->user = mk_jid_ref(mk_entity_jid(ev->entity));
	l->err = -MK_ECLOSED;
	return l;
}

/* What follows from how it ended: MK_NEXT if the presence can go on. */
static enum mk_verdict load_end(struct load *l, struct mk_ev_stanza *ev)
{
	int err = l->err;

	mk_jid_unref(&l->user);
	mk_free(l);
	if (err < 0) {
		ev->error = MK_ERR_INTERNAL_SERVER_ERROR;
		return MK_FAIL;
	}
	return mk_session_is_open(ev->session) ? MK_NEXT : MK_DROP;    /* on_close() saw to it */
}

static void initial_work(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st,
	void *data)
{
	struct load *l = data;

	(void)ev;
	if (l->has_requests)
		l->err = requests_read(i, st, l->user, &l->requests);
	if (l->err >= 0)
		absent_check(i, st, l->absent, l->user);
}

static enum mk_verdict initial_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct requests *q = ((struct load *)data)->requests;
	struct absent *absent = ((struct load *)data)->absent;
	enum mk_verdict v = load_end(data, ev);

	if (v == MK_NEXT) {
		v = tell_all(i, ev, absent);
		if (q != NULL)
			requests_send(q, ev->session);
	}
	requests_free(&q);
	absent_free(&absent);
	return v;
}

/* The reads come first, so that the broadcast and all probes wake the contacts' workers only once. */
static enum mk_verdict with_roster(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (mk_stanza_type(ev->stanza) == MK_TYPE_UNAVAILABLE || mk_session_is_available(ev->session))
		return tell_all(i, ev, NULL);
	const bool has_requests = requests_wait(i, ev->entity);
	struct absent *absent = absent_find(i, ev->entity);

	if (!has_requests && absent == NULL)
		return tell_all(i, ev, NULL);
	struct load *l = load_new(ev);

	l->absent = absent;
	l->has_requests = has_requests;
	if (!has_requests)
		l->err = 0;
	return mk_ev_job_then(ev, initial_work, initial_done, l);
}

static void roster_work(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	struct load *l = data;
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);

	(void)ev;
	if (r != NULL)
		l->err = r->load(ri, st, l->user, &l->roster);
}

static enum mk_verdict roster_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct load *l = data;
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);
	enum mk_verdict v;

	if (l->roster != NULL && r != NULL)
		r->attach(ri, ev->entity, &l->roster);
	v = load_end(l, ev);
	return v == MK_NEXT ? with_roster(i, ev) : v;
}

static enum mk_verdict broadcast(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	bool is_there = mk_stanza_type(ev->stanza) != MK_TYPE_UNAVAILABLE;
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);
	int priority;

	if (is_there && !read_priority(ev->stanza, &priority)) {
		ev->error = MK_ERR_BAD_REQUEST;
		ev->error_text = "A priority is an integer from -128 to 127.";
		return MK_FAIL;
	}
	if (r == NULL)
		return MK_FAIL;
	if ((is_there || mk_session_is_available(ev->session)) &&
	    r->flags(ri, ev->entity, ev->from) < 0)
		return mk_ev_job_then(ev, roster_work, roster_done, load_new(ev));
	return with_roster(i, ev);
}

/* ---- from a client ------------------------------------------------------------------------ */

/* 4.6: goes as it is; who was told is remembered, to be told of the end. */
static enum mk_verdict directed(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct presence_conf *c = mk_inst_conf(i);
	struct presence *p;

	if (mk_jid_bare_eq(ev->from, ev->to))
		return MK_NEXT;
	if (mk_stanza_type(ev->stanza) == MK_TYPE_UNAVAILABLE) {
		p = presence_peek(ev->session);
		if (p != NULL)
			names_remove(&p->directed, ev->to);
		replica_changed(i, ev->session, ev->to);
		return MK_NEXT;
	}
	p = presence_of(ev->session);
	if (names_count(p->directed) >= c->max_directed && !names_has(p->directed, ev->to)) {
		ev->error = MK_ERR_RESOURCE_CONSTRAINT;
		return MK_FAIL;
	}
	if (!names_has(p->directed, ev->to))
		replica_changed(i, ev->session, ev->to);
	names_add(&p->directed, ev->to);
	return MK_NEXT;
}

/* Before the guards, or on_error would hide a guard's second refusal, for which the client waits. */
static enum mk_verdict forget_errors(struct mk_inst *, struct mk_ev_stanza *ev)
{
	struct presence *p = ev->session != NULL ? presence_peek(ev->session) : NULL;
	struct mk_jid *entry;

	if (p == NULL || names_count(p->stopped) == 0 || mk_stanza_to(ev->stanza) == NULL ||
	    mk_stanza_type(ev->stanza) == MK_TYPE_UNAVAILABLE)
		return MK_NEXT;
	entry = mk_jid_to_bare(ev->to);
	names_remove(&p->stopped, entry);
	mk_jid_unref(&entry);
	if (mk_jid_with_resource(ev->to, MK_STR("temporary"), &entry) == 0) {
		names_remove(&p->stopped, entry);
		mk_jid_unref(&entry);
	}
	return MK_NEXT;
}

static enum mk_verdict on_in(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	switch (ev->match) {
	case MK_M_SUBSCRIPTION:
		return subscription_out(i, ev);
	case MK_M_PROBE:               /* the server's to send (4.3)            */
		return MK_DROP;
	default:
		break;
	}
	if (mk_stanza_type(ev->stanza) == MK_TYPE_NONE &&
	    mk_elem_attr(mk_stanza_elem(ev->stanza), "type") != NULL) {
		ev->error = MK_ERR_BAD_REQUEST;        /* 4.7.1 */
		return MK_FAIL;
	}
	return mk_stanza_to(ev->stanza) == NULL ? broadcast(i, ev) : directed(i, ev);
}

/* ---- probes (4.3.2) -------------------------------------------------------------------------- */

struct probe { int flags, err; };

/* Those of e's sessions that sent directed presence to who asks: they may know. */
static bool answer_directed(const struct mk_entity *e, const struct mk_jid *asker)
{
	struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL;
	struct mk_jid *bare = mk_jid_to_bare(asker);
	bool any = false;

	for (; s != NULL; s = mk_session_next(s)) {
		const struct presence *p = presence_peek(s);
		struct mk_stanza *st;
		if (p == NULL || !mk_session_is_open(s) ||
		    (!names_has(p->directed, asker) && !names_has(p->directed, bare)))
			continue;
		any = true;
		st = presence_last(s);
		if (st == NULL)
			st = mk_stanza_new(MK_PRESENCE, NULL, mk_session_jid(s), NULL);
		mk_send_to(st, asker);
		mk_stanza_unref(&st);
	}
	mk_jid_unref(&bare);
	return any;
}

/* MongooseIM tells a new session nothing of absent contacts. Probes that repair state have a bare sender. */
static bool expects_unavailable(const struct mk_jid *asker)
{
	return mk_jid_is_bare(asker) || !mk_domain_workaround(asker, &wa_skip_offline);
}

/* A user can log in at another node while a probe waits for storage here. That node sends her presence. */
static bool has_moved(const struct mk_jid *user)
{
	return mk_cluster_home(user) != MK_CLUSTER_HERE && mk_cluster_is_open(user);
}

static void answer(struct mk_inst *i, const struct mk_ev_stanza *ev, int flags)
{
	struct mk_entity *e = mk_entity_find(ev->to);
	struct mk_jid *user = mk_jid_to_bare(ev->to), *asker = mk_jid_to_bare(ev->from);

	mk_metric_add(i, PROBES, 1);
	if (!(flags & MK_ROSTER_FROM) && !mk_jid_bare_eq(ev->from, ev->to)) {
		/* The same whether the user is there, is not, or never was (S-16). */
		if (!answer_directed(e, ev->from))
			presence_send(user, "unsubscribed", asker);
	} else if (any_session(e, session_is_online)) {
		presence_send_all(i, e, ev->from);
	} else if (expects_unavailable(ev->from) && !has_moved(user)) {
		presence_send(user, "unavailable", ev->from);
	}
	mk_jid_unref(&user);
	mk_jid_unref(&asker);
}

static void probe_work(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	struct probe *p = data;
	struct mk_jid *user = mk_jid_to_bare(ev->to);
	struct mk_roster_item item = { .flags = 0 };
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);

	if (r != NULL)
		p->err = r->get(ri, st, user, ev->from, &item);
	if (p->err == -MK_ENOENT)
		p->err = 0;
	p->flags = (int)item.flags;
	mk_jid_unref(&user);
}

static enum mk_verdict probe_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct probe *p = data;

	/* Nobody's subscription ends because storage is away: silence. */
	if (p->err >= 0)
		answer(i, ev, p->flags);
	mk_free(p);
	return MK_DONE;
}

static enum mk_verdict probe_checked(struct mk_inst *i, struct mk_ev_stanza *ev, int result)
{
	if (result == 0) {
		struct probe *p = mk_alloc(sizeof *p);
		p->err = -MK_ECLOSED;
		return mk_ev_job_then(ev, probe_work, probe_done, p);
	}
	if (result > 0)
		answer(i, ev, MK_ROSTER_FROM);
	return MK_DONE;
}

static enum mk_verdict on_probe(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);
	int flags = r != NULL ? r->flags(ri, ev->entity, ev->from) : -1;

	if (ev->from == NULL)
		return MK_DROP;
	if (flags < 0 && absent_is_checked(i, ev))
		flags = MK_ROSTER_FROM;
	if (flags < 0)
		return batch_check(i, ev, probe_checked);
	answer(i, ev, flags);
	return MK_DONE;
}

/* ---- for a user --------------------------------------------------------------------------- */

static void deliver_all(struct mk_ev_stanza *ev)
{
	for (struct mk_session *s = mk_entity_sessions(ev->entity); s != NULL; s = mk_session_next(s))
		if (mk_session_is_open(s) && mk_session_is_available(s))
			mk_ev_deliver(ev, s);
}

/* Whether who sends the error may have what it refused another time ("wait", "modify"):
 * a room that finds one presence of an occupant too much still has the occupant. A server that
 * is not found may return, too. */
static bool is_passing(const struct mk_stanza *s)
{
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(s), "error", NULL);
	const char *type = e != NULL ? mk_elem_attr(e, "type") : NULL;

	return mk_streq(type, "wait") || mk_streq(type, "modify") ||
	       (e != NULL && mk_elem_child(e, "remote-server-not-found", NS_STANZAS) != NULL);
}

/* Who answers presence that was sent to all contacts with a lasting error is left alone until
 * the session ends (4.2.2, 4.4.2); the client sees the first one, and each that answers
 * what it directed itself. An error for the account answers a subscription stanza. */
static enum mk_verdict on_error(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct presence_conf *c = mk_inst_conf(i);
	struct mk_session *s;
	struct presence *p;
	struct mk_jid *entry;
	enum mk_verdict v = MK_NEXT;

	if (mk_stanza_kind(ev->stanza) != MK_PRESENCE || ev->from == NULL || ev->entity == NULL ||
	    mk_jid_bare_eq(ev->from, ev->to))
		return MK_NEXT;
	if (mk_jid_is_bare(ev->to)) {
		deliver_all(ev);
		return MK_NEXT;
	}
	s = mk_entity_session(ev->entity, mk_jid_resource(ev->to));
	if (s == NULL || !mk_session_is_open(s))
		return MK_NEXT;
	p = presence_of(s);
	if (names_has(p->directed, ev->from)) {
		if (!is_passing(ev->stanza))
			names_remove(&p->directed, ev->from);
		replica_changed(i, s, ev->from);
		return MK_NEXT;
	}
	/* An entry with a resource matches no contact, so it only hides further errors. */
	if (!is_passing(ev->stanza) || mk_jid_with_resource(ev->from, MK_STR("temporary"), &entry) < 0)
		entry = mk_jid_to_bare(ev->from);
	if (names_has(p->stopped, entry))
		v = MK_DROP;
	else if (names_count(p->stopped) < c->max_directed)
		names_add(&p->stopped, entry);
	mk_jid_unref(&entry);
	return v;
}

static enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	switch (ev->match) {
	case MK_M_SUBSCRIPTION:
		return subscription_in(i, ev);
	case MK_M_PROBE:
		return on_probe(i, ev);
	default:
		break;
	}
	if (seen_note(i, ev))
		return MK_DROP;
	/* 8.5.2.1.2: to all available resources; the core gives what is for one
	 * resource to that one, and drops what nobody takes. */
	if (mk_jid_is_bare(ev->to) && ev->entity != NULL)
		deliver_all(ev);
	return MK_NEXT;
}

/* ---- the plugin ----------------------------------------------------------------------------- */

/* 4.5.2: what the client did not say itself. */
static void on_close(struct mk_inst *i, const struct mk_ev_session *ev)
{
	const struct presence *p = presence_peek(ev->session);
	struct mk_stanza *st;

	replica_end(ev->session);
	if (ev->reason == MK_CLOSE_MOVED ||
	    (!mk_session_is_available(ev->session) && (p == NULL || p->directed == NULL)))
		return;
	st = mk_stanza_new(MK_PRESENCE, "unavailable", mk_session_jid(ev->session), NULL);
	become_unavailable(i, ev->session, st);
	mk_stanza_unref(&st);
}

static struct mk_stanza *last(struct mk_inst *i, const struct mk_session *s)
{
	(void)i;
	return mk_session_is_available(s) ? presence_last(s) : NULL;
}

static void tell(struct mk_inst *i, struct mk_session *s, struct mk_stanza *st)
{
	if (mk_session_is_open(s) && mk_session_is_available(s))
		become_available(i, s, st, mk_session_priority(s), NULL);
}

static void leave(struct mk_inst *i, struct mk_session *s,
	bool (*is)(const struct mk_jid *to, void *arg), void *arg)
{
	struct presence *p = presence_peek(s);

	/* Who calls this has changed whom s may tell. */
	replica_changed(i, s, NULL);
	/* Backwards: the last one takes the place of one that is removed. */
	for (uint32_t k = p != NULL ? names_count(p->directed) : 0; k > 0; k--) {
		struct mk_jid *to = mk_jid_ref(p->directed->v[k - 1]);
		if (is(to, arg)) {
			presence_send(mk_session_jid(s), "unavailable", to);
			names_remove(&p->directed, to);
		}
		mk_jid_unref(&to);
	}
}
static bool is_pending(struct mk_inst *i, const struct mk_session *s, int min_priority)
{
	const struct mk_stanza *presence = retry_presence(s);
	int priority;

	(void)i;
	return presence != NULL && read_priority(presence, &priority) && priority >= min_priority;
}

static const struct mk_jid *directed_at(struct mk_inst *i, const struct mk_session *s, uint32_t k)
{
	const struct presence *p = presence_peek(s);

	(void)i;
	return p != NULL && k < names_count(p->directed) ? p->directed->v[k] : NULL;
}

static const struct mk_presence_svc service = { sizeof service, last, tell, leave, is_pending, directed_at };

static void features(struct mk_inst *i, struct mk_stream *st, struct mk_elem *e)
{
	(void)st;
	if (((const struct presence_conf *)mk_inst_conf(i))->preapproval)
		mk_elem_add(e, "sub", "urn:xmpp:features:pre-approval");
}

static int start(struct mk_inst *i)
{
	int r = mk_on_stanza_in(i, MK_PRIO_ROUTE, MK_M_PRESENCE | MK_M_SUBSCRIPTION | MK_M_PROBE,
		on_in);

	if (r >= 0)
		r = mk_on_stanza_in(i, MK_PRIO_GUARD - 20, MK_M_PRESENCE, forget_errors);
	if (r >= 0)
		r = mk_on_stanza_deliver(i, MK_PRIO_ROUTE,
			MK_M_PRESENCE | MK_M_SUBSCRIPTION | MK_M_PROBE, on_deliver);
	/* Before whoever gives errors to sessions, as it may drop them. */
	if (r >= 0)
		r = mk_on_stanza_deliver(i, MK_PRIO_ROUTE - 10, MK_M_ERROR, on_error);
	if (r >= 0)
		r = mk_on_session_close(i, MK_PRIO_ROUTE, on_close);
	if (r >= 0)
		r = mk_stream_feature(i, MK_STREAM_AUTHED | MK_STREAM_BOUND, features);
	if (r >= 0)
		r = mk_service_offer(i, "presence", 1, &service);
	if (r >= 0)
		r = lost_start(i);
	if (r >= 0)
		r = retry_start(i);
	return r < 0 ? r : replica_start(i);
}

static const char *const needs[] = { "svc:roster/1", NULL };
static const char *const gives[] = { "svc:presence/1", "svc:roster-watch/1", NULL };

MK_PLUGIN(presence, "presence", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Presence and subscriptions (RFC 6121 3, 4).",
	.workarounds = workarounds,
	.needs = needs, .gives = gives, .conf = &schema, .metrics = metrics, .load = presence_load_slots,
	.commands = presence_commands,
	.start = start, .worker_stop = failover_worker_stop)
