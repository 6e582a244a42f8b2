/*
 * proxy65/socks5_fuzz.c - the handshake stays within its buffer, and accepts only hashes
 */
#include <assert.h>

#include "socks5.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct socks5 s = { 0 };

	for (size_t k = 0; k < n && s.state < SOCKS5_DONE; k++) {
		assert(s.n < sizeof s.message);
		struct mk_str reply = socks5_feed(&s, p[k]);
		assert(s.state != SOCKS5_FAILED || reply.n != 0);
	}
	for (int k = 0; s.state == SOCKS5_DONE && k < SOCKS5_HASH; k++)
		assert(memchr("0123456789abcdef", s.hash[k], 16) != NULL);
	return 0;
}
