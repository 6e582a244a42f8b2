/*
 * graphql/write.c - the answer (October 2021, section 7)
 *
 * In a job, as it may be long. The operation's shape makes a value of the commands' results for each selected
 * field, which is written at once. A null in a non-null field makes its parent null (6.4.4).
 */
#include "graphql.h"
#include "json.h"
#include "workarounds.h"

#include <meerkat/escape.h>
#include <meerkat/memory.h>

static struct mk_json *text(const char *z) { return mk_json_new_text(mk_strz(z)); }

/* About what a value takes in memory beside its text. */
enum { VALUE_BYTES = 64 };
enum { CHARGE_STEP = 32 << 10 };

/* A mutation has had its effect, and an administrator may be looking for the cause of the shortage. */
static bool can_try_again(const struct run *x)
{
	return x->r.operation->kind == GQL_QUERY &&
	       (!x->is_known || x->asker.account != NULL || x->asker.domain != NULL);
}

void write_charge(struct run *x)
{
	uint64_t bytes = x->held > x->written ? x->held : x->written;

	if (bytes < x->charged + CHARGE_STEP)
		return;
	if (x->r.problem.code == NULL && can_try_again(x) && bytes > mk_memory_allowance(bytes)) {
		x->r.problem = (struct problem){ "try_again",
			"The server has no memory for so long an answer now", NULL };
		x->is_short = true;
	}
	mk_memory_charge(x->inst, MK_MEMORY_OUTPUT, (int64_t)(bytes - x->charged));
	x->charged = bytes;
}

bool write_one(struct run *x, size_t bytes)
{
	x->written += VALUE_BYTES + bytes;
	if (x->written > x->size && x->r.problem.code == NULL)
		x->r.problem = (struct problem){ "too_complex", "The answer would be too long", NULL };
	write_charge(x);
	return x->r.problem.code == NULL;
}

/* ---- errors ----------------------------------------------------------------------------- */

/* Adds the operation's subject, as MongooseIM reports it. */
static void add_context(struct mk_json *to, const struct gql_value *args)
{
	static const char *const names[][2] = { { "domain", "domain" }, { "room", "room" }, { "user", "jid" },
		{ "hostType", "hostType" }, { "contact", "contact" }, { "from", "from" } };

	for (size_t k = 0; k < sizeof names / sizeof *names; k++) {
		const struct gql_value *v = value_named(args, names[k][0]);

		if (v != NULL && v->kind != GQL_NULL)
			mk_json_put(to, names[k][1], json_of_value(v));
	}
}

static void add_error(struct run *x, const struct call *c, int64_t at, const char *code, const char *message)
{
	struct mk_json *e = mk_json_object(), *path = mk_json_array(), *more = mk_json_object();

	if (c->group != NULL)
		mk_json_put(path, NULL, text(c->group->as));
	mk_json_put(path, NULL, text(c->chosen->as));
	if (at >= 0)
		mk_json_put(path, NULL, mk_json_new_int(at));
	mk_json_put(e, "path", path);
	mk_json_put(e, "message", text(message));
	add_context(more, c->args);
	mk_json_put(more, "code", text(code));
	mk_json_put(e, "extensions", more);
	if (!write_one(x, mk_json_write(x->scratch, e).n)) {
		mk_json_free(&e);
		return;
	}
	if (x->errors == NULL)
		x->errors = mk_json_array();
	mk_json_put(x->errors, NULL, e);
}

/* "not-found" is a member not_found. */
static const struct gql_value *for_code(struct run *x, const struct gql_value *codes, const char *code)
{
	char *name = mk_arena_strdup(x->scratch, code);

	for (char *p = name; *p != '\0'; p++)
		if (*p == '-')
			*p = '_';
	return codes != NULL ? value_named(codes->first, name) : NULL;
}

static void add_failure(struct run *x, const struct scope *s, int64_t at, const struct told *t)
{
	const struct gql_value *known = for_code(x, value_named(t->step->args, "fails"), t->code);
	const struct gql_directive *common = table_common(s->call->group, "fails");
	struct mk_json *code, *message;

	if (t->is_missing) {
		add_error(x, s->call, at, "deps_not_loaded", "The plugin for this operation is not enabled");
		return;
	}
	if (known == NULL && common != NULL)
		known = for_code(x, &(struct gql_value){ .first = common->args }, t->code);
	if (known == NULL) {
		char *own = mk_arena_strdup(x->scratch, t->code);

		for (char *p = own; *p != '\0'; p++)
			if (*p == '-')
				*p = '_';
		add_error(x, s->call, at, own, t->error != NULL ? t->error : t->code);
		return;
	}
	code = shape(s, value_named(known->first, "code"));
	message = shape(s, value_named(known->first, "message"));
	add_error(x, s->call, at, mk_json_text(code, ""), mk_json_text(message, ""));
	mk_json_free(&code);
	mk_json_free(&message);
}

/* ---- values ----------------------------------------------------------------------------- */

/* The result of a part; NULL after adding an error to the response. */
static struct mk_json *part_value(struct run *x, struct call *c, struct part *p, int64_t at)
{
	const struct scope s = { x, c, p, { 0 } };
	const struct gql_value *v;
	struct told *t = p->told;

	if (t != NULL && t->code != NULL) {
		v = for_code(x, value_named(t->step->args, "otherwise"), t->code);
		if (v != NULL && !t->is_missing) {
			struct mk_json *otherwise;

			p->told = t->next;
			otherwise = shape(&s, v);
			p->told = t;
			return otherwise;
		}
		add_failure(x, &s, at, t);
		return NULL;
	}
	return p->result != NULL ? shape(&s, p->result) : mk_json_new_null();
}

static bool has_parts(const struct call *c)
{
	return table_setting(c->operation, "each") != NULL || table_setting(c->operation, "pairs") != NULL;
}

static struct mk_json *call_value(struct run *x, struct call *c)
{
	struct mk_json *all, *v;
	int64_t at = 0;

	if (c->operation == NULL) {
		add_error(x, c, -1, "deps_not_loaded",
			c->group != NULL && strcmp(c->group->field->name, "mnesia") == 0
			? "Meerkat does not use Mnesia"
			: "Meerkat does not offer this operation");
		return NULL;
	}
	if (!has_parts(c))
		return part_value(x, c, c->part, -1);
	all = mk_json_array();
	for (struct part *p = c->part; p != NULL && x->r.problem.code == NULL; p = p->next, at++) {
		run_clear_scratch(x);
		v = part_value(x, c, p, at);
		mk_json_put(all, NULL, v != NULL ? v : mk_json_new_null());
	}
	return all;
}

/* ---- what was asked for of them --------------------------------------------------------- */

/* What a field gets: a shape that is not evaluated yet, or else a value. */
struct source {
	const struct scope *scope;
	const struct gql_value *shape;
	const struct mk_json *json;
};

/* Goes before a member, and with key NULL before an element of a list. A key is a name, without escapes. */
static void begin_member(struct mk_buf *to, const char *key)
{
	if (to->p[to->n - 1] != '{' && to->p[to->n - 1] != '[')
		mk_buf_addc(to, ',');
	if (key == NULL)
		return;
	mk_buf_addc(to, '"');
	mk_buf_addz(to, key);
	MK_BUF_LIT(to, "\":");
}

/* The functions below add to x->values. If they return false the value is null, and the caller writes it. */

/* The value of an enum that a text means: "owner" is OWNER, "warn" WARNING. */
static bool enum_value(struct run *x, const struct gql_definition *t, const struct mk_json *v)
{
	const char *z = mk_json_text(v, "");

	for (const struct gql_item *i = t->items; i != NULL && *z != '\0'; i = i->next) {
		size_t k = 0;

		while (z[k] != '\0' &&
		       ((z[k] | 0x20) == (i->name[k] | 0x20) || (z[k] == '-' && i->name[k] == '_')))
			k++;
		if (z[k] == '\0' && i->name[k] == '\0') {
			mk_buf_add_json_string(&x->values, mk_strz(i->name));
			return true;
		}
	}
	return false;
}

static bool leaf(struct run *x, const struct gql_definition *t, const struct mk_json *v)
{
	enum mk_json_type is = mk_json_type_of(v);
	const char *given = mk_json_text(v, "");
	int64_t n = mk_json_int(v, 0);
	struct mk_str z;

	if (t->kind == GQL_ENUM_TYPE)
		return enum_value(x, t, v);
	/* In a form, 1 is true. */
	if (strcmp(t->name, "Boolean") == 0) {
		mk_buf_addz(&x->values, mk_json_bool(v, strcmp(given, "1") == 0) ? "true" : "false");
		return is == MK_JSON_BOOL || is == MK_JSON_TEXT;
	}
	if (strstr(t->name, "Int") != NULL ||
	    (strcmp(t->name, "PepMaxItems") == 0 && strcmp(given, "max") != 0)) {
		if (is != MK_JSON_INT && mk_parse_int(mk_strz(given), INT64_MIN, INT64_MAX, &n) < 0)
			return false;
		mk_buf_printf(&x->values, "%lld", (long long)n);
		return true;
	}
	z = is == MK_JSON_TEXT ? mk_strz(given) : mk_json_write(x->scratch, v);
	/* MongooseIM writes microseconds. */
	if (strcmp(t->name, "DateTime") == 0 && call_workaround(x->unwritten, &wa_answers) && z.n > 5 &&
	    z.p[z.n - 5] == '.')
		z = mk_strz(mk_arena_printf(x->scratch, "%.*s000Z", (int)z.n - 1, z.p));
	if (!write_one(x, z.n))
		return false;
	mk_buf_add_json_string(&x->values, z);
	return true;
}

/* The values of shapes can't have the NULs of a token, so it is decoded only here. */
static void raw_token(struct run *x, struct source v)
{
	struct mk_json *made = v.shape != NULL ? shape(v.scope, v.shape) : json_copy(v.json);
	const struct mk_str text = mk_strz(mk_json_text(made, ""));
	char *raw = mk_arena_alloc(x->scratch, text.n + 3);
	const int n = mk_base64_decode(raw, text.p, text.n);

	mk_buf_add_json_string(&x->values, n < 0 ? text : (struct mk_str){ raw, (size_t)n });
	mk_json_free(&made);
}

static bool complete(struct run *x, const struct gql_type *t, struct source v, struct chosen *c);

static bool object(struct run *x, const struct gql_definition *t, struct source v, struct chosen *c)
{
	/* For a union, the shape gives the concrete type. */
	if (t->kind == GQL_UNION)
		t = schema_type(x->r.schema, mk_json_text(mk_json_get(v.json, "__typename"), t->names->name));
	mk_buf_addc(&x->values, '{');
	for (struct chosen *f = request_choose(&x->r, t, c); f != NULL && write_one(x, strlen(f->as));
	     f = f->next) {
		const char *name = f->field->name;
		const struct source member = { v.scope, v.shape != NULL ? value_named(v.shape->first, name)
			: NULL, mk_json_get(v.json, name) };

		begin_member(&x->values, f->as);
		if (strcmp(name, "__typename") == 0) {
			mk_buf_add_json_string(&x->values, mk_strz(t->name));
		} else if (strcmp(t->name, "Token") == 0 && call_workaround(x->unwritten, &wa_raw_tokens)) {
			raw_token(x, member);
		} else if (!complete(x, f->field->type, member, f)) {
			x->lacks_value = true;
			return false;
		}
	}
	mk_buf_addc(&x->values, '}');
	return true;
}

static bool element(struct run *x, const struct gql_type *t, struct source v, struct chosen *c)
{
	begin_member(&x->values, NULL);
	return write_one(x, 0) && complete(x, t, v, c);
}

static bool list(struct run *x, const struct gql_type *of, struct source v, struct chosen *c)
{
	bool is_whole = true;

	mk_buf_addc(&x->values, '[');
	if (v.shape != NULL) {
		struct scope here = *v.scope;

		for (const struct mk_str *row = shape_each_row(v.scope); is_whole && row->n != 0; row++) {
			here.row = *row;
			is_whole = element(x, of, (struct source){ &here, v.shape->first, NULL }, c);
		}
	}
	for (size_t k = 0; is_whole && k < mk_json_count(v.json); k++)
		is_whole = element(x, of, (struct source){ .json = mk_json_at(v.json, k) }, c);
	mk_buf_addc(&x->values, ']');
	return is_whole;
}

/* Also writes a null. False if t does not allow that. */
static bool complete(struct run *x, const struct gql_type *t, struct source v, struct chosen *c)
{
	const struct gql_definition *d = t->of == NULL ? schema_type(x->r.schema, t->name) : NULL;
	const size_t begin = x->values.n;
	struct mk_json *made = NULL;

	/* Lists of rows and objects are taken part by part, so that no tree of the whole is built. */
	if (v.shape != NULL && !(d == NULL ? shape_is_each_row(v.scope, v.shape)
	    : d->kind == GQL_TYPE && shape_is_object(v.shape)))
		v = (struct source){ .json = made = shape(v.scope, v.shape) };
	const bool has_value = (v.shape != NULL || !json_is_null(v.json)) && (d == NULL ? list(x, t->of, v, c)
		: type_is_leaf(d) ? leaf(x, d, v.json) : object(x, d, v, c));

	mk_json_free(&made);
	if (!has_value) {
		x->values.n = begin;
		MK_BUF_LIT(&x->values, "null");
	}
	return has_value || !t->is_needed;
}

/* ---- all of it -------------------------------------------------------------------------- */

static void forget_rows(const struct call *c)
{
	for (const struct part *p = c->part; p != NULL; p = p->next)
		for (struct told *t = p->told; t != NULL; t = t->next) {
			mk_json_free(&t->json);
			mk_free((char *)(uintptr_t)t->rows.p);
			t->rows = MK_STR_NONE;
		}
}

/* The shape of the result of a call that has one part, if that has succeeded; else NULL. */
static const struct gql_value *result_of(const struct call *c)
{
	return c->operation != NULL && !has_parts(c) && (c->part->told == NULL || c->part->told->code == NULL)
		? c->part->result : NULL;
}

static void write_call(struct run *x, struct call *c)
{
	const struct scope s = { x, c, c->part, { 0 } };
	const struct gql_value *result = result_of(c);
	struct mk_json *v = result == NULL ? call_value(x, c) : NULL;

	x->lacks_value = false;
	c->begin = x->values.n;
	c->is_void = !complete(x, c->chosen->field->type, (struct source){ &s, result, v }, c->chosen);
	c->end = x->values.n;
	if ((result != NULL || v != NULL) && (c->is_void || x->lacks_value))
		add_error(x, c, -1, "null_value", "A value is missing that the schema promises");
	mk_json_free(&v);
}

void write_finished(struct run *x)
{
	for (; x->unwritten != x->now && x->r.problem.code == NULL; x->unwritten = x->unwritten->next) {
		write_call(x, x->unwritten);
		forget_rows(x->unwritten);
		run_clear_scratch(x);
	}
	x->held = 0;
}

/* Takes v, which may be NULL. */
static void add_json(struct run *x, struct mk_buf *to, struct mk_json *v)
{
	mk_buf_addz(to, v != NULL ? mk_json_write(x->scratch, v).p : "null");
	mk_json_free(&v);
}

/* The calls are listed in the order in which this function visits them. False: a null that is not allowed. */
static bool field(struct run *x, struct mk_buf *to, const struct gql_definition *type, struct chosen *c,
	struct call **next)
{
	const char *name = c->field->name;
	const struct call *call = *next;

	begin_member(to, c->as);
	if (strncmp(name, "__", 2) == 0) {
		add_json(x, to, strcmp(name, "__typename") == 0 ? text(type->name)
			: strcmp(name, "__schema") == 0 ? meta_schema(x, c) : meta_type(x, c));
		return true;
	}
	mk_buf_add(to, x->values.p + call->begin, call->end - call->begin);
	*next = call->next;
	return !call->is_void;
}

static void category(struct run *x, struct mk_buf *to, const struct gql_definition *type, struct chosen *g,
	struct call **next)
{
	bool has_value = !run_disables(x, g->field->name);

	begin_member(to, g->as);
	const size_t begin = to->n;

	if (has_value) {
		mk_buf_addc(to, '{');
		for (struct chosen *c = request_choose(&x->r, type, g); c != NULL; c = c->next)
			has_value &= field(x, to, type, c, next);
		mk_buf_addc(to, '}');
	} else {
		add_error(x, &(struct call){ .chosen = g }, -1, "category_disabled",
			"The setting allowed_categories excludes these operations");
	}
	if (!has_value) {
		to->n = begin;
		MK_BUF_LIT(to, "null");
	}
}

void write_answer(struct run *x)
{
	const struct gql_definition *root = x->r.schema->root[x->r.operation->kind], *type;
	struct call *call = x->first;
	struct mk_buf data = { 0 };

	write_finished(x);
	if (x->r.problem.code != NULL)
		return;
	MK_BUF_LIT(&data, "\"data\":{");
	for (struct chosen *g = request_choose(&x->r, root, NULL); g != NULL; g = g->next) {
		type = schema_inner(x->r.schema, g->field->type);
		if (directive_named(type->directives, "protected") == NULL)
			field(x, &data, root, g, &call);
		else
			category(x, &data, type, g, &call);
	}
	MK_BUF_LIT(&data, "}}");
	mk_buf_free(&x->values);
	if (x->r.problem.code == NULL) {
		const struct mk_str head = mk_strz(x->errors == NULL ? "{" : mk_arena_printf(x->scratch,
			"{\"errors\":%s,", mk_json_write(x->scratch, x->errors).p));
		char *all = mk_arena_alloc(x->r.arena, head.n + data.n + 1);

		memcpy(all, head.p, head.n);
		memcpy(all + head.n, data.p, data.n);
		x->answer = (struct mk_str){ all, head.n + data.n };
	}
	mk_buf_free(&data);
}

void write_end(struct run *x)
{
	for (struct call *c = x->first; c != NULL; c = c->next)
		forget_rows(c);
	mk_buf_free(&x->values);
	mk_json_free(&x->errors);
	mk_memory_charge(x->inst, MK_MEMORY_OUTPUT, -(int64_t)x->charged);
	x->charged = 0;
	mk_arena_free(&x->scratch);
}
