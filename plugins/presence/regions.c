/*
 * presence/regions.c - presence of accounts that live in another region
 *
 * When that region has been unreachable for a while, its clients are shown as unavailable. When presence may
 * have been lost, both regions do the same: each account probes its contacts there, and repeats its directed
 * presence. Clients that are not heard of then are shown as unavailable (lost.c).
 */
#include <meerkat/reconcile.h>
#include <meerkat/region.h>

#include "../lib/sessions/sessions.h"
#include "seen.h"

/* The other region may begin a little earlier. */
enum { EARLIER_MS = 1000 };

struct account { struct mk_inst *inst; const struct mk_reconcile *event; };

static bool has_healed(const struct mk_reconcile *r, const struct mk_jid *j)
{
	struct mk_region_link link = mk_region_link_to(j);

	return link.outage == MK_OUTAGE_NONE && link.healed_ms >= r->since_ms && mk_domain_type(j) != NULL;
}

static void probe(const struct mk_jid *contact, uint32_t, void *arg)
{
	const struct account *a = arg;

	if (has_healed(a->event, contact))
		seen_probe(a->inst, a->event->entity, contact);
}

static void look_at(struct seen *s, struct seen_client *c, const struct mk_reconcile *r)
{
	struct mk_region_link link = mk_region_link_to(c->jid);
	int64_t heard_ms = mk_wall_ms() - (uint32_t)(seen_now_ms() - c->since_ms);

	if (link.outage != MK_OUTAGE_NONE) {
		presence_send(c->jid, "unavailable", s->user);
	} else if (has_healed(r, c->jid) && c->state == THERE && heard_ms < link.healed_ms - EARLIER_MS) {
		seen_become(c, PROBED);
		lost_watch(s);
	}
}

/* The content of directed presence is not kept, so this is what an answer to a probe would say. */
static void send_again(const struct mk_session *s, const struct mk_jid *to)
{
	struct mk_stanza *st = presence_last(s);

	if (st == NULL)
		st = mk_stanza_new(MK_PRESENCE, NULL, mk_session_jid(s), NULL);
	mk_send_to(st, to);
	mk_stanza_unref(&st);
}

void regions_reconcile(struct mk_inst *i, const struct mk_reconcile *r)
{
	struct seen *seen = seen_peek(r->entity);
	struct mk_inst *ri;
	const struct mk_roster_svc *roster = rosters(i, &ri);

	for (uint32_t k = 0; seen != NULL && k < seen->n; k++)
		if (seen->v[k].kind == OTHER_REGION)
			look_at(seen, &seen->v[k], r);
	if (!(r->causes & MK_RECONCILE_REGION_BACK) || mk_entity_sessions(r->entity) == NULL)
		return;
	if (roster != NULL)
		roster->each(ri, r->entity, MK_ROSTER_TO, probe, &(struct account){ i, r });
	for (struct mk_session *s = mk_entity_sessions(r->entity); s != NULL; s = mk_session_next(s)) {
		const struct presence *p = presence_peek(s);

		for (uint32_t k = 0; p != NULL && k < names_count(p->directed); k++)
			if (has_healed(r, p->directed->v[k]))
				send_again(s, p->directed->v[k]);
	}
}
