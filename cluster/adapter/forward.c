/*
 * adapter/forward.c - sends stanzas to other nodes, and dispatches the frames that come from them
 *
 * A stanza is sent as the journal stores it, with its id and time. It stays here, with its journal record,
 * until the peer acknowledges it. If it was journaled here, the peer journals it first.
 */
#include "cluster/adapter/adapter.h"

#include "base/uid.h"
#include "cluster/adapter/replicas.h"
#include "cluster/adapter/reconcile.h"
#include "cluster/channel/channel.h"
#include "cluster/channel/order.h"
#include "cluster/node/pack.h"
#include "cluster/proxy/proxy.h"
#include "cluster/wire/control.h"
#include "cluster/wire/field.h"
#include "loop/worker.h"
#include "route/nodes.h"
#include "route/route.h"
#include "route/stage.h"
#include "store/journal.h"
#include "xml/parse.h"
#include "base/ban.h"

enum { JOURNALED = 1, RENAMED = 2, REPLAYED = 4 };
enum { TAG_CLOCK = 1, TAG_STAGE };

static struct route { struct mk_away away; int peer; } routes[MK_NODES_MAX];
static _Thread_local struct mk_buf body;

static int peer_of(const struct mk_away *a) { return MK_CONTAINER(a, const struct route, away)->peer; }

struct mk_away *mk_adapter_route_to_node(int peer) { return peer == MK_NODE_HERE ?
	NULL : &routes[peer].away; }

/* ---- stanzas ------------------------------------------------------------------- */

static void route_again(struct mk_msg *m) { mk_route_again(MK_CONTAINER(m, struct mk_parcel, msg)); }

static void take_to_worker(struct mk_away *a, struct mk_parcel *p)
{
	(void)a;
	p->msg.fn = route_again;
	mk_worker_post(p->dest.worker, &p->msg);
}

struct mk_away *mk_adapter_route_later(void)
{
	static struct mk_away later = { take_to_worker };

	return &later;
}

static void take_here(struct mk_msg *m)
{
	struct mk_parcel *p = MK_CONTAINER(m, struct mk_parcel, msg);

	/* The home node may have changed meanwhile. */
	if (!p->kind->follow(p))
		p->dest.away->take(p->dest.away, p);
}

static void take(struct mk_away *a, struct mk_parcel *p)
{
	const struct mk_stanza *s = p->stanza;
	uint8_t awaited;
	size_t at;

	if (mk_self == NULL) {
		/* Job threads have no channels. They use the recipient's home worker, which keeps the
		 * order. */
		p->msg.fn = take_here;
		mk_worker_post(p->dest.worker, &p->msg);
		return;
	}
	if (p->kind == &mk_messages) {
		mk_adapter_send_message(peer_of(a), p);
		return;
	}
	if (p->kind->refuse != NULL && mk_channel_is_full(peer_of(a)) && s->match != MK_M_ANSWER) {
		p->kind->refuse(p);
		return;
	}
	/* A stanza that a handler sent on behalf of an awaited message is complete when the peer has
	 * received it. Only the awaited message waits until the peer has processed it. */
	awaited = p->ticket != NULL ? s->awaited : MK_AWAITED_NOT;
	mk_buf_clear(&body);
	mk_field_add_int(&body, mk_errand_of(p));
	mk_field_add_int(&body, (mk_stanza_is_kept(s) ? JOURNALED : 0) |
		(s->flags & MK_STANZA_RENAMED ? RENAMED : 0) |
		(s->flags & MK_STANZA_REPLAYED ? REPLAYED : 0));
	mk_field_add_int(&body, awaited);
	mk_field_add_int(&body, p->hops);
	mk_field_add_u64(&body, (uint64_t)mk_stanza_uid(s));
	mk_field_add_int(&body, (uint64_t)s->time_ms);
	mk_field_add_str(&body, mk_strz(mk_jid_full(p->to)));
	/* The length is filled in after the stanza is rendered. */
	at = body.n;
	mk_field_add_u64(&body, 0);
	mk_stanza_render_alone(&body, s, NULL);
	memcpy(body.p + at, &(uint64_t){ htole64(body.n - at - 8) }, 8);
	if (s->match & MK_M_MESSAGE)
		mk_field_add_tagged(&body, TAG_CLOCK, (uint64_t)mk_uid_clock());
	if (mk_errand_of(p) == MK_ERRAND_RECOVER || mk_errand_of(p) == MK_ERRAND_REDELIVER)
		mk_field_add_tagged(&body, TAG_STAGE, mk_stanza_stage(s));
	mk_channel_send(peer_of(a), MK_FRAME_STANZA, (struct mk_str){ body.p, body.n }, p,
		awaited != MK_AWAITED_NOT);
	mk_channel_track(peer_of(a), p);
}

struct mk_stanza *mk_adapter_stanza(struct mk_str xml, uint64_t flags)
{
	struct mk_stanza *s = mk_stanza_alloc();
	struct mk_elem *root;

	if (mk_parse_elem(mk_input_parser(), MK_NS_CLIENT, MK_PARSE_ALONE, s->arena, xml.p, xml.n,
	                  &root) < 0 ||
	    mk_stanza_adopt(s, root, NULL) < 0 || mk_stanza_read_addresses(s) < 0) {
		mk_stanza_unref(&s);
		return NULL;
	}
	if (flags & RENAMED)
		s->flags |= MK_STANZA_RENAMED;
	if (flags & REPLAYED)
		s->flags |= MK_STANZA_REPLAYED;
	return s;
}

static bool on_stanza(const struct mk_frame *f)
{
	struct mk_fields b = mk_fields_of(f->body);
	enum mk_errand errand = (enum mk_errand)mk_field_int(&b, MK_ERRAND_ONCE);
	uint64_t flags = mk_field_int(&b, UINT64_MAX), awaited = mk_field_int(&b, MK_AWAITED_ROWS);
	unsigned hops = (unsigned)mk_field_int(&b, UINT8_MAX - 1);
	int64_t uid = (int64_t)mk_field_u64(&b), time_ms = (int64_t)mk_field_int(&b, INT64_MAX);
	struct mk_str to_text = mk_field_str(&b, 3071), xml = mk_field_bytes(&b, mk_field_u64(&b));
	int64_t clock_ms = (int64_t)(mk_field_tagged(&b, TAG_CLOCK) & INT64_MAX);
	uint8_t stage = mk_field_tagged(&b, TAG_STAGE) & (MK_STAGE_FINISHED | MK_STAGE_RECIPIENT_ONLY);
	struct mk_stanza *s = NULL;
	struct mk_jid *to = NULL;
	bool is_good;

	if (mk_fields_end(&b) == 0 && mk_jid_parse(to_text, &to) == 0)
		s = mk_adapter_stanza(xml, flags);
	/* Handlers rely on presence and requests having a sender. */
	if (s != NULL && s->from == NULL && !(s->match & (MK_M_MESSAGE | MK_M_ANSWER | MK_M_ERROR)))
		mk_stanza_unref(&s);
	is_good = s != NULL;
	if (is_good) {
		s->uid = uid;
		s->time_ms = time_ms;
		/* The sender's node has a record of its own for the sender's handlers. */
		s->stage = errand != MK_ERRAND_RECOVER && s->to != NULL ? stage | MK_STAGE_RECIPIENT_ONLY
			: stage;
		if (s->match & MK_M_MESSAGE)
			mk_uid_heard(uid, clock_ms);
		else
			mk_uid_seen(uid);
		mk_stanza_seal(s);
		if (flags & JOURNALED)
			mk_channel_journal(s);
		if (awaited != MK_AWAITED_NOT) {
			s->awaited = (uint8_t)awaited;
			mk_channel_await(s);
		}
		mk_route_arrived(&s, to, errand, hops);
	}
	mk_jid_unref(&to);
	return is_good;
}

static void parcel_free(struct mk_parcel *p)
{
	if (p->kind == &mk_messages)
		mk_message_free(p);
	else
		mk_parcel_free(p);
}

static void on_acked(void *context)
{
	struct mk_parcel *p = context;

	if (p->kind == &mk_messages)
		mk_adapter_message_dequeued(peer_of(p->dest.away), p);
	else if (mk_stanza_is_kept(p->stanza))
		mk_stage_forwarded(p->stanza, p->to);
	parcel_free(p);
}

static void on_lost(void *context)
{
	struct mk_parcel *p = context;

	int peer = peer_of(p->dest.away);

	if (p->kind == &mk_messages) {
		mk_adapter_message_dequeued(peer, p);
		mk_message_lost(p, peer);
	} else {
		mk_route_again(p);
	}
}

/* ---- frames and peers ----------------------------------------------------------- */

void mk_adapter_proxy_stream(struct mk_stream *st, struct mk_away *node)
{
	mk_proxy_conn_open(st, peer_of(node));
}

static bool on_frame(int peer, const struct mk_frame *f)
{
	if (f->type == MK_FRAME_STANZA)
		return on_stanza(f);
	if (f->type == MK_FRAME_PROXY)
		return mk_proxies_receive(peer, f);
	if (f->type == MK_FRAME_INVALIDATE)
		return mk_adapter_receive_change(f);
	if (f->type == MK_FRAME_MESSAGE)
		return mk_adapter_receive_message(peer, f);
	if (f->type == MK_FRAME_REPLICA)
		return mk_replicas_receive(peer, f);
	return !(f->flags & MK_FRAME_CRITICAL);
}

struct loss { struct mk_msg msg; int peer; };

static void end_proxies(struct mk_msg *m)
{
	struct loss *l = MK_CONTAINER(m, struct loss, msg);

	mk_proxies_peer_lost(l->peer);
	mk_free(l);
}

static void cut(int peer)
{
	for (unsigned k = 0; k < mk_worker_count; k++) {
		struct loss *l = mk_alloc(sizeof *l);

		l->peer = peer;
		l->msg.fn = end_proxies;
		mk_worker_post(mk_worker(k), &l->msg);
	}
}

static void on_frames_lost(int peer)
{
	mk_healing_frames_lost(peer);
	cut(peer);
	mk_replicas_resynchronize(peer);
}

void mk_adapter_peer_lost(int peer)
{
	mk_channel_down(peer);
	cut(peer);
}

void mk_adapter_forward_stop(struct mk_worker *w, void *arg)
{
	mk_adapter_later_drop_all();
	mk_session_replicas_worker_end();
	mk_message_replicas_worker_end();
	mk_replicas_worker_end();
	mk_channels_close(w, arg);
	mk_buf_free(&body);
}

void mk_adapter_forward_init(void)
{
	static const struct mk_channel_ops ops = { .received = on_frame, .acked = on_acked, .lost = on_lost,
		.dropped = parcel_free, .cut = on_frames_lost, .confirmed = mk_replicas_confirmed,
		.broken = mk_node_channel_lost,
		.malformed = mk_node_report_malformed, .pack_peer = mk_node_pack, .unpack_peer =
			mk_node_unpack };

	for (int k = 0; k < MK_NODES_MAX; k++)
		routes[k] = (struct route){ { take }, k };
	mk_channels_init(&ops);
	mk_order_init(mk_node_fingerprint);
}
