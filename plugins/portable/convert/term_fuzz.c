/*
 * convert/term_fuzz.c - any bytes as Erlang terms: as text, in the external format, and as options
 *
 * The text does not end with a NUL, like a mapped file.
 */
#include "convert.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

/* What becomes an element must be XML, or the whole document would be refused. */
static void use(struct mk_arena *a, const struct term *t)
{
	const struct mk_elem *e = term_elem(a, t, "jabber:client");

	if (e != NULL)
		mk_assert(mk_utf8_valid(mk_elem_write(a, e).p, mk_elem_write(a, e).n));
	mk_assert(term_jid(a, t) != NULL && term_text(a, term_get(t, "name")) != NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct mk_arena *a = mk_arena_new();
	const char *text = (const char *)p, *end = text + n;
	struct term *t;

	for (const char *at = text; term_next(a, &at, end, &t) > 0;) {
		mk_assert(t->source.p >= text && t->source.p + t->source.n < at && at <= end);
		use(a, t);
	}
	if (n != 0) {
		use(a, term_decode(a, text, n));
		use(a, term_options(a, mk_arena_strndup(a, text, n)));
	}
	mk_arena_free(&a);
	return 0;
}
