/*
 * route/fanout.c - see meerkat/fanout.h
 *
 * A copy shares the content of its message. Of one that has to wait only the journal record is kept, and the
 * stanza is made again when its turn comes. The room itself is never held: some senders are acknowledged
 * without waiting for it, so their messages must not queue up in memory.
 */
#include "route/fanout.h"

#include <meerkat/cluster.h>
#include <meerkat/fanout.h>
#include <meerkat/map.h>
#include <meerkat/memory.h>
#include <meerkat/relay.h>

#include "base/cluster_ops.h"
#include "loop/cause.h"
#include "route/route.h"
#include "store/journal.h"
#include "store/store.h"
#include "base/ban.h"

#define COPY_BYTES 2048         /* of a copy and its parcel, besides the content */
#define SMALL_BYTES (256 << 10) /* a smaller fan-out waits only behind a larger one */
#define MEMORY_SHARE 32         /* copies under way may weigh this part of limits.memory */
#define TURN_COPIES 1024
#define TURN_MS 2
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
	uint64_t cause;
	uint32_t weight; /* of a copy; 0: all get the stanza itself */
	uint32_t pending, sent, n;
	struct member members[];
};

struct room {
	struct mk_map_item item;
	struct mk_list node, fan_outs;
	struct mk_jid *jid; /* ref */
};

static _Thread_local struct {
	struct mk_map by_address;
	struct mk_list list; /* in the order of their turns */
	uint32_t n;
	struct mk_wtimer timer;
	mk_usec sent_at;
} rooms;
static _Atomic bool is_hurried;

static bool has_room(void)
{
	return mk_parcels_weight() < mk_memory_limit() / MEMORY_SHARE && !mk_append_full();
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

static void fan_out_end(struct fan_out *f)
{
	while (f->sent < f->n)
		mk_jid_unref(&f->members[f->sent++].to);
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
	if (--rooms.n == 0)
		mk_wtimer_stop_exact(&rooms.timer);
}

/* Sends r's next copy, and returns its weight. *r is NULL after its last one. */
static uint32_t send_next(struct room **r)
{
	struct fan_out *f = MK_CONTAINER((*r)->fan_outs.next, struct fan_out, node);
	struct member *m = &f->members[f->sent++];
	struct mk_stanza *const handled = mk_handled;
	const uint64_t cause = mk_cause_swap(f->cause);
	const uint32_t weight = f->weight;

	mk_handled = f->handled;
	if (weight != 0)
		mk_route_copy(take_up(f, m), m->to, weight);
	else
		mk_send_to(f->stanza, m->to);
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

static struct room *first_room(void)
{
	return MK_CONTAINER(rooms.list.next, struct room, node);
}

static void take_turn(struct mk_wtimer *t)
{
	/* Recipients that are stuck must not stop a room for good. */
	int64_t forced = mk_self->now - rooms.sent_at >= STALLED_USEC ? SMALL_BYTES : 0;
	struct room *r;

	/* Its new home must not overtake it. */
	MK_LIST_EACH(n, &rooms.list) {
		r = MK_CONTAINER(n, struct room, node);
		if (mk_cluster_home(r->jid) != MK_CLUSTER_HERE)
			send_rest(r);
	}
	if (rooms.n == 0)
		return;
	r = first_room();
	for (unsigned k = 0; r != NULL && k < TURN_COPIES && (forced > 0 || has_room()); k++) {
		if (k == 0) {
			mk_list_remove(&r->node);
			mk_list_push(&rooms.list, &r->node);
			rooms.sent_at = mk_self->now;
		}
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
static struct fan_out *fan_out_new(struct room *r, struct mk_stanza *s, uint32_t n, uint32_t weight)
{
	struct fan_out *f = mk_alloc(sizeof *f + n * sizeof *f->members);
	const uint64_t pieces = 1 + (uint64_t)n * weight / PENDING_BYTES;

	f->stanza = mk_stanza_ref(s);
	f->handled = mk_handled != NULL ? mk_stanza_ref(mk_stanza_ticket(mk_handled)) : NULL;
	f->cause = mk_cause;
	f->weight = weight;
	f->n = n;
	for (; f->pending < pieces && f->pending < MK_WINDOW_ALONE; f->pending++)
		mk_cause_add(f->cause, MK_PENDING_PARCEL);
	mk_list_push(&r->fan_outs, &f->node);
	return f;
}

/* ---- a new message --------------------------------------------------------------------------- */

static void send_unstored(struct mk_stanza *s, const struct mk_jid *const *to, uint32_t n)
{
	struct room *r = room_find(s->from);
	struct fan_out *f = r != NULL ? fan_out_new(r, s, n, 0) : NULL;

	for (uint32_t k = 0; k < n; k++)
		if (f != NULL)
			f->members[k].to = mk_jid_ref(to[k]);
		else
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
	const struct mk_jid *const *to, uint32_t n, uint32_t weight)
{
	struct fan_out *f = fan_out_new(r, s, n, weight);
	bool may_wait = true;

	for (uint32_t k = 0; k < n; k++) {
		struct mk_stanza *copy = kept_copy(ev, s, to[k]);

		/* Also if its sender waits for nothing. Without a record, a crash would lose it. */
		if (mk_stanza_try_keep(copy) < 0)
			may_wait = false;
		f->members[k].to = mk_jid_ref(to[k]);
		put_aside(&f->members[k], &copy);
	}
	if (!may_wait)
		send_rest(r);
}

static void send_copies(const struct mk_ev_stanza *ev, struct mk_stanza *s, const struct mk_jid *const *to,
	uint32_t n)
{
	const uint32_t weight = COPY_BYTES + (uint32_t)mk_stanza_bytes(s);
	const bool is_paced = (uint64_t)n * weight >= SMALL_BYTES && !is_hurried;
	struct room *r = room_find(s->from);
	uint32_t k = 0;

	/* The message itself goes to nobody, so no copy inherits a record or a stage from it. */
	mk_stanza_set_to(s, NULL);
	mk_stanza_uid(s);
	for (; r == NULL && k < n && (!is_paced || (k < TURN_COPIES && has_room())); k++)
		mk_route_copy(kept_copy(ev, s, to[k]), to[k], is_paced ? weight : 0);
	if (k < n)
		send_later(r != NULL ? r : room_new(s->from), ev, s, to + k, n - k, weight);
}

void mk_send_to_members(const struct mk_ev_stanza *ev, struct mk_stanza **s, const struct mk_jid *const *to,
	uint32_t n)
{
	if (n != 0 && mk_stanza_storable(*s))
		send_copies(ev, *s, to, n);
	else if (n != 0)
		send_unstored(*s, to, n);
	mk_stanza_unref(s);
}

/* ---- the end --------------------------------------------------------------------------------- */

static void send_all(struct mk_worker *w, void *arg)
{
	(void)w, (void)arg;
	while (rooms.n != 0)
		send_rest(first_room());
}

void mk_fan_outs_finish(const struct mk_jid *room)
{
	send_rest(room_find(room));
}

void mk_fan_outs_hurry(bool is_on)
{
	is_hurried = is_on;
	if (is_on)
		mk_workers_call(send_all, NULL);
}

/* The journal keeps the copies that are left. */
void mk_fan_outs_worker_fini(void)
{
	while (rooms.n != 0) {
		struct room *r = first_room();

		while (!mk_list_empty(&r->fan_outs))
			fan_out_end(MK_CONTAINER(r->fan_outs.next, struct fan_out, node));
		room_end(r);
	}
	mk_map_fini(&rooms.by_address);
	is_hurried = false;
}
