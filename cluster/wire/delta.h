/*
 * wire/delta.h - a field that has bytes as their difference from earlier ones
 *
 * It has two lengths: of the head, and of the tail that both share. The head follows as pairs: a number of
 * bytes that are unchanged at their position, and a string of new ones. That suits records in which fields of
 * a fixed size and one address differ.
 */
#ifndef MK_CLUSTER_WIRE_DELTA_H
#define MK_CLUSTER_WIRE_DELTA_H

#include "cluster/wire/field.h"

/* If `before` is empty, the field can be read with any. */
void mk_field_add_delta(struct mk_buf *b, struct mk_str before, struct mk_str now);
/* Replaces the contents of out, which must not hold `before`. False if the field is malformed. */
bool mk_field_delta(struct mk_fields *f, struct mk_str before, struct mk_buf *out);

#endif
