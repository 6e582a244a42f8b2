/*
 * muc/life.c - opens a room, and closes it when it is empty or idle
 */
#include "protocol.h"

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
	room_attach(r);
	mk_metric_add(i, ROOMS, 1);
	if (muc_is_clustered(i))
		replica_open(r);
	return r;
}

void room_close(struct room *r)
{
	mk_entity_slot_clear(r->entity, room_slot);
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

struct room *room_restore(struct mk_inst *i, struct mk_entity *e, struct loaded *l)
{
	struct room *r = room_open(i, e);

	loaded_apply(r, l);
	memcpy(r->secret, l->secret, sizeof r->secret);
	r->activity = l->activity;
	listing_update(r);
	mk_metric_add(i, LOADED, 1);
	return r;
}

void room_loaded(struct mk_inst *i, struct mk_entity *e, struct loaded *l)
{
	struct room *r = room_restore(i, e, l);

	for (uint32_t k = 0; k < l->history_n; k++)
		history_add(r, l->history[k].stanza, l->history[k].time_ms, 0);
	undecided_open(r);
	room_check(r);
}

/* ---- a room that nobody configures ------------------------------------------------------------- */

/* Dino creates such rooms. Prosody's lock lasts as long. */
enum { LOCK_MS = 5 * 60 * 1000, ANSWER_MS = 20 * 1000 };

static void on_unlocked(struct mk_inst *i, const struct mk_stanza *answer, void *)
{
	if (answer != NULL && mk_stanza_type(answer) == MK_TYPE_ERROR)
		mk_log(i, MK_INFO, "a new room can't take the default settings, and stays locked", "room=%s",
			mk_jid_full(mk_stanza_from(answer)));
}

static void accept_defaults(struct mk_inst *i, void *data)
{
	struct room *r = data;
	struct mk_stanza *s;

	r->unlocking = NULL;
	if (!r->is_locked)
		return;
	s = mk_stanza_new(MK_IQ, "set", r->jid, r->jid);
	mk_form_add(mk_elem_add(mk_stanza_root(s), "query", NS_MUC_OWNER), "submit", FORM_CONFIG);
	mk_iq_ask(i, &s, ANSWER_MS, on_unlocked, NULL);
}

void room_lock(struct room *r)
{
	r->is_locked = true;
	r->unlocking = mk_timer_start(r->inst, LOCK_MS, accept_defaults, r);
}
