/*
 * store/segment_file.c - see segment_file.h
 */
#include "store/segment_file.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include <meerkat/io.h>
#include "store/crc32c.h"
#include "base/ban.h"

#define MAGIC UINT64_C(0x004c4e524a4b4d01)     /* "\1MKJRNL\0"              */
#define V1_ALIGN 8u
#define SCAN_AHEAD (64u * 1024)

_Static_assert(sizeof(struct mk_segment_head) <= MK_SEGMENT_HEAD, "the header fits");
_Static_assert(sizeof(struct mk_record) == MK_RECORD_ALIGN, "no two records share a mark");

static uint32_t round_up(size_t n, uint32_t unit) { return (uint32_t)((n + unit - 1) / unit * unit); }

static uint32_t head_crc(const struct mk_segment_head *h)
{
	const size_t from = offsetof(struct mk_segment_head, version);

	return mk_crc32c(0, (const char *)h + from, offsetof(struct mk_segment_head, crc) - from);
}

static uint32_t record_crc(const struct mk_record *r, uint32_t seed)
{
	const size_t from = offsetof(struct mk_record, kind);

	return mk_crc32c(mk_crc32c(seed, &r->len, sizeof r->len), (const char *)r + from,
		sizeof *r - from + r->len);
}

uint32_t mk_segment_bytes_for(size_t record_bytes)
{
	size_t n = record_bytes + (size_t)2 * MK_SEGMENT_HEAD;

	return round_up(n + n / (MK_RECORD_ALIGN - 1) + 1, MK_SEGMENT_MIN);
}

static char *put_text(char *p, struct mk_str text)
{
	if (text.n != 0)
		memcpy(p, text.p, text.n);
	return p + text.n;
}

void mk_record_encode(struct mk_buf *out, const struct mk_record_data *d, uint32_t seed)
{
	size_t bytes = mk_record_bytes(d);
	char *p = mk_buf_need(out, bytes);
	struct mk_record *r = (struct mk_record *)p;

	memset(p + bytes - MK_RECORD_ALIGN, 0, MK_RECORD_ALIGN);
	*r = (struct mk_record){ .len = (uint32_t)mk_record_payload_bytes(d), .kind = MK_RECORD_STANZA,
		.from_n = (uint16_t)d->from.n, .to_n = (uint16_t)d->to.n, .uid = d->uid,
		.time_ms = d->time_ms, .flags = d->is_recipient_only ? MK_RECORD_RECIPIENT_ONLY : 0 };
	p = put_text(put_text(put_text(r->payload, d->from), d->to), d->xml);
	if (d->replaces != 0) {
		r->flags |= MK_RECORD_REPLACES;
		memcpy(p, &d->replaces, sizeof d->replaces);
	}
	r->crc = record_crc(r, seed);
	out->n += bytes;
}

struct mk_segment_head mk_segment_head_make(uint64_t seq, uint32_t file_bytes)
{
	struct mk_segment_head h = { .magic = MAGIC, .version = MK_SEGMENT_VERSION,
		.seq = seq, .bytes = file_bytes, .created_ms = mk_wall_ms() };

	mk_random(&h.seed, sizeof h.seed);
	h.crc = head_crc(&h);
	return h;
}

void mk_segment_file_no_readahead(int fd)
{
	posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
}

/* ---- reading -------------------------------------------------------------------- */

/* Bytes beyond the end of the file read as zeros. */
static int read_fully(int fd, void *out, size_t n, uint32_t offset)
{
	ssize_t have = mk_read_fully(fd, out, n, offset);

	if (have < 0)
		return -MK_EIO;
	memset((char *)out + have, 0, n - (size_t)have);
	return 0;
}

/* The n bytes at offset, which lie before r->end. NULL: they can't be read. */
static const struct mk_record *bytes_at(struct mk_segment_reader *r, uint32_t offset, size_t n)
{
	uint32_t tail_at = r->end - (uint32_t)r->tail.n;

	if (offset >= tail_at)
		return (const struct mk_record *)(r->tail.p + (offset - tail_at));
	if (offset < r->window_at || offset - r->window_at + n > r->window.n) {
		size_t ahead = r->ahead < tail_at - offset ? r->ahead : tail_at - offset;
		size_t want = n > ahead ? n : ahead;

		mk_buf_clear(&r->window);
		if (read_fully(r->fd, mk_buf_need(&r->window, want), want, offset) < 0)
			return NULL;
		r->window.n = want;
		r->window_at = offset;
	}
	return (const struct mk_record *)(r->window.p + (offset - r->window_at));
}

static bool has_room(const struct mk_segment_reader *r, uint32_t offset, size_t payload_n)
{
	return (size_t)offset + sizeof(struct mk_record) + payload_n <= r->end;
}

int mk_segment_read_at(struct mk_segment_reader *r, uint32_t offset, struct mk_record_data *out)
{
	const struct mk_record *p;
	uint32_t len, trailer;

	if (!has_room(r, offset, 0))
		return -MK_EINVAL;
	if ((p = bytes_at(r, offset, sizeof *p)) == NULL)
		return -MK_EIO;
	len = p->len;
	if (len == 0 || p->kind != MK_RECORD_STANZA || !has_room(r, offset, len) ||
	    (p->flags & ~(MK_RECORD_RECIPIENT_ONLY | MK_RECORD_REPLACES)) != 0)
		return -MK_EINVAL;
	if ((p = bytes_at(r, offset, sizeof *p + len)) == NULL)
		return -MK_EIO;
	trailer = p->flags & MK_RECORD_REPLACES ? sizeof out->replaces : 0;
	/* A backup reads a file that is in use, so the second read may have brought another length. */
	if (p->len != len || (uint32_t)p->from_n + p->to_n + trailer > len ||
	    record_crc(p, r->seed) != p->crc)
		return -MK_EINVAL;
	*out = (struct mk_record_data){ p->uid, p->time_ms, { p->payload, p->from_n },
		{ p->payload + p->from_n, p->to_n },
		{ p->payload + p->from_n + p->to_n, len - p->from_n - p->to_n - trailer },
		p->flags & MK_RECORD_RECIPIENT_ONLY, 0 };
	memcpy(&out->replaces, p->payload + len - trailer, trailer);
	return 0;
}

static bool head_is_valid(const struct mk_segment_head *h)
{
	return h->magic == MAGIC && head_crc(h) == h->crc &&
		(h->version != MK_SEGMENT_VERSION ||
		 (h->bytes > 0 && h->bytes <= 2 * MK_SEGMENT_MAX && h->bytes % MK_SEGMENT_MIN == 0));
}

int mk_segment_scan_head(int fd, uint32_t file_bytes, struct mk_segment_scan *out)
{
	struct mk_segment_head first, copy;
	const struct mk_segment_head *other;

	memset(out, 0, sizeof *out);
	if (file_bytes < MK_SEGMENT_HEAD)
		return -MK_ENOENT;
	mk_segment_file_no_readahead(fd);
	if (read_fully(fd, &first, sizeof first, 0) < 0 ||
	    read_fully(fd, &copy, sizeof copy, mk_records_end(file_bytes)) < 0)
		return -MK_EIO;
	if (!head_is_valid(&first) && !head_is_valid(&copy))
		return first.magic == 0 ? -MK_ENOENT : -MK_EINVAL;
	out->head = head_is_valid(&first) ? first : copy;
	other = head_is_valid(&first) ? &copy : &first;
	/* A header that is zero was not synced yet when the power failed. */
	out->has_damaged_head = out->head.version != 1 && other->magic != 0 && !head_is_valid(other);
	return out->head.version == 1 || out->head.version == MK_SEGMENT_VERSION ? 0 : -MK_EVERSION;
}

/* A pass in progress. */
struct pass {
	struct mk_segment_reader reader;
	uint32_t align;
	uint8_t *marks;                /* one for each MK_RECORD_ALIGN bytes; NULL in version 1 */
	uint32_t marked_end;           /* no record from here on has a mark     */
	struct mk_segment_scan *result;
	mk_segment_scan_fn *fn;
	void *arg;
};

static int read_marks(struct pass *p, uint32_t file_bytes)
{
	uint32_t n = file_bytes / MK_RECORD_ALIGN;

	p->marks = mk_realloc(NULL, n);
	if (read_fully(p->reader.fd, p->marks, n, MK_SEGMENT_HEAD) < 0)
		return -MK_EIO;
	while (n > 0 && p->marks[n - 1] == MK_MARK_NONE)
		n--;
	p->marked_end = n * MK_RECORD_ALIGN;
	return 0;
}

/* For a range in which no valid record starts. */
static void report_stray_marks(struct pass *p, uint32_t from, uint32_t to)
{
	for (uint32_t at = from; p->marks != NULL && at < to; at += MK_RECORD_ALIGN) {
		uint8_t mark = p->marks[at / MK_RECORD_ALIGN];

		if (mark != MK_MARK_NONE && mark != MK_MARK_RETIRED)
			p->fn(p->arg, at, mark, NULL);
	}
}

/* d is the valid record at this offset. */
static void take_record(struct pass *p, uint32_t at, const struct mk_record_data *d)
{
	struct mk_segment_scan *s = p->result;
	const struct mk_record *r = bytes_at(&p->reader, at, sizeof *r);       /* still in the window */
	uint8_t mark = p->marks != NULL ? p->marks[at / MK_RECORD_ALIGN] : r->v1_mark;

	if (at != s->used && s->gaps++ == 0)
		s->first_gap = s->used;
	report_stray_marks(p, s->used, at);
	s->has_torn_tail = false;
	s->used = at + round_up(sizeof *r + r->len, p->align);
	s->records++;
	if (mark != MK_MARK_RETIRED)
		p->fn(p->arg, at, mark != MK_MARK_NONE ? mark : MK_MARK_LIVE, d);
	report_stray_marks(p, at + MK_RECORD_ALIGN, s->used);
}

/* Records end at a length of zero, unless a mark says that there is one further on. */
static int scan_records(struct pass *p)
{
	struct mk_segment_scan *s = p->result;

	for (uint32_t at = s->used; has_room(&p->reader, at, 0);) {
		struct mk_record_data d;
		int r = mk_segment_read_at(&p->reader, at, &d);
		const struct mk_record *bad;

		if (r == 0) {
			take_record(p, at, &d);
			at = s->used;
			continue;
		}
		if (r == -MK_EIO || (bad = bytes_at(&p->reader, at, sizeof *bad)) == NULL)
			return -MK_EIO;
		if (at == s->used)
			s->has_torn_tail = bad->len != 0 || (p->marks != NULL && bad->crc != 0);
		if (bad->len == 0 && at >= p->marked_end)
			break;
		at += p->align;
	}
	return 0;
}

int mk_segment_scan(int fd, uint32_t file_bytes, struct mk_segment_scan *s, mk_segment_scan_fn *fn,
	void *arg)
{
	struct pass p = { .align = V1_ALIGN, .result = s, .fn = fn, .arg = arg,
		.reader = { .fd = fd, .seed = s->head.seed, .end = file_bytes, .ahead = SCAN_AHEAD } };
	int r = 0;

	s->used = MK_SEGMENT_HEAD;
	if (s->head.version != 1) {
		/* The file may have been cut short; the header knows its layout. */
		uint32_t bytes = (uint32_t)s->head.bytes;

		p.align = MK_RECORD_ALIGN;
		s->used = mk_records_begin(bytes);
		if (p.reader.end > mk_records_end(bytes))
			p.reader.end = mk_records_end(bytes);
		if (s->used >= file_bytes) {
			s->has_torn_tail = true;
			return 0;
		}
		r = read_marks(&p, bytes);
	}
	if (r == 0)
		r = scan_records(&p);
	mk_free(p.marks);
	mk_buf_free(&p.reader.window);
	return r;
}
