/*
 * outbound.c - queues the stanzas for another region, and sends them until they are acknowledged
 *
 * A durable stanza gets a journal record and is sent in the same turn. One connection carries all frames in
 * order, and the next one begins with those that were not acknowledged.
 */
#include "chunk.h"

#include "conf.h"
#include "conn.h"
#include "directory.h"
#include "members.h"
#include "peers.h"

enum {
	WINDOW_STANZAS = 4096,         /* sent and not acknowledged             */
	WINDOW_BYTES = 2 << 20,
	RECORD_BYTES_MAX = 64 << 20,   /* reached only while the database is away */
	VOLATILE_BYTES_MAX = 32 << 20,
	BEHIND_MS = 100,               /* the shortage while the table is behind */
	DIAL_AGAIN_MS = 200,
	URGENT_MS = 5000,              /* for a connection to a region that seems reachable */
};

static int64_t down_ms(const struct outbound *o)
{
	return o->is_up ? 0 : (mk_now_usec() - o->down_since) / 1000;
}

static bool is_cut(const struct peer *p)
{
	return !p->out->is_up && (!region_is_reachable(p->id) || down_ms(p->out) >= URGENT_MS);
}

static bool is_past_grace(const struct outbound *o)
{
	return !o->is_up && down_ms(o) >= region_conf()->presence_grace;
}

static bool awaits_link(const struct outbound *o)
{
	return !o->is_up && !(o->is_removed && mk_list_empty(&o->waiting));
}

static void publish_stats(struct peer *p)
{
	struct outbound *o = p->out;
	const struct chunk *oldest = chunk_first(mk_list_empty(&o->sent) ? &o->waiting : &o->sent);
	int64_t bytes = o->stanzas != 0 ? o->durable_bytes + o->volatile_bytes : 0;

	peer_publish(p->id, &(struct queue_backlog){ o->stanzas, bytes, 0 },
		o->stanzas != 0 && oldest != NULL ? oldest->time_ms : 0);
}

/* ---- sending ------------------------------------------------------------------------------------ */

static void send_chunk(struct outbound *o, struct chunk *c)
{
	struct mk_buf head = { 0 };

	batch_head_put(&head, &(struct batch_head){ c->kind, o->id, c->key.sequence, directory_serial(),
		mk_wall_ms() });
	conn_send(o->conn, writer_str(&head), writer_str(&c->entries));
	mk_buf_free(&head);
	c->is_sealed = c->is_sent = true;
	mk_list_remove(&c->node);
	mk_list_push(&o->sent, &c->node);
	o->sent_stanzas += c->stanzas + 1;
	o->sent_bytes += c->bytes;
}

void outbound_pump(struct peer *p)
{
	struct outbound *o = p->out;
	struct chunk *c;

	if (o->is_up && o->has_missed && !o->is_missed_queued && o->volatile_bytes < VOLATILE_BYTES_MAX / 2) {
		o->has_missed = false;
		o->is_missed_queued = true;
		chunk_new(o, BATCH_MISSED, mk_uid(), mk_wall_ms());
	}
	while (o->is_up && o->is_loaded && (c = chunk_first(&o->waiting)) != NULL &&
	       c->entries.n == c->bytes && o->sent_stanzas < WINDOW_STANZAS && o->sent_bytes < WINDOW_BYTES)
		send_chunk(o, c);
	if (overflow_run(p) || awaits_link(o))
		peer_wake(p);
	publish_stats(p);
}

static void pump_now(struct mk_inst *, void *data)
{
	struct peer *p = data;

	if (!peer_unref(p))
		return;
	p->out->is_pump_due = false;
	outbound_pump(p);
}

/* After the stanzas that are on their way here, so that they share a frame. */
static void pump_soon(struct peer *p)
{
	if (!p->out->is_pump_due)
		mk_worker_ask(region_inst, mk_worker_here(), pump_now, peer_ref(p));
	p->out->is_pump_due = true;
}

/* ---- giving up what can't wait ---------------------------------------------------------------------- */

/* requests.c answers IQs. */
static void return_stanzas(struct outbound *o, const struct chunk *c, uint16_t error)
{
	struct reader r = reader_of(writer_str(&c->entries));
	struct entry e;

	while (entry_get(&r, &e)) {
		struct mk_stanza *s = entry_stanza(&e);

		if (s != NULL && mk_stanza_kind(s) != MK_IQ)
			mk_send_error(s, mk_stanza_to(s), error, NULL);
		/* The client may be in the room all the same. */
		o->has_missed |= s != NULL && mk_stanza_kind(s) == MK_PRESENCE;
		mk_stanza_unref(&s);
	}
}

static void give_up(struct peer *p, bool with_transient)
{
	struct outbound *o = p->out;

	requests_fail(p);
	MK_LIST_EACH(n, &o->waiting) {
		struct chunk *c = MK_CONTAINER(n, struct chunk, node);

		if (c->kind == BATCH_URGENT) {
			return_stanzas(o, c, MK_ERR_REMOTE_SERVER_TIMEOUT);
		} else if (c->kind == BATCH_TRANSIENT && with_transient) {
			o->has_missed = true;
			mk_metric_add(region_inst, METRIC_SKIPPED, c->stanzas);
		} else if (c->kind != BATCH_FLUSH) {
			continue;
		}
		chunk_end(o, c, -MK_EAGAIN);
	}
	o->has_urgent = false;
	o->has_transient &= !with_transient;
}

/* For a removed region. Only so many in each tick, as their senders get an error for each. */
static void return_some(struct outbound *o)
{
	struct chunk *c;

	for (uint32_t n = 0; n < BATCH_STANZAS_MAX && (c = chunk_first(&o->waiting)) != NULL &&
	                     c->entries.n == c->bytes;) {
		n += c->stanzas;
		if (c->kind != BATCH_TRANSIENT)
			return_stanzas(o, c, MK_ERR_SERVICE_UNAVAILABLE);
		chunk_end(o, c, -MK_EAGAIN);
	}
}

/* ---- the connection ------------------------------------------------------------------------------ */

static void disconnected(struct peer *p)
{
	struct outbound *o = p->out;
	bool was_up = o->is_up;

	o->conn = NULL;
	o->is_up = false;
	o->shortage = 0;
	o->next_dial = mk_now_usec() + DIAL_AGAIN_MS * INT64_C(1000);
	if (!was_up)
		return;
	o->down_since = mk_now_usec();
	MK_LIST_EACH(n, &o->sent)
		MK_CONTAINER(n, struct chunk, node)->is_sent = false;
	mk_list_move(&o->sent, &o->waiting);
	mk_list_move(&o->waiting, &o->sent);
	o->sent_stanzas = o->sent_bytes = 0;
	give_up(p, false);
}

static void on_closed(struct conn *c, const char *)
{
	struct peer *p = conn_data(c);

	disconnected(p);
	peer_wake(p);
}

void outbound_disconnect(struct peer *p, const char *why)
{
	if (p->out->conn != NULL)
		conn_close(p->out->conn, why);
	disconnected(p);
	peer_wake(p);
}

static void on_opened(struct conn *c)
{
	struct peer *p = conn_data(c);

	p->out->is_up = true;
	p->out->next_job = 0;
	outbound_pump(p);
}

static void on_acknowledged(struct conn *conn, struct mk_str bytes)
{
	struct peer *p = conn_data(conn);
	struct outbound *o = p->out;
	struct chunk *c = chunk_first(&o->sent);

	if (c == NULL || bytes.n == 0 || bytes.p[0] != 1) {
		outbound_disconnect(p, "malformed frame");
		return;
	}
	o->shortage = get_u32(&(struct reader){ .p = bytes.p + 1, .n = bytes.n - 1 });
	o->sent_stanzas -= c->stanzas + 1;
	o->sent_bytes -= c->bytes;
	mk_metric_add(region_inst, METRIC_SENT, c->stanzas);
	if (c->kind == BATCH_MISSED)
		o->is_missed_queued = false;
	if (c->kind == BATCH_RECONCILE)
		outage_reconcile(p->id);
	chunk_end(o, c, 0);
	pump_soon(p);
}

/* A removed region that still runs can take messages, for example from other servers. */
static bool has_removed_us(region_id r)
{
	struct peer_state s;

	peers_state(r, &s);
	return !s.is_reachable && mk_streq(s.error, CONN_REFUSES CONN_REMOVED);
}

bool outbound_tick(struct peer *p)
{
	static const struct conn_ops ops = { .opened = on_opened, .frame = on_acknowledged,
		.closed = on_closed };
	struct outbound *o = p->out;

	o->is_removed = !o->is_up && (region_is_removed(p->id) || has_removed_us(p->id));
	if (o->conn == NULL && p->is_settled && region_is_reachable(p->id) && mk_now_usec() >= o->next_dial)
		o->conn = conn_open(p->id, TRANSIT_SERVICE, &ops, p);
	if ((o->has_urgent && is_cut(p)) || (o->has_transient && is_past_grace(o)))
		give_up(p, is_past_grace(o));
	if (o->is_removed && o->is_loaded && !p->is_stopping)
		return_some(o);
	outbound_pump(p);
	return awaits_link(o);
}

/* ---- queueing --------------------------------------------------------------------------------------- */

static enum mk_verdict refuse_full(struct mk_ev_stanza *ev)
{
	mk_metric_add(region_inst, METRIC_QUEUE_FULL, 1);
	return mk_ev_refuse(ev, MK_ERR_RESOURCE_CONSTRAINT, "Too much waits for the recipient's region.");
}

/* Errors, presence and replayed messages get more room, because no sender would learn of their loss. */
static bool has_room(const struct outbound *o, const struct mk_ev_stanza *ev, size_t bytes)
{
	int64_t factor = 1;

	if (ev->match != MK_M_MESSAGE || mk_ev_is_replay(ev))
		factor = 2;
	return o->durable_bytes + (int64_t)bytes <= factor * region_conf()->queue &&
	       o->record_bytes < factor * RECORD_BYTES_MAX;
}

static enum mk_verdict add_durable(struct peer *p, struct mk_ev_stanza *ev, int64_t sequence,
	struct mk_str record_text, struct mk_str entry)
{
	struct mk_stanza *record = NULL;

	if (has_room(p->out, ev, entry.n))
		record = record_new(p->address, "queued", NS_TRANSIT, record_text);
	if (record == NULL || mk_ev_keep_instead(ev, record) < 0) {
		mk_stanza_unref(&record);
		p->out->has_missed |= ev->match == MK_M_PRESENCE;
		return refuse_full(ev);
	}
	chunk_add(p->out, BATCH_DURABLE, sequence, entry, record);
	return MK_DONE;
}

static enum mk_verdict add_urgent(struct peer *p, struct mk_ev_stanza *ev, int64_t sequence,
	struct mk_str entry)
{
	if (is_cut(p))
		return mk_ev_refuse(ev, MK_ERR_REMOTE_SERVER_TIMEOUT, NULL);
	if (p->out->volatile_bytes >= VOLATILE_BYTES_MAX)
		return refuse_full(ev);
	if (ev->match == MK_M_IQ)
		requests_add(p, ev->stanza, ev->to);
	chunk_add(p->out, BATCH_URGENT, sequence, entry, NULL);
	p->out->has_urgent = true;
	return MK_DONE;
}

static enum mk_verdict add_transient(struct outbound *o, int64_t sequence, struct mk_str entry)
{
	if (is_past_grace(o) || o->volatile_bytes >= VOLATILE_BYTES_MAX) {
		o->has_missed = true;
		mk_metric_add(region_inst, METRIC_SKIPPED, 1);
	} else {
		chunk_add(o, BATCH_TRANSIENT, sequence, entry, NULL);
		o->has_transient = true;
	}
	return MK_DONE;
}

enum mk_verdict outbound_add(struct peer *p, struct mk_ev_stanza *ev)
{
	enum batch_kind kind = entry_kind(ev->stanza, ev->to);
	struct entry e = entry_of(ev);
	int64_t sequence = mk_uid();
	struct mk_buf w = { 0 };
	struct mk_str entry;
	enum mk_verdict v;

	if (e.xml.n > ENTRY_BYTES_MAX) {
		mk_log(region_inst, MK_WARN, "a stanza is too large for another region", "to=%s bytes=%zu",
			mk_jid_full(ev->to), e.xml.n);
		return mk_ev_refuse(ev, MK_ERR_POLICY_VIOLATION, "It is too large for another region.");
	}
	if (p->out->shortage != 0 && kind == BATCH_DURABLE && ev->from != NULL)
		pace_sender(ev->from, p->out->shortage);
	if (p->out->record_bytes > 2 * record_bytes_high() && kind == BATCH_DURABLE && ev->from != NULL)
		pace_sender(ev->from, BEHIND_MS);
	put_u64(&w, (uint64_t)sequence);
	entry_put(&w, &e);
	entry = (struct mk_str){ w.p + sizeof sequence, w.n - sizeof sequence };
	if (kind == BATCH_DURABLE)
		v = add_durable(p, ev, sequence, writer_str(&w), entry);
	else if (kind == BATCH_URGENT)
		v = add_urgent(p, ev, sequence, entry);
	else
		v = add_transient(p->out, sequence, entry);
	mk_buf_free(&w);
	pump_soon(p);
	return v;
}

void outbound_flush(struct peer *p, struct mk_cluster_question *q)
{
	if (is_cut(p)) {
		mk_cluster_answer(&q, -MK_EAGAIN, MK_STR_NONE);
		return;
	}
	chunk_new(p->out, BATCH_FLUSH, mk_uid(), mk_wall_ms())->question = q;
	p->out->has_urgent = true;
	pump_soon(p);
}

void outbound_reconcile(struct peer *p)
{
	const struct chunk *last = chunk_last(&p->out->waiting);

	if (last == NULL || last->kind != BATCH_RECONCILE)
		chunk_new(p->out, BATCH_RECONCILE, mk_uid(), mk_wall_ms());
	pump_soon(p);
}

void outbound_presence_missed(struct peer *p)
{
	p->out->has_missed = true;
	pump_soon(p);
}

bool outbound_is_sending(const struct peer *p)
{
	const struct outbound *o = p->out;

	return o->is_up && o->stanzas != 0 && o->stanzas < WINDOW_STANZAS;
}

/* ---- opening and closing ------------------------------------------------------------------------------- */

/* Whatever had the queue before took its presence with it. */
void outbound_open(struct peer *p)
{
	struct outbound *o = p->out = mk_alloc(sizeof *o);

	mk_list_init(&o->waiting);
	mk_list_init(&o->sent);
	mk_list_init(&o->unstored);
	mk_list_init(&o->rows);
	mk_random(&o->id, sizeof o->id);
	o->down_since = mk_now_usec();
	o->has_missed = true;
}

void outbound_close(struct peer *p)
{
	if (p->out->conn != NULL)
		conn_close(p->out->conn, NULL);
	disconnected(p);
	give_up(p, true);
	overflow_close(p);
	peer_publish(p->id, NULL, 0);
	mk_free(p->out);
}
