/*
 * adapter/nodes.c - tracks which peers are up, and carries the messages of plugins between nodes
 */
#include "cluster/adapter/adapter.h"

#include <stdio.h>

#include "base/log.h"
#include "base/metric.h"
#include "cluster/channel/channel.h"
#include "cluster/wire/control.h"
#include "cluster/wire/field.h"
#include "plugin/dispatch.h"
#include "route/nodes.h"
#include "base/ban.h"

_Static_assert(MK_NODE_HERE == MK_CLUSTER_HERE && MK_NODE_NAME_MAX < MK_CLUSTER_NAME,
	"plugins know nodes by the same numbers and names");

#define QUEUED_MAX  (128u << 20)       /* bytes of plugins' messages for one peer */
#define HOMES_MAX   (256u << 20)       /* the same for notifications to a home node */
#define SHORT_REPLY 4096               /* such a reply is never dropped */

static _Atomic bool is_up[MK_NODES_MAX];

bool mk_adapter_is_up(int node) { return node >= 0 && node < MK_NODES_MAX && atomic_load(&is_up[node]); }

void mk_adapter_each_peer(bool (*fn)(void *arg, int node), void *arg)
{
	for (int k = 0; k < MK_NODES_MAX; k++)
		if (mk_adapter_is_up(k) && !fn(arg, k))
			return;
}

void mk_adapter_each(void (*fn)(int peer, void *arg), void *arg)
{
	for (int k = 0; k < MK_NODES_MAX; k++)
		if (mk_adapter_is_up(k))
			fn(k, arg);
}

void mk_adapter_set_up(int peer, bool up)
{
	atomic_store(&is_up[peer], up);
	if (up)
		mk_channel_up(peer);
	mk_nodes_event(up ? MK_CLUSTER_UP : MK_CLUSTER_LOST, peer);
}

void mk_adapter_moved(void) { mk_nodes_event(MK_CLUSTER_MOVED, MK_CLUSTER_NONE); }

bool mk_adapter_is_open_anywhere(const struct mk_jid *bare)
{
	bool is_open;

	mk_node_look_for(mk_node_fingerprint(bare), &is_open);
	return is_open;
}

struct mk_away *mk_adapter_route_in_order(const struct mk_jid *bare, unsigned hops, int node)
{
	return mk_channel_wait(mk_node_fingerprint(bare), hops, node);
}

/* ---- messages -------------------------------------------------------------------- */

/* Adds the node where the message began: "" for the sender of this frame. */
static void add_origin(struct mk_buf *b, int from)
{
	char name[MK_CLUSTER_NAME] = "";

	if (from == MK_NODE_NONE)
		snprintf(name, sizeof name, "?");      /* unknown to this node */
	else if (from != MK_CLUSTER_HERE)
		mk_node_name(from, name);
	mk_field_add_str(b, mk_strz(name));
}

/* For each peer: the bytes of messages that all workers have queued, and whether some were dropped. A
 * dropped message for a home node is reported even if the home has moved since. */
enum missed { MISSED_NOTHING, MISSED_SOME, MISSED_HOMES };
static _Atomic size_t queued[MK_NODES_MAX];
static _Atomic uint8_t has_missed[MK_NODES_MAX];

static size_t size_of(const struct mk_node_message *s)
{
	return sizeof *s + s->plugin.n + s->type.n + s->name.n + s->bytes.n;
}

/* The core's own messages are few and essential, so they are never dropped. Notifications to a home node
 * get more room, because they go to the successor if this peer is lost. */
static bool may_queue(int peer, const struct mk_node_message *s)
{
	bool is_home_notification = s->kind == MK_NODE_NOTIFY && s->is_for_home;

	return atomic_load(&queued[peer]) + size_of(s) <= (is_home_notification ? HOMES_MAX : QUEUED_MAX) ||
	       (s->kind == MK_NODE_REPLY ? s->bytes.n <= SHORT_REPLY : s->plugin.n == 0);
}

static void note_missed(int peer, const struct mk_node_message *s)
{
	uint8_t what = s->is_for_home ? MISSED_HOMES : MISSED_SOME, was = atomic_load(&has_missed[peer]);
	char name[MK_CLUSTER_NAME];

	while (was < what && !atomic_compare_exchange_weak(&has_missed[peer], &was, what))
		;
	if (was >= what)
		return;
	mk_node_name(peer, name);
	mk_log(NULL, MK_ERROR, s->is_for_home
		? "the queue for a node is full; messages for its accounts and rooms are dropped"
		: "the queue for a node is full; messages from plugins are dropped",
		"node=%s plugin=%.*s", name, (int)s->plugin.n, s->plugin.p);
}

void mk_adapter_message_dequeued(int peer, const struct mk_parcel *p)
{
	size_t n = size_of(p->data), left = atomic_fetch_sub(&queued[peer], n) - n;
	uint8_t missed;

	if (MK_LIKELY(atomic_load(&has_missed[peer]) == MISSED_NOTHING) || left > QUEUED_MAX / 2)
		return;
	missed = atomic_exchange(&has_missed[peer], MISSED_NOTHING);
	if (missed == MISSED_HOMES || (missed == MISSED_SOME && mk_adapter_is_up(peer)))
		mk_nodes_event(MK_CLUSTER_MISSED, peer);
}

enum { TAG_ADDRESS = 16 };             /* the same message is for this address, too */

static struct mk_str write_message(struct mk_buf *b, const struct mk_parcel *p)
{
	const struct mk_node_message *s = p->data;

	mk_field_add_int(b, s->kind);
	mk_field_add_int(b, s->is_for_home);
	mk_field_add_int(b, s->err);
	mk_field_add_int(b, s->worker);
	mk_field_add_int(b, s->id);
	mk_field_add_int(b, s->version);
	mk_field_add_int(b, p->hops);
	add_origin(b, s->from);
	mk_field_add_str(b, p->to != NULL ? mk_jid_bare(p->to) : MK_STR_NONE);
	mk_field_add_str(b, s->plugin);
	mk_field_add_str(b, s->type);
	mk_field_add_str(b, s->name);
	mk_field_add_str(b, s->bytes);
	return (struct mk_str){ b->p, b->n };
}

/* Nobody waits for its acknowledgement. A prompt one would make the peer sync for all earlier frames. */
static bool is_plain_notice(const struct mk_parcel *p)
{
	const struct mk_node_message *s = p->data;

	return s->kind == MK_NODE_NOTIFY && p->hops == 0 && p->ticket == NULL;
}

/* Such notices share a frame. A login sends one to the home of each contact. */
static bool differ_only_in_address(const struct mk_parcel *last, const struct mk_parcel *p)
{
	const struct mk_node_message *a, *b = p->data;

	if (last == NULL || last->kind != p->kind)
		return false;
	a = last->data;
	return a->from == b->from && a->version == b->version && mk_str_eq(a->plugin, b->plugin) &&
	       mk_str_eq(a->type, b->type) && mk_str_eq(a->name, b->name) && mk_str_eq(a->bytes, b->bytes);
}

void mk_adapter_send_message(int peer, struct mk_parcel *p)
{
	struct mk_node_message *s = p->data;
	struct mk_buf b = { 0 };

	if (MK_UNLIKELY(!may_queue(peer, s))) {
		mk_metric_bump(mk_metric_id("meerkat_cluster_dropped_total", "Messages between plugins that "
			"were dropped, as too much waited for the other node.", MK_COUNTER, NULL), 1);
		if (s->kind != MK_NODE_REPLY) {
			if (s->kind == MK_NODE_NOTIFY)
				note_missed(peer, s);
			mk_message_refuse(p, peer);
			return;
		}
		s->err = MK_ELIMIT;
		s->bytes.n = 0;
	}
	atomic_fetch_add(&queued[peer], size_of(s));
	if (!is_plain_notice(p)) {
		mk_channel_send(peer, MK_FRAME_MESSAGE, write_message(&b, p), p, MK_ACK_RECEIVED);
	} else if (!s->is_for_home) {
		mk_channel_send(peer, MK_FRAME_MESSAGE, write_message(&b, p), p, MK_ACK_BATCHED);
	} else if (!differ_only_in_address(mk_channel_open_context(peer), p)) {
		mk_channel_send_open(peer, MK_FRAME_MESSAGE, write_message(&b, p), p, MK_ACK_BATCHED);
	} else {
		mk_field_add_int(&b, TAG_ADDRESS);
		mk_field_add_str(&b, mk_jid_bare(p->to));
		mk_channel_extend(peer, MK_FRAME_MESSAGE, (struct mk_str){ b.p, b.n }, p);
	}
	if (s->is_for_home)
		mk_channel_track(peer, p);
	mk_buf_free(&b);
}

static bool receive_for_others(const struct mk_node_message *s, struct mk_fields more, unsigned hops)
{
	while (more.p < more.end) {
		const uint64_t tag = mk_field_int(&more, UINT64_MAX);
		const struct mk_str address = mk_field_str(&more, SIZE_MAX);
		struct mk_jid *about;

		if (tag != TAG_ADDRESS)
			continue;
		if (mk_jid_parse(address, &about) < 0)
			return false;
		mk_message_arrived(mk_node_message_new(s), about, hops);
		mk_jid_unref(&about);
	}
	return true;
}

bool mk_adapter_receive_message(int peer, const struct mk_frame *f)
{
	struct mk_fields b = mk_fields_of(f->body);
	struct mk_node_message s = { .kind = (uint8_t)mk_field_int(&b, MK_NODE_REPLY), .from = peer };
	struct mk_jid *about = NULL;
	struct mk_str origin, to;
	struct mk_fields more;
	unsigned hops;

	s.is_for_home = mk_field_int(&b, 1);
	s.err = (uint8_t)mk_field_int(&b, UINT8_MAX);
	s.worker = (uint16_t)mk_field_int(&b, UINT16_MAX);
	s.id = (uint32_t)mk_field_int(&b, UINT32_MAX);
	s.version = (uint32_t)mk_field_int(&b, UINT32_MAX);
	hops = (unsigned)mk_field_int(&b, UINT8_MAX - 1);
	origin = mk_field_str(&b, MK_NODE_NAME_MAX);
	to = mk_field_str(&b, 3071);
	s.plugin = mk_field_str(&b, UINT16_MAX);
	s.type = mk_field_str(&b, UINT16_MAX);
	s.name = mk_field_str(&b, UINT16_MAX);
	s.bytes = mk_field_str(&b, MK_CLUSTER_BYTES);
	more = b;
	if (mk_fields_end(&b) < 0 || (to.n != 0 && mk_jid_parse(to, &about) < 0) ||
	    (s.is_for_home && about == NULL))
		return false;
	if (origin.n != 0)
		s.from = mk_node_named(origin);
	mk_message_arrived(mk_node_message_new(&s), about, hops);
	mk_jid_unref(&about);
	return receive_for_others(&s, more, hops);
}

/* ---- cluster-wide timers ------------------------------------------------------- */

/* An instance's timers have a home node, chosen by hash like that of an account. */
bool mk_adapter_runs_shared_timers(const struct mk_inst *i)
{
	struct mk_buf b = { 0 };
	bool is_open;
	int node;

	mk_buf_printf(&b, "%s/%s", i->module->plugin->name, i->type->name);
	node = mk_node_look_for(mk_node_hash((struct mk_str){ b.p, b.n }), &is_open);
	mk_buf_free(&b);
	return node == MK_NODE_HERE;
}
