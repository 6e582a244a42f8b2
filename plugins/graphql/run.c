/*
 * graphql/run.c - who may do what, and the commands that do it
 *
 * First the whole document is looked at: if the caller may not use one of its fields, nothing is
 * done. Then the commands run, one after the other, in the order of the document. Each of them
 * checks once more by its own declaration (meerkat/command.h), as for every other way to run one.
 */
#include "graphql.h"
#include "json.h"

#include <meerkat/rights.h>

enum {
	CALLS = 2000,                  /* things that one document can do       */
	ARGUMENTS = 4 << 20,           /* bytes of them, with variables in their places */
	SMALL = 256 << 10,             /* bytes of rows that may wait for the end of the request */
	READS = 8,                     /* all rows together may be so many times the size of an answer */
};

/* ---- who may ---------------------------------------------------------------------------- */

static bool refuse(struct run *x, const struct chosen *group, const struct chosen *c, const char *message)
{
	const char *op = x->r.operation->name != NULL ? x->r.operation->name : "ROOT";
	struct trail *at = mk_arena_alloc(x->r.arena, 3 * sizeof *at);

	at[0] = (struct trail){ NULL, op };
	at[1] = (struct trail){ &at[0], group != NULL ? group->as : c != NULL ? c->as : "" };
	at[2] = (struct trail){ &at[1], c != NULL ? c->as : "" };
	x->r.problem = (struct problem){ "no_permissions", mk_arena_printf(x->r.arena,
		"Operation %s was refused: %s", op, message),
		group == NULL && c == NULL ? &at[0] : group == NULL ? &at[1] : &at[2] };
	x->is_refused = true;
	return false;
}

static bool is_domain(const struct run *x, const char *text)
{
	struct mk_str own = mk_jid_domain(x->asker.domain), of;
	struct mk_jid *j;
	bool is;

	if (mk_jid_parsez(text, &j) < 0)
		return false;
	of = mk_claim_domain(j);
	is = mk_str_eq(of.n != 0 ? of : mk_jid_domain(j), own);
	mk_jid_unref(&j);
	return is;
}

/* "contacts.jid": of each of them. What is not given is nobody's. */
static bool is_own(const struct run *x, const struct gql_value *args, const char *path)
{
	size_t n = strcspn(path, ".");
	const struct gql_value *v = value_named(args, mk_arena_strndup(x->r.arena, path, n));

	if (v == NULL)
		return false;
	if (v->kind == GQL_OBJECT)
		return path[n] == '.' && is_own(x, v->first, path + n + 1);
	if (v->kind != GQL_LIST)
		return is_domain(x, v->text.p);
	for (const struct gql_value *m = v->first; m != NULL; m = m->next)
		if (m->kind == GQL_OBJECT ? path[n] != '.' || !is_own(x, m->first, path + n + 1)
		    : !is_domain(x, m->text.p))
			return false;
	return true;
}

static bool may(struct run *x, const struct call *c)
{
	const struct gql_directive *d = directive_named(c->chosen->field->directives, "protected");
	const struct gql_value *type = d != NULL ? value_named(d->args, "type") : NULL;
	const struct gql_value *args = d != NULL ? value_named(d->args, "args") : NULL;

	if (x->is_for_users || x->asker.domain == NULL || type == NULL)
		return true;
	if (!mk_str_eqz(type->text, "DOMAIN"))
		return refuse(x, c->group, c->chosen, "it is for administrators of the whole server");
	for (const struct gql_value *a = args != NULL ? args->first : NULL; a != NULL; a = a->next)
		if (!is_own(x, c->args, a->text.p))
			return refuse(x, c->group, c->chosen, mk_arena_printf(x->r.arena,
				"the argument %s does not name your domain", a->text.p));
	return true;
}

/* ---- what is to be done ----------------------------------------------------------------- */

static struct part **add_part(struct run *x, struct part **to, const struct gql_value *item)
{
	*to = mk_arena_alloc(x->r.arena, sizeof **to);
	(*to)->item = item;
	return &(*to)->next;
}

static const struct gql_value *member(struct run *x, const char *key, const struct gql_value *v,
	struct gql_value *next)
{
	struct gql_value *m = mk_arena_alloc(x->r.arena, sizeof *m);

	*m = *v;
	m->key = key;
	m->next = next;
	return m;
}

/* Adds a part {a, b} for each pair in the list, up to a document's limit of calls. */
static void add_pairs(struct run *x, struct part **to, const struct gql_value *all)
{
	uint32_t n = 0;

	for (const struct gql_value *a = all; a != NULL; a = a->next)
		for (const struct gql_value *b = a->next; b != NULL && n <= CALLS; b = b->next, n++) {
			struct gql_value *pair = mk_arena_alloc(x->r.arena, sizeof *pair);

			pair->kind = GQL_OBJECT;
			pair->first = (struct gql_value *)(uintptr_t)member(x, "a", a,
				(struct gql_value *)(uintptr_t)member(x, "b", b, NULL));
			to = add_part(x, to, pair);
		}
}

/* An operation that takes many things names their argument: each: "contacts", or pairs. */
static void add_parts(struct run *x, struct call *c)
{
	const struct gql_value *each = table_setting(c->operation, "each"),
		*pairs = table_setting(c->operation, "pairs");
	const struct gql_value *all = each != NULL ? value_named(c->args, each->text.p) : NULL;
	struct part **to = &c->part;

	if (pairs != NULL && (all = value_named(c->args, pairs->text.p)) != NULL) {
		add_pairs(x, to, all->first);
		all = NULL;
	} else if (each == NULL) {
		add_part(x, to, NULL);
	}
	for (const struct gql_value *v = all != NULL ? all->first : NULL; v != NULL; v = v->next)
		to = add_part(x, to, v);
	c->now = c->part;
	c->step = c->operation != NULL ? c->operation->directives : NULL;
}

/* Takes the size of v and the values behind it from *left; false: that is not enough. */
static bool fits(const struct gql_value *v, size_t *left)
{
	for (; v != NULL; v = v->next) {
		if (v->text.n + 16 > *left)
			return false;
		*left -= v->text.n + 16;
		if ((v->kind == GQL_LIST || v->kind == GQL_OBJECT) && !fits(v->first, left))
			return false;
	}
	return true;
}

static bool add_call(struct run *x, struct call ***to, struct chosen *group, struct chosen *chosen)
{
	struct call *c;

	if (strncmp(chosen->field->name, "__", 2) == 0)
		return true;
	c = **to = mk_arena_alloc(x->r.arena, sizeof *c);
	*to = &c->next;
	c->group = group;
	c->chosen = chosen;
	c->args = request_args(&x->r, chosen);
	c->operation = table_operation(x->is_for_users, x->r.operation->kind,
		group != NULL ? group->field->name : "root", chosen->field->name);
	add_parts(x, c);
	condition_prepare(x, c);
	return may(x, c);
}

bool run_plan(struct run *x)
{
	const struct gql_definition *root = x->r.schema->root[x->r.operation->kind], *type;
	struct call **to = &x->first;
	size_t left = ARGUMENTS;
	uint32_t parts = 0;
	bool is_small = true;

	for (struct chosen *g = request_choose(&x->r, root, NULL); g != NULL; g = g->next) {
		type = schema_inner(x->r.schema, g->field->type);
		if (directive_named(type->directives, "protected") == NULL) {
			if (!add_call(x, &to, NULL, g))
				return false;
			continue;
		}
		if (!x->is_known)
			return refuse(x, NULL, NULL, "it needs a login");
		if (run_disables(x, g->field->name))
			continue;
		for (struct chosen *c = request_choose(&x->r, type, g); c != NULL; c = c->next)
			if (!add_call(x, &to, g, c))
				return false;
	}
	for (const struct call *c = x->first; c != NULL; c = c->next) {
		for (const struct part *p = c->part; p != NULL; p = p->next)
			parts++;
		is_small = is_small && fits(c->args, &left);
	}
	if (parts > CALLS || !is_small)
		x->r.problem = (struct problem){ "too_complex", "The document does too much at once", NULL };
	return parts <= CALLS && is_small;
}

/* ---- doing it --------------------------------------------------------------------------- */

/* Builds a command's arguments, omitting null ones. A name in GraphQL has _ for a command's -. */
static struct mk_json *arguments(struct run *x, const struct gql_value *shapes)
{
	const struct scope s = { x, x->now, x->now->now, { 0 } };
	struct mk_json *args = mk_json_object(), *v;

	for (const struct gql_value *a = shapes != NULL ? shapes->first : NULL; a != NULL; a = a->next) {
		char *name = mk_arena_strdup(x->r.arena, a->key);

		for (char *at = name; (at = strchr(at, '_')) != NULL; )
			*at = '-';
		v = shape(&s, a);
		if (mk_json_type_of(v) != MK_JSON_NULL)
			mk_json_put(args, name, v);
		else
			mk_json_free(&v);
	}
	return args;
}

/* A value of the step; NULL: it is null, or not there. For the caller to free. */
static struct mk_json *value_of(struct run *x, const char *name)
{
	const struct gql_value *v = value_named(x->now->step->args, name);
	const struct scope s = { x, x->now, x->now->now, { 0 } };
	struct mk_json *j = v != NULL ? shape(&s, v) : NULL;

	if (mk_json_type_of(j) == MK_JSON_NULL)
		mk_json_free(&j);
	return j;
}

static const char *kept_z(struct mk_arena *a, const char *z)
{
	return z != NULL ? mk_arena_strdup(a, z) : NULL;
}

static const char *text_of(struct run *x, const char *name)
{
	struct mk_json *v = value_of(x, name);
	const char *z = kept_z(x->scratch, mk_json_text(v, NULL));

	mk_json_free(&v);
	return z;
}

/* Whether the step has such a value, and it is not null. */
static bool has(struct run *x, const char *name)
{
	struct mk_json *v = value_of(x, name);
	bool is = v != NULL;

	mk_json_free(&v);
	return is;
}

static size_t count_of(struct run *x, const char *name)
{
	struct mk_json *v = value_of(x, name);
	size_t n = mk_json_count(v);

	mk_json_free(&v);
	return n;
}

struct told *run_told(struct run *x)
{
	struct told *t = run_in_pages(x);

	if (t != NULL) {
		t->cursor = NULL;
		t->is_open = false;
		return t;
	}
	t = mk_arena_alloc(x->r.arena, sizeof *t);
	t->step = x->now->step;
	t->next = x->now->now->told;
	return x->now->now->told = t;
}

static bool differ(struct mk_arena *a, const struct mk_json *pair)
{
	return !mk_str_eq(mk_json_write(a, mk_json_at(pair, 0)), mk_json_write(a, mk_json_at(pair, 1)));
}

/* Evaluates the parts of a step that need no command. Returns NULL to continue, or an error code. */
static const char *look(struct run *x)
{
	const struct gql_value *args = x->now->step->args;
	struct mk_json *let = value_of(x, "let"), *must = value_of(x, "must"), *same = value_of(x, "same");
	const char *why = value_named(args, "must") != NULL && must == NULL ? "missing"
		: same != NULL && differ(x->scratch, same) ? "differs" : NULL;

	if (let != NULL) {
		struct told *t = run_told(x);

		t->json = mk_json_array();
		mk_json_put(t->json, NULL, let);
	}
	mk_json_free(&must);
	mk_json_free(&same);
	return why;
}

void run_keep_rows(struct run *x, struct told *t, struct mk_str rows)
{
	size_t at = t->rows.n > 2 ? t->rows.n - 1 : 0;
	char *all;

	if (rows.n == 0 || (at != 0 && rows.n <= 2))
		return;
	all = mk_realloc((char *)(uintptr_t)t->rows.p, at + rows.n);
	memcpy(all + at, rows.p, rows.n);
	/* [a] and [b] are [a,b]. */
	if (at != 0)
		all[at] = ',';
	t->rows = (struct mk_str){ all, at + rows.n };
	x->held += rows.n;
	x->read += rows.n;
	if (x->held > x->size + SMALL || x->read > READS * x->size)
		x->r.problem = (struct problem){ "too_complex", "The document reads too much at once", NULL };
	write_charge(x);
}

void run_clear_scratch(struct run *x)
{
	if (x->scratch != NULL)
		mk_arena_free(&x->scratch);
	x->scratch = mk_arena_new();
}

struct told *run_in_pages(const struct run *x)
{
	struct told *t = x->now->now->told;

	return t != NULL && t->is_open ? t : NULL;
}

bool run_tolerates(struct run *x, const char *code)
{
	return code != NULL && mk_streq(code, text_of(x, "tolerates"));
}

static void on_told(struct mk_inst *, const struct mk_cmd_told *told, void *data)
{
	struct run *x = data;
	struct mk_arena *a = x->r.arena;
	struct told *t;

	if (told == NULL) {
		run_done(x, true);
		return;
	}
	t = run_told(x);
	/* Open until all rows are there, or looking up a name would parse only the first ones. */
	t->is_answer = t->is_open = true;
	run_keep_rows(x, t, told->rows);
	t->text = kept_z(a, told->text);
	if (told->is_missing ? value_named(t->step->args, "for") == NULL : !run_tolerates(x, told->code)) {
		t->code = kept_z(a, told->code);
		t->lacks_room = mk_streq(t->code, "try-again") && told->error != NULL &&
			strstr(told->error, "resource-constraint") != NULL;
		t->error = kept_z(a, told->error);
		t->is_missing = told->is_missing;
	}
	t->has_more = told->has_more;
	/* A list of GraphQL can't say that it is not whole, unless the document has asked for a page. */
	if (told->has_more && !has(x, "page")) {
		t->cursor = kept_z(a, told->next);
		if (t->cursor == NULL) {
			t->code = "too_complex";
			t->error = "The list is too long";
		}
	}
	t->is_open = t->cursor != NULL || (t->code == NULL && ++t->done < count_of(x, "for"));
	run_on(x);
}

/* For what only decides whether an operation goes on, or is shown after the user's right was checked. */
static struct mk_cmd_asker as_server(const struct run *x)
{
	return (struct mk_cmd_asker){ .size = sizeof x->asker, .name = x->asker.name,
		.address = x->asker.address, .only_reads = true };
}

static void ask_command(struct run *x)
{
	const struct gql_value *step = x->now->step->args;
	const struct mk_cmd_bounds bounds = { .size = sizeof bounds,
		.memory = x->held + SMALL < x->size ? x->size - x->held : SMALL };
	const struct mk_cmd_asker asker = has(x, "trusted") ? as_server(x) : x->asker;
	const struct told *t = run_in_pages(x);
	struct mk_json *args = arguments(x, value_named(step, "args"));

	if (t != NULL && t->cursor != NULL)
		mk_json_put(args, "after", mk_json_new_text(mk_strz(t->cursor)));
	mk_command_ask_within(x->inst, &asker, &bounds, value_named(step, "command")->text.p, args,
		on_told, x);
}

static void on_account(struct mk_inst *, const struct mk_cmd_told *told, void *data)
{
	struct run *x = data;
	struct told *t;

	if (told == NULL) {
		run_done(x, true);
		return;
	}
	t = run_told(x);
	t->code = kept_z(x->r.arena, told->code);
	t->error = kept_z(x->r.arena, told->error);
	if (mk_streq(t->code, "not-found"))
		condition_fail(x, t, text_of(x, "at"));
	run_on(x);
}

/* Whether there is something to wait for. A token that may not ask for accounts learns nothing here. */
static bool check_condition(struct run *x)
{
	const char *at = text_of(x, "at");
	const struct mk_cmd_asker asker = x->is_for_users ? as_server(x) : x->asker;
	struct mk_json *args;

	if (!condition_holds(x, x->now->step, at)) {
		condition_fail(x, run_told(x), at);
		return false;
	}
	if (strcmp(x->now->step->name, "account") != 0 || !mk_asker_has_command(&x->asker, "account check"))
		return false;
	args = mk_json_object();
	mk_json_put(args, "jid", mk_json_new_text((struct mk_str){ at, strcspn(at, "/") }));
	mk_command_ask(x->inst, &asker, "account check", args, on_account, x);
	return true;
}

static void begin_send(struct run *x, const struct gql_value *xml)
{
	const struct scope s = { x, x->now, x->now->now, { 0 } };

	ask_begin(x, shape_xml(&s, xml), &(struct envelope){ text_of(x, "type"), text_of(x, "id"),
		text_of(x, "from"), text_of(x, "to") });
}

/* Whether there is something to wait for. */
static bool begin_step(struct run *x)
{
	const struct gql_directive *step = x->now->step;
	const struct gql_value *send = value_named(step->args, "send");
	const char *why;

	if (strcmp(step->name, "run") != 0)
		return check_condition(x);
	why = look(x);
	if (why != NULL) {
		run_told(x)->code = why;
	} else if (send != NULL) {
		begin_send(x, send);
		return true;
	} else if (has(x, "export")) {
		export_begin(x, text_of(x, "export"), shape_rows(x->now->now));
		return true;
	} else if (value_named(step->args, "for") != NULL && count_of(x, "for") == 0) {
		run_told(x)->is_answer = true;
	} else if (has(x, "command")) {
		ask_command(x);
		return true;
	}
	return false;
}

/* A failure ends the part, and so does a result. */
static void end_step(struct call *c)
{
	const struct told *t = c->now->told;
	bool has_failed = t != NULL && t->code != NULL;

	c->now->result = has_failed ? NULL : value_named(c->step->args, "result");
	c->step = has_failed || c->now->result != NULL ? NULL : c->step->next;
}

/* Whether there is something to wait for. */
static bool step(struct run *x)
{
	struct call *c = x->now;
	struct told *t;

	if (c->step == c->operation->directives && c->now->told == NULL && condition_lacks_plugin(x, c)) {
		t = run_told(x);
		t->code = "failed";
		t->is_missing = true;
	} else if ((value_named(c->step->args, "when") != NULL && !has(x, "when")) || has(x, "unless")) {
		c->step = c->step->next;
		return false;
	} else if (begin_step(x)) {
		return true;
	}
	end_step(c);
	return false;
}

static void write_job(struct mk_inst *, struct mk_store *, void *data)
{
	struct run *x = data;

	write_finished(x);
	x->is_written = true;
}

static void written(struct mk_inst *, void *data)
{
	struct run *x = data;

	if (x->is_written)
		run_on(x);
	else
		run_done(x, true);
}

/* Deferred for the same reason as its namesake in graphql.c. */
static void start_writing(struct mk_inst *i, void *data)
{
	mk_job(i, write_job, written, data);
}

void run_on(struct run *x)
{
	while (x->now != NULL && x->r.problem.code == NULL) {
		struct call *c = x->now;
		const struct told *t = c->now != NULL ? c->now->told : NULL;

		run_clear_scratch(x);
		/* The awaited result has arrived. */
		if (t != NULL && c->step != NULL && t->step == c->step && !t->is_open)
			end_step(c);
		if (c->now == NULL) {
			x->now = c->next;
			/* Large rows make way for those of the next call. */
			if (x->now != NULL && x->held > SMALL) {
				x->is_written = false;
				mk_worker_ask(x->inst, mk_worker_here(), start_writing, x);
				return;
			}
		} else if (c->step == NULL) {
			c->now = c->now->next;
			c->step = c->operation != NULL ? c->operation->directives : NULL;
		} else if (step(x)) {
			return;
		}
	}
	run_done(x, false);
}

void run_start(struct run *x)
{
	x->now = x->unwritten = x->first;
	run_clear_scratch(x);
	run_on(x);
}
