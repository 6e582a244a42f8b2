/*
 * base/utf8.c - see meerkat/utf8.h. Needs only libunistring, so that meerkatctl can use it, too.
 */
#include <meerkat/utf8.h>

#include <unistr.h>

size_t mk_utf8_count(struct mk_str text)
{
	return u8_mbsnlen((const uint8_t *)text.p, text.n);
}

struct mk_str mk_utf8_cut(struct mk_str text, size_t max)
{
	if (text.n <= max)
		return text;
	/* Only a character that begins in the last three bytes can reach beyond max. */
	for (size_t back = 1; back <= 3 && back <= max; back++)
		if (u8_mblen((const uint8_t *)text.p + max - back, text.n - max + back) > (int)back)
			return (struct mk_str){ text.p, max - back };
	return (struct mk_str){ text.p, max };
}
