/*
 * upload/space.c - the limits for all files together: the disk's reserve, and `total_quota`
 *
 * Nothing stores the total, because older nodes would not update it. Each node sums the rows from time to
 * time, and adds its own uploads in between. Jobs only.
 */
#include "upload.h"

#include <libgen.h>
#include <sys/param.h>
#include <sys/statvfs.h>

/* Unless `keep_free` is set. A small disk must still take files. */
#define RESERVE_BYTES (UINT64_C(256) << 20)
#define RESERVE_SHARE 20
#define RESERVE_INODES 200
#define LOG_USEC INT64_C(60000000)

static struct upload_space *space_of(struct mk_inst *i)
{
	return &((struct upload_own *)mk_inst_data(i))->space;
}

static int refuse(struct mk_inst *i, const char *setting)
{
	struct upload_space *space = space_of(i);
	mk_usec now = mk_now_usec(), last = space->logged_at;

	if ((last == 0 || now - last >= LOG_USEC) &&
		atomic_compare_exchange_strong(&space->logged_at, &last, now))
		mk_log(i, MK_WARN, "an upload is refused for lack of space", "limit=%s", setting);
	return UPLOAD_NO_ROOM;
}

/* ---- the disk ---- */

/* The first upload creates the folder. Some network file systems report no size. */
static bool measure_disk(struct mk_inst *i, struct mk_arena *a, struct statvfs *out)
{
	const char *root = upload_root(i, a);

	return (statvfs(root, out) == 0 || statvfs(dirname(mk_arena_strdup(a, root)), out) == 0) &&
		out->f_blocks != 0;
}

/* As df counts it. */
bool upload_disk_is_crowded(struct mk_inst *i, struct mk_arena *a, int64_t size)
{
	struct statvfs fs;

	if (!measure_disk(i, a, &fs))
		return false;
	const uint64_t used = (uint64_t)(fs.f_blocks - fs.f_bfree) * fs.f_frsize;

	return used + (uint64_t)size > (used + (uint64_t)fs.f_bavail * fs.f_frsize) / 5 * 4;
}

bool upload_disk_has_room(struct mk_inst *i, struct mk_arena *a, int64_t size)
{
	const struct upload_conf *c = mk_inst_conf(i);
	struct statvfs fs;

	if (!measure_disk(i, a, &fs))
		return true;
	const uint64_t inodes = MIN(fs.f_files / RESERVE_SHARE, RESERVE_INODES);
	uint64_t reserve = MIN((uint64_t)fs.f_blocks * fs.f_frsize / RESERVE_SHARE, RESERVE_BYTES);

	if (c->keep_free != 0)
		reserve = (uint64_t)c->keep_free;
	/* A file system that creates inodes as it needs them, such as CephFS, may report none as free. */
	return (uint64_t)fs.f_bavail * fs.f_frsize >= reserve + (uint64_t)size &&
		(fs.f_favail == 0 || fs.f_favail >= inodes);
}

int upload_check_disk(struct mk_inst *i, struct mk_store *st, int64_t size)
{
	return upload_disk_has_room(i, mk_store_arena(st), size) ? 0 : refuse(i, "keep_free");
}

/* ---- the total ---- */

void upload_count_total(struct mk_inst *i, struct mk_store *st)
{
	struct upload_space *space = space_of(i);
	struct mk_cursor c = { .table = &upload_table, .first_page = 1000 };
	int64_t sum = 0;

	if (((const struct upload_conf *)mk_inst_conf(i))->total_quota == 0) {
		space->is_counted = false;
		return;
	}
	if (atomic_exchange(&space->is_counting, true))
		return;
	const int64_t before = space->total;
	MK_EACH_ROW(row, st, &c) {
		struct upload_file f;

		upload_read_row(mk_store_arena(st), row->v, &f);
		sum += upload_has_domain(i, f.domain) ? f.size : 0;
	}
	if (c.status == MK_STORE_OK) {
		space->total += sum - before;
		space->is_counted = true;
	}
	space->is_counting = false;
}

bool upload_total_has_room(struct mk_inst *i, int64_t size)
{
	const int64_t limit = ((const struct upload_conf *)mk_inst_conf(i))->total_quota;
	const struct upload_space *space = space_of(i);

	return limit == 0 || !space->is_counted || space->total <= limit - size;
}

int upload_check_total(struct mk_inst *i, struct mk_store *st, int64_t size)
{
	if (!space_of(i)->is_counted)
		upload_count_total(i, st);
	return upload_total_has_room(i, size) ? 0 : refuse(i, "total_quota");
}

int upload_take_space(struct mk_inst *i, struct mk_store *st, int64_t size)
{
	int r = upload_check_total(i, st, size);

	if (r < 0)
		return r;
	upload_add_to_total(i, size);
	if (upload_total_has_room(i, 0))
		return 0;
	upload_add_to_total(i, -size); /* another upload was faster */
	return refuse(i, "total_quota");
}

void upload_add_to_total(struct mk_inst *i, int64_t size)
{
	space_of(i)->total += size;
}

int upload_check_space(struct mk_inst *i, struct mk_store *st, int64_t size)
{
	char node[MK_CLUSTER_NAME];
	int r = upload_check_total(i, st, size);

	/* In a cluster, the file may go to a node with another disk. */
	mk_cluster_name(MK_CLUSTER_HERE, node);
	if (r < 0 || *node != '\0' || ((const struct upload_conf *)mk_inst_conf(i))->direct)
		return r;
	return upload_check_disk(i, st, size);
}
