/*
 * channel/order.c - see order.h
 *
 * A trip is a parcel that was said to a peer, and has not arrived at its last node. A way is the peer to
 * which all trips for one entity have gone. It ends with the last of them: the next parcel may take any.
 */
#include "cluster/channel/order.h"

#include "base/map.h"
#include "base/metric.h"
#include "loop/worker.h"
#include "base/ban.h"

#define WAIT_MAX 15000                 /* ms: then it is better out of order than not at all */
#define HELD_MAX (10 * MK_QUEUE_OTHERS)        /* for one entity                */
#define PLACES   65536

/* A frame of another node, until the parcel that was made of it has arrived. */
struct debt { struct mk_list node; struct mk_passing *of; uint64_t seq; mk_usec since; };

struct way {
	struct mk_map_node by_key;     /* the hash is the key                   */
	int peer;
	uint32_t trips;
	bool is_over;                  /* it is not in the map any more         */
	struct wait *wait;             /* NULL: nothing is held                 */
};
struct mk_trip { struct mk_list node; uint64_t seq; struct way *way; struct debt *debt; };

struct wait { struct mk_list node, held; uint32_t n; struct mk_wtimer timer; struct way *way; };
struct held { struct mk_list node; struct mk_parcel *parcel; struct debt *debt; };

static uint64_t (*fingerprint_of)(const struct mk_jid *bare);
static _Atomic uint32_t under_way[PLACES];     /* ways of all workers           */
static _Thread_local struct {
	struct mk_map ways;
	struct mk_list waits;
	struct mk_passing *hearing;    /* whose frame is being handled, and its number */
	uint64_t seq;
	struct debt *carried;          /* of the parcel that is being routed again */
} here;

void mk_order_init(uint64_t (*fingerprint)(const struct mk_jid *bare)) { fingerprint_of = fingerprint; }

/* ---- what this node passes on ------------------------------------------------------ */

void mk_passing_init(struct mk_passing *p, struct mk_task *changed)
{
	for (int k = 0; k < MK_ORDER_HOPS; k++)
		mk_list_init(&p->frames[k]);
	p->changed = changed;
}

void mk_passing_end(struct mk_passing *p)
{
	struct mk_list *n;

	for (int k = 0; k < MK_ORDER_HOPS; k++)
		while ((n = mk_list_pop(&p->frames[k])) != NULL)
			MK_CONTAINER(n, struct debt, node)->of = NULL;
}

uint64_t mk_passing_first(struct mk_passing *p, unsigned hops)
{
	MK_LIST_EACH(n, &p->frames[hops]) {
		struct debt *d = MK_CONTAINER(n, struct debt, node);

		if (mk_now_usec() - d->since < WAIT_MAX * INT64_C(1000))
			return d->seq;
		/* Else the other node remembers all that it has said since, without end. */
		mk_list_remove(n);
		d->of = NULL;
	}
	return 0;
}

void mk_order_hears(struct mk_passing *p, uint64_t seq)
{
	here.hearing = p;
	here.seq = seq;
}

/* NULL: no other node waits for p. */
static struct debt *debt_of(const struct mk_parcel *p)
{
	struct debt *d = here.carried;

	if (MK_LIKELY(p->hops == 0))
		return NULL;
	here.carried = NULL;
	if (d != NULL || here.hearing == NULL)
		return d;
	d = mk_alloc(sizeof *d);
	d->of = here.hearing;
	d->seq = here.seq;
	d->since = mk_now_usec();
	mk_list_push(&d->of->frames[p->hops - 1], &d->node);
	return d;
}

static void pay(struct debt *d)
{
	if (d != NULL && d->of != NULL) {
		mk_list_remove(&d->node);
		mk_worker_at_turn_end(d->of->changed);
	}
	mk_free(d);
}

/* The debt goes along, unless the parcel stays on this node. */
static void route_again(struct debt *d, void (*fn)(void *parcel), void *parcel)
{
	here.carried = d;
	fn(parcel);
	pay(here.carried);
	here.carried = NULL;
}

/* ---- ways -------------------------------------------------------------------------- */

static uint64_t key_of(uint64_t entity, unsigned hops) { return entity | (uint64_t)hops << 56; }

static bool is_same(const struct mk_map_node *n, const void *key, size_t key_n)
{
	(void)n, (void)key, (void)key_n;
	return true;
}

static struct way *way_of(uint64_t key)
{
	struct mk_map_node *n = here.ways.count != 0 ? mk_map_find(&here.ways, key, NULL, 0) : NULL;

	return n != NULL ? MK_CONTAINER(n, struct way, by_key) : NULL;
}

static struct way *way_new(uint64_t key, int peer)
{
	struct way *w = mk_alloc(sizeof *w);

	if (here.ways.eq == NULL) {
		mk_map_init(&here.ways, is_same);
		mk_list_init(&here.waits);
	}
	w->peer = peer;
	mk_map_insert(&here.ways, &w->by_key, key);
	atomic_fetch_add(&under_way[key % PLACES], 1);
	return w;
}

static void way_close(struct way *w)
{
	if (!w->is_over)
		mk_map_remove(&here.ways, &w->by_key);
	w->is_over = true;
}

bool mk_order_is_in_flight(uint64_t entity) { return atomic_load(&under_way[entity % PLACES]) != 0; }

/* ---- parcels that wait ------------------------------------------------------------- */

static void follow(void *parcel)
{
	struct mk_parcel *p = parcel;

	p->kind->follow(p);
}

/* drop NULL: they go on. */
static void wait_end(struct wait *x, void (*drop)(struct mk_parcel *p))
{
	struct mk_list *n;

	x->way->wait = NULL;
	way_close(x->way);
	mk_list_remove(&x->node);
	mk_wtimer_stop(&x->timer);
	while ((n = mk_list_pop(&x->held)) != NULL) {
		struct held *h = MK_CONTAINER(n, struct held, node);

		if (drop == NULL) {
			route_again(h->debt, follow, h->parcel);
		} else {
			pay(h->debt);
			drop(h->parcel);
		}
		mk_free(h);
	}
	mk_free(x);
}

static void too_long(struct mk_wtimer *t)
{
	struct wait *x = MK_CONTAINER(t, struct wait, timer);

	mk_metric_bump(mk_metric_id("meerkat_cluster_unordered_total", "Stanzas that went on without waiting "
		"any longer for earlier ones on another way.", MK_COUNTER, NULL), x->n);
	wait_end(x, NULL);
}

static void hold(struct mk_away *a, struct mk_parcel *p)
{
	struct way *w = way_of(key_of(fingerprint_of(mk_parcel_entity(p)), p->hops));
	struct held *h;

	(void)a;
	if (w->wait == NULL) {
		w->wait = mk_alloc(sizeof *w->wait);
		w->wait->way = w;
		mk_list_init(&w->wait->held);
		mk_list_push(&here.waits, &w->wait->node);
		mk_wtimer_start(&w->wait->timer, WAIT_MAX, too_long);
	}
	if (w->wait->n >= HELD_MAX && p->kind->refuse != NULL && p->stanza->match != MK_M_ANSWER) {
		p->kind->refuse(p);
		return;
	}
	h = mk_alloc(sizeof *h);
	h->parcel = p;
	h->debt = debt_of(p);
	mk_list_push(&w->wait->held, &h->node);
	w->wait->n++;
}

struct mk_away *mk_order_wait(uint64_t entity, unsigned hops, int peer)
{
	static struct mk_away waits = { hold };
	const struct way *w = hops < MK_ORDER_HOPS ? way_of(key_of(entity, hops)) : NULL;

	return MK_UNLIKELY(w != NULL && (w->peer != peer || w->wait != NULL)) ? &waits : NULL;
}

bool mk_order_holds(const struct mk_jid *sender)
{
	if (here.ways.eq == NULL)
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

static bool close_one(struct mk_map_node *n, void *arg)
{
	(void)arg;
	way_close(MK_CONTAINER(n, struct way, by_key));
	return true;
}

void mk_order_close(void (*fn)(struct mk_parcel *p))
{
	if (here.ways.eq == NULL)
		return;
	while (!mk_list_empty(&here.waits))
		wait_end(MK_CONTAINER(mk_list_first(&here.waits), struct wait, node), fn);
	mk_map_each(&here.ways, close_one, NULL);
	mk_map_fini(&here.ways);
	here.ways = (struct mk_map){ 0 };
}

/* ---- trips ------------------------------------------------------------------------- */

void mk_trips_init(struct mk_trips *t)
{
	for (int k = 0; k < MK_ORDER_HOPS; k++)
		mk_list_init(&t->of[k]);
}

static struct mk_trip *trip_new(struct mk_trips *t, int peer, const struct mk_parcel *p)
{
	uint64_t key = key_of(fingerprint_of(mk_parcel_entity(p)), p->hops);
	struct way *w = way_of(key);
	struct mk_trip *trip;

	/* An address that a plugin claims on one node has no home, and is not waited for. */
	if (p->hops >= MK_ORDER_HOPS || (w != NULL && w->peer != peer))
		return NULL;
	trip = mk_alloc(sizeof *trip);
	trip->way = w != NULL ? w : way_new(key, peer);
	trip->way->trips++;
	mk_list_push(&t->of[p->hops], &trip->node);
	return trip;
}

void mk_trips_keep(struct mk_trips *t, int peer, const struct mk_parcel *p) { trip_new(t, peer, p); }

struct mk_trip *mk_trips_add(struct mk_trips *t, int peer, uint64_t seq, const struct mk_parcel *p)
{
	struct mk_trip *trip = trip_new(t, peer, p);

	if (trip != NULL) {
		trip->seq = seq;
		trip->debt = debt_of(p);
	}
	return trip;
}

static void trip_end(struct mk_trip *trip)
{
	struct way *w = trip->way;

	mk_list_remove(&trip->node);
	pay(trip->debt);
	mk_free(trip);
	if (--w->trips != 0)
		return;
	way_close(w);
	if (w->wait != NULL)
		wait_end(w->wait, NULL);
	atomic_fetch_sub(&under_way[w->by_key.hash % PLACES], 1);
	mk_free(w);
}

static void end_up_to(struct mk_list *trips, uint64_t seq)
{
	while (!mk_list_empty(trips) && MK_CONTAINER(trips->next, struct mk_trip, node)->seq <= seq)
		trip_end(MK_CONTAINER(trips->next, struct mk_trip, node));
}

void mk_trips_arrived(struct mk_trips *t, uint64_t taken, const uint64_t first[MK_ORDER_HOPS])
{
	for (int k = 0; k < MK_ORDER_HOPS; k++)
		end_up_to(&t->of[k], first[k] != 0 && first[k] <= taken ? first[k] - 1 : taken);
}

void mk_trips_lost(struct mk_trips *t, struct mk_trips *lost)
{
	for (int k = 0; k < MK_ORDER_HOPS; k++) {
		MK_LIST_EACH(n, &t->of[k])
			way_close(MK_CONTAINER(n, struct mk_trip, node)->way);
		mk_list_move(&lost->of[k], &t->of[k]);
	}
}

void mk_trip_again(struct mk_trip *trip, void (*fn)(void *keeper), void *keeper)
{
	struct debt *d = trip != NULL ? trip->debt : NULL;

	if (trip != NULL)
		trip->debt = NULL;
	route_again(d, fn, keeper);
}

void mk_trips_end(struct mk_trips *t)
{
	for (int k = 0; k < MK_ORDER_HOPS; k++)
		end_up_to(&t->of[k], UINT64_MAX);
}
