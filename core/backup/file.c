/*
 * backup/file.c - the file of a backup: pieces with checksums
 */
#include "backup/file.h"

#include <endian.h>
#include <errno.h>
#include <unistd.h>

#include <meerkat/io.h>

#include "store/crc32c.h"
#include "base/ban.h"

#define MAGIC "MKBACKUP"
#define VERSION 1u
#define VERSION_WITH_FILES 2u

struct head { char magic[8]; uint32_t version, zero; };
struct piece_head { uint32_t kind, n, crc; };

static uint32_t crc_of(uint32_t place, uint32_t kind, const struct mk_buf *b)
{
	const uint32_t head[] = { htole32(place), htole32(kind), htole32((uint32_t)b->n) };

	return mk_crc32c(mk_crc32c(0, head, sizeof head), b->n != 0 ? b->p : "", b->n);
}

/* ---- writing --------------------------------------------------------------------------- */

static int write_all(struct mk_backup_out *o, const void *from, size_t n, struct mk_diag *d)
{
	if (mk_write_fully(o->fd, from, n, MK_NO_OFFSET) < 0) {
		mk_diag_add(d, "the backup can't be written: %s", strerror(errno));
		return -MK_EIO;
	}
	o->bytes += n;
	return 0;
}

int mk_backup_begin(struct mk_backup_out *o, int fd, bool with_files, struct mk_diag *d)
{
	struct head h = { .version = htole32(with_files ? VERSION_WITH_FILES : VERSION) };

	memcpy(h.magic, MAGIC, sizeof h.magic);
	*o = (struct mk_backup_out){ .fd = fd };
	return write_all(o, &h, sizeof h, d);
}

int mk_backup_piece(struct mk_backup_out *o, enum mk_piece kind, struct mk_diag *d)
{
	struct piece_head h = { htole32(kind), htole32((uint32_t)o->piece.n),
		htole32(crc_of(o->pieces++, kind, &o->piece)) };
	int r = write_all(o, &h, sizeof h, d);

	if (r == 0)
		r = write_all(o, o->piece.p, o->piece.n, d);
	mk_buf_clear(&o->piece);
	return r;
}

/* ---- reading --------------------------------------------------------------------------- */

/* 1, 0 where the file ends before, or -MK_E... after a line in d. */
static int read_all(struct mk_backup_in *in, void *to, size_t n, struct mk_diag *d)
{
	ssize_t r = mk_read_fully(in->fd, to, n, (int64_t)in->at);

	if (r < 0) {
		mk_diag_add(d, "the backup can't be read: %s", errno == ESPIPE
			? "it must be a file, not a pipe" : strerror(errno));
		return errno == ESPIPE ? -MK_EINVAL : -MK_EIO;
	}
	in->at += (uint64_t)r;
	return (size_t)r == n;
}

int mk_backup_open(struct mk_backup_in *in, int fd, struct mk_diag *d)
{
	struct head h;

	*in = (struct mk_backup_in){ .fd = fd };
	int r = read_all(in, &h, sizeof h, d);
	if (r < 0)
		return r;
	if (r == 0 || memcmp(h.magic, MAGIC, sizeof h.magic) != 0) {
		mk_diag_add(d, "this is not a backup of Meerkat");
		return -MK_EINVAL;
	}
	in->has_files = le32toh(h.version) == VERSION_WITH_FILES;
	if (le32toh(h.version) != VERSION && !in->has_files) {
		mk_diag_add(d, "the backup is of format %u, this server reads %u and %u", le32toh(h.version),
			VERSION, VERSION_WITH_FILES);
		return -MK_EVERSION;
	}
	return 0;
}

static int damaged(const struct mk_backup_in *in, struct mk_diag *d, const char *how)
{
	mk_diag_add(d, "the backup is %s (at byte %llu)", how, (unsigned long long)in->at);
	return -MK_EINVAL;
}

int mk_backup_next(struct mk_backup_in *in, struct mk_diag *d)
{
	struct piece_head h;
	char more;
	int r = read_all(in, &h, sizeof h, d);

	if (r <= 0)
		return r < 0 ? r : damaged(in, d, "cut off");
	uint32_t kind = le32toh(h.kind), n = le32toh(h.n);
	if (n > MK_PIECE_MAX || kind < MK_PIECE_HEAD ||
	    kind > (in->has_files ? MK_PIECE_DATA : MK_PIECE_END))
		return damaged(in, d, "damaged");
	mk_buf_clear(&in->piece);
	/* A length that is wrong must not cost memory: the file may end before. */
	for (size_t part; in->piece.n < n; in->piece.n += part) {
		part = n - in->piece.n < 1u << 20 ? n - in->piece.n : 1u << 20;
		r = read_all(in, mk_buf_need(&in->piece, part), part, d);
		if (r <= 0)
			return r < 0 ? r : damaged(in, d, "cut off");
	}
	if (crc_of(in->pieces++, kind, &in->piece) != le32toh(h.crc))
		return damaged(in, d, "damaged");
	if (kind == MK_PIECE_END && (r = read_all(in, &more, 1, d)) != 0)
		return r < 0 ? r : damaged(in, d, "followed by something else");
	return (int)kind;
}

/* ---- what is in a piece ----------------------------------------------------------------- */

void mk_put_u32(struct mk_buf *b, uint32_t n)
{
	n = htole32(n);
	mk_buf_add(b, &n, sizeof n);
}

void mk_put_u64(struct mk_buf *b, uint64_t n)
{
	n = htole64(n);
	mk_buf_add(b, &n, sizeof n);
}

void mk_put_bytes(struct mk_buf *b, struct mk_str s)
{
	mk_put_u32(b, (uint32_t)s.n);
	if (s.n != 0)
		mk_buf_add(b, s.p, s.n);
}

static bool take(struct mk_str *from, void *to, size_t n)
{
	if (from->n < n)
		return false;
	memcpy(to, from->p, n);
	from->p += n;
	from->n -= n;
	return true;
}

bool mk_take_u32(struct mk_str *from, uint32_t *out)
{
	uint32_t n;

	if (!take(from, &n, sizeof n))
		return false;
	*out = le32toh(n);
	return true;
}

bool mk_take_u64(struct mk_str *from, uint64_t *out)
{
	uint64_t n;

	if (!take(from, &n, sizeof n))
		return false;
	*out = le64toh(n);
	return true;
}

bool mk_take_bytes(struct mk_str *from, struct mk_str *out)
{
	uint32_t n;

	if (!mk_take_u32(from, &n) || from->n < n)
		return false;
	*out = (struct mk_str){ from->p, n };
	from->p += n;
	from->n -= n;
	return true;
}
