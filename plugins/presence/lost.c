/*
 * presence/lost.c - contacts whose node of the cluster is lost
 *
 * A node that crashes says nothing of its sessions. So each account remembers which clients of its contacts
 * it has seen available. Those that went with a node have some time to come back. Then the contact is probed,
 * and the user is told that a client is unavailable unless it answers. If the node was only cut off, the
 * contact is probed once more when the node is back.
 *
 * On the user's home worker. A server that is no node of a cluster remembers nothing.
 */
#include <meerkat/list.h>

#include "presence.h"

enum {
	LOOK_MS = 1000,                /* from one round to the next            */
	ANSWER_MS = 3000,              /* for a probe; and for nodes that meet to agree on accounts */
	AT_A_TIME = 1000,              /* clients that are looked at in a turn  */
};

enum state { THERE, DOUBTED, PROBED, HIDDEN };
struct client { struct mk_jid *jid; uint32_t since_ms; uint8_t state; };

/* What one account has seen. */
struct seen {
	struct mk_list node;           /* in its worker's ring                  */
	struct mk_inst *inst;
	const struct mk_jid *user;     /* the entity's                          */
	uint32_t losses, meetings;     /* the worker's, at the last look        */
	bool has_doubts;
	uint32_t n, size;
	struct client *v;              /* in the order of their hashes          */
};
/* Of all host types. */
static _Thread_local struct {
	struct mk_list all;            /* initialised with its first element    */
	uint32_t n, losses, meetings;
	mk_usec next_round;            /* for which a timer runs                */
} ring;
static uint32_t seen_slot;
static _Atomic bool is_watching;

static uint32_t now_ms(void) { return (uint32_t)(mk_now_usec() / 1000); }

/* ---- what an account has seen --------------------------------------------------------- */

static struct seen *seen_of(struct mk_inst *i, struct mk_entity *e)
{
	struct seen *s = mk_entity_slot(e, seen_slot);

	if (s->inst != NULL)
		return s;
	*s = (struct seen){ .inst = i, .user = mk_entity_jid(e), .losses = ring.losses,
		.meetings = ring.meetings };
	if (ring.n++ == 0)
		mk_list_init(&ring.all);
	mk_list_push(&ring.all, &s->node);
	return s;
}

static void fini(void *data)
{
	struct seen *s = data;

	if (s->inst == NULL)
		return;
	mk_list_remove(&s->node);
	ring.n--;
	while (s->n > 0)
		mk_jid_unref(&s->v[--s->n].jid);
	mk_free(s->v);
}

/* *at: where it is, or belongs. */
static bool find(const struct seen *s, const struct mk_jid *jid, uint32_t *at)
{
	uint64_t hash = mk_jid_hash(jid);
	uint32_t low = 0, high = s->n;

	while (low < high) {
		uint32_t middle = low + (high - low) / 2;

		if (mk_jid_hash(s->v[middle].jid) < hash)
			low = middle + 1;
		else
			high = middle;
	}
	for (*at = low; *at < s->n && mk_jid_hash(s->v[*at].jid) == hash; ++*at)
		if (mk_jid_eq(s->v[*at].jid, jid))
			return true;
	return false;
}

static void become(struct client *c, enum state state)
{
	c->state = (uint8_t)state;
	c->since_ms = state != THERE ? now_ms() : 0;
}

/* Adds it if it is new. */
static struct client *client_of(struct seen *s, const struct mk_jid *jid)
{
	uint32_t at;

	if (!find(s, jid, &at)) {
		if (s->n == s->size) {
			s->size += s->size / 2 + 1;
			s->v = mk_realloc(s->v, s->size * sizeof *s->v);
		}
		memmove(&s->v[at + 1], &s->v[at], (s->n++ - at) * sizeof *s->v);
		s->v[at].jid = mk_jid_ref(jid);
	}
	return &s->v[at];
}

static void forget(struct seen *s, uint32_t at)
{
	mk_jid_unref(&s->v[at].jid);
	memmove(&s->v[at], &s->v[at + 1], (--s->n - at) * sizeof *s->v);
}

static bool is_subscribed(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *contact)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);
	int flags = r != NULL ? r->flags(ri, e, contact) : -1;

	return flags >= 0 && (flags & MK_ROSTER_TO);
}

void lost_note(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct seen *s;
	uint32_t at;

	if (!is_watching || ev->entity == NULL || ev->from == NULL || mk_jid_is_bare(ev->from))
		return;
	if (mk_stanza_type(ev->stanza) == MK_TYPE_NONE) {
		if (mk_domain_type(ev->from) != NULL && is_subscribed(i, ev->entity, ev->from))
			become(client_of(seen_of(i, ev->entity), ev->from), THERE);
		return;
	}
	s = mk_entity_slot_peek(ev->entity, seen_slot);
	if (s != NULL && find(s, ev->from, &at) && s->v[at].state != HIDDEN)
		forget(s, at);
}

/* ---- looking who is still there ------------------------------------------------------- */

/* Without a subscription, the answer would be "unsubscribed". */
static void probe(const struct seen *s, const struct mk_jid *client)
{
	struct mk_jid *contact = mk_jid_to_bare(client);

	if (is_subscribed(s->inst, mk_entity_find(s->user), contact))
		presence_send(s->user, "probe", contact);
	mk_jid_unref(&contact);
}

/* False: it can be forgotten. */
static bool look_at(const struct seen *s, struct client *c, bool is_after_loss, bool is_after_meeting)
{
	const struct presence_conf *conf = mk_inst_conf(s->inst);

	if (c->state == THERE) {
		if (is_after_loss &&
		    (!mk_cluster_is_open(c->jid) || mk_cluster_was_at(c->jid, MK_CLUSTER_ALL)))
			become(c, DOUBTED);
	} else if (c->state == HIDDEN) {
		if (is_after_meeting && mk_cluster_is_open(c->jid)) {
			probe(s, c->jid);
			return false;
		}
	} else if (now_ms() - c->since_ms >= (c->state == DOUBTED ? conf->grace : ANSWER_MS)) {
		become(c, c->state == DOUBTED && mk_cluster_is_open(c->jid) ? PROBED : HIDDEN);
		if (c->state == PROBED)
			probe(s, c->jid);
		else
			presence_send(c->jid, "unavailable", s->user);
	}
	return true;
}

/* How many clients it has looked at. */
static uint32_t look(struct seen *s)
{
	bool is_after_loss = s->losses != ring.losses, is_after_meeting = s->meetings != ring.meetings;

	if (!is_after_loss && !is_after_meeting && !s->has_doubts)
		return 0;
	s->losses = ring.losses;
	s->meetings = ring.meetings;
	s->has_doubts = false;
	for (uint32_t k = s->n; k-- > 0;)
		if (!look_at(s, &s->v[k], is_after_loss, is_after_meeting))
			forget(s, k);
		else
			s->has_doubts |= s->v[k].state == DOUBTED || s->v[k].state == PROBED;
	return s->n;
}

static void round_begin(struct mk_inst *i, void *data);

static void round_is_due(struct mk_inst *i, void *data)
{
	ring.next_round = 0;
	round_begin(i, data);
}

static void round_later(struct mk_inst *i)
{
	mk_usec now = mk_now_usec();

	if (ring.next_round > now)
		return;
	ring.next_round = now + LOOK_MS * INT64_C(1000);
	mk_timer_start(i, LOOK_MS, round_is_due, NULL);
}

/* data: how many accounts are left. Two rounds at the same time turn the same ring, and do the same. */
static void round_go_on(struct mk_inst *i, void *data)
{
	uint32_t *left = data;

	for (uint32_t work = 0; *left > 0 && ring.n > 0 && work < AT_A_TIME; --*left) {
		struct seen *s = MK_CONTAINER(mk_list_pop(&ring.all), struct seen, node);

		mk_list_push(&ring.all, &s->node);
		work += 1 + look(s);
		if (s->has_doubts)
			round_later(s->inst);
	}
	if (*left > 0 && ring.n > 0)
		mk_worker_ask(i, mk_worker_here(), round_go_on, left);
	else
		mk_free(left);
}

static void round_begin(struct mk_inst *i, void *data)
{
	uint32_t *left = mk_alloc(sizeof *left);

	(void)data;
	*left = ring.n;
	round_go_on(i, left);
}

static void have_met(struct mk_inst *i, void *data)
{
	ring.meetings++;
	round_begin(i, data);
}

static void on_node(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	(void)node;
	if (what == MK_CLUSTER_LOST) {
		ring.losses++;
		round_begin(i, NULL);
	} else if (what == MK_CLUSTER_UP) {
		mk_timer_start(i, ANSWER_MS, have_met, NULL);
	}
}

/* ---- to another process --------------------------------------------------------------- */

static int pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *session,
	const void *data, struct mk_pack *p)
{
	const struct seen *s = data;

	(void)i, (void)e, (void)session;
	mk_pack_int(p, s->n);
	for (uint32_t k = 0; k < s->n; k++) {
		mk_pack_jid(p, s->v[k].jid);
		mk_pack_int(p, s->v[k].state);
	}
	return 0;
}

/* The account may have come because its node was lost, and its contacts' with it. */
static int unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *session, void *data,
	struct mk_unpack *u, uint32_t version)
{
	struct seen *s = seen_of(i, e);

	(void)session, (void)data, (void)version;
	for (uint32_t n = mk_unpack_count(u); n > 0; n--) {
		struct mk_jid *jid = mk_unpack_jid(u);
		enum state state = (enum state)mk_unpack_int(u, THERE, HIDDEN);

		if (jid != NULL)
			become(client_of(s, jid), state);
		mk_jid_unref(&jid);
	}
	s->losses--;
	round_later(i);
	return 0;
}

int lost_load_slots(struct mk_module *m)
{
	static const struct mk_slot of_entity = { .size = sizeof of_entity, .scope = MK_SLOT_ENTITY,
		.bytes = sizeof(struct seen), .fini = fini, .name = "seen", .version = 1, .pack = pack,
		.unpack = unpack };

	return mk_slot_register(m, &of_entity, &seen_slot);
}

bool is_node(void)
{
	char name[MK_CLUSTER_NAME];

	mk_cluster_name(MK_CLUSTER_HERE, name);
	return *name != '\0';
}

int lost_start(struct mk_inst *i)
{
	if (!is_node())
		return 0;
	is_watching = true;
	return mk_cluster_watch(i, on_node);
}
