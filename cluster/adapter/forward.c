/*
 * adapter/forward.c - sends stanzas to other nodes, and dispatches the frames that come from them
 *
 * A stanza stays here, with its journal record, until the peer acknowledges it. If it was journaled here,
 * the peer journals it first. stanza_frames.c has the format.
 */
#include "cluster/adapter/adapter.h"

#include "cluster/adapter/replicas.h"
#include "cluster/adapter/reconcile.h"
#include "cluster/adapter/shortage.h"
#include "cluster/channel/channel.h"
#include "cluster/channel/order.h"
#include "cluster/node/pack.h"
#include "cluster/proxy/proxy.h"
#include "cluster/wire/control.h"
#include "loop/worker.h"
#include "route/nodes.h"
#include "route/route.h"
#include "route/stage.h"
#include "store/admission.h"
#include "store/journal.h"
#include "base/ban.h"

static struct route { struct mk_away away; int peer; } routes[MK_NODES_MAX];

static int peer_of(const struct mk_away *a) { return MK_CONTAINER(a, const struct route, away)->peer; }

struct mk_away *mk_adapter_route_to_node(int peer) { return peer == MK_NODE_HERE ?
	NULL : &routes[peer].away; }

/* ---- stanzas ------------------------------------------------------------------- */

static void route_again(struct mk_msg *m) { mk_route_again(MK_CONTAINER(m, struct mk_parcel, msg)); }

static void take_to_worker(struct mk_away *, struct mk_parcel *p)
{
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

/* A message that no node has acknowledged yet, and that is not a room's. */
static bool is_new_message(const struct mk_parcel *p)
{
	const struct mk_stanza *s = p->stanza;

	return s->match == MK_M_MESSAGE && p->hops == 0 && mk_errand_of(p) == MK_ERRAND_DELIVER &&
	       !(s->flags & (MK_STANZA_REPLAYED | MK_STANZA_FANOUT)) &&
	       (s->type != MK_TYPE_GROUPCHAT || p->dest.domain == NULL);
}

static void take(struct mk_away *a, struct mk_parcel *p)
{
	const struct mk_stanza *s = p->stanza;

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
	if (p->kind->refuse != NULL && ((mk_channel_is_full(peer_of(a)) && s->match != MK_M_ANSWER) ||
	    (mk_shortage_is_severe(peer_of(a)) && is_new_message(p)))) {
		p->kind->refuse(p);
		return;
	}
	mk_adapter_send_stanza(peer_of(a), p);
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

/* The lost node may have delivered, counted or replicated a message that it has not acknowledged. */
static void mark_as_replay(struct mk_parcel *p)
{
	uint8_t fanout = p->stanza->flags & MK_STANZA_FANOUT;

	if (p->stanza->match != MK_M_MESSAGE || p->dest.domain == NULL ||
	    mk_errand_of(p) == MK_ERRAND_REDELIVER || (p->stanza->flags & MK_STANZA_REPLAYED))
		return;
	/* The delivery record knows a room's message to an occupant without the mark. */
	if (mk_errand_of(p) == MK_ERRAND_ONCE && !mk_stanza_may_wait(p->stanza))
		return;
	mk_stanza_edit_children(&p->stanza)->flags |= MK_STANZA_REPLAYED | fanout;
	mk_stanza_seal(p->stanza);
}

static void on_lost(void *context)
{
	struct mk_parcel *p = context;

	int peer = peer_of(p->dest.away);

	if (p->kind == &mk_messages) {
		mk_adapter_message_dequeued(peer, p);
		mk_message_lost(p, peer);
	} else {
		mark_as_replay(p);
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
	if (MK_UNLIKELY(mk_admission_applies()))
		mk_shortage_check();
	if (f->type == MK_FRAME_STANZA || f->type == MK_FRAME_FANOUT)
		return mk_adapter_receive_stanza(f);
	if (f->type == MK_FRAME_PROXY)
		return mk_proxies_receive(peer, f);
	if (f->type == MK_FRAME_INVALIDATE)
		return mk_adapter_receive_change(f);
	if (f->type == MK_FRAME_MESSAGE)
		return mk_adapter_receive_message(peer, f);
	if (f->type == MK_FRAME_REPLICA || f->type == MK_FRAME_REPLICA_BATCH)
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
	mk_adapter_stanza_frames_end();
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
