/*
 * muc/join.c - takes a client's presence: who may enter, create a room or change her nickname
 * (XEP-0045 7.2, 7.6, 10.1)
 *
 * At the room's home. presence.c tells the occupants.
 */
#include "requests.h"
#include "show.h"

#include <meerkat/address_state.h>
#include <meerkat/placement.h>
#include <meerkat/retention.h>

/* What a person reads whose client shows no more than the error's text. */
static const char *why_not(uint16_t error)
{
	switch (error) {
	case MK_ERR_ITEM_NOT_FOUND:
		return "This room is not open yet.";
	case MK_ERR_FORBIDDEN:
		return "You are banned from this room.";
	case MK_ERR_REGISTRATION_REQUIRED:
		return "This room admits only its members and invited people.";
	case MK_ERR_NOT_AUTHORIZED:
		return "This room has a password, and yours is missing or "
		       "wrong.";
	case MK_ERR_RESOURCE_CONSTRAINT:
		return "Too many wrong passwords. Try again in ten minutes.";
	case MK_ERR_SERVICE_UNAVAILABLE:
		return "This room is full.";
	case MK_ERR_CONFLICT:
		return "This nickname is taken.";
	case MK_ERR_NOT_ALLOWED:
		return "Visitors may not change their nickname here.";
	default:
		return NULL;
	}
}

/* Whether it is jid's user, with clients that jid may stand beside, or in the place of. */
static bool is_shared(const struct room *r, const struct occupant *o, const struct mk_jid *jid)
{
	return mk_jid_bare_eq(o->seats->jid, jid) &&
		(r->conf.several_clients || (o->seats->is_absent && o->seats->next == NULL));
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
static uint16_t entry_error(const struct room *r, const struct mk_jid *jid, struct mk_str nick, enum affil a,
	const struct mk_elem *x)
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

static void enter(struct room *r, const struct mk_ev_stanza *ev, bool is_new_room)
{
	const struct mk_elem *x = join_of(ev);
	enum affil a = room_affil(r, ev->from);
	struct seat *s;

	archive_tell(r); /* who enters is told by its own presence    */
	s = room_enter(r, ev->from, ev->to, a, rules_first_role(a, room_mutes(r)));

	if (r->cluster != NULL)
		s->since = mk_stanza_uid(ev->stanza);
	watch_entered(r, s);
	if (r->absence != NULL)
		absent_replaced(r, s);
	seat_may_send(r, s, MK_PRESENCE, mk_stanza_time(ev->stanza));
	presence_keep(r, s, mk_stanza_elem(ev->stanza));
	presence_welcome(r, s, ev, x, is_new_room, false);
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

static void change_nick(struct room *r, struct seat *s, struct mk_ev_stanza *ev)
{
	uint16_t error = s->occupant->role == ROLE_VISITOR && !r->conf.visitors_change_nick
		? MK_ERR_NOT_ALLOWED
		: nick_error(r, s->jid, mk_jid_resource(ev->to));

	if (error != 0) {
		room_refuse_ev(r->inst, ev, error, why_not(error));
		return;
	}
	presence_rename(r, s, ev);
}

/* ---- a new room (10.1) --------------------------------------------------------------- */

/* Appends an address as the path of an XMPP URI (RFC 5122 2.2). */
static void add_uri(struct mk_elem *e, const char *jid)
{
	mk_elem_text_add(e, MK_STR("xmpp:"));
	while (*jid != '\0') {
		size_t n = strcspn(jid, " \"#%<>?\\^`{|}");

		mk_elem_text_add(e, (struct mk_str){ jid, n });
		jid += n;
		if (*jid != '\0')
			mk_elem_text_add(e, mk_strz(mk_arena_printf(mk_turn_arena(), "%%%02X", *jid++)));
	}
	mk_elem_text_add(e, MK_STR("?join"));
}

/* Answers a presence with <gone/>. */
static void tombstone_refuse(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct tombstone *t)
{
	struct mk_stanza *s = room_refusal(i, ev->stanza, ev->to, MK_ERR_GONE,
		t->reason != NULL ? t->reason : TOMBSTONE_TEXT);

	if (s == NULL)
		return;
	if (t->venue != NULL) /* RFC 6120 8.3.3.5                      */
		add_uri(mk_elem_child(mk_elem_child(mk_stanza_root(s), "error", NULL), "gone", NS_STANZAS),
			t->venue);
	mk_send_refusal(&s, ev->stanza);
}

/* A room that needs no configuring, and lasts. */
static void created(struct room *r, struct mk_ev_stanza *ev, struct room_change *, int err)
{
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
	affils_init(r, owner);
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

struct address_check {
	int err;
	bool is_in_doubt, is_temporary;
	struct tombstone tombstone;
};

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
		room_refuse_ev(i, ev, MK_ERR_RESOURCE_CONSTRAINT, MK_ROOM_IN_DOUBT_TEXT);
	else if (err == -MK_EPERM)
		tombstone_refuse(i, ev, &k->tombstone);
	else if (err < 0)
		room_refuse_ev(i, ev, MK_ERR_INTERNAL_SERVER_ERROR, NULL);
	tombstone_clear(&k->tombstone);
	mk_free(k);
	if (err < 0)
		return MK_DONE;
	if (err > 0) /* the core routes it to the creator's region */
		return MK_NEXT;
	return r != NULL ? presence_handle(i, r, ev) : create_now(i, ev, is_temporary);
}

static enum mk_verdict create(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct address_check *k;

	if (!may_create(i, ev->from))
		return room_refuse_ev(i, ev, MK_ERR_NOT_ALLOWED, "You may not create rooms here.");
	if (!nick_is_ok(mk_inst_conf(i), mk_jid_resource(ev->to)))
		return room_refuse_ev(i, ev, MK_ERR_NOT_ACCEPTABLE, NULL);
	k = mk_alloc(sizeof *k);
	k->err = -MK_ECLOSED;
	return mk_ev_job_then(ev, check_address, address_checked, k);
}

/* ---- whatever comes --------------------------------------------------------------------- */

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
	presence_add_codes(x, codes, NULL, false);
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
struct nick_check {
	bool is_taken, is_password_accepted;
	int err;
};
static mk_ev_done_fn nick_checked;

/* Job. */
static void check_nick(struct mk_inst *, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	struct nick_check *k = data;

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
static enum mk_verdict available(struct mk_inst *i, struct room *r, struct seat *s, struct mk_ev_stanza *ev,
	const struct nick_check *known)
{
	const struct muc_conf *c = mk_inst_conf(i);
	struct mk_str nick = mk_jid_resource(ev->to);
	bool is_new_nick = s == NULL || !mk_str_eq(occupant_nick(s->occupant), nick);
	uint16_t error;

	if (mk_jid_is_bare(ev->to)) {
		/* To the room itself: of no use but to ask in (7.2.1). */
		return room_refuse_ev(i, ev, MK_ERR_JID_MALFORMED, NULL);
	}
	if (is_too_long(i, ev))
		return room_refuse_ev(i, ev, MK_ERR_NOT_ACCEPTABLE, "The presence is too large.");
	if (s == NULL && join_of(ev) == NULL && !c->old_join) {
		if (mk_workaround(i, &wa_errors) && r == NULL && !may_create(i, ev->from))
			return create(i, ev); /* which refuses         */
		if (mk_workaround(i, &wa_errors) && r != NULL && !room_exists_for(r, ev->from))
			room_refuse_ev(i, ev, MK_ERR_ITEM_NOT_FOUND, why_not(MK_ERR_ITEM_NOT_FOUND));
		else
			kick_stranger(i, ev);
		return MK_DONE;
	}
	if (is_new_nick && nick.n > (size_t)c->max_nick)
		return room_refuse_ev(i, ev, MK_ERR_NOT_ACCEPTABLE,
			mk_arena_printf(mk_turn_arena(), "The nickname is too long: the limit is %lld bytes.",
				(long long)c->max_nick));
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
			room_refuse_ev(i, ev, MK_ERR_POLICY_VIOLATION,
				"You send too many stanzas. Please wait a moment.");
		else if (!is_new_nick)
			presence_update(r, s, ev);
		else
			change_nick(r, s, ev);
		return MK_DONE;
	}
	error = r == NULL || s != NULL ? 0
				       : entry_error(r, ev->from, nick, room_affil(r, ev->from), join_of(ev));
	if (error == 0 && known != NULL && known->is_taken)
		error = MK_ERR_CONFLICT;
	if (error != 0)
		room_refuse_ev(i, ev, error, why_not(error));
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
	return room_refuse_ev(i, ev, MK_ERR_INTERNAL_SERVER_ERROR, NULL);
}

enum mk_verdict presence_handle(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev)
{
	struct seat *s = r != NULL ? room_seat(r, ev->from) : NULL;

	switch (mk_stanza_type(ev->stanza)) {
	case MK_TYPE_NONE:
		return available(i, r, s, ev, NULL);
	case MK_TYPE_UNAVAILABLE:
		if (s != NULL && r->absence != NULL)
			absent_leaving(r, s);
		if (s != NULL)
			presence_leave(r, s, ev->stanza, NULL);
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
		return MK_DROP; /* nobody subscribes to a room               */
	}
}
