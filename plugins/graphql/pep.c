/*
 * graphql/pep.c - see pep.h
 */
#include "pep.h"
#include "json.h"

#include <meerkat/form.h>

#define NS_PUBSUB "http://jabber.org/protocol/pubsub"

static void add_field(struct mk_elem *form, const char *var, const char *value)
{
	mk_form_add_value(mk_form_add_field(form, var, NULL, NULL, NULL), mk_strz(value));
}

struct mk_json *pep_form(struct mk_arena *a, const struct mk_json *v)
{
	const struct mk_json *access = mk_json_get(mk_json_at(v, 1), "accessModel");
	const struct mk_json *most = mk_json_get(mk_json_at(v, 1), "maxItems");
	struct mk_elem *parent = mk_elem_new(a, "x", "jabber:client");
	struct mk_elem *form = mk_form_add(parent, "submit",
		mk_arena_printf(a, NS_PUBSUB "#%s", json_text(a, mk_json_at(v, 0))));

	if (!json_is_null(access))
		add_field(form, "pubsub#access_model",
			mk_streq(json_text(a, access), "OPEN") ? "open" : "presence");
	if (!json_is_null(most))
		add_field(form, "pubsub#max_items", json_text(a, most));
	return json_of_children(a, parent);
}

struct mk_json *pep_ids(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_elem *parent = mk_elem_new(a, "x", "jabber:client");

	for (size_t k = 0; k < mk_json_count(v); k++)
		mk_elem_set(mk_elem_add(parent, "item", NULL), "id", json_text(a, mk_json_at(v, k)));
	return json_of_children(a, parent);
}

struct mk_json *pep_items(struct mk_arena *, const struct mk_json *v)
{
	const struct mk_json *rows = mk_json_at(v, 0);
	const size_t n = mk_json_count(rows), most = (size_t)mk_json_int(mk_json_at(v, 1), (int64_t)n);
	struct mk_json *all = mk_json_array();

	for (size_t k = n > most ? n - most : 0; k < n; k++) {
		struct mk_json *item = mk_json_object();

		mk_json_put(item, "itemId", json_copy(mk_json_get(mk_json_at(rows, k), "id")));
		mk_json_put(item, "payload", json_copy(mk_json_get(mk_json_at(rows, k), "xml")));
		mk_json_put(all, NULL, item);
	}
	return all;
}
