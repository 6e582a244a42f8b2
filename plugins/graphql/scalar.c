/*
 * graphql/scalar.c - validates scalars, with MongooseIM's error messages
 */
#include "scalar.h"

#include <stdio.h>

#include <meerkat/plugin.h>

#define MAX_ITEMS_RULE "it must be an integer of 0 or more, or \"max\""

static bool is_text(const struct gql_value *v) { return v->kind == GQL_TEXT || v->kind == GQL_GIVEN; }

static const struct gql_value *text_value(struct mk_arena *a, struct mk_str s)
{
	struct gql_value *v = mk_arena_alloc(a, sizeof *v);

	v->kind = GQL_TEXT;
	v->text = (struct mk_str){ mk_arena_strndup(a, s.p, s.n), s.n };
	return v;
}

/* ---- numbers ---------------------------------------------------------------------------- */

static const char *number(const struct gql_value *v, int64_t min, const char *why)
{
	int64_t n;

	if (v->kind != GQL_INT)
		return "";
	return mk_parse_int(v->text, min, INT32_MAX, &n) < 0 ? why : NULL;
}

/* ---- addresses -------------------------------------------------------------------------- */

enum { ANY, BARE, FULL };

static const char *address(struct mk_arena *a, const struct gql_value **v, int kind)
{
	struct mk_jid *j;
	const char *why;

	if (mk_jid_parse((*v)->text, &j) < 0)
		return "failed_to_parse_jid";
	why = mk_jid_local(j).n == 0 ? "jid_without_local_part"
		: kind == BARE && !mk_jid_is_bare(j) ? "jid_with_resource"
		: kind == FULL && mk_jid_is_bare(j) ? "jid_without_resource" : NULL;
	if (why == NULL)
		*v = text_value(a, mk_strz(mk_jid_full(j)));
	mk_jid_unref(&j);
	return why;
}

enum part { LOCAL, DOMAIN, RESOURCE };

/* Validates and prepares one part of an address. */
static const char *part(struct mk_arena *a, const struct gql_value **v, enum part which, const char *empty,
	const char *bad)
{
	const struct mk_str text = (*v)->text, none = MK_STR_NONE, any = MK_STR("example.org");
	struct mk_jid *j;

	if (text.n == 0)
		return empty;
	if (mk_jid_make(which == LOCAL ? text : none, which == DOMAIN ? text : any,
	    which == RESOURCE ? text : none, &j) < 0)
		return bad;
	*v = text_value(a, which == LOCAL ? mk_jid_local(j) : which == DOMAIN ? mk_jid_domain(j)
		: mk_jid_resource(j));
	mk_jid_unref(&j);
	return NULL;
}

/* ---- all of them ------------------------------------------------------------------------ */

static const char *date(struct mk_arena *a, const struct gql_value **v)
{
	char stamp[32];
	int64_t ms;

	if (mk_time_parse((*v)->text, &ms) < 0)
		return "failed_to_parse_datetime";
	mk_time_format(stamp, ms);
	/* Microseconds tell the messages of a page apart. */
	const char *dot = memchr((*v)->text.p, '.', (*v)->text.n);
	const size_t decimals = dot != NULL ? strspn(dot + 1, "0123456789") : 0;
	if (decimals > 3 && strspn(dot + 4, "0") < decimals - 3)
		snprintf(strchr(stamp, 'Z'), 5, "%.*sZ", decimals < 6 ? (int)decimals - 3 : 3, dot + 4);
	*v = text_value(a, mk_strz(stamp));
	return NULL;
}

static const char *element(struct mk_arena *a, const struct gql_value *v)
{
	struct mk_elem *e;

	return mk_elem_read(a, v->text, &e) < 0 ? "failed_to_parse_xml" : NULL;
}

static const char *node(const struct gql_value *v)
{
	return v->text.n == 0 ? "empty_node_name" : NULL;
}

static const char *text(struct mk_arena *a, const char *type, const struct gql_value **v)
{
	return strcmp(type, "String") == 0 ? NULL
		: strcmp(type, "JID") == 0 ? address(a, v, ANY)
		: strcmp(type, "BareJID") == 0 ? address(a, v, BARE)
		: strcmp(type, "FullJID") == 0 ? address(a, v, FULL)
		: strcmp(type, "DomainName") == 0
			? part(a, v, DOMAIN, "empty_domain_name", "failed_to_parse_domain_name")
		: strcmp(type, "UserName") == 0
			? part(a, v, LOCAL, "empty_user_name", "failed_to_parse_user_name")
		: strcmp(type, "RoomName") == 0
			? part(a, v, LOCAL, "empty_room_name", "failed_to_parse_room_name")
		: strcmp(type, "ResourceName") == 0
			? part(a, v, RESOURCE, "empty_resource_name", "failed_to_parse_resource_name")
		: strcmp(type, "NonEmptyString") == 0 ? (*v)->text.n != 0 ? NULL : "the string is empty"
		: strcmp(type, "DateTime") == 0 ? date(a, v)
		: strcmp(type, "XmlElement") == 0 ? element(a, *v)
		: strcmp(type, "NodeName") == 0 || strcmp(type, "ClusterNodeName") == 0 ? node(*v) : "";
}

const struct gql_value *scalar_read(struct mk_arena *a, const char *type, const struct gql_value *v,
	const char **why_out)
{
	const char *why;

	if (strcmp(type, "Int") == 0)
		why = number(v, INT32_MIN, "it has more than 32 bits");
	else if (strcmp(type, "PosInt") == 0)
		why = number(v, 1, "it must be an integer of 1 or more");
	else if (strcmp(type, "NonNegInt") == 0)
		why = number(v, 0, "it must be an integer of 0 or more");
	else if (strcmp(type, "PepMaxItems") == 0)
		why = is_text(v) && mk_str_eqz(v->text, "max") ? NULL
			: v->kind != GQL_INT ? MAX_ITEMS_RULE : number(v, 0, MAX_ITEMS_RULE);
	else if (strcmp(type, "Float") == 0)
		why = v->kind == GQL_INT || v->kind == GQL_FLOAT ? NULL : "";
	else if (strcmp(type, "Boolean") == 0 || strcmp(type, "Bool") == 0)
		why = v->kind == GQL_BOOLEAN ? NULL : "";
	else if (strcmp(type, "ID") == 0)
		why = is_text(v) || v->kind == GQL_INT ? NULL : "";
	else
		why = is_text(v) ? text(a, type, &v) : "";
	*why_out = why;
	return why == NULL ? v : NULL;
}

/* An address of this server must not pass for its domain. */
static bool is_foreign_address(struct mk_str text)
{
	struct mk_jid *j = NULL;
	bool is = mk_jid_parse(text, &j) == 0 && mk_domain_type(j) == NULL && mk_claim_domain(j).n == 0;

	mk_jid_unref(&j);
	return is;
}

const struct gql_value *scalar_read_as_mongooseim(struct mk_arena *a, const char *type,
	const struct gql_value *v, const char **why)
{
	const char *ignored;
	char *z;

	if (**why == '\0' && (strcmp(type, "PosInt") == 0 || strcmp(type, "NonNegInt") == 0))
		*why = "it must be an integer";
	if (!is_text(v) || (strcmp(type, "DomainName") != 0 && strcmp(type, "BareJID") != 0))
		return NULL;
	if (strcmp(type, "DomainName") == 0 && is_foreign_address(v->text))
		return text_value(a, v->text);
	z = mk_arena_strndup(a, v->text.p, v->text.n);
	for (size_t k = v->text.n; k > 0 && z[k - 1] != '@'; k--)
		if (z[k - 1] == '_')
			z[k - 1] = 'x';
	return scalar_read(a, type, text_value(a, (struct mk_str){ z, v->text.n }), &ignored) != NULL
		? text_value(a, v->text) : NULL;
}
