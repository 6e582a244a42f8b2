/*
 * wire/field.c - numbers and texts in frames
 *
 * Any thread; no state.
 */
#include <endian.h>
#include "cluster/wire/field.h"
#include "base/ban.h"

static void set_bad(struct mk_fields *f)
{
	f->is_bad = true;
	f->p = f->end;
}

uint64_t mk_field_int(struct mk_fields *f, uint64_t max)
{
	uint64_t v = 0;

	for (unsigned shift = 0; f->p < f->end && shift < 64; shift += 7) {
		uint8_t c = *f->p++;

		/* The tenth byte has room for one bit. */
		if (shift == 63 && c > 1)
			break;
		v |= (uint64_t)(c & 127) << shift;
		if (c >= 128)
			continue;
		/* A last byte of 0 means that the number has a shorter form. */
		if ((c == 0 && shift > 0) || v > max)
			break;
		return v;
	}
	set_bad(f);
	return 0;
}

struct mk_str mk_field_bytes(struct mk_fields *f, size_t n)
{
	struct mk_str s = { (const char *)f->p, n };

	if (f->is_bad || (size_t)(f->end - f->p) < n) {
		set_bad(f);
		return MK_STR_NONE;
	}
	f->p += n;
	return s;
}

uint64_t mk_field_u64(struct mk_fields *f)
{
	struct mk_str s = mk_field_bytes(f, 8);
	uint64_t v = 0;

	if (s.n == 8)
		memcpy(&v, s.p, 8);
	return le64toh(v);
}

struct mk_str mk_field_str(struct mk_fields *f, size_t max)
{
	return mk_field_bytes(f, mk_field_int(f, max));
}

uint64_t mk_field_tagged(struct mk_fields *f, uint8_t tag)
{
	if (f->p == f->end || *f->p != tag)
		return 0;
	f->p++;
	if (mk_field_int(f, 8) != 8)
		set_bad(f);
	return mk_field_u64(f);
}

int mk_fields_end(struct mk_fields *f)
{
	while (f->p < f->end) {
		mk_field_int(f, UINT64_MAX);
		mk_field_str(f, SIZE_MAX);
	}
	return f->is_bad ? -MK_EINVAL : 0;
}

void mk_field_add_int(struct mk_buf *b, uint64_t v)
{
	for (; v >= 128; v >>= 7)
		mk_buf_addc(b, (char)(v | 128));
	mk_buf_addc(b, (char)v);
}

void mk_field_add_u64(struct mk_buf *b, uint64_t v)
{
	v = htole64(v);
	mk_buf_add(b, &v, sizeof(v));
}

void mk_field_add_str(struct mk_buf *b, struct mk_str s)
{
	mk_field_add_int(b, s.n);
	if (s.n > 0)
		mk_buf_add(b, s.p, s.n);
}

void mk_field_add_tagged(struct mk_buf *b, uint8_t tag, uint64_t v)
{
	mk_field_add_int(b, tag);
	mk_field_add_int(b, sizeof(v));
	mk_field_add_u64(b, v);
}
