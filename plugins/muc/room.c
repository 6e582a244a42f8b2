/*
 * muc/room.c - a room in memory: who is in it, and who is what
 *
 * A room is its entity's slot; it is used at the entity's home worker only. An
 * occupant is a nickname and the user who has it; each of that user's clients in
 * the room is a seat. Sending goes along one array of seats; nicknames, clients and
 * affiliations are found by hash. A client's hash is that of its user, so a user's clients
 * are found together. The address of an occupant's client is shared with the session.
 */
#include "room.h"

#include <gnutls/gnutls.h>
#include <gnutls/crypto.h>
#include <meerkat/buf.h>

/* ---- asking -------------------------------------------------------------------------- */

uint32_t room_slot;

struct room *room_peek(const struct mk_entity *e)
{
	struct room *const *slot = e != NULL ? mk_entity_slot_peek(e, room_slot) : NULL;

	return slot != NULL ? *slot : NULL;
}

static bool is_occupant(const struct mk_map_node *n, const void *key, size_t key_n)
{
	return mk_str_eq(occupant_nick(MK_CONTAINER(n, struct occupant, node)),
		(struct mk_str){ key, key_n });
}

/* What an address finds in room.seats_by_jid: its own seat, or the first of each occupant of its user. */
enum { OWN_SEAT, FIRST_SEATS };

static bool is_seat(const struct mk_map_node *n, const void *jid, size_t which)
{
	const struct seat *s = MK_CONTAINER(n, struct seat, node);

	if (which == OWN_SEAT)
		return mk_jid_eq(s->jid, jid);
	return s->occupant->seats == s && mk_jid_bare_eq(s->jid, jid);
}

static bool is_affil(const struct mk_map_node *n, const void *key, size_t key_n)
{
	return mk_str_eq(mk_jid_bare(MK_CONTAINER(n, struct affil_entry, node)->jid),
		(struct mk_str){ key, key_n });
}

static bool is_reserved(const struct mk_map_node *n, const void *key, size_t key_n)
{
	return mk_str_eqz((struct mk_str){ key, key_n }, MK_CONTAINER(n, struct affil_entry, reserved)->nick);
}

void room_init_maps(struct room *r)
{
	mk_map_init(&r->by_nick, is_occupant);
	mk_map_init(&r->seats_by_jid, is_seat);
	mk_map_init(&r->affils, is_affil);
	mk_map_init(&r->reserved, is_reserved);
}

struct occupant *room_occupant(const struct room *r, struct mk_str nick)
{
	struct mk_map_node *n = mk_map_find(&r->by_nick, mk_hash_str(nick), nick.p, nick.n);

	return n != NULL ? MK_CONTAINER(n, struct occupant, node) : NULL;
}

struct seat *room_seat(const struct room *r, const struct mk_jid *full)
{
	struct mk_map_node *n = mk_map_find(&r->seats_by_jid, mk_hash_str(mk_jid_bare(full)), full, OWN_SEAT);

	return n != NULL ? MK_CONTAINER(n, struct seat, node) : NULL;
}

static struct affil_entry *entry_of(const struct room *r, struct mk_str bare)
{
	struct mk_map_node *n = mk_map_find(&r->affils, mk_hash_str(bare), bare.p, bare.n);

	return n != NULL ? MK_CONTAINER(n, struct affil_entry, node) : NULL;
}

struct affil_entry *room_affil_entry(const struct room *r, const struct mk_jid *jid)
{
	struct affil_entry *a = entry_of(r, mk_jid_bare(jid));

	return a != NULL ? a : entry_of(r, mk_jid_domain(jid));
}

bool room_is_service_admin(const struct room *r, const struct mk_jid *jid)
{
	return is_service_admin(mk_inst_conf(r->inst), jid);
}

enum affil room_affil(const struct room *r, const struct mk_jid *jid)
{
	const struct affil_entry *a;

	if (room_is_service_admin(r, jid) || mk_jid_eq(jid, r->jid))
		return AFFIL_OWNER;
	a = entry_of(r, mk_jid_bare(jid));
	/* An entry without an affiliation only reserves a nickname. */
	if (a == NULL || a->affil == AFFIL_NONE)
		a = entry_of(r, mk_jid_domain(jid));
	return a != NULL ? (enum affil)a->affil : AFFIL_NONE;
}

bool room_exists_for(const struct room *r, const struct mk_jid *jid)
{
	return r != NULL && (!r->is_locked || room_affil(r, jid) == AFFIL_OWNER);
}

struct affil_entry *room_next_affil(const struct room *r, const struct affil_entry *a)
{
	struct mk_map_node *n = mk_map_next(&r->affils, a != NULL ? &a->node : NULL);

	return n != NULL ? MK_CONTAINER(n, struct affil_entry, node) : NULL;
}

struct occupant *room_next_occupant(const struct room *r, const struct mk_jid *user, const struct occupant *o)
{
	struct mk_map_node *n;

	if (user == NULL) {
		n = mk_map_next(&r->by_nick, o != NULL ? &o->node : NULL);
		return n != NULL ? MK_CONTAINER(n, struct occupant, node) : NULL;
	}
	n = o != NULL ? mk_map_find_next(&r->seats_by_jid, &o->seats->node, user, FIRST_SEATS)
		: mk_map_find(&r->seats_by_jid, mk_hash_str(mk_jid_bare(user)), user, FIRST_SEATS);
	return n != NULL ? MK_CONTAINER(n, struct seat, node)->occupant : NULL;
}

struct affil_entry *room_nick_owner(const struct room *r, struct mk_str nick,
	const struct mk_jid *jid)
{
	for (struct mk_map_node *n = mk_map_find(&r->reserved, mk_hash_str(nick), nick.p, nick.n); n != NULL;
	     n = mk_map_find_next(&r->reserved, n, nick.p, nick.n))
		if (!mk_jid_bare_eq(MK_CONTAINER(n, struct affil_entry, reserved)->jid, jid))
			return MK_CONTAINER(n, struct affil_entry, reserved);
	return NULL;
}

struct occupant *room_occupant_of(const struct room *r, const struct mk_jid *jid)
{
	struct seat *s = room_seat(r, jid);

	return s != NULL ? s->occupant : NULL;
}

struct standing room_standing(const struct room *r, const struct mk_jid *jid)
{
	const struct occupant *o = room_occupant_of(r, jid);

	return (struct standing){ room_affil(r, jid), o != NULL ? (enum role)o->role : ROLE_NONE };
}

bool presence_is_visible(const struct room *r, enum role role)
{
	return r->conf.broadcast & ROLE_BIT(role);
}

bool room_shows_versions(const struct room *r)
{
	const struct muc_conf *c = mk_inst_conf(r->inst);

	return c->affiliation_versions;
}

bool room_mutes(const struct room *r)
{
	return r->conf.is_moderated && !r->conf.strangers_speak;
}

int64_t room_slow_mode_s(const struct room *r)
{
	const struct muc_conf *c = mk_inst_conf(r->inst);
	int64_t least = (c->min_slow_mode + 999) / 1000;

	return r->conf.slow_mode_s > least ? r->conf.slow_mode_s : least;
}

/* ---- open rooms ---------------------------------------------------------------------- */

static _Thread_local struct room *open_rooms;

struct room *rooms_first(void) { return open_rooms; }

void room_attach(struct room *r)
{
	*(struct room **)mk_entity_slot(r->entity, room_slot) = r;
	r->next = open_rooms;
	r->link = &open_rooms;
	if (r->next != NULL)
		r->next->link = &r->next;
	open_rooms = r;
}

void room_detach(struct room *r)
{
	*r->link = r->next;
	if (r->next != NULL)
		r->next->link = r->link;
}

/* ---- occupants ----------------------------------------------------------------------- */

/* XEP-0421: of the user and the room; nobody can guess it, or go back from it. */
void occupant_id_make(const struct room *r, struct mk_str author, char out[33])
{
	uint8_t mac[32];

	if (gnutls_hmac_fast(GNUTLS_MAC_SHA256, r->secret, sizeof r->secret, author.p, author.n, mac) < 0)
		mk_random(mac, sizeof mac);
	mk_hex_encode(out, mac, 16);
}

void occupant_id_text(const struct room *r, const struct occupant *o, char out[33])
{
	struct mk_jid *jid = o->seats->jid;
	struct known_id *known = &r->ids[(uintptr_t)jid / 64 % KNOWN_IDS];

	if (known->jid != jid) {
		occupant_id_make(r, mk_jid_bare(jid), known->text);
		mk_jid_unref(&known->jid);
		known->jid = mk_jid_ref(jid);
	}
	memcpy(out, known->text, sizeof known->text);
}

struct mk_jid *occupant_address(const struct room *r, const struct occupant *o)
{
	struct mk_jid *j = NULL;

	/* A nickname was the resource of an address. */
	return mk_jid_with_resource(r->jid, mk_strz(o->nick), &j) == 0 ? j : mk_jid_ref(r->jid);
}

static void affil_free(struct affil_entry *a)
{
	mk_jid_unref(&a->jid);
	mk_free(a->nick);
	mk_free(a->reason);
	mk_free(a);
}

void room_affils_clear(struct room *r)
{
	MK_MAP_EACH(n, &r->affils)
		affil_free(MK_CONTAINER(n, struct affil_entry, node));
	mk_map_fini(&r->affils);
	mk_map_fini(&r->reserved);
}

void room_set_affil(struct room *r, const struct mk_jid *bare, enum affil a, const char *nick,
	const char *reason)
{
	struct affil_entry *e = entry_of(r, mk_jid_bare(bare));

	if (e != NULL) {
		if (e->nick != NULL)
			mk_map_remove(&r->reserved, &e->reserved);
		mk_map_remove(&r->affils, &e->node);
	}
	if (needs_entry(a, nick, reason)) {
		struct affil_entry *made = mk_alloc(sizeof *made);
		made->jid = mk_jid_ref(bare);
		made->affil = (uint8_t)a;
		made->nick = nick != NULL ? mk_strdup(nick) : NULL;
		made->reason = reason != NULL ? mk_strdup(reason) : NULL;
		mk_map_insert(&r->affils, &made->node, mk_hash_str(mk_jid_bare(bare)));
		if (nick != NULL)
			mk_map_insert(&r->reserved, &made->reserved, mk_hash_str(mk_strz(nick)));
	}
	if (e != NULL)
		affil_free(e);
}

void room_set_password_id(struct room *r, const struct mk_jid *bare, int64_t id)
{
	struct affil_entry *e = entry_of(r, mk_jid_bare(bare));

	if (e != NULL)
		e->password_id = id;
}

bool seat_may_send(struct room *r, struct seat *s, enum mk_stanza_kind kind, int64_t written_ms)
{
	const struct muc_conf *c = mk_inst_conf(r->inst);
	uint16_t second = (uint16_t)(written_ms / 1000) & 0x1fff;
	uint16_t *n = kind == MK_PRESENCE ? &s->presences :
		kind == MK_IQ ? &s->requests : &s->messages;
	int64_t most = kind == MK_PRESENCE ? c->presence_rate :
		kind == MK_IQ ? c->request_rate : c->message_rate;

	if (s->second != second) {
		s->second = second;
		s->messages = s->presences = s->requests = 0;
	}
	if (most != 0 && *n >= most) {
		mk_metric_add(r->inst, FLOODS, 1);
		return false;
	}
	if (*n < UINT16_MAX)
		(*n)++;
	return true;
}

bool may_bother(struct room *r, const struct mk_jid *jid, enum bother kind, int64_t written_ms)
{
	enum { EVERY_MS = 60 * 1000 };

	if (slow_take(&r->asked[kind], jid, EVERY_MS, written_ms) == 0)
		return true;
	mk_metric_add(r->inst, FLOODS, 1);
	return false;
}

void occupant_stale(struct occupant *o)
{
	if (o->shown == NULL)
		return;
	for (int k = 0; k < 2; k++)
		if (o->shown[k] != NULL)
			mk_stanza_unref(&o->shown[k]);
	mk_free(o->shown);
	o->shown = NULL;
}

void room_occupants_of(struct room *r, const struct mk_jid *bare,
	void (*fn)(struct room *r, struct occupant *o, void *arg), void *arg)
{
	struct occupant **v = NULL;
	uint32_t count = 0;

	EACH_OCCUPANT(o, r, bare)
		MK_PUSH(v, count) = o;
	for (uint32_t k = 0; k < count; k++)
		fn(r, v[k], arg);
	mk_free(v);
}

bool room_has_user(const struct room *r, const struct mk_jid *user)
{
	return room_next_occupant(r, user, NULL) != NULL;
}

void room_occupants_each(struct room *r, void (*fn)(struct room *r, struct occupant *o, void *arg),
	void *arg)
{
	room_occupants_of(r, NULL, fn, arg);
}
