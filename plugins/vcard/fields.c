/*
 * vcard/fields.c - extracts the searchable fields of a vCard
 */
#include "vcard.h"

#include <meerkat/buf.h>
#include <meerkat/url.h>
#include <meerkat/utf8.h>
#include <meerkat/words.h>

#include "../lib/text/text.h"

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

static void add_line(struct mk_buf *b, struct mk_str text)
{
	for (size_t k = 0; k < text.n; k++)
		mk_buf_add(b, text.p[k] == '\n' ? " " : &text.p[k], 1);
	mk_buf_add(b, "\n", 1);
}

struct mk_str fields_join(struct mk_arena *a, const struct mk_jid *user, const struct mk_elem *vcard)
{
	struct mk_str v[MK_VCARD_FIELD_COUNT] = { [MK_VCARD_USER] = mk_jid_local(user) };
	struct mk_buf b = { 0 };

	for (size_t k = 0; k < sizeof places / sizeof *places; k++)
		v[places[k].field] = value(vcard, places[k].outer, places[k].inner);
	for (int f = 0; f < MK_VCARD_FIELD_COUNT; f++)
		add_line(&b, v[f]);
	for (const struct mk_elem *e = mk_elem_first(vcard); e != NULL; e = mk_elem_next(e)) {
		const struct mk_str email = mk_elem_is(e, "EMAIL", NS_VCARD)
			? mk_elem_child_text(e, "USERID", NS_VCARD) : MK_STR_NONE;

		if (email.n != 0 && !mk_str_eq(email, v[MK_VCARD_EMAIL])) {
			mk_buf_add(&b, "@", 1);
			add_line(&b, email);
		}
	}
	const struct mk_str lines = { mk_arena_strndup(a, b.p, b.n), b.n };

	mk_buf_free(&b);
	return mk_words_to_store(a, lines);
}

static struct mk_str next_line(struct mk_str *lines)
{
	const char *end = lines->n != 0 ? memchr(lines->p, '\n', lines->n) : NULL;
	const struct mk_str line = { lines->p, end != NULL ? (size_t)(end - lines->p) : lines->n };

	lines->p += line.n + (end != NULL);
	lines->n -= line.n + (end != NULL);
	return line;
}

void fields_split(struct mk_str lines, struct mk_str out[MK_VCARD_FIELD_COUNT])
{
	for (int f = 0; f < MK_VCARD_FIELD_COUNT; f++)
		out[f] = next_line(&lines);
}

struct mk_str fields_email(struct mk_str known, struct mk_str lines, struct mk_str asked)
{
	while (known.n != 0) {
		const struct mk_str line = next_line(&known);

		if (fields_match(line, asked))
			return line;
	}
	for (int f = 0; lines.n != 0 && (f < MK_VCARD_FIELD_COUNT || *lines.p == '@'); f++) {
		const size_t mark = f >= MK_VCARD_FIELD_COUNT;
		const struct mk_str line = next_line(&lines);

		if ((f == MK_VCARD_EMAIL || mark != 0) && fields_match(line, asked))
			return (struct mk_str){ line.p + mark, line.n - mark };
	}
	return MK_STR("");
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

/* Anybody can write a vCard, and an app puts this into its page. */
bool fields_is_picture(const char *url)
{
	struct mk_url parts;

	for (const unsigned char *p = (const unsigned char *)url; *p != '\0'; p++)
		if (*p <= ' ' || *p == 0x7f || strchr("\"<>\\", *p) != NULL)
			return false;
	return strlen(url) <= MK_PROFILE_PICTURE_BYTES && mk_url_parse(url, &parts) == 0 &&
		!parts.has_userinfo;
}

const char *fields_name(struct mk_arena *a, struct mk_str name)
{
	name = mk_utf8_cut(str_trimmed(name), MK_PROFILE_NAME_BYTES);
	char *line = name.n != 0 ? mk_arena_strndup(a, name.p, name.n) : NULL;

	for (size_t k = 0; k < name.n; k++)
		if ((unsigned char)line[k] < ' ')
			line[k] = ' ';
	return line;
}

void fields_profile(struct mk_arena *a, const struct mk_elem *vcard, struct mk_profile *out)
{
	const struct mk_str url = str_trimmed(value(vcard, "PHOTO", "EXTVAL"));
	char hash[41];

	out->name = fields_name(a, value(vcard, "FN", NULL));
	out->picture = NULL;
	if (url.n != 0 && url.n <= MK_PROFILE_PICTURE_BYTES && !fields_photo(vcard, hash)) {
		const char *text = mk_arena_strndup(a, url.p, url.n);

		out->picture = fields_is_picture(text) ? text : NULL;
	}
}
