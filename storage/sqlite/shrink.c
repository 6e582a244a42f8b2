/*
 * sqlite/shrink.c - free pages go back to the file system
 *
 * SQLite reuses the pages of deleted rows, but never makes the file smaller by itself. A file with
 * auto_vacuum = INCREMENTAL can be shortened a few pages at a time. That mode makes each insertion dearer,
 * so a file gets it only when it first has much to give back. It has to be rewritten once for that, and no
 * other write runs meanwhile. Runs on the thread of sweep.c.
 */
#include "damage.h"
#include "space.h"

#define STEP       "PRAGMA incremental_vacuum(512)"
#define SMALL_STEP "PRAGMA incremental_vacuum(16)"     /* on a full disk */
#define FREE_BYTES (1 << 20)           /* less than this is not worth it        */
#define FREE_SHARE 8                   /* nor less than this part of the file   */
#define BUSY_BYTES (64 << 20)          /* for less, no writer is made to wait   */
#define INCREMENTAL 2

/* The file gets shorter when the log is copied back. A reader may prevent that; nobody waits for it. */
static enum mk_store_status truncate_files(struct mk_backend_conn *c)
{
	int rc;

	sqlite3_busy_timeout(c->h, 0);
	rc = sqlite3_wal_checkpoint_v2(c->h, NULL, space_checkpoint_mode(c->db), NULL, NULL);
	sqlite3_busy_timeout(c->h, (int)c->db->busy_timeout);
	if ((rc & 0xff) == SQLITE_BUSY)
		return MK_STORE_CONFLICT;
	c->db->sweeper.is_shrinking = false;
	return rc == SQLITE_OK ? MK_STORE_NOTFOUND : status_of(c, rc);
}

static enum mk_store_status rewrite(struct mk_backend_conn *c, int64_t used, int64_t unused)
{
	struct mk_backend_db *db = c->db;
	int rc;

	if (db->sweeper.keeps_file)
		return MK_STORE_NOTFOUND;
	if (used > db->max_rewrite) {
		db->sweeper.keeps_file = true;
		mk_log(db->inst, MK_NOTICE,
			"the file can give space back only after a rewrite; raise max_rewrite",
			"file=%s used=%lld unused=%lld", db->path, (long long)used, (long long)unused);
		return MK_STORE_NOTFOUND;
	}
	if (!space_has_room(db, used))
		return MK_STORE_NOTFOUND;
	space_recycle(c);
	rc = conn_exec(c, "PRAGMA auto_vacuum = INCREMENTAL; VACUUM");
	/* On a full disk each attempt would fill it again. */
	db->sweeper.keeps_file = rc != SQLITE_OK && (rc & 0xff) != SQLITE_BUSY;
	db->sweeper.is_shrinking = rc == SQLITE_OK;
	if (rc == SQLITE_OK)
		mk_log(db->inst, MK_NOTICE, "the file was rewritten to give space back",
			"file=%s unused=%lld", db->path, (long long)unused);
	return status_of(c, rc);
}

static enum mk_store_status shorten(struct mk_backend_conn *c)
{
	int rc = conn_exec(c, STEP);

	if (rc == SQLITE_FULL) {
		space_recycle(c);
		rc = conn_exec(c, SMALL_STEP);
	}
	return status_of(c, rc);
}

static enum mk_store_status shrink(struct mk_backend_conn *c)
{
	struct sweeper *w = &c->db->sweeper;
	int64_t unused = conn_ask(c, "PRAGMA freelist_count"), all = conn_ask(c, "PRAGMA page_count"),
		size = conn_ask(c, "PRAGMA page_size");
	bool is_incremental = conn_ask(c, "PRAGMA auto_vacuum") == INCREMENTAL;
	bool is_busy = w->changes != sqlite3_total_changes(c->h);

	w->changes = sqlite3_total_changes(c->h);
	if (!w->is_shrinking && (unused * size < FREE_BYTES || unused < all / FREE_SHARE))
		return MK_STORE_NOTFOUND;
	/* A queue that has drained leaves such pages, and soon needs them again. */
	if (!w->is_shrinking && is_busy && unused * size < BUSY_BYTES && space_has_room(c->db, BUSY_BYTES))
		return MK_STORE_CONFLICT;
	if (!is_incremental)
		return rewrite(c, (all - unused) * size, unused * size);
	w->is_shrinking = true;
	return unused > 0 ? shorten(c) : truncate_files(c);
}

enum mk_store_status shrink_step(struct mk_backend_conn *c, struct request *)
{
	struct mk_backend_db *db = c->db;
	enum mk_store_status s = shrink(c);

	space_refill(db);
	if (db->aside_retry_at != 0 && mk_now_usec() >= db->aside_retry_at)
		set_aside_restore(c);
	return s != MK_STORE_OK && db->aside_retry_at != 0 ? MK_STORE_CONFLICT : s;
}
