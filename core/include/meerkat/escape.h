/*
 * meerkat/escape.h - hex digits, percent signs and JSON's quotes
 *
 * Pure functions. Any thread.
 */
#ifndef MK_ESCAPE_H
#define MK_ESCAPE_H

#include <meerkat/buf.h>

MK_BEGIN_DECLS

/* The value of a digit in either case, or -1. */
static inline int mk_hex_digit(int c)
{
	return c >= '0' && c <= '9'                      ? c - '0'
		: (c | 0x20) >= 'a' && (c | 0x20) <= 'f' ? (c | 0x20) - 'a' + 10
							 : -1;
}

/* The value of so many digits, at most 15, or -1. Reads nothing behind a character that is no digit. */
static inline int64_t mk_hex_number(const char *p, int digits)
{
	int64_t value = 0;

	for (int k = 0; k < digits; k++) {
		if (mk_hex_digit(p[k]) < 0)
			return -1;
		value = value * 16 + mk_hex_digit(p[k]);
	}
	return value;
}

/* Decodes %XX, and turns '+' into plus. out has room for s.n + 1 bytes, gets a NUL, and may be s.p. A '%'
 * without two digits stays as it is. False: there was one, or the result has a NUL or is not UTF-8. */
MK_API bool mk_percent_decode(char *out, struct mk_str s, char plus);

/* Appends s, which is UTF-8, as a JSON string with its quotes. */
MK_API void mk_buf_add_json_string(struct mk_buf *b, struct mk_str s);

MK_END_DECLS
#endif
