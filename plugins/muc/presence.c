/*
 * muc/presence.c - coming, going, nicknames, and who is told (XEP-0045 7.1, 7.2,
 * 7.6, 7.7, 7.14)
 *
 * At the room's home. What goes to many is rendered at most twice: with real
 * addresses for those who may see them, and without. Everybody who has a nickname
 * gets their own apart, with status 110; the client whose presence it answers gets the id
 * of that as well. Of several clients under one nickname all others see the one that spoke
 * up last.
 */
#include "room.h"

#include <meerkat/address_state.h>
#include <meerkat/retention.h>
#include <meerkat/placement.h>

#include <stdlib.h>

/* ---- one presence -------------------------------------------------------------------- */

/* How one is to be built. */
struct shown {
	const struct occupant *occupant;
	const struct seat *seat;       /* whose payload and address             */
	const struct mk_elem *payload; /* instead of the seat's kept one        */
	const char *type, *id;
	const struct mk_stanza *answers;       /* what the seat's client sent, or NULL  */
	enum role role;
	const struct why *why;
	int codes[8];                  /* in front of why's; ended by 0         */
	int64_t version;               /* of the affiliations, to who asked     */
};

static int by_number(const void *a, const void *b)
{
	return *(const int *)a - *(const int *)b;
}

static int by_number_descending(const void *a, const void *b) { return by_number(b, a); }

static void add_codes(struct mk_elem *x, const int *a, const int *b, bool is_descending)
{
	int all[16];
	size_t n = 0;

	for (; *a != 0 && n < 8; a++)
		all[n++] = *a;
	for (; b != NULL && *b != 0 && n < 16; b++)
		all[n++] = *b;
	qsort(all, n, sizeof *all, is_descending ? by_number_descending : by_number);
	for (size_t k = 0; k < n; k++)
		if (k == 0 || all[k] != all[k - 1])
			mk_elem_setf(mk_elem_add(x, "status", NULL), "code", "%d", all[k]);
}

static void add_payload(struct mk_elem *root, struct mk_arena *a, const struct mk_jid *room,
	const struct mk_elem *from)
{
	for (const struct mk_elem *c = mk_elem_first(from); c != NULL; c = mk_elem_next(c))
		if (!is_forged(room, c))
			mk_elem_adopt(root, mk_elem_copy(a, c));
}

static void add_item(struct mk_elem *x, const struct shown *p, bool with_jid, bool with_actor)
{
	const struct why *w = p->why;
	struct mk_elem *item = mk_elem_add(x, "item", NULL), *actor;

	mk_elem_set(item, "affiliation", affil_name(p->occupant->affil));
	mk_elem_set(item, "role", role_name(p->role));
	if (with_jid)
		mk_elem_set(item, "jid", mk_jid_full(p->seat->jid));
	if (w == NULL)
		return;
	if (w->nick != NULL)
		mk_elem_set(item, "nick", w->nick);
	if (w->actor != NULL || (w->actor_jid != NULL && with_actor)) {
		actor = mk_elem_add(item, "actor", NULL);
		if (w->actor != NULL)
			mk_elem_set(actor, "nick", w->actor->nick);
		if (w->actor_jid != NULL && with_actor)
			mk_elem_setf(actor, "jid", "%.*s", (int)mk_jid_bare(w->actor_jid).n,
				mk_jid_bare(w->actor_jid).p);
	}
	if (w->reason != NULL)
		mk_elem_add_text(item, "reason", NULL, mk_strz(w->reason));
}

static struct mk_stanza *build(const struct room *r, const struct shown *p, bool with_jid)
{
	struct mk_jid *from = occupant_address(r, p->occupant);
	struct mk_stanza *s = mk_stanza_new(MK_PRESENCE, p->type, from, NULL);
	struct mk_elem *root = mk_stanza_root(s), *x, *kept;
	char id[33];

	mk_jid_unref(&from);
	if (p->id != NULL)
		mk_stanza_set_id(s, p->id);
	if (p->payload != NULL)
		add_payload(root, mk_stanza_arena(s), r->jid, p->payload);
	else if (p->type == NULL && p->seat->presence != NULL &&
	         mk_elem_read(mk_stanza_arena(s), mk_strz(p->seat->presence), &kept) == 0)
		for (struct mk_elem *c = mk_elem_first(kept), *next; c != NULL; c = next) {
			next = mk_elem_next(c);
			mk_elem_remove(kept, c);
			mk_elem_adopt(root, c);
		}
	else if (p->type != NULL && p->why != NULL && p->why->status != NULL)
		mk_elem_add_text(root, "status", NULL, mk_strz(p->why->status));
	x = mk_elem_add(root, "x", NS_MUC_USER);
	if (p->version != 0)
		mav_show(x, 0, p->version);
	else if (p->why != NULL && p->why->until != 0 && room_shows_versions(r))
		mav_show(x, p->why->since, p->why->until);
	add_item(x, p, with_jid, with_jid);
	if (p->why != NULL && p->why->destroy != NULL)
		mk_elem_adopt(x, mk_elem_copy(mk_stanza_arena(s), p->why->destroy));
	/* MongooseIM has the reason as the first code, and <x/> as the only child at a room's end. */
	add_codes(x, p->codes, p->why != NULL ? p->why->codes : NULL,
		p->type != NULL && mk_workaround(r->inst, &wa_presence));
	if (p->why != NULL && p->why->destroy != NULL && mk_workaround(r->inst, &wa_presence))
		return s;
	occupant_id_text(r, p->occupant, id);
	mk_elem_set(mk_elem_add(root, "occupant-id", NS_OCCUPANT), "id", id);
	if (p->type == NULL)
		hats_show(r->hats, p->seat->jid, root);
	return s;
}

/* ---- what is shown to many ----------------------------------------------------------- */

/* Who enters is shown everybody: that is built once for all who come while it is as it
 * is. It costs about 600 bytes each, so it goes when nobody has entered for a whole
 * cool_ms, and is not kept in rooms where few would see it twice. */
enum { COOL_MIN_MS = 2000, COOL_MAX_MS = 20 * 1000, COOL_MS_EACH = 50, MOST_SHOWN = 2000 };

void occupant_stale(struct occupant *o)
{
	if (o->shown == NULL)
		return;
	for (int k = 0; k < 2; k++)
		if (o->shown[k] != NULL)
			mk_stanza_unref(&o->shown[k]);
	mk_free(o->shown);
	o->shown = NULL;
}

/* The more occupants, the more it costs to build their presence again. */
static int64_t cool_ms(const struct room *r)
{
	int64_t ms = (int64_t)r->by_nick.count * COOL_MS_EACH;

	return ms < COOL_MIN_MS ? COOL_MIN_MS : ms < COOL_MAX_MS ? ms : COOL_MAX_MS;
}

static void cool_one(struct room *r, struct occupant *o, void *arg)
{
	(void)r;
	(void)arg;
	occupant_stale(o);
}

static void cool(struct mk_inst *i, void *data)
{
	struct room *r = data;

	r->cooling = r->is_shown_used ? mk_timer_start(i, cool_ms(r), cool, r) : NULL;
	if (!r->is_shown_used)
		room_occupants_each(r, cool_one, NULL);
	r->is_shown_used = false;
}

struct mk_stanza *presence_shown(struct room *r, struct occupant *o, bool with_jid)
{
	struct shown p = { .occupant = o, .seat = o->seats, .role = o->role };
	struct mk_stanza *s;

	r->is_shown_used = true;
	if (o->shown != NULL && o->shown[with_jid] != NULL)
		return mk_stanza_ref(o->shown[with_jid]);
	s = build(r, &p, with_jid);
	if (r->by_nick.count > MOST_SHOWN)
		return s;
	if (o->shown == NULL)
		o->shown = mk_alloc(2 * sizeof *o->shown);
	o->shown[with_jid] = mk_stanza_compact(s);
	mk_stanza_unref(&s);
	if (r->cooling == NULL)
		r->cooling = mk_timer_start(r->inst, cool_ms(r), cool, r);
	return mk_stanza_ref(o->shown[with_jid]);
}

bool presence_is_visible(const struct room *r, enum role role)
{
	return r->conf.broadcast & ROLE_BIT(role);
}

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
			                                                   : build(r, p, with_jid);
		seat_send(to, s[with_jid]);
	}
	for (int k = 0; k < 2; k++)
		if (s[k] != NULL)
			mk_stanza_unref(&s[k]);
	mk_metric_add(r->inst, PRESENCES, r->seats_n);
}

static void add_code(struct shown *p, int code)
{
	for (size_t k = 0; k + 1 < sizeof p->codes / sizeof *p->codes; k++)
		if (p->codes[k] == 0) {
			p->codes[k] = code;
			return;
		}
}

static struct mk_stanza *build_own(const struct room *r, struct shown p)
{
	add_code(&p, 110);
	return build(r, &p, room_shows_jids(r, p.occupant));
}

/* To the client that waits for it: with the id of its presence (7.2.2), and 210 if its
 * nickname is not quite what it asked for (7.6). */
static void answer(const struct room *r, struct shown p)
{
	struct mk_stanza *s;

	p.id = mk_stanza_id(p.answers);
	if (p.type == NULL && mk_stanza_is_renamed(p.answers))
		add_code(&p, 210);
	s = build_own(r, p);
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
			s = build_own(r, p);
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

/* from: the root of its presence, or what may be shown of it. */
static void keep_payload(struct room *r, struct seat *s, const struct mk_elem *from)
{
	struct mk_arena *a = mk_turn_arena();
	struct mk_elem *root = mk_elem_new(a, "presence", NULL);

	mk_intern_release(&s->presence);
	occupant_stale(s->occupant);
	replica_client(r, s->occupant);
	if (r->cluster != NULL && presence_is_visible(r, s->occupant->role))
		recent_add_nick(r, occupant_nick(s->occupant), mk_uid());
	add_payload(root, a, r->jid, from);
	if (mk_elem_first(root) != NULL)
		s->presence = mk_intern(mk_elem_write(a, root));
}

/* ---- entering ------------------------------------------------------------------------ */

/* What a person reads whose client shows no more than the error's text. */
static const char *why_not(uint16_t error)
{
	switch (error) {
	case MK_ERR_ITEM_NOT_FOUND: return "This room is not open yet.";
	case MK_ERR_FORBIDDEN: return "You are banned from this room.";
	case MK_ERR_REGISTRATION_REQUIRED: return "This room admits only its members and invited people.";
	case MK_ERR_NOT_AUTHORIZED: return "This room has a password, and yours is missing or "
		"wrong.";
	case MK_ERR_RESOURCE_CONSTRAINT: return "Too many wrong passwords. Try again in ten minutes.";
	case MK_ERR_SERVICE_UNAVAILABLE: return "This room is full.";
	case MK_ERR_CONFLICT: return "This nickname is taken.";
	case MK_ERR_NOT_ALLOWED: return "Visitors may not change their nickname here.";
	default: return NULL;
	}
}

/* Whether it is jid's user, with clients that jid may stand beside, or in the place of. */
static bool is_shared(const struct room *r, const struct occupant *o, const struct mk_jid *jid)
{
	return mk_jid_bare_eq(o->seats->jid, jid) && (r->conf.several_clients ||
	       (o->seats->is_absent && o->seats->next == NULL));
}

/* 0, or why jid may not have the nickname (7.2.8, 7.6). */
static uint16_t nick_error(const struct room *r, const struct mk_jid *jid, struct mk_str nick)
{
	const struct muc_conf *c = mk_inst_conf(r->inst);
	const struct occupant *o = room_occupant(r, nick);

	if (!nick_is_ok(c, nick))
		return MK_ERR_NOT_ACCEPTABLE;
	if (o != NULL && !is_shared(r, o, jid))
		return MK_ERR_CONFLICT;
	return room_nick_owner(r, nick, jid) != NULL ? MK_ERR_CONFLICT : 0;
}

/* 7.2.5 - 7.2.10; 0 or why not. */
static uint16_t entry_error(const struct room *r, const struct mk_jid *jid, struct mk_str nick,
	enum affil a, const struct mk_elem *x)
{
	const struct muc_conf *c = mk_inst_conf(r->inst);
	uint32_t most = r->conf.max_users != 0 ? (uint32_t)r->conf.max_users : (uint32_t)c->max_users;

	if (r->is_locked && a != AFFIL_OWNER)
		return MK_ERR_ITEM_NOT_FOUND;
	if (admission_error(r, jid) != 0)
		return admission_error(r, jid);
	if (r->conf.password != NULL && c->password_url == NULL) {
		const uint16_t error = password_error(r, jid,
			x != NULL ? mk_elem_child_text(x, "password", NULL) : MK_STR_NONE);

		if (error != 0)
			return error;
	}
	/* Those who administrate find room in a full one, up to a point (7.2.9). */
	if (most != 0 && r->seats_n >= most + (a >= AFFIL_ADMIN ? 10 : 0))
		return MK_ERR_SERVICE_UNAVAILABLE;
	return nick_error(r, jid, nick);
}

void presence_own(struct room *r, const struct seat *s, const struct entry *e)
{
	struct shown p = { .occupant = s->occupant, .seat = s, .role = s->occupant->role,
		.id = e->id, .version = e->tells_version ? r->affil_version : 0 };
	struct mk_stanza *st;

	/* MongooseIM shows a further client the nickname as it shows any occupant. */
	if (s->occupant->seats->next != NULL && mk_workaround(r->inst, &wa_presence)) {
		const struct seat *other = s->occupant->seats != s ? s->occupant->seats : s->next;

		st = build(r, &(struct shown){ .occupant = s->occupant, .seat = other, .role = p.role },
			room_shows_jids(r, s->occupant));
		mk_send_to(st, s->jid);
		mk_stanza_unref(&st);
	}
	if (room_shows_jids_to_all(r))
		add_code(&p, 100);
	if (r->is_known_archived)
		add_code(&p, 170);
	if (e->is_new_room)
		add_code(&p, 201);
	if (e->is_renamed)
		add_code(&p, 210);
	st = build_own(r, p);
	mk_send_to(st, s->jid);
	mk_stanza_unref(&st);
}

/* The seat is taken: everything that 7.1 lists, in that order. */
static void welcome(struct room *r, struct seat *s, const struct mk_ev_stanza *ev,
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
	arrival_go(s);
	if (others_know)
		return;
	if (presence_is_visible(r, s->occupant->role))
		tell_others(r, &p);
	for (const struct seat *own = s->occupant->seats; own != NULL; own = own->next)
		if (own != s)
			tell_self(r, p, own);
}

static const struct mk_elem *join_of(const struct mk_ev_stanza *ev)
{
	return mk_elem_child(mk_stanza_elem(ev->stanza), "x", NS_MUC);
}

static void enter(struct room *r, const struct mk_ev_stanza *ev, bool is_new_room)
{
	const struct mk_elem *x = join_of(ev);
	enum affil a = room_affil(r, ev->from);
	struct seat *s;

	archive_tell(r);               /* who enters is told by its own presence    */
	s = room_enter(r, ev->from, ev->to, a,
		rules_first_role(a, room_mutes(r)));

	if (r->cluster != NULL)
		s->since = mk_stanza_uid(ev->stanza);
	watch_entered(r, s);
	if (r->absence != NULL)
		absent_replaced(r, s);
	seat_may_send(r, s, MK_PRESENCE, mk_stanza_time(ev->stanza));
	keep_payload(r, s, mk_stanza_elem(ev->stanza));
	welcome(r, s, ev, x, is_new_room, false);
}

/* She has passed all checks. A member's first use of a password is stored, for her notices. */
static enum mk_verdict admit(struct room *r, struct mk_ev_stanza *ev)
{
	enter(r, ev, false);
	const struct affil_entry *e = r->conf.password != NULL ? room_affil_entry(r, ev->from) : NULL;

	if (e == NULL || e->password_id >= r->conf.password_id || !mk_jid_bare_eq(e->jid, ev->from))
		return MK_DONE;
	struct room_change *c = room_change_new(r);

	c->confirms_password = true;
	return room_change_ev(r, ev, c, NULL);
}

/* ---- a new room (10.1) --------------------------------------------------------------- */

bool may_create(struct mk_inst *i, const struct mk_jid *who)
{
	const struct muc_conf *c = mk_inst_conf(i);
	const char *type = mk_domain_type(who);
	const int create = c->create != CREATE_AUTO ? c->create
		: mk_workaround(i, &wa_open_rooms) ? CREATE_ANYBODY : CREATE_USERS;

	if (create == CREATE_NOBODY)
		return false;
	return create == CREATE_ANYBODY || is_service_admin(c, who) ||
	       (create == CREATE_USERS && mk_claim_is_here(who)) ||
	       (create == CREATE_HOST_TYPE && type != NULL && strcmp(type, mk_inst_type(i)) == 0);
}

/* A room that needs no configuring, and lasts. */
static void created(struct room *r, struct mk_ev_stanza *ev, struct room_change *c, int err)
{
	(void)c;
	if (r != NULL && err == 0)
		enter(r, ev, true);
	if (r != NULL)
		room_check(r);
}

static enum mk_verdict create_now(struct mk_inst *i, struct mk_ev_stanza *ev, bool is_temporary)
{
	const struct muc_conf *c = mk_inst_conf(i);
	struct mk_jid *owner;
	struct room_change *change;
	struct room *r;

	r = room_open(i, mk_entity_find(ev->to));
	r->is_unused = true;
	r->conf.is_persistent &= !is_temporary;
	archive_by_default(r, &r->conf);
	owner = mk_jid_to_bare(ev->from);
	mk_metric_add(i, CREATED, 1);
	/* Who comes by the old protocol can't configure it (10.1.1). */
	if (c->is_locked && join_of(ev) != NULL) {
		room_lock(r);
		listing_update(r);
		room_set_affil(r, owner, AFFIL_OWNER, NULL, NULL);
		enter(r, ev, true);
		mk_jid_unref(&owner);
		return MK_DONE;
	}
	change = room_change_new(r);
	room_change_affil(change, r, owner, AFFIL_OWNER, NULL, NULL);
	change->unlocks = change->is_announced = true;
	mk_jid_unref(&owner);
	return room_change_ev(r, ev, change, created);
}

struct address_check { int err; bool is_in_doubt, is_temporary; struct tombstone tombstone; };

/* Job. If the server stopped while a temporary room had this address, its archive is still there. */
static void check_address(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	const struct muc_conf *c = mk_inst_conf(i);
	struct address_check *k = data;
	struct mk_jid *room = mk_jid_to_bare(ev->to);

	/* A guest has a new name at each login, so her rooms would pile up without an owner or a limit. */
	k->is_temporary = c->is_persistent == CHOICE_AUTO && !mk_workaround(i, &wa_open_rooms) &&
		mk_address_state(st, ev->from) == MK_ADDRESS_IS_GUEST;
	k->err = tombstone_check(i, st, room, ev->from, &k->tombstone);
	if (k->err == 0) {
		k->err = mk_room_check_address(i, st, room);
		k->is_in_doubt = k->err == -MK_EPERM;
	}
	if (k->err == 0)
		k->err = archive_erase_leftover(i, st, room);
	if (k->err == 0)
		k->err = mk_region_place_room(st, room, ev->from);
	mk_jid_unref(&room);
}

static enum mk_verdict address_checked(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct address_check *k = data;
	struct room *r = room_peek(mk_entity_find(ev->to));
	const bool is_temporary = k->is_temporary;
	int err = k->err;

	if (k->is_in_doubt)
		room_refuse(i, ev->stanza, ev->to, MK_ERR_RESOURCE_CONSTRAINT, MK_ROOM_IN_DOUBT_TEXT);
	else if (err == -MK_EPERM)
		tombstone_refuse(i, ev, &k->tombstone);
	else if (err < 0)
		room_refuse(i, ev->stanza, ev->to, MK_ERR_INTERNAL_SERVER_ERROR, NULL);
	tombstone_clear(&k->tombstone);
	mk_free(k);
	if (err < 0)
		return MK_DONE;
	if (err > 0)                   /* the core routes it to the creator's region */
		return MK_NEXT;
	return r != NULL ? presence_handle(i, r, ev) : create_now(i, ev, is_temporary);
}

static enum mk_verdict create(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct address_check *k;

	if (!may_create(i, ev->from)) {
		room_refuse(i, ev->stanza, ev->to, MK_ERR_NOT_ALLOWED, "You may not create rooms "
			"here.");
		return MK_DONE;
	}
	if (!nick_is_ok(mk_inst_conf(i), mk_jid_resource(ev->to))) {
		room_refuse(i, ev->stanza, ev->to, MK_ERR_NOT_ACCEPTABLE, NULL);
		return MK_DONE;
	}
	k = mk_alloc(sizeof *k);
	k->err = -MK_ECLOSED;
	return mk_ev_job_then(ev, check_address, address_checked, k);
}

/* ---- nicknames (7.6) ----------------------------------------------------------------- */

static void change_nick(struct room *r, struct seat *s, struct mk_ev_stanza *ev)
{
	struct mk_str nick = mk_jid_resource(ev->to);
	struct occupant *o = s->occupant;
	bool is_alone = o->seats->next == NULL;
	struct why w = { .codes = { 303 }, .nick = nick.p };
	uint16_t error = o->role == ROLE_VISITOR && !r->conf.visitors_change_nick
		? MK_ERR_NOT_ALLOWED : nick_error(r, s->jid, nick);

	if (error != 0) {
		room_refuse(r->inst, ev->stanza, ev->to, error, why_not(error));
		return;
	}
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
	keep_payload(r, s, mk_stanza_elem(ev->stanza));
	if (join_of(ev) != NULL) {
		welcome(r, s, ev, join_of(ev), false, false);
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

static void update(struct room *r, struct seat *s, struct mk_ev_stanza *ev)
{
	const struct mk_elem *x = join_of(ev);
	const char *before = s->presence;
	bool is_same;

	s->presence = NULL;
	keep_payload(r, s, without_status(r, s, mk_stanza_elem(ev->stanza)));
	is_same = mk_streq(before, s->presence);
	mk_intern_release(&before);
	if (x != NULL) {               /* it lost track: everything anew (7.1.1) */
		welcome(r, s, ev, x, false, is_same);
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
	struct mk_stanza *s = build(r, &p, room_shows_jids(r, p.occupant));

	for (const struct seat *to = p.occupant->seats; to != NULL; to = to->next)
		if (to != p.seat)
			seat_send(to, s);
	mk_stanza_unref(&s);
}

/* answers: the presence by which it leaves, or NULL. */
static void leave(struct room *r, struct seat *s, const struct mk_stanza *answers,
	const struct why *w)
{
	struct occupant *o = s->occupant;
	struct shown p = { .occupant = o, .seat = s, .type = "unavailable", .role = ROLE_NONE,
		.payload = answers != NULL ? mk_stanza_elem(answers) : NULL, .answers = answers,
		.why = w };

	if (r->absence != NULL && answers != NULL)
		absent_leaving(r, s);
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

/* What says that an occupant can't be reached (11.5): its client went without a
 * word. Not jid-malformed: with that, a server that still uses stringprep (RFC 6122) refuses the nickname of
 * another occupant. */
static bool is_ghost(const struct mk_stanza *s)
{
	static const char *const conditions[] = { "gone", "item-not-found", "recipient-unavailable",
		"redirect", "remote-server-not-found", "remote-server-timeout", "service-unavailable" };
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(s), "error", NULL);

	for (size_t k = 0; e != NULL && k < sizeof conditions / sizeof *conditions; k++)
		if (mk_elem_child(e, conditions[k], NS_STANZAS) != NULL)
			return true;
	return false;
}

void presence_gone(struct room *r, struct seat *s)
{
	static const struct why gone = { .codes = { 333 } };

	leave(r, s, NULL, &gone);
}

void presence_ghost(struct room *r, const struct mk_stanza *s)
{
	struct seat *seat = room_seat(r, mk_stanza_from(s));
	/* MongooseIM removes an occupant for any error, unless that answers a private message. */
	bool is_fatal = is_ghost(s) ||
		(mk_workaround(r->inst, &wa_presence) &&
		 (mk_stanza_kind(s) == MK_PRESENCE || mk_jid_is_bare(mk_stanza_to(s))));

	if (seat != NULL && !seat->is_absent && is_fatal && !absent_bounced(r, seat))
		presence_gone(r, seat);
}

struct mk_stanza *presence_past(const struct mk_jid *address, bool is_own)
{
	static const int out[] = { 110, 333, 0 };
	struct mk_stanza *s = mk_stanza_new(MK_PRESENCE, "unavailable", address, NULL);
	struct mk_elem *x = mk_elem_add(mk_stanza_root(s), "x", NS_MUC_USER);
	struct mk_elem *item = mk_elem_add(x, "item", NULL);

	mk_elem_set(item, "affiliation", "none");
	mk_elem_set(item, "role", "none");
	if (is_own)
		add_codes(x, out, NULL, false);
	return s;
}

/* 7.2.16: it thinks that it is in the room. */
static void kick_stranger(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	static const int codes[] = { 110, 307, 333, 0 };
	struct mk_stanza *s = mk_stanza_new(MK_PRESENCE, "unavailable", ev->to, ev->from);
	struct mk_elem *x = mk_elem_add(mk_stanza_root(s), "x", NS_MUC_USER), *item;

	item = mk_elem_add(x, "item", NULL);
	mk_elem_set(item, "affiliation", "none");
	mk_elem_set(item, "role", "none");
	mk_elem_add_text(item, "reason", NULL, MK_STR(JOIN_FIRST_TEXT));
	add_codes(x, codes, NULL, false);
	if (mk_stanza_id(ev->stanza) != NULL)
		mk_stanza_set_id(s, mk_stanza_id(ev->stanza));
	mk_metric_add(i, REFUSED, 1);
	mk_send(&s);
}

static bool is_too_long(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	const struct muc_conf *c = mk_inst_conf(i);

	return c->max_presence != 0 && mk_elem_first(mk_stanza_elem(ev->stanza)) != NULL &&
	       mk_elem_write(mk_turn_arena(), mk_stanza_elem(ev->stanza)).n > (size_t)c->max_presence;
}

/* Whether a nickname is registered with the service, by somebody else. */
struct nick_check { bool is_taken, is_password_accepted; int err; };
static mk_ev_done_fn nick_checked;

/* Job. */
static void check_nick(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	struct nick_check *k = data;

	(void)i;
	k->err = nicks_check(st, ev->to, mk_jid_resource(ev->to), ev->from, &k->is_taken);
}

/* Who has reserved it in this very room has it here. */
static bool is_reserved_for(const struct room *r, const struct mk_jid *jid, struct mk_str nick)
{
	const struct affil_entry *a = r != NULL ? room_affil_entry(r, jid) : NULL;

	return a != NULL && a->nick != NULL && mk_str_eqz(nick, a->nick);
}

static password_accepted_fn password_accepted;

/* Whether `password_url` has yet to be asked. r NULL: for a new room. */
static bool awaits_password(const struct muc_conf *c, const struct room *r, const struct nick_check *known)
{
	return c->password_url != NULL && (r != NULL ? r->conf.password != NULL : c->is_protected) &&
	       (known == NULL || !known->is_password_accepted);
}

static enum mk_verdict check_password(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct mk_elem *x = join_of(ev);

	return password_ask(i, ev, x != NULL ? mk_elem_child_text(x, "password", NULL) : MK_STR_NONE,
		password_accepted);
}

/* known: what is known of the nickname; NULL: nobody has looked yet. */
static enum mk_verdict available(struct mk_inst *i, struct room *r, struct seat *s,
	struct mk_ev_stanza *ev, const struct nick_check *known)
{
	const struct muc_conf *c = mk_inst_conf(i);
	struct mk_str nick = mk_jid_resource(ev->to);
	bool is_new_nick = s == NULL || !mk_str_eq(occupant_nick(s->occupant), nick);
	uint16_t error;

	if (mk_jid_is_bare(ev->to)) {
		/* To the room itself: of no use but to ask in (7.2.1). */
		room_refuse(i, ev->stanza, ev->to, MK_ERR_JID_MALFORMED, NULL);
		return MK_DONE;
	}
	if (is_too_long(i, ev)) {
		room_refuse(i, ev->stanza, ev->to, MK_ERR_NOT_ACCEPTABLE, "The presence is too large.");
		return MK_DONE;
	}
	if (s == NULL && join_of(ev) == NULL && !c->old_join) {
		if (mk_workaround(i, &wa_errors) && r == NULL && !may_create(i, ev->from))
			return create(i, ev);          /* which refuses         */
		if (mk_workaround(i, &wa_errors) && r != NULL && !room_exists_for(r, ev->from))
			room_refuse(i, ev->stanza, ev->to, MK_ERR_ITEM_NOT_FOUND,
				why_not(MK_ERR_ITEM_NOT_FOUND));
		else
			kick_stranger(i, ev);
		return MK_DONE;
	}
	if (is_new_nick && nick.n > (size_t)c->max_nick) {
		room_refuse(i, ev->stanza, ev->to, MK_ERR_NOT_ACCEPTABLE, mk_arena_printf(mk_turn_arena(),
			"The nickname is too long: the limit is %lld bytes.", (long long)c->max_nick));
		return MK_DONE;
	}
	if (is_new_nick && known == NULL && !nicks_is_free(ev->to, nick) &&
	    !is_reserved_for(r, ev->from, nick)) {
		struct nick_check *k = mk_alloc(sizeof *k);
		k->err = -MK_ECLOSED;
		return mk_ev_job_then(ev, check_nick, nick_checked, k);
	}
	if (r == NULL && (known == NULL || !known->is_taken))
		return awaits_password(c, r, known) && may_create(i, ev->from) ? check_password(i, ev)
			: create(i, ev);
	if (s != NULL && (!is_new_nick || known == NULL || !known->is_taken)) {
		if (!seat_may_send(r, s, MK_PRESENCE, mk_stanza_time(ev->stanza)))
			room_refuse(i, ev->stanza, ev->to, MK_ERR_POLICY_VIOLATION,
				"You send too many stanzas. Please wait a moment.");
		else if (!is_new_nick)
			update(r, s, ev);
		else
			change_nick(r, s, ev);
		return MK_DONE;
	}
	error = r == NULL || s != NULL ? 0
		: entry_error(r, ev->from, nick, room_affil(r, ev->from), join_of(ev));
	if (error == 0 && known != NULL && known->is_taken)
		error = MK_ERR_CONFLICT;
	if (error != 0)
		room_refuse(i, ev->stanza, ev->to, error, why_not(error));
	else if (awaits_password(c, r, known))
		return check_password(i, ev);
	else
		return admit(r, ev);
	return MK_DONE;
}

static enum mk_verdict password_accepted(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct nick_check known = { .is_password_accepted = true };
	struct room *r = room_peek(mk_entity_find(ev->to));

	return available(i, r, r != NULL ? room_seat(r, ev->from) : NULL, ev, &known);
}

static enum mk_verdict nick_checked(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct nick_check known = *(struct nick_check *)data;
	struct room *r = room_peek(mk_entity_find(ev->to));

	mk_free(data);
	if (known.err == 0)
		return available(i, r, r != NULL ? room_seat(r, ev->from) : NULL, ev, &known);
	mk_metric_add(i, FAILED, 1);
	room_refuse(i, ev->stanza, ev->to, MK_ERR_INTERNAL_SERVER_ERROR, NULL);
	return MK_DONE;
}

enum mk_verdict presence_handle(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev)
{
	struct seat *s = r != NULL ? room_seat(r, ev->from) : NULL;

	switch (mk_stanza_type(ev->stanza)) {
	case MK_TYPE_NONE:
		return available(i, r, s, ev, NULL);
	case MK_TYPE_UNAVAILABLE:
		if (s != NULL)
			leave(r, s, ev->stanza, NULL);
		return MK_DONE;
	case MK_TYPE_ERROR:
		if (r != NULL)
			presence_ghost(r, ev->stanza);
		return MK_DONE;
	case MK_TYPE_PROBE:
		/* To who is in, of who is in (17.3); to others nothing. */
		if (s != NULL && !mk_jid_is_bare(ev->to)) {
			struct occupant *o = room_occupant(r, mk_jid_resource(ev->to));
			if (o != NULL && presence_is_visible(r, o->role)) {
				struct mk_stanza *st = presence_shown(r, o, room_shows_jids(r, s->occupant));
				mk_send_to(st, s->jid);
				mk_stanza_unref(&st);
			}
		}
		return MK_DONE;
	default:
		return MK_DROP;        /* nobody subscribes to a room               */
	}
}
