/*
 * queue.c - the claim of REGION_HOST, and the life of the entity that each other region has there
 *
 * The plugin's own stanzas to such an entity are messages from its address to itself: journal records, and
 * requests to open it.
 */
#include "transit.h"

#include <stdatomic.h>

#include <meerkat/drain.h>
#include <meerkat/reconcile.h>
#include <meerkat/server.h>

#include "locate.h"
#include "members.h"

#define MISSED "missed"
enum {
	TICK_MS = 100,
	LOOK_MS = 500,
	SETTLE_MS = 50,                /* for the replayed stanzas to pass the workers, or the nodes */
	CLUSTER_SETTLE_MS = 300,
	FAILOVER_MS = 3000,            /* for the backup node to notice a loss, too, and to replay */
};

static uint32_t slot;
static _Atomic mk_usec serving_since, node_lost_at;
static _Atomic bool is_server_stopping;
static _Thread_local struct peer *peers[REGION_MAX + 1];

struct mk_cluster_msg peer_message(region_id r, const char *name, struct mk_str bytes)
{
	return (struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1, .name = name,
		.node = MK_CLUSTER_HOME, .about = locate_entity(r), .bytes = bytes };
}

static bool is_other(region_id r) { return r != region_self() && (region_members() >> r & 1); }

/* REGION_NONE if the address is not that of another region. */
static region_id id_of(const struct mk_jid *address)
{
	int64_t r;

	if (address == NULL || mk_parse_int(mk_jid_local(address), 1, REGION_MAX, &r) < 0 ||
	    r == region_self() || !mk_jid_eq(address, locate_entity((region_id)r)))
		return REGION_NONE;
	return (region_id)r;
}

static void send_own(const struct mk_jid *address, const char *name)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, address, address);

	mk_elem_add(mk_stanza_root(s), name, NS_TRANSIT);
	mk_send(&s);
}

/* ---- a peer ------------------------------------------------------------------------------------ */

struct peer *peer_ref(struct peer *p)
{
	p->refs++;
	return p;
}

bool peer_unref(struct peer *p)
{
	if (--p->refs != 0)
		return !p->is_closed;
	mk_free(p);
	return false;
}

/* Until then a repetition could go unrecognized, and older stanzas could still turn up for the queue. */
static bool has_settled(const struct peer *p)
{
	mk_usec now = mk_now_usec(), since = atomic_load(&serving_since), lost = atomic_load(&node_lost_at);
	bool is_node = mk_reconcile_is_active();
	mk_usec wait = (is_node ? CLUSTER_SETTLE_MS : SETTLE_MS) * INT64_C(1000);

	if (since == 0 || now < since + wait || now < p->opened + wait)
		return false;
	return lost == 0 || now > lost + FAILOVER_MS * INT64_C(1000);
}

static void tick(struct mk_inst *, void *data)
{
	struct peer *p = data;
	bool is_busy;

	p->timer = NULL;
	p->is_settled = p->is_settled || has_settled(p);
	is_busy = outbound_tick(p);
	if (receipts_tick(p) || is_busy)
		peer_wake(p);
	inbound_run(p);
}

void peer_wake(struct peer *p)
{
	if (p->timer == NULL && !p->is_closed)
		p->timer = mk_timer_start_exact(region_inst, p->is_settled ? TICK_MS : SETTLE_MS / 2,
			tick, p);
}

static struct peer *peer_open(struct mk_entity *e, region_id id)
{
	struct peer **place = mk_entity_slot(e, slot), *p = *place;

	if (p != NULL)
		return p;
	p = peers[id] = *place = mk_alloc(sizeof *p);
	*p = (struct peer){ .refs = 1, .id = id, .address = locate_entity(id), .opened = mk_now_usec(),
		.is_stopping = atomic_load(&is_server_stopping) };
	requests_open(p);
	receipts_open(p);
	inbound_open(p);
	outbound_open(p);
	peer_wake(p);
	return p;
}

struct peer *peer_of(const struct mk_entity *e, const struct mk_jid *address)
{
	struct peer **place = e != NULL ? mk_entity_slot_peek(e, slot) : NULL;

	if (place == NULL && id_of(address) != REGION_NONE)
		send_own(address, "open");
	return place != NULL ? *place : NULL;
}

void peer_hand_on(struct peer *p, struct mk_stanza **record)
{
	if (p->is_continued)
		mk_send(record);
	else
		mk_stanza_keep_for_restart(record);
}

/* After a drain or a split, another node goes on. It may be open there already, without this node's rows. */
static void peer_close(void *data)
{
	struct peer *p = *(struct peer **)data;

	p->is_closed = true;
	if (!p->is_continued && !p->is_stopping && mk_cluster_home(p->address) != MK_CLUSTER_HERE) {
		p->is_continued = true;
		send_own(p->address, "reopen");
	}
	peers[p->id] = NULL;
	mk_timer_stop(&p->timer);
	inbound_close(p);
	receipts_close(p);
	outbound_close(p);
	requests_close(p);
	(void)peer_unref(p);
}

/* ---- the claim --------------------------------------------------------------------------------- */

static void handle_own(struct mk_ev_stanza *ev, region_id id)
{
	const struct mk_elem *child = mk_elem_first(mk_stanza_elem(ev->stanza));
	struct peer *p = peer_open(ev->entity, id);

	if (child == NULL)
		return;
	if (mk_elem_is(child, "queued", NS_TRANSIT)) {
		outbound_restore(p, ev->stanza, child);
	} else if (mk_elem_is(child, "note", MK_NS_RELAY)) {
		receipts_restore(p, ev->stanza, child);
	} else if (mk_elem_is(child, "reopen", NS_TRANSIT)) {
		p->is_continued = true;
		mk_entity_slot_clear(ev->entity, slot);
		peer_open(ev->entity, id);
	}
}

static enum mk_verdict on_stanza(struct mk_inst *, struct mk_ev_stanza *ev)
{
	region_id id = ev->entity != NULL ? id_of(mk_entity_jid(ev->entity)) : REGION_NONE;

	if (id != REGION_NONE && entry_is_own(ev->from, ev->to)) {
		handle_own(ev, id);
		return MK_DONE;
	}
	/* The regions' servers talk to each other under these addresses. */
	if (id == REGION_NONE || (is_region_host(ev->to) &&
	    !(is_other(id) && (is_region_host(ev->from) || ev->match == MK_M_ANSWER))))
		return mk_ev_refuse(ev, MK_ERR_REMOTE_SERVER_NOT_FOUND, NULL);
	return outbound_add(peer_open(ev->entity, id), ev);
}

/* ---- events ------------------------------------------------------------------------------------ */

/* A queue may have rows to send although no stanza comes for it. */
static void look(struct mk_inst *i, void *data)
{
	const char *why;

	if (atomic_load(&serving_since) == 0 && mk_server_is_serving(&why))
		atomic_store(&serving_since, mk_now_usec());
	mk_timer_start_exact(i, atomic_load(&serving_since) != 0 ? LOOK_MS : SETTLE_MS / 2, look, data);
	if (atomic_load(&serving_since) == 0 || atomic_load(&is_server_stopping))
		return;
	for (region_id r = 1; r <= REGION_MAX; r++)
		if ((is_other(r) || region_is_removed(r)) && !peer_is_published(r) &&
		    mk_cluster_home(locate_entity(r)) == MK_CLUSTER_HERE)
			send_own(locate_entity(r), "open");
	outage_tick();
}

static void on_reach(region_id r, bool is_reachable)
{
	if (peers[r] != NULL && !is_reachable)
		outbound_disconnect(peers[r], NULL);
	else if (peers[r] != NULL)
		(void)outbound_tick(peers[r]);
	else if (is_reachable && mk_worker_here() == 0 && atomic_load(&serving_since) != 0)
		send_own(locate_entity(r), "open");
}

static void on_node(struct mk_inst *, enum mk_cluster_event what, int)
{
	if (what == MK_CLUSTER_LOST)
		atomic_store(&node_lost_at, mk_now_usec());
	if ((what == MK_CLUSTER_LOST || what == MK_CLUSTER_UP) && mk_worker_here() == 0)
		outage_nodes_changed();
}

void peer_report_missed(region_id r)
{
	struct mk_cluster_msg m = peer_message(r, MISSED, MK_STR_NONE);

	mk_cluster_tell(region_inst, &m);
}

static void on_missed(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct peer *p = peer_of(e, m->about);

	if (p != NULL)
		outbound_presence_missed(p);
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

/* At a stop or an upgrade the journal keeps the queue. If only the plugin stops, the table must. */
static bool drain_peer(struct peer *p, enum mk_drain_stage stage)
{
	switch (stage) {
	case MK_DRAIN_FLUSH:
	case MK_DRAIN_FAREWELL:
		return !outbound_is_sending(p);
	case MK_DRAIN_SAVE:
		p->is_stopping = true;
		return true;
	case MK_DRAIN_CLOSE:
		if (atomic_load(&is_server_stopping))
			return true;
		p->is_stopping = true;
		(void)outbound_tick(p);
		(void)receipts_tick(p);
		return outbound_is_stored(p) && inbound_is_idle(p) && receipts_are_stored(p);
	default:
		return true;
	}
}

static bool drain(struct mk_inst *, enum mk_drain_stage stage)
{
	bool is_done = true;

	if (stage == MK_DRAIN_SAVE)
		atomic_store(&is_server_stopping, true);
	for (region_id r = 1; r <= REGION_MAX; r++)
		if (peers[r] != NULL)
			is_done &= drain_peer(peers[r], stage);
	return is_done;
}

/* ---- the plugin ---------------------------------------------------------------------------------- */

int queue_load(struct mk_module *m)
{
	static const struct mk_slot of_entity = { .size = sizeof of_entity,
		.scope = MK_SLOT_ENTITY | MK_SLOT_KEEPS | MK_SLOT_REBUILT, .bytes = sizeof(struct peer *),
		.fini = peer_close };

	return mk_slot_register(m, &of_entity, &slot);
}

int queue_start(struct mk_inst *i)
{
	static const struct mk_claim claim = { .size = sizeof claim, .host = REGION_HOST,
		.stanza = on_stanza };
	static const struct mk_drain drain_ops = { .size = sizeof drain_ops, .step = drain };
	int err;

	atomic_store(&serving_since, 0);
	accept_start();
	region_watch(on_reach);
	if ((err = inbound_start(i)) < 0 || (err = pace_start(i)) < 0 || (err = outage_start(i)) < 0 ||
	    (err = flush_start(i)) < 0 || (err = mk_cluster_handle(i, MISSED, 1, on_missed)) < 0 ||
	    (err = mk_cluster_watch(i, on_node)) < 0 ||
	    (err = mk_service_offer(i, MK_DRAIN, 1, &drain_ops)) < 0)
		return err;
	return mk_claim_open(i, &claim);
}

void queue_worker_start(struct mk_inst *i)
{
	flush_worker_start();
	if (mk_worker_here() == 0)
		mk_timer_start_exact(i, 1, look, NULL);
}

void queue_worker_stop(void) { mk_reconcile_worker_stop(); }
