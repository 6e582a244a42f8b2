/*
 * sql/words.h - free text search in one row, for backends that have no index for it
 *
 * Only ASCII letters match in either case. Pure functions; any thread.
 */
#ifndef SQL_WORDS_H
#define SQL_WORDS_H

#include <meerkat/store.h>

static inline bool is_word_byte(unsigned char c)
{
	return c >= 0x80 || (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') ||
		(c >= 'A' && c <= 'Z');
}

/* Whether any word of the text begins with word. */
static inline bool has_word(struct mk_str text, struct mk_str word)
{
	for (size_t i = 0, n; i < text.n; i += n + 1) {
		for (n = 0; i + n < text.n && is_word_byte((unsigned char)text.p[i + n]); n++)
			;
		size_t k = 0;
		while (n >= word.n && k < word.n) {
			char c = text.p[i + k];
			if ((c >= 'A' && c <= 'Z' ? c + 32 : c) != word.p[k])
				break;
			k++;
		}
		if (n >= word.n && k == word.n)
			return true;
	}
	return false;
}

/* words: mk_range.search, as a backend gets it. */
static inline bool has_words(const struct mk_table *t, const struct mk_value *row, const char *words)
{
	while (*words != '\0') {
		struct mk_str word = { words, strcspn(words, " ") };
		bool found = false;
		for (uint32_t i = 0; t->columns[i].name != NULL && !found; i++)
			found = (t->columns[i].flags & MK_COL_SEARCH) &&
				has_word(mk_value_str(&row[i]), word);
		if (!found)
			return false;
		words += word.n;
		words += *words == ' ';
	}
	return true;
}

#endif
