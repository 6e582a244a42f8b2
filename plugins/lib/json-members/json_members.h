/*
 * json-members/json_members.h - reads and writes the texts and numbers in a JSON object
 */
#ifndef JSON_MEMBERS_H
#define JSON_MEMBERS_H

#include <meerkat/json.h>

static inline void json_put_str(struct mk_json *to, const char *key, struct mk_str text)
{
	mk_json_put(to, key, mk_json_new_text(text));
}

/* NULL becomes "". */
static inline void json_put_text(struct mk_json *to, const char *key, const char *text)
{
	json_put_str(to, key, mk_strz(text));
}

/* NULL is left out. */
static inline void json_put_optional(struct mk_json *to, const char *key, const char *text)
{
	if (text != NULL)
		json_put_text(to, key, text);
}

/* "" if the member is missing, or is no text. */
static inline const char *json_text_at(const struct mk_json *object, const char *key)
{
	return mk_json_text(mk_json_get(object, key), "");
}

/* The same with NULL. */
static inline const char *json_optional_at(const struct mk_json *object, const char *key)
{
	return mk_json_text(mk_json_get(object, key), NULL);
}

/* The same with 0. */
static inline int64_t json_int_at(const struct mk_json *object, const char *key)
{
	return mk_json_int(mk_json_get(object, key), 0);
}

/* Frees *j, and returns its text. */
static inline struct mk_str json_finish(struct mk_arena *a, struct mk_json **j)
{
	struct mk_str text = mk_json_write(a, *j);

	mk_json_free(j);
	return text;
}

#endif
