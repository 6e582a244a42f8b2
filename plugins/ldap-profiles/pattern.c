/*
 * ldap-profiles/pattern.c - checks the patterns of fields, and fills them from an entry
 */
#include "pattern.h"

#include <meerkat/buf.h>
#include <strings.h>

#define IN_NAMES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-.;_"

/* all->n if it is not there. */
static unsigned place_of(const struct attributes *all, const char *name, size_t n)
{
	unsigned k = 0;

	while (k < all->n && (strncasecmp(all->v[k], name, n) != 0 || all->v[k][n] != '\0'))
		k++;
	return k;
}

static const char *add_choice(struct mk_arena *a, const char *p, char end, struct attributes *all)
{
	for (size_t n; *p != end; p += n + (p[n] == '|')) {
		n = strspn(p, IN_NAMES);
		if (n == 0)
			return "write an attribute, several with '|' between them, or a text such as "
				"\"{sn}, {givenName}\"";
		if (place_of(all, p, n) < all->n)
			continue;
		if (all->n == ATTRIBUTES_MAX)
			return "the fields use too many attributes";
		all->v[all->n++] = mk_arena_strndup(a, p, n);
	}
	return NULL;
}

const char *pattern_attributes(struct mk_arena *a, const char *pattern, struct attributes *all)
{
	const char *fault = NULL;

	if (pattern == NULL)
		return NULL;
	if (strpbrk(pattern, "{%") == NULL)
		return add_choice(a, pattern, '\0', all);
	for (const char *p = pattern; fault == NULL && (p = strpbrk(p, "{%")) != NULL; p++) {
		if (*p++ == '{')
			fault = add_choice(a, p, '}', all);
		else if (*p != 'u' && *p != 'd' && *p != '%')
			fault = "'%' begins an unknown placeholder; write '%%' for a percent sign";
	}
	return fault;
}

static struct mk_str chosen(const char *p, const struct attributes *all, const struct dir_values *values)
{
	for (size_t n; (n = strspn(p, IN_NAMES)) != 0; p += n + (p[n] == '|')) {
		const struct dir_values *of = &values[place_of(all, p, n)];

		if (of->n != 0)
			return of->v[0];
	}
	return MK_STR("");
}

struct mk_str pattern_fill(struct mk_arena *a, const char *pattern, const struct attributes *all,
	const struct dir_values *values, const struct mk_jid *user)
{
	bool needs_value = false, has_value = false;
	const char *text = "";

	if (pattern == NULL)
		return MK_STR_NONE;
	if (strpbrk(pattern, "{%") == NULL)
		return chosen(pattern, all, values);
	for (const char *p = pattern; *p != '\0'; ) {
		struct mk_str part = { p, strcspn(p, "{%") };

		if (*p == '{') {
			part = chosen(p + 1, all, values);
			needs_value |= p[1] != '}';
			has_value |= part.n != 0;
			p += strcspn(p, "}") + 1;
		} else if (*p == '%') {
			part = p[1] == 'u' ? mk_jid_local(user) : p[1] == 'd' ? mk_jid_domain(user)
				: MK_STR("%");
			p += 2;
		} else {
			p += part.n;
		}
		text = mk_arena_printf(a, "%s%.*s", text, (int)part.n, part.p);
	}
	return needs_value && !has_value ? MK_STR_NONE : mk_strz(text + strspn(text, " "));
}

struct mk_str pattern_list(struct mk_arena *a, const char *pattern, const struct attributes *all,
	const struct dir_values *values)
{
	struct mk_buf b = { 0 };

	if (pattern == NULL || strpbrk(pattern, "{%") != NULL)
		return MK_STR_NONE;
	for (size_t n; (n = strspn(pattern, IN_NAMES)) != 0; pattern += n + (pattern[n] == '|')) {
		const struct dir_values *of = &values[place_of(all, pattern, n)];

		for (unsigned k = 0; of->n > 1 && k < of->n; k++)
			mk_buf_printf(&b, "%.*s\n", (int)of->v[k].n, of->v[k].p);
		if (of->n != 0)
			break;
	}
	const struct mk_str list = { b.n != 0 ? mk_arena_strndup(a, b.p, b.n) : NULL, b.n };

	mk_buf_free(&b);
	return list;
}
