/*
 * store/segment_load.c - see segment_load.h
 */
#include "store/segment_load.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include <meerkat/conf.h>
#include "base/log.h"
#include "base/ban.h"

/* The file that is being loaded. */
struct file {
	struct mk_segments *all;
	mk_segment_load_fn *fn;
	void *arg;
	const char *name;
	int fd;
	uint32_t bytes;
	struct mk_segment_scan scan;
	struct mk_segment *segment;    /* where its live records are            */
	size_t live_bytes;
	unsigned stray_marks;          /* live marks without a valid record     */
};

static void count_live(void *arg, uint32_t, uint8_t, const struct mk_record_data *d)
{
	struct file *f = arg;

	if (d != NULL)
		f->live_bytes += mk_record_bytes(d);
	else
		f->stray_marks++;
}

/* Afterwards exactly the live records have live marks, which the journal relies on when it moves them. */
static void keep_in_place(void *arg, uint32_t offset, uint8_t mark, const struct mk_record_data *d)
{
	struct file *f = arg;
	mk_mark *m = mk_segment_mark(f->segment, offset);

	if (d == NULL) {
		atomic_store(m, MK_MARK_NONE);
		return;
	}
	if (atomic_load(m) != mark)
		atomic_store(m, mark);
	atomic_fetch_add(&f->segment->live, 1);
	f->fn(f->arg, m, d);
}

static void copy_to_new_file(void *arg, uint32_t, uint8_t mark, const struct mk_record_data *d)
{
	struct file *f = arg;
	mk_mark *m = mk_segment_put(f->segment, d, mark);

	/* A torn segment fails its sync, and the start with it. */
	if (m == NULL)
		return;
	f->fn(f->arg, m, d);
}

static int scan_again(struct file *f, int fd, mk_segment_scan_fn *fn)
{
	struct mk_segment_scan scan = { .head = f->scan.head };

	return mk_segment_scan(fd, f->bytes, &scan, fn, f);
}

/* The segment takes the descriptor. */
static struct mk_segment *adopt(struct file *f, uint32_t bytes)
{
	int fd = f->fd;

	f->fd = -1;
	return mk_segment_adopt(f->all, f->name, fd, bytes);
}

static int load_in_place(struct file *f)
{
	struct mk_segment *g = adopt(f, (uint32_t)f->scan.head.bytes);

	if (g == NULL)
		return -MK_EIO;
	g->seed = f->scan.head.seed;
	g->used = f->scan.used;
	atomic_store(&g->written, g->used);
	g->records = f->scan.records;
	f->segment = g;
	return scan_again(f, g->fd, keep_in_place);
}

/* The old file is left unchanged: after a failed upgrade, the old process goes on with it. */
static int convert(struct file *f)
{
	int r = -MK_EIO;
	struct mk_segment *g = mk_segment_new(f->all, mk_segment_bytes_for(f->live_bytes), INT64_MAX, &r);

	if (g == NULL || mk_segment_arm(f->all, g) < 0)
		return -MK_EIO;
	g->is_loaded = true;
	atomic_store(&g->state, MK_SEGMENT_USED);
	f->segment = g;
	if (scan_again(f, f->fd, copy_to_new_file) < 0 || (errno = mk_segment_sync(g)) != 0 ||
	    fsync(f->all->dir_fd) < 0)
		return -MK_EIO;
	return adopt(f, f->bytes) != NULL ? 0 : -MK_EIO;
}

/* A file that can't be read as what it is stays for a person to look at. */
static void set_aside(const struct file *f)
{
	char bad[64];

	snprintf(bad, sizeof bad, "%.47s.bad", f->name);
	renameat(f->all->dir_fd, f->name, f->all->dir_fd, bad);
	mk_log(NULL, MK_ERROR, "a journal file has no valid head; it was renamed", "file=%s/%s", f->all->dir,
		bad);
}

/* Logs what is wrong with the file. false: nothing. */
static bool report_damage(const struct file *f)
{
	const struct mk_segment_scan *s = &f->scan;
	const char *dir = f->all->dir;

	if (s->has_damaged_head)
		mk_log(NULL, MK_ERROR, "a journal file has a damaged header; the other copy of it is used",
			"file=%s/%s", dir, f->name);
	if (s->gaps > 0)
		mk_log(NULL, MK_ERROR, "a journal file has damaged records, which are skipped; "
			"unless the power has failed, check the disk",
			"file=%s/%s offset=%u ranges=%u valid=%u", dir, f->name, s->first_gap, s->gaps,
			s->records);
	else if (f->stray_marks > 0)
		mk_log(NULL, MK_ERROR, "a journal file has damaged marks; no record is lost",
			"file=%s/%s marks=%u", dir, f->name, f->stray_marks);
	/* Damage to the last record looks the same as a write that was interrupted. */
	if (s->has_torn_tail)
		mk_log(NULL, MK_WARN, "a journal file ends with an incomplete or damaged record, which is "
			"skipped; unless the power has failed, check the disk",
			"file=%s/%s offset=%u records=%u", dir, f->name, s->used, s->records);
	return s->has_damaged_head || s->gaps > 0 || f->stray_marks > 0 || s->has_torn_tail;
}

static int load_file(struct file *f, unsigned *damaged)
{
	struct stat st;
	int r;

	if (f->fd < 0 || fstat(f->fd, &st) < 0)
		return -MK_EIO;
	f->bytes = (uint32_t)st.st_size;
	r = mk_segment_scan_head(f->fd, f->bytes, &f->scan);
	if (r == 0 && f->scan.head.version != 1 && !mk_segments_can_map(f->all, (uint32_t)f->scan.head.bytes))
		r = -MK_EINVAL;
	if (r == -MK_EINVAL) {
		set_aside(f);
		++*damaged;
		return 0;
	}
	if (r == 0)
		r = mk_segment_scan(f->fd, f->bytes, &f->scan, count_live, f);
	if (r < 0 && r != -MK_ENOENT)
		return r;
	*damaged += report_damage(f);
	if (f->live_bytes == 0) {
		unlinkat(f->all->dir_fd, f->name, 0);
		return 0;
	}
	return f->scan.head.version == 1 ? convert(f) : load_in_place(f);
}

int mk_segments_load(struct mk_segments *s, mk_segment_load_fn *fn, void *arg, unsigned *damaged_out,
	struct mk_diag *d)
{
	struct dirent **list = NULL;
	int n = scandirat(s->dir_fd, ".", &list, NULL, alphasort), r = 0;
	uint64_t seq;

	*damaged_out = 0;
	if (n < 0) {
		mk_diag_add(d, "journal directory %s can't be read: %s", s->dir, strerror(errno));
		return -MK_EIO;
	}
	for (int i = 0; i < n && r == 0; i++) {
		struct file f = { .all = s, .fn = fn, .arg = arg, .name = list[i]->d_name };

		if (!mk_segment_name_parse(f.name, &seq))
			continue;
		f.fd = openat(s->dir_fd, f.name, O_RDWR | O_CLOEXEC);
		r = load_file(&f, damaged_out);
		if (r == -MK_EVERSION)
			mk_diag_add(d, "journal file %s/%s was written by another version of meerkat", s->dir,
				f.name);
		else if (r < 0)
			mk_diag_add(d, "journal file %s/%s can't be %s: %s", s->dir, f.name,
				f.live_bytes > 0 && f.scan.head.version == 1 ? "converted" : "read",
				strerror(errno));
		if (f.fd >= 0)
			close(f.fd);
	}
	for (int i = 0; i < n; i++)
		free(list[i]);
	free(list);
	return r;
}
