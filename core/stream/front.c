/*
 * stream/front.c - the connection of a client whose stream is on another node
 *
 * Bytes go both ways as they are: nothing here looks into them, and nothing of them stays, as a
 * password may be changed. No more input is under way than WINDOW.
 */
#include "stream/far.h"

#include <meerkat/pack.h>
#include "base/cluster_ops.h"
#include "loop/worker.h"
#include "base/ban.h"

#define WINDOW 65536

/* In the place of what paces a stream that is here. Until the other node has taken the stream, that
 * is as after a login, and held (busy): if the node is lost, another one is asked. */
struct front {
	struct mk_pace pace;
	struct mk_far_end end;
	struct mk_task look;           /* the client was written to             */
	uint64_t used;                 /* of what it sent, by the other node    */
	uint64_t took;                 /* of what was written to it, as told    */
	bool is_slow;                  /* likewise                              */
	bool is_taken;
	bool is_told;                  /* the other side knows that it is over  */
};

static struct front *front_of(const struct mk_stream *st)
{
	return MK_CONTAINER(st->pace, struct front, pace);
}

static void look(struct mk_task *t);

static struct front *front_at(struct mk_far_end *e) { return MK_CONTAINER(e, struct front, end); }

/* The account, and what the other node has to know of its client. */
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

void mk_front_begin(struct mk_stream *st, struct mk_away *node)
{
	struct front *f = mk_alloc(sizeof *f);
	struct mk_far_word w = { .kind = MK_FAR_OPEN, .worker = (uint16_t)mk_self->index,
		.text = describe(st) };

	f->pace.stream = st;
	f->look.run = look;
	st->busy++;
	mk_far_add(&f->end, node, true);
	w.id = f->end.id;
	mk_cluster->send_proxy_frame(node, &w);
}

void mk_front_input(struct mk_stream *st, const char *p, size_t n)
{
	struct front *f = front_of(st);
	/* Who polls gets what its request leads to. */
	bool waits = st->link != NULL && st->link->is_apart;

	mk_far_say(&f->end, MK_FAR_BYTES, waits, (struct mk_str){ p, n });
	if (waits || f->end.said - f->used >= WINDOW)
		mk_stream_block(st);
	/* <close/>: the end of its connection may follow at once, but answers come first. */
	if (mk_stream_is_framed(st) && n > 6 && memcmp(p, "<close", 6) == 0)
		st->flags |= MK_ST_PEER_CLOSED;
}

static void look_again(struct mk_wtimer *t)
{
	look(&MK_CONTAINER(t, struct front, pace.timer)->look);
}

/* Whether the client takes what is written to it. */
static void look(struct mk_task *t)
{
	struct front *f = MK_CONTAINER(t, struct front, look);
	uint32_t unsent = mk_stream_unsent(f->pace.stream);
	uint64_t took = f->end.heard - unsent;

	if (unsent == UINT32_MAX)
		return;
	/* Well before the other side counts on hearing it (guest.c, on_unsent). */
	if (took - f->took >= f->pace.stream->conn->out.limit / 8 || f->is_slow != (unsent != 0)) {
		f->took = took;
		f->is_slow = unsent != 0;
		mk_far_say(&f->end, f->is_slow ? MK_FAR_SLOW : MK_FAR_TOOK, took, MK_STR_NONE);
	}
	if (unsent != 0)
		mk_wtimer_start(&f->pace.timer, 100, look_again);
}

void mk_front_drained(struct mk_stream *st) { mk_worker_at_turn_end(&front_of(st)->look); }

void mk_front_end(struct mk_stream *st)
{
	struct front *f = front_of(st);

	mk_far_remove(&f->end);
	mk_list_remove(&f->look.node);
	if (!f->is_told)
		mk_far_say(&f->end, MK_FAR_END, 1, MK_STR_NONE);
}

/* The other node does not have the stream. */
static void not_taken(struct front *f, bool tries_again)
{
	struct mk_stream *st = f->pace.stream;

	mk_far_remove(&f->end);
	mk_free(f);
	if (tries_again && st->phase != MK_PHASE_CLOSED)
		mk_stream_look_for_home(st);
	mk_stream_leave(st);
}

static void taken(struct mk_stream *st, struct front *f, uint64_t place)
{
	struct mk_partial *left = st->partial;

	f->end.other = (struct mk_far_place){ (uint16_t)(place >> 32), (uint32_t)place };
	if (st->phase == MK_PHASE_CLOSED) {
		mk_far_say(&f->end, MK_FAR_END, 1, MK_STR_NONE);
		not_taken(f, false);
		return;
	}
	f->is_taken = true;
	mk_stream_become_front(st, &f->pace);
	if (left != NULL) {
		mk_front_input(st, left->buf.p, left->buf.n);
		mk_input_free(st);
	}
	mk_stream_unblock(st);
	mk_stream_leave(st);
}

void mk_front_heard(struct mk_far_end *e, const struct mk_far_word *w)
{
	struct front *f = front_at(e);
	struct mk_stream *st = f->pace.stream;

	if (!f->is_taken && w->kind != MK_FAR_TAKEN) {
		/* The account has moved on since this node was told where it is. */
		not_taken(f, true);
		return;
	}
	switch (w->kind) {
	case MK_FAR_TAKEN:
		taken(st, f, w->n);
		break;
	case MK_FAR_BYTES:
		e->heard += w->text.n;
		mk_worker_at_turn_end(&f->look);
		if (w->text.n != 0)
			mk_stream_put(st, w->text.p, w->text.n);
		else if (st->link != NULL && st->link->framing->ping != NULL)
			st->link->framing->ping(st->link);
		break;
	case MK_FAR_USED:
		f->used = w->n;
		if (e->said - f->used < WINDOW)
			mk_stream_unblock(st);
		break;
	case MK_FAR_END:
		f->is_told = true;
		if (w->n == 1)         /* it was too slow, for example          */
			st->flags |= MK_ST_LOST;
		mk_stream_shut(st, MK_CLOSE_BY_CLIENT);
		break;
	default:
		break;
	}
}

void mk_front_lost(struct mk_far_end *e, const char *condition)
{
	struct front *f = front_at(e);

	if (!f->is_taken) {
		not_taken(f, condition == NULL);
		return;
	}
	f->is_told |= condition == NULL;
	if (condition == NULL || !mk_far_redirect(f->pace.stream, e->away))
		mk_stream_fail(f->pace.stream, condition != NULL ? condition : "system-shutdown", NULL);
}

/* ---- to another process, and from there --------------------------------------------- */

bool mk_front_is_taken(const struct mk_far_end *e)
{
	return MK_CONTAINER(e, const struct front, end)->is_taken;
}

struct mk_stream *mk_front_stream(const struct mk_far_end *e)
{
	return MK_CONTAINER(e, const struct front, end)->pace.stream;
}

int mk_front_pack(struct mk_far_end *e, struct mk_pack *p)
{
	const struct front *f = front_at(e);

	mk_pack_jid(p, f->pace.stream->jid);
	mk_pack_int(p, (int64_t)f->used);
	mk_pack_int(p, (int64_t)f->took);
	mk_pack_int(p, f->is_slow);
	return mk_stream_pack_connection(f->pace.stream, p);
}

void mk_front_unpack(const struct mk_far_end *e, struct mk_unpack *u)
{
	struct mk_jid *account = mk_unpack_jid(u);
	struct mk_domain *domain = account != NULL ? mk_domain_of(account) : NULL;
	struct front *f = mk_alloc(sizeof *f);
	struct mk_stream *st;

	f->used = (uint64_t)mk_unpack_int(u, 0, (int64_t)e->said);
	f->took = (uint64_t)mk_unpack_int(u, INT64_MIN, INT64_MAX);
	f->is_slow = mk_unpack_int(u, 0, 1);
	st = domain != NULL ? mk_stream_unpack_connection(u) : NULL;
	if (st == NULL) {
		mk_jid_unref(&account);
		mk_free(f);
		return;
	}
	st->jid = account;
	st->domain = domain;
	f->pace.stream = st;
	f->look.run = look;
	f->is_taken = true;
	f->end = *e;
	mk_far_put_back(&f->end);
	mk_stream_become_front(st, &f->pace);
	mk_stream_block(st);
}

void mk_front_go_on(struct mk_far_end *e)
{
	struct front *f = front_at(e);

	mk_stream_start_connection(f->pace.stream);
	mk_worker_at_turn_end(&f->look);
	if (e->said - f->used < WINDOW)
		mk_stream_unblock_soon(f->pace.stream);
}
