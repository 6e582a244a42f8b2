/*
 * muc/watch.c - tells other plugins what is said in rooms (svc/rooms.h)
 */
#include "room.h"

#include <meerkat/svc/groups.h>
#include <meerkat/svc/rooms.h>

struct said { struct mk_room_message m; const struct room *room; };

static void members(const struct mk_room_message *m,
	void (*fn)(void *arg, const struct mk_jid *member), void *arg)
{
	const struct room *r = ((const struct said *)m)->room;

	EACH_AFFIL(a, r)
		if (a->affil >= AFFIL_MEMBER && mk_jid_local(a->jid).n != 0 && member_may_read(r, a))
			fn(arg, a->jid);
}

static bool is_there(const struct mk_room_message *m, const struct mk_jid *member)
{
	return room_has_user(((const struct said *)m)->room, member);
}

static bool tell(struct mk_inst *i, const void *fns, void *arg)
{
	const struct mk_room_watch_svc *svc = fns;
	const struct said *s = arg;

	svc->said(i, &s->m);
	return true;
}

void watch_said(const struct room *r, const struct seat *author, struct mk_stanza *sent)
{
	struct said s = { { .size = sizeof s.m, .room = r->jid, .author = author->jid, .stanza = sent,
		.members = members, .is_there = is_there }, r };

	mk_service_each(r->inst, r->domain, "room-watch", 1, tell, &s);
}

struct gone { struct mk_store *st; const struct mk_jid *room; };

static bool tell_gone(struct mk_inst *i, const void *fns, void *arg)
{
	const struct mk_room_watch_svc *svc = fns;
	const struct gone *g = arg;

	if (svc->gone != NULL)
		svc->gone(i, g->st, g->room);
	return true;
}

void watch_gone(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room)
{
	struct gone g = { st, room };

	mk_service_each(i, mk_claim_domain(room), "room-watch", 1, tell_gone, &g);
}

static bool tell_described(struct mk_inst *i, const void *fns, void *room)
{
	((const struct mk_room_description_svc *)fns)->changed(i, room);
	return true;
}

void watch_described(const struct room *r)
{
	mk_service_each(r->inst, r->domain, "room-description", 1, tell_described, (void *)r->jid);
}

void watch_entered(const struct room *r, const struct seat *s)
{
	const struct mk_ev_room ev = { .size = sizeof ev, .room = r->jid, .user = s->jid,
		.nick = s->occupant->nick };

	mk_raise_room_entered(&ev);
}

void watch_left(const struct room *r, const struct mk_jid *client, const char *nick,
	enum mk_leave_reason reason, const struct mk_jid *actor)
{
	/* An operator's command asks in the room's own name. */
	const struct mk_ev_room ev = { .size = sizeof ev, .reason = (uint16_t)reason, .room = r->jid,
		.user = client, .nick = nick,
		.actor = actor != NULL && !mk_jid_eq(actor, r->jid) ? actor : NULL };

	mk_raise_room_left(&ev);
}

struct room_search { const struct mk_jid *address; bool is_found; };

static bool match_service(struct mk_inst *giver, const void *, void *arg)
{
	struct room_search *x = arg;

	x->is_found = mk_claim_is_of(giver, x->address);
	return !x->is_found;
}

bool is_at_rooms(struct mk_inst *i, const struct mk_jid *address)
{
	struct room_search x = { address, false };

	if (mk_claim_domain(address).n != 0)
		mk_service_each(i, mk_claim_domain(address), "rooms", 1, match_service, &x);
	return x.is_found;
}

int watch_start(struct mk_inst *i)
{
	static const struct mk_rooms_svc svc = { sizeof svc };

	return mk_service_offer(i, "rooms", 1, &svc);
}
