/*
 * backup/journal.c - the stanzas of a journal in a backup
 *
 * The journal may be at work while its files are read. What was live when that began is found:
 * a record that is moved meanwhile goes to a file with a greater number, and files are read in
 * the order of their numbers until there is no new one. A stanza may be there twice; its uid
 * tells (mk_journal_replay).
 *
 * A piece MK_PIECE_FILE named PROGRESS, which older versions skip, precedes each piece of stanzas. It has the
 * mark of each record, its flags, and the uid that it replaces. The tables are read later, so they hold all
 * that a mark claims, and the replay is like one after a crash of the process.
 */
#include "backup/backup.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/file.h"
#include "store/journal.h"
#include "store/segment.h"
#include "base/ban.h"

#define PIECE_BYTES (4u << 20)
#define PROGRESS    "journal-progress"

/* 0: another file. */
static uint64_t number_of(const char *name)
{
	uint64_t number;

	return mk_segment_name_parse(name, &number) ? number : 0;
}

static int by_number(const struct dirent **a, const struct dirent **b)
{
	uint64_t x = number_of((*a)->d_name), y = number_of((*b)->d_name);

	return x < y ? -1 : x > y;
}

static int is_segment(const struct dirent *e) { return number_of(e->d_name) != 0; }

/* Lists the segment files. Returns their number (0 without the folder), or -MK_EIO. */
static int list(const char *dir, struct dirent ***out, struct mk_diag *d)
{
	int n = scandir(dir, out, is_segment, by_number);

	if (n >= 0)
		return n;
	*out = NULL;
	if (errno == ENOENT)
		return 0;
	mk_diag_add(d, "the journal in %s can't be read: %s", dir, strerror(errno));
	return -MK_EIO;
}

static void list_free(struct dirent **list, int n)
{
	for (int i = 0; i < n; i++)
		free(list[i]);
	free(list);
}

static char *path_of(const char *dir, const char *name)
{
	struct mk_buf b = { 0 };

	mk_buf_printf(&b, "%s/%s", dir, name);
	return mk_buf_z(&b);
}

struct copying { struct mk_backup_out *o; uint64_t *stanzas; struct mk_buf records; };

static void put_record(void *arg, uint32_t, uint8_t mark, const struct mk_record_data *r)
{
	struct copying *c = arg;
	struct mk_buf *b = &c->records, *progress = &c->o->piece;

	if (r == NULL)
		return;
	mk_put_u64(b, (uint64_t)r->uid);
	mk_put_u64(b, (uint64_t)r->time_ms);
	mk_put_bytes(b, r->from);
	mk_put_bytes(b, r->to);
	mk_put_bytes(b, r->xml);
	if (progress->n == 0)
		mk_buf_add(progress, PROGRESS, sizeof PROGRESS);
	mk_put_u32(progress, mark);
	mk_put_u32(progress, r->is_recipient_only ? MK_RECORD_RECIPIENT_ONLY : 0);
	mk_put_u64(progress, (uint64_t)r->replaces);
	++*c->stanzas;
}

static int put_pieces(struct copying *c, struct mk_diag *d)
{
	int r = mk_backup_piece(c->o, MK_PIECE_FILE, d);

	mk_buf_add(&c->o->piece, c->records.p, c->records.n);
	mk_buf_clear(&c->records);
	return r < 0 ? r : mk_backup_piece(c->o, MK_PIECE_JOURNAL, d);
}

/* A file that is gone was moved or empty. One without a valid header has no records for a replay either. */
static int put_file(struct copying *c, const char *path, struct mk_diag *d)
{
	struct mk_segment_scan scan;
	struct stat st;
	int fd = open(path, O_RDONLY | O_CLOEXEC), r = -MK_EIO;

	if (fd < 0 && errno == ENOENT)
		return 0;
	if (fd >= 0 && fstat(fd, &st) == 0 && st.st_size <= 2 * MK_SEGMENT_MAX)
		r = mk_segment_scan_head(fd, (uint32_t)st.st_size, &scan);
	if (r == 0)
		r = mk_segment_scan(fd, (uint32_t)st.st_size, &scan, put_record, c);
	if (r == -MK_ENOENT || r == -MK_EINVAL)
		r = 0;
	if (r < 0)
		mk_diag_add(d, "the journal's file %s can't be read: %s", path,
			r == -MK_EVERSION ? "another version of meerkat wrote it" : strerror(errno));
	if (fd >= 0)
		close(fd);
	return r;
}

int mk_backup_journal(const char *dir, struct mk_backup_out *o, uint64_t *stanzas_out,
	struct mk_diag *d)
{
	struct copying c = { .o = o, .stanzas = stanzas_out };
	uint64_t last = 0;
	bool is_new = true;
	int r = 0;

	while (r == 0 && is_new) {
		struct dirent **files;
		int n = list(dir, &files, d);
		r = n < 0 ? n : 0;
		is_new = false;
		for (int i = 0; i < n && r == 0; i++) {
			if (number_of(files[i]->d_name) <= last)
				continue;
			last = number_of(files[i]->d_name);
			is_new = true;
			char *path = path_of(dir, files[i]->d_name);
			r = put_file(&c, path, d);
			mk_free(path);
			if (r == 0 && c.records.n >= PIECE_BYTES)
				r = put_pieces(&c, d);
		}
		list_free(files, n);
	}
	if (r == 0 && c.records.n != 0)
		r = put_pieces(&c, d);
	mk_buf_free(&c.records);
	return r;
}

/* ---- back ---------------------------------------------------------------------------------- */

static bool take_stanza(struct mk_str *piece, struct mk_record_data *s)
{
	uint64_t uid, time_ms;

	if (!mk_take_u64(piece, &uid) || !mk_take_u64(piece, &time_ms))
		return false;
	*s = (struct mk_record_data){ .uid = (int64_t)uid, .time_ms = (int64_t)time_ms };
	return mk_take_bytes(piece, &s->from) && mk_take_bytes(piece, &s->to) &&
		mk_take_bytes(piece, &s->xml) && s->from.n <= UINT16_MAX && s->to.n <= UINT16_MAX &&
		s->xml.n != 0;
}

bool mk_backup_journal_ok(struct mk_str piece, uint64_t *stanzas)
{
	struct mk_record_data s;

	while (piece.n != 0) {
		if (!take_stanza(&piece, &s))
			return false;
		++*stanzas;
	}
	return true;
}

int mk_backup_journal_clear(const char *dir, struct mk_diag *d)
{
	struct dirent **files;
	int n = list(dir, &files, d), r = n < 0 ? n : 0;

	for (int i = 0; i < n; i++) {
		char *path = path_of(dir, files[i]->d_name);
		if (unlink(path) < 0 && errno != ENOENT) {
			mk_diag_add(d, "%s: %s", path, strerror(errno));
			r = -MK_EIO;
		}
		mk_free(path);
	}
	list_free(files, n);
	return r;
}

/* Returns the mark. An older backup has none. */
static uint8_t take_progress(struct mk_str *progress, struct mk_record_data *s)
{
	uint32_t mark, flags;
	uint64_t replaces;

	if (!mk_take_u32(progress, &mark) || !mk_take_u32(progress, &flags) ||
	    !mk_take_u64(progress, &replaces))
		return MK_MARK_LIVE;
	s->is_recipient_only = (flags & MK_RECORD_RECIPIENT_ONLY) != 0;
	s->replaces = (int64_t)replaces;
	return (uint8_t)mark;
}

static int make_file(const char *dir, struct mk_str piece, struct mk_str progress, struct mk_diag *d)
{
	size_t bytes = 0;
	struct mk_segments all;
	struct mk_record_data s;
	int r;

	for (struct mk_str p = piece, q = progress; p.n != 0 && take_stanza(&p, &s); ) {
		take_progress(&q, &s);
		bytes += mk_record_bytes(&s);
	}
	bytes = mk_segment_bytes_for(bytes);
	r = mk_segments_open(&all, dir, (uint32_t)bytes, (int64_t)bytes, 1, d);
	if (r < 0)
		return r;
	/* What is there already counts as well. */
	struct mk_segment *g = mk_segment_new(&all, (uint32_t)bytes, INT64_MAX, &r);
	if (g != NULL && (r = mk_segment_arm(&all, g)) == 0) {
		while (piece.n != 0 && take_stanza(&piece, &s)) {
			mk_uid_seen(s.uid);
			mk_segment_put(g, &s, take_progress(&progress, &s));
		}
		r = mk_segment_sync(g) != 0 || fsync(all.dir_fd) < 0 ? -MK_EIO : 0;
	}
	if (r < 0)
		mk_diag_add(d, "the journal's stanzas can't be written to %s", dir);
	mk_segments_close(&all);
	return r;
}

int mk_backup_journal_restore(int fd, const char *dir, struct mk_diag *d)
{
	struct mk_buf progress = { 0 };
	struct mk_backup_in in;
	int r = mk_backup_open(&in, fd, d), kind = 0;

	while (r == 0 && kind != MK_PIECE_TABLE && kind != MK_PIECE_END) {
		kind = mk_backup_next(&in, d);
		r = kind < 0 ? kind : 0;
		if (kind == MK_PIECE_JOURNAL)
			r = make_file(dir, (struct mk_str){ in.piece.p, in.piece.n },
				(struct mk_str){ progress.p, progress.n }, d);
		mk_buf_clear(&progress);
		if (kind == MK_PIECE_FILE && in.piece.n > sizeof PROGRESS &&
		    memcmp(in.piece.p, PROGRESS, sizeof PROGRESS) == 0)
			mk_buf_add(&progress, in.piece.p + sizeof PROGRESS, in.piece.n - sizeof PROGRESS);
	}
	mk_buf_free(&progress);
	mk_buf_free(&in.piece);
	return r;
}
