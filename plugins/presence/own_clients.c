/*
 * presence/own_clients.c - tells restored sessions which other clients of their user are gone
 *
 * A failover restores only the sessions that can be resumed. They have seen the presence of the others, which
 * ended with the lost node. So an account's packed state lists its available clients.
 *
 * On the user's home worker. The slot exists only on a node of a cluster, once a user has several sessions.
 */
#include <meerkat/reconcile.h>

#include "../lib/sessions/sessions.h"
#include "presence.h"

struct own_clients {
	struct names *gone;            /* from unpacking until the timer runs   */
	struct mk_timer *timer;
};
static uint32_t slot;

void own_clients_note(struct mk_entity *e)
{
	const struct mk_session *first = mk_entity_sessions(e);

	/* The session may have ended while its roster was read. */
	if (first != NULL && mk_session_next(first) != NULL && mk_reconcile_is_active())
		mk_entity_slot(e, slot);
}

static void fini(void *data)
{
	struct own_clients *own = data;

	mk_timer_stop(&own->timer);
	names_free(&own->gone);
}

static bool is_available(const struct mk_entity *e, const struct mk_jid *client)
{
	const struct mk_session *s = mk_entity_session(e, mk_jid_resource(client));

	return s != NULL && mk_session_is_available(s);
}

/* A new session may have taken the resource meanwhile. */
static void report_gone(struct mk_inst *, void *entity)
{
	struct mk_entity *e = entity;
	struct own_clients *own = mk_entity_slot(e, slot);

	own->timer = NULL;
	for (uint32_t k = 0; k < names_count(own->gone); k++) {
		if (!is_available(e, own->gone->v[k]))
			presence_send(own->gone->v[k], "unavailable", mk_entity_jid(e));
	}
	names_free(&own->gone);
}

static int pack(struct mk_inst *, const struct mk_entity *e, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	const struct own_clients *own = data;
	uint32_t n = names_count(own->gone);

	for (const struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s))
		n += mk_session_is_available(s);
	mk_pack_int(p, n);
	for (uint32_t k = 0; k < names_count(own->gone); k++)
		mk_pack_jid(p, own->gone->v[k]);
	for (const struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s))
		if (mk_session_is_available(s))
			mk_pack_jid(p, mk_session_jid(s));
	return 0;
}

/* Nothing may be sent yet, so a timer reports. */
static int unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct own_clients *own = data;

	for (uint32_t n = mk_unpack_count(u); n > 0; n--) {
		struct mk_jid *client = mk_unpack_jid(u);

		if (client != NULL && !is_available(e, client))
			names_add(&own->gone, client);
		mk_jid_unref(&client);
	}
	if (own->gone != NULL && own->timer == NULL)
		own->timer = mk_timer_start(i, 0, report_gone, e);
	return 0;
}

int own_clients_load_slots(struct mk_module *m)
{
	static const struct mk_slot of_entity = { .size = sizeof of_entity, .scope = MK_SLOT_ENTITY,
		.bytes = sizeof(struct own_clients), .fini = fini, .name = "own-clients", .version = 1,
		.pack = pack, .unpack = unpack };

	return mk_slot_register(m, &of_entity, &slot);
}
