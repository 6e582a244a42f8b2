/*
 * store/scratch.h - the memory of a job: a stack of arenas, whose top is mk_store_arena
 */
#ifndef MK_STORE_SCRATCH_H
#define MK_STORE_SCRATCH_H

#include <meerkat/store.h>

#include "base/arena.h"
#include "base/arena_cache.h"

struct mk_scratch {
	struct mk_arena arena;
	struct mk_arena_meter meter;
	struct mk_scratch *outer;
	size_t outer_bytes;            /* of all below it, when it began        */
};

/* Between these two, reads and mk_store_job_end use s, so the caller's rows stay. */
void mk_scratch_begin(struct mk_store *st, struct mk_scratch *s);
void mk_scratch_end(struct mk_store *st, struct mk_scratch *s);
/* Before a read of several rows: charges what the job holds. False: it holds too much to read more. */
bool mk_scratch_admits(struct mk_store *st, const struct mk_table *t);

/* Whether MEERKAT_CHECK_JOBS is set, as in tests. mk_scratch_free then overwrites what it frees. */
bool mk_scratch_is_checked(void);
void mk_scratch_free(struct mk_arena *a);

#endif
