/*
 * wire/frame.c - frame headers
 *
 * Any thread; no state.
 */
#include <endian.h>
#include "base/assert.h"
#include "cluster/wire/frame.h"
#include "base/ban.h"

struct head { uint32_t body_n; uint8_t type, flags; uint16_t reserved; uint64_t seq; };
_Static_assert(sizeof(struct head) == MK_FRAME_HEAD, "other versions read it at these places");
_Static_assert(offsetof(struct head, type) == 4 && offsetof(struct head, reserved) == 6 &&
	offsetof(struct head, seq) == 8, "other versions read it at these places");

int mk_frame_read(const void *p, size_t n, uint32_t body_max, struct mk_frame *out)
{
	struct head h;
	uint32_t body_n;

	mk_assert(body_max <= INT32_MAX - MK_FRAME_HEAD);
	if (n < sizeof(h))
		return 0;
	memcpy(&h, p, sizeof(h));
	body_n = le32toh(h.body_n);
	if (body_n > body_max)
		return -MK_EINVAL;
	if (n - sizeof(h) < body_n)
		return 0;
	*out = (struct mk_frame){
		.type = h.type, .flags = h.flags, .reserved = le16toh(h.reserved), .seq = le64toh(h.seq),
		.body = { (const char *)p + sizeof(h), body_n },
	};
	return (int)(sizeof(h) + body_n);
}

void mk_frame_head(void *out, const struct mk_frame *f)
{
	struct head h = { .body_n = htole32((uint32_t)f->body.n), .type = f->type, .flags = f->flags,
		.reserved = htole16(f->reserved), .seq = htole64(f->seq) };

	memcpy(out, &h, sizeof(h));
}

size_t mk_frame_begin(struct mk_buf *b, const struct mk_frame *f)
{
	size_t at = b->n;

	mk_frame_head(mk_buf_need(b, MK_FRAME_HEAD), f);
	b->n += MK_FRAME_HEAD;
	return at;
}

void mk_frame_end(struct mk_buf *b, size_t at)
{
	uint32_t body_n = htole32((uint32_t)(b->n - at - MK_FRAME_HEAD));

	memcpy(b->p + at, &body_n, sizeof(body_n));
}
