/*
 * session/reload.c - packs one plugin's slots before its reload, and unpacks them afterwards
 *
 * Sessions, entities and stanzas stay in this process. So each worker keeps references to them beside the
 * packed bytes, and a queued message keeps its journal record.
 */
#include "session/reload.h"

#include <meerkat/backlog.h>
#include "domain/claim.h"
#include "loop/worker.h"
#include "plugin/drop.h"
#include "session/pack.h"
#include "session/walk.h"
#include "base/ban.h"

#define REBUILT_SINCE 60 /* before this minor version, a slot without pack counts as rebuilt */

/* An entity or a session whose slots are in the next part of the packed bytes. */
struct owner {
	struct mk_entity *entity;   /* held */
	struct mk_session *session; /* ref, and paused; NULL: the entity's own slots */
	uint32_t first_stanza, end_stanza;
	bool is_kept;    /* by the plugin: a detached session, or a room */
	bool is_claimed; /* the entity's address, by the plugin */
	bool is_lost;
};

static _Thread_local struct mk_pack *packed;
static _Thread_local struct mk_buf owners;
static _Atomic(const struct mk_module *) reloaded;

bool mk_inst_is_reloaded(const struct mk_inst *i)
{
	return i != NULL && i->module == reloaded;
}

/* ---- what an owner has ------------------------------------------------------------------ */

enum { PACKABLE = 1, UNPACKABLE = 2, ROOM = 4, UNPACKABLE_ROOM = 8 };

static unsigned state_of(const struct mk_module *m, enum mk_slot_scope scope, void *slots)
{
	unsigned state = 0;

	for (uint32_t k = 0; slots != NULL && k < mk_slot_count(scope); k++) {
		bool is_room = scope == MK_SLOT_ENTITY && mk_slot_keeps(k);
		const struct mk_module *owner;

		if (!mk_slot_is_of(scope, k, m) || mk_slots_peek(slots, k) == NULL)
			continue;
		if (mk_slot_packing(scope, k, &owner) != NULL)
			state |= PACKABLE | (is_room ? ROOM : 0);
		else if (mk_slot_is_rebuilt(scope, k))
			continue;
		else if (is_room)
			state |= UNPACKABLE_ROOM;
		else if (m->plugin->abi_minor >= REBUILT_SINCE)
			state |= UNPACKABLE;
	}
	return state;
}

/* Whether state_of can find anything. If not, no session has to be visited. */
static bool may_have_state(const struct mk_module *m)
{
	const struct mk_module *owner;

	for (enum mk_slot_scope scope = MK_SLOT_SESSION; scope <= MK_SLOT_ENTITY; scope++)
		for (uint32_t k = 0; k < mk_slot_count(scope); k++)
			if (mk_slot_is_of(scope, k, m) &&
				(mk_slot_packing(scope, k, &owner) != NULL || !mk_slot_is_rebuilt(scope, k)))
				return true;
	return false;
}

/* The connections of a transport end with it. Its slots of workers and remote domains describe them. */
static bool is_transport(const struct mk_module *m)
{
	return m->plugin->transport != NULL;
}

static unsigned entity_state(const struct mk_module *m, const struct mk_entity *e)
{
	return e->domain == NULL && is_transport(m) ? 0 : state_of(m, MK_SLOT_ENTITY, e->slots);
}

static void end_session(struct mk_reload *r, struct mk_session *s)
{
	r->sessions_ended += !(s->flags & MK_SES_CLOSING);
	mk_session_close(s, MK_CLOSE_KICKED, "system-shutdown", "A plugin of the server was reloaded.");
}

/* ---- the trial -------------------------------------------------------------------------- */

struct trial {
	struct mk_reload *reload;
	bool ends_sessions;
};

static bool is_busy(const struct mk_module *m, const struct mk_entity *e, const struct mk_session *s)
{
	mk_pack_clear(packed);
	return mk_slots_pack_of(m, e, s, packed) != 0;
}

static bool try_entity(struct mk_entity *e, void *arg)
{
	const struct trial *t = arg;
	struct mk_reload *r = t->reload;
	unsigned shared = entity_state(r->module, e);

	mk_entity_keep(e);
	if ((shared & PACKABLE) && is_busy(r->module, e, NULL))
		r->busy_entities++;
	for (struct mk_session *s = e->sessions, *next; s != NULL; s = next) {
		unsigned own = state_of(r->module, MK_SLOT_SESSION, s->slots);

		next = s->next;
		if ((shared | own) & UNPACKABLE)
			r->unpackable++;
		else if ((own & PACKABLE) && is_busy(r->module, e, s))
			r->busy_sessions++;
		else
			continue;
		if (t->ends_sessions)
			end_session(r, s);
	}
	mk_entity_unkeep(e);
	return true;
}

static void try_worker(struct mk_worker *w, void *trial)
{
	packed = mk_pack_new_local();
	mk_entities_each(w, try_entity, trial);
	mk_pack_free(&packed);
}

void mk_reload_try(struct mk_reload *r)
{
	r->busy_sessions = r->busy_entities = r->unpackable = 0;
	if (may_have_state(r->module))
		mk_workers_call_together(try_worker, &(struct trial){ r, false });
}

void mk_reload_end_unfit(struct mk_reload *r)
{
	mk_workers_call_together(try_worker, &(struct trial){ r, true });
}

/* ---- packing ---------------------------------------------------------------------------- */

static struct mk_inst *inst_at(const struct mk_module *m, const struct mk_entity *e)
{
	return mk_entity_inst(e, mk_strz(m->plugin->name));
}

/* A command or a late job can still send something while the workers are paused. That has to wait. */
static void pack_owner(const struct mk_module *m, struct mk_entity *e, struct mk_session *s, bool is_kept)
{
	struct owner o = { .entity = e, .first_stanza = packed->stanzas_n, .is_kept = is_kept };
	size_t part = mk_pack_part(packed);

	o.is_lost = mk_slots_pack_of(m, e, s, packed) != 0;
	mk_pack_part_end(packed, part);
	o.end_stanza = packed->stanzas_n;
	mk_entity_hold(e);
	if (s != NULL) {
		o.session = mk_session_ref(s);
		mk_session_pause(s, true);
		if (is_kept)
			s->keeper = NULL;
	} else if (is_kept) {
		o.is_claimed = mk_claim_is_of(inst_at(m, e), e->jid);
		if (o.is_lost)
			mk_slots_let_go(e);
	}
	mk_buf_add(&owners, &o, sizeof o);
}

static bool pack_entity(struct mk_entity *e, void *arg)
{
	struct mk_reload *r = arg;
	const struct mk_module *m = r->module;
	unsigned state = entity_state(m, e);

	if (state & UNPACKABLE_ROOM)
		r->rooms_closed++;
	if (state & PACKABLE)
		pack_owner(m, e, NULL, state & ROOM);
	for (struct mk_session *s = e->sessions; s != NULL; s = s->next) {
		bool is_kept = s->keeper != NULL && s->keeper->module == m;

		if (is_kept || (state_of(m, MK_SLOT_SESSION, s->slots) & PACKABLE))
			pack_owner(m, e, s, is_kept);
	}
	return true;
}

static bool may_have_owners(const struct mk_module *m)
{
	MK_LIST_EACH(n, &m->insts)
		if (mk_inst_may_keep_sessions(MK_CONTAINER(n, struct mk_inst, module_node)))
			return true;
	return may_have_state(m);
}

static void pack_worker(struct mk_worker *w, void *arg)
{
	const struct mk_reload *r = arg;
	size_t part;

	packed = mk_pack_new_local();
	part = mk_pack_part(packed);
	if (!is_transport(r->module))
		mk_worker_slots_pack_of(r->module, packed);
	mk_pack_part_end(packed, part);
	if (may_have_owners(r->module))
		mk_entities_each(w, pack_entity, arg);
}

void mk_reload_pack(struct mk_reload *r)
{
	mk_workers_call_together(pack_worker, r);
	reloaded = r->module;
	mk_inst_ends(MK_ENDS_SESSIONS, NULL); /* a stop would end the sessions' pause */
}

/* ---- unpacking -------------------------------------------------------------------------- */

static void unpack_owner(const struct mk_module *m, struct owner *o, struct mk_unpack *u)
{
	struct mk_inst *i = inst_at(m, o->entity);
	struct mk_session *s = o->session;

	o->is_lost |= i == NULL || (s != NULL && (s->flags & MK_SES_CLOSING));
	if (o->is_lost)
		return;
	if (s != NULL) {
		mk_session_pause(s, false);
		if (o->is_kept)
			s->keeper = i;
		mk_session_changed(s);
	}
	/* The new instance may have another address for its service. */
	o->is_lost = !mk_slots_unpack(o->entity, s, u) ||
		(o->is_claimed && !mk_claim_is_of(i, o->entity->jid));
}

static void unpack_worker(struct mk_worker *, void *arg)
{
	const struct mk_reload *r = arg;
	struct mk_unpack all = { .p = packed->p, .end = packed->p + packed->n, .local = packed };
	struct mk_unpack part = mk_unpack_part(&all);

	mk_worker_slots_unpack(&part);
	for (size_t at = 0; at < owners.n; at += sizeof(struct owner)) {
		part = mk_unpack_part(&all);
		unpack_owner(r->module, (struct owner *)(owners.p + at), &part);
	}
}

/* Ends what depends on the lost slots. The messages that waited in them for a session are routed again. */
static void end_owner(struct mk_reload *r, const struct owner *o)
{
	if (o->session != NULL) {
		for (uint32_t k = o->first_stanza; k < o->end_stanza; k++) {
			struct mk_stanza *s = packed->stanzas[k];

			if (mk_stanza_is_kept(s) && s->to != NULL && mk_jid_bare_eq(s->to, o->entity->jid))
				mk_redeliver(s, s->to);
		}
		end_session(r, o->session);
	} else if (o->is_kept) {
		r->rooms_closed++;
		mk_slots_let_go(o->entity);
	} else {
		for (struct mk_session *s = o->entity->sessions, *next; s != NULL; s = next) {
			next = s->next;
			end_session(r, s);
		}
	}
}

static void resume_worker(struct mk_worker *, void *reload)
{
	for (size_t at = 0; at < owners.n; at += sizeof(struct owner)) {
		struct owner *o = (struct owner *)(owners.p + at);

		if (o->is_lost)
			end_owner(reload, o);
		if (o->session != NULL)
			mk_session_unref(&o->session);
		mk_entity_release(o->entity);
	}
	mk_buf_free(&owners);
	mk_pack_free(&packed);
}

void mk_reload_unpack(struct mk_reload *r)
{
	reloaded = NULL;
	mk_inst_ends(MK_ENDS_SESSIONS, mk_sessions_drop);
	mk_workers_call_together(unpack_worker, r);
	mk_workers_call_together(resume_worker, r);
}

/* ---- a stop ----------------------------------------------------------------------------- */

struct count {
	const struct mk_inst *inst;
	unsigned sessions;
};

static bool count_session(struct mk_session *s, void *arg)
{
	struct count *c = arg;
	const struct mk_module *m = c->inst->module;

	c->sessions += state_of(m, MK_SLOT_SESSION, s->slots) != 0 && inst_at(m, s->entity) == c->inst;
	return true;
}

static void count_worker(struct mk_worker *, void *count)
{
	mk_sessions_slice(mk_call_cursor(), count_session, count);
}

unsigned mk_sessions_with_state(const struct mk_inst *i)
{
	struct count c = { i, 0 };

	if (may_have_state(i->module))
		mk_workers_call(count_worker, &c);
	return c.sessions;
}
