/*
 * inbound.c - routes the stanzas that come from another region, once and in order
 *
 * A durable stanza is written to the journal together with its key, and is routed at once; in a cluster,
 * when the backup node has it. Its frame is acknowledged when the journal is synced.
 */
#include "transit.h"

#include <meerkat/admission.h>
#include <meerkat/placement.h>

#include "conf.h"
#include "directory.h"

/* Only on a stanza that is passed on to a third region. */
#define HOPS "meerkat-hops"
enum { HOPS_MAX = 4, LATE_MS = 3000, CATCH_UP_AGAIN_MS = 5000, CONNECTIONS = 8 };

struct arrival {
	struct mk_stanza *stanza;      /* until it is routed or dropped         */
	uint64_t key;
	bool is_late;
	struct mk_pin *pin;            /* of its record, if it has one          */
	struct mk_jid *paced;          /* its recipient, if it was routed as part of a backlog */
};

struct frame {
	struct mk_list node;
	struct mk_cluster_question *question;
	uint64_t connection;
	struct batch_head head;
	int64_t clock_offset_ms;       /* as of its arrival                     */
	bool is_caught_up;
	struct arrival *arrivals;      /* NULL until it is read                 */
	uint32_t count;
	size_t bytes;
	char entries[];
};

struct inbound {
	struct mk_list waiting, admitted, routed, syncing;     /* frames, oldest first */
	bool is_catching_up, is_replicating;
	mk_usec next_catch_up;
	struct pace *pace;
	uint64_t queue;                /* the last frame that was not durable   */
	int64_t sequence;
	struct { uint64_t id, count; } connections[CONNECTIONS];
	uint32_t next_connection;
	int64_t clock_offset_ms;       /* this region's clock minus the other's */
};

static void frame_end(struct frame *f, int err)
{
	mk_list_remove(&f->node);
	mk_cluster_answer(&f->question, err, MK_STR_NONE);
	for (uint32_t k = 0; f->arrivals != NULL && k < f->count; k++) {
		mk_stanza_unref(&f->arrivals[k].stanza);
		mk_note_release(&f->arrivals[k].pin);
		mk_jid_unref(&f->arrivals[k].paced);
	}
	mk_free(f->arrivals);
	mk_free(f);
}

/* ---- acknowledging --------------------------------------------------------------------------- */

static void end_routed(struct peer *p, struct mk_list *frames, int err)
{
	struct mk_buf keys = { 0 };

	MK_LIST_EACH(n, frames) {
		const struct frame *f = MK_CONTAINER(n, struct frame, node);

		for (uint32_t k = 0; k < f->count; k++)
			if (f->arrivals[k].pin != NULL)
				put_u64(&keys, f->arrivals[k].key);
	}
	receipts_keep(p, writer_str(&keys));
	mk_buf_free(&keys);
	MK_LIST_EACH(n, frames) {
		struct frame *f = MK_CONTAINER(n, struct frame, node);

		frame_end(f, f->connection == 0 ? -MK_ELIMIT : err);
	}
}

static void acknowledge(struct peer *p);

static void is_synced(struct mk_inst *, bool is_kept, void *data)
{
	struct peer *p = data;

	if (!peer_unref(p))
		return;
	end_routed(p, &p->in->syncing, is_kept ? 0 : -MK_ECLOSED);
	acknowledge(p);
}

static void acknowledge(struct peer *p)
{
	struct inbound *in = p->in;

	if (!mk_list_empty(&in->syncing))
		return;
	MK_LIST_EACH(n, &in->routed) {
		struct frame *f = MK_CONTAINER(n, struct frame, node);

		if (f->head.kind == BATCH_DURABLE) {
			mk_list_move(&in->syncing, &in->routed);
			mk_kept_then(region_inst, NULL, is_synced, peer_ref(p));
			return;
		}
		frame_end(f, 0);
	}
}

/* ---- routing ----------------------------------------------------------------------------------- */

static bool is_answer(const struct mk_stanza *s)
{
	return mk_stanza_kind(s) == MK_IQ &&
	       (mk_stanza_type(s) == MK_TYPE_RESULT || mk_stanza_type(s) == MK_TYPE_ERROR);
}

static void frame_read(struct peer *p, struct frame *f)
{
	struct reader r = reader_of((struct mk_str){ f->entries, f->bytes });
	struct entry e;

	f->arrivals = mk_alloc((f->count + 1) * sizeof *f->arrivals);
	for (struct arrival *a = f->arrivals; entry_get(&r, &e); a++) {
		int64_t since;

		*a = (struct arrival){ .stanza = entry_stanza(&e), .key = e.key,
			.is_late = f->head.now_ms - e.time_ms >= LATE_MS };
		if (a->stanza == NULL) {
			mk_metric_add(region_inst, METRIC_UNREADABLE, 1);
			mk_log(region_inst, MK_ERROR, "dropped an unreadable stanza from another region",
				"region=%u bytes=%zu", p->id, e.xml.n);
			continue;
		}
		mk_stanza_set_time(a->stanza, e.time_ms + f->clock_offset_ms);
		if (e.is_from_own_service)
			requests_tag(a->stanza, p->id);
		else if (is_answer(a->stanza))
			requests_untag(a->stanza);
		/* As the recipient's domain, so that offline storage does not add a later time. */
		struct mk_str domain = mk_jid_domain(mk_stanza_to(a->stanza));
		if (a->is_late && mk_stanza_kind(a->stanza) == MK_MESSAGE &&
		    mk_delay_find(mk_stanza_elem(a->stanza), domain, &since) < 0)
			mk_delay_add(mk_stanza_root(a->stanza), domain, e.time_ms);
	}
}

/* False: the directories disagree, and s has been returned. */
static bool count_hop(struct mk_stanza *s)
{
	const char *text = mk_elem_attr(mk_stanza_elem(s), HOPS);
	int64_t hops = 0;

	if (text != NULL) {
		(void)mk_parse_int(mk_strz(text), 0, HOPS_MAX, &hops);
		mk_elem_set(mk_stanza_root(s), HOPS, NULL);
	}
	if (!mk_region_is_remote(mk_stanza_to(s)))
		return true;
	if (hops == HOPS_MAX) {
		mk_log(region_inst, MK_WARN, "the regions disagree on the home of an address", "to=%s",
			mk_jid_full(mk_stanza_to(s)));
		mk_send_error(s, mk_stanza_to(s), MK_ERR_RECIPIENT_UNAVAILABLE, NULL);
		return false;
	}
	mk_elem_set_int(mk_stanza_root(s), HOPS, hops + 1);
	return true;
}

static bool is_wanted(struct peer *p, const struct frame *f, const struct arrival *a)
{
	if (f->head.kind == BATCH_DURABLE && receipts_have(p, a->key)) {
		mk_metric_add(region_inst, METRIC_REPEATED, 1);
		return false;
	}
	return (!is_answer(a->stanza) || requests_answered(p, a->stanza)) && count_hop(a->stanza);
}

/* Leaves the stanzas that are to be routed. False: the journal has not taken all of them. */
static bool admit(struct peer *p, struct frame *f)
{
	bool is_whole = true;

	for (struct arrival *a = f->arrivals; a < f->arrivals + f->count; a++) {
		if (a->stanza == NULL)
			continue;
		if (!is_whole || !is_wanted(p, f, a)) {
			mk_stanza_unref(&a->stanza);
		} else if (f->head.kind == BATCH_DURABLE && receipts_add(p, a->stanza, a->key, &a->pin) < 0) {
			mk_stanza_unref(&a->stanza);
			is_whole = false;
		} else if (a->pin != NULL) {
			/* If this node is cut off, another one gets the stanza again, with a new id. */
			mk_stanza_set_tentative(a->stanza, true);
		}
	}
	return is_whole;
}

static void route(struct peer *p, struct frame *f)
{
	mk_list_remove(&f->node);
	mk_list_push(&p->in->routed, &f->node);
	for (struct arrival *a = f->arrivals; a < f->arrivals + f->count; a++) {
		if (a->stanza == NULL)
			continue;
		if (a->is_late && f->head.kind == BATCH_DURABLE)
			a->paced = mk_jid_ref(mk_stanza_to(a->stanza));
		if (a->pin != NULL)
			mk_stanza_set_tentative(a->stanza, false);
		mk_placement_send(&a->stanza);
		mk_metric_add(region_inst, METRIC_RECEIVED, 1);
	}
}

static void route_admitted(struct peer *p)
{
	struct inbound *in = p->in;
	struct mk_list *last_routed = in->routed.prev;

	MK_LIST_EACH(n, &in->admitted)
		route(p, MK_CONTAINER(n, struct frame, node));
	for (struct mk_list *n = last_routed->next; n != &in->routed && !p->is_closed; n = n->next) {
		const struct frame *f = MK_CONTAINER(n, struct frame, node);

		for (uint32_t k = 0; k < f->count; k++)
			if (f->arrivals[k].paced != NULL)
				pace_check(in->pace, f->arrivals[k].paced);
	}
}

static void is_replicated(struct mk_inst *, void *data)
{
	struct peer *p = data;

	if (!peer_unref(p))
		return;
	p->in->is_replicating = false;
	route_admitted(p);
	inbound_run(p);
}

/* No later frame of the connection may overtake the rest of f. */
static void refuse_connection(struct inbound *in, struct frame *f)
{
	for (int k = 0; k < CONNECTIONS; k++)
		if (in->connections[k].id == f->connection)
			in->connections[k].count = 0;
	MK_LIST_EACH(n, &in->waiting)
		if (MK_CONTAINER(n, struct frame, node)->connection == f->connection)
			frame_end(MK_CONTAINER(n, struct frame, node), -MK_ELIMIT);
	f->connection = 0;
}

static void handle(struct peer *p, struct frame *f)
{
	struct inbound *in = p->in;

	mk_list_remove(&f->node);
	mk_list_push(&in->admitted, &f->node);
	if (f->head.kind != BATCH_DURABLE) {
		if (f->head.queue == in->queue && f->head.sequence <= in->sequence) {
			while (f->count > 0)
				mk_stanza_unref(&f->arrivals[--f->count].stanza);
			return;
		}
		in->queue = f->head.queue;
		in->sequence = f->head.sequence;
	}
	if (!admit(p, f))
		refuse_connection(in, f);
	if (f->head.kind == BATCH_MISSED)
		outbound_reconcile(p);
	else if (f->head.kind == BATCH_RECONCILE)
		outage_reconcile(p->id);
}

/* ---- a sender with a newer directory -------------------------------------------------------------- */

struct catch_up { struct peer *peer; region_id from; int64_t serial; int err; };

static bool contradicts_directory(const struct mk_stanza *s)
{
	const struct mk_jid *from = mk_stanza_from(s);

	return mk_region_is_remote(mk_stanza_to(s)) ||
	       (from != NULL && mk_region_address_of(from) != MK_REGION_OTHER && !mk_region_is_remote(from));
}

static bool needs_catch_up(const struct inbound *in, const struct frame *f)
{
	if (f->is_caught_up || f->head.directory <= directory_serial() || mk_now_usec() < in->next_catch_up)
		return false;
	for (uint32_t k = 0; k < f->count; k++)
		if (f->arrivals[k].stanza != NULL && contradicts_directory(f->arrivals[k].stanza))
			return true;
	return false;
}

static void catch_up_work(struct mk_inst *, struct mk_store *st, void *data)
{
	struct catch_up *c = data;

	c->err = directory_catch_up(st, c->serial);
	if (c->err < 0)
		c->err = directory_pull(st, c->from);
}

/* After a failure the stanzas go by the old directory, and their hops are bounded. */
static void catch_up_done(struct mk_inst *, void *data)
{
	struct catch_up *c = data;
	struct peer *p = c->peer;

	if (peer_unref(p)) {
		p->in->is_catching_up = false;
		if (c->err < 0)
			p->in->next_catch_up = mk_now_usec() + CATCH_UP_AGAIN_MS * INT64_C(1000);
		inbound_run(p);
	}
	mk_free(c);
}

static void catch_up(struct peer *p, struct frame *f)
{
	struct catch_up *c = mk_alloc(sizeof *c);

	*c = (struct catch_up){ peer_ref(p), p->id, f->head.directory, -MK_ECLOSED };
	f->is_caught_up = p->in->is_catching_up = true;
	mk_job(region_inst, catch_up_work, catch_up_done, c);
}

static bool may_go_on(const struct peer *p)
{
	const struct inbound *in = p->in;

	return !mk_list_empty(&in->waiting) && !in->is_catching_up && !in->is_replicating &&
	       !pace_is_waiting(in->pace) && !p->is_stopping && receipts_are_ready(p) &&
	       mk_admission_shortage() < MK_SHORTAGE_MAX;
}

/* About as many stanzas as a frame can have. False: none of them is durable. */
static bool admit_some(struct peer *p)
{
	bool has_durable = false;

	for (uint32_t stanzas = 0; stanzas < BATCH_STANZAS_MAX && may_go_on(p);) {
		struct frame *f = MK_CONTAINER(p->in->waiting.next, struct frame, node);

		if (f->arrivals == NULL)
			frame_read(p, f);
		if (needs_catch_up(p->in, f)) {
			catch_up(p, f);
			break;
		}
		stanzas += f->count;
		has_durable |= f->head.kind == BATCH_DURABLE;
		handle(p, f);
	}
	return has_durable;
}

void inbound_run(struct peer *p)
{
	while (may_go_on(p)) {
		p->in->is_replicating = admit_some(p) && mk_replicated_then(region_inst, is_replicated, p);
		if (p->in->is_replicating)
			peer_ref(p);
		else
			route_admitted(p);
	}
	/* Nothing tells when there is room again. Meanwhile the other region queues, as in a cut. */
	if (!mk_list_empty(&p->in->waiting))
		peer_wake(p);
	acknowledge(p);
}

/* ---- frames from accept.c --------------------------------------------------------------------------- */

/* A connection's frames must all come to this very entity, or some of them may be missing. */
static bool is_next(struct inbound *in, uint64_t connection, uint64_t count)
{
	if (count == 0) {
		uint32_t at = in->next_connection++ % CONNECTIONS;

		in->connections[at].id = connection;
		in->connections[at].count = 1;
		return true;
	}
	for (int k = 0; k < CONNECTIONS; k++)
		if (in->connections[k].id == connection && in->connections[k].count == count) {
			in->connections[k].count++;
			return true;
		}
	return false;
}

/* The fastest frame of a connection tells the offset best: the others include the time for which the network
 * has held them up. A delay that would have ended the connection means that a clock was set. */
static void measure_clock(struct inbound *in, const struct batch_head *head, bool is_first)
{
	int64_t offset_ms = mk_wall_ms() - head->now_ms;

	if (is_first || offset_ms < in->clock_offset_ms ||
	    offset_ms - in->clock_offset_ms > 2 * region_conf()->timeout)
		in->clock_offset_ms = offset_ms;
}

static void on_arrived(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct peer *p = peer_of(e, m->about);
	struct reader r = reader_of(m->bytes);
	uint64_t connection = get_u64(&r), number = get_u64(&r);
	struct batch_head head = batch_head_get(&r);
	struct mk_str entries = { r.p, r.n };
	struct entry entry;
	struct frame *f;
	uint32_t count = 0;

	if (q == NULL)
		return;
	while (entry_get(&r, &entry))
		count++;
	if (r.is_bad || count > BATCH_STANZAS_MAX) {
		mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
		return;
	}
	if (p == NULL || !is_next(p->in, connection, number)) {
		mk_cluster_answer(&q, -MK_EAGAIN, MK_STR_NONE);
		return;
	}
	measure_clock(p->in, &head, number == 0);
	f = mk_alloc(sizeof *f + entries.n);
	*f = (struct frame){ .question = q, .connection = connection, .head = head, .count = count,
		.clock_offset_ms = p->in->clock_offset_ms, .bytes = entries.n };
	memcpy(f->entries, entries.p, entries.n);
	mk_list_push(&p->in->waiting, &f->node);
	inbound_run(p);
}

int inbound_start(struct mk_inst *i) { return mk_cluster_handle(i, ARRIVED, 1, on_arrived); }

void inbound_open(struct peer *p)
{
	p->in = mk_alloc(sizeof *p->in);
	mk_list_init(&p->in->waiting);
	mk_list_init(&p->in->admitted);
	mk_list_init(&p->in->routed);
	mk_list_init(&p->in->syncing);
	p->in->pace = pace_new(p);
}

bool inbound_is_idle(const struct peer *p)
{
	return mk_list_empty(&p->in->admitted) && mk_list_empty(&p->in->syncing);
}

void inbound_close(struct peer *p)
{
	struct inbound *in = p->in;

	route_admitted(p);
	end_routed(p, &in->syncing, -MK_ECLOSED);
	end_routed(p, &in->routed, -MK_ECLOSED);
	MK_LIST_EACH(n, &in->waiting)
		frame_end(MK_CONTAINER(n, struct frame, node), -MK_ECLOSED);
	pace_free(&in->pace);
	mk_free(in);
}
