/*
 * route/fanout.h - the core's side of meerkat/fanout.h
 */
#ifndef MK_ROUTE_FANOUT_H
#define MK_ROUTE_FANOUT_H

#include <meerkat/types.h>

/* Sends the room's waiting copies now, before it moves to another node. Its home worker. */
void mk_fan_outs_finish(const struct mk_jid *room);
/* For a stop or an upgrade: while it is on, no copy waits for room. Main thread. */
void mk_fan_outs_hurry(bool is_on);
void mk_fan_outs_worker_fini(void);

#endif
