/*
 * websocket/frame.h - the headers and the masking of frames (RFC 6455 section 5)
 *
 * Pure functions without state, for any thread. The caller keeps an incomplete frame and parses it again
 * when more bytes have arrived.
 */
#ifndef WEBSOCKET_FRAME_H
#define WEBSOCKET_FRAME_H

#include <meerkat/types.h>

#define FRAME_HEADER_MAX 10            /* of a server's frame, which has no mask */
#define FRAME_CONTROL_MAX 125          /* payload bytes of a control frame  */

enum frame_opcode { FRAME_CONTINUATION = 0, FRAME_TEXT = 1, FRAME_BINARY = 2, FRAME_CLOSE = 8,
	FRAME_PING = 9, FRAME_PONG = 10 };

struct frame {
	enum frame_opcode opcode;
	bool is_final;
	uint8_t mask[4];
	uint64_t length;               /* of the payload; below 2^63            */
};

static inline bool frame_is_control(const struct frame *f) { return f->opcode >= FRAME_CLOSE; }

/*
 * Parses the header of a client's frame. Returns its length; 0 if it is incomplete; or -MK_EINVAL for a
 * protocol error: no mask, a reserved bit or opcode, a fragmented or long control frame, or a length that
 * is not in its shortest form. *out is set only on success.
 */
int frame_parse(const char *p, size_t n, struct frame *out);
/* Unmasks, in place, the f->length bytes of the payload. */
void frame_unmask(const struct frame *f, char *payload);
/* Writes the header of a final, unmasked frame, and returns its length. */
size_t frame_write_header(enum frame_opcode opcode, uint64_t length, uint8_t out[FRAME_HEADER_MAX]);

#endif
