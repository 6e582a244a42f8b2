/*
 * muc/seats.c - seats a client in a room, moves it and unseats it
 *
 * Nobody is told, but the clients that are arriving and the room's replica keep up.
 */
#include "protocol.h"

/* old, or a new one for NULL, with the nickname of address. */
static struct occupant *named(struct occupant *old, const struct mk_jid *address)
{
	struct mk_str nick = mk_jid_resource(address);
	size_t bytes = offsetof(struct occupant, nick) + nick.n + 1;
	struct occupant *o;

	if (bytes < sizeof *o)
		bytes = sizeof *o;
	o = old != NULL ? mk_realloc(old, bytes) : mk_alloc(bytes);
	memcpy(o->nick, nick.p, nick.n);
	o->nick[nick.n] = '\0';
	return o;
}

static void crowd_add(struct room *r, struct occupant *o)
{
	struct crowd *c = &r->of_role[o->role];

	o->at = c->n;
	MK_PUSH(c->v, c->n) = o;
}

static void crowd_remove(struct room *r, struct occupant *o)
{
	struct crowd *c = &r->of_role[o->role];
	struct occupant *last = c->v[--c->n];

	c->v[o->at] = last;
	last->at = o->at;
	if (r->arriving != 0 && last != o)
		arrivals_moved(r, last, c->n);
}

void occupant_set_role(struct room *r, struct occupant *o, enum role role)
{
	crowd_remove(r, o);
	o->role = (uint8_t)role;
	crowd_add(r, o);
	replica_client(r, o);
}

static struct occupant *occupant_new(struct room *r, const struct mk_jid *address, enum affil a,
	enum role role)
{
	struct occupant *o = named(NULL, address);

	o->role = (uint8_t)role;
	o->affil = (uint8_t)a;
	mk_map_insert(&r->by_nick, &o->node, mk_hash_str(occupant_nick(o)));
	r->occupant_count = r->by_nick.count;
	crowd_add(r, o);
	return o;
}

static void occupant_free(struct room *r, struct occupant *o)
{
	occupant_stale(o);
	crowd_remove(r, o);
	mk_map_remove(&r->by_nick, &o->node);
	r->occupant_count = r->by_nick.count;
	mk_free(o);
}

struct seat *room_enter(struct room *r, const struct mk_jid *jid, const struct mk_jid *address, enum affil a,
	enum role role)
{
	struct occupant *o = room_occupant(r, mk_jid_resource(address));
	struct seat *s = mk_alloc(sizeof *s);

	if (r->ids == NULL)
		r->ids = mk_alloc(KNOWN_IDS * sizeof *r->ids);
	if (o == NULL)
		o = occupant_new(r, address, a, role);
	s->jid = mk_jid_ref(jid);
	s->occupant = o;
	s->next = o->seats;
	o->seats = s;
	occupant_stale(o);
	mk_map_insert(&r->seats_by_jid, &s->node, mk_hash_str(mk_jid_bare(jid)));
	s->at = r->seats_n;
	MK_PUSH(r->seats, r->seats_n) = s;
	replica_client(r, o);
	mk_metric_add(r->inst, OCCUPANTS, 1);
	mk_timer_stop(&r->idle);
	room_touch(r);
	return s;
}

static void unseat(struct seat *s)
{
	struct seat **p = &s->occupant->seats;

	while (*p != s)
		p = &(*p)->next;
	*p = s->next;
	occupant_stale(s->occupant);
}

void room_leave(struct room *r, struct seat *s)
{
	arrival_end(s);
	absent_gone(r, s);
	replica_left(r, s->jid);
	unseat(s);
	mk_map_remove(&r->seats_by_jid, &s->node);
	if (s->occupant->seats == NULL)
		occupant_free(r, s->occupant);
	else
		replica_client(r, s->occupant);
	r->seats[s->at] = r->seats[--r->seats_n];
	r->seats[s->at]->at = s->at;
	room_touch(r);
	mk_metric_add(r->inst, OCCUPANTS, -1);
	mk_jid_unref(&s->jid);
	mk_intern_release(&s->presence);
	mk_free(s);
}

void room_rename(struct room *r, struct occupant *o, const struct mk_jid *address)
{
	occupant_stale(o);
	mk_map_remove(&r->by_nick, &o->node);
	o = named(o, address);
	r->of_role[o->role].v[o->at] = o;
	for (struct seat *s = o->seats; s != NULL; s = s->next)
		s->occupant = o;
	mk_map_insert(&r->by_nick, &o->node, mk_hash_str(occupant_nick(o)));
	replica_client(r, o);
}

void room_move(struct room *r, struct seat *s, const struct mk_jid *address)
{
	struct occupant *to = room_occupant(r, mk_jid_resource(address)), *from = s->occupant;

	if (to == NULL)
		to = occupant_new(r, address, (enum affil)from->affil, (enum role)from->role);
	arrival_move(s, to);
	unseat(s);
	s->occupant = to;
	s->next = to->seats;
	to->seats = s;
	occupant_stale(to);
	replica_client(r, to);
	if (from->seats == NULL)
		occupant_free(r, from);
	else
		replica_client(r, from);
}

void room_free(struct room *r)
{
	while (r->seats_n != 0)
		room_leave(r, r->seats[r->seats_n - 1]);
	room_affils_clear(r);
	history_clear(r);
	mk_free(r->history);
	mk_map_fini(&r->by_nick);
	mk_map_fini(&r->seats_by_jid);
	for (int k = 0; k <= ROLE_MODERATOR; k++)
		mk_free(r->of_role[k].v);
	mk_free(r->seats);
	for (int k = 0; r->ids != NULL && k < KNOWN_IDS; k++)
		mk_jid_unref(&r->ids[k].jid);
	mk_free(r->ids);
	mk_free(r->subject);
	mk_free(r->subject_nick);
	mk_free(r->subject_id);
	mk_free(r->vcard);
	mk_free(r->avatar);
	slow_free(&r->slow);
	for (int k = 0; k < ASKED_KINDS; k++)
		slow_free(&r->asked[k]);
	hats_free(&r->hats);
	mav_free(&r->mav);
	config_clear(&r->conf);
	mk_jid_unref(&r->service);
	mk_jid_unref(&r->jid);
	mk_free(r);
}
