/*
 * fit.h - shortens a text so that the JSON around it has a given size. Any thread.
 */
#ifndef LIB_JSON_FIT_H
#define LIB_JSON_FIT_H

#include <meerkat/json.h>

struct fit {
	struct mk_json *object;        /* root, or an object inside it          */
	const char *key;
	struct mk_str text;            /* json_fit leaves the part that it kept */
};
/*
 * Puts the longest beginning of f->text under f->key for which root has at most max bytes, and returns root
 * as text in a. That is longer than max only if not even an empty text fits.
 */
struct mk_str json_fit(struct mk_arena *a, const struct mk_json *root, struct fit *f, size_t max);

#endif
