/*
 * tls/hello_fuzz.c - the ClientHello parser on any input: its results must lie inside the input
 */
#include <stdint.h>
#include "base/assert.h"
#include "tls/hello.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	char *copy = memcpy(mk_alloc(n + 1), p, n);
	struct mk_hello h;

	if (mk_hello_from_records(copy, n, &h) == 0) {
		struct mk_str s = h.server_name;

		mk_assert(!mk_hello_has_key_share(h, 29) || h.key_shares.n > 4);
		do {
			mk_assert(s.n == 0 || (s.p >= copy && s.p + s.n <= copy + n));
			s = mk_hello_next_protocol(&h);
		} while (s.n > 0);
	}
	mk_free(copy);
	return 0;
}
