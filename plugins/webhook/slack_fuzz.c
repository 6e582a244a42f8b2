/*
 * webhook/slack_fuzz.c - the text of any JSON is UTF-8, and fits into its buffer
 */
#include <assert.h>

#include "slack.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_str text = slack_text(a, (struct mk_str){ (const char *)data, n });

	assert(text.n == 0 || (text.n <= n && mk_utf8_valid(text.p, text.n)));
	mk_arena_free(&a);
	return 0;
}
