/*
 * muc/selfping.c - at a user's home node: tells a client if a room no longer has it
 *
 * A room can't tell its occupants that it was lost together with its replica, and it can't reach a client
 * that it removes during a failover. So after a node failure the client's home node pings the client's own
 * address in each of its rooms (XEP-0410), which nodes of any version answer. If the room denies twice, the
 * client gets status 333 and can enter again. The same goes for rooms in another region, which are also given
 * up if that region stays unreachable.
 *
 * A session's rooms are the rooms of this plugin that have its directed presence, except those that have
 * told it that it is out. Only these exceptions, and running checks, take memory.
 */
#include "cluster.h"

#include <meerkat/region.h>
#include <meerkat/svc/presence.h>

enum { RETRY_MS = 2000, ANSWER_MS = 10 * 1000 };
/* mk_cluster_was_at is reliable for events of this age. */
enum { REMEMBERED_MS = 45 * 1000 };
/* The first denial may come before the copy of the room has arrived. */
enum { DENIALS = 2 };

struct visit {
	struct visit *next;
	struct mk_jid *address;        /* room/nick                             */
	bool is_out;                   /* the client knows; otherwise a check is running */
	bool is_asking;
	uint8_t denials;
};
struct visits { struct visit *first; struct mk_session *session; struct mk_timer *timer; };
static uint32_t visits_slot;

/* ---- the slot ------------------------------------------------------------------------ */

static struct visit *visit_find(const struct mk_session *s, const struct mk_jid *address)
{
	const struct visits *all = mk_session_slot_peek(s, visits_slot);
	struct visit *v = all != NULL ? all->first : NULL;

	while (v != NULL && !mk_jid_eq(v->address, address))
		v = v->next;
	return v;
}

static struct visit *visit_get(struct mk_session *s, const struct mk_jid *address)
{
	struct visits *all = mk_session_slot(s, visits_slot);
	struct visit *v = visit_find(s, address);

	all->session = s;
	if (v == NULL) {
		v = mk_alloc(sizeof *v);
		*v = (struct visit){ .next = all->first, .address = mk_jid_ref(address) };
		all->first = v;
	}
	return v;
}

static void visit_free(struct visits *all, struct visit *v)
{
	struct visit **link = &all->first;

	while (*link != v)
		link = &(*link)->next;
	*link = v->next;
	mk_jid_unref(&v->address);
	mk_free(v);
}

static void visit_end(struct mk_session *s, struct visit *v)
{
	struct visits *all = mk_session_slot(s, visits_slot);

	visit_free(all, v);
	if (all->first == NULL)
		mk_session_slot_clear(s, visits_slot);
}

static void visits_fini(void *data)
{
	struct visits *all = data;

	mk_timer_stop(&all->timer);
	while (all->first != NULL)
		visit_free(all, all->first);
}

/* ---- directed presence --------------------------------------------------------------- */

struct presence_service { struct mk_inst *inst; const struct mk_presence_svc *fns; };

static bool take_service(struct mk_inst *giver, const void *fns, void *arg)
{
	*(struct presence_service *)arg = (struct presence_service){ giver, fns };
	return false;
}

/* Of the session's host type, which may not be that of i. fns is NULL if there is none. */
static struct presence_service presence_service(struct mk_inst *i, const struct mk_session *s)
{
	struct presence_service p = { NULL, NULL };

	mk_service_each(i, mk_jid_domain(mk_session_jid(s)), "presence", 1, take_service, &p);
	return p;
}

static const struct mk_jid *directed(struct presence_service p, const struct mk_session *s, uint32_t k)
{
	return p.fns != NULL ? p.fns->directed(p.inst, s, k) : NULL;
}

static bool is_directed(struct mk_inst *i, const struct mk_session *s, const struct mk_jid *address)
{
	struct presence_service p = presence_service(i, s);
	const struct mk_jid *to;

	for (uint32_t k = 0; (to = directed(p, s, k)) != NULL; k++)
		if (mk_jid_eq(to, address))
			return true;
	return false;
}

static bool is_out(const struct mk_session *s, const struct mk_jid *address)
{
	const struct visit *v = visit_find(s, address);

	return v != NULL && v->is_out;
}

/* Whether it is room/nick at this plugin, of any host type. */
static bool is_occupant_address(struct mk_inst *i, const struct mk_jid *address)
{
	return mk_jid_local(address).n != 0 && !mk_jid_is_bare(address) && is_at_rooms(i, address);
}

void selfping_asked(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	const char *end = m->bytes.n != 0 ? memchr(m->bytes.p, '\n', m->bytes.n) : NULL;
	struct mk_str room = { m->bytes.p, end != NULL ? (size_t)(end - m->bytes.p) : 0 };
	struct mk_session *s = end != NULL && e != NULL
		? mk_entity_session(e, (struct mk_str){ end + 1, m->bytes.n - room.n - 1 }) : NULL;
	bool is_in = false;

	if (s != NULL) {
		struct presence_service p = presence_service(i, s);
		const struct mk_jid *to;

		is_in = p.fns == NULL;
		for (uint32_t k = 0; !is_in && (to = directed(p, s, k)) != NULL; k++)
			is_in = mk_str_eq(mk_jid_bare(to), room) && !is_out(s, to);
	}
	if (q != NULL)
		mk_cluster_answer(&q, is_in ? 0 : -MK_EAGAIN, MK_STR_NONE);
}

/* ---- what rooms tell the client ------------------------------------------------------ */

static bool has_status(const struct mk_stanza *presence, const char *code)
{
	const struct mk_elem *x = mk_elem_child(mk_stanza_elem(presence), "x", NS_MUC_USER);

	for (const struct mk_elem *e = x != NULL ? mk_elem_first(x) : NULL; e != NULL; e = mk_elem_next(e))
		if (mk_elem_is(e, "status", NS_MUC_USER) && mk_streq(mk_elem_attr(e, "code"), code))
			return true;
	return false;
}

/* An entry is useless once the directed presence has ended. This bounds their number by that of those. */
static void prune(struct mk_inst *i, struct mk_session *s)
{
	struct visits *all = mk_session_slot_peek(s, visits_slot);

	for (struct visit *v = all != NULL ? all->first : NULL, *next; v != NULL; v = next) {
		next = v->next;
		if (!is_directed(i, s, v->address))
			visit_end(s, v);
	}
}

static enum mk_verdict on_presence(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct mk_session *s;
	struct visit *v;

	if (ev->entity == NULL || ev->from == NULL || mk_jid_is_bare(ev->to))
		return MK_NEXT;
	s = mk_entity_session(ev->entity, mk_jid_resource(ev->to));
	/* Available presence matters only to an existing entry. Its status codes would have to be parsed. */
	if (s == NULL ||
	    (mk_stanza_type(ev->stanza) != MK_TYPE_UNAVAILABLE && visit_find(s, ev->from) == NULL))
		return MK_NEXT;
	if (!has_status(ev->stanza, "110") || !is_occupant_address(i, ev->from))
		return MK_NEXT;
	if (mk_stanza_type(ev->stanza) != MK_TYPE_UNAVAILABLE) {
		v = visit_find(s, ev->from);
		if (v != NULL && v->is_out)
			visit_end(s, v);
		else if (v != NULL)
			v->denials = 0;
		return MK_NEXT;
	}
	prune(i, s);
	/* After a change of nickname that the client did not ask for, only the old address is directed. */
	if (is_directed(i, s, ev->from))
		visit_get(s, ev->from)->is_out = true;
	return MK_NEXT;
}

/* ---- checking ------------------------------------------------------------------------ */

static bool is_address(const struct mk_jid *to, void *address) { return mk_jid_eq(to, address); }

/* The room gets unavailable presence too, in case a merge has seated the client meanwhile. */
static void tell_out(struct mk_inst *i, struct mk_session *s, struct mk_jid *address)
{
	struct presence_service p = presence_service(i, s);
	struct mk_stanza *st = presence_past(address, true);

	if (p.fns != NULL)
		p.fns->leave(p.inst, s, is_address, address);
	mk_send_to(st, mk_session_jid(s));
	mk_stanza_unref(&st);
	mk_metric_add(i, ORPHANS, 1);
}

static void check_all(struct mk_inst *i, void *data);

static void check_later(struct mk_inst *i, struct mk_session *s)
{
	struct visits *all = mk_session_slot(s, visits_slot);

	if (all->timer == NULL)
		all->timer = mk_timer_start(i, RETRY_MS, check_all, all);
}

enum outcome { IS_IN, IS_NOT_IN, IS_UNKNOWN };

/* XEP-0410 3.2. answer is NULL after a timeout. */
static enum outcome outcome_of(const struct mk_stanza *answer)
{
	const struct mk_elem *e = answer != NULL ? mk_elem_child(mk_stanza_elem(answer), "error", NULL)
		: NULL;

	if (answer == NULL || (e != NULL && mk_streq(mk_elem_attr(e, "type"), "wait")))
		return IS_UNKNOWN;
	return e != NULL && mk_elem_child(e, "not-acceptable", NS_STANZAS) != NULL ? IS_NOT_IN : IS_IN;
}

struct ping { struct mk_jid *client, *address; };

static void note_outcome(struct mk_inst *i, struct mk_session *s, struct visit *v, enum outcome outcome)
{
	v->is_asking = false;
	if (v->is_out)
		return;
	if (outcome == IS_IN || !is_directed(i, s, v->address)) {
		visit_end(s, v);
	} else if (outcome == IS_NOT_IN && ++v->denials >= DENIALS) {
		tell_out(i, s, v->address);
		visit_end(s, v);
	} else {
		check_later(i, s);
	}
}

static void answered(struct mk_inst *i, const struct mk_stanza *answer, void *data)
{
	struct ping *p = data;
	struct mk_entity *e = mk_entity_find(p->client);
	struct mk_session *s = e != NULL ? mk_entity_session(e, mk_jid_resource(p->client)) : NULL;
	struct visit *v = s != NULL ? visit_find(s, p->address) : NULL;

	if (v != NULL && v->is_asking)
		note_outcome(i, s, v, outcome_of(answer));
	mk_jid_unref(&p->client);
	mk_jid_unref(&p->address);
	mk_free(p);
}

static void check(struct mk_inst *i, struct mk_session *s, struct visit *v)
{
	struct mk_stanza *iq;
	struct ping *p;

	if (v->is_out || v->is_asking)
		return;
	v->is_asking = true;
	p = mk_alloc(sizeof *p);
	*p = (struct ping){ mk_jid_ref(mk_session_jid(s)), mk_jid_ref(v->address) };
	iq = mk_stanza_new(MK_IQ, "get", p->client, p->address);
	mk_elem_add(mk_stanza_root(iq), "ping", "urn:xmpp:ping");
	mk_iq_ask(i, &iq, ANSWER_MS, answered, p);
}

static void check_all(struct mk_inst *i, void *data)
{
	struct visits *all = data;

	all->timer = NULL;
	for (struct visit *v = all->first; v != NULL; v = v->next)
		check(i, all->session, v);
}

/* The loss of a node alone does not affect a room that has been open on another one all the time. */
static bool may_be_affected(const struct mk_reconcile *ev, const struct mk_jid *address)
{
	uint32_t causes = ev->causes & MK_RECONCILE_ANY;

	if (mk_region_link_to(address).healed_ms >= ev->since_ms)
		return true;
	if (causes == 0)
		return false;
	return causes != MK_RECONCILE_NODE_LOST || !mk_cluster_is_open(address) ||
	       mk_cluster_was_at(address, MK_CLUSTER_ALL) || mk_wall_ms() - ev->since_ms > REMEMBERED_MS;
}

static bool is_cut_off(const struct mk_jid *address)
{
	return mk_region_link_to(address).outage == MK_OUTAGE_ROOMS;
}

/* tell_out removes an address from the list that is being searched. */
static void leave_cut_off(struct mk_inst *i, struct mk_session *s)
{
	struct presence_service p = presence_service(i, s);
	uint32_t n = 0;

	while (directed(p, s, n) != NULL)
		n++;
	while (n-- > 0) {
		const struct mk_jid *to = directed(p, s, n);
		struct mk_jid *address;

		if (to == NULL || !is_cut_off(to) || !is_occupant_address(i, to) || is_out(s, to))
			continue;
		address = mk_jid_ref(to);
		tell_out(i, s, address);
		mk_jid_unref(&address);
	}
}

void selfping_reconcile(struct mk_inst *i, const struct mk_reconcile *ev)
{
	for (struct mk_session *s = mk_entity_sessions(ev->entity); s != NULL; s = mk_session_next(s)) {
		struct presence_service p = presence_service(i, s);
		const struct mk_jid *to;

		if ((ev->causes & MK_RECONCILE_REGION_LOST) && mk_session_is_open(s))
			leave_cut_off(i, s);
		for (uint32_t k = 0; mk_session_is_open(s) && (to = directed(p, s, k)) != NULL; k++)
			if (is_occupant_address(i, to) && may_be_affected(ev, to))
				check(i, s, visit_get(s, to));
	}
}

/* ---- to another process -------------------------------------------------------------- */

static int visits_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	for (const struct visit *v = ((const struct visits *)data)->first; v != NULL; v = v->next) {
		mk_pack_jid(p, v->address);
		mk_pack_int(p, v->is_out);
	}
	mk_pack_jid(p, NULL);
	return 0;
}

static int visits_unpack(struct mk_inst *i, struct mk_entity *, struct mk_session *s, void *,
	struct mk_unpack *u, uint32_t)
{
	struct mk_jid *address;

	while ((address = mk_unpack_jid(u)) != NULL) {
		struct visit *v = visit_get(s, address);

		v->is_out = mk_unpack_int(u, 0, 1);
		if (!v->is_out)
			check_later(i, s);
		mk_jid_unref(&address);
	}
	return 0;
}

int selfping_load(struct mk_module *m)
{
	static const struct mk_slot slot = { .size = sizeof slot, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct visits), .fini = visits_fini, .name = "visits", .version = 1,
		.pack = visits_pack, .unpack = visits_unpack };

	return mk_slot_register(m, &slot, &visits_slot);
}

int selfping_start(struct mk_inst *i)
{
	return mk_on_stanza_deliver(i, MK_PRIO_REWRITE - 30, MK_M_PRESENCE, on_presence);
}
