/*
 * pubsub/portable.c - import and export of an account's nodes (XEP-0227 4.10)
 *
 * One element holds configurations, affiliations and subscriptions, and another holds the items.
 * Subscribers are not notified of imported data. A service's nodes use the same two elements.
 */
#include "pubsub.h"

#include <meerkat/cursor.h>
#include <meerkat/svc/portable.h>

#include "../lib/elements/elements.h"

enum { NODES = 100, ITEMS = 100, SUBSCRIPTIONS = 1000 };

/* On <pubsub/>: the document also has the copies that plugins make of items, such as older bookmarks. */
#define ATTR_HAS_COPIES "meerkat-has-copies"
/* On <subscription/>: who has made it. One that an owner has made is a grant. */
#define ATTR_ORIGIN "meerkat-origin"
static const char *const origins[] = { [ORIGIN_SUBSCRIBER] = "subscriber", [ORIGIN_OWNER] = "owner" };

/* A node of a service that somebody has created here is not the source's node, and stays as it is.
 * So --sync does not see it. `import verify` does, since the document may be this server's export. */
static bool is_foreign(const struct call *c, const struct node *n)
{
	return !c->at.is_account && n->created_ms != 0;
}

/* ---- writing ------------------------------------------------------------------------------------- */

/* The next nodes whose items are to be written. Each name follows '+', or '-' if a sync leaves it out. */
struct names { char text[8 * LONGEST_NAME]; size_t n, next; bool are_last; };
/* node: the last one that is done, or the one whose items are being written. */
struct standing {
	bool is_second_half, is_open, in_node;
	char node[LONGEST_NAME + 1];
	int64_t seq;
	struct names names;
};

static void keep_names(struct names *to, const struct call *c, const struct node *nodes, uint32_t n,
	bool more, const struct mk_portable *p)
{
	uint32_t k = 0;

	to->n = to->next = 0;
	for (; k < n && to->n + LONGEST_NAME + 2 <= sizeof to->text; k++) {
		const size_t bytes = strnlen(nodes[k].name, LONGEST_NAME);

		to->text[to->n++] = is_foreign(c, &nodes[k]) && mk_portable_is_sync(p) ? '-' : '+';
		memcpy(to->text + to->n, nodes[k].name, bytes);
		to->n += bytes;
		to->text[to->n++] = '\0';
	}
	to->are_last = k == n && !more;
}

static void stand_at(struct standing *at, const char *node)
{
	size_t n = strlen(node);

	n = n < LONGEST_NAME ? n : LONGEST_NAME;
	memcpy(at->node, node, n);
	at->node[n] = '\0';
	at->seq = 0;
}

static struct mk_elem *about(struct call *c, const char *name, const char *xmlns, const struct node *n)
{
	struct mk_elem *e = mk_elem_new(c->arena, name, xmlns);

	mk_elem_set(e, "node", n->name);
	return e;
}

struct subscribers { struct mk_portable *p; const struct node *node; uint64_t n; };

static int put_subscription(struct call *c, const struct sub *s, void *subscribers)
{
	struct subscribers *to = subscribers;
	struct mk_elem *list = about(c, "subscriptions", NS_OWNER, to->node);
	struct mk_elem *e = sub_elem(about(c, "subscriptions", NS_OWNER, to->node), s, NULL);

	if (s->is_temporary || (s->expires_ms != 0 && s->expires_ms <= mk_wall_ms()))
		return 0;
	/* An import reads each list as a whole. */
	if (to->n != 0 && to->n % SUBSCRIPTIONS == 0)
		mk_portable_close(to->p);
	if (to->n++ % SUBSCRIPTIONS == 0)
		mk_portable_open(to->p, list);
	mk_elem_set(e, ATTR_ORIGIN, s->origin <= ORIGIN_OWNER ? origins[s->origin] : NULL);
	if (!options_same(s, &(struct sub){ 0 }))
		options_add(c, mk_elem_add(e, "options", NULL), s, true, false);
	mk_portable_put(to->p, e);
	return 0;
}

static int put_people(struct call *c, const struct node *n, struct people_found found, struct mk_portable *p)
{
	struct mk_elem *all = about(c, "affiliations", NS_OWNER, n);
	struct subscribers subs = { p, n, 0 };
	struct affiliate *a = NULL;
	uint32_t count = 0;
	int err = found.has_affils ? affils_read(c, n->name, NULL, &a, &count) : 0;

	for (uint32_t k = 0; err == 0 && k < count; k++) {
		struct mk_elem *e = mk_elem_add(all, "affiliation", NULL);
		mk_elem_set(e, "jid", a[k].jid);
		mk_elem_set(e, "affiliation", affil_name(a[k].affil));
	}
	if (err == 0 && mk_elem_first(all) != NULL)
		mk_portable_put(p, all);
	if (err == 0 && found.has_subs)
		err = subs_each(c, n->name, put_subscription, &subs);
	if (subs.n != 0)
		mk_portable_close(p);
	return err;
}

/* An export answers from its pages only while it does not return to a table (meerkat/read_in_order.h).
 * So the names are kept, and the tables of people are first asked for all nodes. */
static int write_configs(struct call *c, struct standing *at, struct mk_portable *p)
{
	struct people_found found = { 0 };
	struct node *nodes;
	uint32_t n = 0;
	bool more;
	int err = nodes_read(c, NULL, *at->node != '\0' ? at->node : NULL, NODES, &nodes, &n, &more);

	if (err < 0 || (n == 0 && !at->is_open))
		return err;
	if (!at->is_open) {
		mk_portable_open(p, mk_elem_new(c->arena, "pubsub", NS_OWNER));
		keep_names(&at->names, c, nodes, n, more, p);
	}
	at->is_open = true;
	if (n != 0)
		err = people_exist(c, nodes[0].name, nodes[n - 1].name, &found);
	for (uint32_t k = 0; err == 0 && k < n; k++) {
		struct mk_elem *e = about(c, "configure", NS_OWNER, &nodes[k]);
		stand_at(at, nodes[k].name);
		if (is_foreign(c, &nodes[k]) && mk_portable_is_sync(p))
			continue;
		if (!c->at.is_account)
			mk_elem_set(e, "creator", nodes[k].creator);
		config_fields(mk_form_add(e, "form", FORM_CONFIG), &nodes[k].config, false);
		mk_portable_put(p, e);
		MK_SCRATCH(c->st);
		struct call one = *c;

		one.arena = mk_store_arena(c->st);
		err = put_people(&one, &nodes[k], found, p);
	}
	if (err == 0 && !more)
		mk_portable_close(p);
	return err < 0 ? err : more;
}

static int write_items(struct call *c, struct standing *at, struct mk_portable *p)
{
	struct span s = { .limit = ITEMS, .bytes = PAGE_BYTES };
	struct item *items;
	struct names *names = &at->names;
	struct node *nodes;
	uint32_t n = 0;
	bool more;
	int err;

	if (!at->in_node && names->next == names->n && !names->are_last) {
		err = nodes_read(c, NULL, *at->node != '\0' ? at->node : NULL, NODES, &nodes, &n, &more);
		if (err < 0 || (n == 0 && !at->is_open))
			return err;
		keep_names(names, c, nodes, n, more, p);
	}
	if (!at->in_node) {
		const char *name = names->text + names->next;
		struct mk_elem *all = mk_elem_new(c->arena, "pubsub", NS_PUBSUB);

		mk_elem_set(all, ATTR_HAS_COPIES, c->at.is_account ? "true" : NULL);
		if (!at->is_open)
			mk_portable_open(p, all);
		at->is_open = true;
		if (names->next == names->n) {
			mk_portable_close(p);
			return 0;
		}
		names->next += strlen(name) + 1;
		stand_at(at, name + 1);
		if (*name == '-')
			return 1;
		mk_portable_open(p, about(c, "items", NS_PUBSUB, &(struct node){ .name = at->node }));
		at->in_node = true;
	}
	s.after = at->seq;
	err = items_read(c, at->node, &s, &items, &n, &more);
	for (uint32_t k = 0; err == 0 && k < n; k++) {
		struct mk_elem *e = mk_elem_new(c->arena, "item", NS_PUBSUB), *payload;
		char stamp[32];

		mk_time_format(stamp, mk_uid_time(items[k].seq));
		mk_elem_set(e, "stamp", c->at.is_account ? NULL : stamp);
		mk_elem_set(e, "id", items[k].id);
		mk_elem_set(e, "publisher", items[k].publisher);
		if (items[k].payload.n != 0 && mk_elem_read(c->arena, items[k].payload, &payload) == 0)
			mk_elem_adopt(e, payload);
		mk_portable_put(p, e);
		at->seq = items[k].seq;
	}
	if (err == 0 && (!more || n == 0)) {
		mk_portable_close(p);
		at->in_node = false;
	}
	return err < 0 ? err : 1;
}

/* An account of a disabled domain answers no requests, but still has its nodes. */
static bool begin_export(struct call *c, struct mk_inst *i, struct mk_store *st, const struct mk_jid *place)
{
	return call_begin(c, i, st, place, NULL) || c->at.is_account;
}

static int write_nodes(struct mk_inst *i, struct mk_store *st, const struct mk_jid *place,
	struct mk_portable *p)
{
	struct standing *at = mk_portable_state(p, sizeof *at);
	struct call c;

	return begin_export(&c, i, st, place) ? write_configs(&c, at, p) : 0;
}

static int write_contents(struct mk_inst *i, struct mk_store *st, const struct mk_jid *place,
	struct mk_portable *p)
{
	struct standing *at = mk_portable_state(p, sizeof *at);
	struct call c;

	return begin_export(&c, i, st, place) ? write_items(&c, at, p) : 0;
}

/* A comparison gets the items first: --sync removes in this order, and deletes only an empty node. */
static int write(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_portable *p)
{
	struct standing *at = mk_portable_state(p, sizeof *at);
	int r = at->is_second_half != mk_portable_is_compared(p) ? write_contents(i, st, user, p)
		: write_nodes(i, st, user, p);

	if (r != 0 || at->is_second_half || !at->is_open)
		return r;
	*at = (struct standing){ .is_second_half = true, .names = at->names };
	return 1;
}

/* A service has two parts, which are compared one by one. An export gets both from the second. */
static int write_service_items(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	struct mk_portable *p)
{
	return mk_portable_is_compared(p) ? write_contents(i, st, service, p) : 0;
}

static int write_service(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	struct mk_portable *p)
{
	return (mk_portable_is_compared(p) ? write_nodes : write)(i, st, service, p);
}

static int name_service(struct mk_inst *i, struct mk_store *, struct mk_str domain,
	mk_portable_address_fn *fn, void *arg)
{
	const struct pubsub_conf *conf = mk_inst_conf(i);
	struct mk_jid *service = NULL;
	const int r = mk_claim_address(conf->host, domain, &service) == 0 ? fn(arg, mk_jid_bare(service)) : 0;

	mk_jid_unref(&service);
	return r;
}

/* ---- reading --------------------------------------------------------------------------------------- */

#define CREATED_HERE "a node of this name was created on this server"
#define NODE_FULL    "their node is full, and keeps the newest (max_items)"

static bool is_option(struct call *c, const char *var)
{
	struct config unused = { 0 };

	return strncmp(var, "pubsub#", 7) == 0 &&
	       config_set(&unused, c->arena, mk_strz(var + 7), NULL, 0) != -MK_ENOENT;
}

/* Option by option: those that this server can't have are left out (4.10.1). Prosody writes those
 * that nobody has set without a value. */
static void configure(struct call *c, struct config *config, const struct mk_elem *form,
	struct mk_portable *p)
{
	struct mk_str bad;

	for (const struct mk_elem *f = mk_elem_first(form); f != NULL; f = mk_elem_next(f)) {
		struct mk_elem *one = mk_elem_new(c->arena, "x", MK_NS_FORM);
		const char *var = mk_elem_attr(f, "var");
		bool has_value = mk_elem_child(f, "value", MK_NS_FORM) != NULL;

		if (var == NULL || strcmp(var, "FORM_TYPE") == 0)
			continue;
		mk_elem_adopt(one, mk_elem_copy(c->arena, f));
		if (!is_option(c, var)) {
			mk_portable_left(p, has_value, mk_arena_printf(c->arena,
				"nodes have no option %.64s here", var));
		} else if (config_submit(config, c->arena, one, &bad) == 0 || !has_value) {
			continue;
		} else if (mk_str_eqz(bad, "access_model")) {
			config->access = ACCESS_WHITELIST;
			mk_portable_left(p, 1, "there is no such access_model here; it is whitelist now");
		} else if (mk_str_eqz(bad, "publish_model")) {
			config->publishers = PUBLISH_BY_PUBLISHERS;
			mk_portable_left(p, 1, "there is no such publish_model here; it is publishers now");
		} else {
			mk_portable_left(p, 1, mk_arena_printf(c->arena,
				"the option %.*s can't have this value here",
				(int)bad.n, bad.p));
		}
	}
}

static int node_for_import(struct call *c, const char *name, struct node *n)
{
	static const struct wish nothing;
	const int err = node_get_or_make(c, name, &nothing, n);

	if (err == 0 && n->version == MK_NEW && !c->at.is_account) {
		n->created_ms = 0;
		n->config.access = ACCESS_WHITELIST;   /* unless its configuration says more */
	}
	return err;
}

/* A node may come before the collections that it is in. These are closed until their turn comes. */
static int make_collections(struct call *c, const struct texts *names)
{
	struct node n;
	int err = 0;

	for (uint32_t k = 0; err == 0 && k < names->n; k++) {
		if (*names->v[k] == '\0')
			continue;
		err = node_for_import(c, names->v[k], &n);
		if (err == 0 && is_foreign(c, &n))
			return REFUSED;
		if (err == 0 && n.version == MK_NEW) {
			n.config.node_type = TYPE_COLLECTION;
			err = node_put(c, &n, NULL);
		}
	}
	return err;
}

static int check_collections(struct call *c, struct node *n, const struct config *before,
	struct mk_portable *p)
{
	int err = 0;

	if (!c->at.is_account && mk_portable_is_trial(p))
		return 0;
	if (!c->at.is_account)
		err = make_collections(c, &n->config.collections);
	if (err == 0)
		err = collections_check(c, n, before);
	if (err != REFUSED)
		return err;
	n->config.collections = before->collections;
	if (c->at.is_account)
		n->config.node_type = TYPE_LEAF;
	mk_portable_left(p, 1, "a node can't be in these collections here, or be one");
	return 0;
}

/* The prepared bare address in an attribute, or NULL. */
static const char *bare_in(struct call *c, const struct mk_elem *e, const char *name)
{
	struct mk_jid *jid = NULL;
	const char *bare = NULL;

	if (mk_jid_parse(mk_strz(mk_elem_attr(e, name)), &jid) == 0)
		bare = mk_arena_strndup(c->arena, mk_jid_bare(jid).p, mk_jid_bare(jid).n);
	mk_jid_unref(&jid);
	return bare;
}

/* e: <configure/>, or NULL. */
static int make_node(struct call *c, const char *name, const struct mk_elem *e, struct mk_portable *p)
{
	const struct mk_elem *form = e != NULL ? mk_form_find(e, NULL) : NULL;
	struct config before;
	struct node n;
	int err = -MK_ECONFLICT;

	NODE_UPDATE(c, name, err == -MK_ECONFLICT) {
		err = node_for_import(c, name, &n);
		if (err < 0)
			break;
		if (is_foreign(c, &n)) {
			mk_portable_left(p, 1, CREATED_HERE);
			return 0;
		}
		if (!c->at.is_account && n.creator == NULL && e != NULL)
			n.creator = bare_in(c, e, "creator");
		before = n.config;
		if (form != NULL)
			configure(c, &n.config, form, p);
		err = check_collections(c, &n, &before, p);
		if (err == 0 && !mk_portable_is_trial(p))
			err = node_put(c, &n, &before.collections);
	}
	mk_portable_took(p, err == 0 && !c->at.is_account && e != NULL);
	return err == -MK_ECONFLICT ? -MK_EAGAIN : err;
}

/* At a service an address may have several subscriptions, which their ids tell apart. */
static int add_subscription(struct call *c, const char *node, const char *jid, const struct mk_elem *e)
{
	const struct mk_elem *options = mk_elem_child(e, "options", NULL);
	const char *subid = mk_elem_attr(e, "subid");
	struct sub s = { .node = node, .jid = jid, .subid = subid }, *there = NULL;
	bool has_first = false;
	uint32_t n = 0, k = 0;
	char token[40];
	int err = subs_at(c, node, jid, &there, &n);

	if (err < 0)
		return err;
	for (; k < n && subid != NULL && !mk_streq(there[k].subid, subid); k++)
		has_first |= !there[k].is_further;
	mk_token(token, sizeof token, 16);
	if (k < n)
		s = there[k];
	else if (subid == NULL)
		s.subid = token;
	else
		s.is_further = has_first && !c->at.is_account;
	s.is_pending = mk_streq(mk_elem_attr(e, "subscription"), "pending");
	for (enum origin origin = ORIGIN_SUBSCRIBER; origin <= ORIGIN_OWNER; origin++)
		if (mk_streq(mk_elem_attr(e, ATTR_ORIGIN), origins[origin]))
			s.origin = origin;
	err = options != NULL ? options_read(c, options, &s) : 0;
	return err < 0 ? err : sub_put(c, &s);
}

static int add_person(struct call *c, const char *node, const struct mk_elem *e)
{
	const char *state = mk_elem_attr(e, "subscription");
	struct mk_jid *jid = NULL;
	enum affil affil;
	int err = -MK_EINVAL;

	if (mk_elem_attr(e, "jid") == NULL || mk_jid_parsez(mk_elem_attr(e, "jid"), &jid) < 0)
		return REFUSED;
	if (mk_elem_is(e, "affiliation", NULL)) {
		if (mk_jid_is_bare(jid) && mk_elem_attr(e, "affiliation") != NULL &&
		    affil_parse(mk_elem_attr(e, "affiliation"), &affil) == 0)
			err = affil_put(c, node, mk_jid_full(jid), affil);
	} else if (!mk_streq(state, "none") && !mk_streq(state, "unconfigured")) {
		err = add_subscription(c, node, mk_jid_full(jid), e);
	}
	mk_jid_unref(&jid);
	return err == -MK_EINVAL ? REFUSED : err;
}

static int add_people(struct call *c, const char *node, const struct mk_elem *all, struct mk_portable *p)
{
	int err = 0;

	for (const struct mk_elem *e = mk_elem_first(all); e != NULL && err == 0; e = mk_elem_next(e)) {
		if (!mk_portable_is_trial(p))
			err = add_person(c, node, e);
		mk_portable_took(p, err == 0 && !c->at.is_account);
		if (err == REFUSED) {
			mk_portable_left(p, 1, "these affiliations and subscriptions are invalid");
			err = 0;
		}
	}
	return err;
}

/* Whether the node has this very item: 1, 0 or -MK_E... Publishing it again would move it to the end. */
static int has_item(struct call *c, const struct publication *wanted)
{
	struct item there;
	int err = wanted->id != NULL ? item_get(c, wanted->node, wanted->id, &there) : -MK_ENOENT;

	if (err < 0)
		return err == -MK_ENOENT ? 0 : err;
	return wanted->payload == NULL ? there.payload.n == 0
		: mk_str_eq(there.payload, mk_elem_write(c->arena, wanted->payload));
}

/* The place of an item that was published at the time in its `stamp`; 0: it tells none. */
static int64_t seq_of(const struct mk_elem *item)
{
	int64_t ms;

	if (mk_time_parse(mk_strz(mk_elem_attr(item, "stamp")), &ms) < 0 || ms > mk_wall_ms())
		return 0;
	return mk_uid_at(ms) + 1;
}

static int add_items(struct call *c, const char *node, const struct mk_elem *all, struct mk_portable *p)
{
	int err = 0;

	for (const struct mk_elem *e = mk_elem_first(all); e != NULL && (err >= 0 || err == REFUSED);
	     e = mk_elem_next(e)) {
		struct mk_elem *lost = mk_elem_new(c->arena, "pubsub", NS_PUBSUB);
		const struct publication item = { .node = node, .id = mk_elem_attr(e, "id"), .has_item = true,
			.payload = mk_elem_first(e), .publisher = mk_elem_attr(e, "publisher"),
			.seq = seq_of(e), .is_quiet = true, .is_any_size = true,
			.displaced = mk_elem_add(lost, "items", NULL) };
		mk_elem_set(item.displaced, "node", node);
		err = mk_portable_is_trial(p) ? 1 : mk_portable_is_new(p) ? 0 : has_item(c, &item);
		if (err == 0)
			err = publish(c, &item, NULL);
		if (mk_portable_is_sync(p))
			mk_portable_displaced(p, lost, NODE_FULL);
		if (err == REFUSED)
			mk_portable_left(p, 1, "their node does not take them: over the quota, too "
				"many, or of another kind");
		else if (mk_elem_first(item.displaced) != NULL && !mk_portable_is_sync(p))
			mk_portable_left(p, 1, NODE_FULL);
		else if (err >= 0)
			mk_portable_took(p, 1);
	}
	return err == REFUSED || err > 0 ? 0 : err;
}

/* all: <items/>, <affiliations/> or <subscriptions/>. */
static int fill_node(struct call *c, const char *name, const struct mk_elem *all, struct mk_portable *p)
{
	bool are_items = mk_elem_is(all, "items", NS_PUBSUB);
	const char *why = NULL;
	struct node n;
	int err = node_get(c, name, &n);

	if (err == 0 && is_foreign(c, &n))
		why = CREATED_HERE;
	else if (err == 0 && are_items && !mk_portable_is_trial(p) &&
	    (!keeps_items(&n) || n.config.max_items == 0))
		why = "their node keeps no items";
	else if (err == -MK_ENOENT)
		err = are_items && c->at.is_account ? 0 : make_node(c, name, NULL, p);
	if (why != NULL)
		mk_portable_left(p, count_children(all), why);
	if (why != NULL || err < 0)
		return err;
	return are_items ? add_items(c, name, all, p) : add_people(c, name, all, p);
}

static int read_child(struct call *c, const char *node, const struct mk_elem *e, struct mk_portable *p)
{
	int err = 0;

	if (mk_elem_is(e, "configure", NS_OWNER))
		err = make_node(c, node, e, p);
	else if (mk_elem_is(e, "affiliations", NS_OWNER) || mk_elem_is(e, "subscriptions", NS_OWNER) ||
	    mk_elem_is(e, "items", NS_PUBSUB))
		err = fill_node(c, node, e, p);
	else
		mk_portable_left(p, 1, "they are no configurations, people or items of a node");
	mk_portable_left(p, err == REFUSED, "the account has too many nodes (max_nodes)");
	return err == REFUSED ? 0 : err;
}

static int each_child(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *pubsub, struct mk_portable *p, portable_child_fn *fn)
{
	const bool has_copies = mk_portable_is_new(p) && mk_elem_attr(pubsub, ATTR_HAS_COPIES) != NULL;
	struct mk_jid *by = NULL;
	struct call c;
	/* Act as a client of the owner, so that plugins make the copies that other clients look for. */
	int err = mk_jid_local(user).n != 0 ? mk_jid_with_resource(user, MK_STR("import"), &by) : 0;

	if (err < 0 || !call_begin(&c, i, st, user, has_copies ? user : by)) {
		mk_jid_unref(&by);
		return -MK_EINVAL;
	}
	for (const struct mk_elem *e = mk_elem_first(pubsub); e != NULL && err == 0; e = mk_elem_next(e)) {
		const char *node = mk_elem_attr(e, "node");
		if (node == NULL || *node == '\0' || strlen(node) > LONGEST_NAME)
			mk_portable_left(p, 1, "their node has no name, or too long a one");
		else
			err = fn(&c, node, e, p);
	}
	mk_jid_unref(&by);
	return err;
}

static int read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *pubsub, struct mk_portable *p)
{
	return each_child(i, st, user, pubsub, p, read_child);
}

/* A node always has an access model. So if the source has lost that option, it has lost the node. Other
 * options get the values of a new node, as they would by a first import. */
static int remove_child(struct call *c, const char *node, const struct mk_elem *e, struct mk_portable *p)
{
	const struct mk_elem *gone = mk_elem_is(e, "configure", NS_OWNER) ? mk_elem_first(e) : NULL, *field;

	if (gone == NULL || mk_form_field(gone, "pubsub#access_model") != NULL)
		return sync_remove(c, node, e, p);
	struct mk_elem *reset = mk_elem_new(c->arena, "configure", NS_OWNER);
	struct mk_elem *form = mk_form_add(reset, "submit", FORM_CONFIG);
	struct mk_elem *defaults = mk_elem_new(c->arena, "x", MK_NS_FORM);
	struct config of_new = { 0 };

	config_of_new(c, &of_new);
	if (c->at.is_account)
		config_suit(&of_new, node);
	config_fields(defaults, &of_new, false);
	for (const struct mk_elem *f = mk_elem_first(gone); f != NULL; f = mk_elem_next(f))
		if ((field = mk_form_field(defaults, mk_elem_attr(f, "var"))) != NULL)
			mk_elem_add_copy(form, field);
	mk_portable_took(p, c->at.is_account);
	return read_child(c, node, reset, p);
}

static int remove_gone(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *pubsub, struct mk_portable *p)
{
	return each_child(i, st, user, pubsub, p, remove_child);
}

int portable_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "pubsub", NS_OWNER, 1 },
		{ "pubsub", NS_PUBSUB, 2 }, { 0 } };
	static const struct mk_portable_takes nodes[] = { { "pubsub", NS_OWNER, 1 }, { 0 } };
	static const struct mk_portable_svc parts[] = {
		{ .size = sizeof *parts, .what = "items of personal nodes", .takes = takes, .write = write,
		  .read = read, .remove = remove_gone,
		  .tables = "pubsub_node pubsub_item pubsub_affiliation:address "
			"pubsub_subscription:address" },
		/* Items before nodes, as in write(). */
		{ .size = sizeof *parts, .what = "items of services", .takes = takes + 1, .read = read,
		  .of_services = true, .write_room = write_service_items, .remove = remove_gone },
		{ .size = sizeof *parts, .what = "nodes of services and their people", .takes = nodes,
		  .read = read, .of_services = true, .write_room = write_service, .remove = remove_gone,
		  .each_address = name_service },
	};
	int err = 0;

	for (size_t k = 0; err == 0 && k < sizeof parts / sizeof *parts; k++)
		err = mk_service_offer(i, "portable", 1, &parts[k]);
	return err;
}
