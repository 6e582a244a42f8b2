/*
 * pubsub/tie.c - tells nodes when subscribers and publishers go offline (XEP-0060 12.4, purge_offline)
 *
 * A tie is a row that records that something in a node lasts only while an address is online. A
 * local address is watched by its home. For federated ones, we only see the presence that they send
 * to the service or the account. Either way the node gets a message, which holds it as a request
 * does.
 *
 * The watches are in memory, and a crash loses them. So they are periodically renewed from the
 * rows, which also finds addresses that have gone offline.
 */
#include <meerkat/array.h>
#include <meerkat/hash.h>
#include <meerkat/region.h>

#include "tie.h"

#include "pep.h"
#include "pubsub.h"

#define WATCH "watch"                  /* to the home of who: who, place and node, a line each */
#define FAR   "far"                    /* to each node of the cluster: who is tied to an account */
enum { FAR_BITS = 1 << 16 };

struct watch { struct mk_jid *who, *place; char *node; };
struct watches { struct watch *v; uint32_t n; };
/* A bitmap by hash of (federated user, account): set if they may have a tie. Other presence needs no
 * job. */
struct far_ties { uint8_t bits[FAR_BITS / 8]; };
static uint32_t watches_slot, far_slot;

/* show: an enum show, or 0 if the address `who` is offline. */
static void tell_node(const struct mk_jid *place, const char *node, const char *who, int64_t show)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "headline", place, place);
	struct mk_elem *e = mk_elem_add(mk_stanza_root(s), "presence", NS_OWN);

	mk_elem_set(e, "node", node);
	mk_elem_set(e, "jid", who);
	mk_elem_set(e, "show", mk_arena_printf(mk_stanza_arena(s), "%d", (int)show));
	mk_send(&s);
}

/* ---- ties are made: in jobs ------------------------------------------------------------------ */

static void ask_to_watch(struct call *c, const char *node, const struct mk_jid *who)
{
	struct mk_jid *bare = mk_jid_to_bare(who);
	struct mk_inst *its = pep_inst_of(c->inst, bare);
	struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = FAR, .node = MK_CLUSTER_ALL,
		.about = c->at.jid, .bytes = mk_jid_bare(who) };

	if (its != NULL) {
		m.name = WATCH;
		m.node = MK_CLUSTER_HOME;
		m.about = bare;
		m.bytes = mk_strz(mk_arena_printf(c->arena, "%s\n%s\n%s", mk_jid_full(who),
			mk_jid_full(c->at.jid), node));
		mk_region_tell(its, &m);
	} else if (c->at.is_account) {
		mk_cluster_tell(c->inst, &m);
	}
	mk_jid_unref(&bare);
}

int tie(struct call *c, const char *node, const char *who)
{
	struct mk_jid *jid;
	struct tie there;
	int err;

	if (mk_jid_parsez(who, &jid) < 0)      /* a plugin's publisher may be no address */
		return 0;
	err = tie_get(c, node, who, &there);
	if (err == -MK_ENOENT)
		err = tie_put(c, node, who, mk_uid());
	if (err == 0)
		ask_to_watch(c, node, jid);
	mk_jid_unref(&jid);
	return err;
}

static void ask_again(struct call *all, const struct tie *t)
{
	const struct pubsub_conf *conf = mk_inst_conf(all->inst);
	struct mk_jid *place = NULL, *who = NULL;
	struct call c;
	int err = *t->account != '\0' ? mk_jid_parsez(t->account, &place)
		: mk_claim_address(conf->host, t->domain, &place);

	if (err == 0 && call_begin(&c, all->inst, all->st, place, NULL) &&
	    (!c.at.is_account || pep_inst_of(c.inst, place) == c.inst) && mk_jid_parsez(t->who, &who) == 0)
		ask_to_watch(&c, t->node, who);
	mk_jid_unref(&who);
	mk_jid_unref(&place);
}

static void ask_all_again(struct mk_inst *i, struct mk_store *st)
{
	ties_each(&(struct call){ .inst = i, .st = st, .arena = mk_store_arena(st) }, ask_again);
}

/* ---- at the home of who is tied -------------------------------------------------------------- */

static void watch_fini(struct watch *w)
{
	mk_jid_unref(&w->who);
	mk_jid_unref(&w->place);
	mk_free(w->node);
}

static void watches_fini(void *data)
{
	struct watches *all = data;

	for (uint32_t k = 0; k < all->n; k++)
		watch_fini(&all->v[k]);
	mk_free(all->v);
}

/* Takes what w has. */
static void watch_add(struct watches *all, struct watch *w)
{
	for (uint32_t k = 0; k < all->n; k++)
		if (strcmp(all->v[k].node, w->node) == 0 && mk_jid_eq(all->v[k].who, w->who) &&
		    mk_jid_eq(all->v[k].place, w->place)) {
			watch_fini(w);
			return;
		}
	MK_PUSH(all->v, all->n) = *w;
}

/* Reads an address and the line feed behind it. */
static struct mk_jid *next_address(struct mk_str *rest)
{
	const char *end = rest->n != 0 ? memchr(rest->p, '\n', rest->n) : NULL;
	struct mk_jid *jid = NULL;

	if (end == NULL || mk_jid_parse((struct mk_str){ rest->p, (size_t)(end - rest->p) }, &jid) < 0)
		return NULL;
	rest->n -= (size_t)(end + 1 - rest->p);
	rest->p = end + 1;
	return jid;
}

static char *copy_of(struct mk_str s)
{
	return mk_strdup(s.n != 0 ? mk_arena_strndup(mk_turn_arena(), s.p, s.n) : "");
}

static bool is_connected(const struct mk_entity *e, const struct mk_jid *who)
{
	for (struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL; s != NULL;
	     s = mk_session_next(s))
		if (mk_session_is_open(s) && sub_is_for(mk_jid_full(who), mk_session_jid(s)))
			return true;
	return false;
}

static void on_watch(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *)
{
	struct mk_str rest = m->bytes;
	struct watch w = { .who = next_address(&rest) };

	w.place = next_address(&rest);
	w.node = copy_of(rest);
	if (w.who != NULL && w.place != NULL && is_connected(e, w.who)) {
		watch_add(mk_entity_slot(e, watches_slot), &w);
		return;
	}
	if (w.who != NULL && w.place != NULL)
		tell_node(w.place, w.node, mk_jid_full(w.who), 0);
	watch_fini(&w);
}

void tie_leave(struct mk_session *s)
{
	struct mk_entity *e = mk_session_entity(s);
	struct watches *all = mk_entity_slot_peek(e, watches_slot);
	bool is_last = true;

	if (all == NULL)
		return;
	for (struct mk_session *other = mk_entity_sessions(e); other != NULL; other = mk_session_next(other))
		is_last = is_last && (other == s || !mk_session_is_open(other) ||
			!mk_session_is_available(other));
	for (uint32_t k = all->n; k-- > 0;) {
		struct watch *w = &all->v[k];
		if (mk_jid_is_bare(w->who) ? !is_last : !mk_jid_eq(w->who, mk_session_jid(s)))
			continue;
		tell_node(w->place, w->node, mk_jid_full(w->who), 0);
		watch_fini(w);
		*w = all->v[--all->n];
	}
	if (all->n == 0)
		mk_entity_slot_clear(e, watches_slot);
}

static void on_close(struct mk_inst *, const struct mk_ev_session *ev)
{
	if (ev->reason != MK_CLOSE_MOVED)
		tie_leave(ev->session);
}

/* ---- presence that is sent to the service, or from another server to an account ---------------- */

/* Tells the nodes to which it may make a difference. */
static int pass_on(struct call *c, const struct mk_stanza *presence)
{
	int64_t show = mk_stanza_type(presence) != MK_TYPE_UNAVAILABLE ? show_of(presence) : 0;
	struct tie *ties = NULL;
	struct sub *subs = NULL;
	struct node n;
	uint32_t count = 0;
	int err = show == 0 ? ties_of(c, mk_jid_bare(c->by), &ties, &count) : 0;

	for (uint32_t k = 0; err == 0 && k < count; k++)
		if (sub_is_for(ties[k].who, c->by))
			tell_node(c->at.jid, ties[k].node, ties[k].who, 0);
	if (err < 0 || c->at.is_account)
		return err;
	err = subs_of(c, NULL, mk_jid_bare(c->by), &subs, &count);
	for (uint32_t k = 0; err == 0 && k < count; k++)
		if (sub_is_for(subs[k].jid, c->by) && (subs[k].shows != 0 || subs[k].says != 0 ||
		    node_get(c, subs[k].node, &n) < 0 || n.config.send_last == LAST_ON_PRESENCE))
			tell_node(c->at.jid, subs[k].node, subs[k].jid, show);
	return err;
}

static enum mk_verdict presence_work(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st)
{
	struct mk_jid *place = mk_jid_to_bare(ev->to);
	struct call c;

	if (call_begin(&c, i, st, place, ev->from) && pass_on(&c, ev->stanza) < 0)
		mk_log(i, MK_WARN, "nodes were not told of presence", "service=%s from=%s",
			mk_jid_full(place), mk_jid_full(ev->from));
	mk_jid_unref(&place);
	return c.at.is_account ? MK_NEXT : MK_DONE;
}

enum mk_verdict tie_presence(struct mk_ev_stanza *ev)
{
	return ev->match == MK_M_PRESENCE ? mk_ev_job(ev, presence_work) : MK_DROP;
}

static uint32_t far_bit(const struct mk_jid *account, struct mk_str user)
{
	return mk_fnv32(mk_fnv32(MK_FNV32_INIT, mk_jid_bare(account)), user) % FAR_BITS;
}

static void on_far(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	struct far_ties *f = mk_worker_slot(far_slot);
	uint32_t bit = far_bit(m->about, m->bytes);

	f->bits[bit / 8] |= (uint8_t)(1u << bit % 8);
}

enum mk_verdict tie_far_leave(struct mk_ev_stanza *ev)
{
	const struct far_ties *f = mk_worker_slot(far_slot);
	uint32_t bit = far_bit(ev->to, mk_jid_bare(ev->from));

	return f->bits[bit / 8] & 1u << bit % 8 ? mk_ev_job(ev, presence_work) : MK_NEXT;
}

/* ---- at the node: in jobs -------------------------------------------------------------------- */

static int note_show(struct call *c, struct sub *s, int64_t show)
{
	if (s->says == show)
		return 0;
	s->says = show;
	return sub_put(c, s);
}

/* 6.1.7: a subscriber who comes online gets the last item, if he may still read it. */
static void greet(struct call *c, const struct node *n, const char *who)
{
	struct mk_jid *jid;

	if (n->config.send_last != LAST_ON_PRESENCE || !n->config.notifies || mk_jid_parsez(who, &jid) < 0)
		return;
	event_last(c, n, jid, NULL);
	mk_jid_unref(&jid);
}

static int is_there(struct call *c, const struct node *n, const char *who, int64_t show)
{
	struct sub *subs = NULL;
	uint32_t count = 0;
	bool was_there = false, listens = false;
	int err = subs_at(c, n->name, who, &subs, &count);

	for (uint32_t k = 0; err == 0 && k < count; k++) {
		was_there |= subs[k].says != 0;
		listens |= !subs[k].is_pending && !subs[k].is_silent;
		err = note_show(c, &subs[k], show);
	}
	if (err == 0 && listens && !was_there)
		greet(c, n, who);
	return err;
}

/* The tie is deleted last: if storage fails before that, the home is asked again. */
static int is_gone(struct call *c, const struct node *n, const char *who)
{
	struct sub *subs = NULL;
	struct tie t = { .since = 0 };
	uint32_t count = 0;
	int err = subs_at(c, n->name, who, &subs, &count);

	for (uint32_t k = 0; err == 0 && k < count; k++) {
		bool ends = subs[k].is_temporary || n->config.is_temporary;
		err = ends ? sub_delete(c, &subs[k]) : note_show(c, &subs[k], 0);
		if (err == 0 && ends)
			event_subscription(c, n, &subs[k], "none", true);
	}
	if (err == 0)
		err = tie_get(c, n->name, who, &t);
	if (err == 0 && n->config.is_purged && keeps_items(n))
		err = retract_all_of(c, n->name, who, t.since);
	return err == 0 ? tie_delete(c, n->name, who) : err == -MK_ENOENT ? 0 : err;
}

static enum mk_verdict message_work(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st)
{
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(ev->stanza), "presence", NS_OWN);
	const char *name = mk_elem_attr(e, "node"), *who = mk_elem_attr(e, "jid");
	int64_t show = 0;
	struct node n;
	struct call c;
	int err;

	if (name == NULL || who == NULL || !call_begin(&c, i, st, ev->to, NULL) ||
	    mk_parse_int(mk_strz(mk_elem_attr(e, "show")), 0, SHOW_DND, &show) < 0)
		return MK_DONE;
	err = node_get(&c, name, &n);
	if (err == -MK_ENOENT)
		err = tie_delete(&c, name, who);
	else if (err == 0)
		err = show != 0 ? is_there(&c, &n, who, show) : is_gone(&c, &n, who);
	if (err < 0)
		mk_log(i, MK_WARN, "presence could not be applied to a PubSub node",
			"service=%s node=%s from=%s",
			mk_jid_full(ev->to), name, who);
	return MK_DONE;
}

enum mk_verdict tie_message(struct mk_ev_stanza *ev)
{
	bool is_own = mk_jid_is_bare(ev->to) && mk_jid_eq(ev->to, ev->from);

	return is_own && mk_elem_child(mk_stanza_elem(ev->stanza), "presence", NS_OWN) != NULL
		? mk_ev_job(ev, message_work) : MK_NEXT;
}

/* ---- life ------------------------------------------------------------------------------------ */

static int watches_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	const struct watches *all = data;

	mk_pack_int(p, all->n);
	for (uint32_t k = 0; k < all->n; k++) {
		mk_pack_jid(p, all->v[k].who);
		mk_pack_jid(p, all->v[k].place);
		mk_pack_str(p, mk_strz(all->v[k].node));
	}
	return 0;
}

static int watches_unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *data,
	struct mk_unpack *u, uint32_t)
{
	for (uint32_t n = mk_unpack_count(u); n > 0; n--) {
		struct watch w = { .who = mk_unpack_jid(u) };
		w.place = mk_unpack_jid(u);
		w.node = copy_of(mk_unpack_str(u));
		if (w.who != NULL && w.place != NULL)
			watch_add(data, &w);
		else
			watch_fini(&w);
	}
	return 0;
}

static int far_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	mk_pack_str(p, (struct mk_str){ data, sizeof(struct far_ties) });
	return 0;
}

static int far_unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct far_ties *f = data;
	struct mk_str bits = mk_unpack_str(u);

	if (bits.n != sizeof f->bits)
		return -MK_EINVAL;
	for (size_t k = 0; k < bits.n; k++)
		f->bits[k] |= (uint8_t)bits.p[k];
	return 0;
}

int tie_load(struct mk_module *m)
{
	static const struct mk_slot watches = { .size = sizeof watches, .scope = MK_SLOT_ENTITY,
		.bytes = sizeof(struct watches), .fini = watches_fini, .name = "watches", .version = 1,
		.pack = watches_pack, .unpack = watches_unpack };
	static const struct mk_slot far = { .size = sizeof far, .scope = MK_SLOT_WORKER,
		.bytes = sizeof(struct far_ties), .name = "far-ties", .version = 1, .pack = far_pack,
		.unpack = far_unpack };
	int r = mk_slot_register(m, &watches, &watches_slot);

	return r >= 0 ? mk_slot_register(m, &far, &far_slot) : r;
}

int tie_start(struct mk_inst *i)
{
	const struct pubsub_conf *conf = mk_inst_conf(i);
	int r = mk_cluster_handle(i, WATCH, 1, on_watch);

	if (r >= 0)
		r = mk_cluster_handle(i, FAR, 1, on_far);
	if (r >= 0)
		r = mk_on_session_close(i, MK_PRIO_ROUTE, on_close);
	return r >= 0 ? mk_cluster_every(i, conf->presence_check, ask_all_again) : r;
}
