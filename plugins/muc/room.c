/*
 * muc/room.c - a room in memory: who is in it, who is what, sending to all
 *
 * A room is its entity's slot; it is used at the entity's home worker only. An
 * occupant is a nickname and the user who has it; each of that user's clients in
 * the room is a seat. Sending goes along one array of seats; nicknames, clients and
 * affiliations are found by hash. The address of an occupant's client is shared with
 * the session.
 */
#include "room.h"

#include <gnutls/gnutls.h>
#include <gnutls/crypto.h>
#include <meerkat/buf.h>

enum { PACKED_VERSION = 3 };

struct place { struct room *room; };
static uint32_t place_slot;

/* ---- asking -------------------------------------------------------------------------- */

struct room *room_peek(const struct mk_entity *e)
{
	const struct place *p = e != NULL ? mk_entity_slot_peek(e, place_slot) : NULL;

	return p != NULL ? p->room : NULL;
}

static struct mk_str full_text(const struct mk_jid *j)
{
	return mk_strz(mk_jid_full(j));
}

static bool is_occupant(const struct mk_map_node *n, const void *key, size_t key_n)
{
	return mk_str_eq(occupant_nick(MK_CONTAINER(n, struct occupant, node)),
		(struct mk_str){ key, key_n });
}

static bool is_seat(const struct mk_map_node *n, const void *jid, size_t unused)
{
	(void)unused;
	return mk_jid_eq(MK_CONTAINER(n, struct seat, node)->jid, jid);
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
	struct mk_map_node *n = mk_map_find(&r->seats_by_jid, mk_hash_str(full_text(full)), full, 0);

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

bool is_service_admin(const struct muc_conf *c, const struct mk_jid *jid)
{
	bool is = false;

	for (uint32_t k = 0; k < c->admins.n && !is; k++) {
		struct mk_jid *admin = NULL;
		is = mk_jid_parsez(c->admins.v[k], &admin) == 0 && mk_jid_bare_eq(jid, admin);
		mk_jid_unref(&admin);
	}
	return is;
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

void room_affils_each(const struct room *r, void (*fn)(struct affil_entry *a, void *arg),
	void *arg)
{
	MK_MAP_EACH(n, &r->affils)
		fn(MK_CONTAINER(n, struct affil_entry, node), arg);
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

bool nick_is_ok(const struct muc_conf *c, struct mk_str nick)
{
	size_t k = 0;

	while (k < nick.n && nick.p[k] == ' ')
		k++;
	return k < nick.n && nick.n <= (size_t)c->max_nick;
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

/* ---- life ---------------------------------------------------------------------------- */

static void affil_free(struct affil_entry *a)
{
	mk_jid_unref(&a->jid);
	mk_free(a->nick);
	mk_free(a->reason);
	mk_free(a);
}

void room_free(struct room *r)
{
	while (r->seats_n != 0)
		room_leave(r, r->seats[r->seats_n - 1]);
	room_affils_clear(r);
	history_clear(r);
	mk_free(r->history);
	mk_map_fini(&r->by_nick);
	mk_map_fini(&r->seats_by_jid);
	for (int k = 0; k <= ROLE_MODERATOR; k++)
		mk_free(r->of_role[k].v);
	mk_free(r->seats);
	for (int k = 0; r->ids != NULL && k < KNOWN_IDS; k++)
		mk_jid_unref(&r->ids[k].jid);
	mk_free(r->ids);
	mk_free(r->subject);
	mk_free(r->subject_nick);
	mk_free(r->subject_id);
	mk_free(r->vcard);
	mk_free(r->avatar);
	slow_free(&r->slow);
	for (int k = 0; k < ASKED_KINDS; k++)
		slow_free(&r->asked[k]);
	hats_free(&r->hats);
	mav_free(&r->mav);
	config_clear(&r->conf);
	mk_jid_unref(&r->service);
	mk_jid_unref(&r->jid);
	mk_free(r);
}

/* The room is closed, or the plugin stops; then a job may still read the room: it is
 * freed when that is back. */
static _Thread_local struct room *open_rooms;

struct room *rooms_first(void) { return open_rooms; }

static void place_fini(void *data)
{
	struct room *r = ((struct place *)data)->room;

	if (r == NULL)
		return;
	((struct place *)data)->room = NULL;
	*r->link = r->next;
	if (r->next != NULL)
		r->next->link = r->link;
	mk_timer_stop(&r->idle);
	mk_timer_stop(&r->cooling);
	listing_remove(r);
	mk_metric_add(r->inst, ROOMS, -1);
	absence_end(r);
	if (!cluster_close(r) && r->seats_n != 0 && !mk_inst_is_reloaded(r->inst))
		room_tell_stop(r);
	for (uint32_t k = 0; r->arriving != 0; k++)
		arrival_end(r->seats[k]);
	mk_timer_stop(&r->alone);
	mk_timer_stop(&r->unlocking);
	mk_timer_stop(&r->deciding);
	r->is_gone = true;
	if (r->changing == 0)
		room_free(r);
}

static int place_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	const void *data, struct mk_pack *p)
{
	(void)i;
	(void)e;
	(void)s;
	return room_pack(((const struct place *)data)->room, p);
}

static int place_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	(void)s;
	(void)data;
	if (version < PACKED_VERSION)
		return -MK_EVERSION;
	room_unpack(i, e, u);
	return 0;
}

int room_load_slots(struct mk_module *m)
{
	static const struct mk_slot place = { .size = sizeof place,
		.scope = MK_SLOT_ENTITY | MK_SLOT_KEEPS, .bytes = sizeof(struct place), .fini = place_fini,
		.name = "room", .version = PACKED_VERSION, .pack = place_pack, .unpack = place_unpack };

	int err = mk_slot_register(m, &place, &place_slot);
	return err < 0 ? err : selfping_load(m);
}

struct room *room_open(struct mk_inst *i, struct mk_entity *e)
{
	struct room *r = mk_alloc(sizeof *r);

	room_init_maps(r);
	r->inst = i;
	r->entity = e;
	r->jid = mk_jid_ref(mk_entity_jid(e));
	r->service = mk_jid_to_domain(r->jid);
	r->domain = mk_claim_domain(r->jid);
	config_init(&r->conf, i);
	r->conf.is_logged = r->conf.is_logged && archive_is_offered(i);
	mk_random(r->secret, sizeof r->secret);
	r->affil_version = mav_new_version();
	((struct place *)mk_entity_slot(e, place_slot))->room = r;
	r->next = open_rooms;
	r->link = &open_rooms;
	if (r->next != NULL)
		r->next->link = &r->next;
	open_rooms = r;
	mk_metric_add(i, ROOMS, 1);
	if (muc_is_clustered(i))
		cluster_open(r);
	return r;
}

void room_close(struct room *r)
{
	mk_entity_slot_clear(r->entity, place_slot);
}

static void hibernate(struct mk_inst *i, void *data)
{
	struct room *r = data;
	const struct muc_conf *c = mk_inst_conf(i);

	r->idle = NULL;
	if (r->seats_n != 0)
		return;
	if (r->changing != 0) {
		r->idle = mk_timer_start(i, c->hibernate, hibernate, r);
		return;
	}
	activity_save(r);
	room_close(r);
}

static void dismiss_owner(struct mk_inst *i, void *data)
{
	const struct muc_conf *c = mk_inst_conf(i);
	struct room *r = data;

	r->alone = NULL;
	if (r->changing != 0)
		room_touch(r);
	else if (c->idle_owner != 0 && r->is_stored && r->seats[0]->occupant->affil == AFFIL_OWNER)
		presence_gone(r, r->seats[0]);
}

void room_touch(struct room *r)
{
	const struct muc_conf *c = mk_inst_conf(r->inst);

	mk_timer_stop(&r->alone);
	if (c->idle_owner != 0 && r->seats_n == 1 && !r->is_gone)
		r->alone = mk_timer_start(r->inst, c->idle_owner, dismiss_owner, r);
}

void room_check(struct room *r)
{
	const struct muc_conf *c = mk_inst_conf(r->inst);

	if (r->seats_n != 0) {
		mk_timer_stop(&r->idle);
	} else if (!r->is_stored && r->changing == 0) {
		archive_drop(r);
		room_close(r);
	} else if (r->idle == NULL) {
		r->idle = mk_timer_start(r->inst, c->hibernate, hibernate, r);
	}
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

/* old, or a new one for NULL, with the nickname of address. */
static struct occupant *named(struct occupant *old, const struct mk_jid *address)
{
	struct mk_str nick = mk_jid_resource(address);
	size_t bytes = offsetof(struct occupant, nick) + nick.n + 1;
	struct occupant *o;

	if (bytes < sizeof *o)
		bytes = sizeof *o;
	o = old != NULL ? mk_realloc(old, bytes) : mk_alloc(bytes);
	memcpy(o->nick, nick.p, nick.n);
	o->nick[nick.n] = '\0';
	return o;
}

static void crowd_add(struct room *r, struct occupant *o)
{
	struct crowd *c = &r->of_role[o->role];

	if (c->n == c->size) {
		c->size += c->size / 8 + 4;
		c->v = mk_realloc(c->v, c->size * sizeof *c->v);
	}
	o->at = c->n;
	c->v[c->n++] = o;
}

static void crowd_remove(struct room *r, struct occupant *o)
{
	struct crowd *c = &r->of_role[o->role];
	struct occupant *last = c->v[--c->n];

	c->v[o->at] = last;
	last->at = o->at;
	if (r->arriving != 0 && last != o)
		arrivals_moved(r, last, c->n);
}

void occupant_set_role(struct room *r, struct occupant *o, enum role role)
{
	crowd_remove(r, o);
	o->role = (uint8_t)role;
	crowd_add(r, o);
	replica_client(r, o);
}

static struct occupant *occupant_new(struct room *r, const struct mk_jid *address, enum affil a,
	enum role role)
{
	struct occupant *o = named(NULL, address);

	o->role = (uint8_t)role;
	o->affil = (uint8_t)a;
	mk_map_insert(&r->by_nick, &o->node, mk_hash_str(occupant_nick(o)));
	r->occupant_count = r->by_nick.count;
	crowd_add(r, o);
	return o;
}

static void occupant_free(struct room *r, struct occupant *o)
{
	occupant_stale(o);
	crowd_remove(r, o);
	mk_map_remove(&r->by_nick, &o->node);
	r->occupant_count = r->by_nick.count;
	mk_free(o);
}

struct seat *room_enter(struct room *r, const struct mk_jid *jid, const struct mk_jid *address,
	enum affil a, enum role role)
{
	struct occupant *o = room_occupant(r, mk_jid_resource(address));
	struct seat *s = mk_alloc(sizeof *s);

	if (r->ids == NULL)
		r->ids = mk_alloc(KNOWN_IDS * sizeof *r->ids);
	if (o == NULL)
		o = occupant_new(r, address, a, role);
	s->jid = mk_jid_ref(jid);
	s->occupant = o;
	s->next = o->seats;
	o->seats = s;
	occupant_stale(o);
	mk_map_insert(&r->seats_by_jid, &s->node, mk_hash_str(full_text(jid)));
	if (r->seats_n == r->seats_size) {
		r->seats_size += r->seats_size / 2 + 4;
		r->seats = mk_realloc(r->seats, r->seats_size * sizeof *r->seats);
	}
	s->at = r->seats_n;
	r->seats[r->seats_n++] = s;
	replica_client(r, o);
	mk_metric_add(r->inst, OCCUPANTS, 1);
	mk_timer_stop(&r->idle);
	room_touch(r);
	return s;
}

static void unseat(struct seat *s)
{
	struct seat **p = &s->occupant->seats;

	while (*p != s)
		p = &(*p)->next;
	*p = s->next;
	occupant_stale(s->occupant);
}

void room_leave(struct room *r, struct seat *s)
{
	arrival_end(s);
	absent_gone(r, s);
	replica_left(r, s->jid);
	unseat(s);
	if (s->occupant->seats == NULL)
		occupant_free(r, s->occupant);
	else
		replica_client(r, s->occupant);
	mk_map_remove(&r->seats_by_jid, &s->node);
	r->seats[s->at] = r->seats[--r->seats_n];
	r->seats[s->at]->at = s->at;
	room_touch(r);
	mk_metric_add(r->inst, OCCUPANTS, -1);
	mk_jid_unref(&s->jid);
	mk_intern_release(&s->presence);
	mk_free(s);
}

void room_rename(struct room *r, struct occupant *o, const struct mk_jid *address)
{
	occupant_stale(o);
	mk_map_remove(&r->by_nick, &o->node);
	o = named(o, address);
	r->of_role[o->role].v[o->at] = o;
	for (struct seat *s = o->seats; s != NULL; s = s->next)
		s->occupant = o;
	mk_map_insert(&r->by_nick, &o->node, mk_hash_str(occupant_nick(o)));
	replica_client(r, o);
}

void room_move(struct room *r, struct seat *s, const struct mk_jid *address)
{
	struct occupant *to = room_occupant(r, mk_jid_resource(address)), *from = s->occupant;

	if (to == NULL)
		to = occupant_new(r, address, (enum affil)from->affil, (enum role)from->role);
	arrival_move(s, to);
	unseat(s);
	s->occupant = to;
	s->next = to->seats;
	to->seats = s;
	occupant_stale(to);
	replica_client(r, to);
	if (from->seats == NULL)
		occupant_free(r, from);
	else
		replica_client(r, from);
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

void room_occupants_of(struct room *r, const struct mk_jid *bare,
	void (*fn)(struct room *r, struct occupant *o, void *arg), void *arg)
{
	struct occupant **v;
	uint32_t count = 0;

	if (r->by_nick.count == 0)
		return;
	v = mk_alloc(r->by_nick.count * sizeof(struct occupant *));
	MK_MAP_EACH(n, &r->by_nick)
		if (bare == NULL || mk_jid_bare_eq(MK_CONTAINER(n, struct occupant, node)->seats->jid, bare))
			v[count++] = MK_CONTAINER(n, struct occupant, node);
	for (uint32_t k = 0; k < count; k++)
		fn(r, v[k], arg);
	mk_free(v);
}

void room_occupants_each(struct room *r, void (*fn)(struct room *r, struct occupant *o, void *arg),
	void *arg)
{
	room_occupants_of(r, NULL, fn, arg);
}

/* ---- sending ------------------------------------------------------------------------- */

static void send_now(const struct seat *to, struct mk_stanza *s)
{
	/* The room's home before this one may have sent it. */
	if (mk_stanza_kind(s) == MK_MESSAGE)
		mk_send_once(s, to->jid);
	else
		mk_send_to(s, to->jid);
}

void seat_send(const struct seat *to, struct mk_stanza *s)
{
	if (!to->is_absent && (to->occupant->arrivals == NULL || !arrival_keep(to, s)))
		send_now(to, s);
}

void room_send(struct room *r, struct mk_stanza *s, int whom)
{
	uint32_t sent = 0;

	for (uint32_t k = 0; k < r->seats_n; k++) {
		const struct seat *seat = r->seats[k];
		if (whom != TO_ALL &&
		    (seat->occupant->role == ROLE_MODERATOR) != (whom == TO_MODERATORS))
			continue;
		if (r->arriving != 0)
			seat_send(seat, s);
		else if (!seat->is_absent)
			send_now(seat, s);
		sent++;
	}
	if (r->cluster != NULL && whom == TO_ALL && message_is_lasting(s))
		recent_add_message(r, s, mk_stanza_time(s));
	if (mk_stanza_kind(s) == MK_MESSAGE)
		mk_metric_add(r->inst, DELIVERIES, sent);
	else
		mk_metric_add(r->inst, PRESENCES, sent);
}

void occupant_send(const struct occupant *o, struct mk_stanza *s)
{
	bool is_sent = false;

	for (const struct seat *seat = o->seats; seat != NULL; seat = seat->next) {
		is_sent |= !seat->is_absent;
		seat_send(seat, s);
	}
	if (!is_sent)
		mk_send_to(s, o->seats->jid);  /* it is stored for the user             */
}

static void set_by(struct mk_elem *root, const struct mk_jid *room, const char *type)
{
	struct mk_elem *e = mk_elem_child(root, "error", NULL);

	if (e == NULL)
		return;
	mk_elem_set(e, "by", mk_jid_full(room));
	if (type != NULL)
		mk_elem_set(e, "type", type);
}

struct mk_stanza *room_refusal(struct mk_inst *i, const struct mk_stanza *s, const struct mk_jid *to,
	uint16_t error, const char *text)
{
	struct mk_stanza *answer = mk_stanza_error(s, error, text), *whole;
	struct mk_jid *room;
	struct mk_elem *root;
	const char *type = NULL;

	if (answer == NULL)
		return NULL;
	room = mk_jid_to_bare(to);
	whole = mk_stanza_new(mk_stanza_kind(s), "error", to, mk_stanza_from(s));
	root = mk_stanza_root(whole);
	if (mk_stanza_id(s) != NULL)
		mk_stanza_set_id(whole, mk_stanza_id(s));
	if (mk_stanza_kind(s) == MK_PRESENCE && !mk_jid_is_bare(to))
		mk_elem_add(root, "x", NS_MUC);
	for (const struct mk_elem *c = mk_elem_first(mk_stanza_root(answer)); c != NULL;
	     c = mk_elem_next(c))
		mk_elem_adopt(root, mk_elem_copy(mk_stanza_arena(whole), c));
	/* A full room may have a seat later (7.2.9); storage comes back; a rate limit ends. A nickname
	 * that can't be, and who is not in the room, are not to be tried again (7.6, XEP-0410 3.2). */
	if (error == MK_ERR_INTERNAL_SERVER_ERROR ||
	    ((error == MK_ERR_SERVICE_UNAVAILABLE || error == MK_ERR_POLICY_VIOLATION) &&
	     mk_stanza_kind(s) == MK_PRESENCE))
		type = "wait";
	else if (error == MK_ERR_NOT_ACCEPTABLE && mk_stanza_kind(s) != MK_MESSAGE && text == NULL)
		type = "cancel";
	set_by(root, room, type);
	mk_stanza_unref(&answer);
	mk_jid_unref(&room);
	mk_metric_add(i, REFUSED, 1);
	return whole;
}

void room_refuse(struct mk_inst *i, const struct mk_stanza *s, const struct mk_jid *to,
	uint16_t error, const char *text)
{
	struct mk_stanza *answer = room_refusal(i, s, to, error, text);

	if (answer != NULL)
		mk_send_refusal(&answer, s);
}

void room_refuse_iq(struct mk_iq_req *q, uint16_t error, const char *text)
{
	mk_iq_error(q, error, text);
}

void room_tell_codes(struct room *r, const int *codes)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "groupchat", r->jid, NULL);
	struct mk_elem *x = mk_elem_add(mk_stanza_root(s), "x", NS_MUC_USER);

	for (; *codes != 0; codes++)
		mk_elem_setf(mk_elem_add(x, "status", NULL), "code", "%d", *codes);
	room_send(r, s, TO_ALL);
	mk_stanza_unref(&s);
}
