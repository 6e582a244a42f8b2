/*
 * meerkat/full.h - working with a backend that is full (MK_BACKEND_FULL)
 *
 * Freeing space needs space: a deletion stores a tombstone, and queued rows should be written before it. So a
 * backend may keep a reserve beyond its limit, and the core tells it which writes may use that.
 */
#ifndef MK_FULL_H
#define MK_FULL_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

/* Whether a backend is full, so that appended rows can wait for any length of time. Any thread. */
MK_API bool mk_storage_is_full(void);

/*
 * In a job, around work that frees space; pairs may be nested. In between, the job's writes may use the
 * reserve. Its calls, including mk_append_wait, go ahead of queued rows that have no room, instead of
 * failing. The core does this for mk_expire, and for each command whose route has the method DELETE.
 */
MK_API void mk_reserve_begin(void);
MK_API void mk_reserve_end(void);

enum mk_reserve {
	MK_RESERVE_NONE,
	/* Queued rows that a deletion, a backup, an upgrade or a stop waits for, and the writes of other jobs
	 * while one frees space. They must leave room for MK_RESERVE_ALL. */
	MK_RESERVE_PART,
	MK_RESERVE_ALL,                /* between mk_reserve_begin and mk_reserve_end */
};
/* For a backend's write, add and append, on the thread that has called them. */
MK_API enum mk_reserve mk_reserve_allowed(void);

MK_END_DECLS
#endif
