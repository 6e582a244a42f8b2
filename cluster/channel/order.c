/*
 * channel/order.c - see order.h
 *
 * A flight is a parcel that was sent to a peer and has not reached its final node. A path is the peer to
 * which all flights for one entity went. It ends with its last flight, after which the next parcel may go to
 * any node.
 */
#include "cluster/channel/order.h"

#include "base/map.h"
#include "base/metric.h"
#include "cluster/table/counts.h"
#include "loop/worker.h"
#include "route/nodes.h"
#include "base/ban.h"

#define WAIT_MAX mk_nodes_timeout(15000)       /* ms; after that, out of order is better than never */
#define HELD_MAX (10 * MK_QUEUE_OTHERS)        /* parcels held for one entity */

/* A received frame whose parcel was forwarded, and has not reached its final node. */
struct forward { struct mk_list node; struct mk_forwarded *of; uint64_t seq; mk_usec since; };

struct path {
	struct mk_map_node by_key;     /* the hash is the key                   */
	int peer;
	uint32_t flights;
	bool is_closed;                /* removed from the map */
	struct wait *wait;             /* NULL: nothing is held                 */
};
struct mk_flight { struct mk_list node; uint64_t seq; struct path *path; struct forward *forward; };

struct wait { struct mk_list node, held; uint32_t n; struct mk_wtimer timer; struct path *path; };
struct held { struct mk_list node; struct mk_parcel *parcel; struct forward *forward; };

static uint64_t (*fingerprint_of)(const struct mk_jid *bare);
static struct mk_counts in_flight = MK_COUNTS_INIT;    /* paths of all workers, by entity */
static _Thread_local struct {
	struct mk_map paths;
	struct mk_list waits;
	struct mk_forwarded *current;  /* the receiver and number of the frame being handled */
	uint64_t seq;
	struct forward *carried;       /* belongs to the parcel that is being rerouted */
} here;

void mk_order_init(uint64_t (*fingerprint)(const struct mk_jid *bare)) { fingerprint_of = fingerprint; }

/* ---- frames that this node forwards --------------------------------------------- */

void mk_forwarded_init(struct mk_forwarded *p, struct mk_task *changed)
{
	for (int k = 0; k < MK_ORDER_HOPS; k++)
		mk_list_init(&p->frames[k]);
	p->changed = changed;
}

void mk_forwarded_end(struct mk_forwarded *p)
{
	struct mk_list *n;

	for (int k = 0; k < MK_ORDER_HOPS; k++)
		while ((n = mk_list_pop(&p->frames[k])) != NULL)
			MK_CONTAINER(n, struct forward, node)->of = NULL;
}

uint64_t mk_forwarded_first(struct mk_forwarded *p, unsigned hops)
{
	MK_LIST_EACH(n, &p->frames[hops]) {
		struct forward *d = MK_CONTAINER(n, struct forward, node);

		if (mk_now_usec() - d->since < WAIT_MAX * INT64_C(1000))
			return d->seq;
		/* Give up on it. Otherwise the sender would track all later frames forever. */
		mk_list_remove(n);
		d->of = NULL;
	}
	return 0;
}

void mk_order_set_current(struct mk_forwarded *p, uint64_t seq)
{
	here.current = p;
	here.seq = seq;
}

/* Returns NULL if no other node waits for p to arrive. */
static struct forward *forward_of(const struct mk_parcel *p)
{
	struct forward *d = here.carried;

	if (MK_LIKELY(p->hops == 0))
		return NULL;
	here.carried = NULL;
	if (d != NULL || here.current == NULL)
		return d;
	d = mk_alloc(sizeof *d);
	d->of = here.current;
	d->seq = here.seq;
	d->since = mk_now_usec();
	mk_list_push(&d->of->frames[p->hops - 1], &d->node);
	return d;
}

static void forward_end(struct forward *d)
{
	if (d != NULL && d->of != NULL) {
		mk_list_remove(&d->node);
		mk_worker_at_turn_end(d->of->changed);
	}
	mk_free(d);
}

/* d stays with the parcel if that is sent or held again, and ends if the parcel is handled on this node. */
static void route_again(struct forward *d, void (*fn)(void *parcel), void *parcel)
{
	here.carried = d;
	fn(parcel);
	forward_end(here.carried);
	here.carried = NULL;
}

/* ---- paths ---------------------------------------------------------------------- */

static uint64_t key_of(uint64_t entity, unsigned hops) { return entity | (uint64_t)hops << 56; }
static uint64_t entity_of(uint64_t key) { return key & ((UINT64_C(1) << 56) - 1); }

static bool is_same(const struct mk_map_node *, const void *, size_t)
{
	return true;
}

static struct path *path_of(uint64_t key)
{
	struct mk_map_node *n = here.paths.count != 0 ? mk_map_find(&here.paths, key, NULL, 0) : NULL;

	return n != NULL ? MK_CONTAINER(n, struct path, by_key) : NULL;
}

static struct path *path_new(uint64_t key, int peer)
{
	struct path *w = mk_alloc(sizeof *w);

	if (here.paths.eq == NULL) {
		mk_map_init(&here.paths, is_same);
		mk_list_init(&here.waits);
	}
	w->peer = peer;
	mk_map_insert(&here.paths, &w->by_key, key);
	mk_counts_increment(&in_flight, entity_of(key));
	return w;
}

static void path_close(struct path *w)
{
	if (!w->is_closed)
		mk_map_remove(&here.paths, &w->by_key);
	w->is_closed = true;
}

bool mk_order_is_in_flight(uint64_t entity) { return mk_counts_has(&in_flight, entity); }

/* ---- held parcels --------------------------------------------------------------- */

static void follow(void *parcel)
{
	struct mk_parcel *p = parcel;

	p->kind->follow(p);
}

/* Routes the held parcels, or passes them to drop if that is not NULL. */
static void wait_end(struct wait *x, void (*drop)(struct mk_parcel *p))
{
	struct mk_list *n;

	x->path->wait = NULL;
	path_close(x->path);
	mk_list_remove(&x->node);
	mk_wtimer_stop(&x->timer);
	while ((n = mk_list_pop(&x->held)) != NULL) {
		struct held *h = MK_CONTAINER(n, struct held, node);

		if (drop == NULL) {
			route_again(h->forward, follow, h->parcel);
		} else {
			forward_end(h->forward);
			drop(h->parcel);
		}
		mk_free(h);
	}
	mk_free(x);
}

static void on_timeout(struct mk_wtimer *t)
{
	struct wait *x = MK_CONTAINER(t, struct wait, timer);

	mk_metric_bump(mk_metric_id("meerkat_cluster_unordered_total",
		"Stanzas that were sent without waiting "
		"any longer for earlier ones on another route.", MK_COUNTER, NULL), x->n);
	wait_end(x, NULL);
}

static void hold(struct mk_away *, struct mk_parcel *p)
{
	struct path *w = path_of(key_of(fingerprint_of(mk_parcel_entity(p)), p->hops));
	struct held *h;

	if (w->wait == NULL) {
		w->wait = mk_alloc(sizeof *w->wait);
		w->wait->path = w;
		mk_list_init(&w->wait->held);
		mk_list_push(&here.waits, &w->wait->node);
		mk_wtimer_start(&w->wait->timer, WAIT_MAX, on_timeout);
	}
	if (w->wait->n >= HELD_MAX && p->kind->refuse != NULL && p->stanza->match != MK_M_ANSWER) {
		p->kind->refuse(p);
		return;
	}
	h = mk_alloc(sizeof *h);
	h->parcel = p;
	h->forward = forward_of(p);
	mk_list_push(&w->wait->held, &h->node);
	w->wait->n++;
}

struct mk_away *mk_order_wait(uint64_t entity, unsigned hops, int peer)
{
	static struct mk_away waits = { hold };
	const struct path *w = hops < MK_ORDER_HOPS ? path_of(key_of(entity, hops)) : NULL;

	return MK_UNLIKELY(w != NULL && (w->peer != peer || w->wait != NULL)) ? &waits : NULL;
}

bool mk_order_holds(const struct mk_jid *sender)
{
	if (here.paths.eq == NULL)
		return false;
	MK_LIST_EACH(x, &here.waits)
		MK_LIST_EACH(n, &MK_CONTAINER(x, struct wait, node)->held) {
			const struct mk_stanza *s = MK_CONTAINER(n, struct held, node)->parcel->stanza;

			if (sender == NULL ||
			    (s != NULL && s->from != NULL && mk_jid_bare_eq(s->from, sender)))
				return true;
		}
	return false;
}

static bool close_one(struct mk_map_node *n, void *)
{
	path_close(MK_CONTAINER(n, struct path, by_key));
	return true;
}

void mk_order_close(void (*fn)(struct mk_parcel *p))
{
	if (here.paths.eq == NULL)
		return;
	while (!mk_list_empty(&here.waits))
		wait_end(MK_CONTAINER(mk_list_first(&here.waits), struct wait, node), fn);
	mk_map_each(&here.paths, close_one, NULL);
	mk_map_fini(&here.paths);
	here.paths = (struct mk_map){ 0 };
}

/* ---- flights -------------------------------------------------------------------- */

void mk_flights_init(struct mk_flights *t)
{
	for (int k = 0; k < MK_ORDER_HOPS; k++)
		mk_list_init(&t->of[k]);
}

static struct mk_flight *flight_new(struct mk_flights *t, int peer, const struct mk_parcel *p)
{
	uint64_t key = key_of(fingerprint_of(mk_parcel_entity(p)), p->hops);
	struct path *w = path_of(key);
	struct mk_flight *flight;

	/*
	 * Not tracked: too many hops, or a second peer, as for an address that a plugin claims on one node.
	 */
	if (p->hops >= MK_ORDER_HOPS || (w != NULL && w->peer != peer))
		return NULL;
	flight = mk_alloc(sizeof *flight);
	flight->path = w != NULL ? w : path_new(key, peer);
	flight->path->flights++;
	mk_list_push(&t->of[p->hops], &flight->node);
	return flight;
}

void mk_flights_keep(struct mk_flights *t, int peer, const struct mk_parcel *p) { flight_new(t, peer, p); }

/* Parcels of this node that follow each other in a frame, and are for the same entity, arrive together. */
static struct mk_flight *shared_flight(struct mk_flights *t, uint64_t seq, const struct mk_parcel *p)
{
	struct mk_flight *last;

	if (p->hops != 0 || mk_list_empty(&t->of[0]))
		return NULL;
	last = MK_CONTAINER(t->of[0].prev, struct mk_flight, node);
	if (last->seq != seq || last->path->is_closed)
		return NULL;
	return last->path->by_key.hash == key_of(fingerprint_of(mk_parcel_entity(p)), 0) ? last : NULL;
}

struct mk_flight *mk_flights_add(struct mk_flights *t, int peer, uint64_t seq, const struct mk_parcel *p)
{
	struct mk_flight *flight = shared_flight(t, seq, p);

	if (flight != NULL)
		return flight;
	flight = flight_new(t, peer, p);
	if (flight != NULL) {
		flight->seq = seq;
		flight->forward = forward_of(p);
	}
	return flight;
}

static void flight_end(struct mk_flight *flight)
{
	struct path *w = flight->path;

	mk_list_remove(&flight->node);
	forward_end(flight->forward);
	mk_free(flight);
	if (--w->flights != 0)
		return;
	path_close(w);
	if (w->wait != NULL)
		wait_end(w->wait, NULL);
	mk_counts_decrement(&in_flight, entity_of(w->by_key.hash));
	mk_free(w);
}

static void end_up_to(struct mk_list *flights, uint64_t seq)
{
	while (!mk_list_empty(flights) && MK_CONTAINER(flights->next, struct mk_flight, node)->seq <= seq)
		flight_end(MK_CONTAINER(flights->next, struct mk_flight, node));
}

void mk_flights_arrived(struct mk_flights *t, uint64_t received, const uint64_t first[MK_ORDER_HOPS])
{
	for (int k = 0; k < MK_ORDER_HOPS; k++)
		end_up_to(&t->of[k], first[k] != 0 && first[k] <= received ? first[k] - 1 : received);
}

void mk_flights_lost(struct mk_flights *t, struct mk_flights *lost)
{
	for (int k = 0; k < MK_ORDER_HOPS; k++) {
		MK_LIST_EACH(n, &t->of[k])
			path_close(MK_CONTAINER(n, struct mk_flight, node)->path);
		mk_list_move(&lost->of[k], &t->of[k]);
	}
}

void mk_flight_reroute(struct mk_flight *flight, void (*fn)(void *context), void *context)
{
	struct forward *d = flight != NULL ? flight->forward : NULL;

	if (flight != NULL)
		flight->forward = NULL;
	route_again(d, fn, context);
}

void mk_flights_end(struct mk_flights *t)
{
	for (int k = 0; k < MK_ORDER_HOPS; k++)
		end_up_to(&t->of[k], UINT64_MAX);
}
