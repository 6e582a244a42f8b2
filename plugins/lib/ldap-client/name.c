/*
 * ldap-client/name.c - converts between LDAP names and localparts
 */
#include "name.h"

#include <strings.h>

#include "template.h"

/* XEP-0106 4.1: what a localpart can't hold, and the sign that escapes. */
static const char escaped_chars[] = " \"&'/:<>@\\";
static const char digits[] = "0123456789abcdef";

/* The character that an escape sequence at p stands for, or 0. Case is significant. */
static char escape_at(const char *p, size_t n)
{
	if (n < 3 || *p != '\\')
		return 0;
	for (const char *c = escaped_chars; *c != '\0'; c++)
		if (p[1] == digits[*c >> 4] && p[2] == digits[*c & 15])
			return *c;
	return 0;
}

struct mk_str name_of_local(struct mk_arena *a, struct mk_str local)
{
	if (local.n == 0 || memchr(local.p, '\\', local.n) == NULL)
		return local;
	char *out = mk_arena_alloc(a, local.n + 1), *at = out;
	for (size_t i = 0; i < local.n; i++) {
		char c = escape_at(local.p + i, local.n - i);
		*at++ = c != 0 ? c : local.p[i];
		i += c != 0 ? 2 : 0;
	}
	return (struct mk_str){ out, (size_t)(at - out) };
}

int name_to_jid(struct mk_str name, struct mk_str domain, struct mk_jid **out)
{
	char local[3 * 1023], *at = local;

	/* "\\20" may be neither first nor last (XEP-0106 4.2). */
	if (name.n == 0 || name.n > 1023 || name.p[0] == ' ' || name.p[name.n - 1] == ' ')
		return -MK_EJID;
	for (size_t i = 0; i < name.n; i++) {
		char c = name.p[i];
		bool is_plain = c == '\\' ? escape_at(name.p + i, name.n - i) == 0
		                           : c == '\0' || strchr(escaped_chars, c) == NULL;
		if (is_plain) {
			*at++ = c;
			continue;
		}
		*at++ = '\\';
		*at++ = digits[c >> 4];
		*at++ = digits[c & 15];
	}
	return mk_jid_make((struct mk_str){ local, (size_t)(at - local) }, domain, MK_STR_NONE, out);
}

static const struct { struct mk_str folded, written; } folds[] = {
	{ MK_STR("ss"), MK_STR("\xc3\x9f") },              /* ß                    */
	{ MK_STR("\xcf\x83"), MK_STR("\xcf\x82") },        /* σ, ς                 */
};

struct spelling { struct mk_arena *arena; struct mk_str *out; unsigned n; };

/* Adds the spellings of name that differ from offset `at` on. */
static void spell(struct spelling *s, struct mk_str name, size_t at)
{
	for (; at < name.n && s->n < NAME_SPELLINGS; at++)
		for (size_t f = 0; f < sizeof folds / sizeof *folds; f++) {
			struct mk_str from = folds[f].folded, to = folds[f].written;
			if (name.n - at < from.n || memcmp(name.p + at, from.p, from.n) != 0)
				continue;
			spell(s, name, at + 1);
			if (s->n == NAME_SPELLINGS)
				return;
			/* Both have two bytes. */
			char *other = mk_arena_strndup(s->arena, name.p, name.n);
			memcpy(other + at, to.p, to.n);
			spell(s, (struct mk_str){ other, name.n }, at + to.n);
			return;
		}
	if (s->n < NAME_SPELLINGS)
		s->out[s->n++] = name;
}

unsigned name_spellings(struct mk_arena *a, struct mk_str name, struct mk_str out[NAME_SPELLINGS])
{
	struct spelling s = { a, out, 0 };

	spell(&s, name, 0);
	return s.n;
}

void name_attributes(struct mk_arena *a, const char *filter, const char *user_attribute,
	const char *out[NAME_ATTRIBUTES])
{
	const char *compared = tmpl_user_attribute(a, filter);

	if (compared == NULL || *compared == '\0')
		compared = "uid";
	out[0] = user_attribute != NULL && *user_attribute != '\0' ? user_attribute : compared;
	/* With "uid" last, a filter on what no entry shows, such as anr, still finds names. */
	out[1] = strcasecmp(out[0], compared) != 0 ? compared : "uid";
}

struct dir_values names_of_entry(struct mk_arena *a, const char *filter, struct mk_str domain,
	const char *const attrs[NAME_ATTRIBUTES], const struct dir_values values[NAME_ATTRIBUTES])
{
	unsigned from = values[0].n != 0 ? 0 : 1;
	struct dir_values names = { mk_arena_alloc(a, (values[from].n + 1) * sizeof *names.v), 0 };

	for (unsigned k = 0; k < values[from].n; k++) {
		names.v[names.n] = tmpl_user_in(filter, attrs[from], domain, values[from].v[k]);
		names.n += names.v[names.n].n != 0;
	}
	return names;
}
