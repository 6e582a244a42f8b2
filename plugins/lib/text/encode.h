/*
 * text/encode.h - the core's encoders, with the result in an arena. Each result ends with a NUL.
 */
#ifndef LIB_ENCODE_H
#define LIB_ENCODE_H

#include <meerkat/buf.h>

static inline struct mk_str base64_str(struct mk_arena *a, const void *p, size_t n)
{
	char *out = mk_arena_alloc(a, 4 * ((n + 2) / 3) + 1);

	return (struct mk_str){ out, mk_base64_encode(out, p, n) };
}

static inline char *hex_text(struct mk_arena *a, const void *p, size_t n)
{
	char *out = mk_arena_alloc(a, 2 * n + 1);

	mk_hex_encode(out, p, n);
	return out;
}

/* The bytes in `also` stay as they are. */
static inline char *percent_text(struct mk_arena *a, struct mk_str s, const char *also)
{
	char *out = mk_arena_alloc(a, 3 * s.n + 1);

	mk_percent_encode(out, s, also);
	return out;
}

/* For a segment of a path, or a value in a query. */
static inline char *url_encode(struct mk_arena *a, const char *text)
{
	return percent_text(a, mk_strz(text), "");
}

static inline char *time_text(struct mk_arena *a, int64_t wall_ms)
{
	char *out = mk_arena_alloc(a, 32);

	mk_time_format(out, wall_ms);
	return out;
}

#endif
