/*
 * elements/vcard_names.h - the properties that name a person, in a vCard of XEP-0054 or a vCard 4
 */
#ifndef LIB_VCARD_NAMES_H
#define LIB_VCARD_NAMES_H

#include <meerkat/xml.h>
#include <strings.h>

static inline bool is_name_property(const struct mk_elem *e)
{
	const char *name = mk_elem_name(e);

	return strcasecmp(name, "fn") == 0 || strcasecmp(name, "n") == 0 || strcasecmp(name, "nickname") == 0;
}

/* Copies either the names of a vCard, which may be NULL, or its other properties. Returns `to`. */
static inline struct mk_elem *add_properties(struct mk_elem *to, const struct mk_elem *vcard, bool names)
{
	for (const struct mk_elem *e = vcard != NULL ? mk_elem_first(vcard) : NULL; e != NULL;
		e = mk_elem_next(e))
		if (is_name_property(e) == names)
			mk_elem_add_copy(to, e);
	return to;
}

/* vcard itself if it has the same names as `of`, which may be NULL. Otherwise a copy in a, with those. */
static inline const struct mk_elem *with_names_of(struct mk_arena *a, const struct mk_elem *vcard,
	const struct mk_elem *of)
{
	const char *name = mk_elem_name(vcard), *xmlns = mk_elem_xmlns(vcard);
	const struct mk_elem *own = add_properties(mk_elem_new(a, name, xmlns), vcard, true);
	struct mk_elem *copy = add_properties(mk_elem_new(a, name, xmlns), of, true);

	return mk_str_eq(mk_elem_write(a, own), mk_elem_write(a, copy)) ? vcard
									: add_properties(copy, vcard, false);
}

#endif
