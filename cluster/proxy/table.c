/*
 * proxy/table.c - sends proxy frames, and finds the proxy connection or proxied stream that one is for
 *
 * Each worker has its own table.
 */
#include "cluster/proxy/inner.h"

#include "base/map_scan.h"
#include "cluster/channel/channel.h"
#include "cluster/node/pack.h"
#include "cluster/wire/field.h"
#include "loop/worker.h"
#include "xml/pack.h"
#include "base/ban.h"

#define VERSION 1
#define ID_GAP  (1u << 20)             /* the old process may still assign some ids */

static _Thread_local struct mk_map ends;
static _Thread_local uint32_t last_id;
static _Thread_local struct mk_buf body;

static bool id_eq(const struct mk_map_node *n, const void *key, size_t)
{
	return MK_CONTAINER(n, struct mk_proxy_end, node)->id == *(const uint32_t *)key;
}

static uint64_t hash_of(uint32_t id) { return id * UINT64_C(0x9e3779b97f4a7c15) >> 20; }

static struct mk_proxy_end *find(uint32_t id)
{
	struct mk_map_node *n = ends.count != 0 ? mk_map_find(&ends, hash_of(id), &id, sizeof id) : NULL;

	return n != NULL ? MK_CONTAINER(n, struct mk_proxy_end, node) : NULL;
}

static bool is_conn(uint32_t id) { return id & 1; }

static void relay(struct mk_relayed_wire *w, enum mk_relayed_kind kind, uint64_t n, struct mk_str text)
{
	static const uint8_t kinds[] = { [MK_RELAYED_DATA] = MK_PROXY_DATA,
		[MK_RELAYED_CONSUMED] = MK_PROXY_CONSUMED, [MK_RELAYED_WRITTEN] = MK_PROXY_WRITTEN,
		[MK_RELAYED_BLOCKED] = MK_PROXY_BLOCKED };

	mk_proxy_end_send(MK_CONTAINER(w, struct mk_proxy_end, wire), kinds[kind], n, text);
}

void mk_proxy_end_insert(struct mk_proxy_end *e)
{
	e->wire.send = relay;
	if (ends.eq == NULL)
		mk_map_init(&ends, id_eq);
	mk_map_insert(&ends, &e->node, hash_of(e->id));
}

void mk_proxy_end_add(struct mk_proxy_end *e, int peer, bool is_connection)
{
	do
		e->id = (last_id += 2) | is_connection;
	while (find(e->id) != NULL);
	e->peer = peer;
	mk_proxy_end_insert(e);
}

void mk_proxy_end_remove(struct mk_proxy_end *e) { mk_map_remove(&ends, &e->node); }

void mk_proxy_send(int peer, const struct mk_proxy_frame *w)
{
	mk_buf_clear(&body);
	mk_field_add_int(&body, w->kind);
	mk_field_add_int(&body, w->worker);
	mk_field_add_int(&body, w->id);
	mk_field_add_int(&body, w->n);
	mk_field_add_str(&body, w->text);
	mk_channel_send(peer, MK_FRAME_PROXY, (struct mk_str){ body.p, body.n }, NULL, MK_ACK_BATCHED);
}

void mk_proxy_end_send(struct mk_proxy_end *e, enum mk_proxy_kind kind, uint64_t n, struct mk_str text)
{
	struct mk_proxy_frame w = { (uint8_t)kind, e->other.worker, e->other.id, n, text };

	e->wire.sent += text.n;
	mk_proxy_send(e->peer, &w);
}

void mk_proxy_flow_failed(struct mk_stream *st)
{
	mk_log(NULL, MK_WARN, "another node has broken the flow control of a client's stream; stream closed",
		"remote=%s", mk_stream_remote(st));
	st->flags |= MK_ST_LOST;
	mk_stream_shut(st, MK_CLOSE_LOST);
}

/* Tells the end on the peer that its counterpart here no longer exists. */
static void send_lost(int peer, struct mk_proxy_address to)
{
	mk_proxy_send(peer, &(struct mk_proxy_frame){ MK_PROXY_CLOSE, to.worker, to.id, 1,
		MK_STR_NONE });
}

/* ---- received frames ----------------------------------------------------------- */

struct posted {
	struct mk_msg msg;
	int from;
	struct mk_jid *account;        /* with OPEN */
	struct mk_proxy_frame w;
	char text[];
};

static void dispatch(int from, const struct mk_proxy_frame *w, const struct mk_jid *account)
{
	struct mk_proxy_end *e;

	if (w->kind == MK_PROXY_OPEN) {
		mk_proxied_open(from, w, account);
		return;
	}
	e = find(w->id);
	if (e == NULL || e->peer != from) {
		/* The end has closed meanwhile. A proxied stream could not be told before, because its
		 * address only comes with ACCEPTED. */
		if (w->kind == MK_PROXY_ACCEPTED)
			send_lost(from, (struct mk_proxy_address){ (uint16_t)(w->n >> 32), (uint32_t)w->n });
		return;
	}
	if (is_conn(w->id))
		mk_proxy_conn_receive(e, w);
	else
		mk_proxied_receive(e, w);
}

static void arrived(struct mk_msg *m)
{
	struct posted *x = MK_CONTAINER(m, struct posted, msg);

	dispatch(x->from, &x->w, x->account);
	if (x->account != NULL)
		mk_jid_unref(&x->account);
	explicit_bzero(x->text, x->w.text.n);  /* it may hold a new password */
	mk_free(x);
}

static void post_to_worker(int peer, const struct mk_proxy_frame *w)
{
	struct mk_jid *account = NULL;
	struct mk_worker *to;
	struct posted *x;

	if (w->kind == MK_PROXY_OPEN) {
		const char *end = memchr(w->text.p, '\n', w->text.n);
		if (end == NULL || mk_jid_parse((struct mk_str){ w->text.p,
		    (size_t)(end - w->text.p) }, &account) < 0)
			return;
		to = mk_home_of(account);
	} else if (w->worker < mk_worker_count) {
		to = mk_worker(w->worker);
	} else {
		return;
	}
	if (to == mk_self) {
		dispatch(peer, w, account);
		if (account != NULL)
			mk_jid_unref(&account);
		return;
	}
	x = mk_alloc(sizeof *x + w->text.n);
	*x = (struct posted){ { NULL, arrived }, peer, account, *w };
	memcpy(x->text, w->text.p, w->text.n);
	x->w.text.p = x->text;
	mk_worker_post(to, &x->msg);
}

bool mk_proxies_receive(int peer, const struct mk_frame *f)
{
	struct mk_fields b = mk_fields_of(f->body);
	struct mk_proxy_frame w = { .kind = (uint8_t)mk_field_int(&b, UINT8_MAX) };

	w.worker = (uint16_t)mk_field_int(&b, UINT16_MAX);
	w.id = (uint32_t)mk_field_int(&b, UINT32_MAX);
	w.n = mk_field_int(&b, UINT64_MAX);
	w.text = mk_field_str(&b, UINT32_MAX);
	if (mk_fields_end(&b) < 0)
		return false;
	post_to_worker(peer, &w);
	return true;
}

/* ---- upgrade ------------------------------------------------------------------- */

/* Every end of the old process, including those that could not be handed over. */
static _Thread_local struct { struct mk_proxy_end *v; uint32_t n; } listed;

void mk_proxy_end_pack(const struct mk_proxy_end *e, struct mk_pack *p)
{
	mk_pack_int(p, mk_self->index);
	mk_pack_int(p, e->id);
	mk_node_pack(e->peer, p);
	mk_pack_int(p, e->other.worker);
	mk_pack_int(p, e->other.id);
	mk_pack_int(p, (int64_t)e->wire.sent);
	mk_pack_int(p, (int64_t)e->wire.received);
}

void mk_proxy_end_unpack(struct mk_proxy_end *e, struct mk_unpack *u)
{
	/* The peer keeps sending to the old worker index, so that must not change. */
	mk_unpack_int(u, mk_self->index, mk_self->index);
	e->id = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	e->peer = mk_node_unpack(u);
	e->other.worker = (uint16_t)mk_unpack_int(u, 0, UINT16_MAX);
	e->other.id = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	e->wire.sent = (uint64_t)mk_unpack_int(u, 0, INT64_MAX);
	e->wire.received = (uint64_t)mk_unpack_int(u, 0, INT64_MAX);
	if (find(e->id) != NULL)
		mk_unpack_fail(u);
}

/* Writes one part for each end: its address, then the state of a proxy connection that can be handed over. */
static bool pack_one(struct mk_map_node *n, void *arg)
{
	struct mk_proxy_end *e = MK_CONTAINER(n, struct mk_proxy_end, node);
	struct mk_pack *p = arg;
	size_t part = mk_pack_part(p), before;
	uint32_t fds_n = p->fds_n;

	/* A connection that is not accepted yet is left out. Its peer gets CLOSE when it answers. */
	if (!is_conn(e->id) || mk_proxy_conn_is_accepted(e))
		mk_proxy_end_pack(e, p);
	before = p->n;
	e->is_packed = is_conn(e->id) && mk_proxy_conn_is_accepted(e) && mk_proxy_conn_pack(e, p) == 0;
	if (!e->is_packed) {
		p->n = before;
		p->fds_n = fds_n;
	}
	mk_pack_part_end(p, part);
	return true;
}

void mk_proxies_pack(struct mk_pack *p)
{
	size_t part;

	mk_pack_int(p, VERSION);
	mk_pack_int(p, last_id);
	part = mk_pack_part(p);
	mk_channels_pack(p);
	mk_pack_part_end(p, part);
	mk_pack_int(p, ends.count);
	mk_map_each(&ends, pack_one, p);
}

static bool unmark(struct mk_map_node *n, void *)
{
	MK_CONTAINER(n, struct mk_proxy_end, node)->is_packed = false;
	return true;
}

void mk_proxies_cancel_pack(void) { mk_map_each(&ends, unmark, NULL); }

struct visit { void (*fn)(struct mk_stream *st, void *arg); void *arg; };

static bool visit_conn(struct mk_map_node *n, void *arg)
{
	const struct mk_proxy_end *e = MK_CONTAINER(n, struct mk_proxy_end, node);
	const struct visit *v = arg;

	if (is_conn(e->id) && mk_proxy_conn_is_accepted(e) && !e->is_packed)
		v->fn(mk_proxy_conn_stream(e), v->arg);
	return true;
}

void mk_proxies_each_unpacked(void (*fn)(struct mk_stream *st, void *arg), void *arg)
{
	mk_map_each(&ends, visit_conn, &(struct visit){ fn, arg });
}

int mk_proxies_unpack(struct mk_str bytes, int *fds, uint32_t fds_n)
{
	struct mk_unpack u = { .p = bytes.p, .end = bytes.p + bytes.n, .fds = fds, .fds_n = fds_n }, part;
	uint32_t n;

	mk_unpack_int(&u, 1, VERSION);
	last_id = (uint32_t)mk_unpack_int(&u, 0, UINT32_MAX) + ID_GAP;
	part = mk_unpack_part(&u);
	mk_channels_unpack(&part);
	u.has_failed |= part.has_failed;
	n = mk_unpack_count(&u);
	listed.v = mk_alloc((n + 1) * sizeof *listed.v);
	for (; n > 0 && !u.has_failed; n--) {
		part = mk_unpack_part(&u);
		mk_proxy_end_unpack(&listed.v[listed.n], &part);
		listed.n += !part.has_failed;
		if (!mk_unpack_is_at_end(&part))
			mk_proxy_conn_unpack(&listed.v[listed.n - 1], &part);
	}
	mk_unpack_close(&u);
	return u.has_failed ? -MK_EINVAL : 0;
}

void mk_proxies_resume(void)
{
	for (uint32_t k = 0; k < listed.n; k++) {
		struct mk_proxy_end *e = find(listed.v[k].id);

		if (e == NULL)
			send_lost(listed.v[k].peer, listed.v[k].other);
		else if (is_conn(e->id))
			mk_proxy_conn_resume(e);
	}
	mk_free(listed.v);
	listed.v = NULL;
	listed.n = 0;
}

/* ---- closing ------------------------------------------------------------------- */

struct batch { int peer; uint32_t id[256]; unsigned n; };

static bool add(struct mk_map_node *n, void *arg)
{
	const struct mk_proxy_end *e = MK_CONTAINER(n, struct mk_proxy_end, node);
	struct batch *s = arg;

	if (s->peer == MK_NODE_NONE ? is_conn(e->id) && !e->is_packed : e->peer == s->peer)
		s->id[s->n++] = e->id;
	return s->n < sizeof s->id / sizeof s->id[0];
}

/* Works in batches of ids, because closing one end may close others. With MK_NODE_NONE it closes all proxy
 * connections that are not packed. */
static void abort_all(int peer, const char *condition)
{
	struct batch s;
	uint32_t cursor = 0, first;

	do {
		s.peer = peer;
		s.n = 0;
		first = cursor;
		mk_map_scan(&ends, &cursor, UINT32_MAX, add, &s);
		for (unsigned k = 0; k < s.n; k++) {
			struct mk_proxy_end *e = find(s.id[k]);
			if (e != NULL && is_conn(e->id))
				mk_proxy_conn_abort(e, condition);
			else if (e != NULL)
				mk_proxied_abort(e);
		}
	} while (s.n > 0 || first != 0);
}

void mk_proxies_peer_lost(int peer) { abort_all(peer, NULL); }
void mk_proxies_close_all(const char *condition) { abort_all(MK_NODE_NONE, condition); }

void mk_proxies_worker_fini(void)
{
	mk_map_fini(&ends);
	mk_buf_free(&body);
}
