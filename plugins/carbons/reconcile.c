/*
 * carbons/reconcile.c - messages that another node handled while it acted as the account's home
 *
 * The user's other devices may have sent and received messages on the other side of a split. Those are in
 * the archive. So a node of a cluster notes the id of each message that it handles itself. After a fault it
 * gives each session the others: as the message if it was addressed to it, otherwise as a carbon copy.
 * Then it does the same with the archives of the account's MUC Light rooms.
 *
 * At the user's home.
 */
#include <meerkat/backlog.h>
#include <meerkat/delivery.h>
#include <meerkat/hash.h>
#include <meerkat/reconcile.h>
#include <meerkat/svc/archive.h>
#include <meerkat/svc/rooms.h>

#include "carbons.h"

enum { PAGE = 100, MESSAGES_MAX = 1000 /* that one account is given */, WAITING_MAX = 1000 };

/* ---- what this node has handled -------------------------------------------------- */

/* Since when this process has the session. The notes say nothing of earlier messages. */
struct arrival { int64_t ms; };
static uint32_t arrival_slot;
static int64_t loaded_ms;

/* who: an account, or one of its sessions. */
static uint64_t key_of(const struct mk_jid *who, int64_t id)
{
	return mk_fnv64(mk_fnv64_step(mk_jid_hash(who), (uint64_t)id), mk_jid_resource(who));
}

static enum mk_verdict on_handled(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	(void)i;
	if (ev->entity != NULL && mk_entity_sessions(ev->entity) != NULL)
		mk_reconcile_note_sent(key_of(mk_entity_jid(ev->entity), mk_stanza_uid(ev->stanza)), 0);
	return MK_NEXT;
}

/* A message from offline storage goes to one session only, and past stanza_deliver. */
static enum mk_verdict on_out(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	(void)i;
	if (mk_elem_child(mk_stanza_elem(ev->stanza), "delay", "urn:xmpp:delay") != NULL)
		mk_reconcile_note_sent(key_of(mk_session_jid(ev->session), mk_stanza_uid(ev->stanza)), 0);
	return MK_NEXT;
}

static void on_arrival(struct mk_inst *i, const struct mk_ev_session *ev)
{
	struct arrival *a = mk_session_slot(ev->session, arrival_slot);

	(void)i;
	if (a->ms == 0)
		a->ms = mk_wall_ms();
}

/* A session without the slot has come through an upgrade, or from another node and is not resumed yet. */
static int64_t arrival_of(const struct mk_session *s)
{
	const struct arrival *a = mk_session_slot_peek(s, arrival_slot);

	return a != NULL ? a->ms : mk_session_stream(s) != NULL ? loaded_ms : INT64_MAX;
}

/* ---- reading the archive --------------------------------------------------------- */

struct catch_up {
	struct mk_jid *account;
	struct mk_jid **rooms;         /* whose archives are read after the account's */
	uint32_t rooms_n, room;        /* room 0: the account's is being read   */
	bool has_rooms;                /* they were looked up                   */
	int64_t since, after;          /* ids: where each archive begins; the last that was read */
	uint32_t given;
	bool has_waiting;              /* some were left to offline delivery    */
	/* of one page */
	int err;                       /* or the number of entries that were read */
	struct mk_stanza *message[PAGE];
	uint32_t n;
	int64_t waiting[WAITING_MAX];  /* ascending                             */
	uint32_t waiting_n;
};

static void add_waiting(void *arg, const struct mk_archive_entry *entry)
{
	struct catch_up *c = arg;

	c->waiting[c->waiting_n++] = entry->id;
}

static bool is_waiting(const struct catch_up *c, int64_t id)
{
	for (uint32_t k = 0; k < c->waiting_n; k++)
		if (c->waiting[k] == id)
			return true;
	return c->waiting_n == WAITING_MAX && id > c->waiting[WAITING_MAX - 1];
}

static void add_entry(void *arg, const struct mk_archive_entry *entry)
{
	struct catch_up *c = arg;
	struct mk_stanza *s;

	c->after = entry->id;
	if (is_waiting(c, entry->id)) {
		c->has_waiting = true;
	} else if (entry->message != NULL && mk_stanza_from_elem(entry->message, &s) == 0) {
		mk_stanza_set_uid(s, entry->id);
		c->message[c->n++] = s;
	}
}

static void add_room(void *arg, const struct mk_jid *room)
{
	struct catch_up *c = arg;

	c->rooms = mk_realloc(c->rooms, (c->rooms_n + 1) * sizeof(struct mk_jid *));
	c->rooms[c->rooms_n++] = mk_jid_ref(room);
}

struct lookup { struct catch_up *catch_up; struct mk_store *store; int err; };

static bool add_rooms(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_room_readers_svc *svc = fns;
	struct lookup *l = arg;

	if (svc->size > offsetof(struct mk_room_readers_svc, rooms_of) && svc->rooms_of != NULL)
		l->err = svc->rooms_of(giver, l->store, l->catch_up->account, add_room, l->catch_up);
	return l->err >= 0;
}

static void read_page(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct catch_up *c = data;
	const struct mk_archive_range range = { .size = sizeof range, .after = c->after, .limit = PAGE,
		.is_forward = true };
	struct lookup rooms = { c, st, 0 };
	struct mk_inst *ai;
	const struct mk_archive_svc *archive = mk_service_get(i, "archive", 1, &ai);

	if (!c->has_rooms)
		mk_service_each(i, mk_jid_domain(c->account), "room-readers", 1, add_rooms, &rooms);
	c->has_rooms = true;
	c->waiting_n = 0;
	c->err = rooms.err;
	if (archive != NULL && c->err >= 0 && c->room == 0)
		c->err = archive->waiting(ai, st, c->account, 0, WAITING_MAX, add_waiting, c);
	if (archive != NULL && c->err >= 0)
		c->err = archive->range(ai, st, c->room == 0 ? c->account : c->rooms[c->room - 1], &range,
			add_entry, c);
}

/* ---- giving ---------------------------------------------------------------------- */

static bool takes_bare(const struct mk_session *s)
{
	return mk_session_is_available(s) && mk_session_priority(s) >= 0;
}

static bool has_missed(const struct mk_session *s, const struct mk_stanza *message)
{
	int64_t id = mk_stanza_uid(message);

	return mk_session_is_open(s) && mk_uid_time(id) > arrival_of(s) &&
	       !mk_jid_eq(mk_stanza_from(message), mk_session_jid(s)) &&
	       !mk_reconcile_was_sent(key_of(mk_session_jid(s), id), 0);
}

/* Whether any session got it. */
static bool give(struct mk_inst *i, struct mk_entity *e, struct mk_stanza *message)
{
	const struct mk_jid *account = mk_entity_jid(e), *to = mk_stanza_to(message);
	const struct mk_ev_stanza ev = { .stanza = message, .entity = e, .from = mk_stanza_from(message),
		.to = to != NULL ? to : account };
	int way = mk_jid_bare_eq(ev.to, account) ? RECEIVED : SENT;
	int64_t id = mk_stanza_uid(message);
	struct mk_stanza *copy;
	bool is_given = false;

	if (ev.from == NULL || mk_stanza_type(message) == MK_TYPE_GROUPCHAT ||
	    mk_reconcile_was_sent(key_of(account, id), 0))
		return false;
	mk_reconcile_note_sent(key_of(account, id), 0);
	mk_delay_add(mk_stanza_root(message), mk_jid_domain(account), mk_uid_time(id));
	if (way == RECEIVED)
		mk_stanza_id_add(mk_stanza_root(message), account, id);
	mk_stanza_set_stored(message, true);
	copy = carbons_copy(i, &ev, way);
	for (struct mk_session *s = mk_entity_sessions(e), *next; s != NULL; s = next) {
		bool is_addressee = way == RECEIVED &&
			(mk_jid_is_bare(ev.to) ? takes_bare(s) : mk_jid_eq(ev.to, mk_session_jid(s)));

		next = mk_session_next(s);
		if (!has_missed(s, message) || (!is_addressee && (copy == NULL || !carbons_wants(s))))
			continue;
		is_given = true;
		if (is_addressee) {
			mk_session_send_only(s, message);
		} else {
			mk_session_forward(s, copy, ev.from);
			mk_metric_add(i, (uint32_t)way, 1);
		}
	}
	mk_stanza_unref(&copy);
	return is_given;
}

/* A message of a member, from a room's archive. Whether any session got it. */
static bool give_from_room(struct mk_entity *e, struct mk_stanza *message)
{
	const struct mk_jid *account = mk_entity_jid(e), *from = mk_stanza_from(message);
	int64_t id = mk_stanza_uid(message);
	bool is_given = false;

	if (from == NULL || mk_jid_is_bare(from) || mk_reconcile_was_sent(key_of(account, id), 0))
		return false;
	mk_reconcile_note_sent(key_of(account, id), 0);
	mk_delay_add(mk_stanza_root(message), mk_jid_domain(account), mk_uid_time(id));
	mk_stanza_set_stored(message, true);
	for (struct mk_session *s = mk_entity_sessions(e), *next; s != NULL; s = next) {
		next = mk_session_next(s);
		if (!takes_bare(s) || !has_missed(s, message))
			continue;
		is_given = true;
		mk_session_send_only(s, message);
	}
	return is_given;
}

/* Whether offline delivery has a session to give waiting messages to, and another one would miss them. */
static bool needs_copies_later(const struct mk_entity *e)
{
	const struct mk_session *s = mk_entity_sessions(e);

	if (s == NULL || mk_session_next(s) == NULL)
		return false;
	while (s != NULL && !(takes_bare(s) && mk_session_stream(s) != NULL))
		s = mk_session_next(s);
	return s != NULL;
}

static int have_page(struct mk_inst *i, struct mk_reconcile *r, void *data)
{
	struct catch_up *c = data;
	int err = c->err;

	for (uint32_t k = 0; k < c->n; k++) {
		c->given += c->room == 0 ? give(i, r->entity, c->message[k])
			: give_from_room(r->entity, c->message[k]);
		mk_stanza_unref(&c->message[k]);
	}
	c->n = 0;
	c->err = -MK_ECLOSED;
	if (err == PAGE && c->given < MESSAGES_MAX)
		return mk_reconcile_job(r, read_page, have_page, c);
	if (err >= 0 && err < PAGE && c->room < c->rooms_n) {
		c->room++;
		c->after = c->since;
		return mk_reconcile_job(r, read_page, have_page, c);
	}
	if (err == PAGE)
		mk_log(i, MK_WARN, "a user has missed too many messages; the others are only in the archive",
			"user=%s", mk_jid_full(c->account));
	else if (err >= 0 && c->has_waiting && needs_copies_later(r->entity))
		err = -MK_EAGAIN;
	for (uint32_t k = 0; k < c->rooms_n; k++)
		mk_jid_unref(&c->rooms[k]);
	mk_free(c->rooms);
	mk_jid_unref(&c->account);
	mk_free(c);
	return err < 0 ? err : 0;
}

static int run(struct mk_inst *i, struct mk_reconcile *r)
{
	int64_t first_ms = INT64_MAX;
	struct mk_inst *ai;
	struct catch_up *c;

	for (const struct mk_session *s = mk_entity_sessions(r->entity); s != NULL; s = mk_session_next(s))
		first_ms = arrival_of(s) < first_ms ? arrival_of(s) : first_ms;
	if (first_ms == INT64_MAX || mk_service_get(i, "archive", 1, &ai) == NULL)
		return 0;
	c = mk_alloc(sizeof *c);
	c->account = mk_jid_ref(mk_entity_jid(r->entity));
	c->after = c->since = mk_uid_at(first_ms > r->since_ms ? first_ms : r->since_ms);
	c->err = -MK_ECLOSED;
	return mk_reconcile_job(r, read_page, have_page, c);
}

/* ---- life ------------------------------------------------------------------------ */

int reconcile_load(struct mk_module *m)
{
	static const struct mk_slot arrival = { .size = sizeof arrival,
		.scope = MK_SLOT_SESSION | MK_SLOT_REBUILT, .bytes = sizeof(struct arrival) };

	loaded_ms = mk_wall_ms();
	return mk_slot_register(m, &arrival, &arrival_slot);
}

/* After offline, whose delivery it waits for. */
int reconcile_start(struct mk_inst *i)
{
	static const struct mk_reconcile_ops ops = { sizeof ops, MK_RECONCILE_CUT_OFF,
		MK_RECONCILE_CONTENT + 20, run };
	int r;

	if (!mk_reconcile_is_active())
		return 0;
	if ((r = mk_on_stanza_in(i, MK_PRIO_LAST - 1, MK_M_MESSAGE, on_handled)) < 0 ||
	    (r = mk_on_stanza_deliver(i, MK_PRIO_COPY - 1, MK_M_MESSAGE, on_handled)) < 0 ||
	    (r = mk_on_stanza_out(i, MK_PRIO_GUARD - 50, MK_M_MESSAGE, on_out)) < 0 ||
	    (r = mk_on_session_open(i, MK_PRIO_COPY, on_arrival)) < 0 ||
	    (r = mk_on_session_resumed(i, MK_PRIO_COPY, on_arrival)) < 0)
		return r;
	return mk_reconcile_register(i, &ops);
}
