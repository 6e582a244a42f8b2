/*
 * graphql/shape.c - arguments of commands, and results, by the shapes of operations.graphql
 *
 *	$name               a member of the row, an argument of the field, or what is known of the asker
 *	"Deleted $jid"      the same within a text
 *	[{jid: $jid}]       one for each row
 *	{_of: $x, a: 1}     the member that is named as x; `other`, if there is none
 *	{_may: "muc kick"}  true unless the asker's token is limited to other commands
 *	{_selects: "a.b"}   true if the document asks for this field of the result
 *	{_low: $x} ...      one of the functions of functions.c
 */
#include "graphql.h"
#include "operation.h"
#include "functions.h"
#include "json.h"
#include "workarounds.h"

#include <meerkat/array.h>
#include <meerkat/rights.h>

#include "../lib/json-members/json_parts.h"

/* ---- names ------------------------------------------------------------------------------ */

/* A step's rows: the result of its command, or the values of its `let`. */
static const struct mk_json *rows_of(struct told *t)
{
	if (t->json == NULL && t->rows.n != 0)
		mk_json_read(t->rows, NULL, &t->json);
	return t->json;
}

/* The last command that has no name of its own, and is finished. */
static struct told *last_answer(const struct part *p)
{
	struct told *t = p->told;

	while (t != NULL && (!t->is_answer || t->is_open || value_named(t->step->args, "as") != NULL))
		t = t->next;
	return t;
}

static const struct mk_json *last_rows(const struct scope *s)
{
	struct told *t = last_answer(s->part);

	return t != NULL ? rows_of(t) : NULL;
}

struct mk_str shape_rows(const struct part *p)
{
	return last_answer(p) != NULL ? last_answer(p)->rows : MK_STR_NONE;
}

static struct mk_json *member_of_first_row(const struct told *t, const char *name)
{
	struct mk_str rows = t->rows;

	return rows.n != 0 ? json_of_part(json_member_part(json_next_part(&rows), name))
		: mk_json_share(mk_json_get(mk_json_at(t->json, 0), name));
}

/* The member a of a step named p (by `as`) is called p_a. For the caller to free; NULL: there is none. */
static struct mk_json *told_member(const struct scope *s, const char *name)
{
	struct mk_json *found = NULL;

	for (struct told *t = s->part->told; t != NULL && found == NULL; t = t->next) {
		const struct gql_value *as = value_named(t->step->args, "as");
		size_t n = as != NULL ? as->text.n : 0;

		/* A further page is asked for with the arguments of the first. */
		if (t->is_open)
			continue;
		/* A member that a row lacks must not be taken from the first row of its list. */
		if (s->row.n != 0 && as == NULL && t->rows.n != 0)
			continue;
		if (n == 0 || (strncmp(name, as->text.p, n) == 0 && name[n] == '_'))
			found = member_of_first_row(t, name + n + (n != 0));
	}
	return found;
}

static const char *asker_value(const struct scope *s, const char *name)
{
	const struct run *x = s->run;
	const struct mk_jid *j = strcmp(name, "_me") == 0 ? x->me : strcmp(name, "_domain") == 0
		? x->asker.domain : NULL;

	if (j != NULL)
		return mk_jid_full(j);
	if (strcmp(name, "_status") == 0)
		return x->is_known ? "AUTHORIZED" : "UNAUTHORIZED";
	if (strcmp(name, "_type") == 0)
		return x->is_known ? x->asker.domain != NULL ? "DOMAIN_ADMIN" : "ADMIN"
			: call_workaround(s->call, &wa_answers) ? NULL : "UNAUTHORIZED";
	return NULL;
}

/* The value of `for` that the running step has come to. */
static struct mk_json *each_value(const struct scope *s)
{
	const struct told *t = s->part->told;
	struct mk_json *all = shape(s, value_named(s->call->step->args, "for"));
	struct mk_json *one = json_copy(mk_json_at(all, t != NULL && t->is_open ? t->done : 0));

	mk_json_free(&all);
	return one;
}

/* graphql.old-users for "old_users"; NULL if there is none. */
static const struct mk_workaround *workaround_named(const char *name)
{
	for (struct mk_workaround *const *w = workarounds; *w != NULL; w++) {
		const char *own = strchr((*w)->name, '.') + 1;
		size_t k = 0;

		while (own[k] != '\0' && name[k] == (own[k] == '-' ? '_' : own[k]))
			k++;
		if (own[k] == '\0' && name[k] == '\0')
			return *w;
	}
	return NULL;
}

static struct mk_json *special(const struct scope *s, const char *name)
{
	char now[32];
	const char *z;

	if (strcmp(name, "_item") == 0)
		return s->part->item != NULL ? json_of_value(s->part->item) : NULL;
	if (strcmp(name, "_rows") == 0)
		return json_copy(last_rows(s));
	if (strcmp(name, "_each") == 0)
		return each_value(s);
	if (strcmp(name, "_error") == 0)
		return mk_json_new_text(mk_strz(s->part->told != NULL ? s->part->told->error : NULL));
	if (strcmp(name, "_more") == 0)
		return mk_json_new_bool(last_answer(s->part) != NULL && last_answer(s->part)->has_more);
	if (strncmp(name, "_with_", 6) == 0)
		return json_flag(call_workaround(s->call, workaround_named(name + 6)));
	if (strcmp(name, "_refuses_duplicates") == 0)
		return json_flag(((const struct settings *)mk_inst_conf(s->run->inst))->refuse_duplicates);
	if (strcmp(name, "_keeps_logins") == 0)
		return json_flag(((const struct settings *)mk_inst_conf(s->run->inst))->keep_logins);
	if (strcmp(name, "_now") == 0) {
		mk_time_format(now, mk_wall_ms());
		return mk_json_new_text(mk_strz(now));
	}
	z = strcmp(name, "_text") == 0 && s->part->told != NULL ? s->part->told->text : asker_value(s, name);
	return z != NULL ? mk_json_new_text(mk_strz(z)) : NULL;
}

/* For the caller to free; NULL: there is none. a__b is the member b of a. */
static struct mk_json *named(const struct scope *s, const char *name)
{
	struct mk_json *member = json_of_part(json_member_part(s->row, name)), *whole, *part;

	if (member != NULL)
		return member;
	struct mk_arena *a = s->run->scratch;
	const char *path = strstr(name + 1, "__");
	const struct gql_value *item = s->part->item;
	const struct gql_value *v = item != NULL && item->kind == GQL_OBJECT ? value_named(item->first, name)
		: NULL;
	/* An argument is never hidden by what a command told, only by the row of a list. */
	bool is_argument = v != NULL || item_named(s->call->chosen->field->args, name) != NULL;

	if (!is_argument && (member = told_member(s, name)) != NULL)
		return member;
	if (path != NULL) {
		whole = named(s, mk_arena_strndup(a, name, (size_t)(path - name)));
		part = json_copy(mk_json_get(whole, path + 2));
		mk_json_free(&whole);
		return part;
	}
	if (*name == '_')
		return special(s, name);
	if (v == NULL)
		v = value_named(s->call->args, name);
	return v != NULL ? json_of_value(v) : NULL;
}

static bool is_name(char c)
{
	return (c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || c == '_';
}

/* Appends z with XML escapes. */
static void add_escaped(struct mk_buf *o, const char *z)
{
	while (*z != '\0') {
		size_t n = strcspn(z, "&<>\"'");

		mk_buf_add(o, z, n);
		z += n;
		if (*z != '\0')
			mk_buf_addz(o, *z == '&' ? "&amp;" : *z == '<' ? "&lt;" : *z == '>' ? "&gt;"
				: *z == '"' ? "&quot;" : "&apos;");
		z += *z != '\0';
	}
}

static void fill(struct mk_buf *o, const struct scope *s, const char *z, bool is_xml)
{
	while (*z != '\0') {
		size_t n = strcspn(z, "$");
		const char *name = z + n + 1;
		struct mk_json *v;

		mk_buf_add(o, z, n);
		z += n;
		if (*z == '\0')
			break;
		for (n = 0; is_name(name[n]); )
			n++;
		v = named(s, mk_arena_strndup(s->run->scratch, name, n));
		if (is_xml)
			add_escaped(o, json_text(s->run->scratch, v));
		else
			mk_buf_addz(o, json_text(s->run->scratch, v));
		mk_json_free(&v);
		z = name + n;
	}
}

static void fill_xml(struct mk_buf *o, const struct scope *s, const struct gql_value *v)
{
	struct mk_json *j;

	if (v->kind == GQL_TEXT) {
		fill(o, s, v->text.p, true);
	} else if (v->kind == GQL_LIST) {
		for (const struct gql_value *m = v->first; m != NULL; m = m->next)
			fill_xml(o, s, m);
	} else {
		j = shape(s, v);
		mk_buf_addz(o, json_text(s->run->scratch, j));
		mk_json_free(&j);
	}
}

const char *shape_xml(const struct scope *s, const struct gql_value *v)
{
	struct mk_buf o = { 0 };

	fill_xml(&o, s, v);
	return text_finish(&o, s->run->scratch).p;
}

static struct mk_json *filled(const struct scope *s, const char *z)
{
	struct mk_buf o = { 0 };

	if (strchr(z, '$') == NULL)
		return mk_json_new_text(mk_strz(z));
	fill(&o, s, z, false);
	return mk_json_new_text(text_finish(&o, s->run->scratch));
}

/* ---- shapes ----------------------------------------------------------------------------- */

static struct mk_json *one_of(const struct scope *s, const struct gql_value *v)
{
	struct mk_json *which = shape(s, v);
	const char *name = json_text(s->run->scratch, which);
	const struct gql_value *found = value_named(v->next, name);

	if (found == NULL)
		found = value_named(v->next, "other");
	mk_json_free(&which);
	return found != NULL ? shape(s, found) : mk_json_new_null();
}

/* An argument that is a number. */
static size_t number(const struct scope *s, const char *name, size_t otherwise)
{
	const struct gql_value *v = value_named(s->call->args, name);
	int64_t n;

	return v != NULL && mk_parse_int(v->text, 0, INT32_MAX, &n) == 0 ? (size_t)n : otherwise;
}

bool shape_is_each_row(const struct scope *s, const struct gql_value *v)
{
	return v->kind == GQL_LIST && v->first != NULL && v->first->next == NULL && s->row.n == 0;
}

bool shape_is_object(const struct gql_value *v)
{
	return v->kind == GQL_OBJECT && (v->first == NULL || *v->first->key != '_');
}

const struct mk_str *shape_each_row(const struct scope *s)
{
	const bool cuts = table_setting(s->call->operation, "cut") != NULL;
	const bool is_reversed = call_workaround(s->call, &wa_answers) &&
		table_setting(s->call->operation, "newest_first") != NULL;
	const size_t first = cuts ? number(s, "index", 0) : 0;
	const size_t most = cuts ? number(s, "limit", SIZE_MAX) : SIZE_MAX;
	struct mk_str rest = shape_rows(s->part), *all = NULL;
	uint32_t n = 0;

	for (struct mk_str row; (row = json_next_part(&rest)).n != 0; )
		MK_PUSH(all, n) = row;
	struct mk_str *rows = mk_arena_alloc(s->run->scratch, (n + 1) * sizeof *rows);

	for (size_t k = first; k < n && k - first < most; k++)
		rows[k - first] = all[is_reversed ? n - 1 - k : k];
	mk_free(all);
	return rows;
}

static struct mk_json *each_row(const struct scope *s, const struct gql_value *v)
{
	struct mk_json *all = mk_json_array();
	struct scope here = *s;

	for (const struct mk_str *row = shape_each_row(s); row->n != 0; row++) {
		here.row = *row;
		mk_json_put(all, NULL, shape(&here, v));
	}
	return all;
}

/* path: "rooms.subject". c: a field of the document. */
static bool selects(struct request *r, struct chosen *c, const char *path)
{
	size_t n = strcspn(path, ".");
	bool does = false;

	c = request_choose(r, schema_inner(r->schema, c->field->type), c);
	for (; c != NULL && !does; c = c->next)
		does = mk_str_eqz((struct mk_str){ path, n }, c->field->name) &&
			(path[n] == '\0' || selects(r, c, path + n + 1));
	return does;
}

/* An object whose first key begins with '_'. NULL: it is none of these. */
static struct mk_json *call(const struct scope *s, const struct gql_value *v)
{
	function_fn *fn;
	struct mk_json *arg, *j;

	if (strcmp(v->key, "_of") == 0)
		return one_of(s, v);
	if (strcmp(v->key, "_may") == 0)
		return json_flag(mk_asker_has_command(&s->run->asker, v->text.p));
	if (strcmp(v->key, "_selects") == 0)
		return json_flag(selects(&s->run->r, s->call->chosen, v->text.p));
	if ((fn = function_named(v->key)) == NULL)
		return NULL;
	arg = shape(s, v);
	j = fn(s->run->scratch, arg);
	mk_json_free(&arg);
	return j;
}

struct mk_json *shape(const struct scope *s, const struct gql_value *v)
{
	struct mk_json *j;

	if (v->kind == GQL_VARIABLE) {
		j = named(s, v->text.p);
		return j != NULL ? j : mk_json_new_null();
	}
	if (v->kind == GQL_TEXT)
		return filled(s, v->text.p);
	if (shape_is_each_row(s, v))
		return each_row(s, v->first);
	if (v->kind != GQL_OBJECT && v->kind != GQL_LIST)
		return json_of_value(v);
	if (v->kind == GQL_OBJECT && !shape_is_object(v) && (j = call(s, v->first)) != NULL)
		return j;
	j = v->kind == GQL_OBJECT ? mk_json_object() : mk_json_array();
	for (const struct gql_value *m = v->first; m != NULL; m = m->next)
		mk_json_put(j, m->key, shape(s, m));
	return j;
}
