/*
 * channel/order.h - nothing overtakes when the way to an account, a room or a remote domain changes
 *
 * One link keeps order. But a parcel may go to a node that passes it on, or that is lost, while the next one
 * has a shorter way. So a worker holds that one until the first has reached the node that handles it.
 *
 * An entity here is its fingerprint. hops is that of the parcel: one that comes back to a node must not
 * wait for itself. All of this is each worker's own.
 */
#ifndef MK_CLUSTER_LANE_ORDER_H
#define MK_CLUSTER_LANE_ORDER_H

#include "session/parcel.h"

#define MK_ORDER_HOPS 4                /* parcels with more stay where they are */

/* False: no worker has anything under way to it. Any thread. */
bool mk_order_is_in_flight(uint64_t entity);
/* Whether this worker holds a stanza of that sender; NULL: any parcel. */
bool mk_order_holds(const struct mk_jid *sender);
/* Before there are workers. */
void mk_order_init(uint64_t (*fingerprint)(const struct mk_jid *bare));

/* ---- for lane.c ------------------------------------------------------------------ */

/* As mk_channel_wait. */
struct mk_away *mk_order_wait(uint64_t entity, unsigned hops, int peer);

/* The frames of an ear that this worker has passed on, and that have not arrived yet. */
struct mk_passing {
	struct mk_list frames[MK_ORDER_HOPS];
	struct mk_task *changed;       /* runs at the end of a turn in which one has arrived */
};
void mk_passing_init(struct mk_passing *p, struct mk_task *changed);
void mk_passing_end(struct mk_passing *p);
/* The lowest number among those that came with so many hops; 0: there is none. */
uint64_t mk_passing_first(struct mk_passing *p, unsigned hops);
/* This frame is being handled; NULL: none any more. */
void mk_order_hears(struct mk_passing *p, uint64_t seq);

/* The parcels of a mouth that have not arrived yet. */
struct mk_trips { struct mk_list of[MK_ORDER_HOPS]; };
struct mk_trip;
void mk_trips_init(struct mk_trips *t);
/* p was said. The result, which may be NULL, lives until the peer has taken that number. */
struct mk_trip *mk_trips_add(struct mk_trips *t, int peer, uint64_t seq, const struct mk_parcel *p);
/* p may have arrived, but is about to come back: it is waited for until mk_trips_end. */
void mk_trips_keep(struct mk_trips *t, int peer, const struct mk_parcel *p);
/* What the peer has answered; first: as mk_passing_first says there. Parcels that waited go on. */
void mk_trips_arrived(struct mk_trips *t, uint64_t taken, const uint64_t first[MK_ORDER_HOPS]);
/* The peer is lost. All of t moves into lost. mk_trip_again routes each parcel that was not taken, by
 * fn(keeper); trip may be NULL. At mk_trips_end, those that waited follow. */
void mk_trips_lost(struct mk_trips *t, struct mk_trips *lost);
void mk_trip_again(struct mk_trip *trip, void (*fn)(void *keeper), void *keeper);
void mk_trips_end(struct mk_trips *t);
/* The worker stops: what waits is dropped by fn, so that mk_trips_end sends nothing. It is in the journal. */
void mk_order_close(void (*fn)(struct mk_parcel *p));

#endif
