/*
 * portable/source.c - recognises the source of a document, since a site may have several
 */
#include "import.h"

#include <meerkat/hash.h>

#define UNNAMED "file"

void source_read(struct importing *x, const struct mk_elem *root)
{
	const char *text = mk_elem_attr(root, MK_PORTABLE_SOURCE),
		   *lacks = mk_elem_attr(root, MK_PORTABLE_LACKS),
		   *unread = mk_elem_attr(root, MK_PORTABLE_UNREAD);

	x->has_named_source = text != NULL;
	x->lacks = lacks != NULL ? mk_strdup(lacks) : NULL;
	x->unread = unread != NULL ? mk_strdup(unread) : NULL;
	if (mk_parse_int(mk_strz(mk_elem_attr(root, MK_PORTABLE_OLDEST_OF_ALL)), 0, INT64_MAX,
		    &x->oldest_of_all_ms) < 0)
		x->oldest_of_all_ms = -1;
	if (text == NULL)
		text = UNNAMED;
	const size_t n = strcspn(text, ":");
	const char *name = x->c->source != NULL ? x->c->source : text + n + (text[n] != '\0');

	x->source.kind = mk_fnv64(MK_FNV64_INIT, (struct mk_str){ text, n });
	x->source.id = mk_fnv64(mk_fnv64_step(x->source.kind, ':'), mk_strz(name));
}

bool source_is_named(const struct source *s)
{
	return s->id != 0 && s->kind != mk_fnv64(MK_FNV64_INIT, mk_strz(UNNAMED));
}

static bool has_word(const char *words, const char *word)
{
	for (const char *p = words; p != NULL && *p != '\0'; p += strspn(p, " ")) {
		const size_t n = strcspn(p, " ");

		if (mk_str_eqz((struct mk_str){ p, n }, word))
			return true;
		p += n;
	}
	return false;
}

bool source_lacks(const struct importing *x, const char *word)
{
	return has_word(x->lacks, word);
}

bool source_has_lost(const struct importing *x, const char *word)
{
	return has_word(x->unread, word);
}

/*
 * An account or a room is listed by one source of a kind. So a sync from a database of another name continues
 * that one, as the live database does its copy. Additions may well come from two databases, and those in a
 * file that names no source from anywhere.
 */
size_t source_find_section(const struct importing *x, const struct account *a, const struct baseline *b)
{
	size_t found = SIZE_MAX, first, end;
	struct source s;

	for (size_t k = 0; baseline_section(b, k, &s, &first, &end); k++) {
		const bool continues = a->must_exist
			? s.id == 0 && !x->has_named_source
			: s.id == 0 || (s.kind == x->source.kind && import_compares(x, a));

		if (s.id == x->source.id)
			return k;
		if (continues && found == SIZE_MAX)
			found = k;
	}
	return found;
}
