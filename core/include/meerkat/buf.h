/*
 * meerkat/buf.h - a byte buffer that grows, and a hex encoder
 *
 * A zeroed buffer is empty, and its p is NULL. Appending cannot fail, and may move p. A buffer has no size
 * limit, so check what a peer sends before you append it. One thread at a time.
 */
#ifndef MK_BUF_H
#define MK_BUF_H

#include <stdarg.h>
#include <meerkat/types.h>

MK_BEGIN_DECLS

/* n of the cap bytes at p are in use. The owner may lower n, or keep p and release it with mk_free. */
struct mk_buf {
	char *p;
	size_t n, cap;
};

/* The slow path of mk_buf_need, which is the one to call. */
MK_API void mk_buf_grow(struct mk_buf *b, size_t more);

/* Makes room for `more` bytes, and returns b->p + b->n, never NULL. Add what you write there to b->n. */
static inline char *mk_buf_need(struct mk_buf *b, size_t more)
{
	if (__builtin_expect(b->cap - b->n <= more, 0))
		mk_buf_grow(b, more);
	return b->p + b->n;
}

/* p must not point into b. It may be NULL if n is 0. */
static inline void mk_buf_add(struct mk_buf *b, const void *p, size_t n)
{
	char *end = mk_buf_need(b, n);

	if (n > 0)
		memcpy(end, p, n);
	b->n += n;
}

/* Appends a string without its NUL. */
static inline void mk_buf_addz(struct mk_buf *b, const char *z)
{
	mk_buf_add(b, z, strlen(z));
}

static inline void mk_buf_addc(struct mk_buf *b, char c)
{
	*mk_buf_need(b, 1) = c;
	b->n++;
}

#define MK_BUF_LIT(b, lit) mk_buf_add((b), "" lit, sizeof(lit) - 1)

/* These append too. No argument may point into b. */
MK_API void mk_buf_printf(struct mk_buf *b, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
MK_API void mk_buf_vprintf(struct mk_buf *b, const char *fmt, va_list ap)
	__attribute__((format(printf, 2, 0)));

/* Writes a NUL after the last byte, without counting it in b->n. Returns b->p. */
MK_API char *mk_buf_z(struct mk_buf *b);

/* Empties b, and keeps its memory. */
static inline void mk_buf_clear(struct mk_buf *b)
{
	b->n = 0;
}

/* Empties b, and releases its memory. b can be used again. */
MK_API void mk_buf_free(struct mk_buf *b);

/* mk_buf_add and mk_buf_free for bytes that may hold a password: they overwrite memory before freeing it. */
MK_API void mk_buf_add_secret(struct mk_buf *b, const void *p, size_t n);
MK_API void mk_buf_free_secret(struct mk_buf *b);

/* Writes 2 * n lower-case digits and a NUL to out, which must not overlap p. Returns 2 * n. */
static inline size_t mk_hex_encode(char *out, const void *p, size_t n)
{
	static const char digits[] = "0123456789abcdef";
	const unsigned char *bytes = (const unsigned char *)p;

	for (size_t k = 0; k < n; k++) {
		out[2 * k] = digits[bytes[k] >> 4];
		out[2 * k + 1] = digits[bytes[k] & 15];
	}
	out[2 * n] = '\0';
	return 2 * n;
}

MK_END_DECLS
#endif
