/*
 * store/segment_file.h - the format of a journal file, and a reader for it
 *
 *   header | marks | records ... | copy of the header
 *
 * Records start at multiples of MK_RECORD_ALIGN, never change, and are followed by zeros. There is one
 * mark for each such multiple. It says whether the record is still needed, and how far its stanza has got.
 * Numbers are in the machine's byte order; the magic number reveals a file of another one.
 *
 * A power cut loses unsynced blocks in any order, and a disk may damage synced ones. So each record has a
 * checksum, and the reader searches for the next valid record after a bad one. A reused file gets a new
 * random seed for its checksums. So its earlier records are invalid, and no text can pose as a record.
 *
 * Version 1 has no table of marks and no copy of the header. Its records start at multiples of 8 and contain
 * their mark.
 */
#ifndef MK_STORE_SEGMENT_FILE_H
#define MK_STORE_SEGMENT_FILE_H

#include <stdatomic.h>
#include "base/buf.h"

#define MK_SEGMENT_VERSION 2u
#define MK_SEGMENT_HEAD 64             /* bytes reserved for the header, and for its copy */
#define MK_SEGMENT_MIN  4096           /* the size of a file is a multiple of this */
#define MK_SEGMENT_MAX  (INT64_C(1) << 30)

struct mk_segment_head {
	uint64_t magic;                /* 0: the file was created, but never used */
	uint32_t version, worker;      /* worker: 0 after 0.3.0                 */
	uint64_t seq;
	int64_t bytes, created_ms;
	uint32_t seed;
	uint32_t crc;                  /* of the fields from version to seed    */
};

struct mk_record {
	uint32_t len;                  /* of the payload; 0: no record here     */
	uint32_t crc;                  /* of len, and from kind to the end      */
	uint8_t v1_mark;
	uint8_t kind;                  /* MK_RECORD_STANZA                      */
	uint16_t from_n, to_n;
	uint16_t flags;                /* MK_RECORD_*; 0 in version 1           */
	int64_t uid, time_ms;
	char payload[];                /* from, to, XML; none ends in a NUL     */
};
#define MK_RECORD_STANZA 1
/* What a replay has to know even if the record's mark has not reached the disk. */
#define MK_RECORD_RECIPIENT_ONLY 1u    /* written with MK_STAGE_RECIPIENT_ONLY  */
#define MK_RECORD_REPLACES       2u    /* the payload ends with the uid that the message had before */
#define MK_RECORD_ALIGN 32u

/* The contents of a record. */
struct mk_record_data {
	int64_t uid, time_ms;
	struct mk_str from, to, xml;   /* from and to: at most UINT16_MAX bytes */
	bool is_recipient_only;
	int64_t replaces;              /* a uid, or 0                           */
};

/* Any two marks differ in two bits or more, so a flipped bit is noticed and retires no record. */
typedef _Atomic uint8_t mk_mark;
#define MK_MARK_NONE    0x00           /* no record here, or its mark has not reached the disk */
#define MK_MARK_LIVE    0x0c           /* other live marks tell a stage: journal.c */
#define MK_MARK_MOVED   0x3c           /* has a copy in another file, which may not be synced yet */
#define MK_MARK_RETIRED 0xff

/* Where the records of a file of this size begin and end, and where the mark of a record is. */
static inline uint32_t mk_records_begin(uint32_t file_bytes)
{
	return MK_SEGMENT_HEAD + file_bytes / MK_RECORD_ALIGN;
}
static inline uint32_t mk_records_end(uint32_t file_bytes) { return file_bytes - MK_SEGMENT_HEAD; }
static inline uint32_t mk_mark_offset(uint32_t record_offset)
{
	return MK_SEGMENT_HEAD + record_offset / MK_RECORD_ALIGN;
}
/* The smallest file that has room for so many bytes of records. */
uint32_t mk_segment_bytes_for(size_t record_bytes);

static inline size_t mk_record_payload_bytes(const struct mk_record_data *d)
{
	return d->from.n + d->to.n + d->xml.n + (d->replaces != 0 ? sizeof d->replaces : 0);
}
/* With its header and padding. */
static inline size_t mk_record_bytes(const struct mk_record_data *d)
{
	size_t n = sizeof(struct mk_record) + mk_record_payload_bytes(d);

	return (n + MK_RECORD_ALIGN - 1) & ~(size_t)(MK_RECORD_ALIGN - 1);
}
/* Appends mk_record_bytes(d) bytes to out, which holds only whole records. */
void mk_record_encode(struct mk_buf *out, const struct mk_record_data *d, uint32_t seed);
/* A valid header with a new seed. */
struct mk_segment_head mk_segment_head_make(uint64_t seq, uint32_t file_bytes);

/* Read-ahead would cache the marks in large folios, and one changed mark dirties a whole folio. */
void mk_segment_file_no_readahead(int fd);

/* ---- reading -------------------------------------------------------------------- */

/* Reads by pread, where a bad sector is an error. Through a mapping it would end the process. */
struct mk_segment_reader {
	int fd;
	uint32_t seed, end;            /* no record goes beyond end             */
	uint32_t ahead;                /* bytes to read at least, when it has to read */
	struct mk_str tail;            /* the last bytes before end, if they are in memory only */
	struct mk_buf window;          /* the bytes read last; the caller frees it */
	uint32_t window_at;
};
/* The record at this offset; *out is valid until the next call. -MK_EINVAL: no valid record is there.
 * -MK_EIO, with errno. */
int  mk_segment_read_at(struct mk_segment_reader *r, uint32_t offset, struct mk_record_data *out);

/* A pass over a whole file. */
struct mk_segment_scan {
	struct mk_segment_head head;
	uint32_t used;                 /* the end of the last valid record      */
	uint32_t records;              /* valid ones, retired or not            */
	uint32_t gaps, first_gap;      /* invalid ranges before a valid record; the offset of the first */
	bool has_torn_tail;            /* something invalid follows the last valid record */
	bool has_damaged_head;         /* one of the two headers is invalid     */
};
/* Fills in the header. -MK_ENOENT: the file was never used, -MK_EINVAL: it has no valid header,
 * -MK_EVERSION, -MK_EIO. */
int  mk_segment_scan_head(int fd, uint32_t file_bytes, struct mk_segment_scan *out);
/*
 * After mk_segment_scan_head: calls fn for each valid record that is not retired, in order, and with d NULL
 * for each other mark before the last record that looks live. mark is never MK_MARK_NONE. 0 or -MK_EIO.
 */
typedef void mk_segment_scan_fn(void *arg, uint32_t offset, uint8_t mark, const struct mk_record_data *d);
int  mk_segment_scan(int fd, uint32_t file_bytes, struct mk_segment_scan *s, mk_segment_scan_fn *fn,
	void *arg);

#endif
