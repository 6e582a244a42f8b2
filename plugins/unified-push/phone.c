/*
 * unified-push/phone.c - see phone.h
 */
#include "phone.h"

#include <meerkat/svc/sm.h>

#include "message.h"

/* A session has it if it is a distributor. */
static uint32_t slot;

static int pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *, const void *data,
	struct mk_pack *p)
{
	mk_pack_int(p, *(const bool *)data);
	return 0;
}

static int unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *data,
	struct mk_unpack *u, uint32_t)
{
	*(bool *)data = mk_unpack_int(u, 0, 1) != 0;
	return mk_unpack_ok(u) ? 0 : -MK_EINVAL;
}

int phone_load(struct mk_module *m)
{
	static const struct mk_slot s = { .size = sizeof s, .scope = MK_SLOT_SESSION, .bytes = sizeof(bool),
		.name = "distributor", .version = 1, .pack = pack, .unpack = unpack };

	return mk_slot_register(m, &s, &slot);
}

void phone_note_distributor(struct mk_session *s) { *(bool *)mk_session_slot(s, slot) = true; }

static void wake(struct mk_inst *i, const struct mk_jid *client, const struct mk_stanza *s)
{
	struct mk_inst *giver;
	const struct mk_sm_wake_svc *svc = mk_service_get(i, MK_SM_WAKE, 1, &giver);

	if (svc != NULL)
		svc->wake(giver, client, s);
}

/* Whether s is a message of this plugin for the client. */
static bool is_push(const struct mk_stanza *s, const struct mk_jid *client, struct message_id *out)
{
	return mk_stanza_type(s) == MK_TYPE_SET && message_read_id(mk_stanza_id(s), out) &&
	       mk_stanza_from(s) != NULL && mk_str_eqz(mk_jid_domain(client), mk_jid_full(mk_stanza_from(s)));
}

static enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct mk_session *to;
	struct message_id id;

	if (!is_push(ev->stanza, ev->to, &id))
		return MK_NEXT;
	to = ev->entity != NULL ? mk_entity_session(ev->entity, mk_jid_resource(ev->to)) : NULL;
	if ((to != NULL && mk_session_stream(to) != NULL) || mk_ev_is_redelivery(ev))
		return MK_NEXT;
	wake(i, ev->to, ev->stanza);
	if (id.is_offer || ev->entity == NULL)
		return MK_NEXT;
	for (const struct mk_session *s = mk_entity_sessions(ev->entity); s != NULL; s = mk_session_next(s))
		if (s != to && mk_session_slot_peek(s, slot) != NULL)
			message_offer(ev->stanza, id, mk_session_jid(s));
	return MK_NEXT;
}

struct search { const struct mk_jid *client; const struct mk_stanza *found; };

static void find_push(const struct mk_stanza *s, void *arg)
{
	struct search *x = arg;
	struct message_id id;

	if (is_push(s, x->client, &id))
		x->found = s;
}

/* The connection may have been dead when a message was sent. */
static enum mk_verdict on_lost(struct mk_inst *i, struct mk_ev_session *ev)
{
	struct search x = { mk_session_jid(ev->session), NULL };
	struct mk_inst *giver;
	const struct mk_sm_svc *sm = mk_service_get(i, "sm", 1, &giver);

	if (ev->reason != MK_CLOSE_SHUTDOWN && sm != NULL)
		sm->unacked(giver, ev->session, find_push, &x);
	if (x.found != NULL)
		wake(i, x.client, x.found);
	return MK_NEXT;
}

int phone_start(struct mk_inst *i)
{
	int r = mk_on_stanza_deliver(i, MK_PRIO_COPY, MK_M_IQ, on_deliver);

	return r < 0 ? r : mk_on_session_lost(i, MK_PRIO_ROUTED, MK_M_ALL, on_lost);
}
