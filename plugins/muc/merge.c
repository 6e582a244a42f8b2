/*
 * muc/merge.c - takes in the copy of a room that is open here already
 *
 * In a failover or a drain, a stanza can open the room on its new home node before the copy arrives. The
 * open room keeps its configuration and affiliations, and seats those clients of the copy that it admits. The
 * others get status 333.
 */
#include "cluster.h"

static bool is_served(const struct copy *c, const struct mk_jid *client)
{
	const struct copied_client *x = copy_client(c, client);

	return x != NULL && !x->is_absent;
}

/* ---- occupants ----------------------------------------------------------------------- */

static bool may_stay(const struct room *r, const struct copied_client *x)
{
	const struct occupant *o = room_occupant(r, mk_strz(x->nick));

	return admission_error(r, x->jid) == 0 &&
	       (o == NULL || mk_jid_bare_eq(o->seats->jid, x->jid));
}

static void send_away(struct room *r, const struct copied_client *x)
{
	struct mk_jid *address = NULL;
	struct mk_stanza *st;

	watch_left(r, x->jid, x->nick, MK_LEAVE_LOST, NULL);
	if (mk_jid_with_resource(r->jid, mk_strz(x->nick), &address) < 0)
		return;
	st = presence_past(address, true);
	mk_send_to(st, x->jid);
	mk_stanza_unref(&st);
	mk_jid_unref(&address);
}

static void take_in(struct room *r, struct copied_client *x)
{
	enum affil a = room_affil(r, x->jid);
	struct seat *s;

	if (x->is_absent || room_seat(r, x->jid) != NULL)
		return;
	undecided_note(&r->conf, r->domain, x->jid);
	if (!may_stay(r, x)) {
		send_away(r, x);
		return;
	}
	s = copied_seat(r, x, a, a == x->affil ? (enum role)x->role : rules_first_role(a, room_mutes(r)));
	if (s == NULL)
		return;
	x->is_taken_in = true;
	presence_tell_others(r, s->occupant);
}

/* s knows the occupants of the copy. It is sent the difference, and the messages of this room. */
static void catch_up(struct room *r, const struct copy *c, struct seat *s)
{
	int64_t settled = recent_settled_id();

	MK_MAP_EACH(n, &c->clients) {
		const struct copied_client *x = MK_CONTAINER(n, struct copied_client, item.node);
		const struct occupant *o = room_occupant(r, mk_strz(x->nick));

		if (o == NULL || o->role != x->role || o->affil != x->affil)
			recent_send_nick(r, s, mk_strz(x->nick));
	}
	for (uint32_t k = 0; k < r->seats_n; k++) {
		const struct seat *other = r->seats[k];

		if (copy_client(c, other->jid) == NULL && presence_is_visible(r, other->occupant->role))
			recent_send_nick(r, s, occupant_nick(other->occupant));
	}
	if (s->since < settled)
		s->since = settled;
	recent_send_messages(r, s);
}

/* ---- messages ------------------------------------------------------------------------ */

/* Adds the messages that this room lacks, and sends them to the clients that the other node did not serve. */
static void take_messages(struct room *r, const struct copy *c, const struct copied_messages *l)
{
	for (const struct copied_message *m = l->oldest; m != NULL; m = m->next) {
		bool is_new = recent_message(r, m->id) == NULL;
		struct message *added;

		if (m->id <= c->since || m->id <= r->cluster->recent.expired_id ||
		    history_find(r, m->id, m->source) != NULL)
			continue;
		restore_message(r, m, m->is_kept, 0);
		added = is_new ? recent_message(r, m->id) : NULL;
		for (uint32_t k = 0; added != NULL && k < r->seats_n; k++)
			if (r->seats[k]->since < m->id && !is_served(c, r->seats[k]->jid))
				seat_send(r->seats[k], history_late(r, added));
	}
}

/* ---- the whole room ------------------------------------------------------------------ */

void room_merge(struct room *r, struct copy *c)
{
	MK_MAP_EACH(n, &c->clients)
		take_in(r, MK_CONTAINER(n, struct copied_client, item.node));
	MK_MAP_EACH(n, &c->clients) {
		const struct copied_client *x = MK_CONTAINER(n, struct copied_client, item.node);

		if (x->is_taken_in)
			catch_up(r, c, room_seat(r, x->jid));
	}
	take_messages(r, c, &c->recent);
	take_messages(r, c, &c->kept);
	replica_resend(r);
	absent_look(r, MK_CLUSTER_ALL);
	absent_verify(r);
	/* The other node may have changed the rows. */
	reload_start(r);
}
