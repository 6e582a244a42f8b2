/*
 * muc/presence.c - tells the occupants who comes, goes or changes (XEP-0045 7.1, 7.6, 7.7, 7.14)
 *
 * At the room's home. What goes to many is rendered at most twice: with real
 * addresses for those who may see them, and without. Everybody who has a nickname
 * gets their own apart, with status 110; the client whose presence it answers gets the id
 * of that as well. Of several clients under one nickname all others see the one that spoke
 * up last.
 */
#include "show.h"

/* As presence_shown makes it. */
static bool is_plain(const struct shown *p)
{
	return p->why == NULL && p->type == NULL && p->id == NULL && p->payload == NULL &&
	       p->codes[0] == 0 && p->seat == p->occupant->seats && p->role == p->occupant->role;
}

/* To everybody but p's occupant. */
static void tell_others(struct room *r, const struct shown *p)
{
	struct mk_stanza *s[2] = { NULL, NULL };
	struct occupant *o = (struct occupant *)p->occupant;
	/* Only the form that most newcomers get is worth keeping. */
	bool is_public = room_shows_jids_to_all(r);

	if (r->cluster != NULL)
		recent_add_nick(r, occupant_nick(o), mk_uid());
	for (uint32_t k = 0; k < r->seats_n; k++) {
		const struct seat *to = r->seats[k];
		int with_jid;
		if (to->occupant == o || (r->arriving != 0 && !arrival_knows(to, o)))
			continue;
		with_jid = room_shows_jids(r, to->occupant);
		if (s[with_jid] == NULL)
			s[with_jid] = is_plain(p) && with_jid == is_public ? presence_shown(r, o, with_jid)
			                                                   : presence_build(r, p, with_jid);
		seat_send(to, s[with_jid]);
	}
	for (int k = 0; k < 2; k++)
		if (s[k] != NULL)
			mk_stanza_unref(&s[k]);
	mk_metric_add(r->inst, PRESENCES, r->seats_n);
}

/* To the client that waits for it: with the id of its presence (7.2.2), and 210 if its
 * nickname is not quite what it asked for (7.6). */
static void answer(const struct room *r, struct shown p)
{
	struct mk_stanza *s;

	p.id = mk_stanza_id(p.answers);
	if (p.type == NULL && mk_stanza_is_renamed(p.answers))
		shown_add_code(&p, 210);
	s = presence_build_own(r, p);
	seat_send(p.seat, s);
	mk_stanza_unref(&s);
}

/* To p's own clients (only: to one). */
static void tell_self(struct room *r, struct shown p, const struct seat *only)
{
	const struct seat *to = only != NULL ? only : p.occupant->seats;
	struct mk_stanza *s = NULL;

	for (; to != NULL; to = only != NULL ? NULL : to->next) {
		if (p.answers != NULL && to == p.seat) {
			answer(r, p);
			continue;
		}
		if (s == NULL)
			s = presence_build_own(r, p);
		seat_send(to, s);
	}
	if (s != NULL)
		mk_stanza_unref(&s);
}

void occupant_tell(struct room *r, struct occupant *o, const struct why *w)
{
	struct shown p = { .occupant = o, .seat = o->seats, .role = o->role, .why = w };

	if (presence_is_visible(r, o->role))
		tell_others(r, &p);
	tell_self(r, p, NULL);
}

void presence_tell_others(struct room *r, struct occupant *o)
{
	if (presence_is_visible(r, o->role))
		tell_others(r, &(struct shown){ .occupant = o, .seat = o->seats, .role = o->role });
}

/* p's occupant is not to be seen any longer, or not under this name; its role is shown as
 * none, or as what it was (a new nickname). only: see tell_self. */
static void tell_gone(struct room *r, struct shown p, const struct seat *only)
{
	p.type = "unavailable";
	if (presence_is_visible(r, p.occupant->role))
		tell_others(r, &p);
	tell_self(r, p, only);
}

static void watch_all_left(const struct room *r, const struct occupant *o, enum mk_leave_reason reason,
	const struct mk_jid *actor)
{
	for (const struct seat *s = o->seats; s != NULL; s = s->next)
		watch_left(r, s->jid, o->nick, reason, actor);
}

void room_remove(struct room *r, struct occupant *o, const struct why *w)
{
	watch_all_left(r, o, w->codes[0] == 301 ? MK_LEAVE_BANNED : w->codes[0] == 307 ? MK_LEAVE_KICKED
		: MK_LEAVE_MEMBERSHIP, w->actor_jid);
	tell_gone(r, (struct shown){ .occupant = o, .seat = o->seats, .role = ROLE_NONE, .why = w },
		NULL);
	for (struct seat *s = o->seats, *next; s != NULL; s = next) {
		next = s->next;
		room_leave(r, s);              /* with the last one, o goes             */
	}
}

static void stop_one(struct room *r, struct occupant *o, void *arg)
{
	static const struct why stop = { .codes = { 332 } };
	struct shown p = { .occupant = o, .seat = o->seats, .type = "unavailable",
		.role = ROLE_NONE, .why = &stop };

	(void)arg;
	watch_all_left(r, o, MK_LEAVE_SHUTDOWN, NULL);
	tell_self(r, p, NULL);
}

struct destroying { struct why why; const struct mk_stanza *answers; };

static void destroy_one(struct room *r, struct occupant *o, void *arg)
{
	const struct destroying *d = arg;
	struct shown p = { .occupant = o, .seat = o->seats, .type = "unavailable",
		.role = ROLE_NONE, .why = &d->why, .answers = d->answers };

	/* With answers, the room ends because its creator leaves before configuring it. */
	watch_all_left(r, o, d->answers != NULL ? MK_LEAVE_SELF : MK_LEAVE_DESTROYED, NULL);
	o->affil = AFFIL_NONE;
	tell_self(r, p, NULL);
	for (struct seat *s = o->seats, *next; s != NULL; s = next) {
		next = s->next;
		room_leave(r, s);
	}
}

void room_tell_stop(struct room *r)
{
	if (!r->has_told_stop)
		room_occupants_each(r, stop_one, NULL);
	r->has_told_stop = true;
}

static void destroy(struct room *r, const char *alternative, const char *password,
	const char *reason, const struct mk_stanza *answers)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *e = mk_elem_new(a, "destroy", NS_MUC_USER);
	struct destroying d = { { .destroy = e }, answers };

	if (alternative != NULL)
		mk_elem_set(e, "jid", alternative);
	if (password != NULL)
		mk_elem_add_text(e, "password", NULL, mk_strz(password));
	if (reason != NULL)
		mk_elem_add_text(e, "reason", NULL, mk_strz(reason));
	/* To each only that he himself is out: who else is can be told (10.9). */
	room_occupants_each(r, destroy_one, &d);
	mk_arena_free(&a);
	archive_drop(r);
	room_close(r);
}

void room_destroy(struct room *r, const char *alternative, const char *password,
	const char *reason)
{
	destroy(r, alternative, password, reason, NULL);
}

/* To all but o, that it is not to be seen any longer. */
static void hide(struct room *r, struct occupant *o)
{
	static const struct why none = { .codes = { 0 } };
	struct shown p = { .occupant = o, .seat = o->seats, .role = ROLE_NONE,
		.type = "unavailable", .why = &none };

	tell_others(r, &p);
}

void occupant_set(struct room *r, struct occupant *o, enum affil a, enum role role,
	const struct why *w)
{
	if (o->affil == a && o->role == role)
		return;
	o->affil = (uint8_t)a;
	/* While it stands where those who arrive may have seen it. */
	if (presence_is_visible(r, o->role) && !presence_is_visible(r, role))
		hide(r, o);
	occupant_set_role(r, o, role);
	occupant_stale(o);
	occupant_tell(r, o, w);
}

/* More than this at once would hold up the room; who asks anew (7.2.1) gets it then. */
enum { MOST_ANEW = 200000 };

void room_show_anew(struct room *r, uint8_t broadcast, bool whois_changed)
{
	uint64_t n = 0;

	for (enum role role = ROLE_VISITOR; role <= ROLE_MODERATOR; role++)
		if (whois_changed || presence_is_visible(r, role) != ((broadcast & ROLE_BIT(role)) != 0))
			n += r->of_role[role].n;
	if (n * r->seats_n > MOST_ANEW)
		return;
	for (enum role role = ROLE_VISITOR; role <= ROLE_MODERATOR; role++) {
		bool was_visible = broadcast & ROLE_BIT(role);
		for (uint32_t k = 0; k < r->of_role[role].n; k++) {
			struct occupant *o = r->of_role[role].v[k];
			struct shown p = { .occupant = o, .seat = o->seats, .role = role };
			if (presence_is_visible(r, role) && (!was_visible || whois_changed))
				tell_others(r, &p);
			else if (!presence_is_visible(r, role) && was_visible)
				hide(r, o);
			if (whois_changed)
				tell_self(r, p, NULL);
		}
	}
}

/* ---- keeping what a client told ------------------------------------------------------ */

void presence_keep(struct room *r, struct seat *s, const struct mk_elem *from)
{
	struct mk_arena *a = mk_turn_arena();
	struct mk_elem *root = mk_elem_new(a, "presence", NULL);

	mk_intern_release(&s->presence);
	occupant_stale(s->occupant);
	replica_client(r, s->occupant);
	if (r->cluster != NULL && presence_is_visible(r, s->occupant->role))
		recent_add_nick(r, occupant_nick(s->occupant), mk_uid());
	presence_add_payload(root, a, r->jid, from);
	if (mk_elem_first(root) != NULL)
		s->presence = mk_intern(mk_elem_write(a, root));
}

/* ---- entering ------------------------------------------------------------------------ */

void presence_welcome(struct room *r, struct seat *s, const struct mk_ev_stanza *ev,
	const struct mk_elem *x, bool is_new_room, bool others_know)
{
	struct shown p = { .occupant = s->occupant, .seat = s, .role = s->occupant->role };
	struct entry e = { .id = mk_stanza_id(ev->stanza), .is_new_room = is_new_room,
		.is_renamed = mk_stanza_is_renamed(ev->stanza) };

	e.tells_version = affils_answer(r, s, e.id, x);
	if (arrival_begin(r, s, &e)) {
		history_send(r, s, x);
		subject_send(r, s);
	}
	avatar_announce(r, s);
	arrival_go(s);
	if (others_know)
		return;
	if (presence_is_visible(r, s->occupant->role))
		tell_others(r, &p);
	for (const struct seat *own = s->occupant->seats; own != NULL; own = own->next)
		if (own != s)
			tell_self(r, p, own);
}

/* ---- nicknames (7.6) ----------------------------------------------------------------- */

void presence_rename(struct room *r, struct seat *s, struct mk_ev_stanza *ev)
{
	struct mk_str nick = mk_jid_resource(ev->to);
	struct occupant *o = s->occupant;
	bool is_alone = o->seats->next == NULL;
	struct why w = { .codes = { 303 }, .nick = nick.p };
	struct shown old = { .occupant = o, .seat = s, .type = "unavailable", .role = o->role,
		.why = &w };
	if (is_alone)
		tell_gone(r, old, s);
	else
		tell_self(r, old, s);
	if (is_alone && room_occupant(r, nick) == NULL) {
		room_rename(r, o, ev->to);
	} else {
		room_move(r, s, ev->to);
		/* The others see of the old nickname who is left of it. */
		if (!is_alone)
			occupant_tell(r, o, NULL);
	}
	presence_keep(r, s, mk_stanza_elem(ev->stanza));
	if (join_of(ev) != NULL) {
		presence_welcome(r, s, ev, join_of(ev), false, false);
		return;
	}
	struct shown p = { .occupant = s->occupant, .seat = s, .role = s->occupant->role };
	if (presence_is_visible(r, s->occupant->role))
		tell_others(r, &p);
	p.answers = ev->stanza;
	tell_self(r, p, NULL);
}

/* ---- presence of who is in ----------------------------------------------------------- */

/* Without what visitors may not tell. */
static const struct mk_elem *without_status(const struct room *r, const struct seat *s,
	const struct mk_elem *root)
{
	struct mk_elem *copy, *c;

	if (s->occupant->role != ROLE_VISITOR || r->conf.visitors_send_status ||
	    mk_elem_child(root, "status", NULL) == NULL)
		return root;
	copy = mk_elem_copy(mk_turn_arena(), root);
	while ((c = mk_elem_child(copy, "status", NULL)) != NULL)
		mk_elem_remove(copy, c);
	return copy;
}

/* The client that told it comes to be the one that is seen. */
static void to_front(struct seat *s)
{
	struct seat **p = &s->occupant->seats;

	while (*p != s)
		p = &(*p)->next;
	*p = s->next;
	s->next = s->occupant->seats;
	s->occupant->seats = s;
	occupant_stale(s->occupant);
}

void presence_update(struct room *r, struct seat *s, struct mk_ev_stanza *ev)
{
	const struct mk_elem *x = join_of(ev);
	const char *before = s->presence;
	bool is_same;

	s->presence = NULL;
	presence_keep(r, s, without_status(r, s, mk_stanza_elem(ev->stanza)));
	is_same = mk_streq(before, s->presence);
	mk_intern_release(&before);
	if (x != NULL) {               /* it lost track: everything anew (7.1.1) */
		presence_welcome(r, s, ev, x, false, is_same);
		return;
	}
	to_front(s);
	struct shown p = { .occupant = s->occupant, .seat = s, .role = s->occupant->role };
	if (presence_is_visible(r, s->occupant->role))
		tell_others(r, &p);
	p.answers = ev->stanza;
	tell_self(r, p, NULL);
}

/* ---- leaving (7.14) ------------------------------------------------------------------ */

/* MongooseIM tells a user's other clients that one has left. Without 110, because they stay. */
static void tell_other_clients(struct room *r, struct shown p)
{
	struct mk_stanza *s = presence_build(r, &p, room_shows_jids(r, p.occupant));

	for (const struct seat *to = p.occupant->seats; to != NULL; to = to->next)
		if (to != p.seat)
			seat_send(to, s);
	mk_stanza_unref(&s);
}

void presence_leave(struct room *r, struct seat *s, const struct mk_stanza *answers,
	const struct why *w)
{
	struct occupant *o = s->occupant;
	struct shown p = { .occupant = o, .seat = s, .type = "unavailable", .role = ROLE_NONE,
		.payload = answers != NULL ? mk_stanza_elem(answers) : NULL, .answers = answers,
		.why = w };

	if (r->is_locked && r->seats_n == 1) {
		destroy(r, NULL, NULL, NULL, answers);         /* 10.1.3        */
		return;
	}
	watch_left(r, s->jid, o->nick, answers != NULL ? MK_LEAVE_SELF : MK_LEAVE_LOST, NULL);
	if (o->seats->next == NULL) {
		tell_gone(r, p, s);
		room_leave(r, s);
	} else {
		bool was_seen = o->seats == s;
		tell_self(r, p, s);
		if (!was_seen && mk_workaround(r->inst, &wa_presence))
			tell_other_clients(r, p);
		room_leave(r, s);
		if (was_seen)
			occupant_tell(r, o, NULL);
	}
	room_check(r);
}

void presence_gone(struct room *r, struct seat *s)
{
	static const struct why gone = { .codes = { 333 } };

	presence_leave(r, s, NULL, &gone);
}
