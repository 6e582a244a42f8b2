/*
 * muc/merge.c - one room again, after two nodes had it
 *
 * The room that stays takes in what the other one had: its occupants, what was said there, and what
 * was changed. Everybody is told only what is new to him. "The others" here are the clients that were
 * served by the other room.
 */
#include "room.h"

struct merging { struct mk_jid *room; struct copy copy; void *loaded; int err; };

/* ---- who is there -------------------------------------------------------------------- */

static bool is_other(const struct copy *c, const struct mk_jid *client)
{
	const struct copied_client *x = copy_client(c, client);

	return x != NULL && !x->is_absent;
}

static void to_others(struct room *r, const struct copy *c, struct mk_stanza *s)
{
	for (uint32_t k = 0; k < r->seats_n; k++)
		if (is_other(c, r->seats[k]->jid))
			seat_send(r->seats[k], s);
}

static bool may_stay(const struct room *r, const struct copied_client *x)
{
	const struct occupant *o = room_occupant(r, mk_strz(x->nick));
	enum affil a = room_affil(r, x->jid);

	return a != AFFIL_OUTCAST && (a >= AFFIL_MEMBER || !r->conf.is_members_only) &&
	       (o == NULL || mk_jid_bare_eq(o->seats->jid, x->jid));
}

static void take_in(struct room *r, struct copied_client *x)
{
	struct seat *s = room_seat(r, x->jid);
	struct mk_jid *address = NULL;

	if (x->is_absent)
		return;
	x->is_back = s == NULL || s->is_absent;
	if (s != NULL) {
		absent_gone(r, s);
		if (!mk_streq(s->presence, x->presence)) {
			mk_free(s->presence);
			s->presence = x->presence != NULL ? mk_strdup(x->presence) : NULL;
			occupant_stale(s->occupant);
			occupant_tell(r, s->occupant, NULL);
		}
		return;
	}
	if (mk_jid_with_resource(r->jid, mk_strz(x->nick), &address) < 0)
		return;
	if (may_stay(r, x)) {
		enum affil a = room_affil(r, x->jid);
		s = room_enter(r, x->jid, address, a, a == x->affil && x->role <= ROLE_MODERATOR
			? (enum role)x->role : rules_first_role(a, room_mutes(r)));
		s->presence = x->presence != NULL ? mk_strdup(x->presence) : NULL;
		if (presence_is_visible(r, s->occupant->role))
			occupant_tell(r, s->occupant, NULL);
	} else {
		/* Who was here first keeps the nickname. */
		struct mk_stanza *st = presence_past(address, NULL, true);
		watch_left(r, x->jid, x->nick, MK_LEAVE_LOST, NULL);
		mk_send_to(st, x->jid);
		mk_stanza_unref(&st);
	}
	mk_jid_unref(&address);
}

/* The others see one under a nickname that nobody has here. */
static void show_gone(struct room *r, const struct copy *c, const struct copied_client *x)
{
	const struct seat *s = room_seat(r, x->jid);
	struct mk_jid *address = NULL;
	struct mk_stanza *st;

	if (room_occupant(r, mk_strz(x->nick)) != NULL ||
	    mk_jid_with_resource(r->jid, mk_strz(x->nick), &address) < 0)
		return;
	st = presence_past(address, s != NULL ? s->occupant->nick : NULL, false);
	to_others(r, c, st);
	mk_stanza_unref(&st);
	mk_jid_unref(&address);
}

static bool others_know(const struct copy *c, const struct occupant *o)
{
	for (const struct seat *s = o->seats; s != NULL; s = s->next) {
		const struct copied_client *x = copy_client(c, s->jid);
		if (x != NULL && mk_streq(x->nick, o->nick))
			return true;
	}
	return false;
}

static void show_new(struct room *r, struct occupant *o, void *arg)
{
	const struct copy *c = arg;

	if (!presence_is_visible(r, o->role) || others_know(c, o))
		return;
	for (uint32_t k = 0; k < r->seats_n; k++) {
		const struct seat *to = r->seats[k];
		struct mk_stanza *s;
		if (!is_other(c, to->jid))
			continue;
		if (to->occupant == o) {       /* it had another nickname there */
			presence_own(r, to, &(struct entry){ .id = NULL });
			continue;
		}
		s = presence_shown(r, o, room_shows_jids(r, to->occupant));
		seat_send(to, s);
		mk_stanza_unref(&s);
	}
}

/* ---- what was said ------------------------------------------------------------------- */

static bool was_said_there(const struct copy *c, const struct message *m)
{
	const struct copied_message *x = c->kept.oldest;

	while (x != NULL && x->id != mk_stanza_uid(m->stanza) &&
	       (x->source == 0 || x->source != m->source))
		x = x->next;
	return x != NULL;
}

/* Of the others, to those who were not sent it at once. */
static void tell_late(struct room *r, const struct copy *c, struct message *m)
{
	struct mk_stanza *s = history_late(r, m);

	for (uint32_t k = 0; k < r->seats_n; k++) {
		const struct copied_client *x = copy_client(c, r->seats[k]->jid);
		if (x != NULL && x->is_back)
			seat_send(r->seats[k], s);
	}
}

/* What was said since the two rooms parted goes to those who were in the other one. */
static void exchange_messages(struct room *r, const struct copy *c)
{
	uint32_t here = r->history_n;

	for (uint32_t k = 0; k < here; k++) {
		struct message *m = &r->history[(r->history_at + k) % r->history_size];
		if (mk_stanza_uid(m->stanza) > c->since && !was_said_there(c, m))
			tell_late(r, c, m);
	}
	for (const struct copied_message *x = c->kept.oldest; x != NULL; x = x->next) {
		struct message *m;
		struct mk_stanza *s;
		if (x->id <= c->since || history_find(r, x->id, x->source) != NULL ||
		    (s = copied_stanza(x)) == NULL)
			continue;
		history_add(r, s, x->time_ms, x->source);
		mk_stanza_unref(&s);
		m = history_find(r, x->id, 0);
		for (uint32_t k = 0; m != NULL && k < r->seats_n; k++)
			if (!is_other(c, r->seats[k]->jid))
				seat_send(r->seats[k], history_late(r, m));
	}
}

/* ---- one room ------------------------------------------------------------------------ */

static void merge(struct room *r, struct copy *c)
{
	MK_MAP_EACH(n, &c->clients)
		take_in(r, MK_CONTAINER(n, struct copied_client, item.node));
	MK_MAP_EACH(n, &c->clients)
		show_gone(r, c, MK_CONTAINER(n, struct copied_client, item.node));
	room_occupants_each(r, show_new, c);
	exchange_messages(r, c);
	heir_anew(r);
}

/* Job: the other node may have written what this one has in memory. */
static void load(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct merging *m = data;

	m->err = room_load(i, st, m->room, NULL, &m->loaded);
}

static void loaded(struct mk_inst *i, void *data)
{
	struct merging *m = data;
	struct mk_entity *e = mk_entity_find(m->room);
	struct room *r = room_peek(e);

	(void)i;
	if (m->err < 0)
		m->loaded = NULL;
	if (r != NULL) {
		room_refresh(r, m->loaded, m->copy.is_changed ? m->copy.head : NULL);
		merge(r, &m->copy);
	} else {
		room_unload(m->loaded);
	}
	copy_clear(&m->copy);
	mk_jid_unref(&m->room);
	mk_free(m);
	mk_entity_release(e);
}

void room_merge(struct mk_inst *i, struct mk_entity *e, struct mk_str text)
{
	struct merging *m = mk_alloc(sizeof *m);

	m->room = mk_jid_ref(mk_entity_jid(e));
	m->err = -MK_ECLOSED;
	copy_read(&m->copy, text);
	mk_entity_hold(e);
	mk_job(i, load, loaded, m);
}
