/*
 * wire/frame.h - how bytes between nodes are cut into frames
 *
 * A frame is a head of 16 bytes and a body. The head, little endian:
 *
 *	u32 length of the body | u8 type | u8 flags | u16 lane | u64 seq
 */
#ifndef MK_CLUSTER_WIRE_FRAME_H
#define MK_CLUSTER_WIRE_FRAME_H

#include "base/buf.h"
#include "cluster/wire/types.h"

#define MK_FRAME_HEAD 16
/* The longest body on a link for control. */
#define MK_FRAME_CONTROL_MAX 65536u

enum mk_frame_flag {
	MK_FRAME_CRITICAL = 1,         /* who does not know the type closes the link;
	                                  without it, the frame is skipped      */
};

struct mk_frame {
	uint8_t type, flags;           /* flags that nobody knows have no effect */
	uint16_t lane;
	uint64_t seq;
	struct mk_str body;            /* borrowed                              */
};

/*
 * The first frame of n bytes. Returns its size; 0 if some of it is missing; -MK_EINVAL if its
 * body is longer than body_max, which the head alone tells.
 */
int mk_frame_read(const void *p, size_t n, uint32_t body_max, struct mk_frame *out);
/* The head of f, whose body is known, as MK_FRAME_HEAD bytes. */
void mk_frame_head(void *out, const struct mk_frame *f);
/* Begins a frame at the end of b. The body follows it, then mk_frame_end with what this
 * returned. f->body is not read. */
size_t mk_frame_begin(struct mk_buf *b, const struct mk_frame *f);
void mk_frame_end(struct mk_buf *b, size_t at);

#endif
