/*
 * muc/merge.c - makes one room of two after a split
 *
 * The room that stays takes in the occupants, messages and changes of the other one, which arrives as a
 * copy. Each client is sent only what is new to it. "There" is the other room: a client was served there if
 * it is in the copy and not absent.
 */
#include "room.h"

struct merging { struct mk_jid *room; struct copy copy; void *loaded; int err; };

static struct copied_client *served_there(const struct copy *c, const struct mk_jid *client)
{
	struct copied_client *x = copy_client(c, client);

	return x != NULL && !x->is_absent ? x : NULL;
}

/* To the clients that were served there, or to all others. */
static void send_to_side(struct room *r, const struct copy *c, struct mk_stanza *s, bool is_there)
{
	for (uint32_t k = 0; k < r->seats_n; k++)
		if ((served_there(c, r->seats[k]->jid) != NULL) == is_there)
			seat_send(r->seats[k], s);
}

/* ---- occupants ----------------------------------------------------------------------- */

static bool may_have_nick(const struct room *r, const struct copied_client *x)
{
	const struct occupant *o = room_occupant(r, mk_strz(x->nick));

	return o == NULL || mk_jid_bare_eq(o->seats->jid, x->jid);
}

static bool may_stay(const struct room *r, const struct copied_client *x)
{
	enum affil a = room_affil(r, x->jid);

	return a != AFFIL_OUTCAST && (a >= AFFIL_MEMBER || !r->conf.is_members_only) && may_have_nick(r, x);
}

static void send_away(const struct mk_jid *room, const struct copied_client *x)
{
	struct mk_jid *address = NULL;
	struct mk_stanza *st;

	if (x->is_absent || mk_jid_with_resource(room, mk_strz(x->nick), &address) < 0)
		return;
	st = presence_past(address, NULL, true);
	mk_send_to(st, x->jid);
	mk_stanza_unref(&st);
	mk_jid_unref(&address);
}

static void add_client(struct room *r, const struct copy *c, const struct copied_client *x)
{
	enum affil a = room_affil(r, x->jid);
	struct seat *s;

	if (!may_stay(r, x)) {
		watch_left(r, x->jid, x->nick, MK_LEAVE_LOST, NULL);
		send_away(r->jid, x);
		return;
	}
	s = copied_seat(r, x, a, a == x->affil ? (enum role)x->role : rules_first_role(a, room_mutes(r)));
	if (s == NULL)
		return;
	if (s->since < c->since)
		s->since = c->since;
	presence_tell_others(r, s->occupant);
}

/* The client has changed its nickname there. */
static void rename_client(struct room *r, const struct copy *c, struct seat *s, const char *nick)
{
	struct mk_jid *before = occupant_address(r, s->occupant), *after = NULL;

	if (mk_jid_with_resource(r->jid, mk_strz(nick), &after) == 0) {
		if (s->occupant->seats->next == NULL && presence_is_visible(r, s->occupant->role)) {
			struct mk_stanza *st = presence_past(before, nick, false);

			send_to_side(r, c, st, false);
			recent_add_nick(r, occupant_nick(s->occupant), 0);
			mk_stanza_unref(&st);
		}
		room_move(r, s, after);
	}
	mk_jid_unref(&before);
	mk_jid_unref(&after);
}

static struct nick_change change_there(const struct copy *c, const char *nick)
{
	for (const struct copied_message *m = c->nicks.oldest; m != NULL; m = m->next)
		if (mk_str_eqz(m->xml, nick))
			return (struct nick_change){ m->id, m->source };
	return (struct nick_change){ 0, 0 };
}

/* Both rooms have the client. The later change counts. */
static void update_client(struct room *r, const struct copy *c, struct seat *s, const struct copied_client *x)
{
	struct nick_change here = recent_nick(r, occupant_nick(s->occupant)), there = { 0, 0 };
	bool is_newer_there, is_updated = false;

	if (!mk_streq(s->occupant->nick, x->nick) || !mk_streq(s->presence, x->presence) ||
	    s->occupant->role != x->role)
		there = change_there(c, x->nick);
	/* Nodes of an earlier version send no changes. */
	is_newer_there = there.presence_id >= here.presence_id || (x->since == 0 && s->is_absent);
	absent_gone(r, s);
	if (is_newer_there && !mk_streq(s->occupant->nick, x->nick) && may_have_nick(r, x)) {
		rename_client(r, c, s, x->nick);
		is_updated = true;
	}
	if (is_newer_there && !mk_streq(s->presence, x->presence)) {
		mk_intern_release(&s->presence);
		s->presence = mk_intern(mk_strz(x->presence));
		is_updated = true;
	}
	if (there.id >= here.id && x->affil == s->occupant->affil && x->role != s->occupant->role &&
	    x->role >= ROLE_VISITOR && x->role <= ROLE_MODERATOR) {
		occupant_set(r, s->occupant, (enum affil)x->affil, (enum role)x->role, NULL);
	} else if (is_updated) {
		occupant_stale(s->occupant);
		occupant_tell(r, s->occupant, NULL);
	}
}

static void take_in(struct room *r, const struct copy *c, struct copied_client *x)
{
	struct seat *s = room_seat(r, x->jid);

	if (x->is_absent)
		return;
	x->is_back = s == NULL || s->is_absent;
	if (s != NULL)
		update_client(r, c, s, x);
	else
		add_client(r, c, x);
}

/* The clients there see x under a nickname that nobody has here. */
static void show_gone(struct room *r, const struct copy *c, const struct copied_client *x)
{
	const struct seat *s = room_seat(r, x->jid);
	struct mk_jid *address = NULL;
	struct mk_stanza *st;

	if (room_occupant(r, mk_strz(x->nick)) != NULL ||
	    mk_jid_with_resource(r->jid, mk_strz(x->nick), &address) < 0)
		return;
	st = presence_past(address, s != NULL ? s->occupant->nick : NULL, false);
	send_to_side(r, c, st, true);
	mk_stanza_unref(&st);
	mk_jid_unref(&address);
}

static bool is_known_there(const struct copy *c, const struct occupant *o)
{
	const struct copied_client *x = copy_client(c, o->seats->jid);

	return x != NULL && mk_streq(x->nick, o->nick) && mk_streq(x->presence, o->seats->presence) &&
	       x->role == o->role && x->affil == o->affil;
}

static void show_new(struct room *r, struct occupant *o, void *arg)
{
	const struct copy *c = arg;

	if (is_known_there(c, o))
		return;
	for (uint32_t k = 0; k < r->seats_n; k++) {
		const struct seat *to = r->seats[k];
		struct mk_stanza *s;

		if (served_there(c, to->jid) == NULL)
			continue;
		if (to->occupant == o) {
			presence_own(r, to, &(struct entry){ .id = NULL });
		} else if (presence_is_visible(r, o->role)) {
			s = presence_shown(r, o, room_shows_jids(r, to->occupant));
			seat_send(to, s);
			mk_stanza_unref(&s);
		}
	}
}

/* ---- messages ------------------------------------------------------------------------ */

static void mark_all(struct room *r, const struct copied_messages *l)
{
	for (const struct copied_message *m = l->oldest; m != NULL; m = m->next)
		recent_mark(r, m->id);
}

/* The clients that this room could not reach get what the other one does not have. */
static void send_own_messages(struct room *r, const struct copy *c)
{
	mark_all(r, &c->recent);
	mark_all(r, &c->kept);
	mark_all(r, &c->loose);
	for (uint32_t k = 0; k < r->seats_n; k++) {
		const struct copied_client *x = served_there(c, r->seats[k]->jid);

		if (x != NULL && x->is_back)
			recent_send_messages(r, r->seats[k]);
	}
	recent_unmark(r);
}

/* Adds the messages that this room lacks, and sends them to the clients that were not served there. */
static void take_messages(struct room *r, const struct copy *c, const struct copied_messages *l)
{
	for (const struct copied_message *m = l->oldest; m != NULL; m = m->next) {
		struct mk_stanza *s;

		if (m->id <= c->since || m->id <= r->cluster->recent.expired_id ||
		    recent_message(r, m->id) != NULL || history_find(r, m->id, m->source) != NULL ||
		    (s = copied_stanza(m)) == NULL)
			continue;
		if (message_is_history(s))
			history_add(r, s, m->time_ms, m->source);
		recent_add_message(r, s, m->time_ms);
		mk_stanza_unref(&s);
		s = history_late(r, recent_message(r, m->id));
		for (uint32_t k = 0; k < r->seats_n; k++)
			if (r->seats[k]->since < m->id && served_there(c, r->seats[k]->jid) == NULL)
				seat_send(r->seats[k], s);
	}
}

static void take_other_messages(struct room *r, const struct copy *c)
{
	bool *is_paced = mk_alloc(r->seats_n * sizeof *is_paced + 1);

	for (uint32_t k = 0; k < r->seats_n; k++) {
		struct seat *s = r->seats[k];
		bool has_gap = c->dropped_id > c->since && c->dropped_id > s->since;

		if (served_there(c, s->jid) != NULL)
			continue;
		if (s->is_absent) {
			s->has_gap |= has_gap;
			continue;
		}
		is_paced[k] = arrival_catch_up(r, s);
		if (has_gap)
			recent_send_gap(r, s);
	}
	take_messages(r, c, &c->recent);
	take_messages(r, c, &c->kept);
	for (uint32_t k = 0; k < r->seats_n; k++)
		if (is_paced[k])
			arrival_go(r->seats[k]);
	mk_free(is_paced);
}

/* ---- the whole room ------------------------------------------------------------------ */

static void merge(struct room *r, struct copy *c)
{
	MK_MAP_EACH(n, &c->clients)
		take_in(r, c, MK_CONTAINER(n, struct copied_client, item.node));
	MK_MAP_EACH(n, &c->clients)
		show_gone(r, c, MK_CONTAINER(n, struct copied_client, item.node));
	room_occupants_each(r, show_new, c);
	send_own_messages(r, c);
	take_other_messages(r, c);
	/* If the subject changed during the split, a client may have seen the wrong one last. */
	for (uint32_t k = 0; r->subject_ms > mk_uid_time(c->since) && k < r->seats_n; k++)
		if (r->subject != NULL)
			subject_send(r, r->seats[k]);
	/* The other room's affiliations may include an account that was removed on this side. */
	if (!r->is_stored && c->is_changed && c->since != 0)
		reload_after_split(r, c->since);
	replica_resend(r);
	deferred_flush(r);
	absent_verify(r);
}

/* Configuration, affiliations and subject. False if the room was destroyed: r is gone. */
static bool merge_head(struct room *r, struct merging *m)
{
	const char *head = !m->copy.is_changed ? NULL : r->is_stored ? m->copy.head
		: merged_head(r, &m->copy);

	if (m->err == 0)
		return reload_apply(r, m->loaded, head);
	reload_start(r);
	return r->is_stored || reload_apply(r, NULL, head);
}

/* Job. The other node may have changed the rows, which decide who may stay. */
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

	if (r == NULL) {
		/* It has ended or moved meanwhile. Its home opens it from the copy. */
		room_unload(m->loaded);
		failover_send_copy(i, m->room, &m->copy);
	} else if (merge_head(r, m)) {
		merge(r, &m->copy);
		room_check(r);
	} else {
		MK_MAP_EACH(n, &m->copy.clients)
			send_away(m->room, MK_CONTAINER(n, struct copied_client, item.node));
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
