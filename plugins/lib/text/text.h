/*
 * text/text.h - tests, parts and copies of texts
 */
#ifndef LIB_TEXT_H
#define LIB_TEXT_H

#include <meerkat/store.h>

static inline bool str_begins(struct mk_str s, const char *prefix)
{
	size_t n = strlen(prefix);

	return s.n >= n && memcmp(s.p, prefix, n) == 0;
}

/* Whether something comes before the ending, too. */
static inline bool text_ends(const char *z, const char *ending)
{
	size_t n = z != NULL ? strlen(z) : 0, m = strlen(ending);

	return n > m && strcmp(z + n - m, ending) == 0;
}

static inline bool text_is_among(const char *z, const char *const *all, size_t n)
{
	for (size_t k = 0; k < n; k++)
		if (mk_streq(z, all[k]))
			return true;
	return false;
}

/* An attribute of the type xs:boolean, which may be missing. */
static inline bool attr_is_true(const char *value)
{
	return mk_streq(value, "true") || mk_streq(value, "1");
}

/* An address without its resource. It is neither checked nor prepared, and may be NULL. */
static inline struct mk_str bare_part(const char *address)
{
	return (struct mk_str){ address, address != NULL ? strcspn(address, "/") : 0 };
}

/* Without XML's white space at both ends. */
static inline struct mk_str str_trimmed(struct mk_str s)
{
	while (s.n > 0 && strchr(" \t\r\n", *s.p) != NULL)
		s = (struct mk_str){ s.p + 1, s.n - 1 };
	while (s.n > 0 && strchr(" \t\r\n", s.p[s.n - 1]) != NULL)
		s.n--;
	return s;
}

/* Takes the next word from a list that is separated by spaces. At the end it is empty. */
static inline struct mk_str take_word(const char **list)
{
	const char *word = *list + strspn(*list, " ");

	*list = word + strcspn(word, " ");
	return (struct mk_str){ word, (size_t)(*list - word) };
}

/* Takes a field and the separator that ends it. False: there is no separator, and nothing has changed. */
static inline bool take_until(struct mk_str *rest, char separator, struct mk_str *field_out)
{
	const char *at = rest->n != 0 ? memchr(rest->p, separator, rest->n) : NULL;

	if (at == NULL)
		return false;
	*field_out = (struct mk_str){ rest->p, (size_t)(at - rest->p) };
	*rest = (struct mk_str){ at + 1, rest->n - field_out->n - 1 };
	return true;
}

/* The same where the last field has no separator. It leaves MK_STR_NONE. */
static inline struct mk_str take_field(struct mk_str *rest, char separator)
{
	struct mk_str field = *rest;

	if (!take_until(rest, separator, &field))
		*rest = MK_STR_NONE;
	return field;
}

/* A copy with a NUL. MK_STR_NONE gives "". */
static inline char *str_text(struct mk_arena *a, struct mk_str s)
{
	return mk_arena_strndup(a, s.p, s.n);
}

/* The same for a column. An absent value gives "". */
static inline char *value_text(struct mk_arena *a, const struct mk_value *v)
{
	return str_text(a, mk_value_str(v));
}

/* The same in the arena of a job's storage. */
static inline char *column_text(struct mk_store *st, const struct mk_value *v)
{
	return value_text(mk_store_arena(st), v);
}

static inline char *copy_or_null(struct mk_arena *a, const char *z)
{
	return z != NULL ? mk_arena_strdup(a, z) : NULL;
}

#endif
