/*
 * graphql/operations_test.c - operations.graphql uses all that the schemas declare
 *
 * An argument counts as used if it reaches a command, a stanza or a check, directly or by `let`; in a query,
 * also a function of the result. Repeating it in a result or a message does not count. A member of an input
 * type must be named, or change what the function gives that gets the whole value.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>

#include "functions.h"
#include "graphql.h"
#include "json.h"

static struct mk_arena *arena;

static int set_up(void **)
{
	arena = mk_arena_new();
	return table_start(NULL);
}

static int tear_down(void **)
{
	table_stop();
	mk_arena_free(&arena);
	return 0;
}

/* ---- where a name stands ------------------------------------------------------------------ */

static bool is_one_of(const char *word, const char *words)
{
	return word != NULL && strstr(words, mk_arena_printf(arena, " %s ", word)) != NULL;
}

/* As $name, or as a$name__member unless it must be the whole value. */
static bool begins_with(const char *z, const char *name, bool is_whole)
{
	size_t n = strlen(name);

	return strncmp(z, name, n) == 0 && ((!is_whole && strncmp(z + n, "__", 2) == 0) ||
		strspn(z + n, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_") == 0);
}

static bool mentions(const struct gql_value *v, const char *name, bool is_whole)
{
	bool does = v->kind == GQL_VARIABLE && begins_with(v->text.p, name, is_whole);

	for (const char *z = v->kind == GQL_TEXT ? strchr(v->text.p, '$') : NULL; z != NULL && !does;
	     z = strchr(z + 1, '$'))
		does = begins_with(z + 1, name, is_whole);
	for (const struct gql_value *m = v->first; m != NULL && !does; m = m->next)
		does = mentions(m, name, is_whole);
	return does;
}

/* The function that gets the whole value, and at which place of its list (-1: alone); or NULL. */
static const char *function_of(const struct gql_value *v, const char *name, int *place_out)
{
	const char *found = NULL;
	int place = 0;

	if (v->key != NULL && function_named(v->key) != NULL) {
		*place_out = -1;
		if (v->kind == GQL_VARIABLE && begins_with(v->text.p, name, true))
			return v->key;
		for (const struct gql_value *m = v->first; m != NULL; m = m->next, place++)
			if (m->kind == GQL_VARIABLE && begins_with(m->text.p, name, true)) {
				*place_out = place;
				return v->key;
			}
	}
	for (const struct gql_value *m = v->first; m != NULL && found == NULL; m = m->next)
		found = function_of(m, name, place_out);
	return found;
}

struct operation { const struct schema *schema; const struct gql_selection *steps; bool is_query; };

static bool uses(const struct operation *o, const struct gql_directive *from, const char *name)
{
	int place;

	for (const struct gql_directive *d = from; d != NULL; d = d->next)
		for (const struct gql_value *a = d->args; a != NULL; a = a->next) {
			if (is_one_of(a->key, " args send type id from to must same for export ") &&
			    mentions(a, name, false))
				return true;
			if (is_one_of(a->key, " when unless ") && mentions(a, name, false) && d->next != NULL &&
			    (value_named(d->args, "command") != NULL || value_named(d->args, "result") != NULL))
				return true;
			if (o->is_query && mk_streq(a->key, "result") && function_of(a, name, &place) != NULL)
				return true;
			if (mk_streq(a->key, "cut") && is_one_of(name, " limit index "))
				return true;
			for (const struct gql_value *m = mk_streq(a->key, "let") ? a->first : NULL; m != NULL;
			     m = m->next)
				if (mentions(m, name, false) && uses(o, d->next, m->key))
					return true;
		}
	return false;
}

/* ---- members of input types --------------------------------------------------------------- */

enum { DEPTH = 4 };                    /* a vCard can have vCards               */

/* A value with all members; the one that `changed` counts down to differs. */
static struct mk_json *sample(const struct schema *s, const struct gql_type *t, int depth, int *changed,
	const char *path, const char **path_out)
{
	const struct gql_definition *d = schema_inner(s, t);
	struct mk_json *j;
	bool is_changed;

	if (t->of != NULL) {
		j = mk_json_array();
		mk_json_put(j, NULL, sample(s, t->of, depth, changed, path, path_out));
		return j;
	}
	if (d->kind == GQL_INPUT) {
		j = mk_json_object();
		for (const struct gql_item *m = d->items; m != NULL && depth < DEPTH; m = m->next)
			mk_json_put(j, m->name, sample(s, m->type, depth + 1, changed,
				mk_arena_printf(arena, "%s.%s", path, m->name), path_out));
		return j;
	}
	is_changed = (*changed)-- == 0;
	if (is_changed)
		*path_out = path;
	return d->kind == GQL_ENUM_TYPE ? mk_json_new_text(mk_strz((is_changed ? d->items->next : d->items)->name))
		: strcmp(d->name, "Boolean") == 0 ? mk_json_new_bool(is_changed)
		: strstr(d->name, "Int") != NULL ? mk_json_new_int(1 + is_changed)
		: mk_json_new_text(mk_strz(is_changed ? "b" : "a"));
}

/* Takes v. */
static const char *outcome(const char *function, int place, struct mk_json *v)
{
	struct mk_json *list = mk_json_array(), *out;
	const char *text;

	for (int k = 0; k < place; k++)
		mk_json_put(list, NULL, mk_json_new_null());
	mk_json_put(list, NULL, v);
	/* A room that has every field. */
	if (strcmp(function, "_room_fields") == 0) {
		assert_int_equal(mk_json_read(MK_STR("[{\"field\": \"public_list\"}, "
			"{\"field\": \"allow_query_users\"}]"), NULL, &out), 0);
		mk_json_put(list, NULL, out);
	}
	out = function_named(function)(arena, place < 0 ? mk_json_at(list, 0) : list);
	text = mk_json_write(arena, out).p;
	mk_json_free(&out);
	mk_json_free(&list);
	return text;
}

/* The path of a member that makes no difference to the function, or NULL. */
static const char *lost_in(const struct operation *o, const struct gql_item *arg, const char *function,
	int place)
{
	const char *path = NULL;
	int changed = -1;
	const char *usual = outcome(function, place, sample(o->schema, arg->type, 0, &changed, arg->name, &path));

	for (int k = 0, members = -1 - changed; k < members; k++) {
		changed = k;
		if (strcmp(usual, outcome(function, place,
		    sample(o->schema, arg->type, 0, &changed, arg->name, &path))) == 0)
			return path;
	}
	return NULL;
}

static bool is_named_by(const struct operation *o, const char *setting, const struct gql_item *arg)
{
	const struct gql_value *v = table_setting(o->steps, setting);

	return v != NULL && mk_str_eqz(v->text, arg->name);
}

static bool uses_member(const struct operation *o, const char *whole, const char *member)
{
	return uses(o, o->steps->directives, mk_arena_printf(arena, "%s__%s", whole, member));
}

/* The name of the argument or of one of its members, if that is not used; or NULL. */
static const char *unused(const struct operation *o, const struct gql_item *arg)
{
	const struct gql_definition *type = schema_inner(o->schema, arg->type);
	const struct gql_directive *steps = o->steps->directives;
	bool is_each = is_named_by(o, "each", arg), is_pairs = is_named_by(o, "pairs", arg);
	const char *function = NULL;
	int place = -1;

	/* It can say only one thing. */
	if (type->kind == GQL_ENUM_TYPE && type->items->next == NULL)
		return NULL;
	if (type->kind != GQL_INPUT)
		return uses(o, steps, is_each ? "_item" : arg->name) ? NULL : arg->name;
	for (const struct gql_directive *d = steps; d != NULL && function == NULL; d = d->next)
		function = function_of(&(struct gql_value){ .first = d->args }, arg->name, &place);
	if (function != NULL)
		return uses(o, steps, arg->name) ? lost_in(o, arg, function, place) : arg->name;
	for (const struct gql_item *m = type->items; m != NULL; m = m->next)
		if (is_each ? !uses(o, steps, m->name)
		    : is_pairs ? !uses_member(o, "a", m->name) || !uses_member(o, "b", m->name)
		    : !uses_member(o, arg->name, m->name))
			return mk_arena_printf(arena, "%s.%s", arg->name, m->name);
	return NULL;
}

/* ---- the tests ---------------------------------------------------------------------------- */

/* Prints the unused ones, and returns their number. Operations that never succeed have no result. */
static unsigned check_group(const struct schema *s, enum gql_defined kind, const struct gql_item *group,
	unsigned *checked)
{
	unsigned n = 0;

	for (const struct gql_item *f = schema_inner(s, group->type)->items; f != NULL; f = f->next) {
		const struct operation o = { s, table_operation(s == &table_user, kind, group->name, f->name),
			kind == GQL_QUERY };

		for (const struct gql_item *arg = table_setting(o.steps, "result") != NULL ? f->args : NULL;
		     arg != NULL; arg = arg->next, ++*checked) {
			const char *name = unused(&o, arg);

			if (name != NULL)
				print_error("%s %s.%s does not use %s\n", s == &table_user ? "user" : "admin",
					group->name, f->name, name);
			n += name != NULL;
		}
	}
	return n;
}

/* The arguments of subscriptions are used by events.c and traffic.c. */
static void test_every_argument_is_used(void **)
{
	const struct schema *const schemas[] = { &table_admin, &table_user };
	unsigned n = 0, checked = 0;

	for (size_t k = 0; k < 2; k++)
		for (enum gql_defined kind = GQL_QUERY; kind <= GQL_MUTATION; kind++)
			for (const struct gql_item *g = schemas[k]->root[kind]->items; g != NULL; g = g->next)
				n += check_group(schemas[k], kind, g, &checked);
	assert_int_equal(n, 0);
	assert_true(checked > 300);
}

static void test_what_counts_as_used(void **)
{
	static const struct { const char *steps, *unused; } cases[] = {
		{ "@run(command: \"c\", args: {a: $user__jid, b: $user__name, c: {_json: $user__groups}})", NULL },
		{ "@run(command: \"c\", args: {a: $user__jid, c: $user__groups}, result: \"$user__name\")",
		  "user.name" },
		{ "@run(let: {n: $user__name}) @run(command: \"c\", args: {a: $user__jid, c: $user__groups})",
		  "user.name" },
		{ "@account(at: $user__jid) @run(send: \"$user__name $user__groups\")", "user.jid" },
		{ "@run(command: \"c\", args: {a: {_count: $user}})", "user.jid" },
	};
	const struct gql_item *user = item_named(schema_type(&table_admin, "RosterAdminMutation")->items,
		"subscribeToAll")->args;
	struct gql_error e;

	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		const struct gql_definition *d = gql_parse(arena, mk_strz(mk_arena_printf(arena, "{ f %s }",
			cases[k].steps)), &(struct gql_limits){ 30, 1000 }, &e);

		assert_non_null(d);
		assert_true(mk_streq(unused(&(struct operation){ &table_admin, d->first, false }, user),
			cases[k].unused));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_every_argument_is_used), cmocka_unit_test(test_what_counts_as_used),
	};
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
