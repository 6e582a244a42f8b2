/*
 * proxy/connection.c - the connection of a client whose stream is on another node
 *
 * Bytes pass in both directions unparsed, and none are kept, because they may hold a password. At most
 * WINDOW bytes of input are in flight.
 */
#include "cluster/proxy/inner.h"

#include <meerkat/pack.h>
#include "loop/worker.h"
#include "base/ban.h"

#define WINDOW 65536

/* Replaces the stream's struct mk_pace. Until the peer accepts, the stream keeps its state after
 * authentication and is held (busy), so that it can be offered to another node if the peer is lost. */
struct proxy_conn {
	struct mk_pace pace;
	struct mk_proxy_end end;
	struct mk_task report;         /* runs after output was written */
	uint64_t consumed;             /* bytes of input that the peer has processed */
	uint64_t written;              /* bytes of output that the client has read, as reported */
	bool is_blocked;               /* as reported */
	bool is_accepted;
	bool peer_knows;               /* that the stream has ended */
};

static struct proxy_conn *conn_of(const struct mk_stream *st)
{
	return MK_CONTAINER(st->pace, struct proxy_conn, pace);
}

static void report(struct mk_task *t);

static struct proxy_conn *conn_at(struct mk_proxy_end *e) { return MK_CONTAINER(e, struct proxy_conn, end); }

/* The text of OPEN: the account, and what the home node must know of the client. */
static struct mk_str describe(struct mk_stream *st)
{
	struct mk_arena *a = &mk_self->turn;
	struct mk_elem *e = mk_elem_new(a, "client", "");
	struct mk_str xml;

	mk_elem_set(e, "address", mk_stream_remote(st));
	mk_elem_set_int(e, "port", st->peer.port);
	mk_elem_set(e, "secure", mk_stream_is_encrypted(st) ? "1" : NULL);
	mk_elem_set(e, "direct", st->acceptor->tls_mode == MK_TLS_DIRECT ? "1" : NULL);
	mk_elem_set(e, "framed", mk_stream_is_framed(st) ? "1" : NULL);
	if (st->link != NULL)
		mk_elem_set_int(e, "keepalive", st->link->keepalive_ms);
	if (st->acceptor->is_shaped) {
		mk_elem_set_int(e, "rate", st->acceptor->shaper.stanza_rate);
		mk_elem_set_int(e, "burst", st->acceptor->shaper.stanza_burst);
	}
	mk_elem_set(e, "lang", mk_stream_told(st, MK_TOLD_LANG));
	mk_elem_set(e, "seed", mk_stream_told(st, MK_TOLD_SEED));
	mk_sasl_hand_over(st, e);
	xml = mk_elem_write(a, e);
	return mk_strz(mk_arena_printf(a, "%s\n%.*s", mk_jid_full(st->jid), (int)xml.n, xml.p));
}

void mk_proxy_conn_open(struct mk_stream *st, int peer)
{
	struct proxy_conn *f = mk_alloc(sizeof *f);
	struct mk_proxy_frame w = { .kind = MK_PROXY_OPEN, .worker = (uint16_t)mk_self->index,
		.text = describe(st) };

	f->pace.stream = st;
	f->report.run = report;
	st->busy++;
	mk_proxy_end_add(&f->end, peer, true);
	w.id = f->end.id;
	mk_proxy_send(peer, &w);
}

void mk_proxy_conn_input(struct mk_stream *st, const char *p, size_t n)
{
	struct proxy_conn *f = conn_of(st);
	/* A client that polls (BOSH) must get the answers in the response to this request. */
	bool waits = st->link != NULL && st->link->is_apart;

	mk_proxy_end_send(&f->end, MK_PROXY_DATA, waits, (struct mk_str){ p, n });
	if (waits || f->end.sent - f->consumed >= WINDOW)
		mk_stream_block(st);
	/* After <close/> the connection may end at once, but the answers must be written first. */
	if (mk_stream_is_framed(st) && n > 6 && memcmp(p, "<close", 6) == 0)
		st->flags |= MK_ST_PEER_CLOSED;
}

static void report_again(struct mk_wtimer *t)
{
	report(&MK_CONTAINER(t, struct proxy_conn, pace.timer)->report);
}

/* Reports to the peer how much output the client has read. */
static void report(struct mk_task *t)
{
	struct proxy_conn *f = MK_CONTAINER(t, struct proxy_conn, report);
	uint32_t unsent = mk_stream_unsent(f->pace.stream);
	uint64_t written = f->end.received - unsent;

	if (unsent == UINT32_MAX)
		return;
	/* Reports well before the peer would count the client as slow (on_unsent in stream.c). */
	if (written - f->written >= f->pace.stream->conn->out.limit / 8 || f->is_blocked != (unsent != 0)) {
		f->written = written;
		f->is_blocked = unsent != 0;
		mk_proxy_end_send(&f->end, f->is_blocked ? MK_PROXY_BLOCKED : MK_PROXY_WRITTEN, written,
			MK_STR_NONE);
	}
	if (unsent != 0)
		mk_wtimer_start(&f->pace.timer, 100, report_again);
}

void mk_proxy_conn_drained(struct mk_stream *st) { mk_worker_at_turn_end(&conn_of(st)->report); }

void mk_proxy_conn_close(struct mk_stream *st)
{
	struct proxy_conn *f = conn_of(st);

	mk_proxy_end_remove(&f->end);
	mk_list_remove(&f->report.node);
	if (!f->peer_knows)
		mk_proxy_end_send(&f->end, MK_PROXY_CLOSE, 1, MK_STR_NONE);
}

/* The peer did not accept the stream. */
static void on_refused(struct proxy_conn *f, bool tries_again)
{
	struct mk_stream *st = f->pace.stream;

	mk_proxy_end_remove(&f->end);
	mk_free(f);
	if (tries_again && st->phase != MK_PHASE_CLOSED)
		mk_stream_look_for_home(st);
	mk_stream_leave(st);
}

static void on_accepted(struct mk_stream *st, struct proxy_conn *f, uint64_t address)
{
	struct mk_partial *left = st->partial;

	f->end.other = (struct mk_proxy_address){ (uint16_t)(address >> 32), (uint32_t)address };
	if (st->phase == MK_PHASE_CLOSED) {
		mk_proxy_end_send(&f->end, MK_PROXY_CLOSE, 1, MK_STR_NONE);
		on_refused(f, false);
		return;
	}
	f->is_accepted = true;
	mk_stream_become_front(st, &f->pace);
	if (left != NULL) {
		mk_proxy_conn_input(st, left->buf.p, left->buf.n);
		mk_input_free(st);
	}
	mk_stream_unblock(st);
	mk_stream_leave(st);
}

void mk_proxy_conn_receive(struct mk_proxy_end *e, const struct mk_proxy_frame *w)
{
	struct proxy_conn *f = conn_at(e);
	struct mk_stream *st = f->pace.stream;

	if (!f->is_accepted && w->kind != MK_PROXY_ACCEPTED) {
		/* The account has moved since this node looked up its home. */
		on_refused(f, true);
		return;
	}
	switch (w->kind) {
	case MK_PROXY_ACCEPTED:
		on_accepted(st, f, w->n);
		break;
	case MK_PROXY_DATA:
		e->received += w->text.n;
		mk_worker_at_turn_end(&f->report);
		if (w->text.n != 0)
			mk_stream_put(st, w->text.p, w->text.n);
		else if (st->link != NULL && st->link->framing->ping != NULL)
			st->link->framing->ping(st->link);
		break;
	case MK_PROXY_CONSUMED:
		f->consumed = w->n;
		if (e->sent - f->consumed < WINDOW)
			mk_stream_unblock(st);
		break;
	case MK_PROXY_CLOSE:
		f->peer_knows = true;
		if (w->n == 1)         /* for example, it read too slowly */
			st->flags |= MK_ST_LOST;
		mk_stream_shut(st, MK_CLOSE_BY_CLIENT);
		break;
	default:
		break;
	}
}

bool mk_proxy_redirect(struct mk_stream *st, int peer)
{
	const char *address = mk_stream_node_address(st, peer);

	if (address != NULL)
		mk_stream_redirect(st, address);
	return address != NULL;
}

void mk_proxy_conn_abort(struct mk_proxy_end *e, const char *condition)
{
	struct proxy_conn *f = conn_at(e);

	if (!f->is_accepted) {
		on_refused(f, condition == NULL);
		return;
	}
	f->peer_knows |= condition == NULL;
	if (condition == NULL || !mk_proxy_redirect(f->pace.stream, e->peer))
		mk_stream_fail(f->pace.stream, condition != NULL ? condition : "system-shutdown", NULL);
}

/* ---- upgrade ------------------------------------------------------------------- */

bool mk_proxy_conn_is_accepted(const struct mk_proxy_end *e)
{
	return MK_CONTAINER(e, const struct proxy_conn, end)->is_accepted;
}

struct mk_stream *mk_proxy_conn_stream(const struct mk_proxy_end *e)
{
	return MK_CONTAINER(e, const struct proxy_conn, end)->pace.stream;
}

int mk_proxy_conn_pack(struct mk_proxy_end *e, struct mk_pack *p)
{
	const struct proxy_conn *f = conn_at(e);

	mk_pack_jid(p, f->pace.stream->jid);
	mk_pack_int(p, (int64_t)f->consumed);
	mk_pack_int(p, (int64_t)f->written);
	mk_pack_int(p, f->is_blocked);
	return mk_stream_pack_connection(f->pace.stream, p);
}

void mk_proxy_conn_unpack(const struct mk_proxy_end *e, struct mk_unpack *u)
{
	struct mk_jid *account = mk_unpack_jid(u);
	struct mk_domain *domain = account != NULL ? mk_domain_of(account) : NULL;
	struct proxy_conn *f = mk_alloc(sizeof *f);
	struct mk_stream *st;

	f->consumed = (uint64_t)mk_unpack_int(u, 0, (int64_t)e->sent);
	f->written = (uint64_t)mk_unpack_int(u, INT64_MIN, INT64_MAX);
	f->is_blocked = mk_unpack_int(u, 0, 1);
	st = domain != NULL ? mk_stream_unpack_connection(u) : NULL;
	if (st == NULL) {
		mk_jid_unref(&account);
		mk_free(f);
		return;
	}
	st->jid = account;
	st->domain = domain;
	f->pace.stream = st;
	f->report.run = report;
	f->is_accepted = true;
	f->end = *e;
	mk_proxy_end_insert(&f->end);
	mk_stream_become_front(st, &f->pace);
	mk_stream_block(st);
}

void mk_proxy_conn_resume(struct mk_proxy_end *e)
{
	struct proxy_conn *f = conn_at(e);

	mk_stream_start_connection(f->pace.stream);
	mk_worker_at_turn_end(&f->report);
	if (e->sent - f->consumed < WINDOW)
		mk_stream_unblock_soon(f->pace.stream);
}
