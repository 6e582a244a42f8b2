/*
 * stream/relayed.c - see relayed.h
 */
#include "stream/relayed.h"

#include <meerkat/backlog.h>
#include <meerkat/pack.h>
#include "loop/worker.h"
#include "base/ban.h"

#define REPORT_AGAIN_MS 100
#define REPORT_BYTES (MK_RELAYED_WINDOW / 4)
#define AWAY UINT64_MAX

/* ---- the server with the connection --------------------------------------------------- */

static struct mk_relayed_conn *conn_of(const struct mk_stream *st)
{
	return MK_CONTAINER(st->pace, struct mk_relayed_conn, pace);
}

static void report(struct mk_task *t);

static void report_again(struct mk_wtimer *t)
{
	report(&MK_CONTAINER(t, struct mk_relayed_conn, pace.timer)->report);
}

/* Reports how much the client has read, well before mk_relayed_stream_unsent would count it as slow. */
static void report(struct mk_task *t)
{
	struct mk_relayed_conn *c = MK_CONTAINER(t, struct mk_relayed_conn, report);
	struct mk_stream *st = c->pace.stream;
	uint32_t unsent = mk_stream_unsent(st);
	/* unsent also counts bytes that did not come over the wire, such as WebSocket headers. */
	uint64_t written = unsent < c->wire->received ? c->wire->received - unsent : 0;
	bool is_blocked = unsent != 0 || c->is_away;

	if (unsent == UINT32_MAX)
		return;
	if (written >= c->written + st->conn->out.limit / 8 || c->is_blocked != is_blocked) {
		c->written = written;
		c->is_blocked = is_blocked;
		c->wire->send(c->wire, is_blocked ? MK_RELAYED_BLOCKED : MK_RELAYED_WRITTEN, written,
			MK_STR_NONE);
	}
	if (unsent != 0)
		mk_wtimer_start(&c->pace.timer, REPORT_AGAIN_MS, report_again);
}

void mk_relayed_conn_init(struct mk_relayed_conn *c, struct mk_stream *st, struct mk_relayed_wire *wire)
{
	c->pace.stream = st;
	c->wire = wire;
	c->report.run = report;
}

void mk_relayed_conn_fini(struct mk_relayed_conn *c)
{
	mk_list_remove(&c->report.node);
}

void mk_relayed_conn_start(struct mk_relayed_conn *c)
{
	struct mk_stream *st = c->pace.stream;

	mk_stream_become_front(st, &c->pace);
	if (st->partial != NULL) {
		mk_relayed_conn_input(st, st->partial->buf.p, st->partial->buf.n);
		mk_input_free(st);
	}
}

bool mk_relayed_conn_has_room(const struct mk_relayed_conn *c)
{
	return c->wire->sent - c->consumed < MK_RELAYED_WINDOW;
}

void mk_relayed_conn_input(struct mk_stream *st, const char *p, size_t n)
{
	struct mk_relayed_conn *c = conn_of(st);

	c->wire->send(c->wire, MK_RELAYED_DATA, c->is_lockstep, (struct mk_str){ p, n });
	if (c->is_lockstep || !mk_relayed_conn_has_room(c))
		mk_stream_block(st);
	/* After <close/> the connection may end at once, but the answers must be written first. */
	if (mk_stream_is_framed(st) && n > 6 && memcmp(p, "<close", 6) == 0)
		st->flags |= MK_ST_PEER_CLOSED;
}

void mk_relayed_conn_drained(struct mk_stream *st)
{
	mk_worker_at_turn_end(&conn_of(st)->report);
}

void mk_relayed_conn_set_away(struct mk_stream *st, bool is_away)
{
	struct mk_relayed_conn *c = conn_of(st);

	if (c->is_away == is_away)
		return;
	c->is_away = is_away;
	if (is_away) {
		c->wire->send(c->wire, MK_RELAYED_BLOCKED, AWAY, MK_STR_NONE);
		/* Older versions take that for a count, so the true one must follow. */
		c->is_blocked = false;
	}
	report(&c->report);
}

void mk_relayed_conn_on_data(struct mk_relayed_conn *c, struct mk_str text)
{
	struct mk_stream *st = c->pace.stream;

	c->wire->received += text.n;
	if (st->phase == MK_PHASE_FRONT)
		mk_worker_at_turn_end(&c->report);
	if (text.n != 0)
		mk_stream_put(st, text.p, text.n);
	else if (st->link != NULL && st->link->framing->ping != NULL)
		st->link->framing->ping(st->link);
}

bool mk_relayed_conn_on_consumed(struct mk_relayed_conn *c, uint64_t bytes)
{
	if (c->pace.stream->phase != MK_PHASE_FRONT || bytes > c->wire->sent)
		return false;
	c->consumed = bytes;
	if (mk_relayed_conn_has_room(c))
		mk_stream_unblock(c->pace.stream);
	return true;
}

void mk_relayed_conn_on_close(struct mk_relayed_conn *c, bool is_lost)
{
	if (is_lost)
		c->pace.stream->flags |= MK_ST_LOST;
	mk_stream_shut(c->pace.stream, MK_CLOSE_BY_CLIENT);
}

/* ---- the server with the stream ------------------------------------------------------- */

struct message {
	struct mk_list node;
	size_t n;
	char text[];
};

static void enqueue(struct mk_relayed_stream *s, struct mk_str text)
{
	struct message *m = mk_alloc(sizeof *m + text.n);

	m->n = text.n;
	memcpy(m->text, text.p, text.n);
	mk_list_push(&s->queued, &m->node);
}

static void message_free(struct message *m)
{
	explicit_bzero(m->text, m->n);
	mk_free(m);
}

void mk_relayed_stream_init(struct mk_relayed_stream *s, struct mk_link *l, struct mk_relayed_wire *wire)
{
	s->wire = wire;
	mk_list_init(&s->queued);
	l->data = s;
}

void mk_relayed_stream_fini(struct mk_relayed_stream *s)
{
	struct mk_list *n;

	while ((n = mk_list_pop(&s->queued)) != NULL)
		message_free(MK_CONTAINER(n, struct message, node));
}

void mk_relayed_stream_pack(const struct mk_relayed_stream *s, struct mk_pack *p)
{
	mk_pack_int(p, (int64_t)s->consumed);
	mk_pack_int(p, (int64_t)s->written);
	mk_pack_int(p, s->is_blocked);
	mk_pack_int(p, s->owes_consumed);
	MK_LIST_EACH(n, &s->queued) {
		const struct message *m = MK_CONTAINER(n, struct message, node);

		mk_pack_str(p, (struct mk_str){ m->text, m->n });
	}
	mk_pack_str(p, MK_STR_NONE);
}

void mk_relayed_stream_unpack(struct mk_relayed_stream *s, struct mk_unpack *u)
{
	s->consumed = (uint64_t)mk_unpack_int(u, 0, (int64_t)s->wire->received);
	s->written = (uint64_t)mk_unpack_int(u, 0, (int64_t)s->wire->sent);
	s->is_blocked = mk_unpack_int(u, 0, 1);
	s->owes_consumed = mk_unpack_int(u, 0, 1);
	for (struct mk_str text = mk_unpack_str(u); text.p != NULL; text = mk_unpack_str(u))
		enqueue(s, text);
}

void mk_relayed_stream_write(struct mk_link *l, const char *xml, size_t n)
{
	const struct mk_relayed_stream *s = l->data;

	s->wire->send(s->wire, MK_RELAYED_DATA, 0, (struct mk_str){ xml, n });
}

void mk_relayed_stream_ping(struct mk_link *l)
{
	mk_relayed_stream_write(l, " ", mk_stream_is_framed(l->stream) ? 0 : 1);
}

uint32_t mk_relayed_stream_unsent(struct mk_link *l)
{
	const struct mk_relayed_stream *s = l->data;
	uint64_t n = s->wire->sent - s->written;

	/* The connection may hold the other half of the limit. */
	return s->is_blocked || n > l->conn.out.limit / 2 ? (uint32_t)n : 0;
}

/* Once the stream has handled all its input, the connection may send more. */
void mk_relayed_stream_flush(struct mk_link *l)
{
	struct mk_relayed_stream *s = l->data;

	if ((!s->owes_consumed && s->wire->received - s->consumed < REPORT_BYTES) ||
		!mk_stream_takes(l->stream))
		return;
	s->owes_consumed = false;
	s->consumed = s->wire->received;
	s->wire->send(s->wire, MK_RELAYED_CONSUMED, s->consumed, MK_STR_NONE);
}

void mk_relayed_stream_resume(struct mk_link *l)
{
	struct mk_relayed_stream *s = l->data;
	struct mk_stream *st = l->stream;
	struct mk_list *n;

	/* Handling a message may end the stream and free s. */
	st->busy++;
	while (mk_stream_takes(st) && (n = mk_list_pop(&s->queued)) != NULL) {
		struct message *m = MK_CONTAINER(n, struct message, node);

		mk_stream_message(st, m->text, m->n);
		message_free(m);
	}
	mk_stream_leave(st);
}

bool mk_relayed_stream_admit(struct mk_stream *st, size_t bytes, bool wants_report)
{
	struct mk_relayed_stream *s = st->link->data;
	/* The connection stops once the window is full, but still sends the input that it has read. */
	uint64_t most = 4 * MK_RELAYED_WINDOW + 2 * (uint64_t)mk_limits()->stanza_bytes + st->conn->out.limit;

	if (s->wire->received - s->consumed > most)
		return false;
	s->wire->received += bytes;
	s->owes_consumed |= wants_report;
	st->last_in = mk_self->now;
	mk_apart_used(st->link);
	return true;
}

void mk_relayed_stream_input(struct mk_stream *st, struct mk_str text)
{
	struct mk_relayed_stream *s = st->link->data;

	if (!mk_stream_is_framed(st)) {
		mk_input_data(st, text.p, text.n);
		return;
	}
	st->busy++;
	if (mk_list_empty(&s->queued) && mk_stream_takes(st))
		mk_stream_message(st, text.p, text.n);
	else
		enqueue(s, text);
	if (st->flags & MK_ST_SECRET)
		explicit_bzero((char *)text.p, text.n);
	mk_stream_leave(st);
}

void mk_relayed_stream_on_written(struct mk_stream *st, uint64_t bytes, bool is_blocked)
{
	struct mk_relayed_stream *s = st->link->data;

	if (bytes == AWAY || (s->is_away && !is_blocked)) {
		s->is_away = is_blocked;
		mk_stream_set_away(st, s->is_away);
	}
	s->written = bytes < s->wire->sent ? bytes : s->wire->sent;
	s->is_blocked = is_blocked;
	mk_stream_drained(st);
}
