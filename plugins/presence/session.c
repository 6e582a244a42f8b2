/*
 * presence/session.c - what is known of a session, and what is sent of it
 *
 * At the session's home worker. A session that never sent presence has no
 * slot; one that is available keeps its presence as XML text (a stanza's arena
 * would take a kilobyte and more).
 */
#include "presence.h"

static uint32_t slot;

/* ---- names ---------------------------------------------------------------------------- */

static bool find(const struct names *s, const struct mk_jid *j, uint32_t *at)
{
	for (uint32_t k = 0; k < names_count(s); k++)
		if (mk_jid_eq(s->v[k], j)) {
			*at = k;
			return true;
		}
	return false;
}

bool names_has(const struct names *s, const struct mk_jid *j)
{
	uint32_t at;
	return find(s, j, &at);
}

void names_add(struct names **sp, const struct mk_jid *j)
{
	struct names *s = *sp;
	uint32_t n = names_count(s);

	if (names_has(s, j))
		return;
	if (s == NULL || n == s->size) {
		/* Most sessions have one. */
		uint32_t size = n == 0 ? 1 : n + n / 2 + 1;
		*sp = s = mk_realloc(s, sizeof *s + size * sizeof *s->v);
		s->size = size;
	}
	s->v[n] = mk_jid_ref(j);
	s->n = n + 1;
}

void names_free(struct names **sp)
{
	struct names *s = *sp;

	for (uint32_t k = 0; k < names_count(s); k++)
		mk_jid_unref(&s->v[k]);
	mk_free(s);
	*sp = NULL;
}

void names_remove(struct names **sp, const struct mk_jid *j)
{
	struct names *s = *sp;
	uint32_t at;

	if (!find(s, j, &at))
		return;
	if (s->n == 1) {
		names_free(sp);
		return;
	}
	mk_jid_unref(&s->v[at]);
	s->v[at] = s->v[--s->n];
}

/* ---- the slot ----------------------------------------------------------------------------- */

static void fini(void *data)
{
	struct presence *p = data;

	mk_intern_release(&p->last);
	names_free(&p->directed);
	names_free(&p->stopped);
}

void names_pack(const struct names *s, struct mk_pack *p)
{
	mk_pack_int(p, names_count(s));
	for (uint32_t k = 0; k < names_count(s); k++)
		mk_pack_jid(p, s->v[k]);
}

void names_unpack(struct names **s, struct mk_unpack *u)
{
	for (uint32_t n = mk_unpack_count(u); n > 0; n--) {
		struct mk_jid *j = mk_unpack_jid(u);
		if (j != NULL)
			names_add(s, j);
		mk_jid_unref(&j);
	}
}

static int pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	const void *data, struct mk_pack *p)
{
	const struct presence *of = data;

	(void)i;
	(void)e;
	(void)s;
	mk_pack_str(p, mk_strz(of->last));
	names_pack(of->directed, p);
	names_pack(of->stopped, p);
	return 0;
}

static int unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	struct presence *of = data;

	(void)i;
	(void)e;
	(void)version;
	of->last = mk_intern(mk_unpack_str(u));
	if (of->last != NULL)
		absent_note(mk_session_jid(s), true);
	names_unpack(&of->directed, u);
	names_unpack(&of->stopped, u);
	return 0;
}

int presence_load_slots(struct mk_module *m)
{
	static const struct mk_slot s = { .size = sizeof s, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct presence), .fini = fini, .name = "presence", .version = 1,
		.pack = pack, .unpack = unpack };
	int r = ask_load_slots(m);

	if (r == 0)
		r = retry_load_slots(m);
	if (r >= 0)
		r = seen_load_slots(m);
	if (r >= 0)
		r = replica_load_slots(m);
	if (r >= 0)
		r = own_clients_load_slots(m);
	if (r >= 0)
		r = unstored_load_slots(m);
	return r < 0 ? r : mk_slot_register(m, &s, &slot);
}

struct presence *presence_of(struct mk_session *s) { return mk_session_slot(s, slot); }

struct presence *presence_peek(const struct mk_session *s)
{
	return mk_session_slot_peek(s, slot);
}

void presence_clear(struct mk_session *s) { mk_session_slot_clear(s, slot); }

void presence_keep(struct mk_session *s, const struct mk_stanza *st)
{
	struct presence *p = presence_of(s);
	struct mk_elem *e = mk_elem_copy(mk_turn_arena(), mk_stanza_elem(st));

	mk_elem_set(e, "from", NULL);
	mk_intern_release(&p->last);
	p->last = mk_intern(mk_elem_write(mk_turn_arena(), e));
}

struct mk_stanza *presence_last(const struct mk_session *s)
{
	const struct presence *p = presence_peek(s);
	struct mk_stanza *st = NULL;

	if (p == NULL || p->last == NULL)
		return NULL;
	return mk_stanza_read(mk_strz(p->last), mk_session_jid(s), &st) < 0 ? NULL : st;
}

/* ---- sending -------------------------------------------------------------------------------- */

struct veil veil_of(struct mk_inst *i, const struct mk_session *s, enum mk_blocking_what what)
{
	struct veil v = { .session = s, .what = what };

	v.svc = mk_service_get(i, "blocking", 1, &v.inst);
	return v;
}

bool veil_lets(const struct veil *v, const struct mk_jid *contact)
{
	return v->svc == NULL || v->svc->allows(v->inst, mk_session_entity(v->session), v->session,
		contact, v->what);
}

void presence_send_all(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *to)
{
	struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL;

	for (; s != NULL; s = mk_session_next(s)) {
		struct veil v = veil_of(i, s, MK_BLOCKING_PRESENCE_OUT);
		struct mk_stanza *st = NULL;
		if (mk_session_is_open(s) && mk_session_is_available(s) && veil_lets(&v, to))
			st = presence_last(s);
		if (st == NULL)
			continue;
		mk_send_to(st, to);
		mk_stanza_unref(&st);
	}
}
