/*
 * lib/mirror/mirror.h - keeps a complete copy of small tables in the memory of each node
 *
 * For data that a worker needs without a job, so that a cache (meerkat/cache.h) will not do. A plugin has
 * one copy for all of its instances. The copy is read when an instance starts, after a reload or an upgrade,
 * and when the node may have missed changes. A read that fails is repeated.
 */
#ifndef LIB_MIRROR_H
#define LIB_MIRROR_H

#include <meerkat/plugin.h>

/* The plugin defines this. It copies the part that key names ("": everything) from storage to memory, and
 * returns 0 or -MK_EAGAIN. Runs in jobs, never twice at once. */
int mirror_read(struct mk_inst *i, struct mk_store *st, const char *key);

/* From start(). */
int mirror_start(struct mk_inst *i);
/* In a job: reads a part now, on this node only. */
int mirror_refresh(struct mk_inst *i, struct mk_store *st, const char *key);
/* In a job, after a write. If it returns 0, this node has read the part. The others follow soon. */
int mirror_changed(struct mk_inst *i, struct mk_store *st, const char *key);

#endif
