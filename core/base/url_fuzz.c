/*
 * base/url_fuzz.c - any text as a URL
 *
 * The host of an accepted URL lies within the text, and has no character that ends a host for other parsers.
 */
#include <meerkat/url.h>

#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	char *text = mk_strndup(n != 0 ? (const char *)p : "", n);
	struct mk_url u;

	if (mk_url_parse(text, &u) == 0) {
		mk_assert(u.port != 0 && u.host.n != 0 && u.host.p > text);
		mk_assert(strcspn(u.host.p, "/?#@\\ ") >= u.host.n);
		mk_assert((mk_url_check(text) != NULL) == u.has_userinfo);
	} else {
		mk_assert(mk_url_check(text) != NULL);
	}
	mk_free(text);
	return 0;
}
