/*
 * wire/field.h - what the bodies of frames are made of
 *
 * Whole numbers are LEB128 in their shortest form, texts have their length before them. Any
 * body, and any part of a body that has a length, may end with fields that only newer nodes
 * know: a tag, a length, the bytes. So a minor version can add some.
 *
 * A reader that has met a mistake stays bad, and all that it returns from then on is empty:
 * one check at the end is enough. It borrows the bytes.
 */
#ifndef MK_CLUSTER_WIRE_FIELD_H
#define MK_CLUSTER_WIRE_FIELD_H

#include "base/buf.h"

struct mk_fields { const uint8_t *p, *end; bool is_bad; };

static inline struct mk_fields mk_fields_of(struct mk_str body)
{
	const uint8_t *p = (const uint8_t *)body.p;

	return (struct mk_fields){ .p = p, .end = p + body.n };
}

/* Above max is a mistake. */
uint64_t mk_field_int(struct mk_fields *f, uint64_t max);
/* Eight bytes, little endian: for numbers that are mostly large. */
uint64_t mk_field_u64(struct mk_fields *f);
/* n bytes as they are. */
struct mk_str mk_field_bytes(struct mk_fields *f, size_t n);
/* A length of at most max, and so many bytes. */
struct mk_str mk_field_str(struct mk_fields *f, size_t max);
/* Of the fields that older nodes skip, the number with this tag, if it comes next; else 0. */
uint64_t mk_field_tagged(struct mk_fields *f, uint8_t tag);
/* Skips the fields that only newer nodes know; 0, or -MK_EINVAL if anything was wrong. */
int mk_fields_end(struct mk_fields *f);

void mk_field_add_int(struct mk_buf *b, uint64_t v);
void mk_field_add_u64(struct mk_buf *b, uint64_t v);
void mk_field_add_str(struct mk_buf *b, struct mk_str s);
/* At the end of a body; tag is below 128. */
void mk_field_add_tagged(struct mk_buf *b, uint8_t tag, uint64_t v);

#endif
