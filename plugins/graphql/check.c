/*
 * graphql/check.c - the rules of validation, and the values of arguments
 *
 * The first problem ends it. The cost is linear in the document's length: each fragment is looked
 * at once for an operation, and the walk through all that an operation selects, with fragments
 * expanded, ends at the limits.
 *
 * As MongooseIM does, we let fragments and variables pass that nobody uses.
 */
#include "check.h"
#include "scalar.h"

#include <stdlib.h>

enum { STEPS = 300000, NESTED = 200 };

static void problem(struct request *r, const struct trail *at, const char *code, const char *message)
{
	if (r->problem.code != NULL)
		return;
	r->problem = (struct problem){ code, message, NULL };
	/* Copy the path, which lives on the stack. */
	for (const struct trail **to = &r->problem.trail; at != NULL; at = at->up) {
		struct trail *copy = mk_arena_alloc(r->arena, sizeof *copy);

		copy->name = at->name;
		*to = copy;
		to = &copy->up;
	}
}
#define PROBLEM(r, at, code, ...) problem(r, at, code, mk_arena_printf((r)->arena, __VA_ARGS__))

static bool go_on(struct request *r, const struct trail *at)
{
	if (++r->steps > STEPS)
		problem(r, at, "too_complex", "The document asks for too much");
	return r->problem.code == NULL;
}

/* Limits recursion, which nested fragments could make as deep as the document is long. */
static bool enter(struct request *r, const struct trail *at)
{
	if (++r->nested > NESTED)
		problem(r, at, "too_complex", "The document is nested too deeply");
	return go_on(r, at);
}

static const struct gql_definition *fragment(const struct request *r, const char *name, size_t *at_out)
{
	size_t low = 0, high = r->fragments_n;

	while (low < high) {
		size_t mid = (low + high) / 2;
		int d = strcmp(name, r->fragment[mid]->name);

		if (d == 0) {
			*at_out = mid;
			return r->fragment[mid];
		}
		if (d < 0)
			high = mid;
		else
			low = mid + 1;
	}
	return NULL;
}

/* ---- values ----------------------------------------------------------------------------- */

static const struct gql_value *coerce(struct request *r, const struct trail *at, const struct gql_type *t,
	const struct gql_value *v);
static const struct gql_value *coerce_variable(struct request *r, const struct trail *at,
	const struct gql_type *t, const struct gql_value *v, bool has_default);

static const struct gql_value null_value = { .kind = GQL_NULL, .text = { "null", 4 } };

static const char *shown(struct request *r, const struct gql_value *v)
{
	return v->kind == GQL_LIST || v->kind == GQL_OBJECT ? "a list or object"
		: v->kind == GQL_TEXT || v->kind == GQL_GIVEN
		? mk_arena_printf(r->arena, "\"%.200s\"", v->text.p)
		: mk_arena_printf(r->arena, "%.200s", v->text.p);
}

static const struct gql_value *mismatch(struct request *r, const struct trail *at, const struct gql_type *t,
	const struct gql_value *v)
{
	PROBLEM(r, at, "type_mismatch", "%s is no value of type %s", shown(r, v), gql_type_text(r->arena, t));
	return NULL;
}

static const struct gql_value *coerce_enum(struct request *r, const struct trail *at,
	const struct gql_definition *d, const struct gql_value *v)
{
	if (v->kind == GQL_TEXT)
		problem(r, at, "enum_string_literal", "A value of an enum stands without quotes");
	else if (v->kind != GQL_ENUM && v->kind != GQL_GIVEN)
		PROBLEM(r, at, "type_mismatch", "%s is no value of type %s", shown(r, v), d->name);
	else if (item_named(d->items, v->text.p) == NULL)
		PROBLEM(r, at, "unknown_enum", "%.200s is no value of type %s", v->text.p, d->name);
	else
		return v;
	return NULL;
}

/* t without any "!". */
static struct gql_type *nullable(struct mk_arena *a, const struct gql_type *t)
{
	struct gql_type *copy = mk_arena_alloc(a, sizeof *copy);

	*copy = *t;
	copy->is_needed = false;
	if (t->of != NULL)
		copy->of = nullable(a, t->of);
	return copy;
}

/* Members with their values and defaults: of an object, or arguments (5.4, 5.6.2 to 5.6.4). */
static const struct gql_value *coerce_members(struct request *r, const struct trail *at,
	const struct gql_item *items, const struct gql_value *given, bool is_input)
{
	struct gql_value *first = NULL, **to = &first;

	for (const struct gql_value *v = given; v != NULL && r->problem.code == NULL; v = v->next)
		if (item_named(items, v->key) == NULL)
			PROBLEM(r, at, is_input ? "excess_fields_in_object" : "unknown_argument",
				"There is no %s %.200s", is_input ? "member" : "argument", v->key);
		else if (value_named(v->next, v->key) != NULL)
			PROBLEM(r, at, is_input ? "input_object_not_unique" : "not_unique",
				"%s is given more than once", v->key);
	for (const struct gql_item *i = items; i != NULL && r->problem.code == NULL; i = i->next) {
		const struct trail here = { at, i->name };
		const struct gql_value *v = value_named(given, i->name), *is = NULL;
		const struct gql_type *type = directive_named(i->directives, "lenient") != NULL
			? nullable(r->arena, i->type) : i->type;

		if (v != NULL && v->kind == GQL_VARIABLE)
			is = coerce_variable(r, &here, type, v, i->otherwise != NULL);
		/* As with MongooseIM, null for a member that can't be null selects its default. */
		else if (v != NULL && is_input && v->kind == GQL_NULL && type->is_needed &&
		         i->otherwise != NULL)
			is = NULL;
		else if (v != NULL)
			is = coerce(r, &here, type, v);
		else if (i->otherwise == NULL && type->is_needed)
			PROBLEM(r, at, "missing_non_null_param", "%s must be given", i->name);
		/* A variable without a value leaves the argument out, too (6.4.1). */
		if (is == NULL && i->otherwise != NULL && r->problem.code == NULL)
			is = coerce(r, &here, type, i->otherwise);
		if (is == NULL)
			continue;
		*to = mk_arena_alloc(r->arena, sizeof **to);
		**to = *is;
		(*to)->key = i->name;
		(*to)->next = NULL;
		to = &(*to)->next;
	}
	return first;
}

static const struct gql_value *coerce_list(struct request *r, const struct trail *at,
	const struct gql_type *t, const struct gql_value *v)
{
	struct gql_value *all = mk_arena_alloc(r->arena, sizeof *all), **to = &all->first;

	all->kind = GQL_LIST;
	/* A single value is a list of one (3.11). */
	for (const struct gql_value *m = v->kind == GQL_LIST ? v->first : v; m != NULL && go_on(r, at);
	     m = v->kind == GQL_LIST ? m->next : NULL) {
		const struct gql_value *is = coerce(r, at, t->of, m);

		if (is == NULL)
			continue;
		*to = mk_arena_alloc(r->arena, sizeof **to);
		**to = *is;
		(*to)->next = NULL;
		to = &(*to)->next;
	}
	return all;
}

/* Documents for MongooseIM may say Bool, and those for its older versions name nodes as strings. */
static bool stands_for(const char *variable, const char *place)
{
	return mk_streq(variable, place) || (mk_streq(variable, "Bool") && mk_streq(place, "Boolean")) ||
	       (mk_streq(variable, "String") && mk_streq(place, "ClusterNodeName"));
}

/* Whether what a variable can be, its place can have (5.8.5). */
static bool can_be(const struct gql_type *variable, const struct gql_type *place, bool has_default)
{
	if (place->is_needed && !variable->is_needed && !has_default)
		return false;
	if (variable->of == NULL || place->of == NULL)
		return variable->of == place->of && stands_for(variable->name, place->name);
	return can_be(variable->of, place->of, false);
}

static const struct gql_value *coerce_variable(struct request *r, const struct trail *at,
	const struct gql_type *t, const struct gql_value *v, bool has_default)
{
	const struct gql_item *is = item_named(r->operation->items, v->text.p);
	const struct gql_value *value;

	if (is == NULL) {
		PROBLEM(r, at, "unbound_variable", "The variable $%s is not declared", v->text.p);
		return NULL;
	}
	if (!can_be(is->type, t, has_default || is->otherwise != NULL)) {
		PROBLEM(r, at, "type_mismatch", "$%s is of type %s, and here %s is expected", v->text.p,
			gql_type_text(r->arena, is->type), gql_type_text(r->arena, t));
		return NULL;
	}
	value = value_named(r->variables, v->text.p);
	return value != NULL ? coerce(r, at, t, value) : NULL;
}

/* v as a value of type t; NULL after a problem, or if it is a variable without a value. */
static const struct gql_value *coerce(struct request *r, const struct trail *at, const struct gql_type *t,
	const struct gql_value *v)
{
	const struct gql_definition *d;
	const struct gql_value *is;
	const char *why;

	if (!go_on(r, at))
		return NULL;
	if (v->kind == GQL_VARIABLE)
		return coerce_variable(r, at, t, v, false);
	if (v->kind == GQL_NULL) {
		if (!t->is_needed)
			return &null_value;
		problem(r, at, "null_input", "null can't be given here");
		return NULL;
	}
	if (t->of != NULL)
		return coerce_list(r, at, t, v);
	d = schema_type(r->schema, t->name);
	if (d->kind == GQL_ENUM_TYPE)
		return coerce_enum(r, at, d, v);
	if (d->kind == GQL_INPUT) {
		struct gql_value *o;

		if (v->kind != GQL_OBJECT)
			return mismatch(r, at, t, v);
		o = mk_arena_alloc(r->arena, sizeof *o);
		o->kind = GQL_OBJECT;
		o->first = (struct gql_value *)(uintptr_t)coerce_members(r, at, d->items, v->first, true);
		return o;
	}
	if (v->kind == GQL_LIST || v->kind == GQL_OBJECT)
		return mismatch(r, at, t, v);
	is = scalar_read(r->arena, d->name, v, &why);
	if (is == NULL && r->emulates)
		is = scalar_read_as_mongooseim(r->arena, d->name, v, &why);
	if (is == NULL && *why == '\0')
		return mismatch(r, at, t, v);
	if (is == NULL)
		PROBLEM(r, at, "input_coercion", "%s is no valid %s: %s", shown(r, v), d->name, why);
	return is;
}

/* Binds the request's variables for the selected operation. */
static void take_variables(struct request *r, const struct trail *at, const struct gql_value *given)
{
	struct gql_value *first = NULL, **to = &first;

	for (const struct gql_item *i = r->operation->items; i != NULL && go_on(r, at); i = i->next) {
		const struct trail here = { at, i->name };
		const struct gql_definition *t = schema_inner(r->schema, i->type);
		const struct gql_value *v = value_named(given, i->name), *is;

		if (t == NULL || !type_is_input(t)) {
			PROBLEM(r, &here, t == NULL ? "type_not_found" : "not_input_type",
				"A variable can't be of type %.200s", gql_type_text(r->arena, i->type));
			return;
		}
		/* As MongooseIM does, null counts as none. */
		if (v == NULL || v->kind == GQL_NULL)
			v = i->otherwise;
		if (v == NULL && i->type->is_needed && r->is_asked)
			PROBLEM(r, &here, "missing_non_null_param", "The variable $%s must be given",
				i->name);
		if (v == NULL || (is = coerce(r, &here, i->type, v)) == NULL)
			continue;
		*to = mk_arena_alloc(r->arena, sizeof **to);
		**to = *is;
		(*to)->key = i->name;
		(*to)->next = NULL;
		to = &(*to)->next;
	}
	r->variables = first;
}

/* ---- directives ------------------------------------------------------------------------- */

static void check_directives(struct request *r, const struct trail *at, const struct gql_directive *list,
	const char *place)
{
	for (const struct gql_directive *d = list; d != NULL && go_on(r, at); d = d->next) {
		const struct trail here = { at, d->name };
		const struct gql_definition *is = schema_directive(r->schema, d->name);
		const struct gql_type_name *n = is != NULL ? is->names : NULL;

		while (n != NULL && strcmp(n->name, place) != 0)
			n = n->next;
		if (is == NULL)
			PROBLEM(r, at, "unknown_directive", "There is no directive @%.200s", d->name);
		else if (n == NULL)
			PROBLEM(r, at, "invalid_directive_location", "@%s can't stand here", d->name);
		else if (directive_named(d->next, d->name) != NULL)
			PROBLEM(r, at, "directives_not_unique", "@%s stands here more than once", d->name);
		else
			coerce_members(r, &here, is->items, d->args, false);
	}
}

/* The value of the condition of @skip or @include; false if the directive is absent. */
static bool says(struct request *r, const struct gql_directive *list, const char *name)
{
	const struct gql_directive *d = directive_named(list, name);
	const struct gql_value *v = d == NULL ? NULL
		: coerce_members(r, NULL, schema_directive(r->schema, name)->items, d->args, false);

	r->steps = 0;                  /* the document has been checked         */

	return v != NULL && *v->text.p == 't';
}
static bool is_wanted(struct request *r, const struct gql_directive *list)
{
	return list == NULL || (!says(r, list, "skip") &&
		(directive_named(list, "include") == NULL || says(r, list, "include")));
}

/* ---- selections ------------------------------------------------------------------------- */

static void check_selections(struct request *r, const struct trail *at, const struct gql_definition *type,
	const struct gql_selection *first);

static void check_field(struct request *r, const struct trail *at, const struct gql_definition *type,
	const struct gql_selection *s)
{
	const struct gql_item *f = schema_field(r->schema, type, s->name);
	const struct gql_definition *of;

	if (f == NULL) {
		PROBLEM(r, at, "unknown_field", "There is no field %.200s in %s", s->name, type->name);
		return;
	}
	of = schema_inner(r->schema, f->type);
	check_directives(r, at, s->directives, "FIELD");
	coerce_members(r, at, f->args, s->args, false);
	if (type_is_leaf(of) && s->first != NULL)
		PROBLEM(r, at, of->kind == GQL_SCALAR ? "selection_on_scalar" : "selection_on_enum",
			"%s has no fields", of->name);
	else if (!type_is_leaf(of) && s->first == NULL)
		PROBLEM(r, at, "fieldless_object", "Which fields of %s are wanted?", of->name);
	else
		check_selections(r, at, of, s->first);
}

/* Whether something can be of both types (5.5.2.3). */
static bool overlap(const struct schema *s, const struct gql_definition *a, const struct gql_definition *b)
{
	if (a == b)
		return true;
	for (size_t k = 0; k < s->n; k++)
		if (s->type[k]->kind == GQL_TYPE && schema_is_a(s->type[k], a) && schema_is_a(s->type[k], b))
			return true;
	return false;
}

/* The type of a fragment; NULL after a problem. */
static const struct gql_definition *fragment_type(struct request *r, const struct trail *at,
	const struct gql_definition *type, const char *on)
{
	const struct gql_definition *of = on != NULL ? schema_type(r->schema, on) : type;

	if (of == NULL)
		PROBLEM(r, at, "type_not_found", "There is no type %.200s", on);
	else if (type_is_input(of))
		PROBLEM(r, at, "fragment_spread", "%s has no fields", of->name);
	else if (!overlap(r->schema, type, of))
		PROBLEM(r, at, "fragment_spread", "Nothing is both %s and %s", type->name, of->name);
	else
		return of;
	return NULL;
}

static void check_spread(struct request *r, const struct trail *at, const struct gql_definition *type,
	const struct gql_selection *s)
{
	size_t k = 0;
	const struct gql_definition *f = fragment(r, s->name, &k), *of;

	check_directives(r, at, s->directives, "FRAGMENT_SPREAD");
	if (f == NULL) {
		PROBLEM(r, at, "unknown_fragment", "There is no fragment %.200s", s->name);
		return;
	}
	of = fragment_type(r, at, type, f->on);
	if (r->seen[k].is_open)
		PROBLEM(r, at, "cycles_in_fragments", "The fragment %s contains itself", s->name);
	if (of == NULL || r->seen[k].by == r->operation)
		return;
	r->seen[k] = (struct seen){ r->operation, true };
	check_directives(r, at, f->directives, "FRAGMENT_DEFINITION");
	check_selections(r, at, of, f->first);
	r->seen[k].is_open = false;
}

static void check_selections(struct request *r, const struct trail *at, const struct gql_definition *type,
	const struct gql_selection *first)
{
	enter(r, at);
	for (const struct gql_selection *s = first; s != NULL && go_on(r, at); s = s->next) {
		const struct trail here = { at, s->kind == GQL_INLINE ? "..." : s->name };

		if (s->kind == GQL_FIELD) {
			check_field(r, &here, type, s);
		} else if (s->kind == GQL_SPREAD) {
			check_spread(r, &here, type, s);
		} else {
			const struct gql_definition *of = fragment_type(r, &here, type, s->on);

			check_directives(r, &here, s->directives, "INLINE_FRAGMENT");
			if (of != NULL)
				check_selections(r, &here, of, s->first);
		}
	}
	r->nested--;
}

/* ---- all that an operation selects ------------------------------------------------------ */

/* A field, with the fragments around it opened. */
struct field {
	struct field *next;
	const struct gql_definition *type;     /* what it is a field of         */
	const struct gql_item *item;
	const struct gql_selection *selection;
};
struct fields { struct field *first, **to; };

static void open_fragments(struct request *r, const struct trail *at, const struct gql_definition *type,
	const struct gql_selection *first, struct fields *out)
{
	enter(r, at);
	for (const struct gql_selection *s = first; s != NULL && go_on(r, at); s = s->next) {
		const struct gql_definition *f;
		size_t k = 0;

		if (s->kind == GQL_FIELD) {
			struct field *x = *out->to = mk_arena_alloc(r->arena, sizeof *x);

			*x = (struct field){ NULL, type, schema_field(r->schema, type, s->name), s };
			out->to = &x->next;
		} else if (s->kind == GQL_INLINE) {
			open_fragments(r, at, s->on != NULL ? schema_type(r->schema, s->on) : type, s->first,
				out);
		} else {
			f = fragment(r, s->name, &k);
			open_fragments(r, at, schema_type(r->schema, f->on), f->first, out);
		}
	}
	r->nested--;
}

static bool same_value(const struct gql_value *a, const struct gql_value *b)
{
	if (a->kind != b->kind || !mk_str_eq(a->text, b->text))
		return false;
	for (a = a->first, b = b->first; a != NULL && b != NULL; a = a->next, b = b->next)
		if ((a->key != NULL && strcmp(a->key, b->key) != 0) || !same_value(a, b))
			return false;
	return a == b;
}

static bool same_args(const struct gql_value *a, const struct gql_value *b)
{
	size_t n = 0;

	for (const struct gql_value *v = b; v != NULL; v = v->next)
		n++;
	for (; a != NULL && n > 0; a = a->next, n--) {
		const struct gql_value *v = value_named(b, a->key);

		if (v == NULL || !same_value(a, v))
			return false;
	}
	return a == NULL && n == 0;
}

static bool same_shape(const struct schema *s, const struct gql_type *a, const struct gql_type *b)
{
	if (a->is_needed != b->is_needed || (a->of != NULL) != (b->of != NULL))
		return false;
	if (a->of != NULL)
		return same_shape(s, a->of, b->of);
	return strcmp(a->name, b->name) == 0 ||
	       (!type_is_leaf(schema_type(s, a->name)) && !type_is_leaf(schema_type(s, b->name)));
}

/* Whether the answer can have both under one name (5.3.2). MongooseIM lets a union's members differ. */
static bool can_merge(const struct request *r, const struct field *a, const struct field *b)
{
	bool is_alike = same_shape(r->schema, a->item->type, b->item->type);

	if (a->type != b->type && a->type->kind == GQL_TYPE && b->type->kind == GQL_TYPE)
		return is_alike || r->emulates;
	return is_alike && strcmp(a->selection->name, b->selection->name) == 0 &&
	       same_args(a->selection->args, b->selection->args);
}

/* Checks each response name in turn, with all selections below it. */
static void check_answer(struct request *r, const struct trail *at, struct field *all)
{
	if (++r->depth > r->depth_max)
		problem(r, at, "too_complex", "The document is nested too deeply");
	while (all != NULL && go_on(r, at)) {
		struct field *same = all, **to = &all->next, *next = NULL, **next_to = &next;
		struct fields below = { .to = &below.first };
		const struct trail here = { at, same->selection->as };

		for (struct field *f = all->next; f != NULL && go_on(r, at); f = f->next)
			if (strcmp(f->selection->as, same->selection->as) == 0) {
				*to = f;
				to = &f->next;
			} else {
				*next_to = f;
				next_to = &f->next;
			}
		*to = *next_to = NULL;
		if (++r->fields > r->fields_max)
			problem(r, &here, "too_complex", "The document asks for too many fields");
		if (same->selection->as != same->selection->name && ++r->aliases > r->aliases_max)
			problem(r, &here, "too_complex", "The document has too many aliases");
		for (const struct field *f = same; f != NULL && go_on(r, &here); f = f->next) {
			for (const struct field *g = f->next; g != NULL && go_on(r, &here); g = g->next)
				if (!can_merge(r, f, g))
					PROBLEM(r, &here, "not_unique", "%s would be two different fields",
						here.name);
			if (f->selection->first != NULL)
				open_fragments(r, &here, schema_inner(r->schema, f->item->type),
					f->selection->first, &below);
		}
		if (below.first != NULL)
			check_answer(r, &here, below.first);
		all = next;
	}
	r->depth--;
}

/* ---- operations ------------------------------------------------------------------------- */

static void check_operation(struct request *r, const struct gql_definition *op,
	const struct gql_value *variables)
{
	static const char *const places[] = { "QUERY", "MUTATION", "SUBSCRIPTION" };
	const struct trail at = { NULL, op->name != NULL ? op->name : "ROOT" };
	struct fields all = { .to = &all.first };

	r->operation = op;
	r->variables = NULL;
	r->fields = r->aliases = r->depth = 0;
	if (r->schema->root[op->kind] == NULL) {
		problem(r, &at, "no_root_schema", "The schema has no such operations");
		return;
	}
	for (const struct gql_item *i = op->items; i != NULL && go_on(r, &at); i = i->next)
		if (item_named(i->next, i->name) != NULL)
			PROBLEM(r, &at, "param_not_unique", "The variable $%s is declared twice", i->name);
	take_variables(r, &at, variables);
	check_directives(r, &at, op->directives, places[op->kind]);
	check_selections(r, &at, r->schema->root[op->kind], op->first);
	if (r->problem.code == NULL)
		open_fragments(r, &at, r->schema->root[op->kind], op->first, &all);
	for (const struct field *f = all.first; op->kind == GQL_SUBSCRIPTION && f != NULL; f = f->next)
		if (strcmp(f->selection->as, all.first->selection->as) != 0 || f->selection->name[0] == '_')
			problem(r, &at, "not_unique", "A subscription has one field, which is no meta field");
	if (r->problem.code == NULL)
		check_answer(r, &at, all.first);
}

static int by_name(const void *a, const void *b)
{
	return strcmp((*(const struct gql_definition *const *)a)->name,
		(*(const struct gql_definition *const *)b)->name);
}

static void find_fragments(struct request *r)
{
	size_t n = 0;

	for (const struct gql_definition *d = r->document; d != NULL; d = d->next)
		n += d->kind == GQL_FRAGMENT;
	r->fragment = mk_arena_alloc(r->arena, (n + 1) * sizeof *r->fragment);
	r->seen = mk_arena_alloc(r->arena, (n + 1) * sizeof *r->seen);
	for (const struct gql_definition *d = r->document; d != NULL; d = d->next)
		if (d->kind == GQL_FRAGMENT)
			r->fragment[r->fragments_n++] = d;
	qsort(r->fragment, n, sizeof *r->fragment, by_name);
	for (size_t k = 1; k < n; k++)
		if (by_name(&r->fragment[k - 1], &r->fragment[k]) == 0)
			PROBLEM(r, NULL, "not_unique", "There are two fragments %s", r->fragment[k]->name);
}

/* The operation that is asked for. */
static const struct gql_definition *find_operation(struct request *r, const char *name)
{
	const struct gql_definition *found = NULL;
	bool has_nameless = false;
	size_t n = 0;

	for (const struct gql_definition *d = r->document; d != NULL && go_on(r, NULL); d = d->next) {
		if (d->kind > GQL_FRAGMENT)
			problem(r, NULL, "not_executable", "A document defines no types");
		if (d->kind >= GQL_FRAGMENT)
			continue;
		n++;
		has_nameless |= d->name == NULL;
		if (name == NULL || (d->name != NULL && strcmp(d->name, name) == 0)) {
			if (found != NULL && name != NULL)
				PROBLEM(r, NULL, "not_unique", "There are two operations %s", name);
			found = d;
		}
	}
	if (has_nameless && n > 1)
		problem(r, NULL, "not_unique", "An operation without a name stands alone");
	if (found == NULL || (name == NULL && n > 1))
		PROBLEM(r, NULL, "operation_not_found", "There is no operation %.200s",
			name != NULL ? name : "that could be meant: name one");
	return found;
}

bool request_check(struct request *r, const char *name, const struct gql_value *variables)
{
	const struct gql_definition *wanted;

	find_fragments(r);
	wanted = find_operation(r, name);
	for (const struct gql_definition *d = r->document; d != NULL && r->problem.code == NULL; d = d->next)
		if (d->kind < GQL_FRAGMENT && d != wanted)
			check_operation(r, d, NULL);
	if (r->problem.code == NULL) {
		r->is_asked = true;
		check_operation(r, wanted, variables);
	}
	return r->problem.code == NULL;
}

/* ---- for those who do it ---------------------------------------------------------------- */

static void choose(struct request *r, const struct gql_definition *type, const struct gql_selection *first,
	struct chosen **out)
{
	for (const struct gql_selection *s = first; s != NULL; s = s->next) {
		const struct gql_definition *f;
		struct chosen **c = out;
		struct same **same;
		size_t k = 0;

		if (!is_wanted(r, s->directives))
			continue;
		if (s->kind != GQL_FIELD) {
			f = s->kind == GQL_SPREAD ? fragment(r, s->name, &k) : NULL;
			const char *on = f != NULL ? f->on : s->on;

			if (on == NULL || schema_is_a(type, schema_type(r->schema, on)))
				choose(r, type, f != NULL ? f->first : s->first, out);
			continue;
		}
		while (*c != NULL && strcmp((*c)->as, s->as) != 0)
			c = &(*c)->next;
		if (*c == NULL) {
			*c = mk_arena_alloc(r->arena, sizeof **c);
			(*c)->as = s->as;
			(*c)->field = schema_field(r->schema, type, s->name);
		}
		for (same = &(*c)->same; *same != NULL; )
			same = &(*same)->next;
		*same = mk_arena_alloc(r->arena, sizeof **same);
		(*same)->selection = s;
	}
}

struct chosen *request_choose(struct request *r, const struct gql_definition *type, struct chosen *of)
{
	struct chosen *all = NULL;

	if (of == NULL) {
		choose(r, type, r->operation->first, &all);
		return all;
	}
	if (of->type == type)
		return of->below;
	for (const struct same *s = of->same; s != NULL; s = s->next)
		choose(r, type, s->selection->first, &all);
	of->type = type;
	return of->below = all;
}

const struct gql_value *request_args(struct request *r, struct chosen *c)
{
	r->steps = 0;
	if (!c->has_args)
		c->args = coerce_members(r, NULL, c->field->args, c->same->selection->args, false);
	c->has_args = true;
	return c->args;
}
