/*
 * meerkat/json.h - reading and writing JSON (RFC 8259)
 *
 *	struct mk_json *o = mk_json_object();
 *	mk_json_put(o, "name", mk_json_new_text(name));
 *	mk_json_put(o, "size", mk_json_new_int(n));
 *	text = mk_json_write(arena, o);
 *	mk_json_free(&o);
 *
 * A value belongs to the array or object that it is in, and ends with it. Functions that read
 * take NULL for a value that is not there, so that a path needs one check at its end:
 *	port = mk_json_int(mk_json_get(mk_json_get(o, "server"), "port"), 5222);
 */
#ifndef MK_JSON_H
#define MK_JSON_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

struct mk_json;

enum mk_json_type { MK_JSON_NONE = 0 /* of NULL */, MK_JSON_NULL, MK_JSON_BOOL, MK_JSON_INT,
	MK_JSON_REAL, MK_JSON_TEXT, MK_JSON_ARRAY, MK_JSON_OBJECT };

/* ---- text --------------------------------------------------------------------- */

/* Parses one value of any type. -MK_EINVAL: the text is not JSON, has a duplicate key, or is nested too
 * deeply; d (may be NULL) tells where. */
MK_API int mk_json_read(struct mk_str text, struct mk_diag *d, struct mk_json **out);
/* Serialises j without white space. The result is allocated in a. */
MK_API struct mk_str mk_json_write(struct mk_arena *a, const struct mk_json *j);
/* Frees a value that is not inside an array or object. Clears *j, which may be NULL. */
MK_API void mk_json_free(struct mk_json **j);

/* ---- reading ------------------------------------------------------------------- */

MK_API enum mk_json_type mk_json_type_of(const struct mk_json *j);
/* Returns the member of object j with this key, or NULL. */
MK_API const struct mk_json *mk_json_get(const struct mk_json *j, const char *key);
/* The number of values in an array or object; element i of an array. */
MK_API size_t mk_json_count(const struct mk_json *j);
MK_API const struct mk_json *mk_json_at(const struct mk_json *j, size_t i);
/* Calls fn for each member of an object, in the order of the text, until fn returns false. */
MK_API void mk_json_each(const struct mk_json *j,
	bool (*fn)(void *arg, const char *key, const struct mk_json *value), void *arg);
/* These return dflt if j has another type. The text is borrowed, and contains no NUL. */
MK_API const char *mk_json_text(const struct mk_json *j, const char *dflt);
MK_API int64_t mk_json_int(const struct mk_json *j, int64_t dflt);
MK_API double mk_json_real(const struct mk_json *j, double dflt);      /* INT, too */
MK_API bool mk_json_bool(const struct mk_json *j, bool dflt);

/* ---- making --------------------------------------------------------------------- */

MK_API MK_MUST_USE struct mk_json *mk_json_object(void);
MK_API MK_MUST_USE struct mk_json *mk_json_array(void);
/* Invalid UTF-8 is replaced with '?'. */
MK_API MK_MUST_USE struct mk_json *mk_json_new_text(struct mk_str s);
MK_API MK_MUST_USE struct mk_json *mk_json_new_int(int64_t n);
MK_API MK_MUST_USE struct mk_json *mk_json_new_real(double n);
MK_API MK_MUST_USE struct mk_json *mk_json_new_bool(bool is);
MK_API MK_MUST_USE struct mk_json *mk_json_new_null(void);
/* Returns another reference to j, to be freed or put like a new value. Nobody may change it afterwards. */
MK_API struct mk_json *mk_json_share(const struct mk_json *j);
/* Sets key in an object, replacing any old value, or appends to an array if key is NULL. Takes value.
 * The member is left out if key is not valid UTF-8. */
MK_API void mk_json_put(struct mk_json *to, const char *key, struct mk_json *value);

MK_END_DECLS
#endif
