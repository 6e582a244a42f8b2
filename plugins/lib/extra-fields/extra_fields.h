/*
 * extra-fields/extra_fields.h - names the ignored members of a JSON body in a Warning header
 */
#ifndef EXTRA_FIELDS_H
#define EXTRA_FIELDS_H

#include <string.h>
#include <meerkat/json.h>
#include <meerkat/svc/http.h>

#define EXTRA_FIELDS_MAX 8

struct extra_fields {
	struct mk_arena *arena;
	const char *known, *names;
	unsigned count;
};

static inline bool extra_fields_add(void *arg, const char *key, const struct mk_json *)
{
	struct extra_fields *x = arg;

	for (const char *p = x->known; *p != '\0'; p += strcspn(p, " "), p += *p == ' ')
		if (mk_str_eqz((struct mk_str){ p, strcspn(p, " ") }, key))
			return true;
	char *name = mk_arena_strndup(x->arena, key, strnlen(key, 40));

	for (char *p = name; *p != '\0'; p++)
		if (*p < ' ' || *p > '~' || *p == '"' || *p == '\\')
			*p = '?';
	x->names = x->count == 0 ? name : mk_arena_printf(x->arena, "%s, %s", x->names, name);
	return ++x->count < EXTRA_FIELDS_MAX;
}

/* known: names with spaces between them. body may be NULL. */
static inline void extra_fields_warn(const struct mk_http *h, struct mk_http_req *r,
	const struct mk_json *body, const char *known)
{
	struct extra_fields x = { h->arena(r), known, "", 0 };

	if (body != NULL)
		mk_json_each(body, extra_fields_add, &x);
	if (x.count != 0)
		h->set(r, "Warning", mk_arena_printf(x.arena, "299 - \"Ignored fields: %s\"", x.names));
}

#endif
