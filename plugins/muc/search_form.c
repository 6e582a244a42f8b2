/*
 * muc/search_form.c - the form, the errors and the items of channel search, and which rooms match
 */
#include "search.h"

#include <meerkat/error.h>
#include <meerkat/words.h>

#define NS_BASE  "urn:xmpp:channel-search:0"
#define NS_ERROR NS_BASE ":error"
#define ROOMS    "xep-0045"

enum { QUERY_BYTES = 1024 };

/* Where the two namespaces differ. */
struct dialect { const char *form_type, *by_users, *by_address, *semi_anonymous, *non_anonymous; };

static const struct dialect *dialect_of(const char *xmlns)
{
	static const struct dialect current = { NS_BASE ":search-params", "{" NS_BASE ":order}nusers",
		"{" NS_BASE ":order}address", "muc_semianonymous", "{" NS_BASE ":anonymity}none" };
	static const struct dialect muclumbus = { NS_MUCLUMBUS "#params", "nusers", "address", "semi",
		"none" };

	return mk_streq(xmlns, NS_MUCLUMBUS) ? &muclumbus : &current;
}

struct mk_elem *search_form(struct mk_arena *a, const char *xmlns)
{
	const struct dialect *d = dialect_of(xmlns);
	struct mk_elem *search = mk_elem_new(a, "search", xmlns);
	struct mk_elem *x = mk_form_add(search, "form", d->form_type), *key;

	mk_form_add_field(x, "q", "text-single", "Keywords", NULL);
	mk_form_add_field(x, "all", "boolean", "List all rooms", "false");
	mk_form_add_field(x, "sinname", "boolean", "Match names", "true");
	mk_form_add_field(x, "sindescription", "boolean", "Match descriptions", "true");
	mk_form_add_field(x, "sinaddr", "boolean", "Match addresses", "true");
	mk_form_add_field(x, "min_users", "text-single", "Fewest occupants", "0");
	mk_form_add_option(mk_form_add_field(x, "types", "list-multi", "Kinds of channels", ROOMS), "Rooms",
		ROOMS);
	key = mk_form_add_field(x, "key", "list-single", "Order", d->by_users);
	mk_form_add_option(key, "Most occupants first", d->by_users);
	mk_form_add_option(key, "By address", d->by_address);
	return search;
}

/* ---- matching ---------------------------------------------------------------------------- */

bool search_matches(const struct search_query *s, const struct channel *c, struct mk_arena *scratch)
{
	const char *text;

	if (!s->wants_rooms || c->occupants < s->min_users)
		return false;
	if (s->words == 0)
		return true;
	text = mk_words_fold(scratch, mk_strz(mk_arena_printf(scratch, "%s %s %s", s->in_name ? c->name : "",
		s->in_description ? c->description : "", s->in_address ? c->address : ""))).p;
	for (uint32_t k = 0; k < s->words; k++)
		if (strstr(text, s->word[k]) == NULL)
			return false;
	return true;
}

/* ---- requests ---------------------------------------------------------------------------- */

static bool refuse(struct mk_iq_req *q, uint16_t error, const char *type, const char *condition,
	const char *text)
{
	mk_iq_error_typed(q, error, type,
		condition != NULL ? mk_elem_new(mk_iq_arena(q), condition, NS_ERROR) : NULL, text);
	return false;
}

static bool refuse_conflict(struct mk_iq_req *q, const char *var, const char *text)
{
	struct mk_elem *e = mk_elem_new(mk_iq_arena(q), "conflicting-fields", NS_ERROR);

	mk_elem_add_text(e, "var", NULL, mk_strz(var));
	mk_elem_add_text(e, "var", NULL, MK_STR("q"));
	mk_iq_error_with(q, MK_ERR_BAD_REQUEST, e, text);
	return false;
}

void search_refuse_rate(struct mk_iq_req *q, int seconds)
{
	struct mk_elem *e = mk_elem_new(mk_iq_arena(q), "rate-limit", NS_ERROR);

	mk_elem_set_int(e, "retry-after", seconds);
	mk_iq_error_with(q, MK_ERR_RESOURCE_CONSTRAINT, e, "Too many searches. Try again in a minute.");
}

static bool read_bool(const struct mk_elem *x, const char *var, bool *value)
{
	struct mk_str text = mk_form_value(x, var, 0);

	return text.n == 0 || mk_form_bool(text, value) == 0;
}

/* The specification has "sinaddr" in its examples, and "sinaddress" in its table. */
static bool read_options(const struct mk_elem *x, struct search_query *s, bool *lists_all)
{
	struct mk_str min_users = mk_form_value(x, "min_users", 0), type;

	s->wants_rooms = mk_form_value(x, "types", 0).p == NULL;
	for (uint32_t k = 0; (type = mk_form_value(x, "types", k)).p != NULL; k++)
		s->wants_rooms |= mk_str_eqz(type, ROOMS);
	return read_bool(x, "all", lists_all) && read_bool(x, "sinname", &s->in_name) &&
		read_bool(x, "sindescription", &s->in_description) &&
		read_bool(x, "sinaddr", &s->in_address) && read_bool(x, "sinaddress", &s->in_address) &&
		(min_users.n == 0 || mk_parse_int(min_users, 0, INT64_MAX, &s->min_users) == 0);
}

static bool read_words(struct mk_arena *a, struct mk_str text, struct search_query *s)
{
	static const char separators[] = " \t\r\n\"";
	char *rest = NULL;

	if (text.n > QUERY_BYTES)
		return false;
	text = mk_words_fold(a, text);
	for (char *w = strtok_r(mk_arena_strndup(a, text.p, text.n), separators, &rest); w != NULL;
	     w = strtok_r(NULL, separators, &rest)) {
		if (s->words == SEARCH_WORDS)
			return false;
		s->word[s->words++] = w;
	}
	return s->words != 0;
}

bool search_read(struct mk_iq_req *q, const struct mk_elem *x, struct search_query *out)
{
	const struct dialect *d = dialect_of(mk_elem_xmlns(mk_iq_payload(q)));
	struct mk_str key = mk_form_value(x, "key", 0), text = mk_form_value(x, "q", 0);
	struct search_query s = { .in_name = true, .in_description = true, .in_address = true,
		.sorts_by_address = mk_str_eqz(key, d->by_address) };
	bool lists_all = false;

	if (!read_options(x, &s, &lists_all))
		return refuse(q, MK_ERR_BAD_REQUEST, NULL, NULL, "A field has a value of the wrong type.");
	if (key.n != 0 && !s.sorts_by_address && !mk_str_eqz(key, d->by_users))
		return refuse(q, MK_ERR_FEATURE_NOT_IMPLEMENTED, "modify", "invalid-sort-key", NULL);
	if (lists_all && text.n != 0)
		return refuse_conflict(q, "all", "Either give keywords, or list all rooms.");
	if (!lists_all && text.p == NULL)
		return refuse(q, MK_ERR_BAD_REQUEST, "cancel", "no-search-conditions", NULL);
	if (!lists_all && !read_words(mk_iq_arena(q), text, &s))
		return refuse(q, MK_ERR_BAD_REQUEST, NULL, "invalid-search-terms", mk_arena_printf(
			mk_iq_arena(q), "Give 1 to %d keywords, in at most %d bytes.", SEARCH_WORDS,
			QUERY_BYTES));
	if (!lists_all && !s.in_name && !s.in_description && !s.in_address)
		return refuse_conflict(q, "sinname", "Choose names, descriptions or addresses to match.");
	*out = s;
	return true;
}

/* ---- results ----------------------------------------------------------------------------- */

static void add_text(struct mk_elem *item, const char *name, const char *text)
{
	if (*text != '\0')
		mk_elem_add_text(item, name, NULL, mk_strz(text));
}

void search_add_item(struct mk_arena *a, struct mk_elem *result, const struct channel *c)
{
	const struct dialect *d = dialect_of(mk_elem_xmlns(result));
	struct mk_elem *item = mk_elem_add(result, "item", NULL);

	mk_elem_set(item, "address", c->address);
	add_text(item, "name", c->name);
	add_text(item, "description", c->description);
	add_text(item, "language", c->language);
	add_text(item, "nusers", mk_arena_printf(a, "%u", c->occupants));
	add_text(item, "service-type", ROOMS);
	/* Some clients read the text, others only look for the element. */
	add_text(item, "is-open", c->is_open ? "true" : "");
	add_text(item, "anonymity-mode", c->shows_addresses ? d->non_anonymous : d->semi_anonymous);
}
