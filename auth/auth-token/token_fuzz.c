/*
 * auth-token/token_fuzz.c - any bytes as a token
 *
 * Each field of an accepted token lies within the part that its signature covers.
 */
#include "token.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

static bool is_signed(const struct token *t, struct mk_str field)
{
	return field.n == 0 || (field.p > t->body.p && field.p + field.n <= t->body.p + t->body.n);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct token t;

	if (!token_read((struct mk_str){ (const char *)p, n }, &t))
		return 0;
	assert(t.kind <= PROVISION && t.jid.n != 0 && t.expiry.n != 0 && credential_of(&t) >= 0);
	assert(is_signed(&t, t.jid) && is_signed(&t, t.expiry) && is_signed(&t, t.rest));
	assert(t.body.p == (const char *)p && t.body.n + 1 + t.mac.n == n && t.mac.n == MAC_SIZE);
	return 0;
}
