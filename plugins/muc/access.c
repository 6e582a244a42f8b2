/*
 * muc/access.c - who may be in a room, and what each person may learn of it
 *
 * At the room's home. Messages and presence go to all occupants, so occupant_review removes those whom
 * admission_error no longer admits. Everything else asks allows() when it is about to leave the room.
 */
#include "room.h"

enum origin origin_of(const struct mk_jid *who, struct mk_str own_domain)
{
	if (mk_str_eq(mk_jid_domain(who), own_domain))
		return FROM_OWN_DOMAIN;
	if (mk_domain_type(who) != NULL)
		return FROM_OTHER_DOMAIN;
	return mk_claim_is_here(who) ? FROM_OWN_DOMAIN : FROM_OTHER_SERVER;
}

bool needs_invitation(const struct room *r, const struct mk_jid *who)
{
	const struct config *c = &r->conf;

	if (c->is_public || c->admits_servers || mk_workaround(r->inst, &wa_open_rooms) ||
		origin_of(who, r->domain) <= (c->admits_domains ? FROM_OTHER_DOMAIN : FROM_OWN_DOMAIN))
		return false;
	const struct affil_entry *e = room_affil_entry(r, who);

	return e == NULL || !mk_jid_bare_eq(e->jid, who) || !is_invitation((enum affil)e->affil, e->reason);
}

static uint16_t error_for(const struct room *r, const struct mk_jid *who, enum affil a)
{
	if (a != AFFIL_NONE)
		return a == AFFIL_OUTCAST ? MK_ERR_FORBIDDEN : 0;
	if (r->conf.is_members_only || (r->conf.password == NULL && needs_invitation(r, who)))
		return MK_ERR_REGISTRATION_REQUIRED;
	return 0;
}

uint16_t admission_error(const struct room *r, const struct mk_jid *who)
{
	return error_for(r, who, room_affil(r, who));
}

static bool is_moderator(struct standing s)
{
	return s.role == ROLE_MODERATOR || s.affil >= AFFIL_ADMIN;
}

/* who: needed only for RIGHT_READ. has_password: the room knows that she has the current one. A request can't
 * carry it. */
static bool allows(const struct room *r, const struct mk_jid *who, struct standing s, bool has_password,
	enum right right)
{
	const struct config *c = &r->conf;
	const bool is_insider = s.role != ROLE_NONE || s.affil >= AFFIL_ADMIN;
	const bool shows_jids = c->whois == WHOIS_ANYONE;

	switch (right) {
	case RIGHT_READ: /* XEP-0313 5.1.4 */
		return is_insider ||
			((c->password == NULL || has_password) && error_for(r, who, s.affil) == 0);
	case RIGHT_OCCUPANTS:
		return is_insider;
	case RIGHT_HIDDEN_OCCUPANTS:
		return is_moderator(s);
	case RIGHT_ADDRESSES:
		return shows_jids || is_moderator(s);
	case RIGHT_ALL_AUTHORS:
		return (shows_jids && !c->was_anonymous) || is_moderator(s);
	case RIGHT_MEMBERS: /* XEP-0045 9.5, 10.5, 10.8 */
	case RIGHT_ADMINS:
		if (right == RIGHT_ADMINS && !shows_jids)
			return s.affil == AFFIL_OWNER;
		return s.affil >= (shows_jids ? AFFIL_MEMBER : AFFIL_ADMIN) ||
			(is_insider && (c->get_members & ROLE_BIT(s.role)) &&
				(shows_jids || is_moderator(s)));
	case RIGHT_BANS:
		return s.affil >= AFFIL_ADMIN;
	case RIGHT_PASSWORD: /* for those who have used it, or could set another */
		return s.role != ROLE_NONE || s.affil == AFFIL_OWNER;
	}
	return false;
}

bool room_allows(const struct room *r, const struct mk_jid *who, enum right right)
{
	return allows(r, who, room_standing(r, who), false, right);
}

bool room_shows_jids(const struct room *r, const struct occupant *to)
{
	return allows(r, NULL, (struct standing){ (enum affil)to->affil, (enum role)to->role }, false,
		RIGHT_ADDRESSES);
}

bool room_shows_jids_to_all(const struct room *r)
{
	return allows(r, NULL, (struct standing){ AFFIL_NONE, ROLE_VISITOR }, false, RIGHT_ADDRESSES);
}

bool member_may_read(const struct room *r, const struct affil_entry *member)
{
	struct standing s = { (enum affil)member->affil, ROLE_NONE };

	/* It takes longer to find out whether she is inside. */
	if (allows(r, member->jid, s, member->password_id >= r->conf.password_id, RIGHT_READ))
		return true;
	s.affil = room_affil(r, member->jid);
	EACH_OCCUPANT(o, r, member->jid)
		s.role = (enum role)o->role;
	return allows(r, member->jid, s, false, RIGHT_READ);
}

uint16_t may_list_affil(const struct room *r, struct standing by, enum affil a)
{
	const enum right right = a == AFFIL_OUTCAST ? RIGHT_BANS
		: a == AFFIL_MEMBER                 ? RIGHT_MEMBERS
						    : RIGHT_ADMINS;

	if (a == AFFIL_NONE)
		return MK_ERR_BAD_REQUEST;
	return allows(r, NULL, by, false, right) ? 0 : MK_ERR_FORBIDDEN;
}
