/*
 * vcard/fields.c - extracts the searchable fields of a vCard
 */
#include "vcard.h"

#include <meerkat/buf.h>
#include <meerkat/words.h>

/* Where a field is: an element, or one in it. */
static const struct { enum mk_vcard_field field; const char *outer, *inner; } places[] = {
	{ MK_VCARD_FN, "FN", NULL }, { MK_VCARD_FIRST, "N", "GIVEN" }, { MK_VCARD_MIDDLE, "N", "MIDDLE" },
	{ MK_VCARD_LAST, "N", "FAMILY" }, { MK_VCARD_NICK, "NICKNAME", NULL },
	{ MK_VCARD_BDAY, "BDAY", NULL }, { MK_VCARD_CTRY, "ADR", "CTRY" },
	{ MK_VCARD_LOCALITY, "ADR", "LOCALITY" }, { MK_VCARD_EMAIL, "EMAIL", "USERID" },
	{ MK_VCARD_ORGNAME, "ORG", "ORGNAME" }, { MK_VCARD_ORGUNIT, "ORG", "ORGUNIT" },
};

/* The first non-empty value: people have several addresses, and not all are filled in. */
static struct mk_str value(const struct mk_elem *vcard, const char *outer, const char *inner)
{
	struct mk_str text = { NULL, 0 };

	for (const struct mk_elem *e = mk_elem_first(vcard); e != NULL && text.n == 0; e = mk_elem_next(e))
		if (mk_elem_is(e, outer, NS_VCARD))
			text = inner != NULL ? mk_elem_child_text(e, inner, NS_VCARD) : mk_elem_text(e);
	return text;
}

struct mk_str fields_join(struct mk_arena *a, const struct mk_jid *user, const struct mk_elem *vcard)
{
	struct mk_str v[MK_VCARD_FIELD_COUNT] = { [MK_VCARD_USER] = mk_jid_local(user) };
	size_t n = 0, at = 0;
	char *out;

	for (size_t k = 0; k < sizeof places / sizeof *places; k++)
		v[places[k].field] = value(vcard, places[k].outer, places[k].inner);
	for (int f = 0; f < MK_VCARD_FIELD_COUNT; f++)
		n += v[f].n + 1;
	out = mk_arena_alloc(a, n + 1);
	for (int f = 0; f < MK_VCARD_FIELD_COUNT; f++) {
		for (size_t k = 0; k < v[f].n; k++)
			out[at++] = v[f].p[k] == '\n' ? ' ' : v[f].p[k];
		out[at++] = '\n';
	}
	return mk_words_to_store(a, (struct mk_str){ out, at });
}

void fields_split(struct mk_str lines, struct mk_str out[MK_VCARD_FIELD_COUNT])
{
	for (int f = 0; f < MK_VCARD_FIELD_COUNT; f++) {
		const char *end = lines.n != 0 ? memchr(lines.p, '\n', lines.n) : NULL;
		out[f] = (struct mk_str){ lines.p, end != NULL ? (size_t)(end - lines.p) : lines.n };
		lines.p += out[f].n + (end != NULL);
		lines.n -= out[f].n + (end != NULL);
	}
}

/* As storage sees words (meerkat/store.h): letters and digits; all beyond ASCII are letters. */
static bool is_letter(char c)
{
	return (unsigned char)c >= 0x80 || (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') ||
	       (c >= 'A' && c <= 'Z');
}

/* Returns the next word, and advances *text past it. Empty at the end. */
static struct mk_str word(struct mk_str *text)
{
	struct mk_str w;

	while (text->n > 0 && !is_letter(*text->p)) {
		text->p++;
		text->n--;
	}
	w = (struct mk_str){ text->p, 0 };
	while (w.n < text->n && is_letter(w.p[w.n]))
		w.n++;
	text->p += w.n;
	text->n -= w.n;
	return w;
}

static bool has_words(struct mk_str text, struct mk_str asked)
{
	for (struct mk_str a = word(&asked); a.n != 0; a = word(&asked)) {
		struct mk_str left = text, w = word(&left);
		while (w.n != 0 && (w.n < a.n || memcmp(w.p, a.p, a.n) != 0))
			w = word(&left);
		if (w.n == 0)
			return false;
	}
	return true;
}

bool fields_match(struct mk_str text, struct mk_str asked)
{
	if (asked.n == 0)
		return true;
	struct mk_arena *a = mk_arena_new();
	bool is_found = has_words(mk_words_to_store(a, mk_words_fold(a, text)),
		mk_words_to_find(a, mk_words_fold(a, asked)));

	mk_arena_free(&a);
	return is_found;
}

bool fields_photo(const struct mk_elem *vcard, char out[41])
{
	const struct mk_elem *photo = mk_elem_child(vcard, "PHOTO", NS_VCARD);
	struct mk_str text = photo != NULL ? mk_elem_child_text(photo, "BINVAL", NS_VCARD) : MK_STR_NONE;
	uint8_t *bytes = mk_alloc(3 * (text.n / 4) + 1), sha1[20];
	int len = mk_base64_decode_lines(bytes, text.p, text.n);

	if (len > 0) {
		mk_hash_digest(MK_SHA1, bytes, (size_t)len, sha1);
		mk_hex_encode(out, sha1, sizeof sha1);
	}
	mk_free(bytes);
	return len > 0;
}
