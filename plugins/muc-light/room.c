/*
 * muc-light/room.c - rooms in memory
 *
 * At a room's home, its entity's slot has a copy of the room while it is in use. When the room is
 * changed by somebody else than a request to it, the slot hears of the new version, and the copy is
 * read again before the next stanza.
 */
#include "light.h"

#include <stdatomic.h>
#include <stdio.h>

#include <meerkat/reconcile.h>

struct place {
	struct mk_inst *inst;
	struct mk_entity *entity;
	struct room *room;             /* ref; NULL: not known                  */
	int64_t known;                 /* there is one of this version          */
	struct mk_timer *idle;
	bool is_used;                  /* since idle began                      */
	/* Of each occupant, in the order of the room: a backlog may arrive between current messages. */
	struct said { uint16_t second, messages; } *said;
};
static uint32_t place_slot;

/* ---- copies -------------------------------------------------------------------------- */

struct room *room_new(const struct mk_jid *jid, int64_t version, const struct mk_elem *config,
	struct affs *occupants)
{
	struct room *r = mk_alloc(sizeof *r);

	r->refs = 1;
	r->arena = mk_arena_new();
	r->jid = mk_jid_ref(jid);
	r->version = version;
	r->config = config != NULL ? mk_elem_copy(r->arena, config) : NULL;
	r->occupants = *occupants;
	*occupants = (struct affs){ 0 };
	return r;
}

struct room *room_ref(struct room *r)
{
	atomic_fetch_add(&r->refs, 1);
	return r;
}

void room_unref(struct room **rp)
{
	struct room *r = *rp;

	*rp = NULL;
	if (r == NULL || atomic_fetch_sub(&r->refs, 1) != 1)
		return;
	affs_clear(&r->occupants);
	mk_jid_unref(&r->jid);
	mk_arena_free(&r->arena);
	mk_free(r);
}

/* ---- where they are ------------------------------------------------------------------ */

static void place_fini(void *data)
{
	struct place *p = data;

	mk_timer_stop(&p->idle);
	if (p->room != NULL)
		mk_metric_add(p->inst, ROOMS, -1);
	room_unref(&p->room);
	mk_free(p->said);
}

int rooms_load(struct mk_module *m)
{
	static const struct mk_slot slot = { .size = sizeof slot, .bytes = sizeof(struct place),
		.scope = MK_SLOT_ENTITY | MK_SLOT_KEEPS | MK_SLOT_REBUILT, .fini = place_fini };

	return mk_slot_register(m, &slot, &place_slot);
}

static void idle(struct mk_inst *i, void *data)
{
	const struct light_conf *c = mk_inst_conf(i);
	struct place *p = data;

	p->idle = NULL;
	if (!p->is_used) {
		mk_entity_slot_clear(p->entity, place_slot);
		return;
	}
	p->is_used = false;
	p->idle = mk_timer_start(i, c->hibernate, idle, p);
}

static struct place *place_of(struct mk_inst *i, struct mk_entity *e)
{
	const struct light_conf *c = mk_inst_conf(i);
	struct place *p = mk_entity_slot(e, place_slot);

	if (p->entity == NULL) {
		p->inst = i;
		p->entity = e;
		p->idle = mk_timer_start(i, c->hibernate, idle, p);
	}
	p->is_used = true;
	return p;
}

struct room *room_peek(const struct mk_entity *e)
{
	const struct place *p = e != NULL ? mk_entity_slot_peek(e, place_slot) : NULL;

	return p != NULL ? p->room : NULL;
}

void room_put(struct mk_inst *i, struct mk_entity *e, struct room *r)
{
	struct place *p;

	if (r == NULL) {
		mk_entity_slot_clear(e, place_slot);
		return;
	}
	p = place_of(i, e);
	if (p->room == NULL)
		mk_metric_add(i, ROOMS, 1);
	r = room_ref(r);
	room_unref(&p->room);
	p->room = r;
	if (p->known < r->version)
		p->known = r->version;
	mk_free(p->said);
	p->said = NULL;
}

bool room_may_speak(struct mk_inst *i, struct mk_entity *e, const struct occupant *who, int64_t written_ms)
{
	const struct light_conf *c = mk_inst_conf(i);
	struct place *p = place_of(i, e);
	uint16_t second = (uint16_t)(written_ms / 1000);
	struct said *said;

	if (c->message_rate == 0)
		return true;
	if (p->said == NULL)
		p->said = mk_alloc(p->room->occupants.n * sizeof *p->said);
	said = &p->said[who - p->room->occupants.v];
	if (said->second != second)
		*said = (struct said){ second, 0 };
	if (said->messages >= c->message_rate)
		return false;
	said->messages++;
	return true;
}

/* ---- reading them -------------------------------------------------------------------- */

bool room_is_needed(struct mk_inst *, struct mk_entity *e, const struct mk_stanza *s)
{
	const struct place *p = mk_entity_slot_peek(e, place_slot);
	enum mk_stanza_type type = mk_stanza_type(s);

	if (p != NULL && p->room != NULL && p->room->version >= p->known)
		return false;
	return mk_stanza_kind(s) == MK_MESSAGE ? type != MK_TYPE_ERROR
		: type == MK_TYPE_GET || type == MK_TYPE_SET;
}

int room_load(struct mk_inst *i, struct mk_store *st, const struct mk_jid *bare,
	const struct mk_stanza *, void **state_out)
{
	struct room *r = NULL;
	int err = room_read(st, bare, &r, NULL);

	mk_metric_add(i, err < 0 ? FAILED : LOADED, 1);
	*state_out = r;
	return err;
}

void room_loaded(struct mk_inst *i, struct mk_entity *e, void *state)
{
	struct room *r = state;

	if (r != NULL || mk_entity_slot_peek(e, place_slot) != NULL)
		room_put(i, e, r);
	room_unref(&r);
}

/* ---- what others have changed -------------------------------------------------------- */

#define CHANGED "changed"

static void on_changed(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *)
{
	struct place *p = e != NULL ? place_of(i, e) : NULL;
	int64_t version;

	if (p != NULL && mk_parse_int(m->bytes, 0, INT64_MAX, &version) == 0 && version > p->known)
		p->known = version;
}

struct rereading { const struct mk_jid *jid; void *room; int err; };

static void reread(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct rereading *x = data;

	x->err = room_load(i, st, x->jid, NULL, &x->room);
}

static int was_reread(struct mk_inst *i, struct mk_reconcile *ev, void *data)
{
	struct rereading *x = data;
	int err = x->err;

	if (err == 0)
		room_loaded(i, ev->entity, x->room);
	mk_free(x);
	return err;
}

/* The room may have changed on another node. The cached one stays in use until storage answers. */
static int reconcile(struct mk_inst *, struct mk_reconcile *ev)
{
	struct rereading *x;

	if (room_peek(ev->entity) == NULL)
		return 0;
	x = mk_alloc(sizeof *x);
	*x = (struct rereading){ mk_entity_jid(ev->entity), NULL, -MK_ECLOSED };
	return mk_reconcile_job(ev, reread, was_reread, x);
}

int rooms_start(struct mk_inst *i)
{
	static const struct mk_reconcile_ops ops = { .size = sizeof ops, .priority = MK_RECONCILE_RULES,
		.causes = MK_RECONCILE_DROPPED, .run = reconcile };
	int err = mk_cluster_handle(i, CHANGED, 1, on_changed);

	return err < 0 ? err : mk_reconcile_register(i, &ops);
}

void room_changed(struct mk_inst *i, const struct mk_jid *room, int64_t version)
{
	char text[24];

	snprintf(text, sizeof text, "%lld", (long long)version);
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = 1, .name = CHANGED, .node = MK_CLUSTER_HOME, .about = room,
		.bytes = mk_strz(text) });
}
