/*
 * muc/failover.c - continues a room that was at home on another node
 *
 * The copy of the room comes from the replica service if that node is lost, or in a "merge" message if it
 * was drained or stopped. If the room is open here already, merge.c takes the copy in.
 * Otherwise the copy is pending until a stanza opens the room; a wake-up message makes sure that one comes.
 *
 * Most copies include the room's configuration and affiliations, so they are opened without storage. The
 * others stay pending until storage answers.
 */
#include "cluster.h"

#include <meerkat/backoff.h>
#include <meerkat/relay.h>

#define NS_COPY "urn:meerkat:muc:copy"         /* never on the wire             */
#define NS_DEFERRED "urn:meerkat:muc:deferred" /* in the journals of older releases */

/* Archive rows that a lost node appended longer ago are written. For as long, senders may repeat messages. */
enum { WRITTEN_MS = 60 * 1000 };
/* Messages that are this close to the last one may have reached the backup node but not all occupants. */
enum { IN_FLIGHT_MS = 1000 };
enum { RETRY_MS = 500, MAX_RETRY_MS = 4000 };

/* ---- pending copies ------------------------------------------------------------------ */

struct pending {
	struct mk_map_item item;       /* by the room's address                 */
	struct mk_inst *inst;
	struct copy *copy;
	struct mk_timer *retry;
	int64_t delay_ms;
};
static _Thread_local struct mk_map pendings;

static struct pending *pending_of(const struct mk_jid *room)
{
	return MK_MAP_GET(&pendings, mk_jid_bare(room), struct pending, item);
}

static bool drop_if_of(struct mk_map_node *n, void *inst)
{
	struct pending *p = MK_CONTAINER(n, struct pending, item.node);

	if (p->inst == inst) {
		mk_map_remove(&pendings, n);
		copy_free(&p->copy);
		mk_free(p);
	}
	return true;
}

void failover_stop(struct mk_inst *i)
{
	mk_map_each(&pendings, drop_if_of, i);
	if (pendings.count == 0)
		mk_map_fini(&pendings);
}

static struct copy *failover_take(const struct mk_jid *room)
{
	struct pending *p = pending_of(room);
	struct copy *c;

	if (p == NULL)
		return NULL;
	c = p->copy;
	mk_map_remove(&pendings, &p->item.node);
	mk_timer_stop(&p->retry);
	mk_free(p);
	return c;
}

static void failover_send_copy(struct mk_inst *i, const struct mk_jid *room, const struct copy *c)
{
	struct text t = { .limit = MK_CLUSTER_BYTES };

	copy_write(c, &t);
	replica_send(i, room, &t);
	text_free(&t);
}

/* Takes c. */
static void send_to_home(struct mk_inst *i, struct copy *c)
{
	for (const struct copy *each = c; each != NULL; each = each->next)
		failover_send_copy(i, each->room, each);
	copy_free(&c);
}

static void wake(const struct mk_jid *room)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, room, room);

	mk_elem_add(mk_stanza_root(s), "wake", NS_COPY);
	mk_send(&s);
}

/* Sends a copy, because the original belongs to an acknowledgement that ends with its event. */
static void send_to_room(const struct mk_elem *message, int64_t id, const struct mk_ev_stanza *ev)
{
	struct mk_stanza *s;

	if (message == NULL || mk_stanza_from_elem(message, &s) < 0)
		return;
	mk_stanza_set_uid(s, id);
	mk_stanza_set_time(s, mk_stanza_time(ev->stanza));
	mk_send_to(s, ev->to);
	mk_stanza_unref(&s);
}

bool failover_is_internal(const struct mk_ev_stanza *ev)
{
	const struct mk_elem *root = mk_stanza_elem(ev->stanza), *e;
	int64_t id;

	if (!mk_jid_eq(ev->from, ev->to))
		return false;
	e = mk_elem_child(root, "deferred", NS_DEFERRED);
	if (e != NULL && mk_parse_int(mk_strz(mk_elem_attr(e, "id")), 1, INT64_MAX, &id) == 0)
		send_to_room(mk_elem_first(e), id, ev);
	return e != NULL || mk_elem_child(root, "wake", NS_COPY) != NULL;
}

bool failover_forward(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	if (!muc_is_clustered(i) || mk_stanza_to(ev->stanza) == NULL || mk_cluster_home(ev->to) < 0)
		return false;
	send_to_room(mk_stanza_elem(ev->stanza), mk_stanza_uid(ev->stanza), ev);
	return true;
}

/* Storage was away, or the wake-up went to another node. */
static void retry(struct mk_inst *i, void *data)
{
	struct pending *p = data;
	const struct mk_jid *room = p->copy->room;

	p->retry = NULL;
	if (!mk_claim_is_of(i, room)) {
		copy_free(&(struct copy *){ failover_take(room) });
	} else if (mk_cluster_home(room) != MK_CLUSTER_HERE || room_peek(mk_entity_find(room)) != NULL) {
		send_to_home(i, failover_take(room));
	} else {
		p->delay_ms = mk_backoff_next(RETRY_MS, MAX_RETRY_MS, p->delay_ms);
		p->retry = mk_timer_start(i, p->delay_ms, retry, p);
		wake(room);
	}
}

/* Takes c. */
static void pending_add(struct mk_inst *i, struct copy *c)
{
	struct pending *p = pending_of(c->room);

	/* It is merged when the first copy has opened the room. */
	if (p != NULL) {
		c->next = p->copy->next;
		p->copy->next = c;
		return;
	}
	p = mk_alloc(sizeof *p);
	p->inst = i;
	p->copy = c;
	p->retry = mk_timer_start(i, RETRY_MS, retry, p);
	mk_map_add(&pendings, &p->item, mk_jid_bare(c->room));
	wake(c->room);
}

bool failover_open(struct mk_inst *i, struct mk_entity *e)
{
	const struct mk_jid *room = mk_entity_jid(e);
	struct pending *p = pending_of(room);
	struct mk_replica_item item;

	/* A rerouted stanza can be faster than ops.take_over. */
	if (p == NULL && mk_replica_exists(muc_replicas(i), room, MK_STR_NONE) &&
	    mk_cluster_home(room) == MK_CLUSTER_HERE &&
	    mk_replica_take(muc_replicas(i), room, MK_STR_NONE, &item)) {
		pending_add(i, item.state);
		p = pending_of(room);
	}
	if (p == NULL)
		return false;
	if (p->copy->stored == NULL && (p->copy->head == NULL || *p->copy->head == '\0'))
		return true;
	failover_loaded(i, e, NULL);
	/* A lost node has not heard of the accounts that were removed while it was silent. */
	if (room_peek(e) != NULL)
		reload_since(room_peek(e), recent_settled_id());
	return false;
}

/* ---- restoring a room ---------------------------------------------------------------- */

struct seat *copied_seat(struct room *r, const struct copied_client *x, enum affil a, enum role role)
{
	struct mk_jid *address = NULL;
	struct seat *s;

	if (mk_jid_with_resource(r->jid, mk_strz(x->nick), &address) < 0)
		return NULL;
	s = room_enter(r, x->jid, address, a, role <= ROLE_MODERATOR ? role : ROLE_NONE);
	s->presence = mk_intern(mk_strz(x->presence));
	s->since = x->since;
	mk_jid_unref(&address);
	return s;
}

static void restore_client(struct room *r, const struct copy *c, const struct copied_client *x)
{
	struct seat *s = copied_seat(r, x, (enum affil)x->affil, (enum role)x->role);

	if (s == NULL || !x->is_absent)
		return;
	if (s->since == 0)             /* from a node of an earlier version     */
		s->since = recent_settled_id();
	absent_mark(r, s);
	s->has_gap = s->since < c->dropped_id || s->since < c->trimmed_id;
}

void restore_message(struct room *r, const struct copied_message *m, bool is_history, int64_t log_after)
{
	bool is_written = *m->author == '\0' || m->time_ms < mk_wall_ms() - WRITTEN_MS;
	struct mk_stanza *s = !is_written || is_history || m->id > log_after ? copied_stanza(m) : NULL;

	if (s == NULL)
		return;
	if (is_history && (m->id > history_last(r) || history_find(r, m->id, 0) == NULL))
		history_add(r, s, m->time_ms, m->source);
	if (m->id > log_after && (m->is_kept || message_is_lasting(s)))
		recent_add_message(r, s, m->time_ms);
	if (!is_written && r->is_known_archived)
		archive_again(r, m, s);
	mk_stanza_unref(&s);
}

static void restore_messages(struct room *r, const struct copy *c)
{
	int64_t log_after = recent_settled_id();

	for (uint32_t k = 0; k < r->seats_n; k++)
		if (r->seats[k]->is_absent && r->seats[k]->since < log_after)
			log_after = r->seats[k]->since;
	for (const struct copied_message *m = c->recent.oldest; m != NULL; m = m->next)
		restore_message(r, m, false, log_after);
	for (const struct copied_message *m = c->kept.oldest; m != NULL; m = m->next)
		restore_message(r, m, true, log_after);
	for (const struct copied_message *m = c->loose.oldest; m != NULL; m = m->next)
		restore_message(r, m, false, log_after);
	for (const struct copied_message *m = c->nicks.oldest; m != NULL; m = m->next)
		if (m->id > log_after)
			recent_add_nick(r, m->xml, m->id);
}

/* Nodes drop it for the clients that have it already (mk_send_once). */
static void send_again(struct room *r, int64_t id)
{
	struct message *m = recent_message(r, id);

	for (uint32_t k = 0; m != NULL && k < r->seats_n; k++)
		if (r->seats[k]->since != 0 && r->seats[k]->since < id)
			seat_send(r->seats[k], history_late(r, m));
}

static void forget_previous(struct mk_inst *, void *data)
{
	struct room_cluster *c = data;

	c->previous_timer = NULL;
	copy_free(&c->previous);
}

/* r was opened for c, and gets its occupants and history. Takes c. */
static void restore(struct room *r, struct copy *c)
{
	send_to_home(r->inst, c->next);
	c->next = NULL;
	/* The client that enters last is the one that the others see under a nickname. */
	for (int is_seen = 0; is_seen <= 1; is_seen++)
		MK_MAP_EACH(n, &c->clients)
			if (MK_CONTAINER(n, struct copied_client, item.node)->is_seen == is_seen)
				restore_client(r, c, MK_CONTAINER(n, struct copied_client, item.node));
	r->is_known_archived = room_is_archived(r);
	r->cluster->recent.dropped_id = c->dropped_id;
	restore_messages(r, c);
	r->cluster->since = recent_settled_id();
	r->cluster->previous = c;
	r->cluster->previous_timer = mk_timer_start(r->inst, WRITTEN_MS, forget_previous, r->cluster);
	for (uint32_t k = 0; k < r->seats_n; k++)
		absent_restored(r, r->seats[k]);
	for (const struct copied_message *m = c->is_replica ? c->kept.oldest : NULL; m != NULL; m = m->next)
		if (m->time_ms > c->kept.newest->time_ms - IN_FLIGHT_MS)
			send_again(r, m->id);
}

bool failover_loaded(struct mk_inst *i, struct mk_entity *e, struct loaded *rows)
{
	struct copy *c = failover_take(mk_entity_jid(e));
	struct loaded *copied = NULL;

	if (c == NULL)
		return false;
	if (rows == NULL)
		copied = store_unpack(i, mk_entity_jid(e), c->stored != NULL ? c->stored : c->head);
	if (copied != NULL)
		copied->is_found = c->stored != NULL;
	if (rows == NULL && copied == NULL) {
		copy_free(&c);
		return true;
	}
	struct room *r = room_restore(i, e, rows != NULL ? rows : copied);

	restore(r, c);
	undecided_open(r);
	room_check(r);
	room_unload(copied);
	return true;
}

void failover_close(struct room *r)
{
	mk_timer_stop(&r->cluster->previous_timer);
	copy_free(&r->cluster->previous);
}

bool failover_is_repeat(struct room *r, int64_t source)
{
	const struct copied_message *m;
	struct mk_stanza *s;

	if (r->cluster == NULL)
		return false;
	m = r->cluster->previous != NULL ? copy_said(r->cluster->previous, source) : NULL;
	if (m != NULL && (s = copied_stanza(m)) != NULL) {
		room_send(r, s, TO_ALL);
		mk_stanza_unref(&s);
	}
	return m != NULL || recent_message(r, source) != NULL ||
	       (source <= history_last(r) && history_find(r, source, source) != NULL);
}

/* ---- the replica service ------------------------------------------------------------- */

static void read_text(struct mk_inst *i, struct copy *c, struct mk_str text)
{
	if (copy_read(c, text) < 0)
		mk_log(i, MK_ERROR, "malformed copy of a room from another node", "room=%s",
			mk_jid_full(c->room));
}

static void *apply(struct mk_inst *i, const struct mk_replica_item *item)
{
	struct copy *c = item->state != NULL ? item->state : copy_new(item->about);

	c->is_replica = true;
	read_text(i, c, item->bytes);
	return c;
}

static void discard(struct mk_inst *, void *state)
{
	copy_free(&(struct copy *){ state });
}

/* Storage has all of an empty room, unless archive rows may be unwritten. */
static bool is_idle(const struct copy *c)
{
	return c->clients.count == 0 &&
	       (c->kept.n == 0 || c->kept.newest->time_ms < mk_wall_ms() - WRITTEN_MS);
}

static void take_over(struct mk_inst *i, const struct mk_replica_item *item)
{
	struct copy *c = item->state;

	if (is_idle(c))
		copy_free(&c);
	else if (mk_cluster_home(c->room) == MK_CLUSTER_HERE && room_peek(mk_entity_find(c->room)) == NULL)
		pending_add(i, c);
	else
		send_to_home(i, c);
}

static void restore_late(struct room *r, const struct copy *late)
{
	MK_MAP_EACH(n, &late->clients) {
		const struct copied_client *x = MK_CONTAINER(n, struct copied_client, item.node);
		const struct occupant *o = room_occupant(r, mk_strz(x->nick));
		struct seat *s;

		if (room_seat(r, x->jid) != NULL || (o != NULL && !mk_jid_bare_eq(o->seats->jid, x->jid)))
			continue;
		s = copied_seat(r, x, (enum affil)x->affil, (enum role)x->role);
		if (s != NULL)
			absent_restored(r, s);
	}
	for (const struct copied_message *m = late->kept.oldest; m != NULL; m = m->next) {
		bool is_new = recent_message(r, m->id) == NULL;

		restore_message(r, m, true, 0);
		if (is_new)
			send_again(r, m->id);
	}
	for (const struct copied_message *m = late->loose.oldest; m != NULL; m = m->next)
		restore_message(r, m, false, 0);
	for (const struct copied_message *m = late->nicks.oldest; m != NULL; m = m->next)
		recent_add_nick(r, m->xml, m->id);
	replica_resend(r);
}

/* The lost node's last frames were read after a stanza had opened the room. */
static void late(struct mk_inst *i, const struct mk_replica_item *item)
{
	struct room *r = room_peek(mk_entity_find(item->about));
	struct pending *p = pending_of(item->about);
	struct copy c = { .most = UINT32_MAX };

	if (p != NULL)
		read_text(i, p->copy, item->bytes);
	if (r == NULL || r->cluster->previous == NULL)
		return;
	read_text(i, r->cluster->previous, item->bytes);
	copy_read(&c, item->bytes);
	restore_late(r, &c);
	copy_clear(&c);
}

static void on_merge(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *)
{
	struct copy *c;

	if (m->about == NULL)
		return;
	c = copy_new(m->about);
	read_text(i, c, m->bytes);
	if (room_peek(e) == NULL) {
		pending_add(i, c);
		return;
	}
	room_merge(room_peek(e), c);
	copy_free(&c);
}

int failover_start(struct mk_inst *i, struct mk_replica_set **replicas_out)
{
	static const struct mk_replica_ops ops = { .size = sizeof ops, .version = COPY_VERSION,
		.name = "room", .write = replica_write, .apply = apply, .discard = discard,
		.take_over = take_over, .late = late };
	int err = mk_replica_register(i, &ops, replicas_out);

	return err < 0 || *replicas_out == NULL ? err : mk_cluster_handle(i, MERGE, COPY_VERSION, on_merge);
}
