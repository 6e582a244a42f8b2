/*
 * base/control.h - characters that a terminal obeys instead of showing them
 */
#ifndef MK_BASE_CONTROL_H
#define MK_BASE_CONTROL_H

#include <stddef.h>

/*
 * If n bytes (at least 1) of UTF-8 begin with such a character, its length, and *code_out is its code point;
 * otherwise 0. They are the C0 and C1 controls, DEL, the line and paragraph separators, and the
 * bidirectional embeddings, overrides and isolates, which reorder the rest of a line.
 */
static inline size_t mk_control_at(const char *text, size_t n, unsigned *code_out)
{
	const unsigned char *s = (const unsigned char *)text;

	*code_out = s[0];
	if (s[0] < 0x20 || s[0] == 0x7f)
		return 1;
	if (s[0] == 0xc2 && n > 1 && s[1] >= 0x80 && s[1] < 0xa0) {
		*code_out = s[1];
		return 2;
	}
	if (s[0] != 0xe2 || n < 3)
		return 0;
	*code_out = 0x2000u | (s[1] & 0x3fu) << 6 | (s[2] & 0x3fu);
	if (*code_out >= 0x2028 && *code_out <= 0x202e)
		return 3;
	return *code_out >= 0x2066 && *code_out <= 0x2069 ? 3 : 0;
}

#endif
