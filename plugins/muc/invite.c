/*
 * muc/invite.c - invitations through the room, and their declines (XEP-0045 7.8.2)
 *
 * What the room sends is made anew from what it was asked for: who invites is the
 * room's to say. Of a direct invitation (XEP-0249) the room gets only a note (direct.c).
 */
#include "requests.h"

#include <meerkat/svc/room-invitations.h>

/* Invitations in one message. */
#define INVITES_MAX 20
/* Invited outsiders of one room. Any occupant can add them, and must leave space for members and bans. */
#define OUTSIDERS_MAX 1000

/* Whether by may invite here; in a members-only room that makes members (9.5). */
static uint16_t may_invite(const struct room *r, struct standing by)
{
	if (by.role == ROLE_NONE && by.affil < AFFIL_ADMIN)
		return MK_ERR_FORBIDDEN;
	if (!r->conf.is_members_only || by.affil >= AFFIL_ADMIN)
		return 0;
	return r->conf.members_invite ? 0 : MK_ERR_FORBIDDEN;
}

/* For a room that is not members-only. guest has no affiliation. 0, or the stanza error. */
static uint16_t admit_guest(const struct room *r, struct room_change *c, const struct mk_jid *guest,
	const char **text_out)
{
	const struct muc_conf *m = mk_inst_conf(r->inst);
	const struct affil_entry *e = room_affil_entry(r, guest);
	int64_t n = 0;

	if (!needs_invitation(r, guest))
		return 0;
	for (const struct affil_change *f = c->affils; f != NULL; f = f->next, n++)
		if (mk_jid_bare_eq(f->jid, guest))
			return 0;
	EACH_AFFIL(each, r)
		n += is_invitation((enum affil)each->affil, each->reason);
	if (n >= OUTSIDERS_MAX || n >= m->max_affiliations / 2) {
		*text_out = "the room has reached its limit of invited users from other domains";
		return MK_ERR_RESOURCE_CONSTRAINT;
	}
	const uint16_t error = affil_change_ok(r, c, guest, AFFIL_MEMBER, text_out);

	if (error == 0)
		room_change_affil(c, r, guest, AFFIL_NONE,
			e != NULL && mk_jid_bare_eq(e->jid, guest) ? e->nick : NULL, INVITED);
	return error;
}

static uint16_t check(const struct room *r, const struct mk_elem *x, struct room_change *c,
	const char **text_out)
{
	const struct muc_conf *m = mk_inst_conf(r->inst);
	uint16_t error = 0;
	unsigned n = 0;

	for (const struct mk_elem *e = mk_elem_first(x); e != NULL && error == 0;
	     e = mk_elem_next(e)) {
		struct mk_jid *full = NULL, *bare;

		if (!mk_elem_is(e, "invite", NS_MUC_USER))
			continue;
		if (++n > INVITES_MAX)
			return MK_ERR_RESOURCE_CONSTRAINT;
		if (mk_elem_attr(e, "to") == NULL)
			return MK_ERR_BAD_REQUEST;
		if (m->max_reason != 0 &&
		    mk_elem_child_text(e, "reason", NS_MUC_USER).n > (size_t)m->max_reason)
			return MK_ERR_NOT_ACCEPTABLE;
		if (mk_jid_parse(mk_strz(mk_elem_attr(e, "to")), &full) < 0)
			return MK_ERR_JID_MALFORMED;
		bare = mk_jid_to_bare(full);
		switch (room_affil(r, bare)) {
		case AFFIL_OUTCAST:
			*text_out = "the room has banned that user";
			error = MK_ERR_NOT_ALLOWED;
			break;
		case AFFIL_NONE:
			if (!(c->conf != NULL ? c->conf : &r->conf)->is_members_only) {
				error = admit_guest(r, c, bare, text_out);
				break;
			}
			error = affil_change_ok(r, c, bare, AFFIL_MEMBER, text_out);
			if (error == 0)
				room_change_affil(c, r, bare, AFFIL_MEMBER, NULL, NULL);
			break;
		default:
			break;
		}
		mk_jid_unref(&bare);
		mk_jid_unref(&full);
	}
	return error;
}

static void invited(struct room *r, struct mk_ev_stanza *ev, struct room_change *c, int err)
{
	const struct mk_elem *x;

	if (err < 0)
		return;
	if (c->conf != NULL)
		room_tell_codes(r, (const int[]){ 104, 0 });
	affils_changed(r, c);
	x = mk_elem_child(mk_stanza_elem(ev->stanza), "x", NS_MUC_USER);
	for (const struct mk_elem *e = mk_elem_first(x); e != NULL; e = mk_elem_next(e)) {
		struct mk_jid *to = NULL;

		if (!mk_elem_is(e, "invite", NS_MUC_USER) ||
		    mk_jid_parse(mk_strz(mk_elem_attr(e, "to")), &to) < 0)
			continue;
		invitation_send(r, c, ev->from, to, ev->stanza,
			mk_elem_child_text(e, "reason", NS_MUC_USER),
			mk_elem_child(e, "continue", NS_MUC_USER));
		mk_jid_unref(&to);
	}
}

/* The invited must be able to enter. An owner who has begun to configure the room may want it private. */
static void unlock_for_invited(const struct room *r, struct room_change *c)
{
	c->unlocks = true;
	if (r->unlocking == NULL) {
		room_change_conf(c, r)->is_members_only = true;
		c->conf->is_public = false;
	}
}

static enum mk_verdict invite(struct room *r, struct mk_ev_stanza *ev, const struct mk_elem *x)
{
	struct room_change *c;
	const char *text = NULL;
	uint16_t error = may_invite(r, room_standing(r, ev->from));
	struct seat *s = room_seat(r, ev->from);

	if (error == 0 && s != NULL && !seat_may_send(r, s, MK_MESSAGE, mk_stanza_time(ev->stanza)))
		error = MK_ERR_POLICY_VIOLATION;
	if (error != 0)
		return room_refuse_ev(r->inst, ev, error, NULL);
	c = room_change_new(r);
	c->has_invitations = true;
	if (r->is_locked)
		unlock_for_invited(r, c);
	error = check(r, x, c, &text);
	if (error != 0) {
		room_change_free(&c);
		return room_refuse_ev(r->inst, ev, error, text);
	}
	return room_change_ev(r, ev, c, invited);
}

/* ---- direct invitations (XEP-0249) ------------------------------------------------------------ */

/* The invitation itself has gone to the guest, so there is no stanza to refuse. */
static void tell_inviter(const struct room *r, const struct mk_jid *inviter, const struct mk_jid *guest,
	const char *why)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, r->jid, inviter);

	mk_elem_add_text(mk_stanza_root(s), "body", NULL, mk_strz(mk_arena_printf(mk_turn_arena(),
		"Your invitation does not admit %s: %s.", mk_jid_full(guest), why)));
	mk_send(&s);
}

struct direct { struct mk_jid *inviter, *guest; };

static void direct_done(struct room *r, struct mk_ev_stanza *ev, struct room_change *c, int err)
{
	struct direct *d = c->data;

	(void)ev;
	if (r != NULL && err < 0)
		tell_inviter(r, d->inviter, d->guest, "the room could not be saved");
	mk_jid_unref(&d->inviter);
	mk_jid_unref(&d->guest);
}

/* It makes nobody a member, so it has no effect on a members-only room. */
static enum mk_verdict invite_directly(struct room *r, struct mk_ev_stanza *ev, const struct mk_elem *note)
{
	struct room_change *c = room_change_new(r);
	struct direct *d = mk_arena_alloc(c->arena, sizeof *d);
	const char *why = NULL;

	c->data = d;
	if (!r->conf.is_members_only && mk_jid_parsez(mk_elem_attr(note, "by"), &d->inviter) == 0 &&
	    mk_jid_parsez(mk_elem_attr(note, "guest"), &d->guest) == 0) {
		struct standing by = { room_affil(r, d->inviter), ROLE_NONE };

		/* Another of her clients, or a command, may have sent it. */
		EACH_OCCUPANT(o, r, d->inviter)
			by.role = (enum role)o->role;
		if (may_invite(r, by) == 0 && room_affil(r, d->guest) == AFFIL_NONE) {
			c->unlocks = r->is_locked && r->unlocking != NULL;
			if (admit_guest(r, c, d->guest, &why) != 0)
				tell_inviter(r, d->inviter, d->guest, why);
		}
	}
	if (c->unlocks || c->affils != NULL)
		return room_change_ev(r, ev, c, direct_done);
	direct_done(r, ev, c, 0);
	room_change_free(&c);
	return MK_DONE;
}

/* ---- invitations that a guard has held (svc/room-invitations.h) -------------------------------- */

struct release { struct mk_jid *inviter, *user; const struct mk_elem *invite; };

static void release_done(struct room *r, struct mk_ev_stanza *ev, struct room_change *c, int err)
{
	struct release *x = c->data;

	if (err >= 0) {
		affils_changed(r, c);
		invitation_send(r, c, x->inviter, x->user, ev->stanza,
			mk_elem_child_text(x->invite, "reason", NS_MUC_USER),
			mk_elem_child(x->invite, "continue", NS_MUC_USER));
	}
	mk_jid_unref(&x->inviter);
	mk_jid_unref(&x->user);
}

/* The inviter need not be in the room any more, but he must still have the right. */
static bool may_grant(const struct room *r, const struct release *x, enum affil a)
{
	enum affil needed = a > AFFIL_MEMBER ? AFFIL_OWNER
		: r->conf.members_invite ? AFFIL_MEMBER : AFFIL_ADMIN;

	return room_affil(r, x->inviter) >= needed && room_affil(r, x->user) != AFFIL_OUTCAST;
}

static enum mk_verdict release(struct room *r, struct mk_ev_stanza *ev, const struct mk_elem *invite,
	const struct mk_elem *held)
{
	struct room_change *c = room_change_new(r);
	struct release *x = mk_arena_alloc(c->arena, sizeof *x);
	enum affil a = AFFIL_NONE;
	const char *why = "the inviter has lost the right, or the user is banned";

	*x = (struct release){ .inviter = mk_room_inviter(ev->stanza), .invite = invite };
	c->data = x;
	c->has_invitations = true;
	if (x->inviter == NULL || !affil_parse(mk_elem_attr(held, "affiliation"), &a) ||
	    mk_jid_parse(mk_strz(mk_elem_attr(held, "jid")), &x->user) < 0 ||
	    !may_grant(r, x, a) || affil_change_ok(r, c, x->user, a, &why) != 0) {
		mk_log(r->inst, MK_INFO, "a held invitation is no longer valid", "room=%s reason=%s",
			mk_jid_full(r->jid), why);
		release_done(r, ev, c, -MK_EPERM);
		room_change_free(&c);
		return MK_DONE;
	}
	if (room_affil(r, x->user) < a)
		room_change_affil(c, r, x->user, a, NULL, NULL);
	return room_change_ev(r, ev, c, release_done);
}

/* ---- declining -------------------------------------------------------------------------------- */

/*
 * To who invited, if he is inside: anybody may decline, and the room shall carry
 * nothing from anybody to just anybody. That nobody was there to be told is nobody's
 * business either.
 */
static void decline(struct room *r, const struct mk_ev_stanza *ev, const struct mk_elem *e)
{
	const struct muc_conf *m = mk_inst_conf(r->inst);
	const char *address = mk_elem_attr(e, "to");
	struct mk_str reason = mk_elem_child_text(e, "reason", NS_MUC_USER);
	struct mk_jid *to = NULL, *by;
	struct mk_stanza *s;
	struct mk_elem *x;

	if (address == NULL || mk_jid_parse(mk_strz(address), &to) < 0) {
		room_refuse_ev(r->inst, ev, address == NULL ? MK_ERR_BAD_REQUEST : MK_ERR_JID_MALFORMED,
			NULL);
		return;
	}
	if (m->max_reason != 0 && reason.n > (size_t)m->max_reason)
		reason = MK_STR_NONE;
	by = mk_jid_to_bare(ev->from);
	s = mk_stanza_new(MK_MESSAGE, NULL, r->jid, NULL);
	message_comes_of(r, s, ev->stanza);
	mk_stanza_set_id(s, mk_stanza_id(ev->stanza));
	x = mk_elem_add(mk_stanza_root(s), "x", NS_MUC_USER);
	x = mk_elem_add(x, "decline", NS_MUC_USER);
	mk_elem_set(x, "from", mk_jid_full(by));
	if (reason.n != 0)
		mk_elem_add_text(x, "reason", NS_MUC_USER, reason);
	if (mk_jid_bare_eq(to, r->jid)) {
		struct occupant *o = room_occupant(r, mk_jid_resource(to));
		if (o != NULL)
			occupant_send(o, s);
	} else {
		EACH_OCCUPANT(o, r, to)
			occupant_send(o, s);
	}
	mk_stanza_unref(&s);
	mk_jid_unref(&by);
	mk_jid_unref(&to);
}

enum mk_verdict invite_message(struct room *r, struct mk_ev_stanza *ev)
{
	const struct mk_elem *x = mk_elem_child(mk_stanza_elem(ev->stanza), "x", NS_MUC_USER), *e;
	const struct mk_elem *held = mk_elem_child(mk_stanza_elem(ev->stanza), "held", MK_NS_HELD_INVITATION);
	const struct mk_elem *note = mk_elem_child(mk_stanza_elem(ev->stanza), "direct", NS_OPERATOR);

	if (note != NULL && mk_jid_eq(ev->from, r->jid))
		return invite_directly(r, ev, note);
	if (x == NULL)
		return MK_NEXT;
	e = mk_elem_child(x, "invite", NS_MUC_USER);
	/* Only the server can write from the room's own address. */
	if (e != NULL && held != NULL && mk_jid_eq(ev->from, r->jid))
		return release(r, ev, e, held);
	if (e != NULL)
		return invite(r, ev, x);
	e = mk_elem_child(x, "decline", NS_MUC_USER);
	if (e == NULL)
		return MK_NEXT;
	/* Who is banned has nothing to decline. */
	if (room_affil(r, ev->from) != AFFIL_OUTCAST &&
	    may_bother(r, ev->from, DECLINED, mk_stanza_time(ev->stanza)))
		decline(r, ev, e);
	return MK_DONE;
}
