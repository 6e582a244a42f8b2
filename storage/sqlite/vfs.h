/*
 * sqlite/vfs.h - the layer between SQLite and its files
 *
 * It adds checksums to the pages that go to the WAL, and verifies those that are read (checksum.h). A
 * checkpoint copies pages as they are, so any program may run one. It also joins the frames of a transaction
 * into few writes.
 */
#ifndef SQLITE_VFS_H
#define SQLITE_VFS_H

#include "checksum.h"
#include "sqlite.h"

/* https://sqlite.org/fileformat2.html#the_write_ahead_log */
enum { WAL_HEADER_BYTES = 32, FRAME_COMMIT = 4, FRAME_PAGE = 24 };

enum checksums {
	CHECKSUMS_NONE,                /* the pages have no room for them       */
	CHECKSUMS_OFF,                 /* another program has written           */
	CHECKSUMS_ON,
};

/* Opens c->h, as sqlite3_open_v2 does. */
int vfs_open(struct mk_backend_conn *c, int flags);
/* As of c's last transaction. */
enum checksums vfs_checksums(struct mk_backend_conn *c);
/* Rewrites every page in one transaction, so a crash leaves the old file or the new one. Returns SQLite's
 * code. Close c after a failure. */
int vfs_add_checksums(struct mk_backend_conn *c);
/* A page of the database file itself, whatever the WAL has. False also if it is damaged. */
bool vfs_read(struct mk_backend_conn *c, uint32_t number, uint8_t *page, int size);

#endif
