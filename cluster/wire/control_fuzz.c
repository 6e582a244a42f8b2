/*
 * wire/control_fuzz.c - arbitrary bytes from another node
 *
 * A frame that is accepted must survive a round trip.
 */
#include "base/assert.h"
#include "cluster/wire/control.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	static struct mk_control c, again;
	struct mk_buf b = { 0 }, b2 = { 0 };
	struct mk_frame f;
	int r;

	while ((r = mk_frame_read(p, n, MK_FRAME_CONTROL_MAX, &f)) > 0) {
		mk_assert((size_t)r <= n && f.body.n == (size_t)r - MK_FRAME_HEAD);
		p += r;
		n -= (size_t)r;
		if (mk_control_read(&f, &c) < 0)
			continue;
		mk_buf_clear(&b);
		mk_control_write(&b, &c);
		r = mk_frame_read(b.p, b.n, MK_FRAME_CONTROL_MAX, &f);
		mk_assert(r == (int)b.n && mk_control_read(&f, &again) == 0);
		mk_buf_clear(&b2);
		mk_control_write(&b2, &again);
		mk_assert(mk_str_eq((struct mk_str){ b.p, b.n }, (struct mk_str){ b2.p, b2.n }));
	}
	mk_buf_free(&b);
	mk_buf_free(&b2);
	return 0;
}
