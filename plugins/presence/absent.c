/*
 * presence/absent.c - checks a client's subscriptions to its offline contacts before the probes
 *
 * Each worker of each node would otherwise read for its share of them (batch.c), so a login would cost more
 * on a larger machine. The probes for which storage has a subscription carry an id that says so. It only
 * ever leads to the answer `unavailable`, and older nodes ignore it.
 */
#include "presence.h"

#include <stdatomic.h>

#include <meerkat/cluster.h>
#include <meerkat/region.h>

#define CHECKED_ID "subscribed"

/* ---- who is online at this node ---------------------------------------------------------------- */

/*
 * All workers share this table, which has a part of each account's hash. Accounts displace each other. One
 * that is missing only adds a key to a read, because its home decides whether it is online.
 */
enum { MARKS = 1 << 16 };
static _Atomic uint16_t marks[MARKS];

static _Atomic uint16_t *place_of(const struct mk_jid *j)
{
	return &marks[(mk_jid_hash(j) >> 16) % MARKS];
}

static uint16_t mark_of(const struct mk_jid *j)
{
	return (uint16_t)(mk_jid_hash(j) >> 32) | 1;
}

static bool is_marked(const struct mk_jid *j)
{
	return atomic_load_explicit(place_of(j), memory_order_relaxed) == mark_of(j);
}

void absent_note(const struct mk_jid *account, bool is_online)
{
	if (is_marked(account) != is_online)
		atomic_store_explicit(place_of(account), is_online ? mark_of(account) : 0,
			memory_order_relaxed);
}

static bool seems_offline(const struct mk_jid *account)
{
	return !mk_cluster_is_open(account) ||
		(!is_marked(account) && mk_cluster_home(account) == MK_CLUSTER_HERE);
}

/* ---- at the client's home ---------------------------------------------------------------------- */

struct absent {
	uint32_t n, next;
	struct mk_jid *contact[PROBES_AT_A_TIME]; /* refs, in the order of the roster */
	bool is_subscribed[PROBES_AT_A_TIME];
};

struct search {
	const struct mk_inst *inst;
	uint32_t contacts;
	struct absent *found;
};

static bool is_served_by(const struct mk_inst *i, const struct mk_jid *j)
{
	return mk_streq(mk_domain_type(j), mk_inst_type(i)) && !mk_region_is_remote(j);
}

static void consider(const struct mk_jid *contact, uint32_t, void *arg)
{
	struct search *s = arg;

	if (++s->contacts > PROBES_AT_A_TIME || !seems_offline(contact) || !is_served_by(s->inst, contact))
		return;
	if (s->found == NULL)
		s->found = mk_alloc(sizeof *s->found);
	s->found->contact[s->found->n++] = mk_jid_ref(contact);
}

struct absent *absent_find(struct mk_inst *i, const struct mk_entity *e)
{
	struct mk_inst *giver;
	const struct mk_roster_svc *svc = rosters(i, &giver);
	struct search s = { .inst = i };

	if (svc != NULL)
		svc->each(giver, e, MK_ROSTER_TO, consider, &s);
	return s.found;
}

void absent_check(struct mk_inst *i, struct mk_store *st, struct absent *a, const struct mk_jid *user)
{
	struct mk_inst *giver;
	const struct mk_roster_svc *svc = rosters(i, &giver);

	if (a != NULL && svc != NULL &&
		svc->have_subscriber(giver, st, (const struct mk_jid *const *)a->contact, a->n, user,
			a->is_subscribed) < 0)
		memset(a->is_subscribed, 0, sizeof a->is_subscribed);
}

bool absent_next_is_checked(struct absent *a, const struct mk_jid *contact)
{
	if (a == NULL || a->next == a->n || !mk_jid_eq(a->contact[a->next], contact))
		return false;
	return a->is_subscribed[a->next++];
}

struct mk_stanza *absent_probe_new(const struct mk_session *s)
{
	struct mk_stanza *probe = mk_stanza_new(MK_PRESENCE, "probe", mk_session_jid(s), NULL);

	mk_stanza_set_id(probe, CHECKED_ID);
	return probe;
}

void absent_free(struct absent **a)
{
	for (uint32_t k = 0; *a != NULL && k < (*a)->n; k++)
		mk_jid_unref(&(*a)->contact[k]);
	mk_free(*a);
	*a = NULL;
}

/* ---- at the contact's home --------------------------------------------------------------------- */

/* This instance drops the probes of its own clients, so none of them can have set the id. */
bool absent_is_checked(const struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	return mk_streq(mk_stanza_id(ev->stanza), CHECKED_ID) && !mk_jid_is_bare(ev->from) &&
		is_served_by(i, ev->from) && (ev->entity == NULL || mk_entity_sessions(ev->entity) == NULL);
}
