#include "base64url.h"

const char *base64url(struct mk_arena *a, const void *p, size_t n)
{
	char *out = mk_arena_alloc(a, 4 * ((n + 2) / 3) + 1);

	mk_base64_encode(out, p, n);
	for (char *c = out; *c != '\0'; c++)
		*c = *c == '+' ? '-' : *c == '/' ? '_' : *c == '=' ? '\0' : *c;
	return out;
}

struct mk_str unbase64url(struct mk_arena *a, struct mk_str text)
{
	char *b = mk_arena_alloc(a, text.n + 4);
	size_t n = text.n;

	for (size_t i = 0; i < n; i++) {
		if (text.p[i] == '+' || text.p[i] == '/')
			return MK_STR_NONE;
		b[i] = text.p[i] == '-' ? '+' : text.p[i] == '_' ? '/' : text.p[i];
	}
	while (n % 4 != 0)
		b[n++] = '=';
	char *out = mk_arena_alloc(a, 3 * (n / 4) + 1);
	int out_n = mk_base64_decode(out, b, n);
	return out_n > 0 ? (struct mk_str){ out, (size_t)out_n } : MK_STR_NONE;
}
