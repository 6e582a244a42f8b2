/*
 * http-api/rest.c - resources below /api/v1
 *
 * Each command declares its method and its path (meerkat/command.h). The arguments come from the path,
 * from the query, and from a JSON object in the body. Errors are told as RFC 9457 has them.
 */
#include "http-api.h"

#include <stdio.h>
#include <strings.h>

#include <meerkat/app_command.h>
#include <meerkat/escape.h>
#include <meerkat/rights.h>
#include <meerkat/svc/event-stream.h>

#include "../lib/json-members/json_members.h"

#define PAGE    100                    /* the default number of rows            */
#define SHORT_BODY (64 << 10)          /* bytes that are parsed for anybody     */

struct rest {
	struct call c;
	bool is_again;                 /* with a new table                      */
	struct mk_str segment[SEGMENTS + 1];
	uint32_t n;
	const struct route *route;
	bool has_pages, is_event_stream;
	int64_t limit;
	struct mk_json *args;
};

/* ---- problems ---------------------------------------------------------------------------- */

static const char *title_of(int status)
{
	static const struct { int status; const char *title; } titles[] = { { 400, "Bad Request" },
		{ 403, "Forbidden" }, { 404, "Not Found" }, { 405, "Method Not Allowed" },
		{ 409, "Conflict" },
		{ 413, "Content Too Large" }, { 415, "Unsupported Media Type" },
		{ 429, "Too Many Requests" }, { 503, "Service Unavailable" } };

	for (size_t k = 0; k < sizeof titles / sizeof *titles; k++)
		if (titles[k].status == status)
			return titles[k].title;
	return "Internal Server Error";
}

struct mk_str api_problem(struct mk_arena *a, int status, const char *code, const char *detail)
{
	struct mk_json *o = mk_json_object();

	json_put_text(o, "title", title_of(status));
	mk_json_put(o, "status", mk_json_new_int(status));
	json_put_text(o, "detail", detail);
	json_put_text(o, "code", code);
	return json_finish(a, &o);
}

static void problem(const struct call *c, int status, const char *code, const char *detail)
{
	api_answer(c, status, API_PROBLEM, api_problem(c->arena, status, code, detail));
}

/* ---- finding the command ------------------------------------------------------------------ */

static void split(struct rest *x, const char *path)
{
	for (const char *p = path; *p == '/' && x->n <= SEGMENTS; p += x->segment[x->n++].n)
		x->segment[x->n] = (struct mk_str){ p + 1, strcspn(p + 1, "/") }, p++;
}

/* The number of literal segments that match; -1 if the route does not match. */
static int fits(const struct rest *x, const struct route *r)
{
	int words = 0;

	if (r->n != x->n)
		return -1;
	for (uint32_t k = 0; k < r->n; k++)
		if (mk_str_eq(r->segment[k], x->segment[k]))
			words++;
		else if (r->segment[k].n == 0 || r->segment[k].p[0] != '{' || x->segment[k].n == 0)
			return -1;
	return words;
}

/* *methods: of all routes of this path. */
static const struct route *find(const struct rest *x, const struct table *t, uint32_t method,
	uint32_t *methods)
{
	const struct route *best = NULL;
	int words = -1;

	*methods = 0;
	for (uint32_t k = 0; k < t->n; k++) {
		int fit = fits(x, &t->route[k]);

		if (fit < 0)
			continue;
		*methods |= t->route[k].method;
		if (fit > words && t->route[k].method == method) {
			best = &t->route[k];
			words = fit;
		}
	}
	return best;
}

/* ---- its arguments -------------------------------------------------------------------------- */

/* Decodes a part of a query (application/x-www-form-urlencoded). NULL if it is malformed. */
static char *decode(struct mk_arena *a, struct mk_str s)
{
	char *out = mk_arena_alloc(a, s.n + 1);

	return mk_percent_decode(out, s, ' ') ? out : NULL;
}

/* Sets an argument from the text in a path or query. Returns NULL, or an error text. */
static const char *put_text(struct rest *x, const char *name, const char *text)
{
	const struct mk_json *arg = command_arg(x->route->command, name);
	bool is_true = strcmp(text, "true") == 0 || strcmp(text, "1") == 0 || *text == '\0';

	/* No path can have the segment "." or "..". It has "-" instead, and the query has the name. */
	if (mk_json_get(x->args, name) != NULL && !mk_streq(json_text_at(x->args, name), "-"))
		return "an argument was given twice";
	if (arg_is(arg, "secret"))
		return "a secret must be in the body";
	if (!arg_is(arg, "flag"))
		json_put_text(x->args, name, text);
	else if (is_true || strcmp(text, "false") == 0 || strcmp(text, "0") == 0)
		mk_json_put(x->args, name, mk_json_new_bool(is_true));
	else
		return "a flag is true or false";
	return NULL;
}

static const char *take_query(struct rest *x, const char *query)
{
	const char *why = NULL;

	for (const char *p = query; *p != '\0' && why == NULL; p += *p == '&') {
		struct mk_str pair = { p, strcspn(p, "&") };
		size_t n = strcspn(p, "=&");
		char *name = decode(x->c.arena, (struct mk_str){ p, n });
		char *text = n < pair.n ? decode(x->c.arena, (struct mk_str){ p + n + 1, pair.n - n - 1 })
			: mk_arena_strdup(x->c.arena, "");

		p += pair.n;
		if (pair.n == 0)
			continue;
		why = name == NULL || text == NULL ? "the query is no valid UTF-8 in percent encoding"
			: put_text(x, name, text);
	}
	return why;
}

/* Lines may also be an array of texts. */
static struct mk_json *copy_of(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_json *copy = NULL;
	size_t n = 0, room = 1;
	char *lines;

	if (mk_json_type_of(v) != MK_JSON_ARRAY) {
		mk_json_read(mk_json_write(a, v), NULL, &copy);
		return copy;
	}
	for (size_t k = 0; k < mk_json_count(v); k++)
		room += strlen(mk_json_text(mk_json_at(v, k), "")) + 1;
	lines = mk_arena_alloc(a, room);
	for (size_t k = 0; k < mk_json_count(v); k++)
		n += (size_t)snprintf(lines + n, room - n, "%s%s", k > 0 ? "\n" : "",
			mk_json_text(mk_json_at(v, k), ""));
	return mk_json_new_text((struct mk_str){ lines, n });
}

struct taking { struct rest *x; const char *why; struct mk_json *lines; };

/* Adds the line NAME=VALUE. */
static void take_value(struct taking *t, const char *name, const struct mk_json *v)
{
	struct mk_arena *a = t->x->c.arena;
	const char *text = mk_json_text(v, NULL);

	if (mk_json_type_of(v) == MK_JSON_BOOL)
		text = mk_json_bool(v, false) ? "1" : "0";
	else if (mk_json_type_of(v) == MK_JSON_INT)
		text = mk_json_write(a, v).p;
	if (text == NULL)
		t->why = "a field's value must be text, a whole number, true, false, or an array of these";
	else if (*name == '\0' || strpbrk(name, "=\n") != NULL || strchr(text, '\n') != NULL)
		t->why = "a field needs a name without '=', and may have no line break";
	else
		json_put_text(t->lines, NULL, mk_arena_printf(a, "%s=%s", name, text));
}

static bool take_field(void *arg, const char *name, const struct mk_json *v)
{
	struct taking *t = arg;

	if (mk_json_type_of(v) != MK_JSON_ARRAY) {
		take_value(t, name, v);
	} else if (mk_json_count(v) == 0) {
		struct mk_json *empty = mk_json_new_text(MK_STR(""));

		take_value(t, name, empty);
		mk_json_free(&empty);
	} else {
		for (size_t k = 0; k < mk_json_count(v) && t->why == NULL; k++)
			take_value(t, name, mk_json_at(v, k));
	}
	return t->why == NULL;
}

static bool has_only_texts(const struct mk_json *array)
{
	for (size_t k = 0; k < mk_json_count(array); k++)
		if (mk_json_type_of(mk_json_at(array, k)) != MK_JSON_TEXT)
			return false;
	return true;
}

static bool take_member(void *arg, const char *key, const struct mk_json *value)
{
	struct taking *t = arg;
	const struct mk_json *declared = command_arg(t->x->route->command, key);
	struct mk_json *copy;

	if (mk_json_get(t->x->args, key) != NULL) {
		t->why = "an argument was given twice";
	} else if (mk_json_type_of(value) == MK_JSON_NULL) {
		if (mk_json_bool(mk_json_get(declared, "removable"), false))
			json_put_str(t->x->args, key, MK_STR(""));
	} else if (arg_is(declared, "object") || arg_is(declared, "list")) {
		json_put_str(t->x->args, key, mk_json_write(t->x->c.arena, value));
	} else if (mk_json_type_of(value) == MK_JSON_OBJECT && arg_has_fields(declared)) {
		t->lines = mk_json_array();
		mk_json_each(value, take_field, t);
		mk_json_put(t->x->args, key, copy_of(t->x->c.arena, t->lines));
		mk_json_free(&t->lines);
	} else if (mk_json_type_of(value) == MK_JSON_ARRAY && !has_only_texts(value)) {
		t->why = mk_arena_printf(t->x->c.arena, "the array '%s' may contain only texts", key);
	} else {
		copy = copy_of(t->x->c.arena, value);
		if (copy != NULL)
			mk_json_put(t->x->args, key, copy);
		else
			t->why = "the body is nested too deeply";
	}
	return t->why == NULL;
}

const char *api_read_object(struct mk_arena *a, struct mk_str body, struct mk_json **out)
{
	if (mk_json_read(body, NULL, out) < 0)
		return mk_arena_printf(a, "the body must be a JSON object: %s", mk_json_fault(a, body));
	if (mk_json_type_of(*out) == MK_JSON_OBJECT)
		return NULL;
	mk_json_free(out);
	return "the body must be a JSON object";
}

static const char *take_body(struct rest *x, struct mk_str body)
{
	struct taking t = { .x = x };
	struct mk_json *o = NULL;

	if (body.n == 0)
		return NULL;
	t.why = api_read_object(x->c.arena, body, &o);
	if (t.why == NULL)
		mk_json_each(o, take_member, &t);
	mk_json_free(&o);
	return t.why;
}

/* Sets the page size, with which the answer's length is compared later. */
static void set_page(struct rest *x)
{
	const struct mk_json *limit = mk_json_get(x->args, "limit");

	if (command_arg(x->route->command, "limit") == NULL || x->route->takes_path_only)
		return;
	x->has_pages = command_arg(x->route->command, "after") != NULL;
	x->limit = mk_json_int(limit, PAGE);
	if (mk_json_text(limit, NULL) != NULL)
		mk_parse_int(mk_strz(mk_json_text(limit, "")), 1, INT64_MAX, &x->limit);
	else if (limit == NULL && mk_json_get(x->args, "messages") != NULL)
		x->has_pages = false;  /* that limits the page, and such a command tells if there are more */
	else if (limit == NULL)
		mk_json_put(x->args, "limit", mk_json_new_int(PAGE));
}

/* Whether the body is long enough to hold up a worker, and the command is closed to the asker whatever its
 * arguments are. */
static bool skips_body(const struct rest *x)
{
	const struct mk_cmd_asker *asker = x->c.http->asker(x->c.r);
	const struct mk_json *command = x->route->command;
	const char *open_to = asker->account != NULL ? "for_account" : "for_domain";

	if (x->c.http->body(x->c.r).n <= SHORT_BODY)
		return false;
	if (asker->only_reads && x->route->method != MK_HTTP_GET)
		return true;
	if (!mk_streq(asker->commands, MK_CMD_LIMITED) && !mk_asker_has_command(asker, command_name(command)))
		return true;
	return (asker->account != NULL || asker->domain != NULL) &&
		!mk_json_bool(mk_json_get(command, "for_all"), false) &&
		!mk_json_bool(mk_json_get(command, open_to), false);
}

static const char *take_args(struct rest *x)
{
	const struct mk_http *h = x->c.http;
	const char *why = NULL;

	x->args = mk_json_object();
	for (uint32_t k = 0; k < x->n && why == NULL; k++) {
		struct mk_str s = x->route->segment[k];

		if (s.n > 2 && s.p[0] == '{')
			why = put_text(x, mk_arena_strndup(x->c.arena, s.p + 1, s.n - 2),
				mk_arena_strndup(x->c.arena, x->segment[k].p, x->segment[k].n));
	}
	if (why == NULL && x->route->takes_path_only && (*h->query(x->c.r) != '\0' || h->body(x->c.r).n != 0))
		why = "GET takes no other arguments here";
	if (why == NULL)
		why = take_query(x, h->query(x->c.r));
	/* The core words and logs the refusal. If a reload has just opened the command, it refuses this
	 * unknown argument, and does not run the command without those of the body. */
	if (why == NULL)
		why = skips_body(x) ? put_text(x, "unread body", "") : take_body(x, h->body(x->c.r));
	if (why == NULL)
		set_page(x);
	else
		mk_json_free(&x->args);
	return why;
}

/* ---- its answer -------------------------------------------------------------------------------- */

static const char *member(struct mk_arena *a, const char *key, const char *text)
{
	struct mk_json *v;
	const char *z;

	if (text == NULL)
		return "";
	v = mk_json_new_text(mk_strz(text));
	z = mk_arena_printf(a, ",\"%s\":%s", key, json_finish(a, &v).p);
	return z;
}

/* {"items": [...], "more": true, "next": "...", "warning": "..."}; or one thing as it is. */
static void answer_rows(struct mk_inst *i, const struct rest *x, const struct mk_cmd_told *told,
	const char *next)
{
	const struct call *c = &x->c;
	struct mk_str tail = mk_strz(mk_arena_printf(c->arena, "%s%s%s}",
		told->has_more ? ",\"more\":true" : "", member(c->arena, "next", next),
		member(c->arena, "warning", told->warning)));

	if (!told->is_record) {
		api_answer_rows(i, c, MK_STR("{\"items\":"), told, tail);
		return;
	}
	c->http->write(c->r, (struct mk_str){ told->rows.p + 1, told->rows.n - 3 });
	api_answer(c, 200, API_JSON, tail);
}

static bool take_first(void *arg, const char *, const struct mk_json *value)
{
	*(const struct mk_json **)arg = value;
	return false;
}

/* Behind which the next page begins; NULL: this is the last one. Commands that were written before
 * mk_cmd_more don't tell, so a full page is taken to have a next one. */
static const char *next_of(const struct rest *x, const struct mk_cmd_told *told)
{
	const struct mk_json *first = NULL;
	struct mk_json *v = NULL;
	const char *next = NULL;

	if (told->has_more)
		return told->next;
	if (!x->has_pages || told->is_record || mk_json_read(told->rows, NULL, &v) < 0)
		return NULL;
	if (mk_json_count(v) != 0 && (int64_t)mk_json_count(v) >= x->limit) {
		mk_json_each(mk_json_at(v, mk_json_count(v) - 1), take_first, &first);
		if (mk_json_text(first, NULL) != NULL)
			next = mk_arena_strdup(x->c.arena, mk_json_text(first, ""));
	}
	mk_json_free(&v);
	return next;
}

static void on_told(struct mk_inst *i, const struct mk_cmd_told *told, void *data)
{
	const struct rest *x = data;
	struct mk_json *o;

	if (told == NULL) {
		problem(&x->c, 503, "try-again", "the server is stopping");
	} else if (told->code != NULL) {
		problem(&x->c, api_status(told->code, told->error),
			mk_streq(told->error, MK_CMD_NOT_FOR_LIMITED) ? "password-needed" : told->code,
			told->error);
	} else if (x->is_event_stream) {
		api_answer_events(&x->c, told);
	} else if (api_has_rows(told)) {
		answer_rows(i, x, told, next_of(x, told));
	} else if (told->text != NULL || told->warning != NULL) {
		o = mk_json_object();
		json_put_optional(o, "text", told->text);
		json_put_optional(o, "warning", told->warning);
		api_answer(&x->c, 200, API_JSON, json_finish(x->c.arena, &o));
	} else if (x->c.http->method(x->c.r) == MK_HTTP_GET) {
		api_answer(&x->c, 200, API_JSON, MK_STR("{\"items\":[]}"));
	} else {
		api_answer(&x->c, 204, NULL, MK_STR_NONE);
	}
}

/* ---- a request ------------------------------------------------------------------------------------ */

static void say_methods(const struct rest *x, uint32_t methods)
{
	static const struct { const char *name; uint32_t method; } all[] = { { "GET, HEAD", MK_HTTP_GET },
		{ "POST", MK_HTTP_POST }, { "PUT", MK_HTTP_PUT }, { "PATCH", MK_HTTP_PATCH },
		{ "DELETE", MK_HTTP_DELETE } };
	const char *text = "OPTIONS";

	for (size_t k = 0; k < sizeof all / sizeof *all; k++)
		if (methods & all[k].method)
			text = mk_arena_printf(x->c.arena, "%s, %s", all[k].name, text);
	x->c.http->set(x->c.r, "Allow", text);
	problem(&x->c, 405, "invalid", "this resource does not have that method");
}

static void with_table(struct mk_inst *i, const struct table *t, void *data)
{
	struct rest *x = data;
	const struct mk_http *h = x->c.http;
	uint32_t method = h->method(x->c.r) == MK_HTTP_HEAD ? MK_HTTP_GET : h->method(x->c.r), methods;
	const char *why;

	if (t == NULL) {
		problem(&x->c, 503, "try-again", "the server is stopping");
		return;
	}
	const bool is_for_chat = mk_str_eqz(x->segment[0], "openapi-chat.json");

	if (x->n == 1 && (is_for_chat || mk_str_eqz(x->segment[0], "openapi.json")) &&
	    method == MK_HTTP_GET) {
		openapi_answer(i, &x->c, t, is_for_chat);
		return;
	}
	x->route = find(x, t, method, &methods);
	if ((x->route == NULL || skips_body(x)) && !x->is_again) {
		x->is_again = true;
		table_with(i, true, with_table, x);
	} else if (x->route == NULL && methods != 0) {
		say_methods(x, methods);
	} else if (x->route == NULL) {
		problem(&x->c, 404, "not-found", "there is no such resource");
	} else if ((why = take_args(x)) != NULL) {
		problem(&x->c, 400, "invalid", why);
	} else {
		/* The route belongs to the table, which may be freed. */
		const char *name = mk_arena_strdup(x->c.arena, command_name(x->route->command));

		x->route = NULL;
		x->is_event_stream = mk_streq(name, MK_EVENT_STREAM_COMMAND);
		api_ask(i, &x->c, name, x->args, on_told, x);
	}
}

void on_rest(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	struct rest *x = mk_arena_alloc(h->arena(r), sizeof *x);
	bool is_post = h->method(r) == MK_HTTP_POST;

	x->c = (struct call){ h, r, h->arena(r) };
	split(x, h->path(r) + strlen(API_V1));
	if (!api_is_json(&x->c) && (h->body(r).n != 0 || (is_post && h->header(r, "Origin") != NULL))) {
		problem(&x->c, 415, "invalid", "the request must be of type " API_JSON);
		return;
	}
	table_with(i, false, with_table, x);
}
