#include "fit.h"

#include <meerkat/utf8.h>

static struct mk_str write_with(struct mk_arena *a, const struct mk_json *root, const struct fit *f, size_t n)
{
	mk_json_put(f->object, f->key,
		mk_json_new_text(f->text.n != 0 ? mk_utf8_cut(f->text, n) : MK_STR("")));
	return mk_json_write(a, root);
}

/* Escapes make the JSON longer than the text by an unknown amount, hence the binary search. */
struct mk_str json_fit(struct mk_arena *a, const struct mk_json *root, struct fit *f, size_t max)
{
	size_t fits = 0, too_long = mk_utf8_cut(f->text, max).n;
	struct mk_str json = write_with(a, root, f, too_long);
	struct mk_arena *scratch;

	if (json.n <= max) {
		f->text.n = too_long;
		return json;
	}
	scratch = mk_arena_new();
	while (fits + 1 < too_long) {
		size_t n = fits + (too_long - fits) / 2;

		if (write_with(scratch, root, f, n).n <= max)
			fits = n;
		else
			too_long = n;
	}
	mk_arena_free(&scratch);
	f->text = mk_utf8_cut(f->text, fits);
	return write_with(a, root, f, fits);
}
