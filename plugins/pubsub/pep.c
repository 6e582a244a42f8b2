/*
 * pubsub/pep.c - which clients are notified about an account's nodes (XEP-0163 4, XEP-0060 9)
 *
 * An event goes from the account to each contact's account here, where this plugin gives it to the
 * clients whose capabilities name the node (NODE+notify). Conversely, a client that comes online
 * asks the accounts of its contacts for last items: once, and again when its capabilities change.
 *
 * For contacts on other servers, the account's home keeps the presence of their clients, as long as
 * the account has a session.
 */
#include "pep.h"

#include <meerkat/array.h>
#include <meerkat/compact.h>
#include <meerkat/hash.h>
#include <meerkat/region.h>
#include <meerkat/svc/caps.h>
#include <meerkat/svc/roster.h>
#include <meerkat/svc/roster-gained.h>
#include <stdio.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/sessions/sessions.h"
#include "crossing.h"
#include "last.h"
#include "pubsub.h"
#include "sent.h"
#include "shows.h"
#include "tie.h"

#define NOTIFY "+notify"
#define ASK "last"                     /* the message between homes             */
enum { MOST_NODES = 100 /* per client */, MOST_FAR = 10000, GREETED = 4096 };

struct client {
	uint64_t asked;                /* hash of the nodes it asked for; 0: has not */
	int64_t asked_ms;              /* wall clock; 0 if it asked in another process */
	/* Their features, a line each and interned, if the session has come from another process; or NULL.
	 * They stand in for its capabilities until those are known here. */
	const char *carried;
};
struct far { struct mk_stanza **v; uint32_t n; };        /* compact presence of clients elsewhere */
/* Clients elsewhere that have the last items. */
struct greeted {
	uint64_t v[GREETED];           /* hashes; the lowest bit is REPEATED    */
	struct mk_stanza *repeated;    /* the latest presence that set it, or NULL */
};
enum { REPEATED = 1 };                 /* the client's last presence brought it no items */
static uint32_t client_slot, far_slot, greeted_slot;

static const struct mk_caps_svc *caps(struct mk_inst *i, struct mk_inst **caps_inst)
{
	return mk_service_get(i, "caps", 1, caps_inst);
}

/* ---- which nodes a client wants -------------------------------------------------------------- */

struct wanted { struct mk_arena *a; const char *v[MOST_NODES]; uint32_t n; uint64_t hash; };

static void add_wanted(void *arg, struct mk_str feature)
{
	struct wanted *w = arg;
	size_t n = feature.n - (sizeof NOTIFY - 1);

	if (w->n == MOST_NODES || n == 0 || n > LONGEST_NAME || memchr(feature.p, '\n', n) != NULL)
		return;
	w->v[w->n++] = mk_arena_strndup(w->a, feature.p, n);
	w->hash = mk_fnv64(w->hash, feature);
}

static void wanted_begin(struct wanted *w)
{
	w->a = mk_turn_arena();
	w->n = 0;
	w->hash = MK_FNV64_INIT;
}

/* The features that a session has brought along. False: there are none. */
static bool read_carried(const struct mk_session *s, struct wanted *w)
{
	const struct client *of = mk_session_slot_peek(s, client_slot);
	const char *line = of != NULL ? of->carried : NULL, *end;

	wanted_begin(w);
	for (; line != NULL && (end = strchr(line, '\n')) != NULL; line = end + 1)
		if ((size_t)(end - line) >= sizeof NOTIFY)
			add_wanted(w, (struct mk_str){ line, (size_t)(end - line) });
	return w->n != 0;
}

/* False: it is not known what the session wants. */
static bool read_wanted(struct mk_inst *i, const struct mk_session *s, struct wanted *w)
{
	struct mk_inst *ci;
	const struct mk_caps_svc *c = caps(i, &ci);

	wanted_begin(w);
	return c != NULL && (c->session_each(ci, s, MK_STR(NOTIFY), add_wanted, w) || read_carried(s, w));
}

static enum mk_caps_answer carried_has(const struct mk_session *s, const char *node)
{
	struct wanted w;

	if (!read_carried(s, &w))
		return MK_CAPS_UNKNOWN;
	for (uint32_t k = 0; k < w.n; k++)
		if (mk_streq(w.v[k], node))
			return MK_CAPS_YES;
	return w.n < MOST_NODES ? MK_CAPS_NO : MK_CAPS_UNKNOWN;
}

bool pep_session_wants(struct mk_inst *i, const struct mk_session *s, const char *node)
{
	struct mk_inst *ci;
	const struct mk_caps_svc *c = caps(i, &ci);
	enum mk_caps_answer wants = c == NULL ? MK_CAPS_NO
		: c->session_has(ci, s, mk_strz(mk_arena_printf(mk_turn_arena(), "%s" NOTIFY, node)));

	return (wants == MK_CAPS_UNKNOWN ? carried_has(s, node) : wants) == MK_CAPS_YES;
}

void pep_session_each_node(struct mk_inst *i, const struct mk_session *s,
	void (*fn)(void *arg, const char *node), void *arg)
{
	struct wanted w;

	read_wanted(i, s, &w);
	for (uint32_t k = 0; k < w.n; k++)
		fn(arg, w.v[k]);
}

bool pep_session_is_new(const struct mk_session *s, int64_t since_ms)
{
	const struct client *of = mk_session_slot_peek(s, client_slot);

	return mk_session_since_ms(s) >= since_ms || (of != NULL && of->asked_ms >= since_ms);
}

/* ---- events for contacts here ---------------------------------------------------------------- */

struct mk_inst *pep_inst_of(struct mk_inst *i, const struct mk_jid *account)
{
	const char *type = mk_domain_type(account);
	if (type == NULL)
		return NULL;
	return mk_streq(type, mk_inst_type(i)) ? i : giver_at(mk_jid_domain(account), "pubsub");
}

bool pep_is_served(struct mk_inst *i, const struct mk_jid *account)
{
	return pep_inst_of(i, account) != NULL;
}

/* The parts of an account's event, found in one pass, since this runs for each contact. */
struct parts {
	const char *node;              /* NULL: about no node, or about a subscription, which any
	                                * subscriber is told of */
	bool has_headers;
};

static struct parts parts_of(const struct mk_stanza *s)
{
	struct parts p = { NULL, false };

	for (const struct mk_elem *e = mk_elem_first(mk_stanza_elem(s)); e != NULL; e = mk_elem_next(e)) {
		const char *xmlns = mk_elem_xmlns(e);
		if (p.node == NULL && mk_streq(xmlns, NS_EVENT)) {
			const struct mk_elem *what = mk_elem_first(e);
			if (what != NULL && strcmp(mk_elem_name(what), "subscription") != 0)
				p.node = mk_elem_attr(what, "node");
			continue;
		}
		p.has_headers |= mk_streq(xmlns, NS_SHIM);
	}
	return p;
}

/* Whether last items may be on their way to the session. Without a slot, it is about to ask for them. */
static bool awaits_last(const struct mk_session *s)
{
	const struct client *of = mk_session_slot_peek(s, client_slot);

	return of == NULL || of->asked_ms > mk_wall_ms() - CROSSING_MS;
}

/* Handles an event between two bare account addresses. Explicit subscribers, recognised by the
 * subscription id, always get it. */
static enum mk_verdict on_event(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct mk_inst *ci;
	const struct mk_caps_svc *c;
	struct parts p;
	char feature[LONGEST_NAME + sizeof NOTIFY];
	bool any = false;
	size_t n;

	if (ev->from == NULL)
		return MK_NEXT;
	if (!mk_jid_is_bare(ev->from))
		return mk_jid_is_bare(ev->to) && mk_jid_bare_eq(ev->from, ev->to) ? approval_message(i, ev)
			: MK_NEXT;
	if (mk_stanza_child(ev->stanza, NULL, NS_OWN) != NULL)
		return shows_is_marked(ev->stanza) ? shows_deliver(i, ev) : tie_message(ev);
	if (mk_jid_local(ev->from).n == 0)
		return MK_NEXT;
	if (!mk_jid_is_bare(ev->to))
		return crossing_repeats_event(i, ev) ? MK_DROP : MK_NEXT;
	p = parts_of(ev->stanza);
	n = p.node != NULL ? strlen(p.node) : 0;
	if (n == 0 || n > LONGEST_NAME)
		return MK_NEXT;
	memcpy(feature, p.node, n);
	memcpy(feature + n, NOTIFY, sizeof NOTIFY);
	/* Another server has already chosen its recipients. */
	if (!mk_str_eq(mk_jid_domain(ev->from), mk_jid_domain(ev->to)) && !pep_is_served(i, ev->from))
		return MK_NEXT;
	c = caps(i, &ci);
	for (struct mk_session *s = c != NULL && ev->entity != NULL ? mk_entity_sessions(ev->entity) : NULL;
	     s != NULL; s = mk_session_next(s)) {
		enum mk_caps_answer wants = mk_session_is_open(s) && mk_session_is_available(s)
			? c->session_has(ci, s, (struct mk_str){ feature, n + sizeof NOTIFY - 1 })
			: MK_CAPS_NO;

		if (wants == MK_CAPS_UNKNOWN)
			wants = carried_has(s, p.node);
		if (wants == MK_CAPS_YES) {
			if (!crossing_repeats_last(i, s, ev, p.node, awaits_last(s)))
				mk_ev_deliver(ev, s);
			any = true;
		} else if (wants == MK_CAPS_UNKNOWN && mk_session_slot_peek(s, client_slot) != NULL) {
			/* Its capabilities have changed. It gets the last items once they are known. */
			mk_session_slot_clear(s, client_slot);
		}
	}
	return any ? MK_DONE : p.has_headers ? MK_NEXT : MK_DROP;
}

/* ---- a client comes to be there -------------------------------------------------------------- */

struct asking { struct mk_inst *inst; struct mk_str bytes; };

static void ask_one(const struct mk_jid *contact, uint32_t, void *arg)
{
	const struct asking *a = arg;
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = ASK,
		.node = MK_CLUSTER_HOME, .about = contact, .bytes = a->bytes };

	if (pep_is_served(a->inst, contact))
		mk_region_tell(a->inst, &m);
}

/* The client's address and the nodes, a line each. */
static struct asking question(struct mk_inst *i, struct mk_session *s, const struct wanted *w)
{
	const char *client = mk_jid_full(mk_session_jid(s));
	size_t bytes = strlen(client) + 1;
	struct asking a = { i, { NULL, 0 } };
	char *p;

	for (uint32_t k = 0; k < w->n; k++)
		bytes += strlen(w->v[k]) + 1;
	a.bytes.p = p = mk_arena_alloc(w->a, bytes);
	a.bytes.n = bytes;
	for (int64_t k = -1; k < w->n; k++) {
		for (const char *c = k < 0 ? client : w->v[k]; *c != '\0'; c++)
			*p++ = *c;
		*p++ = '\n';
	}
	return a;
}

static void ask_contacts(struct mk_inst *i, struct mk_session *s, const struct wanted *w)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(i, "roster", 1, &ri);
	struct asking a = question(i, s, w);

	ask_one(mk_entity_jid(mk_session_entity(s)), 0, &a);
	if (r != NULL)
		r->each(ri, mk_session_entity(s), MK_ROSTER_TO, ask_one, &a);
}

static void look(struct mk_inst *i, struct mk_session *s)
{
	struct mk_inst *ci;
	const struct mk_caps_svc *c = caps(i, &ci);
	struct client *of;
	struct wanted w;

	wanted_begin(&w);
	if (c == NULL || !mk_session_is_open(s) || !mk_session_is_available(s) ||
	    !c->session_each(ci, s, MK_STR(NOTIFY), add_wanted, &w))
		return;
	if (w.n == 0) {
		if (mk_session_slot_peek(s, client_slot) != NULL)
			mk_session_slot_clear(s, client_slot);
		return;
	}
	of = mk_session_slot(s, client_slot);
	mk_intern_release(&of->carried);
	if (of->asked == w.hash)
		return;
	of->asked = w.hash;
	of->asked_ms = mk_wall_ms();
	ask_contacts(i, s, &w);
}

static void look_soon(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	struct mk_session *s = data;

	look(i, s);
	mk_session_unref(&s);
}

/* The client counts as available, and its contacts are known, only after the plugin `presence` has
 * handled this. */
static enum mk_verdict on_presence(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct client *of = mk_session_slot_peek(ev->session, client_slot);
	struct mk_inst *ci;
	const struct mk_caps_svc *c;
	struct wanted w;
	bool is_known;

	if (mk_stanza_to(ev->stanza) != NULL)
		return MK_NEXT;
	if (mk_stanza_type(ev->stanza) == MK_TYPE_UNAVAILABLE) {
		if (of != NULL)
			mk_session_slot_clear(ev->session, client_slot);
		crossing_forget(ev->session);
		tie_leave(ev->session);
		return MK_NEXT;
	}
	wanted_begin(&w);
	c = caps(i, &ci);
	is_known = c != NULL && c->session_each(ci, ev->session, MK_STR(NOTIFY), add_wanted, &w);
	/* For MongooseIM, a presence without a hash ends the client's capabilities. */
	if (of != NULL && (is_known || mk_workaround(i, &wa_caps_forget)))
		mk_intern_release(&of->carried);
	if (of != NULL && (!is_known || of->asked != w.hash))
		crossing_forget(ev->session);
	if (!is_known)
		return MK_NEXT;
	/* The client misses events from now on, so it needs the last items when it wants a node again. */
	if (of != NULL && of->asked != w.hash)
		mk_session_slot_clear(ev->session, client_slot);
	if (w.n != 0 && mk_session_slot_peek(ev->session, client_slot) == NULL)
		mk_entity_post(i, mk_entity_jid(ev->entity), look_soon, mk_session_ref(ev->session),
			drop_session);
	return MK_NEXT;
}

/* ---- somebody has become a contact ------------------------------------------------------------------- */

static void greet_contact(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *, void *data)
{
	struct mk_jid *contact = data;
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(i, "roster", 1, &ri);
	int flags = r != NULL ? r->flags(ri, e, contact) : 0;
	struct wanted w;

	for (struct mk_session *s = flags > 0 && (flags & MK_ROSTER_TO) ? mk_entity_sessions(e) : NULL;
	     s != NULL; s = mk_session_next(s)) {
		if (!mk_session_is_open(s) || !mk_session_is_available(s) || !read_wanted(i, s, &w) ||
		    w.n == 0)
			continue;
		struct asking a = question(i, s, &w);
		crossing_expect(i, s, contact);
		ask_one(contact, 0, &a);
	}
	mk_jid_unref(&contact);
}

static void on_gained(struct mk_inst *i, const struct mk_jid *user, const struct mk_jid *contact)
{
	mk_entity_post(i, user, greet_contact, mk_jid_ref(contact), drop_jid);
}

/* ---- at the home of who is asked ---------------------------------------------------------- */

static void on_ask(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	const char *nodes[MOST_NODES], *line = m->bytes.p, *end = line + m->bytes.n, *next;
	struct interest w = { .nodes = nodes, .sees_presence = true };
	struct mk_jid *client = NULL;

	for (; line < end && (next = memchr(line, '\n', (size_t)(end - line))) != NULL; line = next + 1) {
		struct mk_str s = { line, (size_t)(next - line) };
		if (client == NULL && mk_jid_parse(s, &client) < 0)
			return;
		if (w.client != NULL && w.n < MOST_NODES)
			nodes[w.n++] = mk_arena_strndup(mk_turn_arena(), s.p, s.n);
		w.client = client;
	}
	if (client != NULL)
		last_send(i, m->about, &w);
	mk_jid_unref(&client);
}

/* ---- clients of contacts elsewhere ----------------------------------------------------------- */

static struct mk_stanza **far_find(struct far *f, const struct mk_jid *client)
{
	for (uint32_t k = 0; k < f->n; k++)
		if (mk_jid_eq(mk_stanza_from(f->v[k]), client))
			return &f->v[k];
	return NULL;
}

static void far_keep(struct mk_entity *e, struct mk_stanza *s)
{
	struct far *f = mk_entity_slot(e, far_slot);
	struct mk_stanza **at = far_find(f, mk_stanza_from(s));

	if (at != NULL) {
		mk_stanza_unref(at);
		*at = mk_stanza_compact(s);
		return;
	}
	if (f->n == MOST_FAR)
		return;
	MK_PUSH(f->v, f->n) = mk_stanza_compact(s);
}

static void far_drop(struct mk_entity *e, const struct mk_jid *client)
{
	struct far *f = mk_entity_slot_peek(e, far_slot);
	struct mk_stanza **at = f != NULL ? far_find(f, client) : NULL;

	if (at == NULL)
		return;
	mk_stanza_unref(at);
	*at = f->v[--f->n];
}

void far_send(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *contact,
	const char *node, struct mk_stanza *message)
{
	const struct far *f = e != NULL ? mk_entity_slot_peek(e, far_slot) : NULL;
	struct mk_inst *ci;
	const struct mk_caps_svc *c = caps(i, &ci);
	struct mk_str feature = mk_strz(mk_arena_printf(mk_turn_arena(), "%s" NOTIFY, node));

	for (uint32_t k = 0; f != NULL && c != NULL && k < f->n; k++) {
		if (!mk_jid_bare_eq(mk_stanza_from(f->v[k]), contact))
			continue;
		struct mk_stanza *presence = mk_stanza_clone(f->v[k]);
		enum mk_caps_answer wants = c->presence_has(ci, presence, feature);

		/* Capabilities are unknown after an upgrade, or once they have left the cache. The client
		 * gets the last items when they are known again. */
		if (wants == MK_CAPS_YES)
			mk_send_to(message, mk_stanza_from(presence));
		else if (wants == MK_CAPS_UNKNOWN)
			c->presence_look_up(ci, mk_entity_jid(e), presence);
		mk_stanza_unref(&presence);
	}
}

int64_t far_shows(const struct mk_entity *e, const struct mk_jid *who)
{
	const struct far *f = e != NULL ? mk_entity_slot_peek(e, far_slot) : NULL;
	int64_t shows = 0;

	for (uint32_t k = 0; f != NULL && k < f->n; k++) {
		if (!sub_is_for(mk_jid_full(who), mk_stanza_from(f->v[k])))
			continue;
		struct mk_stanza *presence = mk_stanza_clone(f->v[k]);

		shows |= show_of(presence);
		mk_stanza_unref(&presence);
	}
	return shows;
}

static void far_greet(struct mk_inst *i, const struct mk_jid *account, struct mk_stanza *presence)
{
	struct mk_entity *e = mk_entity_find(account);
	struct mk_inst *ci, *ri;
	const struct mk_caps_svc *c = caps(i, &ci);
	const struct mk_roster_svc *r = mk_service_get(i, "roster", 1, &ri);
	struct wanted w;
	int flags = r != NULL ? r->flags(ri, e, mk_stanza_from(presence)) : -1;

	wanted_begin(&w);
	if (c == NULL || !c->presence_each(ci, presence, MK_STR(NOTIFY), add_wanted, &w) || w.n == 0 ||
	    (flags >= 0 && !(flags & MK_ROSTER_FROM)))
		return;
	const struct interest in = { mk_stanza_from(presence), w.v, w.n, flags >= 0 };
	last_send(i, account, &in);
}

static uint64_t pair_hash(const struct mk_jid *account, const struct mk_jid *client)
{
	return mk_fnv64(mk_fnv64(MK_FNV64_INIT, mk_strz(mk_jid_full(account))), mk_strz(mk_jid_full(client)));
}

/* Whether a client has the last items, since it had these capabilities before. That may be forgotten,
 * and then it gets them again. */
static bool is_greeted(const struct mk_jid *account, struct mk_stanza *s)
{
	const struct mk_elem *c = mk_elem_child(mk_stanza_elem(s), "c", NULL);
	struct greeted *g = mk_worker_slot(greeted_slot);
	uint64_t pair = pair_hash(account, mk_stanza_from(s));
	uint64_t hash = mk_fnv64(pair, mk_strz(c != NULL ? mk_elem_attr(c, "ver") : NULL));
	uint64_t *at = &g->v[pair % GREETED];
	bool is;

	/* XEP-0390 has its hashes in children. */
	for (const struct mk_elem *e = c != NULL ? mk_elem_first(c) : NULL; e != NULL; e = mk_elem_next(e))
		hash = mk_fnv64(hash, mk_elem_text(e));
	hash &= ~(uint64_t)REPEATED;
	is = (*at & ~(uint64_t)REPEATED) == hash;
	*at = mk_stanza_type(s) == MK_TYPE_UNAVAILABLE ? 0 : hash | (is ? REPEATED : 0);
	if (*at & REPEATED) {
		mk_stanza_unref(&g->repeated);
		g->repeated = mk_stanza_ref(s);
	}
	return is;
}

/* A probe follows the first presence of a session. If that presence brought no items, it was taken for one
 * of an earlier session with the same resource, whose unavailable presence never arrived. */
static void far_probed(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct greeted *g = mk_worker_slot(greeted_slot);
	struct far *f = ev->entity != NULL ? mk_entity_slot_peek(ev->entity, far_slot) : NULL;
	uint64_t *at = &g->v[pair_hash(ev->to, ev->from) % GREETED];
	struct mk_stanza **kept;

	if (!(*at & REPEATED))
		return;
	*at &= ~(uint64_t)REPEATED;
	if (f != NULL && (kept = far_find(f, ev->from)) != NULL) {
		struct mk_stanza *presence = mk_stanza_clone(*kept);

		far_greet(i, ev->to, presence);
		mk_stanza_unref(&presence);
	} else if (g->repeated != NULL && mk_jid_eq(mk_stanza_from(g->repeated), ev->from)) {
		far_greet(i, ev->to, g->repeated);
	} else {
		*at = 0;               /* its next presence brings them         */
	}
}

static void greeted_fini(void *data) { mk_stanza_unref(&((struct greeted *)data)->repeated); }

/* Contacts that were online before the user tell so by their answer to her probe, which goes to her session.
 * They have the last items already. */
static void far_to_session(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(i, "roster", 1, &ri);
	int flags = r != NULL && ev->entity != NULL ? r->flags(ri, ev->entity, ev->from) : 0;

	if (flags <= 0 || !(flags & MK_ROSTER_TO))
		return;
	if (mk_stanza_type(ev->stanza) == MK_TYPE_UNAVAILABLE)
		far_drop(ev->entity, ev->from);
	else if (mk_stanza_type(ev->stanza) == MK_TYPE_NONE &&
	         mk_elem_child(mk_stanza_elem(ev->stanza), "c", NULL) != NULL)
		far_keep(ev->entity, ev->stanza);
}

/* From a client on another server. */
static enum mk_verdict on_far(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (ev->from == NULL || mk_str_eq(mk_jid_domain(ev->from), mk_jid_domain(ev->to)) ||
	    mk_jid_is_bare(ev->from) || mk_claim_is_here(ev->from))
		return MK_NEXT;
	if (!mk_jid_is_bare(ev->to)) {
		far_to_session(i, ev);
		return MK_NEXT;
	}
	if (mk_stanza_type(ev->stanza) == MK_TYPE_PROBE) {
		far_probed(i, ev);
		return MK_NEXT;
	}
	if (mk_stanza_type(ev->stanza) == MK_TYPE_UNAVAILABLE) {
		is_greeted(ev->to, ev->stanza);
		if (ev->entity != NULL)
			far_drop(ev->entity, ev->from);
		return tie_far_leave(ev);
	}
	if (mk_elem_child(mk_stanza_elem(ev->stanza), "c", NULL) == NULL)
		return MK_NEXT;
	if (ev->entity != NULL)
		far_keep(ev->entity, ev->stanza);
	if (!is_greeted(ev->to, ev->stanza))
		far_greet(i, ev->to, ev->stanza);
	return MK_NEXT;
}

static void far_fini(void *data)
{
	struct far *f = data;

	for (uint32_t k = 0; k < f->n; k++)
		mk_stanza_unref(&f->v[k]);
	mk_free(f->v);
}

/* ---- capabilities that come to be known later ------------------------------------------------ */

static void known(struct mk_inst *i, const struct mk_jid *user, struct mk_stanza *presence)
{
	const struct mk_jid *client = mk_stanza_from(presence);
	struct mk_entity *e = mk_entity_find(user);
	struct mk_session *s;

	if (!mk_jid_bare_eq(client, user)) {
		far_greet(i, user, presence);
		return;
	}
	s = e != NULL ? mk_entity_session(e, mk_jid_resource(client)) : NULL;
	if (s != NULL)
		look(i, s);
}
static const struct mk_caps_watch_svc watch = { sizeof watch, known };

/* ---- life ------------------------------------------------------------------------------------ */

static struct mk_str features_of(const struct wanted *w)
{
	size_t bytes = 0;
	char *text, *end;

	for (uint32_t k = 0; k < w->n; k++)
		bytes += strlen(w->v[k]) + sizeof NOTIFY;
	end = text = mk_arena_alloc(w->a, bytes + 1);
	for (uint32_t k = 0; k < w->n; k++)
		end += snprintf(end, bytes + 1 - (size_t)(end - text), "%s" NOTIFY "\n", w->v[k]);
	return (struct mk_str){ text, bytes };
}

static void client_fini(void *data) { mk_intern_release(&((struct client *)data)->carried); }

static int client_pack(struct mk_inst *i, const struct mk_entity *, const struct mk_session *s,
	const void *data, struct mk_pack *p)
{
	const struct client *of = data;
	struct wanted w;

	if (!read_wanted(i, s, &w) || w.hash != of->asked)
		w.n = 0;
	mk_pack_int(p, (int64_t)of->asked);
	mk_pack_str(p, features_of(&w));
	return 0;
}

static int client_unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct client *of = data;
	struct mk_str features;

	of->asked = (uint64_t)mk_unpack_int(u, INT64_MIN, INT64_MAX);
	features = mk_unpack_str(u);
	if (features.n != 0)
		of->carried = mk_intern(features);
	return 0;
}

static int far_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	const struct far *f = data;

	mk_pack_int(p, f->n);
	for (uint32_t k = 0; k < f->n; k++)
		mk_pack_stanza(p, f->v[k]);
	return 0;
}

static int far_unpack(struct mk_inst *, struct mk_entity *e, struct mk_session *, void *,
	struct mk_unpack *u, uint32_t)
{
	uint32_t n = mk_unpack_count(u);

	for (uint32_t k = 0; k < n; k++) {
		struct mk_stanza *presence = mk_unpack_stanza(u);
		if (presence != NULL && mk_stanza_from(presence) != NULL)
			far_keep(e, presence);
		mk_stanza_unref(&presence);
	}
	return 0;
}

/* Without it, clients of other servers would get the last items again. */
static int greeted_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	const struct greeted *g = data;

	for (uint32_t k = 0; k < GREETED; k++)
		mk_pack_int(p, (int64_t)g->v[k]);
	return 0;
}

static int greeted_unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct greeted *g = data;

	for (uint32_t k = 0; k < GREETED; k++) {
		uint64_t hash = (uint64_t)mk_unpack_int(u, INT64_MIN, INT64_MAX);
		if (hash != 0)
			g->v[k] = hash;
	}
	return 0;
}

int pep_load(struct mk_module *m)
{
	static const struct mk_slot client = { .size = sizeof client, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct client), .fini = client_fini, .name = "client", .version = 2,
		.pack = client_pack, .unpack = client_unpack };
	static const struct mk_slot far = { .size = sizeof far, .scope = MK_SLOT_ENTITY,
		.bytes = sizeof(struct far), .fini = far_fini, .name = "far", .version = 1,
		.pack = far_pack, .unpack = far_unpack };
	static const struct mk_slot greeted = { .size = sizeof greeted, .scope = MK_SLOT_WORKER,
		.bytes = sizeof(struct greeted), .fini = greeted_fini, .name = "greeted", .version = 1,
		.pack = greeted_pack, .unpack = greeted_unpack };
	int r = mk_slot_register(m, &client, &client_slot);

	if (r >= 0)
		r = mk_slot_register(m, &far, &far_slot);
	if (r >= 0)
		r = mk_slot_register(m, &greeted, &greeted_slot);
	if (r >= 0)
		r = sent_load(m);
	if (r >= 0)
		r = crossing_load(m);
	return r >= 0 ? tie_load(m) : r;
}

int pep_start(struct mk_inst *i)
{
	static const struct mk_roster_gained_svc roster_gained = { sizeof roster_gained, on_gained };
	int r = last_start(i);

	if (r >= 0)
		r = mk_on_stanza_in(i, MK_PRIO_ROUTE - 20, MK_M_PRESENCE, on_presence);
	if (r >= 0)
		r = mk_on_stanza_deliver(i, MK_PRIO_REWRITE - 20, MK_M_MESSAGE, on_event);
	if (r >= 0)
		r = mk_on_stanza_deliver(i, MK_PRIO_ROUTE - 20, MK_M_PRESENCE | MK_M_PROBE, on_far);
	if (r >= 0)
		r = mk_service_offer(i, "caps-watch", 1, &watch);
	if (r >= 0)
		r = mk_service_offer(i, "roster-gained", 1, &roster_gained);
	if (r >= 0)
		r = reconcile_start(i);
	return r >= 0 ? mk_cluster_handle_read_only(i, ASK, 1, on_ask) : r;
}

void pep_worker_stop(struct mk_inst *i)
{
	last_worker_stop(i);
}
