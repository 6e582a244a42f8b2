/*
 * stream/guest.c - the stream of a client who is connected to another node
 *
 * It is one that no connection carries (apart.c). The other node has logged its client in, and
 * hands on what that sends.
 */
#include "stream/far.h"

#include <meerkat/pack.h>
#include "base/cluster_ops.h"
#include "loop/worker.h"
#include "base/ban.h"

#define TELL 16384                     /* after so many bytes, that they are used */

struct guest {
	struct mk_far_end end;
	struct mk_stream *stream;
	struct mk_list kept;           /* of messages, while the stream takes none */
	uint64_t told;                 /* so many bytes of it are used          */
	uint64_t took;                 /* bytes that the client has taken, as heard */
	bool is_slow;                  /* it took no more then                  */
	bool is_asked;                 /* the other node waits to hear what is used */
	bool is_told;                  /* the other side knows that it is over  */
};
struct message { struct mk_list node; size_t n; char text[]; };

static struct guest *guest_at(struct mk_far_end *e) { return MK_CONTAINER(e, struct guest, end); }

/* ---- to the client --------------------------------------------------------------- */

static void on_write(struct mk_link *l, const char *xml, size_t n)
{
	mk_far_say(&((struct guest *)l->data)->end, MK_FAR_BYTES, 0, (struct mk_str){ xml, n });
}

static void on_ping(struct mk_link *l)
{
	on_write(l, " ", mk_stream_is_framed(l->stream) ? 0 : 1);
}

static uint32_t on_unsent(struct mk_link *l)
{
	const struct guest *g = l->data;
	uint64_t n = g->end.said - g->took;

	/* The connection may have as much again in its queue. */
	return g->is_slow || n > l->conn.out.limit / 2 ? (uint32_t)n : 0;
}

static void message_free(struct message *m)
{
	explicit_bzero(m->text, m->n);
	mk_free(m);
}

static void on_end(struct mk_link *l, bool lost)
{
	struct guest *g = l->data;
	struct mk_list *n;

	mk_far_remove(&g->end);
	if (!g->is_told)
		mk_far_say(&g->end, MK_FAR_END, lost, MK_STR_NONE);
	while ((n = mk_list_pop(&g->kept)) != NULL)
		message_free(MK_CONTAINER(n, struct message, node));
	mk_free(g);
}

/* ---- from the client ------------------------------------------------------------- */

/* The other node may send as much again. */
static void on_flush(struct mk_link *l)
{
	struct guest *g = l->data;

	if (g->end.heard - g->told < (g->is_asked ? 1 : TELL) || !mk_stream_takes(g->stream))
		return;
	g->told = g->end.heard;
	g->is_asked = false;
	mk_far_say(&g->end, MK_FAR_USED, g->told, MK_STR_NONE);
}

static void on_resume(struct mk_link *l)
{
	struct guest *g = l->data;
	struct mk_stream *st = g->stream;
	struct mk_list *n;

	/* What a message does may end the stream, and g. */
	st->busy++;
	while (mk_stream_takes(st) && (n = mk_list_pop(&g->kept)) != NULL) {
		struct message *m = MK_CONTAINER(n, struct message, node);
		mk_stream_message(st, m->text, m->n);
		message_free(m);
	}
	mk_stream_leave(st);
}

static void keep(struct guest *g, struct mk_str text)
{
	struct message *m = mk_alloc(sizeof *m + text.n);

	m->n = text.n;
	memcpy(m->text, text.p, text.n);
	mk_list_push(&g->kept, &m->node);
}

static void input(struct guest *g, const struct mk_far_word *w)
{
	struct mk_stream *st = g->stream;

	g->end.heard += w->text.n;
	g->is_asked |= w->n == 1;
	mk_apart_used(st->link);
	st->busy++;
	if (!mk_stream_is_framed(st))
		mk_input_data(st, w->text.p, w->text.n);
	else if (!mk_list_empty(&g->kept) || !mk_stream_takes(st))
		keep(g, w->text);
	else
		mk_stream_message(st, w->text.p, w->text.n);
	mk_stream_leave(st);
}

void mk_guest_heard(struct mk_far_end *e, const struct mk_far_word *w)
{
	struct guest *g = guest_at(e);

	if (w->kind == MK_FAR_BYTES) {
		input(g, w);
	} else if (w->kind == MK_FAR_TOOK || w->kind == MK_FAR_SLOW) {
		g->took = w->n < e->said ? w->n : e->said;
		g->is_slow = w->kind == MK_FAR_SLOW;
		mk_stream_drained(g->stream);
	} else if (w->kind == MK_FAR_END) {
		mk_guest_lost(e);
	}
}

void mk_guest_lost(struct mk_far_end *e)
{
	struct guest *g = guest_at(e);

	g->is_told = true;
	/* It said that it ends, which is about to be seen to, with all before it. */
	if (g->stream->flags & MK_ST_PEER_CLOSED)
		return;
	g->stream->flags |= MK_ST_LOST;
	mk_stream_shut(g->stream, MK_CLOSE_LOST);
}

/* ---- the beginning --------------------------------------------------------------- */

static const struct mk_framing framing = { .size = sizeof framing, .write = on_write,
	.ping = on_ping, .resume = on_resume, .end = on_end, .unsent = on_unsent, .flush = on_flush };

static int64_t number(const struct mk_elem *e, const char *name, int64_t otherwise)
{
	const char *text = mk_elem_attr(e, name);
	int64_t n;

	return text != NULL && mk_parse_int(mk_strz(text), -1, INT64_MAX, &n) == 0 ? n : otherwise;
}

/* The listener that it came to is the other node's: here only its shaper counts. rate below 0: it has
 * none. A reference. */
static struct mk_acceptor *acceptor_new(bool is_direct, int64_t rate, int64_t burst)
{
	struct mk_acceptor *c = mk_alloc(sizeof *c);

	atomic_init(&c->refs, 1);
	c->tls_mode = is_direct ? MK_TLS_DIRECT : MK_TLS_NONE;
	c->plain_without_tls = true;
	c->is_shaped = rate >= 0;
	c->shaper.stanza_rate = rate >= 0 ? rate : 0;
	c->shaper.stanza_burst = burst;
	return c;
}

/* A guest without a stream yet, and its link. */
static struct mk_link *link_new(const struct mk_addr *peer, bool is_encrypted, int64_t keepalive_ms)
{
	struct mk_link *l = mk_apart_link(peer, is_encrypted);
	struct guest *g = mk_alloc(sizeof *g);

	mk_list_init(&g->kept);
	l->framing = &framing;
	l->data = g;
	l->keepalive_ms = keepalive_ms;
	return l;
}

static struct mk_addr address_of(const struct mk_elem *e)
{
	const char *text = mk_elem_attr(e, "address");
	struct mk_addr a = { .port = (uint16_t)number(e, "port", 0) };

	if (text != NULL)
		mk_addr_parse(text, &a);
	return a;
}

/* What came with OPEN, while it is asked whose home it is. */
struct coming {
	struct mk_away *node;
	struct mk_far_place front;
	struct mk_jid *account;
	struct mk_arena *arena;
	const struct mk_elem *client;  /* NULL: it can't be read                */
};

static _Atomic uint32_t coming_n;

bool mk_far_is_at_rest(void) { return atomic_load(&coming_n) == 0; }

static void refuse(const struct coming *c)
{
	mk_cluster->send_proxy_frame(c->node, &(struct mk_far_word){ MK_FAR_END, c->front.worker, c->front.id,
		0,
		MK_STR_NONE });
}

static void begin(const struct coming *c, struct mk_domain *domain)
{
	struct mk_addr peer = address_of(c->client);
	struct mk_acceptor *acceptor = acceptor_new(mk_elem_attr(c->client, "direct") != NULL,
		number(c->client, "rate", -1), number(c->client, "burst", 0));
	struct mk_link *l = link_new(&peer, mk_elem_attr(c->client, "secure") != NULL,
		number(c->client, "keepalive", -1));
	struct guest *g = l->data;

	g->end.other = c->front;
	mk_far_add(&g->end, c->node, false);
	g->stream = mk_stream_new_guest(l, acceptor, c->account, domain);
	mk_acceptor_unref(&acceptor);
	if (mk_elem_attr(c->client, "framed") == NULL)
		g->stream->flags |= MK_ST_BYTES;
	mk_stream_told_set(g->stream, MK_TOLD_LANG, mk_elem_attr(c->client, "lang"));
	mk_stream_told_set(g->stream, MK_TOLD_SEED, mk_elem_attr(c->client, "seed"));
	mk_far_say(&g->end, MK_FAR_TAKEN, (uint64_t)mk_self->index << 32 | g->end.id, MK_STR_NONE);
	mk_sasl_take_over(g->stream, c->client);
}

static void found(void *arg, struct mk_away *node)
{
	struct coming *c = arg;
	struct mk_domain *domain = mk_domain_of(c->account);

	/* It may have moved on since the other node asked. */
	if (node != NULL || domain == NULL || c->client == NULL || mk_streams_are_ending()) {
		refuse(c);
		if (node == NULL)
			mk_cluster->login_ended(c->account);
	} else {
		begin(c, domain);
	}
	mk_jid_unref(&c->account);
	mk_arena_free(&c->arena);
	mk_free(c);
	atomic_fetch_sub(&coming_n, 1);
}

void mk_guest_open(struct mk_away *node, const struct mk_far_word *w, const struct mk_jid *account)
{
	const char *xml = (const char *)memchr(w->text.p, '\n', w->text.n) + 1;
	struct coming *c = mk_alloc(sizeof *c);
	struct mk_elem *e;

	*c = (struct coming){ node, { w->worker, w->id }, mk_jid_ref(account), mk_arena_new(), NULL };
	if (mk_elem_read(c->arena, (struct mk_str){ xml, w->text.n - (size_t)(xml - w->text.p) },
	                 &e) == 0)
		c->client = e;
	atomic_fetch_add(&coming_n, 1);
	mk_cluster->find_home(account, found, c);
}

/* ---- to another process, and from there --------------------------------------------- */

bool mk_stream_is_guest(const struct mk_stream *st)
{
	return st->link != NULL && st->link->framing == &framing;
}

void mk_guest_pack(const struct mk_stream *st, struct mk_pack *p)
{
	const struct guest *g = st->link->data;
	const struct mk_acceptor *c = st->acceptor;

	mk_far_end_pack(&g->end, p);
	mk_pack_int(p, mk_stream_is_encrypted(st));
	mk_pack_int(p, st->link->keepalive_ms);
	mk_pack_int(p, c->tls_mode == MK_TLS_DIRECT);
	mk_pack_int(p, c->is_shaped ? c->shaper.stanza_rate : -1);
	mk_pack_int(p, c->shaper.stanza_burst);
	mk_stream_pack_client(st, p);
	mk_pack_int(p, (int64_t)g->told);
	mk_pack_int(p, (int64_t)g->took);
	mk_pack_int(p, g->is_slow);
	mk_pack_int(p, g->is_asked);
	MK_LIST_EACH(n, &g->kept) {
		const struct message *m = MK_CONTAINER(n, struct message, node);
		mk_pack_str(p, (struct mk_str){ m->text, m->n });
	}
	mk_pack_str(p, MK_STR_NONE);
}

static struct mk_acceptor *unpack_acceptor(struct mk_unpack *u)
{
	bool is_direct = mk_unpack_int(u, 0, 1);
	int64_t rate = mk_unpack_int(u, -1, INT64_MAX);

	return acceptor_new(is_direct, rate, mk_unpack_int(u, -1, INT64_MAX));
}

struct mk_stream *mk_guest_unpack(struct mk_unpack *u)
{
	static const struct mk_addr unknown;
	struct mk_far_end end = { 0 };
	struct mk_link *l;
	struct guest *g;
	bool is_encrypted;

	mk_far_end_unpack(&end, u);
	is_encrypted = mk_unpack_int(u, 0, 1);
	if (!mk_unpack_ok(u))
		return NULL;
	l = link_new(&unknown, is_encrypted, mk_unpack_int(u, -1, INT64_MAX / 1000));
	g = l->data;
	g->end = end;
	mk_far_put_back(&g->end);
	g->stream = mk_stream_came_over(l);
	g->stream->acceptor = unpack_acceptor(u);
	mk_stream_unpack_client(g->stream, u);
	l->peer = g->stream->peer;
	g->told = (uint64_t)mk_unpack_int(u, 0, (int64_t)end.heard);
	g->took = (uint64_t)mk_unpack_int(u, 0, (int64_t)end.said);
	g->is_slow = mk_unpack_int(u, 0, 1);
	g->is_asked = mk_unpack_int(u, 0, 1);
	for (struct mk_str text = mk_unpack_str(u); text.p != NULL; text = mk_unpack_str(u))
		keep(g, text);
	if (mk_unpack_ok(u))
		return g->stream;
	g->stream->flags |= MK_ST_LOST;
	mk_stream_shut(g->stream, MK_CLOSE_LOST);
	return NULL;
}
