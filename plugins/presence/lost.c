/*
 * presence/lost.c - contacts whose node of the cluster is lost
 *
 * A node that crashes says nothing of its sessions. So each account remembers which clients of its contacts
 * it has seen (seen.h). Those that went with a node have some time to come back. Then the contact is probed.
 * A probe also stays unanswered while storage is away, so the contact's home node has the last word.
 * Both are repeated until the client's presence arrives, available or not.
 *
 * On the user's home worker. It also ends the wait for the answers to seen_probe.
 */
#include <meerkat/reconcile.h>
#include <meerkat/region.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/sessions/sessions.h"
#include "seen.h"

enum {
	LOOK_MS = 1000,                /* from one round to the next            */
	AT_A_TIME = 1000,              /* clients that are looked at in a turn  */
};

/* Shared by all host types. */
static _Thread_local struct {
	struct mk_list all;            /* initialised with its first element    */
	uint32_t n, losses;
	mk_usec next_round;            /* for which a timer runs                */
} ring;

void lost_add(struct seen *s)
{
	s->losses = ring.losses;
	if (ring.n++ == 0)
		mk_list_init(&ring.all);
	mk_list_push(&ring.all, &s->node);
}

void lost_remove(struct seen *s)
{
	mk_list_remove(&s->node);
	ring.n--;
}

/* ---- presence that was on its way ------------------------------------------------------ */

/* The replica of either account may be older than the last presence between them. */
static bool is_affected(const struct mk_jid *user, const struct mk_jid *contact)
{
	return mk_cluster_was_at(contact, MK_CLUSTER_ALL) || mk_cluster_was_at(user, MK_CLUSTER_ALL);
}

struct account { struct mk_inst *inst; struct mk_entity *entity; };

static void ask_again(const struct mk_jid *contact, uint32_t, void *account)
{
	const struct account *a = account;

	if (mk_cluster_is_open(contact) && is_affected(mk_entity_jid(a->entity), contact) &&
	    mk_domain_type(contact) != NULL && !mk_region_is_remote(contact) &&
	    seen_may_probe(a->inst, a->entity, contact))
		seen_send_probe(seen_of(a->inst, a->entity), contact);
}

static int ask_affected(struct mk_inst *i, const struct mk_reconcile *r)
{
	const struct mk_jid *user = mk_entity_jid(r->entity);
	struct account a = { i, r->entity };
	struct mk_inst *ri;
	const struct mk_roster_svc *roster = rosters(i, &ri);

	if (roster == NULL || !seen_may_probe(i, r->entity, user) ||
	    roster->each(ri, r->entity, MK_ROSTER_TO, ask_again, &a))
		return 0;
	/* The roster of a restored account is still to be read. */
	return mk_cluster_was_at(user, MK_CLUSTER_ALL) ? -MK_EAGAIN : 0;
}

/* ---- looking who is still there ------------------------------------------------------- */

/* Without a subscription, the answer would be "unsubscribed". */
static void probe(const struct seen *s, const struct mk_jid *client)
{
	struct mk_jid *contact = mk_jid_to_bare(client);

	if (has_flag(s->inst, mk_entity_find(s->user), contact, MK_ROSTER_TO))
		presence_send(s->user, "probe", contact);
	mk_jid_unref(&contact);
}

/* After a failover the roster is read again. Until then, nobody knows whether a probe is allowed. */
static bool awaits_roster(const struct seen *s, const struct mk_jid *client)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(s->inst, &ri);

	return r != NULL && r->flags(ri, mk_entity_find(s->user), client) < 0;
}

static bool is_held(const struct seen *s)
{
	const struct mk_entity *e = mk_entity_find(s->user);

	return e != NULL && mk_entity_is_held(e);
}

/* True if the client's home node will send unavailable presence, should that be due. */
static bool leave_to_home(const struct seen *s, const struct mk_jid *client)
{
	const struct mk_entity *e = mk_entity_find(s->user);
	struct mk_inst *theirs = NULL;

	if (mk_cluster_is_open(client) && has_flag(s->inst, e, client, MK_ROSTER_TO) &&
	    seen_may_probe(s->inst, e, client))
		theirs = giver_at(mk_jid_domain(client), "presence");
	if (theirs != NULL)
		failover_verify(theirs, client, s->user);
	return theirs != NULL;
}

/* Returns false if the client can be forgotten. */
static bool look_at(const struct seen *s, struct seen_client *c, bool is_after_loss)
{
	const struct presence_conf *conf = mk_inst_conf(s->inst);

	/* Presence of the client may be waiting, and ours would be queued behind it. */
	if (c->state != THERE && is_held(s))
		return true;
	if (c->kind == OTHER_REGION) {
		if (c->state != PROBED || seen_now_ms() - c->since_ms < REGION_ANSWER_MS)
			return true;
		presence_send(c->jid, "unavailable", s->user);
		return false;
	}
	if (c->state == THERE) {
		if (is_after_loss && (!mk_cluster_is_open(c->jid) || is_affected(s->user, c->jid)))
			seen_become(c, DOUBTED);
	} else if (seen_now_ms() - c->since_ms >= (c->state == DOUBTED ? conf->grace : ANSWER_MS)) {
		if (c->state == PROBED && leave_to_home(s, c->jid)) {
			seen_become(c, DOUBTED);
			return true;
		}
		if (c->state == PROBED || !mk_cluster_is_open(c->jid)) {
			presence_send(c->jid, "unavailable", s->user);
			return false;
		}
		if (awaits_roster(s, c->jid))
			return true;
		seen_become(c, PROBED);
		probe(s, c->jid);
	}
	return true;
}

/* How many clients it has looked at. */
static uint32_t look(struct seen *s)
{
	bool is_after_loss = s->losses != ring.losses;

	if (!is_after_loss && !s->has_doubts)
		return 0;
	s->losses = ring.losses;
	s->has_doubts = false;
	for (uint32_t k = s->n; k-- > 0;)
		if (!look_at(s, &s->v[k], is_after_loss))
			seen_forget(s, k);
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

void lost_watch(struct seen *s)
{
	s->has_doubts = true;
	round_later(s->inst);
}

/* data: the number of accounts left. Concurrent rounds rotate the same ring, and do the same work. */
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

static void round_begin(struct mk_inst *i, void *)
{
	uint32_t *left = mk_alloc(sizeof *left);

	*left = ring.n;
	round_go_on(i, left);
}

static void on_node(struct mk_inst *i, enum mk_cluster_event what, int)
{
	if (what == MK_CLUSTER_LOST) {
		ring.losses++;
		round_begin(i, NULL);
	}
}

static int reconcile(struct mk_inst *i, struct mk_reconcile *r)
{
	if (r->causes & MK_RECONCILE_REGIONS)
		regions_reconcile(i, r);
	return r->causes & MK_RECONCILE_NODE_LOST ? ask_affected(i, r) : 0;
}

int lost_start(struct mk_inst *i)
{
	static const struct mk_reconcile_ops ops = { sizeof ops,
		MK_RECONCILE_NODE_LOST | MK_RECONCILE_REGIONS, MK_RECONCILE_STATE, reconcile };
	int r = mk_reconcile_register(i, &ops);

	return r >= 0 && mk_reconcile_is_active() ? mk_cluster_watch(i, on_node) : r;
}
