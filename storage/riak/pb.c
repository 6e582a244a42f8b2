/*
 * riak/pb.c - the wire format of Protocol Buffers
 */
#include "pb.h"

enum wire_type { VARINT = 0, FIXED64 = 1, BYTES = 2, FIXED32 = 5 };
#define VARINT_MAX 10                  /* bytes                                 */

void pb_add_raw(struct pb_out *o, struct mk_str bytes)
{
	if (bytes.n == 0)
		return;
	if (o->capacity - o->n < bytes.n) {
		o->capacity = 2 * o->capacity + bytes.n + 128;
		char *p = mk_arena_alloc(o->arena, o->capacity);

		if (o->n != 0)
			memcpy(p, o->p, o->n);
		o->p = p;
	}
	memcpy(o->p + o->n, bytes.p, bytes.n);
	o->n += bytes.n;
}

static void add_varint(struct pb_out *o, uint64_t value)
{
	char bytes[VARINT_MAX];
	size_t n = 0;

	for (; value >= 0x80; value >>= 7)
		bytes[n++] = (char)(value | 0x80);
	bytes[n++] = (char)value;
	pb_add_raw(o, (struct mk_str){ bytes, n });
}

void pb_add_number(struct pb_out *o, uint32_t field, uint64_t value)
{
	add_varint(o, (uint64_t)field << 3 | VARINT);
	add_varint(o, value);
}

void pb_add_bytes(struct pb_out *o, uint32_t field, struct mk_str bytes)
{
	add_varint(o, (uint64_t)field << 3 | BYTES);
	add_varint(o, bytes.n);
	pb_add_raw(o, bytes);
}

static bool take_varint(struct mk_str *s, uint64_t *out)
{
	uint64_t value = 0;

	for (size_t k = 0; k < s->n && k < VARINT_MAX; k++) {
		value |= (uint64_t)(s->p[k] & 0x7f) << 7 * k;
		if ((s->p[k] & 0x80) == 0) {
			*s = (struct mk_str){ s->p + k + 1, s->n - k - 1 };
			*out = value;
			return true;
		}
	}
	return false;
}

bool pb_next(struct mk_str *rest, struct pb_field *out)
{
	struct mk_str s = *rest;
	uint64_t tag, value = 0;

	if (!take_varint(&s, &tag) || tag >> 3 == 0 || tag > UINT32_MAX)
		return false;
	uint32_t id = (uint32_t)(tag >> 3), type = tag & 7;

	if (type == FIXED64 || type == FIXED32)
		value = type == FIXED64 ? 8 : 4;
	else if ((type != VARINT && type != BYTES) || !take_varint(&s, &value))
		return false;
	if (type == VARINT) {
		*out = (struct pb_field){ .id = id, .number = value };
		*rest = s;
		return true;
	}
	if (value > s.n)
		return false;
	*out = (struct pb_field){ .id = id, .bytes = { s.p, (size_t)value } };
	*rest = (struct mk_str){ s.p + value, s.n - (size_t)value };
	return true;
}

bool pb_next_bytes(struct mk_str *rest, uint32_t id, struct mk_str *out)
{
	for (struct pb_field f; pb_next(rest, &f); )
		if (f.id == id && f.bytes.p != NULL) {
			*out = f.bytes;
			return true;
		}
	return false;
}

bool pb_is_valid(struct mk_str message)
{
	for (struct pb_field f; message.n != 0; )
		if (!pb_next(&message, &f))
			return false;
	return true;
}

struct mk_str pb_bytes(struct mk_str message, uint32_t id)
{
	struct mk_str found = MK_STR_NONE;

	pb_next_bytes(&message, id, &found);
	return found;
}

uint64_t pb_number(struct mk_str message, uint32_t id)
{
	for (struct pb_field f; pb_next(&message, &f); )
		if (f.id == id)
			return f.number;
	return 0;
}
