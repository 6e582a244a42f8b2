/*
 * pubsub/model.c - the options of a node as one table, and the rules of access
 */
#include "../lib/text/text.h"
#include "model.h"

enum kind { IS_BOOL, IS_WORD, IS_COUNT /* a number or "max" */, IS_TEXT, IS_TEXTS };
struct option {
	const char *name;
	uint8_t kind;
	bool is_meta;                  /* tells others what the node is about   */
	uint16_t offset;
	const char *words;             /* IS_WORD: in the order of its enum     */
	const char *label;
};
#define OPTION(name, kind, meta, field, words, label) \
	{ name, kind, meta, offsetof(struct config, field), words, label }
#define OF_COLLECTIONS "children_"
static const struct option options[] = {
	OPTION("title", IS_TEXT, true, title, NULL, "Name of the node"),
	OPTION("description", IS_TEXT, true, description, NULL, "Description"),
	OPTION("language", IS_TEXT, true, language, NULL, "Language"),
	OPTION("contact", IS_TEXTS, true, contacts, NULL, "Who answers questions"),
	OPTION("type", IS_TEXT, true, payload_type, NULL, "What the node is for"),
	OPTION("node_type", IS_WORD, false, node_type, "leaf|collection", "Kind of node"),
	OPTION("collection", IS_TEXTS, false, collections, NULL, "Collections that the node is in"),
	OPTION(OF_COLLECTIONS "association_policy", IS_WORD, false, adders, "owners|whitelist|all",
		"Who may add nodes to the collection"),
	OPTION(OF_COLLECTIONS "association_whitelist", IS_TEXTS, false, whitelist, NULL,
		"Addresses that may add nodes to the collection"),
	OPTION(OF_COLLECTIONS "max", IS_COUNT, false, max_children, NULL,
		"Largest number of nodes in the collection, or max"),
	OPTION("access_model", IS_WORD, true, access, "open|presence|roster|authorize|whitelist",
		"Who has read access"),
	OPTION("roster_groups_allowed", IS_TEXTS, false, groups, NULL,
		"Contact groups with read access"),
	OPTION("publish_model", IS_WORD, true, publishers, "publishers|subscribers|open",
		"Who may publish"),
	OPTION("persist_items", IS_BOOL, false, persists, NULL, "Keep items"),
	OPTION("max_items", IS_COUNT, true, max_items, NULL, "Largest number of items, or max"),
	OPTION("item_expire", IS_COUNT, false, expires_s, NULL, "Seconds that an item is kept, or max"),
	OPTION("publish_node_full", IS_WORD, false, when_full, "retract-oldest|discard-oldest|reject",
		"What happens if an item is published on a full node"),
	OPTION("max_payload_size", IS_COUNT, false, max_payload, NULL, "Largest payload in bytes"),
	OPTION("subscribe", IS_BOOL, false, can_subscribe, NULL, "Accept new subscribers"),
	OPTION("send_last_published_item", IS_WORD, false, send_last,
		"never|on_sub|on_sub_and_presence", "Occasions for sending the newest item"),
	OPTION("deliver_notifications", IS_BOOL, false, notifies, NULL, "Notify subscribers"),
	OPTION("deliver_payloads", IS_BOOL, false, has_payloads, NULL, "Notifications contain payloads"),
	OPTION("notification_type", IS_WORD, false, style, "headline|normal", "Type of notifications"),
	OPTION("presence_based_delivery", IS_BOOL, false, needs_presence, NULL,
		"Skip subscribers who are offline"),
	OPTION("itemreply", IS_WORD, false, shown, "none|owner|publisher", "Author shown with each item"),
	OPTION("notify_config", IS_BOOL, false, tells_config, NULL,
		"Announce changes of these settings"),
	OPTION("notify_delete", IS_BOOL, false, tells_delete, NULL,
		"Announce the node's deletion"),
	OPTION("notify_retract", IS_BOOL, false, tells_retract, NULL,
		"Announce retracted items"),
	OPTION("notify_sub", IS_BOOL, false, tells_subs, NULL,
		"Notify owners when somebody subscribes or unsubscribes"),
	OPTION("purge_offline", IS_BOOL, false, is_purged, NULL,
		"Remove the items of a client when it goes offline"),
	OPTION("tempsub", IS_BOOL, false, is_temporary, NULL,
		"Subscriptions end when the subscriber goes offline"),
	OPTION("push", IS_BOOL, false, is_push, NULL, "Send what is published as a push notification"),
};
enum { OPTIONS = sizeof options / sizeof *options, LONGEST_TEXT = 4096 };

static int64_t *number(const struct config *c, const struct option *o)
{
	return (int64_t *)(void *)((char *)(uintptr_t)c + o->offset);
}

static const char **text(const struct config *c, const struct option *o)
{
	return (const char **)(void *)((char *)(uintptr_t)c + o->offset);
}

static struct texts *list(const struct config *c, const struct option *o)
{
	return (struct texts *)(void *)((char *)(uintptr_t)c + o->offset);
}

void config_init(struct config *c, bool is_account)
{
	*c = (struct config){
		.access = is_account ? ACCESS_PRESENCE : ACCESS_OPEN,
		.send_last = is_account ? LAST_ON_PRESENCE : LAST_NEVER,
		.notifies = 1, .has_payloads = 1, .persists = 1, .can_subscribe = 1, .tells_delete = 1,
		.tells_retract = is_account, .needs_presence = is_account,
		.max_items = is_account ? 1 : 10, .max_payload = UNLIMITED, .expires_s = UNLIMITED,
		.max_children = UNLIMITED,
	};
}

void config_suit(struct config *c, const char *name)
{
	/* A name that ends in ':' stands for all that begin so. */
	static const struct {
		const char *name;
		int64_t max_items;
		enum access access;
		enum send_last last;
	} known[] = {
		{ "eu.siacs.conversations.axolotl.devicelist", 1, ACCESS_OPEN, LAST_ON_PRESENCE },
		{ "eu.siacs.conversations.axolotl.bundles:", 1, ACCESS_OPEN, LAST_ON_PRESENCE },
		{ "urn:xmpp:omemo:2:devices", 1, ACCESS_OPEN, LAST_ON_PRESENCE },
		{ "urn:xmpp:omemo:2:bundles", UNLIMITED, ACCESS_OPEN, LAST_ON_PRESENCE },
		{ "storage:bookmarks", 1, ACCESS_WHITELIST, LAST_ON_PRESENCE },
		{ "urn:xmpp:bookmarks:1", UNLIMITED, ACCESS_WHITELIST, LAST_NEVER },
		{ "urn:xmpp:mds:displayed:0", UNLIMITED, ACCESS_WHITELIST, LAST_NEVER },
	};

	for (size_t k = 0; k < sizeof known / sizeof *known; k++) {
		size_t n = strlen(known[k].name);
		if (known[k].name[n - 1] == ':' ? strncmp(name, known[k].name, n) != 0
		    : strcmp(name, known[k].name) != 0)
			continue;
		c->access = known[k].access;
		c->max_items = known[k].max_items;
		c->send_last = known[k].last;
	}
}

/* ---- values ------------------------------------------------------------------------ */

/* The n-th word of "a|b|c"; n 0: there is none. */
static struct mk_str word_at(const char *words, int64_t n)
{
	while (n-- > 0) {
		words += strcspn(words, "|");
		if (*words++ == '\0')
			return MK_STR_NONE;
	}
	return (struct mk_str){ words, strcspn(words, "|") };
}

static int set_number(const struct option *o, struct mk_str s, int64_t *out)
{
	int64_t n = 0;
	bool is;

	switch (o->kind) {
	case IS_COUNT:
		if (mk_str_eqz(s, "max"))
			n = UNLIMITED;
		else if (mk_parse_int(s, 0, UNLIMITED - 1, &n) < 0)
			return -MK_EINVAL;
		break;
	case IS_WORD:
		if (o->offset == offsetof(struct config, adders) && mk_str_eqz(s, "owner"))
			s = MK_STR("owners");  /* XEP-0248 spells it both ways          */
		while (word_at(o->words, n).n != 0 && !mk_str_eq(word_at(o->words, n), s))
			n++;
		if (word_at(o->words, n).n == 0)
			return -MK_EINVAL;
		break;
	default:
		if (mk_form_bool(s, &is) < 0)
			return -MK_EINVAL;
		n = is;
	}
	*out = n;
	return 0;
}

static int set_texts(struct mk_arena *a, const struct mk_str *values, uint32_t n, struct texts *out)
{
	const char **v;

	if (n > MOST_TEXTS)
		return -MK_EINVAL;
	v = mk_arena_alloc(a, (n + 1) * sizeof *v);
	for (uint32_t k = 0; k < n; k++) {
		if (values[k].n > LONGEST_TEXT)
			return -MK_EINVAL;
		v[k] = mk_arena_strndup(a, values[k].p, values[k].n);
	}
	*out = (struct texts){ v, n };
	return 0;
}

static int set(struct config *c, struct mk_arena *a, const struct option *o, const struct mk_str *values,
	uint32_t n)
{
	if (o->kind == IS_TEXTS)
		return set_texts(a, values, n, list(c, o));
	if (o->kind != IS_TEXT)
		return n == 1 ? set_number(o, values[0], number(c, o)) : -MK_EINVAL;
	if (n > 1 || (n == 1 && values[0].n > LONGEST_TEXT))
		return -MK_EINVAL;
	*text(c, o) = n == 1 && values[0].n != 0 ? mk_arena_strndup(a, values[0].p, values[0].n) : NULL;
	return 0;
}

static const struct option *find(struct mk_str name)
{
	for (size_t k = 0; k < OPTIONS; k++)
		if (mk_str_eqz(name, options[k].name))
			return &options[k];
	return NULL;
}

int config_set(struct config *c, struct mk_arena *a, struct mk_str name, const struct mk_str *values,
	uint32_t n)
{
	const struct option *o = find(name);

	return o != NULL ? set(c, a, o, values, n) : -MK_ENOENT;
}

bool texts_have(const struct texts *t, const char *text)
{
	return text_is_among(text, t->v, t->n);
}

static bool same_texts(const struct texts *a, const struct texts *b)
{
	uint32_t k = 0;

	while (k < a->n && k < b->n && strcmp(a->v[k], b->v[k]) == 0)
		k++;
	return k == a->n && k == b->n;
}

static bool same(const struct config *a, const struct config *b, const struct option *o)
{
	if (o->kind == IS_TEXTS)
		return same_texts(list(a, o), list(b, o));
	if (o->kind == IS_TEXT)
		return mk_streq(*text(a, o), *text(b, o));
	return *number(a, o) == *number(b, o);
}

/* How many values an option has, and the k-th as text of a. */
static uint32_t count(const struct config *c, const struct option *o)
{
	return o->kind == IS_TEXTS ? list(c, o)->n : o->kind == IS_TEXT ? *text(c, o) != NULL : 1;
}

static struct mk_str value(struct mk_arena *a, const struct config *c, const struct option *o,
	uint32_t k)
{
	if (o->kind == IS_TEXTS)
		return mk_strz(list(c, o)->v[k]);
	if (o->kind == IS_TEXT)
		return mk_strz(*text(c, o));
	if (o->kind == IS_WORD)
		return word_at(o->words, *number(c, o));
	if (o->kind == IS_COUNT && *number(c, o) == UNLIMITED)
		return MK_STR("max");
	return mk_strz(mk_arena_printf(a, "%lld", (long long)*number(c, o)));
}

/* ---- storage: lines of name=value, with \ before \ and line feeds ---------------------- */

struct mk_str config_write(struct mk_arena *a, const struct config *c, bool is_account)
{
	struct config base;
	size_t bytes = 0;
	char *p, *begin;

	config_init(&base, is_account);
	for (size_t k = 0; k < OPTIONS; k++)
		for (uint32_t n = 0; !same(c, &base, &options[k]) && n < count(c, &options[k]); n++)
			bytes += strlen(options[k].name) + 2 + 2 * value(a, c, &options[k], n).n;
	begin = p = mk_arena_alloc(a, bytes + 1);
	for (size_t k = 0; k < OPTIONS; k++)
		for (uint32_t n = 0; !same(c, &base, &options[k]) && n < count(c, &options[k]); n++) {
			struct mk_str v = value(a, c, &options[k], n);
			size_t name_n = strlen(options[k].name);
			memcpy(p, options[k].name, name_n);
			p += name_n;
			*p++ = '=';
			for (size_t at = 0; at < v.n; at++) {
				if (v.p[at] == '\\' || v.p[at] == '\n')
					*p++ = '\\';
				*p++ = v.p[at];
			}
			*p++ = '\n';
		}
	return (struct mk_str){ begin, (size_t)(p - begin) };
}

/* Unescapes the next line into *to, and advances that. False at the end. */
static bool next_line(char **to, struct mk_str *rest, struct mk_str *name, struct mk_str *v)
{
	char *line = *to;
	size_t at = 0, n = 0;
	const char *sign;

	for (; at < rest->n && rest->p[at] != '\n'; at++) {
		if (rest->p[at] == '\\' && at + 1 < rest->n)
			at++;
		line[n++] = rest->p[at];
	}
	if (at == rest->n)
		return false;
	rest->p += at + 1;
	rest->n -= at + 1;
	*to = line + n;
	sign = memchr(line, '=', n);
	*name = (struct mk_str){ line, sign != NULL ? (size_t)(sign - line) : n };
	*v = sign != NULL ? (struct mk_str){ sign + 1, n - name->n - 1 } : MK_STR_NONE;
	return true;
}

void config_read(struct config *c, struct mk_arena *a, struct mk_str rest, bool is_account)
{
	struct mk_str values[MOST_TEXTS], name = MK_STR_NONE, next, v;
	char *to = mk_arena_alloc(a, rest.n + 1);
	uint32_t n = 0;

	config_init(c, is_account);
	while (next_line(&to, &rest, &next, &v)) {
		if (n > 0 && !mk_str_eq(next, name)) {
			config_set(c, a, name, values, n);
			n = 0;
		}
		name = next;
		if (n < MOST_TEXTS)
			values[n++] = v;
	}
	if (n > 0)
		config_set(c, a, name, values, n);
}

/* ---- forms --------------------------------------------------------------------------- */

#define PREFIX "pubsub#"

/* The type that XEP-0060 16.4 or XEP-0248 registers for an option. */
static const char *type_of(const struct option *o)
{
	static const char *const types[] = { [IS_BOOL] = "boolean", [IS_WORD] = "list-single",
		[IS_COUNT] = "text-single", [IS_TEXT] = "text-single", [IS_TEXTS] = "text-multi" };

	switch (o->offset) {
	case offsetof(struct config, language):  return "list-single";
	case offsetof(struct config, groups):    return "list-multi";
	case offsetof(struct config, contacts):
	case offsetof(struct config, whitelist): return "jid-multi";
	default:                                 return types[o->kind];
	}
}

/* Client libraries refuse a whole form if a jid-multi field has a value that is no address. */
static bool fits_type(const struct option *o, struct mk_str v)
{
	struct mk_jid *jid = NULL;
	bool fits = !mk_streq(type_of(o), "jid-multi") || mk_jid_parse(v, &jid) == 0;

	mk_jid_unref(&jid);
	return fits;
}

static void add_words(struct mk_elem *f, struct mk_arena *a, const char *words, const char *except)
{
	struct mk_str w;

	for (int64_t n = 0; (w = word_at(words, n)).n != 0; n++)
		if (except == NULL || !mk_str_eqz(w, except))
			mk_form_add_option(f, NULL, mk_arena_strndup(a, w.p, w.n));
}

/* A list that takes any value (XEP-0122 3.2.2) offers its current values, and for a language common ones. */
static void add_open_options(struct mk_elem *f, struct mk_arena *a, const struct config *c,
	const struct option *o)
{
	struct mk_elem *validate = mk_elem_add(f, "validate", "http://jabber.org/protocol/xdata-validate");

	mk_elem_set(validate, "datatype", "xs:string");
	mk_elem_add(validate, "open", NULL);
	for (uint32_t n = 0; n < count(c, o); n++)
		mk_form_add_option(f, NULL, value(a, c, o, n).p);
	if (o->kind == IS_TEXT)
		add_words(f, a, "ar|de|en|es|fr|hi|it|ja|ko|nl|pl|pt|ru|tr|uk|zh", c->language);
}

static void add_field(struct mk_elem *x, struct mk_arena *a, const struct config *c,
	const struct option *o, bool is_form)
{
	char var[64] = PREFIX;
	struct mk_elem *f;

	memcpy(var + sizeof PREFIX - 1, o->name, strlen(o->name) + 1);
	f = mk_form_add_field(x, var, type_of(o), is_form ? o->label : NULL, NULL);
	for (uint32_t n = 0; n < count(c, o); n++)
		if (fits_type(o, value(a, c, o, n)))
			mk_form_add_value(f, value(a, c, o, n));
	if (is_form && o->kind == IS_WORD)
		add_words(f, a, o->words, NULL);
	else if (is_form && strncmp(type_of(o), "list-", 5) == 0)
		add_open_options(f, a, c, o);
}

static bool applies(const struct config *c, const struct option *o)
{
	if (o->offset == offsetof(struct config, is_push))
		return c->is_push != 0;
	return c->node_type == TYPE_COLLECTION ||
	       strncmp(o->name, OF_COLLECTIONS, sizeof OF_COLLECTIONS - 1) != 0;
}

void config_fields(struct mk_elem *x, const struct config *c, bool is_form)
{
	struct mk_arena *a = mk_arena_new();

	for (size_t k = 0; k < OPTIONS; k++)
		if (applies(c, &options[k]) && (is_form || count(c, &options[k]) > 0))
			add_field(x, a, c, &options[k], is_form);
	mk_arena_free(&a);
}

void config_meta(struct mk_elem *x, const struct config *c)
{
	struct mk_arena *a = mk_arena_new();

	for (size_t k = 0; k < OPTIONS; k++)
		if (options[k].is_meta && count(c, &options[k]) > 0)
			add_field(x, a, c, &options[k], false);
	mk_arena_free(&a);
}

/* The option that a field of a form is about, and its values. false: it is the form's type, or has
 * more values than any option. */
static bool field_read(const struct mk_elem *f, struct mk_str *name, struct mk_str *values, uint32_t *n)
{
	const char *var = mk_elem_attr(f, "var");

	*n = 0;
	if (!mk_elem_is(f, "field", MK_NS_FORM) || var == NULL || strcmp(var, "FORM_TYPE") == 0)
		return false;
	*name = mk_strz(strncmp(var, PREFIX, sizeof PREFIX - 1) == 0 ? var + sizeof PREFIX - 1 : "");
	for (const struct mk_elem *v = mk_elem_first(f); v != NULL; v = mk_elem_next(v))
		if (mk_elem_is(v, "value", MK_NS_FORM) && *n < MOST_TEXTS)
			values[(*n)++] = mk_elem_text(v);
	return true;
}

/* An empty value stands for an empty list. */
static bool all_fit_type(const struct option *o, const struct mk_str *values, uint32_t n)
{
	for (uint32_t k = 0; o != NULL && k < n; k++)
		if (values[k].n != 0 && !fits_type(o, values[k]))
			return false;
	return true;
}

int config_submit(struct config *c, struct mk_arena *a, const struct mk_elem *x, struct mk_str *bad_out)
{
	struct mk_str name, values[MOST_TEXTS];
	struct config next = *c;
	uint32_t n;

	for (const struct mk_elem *f = mk_elem_first(x); f != NULL; f = mk_elem_next(f))
		if (field_read(f, &name, values, &n) && (!all_fit_type(find(name), values, n) ||
		    config_set(&next, a, name, values, n) == -MK_EINVAL)) {
			*bad_out = name;
			return -MK_EINVAL;
		}
	*c = next;
	return 0;
}

bool config_knows(const struct mk_elem *x)
{
	struct mk_str name, values[MOST_TEXTS];
	uint32_t n;

	for (const struct mk_elem *f = mk_elem_first(x); f != NULL; f = mk_elem_next(f))
		if (field_read(f, &name, values, &n) && find(name) == NULL)
			return false;
	return true;
}

bool config_meets(const struct config *c, struct mk_arena *a, const struct mk_elem *x)
{
	struct mk_str name, values[MOST_TEXTS];
	struct config wanted = *c;
	uint32_t n;

	for (const struct mk_elem *f = mk_elem_first(x); f != NULL; f = mk_elem_next(f))
		if (field_read(f, &name, values, &n) && (config_set(&wanted, a, name, values, n) < 0 ||
		    !same(&wanted, c, find(name))))
			return false;
	return true;
}

/* ---- who may --------------------------------------------------------------------------- */

static const struct refusal
	forbidden = { MK_ERR_FORBIDDEN, NULL, NULL },
	needs_presence = { MK_ERR_NOT_AUTHORIZED, "presence-subscription-required", NULL },
	needs_group = { MK_ERR_NOT_AUTHORIZED, "not-in-roster-group", NULL },
	needs_subscription = { MK_ERR_NOT_AUTHORIZED, "not-subscribed", NULL },
	is_closed = { MK_ERR_NOT_ALLOWED, "closed-node", NULL },
	no_subscriptions = { MK_ERR_FEATURE_NOT_IMPLEMENTED, "unsupported", "subscribe" };

static bool is_barred(const struct who *w)
{
	return w->affil == AFFIL_OUTCAST || w->affil == AFFIL_PUBLISH_ONLY;
}

const struct refusal *who_may_read(const struct config *c, const struct who *w)
{
	if (is_barred(w))
		return &forbidden;
	if (w->affil != AFFIL_NONE)
		return NULL;
	switch (c->access) {
	case ACCESS_OPEN:     return NULL;
	case ACCESS_PRESENCE: return w->sees_presence ? NULL : &needs_presence;
	case ACCESS_ROSTER:   return w->in_group ? NULL : &needs_group;
	case ACCESS_AUTHORIZE: return w->is_subscribed ? NULL : &needs_subscription;
	default:              return &is_closed;
	}
}

const struct refusal *who_may_hear(const struct config *c, const struct who *w)
{
	return w->is_granted && w->affil != AFFIL_OUTCAST ? NULL : who_may_read(c, w);
}

const struct refusal *who_may_subscribe(const struct config *c, const struct who *w,
	bool *is_pending_out)
{
	if (!c->can_subscribe)
		return &no_subscriptions;
	*is_pending_out = c->access == ACCESS_AUTHORIZE && w->affil == AFFIL_NONE && !w->is_subscribed;
	return *is_pending_out ? NULL : who_may_read(c, w);
}

const struct refusal *who_may_publish(const struct config *c, const struct who *w)
{
	if (w->affil >= AFFIL_PUBLISH_ONLY)
		return NULL;
	if (w->affil == AFFIL_OUTCAST)
		return &forbidden;
	if (c->publishers == PUBLISH_BY_ALL ||
	    (c->publishers == PUBLISH_BY_SUBSCRIBERS && w->is_subscribed && who_may_hear(c, w) == NULL))
		return NULL;
	return &forbidden;
}

const struct refusal *who_may_retract(const struct who *w, bool is_own)
{
	return w->affil == AFFIL_OWNER || (is_own && w->affil != AFFIL_OUTCAST) ? NULL : &forbidden;
}

static const struct { const char *name; enum affil affil; } affils[] = {
	{ "outcast", AFFIL_OUTCAST }, { "none", AFFIL_NONE }, { "member", AFFIL_MEMBER },
	{ "publish-only", AFFIL_PUBLISH_ONLY }, { "publisher", AFFIL_PUBLISHER }, { "owner", AFFIL_OWNER },
};

const char *affil_name(enum affil a)
{
	return affils[a - AFFIL_OUTCAST].name;
}

int affil_parse(const char *name, enum affil *out)
{
	for (size_t k = 0; name != NULL && k < sizeof affils / sizeof *affils; k++)
		if (strcmp(affils[k].name, name) == 0) {
			*out = affils[k].affil;
			return 0;
		}
	return -MK_EINVAL;
}
