/*
 * channel/order.h - keeps parcels in order when the route to an account, room or remote domain changes
 *
 * One link preserves order. But a parcel may go to a node that forwards it, or that is lost, while the next
 * parcel takes a shorter route. So a worker holds the later parcel until the earlier one has reached the node
 * that handles it.
 *
 * Entities are given by their fingerprints. Parcels are tracked separately by their hop count, so that one
 * which returns to a node does not wait for itself. All state is per worker.
 */
#ifndef MK_CLUSTER_CHANNEL_ORDER_H
#define MK_CLUSTER_CHANNEL_ORDER_H

#include "session/parcel.h"

#define MK_ORDER_HOPS 4                /* a parcel is forwarded at most this often */

/* False if no worker has a parcel in flight to the entity. True may be a false positive. Any thread. */
bool mk_order_is_in_flight(uint64_t entity);
/* True if this worker holds a stanza from that sender, or any parcel if sender is NULL. */
bool mk_order_holds(const struct mk_jid *sender);
/* Call before the workers start. */
void mk_order_init(uint64_t (*fingerprint)(const struct mk_jid *bare));

/* ---- for channel.c -------------------------------------------------------------- */

/* See mk_channel_wait. */
struct mk_away *mk_order_wait(uint64_t entity, unsigned hops, int peer);

/* The frames of one receiver that this worker has forwarded, and that are still in flight. */
struct mk_forwarded {
	struct mk_list frames[MK_ORDER_HOPS];
	struct mk_task *changed;       /* runs after a loop iteration in which one has arrived */
};
void mk_forwarded_init(struct mk_forwarded *p, struct mk_task *changed);
void mk_forwarded_end(struct mk_forwarded *p);
/* The lowest sequence number among the frames that arrived with this hop count; 0 if there is none. */
uint64_t mk_forwarded_first(struct mk_forwarded *p, unsigned hops);
/* Names the frame that is being handled; NULL when the handler has returned. */
void mk_order_set_current(struct mk_forwarded *p, uint64_t seq);

/* The parcels of one sender that are in flight, by hop count. */
struct mk_flights { struct mk_list of[MK_ORDER_HOPS]; };
struct mk_flight;
void mk_flights_init(struct mk_flights *t);
/* Records that p was sent as frame seq. The result may be NULL, and lives until the peer has received seq. */
struct mk_flight *mk_flights_add(struct mk_flights *t, int peer, uint64_t seq, const struct mk_parcel *p);
/* p may have arrived, but is about to be rerouted. Later parcels wait for it until mk_flights_end. */
void mk_flights_keep(struct mk_flights *t, int peer, const struct mk_parcel *p);
/* Applies an ack, and releases held parcels. first holds the peer's results of mk_forwarded_first. */
void mk_flights_arrived(struct mk_flights *t, uint64_t received, const uint64_t first[MK_ORDER_HOPS]);
/*
 * When the peer is lost, mk_flights_lost moves all of t into lost. mk_flight_reroute then routes each
 * unacknowledged parcel by fn(context); flight may be NULL. mk_flights_end releases the parcels that were
 * held behind them.
 */
void mk_flights_lost(struct mk_flights *t, struct mk_flights *lost);
void mk_flight_reroute(struct mk_flight *flight, void (*fn)(void *context), void *context);
void mk_flights_end(struct mk_flights *t);
/* The worker stops: fn drops the held parcels, so that mk_flights_end sends nothing. The journal has them. */
void mk_order_close(void (*fn)(struct mk_parcel *p));

#endif
