/*
 * store/segment.h - the journal's files while they are in use (format: segment_file.h)
 *
 * Records are collected in memory and appended by one write. They are not written through a mapping: a
 * small store there dirties a whole folio, which can be 2 MB, and each sync writes all of it.
 *
 * All workers append to one segment. A thread that needs its records in the file writes all that no finished
 * write has covered, without a lock. It may repeat the bytes of a write that is still under way. So it does
 * not wait for a thread that has lost its CPU, and the file never has a gap.
 *
 * Only the marks are mapped, in single pages. Any thread can change one without a system call, and the change
 * survives the process at once. A stanza points to its record's mark. All marks are mapped into slots of one
 * reserved range, so a shift finds the segment.
 *
 * A segment is torn if a write has failed, or if a mark has found no place on the disk, even though the
 * file's blocks exist (btrfs; base/guard.c puts memory in the place of that page). Its records must be moved.
 *
 * States: FREE (no file), MAKING (no header yet), SPARE (ready to be written),
 * USED. The sync thread makes, reuses and removes; a worker that finds no spare
 * makes one. A slot is free again once no stanza is tied to one of
 * its records.
 */
#ifndef MK_STORE_SEGMENT_H
#define MK_STORE_SEGMENT_H

#include <pthread.h>
#include <sys/types.h>
#include "store/segment_file.h"

struct mk_diag;

#define MK_SEGMENT_WRITERS 4           /* at a time, which bounds the bytes that are repeated */

enum mk_segment_state { MK_SEGMENT_FREE, MK_SEGMENT_MAKING, MK_SEGMENT_SPARE,
	MK_SEGMENT_USED };

/* Where the records went that were live when a segment was given up. */
struct mk_forward {
	mk_mark *from, *to;
	bool is_handed_over;           /* `to` is live; under the segment's lock */
};
struct mk_forwards { uint32_t n; struct mk_forward of[]; };

struct mk_segment {
	/* fixed while it is not FREE */
	int fd;                        /* -1 once its file is given up          */
	char *base;                    /* its slot: the header and the marks    */
	uint32_t bytes;
	/* fixed while USED */
	char name[48];                 /* in the directory                      */
	uint32_t seed;
	uint64_t seq;                  /* the number in its name, unless it is loaded */
	bool is_loaded;                /* an earlier process wrote it: never reused */
	uint64_t begun_at;             /* the journal's good_rounds when it became current */
	bool has_old_bytes;            /* behind its records; otherwise there are zeros */
	/* Under lock. used and records do not change once is_current has ended. */
	pthread_mutex_t lock;
	pthread_cond_t write_ended;
	uint32_t used, records;        /* used: the offset of the next record   */
	struct mk_buf unwritten;       /* the records from written to used      */
	_Atomic uint32_t written;      /* may be read without the lock          */
	unsigned writers;              /* threads that write without the lock   */
	uint32_t zeroed;               /* zeros have been written up to here    */
	uint32_t zeroing;              /* the block that is getting them, or 0  */
	int write_error;               /* errno of a failed write; unwritten then stays as it is */
	/* any thread */
	_Atomic uint8_t state;
	_Atomic uint32_t live;         /* stanzas tied to it, one more while it is written */
	_Atomic bool is_current;       /* being written; cleared under lock     */
	_Atomic bool has_new_records;  /* since it was last synced              */
	_Atomic bool is_dirty;         /* its header or marks must be synced    */
	_Atomic bool is_suspect;       /* could not be synced; never tried again */
	_Atomic bool is_moved;         /* copies of what is live stand elsewhere */
	_Atomic bool is_pinned;        /* can't be moved                        */
	_Atomic(struct mk_forwards *) forwards;
	_Atomic bool is_torn;          /* pages of it can't reach the disk      */
	_Atomic uint8_t *replaced;     /* which (base/guard.h)                  */
	/* sync thread's */
	uint32_t synced;               /* used, at the last sync                */
	char *whole;                   /* the file, mapped only for msync; or NULL */
	mk_usec marks_paid_at;         /* each sync of the marks moves it ahead */
	uint64_t moved_at;             /* the journal's good_rounds at its move */
	bool is_dropped;               /* the file is gone, the slot is not     */
};

struct mk_segments {
	char *dir;
	int dir_fd;
	char *area;                    /* slots << shift bytes                  */
	unsigned shift, slots;
	struct mk_segment *of;         /* slots of them                         */
	uint32_t segment_bytes;
	int64_t max_bytes;
	bool has_many_workers;         /* more than MK_SEGMENT_WRITERS          */
	pthread_mutex_t lock;          /* taking a slot                         */
	_Atomic int64_t bytes;         /* of all files                          */
	_Atomic unsigned taken, top;   /* slots; those from top on never were   */
	_Atomic uint64_t seq;          /* of the newest                         */
	_Atomic bool dir_is_dirty;
	_Atomic bool met_full_disk;    /* a file could not be made for that reason */
	int64_t reserve_bytes;         /* 0: there is no reserve                */
	int reserve_fd;
};

/* fdatasync and pwrite; tests put faults here. */
extern int (*mk_journal_fdatasync)(int fd);
extern ssize_t (*mk_journal_pwrite)(int fd, const void *p, size_t n, off_t offset);

/* Makes the directory if it is missing and locks it; -MK_ECONFLICT: another
 * process has it, -MK_EIO. Messages go to d (may be NULL). */
int  mk_segments_open(struct mk_segments *s, const char *dir, uint32_t segment_bytes,
	int64_t max_bytes, unsigned workers, struct mk_diag *d);
/* Another process may open the directory. */
void mk_segments_lend(struct mk_segments *s);
/* Locks it again and removes the files that were made meanwhile. -MK_ECONFLICT, -MK_EIO. */
int  mk_segments_take_back(struct mk_segments *s);
/* Unmaps all. Files stay as they are. */
void mk_segments_close(struct mk_segments *s);

/* The segment that a mark is in. */
static inline struct mk_segment *mk_segment_of(const struct mk_segments *s, const mk_mark *m)
{
	return &s->of[(size_t)((const char *)m - s->area) >> s->shift];
}
/* The mark of the record at an offset, and the reverse. */
static inline mk_mark *mk_segment_mark(const struct mk_segment *g, uint32_t offset)
{
	return (mk_mark *)(g->base + mk_mark_offset(offset));
}
static inline uint32_t mk_segment_offset(const struct mk_segment *g, const mk_mark *m)
{
	return (uint32_t)((const char *)m - g->base - MK_SEGMENT_HEAD) * MK_RECORD_ALIGN;
}
/* Bytes of records that fit into a new segment. */
static inline uint32_t mk_segments_capacity(const struct mk_segments *s)
{
	return mk_records_end(s->segment_bytes) - mk_records_begin(s->segment_bytes);
}
/* Whether the marks of a file of this size fit into a slot. */
static inline bool mk_segments_can_map(const struct mk_segments *s, uint32_t bytes)
{
	return mk_records_begin(bytes) <= (size_t)1 << s->shift;
}
/* Whether there may be one more. */
static inline bool mk_segments_has_room(struct mk_segments *s)
{
	return atomic_load(&s->bytes) + s->segment_bytes <= s->max_bytes &&
	       atomic_load(&s->taken) < s->slots;
}
/* Every slot that may be in use. */
#define MK_SEGMENTS_EACH(g, s) \
	for (struct mk_segment *g = (s)->of, *g##_end = g + atomic_load(&(s)->top); \
	     g < g##_end; g++)
/* A new file in state MAKING; NULL and *err_out = -MK_ELIMIT (more than limit
 * bytes in all, or no slot) or -MK_EIO (disk full ...; logged). Any thread. With a reserve, bytes must
 * be segment_bytes, and on a full disk the file is smaller. */
struct mk_segment *mk_segment_new(struct mk_segments *s, uint32_t bytes, int64_t limit, int *err_out);
/* A SPARE segment without a file and without room, for a start on a full disk. */
struct mk_segment *mk_segment_placeholder(struct mk_segments *s);
/* A slot in state USED for an existing file; takes fd. NULL: its marks can't be mapped (errno). */
struct mk_segment *mk_segment_adopt(struct mk_segments *s, const char *name, int fd, uint32_t bytes);
/* Whether name is that of a segment, and its number. */
bool mk_segment_name_parse(const char *name, uint64_t *seq_out);
/* Empty, under a new name and seed; state SPARE. -MK_EIO if it
 * can't be renamed, or written to. */
int  mk_segment_arm(struct mk_segments *s, struct mk_segment *g);
/* Removes the file. The slot stays taken, and its memory may still be written. */
void mk_segment_drop(struct mk_segments *s, struct mk_segment *g);
/* Drops it, unless that is done, and frees the slot. Nobody is tied to it. */
void mk_segment_free(struct mk_segments *s, struct mk_segment *g);

/* Adds a record to the end of g, and counts it in g->live. It is in memory until mk_segment_flush. NULL: g is
 * torn, or has no room. For a segment that only the caller knows. */
mk_mark *mk_segment_put(struct mk_segment *g, const struct mk_record_data *d, uint8_t mark);
/* The same for any thread, even if g has been freed meanwhile. Also NULL if g is not current. */
mk_mark *mk_segment_put_current(struct mk_segment *g, const struct mk_record_data *d, uint8_t mark);
/* Bytes of records that still fit. */
uint32_t mk_segment_room(struct mk_segment *g);
/* g gets no further record. */
void mk_segment_end_current(struct mk_segment *g);
/* Whether the record with this mark is in the file. */
static inline bool mk_segment_is_written(const struct mk_segment *g, const mk_mark *m)
{
	return mk_segment_offset(g, m) < atomic_load_explicit(&g->written, memory_order_acquire);
}
/* Writes the records up to the one with this mark, or all for NULL. false: g is torn. Any thread, even if g
 * has been freed meanwhile. */
bool mk_segment_flush(struct mk_segment *g, const mk_mark *last);
/* Flushes and syncs. 0, or an errno: then g must never be synced again. One thread at a time. */
int  mk_segment_sync(struct mk_segment *g);
/* The same, but the header and the marks may stay unsynced. */
int  mk_segment_sync_records(struct mk_segment *g);
/* A reader for the records that g has now, written or not. Any thread that keeps g from being dropped. */
struct mk_segment_reader mk_segment_reader(struct mk_segment *g, uint32_t ahead);

/* ---- segment_space.c ------------------------------------------------------- */

/* Keeps disk space for a few small segments, in the file DIR.reserve. */
void mk_segments_open_reserve(struct mk_segments *s);
void mk_segments_refill_reserve(struct mk_segments *s);
/* Allocates the blocks of a new file, and may lower g->bytes for that. 0 or an errno. */
int  mk_segment_allocate(struct mk_segments *s, struct mk_segment *g);

#endif
