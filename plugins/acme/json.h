/*
 * acme/json.h - shorthands for JSON. Any thread.
 */
#ifndef ACME_JSON_H
#define ACME_JSON_H

#include <meerkat/json.h>

/* "" if the object has no text there. */
static inline const char *json_text(const struct mk_json *object, const char *key)
{
	return mk_json_text(mk_json_get(object, key), "");
}

static inline void json_put_text(struct mk_json *to, const char *key, const char *text)
{
	mk_json_put(to, key, mk_json_new_text(mk_strz(text)));
}

/* Frees *j, and returns its text. */
static inline const char *json_finish(struct mk_arena *a, struct mk_json **j)
{
	struct mk_str text = mk_json_write(a, *j);

	mk_json_free(j);
	return mk_arena_strndup(a, text.p, text.n);
}

#endif
