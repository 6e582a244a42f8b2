/*
 * adapter/drain.h - draining a node (drain.c), also because of its disk (bad_disk.c)
 */
#ifndef MK_CLUSTER_ADAPTER_DRAIN_H
#define MK_CLUSTER_ADAPTER_DRAIN_H

#include "cluster/adapter/adapter.h"
#include "loop/waiting.h"

/* Begins a drain for MK_WAITING_DRAINED or MK_WAITING_DISK. False: the server is stopping. This and the next
 * are for jobs of the commands' pool. */
bool mk_adapter_drain(enum mk_waiting cause);
/* The node takes clients again, unless the operator has drained it too. */
void mk_adapter_end_disk_drain(void);

/* move.c: ends the sessions of an account that no node can take, which stores their messages. */
void mk_adapter_close_account(struct mk_entity *e);

/* Main thread, before there are plugins. */
void mk_bad_disk_init(void);
/* For mk_workers_call. */
void mk_bad_disk_start(struct mk_worker *w, void *arg);
void mk_bad_disk_stop(struct mk_worker *w, void *arg);

#endif
