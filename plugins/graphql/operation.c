/*
 * graphql/operation.c - finds an operation by its names, and writes a document for it
 *
 * Reads only the schema, so any thread may call it.
 */
#include "operation.h"

#include <stdarg.h>
#include <stdio.h>

/* A type that contains itself, as a vCard does in `agent`, is selected this often on one path. */
enum { REPEATS = 2 };

void text_add(struct text *t, const char *format, ...)
{
	va_list args;
	size_t n;

	va_start(args, format);
	n = (size_t)vsnprintf(NULL, 0, format, args);
	va_end(args);
	if (t->n + n >= t->room) {
		char *larger;

		t->room = 2 * (t->n + n) + 256;
		larger = mk_arena_alloc(t->arena, t->room);
		if (t->n != 0)
			memcpy(larger, t->z, t->n);
		t->z = larger;
	}
	va_start(args, format);
	vsnprintf(t->z + t->n, n + 1, format, args);
	va_end(args);
	t->n += n;
}

const struct gql_item *operation_category(enum gql_defined kind, const char *name)
{
	const struct gql_item *field = item_named(table_admin.root[kind]->items, name);

	return field != NULL &&
		directive_named(schema_inner(&table_admin, field->type)->directives, "protected") != NULL
		? field : NULL;
}

const struct gql_item *operation_commands(const struct gql_item *category)
{
	return category != NULL ? schema_inner(&table_admin, category->type)->items : NULL;
}

bool operation_find(const char *category, const char *command, struct operation *out)
{
	for (enum gql_defined kind = GQL_QUERY; kind <= GQL_SUBSCRIPTION; kind++) {
		const struct gql_item *group = operation_category(kind, category);
		const struct gql_item *field = item_named(operation_commands(group), command);

		if (field != NULL) {
			*out = (struct operation){ kind, group, field };
			return true;
		}
	}
	return false;
}

struct path { const struct path *up; const struct gql_definition *type; };

static void select_all(struct text *t, const struct gql_definition *type, const struct path *up)
{
	const struct path here = { up, type };
	unsigned repeats = 0;

	if (type_is_leaf(type))
		return;
	for (const struct path *p = up; p != NULL; p = p->up)
		repeats += p->type == type;
	text_add(t, " {");
	if (repeats >= REPEATS) {
		text_add(t, " __typename");
	} else if (type->kind == GQL_UNION) {
		for (const struct gql_type_name *m = type->names; m != NULL; m = m->next) {
			text_add(t, " ... on %s", m->name);
			select_all(t, schema_type(&table_admin, m->name), up);
		}
	} else {
		for (const struct gql_item *field = type->items; field != NULL; field = field->next) {
			text_add(t, " %s", field->name);
			select_all(t, schema_inner(&table_admin, field->type), &here);
		}
	}
	text_add(t, " }");
}

const char *operation_document(struct mk_arena *a, const struct operation *o)
{
	static const char *const kinds[] = { "query", "mutation", "subscription" };
	const struct gql_item *args = o->command->args;
	struct text t = { .arena = a };

	text_add(&t, "%s", kinds[o->kind]);
	for (const struct gql_item *arg = args; arg != NULL; arg = arg->next)
		text_add(&t, "%s$%s: %s%s", arg == args ? " (" : ", ", arg->name, gql_type_text(a, arg->type),
			arg->next == NULL ? ")" : "");
	text_add(&t, " { %s { %s", o->category->name, o->command->name);
	for (const struct gql_item *arg = args; arg != NULL; arg = arg->next)
		text_add(&t, "%s%s: $%s%s", arg == args ? "(" : ", ", arg->name, arg->name,
			arg->next == NULL ? ")" : "");
	select_all(&t, schema_inner(&table_admin, o->command->type), NULL);
	text_add(&t, " } }");
	return t.z;
}
