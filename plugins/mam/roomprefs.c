/*
 * mam/roomprefs.c - whose messages a room's archive keeps: XEP-0441 for rooms, as MongooseIM has it
 *
 * The lists name occupants (room@service/nick). A room has no roster, so `roster` counts as `always`.
 * They are read before a room's first message, and stay in a slot of its entity. Jobs and their callbacks
 * get the instance of the room's plugin, not ours.
 */
#include "mam.h"
#include "workarounds.h"

static uint32_t slot;
static _Thread_local uint32_t forgotten;       /* counts calls of room_prefs_forget */

static void slot_fini(void *data) { prefs_clear(data); }

int room_prefs_load(struct mk_module *m)
{
	static const struct mk_slot s = { .size = sizeof s, .scope = MK_SLOT_ENTITY | MK_SLOT_REBUILT,
		.bytes = sizeof(struct prefs), .fini = slot_fini };

	return mk_slot_register(m, &s, &slot);
}

static bool is_enabled(const struct mk_inst *i)
{
	return mk_workaround(i, &wa_room_preferences) &&
		((const struct mam_conf *)mk_inst_conf(i))->preferences;
}

static const struct prefs *cached(const struct mk_jid *room)
{
	const struct mk_entity *e = mk_entity_find(room);

	return e != NULL ? mk_entity_slot_peek(e, slot) : NULL;
}

/* They stay for a message that is under way. */
void room_prefs_forget(struct mk_entity *e)
{
	struct prefs *p = mk_entity_slot_peek(e, slot);

	forgotten++;
	if (p != NULL)
		p->is_stale = true;
}

/* Takes the lists of p, if the room is in memory. */
static void cache(const struct mk_jid *room, struct prefs *p)
{
	struct mk_entity *e = mk_entity_find(room);

	if (e == NULL)
		return;
	prefs_clear(mk_entity_slot(e, slot));
	*(struct prefs *)mk_entity_slot(e, slot) = *p;
	memset(p, 0, sizeof *p);
}

bool room_prefs_want(const struct mk_inst *i, const struct mk_jid *room, const struct mk_jid *occupant)
{
	const struct prefs *p = is_enabled(i) ? cached(room) : NULL;

	return p == NULL || prefs_want(p, occupant) != 0;
}

enum mk_store_status room_prefs_erase(struct mk_store *st, const struct mk_jid *room)
{
	const struct owner o = owner_of(room);
	const struct mk_value key[] = { mk_text(o.domain), mk_text(o.user) };
	enum mk_store_status s = mk_delete(st, &archive_prefs, key);

	return s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
}

/* ---- before a message ------------------------------------------------------------------- */

struct loading { struct prefs p; bool is_read; uint32_t forgotten; mk_ev_done_fn *then; };

static void load_work(struct mk_inst *, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	struct loading *l = data;

	l->is_read = prefs_read(st, ev->to, &l->p) == MK_STORE_OK;
}

static enum mk_verdict load_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct loading *l = data;
	mk_ev_done_fn *then = l->then;
	bool is_read = l->is_read;

	l->p.is_stale = l->forgotten != forgotten;
	if (l->is_read)
		cache(ev->to, &l->p);
	prefs_clear(&l->p);
	mk_free(l);
	if (!is_read)
		return mk_ev_refuse(ev, mk_store_error(MK_STORE_RETRY), NULL);
	return then(i, ev, NULL);
}

enum mk_verdict svc_load_prefs(struct mk_inst *i, struct mk_ev_stanza *ev, mk_ev_done_fn *then)
{
	struct loading *l;

	if (!is_enabled(i) || (cached(ev->to) != NULL && !cached(ev->to)->is_stale))
		return MK_NEXT;
	l = mk_alloc(sizeof *l);
	l->then = then;
	l->forgotten = forgotten;
	return mk_ev_job_then(ev, load_work, load_done, l);
}

/* ---- requests ---------------------------------------------------------------------------- */

static int request_work(struct mk_inst *, struct mk_iq_req *r, struct mk_store *st)
{
	struct prefs *p = *mk_iq_data(r);

	return mk_store_code(mk_iq_is_set(r) ? prefs_write(st, mk_iq_to(r), p)
		: prefs_read(st, mk_iq_to(r), p));
}

static void request_done(struct mk_inst *, struct mk_iq_req *r, int err)
{
	struct prefs *p = *mk_iq_data(r);
	struct mk_elem *answer = prefs_elem(mk_iq_arena(r), mk_elem_xmlns(mk_iq_payload(r)), p);

	prefs_clear(p);
	if (err == 0)
		mk_iq_result(r, answer);
}

enum mk_verdict svc_prefs(struct mk_inst *i, struct mk_iq_req *r)
{
	struct prefs *p = mk_arena_alloc(mk_iq_arena(r), sizeof *p);
	uint16_t error = is_enabled(i) ? 0 : MK_ERR_FEATURE_NOT_IMPLEMENTED;

	if (error == 0 && mk_iq_is_set(r))
		error = prefs_parse(i, mk_iq_payload(r), p);
	if (error != 0) {
		mk_iq_error(r, error, NULL);
		return MK_DONE;
	}
	*mk_iq_data(r) = p;
	return mk_iq_job_then(r, request_work, request_done);
}
