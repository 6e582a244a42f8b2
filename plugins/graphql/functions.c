/*
 * graphql/functions.c - what operations.graphql can compute: {_NAME: VALUE}
 *
 * Each takes one value, which is a list if there are several, and gives a new one. Any thread.
 */
#include "functions.h"
#include "json.h"
#include "metrics.h"
#include "pep.h"
#include "rooms.h"
#include "vcard.h"
#include "workarounds.h"

#include <meerkat/claim.h>
#include <meerkat/running.h>
#include <meerkat/session.h>
#include <stdlib.h>

enum { MOST = 1000000 };               /* rows that a command gives             */

bool xml_is_name(const char *z)
{
	size_t n = 0;

	while ((z[n] & 0x80) || z[n] == '_' || ((z[n] | 0x20) >= 'a' && (z[n] | 0x20) <= 'z') ||
	       (n != 0 && (z[n] == '-' || z[n] == '.' || (z[n] >= '0' && z[n] <= '9'))))
		n++;
	return n != 0 && z[n] == '\0';
}

struct mk_json *json_of_children(struct mk_arena *a, const struct mk_elem *parent)
{
	struct mk_str z = mk_elem_write(a, parent);
	const char *begin = strchr(z.p, '>') + 1;

	return mk_json_new_text(mk_elem_first(parent) == NULL ? MK_STR("")
		: (struct mk_str){ begin, (size_t)(strrchr(z.p, '<') - begin) });
}

/* OWNER -> "owner" */
static struct mk_json *low(struct mk_arena *a, const struct mk_json *v)
{
	char *z = mk_arena_strdup(a, json_text(a, v));

	for (char *p = z; *p != '\0'; p++)
		if (*p >= 'A' && *p <= 'Z')
			*p = (char)(*p | 0x20);
	return json_is_null(v) ? mk_json_new_null() : mk_json_new_text(mk_strz(z));
}

/* The first that is not null. */
static struct mk_json *either(struct mk_arena *, const struct mk_json *v)
{
	size_t k = 0;

	while (k + 1 < mk_json_count(v) && json_is_null(mk_json_at(v, k)))
		k++;
	return json_copy(mk_json_at(v, k));
}

/* [limit, index]: how many rows there have to be. */
static struct mk_json *sum(struct mk_arena *, const struct mk_json *v)
{
	int64_t n = mk_json_int(mk_json_at(v, 0), MOST) + mk_json_int(mk_json_at(v, 1), 0);

	return mk_json_new_int(n < MOST ? n : MOST);
}

/* Of all numbers in lists of any depth. */
static int64_t add_up(const struct mk_json *v)
{
	int64_t n = mk_json_int(v, 0);

	for (size_t k = 0; k < mk_json_count(v); k++)
		n += add_up(mk_json_at(v, k));
	return n;
}

static struct mk_json *total(struct mk_arena *, const struct mk_json *v)
{
	return mk_json_new_int(add_up(v));
}

/* "a,b" -> ["a", "b"] */
struct mk_json *json_split(const char *z, const char *between)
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
	return json_split(json_text(a, v), ",");
}
/* ["from", xml] */
static struct mk_json *attr(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_elem *e;
	const char *is = mk_elem_read(a, mk_strz(json_text(a, mk_json_at(v, 1))), &e) == 0
		? mk_elem_attr(e, json_text(a, mk_json_at(v, 0))) : NULL;

	return is != NULL ? mk_json_new_text(mk_strz(is)) : mk_json_new_null();
}

static bool has_value(struct mk_arena *a, const struct mk_json *row, const char *key,
	const struct mk_json *value)
{
	const struct mk_json *own = mk_json_get(row, key);

	if (mk_json_text(value, NULL) != NULL)
		return mk_streq(mk_json_text(own, NULL), mk_json_text(value, NULL));
	return own != NULL && mk_str_eq(mk_json_write(a, own), mk_json_write(a, value));
}

/* [key, value, rows]: those that have it; null: all. */
static struct mk_json *only(struct mk_arena *a, const struct mk_json *v)
{
	const struct mk_json *rows = mk_json_at(v, 2), *is = mk_json_at(v, 1);
	const char *key = mk_json_text(mk_json_at(v, 0), "");
	struct mk_json *all = mk_json_array();

	for (size_t k = 0; k < mk_json_count(rows); k++)
		if (json_is_null(is) || has_value(a, mk_json_at(rows, k), key, is))
			mk_json_put(all, NULL, json_copy(mk_json_at(rows, k)));
	return all;
}
static struct mk_json *find(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_json *all = only(a, v), *first = json_copy(mk_json_at(all, 0));

	mk_json_free(&all);
	return first;
}
/* [name, key, value, rows]: what those rows have under that name that have the value; null: there is none. */
static struct mk_json *column(struct mk_arena *a, const struct mk_json *v)
{
	const char *name = mk_json_text(mk_json_at(v, 0), ""), *key = mk_json_text(mk_json_at(v, 1), NULL);
	const struct mk_json *is = mk_json_at(v, 2), *rows = mk_json_at(v, 3);
	struct mk_json *all = mk_json_array();

	for (size_t k = 0; k < mk_json_count(rows); k++) {
		const struct mk_json *row = mk_json_at(rows, k);

		if (key == NULL || has_value(a, row, key, is))
			mk_json_put(all, NULL, json_copy(mk_json_get(row, name)));
	}
	if (mk_json_count(all) == 0) {
		mk_json_free(&all);
		all = mk_json_new_null();
	}
	return all;
}
/* One list of several, of which some may be null. */
static struct mk_json *join(struct mk_arena *, const struct mk_json *v)
{
	struct mk_json *all = mk_json_array();

	for (size_t k = 0; k < mk_json_count(v); k++)
		for (size_t m = 0; m < mk_json_count(mk_json_at(v, k)); m++)
			mk_json_put(all, NULL, json_copy(mk_json_at(mk_json_at(v, k), m)));
	return all;
}
/* [2, rows] */
static struct mk_json *nth(struct mk_arena *, const struct mk_json *v)
{
	return json_copy(mk_json_at(mk_json_at(v, 1), (size_t)mk_json_int(mk_json_at(v, 0), 1) - 1));
}

/* ---- parts of addresses ----------------------------------------------------------------- */

static struct mk_json *bare(struct mk_arena *a, const struct mk_json *v)
{
	const char *z = json_text(a, v);

	return json_is_null(v) ? mk_json_new_null() : mk_json_new_text((struct mk_str){ z, strcspn(z, "/") });
}
static struct mk_json *local(struct mk_arena *a, const struct mk_json *v)
{
	const char *z = json_text(a, v);

	return mk_json_new_text((struct mk_str){ z, strcspn(z, "@") });
}
static struct mk_json *resource(struct mk_arena *a, const struct mk_json *v)
{
	const char *at = strchr(json_text(a, v), '/');

	return at != NULL ? mk_json_new_text(mk_strz(at + 1)) : mk_json_new_null();
}
/* Of a service, "muc.example.org", the domain that it belongs to. */
static struct mk_json *above(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_str of = MK_STR_NONE;
	struct mk_jid *j = NULL;
	struct mk_json *out;

	if (mk_jid_parsez(json_text(a, v), &j) == 0)
		of = mk_claim_domain(j);
	out = of.n != 0 ? mk_json_new_text(of) : json_copy(v);
	mk_jid_unref(&j);
	return out;
}

/* 0 is none. */
static struct mk_json *positive(struct mk_arena *, const struct mk_json *v)
{
	return mk_json_int(v, 0) > 0 ? json_copy(v) : mk_json_new_null();
}

/* "mam,muc" as things with a name, and nothing to tell of them. */
static struct mk_json *names(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_json *texts = split(a, v), *all = mk_json_array();

	for (size_t k = 0; k < mk_json_count(texts); k++) {
		struct mk_json *o = mk_json_object();

		mk_json_put(o, "name", json_copy(mk_json_at(texts, k)));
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
		mk_json_put(o, "name", json_copy(mk_json_get(row, "type")));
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

	return mk_time_parse(mk_strz(json_text(a, v)), &ms) < 0 ? mk_json_new_null()
		: mk_json_new_int((mk_wall_ms() - ms) / 1000);
}

static struct mk_json *count(struct mk_arena *, const struct mk_json *v)
{
	return mk_json_new_int((int64_t)mk_json_count(v));
}

/* A name that nobody has. */
static struct mk_json *token(struct mk_arena *, const struct mk_json *v)
{
	char z[40];

	if (mk_json_type_of(v) == MK_JSON_TEXT)
		return json_copy(v);
	mk_token(z, sizeof z, 16);
	return mk_json_new_text(mk_strz(z));
}

/* ---- conditions: true or null ------------------------------------------------------------ */

/* [a, b]: none is null. */
static struct mk_json *all_of(struct mk_arena *, const struct mk_json *v)
{
	size_t k = 0;

	while (!json_is_null(mk_json_at(v, k)))
		k++;
	return json_flag(k == mk_json_count(v));
}

static struct mk_json *equal(struct mk_arena *a, const struct mk_json *v)
{
	return json_flag(mk_str_eq(mk_json_write(a, mk_json_at(v, 0)), mk_json_write(a, mk_json_at(v, 1))));
}

/* [text, texts] */
static struct mk_json *among(struct mk_arena *a, const struct mk_json *v)
{
	const struct mk_json *all = mk_json_at(v, 1);
	size_t k = 0;

	while (k < mk_json_count(all) &&
	       !mk_streq(json_text(a, mk_json_at(all, k)), json_text(a, mk_json_at(v, 0))))
		k++;
	return json_flag(k < mk_json_count(all));
}

static struct mk_json *is_so(const struct mk_json *v, bool (*is)(const struct mk_jid *j))
{
	struct mk_jid *j = NULL;
	bool holds = mk_jid_parsez(mk_json_text(v, ""), &j) == 0 && is(j);

	mk_jid_unref(&j);
	return json_flag(holds);
}

/* An address of this server, also at one of its services. */
static struct mk_json *here(struct mk_arena *, const struct mk_json *v)
{
	return is_so(v, mk_claim_is_here);
}

static bool has_old_users(const struct mk_jid *domain) { return mk_domain_workaround(domain, &wa_old_users); }

static struct mk_json *with_old_users(struct mk_arena *, const struct mk_json *v)
{
	return is_so(v, has_old_users);
}

/* ---- others ------------------------------------------------------------------------------- */

/* In its normal form; null if it is no address. */
static struct mk_json *address(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_jid *j = NULL;
	struct mk_json *out = mk_jid_parsez(json_text(a, v), &j) == 0
		? mk_json_new_text(mk_strz(mk_jid_full(j))) : mk_json_new_null();

	mk_jid_unref(&j);
	return out;
}

static struct mk_json *domain(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_jid *j = NULL;
	struct mk_json *out = mk_jid_parsez(json_text(a, v), &j) == 0 ? mk_json_new_text(mk_jid_domain(j))
		: mk_json_new_null();

	mk_jid_unref(&j);
	return out;
}

/* [plugin, address]: the plugin's service for the domain of the address. */
static struct mk_json *service(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_jid *j = NULL, *at = NULL;
	struct mk_json *out = mk_jid_parsez(json_text(a, mk_json_at(v, 1)), &j) == 0 &&
		mk_plugin_service(json_text(a, mk_json_at(v, 0)), j, &at) == 0
		? mk_json_new_text(mk_strz(mk_jid_full(at))) : mk_json_new_null();

	mk_jid_unref(&j);
	mk_jid_unref(&at);
	return out;
}

/* As the text of an argument. */
static struct mk_json *as_json(struct mk_arena *a, const struct mk_json *v)
{
	return json_is_null(v) ? mk_json_new_null() : mk_json_new_text(mk_json_write(a, v));
}

/* The groups of `roster list`: names between commas, or a JSON array. */
static struct mk_json *groups(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_json *list;

	return *json_text(a, v) == '[' && mk_json_read(mk_strz(json_text(a, v)), NULL, &list) == 0 ? list
		: split(a, v);
}

/* [1, 2] -> "1,2" */
static struct mk_json *numbers(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_str z = mk_json_write(a, v);

	return mk_json_new_text((struct mk_str){ z.p + 1, z.n - 2 });
}

/* ["group", ["a", "b"]] -> "<group>a</group><group>b</group>"; also one text, or null. */
static struct mk_json *tags(struct mk_arena *a, const struct mk_json *v)
{
	const struct mk_json *all = mk_json_at(v, 1);
	const char *name = json_text(a, mk_json_at(v, 0));
	struct mk_elem *parent = mk_elem_new(a, "x", "jabber:client");

	if (mk_json_type_of(all) == MK_JSON_TEXT)
		mk_elem_add_text(parent, name, NULL, mk_strz(json_text(a, all)));
	for (size_t k = 0; mk_json_type_of(all) == MK_JSON_ARRAY && k < mk_json_count(all); k++)
		mk_elem_add_text(parent, name, NULL, mk_strz(json_text(a, mk_json_at(all, k))));
	return json_of_children(a, parent);
}

/* [name, namespace]: that element, empty. */
static struct mk_json *element(struct mk_arena *a, const struct mk_json *v)
{
	const char *name = json_text(a, mk_json_at(v, 0));

	return !xml_is_name(name) ? mk_json_new_null()
		: mk_json_new_text(mk_elem_write(a, mk_elem_new(a, name, json_text(a, mk_json_at(v, 1)))));
}

/* [n, most]; most may be null. */
static struct mk_json *at_most(struct mk_arena *, const struct mk_json *v)
{
	int64_t n = mk_json_int(mk_json_at(v, 0), 0), most = mk_json_int(mk_json_at(v, 1), n);

	return mk_json_new_int(n < most ? n : most);
}

/* [rows, index, limit] */
static struct mk_json *page(struct mk_arena *, const struct mk_json *v)
{
	const struct mk_json *rows = mk_json_at(v, 0);
	size_t k = (size_t)mk_json_int(mk_json_at(v, 1), 0);
	struct mk_json *all = mk_json_array();

	for (int64_t left = mk_json_int(mk_json_at(v, 2), INT64_MAX); k < mk_json_count(rows) && left > 0;
	     left--)
		mk_json_put(all, NULL, json_copy(mk_json_at(rows, k++)));
	return all;
}

struct keyed { const char *key; const struct mk_json *row; };

static int by_key(const void *a, const void *b)
{
	return strcmp(((const struct keyed *)a)->key, ((const struct keyed *)b)->key);
}

/* [key, rows] */
static struct mk_json *sorted(struct mk_arena *a, const struct mk_json *v)
{
	const struct mk_json *rows = mk_json_at(v, 1);
	size_t n = mk_json_count(rows);
	struct keyed *by = mk_arena_alloc(a, (n + 1) * sizeof *by);
	struct mk_json *all = mk_json_array();

	for (size_t k = 0; k < n; k++)
		by[k] = (struct keyed){ json_text(a, mk_json_get(mk_json_at(rows, k),
			json_text(a, mk_json_at(v, 0)))), mk_json_at(rows, k) };
	qsort(by, n, sizeof *by, by_key);
	for (size_t k = 0; k < n; k++)
		mk_json_put(all, NULL, json_copy(by[k].row));
	return all;
}

/* A time as seconds since 1970. */
static struct mk_json *seconds(struct mk_arena *a, const struct mk_json *v)
{
	int64_t ms;

	return mk_time_parse(mk_strz(json_text(a, v)), &ms) < 0 ? mk_json_new_null()
		: mk_json_new_int(ms / 1000);
}

function_fn *function_named(const char *name)
{
	static const struct { const char *name; function_fn *fn; } functions[] = {
		{ "_low", low }, { "_or", either }, { "_and", all_of }, { "_equal", equal }, { "_sum", sum },
		{ "_at_most", at_most }, { "_positive", positive }, { "_token", token },
		{ "_split", split }, { "_groups", groups }, { "_numbers", numbers }, { "_json", as_json },
		{ "_only", only }, { "_find", find }, { "_column", column }, { "_joined", join },
		{ "_nth", nth }, { "_count", count }, { "_page", page }, { "_sorted", sorted },
		{ "_jid", address }, { "_bare", bare }, { "_local", local }, { "_resource", resource },
		{ "_domain", domain }, { "_above", above }, { "_service", service }, { "_here", here },
		{ "_with_old_users", with_old_users }, { "_among", among },
		{ "_age", age }, { "_seconds", seconds },
		{ "_tags", tags }, { "_attr", attr }, { "_element", element }, { "_total", total },
		{ "_names", names }, { "_host_types", host_types },
		{ "_nodes", metrics_nodes }, { "_metrics", metrics_read },
		{ "_vcard", vcard_read }, { "_vcard_text", vcard_write },
		{ "_room_config", room_config }, { "_room_fields", room_fields }, { "_room_form", room_form },
		{ "_room_list", room_list }, { "_visible", room_visible }, { "_moderator", room_moderator },
		{ "_light_fields", light_fields }, { "_light_xml", light_xml }, { "_pairs", light_pairs },
		{ "_fields", light_config }, { "_light_page", light_page }, { "_light_list", light_list },
		{ "_blocks", light_blocks }, { "_light_changes", light_changes },
		{ "_pep_form", pep_form }, { "_pep_ids", pep_ids }, { "_pep_items", pep_items } };

	for (size_t k = 0; k < sizeof functions / sizeof *functions; k++)
		if (functions[k].name[1] == name[1] && strcmp(functions[k].name, name) == 0)
			return functions[k].fn;
	return NULL;
}
