/*
 * presence/seen.c - see seen.h
 */
#include "seen.h"

#include <meerkat/array.h>
#include <meerkat/hash.h>
#include <meerkat/reconcile.h>
#include <meerkat/region.h>

#include "../lib/sessions/sessions.h"

#define HASH_MASK 0x7ffffff

static uint32_t slot;

struct seen *seen_peek(const struct mk_entity *e) { return mk_entity_slot_peek(e, slot); }

struct seen *seen_of(struct mk_inst *i, struct mk_entity *e)
{
	struct seen *s = mk_entity_slot(e, slot);

	if (s->inst == NULL) {
		*s = (struct seen){ .inst = i, .user = mk_entity_jid(e) };
		lost_add(s);
	}
	return s;
}

static void fini(void *data)
{
	struct seen *s = data;

	if (s->inst == NULL)
		return;
	lost_remove(s);
	while (s->n > 0)
		mk_jid_unref(&s->v[--s->n].jid);
	mk_free(s->v);
}

/* ---- the list ------------------------------------------------------------------------- */

static uint32_t lower_bound(const struct seen *s, uint64_t hash)
{
	uint32_t low = 0, high = s->n;

	while (low < high) {
		uint32_t middle = low + (high - low) / 2;

		if (mk_jid_hash(s->v[middle].jid) < hash)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct seen_client *seen_next(const struct seen *s, const struct mk_jid *account, uint32_t *at)
{
	uint64_t hash = mk_jid_hash(account);

	if (s == NULL)
		return NULL;
	if (*at == 0)
		*at = lower_bound(s, hash);
	while (*at < s->n && mk_jid_hash(s->v[*at].jid) == hash)
		if (mk_jid_bare_eq(s->v[(*at)++].jid, account))
			return &s->v[*at - 1];
	return NULL;
}

static struct seen_client *find(const struct seen *s, const struct mk_jid *jid)
{
	struct seen_client *c;
	uint32_t at = 0;

	while ((c = seen_next(s, jid, &at)) != NULL && !mk_jid_eq(c->jid, jid))
		;
	return c;
}

static struct seen_client *add(struct seen *s, const struct mk_jid *jid)
{
	uint32_t at = lower_bound(s, mk_jid_hash(jid));

	MK_GROW(s->v, s->n + 1);
	memmove(&s->v[at + 1], &s->v[at], (s->n++ - at) * sizeof *s->v);
	s->v[at] = (struct seen_client){ .jid = mk_jid_ref(jid) };
	return &s->v[at];
}

void seen_forget(struct seen *s, uint32_t at)
{
	mk_jid_unref(&s->v[at].jid);
	memmove(&s->v[at], &s->v[at + 1], (--s->n - at) * sizeof *s->v);
}

void seen_become(struct seen_client *c, enum seen_state state)
{
	c->state = state & 3;
	c->since_ms = seen_now_ms();
}

bool seen_may_probe(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *contact)
{
	for (struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s)) {
		struct veil in = veil_of(i, s, MK_BLOCKING_PRESENCE_IN);

		if (mk_session_is_available(s) && veil_lets(&in, contact))
			return true;
	}
	return false;
}

void seen_send_probe(struct seen *s, const struct mk_jid *contact)
{
	presence_send(s->user, "probe", contact);
	s->probed_ms = (seen_now_ms() - 1) | 1;
}

void seen_probe(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *contact)
{
	struct seen_client *c;
	struct seen *seen;

	if (!seen_may_probe(i, e, contact))
		return;
	seen = seen_of(i, e);
	seen_send_probe(seen, contact);
	for (uint32_t at = 0; (c = seen_next(seen, contact, &at)) != NULL;)
		seen_become(c, PROBED);
	lost_watch(seen);
}

/* ---- presence that the account gets --------------------------------------------------- */

/* Of what a presence says, without its addresses and delay stamps. Never 0. */
static uint32_t seen_hash(const struct mk_stanza *presence)
{
	uint32_t hash = MK_FNV32_INIT;

	for (const struct mk_elem *e = mk_elem_first(mk_stanza_elem(presence)); e != NULL;
	     e = mk_elem_next(e))
		if (!mk_elem_is(e, "delay", "urn:xmpp:delay") && !mk_elem_is(e, "x", "jabber:x:delay"))
			hash = mk_fnv32(hash, mk_elem_write(mk_turn_arena(), e));
	return hash >> 5 | 1;
}

static bool has_several_available(const struct mk_entity *e)
{
	int n = 0;

	for (const struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s))
		n += mk_session_is_available(s);
	return n > 1;
}

/* An enum seen_kind, or -1 if the sender is not to be remembered. */
static int kind_of(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct seen *s, bool is_new)
{
	const struct presence_conf *conf = mk_inst_conf(i);
	uint32_t n = s != NULL && is_new ? s->n : 0;
	bool is_subscribed = has_flag(i, ev->entity, ev->from, MK_ROSTER_TO);

	if (mk_region_is_remote(ev->from))
		return is_subscribed || n < conf->max_directed ? OTHER_REGION : -1;
	return is_subscribed ? LOCAL_CONTACT : -1;
}

static bool may_be_local_answer(const struct seen *s, const struct mk_ev_stanza *ev)
{
	return s != NULL && s->probed_ms != 0 && seen_now_ms() - s->probed_ms <= ANSWER_MS &&
	       mk_jid_is_bare(ev->to) && mk_domain_type(ev->from) != NULL && !mk_region_is_remote(ev->from);
}

static bool note_available(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct seen *s = seen_peek(ev->entity);
	struct seen_client *c = find(s, ev->from);
	int kind = kind_of(i, ev, s, c == NULL);
	bool is_for_all = mk_jid_is_bare(ev->to), is_repeated;
	uint32_t hash;

	if (kind < 0)
		return false;
	if (c == NULL)
		c = add(seen_of(i, ev->entity), ev->from);
	hash = seen_hash(ev->stanza);
	is_repeated = (c->state == PROBED || may_be_local_answer(s, ev)) && is_for_all && c->hash == hash &&
		!c->is_unconfirmed;
	if (!is_for_all && c->hash != hash && has_several_available(ev->entity))
		hash = 0;
	c->hash = hash & HASH_MASK;
	c->kind = (unsigned)kind & 1;
	c->is_unconfirmed = false;
	seen_become(c, THERE);
	return is_repeated;
}

/* The answer to a probe for a contact who is offline. That to seen_send_probe is not shown. */
static bool note_offline(const struct mk_ev_stanza *ev)
{
	const struct seen *s = seen_peek(ev->entity);
	struct seen_client *c;
	bool is_grace_over = false;

	for (uint32_t at = 0; (c = seen_next(s, ev->from, &at)) != NULL;)
		is_grace_over |= c->state == PROBED;
	if (!is_grace_over && may_be_local_answer(s, ev))
		return true;
	/* Clients take it for all of the contact's clients, so the next presence of those is no repeat. */
	for (uint32_t at = 0; (c = seen_next(s, ev->from, &at)) != NULL;)
		c->is_unconfirmed = true;
	if (s == NULL || s->probed_ms == 0 || seen_now_ms() - s->probed_ms > REGION_ANSWER_MS ||
	    !mk_jid_is_bare(ev->to) || !mk_region_is_remote(ev->from))
		return false;
	for (uint32_t at = 0; (c = seen_next(s, ev->from, &at)) != NULL;)
		presence_send(c->jid, "unavailable", s->user);
	return mk_elem_child(mk_stanza_elem(ev->stanza), "status", NULL) == NULL &&
	       mk_jid_local(ev->from).n != 0;
}

bool seen_note(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct seen *s;
	struct seen_client *c;

	if (ev->entity == NULL || ev->from == NULL ||
	    !(mk_reconcile_is_active() || mk_region_is_remote(ev->from)))
		return false;
	if (mk_stanza_type(ev->stanza) == MK_TYPE_NONE)
		return !mk_jid_is_bare(ev->from) && mk_domain_type(ev->from) != NULL && note_available(i, ev);
	if (mk_jid_is_bare(ev->from))
		return note_offline(ev);
	s = seen_peek(ev->entity);
	c = find(s, ev->from);
	if (c != NULL)
		seen_forget(s, (uint32_t)(c - s->v));
	return false;
}

void seen_new_session(const struct mk_entity *e)
{
	const struct seen *s = seen_peek(e);

	for (uint32_t k = 0; s != NULL && k < s->n; k++)
		s->v[k].is_unconfirmed = true;
}

/* ---- to another process --------------------------------------------------------------- */

static int pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	const struct seen *s = data;

	mk_pack_int(p, s->n);
	for (uint32_t k = 0; k < s->n; k++) {
		mk_pack_jid(p, s->v[k].jid);
		mk_pack_int(p, s->v[k].state);
	}
	for (uint32_t k = 0; k < s->n; k++)
		mk_pack_int(p, s->v[k].is_unconfirmed ? 0 : s->v[k].hash);
	return 0;
}

/* The account may have come because its node was lost, and its contacts' with it. */
static int unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *, void *,
	struct mk_unpack *u, uint32_t)
{
	struct seen *s = seen_of(i, e);
	const uint32_t n = mk_unpack_count(u);
	struct mk_jid **clients = mk_alloc(((size_t)n + 1) * sizeof(struct mk_jid *));

	for (uint32_t k = 0; k < n; k++) {
		struct mk_jid *jid = clients[k] = mk_unpack_jid(u);
		enum seen_state state = (enum seen_state)mk_unpack_int(u, THERE, PROBED);

		if (jid != NULL && find(s, jid) == NULL) {
			struct seen_client *c = add(s, jid);

			seen_become(c, state);
			c->kind = mk_region_is_remote(jid) ? OTHER_REGION : LOCAL_CONTACT;
		}
	}
	for (uint32_t k = 0; k < n; k++) {
		struct seen_client *c = clients[k] != NULL ? find(s, clients[k]) : NULL;
		const uint32_t hash = (uint32_t)mk_unpack_int(u, 0, HASH_MASK);

		if (c != NULL)
			c->hash = hash & HASH_MASK;
		mk_jid_unref(&clients[k]);
	}
	mk_free(clients);
	s->losses--;
	lost_watch(s);
	return 0;
}

int seen_load_slots(struct mk_module *m)
{
	static const struct mk_slot of_entity = { .size = sizeof of_entity, .scope = MK_SLOT_ENTITY,
		.bytes = sizeof(struct seen), .fini = fini, .name = "seen", .version = 2, .pack = pack,
		.unpack = unpack };

	return mk_slot_register(m, &of_entity, &slot);
}
