/*
 * muc/pack.c - serialises a room and its occupants for another process
 *
 * Occupants are written in the order of room.of_role, because arrivals refer to positions in it.
 * Not transferred: who spoke lately (slow mode), and the history of affiliation versions, so a
 * client gets the whole list once.
 */
#include "requests.h"

/* ---- configuration --------------------------------------------------------------------- */

static void config_pack(const struct config *c, struct mk_pack *p)
{
	const struct field *f;

	for (unsigned place = 1; (f = field_packed_at(place)) != NULL; place++)
		if (field_is_text(f))
			mk_pack_str(p, mk_strz(field_text(c, f)));
		else
			mk_pack_int(p, field_stored(c, f));
}

static int64_t largest(const struct field *f)
{
	int64_t n = 0;

	if (f->kind != FIELD_CHOICE)
		return f->kind == FIELD_BOOL ? 1 : f->kind == FIELD_ROLES ? UINT8_MAX : INT64_MAX;
	while (f->words[n + 1].word != NULL)
		n++;
	return n;
}

static void config_unpack(struct config *c, struct mk_unpack *u)
{
	const struct field *f;

	for (unsigned place = 1; (f = field_packed_at(place)) != NULL; place++)
		if (field_is_text(f))
			field_set_text(c, f, mk_unpack_str(u));
		else
			field_set_stored(c, f, mk_unpack_int(u, 0, largest(f)));
}

static char *text_unpack(struct mk_unpack *u)
{
	struct mk_str s = mk_unpack_str(u);

	return s.p != NULL ? mk_strndup(s.p, s.n) : NULL;
}

/* ---- what it is like ------------------------------------------------------------------- */

static void state_pack(const struct room *r, struct mk_pack *p)
{
	struct mk_arena *a = mk_arena_new();

	mk_pack_int(p, r->is_stored);
	mk_pack_int(p, r->is_locked);
	mk_pack_int(p, r->is_known_archived);
	mk_pack_str(p, mk_strz(r->subject));
	mk_pack_str(p, mk_strz(r->subject_nick));
	mk_pack_str(p, mk_strz(r->subject_id));
	mk_pack_int(p, r->subject_ms);
	mk_pack_str(p, mk_strz(r->vcard));
	mk_pack_str(p, mk_strz(r->avatar));
	mk_pack_str(p, (struct mk_str){ (const char *)r->secret, sizeof r->secret });
	mk_pack_int(p, r->affil_version);
	mk_pack_str(p, hats_write(a, r->hats));
	mk_pack_int(p, r->activity.hour);
	mk_pack_str(p, mk_strz(activity_write(a, &r->activity)));
	mk_pack_int(p, r->is_activity_new);
	mk_arena_free(&a);
}

static void state_unpack(struct room *r, struct mk_unpack *u)
{
	struct mk_str s;
	int64_t hour;

	r->is_stored = mk_unpack_int(u, 0, 1);
	r->is_locked = mk_unpack_int(u, 0, 1);
	r->is_known_archived = mk_unpack_int(u, 0, 1);
	r->conf.has_temporary_archive = r->is_known_archived && !r->is_stored;
	r->subject = text_unpack(u);
	r->subject_nick = text_unpack(u);
	r->subject_id = text_unpack(u);
	r->subject_ms = mk_unpack_int(u, 0, INT64_MAX);
	r->vcard = text_unpack(u);
	r->avatar = text_unpack(u);
	s = mk_unpack_str(u);
	if (s.n == sizeof r->secret)
		memcpy(r->secret, s.p, s.n);
	else
		mk_unpack_fail(u);
	r->affil_version = mk_unpack_int(u, 0, INT64_MAX);
	s = mk_unpack_str(u);
	if (s.n != 0)
		r->hats = hats_read(s);
	hour = mk_unpack_int(u, 0, INT64_MAX);
	s = mk_unpack_str(u);
	if (s.n != 0)
		activity_read(&r->activity, hour, s);
	r->is_activity_new = mk_unpack_int(u, 0, 1);
}

/* ---- affiliations, history ------------------------------------------------------------- */

static void affil_unpack(struct room *r, struct mk_unpack *u)
{
	struct mk_jid *jid = mk_unpack_jid(u);
	enum affil a = (enum affil)mk_unpack_int(u, AFFIL_OUTCAST, AFFIL_OWNER);
	char *nick = text_unpack(u), *reason = text_unpack(u);

	if (jid == NULL)
		mk_unpack_fail(u);
	if (mk_unpack_ok(u))
		room_set_affil(r, jid, a, nick, reason);
	mk_free(nick);
	mk_free(reason);
	mk_jid_unref(&jid);
}

static void password_ids_pack(const struct room *r, struct mk_pack *p)
{
	mk_pack_int(p, r->conf.password_id);
	mk_pack_int(p, r->conf.password != NULL ? r->affils.count : 0);
	if (r->conf.password == NULL)
		return;
	EACH_AFFIL(a, r) {
		mk_pack_jid(p, a->jid);
		mk_pack_int(p, a->password_id);
	}
}

static void password_ids_unpack(struct room *r, struct mk_unpack *u)
{
	r->conf.password_id = mk_unpack_int(u, 0, INT64_MAX - 1);
	for (uint32_t n = mk_unpack_count(u); n > 0; n--) {
		struct mk_jid *jid = mk_unpack_jid(u);
		int64_t id = mk_unpack_int(u, -1, INT64_MAX);

		if (jid != NULL)
			room_set_password_id(r, jid, id);
		mk_jid_unref(&jid);
	}
}

static void history_pack(const struct room *r, struct mk_pack *p)
{
	mk_pack_int(p, r->history_n);
	for (uint32_t k = 0; k < r->history_n; k++) {
		const struct message *m = history_at(r, k);
		mk_pack_stanza(p, m->stanza);
		mk_pack_int(p, m->time_ms);
		mk_pack_int(p, m->is_delayed);
	}
}

static void history_unpack(struct room *r, struct mk_unpack *u)
{
	for (uint32_t n = mk_unpack_count(u); n > 0 && mk_unpack_ok(u); n--) {
		struct mk_stanza *s = mk_unpack_stanza(u);
		int64_t time_ms = mk_unpack_int(u, 0, INT64_MAX);
		bool is_delayed = mk_unpack_int(u, 0, 1);
		if (s != NULL)
			history_add(r, s, time_ms, 0);
		/* The new settings may allow no history. */
		if (s != NULL && r->history_n != 0)
			history_at(r, r->history_n - 1)->is_delayed = is_delayed;
		mk_stanza_unref(&s);
	}
}

/* ---- occupants ------------------------------------------------------------------------- */

static void seat_pack(const struct seat *s, struct mk_pack *p)
{
	mk_pack_jid(p, s->jid);
	mk_pack_str(p, mk_strz(s->presence));
	arrival_pack(s, p);
}

static void occupant_pack(const struct occupant *o, struct mk_pack *p)
{
	uint32_t n = 0;

	for (const struct seat *s = o->seats; s != NULL; s = s->next)
		n++;
	mk_pack_str(p, occupant_nick(o));
	mk_pack_int(p, o->affil);
	mk_pack_int(p, o->role);
	mk_pack_int(p, n);
	/* Unpacking prepends each seat, so pack them in reverse order. */
	for (; n > 0; n--) {
		const struct seat *s = o->seats;
		for (uint32_t k = 1; k < n; k++)
			s = s->next;
		seat_pack(s, p);
	}
}

static void seat_unpack(struct room *r, const struct mk_jid *address, enum affil a, enum role role,
	struct mk_unpack *u)
{
	struct mk_jid *jid = mk_unpack_jid(u);
	struct mk_str presence = mk_unpack_str(u);

	if (jid == NULL || mk_jid_is_bare(jid) || room_seat(r, jid) != NULL)
		mk_unpack_fail(u);
	if (mk_unpack_ok(u)) {
		struct seat *s = room_enter(r, jid, address, a, role);
		s->presence = mk_intern(presence);
		arrival_unpack(r, s, u);
	}
	mk_jid_unref(&jid);
}

static void occupant_unpack(struct room *r, struct mk_unpack *u)
{
	struct mk_str nick = mk_unpack_str(u);
	enum affil a = (enum affil)mk_unpack_int(u, AFFIL_OUTCAST, AFFIL_OWNER);
	enum role role = (enum role)mk_unpack_int(u, ROLE_NONE, ROLE_MODERATOR);
	uint32_t n = mk_unpack_count(u);
	struct mk_jid *address = NULL;

	if (nick.n == 0 || mk_jid_with_resource(r->jid, nick, &address) < 0 ||
	    room_occupant(r, mk_jid_resource(address)) != NULL)
		mk_unpack_fail(u);
	for (; n > 0 && mk_unpack_ok(u); n--)
		seat_unpack(r, address, a, role, u);
	mk_jid_unref(&address);
}

/* ---- all of it ------------------------------------------------------------------------- */

int room_pack(const struct room *r, struct mk_pack *p)
{
	if (r->changing != 0)
		return -MK_EAGAIN;
	config_pack(&r->conf, p);
	state_pack(r, p);
	mk_pack_int(p, r->affils.count);
	EACH_AFFIL(a, r) {
		mk_pack_jid(p, a->jid);
		mk_pack_int(p, a->affil);
		mk_pack_str(p, mk_strz(a->nick));
		mk_pack_str(p, mk_strz(a->reason));
	}
	history_pack(r, p);
	mk_pack_int(p, r->by_nick.count);
	for (int role = ROLE_NONE; role <= ROLE_MODERATOR; role++)
		for (uint32_t k = 0; k < r->of_role[role].n; k++)
			occupant_pack(r->of_role[role].v[k], p);
	cluster_pack(r, p);
	password_ids_pack(r, p);
	return 0;
}

void room_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_unpack *u)
{
	struct room *r = room_open(i, e);

	config_unpack(&r->conf, u);
	state_unpack(r, u);
	for (uint32_t n = mk_unpack_count(u); n > 0 && mk_unpack_ok(u); n--)
		affil_unpack(r, u);
	history_unpack(r, u);
	for (uint32_t n = mk_unpack_count(u); n > 0 && mk_unpack_ok(u); n--)
		occupant_unpack(r, u);
	if (cluster_unpack(r, u))
		password_ids_unpack(r, u);
	if (!mk_unpack_ok(u))
		return;
	undecided_open(r);
	listing_update(r);
	if (r->is_stored)
		room_check(r);
}
