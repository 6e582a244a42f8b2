/*
 * portable/items.c - splits the elements of XEP-0227 into items, and digests them
 */
#include "items.h"

#include <meerkat/form.h>
#include <meerkat/hash.h>
#include <stdio.h>
#include <stdlib.h>

#include "../lib/elements/elements.h"
#include "inner.h"

#define NS_PUBSUB "http://jabber.org/protocol/pubsub"
#define DIGEST    "meerkat-digest"     /* an attribute in the place of a payload */

/* ---- digests -------------------------------------------------------------------------------- */

static uint64_t add(uint64_t h, struct mk_str s) { return mk_fnv64_step(mk_fnv64(h, s), 256); }
static uint64_t addz(uint64_t h, const char *z) { return add(h, mk_strz(z)); }

static bool is_space(char c) { return c == ' ' || c == '\t' || c == '\r' || c == '\n'; }

/* Whether preparation would not change it, as is true of most. */
static bool is_prepared(struct mk_str text)
{
	for (size_t k = 0; k < text.n; k++) {
		char c = text.p[k];
		if (!(c >= 'a' && c <= 'z') && !(c >= '0' && c <= '9') && c != '@' && c != '.' && c != '_')
			return false;
	}
	return text.n == 0 || text.p[text.n - 1] != '.';
}

static uint64_t add_address(uint64_t h, struct mk_str text, bool is_bare)
{
	struct mk_jid *jid;

	if (is_prepared(text) || mk_jid_parse(text, &jid) < 0)
		return add(h, text);
	h = is_bare ? add(h, mk_jid_bare(jid)) : addz(h, mk_jid_full(jid));
	mk_jid_unref(&jid);
	return h;
}

static bool is_among(const char *name, const char *const *names)
{
	while (names != NULL && *names != NULL && strcmp(*names, name) != 0)
		names++;
	return names != NULL && *names != NULL;
}

struct attributes { const char *const *ignored; uint64_t sum; };

static void add_attribute(void *attributes, const char *name, const char *xmlns, const char *value)
{
	struct attributes *all = attributes;
	uint64_t h = addz(addz(MK_FNV64_INIT, xmlns), name);
	int64_t ms;

	if (is_among(name, all->ignored))
		return;
	if (strcmp(name, "stamp") == 0 && mk_time_parse(mk_strz(value), &ms) == 0)
		all->sum += digest_mixed(mk_fnv64_step(h, (uint64_t)ms));
	else
		all->sum += digest_mixed(addz(h, value));
}

/* The start tag and the text. Indentation does not count, nor the line breaks in a vCard's picture. */
static uint64_t add_node(uint64_t h, const struct mk_elem *e, const char *const *ignored)
{
	struct mk_str text = mk_elem_text(e);
	bool is_exact = mk_elem_first(e) == NULL && strcmp(mk_elem_name(e), "BINVAL") != 0;
	struct attributes attributes = { ignored, 0 };

	mk_elem_each_attr(e, add_attribute, &attributes);
	h = mk_fnv64_step(addz(addz(h, mk_elem_name(e)), mk_elem_xmlns(e)), attributes.sum);
	for (size_t k = 0; k < text.n; k++)
		if (is_exact || !is_space(text.p[k]))
			h = mk_fnv64_step(h, (unsigned char)text.p[k]);
	return h;
}

/* ignored: attributes of e itself. */
static uint64_t add_tree(uint64_t h, const struct mk_elem *e, const char *const *ignored)
{
	struct position { const struct mk_elem *e; } at = { mk_elem_first(e) };
	struct mk_buf open = { 0 };    /* a stack of positions                  */

	h = add_node(h, e, ignored);
	while (at.e != NULL || open.n != 0)
		if (at.e != NULL) {
			h = add_node(h, at.e, NULL);
			mk_buf_add(&open, &at, sizeof at);
			at.e = mk_elem_first(at.e);
		} else {
			h = mk_fnv64_step(h, 257);
			open.n -= sizeof at;
			memcpy(&at, open.p + open.n, sizeof at);
			at.e = mk_elem_next(at.e);
		}
	mk_buf_free(&open);
	return h;
}

static uint64_t of_all(const struct mk_elem *e) { return add_tree(MK_FNV64_INIT, e, NULL); }
static uint64_t of_nothing(const struct mk_elem *e) { return addz(MK_FNV64_INIT, mk_elem_name(e)); }
static uint64_t of_vcard(const struct mk_elem *e) { return mk_elem_first(e) != NULL ? of_all(e) : 0; }

static uint64_t of_last(const struct mk_elem *e)
{
	static const char *const ignored[] = { "seconds", NULL };

	return add_tree(MK_FNV64_INIT, e, ignored);
}

static uint64_t of_payload(const struct mk_elem *e)
{
	if (mk_elem_first(e) != NULL)
		return of_all(mk_elem_first(e));
	return mk_elem_attr(e, DIGEST) != NULL ? strtoull(mk_elem_attr(e, DIGEST), NULL, 16) : of_nothing(e);
}

void items_add(struct mk_elem *parent, const struct mk_elem *e)
{
	struct mk_elem *item;
	char digest[17];

	if (!mk_elem_is(e, "item", NS_PUBSUB) || !mk_elem_is(parent, "items", NS_PUBSUB)) {
		mk_elem_add_copy(parent, e);
		return;
	}
	snprintf(digest, sizeof digest, "%llx", (unsigned long long)of_payload(e));
	item = mk_elem_add(parent, "item", NULL);
	mk_elem_set(item, "id", mk_elem_attr(e, "id"));
	mk_elem_set(item, DIGEST, digest);
}

static uint64_t of_contact(const struct mk_elem *e)
{
	const char *state = mk_elem_attr(e, "subscription"), *approved = mk_elem_attr(e, "approved");
	bool is_both = mk_streq(state, "both"), has_to = is_both || mk_streq(state, "to");
	uint64_t groups = 0, flags = has_to | (is_both || mk_streq(state, "from")) << 1 |
		(!has_to && mk_streq(mk_elem_attr(e, "ask"), "subscribe")) << 2 |
		(mk_streq(approved, "true") || mk_streq(approved, "1")) << 3;

	if (mk_streq(state, "remove"))
		return 0;
	for (const struct mk_elem *g = mk_elem_first(e); g != NULL; g = mk_elem_next(g))
		if (mk_elem_is(g, "group", NULL) && mk_elem_text(g).n != 0)
			groups += digest_mixed(add(MK_FNV64_INIT, mk_elem_text(g)));
	return mk_fnv64_step(mk_fnv64_step(addz(MK_FNV64_INIT, mk_elem_attr(e, "name")), flags), groups);
}

/* The server adds the recipient and the delay. */
static uint64_t of_message(const struct mk_elem *e)
{
	static const char *const ignored[] = { "to", NULL };
	uint64_t h = add_node(MK_FNV64_INIT, e, ignored);

	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c))
		if (!mk_elem_is(c, "delay", MK_NS_DELAY))
			h = add_tree(h, c, NULL);
	return h;
}

static uint64_t of_subject(const struct mk_elem *e)
{
	struct mk_str text = mk_elem_child_text(e, "subject", NULL);

	return text.n != 0 ? add(MK_FNV64_INIT, text) : 0;
}

static struct mk_str as_number(struct mk_str v)
{
	return mk_str_eqz(v, "true") ? MK_STR("1") : mk_str_eqz(v, "false") ? MK_STR("0") : v;
}

static uint64_t of_value(const struct mk_elem *e)
{
	return mk_elem_text(e).n != 0 ? digest_mixed(add(MK_FNV64_INIT, as_number(mk_elem_text(e)))) : 0;
}

static uint64_t of_field(const struct mk_elem *e)
{
	uint64_t h = 0;

	for (const struct mk_elem *v = mk_elem_first(e); v != NULL; v = mk_elem_next(v))
		if (mk_elem_is(v, "value", NULL))
			h += of_value(v);
	/* Documents write an empty list of roles as "none", since a field without a value is not set. */
	if (h == 0 && mk_streq(mk_elem_attr(e, "type"), "list-multi"))
		h = digest_mixed(addz(MK_FNV64_INIT, "none"));
	return mk_streq(mk_elem_attr(e, "var"), "FORM_TYPE") ? 0 : h;
}

static uint64_t of_affiliation(const struct mk_elem *e)
{
	const char *affiliation = mk_elem_attr(e, "affiliation");

	return mk_streq(affiliation, "none") ? 0 : addz(MK_FNV64_INIT, affiliation);
}

static uint64_t of_subscription(const struct mk_elem *e)
{
	const char *state = mk_elem_attr(e, "subscription");

	return mk_streq(state, "none") ? 0 : mk_fnv64_step(MK_FNV64_INIT, mk_streq(state, "pending"));
}

static uint64_t of_preferences(const struct mk_elem *e)
{
	uint64_t h = addz(MK_FNV64_INIT, mk_elem_attr(e, "default"));

	for (const struct mk_elem *list = mk_elem_first(e); list != NULL; list = mk_elem_next(list))
		for (const struct mk_elem *j = mk_elem_first(list); j != NULL; j = mk_elem_next(j))
			h += digest_mixed(add_address(addz(MK_FNV64_INIT, mk_elem_name(list)),
				mk_elem_text(j), false));
	return h;
}

struct ranked { int64_t order; uint32_t at; uint64_t digest; };

static int by_order(const void *pa, const void *pb)
{
	const struct ranked *a = pa, *b = pb;

	return a->order != b->order ? (a->order > b->order) - (a->order < b->order)
		: (a->at > b->at) - (a->at < b->at);
}

/* The sequence of a privacy list's rules counts, not their numbers. */
static uint64_t of_list(const struct mk_elem *e)
{
	uint64_t h = MK_FNV64_INIT;
	uint32_t n = count_children(e);

	if (n == 0)
		return 0;
	struct ranked *v = mk_alloc(n * sizeof *v), *r = v;
	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c), r++) {
		struct mk_str value = mk_strz(mk_elem_attr(c, "value"));
		r->at = (uint32_t)(r - v);
		mk_parse_int(mk_strz(mk_elem_attr(c, "order")), 0, UINT32_MAX, &r->order);
		r->digest = addz(addz(MK_FNV64_INIT, mk_elem_attr(c, "type")), mk_elem_attr(c, "action"));
		r->digest = mk_streq(mk_elem_attr(c, "type"), "jid") ? add_address(r->digest, value, false)
			: add(r->digest, value);
		for (const struct mk_elem *kind = mk_elem_first(c); kind != NULL; kind = mk_elem_next(kind))
			r->digest += digest_mixed(of_nothing(kind));
	}
	qsort(v, n, sizeof *v, by_order);
	for (uint32_t k = 0; k < n; k++)
		h = digest_mixed(mk_fnv64_step(h, v[k].digest));
	mk_free(v);
	return h;
}

static uint64_t of_default(const struct mk_elem *e)
{
	return mk_elem_attr(e, "name") != NULL ? addz(MK_FNV64_INIT, mk_elem_attr(e, "name")) : 0;
}

/* ---- rules ---------------------------------------------------------------------------------- */

/* What tells an element from its siblings of the same name. */
enum key { BY_ATTRIBUTES, BY_NAME, BY_ADDRESS, BY_CONTACT, BY_SENDER, BY_TEXT, BY_CONTENT };

/* Lists end with a rule without a name, which is for all other elements. */
struct rule {
	const char *name, *xmlns;
	const struct rule *children;   /* NULL: it is an item                   */
	uint64_t (*digest)(const struct mk_elem *e);   /* NULL: of_all          */
	enum key key;
	uint32_t flags;
};

#define RULES(...) (const struct rule[]){ __VA_ARGS__ }
#define OTHERS { .name = NULL }

static const struct rule fields[] = { { "field", .digest = of_field, .flags = ITEM_OPTION },
	{ .digest = of_field } };
static const struct rule known[] = {
	{ "query", "jabber:iq:roster",
	  .children = RULES({ .digest = of_contact, .key = BY_CONTACT, .flags = ITEM_EXACT }) },
	{ "presence", .digest = of_nothing, .key = BY_SENDER, .flags = ITEM_EXACT },
	{ "offline-messages", NS_PIE,
	  .children = RULES({ .digest = of_message, .key = BY_CONTENT, .flags = ITEM_EXACT }) },
	{ "vCard", "vcard-temp", .digest = of_vcard },
	{ "query", "jabber:iq:private", .children = RULES({ .key = BY_NAME }) },
	{ "query", "jabber:iq:last", .digest = of_last },
	{ "query", "jabber:iq:privacy", .children = RULES({ "list", .digest = of_list },
		{ .digest = of_default, .key = BY_NAME, .flags = ITEM_NAMES_LIST }) },
	{ "blocklist", "urn:xmpp:blocking", .children = RULES({ .digest = of_nothing }) },
	{ "prefs", "urn:xmpp:mam:2", .digest = of_preferences, .flags = ITEM_OPTION },
	{ "pubsub", NS_PUBSUB "#owner", .children = RULES(
		{ "configure", .children = RULES({ .children = fields }) },
		{ "affiliations", .children = RULES({ .digest = of_affiliation, .key = BY_ADDRESS }) },
		{ "subscriptions", .children = RULES({ .digest = of_subscription, .key = BY_ADDRESS }) },
		OTHERS) },
	{ "pubsub", NS_PUBSUB, .children = RULES({ .children = RULES({ .digest = of_payload }) }) },
	{ "x", MK_NS_FORM, .children = fields },
	{ "query", "http://jabber.org/protocol/muc#admin",
	  .children = RULES({ .digest = of_affiliation, .key = BY_CONTACT, .flags = ITEM_MEMBER }) },
	{ "message", "jabber:client", .digest = of_subject, .key = BY_NAME },
	{ "query", "urn:xmpp:muclight:0#create", .children = RULES(
		{ "configuration", .children = RULES({ .digest = of_value, .flags = ITEM_OPTION }) },
		{ "occupants", .children =
		  RULES({ .digest = of_affiliation, .key = BY_TEXT, .flags = ITEM_MEMBER }) }, OTHERS) },
	{ "query", "urn:xmpp:muclight:0#blocking",
	  .children = RULES({ .digest = of_nothing, .key = BY_TEXT }) },
	OTHERS
};
/* For all others, by how deep they may be cut. */
static const struct rule by_cut[] = { OTHERS, { .children = &by_cut[0] }, { .children = &by_cut[1] } };
static const char *const naming[] = { "id", "jid", "node", "var", "name", NULL };

static const struct rule *rule_of(const struct rule *r, const struct mk_elem *e)
{
	while (r->name != NULL && !mk_elem_is(e, r->name, r->xmlns))
		r++;
	return r;
}

static uint64_t key_of(uint64_t parent, const struct rule *r, const char *element, const struct mk_elem *e,
	uint64_t digest)
{
	uint64_t h = addz(parent, element);

	switch (r->key) {
	case BY_ADDRESS:
		return add_address(h, mk_strz(mk_elem_attr(e, "jid")), false);
	case BY_CONTACT:
	case BY_SENDER:
		return add_address(h, mk_strz(mk_elem_attr(e, r->key == BY_SENDER ? "from" : "jid")), true);
	case BY_TEXT:
		return add_address(h, mk_elem_text(e), true);
	case BY_CONTENT:
		return mk_fnv64_step(h, digest);
	case BY_ATTRIBUTES:
		for (const char *const *name = naming; *name != NULL; name++)
			h = strcmp(*name, "jid") == 0 ? add_address(h, mk_strz(mk_elem_attr(e, *name)), false)
				: addz(h, mk_elem_attr(e, *name));
		break;
	case BY_NAME:
		break;
	}
	return addz(h, mk_elem_xmlns(e));
}

/* ---- the walk ------------------------------------------------------------------------------- */

struct walk {
	const struct rule *rules;
	const struct item *outer;
	const struct mk_elem *top;
	const struct mk_jid *user;
	bool (*fn)(const struct item *item, void *arg);
	void *arg;
};

/* An account owns its nodes, whether that is written or not. */
static bool is_implied(const struct mk_elem *e, const struct mk_jid *user)
{
	return mk_elem_is(e, "affiliation", NULL) && mk_streq(mk_elem_attr(e, "jid"), mk_jid_full(user));
}

/* It recurs no deeper than the rules are. */
static bool is_dropped(const struct mk_elem *e, void *arg)
{
	const struct walk *w = arg;
	const struct rule *r = rule_of(w->rules, e);
	struct item item = { .parent = w->outer != NULL ? w->outer->key : MK_FNV64_INIT, .flags = r->flags,
		.e = e, .top = w->top, .outer = w->outer };

	if (r->children == NULL && !is_implied(e, w->user))
		item.digest = r->digest != NULL ? r->digest(e) : of_all(e);
	item.key = key_of(item.parent, r, mk_elem_name(e), e, item.digest);
	if (r->flags & ITEM_NAMES_LIST)
		item.refers_to = key_of(item.parent, w->rules, "list", e, 0);
	if (r->children == NULL)
		return !w->fn(&item, w->arg);
	struct walk inner = { r->children, &item, w->top, w->user, w->fn, w->arg };
	unsigned dropped = mk_elem_remove_if((struct mk_elem *)(uintptr_t)e, is_dropped, &inner);
	return dropped != 0 && mk_elem_first(e) == NULL;
}

/* ejabberd keeps an emptied block list as the default. A list without rules does not exist here. */
static void drop_empty_default(struct mk_elem *query)
{
	struct mk_elem *dflt = mk_elem_child(query, "default", NULL);

	for (const struct mk_elem *c = mk_elem_first(query); dflt != NULL && c != NULL; c = mk_elem_next(c))
		if (mk_elem_is(c, "list", NULL) && mk_elem_first(c) == NULL &&
		    mk_streq(mk_elem_attr(c, "name"), mk_elem_attr(dflt, "name"))) {
			mk_elem_remove(query, dflt);
			return;
		}
}

bool items_filter(struct mk_elem *e, uint32_t cut, const struct mk_jid *user,
	bool (*fn)(const struct item *item, void *arg), void *arg)
{
	const struct rule *r = rule_of(known, e);
	struct walk w = { r->name != NULL ? r : &by_cut[cut < 2 ? cut : 2], NULL, e, user, fn, arg };

	if (mk_elem_is(e, "query", "jabber:iq:privacy"))
		drop_empty_default(e);
	return !is_dropped(e, &w) && (w.rules->children == NULL || mk_elem_first(e) != NULL);
}

static void add_word(struct mk_buf *b, const char *word)
{
	if (word != NULL)
		mk_buf_printf(b, "%s%s", b->n != 0 ? " " : "", word);
}

const char *item_name(struct mk_arena *a, const struct item *item)
{
	const struct mk_elem *path[4], *e = item->e;
	struct mk_buf b = { 0 };
	unsigned n = 0;

	for (const struct item *x = item; x->outer != NULL && n < 3; x = x->outer)
		path[n++] = x->e;
	path[n++] = item->top;
	while (n > 0) {
		e = path[--n];
		if (n == 0)
			add_word(&b, mk_elem_name(e));
		for (const char *const *name = naming; *name != NULL; name++)
			if (!mk_elem_is(e, "item", "jabber:iq:roster") || strcmp(*name, "jid") == 0)
				add_word(&b, mk_elem_attr(e, *name));
	}
	add_word(&b, mk_elem_attr(e, "from"));
	if (e != item->top && mk_elem_is(item->top, "query", "jabber:iq:private"))
		add_word(&b, mk_elem_xmlns(e));
	if (mk_elem_is(e, "user", NULL))
		add_word(&b, mk_elem_text(e).p);
	const char *name = mk_arena_strdup(a, mk_buf_z(&b));
	mk_buf_free(&b);
	return name;
}
