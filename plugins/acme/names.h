/*
 * acme/names.h - sets of host names, as text with a space between names. Results are in a. Any thread.
 */
#ifndef ACME_NAMES_H
#define ACME_NAMES_H

#include <meerkat/types.h>

bool names_has(const char *names, const char *name);
const char *names_add(struct mk_arena *a, const char *names, const char *name);
const char *names_without(struct mk_arena *a, const char *names, const char *others);
/* Takes the first name off *names. NULL at the end. */
const char *names_next(struct mk_arena *a, const char **names);
#define NAMES_EACH(name, a, names) \
	for (const char *name##_rest = (names), *(name); ((name) = names_next(a, &name##_rest)) != NULL;)

#endif
