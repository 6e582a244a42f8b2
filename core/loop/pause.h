/*
 * loop/pause.h - the core's side of meerkat/lease.h
 *
 * The cluster stores the end of the lease, and each thread compares it with the clock itself. So a process
 * that has stalled is paused when it runs again, before any of its threads has noticed the stall.
 */
#ifndef MK_LOOP_PAUSE_H
#define MK_LOOP_PAUSE_H

#include <meerkat/lease.h>
#include <stdatomic.h>

#define MK_PAUSED "this node has no lease from the cluster, and is paused"
#define MK_NO_LEASE_NEEDED INT64_MAX

extern _Atomic mk_usec mk_lease_ends;
static inline bool mk_is_paused_at(mk_usec now) { return now >= atomic_load(&mk_lease_ends); }

/* Sets the end of the lease, and wakes all who have waited for it. One thread at a time; workers run. */
void mk_pause_at(mk_usec end);
/* Blocks during a pause, at most until that time. Returns false if the pause still lasts. Not for workers. */
bool mk_pause_wait(mk_usec until);
/* This thread must stay responsive, so mk_pause_wait returns at once on it. */
void mk_pause_never_block(void);
/* True on a thread while it makes a write that mk_write_deadline limits. */
extern _Thread_local bool mk_write_needs_lease;

#endif
