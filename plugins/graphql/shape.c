/*
 * graphql/shape.c - arguments of commands, and results, by the shapes of operations.graphql
 *
 *	$name               a member of the row, an argument of the field, or what is known of the asker
 *	"Deleted $jid"      the same within a text
 *	[{jid: $jid}]       one for each row
 *	{_of: $x, a: 1}     the member that is named as x; `other`, if there is none
 *	{_low: $x} ...      one of the functions below
 */
#include "graphql.h"
#include "json.h"
#include "metrics.h"
#include "vcard.h"

enum { MOST = 1000000 };               /* rows that a command gives             */

static struct mk_json *copy(const struct mk_json *j)
{
	return j != NULL ? mk_json_share(j) : mk_json_new_null();
}

/* ---- names ------------------------------------------------------------------------------ */

/* Of a command, what it told; of values that were let, they. */
static const struct mk_json *rows_of(struct told *t)
{
	if (t->json == NULL && t->rows.n != 0)
		mk_json_read(t->rows, NULL, &t->json);
	return t->json;
}

/* Those of the last command that has no name of its own. */
static const struct mk_json *last_rows(const struct scope *s)
{
	for (struct told *t = s->part->told; t != NULL; t = t->next)
		if (t->rows.n != 0 && value_named(t->step->args, "as") == NULL)
			return rows_of(t);
	return NULL;
}

/* Of a command that is called p, its member a is p_a. */
static const struct mk_json *told_member(const struct scope *s, const char *name)
{
	const struct mk_json *found = mk_json_get(s->row, name);

	for (struct told *t = s->part->told; t != NULL && found == NULL; t = t->next) {
		const struct gql_value *as = value_named(t->step->args, "as");
		size_t n = as != NULL ? as->text.n : 0;

		/* A further page is asked for with the arguments of the first. */
		if (t->cursor != NULL)
			continue;
		/* What a row lacks, its list's first row does not have for it. */
		if (s->row != NULL && as == NULL && t->rows.n != 0)
			continue;
		if (n == 0 || (strncmp(name, as->text.p, n) == 0 && name[n] == '_'))
			found = mk_json_get(mk_json_at(rows_of(t), 0), name + n + (n != 0));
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
		return !x->is_known ? "UNAUTHORIZED" : x->asker.domain != NULL ? "DOMAIN_ADMIN" : "ADMIN";
	return NULL;
}

static struct mk_json *special(const struct scope *s, const char *name)
{
	char now[32];
	const char *z;

	if (strcmp(name, "_item") == 0)
		return s->part->item != NULL ? json_of_value(s->part->item) : NULL;
	if (strcmp(name, "_rows") == 0)
		return copy(last_rows(s));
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
	struct mk_arena *a = s->run->scratch;
	const char *path = strstr(name + 1, "__");
	const struct mk_json *member = told_member(s, name);
	const struct gql_value *v;
	struct mk_json *whole, *part;

	if (member != NULL)
		return copy(member);
	if (path != NULL) {
		whole = named(s, mk_arena_strndup(a, name, (size_t)(path - name)));
		part = copy(mk_json_get(whole, path + 2));
		mk_json_free(&whole);
		return part;
	}
	if (*name == '_')
		return special(s, name);
	v = s->part->item != NULL && s->part->item->kind == GQL_OBJECT
		? value_named(s->part->item->first, name) : NULL;
	if (v == NULL)
		v = value_named(s->call->args, name);
	return v != NULL ? json_of_value(v) : NULL;
}

static bool is_name(char c)
{
	return (c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || c == '_';
}

static const char *text_of(struct mk_arena *a, const struct mk_json *j)
{
	return mk_json_type_of(j) == MK_JSON_TEXT ? mk_json_text(j, "")
		: mk_json_type_of(j) <= MK_JSON_NULL ? "" : mk_json_write(a, j).p;
}

/* A text that grows, in an arena. */
struct out { struct mk_arena *arena; char *p; size_t n, room; };

static void add(struct out *o, const char *z, size_t n)
{
	if (o->room < o->n + n + 1) {
		char *more = mk_arena_alloc(o->arena, o->room = 2 * (o->n + n) + 64);

		if (o->n != 0)
			memcpy(more, o->p, o->n);
		o->p = more;
	}
	memcpy(o->p + o->n, z, n);
	o->n += n;
	o->p[o->n] = '\0';
}
static void addz(struct out *o, const char *z) { add(o, z, strlen(z)); }

static struct mk_json *json_of(const struct out *o)
{
	return mk_json_new_text((struct mk_str){ o->p, o->n });
}

/* As XML has it. */
static void add_escaped(struct out *o, const char *z)
{
	while (*z != '\0') {
		size_t n = strcspn(z, "&<>\"'");

		add(o, z, n);
		z += n;
		if (*z != '\0')
			addz(o, *z == '&' ? "&amp;" : *z == '<' ? "&lt;" : *z == '>' ? "&gt;"
				: *z == '"' ? "&quot;" : "&apos;");
		z += *z != '\0';
	}
}

/* <name>text</name> */
static void add_element(struct out *o, const char *name, const char *text)
{
	addz(o, "<");
	addz(o, name);
	addz(o, ">");
	add_escaped(o, text);
	addz(o, "</");
	addz(o, name);
	addz(o, ">");
}

static void fill(struct out *o, const struct scope *s, const char *z, bool is_xml)
{
	while (*z != '\0') {
		size_t n = strcspn(z, "$");
		const char *name = z + n + 1;
		struct mk_json *v;

		add(o, z, n);
		z += n;
		if (*z == '\0')
			break;
		for (n = 0; is_name(name[n]); )
			n++;
		v = named(s, mk_arena_strndup(o->arena, name, n));
		if (is_xml)
			add_escaped(o, text_of(o->arena, v));
		else
			addz(o, text_of(o->arena, v));
		mk_json_free(&v);
		z = name + n;
	}
}

static void fill_xml(struct out *o, const struct scope *s, const struct gql_value *v)
{
	struct mk_json *j;

	if (v->kind == GQL_TEXT) {
		fill(o, s, v->text.p, true);
	} else if (v->kind == GQL_LIST) {
		for (const struct gql_value *m = v->first; m != NULL; m = m->next)
			fill_xml(o, s, m);
	} else {
		j = shape(s, v);
		addz(o, text_of(o->arena, j));
		mk_json_free(&j);
	}
}

const char *shape_xml(const struct scope *s, const struct gql_value *v)
{
	struct out o = { s->run->scratch, NULL, 0, 0 };

	addz(&o, "");
	fill_xml(&o, s, v);
	return o.p;
}

/* ---- functions -------------------------------------------------------------------------- */

static bool is_null(const struct mk_json *v) { return mk_json_type_of(v) <= MK_JSON_NULL; }

/* OWNER -> "owner" */
static struct mk_json *low(struct mk_arena *a, const struct mk_json *v)
{
	char *z = mk_arena_strdup(a, text_of(a, v));

	for (char *p = z; *p != '\0'; p++)
		if (*p >= 'A' && *p <= 'Z')
			*p = (char)(*p | 0x20);
	return is_null(v) ? mk_json_new_null() : mk_json_new_text(mk_strz(z));
}

/* The first that is not null. */
static struct mk_json *either(struct mk_arena *a, const struct mk_json *v)
{
	size_t k = 0;

	(void)a;
	while (k + 1 < mk_json_count(v) && is_null(mk_json_at(v, k)))
		k++;
	return copy(mk_json_at(v, k));
}

/* [limit, index]: how many rows there have to be. */
static struct mk_json *sum(struct mk_arena *a, const struct mk_json *v)
{
	int64_t n = mk_json_int(mk_json_at(v, 0), MOST) + mk_json_int(mk_json_at(v, 1), 0);

	(void)a;
	return mk_json_new_int(n < MOST ? n : MOST);
}

static struct mk_json *joined(struct mk_arena *a, const struct mk_json *v, const char *between)
{
	struct out o = { a, NULL, 0, 0 };

	for (size_t k = 0; k < mk_json_count(v); k++) {
		if (is_null(mk_json_at(v, k)))
			continue;
		addz(&o, o.p != NULL ? between : "");
		addz(&o, text_of(a, mk_json_at(v, k)));
	}
	return o.p != NULL ? json_of(&o) : mk_json_new_null();
}
static struct mk_json *lines(struct mk_arena *a, const struct mk_json *v) { return joined(a, v, "\n"); }
static struct mk_json *commas(struct mk_arena *a, const struct mk_json *v) { return joined(a, v, ","); }

/* "a,b" -> ["a", "b"] */
static struct mk_json *parted(const char *z, const char *between)
{
	struct mk_json *all = mk_json_array();

	for (; *z != '\0'; z += strspn(z, between)) {
		size_t n = strcspn(z, between);

		mk_json_put(all, NULL, mk_json_new_text((struct mk_str){ z, n }));
		z += n;
	}
	return all;
}
static struct mk_json *split(struct mk_arena *a, const struct mk_json *v)
{
	return parted(text_of(a, v), ",");
}
static struct mk_json *words(struct mk_arena *a, const struct mk_json *v)
{
	return parted(text_of(a, v), " ");
}

/* So that it stays one line. */
static const char *one_line(struct mk_arena *a, const struct mk_json *v)
{
	char *z = mk_arena_strdup(a, text_of(a, v));

	for (char *p = z; (p = strchr(p, '\n')) != NULL; )
		*p = ' ';
	return z;
}

/* ["moderatedroom", true] -> "moderatedroom=1" */
static struct mk_json *field(struct mk_arena *a, const struct mk_json *v)
{
	const struct mk_json *is = mk_json_at(v, 1);

	return is_null(is) ? mk_json_new_null() : mk_json_new_text(mk_strz(mk_arena_printf(a, "%s=%s",
		text_of(a, mk_json_at(v, 0)), mk_json_type_of(is) != MK_JSON_BOOL ? one_line(a, is)
		: mk_json_bool(is, false) ? "1" : "0")));
}

/* ["group", ["a", "b"]] -> "<group>a</group><group>b</group>" */
static struct mk_json *tags(struct mk_arena *a, const struct mk_json *v)
{
	const char *name = text_of(a, mk_json_at(v, 0));
	const struct mk_json *all = mk_json_at(v, 1);
	struct out o = { a, NULL, 0, 0 };

	addz(&o, "");
	if (mk_json_type_of(all) == MK_JSON_TEXT)
		add_element(&o, name, text_of(a, all));
	for (size_t k = 0; mk_json_type_of(all) == MK_JSON_ARRAY && k < mk_json_count(all); k++)
		add_element(&o, name, text_of(a, mk_json_at(all, k)));
	return json_of(&o);
}

/* ["moderatedroom=1"] as fields of a room's form */
static struct mk_json *form(struct mk_arena *a, const struct mk_json *v)
{
	struct out o = { a, NULL, 0, 0 };

	addz(&o, "");
	for (size_t k = 0; k < mk_json_count(v); k++) {
		const char *z = mk_json_text(mk_json_at(v, k), ""), *is = strchr(z, '=');

		if (is == NULL)
			continue;
		addz(&o, strncmp(z, "members_by", 10) == 0 ? "<field var='" : "<field var='muc#roomconfig_");
		add(&o, z, (size_t)(is - z));
		addz(&o, "'>");
		add_element(&o, "value", is + 1);
		addz(&o, "</field>");
	}
	return json_of(&o);
}

/* What a user of MUC Light blocks. */
static struct mk_json *blocks(struct mk_arena *a, const struct mk_json *v)
{
	struct out o = { a, NULL, 0, 0 };

	addz(&o, "");
	for (size_t k = 0; k < mk_json_count(v); k++) {
		const struct mk_json *m = mk_json_at(v, k);
		bool is_room = mk_streq(mk_json_text(mk_json_get(m, "entityType"), ""), "ROOM"),
			denies = mk_streq(mk_json_text(mk_json_get(m, "action"), ""), "DENY");

		addz(&o, is_room ? "<room action='" : "<user action='");
		addz(&o, denies ? "deny'>" : "allow'>");
		add_escaped(&o, text_of(a, mk_json_get(m, "entity")));
		addz(&o, is_room ? "</room>" : "</user>");
	}
	return json_of(&o);
}

/* ["from", xml] */
static struct mk_json *attr(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_elem *e;
	const char *is = mk_elem_read(a, mk_strz(text_of(a, mk_json_at(v, 1))), &e) == 0
		? mk_elem_attr(e, text_of(a, mk_json_at(v, 0))) : NULL;

	return is != NULL ? mk_json_new_text(mk_strz(is)) : mk_json_new_null();
}

/* Who has just made a room, as its participants. */
static struct mk_json *owners(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_json *all = mk_json_array(), *o = mk_json_object();

	(void)a;
	mk_json_put(o, "jid", copy(v));
	mk_json_put(o, "affiliation", mk_json_new_text(MK_STR("OWNER")));
	mk_json_put(all, NULL, o);
	return all;
}

/* [{key, value}] as lines key=value */
static struct mk_json *options(struct mk_arena *a, const struct mk_json *v)
{
	struct out o = { a, NULL, 0, 0 };

	for (size_t k = 0; k < mk_json_count(v); k++) {
		addz(&o, k > 0 ? "\n" : "");
		addz(&o, one_line(a, mk_json_get(mk_json_at(v, k), "key")));
		addz(&o, "=");
		addz(&o, one_line(a, mk_json_get(mk_json_at(v, k), "value")));
	}
	return o.p != NULL ? json_of(&o) : mk_json_new_null();
}

/* Rows {field, value} as one object; "muc#roomconfig_lang" is lang there. */
static struct mk_json *fields(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_json *o = mk_json_object();

	(void)a;
	for (size_t k = 0; k < mk_json_count(v); k++) {
		const char *name = mk_json_text(mk_json_get(mk_json_at(v, k), "field"), "");
		const char *at = strchr(name, '#') != NULL ? strchr(name, '_') : NULL;

		mk_json_put(o, at != NULL ? at + 1 : name, copy(mk_json_get(mk_json_at(v, k), "value")));
	}
	return o;
}
static struct mk_json *pairs(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_json *all = mk_json_array();

	(void)a;
	for (size_t k = 0; k < mk_json_count(v); k++) {
		struct mk_json *o = mk_json_object();

		mk_json_put(o, "key", copy(mk_json_get(mk_json_at(v, k), "field")));
		mk_json_put(o, "value", copy(mk_json_get(mk_json_at(v, k), "value")));
		mk_json_put(all, NULL, o);
	}
	return all;
}

/* [key, value, rows]: those that have it; null: all. */
static struct mk_json *only(struct mk_arena *a, const struct mk_json *v)
{
	const struct mk_json *rows = mk_json_at(v, 2), *is = mk_json_at(v, 1);
	const char *key = mk_json_text(mk_json_at(v, 0), "");
	struct mk_json *all = mk_json_array();

	(void)a;
	for (size_t k = 0; k < mk_json_count(rows); k++)
		if (is_null(is) || mk_streq(mk_json_text(mk_json_get(mk_json_at(rows, k), key), NULL),
		    mk_json_text(is, "")))
			mk_json_put(all, NULL, copy(mk_json_at(rows, k)));
	return all;
}
static struct mk_json *find(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_json *all = only(a, v), *first = copy(mk_json_at(all, 0));

	mk_json_free(&all);
	return first;
}
/* [name, key, value, rows]: what those rows have under that name that have the value; null: there is none. */
static struct mk_json *column(struct mk_arena *a, const struct mk_json *v)
{
	const char *name = mk_json_text(mk_json_at(v, 0), ""), *key = mk_json_text(mk_json_at(v, 1), NULL);
	const struct mk_json *is = mk_json_at(v, 2), *rows = mk_json_at(v, 3);
	struct mk_json *all = mk_json_array();

	for (size_t k = 0; k < mk_json_count(rows); k++)
		if (key == NULL || mk_str_eq(mk_json_write(a, mk_json_get(mk_json_at(rows, k), key)),
		    mk_json_write(a, is)))
			mk_json_put(all, NULL, copy(mk_json_get(mk_json_at(rows, k), name)));
	if (mk_json_count(all) == 0) {
		mk_json_free(&all);
		all = mk_json_new_null();
	}
	return all;
}
/* One list of several, of which some may be null. */
static struct mk_json *join(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_json *all = mk_json_array();

	(void)a;
	for (size_t k = 0; k < mk_json_count(v); k++)
		for (size_t m = 0; m < mk_json_count(mk_json_at(v, k)); m++)
			mk_json_put(all, NULL, copy(mk_json_at(mk_json_at(v, k), m)));
	return all;
}
/* [2, rows] */
static struct mk_json *nth(struct mk_arena *a, const struct mk_json *v)
{
	(void)a;
	return copy(mk_json_at(mk_json_at(v, 1), (size_t)mk_json_int(mk_json_at(v, 0), 1) - 1));
}

/* ---- parts of addresses ----------------------------------------------------------------- */

static struct mk_json *bare(struct mk_arena *a, const struct mk_json *v)
{
	const char *z = text_of(a, v);

	return is_null(v) ? mk_json_new_null() : mk_json_new_text((struct mk_str){ z, strcspn(z, "/") });
}
static struct mk_json *local(struct mk_arena *a, const struct mk_json *v)
{
	const char *z = text_of(a, v);

	return mk_json_new_text((struct mk_str){ z, strcspn(z, "@") });
}
static struct mk_json *resource(struct mk_arena *a, const struct mk_json *v)
{
	const char *at = strchr(text_of(a, v), '/');

	return at != NULL ? mk_json_new_text(mk_strz(at + 1)) : mk_json_new_null();
}
static struct mk_json *domain(struct mk_arena *a, const struct mk_json *v)
{
	const char *z = text_of(a, v), *at = strchr(z, '@');

	z = at != NULL ? at + 1 : z;
	return mk_json_new_text((struct mk_str){ z, strcspn(z, "/") });
}
/* Of a service, "muc.example.org", the domain that it belongs to. */
static struct mk_json *above(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_str of = MK_STR_NONE;
	struct mk_jid *j = NULL;
	struct mk_json *out;

	if (mk_jid_parsez(text_of(a, v), &j) == 0)
		of = mk_claim_domain(j);
	out = of.n != 0 ? mk_json_new_text(of) : copy(v);
	mk_jid_unref(&j);
	return out;
}

/* 0 is none. */
static struct mk_json *positive(struct mk_arena *a, const struct mk_json *v)
{
	(void)a;
	return mk_json_int(v, 0) > 0 ? copy(v) : mk_json_new_null();
}

/* "mam,muc" as things with a name, and nothing to tell of them. */
static struct mk_json *names(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_json *texts = split(a, v), *all = mk_json_array();

	for (size_t k = 0; k < mk_json_count(texts); k++) {
		struct mk_json *o = mk_json_object();

		mk_json_put(o, "name", copy(mk_json_at(texts, k)));
		mk_json_put(o, "options", mk_json_array());
		mk_json_put(all, NULL, o);
	}
	mk_json_free(&texts);
	return all;
}

/* Rows of "domain types"; the one without a name is none. */
static struct mk_json *host_types(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_json *all = mk_json_array();

	for (size_t k = 0; k < mk_json_count(v); k++) {
		const struct mk_json *row = mk_json_at(v, k);
		struct mk_json *o;

		if (*mk_json_text(mk_json_get(row, "type"), "") == '\0')
			continue;
		o = mk_json_object();
		mk_json_put(o, "name", copy(mk_json_get(row, "type")));
		mk_json_put(o, "modules", names(a, mk_json_get(row, "plugins")));
		mk_json_put(o, "authMethods", split(a, mk_json_get(row, "sources")));
		mk_json_put(all, NULL, o);
	}
	return all;
}

/* Seconds since then. */
static struct mk_json *age(struct mk_arena *a, const struct mk_json *v)
{
	int64_t ms;

	return mk_time_parse(mk_strz(text_of(a, v)), &ms) < 0 ? mk_json_new_null()
		: mk_json_new_int((mk_wall_ms() - ms) / 1000);
}

static struct mk_json *count(struct mk_arena *a, const struct mk_json *v)
{
	(void)a;
	return mk_json_new_int((int64_t)mk_json_count(v));
}

/* A name that nobody has. */
static struct mk_json *token(struct mk_arena *a, const struct mk_json *v)
{
	char z[40];

	(void)a;
	if (mk_json_type_of(v) == MK_JSON_TEXT)
		return copy(v);
	mk_token(z, sizeof z, 16);
	return mk_json_new_text(mk_strz(z));
}

static const struct { const char *name; struct mk_json *(*fn)(struct mk_arena *a, const struct mk_json *v); }
functions[] = { { "_low", low }, { "_or", either }, { "_sum", sum }, { "_lines", lines },
	{ "_options", options }, { "_commas", commas }, { "_split", split }, { "_words", words },
	{ "_field", field }, { "_fields", fields }, { "_pairs", pairs }, { "_only", only },
	{ "_find", find }, { "_column", column }, { "_joined", join },
	{ "_nth", nth }, { "_bare", bare }, { "_local", local },
	{ "_resource", resource }, { "_domain", domain }, { "_above", above }, { "_age", age },
	{ "_count", count }, { "_token", token }, { "_tags", tags }, { "_form", form },
	{ "_blocks", blocks }, { "_attr", attr }, { "_owners", owners },
	{ "_positive", positive }, { "_names", names }, { "_host_types", host_types },
	{ "_nodes", metrics_nodes }, { "_metrics", metrics_read }, { "_vcard", vcard_read },
	{ "_vcard_text", vcard_write } };

static struct mk_json *filled(const struct scope *s, const char *z)
{
	struct out o = { s->run->scratch, NULL, 0, 0 };

	addz(&o, "");
	fill(&o, s, z, false);
	return json_of(&o);
}

/* ---- shapes ----------------------------------------------------------------------------- */

static struct mk_json *one_of(const struct scope *s, const struct gql_value *v)
{
	struct mk_json *which = shape(s, v);
	const char *name = text_of(s->run->scratch, which);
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

static struct mk_json *each_row(const struct scope *s, const struct gql_value *v)
{
	const struct mk_json *rows = last_rows(s);
	bool cuts = value_named(s->call->operation->directives->args, "cut") != NULL;
	size_t k = cuts ? number(s, "index", 0) : 0, left = cuts ? number(s, "limit", SIZE_MAX) : SIZE_MAX;
	struct mk_json *all = mk_json_array();
	struct scope here = *s;

	for (; k < mk_json_count(rows) && left > 0; k++, left--) {
		here.row = mk_json_at(rows, k);
		mk_json_put(all, NULL, shape(&here, v));
	}
	return all;
}

struct mk_json *shape(const struct scope *s, const struct gql_value *v)
{
	struct mk_json *j, *arg;

	if (v->kind == GQL_VARIABLE) {
		j = named(s, v->text.p);
		return j != NULL ? j : mk_json_new_null();
	}
	if (v->kind == GQL_TEXT)
		return filled(s, v->text.p);
	if (v->kind == GQL_LIST && v->first != NULL && v->first->next == NULL && s->row == NULL)
		return each_row(s, v->first);
	if (v->kind != GQL_OBJECT && v->kind != GQL_LIST)
		return json_of_value(v);
	if (v->kind == GQL_OBJECT && v->first != NULL && strcmp(v->first->key, "_of") == 0)
		return one_of(s, v->first);
	for (size_t k = 0; v->kind == GQL_OBJECT && v->first != NULL &&
	     k < sizeof functions / sizeof *functions; k++) {
		if (strcmp(v->first->key, functions[k].name) != 0)
			continue;
		arg = shape(s, v->first);
		j = functions[k].fn(s->run->scratch, arg);
		mk_json_free(&arg);
		return j;
	}
	j = v->kind == GQL_OBJECT ? mk_json_object() : mk_json_array();
	for (const struct gql_value *m = v->first; m != NULL; m = m->next)
		mk_json_put(j, m->key, shape(s, m));
	return j;
}
