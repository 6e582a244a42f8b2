/*
 * base/arena_cache.h - which chunks a thread's cache takes
 */
#ifndef MK_BASE_ARENA_CACHE_H
#define MK_BASE_ARENA_CACHE_H

/* For job threads: workers will free this thread's chunks and not cache them. Results flow only one way, so
 * they would fill a worker's cache while the heap of each job thread grows. */
void mk_arena_mark_job_thread(void);

#endif
