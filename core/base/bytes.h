/*
 * base/bytes.h - looking at short strings on the path of every stanza
 */
#ifndef MK_BASE_BYTES_H
#define MK_BASE_BYTES_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/* memcmp(a, b, n) == 0. From 4 to 32 bytes, as nearly all names and addresses have, it compares two pieces
 * that overlap, and needs no call. */
static inline __attribute__((always_inline)) bool mk_bytes_eq(const void *a, const void *b, size_t n)
{
	const char *p = a, *q = b;

	if (n - 16 <= 16)
		return memcmp(p, q, 16) == 0 && memcmp(p + n - 16, q + n - 16, 16) == 0;
	if (n - 8 < 8)
		return memcmp(p, q, 8) == 0 && memcmp(p + n - 8, q + n - 8, 8) == 0;
	if (n - 4 < 4)
		return memcmp(p, q, 4) == 0 && memcmp(p + n - 4, q + n - 4, 4) == 0;
	return memcmp(p, q, n) == 0;
}

/* Whether it has 8 to 32 bytes, all from 1 to 127. A zero byte minus one has its top bit set. */
static inline bool mk_is_short_ascii(const char *p, size_t n)
{
	const uint64_t ones = UINT64_C(0x0101010101010101);
	uint64_t w[4];

	if (n - 8 > 24)
		return false;
	memcpy(&w[0], p, 8);
	memcpy(&w[1], p + n - 8, 8);
	w[2] = w[3] = ones;
	if (n > 16) {
		memcpy(&w[2], p + 8, 8);
		memcpy(&w[3], p + n - 16, 8);
	}
	return ((w[0] | (w[0] - ones) | w[1] | (w[1] - ones) | w[2] | (w[2] - ones) | w[3] | (w[3] - ones)) &
		ones << 7) == 0;
}

#endif
