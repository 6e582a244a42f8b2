/*
 * http-api/openapi.c - the API below /api/v1 as an OpenAPI 3.1 document, from the table of commands
 */
#include "http-api.h"

#include <meerkat/server.h>
#include <meerkat/svc/event-stream.h>
#include <stdio.h>

#include "../lib/json-members/json_members.h"

#define SCHEMAS "#/components/schemas/"
#define LOWER_CASE "abcdefghijklmnopqrstuvwxyz"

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

/* ---- types ------------------------------------------------------------------------------------ */

/* Appends the parts of a text to an array. */
static struct mk_json *add_words(struct mk_json *all, const char *words, const char *separator)
{
	for (size_t n; *words != '\0'; words += n + (words[n] != '\0')) {
		n = strcspn(words, separator);
		json_put_str(all, NULL, (struct mk_str){ words, n });
	}
	return all;
}

/* type is as in struct field, or "list" for one of anything. */
static struct mk_json *type_schema(struct mk_arena *a, const char *type)
{
	static const struct { const char *name, *json, *format; } plain[] = { { "text", "string", NULL },
		{ "time", "string", "date-time" }, { "int", "integer", "int64" }, { "bool", "boolean", NULL },
		{ "list", "array", NULL }, { "object", "object", NULL } };
	const char *name = mk_arena_strndup(a, type, strcspn(type, "[?")), *json = NULL;
	const bool is_list = strchr(type, '[') != NULL, may_be_null = strchr(type, '?') != NULL;
	struct mk_json *s = mk_json_object();

	if (is_list) {
		json = "array";
		in(s, "items", type_schema(a, name));
	}
	for (size_t k = 0; json == NULL && k < sizeof plain / sizeof *plain; k++)
		if (mk_streq(name, plain[k].name)) {
			json = plain[k].json;
			json_put_optional(s, "format", plain[k].format);
		}
	if (json == NULL && (strchr(name, '|') != NULL || name[strspn(name, LOWER_CASE)] == '\0')) {
		json = "string";
		add_words(in(s, "enum", mk_json_array()), name, "|");
	}
	if (json == NULL && !may_be_null) {
		in(s, "$ref", text(mk_arena_printf(a, SCHEMAS "%s", name)));
	} else if (json == NULL) {
		struct mk_json *either = in(s, "oneOf", mk_json_array());

		in(either, NULL, type_schema(a, name));
		in(in(either, NULL, mk_json_object()), "type", text("null"));
	} else {
		in(s, "type", !may_be_null ? text(json)
			: add_words(mk_json_array(), mk_arena_printf(a, "%s null", json), " "));
	}
	if (mk_streq(type, "list") || mk_streq(type, "list?"))
		object_in(s, "items");
	else if (mk_streq(json, "object"))
		in(s, "additionalProperties", mk_json_new_bool(true));
	return s;
}

/* Generators skip dependentSchemas, and so make one class for all kinds. Most make nothing usable of a oneOf
 * in its place. */
static void add_variants(struct mk_json *schema, const struct variant *v)
{
	struct mk_json *kinds = in(object_in(object_in(schema, "dependentSchemas"), "kind"), "oneOf",
		mk_json_array());

	for (; v->kind != NULL; v++) {
		struct mk_json *one = in(kinds, NULL, mk_json_object());

		in(object_in(object_in(one, "properties"), "kind"), "const", text(v->kind));
		in(one, "required", add_words(mk_json_array(), v->fields, " "));
	}
}

static void add_shape(struct mk_arena *a, struct mk_json *schema, const struct shape *shape)
{
	struct mk_json *required = mk_json_array(), *properties = member(schema, "properties");

	for (const struct field *f = shape->fields; f->name != NULL; f++) {
		const char *name = mk_arena_strndup(a, f->name, strcspn(f->name, "?"));
		struct mk_json *s = type_schema(a, f->type);

		json_put_optional(s, "description", f->doc != NULL ? f->doc
			: json_optional_at(mk_json_get(properties, name), "description"));
		in(properties, name, s);
		if (mk_streq(name, f->name))
			in(required, NULL, text(name));
	}
	if (mk_json_count(required) != 0)
		in(schema, "required", required);
	else
		mk_json_free(&required);
	if (shape->variants != NULL)
		add_variants(schema, shape->variants);
}

/* Gives a generated schema the exact types, if there is a shape with its name. */
static void refine(struct mk_arena *a, struct mk_json *schema, const char *name)
{
	for (const struct shape *s = shapes; s->name != NULL; s++)
		if (mk_streq(s->name, name))
			add_shape(a, schema, s);
}

/* ---- operations ------------------------------------------------------------------------------- */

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
	if (arg_is(arg, "secret") || arg_is(arg, "integer"))
		in(s, "format", text(arg_is(arg, "secret") ? "password" : "int64"));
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

static void add_arguments(struct mk_arena *a, struct mk_json *op, const struct route *r)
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
	refine(a, schema, mk_arena_printf(a, "%s_request", json_text_at(op, "operationId")));
}

struct declared { struct mk_arena *arena; struct mk_json *schema; };

/* A field of mk_command.result. */
static bool add_field(void *declared, const char *name, const struct mk_json *type)
{
	const struct declared *d = declared;

	if (mk_streq(name, "*"))
		in(d->schema, "additionalProperties", mk_json_new_bool(true));
	else
		in(member(d->schema, "properties"), name,
			type_schema(d->arena, mk_arena_printf(d->arena, "%s?", mk_json_text(type, ""))));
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
	const char *item_name = mk_arena_printf(a, "%s_item", id);
	struct mk_json *s, *item;

	if (mk_json_type_of(result) != MK_JSON_OBJECT)
		return ref(SCHEMAS "Answer");
	s = object_in(schemas, mk_arena_printf(a, "%s_result", id));
	in(s, "type", text("object"));
	add_property(s, "text", "string", "For people, if there are no fields.");
	add_property(s, "warning", "string", "Names the nodes of a cluster whose part is missing.");
	if (mk_json_count(items) != 0) {
		add_property(s, "more", "boolean", "True if the list is not whole.");
		add_property(s, "next", "string", "The argument after for the next page.");
		in(member(s, "properties"), "items", type_schema(a, mk_arena_printf(a, "%s[]", item_name)));
	}
	mk_json_each(mk_json_get(result, "record"), add_field, &(struct declared){ a, s });
	refine(a, s, mk_arena_printf(a, "%s_result", id));
	/* Its shape may have given the items another schema. */
	if (mk_streq(json_optional_at(mk_json_get(mk_json_get(mk_json_get(s, "properties"), "items"),
	    "items"), "$ref"), mk_arena_printf(a, SCHEMAS "%s", item_name))) {
		item = object_in(schemas, item_name);
		in(item, "type", text("object"));
		mk_json_each(items, add_field, &(struct declared){ a, item });
		refine(a, item, item_name);
	}
	return ref(mk_arena_printf(a, SCHEMAS "%s_result", id));
}

static void add_answers(struct mk_json *op, const struct route *r, const char *type, const char *doc,
	struct mk_json *schema)
{
	struct mk_json *answers = object_in(op, "responses"), *ok = object_in(answers, "200");

	in(ok, "description", text(doc));
	in(object_in(object_in(ok, "content"), type), "schema", schema);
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
	add_arguments(a, op, r);
	if (mk_streq(name, MK_EVENT_STREAM_COMMAND))
		add_answers(op, r, "text/event-stream", "Server-sent events, with these types of data: entry "
			"(Entry), typing (Typing), online (OnlineState), chat (ChangedChat), changed "
			"(ChangedGroups), reset and ready (empty objects).", type_schema(a, "text"));
	else
		add_answers(op, r, API_JSON, "What the command answers.",
			result_schema(a, schemas, id, mk_json_get(r->command, "result")));
}

/* An app acts for one account, and uploads files. */
static bool is_for_apps(const struct route *r)
{
	return mk_json_bool(mk_json_get(r->command, "for_account"), false) &&
	       ((mk_str_eqz(r->segment[0], "accounts") && mk_str_eqz(r->segment[1], "{user}")) ||
	        mk_streq(command_name(r->command), "upload slot"));
}

/* ---- the document ----------------------------------------------------------------------------- */

/* What the plugin events posts. */
static void add_webhook(struct mk_arena *a, struct mk_json *webhooks, const struct shape *shape)
{
	static const char *const headers[] = { "webhook-id", "webhook-timestamp", "webhook-signature" };
	struct mk_json *op = object_in(object_in(webhooks, shape->name), "post");
	struct mk_json *params = in(op, "parameters", mk_json_array()), *body = object_in(op, "requestBody");

	in(op, "operationId", text(mk_arena_printf(a, "on%s", shape->name)));
	in(op, "summary", text(shape->doc));
	in(in(op, "tags", mk_json_array()), NULL, text("webhooks"));
	in(op, "security", mk_json_array());
	for (size_t k = 0; k < sizeof headers / sizeof *headers; k++) {
		struct mk_json *p = in(params, NULL, mk_json_object());

		in(p, "name", text(headers[k]));
		in(p, "in", text("header"));
		in(p, "description", text("As in Standard Webhooks."));
		in(p, "schema", type_schema(a, "text"));
	}
	in(body, "required", mk_json_new_bool(true));
	in(object_in(object_in(body, "content"), API_JSON), "schema", type_schema(a, shape->name));
	in(object_in(object_in(op, "responses"), "2XX"), "description", text("The event was taken."));
}

static void add_named_shapes(struct mk_arena *a, struct mk_json *schemas, struct mk_json *webhooks)
{
	in(schemas, "ChatType", type_schema(a, "direct|group"));
	for (const struct shape *s = shapes; s->name != NULL; s++) {
		if (s->doc == NULL)
			continue;
		struct mk_json *schema = object_in(schemas, s->name);

		in(schema, "type", text("object"));
		in(schema, "description", text(s->doc));
		add_shape(a, schema, s);
		if (strstr(s->name, "Webhook") != NULL)
			add_webhook(a, webhooks, s);
	}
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

static struct mk_str openapi_write(struct mk_arena *a, const struct table *t, bool is_for_chat)
{
	struct mk_json *o = mk_json_object(), *info, *security, *paths, *shared = NULL;

	in(o, "openapi", text("3.1.0"));
	info = object_in(o, "info");
	in(info, "title", text(is_for_chat ? "Meerkat chat" : "Meerkat"));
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
	add_named_shapes(a, member(shared, "schemas"), object_in(o, "webhooks"));
	for (uint32_t k = 0; k < t->n; k++)
		if (!is_for_chat || is_for_apps(&t->route[k]))
			add_operation(a, paths, member(shared, "schemas"), &t->route[k]);
	return json_finish(a, &o);
}

/* The description is too large to be written on a worker. */
struct writing {
	const struct call *call;
	const struct table *table;
	bool is_for_chat;
	struct mk_arena *arena;
	struct mk_str text;
};

static void write_in_job(struct mk_inst *, struct mk_store *, void *writing)
{
	struct writing *w = writing;

	w->text = openapi_write(w->arena, w->table, w->is_for_chat);
}

static void answer_written(struct mk_inst *, void *writing)
{
	struct writing *w = writing;

	api_answer(w->call, w->text.n != 0 ? 200 : 503, API_JSON, w->text);
	table_unref(w->table);
	mk_arena_free(&w->arena);
	mk_free(w);
}

void openapi_answer(struct mk_inst *i, const struct call *c, const struct table *t, bool is_for_chat)
{
	struct writing *w = mk_alloc(sizeof *w);

	*w = (struct writing){ c, table_ref(t), is_for_chat, mk_arena_new(), MK_STR_NONE };
	mk_job(i, write_in_job, answer_written, w);
}
