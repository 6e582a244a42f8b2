/*
 * firewall/phrases.c - an Aho-Corasick automaton with a full table of transitions
 *
 * Its symbols are the nibbles of lower-case code points. A fifth bit marks the first nibble of each.
 */
#include "phrases.h"

#include <idn-free.h>
#include <locale.h>
#include <stringprep.h>
#include <unistr.h>
#include <wctype.h>

#include <meerkat/array.h>

enum { FIRST = 16, SYMBOLS = 32, MAX_NIBBLES = 6 };

struct state { uint32_t next[SYMBOLS], fallback; struct rule_set ends; };

struct phrases {
	locale_t locale;               /* 0 if the system lacks C.UTF-8         */
	uint32_t n;
	struct state *states;          /* the first is the root                 */
};

/* Takes one character from the UTF-8 text. */
static uint32_t next_character(struct mk_str *text)
{
	uint32_t c;
	size_t length = (size_t)u8_mbtouc(&c, (const uint8_t *)text->p, text->n);

	text->p += length;
	text->n -= length;
	return c;
}

/* The combining accents are in U+0300 to U+037F. */
static bool begins_with_accent(struct mk_str text)
{
	return text.n != 0 && ((unsigned char)text.p[0] & 0xfe) == 0xcc;
}

/* Takes the accents that form one character with c. Normalising a whole text can take quadratic time. */
static uint32_t compose(uint32_t c, struct mk_str *text)
{
	bool is_one = c != 0 && c <= 0xffff;

	while (is_one && begins_with_accent(*text)) {
		struct mk_str rest = *text;
		const uint32_t pair[] = { c, next_character(&rest), 0 };
		uint32_t *normal = stringprep_ucs4_nfkc_normalize(pair, 2);

		is_one = normal != NULL && normal[0] != 0 && normal[1] == 0;
		if (is_one) {
			c = normal[0];
			*text = rest;
		}
		idn_free(normal);
	}
	return c;
}

/* Takes one character from the text, and returns the number of its symbols. */
static int next_symbols(const struct phrases *p, struct mk_str *text, bool composes, uint8_t out[MAX_NIBBLES])
{
	uint32_t c = next_character(text);
	int n;

	if (composes)
		c = compose(c, text);
	/* By way of upper case, so that both forms of the Greek sigma become one. */
	c = p->locale != 0 ? towlower_l(towupper_l(c, p->locale), p->locale) : towlower(c);
	/* The first symbol implies the length, so no character is a prefix of another. */
	n = c < 0x80 ? 2 : c < 0x4000 ? 4 : 6;
	for (int k = n; k-- > 0; c >>= 4)
		out[k] = c & 15;
	out[0] |= FIRST | (n == 2 ? 0 : n == 4 ? 8 : 12);
	return n;
}

static uint32_t add_state(struct phrases *p)
{
	MK_GROW(p->states, p->n + 1);
	p->states[p->n] = (struct state){ 0 };
	return p->n++;
}

static void add_phrase(struct phrases *p, struct mk_str phrase, uint32_t rule)
{
	uint8_t symbols[MAX_NIBBLES];
	uint32_t at = 0;

	while (phrase.n != 0)
		for (int k = 0, n = next_symbols(p, &phrase, true, symbols); k < n; k++) {
			uint32_t next = p->states[at].next[symbols[k]];

			if (next == 0)
				next = add_state(p);
			p->states[at].next[symbols[k]] = next;
			at = next;
		}
	p->states[at].ends.bits[rule / 64] |= UINT64_C(1) << rule % 64;
}

static void unite(struct rule_set *to, const struct rule_set *more)
{
	for (int k = 0; k < MAX_RULES / 64; k++)
		to->bits[k] |= more->bits[k];
}

/* Breadth first, so that a state's fallback, which is closer to the root, is complete before it. */
static void add_fallbacks(struct phrases *p)
{
	uint32_t *queue = mk_alloc(p->n * sizeof *queue), queued = 1;

	for (uint32_t k = 0; k < queued; k++) {
		struct state *s = &p->states[queue[k]];
		const struct state *fallback = &p->states[s->fallback];

		unite(&s->ends, &fallback->ends);
		for (int c = 0; c < SYMBOLS; c++)
			if (s->next[c] == 0) {
				s->next[c] = fallback->next[c];
			} else {
				p->states[s->next[c]].fallback = k != 0 ? fallback->next[c] : 0;
				queue[queued++] = s->next[c];
			}
	}
	mk_free(queue);
}

struct phrases *phrases_new(const struct mk_conf_list *by_rule, uint32_t rules)
{
	struct phrases *p = mk_alloc(sizeof *p);

	p->locale = newlocale(LC_CTYPE_MASK, "C.UTF-8", 0);
	add_state(p);
	for (uint32_t rule = 0; rule < rules; rule++)
		for (uint32_t k = 0; k < by_rule[rule].n; k++)
			add_phrase(p, mk_strz(by_rule[rule].v[k]), rule);
	add_fallbacks(p);
	return p;
}

void phrases_free(struct phrases **p)
{
	if (*p == NULL)
		return;
	if ((*p)->locale != 0)
		freelocale((*p)->locale);
	mk_free((*p)->states);
	mk_free(*p);
	*p = NULL;
}

/* Returns whether it has seen a separate accent. */
static bool search(const struct phrases *p, struct mk_str text, bool composes, struct rule_set *found)
{
	bool has_accent = false;
	uint8_t symbols[MAX_NIBBLES];
	uint32_t at = 0;

	while (text.n != 0) {
		for (int k = 0, n = next_symbols(p, &text, composes, symbols); k < n; k++)
			at = p->states[at].next[symbols[k]];
		unite(found, &p->states[at].ends);
		has_accent |= begins_with_accent(text);
	}
	return has_accent;
}

void phrases_search(const struct phrases *p, struct mk_str text, struct rule_set *found)
{
	if (search(p, text, false, found))
		search(p, text, true, found);
}
