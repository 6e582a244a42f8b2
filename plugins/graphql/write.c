/*
 * graphql/write.c - the answer (October 2021, section 7)
 *
 * In a job, as it may be long. The operation's shape turns the commands' results into a value, from
 * which the selected fields are taken. A null in a non-null field makes its parent null (6.4.4).
 */
#include "graphql.h"
#include "json.h"
#include "workarounds.h"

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
	const struct scope s = { x, c, p, NULL };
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
	if (table_setting(c->operation, "each") == NULL && table_setting(c->operation, "pairs") == NULL)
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

/* The value of an enum that a text means: "owner" is OWNER, "warn" WARNING. */
static struct mk_json *enum_value(const struct gql_definition *t, const struct mk_json *v)
{
	const char *z = mk_json_text(v, "");

	for (const struct gql_item *i = t->items; i != NULL && *z != '\0'; i = i->next) {
		size_t k = 0;

		while (z[k] != '\0' &&
		       ((z[k] | 0x20) == (i->name[k] | 0x20) || (z[k] == '-' && i->name[k] == '_')))
			k++;
		if (z[k] == '\0' && i->name[k] == '\0')
			return text(i->name);
	}
	return mk_json_new_null();
}

static struct mk_json *leaf(struct run *x, const struct gql_definition *t, const struct mk_json *v)
{
	enum mk_json_type is = mk_json_type_of(v);
	struct mk_str z;
	int64_t n;

	if (t->kind == GQL_ENUM_TYPE)
		return enum_value(t, v);
	/* In a form, 1 is true. */
	if (strcmp(t->name, "Boolean") == 0)
		return is == MK_JSON_BOOL ? mk_json_new_bool(mk_json_bool(v, false))
			: is == MK_JSON_TEXT ? mk_json_new_bool(strcmp(mk_json_text(v, ""), "1") == 0)
			: mk_json_new_null();
	if (strstr(t->name, "Int") != NULL ||
	    (strcmp(t->name, "PepMaxItems") == 0 && !mk_streq(mk_json_text(v, NULL), "max")))
		return is == MK_JSON_INT ? mk_json_new_int(mk_json_int(v, 0))
			: mk_parse_int(mk_strz(mk_json_text(v, "")), INT64_MIN, INT64_MAX, &n) == 0
			? mk_json_new_int(n) : mk_json_new_null();
	if (is <= MK_JSON_NULL)
		return mk_json_new_null();
	z = is == MK_JSON_TEXT ? mk_strz(mk_json_text(v, "")) : mk_json_write(x->scratch, v);
	/* MongooseIM writes microseconds. */
	if (call_workaround(x->unwritten, &wa_answers) && strcmp(t->name, "DateTime") == 0 && z.n > 5 &&
	    z.p[z.n - 5] == '.')
		return !write_one(x, z.n + 3) ? mk_json_new_null()
			: text(mk_arena_printf(x->scratch, "%.*s000Z", (int)z.n - 1, z.p));
	return !write_one(x, z.n) ? mk_json_new_null()
		: is == MK_JSON_TEXT ? mk_json_share(v) : mk_json_new_text(z);
}

static struct mk_json *complete(struct run *x, const struct gql_type *t, const struct mk_json *v,
	struct chosen *c);

static struct mk_json *object(struct run *x, const struct gql_definition *t, const struct mk_json *v,
	struct chosen *c)
{
	struct mk_json *o = mk_json_object(), *m;

	/* For a union, the shape gives the concrete type. */
	if (t->kind == GQL_UNION)
		t = schema_type(x->r.schema, mk_json_text(mk_json_get(v, "__typename"), t->names->name));
	for (struct chosen *f = request_choose(&x->r, t, c); f != NULL && o != NULL &&
	     write_one(x, strlen(f->as)); f = f->next) {
		m = strcmp(f->field->name, "__typename") == 0 ? text(t->name)
			: complete(x, f->field->type, mk_json_get(v, f->field->name), f);
		x->lacks_value |= m == NULL;
		if (m != NULL)
			mk_json_put(o, f->as, m);
		else
			mk_json_free(&o);
	}
	return o;
}

/* Returns NULL for a null where t does not allow one. */
static struct mk_json *complete(struct run *x, const struct gql_type *t, const struct mk_json *v,
	struct chosen *c)
{
	const struct gql_definition *d;
	struct mk_json *out = NULL, *m;

	if (mk_json_type_of(v) <= MK_JSON_NULL)
		return t->is_needed ? NULL : mk_json_new_null();
	if (t->of != NULL) {
		out = mk_json_array();
		for (size_t k = 0; k < mk_json_count(v) && out != NULL && write_one(x, 0); k++)
			if ((m = complete(x, t->of, mk_json_at(v, k), c)) != NULL)
				mk_json_put(out, NULL, m);
			else
				mk_json_free(&out);
	} else {
		d = schema_type(x->r.schema, t->name);
		out = type_is_leaf(d) ? leaf(x, d, v) : object(x, d, v, c);
		if (out != NULL && t->is_needed && mk_json_type_of(out) == MK_JSON_NULL)
			mk_json_free(&out);
	}
	return out != NULL || t->is_needed ? out : mk_json_new_null();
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

void write_finished(struct run *x)
{
	for (; x->unwritten != x->now && x->r.problem.code == NULL; x->unwritten = x->unwritten->next) {
		struct call *c = x->unwritten;
		struct mk_json *v = call_value(x, c);

		forget_rows(c);
		x->lacks_value = false;
		c->value = v != NULL ? complete(x, c->chosen->field->type, v, c->chosen) : NULL;
		if (v != NULL && (c->value == NULL || x->lacks_value))
			add_error(x, c, -1, "null_value", "A value is missing that the schema promises");
		mk_json_free(&v);
		run_clear_scratch(x);
	}
	x->held = 0;
}

/* The calls are listed in the order in which this function visits them. */
static struct mk_json *field(struct run *x, const struct gql_definition *type, struct chosen *c,
	struct call **call)
{
	const char *name = c->field->name;
	struct mk_json *out;

	if (strcmp(name, "__typename") == 0)
		return text(type->name);
	if (strcmp(name, "__schema") == 0)
		return meta_schema(x, c);
	if (strcmp(name, "__type") == 0)
		return meta_type(x, c);
	out = (*call)->value;
	(*call)->value = NULL;
	*call = (*call)->next;
	return out;
}

static void put(struct mk_json *o, const struct chosen *c, struct mk_json *v)
{
	mk_json_put(o, c->as, v != NULL ? v : mk_json_new_null());
}

void write_answer(struct run *x)
{
	const struct gql_definition *root = x->r.schema->root[x->r.operation->kind], *type;
	struct mk_json *all = mk_json_object(), *data = mk_json_object(), *o;
	struct call *call = x->first;

	write_finished(x);
	for (struct chosen *g = request_choose(&x->r, root, NULL); g != NULL; g = g->next) {
		type = schema_inner(x->r.schema, g->field->type);
		if (directive_named(type->directives, "protected") == NULL) {
			put(data, g, field(x, root, g, &call));
			continue;
		}
		if (run_disables(x, g->field->name)) {
			add_error(x, &(struct call){ .chosen = g }, -1, "category_disabled",
				"The setting allowed_categories excludes these operations");
			put(data, g, NULL);
			continue;
		}
		o = mk_json_object();
		bool is_void = false;

		for (struct chosen *c = request_choose(&x->r, type, g); c != NULL; c = c->next) {
			struct mk_json *v = field(x, type, c, &call);

			is_void |= v == NULL && c->field->type->is_needed;
			put(o, c, v);
		}
		if (is_void)
			mk_json_free(&o);
		put(data, g, o);
	}
	if (x->errors != NULL)
		mk_json_put(all, "errors", x->errors);
	x->errors = NULL;
	mk_json_put(all, "data", data);
	if (x->r.problem.code == NULL)
		x->answer = mk_json_write(x->r.arena, all);
	mk_json_free(&all);
}

void write_end(struct run *x)
{
	for (struct call *c = x->first; c != NULL; c = c->next) {
		forget_rows(c);
		mk_json_free(&c->value);
	}
	mk_json_free(&x->errors);
	mk_memory_charge(x->inst, MK_MEMORY_OUTPUT, -(int64_t)x->charged);
	x->charged = 0;
	mk_arena_free(&x->scratch);
}
