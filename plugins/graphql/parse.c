/*
 * graphql/parse.c - the grammar (October 2021, sections 2 and 3)
 *
 * One function for each rule. The first error ends it: all that follows sees the end of the text. Pure:
 * it knows an arena and bytes.
 */
#include <meerkat/escape.h>

#include "parse.h"

#include <meerkat/utf8.h>
#include "lex.h"

struct parser {
	struct lexer x;
	struct mk_arena *arena;
	struct gql_error *error;
	bool is_bad;
	uint32_t depth, words;         /* so far                                */
	const struct gql_limits *limits;
};

static void *fail(struct parser *p, const char *why)
{
	if (!p->is_bad)
		*p->error = (struct gql_error){ p->x.at, p->x.kind == LEX_BAD, why };
	p->is_bad = true;
	p->x.p = p->x.end;
	p->x.kind = LEX_END;
	p->x.word = MK_STR_NONE;
	return NULL;
}

static void *unexpected(struct parser *p)
{
	int n = (int)mk_utf8_cut(p->x.word, 40).n;

	return fail(p, mk_arena_printf(p->arena, "syntax error before: %.*s", n, n > 0 ? p->x.word.p : ""));
}

static void step(struct parser *p)
{
	if (p->is_bad)
		return;
	if (lex_next(&p->x) == LEX_BAD)
		fail(p, p->x.why);
	else if (++p->words > p->limits->words)
		fail(p, "the document has too many words");
}

static bool is(const struct parser *p, int kind) { return !p->is_bad && p->x.kind == kind; }
static bool is_word(const struct parser *p, const char *z)
{
	return is(p, LEX_NAME) && mk_str_eqz(p->x.word, z);
}

static bool take(struct parser *p, int kind)
{
	if (!is(p, kind))
		return false;
	step(p);
	return true;
}
static bool take_word(struct parser *p, const char *z)
{
	if (!is_word(p, z))
		return false;
	step(p);
	return true;
}

static void need(struct parser *p, int kind)
{
	if (!take(p, kind))
		unexpected(p);
}

static const char *name(struct parser *p)
{
	const char *z;

	if (!is(p, LEX_NAME)) {
		unexpected(p);
		return "";
	}
	z = mk_arena_strndup(p->arena, p->x.word.p, p->x.word.n);
	step(p);
	return z;
}

/* Brackets are opened and closed in pairs, so this bounds the stack, too. */
static bool open(struct parser *p, int kind)
{
	if (!is(p, kind))
		return false;
	if (++p->depth > p->limits->depth)
		return fail(p, "the document is nested too deeply") != NULL;
	step(p);
	return true;
}
static bool closes(struct parser *p, int kind)
{
	if (p->is_bad)
		return true;
	if (!is(p, kind))
		return false;
	p->depth--;
	step(p);
	return true;
}

#define NEW(p, type) ((type *)mk_arena_alloc((p)->arena, sizeof(type)))

/* ---- values, types, directives ---------------------------------------------------------- */

static struct gql_value *value(struct parser *p, bool is_const);

static struct gql_value *members(struct parser *p, int close, bool is_const)
{
	struct gql_value *first = NULL, **to = &first;

	while (!closes(p, close)) {
		const char *key = name(p);

		need(p, ':');
		*to = value(p, is_const);
		(*to)->key = key;
		to = &(*to)->next;
	}
	return first;
}

static struct gql_value *arguments(struct parser *p, bool is_const)
{
	if (!open(p, '('))
		return NULL;
	return is(p, ')') ? unexpected(p) : members(p, ')', is_const);
}

static void name_value(struct parser *p, struct gql_value *v)
{
	v->kind = is_word(p, "null") ? GQL_NULL : is_word(p, "true") || is_word(p, "false") ? GQL_BOOLEAN
		: GQL_ENUM;
	v->text = mk_strz(name(p));
}

/* Never NULL. */
static struct gql_value *value(struct parser *p, bool is_const)
{
	struct gql_value *v = NEW(p, struct gql_value), **to = &v->first;

	v->line = p->x.at;
	if (is(p, LEX_NAME)) {
		name_value(p, v);
	} else if (is(p, LEX_INT) || is(p, LEX_FLOAT)) {
		v->kind = is(p, LEX_INT) ? GQL_INT : GQL_FLOAT;
		v->text = mk_strz(mk_arena_strndup(p->arena, p->x.word.p, p->x.word.n));
		step(p);
	} else if (is(p, LEX_TEXT)) {
		v->kind = GQL_TEXT;
		v->text = p->x.text;
		step(p);
	} else if (!is_const && take(p, '$')) {
		v->kind = GQL_VARIABLE;
		v->text = mk_strz(name(p));
	} else if (open(p, '[')) {
		v->kind = GQL_LIST;
		for (; !closes(p, ']'); to = &(*to)->next)
			*to = value(p, is_const);
	} else if (open(p, '{')) {
		v->kind = GQL_OBJECT;
		v->first = members(p, '}', is_const);
	} else {
		unexpected(p);
	}
	return v;
}

/* Never NULL. */
static struct gql_type *type(struct parser *p)
{
	struct gql_type *t = NEW(p, struct gql_type);

	t->name = "";
	if (open(p, '[')) {
		t->of = type(p);
		if (!closes(p, ']'))
			unexpected(p);
	} else {
		t->name = name(p);
	}
	t->is_needed = take(p, '!');
	return t;
}

static struct gql_directive *directives(struct parser *p, bool is_const)
{
	struct gql_directive *first = NULL, **to = &first;

	while (is(p, '@')) {
		struct gql_directive *d = *to = NEW(p, struct gql_directive);

		d->line = p->x.at;
		step(p);
		d->name = name(p);
		d->args = arguments(p, is_const);
		to = &d->next;
	}
	return first;
}

static const char *description(struct parser *p)
{
	const char *z = is(p, LEX_TEXT) ? p->x.text.p : NULL;

	if (z != NULL)
		step(p);
	return z;
}

/* ---- what is asked for ------------------------------------------------------------------ */

static struct gql_selection *selections(struct parser *p);

static struct gql_selection *selection(struct parser *p)
{
	struct gql_selection *s = NEW(p, struct gql_selection);

	s->line = p->x.at;
	if (!take(p, '.')) {
		s->as = s->name = name(p);
		if (take(p, ':'))
			s->name = name(p);
		s->args = arguments(p, false);
		s->directives = directives(p, false);
		s->first = is(p, '{') ? selections(p) : NULL;
		return s;
	}
	if (is(p, LEX_NAME) && !is_word(p, "on")) {
		s->kind = GQL_SPREAD;
		s->name = name(p);
		s->directives = directives(p, false);
		return s;
	}
	s->kind = GQL_INLINE;
	if (take_word(p, "on"))
		s->on = name(p);
	s->directives = directives(p, false);
	s->first = selections(p);
	return s;
}

static struct gql_selection *selections(struct parser *p)
{
	struct gql_selection *first = NULL, **to = &first;

	if (!open(p, '{') || is(p, '}'))
		return unexpected(p);
	for (; !closes(p, '}'); to = &(*to)->next)
		*to = selection(p);
	return first;
}

static struct gql_item *variables(struct parser *p)
{
	struct gql_item *first = NULL, **to = &first;

	if (!open(p, '('))
		return NULL;
	if (is(p, ')'))
		return unexpected(p);
	while (!closes(p, ')')) {
		struct gql_item *v = *to = NEW(p, struct gql_item);

		v->line = p->x.at;
		need(p, '$');
		v->name = name(p);
		need(p, ':');
		v->type = type(p);
		v->otherwise = take(p, '=') ? value(p, true) : NULL;
		v->directives = directives(p, true);
		to = &v->next;
	}
	return first;
}

static bool operation(struct parser *p, struct gql_definition *d)
{
	if (is(p, '{')) {
		d->first = selections(p);
		return true;
	}
	if (!take_word(p, "query")) {
		if (take_word(p, "mutation"))
			d->kind = GQL_MUTATION;
		else if (take_word(p, "subscription"))
			d->kind = GQL_SUBSCRIPTION;
		else
			return false;
	}
	d->name = is(p, LEX_NAME) ? name(p) : NULL;
	d->items = variables(p);
	d->directives = directives(p, false);
	d->first = selections(p);
	return true;
}

static bool fragment(struct parser *p, struct gql_definition *d)
{
	if (!take_word(p, "fragment"))
		return false;
	d->kind = GQL_FRAGMENT;
	if (is_word(p, "on"))
		unexpected(p);
	d->name = name(p);
	if (!take_word(p, "on"))
		unexpected(p);
	d->on = name(p);
	d->directives = directives(p, false);
	d->first = selections(p);
	return true;
}

/* ---- what is defined -------------------------------------------------------------------- */

/* Fields of a type (that may take arguments), of an input (that may have a default), arguments. */
static struct gql_item *items(struct parser *p, int opening, int closing)
{
	struct gql_item *first = NULL, **to = &first;

	if (!open(p, opening))
		return NULL;
	if (is(p, closing))
		return unexpected(p);
	while (!closes(p, closing)) {
		struct gql_item *v = *to = NEW(p, struct gql_item);

		v->description = description(p);
		v->line = p->x.at;
		v->name = name(p);
		v->args = items(p, '(', ')');
		need(p, ':');
		v->type = type(p);
		v->otherwise = take(p, '=') ? value(p, true) : NULL;
		v->directives = directives(p, true);
		to = &v->next;
	}
	return first;
}

static struct gql_item *enum_values(struct parser *p)
{
	struct gql_item *first = NULL, **to = &first;

	if (!open(p, '{'))
		return NULL;
	while (!closes(p, '}')) {
		struct gql_item *v = *to = NEW(p, struct gql_item);

		v->description = description(p);
		v->line = p->x.at;
		v->name = name(p);
		v->directives = directives(p, true);
		to = &v->next;
	}
	return first;
}

static struct gql_type_name *names(struct parser *p, int between)
{
	struct gql_type_name *first = NULL, **to = &first;

	take(p, between);
	do {
		*to = NEW(p, struct gql_type_name);
		(*to)->name = name(p);
		to = &(*to)->next;
	} while (take(p, between));
	return first;
}

static void directive_definition(struct parser *p, struct gql_definition *d)
{
	need(p, '@');
	d->name = name(p);
	d->items = items(p, '(', ')');
	d->is_repeatable = take_word(p, "repeatable");
	if (!take_word(p, "on"))
		unexpected(p);
	d->names = names(p, '|');
}

static bool type_definition(struct parser *p, struct gql_definition *d)
{
	static const struct { const char *word; enum gql_defined kind; } all[] = {
		{ "schema", GQL_SCHEMA }, { "scalar", GQL_SCALAR }, { "type", GQL_TYPE },
		{ "interface", GQL_INTERFACE }, { "union", GQL_UNION }, { "enum", GQL_ENUM_TYPE },
		{ "input", GQL_INPUT }, { "directive", GQL_DIRECTIVE } };
	size_t k = 0;

	d->is_extension = take_word(p, "extend");
	while (k < sizeof all / sizeof *all && !is_word(p, all[k].word))
		k++;
	if (k == sizeof all / sizeof *all || (d->is_extension && all[k].kind == GQL_DIRECTIVE))
		return false;
	d->kind = all[k].kind;
	step(p);
	if (d->kind == GQL_DIRECTIVE) {
		directive_definition(p, d);
		return true;
	}
	d->name = d->kind == GQL_SCHEMA ? NULL : name(p);
	if ((d->kind == GQL_TYPE || d->kind == GQL_INTERFACE) && take_word(p, "implements"))
		d->names = names(p, '&');
	d->directives = directives(p, true);
	if (d->kind == GQL_UNION && take(p, '='))
		d->names = names(p, '|');
	else if (d->kind == GQL_ENUM_TYPE)
		d->items = enum_values(p);
	else if (d->kind != GQL_UNION && d->kind != GQL_SCALAR)
		d->items = items(p, '{', '}');
	return true;
}

struct gql_definition *gql_parse(struct mk_arena *a, struct mk_str text, const struct gql_limits *limits,
	struct gql_error *error_out)
{
	struct parser p = { .x = { .arena = a, .p = text.p, .end = text.p + text.n, .line = 1 }, .arena = a,
		.error = error_out, .limits = limits };
	struct gql_definition *first = NULL, **to = &first;

	if (text.n == 0)
		p.x.p = p.x.end = "";
	if (!mk_utf8_valid(p.x.p, text.n))
		return fail(&p, "the document is no valid UTF-8");
	step(&p);
	do {
		struct gql_definition *d = *to = NEW(&p, struct gql_definition);

		d->line = p.x.at;
		d->description = description(&p);
		if (d->description != NULL ? !type_definition(&p, d)
		    : !operation(&p, d) && !fragment(&p, d) && !type_definition(&p, d))
			unexpected(&p);
		to = &d->next;
	} while (!p.is_bad && p.x.kind != LEX_END);
	return p.is_bad ? NULL : first;
}

/* ---- back as text ----------------------------------------------------------------------- */

const char *gql_type_text(struct mk_arena *a, const struct gql_type *t)
{
	return t->of != NULL ? mk_arena_printf(a, "[%s]%s", gql_type_text(a, t->of), t->is_needed ? "!" : "")
		: mk_arena_printf(a, "%s%s", t->name, t->is_needed ? "!" : "");
}

static const char *quoted(struct mk_arena *a, struct mk_str s)
{
	struct mk_buf b = { 0 };

	mk_buf_add_json_string(&b, s);
	const char *out = mk_arena_strndup(a, b.p, b.n);

	mk_buf_free(&b);
	return out;
}

const char *gql_value_text(struct mk_arena *a, const struct gql_value *v)
{
	const char *all = "";

	if (v->kind == GQL_TEXT)
		return quoted(a, v->text);
	if (v->kind == GQL_VARIABLE)
		return mk_arena_printf(a, "$%s", v->text.p);
	if (v->kind != GQL_LIST && v->kind != GQL_OBJECT)
		return v->text.p;
	for (const struct gql_value *m = v->first; m != NULL; m = m->next)
		all = mk_arena_printf(a, "%s%s%s%s%s", all, *all != '\0' ? ", " : "",
			m->key != NULL ? m->key : "", m->key != NULL ? ": " : "", gql_value_text(a, m));
	return mk_arena_printf(a, v->kind == GQL_LIST ? "[%s]" : "{%s}", all);
}
