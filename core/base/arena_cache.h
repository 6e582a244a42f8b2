/*
 * base/arena_cache.h - what only the arenas of jobs need
 */
#ifndef MK_BASE_ARENA_CACHE_H
#define MK_BASE_ARENA_CACHE_H

#include "base/arena.h"

/* For job threads: workers will free this thread's chunks and not cache them. Results flow only one way, so
 * they would fill a worker's cache while the heap of each job thread grows. */
void mk_arena_mark_job_thread(void);

/* mk_arena_bytes that visits only the chunks since the last call. Zero the meter when the arena is reset. */
struct mk_arena_meter { const struct mk_chunk *counted; size_t bytes; };
size_t mk_arena_measure(const struct mk_arena *a, struct mk_arena_meter *m);
/* Overwrites an arena of mk_arena_init with bytes that are neither a valid pointer nor UTF-8. */
void mk_arena_poison(struct mk_arena *a);

#endif
