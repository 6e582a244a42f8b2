/*
 * stream/pack.c - hands client streams to another process on this machine
 *
 * The socket is passed with the TLS 1.3 keys, unhandled input and unsent output. Restored streams
 * are not served until all have arrived.
 *
 * A client that is proxied between nodes has only one half here (cluster/proxy): a proxy connection
 * is packed with its socket, and a proxied stream with its session.
 */
#include "stream/stream.h"

#include <meerkat/backlog.h>
#include <unistd.h>

#include "base/cluster_ops.h"
#include "base/metric.h"
#include "loop/worker.h"
#include "net/limit.h"
#include "plugin/drop.h"
#include "xml/pack.h"
#include "base/ban.h"

enum form { CONNECTED = 1, GUEST, APART };     /* the first number of a stream  */
/* The flags that describe the client, rather than work in progress. */
#define LASTING (MK_ST_HEADER_SENT | MK_ST_SASL2 | MK_ST_SECRET | MK_ST_BYTES)

static void pack_told(const struct mk_stream *st, struct mk_pack *p)
{
	for (int i = 0; i < MK_TOLD_N; i++)
		mk_pack_str(p, mk_strz(mk_stream_told(st, (enum mk_told_what)i)));
}

/* The plugin's callbacks for handing over its streams; NULL if it has none. */
static const struct mk_stream_links *links_of(struct mk_str plugin, struct mk_inst **inst_out)
{
	const struct mk_dispatch *d = mk_dispatch(mk_global_type);

	for (uint32_t k = 0; k < d->service_count; k++) {
		*inst_out = d->services[k].inst;
		if (strcmp(d->services[k].r->name, MK_STREAM_LINKS) == 0 && d->services[k].r->version == 1 &&
		    mk_str_eqz(plugin, (*inst_out)->module->plugin->name))
			return d->services[k].r->fns;
	}
	return NULL;
}

static struct mk_str plugin_of(const struct mk_link *l)
{
	return l != NULL && l->inst != NULL ? mk_strz(l->inst->module->plugin->name) : MK_STR_NONE;
}

static bool is_apart(const struct mk_stream *st) { return st->link != NULL && st->link->is_apart; }

void mk_stream_pack_client(const struct mk_stream *st, struct mk_pack *p)
{
	const struct mk_partial *left = st->partial;

	mk_pack_str(p, (struct mk_str){ (const char *)&st->peer.ip, sizeof st->peer.ip });
	mk_pack_int(p, st->peer.port);
	mk_pack_int(p, st->flags & LASTING);
	mk_pack_usec(p, st->last_in);
	pack_told(st, p);
	mk_pack_str(p, left != NULL ? (struct mk_str){ left->buf.p, left->buf.n } : MK_STR_NONE);
}

int mk_stream_pack_connection(struct mk_stream *st, struct mk_pack *p)
{
	const struct mk_stream_links *links = NULL;
	struct mk_inst *inst;
	int r;

	if (st->busy != 0 || (st->flags & MK_ST_PEER_CLOSED))
		return -MK_EPERM;
	if (st->link != NULL && ((links = links_of(plugin_of(st->link), &inst)) == NULL ||
	    is_apart(st) != (links->ops == NULL)))
		return -MK_EPERM;
	mk_pack_int(p, is_apart(st) ? APART : CONNECTED);
	if (is_apart(st))
		mk_pack_int(p, mk_stream_is_encrypted(st));
	else
		mk_pack_fd(p, st->conn->watch.fd);
	mk_pack_str(p, plugin_of(st->link));
	mk_pack_str(p, mk_strz(st->acceptor->name));
	mk_pack_int(p, atomic_load(&st->acceptor->port));
	mk_stream_pack_client(st, p);
	r = is_apart(st) ? 0 : mk_conn_pack(st->conn, p);
	if (r < 0 || links == NULL)
		return r;
	mk_pack_int(p, st->link->keepalive_ms);
	return links->pack(st->link, p);
}

int mk_stream_pack(struct mk_stream *st, struct mk_pack *p)
{
	if (st->busy != 0 || st->login != NULL || (st->flags & MK_ST_RESUMED))
		return -MK_EAGAIN;
	/* Its client has hung up since mk_drain_input. */
	if ((st->flags & MK_ST_LOST) && st->session != NULL && mk_session_has_unread_input(st->session))
		return -MK_EAGAIN;
	if (st->phase != MK_PHASE_BOUND || (st->flags & (MK_ST_PEER_CLOSED | MK_ST_LOST)))
		return -MK_EPERM;
	mk_stream_let_all_out(st);
	if (p->with_far && mk_stream_is_guest(st)) {
		mk_pack_int(p, GUEST);
		mk_cluster->proxied_pack(st, p);
		return 0;
	}
	return mk_stream_pack_connection(st, p);
}

static void unpack_peer(struct mk_stream *st, struct mk_unpack *u)
{
	struct mk_str ip = mk_unpack_str(u);

	if (ip.n == sizeof st->peer.ip)
		memcpy(&st->peer.ip, ip.p, ip.n);
	else
		mk_unpack_fail(u);
	st->peer.port = (uint16_t)mk_unpack_int(u, 0, UINT16_MAX);
}

static void unpack_told(struct mk_stream *st, struct mk_unpack *u)
{
	for (int i = 0; i < MK_TOLD_N; i++) {
		struct mk_str s = mk_unpack_str(u);
		char *text;
		if (s.n > 64 && i != MK_TOLD_SEED)
			mk_unpack_fail(u);
		if (s.n == 0 || !mk_unpack_ok(u))
			continue;
		text = mk_strndup(s.p, s.n);
		mk_stream_told_set(st, (enum mk_told_what)i, text);
		mk_free(text);
	}
}

static void unpack_input(struct mk_stream *st, struct mk_unpack *u)
{
	struct mk_str left = mk_unpack_str(u);

	if (left.n == 0)
		return;
	st->partial = mk_alloc(sizeof *st->partial);
	mk_buf_add(&st->partial->buf, left.p, left.n);
	mk_scan_init_at(&st->partial->scan, true);
}

void mk_stream_unpack_client(struct mk_stream *st, struct mk_unpack *u)
{
	unpack_peer(st, u);
	st->flags = (uint16_t)(mk_unpack_int(u, 0, UINT16_MAX) & LASTING);
	st->last_in = mk_unpack_usec(u);
	unpack_told(st, u);
	unpack_input(st, u);
}

static struct mk_stream *came(struct mk_stream *st, struct mk_conn *c)
{
	st->magic = MK_STREAM_MAGIC;
	st->phase = MK_PHASE_BOUND;
	st->conn = c;
	mk_metric_bump(mk_stream_metrics.open, 1);
	return st;
}

struct mk_stream *mk_stream_came_over(struct mk_link *l)
{
	l->stream = came(mk_alloc(sizeof *l->stream), &l->conn);
	l->stream->link = l;
	return l->stream;
}

/* Creates a stream with its own connection, or on a new link. With fd -1, it has no socket. */
static struct mk_stream *stream_on(int fd, bool is_encrypted, const struct mk_stream_links *links,
	struct mk_inst *i)
{
	static const struct mk_addr unknown;
	struct mk_tcp_stream *t;
	struct mk_link *l;

	if (links == NULL) {
		t = mk_alloc(sizeof *t);
		mk_conn_init(&t->conn, fd, &mk_stream_conn_ops, (uint32_t)mk_limits()->out_bytes);
		return came(&t->st, &t->conn);
	}
	if (fd < 0) {
		l = mk_apart_link(&unknown, is_encrypted);
	} else {
		l = mk_alloc(sizeof *l);
		mk_link_init(l, fd, &unknown);
	}
	mk_link_set_owner(l, i);
	l->ops = links->ops;
	l->framing = links->framing;
	return mk_stream_came_over(l);
}

/* Runs even for an unreadable stream, since the plugin is told of its end. */
static void unpack_link(struct mk_stream *st, const struct mk_stream_links *links, struct mk_unpack *u)
{
	struct mk_link *l = st->link;

	l->peer = st->peer;
	l->acceptor = st->acceptor;
	atomic_fetch_add(&l->acceptor->refs, 1);
	l->keepalive_ms = mk_unpack_int(u, -1, INT64_MAX / 1000);
	l->data = links->unpack(l->inst, l, st, u);
}

static void unpack_all(struct mk_stream *st, const struct mk_stream_links *links, struct mk_unpack *u)
{
	struct mk_str name = mk_unpack_str(u);

	st->acceptor = mk_acceptor_for(name, (uint16_t)mk_unpack_int(u, 0, UINT16_MAX));
	mk_stream_unpack_client(st, u);
	mk_limit_enter(&st->peer, 0, 0, mk_self->now);
	if (!is_apart(st))
		mk_conn_unpack(st->conn, u);
	if (links != NULL)
		unpack_link(st, links, u);
}

static struct mk_stream *unpack_connection(enum form form, struct mk_unpack *u)
{
	const bool is_encrypted = form == APART && mk_unpack_int(u, 0, 1);
	const int fd = form == CONNECTED ? mk_unpack_fd(u) : -1;
	struct mk_str plugin = mk_unpack_str(u);
	struct mk_inst *inst = NULL;
	const struct mk_stream_links *links = plugin.p != NULL ? links_of(plugin, &inst) : NULL;
	struct mk_stream *st;
	struct mk_config_shaper r;

	if (!mk_unpack_ok(u) || form == GUEST || (plugin.p != NULL && links == NULL) ||
	    (form == APART) != (links != NULL && links->ops == NULL)) {
		if (fd >= 0)
			close(fd);
		return NULL;
	}
	st = stream_on(fd, is_encrypted, links, inst);
	unpack_all(st, links, u);
	if (!mk_unpack_ok(u)) {
		mk_conn_fail(st->conn, MK_CONN_ERROR);
		mk_stream_shut(st, MK_CLOSE_LOST);
		return NULL;
	}
	r = mk_acceptor_rates(st->acceptor);
	if (r.byte_rate != 0 && form == CONNECTED)
		mk_conn_limit(st->conn, (uint32_t)r.byte_rate, (uint32_t)r.byte_burst);
	return st;
}

static enum form unpack_form(struct mk_unpack *u) { return (enum form)mk_unpack_int(u, CONNECTED, APART); }

struct mk_stream *mk_stream_unpack_connection(struct mk_unpack *u)
{
	return unpack_connection(unpack_form(u), u);
}

struct mk_stream *mk_stream_unpack(struct mk_session *s, struct mk_unpack *u)
{
	enum form form = unpack_form(u);
	struct mk_stream *st = form == GUEST && mk_cluster != NULL ? mk_cluster->proxied_unpack(u)
		: unpack_connection(form, u);

	if (st == NULL)
		return NULL;
	st->domain = s->entity->domain;
	st->jid = mk_jid_ref(s->entity->jid);
	s->was_encrypted = mk_stream_is_encrypted(st);
	st->session = mk_session_ref(s);
	mk_stream_block(st);
	return st;
}

void mk_stream_start_connection(struct mk_stream *st)
{
	/* The old process may have raised the limit for what is unsent. */
	mk_stream_make_room(st,
		(is_apart(st) ? st->link->framing->unsent(st->link) : st->conn->out.bytes) / 2);
	if (is_apart(st)) {
		mk_apart_used(st->link);
		return;
	}
	mk_conn_start(st->conn);
	mk_conn_flush(st->conn);
}

void mk_stream_go_on(struct mk_stream *st)
{
	mk_stream_pace(st);
	mk_stream_start_connection(st);
	mk_stream_unblock_soon(st);
}
