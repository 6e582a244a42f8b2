/*
 * node/promise.h - carries the promise not to take over (cluster/lease), from a node that is back to members
 *
 * It has connections of its own, because links need the database, and the promise matters while that is away.
 */
#ifndef MK_CLUSTER_NODE_PROMISE_H
#define MK_CLUSTER_NODE_PROMISE_H

#include "conf/config.h"

/* Before storage is open: if the last process ended as a member, a thread offers promises. Main thread. */
void mk_promises_start_early(const struct mk_config *c);
/* The control thread is about to start. It offers and accepts promises from now on. Main thread. */
void mk_promises_start(void);
/* Ends either, and may be repeated. Main thread, while the control thread does not run. */
void mk_promises_stop(void);

#endif
