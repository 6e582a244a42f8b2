/*
 * graphql/table.c - the schemas, and operations.graphql
 *
 * They are read when the plugin starts, and never change.
 */
#include "graphql.h"
#include "texts.h"

struct schema table_admin, table_user;
static struct mk_arena *lasting;
static const struct gql_definition *operations;

static int fail(struct mk_inst *i, const char *what, const struct gql_error *e)
{
	mk_log(i, MK_ERROR, "a schema can't be read", "schema=%s line=%u reason=%s", what, e->line, e->why);
	return -MK_EINVAL;
}

int table_start(struct mk_inst *i)
{
	const struct mk_str language = mk_strz(schema_language), types = mk_strz(schema_types),
		admin[] = { language, types, mk_strz(schema_admin) },
		user[] = { language, types, mk_strz(schema_user) };
	struct gql_error e = { 0 };

	lasting = mk_arena_new();
	if (schema_read(lasting, admin, 3, &table_admin, &e) < 0)
		return fail(i, "admin", &e);
	if (schema_read(lasting, user, 3, &table_user, &e) < 0)
		return fail(i, "user", &e);
	operations = gql_parse(lasting, mk_strz(schema_operations), &(struct gql_limits){ 30, UINT32_MAX },
		&e);
	return operations != NULL ? 0 : fail(i, "operations", &e);
}

void table_stop(void)
{
	operations = NULL;
	mk_arena_free(&lasting);
}

static bool is_group(const char *name, bool is_for_users, const char *group)
{
	if (strncmp(name, "user_", 5) == 0)
		return is_for_users && strcmp(name + 5, group) == 0;
	return !is_for_users && strcmp(name, group) == 0;
}

const struct gql_directive *table_common(const struct chosen *group, const char *directive)
{
	const struct gql_directive *found = NULL;

	for (const struct gql_definition *d = operations; group != NULL && d != NULL && found == NULL;
	     d = d->next)
		if (is_group(d->name, false, group->field->name))
			found = directive_named(d->directives, directive);
	return found;
}

const struct gql_value *table_setting(const struct gql_selection *operation, const char *name)
{
	const struct gql_value *found = NULL;

	for (const struct gql_directive *d = operation != NULL ? operation->directives : NULL;
	     d != NULL && found == NULL; d = d->next)
		found = value_named(d->args, name);
	return found;
}

const struct gql_selection *table_operation(bool is_for_users, enum gql_defined kind, const char *group,
	const char *name)
{
	for (const struct gql_definition *d = operations; d != NULL; d = d->next)
		for (const struct gql_selection *s = d->kind == kind && is_group(d->name, is_for_users, group)
		     ? d->first : NULL; s != NULL; s = s->next)
			if (strcmp(s->name, name) == 0)
				return s;
	return NULL;
}
