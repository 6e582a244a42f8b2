/*
 * presence/retry.c - repeats an initial presence that failed because storage was away
 *
 * A client can log in from the cache while the database is away. Its initial presence then fails, as the
 * roster or the block lists can't be read. Clients don't send it again, so the session would never get a
 * message. The presence is kept until the session is available, and is sent again through all handlers.
 *
 * Runs at the user's home. The slot exists only from an initial presence until it succeeds.
 */
#include "presence.h"

#include <meerkat/send.h>

#include "../lib/sessions/sessions.h"

#define RETRY_MS 1000

struct retry {
	struct mk_stanza *stanza;      /* ref                                   */
	struct mk_timer *timer;        /* NULL: an attempt is under way         */
};
static uint32_t slot;

static void fini(void *data)
{
	struct retry *r = data;

	mk_timer_stop(&r->timer);
	mk_stanza_unref(&r->stanza);
}

void retry_end(struct mk_session *s)
{
	if (mk_session_slot_peek(s, slot) != NULL)
		mk_session_slot_clear(s, slot);
}

const struct mk_stanza *retry_presence(const struct mk_session *s)
{
	const struct retry *r = mk_session_slot_peek(s, slot);

	return r != NULL ? r->stanza : NULL;
}

static void on_timer(struct mk_inst *i, void *session);

static void attempt_done(struct mk_inst *i, uint16_t error, const char *, void *session)
{
	struct retry *r = mk_session_is_open(session) ? mk_session_slot_peek(session, slot) : NULL;

	if (r != NULL && r->timer == NULL && error == MK_ERR_INTERNAL_SERVER_ERROR)
		r->timer = mk_timer_start(i, RETRY_MS, on_timer, session);
	else if (r != NULL && r->timer == NULL)
		retry_end(session);
	drop_session(session);
}

/* Runs when the account is not held: a presence that was only slow has succeeded by then. */
static void attempt(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *session)
{
	const struct retry *r = mk_session_is_open(session) ? mk_session_slot_peek(session, slot) : NULL;
	struct mk_stanza *s;

	if (r == NULL || r->timer != NULL) {
		drop_session(session);
		return;
	}
	s = mk_stanza_ref(r->stanza);
	mk_send_as_client(i, &s, attempt_done, session);
}

static void on_timer(struct mk_inst *i, void *session)
{
	((struct retry *)mk_session_slot(session, slot))->timer = NULL;
	mk_entity_post(i, mk_entity_jid(mk_session_entity(session)), attempt, mk_session_ref(session),
		drop_session);
}

static void keep(struct mk_inst *i, struct mk_session *s, struct retry *r, struct mk_stanza *presence)
{
	mk_stanza_unref(&r->stanza);
	r->stanza = presence;
	if (r->timer == NULL)
		r->timer = mk_timer_start(i, RETRY_MS, on_timer, s);
}

static enum mk_verdict on_presence(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct mk_session *s = ev->session;
	struct retry *r;

	if (s == NULL || mk_session_is_available(s) || mk_stanza_to(ev->stanza) != NULL)
		return MK_NEXT;
	if (mk_stanza_type(ev->stanza) == MK_TYPE_UNAVAILABLE) {
		retry_end(s);
		return MK_NEXT;
	}
	r = mk_session_slot(s, slot);
	/* An attempt comes here, too. */
	if (r->stanza != ev->stanza)
		keep(i, s, r, mk_stanza_ref(ev->stanza));
	return MK_NEXT;
}

static int pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	mk_pack_stanza(p, ((const struct retry *)data)->stanza);
	return 0;
}

static int unpack(struct mk_inst *i, struct mk_entity *, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct mk_stanza *presence = mk_unpack_stanza(u);

	if (presence == NULL)
		return -MK_EINVAL;
	keep(i, s, data, presence);
	return 0;
}

int retry_load_slots(struct mk_module *m)
{
	static const struct mk_slot of_session = { .size = sizeof of_session, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct retry), .fini = fini, .name = "retry", .version = 1, .pack = pack,
		.unpack = unpack };

	return mk_slot_register(m, &of_session, &slot);
}

int retry_start(struct mk_inst *i)
{
	return mk_on_stanza_in(i, MK_PRIO_GUARD - 20, MK_M_PRESENCE, on_presence);
}
