/*
 * riak/pb.h - the wire format of Protocol Buffers
 *
 * Used for Riak's messages and for the objects that this backend stores. Pure functions; any thread.
 */
#ifndef RIAK_PB_H
#define RIAK_PB_H

#include <meerkat/types.h>

/* A message that is being written. Initialise it with the arena in which it grows. */
struct pb_out { struct mk_arena *arena; char *p; size_t n, capacity; };

void pb_add_raw(struct pb_out *o, struct mk_str bytes);
void pb_add_number(struct pb_out *o, uint32_t field, uint64_t value);
/* A string, or an embedded message. */
void pb_add_bytes(struct pb_out *o, uint32_t field, struct mk_str bytes);
static inline struct mk_str pb_written(const struct pb_out *o) { return (struct mk_str){ o->p, o->n }; }

struct pb_field {
	uint32_t id;
	uint64_t number;               /* of a varint, otherwise 0              */
	struct mk_str bytes;           /* points into the message; p is NULL for a varint */
};
/* Takes the first field off *rest. False at the end, and if the field is malformed; then *rest is not
 * empty. */
bool pb_next(struct mk_str *rest, struct pb_field *out);
/* The same for the next field of this id that is no varint. */
bool pb_next_bytes(struct mk_str *rest, uint32_t id, struct mk_str *out);
/* Whether all fields are well-formed. It does not look into embedded messages. */
bool pb_is_valid(struct mk_str message);
/* The first field of this id. If there is none, p is NULL or the number is 0. */
struct mk_str pb_bytes(struct mk_str message, uint32_t id);
uint64_t pb_number(struct mk_str message, uint32_t id);

#endif
