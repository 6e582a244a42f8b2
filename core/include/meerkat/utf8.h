/*
 * meerkat/utf8.h - counting and cutting UTF-8 text. Any thread.
 */
#ifndef MK_UTF8_H
#define MK_UTF8_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* The number of code points. Each sequence of bytes that is not UTF-8 counts as one. */
MK_API size_t mk_utf8_count(struct mk_str text);
/* The longest beginning of text that has at most max bytes, and cuts no character in two. */
MK_API struct mk_str mk_utf8_cut(struct mk_str text, size_t max);

MK_END_DECLS
#endif
