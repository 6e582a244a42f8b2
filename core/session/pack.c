/*
 * session/pack.c - see pack.h
 *
 * A record holds the address, the sessions, and then the slots: those of the entity, and those of
 * each session. So a plugin finds all sessions there when it reads what belongs to one of them. The
 * sessions' delivery records come last, where older versions neither write nor read anything.
 */
#include "session/pack.h"

#include "base/cluster_ops.h"
#include "domain/region.h"
#include "loop/slices.h"
#include "loop/worker.h"
#include "plugin/drop.h"
#include "session/backlog.h"
#include "session/busy.h"
#include "session/credential.h"
#include "session/delivered.h"
#include "store/journal.h"
#include "base/ban.h"

#define VERSION 1

/* OVER: something of the session is lost on the way, so it can't go on. */
enum connection { NEVER_HAD, DID_NOT_COME, CAME, OVER };

static const struct mk_dispatch *dispatch_of(const struct mk_entity *e)
{
	return mk_dispatch(e->domain != NULL ? e->domain->type : mk_global_type);
}

struct mk_inst *mk_entity_inst(const struct mk_entity *e, struct mk_str plugin)
{
	const struct mk_dispatch *d = dispatch_of(e);

	for (uint32_t k = 0; k < d->inst_count; k++)
		if (mk_str_eqz(plugin, d->insts[k]->module->plugin->name))
			return d->insts[k];
	return NULL;
}

/* ---- writing ------------------------------------------------------------------------ */

static void pack_head(const struct mk_module *m, const struct mk_slot *how, struct mk_pack *p)
{
	mk_pack_str(p, mk_strz(m->plugin->name));
	mk_pack_str(p, mk_strz(how->name));
	mk_pack_int(p, how->version);
}

/* Slot k of s, or, if that is NULL, of e. After an error p is as it was. */
static int pack_slot(const struct mk_entity *e, const struct mk_session *s, uint32_t k, struct mk_pack *p)
{
	const void *data = mk_slots_peek(s != NULL ? s->slots : e->slots, k);
	const struct mk_module *m;
	const struct mk_slot *how = data != NULL
		? mk_slot_packing(s != NULL ? MK_SLOT_SESSION : MK_SLOT_ENTITY, k, &m) : NULL;
	struct mk_inst *i = how != NULL ? mk_entity_inst(e, mk_strz(m->plugin->name)) : NULL;
	size_t start = p->n, part;
	uint32_t fds_n = p->fds_n;
	int r;

	if (i == NULL)
		return 0;
	part = mk_pack_part(p);
	pack_head(m, how, p);
	r = how->pack(i, e, s, data, p);
	mk_pack_part_end(p, part);
	if (r != 0) {
		p->n = start;
		p->fds_n = fds_n;
	}
	return r;
}

/* It has the form of a slot, which older versions skip. No plugin can have this name. */
#define CREDENTIAL MK_STR(":credential")
#define NO_TOKEN MK_STR(":no-token")

static void pack_of_login(struct mk_str name, int64_t value, struct mk_pack *p)
{
	size_t part = mk_pack_part(p);

	mk_pack_str(p, name);
	mk_pack_str(p, MK_STR("id"));
	mk_pack_int(p, 1);
	mk_pack_int(p, value);
	mk_pack_part_end(p, part);
}

/* Packs the slots of s, or those of e if s is NULL. m NULL: of all plugins. */
static int pack_slots(const struct mk_module *m, const struct mk_entity *e, const struct mk_session *s,
	struct mk_pack *p, bool *has_any)
{
	enum mk_slot_scope scope = s != NULL ? MK_SLOT_SESSION : MK_SLOT_ENTITY;
	size_t start = p->n;

	for (uint32_t k = 0; k < mk_slot_count(scope); k++) {
		int r = m == NULL || mk_slot_is_of(scope, k, m) ? pack_slot(e, s, k, p) : 0;
		if (r != 0 && !p->is_forced)
			return r;
	}
	if (m == NULL && mk_session_credential(s) != 0)
		pack_of_login(CREDENTIAL, mk_session_credential(s), p);
	if (m == NULL && s != NULL && s->gets_no_token)
		pack_of_login(NO_TOKEN, 1, p);
	*has_any |= p->n != start;
	mk_pack_part_end(p, mk_pack_part(p));          /* an empty one is the end */
	return 0;
}

int mk_slots_pack_of(const struct mk_module *m, const struct mk_entity *e, const struct mk_session *s,
	struct mk_pack *p)
{
	return pack_slots(m, e, s, p, &(bool){ false });
}

/* Packs the slot on trial. */
static bool slot_is_ready(const struct mk_entity *e, const struct mk_session *s, uint32_t k,
	struct mk_pack *p)
{
	size_t start = p->n;
	uint32_t fds_n = p->fds_n;
	int r = pack_slot(e, s, k, p);

	p->n = start;
	p->fds_n = fds_n;
	return r == 0;
}

bool mk_session_slots_are_ready(const struct mk_session *s, struct mk_pack *p)
{
	for (uint32_t k = 0; k < mk_slot_count(MK_SLOT_SESSION); k++)
		if (!slot_is_ready(s->entity, s, k, p))
			return false;
	return true;
}

const struct mk_module *mk_entity_dropped_by(const struct mk_entity *e, struct mk_pack *p)
{
	const struct mk_module *m;

	for (uint32_t k = 0; e->domain != NULL && k < mk_slot_count(MK_SLOT_ENTITY); k++) {
		if (!mk_slot_keeps(k) || mk_slots_peek(e->slots, k) == NULL)
			continue;
		if (mk_slot_packing(MK_SLOT_ENTITY, k, &m) == NULL ? !mk_slot_is_rebuilt(MK_SLOT_ENTITY, k)
		    : p != NULL && !slot_is_ready(e, NULL, k, p))
			return m;
	}
	return NULL;
}

/* The client has to send again what is not durable, which it does only when it resumes. */
static bool has_unfinished_input(struct mk_session *s)
{
	return s->in_pending != 0 || mk_session_in_durable(s) != mk_session_in_count(s);
}

static int pack_connection(struct mk_session *s, struct mk_pack *p)
{
	struct mk_stream *st = s->stream;
	size_t start = p->n, part;
	uint32_t fds_n = p->fds_n;
	int r;

	if (p->is_forced && !mk_session_slots_are_ready(s, p)) {
		mk_pack_int(p, OVER);
		return 0;
	}
	if (st != NULL && p->with_streams && !(p->is_forced && has_unfinished_input(s))) {
		mk_pack_int(p, CAME);
		part = mk_pack_part(p);
		r = mk_transport->pack(st, p);
		mk_pack_part_end(p, part);
		if (r == 0)
			s->flags |= MK_SES_PACKED;
		if (r == 0 || (r == -MK_EAGAIN && !p->is_forced))
			return r;
		p->n = start;
		p->fds_n = fds_n;
	}
	mk_pack_int(p, st != NULL || s->is_ending ? DID_NOT_COME : NEVER_HAD);
	return 0;
}

static bool is_open(const struct mk_session *s)
{
	return (s->flags & (MK_SES_OPEN | MK_SES_CLOSING)) == MK_SES_OPEN;
}

static int pack_session(struct mk_session *s, struct mk_pack *p)
{
	size_t part = mk_pack_part(p);
	int r;

	if (!is_open(s) || ((s->in_pending != 0 || s->is_ending) && !p->is_copy && !p->is_forced))
		return -MK_EAGAIN;
	mk_pack_str(p, mk_jid_resource(s->jid));
	mk_pack_int(p, (s->flags & MK_SES_AVAILABLE) != 0);
	mk_pack_int(p, s->priority);
	mk_pack_int(p, s->since_ms);
	mk_pack_int(p, s->durability);
	mk_pack_str(p, s->keeper != NULL ? mk_strz(s->keeper->module->plugin->name) : MK_STR_NONE);
	r = mk_acks_pack(s, p);
	if (r == 0)
		r = pack_connection(s, p);
	/* The backup node has the messages of a backlog already (mk_stanza_keep). */
	if (r == 0 && !p->is_copy)
		mk_backlog_pack(s, p);
	mk_pack_part_end(p, part);
	return r;
}

/* s, or the next one that belongs into p. */
static struct mk_session *from(struct mk_session *s, const struct mk_pack *p)
{
	while (s != NULL && ((p->is_copy && !(s->flags & MK_SES_COPIED)) || (p->is_forced && !is_open(s))))
		s = s->next;
	return s;
}

/* For all sessions, or for none. */
static void pack_records(struct mk_session *first, struct mk_pack *p)
{
	size_t start = p->n;
	bool has_any = false;

	for (struct mk_session *s = first; s != NULL; s = from(s->next, p))
		has_any |= mk_delivered_pack(s, p);
	if (!has_any)
		p->n = start;
}

static int pack(const struct mk_entity *e, struct mk_pack *p)
{
	struct mk_session *first = from(e->sessions, p);
	bool has_any = first != NULL;
	int r = !p->is_copy && !p->is_forced && (e->held != 0 || e->queue_n != 0) ? -MK_EAGAIN : 0, n = 0;

	for (struct mk_session *s = first; s != NULL; s = from(s->next, p))
		n++;
	mk_pack_int(p, VERSION);
	mk_pack_jid(p, e->jid);
	mk_pack_int(p, n);
	for (struct mk_session *s = first; r == 0 && s != NULL; s = from(s->next, p))
		r = pack_session(s, p);
	if (r == 0)
		r = pack_slots(NULL, e, NULL, p, &has_any);
	for (struct mk_session *s = first; r == 0 && s != NULL; s = from(s->next, p))
		r = pack_slots(NULL, e, s, p, &has_any);
	if (r == 0)
		pack_records(first, p);
	return r == 0 && !has_any ? -MK_ENOENT : r;
}

int mk_entity_pack(const struct mk_entity *e, struct mk_pack *p)
{
	int r;

	MK_CHECK(e, MK_ENTITY_MAGIC);
	mk_pack_clear(p);
	mk_entity_stays_here(e);
	r = pack(e, p);
	if (r < 0) {
		mk_pack_clear(p);
		mk_entity_stays_here(e);
	}
	return r;
}

int mk_entity_copy(const struct mk_entity *e, struct mk_pack *p, bool *is_behind_out)
{
	MK_CHECK(e, MK_ENTITY_MAGIC);
	p->is_copy = true;
	*is_behind_out = false;
	for (struct mk_session *s = from(e->sessions, p); s != NULL; s = from(s->next, p))
		*is_behind_out |= mk_session_in_durable(s) != mk_session_in_count(s);
	return from(e->sessions, p) != NULL ? pack(e, p) : -MK_ENOENT;
}

void mk_entity_stays_here(const struct mk_entity *e)
{
	for (struct mk_session *s = e->sessions; s != NULL; s = s->next)
		s->flags &= (uint16_t)~MK_SES_PACKED;
}

/* Of any host type; NULL: the plugin does not run. */
static struct mk_inst *any_inst(const struct mk_module *m)
{
	struct mk_list *n = m->insts.next;

	return n != &m->insts ? MK_CONTAINER(n, struct mk_inst, module_node) : NULL;
}

void mk_worker_slots_pack_of(const struct mk_module *only, struct mk_pack *p)
{
	for (uint32_t k = 0; k < mk_slot_count(MK_SLOT_WORKER); k++) {
		const void *data = mk_slots_peek(mk_self->slots, k);
		const struct mk_module *m;
		const struct mk_slot *how = mk_slot_packing(MK_SLOT_WORKER, k, &m);
		size_t part;

		if (data == NULL || how == NULL || any_inst(m) == NULL || (only != NULL && m != only))
			continue;
		part = mk_pack_part(p);
		pack_head(m, how, p);
		if (how->pack(any_inst(m), NULL, NULL, data, p) == 0) {
			mk_pack_part_end(p, part);
		} else {
			mk_pack_part_drop(p, part);
			mk_log(any_inst(m), MK_WARN, "a worker's slot could not be packed",
				"slot=%s", how->name);
		}
	}
}

/* ---- weighing ----------------------------------------------------------------------- */

/* Estimates the memory that a slot points to by its packed size. */
static void weigh_slots(const struct mk_entity *e, const struct mk_session *s, struct mk_pack *p,
	void (*add)(void *arg, const struct mk_module *m, size_t bytes), void *arg)
{
	enum mk_slot_scope scope = s != NULL ? MK_SLOT_SESSION : MK_SLOT_ENTITY;
	void *slots = s != NULL ? s->slots : e->slots;

	for (uint32_t k = 0; slots != NULL && k < mk_slot_count(scope); k++) {
		const void *data = mk_slots_peek(slots, k);
		const struct mk_module *m;
		const struct mk_slot *how = data != NULL ? mk_slot_packing(scope, k, &m) : NULL;
		struct mk_inst *i = how != NULL ? mk_entity_inst(e, mk_strz(m->plugin->name)) : NULL;
		size_t bytes;

		if (data == NULL)
			continue;
		m = mk_slot_module(scope, k, &bytes);
		mk_pack_clear(p);
		if (i != NULL)
			(void)how->pack(i, e, s, data, p);
		add(arg, m, bytes + p->n);
	}
}

void mk_entity_weigh(const struct mk_entity *e, struct mk_pack *p,
	void (*add)(void *arg, const struct mk_module *m, size_t bytes), void *arg)
{
	weigh_slots(e, NULL, p, add, arg);
	for (struct mk_session *s = e->sessions; s != NULL; s = s->next)
		weigh_slots(e, s, p, add, arg);
}

/* ---- reading ------------------------------------------------------------------------ */

/* Returns -1 if the plugin no longer has such a slot. */
static int find_slot(enum mk_slot_scope scope, struct mk_str plugin, struct mk_str name,
	const struct mk_slot **how)
{
	for (uint32_t k = 0; k < mk_slot_count(scope); k++) {
		const struct mk_module *m;
		*how = mk_slot_packing(scope, k, &m);
		if (*how != NULL && mk_str_eqz(plugin, m->plugin->name) && mk_str_eqz(name, (*how)->name))
			return (int)k;
	}
	return -1;
}

static void clear(struct mk_entity *e, struct mk_session *s, uint32_t slot)
{
	if (s != NULL)
		mk_session_slot_clear(s, slot);
	else
		mk_entity_slot_clear(e, slot);
}

static bool unpack_slot(struct mk_entity *e, struct mk_session *s, struct mk_unpack *u)
{
	struct mk_str plugin = mk_unpack_str(u), name = mk_unpack_str(u);
	uint32_t version = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	struct mk_inst *i = mk_entity_inst(e, plugin);
	const struct mk_slot *how;
	int slot = find_slot(s != NULL ? MK_SLOT_SESSION : MK_SLOT_ENTITY, plugin, name, &how), r;

	if (s != NULL && mk_str_eq(plugin, CREDENTIAL)) {
		mk_session_set_credential(s, mk_unpack_int(u, 1, INT64_MAX));
		s->flags |= u->has_failed ? MK_SES_DAMAGED : 0;
	}
	if (s != NULL && mk_str_eq(plugin, NO_TOKEN))
		s->gets_no_token = true;
	if (i == NULL || slot < 0 || u->has_failed)
		return true;
	clear(e, s, (uint32_t)slot);
	r = how->unpack(i, e, s, s != NULL ? mk_session_slot(s, (uint32_t)slot)
	                                   : mk_entity_slot(e, (uint32_t)slot), u, version);
	if (r == 0 && !u->has_failed)
		return true;
	mk_log(i, MK_WARN, "what another version of the plugin kept can't be read",
		"jid=%s slot=%s version=%u", mk_jid_full(s != NULL ? s->jid : e->jid), how->name, version);
	clear(e, s, (uint32_t)slot);
	if (s != NULL)
		s->flags |= MK_SES_DAMAGED;
	return false;
}

bool mk_slots_unpack(struct mk_entity *e, struct mk_session *s, struct mk_unpack *u)
{
	struct mk_unpack part = mk_unpack_part(u);
	bool is_whole = true;

	for (; !mk_unpack_is_at_end(&part); part = mk_unpack_part(u))
		is_whole &= unpack_slot(e, s, &part);
	return is_whole;
}

void mk_worker_slots_unpack(struct mk_unpack *all)
{
	while (!mk_unpack_is_at_end(all)) {
		struct mk_unpack u = mk_unpack_part(all);
		struct mk_str plugin = mk_unpack_str(&u), name = mk_unpack_str(&u);
		uint32_t version = (uint32_t)mk_unpack_int(&u, 0, UINT32_MAX);
		const struct mk_slot *how;
		int slot = find_slot(MK_SLOT_WORKER, plugin, name, &how);
		size_t size;
		struct mk_inst *i = slot >= 0 && !u.has_failed
			? any_inst(mk_slot_module(MK_SLOT_WORKER, (uint32_t)slot, &size)) : NULL;

		if (i != NULL &&
		    (how->unpack(i, NULL, NULL, mk_worker_slot((uint32_t)slot), &u, version) < 0 ||
		     u.has_failed))
			mk_log(i, MK_WARN, "a worker's slot of the old program can't be read",
				"slot=%s version=%u", how->name, version);
	}
}

static void unpack_connection(struct mk_session *s, struct mk_unpack *u)
{
	enum connection had = (enum connection)mk_unpack_int(u, NEVER_HAD, OVER);
	struct mk_unpack part;

	if (had == CAME) {
		part = mk_unpack_part(u);
		s->stream = mk_transport->unpack(s, &part);
	}
	if (had == OVER)
		s->flags |= MK_SES_DAMAGED;
	else if (s->stream == NULL && (had != NEVER_HAD || s->keeper == NULL))
		s->flags |= MK_SES_ORPHAN;
}

static void unpack_session(struct mk_entity *e, struct mk_unpack *u)
{
	struct mk_str resource = mk_unpack_str(u);
	struct mk_jid *full = NULL;
	struct mk_session *s;

	if (resource.n == 0 || mk_jid_with_resource(e->jid, resource, &full) < 0 ||
	    mk_entity_session(e, mk_jid_resource(full)) != NULL) {
		mk_jid_unref(&full);
		mk_unpack_fail(u);
		return;
	}
	s = mk_session_add(e, full, NULL);
	s->flags |= MK_SES_OPEN;
	if (mk_unpack_int(u, 0, 1) != 0)
		s->flags |= MK_SES_AVAILABLE;
	s->priority = (int8_t)mk_unpack_int(u, INT8_MIN, INT8_MAX);
	s->since_ms = mk_unpack_int(u, 0, INT64_MAX);
	s->durability = (uint8_t)mk_unpack_int(u, MK_DURABLE_ASYNC, MK_DURABLE_COMMIT);
	s->keeper = mk_entity_inst(e, mk_unpack_str(u));
	if (s->keeper == mk_retiring_keeper)
		s->keeper = NULL;
	mk_acks_unpack(s, u);
	unpack_connection(s, u);
	mk_backlog_unpack(s, u);
}

/* Reverses the sessions, since unpacking prepends each one. */
static void turn_round(struct mk_entity *e)
{
	struct mk_session *s = e->sessions, *next;

	for (e->sessions = NULL; s != NULL; s = next) {
		next = s->next;
		s->next = e->sessions;
		e->sessions = s;
	}
}

/* Neither a domain here nor below one; but this server reaches it. */
static bool is_elsewhere(const struct mk_entity *e)
{
	struct mk_claim_at at;

	return e->domain == NULL && mk_claim_find(e->jid, &at) &&
	       (at.is_elsewhere || mk_is_regions_plugin(at.claim->inst));
}

/* flags: for all sessions. */
static void unpack(struct mk_entity *e, struct mk_unpack *u, uint16_t flags)
{
	uint32_t n = mk_unpack_count(u);

	for (uint32_t k = 0; k < n && !u->has_failed; k++) {
		struct mk_unpack part = mk_unpack_part(u);
		unpack_session(e, &part);
		u->has_failed |= part.has_failed;
	}
	turn_round(e);
	for (struct mk_session *s = e->sessions; s != NULL; s = s->next)
		s->flags |= flags;
	mk_slots_unpack(e, NULL, u);
	for (struct mk_session *s = e->sessions; s != NULL; s = s->next)
		mk_slots_unpack(e, s, u);
	for (struct mk_session *s = mk_unpack_is_at_end(u) ? NULL : e->sessions; s != NULL; s = s->next)
		mk_delivered_unpack(s, u);
	/* Half a session can't be served. */
	for (struct mk_session *s = e->sessions; u->has_failed && s != NULL; s = s->next)
		s->flags |= MK_SES_DAMAGED;
}

static struct mk_jid *unpack_address(struct mk_unpack *u)
{
	struct mk_jid *bare;

	mk_unpack_int(u, 1, VERSION);
	bare = mk_unpack_jid(u);
	if (bare != NULL && !u->has_failed && mk_jid_is_bare(bare))
		return bare;
	mk_jid_unref(&bare);
	return NULL;
}

struct mk_worker *mk_packed_home(struct mk_str bytes)
{
	struct mk_unpack u = { .p = bytes.p, .end = bytes.p + bytes.n };
	struct mk_jid *bare = unpack_address(&u);
	struct mk_worker *home = bare != NULL ? mk_home_of(bare) : NULL;

	mk_jid_unref(&bare);
	return home;
}

int mk_entity_unpack(struct mk_str bytes, int *fds, uint32_t fds_n)
{
	struct mk_unpack u = { .p = bytes.p, .end = bytes.p + bytes.n, .fds = fds, .fds_n = fds_n };
	struct mk_jid *bare = unpack_address(&u);
	struct mk_entity *e = bare != NULL ? mk_entity_get(bare) : NULL;
	int r = -MK_EINVAL;

	if (e != NULL) {
		mk_entity_keep(e);
		if (e->sessions != NULL) {
			r = -MK_ECONFLICT;
		} else if (e->domain == NULL && !is_elsewhere(e)) {
			r = -MK_ENOENT;
		} else {
			unpack(e, &u, 0);
			r = u.has_failed ? -MK_EINVAL : 0;
		}
		mk_entity_unkeep(e);
	}
	mk_unpack_close(&u);
	mk_jid_unref(&bare);
	return r;
}

void mk_entity_inherit(struct mk_entity *e, struct mk_str bytes)
{
	struct mk_unpack u = { .p = bytes.p, .end = bytes.p + bytes.n };
	struct mk_jid *bare = unpack_address(&u);

	if (bare != NULL && mk_jid_eq(bare, e->jid) && e->domain != NULL)
		unpack(e, &u, MK_SES_INHERITED);
	mk_jid_unref(&bare);
}

/* ---- serving ------------------------------------------------------------------------ */

static bool go_on(struct mk_session *s, void *)
{
	uint16_t flags = s->flags;

	mk_worker_note_progress();
	s->flags &= (uint16_t)~(MK_SES_DAMAGED | MK_SES_ORPHAN);
	mk_credential_recheck(s->jid, mk_session_credential(s));       /* it may have ended on the way */
	if (flags & MK_SES_DAMAGED) {
		mk_session_close(s, MK_CLOSE_KICKED, "system-shutdown", NULL);
	} else if (flags & MK_SES_ORPHAN) {
		mk_session_stream_gone(s, MK_CLOSE_LOST);
	} else {
		if (s->stream != NULL)
			mk_transport->go_on(s->stream);
		mk_backlog_wake(s);
		mk_session_again(s);
	}
	return true;
}

void mk_entity_go_on(struct mk_entity *e)
{
	mk_entity_keep(e);
	for (struct mk_session *s = e->sessions, *next; s != NULL; s = next) {
		next = s->next;
		go_on(s, NULL);
	}
	mk_entity_unkeep(e);
}

void mk_entities_go_on(void)
{
	mk_sessions_each(mk_self, go_on, NULL);
}
