/*
 * muc/guard.c - other plugins decide who may enter and speak (svc/rooms.h)
 *
 * At the room's home, before the room sees a presence or a message. Members are known to those who
 * administrate the room, so they are exempt.
 */
#include "requests.h"

#include <meerkat/svc/rooms.h>

#define BLOCKED_TEXT "Your address is on a block list."

struct asking {
	struct mk_store *st;           /* in a job                              */
	const struct mk_jid *room, *who;
	int may;                       /* 1, 0, -MK_E...                        */
};

static bool ask_one(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_room_guard_svc *svc = fns;
	struct asking *a = arg;
	int may = svc->knows(giver, a->room, a->who);

	if (may == -MK_EAGAIN && a->st != NULL)
		may = svc->look(giver, a->st, a->room, a->who);
	if (may != 1)
		a->may = may;
	return may != 0;
}

static void work(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	struct asking a = { st, ev->to, ev->from, 1 };

	mk_service_each(i, mk_claim_domain(ev->to), "room-guard", 1, ask_one, &a);
	*(int *)data = a.may;
}

static enum mk_verdict done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	int may = *(int *)data;

	mk_free(data);
	/* A storage failure keeps nobody out. */
	return may == 0 ? room_refuse_ev(i, ev, MK_ERR_FORBIDDEN, BLOCKED_TEXT)
		: room_take(i, room_peek(mk_entity_find(ev->to)), ev);
}

enum mk_verdict guard_ask(struct mk_inst *i, const struct room *r, struct mk_ev_stanza *ev)
{
	enum mk_stanza_type type = mk_stanza_type(ev->stanza);
	struct asking a = { NULL, ev->to, ev->from, 1 };
	int *may;

	if (mk_stanza_kind(ev->stanza) == MK_IQ || type == MK_TYPE_ERROR ||
	    (mk_stanza_kind(ev->stanza) == MK_PRESENCE && type != MK_TYPE_NONE))
		return MK_NEXT;
	mk_service_each(i, mk_claim_domain(ev->to), "room-guard", 1, ask_one, &a);
	if (a.may == 1 || mk_jid_bare_eq(ev->from, ev->to) ||
	    (r != NULL && room_affil(r, ev->from) >= AFFIL_MEMBER))
		return MK_NEXT;
	if (a.may == 0)
		return room_refuse_ev(i, ev, MK_ERR_FORBIDDEN, BLOCKED_TEXT);
	may = mk_alloc(sizeof *may);
	*may = -MK_ECLOSED;
	return mk_ev_job_then(ev, work, done, may);
}
