/*
 * wire/delta_fuzz.c - any bytes as a difference from other bytes, and as new bytes to encode
 *
 * The first byte says how many of the following ones are the earlier bytes.
 */
#include "base/assert.h"
#include "cluster/wire/delta.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	if (n == 0 || p[0] >= n)
		return 0;
	const struct mk_str before = { (const char *)p + 1, p[0] };
	const struct mk_str rest = { before.p + before.n, n - 1 - before.n };
	struct mk_buf field = { 0 }, out = { 0 };
	struct mk_fields f = mk_fields_of(rest);

	mk_field_delta(&f, before, &out);
	mk_assert(out.n <= n);

	mk_field_add_delta(&field, before, rest);
	f = mk_fields_of((struct mk_str){ field.p, field.n });
	mk_assert(mk_field_delta(&f, before, &out) && f.p == f.end);
	mk_assert(mk_str_eq((struct mk_str){ out.p, out.n }, rest));
	mk_buf_free(&field);
	mk_buf_free(&out);
	return 0;
}
