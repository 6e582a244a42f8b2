/*
 * adapter/counts.h - makes rate limits hold for the whole cluster
 */
#ifndef MK_CLUSTER_ADAPTER_COUNTS_H
#define MK_CLUSTER_ADAPTER_COUNTS_H

#include "loop/worker.h"

/* Main thread, while workers run. */
void mk_counts_start(void);
/* For mk_workers_call. */
void mk_counts_stop(struct mk_worker *w, void *arg);
/* mk_cluster_ops.share_count */
void mk_adapter_share_count(const char *name, const char *key, int64_t window_ms);

#endif
