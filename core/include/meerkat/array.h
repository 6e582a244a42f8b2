/*
 * meerkat/array.h - arrays that grow
 *
 * An array is a pointer and a count, both zero at first. The allocator knows how much room it has. Release it
 * with mk_free. It has no size limit, so check what a peer sends before you add it. Growing may move the
 * elements. The macros evaluate their arguments more than once.
 */
#ifndef MK_ARRAY_H
#define MK_ARRAY_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* As mk_realloc, but it never shrinks p, and takes spare room when it grows. New elements are not zeroed. */
MK_API void *mk_grow(void *p, size_t count, size_t element_bytes) __attribute__((returns_nonnull));

/* Makes room for count elements in all. */
#define MK_GROW(v, count) ((v) = (__typeof__(v))mk_grow((void *)(v), (count), sizeof *(v)))
/* A new last element, as in MK_PUSH(list->v, list->n) = item. The item's expression must not use v or n. */
#define MK_PUSH(v, n) (*(MK_GROW(v, (size_t)(n) + 1), &(v)[(n)++]))

MK_END_DECLS
#endif
