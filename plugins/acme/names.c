/*
 * acme/names.c - sets of host names
 */
#include "names.h"

static struct mk_str take(const char **names)
{
	struct mk_str name = { *names, strcspn(*names, " ") };

	*names += name.n + strspn(*names + name.n, " ");
	return name;
}

const char *names_next(struct mk_arena *a, const char **names)
{
	struct mk_str name = take(names);

	return name.n > 0 ? mk_arena_strndup(a, name.p, name.n) : NULL;
}

bool names_has(const char *names, const char *name)
{
	while (*names != '\0')
		if (mk_str_eqz(take(&names), name))
			return true;
	return false;
}

const char *names_add(struct mk_arena *a, const char *names, const char *name)
{
	if (names_has(names, name))
		return names;
	return mk_arena_printf(a, "%s%s%s", names, *names != '\0' ? " " : "", name);
}

const char *names_without(struct mk_arena *a, const char *names, const char *others)
{
	const char *rest = "";

	NAMES_EACH(name, a, names)
		if (!names_has(others, name))
			rest = names_add(a, rest, name);
	return rest;
}
