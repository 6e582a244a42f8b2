/*
 * adapter/isolation.h - bounds the time for which a node accepts credentials that may have been revoked
 */
#ifndef MK_CLUSTER_ADAPTER_ISOLATION_H
#define MK_CLUSTER_ADAPTER_ISOLATION_H

#include "loop/worker.h"

/* The setting cluster.max_isolation; 0 is no limit. Any thread. */
void mk_isolation_set_limit(int64_t ms);
/* For mk_workers_call. */
void mk_isolation_start(struct mk_worker *w, void *arg);
void mk_isolation_stop(struct mk_worker *w, void *arg);
/* A peer goes down. One that stops on purpose changes nothing any more. Control thread. */
void mk_isolation_peer_goes(int peer, bool is_on_purpose);

#endif
