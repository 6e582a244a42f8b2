/*
 * route/fanout.h - the core's side of meerkat/fanout.h
 */
#ifndef MK_ROUTE_FANOUT_H
#define MK_ROUTE_FANOUT_H

#include <meerkat/types.h>

/* Sends the room's waiting copies now, before it moves to another node. Its home worker. */
void mk_fan_outs_finish(const struct mk_jid *room);
/* Waits until no copy is left to send, but at most so long. Main thread. */
void mk_fan_outs_await(int64_t limit_ms);
/* Which copies no longer wait for room. A single server that stops leaves the others to its journal. */
enum mk_hurry { MK_HURRY_NONE, MK_HURRY_UNKEPT, MK_HURRY_ALL };
/* Main thread. */
void mk_fan_outs_hurry(enum mk_hurry how);
void mk_fan_outs_worker_fini(void);

/* route.c: mk_send_to, with the weight of its parcel. */
void mk_route_weighed(struct mk_stanza *s, const struct mk_jid *to, uint32_t weight);

#endif
