/*
 * wire/frame.h - splits the byte stream between two nodes into frames
 *
 * A frame is a header of 16 bytes and a body. The header is little endian:
 *
 *	u32 length of the body | u8 type (types.h) | u8 flags | u16 reserved | u64 seq
 */
#ifndef MK_CLUSTER_WIRE_FRAME_H
#define MK_CLUSTER_WIRE_FRAME_H

#include "base/buf.h"
#include "cluster/wire/types.h"

#define MK_FRAME_HEAD 16
/* The longest body on a control link or a data link. */
#define MK_FRAME_CONTROL_MAX 65536u

enum mk_frame_flag {
	MK_FRAME_CRITICAL = 1,         /* an unknown type closes the link instead of being skipped */
	MK_FRAME_ACK_LATER = 2,        /* on a channel: nobody waits for its acknowledgement */
	MK_FRAME_ACK_SOON = 4,         /* its acknowledgement or confirmation may wait for a group commit */
	MK_FRAME_UNHURRIED = 8,        /* no client of its node waits for each acknowledgement */
};

struct mk_frame {
	uint8_t type, flags;           /* unknown flags are ignored */
	uint16_t reserved;
	uint64_t seq;
	struct mk_str body;            /* borrowed                              */
};

/*
 * Parses the first frame in n bytes. Returns its size, 0 if it is incomplete, or -MK_EINVAL as soon as the
 * header announces a body longer than body_max.
 */
int mk_frame_read(const void *p, size_t n, uint32_t body_max, struct mk_frame *out);
/* Writes the header of f, MK_FRAME_HEAD bytes, with the length of f->body. */
void mk_frame_head(void *out, const struct mk_frame *f);
/* Starts a frame at the end of b, ignoring f->body. Append the body, then pass the result to mk_frame_end. */
size_t mk_frame_begin(struct mk_buf *b, const struct mk_frame *f);
void mk_frame_end(struct mk_buf *b, size_t at);

#endif
