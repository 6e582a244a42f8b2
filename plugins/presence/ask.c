/*
 * presence/ask.c - probes contacts' presence when a client becomes available (RFC 6121 4.3.1)
 *
 * A probe may cost a storage read at the contact's home. So a user with thousands of contacts
 * probes them in batches, and other users are served in between.
 */
#include "presence.h"

#include <meerkat/array.h>
#include <meerkat/claim.h>
#include <meerkat/upgrade.h>

#include "../lib/sessions/sessions.h"

enum { WAIT_MS = 50, REPEATED_REQUESTS = 3 };

/* Contacts of a session that are still to be asked. */
struct asking {
	struct mk_jid **v;             /* refs                                  */
	uint32_t n;
	struct mk_timer *timer;
};
static uint32_t slot;

static void fini(void *data)
{
	struct asking *a = data;

	mk_timer_stop(&a->timer);
	while (a->n > 0)
		mk_jid_unref(&a->v[--a->n]);
	mk_free(a->v);
}

static void go_on(struct mk_inst *i, void *session);

static void push(struct asking *a, const struct mk_jid *contact)
{
	MK_PUSH(a->v, a->n) = mk_jid_ref(contact);
}

/* The session goes to another node only when all are asked: its version may not read this slot. */
static int pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	const struct asking *a = data;

	if (!mk_pack_is_for_upgrade(p))
		return -MK_EAGAIN;
	mk_pack_int(p, a->n);
	for (uint32_t k = 0; k < a->n; k++)
		mk_pack_jid(p, a->v[k]);
	return 0;
}

static int unpack(struct mk_inst *i, struct mk_entity *, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct asking *a = data;

	for (uint32_t n = mk_unpack_count(u); n > 0; n--) {
		struct mk_jid *contact = mk_unpack_jid(u);
		if (contact != NULL)
			push(a, contact);
		mk_jid_unref(&contact);
	}
	a->timer = mk_timer_start(i, WAIT_MS, go_on, s);
	return 0;
}

int ask_load_slots(struct mk_module *m)
{
	static const struct mk_slot of_session = { .size = sizeof of_session, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct asking), .fini = fini, .name = "asking", .version = 1, .pack = pack,
		.unpack = unpack };

	return mk_slot_register(m, &of_session, &slot);
}

static struct mk_stanza *probe_new(const struct mk_session *s)
{
	return mk_stanza_new(MK_PRESENCE, "probe", mk_session_jid(s), NULL);
}

static void go_on(struct mk_inst *i, void *session)
{
	struct mk_session *s = session;
	struct asking *a = mk_session_slot_peek(s, slot);
	struct mk_stanza *probe = probe_new(s);

	a->timer = NULL;
	for (uint32_t k = 0; k < PROBES_AT_A_TIME && a->n > 0; k++) {
		struct mk_jid *contact = a->v[--a->n];
		mk_send_to(probe, contact);
		mk_jid_unref(&contact);
	}
	mk_stanza_unref(&probe);
	if (a->n > 0 && mk_session_is_available(s))
		a->timer = mk_timer_start(i, WAIT_MS, go_on, s);
	else
		mk_session_slot_clear(s, slot);
}

struct first {
	struct mk_session *session;
	struct mk_stanza *probe, *checked_probe;
	struct veil veil;
	uint32_t n;
	struct absent *absent;
	uint32_t requests;
	struct mk_jid *repeated[REPEATED_REQUESTS];    /* refs                  */
};

static void ask_one(const struct mk_jid *contact, uint32_t, void *arg)
{
	struct first *f = arg;
	const struct presence *p = presence_peek(f->session);
	const bool is_checked = absent_next_is_checked(f->absent, contact);

	if ((p != NULL && names_has(p->stopped, contact)) || !veil_lets(&f->veil, contact))
		return;
	if (f->n < PROBES_AT_A_TIME) {
		f->n++;
		mk_send_to(is_checked ? f->checked_probe : f->probe, contact);
		return;
	}
	push(mk_session_slot(f->session, slot), contact);
}

/* The request or its answer may have been lost between the servers (RFC 6121 3.1.2). A login repeats only a
 * few, chosen at random, because spam filters count them against the user's real messages. */
static void choose_request(const struct mk_jid *contact, uint32_t, void *arg)
{
	struct first *f = arg;
	uint32_t at = f->requests;

	if (mk_claim_is_here(contact) || !veil_lets(&f->veil, contact))
		return;
	if (++f->requests > REPEATED_REQUESTS) {
		mk_random(&at, sizeof at);
		at %= f->requests;
	}
	if (at < REPEATED_REQUESTS) {
		mk_jid_unref(&f->repeated[at]);
		f->repeated[at] = mk_jid_ref(contact);
	}
}

void ask_contacts(struct mk_inst *i, struct mk_session *s, struct absent *absent)
{
	struct first f = { .session = s, .probe = probe_new(s), .absent = absent,
		.checked_probe = absent != NULL ? absent_probe_new(s) : NULL,
		.veil = veil_of(i, s, MK_BLOCKING_PRESENCE_IN) };
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);
	struct asking *a;

	mk_session_slot_clear(s, slot);        /* it was here a moment ago          */
	if (r != NULL) {
		r->each(ri, mk_session_entity(s), MK_ROSTER_TO, ask_one, &f);
		r->each(ri, mk_session_entity(s), MK_ROSTER_ASK, choose_request, &f);
	}
	for (int k = 0; k < REPEATED_REQUESTS && f.repeated[k] != NULL; k++) {
		presence_send(mk_entity_jid(mk_session_entity(s)), "subscribe", f.repeated[k]);
		mk_jid_unref(&f.repeated[k]);
	}
	mk_stanza_unref(&f.probe);
	mk_stanza_unref(&f.checked_probe);
	a = mk_session_slot_peek(s, slot);
	if (a != NULL)
		a->timer = mk_timer_start(i, WAIT_MS, go_on, s);
}
