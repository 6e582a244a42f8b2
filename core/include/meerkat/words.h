/*
 * meerkat/words.h - helpers for free text search
 *
 * Pure functions; any thread.
 */
#ifndef MK_WORDS_H
#define MK_WORDS_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

static inline bool mk_is_word_byte_(unsigned char c)
{
	return c >= 0x80 || (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') ||
		(c >= 'A' && c <= 'Z');
}

/* Whether any word of the text begins with word. */
static inline bool mk_has_word_(struct mk_str text, struct mk_str word)
{
	for (size_t i = 0, n; i < text.n; i += n + 1) {
		for (n = 0; i + n < text.n && mk_is_word_byte_((unsigned char)text.p[i + n]); n++)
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

/* Searches one row, for backends that have no index. Only ASCII letters match in either case.
 * words: mk_range.search, as a backend gets it. */
static inline bool mk_row_has_words(const struct mk_table *t, const struct mk_value *row, const char *words)
{
	while (*words != '\0') {
		struct mk_str word = { words, strcspn(words, " ") };
		bool found = false;
		for (uint32_t i = 0; t->columns[i].name != NULL && !found; i++)
			found = (t->columns[i].flags & MK_COL_SEARCH) &&
				mk_has_word_(mk_value_str(&row[i]), word);
		if (!found)
			return false;
		words += word.n;
		words += *words == ' ';
	}
	return true;
}

/* The value for a column with MK_COL_SEARCH. It is text, followed by about 64 KB at most of terms
 * by which words are found without their accents, and in scripts without spaces. In a, or text itself. */
MK_API struct mk_str mk_words_to_store(struct mk_arena *a, struct mk_str text);
/* mk_range.search for such a column; NUL-terminated. In scripts without spaces, the first ten
 * characters of each word count. */
MK_API struct mk_str mk_words_to_find(struct mk_arena *a, struct mk_str query);
/* Text in lower case and without accents, for comparisons in memory; NUL-terminated. */
MK_API struct mk_str mk_words_fold(struct mk_arena *a, struct mk_str text);

MK_END_DECLS
#endif
