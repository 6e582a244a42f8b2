/*
 * presence/absent.c - in a cluster, checks a client's subscriptions to its offline contacts before the probes
 *
 * Each node would otherwise read for its share of them (batch.c), so a login would cost more with each node.
 * The probes for which storage has a subscription carry an id that says so. It only ever leads to the answer
 * `unavailable`, and older nodes ignore it. On the client's home worker.
 */
#include "presence.h"

#include <meerkat/cluster.h>
#include <meerkat/region.h>

#define CHECKED_ID "subscribed"

struct absent {
	struct mk_entity *entity;
	struct mk_jid *client;
	int first_home;
	bool has_several_homes;
	uint32_t n;
	struct mk_jid *contact[PROBES_AT_A_TIME];
	bool is_subscribed[PROBES_AT_A_TIME];
};

static bool is_served_by(const struct mk_inst *i, const struct mk_jid *j)
{
	return mk_streq(mk_domain_type(j), mk_inst_type(i)) && !mk_region_is_remote(j);
}

bool absent_add(struct mk_inst *i, struct absent **list, const struct mk_jid *contact)
{
	if (mk_cluster_is_open(contact) || !is_served_by(i, contact))
		return false;
	const int home = mk_cluster_home(contact);
	struct absent *a = *list;

	if (a == NULL) {
		*list = a = mk_alloc(sizeof *a);
		a->first_home = home;
	}
	a->has_several_homes |= home != a->first_home;
	a->contact[a->n++] = mk_jid_ref(contact);
	return true;
}

/* After a failure, the contacts' homes try for themselves. */
static void check(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct absent *a = data;
	struct mk_inst *giver;
	const struct mk_roster_svc *svc = rosters(i, &giver);

	if (svc != NULL && svc->size > offsetof(struct mk_roster_svc, have_subscriber) &&
		svc->have_subscriber(giver, st, (const struct mk_jid *const *)a->contact, a->n, a->client,
			a->is_subscribed) < 0)
		memset(a->is_subscribed, 0, sizeof a->is_subscribed);
}

static void send_probes(struct absent *a)
{
	struct mk_stanza *plain = mk_stanza_new(MK_PRESENCE, "probe", a->client, NULL);
	struct mk_stanza *checked = mk_stanza_new(MK_PRESENCE, "probe", a->client, NULL);

	mk_stanza_set_id(checked, CHECKED_ID);
	for (uint32_t k = 0; k < a->n; k++) {
		mk_send_to(a->is_subscribed[k] ? checked : plain, a->contact[k]);
		mk_jid_unref(&a->contact[k]);
	}
	mk_stanza_unref(&checked);
	mk_stanza_unref(&plain);
	mk_jid_unref(&a->client);
	mk_free(a);
}

static void check_done(struct mk_inst *i, void *data)
{
	struct mk_entity *e = ((struct absent *)data)->entity;

	(void)i;
	send_probes(data);
	mk_entity_release(e);
}

void absent_probe(struct mk_inst *i, struct absent *list, struct mk_session *s)
{
	list->client = mk_jid_ref(mk_session_jid(s));
	if (!list->has_several_homes) {
		send_probes(list);
		return;
	}
	/* The client's next stanzas must not overtake the probes. */
	list->entity = mk_session_entity(s);
	mk_entity_hold(list->entity);
	mk_job(i, check, check_done, list);
}

/* This instance drops the probes of its own clients, so none of them can have set the id. */
bool absent_is_checked(const struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	return mk_streq(mk_stanza_id(ev->stanza), CHECKED_ID) && !mk_jid_is_bare(ev->from) &&
		is_served_by(i, ev->from) && (ev->entity == NULL || mk_entity_sessions(ev->entity) == NULL);
}
