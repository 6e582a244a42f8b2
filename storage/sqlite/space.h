/*
 * sqlite/space.h - disk space that is allocated in advance, so that a full disk stops only growth
 *
 * The WAL keeps its first megabytes, which all transactions use in turn. The file NAME-reserve holds more,
 * for the start and for writes that free space. These blocks lie beyond the ends of the files, so copies
 * don't grow. On a file system that can't allocate in advance, there is no reserve.
 *
 * Only the thread that has the writer calls the functions that change something.
 */
#ifndef SQLITE_SPACE_H
#define SQLITE_SPACE_H

#include "sqlite.h"

/* Before the first connection. Releases the reserve if the disk is full. */
void space_open(struct mk_backend_db *db);
/* After the last connection, which has removed the WAL. Its space goes to the reserve. */
void space_close(struct mk_backend_db *db);
/* Allocates what the WAL and the reserve lack, as far as the disk has room. */
void space_refill(struct mk_backend_db *db);
/* Until the next space_refill. */
void space_release(struct mk_backend_db *db, enum mk_reserve share);
/* Allocates the database up to this size. False: the disk is full. */
bool space_grow(struct mk_backend_db *db, int64_t size);
/* The same for a part of it, which may be a hole. */
bool space_take(struct mk_backend_db *db, int64_t at, int64_t bytes);
bool space_has_hole(struct mk_backend_db *db, int64_t before);
/* The bytes that the database takes on the disk. */
int64_t space_allocated(struct mk_backend_db *db);
/* Whether the WAL could take a transaction of this size. */
bool space_has_room(struct mk_backend_db *db, int64_t bytes);
/* CONFLICT: a reader is in the way, and is not waited for. */
enum mk_store_status space_empty_wal(struct mk_backend_conn *writer);
/* Outside a transaction: empties the WAL, unless a long read is in the way, and then refills. */
void space_recycle(struct mk_backend_conn *writer);

#endif
