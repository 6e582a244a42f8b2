/*
 * sqlite/checkpoint.c - decides when the WAL is copied back to the database
 *
 * All writes wait for a checkpoint. A rare one saves disk writes, because it copies a page once for many
 * changes, but it takes long. So large batches may fill the whole WAL, while many small commits, for which
 * people are waiting, get frequent and short checkpoints. Runs on the writer, after each commit.
 */
#include "sqlite.h"

#define MANY_COMMITS 128
#define MIN_BYTES    (4 << 20)
/* With its frame headers, this fits into the kept size, so that the file need not grow again each time. */
#define MAX_BYTES    (WAL_KEPT_BYTES - (3 << 19))

static int on_commit(void *arg, sqlite3 *h, const char *name, int frames)
{
	struct mk_backend_conn *c = arg;
	int64_t bytes = frames * c->wal.page_size;

	if (bytes >= (++c->wal.commits >= MANY_COMMITS ? MIN_BYTES : MAX_BYTES)) {
		c->wal.commits = 0;
		/* The commit stands even if this fails, and the next checkpoint copies the same pages. */
		sqlite3_wal_checkpoint(h, name);
	}
	return SQLITE_OK;
}

void checkpoint_init(struct mk_backend_conn *writer)
{
	int64_t page_size = conn_ask(writer, "PRAGMA page_size");

	writer->wal.page_size = page_size > 0 ? page_size : 4096;
	sqlite3_wal_hook(writer->h, on_commit, writer);
}
