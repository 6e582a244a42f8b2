/*
 * sqlite/shrink.c - free pages go back to the file system
 *
 * SQLite reuses the pages of deleted rows, but never makes the file smaller by itself. A file with
 * auto_vacuum = INCREMENTAL can be shortened a few pages at a time. That mode makes each insertion dearer,
 * so a file gets it only when it first has much to give back. It has to be rewritten once for that, and no
 * other write runs meanwhile. If that would take too long, or the disk has no room for it, the file gets
 * holes instead (holes.c). Runs on the thread of sweep.c.
 */
#include "damage.h"
#include "space.h"

#define STEP       "PRAGMA incremental_vacuum(512)"
#define SMALL_STEP "PRAGMA incremental_vacuum(16)"     /* on a full disk */
#define FREE_BYTES (1 << 20)           /* less than this is not worth it        */
#define FREE_SHARE 8                   /* nor less than this part of the file   */
#define BUSY_BYTES (64 << 20)          /* for less, no writer is made to wait   */
#define INCREMENTAL 2

/* The file gets shorter when the log is copied back. */
static enum mk_store_status truncate_files(struct mk_backend_conn *c)
{
	enum mk_store_status s = space_empty_wal(c);

	c->db->sweeper.is_shrinking = s == MK_STORE_CONFLICT;
	return s == MK_STORE_OK ? MK_STORE_NOTFOUND : s;
}

/* The most that a rewrite of so much data overwrites. */
static int64_t overwritten(int64_t used) { return used + used / 8; }

static bool can_rewrite(struct mk_backend_db *db, int64_t used)
{
	return !db->sweeper.keeps_file && used <= db->max_rewrite && space_has_room(db, used) &&
		!space_has_hole(db, overwritten(used));
}

static enum mk_store_status rewrite(struct mk_backend_conn *c, int64_t unused)
{
	struct mk_backend_db *db = c->db;

	space_recycle(c);
	int rc = conn_exec(c, "PRAGMA auto_vacuum = INCREMENTAL; VACUUM");
	/* On a full disk each attempt would fill it again. */
	db->sweeper.keeps_file = rc != SQLITE_OK && (rc & 0xff) != SQLITE_BUSY;
	db->sweeper.is_shrinking = rc == SQLITE_OK;
	if (rc == SQLITE_OK)
		mk_log(db->inst, MK_NOTICE, "the file was rewritten to give space back",
			"file=%s unused=%lld", db->path, (long long)unused);
	enum mk_store_status s = status_of(c, rc);

	return db->sweeper.keeps_file ? MK_STORE_CONFLICT : s;
}

/* Pages that were freed since the last pass are worth another sooner if the disk is short of space. */
static enum mk_store_status punch(struct mk_backend_conn *c, int64_t all, int64_t unused, int64_t size)
{
	struct mk_backend_db *db = c->db;
	struct sweeper *w = &db->sweeper;
	int64_t freed = unused - w->unused_punched, used = (all - unused) * size;

	w->stuck_bytes = space_allocated(db) - used;
	if (db->reported_damage != 0 || (w->trunks_punched == 0 &&
	    (freed * size < FREE_BYTES || (freed < all / FREE_SHARE && space_has_room(db, BUSY_BYTES)))))
		return MK_STORE_NOTFOUND;
	enum mk_store_status s = holes_step(c, overwritten(used < db->max_rewrite ? used : db->max_rewrite));

	if (s == MK_STORE_OK && w->trunks_punched == 0)
		w->unused_punched = unused;
	return s;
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
	bool is_busy = w->changes != sqlite3_total_changes(c->h), is_little = unused < all / FREE_SHARE;

	w->changes = sqlite3_total_changes(c->h);
	w->stuck_bytes = 0;
	w->unused_punched = unused < w->unused_punched ? unused : w->unused_punched;
	c->db->has_holes = space_has_hole(c->db, INT64_MAX);
	if (!w->is_shrinking && (unused * size < FREE_BYTES || (is_little && !c->db->has_holes)))
		return MK_STORE_NOTFOUND;
	/* A queue that has drained leaves such pages, and soon needs them again. */
	if (!w->is_shrinking && is_busy && unused * size < BUSY_BYTES && space_has_room(c->db, BUSY_BYTES))
		return MK_STORE_CONFLICT;
	if (!is_incremental)
		return !is_little && can_rewrite(c->db, (all - unused) * size) ? rewrite(c, unused * size)
			: punch(c, all, unused, size);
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
