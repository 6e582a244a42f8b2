/*
 * base64url.h - base64 with the alphabet for URLs, without padding (RFC 4648 5, RFC 7515 2). Any thread.
 */
#ifndef LIB_BASE64URL_H
#define LIB_BASE64URL_H

#include <meerkat/types.h>

/* The text is in a. */
const char *base64url(struct mk_arena *a, const void *p, size_t n);
/* The bytes are in a. n 0: the text is empty, or malformed. */
struct mk_str unbase64url(struct mk_arena *a, struct mk_str text);

#endif
