/*
 * route/hold.h - stanzas wait for an account that moves to another region (public half: meerkat/move.h)
 */
#ifndef MK_ROUTE_HOLD_H
#define MK_ROUTE_HOLD_H

#include <meerkat/move.h>

#include "session/parcel.h"

/* The hash of the held account's bare address, with the lowest bit set; 0: there is none. */
extern _Atomic uint64_t mk_held_hash;
/* False for nearly all addresses that are not held. Any thread. */
static inline bool mk_may_be_held(const struct mk_jid *to)
{
	uint64_t hash = atomic_load_explicit(&mk_held_hash, memory_order_acquire);

	return MK_UNLIKELY(hash != 0) && hash == (to->bare_hash | 1);
}
/* True: s waits or was refused, and this has taken it. Any thread. */
bool mk_hold_takes(const struct mk_parcel_kind *kind, struct mk_stanza *s, const struct mk_jid *to);
/* When the workers end. The journal has what must survive. */
void mk_hold_fini(void);
/* Returns when the entity has handled what this thread has sent to it on this node. Not for workers. */
void mk_entity_await(const struct mk_jid *entity);

/* route.c: addresses p, which has waited, and sends it. Takes p. Returns a reference to the entity that it
 * goes to, or NULL. */
struct mk_jid *mk_route_held(struct mk_parcel *p);

#endif
