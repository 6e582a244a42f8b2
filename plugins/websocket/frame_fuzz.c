/*
 * websocket/frame_fuzz.c - any bytes as a sequence of frames
 *
 * An accepted header is the only encoding of its frame, its prefixes are incomplete, and unmasking agrees
 * with the definition in RFC 6455 5.3.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "frame.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

static void check_header(const uint8_t *p, size_t n, const struct frame *f)
{
	uint8_t own[FRAME_HEADER_MAX];
	size_t own_n = frame_write_header(f->opcode, f->length, own);
	struct frame ignored;

	assert(own_n + sizeof f->mask == n && own[0] == (p[0] | 0x80) && own[1] == (p[1] ^ 0x80));
	assert(memcmp(own + 2, p + 2, own_n - 2) == 0);
	assert(!frame_is_control(f) || (f->is_final && f->length <= FRAME_CONTROL_MAX));
	for (size_t k = 0; k < n; k++)
		assert(frame_parse((const char *)p, k, &ignored) == 0);
}

static void check_payload(const uint8_t *p, const struct frame *f)
{
	uint8_t *copy = malloc(f->length);

	assert(copy != NULL);
	memcpy(copy, p, f->length);
	frame_unmask(f, (char *)copy);
	for (size_t k = 0; k < f->length; k++)
		assert(copy[k] == (p[k] ^ f->mask[k % 4]));
	free(copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct frame f;
	int header;

	while ((header = frame_parse((const char *)p, n, &f)) > 0) {
		assert((size_t)header <= n);
		check_header(p, (size_t)header, &f);
		if (f.length > n - (size_t)header)
			break;
		if (f.length != 0)
			check_payload(p + header, &f);
		p += (size_t)header + f.length;
		n -= (size_t)header + f.length;
	}
	return 0;
}
