/*
 * store/words_fuzz.c - any bytes as a text to search, and as a query
 *
 * The stored form begins with the text, and UTF-8 stays UTF-8, which databases insist on.
 */
#include <meerkat/words.h>

#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	const struct mk_str text = { (const char *)p, n };
	struct mk_arena *a = mk_arena_new();
	const struct mk_str stored = mk_words_to_store(a, text);
	const struct mk_str query = mk_words_to_find(a, text);
	const struct mk_str folded = mk_words_fold(a, text);

	mk_assert(stored.n >= n && mk_str_eq((struct mk_str){ stored.p, n }, text));
	mk_assert(query.n <= n && query.p[query.n] == '\0' && folded.p[folded.n] == '\0');
	if (mk_utf8_valid(text.p, n))
		mk_assert(mk_utf8_valid(stored.p, stored.n) && mk_utf8_valid(query.p, query.n) &&
			mk_utf8_valid(folded.p, folded.n));
	mk_arena_free(&a);
	return 0;
}
