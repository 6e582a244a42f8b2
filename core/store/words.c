/*
 * store/words.c - prepares texts and queries for free text search (meerkat/words.h)
 *
 * Backends find only the beginnings of words, and most of them tell accented letters from plain ones. So a
 * text is stored with further terms. A query keeps its spelling, and still finds rows that lack those.
 */
#include <unistr.h>
#include <meerkat/buf.h>
#include <meerkat/jid.h>
#include <meerkat/words.h>

#include "base/ban.h"

enum {
	TERM_CHARACTERS = 10,  /* of scripts without spaces, in one term */
	TERMS_BYTES = 64 << 10 /* that are added to one text */
};

/* The base letters from U+00C0 and from U+1E00 on. A dot: there is none. */
static const char latin[] = "aaaaaa.ceeeeiiiidnooooo.ouuuuy..aaaaaa.ceeeeiiiidnooooo.ouuuuy.y"
			    "aaaaaaccccccccddddeeeeeeeeeegggggggghhhhiiiiiiiiii..jjkk.llllll."
			    ".llnnnnnn...oooooo..rrrrrrssssssssttttttuuuuuuuuuuuuwwyyyzzzzzz."
			    "................................oo.............uu..............."
			    ".............aaiioouuuuuuuuuu.aaaa....ggkkoooo..j...gg..nnaa...."
			    "aaaaeeeeiiiioooorrrruuuusstt..hh......aaeeooooooooyy";
static const char latin_additional[] = "aabbbbbbccddddddddddeeeeeeeeeeffgghhhhhhhhhhiiiikkkkkkllllllllmm"
				       "mmmmnnnnnnnnoooooooopppprrrrrrrrssssssssssttttttttuuuuuuuuuuvvvv"
				       "wwwwwwwwwwxxxxyyzzzzzzhtwy......aaaaaaaaaaaaaaaaaaaaaaaaeeeeeeee"
				       "eeeeeeeeiiiioooooooooooooooooooooooouuuuuuuuuuuuuuyyyyyyyy";

struct character {
	uint32_t code;
	struct mk_str bytes;
};

static struct character character_at(struct mk_str s, size_t at)
{
	struct character c = { (unsigned char)s.p[at], { s.p + at, 1 } };

	if (c.code >= 0x80)
		c.bytes.n = (size_t)u8_mbtouc(&c.code, (const uint8_t *)s.p + at, s.n - at);
	return c;
}

static bool is_in(uint32_t c, uint32_t first, uint32_t last)
{
	return c >= first && c <= last;
}

static bool is_separator(uint32_t c)
{
	if (c < 0x80)
		return !mk_is_word_byte_((unsigned char)c);
	return c == 0xa0 || c == 0xa1 || c == 0xab || c == 0xbb || c == 0xbf || is_in(c, 0x2000, 0x206f) ||
		is_in(c, 0x3000, 0x3004) || is_in(c, 0x3008, 0x3020) || c == 0x30fb ||
		is_in(c, 0xff01, 0xff0f) || is_in(c, 0xff1a, 0xff20);
}

/* A word can begin at any letter of Thai, Lao, Burmese, Khmer, kana, Han, and Hangul (in names). */
static bool is_unspaced(uint32_t c)
{
	return is_in(c, 0x0e00, 0x0eff) || is_in(c, 0x1000, 0x109f) || is_in(c, 0x1780, 0x17ff) ||
		is_in(c, 0x3040, 0x9fff) || is_in(c, 0xac00, 0xd7a3) || is_in(c, 0xf900, 0xfaff) ||
		is_in(c, 0xff66, 0xff9f) || is_in(c, 0x20000, 0x3ffff);
}

static struct mk_str without_accent(struct character c)
{
	static const struct {
		uint32_t capital, small;
		const char *plain;
	} others[] = { { 0x1e9e, 0xdf, "ss" }, { 0xc6, 0xe6, "ae" }, { 0x152, 0x153, "oe" },
		{ 0x401, 0x451, "\u0435" }, { 0x386, 0x3ac, "\u03b1" }, { 0x388, 0x3ad, "\u03b5" },
		{ 0x389, 0x3ae, "\u03b7" }, { 0x38a, 0x3af, "\u03b9" }, { 0x38c, 0x3cc, "\u03bf" },
		{ 0x38e, 0x3cd, "\u03c5" }, { 0x38f, 0x3ce, "\u03c9" } };
	const char *base = ".";

	if (c.code < 0xc0)
		return c.bytes;
	if (is_in(c.code, 0x300, 0x36f))
		return MK_STR("");
	if (c.code < 0xc0 + sizeof latin - 1)
		base = &latin[c.code - 0xc0];
	else if (c.code >= 0x1e00 && c.code < 0x1e00 + sizeof latin_additional - 1)
		base = &latin_additional[c.code - 0x1e00];
	if (*base != '.')
		return (struct mk_str){ base, 1 };
	for (size_t k = 0; k < sizeof others / sizeof *others; k++)
		if (c.code == others[k].capital || c.code == others[k].small)
			return mk_strz(others[k].plain);
	return c.bytes;
}

/* A term ends at a separator, or after TERM_CHARACTERS. */
struct term {
	struct mk_str text;
	unsigned unspaced;
	bool has_accent;
};

static struct term term_at(struct mk_str s, size_t at)
{
	struct term t = { .text = { s.p + at, 0 } };

	while (at + t.text.n < s.n && t.unspaced < TERM_CHARACTERS) {
		struct character c = character_at(s, at + t.text.n);

		if (is_separator(c.code))
			break;
		if (is_unspaced(c.code))
			t.unspaced++;
		else
			t.has_accent |= without_accent(c).p != c.bytes.p;
		t.text.n += c.bytes.n;
	}
	return t;
}

static void add(struct mk_buf *b, struct mk_str s)
{
	mk_buf_add(b, s.p, s.n);
}

static void add_without_accents(struct mk_buf *b, struct mk_str s)
{
	for (size_t at = 0; at < s.n;) {
		struct character c = character_at(s, at);

		add(b, without_accent(c));
		at += c.bytes.n;
	}
}

static struct mk_str finish(struct mk_arena *a, struct mk_buf *b)
{
	struct mk_str s = { b->n != 0 ? mk_arena_strndup(a, b->p, b->n) : "", b->n };

	mk_buf_free(b);
	return s;
}

static bool is_ascii(struct mk_str s)
{
	uint64_t all = 0, eight;
	size_t at = 0;

	for (; at + sizeof eight <= s.n; at += sizeof eight) {
		memcpy(&eight, s.p + at, sizeof eight);
		all |= eight;
	}
	for (; at < s.n; at++)
		all |= (unsigned char)s.p[at];
	return (all & UINT64_C(0x8080808080808080)) == 0;
}

struct mk_str mk_words_to_store(struct mk_arena *a, struct mk_str text)
{
	struct mk_buf b = { 0 };
	uint32_t previous = ' ';

	if (is_ascii(text))
		return text;
	add(&b, text);
	for (size_t at = 0; at < text.n && b.n - text.n < TERMS_BYTES;) {
		struct character c = character_at(text, at);
		bool is_first = previous < 0x80 && is_separator(previous); /* for every backend */
		struct term t = { 0 };

		if (is_separator(previous) || is_unspaced(previous) || is_unspaced(c.code))
			t = term_at(text, at);
		if (t.text.n != 0 && !is_first) {
			mk_buf_addz(&b, " ");
			add(&b, t.text);
		}
		if (t.has_accent) {
			mk_buf_addz(&b, " ");
			add_without_accents(&b, t.text);
		}
		previous = c.code;
		at += c.bytes.n;
	}
	return finish(a, &b);
}

struct mk_str mk_words_to_find(struct mk_arena *a, struct mk_str query)
{
	struct mk_buf b = { 0 };
	unsigned unspaced = 0;

	mk_buf_grow(&b, query.n);
	for (size_t at = 0; at < query.n;) {
		struct character c = character_at(query, at);

		if (is_separator(c.code)) {
			add(&b, unspaced != 0 ? MK_STR(" ") : c.bytes);
			unspaced = 0;
		} else if (unspaced < TERM_CHARACTERS) {
			add(&b, c.bytes);
			unspaced += is_unspaced(c.code);
		}
		at += c.bytes.n;
	}
	return finish(a, &b);
}

struct mk_str mk_words_fold(struct mk_arena *a, struct mk_str text)
{
	struct mk_buf b = { 0 };

	mk_buf_grow(&b, text.n);
	for (size_t at = 0; at < text.n;) {
		struct character c = character_at(text, at);
		struct mk_jid *j = NULL;

		if (c.code < 0x80)
			mk_buf_addc(&b, (char)(is_in(c.code, 'A', 'Z') ? c.code + 32 : c.code));
		else if (is_separator(c.code))
			mk_buf_addz(&b, " ");
		else if (mk_jid_make(c.bytes, MK_STR("x"), MK_STR_NONE, &j) == 0) /* folds the case */
			add_without_accents(&b, mk_jid_local(j));
		else
			add_without_accents(&b, c.bytes);
		mk_jid_unref(&j);
		at += c.bytes.n;
	}
	return finish(a, &b);
}
