/*
 * sqlite/holes.c - punching holes where the file has free pages, which needs no room and no rewrite
 *
 * SQLite writes a leaf of its freelist without reading it (https://sqlite.org/fileformat2.html#the_freelist).
 * The exception is VACUUM, which reads each page that it overwrites, and would find no checksum in a hole. So
 * the start of the file keeps its blocks. vfs.c allocates a page again before the WAL takes it.
 */
#include <fcntl.h>
#include <stdlib.h>

#include "space.h"
#include "vfs.h"

#define STEP_USEC 50000

static int compare_numbers(const void *a, const void *b)
{
	return memcmp(a, b, 4);
}

/* One call for each run of adjacent pages. */
static bool punch_leaves(struct mk_backend_db *db, uint8_t *leaves, size_t n, int64_t size, int64_t from)
{
	qsort(leaves, n, 4, compare_numbers);
	for (size_t k = 0, end; k < n; k = end) {
		int64_t first = get32(leaves + 4 * k), at = (first - 1) * size;

		end = k + 1;
		if (first < 2 || at < from)
			continue;
		while (end < n && get32(leaves + 4 * end) == first + (int64_t)(end - k))
			end++;
		if (fallocate(db->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, at,
			    (int64_t)(end - k) * size) < 0)
			return false;
		db->has_holes = true;
	}
	return true;
}

/* Writes between two steps may change the list, so each step walks it from the start. */
static enum mk_store_status punch_list(struct mk_backend_conn *c, int64_t from)
{
	struct sweeper *w = &c->db->sweeper;
	int64_t size = conn_ask(c, "PRAGMA page_size"), unused = conn_ask(c, "PRAGMA freelist_count");
	mk_usec until = 0;

	if (size <= 0)
		return MK_STORE_RETRY;
	uint8_t *page = mk_alloc((size_t)size);
	uint32_t next = vfs_read(c, 1, page, (int)size) ? get32(page + DB_FREELIST) : 0;

	for (uint32_t trunk = 0; next != 0 && (until == 0 || mk_now_usec() < until); trunk++) {
		bool is_new = trunk >= w->trunks_punched;

		if (is_new && until == 0)
			until = mk_now_usec() + STEP_USEC;
		/* The count ends a list that damage has made a circle. */
		bool goes_on = vfs_read(c, next, page, (int)size) && get32(page + 4) <= size / 4 - 2 &&
			(unused -= get32(page + 4) + 1) >= 0 &&
			(!is_new || punch_leaves(c->db, page + 8, get32(page + 4), size, from));
		next = goes_on ? get32(page) : 0;
		w->trunks_punched += is_new;
	}
	if (next == 0)
		w->trunks_punched = 0;
	mk_free(page);
	return MK_STORE_OK;
}

/* Once the WAL is empty, no reader and no recovery needs what a free page had before. */
enum mk_store_status holes_step(struct mk_backend_conn *c, int64_t from)
{
	int64_t version = conn_ask(c, "PRAGMA data_version");
	enum mk_store_status s = space_empty_wal(c);

	if (s != MK_STORE_OK || (s = status_of(c, conn_exec(c, "BEGIN IMMEDIATE"))) != MK_STORE_OK)
		return s;
	s = version >= 0 && conn_ask(c, "PRAGMA data_version") == version ? punch_list(c, from)
									  : MK_STORE_CONFLICT;
	conn_exec(c, "ROLLBACK");
	return s;
}
