/*
 * route/fanout.c - see meerkat/fanout.h
 *
 * A copy shares the content of its message. Of one that has to wait only the journal record is kept, and the
 * stanza is made again when its turn comes. The room itself is never held: some senders are acknowledged
 * without waiting for it, so their messages must not queue up in memory. The home of mk_send_paced counts as
 * a room.
 */
#include "route/fanout.h"

#include <meerkat/cluster.h>
#include <meerkat/content.h>
#include <meerkat/fanout.h>
#include <meerkat/map.h>
#include <meerkat/relay.h>
#include <poll.h>

#include "base/cluster_ops.h"
#include "base/memory.h"
#include "loop/cause.h"
#include "route/route.h"
#include "store/admission.h"
#include "store/journal.h"
#include "base/ban.h"

#define COPY_BYTES 2048         /* of a copy and its parcel, besides the content */
#define SMALL_BYTES (256 << 10) /* a smaller fan-out waits only behind a larger one */
#define QUEUE_SHARE 4           /* copies under way may weigh this part of the write-behind queue */
#define LARGE_BYTES (16 << 10)  /* a smaller stanza that is not stored has no weight */
#define TURN_COPIES 256
#define TURN_MS 1
#define STALLED_USEC 1000000    /* then SMALL_BYTES go although there is no room */
#define PENDING_BYTES (1 << 20) /* count as one piece of the sender's pending work */

struct member {
	struct mk_jid *to; /* ref */
	struct mk_stanza_record record;
	uint8_t flags, message_class, stage; /* as they were when the record was written */
};

struct fan_out {
	struct mk_list node;
	struct mk_stanza *stanza;  /* ref */
	struct mk_stanza *handled; /* ref with a ticket, or NULL: see mk_handled */
	uint64_t cause, payer;
	uint32_t weight; /* of a copy */
	uint32_t pending, sent, n;
	bool has_copies; /* or else all get the stanza itself */
	bool may_be_stored;
	bool is_once; /* mk_send_once */
	struct member members[];
};

struct room {
	struct mk_map_item item;
	struct mk_list node, fan_outs;
	struct mk_jid *jid; /* ref */
	bool has_unkept;    /* a copy that may be stored, and has no journal record */
};

static _Thread_local struct {
	struct mk_map by_address;
	struct mk_list list; /* in the order of their turns */
	uint32_t n;
	struct mk_wtimer timer;
	mk_usec sent_at;
} rooms;
static _Atomic enum mk_hurry hurry;
static _Atomic uint32_t waiting_rooms; /* of all workers */

static uint32_t weight_of(const struct mk_stanza *s)
{
	const uint32_t bytes = (uint32_t)mk_stanza_bytes(s);

	return bytes >= LARGE_BYTES || mk_stanza_may_wait(s) ? COPY_BYTES + bytes : 0;
}

static bool has_room(const struct mk_jid *home, uint32_t weight, bool may_be_stored)
{
	/* Each client that reads slowly keeps a copy of a large stanza in its output. */
	if (weight >= COPY_BYTES + LARGE_BYTES && mk_memory_output_must_shrink())
		return false;
	return weight == 0 ||
		(mk_parcels_weight() < mk_append_limit() / QUEUE_SHARE &&
			(!may_be_stored || mk_admit_copy(home->bare_hash, weight)));
}

static struct mk_stanza *copy_for(struct mk_stanza *s, const struct mk_jid *to)
{
	struct mk_stanza *copy = mk_stanza_derive(s);

	mk_stanza_set_to(copy, to);
	mk_stanza_seal(copy);
	return copy;
}

/* ---- copies that wait ------------------------------------------------------------------------ */

/* Takes *copy, which nobody else holds. Its record passes to m. */
static void put_aside(struct member *m, struct mk_stanza **copy)
{
	struct mk_stanza *s = *copy;

	m->record = (struct mk_stanza_record){ s->journal, atomic_exchange(&s->replica, NULL) };
	m->flags = s->flags;
	m->message_class = s->message_class;
	m->stage = s->stage;
	s->journal = NULL;
	mk_stanza_unref(copy);
}

static struct mk_stanza *take_up(const struct fan_out *f, const struct member *m)
{
	struct mk_stanza *s = copy_for(f->stanza, m->to);

	s->journal = m->record.journal;
	s->replica = m->record.replica;
	s->flags = m->flags;
	s->message_class = m->message_class;
	s->stage = m->stage;
	return s;
}

static int64_t bytes_of(const struct fan_out *f)
{
	return (int64_t)f->n * (f->weight != 0 ? f->weight : (int64_t)sizeof *f->members);
}

static void fan_out_end(struct fan_out *f)
{
	while (f->sent < f->n)
		mk_jid_unref(&f->members[f->sent++].to);
	mk_admission_expect(f->payer, -bytes_of(f));
	while (f->pending-- != 0)
		mk_cause_remove(f->cause, MK_PENDING_PARCEL);
	if (f->handled != NULL)
		mk_stanza_ticket_done(f->handled);
	mk_stanza_unref(&f->handled);
	mk_stanza_unref(&f->stanza);
	mk_list_remove(&f->node);
	mk_free(f);
}

static void room_end(struct room *r)
{
	if (mk_cluster != NULL)
		mk_cluster->entity_held(r->jid, false);
	mk_map_remove(&rooms.by_address, &r->item.node);
	mk_list_remove(&r->node);
	mk_jid_unref(&r->jid);
	mk_free(r);
	waiting_rooms--;
	if (--rooms.n == 0)
		mk_wtimer_stop_exact(&rooms.timer);
}

static struct fan_out *next_of(const struct room *r)
{
	return MK_CONTAINER(r->fan_outs.next, struct fan_out, node);
}

/* Sends r's next copy, and returns its weight. *r is NULL after its last one. */
static uint32_t send_next(struct room **r)
{
	struct fan_out *f = next_of(*r);
	struct member *m = &f->members[f->sent++];
	struct mk_stanza *const handled = mk_handled;
	const uint64_t cause = mk_cause_swap(f->cause);
	const uint32_t weight = f->weight;

	mk_handled = f->handled;
	if (f->is_once) {
		mk_route_copy(take_up(f, m), m->to, weight);
	} else {
		struct mk_stanza *s = f->has_copies ? take_up(f, m) : mk_stanza_ref(f->stanza);

		mk_route_weighed(s, m->to, weight);
		mk_stanza_unref(&s);
	}
	mk_handled = handled;
	mk_cause_swap(cause);
	mk_jid_unref(&m->to);
	if (f->sent == f->n)
		fan_out_end(f);
	if (mk_list_empty(&(*r)->fan_outs)) {
		room_end(*r);
		*r = NULL;
	}
	return weight != 0 ? weight : COPY_BYTES;
}

static void send_rest(struct room *r)
{
	while (r != NULL)
		send_next(&r);
}

/* The room whose turn it is. */
static struct room *next_room(void)
{
	struct mk_list *first = mk_list_pop(&rooms.list);

	mk_list_push(&rooms.list, first);
	return MK_CONTAINER(first, struct room, node);
}

static void take_turn(struct mk_wtimer *t)
{
	/* Recipients that are stuck must not stop a room for good. */
	const bool is_stalled = mk_self->now - rooms.sent_at >= STALLED_USEC;
	int64_t forced = is_stalled && !mk_append_full() && mk_pace_of_all() != MK_SHORTAGE_MAX ? SMALL_BYTES
												: 0;
	struct room *r;

	/* Its new home must not overtake it. */
	MK_LIST_EACH(n, &rooms.list) {
		r = MK_CONTAINER(n, struct room, node);
		if (mk_cluster_home(r->jid) != MK_CLUSTER_HERE)
			send_rest(r);
	}
	if (rooms.n == 0)
		return;
	r = next_room();
	/* What is sent after the journal has frozen would be sent again by its replay. */
	for (unsigned k = 0; r != NULL && k < TURN_COPIES && !mk_journal_is_frozen() &&
		(forced > 0 || has_room(r->jid, next_of(r)->weight, next_of(r)->may_be_stored));
		k++) {
		rooms.sent_at = mk_self->now;
		forced -= send_next(&r);
	}
	if (rooms.n != 0)
		mk_wtimer_start_exact(t, TURN_MS, take_turn);
}

static struct room *room_find(const struct mk_jid *jid)
{
	return rooms.n != 0 ? MK_MAP_GET(&rooms.by_address, mk_jid_bare(jid), struct room, item) : NULL;
}

static struct room *room_new(const struct mk_jid *jid)
{
	struct room *r = mk_alloc(sizeof *r);

	waiting_rooms++;
	if (rooms.n++ == 0) {
		mk_list_init(&rooms.list);
		rooms.sent_at = mk_self->now;
		mk_wtimer_start_exact(&rooms.timer, TURN_MS, take_turn);
	}
	r->jid = mk_jid_to_bare(jid);
	mk_list_init(&r->fan_outs);
	mk_list_push(&rooms.list, &r->node);
	mk_map_add(&rooms.by_address, &r->item, mk_jid_bare(r->jid));
	if (mk_cluster != NULL)
		mk_cluster->entity_held(r->jid, true);
	return r;
}

/* Queues s for n members, which the caller fills in, and charges that to the sender. */
static struct fan_out *fan_out_new(struct room *r, const struct mk_ev_stanza *ev, struct mk_stanza *s,
	uint32_t n, uint32_t weight)
{
	struct fan_out *f = mk_alloc(sizeof *f + n * sizeof *f->members);
	const uint64_t pieces = 1 + (uint64_t)n * weight / PENDING_BYTES;

	f->stanza = mk_stanza_ref(s);
	f->handled = mk_handled != NULL ? mk_stanza_ref(mk_stanza_ticket(mk_handled)) : NULL;
	f->cause = mk_cause;
	f->payer = ev != NULL ? mk_payer_of(ev->from) : mk_cause;
	f->weight = weight;
	f->n = n;
	f->may_be_stored = mk_stanza_may_wait(s);
	mk_admission_expect(f->payer, bytes_of(f));
	mk_admission_charge(f->cause, (size_t)n * weight);
	for (; f->pending < pieces && f->pending < MK_WINDOW_ALONE; f->pending++)
		mk_cause_add(f->cause, MK_PENDING_PARCEL);
	mk_list_push(&r->fan_outs, &f->node);
	return f;
}

/* ---- a new message --------------------------------------------------------------------------- */

static void share_later(struct room *r, const struct mk_ev_stanza *ev, struct mk_stanza *s,
	const struct mk_jid *const *to, uint32_t n, uint32_t weight)
{
	struct fan_out *f = fan_out_new(r, ev, s, n, weight);

	r->has_unkept |= f->may_be_stored;
	for (uint32_t k = 0; k < n; k++)
		f->members[k].to = mk_jid_ref(to[k]);
}

static void send_unstored(const struct mk_ev_stanza *ev, struct mk_stanza *s, const struct mk_jid *const *to,
	uint32_t n)
{
	const uint32_t weight = weight_of(s);
	struct room *r = room_find(s->from);

	if (r == NULL && (uint64_t)n * weight >= SMALL_BYTES && hurry != MK_HURRY_ALL)
		r = room_new(s->from);
	if (r != NULL)
		share_later(r, ev, s, to, n, weight);
	for (uint32_t k = 0; r == NULL && k < n; k++)
		mk_send_to(s, to[k]);
}

static struct mk_stanza *kept_copy(const struct mk_ev_stanza *ev, struct mk_stanza *s,
	const struct mk_jid *to)
{
	struct mk_stanza *copy = copy_for(s, to);

	if (ev != NULL)
		mk_ev_keep(ev, copy);
	else
		mk_stanza_keep(copy);
	return copy;
}

static void send_later(struct room *r, const struct mk_ev_stanza *ev, struct mk_stanza *s,
	const struct mk_jid *const *to, uint32_t n, uint32_t weight, bool is_once)
{
	struct fan_out *f = fan_out_new(r, ev, s, n, weight);

	f->has_copies = f->may_be_stored = true;
	f->is_once = is_once;
	for (uint32_t k = 0; k < n; k++) {
		struct mk_stanza *copy = kept_copy(ev, s, to[k]);

		/* Also if its sender waits for nothing. */
		if (mk_stanza_try_keep(copy) < 0)
			r->has_unkept = true;
		f->members[k].to = mk_jid_ref(to[k]);
		put_aside(&f->members[k], &copy);
	}
}

static void send_copies(const struct mk_ev_stanza *ev, struct mk_stanza *s, const struct mk_jid *const *to,
	uint32_t n)
{
	const uint32_t weight = weight_of(s);
	const bool is_paced = (uint64_t)n * weight >= SMALL_BYTES && hurry != MK_HURRY_ALL;
	struct room *r = room_find(s->from);
	uint32_t k = 0;

	/* The message itself goes to nobody, so no copy inherits a record or a stage from it. */
	mk_stanza_set_to(s, NULL);
	mk_stanza_uid(s);
	for (; r == NULL && k < n && (!is_paced || (k < TURN_COPIES && has_room(s->from, weight, true))); k++)
		mk_route_copy(kept_copy(ev, s, to[k]), to[k], is_paced ? weight : 0);
	if (k == n)
		return;
	r = r != NULL ? r : room_new(s->from);
	send_later(r, ev, s, to + k, n - k, weight, true);
	if (hurry != MK_HURRY_NONE && r->has_unkept)
		send_rest(r);
}

void mk_send_to_members(const struct mk_ev_stanza *ev, struct mk_stanza **s, const struct mk_jid *const *to,
	uint32_t n)
{
	/* No account has caused what comes from a component or another server, so the room pays. */
	const uint64_t cause = mk_cause_swap(mk_cause != 0 ? mk_cause : (*s)->from->bare_hash);

	if (n != 0 && mk_stanza_storable(*s))
		send_copies(ev, *s, to, n);
	else if (n != 0)
		send_unstored(ev, *s, to, n);
	mk_cause_swap(cause);
	mk_stanza_unref(s);
}

/* A stored message gets a copy, because its journal record needs the recipient's address. */
static void send_one(struct mk_stanza *s, const struct mk_jid *to, uint32_t weight)
{
	struct mk_stanza *copy = mk_stanza_storable(s) ? copy_for(s, to) : mk_stanza_ref(s);

	mk_route_weighed(copy, to, weight);
	mk_stanza_unref(&copy);
}

bool mk_send_if_room(struct mk_stanza *s, const struct mk_jid *to)
{
	const uint32_t weight = weight_of(s);

	if (!has_room(s->from, weight, mk_stanza_may_wait(s)))
		return false;
	send_one(s, to, weight);
	return true;
}

void mk_send_paced(const struct mk_jid *home, struct mk_stanza *s, const struct mk_jid *to)
{
	const uint32_t weight = weight_of(s);
	struct room *r = room_find(home);

	if (hurry != MK_HURRY_NONE) {
		send_rest(r);
		send_one(s, to, weight);
	} else if (r == NULL && has_room(home, weight, mk_stanza_may_wait(s))) {
		send_one(s, to, weight);
	} else if (mk_stanza_storable(s)) {
		send_later(r != NULL ? r : room_new(home), NULL, s, &to, 1, weight, false);
	} else {
		share_later(r != NULL ? r : room_new(home), NULL, s, &to, 1, weight);
	}
}

/* ---- the end --------------------------------------------------------------------------------- */

static void send_all(struct mk_worker *, void *)
{
	for (uint32_t left = rooms.n; left != 0; left--) {
		struct room *r = next_room();

		if (hurry == MK_HURRY_ALL || r->has_unkept)
			send_rest(r);
	}
}

void mk_fan_outs_finish(const struct mk_jid *room)
{
	send_rest(room_find(room));
}

void mk_fan_outs_await(int64_t limit_ms)
{
	const mk_usec until = mk_now_usec() + limit_ms * 1000;

	while (waiting_rooms != 0 && mk_now_usec() < until)
		poll(NULL, 0, TURN_MS);
}

void mk_fan_outs_hurry(enum mk_hurry how)
{
	hurry = how;
	if (how != MK_HURRY_NONE)
		mk_workers_call(send_all, NULL);
}

/* The journal keeps the copies that are left. */
void mk_fan_outs_worker_fini(void)
{
	while (rooms.n != 0) {
		struct room *r = next_room();

		while (!mk_list_empty(&r->fan_outs))
			fan_out_end(next_of(r));
		room_end(r);
	}
	mk_map_fini(&rooms.by_address);
	hurry = MK_HURRY_NONE;
}
