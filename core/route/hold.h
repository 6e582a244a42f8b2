/*
 * route/hold.h - stanzas wait for an address that changes its region (meerkat/move.h, meerkat/placement.h)
 */
#ifndef MK_ROUTE_HOLD_H
#define MK_ROUTE_HOLD_H

#include <meerkat/move.h>

#include "session/parcel.h"

/* Each held address sets the bit that its hash selects. */
extern _Atomic uint64_t mk_held_bits;
/* False for most addresses that are not held. Any thread. */
static inline bool mk_may_be_held(const struct mk_jid *to)
{
	uint64_t bits = atomic_load_explicit(&mk_held_bits, memory_order_acquire);

	return MK_UNLIKELY(bits != 0) && (bits >> to->bare_hash % 64 & 1);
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
