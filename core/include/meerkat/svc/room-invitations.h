/*
 * meerkat/svc/room-invitations.h - who invites a user to a room, and whether she may be added
 *
 * An invitation has the room as its sender, and adding a member sends no stanza between the two users. A
 * plugin that filters stanzas by their sender uses this header to judge the inviter instead.
 */
#ifndef MK_SVC_ROOM_INVITATIONS_H
#define MK_SVC_ROOM_INVITATIONS_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

#define MK_NS_ROOM_INVITATION "http://jabber.org/protocol/muc#user"

/* The inviter that a mediated invitation (XEP-0045 7.8.2) names, as a new reference; or NULL. Anybody can
 * write such a message, so ask mk_room_vouches_for before the inviter counts in its favour. */
static inline struct mk_jid *mk_room_inviter(const struct mk_stanza *s)
{
	const struct mk_elem *x = mk_stanza_kind(s) == MK_MESSAGE && mk_stanza_type(s) != MK_TYPE_ERROR
		? mk_elem_child(mk_stanza_elem(s), "x", MK_NS_ROOM_INVITATION) : NULL;
	const struct mk_elem *invite = x != NULL ? mk_elem_child(x, "invite", NULL) : NULL;
	const char *from = invite != NULL ? mk_elem_attr(invite, "from") : NULL;
	struct mk_jid *inviter = NULL;

	return from != NULL && mk_jid_parsez(from, &inviter) == 0 ? inviter : NULL;
}

/* Whether the sender of an invitation can be believed about the inviter: it is a room of this server, or at
 * a subdomain of the inviter's domain. Any thread. */
static inline bool mk_room_vouches_for(const struct mk_jid *room, const struct mk_jid *inviter)
{
	const struct mk_str sub = mk_jid_domain(room), domain = mk_jid_domain(inviter);

	if (!mk_jid_is_bare(room) || mk_domain_type(room) != NULL)
		return false;
	return mk_claim_is_here(room) || (sub.n > domain.n && sub.p[sub.n - domain.n - 1] == '.' &&
		memcmp(sub.p + sub.n - domain.n, domain.p, domain.n) == 0);
}

/* A user is about to be made a member of a room. Borrowed. */
struct mk_room_addition {
	uint32_t size;
	const struct mk_jid *room, *by, *user;
	/* She gets an invitation, which a guard may hold back until she knows the inviter. Otherwise the
	 * room's messages reach her at once. */
	bool has_invitation;
};

/*
 * "member-guard/1": offered by a global plugin, or by one of the added user's host type. Both functions
 * return 1 if she may be added, and 0 if not. With has_invitation, they may return MK_MEMBER_HELD. The room
 * then sends only the invitation, and adds her when the guard passes that to mk_room_invitation_release.
 */
#define MK_MEMBER_GUARD "member-guard"
#define MK_MEMBER_HELD 2
struct mk_member_guard_svc {
	uint32_t size;
	/* From memory, on any thread. -MK_EAGAIN: only check() can tell. */
	int (*knows)(struct mk_inst *i, const struct mk_room_addition *a);
	/* In a job; also -MK_EAGAIN and -MK_EIO. */
	int (*check)(struct mk_inst *i, struct mk_store *st, const struct mk_room_addition *a);
};

/* Of the child <held jid='USER' affiliation='member'/> that marks such an invitation. */
#define MK_NS_HELD_INVITATION "urn:meerkat:held-invitation:0"

/* For any message that the guard lets pass; on a worker. True: s was such an invitation, and has gone back to
 * its room. Drop s then, because the room sends a new one. */
static inline bool mk_room_invitation_release(const struct mk_stanza *s)
{
	const struct mk_jid *room = mk_stanza_from(s);
	struct mk_stanza *back;

	if (room == NULL || !mk_jid_is_bare(room) ||
	    mk_elem_child(mk_stanza_elem(s), "held", MK_NS_HELD_INVITATION) == NULL ||
	    mk_domain_type(room) != NULL || !mk_claim_is_here(room))
		return false;
	back = mk_stanza_new(MK_MESSAGE, NULL, room, room);
	mk_stanza_set_id(back, mk_stanza_id(s));
	for (const struct mk_elem *e = mk_elem_first(mk_stanza_elem(s)); e != NULL; e = mk_elem_next(e))
		mk_elem_add_copy(mk_stanza_root(back), e);
	mk_stanza_keep(back);
	mk_send(&back);
	return true;
}

struct mk_member_guard_call_ { struct mk_store *st; const struct mk_room_addition *addition; int result; };

static inline bool mk_member_guard_ask_(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_member_guard_svc *guard = (const struct mk_member_guard_svc *)fns;
	struct mk_member_guard_call_ *call = (struct mk_member_guard_call_ *)arg;
	int result = call->st != NULL ? guard->check(giver, call->st, call->addition)
		: guard->knows(giver, call->addition);

	if (result != 1)
		call->result = result;
	return result > 0;
}

/* For the room's plugin: asks all guards. 1, 0, MK_MEMBER_HELD, -MK_EAGAIN or -MK_EIO. On a worker, st is
 * NULL, and any result but 1 means that a job has to ask again. */
static inline int mk_member_guard_check(struct mk_inst *i, struct mk_store *st,
	const struct mk_room_addition *a)
{
	struct mk_member_guard_call_ call = { st, a, 1 };

	mk_service_each(i, mk_jid_domain(a->user), MK_MEMBER_GUARD, 1, mk_member_guard_ask_, &call);
	return call.result;
}

MK_END_DECLS
#endif
