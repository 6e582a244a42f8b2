/*
 * http-api/openapi.c - the API below /api/v1 as an OpenAPI 3.1 document, from the table of commands
 */
#include "http-api.h"

#include <meerkat/server.h>
#include <stdio.h>

#include "../lib/json-members/json_members.h"

#define SCHEMAS "#/components/schemas/"

static struct mk_json *text(const char *z) { return mk_json_new_text(mk_strz(z)); }

static struct mk_json *in(struct mk_json *o, const char *key, struct mk_json *value)
{
	mk_json_put(o, key, value);
	return value;
}

static struct mk_json *object_in(struct mk_json *o, const char *key) { return in(o, key, mk_json_object()); }

static struct mk_json *ref(const char *to)
{
	struct mk_json *o = mk_json_object();

	in(o, "$ref", text(to));
	return o;
}

/* Returns the member with this key, creating an object if it is missing. */
static struct mk_json *member(struct mk_json *o, const char *key)
{
	const struct mk_json *old = mk_json_get(o, key);

	return old != NULL ? (struct mk_json *)(uintptr_t)old : object_in(o, key);
}

static struct mk_json *schema_of(const struct mk_json *arg, bool is_in_body)
{
	const struct mk_json *words = mk_json_get(mk_json_get(arg, "values"), "words");
	struct mk_json *s = mk_json_object(), *all;

	if (arg_is(arg, "words") && is_in_body) {
		if (arg_has_fields(arg)) {
			all = in(s, "oneOf", mk_json_array());
			in(all, NULL, ref(SCHEMAS "Fields"));
			all = in(all, NULL, mk_json_object());
		} else {
			all = s;
		}
		in(all, "type", text("array"));
		in(object_in(all, "items"), "type", text("string"));
		return s;
	}
	if (is_in_body && (arg_is(arg, "object") || arg_is(arg, "list"))) {
		in(s, "type", text(arg_is(arg, "list") ? "array" : "object"));
		if (arg_is(arg, "list"))
			object_in(s, "items");
		else
			in(s, "additionalProperties", mk_json_new_bool(true));
		return s;
	}
	in(s, "type", text(arg_is(arg, "integer") ? "integer" : arg_is(arg, "flag") ? "boolean" : "string"));
	if (arg_is(arg, "secret"))
		in(s, "format", text("password"));
	if (mk_json_count(words) != 0) {
		all = in(s, "enum", mk_json_array());
		for (size_t k = 0; k < mk_json_count(words); k++)
			in(all, NULL, text(mk_json_text(mk_json_at(words, k), "")));
	}
	return s;
}

static bool is_in_path(const struct route *r, const char *name)
{
	for (uint32_t k = 0; k < r->n; k++) {
		struct mk_str s = r->segment[k];

		if (s.n > 2 && s.p[0] == '{' && mk_str_eqz((struct mk_str){ s.p + 1, s.n - 2 }, name))
			return true;
	}
	return false;
}

static void add_parameter(struct mk_json *to, const struct mk_json *arg, bool is_path)
{
	struct mk_json *p = in(to, NULL, mk_json_object());

	in(p, "name", text(json_text_at(arg, "name")));
	in(p, "in", text(is_path ? "path" : "query"));
	in(p, "required", mk_json_new_bool(is_path || !mk_json_bool(mk_json_get(arg, "optional"), false)));
	in(p, "description", text(json_text_at(arg, "doc")));
	in(p, "schema", schema_of(arg, false));
}

static void add_arguments(struct mk_json *op, const struct route *r)
{
	const struct mk_json *args = mk_json_get(r->command, "args");
	bool has_body = r->method != MK_HTTP_GET && r->method != MK_HTTP_DELETE;
	struct mk_json *params = mk_json_array(), *properties = mk_json_object(), *required = mk_json_array(),
		*body, *schema;

	for (size_t k = 0; k < mk_json_count(args); k++) {
		const struct mk_json *arg = mk_json_at(args, k);
		const char *name = json_text_at(arg, "name");

		if (is_in_path(r, name)) {
			add_parameter(params, arg, true);
		} else if (has_body) {
			schema = in(properties, name, schema_of(arg, true));
			in(schema, "description", text(json_text_at(arg, "doc")));
			if (!mk_json_bool(mk_json_get(arg, "optional"), false))
				in(required, NULL, text(name));
		} else if (!r->takes_path_only && !arg_is(arg, "secret")) {
			add_parameter(params, arg, false);
		}
	}
	in(op, "parameters", params);
	if (mk_json_count(properties) == 0) {
		mk_json_free(&properties);
		mk_json_free(&required);
		return;
	}
	body = object_in(op, "requestBody");
	in(body, "required", mk_json_new_bool(mk_json_count(required) != 0));
	schema = object_in(object_in(object_in(body, "content"), API_JSON), "schema");
	in(schema, "type", text("object"));
	in(schema, "properties", properties);
	if (mk_json_count(required) != 0)
		in(schema, "required", required);
	else
		mk_json_free(&required);
}

/* The type of a field that may be null, from its name in mk_command.result. */
static struct mk_json *field_schema(const char *declared)
{
	static const struct { const char *declared, *json; } types[] = { { "text", "string" },
		{ "int", "integer" }, { "bool", "boolean" }, { "list", "array" }, { "object", "object" } };
	struct mk_json *s = mk_json_object();

	for (size_t k = 0; k < sizeof types / sizeof *types; k++)
		if (mk_streq(declared, types[k].declared)) {
			struct mk_json *both = in(s, "type", mk_json_array());

			in(both, NULL, text(types[k].json));
			in(both, NULL, text("null"));
		}
	if (mk_streq(declared, "list"))
		object_in(s, "items");
	else if (mk_streq(declared, "object"))
		in(s, "additionalProperties", mk_json_new_bool(true));
	return s;
}

static bool add_field(void *schema, const char *name, const struct mk_json *type)
{
	if (mk_streq(name, "*"))
		in(schema, "additionalProperties", mk_json_new_bool(true));
	else
		in(member(schema, "properties"), name, field_schema(mk_json_text(type, "")));
	return true;
}

static void add_property(struct mk_json *schema, const char *name, const char *type, const char *doc)
{
	struct mk_json *p = object_in(member(schema, "properties"), name);

	in(p, "type", text(type));
	in(p, "description", text(doc));
}

/* Named schemas give the classes of a generated client their names: account_list_result, _item. */
static struct mk_json *result_schema(struct mk_arena *a, struct mk_json *schemas, const char *id,
	const struct mk_json *result)
{
	const struct mk_json *items = mk_json_get(result, "items");
	struct mk_json *s, *list, *item;

	if (mk_json_type_of(result) != MK_JSON_OBJECT)
		return ref(SCHEMAS "Answer");
	s = object_in(schemas, mk_arena_printf(a, "%s_result", id));
	in(s, "type", text("object"));
	add_property(s, "text", "string", "For people, if there are no fields.");
	add_property(s, "warning", "string", "Names the nodes of a cluster whose part is missing.");
	if (mk_json_count(items) != 0) {
		add_property(s, "more", "boolean", "True if the list is not whole.");
		add_property(s, "next", "string", "The argument after for the next page.");
		list = object_in(member(s, "properties"), "items");
		in(list, "type", text("array"));
		in(list, "items", ref(mk_arena_printf(a, SCHEMAS "%s_item", id)));
		item = object_in(schemas, mk_arena_printf(a, "%s_item", id));
		in(item, "type", text("object"));
		mk_json_each(items, add_field, item);
	}
	mk_json_each(mk_json_get(result, "record"), add_field, s);
	return ref(mk_arena_printf(a, SCHEMAS "%s_result", id));
}

static void add_answers(struct mk_json *op, const struct route *r, struct mk_json *schema)
{
	struct mk_json *answers = object_in(op, "responses"), *ok = object_in(answers, "200");

	in(ok, "description", text("What the command answers."));
	in(object_in(object_in(ok, "content"), API_JSON), "schema", schema);
	if (r->method != MK_HTTP_GET)
		in(object_in(answers, "204"), "description", text("Done, and there is nothing to say."));
	in(answers, "default", ref("#/components/responses/Problem"));
}

static void add_operation(struct mk_arena *a, struct mk_json *paths, struct mk_json *schemas,
	const struct route *r)
{
	static const struct { uint32_t method; const char *name; } names[] = { { MK_HTTP_GET, "get" },
		{ MK_HTTP_POST, "post" }, { MK_HTTP_PUT, "put" }, { MK_HTTP_PATCH, "patch" },
		{ MK_HTTP_DELETE, "delete" } };
	const char *name = command_name(r->command);
	char *id = mk_arena_printf(a, "%s%s", r->takes_path_only ? "show " : "", name);
	struct mk_json *op, *who;
	size_t m = 0;

	while (names[m].method != r->method)
		m++;
	op = object_in(member(paths, r->path), names[m].name);
	for (char *p = id; *p != '\0'; p++)
		if (*p == ' ' || *p == '-')
			*p = '_';
	in(op, "operationId", text(id));
	in(op, "summary", text(json_text_at(r->command, "doc")));
	in(in(op, "tags", mk_json_array()), NULL,
		mk_json_new_text((struct mk_str){ name, strcspn(name, " ") }));
	who = in(op, "x-meerkat-for", mk_json_array());
	in(who, NULL, text("server"));
	if (mk_json_bool(mk_json_get(r->command, "for_domain"), false))
		in(who, NULL, text("domain"));
	if (mk_json_bool(mk_json_get(r->command, "for_account"), false))
		in(who, NULL, text("account"));
	if (mk_json_bool(mk_json_get(r->command, "for_all"), false))
		in(who, NULL, text("all"));
	add_arguments(op, r);
	add_answers(op, r, result_schema(a, schemas, id, mk_json_get(r->command, "result")));
}

#define STRING "{\"type\":\"string\"}"
#define PROBLEM_SCHEMA SCHEMAS "Problem"
static const char components[] = "{\"securitySchemes\":{"
	"\"password\":{\"type\":\"http\",\"scheme\":\"basic\"},"
	"\"token\":{\"type\":\"http\",\"scheme\":\"bearer\"}},"
	"\"schemas\":{\"Answer\":{\"type\":\"object\",\"description\":\"One thing, or a list, whose rows are "
	"items. If the list is not whole, more is true, and next is what the argument after needs for the "
	"next page. warning names nodes of a cluster whose part is missing.\","
	"\"properties\":{\"items\":{\"type\":\"array\",\"items\":{\"type\":\"object\"}},"
	"\"more\":{\"type\":\"boolean\"},"
	"\"next\":" STRING ",\"text\":" STRING ",\"warning\":" STRING "}},"
	"\"Fields\":{\"type\":\"object\",\"description\":\"Settings by name. One with several values has "
	"an array.\",\"additionalProperties\":{\"type\":[\"string\",\"integer\",\"boolean\",\"array\"],"
	"\"items\":" STRING "}},"
	"\"Problem\":{\"type\":\"object\",\"description\":\"RFC 9457\",\"properties\":{"
	"\"title\":" STRING ",\"status\":{\"type\":\"integer\"},\"detail\":" STRING ",\"code\":" STRING "}}},"
	"\"responses\":{\"Problem\":{\"description\":\"Why it was not done.\",\"content\":{"
	"\"application/problem+json\":{\"schema\":{\"$ref\":\"" PROBLEM_SCHEMA "\"}}}}}}";

struct mk_str openapi_write(struct mk_arena *a, const struct table *t)
{
	struct mk_json *o = mk_json_object(), *info, *security, *paths, *shared = NULL;

	in(o, "openapi", text("3.1.0"));
	info = object_in(o, "info");
	in(info, "title", text("Meerkat"));
	in(info, "version", text(mk_server_version()));
	in(info, "description", text("The commands of meerkatctl. x-meerkat-for tells who may run one: "
		"administrators of the whole server, of a domain, or an account for itself."));
	in(in(in(o, "servers", mk_json_array()), NULL, mk_json_object()), "url", text(API_V1));
	security = in(o, "security", mk_json_array());
	in(in(security, NULL, mk_json_object()), "password", mk_json_array());
	in(in(security, NULL, mk_json_object()), "token", mk_json_array());
	paths = object_in(o, "paths");
	if (mk_json_read(mk_strz(components), NULL, &shared) < 0)
		shared = mk_json_object();
	in(o, "components", shared);
	for (uint32_t k = 0; k < t->n; k++)
		add_operation(a, paths, member(shared, "schemas"), &t->route[k]);
	return json_finish(a, &o);
}
