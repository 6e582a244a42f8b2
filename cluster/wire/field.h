/*
 * wire/field.h - the fields of frame bodies
 *
 * Integers are LEB128 in their shortest form, and strings have a length prefix. Any body, and any part of one
 * that has a length, may end with optional fields (tag, length, bytes). Older nodes skip those, so a minor
 * version can add some.
 *
 * After an error a reader stays bad and returns only empty values, so one check at the end is enough. It
 * borrows the bytes.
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

/* A value above max is an error. */
uint64_t mk_field_int(struct mk_fields *f, uint64_t max);
/* Eight bytes, little endian, for numbers that are usually large. */
uint64_t mk_field_u64(struct mk_fields *f);
/* n bytes as they are. */
struct mk_str mk_field_bytes(struct mk_fields *f, size_t n);
/* A string of at most max bytes. */
struct mk_str mk_field_str(struct mk_fields *f, size_t max);
/* Returns the optional number with this tag if it comes next, or else 0. */
uint64_t mk_field_tagged(struct mk_fields *f, uint8_t tag);
/* Skips the remaining optional fields. Returns 0, or -MK_EINVAL if any field was malformed. */
int mk_fields_end(struct mk_fields *f);

void mk_field_add_int(struct mk_buf *b, uint64_t v);
void mk_field_add_u64(struct mk_buf *b, uint64_t v);
void mk_field_add_str(struct mk_buf *b, struct mk_str s);
/* Appends an optional number, after all other fields. tag is below 128. */
void mk_field_add_tagged(struct mk_buf *b, uint8_t tag, uint64_t v);

#endif
