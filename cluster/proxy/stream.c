/*
 * proxy/stream.c - the stream of a client that is connected to another node
 *
 * It is a connectionless stream (core/stream/apart.c). The peer has authenticated the client, and forwards
 * its input.
 */
#include "cluster/proxy/inner.h"

#include <meerkat/pack.h>
#include "base/cluster_ops.h"
#include "loop/worker.h"
#include "base/ban.h"

struct proxied {
	struct mk_relayed_stream relayed;      /* first, as the link's data is both */
	struct mk_proxy_end end;
	struct mk_stream *stream;
	bool peer_knows;               /* that the stream has ended */
};

static struct proxied *proxied_at(struct mk_proxy_end *e) { return MK_CONTAINER(e, struct proxied, end); }

static void on_end(struct mk_link *l, bool lost)
{
	struct proxied *g = l->data;

	mk_proxy_end_remove(&g->end);
	if (!g->peer_knows)
		mk_proxy_end_send(&g->end, MK_PROXY_CLOSE, lost, MK_STR_NONE);
	mk_relayed_stream_fini(&g->relayed);
	mk_free(g);
}

void mk_proxied_receive(struct mk_proxy_end *e, const struct mk_proxy_frame *w)
{
	struct proxied *g = proxied_at(e);

	if (w->kind == MK_PROXY_DATA) {
		if (mk_relayed_stream_admit(g->stream, w->text.n, w->n == 1))
			mk_relayed_stream_input(g->stream, w->text);
		else
			mk_proxy_flow_failed(g->stream);
	} else if (w->kind == MK_PROXY_WRITTEN || w->kind == MK_PROXY_BLOCKED) {
		mk_relayed_stream_on_written(g->stream, w->n, w->kind == MK_PROXY_BLOCKED);
	} else if (w->kind == MK_PROXY_CLOSE) {
		g->peer_knows = true;
		mk_stream_hung_up(g->stream);
	}
}

void mk_proxied_abort(struct mk_proxy_end *e)
{
	struct proxied *g = proxied_at(e);

	g->peer_knows = true;
	g->stream->flags |= MK_ST_LOST;
	mk_stream_shut(g->stream, MK_CLOSE_LOST);
}

/* ---- opening ------------------------------------------------------------------- */

static const struct mk_framing framing = { .size = sizeof framing, .write = mk_relayed_stream_write,
	.ping = mk_relayed_stream_ping, .resume = mk_relayed_stream_resume, .end = on_end,
	.unsent = mk_relayed_stream_unsent, .flush = mk_relayed_stream_flush };

static int64_t number(const struct mk_elem *e, const char *name, int64_t otherwise)
{
	const char *text = mk_elem_attr(e, name);
	int64_t n;

	return text != NULL && mk_parse_int(mk_strz(text), -1, INT64_MAX, &n) == 0 ? n : otherwise;
}

/* Returns a reference to a stand-in for the peer's listener, of which only the shaper matters here. rate
 * is below 0 if it has no shaper. */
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

/* A link with its struct proxied, but without a stream yet. */
static struct mk_link *link_new(const struct mk_addr *peer, bool is_encrypted, int64_t keepalive_ms)
{
	struct mk_link *l = mk_apart_link(peer, is_encrypted);
	struct proxied *g = mk_alloc(sizeof *g);

	mk_relayed_stream_init(&g->relayed, l, &g->end.wire);
	l->framing = &framing;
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

/* An OPEN frame, kept while the account's home node is looked up. */
struct offer {
	int peer;
	struct mk_proxy_address conn;
	struct mk_jid *account;
	struct mk_arena *arena;
	const struct mk_elem *client;  /* NULL: it can't be read */
};

static _Atomic uint32_t offers;

bool mk_proxies_are_at_rest(void) { return atomic_load(&offers) == 0; }

static void refuse(const struct offer *c)
{
	mk_proxy_send(c->peer, &(struct mk_proxy_frame){ MK_PROXY_CLOSE, c->conn.worker, c->conn.id,
		0,
		MK_STR_NONE });
}

static void accept_offer(const struct offer *c, struct mk_domain *domain)
{
	struct mk_addr peer = address_of(c->client);
	struct mk_acceptor *acceptor = acceptor_new(mk_elem_attr(c->client, "direct") != NULL,
		number(c->client, "rate", -1), number(c->client, "burst", 0));
	struct mk_link *l = link_new(&peer, mk_elem_attr(c->client, "secure") != NULL,
		number(c->client, "keepalive", -1));
	struct proxied *g = l->data;

	g->end.other = c->conn;
	mk_proxy_end_add(&g->end, c->peer, false);
	g->stream = mk_stream_new_guest(l, acceptor, c->account, domain);
	mk_acceptor_unref(&acceptor);
	if (mk_elem_attr(c->client, "framed") == NULL)
		g->stream->flags |= MK_ST_BYTES;
	mk_stream_told_set(g->stream, MK_TOLD_LANG, mk_elem_attr(c->client, "lang"));
	mk_stream_told_set(g->stream, MK_TOLD_SEED, mk_elem_attr(c->client, "seed"));
	mk_proxy_end_send(&g->end, MK_PROXY_ACCEPTED, (uint64_t)mk_self->index << 32 | g->end.id,
		MK_STR_NONE);
	mk_sasl_take_over(g->stream, c->client);
}

static void found(void *arg, struct mk_away *node)
{
	struct offer *c = arg;
	struct mk_domain *domain = mk_domain_of(c->account);

	/* The account may have moved since the peer looked it up. */
	if (node != NULL || domain == NULL || c->client == NULL || mk_streams_are_ending()) {
		refuse(c);
		if (node == NULL)
			mk_cluster->login_ended(c->account);
	} else {
		accept_offer(c, domain);
	}
	mk_jid_unref(&c->account);
	mk_arena_free(&c->arena);
	mk_free(c);
	atomic_fetch_sub(&offers, 1);
}

void mk_proxied_open(int peer, const struct mk_proxy_frame *w, const struct mk_jid *account)
{
	const char *xml = (const char *)memchr(w->text.p, '\n', w->text.n) + 1;
	struct offer *c = mk_alloc(sizeof *c);
	struct mk_elem *e;

	*c = (struct offer){ peer, { w->worker, w->id }, mk_jid_ref(account), mk_arena_new(), NULL };
	if (mk_elem_read(c->arena, (struct mk_str){ xml, w->text.n - (size_t)(xml - w->text.p) },
	                 &e) == 0)
		c->client = e;
	atomic_fetch_add(&offers, 1);
	mk_cluster->find_home(account, found, c);
}

/* ---- upgrade ------------------------------------------------------------------- */

bool mk_is_proxied(const struct mk_stream *st)
{
	return st->link != NULL && st->link->framing == &framing;
}

void mk_proxied_pack(const struct mk_stream *st, struct mk_pack *p)
{
	const struct proxied *g = st->link->data;
	const struct mk_acceptor *c = st->acceptor;

	mk_proxy_end_pack(&g->end, p);
	mk_pack_int(p, mk_stream_is_encrypted(st));
	mk_pack_int(p, st->link->keepalive_ms);
	mk_pack_int(p, c->tls_mode == MK_TLS_DIRECT);
	mk_pack_int(p, c->is_shaped ? c->shaper.stanza_rate : -1);
	mk_pack_int(p, c->shaper.stanza_burst);
	mk_stream_pack_client(st, p);
	mk_relayed_stream_pack(&g->relayed, p);
}

static struct mk_acceptor *unpack_acceptor(struct mk_unpack *u)
{
	bool is_direct = mk_unpack_int(u, 0, 1);
	int64_t rate = mk_unpack_int(u, -1, INT64_MAX);

	return acceptor_new(is_direct, rate, mk_unpack_int(u, -1, INT64_MAX));
}

struct mk_stream *mk_proxied_unpack(struct mk_unpack *u)
{
	static const struct mk_addr unknown;
	struct mk_proxy_end end = { 0 };
	struct mk_link *l;
	struct proxied *g;
	bool is_encrypted;

	mk_proxy_end_unpack(&end, u);
	is_encrypted = mk_unpack_int(u, 0, 1);
	if (!mk_unpack_ok(u))
		return NULL;
	l = link_new(&unknown, is_encrypted, mk_unpack_int(u, -1, INT64_MAX / 1000));
	g = l->data;
	g->end = end;
	mk_proxy_end_insert(&g->end);
	g->stream = mk_stream_came_over(l);
	g->stream->acceptor = unpack_acceptor(u);
	mk_stream_unpack_client(g->stream, u);
	l->peer = g->stream->peer;
	mk_relayed_stream_unpack(&g->relayed, u);
	if (mk_unpack_ok(u))
		return g->stream;
	g->stream->flags |= MK_ST_LOST;
	mk_stream_shut(g->stream, MK_CLOSE_LOST);
	return NULL;
}
