/*
 * graphql/meta.c - introspection (October 2021, section 4)
 *
 * Each introspection type has a function that resolves one of its fields. NULL stands for null.
 */
#include "graphql.h"

typedef struct mk_json *member_fn(struct run *x, const void *of, struct chosen *c);

static struct mk_json *text(const char *z) { return z != NULL ? mk_json_new_text(mk_strz(z)) : NULL; }

static bool is(const struct chosen *c, const char *name) { return strcmp(c->field->name, name) == 0; }

static struct mk_json *thing(struct run *x, const char *type, member_fn *fn, const void *of, struct chosen *c)
{
	struct mk_json *o, *v;

	if (of == NULL)
		return NULL;
	o = mk_json_object();
	for (struct chosen *f = request_choose(&x->r, schema_type(x->r.schema, type), c);
	     f != NULL && write_one(x, strlen(f->as)); f = f->next) {
		v = is(f, "__typename") ? text(type) : fn(x, of, f);
		x->written += strlen(mk_json_text(v, ""));
		mk_json_put(o, f->as, v != NULL ? v : mk_json_new_null());
	}
	return o;
}

static const struct gql_value *deprecated(const struct gql_item *i)
{
	static const struct gql_value plain = { .kind = GQL_TEXT, .text = { "No longer supported", 19 } };
	const struct gql_directive *d = directive_named(i->directives, "deprecated");
	const struct gql_value *why = d != NULL ? value_named(d->args, "reason") : NULL;

	return d == NULL ? NULL : why != NULL ? why : &plain;
}

/* Deprecated ones, too, if includeDeprecated says so. */
static struct mk_json *things(struct run *x, const char *type, member_fn *fn, const struct gql_item *list,
	struct chosen *c)
{
	const struct gql_value *all = value_named(request_args(&x->r, c), "includeDeprecated");
	struct mk_json *out = mk_json_array();

	for (const struct gql_item *i = list; i != NULL; i = i->next)
		if (deprecated(i) == NULL || (all != NULL && *all->text.p == 't'))
			mk_json_put(out, NULL, thing(x, type, fn, i, c));
	return out;
}

/* ---- types: as a place has them, with lists and "!" ------------------------------------- */

static struct mk_json *type_member(struct run *x, const void *of, struct chosen *c);

static struct mk_json *type(struct run *x, const struct gql_type *t, struct chosen *c)
{
	return thing(x, "__Type", type_member, t, c);
}

static struct mk_json *named_type(struct run *x, const char *name, struct chosen *c)
{
	struct gql_type *t = mk_arena_alloc(x->r.arena, sizeof *t);

	t->name = name;
	return type(x, t, c);
}

static struct mk_json *value_member(struct run *, const void *of, struct chosen *c)
{
	const struct gql_item *i = of;

	if (is(c, "name"))
		return text(i->name);
	if (is(c, "description"))
		return text(i->description);
	if (is(c, "isDeprecated"))
		return mk_json_new_bool(deprecated(i) != NULL);
	return deprecated(i) != NULL ? mk_json_new_text(deprecated(i)->text) : NULL;
}

static struct mk_json *input_member(struct run *x, const void *of, struct chosen *c)
{
	const struct gql_item *i = of;

	if (is(c, "type"))
		return type(x, i->type, c);
	if (is(c, "defaultValue"))
		return i->otherwise != NULL ? text(gql_value_text(x->r.arena, i->otherwise)) : NULL;
	return value_member(x, of, c);
}

static struct mk_json *field_member(struct run *x, const void *of, struct chosen *c)
{
	const struct gql_item *i = of;

	if (is(c, "type"))
		return type(x, i->type, c);
	if (is(c, "args"))
		return things(x, "__InputValue", input_member, i->args, c);
	return value_member(x, of, c);
}

static struct mk_json *names(struct run *x, const struct gql_type_name *list, struct chosen *c)
{
	struct mk_json *out = mk_json_array();

	for (; list != NULL; list = list->next)
		mk_json_put(out, NULL, named_type(x, list->name, c));
	return out;
}

static struct mk_json *possible(struct run *x, const struct gql_definition *t, struct chosen *c)
{
	const struct schema *s = x->r.schema;
	struct mk_json *out = mk_json_array();

	for (size_t k = 0; k < s->n; k++)
		if (s->type[k]->kind == GQL_TYPE && schema_is_a(s->type[k], t))
			mk_json_put(out, NULL, named_type(x, s->type[k]->name, c));
	return out;
}

static struct mk_json *definition_member(struct run *x, const struct gql_definition *d, struct chosen *c)
{
	static const char *const kinds[] = { [GQL_SCALAR] = "SCALAR", [GQL_TYPE] = "OBJECT",
		[GQL_INTERFACE] = "INTERFACE", [GQL_UNION] = "UNION", [GQL_ENUM_TYPE] = "ENUM",
		[GQL_INPUT] = "INPUT_OBJECT" };
	bool has_fields = d->kind == GQL_TYPE || d->kind == GQL_INTERFACE;

	if (is(c, "kind"))
		return text(kinds[d->kind]);
	if (is(c, "name"))
		return text(d->name);
	if (is(c, "description"))
		return text(d->description);
	if (is(c, "fields") && has_fields)
		return things(x, "__Field", field_member, d->items, c);
	if (is(c, "interfaces") && has_fields)
		return names(x, d->names, c);
	if (is(c, "possibleTypes") && (d->kind == GQL_UNION || d->kind == GQL_INTERFACE))
		return possible(x, d, c);
	if (is(c, "enumValues") && d->kind == GQL_ENUM_TYPE)
		return things(x, "__EnumValue", value_member, d->items, c);
	if (is(c, "inputFields") && d->kind == GQL_INPUT)
		return things(x, "__InputValue", input_member, d->items, c);
	return NULL;
}

static struct mk_json *type_member(struct run *x, const void *of, struct chosen *c)
{
	const struct gql_type *t = of;
	struct gql_type *inner;

	if (!t->is_needed && t->of == NULL)
		return definition_member(x, schema_type(x->r.schema, t->name), c);
	if (is(c, "kind"))
		return text(t->is_needed ? "NON_NULL" : "LIST");
	if (!is(c, "ofType"))
		return NULL;
	if (!t->is_needed)
		return type(x, t->of, c);
	inner = mk_arena_alloc(x->r.arena, sizeof *inner);
	*inner = *t;
	inner->is_needed = false;
	return type(x, inner, c);
}

/* ---- the schema ------------------------------------------------------------------------- */

static struct mk_json *directive_member(struct run *x, const void *of, struct chosen *c)
{
	const struct gql_definition *d = of;
	struct mk_json *places;

	if (is(c, "name"))
		return text(d->name);
	if (is(c, "description"))
		return text(d->description);
	if (is(c, "args"))
		return things(x, "__InputValue", input_member, d->items, c);
	if (is(c, "isRepeatable"))
		return mk_json_new_bool(d->is_repeatable);
	places = mk_json_array();
	for (const struct gql_type_name *n = d->names; n != NULL; n = n->next)
		mk_json_put(places, NULL, text(n->name));
	return places;
}

static struct mk_json *schema_member(struct run *x, const void *of, struct chosen *c)
{
	static const char *const roots[] = { "queryType", "mutationType", "subscriptionType" };
	const struct schema *s = of;
	struct mk_json *all;

	for (size_t k = 0; k < sizeof roots / sizeof *roots; k++)
		if (is(c, roots[k]))
			return s->root[k] != NULL ? named_type(x, s->root[k]->name, c) : NULL;
	if (is(c, "description"))
		return text(s->description);
	all = mk_json_array();
	if (is(c, "types"))
		for (size_t k = 0; k < s->n; k++)
			mk_json_put(all, NULL, named_type(x, s->type[k]->name, c));
	else
		for (size_t k = 0; k < s->directives_n; k++)
			mk_json_put(all, NULL, thing(x, "__Directive", directive_member, s->directive[k], c));
	return all;
}

struct mk_json *meta_schema(struct run *x, struct chosen *c)
{
	return thing(x, "__Schema", schema_member, x->r.schema, c);
}

struct mk_json *meta_type(struct run *x, struct chosen *c)
{
	const struct gql_value *name = value_named(request_args(&x->r, c), "name");

	return schema_type(x->r.schema, name->text.p) != NULL ? named_type(x, name->text.p, c) : NULL;
}
