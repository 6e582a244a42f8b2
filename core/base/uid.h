/*
 * base/uid.h - the parts of mk_uid (meerkat/types.h)
 */
#ifndef MK_BASE_UID_H
#define MK_BASE_UID_H

#include <meerkat/types.h>

/* This node's number in the cluster, below 1024. Before the first mk_uid. */
void mk_uid_set_node(unsigned node);
/* The latest time (ms since 1970) that a clock gives to ids, here or on a node that has told. */
int64_t mk_uid_clock(void);
/*
 * A message with this id came from another node, whose mk_uid_clock was clock_ms (0: unknown). New ids
 * will be above it, unless answers have taken ids 20 ms beyond the clocks: then those in its millisecond
 * may be below. Any thread.
 */
void mk_uid_heard(int64_t uid, int64_t clock_ms);
/*
 * Ids go on from the last one that the file at path remembers, and from after_wall_ms (ms
 * since 1970, or 0), whatever the clock says now. From then on the file keeps the last id,
 * also when the process is killed. -MK_EIO: there can't be a file, and ids go on in memory.
 * Main thread, before others need ids.
 */
int  mk_uid_open(const char *path, int64_t after_wall_ms);
/* When the last id was made that mk_uid_open has found, or 0. */
int64_t mk_uid_last_run_ms(void);
/* Learns the real times of a backup's ids from its copy of the file, unless they are known here. */
void mk_uid_restore(const void *file, size_t bytes);
/* Whether mk_uid_open found that the machine has restarted without an orderly stop of the server.
 * Then changes to mapped files that were not synced may be lost. */
bool mk_uid_machine_crashed(void);
/* Those files have been put right. Until this call, each further start reports the crash, too. */
void mk_uid_recovered(void);
/* For an orderly stop: what the file says is on the disk. Ids may still be made. */
void mk_uid_close(void);

#endif
