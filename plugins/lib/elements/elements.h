/*
 * elements/elements.h - counts the children of an XML element
 */
#ifndef LIB_ELEMENTS_H
#define LIB_ELEMENTS_H

#include <meerkat/xml.h>

static inline uint32_t count_children(const struct mk_elem *e)
{
	uint32_t n = 0;

	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c))
		n++;
	return n;
}

#endif
