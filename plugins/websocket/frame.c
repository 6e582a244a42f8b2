/*
 * websocket/frame.c - the headers and the masking of frames (RFC 6455 section 5)
 */
#include "frame.h"

#include <string.h>

/* First byte. */
#define FINAL    0x80u
#define RESERVED 0x70u
#define OPCODE   0x0fu
/* Second byte. */
#define MASKED   0x80u
#define LENGTH   0x7fu

#define LENGTH_16 126u                 /* the length follows in 2 bytes     */
#define LENGTH_64 127u                 /* in 8 bytes                        */

/* How many bytes follow the second one in the shortest form of a length. */
static size_t extended_bytes(uint64_t length)
{
	return length < LENGTH_16 ? 0 : length <= UINT16_MAX ? 2 : 8;
}

static bool is_defined(unsigned opcode)
{
	return opcode <= FRAME_BINARY || (opcode >= FRAME_CLOSE && opcode <= FRAME_PONG);
}

int frame_parse(const char *p, size_t n, struct frame *out)
{
	const uint8_t *b = (const uint8_t *)p;
	struct frame f;
	size_t extended;

	if (n < 2)
		return 0;
	if ((b[0] & RESERVED) != 0 || !is_defined(b[0] & OPCODE) || (b[1] & MASKED) == 0)
		return -MK_EINVAL;
	f = (struct frame){ .opcode = (enum frame_opcode)(b[0] & OPCODE), .is_final = (b[0] & FINAL) != 0,
		.length = b[1] & LENGTH };
	if (frame_is_control(&f) && (!f.is_final || f.length > FRAME_CONTROL_MAX))
		return -MK_EINVAL;
	extended = f.length == LENGTH_64 ? 8 : f.length == LENGTH_16 ? 2 : 0;
	if (n < 2 + extended + sizeof f.mask)
		return 0;
	if (extended != 0)
		f.length = 0;
	for (size_t k = 0; k < extended; k++)
		f.length = f.length << 8 | b[2 + k];
	if (f.length > INT64_MAX || extended_bytes(f.length) != extended)
		return -MK_EINVAL;
	memcpy(f.mask, b + 2 + extended, sizeof f.mask);
	*out = f;
	return (int)(2 + extended + sizeof f.mask);
}

void frame_unmask(const struct frame *f, char *payload)
{
	uint8_t *p = (uint8_t *)payload;
	uint32_t half;
	uint64_t mask, word;
	size_t at = 0;

	memcpy(&half, f->mask, sizeof half);
	mask = (uint64_t)half << 32 | half;
	for (; f->length - at >= sizeof word; at += sizeof word) {
		memcpy(&word, p + at, sizeof word);
		word ^= mask;
		memcpy(p + at, &word, sizeof word);
	}
	for (; at < f->length; at++)
		p[at] ^= f->mask[at % sizeof f->mask];
}

size_t frame_write_header(enum frame_opcode opcode, uint64_t length, uint8_t out[FRAME_HEADER_MAX])
{
	size_t extended = extended_bytes(length);

	out[0] = (uint8_t)(FINAL | opcode);
	out[1] = (uint8_t)(extended == 8 ? LENGTH_64 : extended == 2 ? LENGTH_16 : length);
	for (size_t k = 0; k < extended; k++)
		out[2 + k] = (uint8_t)(length >> (8 * (extended - 1 - k)));
	return 2 + extended;
}
