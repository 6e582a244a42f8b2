/*
 * json-members/json_parts.h - cuts JSON text into the texts of its values, to pass them on without a tree
 *
 * Only for text that a server has written, such as the rows of a command: it must be valid, and have no white
 * space. The results point into it.
 */
#ifndef JSON_PARTS_H
#define JSON_PARTS_H

#include <meerkat/json.h>

/* The place of the quote that ends the string which begins at k, or text.n. */
static inline size_t json_string_end(struct mk_str text, size_t k)
{
	for (;;) {
		const char *quote = memchr(text.p + k + 1, '"', text.n - k - 1);
		size_t backslashes = 0;

		if (quote == NULL)
			return text.n;
		k = (size_t)(quote - text.p);
		while (text.p[k - backslashes - 1] == '\\')
			backslashes++;
		if (backslashes % 2 == 0)
			return k;
	}
}

/* The next value of an array, or the next key or value of an object; n 0 at the end. *rest is at first the
 * whole array or object. */
static inline struct mk_str json_next_part(struct mk_str *rest)
{
	const struct mk_str text = *rest;
	size_t depth = 0;

	for (size_t k = 1; k < text.n; k++) {
		const char c = text.p[k];

		if (c == '"') {
			k = json_string_end(text, k);
		} else if (c == '[' || c == '{') {
			depth++;
		} else if (c == ']' || c == '}' ? depth-- == 0 : depth == 0 && (c == ',' || c == ':')) {
			*rest = (struct mk_str){ text.p + k, text.n - k };
			return (struct mk_str){ text.p + 1, k - 1 };
		}
	}
	return MK_STR_NONE;
}

/* The value of a member whose key needs no escapes; n 0 if there is none. */
static inline struct mk_str json_member_part(struct mk_str object, const char *key)
{
	const size_t n = strlen(key);

	for (struct mk_str name; (name = json_next_part(&object)).n != 0;) {
		const struct mk_str value = json_next_part(&object);

		if (name.n == n + 2 && memcmp(name.p + 1, key, n) == 0)
			return value;
	}
	return MK_STR_NONE;
}

/* For the caller to free; NULL if part is empty. */
static inline struct mk_json *json_of_part(struct mk_str part)
{
	struct mk_json *j = NULL;

	if (part.n >= 2 && *part.p == '"' && memchr(part.p, '\\', part.n) == NULL)
		return mk_json_new_text((struct mk_str){ part.p + 1, part.n - 2 });
	if (part.n != 0)
		mk_json_read(part, NULL, &j);
	return j;
}

#endif
