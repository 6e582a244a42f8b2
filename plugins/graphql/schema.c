/*
 * graphql/schema.c - reads a schema, and finds what is in it
 */
#include "schema.h"

#include <stdlib.h>

enum { DEPTH = 16 };

static int by_name(const void *a, const void *b)
{
	return strcmp((*(const struct gql_definition *const *)a)->name,
		(*(const struct gql_definition *const *)b)->name);
}

static const struct gql_definition *find(const struct gql_definition **v, size_t n, const char *name)
{
	const struct gql_definition wanted = { .name = name }, *key = &wanted;
	const struct gql_definition **at = n != 0 ? bsearch(&key, v, n, sizeof *v, by_name) : NULL;

	return at != NULL ? *at : NULL;
}

const struct gql_definition *schema_type(const struct schema *s, const char *name)
{
	return find(s->type, s->n, name);
}

const struct gql_definition *schema_directive(const struct schema *s, const char *name)
{
	return find(s->directive, s->directives_n, name);
}

const struct gql_definition *schema_inner(const struct schema *s, const struct gql_type *t)
{
	while (t->of != NULL)
		t = t->of;
	return schema_type(s, t->name);
}

/* ---- parts of definitions --------------------------------------------------------------- */

const struct gql_item *item_named(const struct gql_item *list, const char *name)
{
	while (list != NULL && strcmp(list->name, name) != 0)
		list = list->next;
	return list;
}

const struct gql_directive *directive_named(const struct gql_directive *list, const char *name)
{
	while (list != NULL && strcmp(list->name, name) != 0)
		list = list->next;
	return list;
}

const struct gql_value *value_named(const struct gql_value *list, const char *key)
{
	while (list != NULL && strcmp(list->key, key) != 0)
		list = list->next;
	return list;
}

const struct gql_item *schema_field(const struct schema *s, const struct gql_definition *type,
	const char *name)
{
	static struct gql_type text = { .name = "String", .is_needed = true },
		whole = { .name = "__Schema", .is_needed = true }, one = { .name = "__Type" };
	static struct gql_item type_args = { .name = "name", .type = &text };
	static const struct gql_item type_name = { .name = "__typename", .type = &text },
		meta[] = { { .name = "__schema", .type = &whole },
			{ .name = "__type", .type = &one, .args = &type_args } };

	if (strcmp(name, type_name.name) == 0)
		return &type_name;
	for (size_t k = 0; type == s->root[GQL_QUERY] && k < sizeof meta / sizeof *meta; k++)
		if (strcmp(name, meta[k].name) == 0)
			return &meta[k];
	return type->kind == GQL_TYPE || type->kind == GQL_INTERFACE ? item_named(type->items, name) : NULL;
}

bool type_is_leaf(const struct gql_definition *t)
{
	return t->kind == GQL_SCALAR || t->kind == GQL_ENUM_TYPE;
}

bool type_is_input(const struct gql_definition *t) { return type_is_leaf(t) || t->kind == GQL_INPUT; }

static bool names(const struct gql_definition *t, const char *name)
{
	for (const struct gql_type_name *n = t->names; n != NULL; n = n->next)
		if (strcmp(n->name, name) == 0)
			return true;
	return false;
}

bool schema_is_a(const struct gql_definition *object, const struct gql_definition *type)
{
	return object == type || (type->kind == GQL_UNION && names(type, object->name)) ||
	       (type->kind == GQL_INTERFACE && names(object, type->name));
}

/* ---- reading ---------------------------------------------------------------------------- */

static int fail(struct gql_error *e, uint32_t line, const char *why)
{
	*e = (struct gql_error){ .line = line, .why = why };
	return -MK_EINVAL;
}

static int check_items(struct mk_arena *a, const struct schema *s, const struct gql_item *list,
	bool is_input, struct gql_error *e)
{
	int r = 0;

	for (const struct gql_item *i = list; i != NULL && r == 0; i = i->next) {
		const struct gql_definition *t = i->type != NULL ? schema_inner(s, i->type) : NULL;

		if (i->type != NULL && (t == NULL || (is_input ? !type_is_input(t) : t->kind == GQL_INPUT)))
			return fail(e, i->line, mk_arena_printf(a, "%s can't be of type %s", i->name,
				gql_type_text(a, i->type)));
		if (item_named(i->next, i->name) != NULL)
			return fail(e, i->line, mk_arena_printf(a, "%s is defined twice", i->name));
		r = check_items(a, s, i->args, true, e);
	}
	return r;
}

static int check_type(struct mk_arena *a, const struct schema *s, const struct gql_definition *d,
	struct gql_error *e)
{
	for (const struct gql_type_name *n = d->names; n != NULL; n = n->next) {
		const struct gql_definition *t = schema_type(s, n->name);

		if (t == NULL || t->kind != (d->kind == GQL_UNION ? GQL_TYPE : GQL_INTERFACE))
			return fail(e, d->line, mk_arena_printf(a, "%s can't be in %s", n->name, d->name));
	}
	return check_items(a, s, d->items, d->kind == GQL_INPUT, e);
}

static int set_roots(struct mk_arena *a, struct schema *s, const struct gql_definition *d,
	struct gql_error *e)
{
	static const char *const names[] = { "query", "mutation", "subscription" };

	for (size_t k = 0; k < sizeof names / sizeof *names; k++) {
		const struct gql_item *i = item_named(d->items, names[k]);

		s->root[k] = i != NULL ? schema_inner(s, i->type) : NULL;
		if (i != NULL && (s->root[k] == NULL || s->root[k]->kind != GQL_TYPE))
			return fail(e, i->line, mk_arena_printf(a, "%s is no object type", i->type->name));
	}
	return s->root[GQL_QUERY] != NULL ? 0 : fail(e, d->line, "the schema has no type for queries");
}

int schema_read(struct mk_arena *a, const struct mk_str *texts, size_t n, struct schema *out,
	struct gql_error *error_out)
{
	const struct gql_definition *all[8], *root = NULL;
	size_t count = 0;
	int r = 0;

	*out = (struct schema){ 0 };
	for (size_t k = 0; k < n && k < sizeof all / sizeof *all; k++) {
		all[k] = gql_parse(a, texts[k], &(struct gql_limits){ DEPTH, UINT32_MAX }, error_out);
		if (all[k] == NULL)
			return -MK_EINVAL;
		for (const struct gql_definition *d = all[k]; d != NULL; d = d->next)
			count++;
	}
	out->type = mk_arena_alloc(a, (count + 1) * sizeof *out->type);
	out->directive = mk_arena_alloc(a, (count + 1) * sizeof *out->directive);
	for (size_t k = 0; k < n; k++)
		for (const struct gql_definition *d = all[k]; d != NULL; d = d->next)
			if (d->kind < GQL_SCHEMA || d->is_extension ||
			    (d->kind == GQL_SCHEMA && root != NULL))
				return fail(error_out, d->line, "a schema has definitions, each once");
			else if (d->kind == GQL_SCHEMA)
				root = d;
			else if (d->kind == GQL_DIRECTIVE)
				out->directive[out->directives_n++] = d;
			else
				out->type[out->n++] = d;
	if (root == NULL)
		return fail(error_out, 0, "the definition of the schema is missing");
	out->description = root->description;
	qsort(out->type, out->n, sizeof *out->type, by_name);
	qsort(out->directive, out->directives_n, sizeof *out->directive, by_name);
	for (size_t k = 0; k < out->n && r == 0; k++)
		r = k > 0 && by_name(&out->type[k - 1], &out->type[k]) == 0
			? fail(error_out, out->type[k]->line, "a type is defined twice")
			: check_type(a, out, out->type[k], error_out);
	for (size_t k = 0; k < out->directives_n && r == 0; k++)
		r = check_items(a, out, out->directive[k]->items, true, error_out);
	return r == 0 ? set_roots(a, out, root, error_out) : r;
}
